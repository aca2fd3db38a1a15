//! The part of the store that serves only old data.
//!
//! `guessed` reads reruns that do not name their original, and `inherited` finds the incidents in a
//! history that has none stored.

pub(super) mod guessed;
mod inherited;

//! The part of the store that serves only old data.
//!
//! `guessed` reads reruns that do not name their original, and `inherited` finds the incidents in a
//! history that has none stored. `follow_ups` starts the children of old due times.

pub(super) mod follow_ups;
pub(super) mod guessed;
mod inherited;

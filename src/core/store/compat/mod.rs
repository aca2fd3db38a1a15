//! The part of the store that serves only old data or old names.
//!
//! `guessed` reads reruns that do not name their original, `inherited` finds the incidents in a
//! history that has none stored, and `deprecated` and `subjects` have released names that the
//! program does not use. This is not in the crate's own `compat`, because it needs the private
//! fields of the state.

pub(super) mod deprecated;
pub(super) mod guessed;
mod inherited;
pub(super) mod subjects;

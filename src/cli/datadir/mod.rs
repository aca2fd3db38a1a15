//! The commands that work on a data directory instead of sending requests: `journal` with `dump`
//! and `recover`, and `reset`.
//!
//! `inspect` reads a directory without changing it. `quarantine` moves files away, so that no
//! command deletes data.

pub mod dump;
mod inspect;
pub mod journal;
mod quarantine;
mod recover;
pub mod reset;

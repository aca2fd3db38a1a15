//! The commands that work on a data directory instead of sending requests: `journal` with `dump`
//! and `recover`, `cluster recover` in `survivor`, and `reset`.
//!
//! `inspect` reads a directory without changing it. `quarantine` moves files away, so that no
//! command deletes data. `rebuild` writes the files of a recovered directory.

pub mod dump;
mod inspect;
pub mod journal;
mod quarantine;
mod rebuild;
mod recover;
pub mod reset;
pub mod survivor;

pub(super) use inspect::shown;

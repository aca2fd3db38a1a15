//! How bytes survive a crash ([`journal`]), who leads and what is committed ([`cluster`]), and how
//! nodes find each other and connect ([`mesh`]). Records are bytes here: this crate knows no job.
#![forbid(unsafe_code)]

pub mod cluster;
pub mod journal;
pub mod mesh;
#[cfg(any(test, feature = "testing"))]
pub mod transcript;

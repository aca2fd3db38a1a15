//! Reads crontabs, and turns their lines into the keys of jobs.
//!
//! The rules are those that Debian's cron 3.0pl1 and cronie 1.7 follow, also where crontab(5) does
//! not have them. [`read_crontab`] is pure; `files`, `running` and `session` look at the system.
#![forbid(unsafe_code)]

mod command;
mod compat;
mod credentials;
pub mod files;
mod follow;
pub mod line;
pub mod names;
mod random;
pub mod read;
pub mod running;
mod schedule;
pub mod session;
mod types;
mod variables;

pub use random::RandomTimes;
pub use read::read_crontab;
pub use types::CrontabKind;
pub use types::{Crontab, Dialect, ImportRules, ImportedJob, Remark, has_session};

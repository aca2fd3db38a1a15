//! Reads crontabs, and turns their lines into the keys of jobs.
//!
//! The rules are those that Debian's cron 3.0pl1 and cronie 1.7 follow, also where crontab(5) does
//! not have them. [`read_crontab`] is pure; `files`, `running` and `session` look at the system.

mod command;
mod credentials;
pub(crate) mod files;
pub(crate) mod line;
pub(crate) mod names;
mod random;
pub(crate) mod read;
pub(crate) mod running;
mod schedule;
pub(crate) mod session;
mod types;
mod variables;

pub use random::RandomTimes;
pub use read::read_crontab;
pub(crate) use types::CrontabKind;
pub use types::{Crontab, Dialect, ImportRules, ImportedJob, Remark};
pub(crate) use variables::has_session;

//! The commands about jobs: they define, list, suspend and back up jobs, and show their schedules.
//!
//! The commands that turn crontabs into jobs are in [`crontab`](crate::crontab).

pub(crate) mod add;
pub(crate) mod apply;
pub(crate) mod backup;
pub(crate) mod check;
pub(crate) mod delete;
pub(crate) mod disable;
pub(crate) mod edit;
pub(crate) mod import_timer;
pub(crate) mod list;
pub(crate) mod next;
pub(crate) mod notify_test;
pub(crate) mod show;
pub(crate) mod silence;
pub(crate) mod upcoming;
pub(crate) mod versions;

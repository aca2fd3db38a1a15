//! Decides which notifications are due, from the state and the time.

mod alerts;
mod cluster;
mod examination;
pub(crate) mod further;
mod misses;
pub(crate) mod nodes;
mod notable;
pub(crate) mod outages;
pub(crate) mod problems;
mod reminders;
mod runs;
pub(crate) mod subscribers;
pub(crate) mod watch;

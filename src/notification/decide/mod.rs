//! Decides which notifications are due, from the state and the time.

mod alerts;
mod cluster;
mod deleted;
mod misses;
pub(crate) mod nodes;
mod params;
pub(crate) mod problems;
mod runs;
pub(crate) mod subscribers;
pub(crate) mod watch;

//! The routes about all jobs at once: `summary`, `timeline`, `lanes`, `upcoming`, `stats`,
//! `incidents`, `metadata`, `receivers`, `locks` and `suspensions`.
//!
//! For the summary, `problems` finds the jobs that need attention, `blocked` the jobs that wait for
//! a node, and `visible` the standing problems. `triage` makes one list of all these problems.
//! `attention` says since when a job is failing, late or long. `groups` sums up a job group, and
//! `callbacks` those with the same problem, both by `fold`. `period` is the time that the lanes
//! cover, and `plan` what happens at an upcoming due time.

pub(super) mod attention;
pub(super) mod blocked;
pub(super) mod callbacks;
mod fold;
pub(super) mod groups;
pub(super) mod incidents;
pub(super) mod lanes;
pub(super) mod locks;
pub(super) mod metadata;
pub(super) mod period;
pub(super) mod plan;
pub(super) mod problems;
pub(super) mod receivers;
pub(super) mod standing;
pub(super) mod stats;
pub(super) mod summary;
pub(super) mod suspensions;
pub(super) mod timeline;
mod triage;
pub(super) mod upcoming;
mod visible;

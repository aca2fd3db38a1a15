//! The routes about all jobs at once: the `summary`, the `timeline` and its `lanes` for a
//! `period`, the `stats` by day, the jobs that need `attention`, the `standing` problems, and their
//! `incidents`, `groups`, `metadata`, `locks` and `suspensions`. `triage` makes one list of all
//! problems for the summary.

pub(super) mod attention;
pub(super) mod blocked;
pub(super) mod groups;
pub(super) mod incidents;
pub(super) mod lanes;
pub(super) mod locks;
pub(super) mod metadata;
pub(super) mod period;
pub(super) mod problems;
pub(super) mod standing;
pub(super) mod stats;
pub(super) mod summary;
pub(super) mod suspensions;
pub(super) mod timeline;
mod triage;

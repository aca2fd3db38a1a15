//! The routes about all jobs at once: the `summary`, the `timeline`, and the jobs that need
//! `attention`.

pub(super) mod attention;
mod blocked;
pub(super) mod summary;
pub(super) mod timeline;

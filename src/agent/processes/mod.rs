//! The agent's side of the processes of jobs.
//!
//! `launcher_client` sends orders to the launcher, `beats` checks that it responds, `orphans`
//! watches the processes whose launcher is gone, `spool` reads their output, and `output_log`
//! copies it to logs.

mod beats;
pub(super) mod launcher_client;
pub(super) mod orphans;
pub(super) mod output_log;
pub(super) mod spool;

//! Finds the standing problems: what is certain to make a job fail, not run, run twice or notify
//! nobody.
//!
//! A node compares the jobs of its files with the [`HostFacts`], and reports both to the leader.
//! The leader compares all other jobs with the same facts, and its [`ProblemTracker`] decides the
//! records. The warnings of a reload and of a request come from the same comparison. A guess is no
//! standing problem, and stays among the warnings of a job.

mod backups;
mod copies;
mod host;
mod left_out;
mod log_files;
mod namesakes;
mod needs;
mod orphans;
mod reach;
mod rebuilt;
#[cfg(test)]
mod tests;
mod tracker;
mod words;

pub use backups::{BackupHost, BackupWatch, backup_failed, backup_overdue};
pub use host::{
    CATCHUP_VARIABLE, CRON_LINES_MAX, HostFacts, HostReport, NODE_FINDINGS_MAX, REPORT_MAX_BYTES,
    UnitFiles, cron_line, cron_line_of, original_command, subjects_of,
};
pub(crate) use log_files::lacks_log_file;
pub use reach::{CallEnd, Reach};
pub use rebuilt::old_entry;
pub use tracker::{PROBLEMS_MAX, ProblemTracker};
pub use words::{describe, node_names, problems_of, title, warning};

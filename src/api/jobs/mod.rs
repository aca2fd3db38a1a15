//! The routes of jobs, by subject:
//!
//! - `read` lists and shows jobs, with their states and their next due times.
//! - `why` explains why a job did or did not run.
//! - `edit` changes the definition of a job.
//! - `control` starts a job, silences it, or acknowledges its incidents.
//! - `notify` tests and checks the recipients of a job's notifications.
//! - `dry_run` responds to any change without making it.
//!
//! They share `definition`, which reads a job from a request, `stored`, from the state, and
//! `deferred`, which finds what a pause keeps waiting.

pub(super) mod control;
pub(super) mod deferred;
pub(super) mod definition;
pub(super) mod dry_run;
pub(super) mod edit;
pub(super) mod notify;
pub(super) mod read;
pub(super) mod stored;
pub(super) mod why;

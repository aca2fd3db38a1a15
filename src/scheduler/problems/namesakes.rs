//! The jobs that were exported into a job file, and are still stored under their former name.

use std::path::Path;

use bellwether_cron as cron;
use bellwether_job::Spec;
use bellwether_job::node_files::is_job_file;

use super::host::cron_line_of;
use super::needs::LiveName;
use crate::schedule::fits;
use crate::store::{Finding, Job, Member, ProblemCause, ProblemSubject, State};

/// Whether `job` is a [`namesake`], or has one.
pub(super) fn shares_name(state: &State, job: &Job) -> bool {
    namesake(state, job).is_some() || state.jobs_of_section(&job.name).next().is_some()
}

/// The job that has the name of the section in which a job file defines `job`.
fn namesake<'s>(state: &'s State, job: &Job) -> Option<&'s Job> {
    let group = state.group_of(job.id).filter(|group| is_job_file(Path::new(&group.file)))?;
    state.job_named(&group.section)
}

/// The problem of the [`namesake`] of `job`, which a file of `member` defines, if both do the same
/// work there.
pub(super) fn check_namesake(
    state: &State,
    member: &Member,
    job: &Job,
    live_name: LiveName<'_>,
) -> Option<Finding> {
    let other = namesake(state, job)?;
    live_name(job.id)?;
    let name = live_name(other.id)?.to_owned();
    let of_file = Spec::from_bytes(&job.spec).ok()?;
    let stored = Spec::from_bytes(&other.spec).ok()?;
    let is_same_work = cron_line_of(&of_file) == cron_line_of(&stored)
        && of_file.unit == stored.unit
        && of_file.executor_config == stored.executor_config;
    if !is_same_work || !has_due_times(&stored) || !fits(state, member, &stored.tags) {
        return None;
    }
    let message = format!("{} defines the same job; remove one of the two", of_file.source_file);
    let subject = ProblemSubject::Job(name.clone());
    Some(Finding { job: name, ..Finding::new(ProblemCause::CronDuplicate, subject, &message) })
}

fn has_due_times(spec: &Spec) -> bool {
    spec.parent_job.is_empty()
        && cron::parse(&spec.schedule).is_ok_and(|expression| !expression.schedule.is_manual())
}

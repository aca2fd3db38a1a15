//! Decides what becomes of a job whose one-off time has passed when it is stored.

use std::time::Duration;

use bellwether_base::time::Second;
use bellwether_cron::civil::format_utc;
use bellwether_cron::one_off_time;
use bellwether_job::traps::is_recent_one_off;
use bellwether_job::{Spec, ValidJob};
use bellwether_scheduler::store::{Job, OneOffResult};

use crate::jobs::definition::invalid;
use crate::{ApiError, ApiView};

/// How long ago the time of a job without a `start_deadline` of its own may be, and still run.
const PASSED_MAX: Duration = Duration::from_hours(1);

const TOO_LATE: &str =
    "schedule: the time has passed by more than start_deadline; to run it anyway, use @after";

const PERIOD_OVER: &str = "schedule: the time has passed by more than the period of @after";

pub(super) const REPEATED: &str = "schedule: this name has already had its run for that second; \
                                   to run it again, choose another time";

const UNSUCCESSFUL: &str = "schedule: this name has already had its run for that second, without \
                            a success; to repeat that, rerun the job";

const UNKNOWN: &str = "schedule: the time is before an upgrade or a recovery of the cluster, so \
                       this name may already have had its run";

/// What becomes of a posted time that has passed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Overdue {
    /// It runs at once, with this due time.
    Runs(Second),
    /// It has had its run, as this warning says.
    Repeated(&'static str),
    /// It does not run, for the reason in this warning, but is probably work that somebody waits
    /// for. So it is reported.
    Missed(&'static str),
    /// The ephemeral job has succeeded and is gone, so nothing is stored.
    Done,
}

/// Refuses a new time that is over a day old.
pub(super) fn check_age(
    view: &ApiView<'_>,
    stored: Option<&Job>,
    spec: &Spec,
) -> Result<(), ApiError> {
    let Some(at) = own_time(spec) else { return Ok(()) };
    if spec.disabled
        || is_recent_one_off(grace_end(spec).unwrap_or(at), view.now.wall.second())
        || stored.is_some_and(|job| one_off_time(&job.timing.schedule) == Some(at))
    {
        return Ok(());
    }
    let at = format_utc(at.wall());
    let why = format!(
        "{at} is over a day ago, so the job would never run; give a time to come, or write \
         @manually for a job that has no due time"
    );
    Err(invalid(why).in_field("schedule"))
}

/// `None` if `spec` has no such time, or that is not owed.
pub(super) fn of(view: &ApiView<'_>, stored: Option<&Job>, spec: &Spec) -> Option<Overdue> {
    let now = view.now.wall.second();
    let at = owed_time(spec)?;
    let drops = view.state.paused().is_some_and(|pause| !pause.keeps_due_times());
    if !has_passed(spec, now) || (drops && !spec.ephemeral) {
        return None;
    }
    let grace_end = grace_end(spec);
    let is_late = at.wall() + spec.start_deadline < now.wall();
    let is_recent = is_recent_one_off(grace_end.unwrap_or(at), now);
    let is_recreated = spec.ephemeral && is_recent && stored.is_none();
    match view.state.one_off_result(&spec.name, at) {
        OneOffResult::Succeeded if is_recreated => Some(Overdue::Done),
        OneOffResult::Unsuccessful if is_recreated => Some(Overdue::Missed(UNSUCCESSFUL)),
        OneOffResult::Unsuccessful => Some(Overdue::Repeated(UNSUCCESSFUL)),
        OneOffResult::Succeeded | OneOffResult::Claimed => Some(Overdue::Repeated(REPEATED)),
        _ if !is_recent || stored.is_some_and(|job| was_due(view, job, at)) => None,
        _ if grace_end.is_some() => Some(Overdue::Missed(PERIOD_OVER)),
        OneOffResult::Unclaimed if is_late => Some(Overdue::Missed(TOO_LATE)),
        OneOffResult::Unclaimed => Some(Overdue::Runs(at)),
        OneOffResult::Unknown => Some(Overdue::Missed(UNKNOWN)),
    }
}

/// The one-off time of `spec`, which comes from a file or a restore, if the job owes a run for it,
/// and no job of this name is known to have dealt with it.
pub(crate) fn new_time(view: &ApiView<'_>, spec: &Spec) -> Option<Second> {
    let at = owed_time(spec)?;
    if !spec.ephemeral
        && view.state.paused().is_some_and(|it| !it.keeps_due_times() && it.since < at)
    {
        return None;
    }
    let result = view.state.one_off_result(&spec.name, at);
    let has_run = |job: &Job| job.last_attempt().is_some_and(|run| run.due_second() >= at);
    let is_known = !matches!(result, OneOffResult::Unknown | OneOffResult::Unclaimed)
        || view.state.job_named(&spec.name).is_some_and(|job| was_due(view, job, at))
        || (at <= view.now.wall.second() && view.deleted_named(&spec.name).any(has_run));
    if is_known { None } else { Some(at) }
}

/// Whether the one-off time of `spec` is no longer due if the job is stored at `now`.
pub(crate) fn has_passed(spec: &Spec, now: Second) -> bool {
    match grace_end(spec) {
        Some(end) => end < now,
        None => own_time(spec).is_some_and(|at| at <= now),
    }
}

/// The warning that a restore reports the time of the job `name`.
pub(crate) fn about_report(name: &str, is_from_backup: bool) -> String {
    let when = if is_from_backup { " after the backup, so it may have run" } else { "" };
    format!("schedule: the time has passed{when}; {}", remedy(name))
}

pub(super) fn remedy(name: &str) -> String {
    format!("it is reported as missed; to run it now: bellwether rerun {name}")
}

/// The one-off time of `spec`, unless the job runs after another one.
fn own_time(spec: &Spec) -> Option<Second> {
    if spec.parent_job.is_empty() { one_off_time(&spec.schedule) } else { None }
}

/// The [`own_time`] of `spec`, unless another key says that it is not to run.
fn owed_time(spec: &Spec) -> Option<Second> {
    let at = own_time(spec)?;
    let is_excluded = spec.starts_at.is_some_and(|starts| at < starts.second())
        || spec.expires_at.is_some_and(|expires| expires.second() < at);
    if spec.disabled || is_excluded { None } else { Some(at) }
}

/// The end of the period of `@after`.
fn grace_end(spec: &Spec) -> Option<Second> {
    bellwether_cron::parse(&spec.schedule).ok()?.schedule.grace_end()
}

/// Gives `job` the `start_deadline` [`PASSED_MAX`], if it would miss its new time with the default
/// one, or nearly so.
pub(super) fn extend_deadline(view: &ApiView<'_>, stored: Option<&Job>, job: &mut ValidJob) {
    let spec = job.spec();
    let Some(at) = one_off_time(&spec.schedule) else { return };
    let is_tight = at.wall() + spec.start_deadline / 2 < view.now.wall;
    if !is_tight || spec.start_deadline != Spec::default().start_deadline {
        return;
    }
    let extended = Spec { start_deadline: PASSED_MAX, ..spec.clone() };
    let has_got_it = stored.is_some_and(|stored| *stored.spec == *extended.to_bytes());
    if has_got_it || of(view, stored, &extended) == Some(Overdue::Runs(at)) {
        job.set_start_deadline(PASSED_MAX);
    }
}

/// Whether `at` is no new time for `job`. The leader decides the due times of the present schedule
/// before it stores another one.
fn was_due(view: &ApiView<'_>, job: &Job, at: Second) -> bool {
    one_off_time(&job.timing.schedule) == Some(at)
        || view.past().scheduled(job, &(at..=at)).next().is_some()
        || job.executions().any(|execution| execution.due == Some(at))
}

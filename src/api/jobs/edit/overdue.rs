//! Decides what becomes of a job whose `@at` has passed when a client stores it.

use std::time::Duration;

use bellwether_base::time::Second;
use bellwether_cron::{is_after, one_off_time};
use bellwether_job::traps::is_recent_one_off;
use bellwether_job::{Spec, ValidJob};
use bellwether_scheduler::store::{Job, OneOffResult};

use crate::ApiView;

/// How long ago the time of a job without a `start_deadline` of its own may be, and still run.
const PASSED_MAX: Duration = Duration::from_hours(1);

pub(super) const TOO_LATE: &str = "schedule: the time has passed by more than start_deadline; \
                                   to run it anyway, use @after";

pub(super) const REPEATED: &str = "schedule: this name has already had its run for that second; \
                                   to run it again, choose another time";

const UNSUCCESSFUL: &str = "schedule: this name has already had its run for that second, without \
                            a success; to repeat that, rerun the job";

const UNKNOWN: &str = "schedule: the time is before an upgrade or a recovery of the cluster, so \
                       this name may already have had its run";

/// What becomes of an `@at` that has passed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Overdue {
    /// It runs at once, with this due time.
    Runs(Second),
    /// Its start deadline has passed, too.
    TooLate,
    /// It has had its run, as this warning says.
    Repeated(&'static str),
    /// It does not run, for the reason in this warning, but is probably work that somebody waits
    /// for. So it is reported.
    Missed(&'static str),
    /// The ephemeral job has succeeded and is gone, so nothing is stored.
    Done,
}

/// `None` if `spec` has no such time, or that is not owed.
pub(super) fn of(view: &ApiView<'_>, stored: Option<&Job>, spec: &Spec) -> Option<Overdue> {
    let now = view.now.wall.second();
    let at = one_off_time(&spec.schedule)?;
    if at > now || is_after(spec.schedule.as_bytes()) || !spec.parent_job.is_empty() {
        return None;
    }
    let drops = view.state.paused().is_some_and(|pause| !pause.keeps_due_times());
    let is_suspended = spec.disabled || (drops && !spec.ephemeral);
    let is_excluded = spec.starts_at.is_some_and(|starts| at < starts.second())
        || spec.expires_at.is_some_and(|expires| expires.second() < at);
    if is_suspended || is_excluded {
        return None;
    }
    let is_late = at.wall() + spec.start_deadline < now.wall();
    // Users of Dkron write a time that is long past for "never".
    let is_recent = is_recent_one_off(at, now);
    let is_recreated = spec.ephemeral && is_recent && stored.is_none();
    match view.state.one_off_result(&spec.name, at) {
        OneOffResult::Succeeded if is_recreated => Some(Overdue::Done),
        OneOffResult::Unsuccessful if is_recreated => Some(Overdue::Missed(UNSUCCESSFUL)),
        OneOffResult::Unsuccessful => Some(Overdue::Repeated(UNSUCCESSFUL)),
        OneOffResult::Succeeded | OneOffResult::Claimed => Some(Overdue::Repeated(REPEATED)),
        _ if stored.is_some_and(|job| was_due(view, job, at)) => None,
        _ if !is_recent => Some(Overdue::TooLate),
        OneOffResult::Unclaimed if is_late => Some(Overdue::Missed(TOO_LATE)),
        OneOffResult::Unclaimed => Some(Overdue::Runs(at)),
        OneOffResult::Unknown => Some(Overdue::Missed(UNKNOWN)),
    }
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

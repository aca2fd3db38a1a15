//! Decides whether a job runs although its `@at` has passed when a client stores it.

use bellwether_base::time::Second;
use bellwether_core::store::Job;
use bellwether_cron::{is_after, one_off_time};
use bellwether_job::Spec;

use crate::ApiView;

pub(super) const TOO_LATE: &str = "schedule: the time has passed by more than start_deadline; \
                                   to run it anyway, use @after";

pub(super) const REPEATED: &str = "schedule: this name has already had its run for that second; \
                                   to run it again, choose another time";

/// What becomes of an `@at` that has passed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Overdue {
    /// It runs at once, with this due time.
    Runs(Second),
    /// Its start deadline has passed, too.
    TooLate,
    /// It has had its run.
    Repeated,
}

/// `None` if `spec` has no such time, or that is not owed.
pub(super) fn of(view: &ApiView<'_>, stored: Option<&Job>, spec: &Spec) -> Option<Overdue> {
    let now = view.now.wall.second();
    let at = one_off_time(&spec.schedule)?;
    if at > now || is_after(spec.schedule.as_bytes()) || !spec.parent_job.is_empty() {
        return None;
    }
    let is_suspended = spec.disabled || (view.state.paused().is_some() && !spec.ephemeral);
    let is_excluded = spec.starts_at.is_some_and(|starts| at < starts.second())
        || spec.expires_at.is_some_and(|expires| expires.second() < at);
    if is_suspended || is_excluded {
        return None;
    }
    let is_late = at.wall() + spec.start_deadline < now.wall();
    match view.state.has_run_once(&spec.name, at) {
        Some(true) => Some(Overdue::Repeated),
        _ if stored.is_some_and(|job| was_due(view, job, at)) => None,
        _ if is_late => Some(Overdue::TooLate),
        Some(false) => Some(Overdue::Runs(at)),
        None => None,
    }
}

/// Whether `at` is no new time for `job`. The leader decides the due times of the present schedule
/// before it stores another one.
fn was_due(view: &ApiView<'_>, job: &Job, at: Second) -> bool {
    one_off_time(&job.timing.schedule) == Some(at)
        || view.past().scheduled(job, &(at..=at)).next().is_some()
        || job.executions().any(|execution| execution.due == Some(at))
}

//! Finds the due times that wait for the end of the current pause. The rules are in "Pause the
//! cluster" in `docs/incidents.md`.

use bellwether_base::time::Second;
use bellwether_cron::civil::format_utc;
use bellwether_job::Spec;
use bellwether_scheduler::store::{Job, JobPut, Paused, State};

use crate::ApiView;

/// Whether the current pause, or one that begins now, lets chains, rolls and offsets wait.
pub(crate) fn pause_defers(state: &State) -> bool {
    state.paused().is_none_or(Paused::defers)
}

/// The first due time of `job` that has passed, and is left to `catchup` when the pause ends.
pub(crate) fn first(view: &ApiView<'_>, job: &Job) -> Option<Second> {
    let pause = view.state.paused()?;
    let now = view.now.wall.second();
    if !pause.keeps_due_times() {
        return view.state.owed_after_pause(job, now);
    }
    let due = view.scheduler.planned_runs(job)?.next_after(pause.since)?;
    if due <= now { Some(due) } else { None }
}

/// Whether the parent of `job` has ended, so that only the pause keeps `job` from starting.
pub(crate) fn has_step(state: &State, job: &Job) -> bool {
    if !state.paused().is_some_and(Paused::defers) {
        return false;
    }
    let mut origins = state.chained_of(job.id).filter_map(|end| state.origin(job.id, end));
    origins.any(|origin| origin.step.is_some() && origin.starts_now(job))
}

/// The mark that `spec` needs if it enables its job, and no deferred due time is to be kept.
pub(crate) fn mark_of_enabling(view: &ApiView<'_>, spec: &Spec) -> Option<Second> {
    let job = view.state.job_named(&spec.name)?;
    let now = view.now.wall.second();
    let enables = job.facts.disabled && !spec.disabled;
    if enables && !view.scheduler.owes_from_before_disabling(view.state, job, now) {
        Some(now)
    } else {
        None
    }
}

/// The warning for `put`, which disables `job` or moves its mark, if it has deferred due times.
pub(crate) fn about_dropped(view: &ApiView<'_>, job: &Job, put: &JobPut) -> Option<String> {
    let first = first(view, job)?;
    let later = view.scheduler.planned_runs(job)?.count(first, view.now.wall.second());
    let at = format_utc(first.wall());
    let which = match later {
        0 => format!("the due time {at}"),
        _ => format!("{} due times from {at} on", later + 1),
    };
    let unless = if put.timing == *job.timing && put.facts.disabled {
        ", unless you enable the job before it is due again"
    } else {
        ""
    };
    Some(format!(
        "this drops {which}, which the pause has deferred{unless}; to do that work after the \
         pause: bellwether run {}",
        job.name
    ))
}

//! Routes that repeat due times. A rerun has the due time of the original, and the definition that
//! the job has now.

use bellwether_base::time::{Second, Wall};
use bellwether_core::cron::civil::{FIRST, format_utc};
use bellwether_core::cron::moment::Direction;
use bellwether_core::json::object::ToJson;
use bellwether_core::store::{FinalState, Job};
use bellwether_http::Response;

use super::due_times::{DueTime, due_times};
use super::history::id_of;
use super::render::HistoryEntry;
use super::{existing_job, find_named};
use crate::error::{ApiError, ErrorCode, Remedy};
use crate::jobs::trigger::{Rerun, claim_rerun};
use crate::response::etag::check_version;
use crate::router::params::{DUE_AT, DUE_BEFORE, DUE_SINCE, FORCE_RERUN};
use crate::types::{ExecutionState, FailedDueTime, RerunPlan};
use crate::{ApiAction, ApiView, Call, Handled, conflict};

/// Most open reruns of one job.
pub(crate) const RERUNS_MAX: usize = 100;

/// Lists the due times that have failed or were missed, oldest first.
pub(crate) fn plan(call: &Call<'_>) -> Handled {
    call.refuse_unknown_keys()?;
    let view = call.view;
    let job = existing_job(call, call.segment(0))?;
    let since = call.time(&DUE_SINCE, Direction::Past)?;
    let until = call.end_time(&DUE_BEFORE, Direction::Past, since)?.unwrap_or(view.now.wall);
    let range = since.map_or(FIRST, Wall::second_rounded_up)..=until.second();
    let all = due_times(view, job, &range, RERUNS_MAX + 1);
    let ended = || all.iter().filter(|(_, due)| !due.is_open);
    let mut failed = ended().filter_map(|(at, due)| {
        let (end, shown) = due.failures(job).last()?;
        let state = ExecutionState::Ended(*end).into();
        let execution_id = id_of(view, shown).into();
        Some(FailedDueTime { scheduled_for: at.wall(), state, execution_id })
    });
    let is_lost = |due: &DueTime<'_>| due.unsuccessful.iter().any(|it| it.0 == FinalState::Lost);
    let lost = ended().filter(|(_, due)| is_lost(due) && !job.facts.ends.is_idempotent());
    let room = RERUNS_MAX.saturating_sub(job.open_reruns().count());
    let plan = RerunPlan {
        due_times: failed.by_ref().take(room).collect(),
        more: failed.next().is_some(),
        limit: RERUNS_MAX,
        lost: lost.count() as u64,
        complete_since: complete_since(view, job).filter(|&complete| Some(complete) > since),
    };
    Ok(ApiAction::Now(Response::json(200, plan.to_json())))
}

/// Repeats the due time in the query where it has not succeeded.
pub(crate) fn of_due_time(call: &Call<'_>) -> Handled {
    let job = existing_job(call, call.segment(0))?;
    let at = call.time(&DUE_AT, Direction::Past)?;
    let at = at.ok_or_else(|| DUE_AT.invalid("is missing; give the due time to repeat"))?.second();
    let Some(due) = due_times(call.view, job, &(at..=at), 1).remove(&at) else {
        let message = format!("the history of the job has no due time {}", shown(at));
        return Err(ApiError::new(ErrorCode::NotFound, message).of_job(&*job.name));
    };
    let mut repeated: Vec<HistoryEntry<'_>> = due.failures(job).map(|(_, shown)| *shown).collect();
    if repeated.is_empty() {
        repeated.extend(due.unsuccessful.iter().map(|(_, shown)| *shown));
    }
    if repeated.is_empty() && !due.is_open {
        let message = format!("the due time {} has succeeded; rerun its run by id", shown(at));
        return Err(conflict(&message).of_job(&*job.name));
    }
    start(call, job, (at, &due), &repeated)
}

/// Repeats the due time of an execution: on its node, and wherever else it has failed.
pub(crate) fn of_execution(call: &Call<'_>) -> Handled {
    let (owner, original) = find_named(call, call.segment(0), call.segment(1))?;
    let job = existing_job(call, call.segment(0))?;
    let at = match original {
        HistoryEntry::Run(execution) => execution.scheduled_for().second(),
        HistoryEntry::Skip(_, _, skip) if skip.count > 1 && skip.parent.is_none() => {
            let first = shown(skip.first);
            let last = shown(skip.until);
            let message = format!("this stands for the due times from {first} to {last}");
            return Err(conflict(&format!("{message}; rerun them by time")).of_job(&*job.name));
        }
        HistoryEntry::Skip(_, _, skip) => skip.until,
    };
    let mut due = due_times(call.view, job, &(at..=at), 1).remove(&at).unwrap_or_default();
    due.is_open |= call.view.state.fire(owner.id, original.group()).is_some();
    let mut repeated: Vec<HistoryEntry<'_>> = due.failures(job).map(|(_, shown)| *shown).collect();
    if job.facts.per_node || repeated.is_empty() {
        repeated.push(original);
    }
    start(call, job, (at, &due), &repeated)
}

/// Claims a rerun that takes the place of the `repeated` executions.
fn start(
    call: &Call<'_>,
    job: &Job,
    (at, due): (Second, &DueTime<'_>),
    repeated: &[HistoryEntry<'_>],
) -> Handled {
    check_version(call, Some(job))?;
    let view = call.view;
    let force = call.has(&FORCE_RERUN);
    let refused = |message: String| ApiError::new(ErrorCode::Overlap, message).of_job(&*job.name);
    if due.is_open {
        return Err(refused(format!("a run for the due time {} is still open", shown(at))));
    }
    if job.open_reruns().count() >= RERUNS_MAX {
        return Err(refused(format!("{RERUNS_MAX} reruns are open, which is the limit")));
    }
    let may_be_alive = |shown: &&HistoryEntry<'_>| match shown {
        HistoryEntry::Run(execution) => view.state.lost_run(execution.id()).is_some(),
        HistoryEntry::Skip(..) => false,
    };
    if !force && let Some(lost) = repeated.iter().find(may_be_alive) {
        let message = format!("the run {} is lost, and may still be running", id_of(view, lost));
        return Err(refused(message).with_remedy(Remedy::Force));
    }
    let nodes = repeated.iter().map(HistoryEntry::node).collect();
    let claim =
        claim_rerun(view, job, force, &Rerun { due: at, nodes, succeeded: &due.succeeded })?;
    Ok(call.claim(job, claim))
}

/// The start of the oldest run in the history, if that has dropped runs that did not succeed.
fn complete_since(view: &ApiView<'_>, job: &Job) -> Option<Wall> {
    let ends = job.executions().filter(|one| !one.run.retried).filter_map(|one| one.run.outcome());
    let errors = ends.filter(|it| it.end.may_have_started() && it.end != FinalState::Succeeded);
    if job.counts().error_count <= errors.count() as u64 {
        return None;
    }
    let oldest = job.executions().next();
    Some(oldest.map_or(view.now.wall, |oldest| HistoryEntry::Run(oldest).recorded_start()))
}

fn shown(at: Second) -> String {
    format_utc(at.wall())
}

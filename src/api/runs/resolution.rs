//! Tells the failures and misses that are over from those that still need attention.

use bellwether_api_types::execution::work_values;
use bellwether_base::ident::Index;
use bellwether_scheduler::store::{
    Closure, Execution, FinalState, Incident, IncidentKind, Job, Role, Skip, SkipReason,
};

use crate::types::Resolution;

/// What has followed a failure or a miss, with the end of its incident if it was that.
pub(crate) type ResolvedAs<'a> = (Resolution, Option<&'a Closure>);

/// What has followed `run`; `None` if nothing has, or nothing had to.
pub(super) fn of_run<'a>(job: &'a Job, run: &Execution) -> Option<ResolvedAs<'a>> {
    let ending = run.run.outcome()?;
    if matches!(ending.end, FinalState::Succeeded | FinalState::Skipped) {
        return None;
    }
    let node = run.run.node;
    if let Some(due) = job.due_time_of(run.id())
        && due.runs.iter().any(|it| it.execution.id() == run.id() && it.role == Role::Superseded)
    {
        let is_done =
            due.is_done() || due.results().any(|(it, end)| it.run.node == node && end.is_done());
        // A rerun that has not started does not count, but nothing has followed it.
        if is_done || run.run.retried || due.executions().any(|it| it.group > run.group) {
            return Some((if is_done { Resolution::Mended } else { Resolution::Repeated }, None));
        }
    }
    let kind = IncidentKind::of(&ending)?;
    let values = work_values(job, run);
    of_incident(job, run.run.record.max(run.group), |incident| {
        incident.kind == kind
            && incident.values == values
            && incident.node.is_none_or(|own| own == node)
            && incident.due.contains(run.due_second())
    })
}

/// The same for the due times that the record `index` has skipped.
pub(super) fn of_skip<'a>(job: &'a Job, index: Index, skip: &Skip) -> Option<ResolvedAs<'a>> {
    if skip.reason.outcome() == FinalState::Skipped {
        return None;
    }
    let own = job.due_times().filter(|due| due.skip.is_some_and(|entry| entry.index == index));
    let own = Vec::from_iter(own);
    if !own.is_empty() && own.iter().all(|due| due.worst().is_some()) {
        let is_done = own.iter().all(|due| due.is_done());
        return Some((if is_done { Resolution::Mended } else { Resolution::Repeated }, None));
    }
    let kind =
        if skip.reason == SkipReason::Lost { IncidentKind::Lost } else { IncidentKind::Missed };
    of_incident(job, index, |incident| incident.kind == kind && incident.due.contains(skip.until))
}

/// How the incident has ended to which `record` has added.
fn of_incident(
    job: &Job,
    record: Index,
    is_meant: impl Fn(&Incident) -> bool,
) -> Option<ResolvedAs<'_>> {
    let incidents = job.incidents().ended().iter().filter(|incident| is_meant(incident));
    let mut ends = incidents.filter_map(|incident| incident.end.as_ref());
    let closure = &ends.find(|end| end.record >= record)?.closure;
    match closure {
        Closure::Recovered(_) => Some((Resolution::Recovered, Some(closure))),
        Closure::Acknowledged { .. } => Some((Resolution::Acknowledged, Some(closure))),
        Closure::Gone(_) => None,
    }
}

//! Finds the misses of a job that its nodes have caused, and that its `catchup` selects.
//!
//! Misses are counted for each *place*: each node if the job runs on all, and otherwise the
//! cluster. A miss that was caught up already still counts towards the limit of `catchup`.
//! Otherwise each further search would select older misses.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::{Second, Wall};
use bellwether_cron::one_off_time;
use bellwether_job::Catchup;

use super::policy::CatchupPolicy;
use crate::schedule::{PastTimes, rules};
use crate::store::{
    DueRun, DueTime, Execution, FireTrigger, Hindrance, IncidentEnd, Job, MemberState,
    OWED_WAITING_MAX, Reason, Role, RunState, SkipReason, State,
};

/// For how long an ended incident still allows a catch-up. A newer run that has waited for the same
/// node can succeed, and end the incident, before the catch-up is claimed.
const ENDED_LATELY: Duration = Duration::from_mins(10);

/// A node, or with `None` the cluster.
type Place = Option<NodeId>;

/// A due time with the places that still owe it.
pub(super) struct OwedDueTime<'a> {
    pub(super) due: DueTime<'a>,
    pub(super) misses: Vec<Miss>,
}

/// The work of one due time that one place still owes.
#[derive(Debug)]
pub(super) struct Miss {
    /// The node that owes it; `None` if any node of the job may do it.
    pub(super) node: Place,
    /// The missed runs; none if the due time has only a skip.
    pub(super) runs: Vec<Execution>,
    /// When it was recorded as missed.
    pub(super) recorded: Wall,
    /// The end of its catch-up window.
    pub(super) until: Second,
    /// Whether the decision to catch it up waits for the end of an open fire.
    pub(super) must_wait: bool,
}

/// Like [`Run::is_node_miss`](crate::store::Run::is_node_miss), for due times without a run.
pub(super) fn is_node_skip(reason: SkipReason) -> bool {
    matches!(
        reason,
        SkipReason::Unreachable
            | SkipReason::Unable(_)
            | SkipReason::Drained
            | SkipReason::NoNode
            | SkipReason::Hindered(Hindrance::StuckRun)
    )
}

/// What has happened at a place since the due time that the search has reached.
#[derive(Default)]
struct Newer {
    misses: usize,
    has_success: bool,
    has_open_run: bool,
    /// The runs that may turn out as misses: a node reports expired orders only after its return.
    unstarted: usize,
}

/// The due times of `job` that are still owed, oldest first.
pub(super) fn owed<'a>(
    past: PastTimes<'a>,
    job: &'a Job,
    policy: CatchupPolicy<'_>,
    has_started: &dyn Fn(RunId) -> bool,
    now: Wall,
) -> Vec<OwedDueTime<'a>> {
    let max = policy.count().min(OWED_WAITING_MAX);
    // A node that returns after a roll has stopped would run the command that has stopped it.
    if max == 0 || job.rolling().is_some() {
        return Vec::new();
    }
    let only_latest = policy.spec.catchup == Catchup::Latest;
    let mut places = BTreeMap::<Place, Newer>::new();
    let mut found = Vec::new();
    for due in newest_first(past, job, max, now.second()) {
        let mut misses = Vec::new();
        // A cache of `wanted_until` by the number of newer misses, which is the same at most
        // places.
        let mut ends = BTreeMap::<usize, Option<Second>>::new();
        let is_per_node = due.is_open() && past.state.has_independent_nodes(job, &due);
        for (place, runs) in by_place(past.state, job, &due) {
            let newer = places.entry(place).or_default();
            let is_open = if is_per_node {
                runs.iter().any(|run| job.is_unfinished(&run.execution))
            } else {
                runs.iter().any(|run| run.role == Role::Pending)
            };
            if was_missed(past.state, &due, &runs) {
                let until = *ends
                    .entry(newer.misses)
                    .or_insert_with(|| wanted_until(past.state, policy, &due, newer.misses));
                newer.misses += 1;
                let is_outdated = only_latest && newer.has_success;
                if !is_outdated
                    && let Some(until) = until
                    && let Some(mut miss) = still_owed(job, &due, place, &runs, until)
                {
                    let may_become_outdated = only_latest && newer.has_open_run;
                    let may_exceed_max = newer.misses + newer.unstarted > max;
                    miss.must_wait |= is_open || may_become_outdated || may_exceed_max;
                    misses.push(miss);
                }
            } else if runs.iter().any(|run| is_unstarted(&run.execution, has_started)) {
                newer.unstarted += 1;
            }
            let has_success = runs.iter().any(|run| is_done(&run.execution));
            // A skip that names no node stands for all of them.
            for affected in [place, None] {
                let newer = places.entry(affected).or_default();
                newer.has_success |= has_success;
                newer.has_open_run |= is_open;
            }
        }
        if !misses.is_empty() {
            found.push(OwedDueTime { due, misses });
        }
    }
    found.reverse();
    found
}

/// The end of the catch-up window of `due`, for a place that has `newer` later misses. `None` if
/// `due` is not to be caught up there.
fn wanted_until(
    state: &State,
    policy: CatchupPolicy<'_>,
    due: &DueTime<'_>,
    newer: usize,
) -> Option<Second> {
    let until = policy.selects_until(due.at, newer)?;
    let is_outdated = if policy.spec.catchup == Catchup::Latest {
        has_dropped_newer_result(policy.job, due)
    } else {
        !has_current_incident(state, policy.job, due)
    };
    if is_outdated || has_other_schedule(policy.job, due) { None } else { Some(until) }
}

/// Whether the incident of `due` is open, or has just ended. `catchup = all` has no window by
/// default. Without this check, it would reach back to misses that were over before the job got
/// that setting, or before an upgrade.
fn has_current_incident(state: &State, job: &Job, due: &DueTime<'_>) -> bool {
    let is_recent = |end: &IncidentEnd| state.newest_wall() < end.at + ENDED_LATELY;
    job.incidents().all().any(|it| it.due.contains(due.at) && it.end.as_ref().is_none_or(is_recent))
}

/// Whether `job` has got another schedule since `due` was decided. A one-off job that was postponed
/// would otherwise run twice.
fn has_other_schedule(job: &Job, due: &DueTime<'_>) -> bool {
    if one_off_time(&job.timing.schedule) == Some(due.at) {
        return false;
    }
    let decided = due.skip.map(|entry| entry.index).or(due.first_execution().map(|it| it.group));
    // Skips in a row share one entry, so `decided` may be older than `due`. Revisions that had
    // ended before `due` are therefore left out.
    let mut later = job.revisions().iter().filter(|it| it.until >= due.at.wall());
    // A fire that was claimed before a change of the job may be missed, and recorded as a skip,
    // after that change.
    let recorded = due.skip.map(|entry| entry.wall);
    let Some(then) = later.find(|it| Some(it.index) > decided || Some(it.until) <= recorded) else {
        return false;
    };
    job.timing.parent.is_empty()
        && (then.timing.schedule != job.timing.schedule
            || then.timing.timezone != job.timing.timezone)
}

fn is_unstarted(execution: &Execution, has_started: &dyn Fn(RunId) -> bool) -> bool {
    execution.run.state.is_admitted() && !has_started(execution.id())
}

fn is_done(execution: &Execution) -> bool {
    execution.run.outcome().is_some_and(|ending| ending.is_done())
        && !has_reason(execution, Reason::Transient)
        && !is_stopped_by_parent(execution)
}

fn is_stopped_by_parent(execution: &Execution) -> bool {
    execution.run.outcome().is_some_and(|ending| ending.parent_result().is_some())
}

fn has_reason(execution: &Execution, reason: Reason) -> bool {
    execution.run.outcome().is_some_and(|ending| ending.reason == Some(reason))
}

/// The due times of `job` up to `now`, newest first. Ranges that nodes have missed are split into
/// single due times, of which each place gets the newest `max`.
fn newest_first<'a>(
    past: PastTimes<'a>,
    job: &'a Job,
    max: usize,
    now: Second,
) -> Vec<DueTime<'a>> {
    let mut all: Vec<DueTime<'a>> = job.due_times().filter(|due| due.range().is_none()).collect();
    let with_reruns: BTreeSet<(Index, Second)> =
        all.iter().filter_map(|due| Some((due.skip?.index, due.at))).collect();
    let mut room_by_place = BTreeMap::<Place, usize>::new();
    let mut entries: Vec<_> = job.skips().filter(|it| is_node_skip(it.skip.reason)).collect();
    entries.stable_sort_by_key(|entry| Reverse(entry.skip.until));
    for entry in entries {
        let skip = &entry.skip;
        let room = room_by_place.entry(skip.node).or_insert(max);
        if *room == 0 || skip.until > now {
            continue;
        }
        for at in past.newest(job, skip, *room) {
            *room -= 1;
            if !with_reruns.contains(&(entry.index, at)) {
                all.push(DueTime::new(at, Some(entry)));
            }
        }
    }
    // A due time after `now` was decided by a clock that was ahead.
    all.retain(|due| due.at <= now);
    all.retain(|due| !job.is_other_work(due));
    all.stable_sort_by_key(|due| Reverse((due.at, job.parent_due_of(due), job.original_of(due))));
    all.dedup_by(|older, newer| is_missed_twice(older, newer));
    all
}

/// Whether both are the same due time, which was skipped twice: first by a clock that was ahead,
/// and again at its real time.
fn is_missed_twice(older: &DueTime<'_>, newer: &DueTime<'_>) -> bool {
    let (Some(first), Some(second)) = (older.skip, newer.skip) else { return false };
    older.at == newer.at && first.skip.parent.is_none() && first.skip.node == second.skip.node
}

/// The runs of `due` by their place. A skipped due time has its place even without runs.
fn by_place(state: &State, job: &Job, due: &DueTime<'_>) -> BTreeMap<Place, Vec<DueRun>> {
    let is_bound = job.facts.per_node && !is_for_new_nodes(state, job, due);
    let place_of = |node| if is_bound { Some(state.successor(node)) } else { None };
    let mut places = BTreeMap::<Place, Vec<DueRun>>::new();
    match due.skip {
        // A skip has at most one node. Until a rerun has a result, that node or else the cluster is
        // the only known place.
        Some(entry) if due.worst().is_none() => {
            places.insert(entry.skip.node.and_then(place_of), due.runs.clone());
        }
        Some(_) | None => {
            for run in &due.runs {
                places.entry(place_of(run.execution.run.node)).or_default().push(*run);
            }
        }
    }
    places
}

/// Whether `due` has run nowhere, and none of its nodes is expected back. The current nodes of the
/// job then catch it up instead.
fn is_for_new_nodes(state: &State, job: &Job, due: &DueTime<'_>) -> bool {
    let is_gone = |node| {
        let node = state.successor(node);
        state.is_transient(node)
            || state.member(node).is_none_or(|it| it.state == MemberState::Left)
    };
    if let Some(entry) = due.skip {
        return entry.skip.node.is_some_and(is_gone) && !job.runs_on_parent();
    }
    let Some(first) = due.first_execution() else { return false };
    let mut original = due.executions().filter(|it| it.group == first.group);
    original.all(|it| {
        (it.run.is_node_miss() || has_reason(it, Reason::Transient)) && is_gone(it.run.node)
    }) && !job.runs_on_parent()
}

/// Whether the place with these `runs` has missed `due` because of its nodes.
fn was_missed(state: &State, due: &DueTime<'_>, runs: &[DueRun]) -> bool {
    if let Some(entry) = due.skip {
        return is_node_skip(entry.skip.reason) && state.may_catch_up(entry.index);
    }
    let Some(first) = due.first_execution() else { return false };
    if first.trigger.is_requested() || !state.may_catch_up(first.group) {
        return false;
    }
    runs.iter().any(|DueRun { execution, .. }| {
        execution.group == first.group && execution.run.is_node_miss()
    })
}

/// The miss of `due` at `place`. `None` if it is acknowledged, if a rerun has been tried there, or
/// if it was missed behind a stuck run that may have had a process at the due time.
fn still_owed(
    job: &Job,
    due: &DueTime<'_>,
    place: Place,
    runs: &[DueRun],
    until: Second,
) -> Option<Miss> {
    if was_rerun(job, due, runs) {
        return None;
    }
    let stuck = Hindrance::StuckRun;
    let mut missed_runs = Vec::new();
    let mut recorded = None;
    let mut is_behind_stuck_run = false;
    if let Some(entry) = due.skip {
        recorded = Some(entry.wall);
        is_behind_stuck_run = entry.skip.reason == SkipReason::Hindered(stuck);
    }
    for &DueRun { execution, role } in runs {
        // A missed retry is superseded, because the failure before it remains the result. The retry
        // is still to be caught up, unless the due time is done.
        let stands = role != Role::Superseded || (execution.run.is_retry() && !due.is_done());
        if stands && execution.run.is_node_miss() {
            recorded = recorded.max(execution.run.outcome().map(|ending| ending.finished));
            is_behind_stuck_run |= has_reason(&execution, Reason::Hindered(stuck));
            missed_runs.push(execution);
        }
    }
    let (node, record) = match missed_runs.iter().min_by_key(|it| it.end_record()) {
        Some(first) => (Some(first.run.node), first.end_record()),
        None => due.skip.map(|entry| (entry.skip.node, entry.index))?,
    };
    if job.incidents().is_acknowledged_on(node, due.at, record) && rules::acknowledged_work_rests()
    {
        return None;
    }
    let mut must_wait = false;
    if is_behind_stuck_run {
        match holder_at(job, due.at, place) {
            // The earlier run may only have been slow. Catch-ups would make such a job run back to
            // back for ever.
            Holder::MayHaveWorked => return None,
            Holder::StillOpen => must_wait = true,
            Holder::None => {}
        }
    }
    Some(Miss { node: place, runs: missed_runs, recorded: recorded?, until, must_wait })
}

/// Whether `due` was rerun at the place with these `runs`. A rerun that its node has missed does
/// not count. A rerun that the history has dropped does.
fn was_rerun(job: &Job, due: &DueTime<'_>, runs: &[DueRun]) -> bool {
    let is_rerun = |DueRun { execution, .. }: &DueRun| {
        execution.trigger == FireTrigger::Rerun && !is_stopped_by_parent(execution)
    };
    if runs.iter().any(is_rerun) {
        runs.iter().any(|run| is_rerun(run) && !run.execution.run.is_node_miss())
    } else {
        due.skip.is_some_and(|entry| job.was_rerun_in(entry, due.at))
    }
}

/// Whether a run of the job was at work at a given place and time.
enum Holder {
    /// No run had a process then.
    None,
    /// A run from that time is still open, so the answer is not known yet.
    StillOpen,
    /// A run may have had a process then.
    MayHaveWorked,
}

fn holder_at(job: &Job, at: Second, place: Place) -> Holder {
    let mut holder = Holder::None;
    for execution in job.executions().filter(|it| place.is_none_or(|node| node == it.run.node)) {
        match execution.run.state {
            RunState::Ended(ending) => {
                let span = ending.started.second()..=ending.finished.second();
                if ending.was_tried() && span.contains(&at) {
                    return Holder::MayHaveWorked;
                }
            }
            state if state.is_admitted() && execution.recorded_start().second() <= at => {
                holder = Holder::StillOpen;
            }
            RunState::Open | RunState::Queued(_) => {}
        }
    }
    holder
}

/// Whether a newer due time than `due` has had a result, which the history may have dropped.
fn has_dropped_newer_result(job: &Job, due: &DueTime<'_>) -> bool {
    let Some(entry) = due.skip else { return false };
    let reaches_back = job.executions().next().is_some_and(|oldest| oldest.group < entry.index);
    job.has_full_history() && !reaches_back && job.last_judged_due() > Some(due.at)
}

//! Finds the misses of a job that its nodes have caused, and that its `catchup` selects.
//!
//! Each place has its own: a node if the job runs on each, and otherwise the cluster. The misses
//! that were caught up before still count for `catchup`, so a second search selects no older ones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Catchup, Spec};

use crate::schedule::{PastTimes, rules};
use crate::store::{
    DueRun, DueTime, Execution, FinalState, FireTrigger, Hindrance, Job, OWED_WAITING_MAX, Reason,
    Role, RunState, SkipReason, State,
};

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
    /// The missed runs; none if the due time was skipped.
    pub(super) runs: Vec<Execution>,
    /// When it was recorded as missed.
    pub(super) recorded: Wall,
    /// Whether it depends on the end of an open fire if this is caught up.
    pub(super) must_wait: bool,
}

/// Whether `execution` is a first attempt that its node has kept from starting.
pub(super) fn is_node_miss(execution: &Execution) -> bool {
    let Some(ending) = execution.run.outcome() else { return false };
    let is_of_node = matches!(
        ending.reason,
        Some(
            Reason::Unreachable
                | Reason::Unable(_)
                | Reason::Drained
                | Reason::Hindered(Hindrance::StuckRun)
        )
    );
    ending.end == FinalState::Missed && is_of_node
}

/// Like [`is_node_miss`], for due times without a run.
pub(super) fn is_node_skip(reason: SkipReason) -> bool {
    matches!(
        reason,
        SkipReason::Unreachable
            | SkipReason::Unable(_)
            | SkipReason::Drained
            | SkipReason::Hindered(Hindrance::StuckRun)
    )
}

/// What the due times after the current one say about a place.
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
    spec: &Spec,
    has_started: &dyn Fn(RunId) -> bool,
    now: Wall,
) -> Vec<OwedDueTime<'a>> {
    let max = match spec.catchup {
        Catchup::Skip => return Vec::new(),
        Catchup::Latest => 1,
        Catchup::All => {
            usize::try_from(spec.catchup_max).unwrap_or(usize::MAX).min(OWED_WAITING_MAX)
        }
    };
    let only_latest = spec.catchup == Catchup::Latest;
    let mut places = BTreeMap::<Place, Newer>::new();
    let mut found = Vec::new();
    for due in newest_first(past, job, max, now.second()) {
        let mut misses = Vec::new();
        for (place, runs) in by_place(past.state, job, &due) {
            let newer = places.entry(place).or_default();
            let is_open = runs.iter().any(|run| run.role == Role::Pending);
            if was_missed(past.state, job, &due, &runs) {
                newer.misses += 1;
                let is_outdated =
                    only_latest && (newer.has_success || has_dropped_newer_result(job, &due));
                if newer.misses <= max
                    && !is_outdated
                    && let Some(mut miss) = still_owed(job, &due, place, &runs)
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

fn is_unstarted(execution: &Execution, has_started: &dyn Fn(RunId) -> bool) -> bool {
    execution.run.state == RunState::Open && !has_started(execution.id())
}

fn is_done(execution: &Execution) -> bool {
    execution.run.outcome().is_some_and(|ending| ending.is_done())
}

fn has_reason(execution: &Execution, reason: Reason) -> bool {
    execution.run.outcome().is_some_and(|ending| ending.reason == Some(reason))
}

/// The single due times up to `now`, with the newest `max` of each range that nodes have missed.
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
    // A later one was decided by a wrong clock.
    all.retain(|due| due.at <= now);
    all.retain(|due| !job.is_other_work(due));
    all.stable_sort_by_key(|due| Reverse((due.at, job.parent_due_of(due), job.original_of(due))));
    all.dedup_by(|older, newer| is_missed_twice(older, newer));
    all
}

/// Whether a clock that was ahead has missed a due time, which was missed again at its real time.
fn is_missed_twice(older: &DueTime<'_>, newer: &DueTime<'_>) -> bool {
    let (Some(first), Some(second)) = (older.skip, newer.skip) else { return false };
    older.at == newer.at && first.skip.parent.is_none() && first.skip.node == second.skip.node
}

/// The runs of `due` by their place. A skipped due time has its place even without runs.
fn by_place(state: &State, job: &Job, due: &DueTime<'_>) -> BTreeMap<Place, Vec<DueRun>> {
    let place_of = |node| if job.facts.per_node { Some(state.successor(node)) } else { None };
    let mut places = BTreeMap::<Place, Vec<DueRun>>::new();
    match due.skip {
        // Until a rerun has started, it is not known which nodes owe it.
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

/// Whether the place with these `runs` has missed `due` because of its nodes.
fn was_missed(state: &State, job: &Job, due: &DueTime<'_>, runs: &[DueRun]) -> bool {
    if let Some(entry) = due.skip {
        return is_node_skip(entry.skip.reason) && state.may_catch_up(entry.index);
    }
    let Some(first) = due.first_execution() else { return false };
    if first.trigger.is_requested() || !state.may_catch_up(first.group) {
        return false;
    }
    for DueRun { execution, .. } in runs {
        if execution.group != first.group || !is_node_miss(execution) {
            continue;
        }
        // A drained node owes only work that no other node had, or that follows its parent's.
        let is_excused = has_reason(execution, Reason::Drained)
            && due.executions().any(|other| other.run.node != first.run.node)
            && !job.runs_on_parent();
        if !is_excused {
            return true;
        }
    }
    false
}

/// The miss of `due` at `place`, unless it is acknowledged, a rerun has been tried there, or a
/// process may have been at work at that time.
fn still_owed(job: &Job, due: &DueTime<'_>, place: Place, runs: &[DueRun]) -> Option<Miss> {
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
        if role != Role::Superseded && is_node_miss(&execution) {
            recorded = recorded.max(execution.run.outcome().map(|ending| ending.finished));
            is_behind_stuck_run |= has_reason(&execution, Reason::Hindered(stuck));
            missed_runs.push(execution);
        }
    }
    let ends = missed_runs.iter().map(Execution::end_record);
    let record = ends.min().or(due.skip.map(|entry| entry.index))?;
    if job.incidents().is_acknowledged(due.at, record) && rules::acknowledged_work_rests() {
        return None;
    }
    let mut must_wait = false;
    if is_behind_stuck_run {
        match holder_at(job, due.at, place) {
            // A slow job must not run back to back for ever.
            Holder::MayHaveWorked => return None,
            Holder::StillOpen => must_wait = true,
            Holder::None => {}
        }
    }
    Some(Miss { node: place, runs: missed_runs, recorded: recorded?, must_wait })
}

/// Whether the place with these `runs` has had a rerun of `due` that its nodes did not miss again.
/// One that the history has dropped counts as such.
fn was_rerun(job: &Job, due: &DueTime<'_>, runs: &[DueRun]) -> bool {
    let is_rerun = |run: &DueRun| run.execution.trigger == FireTrigger::Rerun;
    if runs.iter().any(is_rerun) {
        runs.iter().any(|run| is_rerun(run) && !is_node_miss(&run.execution))
    } else {
        due.skip.is_some_and(|entry| job.was_rerun_in(entry, due.at))
    }
}

/// What has become of the runs that had a place at some time.
enum Holder {
    /// None of them had a process then.
    None,
    /// One has not ended, so that is not known yet.
    StillOpen,
    /// One may have had a process then.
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
            RunState::Open if execution.recorded_start().second() <= at => {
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

//! Finds the misses of a job that its nodes have caused, and that its `catchup` selects.
//!
//! Each place has its own: a node if the job runs on each, and otherwise the cluster. The misses
//! that were caught up before still count for `catchup`, so a second look selects no older ones.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};

use crate::job::{Catchup, Spec};
use crate::schedule::PastTimes;
use crate::store::{
    DueRun, DueTime, Execution, FinalState, FireTrigger, Hindrance, Job, OWED_WAITING_MAX, Reason,
    Role, RunState, SkipReason, State,
};

/// A node, or with `None` the cluster.
type Place = Option<NodeId>;

/// The work of one due time that one place still owes.
#[derive(Debug)]
pub(super) struct Miss {
    /// The node that owes it; `None` if any node of the job may do it.
    pub(super) node: Place,
    /// The missed runs; none if the due time was skipped.
    pub(super) runs: Vec<Execution>,
    /// When it was recorded as missed.
    pub(super) recorded: Wall,
    /// Whether the end of an open fire must show if it is to be caught up.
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

/// The same for due times without a run.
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

/// The due times of `job` that are still owed, oldest first, each with its misses.
pub(super) fn owed<'a>(
    past: PastTimes<'a>,
    (job, spec): (&'a Job, &Spec),
    has_started: &dyn Fn(RunId) -> bool,
    now: Wall,
) -> Vec<(DueTime<'a>, Vec<Miss>)> {
    if spec.catchup == Catchup::Skip {
        return Vec::new();
    }
    let is_latest = spec.catchup == Catchup::Latest;
    let max = if is_latest { 1 } else { usize::try_from(spec.catchup_max).unwrap_or(usize::MAX) };
    let max = max.min(OWED_WAITING_MAX);
    let is_unstarted = |it: &Execution| it.run.state == RunState::Open && !has_started(it.id());
    let mut places = BTreeMap::<Place, Newer>::new();
    let mut found = Vec::new();
    for due in newest_first(past, job, max, now.second()) {
        let mut misses = Vec::new();
        for (place, runs) in by_place(past.state, job, &due) {
            let newer = places.entry(place).or_default();
            let is_open = runs.iter().any(|run| run.role == Role::Pending);
            let is_done =
                runs.iter().any(|it| it.execution.run.outcome().is_some_and(|it| it.is_done()));
            if was_missed(past.state, job, &due, &runs) {
                newer.misses += 1;
                let is_outdated = is_latest && (newer.has_success || is_forgotten(job, &due));
                if newer.misses <= max
                    && !is_outdated
                    && let Some(mut miss) = still_owed(job, (&due, place), &runs)
                {
                    miss.must_wait |= is_open || is_latest && newer.has_open_run;
                    miss.must_wait |= newer.misses + newer.unstarted > max;
                    misses.push(miss);
                }
            } else if runs.iter().any(|it| is_unstarted(&it.execution)) {
                newer.unstarted += 1;
            }
            // A skip that names no node stands for all of them.
            for place in [place, None] {
                let newer = places.entry(place).or_default();
                newer.has_success |= is_done;
                newer.has_open_run |= is_open;
            }
        }
        if !misses.is_empty() {
            found.push((due, misses));
        }
    }
    found.reverse();
    found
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
    let mut left = BTreeMap::<Place, usize>::new();
    let mut entries: Vec<_> = job.skips().filter(|it| is_node_skip(it.skip.reason)).collect();
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.skip.until));
    for entry in entries {
        let skip = &entry.skip;
        let left = left.entry(skip.node).or_insert(max);
        if *left == 0 || skip.until > now {
            continue;
        }
        for at in past.newest(job, skip, *left) {
            *left -= 1;
            if !with_reruns.contains(&(entry.index, at)) {
                all.push(DueTime::new(at, Some(entry)));
            }
        }
    }
    // A later one was decided by a wrong clock.
    all.retain(|due| due.at <= now);
    all.sort_by_key(|due| {
        std::cmp::Reverse((due.at, job.parent_due_of(due), job.original_of(due)))
    });
    all
}

/// The runs of `due` by their place. A skipped due time has its place even without runs.
fn by_place(state: &State, job: &Job, due: &DueTime<'_>) -> BTreeMap<Place, Vec<DueRun>> {
    let place_of = |node| job.facts.per_node.then(|| state.successor(node));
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
    let has_others = || due.executions().any(|other| other.run.node != first.run.node);
    let is_owed = |run: &Execution| {
        let is_drained = run.run.outcome().is_some_and(|it| it.reason == Some(Reason::Drained));
        let is_excused = is_drained && has_others() && !job.runs_on_parent();
        run.group == first.group && is_node_miss(run) && !is_excused
    };
    !first.trigger.is_requested()
        && state.may_catch_up(first.group)
        && runs.iter().any(|run| is_owed(&run.execution))
}

/// The miss of `due` at `place`, unless a rerun has been tried there, or a process may have been at
/// work at that time.
fn still_owed(job: &Job, (due, place): (&DueTime<'_>, Place), runs: &[DueRun]) -> Option<Miss> {
    let mut reruns =
        runs.iter().filter(|run| run.execution.trigger == FireTrigger::Rerun).peekable();
    let is_dropped = due.skip.is_some_and(|entry| job.was_rerun_in(entry, due.at));
    if is_dropped && reruns.peek().is_none() || reruns.any(|run| !is_node_miss(&run.execution)) {
        return None;
    }
    let standing =
        runs.iter().filter(|run| run.role != Role::Superseded && is_node_miss(&run.execution));
    let runs: Vec<Execution> = standing.map(|run| run.execution).collect();
    let endings = runs.iter().filter_map(|run| run.run.outcome());
    let stuck = Hindrance::StuckRun;
    let mut is_behind_run = endings.clone().any(|it| it.reason == Some(Reason::Hindered(stuck)));
    let mut recorded = endings.map(|ending| ending.finished).max();
    if let Some(entry) = due.skip {
        is_behind_run |= entry.skip.reason == SkipReason::Hindered(stuck);
        recorded = recorded.max(Some(entry.wall));
    }
    let must_wait = is_behind_run && waits_for_holder(job, due.at, place)?;
    Some(Miss { node: place, runs, recorded: recorded?, must_wait })
}

/// Whether a run that was at `place` at the time `at` is still open. `None` if one may have had a
/// process then: a slow job must not run back to back for ever.
fn waits_for_holder(job: &Job, at: Second, place: Place) -> Option<bool> {
    let mut must_wait = false;
    for execution in job.executions().filter(|it| place.is_none_or(|node| node == it.run.node)) {
        match execution.run.state {
            RunState::Ended(ending) => {
                let span = ending.started.second()..=ending.finished.second();
                if ending.was_tried() && span.contains(&at) {
                    return None;
                }
            }
            RunState::Open => must_wait |= execution.recorded_start().second() <= at,
            RunState::Queued(_) => {}
        }
    }
    Some(must_wait)
}

/// Whether a newer due time than `due` has had a result, which the history may have dropped.
fn is_forgotten(job: &Job, due: &DueTime<'_>) -> bool {
    let Some(entry) = due.skip else { return false };
    let reaches_back = job.executions().next().is_some_and(|oldest| oldest.group < entry.index);
    job.has_full_history() && !reaches_back && job.last_judged_due() > Some(due.at)
}

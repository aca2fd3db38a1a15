//! The history of a job, newest first, and what lists say of its end.

use std::cmp::Reverse;

use bellwether_base::sort::StableSort;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::store::{Execution, FinalState, Job};

use super::render::HistoryEntry;
use crate::ApiView;

/// Most outcomes in `recent` of a job object.
const RECENT_MAX: usize = 10;

/// All runs and skips in the history of the job, newest first. Of the runs of one fire, the last
/// attempts come first, in order of node.
pub(crate) fn newest_first(job: &Job) -> impl Iterator<Item = HistoryEntry<'_>> {
    let mut runs = job.newest_executions().peekable();
    let mut fire = Vec::<Execution>::new();
    let runs = std::iter::from_fn(move || {
        if fire.is_empty() {
            let group = runs.peek()?.group;
            fire.extend(std::iter::from_fn(|| runs.next_if(|run| run.group == group)));
            fire.stable_sort_by_key(|execution| {
                (execution.run.attempt, Reverse(execution.run.node))
            });
        }
        fire.pop()
    });
    let mut runs = runs.map(HistoryEntry::Run).peekable();
    let skips =
        job.skips().rev().map(|entry| HistoryEntry::Skip(entry.index, entry.wall, &entry.skip));
    let mut skips = skips.peekable();
    std::iter::from_fn(move || match (runs.peek(), skips.peek()) {
        (Some(run), Some(skip)) if run.group() < skip.group() => skips.next(),
        (Some(_), _) => runs.next(),
        (None, _) => skips.next(),
    })
}

/// The id of an execution.
pub(crate) fn id_of(view: &ApiView<'_>, shown: &HistoryEntry<'_>) -> String {
    match shown {
        HistoryEntry::Run(execution) => execution_id(view.state, execution.id()),
        HistoryEntry::Skip(index, _, _) => format!("{index}-skip"),
    }
}

/// The results of the last due times of `job` on each node, newest last, a letter each: the first
/// one of the state. Those that were skipped on purpose are left out.
pub(crate) fn outcomes(job: &Job) -> String {
    let mut ends = Vec::new();
    for due in job.ended_due_times() {
        let mut results: Vec<_> = due.results().collect();
        results.stable_sort_by_key(|(execution, _)| Reverse(execution.run.attempt));
        if results.is_empty() {
            ends.extend(due.outcome());
        }
        ends.extend(results.iter().map(|(_, ending)| ending.end));
        ends.retain(|end| *end != FinalState::Skipped);
        if ends.len() >= RECENT_MAX {
            break;
        }
    }
    ends.iter().take(RECENT_MAX).rev().filter_map(|end| end.name().chars().next()).collect()
}

//! The history of a job, newest first, and what lists say of its end.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bellwether_base::ident::Index;
use bellwether_core::run::launch::execution_id;
use bellwether_core::store::{Execution, FinalState, Job, Status};

use super::render::HistoryEntry;
use crate::ApiView;

/// Most outcomes in `recent` of a job object.
const RECENT_MAX: usize = 10;
/// Most runs that are looked at to count failures, so that a job with 10,000 runs delays no list.
const LOOKED_MAX: usize = 1_000;

/// All runs and skips in the history of the job, newest first. Of the runs of one fire, the last
/// attempts come first, in order of node.
pub(crate) fn newest_first(job: &Job) -> impl Iterator<Item = HistoryEntry<'_>> {
    let mut runs = job.newest_executions().peekable();
    let mut fire = Vec::<Execution>::new();
    let runs = std::iter::from_fn(move || {
        if fire.is_empty() {
            let group = runs.peek()?.group;
            fire.extend(std::iter::from_fn(|| runs.next_if(|run| run.group == group)));
            fire.sort_by_key(|execution| (execution.run.attempt, Reverse(execution.run.node)));
        }
        fire.pop()
    });
    let mut runs = runs.map(HistoryEntry::Run).peekable();
    let skips =
        job.skips().rev().map(|(index, wall, skip)| HistoryEntry::Skip(*index, *wall, skip));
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

/// The outcomes of the last runs of `job`, newest last, a letter each: the first one of the state.
/// Attempts that were retried do not count, nor do skipped runs or those of a fire that continues.
pub(crate) fn outcomes(job: &Job) -> String {
    let mut is_last = last_attempts(job);
    let letters = newest_first(job).filter_map(|shown| {
        let state = match shown {
            HistoryEntry::Run(execution) if !is_last(&execution) => return None,
            HistoryEntry::Run(execution) => execution.run.outcome()?.end,
            HistoryEntry::Skip(_, _, skip) => skip.reason.outcome(),
        };
        if state == FinalState::Skipped {
            return None;
        }
        state.name().chars().next()
    });
    let newest: Vec<char> = letters.take(RECENT_MAX).collect();
    newest.into_iter().rev().collect()
}

/// How many fires of `job` have failed since all runs of one succeeded. Fires that certainly
/// started no run are ignored, as for the status of the job.
pub(crate) fn failures_in_a_row(job: &Job) -> u32 {
    if matches!(job.counts().status, Status::Untriggered | Status::Success) {
        return 0;
    }
    let mut is_last = last_attempts(job);
    let runs = job.newest_executions().take(LOOKED_MAX).filter(|execution| is_last(execution));
    let ends = runs.filter_map(|execution| {
        let ending = execution.run.outcome().filter(|ending| !ending.is_replaced())?;
        ending.end.may_have_started().then_some((execution.group, ending.end))
    });
    let mut failures = 0;
    let mut fire = None::<(Index, bool)>;
    for (group, end) in ends {
        let has_failed = end != FinalState::Succeeded;
        match &mut fire {
            Some((same, failed)) if *same == group => *failed |= has_failed,
            Some((_, false)) => return failures.max(1),
            Some((_, true)) | None => {
                if fire.is_some() {
                    failures += 1;
                }
                fire = Some((group, has_failed));
            }
        }
    }
    if let Some((_, true)) = fire {
        failures += 1;
    }
    // The runs of a restored job are not kept.
    failures.max(1)
}

/// Tells the last attempts of a job's ended fires from all others. The runs must be passed newest
/// first.
fn last_attempts(job: &Job) -> impl FnMut(&Execution) -> bool {
    let open: Vec<Index> = job.open_fires().map(|fire| fire.group).collect();
    let mut fire = None;
    let mut seen = BTreeSet::new();
    move |execution| {
        if fire.replace(execution.group) != Some(execution.group) {
            seen.clear();
        }
        seen.insert(execution.run.node) && open.binary_search(&execution.group).is_err()
    }
}

//! Finds the due times of a job that have not succeeded, in its runs and in its skips.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bellwether_base::ident::{Index, NodeId};
use bellwether_base::time::Second;
use bellwether_core::cron::JobTraits;
use bellwether_core::store::{Execution, FinalState, FireTrigger, InterruptionCause, Job, Skip};

use super::render::HistoryEntry;
use crate::ApiView;
use crate::jobs::why::moment::schedule;

/// Most due times of one skip that are looked at.
const SEARCHED_MAX: usize = 20_000;

/// What has become of one due time.
#[derive(Default)]
pub(super) struct DueTime<'a> {
    /// Whether one of its runs is open, or needs a retry.
    pub(super) is_open: bool,
    /// The last attempts that have not succeeded, or its skip.
    pub(super) unsuccessful: Vec<(FinalState, HistoryEntry<'a>)>,
    /// The nodes on which it has succeeded.
    pub(super) succeeded: BTreeSet<NodeId>,
}

impl<'a> DueTime<'a> {
    /// What has failed or was missed. A lost run counts only for an idempotent job, because it may
    /// have succeeded.
    pub(super) fn failures(
        &self,
        job: &Job,
    ) -> impl Iterator<Item = &(FinalState, HistoryEntry<'a>)> {
        let is_idempotent = job.facts.ends.is_idempotent();
        self.unsuccessful.iter().filter(move |(end, _)| match end {
            FinalState::Failed | FinalState::TimedOut | FinalState::Missed => true,
            FinalState::Lost => is_idempotent,
            FinalState::Succeeded | FinalState::Killed | FinalState::Skipped => false,
        })
    }

    /// Adds the runs of the next fire.
    fn add(&mut self, job: &Job, fire: &[Execution]) {
        let last_attempts = || fire.iter().filter(|execution| !execution.run.retried);
        if fire.first().is_some_and(|first| first.trigger == FireTrigger::Rerun) {
            // Unless each node has its own run, a rerun may have replaced a run on another node.
            let is_left = |node| last_attempts().all(|execution| execution.run.node != node);
            let is_left = |shown: &HistoryEntry<'_>| shown.node().is_some_and(is_left);
            self.unsuccessful.retain(|(_, shown)| job.facts.per_node && is_left(shown));
        }
        for execution in last_attempts() {
            match execution.run.outcome().map(|ending| ending.end) {
                Some(FinalState::Succeeded) => {
                    self.succeeded.insert(execution.run.node);
                }
                Some(end) => self.unsuccessful.push((end, HistoryEntry::Run(*execution))),
                None => {}
            }
        }
    }
}

/// The due times in `range` that have runs in the history, and of each skip the first `max` that
/// were not rerun. A fire after a parent job counts as due when it was claimed.
pub(super) fn due_times<'a>(
    view: &ApiView<'_>,
    job: &'a Job,
    range: &RangeInclusive<Second>,
    max: usize,
) -> BTreeMap<Second, DueTime<'a>> {
    let mut found = BTreeMap::<Second, DueTime<'_>>::new();
    let open: BTreeSet<Index> = job.open_fires().map(|fire| fire.group).collect();
    let runs = job.executions().filter(|execution| execution.trigger != FireTrigger::Manual);
    let runs: Vec<_> = runs.filter(|run| range.contains(&run.scheduled_for().second())).collect();
    for fire in runs.chunk_by(|one, next| one.group == next.group) {
        let due = found.entry(fire[0].scheduled_for().second()).or_default();
        due.is_open |= open.contains(&fire[0].group);
        due.add(job, fire);
    }
    for (index, wall, skip) in job.skips() {
        let is_left = |due: &Second| !job.was_rerun(*due) && !found.contains_key(due);
        let times: Vec<Second> =
            skipped(view, job, skip, range).filter(is_left).take(max).collect();
        for due in times {
            let unsuccessful =
                vec![(skip.reason.outcome(), HistoryEntry::Skip(*index, *wall, skip))];
            found.insert(due, DueTime { unsuccessful, ..DueTime::default() });
        }
    }
    found
}

/// The due times of `skip` in `range`. Skips in a row share one entry, so the job may have been
/// changed, disabled or paused between two of them.
fn skipped<'a>(
    view: &'a ApiView<'_>,
    job: &'a Job,
    skip: &'a Skip,
    range: &RangeInclusive<Second>,
) -> Box<dyn Iterator<Item = Second> + 'a> {
    let from = skip.first.max(*range.start());
    let to = skip.until.min(*range.end());
    if skip.parent.is_some() || skip.first == skip.until {
        let due = if range.contains(&skip.until) { Some(skip.until) } else { None };
        return Box::new(due.into_iter());
    }
    let former = job.revisions().iter().map(|it| (it.until.second(), &it.timing, it.disabled));
    let periods = former.chain([(Second(i64::MAX), &job.timing, job.facts.disabled)]);
    let mut began = Second(i64::MIN);
    let times = periods.filter_map(move |(ended, timing, disabled)| {
        let after = std::mem::replace(&mut began, ended);
        let last = to.min(ended).min(timing.expires.unwrap_or(to));
        let first = from.max(after.plus(1)).max(timing.starts.unwrap_or(from));
        if disabled || first > last {
            return None;
        }
        let (schedule, zone) = schedule(view, timing)?;
        // Only `@every` depends on this. It counts from the change of the schedule.
        let anchor = if after < skip.first {
            skip.first
        } else if *timing == job.timing {
            job.anchor
        } else {
            after
        };
        let next = move |&at: &Second| {
            let traits = JobTraits { zone: &zone, name: &job.name, anchor };
            schedule.next_after(at, &traits).filter(|&due| due <= last)
        };
        let start = if first == skip.first { Some(first) } else { next(&first.plus(-1)) };
        Some(std::iter::successors(start, next))
    });
    let pauses =
        view.state.interruptions().filter(|it| matches!(it.cause, InterruptionCause::Pause(_)));
    let pauses = pauses.map(|pause| pause.from.second().plus(1)..=pause.until.second());
    let pauses: Vec<_> = pauses.filter(|it| *it.start() <= to && from <= *it.end()).collect();
    let is_owed = move |due: &Second| !pauses.iter().any(|pause| pause.contains(due));
    Box::new(times.flatten().take(SEARCHED_MAX).filter(is_owed))
}

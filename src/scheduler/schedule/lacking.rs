//! Finds the due times of a job that lack a success, and what a rerun of one repeats.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bellwether_base::sort::StableSort;
use bellwether_base::time::Second;

use super::PastTimes;
use crate::store::{DueTime, Execution, FinalState, Fire, FireTrigger, Job};

/// The results of one due time that a rerun replaces.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Repeated {
    /// The runs.
    pub runs: Vec<Execution>,
    /// Whether the due time has only a skip, and no result on any node.
    pub is_skip: bool,
}

impl Repeated {
    /// The results that are repeated if a user names `due`.
    pub fn named(job: &Job, due: &DueTime<'_>) -> Self {
        let Unsuccessful { lacking, doubtful } = Unsuccessful::of(job, due);
        if lacking.is_empty() { doubtful } else { lacking }
    }

    /// The runs of all results of `due`, except where its parent has not started it.
    pub fn all(due: &DueTime<'_>) -> Self {
        let own = due.results().filter(|(_, ending)| ending.parent_result().is_none());
        Self { runs: own.map(|(execution, _)| *execution).collect(), is_skip: false }
    }

    /// Whether there is no result.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty() && !self.is_skip
    }
}

/// The results of a due time that are no success.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Unsuccessful {
    /// The results whose work must certainly be done again, such as a failure or a miss. Those
    /// that are acknowledged are left out if there are others.
    pub lacking: Repeated,
    /// The results that are repeated only if a user names the due time: a lost run of a job that is
    /// not idempotent, and a run that was skipped or killed on purpose. A run that its parent has
    /// not started is in neither list: only its ID repeats it.
    pub doubtful: Repeated,
}

impl Unsuccessful {
    /// The unsuccessful results of `due`.
    pub fn of(job: &Job, due: &DueTime<'_>) -> Self {
        let mut found = Self::default();
        if due.success().is_some() {
            return found;
        }
        for (execution, ending) in due.results() {
            if job.needs_rerun(&ending) {
                found.lacking.runs.push(*execution);
            } else if ending.end != FinalState::Succeeded && ending.parent_result().is_none() {
                found.doubtful.runs.push(*execution);
            }
        }
        if found.lacking.runs.iter().any(|run| !job.is_run_acknowledged(run)) {
            found.lacking.runs.retain(|run| !job.is_run_acknowledged(run));
        }
        if due.worst().is_none()
            && let Some(entry) = due.skip
        {
            found.lacking.is_skip = match entry.skip.reason.outcome() {
                FinalState::Lost => job.facts.ends.is_idempotent(),
                end => end == FinalState::Missed,
            };
            found.doubtful.is_skip = !found.lacking.is_skip;
        }
        found
    }
}

impl<'a> PastTimes<'a> {
    /// The due times of `job` in `range`, by their second. A range of skips contributes at most its
    /// first `max` due times. A manual run counts as a due time only once it has been rerun. If
    /// several are in one second, an open one is preferred, and then one that needs a rerun.
    pub fn due_times(
        self,
        job: &'a Job,
        range: &RangeInclusive<Second>,
        max: usize,
    ) -> BTreeMap<Second, DueTime<'a>> {
        let all =
            job.due_times().filter(|due| due.trigger() != FireTrigger::Manual || due.reruns() > 0);
        let mut single: Vec<_> =
            all.filter(|due| due.range().is_none() && range.contains(&due.at)).collect();
        single.stable_sort_by_cached_key(|due| {
            let Unsuccessful { lacking, doubtful } = Unsuccessful::of(job, due);
            let was_due = due.trigger() != FireTrigger::Manual;
            (due.is_open(), !lacking.is_empty(), was_due, !doubtful.is_empty())
        });
        let mut found = BTreeMap::new();
        for due in single {
            found.insert(due.at, due);
        }
        // Each range is searched, even if its counter says that all its due times were rerun: a
        // backfill of a time between them lowers that counter, too.
        let mut skips: Vec<_> = job.skips().collect();
        skips.stable_sort_by_key(|entry| (entry.skip.clock_era, entry.skip.until));
        for entry in skips.into_iter().rev() {
            let times = self.not_rerun(job, entry, range).filter(|at| !found.contains_key(at));
            for at in times.take(max).collect::<Vec<_>>() {
                found.insert(at, DueTime::new(at, Some(entry)));
            }
        }
        found
    }
}

/// The fires of `job` after its parent job; several may be in one second.
pub fn after_parent(job: &Job) -> impl Iterator<Item = DueTime<'_>> {
    job.due_times().filter(|due| due.trigger() == FireTrigger::Parent)
}

/// Whether `due` has an open run, or the job has an open rerun that may repeat `due`.
pub fn is_open(job: &Job, due: &DueTime<'_>) -> bool {
    let repeats_it = |fire: &Fire| {
        // `due` itself says whether its own fires count as open.
        job.may_repeat(due, fire.due, job.inputs(fire.group))
            && due.executions().all(|run| run.group != fire.group)
    };
    due.is_open() || job.open_reruns().any(repeats_it)
}

/// The fire that a rerun of the second `at` repeats, if the child `job` has fires in that second
/// that need a rerun. It is the one that was tried longest ago, so three requests repeat each of
/// three such fires once.
pub fn next_of_second(job: &Job, at: Second) -> Option<DueTime<'_>> {
    let ended = after_parent(job).filter(|due| due.at == at && !is_open(job, due));
    let lacking = ended.filter(|due| !Unsuccessful::of(job, due).lacking.is_empty());
    lacking.min_by_key(|due| (due.runs.last().map(|run| run.execution.group), job.original_of(due)))
}

//! Finds the jobs that need someone, worst first, without a look at all jobs.
//!
//! A job gets an entry when one of its due times is decided, and loses the entry when it succeeds.
//! So there are few entries, even if there are a million jobs. After an election, the jobs are read
//! in steps when somebody asks for the first time; until then, changes cost nothing.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_api::is_folded;
use bellwether_base::ident::JobId;
use bellwether_base::time::Second;

use super::runs::RunCounts;
use bellwether_scheduler::schedule::{Budget, JobHealth, Scheduler};
use bellwether_scheduler::store::{Job, JobCursor, State, StateChange};

/// The jobs that need someone, or may need someone soon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Attention {
    /// The first scan of all jobs.
    cursor: JobCursor,
    disabled: BTreeSet<JobId>,
    times: BTreeMap<JobId, [Option<Second>; 4]>,
    /// The entries of `times` for callbacks, and for all other jobs.
    callbacks: InOrder,
    others: InOrder,
}

/// Jobs by the kind and the time of their problems.
type InOrder = [BTreeSet<(Second, JobId)>; 4];

impl Default for Attention {
    fn default() -> Self {
        Self {
            cursor: JobCursor::START,
            disabled: BTreeSet::new(),
            times: BTreeMap::new(),
            callbacks: InOrder::default(),
            others: InOrder::default(),
        }
    }
}

/// Since when `job` has been failing and has had any incident, and from when it can be late, and
/// long.
pub(super) fn attention_times(
    state: &State,
    scheduler: &Scheduler,
    job: &Job,
    is_paused: bool,
) -> [Option<Second>; 4] {
    let health = JobHealth::earliest(state, scheduler, job).active(is_paused);
    let since = job.active_incidents().iter().map(|incident| incident.since.second()).min();
    let [failing, late, long] = health.times();
    [failing, since, late, long]
}

impl Attention {
    /// Reads further jobs for one step. Returns whether all are read.
    /// The times of their last runs are added to `counts`.
    pub(super) fn read_on(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        counts: &mut RunCounts,
    ) -> bool {
        let mut budget = Budget::step();
        while !budget.is_spent() {
            let Some(job) = self.cursor.next_job(state) else { return true };
            self.read(state, scheduler, job.id);
            budget.read_job(scheduler, job);
            budget.scan_entries(counts.look_back(job));
        }
        false
    }

    /// Notes what an applied record has changed, and the runs that it has ended.
    pub(super) fn update(&mut self, state: &State, scheduler: &Scheduler, change: &StateChange) {
        if self.cursor == JobCursor::START {
            return;
        }
        let mut jobs = BTreeSet::new();
        match change {
            // Other runs of the same fire have not ended.
            StateChange::Ended(job, run) if state.fire(*job, run.group).is_some() => {}
            // The runs of a node may be lost, and those that wait for their offset cancelled.
            StateChange::Members | StateChange::Paused => {
                jobs.extend(state.ended().iter().map(|run| run.job));
            }
            StateChange::Restored(_) => {
                *self = Self::default();
                return;
            }
            _ => jobs.extend(change.job()),
        }
        jobs.extend(state.changed_incidents());
        for job in jobs {
            self.read(state, scheduler, job);
            // They are late when it is.
            for child in state.descendants(job) {
                self.read(state, scheduler, child);
            }
        }
    }

    fn read(&mut self, state: &State, scheduler: &Scheduler, id: JobId) {
        let before = self.times.remove(&id).unwrap_or_default();
        for (kind, at) in before.into_iter().enumerate() {
            if let Some(at) = at {
                self.callbacks[kind].remove(&(at, id));
                self.others[kind].remove(&(at, id));
            }
        }
        self.disabled.remove(&id);
        let Some(job) = state.job(id) else { return };
        if job.facts.disabled {
            self.disabled.insert(id);
        }
        let after = attention_times(state, scheduler, job, false);
        if after == [None; 4] {
            return;
        }
        self.times.insert(id, after);
        let in_order = if is_folded(state, job) { &mut self.callbacks } else { &mut self.others };
        for (times, at) in in_order.iter_mut().zip(after) {
            times.extend(at.map(|at| (at, id)));
        }
    }

    /// How many jobs are disabled.
    pub(super) fn disabled(&self) -> usize {
        self.disabled.len()
    }

    /// At most `max` jobs that need someone at `now`: those that fail, then those with other
    /// incidents, then those that are late, then those with a run that takes too long. Of each
    /// kind, the oldest come first. Callbacks follow all other jobs, because one broken receiver
    /// can fail thousands of them.
    pub(super) fn worst(&self, state: &State, now: Second, max: usize) -> Vec<JobId> {
        let begun = ..(now.plus(1), JobId(0));
        let none = BTreeSet::new();
        let all = [&self.others, &self.callbacks].map(|[failing, undone, late, long]| {
            let late = if state.paused().is_some() { &none } else { late };
            failing.iter().chain(undone).chain(late.range(begun)).chain(long.range(begun))
        });
        let mut known = BTreeSet::new();
        let mut worst = Vec::new();
        for &(_, job) in all.into_iter().flatten() {
            if worst.len() == max {
                break;
            }
            if known.insert(job) {
                worst.push(job);
            }
        }
        worst
    }
}

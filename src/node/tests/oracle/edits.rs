//! Follows what a new definition does to waiting runs, and to the runs of a one-off job.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::Spec;
use bellwether_scheduler::store::{Ending, FinalState, Queue, Reason, StateChange};

use super::Oracle;
use super::due_times::time_of_at;

#[derive(Default)]
pub(super) struct Edits {
    /// The definitions that each retry or callback has had, and each run that has waited for its
    /// job to be enabled, for its parent or for its turn.
    of_runs: BTreeMap<RunId, Vec<Spec>>,
    pub(super) manual_fires: BTreeSet<Index>,
    /// The runs for the former time of a one-off job.
    pub(super) withdrawn: BTreeSet<RunId>,
    /// How many misses a job must count after this record, apart from the runs that it ends.
    pub(super) misses: Option<(JobId, u64)>,
    /// When each job was last disabled.
    pub(super) disabled_at: BTreeMap<JobId, Second>,
}

impl Edits {
    pub(super) fn rename(&mut self, from: RunId, to: RunId) {
        let spec = self.of_runs.remove(&from);
        self.of_runs.extend(spec.map(|spec| (to, spec)));
    }
}

impl Oracle {
    /// The definition with which `run` must start.
    pub(crate) fn spec_of(&self, run: RunId) -> &Spec {
        self.specs_of(run).last().expect("it was claimed")
    }

    /// All definitions that `run` has had. An edit may overtake what the leader has decided by an
    /// earlier one.
    pub(crate) fn specs_of(&self, run: RunId) -> impl Iterator<Item = &Spec> {
        let later = self.edits.of_runs.get(&run).into_iter().flatten();
        std::iter::once(&self.claimed[&run.group]).chain(later)
    }

    /// Whether a definition that the retry `run` has had may not allow it.
    pub(crate) fn may_be_refused(&self, run: RunId) -> bool {
        let old = &self.claimed[&run.group];
        self.specs_of(run).skip(1).any(|new| {
            u64::from(run.attempt) > new.retries + 1
                || (old.idempotent && !new.idempotent)
                || (&new.params, &new.tags) != (&old.params, &old.tags)
        })
    }

    /// Follows a record with this `change`. `unfinished` were the runs before it.
    pub(super) fn follow_edits(&mut self, change: &StateChange, unfinished: &[RunId], wall: Wall) {
        let is_edit = matches!(change, StateChange::JobPut(_) | StateChange::Restored(_));
        if is_edit {
            for &run in unfinished {
                self.withdraw_if_moved(run, wall);
            }
            self.forget_former_children();
        }
        for (run, id) in self.state.open_runs() {
            let is_held =
                matches!(self.state.queue_of(run), Some(Queue::Held | Queue::Parent | Queue::Turn))
                    || self.turns.held(id).contains(&run);
            let is_new = match *change {
                StateChange::Retried(_, new) | StateChange::Moved(_, _, new) => new == run,
                _ => false,
            };
            let is_call = self.claimed[&run.group].is_callback()
                && !self.edits.manual_fires.contains(&run.group);
            if (is_edit || is_new)
                && (is_held || ((run.attempt > 1 || is_call) && self.state.is_queued(run)))
                && let Some(job) = self.state.job(id)
            {
                let spec = Spec::from_bytes(&job.spec).unwrap();
                self.edits.of_runs.entry(run).or_default().push(spec);
            }
        }
    }

    /// Checks that an edit counts all that it gives up. `unfinished` were the runs before it.
    pub(super) fn check_misses(&mut self, unfinished: &[RunId]) {
        let Some((id, misses)) = self.edits.misses.take() else { return };
        let is_given_up = |run: &&RunId| {
            run.attempt == 1 && self.ended.get(run).is_some_and(|it| !it.was_tried())
        };
        let wanted = misses + unfinished.iter().filter(is_given_up).count() as u64;
        let job = self.state.job(id).expect("it is there");
        assert_eq!(job.counts().missed_count, wanted, "{}: what is given up is missed", job.name);
    }

    fn withdraw_if_moved(&mut self, run: RunId, wall: Wall) {
        let Some(former) = self.claimed.get(&run.group).and_then(time_of_at) else { return };
        let Some(job) = self.fires.get(&run.group).and_then(|(id, _)| self.state.job(*id)) else {
            return;
        };
        let is_moved =
            time_of_at(&Spec::from_bytes(&job.spec).unwrap()).is_some_and(|at| at != former);
        if !is_moved || self.edits.manual_fires.contains(&run.group) {
            return;
        }
        self.edits.withdrawn.insert(run);
        self.owed.remove(&run);
        if self.was_queued(run) {
            assert_eq!(self.state.open_run(run), None, "{run} is for a former time");
            self.ended.insert(run, Ending::decided(FinalState::Skipped, Reason::Killed, wall));
        }
    }
}

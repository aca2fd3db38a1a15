//! Runs that wait for the offset of their node, because their job has `spread`.
//!
//! Such a run is claimed at its due time, and hinders no other run until the leader releases it. It
//! then passes the admission like the run of a new claim. So on each node, the job behaves as it
//! would without `spread`, only later.

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Feature, Spread};

use super::fires::{Queue, Run, RunState};
use super::yields::Newcomer;
use crate::store::record::{Claim, Ending, FinalState, Finished, Reason};
use crate::store::{Inputs, Job, State, StateChange};

impl State {
    /// When `node` is to start the run of `job` for the due time `due`.
    pub fn offset_start(&self, job: &Job, spread: Spread, node: NodeId, due: Second) -> Wall {
        let node_name = self.member(node).map_or("", |member| &member.name);
        due.wall() + spread.offset(&job.name, node_name)
    }

    /// The queued runs for `claim`; `None` unless it is for a due time of a job with `spread`.
    pub(super) fn offset_runs(&self, claim: &Claim, wall: Wall) -> Option<Vec<Run>> {
        let due = claim.decides()?;
        let job = self.job(claim.job)?;
        let spread = Spread::of(&job.spec)?;
        let mut runs = Vec::new();
        for &node in &claim.targets {
            let not_before = Some(self.offset_start(job, spread, node, due).max(wall));
            runs.push(Run { not_before, ..Run::new(node, 1, RunState::Queued(Queue::Offset)) });
        }
        Some(runs)
    }

    pub(in crate::store) fn release(
        &mut self,
        run: RunId,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let Some(id) = self.open_run(run) else { return StateChange::Void(None) };
        match self.queue_of(run) {
            Some(Queue::Offset) => {}
            Some(Queue::Start) => return self.release_waiting(id, run),
            Some(Queue::Job | Queue::Lock | Queue::Held) | None => return StateChange::Void(None),
        }
        self.save_before(id);
        match self.admit_released(id, run, index, wall) {
            RunState::Ended(ending) => {
                self.finish(Finished { run, ending, tail: Vec::new() }, index, wall);
            }
            RunState::Open => {
                let state = self.request_lock_of_fire(id, run);
                self.dequeue(id, run, state, wall);
            }
            state @ RunState::Queued(_) => self.dequeue(id, run, state, wall),
        }
        StateChange::Released(id, run)
    }

    /// The state of a run whose offset has passed, before its lock is requested.
    fn admit_released(&mut self, id: JobId, run: RunId, index: Index, wall: Wall) -> RunState {
        // A run that was claimed in the pause, for a time before it, is not cancelled yet.
        if self.paused().is_some() {
            return RunState::Ended(self.cancellation(wall));
        }
        let (fire, _) = self.fire_of(id, run);
        let (kind, trigger) = (fire.kind, fire.trigger);
        let inputs = Inputs::default();
        let newcomer = Newcomer { own: Some(run.group), kind, ..Newcomer::of(trigger, &inputs) };
        self.cancel_retries(id, &newcomer, &[run.node], index, wall);
        let state = self.late_admission(id, run, wall);
        if state != RunState::Queued(Queue::Job) {
            return state;
        }
        self.replace_runs(id, run.group, &[run.node], index, wall);
        self.late_admission(id, run, wall)
    }

    /// The end of a run that a suspension cancels before its offset. A suspension excuses only the
    /// due times within it. This run was due before the suspension began, so it is missed.
    /// Before [`Feature::OwedWork`], it is skipped.
    fn cancellation(&self, wall: Wall) -> Ending {
        let end =
            if self.supports(Feature::OwedWork) { FinalState::Missed } else { FinalState::Skipped };
        Ending::decided(end, Reason::Suspended, wall)
    }

    /// Ends the runs of the job that wait for their offset, because an operator has suspended it. A
    /// run whose offset has already passed without a release, as on a full disk, is missed even
    /// before [`Feature::OwedWork`].
    pub(super) fn cancel_offsets(&mut self, id: JobId, index: Index, wall: Wall) {
        let Some(job) = self.job(id) else { return };
        let mut overdue = Vec::new();
        let mut not_yet_due = Vec::new();
        for run in job.open_fires().flat_map(|fire| fire.runs_in(Queue::Offset)) {
            let start = job.execution(run).map(|execution| execution.recorded_start());
            if start.is_some_and(|start| start.second() < wall.second()) {
                overdue.push(run);
            } else {
                not_yet_due.push(run);
            }
        }
        let missed = Ending::decided(FinalState::Missed, Reason::Suspended, wall);
        self.end_queued(overdue, missed, index, wall);
        self.end_queued(not_yet_due, self.cancellation(wall), index, wall);
    }

    /// Ends the runs of all jobs that wait for their offset, because the cluster is paused.
    pub(in crate::store) fn cancel_all_offsets(&mut self, index: Index, wall: Wall) {
        let mut jobs: Vec<JobId> = self.open.values().copied().collect();
        jobs.sort_unstable();
        jobs.dedup();
        for id in jobs {
            self.cancel_offsets(id, index, wall);
        }
    }
}

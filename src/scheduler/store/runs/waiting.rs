//! Retries and callbacks wait in [`Queue::Start`] until a `Release` record opens them.
//!
//! Suppose the callback `remind` is claimed for web1 while its receiver has no free slot, and web1
//! dies. The journal has no release of that run, so every later leader knows that web1 has got no
//! order. It moves the run to web2, and releases it when a slot is free. Had the run been open, it
//! would have had to wait for web1, and would then have been `lost`.
//!
//! The node of a waiting run is thus only a proposal. A kill, a deletion or a rerun ends the run at
//! once, without asking that node.

use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;
use bellwether_job::callback::is_callback;

use super::due_times::{DueTime, Role, roles};
use super::fires::{Fire, Killed, Queue, Run, RunState};
use crate::store::record::{Claim, Ending, FinalState, Reason};
use crate::store::{Job, State, StateChange, rules};

impl State {
    /// The state of `run`, with the definition `spec`, once it has its place and its lock. Only a
    /// release opens a run in another way.
    pub(super) fn admitted_state(&self, run: RunId, spec: &[u8]) -> RunState {
        if is_retry_or_callback(run, spec) && self.supports(Feature::WaitingRuns) {
            RunState::Queued(Queue::Start)
        } else {
            RunState::Open
        }
    }

    /// Opens `run`, which is in [`Queue::Start`]. This asks no gate, because a joining server
    /// closes all gates for a moment.
    pub(super) fn release_waiting(&mut self, id: JobId, run: RunId) -> StateChange {
        self.save_before(id);
        let (fire, at) = self.fire_of(id, run);
        fire.runs[at].state = RunState::Open;
        self.events.dequeued.push((id, run));
        StateChange::Released(id, run)
    }

    /// Whether a move to its own node would return the open `run` to [`Queue::Start`].
    pub(crate) fn may_wait_again(&self, run: RunId) -> bool {
        let fire = self.job_of_open_run(run).and_then(|job| job.fire(run.group));
        let Some(fire) = fire else { return false };
        fire.run(run).is_some_and(|it| it.state == RunState::Open && it.killed == Killed::No)
            && self.admitted_state(run, fire.spec_of(run)) != RunState::Open
    }

    /// Whether `run` waits for its release, and may move. It then outlasts its node.
    pub fn awaits_any_node(&self, run: RunId) -> bool {
        self.queue_of(run) == Some(Queue::Start) && self.is_movable(run)
    }

    /// Why the open `run` must not start any more; `None` if it is still wanted.
    pub(crate) fn why_unwanted(&self, run: RunId) -> Option<Reason> {
        let id = self.open_run(run)?;
        let fire = self.fire(id, run.group)?;
        if fire.run(run)?.killed != Killed::No {
            Some(Reason::Killed)
        } else if self.job(id).is_none() && self.ends_with_job(run) {
            rules::deletion_cancels_calls().then_some(Reason::JobDeleted)
        } else {
            None
        }
    }

    /// Whether the deletion of its job ends the open `run`, unless that has a process. The first
    /// attempt of a command that has its place and its lock outlasts its job.
    pub fn ends_with_job(&self, run: RunId) -> bool {
        let fire = self.open_run(run).and_then(|id| self.fire(id, run.group));
        self.is_queued(run) || fire.is_some_and(|fire| is_retry_or_callback(run, fire.spec_of(run)))
    }

    /// Whether the rerun `claim` would do the work of a run that goes on, such as a retry that has
    /// been released meanwhile.
    pub fn repeats_open_run(&self, claim: &Claim) -> bool {
        self.runs_repeated_by(claim).iter().any(|(_, run)| !run.is_waiting_retry())
            && self.supports(Feature::WaitingRuns)
    }

    /// Skips the waiting retries whose place the rerun `claim` takes.
    pub(super) fn replace_retries(&mut self, claim: &Claim, index: Index, wall: Wall) {
        self.end_queued(self.retries_replaced_by(claim), replaced_retry(wall), index, wall);
    }

    /// The waiting retries whose place the rerun `claim` takes.
    pub fn retries_replaced_by(&self, claim: &Claim) -> Vec<RunId> {
        let repeated = self.runs_repeated_by(claim).into_iter();
        repeated.filter(|(_, run)| run.is_waiting_retry()).map(|(id, _)| id).collect()
    }

    /// The unfinished runs of the due time that a user repeats with `claim`. If each node has its
    /// own run, those on other nodes go on.
    fn runs_repeated_by(&self, claim: &Claim) -> Vec<(RunId, &Run)> {
        let mut runs = Vec::new();
        let (Some(job), Some(repeat)) = (self.job(claim.job), claim.inputs.repeats()) else {
            return runs;
        };
        if repeat.is_node_catchup || self.step_origin(claim).is_some() {
            return runs;
        }
        for fire in job.open_fires().filter(|fire| Some(fire.due_second()) == claim.due) {
            if job.original_of_fire(fire.group) != repeat.original {
                continue;
            }
            let is_apart =
                fire.per_node && job.facts.per_node && self.fire_has_steps(job, fire.group);
            for run in fire.unfinished() {
                if !is_apart || claim.targets.contains(&self.successor(run.node)) {
                    runs.push((fire.run_id(run), run));
                }
            }
        }
        runs
    }
}

impl Job {
    /// `due` as a rerun at `now` finds it, after it has skipped the waiting retries. `None` if
    /// `due` has no such retry, or has another run that is not over.
    pub fn without_waiting_retries<'a>(&self, due: &DueTime<'a>, now: Wall) -> Option<DueTime<'a>> {
        if !due.is_open() {
            return None;
        }
        let mut closed = DueTime::new(due.at, due.skip);
        for runs in due.fires() {
            let group = runs[0].execution.group;
            if self.fire(group).is_some_and(|fire| !fire.has_only_waiting_retries()) {
                return None;
            }
            let mut runs = runs.to_vec();
            for run in runs.iter_mut().filter(|run| run.execution.run.is_open()) {
                run.execution.run.state = RunState::Ended(replaced_retry(now));
            }
            closed.add_fire(self, roles(runs, Role::Result));
        }
        Some(closed)
    }
}

impl Fire {
    /// Whether all that is left of the fire are retries that wait for their release.
    pub fn has_only_waiting_retries(&self) -> bool {
        !self.is_over() && self.unfinished().all(Run::is_waiting_retry)
    }
}

fn is_retry_or_callback(run: RunId, spec: &[u8]) -> bool {
    run.attempt > 1 || is_callback(spec)
}

fn replaced_retry(at: Wall) -> Ending {
    Ending::decided(FinalState::Skipped, Reason::Rerun, at)
}

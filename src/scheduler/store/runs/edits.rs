//! Adapts the runs that wait to a new definition of their job.
//!
//! A retry or a callback has the current definition until its release. It then keeps that one,
//! because it may have started, unless the leader takes the release back. The other runs of its
//! fire keep theirs, so hosts that are still running are judged by the definition that they have
//! got.
//!
//! While the job is disabled, its queued runs are in [`Queue::Held`], without their place and their
//! lock. When it is enabled, they pass the admission again, with the definition of that moment: a
//! job is often disabled in order to correct it. For the same reason, a run that waits for its
//! parent or its turn has the current definition.

use std::rc::Rc;

use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::callback::is_callback;
use bellwether_job::{Feature, Lock, SpecReader};

use super::fires::{FireKind, Queue, RunState};
use crate::store::jobs::facts::Overlap;
use crate::store::record::{Ending, FinalState, FireTrigger, Reason};
use crate::store::{Job, State, rules};

impl State {
    /// Adapts the open runs of the job `id`, which has just got a new definition.
    pub(in crate::store) fn adapt_runs(&mut self, id: JobId, index: Index, wall: Wall) {
        if self.job(id).is_none_or(|job| job.open_fires().next().is_none()) {
            return;
        }
        if self.job(id).is_some_and(|job| job.facts.disabled) {
            self.cancel_offsets(id, index, wall);
        }
        // The runs are held first, so that the end of another run admits none of them.
        for run in self.queued_runs_of(id) {
            self.hold_if_disabled(id, run, wall);
        }
        if self.supports(Feature::YieldingRetries) {
            self.withdraw_if_moved(id, index, wall);
        }
        for run in self.queued_runs_of(id) {
            self.follow_edit(id, run, wall);
        }
        if self.job(id).is_some_and(|job| !job.facts.disabled) {
            self.end_holds(id, index, wall);
        }
        self.adapt_queue(id, index, wall);
    }

    /// Adapts `run` if a move has put it into a queue again.
    pub(super) fn adapt_returned(&mut self, id: JobId, run: RunId, wall: Wall) {
        self.hold_if_disabled(id, run, wall);
        self.follow_edit(id, run, wall);
        // A run that is held has given up its place.
        self.adapt_queue(id, self.applying(), wall);
    }

    fn queued_runs_of(&self, id: JobId) -> Vec<RunId> {
        self.job(id).into_iter().flat_map(Job::queued_runs).collect()
    }

    /// Whether `run` must wait until its job is enabled. A run that a user has started while the
    /// job was disabled does not.
    pub(super) fn must_hold(&self, id: JobId, run: RunId) -> bool {
        let Some(job) = self.job(id).filter(|job| job.facts.disabled) else { return false };
        let Some(fire) = job.fire(run.group) else { return false };
        SpecReader::new(&fire.spec).disabled().is_default()
            && self.supports(Feature::YieldingRetries)
            && rules::disabling_holds_runs()
    }

    fn hold_if_disabled(&mut self, id: JobId, run: RunId, wall: Wall) {
        let may_start = matches!(self.queue_of(run), Some(Queue::Job | Queue::Lock | Queue::Start));
        if may_start && self.must_hold(id, run) {
            self.locks.release(run);
            self.requeue(id, run, RunState::Queued(Queue::Held), wall);
        }
    }

    /// Lets the held runs of the job `id` wait for their place, or gives it to them.
    fn end_holds(&mut self, id: JobId, index: Index, wall: Wall) {
        let mut others = Vec::new();
        for run in self.queued_runs_of(id) {
            // A run that is missed stops its roll, which ends the other held runs.
            if self.queue_of(run) != Some(Queue::Held) {
                continue;
            }
            let is_forbidden = self.job(id).is_some_and(|job| job.facts.overlap == Overlap::Forbid);
            if !is_forbidden || self.fire_of(id, run).0.kind != FireKind::Ordinary {
                others.push(run);
            } else if self.is_place_free(run) {
                let state = self.request_lock_of_fire(id, run);
                self.requeue(id, run, state, wall);
            } else {
                let missed = Ending::decided(FinalState::Missed, Reason::Suspended, wall);
                self.end_queued(vec![run], missed, index, wall);
            }
        }
        for run in others {
            if self.is_queued(run) {
                self.requeue(id, run, RunState::Queued(Queue::Job), wall);
            }
        }
    }

    /// Whether the open `run` gets a new definition of its job while it is queued. Each manual run
    /// of a callback keeps its own, because a client may post one name with several bodies.
    pub fn follows_edits(&self, run: RunId) -> bool {
        let fire = self.open_run(run).and_then(|id| self.fire(id, run.group));
        let is_call =
            fire.is_some_and(|it| it.trigger != FireTrigger::Manual && is_callback(&it.spec));
        let waits = matches!(self.queue_of(run), Some(Queue::Held | Queue::Parent | Queue::Turn));
        (run.attempt > 1 || is_call || waits)
            && self.supports(Feature::YieldingRetries)
            && rules::retry_follows_edit()
    }

    /// Whether the released `run` would be held or get another definition if it were queued again.
    /// An edit from before the upgrade has left all runs as they were.
    pub(crate) fn has_missed_edit(&self, run: RunId) -> bool {
        let Some(job) = self.job_of_open_run(run) else { return false };
        let is_edited = job.fire(run.group).is_some_and(|fire| *fire.spec_of(run) != job.spec);
        is_edited
            && self.has_steps(Index(job.version))
            && (self.follows_edits(run) || self.must_hold(job.id, run))
    }

    /// Gives the queued `run` the current definition, and the lock of that, if it follows edits.
    fn follow_edit(&mut self, id: JobId, run: RunId, wall: Wall) {
        if !self.is_queued(run) || !self.follows_edits(run) {
            return;
        }
        let former = Rc::clone(self.fire_of(id, run).0.spec_of(run));
        self.update_definition(id, run);
        let (fire, at) = self.fire_of(id, run);
        if *fire.spec_of(run) == former {
            return;
        }
        if !fire.runs[at].has_place() {
            // Its wait goes on, but may have another limit.
            return self.events.enqueued.push((id, run));
        }
        let mut state = fire.runs[at].state;
        if Lock::of(fire.spec_of(run)) != Lock::of(&former) {
            self.locks.release(run);
            state = self.request_lock_of_fire(id, run);
        }
        self.requeue(id, run, state, wall);
    }

    /// Gives the queued `run` the current definition of its job.
    pub(super) fn update_definition(&mut self, id: JobId, run: RunId) {
        if !self.supports(Feature::YieldingRetries) || !rules::retry_follows_edit() {
            return;
        }
        let Some(job) = self.job(id) else { return };
        let (version, spec) = (job.version, Rc::clone(&job.spec));
        let (fire, at) = self.fire_of(id, run);
        if *fire.spec_of(run) == spec {
            return;
        }
        fire.runs[at].version = if spec == fire.spec { 0 } else { version };
        if fire.edits.last().is_none_or(|(last, _)| *last != version) {
            fire.edits.push((version, spec));
        }
        let runs = &fire.runs;
        fire.edits.retain(|(version, _)| runs.iter().any(|run| run.version == *version));
    }

    /// Gives the queued `run` this `state`. Its wait begins anew, but a retry keeps its backoff.
    pub(super) fn requeue(&mut self, id: JobId, run: RunId, state: RunState, wall: Wall) {
        self.events.enqueued.push((id, run));
        self.dequeue(id, run, state, wall);
    }
}

//! Admits the runs that have waited for their offset, their parent or their turn.
//!
//! Such a run is claimed with the other runs of its fire, and hinders no run until the leader
//! releases it. It then passes the admission like the run of a new claim. So it has one claim, and
//! starts at most once, however many leaders release it. In a pause, releases have no effect.

use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::Wall;

use super::fires::{Fire, Queue, Run, RunState};
use super::yields::Newcomer;
use crate::store::record::Finished;
use crate::store::{State, StateChange};

impl State {
    /// Ends the wait of `run` for its parent or its turn, so that the leader releases it.
    pub(in crate::store) fn make_ready(&mut self, id: JobId, run: RunId, wall: Wall) {
        self.save_before(id);
        let (fire, at) = self.fire_of(id, run);
        fire.runs[at].not_before = Some(wall);
        self.events.enqueued.push((id, run));
    }

    /// Whether the pause keeps `run` of `fire` from being released. A roll that a user has forced
    /// to start during the pause goes on.
    pub fn is_deferred(&self, fire: &Fire, run: &Run) -> bool {
        let Some(pause) = self.paused() else { return false };
        let is_forced = fire.is_requested() && fire.group > pause.began;
        !is_forced && (run.is_ready() || (run.awaits_offset() && pause.defers()))
    }

    /// Has the leader release the runs that a pause has deferred. An offset that has passed counts
    /// from `wall`, so that the run still has its start deadline.
    pub(in crate::store) fn resume_releases(&mut self, wall: Wall) {
        for (run, id) in self.open_runs().collect::<Vec<_>>() {
            let Some(waiting) = self.open_or_lost(run) else { continue };
            if waiting.is_ready() || waiting.awaits_offset() {
                self.make_ready(id, run, waiting.not_before.map_or(wall, |at| at.max(wall)));
            }
        }
    }

    pub(in crate::store) fn release(
        &mut self,
        run: RunId,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let Some(id) = self.open_run(run) else { return StateChange::Void(None) };
        let Some(fire) = self.fire(id, run.group) else { unreachable!("an open run has a fire") };
        let Some(&waiting) = fire.run(run) else { unreachable!("a run is in its fire") };
        if waiting.awaits_release() {
            return self.release_waiting(id, run);
        }
        if !(waiting.awaits_offset() || waiting.is_ready()) || self.is_deferred(fire, &waiting) {
            return StateChange::Void(None);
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
            held @ RunState::Queued(Queue::Held) => self.requeue(id, run, held, wall),
            state @ RunState::Queued(_) => self.dequeue(id, run, state, wall),
        }
        StateChange::Released(id, run)
    }

    /// The state of `run` at its release, before its lock is requested.
    fn admit_released(&mut self, id: JobId, run: RunId, index: Index, wall: Wall) -> RunState {
        let queue = self.queue_of(run);
        // A run that was claimed in the pause, for a time before it, is not cancelled yet.
        if queue == Some(Queue::Offset) && self.paused().is_some() {
            return RunState::Ended(self.cancellation(wall));
        }
        if queue == Some(Queue::Parent)
            && let Some(skipped) = self.end_by_parent(id, run, wall)
        {
            return RunState::Ended(skipped);
        }
        if self.must_hold(id, run) {
            return RunState::Queued(Queue::Held);
        }
        let inputs =
            self.job(id).and_then(|job| job.inputs(run.group)).cloned().unwrap_or_default();
        let (fire, _) = self.fire_of(id, run);
        let kind = fire.kind;
        let newcomer =
            Newcomer { own: Some(run.group), kind, ..Newcomer::of(fire.trigger, &inputs) };
        self.cancel_retries(id, &newcomer, &[run.node], index, wall);
        let state = self.late_admission(id, run, wall);
        if state != RunState::Queued(Queue::Job) || !kind.is_current() {
            return state;
        }
        self.replace_runs(id, run.group, &[run.node], index, wall);
        self.late_admission(id, run, wall)
    }
}

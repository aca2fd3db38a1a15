//! Lets a callback start only when its receiver has a free slot.
//!
//! The journal says that a call waits, but not for what: the slots and the order of the queue are
//! in the leader's memory. In the data of versions before 0.7.0, a waiting call is even an open
//! run. A new leader then learns from the nodes which calls have not started, and queues them
//! again.

use std::time::Duration;

use bellwether_base::ident::{NodeId, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_job::SpecReader;
use bellwether_job::callback::Endpoint;

use super::receivers::Slot;
use super::{Dispatch, SESSIONS_WITHIN, find};
use crate::run::launch;
use crate::store::{FinalState, Reason, State};

/// Most slots that are granted in one turn.
const GRANTS_PER_TURN: usize = 256;
/// For how long after a success its receiver counts as working, beyond the start deadline. A new
/// leader waits this long for the first success.
const SUCCESS_WITHIN: Duration = Duration::from_mins(1);

impl Dispatch {
    /// The receiver at which `run` waits for a slot.
    pub fn awaited_receiver(&self, run: RunId) -> Option<&str> {
        if self.awaits_slot(run) { self.receivers.name(run) } else { None }
    }

    pub(super) fn awaits_slot(&self, run: RunId) -> bool {
        matches!(self.receivers.slot(run), Some(Slot::Awaited | Slot::Ahead))
    }

    /// Applies the limit to `run` if it is a callback.
    pub(super) fn add_call(&mut self, state: &State, run: RunId) {
        if self.receivers.limit == 0 {
            return;
        }
        let Some((fire, stored)) = find(state, run) else { return };
        let Some(endpoint) = Endpoint::of(fire.spec_of(run)) else { return };
        let start_deadline = SpecReader::new(fire.spec_of(run)).start_deadline().get();
        let since = stored.not_before.unwrap_or(fire.claimed);
        self.receivers.add(run, &endpoint, since, start_deadline);
    }

    /// Lets a call of an earlier leader wait for a slot as long as before. If it is open, it holds
    /// one until its node says that it has been waiting.
    pub(super) fn inherit_call(&mut self, state: &State, run: RunId, now: Now) {
        if self.needs_slot(run) {
            self.extend_deadline(state, run, now);
            if !state.is_queued(run) {
                self.receivers.set_slot(run, Slot::Held);
            }
        }
    }

    /// Whether `run` must not be ordered, because it has no slot.
    fn needs_slot(&self, run: RunId) -> bool {
        self.receivers.slot(run).is_some_and(|slot| slot != Slot::Held)
    }

    /// Lets `run`, which could otherwise be ordered, wait for a slot.
    pub(super) fn queue_call(&mut self, state: &State, run: RunId, now: Now) {
        if !self.awaits_slot(run) {
            self.receivers.set_slot(run, Slot::Awaited);
        }
        let until = self.extend_deadline(state, run, now);
        // At first, a new leader counts the slots of calls that may not be open.
        self.queued.set(run, Some(until.max(self.began + SESSIONS_WITHIN)));
    }

    /// Keeps the start deadline of `run` from passing while it may wait for a slot or a node.
    /// Returns the end of that wait.
    pub(super) fn extend_deadline(&mut self, state: &State, run: RunId, now: Now) -> Mono {
        let left =
            find(state, run).and_then(|(fire, it)| launch::lock_time_left(fire, it, now.wall));
        let until = now.mono + left.unwrap_or_default();
        if let Some(tracked) = self.runs.get_mut(&(run.node, run)) {
            tracked.window.deadline = tracked.window.deadline.max(until);
            tracked.window.session_deadline = None;
        }
        until
    }

    /// Orders or releases the calls whose turn has come. Their start deadline begins now.
    pub(super) fn grant_slots(&mut self, state: &State, now: Now) {
        self.receivers.end_pauses(now.mono);
        if self.has_uncounted_calls() {
            return;
        }
        for _ in 0..GRANTS_PER_TURN {
            let is_working = |node| self.nodes.get(node).is_working();
            let Some(run) = self.receivers.grant(is_working) else { return };
            if !self.awaits_slot(run)
                && let Some(tracked) = self.runs.get_mut(&(run.node, run))
                && !tracked.window.outlasts_nodes
            {
                tracked.window.deadline = now.mono + self.receivers.start_deadline(run);
            }
            self.advance(state, run, now);
        }
    }

    /// Handles a new condition of `node`: its slots may no longer count, or the runs that have
    /// waited for it may start.
    pub(super) fn review_calls(&mut self, node: NodeId) {
        self.receivers.node_changed(node);
        if !self.can_start(node) {
            return;
        }
        for run in self.runs_of(node) {
            if self.phase(run).is_unsent() && !self.awaits_slot(run) {
                self.checks.arm(self.began, run);
            }
        }
    }

    /// Ends `run`, which has waited for a slot for its `lock_timeout`.
    pub(super) fn miss_slot(&mut self, run: RunId, now: Now) {
        self.decide(run, FinalState::Missed, Reason::FullReceiver, now);
    }

    /// Whether `run` waits for a slot or has just got it, and calls to its receiver succeed.
    pub(super) fn is_in_moving_queue(&self, run: RunId, now: Now) -> bool {
        if self.receivers.slot(run).is_none_or(|slot| slot == Slot::Unneeded) {
            return false;
        }
        let expected = match self.receivers.last_success(run) {
            Some(success) => success + self.receivers.start_deadline(run),
            None => self.began,
        };
        now.mono < expected + SUCCESS_WITHIN
    }
}

//! Releases the retries and callbacks that wait in [`Queue::Start`](crate::store::Queue::Start).
//!
//! The leader tracks such a run as [`Unsent`](RunContact::Unsent), like an open run without an
//! order. Where that one would be ordered, this one gets a `Release` record, and is ordered when
//! the record is committed. Meanwhile the leader may still move or end the run: its contact is then
//! `Concluding`, and it gets no order.

use std::time::Duration;

use bellwether_base::ident::{JobId, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_job::callback::is_callback;
use bellwether_job::{Lock, SpecReader};

use super::{Dispatch, RunContact, SESSIONS_WITHIN, find};
use crate::run::{launch, rules};
use crate::store::{FinalState, Reason, Record, State};

/// How long a new leader waits for the session of a node before it gives the waiting callbacks of
/// that node to others. Nothing ties them to it; the wait only spares their moves.
const CALLS_STAY_FOR: Duration = Duration::from_secs(2);

impl Dispatch {
    /// Sets how long `run` may wait for a node, and when it expires, if it is a callback.
    pub(super) fn limit_call(&mut self, state: &State, run: RunId, now: Now) {
        let Some((fire, stored)) = find(state, run) else { return };
        if !(stored.awaits_release() || stored.is_retry()) || !is_callback(&fire.spec) {
            return;
        }
        // With a lock, it would keep other jobs from running on healthy nodes.
        let outlasts_nodes = state.awaits_any_node(run) && Lock::of(&fire.spec).is_none();
        if outlasts_nodes {
            self.extend_deadline(state, run, now);
        }
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        tracked.outlasts_nodes = outlasts_nodes;
        if stored.is_retry() && !fire.is_requested() {
            tracked.expires = SpecReader::new(&fire.spec).expires_at().get();
        }
        // A timer can't be removed, and the job may expire in years.
        if let Some(at) = tracked.expiry(now)
            && at <= now.mono + launch::lock_time_left(fire, stored, now.wall).unwrap_or_default()
        {
            self.checks.arm(at, run);
        }
    }

    /// Until when this leader expects the session of the node of `run`, if that has had none yet.
    pub(super) fn node_expected_until(&self, run: RunId) -> Mono {
        self.began + if self.outlasts_nodes(run) { CALLS_STAY_FOR } else { SESSIONS_WITHIN }
    }

    pub(super) fn outlasts_nodes(&self, run: RunId) -> bool {
        self.runs.get(&(run.node, run)).is_some_and(|tracked| tracked.outlasts_nodes)
    }

    pub(super) fn is_releasing(&self, run: RunId) -> bool {
        self.runs.get(&(run.node, run)).is_some_and(|tracked| tracked.is_releasing)
    }

    /// Whether `run` is the retry of a callback whose `expires_at` has passed.
    pub(super) fn is_expired(&self, run: RunId, now: Now) -> bool {
        let expiry = self.runs.get(&(run.node, run)).and_then(|tracked| tracked.expiry(now));
        expiry.is_some_and(|at| at <= now.mono)
    }

    /// Ends such a run, which has no process.
    pub(super) fn end_expired(&mut self, run: RunId, now: Now) {
        self.decide(run, FinalState::Missed, Reason::Expired, now);
    }

    /// Appends the release of `run`, whose turn has come, unless its node can't start it.
    pub(super) fn release(&mut self, state: &State, job: JobId, run: RunId, now: Now) {
        if self.is_releasing(run) || !self.may_order(state, job, run, now) {
            return;
        }
        let can_start = self.can_start(run.node);
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        if !can_start {
            self.checks.arm(tracked.deadline, run);
            return;
        }
        tracked.is_releasing = true;
        self.append(Record::Release(run));
        if !rules::order_needs_release() {
            let spec = state.fire(job, run.group).and_then(launch::claimed_spec);
            self.order(state, job, run, spec.as_ref(), now);
        }
    }

    /// Orders `run` if the last applied record is the release that it has waited for.
    pub(super) fn order_released(&mut self, state: &State, run: RunId, now: Now) {
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        if !std::mem::take(&mut tracked.is_releasing) {
            return;
        }
        if std::mem::take(&mut tracked.outlasts_nodes)
            && let Some((fire, _)) = find(state, run)
        {
            tracked.deadline = now.mono + SpecReader::new(&fire.spec).start_deadline().get();
        }
        if tracked.contact == RunContact::Unsent {
            self.order_when_possible(state, run, now);
            self.free_unused_slot(run);
        }
    }
}

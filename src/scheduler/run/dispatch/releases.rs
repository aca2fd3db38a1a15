//! Releases the retries and callbacks that wait in [`Queue::Start`](crate::store::Queue::Start).
//!
//! The leader tracks such a run as [`Phase::Unsent`], like an open run without an order. Where that
//! one would be ordered, this one gets a `Release` record, and is ordered when the record is
//! committed. Meanwhile the leader may still move or end the run, which then gets no order.

use std::time::Duration;

use bellwether_base::ident::RunId;
use bellwether_base::time::{Mono, Now};
use bellwether_job::callback::is_callback;
use bellwether_job::{Lock, SpecReader};

use super::{Dispatch, Phase, SESSIONS_WITHIN, find};
use crate::run::launch;
use crate::store::State;

/// How long a new leader waits for the session of a node before it gives the waiting callbacks of
/// that node to others. Nothing ties them to it; the wait only spares their moves.
const CALLS_STAY_FOR: Duration = Duration::from_secs(2);

impl Dispatch {
    /// Sets how long `run` may wait for a node, and when it expires, if it is a callback.
    pub(super) fn limit_call(&mut self, state: &State, run: RunId, now: Now) {
        let Some((fire, stored)) = find(state, run) else { return };
        if !(stored.awaits_release() || stored.is_retry()) || !is_callback(fire.spec_of(run)) {
            return;
        }
        // With a lock, it would keep other jobs from running on healthy nodes.
        let outlasts_nodes = state.awaits_any_node(run) && Lock::of(fire.spec_of(run)).is_none();
        if outlasts_nodes {
            self.extend_deadline(state, run, now);
        }
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        tracked.window.outlasts_nodes = outlasts_nodes;
        if stored.is_retry() && !fire.is_requested() {
            tracked.window.expires = SpecReader::new(fire.spec_of(run)).expires_at().get();
        }
        // A timer can't be removed, and the job may expire in years.
        if let Some(at) = tracked.window.expiry(now)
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
        self.runs.get(&(run.node, run)).is_some_and(|tracked| tracked.window.outlasts_nodes)
    }

    /// Orders `run` if the last applied record is the release that it has waited for.
    pub(super) fn order_released(&mut self, state: &State, run: RunId, now: Now) {
        let Some((fire, stored)) = find(state, run) else { return };
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        // A run with an offset gets two releases.
        if stored.is_queued() || !matches!(tracked.phase, Phase::Releasing | Phase::Moving) {
            return;
        }
        if std::mem::take(&mut tracked.window.outlasts_nodes) {
            tracked.window.deadline =
                now.mono + SpecReader::new(fire.spec_of(run)).start_deadline().get();
        }
        if tracked.phase == Phase::Releasing {
            self.set_phase(run, Phase::Unsent);
            self.advance(state, run, now);
        }
    }
}

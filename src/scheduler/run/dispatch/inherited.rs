//! Takes over the runs that earlier leaders have left open.
//!
//! Callbacks and waiting retries are taken over in steps. 100,000 may wait, and a leader that read
//! all their definitions in one turn would miss its beats. So would each of its successors.

use bellwether_base::ident::{NodeId, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_job::callback::is_callback;

use super::tracking::is_manual;
use super::{Dispatch, Phase, StartWindow, Tracked, not_before};
use crate::run::launch;
use crate::run::rules::{self, ORDERS_END_AFTER};
use crate::schedule::Scheduler;
use crate::store::{Run, State};

/// Most callbacks that are taken over in one turn.
pub(super) const ADOPTED_PER_TURN: usize = 128;

impl Dispatch {
    pub(super) fn inherit_runs(&mut self, state: &State, scheduler: &Scheduler, now: Now) {
        for (run, job) in state.open_runs() {
            let Some(fire) = state.fire(job, run.group) else { continue };
            if fire.run(run).is_some_and(Run::awaits_release) {
                self.untracked_waiting.insert(run);
            } else if fire.run(run).is_some_and(Run::is_queued) {
                self.limit_wait(state, job, run, now);
            } else if is_callback(fire.spec_of(run)) {
                self.untracked.entry(run.node).or_default().insert(run);
            } else {
                self.adopt(state, scheduler, run, now);
            }
        }
        for (run, _) in state.lost_runs() {
            self.adopt(state, scheduler, run, now);
        }
    }

    /// Takes over further runs: the open ones, and then the oldest. Call this once in each turn.
    pub fn adopt_callbacks(&mut self, state: &State, scheduler: &Scheduler, now: Now) {
        let mut nodes = Vec::from_iter(self.untracked.keys().copied());
        nodes.retain(|node| self.adoption_time(*node) <= now.mono);
        nodes.truncate(ADOPTED_PER_TURN);
        for node in &nodes {
            let mut runs = self.untracked.remove(node).unwrap_or_default();
            for _ in 0..ADOPTED_PER_TURN / nodes.len() {
                let Some(run) = runs.pop_first() else { break };
                self.adopt(state, scheduler, run, now);
            }
            if !runs.is_empty() {
                self.untracked.insert(*node, runs);
            }
        }
        if nodes.is_empty() {
            for _ in 0..ADOPTED_PER_TURN {
                let Some(run) = self.untracked_waiting.pop_first() else { return };
                self.adopt(state, scheduler, run, now);
            }
        }
    }

    pub(super) fn next_adoption(&self) -> Option<Mono> {
        if !self.untracked_waiting.is_empty() {
            return Some(self.began);
        }
        self.untracked.keys().map(|node| self.adoption_time(*node)).min()
    }

    /// Whether a node with a session has open calls whose slots are not counted yet.
    pub(super) fn has_uncounted_calls(&self) -> bool {
        self.untracked.keys().any(|node| self.is_reachable(*node))
    }

    pub(super) fn is_untracked(&self, run: RunId) -> bool {
        self.untracked.get(&run.node).is_some_and(|runs| runs.contains(&run))
            || self.untracked_waiting.contains(&run)
    }

    /// Waiting for the session of `node` spreads the questions to it over the steps, too.
    fn adoption_time(&self, node: NodeId) -> Mono {
        if self.is_reachable(node) { self.began } else { self.began + ORDERS_END_AFTER }
    }

    /// Begins to track `run`, unless it is over.
    pub(super) fn adopt(&mut self, state: &State, scheduler: &Scheduler, run: RunId, now: Now) {
        let Some(job) = state.open_run(run).or(state.lost_run(run)) else { return };
        if !rules::is_queried(run) {
            return;
        }
        let deadline = now.mono + launch::late_time_left(state, scheduler, job, run, now.wall);
        let not_before = not_before(state, job, run, now);
        let manual = is_manual(state, job, run);
        let is_waiting = state.is_queued(run);
        let phase = if is_waiting { Phase::Unsent } else { Phase::unknown() };
        let window = StartWindow::new(not_before, deadline);
        self.track(state, run, Tracked::new(phase, manual, window), now);
        self.inherit_call(state, run, now);
        if is_waiting {
            return self.advance(state, run, now);
        }
        if state.lost_run(run).is_some() {
            self.lost.insert(run);
        }
        if self.is_reachable(run.node) {
            self.ask(state, run);
        } else {
            self.checks.arm(self.began + ORDERS_END_AFTER, run);
        }
    }
}

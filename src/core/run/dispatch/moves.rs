//! Moves runs without a process away from nodes that are drained, dead or unable.
//!
//! A run moves only when its node can no longer start it: the node has never got an order, or has
//! confirmed that the order is withdrawn. A run that may have a process stays where it is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Mono, Now};

use super::{Dispatch, ORDERS_PER_TURN, RunContact, SESSIONS_WITHIN, Tracked};
use crate::run::session::SessionBody;
use crate::run::{launch, rules};
use crate::schedule::{choose_other, wanted_nodes};
use crate::store::{Feature, Record, State};

/// The shortest time between two searches of all open runs. A thousand nodes may come at once.
const SEARCH_EVERY: Duration = Duration::from_millis(250);

/// The moves that are not applied yet.
#[derive(Debug, Default)]
pub(super) struct PendingMoves {
    /// Each run with its next node.
    decided: BTreeMap<RunId, NodeId>,
    /// Whether a node has come or gone since the last search.
    is_search_wanted: bool,
    /// How often one has.
    searches_wanted: u64,
    next_search: Mono,
}

impl PendingMoves {
    pub(super) fn want_search(&mut self) {
        self.is_search_wanted = true;
        self.searches_wanted += 1;
    }

    pub(super) fn searches_wanted(&self) -> u64 {
        self.searches_wanted
    }

    pub(super) fn contains(&self, run: RunId) -> bool {
        self.decided.contains_key(&run)
    }

    /// Forgets the move of `run`. Returns whether there was one.
    pub(super) fn forget(&mut self, run: RunId) -> bool {
        self.decided.remove(&run).is_some()
    }

    /// Whether a run of the fire `group` is moving to `node`.
    pub(super) fn has_chosen(&self, group: Index, node: NodeId) -> bool {
        let first = RunId { group, node: NodeId::MIN, attempt: 0 };
        let mut of_fire = self.decided.range(first..).take_while(|(run, _)| run.group == group);
        of_fire.any(|(_, &chosen)| chosen == node)
    }
}

impl Dispatch {
    /// Examines all open runs, if a node has come or gone.
    pub(super) fn search_moves(&mut self, state: &State, now: Now) {
        if !self.moves.is_search_wanted || now.mono < self.moves.next_search {
            return;
        }
        self.moves.next_search = now.mono + SEARCH_EVERY;
        // Reading a definition is slow, and a job may have thousands of queued runs.
        let mut bound = BTreeSet::<(JobId, NodeId)>::new();
        for (run, job) in state.open_runs() {
            if self.tasks.len() >= ORDERS_PER_TURN {
                return;
            }
            if !self.must_leave(state, run, now) || bound.contains(&(job, run.node)) {
                continue;
            }
            match self.other_node(state, job, run) {
                Some(node) => self.leave(state, run, node),
                None => drop(bound.insert((job, run.node))),
            }
        }
        self.moves.is_search_wanted = false;
    }

    /// Takes back all orders of `node`, which is stopping. Afterwards, nobody could tell that they
    /// have started nothing.
    pub fn node_retired(&mut self, state: &State, node: NodeId) {
        if !self.sessions.contains(&node) || !self.retired.insert(node) {
            return;
        }
        self.moves.want_search();
        for run in self.runs_of(node).into_iter().filter(|run| state.open_run(*run).is_some()) {
            if let Some(tracked) = self.runs.get_mut(&(node, run))
                && tracked.may_start_later()
                && !tracked.is_withdrawing
            {
                tracked.is_withdrawing = true;
                self.send(run, SessionBody::Withdraw);
            }
        }
    }

    /// Moves `run`, which has no order, if it should and can. Returns whether it is moving.
    pub(super) fn try_move(&mut self, state: &State, job: JobId, run: RunId, now: Now) -> bool {
        if self.must_leave(state, run, now)
            && let Some(node) = self.other_node(state, job, run)
        {
            self.leave(state, run, node);
        }
        self.moves.contains(run)
    }

    /// Handles the record that has moved `from` to `to`. They are the same if it had no effect.
    pub(super) fn moved(&mut self, state: &State, job: JobId, from: RunId, to: RunId, now: Now) {
        let is_awaited = self.moves.forget(from);
        if from != to {
            let before = self.runs.remove(&(from.node, from));
            self.limit_wait(state, job, from, now);
            self.limit_wait(state, job, to, now);
            // A run that has just left a queue gets a new deadline.
            let keeps_times = !state.is_queued(to) && !state.dequeued().contains(&(job, to));
            if let Some(Tracked { manual, not_before, deadline, .. }) = before
                && keeps_times
            {
                self.track(to, Tracked::new(RunContact::Unsent, manual, not_before, deadline));
            }
        } else if is_awaited {
            self.note(to, RunContact::Unsent);
        }
        if self.contact(to) != RunContact::Unsent {
            return;
        }
        if state.is_to_end(to) {
            self.killed(to, now);
        } else if state.job(job).is_none() {
            self.job_deleted(state, job, now);
        }
        if self.contact(to) == RunContact::Unsent {
            self.order_when_possible(state, to, now);
        }
    }

    /// Whether `run` may have no process yet, and its node should not start one.
    fn must_leave(&self, state: &State, run: RunId, now: Now) -> bool {
        let node = run.node;
        let is_expected = now.mono < self.began + SESSIONS_WITHIN
            && !self.sessions.contains(&node)
            && !self.away.contains_key(&node)
            && self.condition(node).is_none();
        if (is_expected || self.can_start(node)) && !state.is_drained(node) {
            return false;
        }
        let may_wait = match self.runs.get(&(node, run)) {
            Some(tracked) => {
                self.may_be_taken_back(state, node, tracked) && now.mono < tracked.deadline
            }
            None => state.is_queued(run),
        };
        may_wait
            && !self.waits_for_disk
            && !self.moves.contains(run)
            && state.is_movable(run)
            && state.supports(Feature::Conditions)
    }

    /// Whether a run has no order, or its node can be asked to give the order back.
    fn may_be_taken_back(&self, state: &State, node: NodeId, tracked: &Tracked) -> bool {
        let may_be_asked = self.sessions.contains(&node)
            && Feature::Conditions.is_in(launch::schema_of(state, node))
            && !tracked.is_withdrawing;
        tracked.contact == RunContact::Unsent || tracked.may_start_later() && may_be_asked
    }

    /// Decides the move of `run` to `node`, or first withdraws its order.
    fn leave(&mut self, state: &State, run: RunId, node: NodeId) {
        let has_no_order = state.is_queued(run) || self.contact(run) == RunContact::Unsent;
        if has_no_order || !rules::move_needs_withdrawal() {
            self.note(run, RunContact::Concluding);
            self.moves.decided.insert(run, node);
            self.append(Record::Move { run, node });
        } else if let Some(tracked) = self.runs.get_mut(&(run.node, run)) {
            tracked.is_withdrawing = true;
            self.send(run, SessionBody::Withdraw);
        }
    }

    /// A node that can start `run` now.
    fn other_node(&self, state: &State, job: JobId, run: RunId) -> Option<NodeId> {
        let fire = state.fire(job, run.group)?;
        let spec = launch::claimed_spec(fire)?;
        // Another node may have done its part of the due time already.
        if fire.is_rerun() && wanted_nodes(&spec) > 1 {
            return None;
        }
        let is_free = |node| {
            self.can_start(node)
                && state.may_move_to(run, node)
                && !self.moves.has_chosen(run.group, node)
                && !self.retries.has_chosen(job, run.group, node)
        };
        choose_other(state, &spec, job, run.group.0 as i64, &is_free)
    }
}

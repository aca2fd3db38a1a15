//! Moves runs without a process away from nodes that are drained, dead, unable or full.
//!
//! A run moves only when its node can no longer start it: the node has never got an order, or has
//! confirmed that the order is withdrawn. A run that may have a process stays where it is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_job::SpecReader;

use super::edits::EditFit;
use super::receivers::Slot;
use super::{Dispatch, Link, ORDERS_PER_TURN, Phase, Progress, StartWindow, Tracked, find};
use crate::run::session::SessionBody;
use crate::run::{launch, rules};
use crate::schedule::{choose_other, wanted_nodes};
use crate::store::{Fire, Job, Overlap, Record, State};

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
    /// Whether orders may wait at a full node, and when to look for nodes with room again.
    is_relief_wanted: bool,
    next_relief: Mono,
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

    pub(super) fn want_relief(&mut self) {
        self.is_relief_wanted = true;
    }

    pub(super) fn next_relief(&self) -> Option<Mono> {
        if self.is_relief_wanted { Some(self.next_relief) } else { None }
    }

    /// Whether a run of the fire `group` is moving to `node`.
    fn has_chosen(&self, group: Index, node: NodeId) -> bool {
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
        let mut without_node = BTreeSet::<&[u8]>::new();
        for (run, job) in state.open_runs() {
            if self.tasks.len() >= ORDERS_PER_TURN {
                return;
            }
            if !self.must_leave(state, run, now) || bound.contains(&(job, run.node)) {
                continue;
            }
            let Some(fire) = state.fire(job, run.group) else { continue };
            let tags = SpecReader::new(fire.spec_of(run)).tags().json();
            if without_node.contains(tags) {
                continue;
            }
            if let Some(node) = self.other_node(state, job, run, &|_| true) {
                self.leave(state, run, node);
            } else if state.job(job).is_some_and(|job| only_tags_select(job, fire)) {
                without_node.insert(tags);
            } else {
                bound.insert((job, run.node));
            }
        }
        self.moves.is_search_wanted = false;
    }

    /// Takes back as many orders from full nodes as other nodes have room for.
    pub(super) fn relieve_full_nodes(&mut self, state: &State, now: Now) {
        if self.moves.next_relief().is_none_or(|at| now.mono < at) {
            return;
        }
        let mut rooms = BTreeMap::<NodeId, usize>::new();
        let mut full = Vec::new();
        for (node, known) in self.nodes.iter().filter(|(_, known)| known.has_session()) {
            if known.load.excess() > 0 {
                full.push(node);
            } else if known.load.room() > 0 && known.can_start() {
                rooms.insert(node, known.load.room());
            }
        }
        self.moves.is_relief_wanted = !full.is_empty();
        self.moves.next_relief = now.mono + SEARCH_EVERY;
        for node in full {
            if !rooms.is_empty() {
                self.relieve(state, node, &mut rooms, now);
            }
        }
    }

    /// Takes back orders that wait at `node`, oldest first, and deducts them from `rooms`.
    fn relieve(
        &mut self,
        state: &State,
        node: NodeId,
        rooms: &mut BTreeMap<NodeId, usize>,
        now: Now,
    ) {
        let mut ordered = self.runs_of(node);
        ordered.retain(|&run| self.phase(run).progress() == Some(Progress::Ordered));
        let accepted = ordered.len().saturating_sub(self.nodes.get(node).load.excess());
        // Jobs with the same tags have the same nodes, and reading a definition is slow.
        let mut without_room = BTreeSet::<&[u8]>::new();
        for run in ordered.into_iter().skip(accepted) {
            let Some(job) = state.open_run(run) else { continue };
            let Some(fire) = state.fire(job, run.group) else { continue };
            let tags = SpecReader::new(fire.spec_of(run)).tags().json();
            if without_room.contains(tags) || !self.may_leave(state, run, now) {
                continue;
            }
            let has_room = |other| rooms.get(&other).is_some_and(|room| *room > 0);
            if let Some(other) = self.other_node(state, job, run, &has_room) {
                rooms.entry(other).and_modify(|room| *room -= 1);
                self.leave(state, run, other);
            } else if fire.targets() == 1 {
                without_room.insert(tags);
            }
        }
    }

    /// Takes back all orders and releases of `node`, which is stopping. Afterwards, nobody could
    /// tell that they have started nothing.
    pub fn node_retired(&mut self, state: &State, node: NodeId) {
        if !self.is_reachable(node) {
            return;
        }
        self.nodes.set_link(node, Link::Retired);
        self.moves.want_search();
        for run in self.runs_of(node).into_iter().filter(|run| state.open_run(*run).is_some()) {
            let Some(tracked) = self.runs.get(&(node, run)) else { continue };
            if tracked.may_start_later() && !tracked.phase.is_withdrawing() {
                self.take_back(run);
            } else if tracked.phase == Phase::Releasing || self.must_wait_again(state, run) {
                self.leave(state, run, node);
            }
        }
    }

    /// Whether `node` has yet to say if it gives an order back.
    pub fn awaits_withdrawal(&self, node: NodeId) -> bool {
        self.tracked_on(node).any(|(_, tracked)| tracked.phase.is_withdrawing())
    }

    /// The node to which `run`, which has no order, should move. Its own node takes its release
    /// back.
    pub(super) fn better_node(
        &self,
        state: &State,
        job: JobId,
        run: RunId,
        now: Now,
    ) -> Option<NodeId> {
        let mut other = None;
        if self.must_leave(state, run, now) {
            other = self.other_node(state, job, run, &|_| true);
        } else if self.would_wait_for_room(run, now) && self.may_leave(state, run, now) {
            other = self.other_node(state, job, run, &|node| self.nodes.get(node).load.room() > 0);
        }
        if other.is_none() && !self.waits_for_disk && self.must_wait_again(state, run) {
            other = Some(run.node);
        }
        other
    }

    /// Whether `run` is released and has no order, but must not get one: its node has gone, which
    /// the next leader could not tell, or its job has changed since.
    pub(super) fn must_wait_again(&self, state: &State, run: RunId) -> bool {
        self.phase(run).is_unsent()
            && (self.nodes.get(run.node).link() != Link::Open || state.has_missed_edit(run))
            && state.may_wait_again(run)
    }

    /// Whether `run` is to start now, and its node is full.
    fn would_wait_for_room(&self, run: RunId, now: Now) -> bool {
        self.nodes.get(run.node).load.is_full()
            && self.runs.get(&(run.node, run)).is_some_and(|it| it.window.not_before <= now.mono)
    }

    /// Forgets the move of `run`. Returns whether there was one.
    pub(super) fn forget_move(&mut self, run: RunId) -> bool {
        let Some(node) = self.moves.decided.remove(&run) else { return false };
        let load = &mut self.nodes.get_mut(node).load;
        load.incoming = load.incoming.saturating_sub(1);
        true
    }

    /// Handles the record that has moved `from` to `to`. They are the same if the run has stayed.
    pub(super) fn moved(&mut self, state: &State, job: JobId, from: RunId, to: RunId, now: Now) {
        let is_awaited = self.forget_move(from);
        if from != to {
            let before = self.runs.remove(&(from.node, from));
            let slot = self.receivers.slot(from).filter(|slot| *slot != Slot::Unneeded);
            self.receivers.remove(from);
            self.limit_wait(state, job, from, now);
            self.limit_wait(state, job, to, now);
            // A run that has just left a queue gets a new deadline.
            let is_admitted = find(state, to).is_some_and(|(_, it)| it.state.is_admitted());
            let keeps_times = is_admitted && !state.dequeued().contains(&(job, to));
            if let Some(Tracked { is_manual, window, .. }) = before
                && keeps_times
            {
                let window = StartWindow::new(window.not_before, window.deadline);
                self.track(state, to, Tracked::new(Phase::Unsent, is_manual, window), now);
                if let Some(slot) = slot {
                    self.receivers.place(to, to.node, slot);
                }
            }
        } else if is_awaited {
            self.set_phase(to, Phase::Unsent);
            self.limit_call(state, to, now);
        }
        self.advance(state, to, now);
    }

    /// Whether `run` may have no process yet, and its node should not start one.
    fn must_leave(&self, state: &State, run: RunId, now: Now) -> bool {
        let node = self.nodes.get(run.node);
        let is_expected = now.mono < self.node_expected_until(run)
            && node.link() == Link::Unheard
            && node.condition.is_none();
        if (is_expected || node.can_start())
            && !state.is_drained(run.node)
            && EditFit::of(state, run) != EditFit::NeedsOtherNode
        {
            return false;
        }
        self.may_leave(state, run, now)
    }

    /// Whether `run` may have no process yet, and is not bound to its node.
    pub(super) fn may_leave(&self, state: &State, run: RunId, now: Now) -> bool {
        let may_wait = match self.runs.get(&(run.node, run)) {
            Some(tracked) => self.may_be_taken_back(run) && now.mono < tracked.window.deadline,
            None => state.is_queued(run) && !self.is_untracked(run),
        };
        may_wait && !self.waits_for_disk && !self.moves.contains(run) && state.is_movable(run)
    }

    /// Whether `run` has no order, or its node can be asked to give the order back.
    pub(super) fn may_be_taken_back(&self, run: RunId) -> bool {
        let node = run.node;
        let Some(tracked) = self.runs.get(&(node, run)) else { return false };
        let may_be_asked = self.is_reachable(node) && !tracked.phase.is_withdrawing();
        tracked.phase.is_unsent() || tracked.may_start_later() && may_be_asked
    }

    /// Decides the move of `run` to `node`, or first withdraws its order.
    pub(super) fn leave(&mut self, state: &State, run: RunId, node: NodeId) {
        let has_no_order = state.is_queued(run) || self.phase(run).is_unsent();
        if has_no_order || !rules::move_needs_withdrawal() {
            self.set_phase(run, Phase::Moving);
            self.moves.decided.insert(run, node);
            self.nodes.get_mut(node).load.incoming += 1;
            self.append(Record::Move { run, node });
        } else {
            self.take_back(run);
        }
    }

    /// Asks the node of `run` to give its order back.
    pub(super) fn take_back(&mut self, run: RunId) {
        if let Some(Tracked { phase: Phase::Sent(delivery), .. }) =
            self.runs.get_mut(&(run.node, run))
        {
            delivery.is_withdrawing = true;
            self.send(run, SessionBody::Withdraw);
        }
    }

    /// A node that can start `run` now, and for which `is_wanted` returns true.
    pub(super) fn other_node(
        &self,
        state: &State,
        job: JobId,
        run: RunId,
        is_wanted: &dyn Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        let fire = state.fire(job, run.group)?;
        let spec = launch::run_spec(fire, run)?;
        // Another node may have done its part of the due time already.
        if fire.is_rerun() && wanted_nodes(&spec) > 1 {
            return None;
        }
        let groups = conflicting_groups(state, job, run);
        let is_free = |node| {
            is_wanted(node)
                && self.can_start(node)
                && state.may_move_to(run, node)
                && !self.is_chosen(job, &groups, node)
        };
        choose_other(state, &spec, job, run.group.0 as i64, &is_free)
    }

    /// Whether a move or a retry that is not applied yet takes a run of these `groups` to `node`.
    pub(super) fn is_chosen(&self, job: JobId, groups: &BTreeSet<Index>, node: NodeId) -> bool {
        groups.iter().any(|&group| {
            self.moves.has_chosen(group, node) || self.retries.has_chosen(job, group, node)
        })
    }
}

/// The fires with which `run` must not share a node: its own, and each that has its place if runs
/// of the job must not overlap. After an edit of the job, several fires can have theirs.
pub(super) fn conflicting_groups(state: &State, job: JobId, run: RunId) -> BTreeSet<Index> {
    let mut groups = BTreeSet::from([run.group]);
    if let Some(job) = state.job(job)
        && job.facts.overlap != Overlap::Allow
    {
        groups.extend(job.open_fires().filter(|fire| fire.has_place()).map(|fire| fire.group));
    }
    groups
}

/// Whether a run of `fire` may move to any node with its tags. If it finds none, neither does
/// another run with these tags.
fn only_tags_select(job: &Job, fire: &Fire) -> bool {
    fire.targets() == 1
        && !fire.is_rerun()
        && job.facts.overlap == Overlap::Allow
        && job.source().is_none()
}

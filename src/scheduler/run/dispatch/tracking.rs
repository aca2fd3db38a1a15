//! Tracks what the leader knows about open runs and their nodes, and limits how many runs may wait
//! for their nodes. The rest of [`Dispatch`] updates this knowledge; the leader, the API and the
//! metrics read it.
//!
//! A run *waits* for its node from its order until the node accepts that. Suppose that 5,000 jobs,
//! each with one run, are due at 03:00, and only web1 and web2 have sessions.
//! [`Dispatch::room`] lets 2 × [`WAITING_PER_NODE`] = 4,096 runs wait. The leader claims
//! that many, and claims the other 904 only as the nodes accept orders. Until then, these due times
//! have no record and take no memory. If a job misses several due times in this way, they share one
//! `Skip` record.

use std::ops::Bound;
use std::time::Duration;

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::time::{Mono, Now, Wall};

use super::receivers::Slot;
use super::{Delivery, Dispatch, Link, Phase, Progress, Tracked};
use crate::run::rules;
use crate::store::{Condition, Execution, Fire, Impairment, State};

/// While this many runs wait for each node on average, the leader claims no more due times. That is
/// enough to keep a node busy while the next claims are written to disk.
pub const WAITING_PER_NODE: usize = 2_048;
/// At most this many runs wait for their nodes, however many nodes there are.
const WAITING_MAX: usize = 65_536;
/// While more than this many callbacks are open, at most this many claims may await their commit.
///
/// A callback that is queued for its receiver does not wait for a node, so the two limits above do
/// not slow down a burst of callbacks. The event loop applies all committed records in one turn,
/// and too many claims would make that turn too long.
const CLAIMED_AT_ONCE: usize = 64;
/// At most this many runs that users have started may wait for their nodes. These runs do not count
/// towards [`WAITING_PER_NODE`] and `WAITING_MAX`, so that users cannot crowd out scheduled runs.
pub const BY_HAND_MAX: usize = 4_096;
/// While this many callbacks are in progress or waiting, users can start no more runs.
pub const CALLS_MAX: usize = 1_000_000;

/// How long a node needs after its return to ask its launcher which runs have ended, and to record
/// those ends.
const ENDS_REPORTED_WITHIN: Duration = Duration::from_secs(3);
/// Every working node is expected to find a new leader within this time.
const NODES_HEARD_WITHIN: Duration = Duration::from_secs(30);

/// How many open runs one call of [`Dispatch::count_runs`] looks at.
const COUNTED_AT_ONCE: usize = 4_096;

/// The number of open runs in each state. [`Dispatch::count_runs`] fills it in over several calls.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OpenRunCounts {
    /// The last run that was counted.
    last: Option<(NodeId, RunId)>,
    claimed: usize,
    starting: usize,
    running: usize,
    terminating: usize,
}

impl OpenRunCounts {
    /// The number of runs in each state, with the names of the API.
    pub fn by_state(&self, state: &State) -> [(&'static str, f64); 5] {
        let Self { claimed, starting, running, terminating, .. } = *self;
        let queued =
            state.open_runs().len().saturating_sub(claimed + starting + running + terminating);
        [
            ("claimed", claimed as f64),
            ("queued", queued as f64),
            ("starting", starting as f64),
            ("running", running as f64),
            ("terminating", terminating as f64),
        ]
    }
}

/// How many runs wait for their nodes.
#[derive(Debug, Default)]
pub(super) struct WaitingRuns {
    manual: usize,
    others: usize,
}

impl Dispatch {
    /// How many runs may be claimed now if `per_node` of them may wait for each node.
    pub fn room(&self, per_node: usize) -> usize {
        let enough = per_node.saturating_mul(self.nodes.session_count().max(1));
        let room = enough.min(WAITING_MAX).saturating_sub(self.waiting.others);
        if self.receivers.call_count() > CLAIMED_AT_ONCE { room.min(CLAIMED_AT_ONCE) } else { room }
    }

    /// Whether another run may be started by hand.
    pub fn has_room_for_manual(&self) -> bool {
        self.waiting.manual < BY_HAND_MAX && self.receivers.call_count() < CALLS_MAX
    }

    /// How many runs wait until their nodes accept them.
    pub fn waiting(&self) -> usize {
        self.waiting.manual + self.waiting.others
    }

    /// Adds the next batch of open runs to `counts`, and returns whether all runs are now counted.
    /// It leaves out the runs that wait for other runs; [`OpenRunCounts::by_state`] reports those
    /// as `queued`.
    pub fn count_runs(&self, state: &State, counts: &mut OpenRunCounts) -> bool {
        let from = counts.last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut runs = self.runs.range((from, Bound::Unbounded));
        for (&key, tracked) in runs.by_ref().take(COUNTED_AT_ONCE) {
            counts.last = Some(key);
            let count = match tracked.phase.progress() {
                _ if state.open_run(key.1).is_none() || self.awaits_slot(key.1) => continue,
                _ if state.is_to_end(key.1) => &mut counts.terminating,
                Some(Progress::Starting) => &mut counts.starting,
                _ if tracked.has_started => &mut counts.running,
                _ => &mut counts.claimed,
            };
            *count += 1;
        }
        runs.next().is_none()
    }

    /// Whether `node` has a session.
    pub fn is_reachable(&self, node: NodeId) -> bool {
        self.nodes.get(node).has_session()
    }

    /// What is wrong with `node`.
    pub fn condition(&self, node: NodeId) -> Option<Condition> {
        self.nodes.get(node).condition
    }

    /// Sets what is wrong with `node`.
    pub fn set_condition(&mut self, node: NodeId, condition: Option<Condition>) {
        if self.condition(node) != condition {
            self.nodes.get_mut(node).condition = condition;
            self.moves.want_search();
            self.review_calls(node);
        }
    }

    /// Notes that `node` has responded again after a time without messages.
    pub fn responded(&mut self, node: NodeId, now: Now) {
        self.nodes.get_mut(node).returned = Some(now.mono);
        self.moves.want_search();
        if self.condition(node).is_some_and(|it| it.cause == Impairment::NoResponse) {
            self.nodes.get_mut(node).condition = None;
            self.review_calls(node);
        }
    }

    /// Whether `node` counts as away at `at`, because its last return was no earlier than that.
    /// This is false for a time before this node became the leader.
    pub(super) fn was_away_at(&self, node: NodeId, at: Mono) -> bool {
        at > self.began && self.nodes.get(node).returned.is_some_and(|returned| at <= returned)
    }

    /// A number that changes when a node comes, goes, or changes its condition.
    pub fn node_changes(&self) -> u64 {
        self.moves.searches_wanted()
    }

    /// Returns the `max-running` of `node` if that limit makes orders wait on the node.
    pub fn exceeded_limit(&self, node: NodeId) -> Option<u16> {
        let load = self.nodes.get(node).load;
        if load.excess() > 0 { Some(load.limit) } else { None }
    }

    /// Whether `node` has said in its session that it is stopping.
    pub fn is_retired(&self, node: NodeId) -> bool {
        self.nodes.get(node).link() == Link::Retired
    }

    /// Whether `node` would start a run now, if it had room.
    pub fn can_start(&self, node: NodeId) -> bool {
        self.nodes.get(node).can_start()
    }

    /// Whether recording a run on `node` may use the *reserve*, the disk space that an agent has
    /// allocated in advance. That is so if `node` or a majority of the voters lacks disk space.
    pub(super) fn may_use_reserve(&self, state: &State, node: NodeId) -> bool {
        let lacks_space =
            |node: &NodeId| self.condition(*node).is_some_and(|it| it.cause.is_about_disk());
        let voters = &state.servers().voters;
        lacks_space(&node) || voters.iter().filter(|it| lacks_space(it)).count() > voters.len() / 2
    }

    /// Whether `node` has an open run that may have a process.
    pub fn may_have_process(&self, state: &State, node: NodeId) -> bool {
        if self.untracked.contains_key(&node) {
            return true;
        }
        let mut open = self.runs_of(node).into_iter().filter(|run| state.open_run(*run).is_some());
        open.any(|run| self.phase(run).progress().is_some())
    }

    /// Whether `run` may still start: its node may have an order for it, and has reported no
    /// process.
    pub fn may_start_later(&self, run: RunId) -> bool {
        self.runs.get(&(run.node, run)).is_some_and(Tracked::may_start_later)
            || self.is_untracked(run)
    }

    /// How long `node` has had no session, as far as this leader knows.
    pub fn silent_for(&self, node: NodeId, now: Now) -> Duration {
        if self.is_reachable(node) {
            return Duration::ZERO;
        }
        now.mono.since(self.away_since(node))
    }

    /// Since when `node` has had no session, if it has none.
    pub(super) fn away_since(&self, node: NodeId) -> Mono {
        if let Link::Away(since) = self.nodes.get(node).link() { since } else { self.began }
    }

    /// How far `run` has come. Of a run that is not tracked, nothing is known.
    pub fn phase(&self, run: RunId) -> Phase {
        self.runs.get(&(run.node, run)).map_or(Phase::unknown(), |tracked| tracked.phase)
    }

    /// Whether `run` has no order, or is being moved or ended without a known process.
    pub fn is_unsent(&self, run: RunId) -> bool {
        let phase = self.phase(run);
        phase.is_unsent() || (phase.progress().is_none() && !self.has_started(run))
    }

    /// Whether the node of `run` has reported a process to this leader.
    pub fn has_started(&self, run: RunId) -> bool {
        self.runs.get(&(run.node, run)).is_some_and(|tracked| tracked.has_started)
    }

    /// Since when the run has been running. `None` if it has no process, or its node can't tell.
    pub fn running_since(&self, execution: &Execution) -> Option<Wall> {
        let Progress::Running(since) = self.phase(execution.id()).progress()? else { return None };
        // The clock of the node may be behind, so the result is never earlier than the start that
        // the state has recorded.
        self.is_reachable(execution.run.node).then(|| since.max(execution.recorded_start()))
    }

    /// Returns the start of a run for deciding whether its job is late or long. Usually that is
    /// [`Dispatch::running_since`]. In two cases the run counts as just started, so that it makes
    /// its job neither late nor long:
    ///
    /// - The leader cannot know the state of the run for a moment, as after an election.
    /// - The run is a callback that is queued for its receiver, and other calls to that receiver
    ///   succeed.
    pub fn presumed_start(&self, execution: &Execution, now: Now) -> Option<Wall> {
        let node = execution.run.node;
        let is_unheard = match self.phase(execution.id()) {
            Phase::Sent(Delivery { progress: Progress::Unknown, .. }) => {
                now.mono.since(self.began) < NODES_HEARD_WITHIN || self.is_reachable(node)
            }
            Phase::Sent(Delivery { progress: Progress::Running(_), .. }) => {
                !self.has_reported_ends(node, now.mono)
            }
            Phase::Moving => {
                self.is_reachable(node) || self.receivers.slot(execution.id()).is_some()
            }
            Phase::Ending => self.is_reachable(node),
            Phase::Admitted | Phase::Unsent | Phase::Releasing | Phase::Sent(_) => {
                return self.is_in_moving_queue(execution.id(), now).then_some(now.wall);
            }
        };
        if is_unheard {
            return rules::leader_hears_nodes_first().then_some(now.wall);
        }
        self.running_since(execution)
    }

    /// Whether `node` has had time to report the runs that ended while it or its leader was away.
    /// The node's first reports come from its runs log, which may not have these ends yet.
    pub fn has_reported_ends(&self, node: NodeId, now: Mono) -> bool {
        let back = self.nodes.get(node).returned.unwrap_or(self.began);
        now.since(back) >= ENDS_REPORTED_WITHIN
    }

    /// Begins to track `run`.
    pub(super) fn track(&mut self, state: &State, run: RunId, mut tracked: Tracked, now: Now) {
        // Its move may have been decided while it was queued.
        if self.moves.contains(run) {
            tracked.phase = Phase::Moving;
        }
        self.runs.insert((run.node, run), tracked);
        self.add_call(state, run);
        self.limit_call(state, run, now);
    }

    /// Sets the phase of `run`, and updates what depends on it: the number of waiting runs, the
    /// slot of a callback, and the load of the node.
    pub(super) fn set_phase(&mut self, run: RunId, phase: Phase) {
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        let before = std::mem::replace(&mut tracked.phase, phase);
        let waiting =
            if tracked.is_manual { &mut self.waiting.manual } else { &mut self.waiting.others };
        if before.progress() == Some(Progress::Ordered) {
            *waiting -= 1;
        }
        if phase.progress() == Some(Progress::Ordered) {
            *waiting += 1;
        }
        if phase.progress().is_some() {
            self.receivers.set_slot(run, Slot::Held);
        } else if !(before.is_unsent() && phase.is_unsent()) {
            self.receivers.set_slot(run, Slot::Unneeded);
        }
        let load = &mut self.nodes.get_mut(run.node).load;
        load.update(before, phase);
        if load.excess() > 0 && self.nodes.session_count() > 1 {
            self.moves.want_relief();
        }
    }

    pub(super) fn set_progress(&mut self, run: RunId, progress: Progress) {
        let delivery = self.phase(run).delivery().unwrap_or_default();
        self.set_phase(run, Phase::Sent(Delivery { progress, ..delivery }));
    }
}

/// Whether a user has started `run`.
pub(super) fn is_manual(state: &State, job: JobId, run: RunId) -> bool {
    state.fire(job, run.group).is_some_and(Fire::is_requested)
}

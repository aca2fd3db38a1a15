//! The leader's part in a run: orders the start when the claim is committed, and records the end.
//!
//! The dispatch keeps information that is not in the journal: which nodes have a session, and what
//! they have reported about their runs. A new leader begins with the open runs of the state, and
//! asks the nodes about them. The node calls this module for applied records, sessions and reports,
//! and does what [`Dispatch::poll`] returns.

mod callbacks;
mod contacts;
mod files;
mod inherited;
mod load;
mod moves;
mod queued;
mod receivers;
mod releases;
mod results;
mod retries;
mod start;
mod unwanted;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use contacts::WaitingRuns;
pub use contacts::{BY_HAND_MAX, CALLS_MAX, OpenRunCounts, WAITING_PER_NODE};
use files::FileChecks;
use load::Loads;
use moves::PendingMoves;
use queued::QueueDeadlines;
use receivers::Receivers;
use retries::PendingRetries;

use bellwether_base::ident::{Epoch, Index, JobId, NodeId, RunId};
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_base::timer::TimerQueue;
use bellwether_job::Spec;

use super::rules::{self, LOST_GRACE};
use super::session::{Order, RunReport, SessionBody};
use super::{launch, running_max};
use crate::schedule::Scheduler;
use crate::store::{
    Condition, Ending, FinalState, Finished, Fire, Reason, Record, Restored, Run, State,
    StateChange,
};

/// If this many tasks are queued, no further runs are ordered in this turn. So thousands of runs
/// that are due at once neither fill the memory nor delay the next beat.
const ORDERS_PER_TURN: usize = 4_096;

/// How long a new leader waits for the session of a node before it gives its runs to others.
pub const SESSIONS_WITHIN: Duration = Duration::from_secs(10);

/// How long before the deadline of a run its node must have been unable to be the cause of a miss.
/// Each agent lacks its launcher for a moment after its start.
const UNABLE_BEFORE: Duration = Duration::from_secs(1);

/// A task that the leader needs for its runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DispatchTask {
    /// Send this to the node, if it has a session.
    Send(NodeId, SessionBody),
    /// Append this to the journal.
    Append(Box<Record>),
}

/// What a leader knows about an open run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunContact {
    /// The node has not reported the run to this leader yet, and was asked about it.
    Nothing,
    /// The run was claimed by this leader, or has certainly not started before. It can't be ordered
    /// yet, because its node has no session, or must not be ordered yet, because it is a retry, its
    /// file may have changed, its receiver has no free slot, or its release is not committed.
    Unsent,
    /// The order was sent in the current session of the node, which has not accepted it yet.
    Ordered,
    /// The node has accepted it.
    Starting,
    /// The run has a process, which started at this time.
    Running(Wall),
    /// The end of the run, or its move, is being written to the journal.
    Concluding,
}

/// An open run.
#[derive(Debug)]
struct Tracked {
    contact: RunContact,
    /// Whether a user has started it.
    manual: bool,
    /// The run must not be ordered before this time.
    not_before: Mono,
    /// No process may be started for the run after this time.
    deadline: Mono,
    /// An earlier time at which it is given up, unless its node gets a session before.
    session_deadline: Option<Mono>,
    /// A later time that replaces `deadline` if its node is able to start processes again.
    able_deadline: Option<Mono>,
    /// Whether the node has got its order in the current session.
    is_ordered: bool,
    /// Whether its node has reported a process.
    has_started: bool,
    /// Whether its node has yet to respond to a withdrawal. Until then, it gets no order.
    is_withdrawing: bool,
    /// Whether its release is appended, and not applied yet.
    is_releasing: bool,
    /// Whether it is a callback that waits for any node, until its `lock_timeout`.
    outlasts_nodes: bool,
    /// For the retry of a callback: the `expires_at` of its job.
    expires: Option<Wall>,
}

impl Tracked {
    fn new(contact: RunContact, manual: bool, not_before: Mono, deadline: Mono) -> Self {
        Self {
            contact,
            manual,
            not_before,
            deadline,
            session_deadline: None,
            able_deadline: None,
            is_ordered: false,
            has_started: false,
            is_withdrawing: false,
            is_releasing: false,
            outlasts_nodes: false,
            expires: None,
        }
    }

    /// When the wall clock will show `expires`.
    fn expiry(&self, now: Now) -> Option<Mono> {
        Some(now.mono + launch::time_until(self.expires?, now.wall))
    }

    /// Whether its node may have an order for it, and has reported no process.
    fn may_start_later(&self) -> bool {
        match self.contact {
            RunContact::Nothing | RunContact::Ordered | RunContact::Starting => !self.has_started,
            RunContact::Unsent | RunContact::Running(_) | RunContact::Concluding => false,
        }
    }

    /// Until when `run` waits for a session of its node, if it was never ordered.
    fn waits_until(&self, state: &State, run: RunId, now: Now) -> Mono {
        if state.is_replaced(run.node) && !state.awaits_any_node(run) {
            return now.mono;
        }
        self.session_deadline.unwrap_or(self.deadline)
    }
}

/// What a leader knows about the open runs, and about the nodes that run them.
#[derive(Debug, Default)]
pub struct Dispatch {
    epoch: Epoch,
    /// Sorted by node, because thousands of sessions may begin or end at once.
    runs: BTreeMap<(NodeId, RunId), Tracked>,
    /// How many of them are [`RunContact::Ordered`].
    waiting: WaitingRuns,
    /// The open callbacks of earlier leaders that are not in `runs` yet. No set is empty.
    untracked: BTreeMap<NodeId, BTreeSet<RunId>>,
    /// The same for the runs that wait for their release.
    untracked_waiting: BTreeSet<RunId>,
    /// How long queued runs may wait.
    queued: QueueDeadlines,
    /// See [`Dispatch::take_log_files`].
    log_files: Vec<(JobId, NodeId, bool)>,
    retries: PendingRetries,
    moves: PendingMoves,
    loads: Loads,
    receivers: Receivers,
    files: FileChecks,
    /// The runs in `runs` that were given up as lost.
    lost: BTreeSet<RunId>,
    /// The nodes that can be reached.
    sessions: BTreeSet<NodeId>,
    /// Those of them that are stopping. They get no orders in this session.
    retired: BTreeSet<NodeId>,
    /// What is wrong with the nodes.
    conditions: BTreeMap<NodeId, Condition>,
    /// The nodes whose removal is not applied yet. They get no orders.
    removed: BTreeSet<NodeId>,
    /// For each node that has lost its session: when that was. For other nodes without a session,
    /// `began` counts.
    away: BTreeMap<NodeId, Mono>,
    /// When each node has last responded after a silence, or begun its session.
    returned: BTreeMap<NodeId, Mono>,
    began: Mono,
    /// The times at which to check runs again that can't be ordered yet, or whose node has no
    /// session.
    checks: TimerQueue<Mono, RunId>,
    /// Whether the disk is full. Then no run is given up because it starts late.
    waits_for_disk: bool,
    /// The newest record that may have waited for the full disk.
    held_up: Index,
    /// The newest record of an earlier leader.
    inherited: Index,
    tasks: VecDeque<DispatchTask>,
}

impl Dispatch {
    /// What a new leader of `epoch` knows, whose `max-callbacks` is `limit`. It asks about every
    /// run that may be alive, but leaves callbacks and waiting retries to
    /// [`Dispatch::adopt_callbacks`].
    pub fn new(epoch: Epoch, state: &State, scheduler: &Scheduler, limit: usize, now: Now) -> Self {
        let mut new =
            Self { epoch, began: now.mono, inherited: state.applied(), ..Self::default() };
        new.receivers.limit = limit;
        new.inherit_conditions(state);
        new.inherit_runs(state, scheduler, now);
        if rules::retries_are_owed() {
            new.retry_all(state, now);
        }
        new
    }

    /// Acts on the change that the last applied record has made to the state.
    pub fn update(&mut self, state: &State, scheduler: &Scheduler, change: &StateChange, now: Now) {
        match change {
            StateChange::Claimed(job, _) => self.claimed(state, scheduler, *job, now),
            StateChange::Ended(_, run) | StateChange::Completed(_, run, _) => {
                self.ended(state, *run, now);
            }
            StateChange::Retried(job, run) => self.retried(state, scheduler, *job, *run, now),
            StateChange::Moved(job, from, to) => self.moved(state, *job, *from, *to, now),
            StateChange::Released(job, run) => self.released(state, scheduler, *job, *run, now),
            StateChange::Members => self.forget_removed_nodes(state),
            StateChange::Killed(_, run) => {
                self.retries.forget(*run);
                self.killed(state, *run, now);
            }
            StateChange::JobDeleted(_)
            | StateChange::Restored(_)
            | StateChange::Paused
            | StateChange::EpochStarted(_)
            | StateChange::JobPut(_)
            | StateChange::Cleared(_)
            | StateChange::Silenced(_)
            | StateChange::Skipped(_)
            | StateChange::ClockCorrected
            | StateChange::Checkpoint
            | StateChange::Staged
            | StateChange::Noted
            | StateChange::Unlinked(_)
            | StateChange::Void(_) => {}
        }
        self.update_waits(state, now);
        self.start_queued(state, scheduler, now);
        // Last, because the same record may have ended runs, or taken them from a queue.
        match change {
            StateChange::Released(_, run) => self.order_released(state, *run, now),
            StateChange::JobPut(job)
            | StateChange::JobDeleted(job)
            | StateChange::Completed(job, ..) => self.end_unwanted(state, *job, now),
            StateChange::Restored(jobs) => {
                for (_, job, how) in jobs.iter() {
                    if *how == Restored::Removed {
                        self.end_unwanted(state, *job, now);
                    }
                }
            }
            _ => {}
        }
    }

    /// Handles the beginning of the session of `node`: asks about the runs that the node may know,
    /// and orders the others.
    pub fn session_began(&mut self, state: &State, node: NodeId, now: Now) {
        self.sessions.insert(node);
        self.loads.set_limit(node, state.member(node).map_or(u16::MAX, running_max::of));
        if self.waiting() > 0 {
            self.moves.want_relief();
        }
        self.away.remove(&node);
        self.responded(node, now);
        for run in self.runs_of(node) {
            if let Some(tracked) = self.runs.get_mut(&(node, run)) {
                tracked.is_ordered = false;
                tracked.is_withdrawing = false;
                tracked.session_deadline = None;
            }
            match self.contact(run) {
                RunContact::Unsent if self.awaits_slot(run) => {}
                RunContact::Unsent if self.is_overtaken(state, run, now) => {
                    self.decide(run, FinalState::Missed, Reason::Unreachable, now);
                }
                RunContact::Unsent => self.order_when_possible(state, run, now),
                RunContact::Nothing
                | RunContact::Ordered
                | RunContact::Starting
                | RunContact::Running(_) => self.ask(state, run),
                RunContact::Concluding => {}
            }
        }
        self.retry_waiting(state, node, now);
    }

    /// The same for a node that has left the cluster, and only reports the ends of its runs.
    pub fn last_session_began(&mut self, state: &State, node: NodeId, now: Now) {
        self.retired.insert(node);
        self.session_began(state, node, now);
    }

    /// Handles the end of the session of `node`.
    pub fn session_ended(&mut self, node: NodeId, now: Now) {
        self.retired.remove(&node);
        if self.sessions.remove(&node) {
            self.away.insert(node, now.mono);
            self.moves.want_search();
            self.receivers.node_changed(node);
            for run in self.runs_of(node) {
                self.checks.arm(now.mono + LOST_GRACE, run);
                // A run that waits for a node without a session must not delay runs of others.
                if self.contact(run) == RunContact::Ordered {
                    self.note(run, RunContact::Nothing);
                }
            }
        }
    }

    /// Notes that `node` has requested a session, so it is alive.
    pub fn greeted(&mut self, node: NodeId, now: Now) {
        self.away.insert(node, now.mono);
    }

    /// When [`Dispatch::tick`] must be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        if self.waits_for_disk || self.tasks.len() >= ORDERS_PER_TURN {
            return None;
        }
        if self.receivers.may_grant() {
            return Some(self.began);
        }
        let next = [
            self.checks.next_deadline(),
            self.queued.next_deadline(),
            self.receivers.next_pause_end(),
            self.moves.next_relief(),
            self.next_adoption(),
        ];
        next.into_iter().flatten().min()
    }

    /// Orders retries whose time has come, and gives up the runs of nodes without a session. Runs
    /// that were never ordered are given up at their deadline, and the others when they must have
    /// ended.
    pub fn tick(&mut self, state: &State, now: Now) {
        if self.waits_for_disk {
            return;
        }
        self.grant_slots(state, now);
        self.end_late_waits(state, now);
        self.search_moves(state, now);
        self.relieve_full_nodes(state, now);
        // A check may read a definition without adding a task.
        for _ in self.tasks.len()..ORDERS_PER_TURN {
            let Some((_, run)) = self.checks.pop_due(now.mono) else { return };
            let is_unsent = self.contact(run) == RunContact::Unsent;
            if is_unsent && self.is_expired(run, now) {
                self.end_expired(run, now);
                continue;
            }
            if self.awaits_slot(run) {
                continue;
            }
            let tracked = match self.runs.get(&(run.node, run)) {
                Some(tracked) if state.open_run(run).is_some() => tracked,
                Some(_) | None => {
                    self.retry(state, run, now);
                    continue;
                }
            };
            if self.sessions.contains(&run.node) {
                if is_unsent {
                    self.order_when_possible(state, run, now);
                }
                continue;
            }
            let (end, at) = match tracked.contact {
                RunContact::Unsent => (FinalState::Missed, tracked.waits_until(state, run, now)),
                RunContact::Running(_) if !rules::started_run_is_lost() => {
                    (FinalState::Missed, tracked.deadline)
                }
                RunContact::Nothing
                | RunContact::Ordered
                | RunContact::Starting
                | RunContact::Running(_) => (FinalState::Lost, self.lost_at(state, run)),
                RunContact::Concluding => continue,
            };
            if now.mono < at && is_unsent && tracked.outlasts_nodes {
                self.order_when_possible(state, run, now);
            } else if now.mono < at {
                self.checks.arm(at, run);
            } else {
                let is_replaced = state.is_replaced(run.node);
                let why = if is_replaced { Reason::StoreReplaced } else { Reason::Unreachable };
                let ending = self.given_up(run, why, now.wall);
                self.finish(run, Ending { end, ..ending }, Vec::new());
            }
        }
    }

    /// Notes that the disk is full. Until [`Dispatch::resume`], no run is given up because it is
    /// late.
    pub fn pause_for_full_disk(&mut self) {
        self.waits_for_disk = true;
    }

    /// Continues after the disk was full. It now writes the records up to `appended`. Runs that
    /// have not started get more time, as after a restart: as long as their job allows due times to
    /// be caught up. The leader does not ask the nodes about their runs again. The second response
    /// could be older than the order that follows the first response, and a run that has started
    /// would be recorded as missed.
    pub fn resume(&mut self, state: &State, scheduler: &Scheduler, appended: Index, now: Now) {
        self.waits_for_disk = false;
        self.held_up = appended;
        self.moves.want_search();
        self.queued.extend_to(state, now.mono + LOST_GRACE);
        for (&(_, run), tracked) in &mut self.runs {
            let Some(job) = state.open_run(run) else { continue };
            match tracked.contact {
                RunContact::Nothing
                | RunContact::Unsent
                | RunContact::Ordered
                | RunContact::Starting => {}
                RunContact::Running(_) | RunContact::Concluding => continue,
            }
            let left = launch::late_time_left(state, scheduler, job, run, now.wall);
            tracked.deadline = tracked.deadline.max(now.mono + left);
            tracked.session_deadline = None;
        }
        self.retry_all(state, now);
    }

    /// Notes that the end of `run` is decided and being written to the journal.
    pub fn end_decided(&mut self, run: RunId) {
        self.forget_move(run);
        self.note(run, RunContact::Concluding);
    }

    /// Handles the report of a node about one of its runs.
    pub fn report(&mut self, state: &State, run: RunId, report: RunReport, now: Now) {
        let Some(job) = state.open_run(run).or(state.lost_run(run)) else {
            // The end is already committed, but the node may not know that.
            if matches!(report, RunReport::Ended(..)) {
                self.send(run, SessionBody::Settle);
            }
            return;
        };
        let tracked = self.runs.get_mut(&(run.node, run));
        let Some(tracked) = tracked.filter(|own| own.contact != RunContact::Concluding) else {
            return;
        };
        tracked.has_started |= match &report {
            RunReport::Running(_) => true,
            RunReport::Ended(ending, _) => ending.end.is_measured(),
            _ => false,
        };
        match report {
            RunReport::Starting => self.note(run, RunContact::Starting),
            RunReport::Running(since) => {
                self.note(run, RunContact::Running(since));
                self.repeat_order(state, job, run);
            }
            RunReport::Ended(ending, tail) => {
                self.process_ended(state, job, Finished { run, ending, tail }, now);
            }
            RunReport::Kept => tracked.is_withdrawing = false,
            RunReport::Withdrawn if tracked.is_withdrawing => {
                tracked.is_withdrawing = false;
                tracked.is_ordered = false;
                self.never_started(state, job, run, now);
            }
            RunReport::NeverStarted if !tracked.is_withdrawing => {
                // The supervisor of a unit counts as a process before it starts the unit.
                tracked.has_started = false;
                self.never_started(state, job, run, now);
            }
            RunReport::Withdrawn | RunReport::NeverStarted => {}
        }
    }

    /// Ends, moves or orders a run that has no process, as its node has reported.
    fn never_started(&mut self, state: &State, job: JobId, run: RunId, now: Now) {
        let is_able = self.inability(run.node).is_none();
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        if is_able && let Some(later) = tracked.able_deadline.take() {
            tracked.deadline = tracked.deadline.max(later);
        }
        let Tracked { not_before, deadline, is_ordered, .. } = *tracked;
        if state.open_run(run).is_none() {
            // The run was given up as lost, so its state no longer matters.
            self.decide(run, FinalState::Missed, Reason::Unreachable, now);
        } else if let Some(why) = state.why_unwanted(run) {
            // The report may be older than the last order.
            if is_ordered && !state.is_to_end(run) && self.may_be_taken_back(run) {
                self.take_back(run);
            } else {
                self.decide(run, FinalState::Skipped, why, now);
            }
        } else if self.is_expired(run, now) {
            self.end_expired(run, now);
        } else if now.mono < deadline && !is_ordered {
            self.note(run, RunContact::Unsent);
            self.order_when_possible(state, run, now);
        } else if now.mono < deadline {
            // The report may be older than the last order, so the run must not move.
            let spec = state.fire(job, run.group).and_then(launch::claimed_spec);
            self.order(state, job, run, spec.as_ref(), now);
        } else if now.mono < not_before || self.waits_for_disk {
            // The run is ordered at its time, or when the disk has space again.
            self.note(run, RunContact::Unsent);
            self.checks.arm(not_before.max(now.mono), run);
        } else if self.was_away_at(run.node, deadline) {
            self.miss(run, Reason::Unreachable, now);
        } else if let Some(limit) = self.exceeded_limit(run.node) {
            self.miss(run, Reason::FullNode(limit), now);
        } else {
            self.miss(run, Reason::DeadlinePassed, now);
        }
    }

    /// Handles the end of `run`, which is committed.
    fn ended(&mut self, state: &State, run: RunId, now: Now) {
        if state.lost_run(run).is_some() {
            self.lost(state, run);
        } else {
            self.forget(run);
        }
        self.retry(state, run, now);
    }

    /// Handles a change of the registry. If a node has returned with another data directory, its
    /// runs may have ended.
    pub fn members_changed(&mut self, state: &State, now: Now) {
        self.forget_ended(state);
        self.moves.want_search();
        self.retries.forget_all_cancelled(state);
        self.retry_all(state, now);
        for member in state.members().filter(|member| state.is_replaced(member.id)) {
            for run in self.runs_of(member.id) {
                self.checks.arm(now.mono, run);
            }
        }
    }

    /// Forgets the runs that are over.
    fn forget_ended(&mut self, state: &State) {
        let is_over = |run: &RunId| state.open_run(*run).or(state.lost_run(*run)).is_none();
        let over: Vec<RunId> = self.runs.keys().map(|key| key.1).filter(is_over).collect();
        for run in over {
            self.forget(run);
        }
    }

    /// Forgets `run`, and lets its node do the same.
    fn forget(&mut self, run: RunId) {
        self.note(run, RunContact::Nothing);
        self.runs.remove(&(run.node, run));
        self.lost.remove(&run);
        self.send(run, SessionBody::Settle);
    }

    /// Returns the next task. Call this until it returns `None` after every other call.
    pub fn poll(&mut self) -> Option<DispatchTask> {
        self.tasks.pop_front()
    }

    pub(crate) fn runs_of(&self, node: NodeId) -> Vec<RunId> {
        self.tracked_on(node).map(|(run, _)| run).collect()
    }

    fn tracked_on(&self, node: NodeId) -> impl Iterator<Item = (RunId, &Tracked)> {
        let first = (node, RunId { group: Index(0), node, attempt: 0 });
        let from_first = self.runs.range(first..).map(|(key, tracked)| (key.1, tracked));
        from_first.take_while(move |(run, _)| run.node == node)
    }

    /// Asks the node of `run` about it. Do this only once in a session.
    fn ask(&mut self, state: &State, run: RunId) {
        let must_end = state.is_to_end(run) && rules::kill_is_repeated();
        self.send(run, if must_end { SessionBody::Kill } else { SessionBody::Question });
    }

    /// Sends the node of `run` a message about it.
    fn send(&mut self, run: RunId, message: fn(RunId) -> SessionBody) {
        self.tasks.push_back(DispatchTask::Send(run.node, message(run)));
    }

    /// Whether `run` may be ordered or released now. If not, it is ended, or checked again later.
    fn may_order(&mut self, state: &State, job: JobId, run: RunId, now: Now) -> bool {
        let Some(tracked) = self.runs.get(&(run.node, run)) else { return false };
        let Tracked { deadline, is_ordered, .. } = *tracked;
        if self.removed.contains(&run.node) {
            self.checks.arm(deadline.max(now.mono + LOST_GRACE), run);
        } else if let Some(why) = state.why_unwanted(run).filter(|_| !is_ordered) {
            self.decide(run, FinalState::Skipped, why, now);
        } else if self.files.is_outdated(run) && !is_ordered {
            self.decide(run, FinalState::Missed, Reason::Unreachable, now);
        } else if self.retired.contains(&run.node)
            || (self.awaits_file_of(state, job, run.node) && !is_ordered)
        {
            self.note(run, RunContact::Unsent);
            self.checks.arm(deadline, run);
        } else {
            return true;
        }
        false
    }

    fn order(&mut self, state: &State, job: JobId, run: RunId, spec: Option<&Spec>, now: Now) {
        if !self.may_order(state, job, run, now) {
            return;
        }
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        let deadline = tracked.expiry(now).map_or(tracked.deadline, |at| at.min(tracked.deadline));
        tracked.is_ordered = true;
        self.note(run, RunContact::Ordered);
        match spec.and_then(|spec| launch::spawn_order(state, job, run, spec)) {
            Some(mut spawn) => {
                // The result of a request is read from its output.
                if self.may_use_reserve(state, run.node) && !spawn.program.sends_request() {
                    spawn.tail_max_bytes = launch::TAIL_MIN_BYTES as u32;
                }
                if let Some(spec) = spec
                    && let Some(fire) = state.fire(job, run.group)
                {
                    let may_share = self.receivers.may_share_connection(run);
                    launch::mark_call(&mut spawn, fire, spec, may_share);
                }
                let order = Order { epoch: self.epoch, deadline, spawn };
                let message = SessionBody::Order(Box::new(order));
                self.tasks.push_back(DispatchTask::Send(run.node, message));
            }
            // Every definition was readable when it was accepted.
            None => self.decide(run, FinalState::Failed, Reason::Untraceable, now),
        }
    }

    /// Orders or releases `run` if it may start and its node has a session; otherwise looks at it
    /// again later.
    fn order_when_possible(&mut self, state: &State, run: RunId, now: Now) {
        let Some(job) = state.open_run(run) else { return };
        if self.is_expired(run, now) {
            return self.end_expired(run, now);
        }
        if self.is_releasing(run) || self.try_move(state, job, run, now) {
            return;
        }
        let Some(tracked) = self.runs.get(&(run.node, run)) else { return };
        if now.mono < tracked.not_before {
            self.checks.arm(tracked.not_before, run);
        } else if !self.sessions.contains(&run.node) {
            let expected = self.node_expected_until(run);
            if tracked.outlasts_nodes && now.mono < expected {
                self.checks.arm(expected, run);
            } else {
                self.checks.arm(tracked.waits_until(state, run, now), run);
            }
        } else if now.mono >= tracked.deadline {
            self.miss(run, Reason::Unreachable, now);
        } else if self.needs_slot(run) {
            self.queue_call(state, run, now);
        } else if state.is_queued(run) {
            self.release(state, job, run, now);
        } else {
            let spec = state.fire(job, run.group).and_then(launch::claimed_spec);
            self.order(state, job, run, spec.as_ref(), now);
        }
    }

    /// Ends a run whose deadline has passed. If its node was unable before, that is the reason.
    fn miss(&mut self, run: RunId, otherwise: Reason, now: Now) {
        let deadline = self.runs.get(&(run.node, run)).map_or(now.mono, |it| it.deadline);
        let is_cause = self.unable_for(run.node, now) >= now.mono.since(deadline) + UNABLE_BEFORE;
        let why = match self.inability(run.node) {
            Some(Condition { cause, .. }) if is_cause => Reason::Unable(cause),
            Some(_) | None => otherwise,
        };
        self.decide(run, FinalState::Missed, why, now);
    }

    /// Ends a run that has no known process, or whose node can't be reached.
    fn decide(&mut self, run: RunId, end: FinalState, why: Reason, now: Now) {
        self.finish(run, Ending::decided(end, why, now.wall), Vec::new());
    }

    fn finish(&mut self, run: RunId, ending: Ending, tail: Vec<u8>) {
        self.end_decided(run);
        self.append(Record::Finished(Finished { run, ending, tail }));
    }

    fn append(&mut self, record: Record) {
        self.tasks.push_back(DispatchTask::Append(Box::new(record)));
    }
}

/// The open `run` with its fire.
fn find(state: &State, run: RunId) -> Option<(&Fire, &Run)> {
    let fire = state.fire(state.open_run(run)?, run.group)?;
    Some((fire, fire.run(run)?))
}

/// When `run` may start at the earliest.
fn not_before(state: &State, job: JobId, run: RunId, now: Now) -> Mono {
    let Some(fire) = state.fire(job, run.group) else { return now.mono };
    let Some(stored) = fire.run(run) else { return now.mono };
    now.mono + launch::backoff_left(fire, stored, now.wall)
}

#[cfg(test)]
mod tests;

//! The leader's part in a run: orders the start when the claim is committed, and records the end.
//!
//! The dispatch keeps information that is not in the journal: which nodes have a session, and the
//! [`Phase`] of each run. A new leader begins with the open runs of the state, and asks the nodes
//! about them. The node calls this module for applied records, sessions and reports, and does what
//! [`Dispatch::poll`] returns. `advance` decides each action of a run:
//!
//! | phase | event | next phase |
//! |---|---|---|
//! | | The run gets its place and its lock. | `Admitted` |
//! | `Admitted` | It must wait for its time, its node, its file or its receiver. | `Unsent` |
//! | `Admitted`, `Unsent` | Its turn has come, and it is a retry or a callback. | `Releasing` |
//! | `Releasing` | The release is committed. | `Unsent` |
//! | `Admitted`, `Unsent` | Its turn has come, and it needs no release. | `Sent` |
//! | | A new leader finds it open. | `Sent` |
//! | `Sent` | Its node accepts the order, or reports a process. | `Sent` |
//! | `Sent` | Its node has no process, and no order that could start one. | `Unsent` |
//! | `Admitted`, `Unsent`, `Releasing` | Another node suits it better. | `Moving` |
//! | `Moving` | The move is committed. | `Unsent` |
//! | `Unsent`, `Releasing` | Its job is edited or disabled, so that it waits anew. | |
//! | any | It has ended, is unwanted, or has waited too long. | `Ending` |

mod advance;
mod callbacks;
mod edits;
mod files;
mod inherited;
mod moves;
mod nodes;
mod phase;
mod queued;
mod receivers;
mod releases;
mod results;
mod retries;
mod routes;
mod start;
mod tracking;
mod unwanted;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use files::FileChecks;
use moves::PendingMoves;
use nodes::{Link, Nodes};
pub use phase::{Delivery, Phase, Progress};
use phase::{StartWindow, Tracked};
use queued::QueueDeadlines;
use receivers::Receivers;
use retries::PendingRetries;
use tracking::WaitingRuns;
pub use tracking::{BY_HAND_MAX, CALLS_MAX, OpenRunCounts, WAITING_PER_NODE};

use bellwether_base::ident::{Epoch, Index, JobId, NodeId, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_base::timer::TimerQueue;
use bellwether_job::{Spec, SpecReader};

use super::rules::{self, LOST_GRACE, ORDERS_END_AFTER};
use super::session::{RunReport, SessionBody};
use super::{launch, running_max};
use crate::problems::Reach;
use crate::schedule::Scheduler;
use crate::store::{
    Ending, FinalState, Finished, Fire, Reason, Record, Restored, Run, State, StateChange,
};

/// If this many tasks are queued, no further runs are ordered in this turn. So thousands of runs
/// that are due at once neither fill the memory nor delay the next beat.
const ORDERS_PER_TURN: usize = 4_096;

/// How long a new leader waits for the session of a node before it gives its runs to others.
pub const SESSIONS_WITHIN: Duration = Duration::from_secs(10);

/// A task that the leader needs for its runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DispatchTask {
    /// Send this to the node, if it has a session.
    Send(NodeId, SessionBody),
    /// Append this to the journal.
    Append(Box<Record>),
}

/// The definition that was read last. Reading takes most of the time of a fire with many targets.
#[derive(Debug, Default)]
struct LastSpec(Option<(Rc<[u8]>, Rc<Spec>)>);

impl LastSpec {
    fn of(&mut self, fire: &Fire, run: RunId) -> Option<Rc<Spec>> {
        let own = fire.spec_of(run);
        if !self.0.as_ref().is_some_and(|(stored, _)| Rc::ptr_eq(stored, own)) {
            self.0 = Some((Rc::clone(own), Rc::new(launch::run_spec(fire, run)?)));
        }
        self.0.as_ref().map(|(_, spec)| Rc::clone(spec))
    }
}

/// What a leader knows about the open runs, and about the nodes that run them.
#[derive(Debug, Default)]
pub struct Dispatch {
    epoch: Epoch,
    /// Sorted by node, because thousands of sessions may begin or end at once.
    runs: BTreeMap<(NodeId, RunId), Tracked>,
    /// How many of them are [`Progress::Ordered`].
    waiting: WaitingRuns,
    /// The open callbacks of earlier leaders that are not in `runs` yet. No set is empty.
    untracked: BTreeMap<NodeId, BTreeSet<RunId>>,
    /// The same for the runs that wait for their release.
    untracked_waiting: BTreeSet<RunId>,
    /// How long queued runs may wait.
    queued: QueueDeadlines,
    /// See [`Dispatch::take_log_files`].
    log_files: Vec<(JobId, NodeId, bool)>,
    /// See [`Dispatch::take_unstarted`].
    unstarted: Vec<(JobId, RunId)>,
    retries: PendingRetries,
    moves: PendingMoves,
    receivers: Receivers,
    reach: Reach,
    files: FileChecks,
    /// The runs in `runs` that were given up as lost.
    lost: BTreeSet<RunId>,
    nodes: Nodes,
    last_spec: LastSpec,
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
        new.reach = Reach::new(state, now.mono);
        new.nodes.inherit_conditions(state);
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
            StateChange::Members => {
                self.nodes.forget_removed(state);
                self.files.forget_removed_nodes(state);
            }
            StateChange::Killed(_, run) => self.killed(state, *run, now),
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
        for &run in state.unretried() {
            self.retries.forget(run);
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
        self.begin_session(state, node, Link::Open, now);
    }

    /// The same for a node that has left the cluster, and only reports the ends of its runs.
    pub fn last_session_began(&mut self, state: &State, node: NodeId, now: Now) {
        self.begin_session(state, node, Link::Retired, now);
    }

    fn begin_session(&mut self, state: &State, node: NodeId, link: Link, now: Now) {
        self.nodes.set_link(node, link);
        self.nodes.get_mut(node).load.limit = state.member(node).map_or(u16::MAX, running_max::of);
        if self.waiting() > 0 {
            self.moves.want_relief();
        }
        self.responded(node, now);
        for run in self.runs_of(node) {
            if let Some(tracked) = self.runs.get_mut(&(node, run)) {
                tracked.window.session_deadline = None;
            }
            let phase = self.phase(run);
            if let Some(progress) = phase.progress() {
                self.set_phase(run, Phase::Sent(Delivery { progress, ..Delivery::default() }));
                self.ask(state, run);
            } else if phase.is_unsent() && self.is_overtaken(state, run, now) {
                self.decide(run, FinalState::Missed, Reason::Unreachable, now);
            } else {
                self.advance(state, run, now);
            }
        }
        self.retry_waiting(state, node, now);
    }

    /// Handles the end of the session of `node`.
    pub fn session_ended(&mut self, node: NodeId, now: Now) {
        if !self.is_reachable(node) {
            return;
        }
        self.nodes.set_link(node, Link::Away(now.mono));
        self.moves.want_search();
        self.receivers.node_changed(node);
        for run in self.runs_of(node) {
            self.checks.arm(now.mono + ORDERS_END_AFTER, run);
            // A run that waits for a node without a session must not delay runs of others.
            if self.phase(run).progress() == Some(Progress::Ordered) {
                self.set_progress(run, Progress::Unknown);
            }
        }
    }

    /// Notes that the session of `node`, which has just ended, had its last message `at` that time.
    /// Its orders have lived only so long after that.
    pub fn fell_silent(&mut self, node: NodeId, at: Mono) {
        self.nodes.get_mut(node).last_heard = Some(at);
        for run in self.runs_of(node) {
            self.checks.arm(at + ORDERS_END_AFTER, run);
        }
    }

    /// Notes that `node` has requested a session, so it is alive.
    pub fn greeted(&mut self, node: NodeId, now: Now) {
        if !self.is_reachable(node) {
            self.nodes.set_link(node, Link::Away(now.mono));
        }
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
            if state.open_run(run).is_some() {
                self.advance(state, run, now);
            } else {
                self.retry(state, run, now);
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
            if !tracked.phase.is_unsent() && !tracked.may_start_later() {
                continue;
            }
            let left = launch::late_time_left(state, scheduler, job, run, now.wall);
            tracked.window.deadline = tracked.window.deadline.max(now.mono + left);
            tracked.window.session_deadline = None;
        }
        self.retry_all(state, now);
    }

    /// Notes that the end of `run` is decided and being written to the journal.
    pub fn end_decided(&mut self, run: RunId) {
        self.forget_move(run);
        self.set_phase(run, Phase::Ending);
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
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        if matches!(tracked.phase, Phase::Moving | Phase::Ending) {
            return;
        }
        tracked.has_started |= match &report {
            RunReport::Running(_) => true,
            RunReport::Ended(ending, _) => ending.end.is_measured(),
            _ => false,
        };
        match (report, &mut tracked.phase) {
            (RunReport::Starting, _) => self.set_progress(run, Progress::Starting),
            (RunReport::Running(since), _) => {
                self.set_progress(run, Progress::Running(since));
                self.repeat_order(state, job, run);
            }
            (RunReport::Ended(ending, tail), _) => {
                self.process_ended(state, job, Finished { run, ending, tail }, now);
            }
            (RunReport::Kept, Phase::Sent(delivery)) => delivery.is_withdrawing = false,
            (RunReport::Withdrawn, Phase::Sent(delivery)) if delivery.is_withdrawing => {
                delivery.is_withdrawing = false;
                delivery.is_ordered = false;
                self.never_started(state, job, run, now);
            }
            (RunReport::NeverStarted, Phase::Sent(delivery)) if !delivery.is_withdrawing => {
                // The supervisor of a unit counts as a process before it starts the unit.
                if tracked.has_started && !starts_unit(state, job, run) {
                    // The node has lost records, as when its disk is restored from an image.
                    return self.decide(run, FinalState::Lost, Reason::Untraceable, now);
                }
                tracked.has_started = false;
                self.never_started(state, job, run, now);
            }
            (RunReport::Kept | RunReport::Withdrawn | RunReport::NeverStarted, _) => {}
        }
    }

    /// Handles the report that `run` has no process.
    fn never_started(&mut self, state: &State, job: JobId, run: RunId, now: Now) {
        if state.open_run(run).is_none() {
            // The run was given up as lost, and the journal cannot take that back.
            if !state.is_to_end(run) {
                self.unstarted.push((job, run));
            }
            return self.decide(run, FinalState::Missed, Reason::Unreachable, now);
        }
        let is_able = self.nodes.get(run.node).inability().is_none();
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        if is_able && let Some(later) = tracked.window.able_deadline.take() {
            tracked.window.deadline = tracked.window.deadline.max(later);
        }
        let Tracked { phase: Phase::Sent(delivery), window, .. } = *tracked else { return };
        if self.waits_for_disk && now.mono >= window.deadline {
            // The run gets more time when the disk has space again.
            self.set_phase(run, Phase::Unsent);
            self.checks.arm(now.mono, run);
        } else if let Some(action) = self.action_after_return(state, run, delivery, &window, now) {
            self.take_action(state, job, run, action, now);
        } else {
            self.set_phase(run, Phase::Unsent);
            self.advance(state, run, now);
        }
    }

    /// The lost runs of which their nodes have said since the last call that they never started.
    pub fn take_unstarted(&mut self) -> Vec<(JobId, RunId)> {
        std::mem::take(&mut self.unstarted)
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
        self.untrack(run);
        self.lost.remove(&run);
        self.send(run, SessionBody::Settle);
    }

    fn untrack(&mut self, run: RunId) {
        self.set_phase(run, Phase::Ending);
        self.runs.remove(&(run.node, run));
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

/// Whether `run`, which is open or lost, starts a unit of systemd.
fn starts_unit(state: &State, job: JobId, run: RunId) -> bool {
    let own = state.fire(job, run.group).map(|fire| fire.spec_of(run));
    let spec = own.or(state.job_or_deleted(job).map(|job| &job.spec));
    spec.is_some_and(|spec| !SpecReader::new(spec).unit().is_default())
}

/// When `run` may start at the earliest.
fn not_before(state: &State, job: JobId, run: RunId, now: Now) -> Mono {
    let Some(fire) = state.fire(job, run.group) else { return now.mono };
    let Some(stored) = fire.run(run) else { return now.mono };
    now.mono + launch::backoff_left(fire, stored, now.wall)
}

#[cfg(test)]
mod tests;

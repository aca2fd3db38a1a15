//! The launcher's table of runs: a state machine that uses no processes, clock or socket.
//!
//! The event loop passes commands, output, process events and the time to the table. The table
//! returns [`LauncherEffect`]s for the event loop, and [`LauncherReply`]s for the agent. It creates
//! a reply only when the output buffer has space for it, so that an agent that does not read its
//! replies uses no additional memory. The table removes a run when the agent has acknowledged its
//! end, but never while the run may have a process.

pub(crate) mod ends;
pub(crate) mod slot;
mod stop;
mod validate;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::time::Duration;

use bellwether_base::exec::order::{
    AbnormalEnd, EndCause, LauncherCommand, ListedRun, Process, SpawnOrder, StartFailure,
    StartStage,
};
use bellwether_base::ident::{Instance, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_base::timer::TimerQueue;
use bellwether_sys::signal::FatalSignal;

use crate::protocol::LauncherReply;
use crate::spool::OutputPosition;
use slot::{EndFailure, Failure, LeaderExit, RunSlot, SlotState, Usage};

/// Maximum number of runs in the table, including those whose end is not acknowledged.
pub(super) const RUNS_MAX: usize = 10_000;
/// Maximum number of waiting replies about runs that are not in the table. At this limit, the
/// launcher reads no further commands.
pub(super) const REPLIES_MAX: usize = 1_024;
/// When the table keeps this many bytes of output, each further run keeps only
/// [`TAIL_FLOOR_BYTES`].
pub(super) const TAILS_MAX_BYTES: usize = 2 * 1024 * 1024;
/// How many bytes of output each run may always keep.
pub(super) const TAIL_FLOOR_BYTES: usize = 256;
/// After this time, a child counts as running even if it has not reached its execve(2). The child
/// may hang on a network file system, and the agent must not assume that it has never started.
pub(super) const START_WAIT: Duration = Duration::from_secs(1);

/// How long after the end of a run its output is still read, for the last lines of its helpers.
pub(super) const OUTPUT_WAIT: Duration = Duration::from_secs(2);
/// The time between two attempts to kill the processes that have outlived the leader of a run.
pub(super) const KILL_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// After this time, a call counts as running. Of a shorter one, the agent stores only the end.
const CALL_START_WAIT: Duration = Duration::from_millis(20);
/// The shortest grace period of a call. Its SIGKILL ends the other calls of the caller too.
const CALL_GRACE_MIN: Duration = Duration::from_secs(5);

pub use stop::STOP_GRACE_MAX;

/// Something that the loop must do.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum LauncherEffect {
    /// Start this process. Call [`RunTable::fork_failed`] or [`RunTable::expired`] if it is not
    /// created.
    Spawn(Box<SpawnOrder>),
    /// Send the signal to all processes of this run.
    Signal(RunId, FatalSignal),
    /// Forget the process of this run, which was reaped.
    Release(RunId),
    /// End this process of an earlier launcher, and the others of its run.
    EndOrphan(RunId, Process),
}

/// The table.
#[derive(Debug)]
pub(super) struct RunTable {
    instance: Instance,
    slots: BTreeMap<RunId, RunSlot>,
    timers: TimerQueue<Mono, RunId>,
    effects: VecDeque<LauncherEffect>,
    replies: VecDeque<LauncherReply>,
    /// The runs whose new state the agent must still get.
    changed: BTreeSet<RunId>,
    listing: ListingState,
    /// The number of runs that have not ended.
    alive: usize,
    /// The bytes of output that all slots keep.
    tails_bytes: usize,
    /// Whether the launcher was asked to stop, and has not ended all runs yet.
    pub(super) is_stopping: bool,
    /// The open runs whose other processes must still be ended when the first one has exited.
    pub(super) kills_leftovers: BTreeSet<RunId>,
}

/// The size of the table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct TableSize {
    pub(super) runs: usize,
    /// How many of them have not ended.
    pub(super) alive: usize,
}

/// Returns the process of a run, if it has one.
pub(super) type Identify<'i> = dyn Fn(RunId) -> Option<Process> + 'i;

/// How much of the table the agent has received.
#[derive(Debug)]
enum ListingState {
    /// No agent is connected.
    NoAgent,
    /// The welcome comes next.
    Welcome,
    /// The runs after this one come next.
    After(Option<RunId>),
    /// All runs have been listed. Only changes follow.
    Done,
}

impl RunTable {
    /// An empty table of the launcher `instance`.
    pub(super) fn new(instance: Instance) -> Self {
        Self {
            instance,
            slots: BTreeMap::new(),
            timers: TimerQueue::new(),
            effects: VecDeque::new(),
            replies: VecDeque::new(),
            changed: BTreeSet::new(),
            listing: ListingState::NoAgent,
            alive: 0,
            tails_bytes: 0,
            is_stopping: false,
            kills_leftovers: BTreeSet::new(),
        }
    }

    /// Notes that an agent has connected. The agent gets the whole table.
    pub(super) fn agent_connected(&mut self) {
        self.listing = ListingState::Welcome;
        self.changed.clear();
        self.replies.clear();
    }

    /// Notes that the agent has disconnected. Its runs continue.
    pub(super) fn agent_disconnected(&mut self) {
        self.listing = ListingState::NoAgent;
        self.changed.clear();
        self.replies.clear();
    }

    /// Carries out a command. Call it only while [`RunTable::accepts_commands`] is true.
    pub(super) fn command(&mut self, command: LauncherCommand, now: Now) {
        match command {
            LauncherCommand::Spawn(order) => self.spawn(order, now),
            LauncherCommand::Kill(run) => self.kill(run, now.mono),
            LauncherCommand::Ack(run) => self.acknowledge(run),
            LauncherCommand::KillOrphan(run, process) if !self.has(run) => {
                self.effects.push_back(LauncherEffect::EndOrphan(run, process));
            }
            LauncherCommand::KillOrphan(..) | LauncherCommand::Leftovers(_) => {}
        }
    }

    /// Whether the run is in the table.
    pub(super) fn has(&self, run: RunId) -> bool {
        self.slots.contains_key(&run)
    }

    /// Tells the agent that the order for `run`, which is not in the table, was not carried out.
    pub(super) fn refuse(&mut self, run: RunId) {
        self.replies.push_back(LauncherReply::Refused(run));
    }

    /// Responds to a beat of the agent.
    pub(super) fn beat(&mut self, now: Mono) {
        self.replies.push_back(LauncherReply::Beat(now));
    }

    /// Refuses the order of a [`LauncherEffect::Spawn`], whose deadline has passed before the fork.
    pub(super) fn expired(&mut self, run: RunId) {
        self.ended(run);
        self.slots.remove(&run);
        self.changed.remove(&run);
        self.refuse(run);
    }

    /// Notes that the process for [`LauncherEffect::Spawn`] could not be created. The caller
    /// passes a message about the reason to [`RunTable::output`] before.
    pub(super) fn fork_failed(&mut self, run: RunId, stage: StartStage, errno: i32, now: Now) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        // The agent may have ordered and killed this run in the same turn.
        let is_new = matches!(
            slot.state,
            SlotState::Starting | SlotState::Terminating(_) | SlotState::Killed(_)
        );
        assert!(is_new, "was to be forked");
        let text = slot.tail.take();
        slot.state = SlotState::Failed(StartFailure { stage, errno, at: now.wall }, text);
        self.ended(run);
    }

    /// Notes that the child has executed its program.
    pub(super) fn executed(&mut self, run: RunId) {
        // Report this only if the run is still starting. After [`START_WAIT`] it already counts as
        // running, and it may also be terminating.
        if self.slots.get(&run).is_some_and(|slot| matches!(slot.state, SlotState::Starting)) {
            self.mark_running(run);
        }
    }

    /// Notes that a caller has taken the run.
    pub(super) fn called(&mut self, run: RunId) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        slot.kill_grace = slot.kill_grace.max(CALL_GRACE_MIN);
        let at = slot.started.mono + CALL_START_WAIT;
        self.arm(run, at);
    }

    /// Notes that the child could not execute its program. The child still has to be reaped. The
    /// caller passes a message about the reason to [`RunTable::output`].
    pub(super) fn exec_failed(&mut self, run: RunId, stage: StartStage, errno: i32, now: Now) {
        if let Some(slot) = self.slots.get_mut(&run) {
            slot.failure = Some(Failure::Start(StartFailure { stage, errno, at: now.wall }));
        }
    }

    /// Notes that the launcher may not send a signal to any process of the run. Returns whether
    /// this is new.
    pub(super) fn signal_refused(&mut self, run: RunId, errno: i32, now: Now) -> bool {
        let Some(slot) = self.slots.get_mut(&run) else { return false };
        if slot.is_over() {
            return false;
        }
        let was_refused = slot.failure.is_some_and(Failure::is_refused_signal);
        let how = AbnormalEnd::SignalRefused(errno);
        slot.failure = Some(Failure::End(EndFailure { how, at: now.wall }));
        !was_refused
    }

    /// Tells the agent, if one is connected, that the launcher may not end the run.
    pub(super) fn report_resisting(&mut self, run: RunId, errno: i32) {
        if matches!(self.listing, ListingState::Done) {
            self.replies.push_back(LauncherReply::Resists(run, errno));
        }
    }

    /// Tells the agent, if one is connected, that no process of an orphaned run is left.
    pub(super) fn orphan_ended(&mut self, run: RunId) {
        if !matches!(self.listing, ListingState::NoAgent | ListingState::Welcome) {
            self.replies.push_back(LauncherReply::OrphanEnded(run));
        }
    }

    /// Notes that the run had succeeded before the launcher began to end it, if it has.
    pub(super) fn mark_succeeded(&mut self, run: RunId) {
        if let Some(slot) = self.slots.get_mut(&run)
            && matches!(slot.state, SlotState::Terminating(_) | SlotState::Killed(_))
        {
            slot.state = SlotState::Running;
            slot.deadline = None;
            slot.failure = None;
        }
    }

    /// Notes what has gone wrong with the run, unless it is being ended anyway. At its
    /// own limit on memory, all its processes are killed.
    pub(super) fn mark_abnormal_end(&mut self, run: RunId, how: AbnormalEnd, now: Now) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        if !matches!(slot.state, SlotState::Starting | SlotState::Running) {
            return;
        }
        slot.failure = Some(Failure::End(EndFailure { how, at: now.wall }));
        if how == AbnormalEnd::MemoryLimit {
            slot.state = SlotState::Killed(EndCause::Own);
            slot.deadline = None;
            self.effects.push_back(LauncherEffect::Signal(run, FatalSignal::Kill));
        }
    }

    /// Adds output of the run, and returns where it belongs in the spool. `None` if this output no
    /// longer belongs to the run.
    pub(super) fn output(&mut self, run: RunId, bytes: &[u8]) -> Option<OutputPosition> {
        let slot = self.slots.get_mut(&run)?;
        if slot.is_over() {
            return None;
        }
        let position = OutputPosition { offset: slot.tail.total_bytes(), limit: slot.output_limit };
        let other_tails_bytes = self.tails_bytes - slot.tail.len();
        let room = TAILS_MAX_BYTES.saturating_sub(other_tails_bytes).max(TAIL_FLOOR_BYTES);
        slot.tail.push(bytes, room);
        self.tails_bytes = other_tails_bytes + slot.tail.len();
        Some(position)
    }

    /// Whether the run has ended, and the agent gets its whole output with the end.
    pub(super) fn reports_whole_output(&self, run: RunId) -> bool {
        let Some(slot) = self.slots.get(&run) else { return false };
        let SlotState::Ended(exit, _) = &slot.state else { return false };
        exit.output_bytes == exit.tail.len() as u64
    }

    /// Whether [`RunTable::handle_timeout`] ends the run at `now` although its output is still
    /// open.
    pub(super) fn stops_reading(&self, run: RunId, now: Mono) -> bool {
        let Some(slot) = self.slots.get(&run) else { return false };
        matches!(slot.state, SlotState::Draining(..))
            && slot.deadline.is_some_and(|at| at <= now)
            && !self.kills_leftovers.contains(&run)
    }

    /// Notes the end of the run's output: no process can write to it any more.
    pub(super) fn output_ended(&mut self, run: RunId, now: Mono) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        slot.has_writer = false;
        if let SlotState::Draining(cause, end, ended_at) = slot.state {
            self.finish(run, cause, end, ended_at, now);
        }
    }

    /// Notes that the leader of the run was reaped. Before this call, the caller must pass all
    /// output that has arrived to [`RunTable::output`]. A run that is being ended stays open until
    /// [`RunTable::all_gone`].
    pub(super) fn reaped(&mut self, run: RunId, end: LeaderExit, now: Now) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        match slot.state {
            SlotState::Starting | SlotState::Running => self.drain(run, EndCause::Own, end, now),
            // The deadline of the grace period stays the same.
            SlotState::Terminating(cause) => slot.state = SlotState::Lingering(cause, end),
            SlotState::Killed(cause) => {
                slot.state = SlotState::Lingering(cause, end);
                self.arm(run, now.mono + KILL_RETRY_INTERVAL);
            }
            SlotState::Lingering(..)
            | SlotState::Draining(..)
            | SlotState::Ended(..)
            | SlotState::Failed(..) => unreachable!("a process is reaped once"),
        }
    }

    /// Notes that no process of the run is left, and what they have used together.
    pub(super) fn all_gone(&mut self, run: RunId, usage: Usage, now: Now) {
        let Some(slot) = self.slots.get(&run) else { return };
        if let SlotState::Lingering(cause, end) = slot.state {
            self.drain(run, cause, end.with_usage(usage), now);
        }
    }

    /// When [`RunTable::handle_timeout`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        self.timers.next_deadline()
    }

    /// Carries out everything that is due at `now`.
    pub(super) fn handle_timeout(&mut self, now: Now) {
        while let Some((deadline, run)) = self.timers.pop_due(now.mono) {
            let Some(slot) = self.slots.get_mut(&run) else { continue };
            // The deadline may have changed since this timer was set.
            if slot.deadline == Some(deadline) {
                slot.deadline = None;
                self.deadline_passed(run, now);
            }
        }
    }

    /// Lets the grace period of a run begin again, because its SIGTERM has not been sent yet. A
    /// launcher that stops keeps its own deadlines.
    pub(super) fn restart_grace(&mut self, run: RunId, now: Mono) {
        let Some(slot) = self.slots.get(&run) else { return };
        let is_waiting = matches!(slot.state, SlotState::Terminating(_) | SlotState::Lingering(..));
        if is_waiting && !slot.kill_grace.is_zero() && !self.is_stopping {
            self.arm(run, now + slot.kill_grace);
        }
    }

    /// The next effect. After every call of another method, call this until it returns `None`.
    pub(super) fn poll_effect(&mut self) -> Option<LauncherEffect> {
        self.effects.pop_front()
    }

    /// The next reply to the agent. Call this while the output buffer has space for a reply.
    /// `identify` is called only once for each run, and only when the run is reported as running:
    /// the call takes half as long as a fork, and many runs end before they are reported.
    pub(super) fn poll_reply(&mut self, identify: &Identify<'_>) -> Option<LauncherReply> {
        match self.listing {
            ListingState::NoAgent => None,
            ListingState::Welcome => {
                self.listing = ListingState::After(None);
                Some(LauncherReply::Welcome(self.instance))
            }
            ListingState::After(last) => Some(self.list_after(last, identify)),
            ListingState::Done if self.replies.is_empty() => self.next_change(identify),
            ListingState::Done => self.replies.pop_front(),
        }
    }

    /// Whether [`RunTable::poll_reply`] may return another reply.
    pub(super) fn has_replies(&self) -> bool {
        match self.listing {
            ListingState::NoAgent => false,
            ListingState::Welcome | ListingState::After(_) => true,
            ListingState::Done => !self.replies.is_empty() || !self.changed.is_empty(),
        }
    }

    /// Whether another command may be carried out, because few replies are waiting.
    pub(super) fn accepts_commands(&self) -> bool {
        self.replies.len() < REPLIES_MAX
    }

    /// Whether there are no runs: all have ended, and the agent has acknowledged that.
    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// How many runs are in the table, and how many of them have not ended.
    pub(super) fn counts(&self) -> TableSize {
        TableSize { runs: self.slots.len(), alive: self.alive }
    }

    fn spawn(&mut self, order: SpawnOrder, now: Now) {
        let run = order.run;
        let refused = |errno| {
            let failure = StartFailure { stage: StartStage::Refused, errno, at: now.wall };
            LauncherReply::Run(run, ListedRun::Failed(failure))
        };
        if order.instance != self.instance {
            self.refuse(run);
        } else if self.slots.contains_key(&run) {
            self.announce(run);
        } else if !validate::is_valid(&order) {
            // A refused run is not kept. If it is ordered again, it is refused again.
            self.replies.push_back(refused(0));
        } else if self.slots.len() >= RUNS_MAX {
            self.replies.push_back(refused(bellwether_sys::EAGAIN));
        } else {
            self.slots.insert(run, RunSlot::new(&order, now));
            self.alive += 1;
            if order.extras.kills_leftovers {
                self.kills_leftovers.insert(run);
            }
            self.arm(run, now.mono + START_WAIT);
            self.effects.push_back(LauncherEffect::Spawn(Box::new(order)));
        }
    }

    fn kill(&mut self, run: RunId, now: Mono) {
        let Some(slot) = self.slots.get(&run) else { return };
        // If the run is already terminating, keep the first cause.
        if matches!(slot.state, SlotState::Starting | SlotState::Running) {
            self.terminate(run, EndCause::Killed, now);
        }
    }

    fn acknowledge(&mut self, run: RunId) {
        let Some(slot) = self.slots.get(&run) else { return };
        // Never remove a run that has a process, even if the agent requests it.
        if !slot.is_over() {
            return;
        }
        self.tails_bytes -= slot.kept_bytes();
        self.slots.remove(&run);
        self.changed.remove(&run);
    }

    fn deadline_passed(&mut self, run: RunId, now: Now) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        match slot.state {
            SlotState::Starting => self.mark_running(run),
            SlotState::Running => self.terminate(run, EndCause::TimedOut, now.mono),
            SlotState::Terminating(cause) => {
                slot.state = SlotState::Killed(cause);
                self.effects.push_back(LauncherEffect::Signal(run, FatalSignal::Kill));
            }
            // Some of the processes may resist.
            SlotState::Lingering(..) => {
                self.effects.push_back(LauncherEffect::Signal(run, FatalSignal::Kill));
                self.arm(run, now.mono + KILL_RETRY_INTERVAL);
            }
            SlotState::Draining(cause, end, ended_at) => {
                self.finish(run, cause, end, ended_at, now.mono);
            }
            SlotState::Killed(_) | SlotState::Ended(..) | SlotState::Failed(..) => {
                unreachable!("has no deadline")
            }
        }
    }

    fn mark_running(&mut self, run: RunId) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        slot.state = SlotState::Running;
        slot.is_reported = true;
        slot.deadline = None;
        if let Some(timeout) = slot.timeout {
            let at = slot.started.mono + timeout;
            self.arm(run, at);
        }
        self.announce(run);
    }

    fn terminate(&mut self, run: RunId, cause: EndCause, now: Mono) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        slot.state = SlotState::Terminating(cause);
        self.kills_leftovers.remove(&run);
        let at = now + slot.kill_grace;
        self.effects.push_back(LauncherEffect::Signal(run, FatalSignal::Terminate));
        self.arm(run, at);
    }

    /// Ends the run at once if nothing can write to its output any more, and otherwise a moment
    /// later.
    fn drain(&mut self, run: RunId, cause: EndCause, end: LeaderExit, now: Now) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        if slot.has_writer {
            slot.state = SlotState::Draining(cause, end, now);
            self.arm(run, now.mono + OUTPUT_WAIT);
        } else {
            self.finish(run, cause, end, now, now.mono);
        }
    }

    /// Ends the run, whose leader has ended at `ended_at`. If its leftover processes must be ended,
    /// it lingers until they are gone.
    fn finish(&mut self, run: RunId, cause: EndCause, end: LeaderExit, ended_at: Now, now: Mono) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        let has_started = !matches!(slot.failure, Some(Failure::Start(_)));
        if has_started && self.kills_leftovers.contains(&run) {
            self.terminate(run, cause, now);
            if let Some(slot) = self.slots.get_mut(&run) {
                slot.state = SlotState::Lingering(cause, end);
            }
            return;
        }
        slot.finish(cause, end, ended_at);
        self.effects.push_back(LauncherEffect::Release(run));
        self.ended(run);
    }

    fn ended(&mut self, run: RunId) {
        if let Some(slot) = self.slots.get_mut(&run) {
            slot.deadline = None;
        }
        self.alive -= 1;
        self.kills_leftovers.remove(&run);
        self.announce(run);
    }

    fn arm(&mut self, run: RunId, at: Mono) {
        let Some(slot) = self.slots.get_mut(&run) else { return };
        slot.deadline = Some(at);
        self.timers.arm(at, run);
        // Short runs with long timeouts leave unused timers behind. Remove these timers when they
        // are the majority.
        if self.timers.len() > 2 * self.alive + 64 {
            self.timers.clear();
            for (&run, slot) in &self.slots {
                if let Some(deadline) = slot.deadline {
                    self.timers.arm(deadline, run);
                }
            }
        }
    }

    /// Reports a change of this run to the agent, unless the list of all runs has not reached this
    /// run yet.
    fn announce(&mut self, run: RunId) {
        let is_listed = match self.listing {
            ListingState::NoAgent | ListingState::Welcome | ListingState::After(None) => false,
            ListingState::After(Some(last)) => run <= last,
            ListingState::Done => true,
        };
        if is_listed {
            self.changed.insert(run);
        }
    }

    fn list_after(&mut self, last: Option<RunId>, identify: &Identify<'_>) -> LauncherReply {
        let start = last.map_or(Bound::Unbounded, Bound::Excluded);
        let Some((&run, slot)) = self.slots.range_mut((start, Bound::Unbounded)).next() else {
            self.listing = ListingState::Done;
            return LauncherReply::ListedAll;
        };
        self.listing = ListingState::After(Some(run));
        match slot.report(|| identify(run)) {
            Some(listed) => LauncherReply::Listed(run, listed),
            // The run has no process yet, so continue with the next run.
            None => self.list_after(Some(run), identify),
        }
    }

    fn next_change(&mut self, identify: &Identify<'_>) -> Option<LauncherReply> {
        let run = self.changed.pop_first()?;
        let slot = self.slots.get_mut(&run)?;
        // A starting run is reported only when it is running.
        if matches!(slot.state, SlotState::Starting) {
            return None;
        }
        let listed = slot.report(|| identify(run))?;
        Some(LauncherReply::Run(run, listed))
    }
}

#[cfg(test)]
mod tests;

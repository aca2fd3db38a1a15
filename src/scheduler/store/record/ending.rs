//! How a run has ended, and why.

use bellwether_base::exec::order::{AbnormalEnd, StartStage};
use bellwether_base::exec::unit::UnitFailure;
use bellwether_base::time::Wall;

use super::condition::Impairment;
use super::failure::ProcessFailure;
use super::hindrance::Hindrance;
use super::step::ParentResult;

/// How a run ended, without its output.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ending {
    /// The final state.
    pub end: FinalState,
    /// The reason, if the final state alone does not explain the end.
    pub reason: Option<Reason>,
    /// The exit code of the process.
    pub exit_code: Option<i32>,
    /// The status of the response that has decided the exit code of an HTTP job.
    pub http_status: Option<u16>,
    /// The signal that ended the process.
    pub signal: Option<i32>,
    /// When the run started, or may have. If it never did, when its end was decided.
    pub started: Wall,
    /// When the run ended, or when its end was decided.
    pub finished: Wall,
    /// How long the run took, in milliseconds.
    pub duration_ms: u64,
    /// Processor time, in milliseconds.
    pub cpu_ms: u64,
    /// Maximum resident set size, in bytes.
    pub max_rss_bytes: u64,
    /// Total size of the output, in bytes.
    pub output_bytes: u64,
}

/// The final state of a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FinalState {
    /// The process exited with one of the `success_codes` of its job.
    Succeeded,
    /// The process exited with another code, was ended by a signal, or could not be started.
    Failed,
    /// The run was ended on request.
    Killed,
    /// The run exceeded its timeout.
    TimedOut,
    /// A node accepted the run, but its result can't be determined.
    Lost,
    /// The run was deliberately not started, or has had nothing to do.
    Skipped,
    /// The run never started because its deadline passed or no node was available.
    Missed,
}

/// The reason for the end of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// The process could not be started within the start deadline.
    DeadlinePassed,
    /// Another run of the job was open. In the journal, this is the end of a run that was queued
    /// for too long; it has no effect on a run whose turn has come.
    Overlap,
    /// The process could not be started, or its end was abnormal. The run has no exit status.
    Process(ProcessFailure),
    /// The launcher process that ran the job is gone.
    LauncherGone,
    /// The launcher's process table does not match the runs log.
    Untraceable,
    /// The node has a new data directory, which has no record of the run.
    StoreReplaced,
    /// The node could not be reached within the start deadline, and no start order was sent.
    Unreachable,
    /// The job was deleted before this attempt.
    JobDeleted,
    /// The run was cancelled before it started.
    Killed,
    /// The node could not be reached, and an operator gave up waiting for it.
    Forgotten,
    /// The node was removed from the registry.
    NodeRemoved,
    /// A later run of the job has replaced it. Only the state has this reason, not the journal.
    Replaced,
    /// The processes of the run have reached its `limits.total_memory`, and were killed.
    MemoryLimit,
    /// The kernel has killed a process of the run, because the machine or the service had no
    /// memory.
    OutOfMemory,
    /// The run did not get its lock. In the journal, this has no effect on a run that has got it.
    Lock(LockMiss),
    /// The run was wanted on a node that is drained. Only the state has this reason.
    Drained,
    /// The start deadline passed while the node was unable to start runs.
    Unable(Impairment),
    /// The process exited with one of the `skip_codes` of its job.
    SkipCode,
    /// systemd has not started the unit, because a condition of it is false.
    ConditionFalse,
    /// The unit was active already.
    AlreadyActive,
    /// The job was disabled, or the cluster paused, while the run waited for its offset. Only the
    /// state has this reason.
    Suspended,
    /// The run could not start, although no setting leaves it out on purpose. In the journal, this
    /// is like [`Reason::Overlap`].
    Hindered(Hindrance),
    /// The unit has not succeeded, and its exit status does not tell why.
    Unit(UnitFailure),
    /// The start deadline passed while the node was at this `max-running`.
    FullNode(u16),
    /// The node was away, and is a transient worker. Only the state has this reason.
    Transient,
    /// The response has a status that `finalCode` lists, so the run is not retried.
    FinalStatus,
    /// The callback has waited for its `lock_timeout` while its receiver was at `max-callbacks`.
    FullReceiver,
    /// The `expires_at` of the callback passed before this retry could start.
    Expired,
    /// A rerun has taken the place of this retry. Only the state has this reason.
    Rerun,
    /// The node has got no connection for this call, so a further attempt follows, and uses up
    /// none of the `retries`.
    Unsent,
    /// The job was edited, and its new definition does not allow this run.
    Edited,
    /// This result of the parent job, or of a job above it, does not start the run. Only the state
    /// has this reason.
    Parent(ParentResult),
}

/// Why a run did not get its lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LockMiss {
    /// It has waited for its `lock_timeout`.
    Timeout,
    /// Too many runs were waiting already.
    QueueFull,
}

impl Reason {
    /// Whether a process was killed for lack of memory.
    pub fn is_memory(self) -> bool {
        matches!(self, Self::MemoryLimit | Self::OutOfMemory)
    }

    /// Whether a run with this reason also has an exit status and output, which the reason
    /// explains.
    pub(crate) fn explains_status(self) -> bool {
        self.is_memory() || matches!(self, Self::Unit(_) | Self::FinalStatus | Self::Unsent)
    }

    /// The reason of a run whose start has failed at `stage`, with this errno(3).
    pub fn start_failed(stage: StartStage, errno: i32) -> Self {
        Self::Process(ProcessFailure::Start { stage, errno })
    }

    /// The reason of a run that has ended as `how` says, without an exit status.
    pub fn abnormal_end(how: AbnormalEnd) -> Self {
        Self::Process(ProcessFailure::End(how))
    }
}

impl Ending {
    /// Whether a later run has replaced this one, so that it is neither a success nor an error.
    pub fn is_replaced(&self) -> bool {
        self.end == FinalState::Killed && self.reason == Some(Reason::Replaced)
    }

    /// Whether a user has killed the run.
    pub fn is_killed_on_request(&self) -> bool {
        self.end == FinalState::Killed && !self.is_replaced() && !self.is_interrupted()
    }

    /// Whether there was nothing to do on the node of the run. Such a run is `skipped`, and leaves
    /// no work undone.
    pub fn is_idle(&self) -> bool {
        self.end == FinalState::Skipped
            && matches!(
                self.reason,
                Some(
                    Reason::SkipCode
                        | Reason::ConditionFalse
                        | Reason::Transient
                        | Reason::Parent(
                            ParentResult::Absent | ParentResult::Idle | ParentResult::Succeeded
                        )
                )
            )
    }

    /// The result of the parent job that has kept the run from starting.
    pub fn parent_result(&self) -> Option<ParentResult> {
        match self.reason {
            Some(Reason::Parent(result)) => Some(result),
            _ => None,
        }
    }

    /// The end of a run that this `result` of its parent does not start.
    pub(crate) fn after_parent(result: ParentResult, at: Wall) -> Self {
        Self::decided(FinalState::Skipped, Reason::Parent(result), at)
    }

    /// Whether the run has succeeded, or has had nothing to do.
    pub fn is_done(&self) -> bool {
        self.end == FinalState::Succeeded || self.is_idle()
    }

    /// Whether the node of the run may have started it, if only to find nothing to do.
    pub fn was_tried(&self) -> bool {
        self.end.may_have_started() || self.is_idle()
    }

    /// Whether a process may have started, and the run counts against its job.
    pub fn is_error(&self) -> bool {
        self.end.may_have_started() && self.end != FinalState::Succeeded && !self.is_replaced()
    }

    /// Whether the launcher has ended the run because it was stopped, as at a shutdown.
    pub(crate) fn is_interrupted(&self) -> bool {
        let stopped = Reason::abnormal_end(AbnormalEnd::LauncherStopped);
        self.reason == Some(stopped) || self.is_shutdown()
    }

    /// Whether the run was ended because its host was shut down.
    pub fn is_shutdown(&self) -> bool {
        self.reason == Some(Reason::abnormal_end(AbnormalEnd::Shutdown))
    }

    /// Whether the host went down without a shutdown, as at a power failure.
    pub fn is_lost_in_reboot(&self) -> bool {
        self.end == FinalState::Lost && self.is_shutdown()
    }

    /// The exit code that decides whether the run has succeeded. `None` if there is none, or if the
    /// run was killed, has timed out or is lost.
    pub fn own_exit_code(&self) -> Option<i32> {
        let has_exited = matches!(self.end, FinalState::Succeeded | FinalState::Failed);
        if has_exited { self.exit_code } else { None }
    }

    /// The end of a run that was decided at `at` without any measurements.
    pub fn decided(end: FinalState, reason: Reason, at: Wall) -> Self {
        Self {
            end,
            reason: Some(reason),
            exit_code: None,
            http_status: None,
            signal: None,
            started: at,
            finished: at,
            duration_ms: 0,
            cpu_ms: 0,
            max_rss_bytes: 0,
            output_bytes: 0,
        }
    }
}

impl FinalState {
    /// Whether a node has seen the run end, and so has measured it.
    pub fn is_measured(self) -> bool {
        self.may_have_started() && self != Self::Lost
    }

    /// Whether the run may have started its work.
    pub fn may_have_started(self) -> bool {
        match self {
            Self::Succeeded | Self::Failed | Self::Killed | Self::TimedOut | Self::Lost => true,
            Self::Skipped | Self::Missed => false,
        }
    }
}

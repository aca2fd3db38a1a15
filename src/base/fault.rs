//! Injected faults, one for each rule that the safety of a cluster depends on.
//!
//! A test can switch one on. The simulation must then fail; if it does not, the simulation is too
//! weak. In the released program [`is_injected`] is a constant and costs nothing.

/// A rule that is broken on purpose.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum InjectedFault {
    /// The number of a node decides elections, not its journal.
    PlainBully,
    /// Journals are compared by their length, not by the epoch of the last record first.
    IndexOnly,
    /// A majority of the nodes that seem alive elects leaders and commits records.
    GossipQuorum,
    /// Records of an earlier epoch are committed by counting copies.
    OldEpochCount,
    /// A follower acknowledges records that are not on its disk yet.
    AckBeforeFsync,
    /// A leader or candidate counts itself before its disk has answered.
    SelfBeforeFsync,
    /// A vote is sent before the promise is on disk.
    VoteBeforeFsync,
    /// Promises are not written to disk.
    NoPromiseDisk,
    /// Two candidates get a vote in the same epoch.
    VoteTwice,
    /// The promised epoch is taken for the epoch of the last record.
    EpochMarkerAheadOfLog,
    /// A node still obeys a leader with a lower epoch.
    NoFence,
    /// A node supports a candidate with a higher epoch although a leader is alive.
    StickyVoid,
    /// A short append message truncates a longer journal that agrees with it.
    TruncOnShort,
    /// A disk write that was completed before a truncation counts after it.
    StaleCompletion,
    /// A second change of voters begins before the first is committed.
    TwoConfigChanges,
    /// A leader answers a read without asking whether it still leads.
    ReadWithoutRound,
    /// A datagram is accepted each time that it arrives.
    ReplayWindowOff,
    /// Records are written in the newest schema that the leader reads, whoever else reads them.
    NewestSchema,
    /// A run is ordered before its claim is committed.
    StartBeforeCommit,
    /// A process is started before the accepted order is on disk.
    AcceptedNotFsynced,
    /// An order that arrives twice starts two processes.
    NoWorkerDedup,
    /// A node obeys an order from a leader whose epoch is over.
    LowEpochObeyed,
    /// A new leader continues from the current time, not from where the last one stopped.
    ResumeFromNow,
    /// A change of the schedule does not move the mark up to which a job is decided.
    MarkNotResetOnEdit,
    /// Only the first target of a claim is ordered.
    SecondTargetRefused,
    /// After the clock is set back a little, due times are decided again.
    BackStepRefires,
    /// After the clock was far ahead once, nothing is due until that time.
    FutureClockBlocks,
    /// A run whose outcome is unknown is started again.
    LostIsRetried,
    /// A new leader forgets the retries that are due.
    RetryLostOnFailover,
    /// A new leader forgets the jobs that are due because their parent succeeded.
    ChildLostOnFailover,
    /// A new leader forgets which runs are to be killed.
    KillLostOnFailover,
    /// What would have been due during a pause is caught up after it.
    PauseIsOwed,
    /// Due times are skipped without a record.
    SkipWithoutRecord,
    /// A target that cannot be reached at once is given up.
    NoSessionMeansSkip,
    /// A run that may have started is recorded as missed.
    MissedWrittenForStarted,
    /// A snapshot leaves out the open runs.
    SnapshotWithoutOpenRuns,
    /// The effect of a record depends on the clock of the node that applies it.
    ApplyReadsClock,
    /// A server whose disk was wiped is taken for the old one.
    WipedSameId,
    /// A server whose disk was restored from an older copy is taken for the current one.
    RolledBackDisk,
    /// A recovered cluster catches up the due times that the lost majority may have run.
    RecoveryCatchesUp,
    /// A retry starts without the lock of its job.
    RetrySkipsLock,
    /// A free lock is not given to the run that waits for it.
    LockWaiterForgotten,
    /// A failed attempt counts as a result once its fire has ended, although it was retried.
    RetriedIsForgotten,
    /// A run that has no process counts as running since its claim.
    UnstartedRunIsLong,
    /// A skipped due time still counts as missed after its rerun.
    RerunLeavesMiss,
    /// A run moves to another node while the first one still has its order.
    MoveWithoutWithdrawal,
    /// An order stays valid until the start deadline, however long its node has been silent.
    OrderOutlivesLease,
    /// A node does not report that it cannot start runs.
    ImpairmentIsHidden,
    /// Whatever `concurrency` refuses is skipped, even without a waiver.
    OverlapHidesMiss,
    /// A node that returns does not catch up what it has missed.
    ReturnCatchesNothingUp,
    /// Caught-up due times and the children of reruns do not wait for their turn.
    OwedWorkIsSkipped,
    /// A run with other values of the parameters takes the place of scheduled work.
    OtherWorkDisplaces,
    /// A clock that is set right again makes decided due times overdue.
    CorrectedClockRepeats,
    /// The original of a rerun is guessed from its second.
    RerunIsGuessed,
    /// The rerun of an older due time ends an incident.
    OldRerunEndsIncident,
    /// A success with other values of the parameters ends an incident.
    OtherValuesEndIncident,
    /// A success on another node ends the incident of a node.
    OtherNodeEndsIncident,
    /// One success ends all misses, even under `catchup = all`.
    SuccessEndsOwedMisses,
    /// A run with nothing to do ends a failure.
    SkipCodeEndsFailure,
    /// The incidents of a removed node stay open.
    IncidentOutlivesNode,
    /// A returning node catches up acknowledged work.
    AcknowledgedIsCaughtUp,
    /// A job is late for acknowledged work.
    AcknowledgedIsLate,
    /// A job is late while its process is alive and not long.
    LiveRunIsLate,
    /// A new leader calls a job late before it has heard its nodes.
    LeaderJudgesUnheard,
    /// A node that restarts in a loop gets a new grace period each time.
    EachStopRenewsGrace,
    /// The share of a transient worker that is away is missed.
    TransientShareIsOwed,
    /// A miss that an announced absence has caused is never notified.
    GraceNeverEnds,
    /// A job for each node leaves out a node during a drain with an end.
    TimedDrainIsWaived,
    /// A success on the other nodes ends the incident of a drained one.
    DrainedNodeRecovers,
    /// The failure of a node stays open after its work has moved to another one.
    MovedWorkStaysFailed,
    /// An incident no longer matches its values when a default has changed.
    NewDefaultIsOtherWork,
    /// The acknowledgement for one node covers the same due times of the others.
    AckCoversOtherNodes,
    /// An acknowledgement also covers the due times between its incidents.
    AckJoinsIncidents,
    /// Nobody hears of a node that begins to fail while the alert of its job is open.
    FurtherNodeIsSilent,
    /// A lost run is notified although it is retried.
    RetriedLossIsSent,
    /// A job is late for the work of a removed node.
    RemovedWorkIsLate,
    /// The catch-up of any node holds back the misses of the others.
    AnyCatchupHoldsMiss,
    /// A rerun is recommended without asking whether it would start.
    RemedyIsUnchecked,
    /// A waiting run is ordered before its release is committed.
    OrderBeforeRelease,
    /// A move opens a run that waits for its release.
    MoveReleases,
    /// A callback is given up for its long wait after its release.
    WaitOutlivesRelease,
    /// A call stays on its node, however many calls hang there.
    CallsFollowBusyNode,
    /// A call for which its node gets no connection is tried nowhere else.
    UnsentCallFails,
    /// A call without a response is taken for one that has sent nothing.
    SentCallIsRepeated,
    /// The call of a dead node stays open for its start deadline.
    CallAwaitsDeadline,
    /// A rerun replaces retries whose work it cannot start.
    RerunHidesRetry,
    /// A rerun of undone work repeats what was done meanwhile.
    RerunRepeatsDoneWork,
    /// A retry keeps the definition of its first attempt.
    RetryIgnoresEdit,
    /// The waiting runs of a disabled job start.
    DisabledJobGoesOn,
    /// A waiting retry stays, whichever run is claimed.
    RetryKeepsPlace,
    /// A newer run cancels a retry that is released already.
    CancelAfterRelease,
    /// A one-off job keeps its retry when it is moved.
    MoveKeepsRetry,
    /// A rerun applies although the retry that it was to replace is released.
    RerunOutlivesRelease,
    /// A callback is ordered without asking whether its job still exists.
    DeletedCallIsOrdered,
    /// A child starts on no node until its parent has ended on all.
    ChildWaitsForAllNodes,
    /// Each node of a parent gives its child another fire.
    ChildFollowsTwice,
    /// A failed attempt counts for the children although a retry follows.
    FailureBeforeLastRetry,
    /// A node of a roll gives up its turn while it is retried.
    RetryFreesTurn,
    /// Each roll of a job counts only its own nodes.
    TurnsPerFire,
    /// A roll goes on after a failure.
    RollIgnoresFailure,
    /// The due times in a pause are dropped although nobody has asked to skip them.
    PauseDropsWork,
    /// The launcher forgets the end of a run before that is on the disk of its node.
    EndAckedBeforeFsync,
    /// The padding of a log is taken for a torn group.
    PaddingIsTorn,
    /// Zeros pass for padding although they go on into another block.
    AnyZerosArePadding,
    /// The rest of the last block passes for padding although it is not all zeros.
    RestOfBlockIsPadding,
    /// The padding after an open group is taken for a torn record.
    PaddingTearsOpenGroup,
    /// The padding after a torn group is taken for a later write.
    PaddingProvesLaterWrite,
    /// The padding counts toward the length of a torn group.
    PaddingLengthensTear,
}

/// Whether this build has the hooks for tests, which cost time.
pub const HAS_HOOKS: bool = cfg!(any(test, feature = "testing"));

#[cfg(not(any(test, feature = "testing")))]
pub use off::{clock, is_injected};
#[cfg(any(test, feature = "testing"))]
pub use on::{Injection, clock, is_injected};

#[cfg(not(any(test, feature = "testing")))]
mod off {
    use super::InjectedFault;

    /// Whether the fault is injected: never, outside tests.
    #[inline(always)]
    pub const fn is_injected(_: InjectedFault) -> bool {
        false
    }

    /// The clock for [`InjectedFault::ApplyReadsClock`].
    #[inline(always)]
    pub const fn clock() -> i64 {
        0
    }
}

#[cfg(any(test, feature = "testing"))]
mod on {
    use super::InjectedFault;
    use std::cell::Cell;

    thread_local! {
        static INJECTED: Cell<Option<InjectedFault>> = const { Cell::new(None) };
        static CLOCK: Cell<i64> = const { Cell::new(0) };
    }

    /// Whether the fault is injected in this thread.
    pub fn is_injected(fault: InjectedFault) -> bool {
        INJECTED.with(|injected| injected.get() == Some(fault))
    }

    /// A clock that shows a different time at each call.
    pub fn clock() -> i64 {
        CLOCK.with(|clock| {
            clock.set(clock.get() + 1);
            clock.get()
        })
    }

    /// Injects a fault in this thread until it is dropped.
    pub struct Injection;

    impl Injection {
        /// Injects `fault`, if there is one.
        pub fn new(fault: Option<InjectedFault>) -> Self {
            INJECTED.with(|injected| injected.set(fault));
            Self
        }
    }

    impl Drop for Injection {
        fn drop(&mut self) {
            INJECTED.with(|injected| injected.set(None));
        }
    }
}

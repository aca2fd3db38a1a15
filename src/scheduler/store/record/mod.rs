//! The records of the replicated journal. Each kind of record is one kind of change to the state.
//!
//! The leader writes the records. Each carries everything that is needed to apply it.
//!
//! `codec` has their byte format, and `change` says what an applied record has done.

pub(super) mod added;
pub(super) mod change;
pub(super) mod codec;
pub(super) mod condition;
mod ending;
pub(super) mod failure;
pub(super) mod hindrance;
pub(super) mod inputs;
pub(super) mod problem;
pub(super) mod report;
pub(super) mod step;

use bellwether_base::ident::{
    Boot, ClusterId, Digest, Epoch, Index, JobId, NodeId, RunId, StoreId,
};
use bellwether_base::time::{Second, Wall};
use bellwether_job::Counts;

use super::backup_name::{BackupName, SettledBackups};
use super::idempotency::RequestKey;
use super::interruptions::Interruption;
use super::jobs::facts::{Facts, JobTiming};
use super::jobs::silences::Silence;
use super::notifications::NotificationChanges;
use condition::{Condition, Impairment};
use hindrance::Hindrance;
use inputs::Inputs;
use problem::{Finding, StandingProblem};

pub use ending::{Ending, FinalState, LockMiss, Reason};

/// Maximum number of nodes that one claim targets.
pub const TARGETS_MAX: usize = 1_024;
/// Maximum number of jobs in one [`SetBack`] record.
pub const SET_BACK_MAX: usize = 10_000;

/// A committed record with its index, epoch, time and author.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// Index of the record in the journal.
    pub index: Index,
    /// Epoch of the leader that wrote the record.
    pub epoch: Epoch,
    /// The leader's wall clock when it wrote the record.
    pub wall: Wall,
    /// The author of the change: a user's name and role, or a component such as `scheduler` or
    /// `node`.
    pub actor: String,
    /// The change itself.
    pub record: Record,
}

/// A change to the replicated state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Record {
    /// The first record of an epoch.
    EpochStart {
        /// The leader of the epoch.
        leader: NodeId,
    },
    /// The servers of the cluster changed. The first record of a journal is of this kind.
    Config(Servers),
    /// A node registered, or its registration changed.
    Node(Member),
    /// A job was created or replaced.
    JobPut(JobPut),
    /// A job got an earlier definition again.
    Rollback(Box<Rollback>),
    /// A job was deleted. Its open runs continue unless `kill` is set.
    JobDelete {
        /// The deleted job.
        job: JobId,
        /// Whether to end the open runs of the job.
        kill: bool,
    },
    /// A fire was decided, so its runs may start.
    Claim(Claim),
    /// A run ended, or will never start.
    Finished(Finished),
    /// Due times were skipped.
    Skip(Skip),
    /// The clock was set back by more than a daylight-saving change. In every job, a
    /// `decided_until` that is later than `to` is lowered to it.
    ClockCorrected {
        /// The current time after the correction.
        to: Second,
    },
    /// The clock was set back by no more than a daylight-saving change.
    ClockSetBack(SetBack),
    /// A change that a client requested with an idempotency key. Its response is stored with the
    /// key.
    Keyed(Box<KeyedRecord>),
    /// Every server takes a snapshot of the state after this record.
    Checkpoint {
        /// Index of the previous checkpoint, and the SHA-256 of the leader's snapshot there. A
        /// server whose own snapshot has a different hash has diverged and must stop.
        previous: Option<(Index, Digest)>,
    },
    /// One job of a restore, staged until the restore is committed.
    RestorePart(Box<RestorePart>),
    /// A restore is committed or discarded.
    RestoreCommit(RestoreCommit),
    /// A failed run is retried.
    Retry(Retry),
    /// An operator's decision about a run, a node or the cluster.
    Operation(Operation),
    /// The history of this job and its counts are cleared. Runs that may be alive stay.
    HistoryCleared(JobId),
    /// For some time the leader could not decide what is due.
    Interruption(Interruption),
    /// Notifications were decided, delivered or given up.
    Notifications(Box<NotificationChanges>),
    /// A run without a process gets another node. The first one can no longer start it. A retry or
    /// a callback may also get the same node again, and then needs another release.
    Move {
        /// The run, with its first node.
        run: RunId,
        /// The node that takes it.
        node: NodeId,
    },
    /// This run has waited for its offset, its parent or its turn, and is admitted like the run of
    /// a new claim. Or it is in [`Queue::Start`](super::Queue::Start), and may now be ordered.
    Release(RunId),
    /// A standing problem has begun, changed or ended.
    Problem(Box<StandingProblem>),
    /// A problem that has ended is no longer kept.
    ProblemForgotten(Box<Finding>),
    /// The condition of a node has changed.
    Condition {
        /// The node.
        node: NodeId,
        /// What is wrong with it now.
        condition: Option<Condition>,
    },
    /// The clock was set back, and has now jumped forward over due times that were decided before.
    ClockReturned(ClockReturn),
    /// The job of a file was created again, and has missed due times while it was absent.
    JobReturn(Box<JobReturn>),
    /// A node has announced that it stops.
    Stop {
        /// The node.
        node: NodeId,
    },
    /// A callback was replaced, and what its former definitions have yet to send is withdrawn. This
    /// is one record, so that no failover separates the two.
    Withdrawal(JobPut),
    /// A job was stored after its one-off time, which is therefore missed.
    LatePut(Box<LatePut>),
}

impl Record {
    /// The definition that this record stores, if it stores one job at once.
    pub fn job_put(&self) -> Option<&JobPut> {
        match self {
            Self::JobPut(put) | Self::Withdrawal(put) => Some(put),
            Self::Rollback(rollback) => Some(&rollback.put),
            Self::JobReturn(returned) => Some(&returned.put),
            Self::LatePut(late) => Some(&late.put),
            _ => None,
        }
    }

    /// Like [`Record::job_put`], for a change.
    pub fn job_put_mut(&mut self) -> Option<&mut JobPut> {
        match self {
            Self::JobPut(put) | Self::Withdrawal(put) => Some(put),
            Self::Rollback(rollback) => Some(&mut rollback.put),
            Self::JobReturn(returned) => Some(&mut returned.put),
            Self::LatePut(late) => Some(&mut late.put),
            _ => None,
        }
    }
}

/// The servers of a cluster, which store the journal. Each list is in order of node id.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Servers {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// Servers that vote in elections and on commits.
    pub voters: Vec<NodeId>,
    /// Servers that receive the journal but do not vote.
    pub learners: Vec<NodeId>,
    /// The voters that the cluster is changing to. Only one voter is added or removed at a time, so
    /// the change may take several records. A new leader continues it.
    pub wanted: Vec<NodeId>,
}

impl Servers {
    /// A cluster of these `voters`, without learners or a pending change.
    pub fn of(cluster: ClusterId, voters: Vec<NodeId>) -> Self {
        Self { cluster, wanted: voters.clone(), voters, learners: Vec::new() }
    }
}

/// The jobs that continue at once after the clock was set back a little.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SetBack {
    /// The current time. In the jobs, a later `decided_until` or start of the `@every` interval is
    /// lowered to it.
    pub to: Second,
    /// The jobs, in order of id without duplicates; at most [`SET_BACK_MAX`].
    pub jobs: Vec<JobId>,
}

/// The due times of a job that were decided before the clock was set back, and are overdue now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockReturn {
    /// The job.
    pub job: JobId,
    /// The clock era in which this was found: see [`super::State::clock_era`].
    pub clock_era: u32,
    /// The new `decided_until` of the job. The due times up to it get no further record.
    pub until: Second,
}

/// A decision of an operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Operation {
    /// End this run. If it has not started, it never will, and it is not retried.
    Kill(RunId),
    /// Remove the node from the registry. Its open runs are marked as lost.
    Remove(NodeId),
    /// Drain the node, so that it gets no new runs, or end its draining if the flag is false.
    Drain(NodeId, bool),
    /// Pause the cluster: no job is due until it is resumed. The text is a note that explains the
    /// pause.
    Pause(String),
    /// Resume the cluster. Due times during the pause are caught up if it defers them.
    Unpause,
    /// Like [`Operation::Pause`], but the due times from this second on are run. The leader then
    /// appends [`Operation::Unpause`].
    PauseUntil(String, Second),
    /// Send no notifications about the job before this second. The text is a note.
    Silence(JobId, Second, String),
    /// Like [`Operation::Silence`], from the first of these seconds on, and beside other silences.
    PlanSilence(JobId, Second, Second, String),
    /// End all silences of the job.
    Unsilence(JobId),
    /// Forget the former versions of these jobs, which have or had the same name. Deleted ones are
    /// forgotten altogether.
    ClearVersions(Vec<JobId>),
    /// For the audit trail only: the leader is about to end the processes that this ended run of
    /// the job with this name has left.
    KillLeftovers(String, RunId),
    /// End the incidents that the job had after the record at this index. The text is the reason.
    Acknowledge(JobId, Index, String),
    /// Drain the node until this second, when the leader ends that. Unlike in a drain without an
    /// end, jobs with `run_on = all` still expect the node.
    DrainUntil(NodeId, Second),
    /// Like [`Operation::Acknowledge`], but only for the incidents of the node.
    AcknowledgeNode(JobId, NodeId, Index, String),
    /// Like [`Operation::Pause`] or [`Operation::PauseUntil`], but its end drops its due times.
    PauseSkipping(String, Option<Second>),
    /// Resume the cluster, and drop the due times during the pause.
    UnpauseSkipping,
    /// Nothing is to be restored of the backups that other clusters have taken by now, or by the
    /// time in this name of one. The text is the reason.
    AcknowledgeBackup(BackupName, String),
}

impl Operation {
    /// Whether it begins or replaces a pause.
    pub fn pauses(&self) -> bool {
        matches!(self, Self::Pause(_) | Self::PauseUntil(..) | Self::PauseSkipping(..))
    }

    /// Whether it ends a pause.
    pub fn unpauses(&self) -> bool {
        matches!(self, Self::Unpause | Self::UnpauseSkipping)
    }
}

/// A change with the idempotency key of the request for it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyedRecord {
    /// The idempotency key.
    pub key: RequestKey,
    /// The change. It has no key of its own.
    pub record: Record,
}

/// A registered node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// The id of the node.
    pub id: NodeId,
    /// The id of its data directory.
    pub store: StoreId,
    /// Its newest registered start.
    pub boot: Boot,
    /// The newest start from an outdated copy of its data directory, if such a copy was restored.
    /// Such a start is refused.
    pub refused: Option<Boot>,
    /// Its name.
    pub name: String,
    /// The address where other nodes reach it; empty if the node uses no network.
    pub address: String,
    /// Whether it is a server; otherwise it is a worker.
    pub server: bool,
    /// Whether it runs jobs.
    pub work: bool,
    /// Its tags, in order of key.
    pub tags: Vec<(String, String)>,
    /// The version of its program, for display only.
    pub version: String,
    /// The newest schema of records that it can read.
    pub schema: u16,
    /// Whether it is expected to be running.
    pub state: MemberState,
}

/// Whether a registered node is expected to be running.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemberState {
    /// The node is expected to be running.
    Registered,
    /// The node left the cluster, or another node took over its name.
    Left,
}

/// A job's new definition, with the values that the leader derived from it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JobPut {
    /// The job's name. An existing job of this name is replaced.
    pub name: String,
    /// The definition in its canonical encoding.
    pub spec: Vec<u8>,
    /// When the job is due.
    pub timing: JobTiming,
    /// The settings that the state needs without parsing the definition.
    pub facts: Facts,
    /// The new `decided_until` of the job, if it changes: due times up to here are not run.
    pub mark: Option<Second>,
    /// The new start of the `@every` interval, if it changes.
    pub anchor: Option<Second>,
}

/// An earlier definition that is stored as a new version.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rollback {
    /// The earlier version.
    pub to: u64,
    /// The new one.
    pub put: JobPut,
}

/// A job and what it has missed, in one record, so that no failover separates them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JobReturn {
    /// The due times since the job was deleted.
    pub missed: DueRange,
    /// The new job.
    pub put: JobPut,
}

/// A job that has missed its one-off time. One record has both, so that no failover separates them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LatePut {
    /// Whether it is also a [`Record::Withdrawal`].
    pub withdraws: bool,
    /// The job.
    pub put: JobPut,
}

impl LatePut {
    /// The record for `put`.
    pub fn new(put: JobPut, withdraws: bool) -> Self {
        Self { withdraws, put }
    }
}

/// Due times in a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DueRange {
    /// The first one.
    pub first: Second,
    /// The last one.
    pub last: Second,
    /// Their number.
    pub count: u32,
    /// Whether there are more than were counted.
    pub more: bool,
}

/// One job of a restore. Its counts and times are used only if the job does not exist yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestorePart {
    /// Number of the restore, unique within an epoch.
    pub restore: u64,
    /// The definition. Its `mark`, if any, is the `decided_until` of the job in the backup.
    pub put: JobPut,
    /// The run counts from the backup.
    pub counts: Counts,
    /// When the job was created, if known.
    pub created: Option<Wall>,
    /// When the definition was last changed, if known.
    pub updated: Option<Wall>,
    /// What people had decided about the job in another cluster.
    pub decisions: Option<Box<JobDecisions>>,
}

/// What a restore brings back beside the definition of a job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JobDecisions {
    /// Whether a file defines the job. If it does not exist yet, it is kept as a deleted job, which
    /// the job of the file continues.
    pub is_of_file: bool,
    /// Whether its last failure has no open incident, as after an acknowledgement.
    pub is_acknowledged: bool,
    /// The silences that have not ended.
    pub silences: Vec<Silence>,
}

/// What the restore of another cluster's backup means for the whole cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ForeignBackup {
    /// The backups of its cluster, and those that were settled there.
    pub settles: SettledBackups,
    /// The pause that begins with the restore.
    pub pause: Option<RestoredPause>,
}

/// The terms of a pause: see [`super::Paused`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoredPause {
    /// The operator's note.
    pub note: String,
    /// The first second after the pause, if it ends by itself.
    pub until: Option<Second>,
    /// Who requested it.
    pub author: String,
    /// Whether its end drops its due times.
    pub skips: bool,
}

/// The end of a restore.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoreCommit {
    /// Number of the restore.
    pub restore: u64,
    /// How many jobs the restore has. If a different number is staged, nothing is restored. `None`
    /// discards the restore.
    pub jobs: Option<u32>,
    /// Whether to delete every job that the restore does not contain.
    pub replace: bool,
    /// Set if the input is the backup of another cluster.
    pub foreign: Option<Box<ForeignBackup>>,
}

impl RestoreCommit {
    /// The end of a restore that only stores jobs.
    pub fn new(restore: u64, jobs: Option<u32>) -> Self {
        Self { restore, jobs, replace: false, foreign: None }
    }
}

/// What caused a fire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FireTrigger {
    /// The due time was reached.
    Schedule,
    /// The due time passed unnoticed, for instance while there was no leader, and is caught up.
    Catchup,
    /// A user started the job manually.
    Manual,
    /// The parent job has ended.
    Parent,
    /// An earlier due time is repeated: by a user, or by the leader for a node that has returned.
    Rerun,
}

impl FireTrigger {
    /// Whether a user may have requested the fire: it decides no due time and follows no parent.
    pub fn is_requested(self) -> bool {
        matches!(self, Self::Manual | Self::Rerun)
    }
}

/// A decided fire. Its runs may start once the record is committed.
///
/// A claim may be stale when it is applied, because the leader decided it before other records were
/// applied. It then has no effect. These fields reveal that: `version` if the job was edited,
/// `clock_era` if the clock was corrected, `due` if the due time is already decided, and `parent`
/// if that end of the parent job has already started or skipped the job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Claim {
    /// The job.
    pub job: JobId,
    /// The version of the definition that the runs use.
    pub version: u64,
    /// The due time; `None` for a fire that was started manually or by a parent job.
    pub due: Option<Second>,
    /// The clock era in which `due` was computed: see [`super::State::clock_era`].
    pub clock_era: u32,
    /// What caused the fire.
    pub trigger: FireTrigger,
    /// The nodes that run the job, in order of node id without duplicates; at most [`TARGETS_MAX`].
    pub targets: Vec<NodeId>,
    /// The pending fire that this claim decides, if the parent job has caused it.
    pub parent: Option<Index>,
    /// What the runs get beside the definition.
    pub inputs: Inputs,
}

impl Claim {
    /// The due time that becomes the job's `decided_until`. `None` for a rerun, whose due time was
    /// decided before.
    pub fn decides(&self) -> Option<Second> {
        if self.trigger == FireTrigger::Rerun { None } else { self.due }
    }

    /// Whether this is a rerun with which the leader catches up what a node has missed.
    pub fn is_node_catchup(&self) -> bool {
        self.inputs.repeats().is_some_and(|repeat| repeat.is_node_catchup)
    }
}

/// The end of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finished {
    /// The run.
    pub run: RunId,
    /// How the run ended.
    pub ending: Ending,
    /// The last bytes of the run's output.
    pub tail: Vec<u8>,
}

/// The next attempt after a failed run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Retry {
    /// The failed run.
    pub run: RunId,
    /// The node that makes the next attempt.
    pub node: NodeId,
    /// The earliest start of the next attempt.
    pub not_before: Wall,
}

/// A range of due times that are skipped.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Skip {
    /// The job.
    pub job: JobId,
    /// The clock era in which the range was computed: see [`super::State::clock_era`].
    pub clock_era: u32,
    /// The job's `decided_until` before this record. The range starts after it.
    pub after: Second,
    /// The last due time of the range, which becomes the job's `decided_until`; later than `after`.
    pub until: Second,
    /// The first due time of the range.
    pub first: Second,
    /// The number of due times in the range.
    pub count: u32,
    /// Whether the range has more due times than were counted.
    pub more: bool,
    /// The reason.
    pub reason: SkipReason,
    /// Set when the skipped fires would have followed a parent job: the record that ended the
    /// parent's fire, or the record that cancelled the fires. The times above are then the time of
    /// the skip, and `decided_until` does not change.
    pub parent: Option<Index>,
    /// The node that has missed these due times, if the job is bound to one.
    pub node: Option<NodeId>,
}

/// The reason for skipped due times.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SkipReason {
    /// The due times are older than the catch-up window, or the catch-up policy excludes them.
    WindowPassed,
    /// No registered node may run the job.
    NoNode,
    /// The records of that period are lost, so it is unknown whether the job ran.
    Lost,
    /// Too many fires after the parent job are already waiting.
    Backlog,
    /// The job was disabled, or no longer has a parent job.
    Withdrawn,
    /// None of the nodes that may run the job could be reached in time.
    Unreachable,
    /// Another run of the job was open. Only the state has such skips, not the journal.
    Overlap,
    /// The nodes could not start the runs in time, because they were away or more was due than they
    /// could start.
    DeadlinePassed,
    /// The runs did not get their lock. Only the state has such skips, not the journal.
    Lock(LockMiss),
    /// A node was unable to start its run in time. Only the state has such skips.
    Unable(Impairment),
    /// The runs could not start, although no setting leaves them out on purpose. Only the state has
    /// such skips.
    Hindered(Hindrance),
    /// All nodes that may run the job were drained.
    Drained,
    /// The start deadline passed while this node was at this `max-running`. Only the state has such
    /// skips.
    FullNode(NodeId, u16),
    /// They fell into a pause, and `catchup` prefers a later due time.
    Paused,
}

impl SkipReason {
    /// The state in which the API and the metrics show due times that were skipped for this reason.
    pub fn outcome(self) -> FinalState {
        match self {
            Self::Lost => FinalState::Lost,
            Self::Overlap | Self::Paused => FinalState::Skipped,
            Self::WindowPassed
            | Self::NoNode
            | Self::Backlog
            | Self::Unable(_)
            | Self::Withdrawn
            | Self::Unreachable
            | Self::DeadlinePassed
            | Self::Hindered(_)
            | Self::Drained
            | Self::FullNode(..)
            | Self::Lock(_) => FinalState::Missed,
        }
    }
}

//! The kinds of changes: what a record has done, and why a restore or a parent job is refused.

use std::collections::BTreeSet;
use std::rc::Rc;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;

use super::{Ending, Skip};
use crate::store::audit::entry::{AuditEvent, Audited};
use crate::store::runs::fires::{Execution, RunState};

/// What a record changed, so that the caller can react to it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StateChange {
    /// A new leader's epoch has started.
    EpochStarted(NodeId),
    /// The voters or the registry of nodes changed.
    Members,
    /// A job was created or replaced.
    JobPut(JobId),
    /// A job was deleted.
    JobDeleted(JobId),
    /// The history of a job was cleared.
    Cleared(JobId),
    /// An operator has changed the silences of a job, or acknowledged its incidents.
    Silenced(JobId),
    /// A fire was claimed; runs of it may be open.
    Claimed(JobId, Index),
    /// A run has ended.
    Ended(JobId, RunId),
    /// A run has succeeded, and the ephemeral job of this name was deleted.
    Completed(JobId, RunId, Rc<str>),
    /// A retry was created because the previous attempt failed.
    Retried(JobId, RunId),
    /// An open run has moved to another node: its old id and its new one. They are equal if the run
    /// has stayed.
    Moved(JobId, RunId, RunId),
    /// A run no longer waits for its offset or its release. It may be open, queued or skipped.
    Released(JobId, RunId),
    /// An operator asked to end a run, or to stop retrying it.
    Killed(JobId, RunId),
    /// The cluster was paused or resumed.
    Paused,
    /// Due times were skipped.
    Skipped(JobId),
    /// The clock was corrected or set back, which may have lowered the `decided_until` of any job.
    ClockCorrected,
    /// The node must take a snapshot of the current state.
    Checkpoint,
    /// A job of a restore was staged.
    Staged,
    /// The record has changed no current definition and no run. It is about an interruption,
    /// notifications, the condition or the stop of a node, a standing problem, forgotten versions,
    /// or the killing of leftovers.
    Noted,
    /// Jobs were restored; jobs that the restore does not contain may have been removed. The
    /// restored jobs come first, then the removed ones, each in order of name.
    Restored(Vec<(Rc<str>, JobId, Restored)>),
    /// A restore was discarded because the parent of one of its jobs is missing or part of a cycle.
    Unlinked(ChainError),
    /// The record changed nothing because it no longer applied: an earlier record deleted or edited
    /// the job, the run had already ended, or the restore was incomplete.
    Void(Option<JobId>),
}

impl StateChange {
    /// The one job whose definition or history has changed; `None` for all other changes.
    pub fn job(&self) -> Option<JobId> {
        match *self {
            Self::JobPut(job)
            | Self::JobDeleted(job)
            | Self::Cleared(job)
            | Self::Silenced(job)
            | Self::Claimed(job, _)
            | Self::Ended(job, _)
            | Self::Completed(job, ..)
            | Self::Retried(job, _)
            | Self::Moved(job, ..)
            | Self::Released(job, _)
            | Self::Killed(job, _)
            | Self::Skipped(job) => Some(job),
            Self::EpochStarted(_)
            | Self::Members
            | Self::Paused
            | Self::ClockCorrected
            | Self::Checkpoint
            | Self::Staged
            | Self::Noted
            | Self::Restored(_)
            | Self::Unlinked(_)
            | Self::Void(_) => None,
        }
    }
}

/// A run that a record has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EndedRun {
    /// Its job, which the state may no longer have.
    pub job: JobId,
    /// The name of that job.
    pub name: Rc<str>,
    /// The run.
    pub execution: Execution,
    /// How it has ended.
    pub ending: Ending,
    /// The last bytes of its output.
    pub tail: Vec<u8>,
}

/// Due times that a record has skipped without a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SkippedTimes {
    /// These due times. Their entry in the history may have earlier ones, too.
    pub skip: Skip,
    /// The index of that entry.
    pub entry: Index,
    /// The time of the record.
    pub at: Wall,
    /// How many runs they count as: one for each due time, or for each node of a refused claim.
    pub runs: u64,
}

/// What the newest record has caused in addition to its own change. A snapshot does not have it.
#[derive(Debug, Default)]
pub(in crate::store) struct RecordEvents {
    pub(in crate::store) ended: Vec<EndedRun>,
    pub(in crate::store) skipped: Vec<SkippedTimes>,
    /// Who requested the record.
    pub(in crate::store) actor: String,
    /// The entries for the audit trail, which are added if the record has an effect.
    pub(in crate::store) audited: Vec<Audited>,
    /// The redirect that the output in the record names.
    pub(in crate::store) redirect: Option<bellwether_job::fields::response::EmptyingRedirect>,
    /// The numbered entries that the record has added to the audit trail.
    pub(in crate::store) audit_events: Vec<AuditEvent>,
    pub(in crate::store) enqueued: Vec<(JobId, RunId)>,
    pub(in crate::store) dequeued: Vec<(JobId, RunId)>,
    pub(in crate::store) unretried: Vec<RunId>,
    pub(in crate::store) followers: Vec<JobId>,
    /// The jobs that have got another parent, which a restore may store only after them.
    pub(in crate::store) relinks: Vec<Relink>,
    pub(in crate::store) changed_incidents: BTreeSet<JobId>,
    pub(in crate::store) unretried_losses: Vec<(JobId, Execution)>,
}

/// A child that the current record gives another parent.
#[derive(Debug)]
pub(in crate::store) struct Relink {
    pub(in crate::store) child: JobId,
    pub(in crate::store) former_parent: JobId,
    /// The nodes on which the former chain had not reached the child yet.
    pub(in crate::store) awaited: BTreeSet<NodeId>,
}

impl RecordEvents {
    /// Notes a run of the job with this id and name, if it has ended.
    pub(in crate::store) fn note_if_ended(
        &mut self,
        job: JobId,
        name: &Rc<str>,
        execution: Execution,
        tail: Vec<u8>,
    ) {
        if let RunState::Ended(ending) = execution.run.state {
            self.ended.push(EndedRun { job, name: Rc::clone(name), execution, ending, tail });
        }
    }

    pub(in crate::store) fn actor(&self) -> Rc<str> {
        self.actor.as_str().into()
    }
}

#[cfg(any(test, feature = "testing"))]
impl PartialEq for RecordEvents {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

#[cfg(any(test, feature = "testing"))]
impl Eq for RecordEvents {}

/// Why the parent of a job is invalid.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChainError {
    /// The names of a job and of its parent, which does not exist.
    Missing(String, String),
    /// The name of a job whose chain of parents never ends because it is a cycle.
    Cycle(String),
    /// The names of a job and of its parent, which is ephemeral.
    Ephemeral(String, String),
}

/// What a restore did with a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Restored {
    /// The job is new.
    Created,
    /// The job existed, and its definition was replaced.
    Replaced,
    /// The job was not part of the restore and was deleted.
    Removed,
}

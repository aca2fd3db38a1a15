//! The entries of the audit trail.

use std::rc::Rc;

use bellwether_base::codec::{fields, variants};
use bellwether_base::ident::Index;
use bellwether_base::time::{Second, Wall};
use bellwether_job::fields::value::Texts;

/// One change in the audit trail.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuditEntry {
    /// Index of the record that made the change. For a job, this is its new version.
    pub index: Index,
    /// When the change was made.
    pub wall: Wall,
    /// Who requested the change: see [`crate::store::Entry::actor`].
    pub actor: String,
    /// The kind of change.
    pub action: AuditAction,
    /// What was changed: the name of a job or a node, a job and a run as `JOB/RUN`, the note of a
    /// pause, or the new voters.
    pub subject: String,
}

fields!(AuditEntry { index, wall, actor, action, subject });

/// A new entry with its details.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuditEvent {
    /// Its number among the entries of its kind in [`super::AuditCounts`], from 1.
    pub number: u64,
    /// The entry.
    pub entry: Rc<AuditEntry>,
    /// The definition that a changed or deleted job had.
    pub before: Option<Rc<[u8]>>,
    /// The definition that a created or changed job has.
    pub after: Option<Rc<[u8]>>,
    /// The other values of the request.
    pub details: AuditDetails,
    /// The newest rules for masking secrets that all servers supported.
    pub masks: bellwether_job::MaskRules,
    /// Whether all servers knew that `finalCode` and `redirects` are no secrets.
    pub shows_callback_keys: bool,
}

/// The values of a request that only the audit log has.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AuditDetails {
    /// The end of a pause or a silence.
    pub until: Option<Second>,
    /// The note of a silence, or more about the change.
    pub note: String,
    /// For a job that is enabled with a time in the past: the due times after this time are to run.
    pub since: Option<Second>,
    /// What a manual run or a rerun has overridden.
    pub force: Option<Overridden>,
    /// Whether a deletion also ends the processes of the job.
    pub kill: bool,
    /// The due time of a rerun, or the start of a planned silence.
    pub due: Option<Second>,
    /// The version that a rollback stores again.
    pub rolled_back_to: Option<u64>,
    /// The values of the parameters of a manual run or a rerun.
    pub params: Texts,
}

/// What keeps a job from being started, unless the client forces it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Overridden {
    /// The cluster is paused.
    Pause,
    /// A run of the same due time is lost, and may still be alive.
    LostRun,
}

variants!(Overridden "obstacle" { Pause = 0 "pause", LostRun = 1 "lost_run" });

/// The entry that a record will get, unless it turns out to have no effect.
#[derive(Debug)]
pub(in crate::store) struct Audited {
    pub(super) action: AuditAction,
    pub(super) subject: String,
    pub(super) before: Option<Rc<[u8]>>,
    pub(super) details: AuditDetails,
}

/// The kind of a change in the audit trail.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AuditAction {
    /// A job was created.
    Create,
    /// The definition of a job was changed.
    Change,
    /// A disabled job was enabled.
    Enable,
    /// A job was disabled.
    Disable,
    /// A job was deleted.
    Delete,
    /// A job was started manually.
    Run,
    /// The history of a job was cleared.
    ClearHistory,
    /// A run was killed.
    Kill,
    /// A run whose node is away was given up.
    Forget,
    /// Jobs were restored.
    Restore,
    /// The cluster was paused.
    Pause,
    /// The pause of the cluster was ended.
    Unpause,
    /// A node was drained.
    Drain,
    /// The draining of a node was ended.
    Undrain,
    /// A node was removed.
    RemoveNode,
    /// The voters were changed.
    ChangeVoters,
    /// A job got an earlier definition again.
    Rollback,
    /// A due time was repeated.
    Rerun,
    /// A job was silenced.
    Silence,
    /// The silence of a job was ended early.
    Unsilence,
    /// The former versions of a job were forgotten.
    ClearVersions,
    /// A node has left the cluster.
    Leave,
    /// A new cluster has continued the journal of one server.
    Recover,
    /// A node has joined the cluster, or has come back with a new data directory.
    Join,
    /// A node has another name, address or task, or other tags.
    ChangeNode,
    /// The incidents of a job were acknowledged.
    Acknowledge,
}

variants!(AuditAction "action" {
    Create = 0 "create",
    Change = 1 "change",
    Enable = 2 "enable",
    Disable = 3 "disable",
    Delete = 4 "delete",
    Run = 5 "run",
    ClearHistory = 6 "clear_history",
    Kill = 7 "kill",
    Forget = 8 "forget",
    Restore = 9 "restore",
    Pause = 10 "pause",
    Unpause = 11 "unpause",
    Drain = 12 "drain",
    Undrain = 13 "undrain",
    RemoveNode = 14 "remove_node",
    ChangeVoters = 15 "change_voters",
    Rollback = 16 "rollback",
    Rerun = 17 "rerun",
    Silence = 18 "silence",
    Unsilence = 19 "unsilence",
    ClearVersions = 20 "clear_versions",
    Leave = 21 "leave",
    Recover = 22 "recover",
    Join = 23 "join",
    ChangeNode = 24 "change_node",
    Acknowledge = 25 "acknowledge",
});

impl AuditAction {
    /// Whether the role `run` can cause it. Such entries never displace others.
    pub fn is_about_run(self) -> bool {
        matches!(self, Self::Run | Self::Rerun | Self::Kill)
    }

    pub(super) fn defines_job(self) -> bool {
        matches!(self, Self::Create | Self::Change | Self::Enable | Self::Disable | Self::Rollback)
    }
}

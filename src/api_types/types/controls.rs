//! The responses about versions, reruns, suspensions and locks.

use serde_json::Value;

use bellwether_base::time::Wall;
use bellwether_json::object::json_struct;
use bellwether_json::rfc3339;
use bellwether_scheduler::audit::KeyChange;

use super::keyword::keywords;
use super::{ExecutionState, JsonStr, Keyword, Stage, StoppedJobs};

json_struct! {
    /// One version of a job, or its deletion.
    pub struct JobVersion {
        /// The number of the version. Numbers increase, but not by one.
        pub version: u64,
        /// When it was stored.
        #[serde(with = "rfc3339")]
        pub time: Wall,
        /// Who stored it; empty if that is no longer known.
        pub author: JsonStr<'static>,
        /// Whether the job has this version now.
        pub current: bool,
        /// Whether this is the deletion of the job, which has no definition.
        pub deleted: bool,
        /// The keys of the job that do not have their default value.
        pub definition: Value,
        /// How it differs from the version before it, with secrets masked; null if none is kept.
        pub changes: Option<Vec<KeyChange>>,
        /// How the current version differs from the last one that has succeeded.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub since_success: Option<ChangeSinceSuccess>,
    }

    /// A change of a job since its last success that can make it fail.
    pub struct ChangeSinceSuccess {
        /// The version that has succeeded.
        pub version: u64,
        /// When one of these keys was last changed.
        #[serde(with = "rfc3339")]
        pub time: Wall,
        /// Who did that; empty if it is no longer known.
        pub author: JsonStr<'static>,
        /// The keys that differ now, with secrets masked.
        pub changes: Vec<KeyChange>,
    }

    /// A deleted job that a rollback can create again.
    pub struct DeletedJob {
        /// The name of the job.
        pub name: JsonStr<'static>,
        /// When it was deleted.
        #[serde(with = "rfc3339")]
        pub deleted_at: Wall,
        /// Who deleted it.
        pub author: JsonStr<'static>,
        /// Its last version.
        pub version: u64,
        /// How far it has come, if it had a one-off time.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stage: Option<Keyword<Stage>>,
    }

    /// The due times of a job that have failed or were missed, and have not succeeded since.
    pub struct RerunPlan {
        /// The oldest of them, as many as can be rerun now.
        pub due_times: Vec<FailedDueTime>,
        /// Whether there are further ones.
        pub more: bool,
        /// How many reruns of one job may be open.
        pub limit: usize,
        /// How many due times are left out because they are lost, and may have succeeded.
        pub lost: u64,
        /// How many are left out because a user has killed their run.
        pub killed: u64,
        /// How many are left out because the job has no node on which they lack a success.
        pub without_node: u64,
        /// If the history has dropped failed runs: the time from which it is complete.
        #[serde(with = "rfc3339")]
        pub complete_since: Option<Wall>,
    }

    /// A due time that can be rerun.
    pub struct FailedDueTime {
        /// The due time.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Wall,
        /// How its last run has ended.
        pub state: Keyword<ExecutionState>,
        /// The id of that execution.
        pub execution_id: JsonStr<'static>,
    }

    /// A job that is disabled or silenced.
    pub struct Suspension<'a> {
        /// The name of the job.
        pub job: JsonStr<'a>,
        /// disabled, silenced, or planned for a silence that begins later.
        pub kind: Keyword<SuspensionKind>,
        /// When it begins; null if that is no longer known.
        #[serde(with = "rfc3339")]
        pub since: Option<Wall>,
        /// When it ends; null if it does not end by itself.
        #[serde(with = "rfc3339")]
        pub until: Option<Wall>,
        /// Who requested it; empty if that is no longer known.
        pub author: JsonStr<'a>,
        /// Why.
        pub note: JsonStr<'a>,
        /// The name of the group of the job.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub job_group: JsonStr<'a>,
        /// The dependent jobs that it stops.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub stopped_jobs: Vec<StoppedJobs>,
    }

    /// A lock that is held.
    pub struct HeldLock<'a> {
        /// The name of the lock.
        pub name: JsonStr<'a>,
        /// cluster or node.
        pub scope: JsonStr<'a>,
        /// The node whose lock this is; null for a lock of the cluster.
        pub node: Option<JsonStr<'a>>,
        /// How many runs may hold it at once.
        pub slots: u16,
        /// The runs that hold it, oldest first.
        pub holders: Vec<LockHolder<'a>>,
        /// How many runs wait for it.
        pub waiting: usize,
        /// The first 20 of them, in the order in which they get the lock.
        pub waiters: Vec<LockHolder<'a>>,
    }

    /// A run that holds a lock, or waits for it.
    pub struct LockHolder<'a> {
        /// The name of its job.
        pub job: JsonStr<'a>,
        /// The id of the execution.
        pub run: JsonStr<'a>,
        /// The name of its node.
        pub node: JsonStr<'a>,
        /// Since when this attempt holds the lock, or waits.
        #[serde(with = "rfc3339")]
        pub since: Option<Wall>,
    }
}

keywords! {
    /// What an operator has suspended.
    pub enum SuspensionKind {
        /// The schedule.
        Disabled = "disabled",
        /// The notifications.
        Silenced = "silenced",
        /// The notifications, from a later time on.
        Planned = "planned",
    }
}

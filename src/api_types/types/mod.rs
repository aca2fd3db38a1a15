//! The JSON objects of responses. The server serializes these structs, the command line
//! deserializes them, and the description of the API has their schemas.
//!
//! A client may be older or newer than its server. So a missing key is read as the default of its
//! field, an unknown key is ignored, and a [`Keyword`] keeps an unknown value. Strings are
//! [`JsonStr`]s, which escape control characters when they are printed.

mod backup;
mod caller;
mod cluster;
mod controls;
mod effect;
mod error;
mod grid;
mod groups;
mod incidents;
mod jobs;
mod keyword;
mod leftovers;
mod outcomes;
mod plans;
mod progress;
mod receivers;
mod remedies;
mod reruns;
mod runs;
mod stages;
mod status;
mod timeline;
mod triage;

pub use backup::{
    BackupFooter, BackupHeader, BackupPause, JobDifference, RestoreResult, RestoredJob,
};
pub use caller::{CallerRole, Identity};
pub use cluster::{
    AgentStatus, AuditItem, Health, Member, MemberCounts, MemberRole, MemberStatus, NodeCondition,
    NodeStatus, PauseState, Problem, Readiness, Voter, VoterList,
};
pub use controls::{
    ChangeSinceSuccess, DeletedJob, FailedDueTime, HeldLock, JobVersion, LockHolder, RerunPlan,
    Suspension, SuspensionKind,
};
pub use effect::{Consequence, ConsequenceKind, DryRunKeys, Effect};
pub use error::{AllowedMethods, ErrorBody, NestedErrors};
pub use grid::{Grid, GridCell, GridKeys, GridRow, GridStep};
pub use groups::{GroupKeys, GroupPart, JobGroup};
pub use incidents::{
    Acknowledgement, CancelledCatchup, IncidentItem, IncidentKindName, IncidentState,
};
pub use jobs::{Explanation, Job, JobName, NodeOffset, NotifyResult, Offsets, SchedulePreview};
pub use jobs::{JobRecipient, RecipientKeys};
pub use keyword::Keyword;
pub use leftovers::{LeftoverList, LeftoverRun, UnknownNode};
pub use outcomes::{
    ATTENTION, BlockingRun, DueTimeOutcome, JobProblems, JobState, JobStateKeys, JobStateName,
    MISCONFIGURED, StandingProblemItem,
};
pub use plans::{DrainedNode, JobPlan, PlanStep, Stop};
pub use progress::{HostGroup, HostState, Progress, StoppedJobs};
pub use receivers::{
    CallbackError, CallbackSet, NO_STATUS, Receiver, ReceiverStep, ResponseCount, StageCounts,
};
pub use remedies::{JobRemedy, RemedyKind};
pub use reruns::{Backfill, PastDueTime, RerunPreview, UndoneDueTime, UndoneWork};
pub use runs::{
    ActivityName, Awaited, BriefExecution, BriefExecutions, Execution, ExecutionState, Resolution,
    SkippedCount,
};
pub use stages::{Stage, StageKeys};
pub use status::{
    AttentionItem, BlockedJob, MetadataKey, MetadataSummary, MetadataValue, NextJob, Summary,
    UpcomingJob,
};
pub use timeline::{DayStats, DueSpan, Lane, Lanes, RunSpan, Stats, Timeline, TimelineStep};
pub use triage::{RowKind, Triage, TriageRow};

pub use bellwether_json::string::JsonStr;

#[cfg(test)]
mod tests;

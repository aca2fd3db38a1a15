//! The responses about all jobs at once.

use super::{BriefExecutions, JsonStr, PauseState};
use crate::job::UndeliveredNotification;
use crate::json::object::{is_default, json_struct};
use crate::time::Wall;

json_struct! {
    /// What needs attention, what runs, and what comes next.
    pub struct Summary<'a> {
        /// The number of jobs.
        pub jobs: usize,
        /// The jobs that need attention, the newest problem first.
        pub attention: Vec<AttentionItem<'a>>,
        /// The jobs that cannot run because a node does not respond.
        pub blocked: Vec<BlockedJob<'a>>,
        /// The number of these jobs, including those that are not listed.
        pub blocked_jobs: usize,
        /// The newest missed and lost runs of the last 24 hours.
        pub unstarted: BriefExecutions<'a>,
        /// The notifications that could not be delivered, the oldest for each recipient.
        pub undelivered: Vec<UndeliveredNotification>,
        /// Why recipients in the settings can get no notification at all.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub notify_warnings: Vec<JsonStr<'a>>,
        /// The number of open runs.
        pub open_runs: usize,
        /// The oldest of them.
        pub open: BriefExecutions<'a>,
        /// The job that is due next.
        pub next: Option<NextJob<'a>>,
        /// The name of the leader; empty if there is none.
        pub leader: JsonStr<'a>,
        /// How many nodes respond.
        pub nodes_alive: usize,
        /// How many nodes do not respond.
        pub nodes_failed: usize,
        /// Whether the cluster is paused.
        pub pause: PauseState<'a>,
    }

    /// A job that fails, is late, or runs longer than usual.
    pub struct AttentionItem<'a> {
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// When the first run failed after the last success, or that success if it is not known.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub failing_since: Option<Wall>,
        /// How many times the job has failed since then, if the history has all of them.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub failures_in_a_row: Option<u32>,
        /// Since when a success has been overdue.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub late_since: Option<Wall>,
        /// Since when an open run has been taking much longer than usual.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub long_since: Option<Wall>,
    }

    /// A job that cannot run because a node does not respond.
    pub struct BlockedJob<'a> {
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// The name of the node.
        pub node_name: JsonStr<'a>,
        /// When the run on this node was claimed.
        pub since: Wall,
        /// What the job waits for.
        pub reason: JsonStr<'a>,
        /// What an operator can do.
        pub advice: JsonStr<'a>,
    }

    /// The job that is due next.
    pub struct NextJob<'a> {
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// The due time.
        pub next: Wall,
    }

    /// A job that is due.
    pub struct UpcomingJob<'a> {
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// The next due time.
        pub next: Wall,
        /// The number of due times until the end of the list.
        pub count: u64,
    }

    /// What ended and what is due in equal steps of time.
    pub struct Timeline {
        /// The beginning of the first step.
        pub from: Wall,
        /// The length of a step.
        pub step: JsonStr<'static>,
        /// The time since which all runs are counted. Before it, those in the histories are.
        pub complete_since: Option<Wall>,
        /// How many jobs run more often than hourly, in the timeline of all jobs.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub frequent_jobs: Option<u64>,
        /// The steps.
        pub steps: Vec<TimelineStep>,
    }

    /// One step of a [`Timeline`].
    pub struct TimelineStep {
        /// The beginning of the step.
        pub at: Wall,
        /// Runs that started in it and succeeded.
        #[serde(skip_serializing_if = "is_default")]
        pub succeeded: u32,
        /// Runs that failed.
        #[serde(skip_serializing_if = "is_default")]
        pub failed: u32,
        /// Runs that took too long.
        #[serde(skip_serializing_if = "is_default")]
        pub timed_out: u32,
        /// Runs that were killed.
        #[serde(skip_serializing_if = "is_default")]
        pub killed: u32,
        /// Runs whose outcome is unknown.
        #[serde(skip_serializing_if = "is_default")]
        pub lost: u32,
        /// Runs that were not to start.
        #[serde(skip_serializing_if = "is_default")]
        pub skipped: u32,
        /// Runs that could not start in time.
        #[serde(skip_serializing_if = "is_default")]
        pub missed: u32,
        /// Due times that are still to come.
        #[serde(skip_serializing_if = "is_default")]
        pub due: u64,
    }
}

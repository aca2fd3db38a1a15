//! The responses about the runs and due times of a period.

use bellwether_base::time::Wall;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::{ExecutionState, JsonStr, Keyword};

json_struct! {
    /// What ended and what is due in equal steps of time.
    pub struct Timeline {
        /// The beginning of the first step.
        #[serde(with = "rfc3339")]
        pub from: Wall,
        /// The length of a step.
        pub step: JsonStr<'static>,
        /// The time since which all runs are counted. Before it, those in the histories are.
        #[serde(with = "rfc3339")]
        pub complete_since: Option<Wall>,
        /// How many jobs run more often than hourly, in the timeline of all jobs.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub frequent_jobs: Option<u64>,
        /// The steps.
        pub steps: Vec<TimelineStep>,
    }

    /// The numbers of runs by day.
    pub struct Stats {
        /// The days, oldest first.
        pub stats: Vec<DayStats>,
        /// Since when all runs are counted. Of earlier ones, only those in the histories count.
        #[serde(with = "rfc3339")]
        pub complete_since: Option<Wall>,
    }

    /// The runs that have ended on one day.
    pub struct DayStats {
        /// The beginning of the day in UTC.
        #[serde(with = "rfc3339")]
        pub date: Wall,
        /// Runs that succeeded.
        pub success_count: u64,
        /// Runs that count as errors of their job.
        pub failed_count: u64,
    }

    /// One step of a [`Timeline`].
    pub struct TimelineStep {
        /// The beginning of the step.
        #[serde(with = "rfc3339")]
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
        /// How many of the failed, timed-out and lost runs were retried.
        #[serde(skip_serializing_if = "is_default")]
        pub retried: u32,
        /// Due times that are still to come.
        #[serde(skip_serializing_if = "is_default")]
        pub due: u64,
    }

    /// The runs and due times of a period, job by job.
    pub struct Lanes {
        /// The beginning of the period.
        #[serde(with = "rfc3339")]
        pub from: Wall,
        /// The end of the period.
        #[serde(with = "rfc3339")]
        pub until: Wall,
        /// The number of jobs.
        pub jobs: usize,
        /// How many of them have no lane in this response.
        pub omitted_jobs: usize,
        /// Whether no job after these lanes has a problem, or a run or a due time in the period.
        #[serde(skip_serializing_if = "is_default")]
        pub rest_empty: bool,
        /// The lanes: those with problems first, then those with long runs, and empty ones last.
        pub lanes: Vec<Lane>,
    }

    /// The runs and due times of one job.
    pub struct Lane {
        /// The name of the job.
        pub job_name: JsonStr<'static>,
        /// How many jobs of a group the lane stands for. It then has the name of the group.
        #[serde(skip_serializing_if = "is_default")]
        pub jobs: usize,
        /// Whether the job needs attention, or a due time in the period failed or was missed.
        #[serde(skip_serializing_if = "is_default")]
        pub problem: bool,
        /// Whether the job is disabled.
        #[serde(skip_serializing_if = "is_default")]
        pub disabled: bool,
        /// The time in the period before which the history may have dropped runs.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub complete_since: Option<Wall>,
        /// The runs, and the skipped and missed due times, oldest first.
        pub runs: Vec<RunSpan>,
        /// The due times that are still to come.
        pub due: Vec<DueSpan>,
    }

    /// One run in a [`Lane`], or several that are close to each other.
    pub struct RunSpan {
        /// The id of the execution; of several, that of the worst.
        pub id: JsonStr<'static>,
        /// The state of that execution.
        pub state: Keyword<ExecutionState>,
        /// The first start, or the first due time that was skipped or missed.
        #[serde(with = "rfc3339")]
        pub start: Wall,
        /// The last end, or the last such due time; omitted while a run is open.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub end: Option<Wall>,
        /// The number of runs and due times.
        pub count: u64,
        /// When the node of that execution last responded, if it is open and the node no longer
        /// does.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub unknown_since: Option<Wall>,
        /// Whether a retry or a rerun has taken the place of that execution.
        #[serde(skip_serializing_if = "is_default")]
        pub superseded: bool,
    }

    /// One due time in a [`Lane`], or several that are close to each other.
    pub struct DueSpan {
        /// The first due time.
        #[serde(with = "rfc3339")]
        pub start: Wall,
        /// None of the due times is later than this.
        #[serde(with = "rfc3339")]
        pub end: Wall,
        /// The number of due times.
        pub count: u64,
    }
}

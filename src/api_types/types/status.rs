//! The responses about all jobs at once.

use bellwether_base::time::Wall;
use bellwether_job::UndeliveredNotification;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::{
    BriefExecutions, DrainedNode, JobGroup, JobPlan, JobProblems, JsonStr, Offsets, PauseState,
    StandingProblemItem, Triage,
};

json_struct! {
    /// What needs attention, what runs, and what comes next.
    pub struct Summary<'a> {
        /// The number of jobs.
        pub jobs: usize,
        /// All problems in one list for people.
        pub triage: Triage,
        /// The jobs that need attention, the worst first and silenced ones last.
        pub problems: Vec<JobProblems>,
        /// The number of these jobs, including those that are not listed. Above 100, it is
        /// estimated.
        pub problem_jobs: usize,
        /// The same with one item for each group. Each kind of problem is among the first ones.
        pub problem_groups: Vec<JobGroup>,
        /// The number of disabled jobs.
        pub disabled_jobs: usize,
        /// The number of jobs that are silenced now.
        pub silenced_jobs: usize,
        /// What is certain to make a job fail, not run, run twice or notify nobody.
        pub standing_problems: Vec<StandingProblemItem>,
        /// The jobs that are failing, late or long, the newest problem first.
        pub attention: Vec<AttentionItem<'a>>,
        /// The jobs that cannot run because a node does not respond.
        pub blocked: Vec<BlockedJob<'a>>,
        /// The number of these jobs, including those that are not listed.
        pub blocked_jobs: usize,
        /// The newest missed and lost runs of the last 24 hours.
        pub unstarted: BriefExecutions<'a>,
        /// The notifications that could not be delivered, the oldest for each recipient.
        pub undelivered: Vec<UndeliveredNotification>,
        /// Why recipients in the settings can get no notification at all, and which jobs need
        /// attention and have no recipient.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub notify_warnings: Vec<JsonStr<'a>>,
        /// Whether the settings name no recipient of notifications.
        #[serde(skip_serializing_if = "is_default")]
        pub no_recipient: bool,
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
        /// The drained nodes, by name.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub drained: Vec<DrainedNode>,
        /// Whether the cluster is paused.
        pub pause: PauseState<'a>,
    }

    /// A job that fails, is late, or runs longer than usual.
    pub struct AttentionItem<'a> {
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// When the first run failed after the last success, or that success if it is not known.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub failing_since: Option<Wall>,
        /// How many times the job has failed since then, if the history has all of them.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub failures_in_a_row: Option<u32>,
        /// Since when a success has been overdue.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub late_since: Option<Wall>,
        /// Since when an open run has been taking much longer than usual.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub long_since: Option<Wall>,
        /// The newest failed run of a failing job, or else the oldest run of one that runs long.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub execution_id: Option<JsonStr<'a>>,
        /// When the silence of the job ends, if it has one.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub silenced_until: Option<Wall>,
    }

    /// A job that cannot run because a node does not respond.
    pub struct BlockedJob<'a> {
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// The name of the node.
        pub node_name: JsonStr<'a>,
        /// When the run on this node was claimed.
        #[serde(with = "rfc3339")]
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
        #[serde(with = "rfc3339")]
        pub next: Wall,
    }

    /// A job that is due.
    pub struct UpcomingJob<'a> {
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// The next due time that will run.
        #[serde(with = "rfc3339")]
        pub next: Wall,
        /// The number of such due times until the end of the list.
        pub count: u64,
        /// The due times after the next one, if there are at most 11 and fields names this key.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub later: Vec<JsonStr<'static>>,
        /// Whether it is due at least seven times a day, or too often for later, if fields names
        /// this key. It then lacks later.
        #[serde(skip_serializing_if = "is_default")]
        pub frequent: bool,
        /// When its nodes start their runs, if the job has spread.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub offsets: Option<Offsets>,
        /// How many jobs of a group the item stands for. It then has the name of the group, and the
        /// times of the job that is due first.
        #[serde(skip_serializing_if = "is_default")]
        pub jobs: usize,
        /// When the last of these jobs is due next, if that is later.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub last: Option<Wall>,
        /// Its nodes, its usual duration and its dependent jobs, if the query has plan.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub plan: Option<JobPlan>,
    }

    /// The metadata that jobs have.
    pub struct MetadataSummary {
        /// The keys: first `set`, then the others by name.
        pub keys: Vec<MetadataKey>,
        /// Whether jobs have further keys.
        #[serde(skip_serializing_if = "is_default")]
        pub more_keys: bool,
    }

    /// One key of a [`MetadataSummary`].
    pub struct MetadataKey {
        /// The key.
        pub key: JsonStr<'static>,
        /// Its values: first those with the most failing jobs, then those with the most jobs.
        pub values: Vec<MetadataValue>,
        /// Whether jobs have further values.
        #[serde(skip_serializing_if = "is_default")]
        pub more_values: bool,
    }

    /// One value of a [`MetadataKey`].
    pub struct MetadataValue {
        /// The value.
        pub value: JsonStr<'static>,
        /// The number of jobs that have it.
        pub jobs: u64,
        /// How many of them are enabled, and have failed in their last run.
        pub failing: u64,
        /// How many of the others have missed or lost a run that still needs attention.
        #[serde(skip_serializing_if = "is_default")]
        pub missed: u64,
        /// How many of the rest are disabled.
        #[serde(skip_serializing_if = "is_default")]
        pub disabled: u64,
    }
}

//! The responses about groups: the jobs from the same section of the same file on several nodes.

use bellwether_base::time::Wall;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::{JobProblems, JsonStr, Stop};

json_struct! {
    /// The state of a group, or of one job that stands alone.
    pub struct JobGroup {
        /// The name of the section; for one job, its name.
        pub name: JsonStr<'static>,
        /// The name of the file; missing for one job.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub file: JsonStr<'static>,
        /// The number of jobs.
        pub jobs: usize,
        /// How many hosts are in which state, in words; missing for one job.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub text: JsonStr<'static>,
        /// Whether the hosts differ in the schedule, its time zone, or the parent job.
        #[serde(skip_serializing_if = "is_default")]
        pub schedules_differ: bool,
        /// The jobs by their state and its cause, worst first.
        pub parts: Vec<GroupPart>,
        /// The newest results, as in the key recent of a job; each is the worst of any host. This
        /// key and those after it are sent only if the parameter fields contains group.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub recent: JsonStr<'static>,
        /// The duration of the slowest of the hosts' last runs, in milliseconds.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub last_duration_ms: Option<u64>,
        /// When the newest of the hosts' last runs ended.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub last_finished_at: Option<Wall>,
        /// The drain that stops the next run on some hosts.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub drain: Option<Stop>,
        /// What stops the next run on some hosts: a drain, or a node that does not work.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stop: Option<Stop>,
    }

    /// The jobs of a group that are in the same state for the same cause.
    pub struct GroupPart {
        #[serde(flatten)]
        /// The first of these jobs.
        pub first: JobProblems,
        /// Their worst problem, or else the stage of a one-off job whose work is not done, or else
        /// disabled, paused, misconfigured or fine.
        pub state: JsonStr<'static>,
        /// Their nodes, sorted. The name of a job is that of the group, a dot, and its node.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub nodes: Vec<JsonStr<'static>>,
        /// When the first of their incidents of that kind began.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub began_at: Option<Wall>,
        /// The most due times in one of these incidents.
        #[serde(skip_serializing_if = "is_default")]
        pub due_times: u64,
    }

    /// The key of a job object that stands for its group.
    pub struct GroupKeys {
        /// The group that the job stands for in a grouped list. It is sent only if the parameter
        /// fields contains group.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub group: Option<JobGroup>,
    }
}

impl JobGroup {
    /// The parts that need attention.
    pub fn problems(&self) -> impl Iterator<Item = &GroupPart> {
        self.parts.iter().filter(|part| !part.first.states.is_empty())
    }

    /// How many of its jobs need attention.
    pub fn problem_jobs(&self) -> usize {
        self.problems().map(|part| part.nodes.len().max(1)).sum()
    }
}

impl From<JobProblems> for JobGroup {
    fn from(job: JobProblems) -> Self {
        let name = job.job_name.clone();
        let state = job.states.first().map(|worst| worst.state.to_string()).unwrap_or_default();
        let part = GroupPart { first: job, state: state.into(), ..GroupPart::default() };
        Self { name, jobs: 1, parts: vec![part], ..Self::default() }
    }
}

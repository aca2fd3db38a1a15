//! The conclusions about a job: the outcome of each due time, and its present state.

use bellwether_base::time::Wall;
use bellwether_job::fields::params::ParamValues;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::keyword::keywords;
use super::{JsonStr, Keyword, Stop};

keywords! {
    /// What can apply to a job at present, worst first.
    pub enum JobStateName {
        /// It cannot run, because a node does not respond.
        Blocked = "blocked",
        /// A run is open, and nobody can tell whether it still runs.
        Unknown = "unknown",
        /// A failed run has an open incident.
        Failing = "failing",
        /// A lost run has an open incident.
        Lost = "lost",
        /// A missed due time has an open incident.
        Missed = "missed",
        /// A success is overdue.
        Late = "late",
        /// A run takes much longer than usual.
        Long = "long",
        /// A run has a process.
        Running = "running",
        /// A run is open, but has no process yet.
        Queued = "queued",
        /// The job is disabled, or the cluster is paused.
        Suspended = "suspended",
        /// A job above it is disabled, or has an incident that holds it up.
        Stopped = "stopped",
        /// The job sends no notifications.
        Silenced = "silenced",
        /// None of the others applies.
        Idle = "idle",
    }
}

/// The filter for the jobs with any state that is a problem.
pub const ATTENTION: &str = "attention";

/// The word for a job that would be fine without its standing problem.
pub const MISCONFIGURED: &str = "misconfigured";

impl JobStateName {
    /// Whether the job needs attention.
    pub fn is_problem(self) -> bool {
        self <= Self::Long
    }
}

impl JobState {
    /// Whether it is a problem of its own.
    pub fn needs_attention(&self) -> bool {
        self.state.known().is_some_and(JobStateName::is_problem) && !self.secondary
    }
}

json_struct! {
    /// What has become of one due time, over all its nodes, attempts and reruns; or of a range of
    /// skipped due times.
    pub struct DueTimeOutcome {
        /// The due time, or the last one of the range. For a manual run, when it was requested.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Wall,
        /// What has caused it: schedule, catchup, manual or parent; rerun if only reruns are kept.
        pub trigger: JsonStr<'static>,
        /// open, or the final state of the worst last attempt on any node.
        pub outcome: JsonStr<'static>,
        /// The number of due times. That of a range leaves out those that were rerun.
        pub count: u32,
        /// The first due time of the range.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub skipped_from: Option<Wall>,
        /// When the outcome was reached; null while it is open.
        #[serde(with = "rfc3339")]
        pub finished_at: Option<Wall>,
        /// How long the execution below took, in milliseconds, if that is known.
        pub duration_ms: Option<u64>,
        /// The execution that shows the outcome.
        pub execution_id: JsonStr<'static>,
        /// The node of that execution; empty if it has none.
        pub node_name: JsonStr<'static>,
        /// The attempt of that execution.
        pub attempt: u32,
        /// On how many nodes it is to succeed; 0 if it was skipped.
        pub nodes: usize,
        /// On how many of them it has.
        pub succeeded_nodes: usize,
        /// How often it was rerun.
        pub reruns: usize,
        /// Why that execution has not succeeded.
        pub reason: JsonStr<'static>,
    }

    /// One state that applies to a job.
    pub struct JobState {
        /// blocked, unknown, failing, lost, missed, late, long, running, queued, suspended, stopped
        /// or silenced.
        pub state: Keyword<JobStateName>,
        /// Since when it applies, if that is known.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub since: Option<Wall>,
        /// When a suspension or a silence ends by itself.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub until: Option<Wall>,
        /// How many due times or open runs it applies to, if that is known.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub count: Option<u64>,
        /// Whether there are more due times than were counted.
        #[serde(skip_serializing_if = "is_default")]
        pub more: bool,
        /// The cause, as a clause.
        pub reason: JsonStr<'static>,
        /// What an operator can do.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub advice: JsonStr<'static>,
        /// The node that it is about.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub node_name: JsonStr<'static>,
        /// On how many nodes the job is failing.
        #[serde(skip_serializing_if = "is_default")]
        pub failed_nodes: usize,
        /// On how many nodes its last failed due time was to run; at least `failed_nodes`.
        #[serde(skip_serializing_if = "is_default")]
        pub nodes: usize,
        /// On how many nodes a job with one node for each due time has failed since then, if that
        /// is more than one.
        #[serde(skip_serializing_if = "is_default")]
        pub nodes_in_all: usize,
        /// Whether a newer due time has succeeded without ending the failure.
        #[serde(skip_serializing_if = "is_default")]
        pub overtaken: bool,
        /// The execution that shows it.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub execution_id: JsonStr<'static>,
        /// The values of that execution that differ from the defaults of the parameters.
        #[serde(skip_serializing_if = "is_default")]
        pub params: ParamValues,
        /// The due time of that execution.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub scheduled_for: Option<Wall>,
        /// The first of the due times that were missed or lost.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub first_scheduled_for: Option<Wall>,
        /// How the job is suspended: disabled or paused.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub kind: JsonStr<'static>,
        /// The note of that suspension.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub note: JsonStr<'static>,
        /// Whether the state only follows from a worse one.
        #[serde(skip_serializing_if = "is_default")]
        pub secondary: bool,
        /// The open run that blocks the job, if the caller may see it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub blocked_by: Option<BlockingRun>,
        /// The nearest job above that stops it.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub stopped_by: JsonStr<'static>,
        /// On how many nodes it is stopped, unless it is stopped as a whole.
        #[serde(skip_serializing_if = "is_default")]
        pub stopped_nodes: usize,
    }

    /// A run for whose end a job waits.
    pub struct BlockingRun {
        /// The name of its job.
        pub job_name: JsonStr<'static>,
        /// The id of the execution.
        pub id: JsonStr<'static>,
        /// When its node last responded, if it no longer does.
        #[serde(with = "rfc3339")]
        pub unknown_since: Option<Wall>,
    }

    /// The keys of a job object with these conclusions. A client gets them only if it names them.
    pub struct JobStateKeys {
        /// The first of states, or idle, if fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub state: Option<Keyword<JobStateName>>,
        /// All states that apply to the job, worst first, if fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub states: Option<Vec<JobState>>,
        /// The stage of a one-off job with its cause, as a clause, if fields names it.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub stage_text: JsonStr<'static>,
        /// The newest due time that has ended, if there is one and fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub last_outcome: Option<DueTimeOutcome>,
        /// The next due time that no suspension covers, if there is one and fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub next_run: Option<Wall>,
        /// The standing problems that concern the job, if there are any and fields names it.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub standing_problems: Vec<StandingProblemItem>,
        /// The drain that stops its next run, if there is one and fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub drain: Option<Stop>,
        /// The same for a drain or for a node that does not work.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stop: Option<Stop>,
        /// Whether an acknowledgement would end its worst problem, if fields names it.
        #[serde(skip_serializing_if = "is_default")]
        pub can_acknowledge: bool,
    }

    /// Something that is certain to make a job fail, not run, run twice or notify nobody.
    pub struct StandingProblemItem {
        /// It stays the same for as long as the problem stands.
        pub id: JsonStr<'static>,
        /// The kind as a word, such as user_refused.
        pub kind: JsonStr<'static>,
        /// What is wrong, where, and the remedy.
        pub message: JsonStr<'static>,
        /// The names of the nodes that have it; none if it lies in the definition of the job.
        pub nodes: Vec<JsonStr<'static>>,
        /// One job that it concerns; empty if it is about a file or the settings.
        pub job_name: JsonStr<'static>,
        /// When it was found.
        #[serde(with = "rfc3339")]
        pub since: Wall,
        /// Whether an expected absence holds back its alert; only in the summary.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub alerts_held: bool,
    }

    /// A job that needs attention.
    pub struct JobProblems {
        /// The name of the job.
        pub job_name: JsonStr<'static>,
        /// Its problems, worst first, without those that only follow from another one.
        pub states: Vec<JobState>,
        /// When the silence of the job ends, if it has one.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub silenced_until: Option<Wall>,
        /// Whether an expected absence explains all of them, and holds back their alerts.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub alerts_held: bool,
    }
}

impl JobProblems {
    /// Whether nobody has to act on them now.
    pub fn is_muted(&self) -> bool {
        self.silenced_until.is_some() || self.alerts_held
    }
}

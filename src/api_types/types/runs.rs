//! The responses about runs.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use bellwether_base::time::Wall;
use bellwether_job::fields::params::ParamValues;
use bellwether_job::fields::value::Word;
use bellwether_json::object::{JsonSchema, is_default, json_struct};
use bellwether_json::rfc3339;
use bellwether_scheduler::store::FinalState;

use super::keyword::keywords;
use super::{JsonStr, Keyword};

keywords! {
    /// What an open run is doing, in the words of the commands and the dashboard.
    pub enum ActivityName {
        /// It has no process yet.
        Queued = "queued",
        /// It has a process.
        Running = "running",
        /// It was killed, and has not ended yet.
        Terminating = "terminating",
        /// Nobody can tell whether it has a process.
        Unknown = "unknown",
    }
}

keywords! {
    /// What a queued run of a chain or a roll waits for.
    pub enum Awaited {
        /// Its parent, which has not ended on its node.
        Parent = "parent",
        /// Its turn in a roll.
        Turn = "turn",
        /// Only the leader's release, now that its parent has ended or its turn has come.
        Release = "release",
    }
}

keywords! {
    /// Why an execution without a success no longer needs attention.
    pub enum Resolution {
        /// A retry or a rerun has done its work.
        Mended = "mended",
        /// A retry or a rerun has taken its place, so far without a success.
        Repeated = "repeated",
        /// A later success has ended its incident.
        Recovered = "recovered",
        /// Somebody has taken care of it.
        Acknowledged = "acknowledged",
    }
}

json_struct! {
    /// One run, or one range of skipped due times.
    pub struct Execution<'a> {
        /// The journal index of the decision to run, the node, and the number of the attempt.
        pub id: JsonStr<'a>,
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// When the run started. If it never did, when that was decided.
        #[serde(with = "rfc3339")]
        pub started_at: Wall,
        /// When the run ended; 0001-01-01T00:00:00Z while it is open.
        #[serde(with = "rfc3339")]
        pub finished_at: Wall,
        /// Whether the run succeeded.
        pub success: bool,
        /// The last lines that the run has printed.
        pub output: JsonStr<'a>,
        /// The node that runs the job; empty if the run was skipped.
        pub node_name: JsonStr<'a>,
        /// The number that all runs of one due time have.
        pub group: u64,
        /// The number of the attempt, from 1.
        pub attempt: u32,
        /// The state of the run.
        pub state: Keyword<ExecutionState>,
        /// Why the job ran: schedule, catchup, manual, parent, rerun or retry.
        pub trigger: JsonStr<'a>,
        /// The due time.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Wall,
        /// The exit code of the process.
        pub exit_code: Option<i32>,
        /// The status of the response, if the job sends an HTTP request and has got one.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub http_status: Option<u16>,
        /// The signal that ended the process.
        pub signal: Option<i32>,
        /// How long the run took, in milliseconds.
        pub duration_ms: Option<u64>,
        /// How long a run of the job usually takes, in milliseconds, if enough runs have succeeded.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub usual_ms: Option<u64>,
        /// Processor time, in milliseconds.
        pub cpu_ms: Option<u64>,
        /// The peak resident memory of the run, in bytes; see bellwether-job(5).
        pub max_rss_bytes: Option<u64>,
        /// How much the run has printed, in bytes.
        pub output_bytes: u64,
        /// Whether `output` lacks a part.
        pub output_truncated: bool,
        /// Why the run ended so, or what it waits for.
        pub reason: JsonStr<'a>,
        /// What has followed a failure or a miss, if fields names it: mended, repeated, recovered
        /// or acknowledged.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub resolution: Option<Keyword<Resolution>>,
        /// Who has acknowledged its incident, if fields names it or resolution.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub acknowledged_by: JsonStr<'a>,
        /// The reason that they gave.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub acknowledged_reason: JsonStr<'a>,
        /// The version of the job that the run has.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub job_version: Option<u64>,
        /// The values of the parameters of the job.
        #[serde(skip_serializing_if = "ParamValues::is_empty")]
        pub params: ParamValues,
        /// The due time of the parent job that the run follows.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub parent_scheduled_for: Option<Wall>,
        /// The errno(3) with which the start of the process failed.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub errno: Option<i32>,
        /// The first of the due times that were skipped.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub skipped_from: Option<Wall>,
        /// How many due times were skipped.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub skipped_count: Option<SkippedCount>,
        /// Until when the run may go on that a user has killed. Then its process gets SIGKILL.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub kill_at: Option<Wall>,
        /// When the node of an open run last responded, if it no longer does.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub unknown_since: Option<Wall>,
        /// What the run is doing while it is open: queued, running, terminating or unknown.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub activity: Option<Keyword<ActivityName>>,
        /// What the run waits for in its chain or roll: parent, turn or release.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub awaits: Option<Keyword<Awaited>>,
        /// The name of the group of the job, while the run is open.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub job_group: JsonStr<'a>,
        /// Whether the run is open, and its node does not respond or cannot start runs.
        #[serde(skip_serializing_if = "is_default")]
        pub held_up: bool,
        /// Whether the run is lost, but its node is back and reports a process.
        #[serde(skip_serializing_if = "is_default")]
        pub still_running: bool,
        /// Whether the run is skipped because of its exit code, or of a condition of its unit.
        #[serde(skip_serializing_if = "is_default")]
        pub nothing_to_do: bool,
        /// Whether the run gets no retry, because finalCode lists the status of its response.
        #[serde(skip_serializing_if = "is_default")]
        pub final_status: bool,
        /// Whether its node has got no connection, so that the next attempt uses up no retry.
        #[serde(skip_serializing_if = "is_default")]
        pub unsent: bool,
        /// Whether the job was deleted while the run was open.
        #[serde(skip_serializing_if = "is_default")]
        pub job_deleted: bool,
        /// Whether the node can be reached, in the list of open runs.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub reachable: Option<bool>,
        /// When the node last responded, in the list of open runs.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub last_seen: Option<Wall>,
    }

    /// The keys of an [`Execution`] that the summary has.
    pub struct BriefExecution<'a> {
        /// The id of the execution.
        pub id: JsonStr<'a>,
        /// The name of the job.
        pub job_name: JsonStr<'a>,
        /// When the run started.
        #[serde(with = "rfc3339")]
        pub started_at: Wall,
        /// When the run ended.
        #[serde(with = "rfc3339")]
        pub finished_at: Wall,
        /// The node that runs the job.
        pub node_name: JsonStr<'a>,
        /// The number that all runs of one due time have.
        pub group: u64,
        /// The state of the run.
        pub state: Keyword<ExecutionState>,
        /// Why the job ran.
        pub trigger: JsonStr<'a>,
        /// The due time.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Wall,
        /// How long a run of the job usually takes.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub usual_ms: Option<u64>,
        /// Why the run ended so, or what it waits for.
        pub reason: JsonStr<'a>,
        /// How many due times were skipped.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub skipped_count: Option<SkippedCount>,
        /// When the process gets SIGKILL.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub kill_at: Option<Wall>,
        /// When the node last responded, if it no longer does.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub unknown_since: Option<Wall>,
        /// What the run is doing while it is open.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub activity: Option<Keyword<ActivityName>>,
        /// Whether the run is lost, but has a process.
        #[serde(skip_serializing_if = "is_default")]
        pub still_running: bool,
    }
}

/// The state of an [`Execution`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExecutionState {
    /// The run is decided, but its node has not confirmed the order.
    Claimed,
    /// The run waits for its offset, for another run of its job, or for its lock.
    Queued,
    /// The node has accepted the order.
    Starting,
    /// The process runs.
    Running,
    /// The run was killed, and has not ended yet.
    Terminating,
    /// The run is over, or its due time was skipped.
    Ended(FinalState),
}

impl ExecutionState {
    /// The name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Claimed => "claimed",
            Self::Queued => "queued",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Terminating => "terminating",
            Self::Ended(end) => end.name(),
        }
    }

    /// Whether the run has not ended.
    pub fn is_open(self) -> bool {
        !matches!(self, Self::Ended(_))
    }

    /// Whether no run was started.
    pub fn is_unstarted(self) -> bool {
        matches!(self, Self::Ended(FinalState::Skipped | FinalState::Missed))
    }

    const fn named(self) -> (Self, &'static str) {
        (self, self.name())
    }
}

impl Word for ExecutionState {
    const WORDS: &'static [(Self, &'static str)] = &[
        Self::Claimed.named(),
        Self::Queued.named(),
        Self::Starting.named(),
        Self::Running.named(),
        Self::Terminating.named(),
        Self::Ended(FinalState::Succeeded).named(),
        Self::Ended(FinalState::Failed).named(),
        Self::Ended(FinalState::Killed).named(),
        Self::Ended(FinalState::TimedOut).named(),
        Self::Ended(FinalState::Lost).named(),
        Self::Ended(FinalState::Skipped).named(),
        Self::Ended(FinalState::Missed).named(),
    ];

    fn as_str(self) -> &'static str {
        self.name()
    }
}

impl JsonSchema for ExecutionState {
    fn schema() -> Value {
        let words: Vec<&str> = Self::WORDS.iter().map(|(_, word)| *word).collect();
        json!({ "type": "string", "enum": words })
    }
}

/// A number of skipped due times.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SkippedCount {
    /// Exactly this many.
    Exact(u64),
    /// More than were counted, as in `10000+`.
    Many(JsonStr<'static>),
}

impl JsonSchema for SkippedCount {
    fn schema() -> Value {
        json!({ "type": ["integer", "string"] })
    }
}

/// A list in the summary. Its schema has the descriptions of [`Execution`], and promises no key.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BriefExecutions<'a>(pub Vec<BriefExecution<'a>>);

impl JsonSchema for BriefExecutions<'_> {
    fn schema() -> Value {
        let mut schema = Execution::schema();
        schema["required"] = json!([]);
        if let Value::Object(properties) = &mut schema["properties"] {
            properties.retain(|key, _| BriefExecution::keys().any(|kept| kept == key));
        }
        json!({ "type": "array", "items": schema })
    }
}

impl<'a> From<Execution<'a>> for BriefExecution<'a> {
    fn from(run: Execution<'a>) -> Self {
        Self {
            id: run.id,
            job_name: run.job_name,
            started_at: run.started_at,
            finished_at: run.finished_at,
            node_name: run.node_name,
            group: run.group,
            state: run.state,
            trigger: run.trigger,
            scheduled_for: run.scheduled_for,
            usual_ms: run.usual_ms,
            reason: run.reason,
            skipped_count: run.skipped_count,
            kill_at: run.kill_at,
            unknown_since: run.unknown_since,
            activity: run.activity,
            still_running: run.still_running,
        }
    }
}

//! The responses about one job.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_cron::duration;
use bellwether_job::{RunTotals, Status};
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::{
    ChangeSinceSuccess, DueTimeOutcome, IncidentItem, JobGroup, JobState, JsonStr, Keyword,
    Progress, Stage, StandingProblemItem, Stop, StoppedJobs,
};
use crate::NAMED_MAX;

json_struct! {
    /// The job object, as far as a client reads it by key. The server does not build this: it
    /// copies the stored definition and appends the totals, see [`bellwether_job::render`].
    pub struct Job {
        #[serde(flatten)]
        /// The values that the cluster sets.
        pub totals: RunTotals,
        /// The name of the job.
        pub name: JsonStr<'static>,
        /// When the job is due.
        pub schedule: JsonStr<'static>,
        /// The time zone of the schedule.
        pub timezone: JsonStr<'static>,
        /// The job after which this one runs.
        pub parent_job: JsonStr<'static>,
        /// What the job runs.
        pub command: JsonStr<'static>,
        /// The systemd unit that it starts instead.
        pub unit: JsonStr<'static>,
        /// The user who runs the command.
        pub run_as_user: JsonStr<'static>,
        /// The tags that its nodes must have.
        pub tags: Option<BTreeMap<JsonStr<'static>, JsonStr<'static>>>,
        /// Whether the job has no due times.
        pub disabled: bool,
        /// Why the job is disabled.
        pub disabled_reason: JsonStr<'static>,
        /// When the job is enabled again.
        #[serde(with = "rfc3339")]
        pub disabled_until: Option<Wall>,
        /// Whether runs of the job may overlap.
        pub concurrency: JsonStr<'static>,
        /// The lock that each run must hold.
        pub lock: JsonStr<'static>,
        /// On how many hosts it runs at a time; 0 unless it rolls.
        pub rolling: usize,
        /// How often a failed run is retried.
        pub retries: u32,
        /// Whether a lost run is retried.
        pub idempotent: bool,
        /// How the last run ended. It is read in place of the status in `totals`, which has no
        /// values of other versions, such as `running`.
        pub status: Keyword<Status>,
        /// The time zone, if `timezone` leaves it to the agent.
        pub zone: JsonStr<'static>,
        /// The states that apply to the job; `None` unless they were requested and the agent knows
        /// them.
        pub states: Option<Vec<JobState>>,
        /// How far it has come, if it has a one-off time.
        pub stage: Option<Keyword<Stage>>,
        /// The same as a clause, if it was requested.
        pub stage_text: JsonStr<'static>,
        /// The newest due time that has ended.
        pub last_outcome: Option<DueTimeOutcome>,
        /// The next due time that no suspension covers.
        #[serde(with = "rfc3339")]
        pub next_run: Option<Wall>,
        /// The standing problems that concern it, if they were requested.
        pub standing_problems: Vec<StandingProblemItem>,
        /// The drain or the broken node that stops its next run, if that was requested.
        pub stop: Option<Stop>,
        /// The group that it stands for in a grouped list.
        pub group: Option<JobGroup>,
    }

    /// The repeated response to a change of a job that is deleted by now.
    pub struct JobName<'a> {
        /// The name of the job.
        pub id: JsonStr<'a>,
        /// The same as `id`.
        pub name: JsonStr<'a>,
    }

    /// The next due times of a schedule, with an explanation.
    pub struct SchedulePreview {
        /// The next due times.
        pub times: Vec<JsonStr<'static>>,
        /// When the schedule is due, in words.
        pub text: JsonStr<'static>,
        /// What is probably a mistake.
        pub warnings: Vec<JsonStr<'static>>,
        /// How many other jobs are due in the second of the first due time.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub same_second: Option<u64>,
    }

    /// Why a job did or did not run.
    pub struct Explanation<'a> {
        /// The reason as a word; bellwether-job(5) lists all of them.
        pub slug: JsonStr<'a>,
        /// What happened, in a few sentences.
        pub text: JsonStr<'a>,
        /// The job.
        pub job_name: JsonStr<'a>,
        /// The time that the response is about.
        #[serde(with = "rfc3339")]
        pub at: Wall,
        /// The time zone of the times in the text.
        pub timezone: JsonStr<'a>,
        /// The schedule of the job at the time in the query, or else its present one.
        pub schedule: Option<JsonStr<'a>>,
        /// When the cluster decided this.
        #[serde(with = "rfc3339")]
        pub decided_at: Option<Wall>,
        /// What an operator can do.
        pub advice: JsonStr<'a>,
        /// The last line of the output of a run that has failed.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub last_line: JsonStr<'a>,
        /// The ids of the executions.
        pub executions: Vec<JsonStr<'a>>,
        /// When the job is due next; null while it is disabled.
        #[serde(with = "rfc3339")]
        pub next: Option<Wall>,
        /// The next due time that will run, because no suspension covers it.
        #[serde(with = "rfc3339")]
        pub next_run: Option<Wall>,
        /// The drain or the broken node that stops its next run.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stop: Option<Stop>,
        /// What has become of the due time, if the history has it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub outcome: Option<DueTimeOutcome>,
        /// How far that due time has come on its hosts, for a roll or a job in a chain.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub progress: Option<Progress>,
        /// The dependent jobs that it stops now.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub stopped_jobs: Vec<StoppedJobs>,
        /// When each node starts its run, if the job has spread.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub offsets: Option<Offsets>,
        /// The standing problems that concern the job now.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub standing_problems: Vec<StandingProblemItem>,
        /// The first 10 open incidents of the job, if the query names no time.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub incidents: Vec<IncidentItem>,
        /// The number of further ones.
        #[serde(skip_serializing_if = "is_default")]
        pub further_incidents: usize,
        /// The user who runs the job now; several if the default users of its nodes differ.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub users: Vec<JsonStr<'a>>,
        /// What is probably a mistake in its command.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<JsonStr<'a>>,
        /// The note of the job.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub note: JsonStr<'a>,
        /// What was changed since its last success, if it has an open incident and the query names
        /// no time.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub since_success: Option<ChangeSinceSuccess>,
        /// Why the job is late, if it is and the query names no time.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub late: Option<JsonStr<'a>>,
        /// How far the job has come, if it has a one-off time.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stage: Option<Keyword<Stage>>,
        /// The same with its cause, as a clause.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub stage_text: JsonStr<'a>,
    }

    /// How long after a due time the nodes of a job with spread start their runs.
    pub struct Offsets {
        /// The nodes, soonest first. A list of jobs has only the first five.
        pub nodes: Vec<NodeOffset>,
        /// The number of nodes that may run the job.
        pub count: usize,
        /// The offset of the last one, in milliseconds.
        pub longest_ms: u64,
    }

    /// When one node starts its run.
    pub struct NodeOffset {
        /// The node.
        pub node_name: JsonStr<'static>,
        /// The time from the due time to the start, in milliseconds.
        pub offset_ms: u64,
    }

    /// The result of a test notification.
    pub struct NotifyResult<'a> {
        /// Who gets notifications about the job: mail addresses, a program, or the server of a URL.
        pub to: JsonStr<'a>,
        /// Whether the test was delivered; null if none was sent.
        pub delivered: Option<bool>,
        /// Why it was not delivered, or why that is unconfirmed.
        pub reason: JsonStr<'a>,
    }

    /// The key of a job object that says who is notified.
    pub struct RecipientKeys {
        /// Who is notified about the job, if one job is requested and fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub recipients: Option<Vec<JobRecipient>>,
    }

    /// Somebody who is notified about a job.
    pub struct JobRecipient {
        /// Mail addresses, a program, or the server of a URL.
        pub to: JsonStr<'static>,
        /// The events that are sent.
        pub on: Vec<JsonStr<'static>>,
        /// How many failures in a row raise an alert.
        pub after: u64,
        /// Whether the job names it, and not the settings.
        pub of_job: bool,
    }
}

impl Offsets {
    /// As in `n2 +3s, n1 +12m0s, and 198 more until +29m50s`.
    pub fn in_words(&self) -> String {
        let after = |ms: u64| format!("+{}", duration::format(Duration::from_millis(ms)));
        let mut words = Vec::new();
        for NodeOffset { node_name, offset_ms } in self.nodes.iter().take(NAMED_MAX) {
            words.push(format!("{node_name} {}", after(*offset_ms)));
        }
        let others = self.count.saturating_sub(words.len());
        if others > 0 {
            words.push(format!("and {others} more until {}", after(self.longest_ms)));
        }
        words.join(", ")
    }
}

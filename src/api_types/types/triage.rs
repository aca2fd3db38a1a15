//! The one list of problems that `status` and the dashboard show.

use bellwether_base::time::Wall;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::keyword::keywords;
use super::{
    CallbackSet, GroupPart, JobGroup, JobRemedy, JobState, JsonStr, Keyword, MISCONFIGURED,
    Progress, StandingProblemItem, StoppedJobs,
};

keywords! {
    /// What a [`TriageRow`] is about.
    pub enum RowKind {
        /// One job.
        Job = "job",
        /// The jobs of a group that have the same problem.
        Group = "group",
        /// Several jobs or groups with the same consequence of another row, or folded callbacks.
        Jobs = "jobs",
        /// The nodes with the same condition.
        Node = "node",
        /// A standing problem.
        Standing = "standing",
        /// A recipient that has not got a notification.
        Notification = "notification",
    }
}

json_struct! {
    /// All problems, in the order and with the folding in which people get them.
    pub struct Triage {
        /// The headline. It counts the rows in open.
        pub verdict: JsonStr<'static>,
        /// The number of jobs that have a problem that is neither silenced nor expected.
        pub jobs: usize,
        /// What needs attention: nodes, jobs with the worst first, callbacks, standing problems,
        /// and notifications. A consequence follows its cause.
        pub open: Vec<TriageRow>,
        /// The number of jobs and standing problems for which open has no room.
        pub omitted: usize,
        /// The callbacks that wait for a retry, and need no attention yet.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub retrying: Vec<TriageRow>,
        /// The nodes that are away as expected, what that causes, and the silenced problems.
        pub silenced: Vec<TriageRow>,
        /// The number of jobs for which silenced has no room.
        pub omitted_silenced: usize,
        /// The jobs whose last incident has ended within 24 hours, the last end first.
        pub ended: Vec<TriageRow>,
        /// The number of jobs for which ended has no room.
        pub omitted_ended: usize,
    }

    /// One problem.
    pub struct TriageRow {
        /// It is unique in its list.
        pub id: JsonStr<'static>,
        /// job, group, jobs, node, standing or notification.
        pub kind: Keyword<RowKind>,
        /// The state of a job or of an ended incident, the condition of a node, away, standing or
        /// undelivered.
        pub state: JsonStr<'static>,
        /// What it is about, for people.
        pub name: JsonStr<'static>,
        /// The cause, as a clause.
        pub cause: JsonStr<'static>,
        /// What an operator can do.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub advice: JsonStr<'static>,
        /// The file of a group.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub file: JsonStr<'static>,
        /// The number of all jobs of a group.
        #[serde(skip_serializing_if = "is_default")]
        pub group_jobs: usize,
        /// The nodes that have it. The job of a group on each is named NAME.NODE.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub nodes: Vec<JsonStr<'static>>,
        /// The names of all jobs, if the kind is jobs; of callbacks, only the first ten.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub job_names: Vec<JsonStr<'static>>,
        /// How many callbacks it stands for, and which, if they are several.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub callbacks: Option<CallbackSet>,
        /// One job that has it.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub job_name: JsonStr<'static>,
        /// The execution of that job that shows it.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub execution_id: JsonStr<'static>,
        /// The present problems of that job, worst first.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub states: Vec<JobState>,
        /// How far the due time of that job has come on its hosts, for a roll or a job in a chain.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub progress: Option<Progress>,
        /// The dependent jobs that it stops.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub stopped_jobs: Vec<StoppedJobs>,
        /// When it began.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub since: Option<Wall>,
        /// The most due times or runs of one job that it applies to.
        #[serde(skip_serializing_if = "is_default")]
        pub count: u64,
        /// Whether there are more than were counted.
        #[serde(skip_serializing_if = "is_default")]
        pub more: bool,
        /// The id of the row of which it is a consequence.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub caused_by: JsonStr<'static>,
        /// How many causes are above it.
        #[serde(skip_serializing_if = "is_default")]
        pub depth: usize,
        /// Whether an acknowledgement would end it.
        #[serde(skip_serializing_if = "is_default")]
        pub can_acknowledge: bool,
        /// Whether it has work that has failed or was missed, and a rerun of that would work now.
        #[serde(skip_serializing_if = "is_default")]
        pub can_rerun: bool,
        /// The commands for its first job that would work now, as in the preview of a rerun.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub remedies: Vec<JobRemedy>,
        /// Who has silenced or acknowledged it.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub author: JsonStr<'static>,
        /// The reason that they gave.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub note: JsonStr<'static>,
        /// When the silence ends.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub until: Option<Wall>,
        /// When the drain or the grace period ends that makes it expected.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub expected_until: Option<Wall>,
        /// When the incident ended.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub ended_at: Option<Wall>,
    }
}

impl TriageRow {
    /// The row of `part` of `group`, without what only the server knows; `None` without a problem.
    pub fn of_part(group: &JobGroup, part: &GroupPart) -> Option<Self> {
        let worst = part.first.states.first()?;
        let mut row = Self {
            id: format!("job/{}", part.first.job_name.raw()).into(),
            kind: RowKind::Job.into(),
            state: worst.state.to_string().into(),
            name: group.name.clone(),
            cause: worst.reason.clone(),
            advice: worst.advice.clone(),
            job_name: part.first.job_name.clone(),
            execution_id: worst.execution_id.clone(),
            states: part.first.states.clone(),
            since: part.began_at.or(worst.first_scheduled_for).or(worst.since),
            count: part.due_times.max(worst.count.unwrap_or(0)),
            more: worst.more,
            until: part.first.silenced_until,
            ..Self::default()
        };
        if group.jobs > 1 {
            row.kind = RowKind::Group.into();
            row.file = group.file.clone();
            row.group_jobs = group.jobs;
            row.nodes = part.nodes.clone();
        }
        Some(row)
    }

    /// The number of jobs that have the problem.
    pub fn job_count(&self) -> usize {
        match (self.kind.known(), &self.callbacks) {
            (_, Some(callbacks)) => callbacks.count,
            (Some(RowKind::Job), None) => 1,
            (Some(RowKind::Group), None) => self.nodes.len(),
            (Some(_) | None, None) => self.job_names.len(),
        }
    }

    /// The whole names of the jobs that have the problem.
    pub fn jobs(&self) -> Vec<JsonStr<'static>> {
        match self.kind.known() {
            Some(RowKind::Job) => vec![self.job_name.clone()],
            Some(RowKind::Group) => {
                let group = self.name.raw();
                JsonStr::all(self.nodes.iter().map(|node| format!("{group}.{}", node.raw())))
            }
            Some(_) | None => self.job_names.clone(),
        }
    }
}

impl From<StandingProblemItem> for TriageRow {
    fn from(item: StandingProblemItem) -> Self {
        let message = item.message.raw();
        let cause = message.strip_prefix(&format!("{}: ", item.job_name.raw())).unwrap_or(message);
        Self {
            id: format!("standing/{}", item.id.raw()).into(),
            kind: RowKind::Standing.into(),
            state: MISCONFIGURED.into(),
            name: item.job_name.clone(),
            cause: cause.to_owned().into(),
            nodes: item.nodes,
            job_name: item.job_name,
            since: Some(item.since),
            ..Self::default()
        }
    }
}

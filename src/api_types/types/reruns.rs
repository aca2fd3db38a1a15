//! The response that says what a rerun would do.

use bellwether_base::time::Wall;
use bellwether_job::fields::params::ParamValues;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::{ExecutionState, FailedDueTime, JobRemedy, JsonStr, Keyword, RerunPlan};

json_struct! {
    /// What a rerun would repeat.
    pub struct RerunPreview {
        #[serde(flatten)]
        /// The due times that lack a success, unless `all` is given.
        pub plan: RerunPlan,
        /// How many are left out because they have an open rerun, or with `all` any open run.
        pub open: u64,
        /// The nodes that some of the reruns leave out, because they are drained or the job no
        /// longer has them.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub left_out_nodes: Vec<JsonStr<'static>>,
        /// What `all` selects.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub backfill: Option<Backfill>,
        /// How many are left out because they are acknowledged.
        #[serde(skip_serializing_if = "is_default")]
        pub acknowledged: u64,
        /// What a rerun of the job as a whole repeats, if the query names no time.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub undone: Option<UndoneWork>,
    }

    /// The failed and missed work of the open incidents of a job.
    pub struct UndoneWork {
        /// The oldest due times, as many as can be rerun now.
        pub due_times: Vec<UndoneDueTime>,
        /// Whether there are further ones.
        pub more: bool,
        /// Whether the history has dropped older misses.
        pub incomplete: bool,
        /// How many are left out because they have an open run.
        pub open: u64,
        /// How many are left out because the job has no node on which they lack a success.
        pub without_node: u64,
        /// The most failures in one incident. Only the last one of each is among due_times.
        pub failures: u32,
        /// The oldest failed due times before these, as many as can be rerun in addition.
        pub earlier: Vec<UndoneDueTime>,
        /// The nodes that are left out, because they are drained or the job no longer has them.
        pub left_out_nodes: Vec<JsonStr<'static>>,
        /// Lost and killed runs, which are repeated only by their ids.
        pub doubtful: Vec<FailedDueTime>,
        /// Why the work of the newest miss may be done already, so that a user must name a time;
        /// usually empty.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub repetition: Option<JsonStr<'static>>,
        /// The commands that would work now, apart from an acknowledgement for all nodes.
        pub remedies: Vec<JobRemedy>,
    }

    /// One rerun of such work.
    pub struct UndoneDueTime {
        /// The due time.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Wall,
        /// How it has ended.
        pub state: Keyword<ExecutionState>,
        /// The execution to rerun; empty if it had no run, and is to be rerun by its time.
        pub execution_id: JsonStr<'static>,
        /// The values that differ from the defaults of the parameters.
        #[serde(skip_serializing_if = "is_default")]
        pub params: ParamValues,
        /// Whether it also has earlier failures of other nodes, which last_failures leaves out.
        #[serde(skip_serializing_if = "is_default")]
        pub earlier_failures: bool,
    }

    /// The due times of a schedule in a past period.
    pub struct Backfill {
        /// The oldest of them, as many as can be rerun now.
        pub due_times: Vec<PastDueTime>,
        /// The first of the further ones, with which to continue.
        #[serde(with = "rfc3339")]
        pub next: Option<Wall>,
        /// The end of the period, which is not later than now.
        #[serde(with = "rfc3339")]
        pub until: Wall,
        /// The first one that is left out because it is not decided, as are all after it.
        #[serde(with = "rfc3339")]
        pub undecided: Option<Wall>,
        /// The first due time in the history that is left out because the schedule lacks it now.
        #[serde(with = "rfc3339")]
        pub unscheduled: Option<Wall>,
    }

    /// A due time of a backfill.
    pub struct PastDueTime {
        /// The due time.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Wall,
        /// Its outcome. If the history has none, the slug of why, such as disabled or forgotten.
        pub outcome: JsonStr<'static>,
    }
}

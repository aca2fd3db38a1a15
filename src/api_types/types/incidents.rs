//! The responses about incidents.

use bellwether_base::time::Wall;
use bellwether_job::fields::params::ParamValues;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::keyword::keywords;
use super::{JsonStr, Keyword};

keywords! {
    /// What has become of the work of an incident.
    pub enum IncidentKindName {
        /// Its last attempt has failed.
        Failed = "failed",
        /// Nobody knows how it has ended.
        Lost = "lost",
        /// It has not started.
        Missed = "missed",
    }
}

keywords! {
    /// Whether an incident has ended, and how.
    pub enum IncidentState {
        /// The work is still undone.
        Open = "open",
        /// A run has done the work.
        Recovered = "recovered",
        /// Somebody has taken care of it.
        Acknowledged = "acknowledged",
        /// The job, its history, the node or the parameters are gone.
        Ended = "ended",
    }
}

json_struct! {
    /// Work that has failed, was lost or was missed once or several times.
    pub struct IncidentItem {
        /// The name of the job.
        pub job_name: JsonStr<'static>,
        /// Whether the job is disabled, and so needs no attention.
        pub job_disabled: bool,
        /// Whether the job is deleted.
        pub job_deleted: bool,
        /// failed, lost or missed.
        pub kind: Keyword<IncidentKindName>,
        /// open, recovered, acknowledged or ended.
        pub state: Keyword<IncidentState>,
        /// The node of its last execution; empty if that has none.
        pub node_name: JsonStr<'static>,
        /// Whether it is only about that node, because the job runs on each.
        pub per_node: bool,
        /// The values that differ from the defaults of the parameters.
        pub params: ParamValues,
        /// Whether it stands for any further values, because there were too many incidents.
        #[serde(skip_serializing_if = "is_default")]
        pub various_params: bool,
        /// The number of its due times; while it is open, without those that a rerun has done.
        pub count: u32,
        /// Whether there are more due times than were counted.
        #[serde(skip_serializing_if = "is_default")]
        pub more: bool,
        /// When it began.
        #[serde(with = "rfc3339")]
        pub since: Wall,
        /// Its earliest due time.
        #[serde(with = "rfc3339")]
        pub first_scheduled_for: Wall,
        /// Its latest due time.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Wall,
        /// The run with which it began; empty if it had none.
        pub first_execution_id: JsonStr<'static>,
        /// Whether the history has dropped that run.
        #[serde(skip_serializing_if = "is_default")]
        pub first_execution_dropped: bool,
        /// Whether lists of runs lack its first failure, loss or miss, and maybe later ones.
        #[serde(skip_serializing_if = "is_default")]
        pub history_incomplete: bool,
        /// Its last execution; empty if that is not known.
        pub execution_id: JsonStr<'static>,
        /// Why that execution has not succeeded.
        pub reason: JsonStr<'static>,
        /// When it ended; null while it is open.
        #[serde(with = "rfc3339")]
        pub ended_at: Option<Wall>,
        /// The run that has done the work.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub recovered_by: JsonStr<'static>,
        /// Who has acknowledged it.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub acknowledged_by: JsonStr<'static>,
        /// The reason that they gave.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub acknowledged_reason: JsonStr<'static>,
    }

    /// What an acknowledgement does. Each list has at most 100 items.
    pub struct Acknowledgement {
        /// The name of the job.
        pub job_name: JsonStr<'static>,
        /// The incidents that it ends.
        pub incidents: Vec<IncidentItem>,
        /// The number of all of them.
        pub incident_count: usize,
        /// Whether the job was late.
        pub late: bool,
        /// Whether it stays late, because the job that it runs after is.
        pub late_by_parent: bool,
        /// Whether it gives up the work of a killed run.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub killed: bool,
        /// The catch-ups that will not start, oldest first.
        pub cancelled_catchups: Vec<CancelledCatchup>,
        /// The ids of the runs that stay open.
        pub open_runs: Vec<JsonStr<'static>>,
    }

    /// A missed due time that would have been caught up.
    pub struct CancelledCatchup {
        /// The due time.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Wall,
        /// The nodes on which it was queued, or for which it waited.
        pub nodes: Vec<JsonStr<'static>>,
    }
}

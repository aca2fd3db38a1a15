//! The numbers of callbacks, by their receivers.

use bellwether_base::time::Wall;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::{JsonStr, Keyword, Stage};

/// The value of the filter `http_status` for an attempt without a response.
pub const NO_STATUS: &str = "none";

json_struct! {
    /// The stored callbacks to one receiver. An ephemeral one that was delivered is not stored.
    pub struct Receiver {
        /// Its scheme, host and port. Empty in the last item if that stands for all others.
        pub receiver: JsonStr<'static>,
        /// The number of callbacks in each stage.
        pub stages: StageCounts,
        /// How many of the waiting ones are due already, and wait for a slot or a node.
        pub queued: usize,
        /// How many of the failed and the missed ones are acknowledged.
        #[serde(skip_serializing_if = "is_default")]
        pub acknowledged: usize,
        /// How many are due from now to the end of the period, and are enabled.
        pub upcoming: usize,
        /// The next due time of an enabled one.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub next: Option<Wall>,
        /// The earliest due time of those that are queued, running or retrying.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub oldest: Option<Wall>,
        /// The retrying and the failed ones, by the response to their last attempt; most first.
        pub responses: Vec<ResponseCount>,
        /// The newest failure that is the last attempt of its callback.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub last_error: Option<CallbackError>,
        /// The steps of the period in which some are due, if the query has step.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub steps: Vec<ReceiverStep>,
    }

    /// Numbers of callbacks.
    pub struct StageCounts {
        /// Their first attempt is still to come.
        pub waiting: usize,
        /// An attempt is open.
        pub running: usize,
        /// An attempt has failed, and another one follows.
        pub retrying: usize,
        /// They were delivered, and are not ephemeral.
        pub succeeded: usize,
        /// Their last attempt has failed, or was lost.
        pub failed: usize,
        /// Somebody has chosen that they are not sent.
        pub cancelled: usize,
        /// Their time has passed without a call.
        pub missed: usize,
    }

    /// The callbacks in one stage whose last attempt got the same response.
    pub struct ResponseCount {
        /// retrying or failed.
        pub stage: Keyword<Stage>,
        /// Missing if there was no response.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub http_status: Option<u16>,
        /// The number of callbacks.
        pub count: usize,
        /// How many of them are acknowledged.
        #[serde(skip_serializing_if = "is_default")]
        pub acknowledged: usize,
    }

    /// A failed attempt.
    pub struct CallbackError {
        /// The callback.
        pub job_name: JsonStr<'static>,
        /// The attempt.
        pub execution_id: JsonStr<'static>,
        /// When it ended.
        #[serde(with = "rfc3339")]
        pub at: Wall,
        /// Why it failed, as a clause.
        pub reason: JsonStr<'static>,
    }

    /// The callbacks whose due times are in one step.
    pub struct ReceiverStep {
        /// The beginning of the step.
        #[serde(with = "rfc3339")]
        pub at: Wall,
        /// Their number in each stage.
        pub stages: StageCounts,
    }

    /// The callbacks that one row stands for, with the filters that select them.
    pub struct CallbackSet {
        /// Their number.
        pub count: usize,
        /// All their names; missing if there are more than 500.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub names: Vec<JsonStr<'static>>,
        /// The value for the filter receiver; missing if they have several.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub receiver: JsonStr<'static>,
        /// The value for the filter stage.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub stage: JsonStr<'static>,
        /// The value for the filter http_status.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub http_status: JsonStr<'static>,
        /// The value for the filter state of the list of jobs.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub state: JsonStr<'static>,
        /// The same for the jobs that those filters select, although they belong to another row.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub except_state: JsonStr<'static>,
        /// Whether none of them waits for a first attempt, so that deleting them drops no new work.
        #[serde(skip_serializing_if = "is_default")]
        pub can_delete: bool,
    }
}

impl StageCounts {
    /// The number for `stage`.
    pub fn of(&mut self, stage: Stage) -> &mut usize {
        match stage {
            Stage::Waiting => &mut self.waiting,
            Stage::Running => &mut self.running,
            Stage::Retrying => &mut self.retrying,
            Stage::Succeeded => &mut self.succeeded,
            Stage::Failed => &mut self.failed,
            Stage::Cancelled => &mut self.cancelled,
            Stage::Missed => &mut self.missed,
        }
    }
}

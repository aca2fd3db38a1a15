//! The response that says what a rerun would do.

use bellwether_base::time::Wall;
use bellwether_json::object::json_struct;
use bellwether_json::rfc3339;

use super::{JsonStr, RerunPlan};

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

//! Where and how jobs will run, and what keeps them from it.

use bellwether_base::time::Wall;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::{JsonStr, Progress};

json_struct! {
    /// What happens at a due time of a job or a group.
    pub struct JobPlan {
        /// That job, and then the jobs that follow it, each after its parent.
        pub steps: Vec<PlanStep>,
        /// Whether further jobs follow it.
        #[serde(skip_serializing_if = "is_default")]
        pub more: bool,
    }

    /// One job or group in a [`JobPlan`].
    pub struct PlanStep {
        /// The name of the job or of the group.
        pub job_name: JsonStr<'static>,
        /// How many jobs of a group it stands for.
        #[serde(skip_serializing_if = "is_default")]
        pub jobs: usize,
        /// How many jobs are above it.
        #[serde(skip_serializing_if = "is_default")]
        pub depth: usize,
        /// The first of the nodes that may run it, sorted.
        pub nodes: Vec<JsonStr<'static>>,
        /// The number of these nodes, including those that are not listed.
        pub node_count: usize,
        /// On how many of them a due time runs.
        pub wanted_nodes: usize,
        /// On how many of them it runs at a time, if it rolls.
        #[serde(skip_serializing_if = "is_default")]
        pub rolling: usize,
        /// failure or always, if such a result of its parent starts it.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub parent_on: JsonStr<'static>,
        /// How far its last due time has come on its hosts, for a roll or a job in a chain,
        /// unless it is done.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub progress: Option<Progress>,
        /// How long a run usually takes, in milliseconds; for a group, on its slowest node.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub usual_ms: Option<u64>,
        /// What stops its runs. The first one that lasts beyond a due time applies to that.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub stops: Vec<Stop>,
    }

    /// A suspension, a drain or a broken node that keeps a job from running, on all or some of its
    /// nodes.
    pub struct Stop {
        /// paused, disabled, drained, or the condition of a node, such as no_response.
        pub state: JsonStr<'static>,
        /// The cause, as a clause.
        pub reason: JsonStr<'static>,
        /// What becomes of the due times, as a clause.
        pub effect: JsonStr<'static>,
        /// Whether the job still runs on other nodes.
        #[serde(skip_serializing_if = "is_default")]
        pub partial: bool,
        /// When it ends by itself.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub until: Option<Wall>,
    }

    /// A node that gets no new runs.
    pub struct DrainedNode {
        /// The name of the node.
        pub node_name: JsonStr<'static>,
        /// When the drain ends by itself.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub until: Option<Wall>,
    }
}

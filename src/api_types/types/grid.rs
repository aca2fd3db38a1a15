//! One due time of a chain or a roll as a table of hosts and steps.

use bellwether_base::time::Wall;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::JsonStr;

json_struct! {
    /// The key of a job object that shows its chain or its roll.
    pub struct GridKeys {
        /// The chain or roll of the job, if it has one, one job is requested and fields names it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub grid: Option<Grid>,
    }

    /// What has become of the newest due time of the first job, on each host and in each step.
    pub struct Grid {
        /// That due time; null if there is none yet.
        #[serde(with = "rfc3339")]
        pub scheduled_for: Option<Wall>,
        /// The columns: the first job, and then each job after its parent.
        pub steps: Vec<GridStep>,
        /// Whether the chain has further jobs.
        #[serde(skip_serializing_if = "is_default")]
        pub more: bool,
        /// The rows, in order of their first node.
        pub rows: Vec<GridRow>,
        /// How many nodes are in rows that are left out.
        #[serde(skip_serializing_if = "is_default")]
        pub further_nodes: usize,
    }

    /// One job in a grid.
    pub struct GridStep {
        /// The name of the job.
        pub job_name: JsonStr<'static>,
        /// The step that it follows.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub parent_job: JsonStr<'static>,
        /// After which results of that step it starts.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub parent_on: JsonStr<'static>,
        /// On how many nodes at a time it runs, if it rolls.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub rolling: Option<usize>,
        /// Its cell for all rows, if it has no run, or one run after all nodes.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub cell: Option<GridCell>,
        /// Whether it has undone work that a rerun of the job would start now.
        #[serde(skip_serializing_if = "is_default")]
        pub can_rerun: bool,
        /// What resumes a roll that has stopped.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub advice: JsonStr<'static>,
    }

    /// The nodes whose cells have the same state in each step.
    pub struct GridRow {
        /// The names of the first 200, sorted.
        pub nodes: Vec<JsonStr<'static>>,
        /// The number of all.
        pub node_count: usize,
        /// The cell of the first node in each step; null if the step has no run there, or a cell
        /// of its own.
        pub cells: Vec<Option<GridCell>>,
    }

    /// How far a step has come.
    pub struct GridCell {
        /// waiting, stopped, not_needed, disabled, no_run, or the activity or state of the run.
        pub state: JsonStr<'static>,
        /// The run that counts, if there is one.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub execution_id: JsonStr<'static>,
        /// The node of that run.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub node_name: JsonStr<'static>,
        /// Why it waits, or has not succeeded.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub reason: JsonStr<'static>,
    }
}

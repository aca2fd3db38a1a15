//! The responses about the processes that ended runs have left.

use bellwether_json::object::json_struct;

use super::JsonStr;

json_struct! {
    /// The ended runs that still have processes.
    pub struct LeftoverList {
        /// The runs, oldest first.
        pub runs: Vec<LeftoverRun>,
        /// The nodes whose runs are missing in this list.
        pub unknown: Vec<UnknownNode>,
    }

    /// An ended run that still has processes.
    pub struct LeftoverRun {
        /// The id of the execution, which the history may no longer have.
        pub id: JsonStr<'static>,
        /// The name of its job, which may be deleted.
        pub job_name: JsonStr<'static>,
        /// The name of its node.
        pub node_name: JsonStr<'static>,
        /// The number of its processes.
        pub processes: u32,
        /// The lowest 16 of their ids, as the launcher of the node sees them.
        pub pids: Vec<u32>,
        /// Whether they are being ended.
        pub terminating: bool,
    }

    /// A node whose processes are not known.
    pub struct UnknownNode {
        /// The name of the node.
        pub node_name: JsonStr<'static>,
        /// Why they are not known.
        pub reason: JsonStr<'static>,
    }
}

//! What a change would do, for the person who is to confirm it.

use bellwether_json::object::{is_default, json_struct};
use bellwether_scheduler::audit::KeyChange;

use super::keyword::keywords;
use super::{JsonStr, Keyword};

json_struct! {
    /// What `dry-run=effect` adds to the response.
    pub struct DryRunKeys {
        /// What the change would do. It is missing if no record would be written.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub effect: Option<Effect>,
        /// The value for the parameter if_seen; missing if the change needs no such condition.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub seen: Option<JsonStr<'static>>,
    }

    /// What a change would do.
    pub struct Effect {
        /// What reaches further than the request says, or cannot be undone.
        pub consequences: Vec<Consequence>,
        /// How the definition of the job would change, with secrets masked.
        pub changes: Vec<KeyChange>,
    }

    /// One consequence of a change.
    pub struct Consequence {
        /// What it is about.
        pub kind: Keyword<ConsequenceKind>,
        /// The same for people, as a clause.
        pub text: JsonStr<'static>,
        /// Whether it only suggests another command.
        #[serde(skip_serializing_if = "is_default")]
        pub hint: bool,
    }
}

keywords! {
    /// What a consequence is about.
    pub enum ConsequenceKind {
        /// Work that has succeeded, or may have, is done again.
        Repeat = "repeat",
        /// The job runs although it is disabled.
        Disabled = "disabled",
        /// The job runs on several nodes, or on one that does not respond.
        Nodes = "nodes",
        /// Other jobs follow, or do not.
        Children = "children",
        /// Open runs end, or continue.
        OpenRuns = "open_runs",
        /// A lock becomes free.
        Lock = "lock",
        /// Ended runs or silences are forgotten.
        History = "history",
        /// Due times do not run.
        Schedules = "schedules",
        /// Due times in a pause or a drain are not caught up, or may not be.
        Lost = "lost",
        /// The voters change.
        Voters = "voters",
    }
}

//! The commands that deal with the open incidents of a job.

use bellwether_json::object::json_struct;

use super::keyword::keywords;
use super::{JsonStr, Keyword};

keywords! {
    /// What a [`JobRemedy`] does.
    pub enum RemedyKind {
        /// It repeats the work that has failed or was missed.
        Rerun = "rerun",
        /// It lets another node do the work that one has skipped, or begins a chain again.
        Run = "run",
        /// It repeats a run that may have done its work, such as a lost one.
        RerunLost = "rerun_lost",
        /// It lets a drained node do its work.
        Undrain = "undrain",
        /// It lets a roll go on without a node.
        Drain = "drain",
        /// It acknowledges the incidents of one node.
        AcknowledgeNode = "acknowledge_node",
    }
}

json_struct! {
    /// A command for the open incidents of a job, which would work now.
    pub struct JobRemedy {
        /// rerun, run, rerun_lost, undrain, drain or acknowledge_node.
        pub kind: Keyword<RemedyKind>,
        /// When to use it, as the beginning of a sentence.
        pub purpose: JsonStr<'static>,
        /// The command line.
        pub command: JsonStr<'static>,
    }
}

impl JobRemedy {
    /// The remedy of this `kind`.
    pub fn new(kind: RemedyKind, purpose: String, command: String) -> Self {
        Self { kind: kind.into(), purpose: purpose.into(), command: command.into() }
    }
}

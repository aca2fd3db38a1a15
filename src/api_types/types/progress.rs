//! How far a chain or a roll has come on its hosts.

use bellwether_base::text::abridged;
use bellwether_json::object::{is_default, json_struct};

use super::keyword::keywords;
use super::{JobRemedy, JsonStr, Keyword};
use crate::NAMED_MAX;

keywords! {
    /// What has become of a due time on one host.
    pub enum HostState {
        /// The run has succeeded, or had nothing to do.
        Done = "done",
        /// The run may have a process, or is being retried.
        Open = "open",
        /// The run is queued, for example until its parent has ended or its turn has come.
        Waiting = "waiting",
        /// The last attempt has failed or timed out.
        Failed = "failed",
        /// The run was killed.
        Killed = "killed",
        /// Nobody knows how the run has ended.
        Lost = "lost",
        /// The run could not start.
        Missed = "missed",
        /// An earlier step or an earlier host has kept the run from starting.
        Stopped = "stopped",
        /// The run was not meant to start.
        Skipped = "skipped",
    }
}

json_struct! {
    /// What has become of one due time of a roll, or of a job in a chain, on each of its hosts.
    pub struct Progress {
        /// The hosts by their state.
        pub hosts: Vec<HostGroup>,
        /// The same for people, as a clause.
        pub text: JsonStr<'static>,
        /// What resumes a roll that has stopped.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub remedies: Vec<JobRemedy>,
        /// The same for people, as sentences.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub advice: JsonStr<'static>,
    }

    /// The hosts on which a due time has the same state.
    pub struct HostGroup {
        /// done, open, waiting, failed, killed, lost, missed, stopped or skipped.
        pub state: Keyword<HostState>,
        /// The number of these hosts.
        pub count: usize,
        /// The names of the first five.
        pub nodes: Vec<JsonStr<'static>>,
    }

    /// Dependent jobs that one job above them stops on the same hosts.
    pub struct StoppedJobs {
        /// Their names; for the job of a group, that of the group.
        pub job_names: Vec<JsonStr<'static>>,
        /// The hosts, unless the jobs are stopped as a whole.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub nodes: Vec<JsonStr<'static>>,
        /// Whether further jobs may be stopped.
        #[serde(skip_serializing_if = "is_default")]
        pub more: bool,
    }
}

impl StoppedJobs {
    /// As in `upload, prune`.
    pub fn names(&self) -> String {
        let names = Vec::from_iter(self.job_names.iter().map(ToString::to_string));
        if self.more {
            return format!("{} and others", names[..names.len().min(NAMED_MAX)].join(", "));
        }
        abridged(&names, NAMED_MAX)
    }

    /// As in `upload, prune on db2; report`.
    pub fn in_words(all: &[Self]) -> String {
        let mut clauses = Vec::new();
        for jobs in all {
            let mut clause = jobs.names();
            if !jobs.nodes.is_empty() {
                let nodes = Vec::from_iter(jobs.nodes.iter().map(ToString::to_string));
                clause += &format!(" on {}", abridged(&nodes, NAMED_MAX));
            }
            clauses.push(clause);
        }
        clauses.join("; ")
    }
}

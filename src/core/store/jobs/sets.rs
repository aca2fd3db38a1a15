//! The jobs of each set, and those of the files of each node. A snapshot does not contain these
//! tables, which follow from the jobs.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::JobId;
use bellwether_base::rng::stable_hash;

use super::Job;
use crate::job::SpecReader;
use crate::job::node_files::{SET_KEY, Source};
use crate::store::State;

/// The set of the definition with the canonical form `spec`.
pub fn set_of(spec: &[u8]) -> Option<String> {
    let metadata = SpecReader::new(spec).metadata();
    if metadata.is_default() {
        return None;
    }
    metadata.get().remove(SET_KEY)
}

/// The jobs that are deployed together.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Sets {
    /// The jobs that have a set, by the hash of its name, which takes less memory than the name.
    named: BTreeSet<(u64, JobId)>,
    /// The jobs of files, by the name of their node. No entry is empty.
    of_nodes: BTreeMap<String, BTreeSet<JobId>>,
}

impl Sets {
    /// Notes that the job `id` has the definition `new` instead of `old`.
    pub(in crate::store) fn define(&mut self, id: JobId, old: Option<&[u8]>, new: Option<&[u8]>) {
        if let Some(set) = old.and_then(set_of) {
            self.named.remove(&(stable_hash(set.as_bytes()), id));
        }
        if let Some(set) = new.and_then(set_of) {
            self.named.insert((stable_hash(set.as_bytes()), id));
        }
        if let Some(Source { node, .. }) = old.and_then(Source::of)
            && let Some(jobs) = self.of_nodes.get_mut(&node)
        {
            jobs.remove(&id);
            if jobs.is_empty() {
                self.of_nodes.remove(&node);
            }
        }
        if let Some(Source { node, .. }) = new.and_then(Source::of) {
            self.of_nodes.entry(node).or_default().insert(id);
        }
    }
}

impl Job {
    /// The file that defines the job, if one does.
    pub fn source(&self) -> Option<Source> {
        Source::of(&self.spec)
    }
}

impl State {
    /// Whether a job for which `is_wanted` returns true belongs to the set `name`.
    pub fn set_has(&self, name: &str, is_wanted: impl Fn(&Job) -> bool) -> bool {
        let hash = stable_hash(name.as_bytes());
        let ids = self.sets.named.range((hash, JobId(0))..=(hash, JobId(u64::MAX)));
        let mut jobs = ids.filter_map(|(_, id)| self.job(*id));
        jobs.any(|job| is_wanted(job) && set_of(&job.spec).is_some_and(|set| set == name))
    }

    /// The names of the nodes whose files define jobs.
    pub fn nodes_with_files(&self) -> impl Iterator<Item = &str> {
        self.sets.of_nodes.keys().map(String::as_str)
    }

    /// The jobs that the files of the node with this name define.
    pub fn jobs_of_files(&self, node: &str) -> impl Iterator<Item = &Job> {
        self.sets.of_nodes.get(node).into_iter().flatten().filter_map(|id| self.job(*id))
    }

    /// # Panics
    /// When the table does not follow from the jobs.
    pub(in crate::store) fn check_sets(&self) {
        let mut wanted = Sets::default();
        for job in self.jobs.values() {
            wanted.define(job.id, None, Some(&job.spec));
        }
        assert_eq!(self.sets, wanted, "invariant: the table of sets must agree with the jobs");
    }
}

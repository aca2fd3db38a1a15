//! The jobs of each set. A snapshot does not contain this table, which follows from the jobs.

use std::collections::BTreeSet;

use bellwether_base::ident::JobId;
use bellwether_base::rng::stable_hash;

use super::Job;
use crate::job::SpecReader;
use crate::store::State;

/// The key of `metadata` that names the set of a job.
pub const SET_KEY: &str = "set";

/// The set of the definition with the canonical form `spec`.
pub fn set_of(spec: &[u8]) -> Option<String> {
    let metadata = SpecReader::new(spec).metadata();
    if metadata.is_default() {
        return None;
    }
    metadata.get().remove(SET_KEY)
}

/// The jobs that have a set, by the hash of its name, which takes less memory than the name.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Sets(BTreeSet<(u64, JobId)>);

impl Sets {
    /// Notes that the job `id` has the definition `new` instead of `old`.
    pub(in crate::store) fn define(&mut self, id: JobId, old: Option<&[u8]>, new: Option<&[u8]>) {
        if let Some(set) = old.and_then(set_of) {
            self.0.remove(&(stable_hash(set.as_bytes()), id));
        }
        if let Some(set) = new.and_then(set_of) {
            self.0.insert((stable_hash(set.as_bytes()), id));
        }
    }
}

impl State {
    /// Whether a job for which `is_wanted` returns true belongs to the set `name`.
    pub fn set_has(&self, name: &str, is_wanted: impl Fn(&Job) -> bool) -> bool {
        let hash = stable_hash(name.as_bytes());
        let ids = self.sets.0.range((hash, JobId(0))..=(hash, JobId(u64::MAX)));
        let mut jobs = ids.filter_map(|(_, id)| self.job(*id));
        jobs.any(|job| is_wanted(job) && set_of(&job.spec).is_some_and(|set| set == name))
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

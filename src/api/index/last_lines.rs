//! Tells failures apart by their last lines, without reading outputs from the disk.
//!
//! It knows only the runs that have ended since the last snapshot that this server has loaded.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{JobId, RunId};
use bellwether_base::rng::stable_hash;
use bellwether_scheduler::run::last_lines::{gist, last_line};
use bellwether_scheduler::run::launch::node_name;
use bellwether_scheduler::store::{Finished, State};

use crate::runs::holders::job_of;

/// For each job, the last failed run of each of its incidents, with the digest of its last line. A
/// job has at most twice as many entries as it had incidents at its last failure, and one more.
#[derive(Debug, Default)]
pub(crate) struct LastLines(BTreeMap<JobId, Vec<(RunId, u64)>>);

impl LastLines {
    pub(super) fn note(&mut self, state: &State, Finished { run, ending, tail }: &Finished) {
        if ending.is_error()
            && let Some(job) = job_of(state, *run)
        {
            let digests = self.0.entry(job.id).or_default();
            let incidents = job.incidents();
            if digests.len() > 2 * (incidents.open().len() + incidents.ended().len()) {
                let needed = BTreeSet::from_iter(incidents.all().filter_map(|it| it.last.run()));
                digests.retain(|(known, _)| needed.contains(known));
            }
            let line = gist(&last_line(tail), &node_name(state, *run));
            digests.push((*run, stable_hash(line.as_bytes())));
        }
        if self.0.len() > 2 * state.jobs().len() {
            self.0.retain(|id, _| state.job(*id).is_some());
        }
    }

    /// A number that is equal for runs whose last lines have the same [`gist`].
    pub(crate) fn digest(&self, job: JobId, run: RunId) -> Option<u64> {
        self.0.get(&job)?.iter().rfind(|(known, _)| *known == run).map(|(_, digest)| *digest)
    }

    /// The number of digests of all jobs.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }
}

//! Tells the failures of a group apart by their last lines, without reading outputs from the disk.
//!
//! It knows only the runs that have ended since the last snapshot that this server has loaded.

use std::collections::BTreeMap;

use bellwether_base::ident::{JobId, RunId};
use bellwether_base::rng::stable_hash;
use bellwether_core::run::last_line::{gist, last_line};
use bellwether_core::store::{Finished, State};

use crate::runs::holders::job_of;

/// For each job of a group, the newest run that has failed, and the digest of its last line.
#[derive(Debug, Default)]
pub(crate) struct LastLines(BTreeMap<JobId, (RunId, u64)>);

impl LastLines {
    pub(super) fn note(&mut self, state: &State, Finished { run, ending, tail }: &Finished) {
        if ending.is_error()
            && let Some(job) = job_of(state, *run)
            && let Some(group) = state.group_of(job.id)
        {
            let line = gist(&last_line(tail), group.node_of(job));
            self.0.insert(job.id, (*run, stable_hash(line.as_bytes())));
        }
        if self.0.len() > 2 * state.jobs().len() {
            self.0.retain(|id, _| state.job(*id).is_some());
        }
    }

    /// A number that is equal for runs whose last lines have the same [`gist`].
    pub(crate) fn digest(&self, job: JobId, run: RunId) -> Option<u64> {
        self.0.get(&job).filter(|(known, _)| *known == run).map(|(_, digest)| *digest)
    }
}

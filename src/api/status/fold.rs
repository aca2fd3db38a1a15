//! Folds the jobs that have the same problem for the same cause into one *part*, which becomes one
//! row. Job groups, callbacks and ended incidents differ only in their keys.

use std::collections::BTreeMap;

use bellwether_base::ident::RunId;
use bellwether_base::time::Wall;
use bellwether_scheduler::run::last_lines::gist;
use bellwether_scheduler::store::Job;

use crate::ApiView;
use crate::types::{JobStateName, JsonStr};

/// The cause of the part that takes the jobs for which a [`Fold`] lacks room.
pub(super) const OTHER_CAUSES: &str = "other causes";

/// Jobs by their key `K`. `T` describes the first job of a part.
pub(super) struct Fold<K, T> {
    /// In the order of their first jobs.
    pub(super) parts: Vec<FoldedJobs<K, T>>,
    places: BTreeMap<K, usize>,
}

/// One part.
pub(super) struct FoldedJobs<K, T> {
    pub(super) key: K,
    pub(super) first: T,
    /// What stands for each job: the name of its node, or its own.
    pub(super) names: Vec<JsonStr<'static>>,
    /// When the first of their problems began.
    pub(super) since: Option<Wall>,
}

impl<K, T> Default for Fold<K, T> {
    fn default() -> Self {
        Self { parts: Vec::new(), places: BTreeMap::new() }
    }
}

impl<K: Ord + Clone, T> Fold<K, T> {
    /// Whether `key` would begin a part beyond the first `max`.
    pub(super) fn lacks_room(&self, key: &K, max: usize) -> bool {
        self.parts.len() >= max && !self.places.contains_key(key)
    }

    /// The position of the part with `key`. A new part begins with `first`.
    pub(super) fn place(&mut self, key: K, first: T) -> usize {
        *self.places.entry(key).or_insert_with_key(|key| {
            self.parts.push(FoldedJobs { key: key.clone(), first, names: Vec::new(), since: None });
            self.parts.len() - 1
        })
    }
}

impl<K, T> FoldedJobs<K, T> {
    pub(super) fn add(&mut self, name: &str, since: Option<Wall>) {
        self.names.push(name.to_owned().into());
        self.since = self.since.into_iter().chain(since).min();
    }
}

/// What is equal for problems with the same cause, on whichever nodes.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CauseKey {
    text: String,
    last_line: Option<u64>,
}

impl CauseKey {
    /// The key of the [`OTHER_CAUSES`].
    pub(super) fn other() -> Self {
        Self { text: OTHER_CAUSES.into(), last_line: None }
    }

    /// The key for the problem `state` that `job` has on `node`. `run` is its last failed run.
    pub(super) fn of(
        view: &ApiView<'_>,
        job: &Job,
        state: JobStateName,
        reason: &str,
        run: Option<RunId>,
        node: &str,
    ) -> Self {
        // `gist` removes numbers, such as the ID of a run. A failure keeps them, because another
        // exit code is another cause.
        if state != JobStateName::Failing {
            return Self { text: gist(reason, node), last_line: None };
        }
        let last_line = run.and_then(|run| view.overview.last_lines.digest(job.id, run));
        Self { text: reason.replace(node, ""), last_line }
    }
}

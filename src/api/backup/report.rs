//! The response to a restore: what it did with each job.

use std::collections::BTreeMap;
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_core::job::warnings::{TagLookup, limited};
use bellwether_core::json::object::ToJson;
use bellwether_core::store::Restored;

use crate::jobs::render;
use crate::types::{JobDifference, JsonStr, RestoreResult, RestoredJob};
use crate::{ApiError, ApiView};

/// Jobs by name, with their ids and versions.
pub(crate) type UnchangedJobs = BTreeMap<Rc<str>, (JobId, u64)>;

/// What a restore did with each job.
#[derive(Debug)]
pub(crate) struct RestoreResults {
    /// What a dry run says about each job, as JSON.
    pub(crate) planned: std::collections::btree_map::IntoValues<String, Vec<u8>>,
    /// The jobs that were changed.
    pub(crate) jobs: std::vec::IntoIter<(Rc<str>, JobId, Restored)>,
    /// The jobs that were already as wanted.
    pub(crate) unchanged: UnchangedJobs,
    /// The warnings about what the restore said of them, by name.
    pub(crate) warnings: BTreeMap<String, Vec<String>>,
    /// Why jobs were left out.
    pub(crate) left_out: std::vec::IntoIter<ApiError>,
    /// The names of the jobs of files.
    pub(super) skipped: std::vec::IntoIter<String>,
    /// What has changed in replaced jobs, by name.
    pub(super) differences: BTreeMap<String, Vec<JobDifference>>,
}

impl RestoreResults {
    /// Appends the next job with its result; `None` after the last one.
    pub(crate) fn next(
        &mut self,
        view: &ApiView<'_>,
        has_node: TagLookup<'_>,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        if let Some(row) = self.planned.next() {
            out.extend_from_slice(&row);
            return Some(());
        }
        let changed = self.jobs.as_slice().first().map(|(name, ..)| name);
        let is_first = |name: &Rc<str>| changed.is_none_or(|changed| name < changed);
        let unchanged = match self.unchanged.first_key_value() {
            Some((name, _)) if is_first(name) => self.unchanged.pop_first(),
            Some(_) | None => None,
        };
        let next = match unchanged {
            Some((name, (id, _))) => Some((name, id, RestoreResult::Unchanged)),
            None => self.jobs.next().map(|(name, id, result)| (name, id, result_of(result))),
        };
        let Some((name, id, result)) = next else {
            if let Some(name) = self.skipped.next() {
                RestoredJob::new(&name, RestoreResult::Skipped).write_json(out);
                return Some(());
            }
            let error = self.left_out.next()?;
            let name = error.job.map(Into::into);
            let error = Some(error.message.into());
            let result = RestoreResult::LeftOut.into();
            RestoredJob { name, result, error, ..RestoredJob::default() }.write_json(out);
            return Some(());
        };
        let job = view.state.job(id);
        let lasting = job.map_or(Vec::new(), |job| {
            render::lasting(view, (&job.spec, &job.timing.timezone), has_node)
        });
        let about_request = self.warnings.remove(&*name).unwrap_or_default();
        let warnings = JsonStr::all(limited(lasting.into_iter().chain(about_request)));
        let changes = self.differences.remove(&*name);
        RestoredJob { warnings, changes, ..RestoredJob::new(&name, result) }.write_json(out);
        Some(())
    }
}

fn result_of(result: Restored) -> RestoreResult {
    match result {
        Restored::Created => RestoreResult::Created,
        Restored::Replaced => RestoreResult::Replaced,
        Restored::Removed => RestoreResult::Removed,
    }
}

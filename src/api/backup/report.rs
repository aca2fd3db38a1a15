//! The response to a restore: what it did with each job.

use std::collections::BTreeMap;
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_job::warnings::{TagLookup, limited};
use bellwether_json::object::ToJson;
use bellwether_scheduler::store::Restored;

use crate::jobs::read::render;
use crate::types::{JobDifference, JsonStr, RestoreResult, RestoredJob};
use crate::{ApiError, ApiView};

/// The jobs that a restore leaves as they are, by name.
pub(crate) type UnchangedJobs = BTreeMap<Rc<str>, UnchangedJob>;

/// A job as the restore has seen it.
#[derive(Debug)]
pub(crate) struct UnchangedJob {
    pub(super) id: JobId,
    pub(super) version: u64,
}

/// What a restore did with a job that was or is stored.
struct JobResult {
    name: Rc<str>,
    id: JobId,
    result: RestoreResult,
}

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
    /// The warning that says what becomes of the pause.
    pub(super) about_pause: Option<String>,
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
        } else if let Some(job) = self.next_by_name() {
            self.write_job(view, has_node, job, out);
        } else if let Some(name) = self.skipped.next() {
            let warnings = JsonStr::all(self.warnings.remove(&name).unwrap_or_default());
            RestoredJob { warnings, ..RestoredJob::new(&name, RestoreResult::Skipped) }
                .write_json(out);
        } else if let Some(warning) = self.about_pause.take() {
            let warnings = JsonStr::all([warning]);
            let result = RestoreResult::Pause.into();
            RestoredJob { warnings, result, ..RestoredJob::default() }.write_json(out);
        } else {
            let error = self.left_out.next()?;
            let row = RestoredJob {
                name: error.job.map(Into::into),
                result: RestoreResult::LeftOut.into(),
                error: Some(error.message.into()),
                ..RestoredJob::default()
            };
            row.write_json(out);
        }
        Some(())
    }

    /// Merges the changed and the unchanged jobs, which are both in the order of their names.
    fn next_by_name(&mut self) -> Option<JobResult> {
        let next_changed = self.jobs.as_slice().first().map(|(name, ..)| name);
        if let Some(unchanged) = self.unchanged.first_entry()
            && next_changed.is_none_or(|changed| unchanged.key() < changed)
        {
            let (name, job) = unchanged.remove_entry();
            return Some(JobResult { name, id: job.id, result: RestoreResult::Unchanged });
        }
        let (name, id, restored) = self.jobs.next()?;
        Some(JobResult { name, id, result: result_of(restored) })
    }

    fn write_job(
        &mut self,
        view: &ApiView<'_>,
        has_node: TagLookup<'_>,
        job: JobResult,
        out: &mut Vec<u8>,
    ) {
        let JobResult { name, id, result } = job;
        let lasting = match view.state.job(id) {
            Some(stored) => {
                render::lasting(view, (&stored.spec, &stored.timing.timezone), has_node)
            }
            None => Vec::new(),
        };
        let about_request = self.warnings.remove(&*name).unwrap_or_default();
        let warnings = JsonStr::all(limited(lasting.into_iter().chain(about_request)));
        let changes = self.differences.remove(&*name);
        RestoredJob { warnings, changes, ..RestoredJob::new(&name, result) }.write_json(out);
    }
}

fn result_of(result: Restored) -> RestoreResult {
    match result {
        Restored::Created => RestoreResult::Created,
        Restored::Replaced => RestoreResult::Replaced,
        Restored::Removed => RestoreResult::Removed,
    }
}

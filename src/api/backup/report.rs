//! The response to a restore: what it did with each job.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;

use crate::api::jobs::render;
use crate::api::{ApiError, ApiView};
use crate::cron::civil;
use crate::ident::JobId;
use crate::job::warnings::{TagLookup, limited};
use crate::json::object::{JsonValue, Maybe, json_object};
use crate::store::Restored;
use crate::time::Wall;

/// Jobs by name, with their ids and versions.
pub(in crate::api) type UnchangedJobs = BTreeMap<Rc<str>, (JobId, u64)>;

/// What a restore did with each job.
#[derive(Debug)]
pub(in crate::api) struct RestoreResults {
    /// What a dry run says about each job, as JSON.
    pub(in crate::api) planned: std::collections::btree_map::IntoValues<String, Vec<u8>>,
    /// The jobs that were changed.
    pub(in crate::api) jobs: std::vec::IntoIter<(Rc<str>, JobId, Restored)>,
    /// The jobs that were already as wanted.
    pub(in crate::api) unchanged: UnchangedJobs,
    /// The warnings about what the restore said of them, by name.
    pub(in crate::api) warnings: BTreeMap<String, Vec<String>>,
    /// Why jobs were left out.
    pub(in crate::api) left_out: std::vec::IntoIter<ApiError>,
    /// What has changed in replaced jobs, by name.
    pub(super) differences: BTreeMap<String, Vec<JobDifference>>,
}

impl RestoreResults {
    /// Appends the next job with its result; `None` after the last one.
    pub(in crate::api) fn next(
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
            Some((name, (id, _))) => Some((name, id, "unchanged")),
            None => self.jobs.next().map(|(name, id, result)| (name, id, word(result))),
        };
        let Some((name, id, result)) = next else {
            let error = self.left_out.next()?;
            let (name, error) = (error.job.as_deref(), Some(&*error.message));
            RestoredJob { name, error, ..RestoredJob::new("", "left_out") }.put(out);
            return Some(());
        };
        let job = view.state.job(id);
        let lasting = job.map_or(Vec::new(), |job| {
            render::lasting(view, (&job.spec, &job.timing.timezone), has_node)
        });
        let about_request = self.warnings.remove(&*name).unwrap_or_default();
        let warnings = limited(lasting.into_iter().chain(about_request));
        let warnings = Some(&warnings).filter(|warnings| !warnings.is_empty());
        let differences = self.differences.remove(&*name);
        RestoredJob { warnings, differences, ..RestoredJob::new(&name, result) }.put(out);
        Some(())
    }
}

fn word(result: Restored) -> &'static str {
    match result {
        Restored::Created => "created",
        Restored::Replaced => "replaced",
        Restored::Removed => "removed",
    }
}

/// What a restore did with a job, or would do.
pub(in crate::api) struct RestoredJob<'a> {
    pub(in crate::api) name: Option<&'a str>,
    pub(in crate::api) result: &'static str,
    pub(in crate::api) warnings: Option<&'a Vec<String>>,
    pub(in crate::api) error: Option<&'a str>,
    pub(in crate::api) next: Option<Option<Wall>>,
    pub(super) differences: Option<Vec<JobDifference>>,
}

impl<'a> RestoredJob<'a> {
    pub(in crate::api) fn new(name: &'a str, result: &'static str) -> Self {
        let (warnings, error, next, differences) = (None, None, None, None);
        Self { name: Some(name), result, warnings, error, next, differences }
    }
}

json_object! {
    job: RestoredJob<'_>;
    /// The name of the job, if it is known.
    name: Option<&str> = job.name;
    /// created, replaced, unchanged, removed or left_out.
    result: &str = job.result;
    /// Messages about parts of the definition that do not work as written.
    warnings: Maybe<&Vec<String>> = Maybe(job.warnings);
    /// Why the job was left out.
    error: Maybe<&str> = Maybe(job.error);
    /// In a dry run: the next due time.
    next: Maybe<Option<Wall>> = Maybe(job.next);
    /// What differs from the replaced job. Without dry-run, only the first 10,000 jobs have it.
    changes: Maybe<&Vec<JobDifference>> = Maybe(job.differences.as_ref());
}

/// A value that a restore changes.
#[derive(Debug)]
pub(super) struct JobDifference {
    key: String,
    old: Value,
    new: Value,
}

impl JobDifference {
    pub(in crate::api) fn all(differences: Vec<(String, Value, Value)>) -> Vec<Self> {
        differences.into_iter().map(|(key, old, new)| Self { key, old, new }).collect()
    }

    /// The difference between two times; `None` if they are equal.
    pub(super) fn of_times(key: &str, old: Option<Wall>, new: Option<Wall>) -> Option<Self> {
        let shown = |at: Option<Wall>| at.map_or(Value::Null, |at| civil::format_utc(at).into());
        (old != new).then(|| Self { key: key.to_owned(), old: shown(old), new: shown(new) })
    }
}

json_object! {
    difference: JobDifference;
    /// The key in the job object.
    key: &String = &difference.key;
    /// The value before the restore.
    old: &Value = &difference.old;
    /// The value after it.
    new: &Value = &difference.new;
}

//! Routes for the versions of a job: list them, store an earlier one again, or forget them.
//!
//! The versions of a name include those of deleted jobs that had this name. A caller with a scope
//! sees only the versions that are in the scope.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::Value;

use bellwether_base::sort::StableSort;
use bellwether_http::Response;
use bellwether_job::fields::processors;
use bellwether_job::format::canonical::masked;
use bellwether_job::{JobField, Spec, SpecReader, ValidJob};
use bellwether_json::object::ToJson;
use bellwether_scheduler::audit::{KeyChange, changes};
use bellwether_scheduler::store::{DELETED_MAX, Job, Operation, Revision, VERSIONS_MAX, Version};

use super::takeover::user_of;
use super::{PutKind, check_count, check_links, store, times};
use crate::change::Change;
use crate::error::{ApiError, ErrorCode};
use crate::jobs::definition::{known_body, malformed};
use crate::jobs::read::stage;
use crate::jobs::stored::{stored_spec, unreadable};
use crate::response::etag::check_version;
use crate::response::paging::Page;
use crate::router::params::{USER, VERSION};
use crate::runs::outcomes::has_succeeded;
use crate::types::{ChangeSinceSuccess, DeletedJob, JobVersion};
use crate::{
    ApiAction, ApiView, Call, ChangeKey, Handled, JobStyle, OnApplied, StoredJobResponse, conflict,
};

/// Most items in one response.
const SHOWN_MAX: usize = VERSIONS_MAX + 2;

/// One step in the history of a name.
enum Step<'a> {
    Stored(Version),
    Deleted(&'a Revision),
}

/// An earlier version, ready to be stored again.
struct RollbackTarget {
    version: u64,
    job: ValidJob,
}

/// Lists the versions, newest first.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let page = Page::of(call, true)?;
    let steps = history(call)?;
    let mut order: Vec<usize> = (0..steps.len()).collect();
    if page.descending {
        order.reverse();
    }
    let job = call.view.job_named(call.segment(0));
    let current = job.map(|job| job.version);
    let mut shown = Vec::new();
    for position in page.cut(order).into_iter().take(SHOWN_MAX) {
        let mut item = object(&steps[..=position], current, call.definition_style());
        if item.current {
            item.since_success = job.and_then(|job| since_success(call.view, job));
        }
        shown.push(item);
    }
    let response = Response::json(200, shown.to_json());
    Ok(ApiAction::Now(response.header("X-Total-Count", steps.len().to_string())))
}

/// How `job` differs from its last version that has succeeded, if that is kept and in the scope.
pub(in crate::jobs) fn since_success(view: &ApiView<'_>, job: &Job) -> Option<ChangeSinceSuccess> {
    let versions = view.state.versions(job);
    // A run keeps its version if the job is changed before it ends.
    let position = match job.newest_executions().find(has_succeeded) {
        Some(run) => {
            let number = view.state.version_of(job, run.id())?;
            versions.iter().position(|version| version.number == number)?
        }
        None => {
            let success = job.counts().last_success?;
            versions.iter().rposition(|version| version.stored <= success)?
        }
    };
    let versions = &versions[position..];
    if !versions.iter().all(|version| view.scope.allows_definition(&version.spec)) {
        return None;
    }
    let mut found = changes(&versions[0].spec, &job.spec);
    found.retain(|change| {
        let field = change.key.raw().split('.').next().and_then(JobField::named);
        !field.is_some_and(|field| field.is_descriptive)
    });
    if found.is_empty() {
        return None;
    }
    let remains = |change: &KeyChange| found.iter().any(|it| it.key == change.key);
    let mut edits = versions.array_windows();
    let [_, last] = edits.rfind(|[old, new]| changes(&old.spec, &new.spec).iter().any(remains))?;
    Some(ChangeSinceSuccess {
        version: versions[0].number,
        time: view.state.stored_at(last),
        author: last.author.to_string().into(),
        changes: found,
    })
}

/// Lists the last deleted job of each name that no job has now.
pub(crate) fn list_deleted(call: &Call<'_>) -> Handled {
    let view = call.view;
    let page = Page::limited(call, 2 * DELETED_MAX, usize::MAX)?;
    let mut by_name = BTreeMap::new();
    for job in view.state.deleted_jobs() {
        if let Some(deletion) = job.deletion()
            && view.selects(job)
            && view.state.job_named(&job.name).is_none_or(|it| !view.scope.contains(it))
        {
            by_name.insert(&job.name, (job, deletion));
        }
    }
    let mut found: Vec<_> = by_name.into_values().collect();
    found.stable_sort_by_key(|(_, deletion)| Reverse(deletion.index));
    let shown = page.cut(&found).into_iter().map(|(job, deletion)| DeletedJob {
        name: job.name.to_string().into(),
        deleted_at: deletion.until,
        author: deletion.actor.to_string().into(),
        version: job.version,
        stage: stage::of(view, job).map(Into::into),
    });
    let response = Response::json(200, Vec::from_iter(shown).to_json());
    Ok(ApiAction::Now(response.header("X-Total-Count", found.len().to_string())))
}

/// Stores an earlier version as a new one. An existing job stays enabled or disabled as it is.
pub(crate) fn rollback(call: &Call<'_>) -> Handled {
    let view = call.view;
    let name = call.segment(0);
    let wanted = wanted_version(call)?;
    let steps = history(call)?;
    let stored = view.job_named(name);
    check_version(call, stored)?;
    let old = stored.and_then(|job| stored_spec(job).ok());
    let found = match wanted {
        Some(number) => named(&steps, number, old.as_ref(), view),
        None => previous(&steps, old.as_ref(), view),
    };
    let RollbackTarget { version, job } = found.map_err(|error| error.of_job(name))?;
    if wanted.is_none() {
        check_same_user(call, version, job.spec()).map_err(|error| error.of_job(name))?;
    }
    call.editor().check_name(view, name)?;
    check_count(view, stored)?;
    check_links(call, job.spec())?;
    let times = times(old.as_ref(), job.spec(), view.now.wall.second());
    let mut then =
        StoredJobResponse { status: 200, rolled_back_to: Some(version), ..Default::default() };
    if old.is_some_and(|old| old.run_as_user != job.spec().run_as_user) {
        let user = user_of(job.spec());
        then.warnings.push(format!("run_as_user: the job and its history now belong to {user}"));
    }
    store(call, job, times, then, PutKind::Rollback(version))
}

/// Checks the `version`, with the definition `spec`, that was chosen for a client that named none.
/// All users share the names of jobs, so the version of a deleted job may be another user's.
fn check_same_user(call: &Call<'_>, version: u64, spec: &Spec) -> Result<(), ApiError> {
    let meant = match call.job() {
        Ok(job) if call.view.state.versions(job).iter().any(|own| own.number == version) => {
            return Ok(());
        }
        Ok(job) => vec![job],
        Err(_) => jobs_with_name(call)?,
    };
    let user = |job: &Job| SpecReader::new(&job.spec).run_as_user().get();
    if meant.into_iter().all(|job| user(job) == spec.run_as_user) {
        return Ok(());
    }
    Err(conflict(&format!(
        "jobs of several users have had this name, and version {version} is that of a deleted job \
         of {}; name the version that you want",
        user_of(spec)
    )))
}

/// Forgets the former versions, and the deleted jobs of this name.
pub(crate) fn clear(call: &Call<'_>) -> Handled {
    let mut jobs = Vec::new();
    for job in jobs_with_name(call)? {
        if let Some(user) = call.text(&USER)
            && SpecReader::new(&job.spec).run_as_user().get() != user
        {
            continue;
        }
        jobs.push(call.editor().change(call.view, job)?.into_inner());
        // The record deletes all versions of a job.
        let versions = call.view.state.versions(job);
        if !versions.iter().all(|version| call.view.scope.allows_definition(&version.spec)) {
            let detail = "the job has versions from before it was yours; ask an administrator";
            return Err(ApiError::new(ErrorCode::Forbidden, detail).of_job(&*job.name));
        }
    }
    let stored = call.view.job_named(call.segment(0));
    check_version(call, stored)?;
    let mut remaining = Vec::new();
    if let Some(job) = stored
        && let Some(version) = call.view.state.versions(job).pop()
    {
        let current = Some(version.number);
        remaining.push(object(&[Step::Stored(version)], current, call.job_style()));
    }
    let response = Response::json(200, remaining.to_json());
    let lock = ChangeKey::Job(call.segment(0).into());
    let change = Operation::ClearVersions(jobs);
    Ok(call.change(lock, Change::Operation(change), OnApplied::Fixed(response)))
}

/// The jobs that have or had the name in the path, oldest first; at least one.
fn jobs_with_name<'a>(call: &Call<'a>) -> Result<Vec<&'a Job>, ApiError> {
    let deleted = call.view.deleted_named(call.segment(0)).filter(|job| job.deletion().is_some());
    let mut jobs: Vec<&Job> = deleted.collect();
    match call.job() {
        Ok(job) => jobs.push(job),
        Err(unknown) if jobs.is_empty() => return Err(unknown),
        Err(_) => {}
    }
    Ok(jobs)
}

/// What is kept of the history of the name in the path, oldest first.
fn history<'a>(call: &Call<'a>) -> Result<Vec<Step<'a>>, ApiError> {
    let mut steps = Vec::new();
    for job in jobs_with_name(call)? {
        for mut version in call.view.state.versions(job) {
            if call.view.scope.allows_definition(&version.spec) {
                version.stored = call.view.state.stored_at(&version);
                steps.push(Step::Stored(version));
            }
        }
        if let Some(deletion) = job.deletion() {
            steps.push(Step::Deleted(deletion));
        }
    }
    Ok(steps)
}

/// The definitions among `steps`, newest first.
fn newest_versions<'s>(steps: &'s [Step<'_>]) -> impl Iterator<Item = &'s Version> {
    steps.iter().rev().filter_map(|step| match step {
        Step::Stored(version) => Some(version),
        Step::Deleted(_) => None,
    })
}

/// The object for the last of `steps`. `current` is the version that the job has now.
fn object(steps: &[Step<'_>], current: Option<u64>, style: JobStyle) -> JobVersion {
    match steps.last() {
        Some(Step::Stored(Version { number, stored: time, author, spec })) => {
            let shown = if style.secrets { (&**spec).into() } else { masked(spec) };
            let mut definition: Value = serde_json::from_slice(&shown).unwrap_or_default();
            // Only the canonical form has this key.
            if let Some(keys) = definition.as_object_mut() {
                keys.remove("sent");
                if let Some(stored) = keys.get_mut("processors") {
                    processors::show(stored, style.secrets);
                }
            }
            JobVersion {
                version: *number,
                time: *time,
                author: author.to_string().into(),
                current: current == Some(*number),
                deleted: false,
                definition,
                changes: newest_versions(steps).nth(1).map(|before| changes(&before.spec, spec)),
                since_success: None,
            }
        }
        Some(Step::Deleted(deletion)) => JobVersion {
            version: deletion.index.0,
            time: deletion.until,
            author: deletion.actor.to_string().into(),
            deleted: true,
            ..JobVersion::default()
        },
        None => JobVersion::default(),
    }
}

/// The `version` in the body; `None` if it has none.
fn wanted_version(call: &Call<'_>) -> Result<Option<u64>, ApiError> {
    match known_body(call, &[VERSION])?.remove(VERSION.key) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => match value.as_u64() {
            Some(number) => Ok(Some(number)),
            None => Err(malformed("version must be the number of a version".into())),
        },
    }
}

/// The version `number`, ready to replace the definition `current`.
fn named(
    steps: &[Step<'_>],
    number: u64,
    current: Option<&Spec>,
    view: &ApiView<'_>,
) -> Result<RollbackTarget, ApiError> {
    let Some(version) = newest_versions(steps).find(|version| version.number == number) else {
        let kept: Vec<String> =
            newest_versions(steps).map(|version| version.number.to_string()).collect();
        let kept = bellwether_base::text::abridged(&kept, 10);
        let message = format!("the job has no version {number}; these are kept: {kept}");
        return Err(ApiError::new(ErrorCode::NotFound, message));
    };
    let spec = Spec::from_bytes(&version.spec)
        .map_err(|error| ApiError::new(ErrorCode::Bug, unreadable(&error)))?;
    Ok(RollbackTarget { version: number, job: ValidJob::rolled_back(spec, current, view.now.wall) })
}

/// The newest version that would change the definition `current`.
fn previous(
    steps: &[Step<'_>],
    current: Option<&Spec>,
    view: &ApiView<'_>,
) -> Result<RollbackTarget, ApiError> {
    for version in newest_versions(steps) {
        let Ok(mut spec) = Spec::from_bytes(&version.spec) else { continue };
        // Storing it would add the ID, so its absence is no difference.
        if view.scope.uid().is_some() {
            spec.run_as_uid = current.and_then(|current| current.run_as_uid);
        }
        let job = ValidJob::rolled_back(spec, current, view.now.wall);
        if Some(job.spec()) != current {
            return Ok(RollbackTarget { version: version.number, job });
        }
    }
    Err(conflict("the job has no earlier version with another definition"))
}

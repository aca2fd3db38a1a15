//! Routes that change a job.

use std::collections::BTreeSet;

use serde_json::Value;

use super::by_hand::unreadable;
use super::definition::{self, FILE, OldZones, context, invalid, malformed};
use super::error::{ApiError, ErrorCode};
use super::fields::Fields;
use super::params::{KILL, NOTE, RUN_ON_CREATE};
use super::tags::check_version;
use super::{
    Answer, ApiView, Call, ChangeLock, Handled, OnApplied, Role, RunOnce, StoredAnswer, applied,
    claim_by_hand, job_object,
};
use crate::cron;
use crate::http::Response;
use crate::ident::Index;
use crate::job::sent::SentValues;
use crate::job::{Concurrency, Context, Draft, Mode, ParsedJob, Processors, Spec, known_keys};
use crate::schedule::timing;
use crate::store::{
    ChainError, EndRules, Facts, JOBS_MAX, Job, JobPut, Overlap, Record, check_chain,
};

/// Most child jobs that an error message lists when they prevent the deletion of their parent job.
const CHILDREN_SHOWN_MAX: usize = 10;

/// POST and PUT: replaces the whole definition by the body of the request, or creates the job.
pub(super) fn replace(call: &Call<'_>) -> Handled {
    definition::read(call, Mode::Replace, |draft| put(call, Mode::Replace, draft))
}

/// PATCH: changes only the keys in the body, or creates the job if it does not exist.
pub(super) fn merge(call: &Call<'_>) -> Handled {
    definition::read(call, Mode::Merge, |draft| put(call, Mode::Merge, draft))
}

/// DELETE: deletes the job. Its open runs continue, or are stopped if the query has `kill`.
pub(super) fn delete(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    check_version(call, Some(job))?;
    if let Some(children) = children(call.view, job) {
        let sentence =
            format!("the job is the parent_job of {children}; change or delete that first");
        return Err(ApiError::new(ErrorCode::HasDependents, sentence));
    }
    let body = job_object::job(call.view, job, Vec::new(), call.job_style());
    let record = Record::JobDelete { job: job.id, kill: call.has(&KILL) };
    let lock = ChangeLock::Job(job.name.to_string());
    Ok(call.change(lock, record, OnApplied::Fixed(Response::json(200, body))))
}

/// Enables a disabled job and disables an enabled one.
pub(super) fn toggle(call: &Call<'_>) -> Handled {
    let disabled = call.job()?.facts.disabled;
    set_disabled(call, !disabled)
}

pub(super) fn enable(call: &Call<'_>) -> Handled {
    set_disabled(call, false)
}

pub(super) fn disable(call: &Call<'_>) -> Handled {
    set_disabled(call, true)
}

fn put(call: &Call<'_>, mode: Mode, draft: Draft) -> Handled {
    let path_name = Some(call.segment(0)).filter(|name| !name.is_empty());
    let fields = Fields::of(call, known_keys().chain([FILE]))?;
    let name = draft.name(path_name).map_err(invalid)?.to_owned();
    let stored = call.view.state.job_named(&name);
    check_version(call, stored)?;
    if stored.is_none() && call.view.state.jobs_by_name().len() >= JOBS_MAX {
        let sentence = format!("there are {JOBS_MAX} jobs already, which is the limit");
        return Err(ApiError::new(ErrorCode::TooManyJobs, sentence));
    }
    let old = stored.map(stored_spec).transpose()?;
    let is_old = |zone: &str| old.as_ref().is_some_and(|old| old.timezone == zone);
    let zones = OldZones { zones: call.view.zones, is_old: &is_old };
    let context = Context { zones: &zones, ..context(call.view) };
    let parsed = draft.finish(old.as_ref(), mode, path_name, &context).map_err(invalid)?;
    check_parent(call.view, &parsed.spec)?;
    check_user(call, &parsed.spec)?;
    let run_once = if call.has(&RUN_ON_CREATE) { RunOnce::Wanted } else { RunOnce::No };
    let ParsedJob { spec, canonical, warnings, ignored } = parsed;
    let pretty = call.wants_pretty();
    let is_unchanged = false;
    let then =
        StoredAnswer { status: 201, warnings, ignored, pretty, fields, run_once, is_unchanged };
    Ok(put_change(call, stored, old.as_ref(), spec, canonical, then))
}

/// Refuses to let a caller without the role admin decide what another user runs, unless the policy
/// of this node's launcher allows that.
fn check_user(call: &Call<'_>, spec: &Spec) -> Result<(), ApiError> {
    let user = &spec.run_as_user;
    if user.is_empty()
        || call.peer.role >= Some(Role::Admin)
        || call.view.host.any_writer.contains(user)
    {
        return Ok(());
    }
    let sentence = format!(
        "run_as_user: a job of \"{user}\" needs the role admin, or the line any-writer in the \
         policy file of the launcher"
    );
    Err(ApiError::new(ErrorCode::Forbidden, sentence))
}

fn set_disabled(call: &Call<'_>, disabled: bool) -> Handled {
    let job = call.job()?;
    check_version(call, Some(job))?;
    let old = stored_spec(job)?;
    let mut spec = Spec { disabled, ..old.clone() };
    if let Some(note) = note(call)? {
        spec.note = note;
    }
    let bytes = spec.to_bytes();
    let then = StoredAnswer { status: 200, pretty: call.wants_pretty(), ..StoredAnswer::default() };
    Ok(put_change(call, Some(job), Some(&old), spec, bytes, then))
}

/// The change that stores `spec`. It moves the mark, up to which due times are decided, and the
/// anchor, from which `@every` counts, if the new definition requires it.
fn put_change(
    call: &Call<'_>,
    stored: Option<&Job>,
    old: Option<&Spec>,
    spec: Spec,
    canonical: Vec<u8>,
    then: StoredAnswer,
) -> Answer {
    let now = call.view.now.wall.second();
    let other_times = old.is_none_or(|old| !same_times(old, &spec));
    let enabled = old.is_some_and(|old| old.disabled && !spec.disabled);
    let other_start = old.is_none_or(|old| old.starts_at != spec.starts_at);
    // A due time exactly at `starts_at` must run, so the mark is one second earlier.
    let start = spec.starts_at.map_or(now, |at| at.second().plus(-1));
    // All due times before the old expiry are decided. If an expired job gets a later expiry, due
    // times between the old expiry and now don't run.
    let expired = |old: &Spec| old.expires_at.is_some_and(|at| at.second() < now);
    let revived = old.is_some_and(|old| expired(old) && old.expires_at != spec.expires_at);
    let moves = other_times || enabled || other_start || revived;
    let put = JobPut {
        name: spec.name.clone(),
        spec: readable(call.view, &spec, canonical),
        timing: timing(&spec),
        facts: facts(&spec),
        mark: moves.then(|| now.max(start)),
        anchor: other_times.then_some(now),
    };
    let is_same =
        |job: &&Job| *job.spec == *put.spec && *job.timing == put.timing && job.facts == put.facts;
    // The answer to a request with a key is kept, and only a record can do that.
    if let Some(job) = stored.filter(is_same).filter(|_| !call.has_key()) {
        return unchanged(call, job, put, then);
    }
    let lock = ChangeLock::Job(spec.name);
    let mut answer = call.change(lock, Record::JobPut(put), OnApplied::Stored(then));
    if let Answer::Change(change) = &mut answer {
        change.settle = stored.map(|job| job.id);
    }
    answer
}

/// The answer if the definition is already the wanted one. Then nothing is recorded, except a run
/// if the client wants one.
fn unchanged(call: &Call<'_>, job: &Job, put: JobPut, mut then: StoredAnswer) -> Answer {
    then.is_unchanged = true;
    let lock = ChangeLock::Job(job.name.to_string());
    if then.run_once == RunOnce::Wanted {
        match claim_by_hand(call.view, job) {
            Ok(claim) => {
                then.run_once = RunOnce::Done;
                return call.change(lock, claim, OnApplied::Stored(then));
            }
            Err(why) => then.warnings.push(format!("runoncreate: {why}")),
        }
        then.run_once = RunOnce::No;
    }
    let response = applied(call.view, &lock, OnApplied::Stored(then), Index(0));
    let nothing = OnApplied::Stored(StoredAnswer::default());
    let mut answer = call.change(lock, Record::JobPut(put), nothing);
    if let Answer::Change(change) = &mut answer {
        change.instead = Some(response);
    }
    answer
}

/// The bytes to store for `spec`, whose canonical form is `canonical`. While the cluster has a
/// server that can't read them, two things are left out that are not essential: values as the
/// client sent them, and the effect of processors.
pub(super) fn readable(view: &ApiView<'_>, spec: &Spec, canonical: Vec<u8>) -> Vec<u8> {
    let schema = view.state.schema();
    if schema > 2 {
        return canonical;
    }
    let mut older = Spec { processors: Processors::default(), ..spec.clone() };
    if schema < 2 {
        older.sent = SentValues::default();
    }
    older.to_bytes()
}

/// The properties of a definition that the state keeps outside the stored bytes, so that it need
/// not parse them.
pub(super) fn facts(spec: &Spec) -> Facts {
    Facts {
        disabled: spec.disabled,
        overlap: overlap(spec),
        per_node: spec.runs_on_each(),
        keep: u16::try_from(spec.keep).unwrap_or(u16::MAX),
        retries: u8::try_from(spec.retries).unwrap_or(u8::MAX),
        ends: EndRules::new(spec.idempotent, spec.ephemeral),
    }
}

fn overlap(spec: &Spec) -> Overlap {
    match spec.concurrency {
        Concurrency::Allow => Overlap::Allow,
        Concurrency::Forbid => Overlap::Forbid,
        Concurrency::Replace => Overlap::Replace,
        Concurrency::Queue => Overlap::Queue(u8::try_from(spec.queue_max).unwrap_or(u8::MAX)),
    }
}

/// The child jobs of `job` as a list for an error message; `None` if there are none.
fn children(view: &ApiView<'_>, job: &Job) -> Option<String> {
    let mut names = view.state.children(&job.name).map(|child| format!("\"{}\"", child.name));
    let mut shown: Vec<String> = names.by_ref().take(CHILDREN_SHOWN_MAX).collect();
    let more = names.count();
    if more > 0 {
        shown.push(format!("{more} more"));
    }
    (!shown.is_empty()).then(|| shown.join(", "))
}

/// Whether two definitions have the same due times. It compares the parsed schedules, not their
/// texts. A job with a parent job has no due times.
fn same_times(old: &Spec, new: &Spec) -> bool {
    let never = |spec: &Spec| !spec.parent_job.is_empty();
    if never(old) || never(new) {
        return never(old) && never(new);
    }
    let read = |spec: &Spec| cron::parse(&spec.schedule).map(|expression| expression.schedule);
    let same_schedule = || old.schedule == new.schedule || read(old) == read(new);
    old.timezone == new.timezone && same_schedule()
}

/// The `note` in the body of the request; `None` if there is no body or no note.
pub(super) fn note(call: &Call<'_>) -> Result<Option<String>, ApiError> {
    if call.body().is_empty() {
        return Ok(None);
    }
    let object = crate::job::json::read_object(call.body())
        .map_err(|error| malformed(format!("the body is not a valid JSON object: {error}")))?;
    match object.get(NOTE.key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(note)) if note.len() <= crate::job::spec::NOTE_MAX_BYTES => {
            Ok(Some(note.clone()))
        }
        Some(_) => Err(malformed("note must be a text of at most 4096 bytes".into())),
    }
}

pub(super) fn stored_spec(job: &Job) -> Result<Spec, ApiError> {
    Spec::from_bytes(&job.spec).map_err(|error| ApiError::new(ErrorCode::Bug, unreadable(&error)))
}

/// Refuses a job whose parent job does not exist, runs after this job or is ephemeral, and an
/// ephemeral job that is a parent job.
fn check_parent(view: &ApiView<'_>, spec: &Spec) -> Result<(), ApiError> {
    let (name, parent) = (&*spec.name, &*spec.parent_job);
    if parent.is_empty() && !spec.ephemeral {
        return Ok(());
    }
    if view.state.job_named(parent).is_some_and(|parent| parent.facts.ends.is_ephemeral()) {
        return Err(invalid(ephemeral_parent(parent)));
    }
    let stored = spec.ephemeral.then(|| view.state.job_named(name)).flatten();
    if let Some(children) = stored.and_then(|job| children(view, job)) {
        let sentence = format!("ephemeral: the job is the parent_job of {children}; use false");
        return Err(ApiError::new(ErrorCode::HasDependents, sentence));
    }
    let parent_of = |of: &str| {
        if of == name {
            Some(parent)
        } else {
            view.state.job_named(of).map(|job| &*job.timing.parent)
        }
    };
    check_chain(name, &parent_of, &mut BTreeSet::new()).map_err(|error| {
        invalid(match error {
            ChainError::Missing(..) => {
                format!("parent_job: there is no job named \"{parent}\"; create that first")
            }
            ChainError::Cycle(name) => format!(
                "parent_job: \"{parent}\" runs after \"{name}\" already, so neither would start"
            ),
            ChainError::Ephemeral(..) => ephemeral_parent(parent),
        })
    })
}

/// Says that no job can run after `parent`.
pub(super) fn ephemeral_parent(parent: &str) -> String {
    format!("parent_job: \"{parent}\" is ephemeral, so it is deleted when it has succeeded")
}

/// Clears the history of a job and its counts, except for runs that may be alive.
pub(super) fn clear_history(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    check_version(call, Some(job))?;
    let lock = ChangeLock::Job(job.name.to_string());
    let then = StoredAnswer { status: 200, pretty: call.wants_pretty(), ..StoredAnswer::default() };
    Ok(call.change(lock, Record::HistoryCleared(job.id), OnApplied::Stored(then)))
}

//! Routes that store, delete, enable or disable a job, or clear its history. `versions` lists and
//! restores former definitions. `node_files` is no route: it stores the jobs of a node's files.
//!
//! The other modules check a definition before it is stored: `locks` its lock, `overdue` an `@at`
//! that has passed, `takeover` a change of its user, and `round_trip` an object that the client has
//! read and sends back.

pub(crate) mod locks;
pub(crate) mod node_files;
pub(crate) mod overdue;
pub(crate) mod round_trip;
mod takeover;
pub(crate) mod versions;

use std::collections::BTreeSet;

use serde_json::Map;

use bellwether_base::english::counted;
use bellwether_base::ident::{Index, check_job_name};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::{self as cron, civil, moment::Direction};
use bellwether_http::Response;
use bellwether_job::callback::is_callback;
use bellwether_job::fields::value::Texts;
use bellwether_job::traps::check_paths;
use bellwether_job::warnings::NEVER_FIRES;
use bellwether_job::{Context, Draft, Mode, Spec, ValidJob, known_keys};
use bellwether_scheduler::store::{
    ChainError, Fire, JOBS_MAX, Job, JobPut, Queue, SET_KEY, check_chain,
};

use crate::change::{Authorized, Change, HIDDEN_CHILD, Times};
use crate::error::{ApiError, ErrorCode};
use crate::jobs::control::expiry;
use crate::jobs::control::suspension::{
    Terms, about_full_nodes, about_offsets, about_queued, about_steps,
};
use crate::jobs::control::trigger::{EPHEMERAL_WARNING, claim_manually, instead_of};
use crate::jobs::deferred;
use crate::jobs::definition::{
    self, FILE, OldZones, context, ephemeral_parent, invalid, launcher_warning, optional_object,
};
use crate::jobs::dry_run::{job_as, next_of};
use crate::jobs::read::render;
use crate::jobs::stored::stored_spec;
use crate::response::etag::check_version;
use crate::response::fields::Fields;
use crate::router::params::{KILL, OWED_SINCE, REASON, RUN_ON_CREATE, WITHDRAW, is_false};
use crate::runs::leftovers::after_deletion;
use crate::types::Stage;
use crate::{
    ApiAction, ApiView, Call, ChangeKey, Handled, OnApplied, RunOnce, StoredJobResponse, applied,
};
use overdue::Overdue;

/// Most child jobs that an error message lists when they prevent the deletion of their parent job.
const CHILDREN_SHOWN_MAX: usize = 10;

/// How a definition is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PutKind {
    Plain,
    /// It replaces a callback, whose waiting calls are withdrawn.
    Withdrawal,
    /// It has missed its one-off time, and may be a withdrawal too.
    Late {
        withdraws: bool,
    },
    /// It is this earlier version.
    Rollback(u64),
}

impl PutKind {
    fn withdraws(self) -> bool {
        matches!(self, Self::Withdrawal | Self::Late { withdraws: true })
    }
}

/// POST and PUT: replaces the whole definition by the body of the request, or creates the job.
pub(crate) fn replace(call: &Call<'_>) -> Handled {
    definition::read(call, Mode::Replace, |draft| put(call, Mode::Replace, draft))
}

/// PATCH: changes only the keys in the body, or creates the job if they define a whole one.
pub(crate) fn merge(call: &Call<'_>) -> Handled {
    definition::read(call, Mode::Merge, |draft| put(call, Mode::Merge, draft))
}

/// DELETE: deletes the job. Its open runs and leftover processes continue, or are stopped if the
/// query has `kill`.
pub(crate) fn delete(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let authorized = call.editor().delete(call.view, job)?;
    check_version(call, Some(job))?;
    if let Some(children) = children(call.view, job) {
        let message =
            format!("the job is the parent_job of {children}; change or delete that first");
        return Err(ApiError::new(ErrorCode::HasDependents, message).of_job(&*job.name));
    }
    let body = render::job(call.view, job, Vec::new(), call.job_style());
    let response = Response::json(200, body);
    let kill = call.has(&KILL);
    let then = if kill { after_deletion(call, job, response) } else { OnApplied::Fixed(response) };
    let lock = ChangeKey::Job(job.name.to_string());
    Ok(call.change(lock, Change::Delete { job: authorized, kill }, then))
}

/// Enables a disabled job and disables an enabled one.
pub(crate) fn toggle(call: &Call<'_>) -> Handled {
    let disabled = call.job()?.facts.disabled;
    set_disabled(call, !disabled, None)
}

pub(crate) fn enable(call: &Call<'_>) -> Handled {
    let since = call.time(&OWED_SINCE, Direction::Past)?;
    set_disabled(call, false, since.map(Wall::second))
}

pub(crate) fn disable(call: &Call<'_>) -> Handled {
    set_disabled(call, true, None)
}

/// Clears the history of a job and its counts, except for runs that may be alive.
pub(crate) fn clear_history(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    let change = Change::ClearHistory(call.editor().change(call.view, job)?);
    check_version(call, Some(job))?;
    let lock = ChangeKey::Job(job.name.to_string());
    let then = StoredJobResponse { status: 200, ..StoredJobResponse::default() };
    Ok(call.change(lock, change, OnApplied::Stored(then)))
}

fn put(call: &Call<'_>, mode: Mode, mut draft: Draft) -> Handled {
    let view = call.view;
    let path_name = Some(call.segment(0)).filter(|name| !name.is_empty());
    let fields = Fields::of(call, known_keys().chain([FILE]))?;
    let name = draft.name(path_name)?.to_owned();
    call.editor().prepare(view, (&name, mode), &mut draft)?;
    let stored = view.job_named(&name);
    check_version(call, stored)?;
    let old = match stored.map(stored_spec).transpose() {
        // A whole definition repairs a job that can't be read.
        Err(_) if mode == Mode::Replace => None,
        old => old?,
    };
    let mut warnings = Vec::from_iter(about_dependents(view, &name, &draft));
    let is_old = |zone: &str| old.as_ref().is_some_and(|old| old.timezone == zone);
    let zones = OldZones { zones: view.zones, is_old: &is_old };
    let context = Context { zones: &zones, ..context(view) };
    let may_take_over = mode == Mode::Merge && takeover::names_user(&draft);
    let sent = if may_take_over { Some(draft.clone()) } else { None };
    let run_on_origin = round_trip::keep_edits(view, &name, mode, &mut draft);
    let is_partial = mode == Mode::Merge && !is_whole(&draft);
    if let Some(old) = &old
        && mode == Mode::Merge
        && !is_partial
    {
        warnings.extend(round_trip::about_omitted(&draft, old));
    }
    // A copy of a job object has each key.
    let names_deadline = draft.sets("start_deadline") && !draft.has("version");
    let job = draft.finish(old.as_ref(), mode, path_name, &context);
    if is_partial && job.is_err() {
        // What the client lacks may be the job, and not a key.
        call.job_named(&name)?;
    }
    let mut job = job.map_err(|error| ApiError::from(error).of_job(&name))?;
    check_count(view, stored)?;
    job.run_on_origin = Some(run_on_origin);
    job.warn_of_tags(|tags| definition::node_count(view, tags));
    let checked = job
        .check_traps(stored.map(|it| &*it.spec))
        .and_then(|()| check_paths(job.spec(), old.as_ref()))
        .and_then(|()| job.spec().check_new(stored.map(|it| &*it.spec)))
        .and_then(|()| job.choose_hosts(&|name| definition::stored_hosts(view, name)));
    checked.map_err(|error| ApiError::from(error).of_job(&name))?;
    if !call.has(&RUN_ON_CREATE) {
        overdue::check_age(view, stored, job.spec()).map_err(|error| error.of_job(&name))?;
    }
    if !names_deadline {
        overdue::extend_deadline(view, stored, &mut job);
    }
    if let Some(sent) = &sent
        && let Some(old) = &old
    {
        // A caller without the right must learn that first.
        call.editor().put(view, &job, Times { mark: None, anchor: None })?;
        warnings.extend(takeover::check(call, sent, (old, &job), &context)?);
    }
    if let Some(until) = job.spec().disabled_until
        && old.as_ref().is_none_or(|old| old.disabled_until != Some(until))
    {
        expiry::check_future("disabled_until", until, view.now.wall)
            .map_err(|it| it.of_job(&name))?;
    }
    check_links(call, job.spec())?;
    warnings.extend(launcher_warning(view, job.spec()));
    warnings.extend(crate::jobs::notify::recipients::notify_warnings(view, job.spec()));
    let withdraws = call.has(&WITHDRAW) && stored.is_some_and(|job| is_callback(&job.spec));
    if call.has(&WITHDRAW) && stored.is_some() && !withdraws {
        warnings.push("kill: has no effect, because the job is no callback".into());
    }
    let kind = if withdraws { PutKind::Withdrawal } else { PutKind::Plain };
    let run_once = if call.has(&RUN_ON_CREATE) { RunOnce::Wanted } else { RunOnce::No };
    if call.text(&RUN_ON_CREATE).is_some_and(is_false) {
        let why = "counts with any value, as in Dkron; leave it out to start no run";
        warnings.push(format!("{}: {why}", RUN_ON_CREATE.key));
    }
    let then = StoredJobResponse {
        status: 201,
        warnings,
        fields,
        run_once,
        ..StoredJobResponse::default()
    };
    let times = times(old.as_ref(), job.spec(), view.now.wall.second());
    store_with_time(call, job, times, then, kind)
}

/// Like [`store`], for a definition from a client, whose `@at` may have passed.
fn store_with_time(
    call: &Call<'_>,
    mut job: ValidJob,
    mut times: Times,
    mut then: StoredJobResponse,
    mut kind: PutKind,
) -> Handled {
    let view = call.view;
    let stored = view.job_named(&job.spec().name);
    let is_correction = is_correction(view, stored, job.spec(), kind);
    if is_correction {
        job.warnings.retain(|warning| warning != NEVER_FIRES);
    }
    match overdue::of(view, stored, job.spec()) {
        Some(Overdue::Runs(at)) => {
            job.warnings.retain(|warning| warning != NEVER_FIRES);
            if then.run_once == RunOnce::No {
                // As if the job had been stored just before its only due time.
                times = Times { mark: Some(at.plus(-1)), anchor: Some(at.plus(-1)) };
                then.is_overdue = true;
            }
        }
        Some(_) if then.run_once == RunOnce::Wanted => {}
        Some(Overdue::Repeated(_)) if is_correction => {}
        Some(Overdue::Repeated(warning)) => job.warnings.push(warning.into()),
        Some(Overdue::Missed(why)) => {
            let remedy = overdue::remedy(&job.spec().name);
            job.warnings.retain(|warning| warning != NEVER_FIRES);
            job.warnings.extend([why.into(), remedy]);
            kind = PutKind::Late { withdraws: kind.withdraws() };
        }
        Some(Overdue::Done) => return already_done(call, job, times, then),
        None => {}
    }
    store(call, job, times, then, kind)
}

/// The response to a client that repeats its request for a job which has succeeded since.
fn already_done(call: &Call<'_>, job: ValidJob, times: Times, then: StoredJobResponse) -> Handled {
    let put = call.editor().put(call.view, &job, times)?;
    let then = StoredJobResponse { is_unchanged: true, ignored: job.ignored, ..then };
    let mut body = job_as(call.view, &put, vec![overdue::REPEATED.into()]);
    render::add_stage(Some(Stage::Succeeded), &mut body);
    let response = then.response(call.view, &put.name, body);
    Ok(without_record(call, put, response))
}

/// Whether a call still waits for its turn or for a retry, and so gets the `new` definition.
fn is_correction(view: &ApiView<'_>, stored: Option<&Job>, new: &Spec, kind: PutKind) -> bool {
    let Some(stored) = stored.filter(|job| job.timing.schedule == new.schedule) else {
        return false;
    };
    let follows = |run| view.state.follows_edits(run) && view.is_unsent(run);
    let waits = stored.owed_retries().next().is_some() || stored.open_runs().any(follows);
    kind == PutKind::Plain && waits
}

/// Whether `draft` says both when and what to run, as a new job must.
fn is_whole(draft: &Draft) -> bool {
    let has_any = |keys: &[&str]| keys.iter().any(|key| draft.has(key));
    has_any(&["schedule", "parent_job"]) && has_any(&["command", "unit", "executor"])
}

/// Refuses to create a job beyond [`JOBS_MAX`]. `stored` is the job that would be replaced.
fn check_count(view: &ApiView<'_>, stored: Option<&Job>) -> Result<(), ApiError> {
    if stored.is_some() || view.state.jobs().len() < JOBS_MAX {
        return Ok(());
    }
    let message = format!("there are {JOBS_MAX} jobs already, which is the limit");
    Err(ApiError::new(ErrorCode::TooManyJobs, message))
}

/// Checks what links `spec` to other jobs: its parent job, its set and its lock.
fn check_links(call: &Call<'_>, spec: &Spec) -> Result<(), ApiError> {
    check_parent(call, spec).map_err(|error| error.of_job(&*spec.name))?;
    if let Some(set) = spec.metadata.get(SET_KEY) {
        call.editor().check_set(call.view, set).map_err(|error| error.of_job(&*spec.name))?;
    }
    let Some(lock) = spec.lock() else { return Ok(()) };
    // The definition of a lock outside the scope is not the caller's to see.
    locks::check_scope(call.view, &spec.name, &lock)?;
    locks::check_agreement(call.view, (&spec.name, &lock), &|_| false)
}

/// A job that is enabled owes its due times after `since`, by default after now.
fn set_disabled(call: &Call<'_>, disabled: bool, since: Option<Second>) -> Handled {
    let stored = call.job()?;
    check_version(call, Some(stored))?;
    let old = stored_spec(stored)?;
    let mut keys = optional_object(call)?;
    let until = if disabled { expiry::take_end(call, &mut keys)? } else { None };
    keys.insert("disabled".into(), disabled.into());
    if let Some(reason) = keys.remove(REASON.key) {
        keys.insert("disabled_reason".to_owned(), reason);
    }
    let annotated = |keys: &Map<_, _>, until| {
        ValidJob::annotated(&old, keys, until).map_err(|error| {
            // Released versions have this code for an invalid note.
            let mut error = ApiError::from(error).of_job(&old.name);
            error.code = ErrorCode::Malformed;
            error
        })
    };
    let mut job = annotated(&keys, until.map(Second::wall))?;
    let mut then = StoredJobResponse { status: 200, ..StoredJobResponse::default() };
    if let Some(current) = Terms::of_job(&old)
        && let Some(wanted) = Terms::of_job(job.spec())
        && current.prevail(call, wanted)
    {
        then.warnings.extend(current.kept(wanted));
        job = annotated(&Map::new(), current.until)?;
    }
    let now = call.view.now.wall.second();
    // The leader never moves the mark before a decided due time.
    let times = times(Some(&old), job.spec(), since.map_or(now, |since| since.min(now)));
    store(call, job, times, then, PutKind::Plain)
}

/// Authorizes and stores `job`.
fn store(
    call: &Call<'_>,
    job: ValidJob,
    times: Times,
    then: StoredJobResponse,
    kind: PutKind,
) -> Handled {
    let put = call.editor().put(call.view, &job, times)?;
    let stored = call.view.state.job_named(&put.name);
    let effects = stored.map(|stored| about_effects(call.view, stored, job.spec(), &put, kind));
    let mut effects = effects.unwrap_or_default();
    if let Some(lock) = locks::joined(call.view, job.spec()) {
        effects.extend(locks::about_sharing(call.view, job.spec(), &lock));
    }
    if then.run_once == RunOnce::Wanted
        && job.spec().ephemeral
        && let Some(due) = next_of(call.view, &put)
    {
        effects.push(format!("{EPHEMERAL_WARNING}{}", instead_of(call.view, &put.timing, due)));
    }
    let warnings = [effects, job.warnings, then.warnings].concat();
    let then = StoredJobResponse { warnings, ignored: job.ignored, ..then };
    // The response to a request with a key is kept, and only a record can do that.
    if let Some(job) = stored.filter(|job| put.leaves_unchanged(job) && !call.has_key())
        && (!kind.withdraws() || job.runs_to_withdraw(&put.spec).is_empty())
    {
        return Ok(unchanged(call, job, put, then));
    }
    let lock = ChangeKey::Job(put.name.clone());
    let change = match kind {
        PutKind::Plain => Change::Put(put),
        PutKind::Withdrawal => Change::Withdrawal(put),
        PutKind::Late { withdraws } => Change::LatePut { put, withdraws },
        PutKind::Rollback(to) => Change::Rollback { put, to },
    };
    let mut action = call.change(lock, change, OnApplied::Stored(then));
    if let ApiAction::Change(change) = &mut action {
        change.settle = stored.map(|job| job.id);
    }
    Ok(action)
}

/// The warnings about what `new` does to the suspension of `stored`, and about its queued runs.
fn about_effects(
    view: &ApiView<'_>,
    stored: &Job,
    new: &Spec,
    put: &JobPut,
    kind: PutKind,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if stored.facts.disabled
        && let Ok(old) = stored_spec(stored)
        && let Some(current) = Terms::of_job(&old)
    {
        warnings.extend(current.replaced(Terms::of_job(new), view.now.wall));
    }
    if new.disabled && !stored.facts.disabled {
        warnings.extend(about_offsets(view, stored.queued_runs()));
        warnings.extend(about_steps(view, stored));
        let mut coming =
            view.past().scheduled(stored, &(view.now.wall.second().plus(1)..=civil::LAST));
        if let (Some(last), None) = (coming.next(), coming.next())
            && new.disabled_until.is_none_or(|until| until > last.wall())
        {
            let last = civil::format_utc(last.wall());
            warnings.push(format!("it will never run again unless it is enabled before {last}"));
        }
    }
    if new.disabled || put.mark.is_some() {
        warnings.extend(deferred::about_dropped(view, stored, put));
    }
    let held = stored.open_fires().flat_map(|fire| fire.runs_in(Queue::Held)).count();
    if held > 0 && !new.disabled {
        warnings.push(format!("{} will now start", counted(held, "held run")));
    }
    let is_edited = !stored.facts.disabled && *stored.spec != *put.spec;
    let former_time = cron::one_off_time(&stored.timing.schedule);
    let new_time = cron::one_off_time(&new.schedule);
    let is_moved = former_time.zip(new_time).is_some_and(|(former, new)| former != new);
    if kind.withdraws() {
        if let Some(at) = new_time
            && former_time == Some(at)
            && at <= stored.decided_until
            && !stored.runs_to_withdraw(&put.spec).is_empty()
        {
            let name = &stored.name;
            let at = civil::format_utc(at.wall());
            warnings.push(format!(
                "kill: the callback has no new time; to send a withdrawn call: bellwether rerun \
                 {name} --at {at}"
            ));
        }
    } else if new.disabled || (is_edited && !is_moved) {
        if !new.disabled {
            let mut runs = Vec::from_iter(stored.open_fires().flat_map(Fire::executions));
            runs.retain(|it| it.run.awaits_offset() || view.awaits_turn(it));
            runs.retain(|it| !view.state.follows_edits(it.id()));
            warnings.extend(about_queued(runs.len(), Some(&stored.name)));
        }
        warnings.extend(about_full_nodes(view, stored));
        let mut released = stored.open_runs().filter(|run| !view.state.is_queued(*run));
        if new.disabled && released.any(|run| view.has_failed(run.node)) {
            warnings.push(format!(
                "an open run may still start when its node responds again; to end it: bellwether \
                 kill {}",
                stored.name
            ));
        }
    }
    warnings
}

/// Moves the mark, up to which due times are decided, and the anchor, from which `@every` counts,
/// if the change from `old` to `spec` requires it.
fn times(old: Option<&Spec>, spec: &Spec, mut now: Second) -> Times {
    let other_times = old.is_none_or(|old| !same_times(old, spec));
    let enabled = old.is_some_and(|old| old.disabled && !spec.disabled);
    // The leader may not have enabled the job yet, but it owes the due times since then.
    if enabled
        && !other_times
        && let Some(until) = old.and_then(|old| old.disabled_until)
    {
        now = now.min(until.second_rounded_up().plus(-1));
    }
    let other_start = old.is_none_or(|old| old.starts_at != spec.starts_at);
    // A due time exactly at `starts_at` must run, so the mark is one second earlier.
    let start = spec.starts_at.map_or(now, |at| at.second().plus(-1));
    // All due times before the old expiry are decided. If an expired job gets a later expiry, due
    // times between the old expiry and now don't run.
    let expired = |old: &Spec| old.expires_at.is_some_and(|at| at.second() < now);
    let revived = old.is_some_and(|old| expired(old) && old.expires_at != spec.expires_at);
    let moves = other_times || enabled || other_start || revived;
    let mark = if moves { Some(now.max(start)) } else { None };
    let anchor = if other_times { Some(now) } else { None };
    Times { mark, anchor }
}

/// The response if the definition is already the wanted one. Then nothing is recorded, except a run
/// if the client wants one.
fn unchanged(
    call: &Call<'_>,
    job: &Job,
    put: Authorized<JobPut>,
    mut then: StoredJobResponse,
) -> ApiAction {
    then.is_unchanged = true;
    let lock = ChangeKey::Job(job.name.to_string());
    if then.run_once == RunOnce::Wanted {
        match claim_manually(call.view, job, false, Texts::new()) {
            Ok(claim) => {
                then.run_once = RunOnce::Done;
                return call.change(lock, Change::Claim(claim), OnApplied::Stored(then));
            }
            Err(error) => then.warnings.push(format!("runoncreate: {}", error.message)),
        }
        then.run_once = RunOnce::No;
    }
    let response = applied(call.view, &lock, OnApplied::Stored(then), Index(0));
    without_record(call, put, response)
}

/// Sends `response` after the earlier changes of the job, and does not record `put`.
fn without_record(call: &Call<'_>, put: Authorized<JobPut>, response: Response) -> ApiAction {
    let lock = ChangeKey::Job(put.name.clone());
    let nothing = OnApplied::Stored(StoredJobResponse::default());
    let mut action = call.change(lock, Change::Put(put), nothing);
    if let ApiAction::Change(change) = &mut action {
        change.instead = Some(response);
    }
    action
}

/// A warning if `dependent_jobs`, which a request cannot set, names a job that is no child of
/// `name`.
fn about_dependents(view: &ApiView<'_>, name: &str, draft: &Draft) -> Option<String> {
    let is_child = |job: &Job| *job.timing.parent == *name;
    let other = draft.dependent_jobs().find(|other| {
        check_job_name(other).is_ok() && !view.job_named(other).is_some_and(is_child)
    })?;
    let advice = format!("to run \"{other}\" after this job, set its parent_job to \"{name}\"");
    Some(format!("dependent_jobs: has no effect; {advice}"))
}

/// The child jobs of `job` as a list for an error message; `None` if there are none.
fn children(view: &ApiView<'_>, job: &Job) -> Option<String> {
    let mut names = view.children(&job.name).map(|child| format!("\"{}\"", child.name));
    let mut shown: Vec<String> = names.by_ref().take(CHILDREN_SHOWN_MAX).collect();
    let more = names.count();
    if more > 0 {
        shown.push(format!("{more} more"));
    }
    if view.has_hidden_child(&job.name) {
        shown.push(HIDDEN_CHILD.to_owned());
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

/// Refuses a job whose parent job does not exist, runs after this job or is ephemeral, and an
/// ephemeral job that is a parent job.
fn check_parent(call: &Call<'_>, spec: &Spec) -> Result<(), ApiError> {
    let view = call.view;
    let name = &*spec.name;
    let parent = &*spec.parent_job;
    if parent.is_empty() && !spec.ephemeral {
        return Ok(());
    }
    if view.job_named(parent).is_some_and(|parent| parent.facts.ends.is_ephemeral()) {
        return Err(invalid(ephemeral_parent(parent)).in_field("parent_job"));
    }
    if spec.ephemeral
        && let Some(stored) = view.state.job_named(name)
        && let Some(children) = children(view, stored)
    {
        let message = format!("the job is the parent_job of {children}; use false");
        return Err(ApiError::new(ErrorCode::HasDependents, message).in_field("ephemeral"));
    }
    let parent_of = |of: &str| {
        if of == name {
            Some(parent)
        } else if of == parent && !call.editor().may_follow(view, name, parent) {
            None
        } else {
            view.state.job_named(of).map(|job| &*job.timing.parent)
        }
    };
    check_chain(name, &parent_of, &mut BTreeSet::new()).map_err(|error| {
        invalid(match error {
            ChainError::Missing(..) => {
                format!("there is no job named \"{parent}\"; create that first")
            }
            ChainError::Cycle(name) => {
                format!("\"{parent}\" runs after \"{name}\" already, so neither would start")
            }
            ChainError::Ephemeral(..) => ephemeral_parent(parent),
        })
        .in_field("parent_job")
    })
}

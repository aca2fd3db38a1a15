//! Backup and restore.
//!
//! A restore reads the lines of a backup, or a JSON array of jobs from Dkron, one job at a time
//! while the body arrives. Every job is checked like a definition that a client posts. The node
//! stages the jobs and then applies all of them at once. If a job is invalid, the rest is still
//! read, so that one response names all invalid jobs. Then no job is changed, unless the client has
//! allowed to leave out the invalid ones.
//!
//! In a restore, the `reader` parses the body, the `plan` decides what is skipped or deleted,
//! `decisions` what else comes back, `callbacks` what must not, `former` and `settle` make the last
//! checks, `refusals` collects the invalid jobs, `unrun` reports the work that is passed over, and
//! the `report` is the response.

mod callbacks;
mod decisions;
mod dkron;
pub(super) mod former;
mod locks;
pub(super) mod plan;
pub(super) mod reader;
mod refusals;
pub(super) mod report;
pub(super) mod settle;
mod unrun;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::rc::Rc;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::change::Times;
use super::error::{ApiError, ErrorCode};
use super::jobs::control::suspension::Terms;
use super::jobs::deferred;
use super::jobs::definition::{OldZones, context, invalid, launcher_warning, stored_hosts};
use super::jobs::edit::overdue;
use super::jobs::edit::round_trip::keep_default_run_on;
use super::response::stream::{BackupLines, FORMAT, Items, ResponseStream, VERSION};
use super::router::idempotency;
use super::router::params::{PARTIAL, REPLACE};
use super::types::BackupHeader;
use super::{ApiAction, ApiView, Call, Handled, JobStyle, Scope};
use bellwether_base::ident::JobId;
use bellwether_base::rng::{StableHash, mix};
use bellwether_base::text::escape_control;
use bellwether_http::{Body, BodyPiece, Response, Streamed};
use bellwether_job::warnings::{NEVER_FIRES, lasting, limited};
use bellwether_job::{Context, Counts, Draft, Hosts, Kept, Mode, RunOn, RunOnOrigin, Spec, traps};
use bellwether_scheduler::store::{
    BACKUPS_MAX, JOBS_MAX, JobPut, Record, RequestKey, RestoreCommit, RestorePart, Restored,
    STAGED_MAX_BYTES,
};
use callbacks::{Callbacks, Fate};
use decisions::{Decisions, FileJob};
use former::FormerServers;
use plan::RestorePlan;
use reader::{ObjectReader, ReadStep, TextPosition, malformed};
use report::RestoreResults;
use unrun::Unrun;

/// The path of the route.
const RESTORE_PATH: &str = "/v1/restore";
/// Largest body, in bytes.
const RESTORE_MAX_BYTES: usize = 1024 * 1024 * 1024;
/// Most invalid jobs that a response names, and that a restore leaves out.
pub(super) const REFUSED_MAX: usize = 1_000;
/// Most invalid jobs that an error has as objects of their own.
pub(super) const ERRORS_MAX: usize = 100;
/// Most characters of the name of an invalid job that a response shows.
const NAME_MAX_CHARS: usize = 128;
/// Most names that one call of [`Restore::free_names`] frees.
const FREED_AT_ONCE: usize = 16 * 1024;
/// Most jobs of one restore whose unknown keys and similar mistakes the response names. Warnings
/// that also show on the job itself are not limited.
pub(super) const WARNED_MAX: usize = 1_000;
/// The memory that a restore is taken to need for an invalid job, in bytes.
const REFUSED_BYTES: usize = 512;
const WITHOUT_FILE: &str =
    "the job does not run until its node has joined this cluster with its file";

/// The rights of the caller of a restore, as far as they decide whose restore comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Uploader {
    /// A caller with the role `admin`.
    Admin,
    /// A caller with the role `write` for all jobs.
    Writer,
    /// A caller with a scope.
    Scoped,
}

/// A restore whose body is being read.
#[derive(Debug)]
pub struct Restore {
    reader: ObjectReader,
    /// Whether the first object has been read.
    is_begun: bool,
    /// Whether that object is the first line of a backup. The body of `job apply` has none.
    pub is_backup: bool,
    /// The names of the jobs so far, and whether each is staged. Each may occur once.
    names: BTreeMap<String, bool>,
    /// The number of staged jobs.
    staged: usize,
    /// Jobs that can't be staged before their parent job, by the name of the parent.
    waiting: BTreeMap<String, Vec<RestorePart>>,
    /// Jobs whose parent job is staged.
    ready: Vec<RestorePart>,
    /// The hosts of the jobs so far, if a person has written them.
    hosts: BTreeMap<String, Hosts>,
    /// Jobs whose `run_on` depends on the jobs above them, which may come later in the body.
    without_hosts: Vec<RestorePart>,
    /// The invalid jobs, at most [`REFUSED_MAX`].
    refused: Vec<ApiError>,
    /// The number of further invalid jobs.
    refused_more: usize,
    /// The number of jobs that files of nodes define. Only these files can bring them back.
    of_files: usize,
    /// Those of them that stay as they are, or do not exist.
    skipped: Vec<String>,
    decisions: Decisions,
    callbacks: Callbacks,
    unrun: Unrun,
    former_servers: Option<FormerServers>,
    /// Whether invalid jobs are left out.
    partial: bool,
    /// The number of these jobs that did not exist when they were read.
    new: usize,
    /// The warnings about the request, by the name of the job; for at most [`WARNED_MAX`] jobs.
    warnings: BTreeMap<String, Vec<String>>,
    staged_bytes: usize,
    replace: bool,
    plan: RestorePlan,
    /// Whether the JSON is indented for people (`?pretty`).
    pub(crate) is_pretty: bool,
    /// The name of the caller, for the journal.
    pub actor: String,
    /// The client's idempotency key. Its hash of the request is complete when the whole body has
    /// arrived.
    pub key: Option<RequestKey>,
    body: StableHash,
}

/// The method, path and largest body of a restore.
pub fn streamed() -> Streamed {
    Streamed { method: "POST", path: RESTORE_PATH, body_max_bytes: RESTORE_MAX_BYTES }
}

/// Handles `GET /v1/backup`.
pub(super) fn backup(call: &Call<'_>) -> Handled {
    let Some(backup) = call.view.state.begin_backup() else {
        let message = format!("{BACKUPS_MAX} backups are being read already; try again later");
        return Err(ApiError::new(ErrorCode::Overloaded, message));
    };
    let head = Response::new(200, Body::Empty).header("Content-Type", "application/x-ndjson");
    let Some(lines) = BackupLines::new(call.view, backup).map(Items::Backup) else {
        return Err(ApiError::new(ErrorCode::Starting, "a restore is being applied; try again"));
    };
    Ok(ApiAction::Stream(head, Box::new(ResponseStream::new(lines))))
}

/// Handles `POST /v1/restore`.
pub(super) fn restore(call: &Call<'_>) -> Handled {
    let kind = call.headers().get("Content-Type").unwrap_or_default();
    let is = |start: &str| kind.get(..start.len()).is_some_and(|k| k.eq_ignore_ascii_case(start));
    if is("multipart/") && !is("multipart/form-data;") {
        let message = "send the backup itself as the body, as curl's --data-binary does, or as \
                        the one file of a form";
        return Err(ApiError::new(ErrorCode::UnsupportedMediaType, message));
    }
    let form = if is("multipart/") { Some(kind) } else { None };
    let plan = RestorePlan::of(call)?;
    let replace = call.has(&REPLACE);
    let partial = call.has(&PARTIAL);
    Ok(ApiAction::Restore(Box::new(Restore {
        reader: ObjectReader::new(form),
        is_begun: false,
        is_backup: false,
        names: BTreeMap::new(),
        staged: 0,
        waiting: BTreeMap::new(),
        ready: Vec::new(),
        hosts: BTreeMap::new(),
        without_hosts: Vec::new(),
        refused: Vec::new(),
        refused_more: 0,
        of_files: 0,
        skipped: Vec::new(),
        decisions: Decisions::new(),
        callbacks: Callbacks::default(),
        unrun: Unrun::default(),
        former_servers: None,
        partial,
        new: 0,
        warnings: BTreeMap::new(),
        staged_bytes: 0,
        replace,
        plan,
        is_pretty: false,
        actor: call.peer.who.to_string(),
        key: None,
        body: StableHash::default(),
    })))
}

impl Restore {
    /// Adds the next piece of the body.
    pub fn feed(&mut self, piece: &BodyPiece) {
        self.reader.feed(&piece.bytes, piece.is_last);
        if let Some(key) = &mut self.key {
            self.body.update(&piece.bytes);
            if piece.is_last {
                key.print = mix(key.print ^ self.body.finish());
            }
        }
    }

    /// The rights of the caller.
    pub fn uploader(&self) -> Uploader {
        if self.plan.editor.is_admin {
            Uploader::Admin
        } else if self.scope().is_limited() {
            Uploader::Scoped
        } else {
            Uploader::Writer
        }
    }

    /// The scope of the caller.
    pub fn scope(&self) -> &Scope {
        &self.plan.editor.scope
    }

    /// About how much memory the jobs so far and the response about them take, in bytes.
    pub fn bytes(&self) -> usize {
        let refused = self.refused.len() + self.refused_more + self.callbacks.left_out().len();
        self.staged_bytes + self.plan.rows_bytes + refused * REFUSED_BYTES
    }

    /// The number of jobs staged so far.
    pub fn jobs(&self) -> usize {
        self.staged
    }

    /// Whether the job must be recorded, because it is not a dry run and the job is not already as
    /// wanted. Call this for each job that [`Restore::next`] returns.
    ///
    /// # Errors
    /// 409 if a dry run has too much to say.
    pub fn needs(&mut self, view: &ApiView<'_>, part: &RestorePart) -> Result<bool, ApiError> {
        let needs = if part.is_of_file() && view.state.job_named(&part.put.name).is_none() {
            !self.plan.is_dry
        } else if self.plan.is_dry {
            let about_request = self.warnings.remove(&part.put.name).unwrap_or_default();
            self.plan.take(view, part, about_request)?
        } else {
            self.plan.take(view, part, Vec::new())?
        };
        if needs {
            self.staged += 1;
        }
        Ok(needs)
    }

    /// Whether this is a dry run.
    pub fn is_dry(&self) -> bool {
        self.plan.is_dry
    }

    /// Whether [`Restore::settle`] must be called again at once.
    pub fn is_settling(&self) -> bool {
        self.plan.is_settling()
    }

    /// Does the next step after the last job is read. No other change may be made from then on.
    /// Returns whether the restore can be committed.
    ///
    /// # Errors
    /// 409 if a job was changed at the same time or can't be deleted, 403 if the caller may not
    /// delete it, and 400 if a parent job is wrong.
    pub fn settle(&mut self, view: &ApiView<'_>) -> Result<bool, ApiError> {
        self.plan.settle(view)
    }

    /// Looks for the idempotency key. Call this before [`Restore::settle`], which would take the
    /// changes of an earlier attempt for those of somebody else.
    ///
    /// # Errors
    /// The response to the restore that this one repeats, or 409 if the key was used for another
    /// request.
    pub fn check_key(&self, view: &ApiView<'_>) -> Result<(), Response> {
        let Some(key) = self.key.clone() else { return Ok(()) };
        let style = JobStyle { secrets: true };
        idempotency::repeat(&view.within(self.scope()), &key, style).map_or(Ok(()), Err)
    }

    /// The servers that must not respond. They are returned once, after the first line is read.
    pub fn take_former_servers(&mut self) -> Option<FormerServers> {
        self.former_servers.take()
    }

    /// Whether jobs have to be deleted or reported when the others are in force.
    pub fn has_follow_up(&self) -> bool {
        !self.plan.pruned.is_empty() || !self.unrun.is_empty()
    }

    /// The idempotency key for the next commit, if that is the last record of the restore.
    pub fn final_key(&self) -> Option<RequestKey> {
        if self.has_follow_up() { None } else { self.key.clone() }
    }

    /// The next records that report work which the restore has passed over. Call this when a commit
    /// has just been applied.
    pub fn take_reports(&mut self, view: &ApiView<'_>) -> Vec<Record> {
        self.unrun.take_records(view)
    }

    /// The jobs to delete when the others are in force, each after its child jobs.
    pub fn take_pruned(&mut self) -> Vec<(Rc<str>, JobId)> {
        let pruned = std::mem::take(&mut self.plan.pruned).into_iter();
        pruned.map(|job| (job.name, job.id.into_inner())).collect()
    }

    /// Reads the next job as a part of the restore `id`.
    ///
    /// # Errors
    /// 400 if the body is malformed; at its end 400 if jobs are invalid, or 403 if the caller may
    /// not store one; and 409 if there are too
    /// many jobs. The message names the lines.
    pub fn next(
        &mut self,
        view: &ApiView<'_>,
        id: u64,
    ) -> Result<ReadStep<Box<RestorePart>>, ApiError> {
        loop {
            if let Some(part) = self.ready.pop() {
                return Ok(ReadStep::Item(Box::new(self.stage(part))));
            }
            let (position, mut object) = match self.reader.next()? {
                ReadStep::Item(item) => item,
                ReadStep::NeedsMore => return Ok(ReadStep::NeedsMore),
                ReadStep::Done if self.choose_hosts(view)? || self.refuse_waiting()? => continue,
                ReadStep::Done => return self.check_refused().map(|()| ReadStep::Done),
            };
            if !self.reader.is_array() && self.is_edge(view, &object, position)? {
                continue;
            }
            let name = object.get("name").and_then(Value::as_str).map(str::to_owned);
            if self.plan.skips(view, &object) {
                let name = shown_name(name.as_deref().unwrap_or_default());
                let Some(part) = self.file_part(view, id, name, object, position)? else {
                    continue;
                };
                return Ok(ReadStep::Item(Box::new(part)));
            }
            match self.callbacks.fate(view, &object) {
                Some(Fate::Gone) => {
                    self.callbacks.leave_out(shown_name(name.as_deref().unwrap_or_default()));
                    continue;
                }
                Some(Fate::Stored(job)) => {
                    self.plan.depend_on(view, &job.name);
                    if callbacks::update(&mut object, job) {
                        self.name_decisions(&job.name, vec![callbacks::CHANGED.into()]);
                    }
                }
                None => {}
            }
            match self.part(view, id, object) {
                Ok((part, awaits_parent_hosts)) => {
                    check_schema(view, &part, position)?;
                    self.check_size(view, &part, position)?;
                    if awaits_parent_hosts {
                        self.without_hosts.push(part);
                    } else {
                        self.add(view, part);
                    }
                }
                Err(mut error) => {
                    error.job = name.as_deref().map(shown_name);
                    self.refuse(position.locate(error))?;
                }
            }
        }
    }

    /// The record that applies all jobs of the restore.
    ///
    /// # Errors
    /// 409 if there would be too many jobs.
    pub fn commit(&mut self, view: &ApiView<'_>, id: u64) -> Result<RestoreCommit, Response> {
        self.check_count(view)?;
        self.unrun.commit(view.now.wall.second());
        let jobs = u32::try_from(self.jobs()).ok();
        let foreign = self.decisions.foreign.clone();
        Ok(RestoreCommit { restore: id, jobs, replace: self.replace, foreign })
    }

    /// Frees some of the names, which are not needed after the last job. Freeing a million names at
    /// once would delay all other work of the node.
    pub fn free_names(&mut self) {
        for _ in 0..FREED_AT_ONCE {
            self.names.pop_first();
            self.hosts.pop_first();
        }
    }

    /// The response when the restore is applied: the head, and the stream that produces the body.
    pub fn answer(
        &mut self,
        restored: Vec<(Rc<str>, JobId, Restored)>,
    ) -> (Response, Box<ResponseStream>) {
        self.warnings.append(&mut self.plan.spared);
        self.refused.extend(self.callbacks.take_reasons());
        let results = RestoreResults {
            planned: self.plan.take_rows(),
            jobs: restored.into_iter(),
            unchanged: self.plan.take_unchanged(),
            warnings: std::mem::take(&mut self.warnings),
            left_out: std::mem::take(&mut self.refused).into_iter(),
            skipped: std::mem::take(&mut self.skipped).into_iter(),
            about_pause: self.decisions.about_pause.take(),
            differences: std::mem::take(&mut self.plan.differences),
        };
        let items = Items::Restored(results);
        let mut stream = ResponseStream::new(items);
        if self.is_pretty {
            stream.indent();
        }
        (Response::new(200, Body::Empty), Box::new(stream))
    }

    /// Whether `object` is the first or the last line of a backup.
    fn is_edge(
        &mut self,
        view: &ApiView<'_>,
        object: &Map<String, Value>,
        position: TextPosition,
    ) -> Result<bool, ApiError> {
        let number = |key: &str| object.get(key).and_then(Value::as_u64);
        if !std::mem::replace(&mut self.is_begun, true) {
            let Some(format) = object.get("format") else {
                // These are jobs without the first line of a backup.
                self.reader.may_end();
                return Ok(false);
            };
            if format.as_str() != Some(FORMAT) {
                let why = format!("the format of a backup must be \"{FORMAT}\"");
                return Err(malformed(position, &why));
            }
            if number("version") != Some(VERSION) {
                let why = format!("the version of a backup must be {VERSION}");
                return Err(malformed(position, &why));
            }
            let header = BackupHeader::deserialize(object)
                .map_err(|error| malformed(position, &escape_control(&error.to_string())))?;
            self.decisions = Decisions::of(view, &header, self.plan.editor.is_admin)
                .map_err(|error| position.locate(error))?;
            self.is_backup = true;
            // Nobody else may restore a backup, or make the node connect to an address.
            if self.plan.editor.is_admin {
                self.callbacks.cluster = header.cluster_id();
                self.unrun = Unrun::of(view, &header);
                self.former_servers = FormerServers::of(view, &header);
            }
            return Ok(true);
        }
        if !object.contains_key("end") {
            return Ok(false);
        }
        let left_out = self.refused.len() + self.refused_more + self.callbacks.left_out().len();
        let jobs = self.names.len() + self.of_files + left_out;
        if number("jobs") != Some(jobs as u64) {
            let why = format!("the last line gives another number of jobs than {jobs}");
            return Err(malformed(position, &why));
        }
        self.reader.expect_end();
        self.leave_out_children();
        Ok(true)
    }

    /// Makes a valid job ready to be staged, unless it must wait for its parent job.
    fn add(&mut self, view: &ApiView<'_>, part: RestorePart) {
        let parent = &part.put.timing.parent;
        let is_stored = !self.replace && self.plan.editor.may_follow(view, &part.put.name, parent);
        if is_stored && self.plan.editor.scope.is_limited() {
            self.plan.depend_on(view, parent);
        }
        if parent.is_empty() || is_stored || self.names.get(parent) == Some(&true) {
            self.ready.push(part);
        } else {
            self.waiting.entry(parent.clone()).or_default().push(part);
        }
    }

    /// Chooses the `run_on` of the next job that waits for that. Returns false if there is none.
    fn choose_hosts(&mut self, view: &ApiView<'_>) -> Result<bool, ApiError> {
        let Some(mut part) = self.without_hosts.pop() else { return Ok(false) };
        let put = &mut part.put;
        let visible = view.within(&self.plan.editor.scope);
        let find =
            |name: &str| self.hosts.get(name).cloned().or_else(|| stored_hosts(&visible, name));
        let Ok(spec) = Spec::from_bytes(&put.spec) else { unreachable!("the job is valid") };
        match Hosts::of(&spec).choose(&find) {
            Ok(choice) => {
                put.spec = Spec { run_on: choice.run_on, ..spec }.to_bytes();
                if let Some(warning) = choice.warning
                    && self.warnings.len() < WARNED_MAX
                {
                    self.warnings.entry(put.name.clone()).or_default().push(warning);
                }
                self.add(view, part);
            }
            Err(error) => {
                self.names.remove(&put.name);
                self.refuse(ApiError::from(error).of_job(&*put.name))?;
            }
        }
        Ok(true)
    }

    /// Passes over the job of a file, but returns the part that brings back its decisions.
    fn file_part(
        &mut self,
        view: &ApiView<'_>,
        id: u64,
        name: String,
        object: Map<String, Value>,
        position: TextPosition,
    ) -> Result<Option<RestorePart>, ApiError> {
        self.of_files += 1;
        if self.of_files > JOBS_MAX {
            let message = format!("at most {JOBS_MAX} jobs are restored at once");
            return Err(position.locate(ApiError::new(ErrorCode::TooManyJobs, message)));
        }
        let mut warnings = Vec::new();
        let mut job = None;
        let exists = view.state.job_named(&name).is_some();
        // The warnings tell the state of any job, which a caller with a scope must not learn.
        let restores_decisions = self.plan.editor.is_admin && !self.plan.is_written();
        if restores_decisions {
            if exists && self.unrun.has_deferred() {
                self.unrun.add_file_job(view, &name, object.clone());
            }
            job = self.decisions.file_job(view, object, &mut warnings).unwrap_or_else(|error| {
                warnings =
                    vec![format!("this skips its suspension and silences: {}", error.message)];
                None
            });
        }
        if restores_decisions && !exists {
            warnings.push(WITHOUT_FILE.to_owned());
        }
        self.name_decisions(&name, warnings);
        if job.is_none() || !exists {
            self.plan.rows_bytes += size_of::<String>() + name.len();
            self.skipped.push(name);
        }
        let Some(FileJob { put, decisions }) = job else { return Ok(None) };
        self.plan.depend_on(view, &put.name);
        let part = RestorePart {
            restore: id,
            put,
            counts: Counts::default(),
            created: None,
            updated: None,
            decisions: Some(Box::new(decisions)),
        };
        check_schema(view, &part, position)?;
        self.check_size(view, &part, position)?;
        Ok(Some(part))
    }

    /// Puts the `warnings` about the decisions of the job `name` before its others.
    fn name_decisions(&mut self, name: &str, warnings: Vec<String>) {
        if !warnings.is_empty() {
            self.plan.rows_bytes += name.len() + warnings.iter().map(String::len).sum::<usize>();
            self.warnings.entry(name.to_owned()).or_default().splice(..0, warnings);
        }
    }

    /// Notes that a job is there. The jobs that wait for it become ready.
    fn stage(&mut self, part: RestorePart) -> RestorePart {
        if let Some(is_staged) = self.names.get_mut(&part.put.name) {
            *is_staged = true;
        }
        self.ready.extend(self.waiting.remove(&part.put.name).into_iter().flatten());
        part
    }

    /// Adds `part` to the totals and checks their limits.
    fn check_size(
        &mut self,
        view: &ApiView<'_>,
        part: &RestorePart,
        position: TextPosition,
    ) -> Result<(), ApiError> {
        self.staged_bytes += part.staged_bytes();
        if self.names.len() > JOBS_MAX || self.staged_bytes > STAGED_MAX_BYTES {
            let message = format!(
                "at most {JOBS_MAX} jobs, which take at most {STAGED_MAX_BYTES} bytes, are \
                 restored at once"
            );
            return Err(position.locate(ApiError::new(ErrorCode::TooManyJobs, message)));
        }
        if view.state.job_named(&part.put.name).is_none() {
            self.new += 1;
        }
        self.check_count(view)
    }

    fn check_count(&self, view: &ApiView<'_>) -> Result<(), ApiError> {
        if self.replace || view.state.jobs_by_name().len() + self.new <= JOBS_MAX {
            return Ok(());
        }
        let message = format!("there would be more than {JOBS_MAX} jobs, which is the limit");
        Err(ApiError::new(ErrorCode::TooManyJobs, message))
    }

    /// Validates and authorizes one job. Also returns whether its `run_on` is still to be chosen.
    fn part(
        &mut self,
        view: &ApiView<'_>,
        id: u64,
        mut object: Map<String, Value>,
    ) -> Result<(RestorePart, bool), ApiError> {
        let without_end = self.plan.without_timed_suspension(&object);
        let is_from_dkron = dkron::is_exported(&object);
        let translated = if is_from_dkron { dkron::keep_meaning(&mut object) } else { None };
        let kept = Kept::take(&mut object)?;
        let editor = self.plan.editor.clone();
        if !editor.is_admin && kept != Kept::default() {
            let detail = "the run counts and times of a backup need the role admin";
            return Err(ApiError::new(ErrorCode::Forbidden, detail));
        }
        // Only a backup says up to when due times are decided.
        let is_old = |_: &str| kept.decided_until.is_some();
        let zones = OldZones { zones: view.zones, is_old: &is_old };
        // A backup, or an export of Dkron, means all nodes if it does not say anything else.
        let own = context(view);
        let stays_disabled = self.plan.keep_suspension(view, &mut object);
        let mut draft = Draft::of(object);
        if !self.plan.is_written() {
            draft.imply_shell();
        }
        let name = draft.name(None)?.to_owned();
        editor.prepare(view, (&name, Mode::Replace), &mut draft)?;
        let mut default_run_on = RunOn::All;
        let mut run_on_origin = RunOnOrigin::Unknown;
        if self.plan.is_written() {
            default_run_on = own.default_run_on;
            run_on_origin = RunOnOrigin::Chosen;
            if !draft.sets("run_on") {
                run_on_origin = keep_default_run_on(view.state.job_named(&name), &mut draft);
            }
        }
        let context = Context { zones: &zones, default_run_on, ..own };
        self.plan.own(view, &name, &mut draft)?;
        let repaired = draft.repair_note();
        // The definition depends on a stored job only for the secrets that it has masks for.
        let stored = if draft.has_mask() { view.state.job_named(&name) } else { None };
        let stored = stored.and_then(|job| Spec::from_bytes(&job.spec).ok());
        let mut job = draft.finish(stored.as_ref(), Mode::Replace, None, &context)?;
        if job.spec().disabled_until.is_some_and(|until| until <= view.now.wall)
            && let Some(object) = without_end
        {
            return self.part(view, id, object);
        }
        job.run_on_origin = Some(run_on_origin);
        job.starts_in_root = !self.plan.is_written() && !kept.empty_directory;
        if self.plan.is_written() {
            job.warn_of_tags(|tags| super::jobs::definition::node_count(view, tags));
        }
        job.is_disabled_by_file = self.plan.is_written() && job.spec().disabled && !stays_disabled;
        if kept == Kept::default() || is_from_dkron {
            job.check_traps(view.state.job_named(&name).map(|job| &*job.spec))?;
        }
        job.warnings.extend(traps::lasting(job.spec()).iter().map(ToString::to_string));
        if kept == Kept::default() {
            job.spec().check_new(view.state.job_named(&name).map(|job| &*job.spec))?;
        }
        let mark = kept.decided_until.max(deferred::mark_of_enabling(view, job.spec()));
        let times = Times { mark, anchor: kept.anchor_of(&job.spec().schedule) };
        let put = editor.put_or_keep(view, &job, times)?.into_inner();
        if stored.is_some() || !editor.is_admin {
            self.plan.depend_on(view, &name);
        }
        self.plan.check_set(view, job.spec())?;
        self.plan.locks.add(&put, view.state.job_named(&name))?;
        let mut about_silences = Vec::new();
        let decisions = self.decisions.of_job(view, &name, &kept, &mut about_silences)?;
        match self.names.entry(name) {
            Entry::Vacant(place) => place.insert(false),
            Entry::Occupied(_) => {
                return Err(invalid(format!("\"{}\" appears twice", put.name)).in_field("name"));
            }
        };
        if self.plan.is_written() {
            self.hosts.insert(put.name.clone(), Hosts::of(job.spec()));
        }
        if self.unrun.add(view, job.spec(), &kept, self.plan.is_written()) {
            job.warnings.retain(|warning| warning != NEVER_FIRES);
            job.warnings.push(overdue::about_report(&put.name, kept.decided_until.is_some()));
        }
        let suspension = if stays_disabled { Terms::of_job(job.spec()) } else { None };
        let more = suspension.map(|terms| terms.warning("keeps")).into_iter().chain(repaired);
        let more = more.chain(launcher_warning(view, job.spec()));
        let more = more.chain(self.plan.locks.warning(&view.within(&editor.scope), job.spec()));
        let more = more.chain(super::jobs::notify::recipients::notify_warnings(view, job.spec()));
        let more = more.chain(translated).chain(about_deferred(view, &put));
        self.warn(&put, more.chain(job.warnings).collect());
        self.name_decisions(&put.name, about_silences);
        let Kept { counts, created_at: created, updated_at: updated, .. } = kept;
        let part = RestorePart { restore: id, put, counts, created, updated, decisions };
        Ok((part, job.awaits_parent_hosts))
    }

    /// Keeps the `warnings` about `put` that the stored job will not have.
    fn warn(&mut self, put: &JobPut, mut warnings: Vec<String>) {
        if !warnings.is_empty() {
            let lasting = lasting(&put.spec, &|_| true);
            warnings.retain(|warning| !lasting.contains(warning));
        }
        if !warnings.is_empty() && self.warnings.len() < WARNED_MAX {
            self.warnings.entry(put.name.clone()).or_default().extend(limited(warnings));
        }
    }
}

/// The warning that `put` drops the due times that a pause has deferred.
fn about_deferred(view: &ApiView<'_>, put: &JobPut) -> Option<String> {
    let stored = view.state.job_named(&put.name)?;
    let drops = put.facts.disabled || *stored.timing != put.timing;
    if drops { deferred::about_dropped(view, stored, put) } else { None }
}

/// A name that is not checked, for a response.
fn shown_name(name: &str) -> String {
    escape_control(name).chars().take(NAME_MAX_CHARS).collect()
}

/// Refuses a job that not all servers can read.
fn check_schema(
    view: &ApiView<'_>,
    part: &RestorePart,
    position: TextPosition,
) -> Result<(), ApiError> {
    if part.put.schema() <= view.state.schema() {
        return Ok(());
    }
    let name = &part.put.name;
    let message =
        format!("an older server could not read the job \"{name}\"; upgrade all servers first");
    Err(position.locate(ApiError::new(ErrorCode::NotUpgraded, message).of_job(name)))
}

//! What a restore does beside storing jobs. It skips jobs that are already as wanted. If the jobs
//! are a set, it takes over no job of another set without permission, and may delete the jobs of
//! the set that it does not have. A dry run only says what would be done.
//!
//! A job belongs to the set that its metadata name under the key `set`.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::rc::Rc;

use serde_json::{Map, Value};

use bellwether_base::ident::check_job_name;
use bellwether_base::text::quoted;
use bellwether_job::warnings::limited;
use bellwether_job::{ALL_FIELDS, Draft, Spec, differences};
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Job, RestorePart, SET_KEY, set_of};

use super::locks::RestoredLocks;
use super::report::{UnchangedJob, UnchangedJobs};
use super::settle::{
    JobLink, LinkCheck, Links, Pruned, PrunedJob, SetMembers, SparedJob, check_unchanged,
};
use crate::change::Editor;
use crate::error::{ApiError, ErrorCode, Remedy};
use crate::jobs::definition::invalid;
use crate::jobs::dry_run::next_of;
use crate::jobs::read::render;
use crate::router::call::bad_query;
use crate::router::params::{
    ADOPT, APPLY, DELETE_UP_TO, DRY_RUN, KEEP_DISABLED, PARTIAL, PRUNE, REPLACE, SET,
};
use crate::types::{JobDifference, JsonStr, RestoreResult, RestoredJob};
use crate::{ApiView, Call};

/// Largest response to a dry run, and most bytes of differences in that to a restore.
const ROWS_MAX_BYTES: usize = 32 * 1024 * 1024;
/// Most jobs whose differences the response to a restore has, unless it is a dry run.
pub(crate) const COMPARED_MAX: usize = 10_000;

/// The next check before the commit.
#[derive(Debug)]
enum PlanPhase {
    /// The jobs are still being read.
    Reading,
    /// The stored jobs that the definitions or their authorization depend on are as they were.
    Dependencies,
    /// The unchanged jobs after this one are as they were.
    Unchanged(Option<Rc<str>>),
    /// Finds the jobs to delete among the stored ones after this one.
    Removals(Option<Rc<str>>, SetMembers),
    /// The parent jobs will exist.
    Links(LinkCheck),
    /// The stored jobs that stay agree about the locks.
    Locks,
    Done,
}

/// The plan of a restore that is being read.
#[derive(Debug)]
pub(super) struct RestorePlan {
    pub(crate) editor: Editor,
    set: Option<String>,
    /// Whether jobs of other sets, and of none, are taken over.
    adopt: bool,
    prune: bool,
    /// How many jobs may be deleted even if they are most of the set.
    delete_up_to: Option<usize>,
    replace: bool,
    /// Whether the jobs are definitions from files, not those of a backup or of Dkron.
    is_apply: bool,
    /// Whether a suspension without an end stays too.
    keeps_disabled: bool,
    pub(crate) is_dry: bool,
    /// The jobs so far, if they must be checked before the commit.
    links: Links,
    pub(super) locks: RestoredLocks,
    /// The jobs that are already as wanted, with their versions.
    unchanged: UnchangedJobs,
    /// The versions of stored jobs that must not change until the commit; `None` for no job.
    dependencies: BTreeMap<String, Option<u64>>,
    phase: PlanPhase,
    /// What changes in replaced jobs, unless this is a dry run.
    pub(super) differences: BTreeMap<String, Vec<JobDifference>>,
    /// What a dry run says about each job, as JSON.
    rows: BTreeMap<String, Vec<u8>>,
    pub(super) rows_bytes: usize,
    pub(crate) pruned: Pruned,
    /// Why jobs of the set are not deleted, by name.
    pub(super) spared: BTreeMap<String, Vec<String>>,
    /// The result of [`Editor::check_set`] for each set so far.
    checked_sets: BTreeMap<String, Result<(), ApiError>>,
}

impl RestorePlan {
    /// Reads what the query wants.
    pub(crate) fn of(call: &Call<'_>) -> Result<Self, ApiError> {
        let replace = call.has(&REPLACE);
        let partial = call.has(&PARTIAL);
        let prune = call.has(&PRUNE);
        let set = call.text(&SET);
        let adopt = call.has(&ADOPT);
        let refused = [
            (
                replace && partial,
                "replace and partial exclude each other: an existing job that is \
                                  left out would be deleted",
            ),
            (
                prune && partial,
                "prune and partial exclude each other: an existing job that is left \
                                out would be deleted",
            ),
            (
                set.is_some() && replace,
                "set and replace exclude each other; use prune to delete \
                                        the other jobs of the set",
            ),
            (set.is_none() && (prune || adopt), "prune and adopt need the name of a set in set"),
            (call.has(&KEEP_DISABLED) && !call.has(&APPLY), "keep-disabled needs apply"),
        ];
        if let Some((_, message)) = refused.iter().find(|(is_wrong, _)| *is_wrong) {
            return Err(bad_query(message));
        }
        if let Some(name) = set {
            check_job_name(name).map_err(|why| SET.invalid(why.to_string()))?;
        }
        let editor = call.editor();
        if replace && !editor.is_admin {
            let error = ApiError::new(ErrorCode::Forbidden, "needs the role admin");
            return Err(error.in_parameter(REPLACE.key));
        }
        Ok(Self {
            editor,
            set: set.map(str::to_owned),
            adopt,
            prune,
            delete_up_to: call.number(&DELETE_UP_TO)?,
            replace,
            is_apply: call.has(&APPLY),
            keeps_disabled: call.has(&KEEP_DISABLED),
            is_dry: call.has(&DRY_RUN),
            links: Links::new(),
            locks: RestoredLocks::default(),
            unchanged: UnchangedJobs::new(),
            dependencies: BTreeMap::new(),
            phase: PlanPhase::Reading,
            differences: BTreeMap::new(),
            rows: BTreeMap::new(),
            rows_bytes: 0,
            pruned: Vec::new(),
            spared: BTreeMap::new(),
            checked_sets: BTreeMap::new(),
        })
    }

    /// Whether the definitions are those that a person has written, and not an export.
    pub(super) fn is_written(&self) -> bool {
        self.set.is_some() || self.is_apply
    }

    /// Gives a definition from a file that does not have the key `disabled` the suspension of the
    /// stored or pruned job, unless that was the work of such a key. Returns whether it did.
    pub(super) fn keep_suspension(
        &mut self,
        view: &ApiView<'_>,
        object: &mut Map<String, Value>,
    ) -> bool {
        let value = |wanted| object.iter().find(|(key, _)| key.eq_ignore_ascii_case(wanted));
        if !self.is_apply || value("disabled").is_some() {
            return false;
        }
        let name = value("name").and_then(|(_, name)| name.as_str());
        let Some(name) = name else { return false };
        let job = view.state.job_named(name).or_else(|| self.pruned_job(view, name));
        let Some(job) = job.filter(|job| self.editor.scope.contains(job)) else { return false };
        // A suspension that begins or ends before the commit must not be undone.
        self.depend_on(view, &job.name);
        if !job.facts.disabled || (job.facts.ends.is_disabled_by_file() && !self.keeps_disabled) {
            return false;
        }
        let mut stored: Map<String, Value> = serde_json::from_slice(&job.spec).unwrap_or_default();
        for field in ALL_FIELDS.iter().filter(|field| field.is_suspension) {
            object.insert(field.key.into(), stored.remove(field.key).unwrap_or_default());
        }
        true
    }

    /// What a definition from a file means once its `disabled_until` has passed; `None` if it has
    /// none.
    pub(super) fn without_timed_suspension(
        &self,
        object: &Map<String, Value>,
    ) -> Option<Map<String, Value>> {
        if !self.is_written() || !object.keys().any(|it| it.eq_ignore_ascii_case("disabled_until"))
        {
            return None;
        }
        let mut object = object.clone();
        for field in ALL_FIELDS.iter().filter(|field| field.is_suspension) {
            object.retain(|key, _| !key.eq_ignore_ascii_case(field.key));
        }
        Some(object)
    }

    /// The deleted job of the set that has this `name`, unless its suspension would be over.
    fn pruned_job<'a>(&self, view: &ApiView<'a>, name: &str) -> Option<&'a Job> {
        let set = self.set.as_ref()?;
        let job = view.state.deleted_namesake(name, view.now.wall)?;
        let is_over = job.disabled_until().is_some_and(|until| until <= view.now.wall.second());
        if !is_over && set_of(&job.spec).as_ref() == Some(set) { Some(job) } else { None }
    }

    /// Whether `object` is the job of a file, which is passed over. Among the definitions that a
    /// person has written, that is so only if the job exists: a copy of it is a mistake.
    pub(super) fn skips(&self, view: &ApiView<'_>, object: &Map<String, Value>) -> bool {
        let text = |key| object.get(key).and_then(Value::as_str).unwrap_or_default();
        let exists = || view.state.job_named(text("name")).is_some_and(|it| it.source().is_some());
        !text("source_file").is_empty() && (!self.is_apply || exists())
    }

    /// Makes the job `name` one of the set, if there is one.
    ///
    /// # Errors
    /// If the job belongs to another set, or exists without this one.
    pub(crate) fn own(
        &mut self,
        view: &ApiView<'_>,
        name: &str,
        draft: &mut Draft,
    ) -> Result<(), ApiError> {
        // Another restore may give the job to its own set before the commit.
        if self.set.is_some() && !self.adopt {
            self.depend_on(view, name);
        }
        let Some(set) = &self.set else { return Ok(()) };
        if let Some(other) = draft.set_label(SET_KEY, set).filter(|other| other != set) {
            let detail = format!("is {}, but the request is for \"{set}\"", quoted(&other));
            return Err(invalid(detail).in_field("metadata.set"));
        }
        let Some(stored) = view.state.job_named(name) else { return Ok(()) };
        let owner = set_of(&stored.spec);
        if self.adopt || owner.as_ref() == Some(set) {
            return Ok(());
        }
        let owner = match owner {
            Some(owner) => format!("the set {}", quoted(&owner)),
            None => "no set".to_owned(),
        };
        Err(invalid(format!("it exists and belongs to {owner}")).with_remedy(Remedy::Adopt))
    }

    /// Checks that the caller may put a job into the set of `spec`.
    pub(super) fn check_set(&mut self, view: &ApiView<'_>, spec: &Spec) -> Result<(), ApiError> {
        if self.editor.scope.is_limited()
            && let Some(set) = spec.metadata.get(SET_KEY)
        {
            let check = || self.editor.check_set(view, set);
            return self.checked_sets.entry(set.clone()).or_insert_with(check).clone();
        }
        Ok(())
    }

    /// Makes the restore fail if the stored job `name` is changed, created or deleted before the
    /// commit.
    pub(super) fn depend_on(&mut self, view: &ApiView<'_>, name: &str) {
        let version = view.state.job_named(name).map(|job| job.version);
        self.dependencies.entry(name.to_owned()).or_insert(version);
    }

    /// Adds a job. Returns whether it must be stored.
    ///
    /// # Errors
    /// 409 if a dry run has too much to say.
    pub(crate) fn take(
        &mut self,
        view: &ApiView<'_>,
        part: &RestorePart,
        warnings: Vec<String>,
    ) -> Result<bool, ApiError> {
        let put = &part.put;
        if (self.prune || self.is_dry) && !part.is_of_file() {
            let link = JobLink {
                parent: put.timing.parent.clone(),
                is_ephemeral: put.facts.ends.is_ephemeral(),
            };
            self.links.insert(put.name.clone(), link);
        }
        // Another caller may have taken the name since the job was read. The commit then fails.
        let stored = view.state.job_named(&put.name).filter(|job| self.editor.scope.contains(job));
        // A restore that replaces all jobs deletes those that it does not store.
        let may_be_same = !self.replace && part.decisions.is_none();
        let same = stored.filter(|job| may_be_same && put.leaves_unchanged(job));
        if !self.is_dry {
            if let Some(job) = same {
                let unchanged = UnchangedJob { id: job.id, version: job.version };
                self.unchanged.insert(Rc::clone(&job.name), unchanged);
            }
            if let Some(job) = stored {
                self.compare(job, &put.spec);
            }
            return Ok(same.is_none());
        }
        let definition = (&*put.spec, &*put.timing.timezone);
        let lasting = render::lasting(view, definition, &|tags| render::has_node(view, tags));
        let warnings = limited(lasting.into_iter().chain(warnings));
        let next = next_of(view, put).map(|at| at.wall());
        let mut changes = None;
        if same.is_none()
            && let Some(job) = stored
        {
            let mut all = JobDifference::all(differences(&job.spec, &put.spec));
            let before = view.scheduler.next_due(job, view.now).map(|at| at.wall());
            all.extend(JobDifference::of_times("next", before, next));
            changes = Some(all);
        }
        let result = match (stored, same) {
            (None, _) => RestoreResult::Created,
            (_, None) => RestoreResult::Replaced,
            (_, Some(_)) => RestoreResult::Unchanged,
        };
        self.say(RestoredJob {
            warnings: JsonStr::all(warnings),
            next: Some(next),
            changes,
            ..RestoredJob::new(&put.name, result)
        })?;
        Ok(false)
    }

    /// Notes how the definition `spec` differs from that of `job`, while there is room.
    fn compare(&mut self, job: &Job, spec: &[u8]) {
        let has_room = self.differences.len() < COMPARED_MAX && self.rows_bytes < ROWS_MAX_BYTES;
        if has_room && *job.spec != *spec {
            let all = JobDifference::all(differences(&job.spec, spec));
            self.rows_bytes += all.to_json().len();
            self.differences.insert(job.name.to_string(), all);
        }
    }

    fn say(&mut self, job: RestoredJob<'_>) -> Result<(), ApiError> {
        let row = job.to_json();
        self.rows_bytes += row.len();
        if self.rows_bytes > ROWS_MAX_BYTES {
            let message = format!(
                "the response would be longer than {ROWS_MAX_BYTES} bytes; restore the jobs in \
                 parts"
            );
            return Err(ApiError::new(ErrorCode::TooManyJobs, message));
        }
        self.rows.insert(job.name.unwrap_or_default().raw().to_owned(), row);
        Ok(())
    }

    /// Whether [`Self::settle`] has been called, and must be called again.
    pub(super) fn is_settling(&self) -> bool {
        !matches!(self.phase, PlanPhase::Reading | PlanPhase::Done)
    }

    /// Makes the next checks before the jobs take effect, and chooses the jobs to delete. Other
    /// changes must wait from the first call on. Returns whether this was the last one.
    ///
    /// # Errors
    /// 409 if a job was changed at the same time, if jobs can't be deleted, or if they disagree
    /// about a lock; 403 if the caller may not delete them; and 400 if a parent job is wrong.
    pub(crate) fn settle(&mut self, view: &ApiView<'_>) -> Result<bool, ApiError> {
        let view = &view.within(&self.editor.scope);
        let budget = &mut Budget::step();
        while !matches!(self.phase, PlanPhase::Done) {
            if budget.is_spent() {
                return Ok(false);
            }
            self.phase = match std::mem::replace(&mut self.phase, PlanPhase::Done) {
                PlanPhase::Reading => PlanPhase::Dependencies,
                PlanPhase::Dependencies => self.check_dependencies(view, budget)?,
                PlanPhase::Unchanged(last) => self.check_unchanged(view, last, budget)?,
                PlanPhase::Removals(last, members) => {
                    self.find_removals(view, last, members, budget)?
                }
                PlanPhase::Links(mut check) => {
                    let is_done =
                        check.step(view, &self.links, &self.pruned, self.replace, budget)?;
                    if is_done { PlanPhase::Locks } else { PlanPhase::Links(check) }
                }
                PlanPhase::Locks => {
                    let is_done = self.replace || self.locks.step(view, &self.pruned, budget)?;
                    if is_done { PlanPhase::Done } else { PlanPhase::Locks }
                }
                PlanPhase::Done => PlanPhase::Done,
            };
        }
        Ok(true)
    }

    fn check_dependencies(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
    ) -> Result<PlanPhase, ApiError> {
        while !budget.is_spent() {
            let Some((name, version)) = self.dependencies.pop_first() else {
                return Ok(PlanPhase::Unchanged(None));
            };
            budget.spend(1);
            check_unchanged(view, &name, version)?;
        }
        Ok(PlanPhase::Dependencies)
    }

    fn check_unchanged(
        &self,
        view: &ApiView<'_>,
        last: Option<Rc<str>>,
        budget: &mut Budget,
    ) -> Result<PlanPhase, ApiError> {
        let start = last.map_or(Unbounded, Excluded);
        for (name, job) in self.unchanged.range((start, Unbounded)) {
            check_unchanged(view, name, Some(job.version))?;
            budget.spend(1);
            if budget.is_spent() {
                return Ok(PlanPhase::Unchanged(Some(Rc::clone(name))));
            }
        }
        if self.prune || (self.is_dry && self.replace) {
            Ok(PlanPhase::Removals(None, SetMembers::default()))
        } else {
            Ok(PlanPhase::Links(LinkCheck::default()))
        }
    }

    /// Looks at the stored jobs after `last`, for `prune` or for a dry run with `replace`.
    fn find_removals(
        &mut self,
        view: &ApiView<'_>,
        last: Option<Rc<str>>,
        mut members: SetMembers,
        budget: &mut Budget,
    ) -> Result<PlanPhase, ApiError> {
        let names = view.state.names_in((last.as_deref().map_or(Unbounded, Excluded), Unbounded));
        for job in names.filter_map(|(_, id)| view.state.job(*id)) {
            if view.selects_within(job, budget) {
                if self.prune && set_of(&job.spec) == self.set {
                    members.add(job, &self.links);
                } else if self.replace
                    && !self.links.contains_key(&*job.name)
                    && job.source().is_none()
                {
                    self.say(RestoredJob::new(&job.name, RestoreResult::Removed))?;
                }
            }
            budget.spend(1);
            if budget.is_spent() {
                return Ok(PlanPhase::Removals(Some(Rc::clone(&job.name)), members));
            }
        }
        for SparedJob { job, warning } in members.spare(view, &self.links) {
            if self.is_dry {
                let warnings = JsonStr::all([warning]);
                let row = RestoredJob::new(&job.name, RestoreResult::Unchanged);
                self.say(RestoredJob { warnings, ..row })?;
            } else {
                let unchanged = UnchangedJob { id: job.id, version: job.version };
                self.unchanged.insert(Rc::clone(&job.name), unchanged);
                self.spared.insert(job.name.to_string(), vec![warning]);
            }
        }
        let set = self.set.as_deref().unwrap_or_default();
        let pruned = members.prune(view, &self.editor, set, &self.links, self.delete_up_to)?;
        if self.is_dry {
            for PrunedJob { name, .. } in &pruned {
                self.say(RestoredJob::new(name, RestoreResult::Removed))?;
            }
        }
        self.pruned = pruned;
        Ok(PlanPhase::Links(LinkCheck::default()))
    }

    /// The rows of a dry run, in the order of the names.
    pub(super) fn take_rows(&mut self) -> std::collections::btree_map::IntoValues<String, Vec<u8>> {
        std::mem::take(&mut self.rows).into_values()
    }

    /// The jobs that were already as wanted.
    pub(super) fn take_unchanged(&mut self) -> UnchangedJobs {
        std::mem::take(&mut self.unchanged)
    }
}

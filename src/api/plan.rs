//! What a restore does beside storing jobs. It skips jobs that are already as wanted. If the jobs
//! are a set, it takes over no job of another set without permission, and may delete the jobs of
//! the set that it does not have. A dry run only says what would be done.
//!
//! A job belongs to the set that its metadata name under the key `set`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::rc::Rc;

use super::call::bad_query;
use super::dry_run::next_of;
use super::edit;
use super::error::{ApiError, ErrorCode};
use super::params::{ADOPT, DELETE_UP_TO, DRY_RUN, PARTIAL, PRUNE, REPLACE, SET};
use super::restored::{JobDifference, RestoredJob, UnchangedJobs};
use super::{ApiView, Call, conflict, job_object};
use crate::ident::{JobId, check_job_name};
use crate::job::canonical::peek;
use crate::job::object::JsonValue;
use crate::job::value::Texts;
use crate::job::warnings::limited;
use crate::job::{Spec, differences};
use crate::store::{ChainError, Job, RestorePart, check_chain};

/// Most jobs that one restore deletes from its set.
pub(super) const PRUNED_MAX: usize = 1_000;
/// Largest answer to a dry run, in bytes.
const ROWS_MAX_BYTES: usize = 32 * 1024 * 1024;
/// Most unchanged jobs that one step checks again.
const CHECKED_AT_ONCE: usize = 4_096;
/// Most jobs that an error message names.
const NAMED_MAX: usize = 10;

/// The plan of a restore that is being read.
#[derive(Debug)]
pub(super) struct RestorePlan {
    set: Option<String>,
    /// Whether jobs of other sets, and of none, are taken over.
    adopt: bool,
    prune: bool,
    /// How many jobs may be deleted even if they are most of the set.
    delete_up_to: Option<usize>,
    replace: bool,
    pub(super) is_dry: bool,
    /// The parent of each job, and whether the job is ephemeral.
    links: BTreeMap<String, (String, bool)>,
    /// The jobs that are already as wanted, with their versions.
    unchanged: UnchangedJobs,
    /// The last of them that was found unchanged again at the end.
    checked: Option<Rc<str>>,
    /// What a dry run says about each job, as JSON.
    rows: BTreeMap<String, Vec<u8>>,
    rows_bytes: usize,
    /// The jobs to delete, each after its child jobs.
    pub(super) pruned: Vec<(Rc<str>, JobId)>,
}

impl RestorePlan {
    /// Reads what the query wants.
    pub(super) fn of(call: &Call<'_>) -> Result<Self, ApiError> {
        let (replace, partial, prune) = (call.has(&REPLACE), call.has(&PARTIAL), call.has(&PRUNE));
        let (set, adopt) = (call.text(&SET), call.has(&ADOPT));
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
        ];
        if let Some((_, sentence)) = refused.iter().find(|(is_wrong, _)| *is_wrong) {
            return Err(bad_query(sentence));
        }
        if let Some(name) = set {
            check_job_name(name).map_err(|why| bad_query(&format!("set: {why}")))?;
        }
        Ok(Self {
            set: set.map(str::to_owned),
            adopt,
            prune,
            delete_up_to: call.number(&DELETE_UP_TO)?,
            replace,
            is_dry: call.has(&DRY_RUN),
            links: BTreeMap::new(),
            unchanged: UnchangedJobs::new(),
            checked: None,
            rows: BTreeMap::new(),
            rows_bytes: 0,
            pruned: Vec::new(),
        })
    }

    /// Whether the jobs belong to a set.
    pub(super) fn has_set(&self) -> bool {
        self.set.is_some()
    }

    /// Makes a job one of the set, if there is one.
    ///
    /// # Errors
    /// If the job belongs to another set, or exists without this one.
    pub(super) fn own(&self, view: &ApiView<'_>, spec: &mut Spec) -> Result<(), String> {
        let Some(set) = &self.set else { return Ok(()) };
        let given = spec.metadata.insert(SET.key.to_owned(), set.clone());
        if let Some(other) = given.filter(|other| other != set) {
            return Err(format!("metadata.set: is \"{other}\", but the request is for \"{set}\""));
        }
        let owner = view.state.job_named(&spec.name).map(set_of).filter(|_| !self.adopt);
        match owner {
            Some(owner) if owner.as_ref() != Some(set) => {
                let owner =
                    owner.map_or("no set".to_owned(), |owner| format!("the set \"{owner}\""));
                Err(format!("it exists and belongs to {owner}; add ?adopt to take it over"))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Adds a job. Returns whether it must be stored.
    ///
    /// # Errors
    /// 409 if a dry run has too much to say.
    pub(super) fn take(
        &mut self,
        view: &ApiView<'_>,
        part: &RestorePart,
        warnings: Vec<String>,
    ) -> Result<bool, ApiError> {
        let put = &part.put;
        if self.prune || self.is_dry {
            let link = (put.timing.parent.clone(), put.facts.ends.is_ephemeral());
            self.links.insert(put.name.clone(), link);
        }
        let stored = view.state.job_named(&put.name);
        let is_same = |job: &&Job| {
            *job.spec == *put.spec && *job.timing == put.timing && job.facts == put.facts
        };
        // A restore that replaces all jobs deletes those that it does not store.
        let same = stored.filter(|job| !self.replace && is_same(job));
        if !self.is_dry {
            self.unchanged.extend(same.map(|job| (Rc::clone(&job.name), (job.id, job.version))));
            return Ok(same.is_none());
        }
        let definition = (&*put.spec, &*put.timing.timezone);
        let lasting =
            job_object::lasting(view, definition, &|tags| job_object::has_node(view, tags));
        let warnings = limited(lasting.into_iter().chain(warnings));
        let next = next_of(view, put).map(|at| at.wall());
        let differences = stored.map(|job| {
            let mut all = JobDifference::all(differences(&job.spec, &put.spec));
            let before = view.scheduler.next_due(job, view.now).map(|at| at.wall());
            all.extend(JobDifference::of_times("next", before, next).filter(|_| same.is_none()));
            all
        });
        let result = match (stored, same) {
            (None, _) => "created",
            (_, None) => "replaced",
            (_, Some(_)) => "unchanged",
        };
        self.say(RestoredJob {
            warnings: Some(&warnings).filter(|warnings| !warnings.is_empty()),
            next: Some(next),
            differences: differences.filter(|_| same.is_none()),
            ..RestoredJob::new(&put.name, result)
        })?;
        Ok(false)
    }

    fn say(&mut self, job: RestoredJob<'_>) -> Result<(), ApiError> {
        let row = job.to_json();
        self.rows_bytes += row.len();
        if self.rows_bytes > ROWS_MAX_BYTES {
            let sentence = format!(
                "the answer would be longer than {ROWS_MAX_BYTES} bytes; restore the jobs in parts"
            );
            return Err(ApiError::new(ErrorCode::TooManyJobs, sentence));
        }
        self.rows.insert(job.name.unwrap_or_default().to_owned(), row);
        Ok(())
    }

    /// Whether [`Self::settle`] must be called again.
    pub(super) fn is_settling(&self) -> bool {
        let last = self.unchanged.last_key_value().map(|(name, _)| name);
        self.checked.is_some() && self.checked.as_ref() != last
    }

    /// Does the next step before the jobs take effect: checks that the unchanged jobs have not been
    /// changed since, and chooses the jobs to delete. Other changes must wait from the first step
    /// on. Returns whether this was the last step.
    ///
    /// # Errors
    /// 409 if a job was changed at the same time, or if jobs can't be deleted, and 400 if a parent
    /// job of a dry run is wrong.
    pub(super) fn settle(&mut self, view: &ApiView<'_>) -> Result<bool, ApiError> {
        let start = self.checked.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let next = self.unchanged.range((start, Bound::Unbounded)).take(CHECKED_AT_ONCE);
        for (name, (id, version)) in next {
            self.checked = Some(Rc::clone(name));
            if view.state.job(*id).is_none_or(|job| job.version != *version) {
                return Err(conflict(&format!(
                    "the job \"{name}\" was changed at the same moment; nothing was done"
                )));
            }
        }
        if self.is_settling() {
            return Ok(false);
        }
        if self.prune {
            self.pruned = self.choose_pruned(view)?;
        }
        if self.is_dry {
            self.check_links(view).map_err(|error| unlinked(&error))?;
            let is_removed = |job: &&Job| self.replace && !self.links.contains_key(&*job.name);
            let rest = view.state.jobs_by_name().filter(is_removed).map(|job| Rc::clone(&job.name));
            let rest = rest.chain(self.pruned.iter().map(|(name, _)| Rc::clone(name)));
            for name in rest.collect::<Vec<_>>() {
                self.say(RestoredJob::new(&name, "removed"))?;
            }
        }
        Ok(true)
    }

    /// The jobs of the set that the restore does not have, each after its child jobs.
    fn choose_pruned(&self, view: &ApiView<'_>) -> Result<Vec<(Rc<str>, JobId)>, ApiError> {
        let is_own = |job: &&Job| set_of(job) == self.set;
        let own: Vec<&Job> = view.state.jobs_by_name().filter(is_own).collect();
        let all = own.len();
        let mut pruned = own;
        pruned.retain(|job| !self.links.contains_key(&*job.name));
        let (count, set) = (pruned.len(), self.set.as_deref().unwrap_or_default());
        let is_most = self.links.is_empty() || 2 * count > all;
        if count > PRUNED_MAX {
            return Err(conflict(&format!(
                "{count} jobs would be deleted, and one restore deletes at most {PRUNED_MAX}; \
                 delete some of them first"
            )));
        }
        if count > self.delete_up_to.unwrap_or(if is_most { 0 } else { PRUNED_MAX }) {
            let names = named(pruned.iter().map(|job| &*job.name));
            return Err(conflict(&format!(
                "{count} of the {all} jobs in the set \"{set}\" would be deleted: {names}; if that \
                 is meant, add delete-up-to={count}"
            )));
        }
        let names: BTreeSet<&str> = pruned.iter().map(|job| &*job.name).collect();
        let kept = |job: &&Job| match self.links.get(&*job.name) {
            Some((parent, _)) => names.contains(&**parent),
            None => !names.contains(&*job.name),
        };
        let new = self.links.iter().find(|(_, (parent, _))| names.contains(&**parent));
        let children = pruned.iter().flat_map(|job| view.state.children(&job.name)).filter(kept);
        let child = children.map(|job| &*job.name).next().or(new.map(|(name, _)| &**name));
        if let Some(child) = child {
            let sentence =
                format!("the parent_job of \"{child}\" would be deleted; change that job first");
            return Err(ApiError::new(ErrorCode::HasDependents, sentence));
        }
        let depth = |job: &&Job| {
            let parent = |job: &&Job| view.state.job_named(&job.timing.parent);
            std::iter::successors(Some(*job), parent).count()
        };
        pruned.sort_by_cached_key(|job| std::cmp::Reverse(depth(job)));
        Ok(pruned.into_iter().map(|job| (Rc::clone(&job.name), job.id)).collect())
    }

    /// Checks the parent jobs as the store does when a restore takes effect.
    fn check_links(&self, view: &ApiView<'_>) -> Result<(), ChainError> {
        let stored = |name: &str| view.state.job_named(name).filter(|_| !self.replace);
        let parent_of = |name: &str| match self.links.get(name) {
            Some((parent, _)) => Some(&**parent),
            None => stored(name).map(|job| &*job.timing.parent),
        };
        let is_ephemeral = |name: &str| match self.links.get(name) {
            Some((_, is_ephemeral)) => *is_ephemeral,
            None => stored(name).is_some_and(|job| job.facts.ends.is_ephemeral()),
        };
        let mut sound = BTreeSet::new();
        for (name, (parent, ephemeral)) in &self.links {
            if is_ephemeral(parent) {
                return Err(ChainError::Ephemeral(name.clone(), parent.clone()));
            }
            let is_kept = |job: &&Job| !self.replace && !self.links.contains_key(&*job.name);
            if let Some(child) = view.state.children(name).find(is_kept).filter(|_| *ephemeral) {
                return Err(ChainError::Ephemeral(child.name.to_string(), name.clone()));
            }
            check_chain(name, &parent_of, &mut sound)?;
        }
        Ok(())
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

/// The response to a restore in which the parent job of a job is missing, runs after that job or is
/// ephemeral.
pub fn unlinked(error: &ChainError) -> ApiError {
    let sentence = match error {
        ChainError::Missing(job, parent) => {
            format!("job \"{job}\": parent_job: there would be no job named \"{parent}\"")
        }
        ChainError::Cycle(job) => {
            format!("job \"{job}\": parent_job: it would run after itself in the end")
        }
        ChainError::Ephemeral(job, parent) => {
            format!("job \"{job}\": {}", edit::ephemeral_parent(parent))
        }
    };
    ApiError::new(ErrorCode::Invalid, sentence)
}

/// The set to which a job belongs.
fn set_of(job: &Job) -> Option<String> {
    let [metadata] = peek(&job.spec, ["metadata"]);
    if metadata == b"{}" {
        return None;
    }
    serde_json::from_slice::<Texts>(metadata).unwrap_or_default().remove(SET.key)
}

/// The first of `names`, and the number of the others.
fn named<'n>(names: impl ExactSizeIterator<Item = &'n str>) -> String {
    let more = names.len().saturating_sub(NAMED_MAX);
    let shown = names.take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    if more > 0 { format!("{shown} and {more} more") } else { shown }
}

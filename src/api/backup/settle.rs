//! The checks between the last job of a restore and its commit, while other changes wait. They are
//! made in steps, because each may have to read every job.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_base::text::abridged;
use bellwether_job::SpecReader;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{ChainError, Job, check_chain};

use crate::change::{Authorized, Editor, HIDDEN_CHILD};
use crate::error::{ApiError, ErrorCode, Remedy};
use crate::jobs::definition::ephemeral_parent;
use crate::{ApiView, conflict};

/// Most jobs that one restore deletes from its set.
pub(crate) const PRUNED_MAX: usize = 1_000;
/// Most jobs that an error message names.
const NAMED_MAX: usize = 10;

/// How a job of a restore is linked to others.
#[derive(Debug)]
pub(super) struct JobLink {
    /// Empty if the job has no parent.
    pub(super) parent: String,
    pub(super) is_ephemeral: bool,
}

/// The jobs of a restore, by name.
pub(super) type Links = BTreeMap<String, JobLink>;

/// Jobs to delete, each after its child jobs.
pub(crate) type Pruned = Vec<PrunedJob>;

/// A job of the set that the restore deletes.
#[derive(Debug)]
pub(crate) struct PrunedJob {
    pub(super) name: Rc<str>,
    pub(super) id: Authorized<JobId>,
}

/// A job of the set that stays, although the restore does not have it.
pub(super) struct SparedJob<'a> {
    pub(super) job: &'a Job,
    pub(super) warning: String,
}

/// Refuses a restore that has seen `version` of the job `name`, or none, if that has changed.
pub(crate) fn check_unchanged(
    view: &ApiView<'_>,
    name: &str,
    version: Option<u64>,
) -> Result<(), ApiError> {
    if view.state.job_named(name).map(|job| job.version) == version {
        return Ok(());
    }
    let detail = format!("the job \"{name}\" was changed concurrently; nothing was done");
    Err(conflict(&detail))
}

/// The stored jobs of a set.
#[derive(Debug, Default)]
pub(super) struct SetMembers {
    all: usize,
    /// How many of them the restore does not have, and the first [`PRUNED_MAX`] of these.
    missing_count: usize,
    missing: Vec<JobId>,
}

impl SetMembers {
    /// Counts a job of the set. `links` has the jobs of the restore.
    pub(crate) fn add(&mut self, job: &Job, links: &Links) {
        self.all += 1;
        if !links.contains_key(&*job.name) {
            self.missing_count += 1;
            if self.missing.len() < PRUNED_MAX {
                self.missing.push(job.id);
            }
        }
    }

    /// Keeps the jobs of a user that have a child job of the same user which stays, and returns
    /// them with a warning. That user could otherwise make the restores of the set fail.
    pub(super) fn spare<'a>(&mut self, view: &ApiView<'a>, links: &Links) -> Vec<SparedJob<'a>> {
        if view.scope.user().is_some() {
            return Vec::new();
        }
        let mut jobs: Vec<&Job> = self.missing.iter().filter_map(|id| view.job(*id)).collect();
        let mut deleted: BTreeSet<&str> = jobs.iter().map(|job| &*job.name).collect();
        sort_children_first(view, &mut jobs, &deleted);
        let mut spared = Vec::new();
        for job in jobs {
            let user = run_as_user(job);
            if user.is_empty() {
                continue;
            }
            let needs_job =
                |child: &&Job| stays(child, links, &deleted) && run_as_user(child) == user;
            if let Some(child) = view.children(&job.name).find(needs_job) {
                deleted.remove(&*job.name);
                self.missing.retain(|id| *id != job.id);
                self.missing_count -= 1;
                let warning = format!(
                    "is not pruned, because it is the parent_job of \"{}\"; change or delete that \
                     job",
                    child.name
                );
                spared.push(SparedJob { job, warning });
            }
        }
        spared
    }

    /// The jobs of `set` that the restore does not have. `allowed` is how many the client expects
    /// at most.
    ///
    /// # Errors
    /// 409 if they are too many or have children that stay, and 403 if one needs another role.
    pub(crate) fn prune(
        &self,
        view: &ApiView<'_>,
        editor: &Editor,
        set: &str,
        links: &Links,
        allowed: Option<usize>,
    ) -> Result<Pruned, ApiError> {
        let mut jobs: Vec<&Job> =
            self.missing.iter().filter_map(|id| view.state.job(*id)).collect();
        let count = self.missing_count;
        let all = self.all;
        if count > PRUNED_MAX {
            return Err(conflict(&format!(
                "{count} jobs would be deleted, and one restore deletes at most {PRUNED_MAX}; \
                 delete some of them first"
            )));
        }
        let is_most = links.is_empty() || 2 * count > all;
        let allowed_by_default = if is_most { 0 } else { PRUNED_MAX };
        if count > allowed.unwrap_or(allowed_by_default) {
            let names: Vec<&str> = jobs.iter().map(|job| &*job.name).collect();
            let names = abridged(&names, NAMED_MAX);
            let detail =
                format!("{count} of the {all} jobs in the set \"{set}\" would be deleted: {names}");
            return Err(conflict(&detail).with_remedy(Remedy::DeleteUpTo(count)));
        }
        let names: BTreeSet<&str> = jobs.iter().map(|job| &*job.name).collect();
        let mut children = jobs.iter().flat_map(|job| view.state.children(&job.name));
        if let Some(child) = children.find(|child| stays(child, links, &names)) {
            if view.scope.contains(child) {
                return Err(orphaned(&child.name));
            }
            let parent = &child.timing.parent;
            let detail =
                format!("\"{parent}\" would be deleted, but is the parent_job of {HIDDEN_CHILD}");
            return Err(ApiError::new(ErrorCode::HasDependents, detail));
        }
        sort_children_first(view, &mut jobs, &names);
        let mut pruned = Pruned::new();
        for job in jobs {
            match editor.change(view, job) {
                Ok(id) => pruned.push(PrunedJob { name: Rc::clone(&job.name), id }),
                Err(error) => {
                    let detail =
                        format!("the job \"{}\" would be deleted: {}", job.name, error.detail);
                    return Err(ApiError::new(error.code, detail).of_job(&*job.name));
                }
            }
        }
        Ok(pruned)
    }
}

fn run_as_user(job: &Job) -> String {
    SpecReader::new(&job.spec).run_as_user().get()
}

/// Whether `job` keeps its present parent: the restore neither replaces nor deletes it.
fn stays(job: &Job, links: &Links, deleted: &BTreeSet<&str>) -> bool {
    !links.contains_key(&*job.name) && !deleted.contains(&*job.name)
}

/// Sorts `jobs`, which have these `names`, so that each comes after its child jobs.
fn sort_children_first(view: &ApiView<'_>, jobs: &mut [&Job], names: &BTreeSet<&str>) {
    jobs.stable_sort_by_cached_key(|job| std::cmp::Reverse(depth(view, job, names)));
}

/// The length of the chain from `job` up through its parents, as far as they have these `names`.
fn depth(view: &ApiView<'_>, job: &Job, names: &BTreeSet<&str>) -> usize {
    let mut depth = 0;
    let mut next = Some(job);
    while let Some(job) = next
        && names.contains(&*job.name)
    {
        depth += 1;
        next = view.state.job_named(&job.timing.parent);
    }
    depth
}

/// Checks the parents of the jobs of a restore.
#[derive(Debug, Default)]
pub(super) struct LinkCheck {
    /// The last job that was checked.
    last: Option<String>,
    /// Jobs whose ancestors are known to exist.
    verified: BTreeSet<String>,
}

impl LinkCheck {
    /// Checks the next jobs: none has a parent among the `pruned` ones, and each passes the checks
    /// that the store makes when a restore takes effect. `replace` says that no stored job stays.
    /// Returns whether all are checked.
    ///
    /// # Errors
    /// 409 if a parent would be deleted, and those of [`unlinked`].
    pub(crate) fn step(
        &mut self,
        view: &ApiView<'_>,
        links: &Links,
        pruned: &Pruned,
        replace: bool,
        budget: &mut Budget,
    ) -> Result<bool, ApiError> {
        let pruned: BTreeSet<&str> = pruned.iter().map(|job| &*job.name).collect();
        let start = match self.last.clone() {
            Some(last) => Excluded(last),
            None => Unbounded,
        };
        for (name, link) in links.range((start, Unbounded)) {
            if budget.is_spent() {
                return Ok(false);
            }
            budget.spend(1);
            if pruned.contains(&*link.parent) {
                return Err(orphaned(name));
            }
            self.check(view, links, name, replace).map_err(|error| unlinked(&error))?;
            self.last = Some(name.clone());
        }
        Ok(true)
    }

    fn check(
        &mut self,
        view: &ApiView<'_>,
        links: &Links,
        name: &str,
        replace: bool,
    ) -> Result<(), ChainError> {
        let stored = |name: &str| if replace { None } else { view.state.job_named(name) };
        let parent_of = |name: &str| match links.get(name) {
            Some(link) => Some(&*link.parent),
            None => stored(name).map(|job| &*job.timing.parent),
        };
        let is_ephemeral = |name: &str| match links.get(name) {
            Some(link) => link.is_ephemeral,
            None => stored(name).is_some_and(|job| job.facts.ends.is_ephemeral()),
        };
        if let Some(parent) = parent_of(name)
            && is_ephemeral(parent)
        {
            return Err(ChainError::Ephemeral(name.to_owned(), parent.to_owned()));
        }
        if is_ephemeral(name) && !replace {
            let mut children = view.children(name);
            if let Some(child) = children.find(|job| !links.contains_key(&*job.name)) {
                return Err(ChainError::Ephemeral(child.name.to_string(), name.to_owned()));
            }
        }
        check_chain(name, &parent_of, &mut self.verified)
    }
}

/// The response to a restore in which the parent job of a job is missing, runs after that job or is
/// ephemeral.
pub fn unlinked(error: &ChainError) -> ApiError {
    let (job, detail) = match error {
        ChainError::Missing(job, parent) => {
            (job, format!("there would be no job named \"{parent}\""))
        }
        ChainError::Cycle(job) => (job, "it would run after itself in the end".to_owned()),
        ChainError::Ephemeral(job, parent) => (job, ephemeral_parent(parent)),
    };
    ApiError::new(ErrorCode::Invalid, detail).in_field("parent_job").in_job(job)
}

fn orphaned(child: &str) -> ApiError {
    let detail = format!("the parent_job of \"{child}\" would be deleted; change that job first");
    ApiError::new(ErrorCode::HasDependents, detail)
}

//! Jobs that run after a parent job, and the fires that are pending for them.
//!
//! Each of these jobs names its parent. A parent can't be deleted while it has children, and no job
//! may be its own ancestor. `steps` decides when a child gets a pending fire. A claim or skip
//! record that names the pending fire decides it, once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;

use super::Job;
use super::origins::Origin;
use crate::store::State;
use crate::store::record::change::{ChainError, StateChange};
use crate::store::record::{JobPut, Skip, SkipReason};

/// Maximum number of pending fires of one job. They add up without a leader, and in a pause.
pub const CHAINED_MAX: usize = 100;
/// Maximum number of jobs above a child that are searched for what delays or places it.
pub(crate) const ANCESTORS_MAX: usize = 16;

/// The children of each parent job, and their pending fires.
#[derive(Debug, Default)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
pub(in crate::store) struct Chains {
    /// The children, by the name of the parent.
    pub(in crate::store) children: BTreeMap<String, BTreeSet<JobId>>,
    /// The pending fires of each job. A fire is identified by a record of the parent's fire: its
    /// claim, its end, or a late success.
    owed: BTreeMap<JobId, VecDeque<Index>>,
    /// The origin of each pending fire that was added while all servers had `Feature::Inputs`.
    origins: BTreeMap<(JobId, Index), Origin>,
}

/// Checks that the chain of parents of `job` ends at a job without a parent. `parent_of` returns
/// the name of a job's parent: empty if it has none, `None` if the job does not exist. Jobs that
/// pass the check are added to `checked`, so that later calls can skip them.
///
/// # Errors
/// The first missing parent, or a cycle.
pub fn check_chain<'a>(
    job: &'a str,
    parent_of: &dyn Fn(&'a str) -> Option<&'a str>,
    checked: &mut BTreeSet<String>,
) -> Result<(), ChainError> {
    let mut path = BTreeSet::new();
    let mut child = "";
    let mut current = job;
    while !checked.contains(current) {
        let Some(parent) = parent_of(current) else {
            return Err(ChainError::Missing(child.to_owned(), current.to_owned()));
        };
        if parent.is_empty() {
            break;
        }
        let is_new = path.insert(current);
        if !is_new {
            return Err(ChainError::Cycle(job.to_owned()));
        }
        child = current;
        current = parent;
    }
    checked.extend(path.into_iter().map(str::to_owned));
    Ok(())
}

impl Chains {
    /// Adds job `id` to the children of `parent`, unless `parent` is empty.
    pub(super) fn link(&mut self, id: JobId, parent: &str) {
        if !parent.is_empty() {
            self.children.entry(parent.to_owned()).or_default().insert(id);
        }
    }

    /// Removes job `id` from the children of `parent`.
    pub(super) fn unlink(&mut self, id: JobId, parent: &str) {
        let Some(children) = self.children.get_mut(parent) else { return };
        children.remove(&id);
        if children.is_empty() {
            self.children.remove(parent);
        }
    }

    /// Whether the job has a pending fire after the parent's fire that ended at `end`.
    pub(in crate::store) fn owes(&self, id: JobId, end: Index) -> bool {
        self.owed.get(&id).is_some_and(|owed| owed.contains(&end))
    }

    /// Removes the pending fire for `end`, because it is decided.
    pub(in crate::store) fn decide(&mut self, id: JobId, end: Index) {
        let Some(owed) = self.owed.get_mut(&id) else { return };
        owed.retain(|&other| other != end);
        self.origins.remove(&(id, end));
        if owed.is_empty() {
            self.owed.remove(&id);
        }
    }

    /// Removes all pending fires of the job.
    pub(super) fn drop_owed(&mut self, id: JobId) {
        for end in self.owed.remove(&id).unwrap_or_default() {
            self.origins.remove(&(id, end));
        }
    }

    /// All pending fires: the child job, and the record that ended the parent's fire. In order.
    pub(in crate::store) fn owed(&self) -> impl Iterator<Item = (JobId, Index)> + '_ {
        self.owed.iter().flat_map(|(&id, ends)| ends.iter().map(move |&end| (id, end)))
    }

    /// What the pending fires follow, in order.
    pub(in crate::store) fn origins(&self) -> impl Iterator<Item = (&(JobId, Index), &Origin)> {
        self.origins.iter()
    }

    pub(super) fn origin_mut(&mut self, id: JobId, end: Index) -> Option<&mut Origin> {
        self.origins.get_mut(&(id, end))
    }

    /// Adds an origin from a snapshot. Returns false if it is out of order or has no pending fire.
    pub(in crate::store) fn restore_origin(&mut self, key: (JobId, Index), origin: Origin) -> bool {
        let (id, end) = key;
        let is_in_order = self.origins.last_key_value().is_none_or(|(last, _)| *last < key);
        self.origins.insert(key, origin);
        is_in_order && self.owes(id, end)
    }

    /// Adds a pending fire from a snapshot. Returns false if it is out of order or exceeds
    /// [`CHAINED_MAX`].
    pub(in crate::store) fn restore(&mut self, id: JobId, end: Index) -> bool {
        let owed = self.owed.entry(id).or_default();
        let is_in_order = owed.back().is_none_or(|&last| last < end);
        owed.push_back(end);
        is_in_order && owed.len() <= CHAINED_MAX
    }
}

impl State {
    /// The children of the job named `parent`, in order of id.
    pub fn children(&self, parent: &str) -> impl Iterator<Item = &Job> {
        self.children_from(parent, JobId(0))
    }

    /// The children of the job named `parent` from `first` on, in order of id.
    pub fn children_from(&self, parent: &str, first: JobId) -> impl Iterator<Item = &Job> {
        let ids = self.chains.children.get(parent).map(|ids| ids.range(first..));
        ids.into_iter().flatten().filter_map(|id| self.job(*id))
    }

    /// The parent of `job` and the jobs above that, the nearest first; at most `ANCESTORS_MAX`.
    pub fn ancestors<'a>(&'a self, job: &Job) -> impl Iterator<Item = &'a Job> + use<'a> {
        let parent_of = |job: &Job| match &*job.timing.parent {
            "" => None,
            parent => self.job_named(parent),
        };
        std::iter::successors(parent_of(job), move |job| parent_of(job)).take(ANCESTORS_MAX)
    }

    /// The jobs that run after the job `id`, directly or not.
    pub fn descendants(&self, id: JobId) -> Vec<JobId> {
        let mut found = Vec::new();
        let mut parents: Vec<&Job> = Vec::new();
        if !self.chains.children.is_empty() {
            parents.extend(self.job(id));
        }
        while let Some(parent) = parents.pop() {
            for child in self.children(&parent.name) {
                found.push(child.id);
                parents.push(child);
            }
        }
        found
    }

    /// The number of children of the job named `parent`.
    pub fn child_count(&self, parent: &str) -> usize {
        self.chains.children.get(parent).map_or(0, BTreeSet::len)
    }

    /// All pending fires of children: the job, and the record that ended the parent's fire. In
    /// order.
    pub fn chained(&self) -> impl Iterator<Item = (JobId, Index)> + '_ {
        self.chains.owed()
    }

    /// Whether a pending fire needs only the decision of the leader.
    pub fn has_claimable_fire(&self) -> bool {
        self.chained().any(|(id, end)| match (self.job(id), self.origin(id, end)) {
            (Some(child), Some(origin)) => origin.is_ready_for(child),
            (None, _) | (_, None) => true,
        })
    }

    /// The pending fires of the job: the records that ended the parent's fires, in order.
    pub fn chained_of(&self, id: JobId) -> impl ExactSizeIterator<Item = Index> + '_ {
        static NONE: VecDeque<Index> = VecDeque::new();
        self.chains.owed.get(&id).unwrap_or(&NONE).iter().copied()
    }

    /// What the pending fire of the job for `end` follows, if that is known.
    pub fn origin(&self, id: JobId, end: Index) -> Option<&Origin> {
        self.chains.origins.get(&(id, end))
    }

    /// Whether the job may be stored: its parent, if any, exists and does not run after this job,
    /// and no ephemeral job is a parent.
    pub(super) fn is_linked(&self, put: &JobPut) -> bool {
        if put.facts.ends.is_ephemeral() && self.children(&put.name).next().is_some() {
            return false;
        }
        if put.timing.parent.is_empty() {
            return true;
        }
        if self.is_ephemeral(&put.timing.parent) {
            return false;
        }
        let parent_of = |name: &str| {
            if name == put.name { Some(&*put.timing.parent) } else { self.parent_of(name) }
        };
        check_chain(&put.name, &parent_of, &mut BTreeSet::new()).is_ok()
    }

    /// The name of the parent of the job `name`; empty if it has none, `None` without such a job.
    fn parent_of(&self, name: &str) -> Option<&str> {
        self.job_named(name).map(|job| &*job.timing.parent)
    }

    fn is_ephemeral(&self, name: &str) -> bool {
        self.job_named(name).is_some_and(|job| job.facts.ends.is_ephemeral())
    }

    /// Whether a success of its parent at `wall` starts `child`. It does not if the child is
    /// disabled, not started yet or expired, or in a pause that skips.
    pub fn follows_parent(&self, child: &Job, wall: Wall) -> bool {
        self.paused().is_none_or(|pause| pause.defers()) && child.is_enabled_at(wall.second())
    }

    /// Gives the child `id` the pending fire `end`, or a skip if it has too many.
    pub(in crate::store) fn give_fire(
        &mut self,
        id: JobId,
        end: Index,
        origin: &Origin,
        index: Index,
        wall: Wall,
    ) {
        if self.has_room_for_pending(id) {
            self.add_pending(id, end, origin);
        } else if let Some(child) = self.job(id) {
            if origin.is_complete() && origin.is_only_record(child) {
                return;
            }
            let skip = self.skip_of_origin(child, origin, SkipReason::Backlog, end, wall);
            self.add_skip(skip, 1, false, index, wall);
        }
    }

    /// The skip of `child` that takes the place of its fire after `origin`.
    pub(in crate::store) fn skip_of_origin(
        &self,
        child: &Job,
        origin: &Origin,
        reason: SkipReason,
        end: Index,
        wall: Wall,
    ) -> Skip {
        let mut skip = self.child_skip(child.id, reason, end, wall);
        if child.runs_on_parent() {
            skip.node = self.missing_node(child, &origin.nodes, reason);
        }
        skip
    }

    /// Whether the job has fewer than [`CHAINED_MAX`] pending fires.
    pub(in crate::store) fn has_room_for_pending(&self, id: JobId) -> bool {
        self.chained_of(id).len() < CHAINED_MAX
    }

    /// Gives the job the pending fire `end`.
    pub(in crate::store) fn add_pending(&mut self, id: JobId, end: Index, origin: &Origin) {
        let owed = self.chains.owed.entry(id).or_default();
        if let Err(position) = owed.binary_search(&end) {
            owed.insert(position, end);
        }
        self.events.followers.push(id);
        if self.supports(Feature::Inputs) {
            let mut origin = origin.clone();
            if origin.step.is_none() && !self.job(id).is_some_and(Job::runs_on_parent) {
                origin.nodes.clear();
            }
            self.chains.origins.insert((id, end), origin);
        }
    }

    /// Cancels the pending fires of a job that was just stored, if it is disabled or has no parent.
    pub(super) fn settle_chained(&mut self, id: JobId, index: Index, wall: Wall) {
        let Some(job) = self.jobs.get(&id) else { return };
        if !job.facts.disabled && !job.timing.parent.is_empty() {
            return;
        }
        let mut count = 0;
        let mut followed = index;
        for end in self.chained_of(id) {
            match self.origin(id, end) {
                Some(origin) if origin.is_only_record(job) => {}
                Some(origin) if origin.step.is_some() => {
                    count += 1;
                    followed = end;
                }
                Some(_) | None => count += 1,
            }
        }
        self.chains.drop_owed(id);
        if count > 0 {
            let skip = Skip { count, ..self.child_skip(id, SkipReason::Withdrawn, followed, wall) };
            self.add_skip(skip, count.into(), false, index, wall);
        }
    }

    /// Skips the pending fire of a child for `end`.
    pub(in crate::store) fn skip_chained(
        &mut self,
        skip: Skip,
        end: Index,
        index: Index,
        wall: Wall,
    ) -> StateChange {
        let id = skip.job;
        if !self.chains.owes(id, end) {
            return StateChange::Void(Some(id));
        }
        self.chains.decide(id, end);
        self.add_skip(skip, 1, false, index, wall);
        StateChange::Skipped(id)
    }

    /// Counts `count` fires of a child as missed, and adds a skip to its history.
    pub(in crate::store) fn miss(
        &mut self,
        id: JobId,
        count: u32,
        reason: SkipReason,
        index: Index,
        wall: Wall,
    ) {
        let skip = Skip { count, ..self.child_skip(id, reason, index, wall) };
        self.add_skip(skip, count.into(), false, index, wall);
    }

    /// The skip of the fire of a child for `end`.
    pub fn child_skip(&self, job: JobId, reason: SkipReason, end: Index, wall: Wall) -> Skip {
        Skip { parent: Some(end), ..self.single_skip(job, wall.second(), reason) }
    }

    /// Adds every job of a loaded snapshot to the children of its parent. Returns false if a parent
    /// is invalid.
    pub(in crate::store) fn link_all(&mut self) -> bool {
        for job in self.jobs.values() {
            self.chains.link(job.id, &job.timing.parent);
        }
        self.chains_are_sound()
    }

    /// Whether every chain of parents is valid, no parent is ephemeral, and only enabled jobs with
    /// a parent have pending fires.
    pub(in crate::store) fn chains_are_sound(&self) -> bool {
        let mut checked = BTreeSet::new();
        for (parent, children) in &self.chains.children {
            if self.is_ephemeral(parent) {
                return false;
            }
            for child in children.iter().filter_map(|&id| self.job(id)) {
                if check_chain(&child.name, &|name| self.parent_of(name), &mut checked).is_err() {
                    return false;
                }
            }
        }
        for (&id, ends) in &self.chains.owed {
            let Some(job) = self.job(id) else { return false };
            if job.facts.disabled || job.timing.parent.is_empty() {
                return false;
            }
            if ends.iter().any(|&end| end > self.applied) {
                return false;
            }
        }
        true
    }
}

//! Jobs that run after a parent job, and the fires that are pending for them.
//!
//! Each of these jobs names its parent. A parent can't be deleted while it has children, and no job
//! may be its own ancestor. When all targets of a parent's fire succeed, each child gets a pending
//! fire. A claim or skip record that names the end of the parent's fire decides the pending fire,
//! once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use bellwether_base::ident::{Index, JobId, NodeId};
use bellwether_base::time::Wall;

use super::Job;
use super::origins::{Origin, Sequel};
use crate::job::Feature;
use crate::store::State;
use crate::store::record::change::{ChainError, StateChange};
use crate::store::record::hindrance::Hindrance;
use crate::store::record::{JobPut, Skip, SkipReason};
use crate::store::runs::fires::FireKind;

/// Maximum number of pending fires of one job. They add up while there is no leader to decide them.
pub const CHAINED_MAX: usize = 100;

/// The children of each parent job, and their pending fires.
#[derive(Debug, Default)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
pub(in crate::store) struct Chains {
    /// The children, by the name of the parent.
    children: BTreeMap<String, BTreeSet<JobId>>,
    /// The pending fires of each job. A fire is identified by the record that ended the parent's
    /// fire, or by the claim of that fire if one record has ended several.
    owed: BTreeMap<JobId, VecDeque<Index>>,
    /// What these fires follow, if all servers had `Feature::Inputs` then.
    origins: BTreeMap<(JobId, Index), Origin>,
}

/// Checks that the chain of parents of `job` ends at a job without a parent. `parent_of` returns
/// the name of a job's parent: empty if it has none, `None` if the job does not exist. Jobs that
/// pass the check are added to `sound`, so that later calls can skip them.
///
/// # Errors
/// The first missing parent, or a cycle.
pub fn check_chain<'a>(
    job: &'a str,
    parent_of: &dyn Fn(&'a str) -> Option<&'a str>,
    sound: &mut BTreeSet<String>,
) -> Result<(), ChainError> {
    let mut path = BTreeSet::new();
    let mut child = "";
    let mut at = job;
    while !sound.contains(at) {
        match parent_of(at) {
            None => return Err(ChainError::Missing(child.to_owned(), at.to_owned())),
            Some("") => break,
            Some(parent) => {
                if !path.insert(at) {
                    return Err(ChainError::Cycle(job.to_owned()));
                }
                child = at;
                at = parent;
            }
        }
    }
    sound.extend(path.into_iter().map(str::to_owned));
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

    /// Removes all pending fires of the job and returns their number.
    pub(super) fn drop_owed(&mut self, id: JobId) -> usize {
        let owed = self.owed.remove(&id).unwrap_or_default();
        for &end in &owed {
            self.origins.remove(&(id, end));
        }
        owed.len()
    }

    /// All pending fires: the child job, and the record that ended the parent's fire. In order.
    pub(in crate::store) fn owed(&self) -> impl Iterator<Item = (JobId, Index)> + '_ {
        self.owed.iter().flat_map(|(&id, ends)| ends.iter().map(move |&end| (id, end)))
    }

    /// What the pending fires follow, in order.
    pub(in crate::store) fn origins(&self) -> impl Iterator<Item = (&(JobId, Index), &Origin)> {
        self.origins.iter()
    }

    /// Adds an origin from a snapshot. Returns false if it is out of order or has no pending fire.
    pub(in crate::store) fn restore_origin(&mut self, key: (JobId, Index), origin: Origin) -> bool {
        let follows = self.origins.last_key_value().is_none_or(|(last, _)| *last < key);
        self.origins.insert(key, origin);
        follows && self.owes(key.0, key.1)
    }

    /// Adds a pending fire from a snapshot. Returns false if it is out of order or exceeds
    /// [`CHAINED_MAX`].
    pub(in crate::store) fn restore(&mut self, id: JobId, end: Index) -> bool {
        let owed = self.owed.entry(id).or_default();
        let follows = owed.back().is_none_or(|&last| last < end);
        owed.push_back(end);
        follows && owed.len() <= CHAINED_MAX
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
        if put.timing.parent.is_empty() && !put.facts.ends.is_ephemeral() {
            return true;
        }
        let is_ephemeral = |job: &Job| job.facts.ends.is_ephemeral();
        if self.job_named(&put.timing.parent).is_some_and(is_ephemeral)
            || put.facts.ends.is_ephemeral() && self.children(&put.name).next().is_some()
        {
            return false;
        }
        let parent_of = |name: &str| {
            if name == put.name {
                Some(&*put.timing.parent)
            } else {
                self.job_named(name).map(|job| &*job.timing.parent)
            }
        };
        put.timing.parent.is_empty()
            || check_chain(&put.name, &parent_of, &mut BTreeSet::new()).is_ok()
    }

    /// Whether a success of its parent at `wall` starts `child`. It does not if the child is
    /// disabled, not started yet or expired, or if the cluster is paused.
    pub fn follows_parent(&self, child: &Job, wall: Wall) -> bool {
        self.paused.is_none() && child.is_enabled_at(wall.second())
    }

    /// Adds a pending fire to each child of `parent` that `sequel` concerns. `end` identifies it.
    pub(in crate::store) fn follow(
        &mut self,
        parent: &str,
        sequel: &Sequel,
        end: Index,
        index: Index,
        wall: Wall,
    ) {
        let Some(children) = self.chains.children.get(parent).cloned() else { return };
        for id in children {
            let job = self.job(id).filter(|job| job.is_enabled_at(wall.second()));
            let Some(origin) = job.and_then(|job| sequel.origin_for(self, job)) else { continue };
            let reason = if self.paused.is_none() || origin.is_missed {
                if self.add_pending(id, end, &origin) {
                    continue;
                }
                SkipReason::Backlog
            } else if self.supports(Feature::OwedWork) {
                SkipReason::Hindered(Hindrance::Pause)
            } else {
                continue;
            };
            let mut skip = self.child_skip(id, reason, end, wall);
            if let Some(job) = self.job(id).filter(|job| job.runs_on_parent()) {
                skip.node = self.missing_node(job, &origin.nodes, reason);
            }
            self.add_skip(skip, 1, false, index, wall);
        }
    }

    /// Lets the children follow the due times that have waited only for `node`, which is removed.
    /// The newest one starts them. For the older ones they are missed, and a rerun can start them.
    pub(in crate::store) fn follow_removal(&mut self, node: NodeId, index: Index, wall: Wall) {
        for (parent, children) in self.chains.children.clone() {
            let Some(parent) = self.job_named(&parent) else { continue };
            let settled = self.settled_by_removal(parent, node);
            for id in children {
                let Some(job) = self.job(id).filter(|it| it.is_enabled_at(wall.second())) else {
                    continue;
                };
                let created = Some(job.created);
                let mut may_start = self.paused.is_none();
                let mut dropped = 0;
                for (end, _, origin) in settled.iter().filter(|(_, ended, _)| *ended >= created) {
                    let is_missed = origin.is_missed || !may_start || !self.may_catch_up(*end);
                    may_start &= is_missed;
                    let origin = Origin { kind: FireKind::Rerun, is_missed, ..origin.clone() };
                    dropped += u32::from(!self.add_pending(id, *end, &origin));
                }
                if dropped > 0 {
                    self.miss(id, dropped, SkipReason::Backlog, index, wall);
                }
            }
        }
    }

    /// Gives the job the pending fire `end`. Returns false if it has too many.
    fn add_pending(&mut self, id: JobId, end: Index, origin: &Origin) -> bool {
        let has_inputs = self.supports(Feature::Inputs);
        let is_bound = self.job(id).is_some_and(Job::runs_on_parent);
        let owed = self.chains.owed.entry(id).or_default();
        if owed.len() >= CHAINED_MAX {
            return false;
        }
        if let Err(position) = owed.binary_search(&end) {
            owed.insert(position, end);
        }
        self.events.followers.push(id);
        if has_inputs {
            let nodes = if is_bound { origin.nodes.clone() } else { Vec::new() };
            self.chains.origins.insert((id, end), Origin { nodes, ..*origin });
        }
        true
    }

    /// Cancels the pending fires of a job that was just stored, if it is disabled or has no parent.
    pub(super) fn settle_chained(&mut self, id: JobId, index: Index, wall: Wall) {
        let Some(job) = self.jobs.get(&id) else { return };
        if job.facts.disabled || job.timing.parent.is_empty() {
            let count = self.chains.drop_owed(id);
            if count > 0 {
                self.miss(id, count as u32, SkipReason::Withdrawn, index, wall);
            }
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
    fn miss(&mut self, id: JobId, count: u32, reason: SkipReason, index: Index, wall: Wall) {
        let skip = Skip { count, ..self.child_skip(id, reason, index, wall) };
        self.add_skip(skip, count.into(), false, index, wall);
    }

    /// The skip of the fire of a child for `end`.
    fn child_skip(&self, job: JobId, reason: SkipReason, end: Index, wall: Wall) -> Skip {
        let now = wall.second();
        Skip {
            job,
            clock_era: self.clock_era,
            after: now,
            until: now,
            first: now,
            count: 1,
            more: false,
            reason,
            parent: Some(end),
            node: None,
        }
    }

    /// Adds every job of a loaded snapshot to the children of its parent. Returns false if a parent
    /// is invalid.
    pub(in crate::store) fn link_all(&mut self) -> bool {
        let names: Vec<(JobId, Rc<str>, String)> = self
            .jobs
            .values()
            .filter(|job| !job.timing.parent.is_empty())
            .map(|job| (job.id, Rc::clone(&job.name), job.timing.parent.clone()))
            .collect();
        for (id, _, parent) in &names {
            self.chains.link(*id, parent);
        }
        self.chains_are_sound()
    }

    /// Whether every chain of parents is valid, no parent is ephemeral, and only enabled jobs with
    /// a parent have pending fires.
    pub(in crate::store) fn chains_are_sound(&self) -> bool {
        let parent_of = |name: &str| self.job_named(name).map(|job| &*job.timing.parent);
        let children = self.chains.children.values().flatten();
        let mut names = children.filter_map(|id| self.jobs.get(id)).map(|job| &*job.name);
        let mut sound = BTreeSet::new();
        let may_be_owed = |id: &JobId| {
            let job = self.jobs.get(id);
            job.is_some_and(|job| !job.facts.disabled && !job.timing.parent.is_empty())
        };
        let is_kept = |job: &Job| !job.facts.ends.is_ephemeral();
        names.all(|name| check_chain(name, &parent_of, &mut sound).is_ok())
            && self.chains.children.keys().all(|name| self.job_named(name).is_none_or(is_kept))
            && self.chains.owed.keys().all(may_be_owed)
            && self.chained().all(|(_, end)| end <= self.applied)
    }
}

//! The former definitions of jobs, so that a change can be shown and undone.
//!
//! They are kept beside the jobs, so a job that was never changed needs no memory for them. A
//! cluster keeps them only if all of its servers can, because they must all have the same state.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;

use super::Job;
use crate::store::{State, StateChange};

/// Maximum number of former versions of one job. Beyond it, the oldest is forgotten.
pub const VERSIONS_MAX: usize = 100;
/// Maximum size of the former versions of all jobs, in bytes. Beyond it, the one that was replaced
/// first is forgotten.
pub(crate) const VERSIONS_MAX_BYTES: usize = 16 << 20;
/// The memory that a version takes beside its texts, in bytes.
const OVERHEAD_BYTES: usize = 320;

/// A definition that a job has or had.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Version {
    /// Index of the record that stored it.
    pub number: u64,
    /// When it was stored.
    pub stored: Wall,
    /// Who stored it, see [`crate::store::Entry::actor`]; empty if that is forgotten.
    pub author: Rc<str>,
    /// The definition in its canonical encoding.
    pub spec: Rc<[u8]>,
}

/// The number of a version, and the record that has replaced it. The fires that were claimed
/// between the two have this version.
pub(in crate::store) type VersionSpan = (u64, Index);

/// A version that another one has replaced.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::store) struct FormerVersion {
    job: JobId,
    version: Version,
    /// The record that has replaced it, and who requested that.
    replaced: Index,
    replaced_by: Rc<str>,
}

fields!(Version { number, stored, author, spec });
fields!(FormerVersion { job, version, replaced, replaced_by });

impl FormerVersion {
    fn bytes(&self) -> usize {
        let Version { author, spec, .. } = &self.version;
        OVERHEAD_BYTES + author.len() + spec.len() + self.replaced_by.len()
    }
}

/// The former versions of all jobs.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Versions {
    /// Oldest first.
    of_jobs: BTreeMap<JobId, VecDeque<Rc<FormerVersion>>>,
    by_age: BTreeSet<(Index, JobId)>,
    bytes: usize,
}

impl Versions {
    /// All versions, in order of job and number.
    pub(in crate::store) fn all(&self) -> impl Iterator<Item = &Rc<FormerVersion>> {
        self.of_jobs.values().flatten()
    }

    fn of(&self, id: JobId) -> &VecDeque<Rc<FormerVersion>> {
        const NONE: &VecDeque<Rc<FormerVersion>> = &VecDeque::new();
        self.of_jobs.get(&id).unwrap_or(NONE)
    }

    /// Adds the newest former version of its job. Returns those that it has displaced.
    fn push(&mut self, former: FormerVersion) -> Vec<Rc<FormerVersion>> {
        let id = former.job;
        self.bytes += former.bytes();
        self.by_age.insert((former.replaced, id));
        self.of_jobs.entry(id).or_default().push_back(Rc::new(former));
        let mut displaced = Vec::new();
        if self.of(id).len() > VERSIONS_MAX {
            displaced.extend(self.forget_oldest(id));
        }
        while self.bytes > VERSIONS_MAX_BYTES
            && let Some(&(_, id)) = self.by_age.first()
        {
            displaced.extend(self.forget_oldest(id));
        }
        displaced
    }

    fn forget_oldest(&mut self, id: JobId) -> Option<Rc<FormerVersion>> {
        let versions = self.of_jobs.get_mut(&id)?;
        let Some(oldest) = versions.pop_front() else { unreachable!("no list is empty") };
        self.bytes -= oldest.bytes();
        self.by_age.remove(&(oldest.replaced, id));
        if versions.is_empty() {
            self.of_jobs.remove(&id);
        }
        Some(oldest)
    }

    /// Forgets the former versions of a job, and returns them.
    pub(in crate::store) fn forget(&mut self, id: JobId) -> Vec<Rc<FormerVersion>> {
        std::iter::from_fn(|| self.forget_oldest(id)).collect()
    }

    /// Adds the next version of a snapshot. Returns false if it is out of order or exceeds a limit.
    pub(in crate::store) fn restore(&mut self, former: FormerVersion) -> bool {
        let last = self.of_jobs.last_key_value().and_then(|(_, versions)| versions.back());
        let FormerVersion { job, ref version, replaced, .. } = former;
        let follows = last.is_none_or(|last| (last.job, last.replaced.0) <= (job, version.number));
        follows && version.number < replaced.0 && self.push(former).is_empty()
    }
}

impl State {
    /// The versions of `job` that are kept, oldest first. The last one is its current definition.
    pub fn versions(&self, job: &Job) -> Vec<Version> {
        let former = self.versions.of(job.id).iter().map(|former| former.version.clone());
        former.chain([self.current_version(job)]).collect()
    }

    /// The version of `job` that `run` has or had. `None` only if a server without
    /// [`Feature::Outcomes`] was in the cluster when that version was forgotten.
    pub fn version_of(&self, job: &Job, run: RunId) -> Option<u64> {
        let open = job.fire(run.group).and_then(|fire| fire.run(run));
        if let Some(open) = open.filter(|open| open.version != 0) {
            return Some(open.version);
        }
        let ended = job.past.as_ref().and_then(|past| past.history.later_versions().get(&run));
        ended.copied().or_else(|| self.version_at(job, run.group))
    }

    /// The version that `job` had at the claim `group`.
    pub(in crate::store) fn version_at(&self, job: &Job, group: Index) -> Option<u64> {
        if job.version <= group.0 {
            return Some(job.version);
        }
        let versions = self.versions.of(job.id);
        let kept = versions.get(versions.partition_point(|former| former.replaced <= group));
        let spans = job.past.as_ref().map_or(&[][..], |past| &past.run_versions);
        let forgotten = spans.get(spans.partition_point(|(_, replaced)| *replaced <= group));
        let numbers = [kept.map(|it| it.version.number), forgotten.map(|(number, _)| *number)];
        numbers.into_iter().flatten().find(|number| *number <= group.0)
    }

    /// When `version` was stored in this cluster. A restored job keeps the time of its last change,
    /// so only the audit trail has the time of the restore.
    pub fn stored_at(&self, version: &Version) -> Wall {
        self.audit.change_at(Index(version.number)).map_or(version.stored, |entry| entry.wall)
    }

    /// Remembers the number of a version whose definition is forgotten, while runs refer to it.
    fn keep_number(&mut self, id: JobId, span: VersionSpan) {
        if !self.supports(Feature::Outcomes) {
            return;
        }
        self.save_before(id);
        let Some(past) = self.job_mut(id).and_then(|job| job.past.as_deref_mut()) else { return };
        let mut spans = std::mem::take(&mut past.run_versions).into_vec();
        spans.insert(spans.partition_point(|other| *other < span), span);
        spans.retain(|&(number, replaced)| {
            let claims = Index(number)..replaced;
            past.history.has_claim_in(&claims)
                || past.lost.iter().any(|lost| claims.contains(&lost.summary.group()))
        });
        past.run_versions = spans.into();
    }

    fn keep_numbers(&mut self, forgotten: Vec<Rc<FormerVersion>>) {
        for former in forgotten {
            self.keep_number(former.job, (former.version.number, former.replaced));
        }
    }

    fn current_version(&self, job: &Job) -> Version {
        let number = job.version;
        let stored = job.updated;
        let spec = Rc::clone(&job.spec);
        Version { number, stored, author: self.author_of(job), spec }
    }

    /// Who created `job`; empty if that is forgotten.
    pub fn creator_of(&self, job: &Job) -> Rc<str> {
        match self.versions.of(job.id).front().map(|first| &first.version) {
            Some(first) if first.stored == job.created => Rc::clone(&first.author),
            None if job.updated == job.created => self.author_of(job),
            Some(_) | None => "".into(),
        }
    }

    /// Who stored the current definition of `job`; empty if that is forgotten.
    fn author_of(&self, job: &Job) -> Rc<str> {
        match self.versions.of(job.id).back().filter(|last| last.replaced.0 == job.version) {
            Some(last) => Rc::clone(&last.replaced_by),
            None => self.audit.change_at(Index(job.version)).map_or("", |it| &it.actor).into(),
        }
    }

    /// Keeps the definition of the job `id`, which the record that is being applied replaces by
    /// `new`.
    pub(super) fn keep_version(&mut self, id: JobId, new: &[u8]) {
        let Some(job) = self.job(id) else { return };
        // A restore may store an unchanged definition. The first such copy is kept for its author,
        // but copies must not displace the versions that differ.
        let is_needed = *job.spec != *new
            || match self.versions.of(id).back() {
                Some(last) => last.version.spec != job.spec,
                None => self.versions.bytes < VERSIONS_MAX_BYTES / 2,
            };
        let replaced = self.applying();
        if is_needed && self.supports(Feature::Controls) {
            let version = self.current_version(job);
            let replaced_by = self.events.actor();
            let former = FormerVersion { job: id, version, replaced, replaced_by };
            let displaced = self.versions.push(former);
            self.keep_numbers(displaced);
        } else {
            self.keep_number(id, (job.version, replaced));
        }
    }

    /// Forgets the former versions of these jobs. A deleted job is forgotten altogether.
    pub(in crate::store) fn clear_versions(&mut self, jobs: &[JobId]) -> StateChange {
        for &id in jobs {
            let forgotten = self.versions.forget(id);
            self.keep_numbers(forgotten);
            if let Some(deletion) = self.deleted.get(&id).and_then(|job| job.deletion()) {
                self.deletions.remove((deletion.index, id));
                self.forget_deleted(id);
            }
        }
        StateChange::Noted
    }

    /// Whether each former version belongs to a job, and is older than its definition.
    pub(in crate::store) fn versions_are_sound(&self) -> bool {
        let is_former = |former: &Rc<FormerVersion>| {
            self.job_or_deleted(former.job).is_some_and(|job| former.replaced.0 <= job.version)
        };
        self.versions.all().all(is_former)
    }
}

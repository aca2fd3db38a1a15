//! A walk over all jobs in order of id. It shows each job as it was when the walk was started: if a
//! job changes before the walk reaches it, its old version is saved.
//!
//! Snapshots and backups use such walks. Each decides which data of a job to save;
//! [`State::save_before`] lets both do that before a job changes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use bellwether_base::ident::{Index, JobId};

use crate::store::State;
use crate::store::jobs::{Job, JobPast};

/// Maximum size of the saved jobs of one walk, in bytes. If more jobs change, the walk is given up,
/// because saving them costs too much memory.
pub(in crate::store) const BEFORE_MAX_BYTES: usize = 64 * 1024 * 1024;
/// Maximum number of backups at the same time.
pub const BACKUPS_MAX: usize = 4;

/// A walk in progress.
#[derive(Debug)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
pub(super) struct JobWalk<T> {
    /// The newest applied record when the walk was started.
    index: Index,
    /// The first job that the walk has not reached.
    next: JobId,
    /// Old versions of jobs that changed before the walk reached them.
    before: BTreeMap<JobId, T>,
    before_bytes: usize,
    void: bool,
}

/// One job of a walk.
pub(in crate::store) enum WalkStep<'a, T> {
    /// The job has not changed since the walk was started. The flag says whether it is deleted.
    Unchanged(&'a Job, bool),
    /// The job has changed, and this was saved of its old version.
    Before(T),
}

impl<T> JobWalk<T> {
    /// Begins a walk over the state after the record at `index`, which is the newest.
    pub(in crate::store) fn new(index: Index) -> Self {
        Self { index, next: JobId(0), before: BTreeMap::new(), before_bytes: 0, void: false }
    }

    /// Index of the newest applied record when the walk was started.
    pub(in crate::store) fn index(&self) -> Index {
        self.index
    }

    /// Whether the walk was given up.
    pub(super) fn is_void(&self) -> bool {
        self.void
    }

    /// Gives up the walk and drops the saved jobs.
    pub(super) fn give_up(&mut self) {
        self.void = true;
        self.before.clear();
    }

    /// Whether the job must be saved before it changes: it is part of the walk, the walk has not
    /// reached it, and no old version is saved yet.
    pub(super) fn is_ahead(&self, id: JobId) -> bool {
        let is_part = id.0 <= self.index.0 && self.next <= id;
        is_part && !self.void && !self.before.contains_key(&id)
    }

    /// Saves the old version of a job for which [`JobWalk::is_ahead`] is true. `bytes` is its size.
    pub(in crate::store) fn keep(&mut self, id: JobId, before: T, bytes: usize) {
        self.before_bytes += bytes;
        self.before.insert(id, before);
        if self.before_bytes > BEFORE_MAX_BYTES {
            self.give_up();
        }
    }

    /// Passes the next jobs to `take` until that returns false. Returns true after the last job.
    pub(in crate::store) fn step(
        &mut self,
        state: &State,
        take: &mut dyn FnMut(WalkStep<'_, T>) -> bool,
    ) -> bool {
        if self.next.0 > self.index.0 {
            return true;
        }
        let range = self.next..=JobId(self.index.0);
        let mut live = state.jobs.range(range.clone()).peekable();
        let mut deleted = state.deleted.range(range).peekable();
        loop {
            let kept = self.before.first_key_value().map(|(&id, _)| id);
            let ids = [live.peek().map(|(id, _)| **id), deleted.peek().map(|(id, _)| **id), kept];
            let Some(id) = ids.into_iter().flatten().min() else {
                self.next = JobId(u64::MAX);
                return true;
            };
            let now = live.next_if(|(at, _)| **at == id).map(|(_, job)| (job, false));
            let gone = deleted.next_if(|(at, _)| **at == id).map(|(_, job)| (job, true));
            self.next = JobId(id.0.saturating_add(1));
            let step = match (self.before.remove(&id), now.or(gone)) {
                (Some(before), _) => WalkStep::Before(before),
                (None, Some((job, deleted))) => WalkStep::Unchanged(job, deleted),
                (None, None) => continue,
            };
            if !take(step) {
                return false;
            }
        }
    }
}

/// The backups in progress, which are those whose [`Backup`] still exists. They are not part of the
/// replicated state, so they don't count when two states are compared.
#[derive(Debug, Default)]
pub(in crate::store) struct Backups(RefCell<Vec<Weak<RefCell<JobWalk<Job>>>>>);

#[cfg(any(test, feature = "testing"))]
impl PartialEq for Backups {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

#[cfg(any(test, feature = "testing"))]
impl Eq for Backups {}

/// A backup in progress. Dropping it cancels the backup.
#[derive(Debug)]
pub struct Backup(Rc<RefCell<JobWalk<Job>>>);

/// The progress of a backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackupStep {
    /// There may be more jobs.
    More,
    /// All jobs were passed on.
    Done,
    /// The backup can't be completed, because too much has changed since it was started.
    Void,
}

impl Backup {
    /// Passes the next jobs to `take` until that returns false. The jobs are as they were when the
    /// backup was started, but of their past they have only the counts, the silences and the
    /// incidents of a failure. `state` must be the one whose
    /// [`State::begin_backup`] returned this backup.
    pub fn step(&self, state: &State, take: &mut dyn FnMut(&Job) -> bool) -> BackupStep {
        let mut walk = self.0.borrow_mut();
        if walk.is_void() {
            return BackupStep::Void;
        }
        let at_end = walk.step(state, &mut |step| match step {
            WalkStep::Unchanged(_, true) => true,
            WalkStep::Unchanged(job, false) => take(job),
            WalkStep::Before(job) => take(&job),
        });
        if at_end { BackupStep::Done } else { BackupStep::More }
    }
}

impl State {
    /// Begins a backup of the current state. `None` if [`BACKUPS_MAX`] backups are in progress.
    pub fn begin_backup(&self) -> Option<Backup> {
        let mut backups = self.backups.0.borrow_mut();
        backups.retain(|backup| backup.strong_count() > 0);
        if backups.len() >= BACKUPS_MAX {
            return None;
        }
        let walk = Rc::new(RefCell::new(JobWalk::new(self.applied)));
        backups.push(Rc::downgrade(&walk));
        Some(Backup(walk))
    }

    /// Saves the job `id` for walks in progress. Call this before each change of the job.
    pub(in crate::store) fn save_before(&mut self, id: JobId) {
        self.save_for_snapshot(id);
        let backups = self.backups.0.get_mut();
        if backups.is_empty() {
            return;
        }
        backups.retain(|backup| backup.strong_count() > 0);
        let Some(job) = self.jobs.get(&id) else { return };
        for backup in backups.iter().filter_map(Weak::upgrade) {
            let mut walk = backup.borrow_mut();
            if walk.is_ahead(id) {
                let bytes = size_of::<Job>() + size_of::<JobPast>() + job.spec.len();
                walk.keep(id, without_history(job), bytes);
            }
        }
    }

    /// Gives up all walks in progress. Call this before a change of all jobs at once.
    pub(in crate::store) fn void_walks(&mut self) {
        self.void_snapshot();
        for backup in self.backups.0.get_mut().iter().filter_map(Weak::upgrade) {
            backup.borrow_mut().give_up();
        }
    }
}

fn without_history(job: &Job) -> Job {
    let counts = job.counts();
    let mut copy = Job {
        id: job.id,
        name: Rc::clone(&job.name),
        spec: Rc::clone(&job.spec),
        timing: Rc::clone(&job.timing),
        past: Some(Box::new(JobPast { counts, ..JobPast::default() })),
        former_marks: None,
        ..*job
    };
    if job.silences().end().is_some() {
        copy.past_mut().controls.get_or_insert_default().silences = job.silences().clone();
    }
    if counts.status.is_failure()
        && let Some(past) = &job.past
    {
        copy.past_mut().incidents = past.incidents.clone();
    }
    copy
}

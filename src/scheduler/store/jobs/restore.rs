//! Restores jobs from a backup. The jobs are staged one by one, in as many records as needed; one
//! more record then commits all of them at once.
//!
//! Applying the commit record in one go would block the node for too long, so it is applied in
//! steps. Between these steps, no other record is applied and no jobs are shown. Jobs that are
//! staged but never committed are discarded by the next restore or the next epoch. A new job is
//! restored as it was in the backup, but past due times are not run. An existing job gets the
//! definition of the backup and keeps its own history.
//!
//! The job of a file is staged only for its suspension and its silences. If its file has not
//! arrived, it is stored and deleted at once, and the job of the file then [continues] it.
//!
//! [continues]: super::returns

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::rc::Rc;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::Wall;
use bellwether_job::Counts;

use super::dependencies::check_chain;
use super::facts::JobTiming;
use super::{Definition, Job, JobPast, Timings};
use crate::store::record::change::{ChainError, Restored, StateChange};
use crate::store::record::{ForeignBackup, JobDecisions, JobPut, RestoreCommit, RestorePart};
use crate::store::{JOBS_MAX, Paused, RequestKey, Silence, State};

/// Maximum size of all staged jobs, in bytes: enough for the largest restore request, 1 GiB, with
/// the maximum number of jobs.
pub const STAGED_MAX_BYTES: usize = 1024 * 1024 * 1024 + JOBS_MAX * 512;

/// How many jobs an agent commits, removes or discards in one step of [`State::step`]: a few
/// milliseconds of work, also if each has a long definition that must be searched.
pub const RESTORED_AT_ONCE: usize = 512;

/// The staged jobs of a restore that is not committed, by the index of the record that staged them.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Staged {
    restore: u64,
    bytes: usize,
    parts: BTreeMap<Index, Box<StagedJob>>,
    /// The index of each job's record, by the name of the job.
    names: BTreeMap<Rc<str>, Index>,
    /// The records of jobs that have a parent or must not be one, and are still to be checked.
    linked: VecDeque<Index>,
}

/// A staged job, prepared for the commit as far as possible.
#[derive(PartialEq, Eq, Debug)]
struct StagedJob {
    name: Rc<str>,
    definition: Definition,
    counts: Counts,
    created: Option<Wall>,
    updated: Option<Wall>,
    decisions: Option<Box<JobDecisions>>,
    is_of_file: bool,
}

/// A restore that is being committed or discarded, step by step.
#[derive(Debug)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
pub(in crate::store) struct Restoring {
    staged: Staged,
    /// Index and wall time of the record that commits or discards the restore.
    index: Index,
    wall: Wall,
    /// Whether jobs that are not part of the restore are deleted.
    replace: bool,
    foreign: Option<Box<ForeignBackup>>,
    next: RestoreStep,
    /// Jobs whose chain of parents is known to be valid.
    sound: BTreeSet<String>,
    restored: Vec<(Rc<str>, JobId, Restored)>,
    /// The idempotency key of the restore request.
    pub(in crate::store) key: Option<RequestKey>,
}

/// What happens to the next job.
#[derive(Debug)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
enum RestoreStep {
    /// Check that its parent exists, and that no ephemeral job is a parent.
    Check,
    /// Create or replace it.
    Put,
    /// Delete it, unless it was restored or a file defines it. It is the next job after this name.
    Remove(Rc<str>),
    /// Discard it. After the last job, the record reports this change.
    Forget(StateChange),
}

impl Staged {
    /// The staged jobs of the records from `from` to `to`, both included, in order.
    pub(in crate::store) fn entries(
        &self,
        from: Index,
        to: Index,
    ) -> impl Iterator<Item = (Index, RestorePart)> {
        let parts = self.parts.range(from..=to.max(from));
        parts.map(|(&index, part)| (index, part.record(self.restore)))
    }

    /// Stages a job. Returns false if the jobs would exceed [`STAGED_MAX_BYTES`], or if the job
    /// belongs to another restore than those before it.
    pub(in crate::store) fn add(
        &mut self,
        index: Index,
        part: RestorePart,
        timings: &mut Timings,
    ) -> bool {
        let bytes = self.bytes.saturating_add(part.staged_bytes());
        let is_of_other = !self.parts.is_empty() && self.restore != part.restore;
        if bytes > STAGED_MAX_BYTES || is_of_other {
            return false;
        }
        let is_of_file = part.is_of_file();
        let RestorePart { restore, put, counts, created, updated, decisions } = part;
        self.restore = restore;
        self.bytes = bytes;
        let (name, definition) = timings.define(put);
        let name = name.into();
        let job = StagedJob { name, definition, counts, created, updated, decisions, is_of_file };
        let Definition { timing, facts, .. } = &job.definition;
        if !is_of_file && (!timing.parent.is_empty() || facts.ends.is_ephemeral()) {
            self.linked.push_back(index);
        }
        self.names.insert(Rc::clone(&job.name), index);
        self.parts.insert(index, Box::new(job));
        true
    }

    /// Removes and returns the first job by name. Jobs are committed fastest in this order.
    fn pop(&mut self) -> Option<(Index, Box<StagedJob>)> {
        let (_, index) = self.names.pop_first()?;
        self.parts.remove_entry(&index)
    }

    /// Discards one staged job, if there is any.
    fn forget_one(&mut self, timings: &mut Timings) {
        self.names.pop_first();
        if let Some((_, part)) = self.parts.pop_first() {
            timings.put_back(&part.definition.timing);
        }
    }

    /// The definition that the restore gives the job `name`.
    fn definition(&self, name: &str) -> Option<&Definition> {
        let job = self.parts.get(self.names.get(name)?)?;
        if job.is_of_file { None } else { Some(&job.definition) }
    }

    pub(in crate::store) fn len(&self) -> usize {
        self.parts.len()
    }

    /// Index of the newest record that staged a job.
    pub(in crate::store) fn newest(&self) -> Option<Index> {
        self.parts.last_key_value().map(|(&index, _)| index)
    }

    pub(in crate::store) fn check(&self) {
        let bytes =
            |part: &StagedJob| bytes_of(&part.name, &part.definition.timing, &part.definition.spec);
        let sum: usize = self.parts.values().map(|part| bytes(part)).sum();
        assert!(
            sum == self.bytes && sum <= STAGED_MAX_BYTES,
            "invariant: staged jobs are counted and limited"
        );
        assert!(
            self.names.iter().all(|(name, index)| self.parts[index].name == *name),
            "invariant: the index of staged jobs agrees with them"
        );
    }
}

impl StagedJob {
    /// The contents of the record that staged the job.
    fn record(&self, restore: u64) -> RestorePart {
        let Definition { spec, timing, facts, mark, anchor } = &self.definition;
        let put = JobPut {
            name: (*self.name).into(),
            spec: (**spec).into(),
            timing: (**timing).clone(),
            facts: *facts,
            mark: *mark,
            anchor: *anchor,
        };
        let Self { counts, created, updated, .. } = *self;
        RestorePart { restore, put, counts, created, updated, decisions: self.decisions.clone() }
    }
}

fn bytes_of(name: &str, timing: &JobTiming, spec: &[u8]) -> usize {
    let texts = [name, &timing.schedule, &timing.timezone, &timing.parent].map(str::len);
    texts.iter().sum::<usize>() + spec.len() + size_of::<RestorePart>()
}

impl RestorePart {
    /// See [`JobDecisions::is_of_file`].
    pub fn is_of_file(&self) -> bool {
        self.decisions.as_ref().is_some_and(|decisions| decisions.is_of_file)
    }

    /// How much of [`STAGED_MAX_BYTES`] the job takes, in bytes.
    pub fn staged_bytes(&self) -> usize {
        bytes_of(&self.put.name, &self.put.timing, &self.put.spec)
    }
}

impl State {
    pub(in crate::store) fn stage(&mut self, part: RestorePart, index: Index) -> StateChange {
        self.forget_all_but(part.restore);
        if self.staged.add(index, part, &mut self.timings) {
            StateChange::Staged
        } else {
            StateChange::Void(None)
        }
    }

    /// Discards the jobs that another restore has staged. There are none unless a leader neither
    /// committed nor discarded its restore.
    fn forget_all_but(&mut self, restore: u64) {
        if self.staged.restore != restore && !self.staged.parts.is_empty() {
            self.void_snapshot();
            while !self.staged.parts.is_empty() {
                self.staged.forget_one(&mut self.timings);
            }
            self.staged = Staged::default();
        }
    }

    /// Discards the staged jobs. The record that causes this then reports the change `then`.
    pub(in crate::store) fn drop_staged(&mut self, then: StateChange, index: Index, wall: Wall) {
        let none = RestoreCommit::new(0, None);
        self.begin_steps(none, RestoreStep::Forget(then), index, wall);
    }

    pub(in crate::store) fn commit_restore(
        &mut self,
        commit: RestoreCommit,
        index: Index,
        wall: Wall,
    ) {
        self.forget_all_but(commit.restore);
        let jobs = commit.jobs.map(|jobs| jobs as usize);
        let next = if jobs == Some(self.staged.parts.len()) {
            RestoreStep::Check
        } else {
            RestoreStep::Forget(StateChange::Void(None))
        };
        self.begin_steps(commit, next, index, wall);
    }

    /// Takes the staged jobs, so that [`State::step`] continues with `next`.
    fn begin_steps(&mut self, commit: RestoreCommit, next: RestoreStep, index: Index, wall: Wall) {
        let staged = std::mem::take(&mut self.staged);
        if !staged.parts.is_empty() {
            self.void_snapshot();
        }
        self.restoring = Some(Box::new(Restoring {
            staged,
            index,
            wall,
            replace: commit.replace,
            foreign: commit.foreign,
            next,
            sound: BTreeSet::new(),
            restored: Vec::new(),
            key: None,
        }));
    }

    /// Whether a restore is only partly committed. The jobs must not be shown then.
    pub fn is_half_restored(&self) -> bool {
        let Some(restoring) = &self.restoring else { return false };
        matches!(restoring.next, RestoreStep::Put | RestoreStep::Remove(_))
    }

    /// Whether [`State::step`] must be called before the next record can be applied.
    pub fn is_applying(&self) -> bool {
        self.restoring.is_some()
    }

    /// Does the next step of the record that [`State::begin`] started, with at most `jobs` jobs.
    /// Returns what the record changed after its last step, else `None`.
    pub fn step(&mut self, jobs: usize) -> Option<StateChange> {
        let mut restoring = self.restoring.take()?;
        for _ in 0..jobs {
            let Some(change) = self.restore_next(&mut restoring) else { continue };
            let Restoring { index, wall, key, .. } = *restoring;
            self.complete_record(&change, index, wall);
            return Some(match key {
                Some(key) => self.remember(key, change, None, index, wall),
                None => change,
            });
        }
        self.restoring = Some(restoring);
        None
    }

    /// Processes the next job. Returns what the record changed after the last job, else `None`.
    fn restore_next(&mut self, restoring: &mut Restoring) -> Option<StateChange> {
        let Restoring { staged, index, wall, restored, .. } = restoring;
        match &mut restoring.next {
            RestoreStep::Check => match staged.linked.pop_front() {
                Some(record) => {
                    if let Err(error) = self.check_staged(restoring, record) {
                        restoring.next = RestoreStep::Forget(StateChange::Unlinked(error));
                    }
                }
                None => {
                    self.void_walks();
                    if let Some(backup) = restoring.foreign.take() {
                        self.settled_backups.add(&backup.settles);
                        if let Some(pause) = backup.pause {
                            self.restore_pause(pause, *index, *wall);
                        }
                    }
                    restored.reserve(staged.parts.len());
                    restoring.next = RestoreStep::Put;
                }
            },
            RestoreStep::Put => match staged.pop() {
                Some((id, part)) if part.is_of_file => {
                    restored.extend(self.restore_file_job(JobId(id.0), *part, *index, *wall));
                }
                Some((id, part)) => {
                    restored.push(self.restore_job(JobId(id.0), *part, *index, *wall));
                }
                None if restoring.replace => restoring.next = RestoreStep::Remove("".into()),
                None => {
                    restoring.next =
                        RestoreStep::Forget(StateChange::Restored(std::mem::take(restored)));
                }
            },
            RestoreStep::Remove(last) => {
                let after = (Bound::Excluded(&**last), Bound::Unbounded);
                match self.names.range::<str, _>(after).next() {
                    Some((name, &id)) => {
                        *last = Rc::clone(name);
                        let is_extra = |job: &Job| job.version != index.0 && job.source().is_none();
                        if self.job(id).is_some_and(is_extra) {
                            let audited = self.audited_removal(last);
                            self.remove_job(id, false, *wall);
                            self.add_audit(audited, *index, *wall);
                            restored.push((Rc::clone(last), id, Restored::Removed));
                        }
                    }
                    None => {
                        restoring.next =
                            RestoreStep::Forget(StateChange::Restored(std::mem::take(restored)));
                    }
                }
            }
            RestoreStep::Forget(change) => {
                if staged.parts.is_empty() {
                    return Some(std::mem::replace(change, StateChange::Void(None)));
                }
                staged.forget_one(&mut self.timings);
            }
        }
        None
    }

    /// Checks that all ancestors of the job in this record will exist after the restore, and that
    /// neither the job nor its parent will be an ephemeral job with a child.
    fn check_staged(&self, restoring: &mut Restoring, record: Index) -> Result<(), ChainError> {
        let Restoring { staged, replace, sound, .. } = restoring;
        let Some(part) = staged.parts.get(&record) else { return Ok(()) };
        let stored = |name: &str| if *replace { None } else { self.job_named(name) };
        let link = |name: &str| match staged.definition(name) {
            Some(definition) => Some((&definition.timing, definition.facts)),
            None => stored(name).map(|job| (&job.timing, job.facts)),
        };
        let StagedJob { name, definition: Definition { timing, facts, .. }, .. } = &**part;
        let refused = |child: &str, parent: &str| {
            Err(ChainError::Ephemeral(child.to_owned(), parent.to_owned()))
        };
        if link(&timing.parent).is_some_and(|(_, parent)| parent.ends.is_ephemeral()) {
            return refused(name, &timing.parent);
        }
        let is_kept = |child: &&Job| !*replace && staged.definition(&child.name).is_none();
        if facts.ends.is_ephemeral()
            && let Some(child) = self.children(name).find(is_kept)
        {
            return refused(&child.name, name);
        }
        check_chain(name, &|name| Some(&*link(name)?.0.parent), sound)
    }

    /// Like [`State::restore_job`]; `None` if the job does not exist afterwards, or is unchanged.
    fn restore_file_job(
        &mut self,
        new: JobId,
        part: StagedJob,
        index: Index,
        wall: Wall,
    ) -> Option<(Rc<str>, JobId, Restored)> {
        let Some(stored) = self.job_named(&part.name) else {
            let (name, id, _) = self.restore_job(new, part, index, wall);
            let audited = self.audited_absence(&name);
            self.remove_job(id, false, wall);
            self.add_audit(Some(audited), index, wall);
            return None;
        };
        // The parent of this job was not checked, so it must stay the same.
        if stored.source().is_none() || stored.timing != part.definition.timing {
            self.timings.put_back(&part.definition.timing);
            return None;
        }
        Some(self.restore_job(new, part, index, wall))
    }

    /// Creates or replaces one job. A new job gets the id `new`.
    fn restore_job(
        &mut self,
        new: JobId,
        part: StagedJob,
        index: Index,
        wall: Wall,
    ) -> (Rc<str>, JobId, Restored) {
        let StagedJob { name, mut definition, counts, created, updated, decisions, .. } = part;
        let now = wall.second();
        let stored = self.job_named(&name);
        let result = if stored.is_some() { Restored::Replaced } else { Restored::Created };
        // Due times that the stored job has decided stay decided. A `decided_until` that only
        // stands for a future `starts_at` has decided none.
        let decided = stored.filter(|job| !job.waits_for_start()).map(|job| job.decided_until);
        let has_other_timing = |job: &Job| !Rc::ptr_eq(&job.timing, &definition.timing);
        if definition.anchor.is_none() && stored.is_some_and(has_other_timing) {
            definition.anchor = Some(now);
        }
        let decided_in_backup = definition.mark;
        let start = definition.timing.starts.map(|starts| starts.plus(-1));
        // A deployment must not drop the due times that a pause has deferred.
        let mut floor = Some(now);
        if let Some(job) = stored.filter(|job| !has_other_timing(job)) {
            if self.has_steps(index) && self.keeps_mark_of_disabled(job, &definition) {
                floor = None;
            } else if self.paused().is_some_and(Paused::defers) {
                floor = Some(self.owed_until(now));
            }
        }
        definition.mark = [floor, definition.mark, start, decided].into_iter().flatten().max();
        let audited = self.audited_put(&name, &definition.spec, definition.facts.disabled);
        let id = self.put_job_as(new, Rc::clone(&name), definition, index, wall);
        self.add_audit(audited, index, wall);
        let Some(job) = self.jobs.get_mut(&id) else { unreachable!("the job was just stored") };
        if result == Restored::Created {
            job.created = created.unwrap_or(wall);
            job.updated = updated.unwrap_or(job.created);
            if counts != Counts::default() {
                job.past = Some(Box::new(JobPast { counts, ..JobPast::default() }));
                if decisions.as_ref().is_none_or(|decisions| !decisions.is_acknowledged) {
                    self.inherit_incidents(id, wall);
                }
            } else if let Some(decided_until) = decided_in_backup {
                self.lose_restored_time(id, decided_until, index, wall);
            }
        }
        if let Some(decisions) = decisions {
            self.restore_silences(&name, decisions.silences, index, wall);
        }
        (name, id, result)
    }

    /// Whether `job` is disabled, and stays so or may still owe a due time from a past pause. If it
    /// owes none, the mark of `definition` is too old, because it was made before the commit.
    fn keeps_mark_of_disabled(&self, job: &Job, definition: &Definition) -> bool {
        let may_owe = definition.mark <= Some(job.decided_until)
            && self.last_deferral_end().is_some_and(|end| end.second() > job.decided_until);
        job.facts.disabled && (definition.facts.disabled || may_owe)
    }

    fn restore_silences(&mut self, name: &str, restored: Vec<Silence>, index: Index, wall: Wall) {
        for silence in restored {
            let Some(job) = self.job_named(name) else { return };
            let audited = self.audited_silence(name, &silence);
            let mut silences = job.silences().clone();
            if silences.restore(silence, wall) {
                self.set_silences(job.id, silences);
                self.add_audit(Some(audited), index, wall);
            }
        }
    }
}

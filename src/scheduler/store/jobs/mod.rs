//! Jobs, and the records that create, replace and delete them.
//!
//! `facts` is what the state knows of a definition. `dependencies` links parents and children,
//! `steps` passes results from one to the other, and `origins` says which due time a child follows.
//! `relinks` finishes a due time whose chain is changed.
//! `revisions` keeps former schedules, and `versions` former definitions.
//! `controls` has the `silences` and the rerun skips of a job. `restore`
//! replaces many jobs at once, and `returns` continues a job whose file was absent. `sets` finds
//! the jobs of a set or a group, and `cursor` scans all jobs in steps. `marks` remembers how far a
//! job was decided before the clock was set back, and `one_offs` which one-off times have run.
//! `withdrawals` takes back the calls of a callback that is changed.

pub(super) mod controls;
pub(super) mod cursor;
pub(super) mod dependencies;
pub(super) mod facts;
pub(super) mod marks;
pub(super) mod one_offs;
pub(super) mod origins;
pub(super) mod relinks;
pub(super) mod restore;
pub(super) mod returns;
pub(super) mod revisions;
pub(super) mod sets;
pub(super) mod silences;
mod steps;
pub(super) mod versions;
mod withdrawals;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::ops::Bound;
use std::rc::Rc;

use super::incidents::list::JobIncidents;
use super::record::inputs::{Inputs, Repeat};
use super::record::{Ending, FinalState, FireTrigger, JobPut, Reason, Skip};
use super::runs::fires::{Execution, Fire};
use super::runs::history::History;
use super::runs::lost::Lost;
use super::runs::summary::Summary;
use super::{Removed, State, StateChange};
use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::node_files::Source;
use bellwether_job::{Counts, Feature, Lock, SpecReader};
use controls::Controls;
use facts::{Facts, JobTiming};
use marks::FormerMarks;
use versions::VersionSpan;

/// Maximum number of revisions of one job. Beyond it, the oldest is forgotten.
pub const REVISIONS_MAX: usize = 20;
/// Maximum number of skips in a job's history.
pub const SKIPS_MAX: usize = 100;

/// A job in the replicated state. In a large installation most jobs have never fired, so the data
/// that only fired jobs need is kept separately, in `past`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Job {
    /// Index of the record that created the job.
    pub id: JobId,
    /// Its name.
    pub name: Rc<str>,
    /// The job's definition in its canonical encoding.
    pub spec: Rc<[u8]>,
    /// When the job is due.
    pub timing: Rc<JobTiming>,
    /// The settings that the state needs without parsing the definition.
    pub facts: Facts,
    /// Index of the record that wrote the current definition.
    pub version: u64,
    /// Every due time up to this second is decided, or will never be run.
    pub decided_until: Second,
    /// The start of the `@every` interval.
    pub anchor: Second,
    /// When the job was created.
    pub created: Wall,
    /// When the current definition was written.
    pub updated: Wall,
    /// `None` unless the clock was set back.
    pub(super) former_marks: Option<Box<FormerMarks>>,
    /// The history of the job's fires; `None` before the first one.
    pub(super) past: Option<Box<JobPast>>,
}

/// A former schedule of a job, and the change that has ended it. Changes that affect neither the
/// due times nor whether the job is disabled make no revision.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Revision {
    /// Index of the record that ended this revision.
    pub index: Index,
    /// When this revision ended.
    pub until: Wall,
    /// Who ended it: see [`super::Entry::actor`].
    pub actor: Rc<str>,
    /// Whether the job was then deleted.
    pub deleted: bool,
    /// Whether the job was disabled in this revision.
    pub disabled: bool,
    /// When the job was due in this revision.
    pub timing: Rc<JobTiming>,
    /// If the job was disabled, the beginning of its note.
    pub note: String,
}

fields!(Revision { index, until, actor, deleted, disabled, timing, note });

/// A range of skipped due times in the history of a job. Later skips may extend it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordedSkip {
    /// Index of the first record that has skipped a due time of the range. It identifies the range.
    pub index: Index,
    /// The time of the last such record.
    pub wall: Wall,
    /// The due times, and why they were skipped.
    pub skip: Skip,
}

fields!(RecordedSkip { index, wall, skip });

/// The history of a job's fires.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct JobPast {
    pub(super) counts: Counts,
    /// The claim of the fire that determined the job's status, even if that fire is no longer kept;
    /// 0 before the first such fire.
    pub(super) judged: Index,
    /// The due time that has determined the status; 0 if that is not known.
    pub(super) judged_due: Second,
    /// The numbers of forgotten versions that runs in the history still refer to.
    pub(super) run_versions: Box<[VersionSpan]>,
    pub(super) history: History,
    /// The newest skips, oldest first.
    pub(super) skips: VecDeque<RecordedSkip>,
    /// Runs that were given up but may still be alive, in the order in which they were given up.
    pub(super) lost: Vec<Lost>,
    /// The former schedules of the job, oldest first.
    pub(super) revisions: Vec<Revision>,
    pub(super) controls: Option<Box<Controls>>,
    pub(super) incidents: JobIncidents,
}

impl Job {
    /// The number of runs by result. Its `status` is the stored one, which [`Job::status`] may
    /// correct.
    pub fn counts(&self) -> Counts {
        self.past.as_ref().map_or(Counts::default(), |past| past.counts)
    }

    /// The newest due time that has had a result, even if the history has dropped it.
    pub fn last_judged_due(&self) -> Option<Second> {
        self.past.as_ref().map(|past| past.judged_due)
    }

    /// The number of runs and skips in the history. Only open fires are visited.
    pub fn history_len(&self) -> usize {
        let Some(past) = &self.past else { return 0 };
        let open_runs: usize = self.open_fires().map(|fire| fire.runs.len()).sum();
        open_runs + past.history.summaries().len() + past.skips.len()
    }

    /// All runs in the history, in order of claim, node and attempt.
    pub fn executions(&self) -> impl Iterator<Item = Execution> + '_ {
        self.past.iter().flat_map(|past| past.history.executions())
    }

    /// All runs in the history, in the reverse order of [`Self::executions`].
    pub fn newest_executions(&self) -> impl Iterator<Item = Execution> + '_ {
        self.past.iter().flat_map(|past| past.history.newest_first())
    }

    /// How long the runs of ended fires took, newest first, in milliseconds; `None` for those that
    /// did not succeed. This is much faster than [`Job::newest_executions`].
    pub(crate) fn success_durations(&self) -> impl Iterator<Item = Option<u64>> + '_ {
        let newest = self.past.iter().flat_map(|past| past.history.summaries().rev());
        newest.map(Summary::success_ms)
    }

    /// The run `id`; `None` if it is not in the history.
    pub fn execution(&self, id: RunId) -> Option<Execution> {
        self.past.as_ref()?.history.execution(id).or_else(|| self.lost(id))
    }

    /// The inputs of the fire that was claimed at `group`; `None` if it has none, or is not kept.
    pub fn inputs(&self, group: Index) -> Option<&Inputs> {
        self.past.as_ref()?.history.inputs(group)
    }

    /// What the fire that was claimed at `group` repeats, if it is a rerun that says so.
    pub(crate) fn repeat_of(&self, group: Index) -> Option<&Repeat> {
        self.inputs(group)?.repeats()
    }

    /// The run `id`, if it was given up but may still be alive.
    pub(super) fn lost(&self, id: RunId) -> Option<Execution> {
        let past = self.past.as_ref()?;
        past.lost.iter().map(Lost::execution).find(|lost| lost.id() == id)
    }

    /// The newest skips, oldest first.
    pub fn skips(&self) -> impl DoubleEndedIterator<Item = &RecordedSkip> {
        self.past.iter().flat_map(|past| &past.skips)
    }

    /// The open fires, in order of claim. A fire is open while one of its runs has not ended or
    /// needs a retry.
    pub fn open_fires(&self) -> impl Iterator<Item = &Fire> {
        self.past.iter().flat_map(|past| past.history.open_fires())
    }

    /// The runs that have not ended, in order of claim. Ended fires are not searched.
    pub fn open_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.open_fires().flat_map(Fire::open_runs)
    }

    /// The failed runs that still need a retry, in order of claim.
    pub fn owed_retries(&self) -> impl Iterator<Item = RunId> + '_ {
        self.open_fires().flat_map(Fire::owed_retries)
    }

    /// Whether any run has not ended or needs a retry.
    pub fn has_open_fire(&self) -> bool {
        self.open_fires().next().is_some()
    }

    /// The runs that were given up but may still be alive.
    pub fn lost_runs(&self) -> impl Iterator<Item = RunId> + '_ {
        self.past.iter().flat_map(|past| &past.lost).map(|lost| lost.summary.id())
    }

    /// Whether any run may be alive or needs a retry.
    pub(super) fn may_have_runs(&self) -> bool {
        self.has_open_fire() || self.lost_runs().next().is_some()
    }

    /// Whether the job is enabled, has reached its `starts_at`, and has not expired.
    pub(crate) fn is_enabled_at(&self, now: Second) -> bool {
        let has_started = self.timing.starts.is_none_or(|starts| starts <= now);
        !self.facts.disabled && has_started && !self.has_expired_at(now)
    }

    /// Whether the job is past its `expires_at`.
    pub(crate) fn has_expired_at(&self, now: Second) -> bool {
        self.timing.expires.is_some_and(|expires| expires < now)
    }

    /// Whether the job's start time is in the future and `decided_until` only excludes the time
    /// before it.
    pub fn waits_for_start(&self) -> bool {
        self.timing.starts.is_some_and(|starts| starts.plus(-1) == self.decided_until)
    }

    /// Whether the definition `spec` runs as the same account.
    pub fn has_user_of(&self, spec: &[u8]) -> bool {
        let mut own = SpecReader::new(&self.spec);
        let mut other = SpecReader::new(spec);
        let has_same_name = own.run_as_user().get() == other.run_as_user().get();
        let own_uid = own.run_as_uid();
        let other_uid = other.run_as_uid();
        let uids_differ =
            !own_uid.is_default() && !other_uid.is_default() && own_uid.json() != other_uid.json();
        has_same_name && !uids_differ
    }

    /// The open fire of the claim at `group`.
    pub(super) fn fire(&self, group: Index) -> Option<&Fire> {
        self.past.as_ref()?.history.fire(group)
    }

    /// The former revisions, oldest first. The last one of a deleted job says when it was deleted.
    pub fn revisions(&self) -> &[Revision] {
        self.past.as_ref().map_or(&[], |past| &past.revisions)
    }

    /// How the job ended, if it is a deleted one that is kept.
    pub fn deletion(&self) -> Option<&Revision> {
        self.revisions().last().filter(|revision| revision.deleted)
    }

    pub(super) fn add_revision(&mut self, revision: Revision) {
        let revisions = &mut self.past_mut().revisions;
        if revisions.len() >= REVISIONS_MAX {
            revisions.remove(0);
        }
        revisions.push(revision);
    }

    pub(super) fn past_mut(&mut self) -> &mut JobPast {
        self.past.get_or_insert_default()
    }
}

impl JobPast {
    /// Counts the result of one target of the fire `group`. If `last_success` or `last_error` is
    /// later than `now`, it has come from a wrong clock, and is overwritten.
    pub(super) fn count(&mut self, group: Index, ending: &Ending, now: Option<Wall>) {
        let is_other_work = self.is_other_work(group);
        let counts = &mut self.counts;
        let latest = |last: Option<Wall>| {
            let is_wrong = now.is_some() && last > now;
            if is_wrong { Some(ending.finished) } else { last.max(Some(ending.finished)) }
        };
        match ending.end {
            FinalState::Killed if ending.is_replaced() => {}
            FinalState::Succeeded => {
                counts.success_count = counts.success_count.saturating_add(1);
                if !is_other_work {
                    counts.last_success = latest(counts.last_success);
                }
            }
            FinalState::Failed | FinalState::Killed | FinalState::TimedOut | FinalState::Lost => {
                counts.error_count = counts.error_count.saturating_add(1);
                counts.last_error = latest(counts.last_error);
            }
            FinalState::Skipped | FinalState::Missed => self.count_missed(1),
        }
    }

    pub(super) fn is_other_work(&self, group: Index) -> bool {
        self.history.inputs(group).is_some_and(|inputs| inputs.is_other_work)
    }

    /// Adds a skip and drops the oldest beyond [`SKIPS_MAX`].
    pub(super) fn push_skip(&mut self, entry: RecordedSkip) {
        self.skips.push_back(entry);
        if self.skips.len() > SKIPS_MAX {
            self.skips.pop_front();
        }
    }

    /// Adds a skip. It extends the last entry if both come from the same record, or if they have
    /// the same reason and `newest_fire` is older than that entry. With [`Feature::Outcomes`], they
    /// must always have the same reason, and no other due time may lie between them. Returns false
    /// if the skip cannot extend the entry of its own record, because a record has at most one
    /// entry.
    pub(super) fn extend_skip(
        &mut self,
        newest_fire: Option<Index>,
        new: RecordedSkip,
        schema: u16,
    ) -> bool {
        let Some(last) = self.skips.back() else {
            self.push_skip(new);
            return true;
        };
        let is_alike = last.skip.reason == new.skip.reason
            && last.skip.parent.is_some() == new.skip.parent.is_some()
            && last.skip.node == new.skip.node;
        let is_same_record = last.index == new.index;
        let mut shares_entry = is_same_record || (is_alike && Some(last.index) > newest_fire);
        if shares_entry && Feature::Outcomes.is_in(schema) {
            shares_entry = is_alike && self.is_next(&last.skip, &new.skip, schema);
        }
        match self.skips.back_mut() {
            Some(last) if shares_entry => {
                last.wall = new.wall;
                last.skip.until = last.skip.until.max(new.skip.until);
                last.skip.count = last.skip.count.saturating_add(new.skip.count);
                last.skip.more |= new.skip.more;
            }
            _ if is_same_record => return false,
            _ => self.push_skip(new),
        }
        true
    }

    /// Whether `skip` follows `last` directly. An entry stores only the two ends of its range, so a
    /// rerun would take any other due time between them for a skipped one.
    fn is_next(&self, last: &Skip, skip: &Skip, schema: u16) -> bool {
        if skip.parent.is_some() {
            return true;
        }
        if skip.first <= last.until || self.judged_due > last.until {
            return false;
        }
        let is_between = |at: Second| last.until < at && at < skip.first;
        let divides = |trigger: FireTrigger, at: Second| {
            if trigger == FireTrigger::Manual && Feature::DividedSkips.is_in(schema) {
                return (last.until..=skip.first).contains(&at);
            }
            is_between(at)
        };
        if self.history.open_fires().any(|fire| divides(fire.trigger, fire.due_second())) {
            return false;
        }
        let gap = last.until..skip.first;
        if self.revisions.iter().any(|revision| gap.contains(&revision.until.second())) {
            return false;
        }
        let newest_first = self.history.summaries().rev().map(Summary::execution);
        let originals = newest_first.filter(|run| run.trigger != FireTrigger::Rerun);
        let mut newer = originals.take_while(|run| run.due_second() > last.until);
        if newer.any(|run| divides(run.trigger, run.due_second())) {
            return false;
        }
        !self.skips.iter().any(|other| is_between(other.skip.until))
    }

    /// Moves a fire that is over to the history. If none of its runs could start, it becomes the
    /// skip `missed`, so that the last real runs stay in the history while a node is away.
    pub(super) fn keep(
        &mut self,
        fire: &Fire,
        index: Index,
        wall: Wall,
        missed: Option<Skip>,
        schema: u16,
    ) {
        if let Some(skip) = missed {
            let newest = self.history.newest_ended();
            let is_added = self.extend_skip(newest, RecordedSkip { index, wall, skip }, schema);
            if is_added {
                self.history.drop_details(fire.group);
                return;
            }
        }
        self.history.keep_ended(fire);
    }

    pub(super) fn count_lost(&mut self, count: u64) {
        self.counts.error_count = self.counts.error_count.saturating_add(count);
    }

    pub(super) fn count_missed(&mut self, count: u64) {
        self.counts.missed_count = self.counts.missed_count.saturating_add(count);
    }

    /// Sets the job's status from a fire whose last run has ended. A fire without started runs does
    /// not change the status, nor does a fire that is older than the last one that did. With
    /// `by_due_time`, a rerun is as old as the due time that it repeats.
    pub(super) fn judge(&mut self, fire: &Fire, by_due_time: bool) {
        let Some(verdict) = fire.verdict() else { return };
        let due = fire.due_second();
        if by_due_time && fire.is_rerun() {
            if due < self.judged_due {
                return;
            }
        } else if fire.group > self.judged {
            self.judged = fire.group;
        } else {
            return;
        }
        self.counts.status = verdict;
        if by_due_time {
            self.judged_due = due;
        }
    }
}

/// The contents of a job's record, converted to the types that [`Job`] uses.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Definition {
    pub(super) spec: Rc<[u8]>,
    /// A timing from [`Timings::take`].
    pub(super) timing: Rc<JobTiming>,
    pub(super) facts: Facts,
    pub(super) mark: Option<Second>,
    pub(super) anchor: Option<Second>,
}

impl JobPut {
    /// Whether `job` has this definition already.
    pub fn leaves_unchanged(&self, job: &Job) -> bool {
        let [new, old] =
            [self.facts, job.facts].map(|it| Facts { ends: it.ends.without_origins(), ..it });
        *job.spec == *self.spec && *job.timing == self.timing && old == new
    }
}

impl State {
    /// The first job from `first` on that may have runs to show, in order of id. It may be deleted.
    pub fn next_with_runs(&self, first: JobId) -> Option<&Job> {
        let next =
            |jobs: &'_ BTreeMap<JobId, Box<Job>>| jobs.range(first..).next().map(|(&id, _)| id);
        let id = next(&self.jobs).into_iter().chain(next(&self.deleted)).min()?;
        self.job_or_deleted(id)
    }

    /// The names within `range` and the ids of their jobs, in order of name.
    pub fn names_in(
        &self,
        range: (Bound<&str>, Bound<&str>),
    ) -> impl DoubleEndedIterator<Item = (&Rc<str>, &JobId)> + use<'_> {
        self.names.range::<str, _>(range)
    }

    pub(super) fn put_job(&mut self, put: JobPut, index: Index, wall: Wall) -> StateChange {
        if self.has_lock_conflict(&put) || !self.is_linked(&put) {
            return StateChange::Void(self.names.get(put.name.as_str()).copied());
        }
        let (name, definition) = self.timings.define(put);
        let id = self.put_job_as(JobId(index.0), name, definition, index, wall);
        if id == JobId(index.0) {
            self.continue_silences(id, wall);
        }
        StateChange::JobPut(id)
    }

    /// Whether another job gives the lock of `put` other slots or another scope.
    fn has_lock_conflict(&self, put: &JobPut) -> bool {
        let Some(lock) = Lock::of(&put.spec) else { return false };
        let has_conflict = self.conflicting_locks(&lock).any(|(_, job)| *job.name != put.name);
        // The jobs of a file change their lock one record at a time, so they may conflict in
        // between. The leader has checked that they agree in the end.
        has_conflict && Source::of(&put.spec).is_none()
    }

    /// Replaces the job called `name`, or creates it with the id `id`. Returns the job's id.
    pub(super) fn put_job_as(
        &mut self,
        id: JobId,
        name: impl Into<Rc<str>> + AsRef<str>,
        definition: Definition,
        index: Index,
        wall: Wall,
    ) -> JobId {
        if let Some(&id) = self.names.get(name.as_ref()) {
            self.redefine(id, definition, index, wall);
            return id;
        }
        let Definition { spec, timing, facts, mark, anchor } = definition;
        let name: Rc<str> = name.into();
        let mut job = Job {
            id,
            name: Rc::clone(&name),
            spec,
            timing,
            facts,
            version: index.0,
            decided_until: mark.unwrap_or(wall.second()),
            anchor: anchor.unwrap_or(wall.second()),
            created: wall,
            updated: wall,
            former_marks: None,
            past: None,
        };
        self.note_early_creation(&mut job);
        self.chains.link(id, &job.timing.parent);
        self.locks.define(id, None, Some(&job.spec));
        self.sets.define(id, None, Some(&job.spec));
        self.expiries.add(&job);
        self.names.insert(name, id);
        self.jobs.insert(id, Box::new(job));
        id
    }

    /// Replaces the definition of the job `id`.
    fn redefine(&mut self, id: JobId, definition: Definition, index: Index, wall: Wall) {
        let Definition { spec, timing, facts, mark, anchor } = definition;
        self.save_before(id);
        self.keep_version(id, &spec);
        self.end_silences_of_former_user(id, &spec, wall);
        self.note_relink(id, &timing.parent);
        let has_outcomes = self.supports(Feature::Outcomes);
        let Some(job) = self.jobs.get_mut(&id) else { unreachable!("every name belongs to a job") };
        self.expiries.remove(job);
        self.locks.define(id, Some(&job.spec), Some(&spec));
        self.sets.define(id, Some(&job.spec), Some(&spec));
        // The due times from `disabled_until` on must run, however late this record is.
        let expired = job.disabled_until().filter(|&until| mark == Some(until.plus(-1)));
        let ended = expired.map_or(wall, |until| wall.min(until.just_before()));
        let former = std::mem::replace(&mut job.spec, spec);
        let before = std::mem::replace(&mut job.timing, timing);
        let was_disabled = job.facts.disabled;
        let is_revised = was_disabled != facts.disabled || !Rc::ptr_eq(&before, &job.timing);
        job.facts = facts;
        job.version = index.0;
        job.updated = wall;
        job.decided_until = mark.unwrap_or(job.decided_until);
        if let Some(anchor) = anchor {
            job.move_anchor(anchor);
        }
        if let Some(past) = &mut job.past {
            past.history.trim(usize::from(job.facts.keep), has_outcomes);
        }
        if before.parent != job.timing.parent {
            self.chains.unlink(id, &before.parent);
            self.chains.link(id, &job.timing.parent);
        }
        self.expiries.add(job);
        self.timings.put_back(&before);
        if is_revised {
            self.revise(id, (before, was_disabled, &former), ended);
            self.end_postponed_misses(id, wall);
        }
        self.end_incidents_of_params(id, wall);
        self.settle_chained(id, index, wall);
        self.adapt_runs(id, index, wall);
    }

    pub(super) fn delete_job(&mut self, id: JobId, kill: bool, wall: Wall) -> StateChange {
        if !self.delete_applies(id) {
            return StateChange::Void(Some(id));
        }
        let change = self.remove_job(id, kill, wall);
        if kill && let Some(job) = self.deleted.get_mut(&id) {
            let past = job.past_mut();
            past.history.kill_open();
            for lost in &mut past.lost {
                lost.killed = true;
            }
        }
        change
    }

    /// Forgets the ended runs, the skips and the counts. Open runs stay, and are counted when they
    /// end.
    pub(super) fn clear_history(&mut self, id: JobId) -> StateChange {
        if !self.jobs.contains_key(&id) {
            return StateChange::Void(Some(id));
        }
        self.save_before(id);
        self.end_incidents(id, Removed::History, self.newest_wall, |_| true);
        let Some(job) = self.jobs.get_mut(&id) else { unreachable!("the job is there") };
        let is_needed = job.may_have_runs()
            || !job.revisions().is_empty()
            || job.silences().end().is_some()
            || job.stored_incidents().is_some();
        if let Some(mut past) = job.past.take()
            && is_needed
        {
            past.history.clear_ended();
            let JobPast { history, lost, revisions, controls, run_versions, incidents, .. } = *past;
            let kept = JobPast {
                history,
                lost,
                revisions,
                controls,
                run_versions,
                incidents,
                ..JobPast::default()
            };
            job.past = Some(Box::new(kept));
        }
        StateChange::Cleared(id)
    }

    /// The job `id`, or the deleted job `id` that may still have live runs.
    pub(super) fn job_mut(&mut self, id: JobId) -> Option<&mut Job> {
        self.jobs.get_mut(&id).or(self.deleted.get_mut(&id)).map(|job| &mut **job)
    }

    /// Deletes a job, even if it is the parent of other jobs. With `kill`, its waiting retries are
    /// called off on purpose, and raise no incident.
    pub(super) fn remove_job(&mut self, id: JobId, kill: bool, wall: Wall) -> StateChange {
        self.save_before(id);
        let Some(mut job) = self.jobs.remove(&id) else { return StateChange::Void(Some(id)) };
        self.names.remove(&job.name);
        self.timings.put_back(&job.timing);
        self.chains.unlink(id, &job.timing.parent);
        self.chains.drop_owed(id);
        self.locks.define(id, Some(&job.spec), None);
        self.sets.define(id, Some(&job.spec), None);
        self.expiries.remove(&job);
        for run in job.owed_retries() {
            self.owed.remove(&run);
        }
        for run in job.queued_runs() {
            self.open.remove(&run);
            self.locks.release(run);
        }
        // The deletion cancels the retries, so the failed attempts before them are the last ones.
        let mut last_attempts = Vec::new();
        if !job.facts.ends.is_ephemeral() {
            last_attempts.extend(job.owed_retries().filter_map(|run| job.execution(run)));
            for retry in job.queued_runs().filter(|run| run.attempt > 1) {
                if !kill || job.execution(retry).is_some_and(|it| !it.run.is_waiting_retry()) {
                    last_attempts.extend(job.attempt_before(retry));
                }
            }
        }
        let begun = job.open_fires().filter(|fire| fire.runs.iter().any(|run| !run.is_open()));
        let cut_fires: Vec<Index> = begun.map(|fire| fire.group).collect();
        let skipped = Ending::decided(FinalState::Skipped, Reason::JobDeleted, wall);
        self.pass_on_deletion(&job, skipped, wall);
        if let Some(past) = &mut job.past {
            for execution in past.history.end_waiting(skipped) {
                self.events.note_if_ended(id, &job.name, execution, Vec::new());
            }
        }
        self.forget_unstarted_one_off(&job);
        self.keep_deleted(&mut job, wall);
        self.deleted.insert(id, job);
        for execution in &last_attempts {
            self.note_attempt(id, execution, wall);
        }
        for group in cut_fires {
            self.note_successes(id, group, wall);
        }
        self.end_incidents(id, Removed::Job, wall, |_| true);
        let has_outcomes = self.supports(Feature::Outcomes);
        if let Some(job) = self.deleted.get_mut(&id)
            && let Some(past) = &mut job.past
        {
            past.history.trim(usize::from(job.facts.keep), has_outcomes);
        }
        self.drop_if_over(id);
        StateChange::JobDeleted(id)
    }

    /// Removes a deleted job when none of its runs can be alive any more and it is not among the
    /// newest deletions.
    pub(super) fn drop_if_over(&mut self, id: JobId) {
        let is_over = |job: &Job| !job.may_have_runs() && job.deletion().is_none();
        if self.deleted.get(&id).is_some_and(|job| is_over(job))
            && let Some(job) = self.deleted.remove(&id)
        {
            self.incident_totals.remove(&job);
            self.versions.forget(id);
        }
    }
}

/// Every distinct timing and the number of jobs that share it. Deleted jobs do not count.
#[derive(Debug, Default)]
#[cfg_attr(any(test, feature = "testing"), derive(PartialEq, Eq))]
pub(super) struct Timings(HashMap<Rc<JobTiming>, usize, BuildHasherDefault<DefaultHasher>>);

impl Timings {
    /// Returns the shared copy of `timing` and counts one more job for it.
    pub(super) fn take(&mut self, timing: Rc<JobTiming>) -> Rc<JobTiming> {
        // The key of an entry is the copy that is already shared, if there is one.
        let entry = self.0.entry(timing);
        let shared = Rc::clone(entry.key());
        *entry.or_default() += 1;
        shared
    }

    /// Splits the contents of a job's record into the job's name and its definition.
    pub(super) fn define(&mut self, put: JobPut) -> (String, Definition) {
        let JobPut { name, spec, timing, facts, mark, anchor } = put;
        let timing = self.take(Rc::new(timing));
        (name, Definition { spec: spec.into(), timing, facts, mark, anchor })
    }

    /// Counts one job less for `timing`, and drops the timing after the last job.
    pub(super) fn put_back(&mut self, timing: &JobTiming) {
        let Some(count) = self.0.get_mut(timing) else { unreachable!("a job's timing is kept") };
        *count -= 1;
        if *count == 0 {
            self.0.remove(timing);
        }
    }

    pub(super) fn check(&self, jobs: usize) {
        assert_eq!(self.0.values().sum::<usize>(), jobs, "invariant: each job has one timing");
        assert!(self.0.values().all(|&count| count > 0), "invariant: each timing has a job");
    }
}

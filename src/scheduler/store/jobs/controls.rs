//! The silences of a job, and which of its skipped due times were rerun. Also finds the jobs whose
//! silence or `disabled_until` ends next.

use std::collections::BTreeSet;

use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::Feature;
use bellwether_job::format::canonical::disabled_until;

use super::silences::{Silence, Silences};
use super::{Job, RecordedSkip, SKIPS_MAX};
use crate::store::record::Skip;
use crate::store::record::added::Added;
use crate::store::{State, StateChange};

/// How many rerun due times a job remembers. Beyond it, all earlier ones count as rerun.
pub(crate) const RERUN_TIMES_MAX: usize = 10_000;

/// The silences and the rerun skips of a job. Few jobs have any.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Controls {
    pub(in crate::store) silences: Silences,
    /// The skipped due times for which a rerun was claimed. The history may drop these runs before
    /// it drops the skip.
    rerun: BTreeSet<Second>,
    /// The same for the skipped fires of a child, by the index of their entry, because one second
    /// may have several entries.
    rerun_entries: BTreeSet<Index>,
}

fields!(Controls { rerun_entries: Added, silences, rerun } check Controls::check);

impl Controls {
    fn check(&self) -> Result<(), &'static str> {
        let is_valid = self.rerun.len() <= RERUN_TIMES_MAX && self.rerun_entries.len() <= SKIPS_MAX;
        if is_valid { Ok(()) } else { Err("list of rerun due times") }
    }
}

/// When the jobs stop being disabled or silenced. Silences stay after their end.
#[derive(PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct Expiries {
    disabled: BTreeSet<(Second, JobId)>,
    silenced: BTreeSet<(Wall, JobId)>,
}

impl Expiries {
    /// Adds a job that exists. Call this after each change of its definition or its silence.
    pub(in crate::store) fn add(&mut self, job: &Job) {
        if let Some(until) = job.disabled_until() {
            self.disabled.insert((until, job.id));
        }
        if let Some(until) = job.silences().end() {
            self.silenced.insert((until, job.id));
        }
    }

    /// Removes a job. Call this before each such change.
    pub(super) fn remove(&mut self, job: &Job) {
        if let Some(until) = job.disabled_until() {
            self.disabled.remove(&(until, job.id));
        }
        if let Some(until) = job.silences().end() {
            self.silenced.remove(&(until, job.id));
        }
    }
}

impl Job {
    /// The first second in which the job is no longer disabled; `None` if it is enabled, or stays
    /// disabled.
    pub fn disabled_until(&self) -> Option<Second> {
        if self.facts.disabled { disabled_until(&self.spec) } else { None }
    }

    /// The `decided_until` for a job that is enabled again at `until`. The due times from `until`
    /// on run, except those before the job's last change or its `starts_at`.
    pub fn mark_after_disabling(&self, until: Second) -> Second {
        let first = self.timing.starts.map_or(until, |starts| starts.max(until));
        first.plus(-1).max(self.updated.second())
    }

    /// The silences of the job.
    pub fn silences(&self) -> &Silences {
        self.controls().map_or(Silences::NONE, |controls| &controls.silences)
    }

    /// Removes the silences of a deleted job, and returns them.
    pub(super) fn take_silences(&mut self) -> Silences {
        let controls = self.past_mut().controls.as_mut();
        controls.map(|controls| std::mem::take(&mut controls.silences)).unwrap_or_default()
    }

    /// Short for [`Silences::at`].
    pub fn silence_at(&self, at: Wall) -> Option<&Silence> {
        self.silences().at(at)
    }

    /// Whether a rerun was claimed for the skipped due time `due`.
    pub fn was_rerun(&self, due: Second) -> bool {
        let Some(Controls { rerun, .. }) = self.controls() else { return false };
        let is_forgotten =
            rerun.len() == RERUN_TIMES_MAX && rerun.first().is_some_and(|&oldest| due < oldest);
        is_forgotten || rerun.contains(&due)
    }

    /// Whether a rerun was claimed for the due time `due` of the skips in `entry`.
    pub(crate) fn was_rerun_in(&self, entry: &RecordedSkip, due: Second) -> bool {
        self.was_rerun(due)
            || self.controls().is_some_and(|it| it.rerun_entries.contains(&entry.index))
    }

    /// How many due times of `entry` have no known rerun. The skipped fires of a child have no due
    /// times of their own, so one rerun covers all of them.
    pub(in crate::store) fn not_rerun(&self, entry: &RecordedSkip) -> u32 {
        let skip = &entry.skip;
        if skip.parent.is_some() && self.was_rerun_in(entry, skip.until) {
            return 0;
        }
        let not_rerun = skip.count.saturating_sub(self.rerun_count(skip));
        // A range with due times that were not counted always has some left.
        if skip.more { not_rerun.max(1) } else { not_rerun }
    }

    /// For how many due times of `skip` a rerun is remembered.
    fn rerun_count(&self, skip: &Skip) -> u32 {
        let Some(controls) = self.controls() else { return 0 };
        let from_first = controls.rerun.range(skip.first..);
        let mut rerun = from_first.take_while(|&&due| due <= skip.until).peekable();
        if rerun.peek().is_none() {
            return 0;
        }
        // Without `Feature::Outcomes`, the range of one entry can enclose those of others.
        let mut enclosed = Vec::new();
        for RecordedSkip { skip: other, .. } in self.skips() {
            if skip.first < other.first && other.until < skip.until {
                enclosed.push(other.first..=other.until);
            }
        }
        rerun.filter(|due| !enclosed.iter().any(|other| other.contains(due))).count() as u32
    }

    /// Remembers that the due time `due` of the entry of skips at `index` is rerun.
    pub(in crate::store) fn note_rerun_in(&mut self, index: Index, due: Second) {
        let Some(entry) = self.skips().find(|entry| entry.index == index) else { return };
        if entry.skip.parent.is_none() {
            return self.note_rerun(due);
        }
        let oldest = self.skips().next().map(|oldest| oldest.index);
        let entries = &mut self.past_mut().controls.get_or_insert_default().rerun_entries;
        entries.retain(|at| Some(*at) >= oldest);
        entries.insert(index);
    }

    /// Remembers that `due` is rerun, if it was skipped.
    pub(in crate::store) fn note_rerun(&mut self, due: Second) {
        if self.skips().any(|entry| (entry.skip.first..=entry.skip.until).contains(&due)) {
            let rerun = &mut self.past_mut().controls.get_or_insert_default().rerun;
            rerun.insert(due);
            if rerun.len() > RERUN_TIMES_MAX {
                rerun.pop_first();
            }
        }
    }

    fn controls(&self) -> Option<&Controls> {
        self.past.as_ref()?.controls.as_deref()
    }
}

impl State {
    /// The jobs that have a `disabled_until`, with that time, soonest first.
    pub fn disabled_for_a_time(&self) -> impl Iterator<Item = (Second, JobId)> + '_ {
        self.expiries.disabled.iter().copied()
    }

    /// The jobs whose last silence ends after `now`, soonest first. It may not have begun.
    pub fn silenced_jobs(&self, now: Wall) -> impl Iterator<Item = JobId> + '_ {
        self.expiries.silenced.range((now, JobId(u64::MAX))..).map(|&(_, id)| id)
    }

    /// Silences a job from `start`, or else from `wall`, until `until`.
    pub(in crate::store) fn silence(
        &mut self,
        id: JobId,
        start: Option<Second>,
        until: Second,
        note: String,
        wall: Wall,
    ) -> StateChange {
        let Some(job) = self.job(id) else { return StateChange::Void(None) };
        let mut silences = job.silences().clone();
        let since = start.map_or(wall, Second::wall);
        let author = self.events.actor.clone();
        let silence = Silence { since, until: until.wall(), author, note };
        if start.is_none() {
            silences.begin(silence);
        } else {
            let is_planned = silences.plan(silence, wall);
            if !is_planned {
                return StateChange::Void(None);
            }
        }
        self.set_silences(id, silences)
    }

    /// Ends all silences of a job at `wall`.
    pub(in crate::store) fn unsilence(&mut self, id: JobId, wall: Wall) -> StateChange {
        let Some(job) = self.job(id) else { return StateChange::Void(None) };
        if job.silences().end().is_none() {
            return StateChange::Void(None);
        }
        let mut silences = job.silences().clone();
        silences.end_all(wall);
        self.set_silences(id, silences)
    }

    /// Ends the silences of the job `id` if its `new` definition is for another user. Otherwise one
    /// user could silence the job that another user stores under the same name.
    pub(super) fn end_silences_of_former_user(&mut self, id: JobId, new: &[u8], wall: Wall) {
        let Some(job) = self.job(id) else { return };
        let is_silenced = job.silences().unended(wall).next().is_some();
        if is_silenced && self.supports(Feature::Privacy) && !job.has_user_of(new) {
            let mut silences = job.silences().clone();
            silences.end_all(wall);
            self.set_silences(id, silences);
        }
    }

    pub(super) fn set_silences(&mut self, id: JobId, silences: Silences) -> StateChange {
        self.save_before(id);
        let Some(job) = self.jobs.get_mut(&id) else { return StateChange::Void(None) };
        self.expiries.remove(job);
        job.past_mut().controls.get_or_insert_default().silences = silences;
        self.expiries.add(job);
        StateChange::Silenced(id)
    }
}

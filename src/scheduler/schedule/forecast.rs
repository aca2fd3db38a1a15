//! What the log and API responses say about schedules. Due times are counted from the fields of the
//! schedule, not found one by one, so that a job that is due each second costs no more than others.

use std::collections::BTreeSet;

use bellwether_base::ident::JobId;
use bellwether_base::time::{Now, Second};
use bellwether_job::{Catchup, Spec};

use super::{JobTimeline, Scheduler, timeline, undecided};
use crate::store::{Job, OWED_WAITING_MAX, State};

/// What `catchup` makes of the due times that a job has in a pause or a drain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Recovery {
    /// Some never run, and no newer one runs in their place.
    Incomplete,
    /// The newest runs in the place of all.
    Newest,
    /// All run.
    Complete,
}

impl Scheduler {
    /// What becomes of the due times of `job` from `first` on, if they cannot run before `end`.
    /// Those of a dependent job are taken from the first job of its chain. Without `is_pause`, its
    /// node is drained, so they are recorded as missed at once, whatever its `start_deadline` is.
    pub fn recovery(
        &self,
        state: &State,
        job: &Job,
        spec: &Spec,
        first: Second,
        end: Second,
        is_pause: bool,
    ) -> Recovery {
        let head = state.ancestors(job).last().unwrap_or(job);
        let Some(times) = self.timeline_of(head) else { return Recovery::Incomplete };
        let newest = undecided::newest_up_to(&times, first, end);
        let newer = usize::try_from(times.count(first, end)).unwrap_or(usize::MAX);
        let mut limits = self.limits(state, job, spec, newest, end);
        if !is_pause {
            if job.has_expired_at(end) {
                return Recovery::Incomplete;
            }
            limits.at_least = 0;
        }
        if limits.allows(first, newer) && (is_pause || newer < OWED_WAITING_MAX) {
            Recovery::Complete
        } else if spec.catchup == Catchup::Latest && limits.allows(newest, 0) {
            Recovery::Newest
        } else {
            Recovery::Incomplete
        }
    }

    /// The due times of `job` that will run: they are undecided, and no suspension covers them.
    /// Every forecast is based on this method. `None` if a suspension has no end, or the job has no
    /// readable schedule.
    pub fn coming_runs<'a>(&'a self, state: &State, job: &'a Job) -> Option<JobTimeline<'a>> {
        let mut times = self.planned_runs(job)?;
        if let Some(paused) = state.paused() {
            times.starts = times.starts.max(Some(paused.until?));
        }
        Some(times)
    }

    /// Like [`Scheduler::coming_runs`], with the due times that a pause covers.
    pub fn planned_runs<'a>(&'a self, job: &'a Job) -> Option<JobTimeline<'a>> {
        let mut times = self.timeline_of(job)?;
        let mut first = self.nothing_due_until(job).plus(1);
        if job.facts.disabled {
            first = first.max(job.disabled_until()?);
        }
        times.starts = times.starts.max(Some(first));
        Some(times)
    }

    /// Whether a pause has deferred a due time of `job` before that was disabled, and it has had no
    /// due time since then up to `mark`.
    pub fn owes_from_before_disabling(&self, state: &State, job: &Job, mark: Second) -> bool {
        let Some(enabled) = job.revisions().last() else { return false };
        if !job.facts.disabled || enabled.disabled || enabled.timing != job.timing {
            return false;
        }
        let Some(times) = self.timeline_of(job) else { return false };
        let since = enabled.until.second();
        let Some(first) = times.next_after(self.nothing_due_until(job)) else { return false };
        let is_deferred = state.former_deferral(first).is_some()
            || state.paused().is_some_and(|it| it.keeps_due_times() && it.since < first);
        is_deferred && first <= since && times.next_after(since).is_none_or(|due| due > mark)
    }

    /// The first of [`Scheduler::coming_runs`] after now.
    pub fn next_run(&self, state: &State, job: &Job, now: Now) -> Option<Second> {
        self.coming_runs(state, job)?.next_after(now.wall.second())
    }

    /// The key `next` of a job, which describes only its definition: it ignores a pause, and is
    /// `None` while the job is disabled.
    pub fn next_due(&self, job: &Job, now: Now) -> Option<Second> {
        if job.facts.disabled {
            return None;
        }
        self.timeline_of(job)?.next_after(self.nothing_due_until(job).max(now.wall.second()))
    }

    /// The mark of `job`, or the end of the local times that an update of its zone repeats.
    pub(super) fn nothing_due_until(&self, job: &Job) -> Second {
        match self.decided_locally.get(&job.id) {
            Some(repeated) if repeated.contains(&job.decided_until) => repeated.end,
            Some(_) | None => job.decided_until,
        }
    }

    /// What finding one due time of `job` may cost, in units of [`super::Budget`].
    pub fn search_cost(&self, job: &Job) -> usize {
        self.timeline_of(job).map_or(0, |times| times.search_cost())
    }

    /// Returns the jobs that have lost their plan, or failed to get one, since the last call: their
    /// time zone is missing on this node, or their schedule or definition can't be read. Their due
    /// times stay undecided until this changes.
    pub fn take_unplanned(&mut self) -> BTreeSet<JobId> {
        std::mem::take(&mut self.unreported)
    }

    /// The number of jobs that don't run because their time zone is missing on this node. Their due
    /// times stay undecided for the moment.
    pub fn waiting_for_zone(&self) -> usize {
        self.unplanned.len() - self.unreadable.len()
    }

    /// The jobs that [`Scheduler::waiting_for_zone`] counts.
    pub(crate) fn jobs_without_zone(&self) -> impl Iterator<Item = JobId> {
        self.unplanned.difference(&self.unreadable).copied()
    }

    /// The jobs that don't run because this node can't read their schedule or definition.
    /// Only the leader reads a definition, when the job is due.
    pub fn unreadable_jobs(&self) -> &BTreeSet<JobId> {
        &self.unreadable
    }

    fn timeline_of<'a>(&'a self, job: &'a Job) -> Option<JobTimeline<'a>> {
        Some(timeline(self.jobs.get(&job.id)?.plan_of(job)?, job))
    }
}

impl JobTimeline<'_> {
    /// What [`JobTimeline::next_after`] may cost, in units of [`super::Budget`].
    pub fn search_cost(&self) -> usize {
        self.schedule.search_cost()
    }

    /// Whether the cost of [`JobTimeline::count`] grows with the time that it covers.
    pub fn is_calendar(&self) -> bool {
        !self.schedule.is_every() && !self.schedule.is_once()
    }

    /// Whether all jobs with the same timing are due at these times.
    pub fn is_shared(&self) -> bool {
        self.gap.is_some()
    }

    /// `after`, or the second before the start of this timeline if that is later.
    pub fn skip_to_start(&self, after: Second) -> Second {
        self.starts.map_or(after, |starts| after.max(starts.plus(-1)))
    }

    /// The number of due times after `after` and up to `until`.
    pub fn count(&self, after: Second, until: Second) -> u64 {
        let after = self.skip_to_start(after);
        let until = self.expires.map_or(until, |expires| until.min(expires));
        if until <= after { 0 } else { self.schedule.count(after, until, &self.traits) }
    }
}

//! What the log and API responses say about schedules. Due times are counted from the fields, and
//! not found one by one, so that a job that is due each second costs as much as any other.

use std::collections::BTreeSet;

use bellwether_base::ident::JobId;
use bellwether_base::time::{Now, Second};

use super::{Scheduler, Timeline, timeline};
use crate::store::{Job, State};

impl Scheduler {
    /// The next due time of `job` after now, for API responses; `None` while it is disabled.
    pub fn next_due(&self, job: &Job, now: Now) -> Option<Second> {
        if job.facts.disabled { None } else { self.upcoming(job, now) }
    }

    /// The same, or the first due time from `disabled_until` on.
    pub fn upcoming(&self, job: &Job, now: Now) -> Option<Second> {
        self.due_times(job)?.next_after(job.decided_until.max(now.wall.second()))
    }

    /// The next due time of `job` that will run, because no suspension covers it.
    pub fn next_run(&self, state: &State, job: &Job, now: Now) -> Option<Second> {
        let next = self.upcoming(job, now)?;
        let Some(paused) = state.paused() else { return Some(next) };
        self.due_times(job)?.next_after(next.max(paused.until?).plus(-1))
    }

    /// The due times of `job` while it is enabled; `None` if it stays disabled or has no readable
    /// schedule.
    pub fn due_times<'a>(&'a self, job: &'a Job) -> Option<Timeline<'a>> {
        let plan = self.jobs.get(&job.id)?.plan_of(job)?;
        let mut times = timeline(plan, job);
        if job.facts.disabled {
            times.starts = times.starts.max(Some(job.disabled_until()?));
        }
        Some(times)
    }

    /// What finding one due time of `job` may cost, in units of [`super::Budget`].
    pub fn search_cost(&self, job: &Job) -> usize {
        self.due_times(job).map_or(0, |times| times.search_cost())
    }

    /// Returns the jobs that have turned out since the last call to have no time zone on this node,
    /// or a schedule or definition that can't be read. Their due times stay undecided until this
    /// changes.
    pub fn take_unplanned(&mut self) -> BTreeSet<JobId> {
        std::mem::take(&mut self.unreported)
    }

    /// The number of jobs that don't run because their time zone is missing on this node. Their due
    /// times stay undecided for the moment.
    pub fn waiting_for_zone(&self) -> usize {
        self.unplanned.len() - self.unreadable.len()
    }

    /// The number of jobs that don't run because this node can't read their schedule or definition.
    /// Only the leader reads a definition, when the job is due.
    pub fn unreadable_jobs(&self) -> usize {
        self.unreadable.len()
    }
}

impl Timeline<'_> {
    /// What [`Timeline::next_after`] may cost, in units of [`super::Budget`].
    pub fn search_cost(&self) -> usize {
        self.schedule.search_cost()
    }

    /// Whether the cost of [`Timeline::count`] grows with the time that it covers.
    pub fn is_calendar(&self) -> bool {
        !self.schedule.is_every() && !self.schedule.is_once()
    }

    /// Whether all jobs with the same timing are due at these times.
    pub fn is_shared(&self) -> bool {
        self.gap.is_some()
    }

    /// The number of due times after `after` and up to `until`.
    pub fn count(&self, after: Second, until: Second) -> u64 {
        let after = self.starts.map_or(after, |starts| after.max(starts.plus(-1)));
        let until = self.expires.map_or(until, |expires| until.min(expires));
        if until <= after { 0 } else { self.schedule.count(after, until, &self.traits) }
    }
}

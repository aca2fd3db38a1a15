//! What the log and API responses say about schedules. Due times are counted from the fields, and
//! not found one by one, so that a job that is due each second costs as much as any other.

use std::collections::BTreeSet;

use super::{Scheduler, Timeline, timeline};
use crate::ident::JobId;
use crate::store::Job;
use crate::time::{Now, Second};

impl Scheduler {
    /// The next due time of `job` after now, for API responses; `None` if there is none.
    pub fn next_due(&self, job: &Job, now: Now) -> Option<Second> {
        if job.facts.disabled {
            return None;
        }
        let plan = self.jobs.get(&job.id)?.plan_of(job)?;
        timeline(plan, job).next_after(job.decided_until.max(now.wall.second()))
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

    /// The number of due times of `job` after `after` and up to each of `ends`, which must be in
    /// order; a due time counts for the first of them that is not before it. All counts are 0 for a
    /// job that is disabled or has no readable schedule.
    pub fn due_counts(&self, job: &Job, after: Second, ends: &[Second]) -> Vec<u64> {
        let plan = self.jobs.get(&job.id).and_then(|scheduled| scheduled.plan_of(job));
        let Some(plan) = plan.filter(|_| !job.facts.disabled) else { return vec![0; ends.len()] };
        let timeline = timeline(plan, job);
        let mut from = after.max(job.decided_until);
        let count = |&end: &Second| {
            let count = timeline.count(from, end);
            from = from.max(end);
            count
        };
        ends.iter().map(count).collect()
    }

    /// Whether all enabled jobs with the timing of `job` are due at the same times.
    pub fn shares_due_times(&self, job: &Job) -> bool {
        let plan = self.jobs.get(&job.id).and_then(|scheduled| scheduled.plan_of(job));
        plan.is_some_and(|plan| timeline(plan, job).gap.is_some())
    }
}

impl Timeline<'_> {
    /// The number of due times after `after` and up to `until`.
    fn count(&self, after: Second, until: Second) -> u64 {
        let after = self.starts.map_or(after, |starts| after.max(starts.plus(-1)));
        let until = self.expires.map_or(until, |expires| until.min(expires));
        if until <= after { 0 } else { self.schedule.count(after, until, &self.place) }
    }
}

//! Finds the jobs that need someone: those that fail, that are late, or that have a run which takes
//! much longer than usual.
//!
//! The scheduler knows the rhythm of each job, so nobody has to set a limit, see
//! [`crate::schedule::RecentRuns`]. Any server answers.

use std::rc::Rc;

use crate::api::ApiView;
use crate::api::index::order::Rank;
use crate::json::object::{Maybe, json_object};
use crate::schedule::{Budget, RecentRuns};
use crate::store::Job;
use crate::time::{Second, Wall};

/// What is wrong with a job, or will be from these times on.
pub(in crate::api) struct JobTrouble {
    job_name: Rc<str>,
    /// `None` if the history no longer has all of them.
    failures: Option<u32>,
    failing_since: Option<Second>,
    late_since: Option<Second>,
    long_since: Option<Second>,
}

json_object! {
    job: JobTrouble;
    /// The name of the job.
    job_name: &str = &job.job_name;
    /// When the first run failed after the last success, or that success if it is not known.
    failing_since: Maybe<Wall> = Maybe(job.failing_since.map(Second::wall));
    /// How many times the job has failed since then, if the history has all of them.
    failures_in_a_row: Maybe<u32> = Maybe(job.failures);
    /// Since when a success has been overdue.
    late_since: Maybe<Wall> = Maybe(job.late_since.map(Second::wall));
    /// Since when an open run has been taking much longer than usual.
    long_since: Maybe<Wall> = Maybe(job.long_since.map(Second::wall));
}

impl JobTrouble {
    /// Reads the history of `job`. A disabled job neither fails nor is late.
    pub(in crate::api) fn of(view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Self {
        budget.read_job(view.scheduler, job);
        let recent = RecentRuns::of(job);
        let is_failing = recent.failing_since.is_some() && !job.facts.disabled;
        let failing_since = recent.dropped_since.or(recent.failing_since);
        let is_counted = is_failing && recent.dropped_since.is_none();
        Self {
            job_name: Rc::clone(&job.name),
            failures: is_counted.then_some(recent.failures),
            failing_since: failing_since.filter(|_| is_failing).map(Wall::second),
            late_since: view.scheduler.overdue_from(job, &recent, 1),
            long_since: recent.long_from(job),
        }
    }

    fn first(&self) -> Option<Second> {
        [self.failing_since, self.late_since, self.long_since].into_iter().flatten().min()
    }

    /// What is wrong at `now`; `None` if nothing is. In a paused cluster, no job is late.
    pub(in crate::api) fn at(self, now: Second, is_paused: bool) -> Option<Self> {
        let is_past = |at: &Second| *at <= now;
        let late_since = self.late_since.filter(|_| !is_paused).filter(is_past);
        let now = Self { late_since, long_since: self.long_since.filter(is_past), ..self };
        now.first().is_some().then_some(now)
    }
}

/// The place of `job` in the order of the time from which it needs someone; `None` if it will not.
pub(in crate::api) fn rank(
    view: &ApiView<'_>,
    job: &Job,
    is_paused: bool,
    budget: &mut Budget,
) -> Option<Rank> {
    let first = JobTrouble::of(view, job, budget).at(Second(i64::MAX), is_paused)?.first()?;
    Some(Rank { number: first.0, text: job.name.clone() })
}

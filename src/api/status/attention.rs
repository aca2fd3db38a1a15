//! Finds the jobs that need attention: those that fail, are late, have another open incident, or
//! have a run which takes much longer than usual.
//!
//! Nobody has to set a limit for late or long: [`JobHealth`] derives both from the schedule and the
//! history of the job.

use std::rc::Rc;

use bellwether_base::time::{Second, Wall};
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::schedule::{Budget, JobHealth, RecentRuns};
use bellwether_scheduler::store::Job;

use crate::ApiView;
use crate::index::order::Rank;
use crate::jobs::read::state::health;
use crate::types::AttentionItem;

/// Since when a job is failing, late or long.
pub(crate) struct JobAlerts {
    job_name: Rc<str>,
    /// The number of failures in a row; `None` if the job is not failing, or the history has
    /// dropped some.
    failures: Option<u32>,
    failing_since: Option<Second>,
    late_since: Option<Second>,
    long_since: Option<Second>,
    /// The newest failed run, or else the run that is long.
    execution_id: Option<String>,
    silenced_until: Option<Wall>,
}

impl JobAlerts {
    pub(super) fn object(&self) -> AttentionItem<'_> {
        AttentionItem {
            job_name: (&*self.job_name).into(),
            failing_since: self.failing_since.map(Second::wall),
            failures_in_a_row: self.failures,
            late_since: self.late_since.map(Second::wall),
            long_since: self.long_since.map(Second::wall),
            execution_id: self.execution_id.as_deref().map(Into::into),
            silenced_until: self.silenced_until,
        }
    }

    /// The problems that `job` has now; `None` if it has none.
    pub(crate) fn of(view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Option<Self> {
        budget.read_job(view.scheduler, job);
        let recent = RecentRuns::of(job);
        let health = health(view, job, &recent);
        if health.times() == [None; 3] {
            return None;
        }
        let failing_since = health.failing_since;
        let failure =
            failing_since.and(job.incidents().last_failure()).and_then(|it| it.last.run());
        let long = health.long_from.and(recent.long_run(job, &|run| view.running_since(run)));
        let run = failure.or(long.map(|(_, run)| run));
        Some(Self {
            job_name: Rc::clone(&job.name),
            failures: failing_since.and(recent.exact_failures()).map(|count| count.max(1)),
            failing_since: failing_since.map(Wall::second),
            late_since: health.late_from,
            long_since: health.long_from,
            execution_id: run.map(|run| execution_id(view.state, run)),
            silenced_until: job.silence_at(view.now.wall).map(|silence| silence.until),
        })
    }
}

/// Ranks `job` by the earliest time from which it may be failing, late or long; `None` if there is
/// no such time.
pub(crate) fn rank(
    view: &ApiView<'_>,
    job: &Job,
    is_paused: bool,
    budget: &mut Budget,
) -> Option<Rank> {
    budget.read_job(view.scheduler, job);
    let health = JobHealth::earliest(view.state, view.scheduler, job);
    let first = health.active(is_paused).times().into_iter().flatten().min()?;
    Some(Rank { number: first.0, text: job.name.clone() })
}

/// Ranks `job` by its newest open incident that is not part of a failure streak, such as a miss.
/// [`rank`] does not consider these incidents.
pub(crate) fn rank_by_other_incidents(job: &Job) -> Option<Rank> {
    let others = job.active_incidents().iter().filter(|incident| !incident.holds_alert);
    let record = others.map(|incident| incident.last.record).max()?;
    Some(Rank { number: record.0 as i64, text: job.name.clone() })
}

/// Ranks `job` by the end of its last incident; `None` if it has an open incident, or no ended one.
pub(crate) fn rank_by_last_end(job: &Job) -> Option<Rank> {
    if !job.incidents().open().is_empty() {
        return None;
    }
    let end = job.incidents().ended().last()?.end.as_ref()?;
    Some(Rank { number: end.at.0, text: job.name.clone() })
}

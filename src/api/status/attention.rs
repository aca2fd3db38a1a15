//! Finds the jobs that need attention: those that fail, that are late, or that have a run which
//! takes much longer than usual.
//!
//! The scheduler knows the rhythm of each job, so nobody has to set a limit, see
//! [`JobHealth`]. Any server responds.

use std::rc::Rc;

use bellwether_base::time::{Second, Wall};
use bellwether_core::schedule::{Budget, JobHealth, RecentRuns};
use bellwether_core::store::{FinalState, Job};

use crate::ApiView;
use crate::index::order::Rank;
use crate::runs::history::{id_of, newest_first};
use crate::runs::render::HistoryEntry;
use crate::types::AttentionItem;

/// What is wrong with a job, or will be from these times on.
pub(crate) struct JobAlerts {
    job_name: Rc<str>,
    /// `None` if the history no longer has all of them.
    failures: Option<u32>,
    failing_since: Option<Second>,
    late_since: Option<Second>,
    long_since: Option<Second>,
    /// See [`JobAlerts::with_execution`].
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

    /// The problems that `job` has at `now`; `None` if it has none.
    pub(crate) fn of(
        view: &ApiView<'_>,
        job: &Job,
        now: Second,
        is_paused: bool,
        budget: &mut Budget,
    ) -> Option<Self> {
        budget.read_job(view.scheduler, job);
        let recent = RecentRuns::of(job);
        let health = JobHealth::of(view.scheduler, job, &recent, 1).active(is_paused).at(now);
        let failing_since = health.failing_since.map(|since| recent.dropped_since.unwrap_or(since));
        let is_counted = failing_since.is_some() && recent.dropped_since.is_none();
        if health.times().iter().all(Option::is_none) {
            return None;
        }
        Some(Self {
            job_name: Rc::clone(&job.name),
            failures: if is_counted { Some(recent.failures) } else { None },
            failing_since: failing_since.map(Wall::second),
            late_since: health.late_from,
            long_since: health.long_from,
            execution_id: None,
            silenced_until: job.silence_at(view.now.wall).map(|silence| silence.until),
        })
    }

    /// Adds the run that shows the problem: the newest failure, or else the oldest open run.
    pub(super) fn with_execution(self, view: &ApiView<'_>, job: &Job) -> Self {
        let failure = self.failing_since.and_then(|_| newest_first(job).find(has_failed));
        let open = self.long_since.and_then(|_| job.execution(job.open_runs().next()?));
        let execution_id = failure.or(open.map(HistoryEntry::Run)).map(|shown| id_of(view, &shown));
        Self { execution_id, ..self }
    }

    fn first(&self) -> Option<Second> {
        [self.failing_since, self.late_since, self.long_since].into_iter().flatten().min()
    }
}

/// The place of `job` in the order of the time from which it needs someone; `None` if it will not.
pub(crate) fn rank(
    view: &ApiView<'_>,
    job: &Job,
    is_paused: bool,
    budget: &mut Budget,
) -> Option<Rank> {
    let first = JobAlerts::of(view, job, Second(i64::MAX), is_paused, budget)?.first()?;
    Some(Rank { number: first.0, text: job.name.clone() })
}

/// Whether a run counts as a failure of its job.
fn has_failed(shown: &HistoryEntry<'_>) -> bool {
    let HistoryEntry::Run(execution) = shown else { return false };
    execution.run.outcome().is_some_and(|ending| {
        ending.end != FinalState::Succeeded
            && ending.end.may_have_started()
            && !ending.is_replaced()
    })
}

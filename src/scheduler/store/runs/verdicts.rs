//! The last result of a job, and the due times since its last success.
//!
//! Which failures are still open is decided in [`incidents`](crate::store::incidents).

use bellwether_job::Status;

use super::due_times::DueTime;
use crate::store::incidents::{IncidentKind, WorkValues};
use crate::store::jobs::Job;
use crate::store::record::{FinalState, FireTrigger};

/// A due time, and what it says about its job.
#[derive(Debug)]
pub struct JudgedDueTime<'a> {
    /// The due time.
    pub due: DueTime<'a>,
    /// The status that the due time gives its job. `None` if no process can have started, if a
    /// success has left out a node that is failing, or if it is other work without an open failure.
    pub verdict: Option<Status>,
}

impl Job {
    /// The due times since the last success that counts, and that success; newest first. Stops
    /// early if the newest verdict is that of a rerun of an older due time.
    pub(crate) fn verdicts(&self) -> impl Iterator<Item = JudgedDueTime<'_>> {
        let mut due_times = self.due_times();
        let mut has_result = false;
        let mut has_success = false;
        std::iter::from_fn(move || {
            if has_success {
                return None;
            }
            let due = due_times.next()?;
            let verdict = self.verdict_of(&due);
            if verdict.is_some() && !has_result && self.is_outdated_rerun(&due) {
                return None;
            }
            has_result |= verdict.is_some();
            has_success = verdict == Some(Status::Success);
            Some(JudgedDueTime { due, verdict })
        })
    }

    /// The due times whose failure was recorded after the successes of all newer due times, newest
    /// first. For example, the run of 01:00 fails at 02:30, after the run of 02:00 has succeeded.
    /// Empty unless the job has an open failure streak.
    pub(crate) fn overtaken_failures(&self) -> Vec<DueTime<'_>> {
        let mut failures = Vec::new();
        let standing = self.incidents().open().iter().filter(|it| it.holds_alert);
        let Some(first) = standing.map(|it| it.due.first).min() else { return failures };
        if self.counts().success_count == 0 {
            return failures;
        }
        let due_times = self.due_times().take_while(|due| due.at >= first);
        let is_success = |due: &DueTime<'_>| self.verdict_of(due) == Some(Status::Success);
        let mut success = None;
        for due in due_times.skip_while(|due| !is_success(due)) {
            let record = Some(due.last_record());
            let has_failed = due
                .results()
                .any(|(_, it)| matches!(it.end, FinalState::Failed | FinalState::TimedOut));
            if is_success(&due) {
                success = success.max(record);
            } else if has_failed && record > success && self.verdict_of(&due).is_some() {
                failures.push(due);
            }
        }
        failures
    }

    /// The newest due time with a verdict. If it has no error, an older due time takes its place
    /// that failed later and still makes the job fail. `None` if the history has dropped the
    /// result.
    pub fn last_result(&self) -> Option<DueTime<'_>> {
        let newest = self.ended_due_times().find(|due| self.verdict_of(due).is_some());
        let newest = newest.filter(|due| !self.is_outdated_rerun(due));
        if newest.as_ref().is_some_and(|due| !due.has_error())
            && let Some(overtaken) = self.overtaken_failures().into_iter().next()
        {
            return Some(overtaken);
        }
        newest
    }

    /// The verdict of [`Job::last_result`], even if the history has dropped that.
    pub fn status(&self) -> Status {
        if let Some(last) = self.last_result()
            && let Some(verdict) = last.verdict()
        {
            return verdict;
        }
        self.counts().status
    }

    /// Whether the job is enabled, and a failed or lost run has an open incident.
    pub fn is_failing(&self) -> bool {
        self.active_incidents().iter().any(|it| it.kind == IncidentKind::Failed || it.holds_alert)
    }

    /// Whether `due` is a manual run with other values of the parameters than scheduled runs get.
    pub fn is_other_work(&self, due: &DueTime<'_>) -> bool {
        self.inputs_of(due).is_some_and(|inputs| inputs.is_other_work)
    }

    fn verdict_of(&self, due: &DueTime<'_>) -> Option<Status> {
        let verdict = due.verdict()?;
        let mut standing = self.incidents().open().iter().filter(|it| it.holds_alert);
        let counts = if self.is_other_work(due) {
            verdict.is_failure()
                && standing.any(|it| it.values != WorkValues::Defaults && it.due.contains(due.at))
        } else if verdict == Status::Success {
            let left_out = due.unstarted_nodes();
            left_out.is_empty()
                || !standing.any(|it| {
                    it.due.first <= due.at && it.node.is_some_and(|node| left_out.contains(&node))
                })
        } else {
            true
        };
        if counts { Some(verdict) } else { None }
    }

    /// Whether `due` has only reruns, and a later due time has had a result.
    fn is_outdated_rerun(&self, due: &DueTime<'_>) -> bool {
        let has_original_fire = due.skip.is_none() && due.trigger() != FireTrigger::Rerun;
        !has_original_fire && self.last_judged_due().is_some_and(|judged| due.at < judged)
    }
}

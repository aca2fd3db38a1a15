//! Whether a job is failing, according to its due times.
//!
//! A failure stands until a newer due time succeeds. That success must end after the failure, and
//! must not have left out a node on which the job fails.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, NodeId};

use super::due_times::DueTime;
use crate::job::Status;
use crate::store::jobs::Job;
use crate::store::record::{FinalState, FireTrigger};

/// How many due times are searched for a failure that newer successes have not ended.
const SEARCHED_MAX: usize = 100;

impl Job {
    /// The due times since the last success that counts, that success, and the older failures that
    /// have ended after it; newest first. Each has its verdict, unless that says nothing about the
    /// job.
    pub fn verdicts(&self) -> impl Iterator<Item = (DueTime<'_>, Option<Status>)> {
        self.verdicts_of(self.due_times())
    }

    /// The newest failure that stands, or else the last success. `None` if the history has dropped
    /// it.
    pub fn last_result(&self) -> Option<DueTime<'_>> {
        let mut success = None;
        for (due, verdict) in self.verdicts_of(self.ended_due_times()) {
            match verdict {
                Some(Status::Success) => success = Some(due),
                Some(_) => return Some(due),
                None => {}
            }
        }
        success
    }

    /// The verdict of [`Job::last_result`], even if the history has dropped that.
    pub fn status(&self) -> Status {
        self.last_result().and_then(|last| last.verdict()).unwrap_or(self.counts().status)
    }

    /// Whether the job is enabled, and its last result is a failure on some node.
    pub fn is_failing(&self) -> bool {
        !self.facts.disabled && self.status().is_failure()
    }

    fn verdicts_of<'a>(
        &'a self,
        mut due_times: impl Iterator<Item = DueTime<'a>>,
    ) -> impl Iterator<Item = (DueTime<'a>, Option<Status>)> {
        let mut has_result = false;
        let mut failing = None;
        // The last record that has ended a success, once one counts.
        let mut succeeded: Option<Index> = None;
        let mut left: usize = 0;
        std::iter::from_fn(move || {
            while let Some(record) = succeeded.as_mut() {
                left = left.checked_sub(1)?;
                let due = due_times.next()?;
                match due.verdict() {
                    Some(Status::Success) => *record = due.last_record().max(*record),
                    verdict if due.has_failed_after(*record) => return Some((due, verdict)),
                    _ => {}
                }
            }
            let due = due_times.next()?;
            let mut verdict = due.verdict();
            if verdict.is_some() && !has_result && self.has_dropped_newer_than(&due) {
                return None;
            }
            has_result |= verdict.is_some();
            if verdict == Some(Status::Success) {
                let unstarted = due.unstarted_nodes();
                let counts = unstarted.is_empty()
                    || self.counts().error_count == 0
                    || unstarted.is_disjoint(failing.get_or_insert_with(|| self.failing_nodes()));
                if counts {
                    succeeded = Some(due.last_record());
                    left = if self.may_have_overtaken(&due) { SEARCHED_MAX } else { 0 };
                } else {
                    verdict = None;
                }
            }
            Some((due, verdict))
        })
    }

    /// Whether `due` is only the rerun of a due time before the last result.
    fn has_dropped_newer_than(&self, due: &DueTime<'_>) -> bool {
        let has_original = due.skip.is_none() && due.trigger() != FireTrigger::Rerun;
        !has_original && self.past.as_ref().is_some_and(|past| due.at < past.judged_due)
    }

    /// The nodes of the newest failure, unless the job has since succeeded on all of them or no
    /// longer needs them.
    fn failing_nodes(&self) -> BTreeSet<NodeId> {
        let mut silent: Option<BTreeSet<NodeId>> = None;
        let results = self.ended_due_times().filter(|due| due.verdict().is_some());
        for due in results.take(SEARCHED_MAX) {
            let failed = due.failed_nodes();
            if failed.iter().any(|node| silent.as_ref().is_none_or(|it| it.contains(node))) {
                return failed;
            }
            let mut unstarted = due.unstarted_nodes();
            unstarted.retain(|node| silent.as_ref().is_none_or(|it| it.contains(node)));
            if unstarted.is_empty() {
                break;
            }
            silent = Some(unstarted);
        }
        BTreeSet::new()
    }

    /// Whether a run of an older due time may have ended after `success`. Most never do, and this
    /// costs far less than reading the due times.
    fn may_have_overtaken(&self, success: &DueTime<'_>) -> bool {
        let Some(past) = self.past.as_ref().filter(|past| past.counts.error_count > 0) else {
            return false;
        };
        let record = success.last_record();
        let claim = success.runs.last().map(|(execution, _)| execution.group);
        let mut later = past.history.summaries().filter(|run| run.record() > record);
        later.any(|run| Some(run.group()) < claim || run.execution().trigger == FireTrigger::Rerun)
    }
}

impl DueTime<'_> {
    fn unstarted_nodes(&self) -> BTreeSet<NodeId> {
        let unstarted = self.results().filter(|(_, ending)| !ending.end.may_have_started());
        unstarted.map(|(execution, _)| execution.run.node).collect()
    }

    fn failed_nodes(&self) -> BTreeSet<NodeId> {
        let failed = self.results().filter(|(_, ending)| ending.is_error());
        failed.map(|(execution, _)| execution.run.node).collect()
    }

    /// The record that has ended its last run. The clocks of the nodes can't tell the order. That
    /// of a lost run may be a late report.
    fn last_record(&self) -> Index {
        let known = self.results().filter(|(_, ending)| ending.end != FinalState::Lost);
        known.map(|(execution, _)| execution.run.record).max().unwrap_or(Index(0))
    }

    /// Whether it has ended after `record`, and has failed by itself. A user knows of a kill, and a
    /// lost run has a state and a notification of its own.
    fn has_failed_after(&self, record: Index) -> bool {
        let mut ends = self.results().map(|(_, ending)| ending.end);
        self.last_record() > record
            && ends.any(|end| matches!(end, FinalState::Failed | FinalState::TimedOut))
    }
}

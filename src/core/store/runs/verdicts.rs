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
        Verdicts::new(self, self.due_times())
    }

    /// The newest failure that stands, or else the last success. `None` if the history has dropped
    /// it.
    pub fn last_result(&self) -> Option<DueTime<'_>> {
        let mut success = None;
        for (due, verdict) in Verdicts::new(self, self.ended_due_times()) {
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
        let claim = success.runs.last().map(|run| run.execution.group);
        let mut later = past.history.summaries().filter(|run| run.record() > record);
        later.any(|run| Some(run.group()) < claim || run.execution().trigger == FireTrigger::Rerun)
    }
}

/// See [`Job::verdicts`].
struct Verdicts<'a, D> {
    job: &'a Job,
    due_times: D,
    has_result: bool,
    /// [`Job::failing_nodes`], which only a success on some of the nodes needs.
    failing_nodes: Option<BTreeSet<NodeId>>,
    /// The last record that has ended a success, once one counts.
    succeeded: Option<Index>,
    /// How many due times before that success are still to be searched.
    left: usize,
}

impl<'a, D: Iterator<Item = DueTime<'a>>> Iterator for Verdicts<'a, D> {
    type Item = (DueTime<'a>, Option<Status>);

    fn next(&mut self) -> Option<Self::Item> {
        if self.succeeded.is_some() {
            return self.next_overtaken();
        }
        let due = self.due_times.next()?;
        let Some(verdict) = due.verdict() else { return Some((due, None)) };
        if !self.has_result && self.job.has_dropped_newer_than(&due) {
            return None;
        }
        self.has_result = true;
        if verdict == Status::Success {
            if self.lacks_failing_node(&due) {
                return Some((due, None));
            }
            self.succeeded = Some(due.last_record());
            if self.job.may_have_overtaken(&due) {
                self.left = SEARCHED_MAX;
            }
        }
        Some((due, Some(verdict)))
    }
}

impl<'a, D: Iterator<Item = DueTime<'a>>> Verdicts<'a, D> {
    fn new(job: &'a Job, due_times: D) -> Self {
        Self { job, due_times, has_result: false, failing_nodes: None, succeeded: None, left: 0 }
    }

    /// The next failure that has ended after all newer successes.
    fn next_overtaken(&mut self) -> Option<(DueTime<'a>, Option<Status>)> {
        while self.left > 0 {
            self.left -= 1;
            let due = self.due_times.next()?;
            let verdict = due.verdict();
            if verdict == Some(Status::Success) {
                self.succeeded = self.succeeded.max(Some(due.last_record()));
            } else if self.succeeded.is_some_and(|record| due.has_failed_after(record)) {
                return Some((due, verdict));
            }
        }
        None
    }

    fn lacks_failing_node(&mut self, success: &DueTime<'_>) -> bool {
        let unstarted = success.unstarted_nodes();
        if unstarted.is_empty() || self.job.counts().error_count == 0 {
            return false;
        }
        let failing = self.failing_nodes.get_or_insert_with(|| self.job.failing_nodes());
        !unstarted.is_disjoint(failing)
    }
}

impl DueTime<'_> {
    pub(super) fn unstarted_nodes(&self) -> BTreeSet<NodeId> {
        let unstarted = self.results().filter(|(_, ending)| !ending.was_tried());
        unstarted.map(|(execution, _)| execution.run.node).collect()
    }

    fn failed_nodes(&self) -> BTreeSet<NodeId> {
        let failed = self.results().filter(|(_, ending)| ending.is_error());
        failed.map(|(execution, _)| execution.run.node).collect()
    }

    /// The record that has ended its last run. The clocks of the nodes can't tell the order. That
    /// of a lost run may be a late report.
    pub(in crate::store) fn last_record(&self) -> Index {
        let known = self.last_attempts().filter(|(_, ending)| ending.end != FinalState::Lost);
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

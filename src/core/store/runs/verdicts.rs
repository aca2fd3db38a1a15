//! Whether a job is failing, according to its due times.
//!
//! A failure stands until a newer due time succeeds. That success must end after the failure, and
//! must not have left out a node on which the job fails. A success that ends before the failure of
//! an older due time has *overtaken* it. The success of a manual run with other values of the
//! parameters ends only the failures of runs with the same values.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, NodeId};
use bellwether_job::Status;
use bellwether_job::fields::value::Texts;

use super::due_times::DueTime;
use crate::store::jobs::Job;
use crate::store::record::{Ending, FinalState, FireTrigger};

/// How many due times are searched for a failure that newer successes have not ended.
const SEARCHED_MAX: usize = 100;

/// A due time, and what it says about its job.
#[derive(Debug)]
pub struct JudgedDueTime<'a> {
    /// The due time.
    pub due: DueTime<'a>,
    /// `None` if no process can have started, if a success has left out a failing node, or if other
    /// work has succeeded.
    pub verdict: Option<Status>,
}

impl Job {
    /// The due times since the last success that counts, that success, and the older failures that
    /// have ended after it; newest first.
    pub fn verdicts(&self) -> impl Iterator<Item = JudgedDueTime<'_>> {
        Verdicts::new(self, self.due_times())
    }

    /// The newest failure that stands, or else the last success. `None` if the history has dropped
    /// it.
    pub fn last_result(&self) -> Option<DueTime<'_>> {
        let mut success = None;
        for JudgedDueTime { due, verdict } in Verdicts::new(self, self.ended_due_times()) {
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
        if let Some(last) = self.last_result()
            && let Some(verdict) = last.verdict()
        {
            return verdict;
        }
        self.counts().status
    }

    /// Whether the job is enabled, and its last result is a failure on some node.
    pub fn is_failing(&self) -> bool {
        !self.facts.disabled && self.status().is_failure()
    }

    /// Whether `due` is a manual run that says nothing about the work of the schedule.
    pub fn is_other_work(&self, due: &DueTime<'_>) -> bool {
        self.inputs_of(due).is_some_and(|inputs| inputs.is_other_work)
    }

    /// Whether `due` has only reruns, and a later due time has had a result.
    fn is_outdated_rerun(&self, due: &DueTime<'_>) -> bool {
        let has_original_fire = due.skip.is_none() && due.trigger() != FireTrigger::Rerun;
        !has_original_fire && self.last_judged_due().is_some_and(|judged| due.at < judged)
    }

    /// The nodes of the newest failure, unless the job has since succeeded on all of them or no
    /// longer needs them.
    fn failing_nodes(&self) -> BTreeSet<NodeId> {
        // The nodes that all newer results have left out. `None` stands for all nodes.
        let mut left_out: Option<BTreeSet<NodeId>> = None;
        let is_result = |due: &DueTime<'_>| due.verdict().is_some() && !self.is_other_work(due);
        let results = self.ended_due_times().filter(is_result);
        for due in results.take(SEARCHED_MAX) {
            let is_left_out =
                |node: &NodeId| left_out.as_ref().is_none_or(|all| all.contains(node));
            let failed = due.nodes_with(Ending::is_error);
            if failed.iter().any(is_left_out) {
                return failed;
            }
            let mut unstarted = due.unstarted_nodes();
            unstarted.retain(is_left_out);
            if unstarted.is_empty() {
                break;
            }
            left_out = Some(unstarted);
        }
        BTreeSet::new()
    }

    /// Whether a run of an older due time may have ended after `success`. Most never do, and this
    /// costs far less than reading the due times.
    fn may_have_overtaken(&self, success: &DueTime<'_>) -> bool {
        let Some(past) = &self.past else { return false };
        if past.counts.error_count == 0 {
            return false;
        }
        let end = success.last_record();
        let claim = success.runs.last().map(|run| run.execution.group);
        let mut ended_later = past.history.summaries().filter(|run| run.record() > end);
        ended_later
            .any(|run| Some(run.group()) < claim || run.execution().trigger == FireTrigger::Rerun)
    }
}

/// See [`Job::verdicts`].
struct Verdicts<'a, D> {
    job: &'a Job,
    due_times: D,
    /// Whether a due time with a verdict has been read.
    has_result: bool,
    /// The values of the parameters with which other work has succeeded.
    other_successes: BTreeSet<&'a Texts>,
    /// [`Job::failing_nodes`], which only a success on some of the nodes needs.
    failing_nodes: Option<BTreeSet<NodeId>>,
    /// The last record that has ended a success, once one counts.
    success_record: Option<Index>,
    /// How many due times before that success are still to be searched.
    searches_left: usize,
}

impl<'a, D: Iterator<Item = DueTime<'a>>> Iterator for Verdicts<'a, D> {
    type Item = JudgedDueTime<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.success_record.is_some() {
            return self.next_overtaken();
        }
        let due = self.due_times.next()?;
        let Some(verdict) = self.verdict_of(&due) else {
            return Some(JudgedDueTime { due, verdict: None });
        };
        if !self.has_result && self.job.is_outdated_rerun(&due) {
            return None;
        }
        self.has_result = true;
        if verdict == Status::Success {
            if self.lacks_failing_node(&due) {
                return Some(JudgedDueTime { due, verdict: None });
            }
            self.success_record = Some(due.last_record());
            if self.job.may_have_overtaken(&due) {
                self.searches_left = SEARCHED_MAX;
            }
        }
        Some(JudgedDueTime { due, verdict: Some(verdict) })
    }
}

impl<'a, D: Iterator<Item = DueTime<'a>>> Verdicts<'a, D> {
    fn new(job: &'a Job, due_times: D) -> Self {
        Self {
            job,
            due_times,
            has_result: false,
            other_successes: BTreeSet::new(),
            failing_nodes: None,
            success_record: None,
            searches_left: 0,
        }
    }

    fn verdict_of(&mut self, due: &DueTime<'_>) -> Option<Status> {
        let verdict = due.verdict()?;
        let Some(inputs) = self.job.inputs_of(due).filter(|inputs| inputs.is_other_work) else {
            return Some(verdict);
        };
        if verdict == Status::Success {
            self.other_successes.insert(inputs.params());
        }
        if self.other_successes.contains(inputs.params()) { None } else { Some(verdict) }
    }

    /// The next failure that has ended after all newer successes.
    fn next_overtaken(&mut self) -> Option<JudgedDueTime<'a>> {
        while self.searches_left > 0 {
            self.searches_left -= 1;
            let due = self.due_times.next()?;
            let Some(verdict) = self.verdict_of(&due) else { continue };
            if verdict == Status::Success {
                self.success_record = self.success_record.max(Some(due.last_record()));
            } else if self.success_record.is_some_and(|record| due.has_failed_after(record)) {
                return Some(JudgedDueTime { due, verdict: Some(verdict) });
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
    /// The record that has ended its last run. Records give the order, because the clocks of
    /// nodes differ. Lost runs do not count: their record may be a late report.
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

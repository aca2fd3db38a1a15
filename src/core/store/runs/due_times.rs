//! What has become of each due time of a job, over all its nodes, attempts and reruns.
//!
//! This is the only place that decides an outcome. The API, the metrics and the notifications read
//! a [`DueTime`]. A manual run and a run after a parent job count as due when they were claimed.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};

use super::fires::{Execution, verdict_of};
use crate::job::Status;
use crate::store::jobs::{Job, RecordedSkip};
use crate::store::record::inputs::Original;
use crate::store::record::{Ending, FinalState, FireTrigger, Skip};

/// One due time, or a range of skipped ones.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DueTime<'a> {
    /// The due time, or the last one of the range.
    pub at: Second,
    /// The number of due times. That of a range leaves out those that were rerun.
    pub count: u32,
    /// The skip that contains it, if it was skipped.
    pub skip: Option<&'a RecordedSkip>,
    /// All its runs that the history keeps, in order of claim, node and attempt.
    pub runs: Vec<DueRun>,
}

/// One run of a due time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DueRun {
    /// The run.
    pub execution: Execution,
    /// What it means for the outcome.
    pub role: Role,
}

/// What a run means for the outcome of its due time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// It is the result for one of the nodes.
    Result,
    /// A retry or a rerun has replaced it, or it is a retry or a rerun that does not count.
    Superseded,
    /// Its fire is still open.
    Pending,
}

impl DueRun {
    /// The run with its outcome, if it has one.
    fn with_outcome(&self) -> Option<(&Execution, Ending)> {
        Some((&self.execution, self.execution.run.outcome()?))
    }
}

impl<'a> DueTime<'a> {
    /// A due time without runs.
    pub fn new(at: Second, skip: Option<&'a RecordedSkip>) -> Self {
        Self { at, count: 1, skip, runs: Vec::new() }
    }

    /// All its runs, whatever their role.
    pub fn executions(&self) -> impl Iterator<Item = &Execution> + Clone {
        self.runs.iter().map(|run| &run.execution)
    }

    /// The first run of its oldest fire in the history.
    pub fn first_execution(&self) -> Option<&Execution> {
        self.executions().next()
    }

    /// Whether one of its runs has not ended, or needs a retry.
    pub fn is_open(&self) -> bool {
        self.runs.iter().any(|run| run.role == Role::Pending)
    }

    /// The result for each node. While a rerun is open, these are the results before it.
    pub fn results(&self) -> impl Iterator<Item = (&Execution, Ending)> + Clone {
        self.runs.iter().filter(|run| run.role == Role::Result).filter_map(DueRun::with_outcome)
    }

    /// Whether one of its results is an error.
    pub(super) fn has_error(&self) -> bool {
        self.results().any(|(_, ending)| ending.is_error())
    }

    /// The nodes whose result fulfils `is_wanted`.
    pub(super) fn nodes_with(&self, is_wanted: impl Fn(&Ending) -> bool) -> BTreeSet<NodeId> {
        let results = self.results().filter(|(_, ending)| is_wanted(ending));
        results.map(|(execution, _)| execution.run.node).collect()
    }

    /// The nodes whose result is a run that did not start.
    pub(super) fn unstarted_nodes(&self) -> BTreeSet<NodeId> {
        self.nodes_with(|ending| !ending.was_tried())
    }

    /// The results, and the retries that did not start after them.
    pub(super) fn last_attempts(&self) -> impl Iterator<Item = (&Execution, Ending)> {
        let superseded = self.runs.iter().filter(|run| run.role == Role::Superseded);
        let unstarted_retries = superseded.filter(|run| run.execution.run.is_unstarted_retry());
        self.results().chain(unstarted_retries.filter_map(DueRun::with_outcome))
    }

    /// The most severe result: a failure, else a run that did not start, else a success, else a run
    /// that has had nothing to do.
    pub fn worst(&self) -> Option<(&Execution, Ending)> {
        self.results().max_by_key(|(execution, ending)| {
            (severity(ending), !ending.is_idle(), execution.run.attempt)
        })
    }

    /// The most severe result among the runs that may have had a process.
    pub fn worst_started(&self) -> Option<(RunId, Ending)> {
        let started = self.results().filter(|(_, ending)| ending.end.may_have_started());
        let (execution, ending) =
            started.max_by_key(|(_, ending)| (ending.is_error(), severity(ending)))?;
        Some((execution.id(), ending))
    }

    /// The range that it stands for, if it is the part of a skip that was not rerun.
    pub fn range(&self) -> Option<&'a Skip> {
        match self.skip {
            Some(entry) if self.runs.is_empty() => Some(&entry.skip),
            Some(_) | None => None,
        }
    }

    /// How it has ended; `None` until its first fire has.
    pub fn outcome(&self) -> Option<FinalState> {
        match self.worst() {
            Some((_, ending)) => Some(ending.end),
            None => self.skip.map(|entry| entry.skip.reason.outcome()),
        }
    }

    /// Whether it has ended, and has succeeded or had nothing to do on each node.
    pub fn is_done(&self) -> bool {
        self.worst().is_some_and(|(_, ending)| ending.is_done())
    }

    /// The nodes on which it has succeeded, in order. `None` if there is none, or if another node
    /// has work that is not done.
    pub fn success(&self) -> Option<Vec<NodeId>> {
        let mut nodes = Vec::new();
        for (execution, ending) in self.results() {
            if ending.end == FinalState::Succeeded {
                nodes.push(execution.run.node);
            } else if !ending.is_idle() {
                return None;
            }
        }
        if nodes.is_empty() {
            return None;
        }
        nodes.sort_unstable();
        nodes.dedup();
        Some(nodes)
    }

    /// The status that it gives its job; `None` if no process can have started.
    pub fn verdict(&self) -> Option<Status> {
        verdict_of(self.results().map(|(_, ending)| ending))
    }

    /// When its outcome was reached.
    pub fn finished(&self) -> Option<Wall> {
        match self.last_attempts().map(|(_, ending)| ending.finished).max() {
            Some(last_end) => Some(last_end),
            None => self.skip.map(|entry| entry.wall),
        }
    }

    /// When it first failed on a node, after all attempts there.
    pub fn first_failure(&self) -> Option<Wall> {
        let last_attempts = self.executions().filter(|execution| !execution.run.retried);
        let ends = last_attempts.filter_map(|execution| execution.run.outcome());
        ends.filter(Ending::is_error).map(|ending| ending.finished).min()
    }

    /// What has caused it. That is a rerun if the history has dropped the original.
    pub fn trigger(&self) -> FireTrigger {
        match (self.skip, self.first_execution()) {
            (Some(entry), _) if entry.skip.parent.is_some() => FireTrigger::Parent,
            (None, Some(first)) => first.trigger,
            (Some(_), _) | (None, None) => FireTrigger::Schedule,
        }
    }

    /// The time that its processes get. A manual run has milliseconds, which its reruns keep.
    pub fn scheduled_for(&self) -> Wall {
        self.first_execution().map_or(self.at.wall(), Execution::scheduled_for)
    }

    /// The number of its reruns.
    pub fn reruns(&self) -> usize {
        self.fires().filter(|fire| fire[0].execution.trigger == FireTrigger::Rerun).count()
    }

    /// The runs of each of its fires, in order of claim. No slice is empty.
    fn fires(&self) -> impl Iterator<Item = &[DueRun]> {
        self.runs.chunk_by(|run, next| run.execution.group == next.execution.group)
    }

    /// Adds the runs of the next rerun. [`EarlierResults::accepts`] says which of them count.
    pub(super) fn add_rerun(&mut self, rerun: FireRuns) {
        let rerun_nodes: BTreeSet<NodeId> =
            rerun.iter().map(|run| run.execution.run.node).collect();
        let earlier = EarlierResults::of(self, &rerun_nodes);
        self.add_results(rerun, &|execution| earlier.accepts(execution), &rerun_nodes);
    }

    /// Adds the runs of `rerun`. Those for which `counts` is true replace earlier results. A result
    /// on one of the `pinned` nodes is replaced only by a run on the same node.
    pub(super) fn add_results(
        &mut self,
        mut rerun: FireRuns,
        counts: &dyn Fn(&Execution) -> bool,
        pinned: &BTreeSet<NodeId>,
    ) {
        let has_counting_run =
            rerun.iter().any(|run| run.role == Role::Result && counts(&run.execution));
        let has_results = self.worst().is_some();
        let stays_skipped = self.skip.is_some() && !has_counting_run;
        // Otherwise there is no earlier outcome to keep, and all results of the rerun count.
        if has_results || stays_skipped {
            for run in &mut rerun {
                if run.role == Role::Result && !counts(&run.execution) {
                    run.role = Role::Superseded;
                }
            }
        }
        self.supersede(&rerun, pinned);
        self.runs.append(&mut rerun);
    }

    /// The due time of `job` as it was without its fire `group`.
    pub(in crate::store) fn without_fire(&self, job: &Job, group: Index) -> Self {
        let mut before = Self::new(self.at, self.skip);
        for fire in self.fires() {
            if fire[0].execution.group != group {
                before.add_rerun(with_roles(job, fire.to_vec()));
            }
        }
        before
    }

    /// Each result of `rerun` replaces the earlier one on its node. If its node has none, it
    /// replaces the most severe one on another node, unless that node is `pinned`.
    fn supersede(&mut self, rerun: &FireRuns, pinned: &BTreeSet<NodeId>) {
        let new_results = rerun.iter().filter(|run| run.role == Role::Result);
        let mut unmatched_nodes: Vec<NodeId> =
            new_results.map(|run| run.execution.run.node).collect();
        let mut replaceable = Vec::new();
        for earlier in &mut self.runs {
            if earlier.role != Role::Result {
                continue;
            }
            let node = earlier.execution.run.node;
            if let Ok(at) = unmatched_nodes.binary_search(&node) {
                unmatched_nodes.remove(at);
                earlier.role = Role::Superseded;
            } else if severity_of_run(earlier) > 0 && !pinned.contains(&node) {
                replaceable.push(earlier);
            }
        }
        replaceable.sort_by_key(|earlier| Reverse(severity_of_run(earlier)));
        for earlier in replaceable.into_iter().take(unmatched_nodes.len()) {
            earlier.role = Role::Superseded;
        }
    }
}

/// The results of a due time before a rerun, as far as they decide which of its runs count.
struct EarlierResults {
    has_error: bool,
    /// The nodes whose run did not start. Only needed, and only filled, if there is an error.
    unstarted_nodes: BTreeSet<NodeId>,
    /// The nodes that have a result, if the rerun is on all of them. Otherwise empty.
    repeated_nodes: BTreeSet<NodeId>,
}

impl EarlierResults {
    fn of(due: &DueTime<'_>, rerun_nodes: &BTreeSet<NodeId>) -> Self {
        let has_error = due.has_error();
        let unstarted_nodes = if has_error { due.unstarted_nodes() } else { BTreeSet::new() };
        let mut repeated_nodes = BTreeSet::new();
        if due.results().all(|(execution, _)| rerun_nodes.contains(&execution.run.node)) {
            repeated_nodes.extend(due.results().map(|(execution, _)| execution.run.node));
        }
        Self { has_error, unstarted_nodes, repeated_nodes }
    }

    /// Whether `execution`, a run of the rerun, becomes a result.
    fn accepts(&self, execution: &Execution) -> bool {
        let Some(ending) = execution.run.outcome() else { return false };
        let node = execution.run.node;
        // An additional node replaces no other one, so it has a result of its own.
        if !self.repeated_nodes.is_empty() && !self.repeated_nodes.contains(&node) {
            return true;
        }
        // A run with nothing to do makes up for a miss, but does not end a failure.
        if ending.is_idle() && self.has_error {
            return self.unstarted_nodes.contains(&node);
        }
        ending.was_tried()
    }
}

fn severity_of_run(run: &DueRun) -> u8 {
    run.execution.run.outcome().map_or(0, |ending| severity(&ending))
}

/// 0 if the work is done, and higher the more an operator must know of the end.
fn severity(ending: &Ending) -> u8 {
    match ending.end {
        FinalState::Succeeded => 0,
        FinalState::Skipped if ending.is_idle() => 0,
        FinalState::Killed if ending.is_replaced() => 1,
        FinalState::Skipped => 1,
        FinalState::Missed => 2,
        FinalState::Killed | FinalState::Lost => 3,
        FinalState::Failed | FinalState::TimedOut => 4,
    }
}

/// The runs of one fire, in order of node and attempt; at least one.
pub(super) type FireRuns = Vec<DueRun>;

/// Gives each run of one fire of `job` its role in that fire.
pub(super) fn with_roles(job: &Job, mut runs: FireRuns) -> FireRuns {
    let is_open = runs.first().is_some_and(|run| job.fire(run.execution.group).is_some());
    let role_of_last_attempts = if is_open { Role::Pending } else { Role::Result };
    for run in &mut runs {
        run.role = if run.execution.run.retried { Role::Superseded } else { role_of_last_attempts };
    }
    // If a retry never started, the attempt before it is the result.
    for retry in 0..runs.len() {
        if runs[retry].role == Role::Result
            && runs[retry].execution.run.is_unstarted_retry()
            && let Some(before) = attempt_before(&runs, retry)
        {
            runs[before].role = Role::Result;
            runs[retry].role = Role::Superseded;
        }
    }
    runs
}

/// The position of the attempt that the retry at `retry` follows: the one on its own node, or else
/// one that has no next attempt on its node.
fn attempt_before(runs: &FireRuns, retry: usize) -> Option<usize> {
    let attempt = runs[retry].execution.run.attempt;
    let is_candidate = |at: usize| {
        let DueRun { execution, role } = &runs[at];
        *role == Role::Superseded && execution.run.retried && execution.run.attempt + 1 == attempt
    };
    if retry > 0 && is_candidate(retry - 1) && is_retried_on_own_node(runs, retry - 1) {
        return Some(retry - 1);
    }
    (0..runs.len()).find(|&at| is_candidate(at) && !is_retried_on_own_node(runs, at))
}

fn is_retried_on_own_node(runs: &FireRuns, at: usize) -> bool {
    let run = runs[at].execution.id();
    let retry = RunId { attempt: run.attempt + 1, ..run };
    runs.get(at + 1).is_some_and(|next| next.execution.id() == retry)
}

impl Job {
    /// Whether the work of a result is certainly still wanted. A lost run may have succeeded, and
    /// other ends were intended.
    pub fn needs_rerun(&self, ending: &Ending) -> bool {
        match ending.end {
            FinalState::Succeeded | FinalState::Skipped => false,
            FinalState::Failed | FinalState::TimedOut | FinalState::Missed => true,
            // The node may have reported its end later.
            FinalState::Lost => self.facts.ends.is_idempotent() && ending.exit_code != Some(0),
            FinalState::Killed => ending.is_interrupted(),
        }
    }

    /// The fire or the skip that has decided `due`, which its reruns name.
    pub fn original_of(&self, due: &DueTime<'_>) -> Original {
        if let Some(entry) = due.skip {
            return Original::Skip(entry.index);
        }
        if let Some(first) = due.first_execution()
            && first.trigger != FireTrigger::Rerun
        {
            return Original::Fire(first.group);
        }
        match due.executions().find_map(|rerun| self.repeat_of(rerun.group)) {
            Some(repeat) => repeat.original,
            None => Original::Absent,
        }
    }

    /// Whether the history may have dropped a fire of `due`. Nobody then knows on which other nodes
    /// it has succeeded.
    pub fn may_lack_runs_of(&self, due: &DueTime<'_>) -> bool {
        match due.skip {
            Some(entry) => {
                let oldest = self.executions().next().map(|run| run.group);
                !due.runs.is_empty() && oldest > Some(entry.index) && self.has_full_history()
            }
            None => due.trigger() == FireTrigger::Rerun,
        }
    }

    /// Whether the history has as many fires as it keeps, so that it may have dropped older ones.
    pub fn has_full_history(&self) -> bool {
        self.past.as_ref().is_some_and(|past| past.history.is_full(self.facts.keep.into()))
    }
}

//! What has become of each due time of a job, over all its nodes, attempts and reruns.
//!
//! [The parent module](super) defines fire, claim, group and skip. Each run that is over has an
//! [`Ending`], whose `end` is a [`FinalState`]. The *result* for a node is the ending of the run
//! that counts there. The *outcome* of the due time is the final state of its worst result. Its
//! *verdict* is the [`Status`] that the results give the job.
//!
//! Only this file combines results into an outcome. The API, the metrics and the notifications read
//! a [`DueTime`]. A manual run and a run after a parent job count as due when they were claimed.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::{Second, Wall};
use bellwether_job::{Feature, Status};

use super::fires::{Execution, verdict_of};
use crate::store::State;
use crate::store::jobs::{Job, RecordedSkip};
use crate::store::record::inputs::{Repeat, Successors};
use crate::store::record::step::{FirstDecision, ParentResult};
use crate::store::record::{Ending, FinalState, FireTrigger, Skip};

/// One due time, or the range of a skip.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DueTime<'a> {
    /// The due time, or the last one of the range.
    pub at: Second,
    /// 1, or for a range the number of its due times that were not rerun.
    pub count: u32,
    /// The skip that contains it, if any. Its reason decides between `skipped` and `missed`.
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

    /// How its open fire has ended on the nodes whose last attempt is over.
    pub fn pending_endings(&self) -> impl Iterator<Item = Ending> {
        let pending = self.runs.iter().filter(|run| run.role == Role::Pending);
        pending.filter_map(|run| run.execution.run.outcome())
    }

    /// The result for each node. While a rerun is open, these are the results before it.
    pub fn results(&self) -> impl Iterator<Item = (&Execution, Ending)> + Clone {
        self.runs.iter().filter(|run| run.role == Role::Result).filter_map(DueRun::with_outcome)
    }

    /// Whether the outcome still depends on `run`: no retry or rerun has replaced it, and no rerun
    /// is open.
    pub(crate) fn rests_on(&self, run: RunId) -> bool {
        let Some(own) = self.runs.iter().find(|it| it.execution.id() == run) else { return false };
        // A run whose retry never started has the role `Result`, even if that retry was on another
        // node.
        let retry = RunId { attempt: run.attempt + 1, ..run };
        let has_moved = own.execution.run.retried && self.executions().all(|it| it.id() != retry);
        let has_open_rerun =
            self.runs.iter().any(|it| it.role == Role::Pending && it.execution.group != run.group);
        own.role != Role::Superseded && !has_moved && !has_open_rerun
    }

    /// Whether one of its results is an error.
    pub(in crate::store) fn has_error(&self) -> bool {
        self.results().any(|(_, ending)| ending.is_error())
    }

    /// The nodes whose result fulfils `is_wanted`.
    pub(in crate::store) fn nodes_with(
        &self,
        is_wanted: impl Fn(&Ending) -> bool,
    ) -> BTreeSet<NodeId> {
        let results = self.results().filter(|(_, ending)| is_wanted(ending));
        results.map(|(execution, _)| execution.run.node).collect()
    }

    /// The nodes whose result is a run that did not start.
    pub(super) fn unstarted_nodes(&self) -> BTreeSet<NodeId> {
        self.nodes_with(|ending| !ending.was_tried())
    }

    /// The results, and the retries that ended without a process and so did not become results.
    pub(super) fn last_attempts(&self) -> impl Iterator<Item = (&Execution, Ending)> {
        let superseded = self.runs.iter().filter(|run| run.role == Role::Superseded);
        let unstarted_retries = superseded.filter(|run| run.execution.run.is_unstarted_retry());
        self.results().chain(unstarted_retries.filter_map(DueRun::with_outcome))
    }

    /// The result with the highest `Severity`. A success outranks a run that had nothing to do,
    /// and a later attempt an earlier one.
    pub fn worst(&self) -> Option<(&Execution, Ending)> {
        self.results().max_by_key(|(execution, ending)| {
            (severity(ending), !ending.is_idle(), execution.run.attempt)
        })
    }

    /// The most severe result among the runs that may have begun their work. That leaves out the
    /// runs with nothing to do, which [`Ending::was_tried`] includes.
    pub(crate) fn worst_started(&self) -> Option<(RunId, Ending)> {
        let started = self.results().filter(|(_, ending)| ending.end.may_have_started());
        let (execution, ending) = started.max_by_key(|(_, ending)| severity(ending))?;
        Some((execution.id(), ending))
    }

    /// The range of skipped due times that this stands for. `None` for a fire, and for a skipped
    /// due time that was rerun, which is listed on its own.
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

    /// The record that has ended its last run. Records give the order, because the clocks of
    /// nodes differ. Lost runs do not count: their record may be a late report.
    pub(in crate::store) fn last_record(&self) -> Index {
        let known = self.last_attempts().filter(|(_, ending)| ending.end != FinalState::Lost);
        known.map(|(execution, _)| execution.run.record).max().unwrap_or(Index(0))
    }

    /// When it first failed on a node, after all attempts there.
    pub(crate) fn first_failure(&self) -> Option<Wall> {
        let not_retried = self.executions().filter(|execution| !execution.run.retried);
        let ends = not_retried.filter_map(|execution| execution.run.outcome());
        ends.filter(Ending::is_error).map(|ending| ending.finished).min()
    }

    /// What has caused it. This is `Rerun` if the history has dropped the original.
    pub fn trigger(&self) -> FireTrigger {
        match (self.skip, self.first_execution()) {
            (Some(entry), _) if entry.skip.parent.is_some() => FireTrigger::Parent,
            (None, Some(first)) => first.trigger,
            (Some(_), _) | (None, None) => FireTrigger::Schedule,
        }
    }

    /// The time in `BELLWETHER_SCHEDULED_FOR`. That of a manual run is precise to the millisecond,
    /// and its reruns get the same.
    pub fn scheduled_for(&self) -> Wall {
        self.first_execution().map_or(self.at.wall(), Execution::scheduled_for)
    }

    /// The number of its reruns.
    pub fn reruns(&self) -> usize {
        self.fires().filter(|fire| fire[0].execution.trigger == FireTrigger::Rerun).count()
    }

    /// The runs of each of its fires, in order of claim. No slice is empty.
    pub(in crate::store) fn fires(&self) -> impl Iterator<Item = &[DueRun]> {
        self.runs.chunk_by(|run, next| run.execution.group == next.execution.group)
    }

    /// Adds the runs of its next fire, the original or a rerun. [`EarlierResults::accepts`] says
    /// which of them count.
    pub(super) fn add_fire(&mut self, job: &Job, fire: FireRuns) {
        let repeat = job.repeat_of(fire[0].execution.group);
        let successors = repeat.map_or(Successors::NONE, |repeat| &repeat.successors);
        // A retry may have moved away from the node of its first attempt.
        let last_attempts = fire.iter().filter(|run| run.role != Role::Superseded);
        let fire_nodes: BTreeSet<NodeId> =
            last_attempts.map(|run| run.execution.run.node).collect();
        // Reading the earlier results is slow with many nodes and reruns, and most reruns do not
        // need it.
        let is_undisputed = |run: &DueRun| {
            run.role != Role::Result || run.execution.run.outcome().is_some_and(always_counts)
        };
        if fire.iter().all(is_undisputed) {
            return self.add_results(fire, &|_| true, &fire_nodes, successors);
        }
        let earlier = EarlierResults::of(self, &fire_nodes, successors);
        self.add_results(fire, &|execution| earlier.accepts(execution), &fire_nodes, successors);
    }

    /// Adds the runs of `fire`. Those for which `counts` is true replace earlier results. A result
    /// on one of the `protected_nodes` is replaced only by a run on the same node.
    pub(in crate::store) fn add_results(
        &mut self,
        mut fire: FireRuns,
        counts: &dyn Fn(&Execution) -> bool,
        protected_nodes: &BTreeSet<NodeId>,
        successors: &Successors,
    ) {
        let has_counting_run =
            fire.iter().any(|run| run.role == Role::Result && counts(&run.execution));
        // A run that does not count is superseded if the due time has an outcome without it: from
        // earlier results, or from its skip if no run of this fire counts. Otherwise the run stays
        // a result.
        let has_earlier_outcome =
            self.results().next().is_some() || (self.skip.is_some() && !has_counting_run);
        if has_earlier_outcome {
            for run in &mut fire {
                if run.role == Role::Result && !counts(&run.execution) {
                    run.role = Role::Superseded;
                }
            }
        }
        self.supersede(&fire, protected_nodes, successors);
        self.runs.append(&mut fire);
    }

    /// The due time of `job` with only the fires whose claim `is_kept`.
    pub(in crate::store) fn with_fires(&self, job: &Job, is_kept: impl Fn(Index) -> bool) -> Self {
        let mut before = Self::new(self.at, self.skip);
        for fire in self.fires() {
            if is_kept(fire[0].execution.group) {
                before.add_fire(job, with_roles(job, fire.to_vec()));
            }
        }
        before
    }

    /// Each result of `rerun` replaces the earlier one on its host. If that host has no earlier
    /// result, it stands in for a node that the rerun could not use. The new result then replaces
    /// the most severe result whose work is not done, except on the `protected_nodes`.
    fn supersede(
        &mut self,
        rerun: &FireRuns,
        protected_nodes: &BTreeSet<NodeId>,
        successors: &Successors,
    ) {
        let new_results = rerun.iter().filter(|run| run.role == Role::Result);
        // Sorted, as the runs of a fire are.
        let mut unmatched_nodes: Vec<NodeId> =
            new_results.map(|run| run.execution.run.node).collect();
        for earlier in self.runs.iter_mut().filter(|run| run.role == Role::Result) {
            if let Ok(at) =
                unmatched_nodes.binary_search(&successors.of(earlier.execution.run.node))
            {
                unmatched_nodes.remove(at);
                earlier.role = Role::Superseded;
            }
            if unmatched_nodes.is_empty() {
                return;
            }
        }
        let mut replaceable = Vec::new();
        for earlier in self.runs.iter_mut().filter(|run| run.role == Role::Result) {
            let node = successors.of(earlier.execution.run.node);
            if severity_of_run(earlier) > Severity::Done && !protected_nodes.contains(&node) {
                replaceable.push(earlier);
            }
        }
        replaceable.stable_sort_by_key(|earlier| Reverse(severity_of_run(earlier)));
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
    /// The nodes that the rerun adds to those with a result. After a result on A, a rerun on A and
    /// B adds B. After results on A and B, a rerun on A and C adds none: C stands in for B.
    added_nodes: BTreeSet<NodeId>,
    /// The nodes on which the parent job has not started the run.
    stopped_nodes: BTreeSet<NodeId>,
    /// Whether these are all its nodes, as for a barrier, whose rerun may be on any node.
    is_stopped: bool,
    /// Those of them on which an earlier step has failed.
    broken_nodes: BTreeSet<NodeId>,
}

impl EarlierResults {
    fn of(due: &DueTime<'_>, rerun_nodes: &BTreeSet<NodeId>, successors: &Successors) -> Self {
        let current = |nodes: BTreeSet<NodeId>| -> BTreeSet<NodeId> {
            nodes.into_iter().map(|node| successors.of(node)).collect()
        };
        let has_error = due.has_error();
        let unstarted_nodes =
            if has_error { current(due.unstarted_nodes()) } else { BTreeSet::new() };
        let result_nodes = current(due.nodes_with(|_| true));
        let mut added_nodes = BTreeSet::new();
        if !result_nodes.is_empty() && result_nodes.is_subset(rerun_nodes) {
            added_nodes.extend(rerun_nodes.difference(&result_nodes));
        }
        let stopped_nodes = current(due.nodes_with(|ending| ending.parent_result().is_some()));
        let is_stopped = !stopped_nodes.is_empty() && stopped_nodes == result_nodes;
        let broken_nodes = current(
            due.nodes_with(|ending| ending.parent_result().is_some_and(ParentResult::is_failure)),
        );
        Self { has_error, unstarted_nodes, added_nodes, stopped_nodes, is_stopped, broken_nodes }
    }

    /// Whether `execution`, a run of the rerun, becomes a result.
    fn accepts(&self, execution: &Execution) -> bool {
        let Some(ending) = execution.run.outcome() else { return false };
        let node = execution.run.node;
        // A rerun of the parent that has nothing to do does not mend its failure.
        if ending.parent_result() == Some(ParentResult::Idle) && self.broken_nodes.contains(&node) {
            return false;
        }
        // Such a skip says only that the parent was not ready, so it must hide no other result.
        if self.is_stopped || self.stopped_nodes.contains(&node) {
            return true;
        }
        if ending.parent_result().is_some() {
            return false;
        }
        // A run on an added node replaces no result, so it counts even if it did not start.
        if self.added_nodes.contains(&node) {
            return true;
        }
        // A run with nothing to do must not hide an error, so it then counts only on a node whose
        // run did not start. Without an error, it counts like any run that was tried.
        if ending.is_idle() && self.has_error {
            return self.unstarted_nodes.contains(&node);
        }
        ending.was_tried()
    }
}

/// Whether a run with this `ending` becomes a result, whatever the earlier results are.
fn always_counts(ending: Ending) -> bool {
    ending.was_tried() && !ending.is_idle()
}

/// How urgently an operator must know of a result, from least to most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    /// The work is done, or there was none.
    Done,
    /// The work was left out on purpose.
    Waived,
    Missed,
    /// The run was killed or lost.
    Aborted,
    Failed,
}

fn severity_of_run(run: &DueRun) -> Severity {
    match run.execution.run.outcome() {
        Some(ending) => severity(&ending),
        None => Severity::Done,
    }
}

fn severity(ending: &Ending) -> Severity {
    match ending.end {
        FinalState::Succeeded => Severity::Done,
        FinalState::Skipped if ending.is_idle() => Severity::Done,
        FinalState::Killed if ending.is_replaced() => Severity::Waived,
        FinalState::Skipped => Severity::Waived,
        FinalState::Missed => Severity::Missed,
        FinalState::Killed | FinalState::Lost => Severity::Aborted,
        FinalState::Failed | FinalState::TimedOut => Severity::Failed,
    }
}

/// The runs of one fire, in order of node and attempt; at least one.
pub(in crate::store) type FireRuns = Vec<DueRun>;

/// Gives each run of one fire of `job` its role in that fire.
pub(super) fn with_roles(job: &Job, runs: FireRuns) -> FireRuns {
    let is_open = runs.first().is_some_and(|run| job.fire(run.execution.group).is_some());
    roles(runs, if is_open { Role::Pending } else { Role::Result })
}

/// The same if the last attempts have this role.
pub(super) fn roles(mut runs: FireRuns, role_of_last_attempts: Role) -> FireRuns {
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

impl State {
    /// What a rerun of `due` repeats.
    pub fn repeat(&self, job: &Job, due: &DueTime<'_>, is_node_catchup: bool) -> Repeat {
        let mut successors = Successors::default();
        if self.supports(Feature::Steps) {
            for node in BTreeSet::from_iter(due.executions().map(|it| it.run.node)) {
                let successor = self.successor(node);
                if successor != node {
                    successors.0.push((node, successor));
                }
            }
        }
        Repeat { original: job.original_of(due), is_node_catchup, successors }
    }
}

impl Job {
    /// The attempt that `retry` follows. `None` for a first attempt, or if the history has dropped
    /// the fire.
    pub fn attempt_before(&self, retry: RunId) -> Option<Execution> {
        let mut runs = FireRuns::new();
        for execution in self.past.as_ref()?.history.executions_of(retry.group) {
            let role = if execution.run.retried { Role::Superseded } else { Role::Pending };
            runs.push(DueRun { execution, role });
        }
        let at = runs.iter().position(|run| run.execution.id() == retry)?;
        Some(runs[attempt_before(&runs, at)?].execution)
    }

    /// Whether the work of a result should be done again. A run that was skipped, or killed on
    /// purpose, needs no rerun. A lost run may have succeeded, so its job must be idempotent.
    pub fn needs_rerun(&self, ending: &Ending) -> bool {
        match ending.end {
            FinalState::Succeeded | FinalState::Skipped => false,
            FinalState::Failed | FinalState::TimedOut | FinalState::Missed => true,
            // A late report can give a lost run its exit code, and 0 means that the work is done.
            FinalState::Lost => self.facts.ends.is_idempotent() && ending.exit_code != Some(0),
            FinalState::Killed => ending.is_interrupted(),
        }
    }

    /// The fire or the skip that has decided `due`, which its reruns name.
    pub fn original_of(&self, due: &DueTime<'_>) -> FirstDecision {
        if let Some(entry) = due.skip {
            return FirstDecision::Skip(entry.index);
        }
        if let Some(first) = due.first_execution()
            && first.trigger != FireTrigger::Rerun
        {
            return FirstDecision::Fire(first.group);
        }
        match due.executions().find_map(|rerun| self.repeat_of(rerun.group)) {
            Some(repeat) => repeat.original,
            None => FirstDecision::Absent,
        }
    }

    /// Whether the history may have dropped a fire of `due`. Nobody then knows on which other nodes
    /// it has succeeded.
    pub(crate) fn may_lack_runs_of(&self, due: &DueTime<'_>) -> bool {
        match due.skip {
            Some(entry) => {
                // Reruns are claimed after their skip, and the oldest fires are dropped first. So
                // no rerun was dropped while the history has a fire that is older than the skip.
                let oldest_run = self.executions().next();
                let begins_after_skip = oldest_run.is_some_and(|run| run.group > entry.index);
                !due.runs.is_empty() && begins_after_skip && self.has_full_history()
            }
            None => due.trigger() == FireTrigger::Rerun,
        }
    }

    /// Whether the history has as many fires as it keeps, so that it may have dropped older ones.
    pub fn has_full_history(&self) -> bool {
        self.past.as_ref().is_some_and(|past| past.history.is_full(self.facts.keep.into()))
    }
}

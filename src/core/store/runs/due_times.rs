//! What has become of each due time of a job, over all its nodes, attempts and reruns.
//!
//! This is the only place that decides an outcome. The API, the metrics and the notifications read
//! a [`DueTime`]. A manual run and a run after a parent job count as due when they were claimed.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};

use super::fires::{Execution, success_of, verdict_of};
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
    /// The entry that has skipped it.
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
    /// A retry or a rerun has taken its place, or it is one that never started.
    Superseded,
    /// Its fire is still open.
    Pending,
}

impl<'a> DueTime<'a> {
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
        let results = self.runs.iter().filter(|run| run.role == Role::Result);
        results.filter_map(|run| Some((&run.execution, run.execution.run.outcome()?)))
    }

    /// The results, and the retries that did not start after them.
    pub(super) fn last_attempts(&self) -> impl Iterator<Item = (&Execution, Ending)> {
        let retries = self
            .runs
            .iter()
            .filter(|it| it.role == Role::Superseded && it.execution.run.is_unstarted_retry());
        self.results()
            .chain(retries.filter_map(|it| Some((&it.execution, it.execution.run.outcome()?))))
    }

    /// The result that says most: a failure, else a run that did not start, else a success, else a
    /// run that has had nothing to do.
    pub fn worst(&self) -> Option<(&Execution, Ending)> {
        self.results()
            .max_by_key(|(it, ending)| (severity(ending), !ending.is_idle(), it.run.attempt))
    }

    /// The same among the runs that may have had a process.
    pub fn worst_started(&self) -> Option<(RunId, Ending)> {
        let started = self.results().filter(|(_, ending)| ending.end.may_have_started());
        let (execution, ending) = started.max_by_key(|(_, it)| (it.is_error(), severity(it)))?;
        Some((execution.id(), ending))
    }

    /// The range that it stands for, if it is the part of a skip that was not rerun.
    pub fn range(&self) -> Option<&'a Skip> {
        let skip = &self.skip?.skip;
        self.runs.is_empty().then_some(skip)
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

    /// The nodes on which it has succeeded. `None` unless that is its outcome.
    pub fn success(&self) -> Option<Vec<NodeId>> {
        let results = self.results().map(|(execution, ending)| (execution.run.node, Some(ending)));
        success_of(results).filter(|nodes| !nodes.is_empty())
    }

    /// The status that it gives its job; `None` if no process can have started.
    pub fn verdict(&self) -> Option<Status> {
        verdict_of(self.results().map(|(_, ending)| ending))
    }

    /// When its outcome was reached.
    pub fn finished(&self) -> Option<Wall> {
        let of_runs = self.last_attempts().map(|(_, ending)| ending.finished).max();
        of_runs.or(self.skip.map(|entry| entry.wall))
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
        let fires = self.runs.chunk_by(|one, next| one.execution.group == next.execution.group);
        fires.filter(|fire| fire[0].execution.trigger == FireTrigger::Rerun).count()
    }

    /// A due time without runs.
    pub fn new(at: Second, skip: Option<&'a RecordedSkip>) -> Self {
        Self { at, count: 1, skip, runs: Vec::new() }
    }

    /// A run of `rerun` that has not started replaces no result. One with nothing to do ends no
    /// failure, so it counts only where the due time was missed. If the rerun has all former nodes,
    /// each further one has a result of its own.
    pub(super) fn add_rerun(&mut self, rerun: FireRuns) {
        let has_failed = self.results().any(|(_, ending)| ending.is_error());
        let unstarted = if has_failed { self.unstarted_nodes() } else { Default::default() };
        let nodes: BTreeSet<NodeId> = rerun.iter().map(|it| it.execution.run.node).collect();
        let mut former = BTreeSet::new();
        if self.results().all(|(it, _)| nodes.contains(&it.run.node)) {
            former.extend(self.results().map(|(it, _)| it.run.node));
        }
        let counts = |execution: &Execution| {
            let Some(ending) = execution.run.outcome() else { return false };
            if !former.is_empty() && !former.contains(&execution.run.node) {
                return true;
            }
            let may_be_idle = !has_failed || unstarted.contains(&execution.run.node);
            ending.was_tried() && (may_be_idle || !ending.is_idle())
        };
        self.add_results(rerun, &counts, &nodes);
    }

    /// Adds the runs of `rerun`. Those for which `counts` is true replace earlier results, but
    /// no other node takes the place of one in `bound`.
    pub(super) fn add_results(
        &mut self,
        mut rerun: FireRuns,
        counts: &dyn Fn(&Execution) -> bool,
        bound: &BTreeSet<NodeId>,
    ) {
        let has_work = rerun.iter().any(|it| it.role == Role::Result && counts(&it.execution));
        if self.worst().is_some() || self.skip.is_some() && !has_work {
            for DueRun { execution, role } in &mut rerun {
                if *role == Role::Result && !counts(execution) {
                    *role = Role::Superseded;
                }
            }
        }
        self.supersede(&rerun, bound);
        self.runs.append(&mut rerun);
    }

    /// The due time of `job` as it was without its fire `group`.
    pub(in crate::store) fn without_fire(&self, job: &Job, group: Index) -> Self {
        let mut before = Self::new(self.at, self.skip);
        for fire in self.runs.chunk_by(|one, next| one.execution.group == next.execution.group) {
            if fire[0].execution.group != group {
                before.add_rerun(with_roles(job, fire.to_vec()));
            }
        }
        before
    }

    /// Each result of `rerun` replaces the one on its node, or else one that is no success.
    fn supersede(&mut self, rerun: &FireRuns, bound: &BTreeSet<NodeId>) {
        let results = rerun.iter().filter(|run| run.role == Role::Result);
        let mut nodes: Vec<_> = results.map(|run| run.execution.run.node).collect();
        for DueRun { execution, role } in &mut self.runs {
            if *role == Role::Result
                && let Ok(at) = nodes.binary_search(&execution.run.node)
            {
                nodes.remove(at);
                *role = Role::Superseded;
            }
        }
        let mut left: Vec<_> =
            self.runs.iter_mut().filter(|run| run.role == Role::Result).collect();
        let rank = |execution: &Execution| execution.run.outcome().map_or(0, |it| severity(&it));
        left.retain(|DueRun { execution, .. }| {
            rank(execution) > 0 && !bound.contains(&execution.run.node)
        });
        left.sort_by_key(|DueRun { execution, .. }| std::cmp::Reverse(rank(execution)));
        for DueRun { role, .. } in left.into_iter().take(nodes.len()) {
            *role = Role::Superseded;
        }
    }
}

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
    let last_role = if is_open { Role::Pending } else { Role::Result };
    for DueRun { execution, role } in &mut runs {
        *role = if execution.run.retried { Role::Superseded } else { last_role };
    }
    for at in 0..runs.len() {
        if runs[at].role == Role::Result
            && runs[at].execution.run.is_unstarted_retry()
            && let Some(before) = attempt_before(&runs, at)
        {
            runs[before].role = Role::Result;
            runs[at].role = Role::Superseded;
        }
    }
    runs
}

/// The position of the attempt that the retry at `retry` follows: the one on its own node, or else
/// one that has no next attempt on its node.
fn attempt_before(runs: &FireRuns, retry: usize) -> Option<usize> {
    let attempt = runs[retry].execution.run.attempt;
    let is_continued = |at: usize| {
        let next = RunId { attempt, ..runs[at].execution.id() };
        runs.get(at + 1).is_some_and(|it| it.execution.id() == next)
    };
    let is_earlier = |at: &usize| {
        let DueRun { execution, role } = &runs[*at];
        *role == Role::Superseded && execution.run.retried && execution.run.attempt + 1 == attempt
    };
    let own = retry.checked_sub(1).filter(|at| is_earlier(at) && is_continued(*at));
    own.or_else(|| (0..runs.len()).filter(is_earlier).find(|at| !is_continued(*at)))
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

    /// The entry of the history that has decided `due`, which its reruns name.
    pub fn original_of(&self, due: &DueTime<'_>) -> Original {
        match (due.skip, due.first_execution()) {
            (Some(entry), _) => Original::Skip(entry.index),
            (None, Some(run)) if run.trigger != FireTrigger::Rerun => Original::Fire(run.group),
            (None, _) => {
                let named = due.executions().find_map(|run| self.repeat_of(run.group));
                named.map_or(Original::Absent, |repeat| repeat.original)
            }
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

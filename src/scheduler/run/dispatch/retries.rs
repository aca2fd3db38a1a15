//! Decides when and where failed runs are retried, and orders the retries that are recorded.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Now;
use bellwether_job::Spec;

use super::moves::conflicting_groups;
use super::tracking::is_manual;
use super::{Dispatch, Phase, SESSIONS_WITHIN, StartWindow, Tracked, find, not_before};
use crate::run::{backoff, launch};
use crate::schedule::Scheduler;
use crate::schedule::unsent::Tries;
use crate::store::{Record, Retry, Run, State};

/// The retries that are not applied yet. Thousands of runs may fail together.
#[derive(Debug, Default)]
pub(super) struct PendingRetries {
    /// The failed runs whose retry is decided, each with its job and the node of the retry.
    decided: BTreeMap<RunId, (JobId, NodeId)>,
    /// The same runs by job, and there by fire and by the node of the retry.
    of_jobs: BTreeMap<JobId, BTreeMap<(Index, NodeId), RunId>>,
    /// The failed runs that wait for the session of their node.
    by_node: BTreeSet<(NodeId, RunId)>,
    /// The waits that responses have asked for with `Retry-After`.
    pub(super) retry_after: BTreeMap<RunId, Duration>,
}

impl PendingRetries {
    fn decide(&mut self, job: JobId, run: RunId, node: NodeId) {
        self.decided.insert(run, (job, node));
        self.of_jobs.entry(job).or_default().insert((run.group, node), run);
    }

    /// Forgets the retry of `run`, because it is applied or no longer needed.
    pub(super) fn forget(&mut self, run: RunId) {
        let Some((job, node)) = self.decided.remove(&run) else { return };
        let Some(of_job) = self.of_jobs.get_mut(&job) else { return };
        of_job.remove(&(run.group, node));
        if of_job.is_empty() {
            self.of_jobs.remove(&job);
        }
    }

    /// Whether a retry of the same fire is to run on `node`.
    pub(super) fn has_chosen(&self, job: JobId, group: Index, node: NodeId) -> bool {
        self.retried_by(job, group, node).is_some()
    }

    fn retried_by(&self, job: JobId, group: Index, node: NodeId) -> Option<RunId> {
        self.of_jobs.get(&job)?.get(&(group, node)).copied()
    }

    /// Forgets the retries of `job` that are no longer needed.
    pub(super) fn forget_cancelled(&mut self, state: &State, job: JobId) {
        let runs = self.of_jobs.get(&job).into_iter().flat_map(BTreeMap::values);
        let cancelled = runs.filter(|run| state.owed_retry(**run).is_none());
        for run in cancelled.copied().collect::<Vec<_>>() {
            self.forget(run);
        }
    }

    /// Forgets the retries of all jobs that are no longer needed.
    pub(super) fn forget_all_cancelled(&mut self, state: &State) {
        let jobs: Vec<JobId> = self.of_jobs.keys().copied().collect();
        for job in jobs {
            self.forget_cancelled(state, job);
        }
    }

    /// Returns the runs that have waited for the session of `node`.
    fn take_waiting(&mut self, node: NodeId) -> Vec<RunId> {
        let first = (node, RunId { group: Index(0), node, attempt: 0 });
        let waiting = self.by_node.range(first..).take_while(|(of, _)| *of == node);
        let runs: Vec<RunId> = waiting.map(|&(_, run)| run).collect();
        for &run in &runs {
            self.by_node.remove(&(node, run));
        }
        runs
    }
}

impl Dispatch {
    /// Decides all outstanding retries.
    pub(super) fn retry_all(&mut self, state: &State, now: Now) {
        let owed: Vec<RunId> = state.owed_retries().map(|(run, _)| run).collect();
        for run in owed {
            self.retry(state, run, now);
        }
    }

    /// Decides the retries that have waited for the session of `node`.
    pub(super) fn retry_waiting(&mut self, state: &State, node: NodeId, now: Now) {
        let waiting = self.retries.take_waiting(node);
        for run in waiting {
            self.retry(state, run, now);
        }
    }

    /// Decides the retry of `run` if it is outstanding, unless the disk is full.
    pub(super) fn retry(&mut self, state: &State, run: RunId, now: Now) {
        self.retries.by_node.remove(&(run.node, run));
        let Some(job) = state.owed_retry(run) else {
            self.retries.retry_after.remove(&run);
            return;
        };
        if self.waits_for_disk {
            return;
        }
        let Some(fire) = state.fire(job, run.group) else { return };
        if self.retries.decided.contains_key(&run) {
            return;
        }
        let definition = state.job(job).map_or(&fire.spec, |job| &job.spec);
        // Every definition was readable when it was accepted.
        let spec = Spec::from_bytes(definition).unwrap_or_default();
        let by = self.began + SESSIONS_WITHIN;
        if !self.is_reachable(run.node) && !fire.per_node && now.mono < by {
            self.retries.by_node.insert((run.node, run));
            self.checks.arm(by, run);
            return;
        }
        let mut node = run.node;
        if !fire.per_node && !spec.runs_on_each() {
            let groups = conflicting_groups(state, job, run);
            let is_free = |node| self.can_start(node) && !self.is_chosen(job, &groups, node);
            let may_stay = self.can_start(run.node);
            node = launch::retry_node(state, job, fire, &spec, run, may_stay, &is_free);
        }
        let retry_after = self.retries.retry_after.remove(&run);
        let counted = RunId { attempt: run.attempt.saturating_sub(fire.unsent_calls()), ..run };
        let mut wait = backoff::wait(&spec, counted, retry_after);
        if fire.run(run).is_some_and(Run::is_unsent_call) {
            if let Some(spare) = self.spare_node(state, job, &spec, run, now) {
                node = spare;
                wait = Duration::ZERO;
            } else if let Some(tries) = Tries::of_fire(&spec, fire, now.wall) {
                wait = backoff::wait_for_connection(&spec, run, tries, now.wall);
            }
        }
        self.retries.decide(job, run, node);
        self.append(Record::Retry(Retry { run, node, not_before: now.wall + wait }));
    }

    /// Orders the retry `run`, which the last applied record has decided, when its time has come.
    pub(super) fn retried(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        job: JobId,
        run: RunId,
        now: Now,
    ) {
        let failed = self.retries.retried_by(job, run.group, run.node);
        if let Some(failed) = failed {
            self.retries.forget(failed);
        }
        if find(state, run).is_none_or(|(_, stored)| !stored.state.is_admitted()) {
            return;
        }
        let left = if state.applied() <= self.held_up {
            launch::late_time_left(state, scheduler, job, run, now.wall)
        } else {
            launch::retry_time_left(state, job, run, now.wall)
        };
        let window = StartWindow::new(not_before(state, job, run, now), now.mono + left);
        let tracked = Tracked::new(Phase::Unsent, is_manual(state, job, run), window);
        self.track(state, run, tracked, now);
        self.advance(state, run, now);
    }
}

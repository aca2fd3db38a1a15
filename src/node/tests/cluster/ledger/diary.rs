//! The order in which the cluster has learnt how the work of each job has ended.
//!
//! Whether a success ends a failure depends on that order, so it is read from the journal. How a
//! process has ended, and with which values, is the word of its witness. `books` checks the ends of
//! the work that had no process.

use std::collections::BTreeMap;

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::time::Second;
use bellwether_scheduler::store::{
    EndedRun, Entry, FinalState, FireTrigger, Job, ParentResult, Reason, Skip, State,
};
use serde_json::Value;

use super::story::{End, Outcome, Place, RunOn, Stamp};
use super::time::{Span, moment, span};
use super::trial::Trial;
use crate::tests::witness::{PARAMETER, ProcessEnd};
use crate::tests::world::BEGIN;

/// Follows one job through the journal.
struct Diary<'a> {
    trial: &'a Trial,
    id: JobId,
    is_per_node: bool,
    /// The last attempts that have ended in each open fire.
    open: BTreeMap<u64, BTreeMap<Place, Outcome>>,
    outcomes: Vec<Outcome>,
}

/// The outcomes of each of the jobs `ids`.
pub(super) fn outcomes(trial: &Trial, ids: &[u64], entries: &[(Entry, Span)]) -> Vec<Vec<Outcome>> {
    let mut diaries = Vec::new();
    for (draft, &id) in trial.jobs.iter().zip(ids) {
        let is_per_node = draft.keys.run_on != RunOn::Any;
        let open = BTreeMap::new();
        diaries.push(Diary { trial, id: JobId(id), is_per_node, open, outcomes: Vec::new() });
    }
    let mut state = State::new();
    for (entry, when) in entries {
        state.apply(entry.clone());
        for diary in &mut diaries {
            diary.read(
                &state,
                Stamp { index: entry.index.0, when: *when, clock: entry.wall.0 - BEGIN },
            );
        }
    }
    diaries.into_iter().map(|diary| diary.outcomes).collect()
}

impl Diary<'_> {
    fn read(&mut self, state: &State, at: Stamp) {
        let Some(job) = state.job(self.id) else { return };
        let known = self.outcomes.len();
        let is_over = |group| job.open_fires().all(|fire| fire.group.0 != group);
        for (position, ended) in state.ended().iter().enumerate().filter(|it| it.1.job == job.id) {
            let group = ended.execution.group;
            let outcome = self.of_run(state, ended, at);
            if ended.ending.reason == Some(Reason::Rerun) {
                // The rerun carries the work on, so the failure before this retry is not final.
                self.open.entry(group.0).or_default().remove(&outcome.node);
            } else {
                self.add(outcome, ended.execution.run.attempt);
            }
            self.take_last_failures(job, at);
            let mut later = state.ended()[position + 1..].iter();
            if is_over(group.0) && later.all(|it| it.execution.group != group) {
                self.close(group.0, at);
            }
        }
        for skipped in state.skipped().iter().filter(|it| it.skip.job == job.id) {
            if skipped.skip.reason.outcome() == FinalState::Missed {
                self.outcomes.push(self.of_range(&skipped.skip, at));
            }
        }
        self.take_last_failures(job, at);
        // A fire also ends when its retries are cancelled.
        for group in Vec::from_iter(self.open.keys().copied()) {
            if is_over(group) {
                self.close(group, at);
            }
        }
        for outcome in self.outcomes[known..].iter_mut().filter(|it| it.given.is_some()) {
            let spec: Value = serde_json::from_slice(&job.spec).expect("JSON");
            let default = &spec["params"][PARAMETER]["default"];
            outcome.value = outcome.given.clone().filter(|given| given != default);
        }
    }

    fn add(&mut self, outcome: Outcome, attempt: u32) {
        // A retry that never starts makes the failure before it final.
        if matches!(outcome.end, End::Missed | End::Skipped) && attempt > 1 {
            if let Some(parts) = self.open.get_mut(&outcome.group)
                && let Some(before) = parts.remove(&outcome.node)
                && before.end == End::Failed
            {
                self.outcomes.push(Outcome { at: outcome.at, ..before });
            }
            return;
        }
        if matches!(outcome.end, End::Missed | End::Lost) {
            self.outcomes.push(outcome.clone());
        }
        self.open.entry(outcome.group).or_default().insert(outcome.node, outcome);
    }

    /// A failure that gets no retry does not wait for the other nodes.
    fn take_last_failures(&mut self, job: &Job, at: Stamp) {
        let is_last = |run: RunId| {
            job.owed_retries().all(|owed| owed != run)
                && job.execution(run).is_none_or(|it| !it.run.retried)
        };
        for parts in self.open.values_mut() {
            for (place, part) in parts.clone() {
                if part.end == End::Failed && part.run.is_some_and(is_last) {
                    parts.remove(&place);
                    self.outcomes.push(Outcome { at, ..part });
                }
            }
        }
    }

    fn close(&mut self, group: u64, at: Stamp) {
        for part in self.open.remove(&group).unwrap_or_default().into_values() {
            if !matches!(part.end, End::Missed | End::Lost) {
                self.outcomes.push(Outcome { at, ..part });
            }
        }
    }

    fn of_run(&self, state: &State, ended: &EndedRun, at: Stamp) -> Outcome {
        let run = ended.execution.id();
        let witness = self.trial.witnesses.get(&run).map(|(_, witness)| witness);
        let end = match (ended.ending.end, witness.and_then(|it| it.ended)) {
            (FinalState::Lost, _) => End::Lost,
            _ if ended.ending.is_replaced() => End::Replaced,
            (FinalState::Killed, _) | (_, Some((_, ProcessEnd::Killed))) => End::Killed,
            (_, Some((_, ProcessEnd::Succeeded))) => End::Succeeded,
            (_, Some((_, ProcessEnd::Idle))) => End::Idle,
            (_, Some((_, ProcessEnd::Failed | ProcessEnd::TimedOut))) => End::Failed,
            _ if ended.ending.parent_result() == Some(ParentResult::Idle) => End::Unneeded,
            (FinalState::Skipped, None) => End::Skipped,
            (_, None) => End::Missed,
        };
        let inputs = state.job(self.id).and_then(|job| job.inputs(run.group));
        let claimed = inputs.and_then(|it| it.params().get(PARAMETER).cloned());
        let given = witness.map_or(claimed, |it| it.value.clone());
        Outcome {
            at,
            end,
            node: self.place(run.node),
            value: None,
            given,
            group: run.group.0,
            due: moment(ms_of(ended.execution.due_second())),
            parent_due: inputs.and_then(|it| it.parent_due).map(|due| due.0 - BEGIN),
            count: 1,
            is_rerun: ended.execution.trigger == FireTrigger::Rerun,
            run: Some(run),
        }
    }

    fn of_range(&self, skip: &Skip, at: Stamp) -> Outcome {
        Outcome {
            at,
            end: End::Missed,
            node: skip.node.and_then(|node| self.place(node)),
            value: None,
            given: None,
            group: at.index,
            due: span(ms_of(skip.first), ms_of(skip.until)),
            parent_due: None,
            count: u64::from(skip.count),
            is_rerun: false,
            run: None,
        }
    }

    fn place(&self, node: NodeId) -> Place {
        if self.is_per_node { Some(node.get() as usize - 1) } else { None }
    }
}

fn ms_of(second: Second) -> i64 {
    second.wall().0 - BEGIN
}

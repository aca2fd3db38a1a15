//! Reads the reruns of schemas 8 and 9, whose claims do not name their original.
//!
//! The original is guessed from the second, exactly as those versions did, so that their histories
//! keep their outcomes. Nothing here applies to a rerun that names its original.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::Second;

use super::due_times::{DueTime, FireRuns, Role};
use super::fires::Execution;
use crate::job::Feature;
use crate::store::State;
use crate::store::jobs::Job;
use crate::store::record::{FinalState, FireTrigger};

/// A fire that is no rerun.
#[derive(Clone, Copy)]
struct Candidate {
    group: Index,
    trigger: FireTrigger,
    needs_rerun: bool,
}

/// The fires of a job that a rerun may repeat.
pub(super) struct Candidates<'a> {
    job: &'a Job,
    /// By their due time. They are read when the first rerun needs them.
    fires: Option<BTreeMap<Second, Vec<Candidate>>>,
}

impl<'a> Candidates<'a> {
    pub(super) fn new(job: &'a Job) -> Self {
        Self { job, fires: None }
    }

    /// Whether the history has only reruns in the second `at`.
    pub(super) fn is_empty_at(&mut self, at: Second) -> bool {
        self.at(at).is_empty()
    }

    /// Adds those of `reruns` to `due`, which is a fire of their second, that repeat it. Returns
    /// the others.
    ///
    /// Several fires may have the same second. A rerun then belongs to one whose inputs it has.
    /// Among those it belongs to one that needed it, else to one without a success, and to a manual
    /// one last.
    pub(super) fn add_to_fire(
        &mut self,
        due: &mut DueTime<'a>,
        reruns: Vec<FireRuns>,
    ) -> Vec<FireRuns> {
        let job = self.job;
        let Execution { group, trigger, .. } = due.runs[0].execution;
        let older = self.at(due.at).iter().filter(|it| it.group < group);
        let (older, others): (Vec<Candidate>, Vec<Candidate>) =
            older.partition(|it| job.inputs(it.group) == job.inputs(group));
        let (mut of_others, mut reruns): (Vec<_>, Vec<_>) = reruns.into_iter().partition(|rerun| {
            let repeats = |group| job.has_inputs_of(rerun[0].execution.group, group);
            !repeats(group) && others.iter().any(|it| repeats(it.group))
        });
        let were_due = older.iter().filter(|it| it.trigger != FireTrigger::Manual);
        let was_due = were_due.clone().next().is_some() || job.was_rerun(due.at);
        let left = if trigger == FireTrigger::Manual && was_due {
            reruns.len()
        } else if due.results().any(|(_, ending)| job.needs_rerun(&ending)) {
            0
        } else {
            were_due.filter(|it| it.needs_rerun).count()
        };
        let mut left = reruns.split_off(reruns.len().saturating_sub(left));
        while (older.is_empty() || due.outcome() != Some(FinalState::Succeeded))
            && let Some(rerun) = reruns.pop()
        {
            due.add_guessed_rerun(rerun);
        }
        reruns.append(&mut left);
        reruns.append(&mut of_others);
        reruns
    }

    /// The same if `due` was skipped: it gets all, unless a fire was due in that second.
    pub(super) fn add_to_skip(
        &mut self,
        due: &mut DueTime<'a>,
        reruns: Vec<FireRuns>,
    ) -> Vec<FireRuns> {
        if self.at(due.at).iter().any(|it| it.trigger != FireTrigger::Manual) {
            return reruns;
        }
        for rerun in reruns.into_iter().rev() {
            due.add_guessed_rerun(rerun);
        }
        Vec::new()
    }

    fn at(&mut self, at: Second) -> &[Candidate] {
        let job = self.job;
        let fires = self.fires.get_or_insert_with(|| candidates_of(job));
        fires.get(&at).map_or(&[], Vec::as_slice)
    }
}

impl DueTime<'_> {
    /// The miss of such a rerun replaces a success, if other nodes have done their work again.
    pub(super) fn add_guessed_rerun(&mut self, rerun: FireRuns) {
        let succeeded = self.results().filter(|(_, it)| it.end == FinalState::Succeeded);
        let succeeded: BTreeSet<_> = succeeded.map(|(it, _)| it.run.node).collect();
        let has_failed = self.results().any(|(_, ending)| ending.is_error());
        let has_started = |execution: &Execution| {
            let ending = execution.run.outcome();
            ending.is_some_and(|ending| ending.was_tried() && !(has_failed && ending.is_idle()))
        };
        let has_work = rerun.iter().any(|it| it.role == Role::Result && has_started(&it.execution));
        let is_outdated = |execution: &Execution| {
            execution.run.outcome().is_some_and(|it| it.end == FinalState::Missed)
                && succeeded.contains(&execution.run.node)
        };
        let counts = |run: &Execution| has_started(run) || has_work && is_outdated(run);
        self.add_results(rerun, &counts, &BTreeSet::new());
    }
}

impl State {
    /// Remembers that the second `due` of the job is rerun, if that seems to have been skipped.
    pub(super) fn note_guessed_rerun(&mut self, id: JobId, due: Second) {
        let has_outcomes = self.supports(Feature::Outcomes);
        let was_paused = self.former_pause(due).is_some();
        let Some(job) = self.jobs.get_mut(&id) else { return };
        // A range of skips may reach across a pause, whose due times are none of its own.
        let is_of_pause = was_paused && job.timing.parent.is_empty();
        if !(has_outcomes && (is_of_pause || job.has_unsuccessful_child_fire(due))) {
            job.note_rerun(due);
        }
    }
}

impl Job {
    /// Whether a fire after the parent job has run at `at` without success. A rerun is then for
    /// that one, and not for a skipped one of the same second.
    fn has_unsuccessful_child_fire(&self, at: Second) -> bool {
        self.ended_due_times().any(|due| {
            due.at == at
                && due.skip.is_none()
                && due.trigger() == FireTrigger::Parent
                && due.outcome() != Some(FinalState::Succeeded)
        })
    }

    /// Whether the fire `rerun` has the inputs of `original`. The job may have got more parameters.
    fn has_inputs_of(&self, rerun: Index, original: Index) -> bool {
        let (Some(rerun), Some(original)) = (self.inputs(rerun), self.inputs(original)) else {
            return self.inputs(rerun) == self.inputs(original);
        };
        let mut params = original.params().iter();
        rerun.parent_due == original.parent_due
            && params.all(|(name, value)| rerun.params().get(name) == Some(value))
    }
}

fn candidates_of(job: &Job) -> BTreeMap<Second, Vec<Candidate>> {
    let mut candidates = BTreeMap::<Second, Vec<Candidate>>::new();
    for execution in job.executions().filter(|it| it.trigger != FireTrigger::Rerun) {
        let Execution { group, trigger, run, .. } = execution;
        let needs_rerun = !run.retried && run.outcome().is_some_and(|it| job.needs_rerun(&it));
        let fires = candidates.entry(execution.due_second()).or_default();
        match fires.last_mut() {
            Some(fire) if fire.group == group => fire.needs_rerun |= needs_rerun,
            Some(_) | None => fires.push(Candidate { group, trigger, needs_rerun }),
        }
    }
    candidates
}

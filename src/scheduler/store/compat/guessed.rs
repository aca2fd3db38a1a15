//! Reads the reruns of schemas 8 and 9, whose claims do not name their original.
//!
//! The original is guessed from the second in which the rerun is due. The rules are exactly those
//! of the versions that wrote these schemas, so that old histories keep their outcomes. Nothing
//! here applies to a rerun that names its original.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::Second;
use bellwether_job::Feature;

use crate::store::State;
use crate::store::jobs::Job;
use crate::store::record::inputs::Successors;
use crate::store::record::{FinalState, FireTrigger};
use crate::store::runs::due_times::{DueTime, FireRuns, Role};
use crate::store::runs::fires::Execution;

/// A fire that is no rerun, and may be the original of one.
#[derive(Clone, Copy)]
struct Candidate {
    group: Index,
    trigger: FireTrigger,
    /// Whether [`Job::needs_rerun`] is true for one of its results.
    needs_rerun: bool,
}

/// The fires of a job that a rerun may repeat.
pub(in crate::store) struct Candidates<'a> {
    job: &'a Job,
    /// By due time; `None` until the first rerun needs them.
    fires: Option<BTreeMap<Second, Vec<Candidate>>>,
}

impl<'a> Candidates<'a> {
    pub(in crate::store) fn new(job: &'a Job) -> Self {
        Self { job, fires: None }
    }

    /// Whether the history has a fire in the second `at` that is no rerun.
    pub(in crate::store) fn has_any_at(&mut self, at: Second) -> bool {
        !self.at(at).is_empty()
    }

    /// Adds the `reruns` that repeat `due` to it, and returns the others. `due` is a fire, and all
    /// `reruns` are due in the same second as it; they are newest first.
    ///
    /// Several fires may have the same second. A rerun then belongs to a fire with the same inputs.
    /// Among several, it prefers one that needed a rerun, then one without a success, and a manual
    /// one last.
    pub(in crate::store) fn add_to_fire(
        &mut self,
        due: &mut DueTime<'a>,
        reruns: Vec<FireRuns>,
    ) -> Vec<FireRuns> {
        let job = self.job;
        let group = due.runs[0].execution.group;

        let mut older_with_same_inputs = Vec::new();
        let mut older_with_other_inputs = Vec::new();
        for &fire in self.at(due.at).iter().filter(|fire| fire.group < group) {
            if job.inputs(fire.group) == job.inputs(group) {
                older_with_same_inputs.push(fire);
            } else {
                older_with_other_inputs.push(fire);
            }
        }

        let mut eligible = Vec::new();
        let mut for_other_inputs = Vec::new();
        for rerun in reruns {
            let repeats = |original| job.has_inputs_of(rerun[0].execution.group, original);
            if !repeats(group) && older_with_other_inputs.iter().any(|fire| repeats(fire.group)) {
                for_other_inputs.push(rerun);
            } else {
                eligible.push(rerun);
            }
        }

        let reserved_count = reserved_reruns(job, due, &older_with_same_inputs).min(eligible.len());
        let mut reserved = eligible.split_off(eligible.len() - reserved_count);
        // After a success, further reruns belong to an older fire, if there is one.
        while (older_with_same_inputs.is_empty() || due.outcome() != Some(FinalState::Succeeded))
            && let Some(oldest) = eligible.pop()
        {
            due.add_guessed_rerun(oldest);
        }

        let mut remaining = eligible;
        remaining.append(&mut reserved);
        remaining.append(&mut for_other_inputs);
        remaining
    }

    /// Like [`Self::add_to_fire`] for a skipped `due`. That gets all reruns, unless the history has
    /// a fire in the same second that is not manual.
    pub(in crate::store) fn add_to_skip(
        &mut self,
        due: &mut DueTime<'a>,
        reruns: Vec<FireRuns>,
    ) -> Vec<FireRuns> {
        if self.at(due.at).iter().any(|fire| fire.trigger != FireTrigger::Manual) {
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

/// How many of the oldest reruns belong not to the fire `due`, but to what came before it in the
/// same second: the `older` fires with the same inputs, or a skip. `usize::MAX` means all.
fn reserved_reruns(job: &Job, due: &DueTime<'_>, older: &[Candidate]) -> usize {
    let was_due = |fire: &Candidate| fire.trigger != FireTrigger::Manual;
    let is_manual = due.runs[0].execution.trigger == FireTrigger::Manual;
    if is_manual && (older.iter().any(was_due) || job.was_rerun(due.at)) {
        return usize::MAX;
    }
    if due.results().any(|(_, ending)| job.needs_rerun(&ending)) {
        return 0;
    }
    older.iter().filter(|fire| was_due(fire) && fire.needs_rerun).count()
}

/// Whether `execution` has done the work again. A run with nothing to do has not, if it follows an
/// error.
fn has_worked(execution: &Execution, follows_error: bool) -> bool {
    let Some(ending) = execution.run.outcome() else { return false };
    if ending.is_idle() { !follows_error } else { ending.was_tried() }
}

impl DueTime<'_> {
    /// Like [`DueTime::add_fire`], by the rules of schemas 8 and 9: a run counts if it
    /// [`has_worked`]. If any run of the rerun has, a missed run also counts where it replaces a
    /// success on its node.
    pub(in crate::store) fn add_guessed_rerun(&mut self, rerun: FireRuns) {
        let succeeded_nodes = self.nodes_with(|ending| ending.end == FinalState::Succeeded);
        let follows_error = self.has_error();
        let any_has_worked = rerun
            .iter()
            .any(|run| run.role == Role::Result && has_worked(&run.execution, follows_error));
        let counts = |execution: &Execution| {
            let is_missed =
                execution.run.outcome().is_some_and(|ending| ending.end == FinalState::Missed);
            let outdates_success =
                any_has_worked && is_missed && succeeded_nodes.contains(&execution.run.node);
            has_worked(execution, follows_error) || outdates_success
        };
        self.add_results(rerun, &counts, &BTreeSet::new(), Successors::NONE);
    }
}

impl State {
    /// Remembers that the due time `due` of the job is rerun, if it seems to be a skipped one.
    pub(in crate::store) fn note_guessed_rerun(&mut self, id: JobId, due: Second) {
        let has_outcomes = self.supports(Feature::Outcomes);
        let was_paused = self.former_pause(due).is_some();
        let Some(job) = self.jobs.get_mut(&id) else { return };
        // A range of skips may span a pause, but the due times in the pause are not part of it.
        let is_of_pause = was_paused && job.timing.parent.is_empty();
        if has_outcomes && (is_of_pause || job.has_unsuccessful_child_fire(due)) {
            return;
        }
        job.note_rerun(due);
    }
}

impl Job {
    /// Whether a fire after the parent job has run at `at` without success. A rerun then repeats
    /// that fire, and not a skip of the same second.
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
        match (self.inputs(rerun), self.inputs(original)) {
            (Some(new), Some(old)) => {
                new.parent_due == old.parent_due
                    && old
                        .params()
                        .iter()
                        .all(|(name, value)| new.params().get(name) == Some(value))
            }
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }
}

fn candidates_of(job: &Job) -> BTreeMap<Second, Vec<Candidate>> {
    let mut candidates = BTreeMap::<Second, Vec<Candidate>>::new();
    for execution in job.executions().filter(|run| run.trigger != FireTrigger::Rerun) {
        let Execution { group, trigger, run, .. } = execution;
        let needs_rerun =
            !run.retried && run.outcome().is_some_and(|ending| job.needs_rerun(&ending));
        let fires = candidates.entry(execution.due_second()).or_default();
        match fires.last_mut() {
            Some(fire) if fire.group == group => fire.needs_rerun |= needs_rerun,
            Some(_) | None => fires.push(Candidate { group, trigger, needs_rerun }),
        }
    }
    candidates
}

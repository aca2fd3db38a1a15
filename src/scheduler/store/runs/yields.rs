//! Cancels the waiting retries whose work a newer run does.
//!
//! Suppose `dump` fails at 02:00, and its retry waits until 02:30. A user mends the disk and starts
//! the job at 02:10. That claim cancels the retry, which would dump once more. Under `forbid`, the
//! next due time does the same, because it would otherwise be skipped.
//!
//! A cancelled retry leaves its due time failed, so a job that never reaches its last retry still
//! raises an incident. A released retry stays, because it may have started.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;
use bellwether_job::fields::value::Texts;

use super::fires::{Fire, FireKind, Killed, Run};
use crate::store::jobs::facts::Overlap;
use crate::store::record::{Ending, FinalState, FireTrigger, Reason};
use crate::store::{Inputs, Job, State, rules};

/// A fire that asks for its place.
#[derive(Clone, Copy, Debug)]
pub struct Newcomer<'a> {
    /// Its group, if it has one yet.
    pub(super) own: Option<Index>,
    pub(super) kind: FireKind,
    pub(super) trigger: FireTrigger,
    pub(super) params: &'a Texts,
}

impl<'a> Newcomer<'a> {
    /// The fire of a claim with this `trigger` and these `inputs` that is no catch-up and no rerun.
    pub fn of(trigger: FireTrigger, inputs: &'a Inputs) -> Self {
        let kind = if inputs.is_other_work { FireKind::OtherWork } else { FireKind::Ordinary };
        Self { own: None, kind, trigger, params: inputs.params() }
    }

    /// Whether it does the work of `fire`. An application may start one job for many orders, so a
    /// manual run does only that of a run which nobody has requested.
    fn does_work_of(&self, job: &Job, fire: &Fire) -> bool {
        if !fire.kind.is_current() || self.trigger != FireTrigger::Manual {
            return fire.kind.is_current();
        }
        if fire.trigger.is_requested() {
            return false;
        }
        match job.inputs(fire.group) {
            Some(inputs) => inputs.params() == self.params,
            None => self.params.is_empty(),
        }
    }
}

impl State {
    /// The retries that give way to `newcomer` on the nodes for which `is_target` returns true. A
    /// retry that is not recorded yet is named by its failed attempt.
    pub fn yielding_retries(
        &self,
        job: &Job,
        newcomer: &Newcomer<'_>,
        is_target: &dyn Fn(NodeId) -> bool,
    ) -> Vec<RunId> {
        let is_forbidden = job.facts.overlap == Overlap::Forbid;
        // Under `replace`, the admission ends these retries together with the other runs.
        let may_cancel = newcomer.kind == FireKind::Ordinary
            && job.facts.overlap != Overlap::Replace
            && (is_forbidden || newcomer.trigger == FireTrigger::Manual)
            && self.supports(Feature::YieldingRetries)
            && job.rolling().is_none()
            && rules::retry_gives_way();
        let mut retries = Vec::new();
        if !may_cancel {
            return retries;
        }
        let mut taken_places = BTreeSet::new();
        for fire in job.open_fires().filter(|fire| Some(fire.group) != newcomer.own) {
            let is_same_work = newcomer.does_work_of(job, fire);
            if !is_same_work && !is_forbidden {
                continue;
            }
            for run in fire.unfinished() {
                // The newcomer would be missed on a broken node, whereas the retry is caught up.
                let is_covered = !job.facts.per_node
                    || (is_target(run.node)
                        && !self.is_stuck(run.node)
                        && !self.has_stopped(run.node));
                if is_covered && awaits_retry(run) && is_same_work {
                    retries.push(fire.run_id(run));
                } else if is_forbidden && !run.stands_aside() {
                    taken_places.insert(job.facts.place(run.node));
                }
            }
        }
        // The newcomer would be refused there all the same.
        retries.retain(|run| !taken_places.contains(&job.facts.place(run.node)));
        retries
    }

    /// Cancels the retries of the job `id` that give way to `newcomer` on `targets`.
    pub(super) fn cancel_retries(
        &mut self,
        id: JobId,
        newcomer: &Newcomer<'_>,
        targets: &[NodeId],
        index: Index,
        wall: Wall,
    ) {
        let Some(job) = self.job(id) else { return };
        let is_target = |node| targets.contains(&node) && !self.is_drained(node);
        // The newest comes first, so that the end of an older one admits none of them.
        for run in self.yielding_retries(job, newcomer, &is_target).into_iter().rev() {
            if self.owed_retry(run).is_some() {
                self.give_way(id, run, index, wall);
            } else {
                let replaced = Ending::decided(FinalState::Skipped, Reason::Replaced, wall);
                self.end_queued(vec![run], replaced, index, wall);
            }
        }
    }

    /// Cancels the retry that the failed `run` needs, because a newer run does its work.
    pub(super) fn give_way(&mut self, id: JobId, run: RunId, index: Index, wall: Wall) {
        let why = if self.has_steps(run.group) { Killed::Replaced } else { Killed::OnRequest };
        self.end_retries(id, run, why, index, wall);
    }
}

/// Whether the unfinished `run` needs a retry, or is one that cannot have started.
fn awaits_retry(run: &Run) -> bool {
    !run.is_open() || (run.is_retry() && (run.is_queued() || !rules::released_retry_stays()))
}

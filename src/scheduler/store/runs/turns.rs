//! Gives the nodes of a job with `rolling` their turns.
//!
//! All runs of such a fire, a *roll*, begin in [`Queue::Turn`]. The record that ends the last
//! attempt on one node either makes the next runs ready, so that the leader releases them, or ends
//! all that wait. So no failover comes between a failure and the stop. Only the oldest open roll of
//! a job gets turns. `docs/chains.md` has the rules.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_job::rolling;

use super::fires::{Fire, Run};
use crate::store::incidents::IncidentKind;
use crate::store::record::hindrance::Hindrance;
use crate::store::record::{Ending, FinalState, Reason};
use crate::store::{Job, State, rules};

impl Job {
    /// On how many nodes at a time the job runs; `None` if it starts on all at once.
    pub fn rolling(&self) -> Option<usize> {
        rolling::of(&self.spec)
    }

    fn rolls(&self) -> impl Iterator<Item = &Fire> {
        self.open_fires().filter(|fire| fire.is_roll())
    }
}

impl Fire {
    /// Whether its nodes take turns.
    pub fn is_roll(&self) -> bool {
        rolling::of(&self.spec).is_some()
    }
}

impl State {
    /// The runs of `fire` that wait for their turn, the next one first.
    pub fn turn_order(&self, job: &Job, fire: &Fire) -> Vec<RunId> {
        let waiting = fire.runs.iter().filter(|run| run.awaits_turn());
        let mut order: Vec<RunId> = waiting.map(|run| fire.run_id(run)).collect();
        self.sort_by_turn(job, &mut order, |run| run.node);
        order
    }

    /// Sorts `items` in the order in which a roll of `job` reaches their nodes.
    pub fn sort_by_turn<T>(&self, job: &Job, items: &mut [T], node_of: fn(&T) -> NodeId) {
        let failing = self.failing_nodes(job);
        items.stable_sort_by_cached_key(|item| {
            (!failing.contains(&node_of(item)), self.last_name(node_of(item)))
        });
    }

    fn failing_nodes(&self, job: &Job) -> BTreeSet<NodeId> {
        let failures = job.incidents().open().iter().filter(|it| it.kind != IncidentKind::Missed);
        failures.filter_map(|incident| Some(self.successor(incident.node?))).collect()
    }

    /// The runs of `fire` whose turn has come. The nodes on which the job is failing go first and
    /// alone, so that a broken command takes down no further node each night.
    fn next_turns(&self, job: &Job, fire: &Fire) -> Vec<RunId> {
        let has_turn = |run: &&Run| {
            !run.awaits_turn() && (rules::retry_keeps_turn() || (run.is_open() && !run.is_retry()))
        };
        let busy = fire.unfinished().filter(has_turn).count();
        let free = rolling::of(&fire.spec).unwrap_or(0).saturating_sub(busy);
        if free == 0 {
            return Vec::new();
        }
        let mut next = self.turn_order(job, fire);
        let failing = self.failing_nodes(job);
        if fire.unfinished().any(|run| failing.contains(&run.node)) {
            next.retain(|run| failing.contains(&run.node));
        }
        next.truncate(free);
        next
    }

    /// Makes the next runs of the job `id` ready.
    pub(super) fn give_turns(&mut self, id: JobId, wall: Wall) {
        let Some(job) = self.job(id) else { return };
        let rolls = job.rolls().take(rules::rolls_at_once());
        let next: Vec<RunId> = rolls.flat_map(|fire| self.next_turns(job, fire)).collect();
        for run in next {
            self.make_ready(id, run, wall);
        }
    }

    /// Whether the open `run` is the first attempt of a roll that has stopped at another node.
    pub(crate) fn has_stopped_roll(&self, run: RunId) -> bool {
        let fire = self.open_run(run).and_then(|id| self.fire(id, run.group));
        let Some(fire) = fire.filter(|fire| fire.is_roll()) else { return false };
        run.attempt == 1 && fire.last_attempts().any(|it| !fire.is_unfinished(it) && stops_roll(it))
    }

    /// Continues or stops the rolls of the job `id` after `last`, the last attempt on a node.
    pub(super) fn pass_turn(&mut self, id: JobId, last: &Run, index: Index, wall: Wall) {
        let stopped = Reason::Hindered(Hindrance::Stopped);
        let Some(ending) = last.outcome() else { return };
        if ending.reason == Some(stopped) {
            return;
        }
        if !stops_roll(last) {
            return self.give_turns(id, wall);
        }
        let Some(job) = self.job(id) else { return };
        let mut waiting: Vec<RunId> = job.rolls().flat_map(Fire::queued_runs).collect();
        waiting.retain(|run| run.attempt == 1);
        // The newest comes first, so that the end of an older run admits none of them.
        waiting.reverse();
        self.end_queued(waiting, Ending::decided(FinalState::Missed, stopped, wall), index, wall);
    }

    /// Whether each run that waits for its turn is behind a run that has got one.
    pub(in crate::store) fn turns_are_sound(&self) -> bool {
        self.jobs().all(|job| {
            let has_turn = |fire: &Fire| fire.unfinished().any(|run| !run.awaits_turn());
            let waits = |fire: &Fire| fire.runs.iter().any(Run::awaits_turn);
            job.rolls().next().is_none_or(has_turn)
                && job.open_fires().all(|fire| !waits(fire) || fire.is_roll())
        })
    }
}

/// Whether `last`, the last attempt on a node, stops its roll. A run that ends before its turn is
/// passed over, as on a node that is drained or removed. So is one on a node that an edit has taken
/// from the job.
fn stops_roll(last: &Run) -> bool {
    let Some(ending) = last.outcome() else { return false };
    let is_passed_over =
        last.not_before.is_none() || (!last.is_retry() && ending.reason == Some(Reason::Edited));
    !ending.is_done() && !is_passed_over && rules::failure_stops_roll()
}

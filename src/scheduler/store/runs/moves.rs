//! Moves a run that has no process to another node.
//!
//! The leader decides a move only when the first node can no longer start the run. The run keeps
//! its attempt, its times and its place in its job, and requests its lock again. A retry or a
//! callback needs a release for its new node. If it has none, a move to its own node takes its
//! release back.

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;

use super::fires::{Execution, Killed, Queue, RunState};
use crate::store::{Job, State, StateChange, rules};

impl Job {
    /// The run with this claim and attempt, on whichever node it is now. This resolves a run id
    /// from before a move. `None` unless there is exactly one.
    pub fn moved_execution(&self, group: Index, attempt: u32) -> Option<Execution> {
        if self.facts.per_node {
            return None;
        }
        let mut matching = self
            .newest_executions()
            .filter(|execution| execution.group == group && execution.run.attempt == attempt);
        let first = matching.next()?;
        if matching.next().is_some() { None } else { Some(first) }
    }
}

impl State {
    /// Whether the open `run` is free to leave its node.
    pub fn is_movable(&self, run: RunId) -> bool {
        let Some(job) = self.job_of_open_run(run) else { return false };
        let Some(fire) = job.fire(run.group) else { return false };
        let is_wanted = fire.run(run).is_some_and(|run| run.killed == Killed::No);
        is_wanted && !fire.per_node && !job.facts.per_node
    }

    /// Whether `node` may take `run`. No node gets the runs of two targets of a fire.
    pub(crate) fn may_move_to(&self, run: RunId, node: NodeId) -> bool {
        let Some(id) = self.open_run(run) else { return false };
        let Some(fire) = self.fire(id, run.group) else { return false };
        let has_other_target = fire.has_run_on(node) && fire.targets() != 1;
        let takes_runs = self.member(node).is_some() && !self.is_drained(node);
        node != run.node && takes_runs && !has_other_target
    }

    pub(in crate::store) fn move_run(
        &mut self,
        run: RunId,
        node: NodeId,
        wall: Wall,
    ) -> StateChange {
        let Some(id) = self.open_run(run) else { return StateChange::Void(None) };
        if node == run.node && self.may_wait_again(run) {
            self.save_before(id);
            let (fire, at) = self.fire_of(id, run);
            fire.runs[at].state = RunState::Queued(Queue::Start);
            self.adapt_returned(id, run, wall);
            return StateChange::Moved(id, run, run);
        }
        if !self.is_movable(run) || !self.may_move_to(run, node) {
            return StateChange::Moved(id, run, run);
        }
        self.save_before(id);
        let moved = RunId { node, ..run };
        let (fire, at) = self.fire_of(id, run);
        let mut moved_run = fire.runs.remove(at);
        moved_run.node = node;
        let Err(position) = fire.position(moved) else { unreachable!("the node may take it") };
        fire.runs.insert(position, moved_run);
        self.open.remove(&run);
        self.open.insert(moved, id);
        self.locks.release(run);
        if moved_run.has_place() {
            self.request_lock_again(id, moved, wall);
            self.adapt_returned(id, moved, wall);
        }
        StateChange::Moved(id, run, moved)
    }

    pub(super) fn request_lock_again(&mut self, id: JobId, run: RunId, wall: Wall) {
        let mut state = self.request_lock_of_fire(id, run);
        if state.is_admitted() && !rules::moved_run_keeps_waiting() {
            state = RunState::Open;
        }
        let (fire, at) = self.fire_of(id, run);
        if state.is_admitted() && !fire.runs[at].state.is_admitted() {
            self.dequeue(id, run, state, wall);
        } else {
            fire.runs[at].state = state;
        }
    }
}

//! Moves a run that has no process to another node.
//!
//! The leader decides a move only when the first node can no longer start the run. The run keeps
//! its attempt, its times and its place in its job, and requests its lock again.

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;

use super::fires::{Execution, Killed, RunState};
use crate::job::Lock;
use crate::store::{Job, State, StateChange};

impl Job {
    /// The run that any id with this claim and attempt stands for after a move: the only such one.
    pub fn moved_execution(&self, group: Index, attempt: u32) -> Option<Execution> {
        if self.facts.per_node {
            return None;
        }
        let is_meant = |it: &Execution| it.group == group && it.run.attempt == attempt;
        let mut runs = self.newest_executions().filter(is_meant);
        let run = runs.next()?;
        runs.next().is_none().then_some(run)
    }
}

impl State {
    /// Whether the open `run` is free to leave its node.
    pub fn is_movable(&self, run: RunId) -> bool {
        let Some(job) = self.open_run(run).and_then(|id| self.job(id)) else { return false };
        let Some(fire) = job.fire(run.group) else { return false };
        let is_wanted = fire.run(run).is_some_and(|run| run.killed == Killed::No);
        is_wanted && !fire.per_node && !job.facts.per_node
    }

    /// Whether `node` may take `run`. No node gets the runs of two targets of a fire.
    pub fn may_move_to(&self, run: RunId, node: NodeId) -> bool {
        let fire = self.open_run(run).and_then(|id| self.fire(id, run.group));
        let has_room = fire.is_some_and(|fire| !fire.has_run_on(node) || fire.targets() == 1);
        has_room && node != run.node && self.member(node).is_some() && !self.is_drained(node)
    }

    pub(in crate::store) fn move_run(
        &mut self,
        run: RunId,
        node: NodeId,
        wall: Wall,
    ) -> StateChange {
        let Some(id) = self.open_run(run) else { return StateChange::Void(None) };
        if !self.is_movable(run) || !self.may_move_to(run, node) {
            return StateChange::Moved(id, run, run);
        }
        self.save_before(id);
        let moved = RunId { node, ..run };
        let (fire, at) = self.fire_of(id, run);
        let mut kept = fire.runs.remove(at);
        kept.node = node;
        let Err(position) = fire.position(moved) else { unreachable!("the node may take it") };
        fire.runs.insert(position, kept);
        self.open.remove(&run);
        self.open.insert(moved, id);
        self.locks.release(run);
        if kept.has_place() {
            self.request_lock_again(id, moved, wall);
        }
        StateChange::Moved(id, run, moved)
    }

    fn request_lock_again(&mut self, id: JobId, run: RunId, wall: Wall) {
        let lock = Lock::of(&self.fire_of(id, run).0.spec);
        let state = self.admit(id, run, lock.as_ref());
        let (fire, at) = self.fire_of(id, run);
        if state == RunState::Open && fire.runs[at].is_queued() {
            self.dequeue(id, run, state, wall);
        } else {
            fire.runs[at].state = state;
        }
    }
}

//! Checks the runs that stand aside until a release: for their offset, their parent or their turn.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::rng::stable_hash;
use bellwether_base::time::Wall;
use bellwether_job::Spec;
use bellwether_scheduler::store::{
    Claim, Ending, FinalState, FireTrigger, Hindrance, Job, ParentResult, Paused, Queue, Reason,
    Record,
};

use super::Oracle;

#[derive(Default)]
pub(super) struct Starts {
    pub(super) waiting: BTreeMap<RunId, Waiting>,
    /// The start of the runs that were released.
    pub(super) released: BTreeMap<RunId, Wall>,
}

pub(super) struct Waiting {
    /// Its claim, without the targets and the pending fire.
    claim: Claim,
    queue: Queue,
    /// It does not start before this time.
    start: Wall,
}

impl Oracle {
    /// When `run` is or was to start, if it has stood aside.
    pub(crate) fn offset_start(&self, run: RunId) -> Option<Wall> {
        let waiting = self.starts.waiting.get(&run).map(|waiting| waiting.start);
        waiting.or(self.starts.released.get(&run).copied())
    }

    /// Notes the runs of a claim that wait for their offset. Returns false if they do not.
    pub(super) fn await_offsets(&mut self, claim: &Claim, (group, wall): (Index, Wall)) -> bool {
        let spec = self.claimed[&group].clone();
        if !matches!(claim.trigger, FireTrigger::Schedule | FireTrigger::Catchup) {
            return false;
        }
        let Some((spread, due)) = spec.spread.zip(claim.due) else { return false };
        for &node in &claim.targets {
            let name = &self.state.member(node).map_or("", |member| &member.name);
            let hash = stable_hash([&spec.name, "/", name].concat().as_bytes());
            let start = due.wall() + Duration::from_secs(hash % spread.as_secs());
            self.set_aside(claim, node, Queue::Offset, start.max(wall));
        }
        true
    }

    /// Notes that the run on `node` of the `claim` that was just applied waits in `queue`.
    pub(super) fn set_aside(&mut self, claim: &Claim, node: NodeId, queue: Queue, start: Wall) {
        let run = RunId { group: self.state.applied(), node, attempt: 1 };
        let claim = Claim { targets: Vec::new(), parent: None, ..claim.clone() };
        self.starts.waiting.insert(run, Waiting { claim, queue, start });
    }

    /// Checks that a released run is admitted like a new one of the job as it is now.
    pub(super) fn release(&mut self, run: RunId, wall: Wall) {
        let Waiting { claim, queue, start } = self.starts.waiting.remove(&run).expect("it waits");
        let is_offset = queue == Queue::Offset;
        self.counts.released += u64::from(is_offset);
        self.starts.released.insert(run, if is_offset { start } else { wall });
        let is_deferred = self.state.paused().is_some_and(Paused::defers);
        assert!(!is_deferred || queue == Queue::Turn, "{run} is released in a pause");
        let is_cancelled = match queue {
            Queue::Parent => self.is_stopped(run),
            _ => is_offset && self.state.paused().is_some(),
        };
        if !is_cancelled {
            let spec = Spec::from_bytes(&self.state.job(claim.job).expect("a job").spec).unwrap();
            if spec.disabled && !self.claimed[&run.group].disabled {
                return self.turns.hold_released(claim.job, run, self.turn_of[&run.group]);
            }
            let skipped =
                self.admit_as(&Claim { targets: vec![run.node], ..claim }, &spec, run.group, wall);
            if skipped == 0 {
                assert!(self.state.open_run(run).is_some(), "{run} is admitted");
                return;
            }
        }
        assert_eq!(self.state.open_run(run), None, "{run} is not admitted");
        self.ended.entry(run).or_insert(Ending::decided(
            FinalState::Skipped,
            Reason::Overlap,
            wall,
        ));
    }

    /// Checks which runs still stand aside after `record`.
    pub(super) fn check_waiting(&mut self, record: &Record, wall: Wall) {
        let cancels = matches!(record, Record::Operation(operation) if operation.pauses())
            && !self.state.paused().is_some_and(Paused::defers);
        for (&run, Waiting { claim, queue, start }) in &self.starts.waiting {
            let job = self.state.job(claim.job);
            let is_off = |job: &Job| *queue == Queue::Offset && (cancels || job.facts.disabled);
            if job.is_none_or(is_off) && !self.ended.contains_key(&run) {
                self.counts.cancelled += 1;
                let is_overdue = start.second() < wall.second();
                let end = if is_overdue { FinalState::Missed } else { FinalState::Skipped };
                self.ended.insert(run, Ending::decided(end, Reason::Suspended, wall));
            }
        }
        for ended in self.state.ended() {
            if ended.ending.parent_result() == Some(ParentResult::Idle) {
                self.failures.was_idle(ended.execution.id());
                self.ended.insert(ended.execution.id(), ended.ending);
            }
            // The simulation of steps checks when a roll stops, and what a new parent takes over.
            let is_taken_over = ended.ending.parent_result() == Some(ParentResult::Missed)
                && self.starts.waiting.contains_key(&ended.execution.id())
                && self.state.job(ended.job).is_some_and(|job| {
                    let mut former = self.specs_of(ended.execution.id());
                    former.any(|spec| spec.parent_job != job.timing.parent)
                });
            if is_taken_over || ended.ending.reason == Some(Reason::Hindered(Hindrance::Stopped)) {
                self.ended.insert(ended.execution.id(), ended.ending);
            }
        }
        self.starts.waiting.retain(|run, _| !self.ended.contains_key(run));
        let mut told = Vec::new();
        for (run, _) in self.state.open_runs() {
            if let Some(queue @ (Queue::Offset | Queue::Parent | Queue::Turn)) =
                self.state.queue_of(run)
            {
                told.push((run, queue));
            }
        }
        let waiting = Vec::from_iter(self.starts.waiting.iter().map(|(&run, it)| (run, it.queue)));
        assert_eq!(waiting, told, "runs wait for their offset, their parent or their turn");
    }
}

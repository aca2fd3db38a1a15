//! Checks which runs may start, must wait, or are skipped.

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::{Concurrency, Spec};
use bellwether_scheduler::store::{
    Claim, Ending, FinalState, FireTrigger, Job, Origin, Queue, Reason, StateChange,
};

use super::Oracle;
use super::chains::Signal;
use super::due_times::time_of_at;
use crate::tests::launcher::Launchers;
use crate::tests::turns::{Admission, Turn};

impl Oracle {
    /// Whether `run` waited in any queue before this record.
    pub(super) fn was_queued(&self, run: RunId) -> bool {
        self.turns.is_queued(run)
            || self.slots.was_waiting(run)
            || self.were_waiting.contains(&run)
            || self.starts.waiting.contains_key(&run)
    }

    /// Whether `run` may start: it is the first attempt of its target or follows a failed one, and
    /// it is not queued.
    pub(crate) fn has_begun(&self, run: RunId) -> bool {
        let is_first = run.attempt == 1 || self.retried.values().any(|&next| next == run);
        is_first
            && !self.starts.waiting.contains_key(&run)
            && !self.turns.is_queued(run)
            && !self.slots.is_waiting(run)
    }

    /// Checks that only the rerun of a user ends a retry that waits, and only one of its due time.
    pub(super) fn replace_retries(&mut self, claim: &Claim, (index, wall): (Index, Wall)) {
        if claim.trigger != FireTrigger::Rerun {
            return;
        }
        let mut has_replaced = false;
        for ended in self.state.ended().iter().filter(|it| it.execution.run.is_retry()) {
            let run = ended.execution.id();
            let has_waited =
                self.were_waiting.contains(&run) || self.turns.held(claim.job).contains(&run);
            assert!(has_waited && !claim.is_node_catchup(), "{run} is ended");
            assert_eq!(Some(ended.execution.due_second()), claim.due, "{run} is ended");
            self.ended.insert(run, ended.ending);
            if let Some(failed) = self.attempt_before(run) {
                self.failures.retry_replaced(failed, index);
            }
            has_replaced = true;
        }
        if has_replaced {
            self.settle_turns(claim.job, wall);
        }
    }

    /// When a run that was queued could start.
    pub(crate) fn left_queue(&self, run: RunId) -> Option<Wall> {
        self.slots.granted(run).or(self.turns.started(run)).or(self.offset_start(run))
    }

    /// Checks what becomes of the runs of a new fire.
    pub(super) fn begin_fire(&mut self, claim: &Claim, origin: Option<&Origin>, wall: Wall) {
        let index = self.state.applied();
        let turn = match (origin, claim.trigger) {
            (Some(origin), _) => self.turn_after(claim, origin),
            (None, FireTrigger::Rerun) if claim.is_node_catchup() => Turn::OfNode,
            (None, FireTrigger::Rerun) => Turn::Rerun,
            (None, FireTrigger::Catchup) => Turn::CaughtUp,
            (None, _) if claim.inputs.is_other_work => Turn::Other,
            (None, _) => Turn::Ordinary,
        };
        self.turn_of.insert(index, turn);
        let mut starting = Claim { targets: Vec::new(), ..claim.clone() };
        for &node in &claim.targets {
            let run = RunId { group: index, node, attempt: 1 };
            let spec = &self.claimed[&index];
            match origin.map_or(Signal::Start, |origin| self.signal(spec, origin, node)) {
                Signal::Wait => self.set_aside(claim, node, Queue::Parent, wall),
                Signal::Stop => assert_eq!(self.state.open_run(run), None, "{run} is stopped"),
                Signal::Start if spec.rolling == 0 => starting.targets.push(node),
                // The simulation of steps checks which rolls are refused.
                Signal::Start if self.state.open_run(run).is_none() => {}
                Signal::Start => self.set_aside(claim, node, Queue::Turn, wall),
            }
        }
        if !starting.targets.is_empty() && !self.await_offsets(claim, (index, wall)) {
            self.admit(&starting, (index, wall));
        }
        // `admit` has checked that a claim without runs was to be skipped.
        let job = self.state.job(claim.job).expect("it was claimed");
        let has_runs = job.executions().any(|execution| execution.group == index);
        if has_runs && claim.due.is_some() && claim.trigger != FireTrigger::Rerun {
            let spec = &self.claimed[&index];
            self.one_offs.extend(time_of_at(spec).map(|at| (spec.name.clone(), at)));
        }
    }

    /// Checks which runs of a new fire may start, wait or are skipped.
    fn admit(&mut self, claim: &Claim, (index, wall): (Index, Wall)) {
        let spec = self.claimed[&index].clone();
        let skipped = self.admit_as(claim, &spec, index, wall);
        let open = self.state.fire(claim.job, index).into_iter().flat_map(|fire| fire.open_runs());
        let open = open.filter(|run| claim.targets.contains(&run.node)).count();
        let what = "overlapping runs are skipped as the job says";
        assert_eq!(open, claim.targets.len() - skipped, "{}: {what}", spec.name);
    }

    /// Admits the targets of `claim` to the fire `index` by the rules of `spec`. Returns how many
    /// of them are not to run.
    pub(super) fn admit_as(
        &mut self,
        claim: &Claim,
        spec: &Spec,
        index: Index,
        wall: Wall,
    ) -> usize {
        let count = claim.targets.len();
        let mut claim = claim.clone();
        for node in claim.targets.extract_if(.., |node| self.state.is_drained(*node)) {
            let run = RunId { group: index, node, attempt: 1 };
            assert_eq!(self.state.open_run(run), None, "a drained node gets nothing new");
            self.ended.insert(run, Ending::decided(FinalState::Missed, Reason::Drained, wall));
        }
        let owes = |run| self.owed.contains_key(&run);
        let waits = |run| self.slots.was_waiting(run) || self.were_waiting.contains(&run);
        let mut predecessor_runs = Vec::new();
        if spec.concurrency != Concurrency::Allow {
            for (run, _) in self.state.open_runs().filter(|(_, job)| *job != claim.job) {
                let Some(other) = self.claimed.get(&run.group) else { continue };
                // The job of a file ends in the name of its node, which may have been renamed.
                let stem = other.name.rsplit_once('.').map(|(stem, _)| stem);
                let node = self.state.member(run.node).map(|member| &member.name);
                let renamed = stem.zip(node).map(|(stem, node)| format!("{stem}.{node}"));
                if other.name == spec.name || renamed.is_some_and(|name| name == spec.name) {
                    predecessor_runs.push(run);
                }
            }
        }
        let keeps_runs = claim.parent.is_some() || spec.runs_on_each() && count > 1;
        let is_folded = !claim.trigger.is_requested() && !keeps_runs;
        let is_broken = |node: &NodeId| self.state.is_stuck(*node) || self.state.has_stopped(*node);
        self.turns.broken = claim.targets.iter().copied().filter(is_broken).collect();
        let admission = self.turns.claim(
            (&claim, index, wall),
            (spec, self.turn_of[&index]),
            (&predecessor_runs, is_folded),
            &owes,
            &waits,
        );
        let Admission { skipped, dropped, given_up, replaced } = admission;
        for run in dropped {
            let ending = Ending::decided(FinalState::Skipped, Reason::Overlap, wall);
            self.ended.insert(run, ending);
            self.note_result(claim.job, run, &ending);
        }
        self.owed.retain(|run, _| !given_up.contains(run));
        self.counts.replaced += replaced.len() as u64;
        for run in replaced {
            assert!(self.state.is_to_end(run), "{run} is to be replaced by {index}");
            self.killed.insert(run);
        }
        count - claim.targets.len() + skipped
    }

    /// Checks that a run moves only without a process, and only if its job may choose its nodes.
    pub(super) fn move_run(&mut self, from: RunId, to: RunId, launchers: &dyn Launchers) {
        self.counts.moves += 1;
        let has_started = launchers.launcher_of(from.node).started.contains_key(&from);
        assert!(!has_started, "{from} is moved and started");
        assert!(!self.claimed[&from.group].runs_on_each(), "{from} leaves its node");
        assert!(!self.ended.contains_key(&from) && !self.killed.contains(&from), "{from} is over");
        assert!(!self.ended.contains_key(&to), "{to} is made twice");
        self.failures.moved(from, to);
        self.moved.insert(from);
        self.moved.remove(&to);
        for next in self.retried.values_mut().filter(|next| **next == from) {
            *next = to;
        }
        if let Some((_, targets)) = self.fires.get_mut(&from.group)
            && from.attempt == 1
        {
            targets.retain(|&node| node != from.node);
            targets.push(to.node);
        }
        let waiting = self.starts.waiting.remove(&from);
        self.starts.waiting.extend(waiting.map(|waiting| (to, waiting)));
        let released = self.starts.released.remove(&from);
        self.starts.released.extend(released.map(|start| (to, start)));
        self.edits.rename(from, to);
        self.turns.rename(from, to);
        self.slots.rename(from, to);
    }

    /// Checks which runs are queued after a record.
    pub(super) fn take_turns(&mut self, change: &StateChange, wall: Wall) {
        let jobs: Vec<JobId> = match *change {
            StateChange::Claimed(job, _)
            | StateChange::Ended(job, _)
            | StateChange::Completed(job, ..)
            | StateChange::Retried(job, _)
            | StateChange::Moved(job, ..)
            | StateChange::Released(job, _)
            | StateChange::Killed(job, _)
            | StateChange::JobPut(job)
            | StateChange::JobDeleted(job) => vec![job],
            StateChange::Members | StateChange::Restored(_) => self.turns.jobs(),
            _ => return,
        };
        for id in jobs {
            self.settle_turns(id, wall);
            let job = self.state.job_or_deleted(id);
            let open = job.into_iter().flat_map(Job::open_runs);
            let is_queued = |&run: &RunId| self.state.queue_of(run) == Some(Queue::Job);
            let queued: Vec<RunId> = open.filter(is_queued).collect();
            assert_eq!(queued, self.turns.queued(id), "{id}: runs wait for earlier ones only");
            let open = job.into_iter().flat_map(Job::open_runs);
            let held =
                Vec::from_iter(open.filter(|&it| self.state.queue_of(it) == Some(Queue::Held)));
            assert_eq!(held, self.turns.held(id), "{id}: runs are held while it is disabled");
            self.counts.queued += match change {
                StateChange::Claimed(_, group) => {
                    queued.iter().filter(|run| run.group == *group).count() as u64
                }
                _ => 0,
            };
        }
    }

    pub(super) fn settle_turns(&mut self, id: JobId, wall: Wall) {
        let spec = self.state.job(id).map(|job| Spec::from_bytes(&job.spec).unwrap());
        let newest = |mut run: RunId| {
            while let Some(&next) = self.retried.get(&run) {
                run = next;
            }
            let is_over = self.ended.contains_key(&run) && !self.owed.contains_key(&run);
            (!is_over).then_some(run)
        };
        let waits = |run| self.slots.was_waiting(run) || self.were_waiting.contains(&run);
        // `releases` checks that no run is started without its release.
        let is_unreleased = |run| self.state.is_queued(run);
        let mut ended = self.turns.hold(id, spec.as_ref(), &newest, &is_unreleased, wall);
        ended.extend(self.turns.settle(id, spec.as_ref(), &newest, &waits, wall));
        for run in ended {
            let ending = Ending::decided(FinalState::Skipped, Reason::Overlap, wall);
            self.ended.insert(run, ending);
        }
    }
}

//! Releases a run when its offset has passed, or when it is ready. Limits how long a run waits for
//! the run that it replaces, for its lock, for the enabling of its job, or for a slot at its
//! receiver.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{JobId, RunId};
use bellwether_base::time::{Mono, Now};

use super::{Dispatch, ORDERS_PER_TURN, find};
use crate::run::{launch, rules};
use crate::store::{Ending, FinalState, Finished, LockMiss, Queue, Reason, Record, State};

/// The times at which queued runs are released or given up. A wait may last days, so the deadline
/// of a run is removed when it leaves its queue.
#[derive(Debug, Default)]
pub(super) struct QueueDeadlines {
    of_runs: BTreeMap<RunId, Mono>,
    in_order: BTreeSet<(Mono, RunId)>,
}

impl QueueDeadlines {
    pub(super) fn next_deadline(&self) -> Option<Mono> {
        self.in_order.first().map(|&(at, _)| at)
    }

    /// Gives up no run before `until`. Releases still come in time.
    pub(super) fn extend_to(&mut self, state: &State, until: Mono) {
        let early: Vec<_> =
            self.in_order.iter().take_while(|(at, _)| *at < until).copied().collect();
        for (_, run) in early {
            if !matches!(state.queue_of(run), Some(Queue::Offset | Queue::Parent | Queue::Turn)) {
                self.set(run, Some(until));
            }
        }
    }

    fn pop_due(&mut self, now: Mono) -> Option<RunId> {
        let &(_, run) = self.in_order.first().filter(|(at, _)| *at <= now)?;
        self.set(run, None);
        Some(run)
    }

    pub(super) fn set(&mut self, run: RunId, deadline: Option<Mono>) {
        if let Some(before) = self.of_runs.remove(&run) {
            self.in_order.remove(&(before, run));
        }
        self.of_runs.extend(deadline.map(|at| (run, at)));
        self.in_order.extend(deadline.map(|at| (at, run)));
    }
}

impl Dispatch {
    /// Sets the deadline of `run` for the queue that it is in, or removes it.
    pub(super) fn limit_wait(&mut self, state: &State, job: JobId, run: RunId, now: Now) {
        // The wait of a call has a limit of its own, which ends with its slot.
        if self.receivers.slot(run).is_some() {
            return;
        }
        let fire = state.fire(job, run.group);
        let left = fire.and_then(|fire| launch::queue_time_left(fire, fire.run(run)?, now.wall));
        self.queued.set(run, left.map(|left| now.mono + left));
    }

    /// Must be called after the clock was set or the machine slept. An offset is a time of the
    /// clock, so a later due time would otherwise overtake the run that still waits for it.
    pub fn clock_jumped(&mut self, state: &State, now: Now) {
        let waiting: Vec<_> = self.queued.in_order.iter().copied().collect();
        for (deadline, run) in waiting {
            if state.queue_of(run) == Some(Queue::Offset)
                && let Some((fire, stored)) = find(state, run)
                && let Some(left) = launch::queue_time_left(fire, stored, now.wall)
            {
                self.queued.set(run, Some(deadline.min(now.mono + left)));
            }
        }
    }

    /// Follows the runs that the last applied record has moved into a queue or out of one.
    pub(super) fn update_waits(&mut self, state: &State, now: Now) {
        for ended in state.ended() {
            let run = ended.execution.id();
            if ended.ending.end == FinalState::Succeeded {
                let took = Duration::from_millis(ended.ending.duration_ms);
                self.receivers.note_success(run, took, now.mono);
            }
            // Many kinds of records end a run that waits for its release.
            if self.runs.contains_key(&(run.node, run)) && state.lost_run(run).is_none() {
                self.forget(run);
            }
            self.receivers.remove(run);
            self.forget_move(run);
            self.files.forget(run);
        }
        for &(_, run) in state.enqueued().iter().filter(|(_, run)| state.is_queued(*run)) {
            // An edit has changed what it waits for. It is tracked anew when it leaves its queue.
            self.untrack(run);
            self.untracked_waiting.remove(&run);
            self.receivers.remove(run);
        }
        let ended = state.ended().iter().map(|run| (run.job, run.execution.id()));
        for (job, run) in state.enqueued().iter().chain(state.dequeued()).copied().chain(ended) {
            self.limit_wait(state, job, run, now);
        }
        for &(job, run) in state.enqueued() {
            // The lock of another node may be free.
            if let Some(node) = self.better_node(state, job, run, now) {
                self.leave(state, run, node);
            }
        }
    }

    /// Releases the runs whose time has come, and ends those that have waited too long.
    pub(super) fn end_late_waits(&mut self, state: &State, now: Now) {
        while self.tasks.len() < ORDERS_PER_TURN {
            let Some(run) = self.queued.pop_due(now.mono) else { return };
            if self.awaits_slot(run) || !rules::slot_ends_wait() {
                self.miss_slot(run, now);
                continue;
            }
            let ending = match state.queue_of(run) {
                Some(Queue::Offset | Queue::Parent | Queue::Turn) => {
                    self.append(Record::Release(run));
                    continue;
                }
                Some(Queue::Job) => state.refusal(state.why_unreplaced(run), now.wall),
                Some(Queue::Lock) => {
                    Ending::decided(FinalState::Missed, Reason::Lock(LockMiss::Timeout), now.wall)
                }
                Some(Queue::Held) => {
                    Ending::decided(FinalState::Missed, Reason::Suspended, now.wall)
                }
                Some(Queue::Start) | None => continue,
            };
            // The run may leave the queue before this record, which then has no effect.
            self.append(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        }
    }
}

//! Orders the runs of claimed fires: at once, or if they are queued, when their turn has come. The
//! state decides that with the record that ends the run before them.

use std::time::Duration;

use bellwether_base::ident::{JobId, RunId};
use bellwether_base::time::{Mono, Now};

use super::{Dispatch, DispatchTask, ORDERS_PER_TURN, RunContact, Tracked};
use crate::job::SpecReader;
use crate::run::session::{Order, SessionBody};
use crate::run::{launch, rules};
use crate::schedule::Scheduler;
use crate::store::{FinalState, Fire, Overlap, Queue, Reason, RunState, State};

/// Whether runs have been queued behind other runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Waited {
    No,
    ForOthers,
}

impl Dispatch {
    /// Orders the open runs of the fire that the last applied record has claimed.
    pub(super) fn claimed(&mut self, state: &State, scheduler: &Scheduler, job: JobId, now: Now) {
        let Some(fire) = state.fire(job, state.applied()) else { return };
        let runs = fire.started_runs().take(rules::targets_ordered()).collect();
        self.start(state, scheduler, (job, fire), runs, Waited::No, now);
        for run in fire.runs_in(Queue::Offset) {
            self.limit_wait(state, job, run, now);
        }
        self.replace(state, job, fire.runs_in(Queue::Job), now);
    }

    /// Orders `run`, whose offset has passed, unless it must wait for others.
    pub(super) fn released(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        job: JobId,
        run: RunId,
        now: Now,
    ) {
        if let Some(fire) = state.fire(job, run.group)
            && fire.run(run).is_some_and(|run| run.state == RunState::Open)
        {
            self.start(state, scheduler, (job, fire), vec![run], Waited::No, now);
        }
        self.replace(state, job, [run], now);
    }

    /// Ends the runs of `job` that its newly `admitted` runs replace, if they do.
    fn replace(
        &mut self,
        state: &State,
        job: JobId,
        admitted: impl IntoIterator<Item = RunId>,
        now: Now,
    ) {
        let Some(job) = state.job(job).filter(|job| job.facts.overlap == Overlap::Replace) else {
            return;
        };
        self.retries.forget_cancelled(state, job.id);
        for run in admitted {
            self.limit_wait(state, job.id, run, now);
        }
        for run in job.open_runs().filter(|&run| state.is_to_end(run)) {
            self.killed(run, now);
        }
    }

    /// Repeats the order of `run`, whose process is alive, if it has a timeout and its node may
    /// have forgotten that in a restart. The node needs it if the launcher was killed. The deadline
    /// of this order has always passed, so it can't start anything.
    pub(super) fn repeat_order(&mut self, state: &State, job: JobId, run: RunId) {
        let tracked = self.runs.get_mut(&(run.node, run)).filter(|tracked| !tracked.is_ordered);
        let Some(tracked) = tracked else { return };
        tracked.is_ordered = true;
        let has_timeout = |fire: &&Fire| !SpecReader::new(&fire.spec).timeout().is_default();
        let spec = state.fire(job, run.group).filter(has_timeout).and_then(launch::claimed_spec);
        let spawn = spec.and_then(|spec| launch::spawn_order(state, job, run, &spec));
        if let Some(spawn) = spawn.filter(|spawn| launch::can_be_read(state, spawn)) {
            let order = Order { epoch: self.epoch, deadline: Mono(0), spawn };
            let message = SessionBody::Order(Box::new(order));
            self.tasks.push_back(DispatchTask::Send(run.node, message));
        }
    }

    /// Orders these runs of a fire, which are new or were queued until now.
    fn start(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        (job, fire): (JobId, &Fire),
        runs: Vec<RunId>,
        waited: Waited,
        now: Now,
    ) {
        if runs.is_empty() {
            return;
        }
        // The definition is read once for all targets, because reading it takes most of the time of
        // a fire.
        let spec = launch::claimed_spec(fire);
        let manual = fire.is_requested();
        // The offsets may have passed while there was no leader, or while its disk was full.
        let is_inherited = fire.group <= self.inherited.max(self.held_up)
            && spec.as_ref().is_some_and(|it| it.spread.is_some());
        for run in runs {
            // One record can both create a run and take it from a queue.
            if self.runs.contains_key(&(run.node, run)) {
                continue;
            }
            let Some(kept) = fire.run(run) else { continue };
            let left = if is_inherited || state.applied() <= self.held_up {
                launch::late_time_left(state, scheduler, job, run, now.wall)
            } else {
                let left = |spec| launch::run_time_left(fire, kept, spec, now.wall);
                spec.as_ref().map_or(Duration::ZERO, left)
            };
            let has_waited_for_lock =
                waited == Waited::ForOthers && spec.as_ref().is_some_and(|it| !it.lock.is_empty());
            let not_before = now.mono + launch::wait_left(kept, now.wall);
            let mut tracked = Tracked::new(RunContact::Unsent, manual, not_before, now.mono + left);
            // Each waiter on a failed or unable node would otherwise keep the lock for its start
            // deadline.
            if has_waited_for_lock {
                tracked.deadline = now.mono + left.saturating_sub(self.unable_for(run.node, now));
                let left = left.saturating_sub(self.silent_for(run.node, now));
                tracked.session_deadline = Some(now.mono + left);
            }
            let waits_until = tracked.waits_until();
            self.track(run, tracked);
            if self.try_move(state, job, run, now) {
                // Its move may have been decided while it was queued.
                self.note(run, RunContact::Concluding);
            } else if self.tasks.len() >= ORDERS_PER_TURN || now.mono < not_before {
                self.checks.arm(not_before, run);
            } else if self.sessions.contains(&run.node) {
                self.order(state, job, run, spec.as_ref(), now);
            } else if rules::run_waits_for_session() {
                self.checks.arm(waits_until, run);
            } else {
                self.decide(run, FinalState::Missed, Reason::Unreachable, now);
            }
        }
    }

    /// Orders the runs that the last applied record has taken from a queue.
    pub(super) fn start_queued(&mut self, state: &State, scheduler: &Scheduler, now: Now) {
        for of_fire in state.dequeued().chunk_by(|(_, run), (_, next)| run.group == next.group) {
            let Some(&(job, RunId { group, .. })) = of_fire.first() else { continue };
            let Some(fire) = state.fire(job, group) else { continue };
            // The same record may have ended some of them.
            let runs = of_fire.iter().map(|&(_, run)| run);
            let is_started =
                |run: &RunId| fire.run(*run).is_some_and(|run| run.state == RunState::Open);
            let runs = runs.filter(is_started).collect();
            self.start(state, scheduler, (job, fire), runs, Waited::ForOthers, now);
        }
    }
}

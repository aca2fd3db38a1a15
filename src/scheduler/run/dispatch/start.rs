//! Orders the runs of claimed fires: at once, or if they are queued, when their turn has come. The
//! state decides that with the record that ends the run before them.

use std::time::Duration;

use bellwether_base::ident::{JobId, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_job::SpecReader;

use super::advance::UNABLE_BEFORE;
use super::{Dispatch, DispatchTask, ORDERS_PER_TURN, Phase, StartWindow, Tracked};
use crate::run::session::{Order, SessionBody};
use crate::run::{launch, rules};
use crate::schedule::{Scheduler, gives_way};
use crate::store::{Fire, FireTrigger, Overlap, Queue, State};

/// Runs of one fire that are to be ordered.
struct FireRuns<'a> {
    job: JobId,
    fire: &'a Fire,
    runs: Vec<RunId>,
    /// Whether they have been queued behind other runs.
    was_queued: bool,
}

impl Dispatch {
    /// Orders the open runs of the fire that the last applied record has claimed.
    pub(super) fn claimed(&mut self, state: &State, scheduler: &Scheduler, job: JobId, now: Now) {
        let Some(fire) = state.fire(job, state.applied()) else { return };
        for run in fire.open_runs() {
            self.note_if_unchecked(state, job, run);
        }
        let runs = fire.admitted_runs().take(rules::targets_ordered()).collect();
        self.start(state, scheduler, FireRuns { job, fire, runs, was_queued: false }, now);
        for run in fire.runs_in(Queue::Offset) {
            self.limit_wait(state, job, run, now);
        }
        self.replace(state, job, fire.runs_in(Queue::Job), now);
    }

    /// Orders `run`, which was just released, unless it must wait for others.
    pub(super) fn released(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        job: JobId,
        run: RunId,
        now: Now,
    ) {
        if self.runs.contains_key(&(run.node, run)) {
            // It has waited for nothing but this release.
            return;
        }
        if let Some(fire) = state.fire(job, run.group)
            && is_admitted(fire, run)
        {
            let batch = FireRuns { job, fire, runs: vec![run], was_queued: false };
            self.start(state, scheduler, batch, now);
        }
        // An unpause or an edit may have set the timer for this release again.
        self.limit_wait(state, job, run, now);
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
        let Some(job) = state.job(job) else { return };
        if job.facts.overlap != Overlap::Replace {
            return;
        }
        for run in admitted {
            self.limit_wait(state, job.id, run, now);
        }
        for run in job.open_runs().filter(|&run| state.is_to_end(run)) {
            self.killed(state, run, now);
        }
    }

    /// Repeats the order of `run`, whose process is alive, if it has a timeout and its node may
    /// have forgotten that in a restart. The node needs it if the launcher was killed. The deadline
    /// of this order has always passed, so it can't start anything.
    pub(super) fn repeat_order(&mut self, state: &State, job: JobId, run: RunId) {
        let Some(tracked) = self.runs.get_mut(&(run.node, run)) else { return };
        let Phase::Sent(delivery) = &mut tracked.phase else { return };
        if delivery.is_ordered {
            return;
        }
        delivery.is_ordered = true;
        let Some(fire) = state.fire(job, run.group) else { return };
        if SpecReader::new(fire.spec_of(run)).timeout().is_default() {
            return;
        }
        let Some(spec) = launch::run_spec(fire, run) else { return };
        let Some(spawn) = launch::spawn_order(state, job, run, &spec) else { return };
        let order = Order { epoch: self.epoch, deadline: Mono(0), spawn };
        let message = SessionBody::Order(Box::new(order));
        self.tasks.push_back(DispatchTask::Send(run.node, message));
    }

    /// Orders these runs of a fire, which are new or were queued until now.
    fn start(&mut self, state: &State, scheduler: &Scheduler, batch: FireRuns<'_>, now: Now) {
        let FireRuns { job, fire, mut runs, was_queued } = batch;
        // A record can both create a run and take it from a queue, or release a tracked one.
        runs.retain(|&run| !self.runs.contains_key(&(run.node, run)));
        for run in runs {
            let Some(stored) = fire.run(run) else { continue };
            let spec = self.last_spec.of(fire, run);
            let has_spread = spec.as_ref().is_some_and(|spec| spec.spread.is_some());
            let has_lock = spec.as_ref().is_some_and(|spec| !spec.lock.is_empty());
            // The offsets may have passed while there was no leader, or while its disk was full.
            let is_inherited = has_spread && fire.group <= self.inherited.max(self.held_up);
            let may_be_late = is_inherited || state.applied() <= self.held_up;
            let time_left = if may_be_late {
                launch::late_time_left(state, scheduler, job, run, now.wall)
            } else if let Some(spec) = &spec {
                launch::run_time_left(fire, stored, spec, now.wall)
            } else {
                Duration::ZERO
            };
            let not_before = now.mono + launch::backoff_left(fire, stored, now.wall);
            let deadline = now.mono + time_left;
            let mut window = StartWindow::new(not_before, deadline);
            // Each waiter on a failed or unable node would otherwise keep the lock for its start
            // deadline.
            if was_queued && has_lock {
                let unable_for = self.nodes.get(run.node).unable_for(now);
                let silent_for = self.silent_for(run.node, now);
                if unable_for >= UNABLE_BEFORE {
                    window.deadline = now.mono + time_left.saturating_sub(unable_for);
                    window.able_deadline = Some(deadline);
                }
                window.session_deadline = Some(now.mono + time_left.saturating_sub(silent_for));
            }
            let is_postponed = self.tasks.len() >= ORDERS_PER_TURN;
            let is_waiting = is_postponed || stored.awaits_release();
            let phase = if is_waiting { Phase::Unsent } else { Phase::Admitted };
            self.track(state, run, Tracked::new(phase, fire.is_requested(), window), now);
            if is_postponed {
                self.checks.arm(not_before, run);
            } else {
                self.advance(state, run, now);
            }
        }
    }

    /// Whether `run` has waited for its node so long that the run of a newer due time, which waits
    /// too, takes its place.
    pub(super) fn is_overtaken(&self, state: &State, run: RunId, now: Now) -> bool {
        let Some(job) = state.open_run(run).and_then(|id| state.job(id)) else { return false };
        let Some(own) = job.execution(run) else { return false };
        let catchup = SpecReader::new(&job.spec).catchup().get();
        if own.trigger != FireTrigger::Schedule
            || own.run.is_retry()
            || !gives_way(catchup, own.recorded_start().second(), now.wall.second())
        {
            return false;
        }
        job.open_fires().any(|fire| {
            fire.group > run.group
                && fire.trigger == FireTrigger::Schedule
                && self.phase(RunId { group: fire.group, ..run }).is_unsent()
        })
    }

    /// Orders the runs that the last applied record has taken from a queue.
    pub(super) fn start_queued(&mut self, state: &State, scheduler: &Scheduler, now: Now) {
        for of_fire in state.dequeued().chunk_by(|(_, run), (_, next)| run.group == next.group) {
            let Some(&(job, RunId { group, .. })) = of_fire.first() else { continue };
            let Some(fire) = state.fire(job, group) else { continue };
            // The same record may have ended some of them.
            let runs =
                of_fire.iter().map(|&(_, run)| run).filter(|&run| is_admitted(fire, run)).collect();
            self.start(state, scheduler, FireRuns { job, fire, runs, was_queued: true }, now);
        }
    }
}

fn is_admitted(fire: &Fire, run: RunId) -> bool {
    fire.run(run).is_some_and(|run| run.state.is_admitted())
}

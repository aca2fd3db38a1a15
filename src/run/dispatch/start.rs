//! Orders the runs of claimed fires: at once, or if they are queued, when their turn has come. The
//! state decides that with the record that ends the run before them.

use super::{Dispatch, DispatchTask, ORDERS_PER_TURN, RunContact, Tracked};
use crate::ident::{JobId, RunId};
use crate::job::format::canonical::peek;
use crate::run::session::{Order, SessionBody};
use crate::run::{launch, rules};
use crate::schedule::Scheduler;
use crate::store::{
    Ending, FinalState, Finished, Fire, FireTrigger, Job, Overlap, Reason, Record, RunState, State,
};
use crate::time::{Mono, Now};

impl Dispatch {
    /// Orders the open runs of the fire that the last applied record has claimed.
    pub(super) fn claimed(&mut self, state: &State, scheduler: &Scheduler, job: JobId, now: Now) {
        let Some(fire) = state.fire(job, state.applied()) else { return };
        let runs = fire.started_runs().take(rules::targets_ordered()).collect();
        self.start(state, scheduler, job, fire, runs, now);
        if state.job(job).is_some_and(|job| job.facts.overlap == Overlap::Replace) {
            self.retries.forget_cancelled(state, job);
            fire.queued_runs().for_each(|run| self.limit_wait(state, job, run, now));
            let replaced: Vec<RunId> = state
                .job(job)
                .into_iter()
                .flat_map(Job::open_runs)
                .filter(|&run| state.is_to_end(run))
                .collect();
            replaced.into_iter().for_each(|run| self.killed(run, now));
        }
    }

    /// Repeats the order of `run`, whose process is alive, if it has a timeout and its node may
    /// have forgotten that in a restart. The node needs it if the launcher was killed. The deadline
    /// of this order has always passed, so it can't start anything.
    pub(super) fn repeat_order(&mut self, state: &State, job: JobId, run: RunId) {
        let tracked = self.runs.get_mut(&(run.node, run)).filter(|tracked| !tracked.is_ordered);
        let Some(tracked) = tracked else { return };
        tracked.is_ordered = true;
        let has_timeout = |fire: &&Fire| peek(&fire.spec, ["timeout"]) != [b"\"\""];
        let spec = state.fire(job, run.group).filter(has_timeout).and_then(launch::claimed_spec);
        let spawn = spec.and_then(|spec| launch::spawn_order(state, job, run, &spec));
        if let Some(spawn) = spawn.filter(|spawn| launch::can_be_read(state, spawn)) {
            let order = Order { epoch: self.epoch, deadline: Mono(0), spawn };
            let message = SessionBody::Order(Box::new(order));
            self.tasks.push_back(DispatchTask::Send(run.node, message));
        }
    }

    /// Limits the time for which a queued run may wait for the end of the run that it replaces.
    pub(super) fn limit_wait(&mut self, state: &State, job: JobId, run: RunId, now: Now) {
        let fire = state.fire(job, run.group);
        if let Some(left) = fire.and_then(|fire| launch::replace_time_left(fire, now.wall)) {
            self.replacing.insert(run, now.mono + left);
            self.checks.arm(now.mono + left, run);
        }
    }

    /// Skips `run` if it has waited too long for the end of the run that it replaces. Returns
    /// whether it is queued.
    pub(super) fn check_wait(&mut self, state: &State, run: RunId, now: Now) -> bool {
        let Some(until) = self.replacing.remove(&run) else { return false };
        if !state.is_queued(run) {
            return false;
        }
        if until <= now.mono {
            // The run may leave the queue before this record, which then has no effect.
            let ending = Ending::decided(FinalState::Skipped, Reason::Overlap, now.wall);
            self.append(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        } else {
            self.replacing.insert(run, until);
            self.checks.arm(until, run);
        }
        true
    }

    /// Orders these runs of a fire, which are new or were queued until now.
    fn start(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        job: JobId,
        fire: &Fire,
        runs: Vec<RunId>,
        now: Now,
    ) {
        let Some(first) = runs.first().and_then(|&run| fire.run(run)) else { return };
        // The definition is read once for all targets, because reading it takes most of the time of
        // a fire.
        let spec = launch::claimed_spec(fire);
        let left = spec.as_ref().map(|spec| launch::run_time_left(fire, first, spec, now.wall));
        let deadline = now.mono + left.unwrap_or_default();
        let manual = fire.trigger == FireTrigger::Manual;
        for run in runs {
            let deadline = if state.applied() <= self.held_up {
                now.mono + launch::late_time_left(state, scheduler, job, run, now.wall)
            } else {
                deadline
            };
            let (contact, not_before) = (RunContact::Unsent, now.mono);
            let is_ordered = false;
            self.track(run, Tracked { contact, manual, not_before, deadline, is_ordered });
            if self.tasks.len() >= ORDERS_PER_TURN {
                self.checks.arm(now.mono, run);
            } else if self.sessions.contains(&run.node) {
                self.order(state, job, run, spec.as_ref(), now);
            } else if rules::run_waits_for_session() {
                self.checks.arm(deadline, run);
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
            self.start(state, scheduler, job, fire, runs.filter(is_started).collect(), now);
        }
    }
}

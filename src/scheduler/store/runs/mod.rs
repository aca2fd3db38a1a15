//! Applies the records that start, retry and end runs, and tells what became of each due time.
//!
//! A due time becomes a *skip*, which has no runs, or a *fire*: one triggering of a job, with a
//! *run* for each attempt on each node. A *claim* is the journal record that decides a fire. The
//! index of that record identifies the fire, and is called its *group*. Read in this order:
//! 1. `fires` has these types. This file applies a claim, the end of a run, and a retry.
//! 2. `admission` decides whether a run starts, waits or is refused; `locks` adds the named locks.
//! 3. `skips` and `history` keep what is over, with a `summary` of 64 bytes for each run.
//! 4. `reader` joins these into `due_times` with outcomes; `verdicts` finds the last result.
//!
//! The rest are special cases: `waiting` holds retries and callbacks back, `yields` cancels retries
//! for a newer run, `edits` adapts waiting runs to a new definition, `offsets` and `turns` delay
//! runs until their `releases`, `hosts` reads a due time that is open on some nodes, `moves` gives
//! a run another node, and `lost` keeps the runs whose node could not be reached.

pub(super) mod admission;
pub(super) mod due_times;
mod edits;
pub(super) mod fires;
pub(super) mod history;
mod hosts;
pub(super) mod locks;
pub(super) mod lost;
mod moves;
mod offsets;
mod reader;
mod releases;
mod skips;
pub(super) mod summary;
mod turns;
pub(super) mod verdicts;
mod waiting;
pub(super) mod yields;

use std::rc::Rc;

use super::compat::follow_ups::FollowUp;
use super::jobs::origins::Origin;
use super::jobs::{Job, JobPast};
use super::record::hindrance::Hindrance;
use super::record::step::FirstDecision;
use super::record::{Claim, Ending, FinalState, Finished, FireTrigger, Reason, Retry};
use super::{State, StateChange, rules};
use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::{Feature, Status};
use fires::{Execution, Fire, FireKind, Killed, Queue, Run, RunState};
use yields::Newcomer;

/// What the end of a fire means for its job.
#[derive(Default)]
struct Closing {
    /// Whether its due time has succeeded, or had nothing to do, on every node.
    is_success: bool,
    /// What the children follow by the rules before [`Feature::Steps`].
    follow_up: Option<FollowUp>,
}

impl Closing {
    fn of(follow_up: Option<FollowUp>) -> Self {
        Self { is_success: follow_up.as_ref().is_some_and(|it| it.is_success), follow_up }
    }
}

impl State {
    /// Applies the claim record at `group`.
    pub(super) fn claim(&mut self, mut claim: Claim, group: Index, wall: Wall) -> StateChange {
        let id = claim.job;
        if !self.claim_applies(&claim) {
            return StateChange::Void(Some(id));
        }
        self.replace_retries(&claim, group, wall);
        let kind = self.kind_of(&claim);
        let mut origin = None;
        if let Some(end) = claim.parent {
            origin = self.origin(id, end).cloned();
            self.chains.decide(id, end);
        }
        self.save_before(id);
        let mut runs = self.runs_aside(&mut claim, origin, wall);
        let mut starting = claim.targets.clone();
        starting.retain(|node| runs.binary_search_by_key(node, |run| run.node).is_err());
        if !starting.is_empty() {
            let newcomer = Newcomer { kind, ..Newcomer::of(claim.trigger, &claim.inputs) };
            self.cancel_retries(id, &newcomer, &starting, group, wall);
            if runs.is_empty()
                && let Some(skip) = self.skip_for_claim(&claim, kind, wall)
            {
                self.skip_claim(&claim, skip, group, wall);
                return StateChange::Skipped(id);
            }
            runs.extend(self.first_attempts(id, kind, &starting, group, wall));
            runs.sort_unstable_by_key(|run| run.node);
        }
        if claim.trigger == FireTrigger::Rerun {
            self.note_rerun(&claim);
        }
        self.note_one_off(id, wall);
        self.add_fire(claim, kind, runs, group, wall);
        StateChange::Claimed(id, group)
    }

    /// The runs of `claim` that do not pass the admission now, because of their parent or their
    /// offset; in order of node. Gives the claim the results of the parent.
    fn runs_aside(&self, claim: &mut Claim, origin: Option<Origin>, wall: Wall) -> Vec<Run> {
        let Some(Origin { nodes, is_missed, mut step, .. }) = origin else {
            return self.offset_runs(claim, wall).unwrap_or_default();
        };
        let mut runs = Vec::new();
        if is_missed {
            let reason = Reason::Hindered(Hindrance::PartialParent);
            let missed = RunState::Ended(Ending::decided(FinalState::Missed, reason, wall));
            runs.extend(claim.targets.iter().map(|&node| Run::new(node, 1, missed)));
        } else if let Some(step) = &mut step
            && let Some(job) = self.job(claim.job)
        {
            runs = self.runs_behind_parent(job, &claim.targets, &nodes, step, wall);
        }
        claim.inputs.step = step.map(Box::new);
        runs
    }

    /// Decides the due time of `claim`, and adds its fire with these `runs` to the history.
    fn add_fire(&mut self, claim: Claim, kind: FireKind, runs: Vec<Run>, group: Index, wall: Wall) {
        let has_outcomes = self.supports(Feature::Outcomes);
        let Some(job) = self.jobs.get_mut(&claim.job) else { unreachable!("the claim applies") };
        if let Some(due) = claim.decides() {
            debug_assert!(due > job.decided_until, "invariant: a due time is decided once");
            job.decided_until = due;
        }
        let fire = Fire {
            group,
            due: claim.due,
            trigger: claim.trigger,
            kind,
            claimed: wall,
            spec: Rc::clone(&job.spec),
            edits: Vec::new(),
            retries: retries_left(job, &claim),
            idempotent: job.facts.ends.is_idempotent(),
            per_node: job.facts.per_node,
            followers: Vec::new(),
            runs,
        };
        for run in fire.open_runs() {
            let other = self.open.insert(run, claim.job);
            assert!(other.is_none(), "invariant: a run is claimed once");
        }
        for execution in fire.executions() {
            self.events.note_if_ended(job.id, &job.name, execution, Vec::new());
        }
        let refused: Vec<Execution> = fire.executions().filter(|it| !it.run.is_open()).collect();
        let keep = usize::from(job.facts.keep);
        let past = job.past_mut();
        past.count_missed(refused.len() as u64);
        let is_roll = fire.is_roll();
        let with_ends = if refused.is_empty() { None } else { Some(fire.clone()) };
        past.history.push(fire);
        past.history.keep_inputs(group, claim.inputs);
        for execution in &refused {
            self.note_attempt(claim.job, execution, wall);
        }
        if let Some(progress) = with_ends.and_then(|fire| self.progress(claim.job, &fire, wall)) {
            self.pass_on(progress, group, wall);
        }
        if is_roll {
            self.give_turns(claim.job, wall);
        }
        if let Some(job) = self.job_mut(claim.job) {
            job.past_mut().history.trim(keep, has_outcomes);
        }
    }

    /// The kind of the fire that `claim` creates, which decides how it waits for other fires.
    pub fn kind_of(&self, claim: &Claim) -> FireKind {
        if claim.trigger == FireTrigger::Rerun && self.step_origin(claim).is_none() {
            return if claim.is_node_catchup() { FireKind::NodeCatchup } else { FireKind::Rerun };
        }
        if !rules::owed_work_waits() {
            return FireKind::Ordinary;
        }
        if claim.inputs.is_other_work && rules::other_work_is_apart() {
            return FireKind::OtherWork;
        }
        if claim.trigger == FireTrigger::Catchup && self.supports(Feature::OwedWork) {
            return FireKind::CaughtUp;
        }
        if let Some(end) = claim.parent
            && let Some(origin) = self.origin(claim.job, end)
        {
            return origin.kind;
        }
        FireKind::Ordinary
    }

    /// The origin of `claim`, if it follows its parent by the rules of [`Feature::Steps`].
    pub(super) fn step_origin(&self, claim: &Claim) -> Option<&Origin> {
        self.origin(claim.job, claim.parent?).filter(|origin| origin.step.is_some())
    }

    /// Remembers that a skipped due time is rerun, if `claim` repeats one.
    fn note_rerun(&mut self, claim: &Claim) {
        let Some(due) = claim.due else { return };
        let Some(repeat) = claim.inputs.repeats() else {
            return self.note_guessed_rerun(claim.job, due);
        };
        if let FirstDecision::Skip(entry) = repeat.original
            && let Some(job) = self.jobs.get_mut(&claim.job)
        {
            job.note_rerun_in(entry, due);
        }
    }

    /// Admits the runs of the job `id` on `targets`, which the record at `group` claims.
    fn first_attempts(
        &mut self,
        id: JobId,
        kind: FireKind,
        targets: &[NodeId],
        group: Index,
        wall: Wall,
    ) -> Vec<Run> {
        if kind.is_current() {
            self.replace_runs(id, group, targets, group, wall);
        }
        let Some(job) = self.job(id) else { unreachable!("the claim applies") };
        let states = self.admission(job, kind, targets, wall);
        let spec = Rc::clone(&job.spec);
        let mut runs = Vec::with_capacity(targets.len());
        for (&node, mut state) in targets.iter().zip(states) {
            if state == RunState::Open {
                state = self.request_lock(id, RunId { group, node, attempt: 1 }, &spec);
            }
            runs.push(Run::new(node, 1, state));
        }
        runs
    }

    /// Applies the end of a run, which the record at `index` reports or causes.
    pub(super) fn finish(&mut self, finished: Finished, index: Index, wall: Wall) -> StateChange {
        let Some(&id) = self.open.get(&finished.run) else {
            return self.finish_lost(&finished, index, wall);
        };
        let Finished { run, mut ending, tail } = finished;
        self.save_before(id);
        self.open.remove(&run);
        self.locks.release(run);
        let Some(job) = self.job_or_deleted(id) else { unreachable!("an open run has a job") };
        ending = self.waive_ending(job, run, ending);
        let name = Rc::clone(&job.name);
        let is_ephemeral = self.job(id).is_some_and(|job| job.facts.ends.is_ephemeral());
        let has_outcomes = self.supports(Feature::Outcomes);
        let is_deleted = self.job(id).is_none();
        let (fire, at) = self.fire_of(id, run);
        if ending.reason == Some(Reason::Unsent) && !is_deleted {
            fire.retries = fire.retries.saturating_add(1);
        }
        assert!(fire.runs[at].is_open(), "invariant: a run ends once");
        // The start of this lost run is unknown, so assume the earliest possible one.
        if has_outcomes && ending.end == FinalState::Lost && ending.started == ending.finished {
            ending.started = fire.execution(&fire.runs[at]).recorded_start().min(ending.finished);
        }
        let version = fire.runs[at].version;
        fire.runs[at] = fire.runs[at].ended(ending, index);
        let owes_retry = fire.owes_retry(&fire.runs[at]);
        let ended = fire.execution(&fire.runs[at]);
        self.events.note_if_ended(id, &name, ended, tail);
        if version != 0
            && let Some(job) = self.job_mut(id)
        {
            job.past_mut().history.keep_version(run, version);
        }
        if ending.is_given_up() {
            self.remember_lost(id, run);
        }
        if owes_retry {
            self.owed.insert(run, id);
        } else {
            self.end_target(id, run, index, wall);
        }
        if is_ephemeral && !self.jobs.contains_key(&id) {
            StateChange::Completed(id, run, name)
        } else {
            StateChange::Ended(id, run)
        }
    }

    /// Counts the outcome of a target whose last attempt, `run`, has ended. Closes the fire if that
    /// was its last unfinished target. An ephemeral job is deleted if its due time has succeeded.
    pub(super) fn end_target(&mut self, id: JobId, run: RunId, index: Index, wall: Wall) {
        let (fire, at) = self.fire_of(id, run);
        let last_attempt = fire.execution(&fire.runs[at]);
        let kind = fire.kind;
        let is_roll = fire.is_roll();
        self.note_attempt(id, &last_attempt, wall);
        if let Some(progress) = self.fire(id, run.group).and_then(|it| self.progress(id, it, wall))
        {
            self.pass_on(progress, index, wall);
        }
        let has_outcomes = self.supports(Feature::Outcomes);
        let is_deleted = !self.jobs.contains_key(&id);
        let Some(job) = self.job_mut(id) else { unreachable!("an open run belongs to a job") };
        let name = Rc::clone(&job.name);
        let past = job.past_mut();
        if let Some(outcome) = last_attempt.run.outcome() {
            let now = if has_outcomes { Some(wall) } else { None };
            past.count(run.group, &outcome, now);
        }
        let mut follow_up = None;
        let mut is_success = false;
        let mut is_last_fire = false;
        if let Some(closed) = past.history.close(run.group) {
            is_last_fire = self.job(id).is_some_and(|job| self.ends_with(job, &closed));
            Closing { is_success, follow_up } = self.keep_closed(id, &closed, index, wall);
            if is_success {
                self.note_one_off_success(id, &closed);
            }
        }
        if is_deleted {
            let has_returned = self.has_returned(id);
            self.drop_if_over(id);
            if !has_returned {
                return;
            }
        } else if is_last_fire && is_success {
            self.audit_completion(&name, &last_attempt);
            self.remove_job(id, false, wall);
            return;
        } else {
            if is_roll {
                self.pass_turn(id, &last_attempt.run, index, wall);
            }
            self.start_queued(id, kind, run.node, wall);
        }
        if let Some(follow_up) = follow_up {
            // A pending fire is identified by the record that ends the parent's fire. One record
            // can end several fires by skipping runs, so these are identified by their claims.
            let end = if follow_up.origin.is_missed { run.group } else { index };
            self.follow(&name, &follow_up, end, index, wall);
        }
    }

    /// Moves `fire`, which is over, to the history.
    fn keep_closed(&mut self, id: JobId, fire: &Fire, index: Index, wall: Wall) -> Closing {
        let schema = self.schema();
        let has_outcomes = Feature::Outcomes.is_in(schema);
        let Some(job) = self.job_or_deleted(id) else { unreachable!("a fire belongs to a job") };
        let keep = usize::from(job.facts.keep);
        let skip = self.skip_for_fire(job, fire, index);
        let has_steps = self.fire_has_steps(job, fire.group);
        // What follows a rerun depends on the earlier runs of its due time. So the follow-up is
        // computed after the rerun is added to the history, and before the history is trimmed.
        let joins_earlier_runs = has_outcomes && fire.is_rerun();
        let mut closing = Closing::default();
        if !has_steps && !joins_earlier_runs {
            closing = Closing::of(self.follow_up_of_fire(job, fire));
        }
        let may_end_incidents = skip.is_none() && !job.incidents().open().is_empty();
        let past = self.past_of(id);
        // Other work does not set the stored status, because its failures are read from the
        // history. A job that keeps no history is the exception.
        if !past.is_other_work(fire.group)
            || (keep == 0 && fire.verdict().is_some_and(Status::is_failure))
        {
            past.judge(fire, has_outcomes);
        }
        past.keep(fire, index, wall, skip, schema);
        if may_end_incidents {
            self.note_successes(id, fire.group, wall);
        }
        if has_steps {
            closing.is_success = self.judge_with_reruns(id, fire);
        } else if joins_earlier_runs && let Some(job) = self.job_or_deleted(id) {
            closing = Closing::of(self.follow_up_of_rerun(job, fire));
        }
        self.past_of(id).history.trim(keep, has_outcomes);
        closing
    }

    /// Returns whether the due time of `fire`, which has just closed, has succeeded. Corrects the
    /// status of the job if a rerun on some node has ended before its original.
    fn judge_with_reruns(&mut self, id: JobId, fire: &Fire) -> bool {
        let newest = self.past_of(id).history.newest_ended();
        if !fire.is_rerun() && (!fire.per_node || newest <= Some(fire.group)) {
            let is_done = fire.results().all(|(_, ending)| ending.is_done());
            return is_done && fire.verdict() == Some(Status::Success);
        }
        let due = self.job_or_deleted(id).and_then(|job| job.ended_due_time_of(fire.group));
        let Some(due) = due else { return false };
        // A rerun that has never started leaves an earlier success standing, but is none itself.
        let adds_nothing = fire.is_rerun() && !fire.results().any(|(_, ending)| ending.is_done());
        let is_success = due.success().is_some() && !adds_nothing;
        if let Some(verdict) = due.verdict()
            && self.past_of(id).judged == fire.group
        {
            self.past_of(id).counts.status = verdict;
        }
        is_success
    }

    fn past_of(&mut self, id: JobId) -> &mut JobPast {
        let Some(job) = self.job_mut(id) else { unreachable!("a fire belongs to a job") };
        job.past_mut()
    }

    /// Marks each run that `node` may have started as lost, because the node is gone. Also cancels
    /// the retries that only this node could make, and its queued runs if the node was removed.
    /// Those that wait for any node stay.
    pub(super) fn lose_runs(&mut self, node: NodeId, why: Reason, index: Index, wall: Wall) {
        let open = self.open.keys().copied().filter(|run| run.node == node);
        let open = open.filter(|&run| !self.awaits_any_node(run));
        let (queued, started): (Vec<_>, Vec<_>) = open.partition(|&run| self.is_queued(run));
        if why == Reason::NodeRemoved {
            self.end_queued(queued, Ending::decided(FinalState::Missed, why, wall), index, wall);
        }
        for run in started {
            let ending = Ending::decided(FinalState::Lost, why, wall);
            self.finish(Finished { run, ending, tail: Vec::new() }, index, wall);
        }
        let mut impossible_retries = Vec::new();
        for (run, id) in self.owed_retries() {
            if run.node == node && self.fire(id, run.group).is_some_and(|fire| fire.per_node) {
                impossible_retries.push((run, id));
            }
        }
        for (run, id) in impossible_retries {
            self.end_retries(id, run, Killed::OnRequest, index, wall);
        }
    }

    /// Creates the next attempt after a failed run, unless that attempt exists or another one
    /// occupies the node.
    pub(super) fn retry(&mut self, retry: Retry, wall: Wall) -> StateChange {
        let Retry { run, node, not_before } = retry;
        let Some(&id) = self.owed.get(&run) else { return StateChange::Void(None) };
        if !self.retry_applies(id, &retry) {
            return StateChange::Void(Some(id));
        }
        self.save_before(id);
        let next = RunId { node, attempt: run.attempt + 1, ..run };
        let (fire, at) = self.fire_of(id, run);
        let Err(position) = fire.position(next) else { unreachable!("the retry applies") };
        fire.runs[at].retried = true;
        let kind = fire.kind;
        let not_before = Some(not_before);
        let held = RunState::Queued(Queue::Held);
        fire.runs.insert(position, Run { not_before, ..Run::new(node, next.attempt, held) });
        self.update_definition(id, next);
        if self.must_hold(id, next) {
            self.events.enqueued.push((id, next));
        } else {
            let state = self.request_lock_of_fire(id, next);
            let (fire, at) = self.fire_of(id, next);
            fire.runs[at].state = state;
        }
        self.owed.remove(&run);
        let other = self.open.insert(next, id);
        debug_assert!(other.is_none(), "invariant: an attempt is created once");
        // If the retry is on another node, the place of the failed attempt is free now.
        self.start_queued(id, kind, run.node, wall);
        StateChange::Retried(id, next)
    }
}

/// The retries of the fire of `claim`. A catch-up of a missed retry has only the remaining ones.
fn retries_left(job: &Job, claim: &Claim) -> u8 {
    if job.facts.retries == 0 {
        return 0;
    }
    let repeat = claim.inputs.repeats().filter(|repeat| repeat.is_node_catchup);
    let Some(FirstDecision::Fire(group)) = repeat.map(|repeat| repeat.original) else {
        return job.facts.retries;
    };
    let mut used = None;
    let of_fire = job.executions().filter(|it| it.group == group);
    let unsent = of_fire.filter(|it| it.run.is_unsent_call()).count() as u32;
    for Execution { run, .. } in job.executions().filter(|it| it.group == group) {
        let is_missed = matches!(run.state, RunState::Ended(it) if it.end == FinalState::Missed);
        if is_missed && (!job.facts.per_node || claim.targets.contains(&run.node)) {
            let attempts = u8::try_from(run.attempt.saturating_sub(1 + unsent)).unwrap_or(u8::MAX);
            used = Some(used.map_or(attempts, |used: u8| used.min(attempts)));
        }
    }
    job.facts.retries.saturating_sub(used.unwrap_or(0))
}

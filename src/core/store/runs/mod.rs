//! Applies the records that start, retry and end runs, and those that skip due times.
//!
//! The `history` of a job holds its open `fires`, and a `summary` of each ended run. `due_times`
//! reads the outcomes from it, and `verdicts` from those whether the job is failing. `admission`
//! decides when a run may start, with the table of `locks`. `offsets` delays that, `moves` gives a
//! run another node, and `lost` keeps the runs whose node could not be reached.

mod admission;
pub(super) mod due_times;
pub(super) mod fires;
pub(super) mod history;
pub(super) mod locks;
pub(super) mod lost;
mod moves;
mod offsets;
pub(super) mod summary;
mod verdicts;

use std::rc::Rc;

use super::jobs::facts::Facts;
use super::record::{Claim, Ending, FinalState, Finished, FireTrigger};
use super::record::{Reason, Retry, Skip, SkipReason};
use super::{DueTime, Origin, SkippedTimes, State, StateChange};
use crate::job::{Feature, Lock};
use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use fires::{Fire, Run, RunState};

impl State {
    pub(super) fn claim(&mut self, claim: Claim, group: Index, wall: Wall) -> StateChange {
        if !self.claim_applies(&claim) {
            return StateChange::Void(Some(claim.job));
        }
        if let Some(end) = claim.parent {
            self.chains.decide(claim.job, end);
        }
        self.save_before(claim.job);
        let runs = match self.offset_runs(&claim, wall) {
            Some(runs) => runs,
            None if self.skip_refused(&claim, group, wall) => {
                return StateChange::Skipped(claim.job);
            }
            None => self.first_attempts(&claim, group, wall),
        };
        let has_outcomes = self.supports(Feature::Outcomes);
        let was_paused = claim.trigger == FireTrigger::Rerun
            && claim.due.is_some_and(|due| self.former_pause(due).is_some());
        let Some(job) = self.jobs.get_mut(&claim.job) else { unreachable!("the claim applies") };
        match (claim.decides(), claim.due) {
            (Some(due), _) => {
                debug_assert!(due > job.decided_until, "invariant: a due time is decided once");
                job.decided_until = due;
            }
            // A range of skips may reach across a pause, whose due times are none of its own.
            (None, Some(_)) if has_outcomes && was_paused && job.timing.parent.is_empty() => {}
            (None, Some(due)) if has_outcomes && job.has_unsuccessful_child_fire(due) => {}
            (None, Some(due)) => job.note_rerun(due),
            (None, None) => {}
        }
        let due = claim.due;
        let trigger = claim.trigger;
        let spec = Rc::clone(&job.spec);
        let Facts { retries, per_node, ends, .. } = job.facts;
        let idempotent = ends.is_idempotent();
        let claimed = wall;
        let fire = Fire { group, due, trigger, claimed, spec, retries, idempotent, per_node, runs };
        let skipped = fire.runs.len() - fire.open_runs().count();
        for run in fire.open_runs() {
            let other = self.open.insert(run, claim.job);
            assert!(other.is_none(), "invariant: a run is claimed once");
        }
        for execution in fire.executions() {
            self.events.note_end((job.id, &job.name), execution, Vec::new());
        }
        let keep = usize::from(job.facts.keep);
        let past = job.past_mut();
        past.count_missed(skipped as u64);
        past.history.push(fire);
        past.history.keep_inputs(group, claim.inputs);
        past.history.trim(keep, has_outcomes);
        StateChange::Claimed(claim.job, group)
    }

    /// Admits the runs of a claim that applies.
    fn first_attempts(&mut self, claim: &Claim, group: Index, wall: Wall) -> Vec<Run> {
        if claim.trigger != FireTrigger::Rerun {
            self.replace_runs(claim.job, (group, &claim.targets), group, wall);
        }
        let Some(job) = self.job(claim.job) else { unreachable!("the claim applies") };
        let states = self.admission(job, (claim.trigger, &claim.targets), wall);
        let lock = Lock::of(&job.spec);
        let run = |(&node, mut state)| {
            if state == RunState::Open {
                state = self.admit(claim.job, RunId { group, node, attempt: 1 }, lock.as_ref());
            }
            Run::new(node, 1, state)
        };
        claim.targets.iter().zip(states).map(run).collect()
    }

    /// Adds a claim to the skips of its job if all of its runs are refused for the same reason, so
    /// that the last real runs stay in the history. Returns false for all other claims, for those
    /// that a user asked for, and while a server of the cluster can't read such skips.
    fn skip_refused(&mut self, claim: &Claim, group: Index, wall: Wall) -> bool {
        if claim.trigger.is_requested() {
            return false;
        }
        let Some(job) = self.job(claim.job) else { return false };
        let states = self.admission(job, (claim.trigger, &claim.targets), wall);
        let reason = match states.first().filter(|first| states.iter().all(|one| one == *first)) {
            Some(RunState::Ended(_)) if !self.shares_skips() => return false,
            Some(RunState::Ended(Ending { reason: Some(Reason::Lock(miss)), .. })) => {
                SkipReason::Lock(*miss)
            }
            Some(RunState::Ended(_)) => SkipReason::Overlap,
            Some(RunState::Open | RunState::Queued(_)) | None => return false,
        };
        let until = claim.due.unwrap_or(wall.second());
        let skip = Skip {
            job: job.id,
            clock_era: self.clock_era,
            after: if claim.due.is_some() { job.decided_until } else { until },
            until,
            first: until,
            count: 1,
            more: false,
            reason,
            parent: claim.parent,
        };
        let Some(job) = self.jobs.get_mut(&claim.job) else { unreachable!("it was just found") };
        job.decided_until = claim.due.unwrap_or(job.decided_until);
        self.add_skip(skip, claim.targets.len() as u64, true, (group, wall));
        true
    }

    /// Adds due times that get no run to the history of their job, and counts them as `runs` runs.
    /// With `may_share`, they may join the last entry.
    pub(super) fn add_skip(
        &mut self,
        skip: Skip,
        runs: u64,
        may_share: bool,
        (index, at): (Index, Wall),
    ) {
        self.save_before(skip.job);
        let is_strict = self.supports(Feature::Outcomes);
        let Some(job) = self.jobs.get_mut(&skip.job) else { return };
        let past = job.past_mut();
        // These runs may have happened, so they count as errors instead of missed runs.
        if skip.reason == SkipReason::Lost {
            past.count_lost(runs);
        } else {
            past.count_missed(runs);
        }
        if may_share {
            past.extend_skip(past.history.newest(), (index, at), skip.clone(), is_strict);
        } else {
            past.push_skip(index, at, skip.clone());
        }
        let entry = past.skips.back().map_or(index, |(entry, ..)| *entry);
        self.events.skipped.push(SkippedTimes { skip, entry, at, runs });
    }

    /// Whether skips in a row share one entry.
    fn shares_skips(&self) -> bool {
        self.supports(Feature::SharedSkips)
    }

    pub(super) fn finish(&mut self, finished: Finished, index: Index, wall: Wall) -> StateChange {
        let Some(&id) = self.open.get(&finished.run) else {
            return self.finish_lost(&finished, index);
        };
        let Finished { run, mut ending, tail } = finished;
        self.save_before(id);
        self.open.remove(&run);
        self.locks.release(run);
        let Some(job) = self.job_or_deleted(id) else { unreachable!("an open run has a job") };
        let name = Rc::clone(&job.name);
        let is_ephemeral = self.job(id).is_some_and(|job| job.facts.ends.is_ephemeral());
        let keeps_start = self.supports(Feature::Outcomes);
        let (fire, at) = self.fire_of(id, run);
        assert!(fire.runs[at].is_open(), "invariant: a run ends once");
        if keeps_start && ending.end == FinalState::Lost && ending.started == ending.finished {
            ending.started = fire.execution(&fire.runs[at]).recorded_start().min(ending.finished);
        }
        fire.runs[at] = fire.runs[at].ended(ending, index);
        let owes_retry = fire.owes_retry(&fire.runs[at]);
        let ended = fire.execution(&fire.runs[at]);
        self.events.note_end((id, &name), ended, tail);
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
        let outcome = fire.runs[at].outcome();
        let trigger = fire.trigger;
        let shares_skips = self.shares_skips();
        let has_outcomes = self.supports(Feature::Outcomes);
        let clock_era = self.clock_era;
        let deleted = !self.jobs.contains_key(&id);
        let jobs = if deleted { &mut self.deleted } else { &mut self.jobs };
        let Some(job) = jobs.get_mut(&id) else { unreachable!("an open run belongs to a job") };
        let keep = usize::from(job.facts.keep);
        // A skip would not tell a rerun the nodes of the parent job.
        let may_be_skip = shares_skips && !(trigger == FireTrigger::Parent && job.runs_on_parent());
        let past = job.past_mut();
        if let Some(outcome) = outcome {
            past.count(&outcome, has_outcomes.then_some(wall));
        }
        let mut origin = None;
        if let Some(fire) = past.history.close(run.group) {
            past.judge(&fire, has_outcomes);
            let due = past.history.inputs(run.group).and_then(|inputs| inputs.parent_due);
            let due = due.or(fire.due.map(Second::wall)).unwrap_or(fire.claimed);
            origin = fire.success().map(|nodes| Origin { due, nodes });
            let reason = if may_be_skip { fire.missed() } else { None };
            let until = fire.due.unwrap_or(fire.claimed.second());
            let missed = reason.map(|reason| Skip {
                job: id,
                clock_era,
                after: until.plus(-1),
                until,
                first: until,
                count: 1,
                more: false,
                reason,
                parent: if fire.due.is_none() { Some(index) } else { None },
            });
            past.keep(&fire, (index, wall), missed, has_outcomes);
        }
        if origin.is_some() && has_outcomes && trigger == FireTrigger::Rerun {
            // A rerun may have left out a node on which its due time has failed.
            let has_run = |due: &DueTime<'_>| due.runs.iter().any(|(it, _)| it.id() == run);
            origin = job.ended_due_times().find(has_run).and_then(|due| job.origin_of(&due));
        }
        origin.take_if(|origin| origin.nodes.is_empty());
        job.past_mut().history.trim(keep, has_outcomes);
        if deleted {
            self.drop_if_over(id);
        } else if origin.is_some() && job.facts.ends.is_ephemeral() {
            let name = Rc::clone(&job.name);
            self.audit_completion(&name);
            self.remove_job(id, wall);
        } else {
            let name = Rc::clone(&job.name);
            self.start_queued(id, (trigger, run.node), wall);
            if let Some(origin) = origin {
                self.follow(&name, &origin, index, wall);
            }
        }
    }

    /// Ends every run that `node`, which is gone, may have started, as lost. Also cancels the
    /// retries that only this node could make, and its queued runs if the node was removed.
    pub(super) fn lose_runs(&mut self, node: NodeId, why: Reason, index: Index, wall: Wall) {
        let open = self.open.keys().copied().filter(|run| run.node == node);
        let (queued, started): (Vec<_>, Vec<_>) = open.partition(|&run| self.is_queued(run));
        if why == Reason::NodeRemoved {
            self.end_queued(queued, (FinalState::Missed, why), index, wall);
        }
        for run in started {
            let ending = Ending::decided(FinalState::Lost, why, wall);
            self.finish(Finished { run, ending, tail: Vec::new() }, index, wall);
        }
        let is_of_each =
            |run: RunId, id| self.fire(id, run.group).is_some_and(|fire| fire.per_node);
        let owed = self.owed_retries().filter(|&(run, id)| run.node == node && is_of_each(run, id));
        for (run, id) in owed.collect::<Vec<_>>() {
            self.end_retries(id, run, index, wall);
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
        let lock = Lock::of(&self.fire_of(id, run).0.spec);
        let state = self.admit(id, next, lock.as_ref());
        let (fire, at) = self.fire_of(id, run);
        let Err(position) = fire.position(next) else { unreachable!("the retry applies") };
        fire.runs[at].retried = true;
        let trigger = fire.trigger;
        let not_before = Some(not_before);
        fire.runs.insert(position, Run { not_before, ..Run::new(node, next.attempt, state) });
        self.owed.remove(&run);
        let other = self.open.insert(next, id);
        debug_assert!(other.is_none(), "invariant: an attempt is created once");
        // The other node may be free now.
        self.start_queued(id, (trigger, run.node), wall);
        StateChange::Retried(id, next)
    }

    pub(super) fn skip(&mut self, skip: Skip, index: Index, wall: Wall) -> StateChange {
        let id = skip.job;
        if let Some(end) = skip.parent {
            return self.skip_chained(skip, end, (index, wall));
        }
        if !self.skip_applies(&skip) {
            return StateChange::Void(Some(id));
        }
        self.save_before(id);
        let shares_skips = self.shares_skips();
        let Some(job) = self.jobs.get_mut(&id) else { unreachable!("the skip applies") };
        assert!(skip.until > job.decided_until, "invariant: a due time is decided once");
        job.decided_until = skip.until;
        let runs = u64::from(skip.count);
        self.add_skip(skip, runs, shares_skips, (index, wall));
        StateChange::Skipped(id)
    }
}

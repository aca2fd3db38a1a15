//! Applies the records that start, retry and end runs, and those that skip due times.
//!
//! The `history` of a job holds its open `fires`, and a `summary` of each ended run. `overlap`
//! decides about concurrent runs, and `lost` keeps those whose node could not be reached.

pub(super) mod fires;
pub(super) mod history;
pub(super) mod lost;
mod overlap;
pub(super) mod summary;

use std::rc::Rc;

use super::jobs::facts::Facts;
use super::record::{
    Claim, Ending, FinalState, Finished, FireTrigger, Reason, Retry, Skip, SkipReason,
};
use super::{State, StateChange};
use crate::ident::{Index, JobId, NodeId, RunId};
use crate::time::Wall;
use fires::{Fire, Run, RunState};
use overlap::TakenPlaces;

/// The oldest schema of records with which skips in a row share one entry, and runs that could not
/// start are skips. The state of older servers would differ.
const SHARED_SKIPS_SCHEMA: u16 = 2;

impl State {
    pub(super) fn claim(&mut self, claim: Claim, group: Index, wall: Wall) -> StateChange {
        if !self.claim_applies(&claim) {
            return StateChange::Void(Some(claim.job));
        }
        if let Some(end) = claim.parent {
            self.chains.decide(claim.job, end);
        }
        self.save_before(claim.job);
        if self.skip_overlap(&claim, group, wall) {
            return StateChange::Skipped(claim.job);
        }
        self.replace_runs(&claim, group, wall);
        let Some(job) = self.jobs.get_mut(&claim.job) else { unreachable!("the claim applies") };
        if let Some(due) = claim.due {
            job.decided_until = due;
        }
        let taken = TakenPlaces::of(job);
        let run = |&node| Run::new(node, 1, taken.admit(node, wall));
        let runs: Vec<Run> = claim.targets.iter().map(run).collect();
        let (due, trigger, spec) = (claim.due, claim.trigger, Rc::clone(&job.spec));
        let Facts { retries, per_node, ends, .. } = job.facts;
        let idempotent = ends.is_idempotent();
        let claimed = wall;
        let fire = Fire { group, due, trigger, claimed, spec, retries, idempotent, per_node, runs };
        let skipped = fire.runs.len() - fire.open_runs().count();
        for run in fire.open_runs() {
            self.open.insert(run, claim.job);
        }
        let keep = usize::from(job.facts.keep);
        let past = job.past_mut();
        past.count_missed(skipped as u64);
        past.history.push(fire);
        past.history.trim(keep);
        StateChange::Claimed(claim.job, group)
    }

    /// Adds a claim to the skips of its job if none of its runs may start, so that the last real
    /// runs stay in the history. Returns false for all other claims, for those that a user asked
    /// for, and while a server of the cluster can't read such skips.
    fn skip_overlap(&mut self, claim: &Claim, group: Index, wall: Wall) -> bool {
        let can_be_read = self.shares_skips();
        let clock_era = self.clock_era;
        let Some(job) = self.jobs.get_mut(&claim.job) else { return false };
        let is_asked_for = claim.trigger == FireTrigger::Manual;
        if !can_be_read || is_asked_for || claim.targets.is_empty() {
            return false;
        }
        if job.skipped_on(&claim.targets).len() < claim.targets.len() {
            return false;
        }
        let until = claim.due.unwrap_or(wall.second());
        let skip = Skip {
            job: job.id,
            clock_era,
            after: claim.due.map_or(until, |_| job.decided_until),
            until,
            first: until,
            count: 1,
            more: false,
            reason: SkipReason::Overlap,
            parent: claim.parent,
        };
        job.decided_until = claim.due.unwrap_or(job.decided_until);
        let past = job.past_mut();
        past.count_missed(claim.targets.len() as u64);
        past.extend_skip(past.history.newest(), (group, wall), skip);
        true
    }

    /// Whether skips in a row share one entry.
    fn shares_skips(&self) -> bool {
        self.schema() >= SHARED_SKIPS_SCHEMA
    }

    pub(super) fn finish(&mut self, finished: Finished, index: Index, wall: Wall) -> StateChange {
        let Some(&id) = self.open.get(&finished.run) else {
            return self.finish_lost(&finished, index);
        };
        self.save_before(id);
        self.open.remove(&finished.run);
        let ephemeral = self.job(id).filter(|job| job.facts.ends.is_ephemeral());
        let ephemeral = ephemeral.map(|job| Rc::clone(&job.name));
        let (fire, at) = self.fire_of(id, finished.run);
        fire.runs[at] = fire.runs[at].ended(finished.ending, index);
        let owes_retry = fire.owes_retry(&fire.runs[at]);
        let ended = fire.execution(&fire.runs[at]);
        self.news.ended.push((id, ended));
        if finished.ending.is_given_up() {
            self.remember_lost(id, finished.run);
        }
        if owes_retry {
            self.owed.insert(finished.run, id);
        } else {
            self.end_target(id, finished.run, index, wall);
        }
        match ephemeral.filter(|_| !self.jobs.contains_key(&id)) {
            Some(name) => StateChange::Completed(id, finished.run, name),
            None => StateChange::Ended(id, finished.run),
        }
    }

    /// Counts the outcome of a target whose last attempt, `run`, has ended. Closes the fire if that
    /// was its last unfinished target. An ephemeral job is deleted if the whole fire has succeeded.
    pub(super) fn end_target(&mut self, id: JobId, run: RunId, index: Index, wall: Wall) {
        let (fire, at) = self.fire_of(id, run);
        let outcome = fire.runs[at].outcome();
        let (shares_skips, clock_era) = (self.shares_skips(), self.clock_era);
        let deleted = !self.jobs.contains_key(&id);
        let jobs = if deleted { &mut self.deleted } else { &mut self.jobs };
        let Some(job) = jobs.get_mut(&id) else { unreachable!("an open run belongs to a job") };
        let keep = usize::from(job.facts.keep);
        let past = job.past_mut();
        if let Some(outcome) = outcome {
            past.count(&outcome);
        }
        let mut has_succeeded = false;
        if let Some(fire) = past.history.close(run.group) {
            past.judge(&fire);
            has_succeeded = fire.has_succeeded();
            let reason = fire.missed().filter(|_| shares_skips);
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
                parent: fire.due.is_none().then_some(index),
            });
            past.keep(&fire, (index, wall), missed);
        }
        past.history.trim(keep);
        if deleted {
            self.drop_if_over(id);
        } else if has_succeeded && job.facts.ends.is_ephemeral() {
            self.remove_job(id, wall);
        } else {
            let name = Rc::clone(&job.name);
            self.start_queued(id, run.node, wall);
            if has_succeeded {
                self.follow(&name, index, wall);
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
        let fire =
            self.jobs.get_mut(&id).and_then(|job| job.past_mut().history.fire_mut(run.group));
        let Some(fire) = fire else { unreachable!("a run that needs a retry has a fire") };
        let next = RunId { node, attempt: run.attempt + 1, ..run };
        if let (Ok(at), Err(place)) = (fire.position(run), fire.position(next)) {
            fire.runs[at].retried = true;
            let not_before = Some(not_before);
            let run = Run { not_before, ..Run::new(node, next.attempt, RunState::Open) };
            fire.runs.insert(place, run);
        }
        self.owed.remove(&run);
        self.open.insert(next, id);
        // The other node may be free now.
        self.start_queued(id, run.node, wall);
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
        job.decided_until = skip.until;
        let past = job.past_mut();
        let count = u64::from(skip.count);
        match skip.reason {
            SkipReason::WindowPassed
            | SkipReason::NoNode
            | SkipReason::Backlog
            | SkipReason::Withdrawn
            | SkipReason::Unreachable
            | SkipReason::Overlap
            | SkipReason::DeadlinePassed => past.count_missed(count),
            // These runs may have happened, so they count as errors instead of missed runs.
            SkipReason::Lost => past.count_lost(count),
        }
        if shares_skips {
            past.extend_skip(past.history.newest(), (index, wall), skip);
        } else {
            past.push_skip(index, wall, skip);
        }
        StateChange::Skipped(id)
    }
}

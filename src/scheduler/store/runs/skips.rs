//! Keeps the due times that get no run.
//!
//! Consecutive ones share one entry, so that the last real runs stay in the history while a job
//! cannot run. A fire of which no run has started becomes such an entry, too.

use bellwether_base::ident::{Index, JobId, NodeId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::node_files::NODE_TAG;
use bellwether_job::{Feature, SpecReader};

use super::fires::{Fire, FireKind, RunState};
use crate::store::jobs::{Job, RecordedSkip};
use crate::store::record::hindrance::Hindrance;
use crate::store::record::{Claim, FinalState, FireTrigger, Reason, Skip, SkipReason};
use crate::store::{SkippedTimes, State, StateChange};

impl State {
    /// Applies the skip record at `index`.
    pub(in crate::store) fn skip(&mut self, skip: Skip, index: Index, wall: Wall) -> StateChange {
        let id = skip.job;
        if let Some(end) = skip.parent {
            return self.skip_chained(skip, end, index, wall);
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
        self.add_skip(skip, runs, shares_skips, index, wall);
        StateChange::Skipped(id)
    }

    /// The skip that takes the place of `claim` if all of its runs are refused for the same reason.
    /// `None` for all other claims, for those that a user asked for, and while a server of the
    /// cluster can't read such skips.
    pub(super) fn skip_for_claim(&self, claim: &Claim, kind: FireKind, wall: Wall) -> Option<Skip> {
        if claim.trigger.is_requested() {
            return None;
        }
        let job = self.job(claim.job)?;
        let states = self.admission(job, kind, &claim.targets, wall);
        let first = *states.first()?;
        let RunState::Ended(refusal) = first else { return None };
        if states.iter().any(|state| *state != first) || !self.shares_skips() {
            return None;
        }
        let reason = match refusal.reason {
            Some(Reason::Lock(miss)) => SkipReason::Lock(miss),
            Some(Reason::Hindered(cause)) => SkipReason::Hindered(cause),
            Some(Reason::Drained) => SkipReason::Drained,
            _ => SkipReason::Overlap,
        };
        if self.needs_runs(job, claim.trigger, &claim.targets, reason) {
            return None;
        }
        let until = claim.due.unwrap_or(wall.second());
        Some(Skip {
            after: if claim.due.is_some() { job.decided_until } else { until },
            parent: claim.parent,
            node: self.missing_node(job, &claim.targets, reason),
            ..self.single_skip(job.id, until, reason)
        })
    }

    /// Decides the due time of the claim at `group` with the `skip` that takes its place.
    pub(super) fn skip_claim(&mut self, claim: &Claim, skip: Skip, group: Index, wall: Wall) {
        let Some(job) = self.jobs.get_mut(&claim.job) else { unreachable!("the claim applies") };
        if let Some(due) = claim.due {
            job.decided_until = due;
        }
        self.add_skip(skip, claim.targets.len() as u64, true, group, wall);
    }

    /// Adds due times that get no run to the history of their job, and counts them as `runs` runs.
    /// With `may_share`, they may join the last entry.
    pub(in crate::store) fn add_skip(
        &mut self,
        skip: Skip,
        runs: u64,
        may_share: bool,
        index: Index,
        wall: Wall,
    ) {
        self.save_before(skip.job);
        let schema = self.schema();
        // A late job is newer than that feature, even while a joining server closes the gates.
        let has_owed_work = Feature::OwedWork.is_in(schema)
            || skip.reason == SkipReason::Hindered(Hindrance::StoredLate);
        let Some(job) = self.jobs.get_mut(&skip.job) else { return };
        let past = job.past_mut();
        // These runs may have happened, so they count as errors instead of missed runs.
        if skip.reason == SkipReason::Lost {
            past.count_lost(runs);
        } else {
            past.count_missed(runs);
        }
        // One record has at most one entry.
        let record_has_entry = past.skips.back().is_some_and(|last| last.index == index);
        let new = RecordedSkip { index, wall, skip: skip.clone() };
        if may_share || (has_owed_work && record_has_entry) {
            past.extend_skip(past.history.newest(), new, schema);
        } else {
            past.push_skip(new);
        }
        let entry = past.skips.back().map_or(index, |last| last.index);
        self.note_skipped(&skip, wall);
        self.events.skipped.push(SkippedTimes { skip, entry, at: wall, runs });
    }

    /// Whether skips in a row share one entry.
    fn shares_skips(&self) -> bool {
        self.supports(Feature::SharedSkips)
    }

    /// The skip that takes the place of `fire`, which the record at `index` has ended.
    pub(super) fn skip_for_fire(&self, job: &Job, fire: &Fire, index: Index) -> Option<Skip> {
        let reason = fire.skip_reason()?;
        if !self.shares_skips() {
            return None;
        }
        // A skip would not tell a rerun the nodes of the parent job.
        if fire.trigger == FireTrigger::Parent && job.runs_on_parent() {
            return None;
        }
        let nodes: Vec<NodeId> = fire.runs.iter().map(|run| run.node).collect();
        let has_mixed_outcomes = fire.results().any(|(_, ending)| ending.end != reason.outcome());
        if has_mixed_outcomes && self.supports(Feature::OwedWork) {
            return None;
        }
        if self.needs_runs(job, fire.trigger, &nodes, reason) {
            return None;
        }
        let until = fire.due_second();
        Some(Skip {
            after: until.plus(-1),
            parent: if fire.due.is_none() { Some(index) } else { None },
            node: self.missing_node(job, &nodes, reason),
            ..self.single_skip(job.id, until, reason)
        })
    }

    /// The skip of one fire of `job` at `at`. For a due time, the caller sets `after`.
    pub(crate) fn single_skip(&self, job: JobId, at: Second, reason: SkipReason) -> Skip {
        Skip {
            job,
            clock_era: self.clock_era,
            after: at,
            until: at,
            first: at,
            count: 1,
            more: false,
            reason,
            parent: None,
            node: None,
        }
    }

    /// The node to name in a skip of `job` that was meant for `nodes`: the only one, if the due
    /// time is missed and no other node could have taken its place.
    pub(crate) fn missing_node(
        &self,
        job: &Job,
        nodes: &[NodeId],
        reason: SkipReason,
    ) -> Option<NodeId> {
        let &[node] = nodes else { return None };
        if reason.outcome() != FinalState::Missed || !self.supports(Feature::OwedWork) {
            return None;
        }
        let is_bound =
            job.facts.per_node || SpecReader::new(&job.spec).tags().get().contains_key(NODE_TAG);
        if is_bound { Some(node) } else { None }
    }

    /// Whether a miss must be stored as runs, because a rerun needs what a skip does not store: the
    /// nodes that have missed it, or the due time of the parent job.
    fn needs_runs(
        &self,
        job: &Job,
        trigger: FireTrigger,
        nodes: &[NodeId],
        reason: SkipReason,
    ) -> bool {
        let is_owed_by_several = job.facts.per_node && nodes.len() > 1;
        reason.outcome() == FinalState::Missed
            && (trigger == FireTrigger::Parent || is_owed_by_several)
            && self.supports(Feature::OwedWork)
    }
}

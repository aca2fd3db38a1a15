//! Checks what follows the end of a run: its retry, and the success of its fire.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::Spec;
use bellwether_job::spec::RETRY_WAIT_MAX;
use bellwether_scheduler::store::{
    Claim, Ending, FinalState, FireTrigger, FirstDecision, ParentResult, Reason, Repeat, Retry,
    StateChange,
};

use super::Oracle;

/// Tells one due time from all others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct DueKey {
    pub(super) job: JobId,
    pub(super) at: Second,
    parent_due: Option<Wall>,
    /// The claim of a manual run, which may be in the second of a scheduled one.
    manual: Option<Index>,
}

impl Oracle {
    /// The run that has waited longest for its retry, and since when.
    pub(crate) fn owes_retry(&self) -> Option<(RunId, Wall)> {
        let all = self.owed.iter().map(|(&run, &(_, since))| (run, since));
        all.min_by_key(|&(_, since)| since)
    }

    /// The attempt that `run` retries.
    pub(crate) fn attempt_before(&self, run: RunId) -> Option<RunId> {
        self.retried.iter().find(|(_, next)| **next == run).map(|(&before, _)| before)
    }

    /// Notes whether the run that has ended must be retried, according to its definition.
    pub(super) fn owe(&mut self, (job, run): (JobId, RunId), ending: &Ending, wall: Wall) {
        self.note_result(job, run, ending);
        let spec = &self.claimed[&run.group];
        let failed = match ending.end {
            FinalState::Failed | FinalState::TimedOut => true,
            FinalState::Lost => spec.idempotent,
            FinalState::Succeeded
            | FinalState::Killed
            | FinalState::Skipped
            | FinalState::Missed => false,
        };
        let is_wanted = !self.killed.contains(&run) && !self.edits.withdrawn.contains(&run);
        let may = u64::from(run.attempt) <= spec.retries && is_wanted;
        if failed && may && self.state.job(job).is_some() {
            self.owed.insert(run, (job, wall));
            self.end_records.insert(run, self.state.applied());
        }
    }

    /// Whether the job of `run`, which is open, must be deleted when it succeeds.
    pub(super) fn is_ephemeral(&self, run: RunId) -> bool {
        let job = self.state.open_run(run).and_then(|id| self.state.job(id));
        let Some(job) = job else { return false };
        let spec = Spec::from_bytes(&job.spec).unwrap();
        let due = job.execution(run).and_then(|execution| execution.due);
        let is_moved = super::due_times::time_of_at(&spec).is_some_and(|at| {
            spec.schedule != self.claimed[&run.group].schedule || due.is_some_and(|due| due < at)
        });
        spec.ephemeral && !is_moved
    }

    /// Whether the last attempt of one target of the fire `group` has succeeded, and all others
    /// have too or had nothing to do. `change` is that of the last record.
    pub(super) fn has_succeeded(&self, group: Index, change: &StateChange) -> bool {
        let Some((_, targets)) = self.fires.get(&group) else { return false };
        let mut ends = Vec::new();
        let mut is_certain = true;
        let mut has_done_work = false;
        for &node in targets {
            let run = self.last_attempt(RunId { group, node, attempt: 1 });
            let mut ending = self.ended.get(&run);
            has_done_work |= ending.is_some_and(is_done);
            if let Some((before, result)) = self.result_that_stands(run) {
                // Children may share a second, and the history may have dropped that result.
                let job = self.state.job(self.fires[&group].0);
                let job = job.filter(|job| job.timing.parent.is_empty());
                is_certain &= job.is_some_and(|job| job.executions().any(|it| it.id() == before));
                ending = Some(result);
            }
            ends.push(ending.filter(|ending| is_done(ending)));
        }
        // A rerun with nothing to do completes the successes that the history still has.
        let is_deleted = matches!(change, StateChange::Completed(..));
        if !has_done_work {
            return false;
        }
        if !is_certain {
            return is_deleted;
        }
        let Some(ends) = ends.into_iter().collect::<Option<Vec<_>>>() else { return false };
        // The failure counts unless the rerun has taken its place, or the history has dropped it.
        if self.leaves_a_failure(group) {
            return is_deleted;
        }
        ends.iter().any(|ending| ending.end == FinalState::Succeeded)
            || self.fires_before.contains_key(&group) && is_deleted
    }

    fn last_attempt(&self, mut run: RunId) -> RunId {
        while let Some(&next) = self.retried.get(&run) {
            run = next;
        }
        run
    }

    /// The earlier result that `run` of a rerun does not replace: a success if it has ended without
    /// a start, or a failure if it has had nothing to do.
    fn result_that_stands(&self, run: RunId) -> Option<(RunId, &Ending)> {
        let earlier = self.repeated.get(&run.group)?;
        if self.state.open_run(run).is_some() {
            return None;
        }
        let own = self.ended.get(&run);
        let is_idle = own.is_some_and(|ending| ending.reason == Some(Reason::SkipCode));
        let is_unstarted = !is_idle && own.is_none_or(|it| !it.end.may_have_started());
        let is_one_place =
            self.fires[&run.group].1.len() == 1 && !self.claimed[&run.group].runs_on_each();
        let mut before = self.ended.iter().rev().filter(|(other, ending)| {
            earlier.contains(&other.group)
                && (is_one_place || other.node == run.node)
                && !self.retried.contains_key(other)
                && (ending.end.may_have_started() || is_unstarted && is_done(ending))
        });
        let (&before, result) = before.next()?;
        let is_part = self.fires[&run.group].1.len() > 1 && run.attempt == 1;
        let stands = if is_done(result) { is_unstarted && is_part } else { is_idle };
        stands.then_some((before, result))
    }

    /// Notes which fires belong to the due time of `claim`.
    pub(super) fn note_due_time(&mut self, claim: &Claim, (index, wall): (Index, Wall)) {
        let at = claim.due.unwrap_or(wall.second());
        let mut key =
            DueKey { job: claim.job, at, parent_due: claim.inputs.parent_due, manual: None };
        // Before this feature, a rerun names only the second of its original.
        if claim.trigger == FireTrigger::Manual {
            key.manual = Some(index);
        }
        if let Some(&Repeat { original: FirstDecision::Fire(first), .. }) = claim.inputs.repeats()
            && self.due_fires.contains_key(&DueKey { manual: Some(first), ..key })
        {
            key.manual = Some(first);
        }
        let targets = self.due_targets.entry(key).or_default();
        let is_partial = targets.iter().any(|node| !claim.targets.contains(node));
        targets.extend(&claim.targets);
        let earlier = self.due_fires.entry(key).or_default();
        if claim.trigger == FireTrigger::Rerun && is_partial {
            self.fires_before.insert(index, earlier.clone());
        }
        if claim.trigger == FireTrigger::Rerun {
            self.repeated.insert(index, earlier.clone());
        }
        earlier.push(index);
    }

    /// Whether `group` is a rerun that leaves out a node on which its due time has not succeeded.
    fn leaves_a_failure(&self, group: Index) -> bool {
        let Some(earlier) = self.fires_before.get(&group) else { return false };
        let (_, targets) = &self.fires[&group];
        // A run that its claim has skipped has no end here.
        let claimed = earlier.iter().filter_map(|it| self.fires.get(it)).flat_map(|it| &it.1);
        let left_out = claimed.filter(|node| !targets.contains(node));
        let mut has_succeeded: BTreeMap<_, _> = left_out.map(|&node| (node, false)).collect();
        for (run, ending) in &self.ended {
            if earlier.contains(&run.group) && !targets.contains(&run.node) {
                has_succeeded.insert(run.node, is_done(ending));
            }
        }
        has_succeeded.values().any(|has| !has)
    }

    /// Takes from the state whether the late report about `run` counts.
    pub(super) fn accept_late_success(&mut self, job: JobId, run: RunId) {
        let ending = self.state.job(job).and_then(|job| job.execution(run)?.run.outcome());
        if let Some(ending) = ending.filter(|it| it.end == FinalState::Succeeded) {
            self.ended.insert(run, ending);
        }
    }

    /// Checks that a failed attempt is retried only once, at the right time, and on a permitted
    /// node.
    pub(super) fn retry(&mut self, retry: Retry, wall: Wall) {
        self.counts.retries += 1;
        let Retry { run, node, not_before } = retry;
        let spec = &self.claimed[&run.group];
        let next = RunId { node, attempt: run.attempt + 1, ..run };
        let owed = self.owed.remove(&run);
        let (job, since) = owed.unwrap_or_else(|| panic!("{run} is tried again and was not to be"));
        assert!(node == run.node || !spec.runs_on_each(), "{run} leaves its node");
        assert!(!self.retried.values().any(|&other| other == next), "{next} is made twice");
        assert_eq!(self.retried.insert(run, next), None, "{run} is tried again twice");
        // The retry of another target may have had this id before it moved.
        self.moved.remove(&next);
        let doublings = 1_u64 << (run.attempt - 1);
        let wait = not_before.ms_since(wall);
        let waited = not_before.ms_since(since);
        let is_in_time = |first: Duration| {
            let whole = (first.as_millis() as u64 * doublings)
                .min(RETRY_WAIT_MAX.as_millis() as u64) as i64;
            // A leader may record a retry late because of a handover.
            let least = whole * 9 / 10 - 2;
            let most = (whole * 11 / 10).min(RETRY_WAIT_MAX.as_millis() as i64);
            wait <= most && wait.max(waited) >= least
        };
        // The last edits may have been applied after the leader had decided the retry.
        let mut backoffs = Vec::new();
        for version in self.state.versions(self.state.job(job).expect("it exists")).iter().rev() {
            backoffs.push(Spec::from_bytes(&version.spec).unwrap().retry_backoff);
            if version.number < self.end_records[&run].0 {
                break;
            }
        }
        assert!(backoffs.iter().any(|it| is_in_time(*it)), "{run} waits {wait} ms: {backoffs:?}");
    }
}

fn is_done(ending: &Ending) -> bool {
    ending.end == FinalState::Succeeded
        || matches!(ending.reason, Some(Reason::SkipCode | Reason::Parent(ParentResult::Idle)))
}

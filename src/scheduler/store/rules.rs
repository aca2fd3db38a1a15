//! The rules on which the guarantees of the replicated state depend. A test build can break some of
//! them on purpose, see [`bellwether_base::fault`]. The simulation of a cluster must then find a
//! fault.

use bellwether_base::fault;
use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{JobId, RunId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;

use super::State;
use super::record::{Claim, Entry, FinalState, Finished, FireTrigger, Reason, Retry, Skip};
use super::runs::fires::Queue;

impl State {
    /// Whether `claim` has an effect. The leader decided it from an earlier state, and the records
    /// since then may have made it stale: see [`Claim`].
    pub(super) fn claim_applies(&self, claim: &Claim) -> bool {
        let Some(job) = self.job(claim.job) else { return false };
        let is_current = claim.version == job.version && claim.clock_era == self.clock_era;
        let is_due = claim.decides().is_none_or(|due| due > job.decided_until);
        let is_owed = claim.parent.is_none_or(|end| self.chains.owes(claim.job, end));
        let is_paused = claim.decides().is_some_and(|due| self.owed_until(due) < due);
        let step = self.step_origin(claim);
        let is_share = job.facts.per_node && (!claim.trigger.is_requested() || step.is_some());
        let is_excluded =
            |node| if is_share { self.is_left_out(node) } else { self.is_drained(node) };
        let drained = claim.targets.iter().filter(|&&node| is_excluded(node)).count();
        // Such a claim applies, and its runs on the drained nodes are missed. Without these runs, a
        // success on the other nodes would count for the whole due time.
        let is_partial = (1..claim.targets.len()).contains(&drained)
            && (claim.trigger == FireTrigger::Rerun || job.runs_on_parent())
            && self.supports(Feature::Outcomes);
        let is_bound_child =
            || claim.parent.is_some() && self.supports(Feature::OwedWork) && job.runs_on_parent();
        let starts_nothing = || step.is_some_and(|origin| origin.starts_nothing(job));
        let is_drained = drained > 0 && !is_partial && !is_bound_child() && !starts_nothing();
        let is_stale = !is_current || !is_due || !is_owed || is_paused || is_drained;
        let is_overtaken = self.repeats_open_run(claim) && rerun_awaits_release();
        !is_stale && !is_overtaken
    }

    /// Whether `skip`, which is about due times of the schedule, has an effect.
    pub(super) fn skip_applies(&self, skip: &Skip) -> bool {
        let Some(job) = self.job(skip.job) else { return false };
        // A range that ends at or before its start would lower `decided_until`.
        let is_range = skip.after < skip.until;
        let is_next = skip.clock_era == self.clock_era && skip.after == job.decided_until;
        let is_paused = self.owed_until(skip.until) < skip.until;
        is_range && is_next && !is_paused
    }

    /// Whether `finished` has an effect. A record that ends a run for waiting too long has none if
    /// the run has left its queue meanwhile, because the run may then have started.
    pub(super) fn end_applies(&self, Finished { run, ending, .. }: &Finished) -> bool {
        match ending.reason {
            Some(Reason::Overlap | Reason::Hindered(_)) => self.queue_of(*run) == Some(Queue::Job),
            Some(Reason::Lock(_)) => self.queue_of(*run) == Some(Queue::Lock),
            Some(Reason::Suspended) if ending.end == FinalState::Missed => {
                self.queue_of(*run) == Some(Queue::Held)
            }
            _ => true,
        }
    }

    /// Whether `retry` of a failed run of `job` has an effect: the attempt does not exist yet, and
    /// no other one occupies the node.
    pub(super) fn retry_applies(&self, job: JobId, retry: &Retry) -> bool {
        let fire = self.fire(job, retry.run.group);
        fire.is_some_and(|fire| fire.may_retry_on(retry.run, retry.node))
    }

    /// Whether the job `id` exists and can be deleted, because no other job runs after it.
    pub(super) fn delete_applies(&self, id: JobId) -> bool {
        self.job(id).is_some_and(|job| self.children(&job.name).next().is_none())
    }
}

/// When a record takes effect: at the wall time in it, which is the same on every node.
pub(super) fn time_of(entry: &Entry) -> Wall {
    let clock = if is_injected(InjectedFault::ApplyReadsClock) { fault::clock() } else { 0 };
    Wall(entry.wall.0 + clock)
}

/// Whether all due times during a pause count as decided, so that they are never run.
pub(super) fn pause_decides(skips: bool) -> bool {
    if skips {
        !is_injected(InjectedFault::PauseIsOwed)
    } else {
        is_injected(InjectedFault::PauseDropsWork)
    }
}

/// Whether a child follows each node without waiting for the others.
pub(super) fn nodes_go_on_alone() -> bool {
    !is_injected(InjectedFault::ChildWaitsForAllNodes)
}

/// Whether a child gets one fire for each fire of its parent.
pub(super) fn child_follows_once() -> bool {
    !is_injected(InjectedFault::ChildFollowsTwice)
}

/// Whether only the last attempt of a parent counts for its children.
pub(super) fn parent_ends_after_retries() -> bool {
    !is_injected(InjectedFault::FailureBeforeLastRetry)
}

/// Whether a node of a roll keeps its turn until its last attempt has ended.
pub(super) fn retry_keeps_turn() -> bool {
    !is_injected(InjectedFault::RetryFreesTurn)
}

/// How many rolls of a job get turns.
pub(super) fn rolls_at_once() -> usize {
    if is_injected(InjectedFault::TurnsPerFire) { usize::MAX } else { 1 }
}

/// Whether a roll stops at the first node that fails.
pub(super) fn failure_stops_roll() -> bool {
    !is_injected(InjectedFault::RollIgnoresFailure)
}

/// Whether `run` needs the lock of its job. Every attempt does.
pub(super) fn needs_lock(run: RunId) -> bool {
    run.attempt == 1 || !is_injected(InjectedFault::RetrySkipsLock)
}

/// Whether a retry or a callback needs a release after its move.
pub(super) fn moved_run_keeps_waiting() -> bool {
    !is_injected(InjectedFault::MoveReleases)
}

/// Whether a rerun leaves a retry alone whose release is in the journal.
pub(super) fn rerun_awaits_release() -> bool {
    !is_injected(InjectedFault::RerunOutlivesRelease)
}

/// Whether a retry gets the current definition of its job.
pub(super) fn retry_follows_edit() -> bool {
    !is_injected(InjectedFault::RetryIgnoresEdit)
}

/// Whether the waiting runs of a disabled job are held.
pub(super) fn disabling_holds_runs() -> bool {
    !is_injected(InjectedFault::DisabledJobGoesOn)
}

/// Whether a waiting retry gives way to a newer run.
pub(super) fn retry_gives_way() -> bool {
    !is_injected(InjectedFault::RetryKeepsPlace)
}

/// Whether a released retry stays, because it may have started.
pub(super) fn released_retry_stays() -> bool {
    !is_injected(InjectedFault::CancelAfterRelease)
}

/// Whether a one-off job that is moved loses the runs for its former time.
pub(super) fn move_withdraws_runs() -> bool {
    !is_injected(InjectedFault::MoveKeepsRetry)
}

/// Whether a released retry or callback that has not started ends with its job.
pub(super) fn deletion_cancels_calls() -> bool {
    !is_injected(InjectedFault::DeletedCallIsOrdered)
}

/// Whether a run that leaves a lock lets the next one have it.
pub(super) fn waiters_are_woken() -> bool {
    !is_injected(InjectedFault::LockWaiterForgotten)
}

/// Whether the failed attempts of an ended fire are known to have been retried.
pub(super) fn retries_are_remembered() -> bool {
    !is_injected(InjectedFault::RetriedIsForgotten)
}

/// Whether a skipped due time no longer counts as skipped after its rerun.
pub(super) fn rerun_settles_skip() -> bool {
    !is_injected(InjectedFault::RerunLeavesMiss)
}

/// Whether a run that a [`Hindrance`](super::Hindrance) keeps from starting is missed, and not
/// skipped.
pub(super) fn hindered_run_is_missed() -> bool {
    !is_injected(InjectedFault::OverlapHidesMiss)
}

/// Whether catch-ups, and the children of catch-ups and of reruns, wait for their turn instead of
/// being refused.
pub(super) fn owed_work_waits() -> bool {
    !is_injected(InjectedFault::OwedWorkIsSkipped)
}

/// Whether a run with other values of the parameters is kept apart from scheduled work.
pub(super) fn other_work_is_apart() -> bool {
    !is_injected(InjectedFault::OtherWorkDisplaces)
}

/// Whether a rerun belongs to the original that its claim names.
pub(super) fn original_is_read() -> bool {
    !is_injected(InjectedFault::RerunIsGuessed)
}

/// Whether a snapshot contains the open fires with their runs.
pub(super) fn snapshot_has_open_fires() -> bool {
    !is_injected(InjectedFault::SnapshotWithoutOpenRuns)
}

/// Whether a rerun of an older due time leaves an incident open.
pub(super) fn rerun_has_age_of_original() -> bool {
    !is_injected(InjectedFault::OldRerunEndsIncident)
}

/// Whether an incident needs a success with its own values of the parameters.
pub(super) fn values_are_apart() -> bool {
    !is_injected(InjectedFault::OtherValuesEndIncident)
}

/// Whether the incident of a node needs a success on that node.
pub(super) fn nodes_are_apart() -> bool {
    !is_injected(InjectedFault::OtherNodeEndsIncident)
}

/// Whether a node keeps its incident while the job succeeds without it.
pub(super) fn absent_node_keeps_incident() -> bool {
    !is_injected(InjectedFault::DrainedNodeRecovers)
}

/// Whether the failure of a node ends when its work has moved to another one.
pub(super) fn moved_work_ends_failure() -> bool {
    !is_injected(InjectedFault::MovedWorkStaysFailed)
}

/// Whether a success can have the values of an incident after a default has changed.
pub(super) fn values_outlast_defaults() -> bool {
    !is_injected(InjectedFault::NewDefaultIsOtherWork)
}

/// Whether an acknowledgement covers only the work of the incidents that it has ended.
pub(super) fn acknowledgement_is_of_incidents() -> bool {
    !is_injected(InjectedFault::AckCoversOtherNodes)
}

/// Whether an acknowledgement leaves out the due times between its incidents.
pub(super) fn acknowledged_ranges_are_apart() -> bool {
    !is_injected(InjectedFault::AckJoinsIncidents)
}

/// Whether each missed due time needs its own success under `catchup = all`.
pub(super) fn each_miss_is_owed() -> bool {
    !is_injected(InjectedFault::SuccessEndsOwedMisses)
}

/// Whether a run with nothing to do leaves a failure open.
pub(super) fn failure_needs_success() -> bool {
    !is_injected(InjectedFault::SkipCodeEndsFailure)
}

/// Whether the removal of a node ends its incidents.
pub(super) fn incidents_go_with_node() -> bool {
    !is_injected(InjectedFault::IncidentOutlivesNode)
}

/// Whether a node gets a new grace period only after it has been back for a long time.
pub(super) fn grace_needs_presence() -> bool {
    !is_injected(InjectedFault::EachStopRenewsGrace)
}

/// Whether the run of a transient worker that is away is skipped, and not missed.
pub(super) fn transient_share_is_waived() -> bool {
    !is_injected(InjectedFault::TransientShareIsOwed)
}

//! Finds, from the journal alone, the failures for which a job must have an open alert.
//!
//! A failure needs one until a later fire of its job has succeeded, as `docs/incidents.md` says.
//! In doubt, a success counts here; the model of due times tells all nodes and values apart.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::NotificationKind;
use bellwether_scheduler::store::{Claim, Ending, FinalState, FireTrigger, Notification, Reason};

use super::Oracle;

#[derive(Default)]
pub(super) struct Failures {
    fires: BTreeMap<Index, Fire>,
    /// The failed and lost runs that nothing has made up for.
    open: BTreeMap<RunId, Failure>,
    /// The fires that have succeeded on a node, and are not over yet.
    succeeding: BTreeSet<Index>,
}

struct Fire {
    job: JobId,
    due: Second,
    is_rerun: bool,
    /// Its targets on which no run has succeeded, or has found nothing to do.
    without_success: Vec<NodeId>,
}

struct Failure {
    at: Wall,
    /// Whether no other node can do its work, because its job runs on each.
    is_of_node: bool,
    /// The rerun that has taken the place of its retry.
    rerun: Option<Index>,
}

impl Failures {
    pub(super) fn claimed(&mut self, claim: &Claim, (index, wall): (Index, Wall)) {
        let due = claim.due.unwrap_or(wall.second());
        let is_rerun = claim.trigger == FireTrigger::Rerun;
        let without_success = claim.targets.clone();
        self.fires.insert(index, Fire { job: claim.job, due, is_rerun, without_success });
    }

    /// Handles a success, also that of a run which was given up as lost.
    pub(super) fn succeeded(&mut self, run: RunId) {
        self.open.remove(&run);
        self.succeeding.insert(run.group);
        let fire = self.fires.get_mut(&run.group).expect("it was claimed");
        fire.without_success.retain(|node| *node != run.node);
    }

    pub(super) fn moved(&mut self, from: RunId, to: RunId) {
        let fire = self.fires.get_mut(&from.group).expect("it was claimed");
        for node in fire.without_success.iter_mut().filter(|node| **node == from.node) {
            *node = to.node;
        }
    }

    /// Handles a run with nothing to do, or whose parent had nothing. Its work has moved if its due
    /// time succeeds elsewhere.
    pub(super) fn was_idle(&mut self, run: RunId) {
        let fire = self.fires.get_mut(&run.group).expect("it was claimed");
        fire.without_success.retain(|node| *node != run.node);
        // Another fire may have brought that success.
        if fire.is_rerun {
            self.succeeding.insert(run.group);
        }
    }

    /// A lost run may get a message of its own instead of an alert. So may a missed rerun, which
    /// stands for the failure whose retry it has replaced.
    pub(super) fn notified(&mut self, notifications: &[Notification]) {
        for notification in notifications {
            if notification.kind == NotificationKind::Missed
                && let Some(run) = notification.run
            {
                self.open.remove(&run);
                self.open.retain(|_, failure| failure.rerun != Some(run.group));
            }
        }
    }

    pub(super) fn retry_replaced(&mut self, failed: RunId, rerun: Index) {
        if let Some(failure) = self.open.get_mut(&failed) {
            failure.rerun = Some(rerun);
        }
    }

    /// A user has acknowledged the failures of `job`, or cleared its history.
    pub(super) fn dismissed(&mut self, job: JobId) {
        self.open.retain(|run, _| self.fires[&run.group].job != job);
    }

    pub(super) fn node_removed(&mut self, node: NodeId) {
        self.open.retain(|run, failure| run.node != node || !failure.is_of_node);
    }

    /// Forgets the failures that the success of the fire `group` makes up for. `is_per_node` says
    /// whether its job still runs on each node.
    fn recovered(&mut self, group: Index, is_per_node: bool, now: Second) {
        let success = &self.fires[&group];
        self.open.retain(|run, failure| {
            let failed = &self.fires[&run.group];
            let is_later = if success.is_rerun {
                // A clock that was ahead gives no order.
                success.due >= failed.due || failed.due > now
            } else {
                group > run.group || success.due > failed.due
            };
            let is_left_out =
                is_per_node && failure.is_of_node && success.without_success.contains(&run.node);
            failed.job != success.job || run.group == group || !is_later || is_left_out
        });
    }
}

impl Oracle {
    /// A last attempt of `job` that has failed before `before`, and still needs an alert.
    pub(crate) fn failure_of(&self, job: JobId, before: Wall) -> Option<RunId> {
        for (&run, failure) in &self.failures.open {
            let is_retried = self.owed.contains_key(&run)
                || self.retried.get(&run).is_some_and(|next| self.state.open_run(*next).is_some());
            if self.failures.fires[&run.group].job == job && failure.at < before && !is_retried {
                return Some(run);
            }
        }
        None
    }

    /// Notes the end of `run`. A retry takes the place of the attempt before it, unless it has
    /// never started. Whoever kills a run knows of it.
    pub(super) fn note_result(&mut self, job: JobId, run: RunId, ending: &Ending) {
        let has_started = ending.end.may_have_started() || ending.reason == Some(Reason::SkipCode);
        let is_of_node = self.state.job(job).is_some_and(|job| job.facts.per_node);
        if let Some(before) = self.attempt_before(run) {
            if has_started {
                self.failures.open.remove(&before);
            } else if let Some(failure) = self.failures.open.get_mut(&before) {
                // It is final only now, and the job may have changed since.
                failure.is_of_node = is_of_node;
            }
        }
        match ending.end {
            FinalState::Succeeded => self.failures.succeeded(run),
            FinalState::Failed | FinalState::TimedOut | FinalState::Lost => {
                let failure = Failure { at: ending.finished, is_of_node, rerun: None };
                self.failures.open.insert(run, failure);
            }
            FinalState::Skipped if has_started => self.failures.was_idle(run),
            FinalState::Killed | FinalState::Skipped | FinalState::Missed => {}
        }
    }

    /// A success counts when its fire is over.
    pub(super) fn note_recoveries(&mut self, wall: Wall) {
        for group in self.failures.succeeding.clone() {
            let job = self.failures.fires[&group].job;
            if self.state.fire(job, group).is_none() {
                let is_per_node = self.state.job(job).is_some_and(|job| job.facts.per_node);
                self.failures.succeeding.remove(&group);
                self.failures.recovered(group, is_per_node, wall.second());
            }
        }
    }
}

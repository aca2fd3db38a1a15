//! Follows, from the committed records alone, which retries and callbacks have no release.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::time::Mono;
use bellwether_job::callback::is_callback;
use bellwether_scheduler::run::session::Order;
use bellwether_scheduler::store::{FinalState, Record, State, StateChange};

use super::machine::MS;

pub(super) const NEEDS_RELEASE: &str = "is ordered without a release";
pub(super) const NEVER_LOST: &str = "is lost without a release";
pub(super) const STAYS_CANCELLED: &str = "is ordered after the deletion of its job";

/// The orders that were decided before a deletion leave their node within this time.
const SENT_WITHIN: u64 = 100 * MS;

#[derive(Default)]
pub(super) struct Releases {
    unreleased: BTreeSet<RunId>,
    /// The job of each fire of a callback.
    callbacks: BTreeMap<Index, JobId>,
    /// The record of each deletion, and the simulated time of its commit.
    deletions: BTreeMap<JobId, (Index, u64)>,
    /// How each run has first ended.
    pub(super) ends: BTreeMap<RunId, (String, FinalState)>,
}

impl Releases {
    /// Follows `record`, which has led to `state` at the time `t`.
    pub(super) fn take(&mut self, record: &Record, change: &StateChange, state: &State, t: u64) {
        match (change, record) {
            (StateChange::Claimed(job, group), _) => {
                if let Some(fire) = state.fire(*job, *group).filter(|it| is_callback(&it.spec)) {
                    self.callbacks.insert(*group, *job);
                    self.unreleased.extend(fire.open_runs());
                }
            }
            (StateChange::Retried(_, run), _) => {
                self.unreleased.insert(*run);
            }
            (StateChange::Moved(_, from, to), _) if self.unreleased.remove(from) => {
                self.unreleased.insert(*to);
            }
            (StateChange::JobDeleted(job), _) => {
                self.deletions.insert(*job, (state.applied(), t));
            }
            (_, Record::Release(run)) => {
                self.unreleased.remove(run);
            }
            _ => {}
        }
        for ended in state.ended() {
            let run = ended.execution.id();
            let was_unreleased = self.unreleased.remove(&run);
            assert!(!was_unreleased || ended.ending.end != FinalState::Lost, "{run} {NEVER_LOST}");
            if self.callbacks.contains_key(&run.group) {
                self.ends.insert(run, (ended.name.to_string(), ended.ending.end));
            }
        }
    }

    /// Checks that a process may be requested for `run`.
    pub(super) fn check_spawn(&self, run: RunId) {
        assert!(!self.unreleased.contains(&run), "{run} {NEEDS_RELEASE}");
    }

    /// Checks the `order` that a leader with this `state` sends at the time `t`.
    pub(super) fn check_order(&self, order: &Order, state: &State, t: u64) {
        let run = order.spawn.run;
        // Such an order only repeats the timeout of a process.
        if order.deadline == Mono(0) {
            return;
        }
        self.check_spawn(run);
        if let Some(job) = self.callbacks.get(&run.group)
            && let Some(&(record, at)) = self.deletions.get(job)
        {
            assert!(state.applied() < record || t < at + SENT_WITHIN, "{run} {STAYS_CANCELLED}");
        }
    }
}

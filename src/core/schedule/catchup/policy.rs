//! Selects the due times that are caught up, whether the leader or their node was away.

use bellwether_base::time::Second;
use bellwether_job::{Catchup, Spec};

use crate::schedule::Scheduler;
use crate::store::Job;

/// The end of a catch-up window that has none.
pub const NO_END: Second = Second(i64::MAX);

/// What the keys `catchup`, `catchup_max` and `catchup_window` of a job ask for.
#[derive(Clone, Copy)]
pub(in crate::schedule) struct CatchupPolicy<'a> {
    pub(in crate::schedule) scheduler: &'a Scheduler,
    pub(in crate::schedule) job: &'a Job,
    pub(in crate::schedule) spec: &'a Spec,
}

impl CatchupPolicy<'_> {
    /// How many due times it selects at most.
    pub(super) fn count(self) -> usize {
        match self.spec.catchup {
            Catchup::Skip => 0,
            Catchup::Latest => 1,
            Catchup::All => usize::try_from(self.spec.catchup_max).unwrap_or(usize::MAX),
        }
    }

    /// Until when `due` is caught up, if so many `newer` due times were missed too. `None` if it is
    /// not.
    pub(in crate::schedule) fn selects_until(self, due: Second, newer: usize) -> Option<Second> {
        if newer >= self.count() {
            return None;
        }
        if self.spec.catchup == Catchup::All && self.spec.catchup_window.is_none() {
            return Some(NO_END);
        }
        Some(due.plus(self.scheduler.catchup_window(self.job, self.spec, due)?))
    }
}

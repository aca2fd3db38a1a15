//! Selects the due times that are caught up, whether the leader or their node was away.

use bellwether_base::time::Second;
use bellwether_job::{Catchup, Spec};

use crate::schedule::Scheduler;
use crate::store::Job;

/// Stands for the end of a catch-up window that never closes.
pub const NO_END: Second = Second(i64::MAX);

/// What the keys `catchup`, `catchup_max` and `catchup_window` of a job ask for.
#[derive(Clone, Copy)]
pub(in crate::schedule) struct CatchupPolicy<'a> {
    pub(in crate::schedule) scheduler: &'a Scheduler,
    pub(in crate::schedule) job: &'a Job,
    pub(in crate::schedule) spec: &'a Spec,
}

impl CatchupPolicy<'_> {
    /// The maximum number of due times that are caught up.
    pub(super) fn count(self) -> usize {
        match self.spec.catchup {
            Catchup::Skip => 0,
            Catchup::Latest => 1,
            Catchup::All => usize::try_from(self.spec.catchup_max).unwrap_or(usize::MAX),
        }
    }

    /// The end of the catch-up window of `due`. `newer` is the number of later due times that were
    /// missed, too. `None` if `due` is not to be caught up at all.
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

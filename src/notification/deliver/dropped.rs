//! Collects the numbers of dropped notifications for the log.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::time::Mono;

/// How often the numbers are logged at most.
const LOGGED_EVERY: Duration = Duration::from_mins(1);

/// Why notifications are dropped.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DropCause {
    /// Too many were waiting for the recipient with this label.
    QueueFull(String),
    /// No rule names their recipient any more.
    NoRecipient,
    /// Events came faster than the leader could decide about them.
    Overload,
}

/// The dropped notifications that are not logged yet.
#[derive(Debug, Default)]
pub(super) struct DropLog {
    counts: BTreeMap<DropCause, u64>,
    next: Mono,
}

impl DropLog {
    pub(super) fn add(&mut self, cause: DropCause, count: u64) {
        *self.counts.entry(cause).or_default() += count;
    }

    /// When [`DropLog::take`] returns something.
    pub(super) fn due(&self) -> Option<Mono> {
        (!self.counts.is_empty()).then_some(self.next)
    }

    /// The numbers to log now.
    pub(super) fn take(&mut self, now: Mono) -> BTreeMap<DropCause, u64> {
        if self.due().is_none_or(|at| now < at) {
            return BTreeMap::new();
        }
        self.next = now + LOGGED_EVERY;
        std::mem::take(&mut self.counts)
    }
}

//! The rules on which a node's guarantees depend. A test build can break each of them on purpose,
//! see [`bellwether_base::fault`]. The simulation of a cluster must then find a fault.

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::time::Second;
use bellwether_core::store::{MemberState, Record};

use super::{Core, DiskSpace, Leaving};

/// A step back of the wall clock by more than this is a correction.
pub(super) const CORRECTION_MS: i64 = 3 * 3_600 * 1_000;
/// The wall clock and the monotonic clock may drift apart by this between two comparisons.
pub(super) const STEP_MS: i64 = 1_000;

impl Core {
    /// Whether a leader may decide what is due.
    pub(super) fn may_decide(&self) -> bool {
        self.is_registered()
            && self.clock.is_trusted()
            && self.space != DiskSpace::Full
            && self.leaving == Leaving::No
            && self.handover.is_none()
            && !self.is_superseded()
            && !self.log.affects_all_jobs(&self.state)
    }

    /// Whether the registry contains the current start of this node. Until then, the registry may
    /// say that the node has left, or contain its old tags. A due time would be skipped because
    /// there is no node for it, or be assigned to the wrong nodes.
    pub(super) fn is_registered(&self) -> bool {
        self.state.member(self.identity.node).is_some_and(|member| {
            member.boot == self.identity.boot && member.state == MemberState::Registered
        })
    }

    /// Whether the registry contains the current data directory of this node. Until then, runs that
    /// were ordered with an earlier data directory seem to be open, and this node would report that
    /// they never started.
    pub(super) fn is_directory_registered(&self) -> bool {
        let member = self.state.member(self.identity.node);
        member.is_some_and(|member| member.store == self.identity.store)
    }
}

/// The schema in which a leader that reads schemas up to `newest` writes `record`: the oldest one
/// that can express the record, because other servers may be unable to read newer ones.
pub(super) fn schema_of(record: &Record, newest: u16) -> u16 {
    if is_injected(InjectedFault::NewestSchema) {
        return newest;
    }
    record.schema()
}

/// Whether a leader applies a claim, and starts its runs, only after that is committed.
pub(super) fn claims_wait_for_commit() -> bool {
    !is_injected(InjectedFault::StartBeforeCommit)
}

/// Whether a leader serves a consistent read only after a majority has confirmed that it leads.
pub(super) fn read_needs_majority() -> bool {
    !is_injected(InjectedFault::ReadWithoutRound)
}

/// The mark of a job after an edit that requests `mark`. The new mark is never earlier than the
/// last `decided` due time.
pub(super) fn mark_after_edit(mark: Option<Second>, decided: Option<Second>) -> Option<Second> {
    if is_injected(InjectedFault::MarkNotResetOnEdit) {
        return None;
    }
    mark.map(|mark| decided.map_or(mark, |decided| mark.max(decided)))
}

/// Whether a step of the wall clock by `step_ms` milliseconds moves the marks of the jobs back.
pub(super) fn is_correction(step_ms: i64) -> bool {
    step_ms < if is_injected(InjectedFault::BackStepRefires) { -STEP_MS } else { -CORRECTION_MS }
}

/// Whether the node accepts the clock after the waiting time, even if it still seems wrong, and
/// corrects the marks of the jobs.
pub(super) fn wrong_clock_is_believed() -> bool {
    !is_injected(InjectedFault::FutureClockBlocks)
}

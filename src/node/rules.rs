//! The rules on which a node's guarantees depend. A test build can break each of them on purpose,
//! see [`bellwether_base::fault`]. The simulation of a cluster must then find a fault.

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::time::Second;
use bellwether_scheduler::store::Record;

/// A step back of the wall clock by more than this is a correction.
pub(super) const CORRECTION_MS: i64 = 3 * 3_600 * 1_000;
/// The wall clock and the monotonic clock may drift apart by this between two comparisons.
pub(super) const STEP_MS: i64 = 1_000;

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
    let limit = if is_injected(InjectedFault::BackStepRefires) { STEP_MS } else { CORRECTION_MS };
    step_ms < -limit
}

/// Whether the node accepts the clock after the waiting time, even if it still seems wrong, and
/// corrects the marks of the jobs.
pub(super) fn wrong_clock_is_believed() -> bool {
    !is_injected(InjectedFault::FutureClockBlocks)
}

/// Whether a node tells the leader what keeps it from working.
pub(super) fn impairment_is_reported() -> bool {
    !is_injected(InjectedFault::ImpairmentIsHidden)
}

//! The rules that prevent a run from being lost or started twice. A test build can break each of
//! them on purpose, see [`bellwether_base::fault`]. The simulation of a cluster must then find a
//! fault.

use std::time::Duration;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{Epoch, RunId};
use bellwether_base::time::Mono;
use bellwether_job::fields::http::DEFAULT_TIMEOUT;
use bellwether_job::{Executor, Spec};

/// The longest time that a run stays open while its node has no session. After that, the run is
/// lost.
pub(super) const LOST_AFTER: Duration = Duration::from_hours(6);
/// How long after the timeout of a run the leader still waits for the session of its node.
pub(super) const LOST_GRACE: Duration = Duration::from_mins(1);
/// The same for a callback.
const CALL_GRACE: Duration = Duration::from_secs(10);

/// An order is valid for at most this time after the last message of its node. The leader repeats
/// it while the node responds.
const LEASE: Duration = Duration::from_secs(20);
/// A node that has been silent for this time starts no run any more. The margin is for the delay of
/// messages, and for a former leader that has not noticed its successor yet.
pub const ORDERS_END_AFTER: Duration = Duration::from_secs(25);

/// Until when an order with this `deadline` is valid on a node that was last `heard` at that time.
pub fn leased(deadline: Mono, heard: Mono) -> Mono {
    if is_injected(InjectedFault::OrderOutlivesLease) {
        return deadline;
    }
    deadline.min(heard + LEASE)
}

/// Whether a run that was ordered moves only after its node has given the order back.
pub(super) fn move_needs_withdrawal() -> bool {
    !is_injected(InjectedFault::MoveWithoutWithdrawal)
}

/// Whether a retry or a callback is ordered only after its release is committed.
pub(super) fn order_needs_release() -> bool {
    !is_injected(InjectedFault::OrderBeforeRelease)
}

/// Whether a call that has got its slot is no longer given up for its long wait.
pub(super) fn slot_ends_wait() -> bool {
    !is_injected(InjectedFault::WaitOutlivesRelease)
}

/// Whether a free slot goes to a node with few open calls.
pub(super) fn calls_avoid_busy_nodes() -> bool {
    !is_injected(InjectedFault::CallsFollowBusyNode)
}

/// Whether a call that has sent nothing is tried again.
pub(super) fn unsent_call_is_tried_again() -> bool {
    !is_injected(InjectedFault::UnsentCallFails)
}

/// Whether such a try needs the word of the node that nothing was sent.
pub(super) fn only_unsent_call_is_tried_again() -> bool {
    !is_injected(InjectedFault::SentCallIsRepeated)
}

/// Whether a new leader asks about the state of `run`, which is open in the journal.
pub(super) fn is_queried(run: RunId) -> bool {
    run.attempt == 1 || retries_are_owed()
}

/// Whether a new leader decides the retries that the last one has not decided.
pub(super) fn retries_are_owed() -> bool {
    !is_injected(InjectedFault::RetryLostOnFailover)
}

/// Whether the leader repeats in each session which runs of the node must end.
pub(super) fn kill_is_repeated() -> bool {
    !is_injected(InjectedFault::KillLostOnFailover)
}

/// Whether a started run whose node can't be reached is recorded as lost, not as missed.
pub(super) fn started_run_is_lost() -> bool {
    !is_injected(InjectedFault::MissedWrittenForStarted)
}

/// How long after the end of the last session a run of `spec` is lost: when its timeout must have
/// ended it, or after [`LOST_AFTER`].
pub(super) fn lost_after(spec: Option<&Spec>) -> Duration {
    let Some(spec) = spec else { return LOST_AFTER };
    match spec.executor {
        // A call must not keep its receiver waiting for a long start deadline.
        Executor::Http if spec.is_callback() && !is_injected(InjectedFault::CallAwaitsDeadline) => {
            let timeout = spec.timeout.unwrap_or(DEFAULT_TIMEOUT);
            LOST_AFTER.min(ORDERS_END_AFTER + timeout + spec.kill_grace + CALL_GRACE)
        }
        Executor::Http => ended_after(spec, spec.timeout.or(Some(DEFAULT_TIMEOUT))),
        Executor::Shell => ended_after(spec, spec.timeout),
    }
}

/// How long after its order a run with this `timeout` is over; at most [`LOST_AFTER`].
pub(super) fn ended_after(spec: &Spec, timeout: Option<Duration>) -> Duration {
    let Some(timeout) = timeout else { return LOST_AFTER };
    LOST_AFTER.min(spec.start_deadline + timeout + spec.kill_grace + LOST_GRACE)
}

/// How many of the targets of a claim are ordered to start their runs: all.
pub(super) fn targets_ordered() -> usize {
    if is_injected(InjectedFault::SecondTargetRefused) { 1 } else { usize::MAX }
}

/// Whether a run waits until its node has a session, as long as its deadline allows.
pub(super) fn run_waits_for_session() -> bool {
    !is_injected(InjectedFault::NoSessionMeansSkip)
}

/// Whether a node takes orders only from its leader, in their session.
pub(super) fn order_needs_session() -> bool {
    !is_injected(InjectedFault::LowEpochObeyed)
}

/// Whether a node that has seen a leader of the epoch `seen` obeys one of the epoch `epoch`.
pub(super) fn may_obey(epoch: Epoch, seen: Epoch) -> bool {
    epoch >= seen || is_injected(InjectedFault::LowEpochObeyed)
}

/// Whether a worker that has accepted a run ignores further orders to start it.
pub(super) fn run_starts_once() -> bool {
    !is_injected(InjectedFault::NoWorkerDedup)
}

/// Whether a worker requests a process only after the acceptance of the run is on disk.
pub(super) fn acceptance_is_durable_first() -> bool {
    !is_injected(InjectedFault::AcceptedNotFsynced)
}

/// Whether the launcher keeps the end of a run until the worker has it on disk.
pub(super) fn launcher_keeps_end() -> bool {
    !is_injected(InjectedFault::EndAckedBeforeFsync)
}

/// Whether a run that may have had a process is never started again.
pub(super) fn lost_run_stays_lost() -> bool {
    !is_injected(InjectedFault::LostIsRetried)
}

/// Whether a run may have a process while its node has not been heard.
pub(super) fn leader_hears_nodes_first() -> bool {
    !is_injected(InjectedFault::LeaderJudgesUnheard)
}

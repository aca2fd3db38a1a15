//! The rules that determine which due times are claimed and that no due time is lost. Tests break
//! some of these rules on purpose to prove that the simulated cluster detects the fault, see
//! [`bellwether_base::fault`].

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::Index;
use bellwether_base::time::Second;
use bellwether_job::{Catchup, Spec};

use super::catchup::policy::CatchupPolicy;
use super::{JobTimeline, Scheduler, whole_seconds};
use crate::store::Job;

/// The greatest age, in seconds, of a due time that counts as delayed and not as missed, if it
/// passed during the leader's term. A delayed due time is claimed whatever the catch-up policy is.
const DELAY_MAX: i64 = 10;

/// Limits on the newest due times that are claimed. A due time is claimed if at least one of the
/// limits allows it.
#[derive(Clone, Copy)]
pub(super) struct CatchupLimits<'a> {
    /// The due times that this policy selects at `now` are allowed.
    pub(super) policy: CatchupPolicy<'a>,
    pub(super) now: Second,
    /// This number of due times is always allowed.
    pub(super) at_least: usize,
    /// All due times since this second are allowed.
    pub(super) all_from: Second,
}

impl CatchupLimits<'_> {
    /// Whether `policy` or `at_least` allows `due`, which has `newer` undecided ones after it.
    pub(super) fn allows(self, due: Second, newer: usize) -> bool {
        newer < self.at_least || self.policy.selects_until(due, newer) >= Some(self.now)
    }
}

impl Scheduler {
    /// Whether this leader has left `due` undecided for long, although no other work was waiting.
    pub(super) fn has_stalled(&self, due: Second, now: Second) -> bool {
        self.backlog.is_none() && self.live_since <= due && now - due > DELAY_MAX
    }

    /// Determines which of the undecided due times are claimed.
    pub(super) fn wanted<'a>(
        &'a self,
        job: &'a Job,
        spec: &'a Spec,
        newest: Second,
        now: Second,
    ) -> CatchupLimits<'a> {
        let fresh = now - newest <= whole_seconds(spec.start_deadline);
        let delayed_since = now.plus(-DELAY_MAX);
        let waited_since = self.backlog.as_ref().map(|backlog| {
            backlog.since.min(delayed_since).max(now.plus(-whole_seconds(spec.start_deadline)))
        });
        CatchupLimits {
            policy: CatchupPolicy { scheduler: self, job, spec },
            now,
            at_least: usize::from(fresh),
            all_from: self.live_since.max(waited_since.unwrap_or(delayed_since)),
        }
    }
}

/// Whether a due time that has waited for a node since `since` is dropped in favour of a newer one.
/// The same would have happened to it in an outage of the leader.
pub(crate) fn gives_way(catchup: Catchup, since: Second, now: Second) -> bool {
    catchup != Catchup::All && now - since > DELAY_MAX
}

/// A new leader decides all due times since the last decided one, even those that passed while
/// there was no leader.
pub(super) fn owed_timeline(timeline: JobTimeline<'_>, live_since: Second) -> JobTimeline<'_> {
    if is_injected(InjectedFault::ResumeFromNow) {
        return JobTimeline { starts: timeline.starts.max(Some(live_since)), ..timeline };
    }
    timeline
}

/// Returns the last record whose end of a parent job a new leader ignores. This is 0, so that it
/// ignores none.
pub(super) fn forgotten_ends(applied: Index) -> Index {
    if is_injected(InjectedFault::ChildLostOnFailover) { applied } else { Index(0) }
}

/// Due times before those that are `claimed` always need a skip record.
pub(super) fn skip_needs_record(claimed: &[Second]) -> bool {
    claimed.is_empty() || !is_injected(InjectedFault::SkipWithoutRecord)
}

/// Whether the leader notices that a clock which was set back has gone forward again. It then does
/// not decide the due times in between a second time.
pub(super) fn clock_return_is_noticed() -> bool {
    !is_injected(InjectedFault::CorrectedClockRepeats)
}

/// Whether a node that can work again catches up what it has missed.
pub(super) fn nodes_catch_up() -> bool {
    !is_injected(InjectedFault::ReturnCatchesNothingUp)
}

/// Whether only a run that is known to have a process can take longer than usual.
pub(super) fn long_run_has_process() -> bool {
    !is_injected(InjectedFault::UnstartedRunIsLong)
}

/// Whether acknowledged work is left out of a catch-up.
pub(super) fn acknowledged_work_rests() -> bool {
    !is_injected(InjectedFault::AcknowledgedIsCaughtUp)
}

/// Whether acknowledged work no longer makes its job late.
pub(super) fn acknowledged_work_is_excused() -> bool {
    !is_injected(InjectedFault::AcknowledgedIsLate)
}

/// Whether the work of a removed node no longer makes its job late.
pub(super) fn removed_work_is_excused() -> bool {
    !is_injected(InjectedFault::RemovedWorkIsLate)
}

/// Whether only the catch-up of a node holds back the alert about its misses.
pub(super) fn catchup_holds_own_miss() -> bool {
    !is_injected(InjectedFault::AnyCatchupHoldsMiss)
}

/// Whether a live process keeps its job from being late until it is long.
pub(super) fn process_postpones_late() -> bool {
    !is_injected(InjectedFault::LiveRunIsLate)
}

/// Whether a miss that is still open at the end of a grace period is notified.
pub(super) fn grace_ends() -> bool {
    !is_injected(InjectedFault::GraceNeverEnds)
}

/// Whether a node that is drained with an end must later catch up its runs of a job that runs on
/// each node.
pub(super) fn timed_drain_is_owed() -> bool {
    !is_injected(InjectedFault::TimedDrainIsWaived)
}

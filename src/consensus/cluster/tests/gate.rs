//! Checks that the simulations detect every injected fault. Otherwise, they would prove
//! nothing.
//!
//! Each fault is tested in random simulations with the kinds of failures that can reveal it, or in
//! a scripted scenario if random faults reveal it too rarely. The same simulation without the
//! fault must succeed. An ignored test measures `SIM_GATE` times how many seeds each fault needs.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::seeds::number;

use super::plan::{Kind, Outcome, Plan};
use super::scenarios;
use super::world::World;

/// Each fault must be detected within this many seeds.
const SEEDS_MAX: u64 = 60;

/// How a fault is detected: in random simulations with these kinds of failures, or in a scripted
/// scenario with this many voters.
enum Shown {
    Worlds(&'static [Kind]),
    Scene(u32, fn(&mut World)),
}

#[expect(clippy::too_many_lines, reason = "one line for each fault")]
fn shown_by(fault: InjectedFault) -> Shown {
    use Kind::{Crash, CrashAll, Cut, Delay, Doubled, Loss, Pause, Replay, Slow, Split};
    use Kind::{Stall, Wipe};
    match fault {
        InjectedFault::PlainBully => Shown::Worlds(&[Crash, Split, Slow, Cut]),
        InjectedFault::IndexOnly => Shown::Scene(3, scenarios::long_against_new),
        InjectedFault::GossipQuorum => Shown::Worlds(&[Split, Cut, Crash]),
        InjectedFault::OldEpochCount => Shown::Scene(5, scenarios::s03),
        InjectedFault::AckBeforeFsync | InjectedFault::SelfBeforeFsync => {
            Shown::Worlds(&[Crash, Slow])
        }
        InjectedFault::VoteBeforeFsync => Shown::Worlds(&[Crash, Slow]),
        InjectedFault::NoPromiseDisk => Shown::Worlds(&[Crash, CrashAll]),
        InjectedFault::VoteTwice => Shown::Worlds(&[Split, Pause, Delay, Loss]),
        InjectedFault::EpochMarkerAheadOfLog => Shown::Worlds(&[Split, Cut, Pause, Delay, Crash]),
        InjectedFault::NoFence => Shown::Worlds(&[Replay, Crash, Pause, Loss]),
        InjectedFault::StickyVoid => Shown::Worlds(&[Replay, Loss, Split, Delay]),
        InjectedFault::TruncOnShort => Shown::Worlds(&[Delay, Doubled, Slow]),
        InjectedFault::StaleCompletion => Shown::Scene(5, scenarios::s20),
        InjectedFault::TwoConfigChanges => Shown::Scene(3, scenarios::out_one_by_one),
        InjectedFault::WipedSameId => Shown::Worlds(&[Wipe, Wipe, Slow, Cut, Stall, Crash]),
        InjectedFault::RolledBackDisk => Shown::Scene(3, scenarios::put_back_and_asked),
        // The faults about encryption, logs and runs have tests in their own modules.
        InjectedFault::ReplayWindowOff
        | InjectedFault::NewestSchema
        | InjectedFault::StartBeforeCommit
        | InjectedFault::AcceptedNotFsynced
        | InjectedFault::NoWorkerDedup
        | InjectedFault::LowEpochObeyed
        | InjectedFault::ResumeFromNow
        | InjectedFault::MarkNotResetOnEdit
        | InjectedFault::SecondTargetRefused
        | InjectedFault::BackStepRefires
        | InjectedFault::FutureClockBlocks
        | InjectedFault::LostIsRetried
        | InjectedFault::RetryLostOnFailover
        | InjectedFault::ChildLostOnFailover
        | InjectedFault::KillLostOnFailover
        | InjectedFault::PauseIsOwed
        | InjectedFault::SkipWithoutRecord
        | InjectedFault::NoSessionMeansSkip
        | InjectedFault::MissedWrittenForStarted
        | InjectedFault::SnapshotWithoutOpenRuns
        | InjectedFault::ReadWithoutRound
        | InjectedFault::RecoveryCatchesUp
        | InjectedFault::RetrySkipsLock
        | InjectedFault::LockWaiterForgotten
        | InjectedFault::RetriedIsForgotten
        | InjectedFault::UnstartedRunIsLong
        | InjectedFault::MoveWithoutWithdrawal
        | InjectedFault::OrderOutlivesLease
        | InjectedFault::ImpairmentIsHidden
        | InjectedFault::RerunLeavesMiss
        | InjectedFault::OverlapHidesMiss
        | InjectedFault::ReturnCatchesNothingUp
        | InjectedFault::OwedWorkIsSkipped
        | InjectedFault::OtherWorkDisplaces
        | InjectedFault::CorrectedClockRepeats
        | InjectedFault::RerunIsGuessed
        | InjectedFault::OldRerunEndsIncident
        | InjectedFault::OtherValuesEndIncident
        | InjectedFault::OtherNodeEndsIncident
        | InjectedFault::SuccessEndsOwedMisses
        | InjectedFault::SkipCodeEndsFailure
        | InjectedFault::IncidentOutlivesNode
        | InjectedFault::AcknowledgedIsCaughtUp
        | InjectedFault::AcknowledgedIsLate
        | InjectedFault::LiveRunIsLate
        | InjectedFault::LeaderJudgesUnheard
        | InjectedFault::EachStopRenewsGrace
        | InjectedFault::TransientShareIsOwed
        | InjectedFault::GraceNeverEnds
        | InjectedFault::TimedDrainIsWaived
        | InjectedFault::DrainedNodeRecovers
        | InjectedFault::MovedWorkStaysFailed
        | InjectedFault::NewDefaultIsOtherWork
        | InjectedFault::AckCoversOtherNodes
        | InjectedFault::AckJoinsIncidents
        | InjectedFault::FurtherNodeIsSilent
        | InjectedFault::RetriedLossIsSent
        | InjectedFault::RemovedWorkIsLate
        | InjectedFault::AnyCatchupHoldsMiss
        | InjectedFault::OrderBeforeRelease
        | InjectedFault::MoveReleases
        | InjectedFault::WaitOutlivesRelease
        | InjectedFault::CallsFollowBusyNode
        | InjectedFault::UnsentCallFails
        | InjectedFault::SentCallIsRepeated
        | InjectedFault::CallAwaitsDeadline
        | InjectedFault::RerunHidesRetry
        | InjectedFault::RetryIgnoresEdit
        | InjectedFault::DisabledJobGoesOn
        | InjectedFault::RetryKeepsPlace
        | InjectedFault::CancelAfterRelease
        | InjectedFault::MoveKeepsRetry
        | InjectedFault::ChildWaitsForAllNodes
        | InjectedFault::ChildFollowsTwice
        | InjectedFault::FailureBeforeLastRetry
        | InjectedFault::RetryFreesTurn
        | InjectedFault::TurnsPerFire
        | InjectedFault::RollIgnoresFailure
        | InjectedFault::PauseDropsWork
        | InjectedFault::RerunRepeatsDoneWork
        | InjectedFault::RerunOutlivesRelease
        | InjectedFault::DeletedCallIsOrdered
        | InjectedFault::RemedyIsUnchecked
        | InjectedFault::EndAckedBeforeFsync
        | InjectedFault::PaddingIsTorn
        | InjectedFault::AnyZerosArePadding
        | InjectedFault::RestOfBlockIsPadding
        | InjectedFault::PaddingTearsOpenGroup
        | InjectedFault::PaddingProvesLaterWrite
        | InjectedFault::PaddingLengthensTear
        | InjectedFault::ApplyReadsClock => panic!("{fault:?} is not seen by servers alone"),
    }
}

fn lived(plan: &Plan, fault: Option<InjectedFault>) -> Outcome {
    let _injection = Injection::new(fault);
    plan.outcome()
}

/// The violation that a scripted scenario has detected, if there is one.
fn played(voters: u32, scene: fn(&mut World), fault: Option<InjectedFault>) -> Option<String> {
    let _injection = Injection::new(fault);
    let mut world = scenarios::staged(voters, 0);
    world.transcript = None;
    let played = catch_unwind(AssertUnwindSafe(|| scene(&mut world)));
    world.checks.broken.or(played.err().map(|_| "the scene ends in another way".into()))
}

/// Looks for a simulation that detects `fault`. Returns its plan, the violation, and the number
/// of simulations that were needed.
fn catch(fault: InjectedFault, kinds: &[Kind], from: u64) -> Option<(Plan, String, u64)> {
    (0..SEEDS_MAX).find_map(|nth| {
        let plan = Plan::of(from + nth, kinds);
        let broken = lived(&plan, Some(fault)).broken?;
        Some((plan, broken, nth + 1))
    })
}

fn is_caught(fault: InjectedFault) {
    let kinds = match shown_by(fault) {
        Shown::Worlds(kinds) => kinds,
        Shown::Scene(voters, scene) => {
            let broken = played(voters, scene, Some(fault));
            println!("{fault:?}: {}", broken.expect("the scene shows the fault"));
            assert_eq!(played(voters, scene, None), None, "without {fault:?}");
            return;
        }
    };
    let Some((plan, broken, _)) = catch(fault, kinds, 0) else {
        panic!("{fault:?} is caught by none of {SEEDS_MAX} worlds");
    };
    println!("{fault:?}, seed {}: {broken}", plan.seed);
    let sound = lived(&plan, None).broken;
    assert_eq!(sound, None, "seed {} fails without {fault:?}, too", plan.seed);
}

/// Defines one test for each fault, with the name of the fault.
macro_rules! caught {
    ($($name:ident $fault:ident)*) => {
        $(#[test]
        fn $name() {
            is_caught(InjectedFault::$fault);
        })*

        const ALL: &[InjectedFault] = &[$(InjectedFault::$fault),*];
    };
}

caught! {
    a_plain_bully_is_caught PlainBully
    comparing_lengths_only_is_caught IndexOnly
    a_quorum_of_those_alive_is_caught GossipQuorum
    committing_an_old_epoch_by_counting_is_caught OldEpochCount
    an_ack_before_the_fsync_is_caught AckBeforeFsync
    counting_oneself_before_the_fsync_is_caught SelfBeforeFsync
    a_vote_before_the_fsync_is_caught VoteBeforeFsync
    a_promise_that_is_not_stored_is_caught NoPromiseDisk
    voting_twice_is_caught VoteTwice
    an_epoch_ahead_of_the_journal_is_caught EpochMarkerAheadOfLog
    obeying_an_old_leader_is_caught NoFence
    unseating_a_leader_is_caught StickyVoid
    cutting_at_a_short_append_is_caught TruncOnShort
    a_stale_completion_is_caught StaleCompletion
    two_changes_at_once_are_caught TwoConfigChanges
    a_wiped_disk_under_the_same_name_is_caught WipedSameId
    a_disk_that_went_back_is_caught RolledBackDisk
}

/// Prints how many seeds each fault needs. This helps to tune the simulations.
#[test]
#[ignore = "a long measurement, which `make sim-figures` runs"]
fn measure_the_seeds_that_each_fault_needs() {
    let times = number("SIM_GATE").unwrap_or(1);
    for &fault in ALL {
        let Shown::Worlds(kinds) = shown_by(fault) else { continue };
        let mut took = Vec::new();
        let mut first = None;
        for time in 0..times {
            let caught = catch(fault, kinds, time * SEEDS_MAX);
            took.push(caught.as_ref().map_or(SEEDS_MAX, |&(.., took)| took));
            first = first.or(caught);
        }
        took.sort_unstable();
        let median = took[took.len() / 2];
        let missed = took.iter().filter(|&&n| n == SEEDS_MAX);
        println!("{fault:?}: median {median} seeds, {} of {times} without", missed.count());
        if let Some((plan, broken, _)) = first {
            println!("    seed {}: {broken}", plan.seed);
        }
    }
}

//! The simulations must detect each rule that is broken on purpose. Random faults reveal some
//! faults too rarely; these have their own scenarios.
//!
//! A search begins at the seed that last revealed its fault. A change of the product or of a
//! simulation can make the search longer; then copy the seeds that `--show-output` prints.

use std::any::Any;
use std::panic::catch_unwind;

use bellwether_base::fault::{InjectedFault, Injection};

use super::world::World;
use super::{ledger, live, views, with_recipient};

/// The faults, the first seed with which each one is tested, and what its check says.
const FAULTS: [(InjectedFault, u64, &str); 10] = [
    (InjectedFault::StartBeforeCommit, 0, "is not on the disks of a majority"),
    (InjectedFault::AcceptedNotFsynced, 0, "is asked for, and the runs log has"),
    (InjectedFault::ResumeFromNow, 11, "due times are decided in order"),
    (InjectedFault::MarkNotResetOnEdit, 0, "an edit of the times or an enable moves the mark"),
    (InjectedFault::SecondTargetRefused, 1, "runs stay open"),
    (InjectedFault::BackStepRefires, 10, "no clock was wrong by hours"),
    (InjectedFault::LostIsRetried, 176, "is started a second time"),
    (InjectedFault::SkipWithoutRecord, 10, "due times are decided in order"),
    (InjectedFault::NoSessionMeansSkip, 18, "is recorded as missed after"),
    (InjectedFault::ApplyReadsClock, 0, "has made another state"),
];
/// The faults of locks, and what the invariant says of each.
const OF_LOCKS: [(InjectedFault, &str); 2] = [
    (InjectedFault::RetrySkipsLock, "is one holder too many"),
    (InjectedFault::LockWaiterForgotten, "is forgotten"),
];
/// The faults of views, and the rule of their oracle that each breaks.
const OF_VIEWS: [(InjectedFault, &str); 3] = [
    (InjectedFault::RetriedIsForgotten, views::OUTCOME_IS_TRUE),
    (InjectedFault::UnstartedRunIsLong, views::NO_PROCESS_IS_NOT_LONG),
    (InjectedFault::RerunLeavesMiss, views::MISSED_IS_TRUE),
];
/// The faults of due times, the first seed with which each one is tested, and the rule of the model
/// that it breaks.
const OF_DUE_TIMES: [(InjectedFault, u64, &str); 7] = [
    (InjectedFault::OverlapHidesMiss, 2, ledger::ONLY_WAIVERS_SKIP),
    (InjectedFault::ReturnCatchesNothingUp, 23, ledger::IS_CAUGHT_UP),
    (InjectedFault::OwedWorkIsSkipped, 2, ledger::OWED_WORK_WAITS),
    (InjectedFault::OtherWorkDisplaces, 38, ledger::ONLY_WAIVERS_SKIP),
    (InjectedFault::CorrectedClockRepeats, 65, ledger::NOTHING_RUNS_TWICE),
    (InjectedFault::ChildWaitsForAllNodes, 20, ledger::CHILD_IS_PROMPT),
    (InjectedFault::RerunIsGuessed, 297, ledger::SUCCESS_STAYS),
];
/// Likewise, the faults of incidents and of `late`.
const OF_ATTENTION: [(InjectedFault, u64, &str); 13] = [
    (InjectedFault::OldRerunEndsIncident, 69, ledger::UNDONE_IS_SHOWN),
    (InjectedFault::OtherValuesEndIncident, 17, ledger::UNDONE_IS_SHOWN),
    (InjectedFault::OtherNodeEndsIncident, 5, ledger::UNDONE_IS_SHOWN),
    (InjectedFault::DrainedNodeRecovers, 23, ledger::UNDONE_IS_SHOWN),
    (InjectedFault::MovedWorkStaysFailed, 26, ledger::SHOWN_IS_UNDONE),
    (InjectedFault::NewDefaultIsOtherWork, 18, ledger::SHOWN_IS_UNDONE),
    (InjectedFault::SuccessEndsOwedMisses, 0, ledger::UNDONE_IS_SHOWN),
    (InjectedFault::SkipCodeEndsFailure, 26, ledger::UNDONE_IS_SHOWN),
    (InjectedFault::AcknowledgedIsCaughtUp, 21, ledger::ACKNOWLEDGED_RESTS),
    (InjectedFault::AcknowledgedIsLate, 84, ledger::LATE_IS_OVERDUE),
    (InjectedFault::IncidentOutlivesNode, 32, ledger::SHOWN_IS_UNDONE),
    (InjectedFault::LiveRunIsLate, 10, ledger::LATE_IS_OVERDUE),
    (InjectedFault::LeaderJudgesUnheard, 75, ledger::LATE_IS_OVERDUE),
];
/// Most simulations that may be needed to detect a fault.
const WORLDS_MAX: u64 = 100;

/// The faults that the simulation of a single node detects. Its clock may be wrong by years.
const OF_ONE: [(InjectedFault, u64, &str); 1] =
    [(InjectedFault::FutureClockBlocks, 25, "fires late, or never")];

/// The fault of that name.
pub(super) fn named(name: &str) -> Option<InjectedFault> {
    let steered = [
        InjectedFault::NoWorkerDedup,
        InjectedFault::MissedWrittenForStarted,
        InjectedFault::LowEpochObeyed,
        InjectedFault::ReadWithoutRound,
        InjectedFault::RetryLostOnFailover,
        InjectedFault::ChildLostOnFailover,
        InjectedFault::KillLostOnFailover,
        InjectedFault::PauseIsOwed,
        InjectedFault::PauseDropsWork,
        InjectedFault::SnapshotWithoutOpenRuns,
        InjectedFault::MoveWithoutWithdrawal,
        InjectedFault::OrderOutlivesLease,
        InjectedFault::ImpairmentIsHidden,
        InjectedFault::EndAckedBeforeFsync,
    ];
    let all = FAULTS.iter().chain(&OF_ONE).chain(&OF_DUE_TIMES).chain(&OF_ATTENTION);
    let all = all.map(|&(fault, ..)| fault).chain(steered);
    let all = all.chain(OF_LOCKS.iter().chain(&OF_VIEWS).map(|&(fault, _)| fault));
    all.into_iter().find(|fault| format!("{fault:?}") == name)
}

/// Whether a simulation has ended with `complaint`, or with a broken invariant of the product. Any
/// other panic may be a bug of the simulation.
pub(super) fn is_detection(panic: Option<Box<dyn Any + Send>>, complaint: &str) -> bool {
    let Some(panic) = panic else { return false };
    let message = match panic.downcast_ref::<String>() {
        Some(message) => message.as_str(),
        None => panic.downcast_ref::<&str>().copied().unwrap_or_default(),
    };
    // `assert_eq!` puts its own words first.
    let is_invariant =
        message.starts_with("invariant: ") || message.contains("failed: invariant: ");
    is_invariant || message.contains(complaint)
}

#[test]
fn only_the_expected_complaint_or_an_invariant_is_a_detection() {
    let panic_of = |check: fn()| catch_unwind(check).err();
    for (panic, is_detected) in [
        (None, false),
        (panic_of(|| panic!("index out of bounds")), false),
        (panic_of(|| assert_eq!(1, 2, "another check")), false),
        (panic_of(|| assert_eq!(1, 2, "runs stay open")), true),
        (panic_of(|| panic!("invariant: it holds")), true),
        (panic_of(|| assert_eq!(1, 2, "invariant: it holds")), true),
    ] {
        assert_eq!(is_detection(panic, "runs stay open"), is_detected);
    }
}

#[test]
fn each_fault_is_detected_in_a_cluster() {
    for (fault, first, complaint) in FAULTS {
        let _injection = Injection::new(Some(fault));
        let fails = |seed: &u64| is_detection(live(&mut with_recipient(*seed)).err(), complaint);
        let found = (first..first + WORLDS_MAX).find(fails);
        assert!(found.is_some(), "{fault:?} is not caught");
        println!("{fault:?} is caught with seed {found:?}");
    }
}

#[test]
fn the_invariant_of_locks_detects_each_of_their_faults() {
    for (fault, complaint) in OF_LOCKS {
        let _injection = Injection::new(Some(fault));
        let panics = (2..3 * WORLDS_MAX).step_by(3).map(|seed| live(&mut World::new(seed)).err());
        let mut messages = panics.flatten().filter_map(|panic| panic.downcast::<String>().ok());
        assert!(messages.any(|message| message.contains(complaint)), "{fault:?} is not caught");
    }
}

#[test]
fn the_oracle_of_views_detects_each_of_their_faults() {
    for (fault, rule) in OF_VIEWS {
        let _injection = Injection::new(Some(fault));
        // In some worlds, the oracle of the journal objects first.
        let breaks = |seed: &u64| catch_unwind(|| views::breaks(*seed, rule)).unwrap_or(false);
        let found = (0..WORLDS_MAX).find(breaks);
        assert!(found.is_some(), "{fault:?} is not caught");
        println!("{fault:?} is caught with seed {found:?}");
    }
}

#[test]
fn the_model_detects_a_miss_that_is_called_skipped() {
    check_model_detects(InjectedFault::OverlapHidesMiss);
}

#[test]
fn the_model_detects_a_node_that_returns_and_catches_nothing_up() {
    check_model_detects(InjectedFault::ReturnCatchesNothingUp);
}

#[test]
fn the_model_detects_owed_work_that_is_skipped() {
    check_model_detects(InjectedFault::OwedWorkIsSkipped);
}

#[test]
fn the_model_detects_a_due_time_that_is_skipped_for_other_work() {
    check_model_detects(InjectedFault::OtherWorkDisplaces);
}

#[test]
fn the_model_detects_a_due_time_that_a_corrected_clock_repeats() {
    check_model_detects(InjectedFault::CorrectedClockRepeats);
}

#[test]
fn the_model_detects_a_rerun_whose_original_is_guessed() {
    check_model_detects(InjectedFault::RerunIsGuessed);
}

#[test]
fn the_model_detects_a_child_that_waits_for_the_other_nodes_of_its_parent() {
    check_model_detects(InjectedFault::ChildWaitsForAllNodes);
}

#[test]
fn the_model_detects_each_fault_of_incidents_and_of_late() {
    for (fault, ..) in OF_ATTENTION {
        check_model_detects(fault);
    }
}

/// Finds a seed that breaks the rule of `fault` with the fault, and not without it.
fn check_model_detects(fault: InjectedFault) {
    let mut rows = OF_DUE_TIMES.into_iter().chain(OF_ATTENTION);
    let (_, first, rule) = rows.find(|row| row.0 == fault).expect("a row");
    let injection = Injection::new(Some(fault));
    let found = (first..first + 3 * WORLDS_MAX).find(|seed| ledger::breaks(*seed, rule));
    drop(injection);
    let seed = found.unwrap_or_else(|| panic!("{fault:?} is not caught"));
    println!("{fault:?} is caught with seed {seed}");
    assert!(!ledger::breaks(seed, rule), "seed {seed} breaks the rule without {fault:?}");
}

#[test]
fn each_fault_is_detected_on_a_single_node() {
    for (fault, first, complaint) in OF_ONE {
        let _injection = Injection::new(Some(fault));
        let fails =
            |seed: &u64| is_detection(catch_unwind(|| super::super::life(*seed)).err(), complaint);
        let found = (first..first + WORLDS_MAX).find(fails);
        assert!(found.is_some(), "{fault:?} is not caught");
        println!("{fault:?} is caught with seed {found:?}");
    }
}

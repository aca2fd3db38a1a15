//! The simulations must detect each rule that is broken on purpose. Random faults reveal some
//! faults too rarely; these have their own scenarios.

use bellwether_base::fault::{InjectedFault, Injection};

use super::live;
use super::world::World;

/// The faults, and the first seed with which each one is tested.
const FAULTS: [(InjectedFault, u64); 10] = [
    (InjectedFault::StartBeforeCommit, 0),
    (InjectedFault::AcceptedNotFsynced, 0),
    (InjectedFault::ResumeFromNow, 0),
    (InjectedFault::MarkNotResetOnEdit, 0),
    (InjectedFault::SecondTargetRefused, 0),
    (InjectedFault::BackStepRefires, 10),
    (InjectedFault::LostIsRetried, 176),
    (InjectedFault::SkipWithoutRecord, 0),
    (InjectedFault::NoSessionMeansSkip, 18),
    (InjectedFault::ApplyReadsClock, 0),
];
/// The faults of locks, and what the invariant says of each.
const OF_LOCKS: [(InjectedFault, &str); 2] = [
    (InjectedFault::RetrySkipsLock, "is one holder too many"),
    (InjectedFault::LockWaiterForgotten, "is forgotten"),
];
/// Most simulations that may be needed to detect a fault.
const WORLDS_MAX: u64 = 100;

/// The faults that the simulation of a single node detects. Its clock may be wrong by years.
const OF_ONE: [(InjectedFault, u64); 1] = [(InjectedFault::FutureClockBlocks, 7)];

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
        InjectedFault::SnapshotWithoutOpenRuns,
    ];
    let all = FAULTS.iter().chain(&OF_ONE).map(|&(fault, _)| fault).chain(steered);
    let all = all.chain(OF_LOCKS.map(|(fault, _)| fault));
    all.into_iter().find(|fault| format!("{fault:?}") == name)
}

#[test]
fn each_fault_is_detected_in_a_cluster() {
    for (fault, first) in FAULTS {
        let _injection = Injection::new(Some(fault));
        let fails = |seed: &u64| live(&mut World::new(*seed)).is_err();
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
fn each_fault_is_detected_on_a_single_node() {
    for (fault, first) in OF_ONE {
        let _injection = Injection::new(Some(fault));
        let fails = |seed: &u64| std::panic::catch_unwind(|| super::super::life(*seed)).is_err();
        let found = (first..first + WORLDS_MAX).find(fails);
        assert!(found.is_some(), "{fault:?} is not caught");
        println!("{fault:?} is caught with seed {found:?}");
    }
}

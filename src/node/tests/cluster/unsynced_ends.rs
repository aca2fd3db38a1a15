//! Crashes between the report of a run's end and the sync of that end on its node.

use std::collections::BTreeSet;
use std::panic::catch_unwind;
use std::time::Duration;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::ident::RunId;
use bellwether_http::Method;
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::store::{FinalState, Record};

use super::super::disk;
use super::conditions::{add, read, request};
use super::injected_faults::is_detection;
use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::scenarios::calm_with;
use super::world::{Crew, World};

const CREW: Crew = Crew { voters: 3, spares: 0, workers: 1 };
/// By this time after the end of the process, the leader has settled it.
const SETTLED_WITHIN: u64 = 40 * MS;

/// The node of the run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Place {
    Worker,
    Follower,
    Leader,
    SingleNode,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Crash {
    Power,
    /// The leader loses its power too, so another one asks about the run.
    PowerWithLeader,
    PowerOfAll,
    /// Both agents die, and their launchers go on.
    AgentWithLeader,
}

/// What a crash has interrupted, and what became of the run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Case {
    was_committed: bool,
    /// Whether the runs log lacks the end after the crash.
    is_erased: bool,
    is_lost: bool,
}

/// A simulation in which the only process has just succeeded, with its run and its machine.
fn at_end_of_process(place: Place, seed: u64) -> (World, RunId, usize) {
    let crew = if place == Place::SingleNode { Crew::of(1) } else { CREW };
    let mut world = calm_with(crew, seed);
    let leader = world.leader().expect("there is a leader");
    let at = match place {
        Place::Worker => CREW.voters,
        Place::Follower => (leader + 1) % CREW.voters,
        Place::Leader | Place::SingleNode => leader,
    };
    world.machines[at].launcher.lasts = Some(Duration::from_secs(2));
    world.machines[at].launcher.fails = Some(false);
    add(&mut world, "a", json!({ "tags": { "node": format!("n{}", at + 1) } }));
    assert_eq!(request(&mut world, Method::Post, "/v1/jobs/a/run", &Value::Null), 200);
    let run = world.machines[at].launcher.running().next().expect("it has a process");
    world.run_to("the end", |world| world.machines[at].launcher.ends.contains_key(&run));
    if at != leader {
        // The others commit the end without this disk.
        world.fault(Fault::StuckDisk(at, SECOND));
    }
    (world, run, at)
}

/// Crashes so many events after the end of the process. `None` if too few events happen.
fn crash_after(events: usize, place: Place, crash: Crash, seed: u64) -> Option<Case> {
    let what = format!("{place:?}, {crash:?} after {events} events, seed {seed}");
    let (mut world, run, at) = at_end_of_process(place, seed);
    let until = world.t + SETTLED_WITHIN;
    for _ in 0..events {
        if !world.step(until) {
            return None;
        }
    }
    let committed = world.watch.oracle.ending(run).copied();
    let leader = world.leader().expect("there is a leader");
    match crash {
        Crash::Power => world.fault(Fault::Machine(at, SECOND)),
        Crash::PowerWithLeader => {
            world.fault(Fault::Machine(at, SECOND));
            world.fault(Fault::Machine(leader, 8 * SECOND));
        }
        Crash::PowerOfAll => world.fault(Fault::All(SECOND)),
        Crash::AgentWithLeader => {
            world.fault(Fault::Agent(at, SECOND));
            world.fault(Fault::Agent(leader, 8 * SECOND));
        }
    }
    let is_erased = matches!(
        world.machines[at].disk.promised(run),
        Some(RunsRecord::Accepted { .. } | RunsRecord::Spawned { .. })
    );
    world.pass(15 * SECOND);

    let ending = *world.watch.oracle.ending(run).expect(&what);
    let is_lost = ending.end == FinalState::Lost;
    assert!(committed.is_none_or(|committed| committed == ending), "{what}");
    let may_be_lost = is_erased && committed.is_none() && crash != Crash::AgentWithLeader;
    assert!(ending.end == FinalState::Succeeded || is_lost && may_be_lost, "{what}: {ending:?}");
    let records = world.watch.committed.iter().map(|raw| disk::decode(raw).record);
    assert_eq!(records.filter(|it| matches!(it, Record::Finished(_))).count(), 1, "{what}");
    assert_eq!(world.watch.spawns, 1, "{what}");
    assert_eq!(world.notes.contains_key("run lost"), is_lost, "{what}: {:?}", world.notes);
    assert_eq!(world.machines[at].runs_held(), 0, "{what}");
    let leader = world.leader().expect("there is a leader");
    let (_, job) = read(&mut world, leader, "/v1/jobs/a");
    assert_eq!(job["success_count"], u8::from(!is_lost), "{what}");
    assert_eq!(job["error_count"], u8::from(is_lost), "{what}");
    Some(Case { was_committed: committed.is_some(), is_erased, is_lost })
}

/// Crashes after each event, and returns the cases that have occurred.
fn crash_at_each_step(place: Place, crash: Crash, seeds: u64) -> BTreeSet<Case> {
    let mut cases = BTreeSet::new();
    for seed in 0..seeds {
        cases.extend((0..).map_while(|events| crash_after(events, place, crash, seed)));
    }
    cases
}

#[test]
fn a_power_failure_before_the_sync_of_an_end_repeats_no_run_and_changes_no_result() {
    let committed = Case { was_committed: true, is_erased: true, is_lost: false };
    let committed_later = Case { was_committed: false, ..committed };
    let lost = Case { is_lost: true, ..committed_later };
    for (place, crash, seeds, wanted) in [
        (Place::Worker, Crash::Power, 2, &[lost, committed_later, committed][..]),
        (Place::Worker, Crash::PowerWithLeader, 2, &[lost, committed_later, committed]),
        (Place::Follower, Crash::Power, 2, &[lost, committed_later, committed]),
        // The leader sends the record to its followers in the turn in which it learns of the end.
        (Place::Leader, Crash::Power, 4, &[committed_later]),
        (Place::Leader, Crash::PowerOfAll, 4, &[lost, committed_later]),
        // One in twelve crashes falls between the syncs of the journal and of the runs log.
        (Place::SingleNode, Crash::Power, 80, &[lost, committed_later]),
    ] {
        let cases = crash_at_each_step(place, crash, seeds);
        for case in wanted {
            assert!(cases.contains(case), "{place:?}, {crash:?}: no {case:?} in {cases:?}");
        }
    }
}

#[test]
fn the_launcher_repeats_an_end_that_a_crash_of_the_agent_has_erased() {
    let crash = || crash_at_each_step(Place::Worker, Crash::AgentWithLeader, 2);
    assert!(crash().contains(&Case { was_committed: false, is_erased: true, is_lost: false }));
    let _injection = Injection::new(Some(InjectedFault::EndAckedBeforeFsync));
    assert!(is_detection(catch_unwind(crash).err(), "Untraceable"));
}

/// Without a record of the process, only the launcher knows that the run has started.
#[test]
fn a_short_run_does_not_start_again_after_a_crash_of_the_agent() {
    let crash = || {
        for seed in 0..6 {
            let mut world = calm_with(CREW, seed);
            let at = CREW.voters;
            let leader = world.leader().expect("there is a leader");
            world.machines[at].launcher.lasts = Some(Duration::ZERO);
            add(&mut world, "a", json!({ "tags": { "node": "n4" } }));
            world.intent(leader, (Method::Post, "/v1/jobs/a/run"), "");
            world.run_to("the start", |world| !world.watch.started.is_empty());
            world.fault(Fault::StuckDisk(at, SECOND));
            world.fault(Fault::OneWay(at, leader, SECOND));
            world.pass(SETTLED_WITHIN);
            world.fault(Fault::Agent(at, SECOND));
            world.pass(10 * SECOND);
            assert_eq!(world.watch.spawns, 1, "seed {seed}");
            assert_eq!(world.watch.oracle.state.open_runs().len(), 0, "seed {seed}");
        }
    };
    crash();
    let _injection = Injection::new(Some(InjectedFault::EndAckedBeforeFsync));
    assert!(is_detection(catch_unwind(crash).err(), "is started a second time"));
}

//! Simulates the loss of the majority, and the recovery from one server.
//!
//! A cluster lives with random faults. One server is cut off, so that it lacks the last records.
//! Then all machines fail, and a second simulation continues from the disk of that server.

use std::collections::BTreeSet;
use std::panic::catch_unwind;

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::ident::{ClusterId, Index, JobId, Lineage, StoreId};
use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_base::time::{Second, Wall};
use bellwether_consensus::journal::{Hard, RawRecord};
use bellwether_http::Method;
use bellwether_scheduler::store::{Entry, Reason, Record};

use super::super::disk::{Disk, decode};
use super::super::world::Utc;
use super::machine::{MS, SECOND};
use super::plan::{Fault, Plan};
use super::scenarios::{ask, calm};
use super::world::{Crew, World};
use crate::testing::get;
use crate::{Input, Recovery};

/// Number of simulations in an ordinary test run.
const SEEDS: u64 = 24;
const TWICE: &str = "starts before and after the recovery";

/// What a fire is for. A record is known by its index and time, because both clusters use the
/// indexes after the last common record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Cause {
    Due(JobId, Second),
    Parent(JobId, Index, Wall),
    Request(Index, Wall),
}

#[test]
fn no_due_time_starts_twice_across_a_recovery() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "CLUSTER", SEEDS);
    let mut lost_runs = 0;
    let mut lost_records = 0;
    for seed in seeds.iter() {
        println!("seed {seed}");
        let (runs, records) = lose_and_recover(seed);
        lost_runs += runs;
        lost_records += records;
    }
    println!("{lost_runs} runs and {lost_records} records were lost");
    let has_lost = lost_runs > 0 && lost_records > 0;
    assert!(has_lost || !seeds.has_all_fixed(), "the survivors have lost nothing");
}

#[test]
fn a_recovery_that_catches_up_is_detected() {
    let _injection = Injection::new(Some(InjectedFault::RecoveryCatchesUp));
    let panic = (0..SEEDS).find_map(|seed| catch_unwind(|| lose_and_recover(seed)).err());
    let message = panic.and_then(|panic| panic.downcast::<String>().ok());
    assert!(message.is_some_and(|message| message.contains(TWICE)));
}

#[test]
fn a_superseded_node_starts_no_run_and_says_what_to_do() {
    for count in [1, 3] {
        let mut world = calm(count, 1);
        let job = r#"{"name":"a","schedule":"* * * * * *","command":"true"}"#;
        assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs"), job), 201);
        world.pass(3 * SECOND);
        (0..count).for_each(|at| world.input(at, Input::Superseded(([10, 0, 0, 9], 1).into())));
        world.pass(SECOND / 10);
        let before = world.watch.spawns;
        world.pass(20 * SECOND);
        assert!(before > 0 && world.watch.spawns == before);
        let (status, body) = get(world.machines[0].node.as_mut().unwrap(), "/ready");
        assert!(
            status == 503 && body.contains("at 10.0.0.9:1") && body.contains("reset"),
            "{body}"
        );
    }
}

/// Returns how many runs the recovery has given up, and how many committed records it lacked.
fn lose_and_recover(seed: u64) -> (u64, usize) {
    let mut rng = Rng::new(seed);
    let crew = Crew { voters: 3 + 2 * rng.below(2) as usize, spares: 0, workers: 1 };
    let survivor = rng.below(crew.voters as u64) as usize;
    let mut old = live_until_the_loss(crew, survivor, &mut rng);

    // The survivor gets a new number, and two new servers join it.
    let first = old.machines.len();
    let crew = Crew { voters: first, spares: 3, workers: 0 };
    let mut new = World::of(crew, Plan::calm(0), Rng::new(rng.next_u64())).without_clients();
    new.t = old.t + SECOND + rng.below(20 * SECOND);
    for (at, machine) in new.machines.iter_mut().enumerate() {
        (machine.is_gone, machine.launcher.quick) = (at < first, true);
        (machine.agent_at, machine.launcher_at) = (new.t, new.t);
    }
    let found = old.machines[survivor].disk.open();
    let mut journal = old.watch.committed[..found.state.applied().0 as usize].to_vec();
    journal.extend(found.records.iter().map(encode));
    let common = journal
        .iter()
        .zip(&old.watch.committed)
        .take_while(|(a, b)| (a.index, a.epoch) == (b.index, b.epoch));
    let lacking = old.watch.committed.len() - common.count();
    let mut state = found.state;
    found.records.into_iter().for_each(|entry| drop(state.apply(entry)));
    let node = new.machines[first].id;
    let hard = Hard {
        cluster: ClusterId(4),
        store: StoreId(7),
        node,
        starts: Lineage::default(),
        promised_epoch: found.identity.promise.epoch.max(state.epoch()),
        promised_to: Some(node),
    };
    let mut recovery = Recovery::new(state, new.now(first));
    recovery.give_up(Reason::NodeRemoved, &found.runs, &Utc);
    recovery.remove_others(found.identity.node, &hard);
    recovery.state.check();
    journal.extend(recovery.entries.iter().map(encode));
    new.machines[first].disk = Disk::recovered(&hard, &recovery.state);
    new.machines[first].name.clone_from(&old.machines[survivor].name);
    new.watch.adopt(journal, recovery.state);

    new.pass(10 * SECOND);
    let body = format!(r#"{{"add":["n{}","n{}"]}}"#, first + 2, first + 3);
    assert_eq!(ask(&mut new, first, (Method::Post, "/v1/voters"), &body), 200);
    new.pass(20 * SECOND);
    let twice: Vec<Cause> = causes(&old).intersection(&causes(&new)).copied().collect();
    assert!(twice.is_empty(), "{twice:?} {TWICE}");
    check_continues(&mut new);
    (recovery.lost_runs, lacking)
}

/// A cluster with random faults, which has cut off `survivor` before all its machines have failed.
fn live_until_the_loss(crew: Crew, survivor: usize, rng: &mut Rng) -> World {
    let mut plan = Plan::drawn(rng, crew.voters + crew.workers, false);
    // A recovery relies on the clock of the survivor.
    while plan.steps || plan.span > 60 * SECOND {
        plan = Plan::drawn(rng, crew.voters + crew.workers, false);
    }
    plan.items.retain(|&(at, _)| at > 5 * SECOND);
    let mut world = World::of(crew, plan, Rng::new(rng.next_u64()));
    world.live();
    world.fault(Fault::Part(BTreeSet::from([survivor]), 60 * SECOND));
    world.pass(rng.below(15_000) * MS);
    world.fault(Fault::All(60 * SECOND));
    world
}

/// Checks that the recovered cluster has three voters, and decides what is due.
fn check_continues(world: &mut World) {
    let late_before = world.now(0).wall.second().plus(-5);
    let oracle = &mut world.watch.oracle;
    assert_eq!(oracle.state.servers().voters.len(), 3);
    for job in oracle.state.jobs().cloned().collect::<Vec<_>>() {
        assert_eq!(oracle.owes(&job).filter(|&due| due < late_before), None, "{}", job.name);
    }
    world.machines.iter().for_each(|machine| world.watch.same_state(machine));
}

/// What the processes in `world` were started for.
fn causes(world: &World) -> BTreeSet<Cause> {
    let entry = |index: Index| decode(&world.watch.committed[index.0 as usize - 1]);
    let cause = |group: Index| {
        let Entry { record, wall, .. } = entry(group);
        let record = if let Record::Keyed(keyed) = record { keyed.record } else { record };
        let Record::Claim(claim) = record else { panic!("{group} is no claim") };
        match (claim.due, claim.parent) {
            (Some(due), _) => Cause::Due(claim.job, due),
            (None, Some(end)) => Cause::Parent(claim.job, end, entry(end).wall),
            (None, None) => Cause::Request(group, wall),
        }
    };
    world.watch.started.iter().map(|run| cause(run.group)).collect()
}

fn encode(Entry { index, epoch, wall, actor, record }: &Entry) -> RawRecord {
    let kind = record.kind();
    let schema = record.schema();
    let payload = record.encode(*wall, actor);
    RawRecord { index: *index, epoch: *epoch, kind, schema, payload }
}

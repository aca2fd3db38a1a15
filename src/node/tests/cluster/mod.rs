//! Simulates a cluster of complete nodes with random faults: pauses, network failures, lost and
//! delayed messages, clock steps and crashes. A seed determines them.
//!
//! `CLUSTER_SEEDS=n` runs n simulations, and `CLUSTER_SEED=n` repeats one. `CLUSTER_TELL=1` prints
//! the events, and `CLUSTER_TELL=words` also prints all messages. `CLUSTER_LESS=1` removes the
//! faults that are not needed for a failure. `CLUSTER_MISTAKE=name` breaks a rule on purpose.

mod absences;
mod absent_files;
mod addresses;
mod audit;
mod callbacks;
mod changed_files;
mod choices;
mod clients;
mod conditions;
mod controls;
mod crowd;
mod each_node;
mod failovers;
mod files;
mod flapping;
mod fleet;
mod health;
mod injected_faults;
mod laws;
mod ledger;
mod machine;
mod network;
mod pauses;
mod plan;
mod problems;
mod quiet;
mod readiness;
mod recoveries;
mod releases;
mod restores;
mod returns;
mod scenarios;
mod script;
mod steps;
mod tell;
mod unsynced_ends;
mod views;
mod watch;
mod world;
mod yields;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use bellwether_base::fault::Injection;
use bellwether_base::seeds::Seeds;
use bellwether_job::NotificationRule;
use world::World;

/// Number of simulations in an ordinary test run.
const SEEDS: u64 = 40;

#[test]
fn a_cluster_keeps_its_promises_whatever_dies() {
    if let Some(seen) = simulate(SEEDS, with_recipient) {
        seen.assert_enough();
    }
}

#[test]
fn a_cluster_keeps_its_promises_whatever_dies_with_offsets_and_bound_children() {
    let Some(Seen { counts, .. }) = simulate(SEEDS / 2, with_starts) else {
        return;
    };
    for (what, count, minimum) in [
        ("released runs", counts.released, 200),
        ("cancelled offsets", counts.cancelled, 5),
        ("runs with nothing to do", counts.idle, 10),
        ("fires on the nodes of a parent", counts.on_parent, 3),
    ] {
        assert!(count >= minimum, "only {count} {what}, and {minimum} are expected");
    }
}

/// Runs the simulations. Returns the counts, if the fixed seeds were among them.
fn simulate(fixed_count: u64, world_of: fn(u64) -> World) -> Option<Seen> {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "CLUSTER", fixed_count);
    let wrong = std::env::var("CLUSTER_MISTAKE").ok();
    let wrong = wrong.map(|name| injected_faults::named(&name).expect("a mistake of that name"));
    let _making = Injection::new(wrong);
    let mut seen = Seen::default();
    for seed in seeds.iter() {
        let mut world = world_of(seed);
        if let Err(panic) = live(&mut world) {
            println!("CLUSTER_SEED={seed} fails at step {}, {} ns", world.step, world.t);
            if std::env::var_os("CLUSTER_LESS").is_some() {
                println!("enough for it: {:#?}", less(seed, world_of));
            }
            resume_unwind(panic);
        }
        seen.add(&world);
    }
    println!("{seen:?}");
    seeds.has_all_fixed().then_some(seen)
}

#[test]
fn a_seed_repeats_the_same_cluster() {
    for seed in [3, 8] {
        let trace = || {
            let mut world = World::new(seed);
            live(&mut world).expect("it lives");
            (world.trace, world.watch.trace, world.step)
        };
        assert_eq!(trace(), trace(), "seed {seed}");
    }
}

/// The random simulation of a seed, in which somebody is notified.
fn with_recipient(seed: u64) -> World {
    let mut world = World::new(seed);
    let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
    world.notifications.rules = vec![rule];
    world
}

fn with_starts(seed: u64) -> World {
    let mut world = with_recipient(seed);
    world.clients.uses_starts = true;
    world
}

fn live(world: &mut World) -> std::thread::Result<()> {
    catch_unwind(AssertUnwindSafe(|| {
        world.live();
        world.heal();
    }))
}

/// The plan of a failing seed, reduced to the faults that are needed for the failure.
fn less(seed: u64, world_of: fn(u64) -> World) -> Vec<(u64, plan::Fault)> {
    let mut plan = World::new(seed).plan;
    let mut at = plan.items.len();
    while at > 0 {
        at -= 1;
        let mut fewer = plan.clone();
        fewer.items.remove(at);
        let mut world = world_of(seed);
        world.plan = fewer.clone();
        if live(&mut world).is_err() {
            plan = fewer;
        }
    }
    plan.items
}

/// The numbers of events in the simulations, which show whether enough has happened.
#[derive(Debug, Default)]
struct Seen {
    steps: u64,
    seconds: u64,
    leaderships: u64,
    records: usize,
    spawns: u64,
    delivered: usize,
    handovers: usize,
    answers: std::collections::BTreeMap<u16, u64>,
    counts: super::oracle::Counts,
}

impl Seen {
    fn add(&mut self, world: &World) {
        self.steps += world.step;
        self.seconds += world.t / machine::SECOND;
        self.leaderships += world.watch.leaderships;
        self.records += world.watch.committed.len();
        self.spawns += world.watch.spawns;
        self.delivered += world.delivered();
        self.handovers += world.watch.oracle.slots.handovers();
        for (&status, &count) in &world.clients.answers {
            *self.answers.entry(status).or_default() += count;
        }
        self.counts.add(world.watch.oracle.counts);
    }

    /// Checks that the fixed seeds have exercised each feature. The minimums are below what a third
    /// of them gives, so that a harmless change of the random choices does not fail here.
    fn assert_enough(&self) {
        let counts = &self.counts;
        for (what, count, minimum) in [
            ("leaderships", self.leaderships, 60),
            ("records", self.records as u64, 4_000),
            ("spawns", self.spawns, 1_000),
            ("delivered notifications", self.delivered as u64, 100),
            ("handovers of locks", self.handovers as u64, 30),
            ("crashes", counts.crashes, 80),
            ("claims", counts.claims, 600),
            ("skips", counts.skips, 20),
            ("ends", counts.ends, 1_000),
            ("lost runs", counts.lost, 30),
            ("missed runs", counts.missed, 30),
            ("steps back of the clock", counts.set_back, 1),
            ("restores", counts.restored, 1),
            ("retries", counts.retries, 300),
            ("fires after a parent job", counts.chained, 10),
            ("operations", counts.operations, 30),
            ("completed ephemeral jobs", counts.completed, 5),
            ("queued runs", counts.queued, 200),
            ("replaced runs", counts.replaced, 150),
            ("cleared histories", counts.cleared, 50),
            ("moves", counts.moves, 5),
            ("reruns", counts.reruns, 5),
            ("expiries", counts.expiries, 1),
        ] {
            assert!(count >= minimum, "only {count} {what}, and {minimum} are expected");
        }
        for (status, minimum) in [(200, 1_000), (201, 900), (409, 200), (503, 500), (504, 30)] {
            let count = self.answers.get(&status).copied().unwrap_or(0);
            assert!(count >= minimum, "only {count} responses have the status {status}");
        }
    }
}

//! Simulates a single node with random faults: lost and delayed messages, clock steps and crashes.
//! A seed determines them.
//!
//! `NODE_SEEDS=n` runs n simulations, and `NODE_SEED=n` repeats one. `NODE_TELL=1` prints all
//! events.

mod clocks;
mod cluster;
mod disk;
mod jobs;
mod launcher;
mod one_offs;
mod oracle;
mod receiver;
mod shipping;
mod slots;
mod turns;
mod witness;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use bellwether_base::seeds::Seeds;
use oracle::Counts;
use world::World;

/// Number of simulations in an ordinary test run.
const SEEDS: u64 = 30;
/// Steps with faults in each simulation.
const STEPS: u64 = 300;

#[test]
fn a_node_keeps_its_promises_whatever_dies() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "NODE", SEEDS);
    let mut counts = Counts::default();
    for seed in seeds.iter() {
        let (_, of_seed) = life(seed);
        counts.add(of_seed);
    }
    println!("{counts:?}");
    let has_all = counts.restored > 0 && counts.set_back > 0;
    assert!(has_all || !seeds.has_all_fixed(), "no restore was in force, or no step back");
}

#[test]
fn a_seed_repeats_the_same_simulation() {
    for seed in [1, 17] {
        assert_eq!(life(seed).0, life(seed).0, "seed {seed}");
    }
}

/// Runs one simulation, and returns its trace and its counts of events.
fn life(seed: u64) -> (u64, Counts) {
    let mut world = World::new(seed);
    world.told = std::env::var_os("NODE_TELL").is_some();
    let lived = catch_unwind(AssertUnwindSafe(|| {
        world.live(STEPS);
        world.heal();
    }));
    if let Err(panic) = lived {
        println!("NODE_SEED={seed} fails at step {}, {:?}", world.step, world.now());
        resume_unwind(panic);
    }
    (world.trace, world.oracle.counts)
}

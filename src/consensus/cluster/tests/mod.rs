//! Simulated servers, whose network loses and delays messages, and which stop and crash. A seed
//! determines all faults.
//!
//! `SIM_SEEDS=n` runs n worlds from the seed `SIM_FROM` on, and `SIM_SEED=n` repeats one.
//! `SIM_TELL=1` prints the transcript of a failure. A failure is printed with its seed, its step,
//! and the fewest faults that still cause it.

mod checks;
mod disk;
mod files;
mod gate;
mod gossip;
mod measure;
mod narrate;
mod network;
mod plan;
mod regressions;
mod scenarios;
mod world;

use narrate::note;

use std::time::Instant;

use bellwether_base::ident::NodeId;
use bellwether_base::seeds::Seeds;
use checks::Counts;
use plan::Plan;

/// How many worlds an ordinary test run simulates.
const SEEDS: u64 = 150;

fn node(id: u32) -> NodeId {
    NodeId::new(id).unwrap()
}

/// Prints how to repeat a failure and which faults cause it, and fails.
fn report(plan: &Plan, broken: &str) -> ! {
    let outcome = plan.outcome();
    println!("SIM_SEED={} fails at step {}: {broken}", plan.seed, outcome.steps);
    let small = plan.shrunk(broken);
    println!("{} voters, {} spares, any subset: {}", small.voters, small.spares, small.any_subset);
    for (at, fault) in &small.items {
        println!("{at:>8} ms  {fault:?}");
    }
    let outcome = small.outcome();
    println!("{}", outcome.broken.unwrap_or_default());
    if std::env::var_os("SIM_TELL").is_some() {
        let mut world = small.world();
        world.transcript = Some(Vec::new());
        let lived = std::panic::AssertUnwindSafe(|| small.live(&mut world));
        let _ = std::panic::catch_unwind(lived);
        println!("{}", world.transcript.unwrap_or_default().join("\n"));
    }
    panic!("SIM_SEED={}: {broken}", plan.seed);
}

#[test]
fn no_faults_break_an_invariant() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "SIM", SEEDS);
    let began = Instant::now();
    let mut counts = Counts::default();
    for seed in seeds.iter() {
        let plan = Plan::drawn(seed);
        let outcome = plan.outcome();
        if let Some(broken) = outcome.broken {
            report(&plan, &broken);
        }
        counts.add(outcome.counts);
    }
    let took = began.elapsed().as_secs_f64();
    println!("{counts:?}");
    println!(
        "{:.0} seeds a minute, {:.0} simulated seconds a second",
        counts.worlds as f64 / took * 60.0,
        counts.seconds as f64 / took
    );
}

#[test]
fn a_seed_repeats_the_same_events() {
    for seed in [3, 8] {
        let lives = [0; 2].map(|_| Plan::drawn(seed).outcome());
        assert_eq!(lives[0].trace, lives[1].trace, "seed {seed}");
        assert!(lives[0].steps > 100);
    }
}

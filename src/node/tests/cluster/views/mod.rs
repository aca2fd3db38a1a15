//! Compares what the cluster says about due times with what the processes have really done.
//!
//! Users work with a few jobs while nodes fail. The oracle knows their requests and the witness of
//! each process. It learns everything else from HTTP responses, and uses none of the code that
//! derives these. `live` checks during the faults, and `calm` after them on each server. `ledger`
//! checks the notifications, and which due times must run, be caught up or be repeated.
//!
//! `VIEW_SEEDS=n` runs n simulations, from the seed `VIEW_FROM`, and `VIEW_SEED=n` repeats one.
//! `CLUSTER_TELL` and `CLUSTER_MISTAKE` work as for the other simulations.

mod calm;
mod history;
mod jobs;
mod live;
mod trial;
mod users;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use bellwether_base::fault::Injection;
use bellwether_base::seeds::Seeds;

use super::machine::{MS, SECOND};
pub(super) use calm::{MISSED_IS_TRUE, OUTCOME_IS_TRUE};
pub(super) use live::NO_PROCESS_IS_NOT_LONG;
use trial::Trial;

/// Number of simulations in an ordinary test run.
const SEEDS: u64 = 12;

const STAGES: [fn(&mut Trial); 9] = [
    Trial::create_jobs,
    work_during_faults,
    Trial::calm_down,
    Trial::compare_on_each_server,
    Trial::fail_old_reruns,
    Trial::make_up,
    Trial::show_a_long_run,
    Trial::restart_all,
    check_the_past,
];

/// The least that the fixed seeds must have exercised: about a third of what they do.
const MINIMUMS: [(&str, u64); 22] = [
    ("due times", 600),
    ("failed due times", 40),
    ("lost due times", 10),
    ("killed due times", 1),
    ("partial successes", 30),
    ("successes of a retry", 50),
    ("successes of a rerun", 50),
    ("misses that were made up", 10),
    ("explanations", 250),
    ("offered due times", 120),
    ("ended runs read again", 1_500),
    ("runs in the metrics", 200),
    ("open runs on a silent node", 100),
    ("unknown or blocked jobs", 50),
    ("failing jobs", 3),
    ("failures after a newer success", 5),
    ("missed jobs", 10),
    ("long jobs", 10),
    ("running jobs", 100),
    ("queued jobs", 80),
    ("edits", 10),
    ("suspensions", 6),
];

#[test]
fn each_view_tells_what_the_processes_have_done() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "VIEW", SEEDS);
    let wrong = std::env::var("CLUSTER_MISTAKE").ok();
    let wrong =
        wrong.map(|name| super::injected_faults::named(&name).expect("a mistake of that name"));
    let _making = Injection::new(wrong);
    let mut seen = BTreeMap::<&str, u64>::new();
    let mut failed = Vec::new();
    for seed in seeds.iter() {
        let mut trial = Trial::new(seed);
        for stage in STAGES {
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| stage(&mut trial))) {
                println!("VIEW_SEED={seed} fails at {} ns:\n{}", trial.world.t, trial.report());
                resume_unwind(panic);
            }
        }
        if !trial.complaints.is_empty() {
            println!("VIEW_SEED={seed} fails:\n{}", trial.report());
            failed.push(seed);
        }
        for (what, count) in trial.seen {
            *seen.entry(what).or_default() += count;
        }
    }
    println!("{seen:?}");
    assert!(failed.is_empty(), "the views are wrong with the seeds {failed:?}");
    seeds.assert_minimums(&seen, &MINIMUMS);
}

/// Whether the simulation of `seed` breaks `rule`.
pub(super) fn breaks(seed: u64, rule: &str) -> bool {
    let mut trial = Trial::new(seed);
    STAGES.iter().any(|stage| {
        stage(&mut trial);
        trial.complaints.contains_key(rule)
    })
}

fn work_during_faults(trial: &mut Trial) {
    while trial.world.t < trial.world.plan.span {
        let wait = 500 * MS + trial.rng.below(SECOND);
        trial.world.pass(wait);
        trial.act();
        trial.look();
    }
}

fn check_the_past(trial: &mut Trial) {
    let histories = trial.compare_on_leader();
    trial.check_plans(&histories);
    trial.world.heal();
}

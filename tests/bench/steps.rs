//! A chain and a roll on many workers, beside one job on all of them.
//!
//! Workers have hosts of their own, so they do not share the core of the servers.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;

use super::cluster::SERVERS;
use super::lateness::Tools;
use super::numbers::Spread;
use super::returns::fleet_apart;
use crate::common::{Agent, DEADLINE, leader_of, pass, wait_until};

/// How many rounds each run has. The forms take turns, so that other load hits all alike.
const ROUNDS: usize = 3;
const POLL: Duration = Duration::from_millis(2);
/// The reads whose cost grows with the hosts of a chain.
const VIEWS: [&str; 4] =
    ["/v1/jobs/prune/why", "/v1/jobs/prune?fields=grid", "/v1/jobs/roll/why", "/v1/jobs"];

/// One run of a form, in milliseconds.
struct Round {
    /// From the request until the last process has written its line.
    took: f64,
    /// The slowest response to `/health` meanwhile.
    health: f64,
}

pub(crate) fn measure(tools: &Tools, runs: usize) {
    let home = tempfile::tempdir().expect("a directory can be made");
    let agents = fleet_apart(home.path());
    let leader = &agents[leader_of(&agents[..SERVERS])];
    let workers = agents.len() - SERVERS;
    let stamps = home.path().join("stamps");
    let all = json!({"role": "worker"});
    for mut job in [
        json!({"name": "one", "schedule": "@manually", "tags": all}),
        json!({"name": "roll", "schedule": "@manually", "tags": all, "rolling": 1}),
        json!({"name": "dump", "schedule": "@manually", "tags": all}),
        json!({"name": "upload", "parent_job": "dump", "run_on": "parent"}),
        json!({"name": "prune", "parent_job": "upload", "run_on": "parent"}),
    ] {
        job["command"] = format!("{} {}", tools.stamp.display(), stamps.display()).into();
        leader.unix().post("/v1/jobs", job).expect(201);
    }
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS * runs {
        let forms = [("one", workers), ("dump", 3 * workers), ("roll", workers)];
        rounds.push(forms.map(|(job, processes)| round(leader, job, &stamps, processes)));
    }
    let of = |value: &dyn Fn(&[Round; 3]) -> f64| Spread::of(rounds.iter().map(value));
    println!("{} rounds; ms from the request until the last process", rounds.len());
    println!("one job: {}", of(&|[one, ..]| one.took));
    println!("a chain of three steps: {}", of(&|[_, chain, _]| chain.took));
    println!("ratio: {} (aim 4)", of(&|[one, chain, _]| chain.took / one.took));
    println!("a roll, for each host: {}", of(&|[.., roll]| roll.took / workers as f64));
    println!("slowest /health during one job: {}", of(&|[one, ..]| one.health));
    println!("slowest /health during the chain: {} (aim 100)", of(&|[_, chain, _]| chain.health));
    for path in VIEWS {
        println!("GET {path}: {}", Spread::of((0..runs).map(|_| time_of_get(leader, path))));
    }
}

fn round(leader: &Agent, job: &str, stamps: &Path, processes: usize) -> Round {
    fs::write(stamps, "").expect("a file can be written");
    let began = Instant::now();
    leader.unix().post(&format!("/v1/jobs/{job}/run"), json!({})).expect(200);
    let mut health: f64 = 0.0;
    while fs::read_to_string(stamps).expect("the file can be read").lines().count() < processes {
        assert!(began.elapsed() < DEADLINE, "{job} has not run on all workers");
        health = health.max(time_of_get(leader, "/health"));
        pass(POLL);
    }
    let took = began.elapsed().as_secs_f64() * 1e3;
    wait_until(DEADLINE, "all runs have ended", || {
        (leader.unix().get("/v1/busy").json() == json!([])).then_some(())
    });
    Round { took, health }
}

fn time_of_get(leader: &Agent, path: &str) -> f64 {
    let began = Instant::now();
    leader.unix().get(path).expect(200);
    began.elapsed().as_secs_f64() * 1e3
}

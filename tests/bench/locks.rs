//! How soon the next waiter starts when the holder of a lock has ended, beside a loop that starts
//! the same program again and again.

use super::lateness::Tools;
use super::numbers::{Sample, Spread};
use crate::common::{Agent, DEADLINE, Net, leader_of, wait_until};
use serde_json::json;
use std::fs;
use std::path::Path;
use std::process::Command;

/// How many handovers are measured in each run.
const HANDOVERS: usize = 200;
/// How many clients queue the waiters.
const CLIENTS: usize = 10;

/// Measures so many times and prints what was found.
pub(crate) fn measure(tools: &Tools, runs: usize) {
    println!("\nms from the start of a holder that ends at once to the start of the next waiter");
    for (servers, waiters) in [(1, 10), (1, 10_000), (3, 10), (3, 10_000)] {
        let found: Vec<_> = (0..runs).map(|_| run(tools, servers, waiters)).collect();
        let spread = |percent| Spread::of(found.iter().map(|(ours, _)| ours.percentile(percent)));
        let ratios = found.iter().map(|(ours, bare)| ours.percentile(50) / bare.percentile(50));
        println!("{servers} servers, {waiters} waiters:");
        println!("  p50 {}, p99 {}, max {} (aim 50)", spread(50), spread(99), spread(100));
        println!("  p50 / bare p50: {}", Spread::of(ratios));
    }
}

/// The intervals between the starts of the waiters, and those of the bare loop.
fn run(tools: &Tools, servers: usize, waiters: usize) -> (Sample, Sample) {
    let home = tempfile::tempdir().expect("a directory can be made");
    let stamps = home.path().join("stamps");
    let gate = home.path().join("gate");
    let agents = match servers {
        1 => vec![Agent::start()],
        _ => Net::draw().found(servers, home.path(), |agent| agent),
    };
    let leader = &agents[leader_of(&agents)];
    for (name, command) in [
        ("holder", format!("sh -c 'until rm {}; do sleep 0.05; done'", gate.display())),
        ("waiter", format!("{} {}", tools.stamp.display(), stamps.display())),
    ] {
        let job = json!({
            "name": name, "schedule": "@manually", "command": command, "run_on": "any", "lock": "l",
        });
        leader.post("/v1/jobs", job).expect(201);
    }
    let mut found = Vec::new();
    while found.len() < HANDOVERS {
        queue(leader, waiters);
        fs::write(&gate, "").expect("room");
        let wanted = waiters.min(HANDOVERS + 1) - 1;
        let has_enough = || Some(intervals(&stamps)).filter(|all| all.len() >= wanted);
        found.extend(&wait_until(6 * DEADLINE, "the waiters have run", has_enough)[..wanted]);
        fs::remove_file(&stamps).expect("it is there");
    }
    drop(agents);
    let stamps = home.path().join("bare");
    for _ in 0..=HANDOVERS {
        let mut stamp = Command::new(&tools.stamp);
        stamp.arg(&stamps).env("BELLWETHER_SCHEDULED_FOR", "now").status().expect("it starts");
    }
    (Sample::new(found), Sample::new(intervals(&stamps)))
}

/// Starts the holder, and so many runs behind it.
fn queue(leader: &Agent, waiters: usize) {
    let client = leader.unix();
    client.post("/v1/jobs/holder/run", "").expect(200);
    let start = |_| drop(client.post("/v1/jobs/waiter/run", "").expect(200));
    std::thread::scope(|scope| {
        for _ in 0..CLIENTS {
            scope.spawn(|| (0..waiters / CLIENTS).for_each(start));
        }
    });
    assert_eq!(client.get("/v1/locks").json()[0]["waiting"], waiters);
}

/// The milliseconds between the lines of a file of stamps.
fn intervals(stamps: &Path) -> Vec<f64> {
    let text = fs::read_to_string(stamps).unwrap_or_default();
    let times = text.lines().filter_map(|line| line.split_once(' ')?.0.parse().ok());
    let times: Vec<u64> = times.collect();
    times.array_windows().map(|&[a, b]| b.saturating_sub(a) as f64 / 1e6).collect()
}

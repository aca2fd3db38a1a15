//! What a million entries of the audit log cost: memory, disk space, and the time of a search.

use super::idle::field;
use super::numbers::Spread;
use crate::common::{Agent, program};
use serde_json::{Value, json};
use std::fs;
use std::process::{Command, Stdio};
use std::time::Instant;

/// Each restore changes so many jobs.
const JOBS: usize = 1_000;
/// The restores before the first measurement fill the audit trail in the state, and lead to a
/// snapshot.
const WARM_UP: usize = 50;
const RESTORES: usize = 1_000;

/// Measures so many times and prints what was found.
pub(crate) fn measure(runs: usize) {
    println!("\naudit log, {} entries", JOBS * RESTORES);
    let found: Vec<[f64; 4]> = (0..runs).map(|_| once()).collect();
    let names = ["more MB of memory (aim 5)", "MB on disk", "s to search all", "s to verify"];
    for (at, name) in names.into_iter().enumerate() {
        println!("{} {name}", Spread::of(found.iter().map(|run| run[at])));
    }
}

fn once() -> [f64; 4] {
    let agent = Agent::builder().flag("--audit-size", "1GiB").flag("--snapshot-after", "4MiB");
    let agent = agent.start();
    let memory_after = |restores: std::ops::Range<usize>| {
        for restore in restores {
            let job = |number| {
                let name = format!("job{number}");
                let note = format!("restore {restore}");
                json!({"name": name, "schedule": "@manually", "command": "true", "note": note})
            };
            agent.post("/v1/restore", Value::from_iter((0..JOBS).map(job))).expect(200);
        }
        agent.get("/v1/audit/changes?count=1").expect(200);
        let status = fs::read_to_string(format!("/proc/{}/status", agent.pid()));
        field(&status.expect("it runs"), "VmRSS:") as f64 * 1_024e-6
    };
    let before = memory_after(0..WARM_UP);
    let after = memory_after(WARM_UP..WARM_UP + RESTORES);
    let files = fs::read_dir(agent.data_dir().join("audit")).expect("the directory");
    let bytes: u64 =
        files.map(|file| file.and_then(|it| it.metadata()).expect("a file").len()).sum();
    let seconds = |line: &[&str]| {
        let mut command = Command::new(program());
        let begun = Instant::now();
        command.args(line).env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        let status = command.stdout(Stdio::null()).stderr(Stdio::null()).status();
        assert!(status.expect("the program").success(), "{line:?}");
        begun.elapsed().as_secs_f64()
    };
    let search = seconds(&["audit", "--all", "--job", "job7"]);
    [after - before, bytes as f64 / 1e6, search, seconds(&["audit", "verify"])]
}

//! A run that prints a lot: how long it takes beside a reader that drops everything, what of it
//! stays on the disk, and the memory of the launcher afterwards.

use super::numbers::Spread;
use crate::common::{Agent, wait_until};
use serde_json::json;
use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Bytes that the run prints.
const PRINTED: usize = 1_000_000_000;
/// How long one run may take.
const LONGEST: Duration = Duration::from_mins(5);

/// Measures so many times and prints what was found.
pub(crate) fn measure(runs: usize) {
    println!("\na run prints {} MB", PRINTED / 1_000_000);
    println!("run    s   bare s   MB kept   KiB of the launcher");
    let command = format!("head -c {PRINTED} /dev/zero");
    let mut ratios = Vec::new();
    for number in 1..=runs {
        let agent = Agent::start();
        let job = json!({"name": "a", "schedule": "@manually", "command": command});
        agent.post("/v1/jobs", job).expect(201);
        agent.post("/v1/jobs/a/run", "").expect(200);
        let run = wait_until(LONGEST, "it has ended", || {
            let run = agent.unix().get("/v1/jobs/a/executions").json()[0].clone();
            (run["success"] == true).then_some(run)
        });
        assert_eq!(run["output_bytes"], PRINTED);
        let took = run["duration_ms"].as_f64().expect("a number") / 1_000.0;
        let files = fs::read_dir(agent.data_dir().join("spool")).expect("it has output").flatten();
        let kept: u64 = files.map(|file| file.metadata().map_or(0, |it| it.len())).sum();
        let status = fs::read_to_string(format!("/proc/{}/status", agent.launcher_pid()));
        let status = status.expect("it runs");
        let memory = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a line");
        let bare = bare(&command);
        println!("{number} {took:6.2} {bare:8.2} {:9} {}", kept / 1_000_000, memory.trim());
        ratios.push(took / bare);
    }
    println!("a run, / a pipe to nowhere: {}", Spread::of(ratios));
}

/// The seconds in which another process reads the same output and drops it.
fn bare(command: &str) -> f64 {
    let start = Instant::now();
    let script = format!("{command} | cat >/dev/null");
    let status = Command::new("/bin/sh").args(["-c", &script]).stdin(Stdio::null()).status();
    assert!(status.expect("a shell").success());
    start.elapsed().as_secs_f64()
}

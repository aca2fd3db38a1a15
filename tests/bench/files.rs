//! How soon the files of workers become jobs.

use super::numbers::Spread;
use crate::common::{
    Agent, DEADLINE, Net, leader_of, pass, program, raise_descriptors, wait_until,
};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const WORKERS: usize = 200;
const JOBS_EACH: usize = 50;
/// How many reloads are measured in each run, and the time between two.
const RELOADS: usize = 10;
const RELOAD_EVERY: Duration = Duration::from_millis(500);

/// Starts all workers at once beside three servers, then changes the file of some.
pub(crate) fn measure(runs: usize) {
    println!("\n3 servers and {WORKERS} workers with {JOBS_EACH} jobs each");
    raise_descriptors();
    let mut with_files = Vec::new();
    let mut without = Vec::new();
    let mut reloads = Vec::new();
    for _ in 0..runs {
        without.push(start(0).0);
        let (seconds, times) = start(JOBS_EACH);
        with_files.push(seconds);
        reloads.extend(times);
    }
    let ratios = with_files.iter().zip(&without).map(|(with, without)| with / without);
    println!(
        "s from the first start until all jobs exist: {} (aim 10)",
        Spread::of(with_files.clone())
    );
    println!("the same / the time until workers without files have joined: {}", Spread::of(ratios));
    println!("ms for the reload of a changed file: {} (aim 1,000)", Spread::of(reloads));
}

/// The seconds until all workers have joined and their jobs exist, and the milliseconds of reloads.
fn start(jobs: usize) -> (f64, Vec<f64>) {
    let home = tempfile::tempdir().expect("a directory can be made");
    let dir = tempfile::tempdir().expect("a directory can be made");
    write_jobs(dir.path(), jobs, 0);
    let net = Net::draw();
    let servers = net.found(3, home.path(), |agent| agent);
    let client = servers[leader_of(&servers)].unix();
    let began = Instant::now();
    let mut workers = Vec::new();
    for number in 4..4 + WORKERS {
        let worker = Agent::builder().args(["--server=false"]);
        let worker = worker.flag("--jobs-dir", dir.path().to_str().expect("a path"));
        workers.push(net.node(worker, number, &home.path().join("key")).launch());
    }
    for (path, count) in [("/v1/members", 3 + WORKERS), ("/v1/jobs", jobs * WORKERS)] {
        let has_all = || {
            let reply = client.get(&format!("{path}?_end=1"));
            (reply.header("x-total-count") == Some(&count.to_string())).then_some(())
        };
        wait_until(4 * DEADLINE, path, has_all);
    }
    let seconds = began.elapsed().as_secs_f64();
    let mut reloads = Vec::new();
    for number in 1..=RELOADS.min(jobs) {
        pass(RELOAD_EVERY);
        write_jobs(dir.path(), jobs, number);
        let mut reload = Command::new(program());
        reload.args(["reload", "--data-dir"]).arg(workers[0].data_dir());
        let began = Instant::now();
        assert!(reload.output().expect("it runs").status.success());
        reloads.push(began.elapsed().as_secs_f64() * 1_000.0);
        assert_eq!(client.get("/v1/jobs/j0.n4").json()["note"], number.to_string());
    }
    (seconds, reloads)
}

fn write_jobs(dir: &Path, count: usize, note: usize) {
    let job = |number| format!("[j{number}]\nschedule = @yearly\ncommand = true\nnote = {note}\n");
    fs::write(dir.join("a.conf"), (0..count).map(job).collect::<String>()).expect("room");
}

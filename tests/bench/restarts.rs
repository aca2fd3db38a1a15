//! What the restart of a server costs, and what the connections between servers cost, beside the
//! program that `BENCH_BASE` names. The two programs take turns.

use super::idle::field;
use super::numbers::Spread;
use crate::common::{Agent, Client, DEADLINE, Net, crowd, leader_of, program, wait_until};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

const WORKERS: usize = 1_200;
const CALLBACKS: [usize; 2] = [100_000, 500_000];
const POSTS: usize = 20_000;
const CONNECTIONS: usize = 32;

pub(crate) fn measure(runs: usize) {
    let Some(base) = std::env::var_os("BENCH_BASE") else {
        println!("\nrestarts: left out, because BENCH_BASE is not set");
        return;
    };
    let programs: [PathBuf; 2] = [program(), base.into()];
    println!("\nthis version, the base, and their ratio");
    for ms in [1, 80] {
        let name = format!("{WORKERS} workers {ms} ms away connect, s");
        compare([&name], runs, |at| [crowd_seconds(&programs[at], Duration::from_millis(ms))]);
    }
    let names = ["POSTs a second through three servers", "failover, ms"];
    compare(names, runs, |at| three_servers(&programs[at]));
    for count in CALLBACKS {
        let mut agents = programs.each_ref().map(|it| Agent::builder().program(it).start());
        for agent in &agents {
            post_callbacks(&agent.unix(), count);
        }
        let before = agents.each_ref().map(|agent| megabytes(agent, "VmRSS:"));
        println!("{count} callbacks need {:.0} MB, and {:.0} MB in the base", before[0], before[1]);
        compare(["restart, s", "its peak memory / that before"], runs, |at| {
            let agent = &mut agents[at];
            agent.kill9();
            let began = Instant::now();
            agent.relaunch();
            agent.wait_until_ready_again();
            [began.elapsed().as_secs_f64(), megabytes(agent, "VmHWM:") / before[at]]
        });
    }
}

/// Prints the figures that `trial` returns for the programs 0 and 1.
fn compare<const N: usize>(
    names: [&str; N],
    runs: usize,
    mut trial: impl FnMut(usize) -> [f64; N],
) {
    let turns: Vec<[[f64; N]; 2]> = (0..runs).map(|_| [trial(0), trial(1)]).collect();
    for (at, name) in names.into_iter().enumerate() {
        let own = Spread::of(turns.iter().map(|turn| turn[0][at]));
        let base = Spread::of(turns.iter().map(|turn| turn[1][at]));
        let ratio = Spread::of(turns.iter().map(|turn| turn[0][at] / turn[1][at]));
        println!("{name:40} {own}, {base}, {ratio}");
    }
}

fn crowd_seconds(program: &Path, round_trip: Duration) -> f64 {
    let home = tempfile::tempdir().expect("a directory");
    let address = Net::draw().address(1);
    let _server = crowd::server(Agent::builder().program(program), &address, home.path());
    let address = address.parse().expect("an address");
    let outcome = crowd::connect(WORKERS, address, &crowd::keyring(home.path()), round_trip);
    if outcome.connected < WORKERS {
        println!("{}: only {} have connected", program.display(), outcome.connected);
    }
    outcome.took.as_secs_f64()
}

/// The rate of durable changes, and the time from the death of the leader to the next change.
fn three_servers(program: &Path) -> [f64; 2] {
    let home = tempfile::tempdir().expect("a directory");
    let mut agents = Net::draw().found(3, home.path(), |agent| agent.program(program));
    let leader = leader_of(&agents);
    let began = Instant::now();
    post_callbacks(&agents[leader].unix(), POSTS);
    let rate = POSTS as f64 / began.elapsed().as_secs_f64();

    let follower = agents[(leader + 1) % 3].unix();
    let job = json!({"name": "a", "schedule": "@manually", "command": "true"});
    follower.post("/v1/jobs", &job).expect(201);
    let began = Instant::now();
    agents[leader].signal(libc::SIGKILL);
    wait_until(DEADLINE, "another server leads", || {
        (follower.post("/v1/jobs", &job).status == 201).then_some(())
    });
    [rate, began.elapsed().as_secs_f64() * 1_000.0]
}

fn post_callbacks(client: &Client, count: usize) {
    let post = |first: usize| {
        let mut connection = client.connect().expect("it listens");
        for number in (first..count).step_by(CONNECTIONS) {
            let request = json!({"method": "POST", "url": "http://127.0.0.1:1/remind"});
            let job = json!({
                "name": format!("remind-{number}"), "schedule": "@at 2099-01-01T00:00:00Z",
                "ephemeral": true, "run_on": "any", "retries": 35, "idempotent": true,
                "executor": "http", "executor_config": request,
            });
            let body = job.to_string();
            let head = "POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\nContent-Length:";
            let request = format!("{head} {}\r\n\r\n{body}", body.len());
            connection.send(request.as_bytes()).expect("it is open");
            connection.reply("POST").expect("a response").expect(201);
        }
    };
    thread::scope(|scope| {
        for first in 0..CONNECTIONS {
            scope.spawn(move || post(first));
        }
    });
}

/// That field of proc_pid_status(5).
fn megabytes(agent: &Agent, name: &str) -> f64 {
    let status = fs::read_to_string(format!("/proc/{}/status", agent.pid()));
    field(&status.expect("it lives"), name) as f64 * 1.024 / 1e3
}

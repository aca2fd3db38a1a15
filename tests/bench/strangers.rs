//! How long a client with a token waits, and how late jobs start, while strangers hold more slow
//! connections than the agent allows.

use super::lateness::{self, Tools};
use super::load::pass;
use super::numbers::{Sample, Spread};
use crate::common::{Agent, Client, Connection, raise_descriptors};
use bellwether::api::{Role, token_line};
use serde_json::json;
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

const STRANGERS: usize = 5_000;
const THREADS: usize = 4;
/// Each stranger sends a byte of its request in this time.
const BYTE_EVERY: Duration = Duration::from_secs(1);
/// How long it is measured.
const WATCHED: Duration = Duration::from_secs(20);
const ASKED_EVERY: Duration = Duration::from_millis(5);
/// Jobs that are due each second.
const JOBS: usize = 20;
const TOKEN: &str = "bw_bench";

pub(crate) fn measure(tools: &Tools, runs: usize) {
    println!(
        "\n{STRANGERS} slow connections of strangers; ms for a GET, and ms late of {JOBS} jobs"
    );
    println!("run                p50      p99      max");
    assert!(raise_descriptors() > STRANGERS + 1_000, "the system allows too few open files");
    let mut waits = Vec::new();
    let mut late = Vec::new();
    for number in 1..=runs {
        let dir = tempfile::tempdir().expect("a directory");
        let tokens = dir.path().join("tokens");
        fs::write(&tokens, token_line("ann", Role::Write, TOKEN).expect("a name")).expect("ours");
        fs::set_permissions(&tokens, fs::Permissions::from_mode(0o600)).expect("ours");
        let agent = Agent::builder().flag("--token-file", tokens.to_str().expect("text")).start();
        let stamps = agent.home().join("stamps");
        let command = format!("{} {}", tools.stamp.display(), stamps.display());
        for number in 0..JOBS {
            let name = format!("job-{number}");
            let job = json!({"name": name, "schedule": "* * * * * *", "command": command});
            agent.unix().post("/v1/jobs", job).expect(201);
        }
        pass(Duration::from_secs(3));
        let both = |when: &str| {
            let from = lateness::unix_time().as_secs() + 1;
            let asked = ask(&agent.tcp());
            let dues: Vec<u64> = (from..lateness::unix_time().as_secs()).collect();
            pass(Duration::from_secs(3));
            let jobs = Sample::new(lateness::read(&stamps, &dues));
            for (what, sample) in [("GET", &asked), ("jobs", &jobs)] {
                let [p50, p99] = [50, 99].map(|percent| sample.percentile(percent));
                println!("{number} {when:7} {what:4} {p50:8.2} {p99:8.2} {:8.2}", sample.max());
            }
            assert!(jobs.len() >= JOBS * dues.len(), "some jobs did not run");
            [asked.percentile(99), jobs.percentile(99)]
        };
        both("alone");
        let [wait, lateness] = among_strangers(&agent.tcp(), || both("beside"));
        waits.push(wait);
        late.push(lateness);
    }
    println!("p99 of a GET beside strangers: {} ms (aim 50)", Spread::of(waits));
    println!("p99 of jobs beside strangers: {} ms late", Spread::of(late));
}

/// Does `what` while strangers hold connections. Each one that is closed comes back.
fn among_strangers<T>(agent: &Client, what: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    let came_back = AtomicUsize::new(0);
    let ready = AtomicUsize::new(0);
    let connect = || {
        let mut connection = agent.connect().ok()?;
        connection.send(b"GET /v1/jobs HTTP/1.1\r\nHost: localhost\r\nX-Slow: ").ok()?;
        Some(connection)
    };
    let hold = || {
        let mut held: Vec<Option<Connection>> =
            (0..STRANGERS / THREADS).map(|_| connect()).collect();
        ready.fetch_add(1, Ordering::Relaxed);
        while !is_over.load(Ordering::Relaxed) {
            for place in &mut held {
                if place.as_mut().is_none_or(|connection| connection.send(b"x").is_err()) {
                    *place = connect();
                    came_back.fetch_add(1, Ordering::Relaxed);
                }
            }
            pass(BYTE_EVERY);
        }
    };
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(hold);
        }
        while ready.load(Ordering::Relaxed) < THREADS {
            pass(ASKED_EVERY);
        }
        let result = what();
        is_over.store(true, Ordering::Relaxed);
        println!("  {} connections were closed and came back", came_back.load(Ordering::Relaxed));
        result
    })
}

/// How long each GET of a job takes, on a new connection each time.
fn ask(agent: &Client) -> Sample {
    let begun = Instant::now();
    let mut waits = Vec::new();
    let bearer = format!("Bearer {TOKEN}");
    while begun.elapsed() < WATCHED {
        let asked = Instant::now();
        let fields = [("Authorization", bearer.as_str())];
        let reply = agent.try_request("GET", "/v1/jobs/job-7", &fields, None);
        reply.expect("a reply").expect(200);
        waits.push(asked.elapsed().as_secs_f64() * 1_000.0);
        pass(ASKED_EVERY);
    }
    Sample::new(waits)
}

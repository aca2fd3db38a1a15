//! How long the leader keeps a request waiting while many workers return from an outage, and it
//! catches up what they have missed.
//!
//! Workers have hosts of their own. So that their 10,000 processes do not take the processor from
//! the leader, the servers and the client get one core, and the workers all others.

use super::cluster::{SERVERS, fleet};
use super::lateness::unix_time;
use super::numbers::Spread;
use super::probe::watch;
use super::stalls::Stall;
use crate::common::{Agent, leader_of, pass, wait_until};
use bellwether::cron::civil::format_utc;
use bellwether::time::Second;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const JOBS_EACH: usize = 50;
/// The time in which the jobs are created, in seconds.
const LEAD_S: u64 = 20;
/// From the first due time until the default `start_deadline` of the second has passed, and more.
const OUTAGE_S: u64 = 70;
const QUIET: Duration = Duration::from_secs(10);
const PHASE_MAX: Duration = Duration::from_mins(5);

const PHASES: [&str; 3] = ["the runs are missed", "nothing happens", "the workers return"];

/// Which jobs a worker has.
#[derive(Clone, Copy)]
pub(crate) enum Jobs {
    /// Each is bound to one worker.
    Own,
    /// Each runs on all workers.
    Shared,
}

/// Measures `runs` outages, each in a new cluster.
pub(crate) fn measure(jobs: Jobs, runs: usize) {
    let outages: Vec<_> = (0..runs).map(|_| outage(jobs)).collect();
    let whose = match jobs {
        Jobs::Own => "of its own",
        Jobs::Shared => "that run on all",
    };
    println!("each worker catches up {JOBS_EACH} jobs {whose}; longest wait for /health (aim 100)");
    println!("{:20} {:32} processor ms", "while", "wait ms");
    for (at, phase) in PHASES.into_iter().enumerate() {
        let wait = Spread::of(outages.iter().map(|(stalls, _)| stalls[at].wait_ms)).to_string();
        let processor = Spread::of(outages.iter().map(|(stalls, _)| stalls[at].processor_ms));
        println!("{phase:20} {wait:32} {processor}");
    }
    println!("s until all is caught up: {}", Spread::of(outages.iter().map(|(_, time)| *time)));
}

/// The longest waits in the [`PHASES`], and the seconds that the last one takes.
fn outage(jobs: Jobs) -> ([Stall; 3], f64) {
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut agents = fleet_apart(home.path());
    let (servers, workers) = agents.split_at_mut(SERVERS);
    switch_off(&servers[0], workers);
    let leads = leader_of(servers);
    let leader = &servers[leads];

    // An even second, so that the next one is in the same minute.
    let first = (unix_time().as_secs() + LEAD_S).next_multiple_of(2);
    let witness = home.path().join("witness");
    fs::write(&witness, "").expect("a file can be written");
    let (definitions, mut wanted) = plan(jobs, workers.len(), first, &witness);
    leader.unix().post("/v1/restore", Value::from(definitions)).expect(200);
    assert!(unix_time().as_secs() < first, "the jobs were created too late");
    let wait_for = |second| {
        wait_until(PHASE_MAX, "it is time", || (unix_time().as_secs() >= second).then_some(()));
    };
    wait_for(first - 1);
    let missing = watch(leader, || wait_for(first + OUTAGE_S));
    let quiet = watch(leader, || pass(QUIET));

    let bytes: usize = wanted.iter().map(|line| line.len() + 1).sum();
    let began = Instant::now();
    let returning = watch(leader, || {
        for worker in workers.iter_mut() {
            worker.relaunch();
        }
        wait_until(PHASE_MAX, "all is caught up", || {
            let has_all = fs::metadata(&witness).ok()?.len() >= bytes as u64;
            (has_all && leader.unix().get("/v1/busy?_end=1").json() == json!([])).then_some(())
        });
    });
    let seconds = began.elapsed().as_secs_f64();
    if leader_of(servers) != leads {
        println!("another server has become the leader");
    }

    // A second run would start in this time.
    pass(QUIET);
    let text = fs::read_to_string(&witness).expect("it was written");
    let mut found: Vec<&str> = text.lines().collect();
    found.sort_unstable();
    wanted.sort_unstable();
    assert!(found == wanted, "{} runs are not the {} that were owed", found.len(), wanted.len());
    ([missing, quiet, returning], seconds)
}

fn cores() -> usize {
    let cores = std::thread::available_parallelism().expect("it is known").get();
    assert!(cores > 1, "the servers need a core of their own");
    cores
}

/// A fleet whose servers have the first core, and whose workers have all others.
pub(super) fn fleet_apart(home: &Path) -> Vec<Agent> {
    let others = format!("1-{}", cores() - 1);
    let script = format!("exec taskset -c {others} \"$@\"");
    let agents = fleet(home, |worker| worker.through(&script));
    agents[..SERVERS].iter().for_each(pin_to_first_core);
    agents
}

fn pin_to_first_core(agent: &Agent) {
    let args = ["--pid", "--cpu-list", "--all-tasks", "0", &agent.pid().to_string()];
    let done = Command::new("taskset").args(args).output();
    assert!(done.as_ref().is_ok_and(|done| done.status.success()), "taskset: {done:?}");
}

fn switch_off(server: &Agent, workers: &mut [Agent]) {
    for worker in workers.iter_mut() {
        worker.signal(libc::SIGTERM);
    }
    for worker in workers {
        worker.wait();
    }
    wait_until(PHASE_MAX, "only the servers respond", || {
        let members = server.unix().get("/v1/members").json();
        let alive = members.as_array()?.iter().filter(|member| member["Status"] == 1);
        (alive.count() == SERVERS).then_some(())
    });
}

/// Jobs that are due at `first` and a second later, and the lines that their catch-ups will write.
fn plan(jobs: Jobs, workers: usize, first: u64, witness: &Path) -> (Vec<Value>, Vec<String>) {
    let second = first % 60;
    let schedule =
        format!("{second},{} {} {} * * *", second + 1, first / 60 % 60, first / 3600 % 24);
    let line = "$BELLWETHER_JOB_NAME $BELLWETHER_NODE_NAME $BELLWETHER_SCHEDULED_FOR";
    let define = |name: &str, tags: Value| {
        json!({
            "name": name, "schedule": schedule, "timezone": "UTC", "run_on": "all", "tags": tags,
            "shell": true, "command": format!("echo {line} >>{}", witness.display()),
        })
    };
    let latest = format_utc(Second(first as i64 + 1).wall());
    let mut definitions = Vec::new();
    let mut lines = Vec::new();
    for worker in 0..workers {
        let node = format!("n{}", SERVERS + 1 + worker);
        for number in 0..JOBS_EACH {
            let name = match jobs {
                Jobs::Own => format!("j{number}-{node}"),
                Jobs::Shared => format!("j{number}"),
            };
            match jobs {
                Jobs::Own => definitions.push(define(&name, json!({"node": node}))),
                Jobs::Shared if worker == 0 => {
                    definitions.push(define(&name, json!({"role": "worker"})));
                }
                Jobs::Shared => {}
            }
            lines.push(format!("{name} {node} {latest}"));
        }
    }
    (definitions, lines)
}

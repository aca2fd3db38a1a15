//! Clusters of real agents on loopback: how soon a change is settled when the leader dies, and what
//! many workers cost.

use super::lateness::{self, Tools, unix_time};
use super::load::process_time;
use super::numbers::{Sample, Spread};
use crate::common::{
    Agent, Builder, DEADLINE, Net, Seed, leader_of, pass, raise_descriptors, wait_until,
};
use bellwether::cron::civil::parse_rfc3339;
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

/// How often the leader is killed, unless `BENCH_TRIALS` says otherwise.
const TRIALS: usize = 50;
/// The longest time between a request and the kill, in microseconds: about as long as it takes.
const APART_MAX_US: u64 = 4_000;
/// How many servers lead the workers.
pub(crate) const SERVERS: usize = 3;
/// How many workers there are, unless `BENCH_WORKERS` says otherwise.
const WORKERS: usize = 200;
/// How many workers start at the same time.
const STARTED_AT_ONCE: usize = 20;
/// The job on all nodes is due every so many seconds, and is measured so many times in each run.
const PERIOD_S: u64 = 5;
const ROUNDS: u64 = 3;
/// How long the cluster has to come to rest, and how long its leader is watched then.
const SETTLE: Duration = Duration::from_secs(15);
const WATCH: Duration = Duration::from_secs(15);

/// Sends a manual run to a follower just before or just after `kill -9` of the leader.
pub(crate) fn failover() {
    let trials = number_in("BENCH_TRIALS", TRIALS);
    println!("\na manual run through a follower while the leader is killed, {trials} times");
    let home = tempfile::tempdir().expect("a directory");
    let mut seed = Seed::new("failover");
    let mut agents = Net::draw().found(3, home.path(), |agent| agent);
    let job = json!({"name": "a", "schedule": "@manually", "command": "true", "run_on": "any"});
    agents[0].post("/v1/jobs", job).expect(201);
    let mut times = Vec::new();
    let mut statuses = BTreeMap::<u16, usize>::new();
    for trial in 0..trials {
        let leader = leader_of(&agents);
        let follower = agents[(leader + 1 + trial / 2 % 2) % 3].unix();
        let mut connection = follower.connect().expect("it listens");
        let apart = Duration::from_micros(seed.rng.below(APART_MAX_US));
        let kills_first = trial % 2 == 0;
        if kills_first {
            agents[leader].signal(libc::SIGKILL);
            pass(apart);
        }
        let sent = Instant::now();
        let request = b"POST /v1/jobs/a/run HTTP/1.1\r\nHost: localhost\r\n\r\n";
        connection.send(request).expect("it is sent");
        if !kills_first {
            pass(apart);
            agents[leader].signal(libc::SIGKILL);
        }
        let status = connection.reply("POST").expect("a reply").status;
        times.push((status, sent.elapsed().as_secs_f64() * 1e3));
        *statuses.entry(status).or_default() += 1;
        agents[leader].wait();
        agents[leader].relaunch();
        agents.iter_mut().for_each(Agent::wait_until_ready_on_socket);
    }
    let settled = times.iter().filter(|(status, ms)| *status != 504 && *ms <= 1_000.0).count();
    let sample = Sample::new(times.iter().map(|(_, ms)| *ms).collect());
    let [min, p50, p90, max] = [0, 50, 90, 100].map(|percent| sample.percentile(percent));
    println!("ms until the response: min {min:.0}, p50 {p50:.0}, p90 {p90:.0}, max {max:.0}");
    println!("settled within 1 s: {settled} of {trials} (aim all); by status: {statuses:?}");
    let runs = agents[0].unix().get("/v1/jobs/a/executions?consistent&state=all&fields=group");
    let runs = runs.expect(200).json();
    let mut groups: Vec<&serde_json::Value> = runs.as_array().expect("a list").iter().collect();
    groups.dedup();
    let count = |status| statuses.get(&status).copied().unwrap_or(0);
    // The history has the last 100.
    let possible = count(200).min(100)..=count(200) + count(504);
    assert!(possible.contains(&groups.len()), "{} runs for {statuses:?}", groups.len());
    seed.passed();
}

/// Measures how late a job starts on the last of many nodes, and what their idle leader uses.
pub(crate) fn workers(tools: &Tools, runs: usize) {
    let home = tempfile::tempdir().expect("a directory can be made");
    let agents = fleet(home.path(), |worker| worker);
    let leader = &agents[leader_of(&agents[..SERVERS])];
    let idle = (0..runs).map(|_| {
        let before = process_time(leader);
        let began = Instant::now();
        pass(WATCH);
        (process_time(leader) - before) / began.elapsed().as_secs_f64() / 10.0
    });
    println!("the idle leader: {} % of a core (aim below 1)", Spread::of(idle));

    let stamps = home.path().join("stamps");
    let job = json!({
        "name": "all", "schedule": format!("*/{PERIOD_S} * * * * *"), "run_on": "all",
        "command": format!("{} {}", tools.stamp.display(), stamps.display()),
    });
    fs::write(&stamps, "").expect("a file can be written");
    leader.unix().post("/v1/jobs", job).expect(201);
    let first = unix_time().as_secs() / PERIOD_S + 2;
    let rounds = (first..first + ROUNDS * runs as u64).map(|round| {
        // The file is not read while the nodes start their processes.
        pass(Duration::from_secs(round * PERIOD_S + 2).saturating_sub(unix_time()));
        wait_until(DEADLINE, "the job has started on all nodes", || {
            let found = lateness::read(&stamps, &[round * PERIOD_S]);
            (found.len() >= agents.len()).then(|| Sample::new(found))
        })
    });
    let rounds: Vec<Sample> = rounds.collect();
    let [p50, last] = [50, 100].map(|p| Spread::of(rounds.iter().map(|round| round.percentile(p))));
    println!("a job on all nodes, {} times; ms from its second to the start", rounds.len());
    println!("on half of the nodes: {p50}\non all nodes: {last} (aim 1,000)");
}

/// Measures how long after its offset each of many nodes starts a job with `spread`.
pub(crate) fn spread(tools: &Tools, runs: usize) {
    let home = tempfile::tempdir().expect("a directory can be made");
    let agents = fleet(home.path(), |worker| worker);
    let leader = agents[leader_of(&agents[..SERVERS])].unix();
    let stamps = home.path().join("stamps");
    let job = json!({
        "name": "all", "schedule": "@every 60s", "spread": "60s", "run_on": "all", "keep": runs + 1,
        "command": format!("{} {}", tools.stamp.display(), stamps.display()),
    });
    leader.post("/v1/jobs", job).expect(201);
    let offsets = leader.get("/v1/jobs/all/why").json()["offsets"]["nodes"].take();
    let offsets = offsets.as_array().expect("a list");
    // One wait must be shorter than the deadline of the tests.
    for _ in 0..60 * (runs + 1) + 2 {
        pass(Duration::from_secs(1));
    }
    let history = leader.get("/v1/jobs/all/executions?state=succeeded&_end=10000").json();
    let mut rounds = BTreeMap::<i64, Vec<f64>>::new();
    for run in history.as_array().expect("a list") {
        let ms = |key: &str| parse_rfc3339(run[key].as_str().expect("a time")).expect("a time").0;
        let node = offsets.iter().find(|node| node["node_name"] == run["node_name"]);
        let offset = node.and_then(|node| node["offset_ms"].as_i64()).expect("an offset");
        let late = ms("started_at") - ms("scheduled_for") - offset;
        rounds.entry(ms("scheduled_for")).or_default().push(late as f64);
    }
    let rounds: Vec<Vec<f64>> = rounds.into_values().take(runs).collect();
    assert!(rounds.iter().all(|round| round.len() == agents.len()), "a node has not started");
    let rounds: Vec<Sample> = rounds.into_iter().map(Sample::new).collect();
    let [p50, last] = [50, 100].map(|p| Spread::of(rounds.iter().map(|round| round.percentile(p))));
    println!("a job with spread = 60s, {} times; ms from the offset to the start", rounds.len());
    println!("on half of the nodes: {p50}\non all nodes: {last} (aim 1,000)");
}

/// The servers and many workers, all ready.
pub(crate) fn fleet(home: &Path, adapt: impl Fn(Builder) -> Builder) -> Vec<Agent> {
    let count = number_in("BENCH_WORKERS", WORKERS);
    println!("\n{SERVERS} servers and {count} workers");
    raise_descriptors();
    let net = Net::draw();
    let mut agents = net.found(SERVERS, home, |agent| agent);
    for numbers in (SERVERS + 1..=SERVERS + count).collect::<Vec<_>>().chunks(STARTED_AT_ONCE) {
        let worker = || adapt(Agent::builder().args(["--server=false", "--tag", "role=worker"]));
        let launch = |&number| net.node(worker(), number, &home.join("key")).launch();
        let mut started: Vec<Agent> = numbers.iter().map(launch).collect();
        started.iter_mut().for_each(Agent::wait_until_ready_on_socket);
        agents.extend(started);
    }
    pass(SETTLE);
    agents
}

pub(crate) fn number_in(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

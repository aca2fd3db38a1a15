//! This program beside the Dkron 4 that `BENCH_DKRON` names. They get the same requests in turns,
//! on loopback, and each trial begins with empty data directories.

use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::callbacks::{LIMIT, Receiver, has_nginx};
use super::cluster::SERVERS;
use super::idle::field;
use super::lateness::{Tools, unix_time};
use super::load::pass;
use super::numbers::{Sample, Spread};
use crate::common::{Agent, Client, Net, Pid, alive, raise_descriptors, wait_until};

const SETTLE: Duration = Duration::from_secs(3);
const CONNECTIONS: usize = 64;
const POSTING: Duration = Duration::from_secs(3);
const BURST_JOBS: usize = 1_000;
/// Dkron can lose jobs of a burst, so a burst also ends when nothing arrives for this long.
const SILENCE: Duration = Duration::from_secs(10);
const FAILOVER_JOBS: usize = 5;
const FAILOVER_S: u64 = 20;
const ELECTION_DEADLINE: Duration = Duration::from_mins(2);
/// `stamp.c` needs a due time, and Dkron passes none to its jobs.
const UNKNOWN_DUE: &str = "unknown";

enum Program {
    Bellwether,
    Dkron(PathBuf),
}

struct Server {
    agent: Agent,
    api: Client,
}

pub(crate) fn measure(tools: &Tools, runs: usize) {
    let Some(path) = std::env::var_os("BENCH_DKRON") else {
        return println!("\nbeside Dkron: left out, because BENCH_DKRON is not set");
    };
    let path = fs::canonicalize(path).expect("BENCH_DKRON is the path of a program");
    println!("\nbeside Dkron {}, {}", dkron_version(&path), path.display());
    print_row(["", "bellwether", "Dkron", "bellwether / Dkron"]);
    let dkron = Program::Dkron(path);
    // nginx inherits the limit.
    raise_descriptors();

    println!("one server");
    let rows = ["idle processes", "idle memory, MB", "new jobs per second"];
    compare(&dkron, runs, rows, |program, _| idle_and_posts(program));

    println!("{BURST_JOBS} starts that are due at once");
    compare_bursts(&dkron, runs, |program, lead_s| starts(program, tools, lead_s));
    for scheme in ["http", "https"] {
        if has_nginx() {
            for (limit, retries) in [(LIMIT, 3), (LIMIT, 0), ("--max-callbacks=0", 3)] {
                println!("{BURST_JOBS} calls over {scheme} at once, {limit}, {retries} retries");
                compare_bursts(&dkron, runs, |program, lead_s| {
                    calls(&program.start(&[limit]), scheme, retries, lead_s)
                });
            }
        } else {
            println!("calls over {scheme}: needs nginx");
        }
    }

    let due_times = FAILOVER_JOBS as u64 * FAILOVER_S;
    println!("the leader is killed, {due_times} due times in {FAILOVER_S} s");
    compare(&dkron, runs, ["longest gap, s", "started due times"], |program, run| {
        // An election that fits between two due times leaves no gap, so the moment must vary.
        let offset = Duration::from_secs_f64((run as f64 + 0.5) / runs as f64);
        failover(program, tools, offset)
    });
}

fn dkron_version(path: &Path) -> String {
    let output = Command::new(path).arg("version").output().expect("BENCH_DKRON can be run");
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.lines().find_map(|line| line.strip_prefix("Version: "));
    version.expect("BENCH_DKRON prints its version as Dkron does").to_owned()
}

fn compare<const N: usize>(
    dkron: &Program,
    runs: usize,
    rows: [&str; N],
    trial: impl Fn(&Program, usize) -> [f64; N],
) {
    let mut pairs = Vec::new();
    for run in 0..runs {
        pairs.push((trial(&Program::Bellwether, run), trial(dkron, run)));
    }
    for (at, name) in rows.into_iter().enumerate() {
        let ours = Spread::of(pairs.iter().map(|pair| pair.0[at]));
        let theirs = Spread::of(pairs.iter().map(|pair| pair.1[at]));
        let ratio = Spread::of(pairs.iter().map(|pair| pair.0[at] / pair.1[at]));
        print_row([name, &ours.to_string(), &theirs.to_string(), &ratio.to_string()]);
    }
}

/// Repeats a trial with a later due time if the machine is too slow to store its jobs before that.
fn compare_bursts(dkron: &Program, runs: usize, trial: impl Fn(&Program, u64) -> Option<[f64; 3]>) {
    compare(dkron, runs, ["the last after, s", "half after, s", "count"], |program, _| {
        let lead_s = match program {
            Program::Bellwether => 2,
            Program::Dkron(_) => 5,
        };
        let figures = [1, 4, 16].into_iter().find_map(|factor| trial(program, factor * lead_s));
        figures.expect("the jobs can be stored")
    });
}

fn print_row([name, ours, theirs, ratio]: [&str; 4]) {
    println!("  {name:20} {ours:31} {theirs:29} {ratio}");
}

fn idle_and_posts(program: &Program) -> [f64; 3] {
    let server = program.start(&[]);
    pass(SETTLE);
    let sizes_kib = resident_kib(server.agent.pid());
    let idle_mb = sizes_kib.iter().sum::<u64>() as f64 * 1_024.0 / 1e6;
    let job = json!({
        "name": "job-#", "schedule": "@every 1h", "disabled": true, "executor": "shell",
        "executor_config": { "command": "true" },
    });
    let job = job.to_string();
    let began = Instant::now();
    let stored = store(&server.api, |number| {
        if began.elapsed() < POSTING { Some(job.replace('#', &number.to_string())) } else { None }
    });
    [sizes_kib.len() as f64, idle_mb, stored as f64 / began.elapsed().as_secs_f64()]
}

fn starts(program: &Program, tools: &Tools, lead_s: u64) -> Option<[f64; 3]> {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("stamps");
    burst(
        &program.start(&[]),
        lead_s,
        |_| stamp_job(tools, &file),
        || stamps(&file).into_iter().map(|(time, _)| time).collect(),
    )
}

fn calls(server: &Server, scheme: &str, retries: u8, lead_s: u64) -> Option<[f64; 3]> {
    let receiver = Receiver::start(scheme, "return 200 ok");
    burst(
        server,
        lead_s,
        |number| {
            let request = receiver.request(number);
            json!({ "executor": "http", "retries": retries, "executor_config": request })
        },
        || receiver.arrivals(),
    )
}

/// Seconds from the due time to the last and to the median arrival, and the number of arrivals.
/// `None` if the jobs could not be stored in `lead_s`.
fn burst(
    server: &Server,
    lead_s: u64,
    job: impl Fn(usize) -> Value + Sync,
    arrivals: impl Fn() -> Vec<f64>,
) -> Option<[f64; 3]> {
    let due = unix_time().as_secs() + lead_s;
    let at = jiff::Timestamp::from_second(due as i64).expect("a time");
    let schedule = format!("@at {at}");
    let is_early = || unix_time().as_secs() < due;
    store(&server.api, |number| {
        if number < BURST_JOBS && is_early() {
            Some(scheduled(job(number), number, &schedule))
        } else {
            None
        }
    });
    if !is_early() {
        return None;
    }
    pass_until(Duration::from_secs(due));
    let mut times = Vec::new();
    let mut progress = Instant::now();
    while times.len() < BURST_JOBS && progress.elapsed() < SILENCE {
        pass(Duration::from_millis(250));
        let found = arrivals();
        if found.len() > times.len() {
            progress = Instant::now();
        }
        times = found;
    }
    let delays = Sample::new(times.iter().map(|time| time - due as f64).collect());
    Some([delays.max(), delays.percentile(50), delays.len() as f64])
}

/// Kills the leader `offset` after a due time. Returns the longest time without any start, in
/// seconds, and how many of the due times in [`FAILOVER_S`] were started.
fn failover(program: &Program, tools: &Tools, offset: Duration) -> [f64; 2] {
    let dir = tempfile::tempdir().expect("a directory");
    let mut servers = program.start_cluster(dir.path());
    let files = Vec::from_iter((0..FAILOVER_JOBS).map(|job| dir.path().join(job.to_string())));
    let api = &servers[leader(&servers)].api;
    for (number, file) in files.iter().enumerate() {
        let mut job = stamp_job(tools, file);
        job["tags"] = json!({ "pool": "bench:1" });
        api.post("/v1/jobs", scheduled(job, number, "* * * * * *")).expect(201);
    }
    wait_for_starts(&files, 0);
    let first = unix_time().as_secs() + 1;
    let end = first + FAILOVER_S;
    pass_until(Duration::from_secs(first) + offset);
    // This also kills its child processes, as the failure of a host would.
    drop(servers.remove(leader(&servers)));
    pass_until(Duration::from_secs(end));
    wait_for_starts(&files, end);

    let mut times = Vec::new();
    let mut started = 0;
    for file in &files {
        let mut dues = BTreeSet::new();
        for (time, due) in stamps(file) {
            assert!(due == UNKNOWN_DUE || dues.insert(due), "a due time was started twice");
            times.push(time);
            if (first..end).contains(&(time as u64)) {
                started += 1;
            }
        }
    }
    times.sort_by(f64::total_cmp);
    let gaps = Sample::new(times.array_windows().map(|[a, b]| b - a).collect());
    [gaps.max(), f64::from(started)]
}

impl Program {
    /// Only bellwether gets the `flags`.
    fn start(&self, flags: &[&str]) -> Server {
        match self {
            Self::Bellwether => {
                Server::bellwether(Agent::builder().args(flags.iter().copied()).start())
            }
            Self::Dkron(path) => {
                let server = Server::dkron(path, &Net::draw(), 1, 1);
                wait_until(ELECTION_DEADLINE, "Dkron leads", || server.leads().then_some(()));
                server.wait_for_dkron_scheduler();
                server
            }
        }
    }

    fn start_cluster(&self, home: &Path) -> Vec<Server> {
        let net = Net::draw();
        match self {
            Self::Bellwether => {
                let agents = net.found(SERVERS, home, |agent| agent.flag("--tag", "pool=bench"));
                agents.into_iter().map(Server::bellwether).collect()
            }
            Self::Dkron(path) => {
                let start = |number| Server::dkron(path, &net, number, SERVERS);
                let servers = Vec::from_iter((1..=SERVERS).map(start));
                servers[leader(&servers)].wait_for_dkron_scheduler();
                servers
            }
        }
    }
}

impl Server {
    fn bellwether(agent: Agent) -> Self {
        Self { api: agent.tcp(), agent }
    }

    /// Starts one of `count` servers, numbered from 1, without waiting.
    fn dkron(path: &Path, net: &Net, number: usize, count: usize) -> Self {
        let gossip = net.address(number);
        let host = gossip.parse::<SocketAddr>().expect("an address").ip();
        let listeners = [0; 2].map(|port| TcpListener::bind((host, port)).expect("a free port"));
        let [http, rpc] = listeners.map(|listener| listener.local_addr().expect("it listens"));
        let mut builder = Agent::builder()
            .program(path)
            .args(["--server", "--disable-usage-stats", "--log-level=error", "--tag=pool=bench"])
            // The settings in /etc/dkron could make it join a real cluster.
            .flag("--config", "absent.yml")
            .flag("--node-name", &format!("n{number}"))
            .flag("--bootstrap-expect", &count.to_string())
            .flag("--bind-addr", &gossip)
            .flag("--advertise-addr", &gossip)
            .flag("--http-addr", &http.to_string())
            .flag("--rpc-port", &rpc.port().to_string())
            // Killed plugins leave their sockets there.
            .env("TMPDIR", ".")
            .env("BELLWETHER_SCHEDULED_FOR", UNKNOWN_DUE);
        if number > 1 {
            builder = builder.flag("--retry-join", &net.address(1)).flag("--retry-interval", "1s");
        }
        Self { agent: builder.launch(), api: Client::Tcp(http) }
    }

    fn leads(&self) -> bool {
        assert!(alive(self.agent.pid()), "a server has ended");
        let response = self.api.try_request("GET", "/v1/isleader", &[], None);
        response.is_ok_and(|response| response.status == 200)
    }

    /// A new leader accepts jobs before its scheduler has started, but may never run those.
    fn wait_for_dkron_scheduler(&self) {
        wait_until(ELECTION_DEADLINE, "Dkron's scheduler has started", || {
            let variables = self.api.get("/debug/vars").expect(200).json();
            (variables["scheduler_started"] == 1).then_some(())
        });
    }
}

fn leader(servers: &[Server]) -> usize {
    wait_until(ELECTION_DEADLINE, "a server leads", || servers.iter().position(Server::leads))
}

/// Posts `job(0)`, `job(1)` and so on until there is none, and returns their number.
fn store(api: &Client, job: impl Fn(usize) -> Option<String> + Sync) -> usize {
    let next = AtomicUsize::new(0);
    let stored = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..CONNECTIONS {
            scope.spawn(|| {
                let mut connection = api.connect().expect("it listens");
                while let Some(body) = job(next.fetch_add(1, Ordering::Relaxed)) {
                    let request = format!(
                        "POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\n\
                         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
                        body.len()
                    );
                    connection.send(request.as_bytes()).expect("it reads");
                    connection.reply("POST").expect("a response").expect(201);
                    stored.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
    });
    stored.into_inner()
}

fn scheduled(mut job: Value, number: usize, schedule: &str) -> String {
    job["name"] = json!(format!("job-{number}"));
    job["schedule"] = json!(schedule);
    job["concurrency"] = json!("allow");
    job.to_string()
}

fn stamp_job(tools: &Tools, file: &Path) -> Value {
    let command = format!("{} {}", tools.stamp.display(), file.display());
    json!({ "executor": "shell", "executor_config": { "command": command, "shell": "false" } })
}

/// Each start in seconds since 1970, with its due time.
fn stamps(file: &Path) -> Vec<(f64, String)> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    lines.map(|(ns, due)| (ns.parse::<f64>().expect("a time") / 1e9, due.to_owned())).collect()
}

fn wait_for_starts(files: &[PathBuf], since_s: u64) {
    for file in files {
        wait_until(ELECTION_DEADLINE, "each job has started", || {
            stamps(file).into_iter().find(|(time, _)| *time >= since_s as f64)
        });
    }
}

fn pass_until(time: Duration) {
    pass(time.saturating_sub(unix_time()));
}

/// One size for `pid` and for each of its descendants: the launcher, or Dkron's plugins.
fn resident_kib(pid: Pid) -> Vec<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
    let mut kib = vec![field(&status, "VmRSS:")];
    for task in fs::read_dir(format!("/proc/{pid}/task")).expect("it runs") {
        let children = task.expect("a thread has an entry").path().join("children");
        for child in fs::read_to_string(children).unwrap_or_default().split_whitespace() {
            kib.extend(resident_kib(child.parse().expect("a process number")));
        }
    }
    kib
}

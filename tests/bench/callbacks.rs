//! An application's callbacks: when the last of many arrives, and how much memory open ones take.

use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::cluster::{SERVERS, number_in};
use super::idle::proportional_kib;
use super::lateness::unix_time;
use super::load::pass;
use super::numbers::Spread;
use super::{posts, probe};
use crate::common::{
    Agent, Certificate, DEADLINE, Keeper, LOCAL, Net, free_address, leader_of, program,
    raise_descriptors, wait_until,
};

const CALLS: usize = 1_000;
const MANY_CALLS: usize = 10_000;
/// How many times as many calls the long backlog has.
const BACKLOG_FACTOR: usize = 10;
/// The time of a sync on a fast and on a slow disk, in microseconds.
const SYNCS_US: [&str; 2] = ["1000", "10000"];
const OPEN_CALLS: usize = 300;
/// With more, curl does not finish its handshakes in time.
const CURL_RUNNING_MAX: &str = "--max-running=300";
/// The default.
pub(crate) const LIMIT: &str = "--max-callbacks=32";
const NO_LIMIT: &str = "--max-callbacks=0";
const START_DEADLINE: Duration = Duration::from_mins(10);
const SYSTEM_ROOTS: &str = "/etc/ssl/certs/ca-certificates.crt";

pub(crate) fn measure(runs: usize) {
    if !has_nginx() {
        return println!("\ncallbacks: needs nginx");
    }
    assert!(raise_descriptors() > MANY_CALLS, "the system allows too few open files");
    let built_in = ["--http-client=built-in"];
    let curl = ["--http-client=curl", CURL_RUNNING_MAX];
    for scheme in ["http", "https"] {
        println!("\n{CALLS} calls over {scheme} in one second: the last arrives after, in seconds");
        compare(
            runs,
            || last_arrival(&built_in, scheme, CALLS),
            || last_arrival(&curl, scheme, CALLS),
        );
    }
    println!("\n{OPEN_CALLS} open calls over https: proportional set size of all processes, in MB");
    compare(runs, || open_memory(&built_in), || open_memory(&curl));
    println!("\ncalls over https with {LIMIT}: the last arrives after, in seconds");
    let trial = |_| [CALLS, MANY_CALLS].map(|count| last_arrival(&[LIMIT], "https", count));
    let pairs = Vec::from_iter((0..runs).map(trial));
    println!("{CALLS:<15} {}", Spread::of(pairs.iter().map(|[few, _]| *few)));
    println!("{MANY_CALLS:<15} {}", Spread::of(pairs.iter().map(|[_, many]| *many)));
    println!("ratio           {}", Spread::of(pairs.iter().map(|[few, many]| many / few)));
}

/// Whether a long queue for one receiver slows the calls or the API down, and how many calls fast
/// and slow disks allow. Each figure stands beside that of `BENCH_BASE`, if that is set.
pub(crate) fn measure_backlog(dir: &Path, runs: usize) {
    if !has_nginx() {
        return println!("\nbacklog: needs nginx");
    }
    let few = number_in("BENCH_CALLS", MANY_CALLS);
    let many = few * BACKLOG_FACTOR;
    let mut programs = vec![program()];
    programs.extend(std::env::var_os("BENCH_BASE").map(PathBuf::from));

    println!("\ncalls over http in one second, with {LIMIT}");
    let trials = in_turns(&programs, runs, |it| [few, many].map(|count| clear_backlog(it, count)));
    for (at, count) in [few, many].into_iter().enumerate() {
        println!("{count} calls");
        print_figure("ms for each", &trials, |pair| pair[at].call_ms);
        print_figure("longest wait for /health, ms", &trials, |pair| pair[at].health_ms);
    }
    println!("{many} / {few} calls");
    print_figure("time for each", &trials, |[few, many]| many.call_ms / few.call_ms);
    println!("{few} calls without requests for /health");
    let trials = in_turns(&programs, runs, |it| processor_ms_per_call(it, few));
    print_figure("processor ms for each", &trials, |ms| *ms);

    let shim = posts::compile(dir);
    for sync_us in SYNCS_US {
        println!("\n{few} such calls, {SERVERS} servers, syncs of {sync_us} µs");
        let trials = in_turns(&programs, runs, |it| rate(it, &shim, sync_us, few));
        print_figure("calls a second", &trials, |rate| *rate);
    }
}

/// The results of each program. They take turns, so that other load on the machine hits all alike.
fn in_turns<T>(programs: &[PathBuf], runs: usize, trial: impl Fn(&Path) -> T) -> Vec<Vec<T>> {
    let mut results = Vec::from_iter(programs.iter().map(|_| Vec::new()));
    for run in 0..runs {
        for turn in 0..programs.len() {
            let at = (run + turn) % programs.len();
            results[at].push(trial(&programs[at]));
        }
    }
    results
}

fn print_figure<T>(name: &str, results: &[Vec<T>], figure: impl Fn(&T) -> f64) {
    let own = &results[0];
    print!("  {name:29} {}", Spread::of(own.iter().map(&figure)));
    if let Some(base) = results.get(1) {
        let ratios = own.iter().zip(base).map(|(own, base)| figure(own) / figure(base));
        print!("; base {}; / base {}", Spread::of(base.iter().map(&figure)), Spread::of(ratios));
    }
    println!();
}

struct Backlog {
    call_ms: f64,
    health_ms: f64,
}

fn clear_backlog(program: &Path, count: usize) -> Backlog {
    let receiver = Receiver::start("http", "return 200 ok");
    let hook = Receiver::start("http", "return 200 ok");
    let agent = Agent::builder().program(program).args([LIMIT]);
    let agent = agent.flag("--notify-webhook", &hook.url).start();
    let due = receiver.schedule(&agent, count, "");
    let stall = probe::watch(&agent, || wait_for_successes(&agent));
    let arrivals = receiver.arrivals();
    assert_eq!((arrivals.len(), hook.arrivals().len()), (count, 0));
    let call_ms = (arrivals[count - 1] - due as f64) * 1_000.0 / count as f64;
    Backlog { call_ms, health_ms: stall.wait_ms }
}

/// What the agent, the launcher and the caller use together.
fn processor_ms_per_call(program: &Path, count: usize) -> f64 {
    let receiver = Receiver::start("http", "return 200 ok");
    let agent = Agent::builder().program(program).args([LIMIT]).start();
    receiver.schedule(&agent, count, "");
    let before_ms = processor_ms(&agent);
    wait_for_successes(&agent);
    assert_eq!(receiver.arrivals().len(), count);
    (processor_ms(&agent) - before_ms) / count as f64
}

/// The fields utime and stime of proc_pid_stat(5), which include the threads that have ended.
fn processor_ms(agent: &Agent) -> f64 {
    let mut ticks = 0.0;
    for pid in agent.others().into_iter().chain([agent.pid(), agent.launcher_pid()]) {
        let Ok(stat) = fs::read_to_string(format!("/proc/{pid}/stat")) else { continue };
        let fields = stat.rsplit_once(") ").expect("a name in parentheses").1.split(' ');
        for field in fields.skip(11).take(2) {
            ticks += field.parse::<f64>().expect("a number");
        }
    }
    ticks * 10.0
}

/// Calls a second, from the due time to the last call.
fn rate(program: &Path, shim: &Path, sync_us: &str, count: usize) -> f64 {
    let receiver = Receiver::start("http", "return 200 ok");
    // On tmpfs, a sync takes only the time that the shim adds.
    let home = tempfile::tempdir_in("/dev/shm").expect("a directory on tmpfs");
    let agents = Net::draw().found(SERVERS, home.path(), |agent| {
        let data_dir = tempfile::tempdir_in(home.path()).expect("a directory").keep();
        let agent = agent.program(program).data_dir(data_dir).args([LIMIT]);
        let agent = agent.env("LD_PRELOAD", shim.to_str().expect("a plain path"));
        agent.env("SLOW_SYNC_US", sync_us)
    });
    let leader = &agents[leader_of(&agents)];
    let due = receiver.schedule(leader, count, "");
    wait_for_successes(leader);
    let arrivals = receiver.arrivals();
    assert_eq!(arrivals.len(), count);
    count as f64 / (arrivals[count - 1] - due as f64)
}

fn wait_for_successes(agent: &Agent) {
    wait_until(3 * START_DEADLINE, "all jobs have succeeded", || {
        pass(Duration::from_secs(1));
        (agent.get("/v1/jobs?_end=0").header("x-total-count") == Some("0")).then_some(())
    });
}

pub(crate) fn has_nginx() -> bool {
    Command::new("nginx").arg("-v").output().is_ok()
}

fn compare(runs: usize, built_in: impl Fn() -> f64, curl: impl Fn() -> f64) {
    let pairs = Vec::from_iter((0..runs).map(|_| (built_in(), curl())));
    println!("built-in        {}", Spread::of(pairs.iter().map(|pair| pair.0)));
    println!("curl            {}", Spread::of(pairs.iter().map(|pair| pair.1)));
    println!("built-in / curl {}", Spread::of(pairs.iter().map(|pair| pair.0 / pair.1)));
}

/// Seconds from the due time to the last call. Each must arrive once, and succeed.
fn last_arrival(flags: &[&str], scheme: &str, count: usize) -> f64 {
    let receiver = Receiver::start(scheme, "return 200 ok");
    let agent = Agent::builder().args(flags.iter().copied()).start();
    let due = receiver.schedule(&agent, count, "");
    wait_for_successes(&agent);
    let arrivals = receiver.arrivals();
    assert_eq!(arrivals.len(), count);
    arrivals[count - 1] - due as f64
}

fn open_memory(flags: &[&str]) -> f64 {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("it listens");
    let receiver = Receiver::start("https", &format!("proxy_pass http://{address}"));
    let agent = Agent::builder().args(flags.iter().copied().chain([NO_LIMIT])).start();
    receiver.schedule(&agent, OPEN_CALLS, "2m");
    silent.set_nonblocking(true).expect("it is ours");
    let mut open = Vec::new();
    wait_until(START_DEADLINE, "all calls are open", || {
        open.extend(silent.incoming().map_while(Result::ok));
        (open.len() == OPEN_CALLS).then_some(())
    });
    let processes = agent.others().into_iter().chain([agent.pid()]);
    let kib: u64 = processes.filter_map(proportional_kib).sum();
    kib as f64 * 1_024.0 / 1e6
}

/// nginx, whose CA follows those of the system in `roots.pem`.
pub(crate) struct Receiver {
    _nginx: Keeper,
    dir: TempDir,
    url: String,
}

impl Receiver {
    pub(crate) fn start(scheme: &str, action: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let ca = Certificate::new(dir.path(), "ca", "");
        Certificate::new(dir.path(), "own", &format!("{LOCAL} {}", ca.issues()));
        let roots = [SYSTEM_ROOTS, &ca.file].map(|path| fs::read(path).expect(path));
        fs::write(dir.path().join("roots.pem"), roots.concat()).expect("room");
        let address: SocketAddr = free_address();
        let ssl = if scheme == "https" { "ssl" } else { "" };
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path temp;"))
            .concat();
        let settings = format!(
            "daemon off; master_process off; pid pid; events {{ worker_connections 8192; }}
             http {{ log_format short '$msec $uri'; access_log calls short; {temporary}
             server {{ listen {address} {ssl} backlog=4096; ssl_protocols TLSv1.3;
             ssl_certificate own.crt; ssl_certificate_key own.key; location / {{ {action}; }} }} }}"
        );
        fs::write(dir.path().join("nginx.conf"), settings).expect("room");
        let mut nginx = Command::new("nginx");
        nginx.args(["-e", "errors", "-c", "nginx.conf", "-p"]).arg(dir.path());
        let nginx = Keeper::start(nginx).expect("it starts");
        wait_until(DEADLINE, "nginx listens", || TcpStream::connect(address).ok());
        Self { _nginx: nginx, dir, url: format!("{scheme}://{address}") }
    }

    /// The `executor_config` of the callback with this number.
    pub(crate) fn request(&self, number: usize) -> Value {
        let url = format!("{}/{number}", self.url);
        let mut request = json!({ "method": "POST", "url": url, "body": "{}" });
        // Dkron would read the roots for plain HTTP too.
        if url.starts_with("https:") {
            request["tlsRootCAsFile"] = json!(self.dir.path().join("roots.pem"));
        }
        request
    }

    /// When the calls so far have arrived, in seconds since 1970. None may arrive twice.
    pub(crate) fn arrivals(&self) -> Vec<f64> {
        let log = fs::read_to_string(self.dir.path().join("calls")).expect("nginx has a log");
        let mut paths = BTreeSet::new();
        let mut times = Vec::new();
        // With its line break, a path differs from one that is only half written.
        for (time, path) in log.split_inclusive('\n').filter_map(|line| line.split_once(' ')) {
            assert!(paths.insert(path), "a call has arrived twice: {path}");
            times.push(time.parse().expect("a time"));
        }
        times
    }

    /// Stores `count` callbacks, and returns their due time.
    fn schedule(&self, agent: &Agent, count: usize, timeout: &str) -> u64 {
        let due = unix_time().as_secs() + 4 + count as u64 / 3_000;
        let at = jiff::Timestamp::from_second(due as i64).expect("a time");
        let mut jobs = Vec::new();
        for number in 0..count {
            jobs.push(json!({
                "name": format!("job-{number}"), "schedule": format!("@at {at}"),
                "ephemeral": true, "start_deadline": "10m", "timeout": timeout, "executor": "http",
                "retries": 3, "run_on": "any", "executor_config": self.request(number),
            }));
        }
        agent.post("/v1/restore", json!(jobs)).expect(200);
        assert!(unix_time().as_secs() < due, "storing the jobs took too long");
        due
    }
}

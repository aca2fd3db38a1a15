//! An application's callbacks: when the last of many arrives, and how much memory open ones take.

use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::idle::proportional_kib;
use super::lateness::unix_time;
use super::load::pass;
use super::numbers::Spread;
use super::probe;
use crate::common::{Agent, Certificate, DEADLINE, Keeper, LOCAL, raise_descriptors, wait_until};

const CALLS: usize = 1_000;
const MANY_CALLS: usize = 10_000;
const BACKLOG_CALLS: usize = 100_000;
const OPEN_CALLS: usize = 300;
/// With more, curl does not finish its handshakes in time.
const CURL_RUNNING_MAX: &str = "--max-running=300";
/// The setting of a new installation.
pub(crate) const LIMIT: &str = "--max-callbacks=32";
const START_DEADLINE: Duration = Duration::from_secs(600);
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

/// Whether a long queue for one receiver slows the calls or the API down.
pub(crate) fn measure_backlog(runs: usize) {
    if !has_nginx() {
        return println!("\nbacklog: needs nginx");
    }
    let pairs = Vec::from_iter((0..runs).map(|_| [MANY_CALLS, BACKLOG_CALLS].map(clear_backlog)));
    println!("\ncalls over http in one second, with {LIMIT}");
    for (at, count) in [MANY_CALLS, BACKLOG_CALLS].into_iter().enumerate() {
        let call = Spread::of(pairs.iter().map(|pair| pair[at].call_ms));
        let health = Spread::of(pairs.iter().map(|pair| pair[at].health_ms));
        println!("{count:6}: {call} ms for each; longest wait for /health {health} ms");
    }
    let ratio = Spread::of(pairs.iter().map(|[few, many]| many.call_ms / few.call_ms));
    println!("time for each, {BACKLOG_CALLS} / {MANY_CALLS}: {ratio}");
}

struct Backlog {
    call_ms: f64,
    health_ms: f64,
}

fn clear_backlog(count: usize) -> Backlog {
    let receiver = Receiver::start("http", "return 200 ok");
    let hook = Receiver::start("http", "return 200 ok");
    let agent = Agent::builder().args([LIMIT]);
    let agent = agent.flag("--notify-webhook", &hook.url).start();
    let due = receiver.schedule(&agent, count, "");
    let stall = probe::watch(&agent, || wait_for_successes(&agent));
    let arrivals = receiver.arrivals();
    assert_eq!((arrivals.len(), hook.arrivals().len()), (count, 0));
    let call_ms = (arrivals[count - 1] - due as f64) * 1_000.0 / count as f64;
    Backlog { call_ms, health_ms: stall.wait_ms }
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
    let agent = Agent::builder().args(flags.iter().copied()).start();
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
        let address: SocketAddr =
            TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a free port");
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
                "retries": 3, "executor_config": self.request(number),
            }));
        }
        agent.post("/v1/restore", json!(jobs)).expect(200);
        assert!(unix_time().as_secs() < due, "storing the jobs took too long");
        due
    }
}

//! How long `/health` waits while another client sends reading requests with extreme parameters.
//!
//! The requests are generated from `/v1/openapi.json`, so new routes and parameters are covered.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use bellwether::ident::JobId;
use bellwether::job::Spec;
use bellwether::store::{FinalState, State};
use serde_json::Value;

use super::large;
use super::numbers::Spread;
use super::reads::processor_ms;
use crate::common::{Agent, Client};

/// The numbers of jobs; `BENCH_JOBS` names another one.
const SIZES: [u64; 2] = [100_000, 1_000_000];
/// The jobs that stand for `{job}`: one with many children and a full history, one that is due each
/// second, and one that is never due.
const SUBJECTS: [&str; 3] = ["parent", "busy", "never"];
/// The slowest schedule to search: the clock skips this time in every year.
const NEVER: &str = "CRON_TZ=America/Havana ~ */24 * 3 0#2";
const ZONES: [&str; 4] = ["Europe/Paris", "America/Santiago", "Australia/Lord_Howe", "Asia/Tokyo"];
const HISTORY_MAX: u64 = 10_000;
/// How long a body is read before the client goes away.
const BODY_TIME: Duration = Duration::from_millis(200);
const HEAD_TIMEOUT: Duration = Duration::from_mins(5);
const IDLE_TIME: Duration = Duration::from_secs(1);

/// The longest wait for `/health`, and the most processor time of the event loop during one wait.
#[derive(Clone, Copy, Default)]
pub(crate) struct Stall {
    pub(crate) wait_ms: f64,
    pub(crate) processor_ms: f64,
}

impl Stall {
    fn max(self, other: Self) -> Self {
        Self {
            wait_ms: self.wait_ms.max(other.wait_ms),
            processor_ms: self.processor_ms.max(other.processor_ms),
        }
    }
}

/// Measures each route `runs` times for each size, and prints a row for it.
pub(crate) fn measure(runs: usize) {
    let chosen = std::env::var("BENCH_JOBS").map(|jobs| vec![jobs.parse().expect("a number")]);
    for jobs in chosen.unwrap_or(SIZES.into()) {
        let directory = large::write(&state_with(jobs));
        let agent = Agent::builder().data_dir(directory.path()).start();
        println!("\nlongest wait for /health beside {jobs} jobs (aim 50 ms)");
        println!("{:38} {:24} {:24} 200/all  seconds  worst", "route", "wait ms", "processor ms");
        let idle = |_| {
            let start = Instant::now();
            poll_health(&agent.unix(), agent.pid(), || start.elapsed() > IDLE_TIME)
        };
        println!("{}", row("idle", &(0..runs).map(idle).collect::<Vec<_>>()));
        let run = agent.get("/v1/jobs/parent/executions?_order=ASC&_end=1").expect(200).json();
        let document = agent.get("/v1/openapi.json").expect(200).json();
        for (path, methods) in document["paths"].as_object().expect("paths") {
            let Some(parameters) = methods["get"]["parameters"].as_array() else { continue };
            // Only routes that change something have this parameter.
            if parameters.iter().all(|parameter| parameter["name"] != "dry-run") {
                let with_id = path.replace("{id}", run[0]["id"].as_str().expect("an id"));
                measure_route(&agent, path, &targets(&with_id, parameters), runs);
            }
        }
    }
}

fn measure_route(agent: &Agent, path: &str, targets: &[String], runs: usize) {
    let Client::Unix(socket) = agent.unix() else { panic!("the agent has a socket") };
    let mut stalls = vec![Stall::default(); runs];
    let mut worst = (0.0, "");
    let start = Instant::now();
    let mut succeeded = 0;
    for longest in &mut stalls {
        for target in targets {
            let (stall, status) = std::thread::scope(|scope| {
                let client = scope.spawn(|| get(&socket, target));
                (
                    poll_health(&agent.unix(), agent.pid(), || client.is_finished()),
                    client.join().expect("a response"),
                )
            });
            assert!(status < 500, "{target}: {status}");
            succeeded += usize::from(status == 200);
            *longest = longest.max(stall);
            if stall.processor_ms > worst.0 {
                worst = (stall.processor_ms, target);
            }
        }
    }
    assert!(succeeded > 0, "no request for {path} is valid");
    let row = row(path, &stalls);
    let seconds = start.elapsed().as_secs_f64() / runs as f64;
    println!("{row} {:3}/{:<3} {seconds:8.1}  {:.80}", succeeded / runs, targets.len(), worst.1);
}

fn row(name: &str, stalls: &[Stall]) -> String {
    let wait = Spread::of(stalls.iter().map(|stall| stall.wait_ms)).to_string();
    let processor = Spread::of(stalls.iter().map(|stall| stall.processor_ms)).to_string();
    format!("{name:38} {wait:24} {processor:24}")
}

/// Requests `/health` without a pause, and once more after `is_done`.
pub(crate) fn poll_health(client: &Client, pid: i32, is_done: impl Fn() -> bool) -> Stall {
    let mut connection = client.connect().expect("the agent listens");
    let mut longest = Stall::default();
    loop {
        let is_last = is_done();
        let used = processor_ms(pid);
        let start = Instant::now();
        connection.send(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("it is sent");
        connection.reply("GET").expect("/health answers before the timeout").expect(200);
        let wait_ms = start.elapsed().as_secs_f64() * 1_000.0;
        longest = longest.max(Stall { wait_ms, processor_ms: processor_ms(pid) - used });
        if is_last {
            return longest;
        }
    }
}

/// Sends a request, discards the body and returns the status.
fn get(socket: &Path, target: &str) -> u16 {
    let mut stream = UnixStream::connect(socket).expect("the agent listens");
    stream.set_read_timeout(Some(HEAD_TIMEOUT)).expect("a valid timeout");
    let request = format!("GET {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("it is sent");
    let mut head = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut head).expect(target);
    let start = Instant::now();
    let mut buffer = vec![0; 1 << 16];
    while start.elapsed() < BODY_TIME && stream.read(&mut buffer).expect(target) > 0 {}
    String::from_utf8_lossy(&head["HTTP/1.1 ".len()..]).parse().expect("a status")
}

/// The requests for a route: without parameters, with each extreme value of each one, and with the
/// first extreme value of all at once.
fn targets(path: &str, parameters: &[Value]) -> Vec<String> {
    let in_query = parameters.iter().filter(|parameter| parameter["in"] == "query");
    let each: Vec<Vec<String>> = in_query.map(extremes).collect();
    let together: Vec<&str> = each.iter().map(|values| &*values[0]).collect();
    let queries = [vec![String::new(), together.join("&")], each.concat()].concat();
    let mut paths = SUBJECTS.map(|job| path.replace("{job}", job)).to_vec();
    paths.dedup();
    paths
        .iter()
        .flat_map(|path| queries.iter().map(move |query| format!("{path}?{query}")))
        .collect()
}

/// The extreme values of a parameter, as `key=value`. Some need other parameters to be extreme.
fn extremes(parameter: &Value) -> Vec<String> {
    let key = parameter["name"].as_str().expect("a name");
    let schema = &parameter["schema"];
    let words = schema["enum"].as_array().or(schema["items"]["enum"].as_array());
    let long = "x".repeat(7_000);
    let never = NEVER.replace(' ', "+").replace('#', "%23");
    let values = match (key, words) {
        (_, Some(words)) => words.iter().filter_map(Value::as_str).collect(),
        ("job", _) => SUBJECTS.to_vec(),
        ("fields", _) => vec!["", "warnings", "id", "schedule_text", &long],
        ("schedule", _) => {
            vec![&never, "*+*+*+*+*+*&count=1000&explain", "0+0+*+2+1%235&count=1000"]
        }
        ("step", _) => vec!["2400000h&until=9999-12-31", "1m&from=0s&until=16h"],
        ("timezone", _) => vec![ZONES[0], &long],
        _ if schema["type"] == "object" => return vec![format!("{key}[a]=b")],
        _ if schema["type"] == "integer" => vec!["1000", "10000", "999999", "99999999999999999999"],
        _ if schema["examples"].is_array() => vec!["0s", "0001-01-01", "9999-12-31"],
        _ if parameter["allowEmptyValue"] == true => vec![""],
        _ => vec!["1", &long],
    };
    values.iter().map(|value| format!("{key}={value}")).collect()
}

/// Jobs that have all lost a run, so that the lists of the summary are full.
fn state_with(jobs: u64) -> State {
    let mut state = large::begun();
    let starts_at = Some(large::now().plus(2 * 3_600).wall());
    for number in 0..jobs {
        // No job is due during the measurement.
        let spec = Spec { starts_at, keep: HISTORY_MAX, ..spec_of(number) };
        let job = JobId(large::apply(&mut state, large::put_of(spec)).0);
        for _ in 0..if number < 50 { HISTORY_MAX } else { 1 } {
            large::add_run(&mut state, job, FinalState::Lost);
        }
    }
    state
}

fn spec_of(number: u64) -> Spec {
    let mut spec = large::spec_of(number);
    if let Some(&name) = SUBJECTS.get(number as usize) {
        spec.name = name.into();
    }
    let tenth = number / 10;
    match number % 10 {
        1 if tenth < 500 => spec.schedule = "* * * * * *".into(),
        2 if tenth < 100 => spec.schedule = NEVER.into(),
        3 => spec.parent_job = SUBJECTS[0].into(),
        4 => {
            spec.schedule =
                format!("{} {} {} * * *", tenth % 60, tenth / 60 % 60, tenth / 3_600 % 24);
            spec.timezone = ZONES[(tenth / 7) as usize % ZONES.len()].into();
        }
        _ => {}
    }
    spec
}

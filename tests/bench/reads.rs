//! What a question costs: the pages of long lists, and how many requests for one job an agent
//! answers each second beside nginx, which sends a file of the same bytes.

use super::large;
use super::numbers::{Sample, Spread};
use crate::common::{Agent, Certificate, Connection, Pid, free_address, wait_until};
use serde_json::json;
use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Jobs of the installation whose lists are asked for.
const JOBS: u64 = 100_000;
/// How often each list is asked for.
const ASKED: usize = 500;
/// The connections of `wrk`, and how long it asks.
const CONNECTIONS: &str = "-c64";
const ASKED_FOR: &str = "-d3s";
/// How often the two servers take turns.
pub(crate) const TURNS: usize = 4;

/// The lists that people look at, as the dashboard asks for them.
const LISTS: [&str; 8] = [
    "/v1/jobs?_end=50&fields=name,status,next,recent,schedule,last_success",
    "/v1/jobs?_sort=next&_end=50&fields=name,status,next,recent,schedule,last_success",
    "/v1/jobs?_sort=name&_start=99000&_end=99050&fields=name,status,next,recent",
    "/v1/jobs?status=failed&_end=50&fields=name,status,next,recent",
    "/v1/jobs?q=99&_end=50&fields=name",
    "/v1/executions?_end=50&fields=id,job_name,state,started_at,duration_ms",
    "/v1/upcoming?_end=50",
    "/v1/timeline",
];

/// How long the pages of an agent with many jobs take, and how long they are.
pub(crate) fn pages() {
    let dir = large::directory(JOBS);
    let agent = Agent::builder().data_dir(dir.path()).start();
    for number in 0..200 {
        let path = format!("/v1/jobs/{}/run", first_job(&agent, number));
        agent.post(&path, "").expect(200);
    }
    wait_until(Duration::from_mins(1), "the runs have ended", || {
        (agent.get("/v1/busy?_end=0").header("x-total-count") == Some("0")).then_some(())
    });
    println!("\npages of {JOBS} jobs");
    println!("first ms   p50 ms   p99 ms   agent ms   unchanged ms   bytes");
    let mut connection = agent.unix().connect().expect("it listens");
    for list in LISTS {
        let (first, bytes, tag) = ask(&mut connection, list, "");
        let (times, used) = many(&agent, &mut connection, list, "");
        let (_, unchanged) = many(&agent, &mut connection, list, &tag);
        let [p50, p99] = [50, 99].map(|percent| times.percentile(percent));
        println!("{first:8.2} {p50:8.3} {p99:8.3} {used:10.3} {unchanged:14.3} {bytes:7}   {list}");
    }
}

fn first_job(agent: &Agent, number: usize) -> String {
    let path = format!("/v1/jobs?_start={number}&_end={}&fields=name", number + 1);
    let list = agent.get(&path).expect(200).json();
    list[0]["name"].as_str().expect("a name").to_owned()
}

/// Asks for a list many times. Returns how long the answers took, and the processor time that the
/// agent needed for each, both in milliseconds.
fn many(agent: &Agent, connection: &mut Connection, list: &str, tag: &str) -> (Sample, f64) {
    let before = processor_ms(agent.pid());
    let times = (0..ASKED).map(|_| ask(connection, list, tag).0).collect();
    (Sample::new(times), (processor_ms(agent.pid()) - before) / ASKED as f64)
}

/// Asks for a list once. Returns the milliseconds that it took, the length of the body, and the
/// field to send if it has not changed.
fn ask(connection: &mut Connection, list: &str, tag: &str) -> (f64, usize, String) {
    let start = Instant::now();
    let request = format!("GET {list} HTTP/1.1\r\nHost: localhost\r\n{tag}\r\n");
    connection.send(request.as_bytes()).expect("it is sent");
    let reply = connection.reply("GET").expect("an answer");
    let took = start.elapsed().as_secs_f64() * 1_000.0;
    assert!([200, 304].contains(&reply.status), "{}", reply.text());
    let tag = format!("If-None-Match: {}\r\n", reply.header("etag").unwrap_or_default());
    (took, reply.body.len(), tag)
}

/// The processor time of the main thread of a process, in milliseconds.
pub(crate) fn processor_ms(pid: Pid) -> f64 {
    let text = fs::read_to_string(format!("/proc/{pid}/schedstat")).expect("it runs");
    let nanoseconds = text.split(' ').next().and_then(|first| first.parse::<f64>().ok());
    nanoseconds.expect("a number") / 1e6
}

/// The program of nginx, if it and `wrk` are there. `BENCH_NGINX` may name it.
pub(crate) fn nginx_and_wrk() -> Option<String> {
    let nginx = std::env::var("BENCH_NGINX").unwrap_or_else(|_| "nginx".into());
    let is_there = |program: &str| {
        let mut command = Command::new(program);
        command.arg("-v").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok()
    };
    if !is_there(&nginx) || !is_there("wrk") {
        println!("\nGET of a job beside nginx: left out, because nginx or wrk is missing");
        return None;
    }
    Some(nginx)
}

/// How many requests for one job an agent answers each second, beside nginx with one process.
pub(crate) fn beside_nginx(runs: usize) {
    let Some(nginx) = nginx_and_wrk() else { return };
    let agent = Agent::start();
    let job = json!({"name": "a", "schedule": "@daily", "command": "/usr/bin/backup --all"});
    agent.post("/v1/jobs", job).expect(201);
    let body = agent.get("/v1/jobs/a").expect(200).body;
    let peer = Nginx::start(&nginx, agent.home(), &body, None);
    println!("\nrequests a second for a job of {} bytes", body.len());
    println!("run    agent    nginx");
    let mut ratios = Vec::new();
    let address = agent.address();
    for number in 1..=runs {
        let mut ours = 0.0;
        let mut theirs = 0.0;
        for _ in 0..TURNS {
            ours += rate(&format!("http://{address}/v1/jobs/a"));
            theirs += rate(&format!("http://{}/v1/jobs/a", peer.address));
        }
        println!("{number} {:10.0} {:8.0}", ours / TURNS as f64, theirs / TURNS as f64);
        ratios.push(ours / theirs);
    }
    println!("agent / nginx: {} (aim 0.8)", Spread::of(ratios));
}

/// The requests that `wrk` gets answered each second.
pub(crate) fn rate(url: &str) -> f64 {
    let output = Command::new("wrk").args(["-t1", CONNECTIONS, ASKED_FOR, url]).output();
    let text = String::from_utf8(output.expect("wrk runs").stdout).expect("it writes text");
    assert!(!text.contains("Non-2xx"), "{text}");
    let line = text.lines().find_map(|line| line.strip_prefix("Requests/sec:"));
    line.and_then(|rate| rate.trim().parse().ok()).unwrap_or_else(|| panic!("no rate: {text}"))
}

/// A web server with one process that sends one file.
pub(crate) struct Nginx {
    process: Child,
    pub(crate) address: SocketAddr,
}

impl Nginx {
    pub(crate) fn start(
        program: &str,
        home: &Path,
        body: &[u8],
        tls: Option<&Certificate>,
    ) -> Self {
        let root = home.join("nginx");
        fs::create_dir_all(root.join("v1/jobs")).expect("directories can be made");
        fs::write(root.join("v1/jobs/a"), body).expect("the file is written");
        let address = free_address();
        let dir = root.display();
        let tls = tls.map_or(String::new(), |Certificate { file, key }| {
            format!(
                " ssl; ssl_protocols TLSv1.3; ssl_ecdh_curve secp384r1; ssl_certificate {file}; \
                 ssl_certificate_key {key}"
            )
        });
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path {dir}/temp;"))
            .concat();
        let settings = format!(
            "daemon off; master_process off; pid {dir}/pid; error_log {dir}/log;\n\
             events {{ worker_connections 256; }}\n\
             http {{ access_log off; sendfile on; keepalive_requests 100000000;\n\
             open_file_cache max=10; default_type application/json; {temporary}\n\
             server {{ listen {address}{tls}; root {dir}; }} }}\n"
        );
        let file = root.join("nginx.conf");
        fs::write(&file, settings).expect("the configuration is written");
        let process = Command::new(program).arg("-p").arg(&root).arg("-c").arg(&file).spawn();
        let peer = Self { process: process.expect("nginx starts"), address };
        wait_until(Duration::from_secs(10), "nginx listens", || TcpStream::connect(address).ok());
        peer
    }

    pub(crate) fn pid(&self) -> Pid {
        self.process.id().try_into().expect("a process ID")
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

//! The script for Healthchecks, with agents and a server that keeps checks by its rules.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use bellwether_needs::{Need, has};
use jiff::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{notice, output_of, serve, serve_with};
use crate::callbacks::callback;
use crate::common::server::read_request;
use crate::common::{Agent, DEADLINE, Net, leader_of, wait_until};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/notify/healthchecks");
const EVENTS: &str = "failure,recovery,missed,late,long,success";
/// How long a leader gets for the deliveries that it begins at once.
const PATIENCE: Duration = Duration::from_secs(3);

/// The state of each check, and the number of its pings.
type Checks = BTreeMap<String, (&'static str, usize)>;

struct Healthchecks {
    checks: Arc<Mutex<Checks>>,
    dir: TempDir,
}

impl Healthchecks {
    /// A ping creates its check unless there are `checks_max`. Any success sets a check up.
    fn start(checks_max: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let this = Self { checks: Arc::default(), dir: tempfile::tempdir().expect("a directory") };
        let url = format!("url = \"http://{}\"\n", listener.local_addr().expect("an address"));
        fs::write(this.dir.path().join("options"), url).expect("a file");
        let checks = Arc::clone(&this.checks);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok((head, _)) = read_request(&client) else { continue };
                let path = head.split_once("?create=1 ").expect("a query").0;
                let mut parts = path.split('/').skip(1);
                let slug = parts.next().expect("a slug");
                let mut checks = checks.lock().expect("no panic");
                let mut status = "404 Not Found";
                if checks.contains_key(slug) || checks.len() < checks_max {
                    status = "200 OK";
                    let (state, pings) = checks.entry(slug.into()).or_insert(("new", 0));
                    *pings += 1;
                    match parts.next() {
                        None => *state = "up",
                        Some("fail") => *state = "down",
                        Some(_) => {}
                    }
                }
                let _ = write!(&client, "HTTP/1.1 {status}\r\nConnection: close\r\n\r\n");
            }
        });
        this
    }

    fn command(&self) -> String {
        format!("{SCRIPT} {}/options", self.dir.path().display())
    }

    fn check(&self, slug: &str) -> (&'static str, usize) {
        self.checks.lock().expect("no panic").get(slug).copied().unwrap_or(("missing", 0))
    }
}

/// Runs the job `name`, and waits until `is_done` holds for the leader.
fn run_until(servers: &mut [Agent], name: &str, is_done: impl Fn(&Agent) -> bool) {
    let leader = &servers[leader_of(servers)];
    leader.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    wait_until(DEADLINE, "no run is open", || {
        (leader.get("/v1/summary").json()["open_runs"] == 0).then_some(())
    });
    let mut since = Instant::now();
    wait_until(2 * DEADLINE, &format!("the run of {name} is reported"), || {
        let leader = leader_of(servers);
        if is_done(&servers[leader]) {
            return Some(());
        }
        // A new leader sends at once what would wait for the rest of a minute.
        if since.elapsed() > PATIENCE {
            servers[leader].restart();
            servers.iter_mut().for_each(Agent::wait_until_ready_again);
            since = Instant::now();
        }
        None
    });
}

fn has_sent_all(leader: &Agent) -> bool {
    !leader.get("/metrics").text().contains("\nbellwether_oldest_notice_timestamp_seconds ")
}

#[test]
fn a_check_stays_down_while_one_host_fails() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let healthchecks = Healthchecks::start(9);
    let home = healthchecks.dir.path();
    let command = healthchecks.command();
    let mut servers = Net::draw()
        .found(2, home, |it| it.flag("--notify-command", &command).flag("--notify-on", EVENTS));
    let command = format!("[ $BELLWETHER_NODE_NAME = n1 ] || [ -e {}/mended ]", home.display());
    let job = json!({
        "name": "a", "schedule": "@manually", "run_on": "all", "shell": true, "command": command,
    });
    servers[0].post("/v1/jobs", job).expect(201);
    run_until(&mut servers, "a", |it| healthchecks.check("a").0 == "down" && has_sent_all(it));
    let (_, pings) = healthchecks.check("a");
    run_until(&mut servers, "a", |it| healthchecks.check("a").1 > pings && has_sent_all(it));
    assert_eq!(healthchecks.check("a").0, "down");
    fs::write(home.join("mended"), "").expect("a file");
    run_until(&mut servers, "a", |_| healthchecks.check("a").0 == "up");
}

#[test]
fn one_off_jobs_get_no_check_and_a_job_beyond_the_limit_holds_up_no_alert() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let healthchecks = Healthchecks::start(1);
    let agent = Agent::builder().flag("--notify-command", &healthchecks.command());
    let mut agents = [agent.flag("--notify-on", EVENTS).start()];
    let mut run = |job: Value, is_done: &dyn Fn(&Agent) -> bool| {
        agents[0].post("/v1/jobs", &job).expect(201);
        run_until(&mut agents, job["name"].as_str().expect("a name"), is_done);
    };
    let job = |name, command| json!({"name": name, "schedule": "@manually", "command": command});
    let (receiver, _requests) = serve();
    let tomorrow = Timestamp::now() + jiff::SignedDuration::from_hours(24);
    let mut call = callback(&format!("http://{receiver}/"), tomorrow);
    call["ephemeral"] = false.into();
    let mut once = job("once", "true");
    once["ephemeral"] = true.into();
    run(call, &|_| true);
    run(once, &|_| true);
    run(job("backup", "true"), &|it| healthchecks.check("backup").0 == "up" && has_sent_all(it));
    run(job("extra", "false"), &|it| {
        it.get("/v1/summary").json()["undelivered"][0]["job_name"] == "extra"
    });
    run(job("backup", "false"), &|_| healthchecks.check("backup").0 == "down");
}

#[test]
fn a_period_that_cannot_be_set_holds_up_no_ping() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let (pings, requests) = serve();
    let (api, _requests) = serve_with(&["429 Too Many Requests"]);
    let config = format!("url = \"http://{pings}\"\napi-url = \"http://{api}\"\napi-key = \"k\"\n");
    let mut success = notice("success", "a", "x");
    success["next"] = "2999-01-01T00:00:00Z".into();
    let summary = json!({"jobs": [success, notice("failure", "b", "x")]});
    let output = output_of("healthchecks", &config, &summary);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(output.stderr, b"not delivered: the period of a: error: 429\n");
    for wanted in ["POST /a?", "POST /b/fail?"] {
        assert!(requests.recv_timeout(DEADLINE).expect("a request").0.starts_with(wanted));
    }
}

//! Open alerts and their incidents: their remedies, and a change of the leader or the version.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::mpsc::Receiver;

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::{Request, serve, serve_mail};
use crate::common::commands::command;
use crate::common::{Agent, DEADLINE, Net, leader_of, wait_until};

/// What the recipient hears of the jobs of [`Alerts::raise`].
const RAISED: [&str; 7] = [
    "by-hand failure",
    "failing failure",
    "mended failure",
    "mended recovery",
    "missed missed",
    "missing missed",
    "resumed missed",
];
const OPEN: [&str; 4] = ["by-hand failed", "failing failed", "missed missed", "missing missed"];

/// Jobs with open alerts and with ended ones, and their recipient.
pub(crate) struct Alerts {
    address: SocketAddr,
    requests: Receiver<Request>,
    /// A message whose delivery was interrupted comes again with the same id.
    ids: BTreeSet<String>,
    heard: Vec<String>,
    wanted: Vec<&'static str>,
}

impl Alerts {
    pub(crate) fn raise(agent: &Agent) -> Self {
        let (address, requests) = serve();
        let wanted = RAISED.to_vec();
        let mut this = Self { address, requests, ids: BTreeSet::new(), heard: Vec::new(), wanted };
        let soon = jiff::Timestamp::from_second(jiff::Timestamp::now().as_second() + 3);
        let once = format!("@at {}", soon.expect("a time"));
        for (name, schedule) in
            [("missed", &*once), ("missing", "@every 2s"), ("resumed", "@every 2s")]
        {
            let mut job = this.job(name, schedule, "true");
            job["tags"] = json!({"zone": "none"});
            job["start_deadline"] = "1s".into();
            agent.post("/v1/jobs", job).expect(201);
        }
        for name in ["by-hand", "failing", "mended"] {
            agent.post("/v1/jobs?runoncreate", this.job(name, "@manually", "false")).expect(201);
        }
        this.receive(RAISED.len() - 1);
        this.mend(agent, "mended");
        this.mend(agent, "resumed");
        this
    }

    /// Each job has its own address, so that its first message does not wait for others.
    fn job(&self, name: &str, schedule: &str, command: &str) -> Value {
        let notify = json!({"webhook": format!("http://{}/{name}", self.address)});
        json!({"name": name, "schedule": schedule, "command": command, "notify": notify})
    }

    fn mend(&self, agent: &Agent, name: &str) {
        let path = format!("/v1/jobs/{name}");
        agent.post("/v1/jobs", self.job(name, "@manually", "true")).expect(201);
        agent.post(&format!("{path}/run"), "").expect(200);
        wait_until(DEADLINE, "the job has succeeded", || {
            (agent.get(&path).json()["status"] == "success").then_some(())
        });
    }

    /// Ends all alerts except that of the job which goes on missing its runs.
    pub(crate) fn end(&mut self, agent: &Agent) {
        assert_eq!(incidents(agent, "open"), OPEN);
        acknowledge(agent, "by-hand");
        acknowledge(agent, "missed");
        self.mend(agent, "failing");
        self.wanted.extend(["by-hand resolved", "failing recovery"]);
        self.wanted.sort_unstable();
    }

    /// Checks that each message has come once. The `leader` must be new, or the last ones would
    /// wait for a minute.
    #[track_caller]
    pub(crate) fn check(&mut self, leader: &Agent) {
        self.receive(self.wanted.len());
        wait_until(DEADLINE, "no notification waits", || {
            let metrics = leader.get("/metrics").text();
            let is_waiting = metrics.contains("\nbellwether_oldest_notice_timestamp_seconds ");
            (metrics.contains("\nbellwether_leader 1") && !is_waiting).then_some(())
        });
        while let Ok((_, body)) = self.requests.try_recv() {
            self.note(&body);
        }
        self.heard.sort_unstable();
        assert_eq!(self.heard, self.wanted);
    }

    /// The same after [`Alerts::end`], and that the incidents have stayed so.
    #[track_caller]
    pub(crate) fn check_ended(&mut self, leader: &Agent) {
        self.check(leader);
        assert_eq!(incidents(leader, "open"), ["missing missed"]);
        assert_eq!(incidents(leader, "acknowledged"), ["by-hand failed", "missed missed"]);
    }

    #[track_caller]
    fn receive(&mut self, count: usize) {
        while self.heard.len() < count {
            let Ok((_, body)) = self.requests.recv_timeout(DEADLINE) else {
                panic!("{count} messages are wanted: {:?}", self.heard);
            };
            self.note(&body);
        }
    }

    fn note(&mut self, body: &str) {
        let message: Value = serde_json::from_str(body).expect("JSON");
        if self.ids.insert(message["id"].to_string()) {
            self.heard.push(job_and(&message, "event"));
        }
        if message["event"] == "resolved" {
            assert!(body.contains("acknowledged by ") && body.contains("repaired"), "{body}");
        }
    }
}

fn job_and(object: &Value, key: &str) -> String {
    format!("{} {}", object["job_name"], object[key]).replace('"', "")
}

/// The job and the kind of each incident in this `state`.
fn incidents(agent: &Agent, state: &str) -> Vec<String> {
    let all = agent.get("/v1/incidents?since=2020-01-01T00:00:00Z").expect(200).json();
    let matching = all.as_array().expect("a list").iter().filter(|it| it["state"] == state);
    let mut found = Vec::from_iter(matching.map(|incident| job_and(incident, "kind")));
    found.sort_unstable();
    // Each node has its own.
    found.dedup();
    found
}

#[track_caller]
pub(super) fn acknowledge(agent: &Agent, name: &str) {
    agent.post(&format!("/v1/jobs/{name}/ack"), json!({"reason": "repaired"})).expect(200);
}

#[test]
fn incidents_and_acknowledgements_survive_a_failover_without_another_message() {
    let home = tempfile::tempdir().expect("a directory");
    let mut servers = Net::draw().found(3, home.path(), |agent| agent);
    let fail_over = |servers: &mut [Agent]| {
        let old = leader_of(servers);
        servers[old].kill9();
        leader_of(servers);
        servers[old].relaunch();
        servers.iter_mut().for_each(Agent::wait_until_ready_again);
        leader_of(servers)
    };
    let mut alerts = Alerts::raise(&servers[leader_of(&servers)]);
    let leader = fail_over(&mut servers);
    alerts.check(&servers[leader]);
    alerts.end(&servers[leader]);
    let leader = fail_over(&mut servers);
    alerts.check_ended(&servers[leader]);
}

#[test]
fn the_commands_in_a_mail_repeat_and_acknowledge_the_work_that_has_failed() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let (server, mails) = serve_mail();
    let builder = Agent::builder().flag("--notify-mail", "ann@a.example");
    let agent = builder.flag("--mail-host", &server.to_string()).start();
    let job = json!({
        "name": "a", "schedule": "@manually", "shell": true, "command": "env | grep C=; exit 3",
        "params": {"C": {"default": "all"}},
    });
    agent.post("/v1/jobs", job).expect(201);
    assert_eq!(command(&agent, "run a -p C=acme").0, Some(0));
    let mail = mails.recv_timeout(DEADLINE).expect("a mail");
    let follow = |label: &str| {
        let line = mail.lines().find(|line| line.starts_with(label)).expect(&mail);
        command(&agent, line.split_once("bellwether ").expect("a command").1)
    };
    let (code, said) = follow("Run again:");
    assert!(code == Some(3) && said.contains("C=acme\n"), "{code:?}: {said}");
    assert_eq!(follow("Acknowledge:").0, Some(0));
    assert_eq!(incidents(&agent, "acknowledged"), ["a failed"]);
}

#[test]
fn a_mail_names_the_jobs_and_hosts_that_a_failure_stops() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let (server, mails) = serve_mail();
    let builder = Agent::builder().flag("--notify-mail", "ann@a.example");
    let agent = builder.flag("--mail-host", &server.to_string()).start();
    for job in [
        json!({"name": "a", "schedule": "@manually", "run_on": "all", "command": "false"}),
        json!({"name": "b", "parent_job": "a", "run_on": "parent", "command": "true"}),
    ] {
        agent.post("/v1/jobs", job).expect(201);
    }
    assert_eq!(command(&agent, "run a").0, Some(0));
    let mail = mails.recv_timeout(DEADLINE).expect("a mail");
    // Quoted-printable continues a long line after `=`.
    let mail = mail.replace("\r\n", "\n").replace("=\n", "");
    assert!(mail.contains("Stopped until a or its rerun succeeds: b on "), "{mail}");
}

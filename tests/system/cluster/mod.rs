//! Tests several real agents: they found a cluster, run each due time once, and continue when some
//! of them die. `SURVIVAL_SEED` repeats the same random moments.

mod absences;
mod addresses;
mod copies;
mod each_node;
mod founders;
mod full_nodes;
mod links;
mod returns;
mod steps;
mod stops;
mod undone;

use crate::common::commands::{command, row_of, wait_for_text};
use crate::common::{Agent, Builder, DEADLINE, Net, Seed, make_key, pass, wait_until};
use crate::notify::outputs::{Sendmail, numbers};
use crate::survival::audit;
use crate::survival::jobs::{by_hand, every_second, is_busy, testify};
use crate::survival::observer::Observer;
use bellwether::rng::Rng;
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_bellwether");
/// How long a cluster may take to recover after a node has died.
const AGAIN_WITHIN: Duration = Duration::from_secs(30);

/// Agents with their own addresses on this host.
struct Cluster {
    agents: Vec<Agent>,
    /// The directory for the key and for the output of the jobs.
    home: TempDir,
    net: Net,
}

impl Cluster {
    /// Starts servers that found a cluster together.
    fn found(count: usize) -> Self {
        let mut cluster = Self::launch(count, count);
        cluster.wait_until_ready();
        cluster
    }

    /// Starts `count` of the `expected` founders, without waiting.
    fn launch(count: usize, expected: usize) -> Self {
        let home = tempfile::tempdir().expect("a directory can be made");
        make_key(PROGRAM.as_ref(), &home.path().join("key"));
        let mut cluster = Self { agents: Vec::new(), home, net: Net::draw() };
        for _ in 0..count {
            let key = cluster.key();
            let builder = cluster.builder(&key).flag("--bootstrap-expect", &expected.to_string());
            cluster.agents.push(builder.launch());
        }
        cluster
    }

    /// Starts a cluster of one server, with a new key in `home`.
    fn of_one(home: TempDir, server: Builder) -> Self {
        let net = Net::draw();
        let key = home.path().join("key");
        make_key(PROGRAM.as_ref(), &key);
        let server = server.flag("--node-name", "n1").flag("--bind-addr", &net.address(1));
        let agents = vec![server.flag("--encrypt-file", &key.to_string_lossy()).start()];
        Self { agents, home, net }
    }

    /// The next node, which joins the first ones.
    fn builder(&self, key: &Path) -> Builder {
        let agent = Agent::builder().flag("--snapshot-after", "8192");
        self.net.node(agent, self.agents.len() + 1, key)
    }

    fn key(&self) -> PathBuf {
        self.home.path().join("key")
    }

    fn wait_until_ready(&mut self) {
        for agent in &mut self.agents {
            agent.wait_until_listening();
            agent.wait_until_ready();
        }
    }

    /// The leader, according to all agents that answer; `None` while they don't agree.
    fn leader(&self) -> Option<usize> {
        let mut names = Vec::new();
        for agent in &self.agents {
            let reply = agent.unix().try_request("GET", "/v1/leader", &[], None).ok()?;
            names.push(reply.json()["Name"].as_str()?.to_owned());
        }
        let name = names.first().filter(|first| names.iter().all(|name| name == *first))?;
        name.strip_prefix('n')?.parse::<usize>().ok()?.checked_sub(1)
    }

    fn wait_for_a_leader(&self) -> usize {
        wait_until(AGAIN_WITHIN, "all follow one leader", || self.leader())
    }
}

#[test]
fn each_due_second_runs_once_whichever_of_three_nodes_dies() {
    let mut seed = Seed::new("cluster");
    let mut rng = Rng::new(seed.rng.next_u64());
    let mut cluster = Cluster::found(3);
    let home = cluster.home.path();
    let jobs: Vec<audit::Job> =
        (0..6).map(|number| every_second(number, home)).chain([by_hand(home)]).collect();
    for (number, job) in jobs.iter().enumerate() {
        cluster.agents[number % 3].post("/v1/jobs", &job.definition).expect(201);
    }
    let names = jobs.iter().map(|job| job.name.clone()).collect();
    let mut observer =
        Observer::start(cluster.agents[0].unix(), names, cluster.agents[0].data_dir());
    for round in 0..8 {
        let leader = cluster.wait_for_a_leader();
        pass(Duration::from_millis(rng.below(2_500)));
        // Kill the leader more often than other nodes, and never a majority.
        let victim = if round % 3 == 2 { (leader + 1) % 3 } else { leader };
        cluster.agents[victim].kill9();
        pass(Duration::from_millis(rng.below(4_000)));
        cluster.agents[victim].relaunch();
        cluster.agents[victim].wait_until_ready_again();
    }
    cluster.wait_for_a_leader();
    for job in &jobs {
        let shown = cluster.agents[1].post(&format!("/v1/jobs/{}/disable", job.name), "").json();
        assert_eq!(shown["disabled"], true, "{shown}");
    }
    let unix = cluster.agents[1].unix();
    wait_until(AGAIN_WITHIN, "every run has ended", || (!is_busy(&unix)).then_some(()));
    let seen = observer.stop();
    audit::audit(&unix, &jobs, &seen, audit::Losses::None);
    seed.passed();
}

#[test]
fn a_server_and_a_worker_join_and_run_the_existing_jobs() {
    let mut cluster = Cluster::found(3);
    let witness = cluster.home.path().join("all");
    let job = json!({
        "name": "all", "schedule": "@manually", "shell": true, "run_on": "all",
        "command": testify(&witness),
    });
    cluster.agents[0].post("/v1/jobs", job).expect(201);
    // These are more records than the journal keeps, so a joining server gets a snapshot.
    for number in 0..100 {
        let name = format!("other-{number}");
        let job = json!({"name": name, "schedule": "@manually", "command": "true"});
        cluster.agents[number % 3].post("/v1/jobs", job).expect(201);
    }
    let leader = cluster.wait_for_a_leader();
    let snapshot = cluster.agents[leader].data_dir().join("snapshot");
    wait_until(DEADLINE, "there is a snapshot", || snapshot.exists().then_some(()));
    let key = cluster.key();
    let server = cluster.builder(&key).args(["--server"]).launch();
    cluster.agents.push(server);
    let worker = cluster.builder(&key).flag("--tag", "role=web").launch();
    cluster.agents.push(worker);
    cluster.wait_until_ready();
    let jobs = cluster.agents[3].get("/v1/jobs?_end=0");
    assert_eq!(jobs.header("x-total-count"), Some("101"));
    let members = cluster.agents[0].get("/v1/members").json();
    let roles = members.as_array().expect("a list").iter().map(|member| member["role"].clone());
    let mut roles: Vec<Value> = roles.collect();
    roles.sort_by_key(ToString::to_string);
    assert_eq!(json!(roles), json!(["leader", "server", "server", "server", "worker"]));
    cluster.agents[3].post("/v1/jobs/all/run", "").expect(200);
    wait_until(DEADLINE, "each node has written a line", || {
        let lines = fs::read_to_string(&witness).unwrap_or_default();
        (lines.lines().count() == 5).then_some(())
    });
    show_outputs(&mut cluster);
    // All agents are killed at once. The cluster must continue where it was.
    cluster.agents.iter_mut().for_each(Agent::kill9);
    cluster.agents.iter_mut().for_each(Agent::relaunch);
    cluster.wait_until_ready();
    cluster.agents[2].get("/v1/jobs/all").expect(200);
}

#[test]
fn each_server_lists_and_kills_what_runs_have_left_on_any_node() {
    let mut cluster = Cluster::found(3);
    let follower = (cluster.wait_for_a_leader() + 1) % 3;
    let worker = cluster.builder(&cluster.key()).launch();
    cluster.agents.push(worker);
    cluster.wait_until_ready();
    let job = json!({"name": "bg", "schedule": "@manually", "shell": true, "run_on": "all",
        "command": "sleep 600 >/dev/null 2>&1 & exit 1"});
    cluster.agents[0].post("/v1/jobs", job).expect(201);
    cluster.agents[0].post("/v1/jobs/bg/run", "").expect(200);
    let listed = |agent: &Agent, count: usize| {
        let list = || Some(crate::processes::leftovers::listed(agent));
        wait_until(DEADLINE, "the leftovers", || list().filter(|runs| runs.len() == count))
    };
    let runs = cluster.agents[..3].iter().map(|server| listed(server, 4)).collect::<Vec<_>>();
    let of_worker = runs[0].iter().find(|run| run["node_name"] == "n4").expect("the worker");
    let id = text(&of_worker["id"]);
    let follower = &cluster.agents[follower];
    let pid = of_worker["pids"][0].to_string();
    for (words, part, left) in [
        ("leftovers bg", &*pid, 4),
        ("kill bg --dry-run", "kill 1 leftover process of", 4),
        (&format!("kill {id}"), &format!("{id} of bg: terminating 1 leftover process"), 3),
        ("job delete bg --yes", "bg", 3),
        ("kill bg", "terminating 1 leftover process", 0),
        ("audit --log runs --action kill --job bg", id, 0),
    ] {
        let is_done = || Some(command(follower, words)).filter(|(_, text)| text.contains(part));
        wait_until(AGAIN_WITHIN, words, is_done);
        listed(follower, left);
    }
    wait_until(DEADLINE, "no process is left", || {
        cluster.agents.iter().all(|agent| agent.others().is_empty()).then_some(())
    });
    cluster.agents[3].kill9();
    check(&cluster.agents[0], "leftovers", 0, &["processes on n4 are unknown"]);
}

#[test]
fn a_client_of_any_server_waits_for_a_run_even_if_the_leader_dies() {
    let mut cluster = Cluster::found(3);
    let gate = cluster.home.path().join("gate");
    let job = json!({
        "name": "a", "schedule": "@manually", "shell": true, "run_on": "all",
        "command": format!("while [ ! -e {} ]; do sleep 0.05; done", gate.display()),
    });
    cluster.agents[0].post("/v1/jobs", job).expect(201);
    let leader = cluster.wait_for_a_leader();
    let follower = cluster.agents[(leader + 1) % 3].tcp();
    let mut waiting = follower.connect().expect("it listens");
    let request = "POST /v1/jobs/a/run?wait=10m HTTP/1.1\r\nHost: localhost\r\n\r\n";
    waiting.send(request.as_bytes()).expect("it is sent");
    wait_until(DEADLINE, "all nodes run it", || {
        let runs = cluster.agents[leader].get("/v1/busy").expect(200).json();
        let running = runs.as_array()?.iter().filter(|run| run["state"] == "running");
        (running.count() == 3).then_some(())
    });
    cluster.agents[leader].kill9();
    fs::write(&gate, "").expect("the gate opens");
    cluster.agents[leader].relaunch();
    let runs = waiting.reply("POST").expect("a reply").expect(200).json();
    let states = runs.as_array().expect("a list").iter().map(|run| text(&run["state"]));
    assert_eq!(states.collect::<Vec<_>>(), ["succeeded"; 3], "{runs}");
}

/// Each of the four servers shows the outputs of the runs on all five nodes; the last is a worker.
fn show_outputs(cluster: &mut Cluster) {
    let job = json!({
        "name": "long", "schedule": "@manually", "shell": true, "run_on": "all",
        "command": "echo $BELLWETHER_NODE_NAME; seq 1 100000",
    });
    cluster.agents[0].post("/v1/jobs", job).expect(201);
    cluster.agents[1].post("/v1/jobs/long/run", "").expect(200);
    let list = "/v1/jobs/long/executions?state=succeeded";
    let runs = wait_until(DEADLINE, "all have ended everywhere", || {
        let all = cluster.agents[..4].iter().map(|server| server.get(list).json());
        let mut ended = all.filter(|runs| runs.as_array().is_some_and(|runs| runs.len() == 5));
        ended.nth(3)
    });
    let numbers: String = (1..=100_000).map(|number| format!("{number}\n")).collect();
    let output = |run: &Value| format!("/v1/jobs/long/executions/{}/output", text(&run["id"]));
    for run in runs.as_array().expect("a list") {
        let wanted = format!("{}\n{numbers}", text(&run["node_name"]));
        for server in &cluster.agents[..4] {
            let query = if server.pid() % 2 == 0 { "" } else { "?follow" };
            let shown = server.get(&format!("{}{query}", output(run))).expect(200).text();
            assert!(shown == wanted, "{run} has another output");
        }
    }
    let workers = |run: &&Value| run["node_name"] == "n5";
    let run = runs.as_array().expect("a list").iter().find(workers).expect("its run");
    cluster.agents[4].kill9();
    let refused = cluster.agents[2].get(&output(run)).expect(503).json();
    assert_eq!(refused["code"], "unreachable");
    assert!(text(&refused["error"]).contains("\"n5\""), "{refused}");
    cluster.agents[4].relaunch();
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

/// A restore was refused by all servers but the leader.
#[test]
fn each_server_takes_a_restore() {
    let mut cluster = Cluster::found(3);
    let leader = cluster.wait_for_a_leader();
    let follower = cluster.agents[(leader + 1) % 3].tcp();
    let job = |number: usize| {
        json!({
            "name": format!("job{number}"), "schedule": "@manually", "command": "true",
            "note": "n".repeat(1_000),
        })
    };
    // More than other requests may have, with an answer that does not fit into one piece.
    let backup: String = (0..3_000).map(|number| format!("{}\n", job(number))).collect();
    let results = follower.post("/v1/restore", &backup).expect(200).json();
    assert_eq!(results.as_array().map(Vec::len), Some(3_000));
    assert_eq!([&results[7]["name"], &results[7]["result"]], ["job1003", "created"]);
    follower.get("/v1/jobs/job2999").expect(200);

    let form = format!(
        "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\n{}\r\n\
         --b--\r\n",
        job(1)
    );
    let restore = |path: &str| {
        let connection = follower.connect().expect("it listens");
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: localhost\r\nIdempotency-Key: once\r\n\
             Content-Type: multipart/form-data; boundary=b\r\nContent-Length: {}\r\n\r\n",
            form.len()
        );
        (connection, head)
    };
    for is_again in [false, true] {
        let (mut connection, head) = restore("/v1/restore?replace&pretty");
        connection.send(format!("{head}{form}").as_bytes()).expect("it is sent");
        let reply = connection.reply("POST").expect("a reply").expect(200);
        assert_eq!(reply.header("idempotent-replayed").is_some(), is_again);
        let first = "[\n    {\n        \"name\": \"job1\",\n        \"result\": \"replaced\"";
        assert!(is_again || reply.text().starts_with(first), "{}", reply.text());
    }
    assert_eq!(follower.get("/v1/jobs").expect(200).json().as_array().map(Vec::len), Some(1));

    // The leader dies when it has only a part of the body.
    assert_eq!(cluster.wait_for_a_leader(), leader, "the restores have cost the leader its office");
    let (mut connection, head) = restore("/v1/restore?replace");
    connection.send(head.as_bytes()).expect("it is sent");
    connection.send(&form.as_bytes()[..form.len() / 2]).expect("it is sent");
    cluster.agents[leader].kill9();
    let reply = connection.reply("POST").expect("a reply").expect(503);
    assert_eq!(reply.json()["code"], "no_leader", "{}", reply.text());
}

#[test]
fn a_node_with_another_key_is_refused_and_both_nodes_log_the_reason() {
    let mut cluster = Cluster::found(2);
    let other = cluster.home.path().join("other");
    make_key(PROGRAM.as_ref(), &other);
    let mut stranger = cluster.builder(&other).launch();
    stranger.wait_until_listening();
    stranger.wait_for_log("looks for a cluster to join");
    cluster.agents[0].wait_for_log("which this node does not have");
    let members = cluster.agents[0].get("/v1/members").json();
    assert_eq!(members.as_array().map(Vec::len), Some(2), "{members}");
    stranger.get("/ready").expect(503);
    stranger.post("/v1/jobs", json!({"name": "a", "schedule": "@manually"})).expect(503);
}

#[test]
fn a_node_does_not_give_up_its_port_when_it_becomes_a_member() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let key = home.path().join("key");
    make_key(PROGRAM.as_ref(), &key);
    let net = Net::draw();
    let start = |number| net.node(Agent::builder().flag("--bootstrap-expect", "2"), number, &key);
    let mut first = start(1).launch();
    first.wait_until_listening();
    let before = listener_inode(&first);
    let _second = start(2).launch();
    first.wait_until_ready_again();
    assert_eq!(listener_inode(&first), before);
}

/// The inode of the socket on which the API of `agent` listens, see proc_net(5).
fn listener_inode(agent: &Agent) -> String {
    let listens = format!("0100007F:{:04X} 00000000:0000 0A", agent.address().port());
    // The kernel may skip a line while other sockets come and go.
    wait_until(DEADLINE, "the listener is in the table", || {
        let table = fs::read_to_string("/proc/net/tcp").expect("Linux");
        let line = table.lines().find(|line| line.contains(&listens))?;
        line.split_whitespace().nth(9).map(str::to_owned)
    })
}

/// The samples of the metric `name`, without the name.
fn samples(agent: &Agent, path: &str, name: &str) -> Vec<String> {
    let reply = agent.get(path);
    assert_eq!(reply.status, 200, "{reply:?}");
    let text = String::from_utf8(reply.body).expect("the metrics are text");
    text.lines().filter_map(|line| line.strip_prefix(name)).map(str::to_owned).collect()
}

#[test]
fn each_server_has_the_metrics_of_the_cluster_and_the_next_leader_knows_earlier_runs() {
    const LEADS: &str = "bellwether_leader ";
    const JOBS: &str = "bellwether_job_failures_in_a_row";
    const LAST: &str = "bellwether_last_run_timestamp_seconds{outcome=\"failed\"} ";
    const COUNT: &str = "bellwether_runs_total{outcome=\"failed\"} ";
    let mut cluster = Cluster::found(3);
    let first = cluster.wait_for_a_leader();
    let worker = cluster.builder(&cluster.key()).args(["--server=false"]).launch();
    cluster.agents.push(worker);
    cluster.wait_until_ready();
    let job = json!({"name": "a", "schedule": "@manually", "command": "false", "run_on": "any"});
    cluster.agents[first].post("/v1/jobs?runoncreate", job).expect(201);
    let has_failed = || {
        let count = samples(&cluster.agents[first], "/metrics", COUNT);
        (count == ["1"]).then_some(())
    };
    wait_until(DEADLINE, "the run has failed", has_failed);
    let last = samples(&cluster.agents[first], "/metrics", LAST);
    for (number, agent) in cluster.agents.iter().enumerate() {
        let leads = if number == first { "1" } else { "0" };
        assert_eq!(samples(agent, "/metrics", LEADS), [leads], "n{}", number + 1);
        let jobs = samples(agent, "/metrics", JOBS).len();
        assert_eq!(jobs, usize::from(number == first), "n{}", number + 1);
        if number == 3 {
            agent.get("/metrics?cluster=1").expect(503);
        } else {
            assert_eq!(samples(agent, "/metrics?cluster=1", LEADS), ["1"]);
            assert_eq!(samples(agent, "/metrics?cluster=1", JOBS), ["{job_name=\"a\"} 1"]);
            let nodes = agent.get("/v1/members?cluster").expect(200).json();
            let seen = nodes.as_array().expect("a list").iter().map(|node| &node["last_seen"]);
            assert_eq!(seen.filter(|at| at.is_string()).count(), 4, "{nodes}");
        }
    }
    cluster.agents[first].kill9();
    let other = &cluster.agents[(first + 1) % 3];
    let reply = wait_until(AGAIN_WITHIN, "another server leads", || {
        let reply = other.unix().try_request("GET", "/metrics?cluster=1", &[], None).ok()?;
        (reply.status == 200).then_some(reply)
    });
    let text = String::from_utf8(reply.body).expect("the metrics are text");
    let has = |name: &str, value: &str| text.lines().any(|line| line == format!("{name}{value}"));
    assert!(has(LAST, &last[0]) && has(COUNT, "0") && has(LEADS, "1"), "{text}");
}

/// Any server can say why, from what the cluster has recorded.
#[test]
fn after_a_failover_every_server_says_why_a_run_was_missed() {
    let mut cluster = Cluster::found(3);
    let job = json!({"name": "a", "schedule": "* * * * * *", "command": "true", "catchup": "skip"});
    cluster.agents[0].post("/v1/jobs", job).expect(201);
    let leader = cluster.wait_for_a_leader();
    let first = "/v1/jobs/a/executions?state=succeeded&_end=1";
    let has_run = || (cluster.agents[0].get(first).json()[0]["id"].is_string()).then_some(());
    wait_until(DEADLINE, "the job has run", has_run);
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    // One server alone can't lead.
    cluster.agents[leader].kill9();
    cluster.agents[others[0]].kill9();
    let survivor = cluster.agents[others[1]].unix();
    wait_until(AGAIN_WITHIN, "the survivor has no leader", || {
        survivor.get("/ready").text().contains("no_leader").then_some(())
    });
    let next = || survivor.get("/v1/jobs/a/next?count=4").expect(200).json();
    let fourth = next()[3].clone();
    wait_until(DEADLINE, "three due times have passed without a leader", || {
        (text(&next()[0]) >= text(&fourth)).then_some(())
    });
    cluster.agents[others[0]].relaunch();
    cluster.agents[others[0]].wait_until_ready_again();
    let missed = "/v1/jobs/a/executions?state=missed&_end=1";
    let at = wait_until(AGAIN_WITHIN, "the new leader has missed a run", || {
        let reply = cluster.agents[others[0]].unix().try_request("GET", missed, &[], None).ok()?;
        reply.json()[0]["skipped_from"].as_str().map(str::to_owned)
    });
    for node in others {
        let why = wait_until(DEADLINE, "this server knows it, too", || {
            let reply = cluster.agents[node].get(&format!("/v1/jobs/a/why?at={at}")).json();
            (reply["slug"] != "waiting").then_some(reply)
        });
        assert_eq!(why["slug"], "no_leader", "{why}");
        assert!(why["text"].as_str().is_some_and(|text| text.contains("took over at")), "{why}");
    }
}

#[test]
fn each_node_logs_its_runs_and_the_leader_their_failures() {
    let mut cluster = Cluster::found(3);
    let leader = cluster.wait_for_a_leader();
    let worker = cluster.builder(&cluster.key()).args(["--server=false"]).launch();
    cluster.agents.push(worker);
    cluster.wait_until_ready();
    let job = json!({"name": "a", "schedule": "@manually", "command": "false"});
    cluster.agents[leader].post("/v1/jobs?runoncreate", job).expect(201);
    for (number, agent) in (1..).zip(&mut cluster.agents) {
        let line = agent.wait_for_log(&format!(" node=n{number} result=failed "));
        assert!(line.contains(r#"level=warn msg="run failed" job=a "#), "{line}");
        assert!(line.contains(" user="), "{line}");
    }
    cluster.agents[leader].wait_for_log(r#" node=n4 reason="it exited with status 1""#);
}

#[track_caller]
fn check(agent: &Agent, words: &str, code: i32, parts: &[&str]) {
    let (found, text) = command(agent, words);
    assert!(found == Some(code) && parts.iter().all(|part| text.contains(part)), "{words}: {text}");
}

#[test]
fn one_survivor_continues_without_a_second_start_and_the_old_servers_stop() {
    let mut cluster = Cluster::found(3);
    let witness = cluster.home.path().join("due");
    let job = json!({
        "name": "a", "schedule": "* * * * * *", "shell": true, "run_on": "any", "catchup": "all",
        "command": format!("echo $BELLWETHER_SCHEDULED_FOR >> {}", witness.display()),
    });
    let agents = &mut cluster.agents;
    agents[0].post("/v1/jobs", job).expect(201);
    let failing = json!({"name": "b", "schedule": "* * * * * *", "command": "false", "keep": 500});
    agents[0].post("/v1/jobs", failing).expect(201);
    let slow = json!({"name": "c", "schedule": "@manually", "command": "sleep 600",
        "tags": {"node": "n1"}});
    agents[0].post("/v1/jobs?runoncreate=true", slow).expect(201);
    let starts = || -> Vec<String> {
        fs::read_to_string(&witness).unwrap_or_default().lines().map(str::to_owned).collect()
    };
    let wait_for_starts = |more: usize| {
        let least = starts().len() + more;
        wait_until(AGAIN_WITHIN, "the job runs", || (starts().len() >= least).then_some(()));
    };
    wait_for_starts(3);
    let succeeded = "/v1/jobs/a/executions?state=succeeded";
    let known = agents[0].get(succeeded).json()[0]["id"].clone();
    check(&agents[0], "cluster recover DIR --yes", 1, &["an agent is using it"]);
    // The survivor misses the last runs of the majority.
    agents[0].kill9();
    wait_for_starts(3);
    agents[1..].iter_mut().for_each(Agent::kill9);
    agents[0].relaunch();
    wait_until(AGAIN_WITHIN, "the survivor names the remedy", || {
        command(&agents[0], "voters remove n2").1.contains("help cluster recover").then_some(())
    });
    agents[0].kill9();
    check(&agents[0], "journal recover DIR", 0, &["help cluster recover"]);
    check(&agents[0], "cluster recover DIR", 2, &["the last record", "3 jobs", "n2, n3", "--yes"]);
    // A recovery that fails leaves the old files in force.
    let in_the_way = agents[0].data_dir().join("recovery.tmp");
    fs::write(&in_the_way, "").expect("room");
    check(&agents[0], "cluster recover DIR --yes", 1, &["cannot build the new files"]);
    fs::remove_file(&in_the_way).expect("it is there");
    check(&agents[0], "cluster recover DIR --yes", 0, &["is the only voter now"]);
    check(&agents[0], "cluster recover DIR --yes", 0, &["nothing to recover"]);
    agents[0].relaunch();
    agents[0].wait_until_ready_again();
    wait_for_starts(2);
    agents[0].get(&format!("/v1/jobs/a/executions/{}", text(&known))).expect(200);
    check(&agents[0], "runs a", 0, &["lost"]);
    check(&agents[0], "why c", 0, &["the cluster was recovered"]);
    let status = wait_for_text(&agents[0], "status", "\nfailing ");
    assert!(status.contains("was recovered and has"), "{status}");
    let row = row_of(&status, "b").expect(&status);
    assert!(row.starts_with("failing ") && row.contains('×'), "{status}");
    let preview = agents[0].get("/v1/jobs/a/rerun?since=1h").expect(200).text();
    assert!(!preview.contains("complete_since\":\""), "{preview}");

    agents[1..].iter_mut().for_each(Agent::relaunch);
    for old in &mut agents[1..] {
        old.wait_for_log("this node is superseded");
        check(old, "status", 1, &["was recovered without it", "reset --rejoin"]);
    }
    wait_for_starts(4);
    for old in &mut agents[1..] {
        old.kill9();
        check(old, "reset --rejoin DIR --yes", 0, &[]);
        old.relaunch();
        old.wait_until_ready_again();
    }
    check(&agents[1], "voters add n2 n3", 0, &["The voters are n1, n2, n3\n"]);
    check(&agents[1], "voters add n2 n3", 0, &["The voters are already n1, n2, n3\n"]);
    agents[0].kill9();
    wait_for_starts(2);
    let mut all = starts();
    all.sort_unstable();
    assert!(all.array_windows().all(|[a, b]| a != b && !a.is_empty()), "{all:?}");
}

/// The server `n1`, and the worker `n2`.
fn with_a_worker() -> Cluster {
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut cluster = Cluster::of_one(home, Agent::builder());
    let worker = cluster.builder(&cluster.key()).args(["--server=false"]).start();
    cluster.agents.push(worker);
    cluster
}

#[test]
fn a_mail_has_the_whole_output_of_a_worker() {
    let sendmail = Sendmail::new();
    let home = tempfile::tempdir().expect("a directory can be made");
    let cluster = Cluster::of_one(home, Agent::builder().env("PATH", &sendmail.path()));
    let _worker = cluster.builder(&cluster.key()).args(["--server=false"]).start();
    let job = json!({
        "name": "a", "schedule": "@manually", "command": "seq 50000", "tags": {"node": "n2"},
        "notify": {"mail": "root", "on": ["output"]},
    });
    cluster.agents[0].post("/v1/jobs?runoncreate", job).expect(201);
    let (head, text) = sendmail.mail();
    assert!(head.contains(" on n2") && text == numbers(50_000), "{head}: {} bytes", text.len());
}

#[test]
fn the_first_id_of_a_moved_run_serves_every_command() {
    let cluster = with_a_worker();
    let server = &cluster.agents[0];
    let gate = cluster.home.path().join("gate");
    let job = json!({
        "name": "a", "schedule": "@manually", "shell": true, "run_on": "any", "lock": "db",
        "command": format!("echo on $BELLWETHER_NODE_NAME; until [ -e {} ]; do sleep 0.05; done",
            gate.display()),
    });
    server.post("/v1/jobs", job).expect(201);
    check(server, "node drain n1", 0, &[]);
    check(server, "run a", 0, &["a runs"]);
    check(server, "run a", 0, &["a is queued"]);
    let newest = || text(&server.get("/v1/jobs/a/executions").json()[0]["id"]).to_owned();
    let first = newest();
    wait_for_text(server, "status", "Running: a on n2");
    check(server, "node undrain n1", 0, &[]);
    check(server, "node drain n2", 0, &[]);
    check(server, "status", 0, &["n2 is drained\n"]);
    let moved = first.replace("n2", "n1");
    wait_until(DEADLINE, "the run has moved", || (newest() == moved).then_some(()));
    assert_ne!(first, moved);
    check(server, &format!("why {first}"), 0, &[]);
    check(server, &format!("kill {first} --dry-run"), 0, &[&format!("kill {moved} of a")]);
    fs::write(&gate, "").expect("the gate opens");
    check(server, &format!("output {first} -f"), 0, &["on n1"]);
    check(server, &format!("why {first}"), 0, &[&format!("bellwether output {moved}")]);
    check(server, &format!("rerun {first} -f"), 0, &["on n1"]);
    check(server, &format!("why {}", first.replace("n2", "n9")), 1, &["is kept"]);
}

#[test]
fn a_lost_run_and_a_node_that_has_left_are_reported_once() {
    let mut cluster = with_a_worker();
    let job = json!({"name": "a", "schedule": "@manually", "command": "sleep 600",
        "tags": {"node": "n2"}});
    cluster.agents[0].post("/v1/jobs?runoncreate", job).expect(201);
    wait_for_text(&cluster.agents[0], "status", "Running: a on n2");
    cluster.agents[1].kill9();
    wait_for_text(&cluster.agents[0], "kill a --forget", "of a: lost");
    cluster.agents[1].restart();
    cluster.agents[1].post("/v1/leave", "").expect(200);
    cluster.agents[1].wait();
    let server = &cluster.agents[0];
    wait_for_text(server, "audit --action leave", "leave  n2");
    let status = wait_for_text(server, "status", "n2 has left\n");
    assert_eq!(status.matches("gave it up, because").count(), 1, "{status}");
    check(server, "node remove n1", 1, &["n1 votes; first: bellwether voters remove n1"]);
}

#[test]
fn a_worker_with_an_older_copy_of_its_directory_says_why_it_is_rejected() {
    let mut cluster = with_a_worker();
    let copy = cluster.home.path().join("hard");
    let worker = &mut cluster.agents[1];
    let hard = worker.data_dir().join("hard");
    worker.stop();
    fs::copy(&hard, &copy).expect("room");
    worker.relaunch();
    worker.wait_until_ready_again();
    worker.stop();
    fs::copy(&copy, &hard).expect("room");
    // The number of a start is up to a second ahead of the clock, for each of the three so far.
    // With a lower number, the copy would be taken for a replay, and get no response.
    let later = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(3);
    wait_until(DEADLINE, "the clock passes them", || {
        (jiff::Timestamp::now() > later).then_some(())
    });
    worker.relaunch();
    worker.wait_until_listening();
    let status = wait_for_text(worker, "status", "restored from an older copy");
    assert!(status.contains("reset --rejoin DIR") && !status.contains("no leader"), "{status}");
    assert_eq!(worker.get("/ready").expect(503).json()["reasons"], json!(["not_registered"]));
}

#[test]
fn a_worker_with_only_a_removed_key_for_gossip_says_that_it_still_gets_runs() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let path = |name: &str| home.path().join(name).to_string_lossy().into_owned();
    let [server_key, worker_key, old_key] = ["server", "worker", "old"].map(path);
    make_key(PROGRAM.as_ref(), server_key.as_ref());
    let mut cluster = Cluster::of_one(home, Agent::builder().flag("--server-key", &server_key));
    let derive = format!("keygen --worker n2 --server-key {server_key}");
    let (_, derived) = command(&cluster.agents[0], &derive);
    for file in [&worker_key, &old_key] {
        fs::copy(cluster.key(), file).expect("room");
    }
    fs::write(&worker_key, derived).expect("room");
    let worker = cluster.builder(old_key.as_ref()).flag("--worker-key", &worker_key);
    let worker = worker.args(["--server=false"]).start();
    fs::remove_file(cluster.key()).expect("it is there");
    make_key(PROGRAM.as_ref(), &cluster.key());
    cluster.agents[0].signal(libc::SIGHUP);
    let warns = || Some(command(&worker, "status").1).filter(|it| it.contains("encrypt-file"));
    let status = wait_until(AGAIN_WITHIN * 2, "the worker warns", warns);
    assert!(status.contains("still gets runs") && status.contains("n1; n1 leads"), "{status}");
}

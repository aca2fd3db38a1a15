//! Tests that all servers of a cluster give the same answers, or say that they have no leader.

use crate::common::{Agent, Client, DEADLINE, Net, isolated, leader_of, wait_until};
use serde_json::{Value, json};
use std::io::Write;

/// The GET routes that are about the node itself. All others must give the leader's answer.
const OF_THE_NODE: [&str; 7] =
    ["/v1", "/v1/audit/node", "/v1/isleader", "/v1/leave", "/metrics", "/health", "/ready"];
/// Keys whose values change each millisecond.
const CLOCKS: [&str; 2] = ["last_seen", "time"];
/// Queries that a route is asked with, in addition to none.
const QUERIES: [(&str, &str); 5] = [
    ("/v1/schedule/next", "schedule=@yearly&explain"),
    ("/v1/executions", "state=running"),
    ("/v1/jobs/{job}/executions", "state=claimed,queued"),
    ("/v1/jobs", "status=running&fields=name,open_runs"),
    ("/v1/busy", "pretty"),
];

#[test]
fn each_get_route_gives_the_same_answer_on_all_servers_while_jobs_run_wait_and_retry() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut agents = Net::draw().found(3, home.path(), |agent| agent);
    let leader = leader_of(&agents);
    agents.rotate_left(leader);
    let servers: Vec<Client> = agents.iter().map(Agent::unix).collect();
    let runs = start_jobs(&servers[1]);
    let document = servers[0].get("/v1/openapi.json").json();
    let paths = document["paths"].as_object().expect("the paths").iter();
    let reads =
        paths.filter(|(path, does)| !does["get"].is_null() && !OF_THE_NODE.contains(&&***path));
    for (route, _) in reads {
        let queries = QUERIES.iter().filter(|(of, _)| of == route).map(|(_, query)| *query);
        let mut targets = Vec::new();
        for query in queries.chain([""]) {
            let path =
                |(job, id): &(String, String)| route.replace("{job}", job).replace("{id}", id);
            targets.extend(runs.iter().map(|run| format!("{}?{query}", path(run))));
        }
        targets.dedup();
        let statuses: Vec<u16> = targets.iter().map(|target| compare(&servers, target)).collect();
        assert!(statuses.contains(&200), "{route} needs a row in QUERIES: {statuses:?}");
    }
    let busy = servers[2].get("/v1/busy");
    assert!(busy.text().contains(r#""reachable":true"#), "{}", busy.text());
    let ended = servers[0].get("/v1/jobs/ends/executions");
    let tag = [("If-None-Match", ended.header("etag").expect("a tag"))];
    let again = servers[2].try_request("GET", "/v1/jobs/ends/executions", &tag, None);
    again.expect("a reply").expect(304);
    assert!(servers[2].request("HEAD", "/v1/busy", None).expect(200).body.is_empty());
}

/// Starts jobs that run, wait, retry and end. Returns the name of the job and the id of each run.
fn start_jobs(server: &Client) -> Vec<(String, String)> {
    for (name, starts, keys) in [
        ("runs", 1, json!({"command": "sleep 600", "run_on": "all"})),
        ("waits", 2, json!({"command": "sleep 600", "concurrency": "queue"})),
        ("retries", 1, json!({"command": "false", "retries": 1, "retry_backoff": "5m"})),
        // Their outputs are read from the disk, and need several pieces.
        ("ends", 12, json!({"command": "seq 1 5000"})),
    ] {
        let job = json!({"name": name, "schedule": "@yearly", "command": "true", "run_on": "any"});
        server.post("/v1/jobs", job).expect(201);
        server.patch(&format!("/v1/jobs/{name}"), keys).expect(201);
        for _ in 0..starts {
            server.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
        }
    }
    let wanted = [("running", 4), ("queued", 1), ("claimed", 1), ("failed", 1), ("succeeded", 12)];
    wait_until(DEADLINE, "a follower shows the runs in all states", || {
        let runs = server.get("/v1/executions?fields=id,job_name,state").expect(200).json();
        let runs = runs.as_array().expect("a list");
        let count = |state| runs.iter().filter(|run| run["state"] == state).count();
        let text = |value: &Value| value.as_str().expect("a text").to_owned();
        let named = runs.iter().map(|run| (text(&run["job_name"]), text(&run["id"])));
        wanted.iter().all(|&(state, n)| count(state) == n).then(|| named.collect())
    })
}

/// Checks that the followers answer like the leader, which is the first server. Returns the status.
fn compare(servers: &[Client], target: &str) -> u16 {
    let ask = |server: &Client| {
        let reply = server.get(target);
        let fields = ["content-type", "x-total-count", "x-stale"];
        let fields = fields.map(|name| reply.header(name).map(str::to_owned));
        (reply.status, fields, without_clocks(&reply.text()))
    };
    // An answer may name a duration, so it counts only if the leader gives it before and after.
    wait_until(DEADLINE, &format!("the leader gives the same answer twice to {target}"), || {
        let [before, one, other, after] = [0, 1, 2, 0].map(|at| ask(&servers[at]));
        if before != after {
            return None;
        }
        assert_eq!([&one, &other], [&before; 2], "{target}");
        Some(before.0)
    })
}

fn without_clocks(text: &str) -> String {
    let keys = CLOCKS.join("|");
    let clock = regex_lite::Regex::new(&format!(r#""({keys})": ?"[^"]*""#)).expect("it is valid");
    clock.replace_all(text, "$1").into_owned()
}

#[test]
fn a_follower_shows_secrets_only_to_those_who_may_see_them() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut keygen = isolated(env!("CARGO_BIN_EXE_bellwether"));
    let made = keygen.args(["keygen", "token", "reader", "read"]).output().expect("it runs");
    let said = String::from_utf8_lossy(&made.stderr);
    let token = said.split_whitespace().find(|word| word.starts_with("bw_")).expect("a token");
    let mut tokens = tempfile::NamedTempFile::new().expect("a file can be made");
    tokens.write_all(&made.stdout).expect("it can be written");
    let path = tokens.path().display().to_string();
    let agents = Net::draw().found(2, home.path(), |agent| agent.flag("--token-file", &path));
    let job = json!({"name": "a", "schedule": "@manually", "command": "true", "env": {"K": "s3"}});
    agents[0].unix().post("/v1/jobs", job).expect(201);
    for agent in &agents {
        let bearer = [("Authorization", &*format!("Bearer {token}"))];
        let read = |path| agent.tcp().try_request("GET", path, &bearer, None).expect("a reply");
        assert_eq!(agent.unix().get("/v1/jobs/a").expect(200).json()["env"]["K"], "s3");
        assert_ne!(read("/v1/jobs/a").expect(200).json()["env"]["K"], "s3");
        read("/v1/backup").expect(403);
        agent.get("/v1/jobs/a").expect(401);
    }
}

#[test]
fn a_survivor_says_that_it_has_no_leader_and_gives_a_backup_even_after_a_restart() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let small = |agent: crate::common::Builder| agent.flag("--snapshot-after", "8192");
    let mut agents = Net::draw().found(3, home.path(), small);
    let follower = (leader_of(&agents) + 1) % 3;
    let mut survivor = agents.remove(follower);
    let server = survivor.unix();
    let create = |number: usize| {
        let job = json!({"name": format!("j{number}"), "schedule": "@manually", "command": "true"});
        server.post("/v1/jobs", job).expect(201);
    };
    // Some jobs are in a snapshot, and the last one only in the journal.
    (0..100).for_each(create);
    let snapshot = survivor.data_dir().join("snapshot");
    wait_until(DEADLINE, "there is a snapshot", || snapshot.exists().then_some(()));
    create(100);
    agents.iter_mut().for_each(Agent::kill9);
    assert_eq!(server.get("/v1/busy").expect(200).header("x-stale"), Some("no_leader"));
    assert_eq!(server.get("/v1/executions?state=running").expect(503).json()["code"], "no_leader");

    survivor.kill9();
    survivor.relaunch();
    let socket = survivor.data_dir().join("api.sock");
    let file = home.path().join("backup");
    let done = wait_until(DEADLINE, "it gives a backup", || {
        let mut backup = isolated(env!("CARGO_BIN_EXE_bellwether"));
        let done = backup.arg("backup").arg(&file).arg("--addr").arg(&socket).output();
        done.ok().filter(|done| done.status.success())
    });
    let said = String::from_utf8_lossy(&done.stderr);
    assert!(said.contains("no leader") && said.contains("may be stale"), "{said}");
    let backup = std::fs::read_to_string(&file).expect("it is written");
    let restored = Agent::start().post("/v1/restore", backup).expect(200).json();
    assert_eq!(restored.as_array().map(Vec::len), Some(101));
}

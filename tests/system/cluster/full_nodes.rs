//! Runs for any node, when nodes are at their `max-running`.

use std::fs;

use serde_json::json;

use super::{AGAIN_WITHIN, Cluster};
use crate::common::commands::wait_for_text;
use crate::common::{Agent, wait_until};

#[test]
fn a_run_waits_only_while_all_its_nodes_are_full() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let cluster = Cluster::of_one(home, Agent::builder().flag("--max-running", "1"));
    let _worker =
        cluster.builder(&cluster.key()).args(["--server=false", "--max-running=1"]).start();
    let server = &cluster.agents[0];
    let dir = cluster.home.path();
    let start = |name: &str, tags, script: &str, start_deadline: &str| {
        let job = json!({
            "name": name, "schedule": format!("@at {}", jiff::Timestamp::now()), "tags": tags,
            "shell": true, "cwd": dir, "start_deadline": start_deadline,
            "command": format!("echo $BELLWETHER_NODE_NAME >> {name}; {script}"),
        });
        server.post("/v1/jobs", job).expect(201);
    };
    let nodes_of = |name: &str| {
        let read = || fs::read_to_string(dir.join(name)).ok().filter(|text| !text.is_empty());
        wait_until(AGAIN_WITHIN, &format!("{name} runs"), read)
    };
    for node in ["n1", "n2"] {
        let script = format!("until [ -e end-{node} ]; do sleep 0.05; done");
        start(&format!("long-{node}"), json!({"node": node}), &script, "1m");
        nodes_of(&format!("long-{node}"));
    }
    start("bound", json!({"node": "n1"}), "", "10m");
    wait_for_text(server, "why bound", "n1 has reached max-running = 1");
    let edited = server.patch("/v1/jobs/bound", json!({"owner": "ann"})).text();
    assert!(edited.contains("a waiting run will still start"), "{edited}");
    start("cancelled", json!({"node": "n1"}), "", "10m");
    wait_for_text(server, "why cancelled", "max-running");
    server.delete("/v1/jobs/cancelled?kill", "").expect(200);
    start("hasty", json!({"server": "true:1"}), "", "4s");
    wait_for_text(server, "why hasty", "while max-running = 1 was reached on its node (n1)");

    let names = Vec::from_iter((0..16).map(|number| format!("any-{number}")));
    for (number, name) in names.iter().enumerate() {
        if number == 10 {
            fs::write(dir.join("end-n2"), "").expect("room");
        }
        start(name, json!({"dc": "dc1:1"}), "", "10m");
    }
    for name in &names {
        nodes_of(name);
    }
    fs::write(dir.join("end-n1"), "").expect("room");
    assert_eq!(nodes_of("bound"), "n1\n");
    start("last", json!({"node": "n1"}), "", "10m");
    nodes_of("last");
    assert!(!dir.join("cancelled").exists());
    for name in &names {
        assert_eq!(nodes_of(name), "n2\n", "{name}");
    }
}

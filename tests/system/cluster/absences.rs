//! A worker reboots as the manual says, or leaves for good.

use std::fs;

use serde_json::json;

use super::{Cluster, with_a_worker};
use crate::common::commands::{command, screen, wait_for_rows, wait_for_text};
use crate::common::{Agent, DEADLINE, wait_until};
use crate::notify::serve;

const MANUAL: &str = include_str!("../../../docs/clusters.md");

/// The arguments of each `bellwether` in the recipe for a reboot.
fn recipe() -> Vec<String> {
    let (_, section) = MANUAL.split_once("## Reboot the hosts\n").expect("the heading");
    let lines = section.split("```").nth(1).expect("a block").lines();
    let commands = lines.filter_map(|line| line.split_once("bellwether ")?.1.split('#').next());
    commands.map(|words| words.trim().replace("db1", "n2")).collect()
}

#[test]
fn a_worker_that_reboots_as_the_manual_says_catches_up_without_a_message() {
    let [drain, undrain] = &recipe()[..] else { panic!("two commands") };
    let mut cluster = with_a_worker();
    let witness = cluster.home.path().join("witness");
    let [server, worker] = &mut cluster.agents[..] else { panic!("a server and a worker") };
    let (address, requests) = serve();
    let mut job = json!({
        "name": "export", "schedule": "@every 30m", "run_on": "all", "shell": true,
        "command": format!("echo $BELLWETHER_NODE_NAME >> {}", witness.display()),
        "notify": {"webhook": format!("http://{address}/")},
    });
    server.post("/v1/jobs", &job).expect(201);
    let child =
        json!({"name": "merge", "parent_job": "export", "run_on": "any", "command": "true"});
    server.post("/v1/jobs", child).expect(201);

    assert_eq!(command(server, "node drain n2 --for soon").0, Some(1));
    let (code, text) = command(server, drain);
    assert_eq!(code, Some(0), "{text}");
    assert!(text.contains("n2 gets no new runs until "), "{text}");
    assert!(text.contains("merge will wait for n2"), "{text}");
    wait_for_text(worker, "status", "has none left");
    worker.signal(libc::SIGPWR);
    worker.wait();
    job["schedule"] = format!("@at {:.0}", jiff::Timestamp::now()).into();
    server.post("/v1/jobs", &job).expect(201);
    wait_for_text(server, "status", "n2 is away, as expected");
    wait_for_text(server, "status", "n2 is drained until ");
    wait_for_text(server, "api /metrics", "bellwether_expected_absences{voter=\"false\"} 1");
    wait_for_text(server, "api /metrics", "bellwether_job_alerts_held{job_name=\"export\"} 1");
    wait_for_text(server, "runs export", "succeeded");
    wait_for_text(server, "status", "No job needs attention.\nHeld back, ");
    wait_for_text(server, "status", "due to an expected absence");
    let shown = screen(server, "status");
    assert!(
        shown.contains("attention.\nHeld:    merge (blocked) and 1 more, due to an"),
        "{shown}"
    );
    wait_for_text(server, "nodes", "drained, as expected");
    let (_, why) = command(server, "why merge");
    assert!(why.contains("waits for n2") && !why.contains("node remove"), "{why}");

    worker.restart();
    assert_eq!(command(server, undrain).0, Some(0));
    wait_for_text(server, "runs merge", "succeeded");
    assert_eq!(fs::read_to_string(witness).expect("the file"), "n1\nn2\n");
    wait_for_text(server, "status", "No job needs attention");
    assert_eq!(requests.try_recv().ok(), None);
}

#[test]
fn a_run_on_too_few_nodes_is_no_problem_during_a_timed_drain() {
    let cluster = with_a_worker();
    let server = &cluster.agents[0];
    assert_eq!(command(server, "node drain n2 --for 1h").0, Some(0));
    let job = json!({"name": "a", "schedule": "@every 2s", "command": "true", "run_on": 2});
    server.post("/v1/jobs", job).expect(201);
    let text = wait_for_text(server, "status", "due to an expected absence:\n");
    assert!(text.contains("a did not run on n2"), "{text}");
    assert!(text.contains("No job needs attention.") && !text.contains("misconfigured"), "{text}");
    let shown = screen(server, "status");
    assert!(shown.contains("Held:    a (missed), due to"), "{shown}");
    assert_eq!(command(server, "node drain n2").0, Some(0));
    wait_for_rows(server, "misconfigured", 2);
}

#[test]
fn a_transient_worker_that_leaves_reports_its_cut_run_and_is_removed() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let cluster = Cluster::of_one(home, Agent::builder());
    let flags = ["--server=false", "--remove-after", "1h"];
    let mut worker = cluster.builder(&cluster.key()).args(flags).start();
    let server = &cluster.agents[0];
    let job = json!({
        "name": "a", "schedule": "@manually", "command": "sleep 600", "lock": "db",
        "tags": {"node": "n2"},
    });
    server.post("/v1/jobs?runoncreate", job).expect(201);
    wait_for_text(&worker, "status", "Running: 1 run");
    let (_, said) = command(server, "node drain n2");
    assert!(said.contains("n2 has remove-after"), "{said}");
    worker.post("/v1/leave", "").expect(200);
    assert!(worker.wait().success());
    wait_until(DEADLINE, "it is removed", || {
        (server.get("/v1/members").json().as_array()?.len() == 1).then_some(())
    });
    assert_eq!(server.get("/v1/incidents").json()[0]["kind"], "failed");
    assert_eq!(server.get("/v1/busy").json(), json!([]));
}

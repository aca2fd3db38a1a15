//! A worker is taken out of service: it is drained, or its host shuts down.

use super::{AGAIN_WITHIN, with_a_worker};
use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, pass, wait_until};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;

/// Adds a job of the worker with these further `keys`, and starts it.
fn start(server: &Agent, name: &str, script: &str, keys: &Value) {
    let mut job = json!({
        "name": name, "schedule": "@manually", "tags": {"node": "n2"}, "shell": true,
        "command": script, "cwd": server.home(), "start_deadline": "3s",
    });
    for (key, value) in keys.as_object().expect("an object") {
        job[key] = value.clone();
    }
    server.post("/v1/jobs", job).expect(201);
    server.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
}

/// The states of the attempts of a job, in order.
fn states(server: &Agent, name: &str) -> Vec<String> {
    let path = format!("/v1/jobs/{name}/executions?state=all");
    let runs = server.get(&path).expect(200).json();
    let mut runs = runs.as_array().expect("a list").clone();
    runs.sort_by_key(|run| run["attempt"].as_u64());
    runs.iter().map(|run| run["state"].as_str().expect("a state").to_owned()).collect()
}

#[track_caller]
fn wait_for_states(server: &Agent, name: &str, wanted: &[&str]) {
    wait_until(AGAIN_WITHIN, &format!("{name} is {wanted:?}"), || {
        (states(server, name) == wanted).then_some(())
    });
}

#[test]
fn a_worker_reports_the_runs_that_a_shutdown_ends() {
    let mut cluster = with_a_worker();
    let [server, worker] = &mut cluster.agents[..] else { panic!("a server and a worker") };
    let script = "test $BELLWETHER_ATTEMPT = 2 && exit; trap 'sleep 1; echo tidy; exit 3' TERM; \
                  touch $BELLWETHER_JOB_NAME; sleep 600 & wait";
    let retried = json!({"idempotent": true, "retries": 1, "retry_backoff": "1s"});
    let mut locked = retried.clone();
    locked["lock"] = "disk".into();
    // The keys of a job, its attempts while the host is off, and those after the reboot.
    let rows: [(&str, Value, &[&str], &[&str]); 3] = [
        ("once", json!({"concurrency": "forbid"}), &["killed"], &["killed"]),
        ("again", retried, &["failed", "claimed"], &["failed", "succeeded"]),
        ("locked", locked, &["failed", "missed"], &["failed", "missed"]),
    ];
    for (name, keys, ..) in &rows {
        start(server, name, script, keys);
        wait_until(AGAIN_WITHIN, "it runs", || fs::metadata(server.home().join(name)).ok());
    }

    // As the packaged unit does.
    worker.signal(libc::SIGPWR);
    worker.signal(libc::SIGTERM);
    start(server, "meanwhile", "true", &json!({}));
    assert!(worker.wait().success());
    for (name, _, while_off, _) in &rows {
        assert_eq!(states(server, name)[0], while_off[0], "{name}");
    }
    assert_eq!(command(server, "output once").1, "tidy\n");

    // The start deadlines of the retries pass.
    pass(Duration::from_secs(5));
    for (name, _, while_off, _) in &rows {
        wait_for_states(server, name, while_off);
    }
    // The cluster knows that it has not started, so it holds nothing back.
    wait_for_states(server, "meanwhile", &["missed"]);
    worker.relaunch();
    for (name, _, _, in_the_end) in &rows {
        wait_for_states(server, name, in_the_end);
    }
}

#[test]
fn a_drained_worker_says_what_it_has_yet_to_finish() {
    let cluster = with_a_worker();
    let [server, worker] = &cluster.agents[..] else { panic!("a server and a worker") };
    start(server, "slow", "false", &json!({"retries": 1, "retry_backoff": "5m"}));
    wait_for_states(server, "slow", &["failed", "claimed"]);
    assert!(!command(worker, "status").1.contains("Drained"));

    server.post("/v1/members/n2/drain", "").expect(200);
    let status = wait_for_text(worker, "status", "Drained: it gets no new runs, but has 1 left");
    assert!(status.contains("Running: nothing"), "{status}");
    assert_eq!(command(server, "kill slow").0, Some(0));
    wait_for_text(worker, "status", "Drained: it gets no new runs, and has none left");

    server.post("/v1/members/n2/undrain", "").expect(200);
    wait_until(AGAIN_WITHIN, "the drain is over", || {
        (worker.get("/v1").json()["agent"]["drained"] == "false").then_some(())
    });
}

//! A rerun neither hides a failure nor repeats work that is done.

use std::collections::BTreeSet;
use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_http::Method;

use super::super::fleet::{Fleet, items, text};
use super::super::injected_faults::is_detection;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::{DUE, add, add_many, calls, cluster, prepared, schedule};
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS};

const DONE_OR_REPORTED: &str = "the work of each node is done or reported";
const ONCE: &str = "each call succeeds once";

fn env(fails_percent: &str) -> Value {
    json!({EDITION: "1", FAILS_PERCENT: fails_percent, LASTS_MIN_MS: "9", LASTS_MAX_MS: "9"})
}

/// Reruns what `rerun JOB` would list. Returns the statuses.
fn rerun_undone(fleet: &mut Fleet, name: &str) -> Vec<u16> {
    let paths = undone_paths(fleet, name);
    paths.iter().map(|path| fleet.request(Method::Post, path, &Value::Null).0).collect()
}

fn undone_paths(fleet: &mut Fleet, name: &str) -> Vec<String> {
    let preview = fleet.get(&format!("/v1/jobs/{name}/rerun"));
    let ids = items(&preview["undone"]["due_times"]).iter().map(|due| text(&due["execution_id"]));
    ids.map(|id| format!("/v1/jobs/{name}/executions/{id}/rerun?if_undone")).collect()
}

/// The job fails on its `count` workers. It is mended and rerun while n3 is down for 100 seconds.
fn check_partial_rerun(keys: &Value, count: usize) {
    let mut fleet = prepared(1, 2, 0, 1, &|machines| machines[0].work = false);
    let mut job = json!({
        "name": "a", "schedule": schedule(DUE), "command": "work", "env": env("100"),
        "retries": 1, "retry_backoff": "30s", "start_deadline": "10s",
    });
    job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    fleet.post("/v1/jobs", &job);
    fleet.pass_until(1_000 * (DUE + 2));
    fleet.world.fault(Fault::Machine(2, 100 * SECOND));
    fleet.pass_seconds(10);
    job["env"] = env("0");
    fleet.post("/v1/jobs", &job);
    let statuses = rerun_undone(&mut fleet, "a");
    fleet.pass_seconds(300);
    let succeeded = fleet.processes().filter(|it| it.has_succeeded());
    let nodes = BTreeSet::from_iter(succeeded.map(|it| it.node.clone()));
    let is_reported = !fleet.open_incidents().is_empty();
    // A node catches up only what no other node can do.
    let is_done = nodes.contains("n3") || (keys["run_on"] == 2 && is_reported);
    assert!(is_done && (nodes.len() == count || is_reported), "{DONE_OR_REPORTED}: {keys}");
    assert_eq!(statuses, [409], "{keys}");
}

fn check_rerun_for_two_nodes() {
    check_partial_rerun(&json!({"run_on": 2}), 2);
}

fn check_pinned_rerun() {
    check_partial_rerun(&json!({"run_on": "all", "tags": {"node": "n3"}}), 1);
}

#[test]
fn a_rerun_that_cannot_take_over_a_retry_is_refused() {
    check_rerun_for_two_nodes();
    check_pinned_rerun();
    check_partial_rerun(&json!({"run_on": "all"}), 2);
}

/// The calls are listed while they wait for their retries, and are rerun while these begin.
fn check_late_reruns(mut keys: Value) {
    let mut fleet = cluster(3, 0, 32, 1);
    keys["retry_backoff"] = "10s".into();
    add_many(&mut fleet, 100, "shop", &format!("ms=300&until={}", DUE + 8), &keys);
    fleet.pass_until(1_000 * (DUE + 7));
    let mut paths = Vec::new();
    for number in 0..100 {
        paths.extend(undone_paths(&mut fleet, &format!("shop-{number:03}")));
    }
    assert_eq!(paths.len(), 100);
    fleet.pass_until(1_000 * (DUE + 9));
    let mut answers = Vec::new();
    for path in &paths {
        fleet.pass_until(fleet.now_ms() + 60);
        let (status, job) = fleet.request(Method::Post, path, &Value::Null);
        answers.push((status, job["warnings"][0].as_str().unwrap_or("started").to_owned()));
    }
    fleet.pass_seconds(60);
    let successes = calls(&fleet, "shop").into_iter().filter(|call| call.status == 200);
    let targets = Vec::from_iter(successes.map(|call| call.target));
    assert_eq!((targets.len(), BTreeSet::from_iter(&targets).len()), (100, 100), "{ONCE}");
    let wanted = ["already done", "already under way", "started"].map(|it| (200, it.to_owned()));
    assert_eq!(BTreeSet::from_iter(answers), wanted.into());
}

#[test]
fn a_rerun_of_undone_work_starts_nothing_that_is_done_or_under_way() {
    check_late_reruns(json!({"ephemeral": false}));
    check_late_reruns(json!({"ephemeral": true}));
    check_late_reruns(json!({"ephemeral": true, "run_on": "all", "tags": {"node": "n1"}}));
}

#[test]
fn a_success_is_repeated_without_the_condition() {
    let mut fleet = cluster(1, 0, 32, 1);
    add(&mut fleet, "a", "shop", "ms=1", &json!({"ephemeral": false}));
    fleet.pass_until(1_000 * (DUE + 1));
    let id = text(&fleet.get("/v1/jobs/a/executions")[0]["id"]).to_owned();
    for (path, arrivals) in [
        (format!("executions/{id}/rerun?if_undone"), 1),
        ("rerun?if_undone".into(), 1),
        ("rerun?all&if_undone".into(), 1),
        (format!("executions/{id}/rerun"), 2),
    ] {
        fleet.post(&format!("/v1/jobs/a/{path}"), &Value::Null);
        fleet.pass_seconds(1);
        assert_eq!(calls(&fleet, "shop").len(), arrivals, "{path}");
    }
}

#[test]
fn the_receiver_detects_each_fault_of_reruns() {
    let late: fn() = || check_late_reruns(json!({"ephemeral": false}));
    for (fault, check, complaint) in [
        (InjectedFault::RerunRepeatsDoneWork, late, ONCE),
        (InjectedFault::RerunHidesRetry, check_rerun_for_two_nodes, DONE_OR_REPORTED),
        (InjectedFault::RerunHidesRetry, check_pinned_rerun, DONE_OR_REPORTED),
    ] {
        let _injection = Injection::new(Some(fault));
        assert!(is_detection(catch_unwind(check).err(), complaint), "{fault:?} is not caught");
    }
}

#[test]
fn a_call_that_waits_at_a_full_node_is_not_running_and_ends_with_its_job() {
    let mut fleet = prepared(1, 0, 32, 1, &|machines| machines[0].running_max = 1);
    add_many(&mut fleet, 3, "shop", "ms=9000", &json!({}));
    let listed = |fleet: &mut Fleet, stage: &str| {
        let jobs = fleet.get(&format!("/v1/jobs?stage={stage}"));
        Vec::from_iter(items(&jobs).iter().map(|job| text(&job["name"]).to_owned())).join(" ")
    };
    fleet.pass_until(1_000 * (DUE + 2));
    assert_eq!(listed(&mut fleet, "running"), "shop-000");
    assert_eq!(listed(&mut fleet, "waiting"), "shop-001 shop-002");
    for (name, wanted) in
        [("000", "1 open run will continue"), ("002", "1 queued run will not start")]
    {
        let path = format!("/v1/jobs/shop-{name}?dry-run=effect");
        let (_, effect) = fleet.request(Method::Delete, &path, &Value::Null);
        assert!(effect.to_string().contains(wanted), "{effect}");
    }
    fleet.request(Method::Delete, "/v1/jobs/shop-002", &Value::Null);
    fleet.pass_until(1_000 * (DUE + 12));
    assert_eq!(listed(&mut fleet, "running"), "shop-001");
    fleet.pass_seconds(30);
    assert_eq!(calls(&fleet, "shop").len(), 2);
}

#[test]
fn a_call_that_was_disabled_at_its_time_stays_cancelled() {
    let mut fleet = cluster(1, 0, 32, 1);
    add(&mut fleet, "a", "shop", "ms=1", &json!({"disabled": true}));
    fleet.pass_until(1_000 * (DUE + 5));
    for round in 0..30 {
        fleet.post("/v1/jobs/a/toggle", &Value::Null);
        fleet.pass_seconds(1);
        assert_eq!(fleet.get("/v1/jobs/a")["stage"], "cancelled", "{round}");
    }
}

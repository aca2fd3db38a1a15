//! A waiting retry follows an edit, gives way to a newer run, and is held while its job is
//! disabled. The tests judge by the processes that start, and by the operator's messages.

use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_http::Method;

use super::fleet::{Fleet, items};
use super::injected_faults::is_detection;
use super::machine::SECOND;
use super::plan::Fault;
use crate::tests::oracle::UNEXPECTED_END;
use crate::tests::witness::{EDITION, ENDS, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS};
use crate::tests::world::BEGIN;

const PROCESSES: &str = "these processes start";

/// The first edition fails, and the later ones succeed.
fn env(edition: u64, lasts_ms: u64) -> Value {
    let fails = if edition == 1 { "100" } else { "0" };
    let lasts = lasts_ms.to_string();
    json!({
        EDITION: edition.to_string(), FAILS_PERCENT: fails,
        LASTS_MIN_MS: lasts, LASTS_MAX_MS: lasts,
    })
}

fn at(second: i64) -> String {
    format!("@at {}", format_utc(Wall(BEGIN + 1_000 * second)))
}

/// The job `a` runs on n1 at second 60, and has one retry after about 100 seconds.
fn job(keys: &Value) -> Value {
    let mut job = json!({
        "name": "a", "schedule": at(60), "command": "work", "env": env(1, 9), "run_on": "any",
        "tags": {"node": "n1"}, "retries": 1, "retry_backoff": "100s",
    });
    job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    job
}

/// What the operator does.
#[derive(Clone, Debug)]
enum Act {
    /// Changes these keys of `a`.
    Edit(Value),
    Post(&'static str, Value),
    /// Starts `a`, which is refused.
    RunInVain(Value),
    Failover,
    /// The machine of n3 is off for a minute.
    Outage,
}

fn disable() -> Act {
    Act::Post("/v1/jobs/a/disable", Value::Null)
}

fn enable() -> Act {
    Act::Post("/v1/jobs/a/enable", Value::Null)
}

fn run() -> Act {
    Act::Post("/v1/jobs/a/run", Value::Null)
}

fn mend() -> Act {
    Act::Edit(json!({"env": env(2, 9)}))
}

/// Each act has its second. A process is written as `JOB TRIGGER EDITION NODE`, with the beginning
/// of its second, such as `6` for 60 to 69. `is_reported` says whether an incident stays open.
#[track_caller]
fn check(keys: &Value, acts: &[(u64, Act)], wanted: &[&str], is_reported: bool) -> Fleet {
    let mut fleet = Fleet::new(3, 0, 1);
    fleet.pass_seconds(10);
    fleet.post("/v1/jobs", &job(keys));
    for (second, act) in acts {
        fleet.pass_until(1_000 * second);
        match act {
            Act::Edit(keys) => {
                let (status, job) = fleet.request(Method::Patch, "/v1/jobs/a", keys);
                assert_eq!(status, 201, "{job}");
            }
            Act::Post(path, body) => drop(fleet.post(path, body)),
            Act::RunInVain(body) => {
                assert_eq!(fleet.request(Method::Post, "/v1/jobs/a/run", body).0, 409);
            }
            Act::Outage => fleet.world.fault(Fault::Machine(2, 60 * SECOND)),
            Act::Failover => {
                fleet.world.fault(Fault::Leader(Box::new(Fault::Agent(0, 5 * SECOND))));
            }
        }
    }
    fleet.pass_until(500_000);
    let mut processes = Vec::from_iter(fleet.processes());
    processes.sort_by_key(|it| (it.started.second(), it.node.clone()));
    let mut found = Vec::new();
    for it in processes {
        let second = (it.started.0 - BEGIN + 500) / 1_000;
        found.push(format!("{} {} {} {} {second}", it.job, it.trigger, it.edition, it.node));
    }
    let is_same = found.len() == wanted.len()
        && found.iter().zip(wanted).all(|(found, wanted)| found.starts_with(wanted));
    assert!(is_same, "{PROCESSES}: {keys} {acts:?}: {found:#?}");
    let incidents = fleet.open_incidents();
    assert_eq!(!incidents.is_empty(), is_reported, "{keys} {acts:?}: {incidents:?}");
    fleet
}

const FIRST: &str = "a schedule 1 n1 60";

fn check_edit() -> Fleet {
    check(&json!({}), &[(70, mend())], &[FIRST, "a retry 2 n1 1"], false)
}

#[test]
fn a_retry_has_the_current_definition() {
    let mut fleet = check_edit();
    let version = fleet.get("/v1/jobs/a")["version"].clone();
    let runs = fleet.get("/v1/jobs/a/executions");
    for run in items(&runs) {
        assert_eq!(run["job_version"] == version, run["attempt"] == 2, "{run}");
    }
    let none = json!({});
    let mended = [FIRST, "a retry 2 n1 1"];
    check(&none, &[(70, mend()), (80, Act::Failover)], &mended, false);
    check(&json!({"env": env(1, 9_000)}), &[(62, mend())], &mended, false);
    check(
        &none,
        &[(70, mend()), (80, Act::Edit(json!({"env": env(1, 9)})))],
        &[FIRST, "a retry 1"],
        true,
    );
    let elsewhere = Act::Edit(json!({"env": env(2, 9), "tags": {"node": "n3"}}));
    check(&none, &[(70, elsewhere.clone())], &[FIRST, "a retry 2 n3 1"], false);
    check(&json!({"run_on": "all"}), &[(70, elsewhere)], &[FIRST], true);
    check(&none, &[(70, Act::Edit(json!({"tags": {"node": "none"}})))], &[FIRST], true);
    check(&none, &[(70, Act::Edit(json!({"retries": 0})))], &[FIRST], true);
    let with_day = Act::Edit(json!({"env": env(2, 9), "params": {"DAY": {"default": "x"}}}));
    let fleet = check(&none, &[(70, with_day)], &mended, false);
    assert_eq!(fleet.processes().filter(|it| it.value.as_deref() == Some("x")).count(), 1);
}

#[test]
fn edits_do_not_renew_the_retries() {
    let edit =
        |n: u64| (60 + 20 * n, Act::Edit(json!({"displayname": n.to_string(), "retries": 9})));
    check(&json!({}), &Vec::from_iter((1..12).map(edit)), &[FIRST, "a retry 1"], true);
}

#[test]
fn a_host_that_still_runs_is_judged_by_its_own_definition() {
    let mut slow = env(1, 200_000);
    slow[ENDS] = "FS?".into();
    let keys = json!({"run_on": "all", "tags": {}, "env": slow});
    let edit = Act::Edit(json!({"env": env(2, 9), "success_codes": "0,1"}));
    let first = ["a schedule 1 n1 60", "a schedule 1 n2 60", "a schedule 1 n3 60"];
    let mut fleet =
        check(&keys, &[(70, edit)], &[&first[..], &["a retry 2", "a retry 2"]].concat(), false);
    assert_eq!(fleet.get("/v1/jobs/a")["status"], "success");
}

/// The job `b` has the lock `disk`, and is started.
fn start_other(lasts_ms: u64) -> Act {
    let keys =
        json!({"name": "b", "schedule": "@manually", "lock": "disk", "env": env(2, lasts_ms)});
    Act::Post("/v1/jobs?runoncreate", job(&keys))
}

#[test]
fn a_retry_takes_the_lock_of_its_new_definition() {
    let locked = Act::Edit(json!({"env": env(2, 9), "lock": "disk"}));
    let acts = [(65, start_other(200_000)), (70, locked)];
    check(&json!({}), &acts, &[FIRST, "b manual 2 n1 65", "a retry 2 n1 265"], false);
    let unlocked = Act::Edit(json!({"env": env(2, 9), "lock": ""}));
    let acts = [(65, start_other(200_000)), (70, unlocked)];
    check(&json!({"lock": "disk"}), &acts, &[FIRST, "b manual 2 n1 70", "a retry 2 n1 1"], false);
}

fn check_hold() {
    let acts = [(70, disable()), (200, mend()), (300, enable())];
    let fleet = check(&json!({}), &acts, &[FIRST, "a retry 2 n1 300"], false);
    assert!(fleet.messages().is_empty(), "{:?}", fleet.messages());
}

#[test]
fn a_disabled_job_holds_its_waiting_runs() {
    check_hold();
    for concurrency in ["allow", "forbid", "queue", "replace"] {
        let keys = json!({"concurrency": concurrency});
        let acts = [(70, disable()), (80, Act::Failover), (300, enable())];
        check(&keys, &acts, &[FIRST, "a retry 1 n1 300"], true);
        check(&keys, &[(70, disable()), (80, enable())], &[FIRST, "a retry 1 n1 1"], true);
        let acts = [(70, disable()), (75, mend()), (80, run()), (300, enable())];
        check(&keys, &acts, &[FIRST, "a manual 2 n1 80"], false);
    }
    let slow = json!({"env": env(1, 9_000)});
    check(&slow, &[(62, disable()), (300, enable())], &[FIRST, "a retry 1 n1 300"], true);
    check(&json!({"lock_timeout": "1m"}), &[(70, disable()), (300, enable())], &[FIRST], true);
    let acts = [(65, start_other(9)), (70, disable())];
    check(&json!({"lock": "disk"}), &acts, &[FIRST, "b manual 2 n1 70"], false);
    let by_hand = ["a manual 1 n1 20", "a retry 1 n1 1"];
    check(&json!({"disabled": true}), &[(20, run())], &by_hand, true);
}

#[test]
fn disabling_stops_a_roll_by_lock() {
    let keys = json!({"run_on": "all", "tags": {}, "lock": "roll", "env": env(2, 20_000)});
    let roll = ["a schedule 2 n1 60", "a schedule 2 n2 300", "a schedule 2 n3 320"];
    check(&keys, &[(70, disable()), (300, enable())], &roll, false);
    let acts = [(70, disable()), (90, Act::Edit(json!({"env": env(3, 20_000)}))), (300, enable())];
    let mended = ["a schedule 2 n1 60", "a schedule 3 n2 300", "a schedule 3 n3 320"];
    let fleet = check(&keys, &acts, &mended, false);
    assert!(fleet.messages().is_empty(), "{:?}", fleet.messages());
    let mut keys = keys;
    keys["lock_timeout"] = "1m".into();
    check(&keys, &[(70, disable()), (300, enable())], &roll[..1], true);
}

fn check_manual_run() {
    check(&json!({}), &[(70, mend()), (80, run())], &[FIRST, "a manual 2 n1 80"], false);
}

#[test]
fn a_manual_run_cancels_the_retry_of_the_same_work() {
    check_manual_run();
    for concurrency in ["forbid", "queue"] {
        let keys = json!({"concurrency": concurrency});
        check(&keys, &[(70, mend()), (80, run())], &[FIRST, "a manual 2 n1 80"], false);
    }
    let day = json!({"params": {"DAY": "monday"}});
    let params = json!({"DAY": {"default": "today"}});
    let acts = [(70, mend()), (80, Act::Post("/v1/jobs/a/run", day.clone()))];
    check(&json!({"params": params}), &acts, &[FIRST, "a manual 2 n1 80", "a retry 2"], false);
    let acts = [(70, mend()), (80, Act::RunInVain(day))];
    check(&json!({"params": params, "concurrency": "forbid"}), &acts, &[FIRST, "a retry 2"], false);
    let orders = ["a manual 1 n1 20", "a manual 2 n1 40", "a retry 2"];
    check(
        &json!({"schedule": "@manually"}),
        &[(20, run()), (30, mend()), (40, run())],
        &orders,
        false,
    );
}

#[test]
fn a_manual_run_leaves_the_retry_on_a_node_that_is_down() {
    let keys = json!({"run_on": "all", "tags": {"node": "n3"}, "start_deadline": "20s"});
    let acts = [(65, Act::Outage), (70, mend()), (90, run())];
    check(&keys, &acts, &["a schedule 1 n3 60", "a retry 2 n3 1"], true);
}

fn check_due_times() -> Fleet {
    let keys = json!({"schedule": "0 1-3 * * * *", "concurrency": "forbid"});
    check(
        &keys,
        &[],
        &[FIRST, "a schedule 1 n1 120", "a schedule 1 n1 180", "a retry 1 n1 2"],
        true,
    )
}

#[test]
fn under_forbid_the_next_due_time_cancels_the_retry_and_the_failure_is_told() {
    let fleet = check_due_times();
    let first = fleet.messages().into_iter().find(|it| it.event() == "failure");
    assert_eq!(first.map(|it| it.at / 10_000), Some(12));
    let keys = json!({"schedule": "0 1-2 * * * *", "concurrency": "queue"});
    check(&keys, &[], &[FIRST, "a retry 1 n1 1", "a schedule 1 n1 1", "a retry 1 n1 2"], true);
}

fn check_running_retry() {
    let keys = json!({"env": env(1, 30_000), "retry_backoff": "1s"});
    let mut fleet =
        check(&keys, &[(100, run())], &[FIRST, "a retry 1 n1 9", "a manual", "a retry"], true);
    let runs = fleet.get("/v1/jobs/a/executions");
    let failed = items(&runs).iter().filter(|run| run["state"] == "failed");
    assert_eq!(failed.count(), 4, "{runs}");
}

#[test]
fn a_retry_that_has_started_stays() {
    check_running_retry();
}

fn check_move() {
    let moved = Act::Edit(json!({"schedule": at(300), "env": env(2, 9)}));
    check(&json!({}), &[(70, moved)], &[FIRST, "a schedule 2 n1 300"], false);
}

#[test]
fn moving_a_one_off_job_cancels_its_retry() {
    check_move();
}

#[test]
fn each_fault_of_waiting_retries_is_detected() {
    let edit: fn() = || drop(check_edit());
    for (fault, check, complaint) in [
        (InjectedFault::RetryIgnoresEdit, edit, PROCESSES),
        (InjectedFault::DisabledJobGoesOn, check_hold, "runs are held while it is disabled"),
        (InjectedFault::RetryKeepsPlace, check_manual_run, "has ended and is started"),
        (InjectedFault::CancelAfterRelease, check_running_retry, UNEXPECTED_END),
        (InjectedFault::MoveKeepsRetry, check_move, "is for a former time"),
    ] {
        let _injection = Injection::new(Some(fault));
        assert!(is_detection(catch_unwind(check).err(), complaint), "{fault:?} is not caught");
    }
}

//! How the retries of a callback end.

use serde_json::{Value, json};

use bellwether_http::Method;

use super::super::fleet::Fleet;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::{DUE, add, calls, cluster, events, messages, schedule};

const HOUR: u64 = 3_600;
/// The second to which callbacks are moved.
const LATER: u64 = 400;

fn state_bytes(fleet: &Fleet) -> usize {
    fleet.world.machines[0].node.as_ref().unwrap().state().snapshot().concat().len()
}

#[test]
fn a_day_of_retries_causes_one_alert_and_its_end() {
    let mut fleet = cluster(1, 0, 3, 1);
    add(&mut fleet, "back", "shop", &format!("ms=8000&until={}", 22 * HOUR), &json!({}));
    add(&mut fleet, "gone", "shop", "ms=10&until=999999", &json!({}));
    fleet.pass_seconds(HOUR);
    let before = state_bytes(&fleet);
    fleet.pass_seconds(20 * HOUR);
    // Each has had a further attempt every hour.
    assert!(state_bytes(&fleet) < before + 2 * 22 * 150, "{before} {}", state_bytes(&fleet));
    fleet.pass_seconds(4 * HOUR);
    assert_eq!(events(&mut fleet, "back"), "late recovery");
    assert_eq!(calls(&fleet, "shop/back").iter().filter(|call| call.status == 200).count(), 1);
    assert_eq!(events(&mut fleet, "gone"), "late failure");
    let gone = calls(&fleet, "shop/gone");
    assert_eq!((gone.len(), gone[35].at_ms / 1_000 / HOUR), (36, 23));
    let first = &messages(&mut fleet)[0];
    let back = calls(&fleet, "shop/back");
    let failed = back.iter().filter(|call| call.at_ms < first.at as u64).count();
    let wanted = format!("it is retried after {failed} failed attempts");
    assert!(first.text().contains(&wanted), "{first:?}");
}

#[test]
fn the_response_decides_whether_and_when_a_call_is_retried() {
    for (query, waits_seconds, wanted) in [
        ("status=500", Some(0..2), ""),
        ("status=404", Some(0..2), ""),
        ("status=429&retry-after=30", Some(30..61), ""),
        ("status=503&retry-after=120", Some(120..241), "late recovery"),
        ("status=403&retry-after=30", Some(30..61), ""),
        ("status=410", None, "failure"),
    ] {
        let mut fleet = cluster(1, 0, 0, 1);
        add(&mut fleet, "a", "shop", &format!("ms=200&until={}&{query}", DUE + 1), &json!({}));
        fleet.pass_seconds(400);
        match (&calls(&fleet, "shop")[..], waits_seconds) {
            ([first, second], Some(range)) => {
                let waited = (second.at_ms - first.at_ms) / 1_000;
                assert!(range.contains(&waited), "{query}: {waited}");
            }
            ([_], None) => {
                let run = &fleet.get("/v1/jobs/a/executions")[0];
                assert_eq!((&run["exit_code"], &run["final_status"]), (&json!(22), &json!(true)));
                let reason = run["reason"].to_string();
                assert!(reason.contains("status 410") && reason.contains("finalCode"), "{reason}");
            }
            (calls, _) => panic!("{query}: {calls:?}"),
        }
        assert_eq!(events(&mut fleet, "a"), wanted, "{query}");
    }
}

#[test]
fn a_late_callback_recovers_only_if_it_has_arrived() {
    for (keep, is_deleted, wanted) in
        [(10, false, "late recovery"), (0, false, "late recovery"), (10, true, "late resolved")]
    {
        let mut fleet = cluster(1, 0, 0, 1);
        add(&mut fleet, "a", "shop", "ms=10&until=250", &json!({"keep": keep}));
        fleet.pass_until(220_000);
        if is_deleted {
            fleet.request(Method::Delete, "/v1/jobs/a?kill", &Value::Null);
        }
        fleet.pass_seconds(200);
        assert_eq!(events(&mut fleet, "a"), wanted, "{keep}");
    }
}

/// What the callback is doing when it is changed.
#[derive(Clone, Copy, Debug)]
enum Phase {
    Backoff,
    AwaitsSlot,
    AwaitsLock,
    AwaitsRoom,
    OpenAndFails,
    OpenAndSucceeds,
}

/// A node on which the callback `a` is in this phase.
fn in_phase(phase: Phase) -> Fleet {
    let mut fleet = cluster(1, 0, 1, 1);
    let mut keys = json!({"retries": 3, "retry_backoff": "20s"});
    let mut query = "ms=10";
    match phase {
        Phase::Backoff => query = "ms=10&until=65",
        Phase::AwaitsSlot => add(&mut fleet, "b", "shop", "ms=20000", &keys),
        Phase::AwaitsLock => {
            keys["lock"] = "one".into();
            add(&mut fleet, "b", "other", "ms=20000", &keys);
        }
        Phase::AwaitsRoom => {
            fleet.world.machines[0].running_max = 1;
            fleet.world.fault(Fault::Agent(0, SECOND));
            fleet.pass_seconds(5);
            add(&mut fleet, "b", "other", "ms=20000", &keys);
        }
        Phase::OpenAndFails => query = "ms=20000&until=65",
        Phase::OpenAndSucceeds => query = "ms=20000",
    }
    add(&mut fleet, "a", "shop", query, &keys);
    fleet.pass_until(1_000 * (DUE + 5));
    fleet
}

fn patch(fleet: &mut Fleet, query: &str, keys: &Value) -> String {
    let (status, job) = fleet.request(Method::Patch, &format!("/v1/jobs/a{query}"), keys);
    assert_eq!(status, 201, "{job}");
    job["warnings"].to_string()
}

#[test]
fn a_move_withdraws_what_waits_and_raises_no_alarm() {
    for (phase, wanted) in [
        (Phase::Backoff, &[500][..]),
        (Phase::AwaitsSlot, &[]),
        (Phase::AwaitsLock, &[]),
        (Phase::AwaitsRoom, &[]),
        (Phase::OpenAndFails, &[500]),
        (Phase::OpenAndSucceeds, &[200]),
    ] {
        for (queries, restarts) in
            [(&["?kill"][..], false), (&[""], false), (&[""], true), (&["", "?kill"], false)]
        {
            let what = format!("{phase:?} {queries:?} {restarts}");
            let mut fleet = in_phase(phase);
            for query in queries {
                let warnings = patch(&mut fleet, query, &json!({"schedule": schedule(LATER)}));
                assert_eq!(warnings, "null", "{what}");
            }
            if restarts {
                fleet.world.fault(Fault::Agent(0, SECOND));
            }
            fleet.pass_until(1_000 * (LATER - 1));
            let statuses = Vec::from_iter(calls(&fleet, "shop/a").iter().map(|call| call.status));
            assert_eq!(statuses, wanted, "{what}");
            assert_eq!(fleet.get("/v1/jobs/a?fields=state")["state"], "idle", "{what}");
            assert_eq!(fleet.get("/v1/executions?state=killed"), json!([]), "{what}");
            fleet.pass_seconds(30);
            assert_eq!(calls(&fleet, "shop/a").len(), wanted.len() + 1, "{what}");
            assert_eq!(fleet.get("/v1/jobs"), json!([]), "{what}");
            assert_eq!(events(&mut fleet, "a"), "", "{what}");
        }
    }
}

#[test]
fn a_repeated_move_does_not_withdraw_the_call_that_it_has_asked_for() {
    let mut fleet = in_phase(Phase::AwaitsSlot);
    for _ in 0..2 {
        patch(&mut fleet, "?kill", &json!({"schedule": schedule(DUE + 5)}));
        fleet.pass_seconds(3);
    }
    fleet.pass_seconds(200);
    assert_eq!(calls(&fleet, "shop/a").len(), 1);
    assert_eq!(events(&mut fleet, "a"), "");
}

#[test]
fn a_call_that_is_withdrawn_without_a_new_time_is_reported() {
    for (phase, wanted) in
        [(Phase::Backoff, "failure recovery"), (Phase::AwaitsSlot, "late recovery")]
    {
        let mut fleet = in_phase(phase);
        let url = json!({"executor_config": {"url": "http://shop/right?ms=10"}});
        let warnings = patch(&mut fleet, "?kill", &url);
        let at = schedule(DUE).replace("@at ", "");
        assert!(warnings.contains(&format!("rerun a --at {at}")), "{phase:?}: {warnings}");
        fleet.pass_seconds(200);
        assert!(calls(&fleet, "shop/a").iter().all(|call| call.status == 500), "{phase:?}");
        fleet.post(&format!("/v1/jobs/a/rerun?at={at}"), &Value::Null);
        assert_eq!(events(&mut fleet, "a"), wanted, "{phase:?}");
        assert_eq!(calls(&fleet, "shop/right").len(), 1, "{phase:?}");
    }
}

fn check_why(fleet: &mut Fleet, wanted: &[&str]) {
    let text = fleet.get("/v1/jobs/a/why")["text"].to_string();
    assert!(wanted.iter().all(|part| text.contains(part)), "{wanted:?}: {text}");
}

#[test]
fn why_names_the_failure_before_a_retry_and_follows_a_move() {
    let mut fleet = in_phase(Phase::Backoff);
    check_why(&mut fleet, &["retried at", "status 500"]);
    patch(&mut fleet, "?kill", &json!({"schedule": schedule(LATER)}));
    fleet.pass_seconds(5);
    check_why(&mut fleet, &["It is due at"]);
    fleet.pass_seconds(LATER);
    check_why(&mut fleet, &["succeeded"]);
}

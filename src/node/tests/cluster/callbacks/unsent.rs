//! Callbacks with the fewest keys, whose receiver is down or whose node dies before it sends them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use bellwether_http::Method;

use super::super::fleet::Fleet;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::{DUE, add, calls, cluster, events, prepared, schedule, tries};

const HOUR: u64 = 3_600;

/// `keys`, and otherwise the defaults.
fn plain(keys: &Value) -> Value {
    let mut all = json!({"retries": 0, "idempotent": false, "start_deadline": null});
    all.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    all
}

fn time(second: u64) -> String {
    schedule(second).replace("@at ", "")
}

#[test]
fn a_call_without_a_connection_is_tried_for_an_hour() {
    let expiring = json!({"expires_at": time(DUE + 100)});
    let bound = json!({"run_on": "all", "tags": {"node": "n1"}});
    for (voters, firewall, down_for, keys, last_try, wanted_events) in [
        (1, "rejected=1", 20, json!({}), 20..45, ""),
        (1, "rejected=1", 20, bound, 20..45, ""),
        (3, "rejected=123", 1_800, json!({}), 1_800..2_130, "late recovery"),
        (3, "dropped=123", 3_500, json!({}), 3_500..HOUR + 30, "late recovery"),
        (3, "rejected=123", 2 * HOUR, json!({}), HOUR - 1..HOUR + 5, "late failure"),
        (1, "rejected=1", 2 * HOUR, json!({"start_deadline": "5h"}), HOUR..HOUR + 5, "failure"),
        (1, "rejected=1", 900, json!({"start_deadline": "10m"}), 599..602, "failure"),
        (1, "rejected=1", 900, json!({"lock": "db"}), 59..62, "failure"),
        (1, "rejected=1", 900, expiring, 30..100, "failure"),
    ] {
        let row = format!("{firewall} for {down_for} s with {keys}");
        let mut fleet = cluster(voters, 0, 32, 1);
        let query = format!("ms=1&{firewall}&mended={}", DUE + down_for);
        add(&mut fleet, "remind", "shop", &query, &plain(&keys));
        if voters > 1 {
            fleet.pass_until(1_000 * (DUE + 200));
            let leader = fleet.world.leader().unwrap();
            fleet.world.fault(Fault::Agent(leader, 10 * SECOND));
        }
        fleet.pass_until(1_000 * (DUE + last_try.end.max(down_for).min(HOUR) + 400));
        let tries = tries(&fleet, "shop");
        let last = tries.last().unwrap().at_ms / 1_000 - DUE;
        assert!(last_try.contains(&last) && tries.len() < 30, "{row}: {last} s, {}", tries.len());
        assert_eq!(calls(&fleet, "shop").len(), usize::from(last >= down_for), "{row}");
        assert_eq!(BTreeSet::from_iter(tries.iter().map(|it| &it.id)).len(), 1, "{row}");
        assert_eq!(events(&mut fleet, "remind"), wanted_events, "{row}");
    }
}

#[test]
fn the_tries_without_a_connection_add_no_retry_of_a_call_that_has_arrived() {
    for (keys, arrivals) in [(json!({}), 1), (json!({"retries": 2}), 3)] {
        let mut fleet = cluster(1, 0, 32, 1);
        let query = format!("ms=1&rejected=1&mended={}&until={HOUR}", DUE + 20);
        add(&mut fleet, "remind", "shop", &query, &plain(&keys));
        fleet.pass_until(1_000 * (DUE + 600));
        assert_eq!(calls(&fleet, "shop").len(), arrivals, "{keys}");
    }
}

/// A server and two workers. The callback goes to the second worker, which loses its power for
/// `away` seconds, `at_ms` after the due time.
fn with_dead_worker(keys: &Value, at_ms: i64, away: u64) -> Fleet {
    let mut fleet = prepared(1, 2, 32, 1, &|machines| machines[0].work = false);
    add(&mut fleet, "remind", "shop", "ms=5000", &plain(keys));
    fleet.post("/v1/members/n2/drain", &json!({"for": "70s"}));
    fleet.pass_until((1_000 * DUE).strict_add_signed(at_ms));
    fleet.world.fault(Fault::Machine(2, away * SECOND));
    fleet.pass_until(1_000 * (DUE + 100));
    assert_eq!(fleet.get("/v1/jobs/remind")["stage"], "failed", "{keys}");
    fleet
}

#[test]
fn a_lost_call_is_sent_when_its_node_returns_and_has_never_started_it() {
    for (keys, at_ms, away, arrivals, wanted_events) in [
        (json!({}), -100, 600, 1, "failure recovery"),
        (json!({"start_deadline": "20m"}), -100, 600, 1, "failure recovery"),
        (json!({}), 2_000, 600, 1, "failure"),
        (json!({}), -100, HOUR + 100, 0, "failure"),
        (json!({"start_deadline": "5m"}), -100, 600, 0, "failure"),
        (json!({"expires_at": time(DUE + 300)}), -100, 600, 0, "failure"),
    ] {
        let row = format!("{keys}, off at {at_ms} ms for {away} s");
        let mut fleet = with_dead_worker(&keys, at_ms, away);
        fleet.pass_until(1_000 * (DUE + away + 200));
        assert_eq!(calls(&fleet, "shop").len(), arrivals, "{row}");
        assert_eq!(events(&mut fleet, "remind"), wanted_events, "{row}");
    }
}

#[test]
fn a_lost_call_is_not_sent_after_somebody_has_dealt_with_it() {
    for (method, path, body, arrivals) in [
        (Method::Post, "/ack", json!({"reason": "sent by hand"}), 0),
        (Method::Delete, "", Value::Null, 0),
        (Method::Patch, "", json!({"disabled": true}), 0),
        (Method::Patch, "", json!({"schedule": schedule(DUE + 700)}), 1),
        (Method::Post, "/rerun", Value::Null, 1),
    ] {
        let mut fleet = with_dead_worker(&json!({"ephemeral": false}), -100, 600);
        let (status, response) =
            fleet.request(method.clone(), &format!("/v1/jobs/remind{path}"), &body);
        assert!(status < 300, "{response}");
        fleet.pass_until(1_000 * (DUE + 800));
        assert_eq!(calls(&fleet, "shop").len(), arrivals, "{method:?} {path} {body}");
    }
}

#[test]
fn a_node_that_has_forgotten_its_call_does_not_send_it_again() {
    for away in [20, 600] {
        let mut fleet = prepared(1, 1, 32, 1, &|machines| machines[0].work = false);
        add(&mut fleet, "remind", "shop", "ms=5000", &plain(&json!({})));
        fleet.pass_until(1_000 * (DUE - 5));
        let older_disk = fleet.world.machines[1].disk.image();
        fleet.pass_until(1_000 * (DUE + 2));
        fleet.world.fault(Fault::Machine(1, away * SECOND));
        fleet.world.machines[1].disk.put_back(older_disk);
        fleet.world.machines[1].is_put_back = true;
        fleet.pass_until(1_000 * (DUE + 800));
        assert_eq!(calls(&fleet, "shop").len(), 1, "{away}");
        assert_eq!(events(&mut fleet, "remind"), "failure", "{away}");
    }
}

//! Nodes that are cut off from a receiver, hang or die. The receiver counts what arrives.

use std::collections::BTreeSet;
use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};

use super::super::fleet::{Fleet, text};
use super::super::injected_faults::is_detection;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::{DUE, FOR_GOOD, add, add_many, calls, cluster, messages, prepared, schedule, tries};

const ONCE: &str = "each call arrives once";
const IN_TIME: &str = "the calls arrive in time";
const FEW_HELD_UP: &str = "few calls are held up";

fn without_retries() -> Value {
    json!({"retries": 0, "idempotent": false, "start_deadline": "10m", "timeout": "2m"})
}

#[track_caller]
fn assert_each_once(fleet: &Fleet, count: usize, what: &str) {
    let calls = calls(fleet, "shop");
    let targets = BTreeSet::from_iter(calls.iter().map(|call| &call.target));
    assert_eq!((calls.len(), targets.len()), (count, count), "{ONCE}: {what}");
}

fn check_burst(firewall: &str) {
    let mut fleet = cluster(3, 0, 32, 1);
    add_many(&mut fleet, 300, "shop", &format!("ms=200&{firewall}"), &without_retries());
    fleet.pass_until(1_000 * (DUE + 150));
    assert_each_once(&fleet, 300, firewall);
    let last = calls(&fleet, "shop")[299].at_ms;
    assert!(last < 1_000 * (DUE + 25), "{IN_TIME}: {firewall}: {last}");
    assert!(messages(&mut fleet).is_empty(), "{firewall}");
}

#[test]
fn a_burst_arrives_beside_nodes_that_are_cut_off() {
    for firewall in ["dropped=1", "dropped=3", "rejected=2", "dropped=1&rejected=3", "dropped=23"] {
        check_burst(firewall);
    }
}

fn check_dead_worker() {
    let mut fleet = prepared(1, 2, 32, 1, &|machines| machines[0].work = false);
    for number in 0..200 {
        let keys = json!({"schedule": schedule(DUE + number / 10), "start_deadline": "10m"});
        add(&mut fleet, &format!("c{number:03}"), "shop", "ms=2", &keys);
    }
    fleet.pass_until(1_000 * (DUE + 4) + 900);
    fleet.world.fault(Fault::Machine(2, FOR_GOOD));
    fleet.pass_seconds(900);
    assert_each_once(&fleet, 200, "a dead worker");
    let mut delays_ms = Vec::new();
    for call in calls(&fleet, "shop") {
        let number: u64 = call.target["shop/c".len()..].parse().unwrap();
        delays_ms.push(call.at_ms.saturating_sub(1_000 * (DUE + number / 10)));
    }
    delays_ms.retain(|ms| *ms > 2_000);
    assert!((1..=10).contains(&delays_ms.len()), "{FEW_HELD_UP}: {delays_ms:?}");
    assert!(delays_ms.iter().all(|ms| *ms < 30_000 + 60_000), "{IN_TIME}: {delays_ms:?}");
}

#[test]
fn a_dead_worker_holds_up_few_calls_and_only_briefly() {
    check_dead_worker();
}

fn check_missing_responses() {
    let mut fleet = cluster(3, 0, 32, 1);
    add_many(&mut fleet, 30, "shop", "ms=10&mute=2", &without_retries());
    fleet.pass_until(1_000 * (DUE + 30));
    assert_each_once(&fleet, 30, "no response");
}

#[test]
fn a_call_that_may_have_arrived_is_not_repeated() {
    check_missing_responses();
}

#[test]
fn the_receiver_detects_each_fault_of_the_routes() {
    let burst: fn() = || check_burst("dropped=1");
    for (fault, check, complaint) in [
        (InjectedFault::CallsFollowBusyNode, burst, IN_TIME),
        (InjectedFault::CallsFollowBusyNode, check_dead_worker, FEW_HELD_UP),
        (InjectedFault::UnsentCallFails, burst, ONCE),
        (InjectedFault::SentCallIsRepeated, check_missing_responses, ONCE),
        (InjectedFault::CallAwaitsDeadline, check_dead_worker, IN_TIME),
    ] {
        let _injection = Injection::new(Some(fault));
        assert!(is_detection(catch_unwind(check).err(), complaint), "{fault:?} is not caught");
    }
}

#[test]
fn a_healthy_burst_moves_few_calls() {
    for ms in [5, 300] {
        let mut fleet = cluster(3, 0, 32, 1);
        add_many(&mut fleet, 400, "shop", &format!("ms={ms}"), &json!({}));
        fleet.pass_until(1_000 * (DUE + 20));
        assert_each_once(&fleet, 400, "healthy");
        let moves = fleet.world.watch.oracle.counts.moves;
        assert!(moves <= 40, "{ms} ms: {moves} moves");
    }
}

#[test]
fn a_call_is_tried_on_three_nodes_and_the_last_try_has_its_whole_timeout() {
    for (mut keys, wanted_seconds) in [
        (json!({"retries": 0, "timeout": "2m"}), vec![10, 10, 119]),
        (json!({"retries": 0, "timeout": "4s"}), vec![2, 2, 3]),
        (json!({"retries": 1, "retry_backoff": "1m"}), vec![10, 10, 29, 10, 10, 29]),
        (json!({"retries": 0, "run_on": "all", "tags": {"node": "n1"}}), vec![29]),
    ] {
        // The tries would otherwise go on.
        keys["start_deadline"] = "1s".into();
        let mut fleet = cluster(3, 2, 32, 1);
        add(&mut fleet, "remind", "shop", "ms=1&dropped=12345", &keys);
        fleet.pass_until(1_000 * (DUE + 300));
        let tries = tries(&fleet, "shop");
        let seconds = Vec::from_iter(tries.iter().map(|it| it.lasts.as_secs()));
        assert_eq!(seconds, wanted_seconds, "{keys}");
        for round in tries.chunks(3) {
            assert_eq!(BTreeSet::from_iter(round.iter().map(|it| it.run.node)).len(), round.len());
        }
        if let Some(retry) = tries.get(3) {
            let backoff_ms = retry.at_ms - tries[2].at_ms - 29_500;
            assert!((54_000..67_000).contains(&backoff_ms), "{backoff_ms}");
        }
        let failures =
            Vec::from_iter(messages(&mut fleet).into_iter().filter(|it| it.event() == "failure"));
        assert_eq!(failures.len(), 1, "{keys}");
        assert!(!failures[0].text().contains("raise timeout"), "{}", failures[0].text());
    }
}

#[test]
fn a_receiver_that_is_down_for_all_gets_hardly_more_calls() {
    let count = |fault| {
        let _injection = Injection::new(fault);
        let mut fleet = cluster(3, 0, 8, 1);
        let keys = json!({"retries": 3, "start_deadline": "1s"});
        add_many(&mut fleet, 100, "shop", "ms=1&rejected=123", &keys);
        fleet.pass_until(1_000 * (DUE + 120));
        let tries = tries(&fleet, "shop");
        let most = tries.iter().map(|one| {
            tries.iter().filter(|it| (one.at_ms..one.at_ms + 1_000).contains(&it.at_ms)).count()
        });
        assert!(most.max() <= Some(8), "{fault:?}");
        tries.len()
    };
    assert_eq!(count(Some(InjectedFault::UnsentCallFails)), 400);
    assert!(count(None) <= 400 + 2 * 8);
}

/// The events about standing problems, if a callback is due every five seconds for `minutes`.
/// A third of the calls go to `n2`, at random, and only they can show its problem.
fn problem_events(query: &str, minutes: u64, has_failover: bool) -> Vec<(String, u64)> {
    let mut fleet = cluster(3, 0, 32, 1);
    for number in 0..12 * minutes {
        let keys = json!({"schedule": schedule(DUE + 5 * number), "start_deadline": "1h"});
        add(&mut fleet, &format!("c{number:03}"), "shop", query, &keys);
    }
    fleet.pass_until(1_000 * (DUE + 8 * 60));
    let problems = fleet.get("/v1/summary")["standing_problems"].clone();
    for problem in problems.as_array().into_iter().flatten() {
        assert_eq!(text(&problem["kind"]), "receiver_unreachable");
        assert!(problem.to_string().contains("n2 cannot connect to http://shop"), "{problem}");
    }
    if has_failover {
        let leader = fleet.world.leader().unwrap();
        fleet.world.fault(Fault::Agent(leader, 10 * SECOND));
    }
    fleet.pass_until(1_000 * (DUE + 75 * 60));
    let mut events = Vec::new();
    for message in messages(&mut fleet).iter().filter(|it| it.event().starts_with("problem")) {
        events.push((message.event().to_owned(), (message.at as u64 / 1_000 - DUE) / 60));
    }
    events
}

#[test]
fn a_node_that_others_get_past_is_a_problem_until_it_gets_through_or_calls_no_more() {
    for (query, minutes, has_failover, ends_within) in [
        ("ms=1&dropped=2&mended=660", 14, false, Some(10..=13)),
        ("ms=1&rejected=2&mended=660", 14, true, Some(10..=13)),
        ("ms=1&dropped=2", 9, false, Some(66..=71)),
        ("ms=1&dropped=2", 4, false, None),
        ("ms=1&rejected=123&mended=480", 9, false, None),
    ] {
        let events = problem_events(query, minutes, has_failover);
        let Some(ends_within) = ends_within else {
            assert_eq!(events, [], "{query}");
            continue;
        };
        let [(first, began), (second, ended)] = &events[..] else { panic!("{query}: {events:?}") };
        assert_eq!([first, second], ["problem", "problem_recovery"], "{query}");
        assert!((5..=7).contains(began) && ends_within.contains(ended), "{query}: {events:?}");
    }
}

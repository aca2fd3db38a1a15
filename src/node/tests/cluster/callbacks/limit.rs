//! The setting `max-callbacks`.

use serde_json::{Value, json};

use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_http::Method;

use super::super::fleet::items;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::{DUE, add, add_many, calls, cluster, events, messages, schedule};
use crate::tests::receiver::Call;

const LIMIT: usize = 3;

fn most_open(calls: &[Call]) -> usize {
    let open_at = |new: &Call| calls.iter().filter(|call| call.is_open_at(new.at_ms)).count();
    calls.iter().map(open_at).max().unwrap_or(0)
}

#[test]
fn only_callbacks_are_limited_and_a_long_wait_raises_no_alarm() {
    let recurring = json!({"schedule": "0 1 0 * * *"});
    for (limit, keys, wanted) in
        [(LIMIT, json!({}), LIMIT), (1, json!({}), 1), (0, json!({}), 30), (LIMIT, recurring, 30)]
    {
        let mut fleet = cluster(1, 2, limit, 1);
        add_many(&mut fleet, 30, "shop", "ms=20000", &keys);
        fleet.pass_seconds(700);
        let calls = calls(&fleet, "shop");
        assert_eq!((calls.len(), most_open(&calls)), (30, wanted), "{limit} {keys}");
        assert!(limit != 1 || calls.is_sorted_by_key(|call| &call.target), "{calls:?}");
        let messages = messages(&mut fleet);
        assert!(messages.is_empty(), "{limit} {keys}: {messages:?}");
    }
}

#[test]
fn a_receiver_that_hangs_makes_its_own_calls_late_and_delays_no_others() {
    let mut fleet = cluster(1, 0, LIMIT, 1);
    add_many(&mut fleet, 30, "hung", "ms=30000&until=300", &json!({}));
    add(&mut fleet, "short", "hung", "ms=1", &json!({"lock_timeout": "45s"}));
    add(&mut fleet, "deleted", "hung", "ms=1", &json!({}));
    add(&mut fleet, "other", "hung:8080", "ms=1", &json!({}));
    fleet.pass_until(1_000 * (DUE + 2));
    assert_eq!(calls(&fleet, "hung:8080").len(), 1);
    let why = fleet.get("/v1/jobs/short/why").to_string();
    assert!(why.contains("waits for http://hung, which has reached max-callbacks = 3"), "{why}");
    assert_eq!(items(&fleet.get("/v1/executions?state=queued")).len(), 32 - LIMIT);
    assert_eq!(fleet.request(Method::Delete, "/v1/jobs/deleted", &Value::Null).0, 200);

    fleet.pass_seconds(700);
    assert_eq!(events(&mut fleet, "hung-029"), "late recovery");
    assert_eq!(events(&mut fleet, "deleted"), "");
    assert_eq!(events(&mut fleet, "short"), "missed");
    let why = fleet.get("/v1/jobs/short/why").to_string();
    assert!(why.contains("its lock_timeout passed while max-callbacks was reached"), "{why}");
    assert!(calls(&fleet, "hung/short").is_empty() && calls(&fleet, "hung/deleted").is_empty());
}

#[test]
fn retries_that_wait_for_their_time_take_no_slot() {
    let mut fleet = cluster(1, 0, LIMIT, 1);
    add_many(&mut fleet, LIMIT, "shop", "ms=10&until=999", &json!({"retry_backoff": "5m"}));
    add(&mut fleet, "good", "shop", "ms=10", &json!({"schedule": schedule(DUE + 5)}));
    fleet.pass_until(1_000 * (DUE + 6));
    assert_eq!(calls(&fleet, "shop/good").len(), 1);
}

#[test]
fn a_failed_call_keeps_its_slot_for_a_second() {
    for (status, least, most) in [(429, 27, 33), (500, 27, 33), (0, 27, 33), (200, 100, 100)] {
        let mut fleet = cluster(1, 0, LIMIT, 1);
        let query = format!("ms=10&until=999&status={status}");
        add_many(&mut fleet, 100, "shop", &query, &json!({"retry_backoff": "5m"}));
        fleet.pass_until(1_000 * (DUE + 10));
        let count = calls(&fleet, "shop").len();
        assert!((least..=most).contains(&count), "{status}: {count} calls in ten seconds");
    }
}

#[test]
fn a_free_slot_goes_to_the_path_that_holds_the_fewest() {
    let url = |target: &str| json!({"url": format!("http://shop/{target}")});
    let mut fleet = cluster(1, 0, LIMIT, 1);
    for number in 0..30 {
        // The query is no part of the path.
        let keys = json!({"executor_config": url(&format!("export?ms=5000&id={number}"))});
        add(&mut fleet, &format!("export-{number}"), "", "", &keys);
    }
    for number in 0..2 {
        let keys = json!({"executor_config": url("login?ms=10"), "schedule": schedule(DUE + 2)});
        add(&mut fleet, &format!("login-{number}"), "", "", &keys);
    }
    fleet.pass_seconds(120);
    let logins = calls(&fleet, "shop/login");
    assert_eq!(Vec::from_iter(logins.iter().map(|call| call.at_ms / 1_000)), [DUE + 5; 2]);
    let exports = calls(&fleet, "shop/export");
    assert_eq!(exports.len(), 30);
    // Calls that start together may arrive in any order.
    let rounds = Vec::from_iter(exports.chunks(LIMIT).map(|round| round.iter().map(|it| it.run)));
    for pair in rounds.windows(2) {
        assert!(pair[0].clone().max() < pair[1].clone().min(), "{exports:?}");
    }
}

#[test]
fn only_a_first_attempt_shares_a_connection_and_none_after_a_call_without_a_response() {
    for (status, keys, later_calls_share) in
        [(500, json!({}), true), (0, json!({}), false), (500, json!({"retries": 0}), false)]
    {
        let mut fleet = cluster(1, 0, 1, 1);
        let query = format!("ms=500&until={}&status={status}", DUE + 1);
        add_many(&mut fleet, 10, "shop", &query, &keys);
        fleet.pass_seconds(120);
        for call in &calls(&fleet, "shop")[1..] {
            let wanted = later_calls_share && call.run.attempt == 1;
            assert_eq!(call.is_shared, wanted, "{status} {keys}: {call:?}");
        }
    }
}

#[test]
fn a_single_node_keeps_its_queue_and_the_limit_through_a_restart() {
    for fault in [Fault::Agent(0, 5 * SECOND), Fault::Launcher(0, 20 * SECOND)] {
        let mut fleet = cluster(1, 0, LIMIT, 1);
        // Neither the start deadline nor a catch-up window covers the wait.
        add_many(&mut fleet, 60, "shop", "ms=5000", &json!({"catchup": "skip"}));
        fleet.pass_until(1_000 * (DUE + 42));
        let what = format!("{fault:?}");
        let repeated = if matches!(fault, Fault::Launcher(..)) { LIMIT } else { 0 };
        fleet.world.fault(fault);
        fleet.pass_seconds(200);
        let calls = calls(&fleet, "shop");
        assert_eq!((calls.len(), most_open(&calls)), (60 + repeated, LIMIT), "{what}");
        assert_eq!(fleet.get("/v1/jobs"), json!([]), "{what}");
    }
}

#[test]
fn the_calls_of_a_leader_that_never_returns_are_sent_by_other_nodes() {
    let mut fleet = cluster(3, 0, LIMIT, 1);
    add_many(&mut fleet, 30, "shop", "ms=5000", &json!({}));
    fleet.pass_until(1_000 * (DUE + 2));
    let leader = fleet.world.leader().unwrap();
    let open = fleet.world.machines[leader].launcher.calls.len();
    fleet.world.fault(Fault::Machine(leader, 100_000 * SECOND));
    fleet.pass_seconds(250);
    assert_eq!(calls(&fleet, "shop").len(), 30 + open);
    assert_eq!(fleet.get("/v1/jobs"), json!([]));
}

#[test]
fn each_callback_arrives_once_unless_its_host_dies_during_the_call() {
    for seed in Seeds::choose(env!("CARGO_PKG_NAME"), "CALLBACK", 12).iter() {
        check_faults(seed);
    }
}

fn check_faults(seed: u64) {
    const COUNT: usize = 80;
    let mut rng = Rng::new(seed);
    let mut fleet = cluster(3, 2, LIMIT, seed);
    add_many(&mut fleet, COUNT, "shop", "ms=5000", &json!({}));
    fleet.pass_until(1_000 * DUE);
    let mut interrupted = Vec::new();
    let mut faults = Vec::new();
    for _ in 0..3 {
        fleet.pass_until(fleet.now_ms() + rng.below(20_000));
        let any = rng.below(5) as usize;
        let at = if rng.chance(1, 2) { fleet.world.leader().unwrap_or(any) } else { any };
        let span = (1 + rng.below(20)) * SECOND;
        let fault = match rng.below(4) {
            0 => Fault::Agent(at, span),
            1 => Fault::Stop(at, span),
            2 => Fault::Part([at].into(), span),
            _ => Fault::Machine(at, span),
        };
        if let Fault::Machine(..) = fault {
            // The end of a call is on disk a moment after the response.
            let now = fleet.now_ms();
            let own = fleet.world.machines[at].launcher.calls.values();
            let open = own.filter(|call| call.at_ms + 6_000 > now);
            interrupted.extend(open.map(|call| call.target.clone()));
        }
        faults.push(format!("{fault:?} at {}", fleet.now_ms()));
        fleet.world.fault(fault);
        fleet.pass_seconds(30);
    }
    fleet.pass_seconds(120);
    let what = format!("CALLBACK_SEED={seed}: {faults:?}");
    for number in 0..COUNT {
        let target = format!("shop/shop-{number:03}");
        let own = calls(&fleet, &target);
        let repeats = interrupted.iter().filter(|it| **it == target).count();
        assert!((1..=1 + repeats).contains(&own.len()), "{what}: {target}: {own:?}");
        assert!(
            own.iter().all(|call| call.id.is_some() && call.id == own[0].id),
            "{what}: {own:?}"
        );
    }
    // The calls of a node that does not respond take no slot.
    assert!(most_open(&calls(&fleet, "shop")) <= 2 * LIMIT, "{what}");
    assert_eq!(fleet.get("/v1/jobs"), json!([]), "{what}");
}

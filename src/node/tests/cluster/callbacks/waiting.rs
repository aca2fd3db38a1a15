//! A callback or a retry that waits belongs to no node.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_http::Method;
use bellwether_job::NotificationKind;

use super::super::fleet::{Fleet, items, text};
use super::super::injected_faults::is_detection;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::super::releases::STAYS_CANCELLED;
use super::{
    DUE, FOR_GOOD, add, add_many, as_containers, calls, cluster, events, messages, prepared,
    schedule, shut_down,
};
use crate::Input;
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS};
use crate::tests::world::BEGIN;

fn time(second: u64) -> String {
    format_utc(Wall(BEGIN + 1_000 * second as i64))
}

fn runs_in(fleet: &mut Fleet, state: &str) -> usize {
    items(&fleet.get(&format!("/v1/executions?state={state}"))).len()
}

#[test]
fn the_waiting_calls_of_a_leader_that_goes_arrive_within_ten_seconds_of_their_turn() {
    for (count, is_clean) in [(30, true), (30, false), (5, true), (5, false)] {
        for seed in 0..3 {
            let what = format!("{count} calls, clean: {is_clean}, seed {seed}");
            let mut fleet = cluster(3, 0, 2, seed);
            add_many(&mut fleet, count, "shop", "ms=2000", &json!({"idempotent": false}));
            fleet.pass_until(1_000 * (DUE + 1));
            let leader = fleet.world.leader().unwrap();
            let open = fleet.world.machines[leader].launcher.calls.len();
            if is_clean {
                shut_down(&mut fleet, leader, FOR_GOOD);
            } else {
                fleet.world.fault(Fault::Machine(leader, FOR_GOOD));
            }
            fleet.pass_seconds(300);
            let calls = calls(&fleet, "shop");
            let targets = BTreeSet::from_iter(calls.iter().map(|call| &call.target));
            assert_eq!((calls.len(), targets.len()), (count, count), "{what}");
            let longest = calls.windows(2).map(|pair| pair[1].at_ms - pair[0].at_ms).max();
            assert!(longest < Some(2_000 + 10_000), "{what}: a gap of {longest:?} ms");
            assert_eq!(runs_in(&mut fleet, "lost"), if is_clean { 0 } else { open }, "{what}");
        }
    }
}

#[test]
fn a_clean_shutdown_in_a_fast_burst_strands_no_call() {
    for seed in 0..12 {
        let mut fleet = cluster(3, 0, 8, seed);
        add_many(&mut fleet, 120, "shop", "ms=1", &json!({"idempotent": false}));
        fleet.pass_until(1_000 * DUE + 60 + 7 * seed);
        assert!((1..100).contains(&calls(&fleet, "shop").len()), "seed {seed}: it is a burst");
        let leader = fleet.world.leader().unwrap();
        shut_down(&mut fleet, (leader + seed as usize % 2) % 3, FOR_GOOD);
        fleet.pass_seconds(10);
        assert_eq!(calls(&fleet, "shop").len(), 120, "seed {seed}");
    }
}

#[test]
fn a_leader_whose_host_shuts_down_reports_its_open_calls_to_the_next_one() {
    for seed in 0..12 {
        let mut fleet = cluster(3, 0, 9, seed);
        add_many(&mut fleet, 9, "shop", "ms=2000", &json!({}));
        fleet.pass_until(1_000 * (DUE + 1));
        // Its calls end at different steps of the handover.
        let last = calls(&fleet, "shop")[8].at_ms + 2_000;
        fleet.pass_until(last - 2 * seed);
        let leader = fleet.world.leader().unwrap();
        fleet.world.machines[leader].agent_at = FOR_GOOD;
        fleet.world.input(leader, Input::Shutdown);
        fleet.pass_seconds(40);
        assert_eq!(fleet.get("/v1/busy"), json!([]), "seed {seed}");
    }
}

#[test]
fn only_a_fast_receiver_has_one_round_of_calls_released_ahead() {
    for (ms, wanted) in [(50, 8), (200, 4)] {
        let mut fleet = cluster(3, 0, 4, 1);
        add_many(&mut fleet, 60, "shop", &format!("ms={ms}"), &json!({}));
        fleet.pass_until(1_000 * DUE);
        let mut most = 0;
        for _ in 0..1_000 {
            fleet.pass_until(fleet.now_ms() + 5);
            let state = &fleet.world.watch.oracle.state;
            most = most.max(state.open_runs().filter(|(run, _)| !state.is_queued(*run)).count());
            let open = calls(&fleet, "shop").into_iter().filter(|it| it.is_open_at(fleet.now_ms()));
            assert!(open.count() <= 4, "{ms} ms");
        }
        assert_eq!((most, calls(&fleet, "shop").len()), (wanted, 60), "{ms} ms");
    }
}

#[test]
fn a_change_reaches_each_call_that_waits_even_if_it_is_released_ahead() {
    let changes = [
        (json!({"disabled": true}), 0),
        (json!({"executor_config": {"url": "http://mended/a?ms=1"}}), 8),
        (json!({"schedule": schedule(DUE + 500)}), 0),
    ];
    for (keys, mended) in changes {
        let mut fleet = cluster(3, 0, 4, 1);
        // The receiver is fast, until four calls hang.
        add_many(&mut fleet, 4, "shop", "ms=1", &json!({}));
        for number in 0..12 {
            add(&mut fleet, &format!("slow-{number:02}"), "shop", "ms=20000", &json!({}));
        }
        fleet.pass_until(1_000 * (DUE + 2));
        let state = &fleet.world.watch.oracle.state;
        assert_eq!(state.open_runs().filter(|(run, _)| !state.is_queued(*run)).count(), 8);
        for name in (0..12).map(|number| format!("slow-{number:02}")) {
            if calls(&fleet, &format!("shop/{name}")).is_empty() {
                let (_, job) = fleet.request(Method::Patch, &format!("/v1/jobs/{name}"), &keys);
                assert_eq!(job["stage"], "waiting", "{keys}: {job}");
                let warnings = job["warnings"].to_string();
                assert!(!warnings.contains("unchanged") && !warnings.contains("never"), "{job}");
            }
        }
        fleet.pass_seconds(100);
        let counts = ["shop/slow", "mended"].map(|start| calls(&fleet, start).len());
        assert_eq!(counts, [4, mended], "{keys}");
    }
}

#[test]
fn a_call_that_is_deleted_while_it_waits_can_be_posted_again() {
    let mut fleet = cluster(1, 0, 1, 1);
    add(&mut fleet, "first", "shop", "ms=5000", &json!({}));
    add(&mut fleet, "second", "shop", "ms=1", &json!({}));
    fleet.pass_until(1_000 * (DUE + 2));
    for name in ["first", "second"] {
        assert_eq!(fleet.request(Method::Delete, &format!("/v1/jobs/{name}"), &Value::Null).0, 200);
        add(&mut fleet, name, "mended", "ms=1", &json!({}));
    }
    fleet.pass_seconds(100);
    let targets = ["shop/first", "shop/second", "mended/first", "mended/second"];
    assert_eq!(targets.map(|start| calls(&fleet, start).len()), [1, 0, 0, 1]);
    assert_eq!(events(&mut fleet, "second"), "");
}

#[test]
fn new_workers_take_what_waited_for_the_former_ones() {
    for departure in [Fault::Stop, Fault::Leave, Fault::Machine] {
        let mut fleet = prepared(1, 4, 2, 1, &as_containers);
        let keys = json!({"idempotent": false, "catchup": "skip", "retry_backoff": "30s"});
        add_many(&mut fleet, 5, "down", &format!("ms=10&until={}", DUE + 10), &keys);
        // Its receiver is busy until the workers are gone.
        for name in ["slow-1", "slow-2"] {
            add(&mut fleet, name, "shop", "ms=8000", &keys);
        }
        add_many(&mut fleet, 20, "shop", "ms=100", &keys);
        fleet.pass_until(1_000 * (DUE + 5));
        for at in [1, 2] {
            fleet.world.fault(departure(at, FOR_GOOD));
        }
        fleet.pass_seconds(2);
        fleet.world.fault(Fault::Stop(0, 5 * SECOND));
        // The former workers are removed meanwhile.
        fleet.pass_seconds(600);
        let what = format!("{:?}", departure(1, 0));
        let why = fleet.get("/v1/jobs/down-000/why").to_string();
        assert!(why.contains("its node was removed, so it waits for any node"), "{what}: {why}");
        assert_eq!(events(&mut fleet, "down-000"), "late", "{what}");
        for at in [3, 4] {
            fleet.world.machines[at].agent_at = fleet.world.t;
        }
        fleet.pass_seconds(20);
        let statuses = Vec::from_iter(calls(&fleet, "down").iter().map(|call| call.status));
        assert_eq!(statuses, [[500; 5], [200; 5]].concat(), "{what}");
        assert_eq!(calls(&fleet, "shop/shop").len(), 20, "{what}");
        assert_eq!(events(&mut fleet, "down-000"), "late recovery", "{what}");
    }
}

#[test]
fn without_a_node_a_call_is_missed_and_never_lost() {
    for (keys, least, most) in [
        (json!({"lock_timeout": "10m"}), 600, 630),
        // Other jobs need the lock, or this node.
        (json!({"lock_timeout": "10m", "lock": "one"}), 30, 70),
        (json!({"lock_timeout": "10m", "run_on": "all"}), 30, 70),
    ] {
        let mut fleet = prepared(1, 1, 1, 1, &|machines| machines[0].work = false);
        let mut keys = keys;
        keys["retry_backoff"] = "20s".into();
        keys["catchup"] = "skip".into();
        add(&mut fleet, "a", "shop", "ms=10&until=999", &keys);
        fleet.pass_until(1_000 * (DUE + 5));
        fleet.world.fault(Fault::Machine(1, FOR_GOOD));
        fleet.pass_until(1_000 * (DUE + least));
        assert_eq!(runs_in(&mut fleet, "claimed"), 1, "{keys}");
        fleet.pass_until(1_000 * (DUE + most));
        assert_eq!([runs_in(&mut fleet, "missed"), runs_in(&mut fleet, "lost")], [1, 0], "{keys}");
    }
}

#[test]
fn nothing_advises_to_give_up_a_call_that_waits_for_any_node() {
    let mut fleet = prepared(1, 1, 1, 1, &|machines| machines[0].work = false);
    add(&mut fleet, "a", "shop", "ms=10&until=999", &json!({"retry_backoff": "20s"}));
    fleet.pass_until(1_000 * (DUE + 5));
    fleet.world.fault(Fault::Machine(1, FOR_GOOD));
    fleet.pass_seconds(60);
    let why = fleet.get("/v1/jobs/a/why").to_string();
    assert!(why.contains("its node does not respond, so it waits for any node"), "{why}");
    assert!(!why.contains("--forget"), "{why}");
    let (_, removal) = fleet.request(Method::Delete, "/v1/members/n2?dry-run=effect", &Value::Null);
    assert!(removal.to_string().contains("1 queued run will wait for another node"), "{removal}");
}

#[test]
fn a_retry_that_is_killed_counts_as_no_failure_of_its_node() {
    let mut fleet = cluster(3, 0, 1, 1);
    add(&mut fleet, "a", "shop", "ms=10&until=999", &json!({"retry_backoff": "5m"}));
    fleet.pass_until(1_000 * (DUE + 5));
    let retry = fleet.get("/v1/jobs/a/executions?state=claimed")[0]["id"].clone();
    fleet.post(&format!("/v1/jobs/a/executions/{}/kill", text(&retry)), &Value::Null);
    let state = &fleet.get("/v1/jobs/a?fields=states")["states"][0];
    assert_eq!((text(&state["state"]), &state["nodes_in_all"]), ("failing", &Value::Null));
}

#[test]
fn a_rerun_of_a_job_replaces_only_its_newest_waiting_retry() {
    let mut fleet = with_waiting_retry(&json!({"schedule": "0,2,4 1 0 * * *"}));
    let undone = &fleet.get("/v1/jobs/a/rerun")["undone"];
    let [due] = items(&undone["due_times"]) else { panic!("{undone}") };
    assert_eq!((text(&due["scheduled_for"]), &undone["open"]), (&*time(DUE + 4), &json!(2)));
}

#[test]
fn a_call_that_is_rerun_in_a_pause_becomes_late_in_time() {
    let mut fleet = with_waiting_retry(&json!({}));
    for path in ["/v1/pause", "/v1/jobs/a/rerun?force", "/v1/unpause"] {
        fleet.post(path, &Value::Null);
        fleet.pass_seconds(2);
    }
    fleet.pass_until(1_000 * (DUE + 100));
    assert_eq!(events(&mut fleet, "a"), "late");
}

#[test]
fn a_broken_host_gets_no_second_attempt() {
    for retries in [1, 0] {
        let mut fleet = cluster(3, 0, 3, 1);
        add_many(&mut fleet, 15, "shop", "ms=10&broken=2", &json!({"retries": retries}));
        fleet.pass_seconds(120);
        let failed = calls(&fleet, "shop").iter().filter(|call| call.status == 500).count();
        assert!(failed > 0, "the broken host gets calls");
        let left = items(&fleet.get("/v1/jobs")).to_vec();
        assert_eq!(left.len(), if retries == 0 { failed } else { 0 });
        for job in left {
            fleet.post(&format!("/v1/jobs/{}/rerun", text(&job["name"])), &Value::Null);
        }
        fleet.pass_seconds(20);
        assert_eq!(calls(&fleet, "shop").len(), 15 + failed, "{retries} retries");
        assert_eq!(fleet.get("/v1/jobs"), json!([]), "{retries} retries");
    }
}

#[test]
fn only_an_idempotent_command_for_any_node_is_retried_and_rerun_elsewhere() {
    for (keys, moves) in [
        (json!({"idempotent": true, "run_on": "any"}), true),
        (json!({"idempotent": false, "run_on": "any"}), false),
        (json!({"idempotent": true, "run_on": "all", "tags": {"node": "n2"}}), false),
    ] {
        let mut fleet = cluster(3, 0, 0, 1);
        let env = json!({EDITION: "1", FAILS_PERCENT: "100", LASTS_MIN_MS: "9", LASTS_MAX_MS: "9"});
        let mut job = json!({
            "name": "a", "schedule": schedule(DUE), "command": "work", "retries": 2, "env": env,
        });
        job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
        fleet.post("/v1/jobs", &job);
        fleet.pass_seconds(DUE + 30);
        fleet.post(&format!("/v1/jobs/a/rerun?at={}", time(DUE)), &Value::Null);
        fleet.pass_seconds(30);
        let runs = fleet.get("/v1/jobs/a/executions?_sort=started_at&_order=ASC");
        let nodes = Vec::from_iter(items(&runs).iter().map(|run| text(&run["node_name"])));
        assert_eq!(nodes.len(), 6, "{keys}");
        assert!(nodes.windows(2).all(|pair| (pair[0] != pair[1]) == moves), "{keys}: {nodes:?}");
        let tried = BTreeSet::from_iter(&nodes[..3]).len();
        assert_eq!(tried, if moves { 3 } else { 1 }, "{keys}: {nodes:?}");
    }
}

#[test]
fn a_call_that_is_deleted_while_its_worker_is_stopped_is_never_sent() {
    let mut fleet = prepared(1, 1, 1, 1, &|machines| machines[0].work = false);
    add_many(&mut fleet, 3, "shop", "ms=3000", &json!({}));
    fleet.pass_until(1_000 * (DUE + 1));
    fleet.world.fault(Fault::Stop(1, 10 * SECOND));
    fleet.pass_seconds(5);
    assert_eq!(fleet.request(Method::Delete, "/v1/jobs/shop-001", &Value::Null).0, 200);
    fleet.pass_seconds(60);
    let targets = Vec::from_iter(calls(&fleet, "shop").into_iter().map(|call| call.target));
    assert_eq!(targets, ["shop/shop-000", "shop/shop-002"]);
    assert!(messages(&mut fleet).is_empty());
}

#[test]
fn only_a_deletion_without_kill_reports_the_failure_before_a_waiting_retry() {
    for (is_ephemeral, query, wanted) in
        [(false, "", "failure"), (false, "?kill", ""), (true, "", ""), (true, "?kill", "")]
    {
        let mut fleet = with_waiting_retry(&json!({"ephemeral": is_ephemeral}));
        fleet.request(Method::Delete, &format!("/v1/jobs/a{query}"), &Value::Null);
        fleet.pass_seconds(400);
        assert_eq!(calls(&fleet, "shop").len(), 1);
        let events = events(&mut fleet, "a");
        assert_eq!(events.split(' ').next(), Some(wanted), "{is_ephemeral} {query}: {events}");
    }
}

/// A node on which the first attempt of `a` has failed, and the second waits for five minutes.
fn with_waiting_retry(keys: &Value) -> Fleet {
    let mut fleet = cluster(1, 0, 1, 1);
    let mut keys = keys.clone();
    keys["retry_backoff"] = "5m".into();
    add(&mut fleet, "a", "shop", "ms=10&until=9999", &keys);
    fleet.pass_until(1_000 * (DUE + 5));
    fleet
}

#[test]
fn a_rerun_sends_a_waiting_retry_now_with_its_id_and_the_correction() {
    let rows = [json!({}), json!({"run_on": "all"}), json!({"concurrency": "forbid", "lock": "l"})];
    for keys in rows {
        for way in ["job", "at", "retry", "failed run", "callback"] {
            let what = format!("{keys} by {way}");
            let mut fleet = with_waiting_retry(&keys);
            let url = json!({"executor_config": {"url": "http://shop/right?ms=10"}});
            let (_, job) = fleet.request(Method::Patch, "/v1/jobs/a", &url);
            let mut warnings = job["warnings"].as_array().into_iter().flatten();
            assert!(warnings.all(|it| text(it).starts_with("retries: ")), "{what}: {job}");
            let since = fleet.get(&format!("/v1/jobs/a/rerun?since={}", time(0)));
            assert_eq!(since["due_times"], json!([]), "{what}");
            let id_of = |fleet: &mut Fleet, state: &str| {
                fleet.get(&format!("/v1/jobs/a/executions?state={state}"))[0]["id"].clone()
            };
            let run = match way {
                "job" => {
                    fleet.get("/v1/jobs/a/rerun")["undone"]["due_times"][0]["execution_id"].clone()
                }
                "retry" => id_of(&mut fleet, "claimed"),
                _ => id_of(&mut fleet, "failed"),
            };
            let path = match way {
                "at" => format!("/v1/jobs/a/rerun?at={}", time(DUE)),
                "callback" => "/v1/jobs/a/rerun".to_owned(),
                _ => format!("/v1/jobs/a/executions/{}/rerun", text(&run)),
            };
            fleet.post(&path, &Value::Null);
            fleet.pass_seconds(600);
            let [first, second] = &calls(&fleet, "shop")[..] else { panic!("{what}") };
            assert_eq!((&*second.target, &second.id), ("shop/right", &first.id), "{what}");
            assert!(second.at_ms < 1_000 * (DUE + 7), "{what}");
            assert_eq!(fleet.get("/v1/jobs"), json!([]), "{what}");
            assert_eq!(events(&mut fleet, "a"), "", "{what}");
        }
    }
}

#[test]
fn a_rerun_in_the_place_of_a_retry_has_fresh_retries_and_reports_their_failure() {
    let mut fleet = with_waiting_retry(&json!({"retries": 1}));
    for _ in 0..2 {
        fleet.post("/v1/jobs/a/rerun", &Value::Null);
        fleet.pass_seconds(5);
    }
    assert_eq!(events(&mut fleet, "a"), "");
    let replaced = &fleet.get("/v1/jobs/a/executions?state=skipped")[0];
    let reason = "the response has the status 500, not 200-299; its retry did not start: a rerun \
                  has taken its place";
    assert_eq!(replaced["reason"], reason);
    fleet.pass_seconds(400);
    let calls = calls(&fleet, "shop");
    assert_eq!(Vec::from_iter(calls.iter().map(|call| call.run.attempt)), [1, 1, 1, 2]);
    assert!(calls.iter().all(|call| call.id == calls[0].id), "{calls:?}");
    assert_eq!(events(&mut fleet, "a"), "late failure");
}

#[test]
fn a_recipient_of_each_run_gets_no_failure_for_a_replaced_retry() {
    let mut fleet = cluster(1, 0, 1, 1);
    let on = [NotificationKind::Start, NotificationKind::Success, NotificationKind::Failure];
    let rule = &mut fleet.world.notifications.rules[0];
    rule.on = on.into();
    rule.each_run = true;
    fleet.world.fault(Fault::Agent(0, SECOND));
    let query = format!("ms=10&until={}", DUE + 1);
    add(&mut fleet, "a", "shop", &query, &json!({"retry_backoff": "5m", "ephemeral": false}));
    fleet.pass_until(1_000 * (DUE + 30));
    fleet.post("/v1/jobs/a/rerun", &Value::Null);
    assert_eq!(events(&mut fleet, "a"), "start start success");
}

#[test]
fn no_retry_of_a_callback_starts_after_its_expiry() {
    let expires = DUE + 20;
    for (what, backoff, blocker_ms, restarts) in
        [("backoff", "40s", 10, false), ("slot", "5s", 40_000, false), ("restart", "40s", 10, true)]
    {
        let mut fleet = cluster(1, 0, 1, 1);
        let keys = json!({"expires_at": time(expires), "retry_backoff": backoff});
        add(&mut fleet, "a", "shop", &format!("ms=10&until={}", DUE + 1), &keys);
        let keys = json!({"schedule": schedule(DUE + 2), "timeout": "1m"});
        add(&mut fleet, "blocker", "shop", &format!("ms={blocker_ms}"), &keys);
        // A first attempt waits for its slot, however long that takes.
        let keys = json!({"schedule": schedule(DUE + 3), "expires_at": time(DUE + 3)});
        add(&mut fleet, "first", "shop", "ms=10", &keys);
        fleet.pass_until(1_000 * (DUE + 10));
        if restarts {
            fleet.world.fault(Fault::Agent(0, SECOND));
        }
        fleet.pass_until(1_000 * (expires + 1));
        let missed = &fleet.get("/v1/jobs/a/executions?state=missed")[0];
        assert!(text(&missed["reason"]).ends_with("its expires_at had passed"), "{what}: {missed}");
        fleet.pass_seconds(60);
        assert_eq!([calls(&fleet, "shop/a").len(), calls(&fleet, "shop/first").len()], [1, 1]);
        assert_eq!(events(&mut fleet, "a"), "failure", "{what}");
    }
}

#[test]
fn a_retry_that_its_node_has_missed_is_caught_up_only_before_the_expiry() {
    for (expires, wanted) in [(DUE + 100, 1), (DUE + 1_000, 2)] {
        let mut fleet = prepared(1, 1, 1, 1, &|machines| machines[0].work = false);
        let keys = json!({"run_on": "all", "retry_backoff": "20s", "expires_at": time(expires)});
        add(&mut fleet, "a", "shop", &format!("ms=10&until={}", DUE + 1), &keys);
        fleet.pass_until(1_000 * (DUE + 5));
        fleet.world.fault(Fault::Stop(1, 150 * SECOND));
        fleet.pass_seconds(300);
        assert_eq!(calls(&fleet, "shop").len(), wanted, "{expires}");
    }
}

#[test]
fn reruns_and_recurring_jobs_are_retried_after_the_expiry() {
    let query = format!("ms=10&until={}", DUE + 60);
    let mut fleet = cluster(1, 0, 1, 1);
    let mut keys = json!({"expires_at": time(DUE + 1), "retry_backoff": "40s"});
    add(&mut fleet, "a", "shop", &query, &keys);
    keys["schedule"] = "0 1 0 * * *".into();
    add(&mut fleet, "recurring", "shop", &query, &keys);
    fleet.pass_until(1_000 * (DUE + 30));
    fleet.post("/v1/jobs/a/rerun", &Value::Null);
    fleet.pass_seconds(200);
    for target in ["shop/a", "shop/recurring"] {
        let statuses = Vec::from_iter(calls(&fleet, target).iter().map(|call| call.status));
        assert_eq!(statuses, [500, 500, 200], "{target}");
    }
}

/// The worker loses its power just before the call is released, so the order never arrives.
fn delete_a_call_whose_order_was_lost() {
    let mut fleet = prepared(1, 1, 0, 1, &|machines| machines[0].work = false);
    add_many(&mut fleet, 2, "shop", "ms=10", &json!({}));
    fleet.pass_until(1_000 * DUE - 100);
    fleet.world.fault(Fault::Machine(1, 10 * SECOND));
    fleet.pass_seconds(3);
    assert_eq!(fleet.request(Method::Delete, "/v1/jobs/shop-000", &Value::Null).0, 200);
    fleet.pass_seconds(60);
    let targets = Vec::from_iter(calls(&fleet, "shop").into_iter().map(|call| call.target));
    assert_eq!(targets, ["shop/shop-001"]);
}

#[test]
fn a_released_call_is_not_ordered_again_after_its_deletion() {
    delete_a_call_whose_order_was_lost();
    let _injection = Injection::new(Some(InjectedFault::DeletedCallIsOrdered));
    let failure = std::panic::catch_unwind(delete_a_call_whose_order_was_lost).err();
    assert!(is_detection(failure, STAYS_CANCELLED));
}

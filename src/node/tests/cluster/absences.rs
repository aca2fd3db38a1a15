//! Simulations of planned reboots and of transient workers, with the default deadlines.
//!
//! They are judged by the processes that the launchers have started, and by the notifications.
//! `ABSENCE_SEEDS=n` generates n nights, from `ABSENCE_FROM` on.

use std::panic::catch_unwind;
use std::time::Duration;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_http::Method;
use bellwether_job::NotificationKind::{Failure, Missed, Recovery};
use bellwether_job::NotificationRule;
use bellwether_notification::LeaderContact;
use bellwether_scheduler::store::{FinalState, Record, Subject};

use super::conditions::{add, read, request};
use super::files::reload;
use super::health::told;
use super::injected_faults::is_detection;
use super::machine::{NEVER, SECOND};
use super::plan::{Fault, Plan};
use super::quiet::{decided, events};
use super::world::{Crew, World};
use crate::tests::disk::decode;
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS, Witness};
use crate::tests::world::BEGIN;

const SEEDS: u64 = 12;
const IS_QUIET: &str = "nobody is woken";
const RUNS_ONCE: &str = "each daily job runs once";
const IS_REPORTED: &str = "what outlasts its grace is reported";

/// A cluster that has run for ten seconds.
fn cluster(voters: usize, workers: usize, prepare: impl Fn(&mut World)) -> World {
    let crew = Crew { voters, spares: 0, workers };
    let mut world = World::of(crew, Plan::calm(0), Rng::new(1)).without_clients();
    let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
    world.notifications.rules = vec![rule];
    for machine in &mut world.machines {
        machine.running_max = 100;
        machine.launcher.quick = true;
        machine.launcher.fails = Some(false);
    }
    prepare(&mut world);
    world.pass(10 * SECOND);
    world
}

fn with_one_worker() -> World {
    cluster(1, 1, |_| {})
}

/// Adds a job with these `keys`, whose processes leave a witness.
fn add_job(world: &mut World, name: &str, mut keys: Value) {
    let fails = if keys["retries"].is_null() { "0" } else { "100" };
    keys["env"] =
        json!({ EDITION: "1", FAILS_PERCENT: fails, LASTS_MIN_MS: "50", LASTS_MAX_MS: "300" });
    add(world, name, keys);
}

/// The schedule of a daily job that is due at this `second` of the simulation.
fn daily(second: u64) -> String {
    format!("{} {} 0 * * *", second % 60, second / 60)
}

fn once(second: u64) -> String {
    format!("@at 2026-06-01T00:{:02}:{:02}Z", second / 60, second % 60)
}

fn pass_until(world: &mut World, second: u64) {
    world.pass((second * SECOND).saturating_sub(world.t));
}

fn drain(world: &mut World, at: usize, time: &str) {
    let path = format!("/v1/members/n{}/drain", at + 1);
    assert_eq!(request(world, Method::Post, &path, &json!({ "for": time })), 200);
}

/// All processes, in the order of their starts.
fn processes(world: &World) -> Vec<&Witness> {
    let mut all =
        Vec::from_iter(world.machines.iter().flat_map(|it| it.launcher.witnesses.values()));
    all.sort_by_key(|witness| witness.started);
    all
}

fn nodes_of(world: &World, job: &str) -> Vec<String> {
    let own = processes(world).into_iter().filter(|witness| witness.job == job);
    let mut nodes = Vec::from_iter(own.map(|witness| witness.node.clone()));
    nodes.sort_unstable();
    nodes
}

/// Adds frequent jobs, and daily ones that are due within `seconds`. Returns the daily ones, each
/// with the number of its runs.
fn add_random_jobs(world: &mut World, rng: &mut Rng, seconds: u64) -> Vec<(String, usize)> {
    let nodes = world.machines.len();
    let mut wanted = Vec::new();
    for number in 0..9 {
        let name = format!("j{number}");
        let node = format!("n{}", 1 + rng.below(nodes as u64));
        let (mut keys, runs) = match rng.below(4) {
            0 => (json!({ "run_on": "any" }), 1),
            1 => (json!({ "run_on": "any", "tags": { "node": node } }), 1),
            2 => (json!({ "tags": { "node": node } }), 1),
            _ => (json!({ "run_on": "all" }), nodes),
        };
        keys["concurrency"] = json!(["allow", "forbid", "queue"][rng.below(3) as usize]);
        let is_daily = number > 2;
        keys["schedule"] = json!(daily(60 + rng.below(seconds)));
        if !is_daily {
            keys["schedule"] = json!(["*/20 * * * * *", "* * * * *", "*/5 * * * *"][number]);
        } else if rng.chance(1, 4) {
            keys["lock"] = json!("db");
        }
        add_job(world, &name, keys);
        if rng.chance(1, 3) {
            let child = format!("{name}-child");
            let (run_on, runs) = if rng.chance(1, 2) { ("parent", runs) } else { ("any", 1) };
            add_job(world, &child, json!({ "parent_job": name, "run_on": run_on }));
            wanted.extend(is_daily.then_some((child, runs)));
        }
        wanted.extend(is_daily.then_some((name, runs)));
    }
    wanted
}

/// Each node reboots in turn, after an upgrade of its package or a timed drain, or without either.
fn rolling_reboot(seed: u64) {
    let mut rng = Rng::new(seed);
    let (voters, workers) = [(1, 2), (3, 3), (1, 0), (1, 1)][seed as usize % 4];
    let mut world = cluster(voters, workers, |_| {});
    let nodes = voters + workers;
    let wanted = add_random_jobs(&mut world, &mut rng, 120 * nodes as u64);
    pass_until(&mut world, 50);
    for at in 0..nodes {
        let preparation = rng.below(4);
        match preparation {
            0 => world.fault(Fault::Stop(at, 3 * SECOND)),
            1 => drain(&mut world, at, "130s"),
            2 => drain(&mut world, at, "1h"),
            _ => {}
        }
        world.pass(8 * SECOND + rng.below(5 * SECOND));
        while world.machines[at].launcher.has_processes() {
            world.pass(SECOND / 10);
        }
        let away = [100, 100, 45, 200][rng.below(4) as usize] * SECOND;
        world.fault(Fault::Stop(at, away));
        world.pass(away + 8 * SECOND);
        if preparation == 2 {
            let path = format!("/v1/members/n{}/undrain", at + 1);
            assert_eq!(request(&mut world, Method::Post, &path, &Value::Null), 200);
        }
    }
    world.pass(680 * SECOND);
    for (name, runs) in wanted {
        let mut nodes = nodes_of(&world, &name);
        assert_eq!(nodes.len(), runs, "seed {seed}: {RUNS_ONCE}: {name} on {nodes:?}");
        nodes.dedup();
        assert_eq!(nodes.len(), runs, "seed {seed}: {RUNS_ONCE}: {name} on {nodes:?}");
    }
    assert_eq!(decided(&world), [], "seed {seed}: {IS_QUIET}");
}

#[test]
fn a_rolling_reboot_wakes_nobody_and_loses_no_daily_run() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "ABSENCE", SEEDS);
    let failed =
        Vec::from_iter(seeds.iter().filter(|&seed| catch_unwind(|| rolling_reboot(seed)).is_err()));
    assert!(failed.is_empty(), "the seeds {failed:?} fail");
}

/// One incident has both misses, and lasts longer than the grace of the first absence.
#[test]
fn two_absences_in_a_row_wake_nobody() {
    for order in [[0, 1], [1, 0]] {
        let mut world = with_one_worker();
        let keys = json!({
            "schedule": "0 1,5,12 0 * * *", "catchup": "skip", "run_on": "any",
            "tags": { "node": "n2" },
        });
        add_job(&mut world, "a", keys);
        for (second, at) in [20, 240].into_iter().zip(order) {
            pass_until(&mut world, second);
            world.fault(Fault::Stop(at, 200 * SECOND));
        }
        pass_until(&mut world, 700);
        assert_eq!(lists_with(&mut world, "a"), ["silenced"], "{order:?}");
        pass_until(&mut world, 900);
        assert_eq!(nodes_of(&world, "a"), ["n2"], "{order:?}");
        assert_eq!(decided(&world), [], "{IS_QUIET}: {order:?}");
    }
}

/// The run that is due at second 40 still has its place at second 60: it has just started, or its
/// node is still away.
#[test]
fn a_parent_that_waits_for_its_node_wakes_nobody() {
    for away in [28, 38] {
        let mut world = with_one_worker();
        let env =
            json!({ EDITION: "1", FAILS_PERCENT: "0", LASTS_MIN_MS: "3000", LASTS_MAX_MS: "3000" });
        let keys = json!({
            "schedule": "*/20 * * * * *", "run_on": "all", "concurrency": "forbid", "env": env,
        });
        add(&mut world, "a", keys);
        add_job(&mut world, "b", json!({ "parent_job": "a", "run_on": "any" }));
        pass_until(&mut world, 30);
        world.fault(Fault::Stop(1, away * SECOND));
        pass_until(&mut world, 120);
        let child = world.watch.oracle.state.job_named("b").expect("it exists");
        assert_eq!(child.counts().missed_count, 1, "{away}");
        assert_eq!(decided(&world), [], "{IS_QUIET}: {away}");
    }
}

#[test]
fn a_worker_that_stays_away_is_reported_when_its_grace_is_over() {
    let stop = |seconds| Fault::Stop(1, seconds * SECOND);
    let in_a_loop = Vec::from_iter((0..9).map(|turn| (20 + turn * 110, stop(100))));
    for (faults, of_node) in [
        (vec![(20, Fault::Agent(1, 9_000 * SECOND))], 80),
        (vec![(20, stop(9_000))], 620),
        (vec![(20, stop(5)), (500, stop(9_000))], 1_095),
        (vec![(20, stop(5)), (100, Fault::Agent(1, 9_000 * SECOND))], 160),
        (vec![(20, stop(500)), (1_130, stop(9_000))], 1_730),
        (in_a_loop, 740),
    ] {
        let mut world = with_one_worker();
        for (second, fault) in faults {
            pass_until(&mut world, second);
            world.fault(fault);
        }
        pass_until(&mut world, of_node + 10);
        let subject = Subject::Node(world.machines[1].id).stored();
        let first = decided(&world).into_iter().find(|it| it.job == subject);
        let second = first.map(|it| (it.at.0 - BEGIN) as u64 / 1_000);
        assert!(
            second.is_some_and(|it| it.abs_diff(of_node) < 8),
            "{IS_REPORTED}: {second:?}, not {of_node}"
        );
    }
}

#[test]
fn a_miss_that_nothing_makes_up_for_is_reported_when_the_grace_is_over() {
    // The last server is back only after its grace, when it finds the miss.
    for (at, away, catchup, quiet_until) in [
        (1, 9_000, "latest", 615),
        (1, 200, "skip", 615),
        (0, 200, "skip", 615),
        (0, 700, "skip", 715),
    ] {
        let mut world = with_one_worker();
        add_job(
            &mut world,
            "a",
            json!({ "schedule": daily(30), "catchup": catchup, "tags": { "node": "n2" } }),
        );
        pass_until(&mut world, 20);
        world.fault(Fault::Stop(at, away * SECOND));
        pass_until(&mut world, quiet_until);
        assert_eq!(decided(&world), [], "{IS_QUIET}");
        if world.leader().is_some() {
            assert_eq!(lists_with(&mut world, "a"), ["silenced"], "{IS_QUIET}");
        }
        world.pass(40 * SECOND);
        assert_eq!(events(&world, "a"), [Missed], "{IS_REPORTED}: {at} {away}");
        assert_eq!(lists_with(&mut world, "a"), ["open"], "{IS_REPORTED}");
    }
}

/// The problems as `status` shows them.
fn triage(world: &mut World) -> Value {
    world.clients.keeps_bodies = true;
    let who = world.intent(0, (Method::Get, "/v1/summary"), "");
    world.pass(SECOND);
    let summary: Value = serde_json::from_str(&world.uploads.complete[&who]).expect("it is JSON");
    summary["triage"].clone()
}

/// The lists of `status` that have a row about `job`.
fn lists_with(world: &mut World, job: &str) -> Vec<&'static str> {
    let triage = triage(world);
    let rows = |list: &str| triage[list].as_array().expect("it is a list");
    let mut lists = vec!["open", "silenced"];
    lists.retain(|list| rows(list).iter().any(|row| row["job_name"] == job));
    lists
}

#[test]
fn during_an_expected_absence_only_a_failure_needs_attention() {
    let mut world = with_one_worker();
    let tags = json!({ "node": "n2" });
    add_job(&mut world, "bad", json!({ "schedule": "15 * * * * *", "retries": 0, "tags": tags }));
    for concurrency in ["allow", "forbid", "queue"] {
        let keys = json!({ "schedule": "*/20 * * * * *", "concurrency": concurrency });
        add_job(&mut world, concurrency, keys);
        let child = json!({ "parent_job": concurrency, "run_on": "any" });
        add_job(&mut world, &format!("after-{concurrency}"), child);
    }
    // The summary only counts some of these.
    for number in 0..110 {
        add_job(&mut world, &format!("j{number}"), json!({ "schedule": once(100), "tags": tags }));
    }
    pass_until(&mut world, 90);
    world.fault(Fault::Stop(1, 200 * SECOND));
    for second in (100..400).step_by(15) {
        pass_until(&mut world, second);
        let triage = triage(&mut world);
        assert_eq!(triage["verdict"], "1 problem needs attention", "{second}: {}", triage["open"]);
        assert_eq!((&triage["jobs"], &triage["open"][0]["name"]), (&json!(1), &json!("bad")));
    }
}

#[test]
fn a_run_on_too_few_nodes_is_reported_only_if_no_later_one_has_enough_within_the_grace() {
    for (schedule, wanted) in [("30 * * * * *".to_owned(), 0), (daily(30), 1)] {
        for is_drained in [false, true] {
            let mut world = with_one_worker();
            add_job(&mut world, "a", json!({ "schedule": schedule, "run_on": 2 }));
            if is_drained {
                drain(&mut world, 1, "200s");
            } else {
                world.fault(Fault::Stop(1, 200 * SECOND));
            }
            pass_until(&mut world, 150);
            assert_eq!(lists_with(&mut world, "a"), ["silenced"]);
            pass_until(&mut world, 600);
            assert_eq!(decided(&world), [], "{IS_QUIET}");
            pass_until(&mut world, 830);
            assert_eq!(decided(&world).len(), wanted, "{IS_REPORTED}: {schedule}");
        }
    }
}

#[test]
fn a_callback_that_is_due_in_a_pause_that_skips_is_caught_up_or_reported() {
    for (mut keys, runs, wanted) in [
        (json!({ "schedule": once(30), "ephemeral": true }), 1, &[][..]),
        (json!({ "schedule": once(30), "ephemeral": true, "catchup": "skip" }), 0, &[Missed]),
        (json!({ "schedule": daily(30), "ephemeral": true }), 0, &[]),
        (json!({ "schedule": once(30) }), 0, &[]),
    ] {
        let mut world = with_one_worker();
        keys["run_on"] = json!("any");
        add_job(&mut world, "a", keys.clone());
        assert_eq!(
            request(&mut world, Method::Post, "/v1/pause?skip", &json!({ "for": "5m" })),
            200
        );
        pass_until(&mut world, 300);
        assert_eq!(processes(&world).len(), 0, "{keys}");
        pass_until(&mut world, 500);
        assert_eq!(processes(&world).len(), runs, "{keys}");
        assert_eq!(Vec::from_iter(decided(&world).iter().map(|it| it.kind)), wanted, "{keys}");
        if runs == 0 {
            let (_, why) = read(&mut world, 0, "/v1/jobs/a/why?at=2026-06-01T00:00:30Z");
            assert!(why.to_string().contains("The cluster was paused"), "{why}");
        }
    }
}

#[test]
fn a_timed_drain_ends_by_itself_and_is_reported_only_if_it_holds_up_a_child() {
    for (has_child, wanted) in [(false, &[][..]), (true, &[Missed])] {
        let mut world = with_one_worker();
        add_job(&mut world, "a", json!({ "schedule": daily(30), "run_on": "all" }));
        if has_child {
            add_job(&mut world, "b", json!({ "parent_job": "a", "run_on": "any" }));
        }
        drain(&mut world, 1, "15m");
        pass_until(&mut world, 620);
        assert_eq!(processes(&world).len(), 1, "{RUNS_ONCE}");
        assert_eq!(events(&world, "a"), []);
        pass_until(&mut world, 930);
        assert_eq!(nodes_of(&world, "a"), ["n1", "n2"], "{RUNS_ONCE}");
        assert_eq!(nodes_of(&world, "b").len(), usize::from(has_child));
        assert_eq!(Vec::from_iter(decided(&world).iter().map(|it| it.kind)), wanted);
    }
}

#[test]
fn the_same_due_times_are_caught_up_whoever_was_away() {
    for (keys, back, wanted) in [
        (json!({ "catchup": "all" }), 275, "01:00 02:00 03:00 04:00"),
        (json!({ "catchup": "all", "catchup_max": 2 }), 275, "03:00 04:00"),
        (json!({ "catchup": "all", "catchup_window": "170s" }), 275, "02:00 03:00 04:00"),
        (json!({}), 275, "04:00"),
        (json!({ "catchup": "skip" }), 275, ""),
        (json!({ "schedule": "*/20 1 * * * *", "start_deadline": "60s" }), 105, "01:40"),
    ] {
        for (at, run_on) in [(0, "all"), (1, "all"), (1, "any")] {
            let mut world = with_one_worker();
            let mut job = json!({
                "schedule": "0 1-4 * * * *", "start_deadline": "20s", "run_on": run_on,
                "tags": { "node": "n2" },
            });
            job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
            add_job(&mut world, "a", job);
            pass_until(&mut world, 20);
            world.fault(Fault::Stop(at, (back - 20) * SECOND));
            pass_until(&mut world, 300);
            let times =
                Vec::from_iter(processes(&world).iter().map(|it| &it.scheduled_for[14..19]));
            assert_eq!(times.join(" "), wanted, "{keys} {at} {run_on}");
        }
    }
}

#[test]
fn jobs_that_share_a_lock_are_caught_up_in_the_order_of_their_due_times() {
    let mut world = with_one_worker();
    for (name, due) in [("archive", 50), ("compress", 40), ("export", 30)] {
        add_job(
            &mut world,
            name,
            json!({ "schedule": daily(due), "lock": "db", "tags": { "node": "n2" } }),
        );
    }
    world.fault(Fault::Stop(1, 200 * SECOND));
    pass_until(&mut world, 230);
    let order = Vec::from_iter(processes(&world).iter().map(|it| &*it.job));
    assert_eq!(order, ["export", "compress", "archive"]);
}

#[test]
fn a_missed_retry_is_caught_up_with_the_remaining_ones() {
    for run_on in ["all", "any"] {
        let mut world = with_one_worker();
        let keys = json!({
            "schedule": daily(20), "retries": 3, "retry_backoff": "20s", "run_on": run_on,
            "tags": { "node": "n2" },
        });
        add_job(&mut world, "a", keys);
        pass_until(&mut world, 25);
        world.fault(Fault::Stop(1, 130 * SECOND));
        pass_until(&mut world, 400);
        assert_eq!(nodes_of(&world, "a").len(), 4, "{run_on}");
        assert_eq!(events(&world, "a"), [Failure]);
    }
}

#[test]
fn a_new_schedule_cancels_the_catch_up() {
    for (before, after, open) in [(once(30), once(200), 0), (daily(30), daily(200), 1)] {
        let mut world = with_one_worker();
        add_job(&mut world, "a", json!({ "schedule": before, "tags": { "node": "n2" } }));
        world.fault(Fault::Stop(1, 130 * SECOND));
        pass_until(&mut world, 100);
        let edit = json!({ "schedule": after });
        assert_eq!(request(&mut world, Method::Patch, "/v1/jobs/a", &edit), 201);
        pass_until(&mut world, 195);
        assert_eq!(processes(&world).len(), 0);
        let job = world.watch.oracle.state.job_named("a").expect("it exists");
        assert_eq!(job.incidents().open().len(), open);
        let (_, why) = read(&mut world, 0, "/v1/jobs/a/why");
        assert_eq!(why.to_string().contains("bellwether rerun"), open == 1, "{why}");
        pass_until(&mut world, 205);
        assert_eq!(processes(&world).len(), 1);
        assert_eq!(decided(&world), [], "{IS_QUIET}");
    }
}

/// A server that runs no jobs, and transient workers, of which only the first `present` are up.
fn with_transient_workers(all: usize, present: usize) -> World {
    cluster(1, all, |world| {
        // That oracle does not know which runs the state waives.
        world.watch.is_passive = true;
        world.machines[0].work = false;
        for machine in &mut world.machines[1..] {
            machine.remove_after = Some(Duration::from_mins(2));
        }
        for machine in &mut world.machines[1 + present..] {
            machine.agent_at = NEVER;
        }
    })
}

const DEPARTURES: [fn(usize, u64) -> Fault; 3] = [Fault::Stop, Fault::Leave, Fault::Agent];
const FOR_GOOD: u64 = 100_000 * SECOND;

#[test]
fn transient_workers_are_replaced_without_a_message_and_hold_up_no_child() {
    let mut world = with_transient_workers(8, 2);
    for (name, concurrency) in [("a", "allow"), ("b", "forbid"), ("c", "queue")] {
        add_job(
            &mut world,
            name,
            json!({ "schedule": "*/30 1-4 * * * *", "run_on": "all", "concurrency": concurrency }),
        );
        add_job(
            &mut world,
            &format!("{name}-child"),
            json!({ "parent_job": name, "run_on": "any" }),
        );
    }
    let env =
        [EDITION, FAILS_PERCENT, LASTS_MIN_MS, LASTS_MAX_MS].map(|name| format!("|env.{name} = 0"));
    let file = format!("[own]|schedule = */30 * * * * *{}", env.concat());
    for at in 1..=6 {
        reload(&mut world, at, &[("own.conf", &file)]);
        pass_until(&mut world, 40 + 30 * at as u64);
        world.fault(DEPARTURES[at % 3](at, FOR_GOOD));
        world.machines[at + 2].agent_at = world.t;
    }
    pass_until(&mut world, 900);
    assert_eq!(decided(&world), [], "{IS_QUIET}");
    for name in ["a-child", "b-child", "c-child"] {
        let children = Vec::from_iter(processes(&world).into_iter().filter(|it| it.job == name));
        assert_eq!(children.len(), 8, "{name}");
        for child in children {
            let due = child.parent_scheduled_for.as_ref().expect("it has a parent");
            let due =
                60 * due[14..16].parse::<i64>().unwrap() + due[17..19].parse::<i64>().unwrap();
            assert!((child.started.0 - BEGIN) / 1_000 - due <= 62, "{child:?}");
        }
    }
    let state = &world.watch.oracle.state;
    assert_eq!((state.members().len(), state.jobs().len()), (3, 6));
    let entries = world.watch.committed.iter().map(decode);
    let deletions = entries.filter(|it| matches!(it.record, Record::JobDelete { .. }));
    assert_eq!(Vec::from_iter(deletions.map(|entry| entry.actor)), ["scheduler"; 6]);
    assert!(state.jobs().all(|job| job.incidents().open().is_empty()));
}

#[test]
fn what_is_due_while_the_last_worker_finishes_its_runs_outlasts_a_restart_of_the_server() {
    let mut world = with_transient_workers(2, 1);
    let worker = world.machines[1].node.as_mut().expect("it runs");
    worker.local.settings.stops_jobs = Some(Duration::from_mins(1));
    let env =
        json!({ EDITION: "1", FAILS_PERCENT: "0", LASTS_MIN_MS: "8000", LASTS_MAX_MS: "8000" });
    add(&mut world, "open", json!({ "schedule": once(20), "run_on": "any", "env": env }));
    add_job(&mut world, "next", json!({ "schedule": once(24), "run_on": "any" }));
    pass_until(&mut world, 22);
    world.fault(Fault::Stop(1, FOR_GOOD));
    pass_until(&mut world, 25);
    assert!(world.machines[1].node.is_some(), "the worker waits for its run");
    pass_until(&mut world, 32);
    world.fault(Fault::Stop(0, 5 * SECOND));
    world.machines[2].agent_at = 40 * SECOND;
    pass_until(&mut world, 400);
    assert_eq!([nodes_of(&world, "open"), nodes_of(&world, "next")], [["n2"], ["n3"]]);
    assert_eq!(decided(&world), [], "{IS_QUIET}");
}

#[test]
fn work_that_has_run_nowhere_is_caught_up_on_a_new_worker() {
    for depart in DEPARTURES {
        for (old, joins) in [(1, 50), (1, 110), (1, 200), (2, 50), (2, 200)] {
            let mut world = with_transient_workers(old + 1, old);
            for run_on in ["any", "all"] {
                add_job(&mut world, run_on, json!({ "schedule": once(30), "run_on": run_on }));
            }
            for at in 1..=old {
                world.fault(depart(at, FOR_GOOD));
            }
            world.machines[old + 1].agent_at = joins * SECOND;
            pass_until(&mut world, 220);
            for job in world.watch.oracle.state.jobs() {
                let case = format!("{}: {:?} {old} {joins}", job.name, depart(0, 0));
                assert_eq!(nodes_of(&world, &job.name), [format!("n{}", old + 2)], "{case}");
                assert_eq!(job.incidents().open(), [], "{case}");
            }
        }
    }
}

#[test]
fn work_that_has_run_nowhere_is_reported_if_no_worker_comes() {
    for depart in DEPARTURES {
        let mut world = with_transient_workers(2, 2);
        add_job(&mut world, "a", json!({ "schedule": "20 0,1 0 * * *", "run_on": "all" }));
        pass_until(&mut world, 30);
        for at in [1, 2] {
            world.fault(depart(at, FOR_GOOD));
        }
        pass_until(&mut world, 260);
        assert_eq!(world.watch.oracle.state.members().len(), 1);
        assert_eq!(events(&world, "a"), [Missed], "{:?}", depart(0, 0));
        let job = world.watch.oracle.state.job_named("a").expect("it exists");
        assert_eq!(job.incidents().open().len(), 1);
    }
}

#[test]
fn an_outage_of_the_server_removes_no_transient_worker() {
    for (depart, wanted) in [
        (DEPARTURES[0], LeaderContact::Stopped),
        (DEPARTURES[2], LeaderContact::Missing),
        (Fault::Pause, LeaderContact::Missing),
    ] {
        let mut world = with_transient_workers(2, 2);
        let worker = world.machines[1].node.as_mut().expect("it runs");
        worker.local.settings.values.notifies_no_leader = true;
        world.fault(depart(0, 300 * SECOND));
        world.pass(200 * SECOND);
        let contacts = [1, 2].map(|at| world.machines[at].node.as_ref().unwrap().leader_contact());
        assert_eq!(contacts, [wanted, LeaderContact::Unwatched]);
        world.fault(Fault::Agent(2, 160 * SECOND));
        world.pass(150 * SECOND);
        assert_eq!(world.watch.oracle.state.members().len(), 3);
    }
}

#[test]
fn the_last_voter_lacks_a_leader_and_only_those_that_stay_away_are_reported_afterwards() {
    for (survivor, second_away, wanted) in
        [(0, 200, &[][..]), (1, 200, &[]), (0, 300, &[Failure, Recovery])]
    {
        let mut world = cluster(3, 0, |_| {});
        let leader = world.leader().expect("there is a leader");
        let [survivor, first, second] = [0, 1, 2].map(|step| (leader + survivor + step) % 3);
        add_job(&mut world, "a", json!({ "schedule": daily(60), "run_on": "any" }));
        world.fault(Fault::Agent(first, 200 * SECOND));
        world.fault(Fault::Agent(second, second_away * SECOND));
        world.pass(30 * SECOND);
        let contact =
            |world: &World| world.machines[survivor].node.as_ref().unwrap().leader_contact();
        assert_eq!(contact(&world), LeaderContact::Missing);
        world.pass(300 * SECOND);
        assert_eq!(contact(&world), LeaderContact::Present);
        assert_eq!(nodes_of(&world, "a").len(), 1);
        assert_eq!(told(&world, second), wanted);
        assert_eq!(decided(&world).len(), wanted.len());
    }
}

#[test]
fn a_node_that_leaves_reports_the_ends_of_its_runs() {
    let mut world = with_one_worker();
    world.watch.is_passive = true;
    world.machines[1].launcher.lasts = Some(Duration::from_mins(15));
    add(&mut world, "a", json!({ "schedule": daily(15), "lock": "db", "tags": { "node": "n2" } }));
    pass_until(&mut world, 20);
    world.fault(Fault::Leave(1, FOR_GOOD));
    pass_until(&mut world, 40);
    let job = world.watch.oracle.state.job_named("a").expect("it exists");
    assert_eq!(job.due_times().next().and_then(|due| due.outcome()), Some(FinalState::Killed));
    assert!(world.machines[1].node.is_none());
}

#[test]
fn each_fault_of_absences_is_detected() {
    let tests: [(InjectedFault, fn(), &str); 4] = [
        (
            InjectedFault::EachStopRenewsGrace,
            a_worker_that_stays_away_is_reported_when_its_grace_is_over,
            IS_REPORTED,
        ),
        (
            InjectedFault::GraceNeverEnds,
            a_miss_that_nothing_makes_up_for_is_reported_when_the_grace_is_over,
            IS_REPORTED,
        ),
        (
            InjectedFault::TimedDrainIsWaived,
            a_timed_drain_ends_by_itself_and_is_reported_only_if_it_holds_up_a_child,
            RUNS_ONCE,
        ),
        (
            InjectedFault::TransientShareIsOwed,
            transient_workers_are_replaced_without_a_message_and_hold_up_no_child,
            IS_QUIET,
        ),
    ];
    for (fault, test, complaint) in tests {
        let _injection = Injection::new(Some(fault));
        assert!(is_detection(catch_unwind(test).err(), complaint), "{fault:?} is not caught");
    }
}

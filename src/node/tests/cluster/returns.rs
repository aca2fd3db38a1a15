//! Simulations of a worker that cannot work for three due times, and then returns.

use serde_json::{Value, json};

use bellwether_http::Method;
use bellwether_scheduler::store::FinalState;

use super::conditions::{TROUBLES, Trouble, WORKER, add, begin, end, request, with_two_workers};
use super::health::told;
use super::machine::SECOND;
use super::plan::Fault;
use super::world::World;

/// The job `a`, with these further `keys`, is due on the worker every 20 seconds, and has just run.
fn before_outage(keys: &Value) -> World {
    let mut world = with_two_workers(1);
    for machine in &mut world.machines {
        machine.launcher.lasts = Some(std::time::Duration::from_secs(1));
        machine.launcher.fails = Some(false);
    }
    let mut job =
        json!({ "schedule": "@every 20s", "tags": { "node": "n4" }, "start_deadline": "5s" });
    for (key, value) in keys.as_object().expect("an object") {
        job[key] = value.clone();
    }
    add(&mut world, "a", job);
    world.pass(24 * SECOND);
    world
}

/// For each due time, how many processes it has had. One without any must be missed.
fn starts(world: &World) -> Vec<usize> {
    let job = world.watch.oracle.state.job_named("a").expect("it exists");
    let first = job.executions().next().and_then(|run| run.due).expect("it has run");
    let started = job.executions().filter(|run| world.watch.started.contains(&run.id()));
    let mut counts = vec![0; 4];
    for run in started {
        counts[((run.due.expect("it was due") - first) / 20) as usize] += 1;
    }
    assert!(job.due_times().all(|due| due.outcome() != Some(FinalState::Skipped)));
    counts
}

#[test]
fn a_job_goes_on_if_it_is_due_while_an_acknowledgement_is_written() {
    let mut world = before_outage(&json!({}));
    world.machines[WORKER].launcher.fails = Some(true);
    world.pass(34 * SECOND);
    let leader = world.leader().expect("there is a leader");
    for at in 0..WORKER {
        world.fault(Fault::StuckDisk(at, 2 * SECOND + SECOND / 2));
    }
    let ack = (Method::Post, "/v1/jobs/a/ack".to_owned());
    let who = world.operate_with(leader, ack, r#"{"reason":"done"}"#.to_owned());
    world.pass(30 * SECOND);
    assert_eq!(world.wishes.get(&who), Some(&200));
    assert_eq!(world.leader(), Some(leader));
    assert_eq!(starts(&world), [1, 1, 1, 1]);
}

#[test]
fn a_worker_that_returns_runs_what_catchup_selects() {
    for (keys, wanted) in [
        (json!({}), [1, 0, 0, 1]),
        (json!({ "concurrency": "forbid" }), [1, 0, 0, 1]),
        (json!({ "run_on": "any" }), [1, 0, 0, 1]),
        (json!({ "catchup": "skip" }), [1, 0, 0, 0]),
        (json!({ "catchup": "all", "concurrency": "forbid" }), [1, 1, 1, 1]),
        (json!({ "catchup": "all", "catchup_max": 2 }), [1, 0, 1, 1]),
        (json!({ "catchup": "all", "catchup_window": "40s" }), [1, 0, 1, 1]),
        (json!({ "catchup_window": "6s" }), [1, 0, 0, 0]),
    ] {
        for trouble in TROUBLES {
            let mut world = before_outage(&keys);
            begin(&mut world, WORKER, trouble);
            world.pass(62 * SECOND);
            end(&mut world, WORKER, trouble);
            world.pass(8 * SECOND);
            assert_eq!(starts(&world), wanted, "{trouble:?}, {keys}");
        }
    }
}

#[test]
fn a_worker_that_was_frozen_catches_up_too() {
    for (max, wanted) in [(100, [1, 1, 1, 1]), (2, [1, 0, 1, 1])] {
        let mut world = before_outage(&json!({ "catchup": "all", "catchup_max": max }));
        world.fault(Fault::Pause(WORKER, 62 * SECOND));
        world.pass(72 * SECOND);
        assert_eq!(starts(&world), wanted);
    }
}

#[test]
fn a_job_that_is_suspended_when_its_worker_returns_catches_up_only_what_is_deferred() {
    for (suspend, resume, deferred) in [
        ("/v1/pause", "/v1/unpause", 1),
        ("/v1/pause", "/v1/unpause?skip", 0),
        ("/v1/jobs/a/toggle", "/v1/jobs/a/toggle", 0),
    ] {
        for (resumes_first, wanted) in [(true, [1, 0, 0, 1]), (false, [1, 0, 0, deferred])] {
            let mut world = before_outage(&json!({}));
            begin(&mut world, WORKER, Trouble::Dead);
            world.pass(61 * SECOND);
            assert_eq!(request(&mut world, Method::Post, suspend, &Value::Null), 200);
            if !resumes_first {
                end(&mut world, WORKER, Trouble::Dead);
                world.pass(4 * SECOND);
            }
            assert_eq!(request(&mut world, Method::Post, resume, &Value::Null), 200);
            if resumes_first {
                end(&mut world, WORKER, Trouble::Dead);
            }
            world.pass(5 * SECOND);
            assert_eq!(starts(&world), wanted, "{resume}, {resumes_first}");
        }
    }
}

/// A run is given up while its worker is cut off. Its child fails, so nothing hides a second start.
#[test]
fn a_lost_run_that_has_succeeded_is_followed_once() {
    for (keys, is_removed, wanted) in [
        (json!({ "tags": { "node": "n4" } }), false, FinalState::Succeeded),
        (json!({ "tags": { "node": "n4" } }), true, FinalState::Succeeded),
        (json!({ "run_on": "all" }), false, FinalState::Succeeded),
        (json!({ "run_on": "all" }), true, FinalState::Succeeded),
        (json!({ "tags": { "node": "n4" }, "success_codes": [3] }), false, FinalState::Lost),
    ] {
        let mut world = with_two_workers(1);
        for machine in &mut world.machines {
            machine.launcher.lasts = Some(std::time::Duration::from_secs(10));
            machine.launcher.fails = Some(false);
        }
        add(&mut world, "a", keys.clone());
        add(&mut world, "b", json!({ "parent_job": "a", "tags": { "node": "n1" } }));
        assert_eq!(request(&mut world, Method::Post, "/v1/jobs/a/run", &Value::Null), 200);
        let worker = world.machines[WORKER].id;
        let open = world.watch.oracle.state.open_runs().find(|(run, _)| run.node == worker);
        let (run, job) = open.expect("the worker has a run");
        world.fault(Fault::Part([WORKER].into(), 70 * SECOND));
        world.pass(40 * SECOND);
        world.machines[0].launcher.fails = Some(true);
        let forget = format!("/v1/jobs/a/executions/{}-n4-1/forget", run.group);
        let (method, path) =
            if is_removed { (Method::Delete, "/v1/members/n4") } else { (Method::Post, &*forget) };
        assert_eq!(request(&mut world, method, path, &Value::Null), 200);
        assert_eq!(world.watch.oracle.ending(run).map(|it| it.end), Some(FinalState::Lost));
        world.pass(70 * SECOND);
        let state = &world.watch.oracle.state;
        let case = format!("{keys}, removed: {is_removed}");
        let parent = state.job(job).expect("it exists");
        let has_succeeded = wanted == FinalState::Succeeded;
        assert_eq!(parent.due_time_of(run).and_then(|due| due.outcome()), Some(wanted), "{case}");
        assert_eq!(parent.is_failing(), !has_succeeded, "{case}");
        let child = state.job_named("b").expect("it exists");
        let child_runs = child.executions().filter(|it| world.watch.started.contains(&it.id()));
        let child_runs = child_runs.count();
        assert_eq!(child_runs, usize::from(has_succeeded), "{case}");
        assert_eq!(world.machines[WORKER].runs_held(), 0, "{case}");
    }
}

#[test]
fn a_worker_that_leaves_the_cluster_is_not_reported_as_lost() {
    let mut world = before_outage(&json!({ "spread": "19s", "start_deadline": "100s" }));
    world.run_to("a run that waits for its offset", |world| {
        let state = &world.watch.oracle.state;
        state.open_runs().len() == 1 && state.open_runs().all(|(run, _)| state.is_queued(run))
    });
    world.fault(Fault::Leave(WORKER, 1_000 * SECOND));
    world.pass(150 * SECOND);
    assert_eq!(told(&world, WORKER), []);
}

#[test]
fn a_new_leader_lets_a_worker_catch_up_what_it_has_missed_under_the_former_one() {
    let mut world = before_outage(&json!({ "catchup": "all", "catchup_window": "1h" }));
    begin(&mut world, WORKER, Trouble::Dead);
    world.pass(42 * SECOND);
    let leader = world.leader().expect("there is a leader");
    world.fault(Fault::Agent(leader, 5 * SECOND));
    end(&mut world, WORKER, Trouble::Dead);
    world.pass(28 * SECOND);
    assert_eq!(starts(&world), [1, 1, 1, 1]);
}

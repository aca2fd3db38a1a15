//! Tests which nodes get a fire while some are unreachable, and what happens if all are
//! unreachable.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::ident::NodeId;
use bellwether_base::rng::Rng;
use bellwether_http::Method;
use bellwether_scheduler::store::{Job, SkipReason};

use super::machine::{MS, NEVER, SECOND};
use super::plan::{Fault, Plan};
use super::scenarios::ask;
use super::world::{Crew, World};

/// When the jobs of these worlds are due.
const DUE: u64 = 60 * SECOND;

/// Three servers that run no jobs, and this many workers that do.
pub(super) fn with_workers(workers: usize, seed: u64) -> World {
    let crew = Crew { voters: 3, spares: 0, workers };
    let mut world = World::of(crew, Plan::calm(0), Rng::new(seed)).without_clients();
    for (at, machine) in world.machines.iter_mut().enumerate() {
        machine.launcher.quick = true;
        (machine.launcher.lasts, machine.running_max) = (Some(Duration::from_millis(100)), 2_000);
        machine.work = at >= crew.voters;
    }
    world.pass(5 * SECOND);
    assert!(world.leader().is_some(), "there is no leader");
    world
}

fn job<'a>(world: &'a World, name: &str) -> &'a Job {
    world.watch.oracle.state.job_named(name).expect("it is there")
}

fn targets(world: &World, name: &str) -> BTreeSet<NodeId> {
    job(world, name).executions().map(|execution| execution.run.node).collect()
}

#[test]
fn a_fire_goes_to_reachable_nodes() {
    // Each row: the number of nodes on which the job runs, which of the three workers are
    // unreachable, the delay of the decision, and the number of nodes that are chosen; 0 means a
    // skip.
    for (run_on, away, after, count) in [
        (r#""any""#, &[3, 4][..], 0, 1),
        ("2", &[3], 0, 2),
        ("2", &[3, 5], 10, 1),
        ("3", &[4], 10, 2),
        (r#""any""#, &[3, 4, 5], 30, 0),
        ("2", &[3, 4, 5], 30, 0),
        (r#""all""#, &[3, 4, 5], 0, 3),
    ] {
        let what = format!("{run_on} without {away:?}");
        let mut world = with_workers(3, 4);
        let body = format!(
            r#"{{"name":"a","schedule":"@at 2026-06-01T00:01:00Z","command":"true",
                "run_on":{run_on},"start_deadline":"30s"}}"#
        );
        assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs"), &body), 201);
        world.run_until(DUE - 20 * SECOND);
        away.iter().for_each(|&at| world.fault(Fault::Machine(at, NEVER / 2)));
        if after > 0 {
            world.run_until(DUE + after * SECOND - 300 * MS);
            assert!(targets(&world, "a").is_empty(), "{what}: it waits");
            assert_eq!(job(&world, "a").skips().count(), 0, "{what}: it waits");
        }
        world.run_until(DUE + (after + 1) * SECOND);
        let chosen = targets(&world, "a");
        assert_eq!(chosen.len(), count, "{what}: {chosen:?}");
        let is_away = |node: &NodeId| away.contains(&(node.get() as usize - 1));
        assert!(run_on == r#""all""# || !chosen.iter().any(is_away), "{what}: {chosen:?}");
        let reasons: Vec<_> = job(&world, "a").skips().map(|entry| entry.skip.reason).collect();
        let wanted = if count == 0 { vec![SkipReason::Unreachable] } else { Vec::new() };
        assert_eq!(reasons, wanted, "{what}");
        // A manual run is answered at once.
        let manual = ask(&mut world, 1, (Method::Post, "/v1/jobs/a/run"), "");
        assert_eq!(manual, if count == 0 { 503 } else { 200 }, "{what}");
        world.heal();
    }
}

const ON_TWO: &str =
    r#"{"name":"a","schedule":"@at 2026-06-01T00:01:00Z","command":"true","run_on":2}"#;

/// A simulation shortly before a job is due on two workers. Two machines have just failed, and the
/// fire has to wait until the leader knows this.
fn with_a_choice_that_waits() -> World {
    let mut world = with_workers(3, 4);
    assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs"), ON_TWO), 201);
    world.run_until(DUE - 20 * SECOND);
    [3, 5].iter().for_each(|&at| world.fault(Fault::Machine(at, NEVER / 2)));
    world
}

/// A restore moves the marks of jobs. It skipped a fire that waited for a worker, and this was not
/// recorded.
#[test]
fn a_restore_waits_for_fires_that_wait_for_a_worker() {
    let mut world = with_a_choice_that_waits();
    world.run_until(DUE + 3 * SECOND);
    let leader = world.leader().expect("there is a leader");
    let asked = world.intent(leader, (Method::Post, "/v1/restore"), &format!("[{ON_TWO}]"));
    world.run_until(DUE + 20 * SECOND);
    assert_eq!(world.wishes[&asked], 200);
    assert_eq!(targets(&world, "a").len(), 1, "it is decided");
    world.heal();
}

/// The end of a pause also skipped such a fire, if the pause began while the fire waited.
#[test]
fn the_end_of_a_pause_waits_for_fires_that_wait_for_a_worker() {
    let mut world = with_a_choice_that_waits();
    world.run_until(DUE + SECOND);
    let leader = world.leader().expect("there is a leader");
    let mut post = |path, seconds| {
        let status = ask(&mut world, leader, (Method::Post, path), "");
        world.pass(seconds * SECOND);
        status
    };
    assert_eq!(
        [post("/v1/pause", 1), post("/v1/unpause", 10), post("/v1/unpause", 1)],
        [200, 503, 200]
    );
    assert_eq!(targets(&world, "a").len(), 1, "it is decided");
    world.heal();
}

/// After some time, an unreachable worker gets no more fires. It gets fires again when it is back.
#[test]
fn an_unreachable_worker_gets_no_fire_until_it_is_back() {
    let mut world = with_workers(3, 5);
    let body = r#"{"name":"a","schedule":"* * * * * *","command":"true","run_on":"any","keep":15}"#;
    assert_eq!(ask(&mut world, 0, (Method::Post, "/v1/jobs"), body), 201);
    world.pass(15 * SECOND);
    let gone = world.machines[4].id;
    assert_eq!(targets(&world, "a").len(), 3, "each has its turn");
    world.fault(Fault::Machine(4, 45 * SECOND));
    world.pass(40 * SECOND);
    let newest: Vec<NodeId> =
        job(&world, "a").executions().map(|execution| execution.run.node).collect();
    assert!(newest.iter().rev().take(15).all(|&node| node != gone), "{newest:?}");
    world.pass(30 * SECOND);
    assert!(targets(&world, "a").contains(&gone), "it is back");
    world.heal();
}

/// A new leader takes over just after a thousand jobs were due, and has no sessions yet. One worker
/// never comes back. Each due time causes one run, on a reachable node.
#[test]
fn a_thousand_jobs_that_come_due_in_a_failover_run_once_each() {
    let mut world = with_workers(4, 6);
    let names: Vec<String> = (0..1_000).map(|number| format!("j{number}")).collect();
    let one = |name: &String| {
        format!(
            r#"{{"name":"{name}","schedule":"@at 2026-06-01T00:01:00Z","command":"true",
                "run_on":"any"}}"#
        )
    };
    let all: Vec<String> = names.iter().map(one).collect();
    let leader = world.leader().unwrap();
    world.intent(leader, (Method::Post, "/v1/restore"), &format!("[{}]", all.join(",")));
    world.run_until(DUE - 20 * SECOND);
    assert_eq!(world.watch.oracle.state.jobs_by_name().len(), names.len());
    let gone = world.machines[6].id;
    world.fault(Fault::Machine(6, NEVER / 2));
    world.run_until(DUE - 1_200 * MS);
    world.fault(Fault::Machine(leader, 10 * SECOND));
    world.run_to("another leader", |world| world.leader().is_some());
    assert!((DUE..DUE + 2 * SECOND).contains(&world.t), "it leads at {}", world.t);
    world.run_until(DUE + 20 * SECOND);
    for name in &names {
        let job = job(&world, name);
        assert_eq!((job.executions().count(), job.skips().count()), (1, 0), "{name}");
        assert!(!targets(&world, name).contains(&gone), "{name}");
    }
    assert_eq!(world.watch.spawns, 1_000);
}

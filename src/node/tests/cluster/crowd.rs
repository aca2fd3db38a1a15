//! A thousand workers and three servers.

use bellwether_base::ident::RunId;
use bellwether_http::Method;

use super::choices::with_workers;
use super::machine::SECOND;
use super::plan::Fault;
use super::scenarios::ask;
use super::world::World;

const WORKERS: usize = 1_000;

/// The number of workers that have a session with the leader.
fn sessions(world: &World) -> usize {
    let leader = world.leader().and_then(|at| world.machines[at].node.as_ref()?.leader.as_ref());
    let Some(leader) = leader else { return 0 };
    world.machines.iter().skip(3).filter(|machine| leader.sessions().is_open(machine.id)).count()
}

/// Runs the job manually on all nodes, and returns how many have started it.
fn run_on_all(world: &mut World) -> usize {
    let spawns = world.watch.spawns;
    let leader = world.leader().unwrap();
    let who = world.intent(leader, (Method::Post, "/v1/jobs/a/run"), "");
    world.pass(3 * SECOND);
    let group = world.watch.oracle.effects[&who][0];
    let started = world.machines.iter().filter(|machine| {
        let run = RunId { group, node: machine.id, attempt: 1 };
        machine.launcher.started.contains_key(&run) && world.watch.oracle.has_ended(run)
    });
    let started = started.count();
    assert_eq!(world.watch.spawns - spawns, started as u64, "each once");
    started
}

#[test]
fn a_thousand_workers_reconnect_in_five_seconds_and_run_a_job_for_all_nodes() {
    let mut world = with_workers(WORKERS, 1);
    assert_eq!(sessions(&world), WORKERS);
    let leader = world.leader().unwrap();
    let body = r#"{"name":"a","schedule":"@manually","command":"true","run_on":"all"}"#;
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/jobs"), body), 201);
    assert_eq!(run_on_all(&mut world), WORKERS);
    world.fault(Fault::Machine(leader, 600 * SECOND));
    world.run_to("another leader", |world| world.leader().is_some());
    let since = world.t;
    let looks = |world: &World| world.step.is_multiple_of(64);
    world.run_to("all sessions", |world| looks(world) && sessions(world) == WORKERS);
    let took = world.t - since;
    println!("all are back after {} ms", took / 1_000_000);
    assert!(took <= 5 * SECOND, "all are back after {took} ns");
    assert_eq!(run_on_all(&mut world), WORKERS);
}

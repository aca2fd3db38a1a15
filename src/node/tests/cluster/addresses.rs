//! Simulations of a restart of all nodes, after which they reach only the addresses that they know.

use serde_json::{Value, json};

use bellwether_http::Method;

use super::conditions::{add, request};
use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::scenarios::calm_with;
use super::world::Crew;

const LONG: u64 = 1_000 * SECOND;
/// The machine that all others have joined through.
const FIRST: usize = 0;

#[test]
fn after_a_restart_of_all_nodes_the_cluster_works_without_any_one_server() {
    for (voters, lost) in [3, 5].into_iter().flat_map(|count| (0..count).map(move |at| (count, at)))
    {
        let mut world = calm_with(Crew { voters, spares: 0, workers: 1 }, lost as u64);
        let count = world.machines.len();
        for at in 0..count {
            world.machines[at].address = format!("192.0.2.{}:8946", at + 1);
            world.fault(Fault::Agent(at, 100 * MS));
            world.pass(5 * SECOND);
        }
        add(&mut world, "a", json!({ "tags": { "node": format!("n{count}") } }));
        let mut known = Vec::new();
        for machine in &world.machines {
            let addresses = machine.node.as_ref().and_then(|node| node.voter_addresses());
            known.push(Vec::from_iter(addresses.into_iter().flatten().map(ToString::to_string)));
        }
        world.fault(Fault::All(10 * SECOND));
        world.machines[lost].agent_at = world.t + LONG;
        for (from, to) in (0..count).flat_map(|from| (0..count).map(move |to| (from, to))) {
            let knows = |one: usize, other: usize| {
                other == FIRST || known[one].contains(&world.machines[other].address)
            };
            if from != to && !knows(from, to) && !knows(to, from) {
                world.fault(Fault::OneWay(from, to, LONG));
            }
        }
        world.pass(30 * SECOND);
        assert!(world.leader().is_some(), "{voters} voters without number {lost}: {known:?}");
        assert_eq!(request(&mut world, Method::Post, "/v1/jobs/a/run", &Value::Null), 200);
        world.pass(5 * SECOND);
        let job = world.watch.oracle.state.job_named("a").expect("the job exists");
        let run = job.executions().next().expect("it has a run");
        assert!(world.watch.started.contains(&run.id()) || !run.run.is_open(), "without {lost}");
        assert!(world.machines[lost].node.is_none());
    }
}

//! A founder of a new cluster dies before it is registered.

use super::*;
use crate::tests::cluster::fleet::{items, node_name, text};

/// When the founder starts again.
const BACK: u64 = 100;

#[test]
fn a_cluster_works_at_whichever_step_of_its_founding_a_founder_dies() {
    let mut placeholders = 0;
    for steps in steps_of_founding() {
        for victim in 0..3 {
            let mut fleet = new_fleet();
            for _ in 0..steps {
                fleet.world.step(u64::MAX);
            }
            placeholders += usize::from(survives(fleet, victim, steps));
        }
    }
    assert!(placeholders > 10, "only {placeholders} founders have died unregistered");
}

fn new_fleet() -> Fleet {
    let mut fleet = Fleet::new(3, 0, 1);
    fleet.world.watch.is_passive = true;
    fleet.world.pass(0);
    fleet
}

/// The steps of the simulation, until all founders are registered, in which one of them is elected,
/// or appends or applies a record.
fn steps_of_founding() -> Vec<usize> {
    let mut world = new_fleet().world;
    let mut steps = Vec::new();
    let mut before = Vec::new();
    let mut step = 0;
    while world.watch.oracle.state.members().len() < 3 {
        assert!(world.step(10 * SECOND), "the cluster is founded");
        step += 1;
        let mut progress = Vec::new();
        for node in world.machines.iter().filter_map(|machine| machine.node.as_ref()) {
            let replica = node.view().replica;
            progress.push((replica.elected(), replica.unapplied().len(), node.state().applied()));
        }
        if progress.len() == 3 && progress != before {
            steps.push(step);
        }
        before = progress;
    }
    steps
}

/// Returns whether the leader had to register the founder.
fn survives(mut fleet: Fleet, victim: usize, steps: usize) -> bool {
    let name = node_name(victim);
    let case = format!("{name} dies after {steps} steps");
    fleet.world.fault(Fault::Machine(victim, BACK * SECOND));
    add(&mut fleet, "a", "shop", "ms=10", &json!({ "retries": 100 }));
    let state = &fleet.world.watch.oracle.state;
    let is_placeholder = state.members().any(|member| member.is_absent_founder());

    fleet.pass_until(1_000 * (BACK - 5));
    assert_eq!(calls(&fleet, "shop").len(), 1, "{case}");
    let voters = fleet.get("/v1/voters");
    let voter = items(&voters["voters"]).iter().find(|it| it["Name"] == *name).expect(&case);
    assert_eq!(voter["statusText"], "failed", "{case}");

    fleet.pass_until(1_000 * (BACK + 20));
    let state = &fleet.world.watch.oracle.state;
    assert_eq!(state.members().filter(|member| member.work).count(), 3, "{case}");
    let mut told = Vec::new();
    fleet.deliver_all();
    for message in fleet.messages() {
        told.push(format!("{} {}", message.event(), text(&message.json["node_name"])));
    }
    assert_eq!(told, [format!("node_failure {name}"), format!("node_recovery {name}")], "{case}");
    is_placeholder
}

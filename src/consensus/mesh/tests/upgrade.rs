//! Nodes that know Noise, beside nodes that know only the old handshake.

use super::*;

/// Three servers, of which the last one is old.
fn servers(refuses: bool) -> World {
    let mut world = World::new(3);
    for at in 0..3 {
        world.add(0, true, 5, gossip_key());
        world.machines[at].is_old = at == 2;
        if refuses && at != 2 {
            world.machines[at].mesh.as_mut().unwrap().refuse_old_handshake();
        }
    }
    world.pass(10 * SECOND);
    world
}

/// The pairs of a sender and a receiver between which a frame arrives.
fn reached(world: &mut World, count: u64) -> Vec<(usize, usize)> {
    let mut pairs = Vec::new();
    for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0)] {
        world.send(from, to, count);
        world.pass(2 * SECOND);
        if world.received(to, from).contains(&count) {
            pairs.push((from, to));
        }
    }
    pairs
}

#[test]
fn an_old_node_is_counted_and_named_once_until_it_is_upgraded() {
    let mut world = servers(false);
    let count = |world: &World| world.machines[0].mesh.as_ref().unwrap().old_handshakes();
    assert_eq!(reached(&mut world, 1).len(), 4);
    assert!(count(&world) > 0);

    world.machines[2].is_old = false;
    world.start(2);
    world.pass(10 * SECOND);
    assert_eq!(reached(&mut world, 2).len(), 4);
    assert_eq!(count(&world), 0);
    let mut named = Vec::new();
    for event in &world.machines[0].news {
        if let MeshLogEvent::OldHandshake(node, _, ip) = event {
            named.push((node.get(), *ip));
        }
    }
    assert_eq!(named, [(3, address(2).ip())]);
}

#[test]
fn a_node_that_refuses_the_old_handshake_does_so_in_both_directions() {
    let mut world = servers(true);
    assert_eq!(reached(&mut world, 1), [(0, 1), (1, 0)]);
    assert!(was_refused(&world.machines[0].news, "old-handshake = refuse"));
    assert!(!world.machines[2].is_turned_away, "it must go on trying");
}

//! What the holder of a worker's key, or of a removed key, cannot do.

use super::*;
use crate::mesh::seal::{Handshake, Proof};

fn server_key(number: u8) -> Keyring {
    Keyring { server: keys(number, KeyPurpose::Server), ..gossip_key() }
}

fn worker_key(name: &str) -> Keyring {
    let line = keys(7, KeyPurpose::Server).unwrap().worker_line(name);
    Keyring { worker: Keys::parse(&line, KeyPurpose::Worker).ok(), ..gossip_key() }
}

fn two_servers() -> World {
    let mut world = World::new(8);
    world.add(0, true, 5, server_key(7));
    world.add(0, true, 5, server_key(7));
    world.pass(10 * SECOND);
    world
}

impl World {
    /// Sends a frame as to a server that is registered at the address of the machine `to`.
    fn send_to_server(&mut self, from: usize, to: usize, count: u64) {
        let node = self.machines[to].identity.node;
        let now = self.now().mono;
        let registered = (Some(&ProvenRole::Server), Some(address(to)));
        let mesh = self.machines[from].mesh.as_mut().unwrap();
        mesh.send(node, Lane::Talk, numbered_frame(from, count), registered, now);
        self.act(from);
    }

    /// Whether the first two machines get each other's frames after two seconds of trying.
    fn servers_reach_each_other(&mut self) -> bool {
        let mut last = 0;
        for _ in 0..10 {
            last = self.t;
            for (from, to) in [(0, 1), (1, 0)] {
                self.send_to_server(from, to, last);
                self.pass(100 * MS);
            }
        }
        self.received(0, 1).contains(&last) && self.received(1, 0).contains(&last)
    }
}

/// Who had the key of one worker could go by the number of a server: its streams were closed, and
/// what was for it, the journal too, went to the worker.
#[test]
fn a_worker_key_never_receives_frames_for_a_server() {
    let mut world = two_servers();
    let deliver = |world: &mut World, count| {
        let to = world.machines[1].identity.node;
        let now = world.now().mono;
        let mesh = world.machines[0].mesh.as_mut().unwrap();
        mesh.send(to, Lane::Talk, numbered_frame(0, count), (Some(&ProvenRole::Server), None), now);
        world.act(0);
        world.pass(SECOND);
    };
    deliver(&mut world, 1);
    let thief = world.add_copy(1, false, worker_key("n2"));
    world.pass(10 * SECOND);
    deliver(&mut world, 2);
    assert_eq!(world.received(1, 0), [1, 2]);
    world.stop(1);
    world.pass(5 * SECOND);
    (3..6).for_each(|count| deliver(&mut world, count));
    assert!(world.received(thief, 0).is_empty());
}

/// A stolen key was taken out of the file, and the thief's stream stayed open.
#[test]
fn streams_are_closed_when_their_key_is_removed() {
    let ring = |numbers: &[u8]| {
        let lines: Vec<String> = numbers.iter().map(|&number| generate([number; 32])).collect();
        Keyring { gossip: Keys::parse(&lines.join("\n"), KeyPurpose::Gossip).ok(), ..gossip_key() }
    };
    let mut world = World::new(9);
    world.add(0, true, 5, ring(&[1]));
    world.add(0, true, 5, ring(&[1]));
    world.pass(10 * SECOND);
    let mut count = 0;
    for (numbers, stays) in [(&[1, 2][..], true), (&[2, 1], true), (&[2], false)] {
        world.send(0, 1, count);
        world.pass(SECOND);
        let before = world.machines[0].mesh.as_ref().unwrap().current.clone();
        for at in [0, 1] {
            world.machines[at].mesh.as_mut().unwrap().set_ring(ring(numbers));
            world.act(at);
        }
        let after = &world.machines[0].mesh.as_ref().unwrap().current;
        assert_eq!(*after == before, stays, "{numbers:?}");
        world.pass(SECOND);
        count += 1;
    }
    world.send(0, 1, count);
    world.pass(SECOND);
    assert_eq!(world.received(1, 0), [0, 1, 2, 3]);
}

#[test]
fn a_key_is_revoked_at_each_step_of_a_handshake() {
    // Each step takes a millisecond.
    for steps in 0..6 {
        for revoker in [0, 1] {
            let thief = 1 - revoker;
            let mut world = World::new(8);
            for _ in 0..2 {
                world.add(0, true, 5, server_key(7));
            }
            world.pass(10 * SECOND);
            world.send(0, 1, 0);
            world.pass(steps * MS);
            world.machines[revoker].mesh.as_mut().unwrap().set_ring(server_key(8));
            world.act(revoker);
            world.pass(SECOND);
            world.send(thief, revoker, 1);
            world.send(revoker, thief, 1);
            world.pass(SECOND);
            let received = [world.received(0, 1), world.received(1, 0)].concat();
            assert!(!received.contains(&1), "by {revoker}, after {steps} steps");
        }
    }
}

#[test]
fn false_gossip_does_not_keep_servers_apart() {
    for (claims_server, listens) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut world = two_servers();
        // Each announces a later start of a server, at its own address.
        let liars = [
            world.add_copy(0, claims_server, worker_key("n2")),
            world.add_copy(1, claims_server, worker_key("n3")),
        ];
        world.pass(10 * SECOND);
        if !listens {
            liars.into_iter().for_each(|liar| world.stop(liar));
        }
        assert!(world.servers_reach_each_other(), "{claims_server} {listens}");
    }
}

#[test]
fn a_relay_at_a_false_address_does_not_keep_servers_apart() {
    let mut world = two_servers();
    let liar = world.add_copy(1, true, worker_key("n2"));
    world.pass(10 * SECOND);
    world.stop(liar);
    world.pass(SECOND);
    world.relay = Some((address(liar), address(1)));
    assert!(world.servers_reach_each_other());
    assert!(!world.relayed.is_empty());
    // The relay falls silent, and closes nothing.
    let World { ends, relayed, .. } = &mut world;
    ends.retain(|end, other| !relayed.contains(end) && !relayed.contains(other));
    assert!(world.servers_reach_each_other());
}

#[test]
fn a_server_that_has_moved_gets_each_frame_before_it_is_registered_there() {
    let mut world = two_servers();
    world.stop(1);
    let moved = world.add_copy(1, true, server_key(7));
    world.pass(10 * SECOND);
    for count in 0..4 {
        world.send_to_server(0, 1, count);
        world.pass(SECOND);
    }
    assert_eq!(world.received(moved, 0), [0, 1, 2, 3]);
    assert_eq!(world.machines[0].gone, []);
}

#[test]
fn a_worker_that_takes_all_streams_does_not_keep_servers_apart() {
    let mut world = two_servers();
    let ring = worker_key("w");
    let now = world.now();
    let Machine { identity, mesh, .. } = &mut world.machines[0];
    let mesh = mesh.as_mut().unwrap();
    for number in 0..LINKS_MAX as u32 {
        let me = NodeIdentity { node: NodeId::new(100 + number).unwrap(), ..*identity };
        let Some(id) = mesh.accepted(address(9), [1; 32], ephemeral(1), now.mono) else { break };
        let mut sent = Vec::new();
        let proof = Proof::Worker("w".into());
        let mut own =
            Handshake::initiate(me, None, proof, &ring, [2; 32], ephemeral(2), &mut sent).unwrap();
        mesh.received(id, &std::mem::take(&mut sent), now);
        own.take(&ring, &mut mesh.output(id), &mut sent).unwrap().unwrap();
        mesh.received(id, &sent, now);
    }
    assert_eq!(mesh.links.len(), LINKS_MAX);
    assert!(world.servers_reach_each_other());
}

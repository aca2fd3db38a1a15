//! Clients that send restores in pieces, to any node, and read long answers in pieces.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{RequestId, StreamId};
use bellwether_http::{BodyPiece, Method};

use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::scenarios::{ask, calm};
use super::world::World;
use crate::{Input, Produced};

/// Bytes of a body in one piece.
const PIECE: usize = 1_000;

/// The bodies and the long answers that are being sent.
pub(super) struct Uploads {
    /// The rest of each body, by request.
    pub(super) rest: BTreeMap<u64, Vec<u8>>,
    /// After this many pieces, all clients disconnect.
    pieces_left: usize,
    /// The beginnings of answers, by machine, and who receives them.
    pub(super) answers: BTreeMap<(usize, StreamId), (String, Vec<u8>)>,
    /// The complete answers to restores, and those that were cut, by request.
    pub(super) complete: BTreeMap<String, String>,
    cut: BTreeSet<String>,
}

impl Default for Uploads {
    fn default() -> Self {
        Self {
            rest: BTreeMap::new(),
            pieces_left: usize::MAX,
            answers: BTreeMap::new(),
            complete: BTreeMap::new(),
            cut: BTreeSet::new(),
        }
    }
}

impl Uploads {
    /// Forgets the answers of a machine whose agent has died.
    pub(super) fn hang_up(&mut self, machine: usize) {
        self.answers.retain(|&(at, _), _| at != machine);
    }
}

impl World {
    /// Sends the next piece of a body that the node waits for.
    pub(super) fn send_body(&mut self, at: usize, id: RequestId) {
        let uploads = &mut self.uploads;
        let mut rest = uploads.rest.remove(&id.0);
        if uploads.pieces_left == 0 {
            rest = None;
        }
        uploads.pieces_left = uploads.pieces_left.saturating_sub(1);
        let piece = rest.map(|mut rest| {
            let bytes = rest.drain(..rest.len().min(PIECE)).collect();
            let is_last = rest.is_empty();
            if !is_last {
                uploads.rest.insert(id.0, rest);
            }
            BodyPiece { bytes, is_last }
        });
        self.input(at, Input::Body(id, piece));
    }

    /// Reads a long answer as far as the node can produce it.
    pub(super) fn read_answer(&mut self, at: usize, stream: StreamId) {
        let Some((who, mut bytes)) = self.uploads.answers.remove(&(at, stream)) else { return };
        let node = self.machines[at].node.as_mut().unwrap();
        let mut produced = Produced::More;
        while produced == Produced::More {
            produced = node.produce(stream, &mut bytes);
        }
        match produced {
            Produced::Waiting | Produced::More => {
                self.uploads.answers.insert((at, stream), (who, bytes));
                // The node may have asked another one.
                self.input(at, Input::Tick);
            }
            Produced::Done => {
                let text = String::from_utf8(bytes).unwrap();
                self.uploads.complete.insert(who, text);
                self.input(at, Input::StreamClosed(stream));
            }
            Produced::Cut => {
                self.uploads.cut.insert(who);
            }
        }
    }
}

/// The definitions of this many jobs, with long names.
fn jobs(count: usize) -> String {
    let job = |number| {
        format!(r#"{{"name":"r{number:0>100}","schedule":"@manually","command":"true","nice":1}}"#)
    };
    format!("[{}]", (0..count).map(job).collect::<Vec<_>>().join(","))
}

fn restored(world: &World) -> usize {
    world.watch.oracle.state.jobs_by_name().len()
}

/// A leader and one of its followers.
fn pair(world: &World) -> (usize, usize) {
    let leader = world.leader().expect("there is a leader");
    (leader, (leader + 1) % world.machines.len())
}

/// The results of all jobs did not fit into one message between nodes.
#[test]
fn a_restore_through_a_follower_is_answered_as_by_the_leader() {
    for (query, body) in [
        ("", jobs(800)),
        ("?pretty", jobs(2)),
        ("?partial", format!("{},{{\"name\":\"bad\"}}]", jobs(2).trim_end_matches(']'))),
        ("", format!("{},{{\"name\":\"bad\"}}]", jobs(2).trim_end_matches(']'))),
        ("?replace", jobs(1)),
        ("?replace&partial", jobs(1)),
        ("", String::new()),
    ] {
        let answers = [0, 1].map(|distance| {
            let mut world = calm(3, 1);
            let at = (pair(&world).0 + distance) % 3;
            assert_eq!(ask(&mut world, at, (Method::Post, "/v1/restore"), &jobs(2)), 200);
            let path = format!("/v1/restore{query}");
            let who = world.intent(at, (Method::Post, &path), &body);
            world.pass(5 * SECOND);
            let shown = world.uploads.complete.get(&who).cloned();
            let status = world.wishes[&who];
            assert_eq!(shown.is_some(), status == 200, "{query}");
            (status, shown, restored(&world))
        });
        assert_eq!(answers[0], answers[1], "{query}");
    }
}

/// Something goes wrong at each moment of a restore through a follower.
#[test]
fn an_interrupted_restore_through_a_follower_changes_nothing_or_all() {
    type Disruption = fn(&mut World, usize, usize);
    let disruptions: [(&str, Disruption, &[u16]); 5] = [
        ("the connection breaks", |world, a, b| world.fault(Fault::Break(a, b)), &[200, 503, 504]),
        (
            "the leader dies",
            |world, leader, _| world.fault(Fault::Machine(leader, 20 * SECOND)),
            &[200, 503, 504],
        ),
        (
            "another node leads",
            |world, _, other| world.fault(Fault::Transfer(other)),
            &[200, 503, 504],
        ),
        ("the follower dies", |world, _, other| world.fault(Fault::Agent(other, SECOND)), &[200]),
        ("the client is gone", |world, _, _| world.uploads.pieces_left = 0, &[200, 400]),
    ];
    for (what, disruption, expected) in disruptions {
        let mut seen = BTreeSet::new();
        for moment in 0..12 {
            let mut world = calm(3, moment);
            let (leader, other) = pair(&world);
            let who = world.intent(other, (Method::Post, "/v1/restore"), &jobs(20));
            world.pass(moment * 4 * MS);
            disruption(&mut world, leader, other);
            world.pass(62 * SECOND);
            let status = world.wishes.get(&who).copied();
            seen.extend(status);
            let count = restored(&world);
            match status {
                Some(200) => {
                    let uploads = &world.uploads;
                    let is_over = uploads.complete.contains_key(&who) || uploads.cut.contains(&who);
                    assert!(is_over || what == "the follower dies", "{what} at {moment}");
                    assert_eq!(count, 20, "{what} at {moment}");
                }
                Some(504) | None => assert!([0, 20].contains(&count), "{what} at {moment}"),
                Some(_) => assert_eq!(count, 0, "{what} at {moment}"),
            }
            world.uploads.pieces_left = usize::MAX;
            let (_, other) = pair(&world);
            let again = ask(&mut world, other, (Method::Post, "/v1/restore"), &jobs(1));
            assert_eq!(again, 200, "{what} at {moment}: another restore");
        }
        println!("{what}: {seen:?}");
        assert!(seen.iter().all(|status| expected.contains(status)), "{what}: {seen:?}");
    }
}

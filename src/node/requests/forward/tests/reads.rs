//! Reads on a server that does not lead.

use bellwether_base::ident::{ClusterId, StreamId};
use bellwether_scheduler::store::Servers;

use super::*;
use crate::requests::pieces::{self, WHOLE_MAX_BYTES};
use crate::testing;

/// What the node does with a read: `forwarded`, or the status and why the answer is stale.
fn fate(node: &mut Node, path: &str) -> String {
    ask(node, Method::Get, path, "");
    while node.requests.incremental.is_busy() {
        node.handle(Input::Tick, node.now);
    }
    let fate = |effect| match effect {
        Effect::Send(_, PeerMessage::Forward(..)) => Some("forwarded".to_owned()),
        Effect::Reply(_, Response { status, headers, .. }) => {
            let stale = headers.iter().find(|(name, _)| *name == api::STALE_FIELD);
            Some(stale.map_or(status.to_string(), |(_, why)| format!("{status} {why}")))
        }
        _ => None,
    };
    std::iter::from_fn(|| node.poll_effect()).find_map(fate).expect("it does something")
}

/// A follower whose leader was lost a while ago. It is no voter, so that it stays without one.
fn orphan() -> Node {
    let mut node = follower();
    replicate(&mut node, 99, vec![Record::Config(Servers::of(ClusterId(1), vec![other()]))]);
    node.handle(Input::PeerGone(other()), at(0));
    node
}

#[test]
fn a_server_forwards_a_read_or_says_why_its_answer_may_be_stale() {
    // With a leader, with one of an older version, and without one.
    for (path, wanted) in [
        ("/v1/busy", ["forwarded", "200 not_upgraded", "200 no_leader"]),
        ("/v1/summary", ["forwarded", "200 not_upgraded", "200 no_leader"]),
        ("/v1/jobs/none", ["forwarded", "404 not_upgraded", "404 no_leader"]),
        ("/v1/executions?state=running", ["forwarded", "503", "503"]),
        ("/v1/jobs/a/executions?state=claimed", ["forwarded", "503", "503"]),
        ("/v1/executions?state=failed", ["forwarded", "200 not_upgraded", "200 no_leader"]),
        ("/v1/members?cluster", ["forwarded", "forwarded", "200 no_leader"]),
        ("/v1/jobs", ["200", "200", "200 no_leader"]),
        ("/v1/backup", ["200", "200", "200 no_leader"]),
        ("/v1", ["200"; 3]),
        ("/health", ["200"; 3]),
    ] {
        let mut alone = orphan();
        alone.handle(Input::Tick, at(2));
        let nodes = [follower(), follower_of(13), alone];
        assert_eq!(nodes.map(|mut node| fate(&mut node, path)), wanted, "{path}");
    }
}

#[test]
fn reads_are_forwarded_a_few_at_a_time_and_too_many_are_refused() {
    let mut node = follower();
    for _ in 0..READS_AT_ONCE + FORWARDS_MAX {
        ask(&mut node, Method::Get, "/v1/pause", "");
    }
    let sent = forwards(&mut node);
    assert_eq!(sent.len(), READS_AT_ONCE);
    assert_eq!(fate(&mut node, "/v1/pause"), "503");
    ask(&mut node, Method::Post, "/v1/pause", "");
    assert_eq!(forwards(&mut node).len(), 1, "reads delay no change");
    node.handle(Input::Peer(other(), PeerMessage::Response(sent[0].0, Index(0), answer())), at(0));
    assert_eq!(forwards(&mut node).len(), 1);
}

/// Lets the leader answer so many reads without their bodies, and returns the streams.
fn streams(node: &mut Node, count: usize) -> Vec<StreamId> {
    let stream = |_| {
        ask(node, Method::Get, "/v1/busy", "");
        let (number, _) = forwards(node).remove(0);
        let head = Box::new(Response::new(200, Body::Empty).into());
        node.handle(Input::Peer(other(), PeerMessage::Response(number, Index(0), head)), at(0));
        std::iter::from_fn(|| node.poll_effect()).find_map(|effect| match effect {
            Effect::Reply(_, Response { body: Body::Stream(stream), .. }) => Some(stream),
            _ => None,
        })
    };
    (0..count).map(stream).map(|stream| stream.expect("it is answered")).collect()
}

#[test]
fn few_pieces_are_on_their_way_and_none_waits_for_a_lost_leader() {
    let mut node = follower();
    let streams = streams(&mut node, pieces::PIECES_AT_ONCE + 1);
    for stream in &streams {
        assert_eq!(node.produce(*stream, &mut Vec::new()), Produced::Waiting);
    }
    assert_eq!(messages(&mut node).len(), pieces::PIECES_AT_ONCE);
    node.handle(Input::StreamClosed(streams[0]), at(0));
    let sent = messages(&mut node);
    let is_expected = matches!(
        sent[..],
        [PeerMessage::ResponseWanted(_, 1..), PeerMessage::ResponseWanted(_, 0)]
    );
    assert!(is_expected, "the leader may drop the first, and the last has its turn: {sent:?}");
    node.handle(Input::PeerGone(other()), at(0));
    node.handle(Input::Tick, at(1));
    assert_eq!(node.produce(streams[1], &mut Vec::new()), Produced::Cut);
}

/// Lets a leader answer the read `number` of another node, and returns what it sends.
fn answer_read(leader: &mut Node, number: u64, body: Vec<u8>) -> Response {
    let id = RequestId(FIRST_RECEIVED | number);
    receive(leader, id, number, true);
    leader.responder().reply(id, Response::json(200, body));
    first_answer(leader)
}

#[test]
fn a_long_answer_to_a_read_is_sent_in_pieces() {
    for length in [WHOLE_MAX_BYTES, WHOLE_MAX_BYTES + 1, 3 << 20] {
        let mut leader = node_after(records_of(&every_second()), 0);
        sync(&mut leader);
        let body: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
        let head = answer_read(&mut leader, 7, body.clone());
        assert_eq!(head.body == Body::Empty, length > WHOLE_MAX_BYTES);
        let mut got = if let Body::Bytes(whole) = head.body { whole } else { Vec::new() };
        for number in 0.. {
            if leader.requests.bodies.kept() == 0 {
                break;
            }
            leader.handle(Input::Peer(other(), PeerMessage::ResponseWanted(7, number)), at(0));
            let message = messages(&mut leader).remove(0);
            let PeerMessage::ResponsePiece(7, _, Some(piece)) = wired(&leader, message) else {
                panic!("no piece {number}");
            };
            got.extend(piece.bytes);
            assert_eq!(piece.is_last, got.len() == length);
        }
        assert!(got == body, "{length} bytes");
    }
}

#[test]
fn a_leader_keeps_a_limited_size_of_answers_and_drops_those_that_nobody_wants() {
    let mut leader = node_after(records_of(&every_second()), 0);
    sync(&mut leader);
    assert_eq!(answer_read(&mut leader, 1, vec![0; pieces::KEPT_MAX_BYTES]).status, 200);
    assert_eq!(answer_read(&mut leader, 2, vec![0; WHOLE_MAX_BYTES + 1]).status, 503);
    leader.handle(Input::Peer(other(), PeerMessage::ResponseWanted(1, u64::MAX)), at(0));
    assert_eq!(answer_read(&mut leader, 3, vec![0; WHOLE_MAX_BYTES + 1]).status, 200);
}

/// Such a server refused for ever, because it never learns which of its records are committed.
#[test]
fn a_server_that_starts_without_a_majority_gives_a_backup_of_its_whole_journal() {
    let mut records = records_of(&every_second());
    records[0] = Record::Config(Servers::of(ClusterId(1), vec![other(), node_id()]));
    for (records, jobs) in [(records, Some(1)), (Vec::new(), None)] {
        let mut node = node_after(records, 0);
        assert_eq!(testing::get(&mut node, "/v1/backup"), (503, "starting".into()));
        node.handle(Input::Tick, at(2));
        assert_eq!(testing::get(&mut node, "/v1/jobs"), (503, "starting".into()));
        let Some(jobs) = jobs else {
            assert_eq!(fate(&mut node, "/v1/backup"), "503", "an empty backup helps nobody");
            continue;
        };
        assert_eq!(fate(&mut node, "/v1/backup"), "200 no_leader");
        let stream = node.requests.streams.newest();
        let mut bytes = Vec::new();
        while node.produce(stream, &mut bytes) == Produced::More {}
        let text = String::from_utf8(bytes).unwrap();
        assert!(text.ends_with(&format!("\"jobs\":{jobs}}}\n")), "{text}");
        assert_eq!(node.state().applied(), Index(0), "the state has only committed records");
    }
}

mod reads;
mod revocation;

use std::assert_matches;

use bellwether_api::{Caller, Role};
use bellwether_base::ident::Epoch;
use bellwether_consensus::cluster::wire::FRAME_MAX_BYTES;
use bellwether_consensus::cluster::{Append, Envelope, Message};
use bellwether_consensus::journal::RawRecord;
use bellwether_http::{BodyPiece, Headers, Method};
use bellwether_job::Spec;
use bellwether_scheduler::store::{Member, Record, SCHEMA};

use super::*;
use crate::testing::{ask, at, every_second, node_after, node_id, records_of, sync, wired};
use crate::{Durable, Effect, Input, Node, Produced};

fn other() -> NodeId {
    NodeId::new(3).expect("not 0")
}

fn answer() -> Box<ForwardedResponse> {
    Box::new(Response::json(201, b"{}".to_vec()).into())
}

/// A forwarded request that a leader of any epoch may handle.
fn forward(number: u64, caller: Caller, request: Request) -> PeerMessage {
    PeerMessage::Forward(number, Box::new(ForwardedRequest { caller, request, epoch: None }))
}

/// Opens the request `id`, which the other node has forwarded with this number.
fn receive(node: &mut Node, id: RequestId, number: u64, takes_pieces: bool) {
    let forwarder = Forwarder { node: other(), number, epoch: None, takes_pieces };
    node.requests.table.open(id, Origin::Node(forwarder));
}

fn replies(node: &mut Node) -> Vec<u16> {
    let mut statuses = Vec::new();
    while let Some(effect) = node.poll_effect() {
        if let Effect::Reply(_, response) = effect {
            statuses.push(response.status);
        }
    }
    statuses
}

/// The messages to other nodes. Drops all other effects.
fn messages(node: &mut Node) -> Vec<PeerMessage> {
    let effects = std::iter::from_fn(|| node.poll_effect());
    let message = |effect| if let Effect::Send(_, message) = effect { Some(message) } else { None };
    // The node has no launcher, and reports that.
    effects.filter_map(message).filter(|it| !matches!(it, PeerMessage::Session(_))).collect()
}

/// A former leader that now follows another node.
fn follower() -> Node {
    follower_of(SCHEMA)
}

/// A former leader that now follows a node with this schema.
fn follower_of(schema: u16) -> Node {
    let mut node = node_after(records_of(&every_second()), 0);
    sync(&mut node);
    replicate(&mut node, 99, Vec::new());
    sync(&mut node);
    let Record::Node(me) = records_of(&every_second()).remove(2) else { panic!("a node") };
    let leader = Member { id: other(), name: "other".into(), schema, ..me };
    replicate(&mut node, 99, vec![Record::EpochStart { leader: other() }, Record::Node(leader)]);
    sync(&mut node);
    node
}

/// Lets the other node commit records in `epoch`. Operations are those of the client [`peer`].
fn replicate(node: &mut Node, epoch: u64, records: Vec<Record>) {
    let prev = node.replica.consensus().log().last();
    let epoch = Epoch(epoch);
    let now = node.now;
    let raw = |(index, record): (u64, Record)| {
        let actor = if matches!(record, Record::Operation(_)) {
            peer().who.to_string()
        } else {
            "node".into()
        };
        let kind = record.kind();
        let payload = record.encode(now.wall, &actor);
        RawRecord { index: Index(index), epoch, kind, schema: record.schema(), payload }
    };
    let records: Vec<RawRecord> = (prev.index.0 + 1..).zip(records).map(raw).collect();
    let commit = records.last().map_or(prev.index, |last| last.index);
    let message = Message::Append(Append { prev, records, commit, round: 1 });
    node.handle(Input::Peer(other(), PeerMessage::Consensus(Envelope { epoch, message })), now);
}

/// A request that another node than the leader has received over TCP.
fn request(path: &str, body: &str) -> Request {
    let mut headers = Headers::default();
    for (name, value) in [
        ("Host", "other.example"),
        ("Authorization", "Bearer secret"),
        ("Cookie", "a=b"),
        ("Accept", "*/*"),
        ("content-type", "application/json"),
        ("If-None-Match", "*"),
        ("IDEMPOTENCY-KEY", "once"),
        ("X-Epoch", "1"),
    ] {
        headers.push(name, value);
    }
    Request {
        method: Method::Post,
        path: path.into(),
        query: vec![("pretty".into(), String::new())],
        headers,
        body: body.into(),
        host: Some("other.example".into()),
        version_10: true,
    }
}

fn peer() -> Caller {
    Caller::new(Some(Role::Admin), "10.0.0.9:5", api::CallerOrigin::Network)
}

/// The message that a follower sends to its leader for an authorised request, or its own answer.
fn forwarded(node: &mut Node, request: Request) -> Result<PeerMessage, Response> {
    let peer = Caller { origin: api::CallerOrigin::Forwarded, ..peer() };
    let now = node.now;
    let request = Box::new(request);
    let id = node.requests.unused_id();
    node.handle(Input::Request { id, peer, request }, now);
    while let Some(effect) = node.poll_effect() {
        match effect {
            Effect::Send(to, message @ PeerMessage::Forward(..)) => {
                assert_eq!(to, other());
                return Ok(wired(node, message));
            }
            Effect::Reply(_, response) => return Err(response),
            _ => {}
        }
    }
    panic!("it is forwarded or answered");
}

/// The answer of a leader to a message from another node, after all its batches are durable.
fn answered(leader: &mut Node, message: PeerMessage) -> Response {
    let now = leader.now;
    leader.handle(Input::Peer(other(), message), now);
    first_answer(leader)
}

fn first_answer(leader: &mut Node) -> Response {
    let now = leader.now;
    for _ in 0..100_000 {
        match leader.poll_effect() {
            Some(Effect::Commit(batch)) => {
                let durable = Durable { ticket: batch.ticket, ..Durable::default() };
                leader.handle(Input::Durable(durable), now);
            }
            Some(Effect::Send(_, message @ PeerMessage::Response(..))) => {
                let PeerMessage::Response(_, _, answer) = wired(leader, message) else { continue };
                return answer.response;
            }
            Some(_) => {}
            None => leader.handle(Input::Tick, now),
        }
    }
    panic!("it never answers");
}

/// The numbers of forwarded requests began at 1 after each start. So a late answer to the first
/// request before a restart was sent to the first client after it.
#[test]
fn an_answer_to_a_request_from_before_a_restart_is_dropped() {
    let mut node = follower();
    let now = node.now;
    let Ok(PeerMessage::Forward(number, ..)) = forwarded(&mut node, request("/v1/jobs", "{}"))
    else {
        panic!("it is forwarded");
    };
    for stale in [0, 1, 2] {
        let message = PeerMessage::Response(stale, Index(0), answer());
        node.handle(Input::Peer(other(), message), now);
        assert_eq!(replies(&mut node), [] as [u16; 0], "{stale}");
    }
    let of_another = PeerMessage::Response(number, Index(0), answer());
    node.handle(Input::Peer(node_id(), of_another), now);
    assert_eq!(replies(&mut node), [] as [u16; 0], "of another node");
    node.handle(Input::Peer(other(), PeerMessage::Response(number, Index(0), answer())), now);
    assert_eq!(replies(&mut node), [201]);
}

/// The `Host` field contained the name of the node that had received the request. The leader
/// refused it, because that is not its own name.
#[test]
fn a_request_is_forwarded_without_credentials_and_accepted_with_any_host() {
    let mut leader = node_after(records_of(&every_second()), 0);
    sync(&mut leader);
    let body = r#"{"name":"new","schedule":"@manually","command":"true"}"#;
    let (peer, sent) = api::forwarded(peer(), request("/v1/jobs", body));
    let fields: Vec<_> = sent.headers.iter().map(|(name, _)| name).collect();
    assert_eq!(fields, ["Content-Type", "If-None-Match", "Idempotency-Key"]);
    assert_eq!((sent.host.as_deref(), sent.version_10), (None, false));
    assert_eq!((peer.role(), peer.who.to_string().as_str()), (Some(Role::Admin), "10.0.0.9:5"));
    let message = wired(&leader, forward(1, peer, sent));
    let done = answered(&mut leader, message.clone());
    assert_eq!(done.status, 201);
    let again = answered(&mut leader, message);
    assert!(again.headers.iter().any(|(name, _)| *name == "Idempotent-Replayed"), "{again:?}");
}

#[test]
fn a_request_that_does_not_fit_in_a_frame_is_refused_by_the_first_node() {
    let mut node = follower();
    let empty = forwarded(&mut node, request("/v1/jobs", "")).expect("it is sent on");
    let frame = empty.frame(node_id(), Index(0)).expect("it fits").len();
    let room = FRAME_MAX_BYTES - frame;
    let pairs = |count| Request {
        query: vec![("_".into(), String::new()); count],
        ..request("/v1/jobs", "")
    };
    for (request, is_sent) in [
        (request("/v1/jobs", &"x".repeat(room)), true),
        (request("/v1/jobs", &"x".repeat(room + 1)), false),
        (request("/v1/jobs", &"x".repeat(4 << 20)), false),
        (pairs(1_024), true),
        (pairs(1_025), false),
    ] {
        match forwarded(&mut node, request) {
            Ok(_) => assert!(is_sent),
            Err(refused) => {
                let Body::Bytes(body) = &refused.body else { panic!("{refused:?}") };
                let body = String::from_utf8_lossy(body);
                assert!(!is_sent && refused.status == 413, "{body}");
                assert!(body.contains("too_large") && body.contains("the leader itself"));
            }
        }
    }
}

#[test]
fn a_restore_is_forwarded_without_its_body_and_a_refusal_is_passed_on() {
    let mut node = follower();
    let restore = request("/v1/restore", "");
    let Ok(PeerMessage::Forward(number, ..)) = forwarded(&mut node, restore) else {
        panic!("it is forwarded");
    };
    let old = Box::new(api::unavailable(ErrorCode::NoLeader, "ask the leader itself, n1").into());
    let now = node.now;
    node.handle(Input::Peer(other(), PeerMessage::Response(number, Index(0), old)), now);
    assert_eq!(replies(&mut node), [503]);
}

/// Other restores were refused for as long as the node that had forwarded one was gone.
#[test]
fn a_leader_takes_the_wanted_piece_of_a_forwarded_restore_and_waits_a_minute_for_it() {
    let job = r#"[{"name":"new","schedule":"@manually","command":"true"}]"#;
    let whole = |bytes: &str| Some(BodyPiece { bytes: bytes.into(), is_last: true });
    // Who sends a piece, the number of the restore and of the piece, and the answer.
    for (from, number, at_piece, piece, status) in [
        (other(), 7, 0, whole(job), 200),
        (other(), 7, 0, whole("{"), 400),
        (other(), 7, 0, None, 400),
        (other(), 7, 1, whole(job), 503),
        (other(), 8, 0, whole(job), 503),
        (node_id(), 7, 0, whole(job), 503),
    ] {
        let spec = Spec { schedule: "@manually".into(), ..every_second() };
        let mut leader = node_after(records_of(&spec), 0);
        sync(&mut leader);
        let (peer, request) = api::forwarded(peer(), request("/v1/restore", ""));
        let message = wired(&leader, forward(7, peer, request));
        leader.handle(Input::Peer(other(), message), at(0));
        leader.handle(Input::Tick, at(0));
        assert_eq!(messages(&mut leader), [PeerMessage::BodyWanted(7, 0)]);
        leader.handle(Input::Peer(from, PeerMessage::BodyPiece(number, at_piece, piece)), at(0));
        if status == 503 {
            leader.handle(Input::Tick, at(59));
            assert_eq!(messages(&mut leader), []);
            leader.handle(Input::Tick, at(60));
        }
        assert_eq!(first_answer(&mut leader).status, status);
        assert_eq!(leader.state().jobs_by_name().len(), if status == 200 { 2 } else { 1 });
    }
}

/// A follower that has given up a restore, or has been restarted, must not delay the next one.
#[test]
fn a_follower_passes_on_the_wanted_pieces_of_its_own_restores_only() {
    let mut node = follower();
    let Ok(PeerMessage::Forward(number, ..)) = forwarded(&mut node, request("/v1/restore", ""))
    else {
        panic!("it is forwarded");
    };
    let now = node.now;
    for (from, number, piece) in
        [(other(), number + 1, 0), (other(), number, 1), (node_id(), number, 0)]
    {
        node.handle(Input::Peer(from, PeerMessage::BodyWanted(number, piece)), now);
        assert_eq!(messages(&mut node), [PeerMessage::BodyPiece(number, piece, None)]);
    }
    node.handle(Input::Peer(other(), PeerMessage::BodyWanted(number, 0)), now);
    assert_matches!(node.poll_effect(), Some(Effect::ReadBody(RequestId(1))));
    let piece = BodyPiece { bytes: b"[".to_vec(), is_last: false };
    node.handle(Input::Body(RequestId(1), Some(piece.clone())), now);
    assert_eq!(messages(&mut node), [PeerMessage::BodyPiece(number, 0, Some(piece))]);
    // The leader may still wait for the next piece when this node gives up.
    node.handle(Input::Peer(other(), PeerMessage::BodyWanted(number, 1)), now);
    node.handle(Input::Tick, at(60));
    assert_eq!(messages(&mut node), [PeerMessage::BodyPiece(number, 1, None)]);
}

/// The results of a restore are too long for one message. The client must see it if they are not
/// complete.
#[test]
fn a_follower_fetches_the_results_of_a_restore_and_cuts_the_answer_if_they_do_not_come() {
    let piece = |is_last| Some(BodyPiece { bytes: b"[]".to_vec(), is_last });
    // Who sends a piece, its number, and what the client gets then.
    for (from, at_piece, piece, expected) in [
        (other(), 0, piece(false), Produced::More),
        (other(), 0, piece(true), Produced::Done),
        (other(), 0, None, Produced::Cut),
        (other(), 1, piece(true), Produced::Waiting),
        (node_id(), 0, piece(true), Produced::Waiting),
    ] {
        let mut node = follower();
        let Ok(PeerMessage::Forward(number, ..)) = forwarded(&mut node, request("/v1/restore", ""))
        else {
            panic!("it is forwarded");
        };
        let head = PeerMessage::Response(
            number,
            Index(0),
            Box::new(Response::new(200, Body::Empty).into()),
        );
        node.handle(Input::Peer(other(), head), at(0));
        let effects: Vec<Effect> = std::iter::from_fn(|| node.poll_effect()).collect();
        let stream = effects.iter().find_map(|effect| match effect {
            Effect::Reply(_, Response { body: Body::Stream(stream), .. }) => Some(*stream),
            _ => None,
        });
        let stream = stream.expect("it is answered");
        let mut bytes = Vec::new();
        assert_eq!(node.produce(stream, &mut bytes), Produced::Waiting);
        assert_eq!(messages(&mut node), [PeerMessage::ResponseWanted(number, 0)]);
        node.handle(Input::Peer(from, PeerMessage::ResponsePiece(number, at_piece, piece)), at(1));
        assert_eq!(node.produce(stream, &mut bytes), expected);
        assert_eq!(bytes.is_empty(), matches!(expected, Produced::Cut | Produced::Waiting));
        if expected == Produced::Waiting {
            node.handle(Input::Tick, at(59));
            assert_eq!(node.produce(stream, &mut bytes), Produced::Waiting);
            node.handle(Input::Tick, at(60));
            assert_eq!(node.produce(stream, &mut bytes), Produced::Cut);
        }
    }
}

/// The product has no answers of this length. If there is one, it keeps its status, which says
/// whether the change was made.
#[test]
fn an_answer_that_is_too_long_keeps_its_status() {
    for (bytes, is_whole) in [(1 << 20, false), ((1 << 20) - 4_096, true)] {
        let mut node = node_after(records_of(&every_second()), 0);
        let id = RequestId(FIRST_RECEIVED | 5);
        receive(&mut node, id, 7, false);
        let long = Response::json(201, vec![b'x'; bytes]).header("Location", "/v1/jobs/a");
        node.effects.queue().clear();
        node.responder().reply(id, long.clone());
        let Some(Effect::Send(to, PeerMessage::Response(7, _, sent))) = node.poll_effect() else {
            panic!("it is answered");
        };
        let sent = sent.response;
        assert_eq!((to, sent.status, &sent.headers), (other(), 201, &long.headers));
        assert_eq!(sent == long, is_whole);
    }
}

/// The requests that the node forwards. Drops all other effects.
fn forwards(node: &mut Node) -> Vec<(u64, ForwardedRequest)> {
    let forward = |message| match message {
        PeerMessage::Forward(number, request) => Some((number, *request)),
        _ => None,
    };
    messages(node).into_iter().filter_map(forward).collect()
}

/// A message may arrive so late that its receiver leads again, and its sender has repeated it.
#[test]
fn a_leader_refuses_a_request_that_was_meant_for_another_epoch() {
    for (offset, status) in [(0, 200), (1, 503)] {
        let mut leader = node_after(records_of(&every_second()), 0);
        sync(&mut leader);
        let (caller, request) = api::forwarded(peer(), request("/v1/pause", ""));
        let epoch = Some(Epoch(leader.state().epoch().0 - offset));
        let sent = Box::new(ForwardedRequest { caller, request, epoch });
        let message = wired(&leader, PeerMessage::Forward(1, sent));
        assert_eq!(answered(&mut leader, message).status, status);
        assert_eq!(leader.state().paused().is_some(), status == 200);
    }
}

#[test]
fn a_change_is_repeated_only_if_it_has_certainly_had_no_effect() {
    let unpause = || vec![Record::Operation(bellwether_scheduler::store::Operation::Unpause)];
    // The request, and the records of the same client after it.
    for (path, records, is_repeated) in [
        ("/v1/pause", Vec::new(), true),
        ("/v1/pause", unpause(), false),
        ("/v1/voters/transfer", Vec::new(), false),
        ("/v1/jobs/a/notify-test", Vec::new(), false),
    ] {
        let mut node = follower();
        let message = forwarded(&mut node, request(path, "")).expect("it is forwarded");
        let PeerMessage::Forward(_, first) = message else { panic!("{message:?}") };
        assert_eq!(first.epoch, Some(Epoch(99)));
        replicate(&mut node, 99, records);
        replicate(&mut node, 100, Vec::new());
        sync(&mut node);
        replicate(&mut node, 100, vec![Record::EpochStart { leader: other() }]);
        let again = forwards(&mut node);
        let epochs: Vec<_> = again.iter().map(|(_, sent)| sent.epoch).collect();
        assert_eq!(epochs, is_repeated.then_some(Some(Epoch(100))).as_slice(), "{path}");
        if !is_repeated {
            node.handle(Input::Tick, at(2));
            assert_eq!(replies(&mut node), [504], "{path}");
        }
    }
}

#[test]
fn the_key_that_a_node_adds_makes_no_new_version_of_an_unchanged_job() {
    let mut node = follower();
    ask(&mut node, Method::Post, "/v1/jobs/a/enable", "");
    let sent = forwards(&mut node).remove(0).1.request;
    assert!(api::key_text(&sent, &api::Scope::default()).is_some(), "{sent:?}");
    let mut leader = node_after(records_of(&every_second()), 0);
    sync(&mut leader);
    let (peer, sent) = api::forwarded(peer(), sent);
    let before = leader.state().applied();
    let answer = answered(&mut leader, forward(1, peer, sent));
    assert_eq!((answer.status, leader.state().applied()), (200, before));
}

/// The message that a follower sends to its leader for a request of `peer`.
fn forwarded_for(peer: Caller, request: Request) -> Result<PeerMessage, Vec<u16>> {
    let mut node = follower();
    let now = node.now;
    let request = Box::new(request);
    node.handle(Input::Request { id: RequestId(1), peer, request }, now);
    let sent = node.effects.queue().iter().find_map(|effect| match effect {
        Effect::Send(_, message @ PeerMessage::Forward(..)) => Some(message.clone()),
        _ => None,
    });
    sent.map(|message| wired(&node, message)).ok_or_else(|| replies(&mut node))
}

#[test]
fn a_scope_reaches_the_leader() {
    let scope = api::Scope::default().with_jobs("b*").unwrap();
    let scoped =
        Caller::new(Some(Role::Write), "ci", api::CallerOrigin::WithToken).with_scope(scope);
    let query = vec![("cluster".to_owned(), String::new())];
    let metrics = Request { method: Method::Get, query, ..request("/metrics", "") };
    let mut leader = node_after(records_of(&every_second()), 0);
    sync(&mut leader);
    let message = forwarded_for(scoped.clone(), request("/v1/jobs/a/run", ""));
    let Ok(PeerMessage::Forward(number, sent)) = message else { panic!("{message:?}") };
    assert_eq!(sent.caller.scope(), scoped.scope());
    let (received, sent) = api::forwarded(sent.caller, sent.request);
    let answer = answered(&mut leader, forward(number, received, sent));
    assert_eq!(answer.status, 404);
    let auditor = Caller::new(Some(Role::Audit), "x", api::CallerOrigin::WithToken);
    let message = forwarded_for(auditor, metrics);
    let Ok(PeerMessage::Forward(_, sent)) = message else { panic!("{message:?}") };
    assert_eq!(sent.caller.role(), Some(Role::Audit));
}

#[test]
fn a_limit_to_urls_reaches_the_leader() {
    let alone = api::Scope::default().with_urls("http://a/,https://b/c").unwrap();
    for scope in [alone.clone(), alone.with_jobs("a*").unwrap().with_user("ann").unwrap()] {
        let caller =
            Caller::new(Some(Role::Write), "ci", api::CallerOrigin::WithToken).with_scope(scope);
        let read = Request { method: Method::Get, ..request("/v1/jobs/a", "") };
        for request in [request("/v1/jobs/a/run", ""), request("/v1/restore", ""), read] {
            let message = forwarded_for(caller.clone(), request);
            let Ok(PeerMessage::Forward(_, sent)) = message else { panic!("{message:?}") };
            assert_eq!(sent.caller.scope(), caller.scope());
        }
    }
}

#[test]
fn no_change_goes_to_a_leader_older_than_0_8_0() {
    for path in ["/v1/pause", "/v1/jobs/a/run", "/v1/restore"] {
        let mut node = follower_of(13);
        ask(&mut node, Method::Post, path, "");
        assert_eq!(crate::testing::answered(&mut node), ["503 not_upgraded"], "{path}");
        assert!(forwards(&mut node).is_empty(), "{path}");
    }
}

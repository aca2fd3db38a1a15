//! A leader and a node, without a network between them.

use std::assert_matches;

use bellwether_base::ident::{Boot, Index, NodeId, StoreId};

use super::leader_session::GREETING_SPREAD;
use super::*;
use crate::store::MemberState;

const SECOND: u64 = 1_000_000_000;

fn node(id: u32) -> NodeId {
    NodeId::new(id).unwrap()
}

fn member(id: u32) -> Member {
    Member {
        id: node(id),
        store: StoreId(1),
        boot: Boot(1),
        name: format!("n{id}"),
        address: String::new(),
        server: true,
        work: true,
        tags: Vec::new(),
        version: "1.0".into(),
        schema: 1,
        refused: None,
        state: MemberState::Registered,
    }
}

/// A leader and a node with an open session. Their clocks differ by 5 s.
fn session() -> (Sessions, LeaderSession) {
    let mut leader = Sessions::new(Epoch(2), Mono(0));
    let mut leader_session = LeaderSession::new(3);
    assert!(leader_session.leader_is(Some((node(1), Epoch(2))), Mono(6 * SECOND)));
    assert_eq!(leader_session.tick(&member(2), false, Mono(6 * SECOND)), None, "it may not greet");
    let (to, greeting) = leader_session.tick(&member(2), true, Mono(6 * SECOND)).unwrap();
    assert_eq!(to, node(1));
    let received = leader.receive(node(2), greeting, Mono(SECOND));
    assert_eq!(received, Some(SessionBody::Greeting(Box::new(member(2)))));
    let welcome = leader.welcome(node(2), Mono(SECOND)).unwrap();
    let received = leader_session.receive(node(1), welcome, Mono(6 * SECOND + 1_000));
    assert_matches!(received, Some(SessionBody::Welcome(..)));
    (leader, leader_session)
}

fn run(of: u32) -> RunId {
    RunId { group: Index(9), node: node(of), attempt: 1 }
}

#[test]
fn a_deadline_is_converted_to_the_clock_of_the_node() {
    let (mut leader, mut leader_session) = session();
    let beat = leader.message(node(2), SessionBody::Beat(Mono(3 * SECOND), BEAT_MIN)).unwrap();
    // This message was faster, so the clocks differ by 5 s and at most 400 ns.
    leader_session.receive(node(1), beat, Mono(8 * SECOND + 400));
    let slow = leader.message(node(2), SessionBody::Beat(Mono(4 * SECOND), BEAT_MIN)).unwrap();
    leader_session.receive(node(1), slow, Mono(11 * SECOND));
    assert_eq!(leader_session.local(Mono(60 * SECOND)), Mono(65 * SECOND + 400));
}

#[test]
fn a_missing_message_ends_the_session_on_both_sides() {
    for lost_of_node in [true, false] {
        let (mut leader, mut leader_session) = session();
        if lost_of_node {
            let _lost = leader_session.report(run(2), RunReport::Starting).unwrap();
            let (_, next) = leader_session.report(run(2), RunReport::NeverStarted).unwrap();
            assert_eq!(
                leader.receive(node(2), next, Mono(2 * SECOND)),
                Some(SessionBody::Over(None))
            );
            let over = leader.end(node(2), None).unwrap();
            assert_eq!(
                leader_session.receive(node(1), over, Mono(7 * SECOND)),
                Some(SessionBody::Over(None))
            );
            assert!(!leader.is_open(node(2)));
        } else {
            let _lost = leader.message(node(2), SessionBody::Question(run(2))).unwrap();
            let next = leader.message(node(2), SessionBody::Settle(run(2))).unwrap();
            assert_eq!(leader_session.receive(node(1), next, Mono(7 * SECOND)), None);
        }
        assert!(!leader_session.is_open());
        let at = leader_session.poll_timeout().unwrap();
        assert!(leader_session.tick(&member(2), true, at).is_some(), "it greets again");
    }
}

#[test]
fn messages_of_other_sessions_epochs_and_nodes_are_ignored() {
    let (mut leader, mut leader_session) = session();
    let (_, message) = leader_session.report(run(2), RunReport::Starting).unwrap();
    for (from, wrong) in [
        (3, message.clone()),
        (2, SessionMessage { session: message.session + 1, ..message.clone() }),
        (2, SessionMessage { epoch: Epoch(1), ..message.clone() }),
    ] {
        assert_eq!(leader.receive(node(from), wrong, Mono(2 * SECOND)), None);
    }
    let report = Some(SessionBody::Report(run(2), RunReport::Starting));
    assert_eq!(leader.receive(node(2), message.clone(), Mono(2 * SECOND)), report);
    let other = SessionMessage {
        number: 2,
        body: SessionBody::Report(run(3), RunReport::Starting),
        ..message
    };
    assert_eq!(leader.receive(node(2), other, Mono(2 * SECOND)), None);
    let question = leader.message(node(2), SessionBody::Question(run(2))).unwrap();
    assert_eq!(leader_session.receive(node(4), question.clone(), Mono(7 * SECOND)), None);
    let asked = leader_session.receive(node(1), question, Mono(7 * SECOND));
    assert_eq!(asked, Some(SessionBody::Question(run(2))));
}

#[test]
fn a_silent_node_gets_no_new_work_after_three_beats_and_loses_its_session_after_ten() {
    let (mut leader, _) = session();
    let at = |seconds: u64| Mono((1 + seconds) * SECOND);
    assert!(leader.is_responsive(node(2), at(6)) && !leader.is_responsive(node(2), at(7)));
    assert!(leader.tick(at(100)).1.is_empty(), "the leadership is young");
    assert_eq!(leader.tick(at(130)).1, [node(2)]);
}

/// Waking up costs an idle leader more than the beats themselves.
#[test]
fn the_beats_of_many_nodes_and_their_responses_come_together() {
    let mut leader = Sessions::new(Epoch(2), Mono(0));
    let began = |id: u32| Mono(u64::from(id) * SECOND / 50);
    let mut nodes: Vec<LeaderSession> = (0..100).map(LeaderSession::new).collect();
    for (id, session) in (2..).zip(&mut nodes) {
        session.leader_is(Some((node(1), Epoch(2))), began(id));
        leader.receive(node(id), session.tick(&member(id), true, began(id)).unwrap().1, began(id));
        session.receive(node(1), leader.welcome(node(id), began(id)).unwrap(), began(id));
    }
    let mut wake_ups = 0;
    while let Some(now) = leader.poll_timeout().filter(|at| at.0 < 22 * SECOND) {
        wake_ups += 1;
        assert!(nodes.iter().all(|session| session.poll_timeout() > Some(now)), "{now:?}");
        for (to, beat) in leader.tick(now).0 {
            let session = &mut nodes[to.get() as usize - 2];
            session.receive(node(1), beat, now);
            leader.receive(to, session.tick(&member(to.get()), true, now).unwrap().1, now);
            assert_eq!(leader.last_received(to), Some(now));
        }
    }
    assert!((10..=50).contains(&wake_ups), "{wake_ups} in ten beats");
}

/// A worker whose name was already in use greeted the leader again each second.
#[test]
fn a_refused_node_asks_less_and_less_often() {
    let (mut leader, mut leader_session) = session();
    let mut now = Mono(7 * SECOND);
    let over = leader.end(node(2), None).unwrap();
    assert_eq!(leader_session.receive(node(1), over, now), Some(SessionBody::Over(None)));
    for wait in [1, 2, 4, 8, 16, 16] {
        now = leader_session.poll_timeout().unwrap();
        let (_, greeting) = leader_session.tick(&member(2), true, now).unwrap();
        leader.receive(node(2), greeting, Mono(SECOND));
        let over = leader.end(node(2), Some("taken".into())).unwrap();
        assert_eq!(
            leader_session.receive(node(1), over, now),
            Some(SessionBody::Over(Some("taken".into())))
        );
        assert!(leader_session.is_answered() && !leader_session.is_open());
        let waits = leader_session.poll_timeout().unwrap().since(now);
        let wait = Duration::from_secs(wait);
        assert!((wait..wait + GREETING_SPREAD).contains(&waits), "{wait:?}: {waits:?}");
    }
    // Another leader may accept the node, and is asked at once.
    assert!(leader_session.leader_is(Some((node(3), Epoch(3))), now));
    assert_eq!(leader_session.poll_timeout(), Some(now));
    assert!(!leader_session.is_answered());
}

#[test]
fn the_number_of_sessions_is_limited() {
    let mut leader = Sessions::default();
    let count = SESSIONS_MAX as u32;
    for id in 1..=count + 1 {
        let body = SessionBody::Greeting(Box::new(member(id)));
        let message = SessionMessage { epoch: Epoch(0), session: 1, number: 0, body };
        let greets = leader.receive(node(id), message, Mono(0)).is_some();
        assert_eq!(greets, id <= count, "{id}");
    }
}

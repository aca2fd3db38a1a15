use std::time::Duration;

use bellwether_api::{Caller, Role};
use bellwether_base::codec::Codec;
use bellwether_base::exec::leftover::{Leftover, LeftoverQuestion};
use bellwether_base::exec::order::{
    INPUT_MAX_BYTES, LauncherCommand, LauncherEvent, Program, SpawnExtras, SpawnOrder,
    TAIL_MAX_BYTES, VARIABLES_MAX, WORDS_MAX,
};
use bellwether_base::exec::output::{
    LABEL_MAX_BYTES, LoggedRun, OutputPart, OutputQuestion, PIECE_BYTES, RANGES_MAX,
};
use bellwether_base::ident::{Boot, Instance, RunId, StoreId, StreamId};
use bellwether_base::rng::Rng;
use bellwether_base::time::{Mono, Wall};
use bellwether_consensus::cluster::Message;
use bellwether_consensus::journal::LogPosition;
use bellwether_http::{Body, BodyPiece, Headers, Method, Request, Response};
use bellwether_job::DefinitionError;
use bellwether_job::node_files::{
    FileFault, FileReceipt, NODE_JOBS_MAX, NODE_JOBS_MAX_BYTES, NodeFile, NodeFiles,
};
use bellwether_scheduler::audit::{Excerpt, Gap, LogName};
use bellwether_scheduler::problems::HostReport;
use bellwether_scheduler::run::session::{Order, RunReport, SessionBody};
use bellwether_scheduler::run::wire::{MEMBER_MAX_BYTES, OVER_MAX_BYTES};
use bellwether_scheduler::store::{
    ACTOR_MAX_BYTES, Ending, FinalState, Finding, Impairment, Member, MemberState, ProblemCause,
    ProblemSubject, Reason,
};

use super::requests::sent_caller;
use super::*;
use crate::testing::{every_second, node_after, records_of, sync};
use crate::{Effect, ForwardedRequest, Input, Node};
use bellwether_scheduler::run::session::Briefing;

fn node(id: u32) -> NodeId {
    NodeId::new(id).unwrap()
}

fn run() -> RunId {
    RunId { group: Index(17), node: node(2), attempt: 1 }
}

fn member() -> Member {
    Member {
        id: node(2),
        store: StoreId(3),
        boot: Boot(4),
        name: "n2".into(),
        address: "10.0.0.2:8946".into(),
        server: true,
        work: false,
        tags: vec![("a".into(), "1".into()), ("b".into(), String::new())],
        version: "1.0".into(),
        schema: 1,
        refused: None,
        state: MemberState::Left,
    }
}

fn order(program: Program) -> Order {
    let spawn = SpawnOrder {
        run: run(),
        instance: Instance(0),
        program,
        env: vec![("A".into(), "b".into())],
        cwd: Some("/".into()),
        timeout_ms: 5,
        kill_grace_ms: 6,
        tail_max_bytes: 7,
        extras: Box::default(),
    };
    Order { epoch: Epoch(5), deadline: Mono(9), spawn }
}

fn ending() -> Ending {
    Ending {
        exit_code: Some(2),
        reason: None,
        ..Ending::decided(FinalState::Failed, Reason::Overlap, Wall(8))
    }
}

fn said(said: SessionBody) -> PeerMessage {
    PeerMessage::Session(SessionMessage { epoch: Epoch(5), session: 6, number: 7, body: said })
}

fn peer() -> Caller {
    Caller::new(Some(Role::Write), "uid 0", bellwether_api::CallerOrigin::Forwarded)
}

fn request() -> Request {
    let mut headers = Headers::default();
    headers.push("If-Match", "\"3\"");
    Request {
        method: Method::Put,
        path: "/v1/jobs/a".into(),
        query: vec![("pretty".into(), String::new())],
        headers,
        body: b"{}".to_vec(),
        host: None,
        version_10: false,
    }
}

fn forward(peer: Caller, request: Request) -> PeerMessage {
    PeerMessage::Forward(11, Box::new(ForwardedRequest { caller: peer, request, epoch: None }))
}

fn answer(response: Response) -> PeerMessage {
    PeerMessage::Response(11, Index(12), Box::new(response.into()))
}

fn part(chunks: Vec<Vec<u8>>) -> SnapshotPart {
    let position = LogPosition { index: Index(20), epoch: Epoch(4), chain: 0xc0 };
    SnapshotPart { position, digest: [9; 32], number: 1, chunks, is_last: true }
}

/// One message of each kind, with the kind, the epoch and the bytes of the body. A cluster may
/// contain nodes of different versions, which all use these bytes. If you change them, you must
/// change the version of frames.
#[expect(clippy::too_many_lines, reason = "one value for each kind of message")]
fn all() -> Vec<(PeerMessage, u8, u8, &'static str)> {
    let words = Program::Words(vec!["a".into(), String::new()]);
    vec![
        (
            said(SessionBody::Greeting(Box::new(member()))),
            16,
            5,
            "0600000000000000 0700000000000000 02000000 0300000000000000 0400000000000000 \
             02000000 6e32 0d000000 31302e302e302e323a38393436 01 00 02000000 01000000 61 \
             01000000 31 01000000 62 00000000 03000000 312e30 0100 00 01",
        ),
        (
            said(SessionBody::Report(run(), RunReport::NeverStarted)),
            17,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000 00",
        ),
        (
            said(SessionBody::Report(run(), RunReport::Starting)),
            17,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000 01",
        ),
        (
            said(SessionBody::Report(run(), RunReport::Running(Wall(-1)))),
            17,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000 02 \
             ffffffffffffffff",
        ),
        (
            said(SessionBody::Report(run(), RunReport::Ended(ending(), b"bye".to_vec()))),
            17,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000 03 01 \
             00 01 02000000 00 0800000000000000 0800000000000000 0000000000000000 \
             0000000000000000 0000000000000000 0000000000000000 03000000 627965",
        ),
        (
            said(SessionBody::Beat(Mono(9), Duration::from_secs(2))),
            18,
            5,
            "0600000000000000 0700000000000000 0900000000000000 0094357700000000",
        ),
        (
            said(SessionBody::Welcome(Mono(9), Duration::from_secs(2))),
            19,
            5,
            "0600000000000000 0700000000000000 0900000000000000 0094357700000000",
        ),
        (
            said(SessionBody::Order(Box::new(order(words)))),
            20,
            5,
            "0600000000000000 0700000000000000 0900000000000000 1100000000000000 02000000 \
             01000000 0000000000000000 00 02000000 01000000 61 00000000 01000000 01000000 \
             41 01000000 62 01 01000000 2f 0500000000000000 0600000000000000 07000000",
        ),
        (
            said(SessionBody::Order(Box::new(order(Program::Shell("a".into()))))),
            20,
            5,
            "0600000000000000 0700000000000000 0900000000000000 1100000000000000 02000000 \
             01000000 0000000000000000 01 01000000 61 01000000 01000000 41 01000000 62 01 \
             01000000 2f 0500000000000000 0600000000000000 07000000",
        ),
        (
            said(SessionBody::Question(run())),
            21,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000",
        ),
        (
            said(SessionBody::Settle(run())),
            22,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000",
        ),
        (
            said(SessionBody::Publish(run(), Box::new(logged("a")))),
            25,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000
             01000000 61 04000000 372d612d 01 00",
        ),
        (
            said(SessionBody::Withdraw(run())),
            26,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000",
        ),
        (
            files("/a", vec![b"{}".into()]),
            29,
            5,
            "0600000000000000 0700000000000000 0100000000000000 03000000 555443 01000000 \
             02000000 2f61 01000000 02000000 7b7d 01000000 02000000 2f6b 00000000",
        ),
        (
            said(SessionBody::FilesStored(FileReceipt {
                number: 1,
                faults: vec![FileFault::new(2, 3, &DefinitionError::new("a", "b"))],
            })),
            30,
            5,
            "0600000000000000 0700000000000000 0100000000000000 01000000 01 02000000 03000000 \
             01 01000000 61 01000000 62",
        ),
        (said(SessionBody::ConditionWanted), 27, 5, "0600000000000000 0700000000000000"),
        (
            said(SessionBody::Condition(Some(Impairment::DiskFull))),
            28,
            5,
            "0600000000000000 0700000000000000 01 02",
        ),
        (
            said(SessionBody::Briefing(Box::new(Briefing {
                remaining_runs: Some(2),
                voters: vec![([1, 2, 3, 4], 5).into()],
            }))),
            31,
            5,
            "0600000000000000 0700000000000000 01 02000000 01000000 09000000 312e322e332e343a35",
        ),
        (
            said(SessionBody::Host(Box::new(HostReport {
                findings: vec![Finding::new(
                    ProblemCause::FileNotRead,
                    ProblemSubject::file("/"),
                    "a",
                )],
                recipients: Some(9),
                runs_left: 3,
                ..HostReport::default()
            }))),
            14,
            5,
            "0600000000000000 0700000000000000 01000000 01 01 01000000 2f 01000000 61 00000000 00 \
             01 0900000000000000 00 03000000 00000000 00 00",
        ),
        (said(SessionBody::Retired), 15, 5, "0600000000000000 0700000000000000"),
        (said(SessionBody::Over(None)), 23, 5, "0600000000000000 0700000000000000 00"),
        (
            said(SessionBody::Over(Some("no".into()))),
            23,
            5,
            "0600000000000000 0700000000000000 01 02000000 6e6f",
        ),
        (
            said(SessionBody::Kill(run())),
            24,
            5,
            "0600000000000000 0700000000000000 1100000000000000 02000000 01000000",
        ),
        (
            forward(peer(), request()),
            32,
            0,
            "0b00000000000000 01 02 05000000 7569642030 01 03 0a000000 \
             2f76312f6a6f62732f61 01000000 06000000 707265747479 00000000 01000000 02 \
             03000000 223322 02000000 7b7d",
        ),
        (
            answer(Response::json(201, b"{}".to_vec()).header("ETag", "\"3\"")),
            33,
            0,
            "0b00000000000000 0c00000000000000 c900 01000000 02 03000000 223322 01 \
             02000000 7b7d",
        ),
        (
            answer(Response::new(204, Body::Empty)),
            33,
            0,
            "0b00000000000000 0c00000000000000 cc00 00000000 00",
        ),
        (
            PeerMessage::SnapshotPart(part(vec![b"ab".to_vec(), b"c".to_vec()])),
            34,
            0,
            "1400000000000000 0400000000000000 c0000000 \
             0909090909090909090909090909090909090909090909090909090909090909 \
             0100000000000000 01 02000000 02000000 6162 01000000 63",
        ),
        (PeerMessage::SnapshotWanted(Index(20), 1), 35, 0, "1400000000000000 0100000000000000"),
        (PeerMessage::WhoLeads, 36, 0, ""),
        (PeerMessage::Leads(node(2), Epoch(5)), 37, 0, "02000000 0500000000000000"),
        (PeerMessage::ReadIndex(3), 38, 0, "0300000000000000"),
        (PeerMessage::ReadAt(3, Some(Index(20))), 39, 0, "0300000000000000 01 1400000000000000"),
        (PeerMessage::ReadAt(3, None), 39, 0, "0300000000000000 00"),
        (PeerMessage::BodyWanted(3, 4), 40, 0, "0300000000000000 0400000000000000"),
        (
            PeerMessage::BodyPiece(3, 4, Some(BodyPiece { bytes: b"ab".to_vec(), is_last: true })),
            41,
            0,
            "0300000000000000 0400000000000000 01 02000000 6162 01",
        ),
        (PeerMessage::BodyPiece(3, 4, None), 41, 0, "0300000000000000 0400000000000000 00"),
        (PeerMessage::ResponseWanted(3, 4), 42, 0, "0300000000000000 0400000000000000"),
        (
            PeerMessage::ResponsePiece(
                3,
                4,
                Some(BodyPiece { bytes: b"c".to_vec(), is_last: false }),
            ),
            43,
            0,
            "0300000000000000 0400000000000000 01 01000000 63 00",
        ),
        (
            PeerMessage::ReadOutput(OutputQuestion {
                number: 3,
                run: run(),
                offset: 4,
                wants_ranges: true,
            }),
            44,
            0,
            "0300000000000000 1100000000000000 02000000 01000000 0400000000000000 01",
        ),
        (
            output(OutputPart {
                wanted: 4,
                start: 5,
                bytes: b"c".to_vec(),
                kept: vec![(0, 2), (5, 6)],
                has_ranges: true,
            }),
            45,
            0,
            "0300000000000000 0400000000000000 0500000000000000 01000000 63 02000000 \
             0000000000000000 0200000000000000 0500000000000000 0600000000000000 01",
        ),
        (kill_leftovers(), 64, 0, LEFTOVER_BYTES[0]),
        (PeerMessage::Leftovers(3, Some(vec![leftover()])), 65, 0, LEFTOVER_BYTES[1]),
        (PeerMessage::Revoked(3), 66, 0, "0300000000000000"),
        (PeerMessage::AuditWanted(LogName::Runs, 3), 46, 0, "01 0300000000000000"),
        (
            PeerMessage::AuditExcerpt(LogName::Changes, 3, Excerpt::Lines(b"c".to_vec())),
            47,
            0,
            "00 0300000000000000 00 01000000 63",
        ),
        (
            PeerMessage::AuditExcerpt(
                LogName::Runs,
                3,
                Excerpt::Gap(Gap { last: 4, is_expired: true }),
            ),
            47,
            0,
            "01 0300000000000000 01 0400000000000000 01",
        ),
        (
            PeerMessage::Consensus(Envelope { epoch: Epoch(5), message: Message::Transfer }),
            9,
            5,
            "",
        ),
    ]
}

const LEFTOVER_BYTES: [&str; 2] = [
    "01000000 0300000000000000 01 01000000 61 01 1100000000000000 02000000 01000000",
    "0300000000000000 01 01000000 1100000000000000 02000000 01000000 01000000 61 02000000 \
     01000000 07000000 01",
];

fn files(path: &str, jobs: Vec<Vec<u8>>) -> PeerMessage {
    let files = vec![NodeFile { path: path.into(), jobs }];
    let kept = vec!["/k".into()];
    let all = NodeFiles { number: 1, zone: "UTC".into(), files, kept, kept_sections: Vec::new() };
    said(SessionBody::Files(Box::new(all)))
}

#[test]
fn both_sides_check_the_limits_of_files() {
    let job = |bytes: usize| vec![b' '; bytes];
    for (path, jobs, fits) in [
        ("/a", vec![job(2); NODE_JOBS_MAX], true),
        ("/a", vec![job(2); NODE_JOBS_MAX + 1], false),
        ("/a", vec![job(NODE_JOBS_MAX_BYTES - 28)], true),
        ("/a", vec![job(NODE_JOBS_MAX_BYTES - 27)], false),
        ("/a", Vec::new(), false),
        ("/k", vec![job(2)], false),
        ("a", vec![job(2)], false),
        ("/\x1b[2K", vec![job(2)], false),
        (&"/".repeat(513), vec![job(2)], false),
    ] {
        check(&files(path, jobs), fits, "list of files");
    }
}

fn kill_leftovers() -> PeerMessage {
    let job = Some("a".into());
    PeerMessage::LeftoversWanted(LeftoverQuestion { asker: (node(1), 3), job, kill: Some(run()) })
}

fn leftover() -> Leftover {
    Leftover { run: run(), job: "a".into(), count: 2, pids: vec![7], is_ending: true }
}

#[test]
fn the_longest_list_of_leftovers_fits_in_a_frame_and_a_longer_one_is_not_sent() {
    for (runs, pids, name, fits) in [
        (LEFTOVERS_MAX, PIDS_MAX, LABEL_MAX_BYTES, true),
        (LEFTOVERS_MAX + 1, 1, 1, false),
        (1, PIDS_MAX + 1, 1, false),
        (1, 1, LABEL_MAX_BYTES + 1, false),
    ] {
        let one = Leftover { pids: vec![7; pids], job: "a".repeat(name), ..leftover() };
        let frame = PeerMessage::Leftovers(3, Some(vec![one; runs])).frame(node(1), Index(0));
        assert_eq!(frame.is_ok(), fits, "{runs} {pids} {name}");
    }
}

fn output(part: OutputPart) -> PeerMessage {
    PeerMessage::OutputPart(3, part)
}

fn framed(message: &PeerMessage) -> Vec<u8> {
    message.frame(node(0xabc), Index(7)).unwrap()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn the_bytes_of_each_message_never_change() {
    for (message, kind, epoch, body) in all() {
        let header = format!("{kind:02x}010000bc0a0000{epoch:02x}000000000000000700000000000000");
        let frame = framed(&message);
        let body: String = body.split_whitespace().collect();
        assert_eq!(hex(&frame), format!("{header}{body}"), "{message:?}");
        let decoded = FrameContent { from: node(0xabc), config: Index(7), message };
        assert_eq!(PeerMessage::read(&frame), Ok(decoded));
    }
}

/// With the key of a worker, a peer can't give orders, vote, or act as another node.
#[test]
fn a_worker_may_send_only_messages_of_workers() {
    let worker = ProvenRole::Worker("n2".into());
    let greeting = |name: &str, server| {
        said(SessionBody::Greeting(Box::new(Member { name: name.into(), server, ..member() })))
    };
    let may = |message: PeerMessage, standing: &ProvenRole| {
        FrameContent { from: node(2), config: Index(0), message }.may_come_from(standing, None)
    };
    for (message, allowed) in [
        (greeting("n2", false), true),
        (greeting("n2", true), false),
        (greeting("n3", false), false),
        (said(SessionBody::Report(run(), RunReport::Starting)), true),
        (said(SessionBody::Beat(Mono(1), Duration::from_secs(2))), true),
        (said(SessionBody::Order(Box::new(order(Program::Shell("true".into()))))), false),
        (said(SessionBody::Settle(run())), false),
        (said(SessionBody::Withdraw(run())), false),
        (said(SessionBody::Condition(None)), true),
        (files("/a", Vec::new()), true),
        (said(SessionBody::FilesStored(FileReceipt { number: 1, faults: Vec::new() })), false),
        (said(SessionBody::Publish(run(), Box::new(logged("a")))), false),
        (PeerMessage::WhoLeads, true),
        (PeerMessage::Leads(node(2), Epoch(3)), false),
        (PeerMessage::ReadIndex(1), false),
        (PeerMessage::SnapshotWanted(Index(1), 0), false),
        (forward(peer(), request()), false),
        (PeerMessage::Revoked(1), false),
        (PeerMessage::BodyWanted(1, 0), false),
        (PeerMessage::BodyPiece(1, 0, None), false),
        (PeerMessage::ResponseWanted(1, 0), false),
        (PeerMessage::ResponsePiece(1, 0, None), false),
        (output(OutputPart::default()), true),
        (kill_leftovers(), false),
        (PeerMessage::Leftovers(1, None), true),
    ] {
        assert_eq!(may(message.clone(), &worker), allowed, "{message:?}");
        assert!(may(message.clone(), &ProvenRole::Server), "{message:?}");
        assert!(!may(message.clone(), &ProvenRole::UnknownPeer), "{message:?}");
    }
}

/// With the key of one worker, a peer could use the number of another node. It received the orders
/// of that node, reported its runs, and was registered in its place.
#[test]
fn a_worker_can_not_use_the_number_of_another_node() {
    let worker = ProvenRole::Worker("n2".into());
    let report = said(SessionBody::Report(run(), RunReport::Starting));
    let order = said(SessionBody::Order(Box::new(order(Program::Shell("true".into())))));
    let known = |name: &str, server, state| Member { name: name.into(), server, state, ..member() };
    for (known, may_tell, is_told) in [
        (known("n2", false, MemberState::Registered), true, true),
        (known("n3", false, MemberState::Registered), false, false),
        (known("n2", true, MemberState::Registered), false, false),
        // A node must leave the cluster before it can get another name.
        (known("n3", false, MemberState::Left), true, false),
    ] {
        let decoded = FrameContent { from: node(2), config: Index(0), message: report.clone() };
        assert_eq!(decoded.may_come_from(&worker, Some(&known)), may_tell, "{known:?}");
        assert!(decoded.may_come_from(&ProvenRole::Server, Some(&known)), "{known:?}");
        assert_eq!(order.is_for(Some(&known)).as_ref() == Some(&worker), is_told, "{known:?}");
    }
    assert_eq!(order.is_for(None), None);
    assert_eq!(PeerMessage::ReadIndex(1).is_for(None), Some(ProvenRole::Server));
}

#[test]
fn bodies_that_are_too_short_or_too_long_are_refused() {
    for (message, ..) in all() {
        let frame = framed(&message);
        for end in 0..frame.len() {
            assert!(PeerMessage::read(&frame[..end]).is_err(), "{end} bytes of {message:?}");
        }
        let longer = [frame.as_slice(), &[0]].concat();
        // An order may go on.
        let why = match &message {
            PeerMessage::Session(SessionMessage { body: SessionBody::Order(_), .. }) => {
                DecodeError::Short
            }
            _ => DecodeError::Trailing,
        };
        assert_eq!(PeerMessage::read(&longer), Err(WireError::Body(frame[0], why)));
    }
}

fn logged(job: &str) -> LoggedRun {
    LoggedRun { job: job.into(), execution: "7-a-".into(), to_log: true, to_syslog: false }
}

/// The frame of a message, encoded without any checks.
fn unchecked(message: &PeerMessage) -> Vec<u8> {
    let frame = |kind, epoch, write: &dyn Fn(&mut Encoder)| {
        let header = FrameHeader { kind, from: node(1), epoch, config: Index(0) };
        header.frame(|out| write(out)).unwrap()
    };
    match message {
        PeerMessage::Session(message) => {
            frame(message.kind(), message.epoch, &|out| message.encode(out))
        }
        PeerMessage::Consensus(_) => message.frame(node(1), Index(0)).unwrap(),
        _ => frame(message.kind(), Epoch(0), &|out| message.encode_fields(out)),
    }
}

fn check(message: &PeerMessage, fits: bool, what: &str) {
    match message.frame(node(1), Index(0)) {
        Ok(frame) => assert!(fits && frame == unchecked(message), "{what} is sent"),
        Err(WireError::Unsendable(said)) => assert!(!fits && said == what, "{what}: {said}"),
        Err(error) => panic!("{what}: {error}"),
    }
    match PeerMessage::read(&unchecked(message)) {
        Ok(decoded) => assert!(fits && decoded.message == *message, "{what} is taken"),
        Err(WireError::Body(_, DecodeError::Invalid(said))) => {
            assert!(!fits && said == what, "{what}: {said}");
        }
        Err(error) => panic!("{what}: {error}"),
    }
}

#[test]
fn both_sides_check_the_limits_of_session_messages() {
    let greeting = |member: Member| said(SessionBody::Greeting(Box::new(member)));
    let ordered = |spawn| {
        said(SessionBody::Order(Box::new(Order { spawn, ..order(Program::Shell("a".into())) })))
    };
    let spawn = || order(Program::Shell("a".into())).spawn;
    let over = |bytes: usize| said(SessionBody::Over(Some("x".repeat(bytes))));
    let ended = |bytes: usize| {
        said(SessionBody::Report(run(), RunReport::Ended(ending(), vec![b'x'; bytes])))
    };
    let room = MEMBER_MAX_BYTES - member().to_bytes().len();
    let tagged = |bytes: usize| {
        let tags = vec![("a".into(), "1".into()), ("b".into(), "x".repeat(bytes))];
        greeting(Member { tags, ..member() })
    };
    let tags = |keys: &[&str]| {
        let tags = keys.iter().map(|&key| (key.to_owned(), String::new())).collect();
        greeting(Member { tags, ..member() })
    };
    let named = |name: &str| greeting(Member { name: name.into(), ..member() });
    let at = |address: &str| greeting(Member { address: address.into(), ..member() });
    let words = |count| {
        let program = Program::Words(vec!["a".into(); count]);
        ordered(SpawnOrder { program, ..spawn() })
    };
    let variables = |count| {
        let env = vec![("A".into(), String::new()); count];
        ordered(SpawnOrder { env, ..spawn() })
    };
    let tail = |bytes: usize| ordered(SpawnOrder { tail_max_bytes: bytes as u32, ..spawn() });
    let input = |length: usize| {
        let extras = SpawnExtras { input: "x".repeat(length), ..SpawnExtras::default() };
        ordered(SpawnOrder { extras: Box::new(extras), ..spawn() })
    };
    let published =
        |length: usize| said(SessionBody::Publish(run(), Box::new(logged(&"x".repeat(length)))));
    let bytes = |count| output(OutputPart { bytes: vec![b'x'; count], ..OutputPart::default() });
    let kept = |count| output(OutputPart { kept: vec![(0, 1); count], ..OutputPart::default() });
    for (message, fits, what) in [
        (published(LABEL_MAX_BYTES), true, ""),
        (published(LABEL_MAX_BYTES + 1), false, "length of a name"),
        (bytes(PIECE_BYTES), true, ""),
        (bytes(PIECE_BYTES + 1), false, "length of an output"),
        (kept(RANGES_MAX), true, ""),
        (kept(RANGES_MAX + 1), false, "length of an output"),
        (tagged(room), true, ""),
        (tagged(room + 1), false, "length of a registration"),
        (tags(&["a", "b", "c"]), true, ""),
        (tags(&["b", "a"]), false, "list of tags"),
        (tags(&["a", "a"]), false, "list of tags"),
        (named("-rf"), false, "name of a node"),
        (named(""), false, "name of a node"),
        (at(""), true, ""),
        (at("a\n"), false, "address or version of a node"),
        (
            greeting(Member { version: "1\u{1b}".into(), ..member() }),
            false,
            "address or version of a node",
        ),
        (ended(TAIL_MAX_BYTES), true, ""),
        (ended(TAIL_MAX_BYTES + 1), false, "length of an output tail"),
        (words(WORDS_MAX), true, ""),
        (words(WORDS_MAX + 1), false, "length of an order"),
        (variables(VARIABLES_MAX), true, ""),
        (variables(VARIABLES_MAX + 1), false, "length of an order"),
        (tail(TAIL_MAX_BYTES), true, ""),
        (tail(TAIL_MAX_BYTES + 1), false, "length of an output tail"),
        (input(INPUT_MAX_BYTES), true, ""),
        (input(INPUT_MAX_BYTES + 1), false, "length of an input"),
        (over(OVER_MAX_BYTES), true, ""),
        (over(OVER_MAX_BYTES + 1), false, "length of a reason"),
    ] {
        check(&message, fits, what);
    }
    // These messages can't be encoded, so the receiver needs no check.
    let stale = Order { epoch: Epoch(4), ..order(Program::Shell("a".into())) };
    for (message, what) in [
        (said(SessionBody::Order(Box::new(stale))), "epoch of an order"),
        (said(SessionBody::Beat(Mono(0), Duration::MAX)), "time between beats"),
    ] {
        assert_eq!(message.frame(node(1), Index(0)), Err(WireError::Unsendable(what)));
    }
}

#[test]
fn both_sides_check_the_limits_of_requests_and_answers() {
    let who = |bytes: usize| forward(Caller { who: "x".repeat(bytes).into(), ..peer() }, request());
    let path = |path: &str| forward(peer(), Request { path: path.into(), ..request() });
    let pairs = |count| {
        let query = vec![("a".into(), String::new()); count];
        forward(peer(), Request { query, ..request() })
    };
    let fields = |count| {
        let mut headers = Headers::default();
        (0..count).for_each(|_| headers.push("If-Match", "*"));
        forward(peer(), Request { headers, ..request() })
    };
    let status = |status| answer(Response::new(status, Body::Empty));
    let answered = |count| {
        let headers = vec![("ETag", String::new()); count];
        answer(Response { headers, ..Response::new(200, Body::Empty) })
    };
    for (message, fits, what) in [
        (who(ACTOR_MAX_BYTES), true, ""),
        (who(ACTOR_MAX_BYTES + 1), false, "name of the caller"),
        (path("/"), true, ""),
        (path(""), false, "path"),
        (path("*"), false, "path"),
        (path("/a b"), false, "path"),
        (path("/\u{e9}"), false, "path"),
        (pairs(1_024), true, ""),
        (pairs(1_025), false, "number of fields"),
        (fields(1_024), true, ""),
        (fields(1_025), false, "number of fields"),
        (status(199), false, "status"),
        (status(599), true, ""),
        (status(600), false, "status"),
        (answered(1_024), true, ""),
        (answered(1_025), false, "number of fields"),
        (PeerMessage::SnapshotPart(part(vec![vec![1; CHUNK_MAX_BYTES]])), true, ""),
        (
            PeerMessage::SnapshotPart(part(vec![vec![1; CHUNK_MAX_BYTES + 1]])),
            false,
            "length of a chunk",
        ),
        (PeerMessage::SnapshotPart(part(vec![Vec::new()])), false, "length of a chunk"),
        (PeerMessage::SnapshotPart(part(Vec::new())), true, ""),
    ] {
        check(&message, fits, what);
    }
}

/// Names that are not in the fixed lists can't be sent.
#[test]
fn only_listed_header_names_are_forwarded() {
    let mut headers = Headers::default();
    headers.push("Authorization", "Bearer x");
    let stream = Body::Stream(StreamId(1));
    for (message, what) in [
        (forward(peer(), Request { method: Method::Other("GET".into()), ..request() }), "method"),
        (forward(peer(), Request { headers, ..request() }), "header field of a request"),
        (forward(peer(), Request { host: Some("a".into()), ..request() }), "host of a request"),
        (forward(peer(), Request { version_10: true, ..request() }), "host of a request"),
        (answer(Response::new(200, stream)), "a body that is made piece by piece"),
        (answer(Response::new(200, Body::Empty).header("X", "y")), "header field of a response"),
    ] {
        assert_eq!(message.frame(node(1), Index(0)), Err(WireError::Unsendable(what)));
    }
    let of_forward = framed(&forward(peer(), request()));
    let of_answer = framed(&answer(Response::new(200, Body::Empty).header("ETag", "")));
    let of_report = framed(&said(SessionBody::Report(run(), RunReport::Starting)));
    let end = of_forward.len();
    for (frame, at, byte, what) in [
        (&of_forward, HEADER + 8 + 1, 5, "role"),
        (&of_forward, HEADER + 8 + 2 + 9, 2, "truth value"),
        (&of_forward, HEADER + 8 + 2 + 9 + 1, 7, "method"),
        (&of_forward, end - 6 - 8, 5, "header field of a request"),
        (&of_answer, HEADER + 8 + 8 + 2 + 4, 12, "header field of a response"),
        (&of_report, of_report.len() - 1, 6, "report"),
    ] {
        let mut bad = frame.clone();
        bad[at] = byte;
        let refused = WireError::Body(frame[0], DecodeError::Invalid(what));
        assert_eq!(PeerMessage::read(&bad), Err(refused), "{byte} at {at}");
    }
    for (at, byte, refused) in [
        (0, 13, WireError::Kind(13)),
        (0, 67, WireError::Kind(67)),
        (0, 48, WireError::Kind(48)),
        (1, 2, WireError::Version(2)),
        (8, 1, WireError::Header(DecodeError::Invalid("epoch"))),
    ] {
        let mut bad = of_forward.clone();
        bad[at] = byte;
        assert_eq!(PeerMessage::read(&bad), Err(refused));
    }
}

const HEADER: usize = bellwether_consensus::cluster::wire::HEADER_BYTES;

#[test]
fn a_body_that_is_too_long_is_refused_with_its_length() {
    let message = |bytes: usize| forward(peer(), Request { body: vec![b'x'; bytes], ..request() });
    let room = BODY_MAX_BYTES - (framed(&message(0)).len() - HEADER);
    assert!(message(room).frame(node(1), Index(0)).is_ok());
    let long = WireError::TooLong(HEADER + BODY_MAX_BYTES + 1);
    assert_eq!(message(room + 1).frame(node(1), Index(0)), Err(long));
}

#[test]
fn the_largest_part_of_a_snapshot_fits() {
    // As many chunks as possible before the last one exceeds the size.
    for chunk in [1, 1_000, PART_BYTES / 3] {
        let count = PART_BYTES.div_ceil(CHUNK_BYTES + chunk) - 1;
        let mut chunks = vec![vec![1; chunk]; count];
        assert!(count * (CHUNK_BYTES + chunk) < PART_BYTES);
        chunks.push(vec![1; CHUNK_MAX_BYTES]);
        check(&PeerMessage::SnapshotPart(part(chunks)), true, "");
    }
}

/// A job of the maximum size, whose text needs the most space when it is shown.
fn job(bytes: usize) -> String {
    let value = |bytes: usize| "\\\"\\u0001".repeat(bytes / 8);
    let name = "x".repeat(128);
    let env: Vec<String> =
        (0..bytes / 8_000).map(|at| format!(r#""V{at}":"{}""#, value(8_000))).collect();
    let env = env.join(",");
    let note = value(bytes % 8_000);
    let start = format!(r#""name":"{name}","schedule":"@manually","command":"true""#);
    format!(r#"{{{start},"env":{{{env}}},"note":"{note}"}}"#)
}

/// The messages of a leader to another node, its orders to the launcher, and the length of its
/// records.
#[derive(Default)]
struct Heard {
    answers: Vec<Response>,
    orders: Vec<SpawnOrder>,
    longest_record: usize,
}

fn hear(leader: &mut Node, input: Input) -> Heard {
    let mut messages = Heard::default();
    let now = leader.now;
    leader.handle(input, now);
    while let Some(effect) = leader.poll_effect() {
        match effect {
            Effect::Commit(batch) => {
                let lengths = batch.records.iter().map(|raw| raw.payload.len());
                messages.longest_record = lengths.max().unwrap_or(0).max(messages.longest_record);
                let ticket = batch.ticket;
                let durable = crate::Durable { ticket, ..crate::Durable::default() };
                leader.handle(Input::Durable(durable), now);
            }
            Effect::Send(_, message) => {
                framed(&message);
                let PeerMessage::Response(_, _, response) = message else { continue };
                messages.answers.push(response.response);
            }
            Effect::Launcher(LauncherCommand::Spawn(order)) => messages.orders.push(order),
            _ => {}
        }
    }
    messages
}

#[test]
fn the_largest_job_fits_in_all_messages() {
    let mut leader = node_after(records_of(&every_second()), 0);
    sync(&mut leader);
    assert!(leader.leads());
    let event = LauncherEvent::Welcome { instance: Instance(5), table: Vec::new() };
    hear(&mut leader, Input::Launcher(event));
    let mut tell = |method: Method, path: &str, body: String| {
        let path = path.to_owned();
        let query = vec![("pretty".to_owned(), String::new())];
        let headers = Headers::default();
        let request = Request { method, path, query, headers, body: body.into(), ..request() };
        hear(&mut leader, Input::Peer(node(2), forward(peer(), request)))
    };
    let mut fits = 0_usize;
    let mut too_large = 1_usize << 20;
    while too_large - fits > 8 {
        let bytes = fits.midpoint(too_large);
        let messages = tell(Method::Post, "/v1/jobs", job(bytes));
        match messages.answers[0].status {
            200 | 201 => fits = bytes,
            400 => too_large = bytes,
            other => panic!("{other}"),
        }
    }
    let stored = tell(Method::Post, "/v1/jobs", job(fits));
    let ran = tell(Method::Post, &format!("/v1/jobs/{}", "x".repeat(128)), String::new());
    let chunks = leader.state().snapshot();
    let chunk = chunks.iter().map(Vec::len).max().unwrap();
    let spec = leader.state().job_named(&"x".repeat(128)).unwrap().spec.len();
    assert!(spec > bellwether_job::spec::SPEC_MAX_BYTES - 100, "{spec} bytes are not the most");
    for answer in stored.answers.iter().chain(&ran.answers) {
        let Body::Bytes(body) = &answer.body else { panic!("{answer:?}") };
        assert!(answer.status < 300 && body.len() > spec, "{}", answer.status);
    }
    // None of it comes near its limit.
    assert!(stored.longest_record < bellwether_consensus::journal::PAYLOAD_MAX_BYTES / 4);
    assert!(chunk < CHUNK_MAX_BYTES / 2);
    let [spawn] = &ran.orders[..] else { panic!("it is ordered once") };
    let spawn = spawn.clone();
    check(
        &said(SessionBody::Order(Box::new(Order { epoch: Epoch(5), deadline: Mono(0), spawn }))),
        true,
        "",
    );
}

#[test]
fn each_message_has_only_one_encoding() {
    let frames: Vec<Vec<u8>> = all().iter().map(|(message, ..)| framed(message)).collect();
    let mut taken = 0;
    for seed in 0..20_000 {
        let mut rng = Rng::new(seed);
        let mut frame = frames[rng.below(frames.len() as u64) as usize].clone();
        for _ in 0..=rng.below(3) {
            let at = rng.below(frame.len() as u64) as usize;
            frame[at] = [0, 1, 2, 0xff, rng.next_u64() as u8][rng.below(5) as usize];
        }
        let Ok(decoded) = PeerMessage::read(&frame) else { continue };
        let again = decoded.message.frame(decoded.from, decoded.config).unwrap();
        assert_eq!(again, frame, "seed {seed}: {:?}", decoded.message);
        taken += 1;
    }
    assert!(taken > 1_000, "only {taken} inputs were messages");
}

/// Released versions refuse a message in which the number of the role is above 3.
#[test]
fn a_caller_with_a_scope_has_a_role_that_no_released_version_knows() {
    let decode = |bytes: &[u8]| sent_caller::decode(&mut Decoder::new(bytes));
    let scope =
        bellwether_api::Scope::default().with_jobs("a*,b").and_then(|it| it.with_user("ann"));
    let scope = scope.and_then(|it| it.with_node("n1")).unwrap();
    for (role, uid) in Role::ALL.into_iter().flat_map(|it| [(it, None), (it, Some(1_000))]) {
        let grant = bellwether_api::Grant { role, scope: scope.clone().with_uid(uid) };
        let caller = Caller { grants: vec![grant], ..peer() };
        let mut out = Encoder::new();
        sent_caller::encode(&caller, &mut out);
        let bytes = out.into_bytes();
        assert!(bytes[0] == 1 && bytes[1] > 3, "{bytes:?}");
        assert_eq!(decode(&bytes), Ok(caller));
    }
    let without_limits = [1, 0x80, 0, 0, 0, 0, 0, 0, 0, 1];
    assert_eq!(decode(&without_limits), Err(DecodeError::Invalid("scope")));
}

/// Released versions read the epoch from the header field with the number 4.
#[test]
fn the_epoch_of_a_forwarded_request_is_its_last_header_field() {
    let with_last_field = |value: &str| {
        let mut request = request();
        request.headers.push("If-None-Match", value);
        framed(&forward(peer(), request))
    };
    let epoch = Some(Epoch(99));
    let sent = ForwardedRequest { caller: peer(), request: request(), epoch };
    let typed = framed(&PeerMessage::Forward(11, Box::new(sent)));
    let plain = with_last_field("99");
    let field = plain.iter().zip(&typed).position(|(plain, typed)| plain != typed).unwrap();
    for (value, is_valid) in [("99", true), ("+9", false), ("09", false), ("no", false)] {
        let mut frame = with_last_field(value);
        frame[field] = 4;
        assert_eq!(frame == typed, is_valid, "{value}");
        match PeerMessage::read(&frame).map(|content| content.message) {
            Ok(PeerMessage::Forward(_, read)) => assert!(is_valid && read.epoch == epoch),
            other => assert!(!is_valid && other.is_err(), "{value}: {other:?}"),
        }
    }
}

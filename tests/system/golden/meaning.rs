//! Fields that trade places in a reader and its writer alike are seen here only: these are the
//! values of which the recorded gossip and the recorded words of agent and launcher tell.

use super::frames::recorded_frame;
use bellwether::cluster::Voters;
use bellwether::codec::Codec;
use bellwether::exec::order::{
    EndCause, Exit, ExitStatus, LauncherCommand, ListedRun, Process, Program, SpawnOrder,
    StartFailure, StartStage,
};
use bellwether::ident::{Boot, BootId, ClusterId, Epoch, Index, Instance, NodeId, RunId, StoreId};
use bellwether::launcher::protocol::{self, LauncherReply};
use bellwether::mesh::genesis::{Genesis, GenesisError, GenesisMessage};
use bellwether::mesh::gossip::{
    Datagram, Description, GossipBody, GossipHeader, List, MemberStatus, Meta, Update,
};
use bellwether::time::Wall;

const CLUSTER: ClusterId = ClusterId(0x1234);

fn node(number: u32) -> NodeId {
    NodeId::new(number).expect("it is not 0")
}

#[track_caller]
fn check(kind: &str, name: &str, written: &[u8]) {
    assert_eq!(written, recorded_frame(kind, name), "{kind} {name}");
}

fn update(number: u32, state: MemberStatus) -> Update {
    Update { node: node(number), boot: Boot(0x44), incarnation: 5, state, version: 6 }
}

fn card(address: &str, server: bool) -> Description {
    let meta = Meta {
        address: address.parse().expect("an address"),
        name: "n3".into(),
        store: StoreId(0x33),
        cluster: CLUSTER,
        server,
        expect: 3,
        tags: vec![("a".into(), "1".into()), ("b".into(), String::new())],
    };
    Description { node: node(3), boot: Boot(0x44), version: 2, meta }
}

#[test]
fn the_gossip_tells_what_it_told() {
    let leader = Some((Epoch(5), node(2)));
    let header = GossipHeader { cluster: CLUSTER, sender: update(1, MemberStatus::Alive), leader };
    let gone = GossipHeader { sender: update(1, MemberStatus::Left), leader: None, ..header };
    let states =
        [MemberStatus::Alive, MemberStatus::Suspect, MemberStatus::Dead, MemberStatus::Left];
    let news: Vec<Update> = states.into_iter().zip(4..).map(|(at, id)| update(id, at)).collect();
    let cards = vec![card("10.0.0.3:8946", true), card("[2001:db8::3]:8946", false)];
    for (name, body) in [
        ("ping", GossipBody::Ping { seq: 7, target: node(2), origin: node(3) }),
        ("ping-for", GossipBody::PingRequest { seq: 7, target: node(2) }),
        ("ack", GossipBody::Ack { seq: 7, subject: node(2), origin: node(3) }),
        ("ask", GossipBody::Query(vec![node(2), node(3)])),
        ("cards", GossipBody::Descriptions(cards)),
        ("news", GossipBody::Updates),
    ] {
        let alone = Datagram { header, body: body.clone(), updates: Vec::new() };
        check("datagram", name, &alone.encode());
        let full = Datagram { header: gone, body, updates: news.clone() };
        check("datagram", &format!("{name}-with-updates"), &full.encode());
    }
    let known = (Update { node: node(3), ..news[0] }, Some(card("10.0.0.3:8946", true)));
    let entries: Vec<_> = news.iter().map(|update| (*update, None)).chain([known]).collect();
    for (name, is_answer) in [("question", false), ("answer", true)] {
        check("list", name, &List { header, is_answer, entries: entries.clone() }.encode());
    }
}

#[test]
fn founders_tell_what_they_told() {
    let founders = Voters::new(vec![node(1), node(2), node(3)]).expect("they are three");
    let genesis = Genesis { cluster: CLUSTER, wall: Wall(5), founders };
    for (name, word) in [
        ("propose", GenesisMessage::Propose(genesis)),
        ("agree", GenesisMessage::Agree(CLUSTER)),
        ("refuse-another", GenesisMessage::Refuse(CLUSTER, GenesisError::Another)),
        ("refuse-expects", GenesisMessage::Refuse(CLUSTER, GenesisError::Expects(5))),
    ] {
        check("founding", name, &word.to_bytes());
    }
}

fn run() -> RunId {
    RunId { group: Index(0x1122), node: node(2), attempt: 3 }
}

#[test]
fn an_agent_orders_what_it_ordered() {
    let words = SpawnOrder {
        run: run(),
        instance: Instance(9),
        program: Program::Words(vec!["echo".into(), String::new()]),
        env: vec![("A".into(), "b=ß".into())],
        cwd: Some("/tmp".into()),
        timeout_ms: 5,
        kill_grace_ms: 6,
        tail_max_bytes: 7,
        extras: Box::default(),
    };
    let program = Program::Shell("echo".into());
    let shell = SpawnOrder { program, env: Vec::new(), cwd: None, ..words.clone() };
    for (name, command) in [
        ("spawn-words", LauncherCommand::Spawn(words)),
        ("spawn-a-shell", LauncherCommand::Spawn(shell)),
        ("kill", LauncherCommand::Kill(run())),
        ("ack", LauncherCommand::Ack(run())),
    ] {
        let mut out = Vec::new();
        protocol::encode_hello(1, &mut out);
        protocol::encode_command(&command, &mut out).expect("it is short");
        check("to-launcher", name, &out);
    }
}

#[test]
fn a_launcher_tells_what_it_told() {
    let ended = |status, cause| {
        ListedRun::Ended(Exit {
            status,
            cause,
            started: Wall(1),
            finished: Wall(2),
            duration_ms: 3,
            cpu_ms: 4,
            max_rss_bytes: 5,
            output_bytes: 6,
            tail: b"bye\n".to_vec(),
        })
    };
    let process = Process { pid: 5, start_ticks: 6, boot: BootId(7) };
    let stages = [
        StartStage::Pipe,
        StartStage::Fork,
        StartStage::Session,
        StartStage::Descriptors,
        StartStage::Limits,
        StartStage::User,
        StartStage::Directory,
        StartStage::Exec,
        StartStage::Refused,
    ];
    let failed = |stage| ListedRun::Failed(StartFailure { stage, errno: 2, at: Wall(8) });
    let known = [
        ListedRun::Running(process, Wall(8)),
        ended(ExitStatus::Code(0), EndCause::Own),
        ended(ExitStatus::Code(3), EndCause::TimedOut),
        ended(ExitStatus::Signal(9), EndCause::Killed),
    ];
    let mut out = Vec::new();
    protocol::encode_answer(&LauncherReply::Welcome(Instance(9)), &mut out);
    for entry in known.into_iter().chain(stages.map(failed)) {
        protocol::encode_answer(&LauncherReply::Listed(run(), entry), &mut out);
    }
    protocol::encode_answer(&LauncherReply::ListedAll, &mut out);
    check("from-launcher", "welcome-with-every-entry", &out);
}

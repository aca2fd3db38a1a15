//! Three servers. One of them is unreachable until the records that it lacks are only in the
//! snapshots of the others.

use std::collections::{BTreeMap, VecDeque};

use bellwether_api::{Caller, HostRule, Role};
use bellwether_base::ident::{Boot, ClusterId, Epoch, Index, Lineage, NodeId, RequestId, StoreId};
use bellwether_base::time::{Mono, Now};
use bellwether_consensus::cluster::Promise;
use bellwether_consensus::journal::LogPosition;
use bellwether_consensus::journal::RawRecord;
use bellwether_cron::Zone;
use bellwether_http::{Headers, Method, Request};
use bellwether_scheduler::store::{Entry, Record, SCHEMA, Servers, State};
use bellwether_settings::Settings;

use crate::testing::wired;
use crate::{
    DirectoryIdentity, Durable, Effect, Input, Node, NodeSettings, PeerMessage, RELEASE,
    RecoveredData, SnapshotEvent, SnapshotPart, SnapshotWork,
};

/// Chunks in a part.
const PART: usize = 2;
const JOBS: u32 = 3_000;
const ALL: [u32; 3] = [7, 8, 9];

struct Server {
    node: Node,
    inbox: VecDeque<Input>,
    /// The chunks of the newest snapshot, complete or not, and its last record.
    chunks: Vec<Vec<u8>>,
    position: LogPosition,
    journal: Vec<RawRecord>,
}

struct Group {
    now: Now,
    servers: BTreeMap<NodeId, Server>,
    /// The part with this number is lost once.
    lose: Option<u64>,
    away: Option<NodeId>,
}

fn id(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

fn server(me: u32, now: Now) -> Server {
    let record = Record::Config(Servers::of(ClusterId(1), ALL.map(id).to_vec()));
    let first = RawRecord {
        index: Index(1),
        epoch: Epoch(0),
        kind: record.kind(),
        schema: SCHEMA,
        payload: record.encode(RELEASE, "test"),
    };
    let actor = "test".into();
    let entry = Entry { index: Index(1), epoch: Epoch(0), wall: RELEASE, actor, record };
    let promise = Promise::default();
    let store = StoreId(u64::from(me));
    let boot = Boot(1);
    let found = RecoveredData {
        identity: DirectoryIdentity {
            node: id(me),
            store,
            found: Lineage::default(),
            boot,
            promise,
        },
        state: State::new(),
        records: vec![entry],
        runs: Vec::new(),
        checkpoint: None,
    };
    let settings = NodeSettings {
        disk_budget: Default::default(),
        founders: Vec::new(),
        values: Settings {
            running_max: 1,
            snapshot_bytes: Some(1),
            metrics_jobs: 2,
            ..Settings::default()
        },
        name: format!("n{me}"),
        user: "agent".into(),
        tags: Vec::new(),
        address: String::new(),
        api_address: None,
        server: true,
        work: true,
        default_zone: "UTC".into(),
        hosts: HostRule::default(),
        waiting_per_node: 100,
        stops_jobs: None,
        // A snapshot is due as soon as there is a record.
        schema: SCHEMA,
        read_at_once: 2,
        restored_at_once: 2,
        replayed_at_once: crate::REPLAYED_AT_ONCE,
        seed: u64::from(me),
        warnings: Vec::new(),
        notifications: bellwether_notification::NotificationSettings::default(),
        encrypted: false,
    };
    let zones = BTreeMap::from([("UTC".to_owned(), Zone::utc())]);
    let node = Node::new(settings, Box::new(zones), found, now);
    let inbox = VecDeque::new();
    let chunks = Vec::new();
    let journal = vec![first];
    Server { node, inbox, chunks, position: LogPosition::default(), journal }
}

impl Group {
    fn new() -> Self {
        let now = Now { mono: Mono(1_000_000_000), wall: RELEASE };
        let servers = ALL.map(|me| (id(me), server(me, now))).into();
        Self { now, servers, lose: None, away: None }
    }

    fn get(&self, number: u32) -> &Server {
        &self.servers[&id(number)]
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.now.mono = Mono(self.now.mono.0 + 10_000_000);
            self.now.wall.0 += 10;
            for me in ALL.map(id) {
                let due = |node: &Node, now| node.poll_timeout().is_some_and(|at| at <= now);
                let server = self.servers.get_mut(&me).unwrap();
                if due(&server.node, self.now.mono) {
                    server.inbox.push_back(Input::Tick);
                }
                self.effects(me);
                while let Some(input) = self.servers.get_mut(&me).unwrap().inbox.pop_front() {
                    self.servers.get_mut(&me).unwrap().node.handle(input, self.now);
                    self.effects(me);
                }
            }
        }
    }

    fn effects(&mut self, me: NodeId) {
        while let Some(effect) = self.servers.get_mut(&me).unwrap().node.poll_effect() {
            let server = self.servers.get_mut(&me).unwrap();
            match effect {
                Effect::Commit(batch) => {
                    server.journal.retain(|raw| batch.cut.is_none_or(|keep| raw.index <= keep));
                    server.journal.extend(batch.records);
                    let ticket = batch.ticket;
                    let journal_bytes = 2;
                    let durable = Durable { ticket, journal_bytes, ..Durable::default() };
                    server.inbox.push_back(Input::Durable(durable));
                }
                Effect::Snapshot(index, work) => server.snapshot(index, work),
                Effect::ReadSnapshot(to, index, part) => {
                    let part = if index == server.position.index { part } else { 0 };
                    if let Some(part) = server.part(part) {
                        server.inbox.push_back(Input::SnapshotPart(to, part));
                    }
                }
                Effect::ReadRecords(from) => {
                    assert!(from > server.position.index, "{from} is in a snapshot only");
                    let records = server.journal.iter().filter(|raw| raw.index >= from);
                    let records = records.take(100).cloned().collect();
                    server.inbox.push_back(Input::Records(records));
                }
                Effect::Send(to, message) => {
                    let message = wired(&server.node, message);
                    let is_away = [me, to].iter().any(|&node| self.away == Some(node));
                    let is_lost = match &message {
                        PeerMessage::SnapshotPart(part) => {
                            self.lose.take_if(|lost| *lost == part.number).is_some()
                        }
                        _ => false,
                    };
                    if is_away || is_lost {
                        continue;
                    }
                    let inbox = &mut self.servers.get_mut(&to).unwrap().inbox;
                    inbox.push_back(Input::Peer(me, message));
                }
                Effect::Halt(why) => panic!("{me}: {why}"),
                Effect::Reply(..)
                | Effect::ReadOutputs(..)
                | Effect::ReadSpool(..)
                | Effect::ReadBody(_)
                | Effect::Measure(_)
                | Effect::Probe(..)
                | Effect::StreamReady(_)
                | Effect::CompactRuns(_)
                | Effect::Launcher(_)
                | Effect::StopLauncher
                | Effect::Files(_)
                | Effect::Watch(..)
                | Effect::Publish(..)
                | Effect::Audit(_)
                | Effect::Log(_)
                | Effect::LogRunEnd(_)
                | Effect::Exit => {}
            }
        }
    }

    fn ask(&mut self, of: u32, method: Method, path: &str, body: &str) {
        let path = path.to_owned();
        let body = body.into();
        let query = Vec::new();
        let headers = Headers::default();
        let host = None;
        let version_10 = false;
        let request = Box::new(Request { method, path, query, headers, body, host, version_10 });
        let peer = Caller::new(Some(Role::Admin), "test", bellwether_api::CallerOrigin::UnixSocket);
        let input = Input::Request { id: RequestId(1), peer, request };
        self.servers.get_mut(&id(of)).unwrap().inbox.push_back(input);
        self.pass(10);
    }
}

impl Server {
    fn snapshot(&mut self, index: Index, work: SnapshotWork) {
        let event = match work {
            SnapshotWork::Begin => {
                self.chunks.clear();
                self.position = LogPosition { index, epoch: self.node.state().epoch(), chain: 5 };
                return;
            }
            SnapshotWork::BeginFrom(position) => {
                self.chunks.clear();
                self.position = position;
                return;
            }
            SnapshotWork::Part(chunks) => {
                self.chunks.extend(chunks);
                SnapshotEvent::PartWritten
            }
            SnapshotWork::End(chunks, ..) => {
                self.chunks.extend(chunks);
                SnapshotEvent::InForce([3; 32])
            }
            SnapshotWork::Abort => return,
        };
        self.inbox.push_back(Input::Snapshot(index, event));
    }

    fn part(&self, number: u64) -> Option<SnapshotPart> {
        let parts: Vec<&[Vec<u8>]> = self.chunks.chunks(PART).collect();
        let chunks = parts.get(number as usize)?.to_vec();
        let is_last = number as usize + 1 == parts.len();
        Some(SnapshotPart { position: self.position, digest: [3; 32], number, chunks, is_last })
    }
}

fn job(number: u32) -> String {
    let note = "x".repeat(200);
    format!(r#"{{"name":"job{number}","schedule":"@manually","command":"true","note":"{note}"}}"#)
}

/// Parts of the snapshot may be lost on their way.
#[test]
fn a_follower_uses_the_snapshot_and_continues_after_it() {
    for lose in [None, Some(0), Some(1), Some(3)] {
        let mut group = Group::new();
        group.lose = lose;
        group.pass(6_000);
        let leads = |me: &u32| group.get(*me).node.leads();
        let leader = ALL.into_iter().find(leads).expect("one leads");
        let away = ALL.into_iter().find(|&me| me != leader).unwrap();
        group.away = Some(id(away));
        let jobs: Vec<String> = (0..JOBS).map(job).collect();
        group.ask(leader, Method::Post, "/v1/restore", &format!("[{}]", jobs.join(",")));
        // A restore is applied a few jobs at a time.
        group.pass(20_000);
        group.ask(leader, Method::Post, "/v1/jobs", &job(JOBS));
        group.pass(2_000);
        let lacking = group.get(away).node.state().applied();
        assert!(group.get(leader).position.index > lacking, "it can only be caught up so");
        group.away = None;
        group.pass(10_000);
        let leader = group.get(leader).node.state();
        let follower = group.get(away).node.state();
        assert_eq!(follower.jobs().len(), JOBS as usize + 1, "lost: {lose:?}");
        assert!(*leader == *follower, "lost: {lose:?}");
    }
}

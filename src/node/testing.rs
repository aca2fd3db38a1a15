//! Helpers for the tests of this module: a node after a start, whose batches become durable on
//! request.

use std::collections::BTreeMap;

use bellwether_api::{Caller, HostRule, Role};
use bellwether_base::ident::{Boot, ClusterId, Epoch, Index, Lineage, NodeId, StoreId};
use bellwether_base::time::{Mono, Now};
use bellwether_consensus::cluster::Promise;
use bellwether_cron::Zone;
use bellwether_http::{Body, Headers, Method, Request, Response};
use bellwether_job::Spec;
use bellwether_scheduler::store::{
    Entry, Facts, JobPut, Member, MemberState, Record, Servers, State,
};
use bellwether_settings::Settings;

use super::{
    DirectoryIdentity, Durable, Effect, FrameContent, Input, Node, NodeSettings, PeerMessage,
    RELEASE, RecoveredData,
};

impl Node {
    /// Appends a record, as a leader does.
    pub(crate) fn append(&mut self, record: Record, actor: &str) -> Index {
        self.replica.append(record, actor, self.now.wall)
    }
}

/// The definition of a job that is due every second.
pub(super) fn every_second() -> Spec {
    Spec {
        name: "a".into(),
        schedule: "* * * * * *".into(),
        command: "true".into(),
        timezone: "UTC".into(),
        keep: 10_000,
        ..Spec::default()
    }
}

/// A journal of a cluster of one in which that job was created.
pub(super) fn records_of(spec: &Spec) -> Vec<Record> {
    vec![
        Record::Config(Servers::of(ClusterId(1), vec![node_id()])),
        Record::EpochStart { leader: node_id() },
        Record::Node(Member {
            id: node_id(),
            store: StoreId(1),
            boot: Boot(1),
            name: "n".into(),
            address: String::new(),
            server: true,
            work: true,
            tags: Vec::new(),
            version: "1.0".into(),
            schema: bellwether_scheduler::store::SCHEMA,
            refused: None,
            state: MemberState::Registered,
        }),
        Record::JobPut(JobPut {
            name: spec.name.clone(),
            spec: spec.to_bytes(),
            timing: bellwether_scheduler::schedule::timing(spec),
            facts: Facts { disabled: false, per_node: true, keep: 10_000, ..Facts::default() },
            mark: None,
            anchor: None,
        }),
    ]
}

/// A node that has just found `records`, all written at [`RELEASE`], `seconds` ago.
pub(super) fn node_after(records: Vec<Record>, seconds: i64) -> Node {
    node_of_store(StoreId(1), records, seconds)
}

/// Like [`node_after`], but with the data directory `store`, which may differ from the one in the
/// records.
pub(super) fn node_of_store(store: StoreId, records: Vec<Record>, seconds: i64) -> Node {
    let entry = |(index, record)| Entry {
        index: Index(index),
        epoch: Epoch(1),
        // The state takes from this record when a recipient was told.
        wall: if let Record::Notifications(changes) = &record { changes.until } else { RELEASE },
        actor: "test".into(),
        record,
    };
    let promise = Promise { epoch: Epoch(1), to: Some(node_id()) };
    let start = Boot(0);
    let boot = Boot(1);
    let found = RecoveredData {
        identity: DirectoryIdentity {
            node: node_id(),
            store,
            found: Lineage::of(start),
            boot,
            promise,
        },
        state: State::new(),
        records: (1..).zip(records).map(entry).collect(),
        runs: Vec::new(),
        checkpoint: None,
    };
    let settings = NodeSettings {
        disk_budget: Default::default(),
        founders: Vec::new(),
        values: Settings {
            running_max: 1,
            snapshot_bytes: Some(u64::MAX),
            metrics_jobs: 2,
            default_run_on: bellwether_job::RunOn::All,
            ..Settings::default()
        },
        name: "n".into(),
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
        schema: bellwether_scheduler::store::SCHEMA,
        read_at_once: 2,
        restored_at_once: 2,
        replayed_at_once: usize::MAX,
        seed: 0x5eed_5eed_5eed_5eed,
        warnings: Vec::new(),
        notifications: bellwether_notification::NotificationSettings::default(),
        encrypted: false,
    };
    Node::new(settings, Box::new(zones()), found, at(seconds))
}

/// The clocks at this many seconds after [`RELEASE`].
pub(super) fn at(seconds: i64) -> Now {
    let nanoseconds = seconds.unsigned_abs() * 1_000_000_000;
    Now { mono: Mono(nanoseconds), wall: RELEASE.second().plus(seconds).wall() }
}

/// Makes the oldest waiting batch durable; returns false if there is none. Adds the earlier answers
/// to `answers`.
pub(super) fn sync_one(node: &mut Node, answers: &mut Vec<Response>) -> bool {
    while let Some(effect) = node.poll_effect() {
        match effect {
            Effect::Commit(batch) => {
                let ticket = batch.ticket;
                let durable = Durable { ticket, ..Durable::default() };
                let now = node.now;
                node.handle(Input::Durable(durable), now);
                return true;
            }
            Effect::Reply(_, response) => answers.push(response),
            Effect::Snapshot(..)
            | Effect::Audit(_)
            | Effect::ReadOutputs(..)
            | Effect::ReadSpool(..)
            | Effect::ReadRecords(_)
            | Effect::ReadBody(_)
            | Effect::Measure(_)
            | Effect::Probe(..)
            | Effect::ReadSnapshot(..)
            | Effect::Send(..)
            | Effect::StreamReady(_)
            | Effect::Halt(_)
            | Effect::CompactRuns(_)
            | Effect::Launcher(_)
            | Effect::StopLauncher
            | Effect::Files(_)
            | Effect::Watch(..)
            | Effect::Publish(..)
            | Effect::Log(_)
            | Effect::LogRunEnd(_)
            | Effect::Exit => {}
        }
    }
    false
}

/// Makes all batches durable, and returns the answers.
pub(super) fn sync(node: &mut Node) -> Vec<Response> {
    let mut answers = Vec::new();
    while sync_one(node, &mut answers) {}
    answers
}

/// Sends a request to the node.
pub(super) fn ask(node: &mut Node, method: Method, path: &str, body: &str) {
    give(node, method, path, body, Headers::default());
}

/// Sends a request with an `Idempotency-Key` to the node.
pub(super) fn keyed(node: &mut Node, method: Method, path: &str, body: &str, key: &str) {
    let mut headers = Headers::default();
    headers.push("Idempotency-Key", key);
    give(node, method, path, body, headers);
}

fn give(node: &mut Node, method: Method, path: &str, body: &str, headers: Headers) {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let pair = |pair: &str| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        (key.to_owned(), value.to_owned())
    };
    let request = Request {
        method,
        path: path.into(),
        query: query.split_terminator('&').map(pair).collect(),
        headers,
        body: body.into(),
        host: None,
        version_10: false,
    };
    let peer = Caller::new(Some(Role::Admin), "test", bellwether_api::CallerOrigin::UnixSocket);
    let now = node.now;
    let request = Box::new(request);
    let id = node.requests.unused_id();
    node.handle(Input::Request { id, peer, request }, now);
}

/// Removes the waiting answers, and returns their statuses and error codes. Other effects stay in
/// the queue.
pub(super) fn answered(node: &mut Node) -> Vec<String> {
    let mut answers = Vec::new();
    for effect in std::mem::take(node.effects.queue()) {
        match effect {
            Effect::Reply(_, response) => {
                let Body::Bytes(body) = response.body else { continue };
                let json: serde_json::Value = serde_json::from_slice(&body).expect("JSON");
                let code = json["code"].as_str().map_or_else(String::new, |c| format!(" {c}"));
                answers.push(format!("{}{code}", response.status));
            }
            other => node.effects.queue().push_back(other),
        }
    }
    answers
}

/// Sends a GET request that is answered at once. Returns the status, and the error code or else the
/// body. Makes no batch durable, and leaves other effects in the queue.
pub(super) fn get(node: &mut Node, path: &str) -> (u16, String) {
    ask(node, Method::Get, path, "");
    let is_reply = |effect: &Effect| matches!(effect, Effect::Reply(..));
    let at = node.effects.queue().iter().position(is_reply).expect("it is answered at once");
    let Some(Effect::Reply(_, response)) = node.effects.queue().remove(at) else {
        panic!("a reply")
    };
    let Body::Bytes(body) = response.body else { return (response.status, String::new()) };
    let json: serde_json::Value = serde_json::from_slice(&body).expect("an answer is JSON");
    let code = json["code"].as_str().map_or_else(|| json.to_string(), str::to_owned);
    (response.status, code)
}

/// Encodes and decodes a message of `node`, which must not change it.
pub(super) fn wired(node: &Node, message: PeerMessage) -> PeerMessage {
    let from = node.local.identity.node;
    let config = node.config_at();
    let frame = message.frame(from, config).expect("what a node says fits a frame");
    let decoded = PeerMessage::read(&frame).expect("what a node says is understood");
    assert_eq!(decoded, FrameContent { from, config, message });
    decoded.message
}

pub(super) fn node_id() -> NodeId {
    NodeId::new(7).expect("not 0")
}

fn zones() -> BTreeMap<String, Zone> {
    BTreeMap::from([("UTC".to_owned(), Zone::utc())])
}

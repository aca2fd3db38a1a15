//! Simulates servers with their disks and clocks, and the network between them, in one thread. A
//! seed determines all random decisions.
//!
//! Each server calls its consensus as a node does: it passes an input, then a tick if one is due,
//! and then carries out the actions. This module also models the layers above the consensus: they
//! send snapshots, open streams between servers that accept each other, and report the
//! configurations among the records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{Boot, ClusterId, Epoch, Index, Lineage, NodeId};
use bellwether_base::rng::{Rng, mix};
use bellwether_base::time::{Mono, Now, Wall};

use super::super::*;
use super::checks::{Checks, show};
use super::disk::{CONFIG, Disk, Journal, Op, START, Snapshot, WRITE, decode, encode};
use super::narrate::message_sent;
use super::network::Network;
use super::{files, node, note};
use crate::journal::RawRecord;
use crate::mesh::{Starts, seal::NodeIdentity};
use crate::transcript::Transcript;

pub(super) const MS: u64 = 1_000_000;
pub(super) const SECOND: u64 = 1_000 * MS;
/// Most records that are read from a disk at once.
const READ_MAX: usize = 20;

pub(super) struct Server {
    pub(super) disk: Disk,
    pub(super) up: Option<Up>,
    /// The number of its starts. Messages and completions for an earlier start are lost.
    life: u64,
    pub(super) paused: bool,
    held: Vec<Event>,
    /// The error of its clock: the offset in nanoseconds, and the drift in parts per million.
    offset: u64,
    pub(super) drift: u64,
    wake_at: u64,
    /// The identity that it presents to other servers.
    me: NodeIdentity,
    /// The starts of other servers that it knows. This also models the registry, so it survives a
    /// crash.
    starts: Starts,
    /// Whether its journal is damaged, so that it does not start.
    damaged: bool,
    /// Whether its disk was lost or replaced with an older image. Then it may no longer take part.
    pub(super) refused: bool,
}

pub(super) struct Up {
    pub(super) consensus: Consensus,
    /// Its journal, durable or not.
    pub(super) journal: Journal,
    pub(super) applied: Index,
    pub(super) promise: Promise,
    /// The epoch in which it leads, according to its last actions.
    pub(super) leadership: Option<Epoch>,
    /// For each read, the last answered record when the read began.
    reads: BTreeMap<u64, Index>,
    /// Records that clients wait for.
    asked: BTreeSet<Index>,
    installing: bool,
    /// When it last accepted a message from a leader, by its own clock.
    heard: Option<u64>,
    /// The last messages of this server, so that the transcript can omit repetitions.
    pub(super) said: BTreeMap<(NodeId, u8), String>,
}

#[derive(Clone)]
pub(super) enum Event {
    Arrives(NodeId, NodeId, Envelope),
    Wake(NodeId),
    Written(NodeId, u64),
    /// Records from this index on were read for a follower.
    WasRead(NodeId, u64, Index),
    /// A snapshot from the first server, which was requested in this epoch, has arrived at the
    /// second.
    Shipped(NodeId, NodeId, Epoch, Snapshot),
    /// The first server has installed the snapshot of the second.
    Held(NodeId, NodeId),
    Resume(NodeId),
}

pub(super) struct World {
    pub(super) rng: Rng,
    pub(super) now: u64,
    order: u64,
    events: BTreeMap<(u64, u64), Event>,
    pub(super) servers: BTreeMap<NodeId, Server>,
    genesis: Config,
    pub(super) net: Network,
    pub(super) checks: Checks,
    pub(super) any_subset: bool,
    /// A hash of all events.
    pub(super) trace: u64,
    pub(super) steps: u64,
    next_id: u64,
    shipping: BTreeSet<NodeId>,
    /// The readable transcript, if one is wanted.
    pub(super) transcript: Transcript,
    /// When each leader committed the first record of its epoch.
    pub(super) established: Vec<(u64, NodeId)>,
}

impl World {
    /// `voters` voters, and `spares` servers that belong to no cluster yet.
    pub(super) fn new(seed: u64, voters: u32, spares: u32) -> Self {
        let config = Config::of(Voters::new((1..=voters).map(node).collect()).unwrap());
        let mut world = Self {
            genesis: config.clone(),
            rng: Rng::new(mix(seed)),
            now: 1,
            order: 0,
            events: BTreeMap::new(),
            servers: BTreeMap::new(),
            net: Network::new(),
            checks: Checks::default(),
            any_subset: false,
            trace: seed,
            steps: 0,
            next_id: 0,
            shipping: BTreeSet::new(),
            transcript: None,
            established: Vec::new(),
        };
        for id in 1..=voters + spares {
            let config = (id <= voters).then(|| config.clone());
            let disk = Disk::new(config);
            let found = Lineage::default();
            let boot = Boot(0);
            let cluster = ClusterId(1);
            let server = Server {
                me: NodeIdentity { node: node(id), store: disk.store, found, boot, cluster },
                starts: Starts::default(),
                disk,
                up: None,
                life: 0,
                paused: false,
                held: Vec::new(),
                offset: 0,
                drift: 0,
                wake_at: u64::MAX,
                damaged: false,
                refused: false,
            };
            world.servers.insert(node(id), server);
        }
        world
    }

    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.servers.keys().copied().collect()
    }

    pub(super) fn start_all(&mut self) {
        self.ids().into_iter().for_each(|id| self.start(id));
    }

    fn later(&mut self, at: u64, event: Event) {
        self.order += 1;
        self.events.insert((at.max(self.now), self.order), event);
    }

    /// Runs the simulation until `until`, or until an invariant is violated.
    pub(super) fn run_until(&mut self, until: u64) {
        while let Some((&(at, order), _)) = self.events.first_key_value() {
            if at > until || self.checks.broken.is_some() {
                break;
            }
            let event = self.events.remove(&(at, order)).expect("the first is there");
            self.now = at;
            self.steps += 1;
            self.happen(event);
        }
        self.now = self.now.max(until);
    }

    pub(super) fn run_for(&mut self, ms: u64) {
        self.run_until(self.now + ms * MS);
    }

    fn happen(&mut self, event: Event) {
        let id = match &event {
            Event::Arrives(_, id, _) | Event::Shipped(_, id, ..) | Event::Held(_, id) => *id,
            Event::Wake(id) | Event::Written(id, _) | Event::WasRead(id, ..) => *id,
            Event::Resume(id) => {
                let id = *id;
                return self.resume(id);
            }
        };
        self.trace = mix(self.trace ^ self.now).wrapping_add(u64::from(id.get()));
        let server = self.servers.get_mut(&id).expect("a server");
        if server.paused {
            server.held.push(event);
            return;
        }
        match event {
            Event::Arrives(from, _, envelope) => self.arrives(from, id, envelope),
            Event::Wake(_) => {
                if server.wake_at <= self.now {
                    server.wake_at = u64::MAX;
                    self.turn(id);
                }
            }
            Event::Written(_, life) if life == server.life => self.written(id),
            Event::WasRead(_, life, from) if life == server.life => self.was_read(id, from),
            Event::Written(..) | Event::WasRead(..) | Event::Resume(_) => {}
            Event::Shipped(from, _, epoch, snapshot) => self.shipped(from, id, epoch, snapshot),
            Event::Held(from, _) => {
                self.shipping.remove(&from);
            }
        }
    }

    pub(super) fn up(&mut self, id: NodeId) -> Option<&mut Up> {
        self.servers.get_mut(&id)?.up.as_mut()
    }

    pub(super) fn is_refused(&self, id: NodeId) -> bool {
        self.servers.get(&id).is_some_and(|server| server.refused)
    }

    fn clock(&self, id: NodeId) -> Now {
        let server = &self.servers[&id];
        let mono = server.offset + self.now + self.now / 1_000_000 * server.drift;
        Now { mono: Mono(mono), wall: Wall((self.now / MS) as i64) }
    }

    // ---- a server's life ----

    pub(super) fn start(&mut self, id: NodeId) {
        let seed = self.rng.next_u64();
        let offset = self.rng.below(1_000 * SECOND);
        let server = self.servers.get_mut(&id).expect("a server");
        if server.up.is_some() || server.damaged {
            return;
        }
        let found = server.disk.durable.starts;
        let boot = Boot((self.now / MS).max(found.newest().0 + 1));
        server.disk.durable.starts = found.and(boot);
        (server.me.store, server.me.found, server.me.boot) = (server.disk.store, found, boot);
        (server.paused, server.offset, server.wake_at) = (false, offset, u64::MAX);
        server.life += 1;
        let image = server.disk.durable.clone();
        let told = server.disk.told;
        let start = Start {
            me: id,
            promise: image.promise,
            shape: image.journal.shape(),
            committed: image.journal.base.place.index,
            configs: image.journal.configs(),
            seed,
        };
        self.checks.promised(id, told, image.promise);
        let now = self.clock(id);
        let up = Up {
            consensus: Consensus::new(start, now),
            applied: image.journal.base.place.index,
            promise: image.promise,
            leadership: None,
            journal: image.journal,
            reads: BTreeMap::new(),
            asked: BTreeSet::new(),
            installing: false,
            heard: None,
            said: BTreeMap::new(),
        };
        note!(self, "{id} starts: promised {}, journal to {}", up.promise.epoch.0, {
            show(up.journal.last())
        });
        let server = self.servers.get_mut(&id).expect("a server");
        server.up = Some(up);
        self.shipping.remove(&id);
        self.turn(id);
    }

    pub(super) fn crash(&mut self, id: NodeId) {
        let server = self.servers.get_mut(&id).expect("a server");
        if server.up.take().is_none() {
            return;
        }
        server.life += 1;
        server.paused = false;
        let held = std::mem::take(&mut server.held);
        server.disk.crash(&mut self.rng, self.any_subset);
        let epoch = server.disk.durable.promise.epoch.0;
        let last = { show(server.disk.durable.journal.last()) };
        self.checks.counts.crashes += 1;
        note!(self, "{id} crashes; its disk keeps: promised {epoch}, journal to {last}");
        // The content of its queues is lost, like any message that was sent to it.
        drop(held);
    }

    /// The machine of `id` refuses the connections of all others.
    pub(super) fn refuses(&mut self, id: NodeId) {
        for other in self.ids() {
            let now = self.clock(other);
            if let Some(up) = self.up(other) {
                up.heard = None;
                up.consensus.process_gone(id, now);
                self.turn(other);
            }
        }
    }

    /// Flips a bit in the middle of the journal of `id`. The server detects this at its next start.
    pub(super) fn flip(&mut self, id: NodeId) {
        self.crash(id);
        let server = self.servers.get_mut(&id).expect("a server");
        (server.damaged, server.refused) = (true, true);
        files::refuses(&mut self.transcript, self.now, id);
    }

    pub(super) fn pause(&mut self, id: NodeId, ms: u64) {
        let server = self.servers.get_mut(&id).expect("a server");
        if server.up.is_some() && !server.paused {
            server.paused = true;
            note!(self, "{id} stands still for {} s", ms as f64 / 1_000.0);
            self.later(self.now + ms * MS, Event::Resume(id));
        }
    }

    pub(super) fn resume(&mut self, id: NodeId) {
        let server = self.servers.get_mut(&id).expect("a server");
        if std::mem::take(&mut server.paused) {
            note!(self, "{id} goes on");
            let server = self.servers.get_mut(&id).expect("a server");
            for event in std::mem::take(&mut server.held) {
                self.happen(event);
            }
        }
    }

    // ---- what happens to it ----

    /// Whether two servers accept each other's connections.
    fn meets(&mut self, a: NodeId, b: NodeId) -> bool {
        for (one, other) in [(a, b), (b, a)] {
            let peer = self.servers[&other].me;
            let met = self.servers.get_mut(&one).expect("a server").starts.meet(&peer, None);
            let up = self.up(one);
            let Err(why) = met else {
                if met == Ok(true)
                    && let Some(up) = up
                {
                    up.consensus.began_anew(other);
                }
                continue;
            };
            let why = why.to_owned();
            if up.is_some_and(|up| up.said.insert((other, 10), why.clone()) != Some(why)) {
                note!(self, "{one} does not let {other} in, which has lost what it promised");
            }
            return false;
        }
        true
    }

    /// The registry is part of the journal. A server without a journal learns from its leader which
    /// starts the leader knows.
    fn hears_of_others(&mut self, id: NodeId, from: NodeId) {
        if self.up(id).is_none_or(|up| up.journal.last() != EntryId::default()) {
            return;
        }
        let starts = self.servers[&from].starts.clone();
        self.servers.get_mut(&id).expect("a server").starts = starts;
    }

    /// Whether all other servers could detect that the disk of `id` contains nothing newer than
    /// `start`. A new server without a journal learns this from its leader.
    pub(super) fn would_know(&self, id: NodeId, start: Boot) -> bool {
        self.servers.iter().filter(|(other, _)| **other != id).all(|(&other, server)| {
            let journal = server.up.as_ref().map_or(&server.disk.durable.journal, |up| &up.journal);
            let hears = journal.last() == EntryId::default() && !self.genesis.contains(other);
            let knows = server.starts.get(id).is_some_and(|met| met.boot > start);
            knows || hears || server.refused
        })
    }

    fn arrives(&mut self, from: NodeId, id: NodeId, envelope: Envelope) {
        if !self.meets(from, id) {
            return;
        }
        if matches!(envelope.message, Message::Append(_)) {
            self.hears_of_others(id, from);
        }
        let now = self.clock(id);
        let sticky = u128::from(now.mono.0);
        let Some(up) = self.up(id) else { return };
        let promised = up.promise.epoch;
        let sticky_for = election::STICKY.as_nanos();
        let has_leader = up.heard.is_some_and(|at| sticky - u128::from(at) < sticky_for);
        let (is_append, unseats) = match &envelope.message {
            Message::Append(append) => {
                if up.installing && !append.records.is_empty() {
                    return;
                }
                (true, false)
            }
            Message::VoteRequest { transfer_of, .. } => {
                (false, has_leader && envelope.epoch > promised && transfer_of.is_none())
            }
            Message::PreVoteRequest { .. }
            | Message::PreVote { .. }
            | Message::Vote { .. }
            | Message::Ack { .. }
            | Message::Conflict { .. }
            | Message::Stale { .. }
            | Message::Transfer => (false, false),
        };
        if is_append && envelope.epoch >= promised {
            up.heard = Some(now.mono.0);
        }
        let is_old = is_append && envelope.epoch < promised;
        let before = (up.consensus.election().leader(), up.consensus.log().last());
        up.consensus.handle(from, envelope, now);
        let after = (up.consensus.election().leader(), up.consensus.log().last());
        self.checks.require(!is_old || before == after, || {
            format!("rule 7: {id} has promised epoch {}, and obeys an older one", promised.0)
        });
        self.turn(id);
        let rises = self.up(id).is_some_and(|up| up.promise.epoch > promised);
        self.checks.require(!unseats || !rises, || {
            format!("rule 4: {id} hears a leader, and a candidacy of {from} raises its promise")
        });
    }

    fn written(&mut self, id: NodeId) {
        let server = self.servers.get_mut(&id).expect("a server");
        for op in server.disk.done() {
            let now = self.clock(id);
            match op {
                Op::Promise(promise) => {
                    note!(self, "{id} disk: promise {}{}", promise.epoch.0, to(promise.to));
                    let server = self.servers.get_mut(&id).expect("a server");
                    server.disk.told = promise;
                    let Some(up) = server.up.as_mut() else { return };
                    up.consensus.promise_durable(promise, now);
                }
                Op::Append(records, generation) => {
                    let last = records.last().expect("records").place();
                    note!(self, "{id} disk: journal to {}", show(last));
                    let Some(up) = self.up(id) else { return };
                    up.consensus.log_durable(last.index, generation, now);
                }
                Op::Cut(_) => {}
                Op::Snapshot(snapshot) => {
                    let Some(up) = self.up(id) else { return };
                    up.consensus.rebased(snapshot.place.index);
                    up.journal.install(snapshot);
                }
                Op::Install(snapshot, from) => self.installed(id, snapshot, from),
            }
            self.turn(id);
        }
        self.turn(id);
    }

    fn was_read(&mut self, id: NodeId, from: Index) {
        let Some(up) = self.up(id) else { return };
        let entries = up.journal.entries.iter().map(|(raw, _)| raw);
        let records: Vec<RawRecord> = entries.filter(|raw| raw.index >= from).cloned().collect();
        let is_there = records.first().is_some_and(|raw| raw.index == from);
        let mut bytes = 0;
        let fits = |raw: &&RawRecord| {
            let before = bytes;
            bytes += raw.payload.len();
            is_there && before <= APPEND_MAX_BYTES
        };
        let records = records.iter().take(READ_MAX).take_while(fits).cloned().collect();
        up.consensus.records(records);
        self.turn(id);
    }

    /// Calls the consensus of `id` for its timeouts, and carries out its actions.
    pub(super) fn turn(&mut self, id: NodeId) {
        let now = self.clock(id);
        let Some(up) = self.up(id) else { return };
        if up.consensus.poll_timeout().is_some_and(|at| at <= now.mono) {
            up.consensus.tick(now);
        }
        self.acts(id);
        if let Some(up) = self.up(id) {
            up.consensus.settle();
        }
        self.acts(id);
        let server = self.servers.get_mut(&id).expect("a server");
        if let Some(at) = server.disk.begin(self.now, &mut self.rng) {
            let life = server.life;
            self.later(at, Event::Written(id, life));
        }
        self.set_alarm(id);
    }

    fn set_alarm(&mut self, id: NodeId) {
        let local = self.clock(id).mono.0;
        let now = self.now;
        let server = self.servers.get_mut(&id).expect("a server");
        let due = server.up.as_ref().and_then(|up| up.consensus.poll_timeout());
        let Some(due) = due else { return };
        let ahead = due.0.saturating_sub(local);
        let at = now + ahead - ahead / 1_000_000 * server.drift.min(1_000) + 1;
        if at < server.wake_at {
            server.wake_at = at;
            self.later(at, Event::Wake(id));
        }
    }

    fn acts(&mut self, id: NodeId) {
        while let Some(act) = self.up(id).and_then(|up| up.consensus.poll()) {
            if self.checks.broken.is_some() {
                return;
            }
            match act {
                ConsensusAction::Send(to, envelope) => self.send(id, to, envelope),
                ConsensusAction::Promise(promise) => self.promise(id, promise),
                ConsensusAction::Truncate(keep) => self.truncate(id, keep),
                ConsensusAction::Append(records) => self.take(id, records),
                ConsensusAction::Committed(index) => self.committed(id, index),
                ConsensusAction::Won(epoch) => {
                    note!(self, "{id} wins epoch {}", epoch.0);
                    if let Some(up) = self.up(id) {
                        (up.heard, up.leadership) = (None, Some(epoch));
                    }
                    self.checks.won(id, epoch, &self.servers);
                    self.append(id, START, id.get().to_le_bytes().to_vec());
                }
                ConsensusAction::Lost(epoch) => {
                    note!(self, "{id} leads epoch {} no more", epoch.0);
                    if let Some(up) = self.up(id) {
                        (up.heard, up.leadership) = (None, None);
                        up.asked.clear();
                    }
                }
                ConsensusAction::Read(from) => {
                    let life = self.servers[&id].life;
                    let takes = 1 + self.rng.below(20);
                    self.later(self.now + takes * MS, Event::WasRead(id, life, from));
                }
                ConsensusAction::Snapshot(follower) => self.ship(id, follower),
                ConsensusAction::ReadReady(read, index) => {
                    note!(self, "{id} serves read {read} at {}", index.0);
                    let floor = self.up(id).and_then(|up| up.reads.remove(&read));
                    self.checks.read(id, index, floor.expect("a read is served once"));
                }
                ConsensusAction::ReadFailed(read) => {
                    note!(self, "{id} cannot serve read {read}");
                    self.up(id).and_then(|up| up.reads.remove(&read));
                }
                ConsensusAction::Halt(why) => self.checks.fail(format!("{id} halts: {why}")),
            }
        }
    }

    fn promise(&mut self, id: NodeId, promise: Promise) {
        let Some(up) = self.up(id) else { return };
        let before = std::mem::replace(&mut up.promise, promise);
        self.checks.promised(id, before, promise);
        self.servers.get_mut(&id).expect("a server").disk.push(Op::Promise(promise));
    }

    fn truncate(&mut self, id: NodeId, keep: Index) {
        note!(self, "{id} cuts its journal behind {}", keep.0);
        let Some(up) = self.up(id) else { return };
        up.journal.cut(keep);
        let applied = up.applied;
        self.checks.cut(id, keep, applied);
        self.servers.get_mut(&id).expect("a server").disk.push(Op::Cut(keep));
    }

    fn take(&mut self, id: NodeId, records: Vec<RawRecord>) {
        for raw in &records {
            let Some(up) = self.up(id) else { return };
            let follows = raw.index.0 == up.journal.last().index.0 + 1;
            let chain = up.journal.push(raw.clone());
            if let Some(config) = decode(raw) {
                up.consensus.configured(raw.index, config);
            }
            self.checks.require(follows, || format!("{id} appends with a gap at {}", raw.index));
            self.checks.appended(id, raw, chain);
        }
        let Some(up) = self.up(id) else { return };
        let generation = up.consensus.generation();
        self.servers.get_mut(&id).expect("a server").disk.push(Op::Append(records, generation));
    }

    /// Appends a record as the leader of the present epoch.
    pub(super) fn append(&mut self, id: NodeId, kind: u8, payload: Vec<u8>) -> Index {
        let up = self.up(id).expect("it leads");
        let EntryId { epoch, index } = up.consensus.append();
        let raw = RawRecord { index, epoch, kind, schema: 1, payload };
        if up.consensus.is_followed() {
            up.consensus.keep(raw.clone());
        }
        if let Some(config) = decode(&raw) {
            up.consensus.configured(index, config);
        }
        let chain = up.journal.push(raw.clone());
        let generation = up.consensus.generation();
        self.checks.appended(id, &raw, chain);
        let what = match kind {
            START => "its first record".to_owned(),
            CONFIG => format!("a configuration, {}", names(decode(&raw).as_ref())),
            _ => "a record".to_owned(),
        };
        note!(self, "{id} appends {} at {}", what, show(raw.place()));
        let disk = &mut self.servers.get_mut(&id).expect("a server").disk;
        disk.push(Op::Append(vec![raw], generation));
        index
    }

    fn committed(&mut self, id: NodeId, index: Index) {
        self.checks.committed(id, index, &self.servers);
        let now = self.now;
        let Some(up) = self.up(id) else { return };
        let before = up.applied;
        up.applied = before.max(index);
        let waiting = up.asked.split_off(&Index(index.0 + 1));
        let answered = std::mem::replace(&mut up.asked, waiting);
        let stands = up.consensus.log().is_established();
        let first = up.journal.entries.iter().rfind(|(raw, _)| raw.kind == START);
        let first = first.map(|(raw, _)| raw.index).filter(|at| before < *at && *at <= index);
        if up.leadership.is_some() {
            note!(self, "{id} commits up to {}", index.0);
            if stands && first.is_some() {
                self.established.push((now, id));
            }
            for at in answered {
                note!(self, "{id} answers the client of {}", at.0);
                self.checks.counts.answered += 1;
                self.checks.answered = self.checks.answered.max(at);
            }
        } else {
            note!(self, "{id} knows that {} is committed", index.0);
        }
    }

    // ---- between servers ----

    fn send(&mut self, from: NodeId, to: NodeId, envelope: Envelope) {
        self.checks.sent(from, to, &envelope, &self.servers);
        let config = self.up(from).map(|up| up.consensus.config_at()).unwrap_or_default();
        let letter = (from, to, wired(from, config, envelope));
        let arrivals = self.net.arrivals(&letter, self.now, &mut self.rng);
        message_sent(self, &letter, arrivals.is_empty());
        for at in arrivals {
            self.later(at, Event::Arrives(from, to, letter.2.clone()));
        }
    }

    /// Delivers `count` old messages again.
    pub(super) fn replay(&mut self, count: u64) {
        for _ in 0..count.min(self.net.recorded.len() as u64) {
            let at = self.rng.below(self.net.recorded.len() as u64) as usize;
            let (from, to, envelope) = self.net.recorded[at].clone();
            let late = self.rng.below(50 * MS);
            self.later(self.now + late, Event::Arrives(from, to, envelope));
        }
    }

    fn ship(&mut self, id: NodeId, follower: NodeId) {
        let cut = self.net.cuts.contains(&(id, follower));
        let Some(up) = self.up(id) else { return };
        let snapshot = up.journal.base.clone();
        let epoch = up.promise.epoch;
        if snapshot.place.index == Index(0) || cut || !self.shipping.insert(follower) {
            return;
        }
        note!(self, "{id} begins to send {follower} a snapshot at {}", show(snapshot.place));
        let takes = (50 + self.rng.below(1_000)) * MS;
        self.later(self.now + takes, Event::Shipped(id, follower, epoch, snapshot));
    }

    fn shipped(&mut self, from: NodeId, id: NodeId, epoch: Epoch, snapshot: Snapshot) {
        self.shipping.remove(&id);
        if self.net.cuts.contains(&(from, id)) || !self.meets(from, id) {
            return;
        }
        self.hears_of_others(id, from);
        let Some(up) = self.up(id) else { return };
        // Only parts from the current leader are accepted.
        let leader = up.consensus.election().leader();
        if leader.is_none_or(|(leader, _)| leader != from) || up.installing {
            note!(self, "{id} breaks off the snapshot that {from} sent in {}", epoch.0);
        } else if snapshot.place.index <= up.applied {
            // This server already has the records, but the leader may not know that.
            let Some(config) = up.consensus.config().cloned() else { return };
            up.consensus.replaced(snapshot.place, config);
            self.turn(id);
        } else {
            up.installing = true;
            let server = self.servers.get_mut(&id).expect("a server");
            server.disk.push(Op::Install(snapshot, from));
            self.turn(id);
        }
    }

    fn installed(&mut self, id: NodeId, snapshot: Snapshot, from: NodeId) {
        let Snapshot { place, chain, .. } = snapshot;
        note!(self, "{id} disk: the snapshot at {} is in force", show(place));
        let Some(up) = self.up(id) else { return };
        up.installing = false;
        let Some(config) = snapshot.config.clone() else { return };
        up.consensus.replaced(place, config);
        up.consensus.rebased(place.index);
        up.journal.install(snapshot);
        up.applied = up.applied.max(place.index);
        self.checks.installed(id, place, chain);
        if !self.net.cuts.contains(&(id, from)) && self.rng.chance(1, 2) {
            let takes = self.net.takes(&mut self.rng);
            self.later(self.now + takes, Event::Held(id, from));
        }
    }

    // ---- what clients and operators do ----

    /// The servers that consider themselves leaders, and have committed the first record of their
    /// epoch.
    pub(super) fn leaders(&self) -> Vec<NodeId> {
        let leads = |server: &Server| {
            !server.paused
                && !server.refused
                && server.up.as_ref().is_some_and(|up| up.consensus.log().is_established())
        };
        self.servers.iter().filter(|(_, server)| leads(server)).map(|(&id, _)| id).collect()
    }

    /// A client asks `id` to write a record.
    pub(super) fn write(&mut self, id: NodeId) {
        self.next_id += 1;
        let payload = self.next_id.to_le_bytes().to_vec();
        let Some(up) = self.up(id).filter(|up| !up.consensus.is_handing_over()) else { return };
        if up.consensus.log().is_established() {
            let index = self.append(id, WRITE, payload);
            self.up(id).expect("it leads").asked.insert(index);
            self.turn(id);
        }
    }

    pub(super) fn read(&mut self, id: NodeId) {
        self.next_id += 1;
        let read = self.next_id;
        let floor = self.checks.answered;
        let now = self.clock(id);
        note!(self, "{id} is asked for read {read}");
        let Some(up) = self.up(id) else { return };
        up.reads.insert(read, floor);
        up.consensus.read(read, now);
        self.turn(id);
    }

    /// Proposes another configuration, if a change is possible now. Returns whether it was
    /// proposed.
    pub(super) fn change(&mut self, id: NodeId, next: Config) -> bool {
        let Some(up) = self.up(id) else { return false };
        let leads = up.consensus.election().leads().is_some();
        let free = up.consensus.may_change_voters() || is_injected(InjectedFault::TwoConfigChanges);
        let Some(old) = up.consensus.config() else { return false };
        if !leads || !free || !old.may_become(&next) || *old == next {
            return false;
        }
        self.append(id, CONFIG, encode(&next));
        self.checks.counts.changes += 1;
        self.turn(id);
        true
    }

    pub(super) fn transfer(&mut self, id: NodeId, to: NodeId) -> bool {
        let Some(up) = self.up(id) else { return false };
        let sent = up.consensus.transfer(to);
        self.checks.counts.transfers += u64::from(sent);
        self.turn(id);
        sent
    }

    /// Makes a snapshot of all committed records of `id`.
    pub(super) fn snapshot(&mut self, id: NodeId) {
        let genesis = self.genesis.clone();
        let Some(up) = self.up(id).filter(|up| !up.installing) else { return };
        if let Some(mut snapshot) = up.journal.snapshot(up.applied) {
            // A server that joined later got the first configuration from the others, like all
            // records.
            snapshot.config.get_or_insert(genesis);
            note!(self, "{id} makes a snapshot at {}", show(snapshot.place));
            self.servers.get_mut(&id).expect("a server").disk.push(Op::Snapshot(snapshot));
            self.turn(id);
        }
    }

    pub(super) fn elapsed(&self, since: u64) -> Duration {
        Duration::from_nanos(self.now - since)
    }
}

/// Encodes and decodes `envelope`, which must not change it.
fn wired(from: NodeId, config: Index, envelope: Envelope) -> Envelope {
    let frame = envelope.frame(from, config).expect("what a consensus says fits a frame");
    let (header, body) = wire::FrameHeader::read(&frame).expect("it is a frame");
    assert_eq!((header.from, header.config), (from, config));
    let read = Envelope::read(&header, body).expect("it is a message");
    assert_eq!(read, envelope);
    read
}

pub(super) fn to(node: Option<NodeId>) -> String {
    node.map_or(String::new(), |node| format!(" to {node}"))
}

pub(super) fn names(config: Option<&Config>) -> String {
    let Some(config) = config else { return "nobody".into() };
    let voters: Vec<String> = config.voters.nodes().iter().map(NodeId::to_string).collect();
    let learners: Vec<String> = config.learners.iter().map(NodeId::to_string).collect();
    if learners.is_empty() {
        format!("voters {}", voters.join(" "))
    } else {
        format!("voters {}, learners {}", voters.join(" "), learners.join(" "))
    }
}

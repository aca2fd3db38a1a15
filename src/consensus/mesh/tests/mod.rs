//! Meshes in one thread, with a network that loses datagrams and breaks streams.

mod stolen_keys;

use bellwether_base::ident::{Boot, Epoch, Index, Lineage, StoreId};
use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_base::time::Wall;

use super::link::UNSENT_MAX_BYTES;
use super::streams::{LINKS_MAX, OPEN_WITHIN, UNPROVED_MAX};
use super::*;
use crate::cluster::wire::FrameHeader;
use crate::mesh::seal::{KeyPurpose, Keys, ephemeral, generate};

const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MS;
/// The kind of a frame that this module passes on.
const PASSED_ON: u8 = 1;

/// One node: what its disk holds, and the mesh of its present start.
struct Machine {
    identity: NodeIdentity,
    expect: u8,
    server: bool,
    ring: Keyring,
    agreed: Option<Genesis>,
    mesh: Option<Mesh>,
    received: Vec<(NodeId, ProvenRole, u64)>,
    news: Vec<MeshLogEvent>,
    /// The nodes whose machines have refused a stream.
    gone: Vec<NodeId>,
    disconnected: Vec<NodeId>,
    /// Until then, its socket accepts streams although the agent has ended.
    dies_until: u64,
    superseded_by: Option<SocketAddr>,
    is_turned_away: bool,
}

impl Machine {
    /// `number` is a random one.
    fn accept(&mut self, from: SocketAddr, number: u64, now: Mono) -> Option<LinkId> {
        self.mesh.as_mut()?.accepted(from, [number as u8; 32], ephemeral(number), now)
    }

    fn connected(&mut self, id: LinkId, number: u64, now: Mono) {
        let Some(mesh) = &mut self.mesh else { return };
        mesh.connected(id, [number as u8; 32], ephemeral(number), now);
    }
}

#[derive(Debug)]
enum Event {
    Datagram(SocketAddr, usize, Vec<u8>),
    Connect(usize, LinkId, SocketAddr),
    Bytes(usize, LinkId, Vec<u8>),
    Closed(usize, LinkId),
    Kept(usize),
    /// It has taken a moment to start anew.
    Start(usize),
}

struct World {
    rng: Rng,
    t: u64,
    machines: Vec<Machine>,
    events: BTreeMap<(u64, u64), Event>,
    next: u64,
    /// The other end of each stream.
    ends: BTreeMap<(usize, LinkId), (usize, LinkId)>,
    /// One in so many datagrams is lost, and one in so many pieces of a stream breaks it; 0 none.
    loss: u64,
    breaks: u64,
    /// Streams to the first address are passed on to the second.
    relay: Option<(SocketAddr, SocketAddr)>,
    /// The initiators of these streams.
    relayed: Vec<(usize, LinkId)>,
}

fn address(at: usize) -> SocketAddr {
    ([10, 0, 0, at as u8 + 1], 8946).into()
}

fn keys(number: u8, purpose: KeyPurpose) -> Option<Keys> {
    Some(Keys::parse(&generate([number; 32]), purpose).unwrap())
}

fn gossip_key() -> Keyring {
    Keyring { gossip: keys(1, KeyPurpose::Gossip), server: None, worker: None }
}

/// The frame that the machine at `at` sends as its `count`th.
fn numbered_frame(at: usize, count: u64) -> Vec<u8> {
    let from = NodeId::new(at as u32 + 1).unwrap();
    let header = FrameHeader { kind: PASSED_ON, from, epoch: Epoch(0), config: Index(0) };
    let frame = header.frame(|out| {
        out.u64(count);
    });
    frame.unwrap()
}

impl World {
    fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed),
            t: SECOND,
            machines: Vec::new(),
            events: BTreeMap::new(),
            next: 0,
            ends: BTreeMap::new(),
            loss: 0,
            breaks: 0,
            relay: None,
            relayed: Vec::new(),
        }
    }

    fn now(&self) -> Now {
        Now { mono: Mono(self.t), wall: Wall((self.t / MS) as i64) }
    }

    /// A new machine, and its number.
    fn add(&mut self, expect: u8, server: bool, cluster: u64, ring: Keyring) -> usize {
        let at = self.machines.len();
        let node = NodeId::new(at as u32 + 1).unwrap();
        let store = StoreId(at as u64 + 50);
        let boot = Boot(0);
        let cluster = ClusterId(cluster);
        let identity = NodeIdentity { node, store, found: Lineage::default(), boot, cluster };
        self.add_as(identity, expect, server, ring)
    }

    /// Another machine that goes by the number of the one at `of`, in a later start.
    fn add_copy(&mut self, of: usize, server: bool, ring: Keyring) -> usize {
        let NodeIdentity { boot, .. } = self.machines[of].identity;
        let identity = NodeIdentity { boot: Boot(boot.0 + 9), ..self.machines[of].identity };
        self.add_as(identity, 0, server, ring)
    }

    fn add_as(&mut self, identity: NodeIdentity, expect: u8, server: bool, ring: Keyring) -> usize {
        let at = self.machines.len();
        let agreed = None;
        let mesh = None;
        let received = Vec::new();
        let news = Vec::new();
        self.machines.push(Machine {
            identity,
            expect,
            server,
            ring,
            agreed,
            mesh,
            received,
            news,
            gone: Vec::new(),
            disconnected: Vec::new(),
            dies_until: 0,
            superseded_by: None,
            is_turned_away: false,
        });
        self.start(at);
        at
    }

    fn start(&mut self, at: usize) {
        self.stop(at);
        let now = self.now();
        let rng = &mut self.rng;
        let randoms = Randoms {
            seed: rng.next_u64(),
            salt: rng.next_u64(),
            cookies: [rng.below(256) as u8; 32],
            cluster: ClusterId(1 + rng.below(1 << 40)),
        };
        let machine = &mut self.machines[at];
        machine.identity.found = machine.identity.found.and(machine.identity.boot);
        machine.identity.boot.0 += 1;
        let NodeIdentity { store, cluster, .. } = machine.identity;
        let meta = Meta {
            address: address(at),
            name: format!("n{at}"),
            store,
            cluster,
            server: machine.server,
            expect: machine.expect,
            tags: Vec::new(),
        };
        let identity = machine.identity;
        let ring = machine.ring.clone();
        let agreed = machine.agreed.clone();
        let me = LocalNode { identity, meta, ring, join: vec![address(0), address(1)], agreed };
        machine.mesh = Some(Mesh::new(me, randoms, now).unwrap());
        self.act(at);
    }

    /// The agent of the machine ends.
    fn stop(&mut self, at: usize) {
        self.machines[at].mesh = None;
        let ends: Vec<_> = self.ends.keys().filter(|(own, _)| *own == at).copied().collect();
        ends.into_iter().for_each(|end| self.cut(end));
        let is_of =
            |event: &Event| matches!(event, Event::Kept(of) | Event::Start(of) if *of == at);
        self.events.retain(|_, event| !is_of(event));
    }

    fn cut(&mut self, end: (usize, LinkId)) {
        if let Some(other) = self.ends.remove(&end) {
            self.ends.remove(&other);
            // A relay need not pass the end on.
            if !self.relayed.contains(&end) {
                self.later(MS, Event::Closed(other.0, other.1));
            }
        }
    }

    fn later(&mut self, after: u64, event: Event) {
        self.next += 1;
        self.events.insert((self.t + after, self.next), event);
    }

    fn act(&mut self, at: usize) {
        while let Some(act) = self.machines[at].mesh.as_mut().and_then(Mesh::poll) {
            match act {
                MeshAction::Datagram(to, bytes) => {
                    if self.loss == 0 || !self.rng.chance(1, self.loss) {
                        let wait = MS + self.rng.below(2 * MS);
                        self.later(wait, Event::Datagram(to, at, bytes));
                    }
                }
                MeshAction::Connect(id, to) => self.later(MS, Event::Connect(at, id, to)),
                MeshAction::Write(id) => self.write(at, id),
                MeshAction::Close(id) => self.cut((at, id)),
                MeshAction::Frame(NodeIdentity { node: from, .. }, standing, frame) => {
                    let (header, body) = FrameHeader::read(&frame).unwrap();
                    assert_eq!((header.kind, header.from), (PASSED_ON, from));
                    let count = u64::from_le_bytes(body.try_into().unwrap());
                    self.machines[at].received.push((from, standing, count));
                }
                MeshAction::Gone(node) => self.machines[at].gone.push(node),
                MeshAction::Superseded(by) => self.machines[at].superseded_by = Some(by),
                MeshAction::TurnedAway(_) => self.machines[at].is_turned_away = true,
                MeshAction::Disconnected(node) => self.machines[at].disconnected.push(node),
                MeshAction::Live(_)
                | MeshAction::Servers(_)
                | MeshAction::SecondStart(..)
                | MeshAction::Left => {}
                MeshAction::Keep(genesis) => {
                    self.machines[at].agreed = Some(genesis);
                    self.later(5 * MS, Event::Kept(at));
                }
                MeshAction::Begin(beginning) => {
                    let machine = &mut self.machines[at];
                    machine.identity.cluster = match beginning {
                        Beginning::Founded(genesis) => genesis.cluster,
                        Beginning::Joined(cluster) => cluster,
                    };
                    // For some moments nobody is there to be asked.
                    self.stop(at);
                    let wait = self.rng.below(60 * MS);
                    return self.later(wait, Event::Start(at));
                }
                MeshAction::Log(news) => self.machines[at].news.push(news),
            }
        }
    }

    fn write(&mut self, at: usize, id: LinkId) {
        let Some(mesh) = &mut self.machines[at].mesh else { return };
        let bytes = mesh.output(id).to_vec();
        mesh.sent(id, bytes.len());
        let Some(&(to, other)) = self.ends.get(&(at, id)) else { return };
        if self.breaks > 0 && self.rng.chance(1, self.breaks) {
            self.cut((to, other));
            return self.later(MS, Event::Closed(to, other));
        }
        self.later(MS, Event::Bytes(to, other, bytes));
    }

    fn happen(&mut self, event: Event) {
        let now = self.now();
        let random = self.rng.next_u64();
        let at = match event {
            Event::Datagram(to, from, mut bytes) => {
                let Some(at) = self.at(to) else { return };
                let Some(mesh) = &mut self.machines[at].mesh else { return };
                mesh.datagram(address(from), &mut bytes, now);
                at
            }
            Event::Connect(at, id, mut to) => {
                if let Some((relay, target)) = self.relay
                    && to == relay
                {
                    self.relayed.push((at, id));
                    to = target;
                }
                let from = SocketAddr::new(address(at).ip(), 40_000);
                let there = self.at(to);
                let taken = there
                    .and_then(|to| Some((to, self.machines[to].accept(from, random, now.mono)?)));
                let dies = self.at(to).is_some_and(|to| self.machines[to].dies_until > self.t);
                let Some(mesh) = &mut self.machines[at].mesh else { return };
                match taken {
                    None if dies => {
                        self.machines[at].connected(id, random, now.mono);
                        self.later(MS, Event::Closed(at, id));
                    }
                    None => mesh.connection_refused(id),
                    Some((to, other)) => {
                        self.ends.insert((at, id), (to, other));
                        self.ends.insert((to, other), (at, id));
                        self.machines[at].connected(id, !random, now.mono);
                        self.act(to);
                    }
                }
                at
            }
            Event::Bytes(at, id, bytes) => {
                let Some(mesh) = &mut self.machines[at].mesh else { return };
                mesh.received(id, &bytes, now);
                at
            }
            Event::Closed(at, id) => {
                let Some(mesh) = &mut self.machines[at].mesh else { return };
                mesh.ended(id);
                at
            }
            Event::Start(at) => return self.start(at),
            Event::Kept(at) => {
                let Some(mesh) = &mut self.machines[at].mesh else { return };
                mesh.kept(now);
                at
            }
        };
        self.act(at);
    }

    fn at(&self, address_of: SocketAddr) -> Option<usize> {
        (0..self.machines.len()).find(|&at| address(at) == address_of)
    }

    fn pass(&mut self, span: u64) {
        let until = self.t + span;
        loop {
            let timer = |machine: &Machine| machine.mesh.as_ref()?.poll_timeout();
            let timers = self.machines.iter().enumerate();
            let timer = timers.filter_map(|(at, machine)| Some((timer(machine)?.0, at))).min();
            let event = self.events.keys().next().copied();
            let due = timer.map(|(due, _)| due).into_iter().chain(event.map(|(due, _)| due)).min();
            let Some(due) = due.filter(|&due| due <= until) else { break };
            self.t = self.t.max(due);
            match (event, timer) {
                (Some(key), _) if key.0 <= self.t => {
                    let event = self.events.remove(&key).unwrap();
                    self.happen(event);
                }
                (_, Some((_, at))) => {
                    let now = self.now();
                    self.machines[at].mesh.as_mut().unwrap().tick(now);
                    self.act(at);
                }
                (_, None) => unreachable!("something was due"),
            }
        }
        self.t = until;
    }

    fn send(&mut self, from: usize, to: usize, count: u64) {
        let node = self.machines[to].identity.node;
        let now = self.now();
        let mesh = self.machines[from].mesh.as_mut().unwrap();
        mesh.send(node, Lane::Talk, numbered_frame(from, count), (None, None), now.mono);
        self.act(from);
    }

    fn clusters(&self) -> Vec<ClusterId> {
        self.machines.iter().map(|machine| machine.identity.cluster).collect()
    }

    /// All that `to` has received of `from`.
    fn received(&self, to: usize, from: usize) -> Vec<u64> {
        let from = self.machines[from].identity.node;
        let received = self.machines[to].received.iter();
        received.filter(|(node, ..)| *node == from).map(|(.., count)| *count).collect()
    }
}

#[test]
fn three_servers_found_a_cluster_that_a_fourth_and_a_worker_join() {
    let mut world = World::new(1);
    for _ in 0..3 {
        world.add(3, true, 0, gossip_key());
    }
    world.pass(20 * SECOND);
    let cluster = world.machines[0].identity.cluster;
    assert_ne!(cluster, ClusterId(0));
    assert_eq!(world.clusters(), [cluster; 3]);
    world.add(3, true, 0, gossip_key());
    world.add(0, false, 0, gossip_key());
    world.pass(20 * SECOND);
    assert_eq!(world.clusters(), [cluster; 5]);
    for count in 0..10 {
        for (from, to) in (0..5).flat_map(|from| (0..5).map(move |to| (from, to))) {
            if from != to {
                world.send(from, to, count);
            }
        }
        world.pass(if count % 2 == 0 { 0 } else { SECOND });
    }
    for (from, to) in (0..5).flat_map(|from| (0..5).map(move |to| (from, to))) {
        let expected = if from == to { 0..0 } else { 0..10 };
        assert_eq!(world.received(to, from), expected.collect::<Vec<_>>(), "{from} to {to}");
    }
}

/// The survivors open the streams to it again at once, and its machine refuses them.
#[test]
fn servers_notice_at_once_that_the_process_of_another_has_ended() {
    let mut world = World::new(1);
    for _ in 0..3 {
        world.add(3, true, 0, gossip_key());
    }
    world.pass(20 * SECOND);
    for (from, to) in [(0, 1), (0, 2)] {
        world.send(from, to, 1);
    }
    world.pass(SECOND);
    let ended = world.machines[0].identity.node;
    (1..3).for_each(|at| assert_eq!(world.machines[at].gone, [], "{at}"));
    world.machines[0].dies_until = world.t + 25 * MS;
    world.stop(0);
    world.pass(100 * MS);
    for at in [1, 2] {
        assert_eq!(world.machines[at].gone, [ended], "{at}");
        assert_eq!(world.machines[at].disconnected, [ended], "{at}");
        let is_refusal = |notice: &&MeshLogEvent| match notice {
            MeshLogEvent::Refused(_, why) => why.contains("stream"),
            _ => false,
        };
        assert_eq!(world.machines[at].news.iter().find(is_refusal), None, "{at}");
    }
}

/// Founders that start anew one after another must find each other again at once, not when lists
/// are compared the next time.
#[test]
fn founders_reach_each_other_right_after_the_founding() {
    for seed in 0..100 {
        let mut world = World::new(seed);
        for _ in 0..3 {
            world.add(3, true, 0, gossip_key());
            let span = world.rng.below(300 * MS);
            world.pass(span);
        }
        while world.clusters().contains(&ClusterId(0)) {
            world.pass(SECOND / 10);
            assert!(world.t < 20 * SECOND, "seed {seed}: nobody founds a cluster");
        }
        for count in 0..4 {
            world.pass(SECOND);
            for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
                world.send(from, to, count);
            }
        }
        world.pass(SECOND);
        for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
            assert!(world.received(to, from).contains(&3), "seed {seed}: {from} to {to}");
        }
    }
}

#[test]
fn founders_wait_for_each_other_and_report_who_is_missing() {
    let mut world = World::new(2);
    world.add(3, true, 0, gossip_key());
    world.add(3, true, 0, gossip_key());
    world.pass(60 * SECOND);
    assert_eq!(world.clusters(), [ClusterId(0); 2]);
    let Some(MeshLogEvent::Waits(present, 3, missing)) = world.machines[0].news.last() else {
        panic!("it waits")
    };
    assert_eq!((present.len(), missing.len()), (2, 0));
    world.add(3, true, 0, gossip_key());
    world.pass(20 * SECOND);
    assert_ne!(world.clusters()[0], ClusterId(0));
}

/// Founders that lose their power, a network that breaks: in the end there is one cluster.
#[test]
fn crashing_founders_still_found_one_cluster() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "MESH", 20);
    for seed in seeds.iter() {
        let mut world = World::new(seed);
        (world.loss, world.breaks) = (2 + world.rng.below(9), 5 + world.rng.below(50));
        let count = 2 + world.rng.below(4) as usize;
        for _ in 0..count {
            world.add(count as u8, true, 0, gossip_key());
        }
        for _ in 0..10 {
            let span = world.rng.below(4 * SECOND);
            world.pass(span);
            let at = world.rng.below(count as u64) as usize;
            world.start(at);
        }
        (world.loss, world.breaks) = (0, 0);
        world.pass(120 * SECOND);
        let clusters = world.clusters();
        let is_one = clusters.iter().all(|&cluster| cluster == clusters[0]);
        assert!(is_one && clusters[0] != ClusterId(0), "MESH_SEED={seed}: {clusters:?}");
        for (from, to) in (0..count).flat_map(|from| (0..count).map(move |to| (from, to))) {
            if from != to {
                world.send(from, to, seed);
            }
        }
        world.pass(5 * SECOND);
        for (from, to) in (0..count).flat_map(|from| (0..count).map(move |to| (from, to))) {
            let expected = if from == to { Vec::new() } else { vec![seed] };
            assert_eq!(world.received(to, from), expected, "MESH_SEED={seed}: {from} to {to}");
        }
    }
}

#[test]
fn a_node_is_what_its_key_proves() {
    let server = |number| Keyring { server: keys(number, KeyPurpose::Server), ..gossip_key() };
    let worker = |name: &str| {
        let line = keys(7, KeyPurpose::Server).unwrap().worker_line(name);
        Keyring { worker: Keys::parse(&line, KeyPurpose::Worker).ok(), ..gossip_key() }
    };
    let clear = Keyring::default;
    // Who begins, with which key and as what; what it is taken for, and what it takes the other
    // for, which has the key of servers. `None`: nothing is received.
    for (what, ring, is_server, other, taken_for, takes_for) in [
        ("no keys", clear(), true, clear(), Some(ProvenRole::Server), Some(ProvenRole::Server)),
        (
            "gossip",
            gossip_key(),
            true,
            gossip_key(),
            Some(ProvenRole::Server),
            Some(ProvenRole::Server),
        ),
        ("server", server(7), true, server(7), Some(ProvenRole::Server), Some(ProvenRole::Server)),
        (
            "its own key",
            worker("n1"),
            false,
            server(7),
            Some(ProvenRole::Worker("n1".into())),
            Some(ProvenRole::Server),
        ),
        ("the key of another", worker("n2"), false, server(7), None, None),
        ("the key of gossip alone", gossip_key(), false, server(7), None, None),
        ("another key of servers", server(8), true, server(7), None, None),
        ("no key where there is one", clear(), true, gossip_key(), None, None),
        ("a key where there is none", gossip_key(), true, clear(), None, None),
    ] {
        let mut world = World::new(3);
        world.add(0, true, 5, other);
        world.add(0, is_server, 5, ring);
        world.pass(10 * SECOND);
        for _ in 0..3 {
            world.send(1, 0, 1);
            world.pass(SECOND);
            world.send(0, 1, 1);
            world.pass(SECOND);
        }
        let standing = |at: usize| world.machines[at].received.first().map(|(_, is, _)| is.clone());
        assert_eq!(standing(0), taken_for, "{what}: is taken for");
        assert_eq!(standing(1), takes_for, "{what}: takes the other for");
        let is_told = was_refused(&world.machines[1].news, "");
        assert_eq!(is_told, taken_for.is_none(), "{what}: {:?}", world.machines[1].news);
    }
}

#[test]
fn nodes_of_two_clusters_exchange_no_frames() {
    let mut world = World::new(4);
    world.add(0, true, 5, gossip_key());
    world.add(0, true, 6, gossip_key());
    world.pass(30 * SECOND);
    world.send(0, 1, 1);
    world.send(1, 0, 1);
    world.pass(5 * SECOND);
    assert!(world.machines.iter().all(|machine| machine.received.is_empty()));
    assert_eq!(world.clusters(), [ClusterId(5), ClusterId(6)]);
}

#[test]
fn an_old_server_is_superseded_only_by_a_server_of_the_recovered_cluster() {
    let recovered = successor(ClusterId(5), 9).0;
    let server_key = || Keyring { server: keys(2, KeyPurpose::Server), ..gossip_key() };
    for (cluster, own, other, is_superseded) in [
        (recovered, gossip_key(), gossip_key(), true),
        (recovered, server_key(), server_key(), true),
        (recovered, server_key(), gossip_key(), false),
        (6, gossip_key(), gossip_key(), false),
    ] {
        let mut world = World::new(4);
        world.add(0, true, cluster, other);
        world.add(0, true, 5, own.clone());
        // The old server calls the voter that had this address.
        let voter = NodeId::new(77).unwrap();
        let now = world.now().mono;
        let old = world.machines[1].mesh.as_mut().unwrap();
        old.send(voter, Lane::Talk, numbered_frame(1, 1), (None, Some(address(0))), now);
        world.act(1);
        world.pass(5 * SECOND);
        let found: Vec<_> = world.machines.iter().map(|machine| machine.superseded_by).collect();
        assert_eq!(found, [None, is_superseded.then(|| address(0))], "{cluster}");
        if is_superseded {
            let new = world.add(0, true, 0, own);
            world.pass(10 * SECOND);
            assert_eq!(world.clusters()[new], ClusterId(recovered));
        } else {
            let is_named = was_refused(&world.machines[0].news, "before its recovery");
            assert_eq!(is_named, cluster == recovered, "{:?}", world.machines[0].news);
        }
    }
}

#[test]
fn empty_servers_do_not_join_a_cluster_of_which_only_a_worker_is_left() {
    for seed in 0..10 {
        let mut world = World::new(seed);
        world.add(0, false, 5, gossip_key());
        for _ in 0..3 {
            world.add(3, true, 0, gossip_key());
        }
        world.pass(90 * SECOND);
        let founded = world.clusters()[1];
        assert!(founded != ClusterId(0) && founded != ClusterId(5), "seed {seed}: {founded}");
        assert_eq!(world.clusters(), [ClusterId(5), founded, founded, founded], "seed {seed}");
    }
}

#[test]
fn the_unsent_bytes_of_a_stream_are_limited() {
    let mut world = World::new(5);
    world.add(0, true, 5, gossip_key());
    world.add(0, true, 5, gossip_key());
    world.pass(10 * SECOND);
    world.send(0, 1, 0);
    world.pass(SECOND);
    let now = world.now();
    let to = world.machines[1].identity.node;
    let mesh = world.machines[0].mesh.as_mut().unwrap();
    let large = [numbered_frame(0, 0), vec![0; 1 << 19]].concat();
    for _ in 0..20 {
        mesh.send(to, Lane::Talk, large.clone(), (None, None), now.mono);
    }
    let waiting = mesh.links.values().map(|link| link.output.len()).max().unwrap();
    assert!((UNSENT_MAX_BYTES / 2..=UNSENT_MAX_BYTES + 100).contains(&waiting), "{waiting}");
}

#[test]
fn a_flood_of_streams_closes_the_oldest_and_never_a_new_one() {
    let mut world = World::new(6);
    world.add(0, true, 5, gossip_key());
    let now = world.now();
    let mesh = world.machines[0].mesh.as_mut().unwrap();
    let open = |mesh: &Mesh| -> Vec<LinkId> {
        let accepted = mesh.links.iter().filter(|(_, link)| link.is_accepted());
        accepted.map(|(&id, _)| id).collect()
    };
    let mut accepted = Vec::new();
    for (descriptors, max) in [(0, 8), (240, 240), (16_000, UNPROVED_MAX)] {
        mesh.limit_unproved(descriptors);
        let before = open(mesh).len();
        for count in 1..=LINKS_MAX {
            accepted.push(mesh.accepted(address(9), [1; 32], ephemeral(1), now.mono).unwrap());
            assert_eq!(open(mesh), accepted[accepted.len() - max.min(before + count)..]);
        }
    }
    let deadline = now.mono + OPEN_WITHIN;
    for (at, left) in [(Mono(deadline.0 - 1), UNPROVED_MAX), (deadline, 0)] {
        assert!(left == 0 || mesh.poll_timeout() <= Some(deadline));
        mesh.tick(Now { mono: at, ..now });
        assert_eq!(open(mesh).len(), left, "those that have sent nothing are closed in time");
    }
}

#[test]
fn the_streams_of_servers_are_told_from_those_of_workers() {
    let mut world = World::new(6);
    for is_server in [true, true, false] {
        world.add(0, is_server, 5, gossip_key());
    }
    world.pass(10 * SECOND);
    world.send(1, 0, 1);
    world.pass(SECOND);
    let mesh = world.machines[0].mesh.as_ref().unwrap();
    let stream = |at: usize| mesh.current[&(world.machines[at].identity.node, Lane::Talk)];
    assert_eq!([1, 2].map(|at| mesh.leads_to_server(stream(at))), [true, false]);
}

/// Whether somebody was refused for a reason that contains `what`.
fn was_refused(news: &[MeshLogEvent], what: &str) -> bool {
    news.iter().any(|news| matches!(news, MeshLogEvent::Refused(_, why) if why.contains(what)))
}

/// A data directory was copied and started while its node ran: the later start took the place of
/// the first, knew nothing of its runs, and could have let them start anew.
#[test]
fn a_copied_directory_is_refused_while_the_first_one_runs() {
    let mut world = World::new(7);
    world.add(0, true, 5, gossip_key());
    world.add(0, true, 5, gossip_key());
    world.pass(10 * SECOND);
    world.send(1, 0, 1);
    world.pass(SECOND);
    let copy = world.add_copy(1, true, gossip_key());
    world.pass(10 * SECOND);
    let first = world.machines[0].identity.node;
    let deliver = |world: &mut World, count| {
        let now = world.now().mono;
        let mesh = world.machines[copy].mesh.as_mut().unwrap();
        mesh.send(first, Lane::Talk, numbered_frame(1, count), (None, Some(address(0))), now);
        world.act(copy);
        world.pass(SECOND);
    };
    deliver(&mut world, 2);
    world.send(1, 0, 3);
    world.pass(SECOND);
    assert_eq!(world.received(0, 1), [1, 3]);
    for at in [0, copy] {
        assert!(was_refused(&world.machines[at].news, "bellwether reset --rejoin"), "{at}");
    }
    let turned_away = [0, 1, copy].map(|at| world.machines[at].is_turned_away);
    assert_eq!(turned_away, [false, false, true]);
    // It may have moved: the first has ended.
    world.stop(1);
    world.pass(SECOND);
    deliver(&mut world, 4);
    assert_eq!(world.received(0, 1), [1, 3, 4]);
}

/// The gossip knows only the later start, and lets the earlier one wait for a list again and again.
#[test]
fn a_copy_that_the_gossip_ignores_keeps_no_other_start_out() {
    let mut world = World::new(7);
    world.add(0, true, 5, gossip_key());
    world.add(0, true, 5, gossip_key());
    let later = world.add_copy(1, true, gossip_key());
    world.stop(1);
    world.pass(10 * SECOND);
    world.start(1);
    world.pass(5 * SECOND);
    let now = world.now().mono;
    let first = world.machines[0].identity.node;
    let mesh = world.machines[later].mesh.as_mut().unwrap();
    mesh.send(first, Lane::Talk, numbered_frame(1, 1), (None, Some(address(0))), now);
    world.act(later);
    world.pass(SECOND);
    assert_eq!(world.received(0, 1), [1]);
}

#[test]
fn a_flood_of_refusals_is_reported_in_a_few_lines() {
    let mut world = World::new(10);
    world.add(0, true, 5, gossip_key());
    for number in 0..1_000 {
        let now = world.now();
        let mesh = world.machines[0].mesh.as_mut().unwrap();
        mesh.datagram(address(number % 200), &mut [0; 100], now);
        world.act(0);
        world.pass(SECOND / 4);
    }
    assert_eq!(world.machines[0].news.len(), REFUSALS_REPORTED_MAX);
}

/// For a moment after a restart, the gossip has no address for a node.
#[test]
fn the_end_of_a_server_is_noticed_without_the_gossip() {
    let mut world = World::new(1);
    world.loss = 1;
    for at in 0..4 {
        world.add(0, true, 7, gossip_key());
        // The others would join these two.
        if at < 2 {
            world.stop(at);
        }
    }
    let ended = world.machines[2].identity.node;
    let now = world.now().mono;
    let registered = (Some(&ProvenRole::Server), Some(address(2)));
    let mesh = world.machines[3].mesh.as_mut().unwrap();
    mesh.send(ended, Lane::Talk, numbered_frame(3, 1), registered, now);
    world.act(3);
    world.pass(100 * MS);
    assert_eq!(world.received(2, 3), [1]);
    world.stop(2);
    world.pass(100 * MS);
    assert_eq!(world.machines[3].gone, [ended]);
}

//! The network between nodes: membership, encrypted streams and datagrams, and how a new node
//! becomes a member of a cluster.
//!
//! [`Mesh`] transports frames between nodes that have proved their identity. It never reads the
//! content of these frames. A frame may be lost, but it arrives at most once, and in order with the
//! other frames of its [`Lane`]. `Mesh` has no sockets, clock or random source: the agent passes
//! bytes, random numbers and the time to it, and carries out the actions that [`Mesh::poll`]
//! returns.
//!
//! | file | contents |
//! |---|---|
//! | `gossip/` | which nodes exist, and whether they respond (SWIM) |
//! | `seal/` | keys, handshakes, and encryption |
//! | `dial` | which streams a node opens, and to which address |
//! | `streams` | which streams it accepts, and what arrives over them |
//! | `link` | one stream |
//! | `genesis` | how several empty servers found a cluster together |
//! | `joining` | how a new node founds or joins a cluster |
//! | `succession` | how a cluster recognises the one that was recovered from it |
//! | `rules` | which nodes and datagrams are accepted |

mod dial;
pub mod genesis;
pub mod gossip;
mod joining;
mod link;
mod rules;
pub mod seal;
mod streams;
mod succession;

pub use rules::{KnownStarts, Starts};
pub use succession::successor;

use core::net::{IpAddr, SocketAddr};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::time::Duration;

use bellwether_base::codec::{DecodeError, fields};
use bellwether_base::ident::{Boot, ClusterId, Lineage, NodeId, StoreId};
use bellwether_base::time::{Mono, Now};
use bellwether_base::timer::TimerQueue;
use genesis::{Founding, Genesis};
use gossip::{Gossip, GossipAction, LocalMember, MemberStatus, MembershipEvent, Meta};
use seal::{Cookies, Keyring, Opener, Sealer};

use link::PeerLink;

/// Maximum number of servers in [`MeshAction::Servers`].
pub const SERVERS_MAX: usize = 16;
/// How often the same refusal is reported at most, and how many different refusals are reported in
/// this time.
const REFUSAL_REPORTED_EVERY: Duration = Duration::from_mins(10);
const REFUSALS_REPORTED_MAX: usize = 16;

/// The id of a stream. No id is used twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct LinkId(pub u64);

/// The two kinds of traffic. Frames of one lane never wait for frames of the other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Lane {
    /// Heartbeats, records and orders.
    Talk,
    /// Parts of snapshots.
    Bulk,
}

/// The identity of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeIdentity {
    /// Its number.
    pub node: NodeId,
    /// Its data directory.
    pub store: StoreId,
    /// The earlier starts that are recorded in its data directory.
    pub found: Lineage,
    /// This start.
    pub boot: Boot,
    /// Its cluster; 0 before it has joined one.
    pub cluster: ClusterId,
}

fields!(NodeIdentity { node, store, found, boot, cluster });

/// The role that a node has proved with its key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ProvenRole {
    /// A server, which may vote, lead and give orders. If the keys do not distinguish servers from
    /// workers, every node has this role.
    Server,
    /// The worker of that name.
    Worker(String),
    /// A node that has only the gossip key, while this node has a server key or a worker key. It
    /// may exchange member lists and nothing else.
    UnknownPeer,
}

/// The data of this node at its start.
#[derive(Debug)]
pub struct LocalNode {
    /// Who it is.
    pub identity: NodeIdentity,
    /// How it describes itself to others.
    pub meta: Meta,
    /// Its keys.
    pub ring: Keyring,
    /// Addresses where other nodes may be found.
    pub join: Vec<SocketAddr>,
    /// The genesis that this node has agreed to, if it has not joined a cluster yet.
    pub agreed: Option<Genesis>,
}

/// Random numbers for one start of a node. None of them may be 0 or have been used before.
#[derive(Debug)]
pub struct Randoms {
    /// The seed for random choices and for the random start of timers.
    pub seed: u64,
    /// Distinguishes this start from that of a copy of the data directory.
    pub salt: u64,
    /// The secret for the cookies in datagrams.
    pub cookies: [u8; 32],
    /// The number of the cluster, if this node founds one.
    pub cluster: ClusterId,
}

/// What the caller must do, in this order.
#[derive(Debug)]
pub enum MeshAction {
    /// Send this datagram.
    Datagram(SocketAddr, Vec<u8>),
    /// Open a stream, then call [`Mesh::connected`] or [`Mesh::ended`].
    Connect(LinkId, SocketAddr),
    /// Send [`Mesh::output`] over this stream.
    Write(LinkId),
    /// Close this stream.
    Close(LinkId),
    /// Handle this frame, which a node of this cluster has sent.
    Frame(NodeIdentity, ProvenRole, Vec<u8>),
    /// The machine of this node refuses connections to it, so its agent does not run.
    Gone(NodeId),
    /// This node has closed the last stream for [`Lane::Talk`]. Frames may have been lost.
    Disconnected(NodeId),
    /// The set of other nodes that are alive, as far as this node knows.
    Live(BTreeSet<NodeId>),
    /// The live nodes that claim to be servers of this cluster, with their names.
    Servers(Vec<(NodeId, String)>),
    /// Save this agreement, then call [`Mesh::kept`].
    Keep(Genesis),
    /// This node belongs to a cluster now. Start it again as a member. This is the last action.
    Begin(Beginning),
    /// The server at this address belongs to a cluster that was recovered from this one. This node
    /// communicates no more.
    Superseded(SocketAddr),
    /// A server refuses to communicate with this node, for this reason.
    TurnedAway(String),
    /// This start of a node was refused, because another start of it still has a stream.
    SecondStart(NodeIdentity, ProvenRole),
    /// Write to the log.
    Log(MeshLogEvent),
    /// This node has announced that it leaves, and may stop.
    Left,
}

/// How a node has become a member of its cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Beginning {
    /// It has founded the cluster with others.
    Founded(Genesis),
    /// It has joined an existing cluster.
    Joined(ClusterId),
}

/// An event for the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MeshLogEvent {
    /// The state of a member has changed.
    Member(NodeId, String, MemberStatus),
    /// A node was refused, for this reason.
    Refused(SocketAddr, String),
    /// A node of another cluster has sent a message. It has the same key, or none.
    Foreign(ClusterId, SocketAddr),
    /// Another process uses the number of this node: its data directory was copied.
    DuplicateNode,
    /// Another process makes false claims about this node. Only a restart of this node solves this.
    CannotRefute,
    /// This node belongs to no cluster, and looks for one to join.
    Seeks,
    /// This node waits for other servers, to found a cluster with them: the names of those that are
    /// here, how many it needs, and the names of those that have gone or have not agreed yet.
    Waits(Vec<String>, u8, Vec<String>),
}

/// The network of one node.
pub struct Mesh {
    me: NodeIdentity,
    name: String,
    ring: Keyring,
    gossip: Gossip,
    /// The node at each address, with its name. If it has no description yet, its number serves as
    /// the name.
    nodes: BTreeMap<SocketAddr, (NodeId, String)>,
    sealer: Sealer,
    opener: Opener,
    /// Accepted streams whose handshake is not complete, oldest first, and when they are closed.
    unproved: VecDeque<(Mono, LinkId)>,
    unproved_max: usize,
    links: BTreeMap<LinkId, PeerLink>,
    next_link: u64,
    /// The streams that carry the frames for each node.
    current: BTreeMap<(NodeId, Lane), LinkId>,
    /// When this node last tried to open a stream to each node. Only recent attempts are kept.
    tried: BTreeMap<(NodeId, Lane), Mono>,
    /// When each stream that this node has opened is closed if its handshake is not complete.
    deadlines: TimerQueue<Mono, LinkId>,
    /// When to check next for servers to which this node has no stream.
    connect_at: Option<Mono>,
    servers: Vec<NodeId>,
    /// Servers that have closed their last stream with this one: how often this node has tried to
    /// open another one, and when it may try again.
    lost: BTreeMap<NodeId, (u32, Mono)>,
    /// The registered addresses of the servers to which this node has sent frames. The gossip has
    /// no address for a moment after the restart of either node.
    registered: BTreeMap<NodeId, SocketAddr>,
    founding: Option<Founding>,
    /// The last [`MeshLogEvent::Waits`].
    waits: Option<MeshLogEvent>,
    has_begun: bool,
    is_superseded: bool,
    /// Nodes that have closed a stream during its handshake, to be reported.
    hung_up: Vec<SocketAddr>,
    /// The refusals that were reported recently.
    refusals: BTreeMap<(IpAddr, String), Mono>,
    actions: VecDeque<MeshAction>,
}

impl fmt::Debug for Mesh {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Mesh of {} with {} streams", self.me.node, self.links.len())
    }
}

impl Mesh {
    /// The network of a node that knows no other node yet.
    ///
    /// # Errors
    /// When other nodes would refuse `me.meta`, see [`gossip::Description`].
    pub fn new(me: LocalNode, randoms: Randoms, now: Now) -> Result<Self, DecodeError> {
        let LocalNode { identity, meta, ring, join, agreed } = me;
        let NodeIdentity { node, boot, cluster, .. } = identity;
        let founds = cluster == ClusterId(0) && meta.server && meta.expect > 1;
        let founding = if founds {
            Some(Founding::new(node, meta.expect, agreed, randoms.cluster, now.mono))
        } else {
            None
        };
        let name = meta.name.clone();
        let mut gossip = Gossip::new(LocalMember { node, boot, meta }, randoms.seed)?;
        let seeks = cluster == ClusterId(0) && founding.is_none();
        let actions = seeks.then_some(MeshAction::Log(MeshLogEvent::Seeks));
        gossip.set_join(join, now.mono);
        let mut mesh = Self {
            me: identity,
            name,
            gossip,
            nodes: BTreeMap::new(),
            sealer: Sealer::new(node, boot, randoms.salt, cluster, ring.gossip.as_ref()),
            opener: Opener::new(node, cluster, ring.gossip.clone(), randoms.cookies),
            ring,
            unproved: VecDeque::new(),
            unproved_max: streams::UNPROVED_MAX,
            links: BTreeMap::new(),
            next_link: 0,
            current: BTreeMap::new(),
            tried: BTreeMap::new(),
            deadlines: TimerQueue::new(),
            connect_at: None,
            servers: Vec::new(),
            lost: BTreeMap::new(),
            registered: BTreeMap::new(),
            founding,
            waits: None,
            has_begun: false,
            is_superseded: false,
            hung_up: Vec::new(),
            refusals: BTreeMap::new(),
            actions: actions.into_iter().collect(),
        };
        mesh.tick(now);
        Ok(mesh)
    }

    /// The keys of this node.
    pub fn ring(&self) -> &Keyring {
        &self.ring
    }

    /// Replaces the keys of this node. Closes all streams whose keys are no longer valid, because a
    /// removed key may have been stolen.
    pub fn set_ring(&mut self, ring: Keyring) {
        self.sealer.set_keys(ring.gossip.as_ref());
        self.opener.set_keys(ring.gossip.clone());
        self.ring = ring;
        let revoked = self.links.iter().filter(|(_, link)| link.is_revoked(&self.ring));
        for id in revoked.map(|(&id, _)| id).collect::<Vec<_>>() {
            self.close(id);
        }
    }

    /// Replaces the addresses at which this node looks for other members.
    pub fn set_join(&mut self, addresses: Vec<SocketAddr>, now: Mono) {
        self.gossip.set_join(addresses, now);
    }

    /// Announces that this node leaves, then returns [`MeshAction::Left`].
    pub fn leave(&mut self, now: Now) {
        self.gossip.leave(now.mono);
        self.tick(now);
    }

    /// Handles a datagram. Its bytes are overwritten.
    pub fn datagram(&mut self, from: SocketAddr, bytes: &mut [u8], now: Now) {
        if self.is_superseded {
            return;
        }
        let opened = match self.opener.open(bytes, now.mono) {
            Ok(opened) => opened,
            Err(error) => return self.unsealable((from, "a datagram"), &error, false, now.mono),
        };
        let sender = opened.sender;
        let cookies = opened.answer;
        // Ignore the content of an unverified datagram, because it may be a replay. A live sender
        // returns the cookie from the response, and its next datagram is then verified.
        if opened.verified {
            // Remember the node at this address. Otherwise, the responses would not name their
            // receiver, and the receiver would not verify them.
            if !self.nodes.values().any(|(node, _)| *node == sender) {
                self.nodes.entry(from).or_insert_with(|| (sender, sender.to_string()));
            }
            if !opened.payload.is_empty() {
                self.gossip.handle(from, opened.payload, now.mono);
            }
        }
        self.run_gossip(Some((from, sender, cookies)), now);
    }

    /// Carries out everything that is due at `now`.
    pub fn tick(&mut self, now: Now) {
        if self.gossip.poll_timeout().is_some_and(|at| at <= now.mono) {
            self.gossip.tick(now.mono);
        }
        self.close_late_streams(now.mono);
        for address in std::mem::take(&mut self.hung_up) {
            let why = "it has closed a stream during the handshake; it may be busy or \
                       restarting, and if it has refused this node, its log says why";
            self.refused(address, why.into(), now.mono);
        }
        self.run_gossip(None, now);
        if self.connect_at.is_some_and(|at| at <= now.mono) {
            self.connect_to_servers(now.mono);
        }
    }

    /// When [`Mesh::tick`] must be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let founding = self.founding.as_ref().and_then(Founding::poll_timeout);
        let deadlines = [
            self.gossip.poll_timeout(),
            self.unproved.front().map(|(deadline, _)| *deadline),
            self.deadlines.next_deadline(),
            self.connect_at,
            if self.has_begun { None } else { founding },
        ];
        deadlines.into_iter().flatten().min()
    }

    /// The next action. Call this until it returns `None` after every other call.
    pub fn poll(&mut self) -> Option<MeshAction> {
        self.actions.pop_front()
    }

    /// Carries out the actions of the gossip protocol. If `response` names a node, the first
    /// datagram to this node contains the given cookies. If no datagram to this node is waiting,
    /// sends one that contains only the cookies.
    fn run_gossip(&mut self, mut response: Option<(SocketAddr, NodeId, Cookies)>, now: Now) {
        while let Some(action) = self.gossip.poll() {
            match action {
                GossipAction::Send { to, bytes } => {
                    let (node, cookies) = match &mut response {
                        Some((from, node, cookies)) if *from == to => {
                            (Some(*node), std::mem::take(cookies))
                        }
                        Some(_) | None => {
                            (self.nodes.get(&to).map(|(node, _)| *node), Cookies::default())
                        }
                    };
                    self.seal(to, node, cookies, &bytes);
                }
                GossipAction::Exchange { with, bytes } => {
                    self.exchange(with, bytes, now.mono);
                }
                GossipAction::Report(event) => self.membership_changed(event),
            }
        }
        if let Some((to, node, cookies)) = response.filter(|(.., cookies)| !cookies.is_empty()) {
            self.seal(to, Some(node), cookies, &[]);
        }
        self.advance_founding(now);
    }

    fn seal(&mut self, to: SocketAddr, node: Option<NodeId>, cookies: Cookies, payload: &[u8]) {
        let mut datagram = Vec::new();
        // This never fails: the gossip protocol creates no payload above the limit, and no node
        // sends 2^64 datagrams.
        if !self.is_superseded && self.sealer.seal(node, cookies, payload, &mut datagram).is_ok() {
            self.actions.push_back(MeshAction::Datagram(to, datagram));
        }
    }

    fn membership_changed(&mut self, event: MembershipEvent) {
        match event {
            MembershipEvent::Member { node, state, .. } => {
                let name = self.name_of(node);
                self.notify(MeshLogEvent::Member(node, name, state));
                self.nodes_changed();
            }
            MembershipEvent::Described(node) | MembershipEvent::Removed(node) => {
                self.nodes.retain(|_, (other, _)| *other != node);
                if let Some(meta) = self.gossip.member(node).and_then(|member| member.meta) {
                    self.nodes.insert(meta.address, (node, meta.name.clone()));
                }
                self.nodes_changed();
            }
            MembershipEvent::DuplicateNode(_) => self.notify(MeshLogEvent::DuplicateNode),
            MembershipEvent::CannotRefute => self.notify(MeshLogEvent::CannotRefute),
            MembershipEvent::Foreign(cluster, from) => {
                self.notify(MeshLogEvent::Foreign(cluster, from));
            }
            MembershipEvent::LeaveAnnounced => self.actions.push_back(MeshAction::Left),
        }
    }

    /// Reports which nodes are alive and which of them are servers, and opens missing streams.
    fn nodes_changed(&mut self) {
        let nodes = self.gossip.live_members().map(|member| member.update.node).collect();
        self.actions.push_back(MeshAction::Live(nodes));
        let mine = self.me.cluster;
        let is_server = |meta: &Meta| meta.server && meta.cluster == mine && mine != ClusterId(0);
        let servers = self.live_nodes(is_server);
        if servers != self.servers {
            self.servers.clone_from(&servers);
            let named = servers.into_iter().map(|node| (node, self.name_of(node))).collect();
            self.actions.push_back(MeshAction::Servers(named));
        }
        self.connect_at = Some(Mono(0));
    }

    /// The live nodes for whose description `is_wanted` returns true, at most [`SERVERS_MAX`].
    fn live_nodes(&self, is_wanted: impl Fn(&Meta) -> bool) -> Vec<NodeId> {
        let wanted =
            self.gossip.live_members().filter(|member| member.meta.is_some_and(&is_wanted));
        wanted.map(|member| member.update.node).take(SERVERS_MAX).collect()
    }

    /// The name of `node` according to gossip, or else its number.
    pub fn name_of(&self, node: NodeId) -> String {
        let described = self.gossip.member(node).and_then(|member| member.meta);
        // After a node has restarted, its new description is still missing, but its name is known.
        let known = || self.nodes.values().find(|(other, _)| *other == node).map(|(_, name)| name);
        let name = described.map(|meta| &meta.name).or_else(known);
        name.cloned().unwrap_or_else(|| node.to_string())
    }

    fn notify(&mut self, notice: MeshLogEvent) {
        self.actions.push_back(MeshAction::Log(notice));
    }

    /// Reports that a node was refused, unless the same refusal was reported recently.
    fn refused(&mut self, node: SocketAddr, why: String, now: Mono) {
        self.refusals.retain(|_, reported| now.since(*reported) < REFUSAL_REPORTED_EVERY);
        let key = (node.ip(), why.clone());
        if self.refusals.len() < REFUSALS_REPORTED_MAX && !self.refusals.contains_key(&key) {
            self.refusals.insert(key, now);
            self.notify(MeshLogEvent::Refused(node, why));
        }
    }
}

#[cfg(test)]
mod tests;

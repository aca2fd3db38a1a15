//! What a node knows about the other nodes, and how a worker finds the leader.
//!
//! Voters and learners know the leader, because it sends them the journal. A new leader announces
//! itself to all other nodes. A node without a session asks the servers that it knows for the
//! leader, one after another. Gossip may be wrong about which nodes are servers, so it only
//! determines which nodes are asked. The node trusts the responses, because the agent delivers them
//! only from nodes that have proved to be servers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_api::LastHeard;
use bellwether_base::ident::{Epoch, NodeId};
use bellwether_base::rng::Rng;
use bellwether_base::time::Mono;
use bellwether_consensus::mesh::seal::NodeIdentity;
use bellwether_consensus::mesh::{KnownStarts, Starts};
use bellwether_scheduler::run::session::{SESSIONS_MAX, SessionMessage};
use bellwether_scheduler::store::Member;

use crate::effect::{Effects, PeerMessage};

/// Most servers that are remembered: all voters and learners, and some former ones.
const SERVERS_MAX: usize = 16;
/// How long a node without a session waits before it asks, and again before it asks the next.
const SEARCH_INTERVAL: Duration = Duration::from_secs(3);
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How long a response counts if it does not result in a session.
const NAMED_LEADER_TTL: Duration = Duration::from_secs(10);
/// How long a server counts as responding after a message of the consensus. A leader and its
/// followers exchange several each second. Without a leader, elections pause for up to 8 seconds.
const HEARD_FOR: Duration = Duration::from_secs(2);
const HEARD_WITHOUT_LEADER_FOR: Duration = Duration::from_secs(12);

/// The other nodes.
pub(crate) struct Peers {
    starts: Starts,
    /// The other nodes that are alive according to gossip.
    live: BTreeSet<NodeId>,
    /// The other servers and their names according to gossip.
    servers: Vec<(NodeId, String)>,
    /// The servers that gossip has given up, the latest first. A session may outlast that.
    former_servers: Vec<(NodeId, String)>,
    last_heard: LastHeard,
    /// The servers that have sent a message of the consensus, and until when they count as
    /// responding for that reason.
    heard_until: BTreeMap<NodeId, Mono>,
    /// Session messages that arrived after this node was elected, but before the first record of
    /// its epoch was committed.
    early_messages: Vec<(NodeId, SessionMessage)>,
    search: LeaderSearch,
}

/// What a node knows for its search for the leader.
struct LeaderSearch {
    rng: Rng,
    /// The position of the server that was asked last.
    last_asked: usize,
    ask_at: Mono,
    /// The leader and its epoch according to a server.
    named: Option<(NodeId, Epoch)>,
    /// When that was last confirmed.
    named_at: Mono,
}

impl Peers {
    /// No node is known yet.
    pub(crate) fn new(seed: u64, now: Mono) -> Self {
        let rng = Rng::new(seed);
        Self {
            starts: Starts::default(),
            live: BTreeSet::new(),
            servers: Vec::new(),
            former_servers: Vec::new(),
            last_heard: LastHeard::default(),
            heard_until: BTreeMap::new(),
            early_messages: Vec::new(),
            search: LeaderSearch { rng, last_asked: 0, ask_at: now, named: None, named_at: now },
        }
    }

    pub(crate) fn live(&self) -> &BTreeSet<NodeId> {
        &self.live
    }

    pub(crate) fn set_live(&mut self, live: BTreeSet<NodeId>) {
        self.live = live;
    }

    pub(crate) fn servers(&self) -> &[(NodeId, String)] {
        &self.servers
    }

    /// Notes which nodes are servers, according to gossip.
    pub(crate) fn set_servers(&mut self, me: NodeId, mut servers: Vec<(NodeId, String)>) {
        servers.retain(|(node, _)| *node != me);
        servers.truncate(SERVERS_MAX);
        let mut former = std::mem::replace(&mut self.servers, servers);
        former.append(&mut self.former_servers);
        former.retain(|(node, _)| self.servers.iter().all(|(live, _)| live != node));
        former.truncate(SERVERS_MAX);
        self.former_servers = former;
    }

    pub(crate) fn former_servers(&self) -> &[(NodeId, String)] {
        &self.former_servers
    }

    pub(crate) fn last_heard(&self) -> &LastHeard {
        &self.last_heard
    }

    pub(crate) fn heard_until(&self) -> &BTreeMap<NodeId, Mono> {
        &self.heard_until
    }

    /// Notes that the server `node` has sent a message of the consensus.
    pub(crate) fn server_heard(&mut self, node: NodeId, has_leader: bool, now: Mono) {
        let span = if has_leader { HEARD_FOR } else { HEARD_WITHOUT_LEADER_FOR };
        self.heard_until.retain(|_, until| now < *until);
        self.heard_until.insert(node, now + span);
        let LastHeard { servers, with_leader } = &mut self.last_heard;
        if has_leader {
            *with_leader = Some(now);
        }
        servers.insert(node, now);
        if servers.len() > SERVERS_MAX
            && let Some((&oldest, _)) = servers.iter().min_by_key(|(_, at)| **at)
        {
            servers.remove(&oldest);
        }
    }

    pub(crate) fn disconnected(&mut self, node: NodeId) {
        self.heard_until.remove(&node);
    }

    /// Checks the start of `peer` against its earlier ones, see [`Starts::meet`].
    pub(crate) fn meet(
        &mut self,
        peer: &NodeIdentity,
        registered: Option<&Member>,
    ) -> Result<bool, &'static str> {
        let registered = registered.filter(|member| !member.is_absent_founder());
        let known = registered.map(|member| KnownStarts {
            store: member.store,
            boot: member.boot,
            refused: member.refused,
        });
        self.starts.meet(peer, known)
    }

    /// The starts of `node` that this node has met.
    pub(crate) fn starts_of(&self, node: NodeId) -> Option<KnownStarts> {
        self.starts.get(node)
    }

    /// Keeps a message until this node, which is elected, leads.
    pub(crate) fn keep_early_message(&mut self, from: NodeId, message: SessionMessage) {
        if self.early_messages.len() < SESSIONS_MAX {
            self.early_messages.push((from, message));
        }
    }

    pub(crate) fn take_early_messages(&mut self) -> Vec<(NodeId, SessionMessage)> {
        std::mem::take(&mut self.early_messages)
    }

    /// The leader and its epoch, if a server or the session has confirmed them recently. A node
    /// that the leader rejects hears from it less often.
    pub(crate) fn named_leader(&self, is_rejected: bool, now: Mono) -> Option<(NodeId, Epoch)> {
        let is_recent = now.since(self.search.named_at) < NAMED_LEADER_TTL;
        if is_recent || is_rejected { self.search.named } else { None }
    }

    /// Handles the response of a server that was asked for the leader. `known` is the leader so
    /// far.
    pub(crate) fn leader_named(
        &mut self,
        me: NodeId,
        known: Option<(NodeId, Epoch)>,
        named: (NodeId, Epoch),
        now: Mono,
    ) {
        let (leader, epoch) = named;
        let is_newer = known.is_none_or(|(_, known_epoch)| epoch > known_epoch);
        if is_newer && leader != me {
            self.search.named = Some(named);
        }
        if self.search.named == Some(named) {
            self.search.named_at = now;
        }
    }

    /// Forgets what servers have said about the leader.
    pub(crate) fn forget_leader(&mut self) {
        self.search.named = None;
    }

    /// Notes that the leader is known at `now`. The node asks for it again only if there is no
    /// session for a while.
    pub(crate) fn postpone_search(&mut self, now: Mono) {
        self.search.named_at = now;
        self.search.ask_at = now + SEARCH_INTERVAL;
    }

    /// When [`Peers::look_for_leader`] must be called at the latest, while the leader is wanted.
    pub(crate) fn search_timeout(&self) -> Option<Mono> {
        if self.servers.is_empty() { None } else { Some(self.search.ask_at) }
    }

    /// Asks the next server for the leader, if that is due.
    pub(crate) fn look_for_leader(&mut self, now: Mono, effects: &mut Effects) {
        let search = &mut self.search;
        if search.ask_at > now || self.servers.is_empty() {
            return;
        }
        let spread_ns = u64::try_from(ASK_EVERY.as_nanos() / 2).unwrap_or(u64::MAX);
        let jitter = Duration::from_nanos(search.rng.below(spread_ns));
        search.ask_at = now + ASK_EVERY + jitter;
        search.last_asked = (search.last_asked + 1) % self.servers.len();
        let (to, _) = self.servers[search.last_asked];
        effects.send(to, PeerMessage::WhoLeads);
    }
}

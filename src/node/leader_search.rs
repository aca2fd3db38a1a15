//! How a worker finds the leader.
//!
//! Voters and learners know the leader, because it sends them the journal. A new leader announces
//! itself to all other nodes. A node without a session asks the servers that it knows for the
//! leader, one after another. Gossip may be wrong about which nodes are servers, so it only
//! determines which nodes are asked. The node trusts the answers, because the shell delivers them
//! only from nodes that have proved to be servers.

use std::time::Duration;

use bellwether_api::host::ProblemKind;
use bellwether_base::ident::{Epoch, NodeId};
use bellwether_base::rng::Rng;
use bellwether_base::time::{Mono, Now};

use super::Core;
use super::effect::PeerMessage;
use super::leader::Leader;

/// Most servers that are remembered: all voters and learners, and some former ones.
const SERVERS_MAX: usize = 16;
/// How long a node without a session waits before it asks, and again before it asks the next.
const SEARCH_INTERVAL: Duration = Duration::from_secs(3);
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How long an answer counts if it does not result in a session.
const BELIEVED: Duration = Duration::from_secs(10);

/// What a node knows for its search for the leader.
#[derive(Debug)]
pub(super) struct LeaderSearch {
    rng: Rng,
    pub(super) servers: Vec<(NodeId, String)>,
    turn: usize,
    ask_at: Mono,
    /// The leader and its epoch according to a server. The next field says when this was last
    /// confirmed.
    named: Option<(NodeId, Epoch)>,
    named_at: Mono,
}

impl LeaderSearch {
    /// A search that knows no server yet.
    pub(super) fn new(seed: u64, now: Mono) -> Self {
        let rng = Rng::new(seed);
        Self { rng, servers: Vec::new(), turn: 0, ask_at: now, named: None, named_at: now }
    }

    /// Notes that the leader is known at `now`. The node asks for it again only if there is no
    /// session for a while.
    pub(super) fn postpone(&mut self, now: Mono) {
        (self.named_at, self.ask_at) = (now, now + SEARCH_INTERVAL);
    }
}

impl Core {
    /// The leader and its epoch, if a server or the session has confirmed them recently. A node
    /// that the leader rejects hears from it less often.
    pub(super) fn named_leader(&self) -> Option<(NodeId, Epoch)> {
        let is_recent = self.now.mono.since(self.search.named_at) < BELIEVED;
        self.search.named.filter(|_| is_recent || self.host.rejection().is_some())
    }

    /// Handles the timeouts of the consensus. If the consensus gives up a silent leader, earlier
    /// answers about the leader are forgotten. `now` is the time of the node's own clock.
    pub(super) fn tick_consensus(&mut self, now: Now) {
        let leader = self.consensus.election().leader();
        self.consensus.tick(now);
        self.forget_leader(leader);
    }

    /// The agent of `node` does not run any more. If that node led, this one looks for a new leader
    /// at once.
    pub(super) fn peer_gone(&mut self, node: NodeId) {
        let leader = self.consensus.election().leader();
        self.consensus.process_gone(node, self.now);
        self.forget_leader(leader);
    }

    fn forget_leader(&mut self, former: Option<(NodeId, Epoch)>) {
        if former.is_some() && self.consensus.election().leader().is_none() {
            self.search.named = None;
        }
    }

    /// Notes which nodes are servers, according to gossip.
    pub(super) fn servers_seen(&mut self, mut servers: Vec<(NodeId, String)>) {
        servers.retain(|(node, _)| *node != self.identity.node);
        servers.truncate(SERVERS_MAX);
        self.search.servers = servers;
    }

    /// When [`Core::follow`] must be called at the latest.
    pub(super) fn follow_timeout(&self) -> Option<Mono> {
        let seeks = !self.search.servers.is_empty() && !self.leader_session.is_answered();
        let ask = Some(self.search.ask_at).filter(|_| seeks);
        let session = self.leader_session.poll_timeout().filter(|_| self.may_greet());
        [ask, session, self.transfers.poll_timeout()].into_iter().flatten().min()
    }

    /// Does what is due on a node that does not lead: keeps a session with the leader, or looks for
    /// it.
    pub(super) fn follow(&mut self) {
        self.end_handover();
        self.look_for_leader();
        self.keep_session();
        self.request_next_part();
    }

    /// Asks a server for the leader, if the leader is unknown or does not answer.
    fn look_for_leader(&mut self) {
        let now = self.now.mono;
        if self.leader_session.is_answered() {
            return self.search.postpone(now);
        }
        self.host.set_problems(ProblemKind::Rejected, Vec::new());
        let search = &mut self.search;
        if search.ask_at > now || search.servers.is_empty() {
            return;
        }
        let spread = u64::try_from(ASK_EVERY.as_nanos() / 2).unwrap_or(u64::MAX);
        search.ask_at = now + ASK_EVERY + Duration::from_nanos(search.rng.below(spread));
        search.turn = (search.turn + 1) % search.servers.len();
        let (to, _) = search.servers[search.turn];
        self.send(to, PeerMessage::WhoLeads);
    }

    /// Sends the identity of the leader to another node. Only nodes in contact with the leader
    /// answer. Otherwise, nodes could keep naming a leader that is gone.
    pub(super) fn name_leader(&mut self, leader: Option<&Leader>, from: NodeId) {
        let is_in_contact = leader.is_some() || self.leader_session.is_open();
        if let Some((leader, epoch)) = self.known_leader(leader).filter(|_| is_in_contact) {
            self.send(from, PeerMessage::Leads(leader, epoch));
        }
    }

    /// Handles the answer of a server that was asked for the leader.
    pub(super) fn leader_named(&mut self, leader: Option<&Leader>, named: (NodeId, Epoch)) {
        let is_news = self.known_leader(leader).is_none_or(|(_, epoch)| named.1 > epoch);
        if is_news && named.0 != self.identity.node {
            self.search.named = Some(named);
        }
        if self.search.named == Some(named) {
            self.search.named_at = self.now.mono;
        }
    }
}

//! Accepts and closes the streams of a node, and handles the frames that arrive over them.
//!
//! The first frame of a stream states its purpose. Either node may open a stream to the other. Each
//! of them sends all its frames over one stream, so that they arrive in order. Workers, and nodes
//! that have not joined a cluster, keep a stream to each server, because servers do not open
//! streams to them.

use core::net::SocketAddr;
use std::time::Duration;

use bellwether_base::ident::{ClusterId, Epoch, Index, NodeId};
use bellwether_base::time::{Mono, Now};

use super::link::{LinkStage, PeerLink, StreamPurpose, Taken};
use super::{Lane, LinkId, Mesh, MeshAction, NodeIdentity, ProvenRole};
use crate::cluster::wire::FrameHeader;
use crate::mesh::seal::{Ephemeral, Handshake, Proof, RANDOM_BYTES};

/// The kinds of frames that this module handles itself. Frames with lower kinds are passed on
/// unread.
pub(super) const TALK: u8 = 48;
pub(super) const BULK: u8 = 49;
const LIST: u8 = 50;
const LIST_RESPONSE: u8 = 51;
pub(super) const GENESIS: u8 = 52;
/// Contains the reason why the sender refuses streams with the receiver.
const REFUSAL: u8 = 53;

/// How long the handshake of a stream may take. For a stream that exchanges member lists, this
/// limit applies to the whole exchange.
pub(super) const OPEN_WITHIN: Duration = Duration::from_secs(3);
const LIST_WITHIN: Duration = Duration::from_secs(10);
/// Maximum number of bytes of a refusal that are logged.
const REFUSAL_MAX_BYTES: usize = 512;
/// Maximum number of streams that another node may open to this one. The oldest is closed for a new
/// one.
const PER_NODE_MAX: usize = 4;
/// Maximum number of accepted streams whose handshake is not complete. The oldest is closed for a
/// new one, so half-open streams never block others. All workers connect at once when a server has
/// restarted, and each handshake takes a round trip.
pub(super) const UNPROVED_MAX: usize = 1_280;
/// The same with the fewest descriptors.
const UNPROVED_MIN: usize = 8;
/// Maximum total number of streams. This is enough for 1,200 nodes, and for streams that are about
/// to close.
pub(super) const LINKS_MAX: usize = 4_096;

impl Mesh {
    /// Sends `frame` to a node. If `role` is given, the node must have proved that it has it.
    /// `known` is its registered address. The frame is lost if it can't be sent soon.
    pub fn send(
        &mut self,
        to: NodeId,
        lane: Lane,
        frame: Vec<u8>,
        (role, known): (Option<&ProvenRole>, Option<SocketAddr>),
        now: Mono,
    ) {
        if let Some(address) = known
            && role == Some(&ProvenRole::Server)
        {
            self.registered.insert(to, address);
        } else if let Some(ProvenRole::Worker(_)) = role {
            self.registered.remove(&to);
        }
        let mut current = self.current.get(&(to, lane)).copied();
        if let Some(id) = current.filter(|&id| !self.has_role(id, role)) {
            let why = "its key is that of another worker than the node whose number it uses";
            self.refuse(id, why.into(), now);
            current = self.current.get(&(to, lane)).copied().filter(|&id| self.has_role(id, role));
        }
        if let Some(id) = current.or_else(|| self.open(to, lane, known, now)) {
            self.send_over(id, frame);
        }
        if current.is_some_and(|id| self.is_detour(id)) && self.begin_attempt(to, lane, now) {
            self.dial_registered(to, lane, now);
        }
    }

    /// Lets streams whose peers have proved nothing use at most so many descriptors.
    pub fn limit_unproved(&mut self, descriptors: usize) {
        self.unproved_max = descriptors.clamp(UNPROVED_MIN, UNPROVED_MAX);
    }

    /// Handles a stream that another node has opened. See [`Handshake::accept`] for the arguments.
    /// Returns `None` if there are too many streams, or this node is superseded.
    pub fn accepted(
        &mut self,
        from: SocketAddr,
        random: [u8; RANDOM_BYTES],
        ephemeral: Ephemeral,
        now: Mono,
    ) -> Option<LinkId> {
        if self.is_superseded || !self.make_room() {
            return None;
        }
        let id = self.add(from, StreamPurpose::Accepted);
        let handshake = Handshake::accept(self.me, random, ephemeral);
        self.links.get_mut(&id)?.stage = LinkStage::Proving(Box::new(handshake));
        self.unproved.push_back((now + OPEN_WITHIN, id));
        if self.unproved.len() > self.unproved_max {
            self.close(self.unproved[0].1);
        }
        Some(id)
    }

    /// Notes that the stream of [`MeshAction::Connect`] is open, and begins its handshake. See
    /// [`Handshake::initiate`] for the arguments.
    pub fn connected(
        &mut self,
        id: LinkId,
        random: [u8; RANDOM_BYTES],
        ephemeral: Ephemeral,
        now: Mono,
    ) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let (expected, proof) = match link.purpose {
            StreamPurpose::Frames(_, node) => (Some(node), self.ring.best(&self.name)),
            StreamPurpose::List if self.ring.is_empty() => (None, Proof::Clear),
            StreamPurpose::List => (None, Proof::Gossip),
            StreamPurpose::Accepted => return,
        };
        let out = link.output.end();
        match Handshake::initiate(self.me, expected, proof, &self.ring, random, ephemeral, out) {
            Ok(handshake) => {
                link.stage = LinkStage::Proving(Box::new(handshake));
                self.actions.push_back(MeshAction::Write(id));
            }
            Err(error) => {
                let address = link.address;
                self.refused(address, format!("a stream to it is {error}"), now);
                self.close(id);
            }
        }
    }

    /// Handles bytes that have arrived over a stream.
    pub fn received(&mut self, id: LinkId, mut bytes: &[u8], now: Now) {
        while let Some(link) = self.links.get_mut(&id) {
            let taken = link.take(&self.ring, &mut bytes);
            let address = link.address;
            let has_output = !link.output.is_empty();
            if has_output {
                self.actions.push_back(MeshAction::Write(id));
            }
            match taken {
                Ok(Taken::Part) => return,
                Ok(Taken::Proved) => self.proved(id, now.mono),
                Ok(Taken::Frame(frame)) => self.frame(id, frame, now),
                Err(error) => {
                    // This node opens a stream for frames with its best key.
                    let is_of_server = matches!(link.purpose, StreamPurpose::Frames(..))
                        || self.ring.server.is_none() && self.ring.worker.is_none();
                    self.unsealable((address, "a stream"), &error, is_of_server, now.mono);
                    return self.close(id);
                }
            }
        }
    }

    /// Notes that the peer has closed a stream, or that a stream could not be opened.
    pub fn ended(&mut self, id: LinkId) {
        let Some(link) = self.links.get(&id) else { return };
        let lost = match (link.session(), &link.purpose) {
            (Some(session), _) if !link.is_refused && link.lane == Some(Lane::Talk) => {
                let node = session.peer.node;
                self.lost.insert(node, (0, Mono(0)));
                Some(node)
            }
            (None, StreamPurpose::Frames(_, node)) => Some(*node),
            _ => None,
        };
        let is_reopened = lost.is_some_and(|node| self.lost.contains_key(&node));
        if !link.is_accepted() && !is_reopened && matches!(link.stage, LinkStage::Proving(_)) {
            self.hung_up.push(link.address);
        }
        let had_session = link.session().is_some();
        self.remove(id);
        if let Some(node) = lost
            && had_session
            && !self.current.contains_key(&(node, Lane::Talk))
        {
            self.actions.push_back(MeshAction::Disconnected(node));
        }
    }

    /// Refuses all streams with a node, for this reason.
    pub fn turn_away(&mut self, node: NodeId, why: &str, now: Mono) {
        let is_with = |link: &PeerLink| {
            !link.is_refused && link.session().is_some_and(|own| own.peer.node == node)
        };
        let streams = self.links.iter().filter(|(_, link)| is_with(link));
        for id in streams.map(|(&id, _)| id).collect::<Vec<_>>() {
            self.refuse(id, format!("node {node}: {why}"), now);
        }
    }

    /// Whether the node at the other end of a stream is known as a server. This proves nothing.
    pub fn leads_to_server(&self, id: LinkId) -> bool {
        let Some(link) = self.links.get(&id) else { return false };
        let node = match (link.session(), &link.purpose) {
            (Some(session), _) => session.peer.node,
            (None, StreamPurpose::Frames(_, node)) => *node,
            (None, StreamPurpose::List | StreamPurpose::Accepted) => return false,
        };
        self.servers.contains(&node) || self.registered.contains_key(&node)
    }

    /// The bytes to send over a stream.
    pub fn output(&self, id: LinkId) -> &[u8] {
        self.links.get(&id).map(|link| link.output.rest()).unwrap_or_default()
    }

    /// Notes that the first `count` bytes of [`Mesh::output`] have been sent.
    pub fn sent(&mut self, id: LinkId, count: usize) {
        if let Some(link) = self.links.get_mut(&id) {
            link.output.consume(count);
        }
    }

    /// Closes the streams that have taken too long.
    pub(super) fn close_late_streams(&mut self, now: Mono) {
        while let Some(&(_, id)) = self.unproved.front().filter(|(deadline, _)| *deadline <= now) {
            self.close(id);
        }
        while let Some((_, id)) = self.deadlines.pop_due(now) {
            let is_late = |link: &PeerLink| {
                link.session().is_none() || link.purpose == StreamPurpose::List || link.is_refused
            };
            if self.links.get(&id).is_some_and(is_late) {
                self.close(id);
            }
        }
    }

    /// Exchanges member lists with the node at `address`.
    pub(super) fn exchange(&mut self, address: SocketAddr, list: Vec<u8>, now: Mono) {
        if self.is_superseded {
            return;
        }
        let frame = self.own_frame(LIST, &list);
        let id = self.connect(address, StreamPurpose::List, now + LIST_WITHIN);
        self.send_over(id, frame);
    }

    /// Encodes a frame that this module handles itself.
    pub(super) fn own_frame(&self, kind: u8, body: &[u8]) -> Vec<u8> {
        let header = FrameHeader { kind, from: self.me.node, epoch: Epoch(0), config: Index(0) };
        let frame = header.frame(|out| {
            out.raw(body);
        });
        // This never fails: the longest frame is a list, which fits.
        frame.unwrap_or_default()
    }

    fn add(&mut self, address: SocketAddr, purpose: StreamPurpose) -> LinkId {
        self.next_link += 1;
        let id = LinkId(self.next_link);
        self.links.insert(id, PeerLink::new(address, purpose));
        id
    }

    /// Opens a stream, which is closed if it is not ready at `deadline`.
    pub(super) fn connect(
        &mut self,
        to: SocketAddr,
        purpose: StreamPurpose,
        deadline: Mono,
    ) -> LinkId {
        let id = self.add(to, purpose);
        self.deadlines.arm(deadline, id);
        self.actions.push_back(MeshAction::Connect(id, to));
        id
    }

    pub(super) fn send_over(&mut self, id: LinkId, frame: Vec<u8>) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let had_output = !link.output.is_empty();
        if link.send(frame).is_err() {
            return self.close(id);
        }
        if !had_output && link.session().is_some() {
            self.actions.push_back(MeshAction::Write(id));
        }
    }

    /// Handles a complete handshake. Refuses the stream if another start of the same node still has
    /// a stream: a node stops before it starts again, so its data directory must have been copied.
    /// Only nodes with the same role are compared, because any node can claim any number. A stream
    /// for lists does not count: a copy that the gossip ignores always has one, and no other.
    fn proved(&mut self, id: LinkId, now: Mono) {
        self.unproved.retain(|(_, other)| *other != id);
        let Some((peer, role)) = self.peer(id) else { return };
        self.lost.remove(&peer.node);
        let mut theirs = Vec::new();
        for (&other, link) in self.links.iter().filter(|(_, link)| !link.is_refused) {
            let Some(session) = link.session() else { continue };
            if session.peer.node != peer.node || self.peer(other).is_none_or(|(_, is)| is != role) {
                continue;
            }
            if session.peer.boot != peer.boot {
                if link.lane.is_none() {
                    continue;
                }
                let node = peer.node;
                let first = link.address.ip();
                let why = format!(
                    "node {node} runs already, at {first}, and this is another start of it with a \
                     copy of its data directory; stop one of the two, and give it a number of its \
                     own: bellwether reset --rejoin DIR"
                );
                self.actions.push_back(MeshAction::SecondStart(peer, role));
                return self.refuse(id, why, now);
            }
            if link.is_accepted() {
                theirs.push(other);
            }
        }
        let too_many = theirs.len().saturating_sub(PER_NODE_MAX);
        for oldest in theirs.into_iter().take(too_many) {
            self.close(oldest);
        }
        self.end_detours(id);
        self.met(&peer, &role);
    }

    /// Whether frames for a node with the role `wanted` may be sent over a stream. A server may get
    /// all frames.
    fn has_role(&self, id: LinkId, wanted: Option<&ProvenRole>) -> bool {
        match self.peer(id) {
            None | Some((_, ProvenRole::Server)) => true,
            Some((_, role)) => wanted.is_none_or(|wanted| *wanted == role),
        }
    }

    /// Refuses a stream: sends the reason to the peer, and waits until the peer closes the stream.
    fn refuse(&mut self, id: LinkId, why: String, now: Mono) {
        let frame = self.own_frame(REFUSAL, why.as_bytes());
        self.send_over(id, frame);
        let Some(link) = self.links.get_mut(&id) else { return };
        link.is_refused = true;
        link.lane = None;
        let address = link.address;
        self.deadlines.arm(now + OPEN_WITHIN, id);
        self.replace_current(id);
        self.refused(address, why, now);
    }

    /// The node at the other end of a stream, and its role.
    fn peer(&self, id: LinkId) -> Option<(NodeIdentity, ProvenRole)> {
        let link = self.links.get(&id)?;
        let session = link.session()?;
        let has_better = self.ring.server.is_some() || self.ring.worker.is_some();
        let role = match &session.proof {
            Proof::Server => ProvenRole::Server,
            Proof::Worker(name) if link.is_accepted() => ProvenRole::Worker(name.clone()),
            Proof::Worker(_) => ProvenRole::Server,
            Proof::Gossip | Proof::Clear if has_better => ProvenRole::UnknownPeer,
            Proof::Gossip | Proof::Clear => ProvenRole::Server,
        };
        Some((session.peer, role))
    }

    fn frame(&mut self, id: LinkId, frame: Vec<u8>, now: Now) {
        let Some((peer, role)) = self.peer(id) else { return };
        let read = FrameHeader::read(&frame).ok().filter(|(header, _)| header.from == peer.node);
        let Some((header, body)) = read else { return self.close(id) };
        let Some(link) = self.links.get(&id) else { return };
        let address = link.address;
        let accepted = link.is_accepted();
        let is_list = matches!(header.kind, LIST | LIST_RESPONSE);
        match header.kind {
            _ if link.is_refused => {}
            REFUSAL => {
                let why = String::from_utf8_lossy(&body[..body.len().min(REFUSAL_MAX_BYTES)]);
                self.refused(address, format!("it rejects this node: {why}"), now.mono);
                if role == ProvenRole::Server {
                    self.actions.push_back(MeshAction::TurnedAway(why.into_owned()));
                }
                self.close(id);
            }
            _ if role == ProvenRole::UnknownPeer && !is_list => {
                let why = "a node has the key of gossip alone; a server needs server-key, too, and \
                           a worker worker-key";
                self.refuse(id, why.into(), now.mono);
            }
            TALK if accepted => self.set_lane(id, peer.node, Lane::Talk),
            BULK if accepted => self.set_lane(id, peer.node, Lane::Bulk),
            LIST if accepted => {
                if let Some(response) = self.gossip.list_requested(address, body, now.mono) {
                    let response = self.own_frame(LIST_RESPONSE, &response);
                    self.send_over(id, response);
                }
                self.run_gossip(None, now);
            }
            LIST_RESPONSE if link.purpose == StreamPurpose::List => {
                self.gossip.list_answered(address, body, now.mono);
                self.close(id);
                self.run_gossip(None, now);
            }
            GENESIS if role == ProvenRole::Server => self.receive_genesis(peer.node, body, now),
            TALK..=REFUSAL => self.close(id),
            _ if link.lane.is_none() => self.close(id),
            _ if peer.cluster == self.me.cluster && peer.cluster != ClusterId(0) => {
                if role == ProvenRole::Server && accepted {
                    self.follow_peer(id, peer.node);
                }
                self.actions.push_back(MeshAction::Frame(peer, role, frame));
            }
            // One of the two nodes has not joined the cluster.
            _ => {}
        }
    }

    /// Handles a stream that a peer has opened for this lane. This node also uses it for its own
    /// frames to the peer, unless it already uses another stream: a change of the stream could
    /// reorder the frames.
    fn set_lane(&mut self, id: LinkId, node: NodeId, lane: Lane) {
        if let Some(link) = self.links.get_mut(&id) {
            link.lane = Some(lane);
        }
        self.current.entry((node, lane)).or_insert(id);
    }

    /// Of the streams that `node` has opened, uses the one over which it sends. It has closed the
    /// others, but a detour may hide that.
    fn follow_peer(&mut self, id: LinkId, node: NodeId) {
        if let Some(lane) = self.links.get(&id).and_then(|link| link.lane)
            && let Some(current) = self.current.get_mut(&(node, lane))
            && self.links.get(current).is_some_and(PeerLink::is_accepted)
        {
            *current = id;
        }
    }

    /// Whether there is room for another stream, if need be at the cost of one that is no server's.
    pub(super) fn make_room(&mut self) -> bool {
        let is_of_other =
            |id: &LinkId| self.peer(*id).is_some_and(|(_, role)| role != ProvenRole::Server);
        if self.links.len() >= LINKS_MAX
            && let Some(newest) = self.links.keys().copied().rfind(is_of_other)
        {
            self.close(newest);
        }
        self.links.len() < LINKS_MAX
    }

    /// Forgets a stream.
    fn remove(&mut self, id: LinkId) {
        self.unproved.retain(|(_, other)| *other != id);
        self.links.remove(&id);
        self.replace_current(id);
    }

    /// If this stream carries the frames for its peer, selects another stream for the next frames.
    fn replace_current(&mut self, id: LinkId) {
        let current = self.current.iter().find(|(_, current)| **current == id);
        let Some((&(node, lane), _)) = current else { return };
        let other = self.links.iter().find(|(_, link)| {
            link.lane == Some(lane) && link.session().is_some_and(|own| own.peer.node == node)
        });
        match other.map(|(&id, _)| id) {
            Some(other) => self.current.insert((node, lane), other),
            None => self.current.remove(&(node, lane)),
        };
        self.connect_at = Some(Mono(0));
    }

    /// Closes a stream.
    pub(super) fn close(&mut self, id: LinkId) {
        if self.links.contains_key(&id) {
            self.actions.push_back(MeshAction::Close(id));
            self.remove(id);
        }
    }
}

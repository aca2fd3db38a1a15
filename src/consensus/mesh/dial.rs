//! When and at which address a node opens a stream for its frames.
//!
//! Any node can forge gossip. A stream to a server at another than its registered address is a
//! *detour*: the server may have moved, or the stream may lead through a liar who can stall it. It
//! serves until the server responds at its registered address.

use core::net::SocketAddr;
use std::time::Duration;

use bellwether_base::ident::{ClusterId, NodeId};
use bellwether_base::time::Mono;

use super::gossip::Meta;
use super::link::StreamPurpose;
use super::streams::{BULK, OPEN_WITHIN, TALK};
use super::{Lane, LinkId, Mesh, MeshAction};

/// The least time between two attempts to open a stream to a node.
const TRY_EVERY: Duration = Duration::from_millis(250);
/// How often a stream is opened again that a server has closed, and the wait after the first try,
/// which doubles with each further one.
const REOPEN_TRIES: u32 = 6;
const REOPEN_AFTER: Duration = Duration::from_millis(10);
/// How often this node tries to open missing streams to servers.
const CONNECT_EVERY: Duration = Duration::from_secs(1);

impl Mesh {
    /// Notes that the machine of the peer has refused a stream: no process listens at its address.
    pub fn connection_refused(&mut self, id: LinkId) {
        if let Some(link) = self.links.get(&id)
            && let StreamPurpose::Frames(lane, node) = link.purpose
            // The node may be at its other address.
            && self.dialed(node, lane).all(|(_, address)| address == link.address)
        {
            self.lost.remove(&node);
            self.registered.remove(&node);
            self.actions.push_back(MeshAction::Gone(node));
        }
        self.ended(id);
    }

    /// Opens streams again that servers have closed. If the process of a server has ended, its
    /// machine refuses the stream, so this node learns it at once. While the process is ending, the
    /// machine may still accept a stream, so this takes several tries.
    fn reopen(&mut self, now: Mono) {
        let current = &self.current;
        self.lost.retain(|_, (tries, _)| *tries < REOPEN_TRIES);
        let lost =
            self.lost.iter().filter(|(node, _)| !current.contains_key(&(**node, Lane::Talk)));
        let lost: Vec<_> = lost.map(|(&node, &(tries, at))| (node, tries, at)).collect();
        for (node, tries, at) in lost {
            if at > now {
                self.connect_at = Some(self.connect_at.map_or(at, |other| other.min(at)));
                continue;
            }
            let described = self.gossip.member(node).and_then(|member| member.meta);
            let known = self.registered.get(&node).copied();
            if described.map_or(known.is_some(), |meta| meta.server) {
                self.tried.remove(&(node, Lane::Talk));
                self.open(node, Lane::Talk, known, now);
            }
            self.lost.insert(node, (tries + 1, now + REOPEN_AFTER * 2u32.pow(tries)));
        }
    }

    /// Opens the missing streams to servers. A server of a cluster opens only those again that were
    /// closed.
    pub(super) fn connect_to_servers(&mut self, now: Mono) {
        self.connect_at = None;
        self.reopen(now);
        let mine = self.me.cluster;
        let is_server = self.gossip.me().meta.is_some_and(|m| m.server);
        if is_server && mine != ClusterId(0) {
            return;
        }
        let is_wanted = |meta: &Meta| {
            meta.server
                && meta.cluster != ClusterId(0)
                && (mine == ClusterId(0) || meta.cluster == mine)
        };
        for node in self.live_nodes(is_wanted) {
            if !self.current.contains_key(&(node, Lane::Talk)) {
                self.open(node, Lane::Talk, None, now);
                self.connect_at = Some(now + CONNECT_EVERY);
            }
        }
    }

    /// Opens a stream to a node, unless the last attempt was less than [`TRY_EVERY`] ago.
    pub(super) fn open(
        &mut self,
        node: NodeId,
        lane: Lane,
        known: Option<SocketAddr>,
        now: Mono,
    ) -> Option<LinkId> {
        let announced = match self.gossip.member(node).and_then(|member| member.meta) {
            // Workers can't check the key of a server, so they open the streams.
            Some(meta) if self.ring.server.is_some() && !meta.server => None,
            Some(meta) => Some(meta.address),
            None => known,
        };
        let address = announced.or(self.registered.get(&node).copied())?;
        if !self.begin_attempt(node, lane, now) {
            return None;
        }
        let id = self.dial(node, lane, address, now);
        self.current.insert((node, lane), id);
        self.dial_registered(node, lane, now);
        Some(id)
    }

    /// Whether streams may be opened to a node now. If so, notes the attempt.
    pub(super) fn begin_attempt(&mut self, node: NodeId, lane: Lane, now: Mono) -> bool {
        self.tried.retain(|_, at| now.since(*at) < TRY_EVERY);
        if self.tried.contains_key(&(node, lane)) || self.is_superseded || !self.make_room() {
            return false;
        }
        self.tried.insert((node, lane), now);
        true
    }

    fn dial(&mut self, node: NodeId, lane: Lane, address: SocketAddr, now: Mono) -> LinkId {
        let id = self.connect(address, StreamPurpose::Frames(lane, node), now + OPEN_WITHIN);
        let first = self.own_frame(if lane == Lane::Talk { TALK } else { BULK }, &[]);
        self.send_over(id, first);
        id
    }

    /// Opens a stream to the registered address of a server, unless there is one.
    pub(super) fn dial_registered(&mut self, node: NodeId, lane: Lane, now: Mono) {
        if let Some(&registered) = self.registered.get(&node)
            && self.dialed(node, lane).all(|(_, address)| address != registered)
            && self.make_room()
        {
            self.dial(node, lane, registered, now);
        }
    }

    /// The streams that this node has opened to `node`, with their addresses.
    fn dialed(&self, node: NodeId, lane: Lane) -> impl Iterator<Item = (LinkId, SocketAddr)> {
        let purpose = StreamPurpose::Frames(lane, node);
        let links = self.links.iter().filter(move |(_, link)| link.purpose == purpose);
        links.map(|(&id, link)| (id, link.address))
    }

    pub(super) fn is_detour(&self, id: LinkId) -> bool {
        let Some(link) = self.links.get(&id) else { return false };
        let StreamPurpose::Frames(_, node) = link.purpose else { return false };
        self.registered.get(&node).is_some_and(|address| *address != link.address)
    }

    /// Lets the new stream `id` replace the others that this node has opened for its frames.
    pub(super) fn end_detours(&mut self, id: LinkId) {
        let Some(link) = self.links.get(&id) else { return };
        if self.is_detour(id) {
            return;
        }
        let StreamPurpose::Frames(lane, node) = link.purpose else { return };
        for (other, _) in Vec::from_iter(self.dialed(node, lane)) {
            if other != id {
                self.close(other);
            }
        }
        self.current.entry((node, lane)).or_insert(id);
    }
}

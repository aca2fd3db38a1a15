//! Incoming datagrams: their header, the updates that they carry, and their purpose.

use super::message::{Datagram, GossipBody, GossipHeader, HEADER_BYTES, QUERY_MAX};
use super::meta::{DESCRIPTION_MAX_BYTES, Description};
use super::probe::Probe;
use super::timing::{FOREIGN_EVERY, QUERY_EVERY, QUERY_PAUSE, Timer};
use super::update::{MemberStatus, UPDATE_BYTES, Update};
use super::{Gossip, GossipAction, MembershipEvent, PAYLOAD_BYTES_MAX};
use crate::mesh::succession::succeeds;
use bellwether_base::codec::Codec;
use bellwether_base::ident::{ClusterId, NodeId};
use bellwether_base::time::Mono;
use core::net::SocketAddr;

/// Maximum number of bytes of descriptions in a datagram. One update must fit in addition: if the
/// receiver is a suspect, the datagram must inform it of the suspicion.
const DESCRIPTIONS_MAX_BYTES: usize = PAYLOAD_BYTES_MAX - HEADER_BYTES - 1 - UPDATE_BYTES;
const _: () = assert!(DESCRIPTION_MAX_BYTES <= DESCRIPTIONS_MAX_BYTES);

/// How an update arrived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Via {
    /// The node that sent the update. This node can ask it for descriptions.
    pub(super) source: SocketAddr,
    /// Whether it was in a member list, which may be old.
    pub(super) is_list: bool,
    /// Whether other members may not know it yet.
    pub(super) is_news: bool,
}

/// The sender of a message.
pub(super) struct Sender {
    pub(super) node: NodeId,
    /// Whether updates from the sender about other members are accepted.
    pub(super) is_trusted: bool,
}

impl Gossip {
    /// Handles a decrypted datagram. Ignores it if it is not a valid message.
    pub fn handle(&mut self, from: SocketAddr, bytes: &[u8], now: Mono) {
        let Ok(Datagram { header, body, updates }) = Datagram::decode(bytes) else { return };
        let Some(sender) = self.receive_header(&header, from, now) else {
            if let GossipBody::Ping { .. } = body {
                self.respond_to_old_start(&header, from);
            }
            return;
        };
        let via = Via { source: from, is_list: false, is_news: true };
        if sender.is_trusted {
            for update in updates {
                self.receive_update(update, via, now);
            }
        }
        self.receive_body(&sender, from, body, now);
        self.arm_timers(now);
    }

    /// Checks the header of a message, and applies the sender's claim about itself. Returns `None`
    /// if the message must be ignored.
    pub(super) fn receive_header(
        &mut self,
        header: &GossipHeader,
        from: SocketAddr,
        now: Mono,
    ) -> Option<Sender> {
        let node = header.sender.node;
        if !self.accepts_cluster(header.cluster) {
            let since = self.foreign_reported.map(|at| now.since(at));
            if since.is_none_or(|since| since >= FOREIGN_EVERY) {
                self.foreign_reported = Some(now);
                self.report(MembershipEvent::Foreign(header.cluster, from));
            }
            return None;
        }
        let via = Via { source: from, is_list: false, is_news: true };
        self.receive_update(header.sender, via, now);
        // The sender is unknown here if it claims to be this node, or if the member list is full.
        let known = self.members.get(node)?.update;
        if known.boot != header.sender.boot {
            return None;
        }
        // A sender that has not joined a cluster may know members of another cluster.
        let is_trusted = self.cluster() == ClusterId(0) || header.cluster == self.cluster();
        Some(Sender { node, is_trusted })
    }

    /// Whether messages of `cluster` are accepted. A member accepts its own cluster and nodes that
    /// have not joined any. A node that has not joined accepts the first cluster that it meets, or
    /// one that was recovered from it.
    fn accepts_cluster(&mut self, cluster: ClusterId) -> bool {
        let none = ClusterId(0);
        if cluster == none || cluster == self.cluster() {
            return true;
        }
        self.first_cluster.take_if(|first| succeeds(cluster, *first));
        self.cluster() == none && *self.first_cluster.get_or_insert(cluster) == cluster
    }

    /// If the message comes from an earlier start of a node, sends the update about its newer start
    /// to the sender. Sends no other response, because the message may be a replay.
    fn respond_to_old_start(&mut self, header: &GossipHeader, to: SocketAddr) {
        let Some(member) = self.members.get(header.sender.node) else { return };
        if member.update.boot > header.sender.boot {
            self.send_update(member.update, to);
        }
    }

    fn send_update(&mut self, update: Update, to: SocketAddr) {
        let header = self.header();
        let body = GossipBody::Updates;
        let bytes = Datagram { header, body, updates: vec![update] }.encode();
        self.actions.push_back(GossipAction::Send { to, bytes });
    }

    /// Applies an update, if it is newer than what is known.
    pub(super) fn receive_update(&mut self, mut update: Update, via: Via, now: Mono) {
        if update.node == self.me.node {
            return self.refute(update);
        }
        // Descriptions of released versions also have version 1.
        update.version = 1;
        let Some(member) = self.members.get_mut(update.node) else {
            return self.add_member(update, via, now);
        };
        // The list may come from the other side of a partition, where all members of this side are
        // considered dead. These members need time to refute that.
        let is_live = member.update.state.is_live();
        if via.is_list && update.state == MemberStatus::Dead && is_live {
            update.state = MemberStatus::Suspect;
        }
        if update.is_newer_than(&member.update) {
            member.source = via.source;
            self.apply(update, via.is_news, now);
        }
    }

    /// Adds a member, unless it is dead or has left: it would only take the place of a live member.
    fn add_member(&mut self, update: Update, via: Via, now: Mono) {
        if !update.state.is_live() {
            return;
        }
        let Ok(removed) = self.members.make_room() else { return };
        self.member_removed(removed);
        self.members.insert(update, via.source);
        self.apply(update, via.is_news, now);
    }

    /// Handles an update about this node. Refutes any claim about its current start that is newer
    /// than its own (SWIM, section 4.2). A later start belongs to another process, so this node
    /// does not refute it.
    fn refute(&mut self, claim: Update) {
        if claim.boot > self.latest_start {
            self.latest_start = claim.boot;
            self.report(MembershipEvent::DuplicateNode(claim.boot));
        } else if claim.boot == self.me.boot && claim.is_newer_than(&self.me) {
            self.raise_incarnation(claim.incarnation);
        }
    }

    fn receive_body(&mut self, sender: &Sender, from: SocketAddr, body: GossipBody, now: Mono) {
        let me = self.me.node;
        match body {
            GossipBody::Ping { seq, target, origin } if target == me => {
                self.send(from, Some(sender.node), GossipBody::Ack { seq, subject: me, origin });
            }
            GossipBody::PingRequest { seq, target } if target != me => {
                let known = self.members.get(target).map(|member| member.update);
                // The sender does not know yet that the target has left.
                match known.filter(|update| update.state == MemberStatus::Left) {
                    Some(left) => self.send_update(left, from),
                    None => {
                        self.send_to(target, GossipBody::Ping { seq, target, origin: sender.node });
                    }
                }
            }
            GossipBody::Ack { seq, subject, origin } if origin == me => {
                self.receive_ack(sender.node, seq, subject);
            }
            // This responds to a ping that this node has sent for another member, so pass it on.
            GossipBody::Ack { seq, subject, origin } if subject == sender.node => {
                self.send_to(origin, GossipBody::Ack { seq, subject, origin });
            }
            GossipBody::Query(nodes) => self.send_descriptions(sender.node, from, &nodes),
            GossipBody::Descriptions(descriptions) => {
                for description in descriptions {
                    if sender.is_trusted || description.node == sender.node {
                        self.receive_description(description);
                    }
                }
                if self.leave_rounds.is_none() && self.members.has_undescribed() {
                    self.timers.arm(Timer::Query, now + QUERY_PAUSE);
                }
            }
            GossipBody::Ping { .. }
            | GossipBody::PingRequest { .. }
            | GossipBody::Ack { .. }
            | GossipBody::Updates => {}
        }
    }

    fn receive_ack(&mut self, sender: NodeId, seq: u32, subject: NodeId) {
        let has_response = |probe: &Probe| {
            self.seq == seq
                && probe.target == subject
                && (sender == subject || probe.helpers.contains(&sender))
        };
        if let Some(at) = self.probes.iter().position(has_response) {
            self.probes.swap_remove(at);
        }
    }

    /// Sends as many of the requested descriptions as fit in one datagram. The receiver requests
    /// the others again.
    fn send_descriptions(&mut self, node: NodeId, to: SocketAddr, nodes: &[NodeId]) {
        let mut room = DESCRIPTIONS_MAX_BYTES;
        let mut descriptions = Vec::new();
        for &about in nodes {
            let description = match self.members.get(about) {
                Some(member) => member.description.as_deref(),
                None => Some(&self.description).filter(|own| own.node == about),
            };
            let Some(description) = description else { continue };
            if let Some(rest) = room.checked_sub(description.to_bytes().len()) {
                room = rest;
                descriptions.push(description.clone());
            }
        }
        if !descriptions.is_empty() {
            self.send(to, Some(node), GossipBody::Descriptions(descriptions));
        }
    }

    /// Stores a description, unless this start of the member already has one.
    pub(super) fn receive_description(&mut self, description: Description) {
        let node = description.node;
        let Some(member) = self.members.get_mut(node) else { return };
        if member.update.boot != description.boot || member.description.is_some() {
            return;
        }
        member.description = Some(Box::new(description));
        if member.update.state == MemberStatus::Alive {
            self.members.set_deadline(node, None);
        }
        self.member_changed(node);
        self.report(MembershipEvent::Described(node));
    }

    /// Requests missing descriptions. The requests alternate between two receivers: the node that
    /// sent the update about the first of these members, and a random member, because the first
    /// node may not have the descriptions.
    pub(super) fn query_descriptions(&mut self, now: Mono) {
        let nodes = self.members.undescribed_after(self.last_queried, QUERY_MAX);
        let Some(&first) = nodes.first() else { return };
        self.last_queried = nodes.last().copied();
        let random = self.round.sample(1, None, &mut self.rng).first().copied();
        let chosen = if self.query_random { random } else { None };
        self.query_random = !self.query_random;
        match (chosen, self.members.get(first)) {
            (Some(node), _) => self.send_to(node, GossipBody::Query(nodes)),
            (None, Some(member)) => self.send(member.source, None, GossipBody::Query(nodes)),
            (None, None) => {}
        }
        self.timers.arm(Timer::Query, now + QUERY_EVERY);
    }
}

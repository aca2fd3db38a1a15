//! Passes the messages of other nodes, and the ends of their connections, to the parts.

use bellwether_base::ident::NodeId;
use bellwether_base::time::Now;
use bellwether_consensus::cluster::Envelope;
use bellwether_consensus::mesh::{ProvenRole, seal};
use bellwether_scheduler::audit::{AuditTask, ExcerptRequest};

use crate::Node;
use crate::effect::{Effect, PeerMessage, SnapshotPart};
use crate::requests::PeerRequest;

impl Node {
    /// Checks whether a message from `peer` may be accepted. The peer has proved its identity on a
    /// stream. Call this before handling each message.
    ///
    /// # Errors
    /// Returns the reason why the stream must be closed.
    pub fn meet(&mut self, peer: &seal::NodeIdentity) -> Result<(), &'static str> {
        let met = self.peers.meet(peer, self.replica.registered(peer.node));
        if met == Ok(true) {
            self.replica.peer_began_anew(peer.node);
        }
        if let Some((leader, mut cx)) = self.leading() {
            leader.record_refused_start(&mut cx, peer);
            if met.is_err() {
                leader.note_copy(cx.view(), peer, Some(cx.now.mono));
            }
        }
        met.map(|_| ())
    }

    /// Handles a start of a node that was refused, because another start is still connected.
    pub(super) fn second_start(&mut self, peer: &seal::NodeIdentity, role: &ProvenRole) {
        if let Some((leader, cx)) = self.leading() {
            leader.second_start(cx.view(), peer, role);
        }
    }

    /// Handles a message from the node `from`.
    pub(super) fn receive(&mut self, from: NodeId, message: PeerMessage) {
        let now = self.now.mono;
        match message {
            PeerMessage::Consensus(envelope) => self.receive_consensus(from, envelope),
            PeerMessage::Session(message) => match self.leading() {
                Some((leader, mut cx)) => leader.receive(&mut cx, from, message),
                None => self.receive_session(from, message),
            },
            PeerMessage::ReadIndex(number) => {
                self.responder().read_requested(from, number).confirm(&mut self.replica, self.now);
            }
            PeerMessage::ReadAt(number, index) => {
                self.responder().read_index_received(from, number, index);
            }
            PeerMessage::WhoLeads => self.name_leader(from),
            PeerMessage::Leads(node, epoch) => {
                let known = self.view().known_leader();
                self.peers.leader_named(self.local.me(), known, (node, epoch), now);
            }
            PeerMessage::SnapshotPart(part) => self.receive_snapshot_part(from, part),
            PeerMessage::SnapshotWanted(index, part) => {
                // A new leader may need this follower to commit its first record.
                if self.replica.elected().is_some() {
                    self.replica.part_requested(from, index, part, now, &mut self.effects);
                }
            }
            PeerMessage::Forward(number, request) => {
                if let Some(client) = self.responder().receive_forwarded(from, number, *request) {
                    self.handle_request(client);
                }
            }
            PeerMessage::Revoked(number) => {
                self.responder().revoke_forwarded(PeerRequest { node: from, number });
            }
            PeerMessage::Response(number, applied, response) => {
                self.responder().leader_responded(from, number, applied, *response);
            }
            PeerMessage::BodyWanted(number, at) => {
                self.responder().body_wanted(PeerRequest { node: from, number }, at);
            }
            PeerMessage::BodyPiece(number, at, piece) => {
                if let Some((leader, mut cx)) = self.leading() {
                    leader.receive_forwarded_piece(
                        &mut cx,
                        PeerRequest { node: from, number },
                        at,
                        piece,
                    );
                }
            }
            PeerMessage::ResponseWanted(number, at) => {
                self.responder().piece_wanted(PeerRequest { node: from, number }, at);
            }
            PeerMessage::ResponsePiece(number, at, piece) => {
                self.responder().piece_received(PeerRequest { node: from, number }, at, piece);
            }
            PeerMessage::ReadOutput(question) => {
                self.effects.push(Effect::ReadSpool(from, question));
            }
            PeerMessage::OutputPart(number, part) => self.output_received(from, number, part),
            PeerMessage::LeftoversWanted(question) => {
                self.responder().leftovers_wanted(from, question);
            }
            PeerMessage::Leftovers(number, found) => {
                self.responder().leftovers_received(from, number, found);
            }
            PeerMessage::AuditWanted(log, after) => {
                let reader = ExcerptRequest { node: from, log, after };
                self.effects.push(Effect::Audit(AuditTask::Share(reader)));
            }
            PeerMessage::AuditExcerpt(log, after, excerpt) => {
                self.auditor.excerpt_received(from, (log, after), excerpt, now, &mut self.effects);
            }
        }
    }

    /// Notes that there is no connection to `node`, so that it gets no new runs.
    pub(super) fn disconnected(&mut self, node: NodeId) {
        self.peers.disconnected(node);
        if let Some((leader, mut cx)) = self.leading() {
            leader.disconnected(&mut cx, node);
        }
    }

    /// The agent of `node` does not run any more. If that node led, this one looks for a new leader
    /// at once.
    pub(super) fn peer_gone(&mut self, node: NodeId) {
        self.disconnected(node);
        let had_leader = self.has_elected_leader();
        self.replica.peer_gone(node, self.now);
        if had_leader && !self.has_elected_leader() {
            self.peers.forget_leader();
        }
    }

    /// Handles the timeouts of the consensus, which may give up a silent leader. `now` is the time
    /// of the node's own clock.
    pub(super) fn tick_consensus(&mut self, now: Now) {
        let had_leader = self.has_elected_leader();
        self.replica.tick(now);
        if had_leader && !self.has_elected_leader() {
            self.peers.forget_leader();
        }
    }

    fn has_elected_leader(&self) -> bool {
        self.replica.consensus().election().leader().is_some()
    }

    fn receive_consensus(&mut self, from: NodeId, envelope: Envelope) {
        self.replica.receive(from, envelope, self.now);
        let has_leader = self.has_elected_leader() || self.replica.elected().is_some();
        self.peers.server_heard(from, has_leader, self.now.mono);
        self.poll_replica();
    }

    fn receive_snapshot_part(&mut self, from: NodeId, part: SnapshotPart) {
        if !self.leads() && self.view().other_leader().is_some_and(|(leader, _)| leader == from) {
            self.replica.part_received(from, part, self.now.mono, &mut self.effects);
        }
    }

    /// Sends the identity of the leader to another node. Only nodes in contact with the leader
    /// respond. Otherwise, nodes could keep naming a leader that is gone.
    fn name_leader(&mut self, to: NodeId) {
        let is_in_contact = self.leads() || self.runner.session().is_open();
        if is_in_contact && let Some((leader, epoch)) = self.view().known_leader() {
            self.effects.send(to, PeerMessage::Leads(leader, epoch));
        }
    }
}

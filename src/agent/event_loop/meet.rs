//! Passes messages of other nodes to this node, and sends the messages of this node.

use log::{Level, error, info, log, warn};

use bellwether_api::host::ProblemKind;
use bellwether_base::ident::NodeId;
use bellwether_consensus::mesh::gossip::MemberStatus;
use bellwether_consensus::mesh::seal::NodeIdentity;
use bellwether_consensus::mesh::{Lane, MeshAction, MeshLogEvent, ProvenRole};
use bellwether_node::{Input, PeerMessage};

use super::Agent;
use crate::disk::{DiskTask, datadir};

const SEEKS: &str = "this server has no data, and waits for its cluster; if all other servers are \
                     lost too, found a new one: sudo bellwether cluster init";

impl Agent<'_> {
    /// Carries out all pending actions of the mesh.
    pub(super) fn tend_peers(&mut self) {
        while let Some(peers) = &mut self.peers {
            let Some(action) = peers.mesh.poll() else { return };
            match action {
                MeshAction::Datagram(to, bytes) => peers.send(to, &bytes),
                MeshAction::Connect(id, to) => peers.connect(id, to, self.poll.registry()),
                MeshAction::Write(id) => peers.write(id),
                MeshAction::Close(id) => peers.close(id),
                MeshAction::Begin(beginning) => peers.beginning = Some(beginning),
                MeshAction::Left => peers.has_left = true,
                // This waits for the disk. It happens once in the life of a node, before the node
                // has other work.
                MeshAction::Keep(genesis) => match datadir::agree(&self.dir, &genesis) {
                    Ok(()) => peers.mesh.kept(self.now),
                    Err(error) => self.fail("cannot agree to a cluster", error),
                },
                MeshAction::Frame(from, role, frame) => self.receive(&from, &role, &frame),
                MeshAction::Gone(node) => self.input(Input::PeerGone(node)),
                MeshAction::Superseded(by) => self.input(Input::Superseded(by)),
                MeshAction::TurnedAway(why) => self.input(Input::TurnedAway(why)),
                MeshAction::SecondStart(peer, role) => self.input(Input::SecondStart(peer, role)),
                MeshAction::Disconnected(node) => self.input(Input::PeerDisconnected(node)),
                MeshAction::Live(live) => self.input(Input::Live(live)),
                MeshAction::Servers(servers) => self.input(Input::Servers(servers)),
                MeshAction::Log(event) => {
                    log_mesh_event(&event, &peers.join);
                    if let MeshLogEvent::Waits(present, expected, missing) = event {
                        let why = why_not_founded(&present, expected, &missing);
                        self.input(Input::Problems(ProblemKind::NotFounded, vec![why]));
                    } else if event == MeshLogEvent::Seeks && peers.is_server {
                        self.input(Input::Problems(ProblemKind::NoCluster, vec![SEEKS.into()]));
                    }
                }
            }
        }
    }

    /// Remembers the addresses of the voters, if they have changed.
    pub(super) fn follow_voters(&mut self) {
        let Some((peers, voters)) = self.peers.as_mut().zip(self.node.voter_addresses()) else {
            return;
        };
        if let Some(others) = peers.set_voters(voters, self.now.mono) {
            self.disk.push(DiskTask::StoreVoters(others));
            self.show_sought();
        }
    }

    pub(super) fn show_sought(&mut self) {
        if let Some(peers) = &self.peers {
            self.input(Input::Sought(peers.sought()));
        }
    }

    fn receive(&mut self, peer: &NodeIdentity, role: &ProvenRole, frame: &[u8]) {
        let from = peer.node;
        let content = match PeerMessage::read(frame) {
            Ok(content) if content.may_come_from(role, self.node.state().member(from)) => content,
            Ok(_) => {
                let why = "it has the key of a worker, and sends what only a server or another \
                           worker may; to rename a worker, let it leave first";
                return refuse_message(from, why);
            }
            Err(error) => return refuse_message(from, &error.to_string()),
        };
        // Call `meet` only after the checks above. Otherwise, a node that falsely claims this
        // identity could get the real node refused.
        match (self.node.meet(peer), &mut self.peers) {
            (Err(why), Some(peers)) => peers.mesh.turn_away(from, why, self.now.mono),
            (Ok(()), _) | (Err(_), None) => self.input(Input::Peer(from, content.message)),
        }
    }

    /// Sends a message to another node. If the message can't be sent at once, it is lost, as can
    /// happen on any network.
    pub(super) fn send_message(&mut self, to: NodeId, message: &PeerMessage) {
        let Some(peers) = &mut self.peers else { return };
        let member = self.node.state().member(to);
        let whom = message.is_for(member);
        let known = self.node.address_of(to);
        let lane = match message {
            PeerMessage::SnapshotPart(_)
            | PeerMessage::OutputPart(..)
            | PeerMessage::Leftovers(..)
            | PeerMessage::AuditExcerpt(..) => Lane::Bulk,
            _ => Lane::Talk,
        };
        match message.frame(peers.me, self.node.config_at()) {
            Ok(frame) => peers.mesh.send(to, lane, frame, (whom.as_ref(), known), self.now.mono),
            Err(error) => error!(why:% = error; "a message cannot be sent"),
        }
    }
}

fn refuse_message(from: NodeId, why: &str) {
    warn!(from:%, why; "a message from another node was rejected");
}

fn why_not_founded(present: &[String], expected: u8, missing: &[String]) -> String {
    let remedy = if !missing.is_empty() {
        format!(
            "it waits for {}; if one has lost its data, see: bellwether help reset",
            missing.join(", ")
        )
    } else if present.len() < usize::from(expected) {
        "start the others; if they run, compare their addresses, keys and settings".to_owned()
    } else {
        "exactly so many must have that setting".to_owned()
    };
    format!(
        "the cluster is not founded yet: bootstrap-expect is {expected}, and the servers here are \
         {}; {remedy}",
        present.join(", ")
    )
}

/// Logs a message of the mesh. `join` are the nodes through which this node joins a cluster.
fn log_mesh_event(event: &MeshLogEvent, join: &[String]) {
    match event {
        MeshLogEvent::Member(node, name, status) => {
            let (level, message) = match status {
                MemberStatus::Alive => (Level::Info, "a node is reachable"),
                MemberStatus::Suspect => (Level::Debug, "a node does not respond"),
                MemberStatus::Dead => (Level::Warn, "a node is unreachable"),
                MemberStatus::Left => (Level::Info, "a node has stopped"),
            };
            log!(level, name, node:%; "{message}");
        }
        MeshLogEvent::Refused(address, why) => warn!(address:%, why; "refused"),
        MeshLogEvent::Foreign(cluster, address) => {
            warn!(address:%, cluster:%; "a node of another cluster contacts this one");
        }
        MeshLogEvent::DuplicateNode => error!(
            by = "bellwether reset --rejoin DIR";
            "the data directory of this node was copied, and another agent runs with the copy; \
             stop one of the two, and make its directory that of a new node"
        ),
        MeshLogEvent::CannotRefute => {
            error!("another process sends messages in the name of this node; restart it");
        }
        MeshLogEvent::Seeks => info!(by = join.join(", "); "looks for a cluster to join"),
        MeshLogEvent::Waits(present, expected, missing) => {
            let seen = present.len();
            let message = "waits for servers to found a cluster with";
            match missing.as_slice() {
                [] => info!(seen, expected; "{message}"),
                _ => info!(seen, expected, missing = missing.join(", "); "{message}"),
            }
        }
    }
}

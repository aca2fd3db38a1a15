//! How a node without a cluster becomes a member of one: it either founds a cluster with other
//! empty servers, or joins the first cluster that it finds.

use bellwether_base::codec::Codec;
use bellwether_base::ident::{ClusterId, NodeId};
use bellwether_base::time::Now;

use super::streams::GENESIS;
use super::{Beginning, Lane, Mesh, MeshAction, MeshLogEvent, NodeIdentity, ProvenRole};
use crate::mesh::genesis::{Founding, GenesisAction, GenesisMessage};
use crate::mesh::gossip::Meta;

impl Mesh {
    /// Notes that the genesis of [`MeshAction::Keep`] is durable.
    pub fn kept(&mut self, now: Now) {
        if let Some(founding) = &mut self.founding {
            founding.kept(now);
        }
        self.advance_founding(now);
    }

    /// Handles a message of another founder. Members of the new cluster still respond, in case the
    /// sender does not know yet that all have agreed.
    pub(super) fn receive_genesis(&mut self, from: NodeId, body: &[u8], now: Now) {
        let Ok(message) = GenesisMessage::from_bytes(body) else { return };
        let mine = self.me.cluster;
        match (&mut self.founding, message) {
            (Some(founding), message) => founding.handle(from, message, now),
            (None, GenesisMessage::Propose(genesis))
                if genesis.cluster == mine && genesis.founders.contains(self.me.node) =>
            {
                self.send_genesis(from, &GenesisMessage::Agree(mine), now);
            }
            (None, _) => {}
        }
        self.advance_founding(now);
    }

    /// Handles a peer that has proved its identity over a stream. If the peer is a server of a
    /// cluster, this node joins that cluster. A node that has agreed to a genesis joins only the
    /// cluster of that genesis.
    pub(super) fn met(&mut self, peer: &NodeIdentity, role: &ProvenRole) {
        let is_new = self.me.cluster == ClusterId(0) && peer.cluster != ClusterId(0);
        if !is_new || *role != ProvenRole::Server || self.has_begun {
            return;
        }
        // Without a server key, a worker has that role, too. Its cluster may have no servers left.
        let described = self.gossip.member(peer.node).and_then(|member| member.meta);
        let is_server = described.is_some_and(|meta| meta.server);
        match self.founding.as_ref().and_then(Founding::agreed).cloned() {
            Some(genesis) if genesis.cluster == peer.cluster => {
                self.begin(Beginning::Founded(genesis));
            }
            None if is_server => self.begin(Beginning::Joined(peer.cluster)),
            Some(_) | None => {}
        }
    }

    /// Passes the live empty servers to [`Founding`], and carries out its actions.
    pub(super) fn advance_founding(&mut self, now: Now) {
        let Some(expect) = self.founding.as_ref().map(Founding::expect) else { return };
        if self.has_begun {
            return;
        }
        let founders = self.live_nodes(|meta| is_founder(meta, expect));
        if let Some(founding) = &mut self.founding {
            founding.seen(founders, now);
        }
        while let Some(action) = self.founding.as_mut().and_then(Founding::poll) {
            match action {
                GenesisAction::Keep(genesis) => self.actions.push_back(MeshAction::Keep(genesis)),
                GenesisAction::Send(to, message) => self.send_genesis(to, &message, now),
                GenesisAction::Stands(genesis) => return self.begin(Beginning::Founded(genesis)),
            }
        }
        self.report_founding();
    }

    fn begin(&mut self, beginning: Beginning) {
        self.has_begun = true;
        self.actions.push_back(MeshAction::Begin(beginning));
    }

    fn send_genesis(&mut self, to: NodeId, message: &GenesisMessage, now: Now) {
        let frame = self.own_frame(GENESIS, &message.to_bytes());
        let servers = Some(&ProvenRole::Server);
        self.send(to, Lane::Talk, frame, (servers, None), now.mono);
    }

    /// Reports which servers the founding waits for, if that has changed.
    fn report_founding(&mut self) {
        let Some(founding) = &self.founding else { return };
        let expect = founding.expect();
        let mut present = Vec::from_iter(self.gossip.me().meta.map(|meta| meta.name.clone()));
        let mut missing = Vec::new();
        for member in self.gossip.members() {
            let Some(meta) = member.meta.filter(|meta| is_founder(meta, expect)) else { continue };
            if member.update.state.is_live() {
                present.push(meta.name.clone());
            } else if founding.agreed().is_none() {
                missing.push(meta.name.clone());
            }
        }
        present.sort_unstable();
        // A rebuilt server has the name of the one that has gone.
        missing.retain(|name| !present.contains(name));
        for (node, why) in founding.missing() {
            missing.push(match why {
                None => self.name_of(node),
                Some(why) => format!("{} ({why})", self.name_of(node)),
            });
        }
        let waits = MeshLogEvent::Waits(present, expect, missing);
        if self.waits.as_ref() != Some(&waits) {
            self.waits = Some(waits.clone());
            self.notify(waits);
        }
    }
}

/// Whether `meta` describes an empty server that expects so many founders.
fn is_founder(meta: &Meta, expect: u8) -> bool {
    meta.server && meta.expect == expect && meta.cluster == ClusterId(0)
}

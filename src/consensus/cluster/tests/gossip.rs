//! Gossip together with the consensus, in the same transcript.

use core::net::{Ipv4Addr, SocketAddr};

use bellwether_base::ident::{Boot, ClusterId, Epoch, NodeId, StoreId};
use bellwether_base::time::Mono;

use super::node;
use super::world::World;
use crate::mesh::gossip::{
    Datagram, Description, Gossip, GossipAction, GossipBody, GossipHeader, List, LocalMember,
    MemberStatus, MembershipEvent, Meta, Update,
};

/// The gossip of the servers 1 to 3, which know each other in their second start.
pub(super) struct Hints(Vec<(NodeId, Gossip)>);

impl Hints {
    pub(super) fn new() -> Self {
        let entry = |id| {
            let description =
                Description { node: node(id), boot: Boot(2), version: 1, meta: meta(id) };
            (update(id, 2, MemberStatus::Alive), Some(description))
        };
        let list = List { header: header(2, None), is_answer: true, entries: vec![] };
        let list = List { entries: (1..=3).map(entry).collect(), ..list }.encode();
        let list_of_3 = List { header: header(3, None), ..List::decode(&list).unwrap() }.encode();
        let started = |id| {
            let me = LocalMember { node: node(id), boot: Boot(2), meta: meta(id) };
            let mut gossip = Gossip::new(me, u64::from(id)).unwrap();
            let list = if id == 2 { &list_of_3 } else { &list };
            gossip.list_answered(address(9), list, Mono(0));
            while gossip.poll().is_some() {}
            (node(id), gossip)
        };
        Self((1..=3).map(started).collect())
    }

    /// Node 9 sends these claims to all running servers. The transcript shows which ones they
    /// accept.
    pub(super) fn receive(
        &mut self,
        world: &mut World,
        updates: &[(u32, u64, MemberStatus)],
        leader: Option<(u64, u32)>,
    ) {
        let updates = updates.iter().map(|&(of, boot, state)| update(of, boot, state));
        let updates: Vec<Update> = updates.collect();
        let header = header(9, leader);
        let body = GossipBody::Updates;
        let bytes = Datagram { header, body, updates: updates.clone() }.encode();
        for (id, gossip) in &mut self.0 {
            if world.servers[&*id].up.is_none() {
                continue;
            }
            let is_old = |update: &&Update| {
                let known = gossip.member(update.node).map(|member| member.update.boot);
                update.boot < known.unwrap_or(Boot(2))
            };
            let ignored = updates.iter().filter(is_old).count();
            gossip.handle(address(9), &bytes, Mono(0));
            while let Some(act) = gossip.poll() {
                match act {
                    GossipAction::Report(MembershipEvent::Member { node, state, .. }) => {
                        let what = in_words(state);
                        world.note(&format!("{id} hears by gossip that {node} {what}"));
                    }
                    GossipAction::Report(_)
                    | GossipAction::Send { .. }
                    | GossipAction::Exchange { .. } => {}
                }
            }
            if ignored > 0 {
                world.note(&format!("{id} ignores {ignored} updates about earlier starts"));
            }
        }
    }
}

fn in_words(state: MemberStatus) -> &'static str {
    match state {
        MemberStatus::Alive => "is alive",
        MemberStatus::Suspect => "is a suspect",
        MemberStatus::Dead => "is dead",
        MemberStatus::Left => "has left",
    }
}

fn update(of: u32, boot: u64, state: MemberStatus) -> Update {
    Update { node: node(of), boot: Boot(boot), incarnation: 0, state, version: 1 }
}

fn header(from: u32, leader: Option<(u64, u32)>) -> GossipHeader {
    let leader = leader.map(|(epoch, of)| (Epoch(epoch), node(of)));
    GossipHeader { cluster: ClusterId(7), sender: update(from, 2, MemberStatus::Alive), leader }
}

fn address(of: u32) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::from(0x0a00_0000 + of), 8946))
}

fn meta(of: u32) -> Meta {
    Meta {
        address: address(of),
        name: format!("node-{of}"),
        store: StoreId(u64::from(of)),
        cluster: ClusterId(7),
        server: true,
        expect: 0,
        tags: vec![],
    }
}

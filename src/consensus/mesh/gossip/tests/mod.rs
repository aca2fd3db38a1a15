//! Tests of the gossip: updates and bytes by table, the machine by hand, many machines by
//! simulation.

mod codec;
mod limits;
mod machine;
mod measure;
mod sim;
mod worlds;

use super::timing::suspicion_among;
use super::*;
use bellwether_base::ident::{Epoch, StoreId};
use core::net::{Ipv4Addr, SocketAddrV4};

fn id(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

/// Where the node `number` listens.
fn address(number: u32) -> SocketAddr {
    SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::from(0x0a00_0000 + number), 8946))
}

fn meta(number: u32) -> Meta {
    Meta {
        address: address(number),
        name: format!("node-{number}"),
        store: StoreId(u64::from(number)),
        cluster: ClusterId(7),
        server: number <= 3,
        expect: 0,
        tags: vec![("zone".into(), "a".into())],
    }
}

fn description(number: u32, boot: u64, version: u16) -> Description {
    Description { node: id(number), boot: Boot(boot), version, meta: meta(number) }
}

fn update(number: u32, boot: u64, incarnation: u32, state: MemberStatus) -> Update {
    Update { node: id(number), boot: Boot(boot), incarnation, state, version: 1 }
}

fn started(number: u32, boot: u64, seed: u64) -> Gossip {
    let me = LocalMember { node: id(number), boot: Boot(boot), meta: meta(number) };
    Gossip::new(me, seed).unwrap()
}

/// The header of a message of the node `number`.
fn header(number: u32, boot: u64) -> GossipHeader {
    let sender = update(number, boot, 0, MemberStatus::Alive);
    GossipHeader { cluster: ClusterId(7), sender, leader: None }
}

fn datagram(header: GossipHeader, body: GossipBody, updates: &[Update]) -> Vec<u8> {
    Datagram { header, body, updates: updates.to_vec() }.encode()
}

/// All actions that wait.
fn acts(gossip: &mut Gossip) -> Vec<GossipAction> {
    std::iter::from_fn(|| gossip.poll()).collect()
}

/// The datagrams among the actions, with their receivers.
fn sent(acts: &[GossipAction]) -> Vec<(SocketAddr, Datagram)> {
    let datagram = |act: &GossipAction| match act {
        GossipAction::Send { to, bytes } => Some((*to, Datagram::decode(bytes).unwrap())),
        GossipAction::Exchange { .. } | GossipAction::Report(_) => None,
    };
    acts.iter().filter_map(datagram).collect()
}

fn reports(acts: &[GossipAction]) -> Vec<MembershipEvent> {
    let event = |act: &GossipAction| match act {
        GossipAction::Report(event) => Some(*event),
        GossipAction::Send { .. } | GossipAction::Exchange { .. } => None,
    };
    acts.iter().filter_map(event).collect()
}

fn exchanges(acts: &[GossipAction]) -> Vec<SocketAddr> {
    let with = |act: &GossipAction| match act {
        GossipAction::Exchange { with, .. } => Some(*with),
        GossipAction::Send { .. } | GossipAction::Report(_) => None,
    };
    acts.iter().filter_map(with).collect()
}

fn is_now(number: u32, boot: u64, state: MemberStatus) -> MembershipEvent {
    MembershipEvent::Member { node: id(number), boot: Boot(boot), state }
}

fn state_of(gossip: &Gossip, number: u32) -> Option<MemberStatus> {
    gossip.member(id(number)).map(|view| view.update.state)
}

/// A list of `teller` with all of `numbers`, described.
fn list(teller: u32, numbers: impl Iterator<Item = u32>, is_answer: bool) -> Vec<u8> {
    let entry =
        |number| (update(number, 1, 0, MemberStatus::Alive), Some(description(number, 1, 1)));
    List { header: header(teller, 1), is_answer, entries: numbers.map(entry).collect() }.encode()
}

/// The node 1, which knows the nodes up to `count`.
fn among(count: u32, now: Mono) -> Gossip {
    let mut gossip = started(1, 1, 17);
    gossip.list_answered(address(2), &list(2, 2..=count, true), now);
    assert_eq!(gossip.members().count(), count as usize - 1);
    acts(&mut gossip);
    gossip.updates = PendingUpdates::default();
    gossip
}

/// What must hold after every step.
fn check(gossip: &Gossip) {
    assert!(gossip.members.len() <= MEMBERS_MAX);
    assert!(gossip.updates.len() <= MEMBERS_MAX + 1);
    assert!(gossip.members.get(gossip.me.node).is_none(), "a node is not among its members");
    let mut is_probed = 0;
    for member in gossip.members.iter() {
        let Update { boot, state, .. } = member.update;
        assert_eq!(member.is_probed, state.is_live() && member.description.is_some());
        is_probed += usize::from(member.is_probed);
        assert!(member.description.as_ref().is_none_or(|description| description.boot == boot));
        assert_eq!(member.update.version, 1);
    }
    assert_eq!(gossip.round.len(), is_probed);
}

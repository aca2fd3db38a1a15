//! The exchange of whole member lists over a stream. It transfers information that was lost with
//! earlier updates, introduces new nodes, and reconnects the two sides of a partition.

use super::members::KnownMember;
use super::message::List;
use super::receive::Via;
use super::timing::{JOIN_EVERY, LIST_EVERY, RECONNECT_EVERY, Timer};
use super::update::{MemberStatus, Update};
use super::{Gossip, GossipAction};
use bellwether_base::ident::{Boot, NodeId};
use bellwether_base::time::Mono;
use core::net::SocketAddr;
use std::collections::BTreeSet;

/// The members of a list that has at most this many members are always sent on as updates.
const SMALL_LIST: usize = 16;

impl Gossip {
    /// Handles a list that another node has sent over a stream, and returns the response. Returns
    /// `None` if the list is invalid or belongs to another cluster.
    pub fn list_requested(&mut self, from: SocketAddr, bytes: &[u8], now: Mono) -> Option<Vec<u8>> {
        let described = self.merge(from, bytes, false, now)?;
        Some(self.list(Some(&described)))
    }

    /// Handles the response to a [`GossipAction::Exchange`].
    pub fn list_answered(&mut self, from: SocketAddr, bytes: &[u8], now: Mono) {
        self.merge(from, bytes, true, now);
    }

    /// Exchanges lists with a random member.
    pub(super) fn exchange_with_member(&mut self, now: Mono) {
        let Some(&node) = self.round.sample(1, None, &mut self.rng).first() else { return };
        self.timers.arm(Timer::List, now + LIST_EVERY);
        self.exchange(self.members.get(node).and_then(KnownMember::address));
    }

    /// Exchanges lists with nodes that may be on the other side of a partition: a dead member, and
    /// a join address that belongs to no live member.
    pub(super) fn reconnect(&mut self, now: Mono) {
        self.timers.arm(Timer::Reconnect, now + RECONNECT_EVERY);
        let is_dead = |member: &&KnownMember| member.update.state == MemberStatus::Dead;
        let dead = self.members.iter().filter(is_dead).filter_map(KnownMember::address);
        let dead: Vec<SocketAddr> = dead.collect();
        let chosen = self.rng.below(dead.len().max(1) as u64) as usize;
        self.exchange(dead.get(chosen).copied());
        if self.round.len() > 0 {
            self.exchange_with_join_address();
        }
    }

    /// Exchanges lists with a join address, if no member is known.
    pub(super) fn join(&mut self, now: Mono) {
        self.timers.arm(Timer::Join, now + JOIN_EVERY);
        if self.round.len() == 0 {
            self.exchange_with_join_address();
        }
    }

    fn exchange_with_join_address(&mut self) {
        let live = self.members.iter().filter(|member| member.is_probed);
        let mut known: Vec<SocketAddr> = live.filter_map(KnownMember::address).collect();
        known.push(self.description.meta.address);
        let is_unknown = |address: &SocketAddr| !known.contains(address);
        let unknown: Vec<SocketAddr> = self.join.iter().copied().filter(is_unknown).collect();
        self.next_join = self.next_join.wrapping_add(1);
        let chosen = self.next_join.checked_rem(unknown.len()).map(|at| unknown[at]);
        self.exchange(chosen);
    }

    fn exchange(&mut self, with: Option<SocketAddr>) {
        if let Some(with) = with {
            let bytes = self.list(None);
            self.actions.push_back(GossipAction::Exchange { with, bytes });
        }
    }

    /// The members that this node knows, except live ones without a description: such a member may
    /// not exist, and nodes that send it to each other would never forget it. If the list is a
    /// response, `described` contains the members whose descriptions the receiver has. The response
    /// contains the descriptions of all other members.
    fn list(&self, described: Option<&BTreeSet<(NodeId, Boot)>>) -> Vec<u8> {
        let mut entries = vec![(self.me, Some(self.description.clone()))];
        let is_known =
            |member: &&KnownMember| member.description.is_some() || !member.update.state.is_live();
        for member in self.members.iter().filter(is_known) {
            let version = u16::from(member.description.is_some());
            let update = Update { version, ..member.update };
            let start = (update.node, update.boot);
            let is_missing = described.is_some_and(|described| !described.contains(&start));
            let description = if is_missing { member.description.as_deref() } else { None };
            entries.push((update, description.cloned()));
        }
        List { header: self.header(), is_answer: described.is_some(), entries }.encode()
    }

    /// Applies a list. Returns the members, with their starts, that the other side can describe.
    fn merge(
        &mut self,
        from: SocketAddr,
        bytes: &[u8],
        is_answer: bool,
        now: Mono,
    ) -> Option<BTreeSet<(NodeId, Boot)>> {
        let list = List::decode(bytes).ok().filter(|list| list.is_answer == is_answer)?;
        // The first list that a node receives usually contains only what all other nodes already
        // know. It is news only if all nodes have just started, as in a new cluster. A small list
        // is always sent on, which does no harm.
        let is_news = self.round.len() > 0 || list.entries.len() <= SMALL_LIST;
        let source = list.sender_address().unwrap_or(from);
        let sender = self.receive_header(&list.header, source, now)?;
        let via = Via { source, is_list: true, is_news };
        let mut described = BTreeSet::new();
        for (update, description) in list.entries {
            if !sender.is_trusted && update.node != sender.node {
                continue;
            }
            self.receive_update(update, via, now);
            if update.version > 0 {
                described.insert((update.node, update.boot));
            }
            if let Some(description) = description {
                self.receive_description(description);
            }
        }
        self.arm_timers(now);
        Some(described)
    }
}

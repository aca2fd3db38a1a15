//! The exchange of whole member lists over a stream. It transfers information that was lost with
//! earlier updates, introduces new nodes, and reconnects the two sides of a partition.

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
        let list = List::decode(bytes).ok()?;
        if list.is_answer {
            return None;
        }
        let described = self.merge(from, list, now)?;
        Some(self.list(Some(&described)))
    }

    /// Handles the response to a [`GossipAction::Exchange`].
    pub fn list_answered(&mut self, from: SocketAddr, bytes: &[u8], now: Mono) {
        if let Ok(list) = List::decode(bytes)
            && list.is_answer
        {
            self.merge(from, list, now);
        }
    }

    /// Exchanges lists with a random member.
    pub(super) fn exchange_with_member(&mut self, now: Mono) {
        let Some(&node) = self.round.sample(1, None, &mut self.rng).first() else { return };
        self.timers.arm(Timer::List, now + LIST_EVERY);
        if let Some(member) = self.members.get(node)
            && let Some(address) = member.address()
        {
            self.exchange(address);
        }
    }

    /// Exchanges lists with nodes that may be on the other side of a partition: a dead member, and
    /// a join address that belongs to no live member.
    pub(super) fn reconnect(&mut self, now: Mono) {
        self.timers.arm(Timer::Reconnect, now + RECONNECT_EVERY);
        let mut dead = Vec::new();
        for member in self.members.iter() {
            if member.update.state == MemberStatus::Dead
                && let Some(address) = member.address()
            {
                dead.push(address);
            }
        }
        let chosen = self.rng.below(dead.len().max(1) as u64) as usize;
        if let Some(&address) = dead.get(chosen) {
            self.exchange(address);
        }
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

    /// Exchanges lists with the next join address that belongs to no live member.
    fn exchange_with_join_address(&mut self) {
        let mut known = vec![self.description.meta.address];
        for member in self.members.iter() {
            if member.is_probed
                && let Some(address) = member.address()
            {
                known.push(address);
            }
        }
        let unknown: Vec<SocketAddr> =
            self.join.iter().copied().filter(|address| !known.contains(address)).collect();
        self.next_join = self.next_join.wrapping_add(1);
        if !unknown.is_empty() {
            self.exchange(unknown[self.next_join % unknown.len()]);
        }
    }

    fn exchange(&mut self, with: SocketAddr) {
        let bytes = self.list(None);
        self.actions.push_back(GossipAction::Exchange { with, bytes });
    }

    /// The members that this node knows, except live ones without a description: such a member may
    /// not exist, and nodes that send it to each other would never forget it. If the list is a
    /// response, `described` contains the members whose descriptions the receiver has. The response
    /// contains the descriptions of all other members.
    fn list(&self, described: Option<&BTreeSet<(NodeId, Boot)>>) -> Vec<u8> {
        let mut entries = vec![(self.me, Some(self.description.clone()))];
        for member in self.members.iter() {
            if member.update.state.is_live() && member.description.is_none() {
                continue;
            }
            let version = u16::from(member.description.is_some());
            let update = Update { version, ..member.update };
            if let Some(described) = described
                && !described.contains(&(update.node, update.boot))
            {
                entries.push((update, member.description.as_deref().cloned()));
            } else {
                entries.push((update, None));
            }
        }
        List { header: self.header(), is_answer: described.is_some(), entries }.encode()
    }

    /// Applies a list. Returns the members, with their starts, that the other side can describe.
    fn merge(
        &mut self,
        from: SocketAddr,
        list: List,
        now: Mono,
    ) -> Option<BTreeSet<(NodeId, Boot)>> {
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

//! The members that a node knows, without itself.
//!
//! The number of members is limited. When the limit is reached, a new member replaces the member
//! that has been dead or has left for the longest time. If all members are live, the new one is
//! ignored. Therefore, a flood of invented members never displaces a live member.

use super::meta::{Description, Meta};
use super::update::{MemberStatus, Update};
use bellwether_base::ident::{Boot, NodeId};
use bellwether_base::time::Mono;
use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

/// Maximum number of members that a node knows, including dead members and those that have left:
/// 1,000 nodes, and 280 more for those that left today.
pub const MEMBERS_MAX: usize = 1_280;

/// What a node knows about a member.
#[derive(Clone, Copy, Debug)]
pub struct MemberView<'a> {
    /// The newest update about it.
    pub update: Update,
    /// The member's description of itself, if the description for its current start is known.
    pub meta: Option<&'a Meta>,
}

#[derive(Debug)]
pub(super) struct KnownMember {
    /// The newest update.
    pub(super) update: Update,
    /// The member's description. It belongs to the same start as the update.
    pub(super) description: Option<Box<Description>>,
    /// The node that sent the update. It is the first to be asked for the description.
    pub(super) source: SocketAddr,
    /// The start and the status that were last reported by [`super::MembershipEvent::Member`].
    pub(super) reported: Option<(Boot, MemberStatus)>,
    /// Whether this node probes the member: it is live, and its address is known.
    pub(super) is_probed: bool,
    /// The time at which the member is declared dead, if it is a suspect, or otherwise removed.
    deadline: Option<Mono>,
}

impl KnownMember {
    pub(super) fn address(&self) -> Option<SocketAddr> {
        self.description.as_ref().map(|description| description.meta.address)
    }

    fn is_probed_as(&self, status: MemberStatus) -> bool {
        self.is_probed && self.update.state == status
    }
}

/// There are [`MEMBERS_MAX`] members, and all are live.
pub(super) struct MembersFull;

#[derive(Debug, Default)]
pub(super) struct MemberList {
    by_node: BTreeMap<NodeId, KnownMember>,
    deadlines: BTreeSet<(Mono, NodeId)>,
    /// Live members without a description.
    undescribed: BTreeSet<NodeId>,
}

impl MemberList {
    pub(super) fn get(&self, node: NodeId) -> Option<&KnownMember> {
        self.by_node.get(&node)
    }

    pub(super) fn get_mut(&mut self, node: NodeId) -> Option<&mut KnownMember> {
        self.by_node.get_mut(&node)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &KnownMember> {
        self.by_node.values()
    }

    pub(super) fn len(&self) -> usize {
        self.by_node.len()
    }

    /// Makes sure that one more member can be added. Returns the member that was evicted for this.
    pub(super) fn make_room(&mut self) -> Result<Option<KnownMember>, MembersFull> {
        if self.by_node.len() < MEMBERS_MAX {
            return Ok(None);
        }
        let oldest = self.oldest_gone().ok_or(MembersFull)?;
        Ok(self.remove(oldest))
    }

    /// The member that has been dead or has left for the longest time.
    fn oldest_gone(&self) -> Option<NodeId> {
        // All dead members are removed after the same time, so the first deadline belongs to the
        // oldest one.
        for &(_, node) in &self.deadlines {
            if let Some(member) = self.get(node)
                && !member.update.state.is_live()
            {
                return Some(node);
            }
        }
        None
    }

    /// Adds a new member. The caller must first call [`MemberList::make_room`].
    pub(super) fn insert(&mut self, update: Update, source: SocketAddr) {
        assert!(self.by_node.len() < MEMBERS_MAX, "room is made first");
        let member = KnownMember {
            update,
            description: None,
            source,
            reported: None,
            is_probed: false,
            deadline: None,
        };
        self.by_node.insert(update.node, member);
    }

    pub(super) fn remove(&mut self, node: NodeId) -> Option<KnownMember> {
        self.set_deadline(node, None);
        self.undescribed.remove(&node);
        self.by_node.remove(&node)
    }

    pub(super) fn set_deadline(&mut self, node: NodeId, deadline: Option<Mono>) {
        let Some(member) = self.by_node.get_mut(&node) else { return };
        if let Some(old) = member.deadline.take() {
            self.deadlines.remove(&(old, node));
        }
        member.deadline = deadline;
        if let Some(new) = deadline {
            self.deadlines.insert((new, node));
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Mono> {
        self.deadlines.first().map(|&(at, _)| at)
    }

    /// Removes the earliest deadline at or before `now`, and returns its member.
    pub(super) fn pop_due(&mut self, now: Mono) -> Option<NodeId> {
        let &(deadline, node) = self.deadlines.first()?;
        if deadline > now {
            return None;
        }
        self.set_deadline(node, None);
        Some(node)
    }

    /// The suspects whose deadline is in `from..to`, the earliest first.
    pub(super) fn suspects_until(&self, from: Mono, to: Mono) -> impl Iterator<Item = NodeId> {
        self.deadlines
            .iter()
            .skip_while(move |(deadline, _)| *deadline < from)
            .take_while(move |(deadline, _)| *deadline < to)
            .map(|(_, node)| *node)
            .filter(|node| self.is_probed_suspect(*node))
    }

    fn is_probed_suspect(&self, node: NodeId) -> bool {
        self.get(node).is_some_and(|member| member.is_probed_as(MemberStatus::Suspect))
    }

    /// The next higher node number whose member is probed and not a suspect. The lowest number
    /// follows the highest.
    pub(super) fn neighbour_of(&self, node: NodeId) -> Option<NodeId> {
        let higher = self.by_node.range((Bound::Excluded(node), Bound::Unbounded));
        let lower = self.by_node.range(..node);
        for (_, member) in higher.chain(lower) {
            if member.is_probed_as(MemberStatus::Alive) {
                return Some(member.update.node);
            }
        }
        None
    }

    /// Postpones the deadline of every suspect by this time.
    pub(super) fn postpone_suspicions(&mut self, by: Duration) {
        for (&node, member) in &mut self.by_node {
            if member.update.state == MemberStatus::Suspect
                && let Some(old) = member.deadline
            {
                let new = old + by;
                member.deadline = Some(new);
                self.deadlines.remove(&(old, node));
                self.deadlines.insert((new, node));
            }
        }
    }

    /// Notes whether the description of `node` must be requested.
    pub(super) fn set_undescribed(&mut self, node: NodeId, is_undescribed: bool) {
        if is_undescribed {
            self.undescribed.insert(node);
        } else {
            self.undescribed.remove(&node);
        }
    }

    pub(super) fn has_undescribed(&self) -> bool {
        !self.undescribed.is_empty()
    }

    /// Up to `count` members without a description. Starts after the node number `after`. The
    /// lowest number follows the highest.
    pub(super) fn undescribed_after(&self, after: Option<NodeId>, count: usize) -> Vec<NodeId> {
        let Some(after) = after else {
            return self.undescribed.iter().copied().take(count).collect();
        };
        let higher = self.undescribed.range((Bound::Excluded(after), Bound::Unbounded));
        let lower = self.undescribed.range(..=after);
        higher.chain(lower).copied().take(count).collect()
    }
}

//! Membership: which nodes exist, where they listen, and whether they respond.
//!
//! This is the SWIM protocol (Das, Gupta and Motivala, 2002). Its results are only hints: the set
//! of voters, votes, commits, the choice of nodes that run a job, and the end of a run never depend
//! on them. [`Gossip`] gets decrypted datagrams and lists, and the time. After each call, take
//! [`Gossip::poll`] until it returns `None`; call [`Gossip::tick`] at [`Gossip::poll_timeout`].
//!
//! The protocol differs from the paper in these points:
//! - Each node also probes its neighbour, so each member is probed in every period.
//! - A suspect is the first node that receives the suspicion, and is pinged once more before it is
//!   declared dead.
//! - Updates are sent immediately instead of with the next ping.
//! - A node that was suspended does not suspect other nodes because of responses that it has
//!   missed.
//! - Nodes regularly exchange complete member lists, which also ends partitions.
//!
//! Start with `update` and `message`, then read `receive` and `probe`.

mod lists;
mod members;
mod message;
mod meta;
mod probe;
mod receive;
mod round;
mod timing;
mod update;

#[cfg(test)]
mod tests;

pub use members::{MEMBERS_MAX, MemberView};
pub(crate) use message::updates_that_fit;
pub use message::{
    Datagram, GossipBody, GossipHeader, HEADER_BYTES, LIST_BYTES_MAX, List, VERSION,
};
pub use meta::{Description, Meta};
pub(crate) use update::{BOOT_MAX, INCARNATION_MAX};
pub use update::{MemberStatus, Update};

use bellwether_base::codec::DecodeError;
use bellwether_base::ident::{Boot, ClusterId, NodeId};
use bellwether_base::rng::Rng;
use bellwether_base::time::Mono;
use core::net::SocketAddr;
use members::{KnownMember, MemberList};
use probe::Probe;
use round::ProbeRound;
use std::collections::VecDeque;
use std::time::Duration;
use timing::{
    GossipTimers, LEAVE_EVERY, LIST_EVERY, PROBE_EVERY, RECONNECT_EVERY, SPREAD_EVERY, Timer,
    part_of,
};
use update::PendingUpdates;

/// Maximum number of bytes of a datagram before it is sealed.
pub const PAYLOAD_BYTES_MAX: usize = super::seal::PAYLOAD_MAX_BYTES;

/// Maximum number of join addresses; the others are ignored.
pub(crate) const JOIN_MAX: usize = 32;

/// How many members get a datagram in each round that sends only updates.
const SPREAD_FANOUT: usize = 3;

/// The number of rounds in which a node announces that it is leaving, and the number of members
/// that get the announcement in each round.
const LEAVE_ROUNDS: u32 = 3;
const LEAVE_FANOUT: usize = 3;

/// The data of this node at its start.
#[derive(Clone, Debug)]
pub struct LocalMember {
    /// Its number.
    pub node: NodeId,
    /// This start, at most [`BOOT_MAX`].
    pub boot: Boot,
    /// How it describes itself, with its cluster.
    pub meta: Meta,
}

/// What the caller must do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GossipAction {
    /// Seal these bytes, at most [`PAYLOAD_BYTES_MAX`], and send them.
    Send {
        /// The receiver.
        to: SocketAddr,
        /// A [`Datagram`].
        bytes: Vec<u8>,
    },
    /// Send this list over a stream, and call [`Gossip::list_answered`] with the response. Nothing
    /// needs to be done if this fails.
    Exchange {
        /// The receiver.
        with: SocketAddr,
        /// A [`List`], at most [`LIST_BYTES_MAX`].
        bytes: Vec<u8>,
    },
    /// Handle this event.
    Report(MembershipEvent),
}

/// A change among the members.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MembershipEvent {
    /// The state of a member has changed. Members without a description are not reported.
    Member {
        /// The member.
        node: NodeId,
        /// Its start.
        boot: Boot,
        /// Its new state.
        state: MemberStatus,
    },
    /// The description of a member has arrived.
    Described(NodeId),
    /// A member was removed, because it had been dead or had left a long time ago, or because a new
    /// member has replaced it.
    Removed(NodeId),
    /// Another process uses the number of this node, and has started later. Reported once for each
    /// start.
    DuplicateNode(Boot),
    /// This node can refute no more claims, because false claims have used up its incarnation
    /// numbers. Only a restart solves this. Reported once.
    CannotRefute,
    /// A message of another cluster has arrived. Reported once an hour.
    Foreign(ClusterId, SocketAddr),
    /// This node has announced that it leaves. Reported once.
    LeaveAnnounced,
}

/// The membership protocol of one node.
#[derive(Debug)]
pub struct Gossip {
    me: Update,
    description: Description,
    rng: Rng,
    members: MemberList,
    round: ProbeRound,
    updates: PendingUpdates,
    timers: GossipTimers,
    /// The members that were pinged in this period and have not responded. The following fields are
    /// the sequence number and the count of these pings.
    probes: Vec<Probe>,
    seq: u32,
    pings: u32,
    /// Suspects whose deadline is before this time have already been pinged once more.
    last_pinged_until: Mono,
    /// The first cluster that this node has met before joining one. The node ignores other
    /// clusters, so that it never mixes the members of two clusters.
    first_cluster: Option<ClusterId>,
    join: Vec<SocketAddr>,
    next_join: usize,
    /// The last member whose description was requested, and whether the next request goes to a
    /// random member.
    last_queried: Option<NodeId>,
    query_random: bool,
    /// The number of rounds in which this node still has to announce that it is leaving; `None` if
    /// it is not leaving.
    leave_rounds: Option<u32>,
    /// The latest start that is known for the number of this node.
    latest_start: Boot,
    cannot_refute: bool,
    foreign_reported: Option<Mono>,
    actions: VecDeque<GossipAction>,
}

impl Gossip {
    /// The protocol of a node that knows no other node yet. `seed` is the seed for the random
    /// choices and for the random start of the timers.
    ///
    /// # Errors
    /// When other nodes would refuse `me.meta`, see [`Description`].
    ///
    /// # Panics
    /// When the boot is above [`BOOT_MAX`].
    pub fn new(me: LocalMember, seed: u64) -> Result<Self, DecodeError> {
        let LocalMember { node, boot, meta } = me;
        assert!(boot.0 <= BOOT_MAX, "a boot counts milliseconds since 1970 or starts");
        let description = Description { node, boot, version: 1, meta };
        description.check()?;
        let mut rng = Rng::new(seed);
        Ok(Self {
            me: Update { node, boot, incarnation: 0, state: MemberStatus::Alive, version: 1 },
            description,
            members: MemberList::default(),
            round: ProbeRound::default(),
            updates: PendingUpdates::default(),
            timers: GossipTimers::default(),
            probes: Vec::new(),
            seq: rng.next_u64() as u32,
            pings: 0,
            last_pinged_until: Mono(0),
            rng,
            first_cluster: None,
            join: Vec::new(),
            next_join: 0,
            last_queried: None,
            query_random: false,
            leave_rounds: None,
            latest_start: boot,
            cannot_refute: false,
            foreign_reported: None,
            actions: VecDeque::new(),
        })
    }

    /// Sets the addresses where other members may be found. The node tries them immediately if it
    /// knows no member. After that, it regularly tries each address that belongs to no live member.
    pub fn set_join(&mut self, mut addresses: Vec<SocketAddr>, now: Mono) {
        addresses.truncate(JOIN_MAX);
        self.join = addresses;
        self.timers.disarm(Timer::Join);
        self.arm_timers(now);
    }

    /// Whether `address` is one of those.
    pub(super) fn seeks_at(&self, address: SocketAddr) -> bool {
        self.join.contains(&address)
    }

    /// Announces to a few members that this node leaves, and then reports
    /// [`MembershipEvent::LeaveAnnounced`]. The caller must continue to call [`Gossip::tick`] until
    /// then.
    pub fn leave(&mut self, now: Mono) {
        if self.leave_rounds.is_none() {
            self.leave_rounds = Some(LEAVE_ROUNDS);
            self.me.state = MemberStatus::Left;
            self.timers = GossipTimers::default();
            self.timers.arm(Timer::Leave, now);
        }
    }

    /// Carries out everything that is due at `now`.
    pub fn tick(&mut self, now: Mono) {
        let late = self.poll_timeout().map_or_else(Default::default, |at| now.since(at));
        self.excuse_after_suspension(late);
        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Probe => self.begin_period(now),
                Timer::Ping => self.ping(now),
                Timer::Spread => self.spread(now),
                Timer::Query => self.query_descriptions(now),
                Timer::List => self.exchange_with_member(now),
                Timer::Reconnect => self.reconnect(now),
                Timer::Join => self.join(now),
                Timer::Leave => self.announce_leave(now),
            }
        }
        while let Some(node) = self.members.pop_due(now) {
            self.expire(node, now);
        }
        self.arm_timers(now);
    }

    /// When to call [`Gossip::tick`] next; `None` if there is nothing to wait for.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let deadlines = [self.timers.next(), self.members.next_deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// The next action. At most a few times [`LIST_MAX`] actions wait, and that many only after a
    /// list has arrived.
    pub fn poll(&mut self) -> Option<GossipAction> {
        self.actions.pop_front()
    }

    /// All other members that are known, in the order of their numbers.
    pub fn members(&self) -> impl Iterator<Item = MemberView<'_>> {
        self.members.iter().map(view)
    }

    /// The other members that are not known to be dead or to have left.
    pub(crate) fn live_members(&self) -> impl Iterator<Item = MemberView<'_>> {
        self.members().filter(|member| member.update.state.is_live())
    }

    /// One of the other members.
    pub fn member(&self, node: NodeId) -> Option<MemberView<'_>> {
        self.members.get(node).map(view)
    }

    /// This node, as it describes itself.
    pub fn me(&self) -> MemberView<'_> {
        MemberView { update: self.me, meta: Some(&self.description.meta) }
    }

    /// The number of members that are probed, and this node.
    fn nodes(&self) -> usize {
        self.round.len() + 1
    }

    fn cluster(&self) -> ClusterId {
        self.description.meta.cluster
    }

    fn header(&self) -> GossipHeader {
        GossipHeader { cluster: self.cluster(), sender: self.me, leader: None }
    }

    /// Sends `body` with as many updates as fit. `node` is the receiver, if it is known. If the
    /// receiver is not considered alive, the update about it comes first, because the receiver can
    /// refute only claims that it knows. The update about the subject of `body` comes next: this
    /// takes a suspicion to the nodes that can check it, and a refutation back to the nodes that
    /// wait for it.
    fn send(&mut self, to: SocketAddr, node: Option<NodeId>, body: GossipBody) {
        let room = updates_that_fit(&body);
        let known = |node: NodeId| self.members.get(node).map(|member| member.update);
        let claim = node.and_then(known).filter(|update| update.state != MemberStatus::Alive);
        let subject = body.subject().and_then(known);
        let mut updates: Vec<Update> = claim.into_iter().chain(subject).take(room).collect();
        let nodes = self.nodes();
        updates.extend(self.updates.take(room - updates.len(), nodes));
        let bytes = Datagram { header: self.header(), body, updates }.encode();
        self.actions.push_back(GossipAction::Send { to, bytes });
    }

    /// Sends `body` to a member, if its address is known.
    fn send_to(&mut self, node: NodeId, body: GossipBody) {
        if let Some(address) = self.members.get(node).and_then(KnownMember::address) {
            self.send(address, Some(node), body);
        }
    }

    fn report(&mut self, event: MembershipEvent) {
        self.actions.push_back(GossipAction::Report(event));
    }

    /// Raises the incarnation of this node above `claimed`, and announces it.
    fn raise_incarnation(&mut self, claimed: u32) {
        let next = self.me.incarnation.max(claimed) + 1;
        if next <= INCARNATION_MAX {
            self.me.incarnation = next;
        } else if !self.cannot_refute {
            self.cannot_refute = true;
            self.report(MembershipEvent::CannotRefute);
        }
        self.updates.push(self.me);
    }

    /// Sends the pending updates to a few members. Pings alone would spread them too slowly: a
    /// suspicion, and also its refutation, would need about as long to reach all nodes as a
    /// suspicion lasts.
    fn spread(&mut self, now: Mono) {
        for node in self.round.sample(SPREAD_FANOUT, None, &mut self.rng) {
            if self.has_updates() {
                self.send_to(node, GossipBody::Updates);
            }
        }
        if self.has_updates() {
            self.timers.arm(Timer::Spread, now + SPREAD_EVERY);
        }
    }

    /// Whether there are updates to send, and members to send them to.
    fn has_updates(&self) -> bool {
        self.round.len() > 0 && self.updates.len() > 0
    }

    fn announce_leave(&mut self, now: Mono) {
        let Some(rounds) = self.leave_rounds else { return };
        let to = self.round.sample(LEAVE_FANOUT, None, &mut self.rng);
        if rounds == 0 || to.is_empty() {
            return self.report(MembershipEvent::LeaveAnnounced);
        }
        for node in to {
            self.send_to(node, GossipBody::Updates);
        }
        self.leave_rounds = Some(rounds - 1);
        self.timers.arm(Timer::Leave, now + LEAVE_EVERY);
    }

    /// Arms the timers that have become necessary. Periodic timers start at a random time, so that
    /// nodes that start at the same time do not send at the same time. A timer that is no longer
    /// necessary fires once more, and does nothing.
    fn arm_timers(&mut self, now: Mono) {
        if self.leave_rounds.is_some() {
            return;
        }
        let has_peers = self.round.len() > 0;
        let may_reconnect = self.members.len() > 0 || !self.join.is_empty();
        let must_join = !has_peers && !self.join.is_empty();
        for (timer, is_needed, within) in [
            (Timer::Probe, has_peers, PROBE_EVERY),
            (Timer::List, has_peers, LIST_EVERY),
            (Timer::Reconnect, may_reconnect, RECONNECT_EVERY),
            (Timer::Join, must_join, Duration::ZERO),
            (Timer::Query, self.members.has_undescribed(), Duration::ZERO),
            (Timer::Spread, self.has_updates(), Duration::ZERO),
        ] {
            if is_needed && !self.timers.is_armed(timer) {
                self.timers.arm(timer, now + part_of(within, &mut self.rng));
            }
        }
    }
}

fn view(member: &KnownMember) -> MemberView<'_> {
    let meta = member.description.as_ref().map(|description| &description.meta);
    MemberView { update: member.update, meta }
}

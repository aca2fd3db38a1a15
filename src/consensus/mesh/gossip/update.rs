//! Updates about members: their order, and the queue of updates that are still to be sent.

use bellwether_base::codec::{Codec, Decoded, Decoder, Encoder};
use bellwether_base::ident::{Boot, NodeId};
use bellwether_base::sort::StableSort;
use std::cmp::{Ordering, Reverse};

/// Length of an [`Update`] on the wire.
pub(crate) const UPDATE_BYTES: usize = 16;

/// Highest number of a start that fits in an update, which has 48 bits for this number. Starts are
/// numbered by the Unix time in milliseconds.
pub(crate) const BOOT_MAX: u64 = (1 << 48) - 1;

/// Highest incarnation, of 30 bits.
pub(crate) const INCARNATION_MAX: u32 = (1 << 30) - 1;

/// The state of a member. Of two claims with the same incarnation, the later one in this list wins
/// (SWIM, section 4.2; the paper has no `Left`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum MemberStatus {
    /// The member responds, as far as this node knows.
    Alive,
    /// The member did not respond to a probe, and can still refute the suspicion.
    Suspect,
    /// The member did not refute the suspicion in time.
    Dead,
    /// The member has announced that it is leaving.
    Left,
}

impl MemberStatus {
    /// Whether the member takes part in the gossip.
    pub fn is_live(self) -> bool {
        match self {
            Self::Alive | Self::Suspect => true,
            Self::Dead | Self::Left => false,
        }
    }
}

/// A claim about the state of one member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Update {
    /// The member.
    pub node: NodeId,
    /// The start of the member, at most [`BOOT_MAX`].
    pub boot: Boot,
    /// How many claims the member has refuted since this start, at most [`INCARNATION_MAX`]. Only
    /// the member itself raises this number.
    pub incarnation: u32,
    /// Its state.
    pub state: MemberStatus,
    /// The version of the member's [`super::Meta`] that the sender has. It is 1, or 0 in a list
    /// whose sender has none. Does not make an update newer.
    pub version: u16,
}

impl Update {
    /// Orders the updates about one member: by the start, then by the incarnation, then by the
    /// state.
    pub fn order(&self, other: &Self) -> Ordering {
        let key = |update: &Self| (update.boot, update.incarnation, update.state);
        key(self).cmp(&key(other))
    }

    /// Whether this update replaces `other`.
    pub(crate) fn is_newer_than(&self, other: &Self) -> bool {
        self.order(other) == Ordering::Greater
    }
}

const STATES: [MemberStatus; 4] =
    [MemberStatus::Alive, MemberStatus::Suspect, MemberStatus::Dead, MemberStatus::Left];

/// The incarnation and the state share four bytes.
impl Codec for Update {
    fn encode(&self, out: &mut Encoder) {
        out.put(&self.node);
        short_boot::encode(&self.boot, out);
        out.u32(self.incarnation << 2 | self.state as u32).u16(self.version);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let node = input.get()?;
        let boot = short_boot::decode(input)?;
        let (word, version): (u32, u16) = input.get()?;
        let incarnation = word >> 2;
        let state = STATES[(word & 3) as usize];
        Ok(Self { node, boot, incarnation, state, version })
    }
}

/// A start in 6 bytes, see [`BOOT_MAX`].
pub(super) mod short_boot {
    use super::{Boot, Decoded, Decoder, Encoder};

    pub(in super::super) fn encode(boot: &Boot, out: &mut Encoder) {
        out.raw(&boot.0.to_le_bytes()[..6]);
    }

    pub(in super::super) fn decode(input: &mut Decoder<'_>) -> Decoded<Boot> {
        let [a, b, c, d, e, f] = input.array()?;
        Ok(Boot(u64::from_le_bytes([a, b, c, d, e, f, 0, 0])))
    }
}

/// How often an update is sent for each decimal digit of the number of nodes.
const SENDS_PER_DIGIT: u32 = 4;

/// The updates that are piggybacked on datagrams, with the number of times that each was sent. The
/// updates that were sent least often are sent first (SWIM, section 4.1). They are at the end of
/// this list, which has at most one update for each member.
#[derive(Debug, Default)]
pub(super) struct PendingUpdates(Vec<(u32, Update)>);

impl PendingUpdates {
    /// Adds `update`, in place of an older one about the same member.
    pub(super) fn push(&mut self, update: Update) {
        self.remove(update.node);
        self.0.push((0, update));
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        self.0.retain(|(_, update)| update.node != node);
    }

    /// The updates for one datagram, at most `count`. `nodes` is the number of nodes in the
    /// cluster.
    pub(super) fn take(&mut self, count: usize, nodes: usize) -> Vec<Update> {
        let first = self.0.len().saturating_sub(count);
        let mut updates = Vec::with_capacity(self.0.len() - first);
        for (sent, update) in self.0[first..].iter_mut().rev() {
            *sent += 1;
            updates.push(*update);
        }
        let enough = SENDS_PER_DIGIT * (nodes.max(1).ilog10() + 1);
        self.0.retain(|(sent, _)| *sent < enough);
        // The sort is stable, so among updates that were sent equally often, the newest one is sent
        // first.
        self.0.stable_sort_by_key(|(sent, _)| Reverse(*sent));
        updates
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

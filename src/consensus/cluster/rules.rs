//! The rules on which the safety of a cluster depends, as small functions.
//!
//! A test build can break each of them on purpose, see [`bellwether_base::fault`]. The simulation
//! must then find a fault, which `tests/gate.rs` checks.

use std::borrow::Cow;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{Epoch, Index, NodeId};

use super::message::{EntryId, Promise};
use super::voters::Voters;

/// The voters that count for a majority: all of them, not only those that seem alive.
pub(super) fn electorate(voters: &Voters, seems_alive: impl Fn(NodeId) -> bool) -> Cow<'_, Voters> {
    if is_injected(InjectedFault::GossipQuorum) {
        let alive = voters.nodes().iter().copied().filter(|&node| seems_alive(node));
        if let Some(alive) = Voters::new(alive.collect()) {
            return Cow::Owned(alive);
        }
    }
    Cow::Borrowed(voters)
}

/// Whether a journal that ends at `last` has all committed records of one that ends at `other`
/// (Raft, section 5.4.1).
pub(super) fn is_up_to_date(last: EntryId, other: EntryId) -> bool {
    if is_injected(InjectedFault::PlainBully) {
        return true;
    }
    if is_injected(InjectedFault::IndexOnly) { last.index >= other.index } else { last >= other }
}

/// Whether a voter is a better leader than another one: by its journal, then by whether it stays a
/// voter, then by its number.
pub(super) fn ranks_higher(one: (EntryId, bool, NodeId), other: (EntryId, bool, NodeId)) -> bool {
    if is_injected(InjectedFault::PlainBully) { one.2 > other.2 } else { one > other }
}

/// The last record, which elections compare. Its own epoch counts, not the epoch that was
/// `promised` last.
pub(super) fn election_tail(tail: EntryId, promised: Epoch) -> EntryId {
    if is_injected(InjectedFault::EpochMarkerAheadOfLog) {
        EntryId { epoch: promised, ..tail }
    } else {
        tail
    }
}

/// Whether a voter may promise a new epoch: not while it receives messages from a leader, unless
/// that leader hands over (Raft's dissertation, section 4.2.3).
pub(super) fn may_leave_leader(hears_leader: bool, is_transfer: bool) -> bool {
    !hears_leader || is_transfer || is_injected(InjectedFault::StickyVoid)
}

/// Whether a voter may vote for `candidate`: only once in an epoch.
pub(super) fn may_vote(promised: Promise, candidate: NodeId) -> bool {
    promised.to.is_none_or(|to| to == candidate) || is_injected(InjectedFault::VoteTwice)
}

/// Whether a vote is sent only after the promise is on the disk.
pub(super) fn vote_waits_for_disk() -> bool {
    !is_injected(InjectedFault::VoteBeforeFsync)
}

/// Whether a leader or candidate counts itself only after its own disk has responded.
pub(super) fn own_copy_waits_for_disk() -> bool {
    !is_injected(InjectedFault::SelfBeforeFsync)
}

/// The newest record that a follower may acknowledge: the last durable one.
pub(super) fn acknowledged(durable: Index, last: Index) -> Index {
    if is_injected(InjectedFault::AckBeforeFsync) { last } else { durable }
}

/// Whether messages of a leader of `epoch` are refused: if a higher epoch was promised.
pub(super) fn is_deposed(epoch: Epoch, promised: Epoch) -> bool {
    epoch < promised && !is_injected(InjectedFault::NoFence)
}

/// Whether a record of `epoch` may follow one of the epoch `last`: epochs never decrease.
pub(super) fn may_follow(last: Epoch, epoch: Epoch) -> bool {
    epoch >= last || is_injected(InjectedFault::NoFence)
}

/// Whether a follower keeps the records after those of an Append, if nothing contradicts them.
pub(super) fn short_append_cuts_nothing() -> bool {
    !is_injected(InjectedFault::TruncOnShort)
}

/// Whether a completion of the disk counts: only if the journal was not cut since it was requested.
pub(super) fn completion_counts(requested: u64, generation: u64) -> bool {
    requested == generation || is_injected(InjectedFault::StaleCompletion)
}

/// Whether a leader may commit the record at `index` because a majority has it: only from the first
/// record of its own epoch on (Raft, section 5.4.2).
pub(super) fn may_commit(index: Index, first_of_epoch: Index) -> bool {
    index >= first_of_epoch || is_injected(InjectedFault::OldEpochCount)
}

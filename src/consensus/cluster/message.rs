//! The messages between servers, and the actions that the consensus requests, as plain data.

use bellwether_base::ident::{Epoch, Index, NodeId};
use bellwether_base::time::Wall;

use crate::journal::RawRecord;

/// The identity of a record: its index, and the epoch in which it was written.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct EntryId {
    /// The epoch. It counts first when two journals are compared.
    pub epoch: Epoch,
    /// The index.
    pub index: Index,
}

impl RawRecord {
    /// Its identity.
    pub fn place(&self) -> EntryId {
        EntryId { epoch: self.epoch, index: self.index }
    }
}

/// A message between two servers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Envelope {
    /// The epoch of the candidate or leader that the message comes from or responds to. For a
    /// [`Message::PreVoteRequest`], the epoch that the sender has promised.
    pub epoch: Epoch,
    /// The content.
    pub message: Message,
}

/// The content of a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    /// Asks whether the receiver would vote for the sender. This changes no state.
    PreVoteRequest {
        /// The number of this request.
        nonce: u64,
        /// The last durable record of the sender.
        tail: EntryId,
    },
    /// The response to a [`Message::PreVoteRequest`].
    PreVote {
        /// The number of the request.
        nonce: u64,
        /// The highest epoch that the sender has promised.
        promised: Epoch,
        /// Whether the journal of the receiver is up to date.
        log_ok: bool,
        /// Whether the sender has recently received a message from a leader, or is the leader
        /// itself.
        sticky: bool,
        /// Whether the sender is a better leader than the receiver.
        outranks: bool,
    },
    /// Asks the receiver for its vote.
    VoteRequest {
        /// The last durable record of the candidate.
        tail: EntryId,
        /// The epoch of the leader that hands over to the candidate. Voters that follow this leader
        /// may vote at once.
        transfer_of: Option<Epoch>,
    },
    /// The response to a [`Message::VoteRequest`], which is durable.
    Vote {
        /// Whether the sender votes for the receiver.
        granted: bool,
        /// The highest epoch that the sender has promised.
        promised: Epoch,
    },
    /// Records of the leader, or its heartbeat.
    Append(Append),
    /// The disk of the follower has the records of the leader up to `matched`.
    Ack {
        /// The last of these records.
        matched: Index,
        /// The newest heartbeat round that has arrived.
        round: u64,
        /// The wall clock of the follower.
        wall: Wall,
    },
    /// The journal of the follower differs from [`Append::prev`].
    Conflict {
        /// The index of that record.
        prev: Index,
        /// The record that the follower has there, or its last one if its journal is shorter.
        found: EntryId,
        /// The first record of the same epoch as `found`.
        first: Index,
    },
    /// The receiver is no longer the leader, because a higher epoch was promised.
    Stale {
        /// The highest epoch that the sender has promised.
        promised: Epoch,
    },
    /// Asks the receiver to become a candidate at once, because the leader hands over to it.
    Transfer,
}

/// What a leader sends to its followers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Append {
    /// The record before the first one; the default if nothing needs to be compared.
    pub prev: EntryId,
    /// The records, in order. A heartbeat has none.
    pub records: Vec<RawRecord>,
    /// Records up to this one are committed.
    pub commit: Index,
    /// The number of the heartbeat round, from 1 in each epoch.
    pub round: u64,
}

/// A voter's promise to follow no leader or candidate in a lower epoch. It is durable before any
/// message that depends on it is sent, and the epoch never decreases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Promise {
    /// The epoch.
    pub epoch: Epoch,
    /// The candidate that the voter has voted for in this epoch, if there is one.
    pub to: Option<NodeId>,
}

/// The parts of a response to a pre-vote that are counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PreVote {
    pub(super) granted: bool,
    pub(super) outranks: bool,
}

/// What the caller of the consensus must do, in this order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConsensusAction {
    /// Send this to a server. It may be lost.
    Send(NodeId, Envelope),
    /// Write this promise to the disk, then call `promise_durable`.
    Promise(Promise),
    /// Remove the records after this one from the journal.
    Truncate(Index),
    /// Append these records of the leader to the journal. Call `configured` for each configuration
    /// among them.
    Append(Vec<RawRecord>),
    /// All records up to this one are committed.
    Committed(Index),
    /// This node has won the election for this epoch. Append its first record.
    Won(Epoch),
    /// This node has stopped leading.
    Lost(Epoch),
    /// Read records from the disk, from this one on, and pass them to `records`. A follower lacks
    /// them.
    Read(Index),
    /// Send a snapshot to this follower. It lacks records that are only in a snapshot.
    Snapshot(NodeId),
    /// This read may be served as soon as records up to this index are applied.
    ReadReady(u64, Index),
    /// This read can't be served here, because this node has stopped leading.
    ReadFailed(u64),
    /// Stop at once, because an invariant is violated.
    Halt(&'static str),
}

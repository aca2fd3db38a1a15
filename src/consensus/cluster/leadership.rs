//! What a leader keeps for its epoch: the followers, the heartbeat rounds, and reads that wait.
//!
//! Only nodes that still follow the leader respond to a round. So if a majority has responded to a
//! round, there was no other leader when the round began (Raft's dissertation, section 6.4).

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bellwether_base::ident::{Epoch, Index, NodeId};
use bellwether_base::time::Mono;

use super::election::HEARTBEAT;
use super::follower::Follower;
use super::message::ConsensusAction;
use super::voters::{Config, Voters};

/// A leader steps down if no majority has responded for this time. A follower counts as reachable
/// if it has responded within this time.
pub(super) const QUORUM: Duration = Duration::from_millis(1_500);
/// A leader steps down if its disk has written nothing for this time, and a majority could elect
/// another leader.
pub(super) const STALLED: Duration = Duration::from_secs(10);
/// If a follower has been silent for this time, the leader repeats the records that may have been
/// lost.
const RESEND: Duration = Duration::from_secs(1);

/// Most reads that wait for a round. Further ones fail.
pub const READS_MAX: usize = 1_024;
/// Most unconfirmed rounds that are remembered.
const ROUNDS_MAX: usize = 64;

/// The state of a leader in one epoch.
#[derive(Debug)]
pub(super) struct Leadership {
    pub(super) epoch: Epoch,
    /// The first record of the epoch.
    pub(super) first: Index,
    pub(super) followers: BTreeMap<NodeId, Follower>,
    /// The number of the newest heartbeat round.
    pub(super) round: u64,
    /// The rounds that no majority has confirmed yet, oldest first.
    unconfirmed: VecDeque<ReadRound>,
    /// When the newest round that a majority has confirmed began.
    pub(super) confirmed: Mono,
    heartbeat_at: Mono,
    reads: VecDeque<PendingRead>,
    pub(super) written: DiskProgress,
    /// When this leader gives up the handover that is in progress.
    pub(super) transfer_deadline: Option<Mono>,
}

#[derive(Debug)]
struct ReadRound {
    number: u64,
    began_at: Mono,
}

/// A read that waits until a majority has confirmed the leader.
#[derive(Debug)]
struct PendingRead {
    id: u64,
    /// The round that must be confirmed first.
    round: u64,
    /// The commit index when the read arrived.
    committed: Index,
}

/// How far the leader's own disk has written.
#[derive(Debug)]
pub(super) struct DiskProgress {
    /// The last durable record.
    pub(super) durable: Index,
    /// When that changed, or there was nothing to write.
    pub(super) at: Mono,
}

impl Leadership {
    /// The state at the beginning of `epoch`, whose first record is at `first`.
    pub(super) fn new(epoch: Epoch, first: Index, durable: Index, now: Mono) -> Self {
        Self {
            epoch,
            first,
            followers: BTreeMap::new(),
            round: 0,
            unconfirmed: VecDeque::new(),
            confirmed: now,
            heartbeat_at: now,
            reads: VecDeque::new(),
            written: DiskProgress { durable, at: now },
            transfer_deadline: None,
        }
    }

    /// Sends the journal to the nodes of `config` from now on, and to no others.
    pub(super) fn configured(&mut self, config: &Config, me: NodeId, next: Index) {
        self.followers.retain(|&node, _| config.contains(node));
        for node in config.nodes().filter(|&node| node != me) {
            self.followers.entry(node).or_insert_with(|| Follower::new(next));
        }
    }

    /// When [`Leadership::tick`] must be called at the latest; `None` without followers.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        if self.followers.is_empty() {
            return None;
        }
        let mut timeout = self.heartbeat_at.min(self.confirmed + QUORUM);
        if let Some(deadline) = self.transfer_deadline {
            timeout = timeout.min(deadline);
        }
        Some(timeout)
    }

    /// Begins a heartbeat round and gives up a transfer, if it is time.
    pub(super) fn tick(&mut self, now: Mono) {
        if self.transfer_deadline.is_some_and(|deadline| deadline <= now) {
            self.transfer_deadline = None;
        }
        if now < self.heartbeat_at || self.followers.is_empty() {
            return;
        }
        self.begin_round(now);
        for peer in self.followers.values_mut() {
            peer.has_probed = false;
            if peer.heard.is_none_or(|at| now.since(at) > RESEND) {
                peer.restart();
            }
        }
    }

    /// Lets a read wait for a round that begins now. Returns false if too many reads wait.
    pub(super) fn read(&mut self, id: u64, committed: Index, now: Mono) -> bool {
        if self.reads.len() >= READS_MAX {
            return false;
        }
        // Reads that arrive at the same time share a round.
        if self.unconfirmed.back().is_none_or(|round| round.began_at < now) {
            self.begin_round(now);
        }
        self.reads.push_back(PendingRead { id, round: self.round, committed });
        true
    }

    /// Removes and returns all waiting reads, because this node stops leading.
    pub(super) fn end_reads(&mut self) -> impl Iterator<Item = u64> + '_ {
        self.reads.drain(..).map(|read| read.id)
    }

    /// Checks which rounds a majority has confirmed, and serves the reads that have waited for
    /// them.
    pub(super) fn count_rounds(
        &mut self,
        me: NodeId,
        voters: &Voters,
        out: &mut VecDeque<ConsensusAction>,
    ) {
        // The majority is found as for the commit index, with rounds in place of records.
        let confirmed = voters.durable_on_majority(|node| Index(self.round_of(node, me))).0;
        while let Some(round) = self.unconfirmed.front()
            && round.number <= confirmed
        {
            self.confirmed = self.confirmed.max(round.began_at);
            self.unconfirmed.pop_front();
        }
        while let Some(read) = self.reads.front()
            && read.round <= confirmed
        {
            out.push_back(ConsensusAction::ReadReady(read.id, read.committed));
            self.reads.pop_front();
        }
    }

    /// The newest round to which `node` has responded.
    fn round_of(&self, node: NodeId, me: NodeId) -> u64 {
        if node == me {
            return self.round;
        }
        match self.followers.get(&node) {
            Some(peer) => peer.round,
            None => 0,
        }
    }

    /// Whether a follower has responded lately.
    pub(super) fn has_heard(&self, node: NodeId, now: Mono) -> bool {
        let Some(peer) = self.followers.get(&node) else { return false };
        peer.heard.is_some_and(|at| now.since(at) <= QUORUM)
    }

    /// Whether a majority has responded lately.
    pub(super) fn is_confirmed(&self, now: Mono) -> bool {
        self.followers.is_empty() || now.since(self.confirmed) < QUORUM
    }

    fn begin_round(&mut self, now: Mono) {
        self.round += 1;
        self.heartbeat_at = now + HEARTBEAT;
        // If there are too many, the oldest ones are kept: they will be confirmed first.
        if self.unconfirmed.len() < ROUNDS_MAX {
            self.unconfirmed.push_back(ReadRound { number: self.round, began_at: now });
        }
        for peer in self.followers.values_mut() {
            peer.heartbeat_due = true;
        }
    }
}

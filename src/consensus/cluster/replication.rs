//! One node's copy of the replicated journal.
//!
//! A leader commits a record when a majority of the voters has it on their disks, and it is of the
//! leader's own epoch; earlier records are committed with it (Raft, section 5.4.2). The leader
//! counts its own copy only after an fsync. A follower appends records only after one that it has
//! in common with the leader, and removes records only if they contradict those of the leader.

use std::collections::VecDeque;

use bellwether_base::ident::{Epoch, Index, NodeId};
use bellwether_base::time::Wall;

use super::follower::{APPEND_MAX_BYTES, Feed, Follower};
use super::leadership::Leadership;
use super::message::{Append, ConsensusAction, EntryId, Envelope, Message};
use super::rules::{
    acknowledged, completion_counts, electorate, may_commit, own_copy_waits_for_disk,
    short_append_cuts_nothing,
};
use super::shape::LogShape;
use super::voters::Voters;
use super::wire::RECORD_BYTES;
use crate::journal::RawRecord;

/// Most bytes of payloads that are kept in memory for followers. Older records are read from the
/// disk.
const RECENT_MAX_BYTES: usize = 1024 * 1024;

type Out = VecDeque<ConsensusAction>;

/// The replicated journal.
#[derive(Debug)]
pub struct Replication {
    pub(super) me: NodeId,
    pub(super) shape: LogShape,
    pub(super) durable: Index,
    pub(super) committed: Index,
    /// How often records were removed from the end of the journal. A disk completion counts only if
    /// this has not changed.
    generation: u64,
    /// What this node keeps while it leads.
    pub(super) leadership: Option<Leadership>,
    /// The newest records, without a gap.
    recent: VecDeque<RawRecord>,
    recent_bytes: usize,
    following: Option<Following>,
}

/// What a follower knows about its leader.
#[derive(Clone, Copy, Debug)]
struct Following {
    leader: NodeId,
    epoch: Epoch,
    /// Up to this record, the journal is the same as that of the leader.
    verified: Index,
    /// The newest heartbeat round that has arrived.
    round: u64,
    /// The last record that was acknowledged.
    acked: Index,
    /// Whether the leader must get a response, as soon as the promise of its epoch is durable.
    owes_response: bool,
}

impl Replication {
    /// A journal on the disk. Records up to `committed` are known to be committed, because they are
    /// in a snapshot.
    pub fn new(me: NodeId, shape: LogShape, committed: Index) -> Self {
        let durable = shape.last().index;
        assert!(committed <= durable, "invariant: committed records are in the journal");
        Self {
            me,
            shape,
            durable,
            committed,
            generation: 0,
            leadership: None,
            recent: VecDeque::new(),
            recent_bytes: 0,
            following: None,
        }
    }

    /// The last record, durable or not.
    pub fn last(&self) -> EntryId {
        self.shape.last()
    }

    /// The last durable record.
    pub fn tail(&self) -> EntryId {
        self.shape.id_at(self.durable)
    }

    /// The last record that is known to be committed.
    pub fn committed(&self) -> Index {
        self.committed
    }

    /// See [`super::Consensus::generation`].
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether this node leads, and has committed the first record of its epoch. Before that, the
    /// node must not respond to requests, start runs or give orders.
    pub(crate) fn is_established(&self) -> bool {
        self.leadership.as_ref().is_some_and(|leadership| self.committed >= leadership.first)
    }

    /// See [`super::Consensus::append`].
    pub(super) fn append(&mut self) -> EntryId {
        let epoch = self.leadership.as_ref().map(|leadership| leadership.epoch);
        assert!(epoch.is_some(), "invariant: only a leader appends");
        self.shape.push(epoch.unwrap_or_default())
    }

    /// Keeps a record in memory for the followers.
    pub(super) fn keep(&mut self, raw: RawRecord) {
        debug_assert!(
            self.recent.back().is_none_or(|last| last.index.0 + 1 == raw.index.0),
            "invariant: the records in memory have no gap"
        );
        self.recent_bytes += raw.payload.len();
        self.recent.push_back(raw);
        while self.recent_bytes > RECENT_MAX_BYTES && self.recent.len() > 1 {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        if let Some(raw) = self.recent.pop_front() {
            self.recent_bytes -= raw.payload.len();
        }
    }

    /// The records from `index` on: at least one, and no more than `bytes` bytes if encoded. `None`
    /// if they are not in memory.
    pub(super) fn recent(&self, index: Index, bytes: usize) -> Option<Vec<RawRecord>> {
        let first = self.recent.front()?.index;
        let skip = usize::try_from(index.0.checked_sub(first.0)?).ok()?;
        let mut size = 0;
        let mut taken = Vec::new();
        for raw in self.recent.iter().skip(skip) {
            size += RECORD_BYTES + raw.payload.len();
            if size > bytes && !taken.is_empty() {
                break;
            }
            taken.push(raw.clone());
        }
        Some(taken).filter(|taken| !taken.is_empty())
    }

    /// Handles the report that the records up to `last` are on the disk, which received them in
    /// this `generation`.
    ///
    /// # Panics
    /// When the journal does not have so many records.
    pub(super) fn log_durable(&mut self, last: Index, generation: u64) {
        if !completion_counts(generation, self.generation) {
            return;
        }
        let end = self.shape.last().index;
        let is_current = generation == self.generation;
        assert!(last <= end || !is_current, "invariant: the disk has no record before it gets it");
        self.durable = self.durable.max(last.min(end));
    }

    /// Handles an Append of the leader of `epoch`. The promise of this epoch is durable, or is
    /// being written.
    pub(super) fn take(&mut self, leader: NodeId, epoch: Epoch, append: Append, out: &mut Out) {
        assert!(self.leadership.is_none(), "invariant: a leader takes no records of another node");
        let Append { prev, records, commit, round } = append;
        let verified = Index(0);
        let acked = Index(0);
        let new = Following { leader, epoch, verified, round, acked, owes_response: false };
        let following = self.following.filter(|old| old.epoch == epoch).unwrap_or(new);
        let round = following.round.max(round);
        let following = self.following.insert(Following { leader, round, ..following });
        let end = Index(prev.index.0 + records.len() as u64);
        if !is_one_run(prev, &records) {
            return;
        }
        // All records before the base are committed, so the leader has the same ones.
        let agrees = prev.index < self.shape.base().index || self.shape.holds(prev);
        if !agrees {
            let found = self.shape.id_at(prev.index.min(self.shape.last().index));
            let first = self.shape.first_of_epoch_at(found.index);
            let message = Message::Conflict { prev: prev.index, found, first };
            out.push_back(ConsensusAction::Send(leader, Envelope { epoch, message }));
            return;
        }
        following.owes_response = true;
        following.verified = following.verified.max(end);
        let committed = commit.min(following.verified);
        if self.merge(records, end, out) && committed > self.committed {
            self.commit_up_to(committed);
            out.push_back(ConsensusAction::Committed(committed));
        }
    }

    /// Appends the records that are missing, and removes those that contradict them. Returns false
    /// if a committed one does.
    fn merge(&mut self, records: Vec<RawRecord>, end: Index, out: &mut Out) -> bool {
        let base = self.shape.base().index;
        let is_new = |raw: &RawRecord| raw.index > base && !self.shape.holds(raw.place());
        let at = records.iter().position(is_new).unwrap_or(records.len());
        let new = records.into_iter().skip(at).collect::<Vec<_>>();
        let Some(first) = new.first() else {
            if !short_append_cuts_nothing() && end < self.shape.last().index {
                self.cut(end, out);
            }
            return true;
        };
        let keep = Index(first.index.0 - 1);
        if keep < self.shape.last().index {
            if keep < self.committed {
                out.push_back(ConsensusAction::Halt("a leader contradicts what is committed"));
                return false;
            }
            self.cut(keep, out);
        }
        for raw in &new {
            self.shape.push(raw.epoch);
            self.keep(raw.clone());
        }
        out.push_back(ConsensusAction::Append(new));
        true
    }

    /// Removes all records after `keep`.
    fn cut(&mut self, keep: Index, out: &mut Out) {
        assert!(self.leadership.is_none(), "invariant: a leader never removes a record");
        assert!(keep >= self.committed, "invariant: a committed record is never removed");
        self.shape.cut(keep);
        self.durable = self.durable.min(keep);
        self.generation += 1;
        self.recent.retain(|raw| raw.index <= keep);
        self.recent_bytes = self.recent.iter().map(|raw| raw.payload.len()).sum();
        out.push_back(ConsensusAction::Truncate(keep));
    }

    /// Acknowledges the records of the leader that are on the disk, if there are new ones or a
    /// heartbeat needs a response. `promised` is the durable promise: the response must not be sent
    /// before the epoch of the leader is durable.
    pub(super) fn acknowledge(&mut self, promised: Epoch, wall: Wall, out: &mut Out) {
        let durable = acknowledged(self.durable, self.shape.last().index);
        let Some(following) = &mut self.following else { return };
        let matched = following.verified.min(durable);
        let is_due = following.owes_response || matched > following.acked;
        if !is_due || promised < following.epoch {
            return;
        }
        following.owes_response = false;
        following.acked = matched;
        let message = Message::Ack { matched, round: following.round, wall };
        let envelope = Envelope { epoch: following.epoch, message };
        out.push_back(ConsensusAction::Send(following.leader, envelope));
    }

    /// Stops following leaders of epochs below `epoch`, which this node has promised.
    pub(super) fn unfollow_before(&mut self, epoch: Epoch) {
        self.following = self.following.filter(|following| following.epoch >= epoch);
    }

    /// Commits the records that a majority has. Returns false if there are no new ones.
    pub(super) fn commit(&mut self, voters: &Voters) -> bool {
        let Some(leadership) = &self.leadership else { return false };
        let own = if own_copy_waits_for_disk() { self.durable } else { self.shape.last().index };
        let follower = |node| leadership.followers.get(&node);
        let reached = |node| {
            if node == self.me {
                own
            } else {
                follower(node).map(|peer| peer.matched).unwrap_or_default()
            }
        };
        let is_recent = |peer: &Follower| peer.round + 2 > leadership.round;
        let seems_alive = |node| node == self.me || follower(node).is_some_and(is_recent);
        let index = electorate(voters, seems_alive).durable_on_majority(reached);
        if !may_commit(index, leadership.first) || index <= self.committed {
            return false;
        }
        self.commit_up_to(index);
        true
    }

    fn commit_up_to(&mut self, index: Index) {
        assert!(index >= self.committed, "invariant: the commit index never decreases");
        self.committed = index;
    }

    /// Checks what holds between any two inputs. What a faulty peer could break is checked only in
    /// debug builds.
    pub(super) fn assert_invariants(&self) {
        let base = self.shape.base().index;
        let last = self.shape.last().index;
        assert!(self.durable <= last, "invariant: durable records are in the journal");
        debug_assert!(self.committed <= last, "invariant: committed records are in the journal");
        debug_assert!(base <= self.committed, "invariant: records in a snapshot are committed");
        if let Some(leadership) = &self.leadership {
            debug_assert!(
                self.shape.last().epoch <= leadership.epoch,
                "invariant: a leader has no record of a later epoch"
            );
            debug_assert!(
                leadership.followers.values().all(|peer| peer.matched <= last),
                "invariant: a leader has all records that were acknowledged to it"
            );
        }
    }

    /// A snapshot of the leader contains the records up to `last`. It is in force here, or was not
    /// needed. Returns whether the journal after it is kept.
    pub(super) fn replaced(&mut self, last: EntryId) -> bool {
        // If all these records are committed here, the snapshot is late. But they may not be on
        // this disk yet, and in no snapshot of this node.
        let is_late = last.index <= self.committed;
        let is_kept = is_late || self.shape.holds(last);
        if !is_kept {
            self.shape = LogShape::behind(last);
            self.durable = last.index;
            self.generation += 1;
            self.recent.clear();
            self.recent_bytes = 0;
        }
        if !is_late {
            self.durable = self.durable.max(last.index);
            self.shape.rebase(last.index);
        }
        self.commit_up_to(self.committed.max(last.index));
        if let Some(following) = &mut self.following {
            following.verified = following.verified.max(last.index);
            following.owes_response = true;
        }
        is_kept
    }

    /// Sends records, heartbeats and the commit index to the followers that may get them.
    pub(super) fn feed(&mut self, out: &mut Out) {
        let Some(mut leadership) = self.leadership.take() else { return };
        let term = (leadership.epoch, leadership.round);
        for (&node, peer) in &mut leadership.followers {
            while self.feed_one(node, peer, term, out) {}
        }
        let needed =
            leadership.followers.values().map(|peer| peer.next.min(Index(peer.matched.0 + 1)));
        let needed = needed.min().unwrap_or(Index(u64::MAX));
        self.leadership = Some(leadership);
        while self.recent.front().is_some_and(|raw| raw.index < needed) {
            self.forget_oldest();
        }
    }

    /// Sends one Append to a follower, if there is a reason. Returns true if there may be another
    /// one to send.
    fn feed_one(
        &self,
        node: NodeId,
        peer: &mut Follower,
        term: (Epoch, u64),
        out: &mut Out,
    ) -> bool {
        let last = self.shape.last().index;
        if peer.next <= self.shape.base().index && peer.feed != Feed::Snapshot {
            peer.feed = Feed::Snapshot;
            peer.heartbeat_due = true;
        }
        // This is repeated with each heartbeat. The caller knows how much of it was sent already.
        if peer.feed == Feed::Snapshot && peer.heartbeat_due {
            out.push_back(ConsensusAction::Snapshot(node));
        }
        let wants = peer.next <= last && peer.may_be_fed();
        let records = if wants { self.recent(peer.next, APPEND_MAX_BYTES) } else { None };
        if wants && records.is_none() && !peer.has_probed {
            out.push_back(ConsensusAction::Read(peer.next));
            peer.has_probed = true;
        }
        let records = records.unwrap_or_default();
        let has_new_commit = self.committed > peer.commit_sent && peer.feed == Feed::Streaming;
        if records.is_empty() && !peer.heartbeat_due && !has_new_commit {
            return false;
        }
        peer.heartbeat_due = false;
        peer.commit_sent = self.committed;
        let end = records.last().map(|raw| raw.index);
        out.push_back(self.append_to(node, peer, records, term));
        end.is_some_and(|end| end < last)
    }

    /// The Append with these records for a follower. `term` is the epoch and the heartbeat round.
    fn append_to(
        &self,
        node: NodeId,
        peer: &mut Follower,
        records: Vec<RawRecord>,
        (epoch, round): (Epoch, u64),
    ) -> ConsensusAction {
        let prev = match peer.feed {
            Feed::Snapshot => EntryId::default(),
            Feed::Probing | Feed::Streaming => self.shape.id_at(Index(peer.next.0 - 1)),
        };
        if let Some(last) = records.last() {
            peer.sent(last.index);
        }
        let append = Append { prev, records, commit: self.committed, round };
        ConsensusAction::Send(node, Envelope { epoch, message: Message::Append(append) })
    }

    /// Sends records that were read from the disk to the followers that need them.
    pub(super) fn records_read(&mut self, records: Vec<RawRecord>, out: &mut Out) {
        // The journal may have been cut since they were requested.
        let Some(first) = records.first().map(|raw| raw.index) else { return };
        if !records.iter().all(|raw| self.shape.holds(raw.place())) {
            return;
        }
        let Some(mut leadership) = self.leadership.take() else { return };
        let term = (leadership.epoch, leadership.round);
        for (&node, peer) in &mut leadership.followers {
            if peer.next == first && peer.feed != Feed::Snapshot {
                out.push_back(self.append_to(node, peer, records.clone(), term));
            }
        }
        self.leadership = Some(leadership);
    }
}

/// Whether the records follow `prev` without a gap, and their epochs never decrease.
fn is_one_run(prev: EntryId, records: &[RawRecord]) -> bool {
    let mut last = prev;
    records.iter().all(|raw| {
        let follows = raw.index.0 == last.index.0 + 1 && raw.epoch >= last.epoch;
        last = raw.place();
        follows
    })
}

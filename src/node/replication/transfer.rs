//! Sends snapshots from a leader to followers that lack records which are only in a snapshot.
//!
//! The leader sends the first part. The follower requests each further part when the previous one
//! is written, so neither of them holds more than one part in memory. If the leader changes, the
//! transfer continues with the new leader, provided that it has the same snapshot. The follower
//! builds the new state from the parts, and uses it when the whole snapshot is durable.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{Digest, Index, NodeId};
use bellwether_base::time::Mono;
use bellwether_consensus::cluster::EntryId;
use bellwether_consensus::journal::LogPosition;
use bellwether_scheduler::store::SnapshotLoader;

use super::{Replica, config_of};
use crate::effect::{
    Effect, Effects, Level, PeerMessage, SnapshotEvent, SnapshotPart, SnapshotWork,
};

/// How long each of the two nodes waits for a response before it repeats its last message.
const REPEAT_AFTER: Duration = Duration::from_secs(2);

/// The snapshots that this node sends and receives.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    /// When the last part was sent to each follower.
    sent: BTreeMap<NodeId, Mono>,
    receiving: Option<Box<IncomingSnapshot>>,
}

/// A snapshot that this node receives.
#[derive(Debug)]
struct IncomingSnapshot {
    position: LogPosition,
    digest: Digest,
    loader: SnapshotLoader,
    /// Number of the next part.
    next: u64,
    /// Whether the last received part is written.
    is_written: bool,
    /// Whether all parts were received.
    is_whole: bool,
    request_at: Mono,
}

impl Transfers {
    /// Whether this node is receiving a snapshot.
    pub(super) fn is_busy(&self) -> bool {
        self.receiving.is_some()
    }

    /// Whether all parts of a snapshot were received, but the snapshot is not durable yet. There
    /// may be a gap between it and records that are passed to the disk now.
    pub(super) fn is_whole(&self) -> bool {
        self.receiving.as_ref().is_some_and(|receiving| receiving.is_whole)
    }

    /// Sends the first part of the newest snapshot to a follower that lacks records which are no
    /// longer in the journal, unless a transfer is going on.
    pub(super) fn offer(&mut self, to: NodeId, now: Mono, effects: &mut Effects) {
        if self.sent.get(&to).is_none_or(|&at| now.since(at) >= REPEAT_AFTER) {
            self.sent.insert(to, now);
            effects.push(Effect::ReadSnapshot(to, Index(0), 0));
        }
    }

    /// Gives up the transfer: the leader has sent records that follow the journal, so no snapshot
    /// is needed.
    pub(super) fn cancel(&mut self, effects: &mut Effects) {
        if let Some(receiving) = self.receiving.take() {
            effects.push(Effect::Snapshot(receiving.position.index, SnapshotWork::Abort));
        }
    }
}

impl Replica {
    /// When [`Replica::request_next_part`] must be called at the latest.
    pub(crate) fn transfer_timeout(&self) -> Option<Mono> {
        let receiving = self.transfers.receiving.as_deref()?;
        (receiving.is_written && !receiving.is_whole).then_some(receiving.request_at)
    }

    /// Whether this node is receiving the snapshot at `index`.
    pub(crate) fn is_receiving(&self, index: Index) -> bool {
        self.transfers.receiving.as_ref().is_some_and(|receiving| receiving.position.index == index)
    }

    /// Sends the part with this number of the snapshot at `index` to the follower that wants it.
    pub(crate) fn part_requested(
        &mut self,
        from: NodeId,
        index: Index,
        part: u64,
        now: Mono,
        effects: &mut Effects,
    ) {
        self.transfers.sent.insert(from, now);
        effects.push(Effect::ReadSnapshot(from, index, part));
    }

    /// Handles a part of the snapshot of `leader`.
    pub(crate) fn part_received(
        &mut self,
        leader: NodeId,
        part: SnapshotPart,
        now: Mono,
        effects: &mut Effects,
    ) {
        let SnapshotPart { position, digest, number, chunks, is_last } = part;
        if position.index <= self.state.applied() {
            // This node already has these records, but the leader may not know that.
            return self.set_log_start(entry_of(position));
        }
        let known = self.transfers.receiving.as_ref();
        if known.is_none_or(|known| (known.position, known.digest) != (position, digest)) {
            if number != 0 {
                return;
            }
            self.begin_transfer(position, digest, now, effects);
        }
        let Some(receiving) = &mut self.transfers.receiving else { return };
        if !receiving.is_written || receiving.is_whole {
            return;
        }
        if number != receiving.next {
            receiving.request_at = now;
            return self.request_next_part(Some(leader), now, effects);
        }
        if let Err(error) = chunks.iter().try_for_each(|chunk| receiving.loader.chunk(chunk)) {
            let fields = vec![("why", error.to_string())];
            effects.log(Level::Error, "the leader's snapshot cannot be read", fields);
            self.transfers.receiving = None;
            effects.push(Effect::Snapshot(position.index, SnapshotWork::Abort));
            return;
        }
        receiving.next += 1;
        receiving.is_written = false;
        receiving.is_whole = is_last;
        let work = if is_last {
            SnapshotWork::End(chunks, Vec::new(), Index(0))
        } else {
            SnapshotWork::Part(chunks)
        };
        effects.push(Effect::Snapshot(position.index, work));
    }

    /// Requests the next part from the leader, if that is due.
    pub(crate) fn request_next_part(
        &mut self,
        leader: Option<NodeId>,
        now: Mono,
        effects: &mut Effects,
    ) {
        if self.transfer_timeout().is_none_or(|at| at > now) {
            return;
        }
        let Some(receiving) = &mut self.transfers.receiving else { return };
        receiving.request_at = now + REPEAT_AFTER;
        if let Some(leader) = leader {
            effects.send(
                leader,
                PeerMessage::SnapshotWanted(receiving.position.index, receiving.next),
            );
        }
    }

    /// Handles a report of the disk about the snapshot that this node receives. Returns whether
    /// that has replaced the state.
    pub(crate) fn transfer_progressed(
        &mut self,
        progress: SnapshotEvent,
        leader: Option<NodeId>,
        now: Mono,
        effects: &mut Effects,
    ) -> bool {
        match progress {
            SnapshotEvent::PartWritten => {
                if let Some(receiving) = &mut self.transfers.receiving {
                    receiving.is_written = true;
                    receiving.request_at = now;
                }
                self.request_next_part(leader, now, effects);
            }
            SnapshotEvent::InForce(digest) => return self.use_received_snapshot(digest, effects),
            SnapshotEvent::GivenUp => self.transfers.receiving = None,
        }
        false
    }

    fn begin_transfer(
        &mut self,
        position: LogPosition,
        digest: Digest,
        now: Mono,
        effects: &mut Effects,
    ) {
        self.state.end_snapshot();
        self.checkpoints.cancel();
        self.transfers.receiving = Some(Box::new(IncomingSnapshot {
            position,
            digest,
            loader: SnapshotLoader::new(),
            next: 0,
            is_written: true,
            is_whole: false,
            request_at: now,
        }));
        effects.push(Effect::Snapshot(position.index, SnapshotWork::BeginFrom(position)));
        effects.log(Level::Info, "taking a snapshot", vec![("index", position.index.to_string())]);
    }

    /// Replaces the state with that of the received snapshot, which is durable. Returns false if
    /// the state has its records already.
    fn use_received_snapshot(&mut self, digest: Digest, effects: &mut Effects) -> bool {
        let Some(receiving) = self.transfers.receiving.take() else { return false };
        let position = receiving.position;
        let state = match receiving.loader.finish() {
            Ok(state) if digest == receiving.digest && state.applied() == position.index => state,
            Ok(_) | Err(_) => {
                let why = "the snapshot that the leader sent is not what it said; remove this \
                           node's data directory, so that it joins anew";
                effects.push(Effect::Halt(why.into()));
                return false;
            }
        };
        self.checkpoints.replaced(position.index, digest);
        let is_newer = self.state.applied() < position.index;
        if is_newer {
            self.state = state;
            self.expect_audit(effects);
            self.has_commit = true;
        }
        self.set_log_start(entry_of(position));
        self.consensus.rebased(position.index);
        let first = position.index;
        let last = self.consensus.log().last().index;
        self.unapplied.keep(&(first.0 + 1..=last.0), &self.state);
        self.last_found = self.last_found.min(last);
        self.batches.set_generation(self.consensus.generation());
        is_newer
    }

    fn set_log_start(&mut self, start: EntryId) {
        if let Some(config) = config_of(self.state.servers()) {
            self.consensus.replaced(start, config);
        }
    }
}

fn entry_of(position: LogPosition) -> EntryId {
    EntryId { epoch: position.epoch, index: position.index }
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::{ClusterId, Epoch};
    use bellwether_consensus::cluster::{Append, Envelope, Message};
    use bellwether_consensus::journal::RawRecord;
    use bellwether_scheduler::store::{Record, SCHEMA, Servers, State};

    use super::*;
    use crate::testing::{at, every_second, node_after, node_id, records_of, sync};
    use crate::{Input, Node, RELEASE};

    /// During the transfer of a snapshot, records arrived that continued the journal. After the
    /// snapshot had replaced the journal, the disk found a gap before the next records, and the
    /// agent stopped.
    #[test]
    fn a_follower_takes_either_records_or_a_snapshot() {
        let leader = NodeId::new(8).expect("not 0");
        let mut records = records_of(&every_second());
        records[0] = Record::Config(Servers::of(ClusterId(1), vec![node_id(), leader]));
        let next = Record::Config(Servers::of(ClusterId(1), vec![node_id(), leader]));
        for (is_last, newest) in [(None, 5), (Some(false), 5), (Some(true), 4)] {
            let mut node = node_after(records.clone(), 0);
            let append = |node: &mut Node, records: Vec<RawRecord>, round| {
                let prev = EntryId { epoch: Epoch(1), index: Index(4) };
                let append = Append { prev, records, commit: Index(4), round };
                let envelope = Envelope { epoch: Epoch(2), message: Message::Append(append) };
                node.handle(Input::Peer(leader, PeerMessage::Consensus(envelope)), at(1));
                sync(node);
            };
            append(&mut node, Vec::new(), 1);
            if let Some(is_last) = is_last {
                let position = LogPosition { index: Index(50), epoch: Epoch(2), chain: 5 };
                let digest = [3; 32];
                let chunks = State::new().snapshot();
                let part = SnapshotPart { position, digest, number: 0, chunks, is_last };
                node.handle(Input::Peer(leader, PeerMessage::SnapshotPart(part)), at(1));
                assert!(node.replica.transfers.is_busy());
            }
            let kind = next.kind();
            let payload = next.encode(RELEASE, "test");
            let index = Index(5);
            let epoch = Epoch(2);
            let schema = SCHEMA;
            append(&mut node, vec![RawRecord { index, epoch, kind, schema, payload }], 2);
            assert_eq!(node.replica.consensus().log().last().index, Index(newest), "{is_last:?}");
            assert_eq!(node.replica.transfers.is_busy(), newest == 4);
        }
    }
}

//! Sends snapshots from a leader to followers that lack records which are only in a snapshot.
//!
//! The leader sends the first part. The follower requests each further part when the previous one
//! is written, so neither of them holds more than one part in memory. If the leader changes, the
//! transfer continues with the new leader, provided that it has the same snapshot. The follower
//! builds the new state from the parts, and uses it when the whole snapshot is durable.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_api::Overview;
use bellwether_base::ident::{Digest, Index, NodeId};
use bellwether_base::time::Mono;
use bellwether_consensus::cluster::EntryId;
use bellwether_consensus::journal::LogPosition;
use bellwether_core::store::SnapshotLoader;

use super::Core;
use super::consensus::config_of;
use super::effect::{Effect, Level, PeerMessage, SnapshotNews, SnapshotPart, SnapshotWork};

/// How long each of the two nodes waits for an answer before it repeats its last message.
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
    ask_at: Mono,
}

impl Transfers {
    /// When [`Core::request_next_part`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let waits = |receiving: &&IncomingSnapshot| receiving.is_written && !receiving.is_whole;
        self.receiving.as_deref().filter(waits).map(|receiving| receiving.ask_at)
    }

    /// Whether this node is receiving a snapshot.
    pub(super) fn is_busy(&self) -> bool {
        self.receiving.is_some()
    }

    /// Whether all parts of a snapshot were received, but the snapshot is not durable yet. There
    /// may be a gap between it and records that are passed to the disk now.
    pub(super) fn is_whole(&self) -> bool {
        self.receiving.as_ref().is_some_and(|receiving| receiving.is_whole)
    }

    /// Whether this node is receiving the snapshot at `index`.
    pub(super) fn is_receiving(&self, index: Index) -> bool {
        self.receiving.as_ref().is_some_and(|receiving| receiving.position.index == index)
    }
}

impl Core {
    /// Sends the first part of the newest snapshot to a follower that lacks records which are no
    /// longer in the journal, unless a transfer is going on.
    pub(super) fn offer_snapshot(&mut self, to: NodeId) {
        let sent = self.transfers.sent.get(&to);
        if sent.is_none_or(|&at| self.now.mono.since(at) >= REPEAT_AFTER) {
            self.transfers.sent.insert(to, self.now.mono);
            self.effects.push_back(Effect::ReadSnapshot(to, Index(0), 0));
        }
    }

    /// Sends a part that a follower has requested.
    pub(super) fn part_requested(&mut self, from: NodeId, index: Index, part: u64) {
        self.transfers.sent.insert(from, self.now.mono);
        self.effects.push_back(Effect::ReadSnapshot(from, index, part));
    }

    /// Handles a part of the leader's snapshot.
    pub(super) fn part_received(&mut self, from: NodeId, part: SnapshotPart) {
        let SnapshotPart { position, digest, number, chunks, is_last } = part;
        if self.known_leader(None).is_none_or(|(leader, _)| leader != from) {
            return;
        }
        if position.index <= self.state.applied() {
            // This node already has these records, but the leader may not know that.
            return self.set_log_start(entry_of(position));
        }
        let known = self.transfers.receiving.as_ref();
        if known.is_none_or(|known| (known.position, known.digest) != (position, digest)) {
            if number != 0 {
                return;
            }
            self.begin_transfer(position, digest);
        }
        let Some(receiving) = &mut self.transfers.receiving else { return };
        if !receiving.is_written || receiving.is_whole {
            return;
        }
        if number != receiving.next {
            receiving.ask_at = self.now.mono;
            return self.request_next_part();
        }
        if let Err(error) = chunks.iter().try_for_each(|chunk| receiving.loader.chunk(chunk)) {
            let fields = vec![("why", error.to_string())];
            self.log(Level::Error, "the leader's snapshot cannot be read", fields);
            self.transfers.receiving = None;
            self.effects.push_back(Effect::Snapshot(position.index, SnapshotWork::Abort));
            return;
        }
        receiving.next += 1;
        (receiving.is_written, receiving.is_whole) = (false, is_last);
        let work = if is_last {
            SnapshotWork::End(chunks, Vec::new(), Index(0))
        } else {
            SnapshotWork::Part(chunks)
        };
        self.effects.push_back(Effect::Snapshot(position.index, work));
    }

    /// Requests the next part from the leader, if that is due.
    pub(super) fn request_next_part(&mut self) {
        let due = self.transfers.poll_timeout().is_some_and(|at| at <= self.now.mono);
        let leader = self.known_leader(None);
        let (true, Some(receiving)) = (due, &mut self.transfers.receiving) else { return };
        receiving.ask_at = self.now.mono + REPEAT_AFTER;
        let index = receiving.position.index;
        let part = receiving.next;
        if let Some((leader, _)) = leader {
            self.send(leader, PeerMessage::SnapshotWanted(index, part));
        }
    }

    /// Handles a report of the disk about the snapshot that this node receives.
    pub(super) fn transfer_news(&mut self, news: SnapshotNews) {
        match news {
            SnapshotNews::PartWritten => {
                if let Some(receiving) = &mut self.transfers.receiving {
                    (receiving.is_written, receiving.ask_at) = (true, self.now.mono);
                }
                self.request_next_part();
            }
            SnapshotNews::InForce(digest) => self.use_received_snapshot(digest),
            SnapshotNews::GivenUp => self.transfers.receiving = None,
        }
    }

    /// Gives up the transfer: the leader has sent records that follow the journal, so no snapshot
    /// is needed.
    pub(super) fn cancel_transfer(&mut self) {
        if let Some(receiving) = self.transfers.receiving.take() {
            self.effects.push_back(Effect::Snapshot(receiving.position.index, SnapshotWork::Abort));
        }
    }

    fn begin_transfer(&mut self, position: LogPosition, digest: Digest) {
        self.state.end_snapshot();
        self.checkpoints.cancel();
        let loader = SnapshotLoader::new();
        let next = 0;
        let ask_at = self.now.mono;
        let receiving = IncomingSnapshot {
            position,
            digest,
            loader,
            next,
            is_written: true,
            is_whole: false,
            ask_at,
        };
        self.transfers.receiving = Some(Box::new(receiving));
        self.effects.push_back(Effect::Snapshot(position.index, SnapshotWork::BeginFrom(position)));
        self.log(Level::Info, "taking a snapshot", vec![("index", position.index.to_string())]);
    }

    /// Replaces the state with that of the received snapshot, which is durable.
    fn use_received_snapshot(&mut self, digest: Digest) {
        let Some(receiving) = self.transfers.receiving.take() else { return };
        let position = receiving.position;
        let state = match receiving.loader.finish() {
            Ok(state) if digest == receiving.digest && state.applied() == position.index => state,
            Ok(_) | Err(_) => {
                let why = "the snapshot that the leader sent is not what it said; remove this \
                           node's data directory, so that it joins anew";
                self.effects.push_back(Effect::Halt(why.into()));
                return;
            }
        };
        self.checkpoints.replaced(position.index, digest);
        if self.state.applied() < position.index {
            self.state = state;
            self.expect_audit();
            self.searches.overview = Overview::default();
            self.has_commit = true;
            if self.is_scheduled {
                self.read_schedules();
            }
        }
        self.set_log_start(entry_of(position));
        self.consensus.rebased(position.index);
        let first = position.index;
        let last = self.consensus.log().last().index;
        self.log.keep(&(first.0 + 1..=last.0), &self.state);
        self.last_found = self.last_found.min(last);
        self.generation = self.consensus.generation();
    }

    fn set_log_start(&mut self, place: EntryId) {
        if let Some(config) = config_of(self.state.servers()) {
            self.consensus.replaced(place, config);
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
    use bellwether_core::store::{Record, SCHEMA, Servers, State};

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
                assert!(node.core.transfers.is_busy());
            }
            let kind = next.kind();
            let payload = next.encode(RELEASE, "test");
            let index = Index(5);
            let epoch = Epoch(2);
            let schema = SCHEMA;
            append(&mut node, vec![RawRecord { index, epoch, kind, schema, payload }], 2);
            assert_eq!(node.core.consensus.log().last().index, Index(newest), "{is_last:?}");
            assert_eq!(node.core.transfers.is_busy(), newest == 4);
        }
    }
}

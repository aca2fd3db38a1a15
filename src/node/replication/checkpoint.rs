//! Keeps the journal and the runs log short.
//!
//! When the leader's journal has grown, it appends a checkpoint. Every server that applies this
//! record takes a snapshot of its state at that point, and remembers the digest. It writes the
//! snapshot in parts, between its other work. The next checkpoint contains the digest of the
//! leader's snapshot. A server with a different digest has computed a different state from the same
//! journal, and stops.

use bellwether_base::ident::{Digest, Index, Ticket};
use bellwether_base::time::Wall;
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::store::{Piece, Record};

use super::Replica;
use crate::BY_NODE;
use crate::effect::{Durable, Effect, Effects, Level, SnapshotEvent, SnapshotWork};

/// Bytes of a snapshot that are encoded in one turn and passed to the disk together. This takes
/// about half a millisecond.
const PART_BYTES: usize = 512 * 1024;
/// The runs log is rewritten when it is longer than this and has doubled since the last time.
const RUNS_LOG_MIN_BYTES: u64 = 1024 * 1024;

/// The progress of snapshots and of the runs log.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// The checkpoint whose snapshot is being made.
    taking: Option<Index>,
    /// The index and the digest of the newest complete snapshot.
    made: Option<(Index, Digest)>,
    /// After a failed snapshot, the next one is taken when the journal has this many bytes.
    not_below: u64,
    /// Bytes of the journal after the snapshot, as the disk has last reported.
    journal_bytes: u64,
    /// The next snapshot must list the outputs to keep in records before this one.
    outputs_old: Index,
    runs_bytes_compacted: u64,
    /// The last batch before the runs log was rewritten.
    runs_compacted_after: Ticket,
}

impl Checkpoints {
    /// The progress after a start. `made` is the snapshot on the disk, if there is one.
    pub(super) fn new(made: Option<(Index, Digest)>) -> Self {
        Self { made, ..Self::default() }
    }

    /// Gives up this node's own snapshot, because the leader sends one.
    pub(super) fn cancel(&mut self) {
        self.taking = None;
    }

    /// Notes that another snapshot is in use.
    pub(super) fn replaced(&mut self, index: Index, digest: Digest) {
        self.taking = None;
        self.made = Some((index, digest));
    }

    /// Whether the snapshot `previous` of the leader has the same digest as this node's. If not,
    /// the node stops, because its state is wrong.
    pub(super) fn has_same_snapshot(
        &self,
        previous: Option<(Index, Digest)>,
        effects: &mut Effects,
    ) -> bool {
        let (Some((index, theirs)), Some((mine, ours))) = (previous, self.made) else {
            return true;
        };
        if index != mine || theirs == ours {
            return true;
        }
        effects.push(Effect::Halt(format!(
            "the snapshot at index {index} is not the leader's: this node has made another state \
             of the same journal; replace it, and keep its data directory for \
             diagnosis"
        )));
        false
    }
}

impl Replica {
    /// Bytes of the journal after the snapshot, as the disk has last reported.
    pub(crate) fn journal_bytes(&self) -> u64 {
        self.checkpoints.journal_bytes
    }

    /// Notes the sizes that the disk has reported. Returns whether the journal has grown so long
    /// that a checkpoint is due; `snapshot_bytes` is the setting.
    pub(crate) fn note_sizes(&mut self, disk: &Durable, snapshot_bytes: u64) -> bool {
        let checkpoints = &mut self.checkpoints;
        checkpoints.journal_bytes = disk.journal_bytes;
        checkpoints.outputs_old = disk.outputs_old;
        let limit = snapshot_bytes.max(disk.snapshot_bytes).max(checkpoints.not_below);
        disk.journal_bytes > limit && checkpoints.taking.is_none()
    }

    /// Appends a checkpoint, and returns its index.
    pub(crate) fn append_checkpoint(&mut self, wall: Wall) -> Index {
        self.append(Record::Checkpoint { previous: self.checkpoints.made }, BY_NODE, wall)
    }

    /// Whether the runs log has grown so long that it must be rewritten.
    pub(crate) fn is_runs_log_long(&self, disk: &Durable) -> bool {
        // Batches from before the last rewrite still report the old length.
        let is_current = disk.ticket > self.checkpoints.runs_compacted_after;
        let limit = RUNS_LOG_MIN_BYTES.max(2 * self.checkpoints.runs_bytes_compacted);
        is_current && disk.runs_bytes > limit
    }

    /// Replaces the runs log with the records `live`.
    pub(crate) fn compact_runs(&mut self, live: Vec<RunsRecord>, effects: &mut Effects) {
        self.flush(effects);
        let bytes: usize = live.iter().map(|record| record.encode().len() + 64).sum();
        self.checkpoints.runs_bytes_compacted = bytes as u64;
        self.checkpoints.runs_compacted_after = self.batches.last_ticket();
        effects.push(Effect::CompactRuns(live));
    }

    /// Begins a snapshot at the checkpoint that was just applied, unless another snapshot is not
    /// finished.
    pub(crate) fn begin_snapshot(&mut self, effects: &mut Effects) {
        if self.checkpoints.taking.is_some() || self.transfers.is_busy() {
            return;
        }
        let index = self.state.applied();
        // A follower may receive records together with their commit. They must go to the disk
        // first: the snapshot may not cover records that the journal does not hold.
        self.flush(effects);
        self.checkpoints.taking = Some(index);
        self.state.begin_snapshot(self.checkpoints.outputs_old);
        effects.push(Effect::Snapshot(index, SnapshotWork::Begin));
        self.write_next_part(index, effects);
    }

    /// Handles a report of the disk about this node's own snapshot at `index`. `snapshot_bytes` is
    /// the setting.
    pub(crate) fn snapshot_progressed(
        &mut self,
        index: Index,
        progress: SnapshotEvent,
        snapshot_bytes: u64,
        effects: &mut Effects,
    ) {
        if self.checkpoints.taking != Some(index) {
            return;
        }
        match progress {
            SnapshotEvent::PartWritten => self.write_next_part(index, effects),
            SnapshotEvent::InForce(digest) => {
                self.checkpoints.replaced(index, digest);
                self.checkpoints.not_below = 0;
                self.consensus.rebased(index);
            }
            SnapshotEvent::GivenUp => {
                self.state.end_snapshot();
                self.checkpoints.taking = None;
                // The cause, such as a full disk, rarely disappears at once.
                self.checkpoints.not_below = self.checkpoints.journal_bytes + snapshot_bytes;
            }
        }
    }

    fn write_next_part(&mut self, index: Index, effects: &mut Effects) {
        let mut chunks = Vec::new();
        let mut bytes = 0;
        let work = loop {
            match self.state.snapshot_piece() {
                Piece::Chunk(chunk) => {
                    bytes += chunk.len();
                    chunks.push(chunk);
                    if bytes >= PART_BYTES {
                        break SnapshotWork::Part(chunks);
                    }
                }
                Piece::Done(keep, keep_before) => {
                    break SnapshotWork::End(chunks, keep, keep_before);
                }
                Piece::Void => {
                    effects.log(Level::Info, "snapshot aborted: too much has changed", Vec::new());
                    self.checkpoints.taking = None;
                    break SnapshotWork::Abort;
                }
            }
        };
        effects.push(Effect::Snapshot(index, work));
    }
}

#[cfg(test)]
mod tests {
    use bellwether_scheduler::store::{Facts, JobPut, JobTiming};

    use super::*;
    use crate::testing::{at, every_second, node_after, records_of};
    use crate::{Batch, Input, Node};

    /// The disk may report old outputs while a snapshot is being taken. Only the next snapshot may
    /// drop them: the current one has not determined the newest output of each job, and would drop
    /// all.
    #[test]
    fn a_snapshot_drops_no_outputs_that_became_old_after_it_began() {
        let big = |number: u32| {
            Record::JobPut(JobPut {
                name: format!("big{number}"),
                spec: vec![b'x'; 60 << 10],
                timing: JobTiming::default(),
                facts: Facts { disabled: true, per_node: true, keep: 1, ..Facts::default() },
                mark: None,
                anchor: None,
            })
        };
        let mut records = records_of(&every_second());
        records.extend((0..12).map(big));
        records.push(Record::Checkpoint { previous: None });
        let mut node: Node = node_after(records, 0);
        let mut parts = 0;
        let mut ends = Vec::new();
        while let Some(effect) = node.poll_effect() {
            let input = match effect {
                Effect::Commit(Batch { ticket, .. }) => {
                    Input::Durable(Durable { ticket, ..Durable::default() })
                }
                Effect::Snapshot(index, SnapshotWork::Part(_)) => {
                    parts += 1;
                    node.shorten_logs(Durable { outputs_old: Index(7), ..Durable::default() });
                    Input::Snapshot(index, SnapshotEvent::PartWritten)
                }
                Effect::Snapshot(_, SnapshotWork::End(_, keep, keep_before)) => {
                    ends.push((keep, keep_before));
                    continue;
                }
                _ => continue,
            };
            node.handle(input, at(0));
        }
        assert!(parts > 0, "it was made in one turn");
        assert_eq!(ends, [(Vec::new(), Index(0))]);
    }

    #[test]
    fn a_node_whose_state_differs_from_the_leaders_state_stops() {
        let mine = [1; 32];
        let other = [2; 32];
        for (made, previous, goes_on) in [
            (None, None, true),
            (None, Some((Index(3), mine)), true),
            (Some((Index(3), mine)), None, true),
            (Some((Index(3), mine)), Some((Index(3), mine)), true),
            (Some((Index(3), mine)), Some((Index(2), other)), true),
            (Some((Index(3), mine)), Some((Index(3), other)), false),
        ] {
            let mut records = records_of(&every_second());
            records.push(Record::Checkpoint { previous });
            let last = Index(records.len() as u64);
            let mut node = node_after(records, 0);
            node.replica.checkpoints.made = made;
            let mut halted = false;
            while let Some(effect) = node.poll_effect() {
                halted |= matches!(effect, Effect::Halt(_));
                if let Effect::Commit(batch) = effect {
                    let durable = Durable { ticket: batch.ticket, ..Durable::default() };
                    node.batch_durable(durable);
                    node.end_turn();
                }
            }
            assert_eq!(halted, !goes_on, "{made:?}, {previous:?}");
            assert_eq!(node.state().applied() >= last, goes_on, "{made:?}, {previous:?}");
        }
    }
}

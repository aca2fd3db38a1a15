//! Batches that become durable together, and how much of them already is.
//!
//! Promises come first, then the journal, then the runs log, with one write and one fdatasync for
//! each. A full disk may interrupt this; the next attempt continues where the last one stopped.

use bellwether_base::ident::{Index, Ticket};
use bellwether_consensus::journal::{Blocks, RawRecord, Storage, WriteError, in_groups};
use bellwether_node::{Batch, Durable};
use bellwether_scheduler::run::runs_log;

use super::datadir::Files;
use super::space::Room;

/// A group that is being written.
#[derive(Debug)]
pub(super) struct WriteGroup {
    batches: Vec<Batch>,
    /// How many promises, truncations and records of the journal, and records of the runs log are
    /// durable.
    promises: usize,
    cuts: usize,
    records: usize,
    runs: usize,
}

impl WriteGroup {
    pub(crate) fn new(batches: Vec<Batch>) -> Self {
        Self { batches, promises: 0, cuts: 0, records: 0, runs: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Writes the part of the group that is not durable yet. If the disk is full, deletes the
    /// ballast and any unfinished snapshot, and tries once more. Also returns whether a snapshot
    /// was deleted.
    ///
    /// # Errors
    /// After [`WriteError::NoSpace`] it may be called again.
    pub(super) fn write_or_make_room<S: Blocks>(
        &mut self,
        files: &mut Files<S>,
        room: &mut Room,
        has_snapshot: bool,
    ) -> (Result<(), WriteError>, bool) {
        match self.write(files) {
            Err(WriteError::NoSpace) => {}
            done => return (done, false),
        }
        let has_room = room.release(&mut files.storage) || has_snapshot;
        if has_snapshot && let Err(error) = files.journal.snapshot_abort(&mut files.storage) {
            return (Err(error), false);
        }
        let done = if has_room { self.write(files) } else { Err(WriteError::NoSpace) };
        (done, has_snapshot)
    }

    /// Writes the part of the group that is not durable yet.
    ///
    /// # Errors
    /// After [`WriteError::NoSpace`] it may be called again.
    fn write<S: Storage>(&mut self, files: &mut Files<S>) -> Result<(), WriteError> {
        let Files { storage, hard, hard_file, journal, runs } = files;
        let promises = self.batches.iter().filter_map(|batch| batch.promise);
        for promise in promises.skip(self.promises) {
            hard.promised_epoch = promise.epoch;
            hard.promised_to = promise.to;
            hard_file.store(storage, hard)?;
            self.promises += 1;
        }
        while let Some((cut, records)) = next_run(&self.batches, self.cuts, self.records) {
            if let Some(keep) = cut {
                journal.truncate_from(storage, Index(keep.0 + 1))?;
                self.cuts += 1;
            }
            for part in in_groups(&records, RawRecord::frame_bytes) {
                journal.append_group(storage, part)?;
                self.records += part.len();
            }
        }
        let encoded: Vec<(u8, Vec<u8>)> = self
            .batches
            .iter()
            .flat_map(|batch| &batch.runs)
            .skip(self.runs)
            .map(|record| (record.kind(), record.encode()))
            .collect();
        let runs_records = raw_runs(&encoded);
        for part in in_groups(&runs_records, RawRecord::frame_bytes) {
            runs.append_group(storage, part)?;
            self.runs += part.len();
        }
        Ok(())
    }

    /// The completion of each batch, in order. Call this when all batches are durable, which has
    /// taken `synced_us` microseconds.
    pub(super) fn completions<S>(
        &self,
        files: &Files<S>,
        synced_us: u64,
    ) -> impl Iterator<Item = Durable> + use<'_, S> {
        let all = Durable {
            ticket: Ticket::default(),
            journal_bytes: files.journal.bytes_since_snapshot(),
            snapshot_bytes: files.journal.snapshot_bytes(),
            runs_bytes: files.runs.bytes(),
            synced_us: 0,
            outputs_old: files.journal.outputs_old(),
        };
        let times = std::iter::once(synced_us).chain(std::iter::repeat(0));
        let batches = self.batches.iter().zip(times);
        batches.map(move |(batch, synced_us)| Durable { ticket: batch.ticket, synced_us, ..all })
    }
}

type BorrowedRecord<'a> = RawRecord<&'a [u8]>;

/// The next step for the journal after the first `cuts` truncations and the first `records` records
/// of `batches`. A step is an optional truncation and the records up to the next truncation.
/// Returns `None` when no steps are left.
fn next_run(
    batches: &[Batch],
    cuts: usize,
    records: usize,
) -> Option<(Option<Index>, Vec<BorrowedRecord<'_>>)> {
    let mut cut = None;
    let mut run = Vec::new();
    let mut cuts_seen = 0;
    let mut records_seen = 0;
    for batch in batches {
        if let Some(keep) = batch.cut {
            cuts_seen += 1;
            if cuts_seen > cuts {
                if cut.is_some() || !run.is_empty() {
                    break;
                }
                cut = Some(keep);
            }
        }
        let done = records.saturating_sub(records_seen).min(batch.records.len());
        records_seen += batch.records.len();
        run.extend(batch.records[done..].iter().map(RawRecord::borrowed));
    }
    (cut.is_some() || !run.is_empty()).then_some((cut, run))
}

/// The records of the runs log, which numbers them itself.
pub(super) fn raw_runs(encoded: &[(u8, Vec<u8>)]) -> Vec<RawRecord<&[u8]>> {
    let schema = runs_log::SCHEMA;
    let records = encoded.iter().map(|(kind, payload)| (*kind, payload.as_slice()));
    let raw = |(kind, payload)| RawRecord { kind, schema, payload, ..RawRecord::default() };
    records.map(raw).collect()
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::{Epoch, NodeId};
    use bellwether_consensus::cluster::Promise;
    use bellwether_scheduler::run::runs_log::RunsRecord;

    use super::*;
    use crate::disk::datadir;

    /// A full disk may interrupt a group after any of its records.
    #[test]
    fn a_group_that_is_written_again_continues_where_it_stopped() {
        let temp = tempfile::tempdir().unwrap();
        let mut files = datadir::open(temp.path(), datadir::Birth::Alone).unwrap().files;
        let first = files.journal.last().index.0 + 1;
        let batch = |ticket: u64| Batch {
            ticket: Ticket(ticket),
            promise: Some(Promise { epoch: Epoch(ticket), to: NodeId::new(7) }),
            cut: None,
            records: (0..2)
                .map(|number| {
                    let index = Index(first + 2 * (ticket - 1) + number);
                    RawRecord {
                        index,
                        epoch: Epoch(ticket),
                        kind: 1,
                        schema: 1,
                        payload: vec![0; 100],
                    }
                })
                .collect(),
            runs: vec![RunsRecord::Epoch(Epoch(ticket))],
        };
        let mut group = WriteGroup::new(vec![batch(1), batch(2)]);
        // The first promise and the first record were written before.
        let head = Batch { records: batch(1).records[..1].to_vec(), runs: vec![], ..batch(1) };
        WriteGroup::new(vec![head]).write(&mut files).unwrap();
        (group.promises, group.records) = (1, 1);
        for _ in 0..2 {
            group.write(&mut files).unwrap();
            assert_eq!(files.journal.last().index, Index(first + 3));
            assert_eq!(files.hard.promised_epoch, Epoch(2));
            assert_eq!((group.promises, group.records, group.runs), (2, 4, 2));
        }
        let completed: Vec<u64> =
            group.completions(&files, 7).map(|durable| durable.ticket.0).collect();
        assert_eq!(completed, [1, 2]);
        let bytes = files.runs.bytes();
        group.write(&mut files).unwrap();
        assert_eq!(files.runs.bytes(), bytes, "nothing is written twice");
    }

    /// In one group, records of one leader are truncated and replaced by those of another.
    #[test]
    fn truncations_keep_their_place_between_records_and_are_done_once() {
        let raw = |epoch: u64, index: u64| RawRecord {
            index: Index(index),
            epoch: Epoch(epoch),
            kind: 1,
            schema: 1,
            payload: vec![epoch as u8],
        };
        for stopped_after in 0..6 {
            let temp = tempfile::tempdir().unwrap();
            let mut files = datadir::open(temp.path(), datadir::Birth::Alone).unwrap().files;
            let base = files.journal.last().index.0;
            let cut = |keep: u64| Some(Index(base + keep));
            let batches = vec![
                Batch { records: (1..4).map(|at| raw(1, base + at)).collect(), ..Batch::default() },
                Batch { cut: cut(2), ..Batch::default() },
                Batch { records: vec![raw(2, base + 3), raw(2, base + 4)], ..Batch::default() },
                Batch { cut: cut(1), records: vec![raw(3, base + 2)], ..Batch::default() },
            ];
            let mut head = WriteGroup::new(batches[..stopped_after.min(4)].to_vec());
            head.write(&mut files).unwrap();
            let mut group = WriteGroup::new(batches);
            (group.cuts, group.records) = (head.cuts, head.records);
            group.write(&mut files).unwrap();
            group.write(&mut files).unwrap();
            let mut found = Vec::new();
            let Files { storage, journal, .. } = &files;
            let mut visit = |record: RawRecord<&[u8]>| found.push((record.epoch.0, record.index.0));
            assert!(journal.read(storage, Index(base + 1), 1 << 20, &mut visit).unwrap());
            assert_eq!(found, [(1, base + 1), (3, base + 2)], "{stopped_after}");
        }
    }
}

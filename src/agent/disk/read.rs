//! The reads of the disk thread: the output of runs, records for followers that lag behind, and
//! parts of the snapshot for followers that lag further behind. All of this data is durable, so the
//! thread can read it even while the disk is full.

use log::warn;

use bellwether_base::exec::order::OrphanEnd;
use bellwether_base::exec::output::{OutputPart, OutputQuestion};
use bellwether_base::ident::{Index, NodeId, RunId, StreamId};
use bellwether_consensus::cluster::APPEND_MAX_BYTES;
use bellwether_consensus::journal::{Journal, OpenError, RawRecord, SnapshotReader};
use bellwether_node::{CHUNK_BYTES, PART_BYTES, SnapshotPart};
use bellwether_scheduler::store::output_in;
use bellwether_sys::process::ProcessEnd;

use super::storage::FileStorage;
use crate::processes::spool;

/// A request to read durable data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Read {
    /// The output of runs that these records hold.
    Outputs(StreamId, Vec<Index>),
    /// Records from this index on.
    Records(Index),
    /// A part of the snapshot at that index, for that node.
    Snapshot(NodeId, Index, u64),
    /// A part of the output of a run, for that node.
    Spool(NodeId, OutputQuestion),
    /// The end of the output of a run whose process has ended without a launcher.
    OrphanEnd(RunId, ProcessEnd),
}

/// The output that each of the `records` holds. Unreadable output is logged and treated as missing;
/// nothing depends on it.
pub(super) fn outputs(
    storage: &mut FileStorage,
    journal: &mut Journal,
    records: &[Index],
) -> Vec<(Index, Option<Vec<u8>>)> {
    let mut output = |index| {
        journal.output(storage, index, &output_of).unwrap_or_else(|error| {
            warn!(why:% = error; "the output of a run cannot be read");
            None
        })
    };
    records.iter().map(|&index| (index, output(index))).collect()
}

/// The output in a record, if it has some.
pub(super) fn output_of<'a>(record: &RawRecord<&'a [u8]>) -> Option<&'a [u8]> {
    output_in(record.kind, record.schema, record.payload)
}

/// The part of an output that `question` asks for. Unreadable output is logged and treated as
/// missing.
pub(crate) fn spool(storage: &FileStorage, question: &OutputQuestion) -> OutputPart {
    let OutputQuestion { run, offset, wants_ranges, .. } = *question;
    spool::read_output(storage.top(), run, offset, wants_ranges).unwrap_or_else(|error| {
        warn!(run:%, why:% = error; "the output of a run cannot be read");
        let wanted = offset;
        let has_ranges = wants_ranges;
        OutputPart { wanted, start: offset, has_ranges, ..OutputPart::default() }
    })
}

/// The end of a process that had no launcher any more. Unreadable output is logged and treated as
/// missing.
pub(super) fn orphan_end(storage: &FileStorage, run: RunId, end: ProcessEnd) -> OrphanEnd {
    let output = spool::read_output_end(storage.top(), run).unwrap_or_else(|error| {
        warn!(run:%, why:% = error; "the output of a run cannot be read");
        spool::OutputEnd::default()
    });
    OrphanEnd { status: end.into(), output_bytes: output.total_bytes, tail: output.tail }
}

/// The records from the index `from` on, as many as fit in one message. The node requests
/// unreadable records again.
pub(super) fn records(storage: &FileStorage, journal: &Journal, from: Index) -> Vec<RawRecord> {
    let mut records = Vec::new();
    let mut keep = |record: RawRecord<&[u8]>| {
        let RawRecord { index, epoch, kind, schema, payload } = record;
        records.push(RawRecord { index, epoch, kind, schema, payload: payload.to_vec() });
    };
    if let Err(error) = journal.read(storage, from, APPEND_MAX_BYTES, &mut keep) {
        warn!(why:% = error; "the journal cannot be read");
    }
    records
}

/// Reads the snapshot in parts, one after the other.
#[derive(Debug, Default)]
pub(super) struct SnapshotParts {
    /// A reader at the end of the part that was read last.
    next: Option<PartReader>,
}

/// A reader of the snapshot, and the number of the part that it reads next.
#[derive(Debug)]
struct PartReader {
    number: u64,
    reader: SnapshotReader,
}

impl SnapshotParts {
    /// Part number `part` of the snapshot at `index`. If the current snapshot has another index,
    /// returns its first part instead. Returns `None` if the part does not exist or cannot be read.
    pub(crate) fn read(
        &mut self,
        storage: &FileStorage,
        journal: &Journal,
        index: Index,
        part: u64,
    ) -> Option<SnapshotPart> {
        self.try_read(storage, journal, index, part).unwrap_or_else(|error| {
            warn!(why:% = error; "the snapshot cannot be read");
            None
        })
    }

    fn try_read(
        &mut self,
        storage: &FileStorage,
        journal: &Journal,
        index: Index,
        part: u64,
    ) -> Result<Option<SnapshotPart>, OpenError> {
        let (Some(meta), Some(digest)) = (journal.snapshot(), journal.snapshot_digest()) else {
            return Ok(None);
        };
        let wanted = if meta.position.index == index { part } else { 0 };
        let is_next = |next: &PartReader| next.number == wanted && next.reader.meta() == meta;
        let PartReader { mut number, mut reader } = match self.next.take().filter(is_next) {
            Some(next) => next,
            None => match journal.snapshot_reader(storage)? {
                Some(reader) => PartReader { number: 0, reader },
                None => return Ok(None),
            },
        };
        // If the reader is not at the requested part, read the earlier parts again.
        loop {
            let mut chunks = Vec::new();
            let mut bytes = 0;
            let mut is_last = false;
            while bytes < PART_BYTES {
                let Some(chunk) = reader.next_chunk(storage)? else {
                    is_last = true;
                    break;
                };
                bytes += CHUNK_BYTES + chunk.len();
                chunks.push(chunk.to_vec());
            }
            let is_wanted = number == wanted;
            number += 1;
            if is_wanted {
                self.next = if is_last { None } else { Some(PartReader { number, reader }) };
                let position = meta.position;
                return Ok(Some(SnapshotPart {
                    position,
                    digest,
                    number: wanted,
                    chunks,
                    is_last,
                }));
            }
            if is_last {
                return Ok(None);
            }
        }
    }
}

//! The byte format of a record. A log file (a segment or the runs log) consists of a 64-byte
//! header, see [`super::header`], followed by records without gaps. Each record is a 44-byte
//! header and its payload. Integers are little-endian.
//!
//! | at | bytes | field |
//! |---:|------:|-------|
//! |  0 | 4 | header crc: CRC-32 of bytes 4–43 |
//! |  4 | 4 | length of the payload, at most [`PAYLOAD_MAX_BYTES`] |
//! |  8 | 4 | payload crc: CRC-32 of the payload |
//! | 12 | 4 | chain: see below |
//! | 16 | 8 | index: that of the previous record plus one |
//! | 24 | 8 | epoch: at least that of the previous record |
//! | 32 | 8 | group: the index of the first record that the same sync made durable |
//! | 40 | 1 | kind: the journal does not interpret it |
//! | 41 | 1 | flags: 1 = last record of its group; the other bits are 0 |
//! | 42 | 2 | schema: version of the payload's layout |
//! | 44 | length | payload |
//!
//! The chain is a CRC-32 over the index, epoch, kind, schema, length and payload crc of all records
//! so far (0 before the first record). It leaves out group and flags, because each replica groups
//! records as its disk allows. The chain is therefore the same on all replicas. A group is what one
//! sync made durable: either all of its records count or none, with one exception in
//! [`super::runs_log`]. CRC-32 detects accidents, not attacks. The format is modelled on leveldb's
//! `log_format.md`.

use bellwether_base::codec::{Codec, fields};
use bellwether_base::ident::{Epoch, Index};
use crc32fast::Hasher;

/// Maximum length of a payload, in bytes: the room that a frame between nodes has besides the
/// metadata. Real records are far smaller.
pub const PAYLOAD_MAX_BYTES: usize = 1024 * 1024 - 4096;
/// Maximum length of a group including the headers, in bytes. It also limits every buffer here.
pub(crate) const GROUP_MAX_BYTES: usize = 2 * 1024 * 1024;
/// Highest valid index. Real indexes are far lower, and the limit keeps sums in range.
pub const INDEX_MAX: u64 = 1 << 62;
/// Length of the header of a record, in bytes.
pub(crate) const RECORD_HEADER_BYTES: usize = 44;

/// An encoded record. Its payload is borrowed, or a `Vec<u8>`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RawRecord<P = Vec<u8>> {
    /// The index of the record.
    pub index: Index,
    /// The epoch of the leader that wrote the record.
    pub epoch: Epoch,
    /// The kind of the record, which the journal does not interpret.
    pub kind: u8,
    /// The version of the payload's layout.
    pub schema: u16,
    /// The payload, at most [`PAYLOAD_MAX_BYTES`] long.
    pub payload: P,
}

impl RawRecord {
    /// The same record with a borrowed payload.
    pub fn borrowed(&self) -> RawRecord<&[u8]> {
        let Self { index, epoch, kind, schema, ref payload } = *self;
        RawRecord { index, epoch, kind, schema, payload }
    }
}

impl RawRecord<&[u8]> {
    /// Length of the record in a file, including its header, in bytes.
    pub fn frame_bytes(&self) -> usize {
        RECORD_HEADER_BYTES + self.payload.len()
    }
}

/// A position after a record, which the next record must continue. All fields are 0 before the
/// first record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LogPosition {
    /// Index of the last record before this position.
    pub index: Index,
    /// Epoch of that record.
    pub epoch: Epoch,
    /// Chain crc of that record.
    pub chain: u32,
}

impl LogPosition {
    /// The index of the next record.
    pub fn next(&self) -> Index {
        Index(self.index.0.saturating_add(1))
    }
}

/// The header of a record without its crc.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordHeader {
    length: u32,
    pub(crate) payload_crc: u32,
    pub(crate) chain: u32,
    pub(crate) index: Index,
    pub(crate) epoch: Epoch,
    pub(crate) group: Index,
    pub(crate) kind: u8,
    pub(crate) last: bool,
    pub(crate) schema: u16,
}

fields!(RecordHeader { length, payload_crc, chain, index, epoch, group, kind, last, schema });

impl RecordHeader {
    /// The header of `record`, which follows `before`. Its group starts at the index `group`.
    fn of(record: &RawRecord<&[u8]>, before: LogPosition, group: Index, last: bool) -> Self {
        let &RawRecord { index, epoch, kind, schema, payload } = record;
        let length = payload.len() as u32;
        let payload_crc = crc32fast::hash(payload);
        let chain = 0;
        let mut header =
            Self { length, payload_crc, chain, index, epoch, group, kind, last, schema };
        header.chain = header.chain_after(before.chain);
        header
    }

    /// Decodes the header at the start of `bytes`; `None` unless it is complete and valid.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let (crc, body) = bytes.get(..RECORD_HEADER_BYTES)?.split_first_chunk()?;
        if u32::from_le_bytes(*crc) != crc32fast::hash(body) {
            return None;
        }
        let is_valid = |header: &Self| {
            header.payload_bytes() <= PAYLOAD_MAX_BYTES
                && (Index(1)..=header.index).contains(&header.group)
                && header.index.0 <= INDEX_MAX
        };
        Self::from_bytes(body).ok().filter(is_valid)
    }

    /// The chain crc of this record, if the previous record has the chain crc `chain`.
    pub(crate) fn chain_after(&self, chain: u32) -> u32 {
        let mut hasher = Hasher::new_with_initial(chain);
        hasher.update(&self.index.0.to_le_bytes());
        hasher.update(&self.epoch.0.to_le_bytes());
        hasher.update(&[self.kind]);
        hasher.update(&self.schema.to_le_bytes());
        hasher.update(&self.length.to_le_bytes());
        hasher.update(&self.payload_crc.to_le_bytes());
        hasher.finalize()
    }

    /// The position after this record.
    pub(crate) fn position(&self) -> LogPosition {
        LogPosition { index: self.index, epoch: self.epoch, chain: self.chain }
    }

    /// Length of the payload, in bytes.
    pub(crate) fn payload_bytes(&self) -> usize {
        self.length as usize
    }

    /// Length of header and payload, in bytes.
    pub(crate) fn frame_bytes(&self) -> usize {
        RECORD_HEADER_BYTES + self.payload_bytes()
    }

    /// The record with this header and `payload`.
    pub(crate) fn record<'a>(&self, payload: &'a [u8]) -> RawRecord<&'a [u8]> {
        let Self { index, epoch, kind, schema, .. } = *self;
        RawRecord { index, epoch, kind, schema, payload }
    }
}

/// Encodes `records` as one group that follows `before`.
///
/// # Panics
/// When the group is empty, exceeds a limit, or does not continue `before`. Such a mistake of the
/// caller must not reach the disk.
pub(crate) fn encode_group(before: LogPosition, records: &[RawRecord<&[u8]>]) -> Vec<u8> {
    encode_part(before.next(), before, records, GroupPart::Last)
}

/// Whether some records complete their group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum GroupPart {
    /// The next write continues the group.
    Open,
    Last,
}

/// Encodes `records`, which follow `before`, as a part of the group that begins at `group`.
///
/// # Panics
/// As [`encode_group`].
pub(crate) fn encode_part(
    group: Index,
    before: LogPosition,
    records: &[RawRecord<&[u8]>],
    part: GroupPart,
) -> Vec<u8> {
    let bytes: usize = records.iter().map(RawRecord::frame_bytes).sum();
    assert!(!records.is_empty(), "a group holds a record");
    assert!(bytes <= GROUP_MAX_BYTES, "a group of {bytes} bytes is over the limit");
    let mut out = Vec::with_capacity(bytes);
    let mut position = before;
    for (at, record) in records.iter().enumerate() {
        let length = record.payload.len();
        assert!(length <= PAYLOAD_MAX_BYTES, "a payload of {length} bytes is over the limit");
        let index = record.index;
        let epoch = record.epoch;
        assert!(index.0 == position.index.0 + 1, "{index:?} must follow {position:?}");
        assert!(epoch >= position.epoch, "{epoch:?} must not follow {position:?}");
        let is_last = part == GroupPart::Last && at + 1 == records.len();
        let header = RecordHeader::of(record, position, group, is_last);
        let body = header.to_bytes();
        out.extend_from_slice(&crc32fast::hash(&body).to_le_bytes());
        out.extend_from_slice(&body);
        out.extend_from_slice(record.payload);
        position = header.position();
    }
    out
}

/// The records of a verified group, with their headers.
pub(crate) fn frames(mut group: &[u8]) -> impl Iterator<Item = (RecordHeader, &[u8])> {
    std::iter::from_fn(move || {
        let header = RecordHeader::read(group)?;
        let (frame, rest) = group.split_at_checked(header.frame_bytes())?;
        group = rest;
        Some((header, frame.get(RECORD_HEADER_BYTES..)?))
    })
}

/// Splits `records` into parts that can each be written as one group: at most half of
/// [`GROUP_MAX_BYTES`], or a single record. `bytes` returns the length of a record in a file.
pub fn in_groups<T>(records: &[T], bytes: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let mut parts = Vec::new();
    let mut from = 0;
    let mut sum = 0;
    for (at, record) in records.iter().enumerate() {
        let size = bytes(record);
        if at > from && sum + size > GROUP_MAX_BYTES / 2 {
            parts.push(&records[from..at]);
            from = at;
            sum = 0;
        }
        sum += size;
    }
    if from < records.len() {
        parts.push(&records[from..]);
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(index: u64, epoch: u64, payload: &[u8]) -> RawRecord<&[u8]> {
        RawRecord { index: Index(index), epoch: Epoch(epoch), kind: 9, schema: 3, payload }
    }

    fn encoded(records: &[RawRecord<&[u8]>]) -> (Vec<u8>, LogPosition) {
        let out = encode_group(LogPosition::default(), records);
        let (last, _) = frames(&out).last().unwrap();
        (out, last.position())
    }

    #[test]
    fn a_group_survives_encoding_and_decoding() {
        let records = [record(1, 1, b"one"), record(2, 1, b""), record(3, 5, b"three")];
        let (bytes, position) = encoded(&records);
        let read: Vec<RawRecord<&[u8]>> = frames(&bytes).map(|(h, p)| h.record(p)).collect();
        assert_eq!(read, records);
        let ends: Vec<(Index, bool)> = frames(&bytes).map(|(h, _)| (h.group, h.last)).collect();
        assert_eq!(ends, [(Index(1), false), (Index(1), false), (Index(1), true)]);
        assert_eq!((position.index, position.epoch), (Index(3), Epoch(5)));
    }

    #[test]
    fn the_layout_never_changes() {
        let (bytes, position) = encoded(&[record(1, 2, b"hi")]);
        assert_eq!(bytes.len(), RECORD_HEADER_BYTES + 2);
        assert_eq!(bytes[4..8], [2, 0, 0, 0]);
        assert_eq!(bytes[16..44], {
            let mut rest = [0; 28];
            (rest[0], rest[8], rest[16], rest[24], rest[25], rest[26]) = (1, 2, 1, 9, 1, 3);
            rest
        });
        assert_eq!(crc32fast::hash(&bytes[4..44]).to_le_bytes(), bytes[..4]);
        assert_eq!(position.chain.to_le_bytes(), bytes[12..16]);
    }

    #[test]
    fn the_chain_does_not_depend_on_the_grouping() {
        let one = record(1, 1, b"a");
        let two = record(2, 1, b"b");
        let (_, together) = encoded(&[one, two]);
        let (_, first) = encoded(&[one]);
        let second = encode_group(first, &[two]);
        assert_eq!(frames(&second).last().unwrap().0.position(), together);
        let (_, other) = encoded(&[one, record(2, 1, b"c")]);
        assert_ne!(other.chain, together.chain);
    }

    #[test]
    fn a_header_with_any_bit_flipped_or_a_byte_missing_is_refused() {
        let (bytes, _) = encoded(&[record(1, 1, b"")]);
        for bit in 0..RECORD_HEADER_BYTES * 8 {
            let mut bad = bytes.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(RecordHeader::read(&bad).is_none(), "bit {bit}");
        }
        assert!(RecordHeader::read(&bytes[..RECORD_HEADER_BYTES - 1]).is_none());
        assert!(RecordHeader::read(&[0; RECORD_HEADER_BYTES]).is_none());
    }

    #[test]
    fn values_out_of_range_are_refused_despite_a_valid_crc() {
        let (bytes, _) = encoded(&[record(1, 1, b"")]);
        for (at, value) in [(5, 0xff), (41, 2), (32, 0), (32, 2)] {
            let mut bad = bytes.clone();
            bad[at] = value;
            let crc = crc32fast::hash(&bad[4..]);
            bad[..4].copy_from_slice(&crc.to_le_bytes());
            let refused = RecordHeader::read(&bad).is_none();
            assert_eq!(refused, (at, value) != (5, 0xff), "byte {at} = {value}");
        }
        let mut long = bytes.clone();
        long[4..8].copy_from_slice(&(PAYLOAD_MAX_BYTES as u32 + 1).to_le_bytes());
        let crc = crc32fast::hash(&long[4..]);
        long[..4].copy_from_slice(&crc.to_le_bytes());
        assert!(RecordHeader::read(&long).is_none());
    }

    #[test]
    fn encoding_an_invalid_group_panics() {
        let long = vec![0; PAYLOAD_MAX_BYTES + 1];
        let half = vec![0; PAYLOAD_MAX_BYTES];
        for (what, records) in [
            ("nothing", vec![]),
            ("too long a payload", vec![record(1, 1, &long)]),
            (
                "too large a group",
                vec![record(1, 1, &half), record(2, 1, &half), record(3, 1, &half)],
            ),
            ("a gap", vec![record(1, 1, b""), record(3, 1, b"")]),
            ("a lower epoch", vec![record(1, 2, b""), record(2, 1, b"")]),
        ] {
            assert!(std::panic::catch_unwind(|| encoded(&records)).is_err(), "{what}");
        }
        encoded(&[record(1, 1, &half)]);
    }

    #[test]
    fn splitting_into_groups_keeps_order_and_limits() {
        let half = GROUP_MAX_BYTES / 2;
        for (sizes, counts) in [
            (vec![], vec![]),
            (vec![1], vec![1]),
            (vec![half, 1], vec![1, 1]),
            (vec![half - 1, 1, 1], vec![2, 1]),
            (vec![half + 5, 1], vec![1, 1]),
            (vec![1, half + 5, 1], vec![1, 1, 1]),
        ] {
            let found = in_groups(&sizes, |&size| size);
            assert_eq!(found.iter().map(|part| part.len()).collect::<Vec<_>>(), counts);
            assert_eq!(found.concat(), sizes);
        }
    }
}

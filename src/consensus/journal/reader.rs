//! Reads a log file group by group and verifies every byte.
//!
//! The reader keeps a part of one file in memory, at most one group and the read-ahead, and never
//! changes the file.

use super::error::{Damage, OpenError};
use super::frame::{GROUP_MAX_BYTES, LogPosition, RECORD_HEADER_BYTES, RecordHeader, frames};
use super::padding::{BLOCK_BYTES, is_padding};
use super::storage::{Storage, Stored};
use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::Index;
use std::ops::Range;

const READ_AHEAD_BYTES: usize = 256 * 1024;

/// Reads the groups of a log file.
pub(crate) struct GroupReader<'s> {
    window: FileWindow<'s>,
    /// The place of the current group in the file.
    group: Range<u64>,
    /// The position after the current group, if it is known.
    position: Option<LogPosition>,
    /// Whether an interrupted write can look like the damage that [`Self::next`] has found. A
    /// record in the wrong place whose checksums are correct can't come from an interrupted write.
    pub(crate) is_cut_short: bool,
}

impl<'s> GroupReader<'s> {
    /// Creates a reader for the first `length` bytes of `file`. It starts at `offset`, the start of
    /// a group. With a `position`, the first record must continue it. Without one, any index, epoch
    /// and chain are accepted.
    pub(crate) fn new(
        storage: &'s dyn Storage,
        file: &'s str,
        length: u64,
        offset: u64,
        position: Option<LogPosition>,
    ) -> Self {
        let window = FileWindow { storage, file, length, start: 0, bytes: Vec::new() };
        GroupReader { window, group: offset..offset, position, is_cut_short: false }
    }

    /// The offset of the next group.
    pub(crate) fn offset(&self) -> u64 {
        self.group.end
    }

    /// Goes to the next group and verifies it. Returns false at the end of the records.
    ///
    /// # Errors
    /// [`OpenError::Damaged`] with the first invalid place, or [`OpenError::Storage`].
    pub(crate) fn next(&mut self) -> Result<bool, OpenError> {
        let start = self.group.end;
        let mut at = start;
        let mut position = self.position;
        let mut first = None;
        loop {
            let Some(header) = self.record_at(at, position, first)? else {
                return match first {
                    None => Ok(false),
                    Some(_) => Err(self.damage(at, "the file ends inside a group", true)),
                };
            };
            at += header.frame_bytes() as u64;
            if at - start > GROUP_MAX_BYTES as u64 {
                return Err(self.damage(start, "a group exceeds the maximum length", false));
            }
            position = Some(header.position());
            first = Some(header.group);
            if header.last {
                self.group = start..at;
                self.position = position;
                return Ok(true);
            }
        }
    }

    /// The records of the current group, with their headers.
    pub(crate) fn frames(&mut self) -> Stored<impl Iterator<Item = (RecordHeader, &[u8])>> {
        let Range { start, end } = self.group;
        self.window.at(start, (end - start) as usize).map(frames)
    }

    /// Verifies the record at the offset `at`, which continues `position` and is in the group with
    /// the index `group`, as far as they are known. Returns `None` if only padding is left.
    fn record_at(
        &mut self,
        at: u64,
        position: Option<LogPosition>,
        group: Option<Index>,
    ) -> Result<Option<RecordHeader>, OpenError> {
        let bytes = self.window.at(at, RECORD_HEADER_BYTES)?;
        let Some(header) = RecordHeader::read(bytes) else {
            let rest = self.window.at(at, BLOCK_BYTES as usize)?;
            let is_torn = is_injected(InjectedFault::PaddingIsTorn) && !rest.is_empty();
            if is_padding(at, rest) && !is_torn {
                return Ok(None);
            }
            return Err(self.damage(at, "a record's header is not whole", true));
        };
        let payload_at = at + RECORD_HEADER_BYTES as u64;
        let payload = self.window.at(payload_at, header.payload_bytes())?;
        let is_whole = payload.len() == header.payload_bytes();
        if !is_whole || crc32fast::hash(payload) != header.payload_crc {
            return Err(self.damage(at, "a record's payload is not whole", true));
        }
        let before = position.unwrap_or(LogPosition {
            index: Index(header.index.0 - 1),
            epoch: header.epoch,
            chain: 0,
        });
        let what = if header.group != group.unwrap_or(header.index) {
            "a record does not belong to the group around it"
        } else if header.index != before.next() {
            "a record does not have the next index"
        } else if header.epoch < before.epoch {
            "a record has a lower epoch than the previous one"
        } else if position.is_some() && header.chain != header.chain_after(before.chain) {
            "a record does not continue the chain"
        } else {
            return Ok(Some(header));
        };
        Err(self.damage(at, what, false))
    }

    fn damage(&mut self, offset: u64, what: &'static str, is_cut_short: bool) -> OpenError {
        self.is_cut_short = is_cut_short;
        Damage { file: self.window.file.to_owned(), offset, what }.into()
    }
}

/// A part of a file that is held in memory.
struct FileWindow<'s> {
    storage: &'s dyn Storage,
    file: &'s str,
    length: u64,
    start: u64,
    bytes: Vec<u8>,
}

impl FileWindow<'_> {
    /// Returns `count` bytes from `offset` on; fewer at the end of the file.
    fn at(&mut self, offset: u64, count: usize) -> Stored<&[u8]> {
        let count = self.length.saturating_sub(offset).min(count as u64) as usize;
        let end = offset + count as u64;
        if offset < self.start || end > self.start + self.bytes.len() as u64 {
            let rest = self.length.saturating_sub(offset);
            let wanted = rest.min(count.max(READ_AHEAD_BYTES) as u64) as usize;
            self.bytes.resize(wanted, 0);
            self.start = offset;
            let read = self.storage.read_at(self.file, offset, &mut self.bytes)?;
            self.bytes.truncate(read);
        }
        let from = (offset - self.start) as usize;
        let to = (from + count).min(self.bytes.len());
        Ok(self.bytes.get(from..to).unwrap_or_default())
    }
}

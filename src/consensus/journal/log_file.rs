//! A log file: a segment of the journal, or the runs log. It consists of a [`super::header`], of
//! the records in [`super::frame`], without gaps, and perhaps of [`super::padding`].
//!
//! The first invalid place of a log file is either a *tear* or damage. It is a tear of the last
//! group if it looks like an interrupted write, and nothing after it was written later. Such a
//! group was never acknowledged. Everything else is damage. The distinction follows Alagappan et
//! al., "Protocol-aware recovery for consensus-based storage" (FAST 2018).
//!
//! A failed sync is never repeated: the kernel reports the error only once and then treats the lost
//! pages as clean. Writing can only continue after a full disk.

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{Epoch, Index};

use super::error::{Damage, OpenError, Poison, WriteError};
use super::frame::{
    GROUP_MAX_BYTES, GroupPart, LogPosition, RECORD_HEADER_BYTES, RawRecord, RecordHeader,
    encode_group, encode_part, frames, in_groups,
};
use super::header::{DirectoryOwner, FILE_HEADER_BYTES, FileHeader, Magic, seal};
use super::padding::{is_padding, padded_length, write_padded};
use super::reader::GroupReader;
use super::storage::{Storage, StorageError, Stored, copy, remove_if_there, replace, rewrite};

/// The temporary name of a file with the bytes of a torn group.
pub(crate) const TORN_BESIDE: &str = "torn.tmp";

/// Distance between two marks, in bytes. A read at an index skips at most this and one group.
const MARK_BYTES: u64 = 64 * 1024;
const GROUP_RECORDS_MAX: u64 = (GROUP_MAX_BYTES / RECORD_HEADER_BYTES) as u64;

/// The type of a log file.
#[derive(Debug)]
pub(crate) struct LogType {
    pub(crate) magic: Magic,
    /// The temporary name of a new file.
    pub(crate) beside: &'static str,
}

/// Receives the offset, the header and the payload of each record. An error ends the reading.
type RecordVisit<'v> = dyn FnMut(u64, &RecordHeader, &[u8]) -> Result<(), OpenError> + 'v;

/// What is kept in memory about a log file.
#[derive(Debug)]
pub(crate) struct LogFile {
    log_type: &'static LogType,
    pub(crate) name: String,
    /// The position that the first record continues.
    pub(crate) before: LogPosition,
    /// The position after the last record.
    pub(crate) end: LogPosition,
    /// The length of the complete groups, in bytes. Only an open group, padding and the remains of
    /// a failed write can follow them.
    pub(crate) length: u64,
    /// The epoch of the first record.
    first_epoch: Epoch,
    /// Index and offset of some groups, in order. The first group is always included.
    marks: Vec<(Index, u64)>,
    open: OpenGroup,
    /// The bytes of a torn group after the valid part.
    torn: Vec<u8>,
}

/// The first records of a group, which were written without a sync. They belong to the group of the
/// next sync, so that a power failure can still tear only the last group.
#[derive(Debug, Default)]
struct OpenGroup {
    bytes: Vec<u8>,
    /// How many of the bytes the file has. A full disk may have taken them back.
    written: usize,
    /// How many of those a repair has made durable.
    synced: usize,
    /// The position after the last record.
    end: Option<LogPosition>,
}

/// A group that was cut off because its write had been interrupted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Torn {
    /// The index that the first record of the group had or would have had.
    pub index: Index,
    /// The file that the group was in.
    pub file: String,
    /// The offset of the group in that file, in bytes.
    pub offset: u64,
    /// The length of the incomplete group, in bytes.
    pub bytes: u64,
    /// The file that contains these bytes.
    pub kept_as: String,
}

/// The result of checking one file.
#[derive(Debug)]
pub struct FileSummary {
    /// The name of the file.
    pub file: String,
    /// The length of the file, in bytes.
    pub bytes: u64,
    /// The number of valid records, or of chunks in a snapshot.
    pub records: u64,
    /// The first and the last record that the file contains or, for a snapshot, includes.
    pub indexes: Option<(Index, Index)>,
    /// The epochs of those two records.
    pub epochs: Option<(Epoch, Epoch)>,
    /// The offset of a group whose write was interrupted, in bytes.
    pub torn: Option<u64>,
    /// Why the file is invalid.
    pub wrong: Option<OpenError>,
}

impl FileSummary {
    /// A file of which only the length is known.
    pub(crate) fn new(storage: &dyn Storage, file: &str) -> Self {
        let bytes = storage.length(file).unwrap_or(0);
        let file = file.to_owned();
        Self { file, bytes, records: 0, indexes: None, epochs: None, torn: None, wrong: None }
    }
}

impl LogFile {
    /// A log file whose records are not read yet. The first one continues `before`.
    pub(crate) fn new(log_type: &'static LogType, name: String, before: LogPosition) -> Self {
        Self {
            log_type,
            name,
            before,
            end: before,
            length: FILE_HEADER_BYTES as u64,
            first_epoch: before.epoch,
            marks: Vec::new(),
            open: OpenGroup::default(),
            torn: Vec::new(),
        }
    }

    /// Reads the header of a log file.
    ///
    /// # Errors
    /// Those of [`FileHeader::read`].
    pub(crate) fn open(
        storage: &dyn Storage,
        log_type: &'static LogType,
        name: String,
        owner: DirectoryOwner,
    ) -> Result<Self, OpenError> {
        let header = FileHeader::read(storage, &name, log_type.magic, Some(owner))?;
        Ok(Self::new(log_type, name, header.before_log()))
    }

    /// Durably creates the file with `records`, or replaces it. The first record continues
    /// `before`.
    pub(crate) fn create(
        mut self,
        storage: &mut dyn Storage,
        owner: DirectoryOwner,
        records: &[RawRecord<&[u8]>],
    ) -> Stored<Self> {
        let beside = self.log_type.beside;
        let name = self.name.clone();
        let header = seal(self.log_type.magic, &FileHeader::of_log(owner, self.before));
        replace(storage, beside, &name, &mut |storage| {
            storage.append(beside, &header)?;
            for records in in_groups(records, RawRecord::frame_bytes) {
                let group = encode_group(self.end, records);
                storage.append(beside, &group)?;
                self.add_group(&group);
            }
            Ok(())
        })?;
        Ok(self)
    }

    /// Appends `records` with one write. If they are the last part of their group, makes that
    /// durable with one sync.
    ///
    /// # Errors
    /// A [`WriteError`]; then none of the records was appended.
    ///
    /// # Panics
    /// As [`encode_group`].
    pub(crate) fn append(
        &mut self,
        storage: &mut dyn Storage,
        poison: &mut Poison,
        records: &[RawRecord<&[u8]>],
        part: GroupPart,
    ) -> Result<(), WriteError> {
        poison.check()?;
        let encoded = encode_part(self.end.next(), self.position(), records, part);
        let unwritten = [&self.open.bytes[self.open.written..], &encoded].concat();
        if let Err(error) = write_padded(storage, &self.name, self.written_bytes(), unwritten) {
            return Err(self.take_back(storage, poison, error));
        }
        if part == GroupPart::Open {
            self.extend_open_group(&encoded);
            return Ok(());
        }
        if let Err(error) = storage.sync_data(&self.name) {
            // The failed sync may have lost the earlier writes of the group, too.
            self.open.written = self.open.synced;
            return Err(self.take_back(storage, poison, error));
        }
        let open = std::mem::take(&mut self.open);
        self.add_group(&open.bytes);
        self.add_group(&encoded);
        Ok(())
    }

    /// Removes the remains of a write that has found the disk full.
    fn take_back(
        &self,
        storage: &mut dyn Storage,
        poison: &mut Poison,
        error: StorageError,
    ) -> WriteError {
        if error != StorageError::NoSpace {
            return poison.fail(error);
        }
        // Sync the cut before anything is appended, because a crash must not mix sectors of this
        // write with those of the next one.
        match self.trim(storage) {
            Ok(()) => WriteError::NoSpace,
            Err(error) => poison.fail(error),
        }
    }

    /// Durably removes all that follows the records, and gives back the space beyond them.
    pub(crate) fn trim(&self, storage: &mut dyn Storage) -> Stored<()> {
        storage.truncate(&self.name, self.written_bytes())?;
        storage.sync_data(&self.name)
    }

    /// The offset at which the next write begins.
    fn written_bytes(&self) -> u64 {
        self.length + self.open.written as u64
    }

    /// The position after the last record, even if its group is open.
    pub(crate) fn position(&self) -> LogPosition {
        self.open.end.unwrap_or(self.end)
    }

    /// The length of the open group, in bytes.
    pub(crate) fn open_bytes(&self) -> usize {
        self.open.bytes.len()
    }

    fn extend_open_group(&mut self, records: &[u8]) {
        self.open.bytes.extend_from_slice(records);
        self.open.written = self.open.bytes.len();
        self.open.end = frames(records).last().map(|(header, _)| header.position());
    }

    /// Takes the whole records of `kind` with which a torn group begins for an open group, and
    /// passes them to `visit`.
    ///
    /// # Errors
    /// That of `visit`.
    pub(crate) fn read_open_group(
        &mut self,
        kind: u8,
        visit: &mut RecordVisit<'_>,
    ) -> Result<(), OpenError> {
        let torn = std::mem::take(&mut self.torn);
        for (header, payload) in frames(&torn) {
            // The reader has verified all records before the first one that is not whole.
            if header.kind != kind || crc32fast::hash(payload) != header.payload_crc {
                break;
            }
            let offset = self.open_bytes();
            visit(self.length + offset as u64, &header, payload)?;
            self.extend_open_group(&torn[offset..offset + header.frame_bytes()]);
        }
        let rest = &torn[self.open_bytes()..];
        let is_end = is_padding(self.valid_bytes(), rest);
        if !is_end || is_injected(InjectedFault::PaddingTearsOpenGroup) {
            self.torn = rest.to_vec();
        }
        Ok(())
    }

    /// Verifies the file and passes its records to `visit`, with their offsets. Stops at the first
    /// error. The records before it count as read. If `may_be_torn`, a torn group is no error.
    ///
    /// # Errors
    /// An [`OpenError`], or that of `visit`.
    pub(crate) fn read(
        &mut self,
        storage: &dyn Storage,
        may_be_torn: bool,
        visit: &mut RecordVisit<'_>,
    ) -> Result<(), OpenError> {
        let name = self.name.clone();
        let length = storage.length(&self.name)?;
        let mut reader = GroupReader::new(storage, &name, length, self.length, Some(self.end));
        loop {
            match reader.next() {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(OpenError::Damaged(damage)) if may_be_torn && reader.is_cut_short => {
                    self.torn = self.torn_group(storage, length, damage)?;
                    return Ok(());
                }
                Err(error) => return Err(error),
            }
            for (header, payload) in reader.frames()? {
                visit(self.length, &header, payload)?;
                self.add(&header);
            }
        }
    }

    /// A reader for the groups from `offset` on, which were verified before.
    pub(crate) fn groups<'s>(&'s self, storage: &'s dyn Storage, offset: u64) -> GroupReader<'s> {
        GroupReader::new(storage, &self.name, self.length, offset, None)
    }

    /// The offset of a group that starts at or before `index`.
    pub(crate) fn offset_before(&self, index: Index) -> u64 {
        let after = self.marks.partition_point(|&(first, _)| first <= index);
        let mark = after.checked_sub(1).and_then(|at| self.marks.get(at));
        mark.map_or(FILE_HEADER_BYTES as u64, |&(_, offset)| offset)
    }

    /// What was read, and what is wrong with the rest.
    pub(crate) fn summary(&self, storage: &dyn Storage, wrong: Option<OpenError>) -> FileSummary {
        let first = self.before.next();
        let last = self.position();
        let has_records = last.index >= first;
        FileSummary {
            records: last.index.0 - self.before.index.0,
            indexes: if has_records { Some((first, last.index)) } else { None },
            epochs: if has_records { Some((self.first_epoch, last.epoch)) } else { None },
            torn: if self.torn.is_empty() { None } else { Some(self.valid_bytes()) },
            wrong,
            ..FileSummary::new(storage, &self.name)
        }
    }

    /// Durably writes the valid part of the file again. If a torn group follows, first saves its
    /// bytes in the file `kept_as`.
    ///
    /// This is needed because bytes that are read at a start may exist only in the page cache, and
    /// the kernel does not report a failed fsync of an earlier process again. Only data that this
    /// process has written and synced is known to be on the disk.
    pub(crate) fn repair(
        &mut self,
        storage: &mut dyn Storage,
        kept_as: String,
    ) -> Stored<Option<Torn>> {
        let torn = std::mem::take(&mut self.torn);
        self.open.synced = self.open.written;
        if torn.is_empty() {
            self.write_again(storage)?;
            return Ok(None);
        }
        replace(storage, TORN_BESIDE, &kept_as, &mut |storage| storage.append(TORN_BESIDE, &torn))?;
        self.replace_by_start(storage, &self.open.bytes)?;
        let index = self.position().next();
        let file = self.name.clone();
        let offset = self.valid_bytes();
        Ok(Some(Torn { index, file, offset, bytes: torn.len() as u64, kept_as }))
    }

    /// A copy is preferred, because a cheap device may damage the sector that it is writing when
    /// the power fails.
    fn write_again(&self, storage: &mut dyn Storage) -> Stored<()> {
        if storage.may_replace(&self.name) {
            match self.replace_by_start(storage, &self.open.bytes) {
                Err(StorageError::NoSpace) => remove_if_there(storage, self.log_type.beside)?,
                done => return done,
            }
        }
        rewrite(storage, &self.name, self.valid_bytes())
    }

    fn valid_bytes(&self) -> u64 {
        self.length + self.open_bytes() as u64
    }

    /// Durably removes the record at `index` and all later ones. If this cuts a group, the rest of
    /// it becomes a complete group, or the next start would take it for torn.
    pub(crate) fn cut(&self, storage: &mut dyn Storage, index: Index) -> Result<Self, OpenError> {
        let mut shorter = Self::new(self.log_type, self.name.clone(), self.before);
        let mut rest = Vec::new();
        let start = FILE_HEADER_BYTES as u64;
        let before = Some(self.before);
        let mut reader = GroupReader::new(storage, &self.name, self.length, start, before);
        while rest.is_empty() && shorter.end.next() < index && reader.next()? {
            let group = reader.frames()?.take_while(|(header, _)| header.index < index);
            let group: Vec<_> = group.collect();
            if group.last().is_some_and(|(header, _)| header.last) {
                for (header, _) in &group {
                    shorter.add(header);
                }
            } else {
                let records: Vec<_> = group.iter().map(|(header, p)| header.record(p)).collect();
                rest = encode_group(shorter.end, &records);
            }
        }
        shorter.replace_by_start(storage, &rest)?;
        shorter.add_group(&rest);
        Ok(shorter)
    }

    /// Durably replaces the file by a copy of its valid part and `rest`.
    fn replace_by_start(&self, storage: &mut dyn Storage, rest: &[u8]) -> Stored<()> {
        let beside = self.log_type.beside;
        replace(storage, beside, &self.name, &mut |storage| {
            copy(storage, &self.name, beside, self.length)?;
            if rest.is_empty() { Ok(()) } else { storage.append(beside, rest) }
        })
    }

    fn add_group(&mut self, group: &[u8]) {
        for (header, _) in frames(group) {
            self.add(&header);
        }
    }

    fn add(&mut self, header: &RecordHeader) {
        if self.marks.is_empty() {
            self.first_epoch = header.epoch;
        }
        let is_due = self.marks.last().is_none_or(|&(_, at)| self.length >= at + MARK_BYTES);
        if header.group == header.index && is_due {
            self.marks.push((header.index, self.length));
        }
        self.end = header.position();
        self.length += header.frame_bytes() as u64;
    }

    /// The bytes after the valid part, if they are a torn group. `damage` is the first invalid
    /// place in them.
    ///
    /// # Errors
    /// [`OpenError::Damaged`] when they are not.
    fn torn_group(
        &self,
        storage: &dyn Storage,
        length: u64,
        damage: Damage,
    ) -> Result<Vec<u8>, OpenError> {
        let mut length_max = self.length + GROUP_MAX_BYTES as u64;
        if !is_injected(InjectedFault::PaddingLengthensTear) {
            length_max = padded_length(length_max);
        }
        if length > length_max {
            return Err(damage.into());
        }
        let mut bytes = vec![0; length.saturating_sub(self.length) as usize];
        let read = storage.read_at(&self.name, self.length, &mut bytes)?;
        bytes.truncate(read);
        let behind = bytes.get((damage.offset - self.length) as usize..).unwrap_or_default();
        if was_followed(damage.offset, behind, self.end.next()) {
            return Err(damage.into());
        }
        Ok(bytes)
    }
}

/// Whether `bytes`, the rest of a file from `offset` on, prove that something was written after
/// `group`, so that `group` was already durable. The proof is a valid header: one of a later
/// group, or that of the last record of `group` with more than padding after that record.
fn was_followed(offset: u64, bytes: &[u8], group: Index) -> bool {
    let records_max = (bytes.len() / RECORD_HEADER_BYTES) as u64 + 1;
    (0..bytes.len()).any(|at| {
        let rest = bytes.get(at..).unwrap_or_default();
        // This cheap check rules out nearly all offsets before a checksum is computed.
        let Some(&index) = rest.get(16..).and_then(|field| field.first_chunk::<8>()) else {
            return false;
        };
        let distance = u64::from_le_bytes(index).checked_sub(group.0);
        if distance.is_none_or(|distance| distance > records_max + GROUP_RECORDS_MAX) {
            return false;
        }
        let Some(header) = RecordHeader::read(rest) else { return false };
        let after = rest.get(header.frame_bytes()..).unwrap_or_default();
        let is_at_end = if is_injected(InjectedFault::PaddingProvesLaterWrite) {
            after.is_empty()
        } else {
            is_padding(offset + (at + header.frame_bytes()) as u64, after)
        };
        let ends_early = header.last && !is_at_end;
        header.group > group || (header.group == group && ends_early)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_spaced_out_and_lead_to_a_group_before_the_index() {
        const LOG: LogType = LogType { magic: *b"bwjournl", beside: "beside" };
        let before = LogPosition { index: Index(9), ..LogPosition::default() };
        let mut log = LogFile::new(&LOG, "log".to_owned(), before);
        assert_eq!(log.offset_before(Index(10)), 64);
        let payload = [0; 30_000 - RECORD_HEADER_BYTES];
        for _ in 0..10 {
            let record =
                RawRecord { index: log.end.next(), payload: &payload[..], ..RawRecord::default() };
            log.add_group(&encode_group(log.end, &[record]));
        }
        assert_eq!(log.marks.len(), 4);
        assert_eq!(log.offset_before(Index(12)), 64);
        assert_eq!(log.offset_before(Index(13)), 64 + 90_000);
        assert_eq!(log.offset_before(Index(u64::MAX)), 64 + 270_000);
    }
}

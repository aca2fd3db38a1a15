//! The journal: append-only files that survive a crash at any moment. Damage is detected and
//! reported.
//!
//! The journal owns the files `hard`, `snapshot`, `runs`, `torn-*` and the directory `journal/` of
//! a data directory, and accesses them through the [`Storage`] that is passed to every call. It
//! handles bytes, indexes, epochs and kinds, but does not interpret records. It never reads a clock
//! or opens a file itself. The disk thread calls it; when a call has returned `Ok`, its data is
//! durable. The formats are described in [`header`], [`frame`], [`snapshot`] and [`hard`], and
//! [`log_file`] says what counts as damage.

pub mod error;
pub mod frame;
pub mod hard;
pub mod header;
pub mod inspect;
mod install;
pub mod log_file;
mod padding;
mod reader;
pub mod recovery;
pub mod runs_log;
pub mod snapshot;
pub mod storage;
pub mod tails;

#[cfg(any(test, feature = "testing"))]
pub mod sim;
#[cfg(test)]
mod tests;

pub use error::{Damage, OpenError, WriteError};
pub use frame::{INDEX_MAX, LogPosition, PAYLOAD_MAX_BYTES, RawRecord, in_groups};
pub use hard::{HARD_FILE, Hard, HardCopy, HardFile};
pub use header::DirectoryOwner;
pub use inspect::{Inspection, Visit, owner_in};
pub use log_file::{FileSummary, Torn};
pub use recovery::RecoveryReport;
pub use runs_log::{RUNS_FILE, RunsLog, UNSYNCED_KIND};
pub use snapshot::{CHUNK_MAX_BYTES, SnapshotMeta, SnapshotOrigin, SnapshotReader};
pub use storage::{Blocks, Storage, StorageError};
pub use tails::{Extract, Outputs, TAILS_MAX_BYTES};

use bellwether_base::ident::{Digest, Index};
use error::Poison;
use frame::{GroupPart, RecordHeader};
use inspect::{SEGMENT, new_segment, parse_segment_name};
use install::PendingSnapshot;
use log_file::LogFile;
use snapshot::{InstalledSnapshot, SNAPSHOT_FILE};
use storage::{Stored, remove_if_there};
use tails::Tails;

/// Default length at which a segment is complete, in bytes.
pub const SEGMENT_BYTES_DEFAULT: u64 = 8 * 1024 * 1024;

/// The settings of a journal.
#[derive(Clone, Copy, Debug)]
pub struct JournalSettings {
    /// The cluster and the data directory that the files must belong to.
    pub owner: DirectoryOwner,
    /// Maximum length of a segment, in bytes. A group that would exceed it goes to a new segment,
    /// unless the disk is too full for one.
    pub segment_bytes: u64,
    /// Maximum size of all tail files, in bytes; usually [`TAILS_MAX_BYTES`]. Beyond it, the oldest
    /// are thinned out.
    pub tails_max_bytes: u64,
}

/// What [`Journal::open`] passes to its visitor, in this order: the snapshot and its chunks, if
/// there is a snapshot, then all later records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JournalItem<'a> {
    /// The start of a snapshot, with the last record that it includes.
    Snapshot(SnapshotMeta),
    /// The next chunk of the snapshot.
    SnapshotChunk(&'a [u8]),
    /// The end of the snapshot. All its chunks have been verified.
    SnapshotEnd,
    /// The next record.
    Record(RawRecord<&'a [u8]>),
}

/// The progress of finishing a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotProgress {
    /// More steps are needed: call again.
    More,
    /// The snapshot is installed and has replaced the old one.
    Done,
}

/// A journal that is open for appending.
#[derive(Debug)]
pub struct Journal {
    settings: JournalSettings,
    /// All segments but the newest, oldest first.
    older: Vec<LogFile>,
    /// The segment to which records are appended.
    newest: LogFile,
    poison: Poison,
    snapshot: Option<InstalledSnapshot>,
    bytes_since_snapshot: u64,
    tails: Tails,
    pending: Option<PendingSnapshot>,
    /// Whether segments that the snapshot has made obsolete still have to be removed.
    dropping: bool,
}

impl Journal {
    /// Creates an empty journal. Its first record will have index 1.
    ///
    /// # Errors
    /// [`OpenError::Exists`] when there is already a journal or a snapshot, else
    /// [`OpenError::Storage`].
    pub fn create(storage: &mut dyn Storage, settings: JournalSettings) -> Result<Self, OpenError> {
        Self::create_behind(storage, settings, LogPosition::default())
    }

    /// Creates an empty journal that continues after `before`. A snapshot up to `before` must
    /// follow.
    ///
    /// # Errors
    /// As [`Self::create`].
    pub fn create_behind(
        storage: &mut dyn Storage,
        settings: JournalSettings,
        before: LogPosition,
    ) -> Result<Self, OpenError> {
        let is_ours = |name: &String| name == SNAPSHOT_FILE || parse_segment_name(name).is_some();
        if let Some(file) = storage.list()?.into_iter().find(is_ours) {
            return Err(OpenError::Exists { file });
        }
        let newest = new_segment(before).create(storage, settings.owner, &[])?;
        Ok(Self::with(storage, settings, newest)?)
    }

    /// A journal with a single segment and without a snapshot.
    fn with(storage: &mut dyn Storage, settings: JournalSettings, newest: LogFile) -> Stored<Self> {
        Ok(Self {
            settings,
            older: Vec::new(),
            newest,
            poison: Poison::default(),
            snapshot: None,
            bytes_since_snapshot: 0,
            tails: Tails::open(storage, settings.owner, settings.tails_max_bytes)?,
            pending: None,
            dropping: false,
        })
    }

    /// Makes `records` durable as one group: either all of them or none. This takes one write and
    /// one sync, and a new segment if the last one is full.
    ///
    /// # Errors
    /// A [`WriteError`]; then none of the records was appended. After [`WriteError::NoSpace`] the
    /// same or another group may be tried.
    ///
    /// # Panics
    /// When `records` is empty, exceeds [`GROUP_MAX_BYTES`] or [`PAYLOAD_MAX_BYTES`], or does not
    /// continue [`Self::last`] in index and epoch.
    pub fn append_group(
        &mut self,
        storage: &mut dyn Storage,
        records: &[RawRecord<&[u8]>],
    ) -> Result<(), WriteError> {
        self.poison.check()?;
        let bytes = records.iter().map(RawRecord::frame_bytes).sum::<usize>() as u64;
        let is_empty = self.newest.end == self.newest.before;
        if self.newest.length + bytes > self.settings.segment_bytes && !is_empty {
            match self.begin_segment(storage) {
                Ok(()) | Err(WriteError::NoSpace) => {}
                Err(error) => return Err(error),
            }
        }
        self.newest.append(storage, &mut self.poison, records, GroupPart::Last)?;
        self.bytes_since_snapshot += bytes;
        Ok(())
    }

    fn begin_segment(&mut self, storage: &mut dyn Storage) -> Result<(), WriteError> {
        if !storage.may_replace(&self.newest.name) {
            return Err(WriteError::NoSpace);
        }
        self.newest.trim(storage).map_err(|error| self.poison.judge(error))?;
        let created = new_segment(self.last()).create(storage, self.settings.owner, &[]);
        let undo = |error: StorageError| self.poison.undo(storage, &[SEGMENT.beside], error.into());
        let newest = created.map_err(undo)?;
        let complete = std::mem::replace(&mut self.newest, newest);
        storage.close(&complete.name);
        self.older.push(complete);
        Ok(())
    }

    /// Durably removes the record at `index` and all later ones, because they conflict with the
    /// leader's journal.
    ///
    /// # Errors
    /// A [`WriteError`]. Some of the records may then be removed already, starting from the last.
    ///
    /// # Panics
    /// When the record at `index` is included in the snapshot or in one that is being written.
    pub fn truncate_from(
        &mut self,
        storage: &mut dyn Storage,
        index: Index,
    ) -> Result<(), WriteError> {
        self.poison.check()?;
        if index > self.last().index {
            return Ok(());
        }
        let own = self.pending.as_ref().map(|pending| pending.writer.meta());
        let own = own.filter(|meta| meta.origin == SnapshotOrigin::Own);
        for meta in self.snapshot().into_iter().chain(own) {
            assert!(
                index > meta.position.index,
                "{index} is committed, because a snapshot includes it"
            );
        }
        assert!(index >= self.first_index(), "{index} is not in the journal");
        while self.newest.before.index >= index {
            let Some(previous) = self.older.pop() else { break };
            let removed = remove_if_there(storage, &self.newest.name)
                .and_then(|()| storage.sync_dir_of(&self.newest.name));
            removed.map_err(|error| self.poison.fail(error))?;
            self.newest = previous;
        }
        let cut = self.newest.cut(storage, index);
        self.newest = cut.map_err(|error| self.poison.undo(storage, &[SEGMENT.beside], error))?;
        Ok(())
    }

    /// Passes records to `visit` in order, starting at `from`: at least one, and as many as fit in
    /// `bytes_max` bytes including their headers. Returns false when `from` is no longer kept.
    ///
    /// # Errors
    /// [`OpenError::Damaged`] when a file has changed since it was verified, or
    /// [`OpenError::Storage`].
    pub fn read(
        &self,
        storage: &dyn Storage,
        from: Index,
        bytes_max: usize,
        visit: &mut dyn FnMut(RawRecord<&[u8]>),
    ) -> Result<bool, OpenError> {
        if from < self.first_index() {
            return Ok(false);
        }
        let mut bytes = 0;
        self.walk(storage, from, &mut |header, payload| {
            let is_first = bytes == 0;
            bytes += header.frame_bytes();
            let fits = is_first || bytes <= bytes_max;
            if fits {
                visit(header.record(payload));
            }
            fits && bytes < bytes_max
        })?;
        Ok(true)
    }

    /// Index, epoch and chain of the record at `index`. `None` unless the record is kept or is the
    /// last one before the kept records.
    ///
    /// # Errors
    /// As [`Self::read`].
    fn position_at(
        &self,
        storage: &dyn Storage,
        index: Index,
    ) -> Result<Option<LogPosition>, OpenError> {
        let known = self.segments().flat_map(|segment| [segment.before, segment.end]);
        let mut found = known.into_iter().find(|position| position.index == index);
        if found.is_none() && index >= self.first_index() {
            self.walk(storage, index, &mut |header, _| {
                found = Some(header.position());
                false
            })?;
        }
        Ok(found)
    }

    /// The position of the last record.
    pub fn last(&self) -> LogPosition {
        self.newest.end
    }

    /// The index of the first kept record, or of the next record if none is kept.
    fn first_index(&self) -> Index {
        self.older.first().unwrap_or(&self.newest).before.next()
    }

    /// The last record that the snapshot includes, and the origin of the snapshot.
    pub fn snapshot(&self) -> Option<SnapshotMeta> {
        self.snapshot.map(|snapshot| snapshot.meta)
    }

    /// The SHA-256 of the snapshot's contents.
    pub fn snapshot_digest(&self) -> Option<Digest> {
        self.snapshot.map(|snapshot| snapshot.digest)
    }

    /// The output of a run that the record at `index` contains, if it is still kept.
    ///
    /// # Errors
    /// An [`OpenError`] about the file that should contain the output.
    pub fn output(
        &mut self,
        storage: &dyn Storage,
        index: Index,
        extract: Extract<'_>,
    ) -> Result<Option<Vec<u8>>, OpenError> {
        if index < self.first_index() {
            return self.tails.get(storage, index);
        }
        let mut output = None;
        self.read(storage, index, 1, &mut |record| {
            output = extract(&record).map(<[u8]>::to_vec);
        })?;
        Ok(output)
    }

    /// The index before which the next snapshot should only keep selected outputs, because the tail
    /// files have become too large. 0 while there is enough room.
    pub fn outputs_old(&self) -> Index {
        self.tails.old()
    }

    /// The length of the snapshot, in bytes; 0 without a snapshot.
    pub fn snapshot_bytes(&self) -> u64 {
        self.snapshot.map_or(0, |snapshot| snapshot.bytes)
    }

    /// Size of the records that were appended since the last snapshot was started, in bytes.
    pub fn bytes_since_snapshot(&self) -> u64 {
        self.bytes_since_snapshot
    }

    /// The name of the segment to which records are appended.
    pub fn newest_segment(&self) -> &str {
        &self.newest.name
    }

    /// All segments, oldest first.
    fn segments(&self) -> impl Iterator<Item = &LogFile> {
        self.older.iter().chain([&self.newest])
    }

    /// Verifies the records from `from` on and passes them to `visit`, until that returns false.
    fn walk(
        &self,
        storage: &dyn Storage,
        from: Index,
        visit: &mut dyn FnMut(&RecordHeader, &[u8]) -> bool,
    ) -> Result<(), OpenError> {
        for segment in self.segments().skip_while(|segment| segment.end.index < from) {
            let mut groups = segment.groups(storage, segment.offset_before(from));
            while groups.next()? {
                for (header, payload) in groups.frames()? {
                    if header.index >= from && !visit(&header, payload) {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }
}

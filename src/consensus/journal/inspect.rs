//! Reads and verifies every byte of a journal without changing it.
//!
//! [`super::Journal::open`] reads the files this way, and stops at the first error. The
//! command-line tools continue after damage.

use super::JournalItem;
use super::error::{Damage, OpenError};
use super::frame::LogPosition;
use super::header::{DirectoryOwner, FileHeader};
use super::log_file::{FileSummary, LogFile, LogType};
use super::snapshot::{InstalledSnapshot, SNAPSHOT_FILE, SnapshotOrigin, SnapshotReader};
use super::storage::{Storage, Stored};
use bellwether_base::ident::{Epoch, Index};
use std::collections::VecDeque;

/// Receives the contents of a journal. An error ends the reading; it is a clause such as "has an
/// invalid kind" and means that the undamaged bytes can't be interpreted.
pub type Visit<'v> = dyn FnMut(JournalItem<'_>) -> Result<(), String> + 'v;

const DIRECTORY: &str = "journal/";
/// Stands for the segments if there are none.
const NO_SEGMENT: &str = "journal";
/// The segments of the journal. Each is called like the index of its first record: 16 hex digits in
/// the journal's directory.
pub(crate) const SEGMENT: LogType = LogType { magic: *b"bwjournl", beside: "journal/segment.tmp" };

/// A new segment without records, which continues `before`.
pub(crate) fn new_segment(before: LogPosition) -> LogFile {
    LogFile::new(&SEGMENT, segment_name(before.next()), before)
}

pub(crate) fn segment_name(first: Index) -> String {
    format!("{DIRECTORY}{:016x}", first.0)
}

/// The index in the name of a segment; `None` if the name is not that of a segment.
pub(crate) fn parse_segment_name(name: &str) -> Option<Index> {
    let digits = name.strip_prefix(DIRECTORY)?;
    let first = Index(u64::from_str_radix(digits, 16).ok()?);
    (segment_name(first) == name).then_some(first)
}

/// The names of all segments, oldest first.
pub(crate) fn segment_names(storage: &dyn Storage) -> Stored<Vec<String>> {
    let mut names = storage.list()?;
    names.retain(|name| parse_segment_name(name).is_some());
    names.sort_unstable();
    Ok(names)
}

/// The owner of the newest readable segment, for a directory whose file `hard` is lost.
pub fn owner_in(storage: &dyn Storage) -> Option<DirectoryOwner> {
    let names = segment_names(storage).ok()?;
    let header = |name: &String| FileHeader::read(storage, name, SEGMENT.magic, None).ok();
    names.iter().rev().find_map(header).map(|header| header.owner)
}

/// Checks a whole journal file by file, even after damage. Segments after the first damage are
/// verified separately, and their records are not passed to the visitor.
pub struct Inspection<'s> {
    storage: &'s dyn Storage,
    owner: DirectoryOwner,
    /// Whether to pass on records that the snapshot includes, too.
    pub(crate) passes_all: bool,
    /// The snapshot, if there is one, then the segments.
    waiting: VecDeque<String>,
    /// Whether the last file was damaged.
    is_broken: bool,
    pub(crate) snapshot: Option<InstalledSnapshot>,
    /// The segments with the needed records, oldest first.
    pub(crate) segments: Vec<LogFile>,
    /// Segments whose records are all in the snapshot. An earlier process had begun to remove them,
    /// in any order.
    pub(crate) obsolete: Vec<String>,
    /// Whether the records do not match the snapshot. If the leader has sent the snapshot, it
    /// replaces the log.
    pub(crate) is_mismatch: bool,
    /// Size of the records after the snapshot, in bytes.
    pub(crate) bytes_since_snapshot: u64,
    kept: LogPosition,
}

impl<'s> Inspection<'s> {
    /// Starts to check the files of `owner` that exist at this time.
    ///
    /// # Errors
    /// When the files can't be listed.
    pub fn begin(storage: &'s dyn Storage, owner: DirectoryOwner) -> Stored<Self> {
        let mut waiting = VecDeque::from(segment_names(storage)?);
        if waiting.is_empty() {
            waiting.push_back(NO_SEGMENT.to_owned());
        }
        if storage.list()?.iter().any(|name| name == SNAPSHOT_FILE) {
            waiting.push_front(SNAPSHOT_FILE.to_owned());
        }
        Ok(Inspection {
            storage,
            owner,
            passes_all: true,
            waiting,
            is_broken: false,
            snapshot: None,
            segments: Vec::new(),
            obsolete: Vec::new(),
            is_mismatch: false,
            bytes_since_snapshot: 0,
            kept: LogPosition::default(),
        })
    }

    /// Checks the next file; `None` after the last one.
    pub fn next(&mut self, visit: &mut Visit<'_>) -> Option<FileSummary> {
        let file = self.waiting.pop_front()?;
        match parse_segment_name(&file) {
            Some(first) => Some(self.segment(file, first, visit)),
            None if file == SNAPSHOT_FILE => Some(self.snapshot(visit)),
            // The old log is removed before the new one is created, so a crash can leave no
            // segment.
            None if self.may_replace_log() => None,
            None => {
                let wrong = Some(OpenError::Missing { file: "the journal" });
                Some(FileSummary { wrong, ..FileSummary::new(self.storage, &file) })
            }
        }
    }

    /// The last record that can be kept, whatever damage follows it.
    pub fn kept(&self) -> LogPosition {
        self.kept
    }

    fn snapshot(&mut self, visit: &mut Visit<'_>) -> FileSummary {
        let mut summary = FileSummary::new(self.storage, SNAPSHOT_FILE);
        summary.wrong = self.read_snapshot(&mut summary, visit).err();
        self.is_broken = summary.wrong.is_some();
        summary
    }

    /// Verifies the snapshot and passes it to `visit`.
    fn read_snapshot(
        &mut self,
        summary: &mut FileSummary,
        visit: &mut Visit<'_>,
    ) -> Result<(), OpenError> {
        let mut reader = SnapshotReader::open(self.storage, SNAPSHOT_FILE, self.owner)?;
        let refused = |offset, what| OpenError::Unread { file: SNAPSHOT_FILE.into(), offset, what };
        let meta = reader.meta();
        visit(JournalItem::Snapshot(meta)).map_err(|what| refused(0, what))?;
        loop {
            let offset = reader.offset();
            let Some(chunk) = reader.next_chunk(self.storage)? else { break };
            visit(JournalItem::SnapshotChunk(chunk)).map_err(|what| refused(offset, what))?;
            summary.records += 1;
        }
        visit(JournalItem::SnapshotEnd).map_err(|what| refused(0, what))?;
        summary.indexes = Some((Index(1), meta.position.index));
        summary.epochs = Some((Epoch(0), meta.position.epoch));
        self.snapshot = reader.installed();
        self.kept = meta.position;
        Ok(())
    }

    /// Whether the snapshot replaces a log that does not match it, because the leader has sent it.
    fn may_replace_log(&self) -> bool {
        self.snapshot.is_some_and(|snapshot| snapshot.meta.origin == SnapshotOrigin::Peer)
    }

    /// The position that the first needed record continues.
    fn needed(&self) -> LogPosition {
        self.snapshot.map_or(LogPosition::default(), |snapshot| snapshot.meta.position)
    }

    fn segment(&mut self, file: String, first: Index, visit: &mut Visit<'_>) -> FileSummary {
        let summary = FileSummary::new(self.storage, &file);
        let following = self.waiting.front().and_then(|name| parse_segment_name(name));
        if following.is_some_and(|following| following <= self.needed().next()) {
            self.obsolete.push(file);
            return summary;
        }
        let mut log = match LogFile::open(self.storage, &SEGMENT, file, self.owner) {
            Ok(log) => log,
            Err(error) => {
                self.is_broken = true;
                return FileSummary { wrong: Some(error), ..summary };
            }
        };
        // A journal with all records from the first one on does not need the snapshot.
        let is_detached = self.is_broken && !(first == Index(1) && self.segments.is_empty());
        let mut read = if log.before.next() != first {
            Err(damage(&log.name, 0, "its first index is not the one in its name"))
        } else if is_detached {
            log.read(self.storage, following.is_none(), &mut |_, _, _| Ok(()))
        } else {
            self.read_segment(&mut log, following.is_none(), visit)
        };
        if self.is_mismatch && self.may_replace_log() {
            // The next start discards all segments, so the others are not checked.
            self.waiting.clear();
            read = Ok(());
        }
        self.is_broken = is_detached || read.is_err();
        let summary = log.summary(self.storage, read.err());
        self.segments.push(log);
        summary
    }

    /// Verifies a segment that must continue the previous one or the snapshot. Passes its records
    /// to `visit`.
    fn read_segment(
        &mut self,
        log: &mut LogFile,
        is_last: bool,
        visit: &mut Visit<'_>,
    ) -> Result<(), OpenError> {
        let needed = self.needed();
        let file = log.name.clone();
        match self.segments.last() {
            Some(previous) if log.before != previous.end => {
                return Err(damage(&file, 0, "it does not continue the previous segment"));
            }
            None if log.before.index > needed.index => {
                return Err(damage(&file, 0, "the segment before it is missing"));
            }
            Some(_) | None => {}
        }
        let is_other = |here: LogPosition| here.index == needed.index && here != needed;
        if is_other(log.before) {
            return Err(self.mismatch(&file, 0));
        }
        log.read(self.storage, is_last, &mut |offset, header, payload| {
            let here = header.position();
            if is_other(here) {
                return Err(self.mismatch(&file, offset));
            }
            let is_new = here.index > needed.index;
            if is_new || self.passes_all {
                let visited = visit(JournalItem::Record(header.record(payload)));
                visited.map_err(|what| OpenError::Unread { file: file.clone(), offset, what })?;
            }
            if is_new {
                self.kept = here;
                self.bytes_since_snapshot += header.frame_bytes() as u64;
            }
            Ok(())
        })?;
        if is_last && log.end.index < needed.index {
            Err(self.mismatch(&file, log.length))
        } else {
            Ok(())
        }
    }

    fn mismatch(&mut self, file: &str, offset: u64) -> OpenError {
        self.is_mismatch = true;
        damage(file, offset, "it does not contain the last record of the snapshot")
    }
}

fn damage(file: &str, offset: u64, what: &'static str) -> OpenError {
    Damage { file: file.to_owned(), offset, what }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_segment_names_are_accepted() {
        assert_eq!(segment_name(Index(0x1f)), "journal/000000000000001f");
        for (name, first) in [
            ("journal/000000000000001f", Some(Index(0x1f))),
            ("journal/000000000000001F", None),
            ("journal/+00000000000001f", None),
            ("journal/1f", None),
            ("journal/", None),
            ("journal/segment.tmp", None),
            ("000000000000001f", None),
        ] {
            assert_eq!(parse_segment_name(name), first, "{name}");
        }
    }
}

//! The files of one log: segments of JSON lines, each named after its first entry.
//!
//! Only the newest segment grows, and each write is synced before the next one. Only the oldest
//! segment is ever removed, and never the last one, which has the end of the chain.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_base::ident::Digest;
use bellwether_base::time::Wall;
use bellwether_consensus::journal::storage::{Storage, StorageError, Stored, remove_if_there};
use bellwether_json::object::ToJson;

use super::LogName;
use super::chain::{self, ORIGIN};
use super::entry::{LOST, LogEntry};

/// The size at which a segment is complete, in bytes, unless the log is small.
const SEGMENT_BYTES: u64 = 1024 * 1024;
/// Most bytes that are read of a segment. Its last line has less than 256 KiB.
const SEGMENT_MAX_BYTES: u64 = 2 * SEGMENT_BYTES;
/// A segment takes at most this share of the size, and of the age, that a log is kept for.
const SEGMENTS_MIN: u32 = 12;
/// Most bytes of entries that wait in memory for one log. Later ones are missing.
pub(super) const WAITING_MAX_BYTES: usize = 32 * 1024 * 1024;

/// How much of each log is kept.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Retention {
    /// A segment may be removed when all its entries are older.
    pub age: Duration,
    /// The oldest segments are removed while the log has more bytes.
    pub bytes: u64,
}

/// One log.
#[derive(Debug)]
pub(super) struct Log {
    pub(super) name: LogName,
    /// The files, oldest first.
    pub(super) segments: VecDeque<Segment>,
    /// Whether `segments` and `tip` describe the files. A failed write leaves this unknown.
    is_loaded: bool,
    pub(super) tip: Tip,
    /// The number of the newest entry that exists anywhere.
    pub(super) expected: u64,
    /// The entries that are not written yet, by the first number that each covers.
    waiting: BTreeMap<u64, UnchainedEntry>,
    waiting_bytes: usize,
    /// Whether a segment was removed because of the limit on the size.
    pub(super) has_overflowed: bool,
    /// Whether entries without a number were dropped, so that the log needs a gap.
    pub(super) has_dropped: bool,
    /// The lines that have become durable, except copied ones; `None` if nobody takes them.
    pub(super) written: Option<Vec<Vec<u8>>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    pub(super) first: u64,
    pub(super) bytes: u64,
}

/// The end of the durable chain.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tip {
    /// The last entry; 0 if there is none.
    pub(super) number: u64,
    /// Its hash; `None` if the log is empty.
    hash: Option<Digest>,
    pub(super) time: Option<Wall>,
    /// The time of the first entry in the newest segment.
    begun: Option<Wall>,
}

/// An entry that is not part of the chain yet.
#[derive(Debug)]
pub(super) struct UnchainedEntry {
    number: u64,
    time: Option<Wall>,
    /// A JSON object without its closing brace.
    json: Vec<u8>,
    /// The hash that the entry names on the server that it was copied from. An empty log continues
    /// from it, so that both servers have the same hashes.
    previous: Option<Digest>,
}

impl UnchainedEntry {
    pub(super) fn of(entry: &LogEntry) -> Self {
        let mut json = entry.to_json();
        json.pop();
        Self { number: entry.number, time: entry.time, json, previous: None }
    }

    /// The body of `line`, which is `entry` on another server; `None` if it is not in a chain.
    pub(super) fn copied(entry: &LogEntry, line: &[u8]) -> Option<Self> {
        let (json, previous) = chain::unlink(line)?;
        let json = json.to_vec();
        Some(Self { number: entry.number, time: entry.time, json, previous: Some(previous) })
    }
}

impl Log {
    pub(super) fn new(name: LogName) -> Self {
        Self {
            name,
            segments: VecDeque::new(),
            is_loaded: false,
            tip: Tip::default(),
            expected: 0,
            waiting: BTreeMap::new(),
            waiting_bytes: 0,
            has_overflowed: false,
            has_dropped: false,
            written: None,
        }
    }

    /// Gives `entry` the next number of a log that is not shared, and adds it. Before the files
    /// are read, that number is not known, and the entry is dropped.
    pub(super) fn add_next(&mut self, entry: LogEntry) {
        let newest = self.tip.number.max(self.expected);
        let number = newest.saturating_add(1);
        if !self.is_loaded && newest == 0 {
            self.has_dropped = true;
        } else if self.announce(number) {
            self.add(number, UnchainedEntry::of(&LogEntry { number, ..entry }));
        }
    }

    /// Notes that the entry `number` exists, and returns whether it is wanted here.
    pub(super) fn announce(&mut self, number: u64) -> bool {
        self.expected = self.expected.max(number);
        number > self.tip.number && self.waiting_bytes < WAITING_MAX_BYTES
    }

    /// Adds an entry that covers the numbers from `first` on, unless it is there already.
    pub(super) fn add(&mut self, first: u64, body: UnchainedEntry) {
        if first > self.tip.number && !self.waiting.contains_key(&first) {
            self.waiting_bytes += body.json.len();
            self.waiting.insert(first, body);
        }
    }

    /// Bytes of the entries that are not written yet.
    pub(super) fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    /// Whether [`Log::flush`] has something to do.
    pub(super) fn can_write(&self) -> bool {
        !self.is_loaded || self.waiting.contains_key(&self.tip.number.saturating_add(1))
    }

    /// The entries that must come from elsewhere before anything more can be written.
    pub(super) fn missing(&self) -> Option<RangeInclusive<u64>> {
        let last = match self.waiting.first_key_value() {
            Some((first_waiting, _)) => first_waiting - 1,
            None => self.expected,
        };
        if self.is_loaded && last > self.tip.number {
            Some(self.tip.number + 1..=last)
        } else {
            None
        }
    }

    /// Makes the entries durable that continue the chain, and keeps the log within its size.
    pub(super) fn flush(&mut self, storage: &mut dyn Storage, keep: Retention) -> Stored<()> {
        if !self.is_loaded {
            self.load(storage)?;
        }
        if std::mem::take(&mut self.has_dropped) {
            self.add_next(LogEntry { time: self.tip.time, ..LogEntry::gap(self.name, 1, 1, LOST) });
        }
        while self.can_write() {
            self.is_loaded = false;
            self.write_segment(storage, keep)?;
            self.is_loaded = true;
            let mut bytes: u64 = self.segments.iter().map(|segment| segment.bytes).sum();
            while bytes > keep.bytes && self.segments.len() > 1 {
                bytes -= self.remove_oldest(storage)?;
                self.has_overflowed = true;
            }
        }
        Ok(())
    }

    /// Removes the oldest segment if all its entries are older than `age`.
    pub(super) fn expire(
        &mut self,
        storage: &mut dyn Storage,
        age: Duration,
        now: Wall,
    ) -> Stored<()> {
        if self.segments.len() < 2 {
            return Ok(());
        }
        let bytes = self.content(storage, self.segments[0].first)?;
        let newest = lines(&bytes).filter_map(|line| parse(line)?.time).max();
        if newest.is_none_or(|newest| is_older(newest, age, now)) {
            self.remove_oldest(storage)?;
        }
        Ok(())
    }

    /// The bytes of the segment that begins with the entry `first`; empty if somebody has removed
    /// it.
    pub(super) fn content(&self, storage: &dyn Storage, first: u64) -> Stored<Vec<u8>> {
        let file = self.file(first);
        let length = match storage.length(&file) {
            Err(StorageError::NotFound) => return Ok(Vec::new()),
            length => length?.min(SEGMENT_MAX_BYTES),
        };
        let mut bytes = vec![0; length as usize];
        let read = storage.read_at(&file, 0, &mut bytes)?;
        bytes.truncate(read);
        Ok(bytes)
    }

    /// Reads the names of the segments and the end of the chain, and removes what an interrupted
    /// write has left.
    pub(super) fn load(&mut self, storage: &mut dyn Storage) -> Stored<()> {
        let mut segments = Vec::new();
        for file in storage.list()? {
            if let Some(first) = self.first_of(&file) {
                segments.push(Segment { first, bytes: storage.length(&file)? });
            }
        }
        segments.sort_unstable_by_key(|segment| segment.first);
        let mut tip = Tip::default();
        while let Some(newest) = segments.last_mut() {
            let file = self.file(newest.first);
            let bytes = self.content(storage, newest.first)?;
            let whole = whole_lines(&bytes);
            if whole.is_empty() {
                remove_if_there(storage, &file)?;
                segments.pop();
                continue;
            }
            if whole.len() < bytes.len() {
                newest.bytes = whole.len() as u64;
                storage.truncate(&file, newest.bytes)?;
            }
            // A process that was killed may have written lines without syncing them.
            storage.sync_data(&file)?;
            storage.sync_dir_of(&file)?;
            tip = tip_of(whole, newest.first);
            break;
        }
        self.segments = segments.into();
        self.tip = tip;
        self.is_loaded = true;
        self.forget_written();
        Ok(())
    }

    /// Writes as many waiting entries as the newest segment takes, or a new one.
    fn write_segment(&mut self, storage: &mut dyn Storage, keep: Retention) -> Stored<()> {
        let first = self.tip.number + 1;
        let mut tip = self.tip;
        let mut open = None;
        if let Some(&newest) = self.segments.back()
            && (newest.first == first
                || !is_full(keep, newest.bytes, tip.begun, &self.waiting[&first]))
        {
            open = Some(newest);
        }
        let mut segment = open.unwrap_or(Segment { first, bytes: 0 });
        if open.is_none() {
            tip.begun = None;
        }
        let mut out = Vec::new();
        let mut own = Vec::new();
        while let Some(body) = self.waiting.get(&(tip.number + 1)) {
            if !out.is_empty() && is_full(keep, segment.bytes + out.len() as u64, tip.begun, body) {
                break;
            }
            let start = out.len();
            let previous = tip.hash.or(body.previous).unwrap_or(ORIGIN);
            let hash = chain::link(&body.json, &previous, &mut out);
            if self.written.is_some() && body.previous.is_none() {
                own.push(out[start..out.len() - 1].to_vec());
            }
            let begun = tip.begun.or(body.time);
            tip = Tip { number: body.number, hash: Some(hash), time: body.time, begun };
        }
        let file = self.file(segment.first);
        if open.is_some() {
            append(storage, &file, segment.bytes, &out)?;
            self.segments.pop_back();
        } else {
            storage.create_new(&file)?;
            append(storage, &file, 0, &out)?;
            storage.sync_dir_of(&file)?;
        }
        if let Some(written) = &mut self.written {
            written.append(&mut own);
        }
        segment.bytes += out.len() as u64;
        self.segments.push_back(segment);
        self.tip = tip;
        self.forget_written();
        Ok(())
    }

    fn forget_written(&mut self) {
        while let Some(entry) = self.waiting.first_entry()
            && *entry.key() <= self.tip.number
        {
            self.waiting_bytes -= entry.remove().json.len();
        }
    }

    /// Removes the oldest segment, and returns its size.
    fn remove_oldest(&mut self, storage: &mut dyn Storage) -> Stored<u64> {
        let file = self.file(self.segments[0].first);
        remove_if_there(storage, &file)?;
        let removed = self.segments.pop_front();
        // If a later removal alone survived a crash, the log would have a hole.
        storage.sync_dir_of(&file)?;
        Ok(removed.map_or(0, |segment| segment.bytes))
    }

    fn file(&self, first: u64) -> String {
        format!("{}-{first:020}.jsonl", self.name.name())
    }

    /// The first entry of the segment `file`; `None` if it is no segment of this log.
    fn first_of(&self, file: &str) -> Option<u64> {
        let (_, digits) = file.strip_suffix(".jsonl")?.rsplit_once('-')?;
        let first = digits.parse().ok()?;
        let is_segment = (1..=NUMBER_MAX).contains(&first) && self.file(first) == file;
        if is_segment { Some(first) } else { None }
    }
}

/// The highest number of an entry. Files are hostile input, and numbers are incremented.
const NUMBER_MAX: u64 = 1 << 62;

/// The lines of `bytes` that are not empty, without their newlines.
pub(super) fn lines(bytes: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty())
}

/// The entry in `line`; `None` if it is damaged.
pub(super) fn parse(line: &[u8]) -> Option<LogEntry> {
    let entry: LogEntry = serde_json::from_slice(line).ok()?;
    if entry.first() > 0 && entry.number <= NUMBER_MAX { Some(entry) } else { None }
}

/// Durably appends `lines` to a file that has `length` bytes.
fn append(storage: &mut dyn Storage, file: &str, length: u64, lines: &[u8]) -> Stored<()> {
    let written = storage.append(file, lines).and_then(|()| storage.sync_data(file));
    if written.is_err() {
        // After a failed sync, the lines could be read although they are not on the disk.
        let _ = storage.truncate(file, length);
    }
    storage.close(file);
    written
}

/// The beginning of a segment up to the first line that a crash has left incomplete. Blocks that
/// were never written read as zeros, which no line contains.
fn whole_lines(bytes: &[u8]) -> &[u8] {
    let written = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    match written.iter().rposition(|byte| *byte == b'\n') {
        Some(last_newline) => &written[..=last_newline],
        None => &[],
    }
}

/// The end of the chain in the segment `bytes`, whose name has the number `first`.
fn tip_of(bytes: &[u8], first: u64) -> Tip {
    for line in lines(bytes).rev() {
        if let Some(entry) = parse(line)
            && entry.first() >= first
        {
            let begun = lines(bytes).find_map(|line| parse(line)?.time);
            let hash = Some(chain::hash(line));
            return Tip { number: entry.number, hash, time: entry.time, begun };
        }
    }
    Tip { number: first - 1, ..Tip::default() }
}

/// Whether the entry `next` needs a new segment. The present one has `bytes` bytes, and its first
/// entry is from the time `begun`.
fn is_full(keep: Retention, bytes: u64, begun: Option<Wall>, next: &UnchainedEntry) -> bool {
    let limit = SEGMENT_BYTES.min(keep.bytes / u64::from(SEGMENTS_MIN));
    if bytes >= limit {
        return true;
    }
    match (begun, next.time) {
        (Some(begun), Some(now)) => is_older(begun, keep.age / SEGMENTS_MIN, now),
        (None, _) | (_, None) => false,
    }
}

fn is_older(time: Wall, age: Duration, now: Wall) -> bool {
    u128::try_from(now.ms_since(time)).is_ok_and(|ms| ms > age.as_millis())
}

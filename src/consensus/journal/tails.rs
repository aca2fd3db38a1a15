//! Keeps the end of each run's output when the segments that contain it are removed.
//!
//! Before a segment is removed, the output in its records is copied to a *tail file*. The tail file
//! is named after the first index of the segment, and is complete and durable when it gets that
//! name. The size and number of tail files are limited. Beyond a limit, the oldest are merged into
//! one that contains only selected outputs. No decision depends on tail files, so unreadable output
//! simply counts as missing.
//!
//! A tail file starts with a [`super::header`]. Frames in order of index follow: crc (4) of the
//! rest of the frame, length (4), index (8), bytes.

use super::error::OpenError;
use super::frame::{LogPosition, PAYLOAD_MAX_BYTES, RawRecord};
use super::header::{DirectoryOwner, FILE_HEADER_BYTES, FileHeader, Magic, seal};
use super::log_file::LogFile;
use super::storage::{Storage, Stored, remove_if_there};
use bellwether_base::codec::{Decoder, Encoder};
use bellwether_base::ident::Index;
use std::ops::ControlFlow;

/// Maximum size of all tail files, in bytes. Beyond it, the oldest are thinned out.
pub const TAILS_MAX_BYTES: u64 = 64 * 1024 * 1024;

/// Maximum number of tail files. Beyond it, the oldest are thinned out, too. The records of some
/// eight million runs fill so many segments.
pub(crate) const TAIL_FILES_MAX: usize = 256;

/// The temporary name of a new tail file.
pub(crate) const TAILS_BESIDE: &str = "journal/tails.tmp";

const PREFIX: &str = "journal/tails-";
const MAGIC: Magic = *b"bwtails\0";
const FRAME_HEADER_BYTES: usize = 16;
/// Distance between two marks in a tail file, in bytes.
const MARK_BYTES: u64 = 64 * 1024;
/// How much of a segment one step copies, in bytes.
const STEP_BYTES: u64 = 1024 * 1024;

/// Returns the output of a run that a record contains; `None` or an empty slice for most records.
pub type Extract<'e> = &'e dyn for<'r> Fn(&RawRecord<&'r [u8]>) -> Option<&'r [u8]>;

/// Which outputs to keep when segments are removed.
#[derive(Clone, Copy)]
pub struct Outputs<'a> {
    /// Finds the output in a record.
    pub extract: Extract<'a>,
    /// The records before `keep_before` whose output is kept, in order.
    pub keep: &'a [Index],
    /// Before this index, only the output of the records in `keep` is kept. 0 keeps everything.
    pub keep_before: Index,
}

/// All tail files, oldest first.
#[derive(Debug)]
pub(crate) struct Tails {
    owner: DirectoryOwner,
    files: Vec<TailFile>,
    max_bytes: u64,
}

#[derive(Debug)]
struct TailFile {
    name: String,
    first: Index,
    bytes: u64,
    /// Index and offset of some frames, in order. Created on first use.
    marks: Option<Vec<(Index, u64)>>,
}

/// How much output has been copied before segments are removed.
#[derive(Debug, Default)]
pub(crate) struct CopyProgress {
    /// The number of segments that are copied, and how much of the next one, in bytes.
    segments: usize,
    segment_bytes: u64,
    /// The number of tail files that are merged.
    files: usize,
    /// The length of the new tail file.
    written: u64,
}

impl Tails {
    /// Opens the existing tail files.
    pub(crate) fn open(
        storage: &mut dyn Storage,
        owner: DirectoryOwner,
        max_bytes: u64,
    ) -> Stored<Self> {
        remove_if_there(storage, TAILS_BESIDE)?;
        let mut tails = Self { owner, files: Vec::new(), max_bytes };
        for name in storage.list()? {
            if let Some(first) = parse_name(&name) {
                tails.add(first, storage.length(&name)?);
            }
        }
        Ok(tails)
    }

    /// The index before which output should be thinned out; 0 while the files are within the
    /// limits.
    pub(crate) fn old(&self) -> Index {
        let mut bytes: u64 = self.files.iter().map(|file| file.bytes).sum();
        let mut count = self.files.len();
        if bytes <= self.max_bytes && count <= TAIL_FILES_MAX {
            return Index(0);
        }
        let mut after = Index(0);
        for [file, next] in self.files.array_windows() {
            bytes -= file.bytes;
            count -= 1;
            after = next.first;
            if bytes <= self.max_bytes / 2 && count <= TAIL_FILES_MAX / 2 {
                break;
            }
        }
        after
    }

    /// The output of the record at `index`, if it is kept.
    pub(crate) fn get(
        &mut self,
        storage: &dyn Storage,
        index: Index,
    ) -> Result<Option<Vec<u8>>, OpenError> {
        let after = self.files.partition_point(|file| file.first <= index);
        let Some(file) = after.checked_sub(1).and_then(|at| self.files.get_mut(at)) else {
            return Ok(None);
        };
        let marks = match &file.marks {
            Some(marks) => marks,
            None => {
                FileHeader::read(storage, &file.name, MAGIC, Some(self.owner))?;
                file.marks.insert(marks_of(storage, &file.name)?)
            }
        };
        let after = marks.partition_point(|&(first, _)| first <= index);
        let Some(&(_, offset)) = after.checked_sub(1).and_then(|at| marks.get(at)) else {
            return Ok(None);
        };
        let mut found = None;
        walk(storage, &file.name, offset, &mut |frame| {
            found = if frame.index == index { Some(frame) } else { None };
            if frame.index < index { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(found.map(|frame| frame.read(storage, &file.name)).transpose()?.flatten())
    }

    fn add(&mut self, first: Index, bytes: u64) {
        self.files.retain(|file| file.first != first);
        let at = self.files.partition_point(|file| file.first < first);
        self.files.insert(at, TailFile { name: tails_name(first), first, bytes, marks: None });
    }

    /// Copies the next part of the output in `segments` to tail files. When all is copied, merges
    /// the next file before `outputs.keep_before`. Returns true when all is done.
    pub(crate) fn copy_step(
        &mut self,
        storage: &mut dyn Storage,
        progress: &mut CopyProgress,
        segments: &[&LogFile],
        outputs: &Outputs<'_>,
    ) -> Result<bool, OpenError> {
        match segments.get(progress.segments) {
            // The segment is no longer one of them: records were appended while it was copied.
            None if progress.segment_bytes > 0 => {
                *progress = CopyProgress { segments: progress.segments, ..CopyProgress::default() };
                Ok(false)
            }
            None => Ok(self.merge_file(storage, progress, outputs)?),
            Some(segment) => {
                if self.copy_segment(storage, progress, segment, outputs.extract)? {
                    let segments = progress.segments + 1;
                    *progress = CopyProgress { segments, ..CopyProgress::default() };
                }
                Ok(false)
            }
        }
    }

    /// Copies the next part of `segment`. Returns true when its tail file is complete and durable,
    /// or when the segment has no output.
    fn copy_segment(
        &mut self,
        storage: &mut dyn Storage,
        progress: &mut CopyProgress,
        segment: &LogFile,
        extract: Extract<'_>,
    ) -> Result<bool, OpenError> {
        let start = progress.segment_bytes.max(FILE_HEADER_BYTES as u64);
        let mut copied = Encoder::new();
        let mut is_complete = false;
        let mut groups = segment.groups(storage, start);
        while groups.offset() - start < STEP_BYTES && !is_complete {
            is_complete = !groups.next()?;
            if !is_complete {
                for (header, payload) in groups.frames()? {
                    let output = extract(&header.record(payload)).filter(|o| !o.is_empty());
                    if let Some(output) = output {
                        put_frame(&mut copied, header.index, output);
                    }
                }
            }
        }
        progress.segment_bytes = groups.offset();
        self.append(storage, segment.before, &mut progress.written, &copied.into_bytes())?;
        if is_complete {
            self.complete(storage, segment.before.next(), progress.written)?;
        }
        Ok(is_complete)
    }

    /// Merges the next file before `outputs.keep_before`. Returns true when a single file has
    /// replaced them.
    fn merge_file(
        &mut self,
        storage: &mut dyn Storage,
        progress: &mut CopyProgress,
        outputs: &Outputs<'_>,
    ) -> Stored<bool> {
        let next = self.files.iter().skip(1).map(|file| file.first);
        let old = next.take_while(|&first| first <= outputs.keep_before).count();
        if old == 0 {
            return Ok(true);
        }
        let first = self.files[0].first;
        if let Some(file) = self.files[..old].get(progress.files) {
            // If the selected outputs are still too large, only the newest ones are kept.
            let budget = (self.max_bytes / 2).saturating_sub(progress.written);
            let frames = kept_frames(storage, &file.name, outputs.keep, budget)?;
            let index = Index(file.first.0.saturating_sub(1));
            let before = LogPosition { index, ..LogPosition::default() };
            self.append(storage, before, &mut progress.written, &frames)?;
            progress.files += 1;
            return Ok(false);
        }
        self.complete(storage, first, progress.written)?;
        // The new file, if there is one, has replaced the first one.
        let replaced = if progress.written > 0 { 1 } else { 0 };
        for file in self.files.drain(replaced..old) {
            remove_if_there(storage, &file.name)?;
        }
        Ok(true)
    }

    /// Appends frames to the new tail file, which has `written` bytes. The file is only created
    /// when there is something to write.
    fn append(
        &self,
        storage: &mut dyn Storage,
        before: LogPosition,
        written: &mut u64,
        frames: &[u8],
    ) -> Stored<()> {
        if frames.is_empty() {
            return Ok(());
        }
        if *written == 0 {
            remove_if_there(storage, TAILS_BESIDE)?;
            storage.create_new(TAILS_BESIDE)?;
            let header = seal(MAGIC, &FileHeader::of_log(self.owner, before));
            storage.append(TAILS_BESIDE, &header)?;
            *written = header.len() as u64;
        }
        storage.append(TAILS_BESIDE, frames)?;
        *written += frames.len() as u64;
        Ok(())
    }

    /// Syncs the new tail file, if there is one, and gives it its final name.
    fn complete(&mut self, storage: &mut dyn Storage, first: Index, written: u64) -> Stored<()> {
        if written == 0 {
            return Ok(());
        }
        let name = tails_name(first);
        storage.sync_data(TAILS_BESIDE)?;
        storage.rename(TAILS_BESIDE, &name)?;
        storage.close(&name);
        self.add(first, written);
        storage.sync_dir_of(&name)
    }
}

/// The position of a frame in its file.
#[derive(Clone, Copy, Debug)]
struct FramePosition {
    crc: u32,
    index: Index,
    offset: u64,
    length: usize,
}

impl FramePosition {
    /// The contents of the frame; `None` if they are damaged.
    fn read(&self, storage: &dyn Storage, name: &str) -> Stored<Option<Vec<u8>>> {
        let mut bytes = vec![0; self.length];
        let read = storage.read_at(name, self.offset + FRAME_HEADER_BYTES as u64, &mut bytes)?;
        let whole = read == bytes.len() && crc(self.index, &bytes) == self.crc;
        Ok(whole.then_some(bytes))
    }
}

/// Passes the frames of a file to `visit`, from `offset` on. Stops at the first invalid frame.
fn walk(
    storage: &dyn Storage,
    name: &str,
    mut offset: u64,
    visit: &mut dyn FnMut(FramePosition) -> ControlFlow<()>,
) -> Stored<()> {
    let mut block = vec![0; MARK_BYTES as usize];
    let mut start = offset;
    let mut filled = storage.read_at(name, start, &mut block)?;
    loop {
        let at = (offset - start) as usize;
        if at + FRAME_HEADER_BYTES > filled {
            start = offset;
            filled = storage.read_at(name, start, &mut block)?;
            if filled < FRAME_HEADER_BYTES {
                return Ok(());
            }
            continue;
        }
        let Ok((crc, length, index)) = Decoder::new(&block[at..]).get::<(u32, u32, Index)>() else {
            return Ok(());
        };
        let length = length as usize;
        if length > PAYLOAD_MAX_BYTES
            || visit(FramePosition { crc, index, offset, length }).is_break()
        {
            return Ok(());
        }
        offset += (FRAME_HEADER_BYTES + length) as u64;
    }
}

fn marks_of(storage: &dyn Storage, name: &str) -> Stored<Vec<(Index, u64)>> {
    let mut marks: Vec<(Index, u64)> = Vec::new();
    walk(storage, name, FILE_HEADER_BYTES as u64, &mut |frame| {
        if marks.last().is_none_or(|&(_, at)| frame.offset >= at + MARK_BYTES) {
            marks.push((frame.index, frame.offset));
        }
        ControlFlow::Continue(())
    })?;
    Ok(marks)
}

/// The frames of the records in `keep`, in order. If they exceed the budget, only the newest are
/// returned.
fn kept_frames(
    storage: &dyn Storage,
    name: &str,
    keep: &[Index],
    mut budget: u64,
) -> Stored<Vec<u8>> {
    let mut found = Vec::new();
    walk(storage, name, FILE_HEADER_BYTES as u64, &mut |frame| {
        if keep.binary_search(&frame.index).is_ok() {
            found.push(frame);
        }
        ControlFlow::Continue(())
    })?;
    let fits = |frame: &&FramePosition| {
        let left = budget.checked_sub((FRAME_HEADER_BYTES + frame.length) as u64);
        budget = left.unwrap_or(0);
        left.is_some()
    };
    let mut newest: Vec<&FramePosition> = found.iter().rev().take_while(fits).collect();
    newest.reverse();
    let mut frames = Encoder::new();
    for frame in newest {
        if let Some(bytes) = frame.read(storage, name)? {
            put_frame(&mut frames, frame.index, &bytes);
        }
    }
    Ok(frames.into_bytes())
}

fn put_frame(out: &mut Encoder, index: Index, bytes: &[u8]) {
    out.u32(crc(index, bytes)).u32(bytes.len() as u32).u64(index.0).raw(bytes);
}

fn crc(index: Index, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&(bytes.len() as u32).to_le_bytes());
    hasher.update(&index.0.to_le_bytes());
    hasher.update(bytes);
    hasher.finalize()
}

fn tails_name(first: Index) -> String {
    format!("{PREFIX}{:016x}", first.0)
}

fn parse_name(name: &str) -> Option<Index> {
    let first = Index(u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()?);
    (tails_name(first) == name).then_some(first)
}

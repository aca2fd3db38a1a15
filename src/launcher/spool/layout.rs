//! Which files the spool has, and which of them must go. This table touches no disk.
//!
//! | when | what goes |
//! |---|---|
//! | a run has printed more than its `output_limit` | its oldest file after the first half |
//! | more than [`COPIES_MAX`] files only repeat what the journal has | the oldest of them |
//! | a run ended longer than [`AGE_MAX`] ago | its files, when the next run ends |
//! | all files need too much space, or are too many | the oldest file that repeats the journal |
//! | there is none of those | the oldest file of an ended run |
//! | there is none of those either | the file in the middle of the longest open output |
//!
//! An open run always keeps its last file. If nothing can go, new output is dropped.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_base::ident::RunId;

/// The length of a full file. Each file ends at the next multiple of this or earlier.
pub const FILE_BYTES: u64 = 1024 * 1024;
/// Most files, so that the table and the directory stay small.
const FILES_MAX: usize = 32_768;
/// Most files that only repeat what the journal has. They serve readers who ask for the output
/// before the end of the run is committed.
const COPIES_MAX: usize = 1_024;
/// How long the output of an ended run is kept: until the next run of a monthly job has ended.
const AGE_MAX: Duration = Duration::from_hours(32 * 24);
/// The unit in which file systems usually allocate space.
const BLOCK_BYTES: u64 = 4_096;

/// A file with output of one run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpoolFile {
    pub(super) run: RunId,
    /// How many bytes the run had printed before the first byte of this file.
    pub offset: u64,
    /// Its size in bytes.
    pub length: u64,
}

impl SpoolFile {
    fn end(&self) -> u64 {
        self.offset + self.length
    }

    fn taken_bytes(&self) -> u64 {
        self.length.next_multiple_of(BLOCK_BYTES)
    }
}

/// Where the next output of a run belongs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Allocation {
    /// The offset of the file in the output of the run.
    pub(super) file_offset: u64,
    /// Whether the file must be created.
    pub(super) is_new: bool,
    /// How many bytes fit into the file.
    pub(super) room: usize,
}

/// A file of an ended run.
#[derive(Clone, Copy, Debug)]
struct EndedFile {
    file: SpoolFile,
    /// When the run ended, in seconds.
    ended_s: i64,
}

/// The table.
#[derive(Debug, Default)]
pub(super) struct SpoolLayout {
    bytes_max: u64,
    taken_bytes: u64,
    count: usize,
    open: BTreeMap<RunId, Vec<SpoolFile>>,
    /// The files of ended runs, oldest first.
    ended: VecDeque<EndedFile>,
    /// The files that only repeat what the journal has, oldest first.
    copies: VecDeque<SpoolFile>,
    /// The files to remove from the disk.
    removed: Vec<SpoolFile>,
}

impl SpoolLayout {
    /// Adds a file of an earlier launcher, oldest first. Its run has ended, as far as this launcher
    /// can know.
    pub(super) fn add_existing(&mut self, file: SpoolFile, ended_s: i64) {
        self.taken_bytes += file.taken_bytes();
        self.count += 1;
        self.ended.push_back(EndedFile { file, ended_s });
    }

    /// The runs with files that have not ended.
    pub(super) fn open_runs(&self) -> BTreeSet<RunId> {
        self.open.keys().copied().collect()
    }

    /// Notes that these runs have not ended, although their files were found.
    pub(super) fn reopen(&mut self, runs: &BTreeSet<RunId>) {
        for ended in std::mem::take(&mut self.ended) {
            if runs.contains(&ended.file.run) {
                self.open.entry(ended.file.run).or_default().push(ended.file);
            } else {
                self.ended.push_back(ended);
            }
        }
        for files in self.open.values_mut() {
            files.sort_unstable_by_key(|file| file.offset);
        }
    }

    /// Sets how much space all files may take.
    pub(super) fn limit(&mut self, bytes_max: u64) {
        self.bytes_max = bytes_max;
        self.shrink_to(bytes_max);
    }

    /// Removes files until they take `bytes` less, if so many can go.
    pub(super) fn free(&mut self, bytes: u64) {
        self.shrink_to(self.taken_bytes.saturating_sub(bytes));
    }

    /// Where to write `length` bytes of a run that begin at the offset `at`. `None` if they must be
    /// dropped. The run keeps at least `limit` bytes of all its output.
    pub(super) fn allocate(
        &mut self,
        run: RunId,
        at: u64,
        length: usize,
        limit: u64,
    ) -> Option<Allocation> {
        let appendable = self.appendable_file(run, at);
        let is_new = appendable.is_none();
        if is_new {
            self.shorten(run, limit);
        }
        let room = length.min((FILE_BYTES - at % FILE_BYTES) as usize);
        let file = appendable.unwrap_or(SpoolFile { run, offset: at, length: 0 });
        let longer = SpoolFile { length: file.length + room as u64, ..file };
        let growth = longer.taken_bytes() - file.taken_bytes();
        while self.taken_bytes + growth > self.bytes_max || (is_new && self.count >= FILES_MAX) {
            let file = self.take_least_needed()?;
            self.remove(file);
        }
        Some(Allocation { file_offset: file.offset, is_new, room })
    }

    /// Notes that `length` bytes were written to what [`SpoolLayout::allocate`] returned.
    pub(super) fn wrote(&mut self, run: RunId, allocation: Allocation, length: usize) {
        let files = self.open.entry(run).or_default();
        if allocation.is_new {
            files.push(SpoolFile { run, offset: allocation.file_offset, length: 0 });
            self.count += 1;
        }
        if let Some(file) = files.last_mut() {
            self.taken_bytes -= file.taken_bytes();
            file.length += length as u64;
            self.taken_bytes += file.taken_bytes();
        }
    }

    /// Notes that a run has ended. `is_copied` says whether the journal gets its whole output.
    pub(super) fn end(&mut self, run: RunId, is_copied: bool, now_s: i64) {
        let files = self.open.remove(&run).unwrap_or_default();
        if is_copied {
            self.copies.extend(files);
        } else {
            self.ended.extend(files.into_iter().map(|file| EndedFile { file, ended_s: now_s }));
        }
        while self.copies.len() > COPIES_MAX
            && let Some(oldest) = self.copies.pop_front()
        {
            self.remove(oldest);
        }
        while let Some(&oldest) = self.ended.front()
            && now_s.saturating_sub(oldest.ended_s) >= AGE_MAX.as_secs() as i64
        {
            self.ended.pop_front();
            self.remove(oldest.file);
        }
    }

    /// Forgets the files of an ended run whose id is used again, after a new cluster was created in
    /// the same directory.
    pub(super) fn forget(&mut self, run: RunId) {
        let files = self.ended.iter().map(|ended| &ended.file).chain(&self.copies);
        let forgotten: Vec<SpoolFile> = files.filter(|file| file.run == run).copied().collect();
        self.ended.retain(|ended| ended.file.run != run);
        self.copies.retain(|file| file.run != run);
        for file in forgotten {
            self.remove(file);
        }
    }

    /// The files to remove from the disk. Call this after every other method.
    pub(super) fn take_removed(&mut self) -> Vec<SpoolFile> {
        std::mem::take(&mut self.removed)
    }

    /// Makes room for a further file of an open run that has reached its own limit.
    fn shorten(&mut self, run: RunId, limit: u64) {
        let Some(files) = self.open.get_mut(&run) else { return };
        let mut kept: u64 = files.iter().map(|file| file.length).sum();
        let mut removed = Vec::new();
        // Without the additional file, the run would keep less than its limit.
        while kept >= limit.saturating_add(FILE_BYTES) && files.len() > 1 {
            let file = remove_middle(files);
            kept -= file.length;
            removed.push(file);
        }
        for file in removed {
            self.remove(file);
        }
    }

    /// The last file of an open run, if it ends at the offset `at` and is not full.
    fn appendable_file(&self, run: RunId, at: u64) -> Option<SpoolFile> {
        let last = *self.open.get(&run)?.last()?;
        if last.end() == at && !at.is_multiple_of(FILE_BYTES) { Some(last) } else { None }
    }

    /// Removes files until they take at most `bytes`, or no further one can go.
    fn shrink_to(&mut self, bytes: u64) {
        while self.taken_bytes > bytes {
            let Some(file) = self.take_least_needed() else { return };
            self.remove(file);
        }
    }

    /// Takes the file that is needed least from its list; `None` if none can go.
    fn take_least_needed(&mut self) -> Option<SpoolFile> {
        if let Some(copy) = self.copies.pop_front() {
            return Some(copy);
        }
        if let Some(ended) = self.ended.pop_front() {
            return Some(ended.file);
        }
        let longest = self.open.values_mut().max_by_key(|files| files.len())?;
        if longest.len() > 1 { Some(remove_middle(longest)) } else { None }
    }

    /// Marks a file for removal that was taken from its list.
    fn remove(&mut self, file: SpoolFile) {
        self.taken_bytes -= file.taken_bytes();
        self.count -= 1;
        self.removed.push(file);
    }
}

/// Removes the oldest file after the first half of `files`, which has at least two.
fn remove_middle(files: &mut Vec<SpoolFile>) -> SpoolFile {
    files.remove((files.len() - 1) / 2)
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;
    use crate::testing::run;

    const MIB: u64 = FILE_BYTES;

    fn with_room(bytes_max: u64) -> SpoolLayout {
        SpoolLayout { bytes_max, ..SpoolLayout::default() }
    }

    /// Prints `length` bytes in pieces of `piece` bytes. Returns how many were dropped.
    fn print(
        layout: &mut SpoolLayout,
        number: u64,
        at: u64,
        length: u64,
        piece: u64,
        limit: u64,
    ) -> u64 {
        let mut next = at;
        let end = at + length;
        let mut dropped = 0;
        while next < end {
            let count = piece.min(end - next);
            let allocation = layout.allocate(run(number), next, count as usize, limit);
            let Some(allocation) = allocation else {
                (dropped, next) = (dropped + count, next + count);
                continue;
            };
            assert!(
                allocation.file_offset <= next && allocation.file_offset / MIB == next / MIB,
                "{allocation:?} at {next}"
            );
            layout.wrote(run(number), allocation, allocation.room);
            next += allocation.room as u64;
        }
        dropped
    }

    /// What is kept of a run, as offset and length of each file.
    fn kept(layout: &SpoolLayout, number: u64) -> Vec<(u64, u64)> {
        let ended = layout.ended.iter().map(|ended| &ended.file).chain(&layout.copies);
        let files = layout.open.values().flatten().chain(ended);
        files
            .filter(|file| file.run == run(number))
            .map(|file| (file.offset, file.length))
            .collect()
    }

    #[test]
    fn a_run_keeps_the_first_half_and_the_last_part_of_its_output() {
        for (limit, printed, first, last, count) in [
            (MIB, 5, 0, 0, 1),
            (MIB, MIB, 0, 0, 1),
            (MIB, 2 * MIB, 0, 1, 2),
            (MIB, 2 * MIB + 1, 1, 2, 2),
            (4 * MIB, 5 * MIB, 0, 4, 5),
            (4 * MIB, 5 * MIB + 1, 0, 5, 5),
            (4 * MIB, 100 * MIB, 0, 99, 5),
            (16 * MIB, 1_000 * MIB, 0, 999, 17),
            (16 * MIB + 1, 1_000 * MIB, 0, 999, 18),
        ] {
            let mut layout = with_room(u64::MAX);
            assert_eq!(print(&mut layout, 1, 0, printed, 65_536, limit), 0);
            let files = kept(&layout, 1);
            assert_eq!(files.len(), count, "{limit} {printed}");
            assert_eq!(files[0].0, first * MIB, "{limit} {printed}");
            assert_eq!(files[count - 1].0, last * MIB, "{limit} {printed}");
            let bytes: u64 = files.iter().map(|(_, length)| length).sum();
            assert!(bytes >= limit.min(printed), "{limit} {printed}: {bytes}");
            let gaps = files.array_windows().filter(|[file, next]| file.0 + file.1 != next.0);
            assert!(gaps.count() <= 1, "{files:?}");
            let in_first_half = files.iter().filter(|file| file.0 + file.1 <= limit / 2).count();
            assert!(limit < 2 * MIB || printed < limit || in_first_half as u64 == limit / 2 / MIB);
        }
    }

    /// Each row prints one more file, and has the number of files that each run keeps then.
    #[test]
    fn the_oldest_ended_runs_go_first_and_an_open_run_keeps_its_last_file() {
        let mut layout = with_room(8 * MIB);
        for (number, files) in [(1, 2), (2, 1), (3, 3), (4, 1)] {
            print(&mut layout, number, 0, files * MIB, MIB, 100 * MIB);
        }
        layout.end(run(1), false, 0);
        // The journal has the output of this run, too.
        layout.end(run(2), true, 0);
        let mut next = [0, 2, 1, 3, 1, 0, 0, 0, 0, 0, 0];
        for (number, is_kept, wanted) in [
            (4, true, [2, 1, 3, 2, 0, 0]),
            (4, true, [2, 0, 3, 3, 0, 0]),
            (4, true, [1, 0, 3, 4, 0, 0]),
            (3, true, [0, 0, 4, 4, 0, 0]),
            (5, true, [0, 0, 4, 3, 1, 0]),
            (6, true, [0, 0, 3, 3, 1, 1]),
            (6, true, [0, 0, 3, 2, 1, 2]),
        ] {
            let at = next[number as usize] * MIB;
            next[number as usize] += 1;
            let dropped = print(&mut layout, number, at, MIB, MIB, 100 * MIB);
            assert_eq!(dropped == 0, is_kept, "run {number}");
            let files = (1..=6).map(|number| kept(&layout, number).len());
            assert!(files.eq(wanted), "run {number}: {layout:?}");
        }
        // When each run has only one file left, new output is dropped.
        layout.limit(4 * MIB);
        assert_eq!(print(&mut layout, 7, 0, MIB, MIB, 100 * MIB), MIB);
        assert_eq!(kept(&layout, 6), [(MIB, MIB)]);
        layout.end(run(6), false, 0);
        assert_eq!(print(&mut layout, 7, MIB, MIB, MIB, 100 * MIB), 0);
        assert_eq!((kept(&layout, 6), kept(&layout, 7)), (vec![], vec![(MIB, MIB)]));
    }

    #[test]
    fn files_are_removed_when_they_are_too_old_or_too_many() {
        let mut layout = with_room(u64::MAX);
        let day = 86_400;
        for (number, ended_s) in [(1, 0), (2, day), (3, 31 * day)] {
            print(&mut layout, number, 0, 2 * MIB, MIB, 100 * MIB);
            layout.end(run(number), false, ended_s);
        }
        for (now_s, wanted) in [(32 * day - 1, 3), (32 * day, 2), (33 * day, 1), (63 * day, 0)] {
            layout.end(run(9), false, now_s);
            assert_eq!(layout.ended.len(), 2 * wanted, "second {now_s}");
        }
        for number in 0..=COPIES_MAX as u64 {
            print(&mut layout, number, 0, 5, 5, MIB);
            layout.end(run(number), true, 0);
        }
        assert_eq!((kept(&layout, 0), kept(&layout, 1)), (vec![], vec![(0, 5)]));
        assert_eq!(layout.taken_bytes, COPIES_MAX as u64 * BLOCK_BYTES);
        for number in 0..=FILES_MAX as u64 {
            print(&mut layout, 10_000 + number, 0, 5, 5, MIB);
        }
        assert_eq!((layout.count, layout.copies.len()), (FILES_MAX, 0));
    }

    #[test]
    fn random_output_never_exceeds_the_limits() {
        for seed in 0..300 {
            let mut rng = Rng::new(seed);
            let mut layout = with_room(rng.below(20) * MIB / 2);
            let mut on_disk = BTreeMap::new();
            let mut printed = BTreeMap::<u64, u64>::new();
            for _ in 0..300 {
                let number = rng.below(5);
                if rng.chance(1, 12) {
                    layout.end(run(number), rng.chance(1, 2), 0);
                    // Its number is used again.
                    layout.forget(run(number));
                    printed.remove(&number);
                } else {
                    let at = printed.entry(number).or_default();
                    let length = 1 + rng.below(2 * MIB) as usize;
                    if let Some(allocation) = layout.allocate(run(number), *at, length, MIB) {
                        let count = allocation.room.min(1 + rng.below(2 * MIB) as usize);
                        layout.wrote(run(number), allocation, count);
                        *on_disk.entry((run(number), allocation.file_offset)).or_insert(0) +=
                            count as u64;
                    }
                    *at += length as u64;
                }
                for file in layout.take_removed() {
                    let found = on_disk.remove(&(file.run, file.offset));
                    assert_eq!(found, Some(file.length), "seed {seed}");
                }
                let taken: u64 = on_disk.values().map(|it| it.next_multiple_of(BLOCK_BYTES)).sum();
                assert_eq!((layout.taken_bytes, layout.count), (taken, on_disk.len()), "{seed}");
                assert!(taken <= layout.bytes_max, "seed {seed}");
            }
        }
    }
}

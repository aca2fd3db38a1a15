//! The journal's storage over real files.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use bellwether_base::rng::Rng;
use bellwether_consensus::journal::storage::{Blocks, Storage, StorageError, Stored};
use bellwether_sys::file::{Access, Dir, Metadata, allocate, is_open_once};

/// The directory of segments in a data directory.
pub(crate) const SEGMENTS_DIR: &str = "journal";
/// Size of one write, in bytes, on file systems where only writing reserves space.
const WRITE_BYTES: usize = 64 * 1024;
/// How many bytes of a replaced file are freed in one step, which takes a disk a few milliseconds.
const FREED_AT_ONCE: u64 = 8 * 1024 * 1024;

/// Disk space is allocated in multiples of this many bytes.
const BLOCK_BYTES: u64 = 4_096;
/// The most that a file system takes for its own notes about the blocks of a log, in bytes.
const EXTENTS_MAX_BYTES: u64 = 64 * 1024;

/// The types of btrfs, ZFS, bcachefs and NILFS in statfs(2).
const COPY_ON_WRITE: [u64; 4] = [0x9123_683e, 0x2fc1_2fc1, 0xca45_1a4e, 0x3434];
/// The type of overlayfs, which does not tell on which file system it writes.
const OVERLAY: u64 = 0x794c_7630;

/// One data directory.
#[derive(Debug)]
pub struct FileStorage {
    top: Dir,
    segments: Dir,
    /// Files that are written to, kept open so that an append needs few system calls.
    open: BTreeMap<String, File>,
    /// Large files that were replaced, and how many bytes of each are still to be freed.
    replaced: Vec<(File, u64)>,
    /// The offset up to which disk space is allocated, for the files that this process has created,
    /// truncated or allocated space for.
    allocated: BTreeMap<String, u64>,
}

impl FileStorage {
    /// The storage in the directory `top`. Creates the directory of segments if it does not exist.
    pub fn open(top: Dir) -> io::Result<Self> {
        match top.make_dir(SEGMENTS_DIR) {
            Ok(()) => top.sync()?,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        let segments = top.open_dir(SEGMENTS_DIR)?;
        Ok(Self::new(top, segments))
    }

    /// The storage in the directory `top`, which has no directory of segments.
    pub(super) fn flat(top: Dir) -> io::Result<Self> {
        Ok(Self::new(top.try_clone()?, top))
    }

    fn new(top: Dir, segments: Dir) -> Self {
        let open = BTreeMap::new();
        Self { top, segments, open, replaced: Vec::new(), allocated: BTreeMap::new() }
    }

    /// The length of `file`, and the offset up to which it has disk space.
    fn extent(&self, file: &str) -> Stored<Range<u64>> {
        let found = self.metadata(file)?;
        // A start on a full disk keeps the files, and only their blocks tell what is left.
        let estimate = found.taken_bytes.saturating_sub(EXTENTS_MAX_BYTES);
        let end = self.allocated.get(file).copied().unwrap_or(estimate);
        Ok(found.length..end.max(found.length))
    }

    fn metadata(&self, file: &str) -> Stored<Metadata> {
        let (dir, name) = self.place(file);
        match dir.metadata(name) {
            Ok(Some(found)) => Ok(found),
            Ok(None) => Err(StorageError::NotFound),
            Err(error) => Err(failed("look at", file, &error)),
        }
    }

    /// The data directory.
    pub(crate) fn top(&self) -> &Dir {
        &self.top
    }

    fn place<'a>(&self, file: &'a str) -> (&Dir, &'a str) {
        match file.strip_prefix("journal/") {
            Some(name) => (&self.segments, name),
            None => (&self.top, file),
        }
    }

    fn writable(&mut self, file: &str) -> io::Result<&File> {
        if !self.open.contains_key(file) {
            let (dir, name) = self.place(file);
            let opened = dir.file(name, Access::Write)?;
            self.open.insert(file.to_owned(), opened);
        }
        self.open.get(file).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Storage for FileStorage {
    fn list(&self) -> Stored<Vec<String>> {
        let mut all = names(&self.top, "").map_err(|error| failed("list", ".", &error))?;
        all.extend(
            names(&self.segments, "journal/").map_err(|e| failed("list", SEGMENTS_DIR, &e))?,
        );
        Ok(all)
    }

    fn length(&self, file: &str) -> Stored<u64> {
        Ok(self.metadata(file)?.length)
    }

    fn read_at(&self, file: &str, offset: u64, buffer: &mut [u8]) -> Stored<usize> {
        let (dir, name) = self.place(file);
        let opened;
        let from = match self.open.get(file) {
            Some(kept) => kept,
            None => {
                opened = dir.file(name, Access::Read).map_err(|e| failed("open", file, &e))?;
                &opened
            }
        };
        fill(from, offset, buffer).map_err(|error| failed("read", file, &error))
    }

    fn create_new(&mut self, file: &str) -> Stored<()> {
        let (dir, name) = self.place(file);
        let made = dir.file(name, Access::CreateNew).map_err(|e| failed("create", file, &e))?;
        self.open.insert(file.to_owned(), made);
        self.allocated.insert(file.to_owned(), 0);
        Ok(())
    }

    fn append(&mut self, file: &str, bytes: &[u8]) -> Stored<()> {
        // Get the length by name, not from the open handle, to notice a file that was deleted.
        let end = self.length(file).map_err(|error| error.of_expected_file("write", file))?;
        self.write_at(file, end, bytes)
    }

    fn write_at(&mut self, file: &str, offset: u64, bytes: &[u8]) -> Stored<()> {
        let written = self.writable(file).and_then(|to| to.write_all_at(bytes, offset));
        written.map_err(|error| failed("write", file, &error))
    }

    fn truncate(&mut self, file: &str, length: u64) -> Stored<()> {
        self.allocated.insert(file.to_owned(), 0);
        let cut = self.writable(file).and_then(|to| to.set_len(length));
        cut.map_err(|error| failed("truncate", file, &error))
    }

    fn sync_data(&mut self, file: &str) -> Stored<()> {
        let synced = self.writable(file).and_then(File::sync_data);
        synced.map_err(|error| failed("sync", file, &error))
    }

    fn sync_dir_of(&mut self, file: &str) -> Stored<()> {
        let (dir, _) = self.place(file);
        dir.sync().map_err(|error| failed("sync the directory of", file, &error))
    }

    fn rename(&mut self, from: &str, to: &str) -> Stored<()> {
        let old = self.open.remove(to);
        let (dir, from_name) = self.place(from);
        let (_, to_name) = self.place(to);
        let old = old.or_else(|| dir.file(to_name, Access::Write).ok());
        dir.rename(from_name, to_name).map_err(|error| failed("rename", from, &error))?;
        // If another process still reads the old file, its space is freed when that process closes
        // it.
        let old = old.and_then(|old| Some((old.metadata().ok()?.len(), old)));
        let large = old.filter(|(length, old)| *length > FREED_AT_ONCE && is_open_once(old));
        self.replaced.extend(large.map(|(length, old)| (old, length)));
        if let Some(kept) = self.open.remove(from) {
            self.open.insert(to.to_owned(), kept);
        }
        let end = self.allocated.remove(from).unwrap_or(0);
        self.allocated.insert(to.to_owned(), end);
        Ok(())
    }

    fn remove(&mut self, file: &str) -> Stored<()> {
        self.allocated.remove(file);
        self.open.remove(file);
        let (dir, name) = self.place(file);
        match dir.unlink(name) {
            Ok(true) => Ok(()),
            Ok(false) => Err(StorageError::NotFound),
            Err(error) => Err(failed("remove", file, &error)),
        }
    }

    fn close(&mut self, file: &str) {
        self.open.remove(file);
    }

    fn may_replace(&self, file: &str) -> bool {
        // If this is not known, the attempt will tell.
        self.free_bytes().unwrap_or(u64::MAX) > self.bytes_beyond(file).unwrap_or(0)
    }

    fn free_step(&mut self) -> bool {
        if let Some((file, left)) = self.replaced.last_mut() {
            *left = left.saturating_sub(FREED_AT_ONCE);
            // If it cannot be truncated, closing it frees it.
            if file.set_len(*left).is_err() || *left == 0 {
                self.replaced.pop();
            }
        }
        self.replaced.is_empty()
    }
}

impl Blocks for FileStorage {
    fn free_bytes(&self) -> Stored<u64> {
        self.top.free_bytes().map_err(|error| failed("look at", ".", &error))
    }

    fn reserve(&mut self, file: &str, bytes: u64) -> Stored<()> {
        // Do not keep this file open: the kernel frees the blocks of a deleted file only when no
        // process has it open.
        let (dir, name) = self.place(file);
        let made = dir.file(name, Access::CreateNew).map_err(|e| failed("create", file, &e))?;
        // Some file systems can't reserve blocks, and some claim to have reserved them.
        let allocated = allocate(&made, 0, bytes).and_then(|()| made.set_len(bytes));
        if allocated.is_ok() && self.reserved_bytes(file)? == bytes {
            return Ok(());
        }
        write_out(&made, bytes).map_err(|error| failed("reserve", file, &error))
    }

    fn reserved_bytes(&self, file: &str) -> Stored<u64> {
        let found = self.metadata(file)?;
        if !found.is_file {
            let detail = "it is not a file".to_owned();
            return Err(StorageError::Other { op: "use", file: file.to_owned(), detail });
        }
        Ok(if found.taken_bytes >= found.length { found.length } else { 0 })
    }

    fn bytes_beyond(&self, file: &str) -> Stored<u64> {
        let extent = self.extent(file)?;
        Ok(extent.end - extent.start)
    }

    fn allocate_beyond(&mut self, file: &str, bytes: u64) -> Stored<()> {
        // If tmpfs fails, it frees all of the range, also what was allocated before.
        let from = self.extent(file)?.end;
        let end = (from + bytes).next_multiple_of(BLOCK_BYTES);
        let done = self.writable(file).and_then(|to| allocate(to, from, end - from));
        done.map_err(|error| failed("reserve", file, &error))?;
        self.allocated.insert(file.to_owned(), end);
        Ok(())
    }

    fn copies_on_write(&self) -> Option<bool> {
        match self.top.file_system()? {
            OVERLAY => None,
            found => Some(COPY_ON_WRITE.contains(&found)),
        }
    }
}

/// Fills `file` with random bytes, for file systems that reserve space only for data that they
/// cannot compress.
fn write_out(file: &File, bytes: u64) -> io::Result<()> {
    let mut rng = Rng::new(bytes);
    let mut at = 0;
    while at < bytes {
        let mut block: Vec<u8> = std::iter::repeat_with(|| rng.next_u64().to_le_bytes())
            .take(WRITE_BYTES / 8)
            .flatten()
            .collect();
        block.truncate(usize::try_from(bytes - at).unwrap_or(WRITE_BYTES).min(WRITE_BYTES));
        file.write_all_at(&block, at)?;
        at += block.len() as u64;
    }
    file.sync_data()
}

/// A data directory that is only read, perhaps while an agent writes to it. Every change is
/// refused.
///
/// The last file stays open, so that it is read to its end even if it is replaced or removed
/// meanwhile.
#[derive(Debug)]
pub struct ReadStorage {
    top: Dir,
    segments: Option<Dir>,
    kept: RefCell<Option<(String, File)>>,
}

impl ReadStorage {
    /// The directory behind `top`.
    ///
    /// # Errors
    /// When the directory of segments exists but cannot be opened.
    pub fn open(top: Dir) -> io::Result<Self> {
        let segments = match top.open_dir(SEGMENTS_DIR) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            segments => Some(segments?),
        };
        Ok(Self { top, segments, kept: RefCell::new(None) })
    }

    fn with_file<T>(&self, file: &str, read: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        let mut kept = self.kept.borrow_mut();
        if kept.as_ref().is_none_or(|(name, _)| name != file) {
            let (dir, name) = match file.strip_prefix("journal/") {
                Some(name) => (self.segments.as_ref(), name),
                None => (Some(&self.top), file),
            };
            let dir = dir.ok_or(io::ErrorKind::NotFound)?;
            *kept = Some((file.to_owned(), dir.file(name, Access::Read)?));
        }
        match &*kept {
            Some((_, opened)) => read(opened),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }
}

impl Storage for ReadStorage {
    fn list(&self) -> Stored<Vec<String>> {
        let mut all = names(&self.top, "").map_err(|error| failed("list", ".", &error))?;
        if let Some(segments) = &self.segments {
            all.extend(names(segments, "journal/").map_err(|e| failed("list", SEGMENTS_DIR, &e))?);
        }
        Ok(all)
    }

    fn length(&self, file: &str) -> Stored<u64> {
        let found = self.with_file(file, |opened| opened.metadata().map(|found| found.len()));
        found.map_err(|error| failed("open", file, &error))
    }

    fn read_at(&self, file: &str, offset: u64, buffer: &mut [u8]) -> Stored<usize> {
        let filled = self.with_file(file, |opened| fill(opened, offset, buffer));
        filled.map_err(|error| failed("read", file, &error))
    }

    fn create_new(&mut self, _: &str) -> Stored<()> {
        Err(StorageError::ReadOnly)
    }

    fn append(&mut self, _: &str, _: &[u8]) -> Stored<()> {
        Err(StorageError::ReadOnly)
    }

    fn write_at(&mut self, _: &str, _: u64, _: &[u8]) -> Stored<()> {
        Err(StorageError::ReadOnly)
    }

    fn truncate(&mut self, _: &str, _: u64) -> Stored<()> {
        Err(StorageError::ReadOnly)
    }

    fn sync_data(&mut self, _: &str) -> Stored<()> {
        Err(StorageError::ReadOnly)
    }

    fn sync_dir_of(&mut self, _: &str) -> Stored<()> {
        Err(StorageError::ReadOnly)
    }

    fn rename(&mut self, _: &str, _: &str) -> Stored<()> {
        Err(StorageError::ReadOnly)
    }

    fn remove(&mut self, _: &str) -> Stored<()> {
        Err(StorageError::ReadOnly)
    }
}

fn names(dir: &Dir, prefix: &str) -> io::Result<Vec<String>> {
    let found = dir.list()?.into_iter().filter_map(|name| name.into_string().ok());
    Ok(found.map(|name| format!("{prefix}{name}")).collect())
}

/// Reads at `offset` until `buffer` is full or the file ends.
fn fill(from: &File, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while let Some(rest) = buffer.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match from.read_at(rest, offset.saturating_add(filled as u64)) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

fn failed(op: &'static str, file: &str, error: &io::Error) -> StorageError {
    match error.kind() {
        io::ErrorKind::NotFound => StorageError::NotFound,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => StorageError::NoSpace,
        io::ErrorKind::ReadOnlyFilesystem => StorageError::ReadOnly,
        io::ErrorKind::PermissionDenied => StorageError::Denied { op, file: file.to_owned() },
        _ => StorageError::Other { op, file: file.to_owned(), detail: error.to_string() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_files_have_all_their_blocks() {
        let temp = tempfile::tempdir().unwrap();
        let dir = Dir::open(temp.path()).unwrap();
        let mut disk = FileStorage::open(dir.try_clone().unwrap()).unwrap();
        for bytes in [1, 1 << 20, (1 << 20) + 4_097] {
            for by_writing in [false, true] {
                if !by_writing {
                    disk.reserve("kept", bytes).unwrap();
                } else {
                    let file = dir.file("kept", Access::CreateNew).unwrap();
                    write_out(&file, bytes).unwrap();
                }
                let made = dir.metadata("kept").unwrap().unwrap();
                assert!(made.length == bytes && made.taken_bytes >= bytes, "{made:?}");
                assert_eq!(disk.reserved_bytes("kept"), Ok(bytes));
                disk.remove("kept").unwrap();
                assert_eq!(disk.reserved_bytes("kept"), Err(StorageError::NotFound));
            }
        }
        dir.file("holes", Access::CreateNew).unwrap().set_len(1 << 20).unwrap();
        assert_eq!(disk.reserved_bytes("holes"), Ok(0));
    }

    #[test]
    fn the_space_beyond_the_end_of_a_file_is_known_and_never_overestimated() {
        const MIB: u64 = 1 << 20;
        let temp = tempfile::tempdir().unwrap();
        let dir = Dir::open(temp.path()).unwrap();
        let open = || FileStorage::open(dir.try_clone().unwrap()).unwrap();
        let mut disk = open();
        disk.create_new("log").unwrap();
        for (step, wanted) in [
            ("allocate", MIB..=MIB),
            ("append", MIB / 2..=MIB / 2),
            ("restart", MIB / 2 - EXTENTS_MAX_BYTES..=MIB / 2),
            ("truncate", 0..=0),
            ("allocate", MIB..=MIB + BLOCK_BYTES),
            ("replace", 0..=0),
        ] {
            match step {
                "allocate" => disk.allocate_beyond("log", MIB).unwrap(),
                "append" => disk.append("log", &vec![1; MIB as usize / 2]).unwrap(),
                "restart" => disk = open(),
                "truncate" => disk.truncate("log", 1).unwrap(),
                _ => disk.create_new("next").and_then(|()| disk.rename("next", "log")).unwrap(),
            }
            let beyond = disk.bytes_beyond("log").unwrap();
            assert!(wanted.contains(&beyond), "{step}: {beyond}");
            let found = dir.metadata("log").unwrap().unwrap();
            assert!(found.taken_bytes >= found.length + beyond, "{step}: {found:?}");
        }
    }

    /// When a snapshot replaced one of hundreds of megabytes, the disk freed that at once, and
    /// every group in the meantime waited for a fifth of a second.
    #[test]
    fn a_large_file_that_was_replaced_is_freed_in_steps_unless_somebody_reads_it() {
        for is_read in [false, true] {
            let home = tempfile::tempdir().unwrap();
            let dir = || Dir::open(home.path()).unwrap();
            let mut files = FileStorage::open(dir()).unwrap();
            for file in ["old", "new"] {
                files.create_new(file).unwrap();
                files.truncate(file, 3 * FREED_AT_ONCE + 1).unwrap();
            }
            let reader = ReadStorage::open(dir()).unwrap();
            if is_read {
                reader.length("old").unwrap();
            }
            files.rename("new", "old").unwrap();
            let steps = (0..).take_while(|_| !files.free_step()).count();
            assert_eq!(steps, if is_read { 0 } else { 3 });
            assert_eq!(reader.length("old"), Ok(3 * FREED_AT_ONCE + 1));
            assert!(files.free_step());
        }
    }

    #[test]
    fn a_directory_that_is_only_read_is_not_changed_and_open_files_stay_as_they_were() {
        let home = tempfile::tempdir().unwrap();
        let dir = || Dir::open(home.path()).unwrap();
        let mut bare = ReadStorage::open(dir()).unwrap();
        assert_eq!(bare.list(), Ok(Vec::new()));
        assert_eq!(bare.length("journal/1"), Err(StorageError::NotFound));
        for refused in [
            bare.create_new("x"),
            bare.append("x", b""),
            bare.write_at("x", 0, b""),
            bare.truncate("x", 0),
            bare.sync_data("x"),
            bare.sync_dir_of("x"),
            bare.rename("x", "y"),
            bare.remove("x"),
        ] {
            assert_eq!(refused, Err(StorageError::ReadOnly));
        }
        assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0, "something was made");

        let mut files = FileStorage::open(dir()).unwrap();
        for (file, bytes) in [("journal/1", b"older"), ("journal/2", b"newer"), ("hard", b"other")]
        {
            files.create_new(file).unwrap();
            files.append(file, bytes).unwrap();
        }
        let reader = ReadStorage::open(dir()).unwrap();
        let read = |file: &str| {
            let mut bytes = [0; 8];
            reader.read_at(file, 0, &mut bytes).map(|count| bytes[..count].to_vec())
        };
        assert_eq!((reader.length("journal/1"), read("journal/1")), (Ok(5), Ok(b"older".to_vec())));
        files.rename("journal/2", "journal/1").unwrap();
        assert_eq!(read("journal/1"), Ok(b"older".to_vec()), "it was opened before");
        assert_eq!(read("journal/2"), Err(StorageError::NotFound));
        assert_eq!(read("hard"), Ok(b"other".to_vec()));
        assert_eq!(read("journal/1"), Ok(b"newer".to_vec()), "it was opened anew");
    }
}

//! The operations that the journal needs from a disk, and their errors.
//!
//! [`Storage`] stands for one data directory and its `journal/` directory. The journal never opens
//! a file itself: the agent implements this trait with real files, and `sim` implements it in
//! memory for tests. Only [`Storage::sync_data`] (contents and length of one file) and
//! [`Storage::sync_dir_of`] (file names) make changes durable. Before that, any part of a change
//! may reach the disk, in any order, or none. The trait is modelled on redb's `StorageBackend` and
//! on the guarantees that POSIX does not give.

use std::fmt;

/// A directory of files called `name` or `journal/name`. Only the journal chooses the names.
///
/// Later calls see the effect of each call at once, as with a page cache. A failed call may have
/// had a partial effect.
pub trait Storage {
    /// The names of all files; those in the `journal` directory start with `journal/`. The list may
    /// include unrelated files. Names that are not UTF-8 may be left out.
    ///
    /// # Errors
    /// A [`StorageError`], as in all methods below.
    fn list(&self) -> Stored<Vec<String>>;

    /// The length of `file` in bytes.
    fn length(&self, file: &str) -> Stored<u64>;

    /// Reads from `offset` into `buffer` and returns the number of bytes. They are fewer than
    /// `buffer.len()` only at the end of the file.
    fn read_at(&self, file: &str, offset: u64, buffer: &mut [u8]) -> Stored<usize>;

    /// Creates an empty file that only its owner can access. Fails if the file exists.
    fn create_new(&mut self, file: &str) -> Stored<()>;

    /// Writes `bytes` at the end of `file`. After an error, any first part of them may have been
    /// written. An implementation should keep the file open, so that this takes one system call.
    fn append(&mut self, file: &str, bytes: &[u8]) -> Stored<()>;

    /// Overwrites `file` from `offset` on, and extends it if needed. After an error, any part may
    /// have been changed.
    fn write_at(&mut self, file: &str, offset: u64, bytes: &[u8]) -> Stored<()>;

    /// Shortens `file` to `length` bytes.
    fn truncate(&mut self, file: &str, length: u64) -> Stored<()>;

    /// Makes the contents and the length of `file` durable. After an error, it is unknown which
    /// writes since the last success are durable, and a successful retry does not prove that they
    /// are.
    fn sync_data(&mut self, file: &str) -> Stored<()>;

    /// Makes the file names in the directory of `file` durable: all files that were created,
    /// renamed or removed there.
    fn sync_dir_of(&mut self, file: &str) -> Stored<()>;

    /// Atomically renames `from` to `to` in the same directory, replacing `to` if it exists.
    fn rename(&mut self, from: &str, to: &str) -> Stored<()>;

    /// Removes `file`.
    fn remove(&mut self, file: &str) -> Stored<()>;

    /// Says that `file` is not written for some time, so that it need not stay open.
    fn close(&mut self, _file: &str) {}

    /// Whether the free space would give a new file the reserve that `file` has. If not, the log
    /// must stay in `file`, because other programs may take the space that it gives back.
    fn may_replace(&self, _file: &str) -> bool {
        true
    }

    /// Releases a part of the disk space of files that were replaced. Returns true when nothing is
    /// left to release. If that costs nothing on a disk, the rename already does it.
    fn free_step(&mut self) -> bool {
        true
    }
}

/// A [`Storage`] that can reserve disk space for later: as a file, or beyond the end of a file.
pub trait Blocks: Storage {
    /// The free disk space, in bytes.
    ///
    /// # Errors
    /// A [`StorageError`], as in all methods below.
    fn free_bytes(&self) -> Stored<u64>;

    /// Creates a file of `bytes` bytes and allocates disk space for all of them. Fails if the file
    /// exists. After an error, a shorter file may be left.
    fn reserve(&mut self, file: &str, bytes: u64) -> Stored<()>;

    /// The disk space that `file` reserves, in bytes: its length, or 0 if the space is not fully
    /// allocated. An error if `file` is not a regular file.
    fn reserved_bytes(&self, file: &str) -> Stored<u64>;

    /// The disk space that is allocated beyond the end of `file`, in bytes. Writes that extend the
    /// file use it up, and [`Storage::truncate`] gives it back.
    fn bytes_beyond(&self, file: &str) -> Stored<u64>;

    /// Allocates `bytes` more beyond the end of `file`.
    fn allocate_beyond(&mut self, file: &str, bytes: u64) -> Stored<()>;

    /// Whether even a write into allocated space needs free space; `None` if that is hidden.
    fn copies_on_write(&self) -> Option<bool> {
        Some(false)
    }
}

/// The result of a [`Storage`] operation.
pub type Stored<T> = Result<T, StorageError>;

/// Why a disk operation failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StorageError {
    /// The file does not exist.
    NotFound,
    /// The disk or the quota is full (`ENOSPC`, `EDQUOT`). This is the only error after which
    /// writing may continue.
    NoSpace,
    /// The file system is mounted read-only (`EROFS`).
    ReadOnly,
    /// The user of this process may not do that (`EACCES`, `EPERM`).
    Denied {
        /// The operation, as a verb.
        op: &'static str,
        /// The file.
        file: String,
    },
    /// Any other error.
    Other {
        /// The operation, as a verb.
        op: &'static str,
        /// The file.
        file: String,
        /// The message of the operating system.
        detail: String,
    },
}

impl StorageError {
    /// For a file that should exist: turns [`Self::NotFound`] into an error that names the file.
    pub fn of_expected_file(self, op: &'static str, file: &str) -> Self {
        if self == Self::NotFound {
            return Self::Other { op, file: file.to_owned(), detail: "it was removed".to_owned() };
        }
        self
    }
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound => f.write_str("the file does not exist"),
            Self::NoSpace => f.write_str("no space is left on the disk"),
            Self::ReadOnly => f.write_str("the file system is read-only"),
            Self::Denied { op, file } => write!(
                f,
                "cannot {op} {file}: permission denied; all files there must belong to the user \
                 of the agent, see chown(1)"
            ),
            Self::Other { op, file, detail } => write!(f, "cannot {op} {file}: {detail}"),
        }
    }
}

impl std::error::Error for StorageError {}

/// Maximum size of one step when files are copied, in bytes.
const STEP_BYTES: u64 = 1024 * 1024;

/// Removes `file` if it exists.
pub fn remove_if_there(storage: &mut dyn Storage, file: &str) -> Stored<()> {
    match storage.remove(file) {
        Err(StorageError::NotFound) => Ok(()),
        done => done,
    }
}

/// Atomically replaces `file` by a complete and durable new file. `write` fills the temporary file
/// `beside`, which is then synced and renamed. After a crash, either the old or the new file
/// exists, and perhaps `beside`. After [`StorageError::NoSpace`], the old file is unchanged, and
/// `beside` may exist.
pub fn replace(
    storage: &mut dyn Storage,
    beside: &str,
    file: &str,
    write: &mut dyn FnMut(&mut dyn Storage) -> Stored<()>,
) -> Stored<()> {
    remove_if_there(storage, beside)?;
    storage.create_new(beside)?;
    write(storage)?;
    storage.sync_data(beside)?;
    storage.rename(beside, file)?;
    storage.sync_dir_of(file).map_err(|error| match error {
        // The rename has already happened, and `NoSpace` would mean that nothing was changed.
        StorageError::NoSpace => {
            let detail = error.to_string();
            StorageError::Other { op: "sync the directory of", file: file.to_owned(), detail }
        }
        StorageError::NotFound
        | StorageError::ReadOnly
        | StorageError::Denied { .. }
        | StorageError::Other { .. } => error,
    })
}

/// Appends the first `length` bytes of the file `from` to the file `to`.
pub(crate) fn copy(storage: &mut dyn Storage, from: &str, to: &str, length: u64) -> Stored<()> {
    in_steps(storage, from, length, &mut |storage, _, bytes| storage.append(to, bytes))
}

/// Overwrites the first `length` bytes of `file` with themselves, and makes the file and its name
/// durable. This needs no free space, unless the file system copies on write.
pub(crate) fn rewrite(storage: &mut dyn Storage, file: &str, length: u64) -> Stored<()> {
    in_steps(storage, file, length, &mut |storage, at, bytes| storage.write_at(file, at, bytes))?;
    storage.sync_data(file)?;
    storage.sync_dir_of(file)
}

/// Writes the bytes that a file has at an offset.
type WriteStep<'w> = dyn FnMut(&mut dyn Storage, u64, &[u8]) -> Stored<()> + 'w;

fn in_steps(
    storage: &mut dyn Storage,
    from: &str,
    length: u64,
    write: &mut WriteStep<'_>,
) -> Stored<()> {
    let mut at = 0;
    let mut buffer = vec![0; STEP_BYTES.min(length) as usize];
    while at < length {
        let step = buffer.len().min((length - at) as usize);
        let read = storage.read_at(from, at, &mut buffer[..step])?;
        if read < step {
            let detail = format!("it ends at byte {} while it is copied", at + read as u64);
            return Err(StorageError::Other { op: "read", file: from.to_owned(), detail });
        }
        write(storage, at, &buffer[..step])?;
        at += step as u64;
    }
    Ok(())
}

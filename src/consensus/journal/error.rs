//! Errors when a journal is opened or written.

use super::storage::{Storage, StorageError, remove_if_there};
use std::fmt;

/// Damaged bytes in a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Damage {
    /// The file.
    pub file: String,
    /// Offset of the damage, in bytes.
    pub offset: u64,
    /// What is wrong there, as a clause.
    pub what: &'static str,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, offset, what } = self;
        write!(f, "{file} is damaged at byte {offset}: {what}")
    }
}

/// Why a journal, a snapshot or a runs log can't be opened. Acknowledged data was not changed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OpenError {
    /// A required file is missing.
    Missing {
        /// The name of the file.
        file: &'static str,
    },
    /// A new journal can't be created because one exists.
    Exists {
        /// A file of the existing journal.
        file: String,
    },
    /// The disk reported an error. After [`StorageError::NoSpace`] the call may be repeated.
    Storage(StorageError),
    /// Acknowledged data is damaged.
    Damaged(Damage),
    /// The bytes are undamaged, but this version can't interpret them.
    Unread {
        /// The file.
        file: String,
        /// Offset of the unreadable part, in bytes.
        offset: u64,
        /// Why it can't be interpreted, as a clause.
        what: String,
    },
    /// A later version of this program wrote the file.
    Newer {
        /// The file.
        file: String,
        /// The format version of the file.
        version: u32,
    },
    /// The file belongs to another cluster, or to the data directory of another node.
    Foreign {
        /// The file.
        file: String,
    },
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing { file } => write!(f, "{file} is missing{REMEDY}"),
            Self::Exists { file } => {
                write!(f, "{file} already exists; a new journal needs an empty directory")
            }
            Self::Storage(error) => error.fmt(f),
            Self::Damaged(damage) => write!(f, "{damage}{REMEDY}"),
            Self::Unread { file, offset, what } => write!(
                f,
                "{file} cannot be read at byte {offset}: it {what}; was it written by a later \
                 version?"
            ),
            Self::Newer { file, version } => write!(
                f,
                "{file} has format {version}, which a later bellwether wrote; start that version"
            ),
            Self::Foreign { file } => {
                write!(
                    f,
                    "{file} is of another cluster or another node; use the right data directory"
                )
            }
        }
    }
}

impl OpenError {
    /// The offset of the problem in its file, in bytes, and a description without the file's name
    /// and the remedy.
    pub fn place(&self) -> (Option<u64>, String) {
        match self {
            Self::Damaged(damage) => (Some(damage.offset), damage.what.to_owned()),
            Self::Unread { offset, what, .. } => (Some(*offset), format!("it {what}")),
            Self::Missing { .. } => (None, "it is missing".to_owned()),
            Self::Exists { .. } => (None, "it already exists".to_owned()),
            Self::Storage(error) => (None, error.to_string()),
            Self::Newer { version, .. } => {
                (None, format!("it has format {version}, which a later bellwether wrote"))
            }
            Self::Foreign { .. } => (None, "it is of another cluster or another node".to_owned()),
        }
    }
}

const REMEDY: &str = "; restore the data directory from a backup, or check what can be recovered: \
                      bellwether journal recover; to begin anew without its jobs and their \
                      history: bellwether reset";

impl std::error::Error for OpenError {}

impl From<StorageError> for OpenError {
    fn from(error: StorageError) -> Self {
        Self::Storage(error)
    }
}

impl From<Damage> for OpenError {
    fn from(damage: Damage) -> Self {
        Self::Damaged(damage)
    }
}

/// Why a write failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WriteError {
    /// The disk is full. The partial write was undone, and the same write may be tried again.
    NoSpace,
    /// The disk failed. It is unknown which data is durable, so every later write is refused. The
    /// process should restart and read the files again.
    Failed(StorageError),
    /// An earlier write failed, so this one was not tried.
    Poisoned,
    /// The data that was read back differs from what was written. It is not used.
    Damaged(Damage),
    /// The new snapshot does not end after the current one, so nothing was done.
    NotNewer,
}

impl fmt::Display for WriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSpace => f.write_str("no space is left on the disk"),
            Self::Failed(error) => {
                write!(f, "{error}; restart to find out what is on the disk")
            }
            Self::Poisoned => {
                f.write_str("an earlier write failed; restart to find out what is on the disk")
            }
            Self::Damaged(damage) => damage.fmt(f),
            Self::NotNewer => f.write_str("the snapshot does not end after the current one"),
        }
    }
}

impl std::error::Error for WriteError {}

/// Remembers that a write failed, so that all later writes are refused. fsync reports an error only
/// once; after that, the kernel treats the lost pages as clean.
#[derive(Debug, Default)]
pub(crate) struct Poison(bool);

impl Poison {
    /// # Errors
    /// [`WriteError::Poisoned`] after a failure.
    pub(crate) fn check(&self) -> Result<(), WriteError> {
        if self.0 { Err(WriteError::Poisoned) } else { Ok(()) }
    }

    /// Refuses all later writes because of `error`.
    pub(crate) fn fail(&mut self, error: StorageError) -> WriteError {
        self.0 = true;
        WriteError::Failed(error)
    }

    /// Refuses all later writes, unless `error` is [`StorageError::NoSpace`].
    pub(crate) fn judge(&mut self, error: StorageError) -> WriteError {
        match error {
            StorageError::NoSpace => WriteError::NoSpace,
            other @ (StorageError::NotFound
            | StorageError::ReadOnly
            | StorageError::Denied { .. }
            | StorageError::Other { .. }) => self.fail(other),
        }
    }

    /// Handles an error while the temporary files `beside` were written, of which the first one is
    /// read back. Writing may continue if the disk was full or that file was damaged, and if all of
    /// them can be removed.
    pub(crate) fn undo(
        &mut self,
        storage: &mut dyn Storage,
        beside: &[&str],
        error: OpenError,
    ) -> WriteError {
        let verdict = match error {
            OpenError::Storage(error) => self.judge(error),
            OpenError::Damaged(damage) => WriteError::Damaged(damage),
            _ => {
                let file = beside.first().copied().unwrap_or_default().to_owned();
                let what = "its header differs from what was written";
                WriteError::Damaged(Damage { file, offset: 0, what })
            }
        };
        let removed = beside.iter().try_for_each(|file| remove_if_there(storage, file));
        match removed {
            Err(error) if !self.0 => self.fail(error),
            Ok(()) | Err(_) => verdict,
        }
    }
}

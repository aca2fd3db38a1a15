//! Repairs a journal when it is opened, after [`super::inspect`] has verified it.
//!
//! A torn last group is cut off and its bytes are kept in a separate file. Removals that a crash
//! interrupted are completed, and the last segment is written again. This happens only if no
//! error was found: a start that fails does not change any valid file. Modelled on the journal
//! recovery of fjall.

use bellwether_base::ident::Index;

use super::error::OpenError;
use super::frame::LogPosition;
use super::header::DirectoryOwner;
use super::inspect::{Inspection, SEGMENT, Visit, new_segment, segment_names};
use super::log_file::{LogFile, TORN_BESIDE, Torn};
use super::snapshot::{SNAPSHOT_BESIDE, SNAPSHOT_FILE};
use super::storage::{Storage, Stored, remove_if_there};
use super::{Journal, JournalSettings};

/// What was repaired when the journal was opened.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RecoveryReport {
    /// The last group, if its write had been interrupted.
    pub torn: Option<Torn>,
    /// The files with the bytes of this and of earlier torn groups. The next snapshot removes them.
    pub kept: Vec<String>,
}

const TORN_PREFIX: &str = "torn-";

impl Journal {
    /// Verifies all files and passes their contents to `visit`, item by item. Then cuts a torn last
    /// group and makes the rest durable. If `visit` refuses an item, no file is changed. The caller
    /// must not rely on the items before this function has returned: until then they may exist only
    /// in the page cache, or damage may follow them.
    ///
    /// # Errors
    /// [`OpenError::Missing`] when there is neither a journal nor a snapshot, or another
    /// [`OpenError`]. After [`super::StorageError::NoSpace`] the call may be repeated. No error
    /// loses a record.
    pub fn open(
        storage: &mut dyn Storage,
        settings: JournalSettings,
        visit: &mut Visit<'_>,
    ) -> Result<(Self, RecoveryReport), OpenError> {
        let mut inspection = Inspection::begin(storage, settings.owner)?;
        inspection.passes_all = false;
        while let Some(part) = inspection.next(visit) {
            if let Some(error) = part.wrong {
                return Err(error);
            }
        }
        let Inspection { snapshot, segments: mut older, obsolete, is_mismatch, .. } = inspection;
        let mut bytes_since_snapshot = inspection.bytes_since_snapshot;
        for leftover in [SEGMENT.beside, SNAPSHOT_BESIDE, TORN_BESIDE] {
            remove_if_there(storage, leftover)?;
        }
        let mut report = RecoveryReport::default();
        let usable = if is_mismatch { None } else { older.pop() };
        let newest = match usable {
            Some(mut newest) => {
                report.torn = newest.repair(storage, torn_name(newest.end.next()))?;
                for file in obsolete {
                    remove_if_there(storage, &file)?;
                }
                newest
            }
            None => {
                // The snapshot must be durable under its name before the log is removed.
                storage.sync_dir_of(SNAPSHOT_FILE)?;
                older = Vec::new();
                bytes_since_snapshot = 0;
                let position = match snapshot {
                    Some(snapshot) => snapshot.meta.position,
                    None => LogPosition::default(),
                };
                replace_log(storage, settings.owner, position)?
            }
        };
        // Files that an earlier process created or removed may not be durable yet.
        storage.sync_dir_of(SNAPSHOT_FILE)?;
        storage.sync_dir_of(SEGMENT.beside)?;
        report.kept = torn_files(storage)?.into_iter().map(|file| file.name).collect();
        let journal = Self::with(storage, settings, newest)?;
        Ok((Self { older, snapshot, bytes_since_snapshot, ..journal }, report))
    }
}

/// Replaces all segments by an empty one, which continues `position`. Removes the newest first, and
/// makes each removal durable before the next one, so that a crash leaves no gap.
pub(crate) fn replace_log(
    storage: &mut dyn Storage,
    owner: DirectoryOwner,
    position: LogPosition,
) -> Stored<LogFile> {
    for file in segment_names(storage)?.iter().rev() {
        remove_if_there(storage, file)?;
        storage.sync_dir_of(file)?;
    }
    new_segment(position).create(storage, owner, &[])
}

fn torn_name(index: Index) -> String {
    format!("{TORN_PREFIX}{}", index.0)
}

fn parse_torn_name(name: &str) -> Option<Index> {
    let number = name.strip_prefix(TORN_PREFIX)?.parse().ok()?;
    let index = Index(number);
    // `parse` also accepts a sign and leading zeros.
    if torn_name(index) == name { Some(index) } else { None }
}

/// A file with the bytes of a torn group.
struct TornFile {
    name: String,
    /// The index at which the group started.
    first: Index,
}

fn torn_files(storage: &dyn Storage) -> Stored<Vec<TornFile>> {
    let mut files = Vec::new();
    for name in storage.list()? {
        if let Some(first) = parse_torn_name(&name) {
            files.push(TornFile { name, first });
        }
    }
    Ok(files)
}

/// Removes the saved bytes of torn groups up to the index `upto`, which a snapshot includes.
pub(crate) fn remove_torn_files(storage: &mut dyn Storage, upto: Index) -> Stored<()> {
    for file in torn_files(storage)? {
        if file.first <= upto {
            remove_if_there(storage, &file.name)?;
        }
    }
    Ok(())
}

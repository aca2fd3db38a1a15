//! Opens a data directory: the lock, the identity of the node, the journal and the runs log. The
//! module [`init`] creates new directories.

mod budget;
mod init;
pub(crate) mod lone;
pub(crate) mod name;
pub(crate) mod voters;

use std::fmt;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use log::warn;

use bellwether_base::ident::{Boot, ClusterId, NodeId, StoreId};
use bellwether_base::time::{Mono, Wall};
use bellwether_consensus::cluster::Promise;
use bellwether_consensus::journal::{
    Blocks, DirectoryOwner, Hard, HardFile, Journal, JournalSettings, OpenError, RUNS_FILE,
    RunsLog, SEGMENT_BYTES_DEFAULT, Storage, StorageError, TAILS_MAX_BYTES, WriteError,
};
use bellwether_consensus::mesh::Beginning;
use bellwether_consensus::mesh::genesis::Genesis;
use bellwether_node::{DirectoryIdentity, RecoveredData};
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::store::Replay;
use bellwether_settings::DiskBudget;
use bellwether_sys::clock::UNKNOWN_BOOT;
use bellwether_sys::file::{self, Access, Dir};
use bellwether_sys::{clock, random, service};

use super::space;
use super::storage::FileStorage;

pub use init::Birth;
pub use init::{AGREED, GENESIS};

/// The file that an agent keeps locked while it uses the directory.
pub const LOCK: &str = "agent.lock";
/// Exists while a recovery replaces damaged files with new ones; see `cli::rebuild`.
pub const UNFINISHED: &str = "recovery";
/// The range of the random part in the number of a start. With a wider one, a
/// [`Lineage`](bellwether_base::ident::Lineage) would cover fewer starts.
const BOOT_SPREAD_MS: u64 = 1_000;

/// Why a data directory cannot be used.
#[derive(Debug)]
pub(crate) enum BootError {
    /// The directory cannot be created, opened, locked or written.
    Directory(&'static str, io::Error),
    /// Another agent uses the directory.
    InUse,
    /// A file in the directory cannot be used.
    Open(OpenError),
    /// A write during the start failed.
    Write(WriteError),
    /// The disk is full, even without the ballast.
    Full,
    /// The file with the node's identity is missing, but other files of the node exist.
    NoIdentity,
    /// A recovery was interrupted: some files are old, and some are new.
    Unfinished,
    /// The node has agreed to create a cluster with other nodes, but the settings ask for a cluster
    /// of this node alone.
    Agreed,
}

impl fmt::Display for BootError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(what, error) => write!(f, "cannot {what} it: {error}"),
            Self::InUse => f.write_str("another agent is using it"),
            Self::Open(error) => error.fmt(f),
            Self::Write(error) => error.fmt(f),
            Self::Full => f.write_str(
                "its disk is full, and there is no ballast to delete; if a job is filling it, end \
                 its process; free at least 16 MiB, as df counts it, and start again",
            ),
            Self::NoIdentity => f.write_str(
                "the file \"hard\" is missing beside a journal; restore it from a backup of the \
                 whole directory, or see bellwether journal recover and bellwether reset",
            ),
            Self::Unfinished => f.write_str(
                "a recovery of it is unfinished; run it again: bellwether journal recover \
                 --accept-loss DIR",
            ),
            Self::Agreed => f.write_str(
                "it has agreed to create a cluster with other servers, but the settings specify a \
                 single node; start it with bootstrap-expect as before, or undo the agreement: \
                 bellwether reset --genesis DIR",
            ),
        }
    }
}

impl BootError {
    /// Whether the disk was full. The same operation may succeed once disk space is free.
    fn is_full(&self) -> bool {
        match self {
            Self::Directory(_, error) => {
                matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            Self::Open(error) => *error == OpenError::Storage(StorageError::NoSpace),
            Self::Write(error) => *error == WriteError::NoSpace,
            Self::Full => true,
            Self::InUse | Self::NoIdentity | Self::Unfinished | Self::Agreed => false,
        }
    }

    /// Whether it lasts until a person mends the cause.
    pub(crate) fn is_lasting(&self) -> bool {
        match self {
            Self::Directory(_, error) => service::is_lasting(error),
            Self::Open(OpenError::Storage(error)) => {
                matches!(error, StorageError::ReadOnly | StorageError::Denied { .. })
            }
            Self::Open(_) => true,
            Self::NoIdentity | Self::Unfinished | Self::Agreed => true,
            Self::InUse | Self::Write(_) | Self::Full => false,
        }
    }
}

impl From<OpenError> for BootError {
    fn from(error: OpenError) -> Self {
        Self::Open(error)
    }
}

impl From<StorageError> for BootError {
    fn from(error: StorageError) -> Self {
        Self::Open(error.into())
    }
}

/// An open data directory, which is locked as long as this value exists.
#[derive(Debug)]
pub(crate) struct OpenDirectory {
    /// For the sockets.
    pub(crate) dir: Dir,
    pub(crate) lock: File,
    /// For the disk thread.
    pub(crate) files: Files,
    /// For the node.
    pub(crate) found: RecoveredData,
    pub(crate) budget: DiskBudget,
    /// Codes of warnings for `/ready`.
    pub(crate) warnings: Vec<&'static str>,
}

/// What the disk thread writes.
#[derive(Debug)]
pub(crate) struct Files<S = FileStorage> {
    pub(crate) storage: S,
    pub(crate) hard: Hard,
    pub(super) hard_file: HardFile,
    pub(super) journal: Journal,
    pub(crate) runs: RunsLog,
}

/// The contents of a data directory, without its storage.
pub(crate) struct DirectoryContents {
    pub(crate) files: Files<()>,
    pub(crate) found: RecoveredData,
    warnings: Vec<&'static str>,
}

impl Files<()> {
    /// Adds the storage to these contents.
    pub(super) fn on<S>(self, storage: S) -> Files<S> {
        let Self { storage: (), hard, hard_file, journal, runs } = self;
        Files { storage, hard, hard_file, journal, runs }
    }
}

/// Opens the data directory at `path`. Creates it for the purpose `birth` if it does not exist. A
/// newcomer stays a newcomer until [`begin`], unless `birth` is [`Birth::Alone`].
pub(crate) fn open(path: &Path, birth: Birth) -> Result<OpenDirectory, BootError> {
    let failed = |what| move |error| BootError::Directory(what, error);
    let dir = Dir::create(path).map_err(failed("open"))?;
    let lock = dir.file(LOCK, Access::Create).map_err(failed("write to"))?;
    if !file::try_lock_exclusive(&lock).map_err(failed("lock"))? {
        return Err(BootError::InUse);
    }
    if dir.metadata(UNFINISHED).map_err(failed("open"))?.is_some() {
        return Err(BootError::Unfinished);
    }
    open_locked(dir, lock, birth)
}

/// Turns the directory of a newcomer into the directory of a cluster member, and opens it again.
/// The node and store numbers stay the same, but the journal is new. The disk thread must have
/// ended, because nothing else may write there. The lock is passed on, because closing its file
/// would release it. If the process is interrupted, the next [`open`] either still finds a newcomer
/// or completes the change.
pub(crate) fn begin(dir: Dir, lock: File, begin: Beginning) -> Result<OpenDirectory, BootError> {
    init::announce(&mut storage(&dir)?, begin)?;
    open_locked(dir, lock, Birth::Newcomer)
}

/// Turns the directory into that of a newcomer with a new identity, and opens it again. Its journal
/// is deleted. If the process is interrupted, the next [`open`] finds the old directory or
/// completes the change.
pub(crate) fn start_over(opened: OpenDirectory) -> Result<OpenDirectory, BootError> {
    let OpenDirectory { dir, lock, files, .. } = opened;
    drop(files);
    let drawn = draw().map_err(|error| BootError::Directory("draw numbers for", error))?;
    init::announce_newcomer(&mut storage(&dir)?, &drawn)?;
    open_locked(dir, lock, Birth::Newcomer)
}

/// The genesis that the newcomer in `dir` has agreed to, if there is one.
pub(crate) fn agreed(dir: &Dir) -> Result<Option<Genesis>, BootError> {
    init::agreed_on(&storage(dir)?)
}

/// Durably stores that the newcomer in `dir` agrees to `genesis`. Waits for the disk.
pub(crate) fn agree(dir: &Dir, genesis: &Genesis) -> Result<(), BootError> {
    init::agree_on(&mut storage(dir)?, genesis)
}

fn open_locked(dir: Dir, lock: File, birth: Birth) -> Result<OpenDirectory, BootError> {
    let drawn = draw().map_err(|error| BootError::Directory("draw numbers for", error))?;
    let full = |error: BootError| if error.is_full() { BootError::Full } else { error };
    let budget = budget::find(&dir);
    let is_log_earlier = is_from_before_boot(&dir, RUNS_FILE);
    let mut storage = storage(&dir).map_err(full)?;
    let contents = read_or_release_ballast(&mut storage, |storage| {
        let identity = init::identity(storage, birth, &drawn)?;
        read(storage, identity, budget)
    })?;
    budget::store(&dir, budget);
    let DirectoryContents { files, mut found, warnings } = contents;
    let boot = clock::boot_id().unwrap_or(UNKNOWN_BOOT);
    let is_earlier = |other| other != boot && ![other, boot].contains(&UNKNOWN_BOOT);
    for record in &mut found.runs {
        record.note_reboot(&is_earlier, is_log_earlier);
    }
    Ok(OpenDirectory { dir, lock, files: files.on(storage), found, budget, warnings })
}

/// Whether the file `name` was last written before this host has booted.
fn is_from_before_boot(dir: &Dir, name: &str) -> bool {
    let Ok(Some(file)) = dir.metadata(name) else { return false };
    let now = clock::now();
    let age_ms = now.wall.ms_since(Wall(file.modified_s.saturating_mul(1_000)));
    u64::try_from(age_ms).is_ok_and(|age_ms| Mono(0) + Duration::from_millis(age_ms) > now.mono)
}

fn storage(dir: &Dir) -> Result<FileStorage, BootError> {
    let opened = dir.try_clone().and_then(FileStorage::open);
    opened.map_err(|error| BootError::Directory("write to", error))
}

fn draw() -> io::Result<init::Drawn> {
    let node = loop {
        if let Some(node) = NodeId::new(random::u32()?) {
            break node;
        }
    };
    Ok(init::Drawn {
        node,
        store: StoreId(random::u64()?),
        cluster: ClusterId(random::u64()?.max(1)),
        wall: clock::now().wall,
    })
}

/// Reads the contents of `storage` with `read`. If the disk is full, deletes the ballast and tries
/// once more.
pub(super) fn read_or_release_ballast<S: Blocks>(
    storage: &mut S,
    mut read: impl FnMut(&mut S) -> Result<DirectoryContents, BootError>,
) -> Result<DirectoryContents, BootError> {
    let mut contents = read(storage);
    if contents.as_ref().is_err_and(BootError::is_full) && space::release(storage) {
        contents = read(storage);
        if contents.is_ok() {
            let what = "the disk was full; the ballast was deleted to make the start possible";
            warn!(what; "found at the start");
        }
    }
    contents.map_err(|error| if error.is_full() { BootError::Full } else { error })
}

/// Reads the contents of `storage` and makes them durable. The second argument is the identity, and
/// whether one copy of it was unreadable.
pub(crate) fn read(
    storage: &mut dyn Storage,
    (mut hard, mut hard_file, hard_bad): (Hard, HardFile, bool),
    budget: DiskBudget,
) -> Result<DirectoryContents, BootError> {
    let settings =
        JournalSettings { tails_max_bytes: budget.tails_bytes(), ..journal_settings(hard.owner()) };
    // Check the runs log before repairing either log, so that a refused start changes neither.
    let mut runs = Vec::new();
    let part = RunsLog::inspect(storage, hard.store, &mut |raw| {
        let record = RunsRecord::decode(raw.kind, raw.schema, raw.payload);
        runs.push(record.map_err(|error| error.to_string())?);
        Ok(())
    });
    part.wrong.map_or(Ok(()), Err)?;
    let mut replay = Replay::new();
    let mut records = Vec::new();
    let (journal, report) = Journal::open(storage, settings, &mut |item| {
        records.extend(replay.take(item)?);
        Ok(())
    })?;
    let state = replay.into_state();
    let (runs_log, runs_torn) = RunsLog::open(storage, hard.store, &mut |_| Ok(()))?;
    // Record this start only after all checks, so that a refused start is not counted.
    let found_starts = hard.starts;
    let drawn = random::u64().map_err(|error| BootError::Directory("draw numbers for", error))?;
    let boot = next_boot(found_starts.newest(), clock::now().wall, drawn);
    hard.starts = found_starts.and(boot);
    // If one copy of the identity was lost, it may have been the newer copy. The epoch in the
    // journal proves that this node had made a promise for that epoch, but not to which node.
    // Record it as a promise to this node itself, so that no other node gets a promise for the same
    // epoch.
    let epoch = journal.last().epoch;
    if hard.promised_epoch < epoch {
        hard.promised_epoch = epoch;
        hard.promised_to = Some(hard.node);
    }
    hard_file.store(storage, &hard).map_err(BootError::Write)?;
    for torn in report.torn.iter().chain(&runs_torn) {
        let bytes = torn.bytes;
        let place = &torn.file;
        let kept = &torn.kept_as;
        let what = format!(
            "the last group of {place}, {bytes} bytes, was truncated by a crash and never \
             acknowledged; it is kept as {kept}"
        );
        warn!(what; "found at the start");
    }
    let mut warnings = Vec::new();
    if !report.kept.is_empty() || runs_torn.is_some() {
        warnings.push("torn_tail");
    }
    if hard_bad {
        let what = "one of the two copies of the identity was unreadable and is renewed";
        warn!(what; "found at the start");
    }
    let identity = DirectoryIdentity {
        node: hard.node,
        store: hard.store,
        found: found_starts,
        boot,
        promise: Promise { epoch: hard.promised_epoch, to: hard.promised_to },
    };
    let checkpoint =
        journal.snapshot().map(|meta| meta.position.index).zip(journal.snapshot_digest());
    let found = RecoveredData { identity, state, records, runs, checkpoint };
    let files = Files { storage: (), hard, hard_file, journal, runs: runs_log };
    Ok(DirectoryContents { files, found, warnings })
}

/// The settings of the journal in each data directory.
pub fn journal_settings(owner: DirectoryOwner) -> JournalSettings {
    JournalSettings {
        owner,
        segment_bytes: SEGMENT_BYTES_DEFAULT,
        tails_max_bytes: TAILS_MAX_BYTES,
    }
}

/// The number of this start: the Unix time in milliseconds, but always higher than the number of
/// the previous start. Other nodes tell two copies of a directory apart by this number, so it has a
/// random part, for copies that start together or whose clocks are behind.
fn next_boot(last: Boot, now: Wall, drawn: u64) -> Boot {
    let earliest = u64::try_from(now.0).unwrap_or(0).max(last.0.saturating_add(1));
    Boot(earliest.saturating_add(drawn % BOOT_SPREAD_MS))
}

#[cfg(test)]
mod tests {
    use bellwether_consensus::cluster::Voters;

    use super::*;

    #[test]
    fn the_number_of_a_start_rises_and_differs_between_copies_whatever_the_clock_says() {
        let last = Boot(1_800_000_000_000);
        for now in [-1, 0, 1_799_000_000_000, 1_800_000_000_000, 1_800_000_060_000].map(Wall) {
            let [one, other] = [0, u64::MAX].map(|drawn| next_boot(last, now, drawn));
            assert!(last < one && last < other && one != other, "{now:?}: {one:?} {other:?}");
        }
    }

    #[test]
    fn a_newcomer_on_real_files_founds_a_cluster_and_stays_the_same_node() {
        let temp = tempfile::tempdir().unwrap();
        let opened = open(temp.path(), Birth::Newcomer).unwrap();
        let before = opened.found.identity;
        let other = NodeId::new(if before.node.get() == 1 { 2 } else { 1 }).unwrap();
        let founders = Voters::new(vec![before.node, other]).unwrap();
        let genesis = Genesis { cluster: ClusterId(5), wall: Wall(7), founders };
        assert_eq!(agreed(&opened.dir).unwrap(), None);
        agree(&opened.dir, &genesis).unwrap();
        assert_eq!(agreed(&opened.dir).unwrap().as_ref(), Some(&genesis));
        let OpenDirectory { dir, lock, files, .. } = opened;
        drop(files);
        let member = begin(dir, lock, Beginning::Founded(genesis)).unwrap();
        let after = member.found.identity;
        assert_eq!((after.node, after.store), (before.node, before.store));
        assert!(after.boot > before.boot);
        assert_eq!(member.files.hard.cluster, ClusterId(5));
        assert_eq!(member.found.records.len(), 1);
        assert_eq!(agreed(&member.dir).unwrap(), None);
    }
}

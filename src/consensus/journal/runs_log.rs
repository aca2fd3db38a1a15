//! The runs log of one node: the file `runs`, which has the same record format as the journal but
//! is not replicated.
//!
//! The runs log has its own indexes and a single file. [`RunsLog::compact`] rewrites the file with
//! only the records that the caller still needs; the log itself does not interpret records. A torn
//! end is cut off by the same rule as in the journal. If the file is missing or damaged, the caller
//! must report it: a run whose `Accepted` record is lost could start twice.
//!
//! Records of [`UNSYNCED_KIND`] need no sync of their own. They begin a group that the next other
//! record completes, and count even if it is never completed.

use bellwether_base::ident::{ClusterId, Index, StoreId};

use super::error::{OpenError, Poison, WriteError};
use super::frame::{GROUP_MAX_BYTES, GroupPart, LogPosition, RawRecord, RecordHeader};
use super::header::DirectoryOwner;
use super::log_file::{FileSummary, LogFile, LogType, Torn};
use super::storage::{Storage, StorageError, remove_if_there};

/// The name of the file.
pub const RUNS_FILE: &str = "runs";

/// The kind of the records that must survive the end of the agent, but not that of the system.
pub const UNSYNCED_KIND: u8 = 3;
/// Maximum length of an open group, in bytes. It leaves room for the records that complete it.
const OPEN_MAX_BYTES: usize = GROUP_MAX_BYTES / 4;

const RUNS: LogType = LogType { magic: *b"bwrunlog", beside: "runs.tmp" };
const TORN_FILE: &str = "torn-runs";

/// Receives the records in order. An error ends the reading, as with [`super::Visit`].
pub type RunsVisit<'v> = dyn FnMut(RawRecord<&[u8]>) -> Result<(), String> + 'v;

/// A runs log that is open for appending.
#[derive(Debug)]
pub struct RunsLog {
    owner: DirectoryOwner,
    log: LogFile,
    poison: Poison,
}

impl RunsLog {
    /// Creates an empty runs log for the data directory `store`.
    ///
    /// # Errors
    /// [`OpenError::Exists`] when there is one already, else [`OpenError::Storage`].
    pub fn create(storage: &mut dyn Storage, store: StoreId) -> Result<Self, OpenError> {
        match storage.length(RUNS_FILE) {
            Err(StorageError::NotFound) => {}
            Ok(_) => return Err(OpenError::Exists { file: RUNS_FILE.to_owned() }),
            Err(error) => return Err(error.into()),
        }
        let owner = owner_of(store);
        let log = LogFile::new(&RUNS, RUNS_FILE.to_owned(), LogPosition::default());
        let log = log.create(storage, owner, &[])?;
        Ok(Self { owner, log, poison: Poison::default() })
    }

    /// Verifies the file and passes its records to `visit`. Then cuts off a torn end and makes the
    /// rest durable. If `visit` refuses a record, the file is not changed. The caller must not rely
    /// on the records before this function has returned.
    ///
    /// # Errors
    /// [`OpenError::Missing`] when the file does not exist, or another [`OpenError`].
    pub fn open(
        storage: &mut dyn Storage,
        store: StoreId,
        visit: &mut RunsVisit<'_>,
    ) -> Result<(Self, Option<Torn>), OpenError> {
        let owner = owner_of(store);
        let mut log = open_file(storage, owner)?;
        read(&mut log, storage, visit)?;
        remove_if_there(storage, RUNS.beside)?;
        let torn = log.repair(storage, TORN_FILE.to_owned())?;
        Ok((Self { owner, log, poison: Poison::default() }, torn))
    }

    /// Verifies the file and passes its records to `visit`, up to the first damage. Changes
    /// nothing.
    pub fn inspect(
        storage: &dyn Storage,
        store: StoreId,
        visit: &mut RunsVisit<'_>,
    ) -> FileSummary {
        match open_file(storage, owner_of(store)) {
            Ok(mut log) => {
                let wrong = read(&mut log, storage, visit).err();
                FileSummary { epochs: None, ..log.summary(storage, wrong) }
            }
            Err(error) => {
                FileSummary { wrong: Some(error), ..FileSummary::new(storage, RUNS_FILE) }
            }
        }
    }

    /// Makes `records` durable with one write and one sync. If all are of [`UNSYNCED_KIND`], only
    /// writes them.
    ///
    /// # Errors
    /// A [`WriteError`]; after [`WriteError::NoSpace`] the call may be repeated.
    ///
    /// # Panics
    /// When `records` is empty or exceeds a limit.
    pub fn append_group(
        &mut self,
        storage: &mut dyn Storage,
        records: &[RawRecord<&[u8]>],
    ) -> Result<(), WriteError> {
        let records = self.numbered(records);
        let bytes: usize = records.iter().map(RawRecord::frame_bytes).sum();
        let may_wait = records.iter().all(|record| record.kind == UNSYNCED_KIND)
            && self.log.open_bytes() + bytes <= OPEN_MAX_BYTES;
        let part = if may_wait { GroupPart::Open } else { GroupPart::Last };
        self.log.append(storage, &mut self.poison, &records, part)
    }

    /// Replaces the file by one that contains only the records `live`, in that order.
    ///
    /// # Errors
    /// A [`WriteError`]; after [`WriteError::NoSpace`] the old file stays in use.
    ///
    /// # Panics
    /// When a record exceeds a limit.
    pub fn compact(
        &mut self,
        storage: &mut dyn Storage,
        live: &[RawRecord<&[u8]>],
    ) -> Result<(), WriteError> {
        self.poison.check()?;
        if !storage.may_replace(RUNS_FILE) {
            return Err(WriteError::NoSpace);
        }
        let log = LogFile::new(&RUNS, RUNS_FILE.to_owned(), self.log.position());
        let created = log.create(storage, self.owner, &self.numbered(live));
        let undo = |error| self.poison.undo(storage, &[RUNS.beside], OpenError::Storage(error));
        self.log = created.map_err(undo)?;
        Ok(())
    }

    /// The length of the complete groups in the file, in bytes.
    pub fn bytes(&self) -> u64 {
        self.log.length
    }

    /// Numbers `records` with the indexes after the last record.
    fn numbered<'a>(&self, records: &[RawRecord<&'a [u8]>]) -> Vec<RawRecord<&'a [u8]>> {
        let indexes = (self.log.position().next().0..).map(Index);
        indexes.zip(records).map(|(index, &record)| RawRecord { index, ..record }).collect()
    }
}

fn owner_of(store: StoreId) -> DirectoryOwner {
    DirectoryOwner { cluster: ClusterId(0), store }
}

fn open_file(storage: &dyn Storage, owner: DirectoryOwner) -> Result<LogFile, OpenError> {
    match LogFile::open(storage, &RUNS, RUNS_FILE.to_owned(), owner) {
        Err(OpenError::Storage(StorageError::NotFound)) => {
            Err(OpenError::Missing { file: RUNS_FILE })
        }
        opened => opened,
    }
}

fn read(
    log: &mut LogFile,
    storage: &dyn Storage,
    visit: &mut RunsVisit<'_>,
) -> Result<(), OpenError> {
    let mut visit = |offset: u64, header: &RecordHeader, payload: &[u8]| {
        let refused = |what| OpenError::Unread { file: RUNS_FILE.to_owned(), offset, what };
        visit(header.record(payload)).map_err(refused)
    };
    log.read(storage, true, &mut visit)?;
    log.read_open_group(UNSYNCED_KIND, &mut visit)
}

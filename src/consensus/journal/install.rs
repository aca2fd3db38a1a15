//! Creates a snapshot of the journal, or installs one that the leader sends.
//!
//! A new snapshot is written step by step next to the current one, while groups may be appended. It
//! is then installed at once by a rename and a sync of the directory. Only after that, obsolete
//! data is removed: older segments, kept pieces of torn groups, and the whole log if none of its
//! records matches a snapshot from the leader.

use bellwether_base::ident::Index;

use super::error::{OpenError, WriteError};
use super::frame::LogPosition;
use super::log_file::LogFile;
use super::recovery::{remove_torn_files, replace_log};
use super::snapshot::{
    SNAPSHOT_BESIDE, SNAPSHOT_FILE, SnapshotMeta, SnapshotOrigin, SnapshotReader, SnapshotWriter,
};
use super::storage::{Storage, remove_if_there};
use super::tails::{CopyProgress, Outputs, TAILS_BESIDE};
use super::{Journal, SnapshotProgress};

/// A snapshot that is being written.
#[derive(Debug)]
pub(crate) struct PendingSnapshot {
    pub(crate) writer: SnapshotWriter,
    bytes_before: u64,
    copied: CopyProgress,
}

impl Journal {
    /// Begins a snapshot of the state after the record at `index`, which must be in the journal. An
    /// unfinished snapshot is discarded.
    ///
    /// # Errors
    /// A [`WriteError`]; [`WriteError::NotNewer`] when `index` is not after the current snapshot or
    /// is not in the journal.
    pub fn snapshot_begin(
        &mut self,
        storage: &mut dyn Storage,
        index: Index,
    ) -> Result<(), WriteError> {
        self.poison.check()?;
        let position = match self.position_at(storage, index) {
            Ok(position) => position.ok_or(WriteError::NotNewer)?,
            Err(error) => return Err(self.setback(storage, error)),
        };
        self.begin(storage, SnapshotMeta { position, origin: SnapshotOrigin::Own })
    }

    /// Begins a snapshot that the leader sends. It includes all records up to `position`.
    ///
    /// # Errors
    /// As [`Self::snapshot_begin`].
    pub fn snapshot_begin_from_peer(
        &mut self,
        storage: &mut dyn Storage,
        position: LogPosition,
    ) -> Result<(), WriteError> {
        self.begin(storage, SnapshotMeta { position, origin: SnapshotOrigin::Peer })
    }

    /// Writes the next chunk of the unfinished snapshot. The chunk is durable only when the
    /// snapshot is finished.
    ///
    /// # Errors
    /// A [`WriteError`]; the snapshot is then discarded. The journal stays usable after
    /// [`WriteError::NoSpace`].
    ///
    /// # Panics
    /// When no snapshot was started, [`Self::snapshot_finish_step`] was already called, or the
    /// chunk is empty or longer than [`super::CHUNK_MAX_BYTES`].
    pub fn snapshot_chunk(
        &mut self,
        storage: &mut dyn Storage,
        bytes: &[u8],
    ) -> Result<(), WriteError> {
        self.poison.check()?;
        let pending = self.pending.as_mut();
        assert!(pending.is_some(), "a chunk needs a snapshot that was started");
        let written = pending.map_or(Ok(()), |pending| pending.writer.chunk(storage, bytes));
        written.map_err(|error| self.setback(storage, error.into()))
    }

    /// Does the next step to finish the snapshot. First the snapshot is synced and read back. Then
    /// the output of runs is copied from the segments that become obsolete. Then the snapshot
    /// replaces the old one, and the obsolete segments are removed one by one. Groups may be
    /// appended between the steps.
    ///
    /// # Errors
    /// As [`Self::snapshot_chunk`]; [`WriteError::Damaged`] when the data that was read back is
    /// different.
    ///
    /// # Panics
    /// When no snapshot was started.
    pub fn snapshot_finish_step(
        &mut self,
        storage: &mut dyn Storage,
        outputs: &Outputs<'_>,
    ) -> Result<SnapshotProgress, WriteError> {
        self.poison.check()?;
        if self.dropping && self.pending.is_none() {
            return self.drop_needless(storage);
        }
        assert!(self.pending.is_some(), "only a snapshot that was started can be finished");
        let Some(mut pending) = self.pending.take() else { return Ok(SnapshotProgress::Done) };
        match self.prepare_step(storage, &mut pending, outputs) {
            Ok(false) => {
                self.pending = Some(pending);
                return Ok(SnapshotProgress::More);
            }
            Ok(true) => {}
            Err(error) => return Err(self.setback(storage, error)),
        }
        self.install(storage, &pending)?;
        self.drop_needless(storage)
    }

    /// Discards the unfinished snapshot, if any.
    ///
    /// # Errors
    /// A [`WriteError`].
    pub fn snapshot_abort(&mut self, storage: &mut dyn Storage) -> Result<(), WriteError> {
        self.poison.check()?;
        if self.pending.take().is_some() {
            let removed = remove_if_there(storage, SNAPSHOT_BESIDE);
            removed.map_err(|error| self.poison.fail(error))?;
        }
        Ok(())
    }

    /// A reader for the chunks of the snapshot; `None` if there is no snapshot.
    ///
    /// # Errors
    /// An [`OpenError`].
    pub fn snapshot_reader(
        &self,
        storage: &dyn Storage,
    ) -> Result<Option<SnapshotReader>, OpenError> {
        let open = |_| SnapshotReader::open(storage, SNAPSHOT_FILE, self.settings.owner);
        self.snapshot.map(open).transpose()
    }

    fn begin(&mut self, storage: &mut dyn Storage, meta: SnapshotMeta) -> Result<(), WriteError> {
        self.poison.check()?;
        if self.snapshot().is_some_and(|old| old.position.index >= meta.position.index)
            || meta.position.index == Index(0)
        {
            return Err(WriteError::NotNewer);
        }
        self.pending = None;
        let begun = SnapshotWriter::begin(storage, self.settings.owner, meta);
        let writer = begun.map_err(|error| self.setback(storage, error.into()))?;
        let bytes_before = self.bytes_since_snapshot;
        let copied = CopyProgress::default();
        self.pending = Some(PendingSnapshot { writer, bytes_before, copied });
        Ok(())
    }

    /// Whether the log contains the last record of a snapshot.
    fn contains(&self, storage: &dyn Storage, meta: SnapshotMeta) -> Result<bool, OpenError> {
        Ok(self.position_at(storage, meta.position.index)? == Some(meta.position))
    }

    /// Does the next step before the snapshot can be installed: verifies it, then copies the output
    /// of runs from the segments that become obsolete. Returns true when all is done.
    fn prepare_step(
        &mut self,
        storage: &mut dyn Storage,
        pending: &mut PendingSnapshot,
        outputs: &Outputs<'_>,
    ) -> Result<bool, OpenError> {
        if !pending.writer.finish_step(storage)? {
            return Ok(false);
        }
        let meta = pending.writer.meta();
        // Records that conflict with the leader's snapshot were never committed, so their output is
        // dropped.
        if !self.contains(storage, meta)? {
            return Ok(true);
        }
        // The newest segment too: as soon as another one follows it, a start removes it.
        let is_needless = |log: &&LogFile| log.end.index <= meta.position.index;
        let segments = self.older.iter().chain([&self.newest]);
        let needless: Vec<&LogFile> = segments.take_while(is_needless).collect();
        self.tails.copy_step(storage, &mut pending.copied, &needless, outputs)
    }

    /// Discards the unfinished snapshot and decides whether the journal stays usable.
    fn setback(&mut self, storage: &mut dyn Storage, error: OpenError) -> WriteError {
        self.pending = None;
        self.poison.undo(storage, &[SNAPSHOT_BESIDE, TAILS_BESIDE], error)
    }

    /// Installs the verified snapshot.
    fn install(
        &mut self,
        storage: &mut dyn Storage,
        pending: &PendingSnapshot,
    ) -> Result<(), WriteError> {
        let meta = pending.writer.meta();
        let contained = self.contains(storage, meta);
        let is_contained = contained.map_err(|error| self.setback(storage, error))?;
        let may_replace_log = meta.origin == SnapshotOrigin::Peer;
        assert!(is_contained || may_replace_log, "a node's own snapshot matches its journal");
        let renamed = storage.rename(SNAPSHOT_BESIDE, SNAPSHOT_FILE);
        renamed.map_err(|error| self.setback(storage, error.into()))?;
        let mut complete = || {
            storage.sync_dir_of(SNAPSHOT_FILE)?;
            if !is_contained {
                self.newest = replace_log(storage, self.settings.owner, meta.position)?;
                self.older.clear();
                self.bytes_since_snapshot = 0;
            }
            remove_torn_files(storage, meta.position.index)
        };
        complete().map_err(|error| self.poison.fail(error))?;
        self.snapshot = pending.writer.verified();
        self.bytes_since_snapshot = self.bytes_since_snapshot.saturating_sub(pending.bytes_before);
        self.dropping = true;
        Ok(())
    }

    /// Releases a part of the old snapshot's disk space, then removes one segment that the new
    /// snapshot fully includes, but never the newest one. It removes only one per step, because an
    /// append must wait until the disk has released the space.
    fn drop_needless(&mut self, storage: &mut dyn Storage) -> Result<SnapshotProgress, WriteError> {
        if !storage.free_step() {
            return Ok(SnapshotProgress::More);
        }
        let included = self.snapshot().map_or(Index(0), |meta| meta.position.index);
        if let Some(oldest) = self.older.first().filter(|log| log.end.index <= included) {
            let removed = remove_if_there(storage, &oldest.name);
            removed.map_err(|error| self.poison.fail(error))?;
            self.older.remove(0);
            return Ok(SnapshotProgress::More);
        }
        self.dropping = false;
        Ok(SnapshotProgress::Done)
    }
}

//! The spool: the output of runs in files, which the agent reads.
//!
//! Its directory has files named `RUN.OFFSET`. A file contains what the run has printed after its
//! first OFFSET bytes, so that names and lengths tell which parts are missing. The table in
//! `layout` decides which files there are; this module only writes them. Nothing waits for the
//! disk to store them, because no decision depends on output. If a write fails, the output is
//! dropped, and the run continues.
//!
//! A new file costs a disk more writes than the records of a run do. So a short output waits in
//! memory until the agent asks for it, and gets no file if the run ends meanwhile and the journal
//! gets all of it.

pub(super) mod directories;
mod layout;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::PathBuf;
use std::time::Duration;

use bellwether_base::exec::output::SPOOL_MAX_BYTES;
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::clock;
use bellwether_sys::file::{Access, Dir};

use crate::rights::FileRights;

pub use directories::{DIRECTORY, LINK, ListedFile, SpoolDirectories, file_name};
use layout::{Allocation, SpoolLayout};
pub use layout::{FILE_BYTES, SpoolFile};

/// How long output is dropped after a failed write, before the next attempt.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long one turn of the launcher may write output before it does everything else again.
const WRITE_MAX: Duration = Duration::from_millis(5);

/// How many bytes of the first output of a run may wait for their file, and of how many runs.
const HELD_MAX_BYTES: u64 = 4_096;
const HELD_RUNS_MAX: usize = 1_024;
/// How long it may wait. A launcher that is killed loses it.
const HELD_FOR: Duration = Duration::from_mins(1);

/// How much disk space the spool may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpoolLimits {
    /// Bytes of all files; a tenth of the file system if `None`. 0 keeps no output.
    pub bytes: Option<u64>,
    /// Bytes that must stay free for the agent.
    pub reserve_bytes: u64,
}

/// Where a piece of output belongs.
#[derive(Clone, Copy)]
pub(super) struct OutputPosition {
    /// How many bytes the run had printed before.
    pub(super) offset: u64,
    /// How many bytes of its whole output the run may keep.
    pub(super) limit: u64,
}

/// The limits until an agent has set its own.
const DEFAULT_LIMITS: SpoolLimits = SpoolLimits { bytes: None, reserve_bytes: 48 << 20 };

/// The spool.
#[derive(Debug)]
pub(super) struct Spool {
    /// The data directory.
    data: Dir,
    directories: SpoolDirectories,
    /// The directory that a policy names for new files.
    configured: Option<PathBuf>,
    /// The spool of a launcher with a policy belongs to root, and its agent can only read it.
    rights: FileRights,
    layout: SpoolLayout,
    reserve_bytes: u64,
    limits: Option<SpoolLimits>,
    /// After a failure, nothing is written before this time.
    retry_at: Option<Mono>,
    /// How long the writes of this turn have taken.
    write_time: Duration,
    held: BTreeMap<RunId, HeldOutput>,
}

/// Output that has no file yet.
#[derive(Debug)]
struct HeldOutput {
    bytes: Vec<u8>,
    /// When it gets one at the latest.
    until: Mono,
}

impl Spool {
    /// The spool of the data directory `data`, with what an earlier launcher has left there. If
    /// there is a policy, it may name a directory as `configured`.
    pub(super) fn open(data: Dir, rights: FileRights, configured: Option<PathBuf>) -> Self {
        let mut spool = Self {
            directories: SpoolDirectories::default(),
            configured,
            data,
            rights,
            layout: SpoolLayout::default(),
            reserve_bytes: 0,
            limits: None,
            retry_at: None,
            write_time: Duration::ZERO,
            held: BTreeMap::new(),
        };
        // The default limit of the agent depends on the link. `limit` reports a failure.
        let _ = spool.link();
        let found = rights.as_root(|| {
            spool.directories = spool.open_directories()?;
            spool.find_files()
        });
        if let Err(error) = found {
            log::warn!(why:% = error; "cannot list the output of earlier runs");
        }
        spool
    }

    /// Sets how much space the spool may use.
    pub(super) fn limit(&mut self, limits: SpoolLimits) {
        if let Err(error) = self.update_directory() {
            log::warn!(why:% = error; "the spool directory cannot be used");
        }
        self.rights.as_root(|| self.set_limits(limits));
    }

    fn update_directory(&mut self) -> io::Result<()> {
        self.link()?;
        self.rights.as_root(|| self.change_directory())
    }

    /// Shows the agent which directory the policy names. Without a policy, the agent sets the link.
    fn link(&self) -> io::Result<()> {
        if !self.rights.is_privileged() {
            return Ok(());
        }
        directories::link(&self.data, self.configured.as_ref())
    }

    /// Uses the directory that the agent has chosen since the last connection.
    fn change_directory(&mut self) -> io::Result<()> {
        let directories = self.open_directories()?;
        if directories.has_same_primary(&self.directories) {
            return Ok(());
        }
        let open = self.layout.open_runs();
        self.directories = directories;
        self.layout = SpoolLayout::default();
        self.find_files()?;
        self.layout.reopen(&open);
        Ok(())
    }

    fn set_limits(&mut self, limits: SpoolLimits) {
        let bytes = match limits.bytes {
            Some(bytes) => bytes,
            None => self.disk().size_bytes().unwrap_or(u64::MAX) / 10,
        };
        self.layout.limit(bytes.min(SPOOL_MAX_BYTES));
        self.reserve_bytes = limits.reserve_bytes;
        self.limits = Some(limits);
        self.remove_files();
    }

    /// What [`Spool::limit`] was called with last.
    pub(super) fn limits(&self) -> Option<SpoolLimits> {
        self.limits
    }

    /// Continues with the output of `runs`, which the program before this one has started.
    pub(super) fn resume(&mut self, limits: Option<SpoolLimits>, runs: &BTreeSet<RunId>) {
        self.layout.reopen(runs);
        if let Some(limits) = limits {
            self.limit(limits);
        }
    }

    /// Writes output of a run, or holds it back if it is the first and short.
    pub(super) fn write(&mut self, run: RunId, position: OutputPosition, bytes: &[u8]) {
        let is_first = position.offset == 0 && self.held.len() < HELD_RUNS_MAX;
        let may_wait = is_first || self.held.contains_key(&run);
        if may_wait && position.offset + bytes.len() as u64 <= HELD_MAX_BYTES {
            let new = || HeldOutput { bytes: Vec::new(), until: clock::mono() + HELD_FOR };
            self.held.entry(run).or_insert_with(new).bytes.extend_from_slice(bytes);
            return;
        }
        self.flush(run);
        self.held.remove(&run);
        self.rights.as_root(|| self.write_all(run, position, bytes));
    }

    /// When [`Spool::handle_timeout`] must be called.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        self.held.values().map(|held| held.until).min()
    }

    /// Writes the output that has waited long enough, as far as the turn has time for it.
    pub(super) fn handle_timeout(&mut self, now: Mono) {
        while !self.is_slow()
            && let Some((&run, _)) = self.held.iter().find(|(_, held)| held.until <= now)
        {
            self.flush(run);
        }
    }

    /// Writes all output that has no file yet.
    pub(super) fn flush_all(&mut self) {
        for run in Vec::from_iter(self.held.keys().copied()) {
            self.flush(run);
        }
    }

    /// Writes the output of `run` that has no file yet. It waits again if the disk takes nothing.
    pub(super) fn flush(&mut self, run: RunId) {
        let Some(HeldOutput { bytes, .. }) = self.held.remove(&run) else { return };
        // No limit removes the first file of a run.
        let position = OutputPosition { offset: 0, limit: u64::MAX };
        if self.rights.as_root(|| self.write_all(run, position, &bytes)) == 0 {
            self.held.insert(run, HeldOutput { bytes, until: clock::mono() + HELD_FOR });
        }
    }

    /// Returns how many of the bytes were written.
    fn write_all(&mut self, run: RunId, position: OutputPosition, mut bytes: &[u8]) -> u64 {
        if self.limits.is_none() {
            self.set_limits(DEFAULT_LIMITS);
        }
        let started = clock::now().mono;
        if self.retry_at.is_some_and(|until| started < until) {
            return 0;
        }
        let mut at = position.offset;
        while !bytes.is_empty() {
            let allocation = self.layout.allocate(run, at, bytes.len(), position.limit);
            self.remove_files();
            let Some(allocation) = allocation else { break };
            match self.write_at(run, allocation, at, &bytes[..allocation.room]) {
                Ok(count) => {
                    self.layout.wrote(run, allocation, count);
                    self.retry_at = None;
                    at += count as u64;
                    bytes = &bytes[count..];
                }
                Err(error) => {
                    if self.retry_at.is_none() {
                        log::warn!(run:%, why:% = error; "output is dropped: it cannot be written");
                    }
                    // Somebody may have deleted the directory.
                    self.directories = SpoolDirectories::default();
                    self.retry_at = Some(started + RETRY_PAUSE);
                    break;
                }
            }
        }
        self.write_time += clock::now().mono.since(started);
        at - position.offset
    }

    /// Notes that a run has ended. `is_copied` says whether the journal gets its whole output.
    pub(super) fn end(&mut self, run: RunId, is_copied: bool) {
        if !is_copied {
            self.flush(run);
        }
        self.held.remove(&run);
        self.layout.end(run, is_copied, seconds(clock::now().mono));
        self.rights.as_root(|| self.remove_files());
    }

    /// Begins a turn of the launcher.
    pub(super) fn begin_turn(&mut self) {
        self.write_time = Duration::ZERO;
    }

    /// Whether the rest of the output should wait for the next turn, because the disk is slow.
    pub(super) fn is_slow(&self) -> bool {
        self.write_time >= WRITE_MAX
    }

    fn write_at(
        &mut self,
        run: RunId,
        allocation: Allocation,
        at: u64,
        bytes: &[u8],
    ) -> io::Result<usize> {
        self.keep_reserve()?;
        let name = file_name(run, allocation.file_offset);
        if !allocation.is_new {
            // This opens the directories again after a failure.
            self.directory()?;
            let file =
                self.directories.file(&name, Access::Write)?.ok_or(io::ErrorKind::NotFound)?;
            return write_some(&file, bytes, at - allocation.file_offset);
        }
        let file = match self.directory()?.file(&name, Access::CreateNew) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                self.layout.forget(run);
                self.remove_files();
                self.directory()?.file(&name, Access::CreateNew)?
            }
            file => file?,
        };
        if self.rights.is_privileged() {
            // The group is that of the agent.
            file.set_permissions(Permissions::from_mode(0o640))?;
        }
        let written = write_some(&file, bytes, 0);
        if written.is_err() {
            self.directory()?.unlink(&name)?;
        }
        written
    }

    /// Removes old files until the agent has the free space that it needs.
    fn keep_reserve(&mut self) -> io::Result<()> {
        let missing = self.missing_reserve_bytes()?;
        if missing == 0 {
            return Ok(());
        }
        self.layout.free(missing);
        self.remove_files();
        if self.missing_reserve_bytes()? > 0 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn missing_reserve_bytes(&self) -> io::Result<u64> {
        Ok(self.reserve_bytes.saturating_sub(self.disk().free_bytes()?))
    }

    /// The directory for new files.
    fn directory(&mut self) -> io::Result<&Dir> {
        if self.directories.primary().is_none() {
            self.directories = self.open_directories()?;
        }
        if self.directories.primary().is_none() {
            self.data.make_dir(DIRECTORY)?;
            self.directories = self.open_directories()?;
        }
        self.directories.primary().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Opens the directories that exist. Takes the default one from an agent that had its own
    /// launcher.
    fn open_directories(&self) -> io::Result<SpoolDirectories> {
        let directories = match self.rights.agent() {
            Some(agent) => {
                SpoolDirectories::of_root(&self.data, self.configured.as_deref(), agent.gid)?
            }
            None => SpoolDirectories::find(&self.data)?,
        };
        if let Some(dir) = directories.default_dir() {
            self.rights.make_read_only_for_agent(dir)?;
        }
        Ok(directories)
    }

    /// A directory on the disk with the files.
    fn disk(&self) -> &Dir {
        self.directories.primary().unwrap_or(&self.data)
    }

    fn remove_files(&mut self) {
        for SpoolFile { run, offset, .. } in self.layout.take_removed() {
            if let Err(error) = self.directories.unlink(&file_name(run, offset)) {
                log::warn!(run:%, why:% = error; "cannot remove old output");
            }
        }
    }

    /// Adds the files of earlier launchers, oldest first. Their ages count from the newest one, so
    /// that a wrong clock removes nothing.
    fn find_files(&mut self) -> io::Result<()> {
        let mut files = self.directories.list(&|_| true)?;
        files.sort_unstable_by_key(|listed| {
            (listed.modified_s, listed.file.run, listed.file.offset)
        });
        let newest_s = files.last().map_or(0, |newest| newest.modified_s);
        let now_s = seconds(clock::now().mono);
        for ListedFile { file, modified_s } in files {
            let age_s = newest_s.saturating_sub(modified_s);
            self.layout.add_existing(file, now_s.saturating_sub(age_s));
        }
        Ok(())
    }
}

/// Writes at least one byte.
fn write_some(file: &File, bytes: &[u8], at: u64) -> io::Result<usize> {
    loop {
        match file.write_at(bytes, at) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            written => return written,
        }
    }
}

fn seconds(time: Mono) -> i64 {
    time.since(Mono(0)).as_secs() as i64
}

#[cfg(test)]
mod tests;

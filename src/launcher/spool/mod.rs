//! The spool: the output of runs in files, which the agent reads.
//!
//! Its directory has files named `RUN.OFFSET`. A file contains what the run has printed after its
//! first OFFSET bytes, so that names and lengths tell which parts are missing. The table in
//! `layout` decides which files there are; this module only writes them. Nothing waits for the
//! disk to store them, because no decision depends on output. If a write fails, the output is
//! dropped, and the run continues.
//!
//! A new file costs a disk more writes than the records of a run do. So the first output waits for
//! a moment, and gets no file if the run ends meanwhile and the journal gets all of it.

pub(super) mod directories;
mod layout;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::PathBuf;
use std::time::Duration;

use bellwether_base::exec::output::{HELD_FOR, SPOOL_MAX_BYTES};
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::clock;
use bellwether_sys::file::{Access, Dir};

use crate::rights::FileRights;

pub use directories::{DIRECTORY, LINK, SpoolDirectories, file_name};
pub use layout::{FILE_BYTES, SpoolFile};
use layout::{SpoolLayout, SpoolPlace};

/// How long output is dropped after a failed write, before the next attempt.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long one turn of the launcher may write output before it does everything else again.
const WRITE_MAX: Duration = Duration::from_millis(5);

/// How many bytes of the first output of a run may wait for their file, and of how many runs.
const HELD_MAX_BYTES: u64 = 4_096;
const HELD_RUNS_MAX: usize = 64;

/// How much disk space the spool may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpoolLimits {
    /// Bytes of all files; a tenth of the file system if `None`. 0 keeps no output.
    pub bytes: Option<u64>,
    /// Bytes that must stay free for the agent.
    pub reserve_bytes: u64,
}

/// The limits under an agent of version 0.1.0, which sets none.
const USUAL_LIMITS: SpoolLimits = SpoolLimits { bytes: None, reserve_bytes: 48 << 20 };

/// The spool.
#[derive(Debug)]
pub(super) struct Spool {
    /// The data directory.
    data: Dir,
    directories: SpoolDirectories,
    /// The directory that a policy names for new files.
    chosen: Option<PathBuf>,
    /// The spool of a launcher with a policy belongs to root, and its agent can only read it.
    rights: FileRights,
    layout: SpoolLayout,
    reserve_bytes: u64,
    limits: Option<SpoolLimits>,
    /// After a failure, nothing is written before this time.
    rests_until: Option<Mono>,
    /// How long the writes of this turn have taken.
    written_for: Duration,
    /// The output that has no file yet, and when all of that gets one.
    held: BTreeMap<RunId, Vec<u8>>,
    held_until: Mono,
}

impl Spool {
    /// The spool of the data directory `data`, with what an earlier launcher has left there. If
    /// there is a policy, it may name a directory as `chosen`.
    pub(super) fn open(data: Dir, rights: FileRights, chosen: Option<PathBuf>) -> Self {
        let mut spool = Self {
            directories: SpoolDirectories::default(),
            chosen,
            data,
            rights,
            layout: SpoolLayout::default(),
            reserve_bytes: 0,
            limits: None,
            rests_until: None,
            written_for: Duration::ZERO,
            held: BTreeMap::new(),
            held_until: Mono(0),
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
        let linked = self.link();
        if let Err(error) = linked.and_then(|()| self.rights.as_root(|| self.change_directory())) {
            log::warn!(why:% = error; "the spool directory cannot be used");
        }
        self.rights.as_root(|| self.set_limits(limits));
    }

    fn link(&self) -> io::Result<()> {
        let chosen = self.chosen.as_ref();
        if self.rights.is_privileged() { directories::link(&self.data, chosen) } else { Ok(()) }
    }

    /// Uses the directory that the agent has chosen since the last connection.
    fn change_directory(&mut self) -> io::Result<()> {
        let directories = self.open_directories()?;
        if directories.begins_like(&self.directories) {
            return Ok(());
        }
        let open = self.layout.open_runs();
        (self.directories, self.layout) = (directories, SpoolLayout::default());
        self.find_files()?;
        self.layout.reopen(&open);
        Ok(())
    }

    fn set_limits(&mut self, limits: SpoolLimits) {
        let tenth = || self.disk().size_bytes().unwrap_or(u64::MAX) / 10;
        self.layout.limit(limits.bytes.unwrap_or_else(tenth).min(SPOOL_MAX_BYTES));
        (self.reserve_bytes, self.limits) = (limits.reserve_bytes, Some(limits));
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

    /// Writes output of a run that begins at the offset `at`. The run may keep `limit` bytes.
    pub(super) fn write(&mut self, run: RunId, (at, limit): (u64, u64), bytes: &[u8]) {
        if self.held.is_empty() {
            self.held_until = clock::mono() + HELD_FOR;
        }
        let may_wait = self.held.contains_key(&run) || at == 0 && self.held.len() < HELD_RUNS_MAX;
        if may_wait && at + bytes.len() as u64 <= HELD_MAX_BYTES {
            return self.held.entry(run).or_default().extend_from_slice(bytes);
        }
        self.write_held(run);
        self.rights.as_root(|| self.write_all(run, (at, limit), bytes));
    }

    /// When [`Spool::flush`] must be called.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        if self.held.is_empty() { None } else { Some(self.held_until) }
    }

    /// Writes all output that has no file yet.
    pub(super) fn flush(&mut self) {
        while let Some(&run) = self.held.keys().next() {
            self.write_held(run);
        }
    }

    fn write_held(&mut self, run: RunId) {
        if let Some(bytes) = self.held.remove(&run) {
            // No limit removes the first file of a run.
            self.rights.as_root(|| self.write_all(run, (0, u64::MAX), &bytes));
        }
    }

    fn write_all(&mut self, run: RunId, (mut at, limit): (u64, u64), mut bytes: &[u8]) {
        if self.limits.is_none() {
            self.set_limits(USUAL_LIMITS);
        }
        let begun = clock::now().mono;
        if self.rests_until.is_some_and(|until| begun < until) {
            return;
        }
        while !bytes.is_empty() {
            let place = self.layout.place(run, at, bytes.len(), limit);
            self.remove_files();
            let Some(place) = place else { break };
            match self.write_at(run, place, at, &bytes[..place.room]) {
                Ok(count) => {
                    self.layout.wrote(run, place, count);
                    self.rests_until = None;
                    (at, bytes) = (at + count as u64, &bytes[count..]);
                }
                Err(error) => {
                    if self.rests_until.is_none() {
                        log::warn!(run:%, why:% = error; "output is dropped: it cannot be written");
                    }
                    // Somebody may have deleted the directory.
                    self.directories = SpoolDirectories::default();
                    self.rests_until = Some(begun + RETRY_PAUSE);
                    break;
                }
            }
        }
        self.written_for += clock::now().mono.since(begun);
    }

    /// Notes that a run has ended. `is_copied` says whether the journal gets its whole output.
    pub(super) fn end(&mut self, run: RunId, is_copied: bool) {
        if is_copied {
            self.held.remove(&run);
        }
        self.write_held(run);
        self.layout.end(run, is_copied, seconds(clock::now().mono));
        self.rights.as_root(|| self.remove_files());
    }

    /// Begins a turn of the launcher.
    pub(super) fn begin_turn(&mut self) {
        self.written_for = Duration::ZERO;
    }

    /// Whether the rest of the output should wait for the next turn, because the disk is slow.
    pub(super) fn is_slow(&self) -> bool {
        self.written_for >= WRITE_MAX
    }

    fn write_at(
        &mut self,
        run: RunId,
        place: SpoolPlace,
        at: u64,
        bytes: &[u8],
    ) -> io::Result<usize> {
        self.keep_reserve()?;
        let name = file_name(run, place.file);
        if !place.is_new {
            self.directory()?;
            let file =
                self.directories.file(&name, Access::Write)?.ok_or(io::ErrorKind::NotFound)?;
            return write_some(&file, bytes, at - place.file);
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
        for is_last in [false, true] {
            let missing = self.reserve_bytes.saturating_sub(self.disk().free_bytes()?);
            if missing == 0 {
                break;
            }
            if is_last {
                return Err(io::ErrorKind::StorageFull.into());
            }
            self.layout.give_back(missing);
            self.remove_files();
        }
        Ok(())
    }

    /// The directory for new files.
    fn directory(&mut self) -> io::Result<&Dir> {
        if self.directories.first().is_none() {
            self.directories = self.open_directories()?;
        }
        if self.directories.first().is_none() {
            self.data.make_dir(DIRECTORY)?;
            self.directories = self.open_directories()?;
        }
        self.directories.first().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Opens the directories that exist. Takes the usual one from an agent that had its own
    /// launcher.
    fn open_directories(&self) -> io::Result<SpoolDirectories> {
        let directories = match self.rights.agent() {
            Some(agent) => {
                SpoolDirectories::of_root(&self.data, self.chosen.as_deref(), agent.gid)?
            }
            None => SpoolDirectories::find(&self.data)?,
        };
        directories.usual().map_or(Ok(()), |dir| self.rights.make_read_only_for_agent(dir))?;
        Ok(directories)
    }

    /// A directory on the disk with the files.
    fn disk(&self) -> &Dir {
        self.directories.first().unwrap_or(&self.data)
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
        let mut found = self.directories.list(&|_| true)?;
        found.sort_unstable_by_key(|(modified_s, file)| (*modified_s, file.run, file.offset));
        let newest = found.last().map_or(0, |(modified_s, _)| *modified_s);
        let now = seconds(clock::now().mono);
        for (modified_s, file) in found {
            self.layout.found(file, now.saturating_sub(newest.saturating_sub(modified_s)));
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

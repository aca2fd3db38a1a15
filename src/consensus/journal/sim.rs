//! A simulated disk in memory that can lose data like a real one.
//!
//! Each file has a *durable* image and a list of unsynced writes. Both together are the *live*
//! image, which every read returns. Syncing a file moves its writes to the durable image; syncing a
//! directory does the same for file names. After a [crash](SimStorage::crash), [`Survival`] decides
//! which unsynced changes are kept, down to single sectors. Steps, which are calls that change
//! something, are counted, and a [`DiskFault`] can be set for any step. Modelled on redb's
//! `tests/crash_consistency.rs`.
#![allow(clippy::expect_used, clippy::unwrap_used, reason = "only tests use it")]

use crate::journal::storage::{Blocks, Storage, StorageError, Stored};
use bellwether_base::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};

/// Size of a disk sector, in bytes. A sector is written completely or not at all.
pub(crate) const SECTOR_BYTES: u64 = 512;

/// A fault of the simulated disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskFault {
    /// The power fails during the step. All later steps fail until [`SimStorage::crash`] is called.
    Crash,
    /// An I/O error without an effect. A failed sync loses its writes, although reads still return
    /// them.
    Error,
    /// A write stops halfway with an I/O error. Other steps fail as with [`DiskFault::Error`].
    ShortError,
    /// The disk is full, and nothing of the step was done.
    NoSpace,
    /// The disk is full after half of the write.
    ShortNoSpace,
}

/// Which unsynced writes and file names survive a crash.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Survival {
    /// None.
    Nothing,
    /// All.
    Everything,
    /// All writes, but no names.
    Writes,
    /// All names, but no writes.
    Names,
    /// A random choice for each sector and each name, with this seed.
    Some(u64),
    /// All names, and those of the [`SimStorage::unsynced_parts`] whose bit is set.
    Subset(u64),
}

/// The simulated disk.
#[derive(Clone, Debug, Default)]
pub struct SimStorage {
    files: Vec<SimFile>,
    live: BTreeMap<String, usize>,
    durable: BTreeMap<String, usize>,
    names: Vec<NameChange>,
    steps: u64,
    syncs: u64,
    fault: Option<(u64, DiskFault)>,
    dead: bool,
    capacity: Option<u64>,
}

#[derive(Clone, Debug, Default)]
struct SimFile {
    live: Vec<u8>,
    durable: Vec<u8>,
    pending: Vec<UnsyncedChange>,
    /// The offset up to which space is allocated, if that is beyond the end.
    allocated: usize,
}

impl SimFile {
    fn taken_bytes(&self) -> usize {
        self.live.len().max(self.allocated)
    }
}

#[derive(Clone, Debug)]
enum UnsyncedChange {
    Write(u64, Vec<u8>),
    Truncate(u64),
}

#[derive(Clone, Debug)]
enum NameChange {
    Link(String, usize),
    Unlink(String),
    Rename(String, String, usize),
}

impl SimStorage {
    /// An empty disk without faults or limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of steps so far. The first step has the number 0.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// The number of file syncs so far.
    pub fn syncs(&self) -> u64 {
        self.syncs
    }

    /// Sets a `fault` that happens once, at the given step.
    pub fn set_fault(&mut self, step: u64, fault: DiskFault) {
        self.fault = Some((step, fault));
    }

    /// Limits the total size of all files, in bytes; `None` for no limit. A write that exceeds the
    /// limit is done in part and fails with [`StorageError::NoSpace`].
    pub fn set_capacity(&mut self, bytes: Option<u64>) {
        self.capacity = bytes;
    }

    /// Whether a [`DiskFault::Crash`] has happened since the last [`Self::crash`].
    pub fn is_dead(&self) -> bool {
        self.dead
    }

    /// Restarts the machine after a power failure. `survival` decides what is kept. Removes the
    /// fault that was set.
    pub fn crash(&mut self, survival: Survival) {
        let mut rng = Rng::new(match survival {
            Survival::Some(seed) => seed,
            _ => 0,
        });
        let mut parts = 0;
        let mut keep = |name: bool| match survival {
            Survival::Subset(_) if name => true,
            Survival::Subset(bits) => {
                parts += 1;
                bits >> (parts - 1) & 1 == 1
            }
            Survival::Nothing => false,
            Survival::Everything => true,
            Survival::Writes => !name,
            Survival::Names => name,
            Survival::Some(_) => rng.chance(1, 2),
        };
        for file in &mut self.files {
            for change in std::mem::take(&mut file.pending) {
                change.apply(&mut file.durable, &mut || keep(false));
            }
            file.live = file.durable.clone();
        }
        for change in std::mem::take(&mut self.names) {
            if keep(true) {
                change.apply(&mut self.durable);
            }
        }
        self.live = self.durable.clone();
        self.drop_nameless_files();
        self.fault = None;
        self.dead = false;
    }

    /// The number of sectors and truncations about which a crash would decide.
    pub fn unsynced_parts(&self) -> u32 {
        let mut count = 0;
        for change in self.files.iter().flat_map(|file| &file.pending) {
            change.apply(&mut Vec::new(), &mut || {
                count += 1;
                false
            });
        }
        count
    }

    /// Restarts only the process, so everything in the page cache is kept. Removes the fault that
    /// was set.
    pub fn restart(&mut self) {
        self.fault = None;
        self.dead = false;
    }

    /// Whether all changes are durable, so that a crash would lose nothing.
    pub fn is_settled(&self) -> bool {
        self.names.is_empty() && self.live.values().all(|&id| self.files[id].pending.is_empty())
    }

    /// The live bytes of `file`.
    pub fn bytes(&self, file: &str) -> Option<&[u8]> {
        self.find(file).ok().map(|id| self.files[id].live.as_slice())
    }

    /// Creates or replaces a file durably. Tests use this to damage a file or to prepare a
    /// directory.
    pub fn plant(&mut self, file: &str, bytes: &[u8]) {
        let image = bytes.to_vec();
        let planted = SimFile { live: image.clone(), durable: image, ..SimFile::default() };
        let id = self.live.get(file).copied().unwrap_or(self.files.len());
        match self.files.get_mut(id) {
            Some(there) => *there = planted,
            None => self.files.push(planted),
        }
        self.live.insert(file.to_owned(), id);
        self.durable.insert(file.to_owned(), id);
    }

    fn drop_nameless_files(&mut self) {
        let mut files = Vec::new();
        for id in self.live.values_mut() {
            files.push(std::mem::take(&mut self.files[*id]));
            *id = files.len() - 1;
        }
        self.files = files;
        self.durable = self.live.clone();
    }

    fn find(&self, file: &str) -> Stored<usize> {
        self.live.get(file).copied().ok_or(StorageError::NotFound)
    }

    /// Counts a step and returns the fault that was set for it.
    fn step(&mut self, op: &'static str, file: &str) -> Stored<Option<DiskFault>> {
        if self.dead {
            return Err(failure(op, file));
        }
        let step = self.steps;
        self.steps += 1;
        let fault = self.fault.take_if(|&mut (at, _)| at == step).map(|(_, fault)| fault);
        self.dead = fault == Some(DiskFault::Crash);
        Ok(fault)
    }

    /// The result of a completed step: an error if the power failed during it.
    fn done(&self, op: &'static str, file: &str) -> Stored<()> {
        if self.dead { Err(failure(op, file)) } else { Ok(()) }
    }

    fn write(&mut self, op: &'static str, file: &str, at: Option<u64>, bytes: &[u8]) -> Stored<()> {
        let id = self.find(file)?;
        let fault = self.step(op, file)?;
        let half = bytes.len() / 2;
        let room = self.room(id, at, bytes.len());
        let (count, verdict) = match fault {
            None if room < bytes.len() => (room, Err(StorageError::NoSpace)),
            None | Some(DiskFault::Crash) => (bytes.len(), self.done(op, file)),
            Some(DiskFault::Error) => (0, Err(failure(op, file))),
            Some(DiskFault::ShortError) => (half, Err(failure(op, file))),
            Some(DiskFault::NoSpace) => (0, Err(StorageError::NoSpace)),
            Some(DiskFault::ShortNoSpace) => (half, Err(StorageError::NoSpace)),
        };
        let file = &mut self.files[id];
        let at = at.unwrap_or(file.live.len() as u64);
        let change = UnsyncedChange::Write(at, bytes[..count].to_vec());
        change.apply(&mut file.live, &mut || true);
        file.pending.push(change);
        verdict
    }

    fn room(&self, id: usize, at: Option<u64>, wanted: usize) -> usize {
        let file = &self.files[id];
        let at = at.map_or(file.live.len(), |at| at as usize);
        wanted.min(self.free().saturating_add(file.taken_bytes().saturating_sub(at)))
    }

    /// The remaining capacity. A removed file takes up space until its removal is durable.
    fn free(&self) -> usize {
        let Some(capacity) = self.capacity else { return usize::MAX };
        let named: BTreeSet<usize> =
            self.live.values().chain(self.durable.values()).copied().collect();
        let used: usize = named.iter().map(|&id| self.files[id].taken_bytes()).sum();
        (capacity as usize).saturating_sub(used)
    }

    /// The total size of all files, in bytes.
    pub fn used_bytes(&self) -> u64 {
        self.live.values().map(|&id| self.files[id].taken_bytes() as u64).sum()
    }

    /// Does a step that changes a name or a length, which happens completely or not at all.
    fn whole(
        &mut self,
        op: &'static str,
        file: &str,
        act: impl FnOnce(&mut Self) -> Stored<()>,
    ) -> Stored<()> {
        match self.step(op, file)? {
            None | Some(DiskFault::Crash) => {
                act(self)?;
                self.done(op, file)
            }
            Some(DiskFault::Error | DiskFault::ShortError) => Err(failure(op, file)),
            Some(DiskFault::NoSpace | DiskFault::ShortNoSpace) => Err(StorageError::NoSpace),
        }
    }

    fn change_name(&mut self, change: NameChange) {
        change.apply(&mut self.live);
        self.names.push(change);
    }
}

impl Storage for SimStorage {
    fn list(&self) -> Stored<Vec<String>> {
        Ok(self.live.keys().cloned().collect())
    }

    fn length(&self, file: &str) -> Stored<u64> {
        Ok(self.files[self.find(file)?].live.len() as u64)
    }

    fn read_at(&self, file: &str, offset: u64, buffer: &mut [u8]) -> Stored<usize> {
        let bytes = &self.files[self.find(file)?].live;
        let rest = bytes.get(offset as usize..).unwrap_or_default();
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        Ok(count)
    }

    fn create_new(&mut self, file: &str) -> Stored<()> {
        if self.live.contains_key(file) {
            let detail = "it exists".to_owned();
            return Err(StorageError::Other { op: "create", file: file.to_owned(), detail });
        }
        self.whole("create", file, |disk| {
            disk.files.push(SimFile::default());
            disk.change_name(NameChange::Link(file.to_owned(), disk.files.len() - 1));
            Ok(())
        })
    }

    fn append(&mut self, file: &str, bytes: &[u8]) -> Stored<()> {
        self.write("append to", file, None, bytes)
    }

    fn write_at(&mut self, file: &str, offset: u64, bytes: &[u8]) -> Stored<()> {
        self.write("write", file, Some(offset), bytes)
    }

    fn truncate(&mut self, file: &str, length: u64) -> Stored<()> {
        let id = self.find(file)?;
        self.whole("truncate", file, |disk| {
            disk.files[id].live.resize(length as usize, 0);
            disk.files[id].allocated = 0;
            disk.files[id].pending.push(UnsyncedChange::Truncate(length));
            Ok(())
        })
    }

    fn sync_data(&mut self, file: &str) -> Stored<()> {
        let id = self.find(file)?;
        let fault = self.step("sync", file)?;
        self.syncs += 1;
        match fault {
            None => {
                let file = &mut self.files[id];
                for change in file.pending.drain(..) {
                    change.apply(&mut file.durable, &mut || true);
                }
                Ok(())
            }
            Some(DiskFault::Crash) => Err(failure("sync", file)),
            Some(DiskFault::Error | DiskFault::ShortError) => {
                self.files[id].pending.clear();
                Err(failure("sync", file))
            }
            Some(DiskFault::NoSpace | DiskFault::ShortNoSpace) => {
                self.files[id].pending.clear();
                Err(StorageError::NoSpace)
            }
        }
    }

    fn sync_dir_of(&mut self, file: &str) -> Stored<()> {
        match self.step("sync the directory of", file)? {
            None => {
                let here = |change: &NameChange| directory(change.name()) == directory(file);
                let (now, later) = std::mem::take(&mut self.names).into_iter().partition(here);
                self.names = later;
                let now: Vec<NameChange> = now;
                for change in &now {
                    change.apply(&mut self.durable);
                }
                Ok(())
            }
            Some(DiskFault::NoSpace | DiskFault::ShortNoSpace) => Err(StorageError::NoSpace),
            Some(DiskFault::Crash | DiskFault::Error | DiskFault::ShortError) => {
                Err(failure("sync the directory of", file))
            }
        }
    }

    fn rename(&mut self, from: &str, to: &str) -> Stored<()> {
        let id = self.find(from)?;
        self.whole("rename", from, |disk| {
            disk.change_name(NameChange::Rename(from.to_owned(), to.to_owned(), id));
            Ok(())
        })
    }

    fn remove(&mut self, file: &str) -> Stored<()> {
        self.find(file)?;
        self.whole("remove", file, |disk| {
            disk.change_name(NameChange::Unlink(file.to_owned()));
            Ok(())
        })
    }

    fn may_replace(&self, file: &str) -> bool {
        self.free() as u64 > self.bytes_beyond(file).unwrap_or(0)
    }
}

impl Blocks for SimStorage {
    fn free_bytes(&self) -> Stored<u64> {
        Ok(self.free() as u64)
    }

    fn reserve(&mut self, file: &str, bytes: u64) -> Stored<()> {
        self.create_new(file)?;
        let id = self.find(file)?;
        if self.free() < bytes as usize {
            return Err(StorageError::NoSpace);
        }
        self.whole("reserve", file, |disk| {
            disk.files[id].live.resize(bytes as usize, 0);
            disk.files[id].pending.push(UnsyncedChange::Truncate(bytes));
            Ok(())
        })
    }

    fn reserved_bytes(&self, file: &str) -> Stored<u64> {
        self.length(file)
    }

    fn bytes_beyond(&self, file: &str) -> Stored<u64> {
        let file = &self.files[self.find(file)?];
        Ok((file.taken_bytes() - file.live.len()) as u64)
    }

    fn allocate_beyond(&mut self, file: &str, bytes: u64) -> Stored<()> {
        let id = self.find(file)?;
        if self.free() < bytes as usize {
            return Err(StorageError::NoSpace);
        }
        self.whole("allocate for", file, |disk| {
            disk.files[id].allocated = disk.files[id].taken_bytes() + bytes as usize;
            Ok(())
        })
    }
}

impl UnsyncedChange {
    /// Applies the change to `image`. `keep` decides for each sector whether it is written.
    fn apply(&self, image: &mut Vec<u8>, keep: &mut dyn FnMut() -> bool) {
        match self {
            Self::Truncate(length) => {
                if keep() {
                    image.resize(*length as usize, 0);
                }
            }
            Self::Write(offset, bytes) => {
                let mut at = *offset;
                let mut rest = bytes.as_slice();
                while !rest.is_empty() {
                    let room = (SECTOR_BYTES - at % SECTOR_BYTES) as usize;
                    let (sector, later) = rest.split_at(room.min(rest.len()));
                    if keep() {
                        let end = at as usize + sector.len();
                        image.resize(image.len().max(end), 0);
                        image[at as usize..end].copy_from_slice(sector);
                    }
                    at += sector.len() as u64;
                    rest = later;
                }
            }
        }
    }
}

impl NameChange {
    fn name(&self) -> &str {
        match self {
            Self::Link(name, _) | Self::Unlink(name) | Self::Rename(name, _, _) => name,
        }
    }

    fn apply(&self, names: &mut BTreeMap<String, usize>) {
        match self {
            Self::Link(name, id) => {
                names.insert(name.clone(), *id);
            }
            Self::Unlink(name) => {
                names.remove(name);
            }
            Self::Rename(from, to, id) => {
                names.remove(from);
                names.insert(to.clone(), *id);
            }
        }
    }
}

fn directory(file: &str) -> &str {
    file.rsplit_once('/').map_or("", |(directory, _)| directory)
}

fn failure(op: &'static str, file: &str) -> StorageError {
    StorageError::Other { op, file: file.to_owned(), detail: "I/O error".to_owned() }
}

//! Monitors the free disk space, and manages the ballast: a file that is deleted to free space when
//! the disk is full. Other programs can take that space too. So each log also has a `reserve`, and
//! the disk counts as full only when little of that is left.
//!
//! The disk thread calls this module to check the free space, which is classified as enough, low or
//! none. The node decides how to react.

mod reserve;

use std::time::Duration;

use log::warn;

use bellwether_base::time::Mono;
use bellwether_consensus::journal::{Blocks, StorageError};
use bellwether_node::DiskSpace;

use reserve::Reserve;

/// The file's name in the data directory.
const BALLAST: &str = "ballast";
/// How long a disk without a reserve to rely on is full at least, after a write has failed.
const FULL_MIN: Duration = Duration::from_secs(10);

/// The free space on the disk of one data directory.
#[derive(Debug)]
pub(crate) struct Room {
    /// Size of the ballast in bytes. The same amount of disk space is kept free in addition. 0
    /// turns both off.
    ballast_bytes: u64,
    has_ballast: bool,
    /// Whether a ballast may be created: after a failure there is no second attempt.
    may_make: bool,
    reserve: Reserve,
    space: DiskSpace,
    /// While the disk is full without a reserve to rely on: when the last write has failed, and
    /// how many bytes were free.
    failure: Option<(Mono, u64)>,
}

impl Room {
    /// The free space on `disk`, with the ballast that an earlier start has left there.
    pub(crate) fn open(disk: &mut dyn Blocks, ballast_bytes: u64) -> Self {
        let copies_on_write = disk.copies_on_write();
        if copies_on_write == Some(true) && ballast_bytes > 0 {
            let what = "if it fills up, neither runs nor the commands that stop them may work";
            warn!(what; "the file system copies on write, so it keeps no reserve");
        }
        let reserve = Reserve::new(ballast_bytes, copies_on_write == Some(false));
        let mut has_ballast = false;
        let mut may_make = ballast_bytes > 0;
        match disk.reserved_bytes(BALLAST) {
            Ok(bytes) => {
                has_ballast = bytes == ballast_bytes && may_make;
                if !has_ballast {
                    // The existing ballast has the wrong size or is incomplete.
                    let _ = release(disk);
                }
            }
            Err(StorageError::NotFound) => {}
            Err(error) => {
                may_make = false;
                warn!(why:% = error; "the ballast is not used");
            }
        }
        let space = DiskSpace::Enough;
        Self { ballast_bytes, has_ballast, may_make, reserve, space, failure: None }
    }

    /// The result of the last check.
    pub(crate) fn space(&self) -> DiskSpace {
        self.space
    }

    /// For about how many runs the reserve lasts; 0 if there is none to rely on.
    pub(super) fn runs_left(&self) -> u32 {
        self.reserve.runs_left()
    }

    /// Refills the reserves of the runs log and of the journal's newest `segment`, and checks the
    /// free space. Returns the new classification if it has changed.
    pub(super) fn check(
        &mut self,
        disk: &mut dyn Blocks,
        segment: &str,
        now: Mono,
    ) -> Option<DiskSpace> {
        if self.is_still_full(disk, now) {
            return None;
        }
        self.failure = None;
        let mut is_refilled = self.reserve.refill(disk, segment);
        if !is_refilled && self.release(disk) {
            is_refilled = self.reserve.refill(disk, segment);
        }
        if is_refilled {
            self.look(disk)
        } else if self.reserve.is_used_up(self.space == DiskSpace::Full) {
            self.change(DiskSpace::Full)
        } else {
            self.change(DiskSpace::Low)
        }
    }

    /// A full btrfs lets a write succeed now and then, and its reserve looks whole all the time.
    /// Even its free space comes and goes while another program fills it.
    fn is_still_full(&self, disk: &dyn Blocks, now: Mono) -> bool {
        let Some((failed_at, before)) = self.failure else { return false };
        let free = disk.free_bytes().unwrap_or(u64::MAX);
        let has_room = free >= before.saturating_add(self.reserve.bytes_to_go_on())
            || judge(free, self.ballast_bytes, self.space) == DiskSpace::Enough;
        !has_room || now.since(failed_at) < FULL_MIN
    }

    /// Checks the free space of a disk that has a whole reserve.
    fn look(&mut self, disk: &mut dyn Blocks) -> Option<DiskSpace> {
        // If the free space is unknown, assume that it is enough: a failed write still reports a
        // full disk.
        let mut free = disk.free_bytes().unwrap_or(u64::MAX);
        if !self.has_ballast && self.may_make && leaves_enough(free, self.ballast_bytes) {
            let made = disk.reserve(BALLAST, self.ballast_bytes);
            if let Err(error) = &made {
                release(disk);
                warn!(why:% = error; "there is no ballast for a full disk");
            }
            self.has_ballast = made.is_ok();
            self.may_make = self.has_ballast;
            free = disk.free_bytes().unwrap_or(free);
        }
        self.change(judge(free, self.ballast_bytes, self.space))
    }

    /// Deletes the ballast. Returns whether this has freed disk space.
    pub(super) fn release(&mut self, disk: &mut dyn Blocks) -> bool {
        std::mem::take(&mut self.has_ballast) && release(disk)
    }

    /// Records that a write has failed, even with the ballast and the reserve. Returns the new
    /// classification if it has changed.
    pub(super) fn exhausted(&mut self, disk: &dyn Blocks, now: Mono) -> Option<DiskSpace> {
        if self.reserve.runs_left() == 0 {
            self.failure = Some((now, disk.free_bytes().unwrap_or(0)));
        }
        self.change(DiskSpace::Full)
    }

    fn change(&mut self, space: DiskSpace) -> Option<DiskSpace> {
        let before = std::mem::replace(&mut self.space, space);
        (before != space).then_some(space)
    }
}

/// Classifies `free` bytes for a ballast of the given size. The limit is higher while space is low;
/// otherwise, the result could change with every record.
fn judge(free: u64, ballast_bytes: u64, before: DiskSpace) -> DiskSpace {
    let wanted = match before {
        DiskSpace::Enough => ballast_bytes,
        DiskSpace::Low | DiskSpace::Full => ballast_bytes.saturating_add(ballast_bytes / 4),
    };
    if free >= wanted { DiskSpace::Enough } else { DiskSpace::Low }
}

/// Whether enough of `free` is left after creating a ballast.
fn leaves_enough(free: u64, ballast_bytes: u64) -> bool {
    free >= ballast_bytes.saturating_mul(2).saturating_add(ballast_bytes.div_ceil(2))
}

/// Deletes the ballast on `disk` to free space. Returns whether a ballast existed. Deletes only a
/// regular file.
pub(super) fn release(disk: &mut dyn Blocks) -> bool {
    let removed = disk.reserved_bytes(BALLAST).is_ok() && disk.remove(BALLAST).is_ok();
    // Some file systems free the blocks of a deleted file only after this.
    removed && disk.sync_dir_of(BALLAST).is_ok()
}

#[cfg(test)]
mod full;
#[cfg(test)]
mod tests;

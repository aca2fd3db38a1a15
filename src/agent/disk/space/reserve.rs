//! The reserve: disk space beyond the ends of the journal and the runs log, which no other program
//! can take. On a full disk, runs go on from it, until only the part for stopping them is left.

use log::warn;

use bellwether_consensus::journal::{Blocks, RUNS_FILE, StorageError};
use bellwether_scheduler::run::launch::SHORT_RUN_BYTES;

/// The part for stopping runs is this fraction of the ballast, up to [`LAST_PART_MAX_BYTES`].
const BALLAST_DIVISOR: u64 = 16;
const LAST_PART_MAX_BYTES: u64 = 8 * 1024 * 1024;
/// The whole reserve of a log is so many times its last part.
const PARTS: u64 = 6;
/// Each allocation makes the file system write its own tables, so one refills many records.
const STEPS_PER_PART: u64 = 4;

/// The reserves of both logs.
#[derive(Debug)]
pub(super) struct Reserve {
    /// The bytes of each log that are kept for the ends of runs and the commands that stop them. 0
    /// if there is no reserve.
    last_part: u64,
    /// Whether a write into allocated space needs no further space.
    is_reliable: bool,
    /// Whether the file system has refused the last allocation, although it may have space.
    is_refused: bool,
    /// The smaller reserve at the last refill, in bytes.
    left: u64,
}

impl Reserve {
    pub(super) fn new(ballast_bytes: u64, is_reliable: bool) -> Self {
        let last_part = (ballast_bytes / BALLAST_DIVISOR).min(LAST_PART_MAX_BYTES);
        Self { last_part, is_reliable, is_refused: false, left: 0 }
    }

    /// Allocates what the runs log and the newest `segment` lack. Returns false if the disk is too
    /// full for all of it.
    pub(super) fn refill(&mut self, disk: &mut dyn Blocks, segment: &str) -> bool {
        if self.last_part == 0 {
            return true;
        }
        loop {
            let of_journal = disk.bytes_beyond(segment).unwrap_or(0);
            let of_runs = disk.bytes_beyond(RUNS_FILE).unwrap_or(0);
            self.left = of_journal.min(of_runs);
            if self.left >= self.whole_bytes() {
                return true;
            }
            // A run needs both logs, so they share what little there is.
            let log = if of_journal <= of_runs { segment } else { RUNS_FILE };
            match disk.allocate_beyond(log, self.last_part.div_ceil(STEPS_PER_PART)) {
                Ok(()) => self.is_refused = false,
                Err(StorageError::NoSpace) => return false,
                Err(error) => {
                    if !self.is_refused {
                        warn!(why:% = error; "there is no reserve, so runs stop on a full disk");
                    }
                    self.is_refused = true;
                    return true;
                }
            }
        }
    }

    /// Whether runs must stop. They go on only when there is room for many, so that this does not
    /// change with every record.
    pub(super) fn is_used_up(&self, was_used_up: bool) -> bool {
        let needed = if was_used_up { self.bytes_to_go_on() } else { self.last_part };
        self.left < needed
    }

    /// How much room it takes for stopped runs to go on.
    pub(super) fn bytes_to_go_on(&self) -> u64 {
        2 * self.last_part
    }

    /// For how many more runs the reserve lasts, rounded down to two digits. 0 if none can be
    /// promised.
    pub(super) fn runs_left(&self) -> u32 {
        if !self.is_reliable || self.is_refused || self.last_part == 0 {
            return 0;
        }
        let bytes = self.left.min(self.whole_bytes()).saturating_sub(self.last_part);
        let runs = u32::try_from(bytes / SHORT_RUN_BYTES).unwrap_or(u32::MAX).max(1);
        let unit = 10_u32.pow(runs.ilog10().saturating_sub(1));
        runs - runs % unit
    }

    fn whole_bytes(&self) -> u64 {
        PARTS * self.last_part
    }
}

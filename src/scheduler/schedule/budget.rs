//! Limits the work that a reading request does in one turn of the event loop.
//!
//! Pure code has no clock, so work is estimated from the sizes of what is read. A unit is roughly a
//! microsecond in an optimized build.

use super::Scheduler;
use crate::store::Job;

/// Units of work in one step.
const STEP_UNITS: usize = 2_000;
/// Bytes of JSON, and entries of a history or an index, that are scanned in one unit.
const BYTES_PER_UNIT: usize = 256;
const ENTRIES_PER_UNIT: usize = 16;

/// The work that is left of one step. The item that exhausts it is still completed.
#[derive(Debug)]
pub struct Budget {
    /// The work that is left, counted in scanned bytes so that fractions of a unit add up.
    left: usize,
}

impl Budget {
    /// The budget of one step.
    pub fn step() -> Self {
        Self::steps(1)
    }

    /// The budget of `count` steps, for rare work that cannot be continued in another turn.
    pub fn steps(count: usize) -> Self {
        Self { left: count * STEP_UNITS * BYTES_PER_UNIT }
    }

    /// Whether the rest of the work must wait for another turn.
    pub fn is_spent(&self) -> bool {
        self.left == 0
    }

    /// Accounts for units of work.
    pub fn spend(&mut self, units: usize) {
        self.scan_bytes(units.saturating_mul(BYTES_PER_UNIT));
    }

    /// Accounts for scanning entries of a history or an index.
    pub fn scan_entries(&mut self, entries: usize) {
        self.scan_bytes(entries.saturating_mul(BYTES_PER_UNIT / ENTRIES_PER_UNIT));
    }

    /// Accounts for scanning bytes of JSON.
    pub fn scan_bytes(&mut self, bytes: usize) {
        self.left = self.left.saturating_sub(bytes);
    }

    /// Accounts for reading the definition, the history and the next due time of `job`.
    pub fn read_job(&mut self, scheduler: &Scheduler, job: &Job) {
        self.spend(1 + scheduler.search_cost(job));
        self.scan_bytes(job.spec.len());
        self.scan_entries(job.history_len());
    }

    /// Accounts for deciding the state of `job`.
    pub fn read_state(&mut self, scheduler: &Scheduler, job: &Job) {
        self.read_job(scheduler, job);
        self.read_outcomes(job);
    }

    /// Accounts for reading the outcomes of all due times of `job`.
    pub fn read_outcomes(&mut self, job: &Job) {
        self.spend(2 + job.history_len() / 2);
    }
}

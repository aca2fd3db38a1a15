//! Random moments, drawn from a seed, for tests that kill processes.

use super::pause;
use bellwether::rng::{Rng, stable_hash};
use std::path::Path;
use std::time::{Duration, Instant};

/// Waits for this time, to the microsecond. Use it only for random moments, not to wait for a
/// condition.
pub(crate) fn pass(time: Duration) {
    let end = Instant::now() + time;
    // A sleep may take a little longer than it should.
    pause(time.saturating_sub(Duration::from_millis(2)));
    while Instant::now() < end {
        std::hint::spin_loop();
    }
}

/// Waits until a log or a snapshot is being rewritten in `data_dir`, but not longer than `longest`.
pub(crate) fn wait_for_a_file_beside(data_dir: &Path, longest: Duration) {
    let beside =
        ["runs.tmp", "snapshot.tmp", "journal/segment.tmp"].map(|name| data_dir.join(name));
    let end = Instant::now() + longest;
    // Such a file exists only for a moment, so this loop does not sleep.
    while Instant::now() < end && !beside.iter().any(|file| file.exists()) {
        std::thread::yield_now();
    }
}

/// The seed of one test. It is fixed unless `SURVIVAL_SEED` is set, and printed if the test fails.
pub(crate) struct Seed {
    name: String,
    value: u64,
    /// Draws the moments.
    pub(crate) rng: Rng,
    has_passed: bool,
}

impl Seed {
    /// The seed of the test `name`.
    pub(crate) fn new(name: &str) -> Self {
        let given = std::env::var("SURVIVAL_SEED").ok();
        let fixed = stable_hash(name.as_bytes());
        let value = given.map_or(fixed, |text| text.parse().expect("SURVIVAL_SEED: a number"));
        Self { name: name.to_owned(), value, rng: Rng::new(value), has_passed: false }
    }

    /// What `SURVIVAL_SEED` must be to repeat the test.
    pub(crate) fn value(&self) -> u64 {
        self.value
    }

    /// Notes that the test has passed, so that the seed is not printed.
    pub(crate) fn passed(&mut self) {
        self.has_passed = true;
    }
}

impl Drop for Seed {
    fn drop(&mut self) {
        if !self.has_passed {
            eprintln!("{}: draw the same moments with SURVIVAL_SEED={}", self.name, self.value);
        }
    }
}

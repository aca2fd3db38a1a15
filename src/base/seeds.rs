//! Chooses the seeds of a simulation from environment variables. Only tests use it.
//!
//! A simulation has a prefix, such as `VIEW`, and fixed seeds from 0 on. `VIEW_SEEDS=n` runs n
//! seeds, from `VIEW_FROM` on, and `VIEW_SEED=n` repeats one. `SEEDS_MAX=n` leaves each simulation
//! at most n of these seeds.
//!
//! A *hunt* replaces them: each simulation runs the seeds from `HUNT_FROM` on, for `HUNT_SECONDS`.
#![allow(clippy::expect_used, clippy::panic, clippy::print_stdout, reason = "only tests use it")]

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use std::{env, thread};

/// The seeds that the calling test must run.
#[derive(Debug)]
pub struct Seeds {
    prefix: &'static str,
    /// Runs the test alone.
    command: String,
    chosen: Range<u64>,
    fixed_count: u64,
    /// In a hunt, no seed begins after this time.
    hunt_end: Option<Instant>,
    is_replay: bool,
}

impl Seeds {
    /// Reads the variables for a test in `package`.
    ///
    /// # Panics
    /// If a variable is malformed.
    pub fn choose(package: &str, prefix: &'static str, fixed_count: u64) -> Self {
        let thread = thread::current();
        let test = thread.name().expect("the thread of a test has its name");
        let command = format!("cargo test -p {package} --lib {test} -- --exact");
        let replayed = number(&format!("{prefix}_SEED"));
        let mut hunt_end = None;
        let chosen = if let Some(seed) = replayed {
            seed..seed + 1
        } else if let Some(first) = number("HUNT_FROM") {
            let seconds = number("HUNT_SECONDS").expect("HUNT_FROM needs HUNT_SECONDS");
            hunt_end = Some(Instant::now() + Duration::from_secs(seconds));
            first..u64::MAX
        } else {
            let first = number(&format!("{prefix}_FROM")).unwrap_or(0);
            let count = number(&format!("{prefix}_SEEDS")).unwrap_or(fixed_count);
            first..first + count.min(number("SEEDS_MAX").unwrap_or(u64::MAX))
        };
        Self { prefix, command, chosen, fixed_count, hunt_end, is_replay: replayed.is_some() }
    }

    /// All seeds. A hunt prints how to repeat each one before it begins.
    pub fn iter(&self) -> impl Iterator<Item = u64> {
        self.chosen.clone().take_while(|&seed| self.begin(seed))
    }

    /// Whether these are the fixed seeds, which must have exercised all that the simulation can do.
    pub fn has_all_fixed(&self) -> bool {
        self.hunt_end.is_none() && self.chosen.start == 0 && self.chosen.end >= self.fixed_count
    }

    /// Checks that the fixed seeds have exercised each thing at least so often.
    ///
    /// # Panics
    /// If one of the `counts` is below its minimum.
    pub fn assert_minimums<K>(&self, counts: &BTreeMap<K, u64>, minimums: &[(&str, u64)])
    where
        K: Borrow<str> + Ord,
    {
        if self.has_all_fixed() {
            for &(what, minimum) in minimums {
                let count = counts.get(what).copied().unwrap_or(0);
                assert!(count >= minimum, "only {count} {what}, and not {minimum}");
            }
        }
    }

    /// Whether a variable names a single seed.
    pub fn is_replay(&self) -> bool {
        self.is_replay
    }

    /// Returns whether there is time left for `seed`.
    fn begin(&self, seed: u64) -> bool {
        let Some(end) = self.hunt_end else { return true };
        if Instant::now() >= end {
            return false;
        }
        println!("hunting: {}_SEED={seed} {}", self.prefix, self.command);
        true
    }
}

/// The number in the environment variable `name`, if that is set.
///
/// # Panics
/// If it is no number.
pub fn number(name: &str) -> Option<u64> {
    let text = env::var_os(name)?.to_string_lossy().into_owned();
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, but is {text:?}")))
}

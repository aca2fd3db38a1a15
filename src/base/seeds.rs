//! Chooses the seeds of a simulation from environment variables. Only tests use it.
//!
//! A simulation has a prefix, such as `VIEW`, and fixed seeds from 0 on. `VIEW_SEEDS=n` runs n
//! seeds, from `VIEW_FROM` on, and `VIEW_SEED=n` repeats one. `SEEDS_MAX=n` leaves each simulation
//! at most n of these seeds.
//!
//! `FRESH_SEEDS_FROM` adds a few fresh seeds, which are derived from its 15 hexadecimal digits. CI
//! takes these from the hash of the tree, so that each change meets cases that no other has met.
#![allow(clippy::expect_used, clippy::panic, clippy::print_stdout, reason = "only tests use it")]

use std::io::{self, Write};
use std::ops::Range;
use std::{env, thread};

use crate::rng::{mix, stable_hash};

const FRESH_VARIABLE: &str = "FRESH_SEEDS_FROM";
const FRESH_DIGITS: usize = 15;
/// The first fresh seed is at least this, beyond the reach of `make sim`, and below twice this.
const FRESH_MIN: u64 = 1_000_000_000;

/// The seeds that the calling test must run.
#[derive(Debug)]
pub struct Seeds {
    prefix: &'static str,
    /// Runs the test alone.
    command: String,
    /// The fixed seeds, or those that the variables of the simulation name.
    chosen: Range<u64>,
    fixed_count: u64,
    fresh: Range<u64>,
    is_replay: bool,
}

impl Seeds {
    /// Reads the variables for a test in `package`, and prints how to repeat its fresh seeds.
    ///
    /// # Panics
    /// If a variable is malformed.
    pub fn choose(package: &str, prefix: &'static str, fixed_count: u64, fresh_count: u64) -> Self {
        let thread = thread::current();
        let test = thread.name().expect("the thread of a test has its name");
        let command = format!("cargo test -p {package} --lib {test} -- --exact");
        let replayed = number(&format!("{prefix}_SEED"));
        let first = number(&format!("{prefix}_FROM")).unwrap_or(0);
        let count = number(&format!("{prefix}_SEEDS")).unwrap_or(fixed_count);
        let limit = number("SEEDS_MAX").unwrap_or(u64::MAX);
        let mut chosen = first..first + count.min(limit);
        let mut fresh = 0..0;
        if let Some(seed) = replayed {
            chosen = seed..seed + 1;
        } else if let Some(digits) = variable(FRESH_VARIABLE) {
            fresh = fresh_seeds(&digits, test, fresh_count);
        }
        if !fresh.is_empty() {
            let variables = format!("{prefix}_FROM={} {prefix}_SEEDS={fresh_count}", fresh.start);
            let line = format!("fresh seeds: {variables} {command}\n");
            // The harness would hide what `eprint!` prints. One write keeps the line whole.
            io::stderr().write_all(line.as_bytes()).expect("standard error is open");
        }
        Self { prefix, command, chosen, fixed_count, fresh, is_replay: replayed.is_some() }
    }

    /// All seeds. The fresh ones come last, and a failed test shows how to repeat each of them.
    pub fn iter(&self) -> impl Iterator<Item = u64> {
        let announce = |seed: &u64| println!("{}_SEED={seed} {}", self.prefix, self.command);
        self.chosen.clone().chain(self.fresh.clone().inspect(announce))
    }

    /// Whether `seed` is fresh. It must then not count for what the fixed seeds have to exercise.
    pub fn is_fresh(&self, seed: u64) -> bool {
        self.fresh.contains(&seed)
    }

    /// Whether all fixed seeds are among them.
    pub fn has_all_fixed(&self) -> bool {
        self.chosen.start == 0 && self.chosen.end >= self.fixed_count
    }

    /// Whether a variable names a single seed.
    pub fn is_replay(&self) -> bool {
        self.is_replay
    }
}

/// The number in the environment variable `name`, if that is set.
///
/// # Panics
/// If it is no number.
pub fn number(name: &str) -> Option<u64> {
    let text = variable(name)?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, but is {text:?}")))
}

fn variable(name: &str) -> Option<String> {
    Some(env::var_os(name)?.to_string_lossy().into_owned())
}

/// The seeds are consecutive, because simulations choose their kind by a remainder of the seed.
fn fresh_seeds(digits: &str, test: &str, count: u64) -> Range<u64> {
    assert!(
        digits.len() == FRESH_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit()),
        "{FRESH_VARIABLE} must be {FRESH_DIGITS} hexadecimal digits, but is {digits:?}"
    );
    let hash = mix(stable_hash(digits.as_bytes())) ^ stable_hash(test.as_bytes());
    let first = FRESH_MIN + hash % FRESH_MIN;
    first..first + count
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::panic::catch_unwind;

    #[test]
    fn fresh_seeds_depend_on_the_digits_and_the_test() {
        let seeds = fresh_seeds("0123456789abcde", "a", 3);
        assert!(seeds.start >= FRESH_MIN);
        assert_eq!(seeds.end - seeds.start, 3);
        assert_eq!(seeds, fresh_seeds("0123456789abcde", "a", 3));
        assert_ne!(seeds, fresh_seeds("0123456789abcdf", "a", 3));
        assert_ne!(seeds, fresh_seeds("0123456789abcde", "b", 3));
    }

    #[test]
    fn malformed_digits_are_refused() {
        for digits in ["", "1", "0123456789abcdef", "0123456789abcdg", "+123456789abcde"] {
            assert!(catch_unwind(|| fresh_seeds(digits, "a", 3)).is_err(), "{digits:?}");
        }
    }
}

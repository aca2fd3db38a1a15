//! What the released versions wrote: data directories, backups, and frames between nodes, with the
//! answers that they gave. Every later version reads all of it alike. The data is never recorded
//! anew to make a test pass. A new release gets a new directory in `tests/testdata/golden` and a
//! row in [`baselines`].
//!
//! The clock of the recordings showed January 2026, and no job is due before 2200.
//! `GOLDEN_PROGRAM` names another program than the one that was built with the tests, and
//! `GOLDEN_BASELINE` limits the tests to one baseline.

mod absent;
mod alerts;
mod answers;
mod audit_log;
mod baselines;
mod cluster;
mod compare;
mod crontab;
mod directory;
mod first_release;
mod frames;
mod groups;
mod incidents;
mod meaning;
mod mixed;
mod names;
mod noise;
mod notes;
mod outcomes;
mod records;
mod restore;
mod retries;
mod sealed;
mod small_files;
mod suspensions;

use crate::common::{Agent, Builder};
use std::path::PathBuf;

/// The program under test.
fn program() -> PathBuf {
    let given = std::env::var_os("GOLDEN_PROGRAM").map(PathBuf::from);
    given.unwrap_or_else(|| env!("CARGO_BIN_EXE_bellwether").into())
}

/// An agent of the program under test.
fn agent() -> Builder {
    Agent::builder().program(program())
}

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
mod chains;
mod cluster;
mod compare;
mod crontab;
mod daily_backup;
mod directory;
mod first_release;
mod frames;
mod groups;
mod incidents;
mod meaning;
mod mixed;
mod noise;
mod notes;
mod outcomes;
mod records;
mod restore;
mod retries;
mod sealed;
mod small_files;
mod suspensions;
mod witness;

use crate::common::{Agent, Builder};
use jiff::Timestamp;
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

/// The same with a clock that shows a few minutes after the end of the recordings of 8f731b79. It
/// needs the program `faketime`.
fn agent_after_the_recording() -> Builder {
    let then: Timestamp = "2026-01-05T09:05:00Z".parse().expect("a time");
    let offset_s = then.as_second() - Timestamp::now().as_second();
    agent().flag("--timezone", "UTC").fake_time("FAKETIME", &format!("{offset_s:+}"))
}

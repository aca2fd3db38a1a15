//! What the released version wrote: data directories, a backup, and frames between nodes, with the
//! answers that it gave. Commit 8a78954 wrote all of it, and every later version reads it alike.
//! The data is never recorded anew to make a test pass. A new format gets a new directory beside
//! `tests/testdata/golden/8a78954`, which stays.
//!
//! The clock of the recording showed the 2nd of January 2026, and no job is due before 2200.
//! `GOLDEN_PROGRAM` names another program than the one that was built with the tests.
#![allow(clippy::expect_used, clippy::panic, reason = "what fails here fails the test")]

mod answers;
#[path = "../survival/audit.rs"]
#[allow(dead_code, reason = "the trial of one node uses the rest")]
mod audit;
mod cluster;
#[path = "../common/mod.rs"]
mod common;
mod directory;
mod frames;
#[path = "../survival/jobs.rs"]
mod jobs;
mod meaning;
mod mixed;
#[path = "../survival/observer.rs"]
#[allow(dead_code, reason = "the trial of one node uses the rest")]
mod observer;
mod records;
mod restore;
mod sealed;

use common::{Agent, Builder};
use std::path::{Path, PathBuf};

/// The program under test.
fn program() -> PathBuf {
    let given = std::env::var_os("GOLDEN_PROGRAM").map(PathBuf::from);
    given.unwrap_or_else(|| env!("CARGO_BIN_EXE_bellwether").into())
}

/// An agent of the program under test.
fn agent() -> Builder {
    Agent::builder().program(program())
}

/// The file or folder of that name in the recorded data.
fn recorded(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/testdata/golden/8a78954").join(name)
}

/// Compares `got` with the recorded text of that name.
///
/// # Panics
/// At the first line that differs. All of `got` is then in a file, which the message names.
#[track_caller]
fn check(name: &str, got: &str) {
    let wanted = std::fs::read_to_string(recorded(name)).unwrap_or_default();
    let (got, wanted) = (&*without_digest(got), &*without_digest(&wanted));
    if got == wanted {
        return;
    }
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name.replace('/', "-"));
    std::fs::write(&file, got).expect("what was got can be kept");
    let (mut old, mut new) = (wanted.lines(), got.lines());
    for number in 1.. {
        let (old, new) = (old.next(), new.next());
        assert!(
            old == new && old.is_some(),
            "{name}, line {number}:\nrecorded {old:?}\n     got {new:?}\nall of it is in {}",
            file.display()
        );
    }
}

/// `text` without the digest in the tag of a job, which also covers keys that are new since then.
fn without_digest(text: &str) -> String {
    let cut = |line: &str| {
        if line.starts_with("etag: ") {
            format!("{}\n", line.split('-').next().unwrap_or_default())
        } else {
            format!("{line}\n")
        }
    };
    text.lines().map(cut).collect()
}

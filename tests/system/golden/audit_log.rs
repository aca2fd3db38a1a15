//! The files of the audit log that 24e6d28 wrote.

use super::baselines::THIRD;
use super::compare::check;
use super::directory::copy;
use super::{agent, program};
use crate::common::Agent;
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn file(dir: &Path, log: &str) -> PathBuf {
    dir.join(format!("audit/{log}-00000000000000000001.jsonl"))
}

fn start(dir: &Path) -> Agent {
    let builder = agent().flag("--node-name", "golden").args(THIRD.flags.iter().copied());
    builder.data_dir(dir).start()
}

/// What `bellwether audit verify` prints: the head of the chains, which must be sound.
#[track_caller]
fn verify(dir: &Path, args: &[PathBuf]) -> String {
    let mut command = Command::new(program());
    command.args(["audit", "verify"]).args(args);
    command.env_clear().env("BELLWETHER_ADDR", dir.join("api.sock"));
    let output = command.output().expect("the program can be started");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

#[test]
fn the_chains_have_the_head_that_they_had_and_go_on_from_it() {
    let dir = copy(&THIRD, "single");
    let dir = dir.path();
    let files = ["changes", "runs", "refusals"].map(|log| file(dir, log));
    check(&THIRD, "single.head", &verify(dir, &files));
    let agent = start(dir);
    agent.unix().patch("/v1/jobs/ends-well", json!({"owner": "nobody"})).expect(201);
    let head = THIRD.path("single.head");
    let later = verify(dir, &["--head".into(), head.clone()]);
    assert_ne!(later, fs::read_to_string(head).expect("it was recorded"));
}

/// Servers of different versions must have the same hashes.
#[test]
fn the_records_give_the_same_lines_again() {
    let dir = copy(&THIRD, "single");
    let dir = dir.path();
    fs::remove_file(dir.join("snapshot")).expect("it was recorded");
    for log in ["changes", "runs"] {
        fs::remove_file(file(dir, log)).expect("it was recorded");
    }
    let mut agent = start(dir);
    assert!(agent.stop().success());
    for log in ["changes", "runs"] {
        let lines = fs::read_to_string(file(dir, log)).expect("it is written again");
        let recorded = fs::read_to_string(file(&THIRD.path("single"), log));
        assert_eq!(lines, recorded.expect("it was recorded"), "{log}");
    }
}

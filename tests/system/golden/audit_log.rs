//! The files of the audit log that the released versions wrote.

use super::baselines::{Baseline, EIGHTH, FIFTH, FOURTH, NINTH, SEVENTH, SIXTH, THIRD};
use super::compare::check;
use super::directory::copy;
use super::{agent, program};
use crate::common::{Agent, isolated};
use bellwether_needs::{Need, has};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};

fn file(dir: &Path, log: &str) -> PathBuf {
    dir.join(format!("audit/{log}-00000000000000000001.jsonl"))
}

fn start(baseline: &Baseline, dir: &Path) -> Agent {
    // Other tags would add a line to the log.
    let flags = ["--node-name", "golden", "--tag", "role=web", "--tag", "zone=a ß"];
    let builder = agent().args(flags).args(baseline.flags.iter().copied());
    builder.data_dir(dir).start()
}

/// What `bellwether audit verify` prints: the head of the chains, which must be sound.
#[track_caller]
fn verify(dir: &Path, args: &[PathBuf]) -> String {
    let mut command = isolated(program());
    command.args(["audit", "verify"]).args(args);
    command.env("BELLWETHER_ADDR", dir.join("api.sock"));
    let output = command.output().expect("the program can be started");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

#[test]
fn the_chains_have_the_head_that_they_had_and_go_on_from_it() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    check_head(&THIRD, ["changes", "runs", "refusals"]);
    check_head(&FOURTH, ["changes", "runs", "node"]);
    check_head(&FIFTH, ["changes", "runs", "node"]);
    check_head(&SIXTH, ["changes", "runs", "node"]);
    check_head(&SEVENTH, ["changes", "runs", "node"]);
    check_head(&EIGHTH, ["changes", "runs", "node"]);
    check_head(&NINTH, ["changes", "runs", "node"]);
}

fn check_head(baseline: &Baseline, logs: [&str; 3]) {
    let dir = copy(baseline, "single");
    let dir = dir.path();
    let files = logs.map(|log| file(dir, log));
    check(baseline, "single.head", &verify(dir, &files));
    let agent = start(baseline, dir);
    agent.unix().patch("/v1/jobs/ends-well", json!({"owner": "nobody"})).expect(201);
    let head = baseline.path("single.head");
    let later = verify(dir, &["--head".into(), head.clone()]);
    assert_ne!(later, fs::read_to_string(head).expect("it was recorded"));
}

/// Servers of different versions must have the same hashes.
#[test]
fn the_records_give_the_same_lines_again() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    check_lines(&THIRD);
    check_lines(&FOURTH);
    check_lines(&FIFTH);
    check_lines(&SIXTH);
    check_lines(&SEVENTH);
    check_lines(&EIGHTH);
    check_lines(&NINTH);
}

fn check_lines(baseline: &Baseline) {
    let dir = copy(baseline, "single");
    let dir = dir.path();
    fs::remove_file(dir.join("snapshot")).expect("it was recorded");
    for log in ["changes", "runs"] {
        fs::remove_file(file(dir, log)).expect("it was recorded");
    }
    let mut agent = start(baseline, dir);
    assert!(agent.stop().success());
    for log in ["changes", "runs"] {
        let lines = fs::read_to_string(file(dir, log)).expect("it is written again");
        let recorded = fs::read_to_string(file(&baseline.path("single"), log));
        assert_eq!(lines, recorded.expect("it was recorded"), "{log}");
    }
}

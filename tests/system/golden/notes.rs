//! Jobs that 035225a stored with an invalid note, because `/enable` did not validate it.

use super::answers::entries;
use super::baselines::SECOND;
use super::directory::copy;
use crate::common::{Agent, DEADLINE, wait_until};
use serde_json::json;
use std::fs;

/// One note has a NUL character. The other one makes its job larger than a definition may be.
const JOBS: [&str; 2] = ["control-character", "too-large"];

#[track_caller]
fn check_jobs_run_and_can_be_changed(agent: &Agent) {
    agent.get("/ready").expect(200);
    assert_eq!(entries(&agent.get("/v1/jobs").expect(200).json()).len(), JOBS.len());
    for name in JOBS {
        let path = format!("/v1/jobs/{name}");
        agent.post(&format!("{path}/run"), "").expect(200);
        wait_until(DEADLINE, "the run has succeeded", || {
            (agent.get(&path).expect(200).json()["success_count"] == 1).then_some(())
        });
        assert_eq!(agent.patch(&path, json!({"retries": 1})).expect(201).json()["retries"], 1);
        for (action, disabled) in [("disable", true), ("enable", false)] {
            let job = agent.post(&format!("{path}/{action}"), "").expect(200).json();
            assert_eq!(job["disabled"], disabled, "{name}");
        }
    }
}

#[test]
fn jobs_with_invalid_notes_run_and_can_be_changed_and_restored() {
    let dir = copy(&SECOND, "notes");
    let agent = Agent::builder().flag("--node-name", "golden").data_dir(dir.path()).start();
    let old = fs::read_to_string(SECOND.path("notes.backup")).expect("it was recorded");
    let unchanged = agent.get("/v1/backup").expect(200).text();
    check_jobs_run_and_can_be_changed(&agent);
    for backup in [&old, &unchanged] {
        let empty = Agent::start();
        empty.post("/v1/restore", backup).expect(200);
        check_jobs_run_and_can_be_changed(&empty);
    }
    let changed = agent.get("/v1/backup").expect(200).text();
    for backup in [&changed, &old] {
        assert_eq!(entries(&agent.post("/v1/restore", backup).expect(200).json()).len(), 2);
    }
}

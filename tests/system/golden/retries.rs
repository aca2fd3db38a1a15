//! The retries that were waiting when a release stopped. An upgrade neither starts nor drops one.
//!
//! Those of `shop-twelfth` and of what is called `early` are in the snapshot, and the others are in
//! the journal after it.

use super::agent;
use super::answers::{MASKED, answers};
use super::baselines::{Baseline, EIGHTH, NINTH, SEVENTH};
use super::compare::check_answers;
use super::directory::copy;
use bellwether_needs::{Need, has};
use serde_json::json;

#[test]
fn retries_go_on_waiting() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    check_waiting(&SEVENTH, "@2026-01-05 09:04:30");
    check_waiting(&EIGHTH, "@2026-01-05 09:00:30");
    check_waiting(&NINTH, "@2026-01-05 09:01:00");
}

/// `clock` is after the end of the recording, and minutes before the first retry.
fn check_waiting(baseline: &Baseline, clock: &str) {
    let dir = copy(baseline, "waiting");
    let mut agent = agent()
        .args(["--node-name", "golden", "--timezone", "UTC"])
        .fake_time("FAKETIME", clock)
        .env("TZ", "UTC")
        .data_dir(dir.path())
        .start();
    let client = agent.unix();
    // A retry that is taken for due starts no later than this run.
    let job = json!({"name": "control", "schedule": "@manually", "command": "true"});
    client.post("/v1/jobs", job).expect(201);
    let runs = client.post("/v1/jobs/control/run?wait=20s", "").expect(200).json();
    client.delete("/v1/jobs/control", "").expect(200);
    let got = answers(baseline, &client, &["/v1/jobs?_end=1000", "/v1/busy"], &MASKED);
    // If it is killed, libfaketime leaves a semaphore that fails the next faketime with that PID.
    assert!(agent.stop().success());
    assert_eq!(runs[0]["state"], "succeeded", "{runs}");
    check_answers(baseline, "waiting.answers", &got);
}

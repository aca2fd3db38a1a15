//! The incidents of a recorded history. An upgrade must neither open nor close one.

use super::answers::{MASKED, told};
use super::baselines::Baseline;
use super::compare::check_answers;
use crate::common::Client;

const PATHS: [&str; 4] = [
    "/v1/incidents",
    "/v1/incidents?since=2026-01-01T00:00:00Z",
    "/v1/attention",
    "/v1/jobs?state=attention&fields=name",
];

/// Compares the open and the closed incidents, and the jobs that need attention.
#[track_caller]
pub(crate) fn check_incidents(baseline: &Baseline, name: &str, client: &Client) {
    if !baseline.has_incidents() {
        return;
    }
    let answers = PATHS.map(|path| told(baseline, path, &client.get(path), &MASKED));
    check_answers(baseline, name, &answers.concat());
}

//! What has become of each due time in a recorded history. Later rules must not change that.

use super::answers::{MASKED, entries, masked, path_of, told};
use super::baselines::Baseline;
use super::compare::check_answers;
use crate::common::Client;

/// The period that contains the recordings.
const RECORDED: &str = "since=2026-01-01T00:00:00Z&until=2026-02-01T00:00:00Z";

/// Compares the outcomes of each job, `why` for each of them, and what a rerun would repeat.
#[track_caller]
pub(crate) fn check_outcomes(baseline: &Baseline, name: &str, client: &Client) {
    if !baseline.has_outcomes() {
        return;
    }
    let mut paths = Vec::new();
    for job in entries(&client.get("/v1/jobs?_end=1000").expect(200).json()) {
        let job = path_of(&job);
        let outcomes = format!("{job}/outcomes");
        paths.extend([outcomes.clone(), format!("{job}/rerun?{RECORDED}")]);
        for outcome in entries(&client.get(&outcomes).expect(200).json()) {
            let due = outcome["scheduled_for"].as_str().expect("a time");
            paths.push(format!("{job}/why?at={due}"));
        }
    }
    let answers = paths.iter().map(|path| told(baseline, path, &client.get(path), &MASKED));
    // A job without a user of its own has that of the agent.
    let answers = masked(&answers.collect::<String>(), "\"users\":[", &[']']);
    check_answers(baseline, name, &answers);
}

//! The requests of the simulations with locks, reruns, rollbacks and suspensions.

use std::fmt::Write as _;

use serde_json::{Map, Value};

use bellwether_base::rng::Rng;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::store::State;

use super::super::jobs::random_job;

/// The body of a request with a random job, which usually has one of few locks.
pub(super) fn job_with_lock(rng: &mut Rng, name: &str, wall: i64) -> String {
    let mut body = random_job(rng, name, wall);
    let (lock, slots, scope) = match rng.below(12) {
        0 | 1 => return body,
        2..=6 => ("one", 1, "cluster"),
        7 | 8 => ("two", 2, "cluster"),
        9 => ("local", 1, "node"),
        // This is refused, unless no other job has the lock. Runs may still hold it.
        _ => ("one", 1 + rng.below(3), ["cluster", "node"][rng.below(2) as usize]),
    };
    let timeout = if rng.chance(1, 2) { 1 + rng.below(20) } else { 3_600 };
    body.pop();
    write!(body, r#","lock":"{lock}","lock_slots":{slots},"lock_scope":"{scope}""#).unwrap();
    format!(r#"{body},"lock_timeout":"{timeout}s"}}"#)
}

/// The path and the body of a POST request about the job `name`, or about any ended run.
pub(super) fn request(rng: &mut Rng, name: &str, state: &State) -> (String, String) {
    let runs = state.jobs().flat_map(|job| job.executions().map(move |run| (job, run)));
    let ended: Vec<_> = runs.filter(|(job, run)| state.fire(job.id, run.group).is_none()).collect();
    let job = format!("/v1/jobs/{name}");
    let span = format!(r#"{{"for":"{}s"}}"#, 1 + rng.below(8));
    match rng.below(16) {
        0..=9 if !ended.is_empty() => {
            let (job, run) = &ended[rng.below(ended.len() as u64) as usize];
            let id = execution_id(state, run.id());
            (format!("/v1/jobs/{}/executions/{id}/rerun", job.name), String::new())
        }
        0..=10 => (format!("{job}/rollback"), String::new()),
        11..=13 => (format!("{job}/disable"), span),
        14 => (format!("{job}/silence"), span),
        _ => ("/v1/pause".into(), span),
    }
}

/// Adds `spread`, `skip_codes` or `run_on = parent` to the body of a request with a job.
pub(super) fn with_starts(rng: &mut Rng, body: &str) -> String {
    let mut job: Map<String, Value> = serde_json::from_str(body).unwrap();
    if job.contains_key("parent_job") && rng.chance(2, 3) {
        job.remove("tags");
        job.insert("run_on".into(), "parent".into());
    } else if rng.chance(2, 3) {
        let interval = 2 + rng.below(12);
        job.insert("schedule".into(), format!("@every {interval}s").into());
        job.insert("spread".into(), (1 + rng.below(interval)).into());
    }
    if rng.chance(1, 2) {
        job.insert("skip_codes".into(), (2..200).collect());
    }
    Value::from(job).to_string()
}

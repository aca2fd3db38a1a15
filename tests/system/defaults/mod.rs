//! What a job does that is written the obvious way, under the default settings. Each test judges by
//! the effect: files on the host, or requests at a receiver.

mod alerts;
mod calls;
mod commands;
mod places;
mod prompt;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::{Value, json};

use crate::common::{Agent, Builder, DEFAULT_RUN_ON};

/// An agent without the setting that the other tests have.
fn plain() -> Builder {
    Agent::builder().env(DEFAULT_RUN_ON, "")
}

/// A job `a` that runs only when it is asked to, in the home of `agent`, with these `keys`.
fn manual(agent: &Agent, keys: Value) -> Value {
    let mut job = json!({"name": "a", "schedule": "@manually", "cwd": agent.home()});
    for (key, value) in keys.as_object().expect("an object") {
        job[key] = value.clone();
    }
    job
}

/// Runs the job `name`, and returns its run when that has ended.
#[track_caller]
fn run(agent: &Agent, name: &str) -> Value {
    agent.post(&format!("/v1/jobs/{name}/run?wait=20s"), "").expect(200);
    agent.get(&format!("/v1/jobs/{name}/executions?_order=DESC")).json()[0].clone()
}

/// Writes a file that only its owner may change.
fn write(path: &Path, text: &str) {
    fs::write(path, text).expect("room for a file");
    fs::set_permissions(path, fs::Permissions::from_mode(0o644)).expect("it is ours");
}

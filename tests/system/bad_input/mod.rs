//! Tests the real program with invalid input. It must report each error clearly, continue to
//! answer, keep its jobs unchanged, and stay ready to run them.

mod connections;
mod directory;
mod inherited_state;
mod ordinary;
mod programs;
mod requests;
mod segments;

use crate::common::{Agent, Client, Reply};
use serde_json::Value;

/// A job that is due once a year.
const QUIET: &str = r#"{"name":"quiet","schedule":"0 0 0 1 1 *","command":"true"}"#;

/// An agent with two jobs that never fire while a test runs.
struct Calm {
    agent: Agent,
    jobs: Value,
}

impl Calm {
    #[track_caller]
    fn start() -> Self {
        Self::over(Agent::start())
    }

    /// Creates the jobs on a running agent.
    #[track_caller]
    fn over(agent: Agent) -> Self {
        let unix = agent.unix();
        unix.post("/v1/jobs", QUIET).expect(201);
        unix.post("/v1/jobs", r#"{"name":"other","schedule":"@manually","command":"true"}"#)
            .expect(201);
        let jobs = unix.get("/v1/jobs").expect(200).json();
        Self { agent, jobs }
    }

    /// Checks that the agent answers on all its listeners, is ready, and has the same jobs.
    #[track_caller]
    fn check(&self, after: &str) {
        let unix = self.agent.unix();
        let ready = unix.get("/ready");
        assert_eq!(ready.status, 200, "after {after}: {}", ready.text());
        let jobs = unix.get("/v1/jobs").expect(200).json();
        assert_eq!(jobs, self.jobs, "after {after}");
    }
}

/// Checks that the reply is an error with `status`, in the usual error object, and that its message
/// contains `part`.
#[track_caller]
fn check_refusal(reply: &Reply, status: u16, part: &str, after: &str) {
    assert_eq!(reply.status, status, "after {after}: {}", reply.text());
    let body = reply.json();
    let error = body["error"].as_str();
    let code = body["code"].as_str();
    let error = error.unwrap_or_default();
    let code = code.unwrap_or_default();
    assert!(error.contains(part), "after {after}, {part:?} is not in {error:?}");
    assert!(!error.contains(|c: char| c.is_control()), "after {after}: {error:?}");
    let slug = |byte: u8| byte.is_ascii_lowercase() || byte == b'_';
    assert!(!code.is_empty() && code.bytes().all(slug), "after {after}: {code:?}");
    assert!(reply.header("x-whom").is_some_and(|name| !name.is_empty()), "after {after}");
    let json = "application/json; charset=utf-8";
    assert_eq!(reply.header("content-type"), Some(json), "after {after}");
}

/// The names of all jobs.
fn names(client: &Client) -> Vec<String> {
    let jobs = client.get("/v1/jobs").expect(200).json();
    let jobs = jobs.as_array().expect("an array").iter();
    jobs.map(|job| job["name"].as_str().expect("a name").to_owned()).collect()
}

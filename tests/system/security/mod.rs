//! Tests access control with the real program: other users of the machine, web pages in the user's
//! browser, and names or paths that could be misinterpreted.
//!
//! Some tests must run as root, to act as another user. Otherwise, they print a message and check
//! only a part.

mod browser;
mod canary;
mod files;
mod login;
mod revocation;
mod scopes;
mod strangers;
pub(crate) mod tokens;
mod urls;
mod users;

use crate::common::{Agent, Client, Reply};
use serde_json::Value;

const ROLES: [&str; 5] = ["read", "audit", "run", "write", "admin"];

/// Whether the role `has` allows what needs the role `needed`.
fn may(has: &str, needed: &str) -> bool {
    let rank = |name| ROLES.iter().position(|role| *role == name).expect("a role");
    rank(has) >= rank(needed) && (has, needed) != ("run", "audit")
}

/// A route from the table in the program.
struct Route {
    method: String,
    /// The path. A `*` matches any segment.
    path: String,
    /// The required role; `None` if everyone may use the route.
    role: Option<String>,
}

impl Route {
    /// A path that matches this route, with `job` as the first variable segment.
    fn path_for(&self, job: &str) -> String {
        self.path.replacen('*', job, 1).replace('*', "7-here-1")
    }
}

/// All routes, from the document in which the program describes its API.
#[track_caller]
fn routes(agent: &Agent) -> Vec<Route> {
    let document = agent.unix().get("/v1/openapi.json").expect(200).json();
    let mut found = Vec::new();
    for (path, operations) in document["paths"].as_object().expect("the paths") {
        let is_variable = |part: &str| part.starts_with('{');
        let parts = path.split('/').map(|part| if is_variable(part) { "*" } else { part });
        let path = parts.collect::<Vec<_>>().join("/");
        for (method, operation) in operations.as_object().expect("the methods") {
            let about = operation["description"].as_str().expect("a sentence");
            let role = about.strip_prefix("This needs the role ");
            let role = role.and_then(|rest| rest.split('.').next()).map(str::to_owned);
            found.push(Route { method: method.to_uppercase(), path: path.clone(), role });
        }
    }
    assert!(found.len() > 40, "the document lacks routes");
    found
}

/// Adds a job that is due once a year, and returns the list of jobs.
#[track_caller]
fn with_job(agent: &Agent) -> Value {
    let job = r#"{"name":"quiet","schedule":"0 0 0 1 1 *","command":"true"}"#;
    agent.unix().post("/v1/jobs", job).expect(201);
    jobs(agent)
}

fn jobs(agent: &Agent) -> Value {
    agent.unix().get("/v1/jobs").expect(200).json()
}

/// Sends one request with these headers, and without the usual `Host` field.
#[track_caller]
fn ask(client: &Client, head: &str, body: &str) -> Reply {
    let mut connection = client.connect().expect("it listens");
    let length = format!("Content-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len());
    connection.send(format!("{head}{length}").as_bytes()).expect("it is sent");
    let method = head.split(' ').next().unwrap_or_default();
    connection.reply(method).unwrap_or_else(|error| panic!("{head}: {error}"))
}

//! Tests of the dashboard in a real browser, as people use it.
//!
//! Without Chromium they say so and pass, but not in CI. With `BROWSER_PICTURES=1`, they write
//! pictures of all views into the folder `tmp/dashboard` of the target directory.

mod access;
mod actions;
mod aftermath;
mod age;
mod alerts;
mod bulk;
mod callbacks;
mod colleagues;
mod cost;
pub(crate) mod driver;
mod editor;
mod failover;
mod filter;
mod fleet;
mod grid;
mod groups;
mod incident;
mod lists;
mod local;
mod looks;
mod maintenance;
mod much;
mod navigation;
mod outlook;
mod output;
mod overviews;
mod past;
pub(crate) mod proxy;
mod rights;
mod roles;
mod running;
mod safety;
mod sign_in;
mod states;
mod trouble;

use crate::common::{Agent, Client, Net, leader_of};
use driver::{Browser, Tab};
use serde_json::Value;
use tempfile::TempDir;

/// Where the page says that something is wrong with the agent or its cluster.
const TROUBLE: &str = "document.getElementById('trouble').innerText";

/// The address of the dashboard of `agent`.
fn address(agent: &Agent) -> String {
    let Client::Tcp(address) = agent.tcp() else { panic!("it is TCP") };
    format!("http://{address}/ui/")
}

/// Adds a job that runs only by hand, with these further keys.
#[track_caller]
fn add_job(agent: &Agent, name: &str, mut keys: Value) {
    keys["name"] = name.into();
    keys["schedule"] = "@manually".into();
    agent.unix().post("/v1/jobs", keys).expect(201);
}

/// Adds a job that would now be refused, as a backup of an earlier version does.
fn restore_job(agent: &Agent, name: &str, mut keys: Value) {
    keys["name"] = name.into();
    keys["schedule"] = "@manually".into();
    keys["decided_until"] = "2026-01-01T00:00:00Z".into();
    agent.unix().post("/v1/restore", Value::from([keys])).expect(200);
}

/// Runs a job, and waits until it has ended. Returns the address of the view of its first run.
#[track_caller]
fn run_to_end(agent: &Agent, job: &str) -> String {
    let runs = agent.unix().post(&format!("/v1/jobs/{job}/run?wait=20s"), "").expect(200).json();
    format!("#/jobs/{job}/runs/{}", runs[0]["id"].as_str().expect("an id"))
}

/// Three servers.
struct Cluster {
    servers: Vec<Agent>,
    home: TempDir,
}

impl Cluster {
    fn start() -> Self {
        let home = tempfile::tempdir().expect("a directory can be made");
        Self { servers: Net::draw().found(3, home.path(), |server| server), home }
    }

    /// A server that does not lead.
    fn follower(&self) -> &Agent {
        &self.servers[(leader_of(&self.servers) + 1) % self.servers.len()]
    }
}

/// A page of 1280 pixels that shows a view of the dashboard of `agent`, such as `#/jobs`.
#[track_caller]
fn open<'b>(browser: &'b Browser, agent: &Agent, view: &str) -> Tab<'b> {
    let tab = browser.tab();
    tab.resize(1280, false);
    tab.load(&format!("{}{view}", address(agent)));
    tab
}

#[test]
fn a_first_job_is_made_and_its_output_seen_by_keyboard_alone() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let tab = open(&browser, &agent, "");
    tab.sees("There are no jobs yet");
    tab.focus("a[href='#/new']");
    tab.press("Enter");
    tab.wait("document.activeElement.name === 'name'");
    tab.write("hello");
    tab.focus("[name=schedule]");
    tab.write("*/5 * * * * *");
    tab.sees("every 5 seconds");
    tab.focus("[name=command]");
    tab.write("echo hi from $BELLWETHER_JOB_NAME");
    tab.focus("form button:not([type=button])");
    tab.press("Enter");
    tab.wait("location.hash === '#/jobs/hello'");
    let run = "main a[href*='/runs/']";
    tab.wait(&format!("document.querySelector(\"{run}\")"));
    tab.focus(run);
    tab.press("Enter");
    tab.sees("hi from hello");
    // After a pause in the typing, the form asks about what is still incomplete.
    let mut complaints = tab.complaints();
    complaints.retain(|said| !said.to_string().contains("status of 400"));
    assert_eq!(complaints, Vec::<Value>::new());
}

//! What the page of a job shows of its edits, and how they are undone.

use super::super::access::inspect;
use super::{Browser, add_job, open};
use crate::common::Agent;
use serde_json::json;

#[test]
fn a_difference_has_the_changed_lines_and_shows_secrets_on_request() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let script: String = (1..=30).map(|line| format!("echo {line}\n")).collect();
    add_job(&agent, "job", json!({"command": script, "shell": true, "env": {"DIR": "/old"}}));
    let script = script.replace("echo 3\n", "").replace("echo 20\n", "echo twenty\n");
    agent.patch("/v1/jobs/job", json!({"command": script, "env": {"DIR": "/new"}})).expect(201);
    let tab = open(&browser, &agent, "#/jobs/job");
    tab.sees("env.DIR: a secret value has changed");
    let lines = ["− 3: echo 3", "− 20: echo 20", "+ 19: echo twenty"];
    assert_eq!(tab.texts(".versions :is(del, ins)"), lines);
    tab.click("main", "Show secret values");
    tab.sees("+ env.DIR = /new");
    tab.sees("− env.DIR = /old");
    tab.eval("document.querySelector('.versions').scrollIntoView({block: 'center'})");
    inspect(&tab, "differences");
    tab.click("main", "Hide secret values");
    tab.wait("!document.body.outerHTML.includes('/old')");
}

#[test]
fn a_disabling_is_undone() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "job", json!({"command": "true"}));
    agent.post("/v1/jobs/job/disable", json!({"reason": "moving"})).expect(200);
    let tab = open(&browser, &agent, "#/jobs/job");
    for (verb, shown, is_disabled) in [("Enable", "del", false), ("Disable", "ins", true)] {
        tab.click(".versions", "Undo this change");
        tab.confirm(verb);
        let newest = format!(".versions li:first-child {shown}");
        tab.wait(&format!("document.querySelector('{newest}')?.innerText.includes('disabled')"));
        assert_eq!(agent.get("/v1/jobs/job").json()["disabled"], is_disabled);
    }
}

//! What runs now, and what did and will around now.

use crate::common::Agent;
use crate::driver::Browser;
use crate::{add_job, open};
use serde_json::json;

/// Clicks on the first element of the main part that matches `selector` and has `text`.
fn click(selector: &str, text: &str) -> String {
    format!(
        "[...document.querySelectorAll('main {selector}')]
            .find((one) => one.textContent.includes('{text}')).click()"
    )
}

#[test]
fn a_run_has_its_usual_duration_and_says_when_it_will_be_killed() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let stays = agent.home().join("stays");
    // Without a newer shell for each step, the shell itself ignores the signal.
    let command = format!("trap '' TERM; while [ -e {} ]; do sleep 0.1; done", stays.display());
    add_job(&agent, "slow", json!({"command": command, "shell": true, "kill_grace": "10m"}));
    for _ in 0..3 {
        agent.post("/v1/jobs/slow/run?wait=10s", "").expect(200);
    }
    std::fs::write(&stays, "").expect("room");
    agent.post("/v1/jobs/slow/run", "").expect(200);
    let tab = open(&browser, &agent, "");
    tab.sees("usually");
    tab.eval(&click("button", "Kill"));
    tab.eval(&click("button", "Kill the run on"));
    tab.sees("SIGTERM sent; SIGKILL in 9 min");
    assert_eq!(tab.eval("document.querySelectorAll('td button').length"), 0);
    tab.eval("document.querySelector('main a[href*=\"/runs/\"]').click()");
    tab.sees("terminating: SIGTERM sent");
    std::fs::remove_file(stays).expect("it was there");
    tab.sees("killed");
}

#[test]
fn a_job_is_running_before_it_has_any_result() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "first", json!({"command": "sleep 600"}));
    let tab = open(&browser, &agent, "#/jobs");
    tab.sees("never ran");
    agent.post("/v1/jobs/first/run", "").expect(200);
    tab.wait("document.querySelector('main td').innerText.includes('running')");
    tab.go("#/jobs/first", "running");
    let keys = json!({"command": "false", "retries": 1, "retry_backoff": "5m"});
    add_job(&agent, "again", keys);
    agent.post("/v1/jobs/again/run", "").expect(200);
    tab.go("#/", "it is retried at");
    tab.wait("/retried at (\\w+ )?\\d\\d:\\d\\d\\s/.test(document.body.innerText)");
}

#[test]
fn jobs_that_run_every_minute_do_not_hide_the_others() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for (name, schedule) in [("often", "@every 1m"), ("seldom", "@every 8h")] {
        let job = json!({"name": name, "schedule": schedule, "command": "true"});
        agent.post("/v1/jobs", job).expect(201);
    }
    let tab = open(&browser, &agent, "");
    let due = |line: usize| {
        let columns = format!("document.querySelectorAll('.line')[{line}]?.querySelectorAll('g')");
        tab.eval(&format!("{columns}?.length"))
    };
    tab.sees("More often than hourly: 1 job");
    assert_eq!([due(0), due(1)], [json!(1), json!(null)]);
    tab.eval(&click("summary", "More often"));
    tab.wait("document.querySelectorAll('.line').length === 2");
    assert!(due(1).as_u64() >= Some(48), "{}", due(1));
}

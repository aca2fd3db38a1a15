//! What runs now, and what did and will around now.

use super::driver::Browser;
use super::{add_job, open, run_to_end};
use crate::common::Agent;
use serde_json::{Value, json};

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
    tab.click("main", "Kill");
    tab.confirm("Kill");
    tab.wait("/SIGTERM sent; SIGKILL in (10|9) min/.test(document.body.innerText)");
    assert_eq!(tab.eval("document.querySelectorAll('td button').length"), 0);
    tab.eval("document.querySelector('main a[href*=\"/runs/\"]').click()");
    tab.sees("Terminating. SIGTERM sent");
    std::fs::remove_file(stays).expect("it was there");
    tab.sees("Killed.");
}

#[test]
fn a_job_is_running_before_it_has_any_result() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "first", json!({"command": "sleep 600"}));
    let tab = open(&browser, &agent, "#/jobs");
    tab.sees("none yet");
    agent.post("/v1/jobs/first/run", "").expect(200);
    tab.wait("document.querySelector('main td').innerText.includes('running')");
    tab.go("#/jobs/first", "Running: since");
    let keys = json!({"command": "false", "retries": 1, "retry_backoff": "5m"});
    add_job(&agent, "again", keys);
    agent.post("/v1/jobs/again/run", "").expect(200);
    tab.go("#/", "it is retried at");
    tab.wait("/retried at (\\w+ )?\\d\\d:\\d\\d\\s/.test(document.body.innerText)");
}

#[test]
fn a_retry_that_waits_can_be_started_now() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let mended = agent.home().join("mended");
    let command = format!("test -e {}", mended.display());
    add_job(&agent, "again", json!({"command": command, "retries": 1, "retry_backoff": "5m"}));
    agent.post("/v1/jobs/again/run", "").expect(200);
    let tab = open(&browser, &agent, "#/jobs/again");
    tab.sees("Retry now");
    std::fs::write(mended, "").expect("room");
    tab.click("main", "Retry now");
    tab.sees("Succeeded.");
    assert_eq!(agent.get("/v1/busy").json(), json!([]));
}

#[test]
fn the_timeline_has_a_lane_for_each_job_and_folds_when_there_are_many() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let jobs = (10..30).map(|number| {
        json!({"name": format!("job-{number}"), "schedule": "@every 12h", "command": "true"})
    });
    agent.unix().post("/v1/restore", Value::from_iter(jobs)).expect(200);
    add_job(&agent, "worst", json!({"command": "false"}));
    let failure = run_to_end(&agent, "worst");
    let tab = open(&browser, &agent, "");
    tab.sees("15 of 21 jobs, failures first");
    assert_eq!(tab.texts(".lane-name")[..2], ["worst", "job-10"]);
    // The columns count the jobs without a lane too.
    let counted = "[...document.querySelectorAll('.lane .column title')]
        .reduce((sum, title) => sum + Number(title.textContent.match(/(\\d+) due/)?.[1] ?? 0), 0)";
    assert_eq!(tab.eval(counted), 20);
    tab.click("main", "More lanes");
    tab.sees("job-29");
    assert_eq!(tab.eval("document.querySelectorAll('.bar.due').length"), 20);
    tab.click_on("document.querySelector('.bar.broken')");
    tab.wait(&format!("location.hash === '{failure}'"));
}

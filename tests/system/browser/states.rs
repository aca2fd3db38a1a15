//! Each view shows the outcomes of due times and the states of jobs as the agent has decided them.

use super::driver::Browser;
use super::{Cluster, add_job, open, run_to_end};
use crate::common::Agent;
use serde_json::{Value, json};

#[test]
fn a_job_that_succeeds_at_its_third_attempt_is_not_red() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let agent = cluster.follower();
    let tries = agent.home().join("tries");
    let command = format!("echo >>{0}; test $(wc -l <{0}) -eq 3", tries.display());
    let keys = json!({
        "command": command, "shell": true, "retries": 2, "retry_backoff": "100ms",
        "run_on": "any",
    });
    add_job(agent, "flaky", keys);
    // With so many jobs, the timeline has columns.
    for number in 0..15 {
        add_job(agent, &format!("job-{number}"), json!({"command": "true"}));
    }
    run_to_end(agent, "flaky");
    let tab = open(&browser, agent, "#/jobs");
    tab.sees("succeeded at attempt 3");
    tab.go("#/jobs/flaky", "1 of 1 due time succeeded, 1 after a retry");
    tab.sees("Last outcome: succeeded at attempt 3.");
    assert_eq!(
        tab.texts("td[data-label=Trigger]"),
        ["retry attempt 3", "retry attempt 2", "manual"]
    );
    let red = "document.querySelectorAll('svg .broken').length";
    tab.wait("document.querySelector('.bar.fine')");
    assert_eq!(tab.eval(red), 0);
    tab.click("main", "Explain a due time");
    tab.wait("document.querySelector('.card-body')?.innerText.includes('at attempt 3')");
    tab.go("#/", "No job needs attention");
    tab.wait("document.querySelector('.column .superseded')");
    assert_eq!(tab.eval(red), 0);

    let keys = json!({"command": "false", "retries": 1, "retry_backoff": "5m"});
    add_job(agent, "again", keys);
    agent.post("/v1/jobs/again/run", "").expect(200);
    tab.go("#/jobs/again", "It is retried at");
    tab.wait("document.querySelector('.bar')");
    tab.wait(&format!("{red} === 0"));
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn a_run_that_waits_is_not_running_and_has_no_start() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let agent = cluster.follower();
    for name in ["dump", "vacuum"] {
        add_job(agent, name, json!({"command": "sleep 600", "lock": "database", "run_on": "any"}));
        agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }
    let tab = open(&browser, agent, "#/jobs");
    tab.sees("running");
    tab.click(".heading", "More filters");
    for (filter, job) in [("Running", "dump"), ("Queued", "vacuum")] {
        let state = filter.to_lowercase();
        tab.click(".facets", filter);
        tab.sees(&format!("bellwether jobs --state {state}"));
        assert_eq!(tab.texts("td .name"), [job]);
        assert_eq!(tab.texts("td[data-label=State]"), [state]);
    }
    let has_no_start = || {
        assert!(tab.texts("td[data-label=Started]")[0].starts_with("not started due "));
        assert_eq!(tab.texts("td[data-label=Duration]"), [""]);
    };
    tab.go("#/runs?job=vacuum", "queued");
    tab.click(".choices", "Open");
    tab.sees("bellwether runs vacuum --state open");
    has_no_start();
    tab.click("td", "Kill");
    tab.confirm("Kill");
    tab.go("#/runs?job=vacuum", "it was killed before it was started");
    has_no_start();
    tab.go("#/runs?job=dump", "running");
    tab.click("td", "Kill");
    tab.confirm("Kill");
    tab.click(".choices", "Failed");
    tab.sees("bellwether runs dump --state");
    tab.sees("it was killed on request");
}

#[test]
fn a_failure_on_one_node_of_three_names_that_node() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let follower = cluster.follower();
    let command = "test $BELLWETHER_NODE_NAME != n2";
    add_job(follower, "disk", json!({"command": command, "shell": true, "run_on": "all"}));
    run_to_end(follower, "disk");
    let tab = open(&browser, follower, "");
    tab.open_row("disk");
    assert_eq!(tab.texts("td[data-label=Hosts]"), ["n2"]);
    tab.sees("on n2 (1 of 3)");
    tab.go("#/jobs/disk", "on n2 (1 of 3)");
    tab.sees("0 of 1 due time succeeded");
    tab.go("#/jobs?state=failing", "disk");
}

#[test]
fn the_next_run_is_the_first_that_no_suspension_covers() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let job = json!({"name": "sync", "schedule": "@every 100m", "command": "true"});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/sync/disable", json!({"for": "2h"})).expect(200);
    let tab = open(&browser, &agent, "#/runs");
    let next_is = |hours: u32| {
        let next = format!("in {hours} h");
        tab.go("#/jobs/sync", &format!("The next run is {next}"));
        assert!(tab.texts(".due-times li")[0].starts_with(&next), "{}", tab.text());
        tab.go("#/jobs?state=suspended", "sync");
        tab.open_row("sync");
        tab.sees(&next);
    };
    next_is(3);
    agent.post("/v1/jobs/sync/enable", "").expect(200);
    agent.post("/v1/pause", json!({"for": "6h"})).expect(200);
    next_is(7);
    agent.post("/v1/pause", "").expect(200);
    tab.go("#/jobs/sync", "No run is scheduled");
    assert!(!tab.text().contains("The next run"), "{}", tab.text());
}

#[test]
fn an_explanation_names_the_zone_of_the_job_if_the_browser_has_another() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::builder().flag("--timezone", "UTC").start();
    let job = json!({"name": "sync", "schedule": "@every 100m", "command": "true"});
    agent.post("/v1/jobs", job).expect(201);
    let tab = browser.tab();
    tab.call("Emulation.setTimezoneOverride", json!({"timezoneId": "Asia/Tokyo"}));
    tab.load(&format!("{}#/jobs/sync?why", super::address(&agent)));
    tab.sees("Why did it run");
    assert!(tab.texts(".card-body p")[0].contains("UTC"), "{}", tab.text());
}

#[test]
fn disabling_several_jobs_asks_for_the_terms_and_shortens_no_suspension() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for (name, duration) in [("enabled", None), ("longer", Some("9h")), ("shorter", Some("30m"))] {
        add_job(&agent, name, json!({"command": "true"}));
        if let Some(duration) = duration {
            let terms = json!({"for": duration, "reason": "earlier"});
            agent.post(&format!("/v1/jobs/{name}/disable"), terms).expect(200);
        }
    }
    let jobs = || agent.get("/v1/jobs").expect(200).json();
    let before = jobs();
    let tab = open(&browser, &agent, "#/jobs");
    for name in ["enabled", "longer", "shorter"] {
        tab.click_on(&format!("document.querySelector('td [name={name}]')"));
    }
    tab.click(".selected", "Disable");
    tab.sees("Disable 3 jobs");
    assert_eq!(jobs(), before);
    tab.wait("document.activeElement.name === 'for'");
    tab.press("ArrowDown");
    tab.focus("dialog [name=reason]");
    tab.write("outage");
    tab.press("Enter");
    tab.sees("bellwether job disable enabled longer shorter --for 1h --reason outage");
    let message = &tab.texts(".notice")[0];
    for part in [
        "enabled is disabled. longer was disabled already, and is left as it was. This keeps the",
        "shorter is disabled. This extends the earlier suspension (until ",
    ] {
        assert!(message.contains(part), "{message}");
    }
    let after = jobs();
    assert_eq!(after[1], before[1]);
    for (job, reason) in [(&after[0], "outage"), (&after[2], "earlier; outage")] {
        assert_eq!(job["disabled_reason"], reason);
        assert!(job["disabled_until"].as_str() > before[2]["disabled_until"].as_str(), "{job}");
    }
}

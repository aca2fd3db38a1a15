//! Actions show their effect first, on a follower of three servers.

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::{Cluster, TROUBLE, add_job, open, run_to_end};
use crate::common::{Agent, DEADLINE, pass, wait_until};
use serde_json::{Value, json};
use std::time::Duration;

/// The number of all runs of a job.
fn runs(agent: &Agent, job: &str) -> usize {
    let all = agent.get(&format!("/v1/jobs/{job}/executions?state=all")).expect(200).json();
    all.as_array().expect("a list").len()
}

/// Waits for a dialog, and returns what it says of the effect.
#[track_caller]
fn effect(tab: &Tab<'_>) -> Vec<String> {
    tab.wait("document.querySelector('dialog[open]')");
    tab.texts(".effect p")
}

#[test]
fn no_single_key_starts_a_run_or_pauses_the_cluster() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let agent = cluster.follower();
    add_job(agent, "dump", json!({"command": "true", "tags": {"node": "n1"}}));
    add_job(agent, "upload", json!({"command": "true", "run_on": "any", "parent_job": "dump"}));
    let run = run_to_end(agent, "dump");
    let tab = open(&browser, agent, &run);
    tab.sees("Succeeded.");
    tab.write("r");
    let wanted = ["This due time has already succeeded on n1.", "Its success also starts upload."];
    assert_eq!(effect(&tab), wanted);
    assert_eq!(runs(agent, "dump"), 1);
    tab.confirm("Rerun");
    let successes = || agent.get("/v1/jobs/upload").json()["success_count"].clone();
    wait_until(DEADLINE, "the child follows", || (successes() == 2).then_some(()));
    tab.sees("Previous run");

    tab.go("#/jobs/upload", "Definition");
    tab.write("r");
    assert_eq!(effect(&tab), Vec::<String>::new());
    tab.confirm("Cancel");
    assert_eq!(runs(agent, "upload"), 2);

    let pause = || agent.get("/v1/pause").json();
    tab.write("gj");
    tab.click_on("document.querySelector('.selected .pick')");
    tab.click(".selected", "Run");
    tab.sees("It runs twice: now, and after dump.");
    tab.confirm("Cancel");
    tab.write("gc");
    tab.click("main", "Pause all schedules");
    assert!(effect(&tab)[0].starts_with("This suspends 2 jobs"));
    tab.focus("dialog [name=reason]");
    tab.write("moving");
    tab.press("Enter");
    inspect(&tab, "pause");
    tab.focus("dialog [name=for]");
    tab.write("U");
    tab.confirm("Cancel");
    assert_eq!(pause()["paused"], false);
    tab.click("main", "Pause all schedules");
    tab.confirm("Pause all schedules");
    assert_eq!(pause()["note"], "moving", "a cancelled dialog keeps its input");
    assert!(pause()["until"].is_string());
    tab.wait("document.title === '(paused) Cluster · bellwether'");

    tab.go("#/jobs/dump", "Paused: since");
    tab.click(".heading", "Run");
    assert_eq!(
        effect(&tab),
        ["The cluster is paused.", "Its dependent jobs wait for the end of the pause."]
    );
    tab.confirm("Run anyway");
    tab.sees("bellwether run dump --force");
    tab.sees("Exit code");
    assert_eq!(runs(agent, "dump"), 3);
    assert_eq!(runs(agent, "upload"), 2);
    tab.click("#trouble", "Unpause");
    tab.confirm("Unpause");
    tab.wait(&format!("!{TROUBLE}"));
    assert_eq!(pause()["paused"], false);
    wait_until(DEADLINE, "the child follows", || (runs(agent, "upload") == 3).then_some(()));

    // The agent starts the run, but the page does not learn of it.
    tab.go("#/jobs/upload", "Definition");
    tab.eval(LOSES_A_RESPONSE);
    tab.click(".heading", "Run");
    tab.click("dialog", "Run");
    tab.sees("It may have been done.");
    tab.confirm("Run");
    assert_eq!(runs(agent, "upload"), 4);
}

#[test]
fn a_pause_defers_its_due_times_unless_they_are_skipped() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let tab = open(&browser, &agent, "#/nodes");
    let skip = "document.querySelector('dialog[open] [name=skip]')";
    for (name, skips_at_start, skips_at_end) in
        [("a", false, false), ("b", false, true), ("c", true, false)]
    {
        tab.click("main", "Pause all schedules");
        if skips_at_start {
            tab.click_on(skip);
        }
        tab.confirm("Pause all schedules");
        tab.sees(if skips_at_start { "due times are skipped." } else { "due times are deferred." });
        let due = jiff::Timestamp::now() + jiff::Span::new().seconds(3);
        let job = json!({"name": name, "schedule": format!("@at {due:.0}"), "command": "true"});
        agent.post("/v1/jobs", job).expect(201);
        wait_until(DEADLINE, "it is due", || (jiff::Timestamp::now() > due).then_some(()));
        tab.click("#trouble", "Unpause");
        effect(&tab);
        assert_eq!(tab.eval(&format!("{skip} === null")), skips_at_start);
        if skips_at_end {
            tab.click_on(skip);
        }
        tab.confirm("Unpause");
        tab.wait(&format!("!{TROUBLE}"));
    }
    // A run by hand ends after those that the end of a pause has started.
    add_job(&agent, "last", json!({"command": "true"}));
    run_to_end(&agent, "last");
    let successes = |name| agent.get(&format!("/v1/jobs/{name}")).json()["success_count"].clone();
    assert_eq!(["a", "b", "c"].map(successes), [1, 0, 0]);
}

const LOSES_A_RESPONSE: &str = "const send = window.fetch;
    window.fetch = async (url, options) => {
        const response = await send(url, options);
        if (!url.endsWith('/run')) return response;
        window.fetch = send;
        throw new TypeError();
    };";

#[test]
fn one_outage_takes_one_silence() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let agent = cluster.follower();
    let jobs = (0..501).map(|number| {
        let name = format!("{}-{number}", if number < 52 { "shop" } else { "app" });
        json!({"name": name, "schedule": "@manually", "command": "true", "concurrency": "forbid"})
    });
    agent.post("/v1/restore", Value::from_iter(jobs)).expect(200);
    agent.post("/v1/jobs/shop-0/silence", json!({"for": "9h", "note": "earlier"})).expect(200);
    let tab = open(&browser, agent, "#/jobs");
    tab.click("main", "Select all 501 jobs");
    tab.sees("At most 500 jobs can be selected");
    tab.write("/shop");
    tab.click("main", "Select all 52 jobs");
    tab.sees("52 jobs selected, 2 not shown");
    tab.click(".selected", "Silence");
    assert!(effect(&tab)[1].starts_with("It will be silenced until "), "{}", tab.text());
    assert!(effect(&tab)[2].starts_with("This keeps the earlier silence"), "{}", tab.text());
    tab.confirm("Silence");
    tab.sees("51 done, 1 already done, 0 changed, 0 failed.");
    assert_eq!(agent.get("/v1/jobs?state=silenced").header("x-total-count"), Some("52"));
    assert_eq!(agent.get("/v1/jobs/shop-0").json()["silence"]["note"], "earlier");

    agent.patch("/v1/jobs/shop-50", json!({"tags": {"rack": "none"}})).expect(201);
    tab.go("#/jobs?state=silenced&q=shop-5", "silenced");
    tab.click_on("document.querySelector('.selected .pick')");
    tab.click(".selected", "Run");
    assert!(effect(&tab).contains(&"It runs on 3 nodes: n1, n2, n3.".to_owned()));
    inspect(&tab, "bulk");
    tab.confirm("Run");
    tab.sees("shop-50: No ");
    tab.sees("1 job selected");
    inspect(&tab, "selection");
    assert_eq!(["shop-5", "shop-50", "shop-51"].map(|job| runs(agent, job)), [3, 0, 3]);
}

#[test]
fn a_deletion_says_what_is_lost_and_the_job_can_be_found_and_restored() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let agent = cluster.follower();
    add_job(agent, "dump", json!({"command": "true"}));
    add_job(agent, "upload", json!({"command": "true", "run_on": "any", "parent_job": "dump"}));
    run_to_end(agent, "upload");
    agent.patch("/v1/jobs/upload", json!({"command": "sleep 600"})).expect(201);
    agent.post("/v1/jobs/upload/run", "").expect(200);
    let tab = open(&browser, agent, "#/jobs/dump");
    tab.click(".heading", "Delete");
    assert!(effect(&tab)[0].contains("\"upload\"; change or delete that first"));
    assert_eq!(tab.texts("dialog :disabled"), ["Delete"]);

    tab.go("#/jobs/upload", "Running");
    tab.click(".heading", "Delete");
    assert_eq!(effect(&tab)[0], "1 open run will continue.");
    tab.sees("the history of 1 run");
    tab.click_on("document.querySelector('[name=kill]')");
    tab.sees("1 open run will be killed.");
    inspect(&tab, "delete");
    tab.confirm("Delete");
    tab.sees("This job was deleted");
    agent.get("/v1/jobs/upload").expect(404);
    wait_until(DEADLINE, "no run", || (agent.get("/v1/busy").json() == json!([])).then_some(()));

    tab.write("/");
    tab.wait("document.activeElement.name === 'q'");
    tab.write("upl");
    tab.wait("location.hash === '#/jobs?q=upl'");
    tab.click("main", "1 deleted job");
    tab.sees("Restore");
    inspect(&tab, "deleted");
    tab.click("td", "Restore");
    tab.sees("+ command = sleep 600");
    tab.confirm("Restore");
    assert_eq!(agent.get("/v1/jobs/upload").expect(200).json()["command"], "sleep 600");
    tab.go("#/jobs/upload", "The job was created again.");
}

#[test]
fn ending_several_suspensions_keeps_those_with_another_reason() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let names = ["a", "b", "c"];
    for name in names {
        add_job(&agent, name, json!({"command": "true"}));
    }
    let tab = open(&browser, &agent, "#/runs");
    for (route, key, verb, filter) in [
        ("disable", "reason", "Enable", "disabled=true"),
        ("silence", "note", "Unsilence", "state=silenced"),
    ] {
        for (reasons, ticked, unticked, tick, kept) in [
            (["retired", "outage", "outage"], 1, 1, None, &["a"][..]),
            (["retired", "outage", "outage"], 1, 1, Some("retired"), &[]),
            (["retired", "retired", "outage"], 0, 2, Some("outage"), &["a", "b"]),
            (["outage", "outage", "outage"], 0, 0, None, &[]),
        ] {
            for (name, reason) in names.into_iter().zip(reasons) {
                agent.post(&format!("/v1/jobs/{name}/{}", verb.to_lowercase()), "").expect(200);
                let terms = json!({"for": "9h", key: reason});
                agent.post(&format!("/v1/jobs/{name}/{route}"), terms).expect(200);
                pass(Duration::from_millis(2));
            }
            tab.go("#/jobs", "Select all");
            tab.click_on("document.querySelector('.selected .pick')");
            tab.click(".selected", verb);
            tab.sees("Cancel");
            assert_eq!(tab.texts("dialog label:has(:checked)").len(), ticked, "{}", tab.text());
            assert_eq!(tab.texts("dialog label").len(), ticked + unticked, "{}", tab.text());
            if let Some(reason) = tick {
                inspect(&tab, "reasons");
                let labels = "[...document.querySelectorAll('dialog label')]";
                tab.click_on(&format!(
                    "{labels}.find((one) => one.innerText.includes('{reason}'))"
                ));
            }
            tab.confirm(verb);
            let left = agent.get(&format!("/v1/jobs?{filter}&fields=name")).expect(200).json();
            assert_eq!(left, Value::from_iter(kept.iter().map(|name| json!({"name": name}))));
            tab.go("#/runs", "No matching runs");
        }
    }
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

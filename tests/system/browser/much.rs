//! Many jobs, many pages, and much output.

use super::driver::{Browser, Tab};
use super::{add_job, address, open};
use crate::common::{Agent, DEADLINE, say, wait_until};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// How many jobs there are. A program without optimisations needs minutes to restore 100,000:
/// `BENCH_PROGRAM` names another one, and `BROWSER_JOBS` sets the number.
const JOBS: usize = 2_000;
/// So many are restored before the client loses its patience.
const SENT_AT_ONCE: usize = 1_000;
/// How many runs and changes the job has whose page is measured. A page shows fewer of them.
const RUNS: usize = 50;
const CHANGES: usize = 12;
/// Most bytes that a view asks the agent for when it is opened.
const VIEW_MAX_BYTES: u64 = 32_000;
/// Most characters of output on a page that nobody has scrolled far.
const OUTPUT_MAX: u64 = 1 << 20;
/// Most elements on a page.
const ELEMENTS_MAX: u64 = 2_000;

#[test]
fn every_view_stays_small_with_many_jobs() {
    let Some(browser) = Browser::start() else { return };
    browser.report_network();
    let agent = Agent::start();
    let wanted = std::env::var("BROWSER_JOBS").ok().and_then(|jobs| jobs.parse().ok());
    let jobs = wanted.unwrap_or(JOBS);
    // No job may become due during the test.
    let hour = (bellwether::sys::clock::now().wall.second().0 / 3_600 + 12) % 24;
    for first in (0..jobs).step_by(SENT_AT_ONCE) {
        let jobs = (first..first + SENT_AT_ONCE).map(|number| {
            let schedule = format!("0 {} {hour} * * *", number % 60);
            json!({"name": format!("job-{number}"), "schedule": schedule, "command": "true"})
        });
        agent.unix().post("/v1/restore", Value::from_iter(jobs)).expect(200);
    }
    let run = make_history(&agent, hour);
    let tab = browser.tab();
    let others = match jobs.div_ceil(60) {
        few @ ..1_000 => few.to_string(),
        many => format!("{},{:03}", many / 1_000, many % 1_000),
    };
    for (view, text) in [
        ("#/jobs", "job-10"),
        ("#/jobs?sort=next", "job-0"),
        ("#/jobs?q=job-77", "job-77"),
        ("#/jobs/nightly-backup", "Definition"),
        ("#/jobs/nightly-backup?why", "Explain"),
        ("#/jobs/nightly-backup/edit", &format!("In the same second: {others} other jobs")),
        (&format!("#/jobs/nightly-backup/runs/{run}"), "finished"),
        ("#/runs", "nightly-backup"),
        ("#/nodes", "leader"),
        ("#/audit", "nightly-backup"),
        ("#/", "failures first"),
    ] {
        tab.load("about:blank");
        // A request that the last view has sent just before it was left never ends.
        tab.events("Network.requestWillBeSent");
        let started = Instant::now();
        tab.load(&format!("{}{view}", address(&agent)));
        tab.sees(text);
        let took = started.elapsed();
        let bytes = received(&tab);
        let elements = tab.eval("document.querySelectorAll('*').length");
        say(&format!("{view}: {took:?}, {bytes} bytes, {elements} elements"));
        assert!(bytes <= VIEW_MAX_BYTES, "{view}: {bytes} bytes");
        assert!(elements.as_u64() <= Some(ELEMENTS_MAX), "{view}: {elements} elements");
    }
}

/// Adds a job as people have it, with a long history. Returns the id of its newest run.
fn make_history(agent: &Agent, hour: i64) -> String {
    let mut job = json!({
        "name": "nightly-backup", "displayname": "Nightly database backup", "owner": "operations",
        "schedule": format!("0 0 {hour} * * *"), "timezone": "UTC", "shell": true,
        "command": "echo pg_dump --format=custom --file=/srv/backup/shop.dump; echo finished",
        "timeout": "2h", "expect": "26h", "metadata": {"team": "platform", "tier": "1"},
    });
    for change in 0..CHANGES {
        job["note"] = format!("See the runbook, page {change}, before you change the time.").into();
        agent.unix().post("/v1/jobs", &job).expect(201);
    }
    let run = |_| agent.unix().post("/v1/jobs/nightly-backup/run?wait=10s", "").expect(200).json();
    let runs: Vec<Value> = (0..RUNS).map(run).collect();
    runs[RUNS - 1][0]["id"].as_str().expect("an id").to_owned()
}

/// How many bytes of answers of the API the page has received since the last call. Waits until all
/// are complete.
#[track_caller]
fn received(tab: &Tab<'_>) -> u64 {
    let id = |event: &Value| event["requestId"].as_str().unwrap_or_default().to_owned();
    let is_api =
        |sent: &&Value| sent["request"]["url"].as_str().is_some_and(|url| url.contains("/v1"));
    let mut sent = BTreeSet::new();
    let mut ended = BTreeMap::new();
    wait_until(DEADLINE, "all answers are there", || {
        sent.extend(tab.events("Network.requestWillBeSent").iter().filter(is_api).map(id));
        let size = |event: &Value| event["encodedDataLength"].as_f64().unwrap_or(0.0) as u64;
        // Nobody reads the empty body of a 304, so it has no end.
        for event in tab.events("Network.responseReceived") {
            if event["response"]["status"] == 304 {
                ended.insert(id(&event), size(&event["response"]));
            }
        }
        let events = tab.events("Network.loadingFinished");
        ended.extend(events.iter().map(|event| (id(event), size(event))));
        sent.iter().map(|id| ended.get(id)).sum()
    })
}

/// The address of the newest run of a job.
#[track_caller]
fn run(agent: &Agent, job: &str) -> String {
    agent.post(&format!("/v1/jobs/{job}/run"), "").expect(200);
    let runs = agent.get(&format!("/v1/jobs/{job}/executions")).expect(200).json();
    format!("#/jobs/{job}/runs/{}", runs[0]["id"].as_str().expect("an id"))
}

#[test]
fn ten_pages_follow_the_same_output() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let go = agent.home().join("go");
    let command =
        format!("echo first; until [ -e {} ]; do sleep 0.1; done; echo last", go.display());
    add_job(&agent, "slow", json!({"command": command, "shell": true}));
    let view = run(&agent, "slow");
    let tabs: Vec<Tab<'_>> = (0..10).map(|_| open(&browser, &agent, &view)).collect();
    tabs.iter().for_each(|tab| tab.sees("first"));
    std::fs::write(go, "").expect("room");
    tabs.iter().for_each(|tab| tab.sees("last"));
}

#[test]
fn a_million_lines_are_read_in_parts() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let keys = json!({"command": "seq 1000000", "output_limit": 16 << 20});
    add_job(&agent, "loud", keys);
    let tab = open(&browser, &agent, &run(&agent, "loud"));
    let output = "document.querySelector('[aria-label=Output]')?.textContent";
    tab.wait(&format!("{output}?.endsWith('\\n1000000\\n')"));
    let length = || tab.eval(&format!("{output}.length")).as_u64().expect("a length");
    let before = length();
    tab.click("main", "Show earlier output");
    tab.wait(&format!("{output}.length > {before}"));
    assert!(length() < OUTPUT_MAX, "{} characters", length());
    // A search covers the lines that are not on the page, and has a limit.
    tab.focus("[name=find]");
    tab.write("12345");
    tab.sees("20 matching lines");
    let first = "document.querySelector('.line:has(mark)').dataset.number";
    assert_eq!(tab.eval(first), "12345");
    tab.eval("document.activeElement.select()");
    tab.write("7");
    tab.sees("The first 200 matching lines");
}

//! Actions on many jobs, while the cluster and the network change under them.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use jiff::Timestamp;
use serde_json::{Value, json};

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::fleet::SETTLES_WITHIN;
use super::proxy::{Fault, Proxy};
use super::{Cluster, add_job, open};
use crate::callbacks::callback;
use crate::callbacks::receiver::{OK, Receiver, Response};
use crate::common::{Agent, leader_of, wait_until};

const CALLS: usize = 40;
const UNAVAILABLE: &str = "HTTP/1.1 503 X\r\nContent-Length: 0\r\n\r\n";

/// The names of the jobs that `query` selects.
pub(super) fn names(agent: &Agent, query: &str) -> Vec<String> {
    let jobs = agent.get(&format!("/v1/jobs?fields=name&consistent&{query}")).expect(200).json();
    let name = |job: &Value| job["name"].as_str().expect("a name").to_owned();
    jobs.as_array().expect("a list").iter().map(name).collect()
}

/// Selects the `count` jobs of the list, and opens the dialog of `verb` for them.
#[track_caller]
pub(super) fn open_for_all(tab: &Tab<'_>, count: usize, verb: &str) {
    tab.wait(&format!("document.querySelectorAll('td .pick:enabled').length === {count}"));
    tab.click_on("document.querySelector('.selected .pick')");
    tab.click(".selected", verb);
    tab.wait("document.querySelector('dialog[open]')");
}

/// Whether a request changes one of the jobs from `job-20` to `job-29`.
fn changes_twenties(line: &str) -> bool {
    !line.starts_with("GET") && !line.contains("dry-run") && line.contains("/job-2")
}

fn open_through<'b>(browser: &'b Browser, proxy: &Proxy) -> Tab<'b> {
    let tab = browser.tab();
    tab.resize(1280, false);
    tab.load(&format!("{}#/jobs", proxy.address()));
    tab
}

#[test]
fn each_call_arrives_once_if_it_is_rerun_while_the_retries_succeed() {
    let Some(browser) = Browser::start() else { return };
    for is_ephemeral in [false, true] {
        let is_repaired = Arc::new(AtomicBool::new(false));
        let refused = Arc::new(AtomicUsize::new(0));
        let receiver = Receiver::start({
            let is_repaired = Arc::clone(&is_repaired);
            let refused = Arc::clone(&refused);
            move |_, _| {
                if is_repaired.load(Ordering::SeqCst) {
                    return Response::Close(OK.into());
                }
                refused.fetch_add(1, Ordering::SeqCst);
                Response::Close(UNAVAILABLE.into())
            }
        });
        let agent = Agent::start();
        let tab = open(&browser, &agent, "#/jobs");
        for number in 0..CALLS {
            let mut job = callback(&format!("{}{number}", receiver.url()), Timestamp::now());
            job["name"] = format!("call-{number}").into();
            job["ephemeral"] = is_ephemeral.into();
            job["retries"] = 20.into();
            job["retry_backoff"] = if number % 2 == 0 { "1s" } else { "5m" }.into();
            agent.post("/v1/jobs", job).expect(201);
        }
        let has_failed = || names(&agent, "http_status=503&stage=retrying").len() >= CALLS / 2;
        wait_until(SETTLES_WITHIN, "the calls fail", || has_failed().then_some(()));
        open_for_all(&tab, CALLS, "Rerun");
        is_repaired.store(true, Ordering::SeqCst);
        let undone = || names(&agent, "stage=waiting,running,retrying,failed").len();
        wait_until(SETTLES_WITHIN, "a retry succeeds", || (undone() < CALLS).then_some(()));
        tab.confirm("Rerun");
        tab.sees("already done, 0 changed, 0 failed.");
        assert!(!tab.text().contains(" 0 already done"), "{}", tab.text());
        wait_until(SETTLES_WITHIN, "all are delivered", || (undone() == 0).then_some(()));
        let path_of = |request: &String| request.split(' ').nth(1)?[1..].parse::<usize>().ok();
        let requests = receiver.take();
        let mut paths =
            Vec::from_iter(requests[refused.load(Ordering::SeqCst)..].iter().map(path_of));
        paths.sort_unstable();
        assert_eq!(paths, Vec::from_iter((0..CALLS).map(Some)), "ephemeral: {is_ephemeral}");
    }
}

#[test]
fn a_deletion_shows_its_progress_stops_on_cancel_and_leaves_out_what_has_changed() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for number in 0..40 {
        add_job(&agent, &format!("job-{number:02}"), json!({"command": "true"}));
    }
    let proxy = Proxy::start(&agent);
    let tab = open_through(&browser, &proxy);
    open_for_all(&tab, 40, "Delete");
    proxy.disturb(Fault::Hold, changes_twenties);
    tab.click("dialog", "Delete");
    tab.sees("20 of 40");
    proxy.wait_for_disturbed(4);
    inspect(&tab, "progress");
    tab.click("dialog", "Cancel");
    tab.wait("!document.querySelector('dialog[open]')");
    proxy.heal();
    tab.sees("24 done, 0 already done, 0 changed, 0 failed, 16 not sent.");
    tab.sees("16 jobs selected");
    assert_eq!(names(&agent, "").len(), 16);

    // The oldest job is the last of a chain.
    agent.patch("/v1/jobs/job-25", json!({"parent_job": "job-39"})).expect(201);
    agent.patch("/v1/jobs/job-24", json!({"parent_job": "job-25"})).expect(201);
    tab.click(".selected", "Delete");
    tab.sees("It follows after its dependent jobs.");
    agent.patch("/v1/jobs/job-30", json!({"command": "echo new"})).expect(201);
    agent.delete("/v1/jobs/job-31", "").expect(200);
    tab.confirm("Delete");
    tab.sees("14 done, 0 already done, 2 changed, 0 failed.");
    tab.sees("It has changed in the meantime");
    assert!(!tab.text().contains("job delete"), "{}", tab.text());
    inspect(&tab, "counts");
    assert_eq!(names(&agent, ""), ["job-30"]);
}

#[test]
fn each_job_runs_once_although_responses_are_lost_and_the_leader_dies() {
    let Some(browser) = Browser::start() else { return };
    let mut cluster = Cluster::start();
    let leader = leader_of(&cluster.servers);
    let witness = cluster.home.path().join("starts");
    let follower = (leader + 1) % cluster.servers.len();
    let node = cluster.servers[follower].get("/v1").json()["agent"]["name"].clone();
    let jobs = Vec::from_iter((10..40).map(|number| format!("job-{number}")));
    for name in &jobs {
        let command = format!("echo {name} >> {}", witness.display());
        let keys = json!({"command": command, "shell": true, "tags": {"node": node}});
        add_job(&cluster.servers[follower], name, keys);
    }
    let proxy = Proxy::start(&cluster.servers[follower]);
    let tab = open_through(&browser, &proxy);
    open_for_all(&tab, jobs.len(), "Run");
    proxy.disturb(Fault::CutResponse, changes_twenties);
    tab.confirm_and("Run", || {
        proxy.wait_for_disturbed(6);
        cluster.servers[leader].kill9();
        proxy.heal();
    });
    tab.sees("30 done, 0 already done, 0 changed, 0 failed.");
    let agent = &cluster.servers[follower];
    wait_until(SETTLES_WITHIN, "all runs have ended", || {
        (agent.get("/v1/busy").json() == json!([])).then_some(())
    });
    let starts = fs::read_to_string(witness).expect("a job has run");
    let mut starts = Vec::from_iter(starts.lines());
    starts.sort_unstable();
    assert_eq!(starts, jobs);
}

#[test]
fn a_selection_belongs_to_its_search() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for (team, count) in [("shop", 3), ("ops", 2)] {
        for number in 0..count {
            let keys = json!({"command": "true", "metadata": {"team": team}});
            add_job(&agent, &format!("{team}-{number}"), keys);
        }
    }
    let proxy = Proxy::start(&agent);
    let tab = open_through(&browser, &proxy);
    tab.click_on("document.querySelector('td [name=shop-1]')");
    tab.sees("1 job selected");
    proxy.disturb(Fault::Hold, |line| line.contains("/v1/jobs?"));
    tab.write("/team=ops");
    proxy.wait_for_disturbed(1);
    tab.sees("shop-1");
    assert_eq!(tab.texts(".pick:enabled, .pick:checked"), [""; 0], "the rows are outdated");
    proxy.heal();
    open_for_all(&tab, 2, "Disable");
    tab.confirm("Disable");
    assert_eq!(names(&agent, "disabled=true"), ["ops-0", "ops-1"]);

    for name in ["shop-0", "ops-0"] {
        agent.delete(&format!("/v1/jobs/{name}"), "").expect(200);
    }
    for filter in ["q=team%3Dshop", "metadata[team]=shop", "q=shop%20"] {
        tab.go(&format!("#/jobs?state=deleted&{filter}"), "shop-0");
        assert_eq!(tab.texts("td .name"), ["shop-0"], "{filter}");
    }
}

//! A save that is slow, is lost, or meets a change of the leader.

use super::super::proxy::{Fault, Proxy};
use super::{Browser, Cluster, Tab, add_job};
use super::{check_looks, click, fill, find, save, unfold, value};
use crate::common::{Agent, leader_of};
use serde_json::json;
use std::time::Duration;

const EDIT: &str = "#/jobs/job/edit";
const SAVED: &str = "location.hash === '#/jobs/job' && !document.querySelector('.edit')";

fn is_save(line: &str) -> bool {
    !line.starts_with("GET") && !line.contains("dry-run")
}

fn open<'b>(browser: &'b Browser, proxy: &Proxy) -> Tab<'b> {
    let tab = browser.tab();
    tab.resize(1280, false);
    tab.load(&format!("{}#/new", proxy.address()));
    tab
}

fn count_versions(agent: &Agent) -> usize {
    agent.get("/v1/jobs/job/versions").json().as_array().expect("a list").len()
}

/// Waits until the page has loaded its view twice, which it also does by itself.
fn refresh_twice(tab: &Tab<'_>, proxy: &Proxy) {
    proxy.disturb(Fault::Delay(Duration::ZERO), |line| line.contains("/v1 "));
    for count in 1..=2 {
        tab.eval("document.dispatchEvent(new Event('visibilitychange'))");
        proxy.wait_for_disturbed(count);
        tab.eval("fetch('../v1/leader').then((response) => response.status)");
    }
}

#[test]
fn the_error_of_a_lost_save_stays_and_a_second_save_stores_the_job_once() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let proxy = Proxy::start(&agent);
    let tab = open(&browser, &proxy);
    fill(&tab, "name", "job");
    fill(&tab, "schedule", "@manually");
    // The first row creates the job.
    let faults = [Fault::CutResponse, Fault::CutRequest, Fault::CutResponse];
    for (earlier, fault) in faults.into_iter().enumerate() {
        let command = format!("echo {earlier}");
        fill(&tab, "command", &command);
        proxy.disturb(fault, is_save);
        click(&tab, "Save");
        tab.sees("The agent does not respond");
        refresh_twice(&tab, &proxy);
        let error = "Not saved, or not confirmed. The agent does not respond.";
        assert_eq!(tab.texts(".edit-error"), [error]);
        assert_eq!(tab.eval("document.activeElement.id"), "edit-save");
        if earlier == 0 {
            check_looks(&tab, "not-saved");
        }
        assert_eq!(save(&tab, &agent, "job")["command"], command);
        assert_eq!(count_versions(&agent), earlier + 1);
        unfold(&tab, EDIT);
    }
}

#[test]
fn nothing_can_be_typed_during_a_slow_save() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "job", json!({"command": "true"}));
    let proxy = Proxy::start(&agent);
    let tab = open(&browser, &proxy);
    tab.go(EDIT, "Duplicate");
    for (fault, owner) in [(Fault::Hold, "ann"), (Fault::Delay(Duration::from_secs(5)), "ben")] {
        unfold(&tab, EDIT);
        fill(&tab, "owner", owner);
        proxy.disturb(fault, is_save);
        click(&tab, "Save");
        proxy.wait_for_disturbed(1);
        tab.eval(&format!("{}.focus()", find("owner")));
        tab.write("x");
        assert_eq!(value(&tab, "owner"), owner);
        tab.sees("Saving…");
        proxy.heal();
        tab.wait(SAVED);
        assert_eq!(agent.get("/v1/jobs/job").json()["owner"], owner);
    }
}

#[test]
fn a_save_outlasts_a_change_of_the_leader() {
    let Some(browser) = Browser::start() else { return };
    let mut cluster = Cluster::start();
    add_job(cluster.follower(), "job", json!({"command": "true"}));
    let proxy = Proxy::start(cluster.follower());
    let tab = open(&browser, &proxy);
    tab.go(EDIT, "Duplicate");
    // The leader ends before the request arrives, or before its response does.
    for (earlier, fault) in [(1, Fault::Hold), (2, Fault::CutResponse)] {
        let leader = leader_of(&cluster.servers);
        let follower = (leader + 1) % cluster.servers.len();
        proxy.lead_to(&cluster.servers[follower]);
        unfold(&tab, EDIT);
        fill(&tab, "retries", &earlier.to_string());
        proxy.disturb(fault, is_save);
        click(&tab, "Save");
        proxy.wait_for_disturbed(1);
        if fault == Fault::CutResponse {
            tab.sees("Not saved");
        }
        cluster.servers[leader].kill9();
        proxy.heal();
        tab.wait(&format!("{SAVED} || document.querySelector('.edit-error')"));
        leader_of(&cluster.servers);
        tab.eval("document.querySelector('#edit-save')?.click()");
        tab.wait(SAVED);
        assert_eq!(cluster.servers[follower].get("/v1/jobs/job").json()["retries"], earlier);
        assert_eq!(count_versions(&cluster.servers[leader_of(&cluster.servers)]), earlier + 1);
        cluster.servers[leader].restart();
    }
}

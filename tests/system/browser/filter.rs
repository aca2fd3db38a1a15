//! The one filter of Now, Jobs, Runs and the upcoming runs.

use serde_json::{Value, json};

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::fleet::Fleet;
use super::{add_job, open, run_to_end};
use crate::common::Agent;

/// Waits until `main` names these jobs and no others.
#[track_caller]
fn check(tab: &Tab<'_>, wanted: &[&str]) {
    let names = "['cart', 'ledger'].filter((name) =>
        [...document.querySelectorAll('main a.name')].some((link) => link.innerText === name))";
    tab.wait(&format!("{names}.join() === {}", json!(wanted.join(","))));
}

#[test]
fn a_selector_goes_along_to_each_view_and_hides_no_dead_node() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = Fleet::new(|server| server);
    fleet.add_worker(Agent::builder());
    for (name, team) in [("cart", "shop"), ("ledger", "pay day")] {
        let keys = json!({"command": "false", "tags": {"node": "n1"}, "metadata": {"team": team}});
        add_job(fleet.leader(), name, keys);
        run_to_end(fleet.leader(), name);
        let schedule = json!({"schedule": "@every 20h"});
        fleet.leader().patch(&format!("/v1/jobs/{name}"), schedule).expect(201);
    }
    fleet.workers[0].kill9();
    let tab = open(&browser, fleet.follower(), "");
    tab.sees("3 problems need attention");
    tab.focus(".filter input");
    tab.write("team=shop");
    tab.press("Enter");
    tab.sees("2 problems need attention");
    tab.reload("Only the 1 job with team=shop");
    tab.sees("does not respond");
    tab.wait("document.querySelector('.lane-name') && document.querySelector('.plan')");
    check(&tab, &["cart"]);
    inspect(&tab, "now-filtered");
    for (area, link, command) in [
        ("main .card-head", "Show all", "upcoming"),
        ("header", "Runs", "runs"),
        ("header", "Jobs", "jobs"),
        ("header", "Cluster", "nodes"),
        ("header", "Now", "status"),
    ] {
        tab.click(area, link);
        if command == "nodes" {
            tab.sees("bellwether nodes");
            continue;
        }
        tab.sees(&format!("bellwether {command} team=shop"));
        assert!(tab.eval("location.hash").to_string().contains("q=team%3Dshop"), "{command}");
        check(&tab, &["cart"]);
    }
    tab.click("main", "Show all jobs");
    check(&tab, &["cart", "ledger"]);

    tab.go("#/jobs?metadata[team]=pay+day", "bellwether jobs 'team=pay day'");
    tab.click("header", "Now");
    tab.sees("Only the 1 job with team=\"pay day\"");
    check(&tab, &["ledger"]);
    // Whoever has only looked for a job still sees all problems.
    tab.go("#/jobs?q=cart", "bellwether jobs cart");
    tab.click("header", "Now");
    check(&tab, &["cart", "ledger"]);
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

#[test]
fn a_filter_that_takes_no_job_is_no_all_clear() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "cart", json!({"command": "false", "metadata": {"team": "shop"}}));
    run_to_end(&agent, "cart");
    let tab = open(&browser, &agent, "#/?q=team%3Dshpo");
    tab.sees("No job matches");
    assert!(!tab.text().contains("attention") && !tab.text().contains("no jobs yet"));
    assert_eq!(tab.eval("document.title"), "(?) Now · bellwether");
    add_job(&agent, "ledger", json!({"command": "true", "metadata": {"team": "pay"}}));
    tab.go("#/?q=team%3Dshop+team%3Dpay", "No job matches");
    tab.go("#/runs?state=failed&q=team%3Dshpo", "No job has team=shpo.");
    tab.go("#/runs?state=failed&q=team%3Dpay", "No matching runs");
}

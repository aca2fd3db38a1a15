//! What people see when something is wrong.

use super::driver::Browser;
use super::proxy::Proxy;
use super::{TROUBLE, add_job, open, restore_job};
use crate::common::Agent;
use serde_json::json;

#[test]
fn the_dashboard_works_below_a_prefix_and_outlives_its_agent() {
    let Some(browser) = Browser::start() else { return };
    browser.report_network();
    let mut agent = Agent::start();
    add_job(&agent, "backup", json!({"command": "true"}));
    let proxy = Proxy::start(&agent);
    let tab = browser.tab();
    tab.load(proxy.address().trim_end_matches("ui/"));
    for (view, text) in [
        ("#/", "No job needs attention"),
        ("#/jobs", "backup"),
        ("#/jobs/backup", "Definition"),
        ("#/runs", "No matching runs"),
        ("#/nodes", "leader"),
        ("#/new", "Save"),
        ("#/jobs", "backup"),
    ] {
        tab.go(view, text);
    }
    tab.write("/");
    tab.wait("document.activeElement.name === 'q'");
    tab.write("bac");
    let other = open(&browser, &agent, "");
    other.sees("Cluster healthy");
    agent.kill9();
    other.sees("does not respond");
    assert!(!other.text().contains("healthy") && !other.text().contains("No job needs"));
    tab.wait(&format!("{TROUBLE}.includes('does not respond')"));
    tab.sees("backup");
    agent.restart();
    proxy.lead_to(&agent);
    tab.wait(&format!("!{TROUBLE}"));
    assert_eq!(tab.eval("document.activeElement.value"), "bac");
    assert_eq!(proxy.astray(), Vec::<String>::new());
    for request in tab.events("Network.requestWillBeSent") {
        let url = request["request"]["url"].as_str().unwrap_or_default();
        assert!(url.starts_with(proxy.address().trim_end_matches("ui/")), "{url}");
    }
}

#[test]
fn a_standing_problem_is_on_the_first_view_and_on_its_job_until_it_is_gone() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    restore_job(&agent, "backup", json!({"command": "dump > '<b>'"}));
    add_job(&agent, "other", json!({"command": "true"}));
    let tab = open(&browser, &agent, "");
    let message = "the redirection to a file has no effect";
    tab.sees(message);
    tab.sees("1 problem needs attention");
    assert!(!tab.text().contains("No job needs"));
    tab.go("#/jobs", "misconfigured");
    tab.go("#/jobs/backup", message);
    tab.go("#/jobs/other", "It has not run yet");
    assert!(!tab.text().contains(message));
    add_job(&agent, "backup", json!({"command": "dump"}));
    tab.go("#/", "No job needs attention");
}

/// Lets the page see a notice about the job `backup` that could not be delivered. A real one waits
/// longer than a test may.
const UNDELIVERED: &str = "const send = window.fetch;
    window.fetch = async (url, options) => {
        if (!/summary|jobs.backup.masked$/.test(url)) return send(url, options);
        const reason = 'the mailbox is full';
        const notice = { job_name: 'backup', to: 'ops@example.com', since: new Date(), reason };
        const body = await (await send(url)).json();
        body.triage?.open.push({
            id: 'ops', kind: 'notification', state: 'undelivered', name: notice.to, cause: reason,
        });
        return Response.json({ ...body, undelivered: [notice] });
    };";

#[test]
fn the_page_says_who_could_not_be_told() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "backup", json!({"command": "true"}));
    let tab = open(&browser, &agent, "#/runs");
    tab.eval(UNDELIVERED);
    tab.resize(360, false);
    for (view, recipient, cause) in [
        ("#/", "ops@example.com", "the mailbox is full"),
        (
            "#/jobs/backup",
            "ops@example.com about backup failed; undelivered",
            "The mailbox is full.",
        ),
    ] {
        tab.go(view, recipient);
        tab.sees(cause);
        let is_fitting = "document.documentElement.scrollWidth <= 360";
        assert_eq!(tab.eval(is_fitting), true, "{view}");
    }
}

#[test]
fn a_view_that_cannot_be_loaded_does_not_show_the_one_before() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "backup", json!({"command": "true"}));
    let tab = open(&browser, &agent, "");
    tab.sees("No job needs attention");
    tab.go("#/jobs/none%", "Retry");
    assert_eq!(tab.texts("main"), ["Jobs none%"]);
}

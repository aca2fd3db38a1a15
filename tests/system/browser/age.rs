//! A view that is not up to date says so, and claims nothing.

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::proxy::{Fault, Proxy, Session};
use super::{TROUBLE, add_job, open};
use crate::common::Agent;
use serde_json::json;
use std::time::Duration;

/// Whether the mark is in the window, and nothing covers it.
const IS_IN_SIGHT: &str = "(() => {
    const mark = document.querySelector('#trouble b');
    const {x, y} = mark.getBoundingClientRect();
    return y >= 0 && mark.contains(document.elementFromPoint(x + 5, y + 5));
})()";

/// Notes in `alarms` each text that appears above the view.
const NOTES_ALARMS: &str = "window.alarms = [];
    new MutationObserver(() => trouble.innerText && alarms.push(trouble.innerText))
        .observe(trouble, {childList: true})";

#[track_caller]
fn is_marked(tab: &Tab<'_>, words: &str) {
    tab.wait(&format!("{TROUBLE}.includes('{words}') && document.title.startsWith('(?)')"));
    assert_eq!(tab.eval(IS_IN_SIGHT), true);
    let text = tab.text();
    assert!(!text.contains("healthy") && !text.contains("No job needs"), "{text}");
}

#[track_caller]
fn recovers(tab: &Tab<'_>, text: &str) {
    tab.wait(&format!("!{TROUBLE} && !document.title.includes('?')"));
    tab.sees(text);
}

#[test]
fn each_tab_of_a_frozen_server_is_marked() {
    let Some(browser) = Browser::start() else { return };
    let mut agent = Agent::start();
    for number in 0..40 {
        add_job(&agent, &format!("job-{number}"), json!({"command": "true"}));
    }
    let views = [
        ("#/", "Cluster healthy"),
        ("#/nodes", "Cluster healthy"),
        ("#/jobs", "job-39"),
        ("#/jobs/job-1", "Definition"),
    ];
    let tabs = views.map(|(view, text)| {
        let tab = open(&browser, &agent, view);
        tab.sees(text);
        tab
    });
    let [now, nodes, scrolled, job] = &tabs;
    scrolled.eval("scrollTo(0, 600)");
    job.click(".heading", "Disable");
    job.sees("Cancel");
    agent.signal(libc::SIGSTOP);
    for tab in [now, nodes, scrolled] {
        is_marked(tab, "does not respond");
    }
    assert_eq!(scrolled.eval("scrollY >= 600"), true);
    nodes.wait("document.querySelector('[data-label=\"Last seen\"]').innerText.includes('s ago')");
    let note = "getComputedStyle(document.querySelector('dialog[open]'), '::before').content";
    job.wait(&format!("{note}.includes('not up to date')"));
    inspect(scrolled, "frozen-scrolled");
    inspect(job, "frozen-dialog");
    agent.signal(libc::SIGCONT);
    for (tab, (_, text)) in tabs.iter().zip(views) {
        recovers(tab, text);
    }
}

#[test]
fn a_view_is_marked_whichever_of_its_requests_fails() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "slow", json!({"command": "echo begun; sleep 600", "shell": true}));
    agent.post("/v1/jobs/slow/run", "").expect(200);
    let id = agent.get("/v1/busy").json()[0]["id"].as_str().expect("an id").to_owned();
    let run = format!("#/jobs/slow/runs/{id}");
    let proxy = Proxy::start(&agent);
    let tab = browser.tab();
    tab.load(&format!("{}#/runs", proxy.address()));
    tab.sees("slow");
    type Applies = fn(&str) -> bool;
    let rows: [(&str, &str, Fault, Applies, &str); 3] = [
        ("#/nodes", "Cluster healthy", Fault::CutResponse, |it| it.contains("/members"), "respond"),
        (&run, "begun\n", Fault::Hold, |it| it.contains("/output"), "A part of this view"),
        ("#/", "Cluster healthy", Fault::CutRequest, |it| it.contains("/ready"), "A part of this"),
    ];
    for (view, text, fault, applies, words) in rows {
        tab.go(view, text);
        proxy.disturb(fault, applies);
        is_marked(&tab, words);
        proxy.heal();
        recovers(&tab, text);
    }
    for status in ["502 Bad Gateway", "504 Gateway Timeout"] {
        proxy.set_session(Session::Ended(status));
        is_marked(&tab, "The agent does not respond");
        tab.sees(&format!("status {status:.3}"));
    }
    inspect(&tab, "bad-gateway");
    proxy.set_session(Session::None);
    recovers(&tab, "Cluster healthy");

    // The view before must not stand for one that does not come.
    proxy.disturb(Fault::Hold, |line| line.contains("/executions"));
    tab.eval("location.hash = '#/runs'");
    is_marked(&tab, "does not respond");
    assert_eq!(tab.texts("main"), ["Runs"]);
    proxy.heal();
    recovers(&tab, "slow");
}

#[test]
fn a_slow_server_gets_its_view_shown_and_an_old_view_claims_nothing() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let proxy = Proxy::start(&agent);
    proxy.disturb(Fault::Delay(Duration::from_secs(7)), |line| line.contains("/members"));
    let tab = browser.tab();
    tab.load(&format!("{}#/nodes", proxy.address()));
    is_marked(&tab, "does not respond");
    recovers(&tab, "Cluster healthy");
    proxy.heal();

    tab.eval(NOTES_ALARMS);
    proxy.disturb(Fault::Delay(Duration::from_millis(500)), |line| line.contains("/members"));
    proxy.wait_for_disturbed(2);
    tab.set_hidden(true);
    // An hour passes, as for a hidden tab or a sleeping laptop.
    tab.eval("const clock = Date.now; Date.now = () => clock() + 3_600_000");
    tab.eval(
        "document.addEventListener('visibilitychange',
            () => { window.atReturn = document.body.innerText; })",
    );
    tab.set_hidden(false);
    assert_eq!(tab.eval("atReturn.includes('leader') && !atReturn.includes('healthy')"), true);
    recovers(&tab, "Cluster healthy");
    assert_eq!(tab.eval("alarms"), json!([]));
}

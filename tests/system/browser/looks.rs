//! Every view in every size and colour scheme.

use super::{Browser, add_job, open};
use crate::common::Agent;
use serde_json::json;

/// The widths of a screen at 400 %, of a phone, and of a screen, in CSS pixels.
const WIDTHS: [u32; 3] = [320, 360, 1280];
/// The height of the head of the page if each name of a view is in one line.
const HEAD_MAX: u64 = 50;

#[test]
fn every_view_fits_its_page_and_says_nothing_on_the_console() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let job = json!({
        "name": "backup", "schedule": "0 0 3 * * *", "shell": true,
        "command": "echo hi; exit 3", "metadata": {"team": "shop"},
    });
    agent.post("/v1/jobs", job).expect(201);
    // The longest name has no place to break.
    add_job(&agent, &"x".repeat(128), json!({"command": "true"}));
    let started = agent.post("/v1/jobs/backup/run?wait=10s", "").expect(200).json();
    let run = started[0]["id"].as_str().expect("an id").to_owned();
    let node = &started[0]["node_name"];
    let tab = open(&browser, &agent, "");
    let mut found = Vec::new();
    for (name, view, text) in [
        ("now", "#/", "status 3"),
        ("jobs", "#/jobs", "backup"),
        ("job", "#/jobs/backup", "backup"),
        ("run", &format!("#/jobs/backup/runs/{run}"), "hi"),
        ("runs", "#/runs", "backup"),
        ("upcoming", "#/upcoming", "backup"),
        ("nodes", "#/nodes", "leader"),
        ("node", &format!("#/nodes/{}", node.as_str().expect("a name")), "Last runs"),
        ("audit", "#/audit", "backup"),
        ("new", "#/new", "Save"),
        ("edit", "#/jobs/backup/edit", "Save"),
    ] {
        tab.go(view, text);
        for width in WIDTHS {
            for is_dark in [false, true] {
                tab.resize(width, is_dark);
                let scheme = if is_dark { "dark" } else { "light" };
                tab.shoot(&format!("{name}-{width}-{scheme}"));
                let wide = tab.eval(WIDER);
                if wide != "" {
                    found.push(format!("{view} at {width} px: {wide}"));
                }
                let head = tab.eval("document.querySelector('header').offsetHeight").as_u64();
                if head > Some(HEAD_MAX) {
                    found.push(format!("{view} at {width} px: the head has {head:?} px"));
                }
                let small = tab.eval(SMALL);
                if width < 600 && small != "" {
                    found.push(format!("{view}: {small} is too small for a thumb"));
                }
            }
        }
        found.extend(tab.complaints().iter().map(|said| format!("{view}: {said}")));
    }
    // What the console says is noticed.
    tab.eval("console.log('x')");
    assert_eq!(tab.complaints().len(), 1);
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// The texts of the buttons that are less than 44 pixels high.
const SMALL: &str = "[...document.querySelectorAll('main :is(button, .button)')]
    .filter((one) => one.checkVisibility() && one.getBoundingClientRect().height < 44)
    .map((one) => one.textContent).join(', ')";

/// The first element that makes the page scroll sideways; empty if there is none.
pub(super) const WIDER: &str = "(() => {
    const page = document.documentElement;
    if (page.scrollWidth <= page.clientWidth) return '';
    const elements = [...document.querySelectorAll('body *')];
    const right = (one) => one.getBoundingClientRect().right;
    const wide = elements.filter((one) => right(one) > page.clientWidth + 1);
    return wide.length ? wide[0].outerHTML.slice(0, 100) : 'the page';
})()";

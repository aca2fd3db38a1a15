//! What people need who can't see the page, or not well.

use super::driver::{Browser, Tab};
use super::{Cluster, add_job, open, run_to_end};
use bellwether_needs::skip;
use serde_json::{Value, json};
use std::path::Path;

/// Checks the page with all rules that axe-core has on by default, and that for the size of
/// targets. The policy of the page would refuse its requests for the style sheets.
const VIOLATIONS: &str = "axe.run({
    preload: false, resultTypes: ['violations'], rules: {'target-size': {enabled: true}},
}).then(({violations}) => violations.map(({id, nodes}) => `${id}: ${nodes[0].html}`))";

#[test]
fn axe_finds_no_violation_in_any_view() {
    let Some(axe) = read_axe() else { return };
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let follower = cluster.follower();
    let run = make_jobs(&cluster);
    let tab = open(&browser, follower, "#/runs");
    tab.eval(&axe);
    // Otherwise it covers whichever button happens to be at the edge of the window.
    tab.eval("document.querySelector('footer').style.position = 'static'");
    let mut found = Vec::new();
    for (view, text) in [
        ("#/", "Due"),
        ("#/jobs?filters=all", "1 failing"),
        ("#/jobs/bad?why", "Undo this change"),
        ("#/runs", "failed"),
        ("#/nodes", "slow"),
        ("#/audit", "good"),
        ("#/new", "Save"),
        ("#/jobs/bad/edit", "Save"),
        (&run, "Nodes and attempts"),
    ] {
        tab.go(view, text);
        tab.wait("!document.body.innerText.includes('Loading')");
        tab.eval("document.querySelectorAll('details').forEach((one) => { one.open = true; })");
        tab.eval("document.querySelector('.opener')?.click()");
        found.extend(violations(&tab, view));
    }
    tab.focus("[name=find]");
    tab.write("red");
    tab.sees("1 matching line");
    found.extend(violations(&tab, "a search"));
    tab.go("#/jobs/bad", "Definition");
    tab.click("main", "Disable");
    tab.sees("Cancel");
    found.extend(violations(&tab, "a dialog"));
    assert!(found.is_empty(), "{}", found.join("\n"));
    // A violation is noticed.
    tab.eval("document.querySelector('dialog[open]').append(document.createElement('button'))");
    assert!(violations(&tab, "")[0].contains("button-name"));
}

/// Checks the page as it is now, and takes narrow and wide pictures of it, dark and light.
#[track_caller]
pub(super) fn inspect(tab: &Tab<'_>, name: &str) {
    for (width, is_dark) in [(360, true), (390, false), (1280, true), (1280, false)] {
        tab.resize(width, is_dark);
        tab.shoot(&format!("{name}-{width}-{}", if is_dark { "dark" } else { "light" }));
        assert_eq!(tab.eval(super::looks::WIDER), "", "{name}");
    }
    let Some(axe) = read_axe() else { return };
    if tab.eval("'axe' in window") == false {
        tab.eval(&axe);
    }
    tab.eval("document.querySelector('footer').style.position = 'static'");
    assert_eq!(violations(tab, name), Vec::<String>::new());
    tab.eval("document.querySelector('footer').style.position = ''");
}

/// The program, which `tests/setup.sh` installs. Without it the test says so; in CI it fails.
fn read_axe() -> Option<String> {
    let axe = std::fs::read_to_string(Path::new(env!("CARGO_TARGET_TMPDIR")).join("axe.min.js"));
    if axe.is_err() {
        skip("axe-core");
    }
    axe.ok()
}

/// Adds jobs in all kinds of states. Returns the address of a failed run with output in colours.
fn make_jobs(cluster: &Cluster) -> String {
    let agent = cluster.follower();
    let command = r"printf '\033[31mred \033[32mgreen \033[33myellow \033[34mblue\n'; false";
    let bad = json!({"command": command, "shell": true, "note": "Ask Ann"});
    add_job(agent, "bad", bad);
    agent
        .patch("/v1/jobs/bad", json!({"metadata": {"set": "shop"}, "note": "Ask Ben"}))
        .expect(201);
    add_job(agent, "good", json!({"command": "true", "run_on": "any"}));
    add_job(agent, "off", json!({"command": "true", "disabled": true}));
    add_job(agent, "slow", json!({"command": "sleep 600", "run_on": "any", "lock": "disk"}));
    agent.post("/v1/jobs/slow/run", "").expect(200);
    run_to_end(agent, "good");
    run_to_end(agent, "bad")
}

/// The violations on a narrow dark page, and on a wide light one.
fn violations(tab: &Tab<'_>, place: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (width, is_dark) in [(360, true), (1280, false)] {
        tab.resize(width, is_dark);
        let Value::Array(violations) = tab.eval(VIOLATIONS) else { panic!("a list") };
        found.extend(violations.iter().map(|one| format!("{place} at {width} px: {one:.300}")));
    }
    found
}

//! Texts of strangers on the page.

use super::driver::Browser;
use super::{add_job, open, run_to_end};
use crate::common::Agent;
use serde_json::json;

/// A text that would run a script, close the one of the page, or seem to be another text.
const HOSTILE: &str = "<img src=x onerror=alert(1)></script><script>alert(2)</script>\u{202e}txt";
/// How the page shows it.
const SHOWN: &str = "<img src=x onerror=alert(1)></script><script>alert(2)</script>[U+202E]txt";

#[test]
fn names_notes_and_output_stay_text() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let output = agent.home().join("output");
    std::fs::write(&output, format!("\u{1b}]0;title\u{7}\n\u{1b}[31m{HOSTILE}\u{1b}[0m\n"))
        .expect("room");
    let keys = json!({
        "command": format!("cat {}; false '{HOSTILE}'", output.display()), "shell": true,
        "displayname": HOSTILE, "note": HOSTILE, "owner": HOSTILE, "metadata": {"x": HOSTILE},
    });
    add_job(&agent, "job", keys);
    agent.patch("/v1/jobs/job", json!({"owner": format!("{HOSTILE}2")})).expect(201);
    let run = run_to_end(&agent, "job");
    agent.post("/v1/jobs/job/silence", json!({"for": "1h", "note": HOSTILE})).expect(200);
    agent.post("/v1/pause", json!({"note": HOSTILE})).expect(200);
    let tab = open(&browser, &agent, "#/runs");
    tab.sees(SHOWN);
    let shows = |place: &str| {
        tab.wait(&format!(
            "document.querySelector({})?.textContent.includes({})",
            json!(place),
            json!(SHOWN)
        ));
        assert_eq!(tab.eval("document.querySelectorAll('img, body script').length"), 0, "{place}");
    };
    for (view, places) in [
        ("#/", &["#trouble", ".calm td[data-label=Reason]", ".details samp", ".note"][..]),
        ("#/jobs?filters=all", &[".details", "td .name + small", ".facets"]),
        ("#/jobs/job", &[".banner samp", ".command", ".facts .note", ".facts .chip", "pre"]),
        ("#/jobs/job?why", &[".versions ins", ".banner.off"]),
        ("#/nodes", &["td[data-label=Reason]"]),
        ("#/audit", &["tbody", "ins"]),
        (&run, &[".command", ".output .broken"]),
    ] {
        tab.go(view, "");
        tab.eval("document.querySelector('.opener')?.click()");
        places.iter().for_each(|place| shows(place));
    }
    tab.go("#/jobs/job", "Undo this change");
    tab.click(".versions", "Undo this change");
    shows("dialog del");
    tab.go(&run, "Exit code");
    tab.focus("[name=find]");
    tab.write("<img src=x onerror=alert(1)>");
    shows(".line:has(mark)");
    assert_eq!(tab.complaints(), Vec::<serde_json::Value>::new());
    // The policy of the agent would stop a page that makes this mistake.
    let html = "try { document.body.innerHTML = 'x'; 'written' } catch (error) { error.name }";
    assert_eq!(tab.eval(html), "TypeError");
}

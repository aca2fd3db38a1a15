//! What people see when something is wrong, or when they may not do everything.

use crate::common::Agent;
use crate::driver::{Browser, Tab};
use crate::proxy::Proxy;
use crate::{TROUBLE, add_job, address, open};
use bellwether::api::{Role, token_line};
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;

#[test]
fn the_dashboard_works_below_a_prefix_and_outlives_its_agent() {
    let Some(browser) = Browser::start() else { return };
    let mut agent = Agent::start();
    add_job(&agent, "backup", json!({"command": "true"}));
    let proxy = Proxy::start(&agent);
    let tab = browser.tab();
    tab.load(proxy.address().trim_end_matches("ui/"));
    for (view, text) in [
        ("#/", "All jobs are healthy"),
        ("#/jobs", "backup"),
        ("#/jobs/backup", "Definition"),
        ("#/runs", "No matching runs"),
        ("#/nodes", "leader"),
        ("#/new", "schedule"),
        ("#/jobs", "backup"),
    ] {
        tab.go(view, text);
    }
    tab.wait("document.activeElement.name === 'q'");
    tab.write("bac");
    agent.kill9();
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

/// Lets the page see a notice about the job `backup` that could not be delivered. A real one waits
/// longer than a test may.
const UNDELIVERED: &str = "const send = window.fetch;
    window.fetch = async (url, options) => {
        if (!/summary|backup.fields/.test(url)) return send(url, options);
        const notice = { job_name: 'backup', to: 'ops@example.com', since: new Date() };
        return Response.json({ ...await (await send(url)).json(), undelivered: [notice] });
    };";

#[test]
fn the_page_says_who_could_not_be_told() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "backup", json!({"command": "true"}));
    let tab = open(&browser, &agent, "#/runs");
    tab.eval(UNDELIVERED);
    tab.resize(360, false);
    for view in ["#/", "#/jobs/backup"] {
        tab.go(view, "ops@example.com about backup failed; undelivered since");
        let is_fitting = "document.documentElement.scrollWidth <= 360";
        assert_eq!(tab.eval(is_fitting), true, "{view}");
    }
}

#[test]
fn the_second_of_two_editors_sees_what_the_first_has_saved() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "backup", json!({"command": "true"}));
    let edit = |owner: &str| {
        let tab = open(&browser, &agent, "#/jobs/backup/edit");
        tab.wait("document.querySelector('[name=owner]')");
        tab.eval("document.querySelectorAll('details').forEach((one) => { one.open = true; })");
        tab.eval("document.querySelector('[name=owner]').focus()");
        tab.write(owner);
        tab
    };
    let (first, second) = (edit("ann"), edit("ben"));
    let save = |tab: &Tab<'_>| {
        tab.eval("document.querySelector('form.edit button.main').click()");
    };
    save(&first);
    first.wait("location.hash === '#/jobs/backup'");
    save(&second);
    second.sees("This job was changed concurrently");
    second.sees("ann");
    let owner = || agent.get("/v1/jobs/backup").json()["owner"].clone();
    assert_eq!(owner(), "ann");
    second.eval("document.querySelector('section button').click()");
    second.wait("!document.body.innerText.includes('meanwhile')");
    save(&second);
    second.wait("location.hash === '#/jobs/backup'");
    assert_eq!(owner(), "ben");
}

#[test]
fn what_a_role_may_not_do_is_not_on_the_page() {
    let Some(browser) = Browser::start() else { return };
    let edits = "Run Edit disable Delete Why…?";
    // The token, its role and its limits, its buttons, and whether it sees the changes of the job.
    let rows = [
        ("read", Role::Read, "", "Why…?", false),
        ("audit", Role::Audit, "", "Why…?", true),
        ("run", Role::Run, "", "Run Why…?", false),
        ("scoped", Role::Write, " jobs=back*", edits, false),
        ("write", Role::Write, "", edits, true),
    ];
    let lines =
        rows.map(|(name, role, limits, ..)| token_line(name, role, name).expect("a name") + limits);
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("tokens");
    fs::write(&file, lines.join("\n")).expect("room");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("it is ours");
    let agent = Agent::builder().flag("--token-file", file.to_str().expect("a path")).start();
    add_job(&agent, "backup", json!({"command": "true"}));
    for (name, _, _, buttons, sees_changes) in rows {
        let tab = browser.tab();
        tab.load(&address(&agent));
        tab.wait("document.activeElement.name === 'token'");
        tab.load("about:blank");
        tab.load(&format!("{}#t={name}", address(&agent)));
        tab.sees("All jobs are healthy");
        tab.go("#/jobs/backup", "Definition");
        let shown = tab.eval(
            "[...document.querySelectorAll('main > .tools button, main > .tools a')]
                .map((one) => one.textContent).join(' ')",
        );
        assert_eq!(shown, buttons, "{name}");
        assert_eq!(tab.text().to_lowercase().contains("changes"), sees_changes, "{name}");
        tab.go("#/nodes", "leader");
        assert_eq!(tab.text().to_lowercase().contains("schedules"), name == "write", "{name}");
        let refused = tab.eval(&format!(
            "fetch('../v1/pause', {{method: 'POST', headers: {{Authorization: 'Bearer {name}'}}}})
                .then((answer) => answer.status)"
        ));
        assert_eq!(refused, if name == "write" { 200 } else { 403 }, "{name}");
    }
}

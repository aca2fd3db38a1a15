//! What people see who may not do everything.

use super::driver::Browser;
use super::{add_job, address, open, run_to_end};
use crate::common::{Agent, DEADLINE, wait_until};
use bellwether::api::{Role, token_line};
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;

/// The buttons beside the title of a view.
const TOOLS: &str = ".heading > .tools :is(button, .button):not(.plain)";
const REMEDIES: &str = "Rerun Acknowledge Silence";
const EDITS: &str = "Run Edit Duplicate Silence Disable Delete";

#[test]
fn what_a_role_may_not_do_is_not_on_the_page() {
    let Some(browser) = Browser::start() else { return };
    // The token, its role and its limits, and its buttons for a problem, a job, and the cluster.
    let rows = [
        ("read", Role::Read, "", "", "", ""),
        ("audit", Role::Audit, "", "", "", ""),
        ("run", Role::Run, "", "Rerun", "Run", ""),
        ("scoped", Role::Write, " jobs=back*", REMEDIES, EDITS, ""),
        ("write", Role::Write, "", REMEDIES, EDITS, "Pause all schedules"),
        ("admin", Role::Admin, "", REMEDIES, EDITS, "Drain Pause all schedules"),
    ];
    let lines =
        rows.map(|(name, role, limits, ..)| token_line(name, role, name).expect("a name") + limits);
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("tokens");
    fs::write(&file, lines.join("\n")).expect("room");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("it is ours");
    let agent = Agent::builder().flag("--token-file", file.to_str().expect("a path")).start();
    add_job(&agent, "backup", json!({"command": "true"}));
    add_job(&agent, "backup", json!({"command": "false"}));
    add_job(&agent, "other", json!({"command": "true"}));
    let run = run_to_end(&agent, "backup");
    let tab = open(&browser, &agent, "");
    tab.wait("document.activeElement.name === 'token'");
    for (name, role, _, for_problem, for_job, for_cluster) in rows {
        let buttons = |selector| tab.texts(selector).join(" ");
        tab.load("about:blank");
        tab.load(&format!("{}#t={name}", address(&agent)));
        tab.sees("status 1");
        assert_eq!(buttons(".actions button"), for_problem, "{name}");
        let has_audit = ["audit", "write", "admin"].contains(&name);
        assert_eq!(buttons("header nav a").contains("Audit"), has_audit, "{name}");
        tab.go("#/jobs", "backup");
        assert_eq!(buttons(TOOLS) == "New job", for_job == EDITS, "{name}");
        assert_eq!(tab.text().contains("other"), name != "scoped", "{name}");
        tab.go("#/jobs/backup", "Definition");
        assert_eq!(buttons(TOOLS), for_job, "{name}");
        tab.sees("Version ");
        assert_eq!(tab.text().contains("Undo this change"), for_job == EDITS, "{name}");
        tab.go(&run, "Exit code");
        assert_eq!(buttons(TOOLS), "", "{name}");
        assert_eq!(buttons(".broken .job-now button"), for_problem, "{name}");
        tab.go("#/nodes", "leader");
        assert_eq!(buttons("main button"), for_cluster, "{name}");
        let refusals = tab.complaints();
        assert!(!format!("{refusals:?}").contains("status of 403"), "{name}: {refusals:?}");
        let status = tab.eval(&format!(
            "fetch('../v1/unpause', {{method: 'POST', headers: {{Authorization: 'Bearer {name}'}}}})
                .then((answer) => answer.status)"
        ));
        assert_eq!(status, if for_cluster.is_empty() { 403 } else { 200 }, "{role:?}");
        tab.complaints();
    }
}

#[test]
fn the_job_of_a_file_names_that_file_and_cannot_be_edited() {
    let Some(browser) = Browser::start() else { return };
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("<b>.conf");
    fs::write(&file, "[a]\nschedule = @daily\ncommand = true\n").expect("room");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("it is ours");
    let agent = Agent::builder().flag("--jobs-dir", dir.path().to_str().expect("a path"));
    let agent = agent.flag("--node-name", "n").start();
    add_job(&agent, "other", json!({"command": "true"}));
    wait_until(DEADLINE, "the job", || (agent.get("/v1/jobs/a.n").status == 200).then_some(()));
    let tab = open(&browser, &agent, "");
    tab.go("#/jobs/a.n", &format!("{} on n", file.display()));
    assert_eq!(tab.texts(TOOLS).join(" "), "Run Silence Disable");
    tab.click("main", "file=<b>.conf");
    tab.wait("location.hash.startsWith('#/jobs?') && document.querySelector('main tbody tr')");
    assert!(tab.text().contains("a.n") && !tab.text().contains("other"), "{}", tab.text());
    tab.go("#/jobs/a.n/edit", "on n can change this job");
}

/// Lets the page see the roles of a local user who may read all jobs, and change some.
const SEVERAL_ROLES: &str = "const send = window.fetch;
    window.fetch = (url, options) => !url.endsWith('whoami') ? send(url, options) : Response.json({
        name: 'ann',
        roles: [
            {role: 'read'}, {role: 'run', jobs: ['a.*']}, {role: 'write', jobs: ['b*'], node: 'n1'},
        ],
    });";

#[test]
fn a_caller_with_several_roles_has_the_actions_of_each_in_its_scope() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let tab = browser.tab();
    tab.call("Page.addScriptToEvaluateOnNewDocument", json!({"source": SEVERAL_ROLES}));
    tab.load(&address(&agent));
    tab.sees("There are no jobs yet");
    for (job, node, buttons) in
        [("a.1", "n1", "Run"), ("ab1", "n1", ""), ("b1", "n1", EDITS), ("b2", "n2", "")]
    {
        add_job(&agent, job, json!({"command": "true", "tags": {"node": node}}));
        tab.go(&format!("#/jobs/{job}"), "Definition");
        assert_eq!(tab.texts(TOOLS).join(" "), buttons, "{job}");
    }
}

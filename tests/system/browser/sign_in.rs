//! Signing in and out with tokens, on a follower of three servers.

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::proxy::{Proxy, Session};
use super::{Cluster, TROUBLE, add_job, open};
use crate::common::{Agent, Net};
use bellwether::api::{Role, token_line};
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;

#[track_caller]
pub(super) fn sign_in(tab: &Tab<'_>, token: &str) {
    tab.wait("document.querySelector('[name=token]')");
    tab.eval("document.querySelector('[name=token]').value = ''");
    tab.focus("[name=token]");
    tab.write(token);
    tab.press("Enter");
}

#[track_caller]
pub(super) fn sign_out(tab: &Tab<'_>) {
    tab.events("Page.loadEventFired");
    tab.click("header", "Sign out");
    tab.wait_for_load();
    tab.sees("Enter your token");
}

#[test]
fn a_reader_changes_to_a_scoped_token_that_other_tabs_use_too() {
    let Some(browser) = Browser::start() else { return };
    let home = tempfile::tempdir().expect("a directory can be made");
    let file = home.path().join("tokens");
    let line = |name, role| token_line(name, role, name).expect("a name");
    let limits = "jobs=shop-* expires=2099-06-15T12:00:00Z";
    fs::write(
        &file,
        format!("{}\n{} {limits}\n", line("ann", Role::Read), line("ben", Role::Write)),
    )
    .expect("room");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("it is ours");
    let file = file.to_str().expect("a path");
    let servers = Net::draw().found(3, home.path(), |server| server.flag("--token-file", file));
    let cluster = Cluster { servers, home };
    let agent = cluster.follower();
    add_job(agent, "shop-dump", json!({"command": "true", "run_on": "any"}));
    add_job(agent, "payroll", json!({"command": "true", "parent_job": "shop-dump"}));

    let tab = open(&browser, agent, "#/jobs");
    tab.sees("Enter your token");
    assert!(!tab.text().contains("Bearer"));
    inspect(&tab, "sign-in");
    sign_in(&tab, "wrong");
    tab.sees("The token is not in");
    sign_in(&tab, "ann");
    tab.sees("payroll");
    assert_eq!(tab.eval("JSON.stringify(localStorage).includes('ann')"), false);
    sign_out(&tab);
    assert!(!tab.text().contains("payroll"));
    tab.click_on("document.querySelector('[name=remember]')");
    sign_in(&tab, "ben");
    tab.sees("write for shop-* · expires 15 Jun 2099");

    let other = open(&browser, agent, "#/jobs/shop-dump");
    other.click(".heading", "Run");
    other.sees("Its success also starts a job that is not yours.");
    other.confirm("Run");
    other.sees("Succeeded.");
    assert_eq!(agent.unix().get("/v1/jobs/shop-dump").json()["success_count"], 1);
    sign_out(&tab);
    other.sees("Enter your token");
}

#[test]
fn an_ended_sign_on_is_named_and_a_draft_stays_with_its_author() {
    const REFRESH: &str = "document.dispatchEvent(new Event('visibilitychange'))";
    const DRAFTS: &str = "JSON.stringify(sessionStorage).includes('hunter2')";
    let Some(browser) = Browser::start() else { return };
    let home = tempfile::tempdir().expect("a directory can be made");
    let file = home.path().join("tokens");
    let line = |name, role| token_line(name, role, name).expect("a name");
    fs::write(&file, format!("{}\n{}\n", line("ann", Role::Admin), line("ben", Role::Read)))
        .expect("room");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("it is ours");
    let agent = Agent::builder().flag("--token-file", file.to_str().expect("a path")).start();
    add_job(&agent, "backup", json!({"command": "true"}));
    let proxy = Proxy::start(&agent);
    let tab = browser.tab();
    proxy.set_session(Session::Of("ann"));
    tab.load(&format!("{}#/jobs/backup/edit", proxy.address()));
    let field = "document.querySelector('[name=command]')";
    tab.wait(field);
    let input = "dispatchEvent(new Event('input', {bubbles: true}))";
    tab.eval(&format!("{field}.value = 'echo hunter2'; {field}.{input}"));
    tab.wait(DRAFTS);
    // The check of the form may get the same message earlier.
    let has_ended = format!("{TROUBLE}.includes('Your sign-on has probably ended.')");
    for status in ["401 No", "403 No", "302 Found\r\nLocation: /oauth2/start"] {
        proxy.set_session(Session::Ended(status));
        tab.eval(REFRESH);
        tab.wait(&has_ended);
        assert!(tab.text().contains("Sign on again") && !tab.text().contains("ann · admin"));
        proxy.set_session(Session::Of("ann"));
        tab.eval(REFRESH);
        tab.sees("ann · admin");
        // The name is back before the view is.
        tab.wait(&format!("!{TROUBLE}"));
    }
    tab.reload("Your unsaved changes were restored.");

    // The next person signs on in another tab, while the form is open.
    proxy.set_session(Session::Ended("401 No"));
    tab.eval(REFRESH);
    tab.wait(&has_ended);
    tab.events("Page.loadEventFired");
    proxy.set_session(Session::Of("ben"));
    tab.wait_for_load();
    tab.sees("ben · read");
    assert_eq!(tab.eval(DRAFTS), false);
    assert_eq!(tab.eval(&format!("{field}?.value.includes('hunter2') ?? false")), false);
    assert_eq!(proxy.astray(), Vec::<String>::new());
}

#[test]
fn each_view_is_shown_after_the_first_sign_in() {
    let Some(browser) = Browser::start() else { return };
    let home = tempfile::tempdir().expect("a directory can be made");
    let file = home.path().join("tokens");
    fs::write(&file, token_line("ann", Role::Admin, "ann").expect("a name")).expect("room");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("it is ours");
    let agent = Agent::builder().flag("--token-file", file.to_str().expect("a path")).start();
    add_job(&agent, "backup", json!({"command": "true"}));
    for (view, text) in [
        ("", "No job needs attention"),
        ("#/upcoming", "bellwether upcoming"),
        ("#/jobs/backup", "Definition"),
        ("#/runs", "No matching runs"),
        ("#/nodes", "Pause all schedules"),
        ("#/audit", "backup"),
        ("#/new", "Save"),
    ] {
        let tab = open(&browser, &agent, view);
        sign_in(&tab, "ann");
        tab.wait(&format!("!{TROUBLE}"));
        tab.sees(text);
    }
}

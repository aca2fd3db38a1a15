//! What becomes of typed input: drafts, errors, and the changes that are stored.

use super::super::{TROUBLE, address};
use super::{Browser, Cluster, Tab, add_job, open, replace};
use super::{add_row, check_keys, check_looks, click, fill, find, save, tick, turn, unfold, value};
use crate::common::Agent;
use serde_json::{Value, json};

const EDIT: &str = "#/jobs/backup/edit";
const RESTORED: &str = "Your unsaved changes were restored.";
const ASKS_BEFORE_CLOSING: &str = "!dispatchEvent(new Event('beforeunload', {cancelable: true}))";

/// The page gets no real key or click, after which the browser would ask before a reload.
#[test]
fn input_is_kept_checked_and_stored_as_it_was_meant() {
    let Some(browser) = Browser::start() else { return };
    let mut cluster = Cluster::start();
    let agent = cluster.follower();
    add_job(agent, "backup", json!({"command": "true", "env": {"PASSWORD": "hunter2"}}));
    let tab = open(&browser, agent, EDIT);
    only_the_timeout_changes(&tab, agent);
    a_draft_survives_and_notices_other_changes(&tab, agent);
    a_draft_is_discarded_or_outlives_its_job(&tab, agent);
    all_errors_are_shown_at_once(&tab, agent);
    a_pipe_into_head_gets_bash_without_pipefail(&tab, agent);

    unfold(&tab, EDIT);
    turn(&tab, "As text", "file");
    fill(&tab, "file", "wrong");
    tab.sees("Line 1");
    let served_at = address(agent);
    cluster.servers.iter_mut().find(|one| address(one) == served_at).expect("a server").kill9();
    tab.eval("document.dispatchEvent(new Event('visibilitychange'))");
    tab.wait(&format!("{TROUBLE}.includes('does not respond')"));
    assert_eq!(tab.events("Runtime.exceptionThrown"), Vec::<Value>::new());
}

fn only_the_timeout_changes(tab: &Tab<'_>, agent: &Agent) {
    let file = || agent.get("/v1/jobs/backup?fields=file").json()["file"].to_string();
    let before = file();
    unfold(tab, EDIT);
    assert_eq!(tab.eval(ASKS_BEFORE_CLOSING), false);
    assert_eq!(tab.eval("document.body.outerHTML.includes('hunter2')"), false);
    tick(tab, "env.PASSWORD");
    assert_eq!(tab.eval("document.activeElement.value"), "hunter2");
    assert_eq!(tab.eval(ASKS_BEFORE_CLOSING), false);
    fill(tab, "timeout", "30");
    tab.sees("30 seconds");
    assert_eq!(save(tab, agent, "backup")["timeout"], "30s");
    assert_eq!(file().replace(r"timeout = 30s\n", ""), before);
    assert_eq!(tab.eval(ASKS_BEFORE_CLOSING), false);
}

fn a_draft_survives_and_notices_other_changes(tab: &Tab<'_>, agent: &Agent) {
    unfold(tab, EDIT);
    fill(tab, "command", "echo mine");
    tick(tab, "[href='#/new?from=backup']");
    tab.sees("This duplicate has your unsaved changes to backup.");
    fill(tab, "name", "copy");
    assert_eq!(save(tab, agent, "copy")["command"], "echo mine");
    assert_eq!(tab.eval(ASKS_BEFORE_CLOSING), false, "the draft has moved to the duplicate");
    unfold(tab, EDIT);
    assert_eq!(value(tab, "command"), "true");
    fill(tab, "command", "echo mine");
    tab.go("#/jobs", "backup");
    assert_eq!(tab.eval(ASKS_BEFORE_CLOSING), true);
    tab.sees("Not saved yet: Edit backup");
    tab.eval("history.back()");
    tab.sees(RESTORED);

    let theirs = json!({"PASSWORD": "hunter3"});
    agent.unix().patch("/v1/jobs/backup", json!({"env": theirs})).expect(201);
    tab.load(&format!("{}?again{EDIT}", address(agent)));
    tab.sees("The job was changed in the meantime");
    click(tab, "Save");
    tab.sees("Variables (PASSWORD)");
    assert!(!tab.text().contains("hunter"));
    assert_eq!(agent.get("/v1/jobs/backup").json()["command"], "true");
    check_looks(tab, "draft");
    click(tab, "Merge");
    check_keys(&save(tab, agent, "backup"), &json!({"command": "echo mine", "env": theirs}));
}

fn a_draft_is_discarded_or_outlives_its_job(tab: &Tab<'_>, agent: &Agent) {
    let edit = "#/jobs/copy/edit";
    unfold(tab, edit);
    turn(tab, "As text", "file");
    // There is no room for this draft in the storage.
    tab.eval("Storage.prototype.setItem = () => { throw new Error('full'); }");
    fill(tab, "file", "[half");
    tab.go("#/jobs", "backup");
    tab.go(edit, RESTORED);
    assert_eq!(value(tab, "file"), "[half");
    turn(tab, "Discard changes", "command");
    assert_eq!(tab.eval(ASKS_BEFORE_CLOSING), false);

    fill(tab, "owner", "ann");
    tab.go("#/jobs", "backup");
    agent.unix().request("DELETE", "/v1/jobs/copy", None).expect(200);
    tab.go(edit, "The job was deleted in the meantime");
    check_keys(&save(tab, agent, "copy"), &json!({"command": "echo mine", "owner": "ann"}));
}

/// Fields, a wrong text for each, and what the form then says there.
const WRONG: [(&str, &str, &str); 8] = [
    ("name", "my job", "Cannot contain spaces; letters"),
    ("schedule", "61 * * * *", "61 is out of range 0-59."),
    ("command", "", "Is missing"),
    ("cwd", "<b>run_on 1h0m0s", "Is not an absolute path"),
    ("run_on", "parent", "needs “Parent job”"),
    ("timeout", "soon", "1ms to 365 days"),
    ("retries", "-1", "a whole number from 0 to"),
    ("output_limit", "0.5", "from 1 to 1048576 MiB."),
];

fn all_errors_are_shown_at_once(tab: &Tab<'_>, agent: &Agent) {
    tab.go("#/new", "Save");
    for (name, text, _) in WRONG {
        fill(tab, name, text);
    }
    click(tab, "Save");
    tab.sees("8 errors: Name, Schedule, Command, Working directory, Run on, Timeout, Retries");
    for (name, _, wanted) in WRONG {
        let shown = tab.texts(&format!("#field-{name} .edit-error")).concat();
        assert!(shown.contains(wanted), "{name}: {shown}");
    }
    check_looks(tab, "errors");
    tick(tab, "[class=edit-actions] a");
    tab.wait(&format!("!{}", find("schedule")));

    // A job with a wrong parent lacks neither a schedule nor a parent for its nodes.
    unfold(tab, "#/new");
    let child =
        [("name", "backup"), ("command", "a | b"), ("parent_job", "x"), ("run_on", "parent")];
    for (name, text) in child {
        fill(tab, name, text);
    }
    click(tab, "Save");
    tab.sees("2 errors: Name, Parent job");
    assert_eq!(agent.get("/v1/jobs").json().as_array().map(Vec::len), Some(2));
    fill(tab, "name", "child");
    fill(tab, "parent_job", "backup");
    tick(tab, "shell");
    tab.sees("tick “Run in a shell”");
    tick(tab, "shell");
    tab.eval("document.dispatchEvent(new Event('visibilitychange'))");
    click(tab, "Add mail");
    assert_eq!(tab.texts("label:has([value=late])"), ["Late"]);
    assert_eq!(save(tab, agent, "child")["parent_job"], "backup");
}

fn a_pipe_into_head_gets_bash_without_pipefail(tab: &Tab<'_>, agent: &Agent) {
    unfold(tab, "#/new");
    for (name, text) in [("name", "first"), ("schedule", "@yearly"), ("command", "ls | head")] {
        fill(tab, name, text);
    }
    assert_eq!(save(tab, agent, "first")["shell"], "/bin/bash");
}

#[test]
fn what_the_form_shows_is_saved() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for number in 0..200 {
        add_job(&agent, &format!("a{number}"), json!({"command": "true"}));
    }
    let params = json!({"DAY": {"default": "today", "pattern": "[a-z]+"}});
    add_job(&agent, "backup", json!({"command": "true", "params": params}));
    let request = json!({"url": "http://127.0.0.1/"});
    add_job(&agent, "ping", json!({"executor": "http", "executor_config": request}));
    let tab = open(&browser, &agent, EDIT);
    unfold(&tab, EDIT);
    fill(&tab, "parent_job", "pin");
    tab.wait(&find("#field-parent_job option[value=ping]"));
    fill(&tab, "parent_job", "");
    fill(&tab, "params.DAY.default", "never");
    tick(&tab, "#field-params [type=checkbox]");
    assert_eq!(value(&tab, "params.DAY.default"), "");
    assert_eq!(tab.eval(&format!("{}.disabled", find("params.DAY.default"))), true);
    for (name, text) in [("timeout", "1 h"), ("expect", "30min"), ("timezone", "europe/berlin ")] {
        fill(&tab, name, text);
    }
    click(&tab, "Add variable");
    tab.write("A");
    tab.press("Tab");
    tab.write("1");
    tab.press("Enter");
    tab.wait("location.hash === '#/jobs/backup' && !document.querySelector('.edit')");
    let wanted = json!({
        "env": {"A": "1"}, "params": {"DAY": {"pattern": "[a-z]+"}}, "timeout": "1h0m0s",
        "expect": "30m0s", "timezone": "Europe/Berlin",
    });
    check_keys(&agent.get("/v1/jobs/backup").json(), &wanted);

    unfold(&tab, "#/jobs/ping/edit");
    add_row(&tab, "Add header", &["Authorization: Bearer x"]);
    click(&tab, "Save");
    tab.sees("The name of a header cannot contain a colon");
    tick(&tab, "[aria-label='Remove header 1']");
    add_row(&tab, "Add header", &["Authorization:", "Bearer x"]);
    let headers = &save(&tab, &agent, "ping")["executor_config"]["headers"];
    assert_eq!(headers, r#"["Authorization: Bearer x"]"#);
}

#[test]
fn the_text_has_a_preview_and_keeps_its_line_ends() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let params = json!({"DAY": {"default": "today", "pattern": "[a-z]+"}});
    add_job(&agent, "backup", json!({"command": "true", "params": params}));
    let tab = open(&browser, &agent, EDIT);
    unfold(&tab, EDIT);
    turn(&tab, "As text", "file");
    replace(&tab, "file", "@manually", "30 4 * * *\nmetadata.set = nightly");
    replace(&tab, "file", "params.DAY.pattern = [a-z]+\n", "");
    tab.sees("The job is in the set nightly");
    assert_eq!(tab.texts(".edit-times b"), ["04:30"; 5]);
    check_looks(&tab, "text");
    assert_eq!(save(&tab, &agent, "backup")["params"], json!({"DAY": {"default": "today"}}));

    for (stored, old, new, wanted) in [
        ("one\r\ntwo\r\nsix", "two", "2\n3", "one\r\n2\r\n3\r\nsix"),
        ("one\r\ntwo\r\nsix", "one\n", "", "two\r\nsix"),
        ("one\r\ntwo\r\nsix", "\nsix", "", "one\r\ntwo"),
        ("one\rtwo\nsix\r\n", "two", "2", "one\r2\nsix\r\n"),
    ] {
        for field in ["payload", "file"] {
            agent.patch("/v1/jobs/backup", json!({"payload": stored})).expect(201);
            unfold(&tab, EDIT);
            if field == "file" {
                turn(&tab, "As text", "file");
            }
            replace(&tab, field, old, new);
            assert_eq!(save(&tab, &agent, "backup")["payload"], wanted, "{field}");
        }
    }
}

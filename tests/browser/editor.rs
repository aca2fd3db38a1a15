//! The editor of a job, as a form and as text.

use crate::common::Agent;
use crate::driver::{Browser, Tab};
use crate::{add_job, open};
use serde_json::{Value, json};

/// Puts `text` into the field `name`, as if it was pasted.
#[track_caller]
fn fill(tab: &Tab<'_>, name: &str, text: &str) {
    tab.wait(&format!("document.querySelector('[name={name}]')"));
    let field = format!("document.querySelector('[name={name}]')");
    tab.eval(&format!("{field}.value = {}", json!(text)));
    tab.eval(&format!("{field}.dispatchEvent(new Event('input', {{bubbles: true}}))"));
}

fn value(tab: &Tab<'_>, name: &str) -> Value {
    tab.eval(&format!("document.querySelector('[name={name}]')?.value"))
}

/// Clicks the button, and waits until the page shows the field `name`.
#[track_caller]
fn turn(tab: &Tab<'_>, button: &str, name: &str) {
    click(tab, button);
    tab.wait(&format!("document.querySelector('[name={name}]')"));
}

fn click(tab: &Tab<'_>, button: &str) {
    let buttons = "[...document.querySelectorAll('form.edit button')]";
    tab.eval(&format!("{buttons}.find((one) => one.textContent === {}).click()", json!(button)));
}

#[test]
fn a_job_is_edited_as_a_form_and_as_text() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::builder().flag("--timezone", "UTC").start();
    let tags = json!({"a.b": "c", "x": "y"});
    add_job(&agent, "backup", json!({"command": "one\ntwo", "shell": true, "tags": tags}));
    let tab = open(&browser, &agent, "#/jobs/backup/edit");
    fill(&tab, "owner", "ann");
    // What the agent refuses stays in the form.
    fill(&tab, "schedule", "99 * * * *");
    click(&tab, "As text");
    tab.sees("99 is out of range");
    tab.wait("document.activeElement.name === 'schedule'");
    assert_eq!(value(&tab, "schedule"), "99 * * * *");
    assert_eq!(value(&tab, "owner"), "ann");
    fill(&tab, "schedule", "@daily");
    turn(&tab, "As text", "file");
    let file = "[backup]\nschedule = @daily\nzone = UTC\ncommand <<END\none\ntwo\nEND\n\
                shell = true\nowner = ann\ntags.a.b = c\ntags.x = y\n";
    assert_eq!(value(&tab, "file"), file);
    // So it does in the text.
    let wrong = file.replace("@daily", "0 25 * * *");
    fill(&tab, "file", &wrong);
    click(&tab, "As a form");
    tab.sees("Line 2: schedule: hour field: 25 is out of range");
    assert_eq!(value(&tab, "file"), *wrong);
    fill(&tab, "file", &file.replace("two", "  three").replace("tags.x = y\n", ""));
    turn(&tab, "As a form", "tags");
    let shown = ["command", "tags", "owner", "schedule"].map(|name| value(&tab, name));
    assert_eq!(shown, ["one\n  three", "a.b=c", "ann", "@daily"]);
    click(&tab, "Save");
    tab.wait("location.hash === '#/jobs/backup'");
    let job = agent.get("/v1/jobs/backup").json();
    assert_eq!((&job["tags"], &job["command"]), (&json!({"a.b": "c"}), &json!("one\n  three")));
}

#[test]
fn success_codes_are_edited_as_a_list_of_numbers() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "mirror", json!({"command": "true", "success_codes": [0, 24]}));
    let tab = open(&browser, &agent, "#/jobs/mirror/edit");
    tab.wait("document.querySelector('[name=success_codes]')?.value === '0, 24'");
    fill(&tab, "success_codes", "0, 23");
    click(&tab, "Save");
    tab.wait("location.hash === '#/jobs/mirror'");
    assert_eq!(agent.get("/v1/jobs/mirror").json()["success_codes"], json!([0, 23]));
}

#[test]
fn a_new_job_can_be_pasted_as_text() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::builder().flag("--timezone", "UTC").start();
    let tab = open(&browser, &agent, "#/new");
    tab.wait("document.querySelector('[name=command]')");
    turn(&tab, "As text", "file");
    turn(&tab, "As a form", "command");
    assert_eq!(value(&tab, "shell"), "true");
    turn(&tab, "As text", "file");
    let file = "[backup]\nschedule = @manually\nzone = UTC\ncommand = true\nenv.A = b=c\n";
    fill(&tab, "file", &format!("# from a colleague\n{file}"));
    click(&tab, "Save");
    tab.wait("location.hash === '#/jobs/backup'");
    tab.wait(&format!("document.querySelector('main pre')?.textContent === {}", json!(file)));
    // The second of two changes by text sees the first.
    tab.go("#/jobs/backup/edit", "schedule");
    turn(&tab, "As text", "file");
    fill(&tab, "file", &file.replace("b=c", "d"));
    agent.unix().request("PATCH", "/v1/jobs/backup", Some(r#"{"owner":"ann"}"#)).expect(201);
    click(&tab, "Save");
    tab.sees("This job was changed concurrently");
    tab.eval("document.querySelector('section button').click()");
    tab.wait("!document.body.innerText.includes('changed concurrently')");
    click(&tab, "Save");
    tab.wait("location.hash === '#/jobs/backup'");
    let job = agent.get("/v1/jobs/backup").json();
    assert_eq!((&job["env"], &job["owner"]), (&json!({"A": "d"}), &json!("ann")));
    // The page of a job needs no description of the API.
    let tab = open(&browser, &agent, "#/jobs/backup");
    tab.sees("env.A = d");
    let requests = tab.events("Network.requestWillBeSent");
    let is_for = |part: &str| requests.iter().any(|one| one.to_string().contains(part));
    assert_eq!((is_for(",file"), is_for("openapi")), (true, false));
}

/// Other parts of the page show signs in place of them.
#[test]
fn what_is_edited_keeps_its_control_characters() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let command = "printf '\u{1b}[1m\u{202e}'\n\ttrue";
    add_job(&agent, "backup", json!({"command": command, "shell": true}));
    let tab = open(&browser, &agent, "#/jobs/backup/edit");
    fill(&tab, "command", &format!("{command} "));
    turn(&tab, "As text", "file");
    turn(&tab, "As a form", "command");
    assert_eq!(value(&tab, "command"), format!("{command} "));
    click(&tab, "Save");
    tab.wait("location.hash === '#/jobs/backup'");
    assert_eq!(agent.get("/v1/jobs/backup").json()["command"], format!("{command} "));
}

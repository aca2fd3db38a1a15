//! Two people change the same job.

use super::super::access::inspect;
use super::{Browser, Tab, add_job, open};
use super::{add_row, check_keys, click, fill, replace, save, tick, turn, unfold, value};
use crate::common::Agent;
use serde_json::json;

const EDIT: &str = "#/jobs/job/edit";

#[track_caller]
fn meet_conflict(tab: &Tab<'_>) {
    click(tab, "Save");
    tab.sees("This job was changed concurrently");
}

#[track_caller]
fn merge(tab: &Tab<'_>) {
    click(tab, "Merge");
    tab.wait("!document.querySelector('.edit-conflict')");
}

#[test]
fn headers_and_recipients_are_merged_one_by_one_and_either_side_wins_a_conflict() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let request = json!({
        "url": "http://127.0.0.1/", "method": "POST", "body": "one\ntwo\nsix",
        "headers": r#"["Authorization: old","Accept:a","X-Gone: 1"]"#,
    });
    let notify = json!([{"mail": "ops@example.org"}, {"mail": "gone@example.org"}]);
    add_job(
        &agent,
        "job",
        json!({"executor": "http", "executor_config": request, "notify": notify}),
    );
    let [ann, ben] = ["ann", "ben"].map(|name| {
        let tab = open(&browser, &agent, EDIT);
        unfold(&tab, EDIT);
        fill(&tab, "owner", name);
        fill(&tab, "note", name);
        fill(&tab, "retries", "2");
        replace(&tab, "executor_config.body", "two", name);
        add_row(&tab, "Add mail", &[&format!("{name}@example.org")]);
        tab
    });
    tick(&ann, "executor_config.headers.Authorization");
    fill(&ann, "executor_config.headers.Authorization", "new");
    tick(&ann, "[aria-label='Remove recipient 2']");
    let first = save(&ann, &agent, "job");

    add_row(&ben, "Add header", &["X-Env", "test"]);
    tick(&ben, "[aria-label='Remove header 3']");
    fill(&ben, "notify[0].after", "3");
    meet_conflict(&ben);
    assert_eq!(agent.get("/v1/jobs/job").json()["version"], first["version"]);
    let conflicts = ["Owner conflict", "Body conflict", "Note conflict"];
    assert_eq!(ben.texts(".edit-conflict th:has(b)"), conflicts);
    click(&ben, "Merge");
    ben.sees("Choose a side");
    tick(&ben, "[name='keep owner'][value=theirs]");
    tick(&ben, "[name='keep note'][value=mine]");
    tick(&ben, "[name='keep executor_config.body'][value=theirs]");
    ben.eval("scrollTo(0, 0)");
    inspect(&ben, "merge");
    merge(&ben);
    let job = save(&ben, &agent, "job");
    let notify = json!([
        {"mail": "ops@example.org", "after": 3},
        {"mail": "ann@example.org"},
        {"mail": "ben@example.org"},
    ]);
    check_keys(&job, &json!({"owner": "ann", "note": "ben", "retries": 2, "notify": notify}));
    let headers = r#"["Authorization: new","Accept:a","X-Env: test"]"#;
    check_keys(&job["executor_config"], &json!({"headers": headers, "body": "one\nann\nsix"}));
}

#[test]
fn the_text_has_the_same_base_as_the_form() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let change = |keys| agent.patch("/v1/jobs/job", keys).expect(201);
    add_job(&agent, "job", json!({"command": "echo v1", "keep": 5}));
    let tab = open(&browser, &agent, EDIT);
    fill(&tab, "owner", "ann");
    change(json!({"disabled": true, "command": "echo v2"}));
    turn(&tab, "As text", "file");
    replace(&tab, "file", "keep = 5", "keep = 7");
    change(json!({"disabled": false, "command": "echo v3"}));
    meet_conflict(&tab);
    merge(&tab);
    let wanted = json!({"keep": 7, "owner": "ann", "disabled": false, "command": "echo v3"});
    check_keys(&save(&tab, &agent, "job"), &wanted);

    // A conflict is decided before there is a text.
    unfold(&tab, EDIT);
    fill(&tab, "keep", "8");
    change(json!({"keep": 9}));
    click(&tab, "As text");
    tick(&tab, "[name='keep keep'][value=theirs]");
    merge(&tab);
    assert_eq!(value(&tab, "keep"), "9");

    turn(&tab, "As text", "file");
    replace(&tab, "file", "ann", "ben");
    agent.unix().request("DELETE", "/v1/jobs/job", None).expect(200);
    click(&tab, "Save");
    tab.sees("The job was deleted in the meantime. Save restores it");
    agent.get("/v1/jobs/job").expect(404);
    let wanted = json!({"keep": 9, "owner": "ben", "command": "echo v3"});
    check_keys(&save(&tab, &agent, "job"), &wanted);
}

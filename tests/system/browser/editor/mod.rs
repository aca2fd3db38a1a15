//! The editor of a job, as a form and as text.

mod concurrent;
mod input;
mod random;
mod saving;
mod versions;

use super::driver::{Browser, Tab};
use super::{Cluster, add_job, open, restore_job};
use crate::common::Agent;
use serde_json::{Value, json};

const OPEN_GROUPS: &str = "document.querySelectorAll('.edit details').forEach((one) => {
    one.open = true;
})";

/// An expression for the element that matches `selector`, or else has it as its name.
fn find(selector: &str) -> String {
    let is_name = !selector.starts_with(['#', '[']);
    let selector = if is_name { format!("[name='{selector}']") } else { selector.to_owned() };
    format!("document.querySelector({})", json!(selector))
}

/// Puts `text` into a field, as if it was pasted or chosen.
#[track_caller]
fn fill(tab: &Tab<'_>, name: &str, text: &str) {
    let field = find(name);
    tab.wait(&field);
    let event = "new Event('input', {bubbles: true})";
    tab.eval(&format!("{field}.value = {}; {field}.dispatchEvent({event})", json!(text)));
}

/// Replaces the last `old` in a field.
#[track_caller]
fn replace(tab: &Tab<'_>, name: &str, old: &str, new: &str) {
    let text = value(tab, name);
    let parts = text.as_str().and_then(|text| text.rsplit_once(old));
    let (before, after) = parts.unwrap_or_else(|| panic!("{old:?} is not in {text}"));
    fill(tab, name, &format!("{before}{new}{after}"));
}

/// Clicks a checkbox, a radio button or a button without a text.
#[track_caller]
fn tick(tab: &Tab<'_>, name: &str) {
    tab.wait(&find(name));
    tab.eval(&format!("{}.click()", find(name)));
}

/// The value of a field, or whether it is checked.
fn value(tab: &Tab<'_>, name: &str) -> Value {
    tab.eval(&format!(
        "((one) => one.type === 'checkbox' ? one.checked : one.value)({})",
        find(name)
    ))
}

/// Clicks the button, and waits until the page shows the field `name`.
#[track_caller]
fn turn(tab: &Tab<'_>, button: &str, name: &str) {
    click(tab, button);
    tab.wait(&find(name));
}

#[track_caller]
fn click(tab: &Tab<'_>, button: &str) {
    let buttons = "[...document.querySelectorAll('main button')]";
    tab.eval(&format!("{buttons}.find((one) => one.textContent === {}).click()", json!(button)));
}

/// Adds a row with the button, and types each text into the next of its controls.
#[track_caller]
fn add_row(tab: &Tab<'_>, button: &str, texts: &[&str]) {
    click(tab, button);
    for text in texts {
        tab.write(text);
        tab.press("Tab");
    }
}

/// Saves the form, and returns the job `name`.
#[track_caller]
fn save(tab: &Tab<'_>, agent: &Agent, name: &str) -> Value {
    click(tab, "Save");
    tab.wait(&format!("location.hash === '#/jobs/{name}' && !document.querySelector('.edit')"));
    agent.get(&format!("/v1/jobs/{name}")).json()
}

/// Goes to the form at `view`, and opens all its groups.
#[track_caller]
fn unfold(tab: &Tab<'_>, view: &str) {
    tab.eval(&format!("location.hash = {}", json!(view)));
    tab.wait(&find("schedule"));
    tab.eval(OPEN_GROUPS);
}

/// Checks that `job` has all the values of `wanted`.
#[track_caller]
fn check_keys(job: &Value, wanted: &Value) {
    for (key, value) in wanted.as_object().expect("an object") {
        assert_eq!(&job[key], value, "{key}");
    }
}

/// The keys whose values differ between two jobs, except those that the agent sets.
fn differing(one: &Value, other: &Value) -> Vec<String> {
    let is_own =
        |key: &str| ["id", "version", "created_at", "updated_at", "warnings"].contains(&key);
    let keys = one.as_object().expect("a job").keys();
    keys.filter(|key| !is_own(key) && one[key] != other[key]).cloned().collect()
}

#[test]
fn a_job_is_created_by_keyboard_alone_on_a_follower_without_scrolling() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let follower = cluster.follower();
    let tab = open(&browser, follower, "#/new");
    tab.wait("document.activeElement.name === 'name'");
    tab.write("report");
    tab.press("Tab");
    tab.write("30 4 * * *");
    let daily = follower.get("/v1/schedule/next?schedule=@daily&explain").json();
    let zone = daily["text"].as_str().and_then(|text| text.rsplit(' ').next()).expect("a zone");
    tab.sees(&format!("The schedule is in the time zone {zone}."));
    tab.focus("[name=command]");
    tab.write("echo $A | wc");
    for width in [360, 1280] {
        tab.resize(width, false);
        let bottom = tab
            .eval("scrollY + document.querySelector('.edit .main').getBoundingClientRect().bottom");
        assert!(bottom.as_f64() < Some(640.0), "Save ends at {bottom} in {width} px");
    }
    tab.focus(".edit summary");
    tab.press("Enter");
    tab.press("Tab");
    tab.write("Asia/Tokyo");
    tab.sees("at 04:30 every day, Asia/Tokyo");
    tab.sees("The schedule is in the time zone Asia/Tokyo");
    assert_eq!(tab.texts(".edit-times b"), ["04:30"; 5]);
    tab.focus(".edit details:nth-child(2) summary");
    tab.press("Enter");
    tab.focus("#field-env .edit-add button");
    tab.press("Enter");
    tab.write("A");
    tab.press("Tab");
    tab.write("1");
    tab.focus(".edit .main");
    tab.press("Enter");
    tab.wait("location.hash === '#/jobs/report'");
    let wanted = json!({
        "schedule": "30 4 * * *", "timezone": "Asia/Tokyo", "command": "echo $A | wc",
        "shell": "bash", "run_on": "any", "env": {"A": "1"},
    });
    check_keys(&follower.get("/v1/jobs/report").json(), &wanted);
    // The agent refuses half a schedule if the typing is slow, and the browser logs that.
    let mut complaints = tab.complaints();
    complaints.retain(|complaint| !complaint.to_string().contains("status of 400"));
    assert_eq!(complaints, Vec::<Value>::new());
}

/// Fields, what is entered in each, and the JSON that the job then has under the same path.
const TYPED: &[(&str, &str, &str)] = &[
    ("schedule", "0 3 * * *", r#""0 3 * * *""#),
    ("command", "one\ntwo", r#""one\ntwo""#),
    ("timezone", "Europe/Paris", r#""Europe/Paris""#),
    ("parent_job", "first", r#""first""#),
    ("parent_on", "always", r#""always""#),
    // The clocks of Paris go forward at 01:00 UTC on this day.
    ("starts_at", "2100-03-28T01:30", r#""2100-03-28T00:30:00Z""#),
    ("expires_at", "2100-03-28T03:30", r#""2100-03-28T01:30:00Z""#),
    ("disabled_reason", "moving", r#""moving""#),
    ("disabled_until", "2100-07-01T12:00", r#""2100-07-01T10:00:00Z""#),
    ("run_as_user", "nobody", r#""nobody""#),
    ("run_as_uid", "65534", "65534"),
    ("cwd", "/srv", r#""/srv""#),
    ("payload", "in\n", r#""in\n""#),
    ("concurrency", "queue", r#""queue""#),
    ("queue_max", "3", "3"),
    ("lock", "database", r#""database""#),
    ("lock_scope", "node", r#""node""#),
    ("lock_slots", "2", "2"),
    ("lock_timeout", "40s", r#""40s""#),
    ("timeout", "1h30m", r#""1h30m""#),
    ("kill_grace", "20s", r#""20s""#),
    ("retries", "2", "2"),
    ("retry_backoff", "5s", r#""5s""#),
    ("success_codes", "0, 24", "[0, 24]"),
    ("start_deadline", "30s", r#""30s""#),
    ("catchup", "all", r#""all""#),
    ("catchup_window", "45s", r#""45s""#),
    ("catchup_max", "7", "7"),
    ("expect", "26h0m1s", r#""26h0m1s""#),
    ("warn_after", "50s", r#""50s""#),
    ("limits.total_memory", "512MiB", r#""512MiB""#),
    ("limits.memory", "64MiB", r#""64MiB""#),
    ("limits.cpu_percent", "50", "50"),
    ("limits.cpu_seconds", "60", "60"),
    ("limits.tasks", "70", "70"),
    ("limits.processes", "80", "80"),
    ("limits.open_files", "90", "90"),
    ("limits.nice", "0", "0"),
    ("keep", "2", "2"),
    ("output_limit", "1.5", "1572864"),
    ("processors.files.log_dir", "/var/log/all", r#""/var/log/all""#),
    ("displayname", "All", r#""All""#),
    ("owner", "Ann", r#""Ann""#),
    ("owner_email", "ann@example.org", r#""ann@example.org""#),
    ("note", "a\nb", r#""a\nb""#),
];
const TICKED: [&str; 6] = [
    "ephemeral",
    "disabled",
    "idempotent",
    "kill_leftovers",
    "processors.syslog",
    "processors.files",
];

#[test]
fn every_control_stores_its_value_shows_it_again_and_is_duplicated() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "first", json!({"command": "true"}));
    let tab = open(&browser, &agent, "#/new");
    unfold(&tab, "#/new");
    tab.eval("document.querySelector('.edit summary').click()");
    tab.wait("document.querySelector('#field-parent_job option[value=first]')");
    tab.wait(&find("#field-timezone [value='Europe/Paris']"));
    TICKED.iter().for_each(|name| tick(&tab, name));
    TYPED.iter().for_each(|(name, text, _)| fill(&tab, name, text));
    let others = [("shell_path", "/bin/bash"), ("run_on", "some"), ("node_count", "3")];
    others.iter().for_each(|(name, text)| fill(&tab, name, text));
    fill(&tab, "name", "all");
    add_row(&tab, "Add variable", &["A", "b=c, d"]);
    add_row(&tab, "Add variable", &[]);
    add_row(&tab, "Add tag", &["role", "web"]);
    add_row(&tab, "Add label", &["team", "shop"]);
    add_row(&tab, "Add secret", &["cert"]);
    add_row(&tab, "Add secret", &["pw", "V", "PASSWORD"]);
    add_row(&tab, "Add mail", &["ops@example.org"]);
    add_row(&tab, "Add program", &["true"]);
    tick(&tab, "#field-notify [value=late]");
    fill(&tab, "notify[1].after", "2");
    fill(&tab, "notify[1].remind", "90s");
    let job = save(&tab, &agent, "all");
    for (name, _, json) in TYPED {
        let stored = name.split('.').fold(&job, |value, key| &value[key]);
        assert_eq!(*stored, serde_json::from_str::<Value>(json).expect("JSON"), "{name}");
    }
    let mail = json!({"mail": "ops@example.org", "on": ["failure", "recovery", "missed", "long"]});
    let wanted = json!({
        "ephemeral": true, "disabled": true, "idempotent": true, "shell": "/bin/bash", "run_on": 3,
        "kill_leftovers": true,
        "env": {"A": "b=c, d"}, "tags": {"role": "web"}, "metadata": {"team": "shop"},
        "secrets": {"cert": "file", "pw": "env:PASSWORD"},
        "notify": [mail, {"command": "true", "after": 2, "remind": "1m30s"}],
        "processors": {"syslog": {}, "files": {"log_dir": "/var/log/all"}},
    });
    check_keys(&job, &wanted);

    unfold(&tab, "#/new?from=all");
    assert_eq!(value(&tab, "name"), "");
    check_looks(&tab, "form");
    tick(&tab, "env.A");
    let typed = TYPED.iter().map(|&(name, text, _)| (name, text));
    let parts = [("env.A", "b=c, d"), ("secrets.pw", "PASSWORD"), ("notify[1].after", "2")];
    for (name, text) in typed.chain(others).chain(parts) {
        assert_eq!(value(&tab, name), text, "{name}");
    }
    TICKED.iter().for_each(|name| assert_eq!(value(&tab, name), true, "{name}"));
    fill(&tab, "name", "all");
    click(&tab, "Save");
    tab.sees("A job of this name already exists");
    fill(&tab, "name", "copy");
    fill(&tab, "command", "other");
    let copy = save(&tab, &agent, "copy");
    assert_eq!(differing(&job, &copy), ["command", "executor_config", "name"]);
}

#[test]
fn the_agent_chooses_the_nodes_of_a_child_or_a_roll_unless_the_user_does() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::builder().flag("--default-run-on", "any").start();
    add_job(&agent, "one", json!({"command": "true", "run_on": "any"}));
    add_job(&agent, "each", json!({"command": "true", "run_on": "all"}));
    let tab = open(&browser, &agent, "#/new");
    // The fields, what "Run on" then shows, the user's choice, and a fact on the page of the job.
    for (name, is_new, fields, shown, chosen, fact) in [
        ("plain", true, &[][..], "any", "", "one node"),
        ("all", true, &[], "any", "all", "every node"),
        ("roll", true, &[("rolling", "2")], "all", "", "2 nodes at a time"),
        ("child", true, &[("parent_job", "one")], "parent", "", "those of the parent"),
        ("child", false, &[("parent_on", "failure")], "parent", "", "after a failure of one"),
        ("child", false, &[("parent_job", "each")], "", "parent", "after a failure of each"),
        ("once", true, &[("parent_job", "each")], "", "any", "after each"),
    ] {
        unfold(&tab, &if is_new { "#/new".into() } else { format!("#/jobs/{name}/edit") });
        let essentials = [("name", name), ("schedule", "@manually"), ("command", "true")];
        let essentials = if is_new { &essentials[..] } else { &[] };
        for (field, text) in essentials.iter().chain(fields) {
            fill(&tab, field, text);
        }
        if shown.is_empty() {
            click(&tab, "Save");
            tab.sees("“The nodes of the parent job” for each host, or “One node” for once");
        }
        tab.wait(&format!("{}.value === '{shown}'", find("run_on")));
        if !chosen.is_empty() {
            fill(&tab, "run_on", chosen);
        }
        let wanted = if chosen.is_empty() { shown } else { chosen };
        assert_eq!(save(&tab, &agent, name)["run_on"], wanted, "{name}");
        assert!(tab.texts(".facts").concat().contains(fact), "{}", tab.text());
    }
}

#[test]
fn parameters_are_declared_in_the_form_and_asked_for_before_a_run() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let command = "echo \"got $BELLWETHER_PARAM_DAY\"; exit 75";
    add_job(&agent, "report", json!({"command": command, "shell": true, "schedule": "@yearly"}));
    let tab = open(&browser, &agent, "#/jobs/report/edit");
    unfold(&tab, "#/jobs/report/edit");
    add_row(&tab, "Add parameter", &["DAY", "today", "[a-z<>]+"]);
    fill(&tab, "spread", "30m");
    fill(&tab, "skip_codes", "75");
    check_looks(&tab, "parameters");
    let params = json!({"DAY": {"default": "today", "pattern": "[a-z<>]+"}});
    assert_eq!(save(&tab, &agent, "report")["params"], params);

    tab.sees("DAY=today");
    tab.sees("its own offset below 30m");
    tab.sees("exit code 75");
    tab.click("main", "Run");
    let enter = |text: &str| {
        tab.wait("document.querySelector('dialog[open]')");
        tab.eval(&format!("document.querySelector('dialog [name=DAY]').value = '{text}'"));
        tab.click("dialog", "Run");
    };
    enter("1");
    tab.sees("does not match the pattern");
    enter("<b>");
    tab.sees("got <b>");
    tab.sees("DAY=<b>");
    tab.sees("which is among its skip_codes");

    unfold(&tab, "#/jobs/report/edit");
    fill(&tab, "params.DAY.pattern", "");
    assert_eq!(save(&tab, &agent, "report")["params"], json!({"DAY": {"default": "today"}}));
}

/// Checks the page, narrow and dark, and wide and light. Leaves pictures of it.
#[track_caller]
pub(super) fn check_looks(tab: &Tab<'_>, name: &str) {
    const VIOLATIONS: &str = "window.axe?.run({
        preload: false, resultTypes: ['violations'], rules: {'target-size': {enabled: true}},
    }).then(({violations}) => violations.map(({id, nodes}) => `${id}: ${nodes[0].html}`)) ?? []";
    // The test in `access` complains if axe-core is not installed.
    if let Ok(axe) = std::fs::read_to_string(concat!(env!("CARGO_TARGET_TMPDIR"), "/axe.min.js")) {
        tab.eval(&axe);
    }
    // Otherwise the result depends on which field the footer happens to cover.
    tab.eval("document.querySelector('footer').style.position = 'static'");
    for (width, is_dark) in [(360, true), (1280, false)] {
        tab.resize(width, is_dark);
        tab.eval("scrollTo(0, 0)");
        tab.shoot(&format!("{name}-{width}"));
        assert_eq!(tab.eval(VIOLATIONS), json!([]), "{width}");
        let page = "document.documentElement";
        assert_eq!(tab.eval(&format!("{page}.scrollWidth <= {page}.clientWidth")), true, "{width}");
    }
}

#[test]
fn what_the_user_does_not_touch_stays_as_it_is() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    // No control can show these exactly.
    let keys = json!({
        "executor_config": {"command": "one\r\ntwo", "timeout": "60s", "unknown": "kept"},
        "env": {"GONE": "x", "LINES": "a\r\nb", "OLD": ""}, "owner": "ann\nben",
        "starts_at": "2100-01-01T00:00:01.5+02:00", "output_limit": 1_048_577,
        "processors": {"fluent": {"port": "1"}}, "limits": {"nice": 1, "tasks": 9},
        "notify": [{"mail": "ann@example.org", "command": "true", "on": ["start"]}],
    });
    restore_job(&agent, "odd", keys);
    let before = agent.get("/v1/jobs/odd").json();
    let tab = open(&browser, &agent, "#/jobs/odd/edit");
    fill(&tab, "note", "for a moment");
    fill(&tab, "note", "");
    tick(&tab, "[value=http]");
    fill(&tab, "executor_config.url", "http://127.0.0.1/");
    tick(&tab, "[value=shell]");
    assert_eq!(save(&tab, &agent, "odd")["version"], before["version"]);

    unfold(&tab, "#/jobs/odd/edit");
    tick(&tab, "[aria-label='Remove variable 1']");
    let last_name = "#field-env .edit-item:last-child input";
    fill(&tab, last_name, "LINES");
    click(&tab, "Save");
    tab.sees("Two rows have the name LINES");
    fill(&tab, last_name, "NEW");
    fill(&tab, "limits.tasks", "");
    tick(&tab, "processors.log");
    fill(&tab, "notify[0].after", "3");
    // Half a date must not pass for none.
    tab.eval(&format!("{}.focus()", find("expires_at")));
    tab.write("01");
    click(&tab, "Save");
    tab.sees("This value is incomplete");
    fill(&tab, "expires_at", "");
    let after = save(&tab, &agent, "odd");
    assert_eq!(differing(&before, &after), ["env", "limits", "notify", "processors"]);
    let wanted = json!({
        "env": {"LINES": "a\r\nb", "NEW": ""}, "limits": {"nice": 1},
        "processors": {"fluent": {"port": "1"}, "log": {}},
        "notify": [{"mail": "ann@example.org", "command": "true", "on": ["start"], "after": 3}],
    });
    check_keys(&after, &wanted);

    unfold(&tab, "#/jobs/odd/edit");
    tick(&tab, "[aria-label='Remove recipient 1']");
    tick(&tab, "notify_nobody");
    assert_eq!(save(&tab, &agent, "odd")["notify"], json!([{"on": []}]));
}

#[test]
fn an_http_job_has_fields_of_its_own() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let tab = open(&browser, &agent, "#/new");
    for (name, text) in [("name", "ping"), ("schedule", "@manually"), ("command", "dropped")] {
        fill(&tab, name, text);
    }
    tick(&tab, "[value=http]");
    let mut config = json!({
        "method": "PUT", "url": "http://127.0.0.1/", "body": "{}", "expectCode": "none",
        "expectBody": "ok$", "tlsCertificateFile": "/c", "tlsCertificateKeyFile": "/k",
        "tlsRootCAsFile": "/r",
    });
    for (key, text) in config.as_object().expect("an object") {
        fill(&tab, &format!("executor_config.{key}"), text.as_str().expect("a text"));
    }
    // The error opens the group of its field.
    click(&tab, "Save");
    tab.wait("document.activeElement.matches('[name$=expectCode][aria-invalid]')");
    fill(&tab, "executor_config.expectCode", "200,204");
    add_row(&tab, "Add header", &["Accept", "text/plain"]);
    tick(&tab, "executor_config.debug");
    tick(&tab, "executor_config.tlsNoVerifyPeer");
    let job = save(&tab, &agent, "ping");
    config["expectCode"] = "200,204".into();
    config["headers"] = r#"["Accept: text/plain"]"#.into();
    (config["debug"], config["tlsNoVerifyPeer"]) = ("true".into(), "true".into());
    let wanted =
        json!({"executor": "http", "command": "", "shell": false, "executor_config": config});
    check_keys(&job, &wanted);

    unfold(&tab, "#/jobs/ping/edit");
    assert_eq!(value(&tab, "executor_config.method"), "PUT");
    check_looks(&tab, "http");
    add_row(&tab, "Add header", &["Accept", "a:b"]);
    tick(&tab, "executor_config.debug");
    config["headers"] = r#"["Accept: text/plain","Accept: a:b"]"#.into();
    config.as_object_mut().expect("an object").remove("debug");
    assert_eq!(save(&tab, &agent, "ping")["executor_config"], config);
}

#[test]
fn hostile_text_stays_text_in_fields_errors_and_conflicts() {
    const HOSTILE: &str = "</textarea><img src=x>\u{202e}";
    const SHOWN: &str = "</textarea><img src=x>[U+202E]";
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let keys = json!({
        "command": HOSTILE, "shell": true, "owner": HOSTILE,
        "metadata": {"set": HOSTILE, "__proto__": "x"},
    });
    add_job(&agent, "job", keys);
    let tab = open(&browser, &agent, "#/jobs/job/edit");
    tab.sees(&format!("Owner: {SHOWN}"));
    tab.sees(&format!("in the set {SHOWN}"));
    assert_eq!([value(&tab, "command"), value(&tab, "owner")], [HOSTILE; 2]);
    fill(&tab, "cwd", HOSTILE);
    click(&tab, "Save");
    tab.wait("document.querySelector('#field-cwd').innerText.includes('not an absolute path')");
    fill(&tab, "cwd", "");
    fill(&tab, "metadata.__proto__", "mine");
    let theirs = json!({"metadata": {HOSTILE: HOSTILE}}).to_string();
    agent.unix().request("PATCH", "/v1/jobs/job", Some(&theirs)).expect(201);
    click(&tab, "Save");
    tab.sees(&format!("Metadata ({SHOWN})"));
    assert_eq!(tab.eval("document.querySelectorAll('main img').length"), 0);
    check_looks(&tab, "conflict");
    click(&tab, "Merge");
    let metadata = json!({"set": HOSTILE, "__proto__": "mine", HOSTILE: HOSTILE});
    assert_eq!(save(&tab, &agent, "job")["metadata"], metadata);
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
    assert_eq!(tab.eval("document.activeElement.selectionEnd"), 1, "the column is selected");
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
    turn(&tab, "As a form", "command");
    let shown = ["command", "tags.a.b", "owner", "schedule"].map(|name| value(&tab, name));
    assert_eq!(shown, ["one\n  three", "c", "ann", "@daily"]);
    click(&tab, "Save");
    tab.wait("location.hash === '#/jobs/backup'");
    let job = agent.get("/v1/jobs/backup").json();
    assert_eq!((&job["tags"], &job["command"]), (&json!({"a.b": "c"}), &json!("one\n  three")));
}

#[test]
fn a_new_job_can_be_pasted_as_text() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::builder().flag("--timezone", "UTC").start();
    let tab = open(&browser, &agent, "#/new");
    tab.wait("document.querySelector('[name=command]')");
    turn(&tab, "As text", "file");
    turn(&tab, "As a form", "command");
    assert_eq!(value(&tab, "shell"), true);
    turn(&tab, "As text", "file");
    let file = "[backup]\nschedule = @manually\nzone = UTC\ncommand = true\nenv.A = b=c\n\
                run_on = all\n";
    fill(&tab, "file", &format!("# from a colleague\n{file}"));
    click(&tab, "Save");
    tab.wait("location.hash === '#/jobs/backup'");
    assert_eq!(agent.get("/v1/jobs/backup?fields=file").json()["file"], file);
    // The second of two changes by text sees the first.
    tab.wait("!document.querySelector('.edit')");
    unfold(&tab, "#/jobs/backup/edit");
    turn(&tab, "As text", "file");
    fill(&tab, "file", &file.replace("b=c", "d"));
    agent.unix().request("PATCH", "/v1/jobs/backup", Some(r#"{"owner":"ann"}"#)).expect(201);
    click(&tab, "Save");
    tab.sees("This job was changed concurrently");
    click(&tab, "Merge");
    tab.wait("!document.body.innerText.includes('changed concurrently')");
    click(&tab, "Save");
    tab.wait("location.hash === '#/jobs/backup'");
    let job = agent.get("/v1/jobs/backup").json();
    assert_eq!((&job["env"], &job["owner"]), (&json!({"A": "d"}), &json!("ann")));
    // The page of a job needs no description of the API.
    browser.report_network();
    let tab = open(&browser, &agent, "#/jobs/backup");
    tab.sees("ann");
    let requests = tab.events("Network.requestWillBeSent");
    assert!(!requests.iter().any(|one| one.to_string().contains("openapi")));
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

#[test]
fn the_names_and_tags_of_the_nodes_are_suggested() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::builder().flag("--node-name", "db01").flag("--tag", "rack=r7").start();
    let tab = open(&browser, &agent, "#/new");
    tab.click("main", "Nodes");
    let offered = "[...document.activeElement.list.options].map((option) => option.value)";
    for (name, value) in [("node", "db01"), ("rack", "r7")] {
        click(&tab, "Add tag");
        tab.wait(&format!("{offered}.includes('{name}')"));
        tab.write(name);
        tab.press("Tab");
        assert_eq!(tab.eval(offered), json!([value]));
    }
}

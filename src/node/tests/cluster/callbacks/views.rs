//! What the person on call sees and selects among many callbacks.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use bellwether_cron::civil::parse_rfc3339;
use bellwether_http::Method;

use super::super::fleet::{Fleet, items, text};
use super::super::plan::Fault;
use super::{DUE, FOR_GOOD, add, add_many, calls, cluster, messages, schedule};
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS};

/// The receivers fail until this second.
const REPAIRED: u64 = 400;

fn answers(status: u16) -> String {
    format!("ms=10&until={REPAIRED}&status={status}")
}

/// Adds `count` callbacks with the names `PREFIX-0` and so on, which get `status` from `host`.
fn add_failing(fleet: &mut Fleet, (prefix, count): (&str, usize), host: &str, status: u16) {
    let keys = json!({"retries": if status == 503 { 35 } else { 0 }});
    for number in 0..count {
        add(fleet, &format!("{prefix}-{number}"), host, &answers(status), &keys);
    }
}

/// Adds a command that fails at this second.
fn add_backup(fleet: &mut Fleet, name: &str, second: u64) {
    let env = json!({EDITION: "1", FAILS_PERCENT: "100", LASTS_MIN_MS: "9", LASTS_MAX_MS: "9"});
    let job = json!({"name": name, "schedule": schedule(second), "command": "work", "env": env});
    fleet.post("/v1/jobs", &job);
}

/// A backup has failed, and then callbacks to `shop`: 120 with 500, and 20 with 410. 12 calls to
/// `mail` are retried after 503, and 5 more are due in an hour.
fn troubled() -> Fleet {
    let mut fleet = cluster(1, 0, 0, 1);
    add_backup(&mut fleet, "backup", 30);
    add_failing(&mut fleet, ("broken", 120), "shop", 500);
    add_failing(&mut fleet, ("gone", 20), "shop", 410);
    add_failing(&mut fleet, ("busy", 12), "mail", 503);
    add_many(&mut fleet, 5, "mail", "ms=10", &json!({"schedule": schedule(3_600)}));
    fleet.pass_until(1_000 * (DUE + 20));
    fleet
}

/// Each row of the list `key` as its state, name and cause.
fn rows(fleet: &mut Fleet, key: &str) -> Vec<String> {
    let summary = fleet.get("/v1/summary");
    let mut found = Vec::new();
    for row in summary["triage"][key].as_array().into_iter().flatten() {
        let [state, name, cause] = ["state", "name", "cause"].map(|key| text(&row[key]));
        found.push(format!("{state} {name}: {cause}"));
    }
    found
}

fn names(fleet: &mut Fleet, query: &str) -> Vec<String> {
    let jobs = fleet.get(&format!("/v1/jobs?fields=name&{query}"));
    items(&jobs).iter().map(|job| text(&job["name"]).to_owned()).collect()
}

/// The names of the jobs that the filters of `row` select.
fn names_of_row(fleet: &mut Fleet, row: &Value) -> Vec<String> {
    let mut query = "kind=callback".to_owned();
    let set = &row["callbacks"];
    for key in ["receiver", "stage", "http_status"] {
        query.extend(set[key].as_str().map(|value| format!("&{key}={value}")));
    }
    let mut selected =
        names(fleet, &format!("{query}&state={}", set["state"].as_str().unwrap_or("")));
    if let Some(state) = set["except_state"].as_str() {
        let others = names(fleet, &format!("{query}&state={state}"));
        selected.retain(|name| !others.contains(name));
    }
    selected
}

fn post_for_each(fleet: &mut Fleet, names: &[String], action: &str, body: &Value) {
    for name in names {
        fleet.post(&format!("/v1/jobs/{name}/{action}"), body);
    }
}

#[test]
fn callbacks_take_one_row_for_each_receiver_and_status_after_the_other_jobs() {
    let mut fleet = troubled();
    let backup = "failing backup: it exited with status 1";
    let broken = "failing shop: 120 callbacks failed with 500";
    let gone = "failing shop: 20 callbacks failed with 410";
    assert_eq!(rows(&mut fleet, "open"), [backup, broken, gone]);
    assert_eq!(rows(&mut fleet, "retrying"), ["retrying mail: 12 callbacks retrying after 503"]);
    let summary = fleet.get("/v1/summary");
    assert_eq!(summary["triage"]["verdict"], "3 problems need attention");
    assert_eq!(
        (&summary["triage"]["jobs"], &summary["triage"]["omitted"]),
        (&json!(141), &json!(0))
    );
    assert_eq!(summary["problem_jobs"], 141);
    assert_eq!(summary["problems"][0]["job_name"], "backup");
    assert_eq!(summary["problem_groups"][0]["name"], "backup");
    assert_eq!(names(&mut fleet, "grouped&_end=1"), ["backup"]);

    fleet.pass_until(250_000);
    let late = "late mail: 12 callbacks retrying after 503";
    assert_eq!(rows(&mut fleet, "open"), [backup, broken, gone, late]);
    assert_eq!(rows(&mut fleet, "retrying"), [""; 0]);
    let state = &fleet.get("/v1/jobs/busy-0?fields=states")["states"][0];
    let reason = text(&state["reason"]);
    assert!(reason.contains("of 36 has failed") && reason.contains("503"), "{state}");

    let gone_names = names(&mut fleet, "http_status=410");
    post_for_each(&mut fleet, &gone_names[..15], "ack", &json!({"reason": "gone"}));
    post_for_each(&mut fleet, &gone_names[15..19], "silence", &json!({"for": "1h"}));
    let last = format!("failing {}: the response has the status 410", gone_names[19]);
    let open = rows(&mut fleet, "open");
    assert!(open.len() == 4 && open[2].starts_with(&last), "{open:?}");
    assert_eq!(rows(&mut fleet, "silenced"), ["failing shop: 4 callbacks failed with 410"]);
    assert_eq!(rows(&mut fleet, "ended"), ["acknowledged shop: 15 callbacks failed with 410"]);
    let triage = &fleet.get("/v1/summary")["triage"];
    for key in ["omitted", "omitted_silenced", "omitted_ended"] {
        assert_eq!(triage[key], 0, "{key}");
    }
}

#[test]
fn the_filters_of_a_row_select_none_of_the_callbacks_of_another() {
    let mut fleet = troubled();
    let keys = json!({"retries": 35, "schedule": schedule(230)});
    for number in 0..4 {
        add(&mut fleet, &format!("young-{number}"), "mail", &answers(503), &keys);
    }
    fleet.pass_until(250_000);
    let gone = names(&mut fleet, "http_status=410");
    post_for_each(&mut fleet, &gone[..5], "ack", &json!({"reason": "gone"}));
    post_for_each(&mut fleet, &gone[5..8], "silence", &json!({"for": "1h"}));
    let triage = fleet.get("/v1/summary")["triage"].take();
    let mut counts = Vec::new();
    for key in ["open", "retrying", "silenced", "ended"] {
        for row in items(&triage[key]).iter().filter(|row| row["kind"] == "jobs") {
            let selected = BTreeSet::from_iter(names_of_row(&mut fleet, row));
            let listed = items(&row["callbacks"]["names"]).iter().map(|it| text(it).to_owned());
            assert_eq!(BTreeSet::from_iter(listed), selected, "{row}");
            let count = selected.len();
            assert_eq!(row["callbacks"]["count"], count, "{row}");
            counts.push(count);
        }
    }
    assert_eq!(counts, [120, 12, 12, 4, 3, 5]);
}

#[test]
fn callbacks_have_a_row_for_each_reason_of_a_silence_or_an_acknowledgement() {
    for (action, key, list) in [("ack", "reason", "ended"), ("silence", "note", "silenced")] {
        let mut fleet = troubled();
        let gone = names(&mut fleet, "http_status=410");
        for (range, reason) in [(0..3, "refunded"), (3..5, "obsolete")] {
            let mut body = json!({key: reason});
            if action == "silence" {
                body["for"] = "1h".into();
            }
            post_for_each(&mut fleet, &gone[range], action, &body);
        }
        let rows = fleet.get("/v1/summary")["triage"][list].take();
        let row_of = |note| items(&rows).iter().find(|row| row["note"] == note).expect(note);
        let counts = ["refunded", "obsolete"].map(|note| &row_of(note)["callbacks"]["count"]);
        assert_eq!(counts, [3, 2], "{rows}");
        assert_ne!(rows[0]["id"], rows[1]["id"]);
        // Each request has another author.
        assert!(text(&row_of("refunded")["author"]).ends_with(" and 1 more"), "{rows}");
    }
}

#[test]
fn a_rerun_of_a_row_calls_each_of_its_callbacks_once_and_no_other() {
    let mut fleet = troubled();
    fleet.pass_until(1_000 * REPAIRED);
    let row = fleet.get("/v1/summary")["triage"]["open"][1].clone();
    assert_eq!(row["can_rerun"], true, "{row}");
    let selected = names_of_row(&mut fleet, &row);
    post_for_each(&mut fleet, &selected, "rerun", &Value::Null);
    fleet.pass_seconds(10);
    let delivered = Vec::from_iter(calls(&fleet, "shop").into_iter().filter(|it| it.status == 200));
    assert_eq!(delivered.len(), 120);
    assert!(delivered.iter().all(|call| call.target.starts_with("shop/broken-")));
}

#[test]
fn no_rerun_is_offered_for_first_attempts_that_are_still_open() {
    let mut fleet = cluster(1, 1, 8, 1);
    add_many(&mut fleet, 3, "shop", "ms=20000", &json!({"tags": {"node": "n2"}}));
    fleet.pass_until(1_000 * (DUE + 2));
    fleet.world.fault(Fault::Machine(1, FOR_GOOD));
    fleet.pass_seconds(20);
    let rows = fleet.get("/v1/summary")["triage"]["open"].take();
    let row = items(&rows).iter().find(|row| text(&row["cause"]).ends_with("with an open call"));
    assert!(row.is_some_and(|row| row["can_rerun"] != true), "{rows}");
}

#[test]
fn each_filter_selects_its_jobs_in_every_list() {
    let mut fleet = troubled();
    for (query, count) in [
        ("kind=job", 1),
        ("kind=callback", 157),
        ("receiver=shop", 140),
        ("receiver=HTTP://Shop:80/", 140),
        ("receiver=https://shop", 0),
        ("receiver=sho", 0),
        ("stage=failed", 141),
        ("stage=waiting,retrying", 17),
        ("kind=callback&stage=failed", 140),
        ("http_status=410", 20),
        ("http_status=500,503", 132),
        ("http_status=none", 0),
        ("receiver=mail&http_status=410", 0),
        ("q=gone&http_status=410,500", 20),
    ] {
        assert_eq!(names(&mut fleet, query).len(), count, "{query}");
        assert_eq!(fleet.get(&format!("/v1/summary?{query}"))["jobs"], count, "{query}");
        assert_eq!(fleet.get(&format!("/v1/timeline/lanes?{query}"))["jobs"], count, "{query}");
    }
    let runs = fleet.get("/v1/executions?http_status=410&_end=100");
    assert_eq!(items(&runs).len(), 20);
    assert_eq!(items(&fleet.get("/v1/upcoming?kind=job")).len(), 0);
    assert_eq!(items(&fleet.get("/v1/upcoming?kind=callback")).len(), 5);
    for query in [
        "kind=cron",
        "kind=",
        "receiver=",
        "http_status=",
        "stage=failed&stage=waiting",
        "stage=sent",
        "http_status=5xx",
        "http_status=99",
        "http_status=500,",
        "receiver=shop/remind",
        "receiver=http://shop/remind",
    ] {
        let (status, body) = fleet.request(Method::Get, &format!("/v1/jobs?{query}"), &Value::Null);
        assert_eq!(status, 400, "{query}: {body}");
        assert!(text(&body["error"]).starts_with(&query[..4]), "{query}: {body}");
    }
}

#[test]
fn a_receiver_has_the_numbers_of_its_callbacks_and_its_last_error() {
    let mut fleet = troubled();
    let all = fleet.get("/v1/receivers?step=15m");
    let [shop, mail] = items(&all) else { panic!("{all}") };
    assert_eq!(
        (&shop["receiver"], &shop["stages"]["failed"]),
        (&json!("http://shop"), &json!(140))
    );
    let failed = |status, count| json!({"stage": "failed", "http_status": status, "count": count});
    assert_eq!(shop["responses"], json!([failed(500, 120), failed(410, 20)]));
    assert_eq!(shop["oldest"], Value::Null);
    assert_eq!((&mail["stages"]["retrying"], &mail["stages"]["waiting"]), (&json!(12), &json!(5)));
    assert_eq!((&mail["queued"], &mail["upcoming"]), (&json!(0), &json!(5)));
    assert_eq!(format!("@at {}", text(&mail["oldest"])), schedule(DUE));
    assert_eq!(format!("@at {}", text(&mail["next"])), schedule(3_600));
    assert!(text(&mail["last_error"]["reason"]).contains("503"), "{mail}");
    let steps = items(&mail["steps"]).iter().map(|step| &step["stages"]);
    let steps = Vec::from_iter(steps.map(|it| (it["retrying"].clone(), it["waiting"].clone())));
    assert_eq!(steps, [(json!(12), json!(0)), (json!(0), json!(5))]);
    assert_eq!(fleet.get("/v1/receivers?until=30m")[1]["upcoming"], 0);

    fleet.pass_until(1_200_000);
    let mail = &fleet.get("/v1/receivers?receiver=mail")[0];
    assert_eq!((&mail["stages"]["retrying"], &mail["last_error"]), (&json!(0), &Value::Null));
}

#[test]
fn the_metrics_have_the_numbers_of_each_receiver() {
    let mut fleet = troubled();
    let oldest = fleet.get("/v1/receivers")[1]["oldest"].clone();
    let oldest = parse_rfc3339(text(&oldest)).unwrap().second().0;
    let (_, metrics) = fleet.request_text(Method::Get, "/metrics", &Value::Null);
    for sample in [
        r#"callbacks{receiver="http://shop",stage="failed"} 140"#,
        r#"callbacks{receiver="http://shop",stage="retrying"} 0"#,
        r#"callbacks{receiver="http://mail",stage="retrying"} 12"#,
        r#"callbacks{receiver="http://mail",stage="waiting"} 5"#,
        r#"queued_callbacks{receiver="http://mail"} 0"#,
        &format!(r#"oldest_due_timestamp_seconds{{receiver="http://mail"}} {oldest}"#),
    ] {
        assert!(metrics.contains(&format!("\nbellwether_receiver_{sample}\n")), "{sample}");
    }
    assert!(!metrics.contains(r#"timestamp_seconds{receiver="http://shop"}"#), "{metrics}");
}

#[test]
fn a_kept_list_follows_a_stage_that_changes_without_a_record() {
    let mut fleet = cluster(1, 0, 0, 1);
    add(&mut fleet, "a", "shop", "ms=10", &json!({"disabled": true}));
    for (second, waiting, cancelled) in [(DUE - 20, 1, 0), (DUE + 10, 0, 1)] {
        fleet.pass_until(1_000 * second);
        let shop = &fleet.get("/v1/receivers")[0];
        let stages = (&shop["stages"]["waiting"], &shop["stages"]["cancelled"]);
        assert_eq!(stages, (&json!(waiting), &json!(cancelled)));
        assert_eq!(shop["upcoming"], 0, "it is disabled");
        assert_eq!(names(&mut fleet, "stage=cancelled").len(), cancelled);
        assert_eq!(fleet.get("/v1/summary?stage=cancelled")["jobs"], cancelled);
    }
}

#[test]
fn further_rows_and_further_receivers_share_one() {
    let mut fleet = cluster(1, 0, 0, 1);
    for number in 0..23 {
        let host = format!("host{number}");
        add_failing(&mut fleet, (&host, if number < 10 { 3 } else { 2 }), &host, 500);
    }
    fleet.pass_until(1_000 * (DUE + 20));
    let open = rows(&mut fleet, "open");
    assert_eq!(open.len(), 11);
    assert!(open[..10].iter().all(|row| row.ends_with("3 callbacks failed with 500")), "{open:?}");
    assert_eq!(open[10], "failing other callbacks: 26 further callbacks");
    let all = fleet.get("/v1/receivers");
    assert_eq!(items(&all).len(), 21);
    assert_eq!((&all[20]["receiver"], &all[20]["stages"]["failed"]), (&json!(""), &json!(6)));
}

#[test]
fn alerts_name_the_other_jobs_first_and_fold_the_callbacks() {
    let mut fleet = Fleet::new(1, 0, 1);
    fleet.world.watch.is_passive = true;
    fleet.world.notifications.rules[0].mail = "ops@example.org".into();
    fleet.pass_seconds(10);
    // The first alert is sent at once, and those of the next minute together.
    add_failing(&mut fleet, ("first", 1), "shop", 500);
    let later = json!({"schedule": schedule(DUE + 10), "retries": 0});
    add_many(&mut fleet, 25, "shop", &answers(500), &later);
    add_many(&mut fleet, 20, "mail", &answers(410), &later);
    add_backup(&mut fleet, "zz-backup", DUE + 20);
    fleet.pass_until(200_000);
    let objects = messages(&mut fleet);
    assert_eq!(objects.iter().filter(|it| it.event() == "failure").count(), 47);
    let mails = fleet.mails();
    let mail = mails.iter().find(|mail| mail.contains("zz-backup")).expect("a summary");
    let folded = "25 callbacks to shop with the status 500";
    assert!(mail.contains(&format!(": zz-backup, {folded}")), "{mail}");
    let lines = Vec::from_iter(mail.lines().filter(|line| line.starts_with("[failing]")));
    assert_eq!(lines.len(), 3, "{mail}");
    assert!(lines[0].contains("zz-backup") && lines[1].contains(folded), "{mail}");
}

#[test]
fn the_late_alert_of_a_callback_has_the_status() {
    let mut fleet = cluster(1, 0, 0, 1);
    add_failing(&mut fleet, ("a", 1), "shop", 503);
    fleet.pass_until(300_000);
    let all = messages(&mut fleet);
    assert!(all[0].text().contains("last with the status 503"), "{}", all[0].text());
}

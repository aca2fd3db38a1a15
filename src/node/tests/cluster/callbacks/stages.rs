//! How a callback ends: what its receiver and the operator get, and which stage the views show.

use serde_json::{Value, json};

use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_http::Method;

use super::super::fleet::{Fleet, items, text};
use super::{calls, cluster, events};
use crate::tests::world::BEGIN;

/// A node, and the responses to the steps of a script about the callback `a`.
struct Story {
    fleet: Fleet,
    warnings: String,
}

impl Story {
    /// The script begins at second 10.
    fn of(script: &str) -> Self {
        let fleet = cluster(1, 0, 0, 1);
        let mut story = Self { fleet, warnings: String::new() };
        for step in script.split("; ") {
            story.step(step);
            story.fleet.pass_seconds(2);
        }
        story
    }

    fn step(&mut self, step: &str) {
        let (verb, rest) = step.split_once(' ').unwrap_or((step, ""));
        match verb {
            "time" => self.fleet.pass_until(1_000 * rest.parse::<u64>().unwrap()),
            "post" => self.post("/v1/jobs", &job(rest)),
            "withdraw" => self.post("/v1/jobs?kill", &job(rest)),
            "runoncreate" => self.post("/v1/jobs?runoncreate", &job(rest)),
            "restore" => self.post("/v1/restore", &json!([job(rest)])),
            "apply" => self.post("/v1/restore?apply", &json!([job(rest)])),
            "pause" | "unpause" => self.post(&format!("/v1/{verb}?{rest}"), &Value::Null),
            "delete" => {
                let path = format!("/v1/jobs/a?{rest}");
                assert_eq!(self.fleet.request(Method::Delete, &path, &Value::Null).0, 200);
            }
            "advice" => self.follow_advice(),
            _ => self.post(&format!("/v1/jobs/a/{verb}"), &Value::Null),
        }
    }

    fn post(&mut self, path: &str, body: &Value) {
        self.warnings = self.fleet.post(path, body)["warnings"].to_string();
    }

    /// Does what `why` advises.
    fn follow_advice(&mut self) {
        let why = self.fleet.get("/v1/jobs/a/why");
        let (first, options) = text(&why["advice"]).split_once("bellwether rerun a").unwrap();
        for (words, step) in [("enable it", "enable"), ("end the pause", "unpause")] {
            if first.contains(words) {
                self.step(step);
            }
        }
        let query = options.replace("--at ", "at=").replace("--", "").trim().replace(' ', "&");
        self.post(&format!("/v1/jobs/a/rerun?{query}"), &Value::Null);
    }

    /// The stage and its text, on which all views must agree.
    fn stage(&mut self) -> String {
        let why = self.fleet.get("/v1/jobs/a/why");
        let jobs = self.fleet.get("/v1/jobs");
        let listed = match items(&jobs) {
            [] => self.fleet.get("/v1/deleted-jobs")[0].clone(),
            [job, ..] => job.clone(),
        };
        assert_eq!(listed["stage"], why["stage"], "{why}");
        let gone = if items(&jobs).is_empty() { "gone, " } else { "" };
        format!("{gone}{}: {}", text(&why["stage"]), text(&why["stage_text"]))
    }
}

fn time(second: &str) -> String {
    format_utc(Wall(BEGIN + 1_000 * second.parse::<i64>().unwrap()))
}

/// The callback `a`. `words` has the second of its time, and perhaps words for other keys.
fn job(words: &str) -> Value {
    let mut words = words.split(' ');
    let at = time(words.next().unwrap());
    let mut query = "ms=10";
    let mut job = json!({
        "name": "a", "schedule": format!("@at {at}"), "ephemeral": true, "retries": 35,
        "start_deadline": "30s", "executor": "http", "executor_config": {"finalCode": "410"},
    });
    for word in words {
        match word {
            "kept" => job["ephemeral"] = false.into(),
            "disabled" => job["disabled"] = true.into(),
            "after" => job["schedule"] = format!("@after {at} <PT1H").into(),
            "slow" => query = "ms=20000",
            "down" => query = "ms=10&until=100&status=503",
            "refused" => query = "ms=10&until=100&status=410",
            "delivered" => job["success_count"] = 1.into(),
            "expired" => job["schedule"] = format!("@after {at} <PT1M").into(),
            "anchored" => job["anchor"] = time("10").into(),
            backup => job["decided_until"] = time(backup.strip_prefix("backup=").unwrap()).into(),
        }
    }
    job["executor_config"]["url"] = format!("http://shop/a?{query}").into();
    job
}

/// A script, the beginning of the stage, the calls that have succeeded, and the events.
fn check(rows: &[(&str, &str, usize, &str)]) {
    let mut mismatches = Vec::new();
    for &(script, stage, delivered, alerts) in rows {
        let mut story = Story::of(script);
        let found = story.stage();
        let count = calls(&story.fleet, "shop").iter().filter(|call| call.status == 200).count();
        let sent = events(&mut story.fleet, "a");
        let is_calm = story.fleet.open_incidents().is_empty();
        let has_ended = alerts.is_empty() || stage == DELIVERED;
        if !found.starts_with(stage) || (count, &*sent, is_calm) != (delivered, alerts, has_ended) {
            mismatches.push(format!("{script}: {found:?}, {count}, {sent:?}, calm: {is_calm}"));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

const DELIVERED: &str = "gone, succeeded: it was delivered at";
const STORED_LATE: &str = "missed: its time had passed when it was stored";

#[test]
fn each_stage_follows_from_what_has_happened() {
    check(&[
        ("post 60", "waiting: it is due at", 0, ""),
        ("post 60 slow; time 65", "running: attempt 1", 1, ""),
        ("post 60 down; time 65", "retrying: attempt 4 of 36 has failed", 0, ""),
        ("post 60; time 65", DELIVERED, 1, ""),
        ("post 60 after; time 65", DELIVERED, 1, ""),
        ("post 60 kept; time 65", "succeeded: it was delivered at", 1, ""),
        ("post 60 refused; time 65", "failed: the response has the status 410", 0, "failure"),
        ("post 60 refused; time 105; rerun", DELIVERED, 1, "failure recovery"),
        ("post 60; delete; time 65", "gone, cancelled: it was deleted without a run", 0, ""),
        ("post 60 down; time 65; delete", "gone, cancelled", 0, ""),
        ("post 60 down; time 65; delete kill", "gone, cancelled", 0, ""),
        ("post 60 slow; time 65; delete; time 90", DELIVERED, 1, ""),
        ("post 60; disable", "waiting", 0, ""),
        ("post 60; disable; time 65", "cancelled: it was disabled", 0, ""),
        ("post 60; disable; time 65; enable; time 200", "cancelled: it was disabled", 0, ""),
        ("post 60; disable; time 65; enable; advice", DELIVERED, 1, ""),
        ("post 60; disable; time 65; advice", DELIVERED, 1, ""),
        ("post 60; pause; time 65", "waiting", 0, ""),
        ("post 60 kept; pause; time 65", "waiting", 0, ""),
        ("post 60 kept; pause; time 65; unpause", "succeeded", 1, ""),
        ("post 60 kept; pause; time 65; unpause skip", "cancelled: the cluster was paused", 0, ""),
        ("post 60 kept; pause; time 65; unpause skip; advice", "succeeded", 1, ""),
        ("post 60 kept; pause skip; time 65; advice", "succeeded", 1, ""),
        ("post 60; run; time 65", DELIVERED, 1, ""),
        ("post 60 refused; time 65; post 300", "waiting", 0, "failure"),
    ]);
}

#[test]
fn a_new_time_that_has_passed_is_reported_unless_the_job_is_disabled_or_has_run() {
    check(&[
        ("post -10", DELIVERED, 1, ""),
        ("post -660; time 200", STORED_LATE, 0, "missed"),
        ("post -86000", STORED_LATE, 0, "missed"),
        ("post -660; post -660; time 200", STORED_LATE, 0, "missed"),
        ("post -660; rerun", DELIVERED, 1, "missed"),
        ("post -660; advice", DELIVERED, 1, "missed"),
        ("post 300; post -660", STORED_LATE, 0, "missed"),
        ("post 20 down; time 30; withdraw -660; time 200", STORED_LATE, 0, "failure missed"),
        ("post -660 expired; time 200", STORED_LATE, 0, "missed"),
        ("post -660 expired; rerun", DELIVERED, 1, "missed"),
        ("post -660 kept; time 200", STORED_LATE, 0, "missed"),
        ("post -660 disabled", STORED_LATE, 0, ""),
        ("post -660 disabled; advice", DELIVERED, 1, ""),
        ("runoncreate -660", DELIVERED, 1, ""),
        ("apply -660; time 200", STORED_LATE, 0, "missed"),
        ("apply 5; apply 5; time 200", STORED_LATE, 0, "missed"),
        ("apply 300; apply -660 kept", STORED_LATE, 0, "missed"),
        ("apply -660; rerun", DELIVERED, 1, "missed"),
        ("apply -86500 kept", STORED_LATE, 0, "missed"),
        ("apply -660 expired", STORED_LATE, 0, "missed"),
        ("apply -660 after", DELIVERED, 1, ""),
        ("apply -660 disabled; apply -660", STORED_LATE, 0, ""),
        ("apply 20; time 25; apply 20", "succeeded", 1, ""),
        ("apply 20 kept; time 25; apply 20 kept", "succeeded", 1, ""),
    ]);
}

#[test]
fn a_restore_reports_only_what_was_in_flight() {
    let lost = "missed: its time has passed after the last backup";
    check(&[
        ("restore -660 backup=-900; time 200", lost, 0, "missed"),
        ("restore -660 backup=-660", lost, 0, "missed"),
        ("restore -660 backup=-900; restore -660 backup=-900", lost, 0, "missed"),
        ("restore -660 backup=-900; advice", DELIVERED, 1, "missed"),
        ("restore -660 backup=-900; rerun", DELIVERED, 1, "missed"),
        ("restore 60 backup=-900; time 65", DELIVERED, 1, ""),
        ("restore -660 backup=-600", "missed", 0, ""),
        ("restore -86500 backup=-90000", lost, 0, "missed"),
        ("restore -660 backup=-900 kept; time 200", lost, 0, "missed"),
        ("restore -660 backup=-660 kept", lost, 0, "missed"),
        ("restore -660 backup=-660 kept delivered", "missed", 0, ""),
        ("pause; time 30; restore 20 backup=5 kept; unpause", STORED_LATE, 0, "missed"),
        ("restore -660 backup=-900 disabled", "missed", 0, ""),
        ("restore -660", STORED_LATE, 0, "missed"),
        ("restore -660 kept delivered", STORED_LATE, 0, ""),
        ("restore -86500", STORED_LATE, 0, ""),
        ("post 20; time 60; restore 20 backup=15", "succeeded", 1, ""),
        ("post 20; time 60; restore 20 backup=15 anchored", "succeeded", 1, ""),
    ]);
}

#[test]
fn a_repeated_post_neither_calls_again_nor_hides_a_call_that_was_not_delivered() {
    check(&[
        ("post 20; time 25; post 20", DELIVERED, 1, ""),
        ("post 20; time 700; post 20", DELIVERED, 1, ""),
        ("post 20 down; time 300; post 20", DELIVERED, 1, "late recovery"),
        ("post 20; time 25; rollback; time 200", "succeeded: it was delivered at", 1, ""),
        ("post 20; time 25; runoncreate 20", DELIVERED, 2, ""),
        ("post 20 after; time 25; post 20 after; time 35", DELIVERED, 2, ""),
        ("post 20 down; time 25; delete; post 20", "missed", 0, "missed"),
        ("post 20 down; time 25; delete; post 20; rerun", DELIVERED, 1, "missed"),
        ("post 20 down; time 25; post 20 down", "retrying", 0, ""),
    ]);
}

#[test]
fn the_response_says_what_becomes_of_the_time() {
    for (script, wanted) in [
        ("post -660", "it is reported as missed; to run it now: bellwether rerun a"),
        ("post 20; time 25; post 20", "has already had its run"),
        ("post 60; run", "it runs now instead of at"),
        ("post 60; run?dry-run", "its success deletes the job"),
        ("runoncreate 60", "it runs now instead of at"),
        ("post 60 kept; run", "null"),
    ] {
        let warnings = Story::of(script).warnings;
        assert!(warnings.contains(wanted), "{script}: {warnings}");
    }
}

#[test]
fn a_run_has_the_status_of_its_response() {
    for (script, wanted) in
        [("post 20 kept down; time 22", json!(503)), ("post 20 kept; time 22", json!(200))]
    {
        let runs = Story::of(script).fleet.get("/v1/jobs/a/executions?_order=ASC");
        assert_eq!(runs[0]["http_status"], wanted, "{script}: {runs}");
    }
}

#[test]
fn a_callback_that_is_moved_after_its_failure_is_not_recommended_for_a_rerun() {
    let mut story = Story::of("post 60 refused; time 65");
    let is_recommended = |story: &mut Story| {
        let row = &story.fleet.get("/v1/summary")["triage"]["open"][0];
        let remedies = &story.fleet.get("/v1/jobs/a/rerun")["undone"]["remedies"];
        [row["can_rerun"] == true, !items(remedies).is_empty()]
    };
    assert_eq!(is_recommended(&mut story), [true, true]);
    story.step("post 60");
    assert!(story.warnings.contains("to repeat that, rerun the job"), "{}", story.warnings);
    story.step("post 300");
    assert_eq!(is_recommended(&mut story), [false, false]);
    story.step("rerun");
    assert!(story.warnings.contains("was moved, and runs again at"), "{}", story.warnings);
}

#[test]
fn the_miss_of_a_job_that_was_stored_too_late_is_found_by_its_id() {
    let mut fleet = Story::of("post -660").fleet;
    let runs = fleet.get("/v1/jobs/a/executions?state=all");
    let miss = fleet.get(&format!("/v1/jobs/a/executions/{}", text(&runs[0]["id"])));
    assert_eq!(miss["state"], "missed", "{miss}");
}

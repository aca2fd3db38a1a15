//! The cases in which one job for all nodes rightly differs from a file on each node, and those
//! whose faults both forms would share.

use std::time::Duration;

use serde_json::{Value, json};

use bellwether_base::fault::InjectedFault::{
    self, AnyCatchupHoldsMiss, DrainedNodeRecovers, FurtherNodeIsSilent, MovedWorkStaysFailed,
    RemovedWorkIsLate, RetriedLossIsSent,
};
use bellwether_base::fault::Injection;
use bellwether_http::Method;

use super::super::files::reload;
use super::super::fleet::{Fleet, HOUR_MS, Message, items, text};
use super::super::machine::SECOND;
use super::super::plan::Fault;
use crate::tests::witness::{EDITION, ENDS, FAILS_PERCENT, IDLE_CODE, LASTS_MAX_MS, LASTS_MIN_MS};

const FOR_GOOD: u64 = 100_000;
/// A schedule that is due at the second 60, and not again.
pub(super) const DAILY: &str = "0 1 0 * * *";

/// A server and two workers with the job `a`, which has these `keys`.
pub(super) fn with_job(keys: Value) -> Fleet {
    let mut fleet = Fleet::new(1, 2, 1);
    if keys["note"] == "transient" {
        // That oracle does not know which runs the state waives.
        fleet.world.watch.is_passive = true;
        fleet.world.machines[2].remove_after = Some(Duration::from_mins(1));
    }
    fleet.pass_seconds(5);
    add(&mut fleet, "a", keys);
    fleet
}

pub(super) fn add(fleet: &mut Fleet, name: &str, keys: Value) {
    let mut job = json!({
        "name": name, "command": "work", "schedule": "@manually", "run_on": "all",
        "skip_codes": [IDLE_CODE], "env": env("SSS", 100),
    });
    job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    fleet.post("/v1/jobs", &job);
}

fn env(ends: &str, lasts_ms: u64) -> Value {
    let ms = lasts_ms.to_string();
    json!({ EDITION: "0", FAILS_PERCENT: "0", ENDS: ends, LASTS_MIN_MS: ms, LASTS_MAX_MS: ms })
}

fn edit(fleet: &mut Fleet, keys: &Value) {
    assert_eq!(fleet.request(Method::Patch, "/v1/jobs/a", keys).0, 201, "{keys}");
}

/// Carries out steps such as `SF` (run `a`, which fails on n2), `drain 2` and `wait 60`.
pub(super) fn act(fleet: &mut Fleet, steps: &str) {
    for step in steps.split(", ") {
        let words = Vec::from_iter(step.split(' '));
        let number = |at: usize| words.get(at).map_or(FOR_GOOD, |it| it.parse().expect(step));
        let node = || number(1) as usize - 1;
        let member = || format!("/v1/members/n{}", number(1));
        match words[..] {
            ["next", ends] => edit(fleet, &json!({ "env": env(ends, 100) })),
            ["next", ends, _] => edit(fleet, &json!({ "env": env(ends, 1_000 * number(2)) })),
            ["edit", keys] => edit(fleet, &serde_json::from_str(keys).expect(keys)),
            ["post", path] => drop(fleet.post(path, &Value::Null)),
            ["drain" | "undrain", _] => {
                fleet.post(&format!("{}/{}", member(), words[0]), &Value::Null);
            }
            ["drain", _, time] => {
                fleet.post(&format!("{}/drain", member()), &json!({ "for": time }));
            }
            ["stop", ..] => fleet.world.fault(Fault::Stop(node(), number(2) * SECOND)),
            ["crash", ..] => fleet.world.fault(Fault::Agent(node(), number(2) * SECOND)),
            ["cut", ..] => fleet.world.fault(Fault::Machine(node(), number(2) * SECOND)),
            ["part", ..] => fleet.world.fault(Fault::Part([node()].into(), number(2) * SECOND)),
            ["reinstall", _] => fleet.world.fault(Fault::Replace(node())),
            ["reinstall", _, role] => {
                fleet.world.fault(Fault::Replace(node()));
                let new = fleet.world.machines.last_mut().expect("it was added");
                new.role = if role == "web" { "web" } else { "other" };
                new.files = Some(Box::default());
            }
            ["role", _, role] => {
                fleet.world.machines[node()].role = if role == "web" { "web" } else { "other" };
                fleet.world.fault(Fault::Stop(node(), SECOND));
            }
            ["file", _] => reload(&mut fleet.world, node(), &[("f.conf", "[f]|schedule = @daily")]),
            ["file", _, "disabled"] => {
                let text = "[f]|schedule = @daily|disabled = true";
                reload(&mut fleet.world, node(), &[("f.conf", text)]);
            }
            ["off" | "on", job] => {
                let verb = if words[0] == "off" { "disable" } else { "enable" };
                fleet.post(&format!("/v1/jobs/{job}/{verb}"), &Value::Null);
            }
            ["unfile", _] => reload(&mut fleet.world, node(), &[]),
            [verb @ ("kill" | "rerun"), node] => {
                let runs = fleet.get(&format!("/v1/executions?job=a&node=n{node}"));
                let id = text(&runs[0]["id"]);
                fleet.post(&format!("/v1/jobs/a/executions/{id}/{verb}"), &Value::Null);
            }
            ["silence", time] => drop(fleet.post("/v1/jobs/a/silence", &json!({ "for": time }))),
            ["ack"] => drop(fleet.post("/v1/jobs/a/ack", &json!({ "reason": "done" }))),
            ["remove", _] => {
                assert_eq!(fleet.request(Method::Delete, &member(), &Value::Null).0, 200);
            }
            ["ack", _] => {
                let body = json!({ "reason": "done", "node": format!("n{}", number(1)) });
                fleet.post("/v1/jobs/a/ack", &body);
            }
            ["wait", _] => fleet.pass_seconds(number(1)),
            ["until", _] => fleet.pass_until(1_000 * number(1)),
            ["hour"] => fleet.step_clocks(HOUR_MS),
            [ends] => act(fleet, &format!("next {ends}, post /v1/jobs/a/run")),
            _ => panic!("there is no step {step}"),
        }
        fleet.pass_seconds(1);
    }
}

pub(super) fn about_job(fleet: &mut Fleet) -> Vec<Message> {
    fleet.deliver_all();
    let mut messages = fleet.messages();
    messages.retain(|message| message.json["job_name"] == "a");
    messages
}

/// The events that have arrived about `a`, and its open incidents.
pub(super) fn outcome(fleet: &mut Fleet) -> String {
    let messages = about_job(fleet);
    let mut parts = vec![Vec::from_iter(messages.iter().map(Message::event)).join(" ")];
    for incident in fleet.open_incidents().iter().filter(|it| it["job_name"] == "a") {
        parts.push(format!("{} on {}", text(&incident["kind"]), text(&incident["node_name"])));
    }
    parts.join("; ")
}

/// Checks each row, and that `fault` changes the outcome of the first.
pub(super) fn check(keys: &Value, fault: Option<InjectedFault>, rows: &[(&str, &str)]) {
    let outcome_of = |steps: &str| {
        let mut fleet = with_job(keys.clone());
        act(&mut fleet, steps);
        outcome(&mut fleet)
    };
    let mut wrong =
        Vec::from_iter(rows.iter().map(|(steps, wanted)| (steps, wanted, outcome_of(steps))));
    wrong.retain(|(_, wanted, outcome)| outcome != **wanted);
    assert!(wrong.is_empty(), "{keys}: {wrong:#?}");
    if fault.is_some() {
        let _injection = Injection::new(fault);
        assert_ne!(outcome_of(rows[0].0), rows[0].1, "{fault:?} is not caught");
    }
}

#[test]
fn a_node_keeps_its_incident_while_it_belongs_to_the_job() {
    let rows = [
        ("SFS, drain 2, SSS, hour", "failure; failed on n2"),
        ("SFS, drain 2 30m, SSS", "failure; failed on n2"),
        ("SFS, drain 2, SSS, undrain 2, SSS", "failure recovery"),
        ("SFS, drain 2, SSS, ack 2", "failure resolved"),
        ("SFS, drain 2, SSS, stop 2, wait 30, remove 2", "failure resolved"),
        (r#"SFS, edit {"tags":{"node":"n3"}}, SSS"#, "failure recovery"),
        (r#"SFS, drain 2, edit {"run_on":"any"}, SSS"#, "failure recovery"),
        ("IFI, cut 2, wait 70, remove 2", "failure; failed on n2"),
        ("IFI, cut 2, wait 70, remove 2, IIS", "failure recovery"),
        ("SFS, reinstall 2, wait 120, drain 2, SSS", "failure; failed on n2"),
        ("SFS, reinstall 2, wait 120, SFS, ack 2", "failure resolved"),
        ("SFS, reinstall 2, wait 120, SSS", "failure recovery"),
        ("SFS, reinstall 2, wait 120, remove 2", "failure; failed on n2"),
        ("SFS, reinstall 2, wait 120, remove 2, SSS", "failure recovery"),
        ("SFS, reinstall 2, wait 120, remove 2, cut 4, wait 70, remove 2", "failure resolved"),
    ];
    check(&json!({}), Some(DrainedNodeRecovers), &rows);
}

#[test]
fn a_child_on_the_nodes_of_its_parent_keeps_only_the_incident_of_a_drained_one() {
    for (steps, wanted) in [("drain 2", "failure; failed on n2"), ("wait 1", "failure recovery")] {
        let mut fleet = with_job(json!({}));
        add(&mut fleet, "p", json!({ "tags": { "node": "n2" } }));
        edit(&mut fleet, &json!({ "parent_job": "p", "run_on": "parent" }));
        act(&mut fleet, &format!("next SFS, post /v1/jobs/p/run, wait 2, {steps}"));
        add(&mut fleet, "p", json!({ "tags": { "node": "n3" } }));
        act(&mut fleet, "post /v1/jobs/p/run, wait 2");
        assert_eq!(outcome(&mut fleet), wanted, "{steps}");
    }
}

#[test]
fn a_child_waits_for_a_reinstalled_node_even_if_the_old_entry_is_removed() {
    let rerun = "next SSS, post /v1/jobs/a/rerun?at=2026-06-01T00:01:00Z, wait 5";
    for steps in ["wait 1", "remove 2"] {
        let mut fleet = with_job(json!({ "schedule": DAILY }));
        add(&mut fleet, "child", json!({ "parent_job": "a", "run_on": "any" }));
        let runs = |fleet: &Fleet| fleet.processes().filter(|it| it.job == "child").count();
        act(&mut fleet, &format!("next SFS, until 65, reinstall 2, wait 120, {steps}, wait 5"));
        assert_eq!(runs(&fleet), 0, "{steps}");
        act(&mut fleet, rerun);
        assert_eq!(runs(&fleet), 1, "{steps}");
    }
}

#[test]
fn a_child_follows_a_backfill_that_a_rerun_has_completed() {
    let rerun = "post /v1/jobs/a/rerun?at=2026-06-01T00:01:00Z";
    for steps in ["until 65", "drain 2, until 65, undrain 2"] {
        let mut fleet = with_job(json!({ "schedule": DAILY }));
        add(&mut fleet, "child", json!({ "parent_job": "a", "run_on": "any" }));
        let runs = |fleet: &Fleet| fleet.processes().filter(|it| it.job == "child").count();
        act(&mut fleet, &format!("{steps}, next SFS, {rerun}&all, wait 5"));
        assert_eq!(runs(&fleet), 1, "{steps}");
        act(&mut fleet, &format!("next SSS, {rerun}, wait 5"));
        assert_eq!(runs(&fleet), 2, "{steps}");
    }
}

#[test]
fn a_job_that_ran_on_a_node_before_its_reinstallation_has_not_left_it_out() {
    let mut fleet = with_job(json!({ "schedule": DAILY }));
    for name in ["b", "c"] {
        add(&mut fleet, name, json!({ "schedule": "@every 100s" }));
    }
    act(&mut fleet, "until 70, reinstall 2, until 150, drain 2, until 300");
    for (name, wanted) in [("a", false), ("b", true), ("c", true)] {
        let problems = fleet.get(&format!("/v1/jobs/{name}/why"))["standing_problems"].to_string();
        assert_eq!(problems.contains("node_left_out"), wanted, "{name}: {problems}");
    }
}

#[test]
fn a_reinstalled_node_catches_up_the_run_that_was_waiting_for_its_old_entry() {
    for (catchup, wanted) in [("latest", 1), ("all", 1), ("skip", 0)] {
        let keys = json!({ "schedule": DAILY, "start_deadline": "10m", "catchup": catchup });
        let mut fleet = with_job(keys);
        act(&mut fleet, "until 20, crash 2, until 70, reinstall 2, until 250");
        assert_eq!(fleet.processes().filter(|it| it.node == "n2").count(), wanted, "{catchup}");
        assert_eq!(fleet.processes().count(), 2 + wanted, "{catchup}");
        assert_eq!(fleet.open_incidents().len(), 1 - wanted, "{catchup}");
        let messages = about_job(&mut fleet);
        let missed = messages.iter().find(|it| it.event() == "missed").expect(catchup);
        assert!(!missed.text().contains("does not respond"), "{missed:?}");
    }
}

#[test]
fn a_run_that_hangs_is_sent_when_the_failure_that_hid_it_is_over() {
    let hang = "SFS, next SSS 600, post /v1/jobs/a/run, wait 30";
    let rows = [
        (hang, "failure; failed on n2"),
        (&format!("{hang}, SSS"), "failure long"),
        (&format!("{hang}, ack 2"), "failure long"),
        (&format!("{hang}, SSS, wait 600"), "failure long recovery"),
    ];
    check(&json!({ "warn_after": "15s" }), None, &rows);
}

#[test]
fn a_recovery_does_not_hide_that_the_same_due_time_hangs_on_other_nodes() {
    let lost = "next SSS 600, post /v1/jobs/a/run, cut 2 5, wait 30, next SSS";
    let rows = [
        (&*format!("{lost}, rerun 2, wait 200"), "failure recovery long"),
        (&format!("{lost}, wait 200, rerun 2, wait 5"), "failure long"),
    ];
    check(&json!({ "warn_after": "2m" }), None, &rows);
}

#[test]
fn a_miss_is_sent_although_its_incident_began_with_a_refusal_before_the_last_message() {
    let backfill = "post /v1/jobs/a/rerun?all&at=2026-06-01T00:01:00Z";
    let refused = format!("until 70, crash 3, drain 2, wait 30, {backfill}, wait 70");
    let missed = format!("{refused}, crash 2, wait 30, undrain 2, SSS, wait 70");
    let rows = [
        (&*refused, "missed; missed on n2; missed on n3"),
        (&missed, "missed missed; missed on n2; missed on n3"),
    ];
    check(&json!({ "schedule": DAILY }), None, &rows);
}

#[test]
fn an_announced_stop_does_not_postpone_an_older_miss_that_a_silence_has_hidden() {
    let stop = "until 150, stop 3, SSS, until 330";
    let rows = [
        (&*format!("silence 5m, {stop}"), "; missed on n3"),
        (&format!("silence 5m, part 3 100, wait 20, SSS, {stop}"), "missed; missed on n3"),
    ];
    check(&json!({}), None, &rows);
}

#[test]
fn a_node_catches_up_after_its_reboot_while_the_others_still_run() {
    let reboot = "next SSS 800, until 55, stop 3 100, until 90, next SSS, until 200";
    for (catchup, runs, wanted) in [("latest", 1, ""), ("skip", 0, "missed; missed on n3")] {
        let keys = json!({ "schedule": DAILY, "start_deadline": "10s", "catchup": catchup });
        let mut fleet = with_job(keys);
        act(&mut fleet, reboot);
        assert_eq!(fleet.processes().filter(|it| it.node == "n3").count(), runs, "{catchup}");
        act(&mut fleet, "until 900");
        assert_eq!(outcome(&mut fleet), wanted, "{catchup}");
    }
}

#[test]
fn a_rerun_of_a_period_offers_a_miss_whose_due_time_is_open_on_other_nodes() {
    for (fault, wanted) in [("wait 1", 0), ("crash 2", 1)] {
        let mut fleet = with_job(json!({ "schedule": DAILY, "start_deadline": "10s" }));
        act(&mut fleet, &format!("next SSS 600, until 50, {fault}, until 200"));
        let preview = fleet.get("/v1/jobs/a/rerun?since=2026-06-01T00:00:00Z");
        assert_eq!(items(&preview["due_times"]).len(), wanted, "{preview}");
        assert_eq!(preview["open"], 0, "{preview}");
    }
}

#[test]
fn why_names_the_disabled_job_above_a_child() {
    let mut fleet = with_job(json!({}));
    add(&mut fleet, "b", json!({ "parent_job": "a" }));
    add(&mut fleet, "c", json!({ "parent_job": "b" }));
    for (steps, is_named) in [("SSS, wait 2", false), (r#"edit {"disabled":true}"#, true)] {
        act(&mut fleet, steps);
        for child in ["b", "c"] {
            let why = fleet.get(&format!("/v1/jobs/{child}/why"));
            assert_eq!(text(&why["text"]).contains("a is disabled"), is_named, "{why}");
        }
    }
}

#[test]
fn a_skip_code_ends_a_failure_when_the_work_has_moved() {
    let rows = [
        ("IFI, IIS", "failure recovery"),
        ("IFI, III", "failure; failed on n2"),
        ("IFI, FIS", "failure; failed on n1; failed on n2"),
        ("IFI, IIF, IIS", "failure recovery"),
        ("IFI, drain 2, IIS", "failure; failed on n2"),
        ("next ISI 5, post /v1/jobs/a/run, cut 2 5, wait 30, IIS", "failure recovery"),
    ];
    check(&json!({}), Some(MovedWorkStaysFailed), &rows);
    // The new primary is rebooting when the old one finds nothing to do.
    let rows = [("IFI, next IIS, until 55, stop 3 90, until 170", "failure recovery")];
    check(&json!({ "schedule": DAILY }), None, &rows);
}

#[test]
fn a_run_is_recommended_when_the_failed_node_has_skipped_its_rerun() {
    let mut fleet = with_job(json!({ "schedule": DAILY }));
    let first_remedy = |fleet: &mut Fleet| {
        fleet.get("/v1/jobs/a/rerun")["undone"]["remedies"][0]["command"].clone()
    };
    act(&mut fleet, "next IFI, until 65, next IIS");
    assert_eq!(first_remedy(&mut fleet), "bellwether rerun a");
    act(&mut fleet, "post /v1/jobs/a/rerun?at=2026-06-01T00:01:00Z");
    assert_eq!(first_remedy(&mut fleet), "bellwether run a");
    act(&mut fleet, "post /v1/pause");
    assert_eq!(first_remedy(&mut fleet), Value::Null);
    act(&mut fleet, "post /v1/unpause, post /v1/jobs/a/run");
    assert_eq!(outcome(&mut fleet), "failure recovery");
}

#[test]
fn a_rerun_ends_the_miss_of_a_rerun_whose_due_time_had_succeeded() {
    let keys = json!({ "schedule": DAILY, "catchup": "all", "start_deadline": "5s" });
    let mut fleet = with_job(keys);
    let rerun = "post /v1/jobs/a/rerun?all&at=2026-06-01T00:01:00Z";
    act(&mut fleet, &format!("until 65, crash 2 60, wait 20, {rerun}, wait 15"));
    assert_eq!(fleet.open_incidents().len(), 1);
    act(&mut fleet, &format!("wait 40, {rerun}"));
    assert_eq!(fleet.open_incidents(), [Value::Null; 0]);
}

#[test]
fn the_state_of_a_job_counts_the_nodes_that_still_fail() {
    for (steps, failing) in [
        ("FFS", 2),
        ("FFS, ack 1", 1),
        ("FSS, drain 1, SFF", 3),
        ("stop 3, FFS", 2),
        ("stop 3, FSS", 1),
    ] {
        let mut fleet = with_job(json!({}));
        act(&mut fleet, steps);
        let state = &fleet.get("/v1/jobs/a?fields=states")["states"][0];
        assert_eq!([&state["failed_nodes"], &state["nodes"]], [failing, 3], "{steps}");
    }
}

#[test]
fn an_acknowledgement_refuses_what_is_no_node() {
    let mut fleet = with_job(json!({}));
    act(&mut fleet, "FFS");
    for (node, status) in
        [(json!("n9"), 404), (json!(""), 404), (json!(null), 400), (json!(2), 400)]
    {
        let body = json!({ "reason": "done", "node": node });
        assert_eq!(fleet.request(Method::Post, "/v1/jobs/a/ack", &body).0, status, "{node}");
    }
    assert_eq!(fleet.open_incidents().len(), 2);
}

#[test]
fn a_further_failing_node_is_sent_once_and_not_within_an_hour() {
    let both = "failed on n1; failed on n2";
    let once = format!("failure; {both}");
    let twice = format!("failure failure; {both}");
    let rows = [
        ("FSS, FFS, hour", &*twice),
        ("FSS, FFS, wait 3500", &once),
        ("FSS, FFS, wait 3600", &twice),
        ("FSS, hour, FFS", &twice),
        ("FSS, FFS, hour, FFS, hour, FFS", &twice),
        ("FSS, FFS, stop 1 5, wait 30, hour", &twice),
        ("FFS, FFS, hour", &once),
        ("FSS, FFS, FSS, hour", "failure; failed on n1"),
        ("FSS, FFS, ack 2, hour", "failure; failed on n1"),
        ("FSS, FFS, ack 1, hour", "failure failure; failed on n2"),
        ("FSS, FFS, SFS, hour, SSS", "failure failure recovery"),
    ];
    check(&json!({}), Some(FurtherNodeIsSilent), &rows);
    let rows = [("FSS, FSS, FFS, hour", &*once), ("FSS, FSS, hour, FFS, FFS", &twice)];
    check(&json!({ "notify": [{ "command": "tell", "after": 2 }] }), None, &rows);
}

#[test]
fn a_message_stands_for_the_other_nodes_of_its_due_time_only_while_its_own_fails() {
    for (steps, wanted) in [
        ("wait 1", "failure; failed on n1; failed on n2"),
        ("SFS", "failure failure; failed on n2"),
        ("ack 1", "failure failure; failed on n2"),
    ] {
        let mut fleet = with_job(json!({}));
        let first = "next FFS 3, post /v1/jobs/a/run, part 2 30, wait 60";
        act(&mut fleet, &format!("{first}, {steps}, hour"));
        assert_eq!(outcome(&mut fleet), wanted, "{steps}");
    }
}

#[test]
fn a_failure_that_its_node_reports_after_the_last_message_is_further() {
    let mut fleet = with_job(json!({ "start_deadline": "5s" }));
    act(&mut fleet, "next SFS 3, post /v1/jobs/a/run, part 2 40, wait 5, FSS, wait 60, hour");
    let messages = about_job(&mut fleet);
    let last = messages.iter().rfind(|it| it.event() == "failure").expect("it has failed");
    assert!(last.text().starts_with("a failed on n2"), "{messages:?}");
}

#[test]
fn a_reminder_names_the_failing_nodes_in_place_of_a_further_failure() {
    let mut fleet = with_job(json!({ "notify": [{ "command": "tell", "remind": "30m" }] }));
    act(&mut fleet, "FSS, FFS, wait 1800, wait 1900");
    let messages = about_job(&mut fleet);
    let events = Vec::from_iter(messages.iter().map(Message::event));
    assert_eq!(events, ["failure", "reminder", "reminder"]);
    assert!(messages[1].text().ends_with(" It is failing on 2 nodes: n1, n2."), "{messages:?}");
}

#[test]
fn a_further_failure_outlasts_a_recipient_that_is_down_for_hours() {
    let mut fleet = with_job(json!({}));
    act(&mut fleet, "FSS, FFS, wait 60");
    fleet.world.machines[0].launcher.fails_deliveries = true;
    act(&mut fleet, "hour, wait 4000");
    fleet.world.machines[0].launcher.fails_deliveries = false;
    assert_eq!(outcome(&mut fleet), "failure failure; failed on n1; failed on n2");
}

#[test]
fn two_hundred_nodes_that_fail_one_after_another_send_two_messages() {
    let mut fleet = Fleet::new(1, 199, 1);
    fleet.pass_seconds(10);
    add(&mut fleet, "a", json!({}));
    for failing in [1, 2, 3, 50, 100, 150, 200] {
        act(&mut fleet, &format!("{}{}, wait 1", "F".repeat(failing), "S".repeat(200 - failing)));
        fleet.step_clocks(HOUR_MS / 8);
    }
    act(&mut fleet, "hour, wait 5, hour");
    let messages = about_job(&mut fleet);
    let [first, second] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!([first.event(), second.event()], ["failure"; 2]);
    assert_eq!(first.json["since"], second.json["since"]);
    let count = " It is failing on 200 nodes, newly on 199: n10, n100,";
    assert!(second.text().contains(count), "{second:?}");
}

#[test]
fn the_acknowledgement_for_one_node_leaves_the_catch_up_of_another() {
    for (node, wanted, runs) in [(2, "failure resolved", 1), (3, "failure; failed on n2", 0)] {
        let mut fleet = with_job(json!({ "schedule": DAILY, "start_deadline": "10s" }));
        act(&mut fleet, "next SFS, until 55, stop 3 60, until 90");
        let body = json!({ "reason": "done by hand", "node": format!("n{node}") });
        let done = fleet.post("/v1/jobs/a/ack", &body);
        assert_eq!(done["incident_count"], 1, "{done}");
        let cancelled = done["cancelled_catchups"].to_string();
        assert_eq!(cancelled.contains("n3"), runs == 0, "{done}");
        act(&mut fleet, "until 900");
        assert_eq!(outcome(&mut fleet), wanted);
        assert_eq!(fleet.processes().filter(|it| it.node == "n3").count(), runs);
    }
}

#[test]
fn a_rerun_leaves_out_the_acknowledged_node() {
    let mut fleet = with_job(json!({ "schedule": DAILY }));
    act(&mut fleet, "next SFF, until 65, ack 2, next SSS");
    act(&mut fleet, "post /v1/jobs/a/rerun?at=2026-06-01T00:01:00Z");
    let reruns = fleet.processes().filter(|it| it.trigger == "rerun");
    assert_eq!(Vec::from_iter(reruns.map(|it| it.node.clone())), ["n3"]);
    assert_eq!(outcome(&mut fleet), "failure recovery");
}

#[test]
fn a_lost_run_is_sent_only_if_no_retry_makes_up_for_it() {
    let lose = "next SSS 5, post /v1/jobs/a/run, cut 2 5";
    let lose_long = "next SSS 100, post /v1/jobs/a/run, cut 2 5";
    let keys = json!({
        "idempotent": true, "retries": 1, "retry_backoff": "30s", "start_deadline": "10s",
    });
    let rows = [
        (&*format!("{lose}, wait 90"), ""),
        (&format!("{lose}, wait 5, stop 1 1, wait 90"), ""),
        (&format!("{lose}, wait 10, stop 2, wait 90"), "failure; lost on n2"),
        // The retry is missed, or else lost with its node.
        (&format!("{lose}, wait 10, cut 2, wait 60, remove 2"), "failure resolved"),
        (&format!("{lose_long}, wait 50, cut 2, wait 60, remove 2"), "failure; lost on n2"),
        ("next SFS 5, post /v1/jobs/a/run, cut 2 5, wait 90", "failure; failed on n2"),
    ];
    check(&keys, Some(RetriedLossIsSent), &rows);
}

#[test]
fn a_job_is_not_late_for_the_work_of_a_removed_node() {
    let rows = [("next SSF, until 65, stop 3, until 400", "failure resolved")];
    check(&json!({ "schedule": DAILY, "note": "transient" }), Some(RemovedWorkIsLate), &rows);
    let rows = [("next SSF, until 65, stop 3, wait 30, remove 3, until 400", "failure resolved")];
    check(&json!({ "schedule": DAILY }), Some(RemovedWorkIsLate), &rows);
}

#[test]
fn only_the_catch_up_of_a_node_holds_back_the_message_about_its_miss() {
    let away = "next SSS, until 55, stop 2 100, stop 3";
    let rows = [
        (
            &*format!("{away}, until 90, next SSS 900, until 700"),
            "missed; missed on n2; missed on n3",
        ),
        (&format!("{away} 100, until 90, next SSS 900, until 700"), "; missed on n2; missed on n3"),
    ];
    let keys = json!({ "schedule": DAILY, "start_deadline": "10s" });
    check(&keys, Some(AnyCatchupHoldsMiss), &rows);
}

#[test]
fn a_removed_server_keeps_its_name() {
    let mut fleet = Fleet::new(3, 0, 1);
    act(&mut fleet, "wait 5, cut 3, wait 90");
    fleet.post("/v1/voters", &json!({ "remove": ["n3"] }));
    act(&mut fleet, "wait 5, remove 3, wait 20");
    fleet.deliver_all();
    let messages = fleet.messages();
    let told = Vec::from_iter(messages.iter().map(|it| (it.event(), text(&it.json["node_name"]))));
    assert_eq!(told, [("node_failure", "n3"), ("node_recovery", "n3")]);
}

#[test]
fn the_job_of_a_removed_node_is_not_deleted_by_its_file() {
    let mut fleet = with_job(json!({}));
    reload(&mut fleet.world, 2, &[("dump.conf", "[dump]")]);
    act(&mut fleet, "wait 2, stop 3, wait 30, remove 3, wait 2");
    let why = fleet.get("/v1/jobs/dump.n3/why");
    assert!(text(&why["text"]).contains("by scheduler."), "{why}");
}

#[test]
fn a_miss_has_succeeded_since_only_on_its_own_node() {
    let elsewhere = r#"edit {"tags":{"node":"n3"}}, SSS"#;
    for (steps, has_succeeded) in [("SSS", true), (elsewhere, false), ("SFS", false)] {
        let mut fleet =
            with_job(json!({ "schedule": DAILY, "start_deadline": "10s", "catchup": "skip" }));
        fleet.world.machines[0].launcher.fails_deliveries = true;
        act(&mut fleet, &format!("until 30, crash 2, until 75, reinstall 2, until 200, {steps}"));
        fleet.world.machines[0].launcher.fails_deliveries = false;
        let messages = about_job(&mut fleet);
        let missed = messages.iter().find(|it| it.event() == "missed").expect("it was missed");
        assert_eq!(missed.text().contains("succeeded since"), has_succeeded, "{missed:?}");
    }
}

#[test]
fn a_mail_recommends_what_works_for_its_node() {
    for (steps, wanted, unwanted) in [
        (r#"edit {"tags":{"node":"n2"}}, SFS"#, "bellwether ack a --reason TEXT", "--node"),
        ("SFS", "\nRun again:    bellwether rerun ", "Details:"),
        ("SFS, drain 2", "\nDetails:      bellwether why a", "rerun"),
        ("SFS, post /v1/pause", "\nDetails:      bellwether why a", "rerun"),
        ("SFS, stop 2, wait 30", "\nDetails:      bellwether why a", "rerun"),
        ("SFS", "\nAcknowledge:  bellwether ack a --node n2 --reason TEXT", "ack a --reason"),
    ] {
        let mut fleet = with_job(json!({ "notify": [{ "mail": "ann@example.org" }] }));
        fleet.world.machines[0].launcher.fails_deliveries = true;
        act(&mut fleet, steps);
        fleet.world.machines[0].launcher.fails_deliveries = false;
        fleet.deliver_all();
        let mail = fleet.mails()[0].replace("=\n", "");
        assert!(mail.contains(wanted) && !mail.contains(unwanted), "{steps}: {mail}");
    }
}

#[test]
fn a_run_on_too_few_nodes_names_the_rerun_that_makes_up_for_it() {
    let mut fleet = with_job(json!({ "schedule": DAILY, "run_on": 3 }));
    act(&mut fleet, "drain 3, until 70, undrain 3");
    let problem = fleet.get("/v1/jobs/a/why")["standing_problems"][0]["message"].clone();
    assert!(text(&problem).contains("bellwether rerun a --all --at TIME"), "{problem}");
    act(&mut fleet, "post /v1/jobs/a/rerun?all&at=2026-06-01T00:01:00Z, wait 5");
    assert_eq!(fleet.processes().filter(|it| it.trigger == "rerun").count(), 3);
    assert!(!fleet.get("/v1/jobs/a/why").to_string().contains("did not run"));
}

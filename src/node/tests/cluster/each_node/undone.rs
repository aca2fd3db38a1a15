//! Work that is undone although no run has failed: after a kill, and on a host that was rebuilt.

use std::time::Duration;

use serde_json::{Value, json};

use bellwether_http::Method;

use super::super::fleet::{Fleet, items, text};
use super::super::plan::Fault;
use super::scenarios::{DAILY, about_job, act, check, outcome, with_job};
use crate::Input;

/// The run on n2 hangs, and is killed before the job is late.
const KILLED: &str = "next SSS 600, until 70, next SSS, kill 2";

fn daily_on_n2() -> Value {
    json!({ "schedule": DAILY, "tags": { "node": "n2" } })
}

#[test]
fn a_killed_due_time_makes_its_job_late_until_it_is_done_or_given_up() {
    let rows = [
        (format!("{KILLED}, until 600"), "late"),
        (format!("{KILLED}, until 600, rerun 2, wait 70"), "late recovery"),
        (format!("{KILLED}, until 600, ack, wait 70"), "late resolved"),
        (format!("{KILLED}, wait 5, rerun 2, until 600"), ""),
        (format!("{KILLED}, ack, until 600"), ""),
        (format!("{KILLED}, crash 1 5, until 600"), "late"),
        (format!("{KILLED}, III, until 600"), "late"),
        (format!("{KILLED}, until 600, III, wait 70"), "late"),
        (format!("{KILLED}, III, ack, until 600"), ""),
        ("until 70, next SSS 600, post /v1/jobs/a/run, kill 2, until 900".into(), ""),
    ];
    check(&daily_on_n2(), None, &rows.each_ref().map(|(steps, wanted)| (&**steps, *wanted)));

    let overdue = json!({ "schedule": DAILY, "tags": { "node": "n2" }, "warn_after": "5m" });
    let mut fleet = with_job(overdue);
    act(&mut fleet, "next SSS 3000, until 900, kill 2, wait 300");
    let events = outcome(&mut fleet);
    assert!(events.starts_with("long") && !events.contains("resolved"), "{events}");
    assert_eq!(fleet.get("/v1/jobs/a?fields=state")["state"], "late");

    let why = fleet.get("/v1/jobs/a/why");
    let advice = text(&why["advice"]);
    assert!(advice.contains("bellwether rerun ") && advice.contains("bellwether ack a "), "{why}");

    let frequent = json!({ "schedule": "0 * * * * *", "tags": { "node": "n2" } });
    let idle = format!("{KILLED}, next III, until 600");
    let rows = [
        (format!("{KILLED}, until 600"), ""),
        (idle.clone(), "late"),
        (format!("{idle}, next SSS, wait 130"), "late recovery"),
    ];
    check(&frequent, None, &rows.each_ref().map(|(steps, wanted)| (&**steps, *wanted)));
}

#[test]
fn the_work_of_a_rebuilt_host_is_not_credited_to_another_host() {
    let rerun = "post /v1/jobs/a/rerun?at=2026-06-01T00:01:00Z, wait 5";
    for (rebuilt, other) in [(2, 3), (3, 2)] {
        let both_away = format!("until 20, stop {other} 500, stop {rebuilt}, until 200");
        let caught_up = format!("{both_away}, reinstall {rebuilt}, until 800");
        let both_failed = format!("next SFF, until 70, reinstall {rebuilt}, wait 120, next SSS");
        let repeated = format!("{both_failed}, drain {other}, {rerun}, undrain {other}, {rerun}");
        for (steps, wanted) in [(caught_up, [1, 1, 1]), (repeated, [1, 2, 2])] {
            let mut fleet = with_job(json!({ "schedule": DAILY }));
            act(&mut fleet, &steps);
            let count = |node: &str| fleet.processes().filter(|it| it.node == node).count();
            assert_eq!(["n1", "n2", "n3"].map(count), wanted, "{steps}");
            assert_eq!(fleet.open_incidents(), Vec::<Value>::new(), "{steps}");
        }
    }
}

#[test]
fn the_message_about_a_failed_catch_up_does_not_call_it_a_rerun() {
    let mut fleet = with_job(json!({ "schedule": DAILY }));
    act(&mut fleet, "next SFS, until 20, stop 2 200, until 400");
    let messages = about_job(&mut fleet);
    assert!(messages.iter().any(|it| it.text().contains(", in a catch-up for ")), "{messages:?}");
}

/// The messages of the standing problems.
fn problems(fleet: &mut Fleet) -> Vec<String> {
    let summary = fleet.get("/v1/summary");
    let all = items(&summary["standing_problems"]).iter();
    all.map(|problem| text(&problem["message"]).to_owned()).collect()
}

#[test]
fn a_host_that_returns_without_its_jobs_is_a_standing_problem() {
    let of_tag = "a will not run on n2";
    let of_file = "f.n2 will not run on n2";
    let both = "a and other jobs will not run on n2";
    for (steps, wanted, events) in [
        ("reinstall 2 other, wait 200", of_tag, "problem"),
        ("reinstall 2 other, wait 200, role 4 web", "", "problem problem_recovery"),
        ("reinstall 2 other, wait 200, remove 2", "", "problem problem_recovery"),
        ("reinstall 2 other, wait 200, reinstall 4 other, wait 200", of_tag, "problem"),
        ("reinstall 2 other, wait 200, crash 1 5", of_tag, "problem"),
        ("file 2, reinstall 2 web, wait 200", of_file, "problem"),
        ("file 2, reinstall 2 web, wait 200, crash 1 5", of_file, "problem"),
        ("file 2, reinstall 2 web, wait 200, reinstall 4 web, wait 200", of_file, "problem"),
        ("file 2, reinstall 2 web, wait 200, file 4", "", "problem problem_recovery"),
        ("file 2, reinstall 2 web, wait 200, remove 2", "", "problem problem_recovery"),
        ("file 2, reinstall 2 other, wait 200", both, "problem"),
        ("file 2, reinstall 2 other, wait 200, crash 1 5, wait 30, role 4 web", of_file, "problem"),
        ("file 2, reinstall 2 web, file 4, wait 200", "", ""),
        ("file 2, reinstall 2 web, file 4, wait 200, post /v1/jobs/f.n2/run, unfile 4", "", ""),
        ("file 2, unfile 2, role 2 other", "", ""),
        ("file 2, reinstall 2 web, file 4, wait 700, unfile 4, role 4 other", "", ""),
        ("reinstall 2 web, wait 700, role 4 other, wait 20, crash 1 5", "", ""),
        ("file 2, reinstall 2 other, wait 900, crash 1 5, wait 900", both, "problem"),
        (r#"edit {"run_on":"any"}, reinstall 2 other, wait 200"#, "", ""),
        ("transient, file 2, reinstall 2 other, wait 200", "", ""),
        ("off a, reinstall 2 other, wait 900, on a", of_tag, "problem"),
        ("off a, reinstall 2 other, wait 100, crash 1 5, wait 900, on a", of_tag, "problem"),
        ("reinstall 2 other, wait 900, off a, wait 200, on a", of_tag, "problem"),
        ("reinstall 2 other, wait 900, off a, crash 1 5, wait 200", of_tag, "problem"),
        ("off a, reinstall 2 other, wait 200, role 4 web", "", "problem problem_recovery"),
        ("off a, reinstall 2 other, wait 200, remove 2", "", "problem problem_recovery"),
        ("file 2, off f.n2, reinstall 2 web, wait 900", of_file, "problem"),
        ("file 2, off f.n2, reinstall 2 web, wait 200, crash 1 5", of_file, "problem"),
        ("file 2, off f.n2, reinstall 2 web, wait 200, file 4", "", "problem problem_recovery"),
        ("off a, reinstall 2 web, wait 700, role 4 other, wait 20, on a", "", ""),
        ("file 2 disabled, reinstall 2 web, wait 200", "", ""),
        (r#"edit {"run_on":"any"}, off a, reinstall 2 other, wait 200"#, "", ""),
        (r#"edit {"expires_at":"2026-06-01T00:00:20Z"}, off a, reinstall 2 other"#, "", ""),
        ("transient, off a, reinstall 2 other, wait 200, on a", "", ""),
    ] {
        let mut fleet = with_job(json!({ "tags": { "role": "web" } }));
        // As an agent does. Without any report, the leader would not look at a new node.
        fleet.world.machines[0].host = Some(Box::default());
        fleet.world.input(0, Input::Host(Box::default()));
        if steps.starts_with("transient") {
            fleet.world.watch.is_passive = true;
            fleet.world.machines[1].remove_after = Some(Duration::from_hours(1));
            act(&mut fleet, "stop 2 1, wait 10");
        }
        act(&mut fleet, &format!("{}, wait 200", steps.trim_start_matches("transient, ")));
        let found = problems(&mut fleet);
        let heads = Vec::from_iter(found.iter().filter_map(|it| it.split(':').next()));
        assert_eq!(heads.join("; "), wanted, "{steps}");
        fleet.deliver_all();
        let messages = fleet.messages();
        let told = messages.iter().map(|it| it.event()).filter(|it| it.starts_with("problem"));
        assert_eq!(Vec::from_iter(told).join(" "), events, "{steps}");
    }
}

#[test]
fn a_recovery_and_a_removal_say_that_the_rebuilt_host_is_left_out() {
    let mut fleet = with_job(json!({ "tags": { "role": "web" } }));
    act(&mut fleet, "SFS, cut 2, wait 100, reinstall 2 other, wait 200, SSS, wait 100");
    let recovery = about_job(&mut fleet).pop().expect("a message");
    assert!(recovery.text().contains("It has succeeded without n2"), "{}", recovery.text());
    let messages = fleet.messages();
    assert!(messages.iter().any(|it| it.text().contains("n2 was reinstalled")), "{messages:?}");
    let job = fleet.get("/v1/jobs/a?fields=standing_problems");
    let message = text(&job["standing_problems"][0]["message"]);
    let old = message.rsplit("node remove ").next().expect("a command").trim_end_matches('"');
    let (status, removed) =
        fleet.request(Method::Delete, &format!("/v1/members/{old}"), &Value::Null);
    assert_eq!(status, 200, "{message}");
    assert!(text(&removed["warnings"][0]).starts_with("a will not run on n2"), "{removed}");
}

#[test]
fn the_advice_about_a_silent_node_names_a_repair_before_a_removal() {
    let advice = |fleet: &mut Fleet| {
        fleet.pass_seconds(90);
        text(&fleet.get("/v1/summary")["triage"]["open"][0]["advice"]).to_owned()
    };
    let follower = |fleet: &Fleet| (fleet.world.leader().expect("a leader") + 1) % 3;
    let started = |spares| {
        let mut fleet = Fleet::with_spares(3, spares, 2, 1);
        fleet.pass_seconds(20);
        fleet
    };

    let mut fleet = started(0);
    act(&mut fleet, "cut 4");
    let one = "Run bellwether status on n4. If it will neither return nor be rebuilt: bellwether \
               node remove n4";
    assert_eq!(advice(&mut fleet), one);
    act(&mut fleet, "cut 5");
    let all = "No worker responds; check their connection to the leader, or try: bellwether voters \
               transfer";
    assert_eq!(advice(&mut fleet), all);
    fleet.post("/v1/voters/transfer", &json!({}));

    let mut fleet = Fleet::with_spares(3, 0, 1, 1);
    fleet.pass_seconds(20);
    fleet.world.fault(Fault::Save(3));
    act(&mut fleet, "crash 4 1, wait 20");
    fleet.world.fault(Fault::PutBack(3));
    assert!(advice(&mut fleet).starts_with("A start of n4 from an older copy"));

    let mut fleet = started(1);
    let dead = follower(&fleet) + 1;
    act(&mut fleet, &format!("cut {dead}"));
    let replace = format!("bellwether voters replace n{dead} n4, then bellwether node remove");
    let found = advice(&mut fleet);
    assert!(found.contains(&replace), "{found}");
    fleet.post("/v1/voters/replace", &json!({ "old": format!("n{dead}"), "new": "n4" }));
    act(&mut fleet, &format!("wait 20, remove {dead}"));
}

#[test]
fn a_drained_node_has_runs_left_until_its_last_retry_has_ended() {
    for node in 1..=3 {
        let tags = json!({ "node": format!("n{node}") });
        let keys = json!({ "tags": tags, "retries": 1, "retry_backoff": "40s" });
        let mut fleet = with_job(keys);
        let mut found = Vec::new();
        let start = format!("next FFF 10, post /v1/jobs/a/run, drain {node}");
        for steps in ["wait 1", &start, "wait 15", "wait 120"] {
            act(&mut fleet, steps);
            let members = fleet.get("/v1/members?cluster&_sort=Name");
            found.push(members[node - 1]["remaining_runs"].as_u64());
        }
        assert_eq!(found, [None, Some(1), Some(1), Some(0)], "n{node}");
    }
}

//! Tests of the one list of problems, and of the other keys for the person on call.

use bellwether_scheduler::run::session::RunReport;
use serde_json::json;

use super::groups::{exit, with_troubled_backup};
use super::incidents::ACK;
use super::reruns::{self, fire, rerun};
use super::why::{define, hourly, pass, world};
use super::*;
use crate::types::{Triage, TriageRow};
use FinalState::{Failed, Succeeded};

fn triage(world: &mut World, query: &str) -> Triage {
    let mut summary = world.body(&format!("GET /v1/summary{query}"), 200);
    serde_json::from_value(summary["triage"].take()).unwrap()
}

/// Each row as its depth, state, name and nodes.
#[track_caller]
fn check(rows: &[TriageRow], wanted: &[&str]) {
    let mut found = Vec::new();
    for TriageRow { depth, state, name, nodes, .. } in rows {
        let nodes = Vec::from_iter(nodes.iter().map(|node| node.raw())).join(" ");
        found.push(format!("{}{state} {name} [{nodes}]", ">".repeat(*depth)));
    }
    assert_eq!(found, wanted);
}

fn fail(world: &mut World, name: &str, keys: &str) {
    world.body(&define(name, &format!(r#""schedule":"@manually"{keys}"#)), 201);
    exit(world, name, 1, 1);
}

fn silence(world: &mut World, name: &str) {
    let body = json!({"until": "2026-06-08T00:00:00Z", "note": "by hand"});
    world.body(&format!("POST /v1/jobs/{name}/silence\n\n{body}"), 200);
}

#[test]
fn a_group_has_a_row_for_each_cause_with_the_first_time_and_the_highest_count() {
    let mut world = with_troubled_backup();
    pass(&mut world, 5);
    exit(&mut world, "backup.w6", 6, 2);
    exit(&mut world, "backup.w10", 10, 2);
    let found = triage(&mut world, "");
    check(
        &found.open,
        &["failing backup [w10 w5 w6]", "failing backup [w4]", "missed backup [w2]"],
    );
    assert_eq!((found.open[0].since, found.open[0].count), (Some(why::at(1)), 2));
    assert_eq!((found.verdict.raw(), found.jobs), ("3 problems need attention", 5));
}

#[test]
fn late_children_are_only_stopped_by_their_parent_unless_it_is_silenced() {
    let mut world = world();
    world.body(&hourly(""), 201);
    world.body(&define("b", r#""parent_job":"a""#), 201);
    world.body(&define("c", r#""parent_job":"b""#), 201);
    fail(&mut world, "other", "");
    for hour in 1..4 {
        fire(&mut world, hour, &[Failed]);
    }
    let open = triage(&mut world, "").open;
    check(&open, &["failing a [n1]", "failing other [n1]"]);
    assert_eq!(types::StoppedJobs::in_words(&open[0].stopped_jobs), "b, c");
    silence(&mut world, "a");
    check(&triage(&mut world, "").open, &["failing other [n1]", "late c []", "late b []"]);
}

#[test]
fn an_acknowledgement_is_offered_only_if_it_ends_the_row() {
    let mut world = world();
    world.hear_nodes();
    world.body(&put("holder", r#""lock":"db","warn_after":"1m""#), 201);
    world.body(&hourly(r#","lock":"db","lock_timeout":"24h""#), 201);
    world.body(&define("quiet", r#""schedule":"@manually","expect":"1h""#), 201);
    world.body("POST /v1/jobs/holder/run", 200);
    let run = RunId { group: world.state.applied(), node: node(1), attempt: 1 };
    world.dispatch.report(&world.state, run, RunReport::Running(why::at(0)), world.now);
    pass(&mut world, 60);
    why::run(&mut world, 60, None);
    pass(&mut world, 119);
    let before = triage(&mut world, "").open;
    check(&before, &["late quiet []", "long holder [n1]", ">late a [n1]"]);
    assert!(before[0].can_acknowledge);
    for row in before {
        let job = world.body(&format!("GET /v1/jobs/{}?fields=can_acknowledge", row.name), 200);
        assert_eq!(job["can_acknowledge"] == true, row.can_acknowledge, "{}", row.name);
        world.body(&format!("POST /v1/jobs/{}/ack\n\n{{\"reason\":\"x\"}}", row.name), 200);
        let is_gone = triage(&mut world, "").open.iter().all(|left| left.id != row.id);
        assert_eq!(is_gone, row.can_acknowledge, "{}", row.name);
    }
}

#[test]
fn silenced_jobs_do_not_count_and_hide_no_other() {
    let mut world = world();
    fail(&mut world, "old", "");
    pass(&mut world, 1);
    for number in 0..130 {
        fail(&mut world, &format!("j{number}"), "");
    }
    let found = triage(&mut world, "");
    assert_eq!((found.verdict.raw(), found.omitted), ("More than 100 problems need attention", 31));
    for number in 0..130 {
        silence(&mut world, &format!("j{number}"));
    }
    let found = triage(&mut world, "");
    check(&found.open, &["failing old [n1]"]);
    assert_eq!([found.jobs, found.omitted, found.omitted_silenced], [1, 0, 110]);
    assert!(found.silenced[0].note == "by hand" && !found.silenced[0].author.is_empty());
    silence(&mut world, "old");
    world.talk(&[("GET /v1/summary", r#"200 | ~ No job needs attention | ~ "problem_jobs":131"#)]);
    for number in 0..130 {
        exit(&mut world, &format!("j{number}"), 1, 0);
    }
    assert_eq!(triage(&mut world, "").omitted_ended, 110);
}

#[test]
fn a_scope_has_only_its_own_rows_and_counts() {
    let mut world = world();
    for user in ["ann", "bob"] {
        for name in ["open", "muted", "over"] {
            fail(&mut world, &format!("{user}-{name}"), &format!(r#","run_as_user":"{user}""#));
        }
        silence(&mut world, &format!("{user}-muted"));
        exit(&mut world, &format!("{user}-over"), 1, 0);
    }
    let found = triage(&mut world, "?user=ann");
    assert_eq!([found.omitted, found.omitted_silenced, found.omitted_ended], [0; 3]);
    let wanted = ["failing ann-open [n1]", "failing ann-muted [n1]", "recovered ann-over [n1]"];
    check(&[found.open, found.silenced, found.ended].concat(), &wanted);
}

#[test]
fn incidents_that_have_ended_are_shown_for_a_day() {
    let mut world = with_troubled_backup();
    for number in 4..7 {
        exit(&mut world, &format!("backup.w{number}"), number, 0);
    }
    exit(&mut world, "backup.w6", 6, 1);
    pass(&mut world, 10);
    world.body(&ACK.replace("/a/", "/backup.w2/"), 200);
    let wanted = ["acknowledged backup [w2]", "recovered backup [w4]", "recovered backup [w5]"];
    for (minutes, count) in [(10, 3), (24 * 60 + 5, 1), (25 * 60, 0)] {
        pass(&mut world, minutes);
        check(&triage(&mut world, "").ended, &wanted[..count]);
    }
}

#[test]
fn a_list_of_runs_says_on_request_what_has_followed_a_failure_or_a_miss() {
    let mut world = world();
    world.body(&hourly(""), 201);
    fire(&mut world, 1, &[Failed]);
    reruns::miss(&mut world, 2, 2);
    fire(&mut world, 3, &[Failed]);
    for (time, end) in [("13:00", Succeeded), ("14:00", Succeeded), ("15:00", Failed)] {
        let (group, _) = rerun(&mut world, &format!("rerun?at={time}"));
        world.end(group, 1, end, b"");
    }
    fire(&mut world, 4, &[Succeeded]);
    reruns::miss(&mut world, 5, 6);
    let list = "GET /v1/executions?state=failed,missed&fields=resolution";
    let before = world.ask(list);
    world.body(ACK, 200);
    assert_ne!(header(&world.ask(list), "ETag"), header(&before, "ETag"));
    fire(&mut world, 7, &[Failed]);
    let runs = world.body(list, 200);
    let found = runs.as_array().unwrap().iter().map(|run| run["resolution"].as_str().unwrap_or(""));
    assert_eq!(
        Vec::from_iter(found),
        ["", "acknowledged", "recovered", "repeated", "mended", "mended"]
    );
    world.talk(&[("GET /v1/executions", "200 | ! resolution")]);
}

#[test]
fn nothing_has_followed_a_rerun_that_was_missed() {
    let mut world = world();
    world.body(&hourly(""), 201);
    fire(&mut world, 1, &[Failed]);
    let (group, _) = rerun(&mut world, "rerun?at=13:00");
    world.end(group, 1, FinalState::Missed, b"");
    world.talk(&[(
        "GET /v1/executions?state=failed,missed&fields=state,resolution",
        "200 | ~ missed | ! resolution",
    )]);
}

#[test]
fn the_changes_since_the_last_success_are_one_diff() {
    let mut world = world();
    let good = world.body(&hourly(""), 201)["version"].take();
    fire(&mut world, 1, &[Succeeded]);
    fire(&mut world, 2, &[Failed]);
    for (keys, count) in [
        (r#","note":"call Ann""#, None),
        (r#","timeout":"30m""#, Some(1)),
        (r#","timeout":"30m","cwd":"/x""#, Some(2)),
        ("", None),
    ] {
        world.body(&hourly(keys), 201);
        let found = world.body("GET /v1/jobs/a/versions", 200)[0]["since_success"].take();
        assert_eq!(found["changes"].as_array().map(Vec::len), count, "{keys}");
        assert!(found.is_null() || found["version"] == good, "{found}");
        assert_eq!(world.body("GET /v1/jobs/a/why", 200)["since_success"], found);
    }
}

#[test]
fn a_job_is_frequent_from_seven_times_a_day() {
    for (hours, query, wanted) in [
        ("1-6", ",frequent", "~ later | ! frequent"),
        ("1-7", ",frequent", "! later | ~ frequent"),
        ("1-7", "", "~ later | ! frequent"),
        ("*", ",frequent&until=4h", "! later | ~ frequent"),
        ("1", ",frequent&until=7d", "~ later | ! frequent"),
    ] {
        let mut world = world();
        world.body(&define("a", &format!(r#""schedule":"0 {hours} * * *""#)), 201);
        world.talk(&[(
            &format!("GET /v1/upcoming?fields=later{query}"),
            &format!("200 | {wanted}"),
        )]);
    }
}

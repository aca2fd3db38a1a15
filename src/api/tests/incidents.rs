//! Tests of the list of incidents, of their acknowledgement, and of the reruns that end them.

use serde_json::{Value, json};

use super::reruns::{fire, miss, planned, rerun};
use super::why::{define, hourly, pass, world};
use super::*;
use FinalState::{Failed, Killed, Lost, Missed, Succeeded, TimedOut};
use bellwether_scheduler::schedule::RERUNS_MAX;

pub(super) const ACK: &str = "POST /v1/jobs/a/ack\n\n{\"reason\":\"by hand\"}";
const WITH_PARAM: &str = r#","params":{"N":{"default":"0"}}"#;

/// The job `a` with these `keys`, whose due times from 13:00 on have had these `ends`.
fn after(keys: &str, ends: &[FinalState]) -> World {
    let mut world = world();
    world.talk(&[(&hourly(keys), "201")]);
    for (hour, end) in (1..).zip(ends) {
        match end {
            Missed => miss(&mut world, hour, hour),
            end => fire(&mut world, hour, &[*end]),
        }
    }
    world
}

/// Runs `a` with a value for its parameter. Returns the id of the run.
fn run_with(world: &mut World, value: u32, end: FinalState) -> String {
    world.body(&format!("POST /v1/jobs/a/run\n\n{{\"params\":{{\"N\":\"{value}\"}}}}"), 200);
    let group = world.state.applied().0;
    world.end(group, 1, end, b"no such day\n");
    format!("{group}-n1-1")
}

fn undone(world: &mut World) -> types::UndoneWork {
    serde_json::from_value(world.body("GET /v1/jobs/a/rerun", 200)["undone"].take()).unwrap()
}

/// Does what `bellwether rerun a` does, with success. Returns the hour after noon and the nodes of
/// each rerun.
fn rerun_undone(world: &mut World) -> Vec<(i64, Vec<u32>)> {
    let mut started = Vec::new();
    for due in undone(world).due_times {
        let hour = due.scheduled_for.ms_since(NOON) / 3_600_000;
        let target = match due.execution_id.raw() {
            "" => format!("rerun?at={}:00", 12 + hour),
            id => format!("executions/{id}/rerun"),
        };
        started.push((hour, rerun(world, &target)));
    }
    assert!(undone(world).due_times.is_empty(), "nothing is started twice");
    for (_, (group, nodes)) in &started {
        for node in nodes {
            world.end(*group, *node, Succeeded, b"");
        }
    }
    started.into_iter().map(|(hour, (_, nodes))| (hour, nodes)).collect()
}

fn listed(world: &mut World, query: &str, key: &str) -> Value {
    let list = world.body(&format!("GET /v1/incidents{query}"), 200);
    list.as_array().unwrap().iter().map(|incident| incident[key].clone()).collect()
}

#[test]
fn the_list_has_the_open_incidents_and_those_that_have_ended_since() {
    let mut world = after("", &[Failed, Failed, Succeeded, Lost]);
    world.body(ACK, 200);
    miss(&mut world, 5, 7);
    for (query, key, wanted) in [
        ("", "kind", json!(["missed"])),
        ("?since=12:00", "state", json!(["open", "acknowledged", "recovered"])),
        ("?since=12:00&job=a", "count", json!([3, 1, 2])),
        ("?since=15:30", "acknowledged_reason", json!([null, "by hand"])),
        ("?since=12:00&_start=1&_end=2", "kind", json!(["lost"])),
        ("?state=recovered", "first_scheduled_for", json!(["2026-06-01T13:00:00Z"])),
        ("?since=12:00&user=bob", "kind", json!([])),
    ] {
        assert_eq!(listed(&mut world, query, key), wanted, "{query}");
    }
    world.talk(&[
        ("GET /v1/incidents?since=12:00&_end=1", "200 | X-Total-Count: 3"),
        ("GET /v1/incidents?_end=1001", "400"),
        ("GET /v1/incidents?snice=1h", "400"),
        ("POST /v1/jobs/a/disable", "200"),
        ("GET /v1/incidents", r#"200 | ~ "job_disabled":true"#),
        ("DELETE /v1/jobs/a", "200"),
        ("GET /v1/incidents", "200 | = []"),
        ("GET /v1/incidents?since=1m", r#"200 | ~ "job_deleted":true | ~ "state":"ended""#),
    ]);
}

#[test]
fn an_acknowledgement_needs_a_reason_and_says_what_it_does() {
    let mut world = after("", &[Failed, Missed]);
    for reason in [json!(null), json!(" "), json!(1), json!("x".repeat(5_000))] {
        world.talk(&[(&format!("POST /v1/jobs/a/ack\n\n{}", json!({ "reason": reason })), "400")]);
    }
    world.talk(&[
        ("POST /v1/jobs/a/run", "200"),
        (&ACK.replace("ack", "ack?dry-run"), r#"200 | ~ "incident_count":2"#),
        (ACK, r#"200 | -X-Unchanged | ~ "incident_count":2 | ! "open_runs":[]"#),
        (ACK, r#"200 | X-Unchanged: true | ~ "incidents":[]"#),
        ("GET /v1/audit?action=acknowledge", "200 | X-Total-Count: 1"),
        ("GET /v1/jobs/a/why?at=13:00", r#"200 | ~ It was acknowledged at | ~ test: \"by hand\""#),
        ("GET /v1/jobs/a/why?at=14:00", "200 | ~ It was acknowledged at | ! bellwether rerun"),
        ("GET /v1/jobs/a/rerun?since=12:00", r#"200 | ~ "acknowledged":2"#),
        ("GET /v1/jobs/a/rerun?since=12:00&all", r#"200 | ~ "outcome":"failed""#),
    ]);
    miss(&mut world, 3, 3);
    assert_eq!(planned(&mut world, "?since=12:00"), [3]);
    assert_eq!(undone(&mut world).due_times.len(), 1);
}

#[test]
fn a_job_that_is_only_late_can_be_acknowledged() {
    let mut world = after(r#","expect":"90m""#, &[Succeeded]);
    world.talk(&[(&put("b", r#""parent_job":"a""#), "201")]);
    pass(&mut world, 200);
    world.talk(&[
        (&ACK.replace("/a/", "/b/"), r#"200 | X-Unchanged: true | ~ "late_by_parent":true"#),
        (ACK, r#"200 | -X-Unchanged | ~ "late":true"#),
        ("GET /v1/jobs/a?fields=state", "200 | ~ idle"),
    ]);
}

#[test]
fn a_rerun_of_a_job_repeats_the_last_failures_and_misses_of_its_open_incidents() {
    let all = r#","catchup":"all""#;
    for (keys, ends, hours, doubtful, left) in [
        ("", &[Failed, Succeeded][..], &[][..], 0, json!([])),
        ("", &[Failed, Succeeded, Failed, TimedOut], &[4], 0, json!([])),
        ("", &[Missed, Failed, Missed], &[1, 2, 3], 0, json!([])),
        ("", &[Missed, Succeeded], &[], 0, json!([])),
        (all, &[Missed, Succeeded, Missed, Succeeded], &[1, 3], 0, json!([])),
        (all, &[Missed, Failed, Succeeded, Missed], &[1, 4], 0, json!([])),
        ("", &[Killed], &[], 1, json!([])),
        ("", &[Failed, Killed], &[1], 1, json!([])),
        ("", &[Failed, Lost], &[1], 1, json!(["lost"])),
    ] {
        let mut world = after(keys, ends);
        assert_eq!(undone(&mut world).doubtful.len(), doubtful, "{ends:?}");
        assert!(!undone(&mut world).incomplete, "{ends:?}");
        let rerun: Vec<i64> = rerun_undone(&mut world).iter().map(|(hour, _)| *hour).collect();
        assert_eq!(rerun, hours, "{ends:?}");
        assert_eq!(listed(&mut world, "", "kind"), left, "{ends:?}");
    }
}

#[test]
fn a_rerun_of_a_job_takes_the_newest_due_time_although_an_older_one_has_failed_last() {
    let mut world = after("", &[Failed, Failed]);
    let (group, _) = rerun(&mut world, "rerun?at=13:00");
    world.end(group, 1, Failed, b"");
    assert_eq!(rerun_undone(&mut world), [(2, vec![1])]);
    assert_eq!(listed(&mut world, "", "kind"), json!([]));
}

#[test]
fn a_rerun_of_a_job_says_what_it_leaves_out() {
    let mut world = after("", &[Failed; 4]);
    let few = undone(&mut world);
    assert_eq!((few.due_times.len(), few.earlier.len(), few.failures), (1, 3, 4));
    miss(&mut world, 5, 300);
    let many = undone(&mut world);
    assert_eq!((many.due_times.len(), many.more), (RERUNS_MAX, true));

    let mut world = after(WITH_PARAM, &[Failed]);
    for minute in [70, 80] {
        pass(&mut world, minute);
        run_with(&mut world, 0, Failed);
    }
    assert_eq!(undone(&mut world).earlier.len(), 1);
    assert_eq!(rerun_undone(&mut world).len(), 1, "three tries at the same work");
    assert_eq!(listed(&mut world, "", "kind"), json!([]));
}

#[test]
fn failed_values_are_shown_and_repeated_even_if_the_history_has_dropped_their_runs() {
    for keep in [1, 100] {
        let mut world = after(&format!(r#"{WITH_PARAM},"keep":{keep}"#), &[]);
        let [first, last, _] = [1, 1, 3].map(|value| run_with(&mut world, value, Failed));
        for hour in 1..=3 {
            fire(&mut world, hour, &[Succeeded]);
        }
        let referral = if keep == 1 { format!("404 | ~ incident is {last}") } else { "200".into() };
        world.talk(&[
            (&format!("GET /v1/jobs/a/executions/{last}"), r#"200 | ~ "N":"1" | ~ no such day"#),
            (&format!("GET /v1/jobs/a/executions/{first}"), &referral),
            (&format!("GET /v1/incidents?execution={last}"), "200 | X-Total-Count: 1"),
            ("GET /v1/jobs/a/why", r#"200 | ~ The run has N=\"3\" | ~ "params":{"N":"1"}"#),
        ]);
        assert_eq!(rerun_undone(&mut world).len(), 2);
        assert_eq!(listed(&mut world, "", "params"), json!([]), "keep = {keep}");
    }
}

#[test]
fn a_dropped_run_is_repeated_only_on_the_nodes_where_it_has_failed() {
    let mut world = after(&format!(r#"{WITH_PARAM},"keep":1"#), &[]);
    for id in [2, 3] {
        let worker = member(id, &format!("n{id}"));
        world.apply(Record::Node(Member { server: false, ..worker }));
    }
    world.body("POST /v1/jobs/a/run\n\n{\"params\":{\"N\":\"1\"}}", 200);
    let group = world.state.applied().0;
    for (node, end) in [(1, Succeeded), (2, Failed), (3, Failed)] {
        world.end(group, node, end, b"");
    }
    for hour in 1..=3 {
        fire(&mut world, hour, &[Succeeded; 3]);
    }
    assert_eq!(rerun_undone(&mut world), [(0, vec![2, 3])]);
    assert_eq!(listed(&mut world, "", "kind"), json!([]));
}

#[test]
fn a_callback_that_is_posted_again_after_its_success_has_run() {
    let mut world = world();
    let callback = define("a", r#""schedule":"@at 2026-06-01T13:00:00Z","ephemeral":true"#);
    world.talk(&[(&callback, "201")]);
    fire(&mut world, 1, &[Succeeded]);
    world.talk(&[
        (&callback, r#"201 | X-Unchanged: true | ~ "stage":"succeeded""#),
        ("GET /v1/jobs/a", "404"),
        ("POST /v1/jobs/a/rollback", r#"200 | ~ "stage":"succeeded""#),
        ("GET /v1/jobs/a/why", r#"200 | ~ "slug":"ran" | ~ stored again | ~ succeeded"#),
        ("POST /v1/jobs/a/run?dry-run=effect", "200 | ~ has done this work already"),
    ]);
}

#[test]
fn a_rerun_of_a_missed_run_mends_the_skip_that_it_has_become() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    let run = why::run(&mut world, 60, None);
    let ending = Ending::decided(Missed, store::Reason::Unreachable, why::at(61));
    pass(&mut world, 61);
    world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    world.talk(&[("GET /v1/jobs/a/executions?state=all&fields=id", "200 | ~ -skip")]);
    let (group, _) = rerun(&mut world, &format!("executions/{}-n1-1/rerun", run.group.0));
    world.end(group, 1, Succeeded, b"");
    pass(&mut world, 119);
    world.talk(&[
        ("GET /v1/jobs/a/outcomes?fields=outcome", r#"200 | = [{"outcome":"succeeded"}]"#),
        ("GET /v1/jobs/a?fields=states", r#"200 | = {"states":[]}"#),
    ]);
}

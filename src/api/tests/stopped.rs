//! What the views say about stopped jobs, and about the hosts of a chain.

use super::reruns::{connect_worker, fire, rerun};
use super::why::{define, hourly, pass, world};
use super::*;
use FinalState::{Failed, Killed, Lost, Missed, Succeeded};
use serde_json::{Value, json};

/// The hourly job `a` on `nodes` nodes, with `b` after it and `c` after that. Each of the two has
/// its `run_on`, its `parent_on`, and perhaps the name of its only node.
fn chain(nodes: u32, steps: [&str; 2]) -> World {
    let mut world = world();
    for number in 2..=nodes {
        let worker = Member { server: false, ..member(number, &format!("n{number}")) };
        world.apply(Record::Node(worker));
    }
    world.body(&hourly(""), 201);
    for ((name, parent), step) in [("b", "a"), ("c", "b")].into_iter().zip(steps) {
        let words = Vec::from_iter(step.split(' '));
        let mut keys = json!({"parent_job": parent, "run_on": words[0], "parent_on": words[1]});
        if let Some(node) = words.get(2) {
            keys["tags"] = json!({"node": node});
        }
        let keys = keys.to_string();
        world.body(&define(name, &keys[1..keys.len() - 1]), 201);
    }
    world
}

/// Why the job `name` is stopped; empty if it is not. The filter and `why` must agree.
#[track_caller]
fn reason(world: &mut World, name: &str) -> String {
    let job = world.body(&format!("GET /v1/jobs/{name}?fields=states"), 200);
    let mut states = job["states"].as_array().unwrap().iter();
    let state = states.find(|it| it["state"] == "stopped");
    let reason = state.map_or("", |it| it["reason"].as_str().unwrap());
    let listed = world.body("GET /v1/jobs?state=stopped&fields=name", 200);
    assert_eq!(listed.as_array().unwrap().contains(&json!({"name": name})), state.is_some());
    let why = world.body(&format!("GET /v1/jobs/{name}/why"), 200).to_string();
    assert_eq!(why.contains(&format!("It is stopped: {reason}")), state.is_some(), "{why}");
    reason.to_owned()
}

fn stopped_jobs(object: &Value) -> String {
    let jobs: Option<Vec<_>> = serde_json::from_value(object["stopped_jobs"].clone()).unwrap();
    types::StoppedJobs::in_words(&jobs.unwrap_or_default())
}

#[test]
fn an_incident_stops_the_jobs_that_it_keeps_from_running_on_their_hosts() {
    let each = "parent success";
    let failing = "a is failing on n2";
    let missed = "a was missed on n2";
    for (steps, end, wanted, named) in [
        ([each, each], Succeeded, ["", ""], ""),
        ([each, each], Killed, ["", ""], ""),
        ([each, each], Failed, [failing, failing], "b, c on n2"),
        ([each, each], Lost, ["a was lost on n2"; 2], "b, c on n2"),
        ([each, "any success"], Failed, [failing, "a is failing"], "b on n2; c"),
        (["any success", each], Missed, ["a was missed"; 2], "b, c"),
        (["parent success n1", each], Failed, ["", ""], ""),
        ([each, "parent success n1"], Failed, [failing, ""], "b on n2"),
        ([each, "parent always"], Failed, [failing, ""], "b on n2"),
        ([each, "parent always"], Missed, [missed, missed], "b, c on n2"),
        ([each, "any always"], Missed, [missed, ""], "b on n2"),
        ([each, "parent failure"], Missed, [missed, ""], "b on n2"),
        (["parent always", each], Failed, ["", ""], ""),
        (["parent failure", each], Failed, ["", ""], ""),
    ] {
        let mut world = chain(2, steps);
        world.live.insert(node(2));
        fire(&mut world, 1, &[Succeeded, end]);
        pass(&mut world, 61);
        assert_eq!(["b", "c"].map(|name| reason(&mut world, name)), wanted, "{steps:?} {end:?}");
        assert_eq!(stopped_jobs(&world.body("GET /v1/jobs/a/why", 200)), named, "{steps:?}");
        let summary = world.body("GET /v1/summary", 200);
        let rows = summary["triage"]["open"].as_array().unwrap();
        let row = rows.iter().find(|row| row["job_name"] == "a").unwrap_or(&Value::Null);
        assert_eq!(stopped_jobs(row), named, "{summary}");
        fire(&mut world, 2, &[Succeeded, Succeeded]);
        assert_eq!(["b", "c"].map(|name| reason(&mut world, name)), ["", ""]);
    }
}

#[test]
fn a_miss_stops_a_barrier_until_a_newer_due_time_is_done() {
    for (newer, wanted) in [(&[Succeeded, Missed][..], "a was missed"), (&[Succeeded], "")] {
        let mut world = chain(2, ["any success", "parent success"]);
        connect_worker(&mut world, 2);
        fire(&mut world, 1, &[Succeeded, Missed]);
        fire(&mut world, 2, newer);
        let (group, _) = rerun(&mut world, "rerun?at=13:00");
        world.end(group, 2, Missed, b"");
        assert!(world.state.job_named("a").unwrap().active_incidents()[0].is_overtaken);
        assert_eq!(reason(&mut world, "b"), wanted, "{newer:?}");
    }
}

#[test]
fn a_disabled_job_stops_all_enabled_jobs_below_it_and_changes_their_entity_tag() {
    let mut world = chain(1, ["parent always", "parent success"]);
    let list = "GET /v1/jobs?q=c&fields=state";
    let tag = header(&world.ask(list), "ETag").unwrap().to_owned();
    let is_unchanged = format!("{list}\nIf-None-Match: {tag}");
    world.talk(&[
        (&is_unchanged, "304"),
        (
            "POST /v1/jobs/a/disable",
            "200 | ~ its dependent jobs, without an alert: b, c | ! follow",
        ),
        (&is_unchanged, r#"200 | ~ "state":"stopped""#),
        ("GET /v1/jobs?state=attention", "200 | = []"),
        ("GET /v1/jobs/c/why", "200 | ~ To resume it: bellwether job enable a"),
    ]);
    assert_eq!(stopped_jobs(&world.body("GET /v1/suspensions", 200)[0]), "b, c");
    world.body("POST /v1/jobs/b/disable", 200);
    let reasons = ["b", "c"].map(|name| reason(&mut world, name));
    assert_eq!(reasons, ["", "b is disabled; a is disabled"]);
    assert_eq!(stopped_jobs(&world.body("GET /v1/suspensions", 200)[0]), "c");
}

#[test]
fn a_caller_learns_nothing_of_the_steps_outside_its_scope() {
    for (scope, wanted, named) in [("a,b", "a is failing on n2", "b on n2"), ("a,c", "", "")] {
        let mut world = chain(2, ["parent success"; 2]);
        fire(&mut world, 1, &[Succeeded, Failed]);
        world.peer.set_scope(Scope::default().with_jobs(scope).unwrap());
        assert_eq!(reason(&mut world, &scope[2..]), wanted);
        let why = world.body("GET /v1/jobs/a/why", 200);
        assert_eq!(stopped_jobs(&why), named);
        assert_eq!(why["progress"].is_null(), named.is_empty());
    }
}

#[test]
fn a_dry_run_and_a_plan_say_what_a_node_does_to_a_chain_or_a_roll() {
    let each = "parent success";
    let drain = "POST /v1/members/n2/drain?dry-run=effect\n\n{\"for\":\"1d\"}";
    let stop = "GET /v1/jobs/c?fields=stop";
    for (steps, rolling, request, wanted) in [
        ([each, each], 0, drain, "200 | ! will wait for n2 | ~ a will be caught up"),
        ([each, "any success"], 0, drain, "200 | ~ runs of c will wait for n2"),
        ([each, "any always"], 0, drain, "200 | ! will wait for n2"),
        ([each, "any success"], 1, drain, "200 | ! will wait | ~ not be caught up | ! --for"),
        (["parent failure", each], 0, "POST /v1/jobs/a/run?dry-run=effect", "200 | ! also starts"),
        ([each, each], 1, "POST /v1/jobs/a/run?dry-run=effect", "200 | ~ the roll may stop"),
        ([each, each], 0, stop, r#"200 | ~ "partial":true"#),
        ([each, "any success"], 0, stop, "200 | ~ waits for a success of b | ! partial"),
        ([each, "any always"], 0, stop, "200 | = {}"),
        ([each, each], 1, "GET /v1/upcoming?plan", r#"200 | ~ roll stops there | ~ "rolling":1"#),
        ([each, "parent always"], 0, "GET /v1/upcoming?plan", r#"200 | ~ "parent_on":"always""#),
    ] {
        let mut world = chain(2, steps);
        world.body(&format!("PATCH /v1/jobs/a\n\n{{\"rolling\":{rolling}}}"), 201);
        world.talk(&[(request, wanted)]);
    }
}

#[test]
fn many_hosts_and_many_jobs_are_folded() {
    let mut world = chain(200, ["parent success"; 2]);
    let mut ends = vec![Succeeded; 200];
    ends[100..110].fill(Failed);
    fire(&mut world, 1, &ends);
    let failed = "n101, n102, n103, n104, n105 and 5 more";
    assert_eq!(reason(&mut world, "c"), format!("a is failing on {failed}"));
    let why = world.body("GET /v1/jobs/a/why", 200);
    let done = "n1, n10, n100, n11, n111 and 185 more";
    assert_eq!(why["progress"]["text"], format!("done on {done}; failed on {failed}"));
    assert_eq!(why["progress"]["hosts"][0]["count"], 190);
    for number in 0..bellwether_api_types::steps::EXAMINED_MAX {
        world.body(&define(&format!("d{number}"), r#""parent_job":"a","run_on":"any""#), 201);
    }
    let named = stopped_jobs(&world.body("GET /v1/jobs/a/why", 200));
    assert_eq!(named, format!("b on {failed}; d0, d1, d2, d3, d4 and others"));
}

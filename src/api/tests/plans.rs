//! Tests of what is said about the future of jobs: their nodes, their chains, and what stops them.

use bellwether_job::Spec;
use serde_json::{Value, json};

use super::groups::{deploy, deploy_spec, exit, fleet};
use super::why::{define, pass};
use super::*;
use crate::status::plan::STEPS_MAX;
use crate::types::{PlanStep, UpcomingJob};

const AT_ONE: &str = r#""schedule":"0 13 * * *","timezone":"UTC""#;

fn add(world: &mut World, name: &str, keys: &str) {
    world.body(&define(name, keys), 201);
}

/// `dump` on w2 at 13:00, then `upload` on w3 and `verify` there, and `mail` on any node.
fn with_chain() -> World {
    let mut world = fleet();
    add(&mut world, "dump", &format!(r#"{AT_ONE},"tags":{{"node":"w2"}}"#));
    let upload = r#""parent_job":"dump","tags":{"node":"w3"},"metadata":{"team":"shop"}"#;
    add(&mut world, "upload", upload);
    add(&mut world, "verify", r#""parent_job":"upload","run_on":"parent""#);
    add(&mut world, "mail", r#""parent_job":"dump","run_on":"any""#);
    add(&mut world, "off", r#""parent_job":"dump","disabled":true"#);
    world
}

fn drain(world: &mut World, node: &str, length: Option<&str>) {
    world.body(&format!("POST /v1/members/{node}/drain\n\n{}", json!({"for": length})), 200);
}

/// The worker with this number stops responding.
pub(super) fn lose(world: &mut World, number: u32) {
    world.live.remove(&node(number));
    world.heard_until.remove(&node(number));
    world.dispatch.session_ended(node(number), world.now);
    let condition = store::Condition { cause: store::Impairment::NoResponse, since: NOON };
    world.apply(Record::Condition { node: node(number), condition: Some(condition) });
    world.dispatch.set_condition(node(number), Some(condition));
    world.hear_nodes();
    pass(world, 1);
}

/// Each step as its depth, its name, its share of its nodes, its first node, and its stops.
#[track_caller]
fn check_plans(world: &mut World, query: &str, wanted: &[&str]) {
    let text = world.body(&format!("GET /v1/upcoming?plan&grouped&{query}"), 200).to_string();
    let jobs: Vec<UpcomingJob<'_>> = serde_json::from_str(&text).unwrap();
    let mut found = Vec::new();
    for step in jobs.into_iter().flat_map(|job| job.plan.unwrap().steps) {
        let PlanStep { depth, job_name, wanted_nodes, node_count, nodes, .. } = &step;
        let indent = ">".repeat(*depth);
        let mut line = format!("{indent}{job_name} {wanted_nodes}/{node_count} {}", nodes[0]);
        for stop in &step.stops {
            line += &format!(" {}{}", stop.state, if stop.partial { " in part" } else { "" });
        }
        found.push(line);
    }
    assert_eq!(found, wanted, "{query}");
}

#[test]
fn a_plan_has_the_nodes_and_the_chain_that_a_filter_asks_for() {
    let mut world = with_chain();
    let all = ["dump 1/1 w2", ">mail 1/13 n1", ">upload 1/1 w3", ">>verify 1/1 w3"];
    let without_mail = [all[0], all[2], all[3]];
    let rows: [(&str, &[&str]); 7] = [
        ("", &all),
        ("node=w2", &all),
        ("node=w4", &all[..2]),
        ("metadata[team]=shop", &without_mail),
        ("q=verify", &without_mail),
        ("q=off", &[]),
        ("metadata[team]=shop&node=w4", &[]),
    ];
    for (query, wanted) in rows {
        check_plans(&mut world, query, wanted);
    }
    world.talk(&[
        ("GET /v1/upcoming?metadata[team]=shop", "200 | = []"),
        ("GET /v1/upcoming?node=w3", "200 | = []"),
        ("GET /v1/jobs?node=w3&fields=name", "200 | X-Total-Count: 4"),
        ("GET /v1/jobs?node=w4&fields=name", r#"200 | = [{"name":"mail"},{"name":"off"}]"#),
        ("POST /v1/jobs/off/enable", "200"),
    ]);
    check_plans(&mut world, "q=off", &["dump 1/1 w2", ">off 13/13 n1"]);
    world.peer.set_scope(Scope::default().with_jobs("dump,mail").unwrap());
    check_plans(&mut world, "", &all[..2]);
    check_plans(&mut world, "metadata[team]=shop", &[]);
}

#[test]
fn a_plan_has_the_usual_duration_and_a_limited_number_of_steps() {
    let mut world = with_chain();
    let plan = |world: &mut World| world.body("GET /v1/upcoming?plan", 200)[0]["plan"].take();
    assert_eq!(plan(&mut world)["steps"][0]["usual_ms"], Value::Null);
    for _ in 0..3 {
        exit(&mut world, "dump", 2, 0);
    }
    let runs = world.body("GET /v1/jobs/dump/executions", 200);
    assert_eq!(plan(&mut world)["steps"][0]["usual_ms"], runs[0]["duration_ms"]);
    for number in 4..=STEPS_MAX {
        assert_eq!(plan(&mut world)["more"], Value::Null);
        add(&mut world, &format!("more{number}"), r#""parent_job":"dump""#);
    }
    let plan = plan(&mut world);
    assert_eq!((plan["steps"].as_array().unwrap().len(), &plan["more"]), (STEPS_MAX, &json!(true)));
}

#[test]
fn a_plan_shows_what_a_drain_or_a_pause_stops() {
    let mut world = with_chain();
    deploy(&mut world, "logs.conf", "logs", 2..6);
    drain(&mut world, "w3", None);
    let wanted = [
        "dump 1/1 w2",
        ">mail 1/13 n1",
        ">upload 1/1 w3 drained",
        ">>verify 1/1 w3 drained drained",
        "logs 4/4 w2 drained in part",
    ];
    check_plans(&mut world, "", &wanted);
    check_plans(&mut world, "node=w3&q=logs", &["logs.w3 1/1 w3 drained"]);
    let groups = world.body("GET /v1/jobs?grouped&q=logs&fields=group", 200);
    assert_eq!(groups[0]["group"]["drain"]["reason"], "w3 is drained");
    world.body("POST /v1/jobs/mail/disable\n\n{\"for\":\"10m\"}", 200);
    check_plans(&mut world, "q=mail", &["dump 1/1 w2", ">mail 1/13 n1 disabled"]);
    world.talk(&[("POST /v1/jobs/mail/enable", "200")]);
    world.talk(&[("POST /v1/pause", "200"), ("GET /v1/upcoming", "200 | = []")]);
    check_plans(&mut world, "q=mail", &["dump 1/1 w2 paused", ">mail 1/13 n1 paused"]);
    assert_eq!(world.body("GET /v1/upcoming?plan", 200)[0]["count"], 1);
}

#[test]
fn a_job_names_a_drain_only_if_that_stops_its_next_run() {
    let caught_up = "w2 is drained until 14: its due times there are caught up";
    let missed = "w2 is drained: it misses its due times";
    let on_w2 = r#""tags":{"node":"w2"}"#;
    let rows = [
        (on_w2, None, missed, "w2 is drained: it waits for a success of a"),
        (on_w2, Some("2h"), caught_up, "w2 is drained until 14: it waits"),
        (on_w2, Some("1h"), "", ""),
        (r#""tags":{"node":"w3"}"#, None, "", ""),
        (r#""run_on":"any""#, None, "", ""),
        (r#""run_on":"all""#, None, "w2 is drained: it runs only on its other nodes", ""),
        (r#""run_on":"all""#, Some("2h"), caught_up, "w2 is drained until 14: it waits"),
        (r#""run_on":13"#, Some("2h"), "w2 is drained until 14: it runs only on its other", ""),
        (r#""disabled":true,"tags":{"node":"w2"}"#, None, "", ""),
    ];
    for (keys, length, of_job, of_child) in rows {
        let mut world = fleet();
        add(&mut world, "a", &format!("{AT_ONE},{keys}"));
        add(&mut world, "b", r#""parent_job":"a","run_on":"any""#);
        drain(&mut world, "w2", length);
        for (name, wanted) in [("a", of_job), ("b", of_child)] {
            let job = world.body(&format!("GET /v1/jobs/{name}?fields=drain"), 200);
            let text = |key| job["drain"][key].as_str().unwrap_or_default();
            let until = text("until").get(11..13).map(|hour| format!(" until {hour}"));
            let found =
                format!("{}{}: {}", text("reason"), until.unwrap_or_default(), text("effect"));
            let is_right =
                if wanted.is_empty() { found == ": " } else { found.starts_with(wanted) };
            assert!(is_right, "{name} with {keys} and {length:?}: {found}");
        }
    }
}

#[test]
fn a_plan_shows_what_a_dead_node_stops() {
    let mut world = with_chain();
    deploy(&mut world, "logs.conf", "logs", 2..6);
    let ship = Spec {
        name: "ship".into(),
        parent_job: "logs".into(),
        command: "true".into(),
        ..Spec::default()
    };
    deploy_spec(&mut world, "logs.conf", &ship, 2..6);
    lose(&mut world, 3);
    let wanted = [
        "dump 1/1 w2",
        ">mail 1/13 n1",
        ">upload 1/1 w3 no_response",
        ">>verify 1/1 w3 no_response no_response",
        "logs 4/4 w2 no_response in part",
        ">ship 4/4 w2 no_response in part no_response in part",
    ];
    check_plans(&mut world, "", &wanted);
    let group = &world.body("GET /v1/jobs?grouped&q=logs&fields=group", 200)[0]["group"];
    assert_eq!(group["stop"]["reason"], "w3 does not respond");
    assert_eq!(group["drain"], Value::Null);
}

#[test]
fn a_job_names_a_dead_node_only_if_that_stops_its_next_run() {
    let dead = "w2 does not respond";
    let both = "w2 does not respond, and w3 is drained";
    for (keys, of_job, of_child, drain_of_job) in [
        (r#""tags":{"node":"w2"}"#, dead, dead, ""),
        (r#""tags":{"node":"w3"}"#, "w3 is drained", "w3 is drained", "w3 is drained"),
        (r#""tags":{"node":"w4"}"#, "", "", ""),
        (r#""run_on":"any""#, "", "", ""),
        (r#""run_on":"all""#, both, both, "w3 is drained"),
        (r#""run_on":12"#, both, "", ""),
        (r#""run_on":11"#, "", "", ""),
        (r#""disabled":true,"tags":{"node":"w2"}"#, "", "", ""),
    ] {
        let mut world = fleet();
        add(&mut world, "a", &format!("{AT_ONE},{keys}"));
        add(&mut world, "b", r#""parent_job":"a","run_on":"any""#);
        drain(&mut world, "w3", None);
        lose(&mut world, 2);
        for (name, key, wanted) in
            [("a", "stop", of_job), ("b", "stop", of_child), ("a", "drain", drain_of_job)]
        {
            let job = world.body(&format!("GET /v1/jobs/{name}?fields={key}"), 200);
            let reason = job[key]["reason"].as_str().unwrap_or_default();
            assert_eq!(reason, wanted, "{key} of {name} with {keys}");
        }
        for (name, wanted) in [("b", of_child), ("a", of_job)] {
            let why = format!("GET /v1/jobs/{name}/why");
            let stop = world.body(&why, 200)["stop"].take();
            assert_eq!(stop["reason"].as_str().unwrap_or_default(), wanted, "{name} with {keys}");
            world.body(&format!("DELETE /v1/jobs/{name}"), 200);
            assert_eq!(world.body(&why, 200)["stop"], Value::Null, "deleted {name} with {keys}");
        }
    }
}

#[test]
fn the_dry_run_of_a_drain_says_what_becomes_of_each_job() {
    let caught_up = "a will be caught up there after the drain";
    let left_out = "a will start only on the other nodes, and not be caught up";
    let on_w2 = r#""tags":{"node":"w2"}"#;
    for (keys, length, wanted, has_hint) in [
        (on_w2, None, Some("a will be missed until the drain ends"), true),
        (on_w2, Some("2h"), Some(caught_up), false),
        (r#""run_on":"all""#, None, Some(left_out), true),
        (r#""run_on":"all""#, Some("2h"), Some(caught_up), false),
        (r#""run_on":13"#, None, Some(left_out), false),
        (r#""run_on":13"#, Some("2h"), Some(left_out), false),
        (r#""run_on":12"#, None, None, false),
        (r#""run_on":"any""#, None, None, false),
    ] {
        let mut world = fleet();
        add(&mut world, "a", &format!("{AT_ONE},{keys}"));
        let request =
            format!("POST /v1/members/w2/drain?dry-run=effect\n\n{}", json!({"for": length}));
        let text = world.body(&request, 200).to_string();
        let is_right = wanted.map_or(!text.contains("the runs of a"), |it| text.contains(it));
        assert!(is_right, "{keys} and {length:?}: {text}");
        assert_eq!(text.contains("--for DURATION"), has_hint, "{keys} and {length:?}: {text}");
    }
}

#[test]
fn the_dry_run_of_a_drain_takes_the_due_time_of_a_dependent_job_from_its_chain() {
    for (node, length, wanted) in [
        ("w3", "30m", &[][..]),
        ("w3", "2h", &["the runs of upload will be caught up there after the drain"]),
        ("w3", "20h", &["runs of upload will be lost there in the drain"]),
        ("w2", "20h", &["runs of dump will be lost there in the drain"]),
    ] {
        let body = json!({"for": length});
        let request = format!("POST /v1/members/{node}/drain?dry-run=effect\n\n{body}");
        let effect = with_chain().body(&request, 200)["effect"].take();
        let texts = effect["consequences"].as_array().unwrap().iter().map(|it| &it["text"]);
        assert_eq!(Vec::from_iter(texts), wanted, "{node} for {length}");
    }
}

#[test]
fn the_summary_has_the_drains_and_the_end_of_an_expected_absence() {
    let mut world = with_chain();
    drain(&mut world, "w3", Some("2h"));
    drain(&mut world, "w2", None);
    lose(&mut world, 3);
    let summary = world.body("GET /v1/summary?q=nothing", 200);
    let until = "2026-06-01T14:00:00Z";
    assert_eq!(
        summary["drained"],
        json!([{"node_name": "w2"}, {"node_name": "w3", "until": until}])
    );
    let away = &summary["triage"]["silenced"][0];
    assert_eq!((&away["state"], &away["expected_until"]), (&json!("away"), &json!(until)));
}

#[test]
fn a_job_says_who_is_notified_as_far_as_the_caller_may_know() {
    let mut world = fleet();
    let rule = json!({
        "mail": "ann@example.org", "webhook": "https://hooks.example.org/s3cret",
        "on": ["failure"], "after": 2,
    });
    add(&mut world, "a", &format!(r#"{AT_ONE},"notify":[{rule}]"#));
    add(&mut world, "b", AT_ONE);
    let one = |to| json!({"to": to, "on": ["failure"], "after": 2, "of_job": true});
    for (role, webhook) in [(Role::Admin, "https://hooks.example.org"), (Role::Read, "a webhook")] {
        world.peer = peer(Some(role));
        let found = world.body("GET /v1/jobs/a?fields=recipients", 200);
        assert_eq!(found, json!({"recipients": [one("ann@example.org"), one(webhook)]}));
    }
    world.talk(&[("GET /v1/jobs/b?fields=recipients", r#"200 | = {"recipients":[]}"#)]);
}

//! Tests of groups: the jobs from the same section of the same file on several nodes.

use bellwether_job::node_files::Source;
use bellwether_job::{Draft, Spec, ValidJob};
use bellwether_scheduler::store::Inputs;
use serde_json::{Value, json};

use super::*;
use crate::change::{Times, put_of};
use crate::jobs::definition::context;
use crate::status::groups::CAUSES_MAX;

const HOSTS: u32 = 12;

/// The server `n1`, and the workers `w2` to `w13`.
pub(super) fn fleet() -> World {
    let mut world = why::world();
    for number in workers() {
        let member = member(number, &format!("w{number}"));
        world.apply(Record::Node(Member { server: false, ..member }));
        world.live.insert(node(number));
        world.heard_until.insert(node(number), Mono(u64::MAX));
        world.dispatch.session_began(&world.state, node(number), world.now);
    }
    world
}

fn workers() -> std::ops::Range<u32> {
    2..2 + HOSTS
}

/// Stores the jobs that `file` defines with `section` on these workers.
pub(super) fn deploy(world: &mut World, file: &str, section: &str, hosts: std::ops::Range<u32>) {
    let spec = Spec {
        name: section.into(),
        schedule: "0 3 * * *".into(),
        command: "true".into(),
        timezone: "UTC".into(),
        ..Spec::default()
    };
    deploy_spec(world, file, &spec, hosts);
}

pub(super) fn deploy_spec(world: &mut World, file: &str, spec: &Spec, hosts: std::ops::Range<u32>) {
    for number in hosts {
        let source = Source { node: format!("w{number}"), path: format!("/etc/jobs.d/{file}") };
        let draft = Draft::parse(&spec.to_bytes()).unwrap();
        let job: ValidJob = source.define(draft, &context(&world.view())).unwrap();
        let put = put_of(&world.view(), &job, Times { mark: None, anchor: None });
        world.apply(Record::JobPut(put));
    }
}

/// Lets a run of `name` on the node with this number end with `status`.
pub(super) fn exit(world: &mut World, name: &str, number: u32, status: i32) {
    exit_after(world, name, number, status, "");
}

/// The same for a run that has printed `output`.
fn exit_after(world: &mut World, name: &str, number: u32, status: i32, output: &str) {
    let job = world.state.job_named(name).unwrap();
    world.apply(Record::Claim(Claim {
        job: job.id,
        version: job.version,
        due: None,
        clock_era: 0,
        trigger: FireTrigger::Manual,
        targets: vec![node(number)],
        parent: None,
        inputs: Inputs::default(),
    }));
    let run = RunId { group: world.state.applied(), node: node(number), attempt: 1 };
    let end = if status == 0 { FinalState::Succeeded } else { FinalState::Failed };
    let decided = Ending::decided(end, store::Reason::Killed, world.now.wall);
    let ending = Ending { reason: None, exit_code: Some(status), ..decided };
    world.apply(Record::Finished(Finished { run, ending, tail: output.into() }));
}

fn miss(world: &mut World, name: &str, reason: SkipReason) {
    world.skip(name, world.now.wall.second(), reason);
}

/// `backup` has been missed on `w2`, is disabled on `w3`, and fails in two ways on `w4` to `w6`.
pub(super) fn with_troubled_backup() -> World {
    let mut world = fleet();
    deploy(&mut world, "backup.conf", "backup", workers());
    world.now.wall = why::at(1);
    miss(&mut world, "backup.w2", SkipReason::WindowPassed);
    world.body("POST /v1/jobs/backup.w3/disable", 200);
    for (number, status) in [(4, 1), (5, 2), (6, 2), (7, 0)] {
        exit(&mut world, &format!("backup.w{number}"), number, status);
    }
    world
}

fn values(list: &Value, key: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[key].clone()).collect()
}

#[test]
fn each_host_counts_once_and_those_with_the_same_cause_share_a_part() {
    let mut world = with_troubled_backup();
    let summary = world.body("GET /v1/summary", 200);
    let group = &summary["problem_groups"][0];
    assert_eq!(group["text"], "7 of 12 hosts fine, 3 failing, 1 missed, 1 disabled");
    let parts = &group["parts"];
    assert_eq!(values(parts, "state"), json!(["failing", "failing", "missed", "disabled", "fine"]));
    let fine = ["w10", "w11", "w12", "w13", "w7", "w8", "w9"];
    assert_eq!(values(parts, "nodes"), json!([["w5", "w6"], ["w4"], ["w2"], ["w3"], fine]));
    assert_eq!((&summary["problem_jobs"], &summary["disabled_jobs"]), (&json!(4), &json!(1)));
    assert_eq!(summary["problems"].as_array().unwrap().len(), 4, "the released list has jobs");
    let mut listed = group.clone();
    listed["recent"] = "f".into();
    listed["last_duration_ms"] = 0.into();
    listed["last_finished_at"] = "2026-06-01T12:01:00Z".into();
    assert_eq!(world.body("GET /v1/jobs?grouped&fields=name,group", 200)[0]["group"], listed);
}

#[test]
fn lists_have_one_item_for_a_group_only_on_request() {
    let mut world = with_troubled_backup();
    deploy(&mut world, "a.conf", "audit", workers());
    deploy(&mut world, "one.conf", "alone", 2..3);
    let lanes = "GET /v1/timeline/lanes";
    world.talk(&[
        ("GET /v1/jobs", "200 | X-Total-Count: 25 | ! \"group\""),
        ("GET /v1/jobs?grouped&_end=1&fields=name,group", "200 | X-Total-Count: 3 | ~ backup.conf"),
        ("GET /v1/jobs?grouped&_sort=name&_end=1&fields=name", r#"200 | = [{"name":"alone.w2"}]"#),
        // Who selects the item of a group gets all its jobs.
        ("GET /v1/jobs?grouped&q=w1&fields=name,group", "200 | X-Total-Count: 8 | ! \"group\""),
        ("GET /v1/jobs?group=backup", "200 | X-Total-Count: 12 | ! audit"),
        ("GET /v1/jobs?group=back", "200 | = []"),
        ("GET /v1/jobs?state=attention", "200 | X-Total-Count: 4 | ! backup.w3"),
        ("GET /v1/jobs?state=attention&grouped", "200 | X-Total-Count: 4"),
        ("GET /v1/jobs?state=idle&grouped&q=audit", "200 | X-Total-Count: 1"),
        ("GET /v1/upcoming", "200 | X-Total-Count: 24 | ! \"jobs\""),
        ("GET /v1/upcoming?grouped", "200 | X-Total-Count: 3 | ~ \"jobs\":11 | ~ alone.w2"),
        (lanes, "200 | ~ backup.w4 | ~ \"omitted_jobs\":5"),
        (&format!("{lanes}?grouped"), "200 | ! backup.w | ~ \"jobs\":12 | ~ \"omitted_jobs\":0"),
        ("GET /v1/executions?job=backup", "200 | X-Total-Count: 4 | ~ backup.w7"),
        ("GET /v1/executions?job=back", "404"),
        ("GET /v1/executions?node=w2&state=missed", "200 | X-Total-Count: 1 | ~ backup.w2"),
        ("GET /v1/executions?node=w3&state=missed", "200 | = []"),
        ("POST /v1/jobs/audit.w2/run", "200"),
        ("GET /v1/busy", "200 | ~ \"job_group\":\"audit\" | ~ \"activity\":\"queued\""),
        (&put("backup", r#""run_on":"any""#), "201"),
        ("GET /v1/executions?job=backup", "200 | = []"),
    ]);
}

#[test]
fn the_same_section_in_another_file_is_another_group() {
    let mut world = fleet();
    deploy(&mut world, "db.conf", "backup", 2..4);
    deploy(&mut world, "web.conf", "backup", 4..7);
    let groups = values(&world.body("GET /v1/jobs?grouped&fields=group", 200), "group");
    assert_eq!(values(&groups, "file"), json!(["db.conf", "web.conf"]));
    assert_eq!(values(&groups, "text"), json!(["2 of 2 hosts fine", "3 of 3 hosts fine"]));
    deploy(&mut world, "web.conf", "backup", 2..4);
    let groups = values(&world.body("GET /v1/jobs?grouped&fields=group", 200), "group");
    assert_eq!(values(&groups, "text"), json!(["5 of 5 hosts fine"]));
}

#[test]
fn a_group_has_only_the_jobs_in_the_scope() {
    let mut world = with_troubled_backup();
    let scope = Scope::default().with_jobs("backup.w4,backup.w7").unwrap();
    world.peer = peer(Some(Role::Read)).with_scope(scope);
    let hidden = "! w2 | ! w3 | ! w5 | ! w8 | ! \":12";
    for (path, shown) in [
        ("summary", "1 of 2 hosts fine, 1 failing"),
        ("jobs?grouped&fields=name,group", "1 of 2 hosts fine, 1 failing"),
        ("jobs?group=backup&fields=name", "backup.w7"),
        ("upcoming?grouped", "\"jobs\":2"),
        ("timeline/lanes?grouped", "\"jobs\":2"),
        ("executions?job=backup&state=all", "backup.w4"),
    ] {
        world.talk(&[(&format!("GET /v1/{path}"), &format!("200 | ~ {shown} | {hidden}"))]);
    }
    let scope = Scope::default().with_jobs("other").unwrap();
    world.peer = peer(Some(Role::Read)).with_scope(scope);
    world.talk(&[("GET /v1/executions?job=backup", "404")]);
}

#[test]
fn hosts_with_the_same_exit_status_are_told_apart_by_their_last_line() {
    let mut world = fleet();
    deploy(&mut world, "backup.conf", "backup", 2..6);
    for (number, output) in [
        (2, "dumping\nw2: no space for 17 MB\n"),
        (3, "connection refused\n"),
        (4, "w4: no space for 2048 MB\n\n"),
        (5, ""),
    ] {
        exit_after(&mut world, &format!("backup.w{number}"), number, 1, output);
    }
    let summary = world.body("GET /v1/summary", 200);
    let nodes = values(&summary["problem_groups"][0]["parts"], "nodes");
    assert_eq!(nodes, json!([["w2", "w4"], ["w3"], ["w5"]]));
}

#[test]
fn the_next_run_of_a_group_is_the_first_of_any_host() {
    let mut world = fleet();
    deploy(&mut world, "backup.conf", "backup", 2..5);
    world.talk(&[
        ("POST /v1/jobs/backup.w2/disable\n\n{\"for\":\"48h\"}", "200"),
        ("GET /v1/jobs?grouped&fields=next_run,group", "200 | ~ 2026-06-02T03:00:00Z | ~ 2 of 3"),
    ]);
}

#[test]
fn causes_beyond_the_limit_share_a_part() {
    let mut world = fleet();
    deploy(&mut world, "backup.conf", "backup", workers());
    for number in workers() {
        exit(&mut world, &format!("backup.w{number}"), number, number.try_into().unwrap());
    }
    let summary = world.body("GET /v1/summary", 200);
    let group = &summary["problem_groups"][0];
    assert_eq!(group["text"], "12 of 12 hosts failing");
    assert_eq!(group["parts"].as_array().unwrap().len(), CAUSES_MAX + 1);
    assert_eq!(group["parts"][0]["states"][0]["reason"], "other causes");
    assert_eq!(group["parts"][0]["nodes"], json!(["w8", "w9"]));
}

#[test]
fn a_job_with_two_kinds_of_problems_counts_once() {
    for (failing, missed, wanted) in
        [(0..150, 0..150, 150), (0..241, 0..241, 241), (0..150, 150..300, 300)]
    {
        let mut world = World::new();
        for number in 0..300 {
            world.body(&why::define(&format!("j{number}"), r#""schedule":"@daily""#), 201);
        }
        for number in failing {
            exit(&mut world, &format!("j{number}"), 1, 1);
        }
        world.now.wall = why::at(1);
        for number in missed {
            miss(&mut world, &format!("j{number}"), SkipReason::WindowPassed);
        }
        assert_eq!(world.body("GET /v1/summary", 200)["problem_jobs"], wanted);
    }
}

#[test]
fn many_problems_of_one_kind_do_not_hide_another_kind_or_an_older_job() {
    let mut world = fleet();
    world.body(&why::define("report", r#""schedule":"@daily","run_on":"any""#), 201);
    world.body(&put("invoices", r#""run_on":"any""#), 201);
    world.now.wall = why::at(1);
    miss(&mut world, "report", SkipReason::WindowPassed);
    exit(&mut world, "invoices", 1, 1);
    world.now.wall = why::at(2);
    for section in 0..10 {
        deploy(&mut world, "all.conf", &format!("s{section}"), workers());
        for number in workers() {
            exit(&mut world, &format!("s{section}.w{number}"), number, 1);
        }
    }
    let summary = world.body("GET /v1/summary", 200);
    assert_eq!(summary["problem_jobs"], 122);
    let names = values(&summary["problem_groups"], "name");
    let names = names.as_array().unwrap();
    assert_eq!(names.len(), 12);
    assert_eq!(names[..5], ["s0", "s1", "s2", "invoices", "report"]);
}

#[test]
fn a_job_that_has_failed_on_several_nodes_does_not_blame_the_last() {
    let mut world = fleet();
    world.body(&put("a", r#""run_on":"any""#), 201);
    for number in [2, 3, 2, 4] {
        exit(&mut world, "a", number, 1);
    }
    let state = world.body("GET /v1/jobs/a?fields=states", 200)["states"][0].take();
    let found = [&state["count"], &state["nodes_in_all"], &state["node_name"]];
    assert_eq!(found, [&json!(4), &json!(3), &json!("w4")]);
}

#[test]
fn the_job_of_a_node_that_has_left_names_the_way_to_be_rid_of_it() {
    let mut world = fleet();
    deploy(&mut world, "backup.conf", "backup", 2..3);
    let left = Member { server: false, state: MemberState::Left, ..member(2, "w2") };
    world.apply(Record::Node(Member { ..left }));
    world.now.wall = why::at(15 * 60);
    miss(&mut world, "backup.w2", SkipReason::NoNode);
    for path in ["summary", "jobs/backup.w2/why"] {
        world.talk(&[(&format!("GET /v1/{path}"), "200 | ~ bellwether node remove w2")]);
    }
}

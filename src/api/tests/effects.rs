//! Tests of what a dry run says that a change would do.

use serde_json::json;

use super::reruns::fire;
use super::why::{hourly, world};
use super::*;
use crate::types::{DryRunKeys, Effect};

#[track_caller]
fn effect(world: &mut World, request: &str) -> Effect {
    let before = world.state.applied();
    let sign = if request.contains('?') { '&' } else { '?' };
    let body = world.body(&format!("{request}{sign}dry-run=effect&pretty"), 200);
    assert_eq!(world.state.applied(), before, "{request}");
    serde_json::from_value::<DryRunKeys>(body).unwrap().effect.unwrap()
}

#[track_caller]
fn check(world: &mut World, rows: &[(&str, &[&str])]) {
    for (request, wanted) in rows {
        let found = effect(world, request).consequences;
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.text.raw())), *wanted, "{request}");
    }
}

#[test]
fn a_start_names_the_jobs_that_will_follow() {
    let mut world = world();
    for (name, keys) in [
        ("a", ""),
        ("b", r#""parent_job":"a""#),
        ("c", r#""parent_job":"b""#),
        ("off", r#""parent_job":"a","disabled":true"#),
        ("after-off", r#""parent_job":"off""#),
    ] {
        world.body(&put(name, keys), 201);
    }
    check(
        &mut world,
        &[
            ("POST /v1/jobs/a/run", &["its success also starts b, c"]),
            ("POST /v1/jobs/c/run", &[]),
            (
                "POST /v1/jobs/off/run",
                &["it runs although it is disabled", "its success also starts after-off"],
            ),
        ],
    );
    let admin = world.peer.clone();
    world.peer.set_scope(Scope::default().with_jobs("a,b").unwrap());
    check(
        &mut world,
        &[("POST /v1/jobs/a/run", &["its success also starts b and a job that is not yours"])],
    );
    world.peer = admin;
    world.body("POST /v1/jobs/a/run", 200);
    let last = effect(&mut world, "POST /v1/pause").consequences.pop().unwrap();
    assert_eq!(last.text.raw(), "the runs of b, c will wait for the end of the pause");
    world.body("POST /v1/pause", 200);
    let wanted =
        ["1 earlier run will go on as well", "its dependent jobs wait for the end of the pause"];
    check(&mut world, &[("POST /v1/jobs/a/run?force", &wanted)]);
}

#[test]
fn only_the_first_of_very_many_children_are_examined() {
    let mut world = world();
    world.body(&put("a", ""), 201);
    let child =
        |number| json!({"name": format!("c{number}"), "parent_job": "a", "command": "true"});
    let children = serde_json::Value::from_iter((0..1_001).map(child));
    world.body(&format!("POST /v1/restore\n\n{children}"), 200);
    let found = effect(&mut world, "POST /v1/jobs/a/run").consequences;
    let text = found[0].text.raw();
    assert!(text.ends_with("many other jobs, if they are enabled") && text.len() < 200, "{text}");
}

#[test]
fn a_rerun_says_if_it_repeats_work_that_may_be_done() {
    let mut world = world();
    world.body(&hourly(""), 201);
    for (hour, end) in [(1, FinalState::Failed), (2, FinalState::Succeeded), (3, FinalState::Lost)]
    {
        fire(&mut world, hour, &[end]);
    }
    world.body("POST /v1/jobs/a/silence\n\n{\"for\":\"1h\"}", 200);
    let history = "a restored job will lack the history of 3 runs; at most the last 10 due times \
                   stay in the list of all runs";
    check(
        &mut world,
        &[
            ("POST /v1/jobs/a/rerun?at=13:00", &[]),
            ("POST /v1/jobs/a/rerun?all&at=14:00", &["this due time has already succeeded on n1"]),
            (
                "POST /v1/jobs/a/rerun?force&at=15:00",
                &["this due time was lost, and may have succeeded, on n1"],
            ),
            ("DELETE /v1/jobs/a", &[history, "a restored job will not be silenced"]),
        ],
    );
    let by_hand = "a manual run has succeeded since, and may have done this work";
    for (end, wanted) in [(FinalState::Failed, &[][..]), (FinalState::Succeeded, &[by_hand])] {
        world.body("POST /v1/jobs/a/run", 200);
        world.end(world.state.applied().0, 1, end, b"");
        check(&mut world, &[("POST /v1/jobs/a/rerun?at=13:00", wanted)]);
    }
}

#[test]
fn a_change_says_what_becomes_of_open_runs() {
    let mut world = world();
    world.talk(&[
        (&put("a", r#""lock":"db","concurrency":"replace""#), "201"),
        (&put("b", r#""lock":"db""#), "201"),
        ("POST /v1/jobs/a", "200 | X-Execution-Group: 6"),
        ("POST /v1/jobs/b", "200 | X-Execution-Group: 7"),
    ]);
    let pause = "this suspends 2 jobs; due times within the pause follow each job's catchup when \
                 it ends";
    let skips = "this suspends 2 jobs; due times within the pause are not caught up, even that \
                 of a job that runs only once, unless that job is ephemeral";
    check(
        &mut world,
        &[
            ("POST /v1/jobs/a", &["1 open run will be replaced"]),
            ("DELETE /v1/jobs/a", &["1 open run will continue"]),
            ("DELETE /v1/jobs/a?kill", &["1 open run will be killed"]),
            ("DELETE /v1/jobs/b", &["1 queued run will not start"]),
            (
                "POST /v1/jobs/a/executions/6-n1-1/kill",
                &["the run on n1 will be terminated, and not retried"],
            ),
            ("POST /v1/jobs/b/executions/7-n1-1/kill", &["the run will not start"]),
            ("POST /v1/pause", &[pause, "1 open run will continue"]),
            ("POST /v1/pause?skip", &[skips, "1 open run will continue"]),
        ],
    );
}

#[test]
fn a_rollback_shows_each_key_that_it_changes_but_no_secret() {
    let mut world = world();
    world.body(&put("a", r#""env":{"KEY":"hunter2"}"#), 201);
    world.body(&put("a", r#""retries":2"#), 201);
    let changes = effect(&mut world, "POST /v1/jobs/a/rollback").changes;
    let keys = BTreeSet::from_iter(changes.iter().map(|it| it.key.raw()));
    assert_eq!(keys, ["env.KEY", "retries"].into());
    assert!(!format!("{changes:?}").contains("hunter2"), "{changes:?}");
}

//! What the views say about work that is still owed, and about commands that hold work back.

use super::reruns::{connect_worker, fire, planned, rerun};
use super::why::{at, define, hourly, pass, world};
use super::*;
use FinalState::{Failed, Missed, Succeeded};
use bellwether_scheduler::store::{Inputs, Operation, Reason, Retry};

/// Two nodes, the hourly job `a` with these `keys`, and its child.
fn family(keys: &str) -> World {
    let mut world = world();
    world.apply(Record::Node(Member { server: false, ..member(2, "n2") }));
    let child = define("child", r#""parent_job":"a","run_on":"parent""#);
    world.talk(&[(&hourly(keys), "201"), (&child, "201")]);
    world
}

/// Claims the due time of `a` at 13:00 on both nodes.
fn open_fire(world: &mut World) {
    pass(world, 60);
    let job = world.state.job_named("a").unwrap();
    world.apply(Record::Claim(Claim {
        job: job.id,
        version: job.version,
        due: Some(at(60).second()),
        clock_era: 0,
        trigger: FireTrigger::Schedule,
        targets: vec![node(1), node(2)],
        parent: None,
        inputs: Inputs::default(),
    }));
}

#[test]
fn a_child_names_the_node_on_which_it_is_stopped_and_a_remedy_that_works() {
    let mut world = family("");
    fire(&mut world, 1, &[Succeeded, Failed]);
    let why =
        "200 | ~ It is stopped: a is failing on n2. | ~ bellwether why a | ! bellwether rerun";
    world.talk(&[("GET /v1/jobs/child/why", why)]);
    connect_worker(&mut world, 2);
    world.talk(&[("GET /v1/jobs/child/why", "200 | ~ To resume it: bellwether rerun a")]);
}

#[test]
fn the_remedy_for_a_miss_is_one_that_works() {
    for (keys, ends, operation, wanted) in [
        ("", [Succeeded, Missed], None, "To repeat it: bellwether rerun a --at"),
        ("", [Succeeded, Missed], Some(Operation::Drain(node(2), true)), "node undrain n2"),
        ("", [Succeeded, Missed], Some(Operation::Pause(String::new())), ""),
        ("", [Succeeded, Missed], Some(Operation::Remove(node(2))), ""),
        (r#","tags":{"node":"n2"}"#, [Missed; 2], Some(Operation::Remove(node(2))), "job edit a"),
    ] {
        let mut world = family(keys);
        fire(&mut world, 1, &ends);
        connect_worker(&mut world, 2);
        if let Some(operation) = operation {
            world.apply(Record::Operation(operation));
        }
        let why = world.body("GET /v1/jobs/a/why?at=13:00", 200);
        let advice = why["advice"].as_str().unwrap_or_default();
        assert!(advice.contains(wanted) && advice.is_empty() == wanted.is_empty(), "{why}");
    }
}

#[test]
fn a_miss_says_whether_it_will_be_caught_up() {
    let promise = "It is caught up if n2 can work again by 2026-06-01 13:30";
    for (keys, is_drained, minute, is_caught_up) in [
        ("", false, 62, true),
        ("", true, 62, true),
        ("", false, 91, false),
        (r#","catchup":"skip""#, false, 62, false),
    ] {
        let mut world = family(keys);
        open_fire(&mut world);
        let group = world.state.applied();
        world.end(group.0, 1, Succeeded, b"");
        let run = RunId { group, node: node(2), attempt: 1 };
        let ending = Ending::decided(Missed, Reason::Unreachable, at(61));
        world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        world.apply(Record::Operation(Operation::Drain(node(2), is_drained)));
        pass(&mut world, minute);
        if !is_caught_up {
            connect_worker(&mut world, 2);
        }
        let why = world.body("GET /v1/jobs/a/why?at=13:00", 200).to_string();
        assert_eq!(why.contains(promise), is_caught_up, "{why}");
        assert_eq!(why.contains("bellwether rerun"), !is_caught_up, "{why}");
        assert_eq!(why.contains("node undrain n2"), is_drained, "{why}");
        let cancelled = world.body(incidents::ACK, 200)["cancelled_catchups"].to_string();
        assert_eq!(cancelled.contains(r#"["n2"]"#), is_caught_up, "{cancelled}");
        world.talk(&[("GET /v1/jobs/a/why?at=13:00", "200 | ~ acknowledged | ! is caught up")]);
    }
}

#[test]
fn a_removal_names_only_the_children_that_wait_for_an_open_run_on_the_node() {
    for (run_on, is_open, is_named) in [
        ("parent", true, false),
        ("parent", false, false),
        ("any", true, true),
        ("any", false, false),
    ] {
        let mut world = family("");
        world.talk(&[(&format!("PATCH /v1/jobs/child\n\n{{\"run_on\":\"{run_on}\"}}"), "201")]);
        if is_open {
            open_fire(&mut world);
            world.end(world.state.applied().0, 1, Succeeded, b"");
        } else {
            fire(&mut world, 1, &[Succeeded, Missed]);
            settle(&mut world);
        }
        world.now.mono = Mono(60_000_000_000);
        let effect = world.body("DELETE /v1/members/n2?dry-run=effect", 200).to_string();
        assert_eq!(effect.contains("child will no longer wait for it"), is_named, "{effect}");
        if !is_open {
            world.apply(Record::Operation(Operation::Remove(node(2))));
            assert_eq!(settle(&mut world), [0; 0], "{run_on}");
        }
    }
}

/// Lets the scheduler claim what follows a success, and lets all open runs succeed. Returns the
/// nodes on which `child` has run.
fn settle(world: &mut World) -> Vec<u32> {
    let child = world.state.job_named("child").unwrap().id;
    let mut nodes = Vec::new();
    for _ in 0..3 {
        world.scheduler.become_leader(&world.state, &world.zones, world.now);
        let is_reachable = |_| true;
        for record in
            world.scheduler.poll(&world.state, &world.unapplied, &is_reachable, None, world.now)
        {
            world.apply(record);
        }
        for (run, job) in Vec::from_iter(world.state.open_runs()) {
            nodes.extend((job == child).then_some(run.node.get()));
            world.end(run.group.0, run.node.get(), Succeeded, b"");
        }
    }
    nodes
}

#[test]
fn a_barrier_that_was_passed_over_follows_the_rerun_of_its_parent() {
    for (first, wanted) in [("a", [1, 0]), ("child", [1, 1])] {
        let mut world = family("");
        world.talk(&[("PATCH /v1/jobs/child\n\n{\"run_on\":\"any\"}", "201")]);
        fire(&mut world, 1, &[Succeeded, FinalState::Skipped]);
        assert_eq!(settle(&mut world), [0; 0]);
        connect_worker(&mut world, 2);
        world.talk(&[
            ("GET /v1/jobs?state=missed", "200 | X-Total-Count: 1"),
            ("GET /v1/jobs/child/why", "200 | ~ has not succeeded on all its nodes | ~ rerun"),
        ]);
        let mut runs = Vec::new();
        for name in [first, if first == "a" { "child" } else { "a" }] {
            world.ask(&format!("POST /v1/jobs/{name}/rerun?at=13:00"));
            runs.push(settle(&mut world).len());
        }
        assert_eq!(runs, wanted, "{first}");
        world.talk(&[("GET /v1/jobs?state=missed", "200 | X-Total-Count: 0")]);
    }
}

#[test]
fn a_further_node_of_a_rerun_neither_hides_a_miss_nor_is_hidden() {
    for ends in [[Missed, Succeeded], [Succeeded, Missed]] {
        let mut world = family("");
        fire(&mut world, 1, &[Missed]);
        let (group, nodes) = rerun(&mut world, "rerun?all&at=13:00");
        assert_eq!(nodes, [1, 2]);
        for (on, end) in nodes.into_iter().zip(ends) {
            world.end(group, on, end, b"");
        }
        assert_eq!(planned(&mut world, ""), [1], "{ends:?}");
    }
}

#[test]
fn a_child_follows_a_success_in_a_pause_when_that_has_ended() {
    let mut world = family("");
    open_fire(&mut world);
    let group = world.state.applied().0;
    world.talk(&[("POST /v1/pause", "200")]);
    for on in [1, 2] {
        world.end(group, on, Succeeded, b"");
    }
    assert_eq!(settle(&mut world), [0; 0]);
    world.talk(&[("POST /v1/unpause", "200")]);
    assert_eq!(settle(&mut world), [1, 2]);
    world.talk(&[("GET /v1/jobs?state=missed", "200 | X-Total-Count: 0")]);
}

#[test]
fn a_child_is_late_while_its_parent_is() {
    let mut world = family("");
    fire(&mut world, 1, &[Succeeded, Succeeded]);
    fire(&mut world, 2, &[Missed, Missed]);
    for (minutes, wanted) in [(121, "200 | X-Total-Count: 0"), (200, "200 | X-Total-Count: 2")] {
        pass(&mut world, minutes);
        world.talk(&[("GET /v1/jobs?state=late", wanted)]);
    }
    world.talk(&[("GET /v1/jobs/child?fields=states", "200 | ~ it runs after a, which is late")]);
}

#[test]
fn a_command_names_the_work_that_it_holds_back() {
    let cancels = "~ cancels 2 runs that spread has not started yet: a on n1";
    for (keys, request, wanted) in [
        (
            r#","tags":{"node":"n2"}"#,
            "POST /v1/members/n2/drain?dry-run=effect",
            "200 | ~ a will be missed until the drain ends".into(),
        ),
        (
            r#","tags":{"node":"n2"}"#,
            "DELETE /v1/members/n2?dry-run=effect",
            "200 | ~ a will be missed until another node".into(),
        ),
        ("", "DELETE /v1/members/n2?dry-run=effect", "200 | ! will be missed".into()),
        ("", "POST /v1/pause?dry-run=effect", "200 | ~ child will wait for the end".into()),
        (
            r#","spread":"30m""#,
            "POST /v1/pause?dry-run=effect",
            "200 | ~ 2 queued runs will wait for the end of the pause | ! cancels".into(),
        ),
        (
            r#","spread":"30m""#,
            "PATCH /v1/jobs/a\n\n{\"disabled\":true}",
            format!("201 | {cancels}"),
        ),
        (
            "",
            "POST /v1/members/n2/drain?dry-run=effect",
            "200 | ~ child will be missed there | ~ a will start only on the other nodes".into(),
        ),
    ] {
        let mut world = family(keys);
        open_fire(&mut world);
        world.now.mono = Mono(60_000_000_000);
        world.talk(&[(request, &wanted)]);
    }
}

#[test]
fn a_manual_run_names_only_the_retry_that_will_start_all_the_same() {
    for (is_scheduled, consequence) in [(true, "1 open run will be replaced"), (false, "kill")] {
        let mut world = family(r#","retries":1"#);
        if is_scheduled {
            open_fire(&mut world);
        } else {
            world.talk(&[("POST /v1/jobs/a/run", "200")]);
        }
        let run = RunId { group: world.state.applied(), node: node(1), attempt: 1 };
        world.end(run.group.0, 1, Failed, b"");
        world.apply(Record::Retry(Retry { run, node: node(1), not_before: at(65) }));
        let body = world.body("POST /v1/jobs/a/run?dry-run=effect", 200).to_string();
        assert!(body.contains(consequence), "{body}");
        assert_eq!(body.contains("to cancel it"), !is_scheduled, "{body}");
    }
}

#[test]
fn a_child_says_that_it_was_disabled_when_its_parent_succeeded() {
    for is_disabled in [true, false] {
        let mut world = family("");
        if is_disabled {
            world.talk(&[("POST /v1/jobs/child/disable", "200")]);
        }
        fire(&mut world, 1, &[Succeeded, Succeeded]);
        pass(&mut world, 70);
        world.talk(&[("POST /v1/jobs/child/enable", "200")]);
        pass(&mut world, 80);
        let why = world.body("GET /v1/jobs/child/why?at=13:15", 200).to_string();
        assert_eq!(why.contains("but while this job was disabled"), is_disabled, "{why}");
    }
}

#[test]
fn a_miss_of_a_job_that_is_bound_to_a_node_names_it() {
    let mut world = family(r#","tags":{"node":"n2"}"#);
    let job = world.state.job_named("a").unwrap();
    let due = at(60).second();
    let skip = Skip {
        job: job.id,
        clock_era: 0,
        after: job.decided_until,
        until: due,
        first: due,
        count: 1,
        more: false,
        reason: SkipReason::Unreachable,
        parent: None,
        node: Some(node(2)),
    };
    pass(&mut world, 61);
    world.apply(Record::Skip(skip));
    world.talk(&[
        ("GET /v1/executions?state=missed&node=n2", r#"200 | ~ "node_name":"n2""#),
        ("GET /v1/executions?state=missed&node=n1", "200 | = []"),
        ("GET /v1/jobs/a/why?at=13:00", "200 | ~ (n2)"),
    ]);
}

//! Tests of the reasons why jobs did or did not run, and of the audit trail.

use bellwether_scheduler::store::{Inputs, Interruption, InterruptionCause, Operation, Reason};

use super::*;

/// A cluster whose servers all keep the past. The clock shows noon.
pub(super) fn world() -> World {
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world
}

/// The time so many minutes after noon.
pub(super) fn at(minutes: i64) -> Wall {
    Wall(NOON.0 + minutes * 60_000)
}

pub(super) fn pass(world: &mut World, minutes: i64) {
    world.now.wall = at(minutes);
}

/// Asks why `a` did or did not run, and compares the reason and parts of the text.
#[track_caller]
fn check(world: &mut World, time: &str, slug: &str, parts: &[&str]) {
    let query = if time.is_empty() { String::new() } else { format!("?at={time}") };
    let response = world.ask(&format!("GET /v1/jobs/a/why{query}"));
    let Body::Bytes(body) = &response.body else { panic!("{response:?}") };
    let text = String::from_utf8_lossy(body);
    let reply: serde_json::Value = serde_json::from_slice(body).expect("JSON");
    assert_eq!(reply["slug"], slug, "at {time}: {text}");
    for part in parts {
        assert!(reply["text"].as_str().unwrap().contains(part), "at {time}, {part}: {text}");
    }
}

/// The request that stores a job with these keys.
pub(super) fn define(name: &str, keys: &str) -> String {
    format!("POST /v1/jobs\n\n{{\"name\":\"{name}\",\"command\":\"true\",{keys}}}")
}

pub(super) fn hourly(keys: &str) -> String {
    define("a", &format!(r#""schedule":"0 * * * *"{keys}"#))
}

/// Claims the run of the job that is due so many minutes after noon, and ends it.
pub(super) fn run(world: &mut World, minutes: i64, end: Option<Ending>) -> RunId {
    let job = world.state.job_named("a").expect("it is there");
    let claim = Claim {
        job: job.id,
        version: job.version,
        due: Some(at(minutes).second()),
        clock_era: world.state.clock_era(),
        trigger: FireTrigger::Schedule,
        targets: vec![node(1)],
        parent: None,
        inputs: Inputs::default(),
    };
    pass(world, minutes);
    world.apply(Record::Claim(claim));
    let run = RunId { group: world.state.applied(), node: node(1), attempt: 1 };
    if let Some(ending) = end {
        let finished = Finished { run, ending, tail: Vec::new() };
        world.apply(Record::Finished(finished));
    }
    run
}

fn ending(minutes: i64, end: FinalState, code: i32) -> Ending {
    Ending {
        reason: None,
        exit_code: Some(code),
        started: Wall(at(minutes).0 + 5_000),
        duration_ms: 12_000,
        finished: Wall(at(minutes).0 + 17_000),
        ..Ending::decided(end, Reason::Killed, at(minutes))
    }
}

fn skip(world: &mut World, minutes: (i64, i64), reason: SkipReason) {
    let job = world.state.job_named("a").expect("it is there");
    let first = at(minutes.0).second();
    let until = at(minutes.1).second();
    let skip = Skip {
        job: job.id,
        clock_era: world.state.clock_era(),
        after: job.decided_until,
        until,
        first,
        count: 1,
        more: false,
        reason,
        parent: None,
        node: None,
    };
    pass(world, minutes.1 + 4);
    world.apply(Record::Skip(skip));
}

#[test]
fn runs_are_explained_by_what_became_of_them() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    check(
        &mut world,
        "",
        "not_due",
        &["not been due since it was stored. It is due at 2026-06-01 13:00."],
    );
    check(&mut world, "12:00", "created_later", &["exists since"]);
    run(&mut world, 60, Some(ending(60, FinalState::Succeeded, 0)));
    check(&mut world, "13:00", "ran", &["It ran at 2026-06-01 13:00:05 on n1 and succeeded after"]);
    run(&mut world, 120, Some(ending(120, FinalState::Failed, 3)));
    run(&mut world, 180, Some(ending(180, FinalState::Succeeded, 0)));
    check(
        &mut world,
        "",
        "ran",
        &["14:00:05 on n1 and failed after 12s: it exited with status 3."],
    );
    run(&mut world, 240, None);
    check(&mut world, "", "waiting", &["It is queued: it waits until its node accepts it."]);
    check(&mut world, "2026-06-01T15:00:00Z", "ran", &["succeeded"]);
    check(&mut world, "2026-06-02+17:00", "later", &["not come yet"]);
    world.talk(&[("GET /v1/jobs/a/why?at=soon", "400 | ~ at must be a time such as")]);
}

#[test]
fn a_first_due_time_in_a_suspension_is_not_called_a_future_one() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    pass(&mut world, 50);
    world.talk(&[(&hourly(r#","disabled":true"#), "201")]);
    pass(&mut world, 70);
    world.talk(&[(&hourly(""), "201")]);
    check(&mut world, "", "disabled", &["It was due at 2026-06-01 13:00", "12:50"]);
    pass(&mut world, 80);
    world.talk(&[(&define("a", r#""schedule":"5 * * * *""#), "201")]);
    check(&mut world, "", "not_due", &["It is due at 2026-06-01 14:05."]);
}

#[test]
fn a_retry_that_did_not_start_names_the_failure_before_it() {
    let mut world = world();
    world.talk(&[(&hourly(r#","retries":1"#), "201")]);
    let run = run(&mut world, 60, Some(ending(60, FinalState::Failed, 3)));
    world.apply(Record::Retry(store::Retry { run, node: node(1), not_before: at(70) }));
    let ending = Ending::decided(FinalState::Skipped, Reason::Killed, at(61));
    let run = RunId { attempt: 2, ..run };
    world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    let wanted = "200 | ~ it exited with status 3; its retry did not start: it was killed before";
    for path in [&format!("executions/{}-n1-2", run.group), "why", "outcomes"] {
        world.talk(&[(&format!("GET /v1/jobs/a/{path}"), wanted)]);
    }
}

#[test]
fn a_full_queue_is_named_with_its_size() {
    let mut world = world();
    world.talk(&[(&hourly(r#","concurrency":"queue""#), "201")]);
    skip(&mut world, (60, 60), SkipReason::Overlap);
    check(&mut world, "13:00", "overlap", &["its queue was full (queue_max = 1)."]);
    world.talk(&[("GET /v1/jobs/a/why", "200 | ! would have")]);
}

#[test]
fn a_child_that_has_succeeded_names_a_later_failure_of_its_parent() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201"), (&define("b", r#""parent_job":"a""#), "201")]);
    run(&mut world, 60, Some(ending(60, FinalState::Succeeded, 0)));
    world.body("POST /v1/jobs/b/run", 200);
    world.end(world.state.applied().0, 1, FinalState::Succeeded, b"");
    world.talk(&[("GET /v1/jobs/b/why", "200 | ! failed")]);
    run(&mut world, 120, Some(ending(120, FinalState::Failed, 3)));
    pass(&mut world, 121);
    world.talk(&[
        ("GET /v1/jobs/b/why", "200 | ~ It is stopped: a is failing. | ~ bellwether rerun a"),
        (incidents::ACK, "200"),
        ("GET /v1/jobs/b/why", "200 | ~ each success of a, which failed at | ! stopped"),
    ]);
}

#[test]
fn the_explanation_of_a_failure_has_the_last_line_of_its_output() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201"), ("POST /v1/jobs/a/run", "200")]);
    world.end(world.state.applied().0, 1, FinalState::Failed, b"dumping\nno space left\n\n");
    check(&mut world, "", "ran", &["it exited with status 1: \"dumping | no space left\"."]);
}

#[test]
fn a_pause_has_the_same_end_before_and_after_it() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    world.apply(Record::Operation(Operation::PauseUntil(String::new(), at(90).second())));
    check(&mut world, "2026-06-01T13:00:00Z", "paused", &["ends at 2026-06-01 13:30."]);
    pass(&mut world, 91);
    world.apply(Record::Operation(Operation::UnpauseSkipping));
    check(&mut world, "13:00", "paused", &["to 2026-06-01 13:30."]);
}

#[test]
fn a_disabled_job_still_shows_what_it_has_missed() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    skip(&mut world, (60, 60), SkipReason::NoNode);
    world.talk(&[("POST /v1/jobs/a/disable", "200")]);
    check(&mut world, "", "disabled", &["It was due at 2026-06-01 13:00. It was not"]);
}

#[test]
fn a_suspension_that_is_over_has_its_end_and_no_advice() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201"), ("POST /v1/jobs/a/disable", "200")]);
    pass(&mut world, 70);
    world.talk(&[("GET /v1/jobs/a/why?at=13:00", "200 | ~ Enable the job")]);
    world.talk(&[("POST /v1/jobs/a/enable", "200")]);
    let wanted = "200 | ~ It was enabled again at 2026-06-01 13:10. | ! Enable the job";
    world.talk(&[("GET /v1/jobs/a/why?at=13:00", wanted)]);
}

#[test]
fn a_job_that_is_no_longer_due_still_shows_its_failure() {
    let mut world = world();
    world.talk(&[(&hourly(r#","expires_at":"2026-06-01T13:30:00Z""#), "201")]);
    run(&mut world, 60, Some(ending(60, FinalState::Failed, 3)));
    pass(&mut world, 120);
    check(&mut world, "", "expired", &["due at 2026-06-01 13:00. It ran", "with status 3"]);
}

#[test]
fn a_miss_for_lack_of_a_node_names_one_that_is_drained() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    skip(&mut world, (60, 60), SkipReason::NoNode);
    for (is_drained, sign) in [(true, '~'), (false, '!')] {
        world.apply(Record::Operation(Operation::Drain(node(1), is_drained)));
        let wanted = format!("200 | {sign} n1 is drained");
        world.talk(&[("GET /v1/jobs/a/why", &wanted), ("GET /v1/jobs/a?fields=states", &wanted)]);
    }
}

#[test]
fn the_failure_on_one_node_is_not_taken_for_the_result_of_another() {
    let rows = [
        (FinalState::Lost, ["Its run on n2 was lost. It ran at", "on n1 and failed"]),
        (FinalState::Failed, ["on n2 and one other node and failed", ". On n2: it exited"]),
    ];
    for (on_n2, wanted) in rows {
        let mut world = world();
        world.apply(Record::Node(Member { server: false, ..member(2, "n2") }));
        world.talk(&[(&hourly(""), "201")]);
        reruns::fire(&mut world, 1, &[FinalState::Failed, on_n2]);
        check(&mut world, "", "ran", &wanted);
    }
}

#[test]
fn a_miss_on_one_node_names_its_due_time() {
    let mut world = world();
    world.apply(Record::Node(Member { server: false, ..member(2, "n2") }));
    world.talk(&[(&hourly(""), "201")]);
    reruns::fire(&mut world, 1, &[FinalState::Succeeded, FinalState::Missed]);
    check(&mut world, "", "too_late", &["It was due at 2026-06-01 13:00. It succeeded on one"]);
}

#[test]
fn a_missed_run_is_explained_by_what_kept_the_cluster_from_deciding() {
    let cause = |cause| Some(Interruption { from: at(50), until: at(64), cause });
    for (reason, interruption, slug, part) in [
        (
            SkipReason::WindowPassed,
            cause(InterruptionCause::NoLeader(node(1))),
            "no_leader",
            "The agent on n1 was not running: its last record before is from 2026-06-01 12:50",
        ),
        (
            SkipReason::WindowPassed,
            cause(InterruptionCause::NoLeader(node(2))),
            "no_leader",
            "before is from 2026-06-01 12:50, and a server took over at 2026-06-01 13:04",
        ),
        (
            SkipReason::WindowPassed,
            cause(InterruptionCause::DiskFull),
            "disk_full",
            "The disk of a server was full from 2026-06-01 12:50",
        ),
        (SkipReason::WindowPassed, cause(InterruptionCause::ClockJump), "clock", "at once"),
        (SkipReason::WindowPassed, None, "too_late", "decided only at 2026-06-01 13:04"),
        (SkipReason::Unreachable, None, "unreachable", "none of the nodes"),
        (SkipReason::NoNode, None, "no_node", "no registered node may run it"),
        (SkipReason::DeadlinePassed, None, "too_late", "the start deadline passed"),
        (SkipReason::Lost, None, "lost", "it is unknown whether it ran"),
        (SkipReason::Overlap, None, "overlap", "another run of the job was open"),
    ] {
        let mut world = world();
        world.talk(&[(&hourly(""), "201")]);
        if let Some(interruption) = interruption {
            world.apply(Record::Interruption(interruption));
        }
        skip(&mut world, (60, 60), reason);
        check(&mut world, "", slug, &[part]);
        check(&mut world, "13:00", slug, &[part]);
        check(&mut world, "12:30", "not_due", &["12:00 and 2026-06-01 13:00"]);
    }
}

#[test]
fn what_kept_a_job_from_being_due_is_explained_for_its_time() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    check(&mut world, "11:00", "created_later", &["exists since 2026-06-01 12:00"]);
    pass(&mut world, 50);
    world.talk(&[("POST /v1/jobs/a/disable\n\n{\"reason\":\"migration\"}", "200")]);
    pass(&mut world, 70);
    check(&mut world, "", "disabled", &["from 2026-06-01 12:50 on, by", ": \"migration\""]);
    world.talk(&[("POST /v1/jobs/a/enable", "200")]);
    pass(&mut world, 110);
    world.apply(Record::Operation(Operation::Pause("holiday".into())));
    pass(&mut world, 130);
    check(&mut world, "", "paused", &["is paused since 2026-06-01 13:50: \"holiday\""]);
    world.apply(Record::Operation(Operation::UnpauseSkipping));
    pass(&mut world, 170);
    world.talk(&[(&define("a", r#""schedule":"0 4 * * *""#), "201")]);
    pass(&mut world, 250);
    world.talk(&[(&hourly(r#","starts_at":"2026-07-01T00:00:00Z""#), "201")]);
    for (time, slug, part) in [
        ("13:00", "disabled", "from 2026-06-01 12:50 on, by"),
        ("14:00", "paused", "from 2026-06-01 13:50 to 2026-06-01 14:10: \"holiday\""),
        ("15:00", "changed", "the schedule was \"0 4 * * *\""),
        ("15:30", "not_due", "Nearest: 2026-06-01 04:00 and 2026-06-02 04:00"),
        ("2026-06-10+13:00", "not_started", "starts_at is 2026-07-01 00:00"),
    ] {
        check(&mut world, time, slug, &[part]);
    }
}

#[test]
fn jobs_without_due_times_of_their_own_say_when_they_run() {
    let mut world = world();
    world.talk(&[
        (&define("p", r#""schedule":"0 * * * *""#), "201"),
        (&define("a", r#""parent_job":"p""#), "201"),
    ]);
    check(&mut world, "", "parent", &["of p, which had no run on record; see: bellwether why p"]);
    world.talk(&[(&define("a", r#""schedule":"@manually""#), "201")]);
    check(&mut world, "", "not_due", &["it has only manual runs"]);
    world.talk(&[(&hourly(r#","expires_at":"2026-06-01T12:30:00Z""#), "201")]);
    pass(&mut world, 70);
    check(&mut world, "", "expired", &["expires_at was 2026-06-01 12:30"]);
}

#[test]
fn a_job_whose_only_due_time_was_in_a_pause_says_so() {
    let mut world = world();
    let once = define("a", r#""schedule":"@at 2026-06-01T13:00:00Z""#);
    world.talk(&[(&once, "201"), ("POST /v1/pause", "200")]);
    pass(&mut world, 90);
    world.talk(&[("POST /v1/unpause?skip", "200")]);
    check(&mut world, "", "paused", &["It was due at 2026-06-01 13:00. The cluster was paused"]);
}

#[test]
fn a_deleted_job_is_still_explained() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    run(&mut world, 60, Some(ending(60, FinalState::Failed, 7)));
    pass(&mut world, 70);
    world.talk(&[("DELETE /v1/jobs/a", "200")]);
    pass(&mut world, 130);
    let deleted = "The job was deleted at 2026-06-01 13:10 by test.";
    check(&mut world, "", "ran", &[deleted, "it exited with status 7"]);
    let gone = r#"404 | ~ it was deleted at 2026-06-01T13:10:00Z by test | ~ "job":"a""#;
    world.talk(&[
        ("GET /v1/jobs/a/why", r#"200 | ~ "executions":["5-n1-1"]"#),
        ("GET /v1/jobs/a/executions/5-n1-1", r#"200 | ~ "job_deleted":true"#),
        ("GET /v1/jobs/a/executions/5-n1-1/output", "200"),
        ("GET /v1/jobs/a/executions/6-n1-1/output", gone),
        ("GET /v1/jobs/a/executions", gone),
        ("GET /v1/executions?job=a", gone),
    ]);
    check(&mut world, "14:00", "deleted", &["deleted at 2026-06-01 13:10 by"]);
    world.talk(&[(&hourly(""), "201"), ("GET /v1/jobs/b/why", "404")]);
    check(&mut world, "13:00", "ran", &["it exited with status 7"]);
    check(&mut world, "5-n1-1", "ran", &[deleted, "it exited with status 7"]);
    check(&mut world, "14:05", "deleted", &[deleted]);
    check(&mut world, "11:00", "created_later", &[]);
}

#[test]
fn a_restored_job_did_not_exist_since_its_deletion() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    run(&mut world, 60, Some(ending(60, FinalState::Failed, 7)));
    let backup = body_text(&world.ask("GET /v1/backup"));
    for (deletion, restore) in [(70, 130), (190, 250)] {
        pass(&mut world, deletion);
        world.talk(&[("DELETE /v1/jobs/a", "200")]);
        pass(&mut world, restore);
        world.talk(&[(&format!("POST /v1/restore\n\n{backup}"), "200")]);
    }
    run(&mut world, 300, Some(ending(300, FinalState::Succeeded, 0)));
    check(&mut world, "13:00", "ran", &["it exited with status 7"]);
    check(&mut world, "14:00", "deleted", &["deleted at 2026-06-01 13:10 by"]);
    check(&mut world, "16:00", "deleted", &["deleted at 2026-06-01 15:10 by"]);
    check(&mut world, "17:00", "ran", &["succeeded"]);
}

#[test]
fn what_is_no_longer_kept_is_forgotten() {
    let mut world = world();
    world.talk(&[(&hourly(r#","keep":1"#), "201")]);
    for hour in 1..4 {
        run(&mut world, 60 * hour, Some(ending(60 * hour, FinalState::Succeeded, 0)));
    }
    check(&mut world, "13:00", "forgotten", &["keeps its last 1 runs"]);
}

#[test]
fn the_audit_trail_says_who_changed_what() {
    let mut world = world();
    world.talk(&[
        (&hourly(""), "201"),
        ("POST /v1/jobs/a/disable", "200"),
        ("POST /v1/pause\n\n{\"note\":\"why\"}", "200"),
        ("GET /v1/audit", "200 | X-Total-Count: 3 | ~ \"action\":\"pause\""),
        ("GET /v1/audit?name=a&action=disable", "200 | X-Total-Count: 1 | ~ \"who\":\"test\""),
        ("GET /v1/audit?who=bob", "200 | X-Total-Count: 0 | ~ []"),
        ("GET /v1/audit?_start=1&_end=2", "200 | X-Total-Count: 3 | ~ \"name\":\"a\""),
        ("GET /v1/audit?job=a&action=disable&_=1", "200 | X-Total-Count: 1"),
        ("GET /v1/audit?jobs=a", "400 | ~ this path takes who, name, job, action"),
        ("GET /v1/audit?job=a&name=b", "400 | ~ cannot be combined"),
        ("GET /v1/audit/runs?after=1&before=3", "400 | ~ cannot be combined"),
        ("GET /v1/audit/runs?count=0", "400 | ~ at least 1"),
        ("GET /v1/audit?action=steal", "400 | ~ action must be create, change"),
    ]);
}

#[test]
fn a_deleted_job_gets_no_advice() {
    let mut world = world();
    world.talk(&[(&hourly(r#","disabled":true"#), "201")]);
    pass(&mut world, 70);
    world.talk(&[
        ("DELETE /v1/jobs/a", "200"),
        ("GET /v1/jobs/a/why", r#"200 | ~ "slug":"deleted" | ~ by test | ~ "advice":"""#),
        ("GET /v1/jobs/a/why?at=13:00", r#"200 | ~ "slug":"disabled" | ~ "advice":"""#),
    ]);
}

#[test]
fn a_day_or_an_execution_can_be_explained() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    check(&mut world, "today", "later", &[]);
    run(&mut world, 60, Some(ending(60, FinalState::Failed, 3)));
    run(&mut world, 120, Some(ending(120, FinalState::Succeeded, 0)));
    skip(&mut world, (900, 900), SkipReason::NoNode);
    for (time, slug, part) in [
        ("2026-06-01", "ran", "status 3"),
        ("yesterday+14:00", "ran", "succeeded"),
        ("2026-06-01T15:00:00+01:00", "ran", "succeeded"),
        ("today", "no_node", "not started"),
        ("3:00", "no_node", "not started"),
        ("tomorrow", "later", "not come yet"),
        ("2026-05-31", "created_later", "exists since"),
        ("2d", "created_later", "exists since"),
        ("7-n1-1", "ran", "succeeded"),
        ("9-skip", "no_node", "not started"),
    ] {
        check(&mut world, time, slug, &[part]);
    }
    world.talk(&[
        ("GET /v1/jobs/a/why?at=8-n1-1", "404 | ~ no execution of this id"),
        ("GET /v1/jobs/a/why?at=2026-02-30", r#"400 | ~ "parameter":"at""#),
    ]);
}

#[test]
fn a_job_whose_runs_are_all_replaced_says_so() {
    let mut world = world();
    world.talk(&[(&hourly(r#","concurrency":"replace""#), "201")]);
    run(&mut world, 60, Some(ending(60, FinalState::Succeeded, 0)));
    let mut open = run(&mut world, 120, None);
    for (minutes, wanted) in
        [(180, "! Each run"), (240, "~ before it ends, 2 times | ~ less often")]
    {
        let replaced = std::mem::replace(&mut open, run(&mut world, minutes, None));
        let ending = Ending::decided(FinalState::Killed, Reason::Replaced, at(minutes));
        world.apply(Record::Finished(Finished { run: replaced, ending, tail: Vec::new() }));
        world.talk(&[("GET /v1/jobs/a/why", &format!("200 | {wanted}"))]);
    }
    world.talk(&[("GET /v1/jobs/a/why?at=13:00", "200 | ! Each run")]);
}

#[test]
fn a_run_that_did_not_start_is_not_hidden_by_successes_on_other_nodes() {
    for missed in [1, 2, 3] {
        let mut world = world();
        for number in [2, 3] {
            let member = Member { server: false, ..member(number, &format!("n{number}")) };
            world.apply(Record::Node(member));
        }
        world.talk(&[(&hourly(""), "201"), ("POST /v1/jobs/a/run", "200")]);
        let group = world.state.applied();
        for on in [1, 2, 3] {
            let ending = if on == missed {
                Ending::decided(FinalState::Missed, Reason::Unreachable, NOON)
            } else {
                ending(0, FinalState::Succeeded, 0)
            };
            let run = RunId { group, node: node(on), attempt: 1 };
            world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        }
        let wanted = format!("It succeeded on 2 nodes, but did not start on n{missed}: ");
        check(&mut world, "", "unreachable", &[&wanted]);
    }
}

/// A later run in the same minute was explained instead.
#[test]
fn a_due_time_at_the_start_of_a_minute_is_explained_itself() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    skip(&mut world, (60, 60), SkipReason::Overlap);
    world.now.wall = Wall(at(60).0 + 30_000);
    world.talk(&[("POST /v1/jobs/a/run", "200")]);
    check(&mut world, "2026-06-01T13:00:00Z", "overlap", &[]);
}

#[test]
fn the_only_due_time_of_a_job_is_not_suspended_unnoticed() {
    let mut world = world();
    world.body(&define("a", r#""schedule":"@at 2026-06-01T12:30:00Z""#), 201);
    world.talk(&[("POST /v1/jobs/a/disable", "200 | ~ enabled before 2026-06-01T12:30:00Z")]);
    pass(&mut world, 40);
    world.body("POST /v1/jobs/a/enable", 200);
    check(&mut world, "", "disabled", &["It was due at 2026-06-01 12:30"]);
}

#[test]
fn the_schedule_is_the_present_one_unless_the_question_has_a_time() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    pass(&mut world, 70);
    world.skip("a", at(60).second(), SkipReason::WindowPassed);
    world.talk(&[
        (&define("a", r#""schedule":"5 * * * *""#), "201"),
        ("GET /v1/jobs/a/why", r#"200 | ~ "schedule":"5 * * * *""#),
        ("GET /v1/jobs/a/why?at=2026-06-01T13:00:00Z", r#"200 | ~ "schedule":"0 * * * *""#),
    ]);
}

//! Tests of the state of a job, and that all views of a due time agree.

use super::reruns::{fire, miss, planned, rerun};
use super::why::{at, hourly, pass, world};
use super::*;
use FinalState::{Failed, Killed, Lost, Missed, Skipped, Succeeded};
use bellwether_base::exec::order::AbnormalEnd;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::run::session::RunReport;
use bellwether_scheduler::store::{Inputs, Operation, Reason, Retry};

/// Compares the states of the job `a` in its object, in the filter and in the summary.
#[track_caller]
fn check(world: &mut World, wanted: &str) {
    let job = world.body("GET /v1/jobs/a?fields=state,states", 200);
    let names = |states: &serde_json::Value| -> Vec<String> {
        let states = states.as_array().into_iter().flatten();
        states.map(|state| state["state"].as_str().unwrap().to_owned()).collect()
    };
    let states = names(&job["states"]);
    assert_eq!(states.join(" "), wanted, "{job}");
    assert_eq!(job["state"], states.first().map_or("idle", String::as_str));
    let mut is_problem = false;
    for (name, word) in types::JobStateName::WORDS {
        let applies = states.iter().any(|state| state == word) || job["state"] == *word;
        let listed = world.body(&format!("GET /v1/jobs?state={word}&fields=name"), 200);
        assert_eq!(listed.as_array().unwrap().len(), usize::from(applies), "{word}: {job}");
        is_problem |= applies && name.is_problem();
    }
    let summary = world.body("GET /v1/summary", 200);
    assert_eq!(summary["problem_jobs"], usize::from(is_problem), "{summary}");
    if is_problem {
        // A job that has another problem is late only as a result.
        let cause = usize::from(states[0] == "late" && states.contains(&"long".into()));
        assert_eq!(summary["problems"][0]["states"][0], job["states"][cause]);
    }
}

fn add_workers(world: &mut World, numbers: &[u32]) {
    for &number in numbers {
        let worker = Member { server: false, ..member(number, &format!("n{number}")) };
        world.apply(Record::Node(worker));
    }
}

fn finish(world: &mut World, run: RunId, end: FinalState, reason: Option<Reason>) {
    let ending = Ending { reason, ..Ending::decided(end, Reason::Killed, world.now.wall) };
    world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
}

/// Claims the due time so many hours after noon on `n1`.
fn claim(world: &mut World, hour: i64) -> RunId {
    pass(world, 60 * hour);
    let job = world.state.job_named("a").unwrap();
    let claim = Claim {
        job: job.id,
        version: job.version,
        due: Some(at(60 * hour).second()),
        clock_era: 0,
        trigger: FireTrigger::Schedule,
        targets: vec![node(1)],
        parent: None,
        inputs: Inputs::default(),
    };
    world.apply(Record::Claim(claim));
    RunId { group: world.state.applied(), node: node(1), attempt: 1 }
}

#[test]
fn a_failure_after_the_success_of_a_newer_due_time_names_its_own() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    let older = claim(&mut world, 1);
    let newer = claim(&mut world, 2);
    finish(&mut world, newer, Succeeded, None);
    finish(&mut world, older, Failed, None);
    check(&mut world, "failing");
    let wanted = r#"200 | ~ "overtaken":true | ~ "scheduled_for":"2026-06-01T13:00:00"#;
    world.talk(&[("GET /v1/jobs/a?fields=states", wanted)]);
    let next = claim(&mut world, 3);
    finish(&mut world, next, Failed, None);
    world.talk(&[("GET /v1/jobs/a?fields=states", r#"200 | ! overtaken | ~ "count":2"#)]);
}

/// Each step is an hour later: a due time, or a manual run with this value. `!` makes it fail.
#[test]
fn a_manual_run_with_other_values_says_nothing_about_the_scheduled_work() {
    for (keys, steps, wanted) in [
        ("", "due! other", "failing late"),
        ("", "due! today", ""),
        ("", "due! other! other", "failing late"),
        ("", "due other!", "failing"),
        ("", "due other! other", ""),
        ("", "other! other", ""),
        ("", "other! due", "failing"),
        ("", "one other! third", "failing"),
        ("", "one! other! other", "failing"),
        ("", "one! other! other one", ""),
        (r#","keep":0"#, "due! other", "failing"),
        (r#","keep":0"#, "other!", "failing"),
        (r#","expect":"90m""#, "due other other", "late"),
        (r#","expect":"90m","keep":1"#, "due other other", "late"),
        ("@manually", "today! other", "failing"),
    ] {
        println!("{keys}: {steps}");
        let mut world = world();
        let params = r#""params":{"DAY":{"default":"today"}}"#;
        let job = if keys == "@manually" {
            put("a", params)
        } else {
            hourly(&format!(",{params}{keys}"))
        };
        world.talk(&[(&job, "201")]);
        for (hour, step) in (1..).zip(steps.split(' ')) {
            let day = step.trim_end_matches('!');
            if day == "due" {
                claim(&mut world, hour);
            } else {
                pass(&mut world, 60 * hour);
                let body = format!(r#"{{"params":{{"DAY":"{day}"}}}}"#);
                world.talk(&[(&format!("POST /v1/jobs/a/run\n\n{body}"), "200")]);
            }
            let (run, _) = world.state.open_runs().next().unwrap();
            finish(&mut world, run, if step.ends_with('!') { Failed } else { Succeeded }, None);
        }
        check(&mut world, wanted);
        let is_failed = world.body("GET /v1/jobs/a", 200)["status"] == "failed";
        // Dkron's key follows the last result of the schedule, or of a job without one.
        let is_overtaken = steps == "other! due";
        assert_eq!(is_failed, wanted.contains("failing") && !is_overtaken && keys != "@manually");
        let states = world.body("GET /v1/jobs/a?fields=states", 200).to_string();
        assert_eq!(states.contains("overtaken"), is_overtaken);
    }
}

#[test]
fn a_run_with_other_parameters_replaces_none_and_keeps_to_the_limits_of_its_job() {
    let run = |query| format!("POST /v1/jobs/a/run{query}\n\n{{\"params\":{{\"DAY\":\"x\"}}}}");
    for (concurrency, accepted, open) in [("forbid", 0, 1), ("queue", 1, 2), ("replace", 3, 4)] {
        let mut world = world();
        let keys =
            format!(r#","params":{{"DAY":{{"default":"y"}}}},"concurrency":"{concurrency}""#);
        world.talk(&[(&hourly(&keys), "201")]);
        claim(&mut world, 1);
        for at in 0..3 {
            let wanted = if at < accepted { "200 | ! replaced | ! as well" } else { "409" };
            world.talk(&[(&run("?dry-run=effect"), wanted), (&run(""), wanted)]);
        }
        assert_eq!(world.state.open_runs().count(), open, "{concurrency}");
    }
}

#[test]
fn only_a_manual_run_with_the_same_values_may_have_done_the_work_of_a_rerun() {
    for (day, is_named) in [("y", true), ("x", false)] {
        let mut world = world();
        world.talk(&[(&hourly(r#","params":{"DAY":{"default":"y"}}"#), "201")]);
        let run = claim(&mut world, 1);
        finish(&mut world, run, Failed, None);
        pass(&mut world, 70);
        world.body(&format!("POST /v1/jobs/a/run\n\n{{\"params\":{{\"DAY\":\"{day}\"}}}}"), 200);
        let (run, _) = world.state.open_runs().next().unwrap();
        finish(&mut world, run, Succeeded, None);
        let effect = world.body("POST /v1/jobs/a/rerun?at=13:00&dry-run=effect", 200).to_string();
        assert_eq!(effect.contains("a manual run has succeeded"), is_named, "{effect}");
    }
}

#[test]
fn a_backfill_makes_no_job_late() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    let (group, _) = rerun(&mut world, "rerun?all&at=09:00");
    check(&mut world, "queued");
    finish(&mut world, RunId { group: Index(group), node: node(1), attempt: 1 }, Failed, None);
    check(&mut world, "failing");
}

#[test]
fn a_replaced_run_was_not_killed_by_a_user() {
    for (reason, killed) in [(None, Some(1)), (Some(Reason::Replaced), None)] {
        let mut world = world();
        world.talk(&[(&hourly(""), "201")]);
        let run = claim(&mut world, 1);
        finish(&mut world, run, Killed, reason);
        let plan = world.body("GET /v1/jobs/a/rerun", 200);
        assert_eq!(plan["killed"].as_u64().filter(|count| *count > 0), killed, "{plan}");
    }
}

#[test]
fn a_due_time_whose_retry_has_succeeded_is_a_success_in_every_view() {
    let mut world = world();
    world.talk(&[(&hourly(r#","retries":2"#), "201")]);
    let first = claim(&mut world, 1);
    for (attempt, end) in [(1, Failed), (2, Failed), (3, Succeeded)] {
        let run = RunId { attempt, ..first };
        finish(&mut world, run, end, None);
        if end == Failed {
            world.apply(Record::Retry(Retry { run, node: node(1), not_before: at(60) }));
            check(&mut world, "queued");
        }
    }
    check(&mut world, "");
    assert_eq!(planned(&mut world, ""), [0; 0]);
    let of_first = format!("GET /v1/jobs/a/why?at={}-n1-1", first.group);
    world.talk(&[
        ("GET /v1/jobs/a/why", r#"200 | ~ and succeeded at attempt 3 | ~ "outcome":"succeeded""#),
        (&of_first, "200 | ~ Another run decides its due time, which succeeded."),
        ("GET /v1/jobs/a/outcomes", r#"200 | X-Total-Count: 1 | ~ "attempt":3,"nodes":1"#),
        ("GET /v1/jobs/a", r#"200 | ~ "recent":"s","failures_in_a_row":0"#),
        ("GET /v1/timeline/lanes", r#"200 | ~ "superseded":true | ! "problem""#),
        ("GET /v1/stats?days=1", r#"200 | ~ "success_count":1,"failed_count":0"#),
        ("GET /v1/timeline", r#"200 | ~ "succeeded":1,"failed":2,"retried":2"#),
    ]);
}

#[test]
fn a_retry_that_does_not_start_leaves_the_result_of_the_attempt_before_it() {
    for (end, on, cause) in [
        (FinalState::TimedOut, 1, "its timeout, and was killed"),
        (Lost, 1, "so nobody knows how it ended"),
        (FinalState::TimedOut, 2, "its timeout, and was killed"),
    ] {
        let mut world = world();
        let worker = Member { server: false, ..member(2, "n2") };
        world.apply(Record::Node(worker));
        world.talk(&[(&hourly(r#","retries":1,"idempotent":true,"run_on":"any""#), "201")]);
        let run = claim(&mut world, 1);
        finish(&mut world, run, end, (end == Lost).then_some(Reason::LauncherGone));
        world.apply(Record::Retry(Retry { run, node: node(on), not_before: at(70) }));
        let retry = RunId { node: node(on), attempt: 2, ..run };
        finish(&mut world, retry, Skipped, Some(Reason::Killed));
        let reason = format!("200 | ~ {cause}; its retry did not start: it was killed before");
        let state = end.name();
        let result = format!(r#"{reason} | ~ "outcome":"{state}" | ~ "n1","attempt":1"#);
        world.talk(&[
            ("GET /v1/jobs/a/outcomes", &result),
            ("GET /v1/jobs/a/why", &result),
            ("GET /v1/jobs/a?fields=states", &reason),
        ]);
        assert_eq!(planned(&mut world, ""), [1]);
    }
}

#[test]
fn a_lost_run_is_not_planned_once_its_node_has_reported_a_success() {
    for (code, hours) in [(0, &[][..]), (3, &[1])] {
        let mut world = world();
        world.talk(&[(&hourly(r#","idempotent":true"#), "201")]);
        let run = claim(&mut world, 1);
        finish(&mut world, run, Lost, Some(Reason::Forgotten));
        assert_eq!(planned(&mut world, ""), [1]);
        let end = if code == 0 { Succeeded } else { Failed };
        let ending = Ending::decided(end, Reason::Killed, world.now.wall);
        let ending = Ending { reason: None, exit_code: Some(code), ..ending };
        world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        assert_eq!(planned(&mut world, ""), hours);
        if code == 0 {
            check(&mut world, "");
            world.talk(&[
                ("GET /v1/jobs/a/outcomes", r#"200 | ~ "outcome":"succeeded" | ~ given up"#),
                ("GET /v1/jobs/a/why", "200 | ~ and succeeded after | ~ given up"),
                ("GET /v1/jobs/a/rerun", r#"200 | ~ "lost":0 | ~ "complete_since":null"#),
                ("POST /v1/jobs/a/rerun?at=13:00", "409 | ~ has succeeded"),
            ]);
            continue;
        }
        let wanted = format!("200 | ~ has later reported that it exited with status {code}");
        world.talk(&[
            ("GET /v1/jobs/a/outcomes", &wanted),
            ("GET /v1/jobs/a?fields=states", &wanted),
        ]);
    }
}

#[test]
fn a_run_is_running_or_long_only_while_its_node_says_that_it_has_a_process() {
    let mut world = world();
    world.hear_nodes();
    world.talk(&[(&hourly(r#","warn_after":"1m","start_deadline":"1h""#), "201")]);
    check(&mut world, "");
    let run = claim(&mut world, 1);
    pass(&mut world, 65);
    check(&mut world, "queued");
    world.dispatch.report(&world.state, run, RunReport::Running(at(65)), world.now);
    check(&mut world, "running");
    pass(&mut world, 66);
    check(&mut world, "long running");
    pass(&mut world, 125);
    check(&mut world, "late long running");
    finish(&mut world, run, Succeeded, None);
    check(&mut world, "");
}

#[test]
fn the_first_run_of_a_job_is_long_once_a_later_one_has_overtaken_it() {
    let mut world = world();
    world.hear_nodes();
    world.talk(&[(&hourly(""), "201")]);
    let first = claim(&mut world, 1);
    world.dispatch.report(&world.state, first, RunReport::Running(at(60)), world.now);
    let second = claim(&mut world, 2);
    finish(&mut world, second, Succeeded, None);
    check(&mut world, "long running");
}

#[test]
fn a_run_on_a_node_that_does_not_respond_is_unknown_and_keeps_its_start_when_it_is_lost() {
    let mut world = world();
    add_workers(&mut world, &[2]);
    world.talk(&[(&hourly(r#","tags":{"node":"n2"},"warn_after":"1s""#), "201")]);
    world.dispatch.session_began(&world.state, node(2), world.now);
    world.talk(&[("POST /v1/jobs/a", "200 | X-Execution-Group: 6")]);
    let run = RunId { group: Index(6), node: node(2), attempt: 1 };
    world.dispatch.report(&world.state, run, RunReport::Running(at(1)), world.now);
    world.dispatch.session_ended(node(2), world.now);
    world.talk(&[("POST /v1/jobs/a", "200 | X-Execution-Group: 7")]);
    pass(&mut world, 5);
    world.now.mono = Mono(60_000_000_000);
    check(&mut world, "unknown queued");
    world.talk(&[
        ("POST /v1/jobs/a/executions/6-n2-1/kill", "200 | ~ the kill waits for n2 | ! kill_at"),
        ("GET /v1/jobs/a/executions/6-n2-1", r#"200 | ~ "unknown_since":"2026-06-01T12:04:00Z""#),
    ]);
    for record in world.dispatch.before_removal(&world.state, node(2), at(5)) {
        world.apply(record);
    }
    world.apply(Record::Operation(Operation::Remove(node(2))));
    check(&mut world, "lost missed");
    let lost =
        "200 | ~ It may have run since 2026-06-01 12:01 on n2, and was lost at 2026-06-01 12:05";
    world.talk(&[
        ("GET /v1/jobs/a/why?at=6-n2-1", lost),
        ("GET /v1/jobs/a/executions/7-n2-1", r#"200 | ~ "state":"missed""#),
    ]);
}

#[test]
fn owed_misses_need_attention_until_each_is_rerun_and_an_old_rerun_ends_no_failure() {
    let mut world = world();
    world.talk(&[(&hourly(r#","catchup":"all""#), "201")]);
    miss(&mut world, 1, 2);
    check(&mut world, "missed late");
    let (group, _) = rerun(&mut world, "rerun?at=14:00");
    world.end(group, 1, Succeeded, b"");
    check(&mut world, "missed");
    world.talk(&[
        ("GET /v1/summary", r#"200 | ~ "count":1 | ~ "scheduled_for":"2026-06-01T13:00:00Z""#),
        ("GET /v1/jobs/a/why", "200 | ~ It last succeeded at | ~ it was due at 2026-06-01 13:00."),
        (&hourly(""), "201"),
        ("GET /v1/jobs/a/why", "200 | ~ Its catchup is latest, so only | ~ rerun a --at"),
        (&hourly(r#","catchup":"all","catchup_max":1"#), "201"),
        ("GET /v1/jobs/a/why", "200 | ~ Its catchup_max allows only the newest 1"),
    ]);
    fire(&mut world, 3, &[Failed]);
    pass(&mut world, 181);
    let (group, _) = rerun(&mut world, "rerun?at=13:00");
    world.end(group, 1, Succeeded, b"");
    check(&mut world, "failing");
    world.talk(&[("GET /v1/jobs?status=failing", r#"200 | ~ "recent":"ssf" | ~ "failed""#)]);
    let (group, _) = rerun(&mut world, "rerun?at=15:00");
    check(&mut world, "failing queued");
    world.end(group, 1, Succeeded, b"");
    check(&mut world, "");
}

#[test]
fn a_success_on_other_nodes_does_not_end_the_failure_on_one() {
    let mut world = world();
    add_workers(&mut world, &[2]);
    world.talk(&[(&hourly(""), "201")]);
    for (hour, ends, failures) in [
        (1, [Succeeded, Failed], 1),
        (2, [Succeeded, Missed], 1),
        (3, [Succeeded, Failed], 2),
        (4, [Succeeded, Skipped], 2),
        (5, [Succeeded, Missed], 2),
        (6, [Missed, Succeeded], 0),
        (7, [Failed, Missed], 1),
        (8, [Succeeded, Missed], 0),
    ] {
        fire(&mut world, hour, &ends);
        let job = world.body("GET /v1/jobs/a", 200);
        assert_eq!(job["failures_in_a_row"], failures, "{hour}");
        let failing = world.body("GET /v1/jobs?state=failing", 200);
        assert_eq!(failing[0]["name"] == "a", failures > 0, "{hour}");
        assert_eq!(job["status"] == "success", failures == 0, "{hour}");
    }
}

#[test]
fn a_rerun_uses_the_nodes_that_the_job_has_now() {
    let mut world = world();
    add_workers(&mut world, &[2, 3]);
    world.talk(&[(&hourly(""), "201")]);
    fire(&mut world, 1, &[Succeeded, Succeeded, Missed]);
    fire(&mut world, 2, &[Succeeded, Failed, Missed]);
    let failed = r#"200 | ~ "node_name":"n2","failed_nodes":1,"nodes":3"#;
    world.talk(&[("GET /v1/jobs/a?fields=states", failed)]);
    world.apply(Record::Operation(Operation::Remove(node(3))));
    assert_eq!(planned(&mut world, ""), [2]);
    world.talk(&[(
        "GET /v1/jobs/a/rerun",
        r#"200 | ~ "without_node":1 | ~ "left_out_nodes":["n3"]"#,
    )]);
    let (group, nodes) = rerun(&mut world, "rerun?at=14:00");
    assert_eq!(nodes, [2]);
    let open = r#"200 | ~ "outcome":"open" | ~ "nodes":3,"succeeded_nodes":1,"reruns":1"#;
    world.talk(&[("GET /v1/jobs/a/outcomes", open)]);
    world.end(group, 2, Succeeded, b"");
    add_workers(&mut world, &[4]);
    world.talk(&[(&hourly(r#","tags":{"node":"n4"}"#), "201")]);
    assert_eq!(planned(&mut world, ""), [1, 2]);
    assert_eq!(planned(&mut world, "?since=13:00&until=13:00"), [1]);
    let (group, nodes) = rerun(&mut world, "rerun?at=13:00");
    assert_eq!(nodes, [4]);
    world.end(group, 4, Succeeded, b"");
    assert_eq!(planned(&mut world, ""), [2]);
}

#[test]
fn no_node_takes_over_a_rerun_once_the_history_has_dropped_the_original() {
    let mut world = world();
    add_workers(&mut world, &[2]);
    world.talk(&[(&hourly(r#","keep":1"#), "201")]);
    fire(&mut world, 1, &[Succeeded, Failed]);
    fire(&mut world, 2, &[Succeeded, Missed]);
    world.talk(&[("GET /v1/jobs/a/rerun", r#"200 | ~ "complete_since":"2026-06-01T14:00:00Z""#)]);
    let (group, _) = rerun(&mut world, "rerun?at=14:00");
    world.end(group, 2, Failed, b"");
    fire(&mut world, 3, &[Succeeded, Succeeded]);
    world.talk(&[(&hourly(r#","keep":1,"tags":{"node":"n1"}"#), "201")]);
    assert_eq!(planned(&mut world, ""), [0; 0]);
    world.talk(&[
        ("GET /v1/jobs/a/rerun", r#"200 | ~ "without_node":1 | ~ "left_out_nodes":["n2"]"#),
        ("POST /v1/jobs/a/rerun?at=14:00", "409 | ~ no other node is known to lack a result"),
    ]);
}

#[test]
fn a_child_starts_once_when_the_whole_due_time_of_its_parent_has_succeeded() {
    let mut world = world();
    add_workers(&mut world, &[2]);
    let child = "POST /v1/jobs\n\n{\"name\":\"b\",\"parent_job\":\"a\",\"command\":\"true\"}";
    world.talk(&[(&hourly(""), "201"), (child, "201")]);
    fire(&mut world, 1, &[Failed, Failed]);
    for (number, wanted) in [(1, 0), (2, 1)] {
        world.talk(&[(&hourly(&format!(r#","tags":{{"node":"n{number}"}}"#)), "201")]);
        let (group, nodes) = rerun(&mut world, "rerun?at=13:00");
        assert_eq!(nodes, [number]);
        world.end(group, number, Succeeded, b"");
        assert_eq!(chains::starting_children(&world), wanted);
    }
}

#[test]
fn a_rerun_selects_what_a_shutdown_has_ended_and_takes_days() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    let stopped = Reason::abnormal_end(AbnormalEnd::LauncherStopped);
    for (hour, end, reason) in [(1, Killed, Some(stopped)), (2, Killed, None), (3, Lost, None)] {
        let run = claim(&mut world, hour);
        finish(&mut world, run, end, reason);
    }
    fire(&mut world, 13, &[Failed]);
    assert_eq!(planned(&mut world, "?since=yesterday&until=yesterday"), [1]);
    assert_eq!(planned(&mut world, "?at=2026-06-02"), [13]);
    world.talk(&[
        ("GET /v1/jobs/a/rerun", r#"200 | ~ "lost":1,"killed":1"#),
        ("POST /v1/jobs/a/rerun?at=2026-06-01", "409 | ~ several due times in the day"),
        ("POST /v1/jobs/a/rerun?at=2026-06-02", "200"),
    ]);
}

#[test]
fn the_next_run_is_the_first_due_time_after_a_suspension() {
    let mut world = world();
    world.zones.insert("Europe/Paris".into(), Zone::paris());
    let next = "GET /v1/jobs/a?fields=next,next_run";
    world.talk(&[
        (&hourly(r#","timezone":"Europe/Paris""#), "201"),
        ("POST /v1/jobs/a/disable\n\n{\"for\":\"90m\"}", "200"),
        (next, r#"200 | = {"next":null,"next_run":"2026-06-01T14:00:00Z"}"#),
        ("GET /v1/upcoming?until=3h", r#"200 | ~ "next":"2026-06-01T14:00:00Z","count":2}"#),
        ("GET /v1/jobs/a/why", r#"200 | ~ again at 2026-06-01 15:30 Europe/Paris | ~ "advice":"""#),
        ("GET /v1/jobs/a/why?timezone=Europe/Paris", "200 | ~ again at 2026-06-01 15:30."),
        ("GET /v1/jobs/a/why?at=2026-10-25T01:00:30Z", "200 | ~ 2026-10-25 02:00+01:00"),
        ("POST /v1/pause\n\n{\"for\":\"150m\"}", "200"),
        (next, r#"200 | ~ "next_run":"2026-06-01T15:00:00Z""#),
        ("GET /v1/jobs/a?fields=states", r#"200 | ~ "until":"2026-06-01T14:30:00Z""#),
        ("POST /v1/pause", "200"),
        (next, r#"200 | = {"next":null}"#),
    ]);
    check(&mut world, "suspended");
}

#[test]
fn all_forecasts_have_only_the_due_times_that_will_run() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    for (change, hours) in [
        ("POST /v1/jobs/a/enable", &[13, 14, 15][..]),
        ("POST /v1/pause\n\n{\"until\":\"2026-06-01T14:00:00Z\"}", &[14, 15]),
        ("POST /v1/jobs/a/disable\n\n{\"for\":\"150m\"}", &[15]),
        ("POST /v1/pause", &[]),
        ("POST /v1/unpause", &[15]),
        ("POST /v1/jobs/a/disable", &[]),
    ] {
        world.talk(&[(change, "200")]);
        // The counts of the timeline may be this old.
        world.now.mono = world.now.mono + Duration::from_secs(2);
        let mut get = |path: &str| world.body(&format!("GET /v1/{path}"), 200);
        let until = "until=2026-06-01T15:30:00Z";
        let upcoming = get(&format!("upcoming?{until}"))[0].clone();
        let spans = get(&format!("timeline/lanes?{until}"))["lanes"][0]["due"].clone();
        let steps = get(&format!("timeline?{until}"))["steps"].take();
        let wanted = hours.first().map(|hour| format!("2026-06-01T{hour}:00:00Z"));
        for next in [
            &get("jobs/a?fields=next_run")["next_run"],
            &get("jobs/a/why")["next_run"],
            &get("summary")["next"]["next"],
            &upcoming["next"],
            &spans[0]["start"],
        ] {
            assert_eq!(next.as_str(), wanted.as_deref(), "{change}");
        }
        let counts = [
            upcoming["count"].as_u64().unwrap_or(0),
            spans.as_array().map_or(0, Vec::len) as u64,
            steps.as_array().unwrap().iter().filter_map(|step| step["due"].as_u64()).sum(),
        ];
        assert_eq!(counts, [hours.len() as u64; 3], "{change}");
    }
}

#[test]
fn a_new_end_of_a_suspension_replaces_the_spelling_of_the_old_one() {
    let sent = r#","disabled":true,"disabled_until":"2026-07-01T00:00:00+02:00""#;
    world().talk(&[
        (&hourly(sent), "201 | ~ 00:00:00+02:00"),
        ("POST /v1/jobs/a/disable\n\n{\"for\":\"1h\"}", "200"),
        ("GET /v1/jobs/a", r#"200 | ~ "disabled_until":"2026-06-01T13:00:00Z""#),
    ]);
}

#[test]
fn a_restored_version_has_the_time_of_the_restore() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    let backup = body_text(&world.ask("GET /v1/backup"));
    world.talk(&[("DELETE /v1/jobs/a", "200")]);
    pass(&mut world, 30);
    world.talk(&[(&format!("POST /v1/restore\n\n{backup}"), "200")]);
    assert_eq!(world.body("GET /v1/jobs/a/versions", 200)[0]["time"], "2026-06-01T12:30:00Z");
}

#[test]
fn a_count_of_missed_due_times_says_that_it_has_reached_its_limit() {
    let mut world = world();
    world.body(&hourly(""), 201);
    pass(&mut world, 70);
    let job = world.state.job_named("a").unwrap();
    world.apply(Record::Skip(Skip {
        job: job.id,
        clock_era: 0,
        after: job.decided_until,
        until: at(60).second(),
        first: at(60).second(),
        count: 1,
        more: true,
        reason: SkipReason::WindowPassed,
        parent: None,
        node: None,
    }));
    assert_eq!(world.body("GET /v1/jobs/a?fields=states", 200)["states"][0]["more"], true);
}

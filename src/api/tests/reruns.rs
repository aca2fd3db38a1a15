//! Tests of reruns: which due times they repeat, and on which nodes.

use super::grid::{EACH, FIRST, act, cluster};
use super::why::{at, define, hourly, pass, world};
use super::*;
use FinalState::{Failed, Killed, Lost, Succeeded, TimedOut};
use bellwether_scheduler::run::session::{SessionBody, SessionMessage};
use bellwether_scheduler::schedule::RERUNS_MAX;
use bellwether_scheduler::store::Inputs;
use bellwether_scheduler::store::Operation;

/// Claims the due time so many hours after noon on as many nodes as there are `ends`.
pub(super) fn fire(world: &mut World, hour: i64, ends: &[FinalState]) {
    let job = world.state.job_named("a").unwrap();
    let version = job.version;
    let job = job.id;
    let due = Some(at(60 * hour).second());
    let trigger = FireTrigger::Schedule;
    let targets = (1..=ends.len() as u32).map(node).collect();
    pass(world, 60 * hour);
    let claim = Claim {
        job,
        version,
        due,
        clock_era: 0,
        trigger,
        targets,
        parent: None,
        inputs: Inputs::default(),
    };
    world.apply(Record::Claim(claim));
    let group = world.state.applied().0;
    for (on, end) in (1..).zip(ends) {
        world.end(group, on, *end, b"");
    }
}

/// Misses the due times from the hour `first` to the hour `last`.
pub(super) fn miss(world: &mut World, first: i64, last: i64) {
    let job = world.state.job_named("a").unwrap();
    let after = job.decided_until;
    let job = job.id;
    let count = (last - first + 1) as u32;
    let first = at(60 * first).second();
    let until = at(60 * last).second();
    let reason = SkipReason::WindowPassed;
    let more = false;
    pass(world, 60 * last + 1);
    let skip = Skip {
        job,
        clock_era: 0,
        after,
        until,
        first,
        count,
        more,
        reason,
        parent: None,
        node: None,
    };
    world.apply(Record::Skip(skip));
}

/// Adds a worker that responds, so that a job can choose it.
pub(super) fn connect_worker(world: &mut World, id: u32) {
    let worker = Member { server: false, ..member(id, &format!("n{id}")) };
    let body = SessionBody::Greeting(Box::new(worker.clone()));
    world.apply(Record::Node(worker));
    let greeting = SessionMessage { epoch: Epoch(0), session: 5, number: 0, body };
    world.sessions.receive(node(id), greeting, world.now.mono);
    assert!(world.sessions.welcome(node(id), world.now.mono).is_some());
}

/// The hours after noon of the due times that `rerun --since` would repeat.
pub(super) fn planned(world: &mut World, query: &str) -> Vec<i64> {
    let plan = world.body(&format!("GET /v1/jobs/a/rerun{query}"), 200);
    let plan: types::RerunPlan = serde_json::from_value(plan).unwrap();
    plan.due_times.iter().map(|due| due.scheduled_for.ms_since(NOON) / 3_600_000).collect()
}

/// Reruns what `target` names, and returns the group and the nodes of the new runs.
pub(super) fn rerun(world: &mut World, target: &str) -> (u64, Vec<u32>) {
    world.talk(&[(&format!("POST /v1/jobs/a/{target}"), "200")]);
    let fire = world.state.job_named("a").unwrap().open_reruns().last().unwrap();
    (fire.group.0, fire.runs.iter().map(|run| run.node.get()).collect())
}

#[test]
fn only_due_times_that_failed_or_were_missed_are_planned_until_they_succeed() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    for (hour, end) in [(1, Failed), (2, Succeeded), (3, Killed), (4, Lost), (5, TimedOut)] {
        fire(&mut world, hour, &[end]);
    }
    miss(&mut world, 6, 8);
    assert_eq!(planned(&mut world, ""), [1, 5, 6, 7, 8]);
    assert_eq!(planned(&mut world, "?since=17:00&until=19:00"), [5, 6, 7]);
    world.talk(&[("GET /v1/jobs/a/rerun", "200 | ~ \"lost\":1 | ~ \"complete_since\":null")]);
    let [(first, _), (second, _)] =
        ["13:00", "19:00"].map(|at| rerun(&mut world, &format!("rerun?at={at}")));
    assert_eq!(planned(&mut world, ""), [5, 6, 8], "open reruns are not started twice");
    world.talk(&[
        ("POST /v1/jobs/a/rerun?at=19:00", "409 | ~ is still open"),
        (
            &format!("GET /v1/jobs/a/executions/{second}-n1-1"),
            r#"200 | ~ queued | ~ "trigger":"rerun" | ~ "scheduled_for":"2026-06-01T19:00:00Z""#,
        ),
    ]);
    world.end(first, 1, Succeeded, b"");
    world.end(second, 1, Failed, b"");
    assert_eq!(planned(&mut world, ""), [5, 6, 7, 8]);
    world.talk(&[
        (
            "GET /v1/jobs/a/why?at=13:00",
            "200 | ~ The due time 2026-06-01 13:00 was rerun. | ~ succeeded",
        ),
        ("GET /v1/audit?action=rerun", "200 | X-Total-Count: 2"),
        ("POST /v1/jobs/a/rerun?at=13:00", "409 | ~ has succeeded"),
        ("POST /v1/jobs/a/rerun?at=13:30", "404 | ~ no due time 2026-06-01T13:30:00Z"),
        ("POST /v1/jobs/a/rerun", "400 | ~ \"parameter\":\"at\""),
        ("POST /v1/jobs/a/executions/15-skip/rerun", "409 | ~ rerun them by time"),
        ("POST /v1/jobs/a/executions/99-n1-1/rerun", "404"),
        ("GET /v1/jobs/a/rerun?snice=1h", "400"),
        ("PATCH /v1/jobs/a\n\n{\"idempotent\":true}", "201"),
    ]);
    assert_eq!(planned(&mut world, ""), [4, 5, 6, 7, 8]);
    assert_eq!(world.state.job_named("a").unwrap().decided_until, at(8 * 60).second());
}

#[test]
fn a_missed_due_time_is_not_planned_again_when_the_history_has_dropped_its_rerun() {
    let mut world = world();
    world.talk(&[(&hourly(r#","keep":1"#), "201")]);
    fire(&mut world, 1, &[Failed]);
    miss(&mut world, 2, 4);
    for at in ["14:00", "15:00"] {
        let (group, _) = rerun(&mut world, &format!("rerun?at={at}"));
        world.end(group, 1, Succeeded, b"");
    }
    assert_eq!(planned(&mut world, ""), [1, 4]);
    fire(&mut world, 5, &[Succeeded]);
    fire(&mut world, 6, &[Succeeded]);
    assert_eq!(planned(&mut world, ""), [4]);
    world.talk(&[("GET /v1/jobs/a/rerun", "200 | ~ \"complete_since\":\"2026-06-01T18:00:00Z\"")]);
}

/// With the older schema, skips in a row share one entry, whatever has happened between them.
#[test]
fn the_due_times_of_a_skip_are_those_that_the_job_had() {
    for (schema, entries) in [(8, 1), (store::SCHEMA, 3)] {
        let mut world = World::new();
        world.talk(&[(&hourly(""), "201")]);
        world.in_schema(schema, |world| miss(world, 1, 2));
        for (minutes, request) in [(150, "jobs/a/disable"), (210, "jobs/a/enable"), (270, "pause")]
        {
            pass(&mut world, minutes);
            world.talk(&[(&format!("POST /v1/{request}"), "200")]);
            if request.ends_with("enable") {
                world.in_schema(schema, |world| miss(world, 4, 4));
            }
        }
        pass(&mut world, 330);
        world.apply(Record::Operation(Operation::UnpauseSkipping));
        pass(&mut world, 345);
        world.talk(&[("PATCH /v1/jobs/a\n\n{\"schedule\":\"0 */2 * * *\"}", "201")]);
        world.in_schema(schema, |world| miss(world, 6, 10));
        assert_eq!(world.state.job_named("a").unwrap().skips().count(), entries);
        assert_eq!(planned(&mut world, ""), [1, 2, 4, 6, 8, 10]);
    }
}

#[test]
fn a_rerun_leaves_out_the_nodes_on_which_the_due_time_has_succeeded() {
    let mut world = world();
    for number in [2, 3] {
        let other = member(number, &format!("n{number}"));
        world.apply(Record::Node(Member { server: false, ..other }));
    }
    world.talk(&[(&hourly(""), "201")]);
    fire(&mut world, 1, &[Succeeded, Failed, Failed]);
    let (group, nodes) = rerun(&mut world, "executions/7-n2-1/rerun");
    assert_eq!(nodes, [2, 3]);
    world.end(group, 2, Succeeded, b"");
    world.end(group, 3, Failed, b"");
    let (group, nodes) = rerun(&mut world, "rerun?at=13:00");
    assert_eq!(nodes, [3]);
    world.end(group, 3, Succeeded, b"");
    assert_eq!(planned(&mut world, ""), [0; 0]);
    assert_eq!(rerun(&mut world, "executions/7-n1-1/rerun").1, [1]);

    world.talk(&[(&hourly(r#","run_on":"any""#), "201")]);
    let job = world.state.job_named("a").unwrap();
    let version = job.version;
    let job = job.id;
    let due = Some(at(120).second());
    let trigger = FireTrigger::Schedule;
    let targets = vec![node(2)];
    pass(&mut world, 120);
    world.apply(Record::Claim(Claim {
        job,
        version,
        due,
        clock_era: 0,
        trigger,
        targets,
        parent: None,
        inputs: Inputs::default(),
    }));
    world.end(world.state.applied().0, 2, Failed, b"");
    assert_eq!(rerun(&mut world, "rerun?at=14:00").1, [1], "only n1 can be reached");
}

#[test]
fn a_rerun_needs_force_in_a_pause_and_beside_a_lost_run_that_may_be_alive() {
    let mut world = world();
    world.talk(&[(&put("a", ""), "201"), ("POST /v1/jobs/a", "200 | X-Execution-Group: 5")]);
    world.talk(&[("POST /v1/jobs/a/executions/5-n1-1/rerun", "409 | ~ is still open")]);
    let run = RunId { group: Index(5), node: node(1), attempt: 1 };
    let ending = Ending::decided(Lost, store::Reason::Forgotten, NOON);
    world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    world.talk(&[
        ("POST /v1/jobs/a/executions/5-n1-1/rerun", "409 | ~ may still be running | ~ force"),
        ("POST /v1/jobs/a/executions/5-n1-1/rerun?force", "200 | X-Execution-Group: 7"),
    ]);
    world.end(7, 1, Failed, b"");
    world.talk(&[
        ("POST /v1/pause", "200"),
        ("POST /v1/jobs/a/executions/7-n1-1/rerun", "409 | ~ \"code\":\"paused\""),
        ("POST /v1/jobs/a/executions/7-n1-1/rerun?force\nIdempotency-Key: k", "200"),
        (
            "POST /v1/jobs/a/executions/7-n1-1/rerun?force\nIdempotency-Key: k",
            "200 | X-Execution-Group: 10",
        ),
    ]);
}

#[test]
fn the_open_reruns_of_a_job_are_limited() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    miss(&mut world, 1, RERUNS_MAX as i64 + 1);
    let time = |hour| bellwether_cron::civil::format_utc(at(60 * hour));
    world.talk(&[("GET /v1/jobs/a/rerun", "200 | ~ \"more\":true")]);
    for hour in planned(&mut world, "") {
        rerun(&mut world, &format!("rerun?at={}", time(hour)));
    }
    world.talk(&[
        ("GET /v1/jobs/a/rerun", "200 | ~ \"due_times\":[] | ~ \"more\":true"),
        (&format!("POST /v1/jobs/a/rerun?at={}", time(RERUNS_MAX as i64 + 1)), "409 | ~ the limit"),
    ]);
}

#[test]
fn the_summary_lists_what_was_missed_until_all_of_it_is_rerun() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    fire(&mut world, 1, &[FinalState::Missed]);
    miss(&mut world, 2, 3);
    for (at, listed) in [("13:00", 2), ("14:00", 1), ("15:00", 1), ("", 0)] {
        let summary = world.body("GET /v1/summary", 200);
        assert_eq!(summary["unstarted"].as_array().unwrap().len(), listed, "before {at}");
        if !at.is_empty() {
            rerun(&mut world, &format!("rerun?at={at}"));
        }
    }
}

/// The due times that `all` selects, as hours after noon with their outcomes, and the other keys.
fn backfill(world: &mut World, query: &str) -> (String, types::Backfill) {
    let preview = world.body(&format!("GET /v1/jobs/a/rerun?all&{query}"), 200);
    let backfill: types::Backfill = serde_json::from_value(preview["backfill"].clone()).unwrap();
    let shown = |due: &types::PastDueTime| {
        format!("{} {}", due.scheduled_for.ms_since(NOON) / 3_600_000, due.outcome)
    };
    (backfill.due_times.iter().map(shown).collect::<Vec<_>>().join(", "), backfill)
}

fn toggle(world: &mut World, minutes: i64, action: &str) {
    pass(world, minutes);
    world.talk(&[(&format!("POST /v1/jobs/a/{action}"), "200")]);
}

#[test]
fn a_backfill_takes_each_decided_due_time_that_is_not_open() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    fire(&mut world, 1, &[Succeeded]);
    toggle(&mut world, 90, "disable");
    pass(&mut world, 130);
    world.talk(&[("POST /v1/jobs/a/rerun?all&at=14:00", "409 | ~ not decided yet")]);
    toggle(&mut world, 150, "enable");
    miss(&mut world, 3, 3);
    fire(&mut world, 4, &[Failed]);
    fire(&mut world, 5, &[Succeeded]);
    rerun(&mut world, "rerun?all&at=17:00");
    pass(&mut world, 361);
    let (listed, rest) = backfill(&mut world, "since=11:00&until=2027-01-01");
    assert_eq!(
        listed,
        "-1 created_later, 0 created_later, 1 succeeded, 2 disabled, 3 missed, 4 failed"
    );
    assert_eq!((rest.undecided, rest.until), (Some(at(360)), at(361)));
    for query in ["all&since=11:00", "since=11:00"] {
        assert_eq!(world.body(&format!("GET /v1/jobs/a/rerun?{query}"), 200)["open"], 1);
    }
    assert_eq!((rest.next, rest.unscheduled), (None, None));
    assert_eq!(backfill(&mut world, "at=14:00").0, "2 disabled");
    assert_eq!(planned(&mut world, "?since=11:00"), [3, 4]);
    world.talk(&[
        ("POST /v1/jobs/a/rerun?at=13:00", "409 | ~ has succeeded; rerun --all"),
        ("POST /v1/jobs/a/rerun?at=14:00", "404 | ~ 14:00:00Z; rerun --all"),
        ("POST /v1/jobs/a/rerun?all&at=14:30", "404 | ~ the job has no due time"),
        ("POST /v1/jobs/a/rerun?all&at=17:00", "409 | ~ is still open"),
        ("POST /v1/jobs/a/rerun?all&at=18:00", "409 | ~ not decided yet"),
        ("POST /v1/jobs/a/rerun?all&at=2027-01-01T00:00:00Z", "409 | ~ not decided yet"),
        ("POST /v1/jobs/a/rerun?all&at=2026-05-01", "200"),
        ("GET /v1/jobs/a/rerun?all", "400 | ~ needs since or at"),
        ("PATCH /v1/jobs/a\n\n{\"schedule\":\"30 * * * *\"}", "201"),
    ]);
    let (listed, rest) = backfill(&mut world, "since=13:00&until=14:00");
    assert_eq!((&*listed, rest.unscheduled), ("1 changed", Some(at(60))));
}

#[test]
fn a_long_backfill_continues_where_it_has_stopped() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    let time = bellwether_cron::civil::format_utc;
    let (_, first) = backfill(&mut world, &format!("since={}", time(at(-60 * RERUNS_MAX as i64))));
    assert_eq!((first.due_times.len(), first.next), (RERUNS_MAX, Some(NOON)));
    for due in first.due_times {
        let (group, _) = rerun(&mut world, &format!("rerun?all&at={}", time(due.scheduled_for)));
        world.end(group, 1, Succeeded, b"");
    }
    fire(&mut world, 1, &[Succeeded]);
    let query = format!("since={}&until={}", time(NOON), time(first.until));
    assert_eq!(backfill(&mut world, &query).0, "0 created_later");
}

#[test]
fn a_failed_backfill_is_shown_and_repeated_only_where_it_has_failed() {
    let mut world = world();
    world.apply(Record::Node(Member { server: false, ..member(2, "n2") }));
    world.talk(&[(&hourly(""), "201")]);
    fire(&mut world, 1, &[Succeeded]);
    assert_eq!(rerun(&mut world, "rerun?all&at=13:00").1, [1, 2]);
    for on in [1, 2] {
        let group = world.state.job_named("a").unwrap().open_reruns().last().unwrap().group.0;
        world.end(group, on, Succeeded, b"");
    }
    let (group, _) = rerun(&mut world, "rerun?all&at=10:00");
    world.end(group, 1, Succeeded, b"");
    world.end(group, 2, Failed, b"");
    let due = r#"200 | ~ "scheduled_for":"2026-06-01T10:00:00Z""#;
    world.talk(&[
        ("GET /v1/jobs/a/why?at=10:00", "200 | ~ 10:00 was rerun. It succeeded on 1 of 2 nodes"),
        ("GET /v1/jobs/a/outcomes", &format!(r#"{due},"trigger":"rerun","outcome":"failed""#)),
        ("GET /v1/jobs/a/executions?state=failed", due),
        ("GET /v1/jobs/a", r#"200 | ~ "status":"partially_failed""#),
    ]);
    assert_eq!(planned(&mut world, "?since=09:00"), [-2]);
    let (group, nodes) = rerun(&mut world, "rerun?at=10:00");
    assert_eq!(nodes, [2]);
    world.end(group, 2, Succeeded, b"");
    assert_eq!(planned(&mut world, "?since=09:00"), [0; 0]);
    assert_eq!(backfill(&mut world, "at=10:00").0, "-2 succeeded");
}

#[test]
fn a_backfill_between_missed_due_times_hides_none_of_them() {
    for [suspend, resume] in [["jobs/a/disable", "jobs/a/enable"], ["pause", "unpause"]] {
        let mut world = world();
        world.talk(&[(&hourly(""), "201")]);
        miss(&mut world, 1, 1);
        for (minutes, path) in [(90, suspend), (150, resume)] {
            pass(&mut world, minutes);
            world.talk(&[(&format!("POST /v1/{path}"), "200")]);
        }
        miss(&mut world, 3, 3);
        let reruns = ["rerun?at=13:00", "rerun?all&at=14:00"].map(|it| rerun(&mut world, it));
        assert_eq!(planned(&mut world, ""), [3]);
        for (group, _) in reruns {
            world.end(group, 1, Succeeded, b"");
        }
        let job = world.body("GET /v1/jobs/a?fields=states", 200);
        assert_eq!(
            (&job["states"][0]["state"], &job["states"][0]["count"]),
            (&"missed".into(), &1.into())
        );
    }
}

#[test]
fn the_plan_names_the_nodes_that_a_rerun_leaves_out() {
    let mut world = world();
    world.apply(Record::Node(Member { server: false, ..member(2, "n2") }));
    world.talk(&[(&hourly(""), "201")]);
    fire(&mut world, 1, &[Failed, Failed]);
    fire(&mut world, 2, &[Failed, Succeeded]);
    assert!(world.body("GET /v1/jobs/a/rerun", 200)["left_out_nodes"].is_null());
    for operation in [Operation::Drain(node(2), true), Operation::Remove(node(2))] {
        world.apply(Record::Operation(operation));
        for (query, is_named) in
            [("", true), ("at=13:00", true), ("at=14:00", false), ("all&at=14:00", true)]
        {
            let preview = world.body(&format!("GET /v1/jobs/a/rerun?{query}"), 200);
            assert_eq!(preview["left_out_nodes"][0] == "n2", is_named, "{query}: {preview}");
        }
    }
}

#[test]
fn a_due_time_is_owed_to_a_node_that_was_drained_after_it() {
    let failed: fn(&mut World) = |world| fire(world, 1, &[Failed, Failed]);
    let missed: fn(&mut World) = |world| miss(world, 1, 1);
    let two = r#","run_on":2"#;
    for (what, keys, is_drained_before, target, outcome) in [
        (missed, "", false, "rerun?at=13:00", "missed"),
        (missed, "", false, "rerun?all&at=13:00", "missed"),
        (missed, two, false, "rerun?at=13:00", "missed"),
        (missed, two, true, "rerun?at=13:00", "succeeded"),
        (missed, "", true, "rerun?at=13:00", "succeeded"),
        (failed, "", false, "rerun?at=13:00", "failed"),
        // The next due time takes the place of the original in the history.
        (failed, r#","keep":1"#, false, "rerun?at=13:00", "missed"),
        (failed, r#","keep":1,"run_on":2"#, false, "rerun?at=13:00", "missed"),
    ] {
        let mut world = world();
        connect_worker(&mut world, 2);
        world.talk(&[(&hourly(keys), "201"), (&define("child", r#""parent_job":"a""#), "201")]);
        let drain = |is_drained| Record::Operation(Operation::Drain(node(2), is_drained));
        world.apply(drain(is_drained_before));
        what(&mut world);
        let children = chains::starting_children;
        world.apply(drain(true));
        let preview = world.body(&format!("GET /v1/jobs/a/{target}"), 200);
        assert_eq!(preview["left_out_nodes"].is_null(), is_drained_before, "{keys}: {preview}");
        let (group, _) = rerun(&mut world, target);
        world.end(group, 1, Succeeded, b"");
        assert_eq!(world.state.open_runs().count(), 0, "a drained node gets no run");
        assert_eq!(children(&world), usize::from(is_drained_before), "{target}");
        fire(&mut world, 2, &[Killed]);
        let found = world.body("GET /v1/jobs/a/why?at=13:00", 200);
        assert_eq!(found["outcome"]["outcome"], outcome, "{target}: {found}");
        world.apply(drain(false));
        if !is_drained_before {
            assert_eq!(planned(&mut world, ""), [1]);
            let (group, nodes) = rerun(&mut world, "rerun?at=13:00");
            assert_eq!(nodes, [2], "{target}");
            world.end(group, 2, Succeeded, b"");
        }
        assert_eq!(children(&world), 1, "{target}");
        assert_eq!(planned(&mut world, ""), [0; 0]);
    }
}

#[test]
fn a_repeated_backfill_stays_on_the_node_that_a_job_has_chosen() {
    let mut world = world();
    for id in 2..=5 {
        connect_worker(&mut world, id);
    }
    world.talk(&[(&hourly(r#","run_on":"any""#), "201")]);
    let mut used = Vec::new();
    for _ in 0..6 {
        let (group, nodes) = rerun(&mut world, "rerun?all&at=11:00");
        world.end(group, nodes[0], Succeeded, b"");
        used.extend(nodes);
    }
    assert_eq!(used, [used[0]; 6]);
    world.talk(&[("GET /v1/jobs/a/outcomes", r#"200 | ~ "nodes":1,"succeeded_nodes":1"#)]);
    let others = (1..=10).map(|hour| rerun(&mut world, &format!("rerun?all&at={hour:02}:00")).1);
    assert!(others.collect::<Vec<_>>().iter().any(|nodes| nodes[0] != used[0]), "it has a choice");
}

#[test]
fn the_plan_names_the_outcome_of_a_due_time() {
    for ends in [[Failed, FinalState::Missed], [FinalState::Missed, Failed]] {
        let mut world = world();
        world.apply(Record::Node(Member { server: false, ..member(2, "n2") }));
        world.talk(&[(&hourly(""), "201")]);
        fire(&mut world, 1, &ends);
        assert_eq!(world.body("GET /v1/jobs/a/rerun", 200)["due_times"][0]["state"], "failed");
    }
}

#[test]
fn a_child_says_that_its_parent_has_succeeded_in_a_pause_before_the_upgrade() {
    for minute in [65, 70] {
        let mut world = World::of_schema(13);
        world.talk(&[(&hourly(""), "201"), (&define("child", r#""parent_job":"a""#), "201")]);
        fire(&mut world, 1, &[Failed]);
        pass(&mut world, 65);
        world.talk(&[("POST /v1/pause", "200")]);
        pass(&mut world, minute);
        let (group, _) = rerun(&mut world, "rerun?force&at=13:00");
        world.end(group, 1, Succeeded, b"");
        pass(&mut world, 80);
        world.talk(&[
            ("POST /v1/unpause", "200"),
            ("GET /v1/jobs/child/why", "200 | ~ succeeded while the cluster was paused"),
            ("GET /v1/jobs/child/why?at=13:15", "200 | ~ paused from 2026-06-01 13:05"),
            ("GET /v1/jobs/child", r#"200 | ~ "missed_count":1"#),
        ]);
    }
}

#[test]
fn of_the_fires_of_a_child_in_one_second_a_rerun_is_first_for_the_failed_one() {
    for ends in [[Failed, Lost], [Lost, Failed]] {
        let mut world = world();
        world.talk(&[(&hourly(""), "201"), (&define("child", r#""parent_job":"a""#), "201")]);
        fire(&mut world, 1, &[Succeeded]);
        fire(&mut world, 2, &[Succeeded]);
        let owed: Vec<_> = world.state.chained().collect();
        for ((job, parent), end) in owed.into_iter().zip(ends) {
            let version = world.state.job(job).unwrap().version;
            let trigger = FireTrigger::Parent;
            let targets = vec![node(1)];
            let parent = Some(parent);
            let claim = Claim {
                job,
                version,
                due: None,
                clock_era: 0,
                trigger,
                targets,
                parent,
                inputs: Inputs::default(),
            };
            world.apply(Record::Claim(claim));
            world.end(world.state.applied().0, 1, end, b"");
        }
        for lost in [1, 0] {
            world.talk(&[("POST /v1/jobs/child/rerun?at=14:00", "200")]);
            world.end(world.state.applied().0, 1, Succeeded, b"");
            let wanted = format!(r#"200 | ~ "due_times":[] | ~ "lost":{lost}"#);
            world.talk(&[("GET /v1/jobs/child/rerun", &wanted)]);
        }
    }
}

#[test]
fn the_rerun_of_a_child_makes_up_for_no_other_fire_in_its_second() {
    const RUN: &str = "POST /v1/jobs/a/run";
    let child = ("b", r#""parent_job":"a","run_on":"parent","catchup":"all""#);
    let mut world = cluster(1, &[FIRST, child]);
    act(&mut world, &[RUN, "a n1 ok", "b n1 failed", RUN, "a n1 ok", "b n1 down"]);
    for (state, is_missed) in [("failed", true), ("missed", false)] {
        let runs = world.body(&format!("GET /v1/jobs/b/executions?state={state}"), 200);
        let rerun = format!("POST /v1/jobs/b/executions/{}/rerun", runs[0]["id"].as_str().unwrap());
        act(&mut world, &[&rerun, "b n1 ok"]);
        let incidents = world.body("GET /v1/incidents?job=b", 200).to_string();
        assert_eq!(incidents.contains(r#""kind":"missed""#), is_missed, "{state}: {incidents}");
    }
}

#[test]
fn a_child_that_is_disabled_in_a_pause_misses_only_what_its_parent_would_have_started() {
    const RUN: &str = "POST /v1/jobs/a/run";
    const DISABLE: &str = "POST /v1/jobs/b/disable";
    let rows: [(&[&str], bool); 3] = [
        (&["a n1 failed", "a n2 failed", DISABLE], false),
        (&["a n1 ok", "a n2 ok", DISABLE], true),
        (&["a n1 ok", DISABLE, "a n2 ok"], true),
    ];
    for (steps, is_missed) in rows {
        let mut world = cluster(2, &[FIRST, EACH]);
        act(&mut world, &[RUN, "a n1 ok", "a n2 ok", "b n1 ok", "b n2 ok"]);
        pass(&mut world, 1);
        act(&mut world, &[RUN, "POST /v1/pause"]);
        pass(&mut world, 2);
        act(&mut world, &steps[..2]);
        pass(&mut world, 3);
        act(&mut world, &[steps[2], "POST /v1/jobs/b/enable", "POST /v1/unpause"]);
        let missed = world.body("GET /v1/jobs/b/executions?state=missed", 200)[0]["id"].clone();
        assert_eq!(missed.is_string(), is_missed, "{steps:?}");
        let Some(id) = missed.as_str() else { continue };
        act(&mut world, &[&format!("POST /v1/jobs/b/executions/{id}/rerun")]);
        let child = world.state.job_named("b").unwrap();
        let rerun = child.open_reruns().next().unwrap();
        assert_eq!(child.inputs(rerun.group).unwrap().parent_due, Some(at(1)), "{steps:?}");
    }
}

#[test]
fn a_rerun_of_the_job_repeats_only_the_last_failure_of_each_node() {
    const MISSED: [FinalState; 2] = [Succeeded, FinalState::Missed];
    const BOTH: [FinalState; 2] = [Failed, FinalState::Missed];
    type Hours = &'static [[FinalState; 2]];
    let rows: [(Hours, &[&[u32]]); 4] = [
        (&[BOTH, BOTH, BOTH], &[&[2], &[2], &[1, 2]]),
        (&[BOTH, MISSED], &[&[2], &[2]]),
        (&[MISSED, BOTH], &[&[2], &[1, 2]]),
        (&[[Failed, Failed], [Failed, Lost]], &[&[2], &[1]]),
    ];
    for (hours, wanted) in rows {
        let mut world = cluster(2, &[("a", r#""schedule":"0 * * * *""#)]);
        for (hour, ends) in (1..).zip(hours) {
            fire(&mut world, hour, ends);
        }
        let preview = world.body("GET /v1/jobs/a/rerun", 200);
        let preview: types::RerunPreview = serde_json::from_value(preview).unwrap();
        let mut nodes = Vec::new();
        for due in preview.undone.unwrap().due_times {
            let only = if due.earlier_failures { "&last_failures" } else { "" };
            let target = format!("executions/{}/rerun?if_undone{only}", due.execution_id);
            let (group, started) = rerun(&mut world, &target);
            for &on in &started {
                world.end(group, on, Succeeded, b"");
            }
            nodes.push(started);
        }
        assert_eq!(nodes, wanted, "{hours:?}");
        world.talk(&[("GET /v1/incidents", r#"200 | ! "kind":"failed" | ! "kind":"missed""#)]);
    }
}

#[test]
fn a_manual_run_does_not_become_a_due_time_by_a_failed_rerun() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201"), ("POST /v1/jobs/a/run", "200")]);
    let manual = world.state.applied().0;
    world.end(manual, 1, Failed, b"");
    let (group, _) = rerun(&mut world, &format!("executions/{manual}-n1-1/rerun"));
    world.end(group, 1, Failed, b"");
    pass(&mut world, 5);
    assert_eq!(planned(&mut world, ""), [0; 0]);
}

#[test]
fn a_node_that_has_taken_a_name_has_the_work_of_its_predecessor() {
    for is_removed in [false, true] {
        let mut world = world();
        connect_worker(&mut world, 2);
        connect_worker(&mut world, 3);
        let child = define("child", r#""parent_job":"a","run_on":"parent""#);
        world.talk(&[(&hourly(""), "201"), (&child, "201")]);
        fire(&mut world, 1, &[Succeeded, Succeeded, Failed]);
        for id in [2, 3] {
            let old = world.state.member(node(id)).unwrap().clone();
            world.apply(Record::Node(Member { state: MemberState::Left, ..old.clone() }));
            world.apply(Record::Node(Member { id: node(id + 10), ..old }));
            if is_removed {
                world.apply(Record::Operation(Operation::Remove(node(id))));
            }
        }
        let (group, nodes) = rerun(&mut world, "rerun?at=13:00");
        assert_eq!(nodes, [13]);
        world.end(group, 13, Succeeded, b"");
        world.talk(&[
            ("POST /v1/jobs/child/run?dry-run=effect", "200 | ~ on 3 nodes: n1, n2, n3"),
            (&put("new", ""), "201 | ~ each of the 3 nodes"),
        ]);
    }
}

const AT_ONE: &str = r#""schedule":"@at 2026-06-01T13:00:00Z""#;
const CALL: &str = r#""executor":"http","executor_config":{"url":"http://h/"}"#;

#[test]
fn a_rerun_of_a_callback_needs_no_time() {
    let callback = define("a", &format!("{AT_ONE},{CALL}"));
    for (job, end, wanted) in [
        (&callback, Some(Failed), "200"),
        (&callback, Some(Lost), "200"),
        (&callback, Some(FinalState::Missed), "200"),
        (&callback, Some(Succeeded), "409 | ~ has succeeded"),
        (&callback, None, "409 | ~ has no due time"),
        (&define("a", AT_ONE), Some(Failed), "400"),
        (&hourly(&format!(",{CALL}")), Some(Failed), "400"),
    ] {
        let mut world = world();
        world.talk(&[(job, "201")]);
        match end {
            Some(FinalState::Missed) => miss(&mut world, 1, 1),
            Some(end) => fire(&mut world, 1, &[end]),
            None => {}
        }
        world.talk(&[("POST /v1/jobs/a/rerun", wanted)]);
        if wanted == "200" {
            world.talk(&[("POST /v1/jobs/a/rerun", "409 | ~ 13:00:00Z is still open")]);
        }
    }
}

#[test]
fn a_lost_call_needs_no_force_once_it_must_have_timed_out() {
    let slow = &*format!(r#"{CALL},"timeout":"1h""#);
    for (then, now, minutes, wanted) in [
        (CALL, CALL, 1, "409"),
        (CALL, CALL, 2, "200"),
        (slow, slow, 60, "409"),
        (slow, CALL, 2, "409"),
        ("", "", 60, "409"),
    ] {
        let mut world = world();
        world.talk(&[
            (&put("a", then), "201"),
            ("POST /v1/jobs/a", "200"),
            (&put("a", now), "201"),
        ]);
        let run = RunId { group: Index(5), node: node(1), attempt: 1 };
        let ending = Ending::decided(Lost, store::Reason::Forgotten, NOON);
        world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        pass(&mut world, minutes);
        world.talk(&[("POST /v1/jobs/a/executions/5-n1-1/rerun", wanted)]);
    }
}

#[test]
fn the_preview_says_if_a_manual_run_may_have_done_missed_work() {
    let mut world = world();
    world.talk(&[(&hourly(r#","catchup":"all""#), "201")]);
    miss(&mut world, 1, 2);
    world.talk(&[
        ("GET /v1/jobs/a/rerun", r#"200 | ~ "repetition":"" | ~ bellwether rerun a"#),
        ("POST /v1/jobs/a", "200"),
    ]);
    world.end(world.state.applied().0, 1, Succeeded, b"");
    let refused = r#"200 | ~ "repetition":"a manual run has | ! bellwether rerun a"#;
    world.talk(&[("GET /v1/jobs/a/rerun", refused)]);
}

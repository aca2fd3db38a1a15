//! Tests of the timeline with a lane for each job.

use serde_json::{Value, json};

use super::*;
use crate::status::lanes::SPANS_MAX;

fn wait(world: &mut World, seconds: i64) {
    world.now.wall.0 += seconds * 1_000;
}

fn create(world: &mut World, name: &str, schedule: &str, more: &str) {
    world.body(&put(name, more).replace("@manually", schedule), 201);
}

/// Runs the job by hand, and ends the run. Returns its id.
fn run(world: &mut World, job: &str, end: FinalState) -> String {
    world.body(&format!("POST /v1/jobs/{job}"), 200);
    let group = world.state.applied().0;
    world.end(group, 1, end, b"");
    format!("{group}-n1-1")
}

/// Records `count` due times as missed, one each hour, of which the last is now.
fn miss(world: &mut World, name: &str, count: u32) {
    let job = world.state.job_named(name).unwrap();
    let until = world.now.wall.second();
    world.apply(Record::Skip(Skip {
        job: job.id,
        clock_era: 0,
        after: job.decided_until,
        until,
        first: until.plus(-3_600 * i64::from(count - 1)),
        count,
        more: false,
        reason: SkipReason::WindowPassed,
        parent: None,
        node: None,
    }));
}

fn lane(world: &mut World, query: &str) -> Value {
    world.body(&format!("GET /v1/timeline/lanes?{query}"), 200)["lanes"][0].take()
}

fn sum(spans: &Value) -> u64 {
    spans.as_array().unwrap().iter().map(|span| span["count"].as_u64().unwrap()).sum()
}

#[test]
fn a_lane_has_the_runs_the_missed_due_times_and_the_coming_ones() {
    let mut world = World::new();
    create(&mut world, "a", "@hourly", "");
    run(&mut world, "a", FinalState::Succeeded);
    wait(&mut world, 2 * 3_600);
    miss(&mut world, "a", 2);
    world.body("POST /v1/jobs/a", 200);
    let at = |time: &str| format!("2026-06-01T{time}Z");
    let span = |id, state, start, end, count: u64| {
        let start = at(start);
        let end = at(end);
        json!({ "id": id, "state": state, "start": start, "end": end, "count": count })
    };
    let ended = span("4-n1-1", "succeeded", "12:00:00", "12:00:01.500", 1);
    let missed = span("6-skip", "missed", "13:00:00", "14:00:00", 2);
    let open = json!({ "id": "7-n1-1", "state": "claimed", "start": at("14:00:00"), "count": 1 });
    let due = |time| json!({ "start": at(time), "end": at(time), "count": 1 });
    for (from, until, runs, due) in [
        (
            "12:00:01",
            "16:00:00",
            json!([ended, missed, open]),
            json!([due("15:00:00"), due("16:00:00")]),
        ),
        ("12:00:02", "13:00:00", json!([missed]), json!([])),
        ("16:00:00", "16:59:59", json!([open]), json!([due("16:00:00")])),
    ] {
        let lane = lane(&mut world, &format!("from={}&until={}", at(from), at(until)));
        assert_eq!((&lane["runs"], &lane["due"]), (&runs, &due), "{from} to {until}");
    }
    world.talk(&[
        ("GET /v1/timeline/lanes?from=31d&until=0s", "200 | ! complete_since"),
        ("GET /v1/timeline/lanes?from=31d&until=1s", "400 | ~ at most 31 days"),
        ("GET /v1/timeline/lanes?from=0s&until=0s", "400 | ~ before until"),
        ("GET /v1/timeline/lanes?job=b", "404"),
    ]);
}

#[test]
fn jobs_with_problems_come_first_and_idle_ones_last() {
    let mut world = World::new();
    create(&mut world, "a-off", "@daily", r#""disabled":true"#);
    create(&mut world, "c-due", "@daily", "");
    for name in ["b-idle", "d-ran", "e-healed", "f-fails", "g-fails"] {
        create(&mut world, name, "@manually", "");
    }
    let order = |world: &mut World, query: &str| {
        let body = world.body(&format!("GET /v1/timeline/lanes?{query}"), 200);
        let name = |lane: &Value| {
            let mark = if lane["problem"] == true { "!" } else { "" };
            format!("{}{mark} ", &lane["job_name"].as_str().unwrap()[..1])
        };
        let names: String = body["lanes"].as_array().unwrap().iter().map(name).collect();
        format!("{names}+{}", body["omitted_jobs"])
    };
    assert_eq!(order(&mut world, ""), "c a b d e f g +0");
    for job in ["e-healed", "f-fails", "g-fails"] {
        run(&mut world, job, FinalState::Failed);
        wait(&mut world, 10);
    }
    run(&mut world, "e-healed", FinalState::Succeeded);
    run(&mut world, "d-ran", FinalState::Succeeded);
    for (query, wanted) in [
        ("", "g! f! e! d c a b +0"),
        ("_start=1&_end=4", "f! e! d +4"),
        ("from=5h&until=2026-06-01T10:00:00Z", "g! f! a b c d e +0"),
        ("job=d-ran", "d +0"),
    ] {
        assert_eq!(order(&mut world, query), wanted, "{query}");
    }
}

#[test]
fn many_runs_and_due_times_are_merged_and_a_failure_stays_visible() {
    let mut world = World::new();
    create(&mut world, "a", "@manually", r#""keep":1000"#);
    let failed = run(&mut world, "a", FinalState::Failed);
    for count in 2..=SPANS_MAX + 1 {
        wait(&mut world, 10);
        run(&mut world, "a", FinalState::Succeeded);
        if count == SPANS_MAX {
            assert_eq!(lane(&mut world, "")["runs"].as_array().unwrap().len(), SPANS_MAX);
        }
    }
    let runs = lane(&mut world, "")["runs"].take();
    let start = "2026-06-01T12:00:00Z";
    let end = "2026-06-01T12:14:51.500Z";
    let first = json!({ "id": failed, "state": "failed", "start": start, "end": end, "count": 90 });
    assert_eq!((&runs[0], &runs[1]["state"], sum(&runs)), (&first, &json!("succeeded"), 101));
    create(&mut world, "b", "* * * * * *", "");
    for (until, seconds) in [("100s", 100), ("101s", 101), ("191s", 191), ("31d", 31 * 86_400)] {
        let due = lane(&mut world, &format!("job=b&from=0s&until={until}"))["due"].take();
        assert!(due.as_array().unwrap().len() <= SPANS_MAX, "{until}");
        assert_eq!(sum(&due), seconds, "{until}");
    }
}

#[test]
fn what_the_history_has_dropped_is_no_gap() {
    let mut world = World::new();
    create(&mut world, "a", "@manually", r#""keep":2"#);
    create(&mut world, "b", "@hourly", "");
    for since in [Value::Null, json!("2026-06-01T12:00:00Z"), json!("2026-06-01T12:01:00Z")] {
        run(&mut world, "a", FinalState::Succeeded);
        assert_eq!(lane(&mut world, "job=a")["complete_since"], since);
        wait(&mut world, 60);
    }
    assert_eq!(lane(&mut world, "job=a&from=90s")["complete_since"], Value::Null);
    // A run between two skips keeps them apart.
    world.body("PATCH /v1/jobs/b\n\n{\"keep\":1000}", 201);
    for _ in 0..101 {
        wait(&mut world, 60);
        miss(&mut world, "b", 1);
        run(&mut world, "b", FinalState::Succeeded);
    }
    assert_eq!(lane(&mut world, "job=b")["complete_since"], "2026-06-01T12:05:00Z");
}

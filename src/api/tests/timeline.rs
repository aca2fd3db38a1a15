//! Tests of what is shown in steps of time, and of entity tags of lists.

use serde_json::{Value, json};

use super::*;

/// Jobs that are due, and runs that have ended in the last minutes.
fn world() -> World {
    let mut world = World::new();
    for (name, schedule, more) in [
        ("minutely", "* * * * *", ""),
        ("secondly", "* * * * * *", ""),
        ("daily", "0 13 * * *", ""),
        ("every", "@every 10m", ""),
        ("off", "* * * * *", r#","disabled":true"#),
        ("hand", "@manually", ""),
        ("ends", "*/5 * * * *", r#","expires_at":"2026-06-01T12:20:00Z""#),
        ("starts", "*/5 * * * *", r#","starts_at":"2026-06-01T12:50:00Z""#),
    ] {
        let body = format!(r#"{{"name":"{name}","schedule":"{schedule}","command":"x"{more}}}"#);
        world.body(&format!("POST /v1/jobs\n\n{body}"), 201);
    }
    world
}

#[test]
fn jobs_are_listed_in_the_order_in_which_they_are_due() {
    let mut world = world();
    for (query, wanted) in [
        ("?until=1s", "secondly 12:00:01 1"),
        ("?until=2026-06-01T12:01:00Z", "secondly 12:00:01 60, minutely 12:01:00 1"),
        ("?until=0s", ""),
        (
            "?until=1h",
            "secondly 12:00:01 3600, minutely 12:01:00 60, ends 12:05:00 4, every 12:10:00 6, \
             starts 12:50:00 3, daily 13:00:00 1",
        ),
        ("?until=1h&_start=1&_end=2", "minutely 12:01:00 60"),
    ] {
        let list = world.body(&format!("GET /v1/upcoming{query}"), 200);
        let shown = list.as_array().unwrap().iter().map(|row| {
            let time = row["next"].as_str().unwrap();
            format!("{} {} {}", row["job_name"].as_str().unwrap(), &time[11..19], row["count"])
        });
        assert_eq!(shown.collect::<Vec<_>>().join(", "), wanted, "{query}");
    }
    world.talk(&[
        ("GET /v1/upcoming", "200 | X-Total-Count: 6 | ~ \"count\":86400"),
        ("GET /v1/upcoming?until=1s&fields=job_name", "200 | = [{\"job_name\":\"secondly\"}]"),
        ("GET /v1/upcoming?_end=1001", "400 | ~ at most 1000"),
        ("GET /v1/upcoming?until=soon", "400 | ~ until must be a time"),
        ("GET /v1/upcoming?fields=jobname", "400 | ~ did you mean job_name?"),
    ]);
}

#[test]
fn a_timeline_counts_what_has_ended_and_what_is_due() {
    let mut world = world();
    world.ask("DELETE /v1/jobs/secondly");
    for end in [FinalState::Succeeded, FinalState::Succeeded, FinalState::Failed, FinalState::Lost]
    {
        world.body("POST /v1/jobs/hand", 200);
        world.end(world.state.applied().0, 1, end, b"");
        world.now.wall = Wall(world.now.wall.0 + 4 * 60_000);
    }
    // It is 12:16 now. The history has one run, but all are counted.
    world.body("PATCH /v1/jobs/hand\n\n{\"keep\":1}", 201);
    let query = "from=2026-06-01T11:50:00Z&until=2026-06-01T12:45:00Z&step=15m";
    let steps = [
        r#"{"at":"2026-06-01T11:45:00Z"}"#,
        r#"{"at":"2026-06-01T12:00:00Z","succeeded":2,"failed":1,"lost":1}"#,
        r#"{"at":"2026-06-01T12:15:00Z","due":15}"#,
        r#"{"at":"2026-06-01T12:30:00Z","due":17}"#,
    ];
    let wanted = format!(
        "200 | ~ {{\"from\":\"2026-06-01T11:45:00Z\",\"step\":\"15m0s\",\"complete_since\":\"2026-\
         06-01T12:00:00Z\",\"frequent_jobs\":4,\"steps\":[{}]}}",
        steps.join(",")
    );
    world.talk(&[(&format!("GET /v1/timeline?{query}"), &wanted)]);
    // A job alone has what is in its history.
    let of_job = |steps: &str| format!("200 | ~ \"complete_since\":null,\"steps\":[{steps}]");
    let [_, noon, quarter, half] = steps.map(|step| step[..28].to_owned());
    for (job, [first, second, third]) in [
        ("hand", [r#","lost":1"#, "", ""]),
        ("minutely", ["", r#","due":13"#, r#","due":15"#]),
        ("off", [""; 3]),
    ] {
        let wanted = of_job(&format!("{noon}{first}}},{quarter}{second}}},{half}{third}}}"));
        let query = query.replace("11:50", "12:00");
        world.talk(&[(&format!("GET /v1/timeline?{query}&job={job}"), &wanted)]);
    }
    world.talk(&[("GET /v1/timeline?job=none", "404")]);
    let whole = world.body("GET /v1/timeline", 200);
    assert_eq!(whole["steps"].as_array().unwrap().len(), 97);
    for (query, message) in [
        ("step=10s", "step must be whole minutes"),
        ("step=90s", "step must be whole minutes"),
        ("step=0", "step must be whole minutes"),
        ("from=1h&until=2026-06-01T11:00:00Z", "from must be before until"),
        ("from=7d&until=7d&step=20m", "at most 1000 steps"),
    ] {
        world.talk(&[(&format!("GET /v1/timeline?{query}"), &format!("400 | ~ {message}"))]);
    }
}

#[test]
fn the_stats_of_dkron_count_the_runs_of_each_day() {
    let mut world = world();
    world.body("PATCH /v1/jobs/hand\n\n{\"keep\":1}", 201);
    for (days, end) in [(0, FinalState::Failed), (0, FinalState::Lost), (9, FinalState::Succeeded)]
    {
        world.now.wall = world.now.wall.second().plus(days * 86_400).wall();
        world.body("POST /v1/jobs/hand", 200);
        world.end(world.state.applied().0, 1, end, b"");
    }
    for (query, days) in [
        ("", 30),
        ("?days=0", 30),
        ("?days=-1", 30),
        ("?days=x", 30),
        ("?days=10", 10),
        ("?days=999", 365),
    ] {
        let body = world.body(&format!("GET /v1/stats{query}"), 200);
        assert_eq!(body["stats"].as_array().unwrap().len(), days, "{query}");
        for (day, successes, failures) in [(1, 0, 2), (2, 0, 0), (10, 1, 0)] {
            let wanted = serde_json::json!({
                "date": format!("2026-06-{day:02}T00:00:00Z"),
                "success_count": successes, "failed_count": failures,
            });
            assert_eq!(body["stats"][days + day - 11], wanted, "{query}");
        }
    }
}

/// Jobs that run every minute would hide those that run at night.
#[test]
fn jobs_that_run_more_often_than_hourly_can_be_counted_apart() {
    let mut world = world();
    for (name, schedule) in [("hourly", "0 * * * *"), ("office", "*/15 9-16 * * 1-5")] {
        let job = format!(r#"{{"name":"{name}","schedule":"{schedule}","command":"x"}}"#);
        world.body(&format!("POST /v1/jobs\n\n{job}"), 201);
    }
    world.body(&put("child", r#""parent_job":"minutely""#).replace("@manually", ""), 201);
    for (job, end) in [
        ("hand", FinalState::Succeeded),
        ("hourly", FinalState::Failed),
        ("office", FinalState::TimedOut),
        ("off", FinalState::Killed),
        ("child", FinalState::Lost),
    ] {
        world.body(&format!("POST /v1/jobs/{job}"), 200);
        world.end(world.state.applied().0, 1, end, b"");
    }
    world.ask("DELETE /v1/jobs/secondly");
    let rare = r#""steps":[{"at":"2026-06-01T12:00:00Z","succeeded":1,"failed":1,"due":2}]"#;
    let frequent = r#""timed_out":1,"killed":1,"lost":1,"due":155}]"#;
    let all = r#""succeeded":1,"failed":1,"timed_out":1,"killed":1,"lost":1,"due":157}]"#;
    for _ in 0..2 {
        for (query, steps) in [("", all), ("&frequent=false", rare), ("&frequent=true", frequent)] {
            let query = format!("from=0s&until=2026-06-01T14:00:00Z&step=2h{query}");
            let wanted = format!("200 | ~ \"frequent_jobs\":6, | ~ {steps}");
            world.talk(&[(&format!("GET /v1/timeline?{query}"), &wanted)]);
        }
        // The same from the histories.
        world.overview = Overview::default();
    }
    world.talk(&[("GET /v1/timeline?frequent=x", "400 | ~ frequent must be true or false")]);
}

/// Due times between now and the first step belong to no step.
#[test]
fn a_timeline_may_begin_later_than_now() {
    let mut world = world();
    let query = "from=2026-06-01T14:00:00Z&until=2026-06-01T14:15:00Z&frequent=false";
    for (job, due) in
        [("", r#""steps":[{"at":"2026-06-01T14:00:00Z"}]"#), ("&job=minutely", ":15}]")]
    {
        let request = format!("GET /v1/timeline?{query}{job}");
        world.talk(&[(&request, &format!("200 | ~ {due}"))]);
    }
}

#[test]
fn a_preview_counts_the_other_jobs_that_are_due_at_the_same_time() {
    let mut world = world();
    for (query, count) in [
        ("0+13+*+*+*", json!(5)),
        ("0+13+*+*+*&name=daily", json!(4)),
        ("0+13+*+*+*&name=new", json!(5)),
        ("*+*+*+*+*&count=9", json!(2)),
        ("*+*+*+*+*+*", json!(1)),
        ("*+*+*+*+*+*&name=secondly", json!(0)),
        ("5/10+12+*+*+*", json!(3)),
        ("@manually", Value::Null),
    ] {
        let preview = world.body(&format!("GET /v1/schedule/next?explain&schedule={query}"), 200);
        assert_eq!(preview["same_second"], count, "{query}");
    }
    world.body(&put("child", r#""parent_job":"hand""#).replace("@manually", ""), 201);
    let daily = "~ \"text\":\"at 13:00 every day, UTC\",\"warnings\":[],\"same_second\":4}";
    for (job, wanted) in [("daily", daily), ("child", r#"= {"times":[],"text":"","warnings":[]}"#)]
    {
        world.talk(&[(&format!("GET /v1/jobs/{job}/next?explain"), &format!("200 | {wanted}"))]);
    }
}

/// While the jobs are read, a schedule may be due again and again.
#[test]
fn a_preview_is_answered_after_one_search() {
    let mut world = world();
    let ask = request("GET /v1/schedule/next?explain&schedule=*+*+*+*+*+*");
    let ApiAction::IncrementalRead(incremental) = handle(world.view(), &ask, &world.peer) else {
        panic!("known")
    };
    world.now = Now { mono: Mono(3_000_000_000), wall: Wall(NOON.0 + 3_000) };
    assert!(body_text(&world.finish(*incremental).0).contains("same_second"));
}

/// A node that has just started has the runs in the histories.
#[test]
fn runs_from_before_the_start_are_counted_once() {
    let mut world = world();
    for end in [FinalState::Succeeded, FinalState::Missed] {
        world.body("POST /v1/jobs/hand", 200);
        world.end(world.state.applied().0, 1, end, b"");
    }
    world.overview = Overview::default();
    world.body("POST /v1/jobs/hand", 200);
    world.end(world.state.applied().0, 1, FinalState::Succeeded, b"");
    let wanted = "200 | ~ {\"at\":\"2026-06-01T12:00:00Z\",\"succeeded\":2,\"missed\":1,\"due\":";
    world.talk(&[("GET /v1/timeline", wanted)]);
}

/// The counts are kept for a week.
#[test]
fn old_runs_are_forgotten() {
    let mut world = world();
    for (days, ended) in [(0, 1), (6, 2), (8, 2)] {
        world.now.wall = Wall(NOON.0 + days * 86_400_000);
        world.body("POST /v1/jobs/hand", 200);
        world.end(world.state.applied().0, 1, FinalState::Succeeded, b"");
        let timeline = world.body("GET /v1/timeline?from=20d&step=24h", 200);
        let steps = timeline["steps"].as_array().unwrap().iter();
        let count: u64 = steps.filter_map(|step| step["succeeded"].as_u64()).sum();
        assert_eq!(count, ended, "after {days} days");
    }
}

#[test]
fn the_tag_of_a_list_changes_with_what_the_list_shows() {
    let lists = [
        "jobs",
        "jobs?_end=2&fields=name,next",
        "executions",
        "executions/hand",
        "busy",
        "jobs?fields=open_runs",
    ];
    let mut world = world();
    let tags = |world: &mut World| {
        lists.map(|list| {
            let response = world.ask(&format!("GET /v1/{list}"));
            let tag = header(&response, "ETag").unwrap_or_else(|| panic!("{list}")).to_owned();
            let known = format!("GET /v1/{list}\nIf-None-Match: W/{tag}");
            world.talk(&[(&known, &format!("304 | ETag: {tag}"))]);
            tag
        })
    };
    let mut seen = tags(&mut world);
    for (change, changed) in [
        ("GET /v1/jobs", [false, false, false, false, false, false]),
        ("PATCH /v1/jobs/hand\n\n{\"note\":\"x\"}", [true, false, false, false, false, true]),
        ("POST /v1/jobs/hand", [false, false, true, true, true, true]),
        ("end", [true, false, true, true, true, true]),
        ("wait", [true, true, false, false, false, true]),
        ("DELETE /v1/jobs/every", [true, true, false, false, false, true]),
        ("DELETE /v1/jobs/hand/executions", [true, false, true, true, false, true]),
    ] {
        match change {
            "end" => world.end(world.state.applied().0, 1, FinalState::Failed, b""),
            "wait" => world.now.wall = Wall(world.now.wall.0 + 3_600_000),
            request => assert!(world.ask(request).status < 300, "{request}"),
        }
        let new = tags(&mut world);
        let differ: Vec<bool> = seen.iter().zip(&new).map(|(old, new)| old != new).collect();
        assert_eq!(differ, changed, "{change}");
        seen = new;
    }
}

/// The hash of a long list would take too long.
#[test]
fn a_list_of_too_many_objects_has_no_tag() {
    let mut world = World::new();
    for number in 0..=1_000 {
        world.ask(&put(&format!("job{number}"), ""));
    }
    world.talk(&[
        ("GET /v1/jobs", "200 | -ETag"),
        ("GET /v1/jobs?_end=1000&fields=name", "200 | ~ job1"),
    ]);
    assert!(header(&world.ask("GET /v1/jobs?_end=1000"), "ETag").is_some());
}

#[test]
fn the_summary_has_what_needs_somebody_and_what_comes_next() {
    let mut world = world();
    world.body("POST /v1/jobs/off", 200);
    world.end(world.state.applied().0, 1, FinalState::Failed, b"");
    world.body("POST /v1/jobs/hand", 200);
    let job = world.state.job_named("daily").unwrap().id;
    let noon = NOON.second();
    world.apply(Record::Skip(Skip {
        job,
        clock_era: 0,
        after: noon,
        until: noon.plus(60),
        first: noon.plus(1),
        count: 1,
        more: false,
        reason: SkipReason::NoNode,
        parent: None,
        node: None,
    }));
    world.body("POST /v1/jobs/hand/disable", 200);
    let names = |rows: &Value| {
        let names = rows.as_array().unwrap().iter().map(|row| row["job_name"].as_str().unwrap());
        names.collect::<Vec<_>>().join(" ")
    };
    let response = world.ask("GET /v1/summary");
    let summary: Value = serde_json::from_str(&body_text(&response)).unwrap();
    for (key, wanted) in [("attention", ""), ("unstarted", "daily"), ("open", "hand")] {
        assert_eq!(names(&summary[key]), wanted, "{key}");
    }
    for (path, wanted) in [
        ("/jobs", json!(8)),
        ("/open_runs", json!(1)),
        ("/next/job_name", json!("secondly")),
        ("/leader", json!("n1")),
        ("/nodes_alive", json!(1)),
        ("/pause/paused", json!(false)),
    ] {
        assert_eq!(summary.pointer(path), Some(&wanted), "{path}");
    }
    let again = format!("GET /v1/summary\nIf-None-Match: {}", header(&response, "ETag").unwrap());
    world.talk(&[(&again, "304")]);
    // After a day, the run that did not start is old, and the job is late.
    world.now.wall = Wall(NOON.0 + 25 * 3_600_000);
    let summary = world.body("GET /v1/summary", 200);
    assert_eq!(
        (names(&summary["attention"]), names(&summary["unstarted"])),
        ("daily".into(), "".into())
    );
}

#[test]
fn the_later_due_times_of_a_job_are_listed_on_request_unless_they_are_many() {
    let later = |until| format!("GET /v1/upcoming?fields=count,later&until=2026-06-{until}:00:00Z");
    why::world().talk(&[
        (&why::hourly(""), "201"),
        (&later("01T13"), r#"200 | = [{"count":1}]"#),
        (&later("01T14"), r#"200 | = [{"count":2,"later":["2026-06-01T14:00:00Z"]}]"#),
        (&later("02T00"), r#"200 | ~ "count":12 | ~ "2026-06-02T00:00:00Z"]"#),
        (&later("02T01"), r#"200 | = [{"count":13}]"#),
        ("GET /v1/upcoming?until=2026-06-01T14:00:00Z", "200 | ! later"),
    ]);
}

#[test]
fn the_summary_can_do_without_the_next_job() {
    why::world().talk(&[
        (&why::hourly(""), "201"),
        ("GET /v1/summary?without-next", r#"200 | ~ "jobs":1 | ~ "next":null"#),
        ("GET /v1/summary", r#"200 | ~ "jobs":1 | ~ "next":{"job_name":"a""#),
    ]);
}

/// Runs a job by hand for so many seconds, or leaves its run open.
fn run_for(world: &mut World, name: &str, result: Option<(FinalState, i64)>) {
    world.body(&format!("POST /v1/jobs/{name}"), 200);
    let Some((end, seconds)) = result else { return };
    let run = RunId { group: world.state.applied(), node: node(1), attempt: 1 };
    let ending = Ending {
        reason: None,
        finished: world.now.wall.second().plus(seconds).wall(),
        duration_ms: 1_000 * seconds.unsigned_abs(),
        ..Ending::decided(end, store::Reason::Killed, world.now.wall)
    };
    world.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
}

#[test]
fn lanes_with_failed_and_long_runs_come_first_and_empty_ones_last() {
    use FinalState::{Failed, Succeeded};
    let mut world = World::new();
    for (name, schedule) in [("a-yearly", "@yearly"), ("b-later", "50 14 * * *")] {
        world.body(&put(name, "").replace("@manually", schedule), 201);
    }
    world.body(&put("c-due", "").replace("@manually", "20 14 * * *"), 201);
    for name in ["d-earlier", "e-short", "f-long", "g-open", "h-healed"] {
        world.body(&put(name, ""), 201);
    }
    run_for(&mut world, "g-open", Some((Succeeded, 600)));
    world.now.wall = why::at(60);
    run_for(&mut world, "d-earlier", Some((Succeeded, 1_200)));
    world.now.wall = why::at(100);
    for (name, result) in [
        ("e-short", Some((Succeeded, 2))),
        ("f-long", Some((Succeeded, 900))),
        ("f-long", Some((Succeeded, 1))),
        ("g-open", None),
        ("h-healed", Some((Failed, 1))),
        ("h-healed", Some((Succeeded, 1))),
    ] {
        run_for(&mut world, name, result);
    }
    // The jobs b and d have something in the same hours as the period, but not in the period.
    let lanes = "GET /v1/timeline/lanes?from=2026-06-01T13:30:00Z&until=2026-06-01T14:30:00Z";
    for (page, wanted, is_rest_empty) in [
        ("", "hfgecdba", true),
        ("&_end=4", "hfge", false),
        ("&_end=5", "hfgec", true),
        ("&_start=4&_end=6", "cd", true),
    ] {
        let body = world.body(&format!("{lanes}{page}"), 200);
        let found = body["lanes"].as_array().unwrap().iter();
        let initials: String = found.map(|lane| &lane["job_name"].as_str().unwrap()[..1]).collect();
        assert_eq!((&*initials, body["rest_empty"] == true), (wanted, is_rest_empty), "{page}");
        assert_eq!(body["omitted_jobs"], 8 - wanted.len(), "{page}");
    }
}

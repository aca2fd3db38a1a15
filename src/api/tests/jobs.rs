//! Tests of the job object, the previews of due times and the history.

use super::*;
use bellwether_scheduler::schedule::NODES_WITHIN;
use bellwether_scheduler::store::Inputs;
use serde_json::Value;

#[test]
fn the_job_object_has_all_keys_of_both_dkron_versions() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    let job = world.body("GET /v1/jobs/a", 200);
    let seed = "name schedule command shell owner owner_email success_count error_count \
                last_success last_error disabled tags";
    let later = "id displayname timezone executor executor_config metadata retries parent_job \
                 dependent_jobs processors concurrency status next ephemeral starts_at expires_at \
                 run_as_user";
    let own = "env payload cwd timeout kill_grace start_deadline catchup catchup_window \
               catchup_max retry_backoff run_on queue_max limits output_limit keep idempotent \
               notify expect warn_after note version created_at updated_at missed_count \
               recent failures_in_a_row disabled_reason success_codes secrets disabled_until \
               lock lock_slots lock_scope lock_timeout kill_leftovers run_as_uid source_file \
               source_disabled unit spread skip_codes params parent_on rolling zone";
    let mut wanted: Vec<&str> =
        [seed, later, own].iter().flat_map(|words| words.split_whitespace()).collect();
    wanted.sort_unstable();
    let mut keys: Vec<&str> = job.as_object().unwrap().keys().map(String::as_str).collect();
    keys.sort_unstable();
    assert_eq!(keys, wanted);
    for key in ["last_success", "last_error", "starts_at", "expires_at", "next"] {
        assert_eq!(job[key], Value::Null, "{key}");
    }
    for key in ["tags", "metadata", "processors"] {
        assert!(job[key].is_object(), "{key}");
    }
    assert_eq!(job["created_at"], "2026-06-01T12:00:00Z");
}

#[test]
fn a_manual_run_needs_reachable_nodes() {
    let mut world = World::new();
    world.apply(Record::Node(member(2, "n2")));
    world.body(&put("any", r#""run_on":"any""#), 201);
    world.body(&put("two", r#""run_on":2"#), 201);
    world.body(&put("all", r#""run_on":"all""#), 201);
    let away = "503 | Retry-After: 1 | ~ \"code\":\"unreachable\" | ~ nothing was started";
    world.talk(&[
        ("POST /v1/jobs/any/run", "200"),
        ("POST /v1/jobs/all/run", "200"),
        // The leader is new, so the other node may still connect.
        ("POST /v1/jobs/two/run", away),
    ]);
    world.now.mono = Mono(NODES_WITHIN.unsigned_abs() * 1_000_000_000);
    world.talk(&[("POST /v1/jobs/two/run", "200")]);
    world.sessions = Sessions::default();
    world.talk(&[
        ("POST /v1/jobs/any/run", away),
        ("POST /v1/jobs/two/run", away),
        ("POST /v1/jobs/all/run", "200"),
    ]);
}

#[test]
fn previews_show_the_real_due_times() {
    let mut world = World::new();
    world.body(&put("a", "").replace("@manually", "0 30 * * * *"), 201);
    world.body(&put("b", r#""disabled":true"#).replace("@manually", "@hourly"), 201);
    let ends = r#""expires_at":"2026-06-01T13:30:00Z""#;
    world.body(&put("c", ends).replace("@manually", "0 30 * * * *"), 201);
    world.talk(&[
        ("GET /v1/jobs/a/next", "200 | = [\"2026-06-01T12:30:00+00:00\"]"),
        (
            "GET /v1/jobs/a/next?count=2",
            "200 | = [\"2026-06-01T12:30:00+00:00\",\"2026-06-01T13:30:00+00:00\"]",
        ),
        ("GET /v1/jobs/a/next?count=0", "200 | = []"),
        ("GET /v1/jobs/a/next?count=1001", "400 | ~ count must be at most 1000"),
        ("GET /v1/jobs/a/next?count=x", "400 | ~ integer"),
        ("GET /v1/jobs/a/next?count=-1", "400"),
        ("GET /v1/jobs/a/next?count=99999999999999999999999", "400"),
        ("GET /v1/jobs/b/next?count=3", "200 | = []"),
        ("GET /v1/jobs/b", "200 | ~ \"next\":null"),
        (
            "GET /v1/jobs/c/next?count=9",
            "200 | = [\"2026-06-01T12:30:00+00:00\",\"2026-06-01T13:30:00+00:00\"]",
        ),
        ("GET /v1/jobs/a", "200 | ~ \"next\":\"2026-06-01T12:30:00Z\""),
        (
            "GET /v1/schedule/next?schedule=@hourly&count=1",
            "200 | = [\"2026-06-01T13:00:00+00:00\"]",
        ),
        ("GET /v1/schedule/next?schedule=0+0+3+*+*+*&timezone=UTC&pretty", "200 | ~ \n    \"2026"),
        ("GET /v1/schedule/next?schedule=~+~+*+*+*+*&name=a", "200"),
        ("GET /v1/schedule/next?schedule=@manually", "200 | = []"),
        (
            "GET /v1/schedule/next?schedule=0+3+*+*+FRI&explain",
            "200 | ~ {\"times\":[\"2026-06-05T03:00:00+00:00\"],\"text\":\"at 03:00 every \
             Friday, UTC\" | ~ \"warnings\":[]",
        ),
        ("GET /v1/schedule/next?schedule=0+0+31+2+*&explain", "200 | ~ \"warnings\":[\""),
        (
            "GET /v1/schedule/next?schedule=@at+2026-06-01T12:00:01Z&count=5",
            "200 | = [\"2026-06-01T12:00:01+00:00\"]",
        ),
        ("GET /v1/schedule/next", "400 | ~ schedule is missing"),
        ("GET /v1/schedule/next?schedule=", "400 | ~ \"code\":\"invalid_schedule\""),
        ("GET /v1/schedule/next?schedule=@nightly", "400"),
        ("GET /v1/schedule/next?schedule=0+61+*+*+*+*", "400 | ~ column"),
        ("GET /v1/schedule/next?schedule=@daily&timezone=Mars", "400 | ~ Mars"),
        ("GET /v1/schedule/next?schedule=@daily&count=1001", "400"),
        ("GET /v1/schedule/next?schedule=CRON_TZ=UTC+*+*+*+*+*", "200"),
    ]);
    let many = world.body("GET /v1/jobs/a/next?count=1000", 200);
    assert_eq!(many.as_array().unwrap().len(), 1_000);
    let rare = world.body("GET /v1/schedule/next?schedule=0+0+0+29+2+1&count=1000", 200);
    assert!(rare.as_array().unwrap().len() <= 1_000);
}

/// A job with this history: run 4 succeeded, run 5 failed, 6 is a skip, and run 7 is open.
fn history() -> World {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    world.body("POST /v1/jobs/a", 200);
    world.end(4, 1, FinalState::Succeeded, b"one two three");
    world.now.wall = Wall(world.now.wall.0 + 60_000);
    let job = world.state.job_named("a").unwrap();
    let claim = |world: &World, due: Option<Second>| {
        Record::Claim(Claim {
            job: JobId(3),
            version: 3,
            due,
            clock_era: world.state.clock_era(),
            trigger: FireTrigger::Schedule,
            targets: vec![node(1)],
            parent: None,
            inputs: Inputs::default(),
        })
    };
    let after = job.decided_until;
    world.apply(claim(&world, Some(after.plus(10))));
    world.end(6, 1, FinalState::Failed, "snow \u{2603}".as_bytes());
    world.apply(Record::Skip(Skip {
        job: JobId(3),
        clock_era: 0,
        after: after.plus(10),
        until: after.plus(40),
        first: after.plus(20),
        count: 3,
        more: false,
        reason: SkipReason::WindowPassed,
        parent: None,
        node: None,
    }));
    world.apply(claim(&world, None));
    world
}

#[test]
fn the_history_is_sorted_and_filtered_by_state() {
    let mut world = history();
    let mut ids = |query: &str| -> String {
        let list = world.body(&format!("GET /v1/jobs/a/executions{query}"), 200);
        let old = world.body(&format!("GET /v1/executions/a{query}"), 200);
        assert_eq!(list, old, "{query}");
        let ids = list.as_array().unwrap().iter().map(|item| item["id"].as_str().unwrap());
        ids.collect::<Vec<_>>().join(" ")
    };
    for (query, wanted) in [
        ("", "9-n1-1 6-n1-1 4-n1-1"),
        ("?state=all", "9-n1-1 8-skip 6-n1-1 4-n1-1"),
        ("?state=missed", "8-skip"),
        ("?state=skipped", ""),
        ("?state=failed", "6-n1-1"),
        ("?state=succeeded", "4-n1-1"),
        ("?state=claimed", "9-n1-1"),
        ("?state=queued", ""),
        ("?state=", "9-n1-1 6-n1-1 4-n1-1"),
        ("?_order=ASC", "4-n1-1 6-n1-1 9-n1-1"),
        ("?_order=asc&state=all", "4-n1-1 6-n1-1 8-skip 9-n1-1"),
        ("?_sort=started_at&_order=ASC", "4-n1-1 6-n1-1 9-n1-1"),
        ("?_sort=finished_at&_order=ASC", "9-n1-1 4-n1-1 6-n1-1"),
        ("?_sort=state&_order=ASC", "9-n1-1 6-n1-1 4-n1-1"),
        ("?_sort=attempt&_order=ASC&_end=1", "4-n1-1"),
        ("?_start=1", "6-n1-1 4-n1-1"),
        ("?_start=1&_end=2", "6-n1-1"),
        ("?_start=3&_end=9", ""),
    ] {
        assert_eq!(ids(query), wanted, "{query}");
    }
    world.talk(&[
        ("GET /v1/jobs/a/executions?_end=1", "200 | X-Total-Count: 3"),
        ("GET /v1/jobs/a/executions?state=running,failed", "200 | X-Total-Count: 1"),
        ("GET /v1/jobs/a/executions?state=running,", "400 | ~ state must be some of all, claimed"),
        ("GET /v1/jobs/a/executions?_sort=output", "400 | ~ _sort must be"),
        ("GET /v1/jobs/a/executions?_order=up", "400 | ~ _order must be ASC or DESC"),
        ("GET /v1/jobs/a/executions?_start=2&_end=1", "400 | ~ _end must not be less"),
        ("GET /v1/jobs/a/executions?output_size_limit=x", "400"),
        ("GET /v1/jobs/a", "200 | ~ \"success_count\":1,\"error_count\":1,\"missed_count\":3"),
    ]);
}

/// Clients of Dkron know neither `state` nor `missed_count`.
#[test]
fn a_client_that_counts_executions_without_success_counts_only_failures() {
    let mut world = history();
    world.body(&put("b", r#""concurrency":"forbid""#), 201);
    world.body("POST /v1/jobs/b", 200);
    let job = world.state.job_named("b").unwrap();
    let id = job.id;
    let version = job.version;
    let targets = vec![node(1)];
    let due = None;
    let clock_era = 0;
    let trigger = FireTrigger::Manual;
    let parent = None;
    world.apply(Record::Claim(Claim {
        job: id,
        version,
        due,
        clock_era,
        trigger,
        targets,
        parent,
        inputs: Inputs::default(),
    }));
    for (job, errors, missed) in [("a", 1, 3), ("b", 0, 1)] {
        for route in [format!("/v1/executions/{job}"), format!("/v1/jobs/{job}/executions")] {
            let list = world.body(&format!("GET {route}"), 200);
            let failed = |item: &&Value| {
                item["success"] == false && item["finished_at"] != "0001-01-01T00:00:00Z"
            };
            assert_eq!(list.as_array().unwrap().iter().filter(failed).count(), errors, "{route}");
        }
        let shown = world.body(&format!("GET /v1/jobs/{job}"), 200);
        assert_eq!(shown["error_count"], errors);
        assert_eq!(shown["missed_count"], missed);
    }
}

/// Dkron's clients show only the output.
#[test]
fn a_run_that_fails_has_a_reason_and_never_an_empty_output() {
    let mut world = World::new();
    let hint = "that may be the status of any command in its pipe";
    let status = "it exited with status 1";
    for (command, printed, end, reason) in [
        ("true", "", FinalState::Succeeded, ""),
        ("true", "", FinalState::Failed, status),
        ("true", "sorry", FinalState::Failed, status),
        ("true", "", FinalState::TimedOut, "it took longer than its timeout, and was killed"),
        ("ls / | grep a", "", FinalState::Failed, hint),
        ("ls / | cat", "", FinalState::Succeeded, ""),
    ] {
        let job = serde_json::json!({
            "name": "a", "schedule": "@manually", "command": command, "shell": "bash",
        });
        world.body(&format!("POST /v1/jobs\n\n{job}"), 201);
        world.body("POST /v1/jobs/a/run", 200);
        world.end(world.state.applied().0, 1, end, printed.as_bytes());
        let run = world.body("GET /v1/jobs/a/executions", 200)[0].clone();
        let found = run["reason"].as_str().unwrap();
        assert!(found.contains(reason) && found.is_empty() == reason.is_empty(), "{run}");
        let shown = if printed.is_empty() { found } else { printed };
        assert_eq!((&run["output"], &run["output_bytes"]), (&shown.into(), &printed.len().into()));
        let short = world.body("GET /v1/jobs/a/executions?output_size_limit=4", 200)[0].clone();
        assert!(shown.ends_with(short["output"].as_str().unwrap()), "{short}");
        assert!(short["output"].as_str().unwrap().len() <= 4, "{short}");
    }
    // The command that failed may have been another one.
    world.body("POST /v1/jobs/a/run", 200);
    world.end(world.state.applied().0, 1, FinalState::Failed, b"");
    world.body("PATCH /v1/jobs/a\n\n{\"command\":\"ls | wc\"}", 201);
    assert_eq!(world.body("GET /v1/jobs/a/executions", 200)[0]["reason"], status);
}

#[test]
fn overlaps_in_a_row_are_shown_as_one_skipped_execution() {
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world.body(&put("a", r#""concurrency":"forbid""#), 201);
    let job = world.state.job_named("a").unwrap();
    let id = job.id;
    let version = job.version;
    let from = job.decided_until;
    for due in 1..=3 {
        world.apply(Record::Claim(Claim {
            job: id,
            version,
            due: Some(from.plus(due)),
            clock_era: 0,
            trigger: FireTrigger::Schedule,
            targets: vec![node(1)],
            parent: None,
            inputs: Inputs::default(),
        }));
    }
    let shown = "200 | X-Total-Count: 1 | ~ \"id\":\"6-skip\" | ~ \"success\":false | \
                 ~ \"reason\":\"another run of the job was open\" | ~ \"skipped_count\":2";
    world.talk(&[
        ("GET /v1/jobs/a/executions", "200 | X-Total-Count: 1 | ~ 5-n1-1"),
        ("GET /v1/jobs/a/executions?state=skipped", shown),
        ("GET /v1/jobs/a/executions/6-skip", "200 | ~ \"state\":\"skipped\""),
    ]);
}

#[test]
fn executions_have_every_key_and_no_null_time() {
    let mut world = history();
    let list = world.body("GET /v1/jobs/a/executions?state=all", 200);
    for item in list.as_array().unwrap() {
        for key in ["job_name", "node_name", "output", "id", "state", "trigger", "reason"] {
            assert!(item[key].is_string(), "{key} of {item}");
        }
        for key in ["started_at", "finished_at", "scheduled_for"] {
            assert!(item[key].as_str().unwrap().ends_with('Z'), "{key} of {item}");
        }
        for key in ["success", "output_truncated"] {
            assert!(item[key].is_boolean(), "{key} of {item}");
        }
        for key in ["exit_code", "signal", "duration_ms", "cpu_ms", "max_rss_bytes"] {
            assert!(item.get(key).is_some(), "{key} of {item}");
        }
    }
    assert_eq!(list[0]["finished_at"], "0001-01-01T00:00:00Z", "an open run");
    assert_eq!((&list[0]["success"], &list[0]["state"]), (&false.into(), &"claimed".into()));
    assert_eq!((&list[1]["skipped_count"], &list[1]["state"]), (&3.into(), &"missed".into()));
    assert_eq!(list[1]["started_at"], list[1]["finished_at"]);
    assert_eq!((&list[3]["exit_code"], &list[3]["success"]), (&0.into(), &true.into()));
    assert_eq!((&list[3]["trigger"], &list[2]["trigger"]), (&"manual".into(), &"schedule".into()));
    world.talk(&[
        ("GET /v1/jobs/a/executions/8-skip", "200 | ~ \"id\":\"8-skip\""),
        ("GET /v1/jobs/a/executions/4-n1-1", "200 | ~ one two three"),
        (
            "GET /v1/jobs/a/executions/4-n1-1?output_size_limit=5",
            "200 | ~ \"output\":\"three\" | ~ \"output_truncated\":true",
        ),
        ("GET /v1/jobs/a/executions/4-n1-1?output_size_limit=0", "200 | ~ \"output\":\"\""),
        (
            "GET /v1/jobs/a/executions/4-n1-1?output_size_limit=13",
            "200 | ~ one two three | ~ \"output_truncated\":false",
        ),
        (
            "GET /v1/jobs/a/executions/4-n1-1?output_size_limit=99999999999999999999",
            "200 | ~ one two three",
        ),
        // The limit cuts a character in two. Its remaining bytes are shown as replacement
        // characters.
        ("GET /v1/jobs/a/executions/6-n1-1?output_size_limit=2", "200 | ~ \"output\":\"\""),
        ("GET /v1/jobs/a/executions?output_size_limit=3", "200 | ~ \"output\":\"ree\""),
    ]);
}

#[test]
fn the_list_of_open_runs_includes_those_of_deleted_jobs() {
    let mut world = history();
    world.body(&put("b", ""), 201);
    world.body("POST /v1/jobs/b", 200);
    world.talk(&[
        ("GET /v1/busy", "200 | X-Total-Count: 2 | ~ \"reachable\":true | ~ \"last_seen\":\"2026"),
        ("DELETE /v1/jobs/a", "200"),
        (
            "GET /v1/busy?_end=1",
            "200 | X-Total-Count: 2 | ~ 9-n1-1 | ~ \"job_deleted\":true | ! 11-n1",
        ),
        ("GET /v1/busy?_order=DESC&_end=1", "200 | ~ 11-n1-1 | ! 9-n1-1 | ! job_deleted"),
        ("GET /v1/busy?_sort=job_name&_order=DESC&_end=1", "200 | ~ 11-n1-1 | ! 9-n1-1"),
        ("GET /v1/busy?_sort=color", "400 | ~ _sort must be"),
        ("GET /v1/busy?_start=x", "400"),
        ("GET /v1/jobs/a/executions", "404"),
    ]);
    world.end(9, 1, FinalState::Succeeded, b"");
    world.talk(&[
        ("GET /v1/busy", "200 | X-Total-Count: 1"),
        ("GET /v1/jobs/b/executions", "200 | ! reachable"),
    ]);
}

#[test]
fn an_unregistered_node_is_shown_by_its_number() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    world.apply(Record::Claim(Claim {
        job: JobId(3),
        version: 3,
        due: None,
        clock_era: 0,
        trigger: FireTrigger::Manual,
        targets: vec![node(0xabc)],
        parent: None,
        inputs: Inputs::default(),
    }));
    let list = world.body("GET /v1/jobs/a/executions", 200);
    let id = list[0]["id"].as_str().unwrap();
    assert_eq!(id, "4-00000abc-1");
    world.talk(&[(&format!("GET /v1/jobs/a/executions/{id}"), "200 | ~ 00000abc")]);
}

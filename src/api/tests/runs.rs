//! Tests of the list of the runs of all jobs.

use bellwether_base::rng::Rng;
use bellwether_scheduler::store::Inputs;

use super::*;

const MINUTE_MS: i64 = 60_000;

/// Runs, one a minute, from 12:00 on: a succeeds, b fails, a times out, c is lost, b is missed, a
/// is open. The first three jobs exist from the records 3 to 5 on.
fn world() -> World {
    let mut world = World::new();
    for name in ["a", "b", "c"] {
        world.body(&put(name, r#""concurrency":"allow""#), 201);
    }
    for (name, end) in [
        ("a", Some(FinalState::Succeeded)),
        ("b", Some(FinalState::Failed)),
        ("a", Some(FinalState::TimedOut)),
        ("c", Some(FinalState::Lost)),
        ("b", Some(FinalState::Missed)),
        ("a", None),
    ] {
        world.body(&format!("POST /v1/jobs/{name}"), 200);
        if let Some(end) = end {
            world.end(world.state.applied().0, 1, end, b"");
        }
        world.now.wall = Wall(world.now.wall.0 + MINUTE_MS);
    }
    world
}

/// The runs in a response, each as the name of the job and the group.
fn shown(response: &Response) -> String {
    let list: serde_json::Value = serde_json::from_str(&body_text(response)).unwrap();
    let runs = list.as_array().unwrap_or_else(|| panic!("{list}")).iter();
    let text =
        |run: &serde_json::Value| format!("{}{}", run["job_name"].as_str().unwrap(), run["group"]);
    runs.map(text).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_runs_of_all_jobs_are_filtered_and_paged() {
    let mut world = world();
    for (query, wanted, total) in [
        ("", "a16 c12 a10 b8 a6", "5"),
        ("?state=all", "a16 b14 c12 a10 b8 a6", "6"),
        ("?state=failed", "b8", "1"),
        ("?state=failed,lost,missed", "b14 c12 b8", "3"),
        ("?state=claimed", "a16", "1"),
        ("?state=running", "", "0"),
        ("?job=a", "a16 a10 a6", "3"),
        ("?job=a&state=timed_out", "a10", "1"),
        ("?job=a&before=16&_end=1", "a10", "-"),
        ("?node=n1&_end=1", "a16", "-"),
        ("?node=n2", "", "0"),
        ("?_end=2", "a16 c12", "-"),
        ("?_start=1&_end=3", "c12 a10", "-"),
        ("?_start=3&_end=5", "b8 a6", "5"),
        ("?_start=9", "", "5"),
        ("?before=12", "a10 b8 a6", "3"),
        ("?before=12&_end=1", "a10", "-"),
        ("?before=0", "", "0"),
        ("?since=2026-06-01T12:02:00Z", "a16 c12 a10", "3"),
        ("?since=2026-06-01T14:02:00+02:00", "a16 c12 a10", "3"),
        ("?until=2026-06-01T12:01:00Z", "b8 a6", "2"),
        ("?since=2026-06-01T12:01:00Z&until=2026-06-01T12:02:00Z", "a10 b8", "2"),
        ("?since=3m", "a16 c12", "2"),
        ("?since=1d&until=4m", "a10 b8 a6", "3"),
    ] {
        let response = world.ask(&format!("GET /v1/executions{query}"));
        let known = header(&response, "X-Total-Count").unwrap_or("-");
        assert_eq!((&*shown(&response), known), (wanted, total), "{query}");
    }
    for (query, message) in [
        ("state=bad", "state must be some of all, claimed, queued"),
        ("state=failed,", "state must be some of"),
        ("since=soon", "since must be a time such as 2026-01-02T03:04:05Z, 2026-01-02, 3:00"),
        ("until=99999999999999999999d", "until must be"),
        ("before=x", "before must be the id or the group of an execution"),
        ("_end=10001", "_end must be at most 10000"),
        ("_start=10001", "_start must be at most 10000"),
        ("fields=jobname", "did you mean job_name?"),
    ] {
        world.talk(&[(&format!("GET /v1/executions?{query}"), &format!("400 | ~ {message}"))]);
    }
    world.talk(&[("GET /v1/executions?job=none", "404 | ~ no job named")]);
}

/// The runs that a client has waited for are shown with the state that they have.
#[test]
fn a_client_that_waits_gets_the_runs_and_the_same_ones_when_it_repeats_the_request() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    let run = "POST /v1/jobs/a/run?wait=1m&pretty\nIdempotency-Key: k";
    world.talk(&[(run, "202 | X-Execution-Group: 4 | ~ \n        \"id\": \"4-n1-1\",")]);
    world.end(4, 1, FinalState::Failed, b"");
    for wait in ["5s", "1m", "0s"] {
        let again = format!("POST /v1/jobs/a/run?pretty&wait={wait}\nIdempotency-Key: k");
        world.talk(&[(&again, "200 | X-Execution-Group: 4 | ~ \"state\": \"failed\"")]);
    }
    world.talk(&[
        ("POST /v1/jobs/a/run?wait=", "200 | X-Execution-Group: 6 | ~ {\"id\":\"a\""),
        ("POST /v1/jobs/a/run?wait=soon", "400 | ~ wait must be a duration such as 90s or 15m"),
        ("POST /v1/jobs/a/run?wait=2h", "400 | ~ wait must be at most 1h"),
    ]);
}

/// The list is kept up to date by each record, and must be the same as one that is made anew.
#[test]
fn lists_that_are_kept_show_what_new_ones_do() {
    let queries = [
        "executions",
        "executions?state=failed,lost",
        "executions?since=5m&state=all",
        "jobs?status=failed&fields=name",
        "jobs?status=running&fields=name",
        "jobs?disabled=true&_order=DESC&fields=name",
        "jobs?_sort=next&fields=name,next",
        "jobs?_sort=next&_order=DESC&_end=3&fields=name,next",
        "jobs?_sort=last_error&fields=name",
        "jobs?metadata[x]=1&_sort=name&fields=name",
    ];
    for seed in 0..20 {
        let rng = &mut Rng::new(seed);
        let mut world = World::new();
        for _ in 0..60 {
            let name = format!("job{}", rng.below(8));
            let exists = world.state.job_named(&name).is_some();
            let more = ["", r#""metadata":{"x":"1"}"#, r#""disabled":true"#];
            let schedule =
                ["@manually", "* * * * *", "*/7 * * * *", "@hourly"][rng.below(4) as usize];
            let request = match rng.below(6) {
                0 => put(&name, more[rng.below(3) as usize]).replace("@manually", schedule),
                _ if !exists => put(&name, "").replace("@manually", schedule),
                1 => format!("DELETE /v1/jobs/{name}"),
                2 => format!("DELETE /v1/jobs/{name}/executions"),
                _ => format!("POST /v1/jobs/{name}"),
            };
            let status = world.ask(&request).status;
            assert!(status < 300, "seed {seed}: {request}");
            let open: Vec<RunId> = world.state.open_runs().map(|(run, _)| run).collect();
            if !open.is_empty() && rng.chance(2, 3) {
                let run = open[rng.below(open.len() as u64) as usize];
                let ends = [FinalState::Succeeded, FinalState::Failed, FinalState::Lost];
                world.end(run.group.0, 1, ends[rng.below(3) as usize], b"");
            }
            world.now.wall = Wall(world.now.wall.0 + rng.below(2 * MINUTE_MS as u64) as i64);
            let answers = |world: &mut World| {
                let answer = |query| body_text(&world.ask(&format!("GET /v1/{query}")));
                queries.map(answer)
            };
            let kept = answers(&mut world);
            world.overview.forget();
            assert_eq!(kept, answers(&mut world), "seed {seed} after {request}");
        }
    }
}

/// A page may end between two runs of the same due time.
#[test]
fn all_runs_are_found_page_by_page() {
    let mut world = World::new();
    let ids = |list: &serde_json::Value| -> Vec<String> {
        let runs = list.as_array().unwrap().iter();
        runs.map(|run| run["id"].as_str().unwrap().to_owned()).collect()
    };
    for name in ["a", "b"] {
        world.body(&put(name, r#""concurrency":"allow""#), 201);
    }
    for name in ["a", "b", "a"] {
        let job = world.state.job_named(name).unwrap();
        let version = job.version;
        let job = job.id;
        world.apply(Record::Claim(Claim {
            job,
            version,
            due: None,
            clock_era: 0,
            trigger: FireTrigger::Manual,
            targets: vec![node(1), node(2), node(3)],
            parent: None,
            inputs: Inputs::default(),
        }));
    }
    for filter in ["", "&job=a"] {
        let all = ids(&world.body(&format!("GET /v1/executions?fields=id{filter}"), 200));
        assert_eq!(all.len(), if filter.is_empty() { 9 } else { 6 });
        for size in 1..5 {
            let mut found = Vec::new();
            let mut before = String::new();
            loop {
                let query = format!("_end={size}&before={before}{filter}");
                let page = ids(&world.body(&format!("GET /v1/executions?{query}"), 200));
                let Some(last) = page.last() else { break };
                before.clone_from(last);
                found.extend(page);
            }
            assert_eq!(found, all, "pages of {size}{filter}");
        }
    }
}

#[test]
fn a_page_far_from_the_newest_run_is_found_too() {
    let mut world = World::new();
    let count = 1_002;
    for number in 0..count {
        world.ask(&put(&format!("job{number:04}"), ""));
    }
    let first = world.state.applied().0 + 1;
    for number in 0..count {
        world.ask(&format!("POST /v1/jobs/job{number:04}"));
    }
    for before in [first + 1, first + 2, first + count - 1] {
        let response = world.ask(&format!("GET /v1/executions?before={before}&_end=1"));
        let wanted = format!("job{:04}{}", before - 1 - first, before - 1);
        assert_eq!(shown(&response), wanted, "before {before}");
    }
}

/// Lists are dropped if there are too many, or if nobody requests them any more.
#[test]
fn a_limited_number_of_lists_is_kept_for_a_limited_time() {
    let mut world = world();
    for number in 0..80 {
        world.ask(&format!("GET /v1/jobs?q={number}"));
        assert_eq!(world.overview.lists.len(), (number + 1).min(64));
    }
    world.now.mono = Mono(61_000_000_000);
    world.body("PATCH /v1/jobs/a\n\n{\"note\":\"x\"}", 201);
    assert_eq!(world.overview.lists.len(), 0);
}

#[test]
fn a_run_shows_how_long_its_job_usually_takes() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    let run = "GET /v1/jobs/a/executions/4-n1-1";
    let list = "GET /v1/executions?fields=usual_ms";
    let mut tags = BTreeSet::new();
    for known in [false, false, true, true] {
        let usual = |text| if known { format!("~ {text}") } else { "! usual_ms".to_owned() };
        world.body("POST /v1/jobs/a", 200);
        world.end(world.state.applied().0, 1, FinalState::Succeeded, b"");
        world.body("POST /v1/jobs/a", 200);
        world.talk(&[
            // The object of an ended run stays the same.
            (run, r#"200 | ~ "duration_ms":1500,"cpu_ms""#),
            ("GET /v1/executions?state=succeeded", "200 | ! usual_ms"),
            (list, &format!("200 | {}", usual(r#"[{"usual_ms":1500},{"usual_ms":1500},"#))),
            ("GET /v1/summary", &format!("200 | {}", usual(r#""usual_ms":1500,"reason""#))),
        ]);
        let oldest = world.ask(&format!("{list}&before=5"));
        tags.insert(header(&oldest, "ETag").unwrap().to_owned());
        world.end(world.state.applied().0, 1, FinalState::Failed, b"");
    }
    assert_eq!(tags.len(), 2);
}

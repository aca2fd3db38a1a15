//! Tests that requests divide their work into turns, and that they end.

use serde_json::{Value, json};

use bellwether_job::{Executor, Spec};
use bellwether_scheduler::store::{Facts, Inputs, JobPut};

use super::*;
use crate::backup::plan::COMPARED_MAX;

use crate::index::callbacks::CLASSES_MAX;
use crate::index::due_counter::WORK_MAX;
use crate::index::metadata_counts::COUNTED_MAX;
use crate::status::callbacks::EXAMINED_MAX;
use crate::status::lanes::LANES_MAX;

/// The name of a job. Names are in another order than ids.
fn name(number: usize) -> String {
    format!("j{}-{number}", number % 7)
}

fn scheduled(schedule: &str) -> Spec {
    let schedule = schedule.into();
    let timezone = "Europe/Paris".into();
    Spec { schedule, timezone, command: "true".into(), ..Spec::default() }
}

/// Applies a record without the checks of [`World::apply`], which read the whole state.
fn apply_fast(world: &mut World, record: Record) -> Index {
    let index = Index(world.state.applied().0 + 1);
    let wall = world.now.wall;
    let entry = Entry { index, epoch: Epoch(1), wall, actor: String::new(), record };
    let change = world.state.apply(entry);
    world.overview.note(&world.state, &change);
    index
}

fn world_of(jobs: usize, spec: impl Fn(usize) -> Spec) -> World {
    let mut world = World::new();
    world.zones.insert("Europe/Paris".into(), Zone::paris());
    for number in 0..jobs {
        let spec = Spec { name: name(number), ..spec(number) };
        let timing = bellwether_scheduler::schedule::timing(&spec);
        let facts = Facts { keep: 10_000, ..Facts::default() };
        let put = JobPut {
            spec: spec.to_bytes(),
            name: spec.name,
            timing,
            facts,
            mark: None,
            anchor: None,
        };
        apply_fast(&mut world, Record::JobPut(put));
    }
    world.scheduler.become_leader(&world.state, &world.zones, world.now);
    world
}

/// Gives each job a run, which stays open without `end`.
fn run_all(world: &mut World, end: Option<FinalState>) {
    for job in world.state.jobs().map(|job| job.id).collect::<Vec<_>>() {
        let trigger = FireTrigger::Manual;
        let targets = vec![node(1)];
        let claim = Claim {
            job,
            version: job.0,
            due: None,
            clock_era: 0,
            trigger,
            targets,
            parent: None,
            inputs: Inputs::default(),
        };
        let group = apply_fast(world, Record::Claim(claim));
        if let Some(end) = end {
            let run = RunId { group, node: node(1), attempt: 1 };
            let ending = Ending::decided(end, store::Reason::Killed, world.now.wall);
            apply_fast(world, Record::Finished(Finished { run, ending, tail: Vec::new() }));
        }
    }
}

/// Answers `GET /v1/{target}`, and calls `between` before each turn of its search. Returns the
/// number of turns, and the body.
fn get_while(world: &mut World, target: &str, between: impl Fn(&mut World)) -> (usize, Value) {
    let mut turns = 1;
    let (head, stream) =
        match handle(world.view(), &request(&format!("GET /v1/{target}")), &world.peer) {
            ApiAction::Now(response) => (response, None),
            ApiAction::Stream(head, stream) => (head, Some(stream)),
            ApiAction::IncrementalRead(mut incremental) => loop {
                turns += 1;
                assert!(turns < 500, "{target} does not end");
                between(world);
                if let Some(done) = world.step(&mut incremental) {
                    break done;
                }
            },
            other => panic!("{target}: {other:?}"),
        };
    let mut body = body_text(&head).into_bytes();
    if let Some(mut stream) = stream {
        while stream.produce(&world.view(), &mut body) == StreamProgress::More {
            turns += 1;
        }
    }
    (turns, serde_json::from_slice(&body).expect(target))
}

/// Checks that a request takes at least `turns_min` turns, and returns the body.
#[track_caller]
fn check(world: &mut World, target: &str, turns_min: usize) -> Value {
    let (turns, body) = get_while(world, target, |_| {});
    assert!(turns >= turns_min, "{target} took only {turns} turns");
    body
}

#[test]
fn due_times_of_millennia_are_counted_in_steps_and_once_for_each_schedule() {
    let mut world = world_of(1_000, |_| scheduled("30 2 * * *"));
    let until = "until=9999-01-01T12:00:00Z";
    let days =
        bellwether_cron::civil::parse_rfc3339("9999-01-01T12:00:00Z").unwrap().ms_since(NOON)
            / 86_400_000;
    assert_eq!(check(&mut world, &format!("upcoming?{until}"), 8)[999]["count"], days);
    for (filter, jobs) in [("", 1_000), ("&job=j0-0", 1)] {
        let timeline = check(&mut world, &format!("timeline?{until}&step=2400000h{filter}"), 8);
        assert_eq!(timeline["steps"][5]["due"], jobs * 100_000);
    }
}

#[test]
fn counting_is_refused_beyond_its_limit() {
    let allowed = WORK_MAX / (2 * 7_973);
    let mut world = world_of(allowed + 1, |minute| scheduled(&format!("{minute} 2 * * *")));
    let refused = r#"400 | ~ too far ahead | ~ "parameter":"until""#;
    world.talk(&[
        (&format!("GET /v1/upcoming?until=9999-01-01&_end={allowed}"), "200"),
        ("GET /v1/upcoming?until=9999-01-01", refused),
        ("GET /v1/timeline?until=9999-01-01&step=2400000h", refused),
    ]);
}

#[test]
fn the_usual_timeline_and_intervals_are_never_refused() {
    let mut world = world_of(WORK_MAX / 40, |_| scheduled("@every 1s"));
    assert_eq!(check(&mut world, "timeline", 50)["steps"][50]["due"], WORK_MAX / 40 * 900);
    world.talk(&[("GET /v1/upcoming?until=9999-01-01", "200")]);
}

#[test]
fn expensive_jobs_take_more_turns() {
    // This time is skipped in every year in a zone that changes its clocks at midnight.
    let mut skipped = world_of(20, |_| scheduled("~ */24 * 3 0#2"));
    let mut large = world_of(100, |_| Spec { note: "x".repeat(60_000), ..scheduled("@daily") });
    for world in [&mut skipped, &mut large] {
        for target in ["jobs?fields=name", "jobs?_sort=next&_end=0", "attention"] {
            check(world, target, 10);
        }
    }
}

#[test]
fn what_stops_the_jobs_of_many_nodes_is_read_in_steps() {
    let mut world = world_of(200, |_| scheduled("@daily"));
    for number in 2..1_200 {
        let worker = Member { server: false, ..member(number, &format!("n{number}")) };
        apply_fast(&mut world, Record::Node(worker));
    }
    for target in ["jobs?fields=stop", "jobs?fields=drain"] {
        assert_eq!(check(&mut world, target, 20).as_array().unwrap().len(), 200);
    }
}

#[test]
fn long_histories_are_read_in_steps_also_from_a_cached_list() {
    let mut world = world_of(70, |_| scheduled("@manually"));
    for _ in 0..1_000 {
        run_all(&mut world, Some(FinalState::Failed));
    }
    for (target, items) in
        [("attention", 70), ("jobs?fields=name", 70), ("executions?before=80&fields=id", 4)]
    {
        for _ in 0..2 {
            assert_eq!(check(&mut world, target, 3).as_array().unwrap().len(), items, "{target}");
        }
    }
}

/// Each of these jobs takes a turn in each of the two lists that read its outcomes.
#[test]
fn the_outcomes_of_long_histories_are_read_in_steps() {
    let mut world = world_of(20, |_| scheduled("@manually"));
    for _ in 0..4_000 {
        run_all(&mut world, Some(FinalState::Lost));
    }
    check(&mut world, "summary", 60);
    assert_eq!(check(&mut world, "summary", 40)["unstarted"].as_array().unwrap().len(), 20);
    assert_eq!(check(&mut world, "timeline/lanes", 40)["jobs"], 20);
}

#[test]
fn lanes_are_sorted_in_steps_once_and_their_number_is_limited() {
    let mut world = world_of(5_000, |_| scheduled("* * * * * *"));
    let first = check(&mut world, "timeline/lanes?_end=1", 10);
    assert_eq!((&first["jobs"], &first["omitted_jobs"]), (&json!(5_000), &json!(4_999)));
    world.now.wall.0 += 30_000;
    assert_eq!(get_while(&mut world, "timeline/lanes?_end=1", |_| {}).0, 1);
    let most = check(&mut world, &format!("timeline/lanes?_end={LANES_MAX}"), 10);
    assert_eq!(most["lanes"].as_array().unwrap().len(), LANES_MAX);
    let beyond = format!("GET /v1/timeline/lanes?_end={}", LANES_MAX + 1);
    world.talk(&[(&beyond, "400 | ~ at most 200")]);
}

#[test]
fn metadata_are_counted_in_steps_and_the_counts_of_many_jobs_are_used_again() {
    // The value 0 is the most common one, but comes too late to be counted.
    let value = |number: usize| (COUNTED_MAX - number.min(COUNTED_MAX)).to_string();
    let metadata = |number| [("id".to_owned(), value(number))].into();
    let mut world = world_of(5_000, |n| Spec { metadata: metadata(n), ..scheduled("@daily") });
    let first_value = |world: &mut World| {
        let (turns, body) = get_while(world, "metadata", |_| {});
        (turns > 5, body["keys"][0]["values"][0].clone())
    };
    let counted = |failing: u64| json!({ "value": "1", "jobs": 1, "failing": failing });
    assert_eq!(first_value(&mut world), (true, counted(0)));
    run_all(&mut world, Some(FinalState::Failed));
    assert_eq!(first_value(&mut world), (false, counted(0)));
    world.now.mono = world.now.mono + Duration::from_secs(2);
    assert_eq!(first_value(&mut world), (true, counted(1)));
}

#[test]
fn far_pages_and_many_children_are_read_in_steps() {
    let parent_job = |number| if number == 0 { String::new() } else { name(0) };
    let mut world = world_of(40_000, |n| Spec { parent_job: parent_job(n), ..scheduled("@daily") });
    let mut names: Vec<String> = (0..40_000).map(name).collect();
    names.sort();
    for (order, at) in [("ASC", 39_000), ("DESC", 999)] {
        let target = format!("jobs?_start=39000&_end=39001&_order={order}&fields=name");
        assert_eq!(check(&mut world, &target, 2), json!([{ "name": names[at] }]));
    }
    let children = json!(names[1..]);
    assert_eq!(check(&mut world, "jobs/j0-0?pretty", 30)["dependent_jobs"], children);
    assert_eq!(check(&mut world, "jobs?_end=2", 30)[0]["dependent_jobs"], children);
    assert_eq!(check(&mut world, "jobs/j0-0?fields=name", 1), json!({ "name": "j0-0" }));
    // The body is short, but each job is rendered.
    check(&mut world, "jobs?_end=5000&fields=warnings", 10);
    for target in ["GET /v1/jobs/j0-0?fields=dependent_jobs", "GET /v1/jobs?_end=1"] {
        let tag = header(&world.ask(target), "ETag").unwrap().to_owned();
        let again = format!("{target}\nIf-None-Match: {tag}");
        assert_eq!(world.ask(&again).status, 304);
        let job = world.state.jobs().last().unwrap().id;
        apply_fast(&mut world, Record::JobDelete { job, kill: false });
        assert_eq!(world.ask(&again).status, 200);
    }
}

#[test]
fn many_open_runs_are_sorted_in_steps() {
    let mut world = world_of(3_000, |_| scheduled("@manually"));
    run_all(&mut world, None);
    let target = "busy?_sort=job_name&_order=DESC&_start=1&_end=3&fields=job_name";
    let wanted = json!([{ "job_name": "j6-986" }, { "job_name": "j6-979" }]);
    assert_eq!(check(&mut world, target, 4), wanted);
}

#[test]
fn a_search_ends_although_time_passes_and_its_lists_displace_each_other() {
    let mut world = world_of(2_000, |_| scheduled("* * * * * *"));
    run_all(&mut world, Some(FinalState::Lost));
    run_all(&mut world, Some(FinalState::Missed));
    world.overview.lists.entries_max = 2_000;
    for target in ["summary", "upcoming", "executions?until=0s&fields=id", "timeline?step=2m"] {
        let (turns, body) = get_while(&mut world, target, |world| world.now.wall.0 += 60_000);
        assert!(turns > 2 && body.get("error").is_none(), "{target}: {turns} turns");
        assert_eq!(world.overview.lists.entries(), 2_000, "one list of all jobs is kept");
    }
}

#[test]
fn a_list_shows_all_earlier_changes_although_its_jobs_keep_changing() {
    let mut world = world_of(2_000, |_| scheduled("@manually"));
    let target = "jobs?status=failed&fields=name";
    assert_eq!(check(&mut world, target, 2), json!([]));
    let fail = |world: &mut World| run_all(world, Some(FinalState::Failed));
    fail(&mut world);
    assert_eq!(get_while(&mut world, target, fail).1.as_array().unwrap().len(), 2_000);
}

#[test]
fn a_dropped_list_is_freed_in_steps() {
    let mut world = world_of(5_000, |_| scheduled("@manually"));
    check(&mut world, "jobs?_sort=name&_end=1", 5);
    world.overview.forget();
    let steps = (1..100).find(|_| {
        world.overview.free_garbage();
        !world.overview.has_garbage()
    });
    assert!(steps > Some(2), "{steps:?}");
}

#[test]
fn a_large_restore_is_checked_in_steps_and_compares_a_limited_number_of_jobs() {
    const JOBS: usize = 3 * 4_096;
    let metadata = || [("set".to_owned(), "s".to_owned())].into();
    let world = world_of(JOBS + 1, |_| Spec { metadata: metadata(), ..scheduled("@daily") });
    let request = request("POST /v1/restore?set=s&prune");
    let ApiAction::Restore(mut restore) = handle(world.view(), &request, &peer(Some(Role::Write)))
    else {
        panic!("it is allowed")
    };
    let job = |number| json!({ "name": name(number), "schedule": "@daily", "command": "x" });
    let bytes = (0..JOBS).map(job).collect::<Value>().to_string().into();
    restore.feed(&BodyPiece { bytes, is_last: true });
    let mut replaced = Vec::new();
    while let ReadStep::Item(part) = restore.next(&world.view(), 1).unwrap() {
        assert_eq!(restore.needs(&world.view(), &part), Ok(true));
        let job = world.state.job_named(&part.put.name).unwrap();
        replaced.push((job.name.clone(), job.id, store::Restored::Replaced));
    }
    let steps = (1..100).find(|_| restore.settle(&world.view()).unwrap());
    assert!(steps.is_some_and(|steps| steps > 3 * 2), "three checks of all jobs: {steps:?}");
    let pruned: Vec<String> = restore.take_pruned().iter().map(|job| job.0.to_string()).collect();
    assert_eq!(pruned, [name(JOBS)]);
    let body = String::from_utf8(world.read(&mut restore.answer(replaced).1)).unwrap();
    assert_eq!(body.matches("\"changes\"").count(), COMPARED_MAX);
}

#[test]
fn incidents_are_listed_in_turns_and_pages() {
    let mut world = world_of(2_500, |_| scheduled("@daily"));
    run_all(&mut world, Some(FinalState::Failed));
    for (query, first, count) in [("", 0, 1_000), ("?_start=2000", 2_000, 500)] {
        let page = check(&mut world, &format!("incidents{query}"), 2);
        assert_eq!(page.as_array().map(Vec::len), Some(count));
        assert_eq!(page[0]["job_name"], name(first));
    }
}

#[test]
fn a_token_for_urls_gets_its_jobs_and_their_open_runs_in_turns() {
    let mut world = world_of(6_000, |number| {
        let url = format!("http://h/{}", number % 2);
        let executor_config = [("url".into(), url), ("redirects".into(), "false".into())].into();
        let executor = Executor::Http;
        Spec { executor, executor_config, command: String::new(), ..scheduled("@manually") }
    });
    run_all(&mut world, None);
    world.peer.set_scope(Scope::default().with_urls("http://h/1").unwrap());
    assert_eq!(check(&mut world, "jobs?_end=1", 8)[0]["executor_config"]["url"], "http://h/1");
    assert_eq!(check(&mut world, "busy?_end=1", 8)[0]["job_name"], name(1));
    assert_eq!(check(&mut world, "summary", 8)["open_runs"], 3_000);
}

/// A world with a nightly job, and `count` callbacks at 18:00 to so many `hosts`.
fn with_callbacks(count: usize, hosts: usize) -> World {
    let mut world = world_of(count + 1, |number| {
        if number == count {
            return scheduled("30 2 * * *");
        }
        let url = format!("http://host{}/", number % hosts);
        Spec {
            schedule: "@at 2026-06-01T18:00:00Z".into(),
            executor: Executor::Http,
            executor_config: [("url".to_owned(), url)].into(),
            ..Spec::default()
        }
    });
    apply_fast(&mut world, Record::Node(Member { ..member(1, "n1") }));
    world
}

#[test]
fn a_repeated_view_costs_the_same_with_many_waiting_callbacks() {
    let mut few = with_callbacks(3, 3);
    let mut many = with_callbacks(30_000, 3);
    let stages = &check(&mut many, "receivers", 10)[0]["stages"];
    assert_eq!(stages["waiting"], 10_000);
    for target in [
        "summary?without-next",
        "receivers?step=15m",
        "upcoming?kind=job&plan&grouped",
        "timeline/lanes?kind=job&grouped",
        "timeline?kind=job",
        "busy?kind=job",
    ] {
        let [with_few, with_many] = [&mut few, &mut many].map(|world| {
            check(world, target, 1);
            get_while(world, target, |_| {}).0
        });
        assert_eq!(with_many, with_few, "{target}");
    }
}

#[test]
fn callbacks_beyond_the_limits_are_still_counted() {
    let count = CLASSES_MAX + 5;
    let mut world = with_callbacks(count, count);
    let all = check(&mut world, "receivers", 1);
    let waiting = all.as_array().unwrap().iter().map(|item| item["stages"]["waiting"].as_u64());
    assert_eq!(waiting.sum::<Option<u64>>(), Some(count as u64));

    let mut world = with_callbacks(EXAMINED_MAX + 7, 1);
    run_all(&mut world, Some(FinalState::Failed));
    let triage = &check(&mut world, "summary", 1)["triage"];
    let causes = Vec::from_iter(triage["open"].as_array().unwrap().iter().map(|it| &it["cause"]));
    let least = format!("at least {EXAMINED_MAX} callbacks");
    assert!(causes[1].as_str().unwrap().starts_with(&least), "{causes:?}");
    assert_eq!((causes.len(), causes[2]), (3, &json!("7 further callbacks")));
    assert_eq!((&triage["jobs"], &triage["omitted"]), (&json!(EXAMINED_MAX + 8), &json!(0)));
}

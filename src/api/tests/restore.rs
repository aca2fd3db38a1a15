//! Tests of restores: accepted bodies, errors, and that a backup restores everything.

use bellwether_base::rng::Rng;
use bellwether_job::RunOnOrigin;
use bellwether_job::Spec;
use bellwether_job::testing::random_spec;
use bellwether_scheduler::store::Job;
use bellwether_scheduler::store::{Facts, JobPut};

use super::*;

const HEAD: &str = r#"{"format":"bellwether-backup","version":1,"cluster":"5","index":3}"#;

fn last(jobs: usize) -> String {
    format!(r#"{{"end":"bellwether-backup","jobs":{jobs}}}"#)
}

fn job(name: &str) -> String {
    format!(r#"{{"name":"{name}","schedule":"@manually","command":"true"}}"#)
}

fn backup(jobs: &[String]) -> String {
    format!("{HEAD}\n{}\n{}\n", jobs.join("\n"), last(jobs.len()))
}

fn zones(world: &mut World) {
    for name in ["Asia/Tokyo", "Europe/Paris"] {
        world.zones.insert(name.into(), Zone::utc());
    }
}

/// Restores `body`, which may be larger than other routes accept.
fn restore(world: &mut World, target: &str, body: &str) -> Response {
    let mut request = request(&format!("POST {target}"));
    request.body = body.into();
    world.answer(&request)
}

#[test]
fn only_an_apply_that_does_not_name_disabled_keeps_a_suspension() {
    let timed = r#"{"for":"1h","reason":"disk"}"#;
    for (suspension, query, keys, result, is_kept) in [
        (timed, "?apply", "", "unchanged", true),
        (timed, "?apply", r#","owner":"ann""#, "replaced", true),
        (timed, "?apply&dry-run", r#","owner":"ann""#, "replaced", true),
        (timed, "?apply", r#","Disabled":false"#, "replaced", false),
        (timed, "", "", "replaced", false),
    ] {
        let mut world = why::world();
        restore(&mut world, "/v1/restore?apply", &format!("[{}]", job("a")));
        world.talk(&[(&format!("POST /v1/jobs/a/disable\n\n{suspension}"), "200")]);
        let body = format!("[{}]", job("a").replace('}', &format!("{keys}}}")));
        let text = body_text(&restore(&mut world, &format!("/v1/restore{query}"), &body));
        assert!(text.contains(result), "{query} {keys}: {text}");
        let warning = r#"keeps the earlier suspension (until 2026-06-01T13:00:00Z: \"disk\")"#;
        let is_disabled = world.state.job_named("a").unwrap().facts.disabled;
        assert_eq!((text.contains(warning), is_disabled), (is_kept, is_kept), "{query} {keys}");
    }
}

#[test]
fn a_pruned_job_comes_back_to_its_set_with_its_suspension() {
    for (set, is_kept) in [("git", true), ("other", false)] {
        let mut world = why::world();
        let both = format!("[{},{}]", job("a"), job("b"));
        restore(&mut world, "/v1/restore?apply&set=git", &both);
        world.talk(&[("POST /v1/jobs/a/disable", "200")]);
        restore(&mut world, "/v1/restore?apply&set=git&prune", &format!("[{}]", job("b")));
        assert!(world.state.job_named("a").is_none());
        let target = format!("/v1/restore?apply&set={set}");
        let text = body_text(&restore(&mut world, &target, &format!("[{}]", job("a"))));
        let is_disabled = world.state.job_named("a").expect(&text).facts.disabled;
        assert_eq!((text.contains("keeps the"), is_disabled), (is_kept, is_kept), "{text}");
    }
}

#[test]
fn an_apply_fails_if_its_job_is_disabled_before_the_commit() {
    let mut world = why::world();
    restore(&mut world, "/v1/restore?apply", &format!("[{}]", job("a")));
    let request = request("POST /v1/restore?apply");
    let ApiAction::Restore(mut apply) = handle(world.view(), &request, &world.peer) else {
        panic!("it is no restore")
    };
    let bytes = format!("[{}]", job("a").replace("true", "false")).into_bytes();
    apply.feed(&BodyPiece { bytes, is_last: true });
    while let ReadStep::Item(part) = apply.next(&world.view(), 1).unwrap() {
        assert!(apply.needs(&world.view(), &part).unwrap());
    }
    world.talk(&[("POST /v1/jobs/a/disable\n\n{\"for\":\"1h\"}", "200")]);
    assert_eq!(apply.settle(&world.view()).unwrap_err().code, ErrorCode::Conflict);
}

#[test]
fn a_restore_answers_with_the_warnings_about_each_job() {
    let mut world = World::new();
    let jobs = [
        job("a"),
        job("b").replace("true", "a &> b").replace('}', r#","shell":true,"color":5}"#),
        job("c").replace('}', r#","tags":{"dc":"north"}}"#),
    ];
    let answer = body_text(&restore(&mut world, "/v1/restore", &format!("[{}]", jobs.join(","))));
    let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
    let counts = [0, 1, 2].map(|at| answer[at]["warnings"].as_array().map_or(0, Vec::len));
    assert_eq!(counts, [0, 2, 1], "{answer}");
    assert_eq!(answer[0], serde_json::json!({"name": "a", "result": "created"}));
    assert!(answer[1]["warnings"][0].as_str().unwrap().contains("in dash"), "{answer}");
    assert!(answer[1]["warnings"][1].as_str().unwrap().contains("color"), "{answer}");
}

/// A restore writes nothing that an older server can't read.
#[test]
fn names_beyond_ascii_are_restored() {
    let mut world = World::new();
    let body = format!("[{}]", job("données"));
    assert_eq!(restore(&mut world, "/v1/restore", &body).status, 200);
    let backup = body_text(&world.ask("GET /v1/backup"));
    assert!(backup.contains(r#""timezone":"","zone":"UTC""#), "{backup}");
    assert_eq!(restore(&mut world, "/v1/restore?replace", &backup).status, 200);
    let again = body_text(&world.ask("GET /v1/backup"));
    assert_eq!(again.lines().nth(1), backup.lines().nth(1));
}

/// The lasting warnings are not among those that are counted.
#[test]
fn a_restore_remembers_the_mistakes_of_a_limited_number_of_jobs() {
    use crate::backup::WARNED_MAX;
    let jobs: Vec<String> = (0..=WARNED_MAX)
        .map(|number| job(&format!("job-{number:04}")).replace('}', r#","color":5}"#))
        .collect();
    let mut world = World::new();
    let answer = body_text(&restore(&mut world, "/v1/restore", &format!("[{}]", jobs.join(","))));
    assert_eq!(answer.matches("\"warnings\"").count(), WARNED_MAX);
}

#[test]
fn a_backup_restores_jobs_and_their_counts_in_an_empty_cluster() {
    let mut jobs = 0;
    for seed in 0..4 {
        let rng = &mut Rng::new(seed);
        let mut world = World::new();
        zones(&mut world);
        // Many of the other jobs have this job as their parent job.
        world.ask(&format!("POST /v1/jobs\n\n{}", job("other")));
        for _ in 0..150 {
            let spec = match random_spec(rng) {
                spec if spec.schedule == "never" => Spec { schedule: "@manually".into(), ..spec },
                spec => spec,
            };
            world.now.wall = Wall(NOON.0 - rng.below(1 << 33) as i64);
            let ahead = |rng: &mut Rng| NOON.second().plus(rng.below(1_000) as i64);
            let start = spec.starts_at.map_or(Second(0), |at| at.second().plus(-1));
            world.apply(Record::JobPut(JobPut {
                name: spec.name.clone(),
                spec: spec.to_bytes(),
                timing: bellwether_scheduler::schedule::timing(&spec),
                facts: change::facts(&spec),
                mark: Some(ahead(rng).max(start)),
                anchor: Some(NOON.second().plus(-(rng.below(1 << 20) as i64))),
            }));
            if rng.chance(1, 3) {
                world.ask(&format!("POST /v1/jobs/{}", spec.name));
                let group = world.state.applied().0;
                let end = [FinalState::Succeeded, FinalState::Failed, FinalState::Missed]
                    [rng.below(3) as usize];
                world.end(group, 1, end, b"");
            }
        }
        world.now.wall = NOON;
        let exported = body_text(&world.ask("GET /v1/backup"));
        let mut other = World::new();
        zones(&mut other);
        other.apply(Record::Node(member(1, "n1")));
        let response = restore(&mut other, "/v1/restore", &exported);
        assert_eq!(response.status, 200, "seed {seed}: {}", body_text(&response));
        let shown = |world: &mut World| {
            let mut list = world.body("GET /v1/jobs", 200);
            for job in list.as_array_mut().unwrap() {
                for key in ["version", "recent", "failures_in_a_row"] {
                    job.as_object_mut().unwrap().remove(key);
                }
            }
            list
        };
        let wanted = shown(&mut world);
        let got = shown(&mut other);
        jobs += got.as_array().unwrap().len();
        assert_eq!(got, wanted, "seed {seed}");
        let again = body_text(&other.ask("GET /v1/backup"));
        let lines = |text: &str| text.split_once('\n').map(|(_, rest)| rest.to_owned());
        assert_eq!(lines(&again), lines(&exported), "seed {seed}");
        let facts = |world: &World| -> Vec<Facts> {
            // A backup does not say where `run_on` comes from.
            let ends = |job: &Job| job.facts.ends.with_origins(RunOnOrigin::Unknown, false);
            world.state.jobs_by_name().map(|job| Facts { ends: ends(job), ..job.facts }).collect()
        };
        assert_eq!(facts(&other), facts(&world), "seed {seed}");
    }
    assert!(jobs > 400, "{jobs} jobs");
}

#[test]
fn an_invalid_backup_is_refused_with_a_position_and_changes_nothing() {
    let a = job("a");
    let b = job("b");
    let long = format!("{{\"name\":\"{}\"}}", "x".repeat(600 * 1024));
    for (body, part) in [
        (String::new(), "incomplete"),
        (" \n ".into(), "incomplete"),
        (format!("{HEAD}\n{a}\n"), "incomplete"),
        (format!("{HEAD}\n{a}\n{}", &last(1)[..20]), "incomplete"),
        (
            r#"{"format":"other"}"#.into(),
            "line 1: the format of a backup must be \\\"bellwether-backup\\\"",
        ),
        // This is what curl's -d makes of a backup.
        (
            backup(&[a.clone(), b.clone()]).replace('\n', ""),
            "line 1: each job must have a line of its own; curl keeps the line ends if you use \
             --data-binary instead of -d",
        ),
        (format!("{a}{b}"), "--data-binary"),
        (a[..20].into(), "incomplete"),
        (format!("{a}\n{}", &b[..20]), "incomplete"),
        (format!("{a}\n{}", last(2)), "line 2: the last line gives another number"),
        (format!("{a}\n\u{a0}{b}"), "line 2: a JSON object is required; there is '\\\\u{a0}'"),
        (
            r#"{"format":"bellwether-backup","version":2}"#.into(),
            "line 1: the version of a backup must be 1",
        ),
        ("x".into(), "line 1: a JSON object is required"),
        (backup(&[a.clone(), a.clone()]), "line 3: name: \\\"a\\\" appears twice"),
        (format!("{HEAD}\n{a}\n{}", last(2)), "line 3: the last line gives another number"),
        (format!("{HEAD}\n{a}\n{}\n{b}", last(1)), "line 4: nothing may follow the end"),
        (format!("{HEAD}\n{a}\n\n[]\n{}", last(1)), "line 4: a JSON object is required"),
        (format!("{HEAD}\n{a}{b}\n{}", last(1)), "line 2: each job must have a line of its own"),
        (format!("{HEAD}\n{{\"name\":\"c\"}}\n{}", last(1)), "line 2: schedule: is missing"),
        (
            format!("{HEAD}\n{long}\n{}", last(1)),
            "line 2: it is too long, a job has at most 524288 bytes",
        ),
        (
            format!("{HEAD}\n{}\n{}", a.replace("}", ",\"status\":\"x\"}"), last(1)),
            "line 2: status: must be ",
        ),
        ("[".into(), "incomplete"),
        (format!("[{a}"), "incomplete"),
        (format!("[{a},"), "incomplete"),
        (format!("[{a},]"), "job 2 (line 1): a JSON object is required"),
        (format!("[,{a}]"), "job 1 (line 1): a JSON object is required"),
        (format!("[{a}\n{b}]"), "job 2 (line 2): a comma or the end of the array must follow"),
        (format!("[{a},\n\n7]"), "job 2 (line 3): a JSON object is required"),
        (format!("[{a},\n{{\n\"name\":}}]"), "job 2 (line 3): expected value (column 8)"),
        (format!("[{a}] x"), "nothing may follow the end"),
        (format!("[{a},{{\"name\":\"../x\"}}]"), "job 2 (line 1): name: "),
        (format!("[{a},{}]", a.replace("@manually", "* *")), "job 2 (line 1): schedule: "),
    ] {
        let mut world = World::new();
        world.body(&put("kept", ""), 201);
        let before = body_text(&world.ask("GET /v1/jobs"));
        let response = restore(&mut world, "/v1/restore?replace", &body);
        let shown: String = body.chars().take(300).collect();
        assert_eq!(response.status, 400, "{shown}: {}", body_text(&response));
        assert!(body_text(&response).contains(part), "{shown}: {}", body_text(&response));
        check_always(&response, &shown);
        assert_eq!(body_text(&world.ask("GET /v1/jobs")), before, "{shown}");
    }
}

#[test]
fn the_response_lists_the_result_for_each_job() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    world.body(&put("z", ""), 201);
    let response = restore(&mut world, "/v1/restore", &backup(&[job("a"), job("b")]));
    let wanted = r#"[{"name":"a","result":"unchanged"},{"name":"b","result":"created"}]"#;
    assert_eq!((response.status, body_text(&response).as_str()), (200, wanted));
    world.talk(&[("GET /v1/jobs/z", "200"), ("GET /v1/jobs/b", "200")]);
    let response = restore(&mut world, "/v1/restore?replace", &backup(&[job("b")]));
    let wanted = "[{\"name\":\"b\",\"result\":\"replaced\"},\
                {\"name\":\"a\",\"result\":\"removed\"},{\"name\":\"z\",\"result\":\"removed\"}]";
    assert_eq!((response.status, body_text(&response).as_str()), (200, wanted));
    let empty = restore(&mut world, "/v1/restore?replace&pretty", "[ ]");
    assert!(body_text(&empty).contains("\"result\": \"removed\""));
    world.talk(&[("GET /v1/jobs", "200 | = []")]);
}

#[test]
fn a_backup_can_be_sent_as_the_only_file_of_a_form() {
    let part = |text: &str| {
        let fields = "Content-Disposition: form-data; name=\"file\"; filename=\"b\"\r\n\
                      Content-Type: application/octet-stream";
        format!("--X-y\r\n{fields}\r\n\r\n{text}\r\n")
    };
    let array = format!("[{}]", job("a"));
    let whole = format!("{}--X-y--\r\n", part(&array));
    let two = format!("{}{}--X-y--\r\n", part(&array), part(&array));
    let form = "multipart/form-data; boundary";
    for (kind, body, wanted) in [
        (format!("{form}=X-y"), &whole, "200 | ~ created"),
        ("Multipart/Form-Data; charset=utf-8; boundary=\"X-y\"".into(), &whole, "200"),
        (format!("{form}=X-y"), &part(&array), "400 | ~ one file"),
        (format!("{form}=X-y"), &two, "400 | ~ one file"),
        (format!("{form}=X"), &whole, "400 | ~ one file"),
        (format!("{form}="), &whole, "400 | ~ one file"),
        ("multipart/form-data; a=b".into(), &whole, "400 | ~ one file"),
        (format!("{form}=X-y"), &String::new(), "400 | ~ one file"),
        ("multipart/form-data".into(), &whole, "415 | ~ --data-binary"),
        ("multipart/mixed; boundary=X-y".into(), &whole, "415"),
        ("application/x-www-form-urlencoded".into(), &array, "200"),
    ] {
        let text = format!("POST /v1/restore\nContent-Type: {kind}\n\n{body}");
        World::new().talk(&[(&text, wanted)]);
    }
}

/// The body has the form of the job list from Dkron 3 and 4. Keys that bellwether does not support
/// have neutral values.
#[test]
fn a_list_of_jobs_from_dkron_is_restored() {
    let array = r#"[
  {"id":"nightly","name":"nightly","displayname":"Nightly [a, b]","timezone":"","schedule":
   "0 30 4 * * *","owner":"","owner_email":"","success_count":12,"error_count":3,
   "last_success":"2026-05-31T04:30:01.5Z","last_error":"0001-01-01T00:00:00Z",
   "disabled":false,"tags":{},"metadata":{"a":"]},{"},"retries":0,"dependent_jobs":null,
   "parent_job":"","processors":{},"concurrency":"allow","executor":"shell",
   "executor_config":{"command":"echo \"x\"","shell":"true"},"status":"success",
   "next":"2026-06-02T04:30:00Z","ephemeral":false,"expires_at":null},
  {"name":"second","schedule":"@every 1h","executor":"shell",
   "executor_config":{"command":"true"},"status":"running"}
]"#;
    let mut world = World::new();
    let response = restore(&mut world, "/v1/restore", array);
    assert_eq!(response.status, 200, "{}", body_text(&response));
    let job = world.body("GET /v1/jobs/nightly", 200);
    assert_eq!(job["command"], "echo \"x\"");
    assert_eq!((&job["success_count"], &job["error_count"]), (&12.into(), &3.into()));
    assert_eq!(job["last_success"], "2026-05-31T04:30:01.500Z");
    assert_eq!(job["last_error"], serde_json::Value::Null);
    assert_eq!((&job["status"], &job["next"]), (&"success".into(), &"2026-06-02T04:30:00Z".into()));
    let second = world.body("GET /v1/jobs/second", 200);
    assert_eq!((&second["status"], &second["next"]), (&"".into(), &"2026-06-01T13:00:00Z".into()));
}

#[test]
fn a_repeated_restore_with_the_same_key_is_made_once() {
    let mut world = World::new();
    let text = format!("POST /v1/restore\nIdempotency-Key: k\n\n[{}]", job("a"));
    world.talk(&[(&text, "200 | -Idempotent-Replayed | ~ created")]);
    let version = |world: &World| world.state.job_named("a").unwrap().version;
    let before = version(&world);
    world.talk(&[
        (&text, "200 | Idempotent-Replayed: true | = []"),
        ("POST /v1/restore\nIdempotency-Key: k\n\n[]", "409 | ~ idempotency_key_reused"),
    ]);
    assert_eq!(version(&world), before);
}

/// Sends the bytes in a request as they are, which may be no UTF-8.
fn restore_bytes(body: Vec<u8>) -> (u16, String) {
    let mut request = request("POST /v1/restore");
    request.body = body;
    let response = World::new().answer(&request);
    (response.status, body_text(&response))
}

#[test]
fn jobs_are_restored_however_their_file_was_saved() {
    let a = job("a");
    let b = job("b");
    let array = format!("[{a},\n{b}]\n");
    let pretty = bellwether_json::pretty::pretty(a.as_bytes());
    let pretty = String::from_utf8(pretty).unwrap();
    for text in [
        format!("{a}\n{b}\n"),
        format!("{a}\n{b}"),
        format!("{a}\r\n{b}\r\n\r\n \t"),
        format!("{a}\r{b}\r"),
        format!("{b}\n{pretty}"),
        format!("{a}\n{b}\n{}", last(2)),
        format!("\n{}", backup(&[a.clone(), b.clone()])),
        array.clone(),
        array.replace('\n', "\r\n"),
    ] {
        for mark in ["", "\u{feff}"] {
            let (status, answer) = restore_bytes(format!("{mark}{text}").into());
            let wanted = r#"[{"name":"a","result":"created"},{"name":"b","result":"created"}]"#;
            assert_eq!((status, answer.as_str()), (200, wanted), "{mark:?} {text}");
        }
        let units = format!("\u{feff}{text}");
        let little = units.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [little[2..].to_vec(), little, big] {
            let (status, answer) = restore_bytes(bytes);
            assert_eq!(status, 400, "{text}");
            assert!(answer.contains("this is not UTF-8: save it as plain text"), "{answer}");
        }
    }
    let windows_1252 = array.replace("true", "caf#").replace('#', "\u{1}").into_bytes();
    let windows_1252 = windows_1252.into_iter().map(|b| if b == 1 { 0xe9 } else { b }).collect();
    let (status, answer) = restore_bytes(windows_1252);
    assert_eq!(status, 400);
    let place = "job 1 (line 1): this is not UTF-8";
    assert!(answer.contains(place), "{answer}");
}

#[test]
fn all_invalid_jobs_are_named_and_can_be_left_out() {
    let bad = |name: &str| job(name).replace("@manually", "* *");
    let after = |name: &str, parent: &str| {
        job(name).replace("\"@manually\"", &format!("\"\",\"parent_job\":\"{parent}\""))
    };
    // The jobs after c stand before their parent jobs.
    let jobs = [
        job("a"),
        bad("b"),
        after("f", "e"),
        after("e", "a"),
        after("d", "c"),
        after("c", "b"),
        after("x", "y"),
        after("y", "x"),
        "{\"command\":\"true\"}".into(),
        after("kid", "old"),
    ];
    let told = [
        "job \\\"b\\\": line 3: schedule: ",
        "job \\\"c\\\": parent_job: there would be no job named \\\"b\\\"",
        "job \\\"d\\\": parent_job: ",
        "job \\\"x\\\": parent_job: ",
        "job \\\"y\\\": parent_job: ",
        "line 10: name: is missing",
    ];
    let mut world = World::new();
    world.body(&put("old", ""), 201);
    let response = restore(&mut world, "/v1/restore", &backup(&jobs));
    let answer = body_text(&response);
    assert_eq!(response.status, 400, "{answer}");
    assert!(answer.contains("6 of 10 jobs can't be restored, so none was; ?partial"), "{answer}");
    assert!(told.iter().all(|part| answer.contains(part)), "{answer}");
    world.talk(&[("GET /v1/jobs/a", "404"), ("GET /v1/jobs/old", "200")]);

    let mut world = World::new();
    world.body(&put("old", ""), 201);
    let response = restore(&mut world, "/v1/restore?partial", &backup(&jobs));
    let answer = body_text(&response);
    assert_eq!(response.status, 200, "{answer}");
    for name in ["a", "e", "f", "kid"] {
        assert!(answer.contains(&format!(r#"{{"name":"{name}","result":"created"}}"#)), "{answer}");
        world.talk(&[(&format!("GET /v1/jobs/{name}"), "200")]);
    }
    assert_eq!(answer.matches("left_out").count(), 6, "{answer}");
    let left_out: serde_json::Value = serde_json::from_str(&answer).unwrap();
    let left_out = left_out.as_array().unwrap().iter().find(|job| job["name"] == "b").unwrap();
    assert!(left_out["error"].as_str().unwrap().starts_with("line 3: schedule: "), "{left_out}");
    world.talk(&[
        ("GET /v1/jobs/b", "404"),
        ("GET /v1/jobs/x", "404"),
        ("POST /v1/restore?partial&replace\n\n[]", "400 | ~ replace and partial exclude"),
    ]);
}

#[test]
fn an_answer_names_a_limited_number_of_invalid_jobs() {
    let jobs = |count: usize| {
        let jobs: Vec<String> = (0..count).map(|n| format!("{{\"name\":\"j{n}\"}}")).collect();
        format!("[{},{}]", job("a"), jobs.join(","))
    };
    let max = crate::backup::REFUSED_MAX;
    for (count, query, status, part) in [
        (max, "", 400, "job \\\"j999\\\": job 1001 (line 1): schedule: is missing"),
        (max + 3, "", 400, "1003 of 1004 jobs can't be restored, so none was: job "),
        (max + 3, "", 400, " | and 3 more"),
        (max, "?partial", 200, "\"created\""),
        (max + 1, "?partial", 400, "more than 1000 jobs can't be restored, so none was: job "),
    ] {
        let response = restore(&mut World::new(), &format!("/v1/restore{query}"), &jobs(count));
        let answer = body_text(&response);
        assert_eq!(response.status, status, "{count}{query}");
        assert!(answer.contains(part), "{count}{query}: {part}");
    }
}

#[test]
fn an_export_of_dkron_keeps_its_times() {
    let of_dkron = r#""success_count":0,"displayname":"""#;
    for (query, schedule, wanted) in [
        ("", "0 */5 * * *", "200 | ~ 0 */5 * * * *"),
        ("?dry-run", "0 0 0 */2 * 1", "200 | ~ 0 0 0 1-31/2 * 1"),
        ("", "0 0 0 1 * */2", "200 | ~ 0 0 0 1 * 0-6/2"),
        ("", "0 0 0 */2 * *", "200 | ! Dkron"),
        ("", "0 0 0 1-31/2 * 1", "200 | ! Dkron"),
    ] {
        let job = format!(r#"{{"name":"a","command":"x","schedule":"{schedule}",{of_dkron}}}"#);
        World::new().talk(&[(&format!("POST /v1/restore{query}\n\n[{job}]"), wanted)]);
    }
}

#[test]
fn a_step_of_days_that_dkron_reads_differently_is_refused_unless_it_is_stored() {
    let job = |schedule: &str, more: &str| {
        format!(r#"{{"name":"a","command":"x","schedule":"{schedule}"{more}}}"#)
    };
    for (schedule, either, both) in [
        ("0 0 3 */2 * FRI", "0 0 3 1-31/2 * FRI", "0 3 */2 * FRI"),
        ("TZ=UTC 5 0 3 13 * */2", "TZ=UTC 5 0 3 13 * 0-6/2", "TZ=UTC 5 0 3 13 * ?/2"),
    ] {
        let mut world = why::world();
        let post = |schedule: &str| format!("POST /v1/jobs\n\n{}", job(schedule, r#","note":"n""#));
        let restore = |query, more| format!("POST /v1/restore{query}\n\n[{}]", job(schedule, more));
        let refused = format!("400 | ~ {either} | ~ {both}");
        world.talk(&[
            (&restore("", r#","success_count":0,"displayname":"""#), "200"),
            (&post(schedule), &refused),
            (&restore("?apply", ""), &refused),
            (&post(either), "201"),
            (&post(both), "201"),
        ]);
        let times = world.body("GET /v1/jobs/a/next", 200);
        world.talk(&[
            (&restore("", r#","success_count":0"#), "200"),
            (&restore("", r#","created_at":"2026-01-01T00:00:00Z""#), "200"),
            (&post(schedule), "201"),
            (&restore("?apply", ""), "200"),
        ]);
        assert_eq!(world.body("GET /v1/jobs/a/next", 200), times);
    }
}

#[test]
fn a_suspension_that_has_expired_in_a_file_changes_nothing() {
    let keys = r#","disabled":true,"disabled_reason":"x","disabled_until":"2026-06-01T11:00:00Z"}"#;
    let apply = format!("POST /v1/restore?apply\n\n[{}]", job("a").replace('}', keys));
    why::world().talk(&[
        (&apply, "200 | ~ created"),
        ("GET /v1/jobs/a", r#"200 | ~ "disabled":false"#),
        (&apply, "200 | ~ unchanged"),
        ("POST /v1/jobs/a/disable", "200"),
        (&apply, "200 | ~ unchanged"),
    ]);
}

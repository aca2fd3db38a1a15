//! Tests of changes of jobs: stored definitions, responses and errors.

use super::*;
use serde_json::{Value, json};

#[test]
fn a_job_is_created_replaced_merged_and_deleted() {
    let created = "201 | Location: /v1/jobs/a | ~ \"name\":\"a\" | ~ \"version\":3";
    World::new().talk(&[
        (
            "POST /v1/jobs\n\n{\"name\":\"a\",\"schedule\":\"@daily\",\"command\":\"true\",\
          \"owner\":\"x\",\"tags\":{\"k\":\"v\"}}",
            created,
        ),
        (
            "PATCH /v1/jobs\n\n{\"name\":\"a\",\"owner\":\"y\"}",
            "201 | ~ \"owner\":\"y\" | ~ {\"k\":\"v\"}",
        ),
        ("PATCH /v1/jobs/a\n\n{\"tags\":null}", "201 | ~ \"tags\":{} | ~ \"owner\":\"y\""),
        ("PATCH /v1/jobs/a\n\n{\"owner\":\"\"}", "201 | ~ \"owner\":\"\""),
        (
            "PUT /v1/jobs/a\n\n{\"schedule\":\"@hourly\",\"command\":\"false\"}",
            "201 | ~ \"schedule\":\"@hourly\" | ~ \"version\":7",
        ),
        ("POST /v1/jobs\n\n{\"name\":\"a\",\"schedule\":\"@daily\",\"command\":\"true\"}", "201"),
        ("DELETE /v1/jobs/a", "200 | ~ \"name\":\"a\" | ~ \"version\":8"),
        ("DELETE /v1/jobs/a", "404"),
        ("GET /v1/jobs", "200 | = [] | X-Total-Count: 0"),
        ("PATCH /v1/jobs\n\n{\"name\":\"b\",\"schedule\":\"@daily\",\"command\":\"x\"}", "201"),
        (
            "PATCH /v1/jobs/c\n\n{\"schedule\":\"@daily\",\"command\":\"x\"}",
            "201 | Location: /v1/jobs/c",
        ),
        ("PUT /v1/jobs/d\n\n{\"name\":\"d\",\"schedule\":\"@daily\",\"command\":\"x\"}", "201"),
    ]);
}

#[test]
fn invalid_jobs_are_refused_with_a_message() {
    World::new().talk(&[
        ("POST /v1/jobs", "400 | ~ \"code\":\"malformed\" | ~ the input is empty"),
        ("POST /v1/jobs\n\n{", "400 | ~ line 1 column"),
        ("POST /v1/jobs\n\n[]", "400 | ~ a JSON object is required, not an array"),
        ("POST /v1/jobs\n\n{\"name\":\"a\",\"name\":\"b\"}", "400"),
        ("POST /v1/jobs\n\n{\"schedule\":\"@daily\"}", "400 | ~ name: is missing"),
        ("POST /v1/jobs\n\n{\"name\":\"\"}", "400 | ~ \"code\":\"invalid\""),
        ("POST /v1/jobs\n\n{\"name\":\"a b\"}", "400"),
        ("PUT /v1/jobs/.x\n\n{\"schedule\":\"@daily\",\"command\":\"x\"}", "400"),
        ("PUT /v1/jobs/x\n\n{\"name\":\"y\"}", "400 | ~ differs"),
        (
            "POST /v1/jobs\n\n{\"name\":\"a\",\"schedule\":\"0 75 * * * *\",\"command\":\"x\"}",
            "400 | ~ column 3",
        ),
        ("POST /v1/jobs\n\n{\"name\":\"a\",\"command\":\"x\"}", "400 | ~ schedule: is missing"),
        ("POST /v1/jobs\n\n{\"name\":\"a\",\"schedule\":\"@daily\"}", "400 | ~ command"),
        (
            "POST /v1/jobs\n\n{\"name\":\"a\",\"schedule\":\"@daily\",\"command\":\"x\",\
          \"timezone\":\"Mars/Base\"}",
            "400 | ~ time zone",
        ),
        ("POST /v1/jobs\n\n{\"name\":\"a\",\"schedule\":\"@daily\",\"executor\":\"kafka\"}", "400"),
        ("GET /v1/jobs", "200 | = []"),
    ]);
}

#[test]
fn unknown_keys_are_ignored_and_listed_and_warnings_are_given() {
    let mut world = World::new();
    world.talk(&[
        (
            &put("a", r#""color":"red","project":1"#),
            "201 | X-Ignored-Keys: color, project | ~ \"color: is ignored",
        ),
        (&put("b", ""), "201 | -X-Ignored-Keys | ! warnings"),
        (&put("c", r#""a,\r\nSet-Cookie: x":1"#), "201 | X-Ignored-Keys: a???Set-Cookie:?x"),
        (
            "POST /v1/jobs\n\n{\"name\":\"d\",\"schedule\":\"@daily\",\"command\":\"a | b\"}",
            "400 | ~ command: no shell reads it",
        ),
    ]);
}

/// A cluster whose servers all read the newest schema of records.
pub(super) fn upgraded() -> World {
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world
}

/// An older server refuses definitions that have values as they were sent.
#[test]
fn a_job_comes_back_as_it_was_sent() {
    let body = r#""concurrency":"","executor_config":{"timeout":"60s","env":"B=2,A=1"}"#;
    let sent = concat!(
        r#"~ "timezone":"","zone":"UTC" | ~ "concurrency":"" | "#,
        r#"~ "executor_config":{"env":"B=2,A=1","timeout":"60s"}"#
    );
    World::new().talk(&[
        (&put("a", body), &format!("201 | {sent}")),
        ("POST /v1/jobs/a/toggle", &format!("200 | {sent}")),
        ("GET /v1/jobs", &format!("200 | {sent}")),
    ]);
}

#[test]
fn names_in_every_language_are_found_by_their_path() {
    // With schema 15, each new job needs that one.
    let mut world = World::of_schema(14);
    world.talk(&[
        (&put("données", ""), "201 | Location: /v1/jobs/donn%C3%A9es"),
        ("GET /v1/jobs/donn%C3%A9es", "200 | ~ \"name\":\"données\""),
        (&put("donne\u{301}es", ""), "400 | ~ '\\\\u{301}' at column 6"),
        (&put("b", r#""parent_job":"données""#), "201"),
        ("DELETE /v1/jobs/donn%C3%A9es", "409 | ~ \\\"b\\\""),
    ]);
    let change = |name: &str, more: &str| {
        let request = request(&put(name, more));
        let ApiAction::Change(change) = handle(world.view(), &request, &world.peer) else {
            panic!("the job is valid")
        };
        change.record.schema()
    };
    assert_eq!((change("é", ""), change("c", r#""parent_job":"données""#)), (11, 11));
    assert_eq!(change("c", r#""shell":"bash""#), 14);
}

#[test]
fn only_who_may_change_a_job_sees_its_secrets() {
    let mut world = upgraded();
    world.body(&put("a", r#""env":{"KEY":"hunter2"}"#), 201);
    world.body(&put("b", r#""executor_config":{"env":"KEY=hunter2,A=1"}"#), 201);
    let masked = "200 | ~ ******** | ! hunter2";
    let sees_all = "200 | ~ hunter2 | ! ********";
    for (role, shown) in [
        (Role::Read, masked),
        (Role::Run, masked),
        (Role::Write, sees_all),
        (Role::Admin, sees_all),
    ] {
        world.peer = peer(Some(role));
        for path in ["/v1/jobs", "/v1/jobs?pretty", "/v1/jobs/a", "/v1/jobs/b"] {
            world.talk(&[(&format!("GET {path}"), shown)]);
        }
        if role != Role::Read {
            let run = "POST /v1/jobs/b/run\nIdempotency-Key: ";
            let request = format!("{run}{}", role.name());
            world.talk(&[(&request, shown), (&request, shown)]);
        }
        if role != Role::Admin {
            world.talk(&[("GET /v1/backup", "403")]);
        }
    }
    for name in ["a", "b"] {
        world.peer = peer(Some(Role::Read));
        let seen = world.body(&format!("GET /v1/jobs/{name}"), 200);
        world.peer = peer(Some(Role::Write));
        let before = world.body(&format!("GET /v1/jobs/{name}"), 200);
        let after = world.body(&format!("POST /v1/jobs\n\n{seen}"), 201);
        for key in ["env", "executor_config"] {
            assert_eq!(after[key], before[key], "{name}");
        }
    }
}

/// Each response about the job has the warnings that are still true of it.
#[test]
fn every_answer_about_a_job_has_its_lasting_warnings() {
    let shell = "~ \"warnings\":[\"command: in dash";
    let tags = "~ no registered node that runs jobs has \\\"dc=north\\\"\"]";
    let mut world = World::new();
    world.talk(&[
        (
            "POST /v1/jobs\n\n{\"name\":\"a\",\"schedule\":\"@daily\",\"command\":\"a &> b\",\
             \"shell\":true,\"labels\":1,\"tags\":{\"dc\":\"north\"}}",
            &format!("201 | {shell} | {tags} | ~ you mean metadata?").replace("\"] |", "\" |"),
        ),
        ("GET /v1/jobs", &format!("200 | {shell} | {tags} | ! labels")),
        ("GET /v1/jobs/a", &format!("200 | {shell} | {tags} | ! labels")),
        ("PATCH /v1/jobs/a\n\n{\"owner\":\"x\"}", &format!("201 | {shell} | {tags}")),
        ("POST /v1/jobs/a/toggle", &format!("200 | {shell} | {tags}")),
        ("POST /v1/jobs/a/enable", &format!("200 | {shell} | {tags}")),
    ]);
    world.apply(Record::Node(Member {
        tags: vec![("dc".into(), "north".into())],
        ..member(2, "n2")
    }));
    world.talk(&[
        ("GET /v1/jobs/a", &format!("200 | {shell} | ! dc=north")),
        ("POST /v1/jobs/a/run", &format!("200 | {shell}")),
        ("PATCH /v1/jobs/a\n\n{\"shell\":\"bash\"}", "201 | ! warnings"),
        ("GET /v1/jobs/a", "200 | ! warnings"),
    ]);
}

#[test]
fn a_client_can_send_back_a_job_that_it_received() {
    let mut world = World::new();
    let all = r#""owner":"o","owner_email":"e@x","shell":true,"timezone":"UTC","disabled":true,
        "tags":{"role":"web"},"metadata":{"m":"1"},"retries":0,"concurrency":"forbid",
        "executor":"shell","executor_config":{"env":"A=1,B=2","cwd":"/tmp","timeout":"5s"},
        "keep":7,"note":"n","starts_at":"2030-01-01T00:00:00Z""#;
    world.body(&put("a", all), 201);
    world.body("POST /v1/jobs/a/run", 200);
    world.end(4, 1, FinalState::Succeeded, b"out");
    let first = world.body("GET /v1/jobs/a", 200);
    for method in ["POST /v1/jobs", "PUT /v1/jobs/a", "PATCH /v1/jobs/a", "PATCH /v1/jobs"] {
        world.now.wall = Wall(world.now.wall.0 + 5_000);
        let text = format!("{method}\n\n{first}");
        assert_eq!(header(&world.ask(&text), "X-Ignored-Keys"), None, "{method}");
        assert_eq!(world.body("GET /v1/jobs/a", 200), first, "{method}");
    }
}

/// Automation sees in this way what it has changed.
#[test]
fn a_request_that_leaves_the_job_as_it_is_makes_no_new_version() {
    let mut world = World::new();
    let same = put("a", r#""owner":"x""#);
    world.talk(&[(&same, "201 | -X-Unchanged | ~ \"version\":3")]);
    world.now.wall = Wall(NOON.0 + 5_000);
    let unchanged = "201 | X-Unchanged: true | Location: /v1/jobs/a | ~ \"version\":3,";
    world.talk(&[
        (&same, unchanged),
        (&same.replace("POST /v1/jobs", "PUT /v1/jobs/a"), unchanged),
        (&put("a", r#""owner":"x","color":1"#), &format!("{unchanged} | X-Ignored-Keys: color")),
        ("PATCH /v1/jobs/a\n\n{}", unchanged),
        ("PATCH /v1/jobs\n\n{\"name\":\"a\",\"retries\":\"0\"}", unchanged),
        ("PATCH /v1/jobs/a\nIf-Match: 2\n\n{}", "412"),
        ("PATCH /v1/jobs/a\nIf-Match: 3\n\n{}", unchanged),
        ("POST /v1/jobs/a/enable", "200 | X-Unchanged: true | -Location | ~ \"version\":3,"),
    ]);
    assert_eq!(world.state.applied().0, 3, "nothing was recorded");
    let run = same.replace("/v1/jobs", "/v1/jobs?runoncreate");
    world.talk(&[
        (&run, &format!("{unchanged} | X-Execution-Group: 4")),
        ("PATCH /v1/jobs/a\n\n{\"concurrency\":\"forbid\"}", "201 | -X-Unchanged"),
        (
            "PATCH /v1/jobs/a?runoncreate\n\n{}",
            "201 | X-Unchanged: true | -X-Execution-Group | ~ \"runoncreate: the run 4-n1-1",
        ),
        ("POST /v1/jobs/a/enable\n\n{\"note\":\"why\"}", "200 | -X-Unchanged | ~ why"),
        ("POST /v1/jobs/a/toggle", "200 | -X-Unchanged | ~ \"disabled\":true"),
    ]);
    // The response to a request with a key is kept, which needs a record.
    let keyed = "PATCH /v1/jobs/a\nIdempotency-Key: k\n\n{}";
    world.talk(&[
        (keyed, "201 | -X-Unchanged | ~ \"version\":8,"),
        (keyed, "201 | Idempotent-Replayed: true | ~ \"version\":8,"),
    ]);
}

#[test]
fn counts_in_a_request_are_ignored() {
    let mut world = World::new();
    let body = world.body(
        &put(
            "a",
            r#""success_count":9,"error_count":"8","last_success":"2020-01-01T00:00:00Z",
            "next":"x","status":"failed","id":"zzz","version":3,"dependent_jobs":["q"]"#,
        ),
        201,
    );
    assert_eq!((&body["success_count"], &body["id"]), (&0.into(), &"a".into()));
    assert_eq!((&body["last_success"], &body["status"]), (&Value::Null, &"".into()));
}

#[test]
fn enabling_and_disabling_return_the_job() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    world.talk(&[
        ("POST /v1/jobs/a/toggle", "200 | ~ \"disabled\":true | -Location"),
        ("POST /v1/jobs/a/toggle", "200 | ~ \"disabled\":false"),
        ("POST /v1/jobs/a/disable\n\n{\"note\":\"for the move\"}", "200 | ~ for the move"),
        ("POST /v1/jobs/a/disable", "200 | ~ \"disabled\":true | ~ for the move"),
        ("POST /v1/jobs/a/enable\n\n{\"note\":\"\",\"color\":1}", "200 | ~ \"note\":\"\""),
        ("POST /v1/jobs/a/enable\n\n{\"note\":null}", "200 | ~ \"disabled\":false"),
        ("POST /v1/jobs/a/enable\n\n{\"note\":1}", "400 | ~ note: must be a string"),
        ("POST /v1/jobs/a/enable\n\nx", "400 | ~ malformed"),
    ]);
    let long = format!("POST /v1/jobs/a/enable\n\n{{\"note\":\"{}\"}}", "x".repeat(4_097));
    world.talk(&[(&long, "400"), (&long.replacen("xx", "x", 1), "200")]);
}

#[test]
fn a_manual_run_works_without_a_schedule_and_for_disabled_jobs() {
    let mut world = World::new();
    world.body(&put("a", r#""disabled":true,"starts_at":"2031-01-01T00:00:00Z""#), 201);
    world.talk(&[
        ("POST /v1/jobs/a", "200 | X-Execution-Group: 4 | ~ \"name\":\"a\""),
        ("POST /v1/jobs/a/run?pretty", "200 | X-Execution-Group: 5 | ~     \"name\": \"a\""),
        (&put("f", r#""concurrency":"forbid""#), "201"),
        ("POST /v1/jobs/f/run", "200 | X-Execution-Group: 7"),
        ("POST /v1/jobs/f/run", "409 | ~ the run 7-n1-1 is open | ~ \"code\":\"overlap\""),
        (&put("g", r#""tags":{"role":"db"}"#), "201"),
        ("POST /v1/jobs/g/run", "409 | ~ \"code\":\"no_node\""),
    ]);
    world.end(7, 1, FinalState::Failed, b"");
    world.talk(&[("POST /v1/jobs/f/run", "200")]);
}

#[test]
fn run_on_create_runs_once_and_stores_the_job_even_if_it_cannot_run() {
    let mut world = World::new();
    let text = put("a", "").replace("/v1/jobs", "/v1/jobs?runoncreate");
    world.talk(&[
        (&text, "201 | Location: /v1/jobs/a | X-Execution-Group: 4"),
        ("GET /v1/busy", "200 | X-Total-Count: 1 | ~ \"id\":\"4-n1-1\""),
        (&text.replace("?runoncreate", ""), "201 | -X-Execution-Group"),
    ]);
}

#[test]
fn a_change_can_require_a_version_of_the_job() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    let got = world.ask("GET /v1/jobs/a");
    let tag = header(&got, "ETag").unwrap().to_owned();
    assert!(tag.starts_with("\"3-") && tag.ends_with('"'), "{tag}");
    let put_if = |field: &str| format!("PATCH /v1/jobs/a\n{field}\n\n{{}}");
    for field in ["2", "\"2\"", "\"30\"", "\"2-3\"", "\"x\"", "", "1, 2", "W/\"4\""] {
        let text = put_if(&format!("If-Match: {field}"));
        world.talk(&[(&text, "412 | ~ the job is at version 3 | ~ version_mismatch")]);
        for change in ["DELETE /v1/jobs/a", "POST /v1/jobs/a/toggle", "POST /v1/jobs/a/run"] {
            world.talk(&[(&format!("{change}\nIf-Match: {field}"), "412")]);
        }
    }
    for (version, form) in (3..).zip([
        &|v: u64| v.to_string(),
        &|v| format!("\"{v}\""),
        &|v| format!("\"{v}-0123456789abcdef\""),
        &|v| format!("W/\"{v}-0123456789abcdef\""),
        &|v| format!("\"1\", \"{v}\""),
        &|v| format!("\"1\"\nIf-Match: {v}"),
        &|_| "*".to_owned(),
    ] as [&dyn Fn(u64) -> String; 7])
    {
        let text = put_if(&format!("If-Match: {}", form(version)));
        world.talk(&[(&text.replace("{}", &format!("{{\"keep\":{version}}}")), "201")]);
    }
    world.talk(&[
        ("GET /v1/jobs/a", "200 | ~ \"version\":10"),
        (&put_if("If-None-Match: *"), "412"),
        ("PUT /v1/jobs/b\nIf-None-Match: *\n\n{\"schedule\":\"@daily\",\"command\":\"x\"}", "201"),
        ("PUT /v1/jobs/c\nIf-Match: *\n\n{\"schedule\":\"@daily\",\"command\":\"x\"}", "412"),
        (
            "PUT /v1/jobs/c\nIf-Match: 3\n\n{\"schedule\":\"@daily\",\"command\":\"x\"}",
            "412 | ~ no such job",
        ),
    ]);
}

#[test]
fn the_entity_tag_changes_with_every_change_of_the_body() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    let tag = |world: &mut World, query: &str| {
        let response = world.ask(&format!("GET /v1/jobs/a{query}"));
        header(&response, "ETag").unwrap().to_owned()
    };
    let first = tag(&mut world, "");
    assert_eq!(tag(&mut world, ""), first, "nothing has changed");
    assert_ne!(tag(&mut world, "?pretty"), first, "other bytes have another tag");
    for seen in [first.clone(), format!("W/{first}"), format!("\"x\", {first}"), "*".into()] {
        for method in ["GET", "HEAD"] {
            let response = world.ask(&format!("{method} /v1/jobs/a\nIf-None-Match: {seen}"));
            assert_eq!(
                (response.status, header(&response, "ETag")),
                (304, Some(&*first)),
                "{seen}"
            );
            assert_eq!(response.body, Body::Empty);
        }
    }
    for other in ["3", "\"3\"", "\"x\"", ""] {
        world.talk(&[(&format!("GET /v1/jobs/a\nIf-None-Match: {other}"), "200")]);
    }
    // A change of another job does not change the tag, but a new run count does.
    world.body(&put("b", ""), 201);
    assert_eq!(tag(&mut world, ""), first);
    world.body("POST /v1/jobs/a/run", 200);
    world.end(5, 1, FinalState::Succeeded, b"");
    let second = tag(&mut world, "");
    assert_ne!(second, first);
    world.talk(&[
        (&format!("GET /v1/jobs/a\nIf-None-Match: {first}"), "200 | ~ \"success_count\":1"),
        // The definition has not changed, so a change with the old tag is still allowed.
        (&format!("PATCH /v1/jobs/a\nIf-Match: {first}\n\n{{\"keep\":9}}"), "201"),
        (&format!("PATCH /v1/jobs/a\nIf-Match: {second}\n\n{{}}"), "412"),
    ]);
}

#[test]
fn undecided_due_times_are_only_dropped_if_the_due_times_change() {
    let mut world = World::new();
    let job = |world: &World| {
        let job = world.state.job_named("a").unwrap();
        (job.decided_until, job.anchor)
    };
    let start = NOON.second();
    let text = "PUT /v1/jobs/a\n\n{\"schedule\":\"@every 1h\",\"command\":\"x\"}";
    world.body(text, 201);
    assert_eq!(job(&world), (start, start));
    let later = start.plus(600);
    world.now.wall = later.wall();
    let rows = [
        ("PUT /v1/jobs/a\n\n{\"schedule\":\"@every 1h\",\"command\":\"y\"}", start, start),
        ("PATCH /v1/jobs/a\n\n{\"owner\":\"x\"}", start, start),
        ("POST /v1/jobs/a/disable", start, start),
        ("POST /v1/jobs/a/enable", later, start),
        ("PATCH /v1/jobs/a\n\n{\"schedule\":\"@every 60m\"}", later, start),
        ("PATCH /v1/jobs/a\n\n{\"schedule\":\"@every 2h\"}", later, later),
    ];
    for (text, mark, anchor) in rows {
        world.talk(&[(text, if text.contains("POST") { "200" } else { "201" })]);
        assert_eq!(job(&world), (mark, anchor), "{text}");
    }
    let ahead = json!({ "starts_at": "2026-06-02T00:00:00Z" });
    world.body(&format!("PATCH /v1/jobs/a\n\n{ahead}"), 201);
    assert_eq!(job(&world).0, Second(start.0 + 12 * 3_600 - 1), "a due time at the start must run");
}

/// The first example in Dkron's guide has `"tags": {"server": "true:1"}`.
#[test]
fn nodes_have_the_tags_of_a_dkron_node_unless_they_set_others() {
    let mut world = World::new();
    world.apply(Record::Node(Member { server: false, tags: Vec::new(), ..member(2, "worker") }));
    for (tags, runs) in [
        (r#""server":"true:1""#, true),
        (r#""dkron_server":"true""#, true),
        (r#""node":"n1""#, true),
        (r#""node":"n9""#, false),
        (r#""dc":"dc1","region":"global""#, true),
        (r#""role":"dkron""#, true),
        (r#""role":"web""#, true),
        (r#""role":"dkron","server":"true""#, false),
    ] {
        let put = put("a", &format!(r#""run_on":"all","tags":{{{tags}}}"#));
        let run = "POST /v1/jobs/a/run";
        let (stored, started) = if runs {
            ("201 | ! warnings", "200")
        } else {
            ("201 | ~ no registered node that runs jobs has", "409")
        };
        world.talk(&[(&put, stored), (run, started), ("DELETE /v1/jobs/a", "200")]);
    }
    let own = json!({"dc": "dc1", "dkron_server": "true", "region": "global", "role": "web",
        "server": "true"});
    assert_eq!(world.body("GET /v1", 200)["tags"], own);
    assert_eq!(world.body("GET /v1/leader", 200)["Tags"], own);
    let members = world.body("GET /v1/members", 200);
    let worker = json!({"dc": "dc1", "region": "global", "role": "dkron"});
    assert_eq!([&members[0]["Tags"], &members[1]["Tags"]], [&own, &worker]);
}

/// A zone that was removed from the system made each change of its jobs invalid.
#[test]
fn a_time_zone_is_checked_only_when_it_changes() {
    let mut world = World::new();
    world.zones.insert("Europe/Paris".into(), Zone::utc());
    let paris = r#""timezone":"Europe/Paris""#;
    world.talk(&[(&put("a", paris), "201 | ! warnings")]);
    let backup = body_text(&world.ask("GET /v1/backup"));
    world.zones.remove("Europe/Paris");
    let warned = "~ has no \\\"Europe/Paris\\\", so that the job is never due\"]";
    let unknown = "400 | ~ timezone: is not a known time zone";
    world.talk(&[
        ("GET /v1/jobs", &format!("200 | {warned}")),
        ("PATCH /v1/jobs/a\n\n{\"owner\":\"x\"}", &format!("201 | {warned}")),
        (&put("a", paris), &format!("201 | {warned}")),
        (&put("b", paris), unknown),
    ]);
    world.talk(&[
        (&format!("POST /v1/restore?replace\n\n{backup}"), &format!("200 | {warned}")),
        ("PATCH /v1/jobs/a\n\n{\"timezone\":\"UTC\"}", "201 | ! warnings"),
        (&format!("PATCH /v1/jobs/a\n\n{{{paris}}}"), unknown),
    ]);
}

#[test]
fn a_patch_of_an_unknown_job_creates_a_whole_one_or_finds_none() {
    let unknown = r#"404 | ~ there is no job named \"a\""#;
    for (keys, wanted) in [
        (r#""schedule":"@daily""#, unknown),
        (r#""command":"x""#, unknown),
        (r#""schedule":"@daily","executor_config":{"body":"x"}"#, unknown),
        (r#""schedule":"@daily","command":"x""#, "201"),
        (r#""schedule":"@daily","executor_config":{"command":"x"}"#, "201"),
        (r#""schedule":"@dayly","command":"x""#, "400 | ~ schedule"),
    ] {
        for path in ["/v1/jobs", "/v1/jobs/a"] {
            World::new().talk(&[(&format!("PATCH {path}\n\n{{\"name\":\"a\",{keys}}}"), wanted)]);
        }
    }
}

//! Tests of filters, sorting and paging in the list of jobs.

use super::*;

fn world() -> World {
    let mut world = World::new();
    for (name, more) in [
        ("c", r#""displayname":"Backup","metadata":{"team":"ops","x":"1"},"tags":{"role":"web"}"#),
        ("a", r#""displayname":"zeta","metadata":{"team":"dev"},"disabled":true"#),
        ("b-backup", r#""displayname":"Alpha","metadata":{"team":"ops"}"#),
        ("d", ""),
    ] {
        world.body(&put(name, more), 201);
    }
    for (name, end) in [("c", FinalState::Succeeded), ("d", FinalState::Failed)] {
        world.body(&format!("POST /v1/jobs/{name}"), 200);
        let group = world.state.applied().0;
        world.now.wall = Wall(world.now.wall.0 + 1_000);
        world.end(group, 1, end, b"");
    }
    world.body("PATCH /v1/jobs/b-backup\n\n{\"schedule\":\"@hourly\"}", 201);
    world
}

#[test]
fn jobs_are_filtered_sorted_and_paged() {
    let mut world = world();
    for (query, wanted, total) in [
        ("", "a b-backup c d", 4),
        ("?_unknown=1", "a b-backup c d", 4),
        ("?q=backup", "b-backup c", 2),
        ("?q=BACKUP", "b-backup c", 2),
        ("?q=b-b", "b-backup", 1),
        ("?q=ackup", "b-backup c", 2),
        ("?q=", "a b-backup c d", 4),
        ("?q=%22", "", 0),
        ("?id=c", "c", 1),
        ("?id=d&id=a&id=none&id=d", "a d", 2),
        ("?id=b", "", 0),
        ("?id=C", "", 0),
        ("?id=", "a b-backup c d", 4),
        ("?id=&id=c", "c", 1),
        ("?id=a&id=c&disabled=false", "c", 1),
        ("?id=a&id=c&id=d&_sort=id&_order=DESC&_start=0&_end=2", "d c", 3),
        ("?metadata[team]=ops", "b-backup c", 2),
        ("?metadata%5Bteam%5D=ops", "b-backup c", 2),
        ("?metadata[team]=ops&metadata[x]=1", "c", 1),
        ("?metadata[team]=op", "", 0),
        ("?metadata[none]=", "", 0),
        ("?tags[role]=web", "c", 1),
        ("?tags[role]=web&metadata[team]=dev", "", 0),
        ("?disabled=true", "a", 1),
        ("?disabled=false", "b-backup c d", 3),
        ("?disabled=", "a b-backup c d", 4),
        ("?status=success", "c", 1),
        ("?status=failed", "d", 1),
        ("?status=failing", "d", 1),
        ("?status=untriggered", "a b-backup", 2),
        ("?status=partially_failed", "", 0),
        ("?status=untriggered&disabled=true&q=a", "a", 1),
        ("?_start=1", "b-backup c d", 4),
        ("?_end=2", "a b-backup", 4),
        ("?_start=1&_end=3", "b-backup c", 4),
        ("?_start=1&_end=1", "", 4),
        ("?_start=9", "", 4),
        ("?_start=3&_end=99999999999999999999999", "d", 4),
        ("?_sort=id&_order=ASC&_start=0&_end=10", "a b-backup c d", 4),
        ("?_sort=name&_order=DESC", "d c b-backup a", 4),
        ("?_sort=Name&_order=desc", "d c b-backup a", 4),
        ("?_order=desc", "d c b-backup a", 4),
        ("?_sort=displayname&_order=ASC", "d b-backup c a", 4),
        ("?_sort=schedule", "b-backup a c d", 4),
        ("?_sort=success_count&_order=DESC&_end=1", "c", 4),
        ("?_sort=error_count&_order=DESC&_end=1", "d", 4),
        ("?_sort=last_success&_order=DESC&_end=1", "c", 4),
        ("?_sort=last_error&_order=DESC&_end=1", "d", 4),
        ("?_sort=next&_order=DESC&_end=1", "b-backup", 4),
        ("?_sort=&_order=", "a b-backup c d", 4),
        ("?metadata[team]=ops&_start=1", "c", 2),
    ] {
        let response = world.ask(&format!("GET /v1/jobs{query}"));
        let total: String = total.to_string();
        assert_eq!(header(&response, "X-Total-Count"), Some(&*total), "{query}");
        let list: serde_json::Value = serde_json::from_str(&body_text(&response)).unwrap();
        let names = list.as_array().unwrap().iter().map(|job| job["name"].as_str().unwrap());
        assert_eq!(names.collect::<Vec<_>>().join(" "), wanted, "{query}");
    }
}

/// The jobs and runs of a list have only the keys that the client requests.
#[test]
fn a_list_shows_only_the_wanted_fields() {
    let mut world = world();
    for (target, wanted) in [
        ("jobs?_end=1&fields=name", r#"= [{"name":"a"}]"#),
        (
            "jobs?_end=1&fields=disabled,name,next",
            r#"= [{"name":"a","disabled":true,"next":null}]"#,
        ),
        (
            "jobs?metadata[x]=1&fields=recent,%20metadata",
            r#"~ [{"metadata":{"team":"ops","x":"1"},"re"#,
        ),
        ("jobs?_end=1&fields=warnings", "= [{}]"),
        ("jobs?q=b-b&fields=schedule_text", r#"= [{"schedule_text":"every hour"}]"#),
        ("jobs?q=b-b&fields=open_runs,name", r#"= [{"name":"b-backup","open_runs":0}]"#),
        ("jobs", "! schedule_text"),
        ("jobs?_end=1&fields=", r#"~ "command":"true""#),
        ("jobs?_end=2&fields=name&pretty", "~ [\n    {\n        \"name\": \"a\"\n    },"),
        ("jobs?_end=0&fields=name", "= []"),
        ("jobs/c/executions?fields=state,job_name", r#"= [{"job_name":"c","state":"succeeded"}]"#),
        ("busy?fields=id", "= []"),
    ] {
        world.talk(&[(&format!("GET /v1/{target}"), &format!("200 | {wanted}"))]);
    }
    for (target, message) in [
        ("jobs?fields=nam", "fields: these objects have no key \\\"nam\\\"; did you mean name?"),
        ("jobs?fields=name,,next", "no key \\\"\\\""),
        ("jobs?fields=exit_code", "no key \\\"exit_code\\\""),
        ("jobs/c/executions?fields=exitcode", "did you mean exit_code?"),
    ] {
        world.talk(&[(&format!("GET /v1/{target}"), &format!("400 | ~ {message}"))]);
    }
}

#[test]
fn a_job_shows_its_last_outcomes() {
    use FinalState::{Failed, Killed, Lost, Missed, Skipped, Succeeded, TimedOut};
    for (ends, recent, failures) in [
        (&[][..], "", 0),
        (&[Succeeded], "s", 0),
        (&[Succeeded, Failed, TimedOut, Lost], "sftl", 3),
        (&[Failed, Succeeded, Killed, Skipped], "fsk", 1),
        (&[Failed, Failed, Succeeded], "ffs", 0),
        (&[Failed, Missed, Failed], "fmf", 2),
        (&[Failed; 12], "ffffffffff", 12),
    ] {
        let mut world = World::new();
        world.body(&put("a", ""), 201);
        for &end in ends {
            world.body("POST /v1/jobs/a", 200);
            world.end(world.state.applied().0, 1, end, b"");
        }
        // An open run has no outcome.
        world.body("POST /v1/jobs/a", 200);
        let job = world.body("GET /v1/jobs/a", 200);
        assert_eq!((&job["recent"], &job["failures_in_a_row"]), (&recent.into(), &failures.into()));
    }
}

#[test]
fn texts_are_sorted_without_regard_to_case() {
    let mut world = World::new();
    for (name, shown) in [("b", "Zeta"), ("C", "alpha"), ("a", "beta")] {
        world.body(&put(name, &format!("\"displayname\":\"{shown}\"")), 201);
    }
    for (query, wanted) in [
        ("", "C a b"),
        ("?_sort=name", "a b C"),
        ("?_sort=id&_order=DESC", "C b a"),
        ("?_sort=displayname", "C a b"),
        ("?_sort=displayname&_order=DESC", "b a C"),
    ] {
        let list = world.body(&format!("GET /v1/jobs{query}"), 200);
        let names = list.as_array().unwrap().iter().map(|job| job["name"].as_str().unwrap());
        assert_eq!(names.collect::<Vec<_>>().join(" "), wanted, "{query}");
    }
}

#[test]
fn jobs_with_an_open_run_are_found() {
    let mut world = world();
    world.talk(&[
        ("GET /v1/jobs?status=running", "200 | X-Total-Count: 0"),
        ("POST /v1/jobs/b-backup", "200"),
        ("GET /v1/jobs?status=running", "200 | X-Total-Count: 1 | ~ b-backup"),
    ]);
}

/// A correction of the clock must not make earlier due times visible.
#[test]
fn no_due_time_before_starts_at_is_shown() {
    let mut world = World::new();
    let body = r#"{"name":"a","schedule":"@daily","command":"true",
                   "starts_at":"2030-01-01T12:00:00Z"}"#;
    world.body(&format!("POST /v1/jobs\n\n{body}"), 201);
    for corrected in [false, true] {
        if corrected {
            world.apply(Record::ClockCorrected { to: world.now.wall.second().plus(-7_200) });
        }
        world.talk(&[("GET /v1/jobs/a/next?count=1", "200 | ~ 2030-01-02T00:00:00+00:00")]);
    }
}

#[test]
fn invalid_list_queries_are_refused() {
    let mut world = world();
    for (query, message) in [
        ("_start=x", "_start must be an integer"),
        ("_start=-1", "_start must be an integer"),
        ("_start=1.5", "_start must be an integer"),
        ("_end=0x10", "_end must be an integer"),
        ("_start=3&_end=2", "_end must not be less than _start"),
        ("_order=sideways", "_order must be ASC or DESC"),
        ("_sort=color", "_sort must be id, name, displayname"),
        ("status=bad", "status must be untriggered, running, success"),
        ("disabled=1", "disabled must be true or false"),
    ] {
        let wanted = format!("400 | ~ {message} | ~ \"code\":\"bad_query\"");
        world.talk(&[(&format!("GET /v1/jobs?{query}"), &wanted)]);
    }
}

//! Tests that a job with `@after` is due once, however it is stored.

use super::why::{pass, world};

#[test]
fn no_change_within_the_grace_period_makes_a_job_due_again() {
    let job = |schedule: &str, more: &str| {
        format!(r#"{{"name":"a","command":"x","schedule":"@after 2026-06-01T{schedule}"{more}}}"#)
    };
    let first = job("11:00:00Z <PT2H", "");
    for (before, after, is_due) in [
        (None, first.clone(), true),
        (None, job("11:00:00Z <PT1M", ""), false),
        (Some(&first), job("11:00:00Z <PT3H", ""), false),
        (Some(&first), job("11:00:00Z <PT2H", r#","timezone":"Etc/UTC""#), false),
        (Some(&first), job("11:00:00Z <PT2H", r#","expires_at":"2027-01-01T00:00:00Z""#), false),
        (Some(&first), job("11:01:00Z <PT2H", ""), true),
        (Some(&job("11:00:00Z <PT1M", "")), first.clone(), true),
    ] {
        for request in
            [format!("POST /v1/jobs\n\n{after}"), format!("POST /v1/restore\n\n[{after}]")]
        {
            check(before.map(String::as_str), &request, is_due);
        }
    }
    let exported = job("11:00:00Z <PT2H", r#","success_count":1"#);
    check(None, &format!("POST /v1/restore\n\n[{exported}]"), false);
}

#[track_caller]
fn check(before: Option<&str>, request: &str, is_due: bool) {
    let mut world = world();
    world.zones.insert("Etc/UTC".into(), super::Zone::utc());
    if let Some(job) = before {
        world.body(&format!("POST /v1/jobs\n\n{job}"), 201);
    }
    pass(&mut world, 5);
    world.body(request, if request.contains("restore") { 200 } else { 201 });
    let times = world.body("GET /v1/jobs/a/next", 200).to_string();
    assert_eq!(times.contains(":05:01"), is_due, "{request}: {times}");
}

#[test]
fn a_schedule_that_may_not_do_what_is_meant_gets_a_warning() {
    for (schedule, wanted) in [
        ("@at 2026-06-01T12:00:00.5Z", "null"),
        ("@at 2026-06-01T11:58:59Z", "null"),
        ("@at 2026-06-01T10:59:59Z", "use @after"),
        ("* */10 * * * *", "fires 60 times in each minute"),
        ("* * * * * *", "null"),
        ("0 * */12 * * *", "fires 60 times in each hour"),
        ("0 * 3 * * *", "fires 60 times in each hour"),
        ("0 * 9-17 * * *", "null"),
    ] {
        let request = super::why::define("a", &format!(r#""schedule":"{schedule}""#));
        let warnings = world().body(&request, 201)["warnings"].to_string();
        assert!(warnings.contains(wanted), "{schedule}: {warnings}");
    }
}

#[test]
fn a_posted_time_that_is_over_a_day_old_is_refused() {
    let old = r#""schedule":"@at 2026-05-31T11:59:59Z""#;
    let disabled = format!(r#"{old},"disabled":true"#);
    let refused = "400 | ~ @manually";
    for (before, keys, wanted) in [
        (None, old, refused),
        (None, r#""schedule":"@at 2026-05-31T12:00:00Z""#, "201 | ~ reported as missed"),
        (None, r#""schedule":"@after 2026-05-31T10:00:00Z <PT1H""#, refused),
        (None, r#""schedule":"@after 2026-05-31T10:00:00Z <P2D""#, "201"),
        (None, &format!(r#"{old},"starts_at":"2026-06-01T00:00:00Z""#), refused),
        (None, &disabled, "201"),
        (Some(&*disabled), &format!(r#"{old},"owner":"ann""#), "201 | ! reported"),
        (Some(r#""schedule":"@at 2026-06-02T00:00:00Z""#), old, refused),
    ] {
        let mut world = world();
        if let Some(before) = before {
            world.body(&super::why::define("a", before), 201);
        }
        world.talk(&[(&super::why::define("a", keys), wanted)]);
    }
}

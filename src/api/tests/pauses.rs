//! What the API says about the due times in a pause.

use super::why::{at, define, hourly, pass, world};
use super::*;

const ONE_OFF: &str = r#""schedule":"@at 2026-06-01T13:00:00Z""#;

/// The jobs `a` and `once` were due at 13:00, in a pause that `request` has begun at noon.
fn paused(request: &str) -> World {
    let mut world = world();
    world.body(&hourly(""), 201);
    world.body(&define("once", ONE_OFF), 201);
    world.body(&define("night", r#""schedule":"@daily""#), 201);
    world.body(request, 200);
    pass(&mut world, 90);
    world
}

#[test]
fn each_view_says_whether_the_pause_defers_or_drops() {
    let follows = "200 | ~ follow catchup when it ends";
    for (request, deferring, skipping) in [
        ("GET /v1/pause", "200 | ~ \"defers\":true", "200 | ! defers"),
        ("GET /v1/jobs/a/why", "200 | ~ It was due at 2026-06-01 13:00", "200 | ! was due"),
        ("GET /v1/jobs/a/why?at=13:00", follows, "200 | ~ is paused | ! catchup"),
        ("GET /v1/jobs/once/why", "200 | ~ waits for the end of the", "200 | ~ paused at its time"),
        ("GET /v1/jobs/once?fields=stage", "200 | ~ waiting", "200 | ~ cancelled"),
        ("GET /v1/jobs/once?fields=states", "200 | ~ waits for the end", "200 | ! waits"),
        ("GET /v1/upcoming?plan", "200 | ~ are caught up afterwards", "200 | ~ are not caught up"),
        ("POST /v1/unpause?dry-run", "200 | ~ \"deferred_jobs\":2", "200 | ! deferred"),
        ("POST /v1/unpause?skip", "200 | ! deferred", "200 | ! deferred"),
        ("POST /v1/pause", "200 | X-Unchanged: true", "200 | ~ will now follow catchup"),
        ("POST /v1/pause?skip", "200 | ~ will now be dropped", "200 | X-Unchanged: true"),
        ("POST /v1/pause?skip&extend", "200 | ~ will still follow catchup", "200 | ! will still"),
        (
            &define("late", r#""schedule":"@at 2026-06-01T13:29:50Z""#),
            "201 | ! never fires",
            "201 | ~ never fires",
        ),
    ] {
        paused("POST /v1/pause").talk(&[(request, deferring)]);
        paused("POST /v1/pause?skip").talk(&[(request, skipping)]);
    }
}

#[test]
fn a_change_names_the_deferred_due_time_that_it_drops() {
    let apply = |keys: &str| {
        format!("POST /v1/restore?apply\n\n[{{\"name\":\"a\",\"command\":\"new\",{keys}}}]")
    };
    for (request, drops) in [
        ("PATCH /v1/jobs/a\n\n{\"schedule\":\"30 * * * *\"}".to_owned(), true),
        ("PATCH /v1/jobs/a\n\n{\"command\":\"new\"}".into(), false),
        ("POST /v1/jobs/a/disable".into(), true),
        ("POST /v1/jobs/night/disable".into(), false),
        (apply(r#""schedule":"30 * * * *""#), true),
        (apply(r#""schedule":"0 * * * *","disabled":true"#), true),
        (apply(r#""schedule":"0 * * * *""#), false),
    ] {
        let mut world = paused("POST /v1/pause");
        let response = body_text(&world.ask(&request));
        let warning = "this drops the due time 2026-06-01T13:00:00Z, which the pause has deferred";
        assert_eq!(response.contains(warning), drops, "{request}: {response}");
        let deferred = world.body("POST /v1/unpause", 200)["deferred_jobs"].as_u64();
        assert_eq!(deferred, Some(if drops { 1 } else { 2 }), "{request}");
        let why = body_text(&world.ask("GET /v1/jobs/a/why?at=13:00"));
        assert_eq!(why.contains("It was dropped when"), drops, "{request}: {why}");
        assert!(!body_text(&paused("POST /v1/pause?skip").ask(&request)).contains("this drops"));
    }
}

#[test]
fn why_names_the_pause_and_the_key_that_have_left_a_due_time_out() {
    for reason in [SkipReason::Paused, SkipReason::WindowPassed] {
        let mut world = paused("POST /v1/pause\n\n{\"note\":\"we move\"}");
        pass(&mut world, 130);
        world.body("POST /v1/unpause", 200);
        world.skip("a", at(60).second(), reason);
        let wanted = "200 | ~ \"slug\":\"paused\" | ~ was paused from | ~ we move | ~ is latest";
        world.talk(&[("GET /v1/jobs/a/why?at=13:00", wanted)]);
    }
}

#[test]
fn a_pause_from_before_the_upgrade_does_not_defer() {
    let mut world = World::of_schema(13);
    world.body(&hourly(""), 201);
    world.apply(Record::Operation(store::Operation::Pause(String::new())));
    world.apply(Record::Node(member(1, "n1")));
    pass(&mut world, 90);
    world.talk(&[
        ("POST /v1/pause\n\n{\"for\":\"1h\"}", "200 | ! defers"),
        ("POST /v1/unpause", "200 | ! deferred"),
        ("GET /v1/jobs/a/why?at=13:00", "200 | ~ was paused"),
    ]);
}

//! Tests of idempotency keys: a repeated request makes its change only once.

use bellwether_base::codec::Encoder;
use bellwether_base::rng::{mix, stable_hash};
use bellwether_http::Method;

use super::*;

fn with_key(text: &str, key: &str) -> String {
    text.replacen('\n', &format!("\nIdempotency-Key: {key}\n"), 1)
}

#[test]
fn a_repeated_change_gets_the_first_response() {
    let mut world = World::new();
    let create = with_key(&put("a", ""), "k1");
    let run = "POST /v1/jobs/a/run\nIdempotency-Key: k2";
    let toggle = "POST /v1/jobs/a/toggle\nIdempotency-Key: k3";
    let delete = "DELETE /v1/jobs/a\nIdempotency-Key: k4";
    let again = "Idempotent-Replayed: true";
    world.talk(&[
        (&create, "201 | Location: /v1/jobs/a | -Idempotent-Replayed"),
        (&create, &format!("201 | Location: /v1/jobs/a | {again} | ~ \"version\":3")),
        (run, "200 | X-Execution-Group: 4 | -Idempotent-Replayed"),
        (run, &format!("200 | X-Execution-Group: 4 | {again}")),
        (&run.replace("/run", "/run/"), &format!("200 | {again}")),
        (toggle, "200 | ~ \"disabled\":true"),
        (toggle, &format!("200 | ~ \"disabled\":true | {again} | -Location")),
        (delete, "200 | ~ \"version\":5"),
        (delete, &format!("200 | {again} | = {{\"id\":\"a\",\"name\":\"a\"}}")),
        (&create, &format!("201 | {again} | = {{\"id\":\"a\",\"name\":\"a\"}}")),
        ("GET /v1/jobs", "200 | = []"),
    ]);
    assert_eq!(world.state.applied().0, 6);
    // A repeated request changes nothing, so it needs no leader.
    world.established = false;
    world.talk(&[
        (run, &format!("200 | {again}")),
        ("POST /v1/jobs/a/run\nIdempotency-Key: k9", "503"),
    ]);
}

#[test]
fn a_repeated_run_on_create_returns_the_same_run() {
    let mut world = World::new();
    let text = with_key(&put("a", ""), "k").replace("/v1/jobs", "/v1/jobs?runoncreate");
    let answer = "201 | Location: /v1/jobs/a | X-Execution-Group: 4";
    world.talk(&[(&text, answer), (&text, answer), ("GET /v1/busy", "200 | X-Total-Count: 1")]);
}

#[test]
fn a_key_belongs_to_one_request_for_an_hour() {
    let mut world = World::new();
    let first = with_key(&put("a", ""), "k");
    world.talk(&[
        (&first, "201"),
        (&with_key(&put("b", ""), "k"), "409 | ~ \"code\":\"idempotency_key_reused\""),
        (&first.replace("POST", "PATCH"), "409"),
        (&first.replace("/v1/jobs", "/v1/jobs?runoncreate"), "409"),
        ("POST /v1/jobs/a/run\nIdempotency-Key: k", "409"),
        ("GET /v1/jobs/a\nIdempotency-Key: k", "200"),
        (&with_key(&put("b", ""), "K"), "201"),
    ]);
    for (later, replayed) in [(3_599_999, true), (3_600_000, false)] {
        world.now.wall = Wall(NOON.0 + later);
        assert_eq!(header(&world.ask(&first), "Idempotent-Replayed").is_some(), replayed);
    }
}

#[test]
fn a_refused_request_can_be_repeated_with_the_same_key() {
    let mut world = World::new();
    let run = "POST /v1/jobs/a/run\nIdempotency-Key: k";
    world.talk(&[(run, "404"), (&put("a", ""), "201"), (run, "200 | -Idempotent-Replayed")]);
}

#[test]
fn a_key_is_1_to_64_visible_ascii_characters() {
    let longest = "k".repeat(64);
    for (key, status) in [
        ("k", 201),
        (&*longest, 201),
        ("\"8e03978e-40d5-43dd-bc93-6894a57f9324\"", 201),
        ("!~,;", 201),
        (&*format!("{longest}k"), 400),
        ("", 400),
        ("a b", 400),
        ("schl\u{fc}ssel", 400),
        ("a\nIdempotency-Key: b", 400),
    ] {
        let text = with_key(&put("a", ""), key);
        World::new().talk(&[(&text, &status.to_string())]);
    }
}

#[test]
fn a_repeated_request_needs_the_same_role() {
    let mut world = World::new();
    let text = with_key(&put("a", ""), "k");
    world.talk(&[(&text, "201")]);
    world.peer = peer(Some(Role::Read));
    world.talk(&[(&text, "403")]);
}

/// The requests of the routes that change something and take a key, which GET does not.
fn changing_requests() -> Vec<&'static str> {
    let mut all = Vec::new();
    for (text, ..) in routes::ROUTES {
        let route = table::find(&request(text)).ok().unwrap().route;
        if route.changes && route.method != Method::Get {
            all.push(*text);
        }
    }
    all
}

/// `text` with the key `k`, and with a body that all routes have in common.
fn bare(text: &str) -> Request {
    let line = text.split(['\n', '?']).next().unwrap();
    request(&format!("{line}\nIdempotency-Key: k"))
}

/// Stores the key `k` with `print`, for a change that starts no run.
fn store_key(world: &mut World, print: u64) {
    let job = world.state.job_named("a").unwrap().id;
    let key = RequestKey { text: "k".into(), print, status: 200 };
    world.apply(keyed(Record::HistoryCleared(job), Some(key)));
}

/// The hash with which the key of `request` would be stored.
fn print_of(world: &World, request: &Request) -> u64 {
    if let ApiAction::Restore(mut restore) = handle(world.view(), request, &world.peer) {
        restore.feed(&BodyPiece { bytes: request.body.clone(), is_last: true });
        return restore.key.unwrap().print;
    }
    let found = table::find(request).ok().unwrap();
    idempotency::key_of(&world.view(), request, found.path()).unwrap().unwrap().print
}

#[test]
fn the_key_of_a_request_is_refused_on_every_other_route() {
    let with_body = |text| Request { body: b"[]".to_vec(), ..bare(text) };
    let all = changing_requests();
    assert!(all.len() > 30, "{}", all.len());
    for first in &all {
        let mut world = routes::world();
        let print = print_of(&world, &with_body(first));
        store_key(&mut world, print);
        for second in &all {
            let response = world.answer(&with_body(second));
            let is_replayed = header(&response, "Idempotent-Replayed").is_some();
            let is_refused = body_text(&response).contains("idempotency_key_reused");
            let is_same = first == second;
            assert_eq!((is_replayed, is_refused), (is_same, !is_same), "{first}, then {second}");
        }
    }
}

#[test]
fn a_key_stands_for_the_method_the_path_the_query_and_the_body() {
    let first = "POST /v1/jobs/a/disable?_a\nIdempotency-Key: k\n\n{}";
    let mut world = routes::world();
    world.talk(&[(&put("b", ""), "201"), (first, "200")]);
    for (old, new) in [("disable", "enable"), ("/a/", "/b/"), ("?_a", "?extend"), ("{}", "{ }")] {
        world.talk(&[(&first.replace(old, new), "409 | ~ idempotency_key_reused")]);
    }
    world.talk(&[(first, "200 | Idempotent-Replayed: true | ~ \"disabled\":true")]);
}

/// The hash of a request without query and body in version 0.8.0.
fn released_print(method: &str, route: &str, object: &[&str]) -> u64 {
    let mut all = Encoder::new();
    all.str(method).list(object.iter(), |out, segment| {
        out.str(segment);
    });
    all.list([(); 0].iter(), |_, ()| {}).bytes(&[]);
    mix(stable_hash(&all.into_bytes()) ^ stable_hash(route.as_bytes()))
}

#[test]
fn the_keys_of_0_8_0_are_known() {
    for (text, object) in [
        ("POST /v1/jobs/a", &["a"][..]),
        ("POST /v1/jobs/a/run", &["a"]),
        ("POST /v1/jobs/a/toggle", &["a"]),
        ("DELETE /v1/jobs/a", &["a"]),
        ("DELETE /v1/jobs/a/executions", &["a", "executions"]),
        ("POST /v1/jobs/a/rollback", &["a", "rollback"]),
        ("POST /v1/jobs/a/executions/4-n1-1/rerun", &["a", "4-n1-1", "rerun"]),
    ] {
        let request = bare(text);
        let route = table::find(&request).ok().unwrap().path().pattern;
        let released = released_print(request.method.name(), route, object);
        let mut upgraded = routes::world();
        store_key(&mut upgraded, released);
        let before = upgraded.state.applied();
        assert_eq!(header(&upgraded.answer(&request), "Idempotent-Replayed"), Some("true"));
        assert_eq!(upgraded.state.applied(), before, "{text}");
    }
}

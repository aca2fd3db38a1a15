//! Tests of definitions that are invalid or probably not meant: what the response says, and that
//! whatever is accepted can be restored.

use serde_json::{Value, json};

use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::rng::Rng;
use bellwether_job::spec::KEYS_MAX;
use bellwether_job::{ALL_FIELDS, Spec};

use super::changes::upgraded;
use super::*;
use crate::backup::ERRORS_MAX;
use crate::router::route;
use crate::router::route::Route;

/// Sends a request whose body may be larger than a connection takes at once.
fn send(world: &mut World, line: &str, body: &Value) -> (u16, Value) {
    let mut request = request(line);
    request.body = body.to_string().into();
    let response = world.answer(&request);
    (response.status, serde_json::from_str(&body_text(&response)).unwrap())
}

/// A valid job with further `keys`.
fn job(name: &str, keys: &Value) -> Value {
    let mut job = json!({ "name": name, "schedule": "@daily", "command": "true" });
    job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    job
}

fn labels(count: usize) -> Value {
    (0..count).map(|number| (format!("k{number}"), Value::from("v"))).collect()
}

/// Keys with which a job has nearly the largest size.
fn large(bytes: usize) -> Value {
    json!({ "command": "x".repeat(32_000), "payload": "y".repeat(bytes - 32_000) })
}

/// Restores a backup of `world` in an empty cluster, which must then have the same jobs.
#[track_caller]
fn check_backup(world: &mut World, what: &str) -> World {
    let mut request = request("POST /v1/restore");
    request.body = body_text(&world.ask("GET /v1/backup")).into();
    let mut other = upgraded();
    let response = other.answer(&request);
    assert_eq!(response.status, 200, "{what}: {}", body_text(&response));
    let specs = |world: &World| -> Vec<Spec> {
        let read =
            |job: &Job| Spec::from_bytes(&job.spec).unwrap_or_else(|e| panic!("{what}: {e}"));
        world
            .state
            .jobs_by_name()
            .map(|job| Spec { sent: Default::default(), ..read(job) })
            .collect()
    };
    assert!(specs(&other) == specs(world), "{what}: other jobs are restored");
    other
}

#[test]
fn an_error_names_its_job_field_and_position() {
    for (keys, field, column) in [
        (json!({ "schedule": "0 25 * * *" }), "schedule", json!(3)),
        (json!({ "command": "echo 'a" }), "command", json!(6)),
        (json!({ "env": { "A: b": 1 } }), "env.********", Value::Null),
        (json!({ "env": { "A.b": 1 } }), "env.A.b", Value::Null),
        (json!({ "notify": [{ "mail": "a b" }] }), "notify[0].mail", Value::Null),
        (json!({ "limits": { "memory": "1x" } }), "limits.memory", Value::Null),
        (json!({ "executor": "http" }), "executor_config.url", Value::Null),
        (json!({ "parent_job": "none" }), "parent_job", Value::Null),
        (json!({ "starts_at": "soon" }), "starts_at", Value::Null),
    ] {
        let (_, posted) = send(&mut upgraded(), "POST /v1/jobs", &job("a", &keys));
        let jobs = json!([job("a", &keys), job("b", &json!({}))]);
        let (_, restored) = send(&mut upgraded(), "POST /v1/restore", &jobs);
        assert_eq!(restored["remedy"], "partial", "{restored}");
        for error in [&posted, &restored["errors"][0]] {
            let parts = ["code", "job", "field", "column"].map(|key| &error[key]);
            assert_eq!(json!(parts), json!(["invalid", "a", field, column]), "{error}");
            let detail = error["detail"].as_str().unwrap();
            assert!(error["error"].as_str().unwrap().ends_with(&format!("{field}: {detail}")));
        }
    }
    let jobs: Value = (0..=ERRORS_MAX).map(|n| json!({ "name": format!("j{n}") })).collect();
    let (_, error) = send(&mut upgraded(), "POST /v1/restore", &jobs);
    assert_eq!(error["errors"].as_array().map(Vec::len), Some(ERRORS_MAX));
    assert_eq!(error["errors"][0]["line"], 1);
}

#[test]
fn what_has_no_effect_gets_a_warning() {
    let mut world = upgraded();
    world.host.set_policy(Some(PolicyStatus::default()));
    let fails = "~ the job would fail on n1: run_as_user: the launcher of this node has no policy";
    let restore = |keys: &str| put("a", keys).replace("/v1/jobs", "/v1/restore");
    world.talk(&[
        (&put("a", r#""run_as_user":"ann""#), &format!("201 | {fails}")),
        (&restore(r#""run_as_user":"bob""#), &format!("200 | {fails}")),
        (
            &restore(r#""run_as_user":"ann""#).replace("restore", "restore?dry-run"),
            &format!("200 | {fails}"),
        ),
        (&put("a", r#""run_as_user":"ann","tags":{"role":"db"}"#), "201 | ! would fail"),
        (&put("a", r#""dependent_jobs":["b"]"#), "201 | ~ set its parent_job to \\\"a\\\""),
        (&put("b", r#""parent_job":"a""#), "201"),
        (&put("a", r#""dependent_jobs":["b"]"#), "201 | ! warnings"),
        (&put("a", r#""disabled_reason":"x""#), "201 | ~ because the job is enabled"),
        (
            "POST /v1/jobs\n\n{\"file\":\"[a]\\nschedule = @daily\\ncommand = x\\nenv.A = 'b'\"}",
            "400 | ~ line 4: env.A: the quotes would be part of the value",
        ),
    ]);
}

#[test]
fn the_reason_for_disabling_is_kept_apart_from_the_note() {
    let disable = "POST /v1/jobs/a/disable\n\n{\"reason\":\"db down\"}";
    let shown = |reason: &str| format!("~ \"note\":\"runbook\",\"disabled_reason\":\"{reason}\"");
    for enable in [
        "POST /v1/jobs/a/enable",
        "POST /v1/jobs/a/toggle",
        "PATCH /v1/jobs/a\n\n{\"disabled\":false}",
    ] {
        let mut world = upgraded();
        world.talk(&[
            (&put("a", r#""note":"runbook""#).replace("@manually", "@daily"), "201"),
            (disable, &format!("200 | {}", shown("db down"))),
            ("POST /v1/jobs/a/disable", &format!("200 | X-Unchanged: true | {}", shown("db down"))),
        ]);
        let text = world.body("GET /v1/jobs/a/why", 200)["text"].to_string();
        assert!(text.contains("db down") && !text.contains("runbook"), "{text}");
        assert!(world.ask(enable).status < 300);
        world.talk(&[("GET /v1/jobs/a", &format!("200 | {} | ! warnings", shown("")))]);
    }
}

#[test]
fn times_and_durations_have_the_syntax_of_queries() {
    let mut world = upgraded();
    world.zones.insert("Europe/Paris".into(), Zone::paris());
    for (key, value, wanted) in [
        ("starts_at", "2030-01-31 08:00:00 +0200", "2030-01-31T06:00:00Z"),
        ("starts_at", "2030-01-31 08:00", "2030-01-31T07:00:00Z"),
        ("starts_at", "2030-01-31", "2030-01-30T23:00:00Z"),
        ("expires_at", "tomorrow 3:00", "2026-06-02T01:00:00Z"),
        ("expires_at", "2d", "2026-06-03T12:00:00Z"),
        ("starts_at", "2030-01-31T08:00", "2030-01-31T08:00:00Z"),
    ] {
        let job = job("a", &json!({ "timezone": "Europe/Paris", key: value }));
        let (_, stored) = send(&mut world, "POST /v1/jobs", &job);
        assert_eq!(stored[key], wanted, "{value}");
        let warning = stored["warnings"][0].as_str().map(|warning| warning.contains("means UTC"));
        assert_eq!(warning, value.contains('T').then_some(true), "{value}");
    }
    world.talk(&[(&put("a", r#""expect":"8d12h""#), "201")]);
    let spec = Spec::from_bytes(&world.state.job_named("a").unwrap().spec).unwrap();
    assert_eq!(spec.expect, Some(Duration::from_hours(204)));
}

#[test]
fn a_restore_shows_what_it_has_changed() {
    let mut world = upgraded();
    let jobs = |keep: u64| json!([job("a", &json!({ "keep": keep }))]);
    send(&mut world, "POST /v1/restore", &jobs(1));
    let (_, results) = send(&mut world, "POST /v1/restore", &jobs(2));
    assert_eq!(results[0]["changes"], json!([{ "key": "keep", "old": 1, "new": 2 }]));
}

#[test]
fn a_job_that_a_released_version_stored_with_an_invalid_note_is_usable() {
    let base = Spec {
        name: "a".into(),
        schedule: "@daily".into(),
        timezone: "UTC".into(),
        command: "x".into(),
        ..Spec::default()
    };
    let command = "x".repeat(32_000);
    let payload = "y".repeat(32_000);
    for spec in [
        Spec { note: "a\0b".into(), ..base.clone() },
        Spec {
            note: "\0".repeat(4_096),
            command: command.clone(),
            payload: payload.clone(),
            ..base.clone()
        },
        Spec { note: "n".repeat(4_000), command, payload, ..base },
    ] {
        let mut world = upgraded();
        world.apply(Record::JobPut(store::JobPut {
            name: "a".into(),
            spec: spec.to_bytes(),
            timing: bellwether_scheduler::schedule::timing(&spec),
            facts: change::facts(&spec),
            mark: None,
            anchor: None,
        }));
        check_backup(&mut world, "an old note");
        let shown = world.body("GET /v1/jobs/a", 200);
        assert!(shown["next"].is_string());
        world.talk(&[("POST /v1/jobs/a/run", "200")]);
        let (status, stored) = send(&mut world, "PUT /v1/jobs/a", &shown);
        assert_eq!((status, &stored["note"]), (201, &spec.note.replace('\0', " ").into()));
        world.talk(&[("POST /v1/jobs/a/enable\n\n{\"note\":\"c\\u0000\"}", "400 | ~ has a NUL")]);
    }
}

/// A random value for the key `key`: its example, or one at or beyond some limit.
fn random_value(rng: &mut Rng, example: &str) -> Value {
    match rng.below(12) {
        0 => "a\0b".into(),
        1 => "\u{1}".repeat(4_096).into(),
        2 => "********".into(),
        3 => labels(KEYS_MAX),
        4 => json!({ "A": "********" }),
        5 => Value::Null,
        6 => ["a", "b", "c", "", "2d"][rng.below(5) as usize].into(),
        _ => serde_json::from_str(example).unwrap(),
    }
}

/// A random body for `route` about the job `name`.
fn random_body(rng: &mut Rng, route: &Route, name: &str) -> Value {
    let mut keys =
        if rng.chance(1, 4) { large(63_000 + rng.below(1_000) as usize) } else { json!({}) };
    if rng.chance(1, 4) {
        keys["env"] = json!({ "A": "z".repeat(1_200 + rng.below(300) as usize) });
    }
    for _ in 0..rng.below(4) {
        let field = &ALL_FIELDS[1 + rng.below(ALL_FIELDS.len() as u64 - 1) as usize];
        keys[field.key] = random_value(rng, field.example);
    }
    match route.body {
        route::BodyKind::None => Value::Null,
        route::BodyKind::Job => job(name, &keys),
        route::BodyKind::JobKeys => {
            keys["name"] = name.into();
            keys
        }
        route::BodyKind::Keys(params) => {
            params.iter().map(|param| (param.key, random_value(rng, "\"x\""))).collect()
        }
        route::BodyKind::Backup => json!([job(name, &keys)]),
    }
}

#[test]
fn a_backup_restores_after_any_accepted_changes() {
    let routes = table::ROUTES.iter().filter(|route| route.changes);
    let routes: Vec<_> =
        routes.filter(|route| route.path.contains("/jobs") || route.is_streamed).collect();
    let mut accepted = 0;
    for seed in 0..18 {
        let rng = &mut Rng::new(seed);
        let mut world = if seed % 4 == 0 { World::new() } else { upgraded() };
        for step in 0..60 {
            let route = routes[rng.below(routes.len() as u64) as usize];
            let name = ["a", "b", "c"][rng.below(3) as usize];
            let query = ["", "?set=s&adopt", "?set=s&prune&delete-up-to=3"][rng.below(3) as usize];
            let query = if route.is_streamed { query } else { "" };
            let path = route.path.replace("{job}", name).replace("{id}", "1-n1-1");
            let line = format!("{} {path}{query}", route.method.name());
            let before = world.state.applied();
            let (status, error) = send(&mut world, &line, &random_body(rng, route, name));
            assert_ne!(status, 500, "seed {seed}, step {step}: {line}: {error}");
            if status < 300 && world.state.applied() > before {
                check_backup(&mut world, &format!("seed {seed}, step {step}: {line}"));
                accepted += 1;
            }
        }
    }
    assert!(accepted > 130, "only {accepted} changes were accepted");
}

/// The label of the set was added after validation.
#[test]
fn the_label_of_a_set_counts_towards_the_limits() {
    let jobs = json!([job("a", &json!({ "metadata": labels(KEYS_MAX) }))]);
    let (status, error) = send(&mut upgraded(), "POST /v1/restore?set=s", &jobs);
    assert_eq!((status, &error["errors"][0]["field"]), (400, &"metadata".into()));
}

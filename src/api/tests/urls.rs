//! Tokens that may only call some URLs.

use std::assert_matches;

use bellwether_job::ALL_FIELDS;
use serde_json::{Value, json};

use super::routes::ROUTES;
use super::*;
use crate::router::route::BodyKind;
use crate::router::table;

fn for_urls(prefixes: &str) -> Scope {
    Scope::default().with_urls(prefixes).unwrap()
}

fn shop() -> Scope {
    for_urls("https://shop.example/").with_jobs("a,b,shop-*").unwrap()
}

fn token(scope: Scope) -> Caller {
    peer(Some(Role::Write)).with_scope(scope)
}

/// The callback `a`, with `more` keys.
fn callback(more: &Value) -> Value {
    let mut job = json!({
        "name": "a", "schedule": "@at 2026-06-01T13:00:00Z", "ephemeral": true, "run_on": "any",
        "retries": 35, "start_deadline": "10m", "idempotent": true, "lock_timeout": "1h",
        "secrets": {"shop-signing": "env:WEBHOOK_SIGNING_KEY"}, "executor": "http",
        "executor_config": {
            "method": "POST", "url": "https://shop.example/remind", "body": "{\"order\": 1}",
            "headers": "[\"Content-Type: application/json\"]", "finalCode": "410",
            "redirects": "false"
        }
    });
    for (key, value) in more.as_object().unwrap() {
        match key.strip_prefix("executor_config.") {
            Some(part) => job["executor_config"][part] = value.clone(),
            None => job[key] = value.clone(),
        }
    }
    job
}

fn post(more: &Value) -> String {
    format!("POST /v1/jobs\n\n{}", callback(more))
}

/// A world in which the token has stored `a`.
fn with_callback() -> World {
    let mut world = why::world();
    world.peer = token(shop());
    world.talk(&[(&post(&json!({})), "201")]);
    world
}

#[test]
fn the_token_manages_its_callbacks() {
    let mut world = with_callback();
    let mut read = world.body("GET /v1/jobs/a", 200);
    read["executor_config"]["body"] = "edited".into();
    let file = world.body("GET /v1/jobs/a?fields=file", 200);
    world.talk(&[
        (&format!("POST /v1/jobs\n\n{read}"), "201 | ~ edited"),
        ("POST /v1/jobs/a/rollback", "200 | ! edited"),
        (&format!("PUT /v1/jobs/a\n\n{file}"), "201"),
        ("PATCH /v1/jobs/a\n\n{\"schedule\":\"@at 2026-06-01T14:00:00Z\"}", "201"),
        (&post(&json!({"executor_config.redirects": null})), "201 | ~ \"redirects\":\"false\""),
        (&post(&json!({"executor_config.redirects": false, "executor_config.timeout": 5})), "201"),
        ("POST /v1/jobs/a/disable\n\n{\"for\":\"1h\",\"reason\":\"x\"}", "200"),
        ("POST /v1/jobs/a/toggle", "200"),
        ("POST /v1/jobs/a/run", "200"),
        ("POST /v1/jobs/a/notify-test", "403 | ~ may only call"),
        ("GET /v1/jobs", "200 | X-Total-Count: 1"),
        ("GET /v1/whoami", r#"200 | ~ "urls":["https://shop.example/"]"#),
        ("DELETE /v1/jobs/a?kill", "200"),
        ("POST /v1/jobs/a/rollback", "200"),
    ]);
}

#[test]
fn each_route_that_takes_a_definition_refuses_what_is_more_than_a_call() {
    let takes_job = |body| matches!(body, BodyKind::Job | BodyKind::JobKeys | BodyKind::Backup);
    let mut world = with_callback();
    let before = world.state.job_named("a").cloned();
    for (more, key) in [
        (json!({"executor": "shell", "command": "x"}), "executor"),
        (json!({"executor_config.url": "https://other.example/"}), "executor_config.url"),
        (json!({"executor_config.redirects": "true"}), "executor_config.redirects"),
        (json!({"executor_config.headers": r#"["h\u004fst: x"]"#}), "executor_config.headers"),
        (json!({"executor_config.headers": r#"["Content-Length: 0"]"#}), "executor_config.headers"),
        (json!({"executor_config.tlsRootCAsFile": "/x"}), "executor_config.tlsRootCAsFile"),
        (json!({"executor_config.future": "x"}), "executor_config.future"),
        (json!({"executor_config.env": "https_proxy=x"}), "env"),
        (json!({"executor_config.CWD": "/x"}), "cwd"),
        (json!({"executor_config.command": "x"}), "command"),
        (json!({"executor_config.su": "www-data"}), "run_as_user"),
        (json!({"environment_variables": ["A=1"]}), "env"),
        (json!({"Notify": [{"command": "/bin/x"}]}), "notify"),
        (json!({"owner_email": "a@example.org"}), "owner_email"),
        (json!({"processors": {"files": {"log_dir": "/x"}}}), "processors"),
        (json!({"secrets": {"shop-signing": "header:X-Key"}}), "secrets.shop-signing"),
        (json!({"secrets": {"shop-signing": "env:https_proxy"}}), "secrets.shop-signing"),
        (json!({"secrets": {"shop-signing": null, "db": "env:WEBHOOK_SIGNING_KEY"}}), "secrets.db"),
    ] {
        for route in table::ROUTES.iter().filter(|route| takes_job(route.body)) {
            for name in ["a", "b"] {
                let mut job = callback(&more);
                job["name"] = name.into();
                let path = route.path.replace("{job}", name);
                let text = format!("{} {path}\n\n{job}", route.method.name());
                world.talk(&[(&text, &format!("403 | ~ {key}: your token may only call"))]);
            }
        }
    }
    let misspelt = callback(&json!({"executor_config.URL": "https://other.example/"}));
    let mut kept = misspelt.clone();
    kept["decided_until"] = "2026-01-01T00:00:00Z".into();
    world.talk(&[
        (&format!("POST /v1/jobs\n\n{misspelt}"), "400 | ~ write url"),
        (&format!("POST /v1/restore\n\n[{misspelt}]"), "400 | ~ write url"),
        (&format!("POST /v1/restore\n\n[{kept}]"), "403"),
    ]);
    assert_eq!(world.state.job_named("a").cloned(), before);
    assert_eq!(world.state.jobs().len(), 1);
}

#[test]
fn a_key_is_refused_unless_it_is_listed() {
    let world = with_callback();
    let stored = str::from_utf8(&world.state.job_named("a").unwrap().spec).unwrap();
    let mut refused = Vec::new();
    for key in ALL_FIELDS.iter().map(|field| field.key).chain(["future"]) {
        if !shop().allows_definition(format!("{{\"{key}\":1,{}", &stored[1..]).as_bytes()) {
            refused.push(key);
        }
    }
    let wanted = "command shell owner_email run_as_user parent_job processors executor env \
                  payload cwd kill_grace limits output_limit keep notify success_codes lock \
                  lock_slots lock_scope kill_leftovers run_as_uid source_file source_disabled \
                  unit skip_codes params parent_on rolling future";
    assert_eq!(refused.join(" "), wanted);
}

#[test]
fn no_route_reaches_another_job_with_a_matching_name() {
    let takeover = post(&json!({}));
    let restore = takeover.replace("/v1/jobs", "/v1/restore");
    for is_deleted in [false, true] {
        let more = if is_deleted { vec![] } else { vec![&*takeover, &*restore] };
        for text in ROUTES.iter().map(|row| row.0).chain(more) {
            let mut world = routes::world();
            if is_deleted {
                world.talk(&[("DELETE /v1/jobs/a", "200")]);
            }
            let before = Vec::from_iter(world.state.jobs().cloned());
            world.peer = token(shop());
            let response = world.ask(text);
            let route = table::find(&request(text)).ok().unwrap().route;
            if route.path.contains("{job}") || (route.changes && !text.ends_with("[]")) {
                assert_matches!(response.status, 403 | 404, "{text}: {}", body_text(&response));
            } else {
                assert!(!body_text(&response).contains(":\"a\""), "{text}");
            }
            assert_eq!(Vec::from_iter(world.state.jobs().cloned()), before, "{text}");
        }
    }
}

#[test]
fn a_rollback_stores_no_version_that_is_more_than_a_call() {
    let mut world = routes::world();
    world.talk(&[(&post(&json!({})), "201")]);
    world.peer = token(shop());
    world.talk(&[
        ("POST /v1/jobs/a/rollback", "409"),
        ("POST /v1/jobs/a/rollback\n\n{\"version\":3}", "404"),
        ("DELETE /v1/jobs/a", "200"),
        ("POST /v1/jobs/a/rollback\n\n{\"version\":3}", "404"),
    ]);
}

#[test]
fn the_token_starts_no_child_job() {
    let mut world = why::world();
    let parent = post(&json!({"ephemeral": false}));
    world.talk(&[(&parent, "201"), (&put("b", r#""parent_job":"a""#), "201")]);
    world.talk(&[("PATCH /v1/jobs/a\n\n{\"retries\":0}", "201")]);
    reruns::fire(&mut world, 1, &[FinalState::Failed]);
    world.peer = token(shop());
    for text in [
        "POST /v1/jobs/a",
        "POST /v1/jobs/a/run",
        "POST /v1/jobs/a/rerun?at=13:00",
        "POST /v1/jobs/a/executions/7-n1-1/rerun",
        "POST /v1/jobs/a/enable",
        "POST /v1/jobs/a/rollback",
        "PATCH /v1/jobs/a?runoncreate\n\n{}",
        &parent,
        &parent.replace("/v1/jobs", "/v1/restore"),
    ] {
        world.talk(&[(text, "403 | ~ parent_job of a job that is not yours")]);
    }
}

#[test]
fn the_other_limits_of_the_token_decide_about_users_secrets_and_idempotency_keys() {
    let mut world = why::world();
    let keyed = |name| {
        post(&json!({"name": name, "secrets": null})).replacen('\n', "\nIdempotency-Key: k\n", 1)
    };
    for (scope, text, wanted) in [
        (for_urls("https://shop.example"), &*post(&json!({})), "403 | ~ must match the --jobs"),
        (shop().with_user("ann").unwrap(), &post(&json!({})), r#"201 | ~ "run_as_user":"ann""#),
        (shop().with_user("ann").unwrap(), "GET /v1/jobs?user=ann", "200 | X-Total-Count: 1"),
        (shop(), "GET /v1/jobs?user=ann", "200 | = []"),
        (for_urls("https://shop.example"), &keyed("b"), "201"),
        (for_urls("https://shop.example/remind"), &keyed("c"), "201"),
    ] {
        world.peer = token(scope);
        world.talk(&[(text, wanted)]);
    }
}

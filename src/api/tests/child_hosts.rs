//! Where a dependent job runs if it does not say so.

use bellwether_job::RunOn;
use serde_json::{Value, json};

use super::*;

const REFUSED: &str = "refused";
const WARNED: &str = "all, with a warning";
const APPLY: &str = "POST /v1/restore?apply";

fn world() -> World {
    let mut world = why::world();
    world.apply(Record::Node(member(2, "n2")));
    world.settings.default_run_on = RunOn::Any;
    world
}

/// A job with these `keys`, below `parent` unless that is empty.
fn job(name: &str, parent: &str, keys: &Value) -> Value {
    let mut job = json!({"name": name, "command": "true", "parent_job": parent});
    if parent.is_empty() {
        job["schedule"] = "@daily".into();
    }
    job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    job
}

/// The jobs `a`, `b` and so on, each below the one before.
fn chain(keys: &Value) -> Vec<Value> {
    let names = ["", "a", "b", "c"];
    let all = keys.as_array().unwrap().iter().zip(names.array_windows());
    all.map(|(keys, [parent, name])| job(name, parent, keys)).collect()
}

/// Sends `body`, and says what that has made of the `run_on` of the job `name`.
#[track_caller]
fn result(world: &mut World, route: &str, body: &Value, name: &str) -> String {
    let response = world.ask(&format!("{route}\n\n{body}"));
    let text = body_text(&response);
    if response.status == 400 {
        assert!(text.contains("run_on = parent for each host, or any for once after"), "{text}");
        return REFUSED.into();
    }
    assert!(response.status < 300, "{text}");
    let stored = world.body(&format!("GET /v1/jobs/{name}"), 200);
    let run_on = stored["run_on"].as_str().unwrap();
    if text.contains("with run_on = parent") {
        return format!("{run_on}, with a warning");
    }
    run_on.into()
}

#[test]
fn a_new_child_follows_one_host_and_must_choose_below_several() {
    let none = json!({});
    let all = json!({"run_on": "all"});
    let follows = json!({"run_on": "parent"});
    let db = json!({"tags": {"role": "db"}});
    let pinned = json!({"tags": {"node": "n1"}});
    let call = json!({"executor": "http", "executor_config": {"url": "http://shop.example/"}});
    for (keys, wanted) in [
        (json!([none, none]), "parent"),
        (json!([none, none, none]), "parent"),
        (json!([{"run_on": 1}, none]), "parent"),
        (json!([pinned, none]), "parent"),
        (json!([{"tags": {"role": "db:1"}}, none]), "parent"),
        (json!([all, {"run_on": "any"}, none]), "parent"),
        (json!([all, {"run_on": "parent", "tags": {"node": "n1"}}, none]), "parent"),
        (json!([all, none]), REFUSED),
        (json!([db, none]), REFUSED),
        (json!([{"run_on": 2}, none]), REFUSED),
        (json!([{"rolling": 1}, none]), REFUSED),
        (json!([all, follows, none]), REFUSED),
        (json!([db, db, none]), REFUSED),
        (json!([all, {"run_on": "any"}]), "any"),
        (json!([all, call]), "any"),
        (json!([all, {"rolling": 2}]), "all"),
        (json!([{"rolling": 2}]), "all"),
        (json!([db, db]), "parent"),
        (json!([db, db, db]), "parent"),
        (json!([db, follows, db]), "parent"),
        (json!([db, {"tags": {"role": "db"}, "run_on": "all"}]), "all"),
        (json!([db, {"tags": {"role": "web"}}]), WARNED),
        (json!([all, db]), WARNED),
        (json!([{"tags": {"role": "db"}, "run_on": "any"}, db]), WARNED),
        (json!([db, pinned]), "all"),
        (json!([db, {"tags": {"role": "db:1"}}]), "all"),
    ] {
        let jobs = chain(&keys);
        let (last, above) = jobs.split_last().unwrap();
        let name = last["name"].as_str().unwrap();
        for (route, body) in [("POST /v1/jobs", last.clone()), (APPLY, json!([last]))] {
            let mut world = world();
            world.body(&format!("{APPLY}\n\n{}", json!(above)), 200);
            assert_eq!(result(&mut world, route, &body, name), wanted, "{route}: {keys}");
        }
        for file in [json!(jobs), Value::from_iter(jobs.iter().rev().cloned())] {
            let mut world = world();
            let planned = world.ask(&format!("{APPLY}&dry-run\n\n{file}"));
            assert_eq!(planned.status == 400, wanted == REFUSED, "{file}");
            assert_eq!(body_text(&planned).contains("with run_on = parent"), wanted == WARNED);
            assert_eq!(result(&mut world, APPLY, &file, name), wanted, "{file}");
        }
    }
}

#[test]
fn restores_and_the_default_of_dkron_leave_a_child_on_all_nodes() {
    for parent in [json!({"run_on": "any"}), json!({"run_on": "all"})] {
        let jobs = json!(chain(&json!([parent, {}])));
        assert_eq!(result(&mut world(), "POST /v1/restore", &jobs, "b"), "all");
        let mut world = world();
        world.settings.default_run_on = RunOn::All;
        assert_eq!(result(&mut world, APPLY, &jobs, "b"), "all");
    }
}

#[test]
fn an_unchanged_child_keeps_its_hosts_when_its_parent_gets_more() {
    // A restore does not say where `run_on` comes from.
    for (route, stored, wanted) in [
        (APPLY, json!({}), "parent"),
        ("POST /v1/restore", json!({"run_on": "parent"}), "parent"),
        ("POST /v1/restore", json!({"run_on": "any"}), "any"),
        ("POST /v1/restore", json!({}), "all"),
        (APPLY, json!({"run_on": "any"}), REFUSED),
    ] {
        let mut world = world();
        world.body(&format!("{route}\n\n{}", json!(chain(&json!([{}, stored])))), 200);
        let jobs = chain(&json!([{"run_on": "all"}, {"note": "new"}]));
        assert_eq!(result(&mut world, APPLY, &json!(jobs), "b"), wanted, "{route}: {stored}");
        world.body(&format!("POST /v1/jobs\n\n{}", jobs[0]), 201);
        assert_eq!(result(&mut world, "POST /v1/jobs", &jobs[1], "b"), wanted, "{stored}");
    }
}

#[test]
fn a_default_is_chosen_again_for_another_parent() {
    for (parent, change, wanted) in [
        ("", json!({"parent_job": "one"}), "parent"),
        ("", json!({"parent_job": "each"}), REFUSED),
        ("", json!({"rolling": 1}), "all"),
        ("one", json!({"note": "new"}), "parent"),
        ("one", json!({"parent_job": "each"}), REFUSED),
        ("one", json!({"parent_job": "", "schedule": "@daily"}), "any"),
        ("one", json!({"tags": {"node": "n2"}}), "all"),
    ] {
        for way in ["PATCH", "POST", "copy", "apply"] {
            let mut world = world();
            let own = job("a", parent, &json!({}));
            let all = json!({"run_on": "all"});
            let jobs = json!([job("one", "", &json!({})), job("each", "", &all), own]);
            world.body(&format!("{APPLY}\n\n{jobs}"), 200);
            let mut whole = if way == "copy" { world.body("GET /v1/jobs/a", 200) } else { own };
            whole.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            let found = match way {
                "PATCH" => result(&mut world, "PATCH /v1/jobs/a", &change, "a"),
                "apply" => result(&mut world, APPLY, &json!([whole]), "a"),
                _ => result(&mut world, "POST /v1/jobs", &whole, "a"),
            };
            assert_eq!(found, wanted, "{way} below {parent:?}: {change}");
        }
    }
}

#[test]
fn a_request_to_another_host_is_sent_once_and_the_response_counts_the_nodes() {
    let call = |url: &str, mut keys: Value| {
        keys["executor"] = "http".into();
        keys["executor_config"] = json!({"url": url});
        keys
    };
    let shop = |keys| call("http://shop.example/", keys);
    let tags = json!({"role": "app"});
    let tagged = json!({"tags": tags});
    for (default, keys, wanted, count) in [
        (RunOn::Any, shop(tagged.clone()), "any", "one of the 2"),
        (RunOn::Any, call("http://10.0.0.7/", tagged.clone()), "any", "one of the 2"),
        (RunOn::Any, call("http://localhost.example/", tagged.clone()), "any", "one of the 2"),
        (RunOn::Any, call("http://LocalHost:8080/", tagged.clone()), "all", "each of the 2"),
        (RunOn::Any, call("http://app.localhost/", tagged.clone()), "all", "each of the 2"),
        (RunOn::Any, call("http://127.0.1.1/", tagged.clone()), "all", "each of the 2"),
        (RunOn::Any, call("http://0.0.0.0:80/", tagged.clone()), "all", "each of the 2"),
        (RunOn::Any, call("https://[::1]:8443/", tagged.clone()), "all", "each of the 2"),
        (RunOn::Any, tagged.clone(), "all", "each of the 2"),
        (RunOn::All, shop(tagged.clone()), "all", "each of the 2"),
        (RunOn::Any, json!({"tags": {"node": "n2"}}), "all", ""),
        (RunOn::Any, shop(json!({"tags": {"role": "app:2"}})), "all", ""),
        (RunOn::Any, shop(json!({"tags": tags, "run_on": "all"})), "all", ""),
        (RunOn::Any, shop(json!({"tags": tags, "rolling": 1})), "all", ""),
    ] {
        for route in ["POST /v1/jobs", APPLY] {
            let mut world = world();
            world.settings.default_run_on = default;
            for (id, name) in [(3, "n3"), (4, "n4")] {
                let mut node = member(id, name);
                node.tags.push(("role".into(), "app".into()));
                world.apply(Record::Node(node));
            }
            let mut body = job("a", "", &keys);
            if keys.get("executor").is_some() {
                body.as_object_mut().unwrap().remove("command");
            }
            let text = body_text(&world.ask(&format!("{route}\n\n{body}")));
            assert_eq!(world.body("GET /v1/jobs/a", 200)["run_on"], wanted, "{route} {keys}");
            let said = text.split_once("so the job runs on ").map(|(_, rest)| &rest[..count.len()]);
            assert_eq!(said, Some(count).filter(|it| !it.is_empty()), "{route} {keys}");
            world.settings.default_run_on = RunOn::Any;
            assert_eq!(result(&mut world, route, &body, "a"), wanted, "again: {route} {keys}");
        }
    }
}

#[test]
fn the_default_of_a_request_follows_its_url_between_loopback_and_another_host() {
    for route in ["POST /v1/jobs", "PATCH /v1/jobs/a", APPLY] {
        let mut world = world();
        for (host, wanted) in [("localhost", "all"), ("a", "any"), ("b", "any"), ("[::1]", "all")] {
            let body = json!({
                "name": "a", "schedule": "@daily", "tags": {"role": "app"}, "executor": "http",
                "executor_config": {"url": format!("http://{host}/")},
            });
            assert_eq!(result(&mut world, route, &body, "a"), wanted, "{route} {host}");
        }
    }
}

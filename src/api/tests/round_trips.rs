//! A client reads a job, edits the job object, and posts it.

use bellwether_job::{RunOn, Spec};
use serde_json::{Value, json};

use super::*;

/// Sets the values at these JSON pointers. Null removes a key.
fn edited(mut job: Value, edits: &Value) -> Value {
    for (path, value) in edits.as_object().unwrap() {
        let (parent, key) = path.rsplit_once('/').unwrap();
        let parent = job.pointer_mut(parent).unwrap().as_object_mut().unwrap();
        parent.remove(key);
        if !value.is_null() {
            parent.insert(key.into(), value.clone());
        }
    }
    job
}

/// Posts `job`, and returns its meaning.
#[track_caller]
fn post(world: &mut World, job: &Value) -> Spec {
    world.body(&format!("POST /v1/jobs\n\n{job}"), 201);
    let stored = world.state.job_named(job["name"].as_str().unwrap()).unwrap();
    let mut spec = Spec::from_bytes(&stored.spec).unwrap();
    spec.sent = Spec::default().sent;
    spec
}

fn packaged() -> World {
    let mut world = why::world();
    world.settings.default_run_on = RunOn::Any;
    world
}

/// The job object of `first`, with these `edits`, gives the same job as a fresh post of `wanted`.
/// That holds with and without masks, and however often it is posted.
#[track_caller]
fn check(first: &Value, edits: &Value, wanted: &Value) {
    let wanted = post(&mut packaged(), wanted);
    for reader in [Role::Admin, Role::Read] {
        let mut world = packaged();
        post(&mut world, first);
        world.peer = peer(Some(reader));
        let body = edited(world.body("GET /v1/jobs/a", 200), edits);
        world.peer = peer(Some(Role::Admin));
        assert_eq!(post(&mut world, &body), wanted, "{reader:?}: {edits}");
        let once = world.body("GET /v1/jobs/a", 200);
        assert!(once["executor_config"]["command"].is_string(), "{once}");
        post(&mut world, &body);
        assert_eq!(world.body("GET /v1/jobs/a", 200), once, "{reader:?}, again: {edits}");
    }
}

fn own_form() -> Value {
    json!({
        "name": "a", "schedule": "@daily", "command": "work", "shell": true, "timeout": "1m",
        "env": {"A": "1", "B": "2"}, "cwd": "/srv", "payload": "x", "run_as_user": "ann",
        "limits": {"total_memory": "1GB"},
    })
}

fn dkrons_form() -> Value {
    json!({"name": "a", "schedule": "@daily", "executor_config": {
        "command": "work", "shell": "true", "timeout": "60s", "env": "B=2,A=1", "cwd": "/srv",
        "payload": "eA==", "su": "ann", "mem_limit": "1GB",
    }})
}

#[test]
fn a_value_can_be_changed_or_removed_in_either_copy() {
    for (own, value, key, text) in [
        ("/command", json!("other"), "command", "other"),
        ("/shell", json!(false), "shell", "false"),
        ("/timeout", json!("5s"), "timeout", "5s"),
        ("/env", json!({"C": "3"}), "env", "C=3"),
        ("/cwd", json!("/tmp"), "cwd", "/tmp"),
        ("/payload", json!("y"), "payload", "eQ=="),
        ("/run_as_user", json!("bob"), "su", "bob"),
        ("/limits", json!({"total_memory": "2GB"}), "mem_limit", "2GB"),
    ] {
        let in_config = &format!("/executor_config/{key}");
        let changed = edited(own_form(), &json!({own: value}));
        let removed = edited(own_form(), &json!({own: null}));
        for first in [own_form(), dkrons_form()] {
            check(&first, &json!({own: value}), &changed);
            check(&first, &json!({in_config: text}), &changed);
            check(&first, &json!({own: value, in_config: text}), &changed);
            let wanted = if key == "command" { &first } else { &removed };
            for path in [own, in_config] {
                check(&first, &json!({path: ""}), wanted);
                if key != "command" {
                    check(&first, &json!({path: null}), wanted);
                }
            }
        }
    }
}

#[test]
fn a_mask_is_no_change_and_neither_is_a_form_that_is_left_out() {
    let one_variable = edited(own_form(), &json!({"/env/B": null}));
    for first in [own_form(), dkrons_form()] {
        check(&first, &json!({}), &first);
        check(&first, &json!({"/executor_config": null}), &first);
        check(&first, &json!({"/command": null, "/env": null, "/timeout": null}), &first);
        check(&first, &json!({"/env/B": null}), &one_variable);
        check(&first, &json!({"/executor_config/env": "A=********"}), &one_variable);
    }
}

#[test]
fn the_edit_is_found_although_the_job_has_changed_meanwhile() {
    let patch = "PATCH /v1/jobs/a\n\n{\"timeout\": \"9s\"}";
    for (meanwhile, name) in [(patch, "a"), ("DELETE /v1/jobs/a", "a"), (patch, "copy")] {
        let mut world = packaged();
        post(&mut world, &dkrons_form());
        let edits = json!({"/name": name, "/executor_config/timeout": "9s", "/env": null});
        let body = edited(world.body("GET /v1/jobs/a", 200), &edits);
        assert!(world.ask(meanwhile).status < 300);
        let spec = post(&mut world, &body);
        assert_eq!((spec.timeout.unwrap().as_secs(), spec.env.len()), (9, 0), "{meanwhile}");
    }
}

#[test]
fn without_a_known_version_the_copy_that_is_left_counts() {
    for version in [Value::Null, json!(999)] {
        let edits = json!({"/version": version, "/executor_config/timeout": null});
        check(&dkrons_form(), &edits, &own_form());
    }
}

#[test]
fn new_tags_choose_the_nodes_as_in_a_fresh_post_unless_a_client_has_set_run_on() {
    let tags = json!({"/tags": {"type": "gen"}});
    let counted = json!({"/tags": {"type": "gen:1"}});
    let chosen = edited(own_form(), &json!({"/run_on": "any"}));
    for (first, edits) in [
        (own_form(), &tags),
        (own_form(), &counted),
        (own_form(), &json!({"/tags": {"type": "gen"}, "/run_on": 2})),
        (edited(own_form(), &tags), &json!({"/tags": null})),
        (chosen.clone(), &tags),
    ] {
        check(&first, edits, &edited(first.clone(), edits));
    }
    check(&chosen, &counted, &edited(own_form(), &counted));

    let mut world = packaged();
    post(&mut world, &own_form());
    world.body("POST /v1/jobs/a/disable", 200);
    for (edits, wanted) in [(json!({"/owner": "ann"}), RunOn::Any), (tags, RunOn::All)] {
        let body = edited(world.body("GET /v1/jobs/a", 200), &edits);
        assert_eq!(post(&mut world, &body).run_on, wanted);
    }
    for (id, name) in [(2, "n2"), (3, "n3")] {
        let mut node = member(id, name);
        node.tags.push(("type".into(), "gen".into()));
        world.apply(Record::Node(node));
    }
    for (method, tags, has_warning) in [("POST", "gen", true), ("PATCH", "gen:1", false)] {
        post(&mut world, &own_form());
        let body = edited(world.body("GET /v1/jobs/a", 200), &json!({"/tags/type": tags}));
        let job = world.body(&format!("{method} /v1/jobs\n\n{body}"), 201);
        assert_eq!(job["run_on"], "all");
        assert_eq!(job["warnings"].to_string().contains("on each of the 2 nodes"), has_warning);
    }
}

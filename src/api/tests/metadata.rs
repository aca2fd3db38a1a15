//! Tests of the numbers of jobs by set and by metadata.

use serde_json::{Value, json};

use super::*;
use crate::index::metadata_counts::{KEYS_MAX, SHOWN_MAX, VALUE_MAX_BYTES};

fn create(world: &mut World, name: &str, metadata: &Value) {
    world.body(&put(name, &format!("\"metadata\":{metadata}")), 201);
}

#[test]
fn sets_come_first_and_then_the_values_whose_jobs_fail() {
    let mut world = World::new();
    world.talk(&[("GET /v1/metadata", r#"200 | = {"keys":[]}"#)]);
    for (name, set) in [("a", "one"), ("b", "two"), ("c", "two"), ("d", "worst")] {
        create(&mut world, name, &json!({ "set": set, "env": "prod" }));
    }
    for job in ["a", "d"] {
        world.body(&format!("POST /v1/jobs/{job}"), 200);
        world.end(world.state.applied().0, 1, FinalState::Failed, b"");
    }
    world.body("POST /v1/jobs/a/disable", 200);
    let value = |value, jobs, failing| json!({ "value": value, "jobs": jobs, "failing": failing });
    let mut sets = [value("worst", 1, 1), value("two", 2, 0), value("one", 1, 0)];
    let mut others = [value("prod", 4, 1)];
    sets[2]["disabled"] = 1.into();
    others[0]["disabled"] = 1.into();
    let keys = json!([{ "key": "set", "values": sets }, { "key": "env", "values": others }]);
    assert_eq!(world.body("GET /v1/metadata", 200), json!({ "keys": keys }));
}

#[test]
fn keys_and_values_beyond_the_limits_are_omitted_but_never_the_sets() {
    let mut world = World::new();
    for (name, bytes) in [("short", VALUE_MAX_BYTES), ("long", VALUE_MAX_BYTES + 1)] {
        create(&mut world, name, &json!({ "a": "x".repeat(bytes) }));
    }
    create(&mut world, "keys", &(0..KEYS_MAX).map(|key| (format!("k{key}"), "x")).collect());
    for number in 0..=SHOWN_MAX {
        create(&mut world, &format!("j{number}"), &json!({ "set": format!("s{number}") }));
    }
    let body = world.body("GET /v1/metadata", 200);
    assert_eq!(
        (body["keys"].as_array().unwrap().len(), &body["more_keys"]),
        (KEYS_MAX, &json!(true))
    );
    for (at, key, values) in [(0, "set", SHOWN_MAX), (1, "a", 1)] {
        let shown = &body["keys"][at];
        assert_eq!((&shown["key"], &shown["more_values"]), (&json!(key), &json!(true)));
        assert_eq!(shown["values"].as_array().unwrap().len(), values);
    }
}

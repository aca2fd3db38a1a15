//! Tests of the selectors that all lists about several jobs take.

use serde_json::Value;

use super::groups::exit;
use super::why::{define, pass, world};
use super::*;

const LISTS: [&str; 10] = [
    "/v1/summary?",
    "/v1/executions?state=all&",
    "/v1/busy?",
    "/v1/upcoming?",
    "/v1/upcoming?plan&",
    "/v1/attention?",
    "/v1/incidents?",
    "/v1/suspensions?",
    "/v1/timeline/lanes?",
    "/v1/jobs?",
];

/// The jobs `cart` and `ledger`, which have failed, are silenced, run, and are due.
fn two_teams() -> World {
    let mut world = world();
    for (name, keys) in [
        ("cart", r#""metadata":{"team":"shop","tier":"1"},"tags":{"role":"web"}"#),
        ("ledger", r#""metadata":{"team":"pay","tier":"1","a\"b":"é<"},"displayname":"Books""#),
    ] {
        world.body(&define(name, &format!(r#""schedule":"0 3 * * *",{keys}"#)), 201);
        exit(&mut world, name, 1, 1);
        world.body(&format!("POST /v1/jobs/{name}/silence\n\n{{\"for\":\"1h\"}}"), 200);
        world.body(&format!("POST /v1/jobs/{name}/run"), 200);
    }
    pass(&mut world, 1);
    world
}

#[track_caller]
fn check(world: &mut World, selector: &str, wanted: &[&str]) {
    for list in LISTS {
        let text = world.body(&format!("GET {list}{selector}"), 200).to_string();
        let mut found = vec!["cart", "ledger"];
        found.retain(|name| text.contains(name));
        assert_eq!(found, wanted, "{list}{selector}: {text}");
    }
    let summary = world.body(&format!("GET /v1/summary?{selector}"), 200);
    for key in ["jobs", "open_runs", "silenced_jobs", "problem_jobs"] {
        assert_eq!(summary[key], wanted.len(), "{key} for {selector}");
    }
    let timeline = world.body(&format!("GET /v1/timeline?{selector}"), 200);
    let steps = timeline["steps"].as_array().unwrap();
    let failed: u64 = steps.iter().filter_map(|step| step["failed"].as_u64()).sum();
    assert_eq!(failed, wanted.len() as u64, "the timeline for {selector}");
}

#[test]
fn each_list_selects_the_same_jobs_as_the_list_of_jobs() {
    let mut world = two_teams();
    let rows: [(&str, &[&str]); 11] = [
        ("", &["cart", "ledger"]),
        ("metadata[team]=shop", &["cart"]),
        ("metadata[tier]=1", &["cart", "ledger"]),
        ("metadata[tier]=1&metadata[team]=pay", &["ledger"]),
        ("metadata[team]=shpo", &[]),
        ("metadata[a%22b]=%C3%A9%3C", &["ledger"]),
        ("metadata[role]=web", &[]),
        ("tags[role]=web", &["cart"]),
        ("q=CAR", &["cart"]),
        ("q=book", &["ledger"]),
        ("q=book&tags[role]=web", &[]),
    ];
    for (selector, wanted) in rows {
        check(&mut world, selector, wanted);
    }
    world.body("PATCH /v1/jobs/ledger\n\n{\"metadata\":{\"team\":\"shop\"}}", 201);
    check(&mut world, "metadata[team]=shop", &["cart", "ledger"]);
    world.peer.set_scope(Scope::default().with_jobs("cart").unwrap());
    check(&mut world, "metadata[team]=shop", &["cart"]);
    check(&mut world, "q=ledger", &[]);
}

#[test]
fn a_selection_hides_neither_a_dead_node_nor_the_cause_of_a_problem() {
    let mut world = world();
    world.apply(Record::Node(Member { work: false, ..member(2, "n2") }));
    world.body(&put("full", r#""lock":"db""#), 201);
    world.body(&put("cart", r#""lock":"db","metadata":{"team":"shop"}"#), 201);
    world.talk(&[("POST /v1/jobs/full", "200"), ("POST /v1/jobs/cart", "200")]);
    world.hear_nodes();
    let summary: Value = world.body("GET /v1/summary?metadata[team]=shop", 200);
    assert_eq!(summary["triage"]["open"][0]["id"], "node/no_response/n2", "{summary}");
    assert_eq!(summary["no_recipient"], true);
    world.talk(&[("GET /v1/busy?metadata[team]=shop", "200 | ~ held by full")]);
}

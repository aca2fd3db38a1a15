//! Tests of the description of the API: it has every route, and real responses follow its schemas.

use serde_json::{Map, Value, json};

use super::routes::{ROUTES, world};
use super::*;
use crate::router::table;

/// Checks a value against a schema of `document`. An object must not have other keys than its
/// schema. `at` says where the value is.
fn check(document: &Value, schema: &Value, value: &Value, at: &str) {
    let schema = match schema["$ref"].as_str() {
        Some(path) => document.pointer(path.trim_start_matches('#')).expect(path),
        None => schema,
    };
    for (keyword, rule) in schema.as_object().unwrap() {
        let holds = match (&**keyword, value) {
            ("description", _) => true,
            ("type", _) => is_of_type(rule, value),
            ("enum", _) => rule.as_array().unwrap().contains(value),
            ("minimum", Value::Number(number)) => number.as_u64() >= rule.as_u64(),
            ("oneOf", _) => {
                // The alternatives are a list and an object.
                let is_meant = |it: &&Value| (it["type"] == "array") == value.is_array();
                check(document, rule.as_array().unwrap().iter().find(is_meant).unwrap(), value, at);
                true
            }
            ("format", _) if rule == "binary" => true,
            ("format", Value::String(text)) => {
                assert_eq!(rule, "date-time", "{at}");
                bellwether_cron::civil::parse_rfc3339_strict(text).is_some()
            }
            ("items", Value::Array(values)) => {
                for value in values {
                    check(document, rule, value, &format!("{at}[]"));
                }
                true
            }
            ("required", Value::Object(object)) => rule
                .as_array()
                .unwrap()
                .iter()
                .all(|key| object.contains_key(key.as_str().unwrap())),
            ("properties" | "additionalProperties", Value::Object(object)) => {
                check_keys(document, schema, object, at);
                true
            }
            // These say nothing of values of other types.
            ("minimum" | "format" | "items" | "required", _) => true,
            ("properties" | "additionalProperties", _) => true,
            _ => panic!("{at}: the test does not know the keyword {keyword}"),
        };
        assert!(holds, "{at}: {value} does not follow {keyword}: {rule}");
    }
}

fn check_keys(document: &Value, schema: &Value, object: &Map<String, Value>, at: &str) {
    for (key, value) in object {
        let rule = schema["properties"].get(key).unwrap_or(&schema["additionalProperties"]);
        assert!(rule.is_object(), "{at}: the schema has no key {key}");
        check(document, rule, value, &format!("{at}.{key}"));
    }
}

fn is_of_type(rule: &Value, value: &Value) -> bool {
    let is = |name: &Value| match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "integer" && !number.is_f64(),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    };
    rule.as_array().map_or_else(|| is(rule), |names| names.iter().any(is))
}

/// Sends a request and checks the response against the description of its route.
fn check_response(document: &Value, world: &mut World, text: &str) {
    let request = request(text);
    let route = table::find(&request).unwrap_or_else(|_| panic!("{text}")).route;
    let response = world.answer(&request);
    let method = route.method.name().to_ascii_lowercase();
    let responses = &document["paths"][route.path][&method]["responses"];
    let by_status = responses.get(response.status.to_string());
    let content = &by_status.unwrap_or(&responses["default"])["content"];
    let sent = header(&response, "Content-Type").unwrap_or("application/json");
    let kind = sent.split(';').next().unwrap();
    let media = content.get(kind).unwrap_or_else(|| panic!("{text}: {sent}"));
    let body = body_text(&response);
    let value = match kind {
        "application/json" => serde_json::from_str(&body).expect(text),
        _ => Value::from(body),
    };
    check(document, &media["schema"], &value, text);
}

#[test]
fn every_response_is_as_the_description_says() {
    let document = table::document();
    let seen =
        ROUTES.iter().map(|(text, ..)| check_response(&document, &mut world(), text)).count();
    let paths = document["paths"].as_object().unwrap().values();
    assert_eq!(paths.map(|path| path.as_object().unwrap().len()).sum::<usize>(), seen);
}

/// The routes in special states, and errors.
#[test]
fn unusual_responses_are_as_the_description_says() {
    let document = table::document();
    let mut world = world();
    world.apply(Record::Node(member(1, "n1")));
    world.end(4, 1, FinalState::Failed, b"out");
    let sent = r#""executor_config":{"timeout":"60s","env":"B=2"},"shell":"/bin/bash",
        "concurrency":"","tags":{"role":"db"},"limits":{"memory":"1GB"},"processors":{"log":{}},
        "run_on":3,"starts_at":"2030-01-01T00:00:00Z","color":1"#;
    world.body(&put("sent", sent), 201);
    let job = world.state.job_named("a").unwrap().id;
    let noon = NOON.second();
    world.apply(Record::Skip(Skip {
        job,
        clock_era: 0,
        after: noon,
        until: noon.plus(60),
        first: noon.plus(1),
        count: 10_000,
        more: true,
        reason: SkipReason::WindowPassed,
        parent: None,
        node: None,
    }));
    world.apply(Record::Config(Servers::of(ClusterId(5), vec![node(1), node(9)])));
    world.apply(Record::Node(Member::absent_founder(node(9), "n9".into())));
    for text in [
        "GET /v1/jobs",
        "GET /v1/jobs/sent",
        "GET /v1/schedule/next?schedule=0+0+31+2+*&explain",
        "GET /v1/timeline?until=1d",
        "POST /v1/jobs/a/run?wait=1s",
        "GET /v1/jobs/a/executions?state=all",
        "GET /v1/voters",
        "POST /v1/pause\n\n{\"note\":\"why\"}",
        "GET /v1/pause",
        "GET /ready",
        "POST /v1/restore?partial\n\n[{\"name\":\"b\"}]",
        "GET /v1/jobs/none",
        "GET /v1/jobs?_sort=color",
        "POST /v1/jobs\n\nx",
    ] {
        check_response(&document, &mut world, text);
    }
    world.established = false;
    world.not_ready = vec!["no_leader"];
    for text in ["GET /ready", "GET /v1/isleader", "GET /v1/leader", "DELETE /v1/jobs/a"] {
        check_response(&document, &mut world, text);
    }
}

/// A definition with all examples of the manual is valid by the schema of requests.
#[test]
fn the_schema_of_a_definition_has_every_field_with_its_bounds() {
    let document = table::document();
    let definition = &document["components"]["schemas"]["JobDefinition"]["properties"];
    for field in bellwether_job::ALL_FIELDS {
        assert!(definition[field.key]["description"].is_string(), "{}", field.key);
    }
    assert_eq!(definition["retries"]["maximum"], 100);
    assert_eq!(definition["catchup"]["enum"], json!(["latest", "all", "skip"]));
}

#[test]
fn the_document_says_which_requests_need_a_token_and_how_it_is_sent() {
    let document = World::new().body("GET /v1/openapi.json", 200);
    let schemes = document["components"]["securitySchemes"].as_object().unwrap();
    let ways = document["security"].as_array().unwrap().iter();
    let named: Vec<&String> = ways.flat_map(|way| way.as_object().unwrap().keys()).collect();
    assert_eq!(named, ["token", "password"]);
    assert!(named.iter().all(|name| schemes.contains_key(*name)));
    for route in table::ROUTES.iter() {
        let operation = &document["paths"][route.path][route.method.name().to_ascii_lowercase()];
        let own = operation.get("security").map(|ways| ways == &json!([]));
        assert_eq!(own, route.role.is_none().then_some(true), "{}", route.path);
    }
}

/// Generators of clients leave out an object with an array that has none.
#[test]
fn each_array_has_items() {
    let mut values = vec![table::document()];
    while let Some(value) = values.pop() {
        assert!(!is_of_type(&value["type"], &json!([])) || value["items"].is_object(), "{value}");
        match value {
            Value::Object(object) => values.extend(object.into_values()),
            Value::Array(array) => values.extend(array),
            _ => {}
        }
    }
}

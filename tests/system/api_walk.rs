//! Walks through the rules, routes and fields of the API on the real program. Each row is a request
//! with what its answer must have.

use crate::common::{Agent, Client, DEADLINE, wait_until};
use bellwether::job::ALL_FIELDS;
use bellwether_needs::{Need, has};
use serde_json::{Value, json};

/// Sends the requests in order. A request has a line `METHOD target`, lines with header fields, an
/// empty line and the body. What the answer must have begins with the status; then, each after
/// ` | `, follow `Name: value` for a header, `- Name` for a missing one, `= text` for the whole
/// body, `~ text` for a part, and `! text` for a missing part.
fn talk(client: &Client, rows: &[(&str, &str)]) {
    for (request, wanted) in rows {
        let (head, body) = request.split_once("\n\n").unwrap_or((request, ""));
        let mut lines = head.lines();
        let (method, target) =
            lines.next().and_then(|line| line.split_once(' ')).expect("a request line");
        let headers: Vec<(&str, &str)> = lines.filter_map(|line| line.split_once(": ")).collect();
        let body = Some(body).filter(|body| !body.is_empty());
        let reply = client.try_request(method, target, &headers, body).expect("an answer");
        let text = reply.text();
        let shown = format!("{request}\ngot {}: {text}", reply.status);
        let mut parts = wanted.split(" | ");
        assert_eq!(parts.next(), Some(&*reply.status.to_string()), "{shown}");
        for part in parts {
            let holds = match part.split_at(2) {
                ("= ", whole) => text == whole,
                ("~ ", some) => text.contains(some),
                ("! ", some) => !text.contains(some),
                ("- ", name) => reply.header(&name.to_lowercase()).is_none(),
                _ => {
                    let (name, value) = part.split_once(": ").expect("a header");
                    reply.header(&name.to_lowercase()) == Some(value)
                }
            };
            assert!(holds, "wanted {part}\n{shown}");
        }
        assert!(reply.header("date").is_some(), "{shown}");
        if target.starts_with("/v1") {
            assert_eq!(reply.header("x-whom"), Some("n1"), "{shown}");
        }
        if reply.status < 400 {
            assert_eq!(reply.header("cache-control"), Some("no-store"), "{shown}");
        }
    }
}

fn agent() -> Agent {
    Agent::builder().flag("--node-name", "n1").start()
}

#[test]
fn the_general_rules_hold() {
    let agent = agent();
    let json = "Content-Type: application/json; charset=utf-8";
    let tcp = agent.tcp();
    let new = r#"{"schedule":"@manually","command":"true"}"#;
    talk(
        &tcp,
        &[
            ("GET /v1/jobs", &format!("200 | = [] | X-Total-Count: 0 | {json}")),
            ("GET /v1/jobs/", "200 | = []"),
            ("GET /v1/jobs?pretty=false", "200 | = []\n"),
            ("GET /v1/nothing", &format!("404 | ~ \"code\":\"not_found\" | {json}")),
            ("HEAD /v1/jobs", &format!("200 | {json}")),
            ("HEAD /v1/leave", "405 | Allow: GET, POST, OPTIONS"),
            ("OPTIONS /v1/jobs", "200 | Allow: GET, HEAD, POST, PATCH, OPTIONS"),
            ("BREW /v1/jobs", "405 | Allow: GET, HEAD, POST, PATCH, OPTIONS"),
            // Keys in any letter case, texts for flags and numbers, unknown keys.
            (
                "POST /v1/jobs\n\n{\"NAME\":\"a\",\"Schedule\":\"@manually\",\"command\":\"true\",\
                 \"retries\":\"2\",\"disabled\":\"false\",\"owner\":null,\"labels\":5}",
                "201 | Location: /v1/jobs/a | X-Ignored-Keys: labels | ~ you mean metadata? | \
                 ~ \"retries\":2",
            ),
            ("POST /v1/jobs\n\n\u{feff}{\"name\":\"a\"}", "400 | ~ schedule: is missing"),
            ("POST /v1/jobs\n\n{\"name\":\"a\",\"name\":\"b\"}", "400 | ~ \"code\":\"malformed\""),
            ("POST /v1/jobs", "400 | ~ \"code\":\"malformed\""),
            ("POST /v1/jobs\nContent-Encoding: gzip\n\n{}", "415"),
            (
                "PUT /v1/jobs/b\nIf-None-Match: *\n\n{\"schedule\":\"@hourly\",\"command\":\"x\"}",
                "201",
            ),
            (&format!("PUT /v1/jobs/b\nIf-None-Match: *\n\n{new}"), "412"),
            (&format!("PUT /v1/jobs/b\nIf-Match: 1\n\n{new}"), "412 | ~ version_mismatch"),
            ("PATCH /v1/jobs/b\n\n{}", "201 | X-Unchanged: true"),
            ("DELETE /v1/jobs/b?dry-run", "200 | ~ \"name\":\"b\""),
            (
                "GET /v1/jobs?_start=1&_end=9&_sort=name",
                "200 | X-Total-Count: 2 | ~ \"name\":\"b\"",
            ),
            ("GET /v1/jobs?_start=2&_end=1", "400 | ~ \"code\":\"bad_query\""),
            ("GET /v1/jobs?_start=x", "400 | ~ \"code\":\"bad_query\""),
            ("GET /v1/jobs?_sort=color", "400 | ~ \"code\":\"bad_query\""),
            ("GET /v1/jobs?consistent", "200"),
            ("POST /v1/jobs/a/toggle\nIdempotency-Key: k", "200 | ~ \"disabled\":true"),
            (
                "POST /v1/jobs/a/toggle\nIdempotency-Key: k",
                "200 | Idempotent-Replayed: true | ~ \"disabled\":true",
            ),
        ],
    );
}

#[test]
fn every_route_of_the_document_answers_as_it_says() {
    let agent = agent();
    let client = agent.tcp();
    let job = r#"{"name":"a","schedule":"@manually","command":"echo x"}"#;
    let run = client.post("/v1/jobs?runoncreate", job).expect(201);
    let group = run.header("x-execution-group").expect("a group").to_owned();
    let is_idle = || (client.get("/v1/busy").expect(200).json() == json!([])).then_some(());
    wait_until(DEADLINE, "the run has ended", is_idle);
    // Unlike a manual run, a rerun has a due time.
    client.post(&format!("/v1/jobs/a/executions/{group}-n1-1/rerun"), "").expect(200);
    wait_until(DEADLINE, "the rerun has ended", is_idle);
    let document = client.get("/v1/openapi.json").expect(200).json();
    let first = client.get("/v1/jobs/a/executions").json();
    let due = format!("?dry-run&at={}", first[0]["scheduled_for"].as_str().expect("a time"));
    let mut seen = 0;
    for (path, methods) in document["paths"].as_object().expect("paths") {
        let path = path
            .replace("{job}", "a")
            .replace("{id}", &format!("{group}-n1-1"))
            .replace("{node}", "n1");
        for (method, operation) in methods.as_object().expect("methods") {
            // A change is only tried, so that the next one finds the same.
            let query = if method == "get" && path != "/v1/leave" { "" } else { "?dry-run" };
            let query = if path == "/v1/schedule/next" { "?schedule=@daily" } else { query };
            let is_rerun = (&*path, &**method) == ("/v1/jobs/a/rerun", "post");
            let query = if is_rerun { &due } else { query };
            let body = match (&*path, &**method) {
                ("/v1/jobs", "post") | ("/v1/jobs" | "/v1/jobs/a", "put" | "patch") => Some(job),
                ("/v1/restore", _) => Some("[]"),
                ("/v1/jobs/a/silence", _) => Some(r#"{"for":"1h"}"#),
                ("/v1/jobs/a/ack", _) => Some(r#"{"reason":"done"}"#),
                ("/v1/voters", "post") => Some(r#"{"add":"n1"}"#),
                ("/v1/voters/replace", _) => Some(r#"{"old":"n1","new":"n1"}"#),
                _ => None,
            };
            let target = format!("{path}{query}");
            let reply = client.request(&method.to_uppercase(), &target, body);
            let is_success = operation["responses"].get(reply.status.to_string()).is_some();
            // One node can neither lose its only voter nor be given up.
            let is_refused = reply.status == 409 && reply.json()["code"] == "conflict";
            assert!(is_success || is_refused, "{method} {target}: {}", reply.text());
            if is_success {
                check_unknown_key(&client, &method.to_uppercase(), &target, body);
            }
            seen += 1;
        }
    }
    assert!(seen > 40, "{seen}");
    assert_eq!(client.get("/v1/jobs").expect(200).json()[0]["success_count"], 2);
}

/// Adds an unknown key to the valid `body`. The response must name it, in an error or a warning.
fn check_unknown_key(client: &Client, method: &str, target: &str, body: Option<&str>) {
    let mut body: Value = serde_json::from_str(body.unwrap_or("{}")).expect("it is JSON");
    let is_list = body.is_array();
    if is_list {
        body = json!([{"name": "b", "schedule": "@manually", "command": "x", "colour": 1}]);
    } else {
        body["colour"] = 1.into();
    }
    let reply = client.request(method, target, Some(&body.to_string()));
    let shown = format!("{method} {target}: {}", reply.text());
    if reply.status == 400 || is_list {
        return assert!(reply.text().contains("colour"), "{shown}");
    }
    assert_eq!(reply.header("x-ignored-keys"), Some("colour"), "{shown}");
    // A run is streamed with its output, and has no key for warnings.
    if method != "GET" && reply.json().is_object() && reply.json().get("attempt").is_none() {
        assert!(reply.json()["warnings"].to_string().contains("colour"), "{shown}");
    }
}

#[test]
fn an_unknown_parameter_is_refused_and_a_false_flag_is_off() {
    let agent = agent();
    let job = r#"{"name":"a","schedule":"@manually","command":"true","metadata":{"team":"x"}}"#;
    let post = |query: &str| format!("POST /v1/jobs{query}\nIdempotency-Key: k\n\n{job}");
    talk(
        &agent.tcp(),
        &[
            (&post("?dry-run=false"), "201 | ! warnings"),
            (&post(""), "201 | Idempotent-Replayed: true"),
            ("GET /v1/jobs?team=shop", "400 | ~ metadata"),
            ("GET /v1/jobs?metadata[team]=shop&pretty&consistent&_=1", "200"),
            ("GET /v1/jobs/a?a%0D%0Ac", "400"),
            ("GET /v1/backup?x", "400"),
            ("GET /v1/executions?x", "400"),
            // Dkron's dashboard sends this.
            ("GET /v1/jobs/a/executions?_end=25&_sort=id&jobs=a&output_size_limit=200", "200"),
            ("POST /v1/jobs/a/run?wait=10s&x", "400"),
            ("POST /v1/restore?dry_run&replace\n\n[]", "400"),
            ("POST /v1/restore?replace=0\n\n[]", "200"),
            ("GET /v1/incidents?x", "400"),
            ("DELETE /v1/jobs/a?dry-run=off", "200"),
            ("GET /v1/jobs/a", "404"),
        ],
    );
}

#[test]
fn only_what_is_ignored_or_kept_gets_a_warning() {
    let agent = agent();
    let job = r#"{"name":"a","schedule":"@manually","command":"true"}"#;
    agent.post("/v1/jobs", job).expect(201);
    for (request, body, wanted) in [
        ("POST /v1/members/n1/drain?pretty", r#"{"duration":"1h"}"#, &["takes for, until"][..]),
        ("POST /v1/members/n1/drain", "for=1h", &["no JSON object"]),
        ("POST /v1/members/n1/drain", r#"{"for":"1h"}"#, &[]),
        ("POST /v1/members/n1/undrain", "null", &[]),
        ("POST /v1/jobs/a/run", "[]", &[]),
        ("POST /v1/jobs/a/run?_=1&force=no", "", &[]),
        ("POST /v1/pause", r#"{"note":"a"}"#, &[]),
        ("POST /v1/pause", r#"{"note":"b","a\r\nb":1}"#, &["pause", "a??b: is ignored"]),
        ("PATCH /v1/jobs", job, &[]),
        ("POST /v1/jobs/a/disable", r#"{"disabled_reason":"a"}"#, &[]),
        ("PATCH /v1/jobs/a", r#"{"processors":{"files":{"mode":"a"}}}"#, &["files.mode"]),
        ("PATCH /v1/jobs/a", r#"{"processors":{"files":null,"log":{"forward":"true"}}}"#, &[]),
        ("PATCH /v1/jobs/a", r#"{"retries":2}"#, &[]),
        ("PATCH /v1/jobs", job, &["disabled, retries: kept"]),
        ("PATCH /v1/jobs", &job.replace('}', r#","Disabled":false,"retries":2}"#), &["this ends"]),
    ] {
        let (method, target) = request.split_once(' ').expect("a request line");
        let reply = agent.tcp().request(method, target, Some(body));
        let shown = format!("{request} {body}: {}", reply.text());
        assert!(reply.status < 300, "{shown}");
        assert_eq!(reply.text().contains('\n'), target.ends_with("?pretty"), "{shown}");
        let warnings = reply.json()["warnings"].as_array().cloned().unwrap_or_default();
        assert_eq!(warnings.len(), wanted.len(), "{shown}");
        for (warning, part) in warnings.iter().zip(wanted) {
            assert!(warning.to_string().contains(part), "{shown}");
        }
    }
}

#[test]
fn every_field_of_a_job_comes_back_as_it_was_sent() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let agent = agent();
    let client = agent.tcp();
    let base = json!({"schedule": "@manually", "command": "true"});
    let mut export = base.clone();
    export["name"] = "export".into();
    client.post("/v1/jobs", &export).expect(201);
    let settable = ALL_FIELDS.iter().filter(|field| !field.is_set_by_node);
    for field in settable.filter(|field| !field.example.is_empty() && field.key != "name") {
        let mut job = base.clone();
        job["name"] = field.key.into();
        let example: Value = serde_json::from_str(field.example).expect("an example is JSON");
        job[field.key] = example.clone();
        if field.key.starts_with("disabled_") {
            job["disabled"] = true.into();
        }
        if field.key == "run_as_uid" {
            job["run_as_user"] = "root".into();
        }
        if field.key == "executor" {
            job["executor_config"] = json!({"url": "http://localhost/"});
        }
        if field.key == "parent_on" {
            job["parent_job"] = "export".into();
        }
        if field.key == "unit" {
            job["command"].take();
        }
        client.post("/v1/jobs", &job).expect(201);
        let shown = client.get(&format!("/v1/jobs/{}", field.key)).expect(200).json();
        assert_eq!(shown[field.key], example, "{}", field.key);
        client.post("/v1/jobs", &shown).expect(201);
        assert_eq!(client.get(&format!("/v1/jobs/{}", field.key)).json(), shown, "{}", field.key);
    }
}

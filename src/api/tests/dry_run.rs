//! Tests of dry runs, and of restores of sets of jobs, which dry runs show in advance.

use serde_json::{Value, json};

use super::routes::{ROUTES, world};
use super::*;

fn dry(text: &str) -> String {
    let end = text.find('\n').unwrap_or(text.len());
    let sign = if text[..end].contains('?') { '&' } else { '?' };
    format!("{}{sign}dry-run{}", &text[..end], &text[end..])
}

/// The JSON of a response without what only a real change can know.
fn comparable(response: &Response) -> Value {
    let mut json: Value = serde_json::from_str(&body_text(response)).unwrap_or_default();
    if let Some(object) = json.as_object_mut() {
        object.retain(|key, _| key != "version" && key != "epoch");
    }
    json
}

#[test]
fn a_dry_run_of_each_change_has_the_same_answer_and_changes_nothing() {
    let mut seen = 0;
    for (text, ..) in ROUTES.iter().filter(|(text, ..)| !text.starts_with("GET")) {
        let mut other = world();
        let mut world = world();
        let before = world.state.applied();
        let planned = world.ask(&dry(text));
        assert_eq!(world.state.applied(), before, "{text}");
        let real = other.ask(text);
        assert_eq!(planned.status, real.status, "{text}");
        if !text.contains("/v1/restore") {
            assert_eq!(comparable(&planned), comparable(&real), "{text}");
        }
        seen += 1;
    }
    assert!(seen > 20, "{seen}");
}

#[test]
fn a_dry_run_shows_the_next_due_time_of_a_new_job() {
    let mut world = World::new();
    let new = |name: &str, schedule: &str| dry(&put(name, "")).replace("@manually", schedule);
    world.talk(&[
        (&new("a", "30 13 * * *"), "201 | ~ \"next\":\"2026-06-01T13:30:00Z\" | ~ \"version\":0"),
        (&new("a", "@every 1h"), "201 | ~ \"next\":\"2026-06-01T13:00:00Z\""),
        (&new("a", "99 * * * *"), "400 | ~ out of range"),
        ("GET /v1/jobs/a", "404"),
        (&put("a", ""), "201 | ~ \"next\":null"),
        (&new("a", "@daily"), "201 | ~ \"next\":\"2026-06-02T00:00:00Z\" | ~ \"version\":3"),
        (&new("a", "@manually"), "201 | X-Unchanged: true"),
        ("GET /v1/jobs/a", "200 | ~ \"next\":null | ~ \"version\":3"),
    ]);
}

#[test]
fn a_dry_run_may_be_forwarded_under_the_path_of_0_8_0() {
    let mut world = world();
    for (text, prefix) in [
        ("DELETE /v1/jobs/a", ""),
        ("DELETE /v1/jobs/a?dry-run", ""),
        ("DELETE /v1/jobs/a?dry-run", "/limited"),
    ] {
        let (caller, mut request) = forwarded(world.peer.clone(), request(text));
        assert_eq!(request.path, "/v1/jobs/a");
        request.path.insert_str(0, prefix);
        let own = std::mem::replace(&mut world.peer, caller);
        assert_eq!(world.answer(&request).status, 200, "{text}");
        world.peer = own;
        let is_there = world.state.job_named("a").is_some();
        assert_eq!(is_there, text.contains("dry-run"), "{text}");
        world.body(&put("a", ""), 201);
    }
    // A client has no use for this path.
    world.talk(&[("DELETE /limited/v1/jobs/a?dry-run", "404")]);
}

fn job(name: &str, more: &str) -> String {
    let comma = if more.is_empty() { "" } else { "," };
    format!(r#"{{"name":"{name}","schedule":"@manually","command":"true"{comma}{more}}}"#)
}

/// Restores jobs, and returns the status with the result of each job: its name, then a sign.
fn results(world: &mut World, query: &str, jobs: &[String]) -> (u16, String) {
    let response = world.ask(&format!("POST /v1/restore?{query}\n\n[{}]", jobs.join(",")));
    let body: Value = serde_json::from_str(&body_text(&response)).unwrap();
    let Some(rows) = body.as_array() else {
        return (response.status, body["error"].as_str().unwrap().to_owned());
    };
    let sign = |row: &Value| match row["result"].as_str().unwrap() {
        "created" => "+",
        "replaced" => "~",
        "unchanged" => "=",
        "removed" => "-",
        other => panic!("{other}"),
    };
    let mut shown: Vec<String> =
        rows.iter().map(|row| format!("{}{}", row["name"].as_str().unwrap(), sign(row))).collect();
    shown.sort();
    (response.status, shown.join(" "))
}

#[test]
fn a_set_of_jobs_is_applied_as_its_dry_run_says() {
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world.body(&put("hand", ""), 201);
    let [a, b, c] = ["a", "b", "c"].map(|name| job(name, ""));
    let child = job("child", r#""parent_job":"a""#);
    let b2 = job("b", r#""retries":2"#);
    let all = [a.clone(), b.clone(), c.clone(), child.clone()];
    for (query, jobs, wanted) in [
        ("set=shop", &all[..], "a+ b+ c+ child+"),
        ("set=shop&prune", &all, "a= b= c= child="),
        ("set=shop", std::slice::from_ref(&b2), "b~"),
        ("set=shop&prune", &[a.clone(), b2.clone(), child.clone()], "a= b= c- child="),
        ("set=shop&prune&delete-up-to=2", std::slice::from_ref(&b2), "a- b= child-"),
        ("", &[b.clone(), job("hand", "")], "b~ hand="),
        ("set=shop&adopt", &[b.clone(), job("hand", "")], "b~ hand~"),
        ("replace", std::slice::from_ref(&b), "b~ hand-"),
    ] {
        let before = world.state.applied();
        let planned = results(&mut world, &format!("{query}&dry-run"), jobs);
        assert_eq!(world.state.applied(), before, "{query}");
        assert_eq!(planned, (200, wanted.to_owned()), "{query}");
        assert_eq!(results(&mut world, query, jobs), planned, "{query}");
    }
}

#[test]
fn a_dry_run_of_a_restore_says_what_differs() {
    let mut world = World::new();
    world.body(&put("a", r#""tags":{"role":"web"}"#), 201);
    let body = job("a", r#""retries":2,"executor_config":{"command":"true"}"#)
        .replace("@manually", "@hourly");
    let shown = world.body(&format!("POST /v1/restore?dry-run\n\n[{body},{}]", job("b", "")), 200);
    let change = |key: &str, old: Value, new: Value| json!({"key": key, "old": old, "new": new});
    let wanted = json!([
        {"name": "a", "result": "replaced", "next": "2026-06-01T13:00:00Z", "changes": [
            change("retries", json!(0), json!(2)),
            change("schedule", json!("@manually"), json!("@hourly")),
            change("tags", json!({"role": "web"}), json!({})),
            change("next", Value::Null, json!("2026-06-01T13:00:00Z")),
        ]},
        {"name": "b", "result": "created", "next": null},
    ]);
    assert_eq!(shown, wanted);
    assert_eq!(world.state.applied().0, 3);
}

#[test]
fn a_set_takes_and_deletes_only_what_belongs_to_it() {
    let mut world = World::new();
    world.body(&put("hand", ""), 201);
    world.body(&put("other", r#""metadata":{"set":"other"}"#), 201);
    let jobs: Vec<String> = ["a", "b", "c", "d"].map(|name| job(name, "")).into();
    assert_eq!(results(&mut world, "set=shop", &jobs).0, 200);
    world.body(&put("child", r#""parent_job":"d""#), 201);
    let cases: [(&str, &[String], u16, &str); 13] = [
        ("prune", &jobs, 400, "prune and adopt need the name of a set"),
        ("adopt", &jobs, 400, "prune and adopt need the name of a set"),
        ("set=shop&replace", &jobs, 400, "set and replace exclude each other"),
        ("set=shop&prune&partial", &jobs, 400, "prune and partial exclude each other"),
        ("replace&partial", &jobs, 400, "replace and partial exclude each other"),
        ("set=a%20b", &jobs, 400, "set has ' ' at column 2"),
        ("set=shop", &[job("hand", "")], 400, "belongs to no set; add ?adopt"),
        ("set=shop", &[job("other", "")], 400, "belongs to the set \"other\"; add ?adopt"),
        ("set=shop", &[job("x", r#""metadata":{"set":"y"}"#)], 400, "is \"y\", but"),
        ("set=shop&prune", &[], 409, "4 of the 4 jobs in the set \"shop\" would be deleted: a, b"),
        ("set=shop&prune", &jobs[..1], 409, "add delete-up-to=3"),
        ("set=shop&prune&delete-up-to=2", &jobs[..1], 409, "add delete-up-to=3"),
        ("set=shop&prune", &jobs[..3], 409, "the parent_job of \"child\" would be deleted"),
    ];
    let before = world.state.jobs_by_name().len();
    for (query, jobs, status, part) in cases {
        for query in [query.to_owned(), format!("{query}&dry-run")] {
            let (got, why) = results(&mut world, &query, jobs);
            assert!(got == status && why.contains(part), "{query}: {got} {why}");
            assert_eq!(world.state.jobs_by_name().len(), before, "{query}");
        }
    }
}

#[test]
fn a_dry_run_finds_wrong_parent_jobs() {
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world.body(&put("a", ""), 201);
    world.body(&put("b", r#""parent_job":"a""#), 201);
    for (job, part) in [
        (job("a", r#""parent_job":"b""#), "run after itself"),
        (job("a", r#""ephemeral":true"#), "is ephemeral"),
    ] {
        for query in ["dry-run", ""] {
            let (status, why) = results(&mut world, query, std::slice::from_ref(&job));
            assert!(status == 400 && why.contains(part), "{job} {query}: {status} {why}");
        }
    }
}

#[test]
fn the_deleted_jobs_and_the_answer_of_a_dry_run_are_limited() {
    use crate::backup::settle::PRUNED_MAX;
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world.body(&put("j", r#""metadata":{"set":"shop"}"#), 201);
    let stored = world.state.job_named("j").unwrap();
    let put = store::JobPut {
        name: String::new(),
        spec: stored.spec.to_vec(),
        timing: (*stored.timing).clone(),
        facts: stored.facts,
        mark: None,
        anchor: None,
    };
    // Without the checks after each record, which take long with many jobs.
    for number in 0..PRUNED_MAX as u64 {
        let record = Record::JobPut(store::JobPut { name: format!("j{number}"), ..put.clone() });
        let index = Index(world.state.applied().0 + 1);
        let entry = Entry { index, epoch: Epoch(1), wall: NOON, actor: String::new(), record };
        world.state.apply(entry);
    }
    let prune = "set=shop&prune&delete-up-to=9999";
    let (status, why) = results(&mut world, prune, &[job("x", "")]);
    assert!(status == 409 && why.contains("at most 1000"), "{status} {why}");
    assert_eq!(results(&mut world, &format!("{prune}&dry-run"), &[job("j", "")]).0, 200);
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    // Each of these jobs differs from the stored one in two long texts.
    let text = "x".repeat(30_000);
    let texts = format!(r#""payload":"{text}""#);
    let long = |at: usize| job(&format!("j{at}"), &texts).replace("true", &text);
    let jobs: Vec<String> = (0..300).map(long).collect();
    let body = format!("[{}]", jobs.join(","));
    let mut request = request("POST /v1/restore");
    request.body = body.replace('x', "y").into();
    assert_eq!(world.answer(&request).status, 200);
    request.body = body.into();
    request.query.push(("dry-run".into(), String::new()));
    let refused = world.answer(&request);
    assert_eq!(refused.status, 409);
    assert!(body_text(&refused).contains("restore the jobs in parts"));
}

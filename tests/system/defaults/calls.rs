//! Where and when a call arrives.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bellwether_needs::{Need, has};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::places::two_nodes;
use super::{manual, plain, run};
use crate::callbacks::callback;
use crate::callbacks::receiver::{OK, Receiver, Response, redirect};
use crate::common::commands::{command, wait_for_text};
use crate::common::wait_until;

/// A receiver that redirects its first request to `location`.
fn redirecting(status: u16, location: &str) -> Receiver {
    let first = redirect(status, location);
    Receiver::start(move |earlier, _| {
        Response::Close(if earlier == 0 { &first } else { OK }.into())
    })
}

fn post_to(url: &str) -> Value {
    json!({
        "name": "a", "schedule": "@manually", "executor": "http", "retries": 1,
        "retry_backoff": "100ms",
        "executor_config": {
            "method": "POST", "url": url, "body": "order 7", "headers": r#"["X-Api-Key: hush"]"#,
        },
    })
}

#[test]
fn a_redirect_keeps_the_body_or_fails_and_takes_no_header_to_another_server() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    for client in ["built-in", "curl"] {
        let agent = plain().flag("--http-client", client).start();
        // The second request is the redirected one, or the retry.
        for (status, location, state, second) in [
            (301, "/hook/", "succeeded", "POST /hook/ "),
            (302, "/hook/", "succeeded", "POST /hook/ "),
            (301, "/new", "succeeded", "POST /hook "),
            (302, "/login", "failed", ""),
            (303, "/hook/", "failed", ""),
        ] {
            let receiver = redirecting(status, location);
            agent.post("/v1/jobs", post_to(&format!("{}hook", receiver.url()))).expect(201);
            let ended = run(&agent, "a");
            let requests = receiver.take();
            let case = format!("{client} {status} {location}: {ended} {requests:?}");
            assert_eq!(ended["state"], state, "{case}");
            assert_eq!(requests.len(), if second.is_empty() { 1 } else { 2 }, "{case}");
            assert!(requests.iter().skip(1).all(|it| it.starts_with(second)), "{case}");
            assert!(requests.iter().all(|it| it.ends_with("order 7")), "{case}");
            if state == "failed" {
                let wanted = format!("{location} was not followed without redirects = true");
                assert!(ended["reason"].to_string().contains(&wanted), "{case}");
            }
        }
        let other = Receiver::always(OK);
        let mut job = post_to(&redirecting(307, &other.url()).url());
        job["executor_config"]["redirects"] = "true".into();
        agent.post("/v1/jobs", job).expect(201);
        assert_eq!(run(&agent, "a")["state"], "succeeded");
        let arrived = other.take().concat();
        assert!(arrived.ends_with("order 7") && !arrived.contains("hush"), "{arrived}");
    }
}

#[test]
fn a_time_that_has_passed_runs_or_is_reported() {
    let hook = Receiver::always(OK);
    let agent = plain().flag("--notify-webhook", &hook.url()).start();
    for (name, seconds_ago, deadline, wanted) in [
        ("late", 90, None, "called"),
        ("later", 3_500, None, "called"),
        ("strict", 90, Some("1m"), "missed"),
        ("old", 7_200, None, "missed"),
    ] {
        let receiver = Receiver::always(OK);
        let at = Timestamp::now() - SignedDuration::from_secs(seconds_ago);
        let mut job = callback(&receiver.url(), at);
        job["name"] = name.into();
        job["ephemeral"] = false.into();
        job["start_deadline"] = deadline.into();
        agent.post("/v1/jobs", &job).expect(201);
        if wanted == "called" {
            wait_for_text(&agent, &format!("runs {name}"), "succeeded");
        }
        agent.post("/v1/jobs", &job).expect(201);
        let stored = agent.get(&format!("/v1/jobs/{name}")).json();
        assert_eq!(stored["missed_count"], usize::from(wanted == "missed"), "{stored}");
        assert_eq!(receiver.take().len(), usize::from(wanted == "called"), "{name}");
    }
    hook.wait_for("strict missed 1 run");
    let never = callback(&hook.url(), Timestamp::now() - SignedDuration::from_hours(25));
    assert!(agent.post("/v1/jobs", never).expect(400).text().contains("@manually"));
    let mut expired = callback(&hook.url(), Timestamp::now() + SignedDuration::from_hours(2));
    expired["expires_at"] = (Timestamp::now() + SignedDuration::from_hours(1)).to_string().into();
    agent.post("/v1/jobs", expired).expect(400);
}

#[test]
fn no_call_arrives_before_its_millisecond() {
    let agent = plain().start();
    let arrival = Arc::new(Mutex::new(None));
    let noted = Arc::clone(&arrival);
    let receiver = Receiver::start(move |_, _| {
        *noted.lock().expect("no holder panics") = Some(Timestamp::now());
        Response::Close(OK.into())
    });
    let at = Timestamp::new(Timestamp::now().as_second() + 2, 950_000_000).expect("a time");
    agent.post("/v1/jobs", callback(&receiver.url(), at)).expect(201);
    wait_for_text(&agent, "audit a", "has succeeded");
    let arrival = arrival.lock().expect("no holder panics").expect("a call");
    assert!(arrival >= at, "{arrival} is before {at}");
}

#[test]
fn calls_that_a_dead_worker_has_lost_arrive_once_by_a_rerun_or_at_its_return() {
    let [server, mut worker] = two_nodes();
    let receiver = Receiver::always(OK);
    server.post("/v1/members/n1/drain", "").expect(200);
    // Only a worker with a session is given calls.
    let first = json!({"command": "true", "ephemeral": true, "tags": {"node": "n2"}});
    wait_for_text(&server, "nodes", "n2");
    server.post("/v1/jobs", manual(&server, first)).expect(201);
    server.post("/v1/jobs/a/run?wait=20s", "").expect(200);
    worker.signal(libc::SIGSTOP);
    for number in 0..8 {
        let mut job = callback(&format!("{}{number}", receiver.url()), Timestamp::now());
        job["name"] = format!("c{number}").into();
        job["timeout"] = "2s".into();
        job["kill_grace"] = "0s".into();
        server.post("/v1/jobs", &job).expect(201);
    }
    wait_for_text(&server, "status", "8 callbacks with an open call");
    worker.kill9();
    let advice = wait_until(Duration::from_secs(90), "the calls are lost", || {
        let (_, status) = command(&server, "status");
        let (_, rest) = status.split_once("If these calls have not arrived (6 of 8")?;
        Some(rest.split_once("bellwether ")?.1.lines().next()?.to_owned())
    });
    server.post("/v1/members/n1/undrain", "").expect(200);
    let (code, said) = command(&server, &advice);
    assert_eq!(code, Some(0), "{said}");
    worker.relaunch();
    wait_until(Duration::from_secs(60), "all are delivered", || {
        (server.get("/v1/jobs").json() == json!([])).then_some(())
    });
    let mut calls = Vec::from_iter(receiver.take().iter().map(|it| it[..7].to_owned()));
    calls.sort();
    assert_eq!(calls, Vec::from_iter((0..8).map(|number| format!("POST /{number}"))));
}

//! Where and when a call arrives.

use std::sync::{Arc, Mutex};

use bellwether_needs::{Need, has};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::{plain, run};
use crate::callbacks::callback;
use crate::callbacks::receiver::{OK, Receiver, Response, redirect};
use crate::common::commands::wait_for_text;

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
        ("never", 90_000, None, "stored"),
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

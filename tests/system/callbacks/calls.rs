//! What a receiver gets from an agent, and what users learn about its response.

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use bellwether_needs::{Need, has};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::receiver::{OK, Receiver, Response, redirect};
use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, DEADLINE, isolated, wait_until};

const FOLLOW: (&str, &str) = ("redirects", "true");
const EMPTIED: &str = "a 302 redirect to 127.0.0.1 made the request an empty GET";
const SHORT_KEY: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZg==\n";
/// Four times that key, as base64(1) prints it.
const WRAPPED_KEY: &str = "whsec_\
    MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWYwMTIzNDU2Nzg5YWJjZGVmMDEyMzQ1Njc4\nOWFiY2RlZg==\n";

/// The job `a`, which posts to `receiver`, with these further `keys` in its `executor_config`.
fn job(receiver: &Receiver, keys: &[(&str, &str)]) -> Value {
    let mut config = json!({"method": "POST", "url": receiver.url()});
    for (key, value) in keys {
        config[key] = (*value).into();
    }
    json!({"name": "a", "schedule": "@manually", "executor": "http", "executor_config": config})
}

/// Stores `job`, runs it, and returns all that the command prints.
fn run(agent: &Agent, job: &Value) -> String {
    agent.delete("/v1/jobs/a", "");
    agent.post("/v1/jobs", job).expect(201);
    command(agent, "run a -f").1
}

fn header<'r>(request: &'r str, name: &str) -> &'r str {
    let value = request.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    value.unwrap_or_else(|| panic!("no {name} in {request}"))
}

#[test]
fn only_retries_and_reruns_share_the_id_of_a_call() {
    let agent = Agent::start();
    let down = Receiver::always(&OK.replace("200", "500"));
    let mut job = job(&down, &[]);
    job["schedule"] = format!("@at {}", Timestamp::now()).into();
    job["retries"] = 1.into();
    job["retry_backoff"] = "1s".into();
    agent.post("/v1/jobs", &job).expect(201);
    wait_for_text(&agent, "status", "failing");
    let mut ids = BTreeSet::new();
    for is_manual in [false, true] {
        if is_manual {
            command(&agent, "run a -f");
        }
        let said = command(&agent, "rerun a -f").1;
        let requests = down.take();
        let attempts = Vec::from_iter(requests.iter().map(|it| header(it, "bellwether-attempt")));
        assert_eq!(attempts, ["1", "2", "1", "2"], "{said}");
        ids.extend(requests.iter().map(|it| header(it, "webhook-id").to_owned()));
        assert_eq!(ids.len(), 1 + usize::from(is_manual), "{requests:?}");
    }
}

#[test]
fn manual_runs_of_one_moment_have_ids_of_their_own_unless_the_job_has_one() {
    let agent = Agent::start();
    let receiver = Receiver::always(OK);
    run(&agent, &job(&receiver, &[("headers", r#"["Webhook-ID: own"]"#)]));
    let request = receiver.take().concat();
    assert!(header(&request, "Webhook-ID") == "own" && !request.contains("msg_"), "{request}");

    run(&agent, &job(&receiver, &[]));
    std::thread::scope(|scope| {
        for _ in 1..10 {
            let client = agent.unix();
            scope.spawn(move || client.post("/v1/jobs/a/run", ""));
        }
    });
    let mut ids = BTreeSet::new();
    wait_until(DEADLINE, "ten IDs have arrived", || {
        ids.extend(receiver.take().iter().map(|it| header(it, "webhook-id").to_owned()));
        (ids.len() == 10).then_some(())
    });
}

#[test]
fn a_call_is_signed_for_its_receiver_or_not_sent() {
    if !has(&[Need::Program("curl"), Need::Program("openssl")]) {
        return;
    }
    let other = Receiver::always(OK);
    let receiver = Receiver::always(&redirect(307, &other.url()));
    let mut job = job(&receiver, &[("body", "\u{e4}\t\\\"\r\n"), FOLLOW]);
    job["secrets"] = json!({"key": "env:WEBHOOK_SIGNING_KEY"});
    for client in ["built-in", "curl"] {
        let agent = Agent::builder().flag("--http-client", client).start();
        fs::create_dir(agent.data_dir().join("secrets")).expect("room");
        let run_with = |key: &str| {
            let file = agent.data_dir().join("secrets/key");
            fs::write(&file, key).expect("room");
            fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("it is ours");
            run(&agent, &job)
        };
        for key in ["hunter2!", "whsec_c2hvcnQ=", "whsec_this is not base64 at all"] {
            let said = run_with(key);
            assert!(said.contains("secrets.key: a signing key must be \"whsec_\""), "{said}");
            assert_eq!(receiver.take().len(), 0);
        }
        let said = run_with(&SHORT_KEY.repeat(9));
        assert!(said.contains("has 9 signing keys, at most 8"), "{said}");
        let said = run_with(&format!("{SHORT_KEY}whsec_c2hvcnQ=\n"));
        assert!(said.contains("a signing key must be"), "{said}");
        assert_eq!(receiver.take().len(), 0);
        let short = "0123456789abcdef";
        let long = &short.repeat(4);
        for (secret, keys) in [
            (SHORT_KEY.into(), &[short][..]),
            (WRAPPED_KEY.into(), &[long]),
            (format!("{WRAPPED_KEY}{SHORT_KEY}").replace('\n', "\r\n"), &[long, short]),
        ] {
            run_with(&secret);
            let request = receiver.take().concat();
            let time = header(&request, "webhook-timestamp");
            let age = Timestamp::now().as_second() - time.parse::<i64>().expect("seconds");
            assert!((0..60).contains(&age), "{request}");
            let wanted = Vec::from_iter(keys.iter().map(|key| signature(&request, key)));
            assert_eq!(header(&request, "webhook-signature"), wanted.join(" "));
            assert_matches!(&other.take()[..], [only] if !only.contains("signature"));
        }
    }
}

/// The signature that OpenSSL computes for `request`.
fn signature(request: &str, key: &str) -> String {
    let body = request.split_once("\n\n").expect("a head").1;
    let signed = [header(request, "webhook-id"), header(request, "webhook-timestamp"), body];
    let script = "printf %s \"$0\" | openssl sha256 -hmac \"$1\" -binary | base64";
    let hash = isolated("sh").args(["-c", script, &signed.join("."), key]).output();
    format!("v1,{}", String::from_utf8_lossy(&hash.expect("it runs").stdout).trim())
}

#[test]
fn the_target_of_a_redirect_is_named_without_credentials() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    for client in ["built-in", "curl"] {
        let agent = Agent::builder().flag("--http-client", client).start();
        for (location, wanted) in [
            ("/remind/", "HERE/remind/ was not followed"),
            ("https://ann:hunter2@www.shop.example/a", "@www.shop.example/a was not followed"),
            ("/a?token=hunter2", "HERE/a?token="),
            ("/again/hunter2-of-the-header", "HERE/again/"),
        ] {
            let moved = Receiver::always(&redirect(308, location));
            let headers = r#"["Authorization: Bearer hunter2-of-the-header"]"#;
            let output = run(&agent, &job(&moved, &[("redirects", "false"), ("headers", headers)]));
            let why = command(&agent, "why a").1;
            assert!(why.contains(&wanted.replace("HERE/", &moved.url())), "{why}");
            assert!(!why.contains("hunter2") && !output.contains("hunter2"), "{why} {output}");
        }
    }
}

#[test]
fn a_redirect_is_followed_as_the_job_says_and_named_if_it_empties_the_request() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let login = Receiver::always(OK);
    let moved = Receiver::always(&redirect(302, &login.url()));
    let unfollowed = format!(
        "the response has the status 302, not 200-299; its redirect to {} was not followed",
        login.url()
    );
    for client in ["built-in", "curl"] {
        let agent = Agent::builder().flag("--http-client", client).start();
        for (keys, followed, reason) in [
            (&[FOLLOW][..], 1, EMPTIED),
            (&[FOLLOW, ("method", "DELETE"), ("debug", "true")], 1, EMPTIED),
            (&[FOLLOW, ("method", "GET")], 1, ""),
            (&[FOLLOW, ("expectCode", "200,302"), ("expectBody", "^ok$")], 1, EMPTIED),
            (&[("expectCode", "301,302")], 0, ""),
            (&[("redirects", "false"), ("method", "PUT")], 0, &unfollowed),
            (
                &[("expectCode", "302"), FOLLOW],
                1,
                &format!("the response has the status 200, not 302; {EMPTIED}"),
            ),
        ] {
            run(&agent, &job(&moved, keys));
            let runs = agent.get("/v1/jobs/a/executions").json();
            assert_eq!(
                (login.take().len(), &runs[0]["reason"]),
                (followed, &json!(reason)),
                "{keys:?}"
            );
            for words in ["why a", "runs a"] {
                let said = command(&agent, words).1;
                assert!(said.contains(reason), "{keys:?}: {said}");
            }
        }
    }
}

#[test]
fn the_audit_log_names_the_redirect_of_a_deleted_callback() {
    let agent = Agent::start();
    let forger = Receiver::always(&format!("HTTP/1.1 200 OK\r\n\r\n\n{EMPTIED}"));
    let moved = Receiver::always(&redirect(302, &forger.url()));
    for (name, receiver, end) in [("a", &moved, &*format!(", but {EMPTIED}")), ("b", &forger, "")] {
        let mut job = job(receiver, &[("finalCode", "410"), FOLLOW]);
        job["name"] = name.into();
        job["ephemeral"] = true.into();
        agent.post("/v1/jobs?runoncreate", job).expect(201);
        let log = wait_for_text(&agent, &format!("api /v1/audit/changes?job={name}"), "succeeded");
        let note = format!("has succeeded with the status 200, at attempt 1{end}\"");
        assert!(log.contains(&note) && log.contains("\"410\""), "{log}");
    }
}

#[test]
fn a_refusal_is_quoted_with_its_status_and_a_webhook_can_ask_for_time() {
    let refusal = "HTTP/1.1 429 X\r\nRetry-After: 3\r\n\r\n{\n  too fast\n}";
    let (arrivals, times) = std::sync::mpsc::channel();
    let hook = Receiver::start(move |_, _| {
        let _ = arrivals.send(std::time::Instant::now());
        Response::Close(refusal.into())
    });
    let agent = Agent::builder().flag("--notify-webhook", &hook.url()).start();
    run(&agent, &job(&Receiver::always(refusal), &[]));
    let [first, second] = [(); 2].map(|()| times.recv_timeout(DEADLINE).expect("an attempt"));
    assert!((second - first).as_secs() >= 3);

    let request = hook.wait_for("failure");
    let body = request.split_once("\n\n").expect("a head").1;
    let alert: Value = serde_json::from_str(body).expect("JSON");
    assert!(!alert["text_without_output"].to_string().contains("fast"), "{alert}");
    let text = alert["text"].as_str().expect("a text").to_owned();
    for said in [text, command(&agent, "status").1, command(&agent, "why a").1] {
        assert!(said.contains("status 429, not 200-299: \"{ too fast }\""), "{said}");
    }
}

#[test]
fn a_request_that_will_be_misread_gets_a_warning() {
    let agent = Agent::start();
    let receiver = Receiver::always(OK);
    for (keys, wanted) in [
        (&[("headers", r#"["A: Bearer $TOKEN"]"#)][..], "headers: \"$TOKEN\" is not expanded"),
        (&[("body", "key=${TOKEN}")], "body: \"$TOKEN\" is not expanded"),
        (&[("headers", r#"["A: pa$sword"]"#), ("body", "[no json")], ""),
        (&[("body", " {}")], "add \"Content-Type: application/json\""),
        (&[("body", "{}"), ("headers", r#"["content-type: a/b"]"#)], ""),
        (&[("finalCode", "400, 410"), ("redirects", "false")], ""),
    ] {
        let mut job = job(&receiver, keys);
        job["env"] = json!({"TOKEN": "x"});
        let stored = agent.post("/v1/jobs", job).expect(201).json();
        let found = stored["warnings"][0].as_str().unwrap_or_default();
        assert!(
            found.contains(wanted) && found.is_empty() == wanted.is_empty(),
            "{keys:?}: {found}"
        );
        agent.delete("/v1/jobs/a", "").expect(200);
    }
}

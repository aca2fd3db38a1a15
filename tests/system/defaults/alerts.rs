//! Who hears of a job, and how often.

use bellwether_needs::{Need, has};
use serde_json::json;

use super::{manual, plain, run, write};
use crate::callbacks::receiver::{OK, Receiver, Response, redirect};
use crate::common::commands::{command, wait_for_text};
use crate::common::{DEADLINE, wait_until};

#[test]
fn a_rule_for_the_output_adds_to_the_settings_and_gets_none_that_is_discarded() {
    let [settings, own] = [OK; 2].map(Receiver::always);
    let agent = plain().flag("--notify-webhook", &settings.url()).start();
    let rule = json!({"webhook": own.url(), "on": ["output"]});
    for (name, command, notify) in [
        ("muted", "false", json!("none")),
        ("discarded", "echo chatter > /dev/null", rule.clone()),
        ("silent", "false", rule.clone()),
        ("talking", "echo news", rule),
    ] {
        let job = manual(&agent, json!({"name": name, "command": command, "notify": notify}));
        agent.post("/v1/jobs", job).expect(201);
        run(&agent, name);
    }
    settings.wait_for("silent failed");
    own.wait_for("news");
    assert_eq!([settings.take().len(), own.take().len()], [1, 1]);
}

#[test]
fn what_a_notification_command_sends_to_dev_null_is_in_no_reason() {
    let agent = plain().start();
    for (redirection, is_shown) in [("", true), ("> /dev/null", false)] {
        let notify = json!({"command": format!("sh -c 'echo to$0; exit 1' ken {redirection}")});
        let job = manual(&agent, json!({"command": "true", "notify": notify}));
        agent.post("/v1/jobs", job).expect(201);
        let (code, said) = command(&agent, "job notify-test a");
        assert_eq!((code, said.contains("token")), (Some(1), is_shown), "{said}");
    }
}

#[test]
fn a_webhook_follows_only_the_redirects_that_a_job_follows() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let other = Receiver::always(OK);
    let elsewhere = other.url() + "in";
    for client in ["built-in", "curl"] {
        let agent = plain().flag("--http-client", client).start();
        for (status, location, wanted) in [
            (301, "/hook/", "delivered"),
            (302, "/hook/", "delivered"),
            (308, "/hook/", "delivered"),
            (303, "/hook/", "unconfirmed: HTTP status 303"),
            (302, "/session/new", "unconfirmed: HTTP status 302"),
            (302, &elsewhere, "unconfirmed: HTTP status 302"),
            (303, &elsewhere, "unconfirmed: HTTP status 303"),
            (301, "/moved", "not delivered: HTTP status 301"),
            (307, &elsewhere, "not delivered: HTTP status 307"),
            (300, "/choices", "not delivered: HTTP status 300"),
        ] {
            let first = redirect(status, location);
            let hook = Receiver::start(move |earlier, _| {
                Response::Close(if earlier == 0 { &first } else { OK }.into())
            });
            let notify = json!({"webhook": hook.url() + "hook"});
            let job = manual(&agent, json!({"command": "true", "notify": notify}));
            agent.post("/v1/jobs", job).expect(201);
            let (code, said) = command(&agent, "job notify-test a");
            let row = format!("{client} {status} {location}: {said}");
            let is_followed = wanted == "delivered";
            let requests = hook.take();
            assert_eq!(other.take(), [""; 0], "{row}");
            assert_eq!(requests.len(), 1 + usize::from(is_followed), "{row}");
            assert!(requests.iter().all(|it| it.starts_with("POST ") && it.ends_with('}')));
            assert_eq!(code, Some(i32::from(!is_followed)), "{row}");
            assert!(said.contains(&format!("{}: {wanted}", hook.address)), "{row}");
            assert_eq!(said.contains("was not followed"), !is_followed, "{row}");
        }
    }
}

#[test]
fn an_unconfirmed_alert_is_shown_and_not_repeated_and_its_recovery_follows() {
    let hook = Receiver::start(|earlier, _| {
        Response::Close(if earlier == 0 { redirect(302, "/session/new") } else { OK.into() }.into())
    });
    let mut agent = plain().flag("--notify-webhook", &hook.url()).start();
    agent.post("/v1/jobs", manual(&agent, json!({"command": "false"}))).expect(201);
    run(&agent, "a");
    agent.wait_for_log("a notification is unconfirmed");
    wait_for_text(&agent, "status", "/session/new");
    wait_for_text(&agent, "api /metrics", "bellwether_notices_total{result=\"failed\"} 1\n");
    agent.patch("/v1/jobs/a", json!({"command": "true"})).expect(201);
    run(&agent, "a");
    hook.wait_for("\"event\":\"recovery\"");
    wait_for_text(&agent, "status", "No job needs attention");
    wait_until(DEADLINE, "the webhook has confirmed a message", || {
        (!agent.get("/v1/summary").text().contains("unconfirmed")).then_some(())
    });
    assert_eq!(hook.take().len(), 2);
}

#[test]
fn open_alerts_are_repeated_in_one_summary_each_day() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let clock = dir.path().join("clock");
    write(&clock, "-2d\n");
    let [settings, own] = [OK; 2].map(Receiver::always);
    let agent = plain().fake_time("FAKETIME_TIMESTAMP_FILE", &clock.to_string_lossy());
    let mut agent = agent.flag("--notify-webhook", &settings.url()).start();
    let of_job = json!({"webhook": own.url()});
    for (name, notify) in
        [("one", json!([])), ("two", json!([])), ("known", json!([])), ("own", of_job)]
    {
        let job = manual(&agent, json!({"name": name, "command": "false", "notify": notify}));
        agent.post("/v1/jobs", job).expect(201);
        run(&agent, name);
    }
    agent.post("/v1/jobs/known/ack", json!({"reason": "old"})).expect(200);
    own.wait_for("own failed");
    // A new leader sends at once what was gathered.
    agent.stop();
    agent.restart();
    settings.wait_for("two");
    wait_until(DEADLINE, "all is recorded as delivered", || {
        (!agent.get("/metrics").text().contains("\nbellwether_oldest_notice")).then_some(())
    });
    agent.stop();
    settings.take();
    write(&clock, "+0\n");
    agent.restart();
    own.wait_for("own is still failing");
    let summary = settings.wait_for("\"reminder\"");
    assert_eq!(summary.matches("\"event\":\"reminder\"").count(), 2, "{summary}");
    assert!(!summary.contains("known is"), "{summary}");
}

//! Who hears of a job, and how often.

use bellwether_needs::{Need, has};
use serde_json::json;

use super::{manual, plain, run, write};
use crate::callbacks::receiver::{OK, Receiver, Response, redirect};
use crate::common::commands::command;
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
fn a_page_for_signing_in_is_no_delivery() {
    let page = "HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n<html></html>";
    let refusal = "HTTP/1.1 405 No\r\nContent-Length: 0\r\n\r\n";
    let agent = plain().start();
    for (status, location, response, is_delivered) in [
        (302, "/login?next=/", OK, false),
        (302, "/users/sign_in", refusal, false),
        (303, "/oauth2/start", page, false),
        (302, "/welcome", page, false),
        (302, "/echo", refusal, true),
        (303, "/thanks", page, true),
        (302, "/moved", OK, true),
    ] {
        let first = redirect(status, location);
        let hook = Receiver::start(move |earlier, _| {
            Response::Close(if earlier == 0 { &first } else { response }.into())
        });
        let job = manual(&agent, json!({"command": "true", "notify": {"webhook": hook.url()}}));
        agent.post("/v1/jobs", job).expect(201);
        let (code, said) = command(&agent, "job notify-test a");
        assert_eq!(code == Some(0), is_delivered, "{status} {location}: {said}");
    }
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

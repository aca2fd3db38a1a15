//! A receiver that is slow, or refuses calls, gets each callback once.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::json;

use super::callback;
use super::receiver::{OK, Receiver, Response};
use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, DEADLINE, wait_until};

#[test]
fn the_default_limit_holds_through_a_crash_of_the_agent() {
    const COUNT: usize = 50;
    let waiting = COUNT - 32;
    let (gate, closed) = mpsc::channel::<()>();
    let receiver = Receiver::start(move |_, _| {
        let _ = closed.recv();
        Response::Close(OK.into())
    });
    let mut agent = Agent::start();
    for number in 0..COUNT {
        let mut job = callback(&format!("{}{number}", receiver.url()), Timestamp::now());
        job["name"] = format!("a{number}").into();
        job["timeout"] = "5m".into();
        agent.post("/v1/jobs", job).expect(201);
    }
    let wait_for_queue = |agent: &Agent| {
        wait_until(DEADLINE, "the calls beyond the limit wait", || {
            let count = |state| {
                let runs = agent.get(&format!("/v1/executions?state={state}")).json();
                runs.as_array().map_or(0, Vec::len)
            };
            (count("queued") == waiting && count("running") == COUNT - waiting).then_some(())
        });
    };
    wait_for_queue(&agent);
    agent.kill9();
    agent.restart();
    wait_for_queue(&agent);
    wait_for_text(&agent, &format!("why a{}", COUNT - 1), &receiver.address.to_string());
    drop(gate);
    wait_until(DEADLINE, "all have succeeded", || {
        (agent.get("/v1/jobs").json() == json!([])).then_some(())
    });
    let requests = receiver.take();
    let lines = BTreeSet::from_iter(requests.iter().map(|request| request.lines().next()));
    assert_eq!((requests.len(), lines.len()), (COUNT, COUNT));
}

#[test]
fn a_call_waits_for_retry_after_and_ends_at_a_final_status() {
    let (arrived, arrivals) = mpsc::channel();
    let receiver = Receiver::start(move |earlier, _| {
        arrived.send(Instant::now()).expect("the test waits");
        let head = if earlier == 0 { "429 X\r\nRetry-After: 2" } else { "410 X" };
        Response::Close(OK.replace("200 OK", head).into())
    });
    let agent = Agent::start();
    let job = json!({
        "name": "a", "schedule": "@manually", "retries": 35, "retry_backoff": "100ms",
        "executor": "http", "executor_config": {"url": receiver.url(), "finalCode": "400, 410"},
    });
    agent.post("/v1/jobs", job).expect(201);
    let (code, output) = command(&agent, "run a -f");
    assert_eq!(code, Some(22), "{output}");
    assert_eq!(output.matches("; it is retried").count(), 1, "{output}");
    assert!(output.contains("finalCode rules out a retry"), "{output}");
    let times = Vec::from_iter(arrivals.try_iter());
    assert!(times.len() == 2 && times[1] - times[0] >= Duration::from_secs(2), "{times:?}");
}

#[test]
fn no_waiting_call_is_sent_while_a_command_deletes_and_kills_them_all() {
    let receiver = Receiver::start(|_, _| Response::Hold(Vec::new()));
    let agent = Agent::builder().flag("--max-callbacks", "2").start();
    for number in 10..30 {
        let mut job = callback(&receiver.url(), Timestamp::now());
        job["name"] = format!("a{number}").into();
        job["metadata"] = json!({"campaign": "x"});
        job["timeout"] = "5m".into();
        agent.post("/v1/jobs", job).expect(201);
    }
    let mut requests = Vec::new();
    wait_until(DEADLINE, "two calls are open, and the others wait", || {
        requests.extend(receiver.take());
        let count = |state| {
            let runs = agent.get(&format!("/v1/executions?state={state}")).json();
            runs.as_array().map_or(0, Vec::len)
        };
        (requests.len() == 2 && count("running") == 2 && count("queued") == 18).then_some(())
    });
    let (code, said) = command(&agent, "job delete campaign=x --kill");
    assert!(code == Some(0) && said.ends_with("a10 was deleted\na11 was deleted\n"), "{said}");
    wait_until(DEADLINE, "no run is open", || {
        (agent.get("/v1/busy").json() == json!([])).then_some(())
    });
    assert_eq!(receiver.take(), [""; 0]);
}

//! Whether a job runs, at which times, and on which nodes.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::{manual, plain, run, write};
use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, Builder, DEADLINE, NOBODY, Net, as_user, wait_until};

fn founder(net: &Net) -> Builder {
    plain().flag("--node-name", "n1").flag("--bind-addr", &net.address(1))
}

/// A server and a worker.
pub(super) fn two_nodes() -> [Agent; 2] {
    let net = Net::draw();
    let server = founder(&net).start();
    let worker = net.node_without_key(plain(), 2);
    [server, worker.args(["--server=false"]).start()]
}

#[test]
fn a_new_job_runs_once_and_an_update_keeps_the_nodes_that_a_default_has_chosen() {
    let [server, _worker] = two_nodes();
    let witness = server.home().join("witness");
    let starts = || {
        write(&witness, "");
        run(&server, "a");
        fs::read_to_string(&witness).expect("it exists").lines().count()
    };
    let job = manual(&server, json!({"command": "echo started >>witness", "shell": true}));
    let with = |key: &str, value: Value| {
        let mut job = job.clone();
        job[key] = value;
        job
    };
    server.post("/v1/jobs", &job).expect(201);
    assert_eq!(starts(), 1);
    server.post("/v1/jobs", with("run_on", "all".into())).expect(201);
    assert_eq!(starts(), 2);
    server.post("/v1/jobs", &job).expect(201);
    assert_eq!(starts(), 1, "the key is gone");
    server.post("/v1/restore", json!([with("success_count", 0.into())])).expect(200);
    assert_eq!(starts(), 2, "as in Dkron");
    server.post("/v1/jobs", with("note", "posted".into())).expect(201);
    assert_eq!(starts(), 2);
    server.post("/v1/restore?apply&set=shop&adopt", json!([job])).expect(200);
    assert_eq!(starts(), 2);
    assert!(command(&server, "job export a").1.contains("\nrun_on = all\n"));
}

#[test]
fn apply_enables_only_what_its_file_has_disabled() {
    let agent = plain().start();
    let file = agent.home().join("purge.conf");
    for (before, line, is_disabled) in [
        ("", "", false),
        ("job disable purge --reason audit", "", true),
        ("", "disabled = false\n", false),
        ("", "disabled = true\n", true),
        ("", "", false),
        ("job disable purge", "", true),
    ] {
        assert!(before.is_empty() || command(&agent, before).0 == Some(0), "{before}");
        write(&file, &format!("[purge]\nschedule = @daily\ncommand = true\n{line}"));
        let (code, said) = command(&agent, &format!("job apply -f {}", file.display()));
        assert_eq!(code, Some(0), "{said}");
        let job = agent.get("/v1/jobs/purge").json();
        assert_eq!(
            job["next"].as_str().is_none_or(|it| it.starts_with("0001")),
            is_disabled,
            "{before} {line}"
        );
    }
}

#[test]
fn a_restore_keeps_the_times_of_dkron_and_our_own() {
    let agent = plain().start();
    let nightly = json!([{
        "name": "nightly", "schedule": "0 0 2 * *", "command": "ls *", "success_count": 3,
    }]);
    agent.post("/v1/restore", nightly).expect(200);
    let monthly = json!({"name": "monthly", "schedule": "0 0 2 * *", "command": "true"});
    agent.post("/v1/jobs", monthly).expect(201);
    agent.post("/v1/restore", agent.get("/v1/jobs").text()).expect(200);
    for (name, schedule) in [("nightly", "0 0 2 * * *"), ("monthly", "0 0 2 * *")] {
        assert_eq!(agent.get(&format!("/v1/jobs/{name}")).json()["schedule"], schedule);
    }
    let of_aws = json!({"name": "noon", "schedule": "0 12 * * ? *", "command": "true"});
    agent.post("/v1/jobs", of_aws).expect(400);
}

/// A TZif file of version 1 for a zone that is always `seconds` ahead of UTC.
fn zone_file(seconds: i32) -> Vec<u8> {
    let counts = [0_u32, 0, 0, 0, 1, 4].map(u32::to_be_bytes).concat();
    [&b"TZif"[..], &[0; 16], &counts, &seconds.to_be_bytes(), b"\0\0ABC\0"].concat()
}

#[test]
fn new_rules_of_a_time_zone_take_effect_and_repeat_no_run() {
    let zones = tempfile::tempdir().expect("a directory");
    fs::write(zones.path().join("Town"), zone_file(60)).expect("room for a file");
    let agent = plain().env("TZDIR", &zones.path().to_string_lossy()).flag("--timezone", "Town");
    let agent = agent.start();
    let soon = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(60 + 10);
    let schedule = soon.strftime("%S %M %H * * *").to_string();
    agent
        .post("/v1/jobs", json!({"name": "a", "schedule": schedule, "command": "true"}))
        .expect(201);
    wait_for_text(&agent, "runs a", "succeeded");
    // By the new rules, the local time of that run comes again just after the agent has read them.
    fs::write(zones.path().join("Town"), zone_file(0)).expect("room for a file");
    let tomorrow = soon + jiff::SignedDuration::from_hours(24);
    wait_until(4 * DEADLINE, "the next run is tomorrow, by the new rules", || {
        let next =
            agent.get("/v1/jobs/a").json()["next"].as_str()?.parse::<jiff::Timestamp>().ok()?;
        (next.as_second() == tomorrow.as_second()).then_some(())
    });
    let past = soon + jiff::SignedDuration::from_secs(2);
    wait_until(4 * DEADLINE, "that time is over", || (jiff::Timestamp::now() > past).then_some(()));
    let runs = agent.get("/v1/jobs/a/executions?state=all").json();
    assert_eq!(runs.as_array().map(Vec::len), Some(1), "{runs}");
}

#[test]
fn a_node_without_a_key_talks_to_no_other_user() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let net = Net::draw();
    let mut server = founder(&net).start();
    let address = net.address(1);
    let mut stream = as_user(NOBODY, || TcpStream::connect(&address).expect("it listens"));
    stream.set_read_timeout(Some(DEADLINE)).expect("a timeout");
    stream.write_all(b"b").expect("it is open");
    let _ = stream.read_to_end(&mut Vec::new());
    server.wait_for_log("a node of another user is refused");
}

//! The agent as a service: what it says to a service manager, what it logs at its start, and which
//! time zone it takes from the system.

// A helper of a test fails as a test does.
#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

mod check;
mod container;
mod cron;
mod host;
mod logging;
mod proxy;

use crate::common::{Agent, DEADLINE, wait_until};
use bellwether_needs::{Need, has};
use std::net::TcpListener;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;
use tempfile::TempDir;

const JOB: &str = r#"{"name": "a", "schedule": "@daily", "command": "true"}"#;

/// A service manager, the path of its socket, and the directory of that.
fn service_manager() -> (TempDir, String, UnixDatagram) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    manager.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    (dir, path.to_str().unwrap().to_owned(), manager)
}

/// The next message to the service manager.
fn message(manager: &UnixDatagram) -> String {
    let mut buffer = [0; 64];
    let length = manager.recv(&mut buffer).unwrap();
    String::from_utf8_lossy(&buffer[..length]).into_owned()
}

/// Systemd stops a service of `Type=notify` that never reports that it is ready.
#[test]
fn a_service_manager_with_a_full_queue_gets_its_messages_later() {
    let (_dir, path, manager) = service_manager();
    let sender = UnixDatagram::unbound().unwrap();
    sender.set_nonblocking(true).unwrap();
    let mut waiting = 0;
    while sender.send_to(b"other", &path).is_ok() {
        waiting += 1;
    }
    assert!(waiting > 0);
    let mut agent = Agent::builder().env("NOTIFY_SOCKET", &path).start();
    (0..waiting).for_each(|_| assert_eq!(message(&manager), "other"));
    assert_eq!(message(&manager), "READY=1");
    agent.signal(libc::SIGTERM);
    assert_eq!(message(&manager), "STOPPING=1");
}

/// Systemd kills a service that asks for a watchdog and then says nothing.
#[test]
fn a_watchdog_hears_from_the_agent_again_and_again() {
    let (_dir, path, manager) = service_manager();
    let builder = Agent::builder().env("NOTIFY_SOCKET", &path);
    let agent = builder.env("WATCHDOG_USEC", "300000").start();
    let is_ready = |text: &String| text == "READY=1";
    let mut messages = std::iter::repeat_with(|| message(&manager));
    assert!(messages.by_ref().take_while(|text| !is_ready(text)).all(|text| text == "WATCHDOG=1"));
    assert!(messages.take(3).all(|text| text == "WATCHDOG=1"));
    drop(agent);
}

/// What a unit with `RestartPreventExitStatus=78` needs, and the text for `systemctl status`.
#[test]
fn a_service_manager_learns_that_another_start_would_fail_too() {
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let occupied = other.local_addr().unwrap().to_string();
    let (_dir, path, manager) = service_manager();
    for (flag, value, is_managed, code) in [
        ("--http-addr", occupied.as_str(), true, 78),
        ("--http-addr", &occupied, false, 1),
        ("--socket", "/nowhere/api.sock", true, 78),
    ] {
        let mut builder = Agent::builder();
        if is_managed {
            builder = builder.env("NOTIFY_SOCKET", &path);
        }
        let mut agent = builder.flag(flag, value).launch();
        assert_eq!(agent.wait().code(), Some(code), "{flag} {value}: {}", agent.log());
        if code == 78 {
            let status = message(&manager);
            assert!(status.starts_with("STATUS=cannot start: cannot listen on "), "{status}");
        }
    }
}

#[test]
fn the_first_line_names_the_whole_path_of_the_directory() {
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join("data")).unwrap();
    std::os::unix::fs::symlink("data", home.path().join("link")).unwrap();
    let agent = Agent::builder().data_dir(home.path().join("link")).start();
    let data = home.path().canonicalize().unwrap().join("data");
    let line = format!("msg=\"listening\" data={} ", data.display());
    assert!(agent.log().contains(&line), "{}", agent.log());
}

#[test]
fn jobs_get_the_variables_that_the_agent_passes() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let agent = Agent::builder()
        .env("TZ", "Europe/Berlin")
        .env("DB_URL", "postgres://db")
        .env("DB_USER", "of-the-agent")
        .env("OTHER", "x")
        .flag("--pass-env", "DB_*")
        .start();
    let job =
        r#"{"name":"a","schedule":"@manually","command":"env","env":{"DB_USER":"of-the-job"}}"#;
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/a/run", "").expect(200);
    let output = wait_until(DEADLINE, "the run has ended", || {
        let runs = agent.get("/v1/jobs/a/executions").expect(200).json();
        runs[0]["output"].as_str().filter(|output| !output.is_empty()).map(str::to_owned)
    });
    for line in ["TZ=Europe/Berlin", "DB_URL=postgres://db", "DB_USER=of-the-job"] {
        assert!(output.lines().any(|other| other == line), "{line} is not in {output}");
    }
    assert!(!output.contains("OTHER=") && !output.contains("of-the-agent"), "{output}");
}

#[test]
fn executions_keep_their_ids_when_the_agent_gets_another_name() {
    let mut agent = Agent::start();
    agent.post("/v1/jobs", JOB).expect(201);
    agent.post("/v1/jobs/a/run", "").expect(200);
    let ended = |agent: &Agent| {
        wait_until(DEADLINE, "the run has ended", || {
            let runs = agent.get("/v1/jobs/a/executions").expect(200).json();
            (runs[0]["state"] == "succeeded").then_some(runs)
        })
    };
    let before = ended(&agent);
    agent.stop();
    agent.add_flag("--node-name", "new");
    agent.restart();
    assert_eq!(agent.get("/v1/members").json()[0]["Name"], "new");
    assert_eq!(ended(&agent), before);
    let id = before[0]["id"].as_str().expect("an id");
    agent.get(&format!("/v1/jobs/a/executions/{id}")).expect(200);
}

#[test]
fn a_new_leader_logs_how_many_jobs_it_has() {
    let mut agent = Agent::start();
    agent.post("/v1/jobs", JOB).expect(201);
    agent.restart();
    let line = agent.wait_for_log("msg=\"leading\" ");
    assert!(line.ends_with(" jobs=1"), "{line}");
}

#[test]
fn the_zone_of_new_jobs_is_that_of_the_environment() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    for (variable, offset) in [
        ("UTC0", "T00:00:00+00:00"),
        ("", "T00:00:00+00:00"),
        (":/usr/share/zoneinfo/Asia/Tokyo", "T00:00:00+09:00"),
    ] {
        let agent = Agent::builder().env("TZ", variable).start();
        agent.post("/v1/jobs", JOB).expect(201);
        let next = agent.get("/v1/jobs/a/next").text();
        assert!(next.contains(offset), "{variable}: {next}");
    }
    let mut agent = Agent::builder().env("TZ", "Mars/Base").launch();
    assert!(!agent.wait().success());
    agent.wait_for_log("names no zone");
}

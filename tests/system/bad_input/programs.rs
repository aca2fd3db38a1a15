//! Jobs whose program cannot be started.

use super::names;
use crate::common::{Agent, DEADLINE, wait_until, write_program};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;

#[test]
fn a_program_that_cannot_be_started_is_a_failed_run_that_says_why() {
    let agent = Agent::start();
    let file = |name: &str, mode: u32, text: &str| {
        let path = agent.home().join(name);
        write_program(&path, text);
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("it is ours");
        path.to_str().expect("a plain path").to_owned()
    };
    let locked = file("locked", 0o644, "#!/bin/sh\ntrue\n");
    let garbage = file("garbage", 0o755, "\u{1}\u{2}\u{3} no program");
    let orphan = file("orphan", 0o755, "#!/no/such/interpreter\n");
    let home = agent.home().to_str().expect("a plain path").to_owned();
    let missing = format!("{home}/missing");
    let windows = file("windows", 0o755, "#!/bin/sh\r\ntrue\r\n");
    let mut wanted = Vec::new();
    for (name, command, cwd, reason) in [
        ("missing", missing.as_str(), "", "there is no file \"{program}\""),
        (
            "not-in-path",
            "no-such-program -x",
            "",
            "there is no program \"no-such-program\" in PATH",
        ),
        ("of-shell", "cd /tmp", "", "\"cd\" is a command of the shell, not a program"),
        ("locked", &locked, "", "\"{program}\" is not executable: allow it with chmod +x"),
        ("directory", &home, "", "\"{program}\" is a directory, not a program"),
        ("garbage", &garbage, "", ""),
        ("orphan", &orphan, "", "\"{program}\" needs the interpreter \"/no/such/interpreter\""),
        ("windows", &windows, "", "the first line of \"{program}\" ends in a carriage return"),
        ("nowhere", "true", &missing, "the working directory \"{cwd}\" does not exist"),
        ("in-a-file", "true", &locked, "the working directory \"{cwd}\" is not a directory"),
    ] {
        let job = json!({"name": name, "schedule": "@manually", "command": command, "cwd": cwd,
            "shell": false});
        agent.post("/v1/jobs", job).expect(201);
        agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
        wanted.push(name.to_owned());
        let run = finished_run(&agent, name);
        assert_eq!((&run["success"], &run["state"]), (&json!(false), &json!("failed")), "{run}");
        let said = run["reason"].as_str().expect("a reason");
        let reason = reason.replace("{program}", command).replace("{cwd}", cwd);
        assert!(said.starts_with(&reason), "{name}: {said:?} is not {reason:?}");
        let job = agent.get(&format!("/v1/jobs/{name}")).expect(200).json();
        assert_eq!((&job["error_count"], &job["success_count"]), (&json!(1), &json!(0)), "{name}");
        agent.get("/ready").expect(200);
    }
    wanted.sort();
    assert_eq!(names(&agent.tcp()), wanted);
    let good = json!({"name": "good", "schedule": "@manually", "command": "echo fine"});
    agent.post("/v1/jobs?runoncreate", good).expect(201);
    let run = finished_run(&agent, "good");
    assert_eq!((&run["success"], &run["output"]), (&json!(true), &json!("fine\n")), "{run}");
}

/// The only execution of `job`, once it has ended.
#[track_caller]
pub(crate) fn finished_run(agent: &Agent, job: &str) -> Value {
    let path = format!("/v1/jobs/{job}/executions");
    wait_until(DEADLINE, &format!("a run of {job} has ended"), || {
        let runs = agent.unix().get(&path).expect(200).json();
        let run = runs.as_array()?.first()?.clone();
        (run["finished_at"] != json!("0001-01-01T00:00:00Z")).then_some(run)
    })
}

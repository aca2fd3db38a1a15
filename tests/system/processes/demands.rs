//! What a job can ask for its process: an input, a shell and limits.

use super::{run_to_end, text};
use crate::common::Agent;
use bellwether_needs::{NICENESS_MAX, Need, has, niceness};
use serde_json::{Value, json};

/// Runs a job with these keys, and returns its execution.
#[track_caller]
pub(crate) fn run_with(agent: &Agent, keys: &Value) -> Value {
    let mut job = json!({"name": "x", "schedule": "@manually"});
    for (key, value) in keys.as_object().expect("an object") {
        job[key] = value.clone();
    }
    agent.post("/v1/jobs", job).expect(201);
    let run = run_to_end(agent, "x");
    agent.delete("/v1/jobs/x", "").expect(200);
    run
}

/// A process need not read its input.
#[test]
fn a_process_gets_its_payload_and_does_with_it_what_it_wants() {
    let agent = Agent::start();
    let long = "0123456789abcde\n".repeat(2_000);
    for (command, payload, wanted) in [
        ("cat", "SELECT 'é';\n", "SELECT 'é';\n"),
        ("cat", "", ""),
        ("readlink /proc/self/fd/0", "", "/dev/null\n"),
        ("cat /dev/stdin", "x", "x"),
        ("wc -c", &long, "32000\n"),
        ("head -c 3; echo; (exec <&-); head -c 2", &long, "012\n34"),
        ("exec <&-; echo closed", &long, "closed\n"),
        ("echo unread; (echo y 1>&0) 2>/dev/null || echo unwritten", &long, "unread\nunwritten\n"),
    ] {
        let keys = json!({"shell": true, "command": command, "payload": payload});
        let run = run_with(&agent, &keys);
        assert_eq!((text(&run, "state"), text(&run, "output")), ("succeeded", wanted), "{command}");
    }
}

#[test]
fn the_output_of_a_job_also_goes_to_the_log_of_its_agent() {
    let mut agent = Agent::start();
    for forward in ["true", "false"] {
        let processors = json!({"log": {"forward": forward}, "fluent": {}});
        let command = format!("echo one; echo two words; echo {forward}=3 >&2");
        let keys = json!({"shell": true, "command": command, "processors": processors});
        let run = run_with(&agent, &keys);
        let wanted = format!("one\ntwo words\n{forward}=3\n");
        assert_eq!((text(&run, "state"), text(&run, "output")), ("succeeded", &*wanted));
        let id = text(&run, "id");
        agent.wait_for_log(&format!("msg=\"output\" job=x run={id} line=\"two words\""));
        agent.wait_for_log(&format!("run={id} line=\"{forward}=3\""));
    }
}

#[test]
fn a_job_chooses_its_shell() {
    let agent = Agent::start();
    let command = "echo ${BASH_VERSION:+bash} $SHELL $0";
    for (shell, wanted) in [
        (json!(true), "/bin/sh /bin/sh\n"),
        (json!("/bin/bash"), "bash /bin/bash /bin/bash\n"),
        (json!(false), "${BASH_VERSION:+bash} $SHELL $0\n"),
    ] {
        let run = run_with(&agent, &json!({"shell": shell, "command": command}));
        assert_eq!(text(&run, "output"), wanted);
    }
    let run = run_with(&agent, &json!({"shell": "/no/shell", "command": command}));
    assert!(text(&run, "reason").contains("there is no file \"/no/shell\""), "{run}");
}

/// Another test sets a limit that the system enforces for users other than root.
#[test]
fn a_process_has_the_limits_of_its_job_and_no_other_ones() {
    let agent = Agent::start();
    // Only root can raise a priority.
    let nice = (niceness() + 7).clamp(0, NICENESS_MAX);
    let limits = json!({"memory": "64MiB", "cpu_seconds": 60, "open_files": 32, "processes": 5_000,
        "nice": nice});
    let shown = |limits: &Value| {
        let keys =
            json!({"shell": true, "command": "cat /proc/self/limits; nice", "limits": limits});
        text(&run_with(&agent, &keys), "output").to_owned()
    };
    let with = shown(&limits);
    let without = shown(&json!({}));
    // The kernel ignores this limit, which holds the mark of the run.
    let changed: Vec<String> = with
        .lines()
        .filter(|line| !line.starts_with("Max file locks"))
        .filter(|line| !without.lines().any(|other| other == *line))
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect();
    let nice = nice.to_string();
    let mut wanted = vec![
        "Max cpu time 60 65 seconds",
        "Max data size 67108864 67108864 bytes",
        "Max processes 5000 5000 processes",
        "Max open files 32 32 files",
    ];
    if has(&[Need::LowerPriority]) {
        wanted.push(&nice);
    }
    assert_eq!(changed, wanted);
}

#[test]
fn the_reason_of_a_run_names_the_limit_if_that_is_known() {
    let agent = Agent::start();
    for (command, limits, wanted) in [
        (
            "while :; do :; done",
            json!({"cpu_seconds": 1}),
            "it was ended by signal 24; a process has used up its limits.cpu_seconds, 1",
        ),
        (
            "sh -c 'while :; do :; done'; exit $?",
            json!({"cpu_seconds": 1}),
            "it exited with status 152; a process has used up its limits.cpu_seconds, 1",
        ),
        (
            "head -c 99999999 /dev/zero | tail",
            json!({"memory": "32MiB"}),
            "it exited with status 1",
        ),
        ("true", json!({"open_files": 1_000_000_000}), "limits.open_files: 1000000000 is above"),
    ] {
        let run = run_with(&agent, &json!({"shell": true, "command": command, "limits": limits}));
        assert_eq!(text(&run, "state"), "failed", "{run}");
        assert!(text(&run, "reason").starts_with(wanted), "{run}");
    }
}

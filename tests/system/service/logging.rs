//! What the daemons write to standard error.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;

use serde_json::json;

use crate::callbacks::receiver::{OK, Receiver};
use crate::common::{Agent, DEADLINE, isolated, wait_until};

/// Each daemon fails to start, because its data directory would be inside a regular file.
#[test]
fn lines_have_a_priority_only_if_standard_error_is_the_journal() {
    for (args, is_journal, start) in [
        ("launcher", true, "<3>level=error "),
        ("launcher", false, "time="),
        ("agent --config /dev/null", true, "<3>level=error "),
        ("agent --config /dev/null --log-format json", true, r#"<3>{"level":"error","#),
        ("agent --config /dev/null", false, "time="),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let log = File::create(&path).unwrap();
        let stream = fs::metadata(if is_journal { &path } else { dir.path() }).unwrap();
        let mut command = isolated(env!("CARGO_BIN_EXE_bellwether"));
        command.args(args.split(' ')).arg("--data-dir").arg(path.join("data")).stderr(log);
        command.env("JOURNAL_STREAM", format!("{}:{}", stream.dev(), stream.ino()));
        assert!(!command.status().unwrap().success());
        let text = fs::read_to_string(&path).unwrap();
        let line = text.lines().find(|line| line.contains("cannot start"));
        assert!(line.is_some_and(|line| line.starts_with(start)), "{args}: {text}");
    }
}

/// The lines about the ends of runs, once the agent has stopped.
fn run_lines(agent: &mut Agent) -> Vec<String> {
    agent.stop();
    agent.wait_for_log(r#"msg="stopping""#);
    agent.log().lines().filter(|line| line.contains(r#"msg="run "#)).map(Into::into).collect()
}

/// Waits until the only run of the job `a` has ended in `state`, and returns its ID.
fn ended_run(agent: &Agent, state: &str) -> String {
    wait_until(DEADLINE, "the run has ended", || {
        let run = agent.get("/v1/jobs/a/executions").json()[0].clone();
        (run["state"] == state).then(|| run["id"].as_str().unwrap().to_owned())
    })
}

#[test]
fn a_run_leaves_one_line_and_its_notification_none() {
    let uid = bellwether::sys::user::uid();
    let account = bellwether::sys::user::look_up(uid).unwrap();
    let user = account.map_or(uid.to_string(), |user| user.name.into_string().unwrap());
    for (command, level, result) in [("true", "info", "succeeded"), ("false", "warn", "failed")] {
        let mut agent = Agent::builder().flag("--node-name", "n").start();
        let file = agent.home().join("notified");
        let notify = json!({"command": format!("touch {}", file.display())});
        let job =
            json!({"name": "a", "schedule": "@manually", "command": command, "notify": notify});
        agent.unix().post("/v1/jobs", &job).expect(201);
        agent.post("/v1/jobs/a/run", "").expect(200);
        let id = ended_run(&agent, result);
        if result == "failed" {
            wait_until(DEADLINE, "the notification is delivered", || file.exists().then_some(()));
        }
        let wanted = format!(
            "level={level} msg=\"run {result}\" job=a run={id} user={user} node=n result={result} \
             duration_ms="
        );
        let lines = run_lines(&mut agent);
        assert!(lines.len() == 1 && lines[0].contains(&wanted), "{wanted}: {lines:?}");
    }
}

#[test]
fn only_a_command_that_has_started_logs_its_start() {
    let mut agent = Agent::builder().flag("--node-name", "n").start();
    let request =
        json!({"executor": "http", "executor_config": {"url": Receiver::always(OK).url()}});
    for (name, mut job) in [
        ("short", json!({"command": "echo secret"})),
        ("long", json!({"command": "sleep 1.5"})),
        ("missing", json!({"command": "/no/such/program"})),
        ("request", request),
    ] {
        job["name"] = name.into();
        job["schedule"] = "@manually".into();
        agent.post("/v1/jobs", job).expect(201);
        agent.post(&format!("/v1/jobs/{name}/run?wait=20s"), "").expect(200);
    }
    run_lines(&mut agent);
    let log = agent.log();
    let starts = Vec::from_iter(log.lines().filter_map(|it| it.split_once("command started\" ")));
    let jobs = Vec::from_iter(starts.iter().filter_map(|(_, keys)| keys.split(' ').next()));
    assert_eq!(jobs, ["job=short", "job=long"]);
    assert!(starts.iter().all(|(_, keys)| keys.contains(" user=") && keys.ends_with(" node=n")));
}

#[test]
fn a_run_that_ends_while_the_agent_is_stopped_is_logged_with_its_job() {
    let mut agent = Agent::start();
    let [started, go, done] = ["started", "go", "done"].map(|name| agent.home().join(name));
    let command = "touch started; until [ -e go ]; do sleep 0.02; done; touch done; exit 3";
    let job = json!({
        "name": "a", "schedule": "@manually", "command": command, "shell": true,
        "cwd": agent.home(),
    });
    agent.post("/v1/jobs", &job).expect(201);
    agent.post("/v1/jobs/a/run", "").expect(200);
    wait_until(DEADLINE, "the run has started", || started.exists().then_some(()));
    agent.stop();
    fs::write(go, "").unwrap();
    wait_until(DEADLINE, "the run is over", || done.exists().then_some(()));
    agent.restart();
    let wanted = format!("msg=\"run failed\" job=a run={} node=", ended_run(&agent, "failed"));
    let lines = run_lines(&mut agent);
    assert!(lines.len() == 1 && lines[0].contains(&wanted), "{wanted}: {lines:?}");
}

#[test]
fn only_a_backup_is_logged_as_restored() {
    let mut agent = Agent::start();
    let job = |name: &str| json!({"name": name, "schedule": "@manually", "command": "true"});
    agent.unix().post("/v1/restore?set=s", json!([job("a"), job("b")])).expect(200);
    agent.wait_for_log(r#"msg="job definitions applied" jobs=2 created=2 replaced=0 removed=0"#);
    let backup = agent.unix().get("/v1/backup").text();
    agent.unix().post("/v1/restore?set=s&prune", json!([job("a")])).expect(200);
    agent.wait_for_log(r#"msg="job definitions applied" jobs=1 created=0 replaced=0 removed=1"#);
    agent.unix().post("/v1/restore", backup.as_str()).expect(200);
    let line = agent.wait_for_log(r#"msg="restored""#);
    assert!(line.contains(" created=1 "), "{line}");
}

#[test]
fn the_rule_for_logcheck_hides_a_success_and_no_failure() {
    let mut agent = Agent::start();
    let mut lines = String::new();
    for (command, end) in [("true", "run succeeded"), ("false", "run failed")] {
        let job = json!({"name": command, "schedule": "@manually", "command": command});
        agent.post("/v1/jobs?runoncreate", job).expect(201);
        for event in ["command started", end] {
            let line = agent.wait_for_log(&format!("{event}\" job={command} run="));
            let (_time, message) = line.split_once(' ').unwrap();
            for time in ["Jan  2 03:04:05", "2026-01-02T03:04:05.123456+00:00"] {
                lines += &format!("{time} db1 bellwether[7]: {message}\n");
            }
        }
    }
    agent.stop();
    let log = agent.home().join("syslog");
    fs::write(&log, lines).unwrap();
    let rules = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/logcheck");
    let reported = isolated("grep").args(["-Evf", rules]).arg(log).output().unwrap().stdout;
    let reported = String::from_utf8(reported).unwrap();
    assert_eq!(Vec::from_iter(reported.lines().map(|it| it.contains("run failed"))), [true; 2]);
}

//! What users learn about callbacks that were delivered, came too late, or were due in a restore.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::thread;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::callback;
use super::receiver::{OK, Receiver, Response};
use crate::common::commands::{command, screen, wait_for_text};
use crate::common::{Agent, DEADLINE, wait_until};

/// Thousands of jobs in a debug build, beside other tests.
const MANY_WITHIN: Duration = Duration::from_mins(4);

fn named(name: &str, receiver: &Receiver, at: Timestamp) -> Value {
    let mut job = callback(&format!("{}{name}", receiver.url()), at);
    job["name"] = name.into();
    job
}

fn post_all(agent: &Agent, jobs: &[Value]) {
    thread::scope(|scope| {
        for part in jobs.chunks(jobs.len().div_ceil(8)) {
            let client = agent.unix();
            scope.spawn(move || {
                for job in part {
                    client.post("/v1/jobs", job).expect(201);
                }
            });
        }
    });
}

fn wait_for_count(agent: &Agent, count: usize) {
    wait_until(MANY_WITHIN, &format!("there are {count} jobs"), || {
        let list = agent.get("/v1/jobs?_end=1");
        (list.header("x-total-count") == Some(&count.to_string())).then_some(())
    });
}

#[track_caller]
fn check_says(agent: &Agent, words: &str, parts: &[&str]) {
    let said = command(agent, words).1;
    assert!(parts.iter().all(|part| said.contains(part)), "{words}: {parts:?} in {said}");
}

#[test]
fn ten_thousand_week_old_jobs_never_run_and_alert_only_if_they_were_owed() {
    let receiver = Receiver::always(OK);
    let hook = Receiver::always(OK);
    let old = Timestamp::now() - SignedDuration::from_hours(7 * 24);
    let jobs = |way: &str| {
        Vec::from_iter((0..3_000).map(|number| named(&format!("{way}-{number}"), &receiver, old)))
    };
    let dir = tempfile::tempdir().expect("a directory");
    let write = |file: &str, text: String| {
        let path = dir.path().join(file);
        fs::write(&path, text).expect("room");
        fs::set_permissions(&path, Permissions::from_mode(0o600)).expect("it is ours");
        path.display().to_string()
    };
    let sections = |way: &str, count: usize| -> String {
        let keys = format!("schedule = @at {old:.0}\ncommand = false\n");
        let ephemeral = if way == "file" { "" } else { "ephemeral = true\n" };
        (0..count).map(|number| format!("[{way}-{number}]\n{keys}{ephemeral}")).collect()
    };
    // A node takes 1,000 jobs from its files.
    write("old.conf", sections("file", 1_000));
    let agent = Agent::builder().flag("--jobs-dir", &dir.path().display().to_string());
    let mut agent = agent.flag("--notify-webhook", &hook.url()).start();

    agent.post("/v1/jobs", &jobs("post")[0]).expect(400);
    agent.post("/v1/restore", json!(jobs("export"))).expect(200);
    let mut restored = jobs("restore");
    for job in &mut restored {
        job["decided_until"] = format!("{:.0}", old + SignedDuration::from_hours(1)).into();
    }
    agent.post("/v1/restore", json!(restored)).expect(200);
    wait_for_count(&agent, 7_000);
    agent.restart();

    // Any other alert would come before the one for this job.
    let late = Timestamp::now() - SignedDuration::from_mins(61);
    agent.post("/v1/jobs", named("late", &receiver, late)).expect(201);
    let alert = hook.wait_for("missed");
    assert!(alert.contains(r#""job_name":"late""#) && hook.take().len() == 1, "{alert}");
    assert_eq!(agent.get("/v1/incidents").json().as_array().map(Vec::len), Some(1));

    let applied = write("applied", sections("apply", 3_000));
    for _ in 0..2 {
        let (code, said) = command(&agent, &format!("job apply -f {applied}"));
        assert_eq!(code, Some(0), "{said}");
    }
    let missed = agent.get("/v1/jobs?fields=missed_count").text();
    assert_eq!(missed.matches(r#""missed_count":1}"#).count(), 3_001);
    assert_eq!(receiver.take().len(), 0);
    assert_eq!(agent.get("/v1/executions").json(), json!([]));
    let stages = agent.get("/v1/jobs?fields=stage").json();
    assert_eq!(stages, json!(vec![json!({"stage": "missed"}); 10_001]));
    assert_eq!(command(&agent, "jobs --state fine -o name").1, "");
}

#[test]
fn two_thousand_deliveries_displace_neither_a_deleted_job_nor_the_first_status() {
    let receiver = Receiver::start(|earlier, _| {
        Response::Close(OK.replace("200", if earlier == 0 { "503" } else { "202" }).into())
    });
    let agent = Agent::builder().flag("--max-callbacks", "32").start();
    let mut first = named("remind-1", &receiver, Timestamp::now());
    first["retries"] = 1.into();
    agent.post("/v1/jobs", first).expect(201);
    wait_for_count(&agent, 0);
    let tomorrow = Timestamp::now() + SignedDuration::from_hours(24);
    let backup = json!({"name": "backup", "schedule": "@yearly", "command": "true"});
    for job in [backup, named("cancelled", &receiver, tomorrow)] {
        agent.post("/v1/jobs", &job).expect(201);
        agent
            .delete(&format!("/v1/jobs/{}", job["name"].as_str().expect("a name")), "")
            .expect(200);
    }
    check_says(&agent, "why remind-1", &["with the status 202", "succeeded"]);

    let now = Timestamp::now();
    let mut jobs = Vec::from_iter((0..2_000).map(|it| named(&format!("c-{it}"), &receiver, now)));
    for job in &mut jobs {
        job["start_deadline"] = "10m".into();
    }
    post_all(&agent, &jobs);
    wait_for_count(&agent, 0);
    assert_eq!(receiver.take().len(), 2_002);

    // This job begins with the name of the first one, but is not meant.
    agent.post("/v1/jobs", named("remind-10", &receiver, tomorrow)).expect(201);
    agent.get("/v1/jobs/remind-1/why").expect(404);
    let said = wait_for_text(&agent, "why remind-1", "The audit log says");
    assert!(said.contains("has succeeded with the status 202, at attempt 2"), "{said}");
    check_says(&agent, "why cancelled", &["The audit log says", "may have done its work"]);
    check_says(&agent, "why never", &["The audit log has no such job either"]);
    assert_eq!(command(&agent, "job rollback backup").0, Some(0));
    assert_eq!(agent.get("/v1/jobs/backup").json()["schedule"], "@yearly");
}

#[test]
fn a_call_that_was_due_after_the_backup_is_reported_and_keeps_its_id() {
    let receiver = Receiver::always(OK);
    let hook = Receiver::always(OK);
    let old = Agent::start();
    // The pause keeps the call in the backup, however long that takes.
    old.post("/v1/pause", "").expect(200);
    let soon = Timestamp::now() + SignedDuration::from_secs(2);
    old.post("/v1/jobs", named("a", &receiver, soon)).expect(201);
    let backup = old.get("/v1/backup").expect(200).text();
    old.post("/v1/unpause", "").expect(200);
    let id = |request: String| {
        request.lines().find(|line| line.starts_with("webhook-id")).map(str::to_owned)
    };
    let first = id(receiver.wait_for("POST /a ")).expect("an ID");
    receiver.take();

    let new = Agent::builder().flag("--notify-webhook", &hook.url()).start();
    new.post("/v1/restore", backup).expect(200);
    hook.wait_for("missed");
    // The restore has brought the pause back.
    new.post("/v1/unpause", "").expect(200);
    check_says(&new, "why a", &["may have run", "missed", "bellwether rerun a"]);
    assert_eq!(receiver.take().len(), 0);
    assert_eq!(command(&new, "rerun a -f").0, Some(0));
    assert_eq!(id(receiver.wait_for("POST /a ")), Some(first));
    assert_eq!(new.get("/v1/incidents").json(), json!([]));
}

#[test]
fn no_command_calls_a_job_fine_whose_call_was_not_sent() {
    let receiver = Receiver::always(OK);
    let agent = Agent::start();
    let now = Timestamp::now();
    let soon = now + SignedDuration::from_secs(2);
    let mut disabled = named("disabled", &receiver, soon);
    disabled["disabled"] = true.into();
    agent.post("/v1/jobs", disabled).expect(201);
    for (name, hours) in [("old", -2), ("coming", 48), ("early", 48)] {
        let at = now + SignedDuration::from_hours(hours);
        agent.post("/v1/jobs", named(name, &receiver, at)).expect(201);
    }
    for words in ["run early --dry-run", "run early"] {
        let said = command(&agent, words).1;
        assert_eq!(said.matches("its success deletes the job").count(), 1, "{said}");
    }
    wait_until(DEADLINE, "it is deleted", || {
        (agent.get("/v1/jobs/early").status == 404).then_some(())
    });
    wait_for_text(&agent, "why disabled", "cancelled");
    agent.post("/v1/jobs/disabled/enable", "").expect(200);

    let list = screen(&agent, "jobs");
    for part in ["1 missed", "1 cancelled", "1 fine", "it was disabled at its time"] {
        assert!(list.contains(part), "{part}: {list}");
    }
    assert_eq!(command(&agent, "jobs --state fine -o name").1, "coming\n");
    check_says(&agent, "job show old", &["# stage: missed: its time had passed"]);
    check_says(&agent, "why disabled", &["bellwether rerun disabled --all --at "]);
    let deleted = screen(&agent, "jobs --deleted");
    assert!(deleted.contains("succeeded") && !deleted.contains("To restore"), "{deleted}");
    assert_eq!(command(&agent, "status").0, Some(0));
}

//! What a restore or a job file does with work that is due only once, or that a pause has deferred.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::files::succeed;
use crate::callbacks::callback;
use crate::callbacks::receiver::{OK, Receiver};
use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, DEADLINE, wait_until};

fn call(name: &str, receiver: &Receiver, at: Timestamp) -> Value {
    let mut job = callback(&format!("{}{name}", receiver.url()), at);
    job["name"] = name.into();
    job
}

fn in_seconds(seconds: i64) -> Timestamp {
    Timestamp::now() + SignedDuration::from_secs(seconds)
}

/// The sorted values of `key` in the list at `path`.
fn values(agent: &Agent, path: &str, key: &str) -> Vec<String> {
    let list = agent.get(path).expect(200).json();
    let items = list.as_array().expect("a list").iter();
    let mut values = Vec::from_iter(items.map(|it| it[key].as_str().expect(key).to_owned()));
    values.sort();
    values
}

fn reported(agent: &Agent) -> Vec<String> {
    values(agent, "/v1/incidents", "job_name")
}

#[test]
fn what_a_pause_had_deferred_in_the_backup_is_reported_and_a_rerun_does_it() {
    let receiver = Receiver::always(OK);
    let old = Agent::start();
    old.post("/v1/pause", "").expect(200);
    let due = in_seconds(2);
    let daily = due.strftime("%S %M %H * * *").to_string();
    for (name, keys) in [
        ("daily", json!({"schedule": daily})),
        ("once", json!({})),
        ("later", json!({"schedule": "@at 2100-01-01T00:00:00Z"})),
        ("off", json!({"schedule": daily, "disabled": true})),
        ("unowed", json!({"schedule": daily, "catchup": "skip"})),
    ] {
        let mut job = call(name, &receiver, due);
        job["ephemeral"] = false.into();
        job["timezone"] = "UTC".into();
        job.as_object_mut().expect("a job").extend(keys.as_object().expect("keys").clone());
        old.post("/v1/jobs", job).expect(201);
    }
    let program = json!({"name": "program", "schedule": format!("@at {due}"), "command": "true"});
    old.post("/v1/jobs", program).expect(201);
    wait_until(DEADLINE, "the time has passed", || (in_seconds(-1) > due).then_some(()));
    let backup = old.get("/v1/backup").expect(200).text();

    for is_paused_before in [false, true] {
        let hook = Receiver::always(OK);
        let mut new = Agent::builder().flag("--notify-webhook", &hook.url()).start();
        if is_paused_before {
            new.post("/v1/pause", "").expect(200);
        }
        for _ in 0..2 {
            new.post("/v1/restore", backup.clone()).expect(200);
            assert_eq!(reported(&new), ["daily", "once", "program"]);
        }
        hook.wait_for("missed");
        new.restart();
        succeed(&new, "unpause");
        wait_for_text(&new, "status", "daily");
        wait_for_text(&new, "why once", "may have run");
        assert_eq!(receiver.take().len(), 0);
        for name in ["daily", "once"] {
            succeed(&new, &format!("rerun {name} -f"));
            receiver.wait_for(&format!("POST /{name} "));
            assert_eq!(receiver.take().len(), 1);
        }
        succeed(&new, "rerun program -f");
        assert_eq!(reported(&new), [""; 0]);
    }
}

#[test]
fn a_restore_into_the_same_cluster_leaves_the_callbacks_as_they_are() {
    for query in ["", "?replace"] {
        let receiver = Receiver::always(OK);
        let agent = Agent::start();
        let post = |job: Value| agent.post("/v1/jobs", job).expect(201);
        for name in ["cancelled", "delivered", "moved", "same"] {
            post(call(name, &receiver, in_seconds(3_600)));
        }
        let mut parent = call("parent", &receiver, in_seconds(3_600));
        parent["ephemeral"] = false.into();
        post(parent);
        post(json!({"name": "child", "parent_job": "parent", "command": "true"}));
        post(json!({"name": "below", "parent_job": "child", "command": "true"}));
        post(json!({"name": "report", "schedule": "@at 2100-01-01T00:00:00Z", "command": "true"}));
        let backup = agent.get("/v1/backup").expect(200).text();

        post(call("moved", &receiver, in_seconds(7_200)));
        post(call("delivered", &receiver, in_seconds(0)));
        wait_until(DEADLINE, "it is delivered", || {
            (agent.get("/v1/jobs/delivered").status == 404).then_some(())
        });
        let schedules = values(&agent, "/v1/jobs?kind=callback", "schedule");
        for name in ["cancelled", "below", "child", "parent", "report"] {
            agent.delete(&format!("/v1/jobs/{name}"), "").expect(200);
        }
        let rows = agent.post(&format!("/v1/restore{query}"), backup.clone()).expect(200).text();
        assert_eq!(values(&agent, "/v1/jobs", "name"), ["moved", "report", "same"], "{rows}");
        let now = values(&agent, "/v1/jobs?kind=callback", "schedule");
        assert!(now.iter().all(|it| schedules.contains(it)), "{now:?} {schedules:?}");
        assert!(now[1] > format!("@at {}", in_seconds(7_000)), "{now:?}");
        assert_eq!(rows.matches("since the backup").count(), 6, "{rows}");
        assert_eq!(reported(&agent), [""; 0]);

        // The response names this way to get them back.
        let jobs = Vec::from_iter(backup.lines().filter(|line| line.contains("cancelled")));
        agent.post("/v1/restore", jobs.concat()).expect(200);
        agent.get("/v1/jobs/cancelled").expect(200);
    }
}

#[test]
fn a_passed_time_in_a_job_file_is_reported_once_unless_it_is_older_than_the_host() {
    let dir = tempfile::tempdir().expect("a directory");
    let witness = dir.path().join("witness");
    let section = |name: &str, seconds: i64, keys: &str| {
        let at = in_seconds(seconds);
        format!("[{name}]\nschedule = @at {at:.0}\ncommand = touch {}\n{keys}", witness.display())
    };
    let write = |text: &str| {
        let path = dir.path().join("a.conf");
        fs::write(&path, text).expect("room");
        fs::set_permissions(&path, Permissions::from_mode(0o600)).expect("it is ours");
    };
    let quiet = section("old", -7 * 86_400, "") + &section("off", -5, "disabled = true\n");
    write(&(quiet.clone() + &section("edited", 3_600, "")));
    let hook = Receiver::always(OK);
    let agent = Agent::builder().flag("--jobs-dir", &dir.path().display().to_string());
    let mut agent = agent.flag("--node-name", "n").flag("--notify-webhook", &hook.url()).start();
    wait_for_text(&agent, "jobs", "old.n");
    assert_eq!(reported(&agent), [""; 0]);

    write(&(quiet + &section("edited", -7 * 86_400, "") + &section("late", -5, "")));
    succeed(&agent, "reload --data-dir DIR");
    assert_eq!(reported(&agent), ["edited.n", "late.n"]);
    hook.wait_for("missed");
    assert!(command(&agent, "status").1.contains("late") && !witness.exists());
    succeed(&agent, "ack edited.n --reason typo");
    succeed(&agent, "rerun late.n -f");
    assert!(witness.exists());
    agent.restart();
    succeed(&agent, "reload --data-dir DIR");
    assert_eq!(reported(&agent), [""; 0]);
}

#[test]
fn a_call_that_was_being_retried_in_the_backup_is_reported_even_after_an_edit() {
    let receiver = Receiver::always(&OK.replace("200", "503"));
    let old = Agent::start();
    let due = in_seconds(0);
    for name in ["edited", "plain"] {
        let mut job = call(name, &receiver, due);
        job["retries"] = 5.into();
        job["retry_backoff"] = "5m".into();
        old.post("/v1/jobs", job).expect(201);
        wait_for_text(&old, &format!("why {name}"), "retrying");
    }
    wait_until(DEADLINE, "the time has passed", || (in_seconds(-3) > due).then_some(()));
    succeed(&old, "job disable edited");
    succeed(&old, "job enable edited");
    let new = Agent::start();
    new.post("/v1/restore", old.get("/v1/backup").expect(200).text()).expect(200);
    assert_eq!(reported(&new), ["edited", "plain"]);
}

//! Work that was killed, dropped or skipped, on real agents and judged by a webhook.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::thread;

use serde_json::{Value, json};

use super::Cluster;
use crate::callbacks::receiver::{OK, Receiver};
use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, DEADLINE, wait_until};

#[track_caller]
fn succeed(agent: &Agent, words: &str) -> String {
    let (code, text) = command(agent, words);
    assert_eq!(code, Some(0), "{words}: {text}");
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// The events that have arrived at `hook`, when the last one is `last`.
#[track_caller]
fn events_until(hook: &Receiver, last: &str) -> Vec<String> {
    hook.wait_for(&format!("\"event\":\"{last}\""));
    let mut events = Vec::new();
    for request in hook.take() {
        let body: Value = serde_json::from_str(&request[request.find('{').expect("a body")..])
            .expect("it is JSON");
        events.push(body["event"].as_str().expect("an event").to_owned());
    }
    events
}

#[test]
fn a_kill_names_both_remedies_and_its_job_becomes_late_unless_it_is_acknowledged() {
    let hook = Receiver::always(OK);
    let mut agent = Agent::builder().in_the_past().flag("--notify-webhook", &hook.url()).start();
    for name in ["dump", "given-up"] {
        let job = json!({"name": name, "schedule": "@every 2s", "command": "sleep 600",
                         "concurrency": "forbid"});
        agent.post("/v1/jobs", job).expect(201);
        wait_for_text(&agent, &format!("runs {name} --state running"), name);
        agent.patch(&format!("/v1/jobs/{name}"), json!({"schedule": "0 0 0 29 2 *"})).expect(201);
    }
    agent
        .post("/v1/jobs", json!({"name": "up", "parent_job": "dump", "command": "true"}))
        .expect(201);
    let said = succeed(&agent, "kill dump");
    for part in [
        "no job starts that needs its success",
        "to repeat it: bellwether rerun ",
        "bellwether ack dump --reason",
    ] {
        assert!(said.contains(part), "{said}");
    }
    succeed(&agent, "kill given-up");
    let said = succeed(&agent, "ack given-up --reason on-purpose");
    assert!(said.starts_with("acknowledged the killed run of given-up"), "{said}");
    wait_until(DEADLINE, "both runs have ended", || {
        (agent.get("/v1/busy").json() == json!([])).then_some(())
    });
    agent.stop_in_the_past();
    agent.relaunch();
    agent.wait_until_ready_again();
    let alert = hook.wait_for("\"event\":\"late\"");
    assert!(alert.contains("\"job_name\":\"dump\""), "{alert}");
    assert_eq!(succeed(&agent, "jobs --state late -o name"), "dump up");
}

#[test]
fn a_false_test_is_skipped_and_ends_no_failure() {
    let hook = Receiver::always(OK);
    let etc = tempfile::tempdir().expect("a directory");
    let disk = etc.path().join("disk");
    let cron = etc.path().join("cron.d");
    fs::create_dir(&cron).expect("room");
    let user = bellwether::sys::user::look_up(bellwether::sys::user::uid()).ok().flatten();
    let user = user.expect("an account").name.into_string().expect("UTF-8");
    let disk_path = disk.display();
    let line =
        format!("# Name: backup\n@yearly {user} [ -e {disk_path} ] && grep -q ok {disk_path}\n");
    fs::write(cron.join("f"), line).expect("room");
    for (path, mode) in [(&cron, 0o755), (&cron.join("f"), 0o644)] {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("it is ours");
    }
    let agent = Agent::builder().flag("--cron-dir", &cron.to_string_lossy());
    let agent = agent.flag("--node-name", "n").flag("--notify-webhook", &hook.url());
    let agent = agent.start();
    wait_for_text(&agent, "jobs", "backup.f.n");
    let run = |content: Option<&str>| {
        match content {
            Some(text) => fs::write(&disk, text).expect("room"),
            None => fs::remove_file(&disk).expect("it exists"),
        }
        let runs = agent.post("/v1/jobs/backup.f.n/run?wait=20s", "").expect(200).json();
        runs[0]["state"].as_str().expect("a state").to_owned()
    };
    assert_eq!([run(Some("ok")), run(None)], ["succeeded", "skipped"]);
    let why = succeed(&agent, "why backup.f.n");
    assert!(why.contains("nothing to do") && why.contains("It last succeeded at"), "{why}");
    assert_eq!([run(Some("bad")), run(None)], ["failed", "skipped"]);
    assert_eq!(events_until(&hook, "failure"), ["failure"]);
    assert_eq!(succeed(&agent, "jobs --failing -o name"), "backup.f.n");
}

#[test]
fn a_host_that_returns_without_its_tag_is_a_problem_until_its_old_entry_is_removed() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let cluster = Cluster::of_one(home, Agent::builder().flag("--tag", "role=db"));
    let server = &cluster.agents[0];
    let worker = || cluster.builder(&cluster.key()).args(["--server=false"]);
    let mut old = worker().flag("--tag", "role=db").start();
    let job =
        json!({"name": "dump", "schedule": "@daily", "command": "true", "tags": {"role": "db"}});
    server.post("/v1/jobs", job).expect(201);
    old.post("/v1/leave", "").expect(200);
    old.wait();
    let _new = worker().start();
    let status = wait_for_text(server, "status", "dump will not run on n2");
    let (_, rest) = status.split_once("\"bellwether ").expect("a command");
    let remove = rest.split('"').next().expect("its end");
    // A new leader removes no node during its first seconds.
    wait_for_text(server, remove, "restore the tags and job files of n2");
    wait_until(DEADLINE, "the problem has ended", || {
        (!command(server, "status").1.contains("will not run")).then_some(())
    });
}

#[test]
fn a_drain_can_wait_for_the_last_run_even_across_an_election() {
    let mut cluster = Cluster::found(3);
    let leader = cluster.wait_for_a_leader();
    let drained = (leader + 1) % 3;
    let node = format!("n{}", drained + 1);
    let go = cluster.home.path().join("go");
    let script = format!("until [ -e {} ]; do sleep 0.05; done", go.display());
    let job = json!({"name": "a", "schedule": "@manually", "shell": true, "command": script,
                     "tags": {"node": node}});
    let mut old_leader = cluster.agents.remove(leader);
    let own = &cluster.agents[if drained > leader { drained - 1 } else { drained }];
    own.post("/v1/jobs", job).expect(201);
    own.post("/v1/jobs/a/run", "").expect(200);
    wait_for_text(own, "runs a", "running");

    let (code, text) = command(own, &format!("node drain {node} --for 1s --wait"));
    assert!(code == Some(1) && text.contains("has ended first"), "{text}");
    let said = thread::scope(|scope| {
        let waiter = scope.spawn(|| succeed(own, &format!("node drain {node} --wait")));
        wait_for_text(own, "status", "has 1 left to finish");
        old_leader.kill9();
        wait_for_text(own, "status", "does not respond");
        assert!(!waiter.is_finished());
        fs::write(&go, "").expect("room");
        waiter.join().expect("the command succeeds")
    });
    assert!(said.contains(" of a") && said.contains("has no run left"), "{said}");
    wait_for_text(own, "status", "and has none left");
}

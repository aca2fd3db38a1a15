//! A launcher that is suspended counts as none, and starts nothing stale when it continues.

use super::{check_long, end_long, executions, output, start_long, testify, text, wait_for_state};
use crate::common::{Agent, DEADLINE, Net, Pid, alive, pass, send, wait_until};
use bellwether_needs::{Need, has, skip};
use serde_json::json;
use std::fs;
use std::time::Duration;

const SILENT: &str = "the launcher does not respond";

/// Suspends the launcher, and waits until the signal has taken effect.
fn suspend(agent: &Agent) -> Pid {
    let launcher = agent.launcher_pid();
    send(launcher, libc::SIGSTOP).expect("it runs");
    wait_until(DEADLINE, "the launcher is suspended", || {
        let status = fs::read_to_string(format!("/proc/{launcher}/status")).ok()?;
        status.contains("T (stopped)").then_some(launcher)
    })
}

fn wait_for_no_launcher(agent: &Agent) {
    wait_until(DEADLINE, "the node has no launcher", || {
        let reasons = agent.get("/ready").json()["reasons"].to_string();
        reasons.contains("no_launcher").then_some(())
    });
}

#[test]
fn the_runs_of_a_node_with_a_suspended_launcher_start_elsewhere() {
    let home = tempfile::tempdir().expect("a directory");
    let mut servers = Net::draw().found(3, home.path(), |agent| agent);
    let witness = home.path().join("witness");
    let job = json!({"name": "a", "schedule": "@manually", "run_on": "any", "shell": true,
        "command": testify(&witness)});
    let post = |server: &Agent, path: &str, body: &str| {
        let is_done = || (server.post(path, body).status < 300).then_some(());
        wait_until(DEADLINE, path, is_done);
    };
    post(&servers[0], "/v1/jobs", &job.to_string());
    // The second launcher may belong to the leader, after the first node has handed over.
    for at in [0, 1] {
        let before = executions(&servers[2], "a").len();
        let name = format!("n{}", at + 1);
        let launcher = suspend(&servers[at]);
        // Some of them are claimed for the node before its launcher is missed.
        for _ in 0..12 {
            post(&servers[2], "/v1/jobs/a/run", "");
        }
        wait_for_no_launcher(&servers[at]);
        let all = wait_until(DEADLINE, "all runs have succeeded", || {
            let all = servers[2].get("/v1/jobs/a/executions?state=all&consistent").json();
            let all = all.as_array()?.clone();
            all.iter().all(|run| run["state"] == "succeeded").then_some(all)
        });
        assert!(all.len() >= before + 12, "{all:?}");
        wait_until(DEADLINE, "the leader knows the condition", || {
            let members = servers[2].get("/v1/members").json();
            let node = members.as_array()?.iter().find(|node| node["Name"] == *name)?;
            node["condition"].to_string().contains("no_launcher").then_some(())
        });
        send(launcher, libc::SIGCONT).expect("it runs");
        servers[at].wait_until_ready_again();
        assert_eq!(servers[at].launcher_pid(), launcher);
        assert_eq!(fs::read_to_string(&witness).expect("it has run").lines().count(), all.len());
    }
}

#[test]
fn a_run_that_was_killed_or_is_past_its_deadline_never_starts() {
    let mut agent = Agent::start();
    let witness = agent.home().join("witness");
    let rows = [("killed", "1m", "skipped"), ("late", "1s", "missed")];
    for (name, deadline, _) in rows {
        let job = json!({"name": name, "schedule": "@manually", "shell": true,
            "start_deadline": deadline, "command": testify(&witness)});
        agent.post("/v1/jobs", job).expect(201);
    }
    let launcher = suspend(&agent);
    for (name, ..) in rows {
        agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }
    let id = text(&executions(&agent, "killed")[0], "id").to_owned();
    crate::commands::run(&agent, &["kill", &id]);
    for (name, _, state) in rows {
        wait_for_state(&agent, name, state);
    }
    send(launcher, libc::SIGCONT).expect("it runs");
    agent.wait_until_ready_again();
    assert_eq!(output(&agent, "later", "echo x"), "x\n");
    assert!(!witness.exists() && agent.others().is_empty());
}

#[test]
fn a_run_keeps_its_output_and_its_result_while_its_launcher_is_suspended() {
    for ends_meanwhile in [false, true] {
        let mut agent = Agent::start();
        let (id, pid) = start_long(&agent);
        let launcher = suspend(&agent);
        wait_for_no_launcher(&agent);
        agent.wait_for_log(SILENT);
        if ends_meanwhile {
            end_long(&agent);
            wait_until(DEADLINE, "the process has ended", || (!alive(pid)).then_some(()));
        }
        wait_for_state(&agent, "long", "running");
        send(launcher, libc::SIGCONT).expect("it runs");
        agent.wait_for_log("a launcher responds again");
        end_long(&agent);
        wait_for_state(&agent, "long", "succeeded");
        check_long(&agent, &id, "before\nafter\n");
    }
}

/// The agent is suspended with the order, and the response to its beat arrives meanwhile.
#[test]
fn an_order_expires_in_the_hands_of_a_suspended_agent() {
    let mut agent = Agent::start();
    let witness = agent.home().join("witness");
    let job = json!({"name": "late", "schedule": "@manually", "shell": true,
        "start_deadline": "1s", "command": testify(&witness)});
    agent.post("/v1/jobs", &job).expect(201);
    let launcher = suspend(&agent);
    agent.post("/v1/jobs/late/run", "").expect(200);
    // Once a later change is answered, the agent has accepted the order.
    agent.patch("/v1/jobs/late", json!({"note": "later"})).expect(201);
    agent.signal(libc::SIGSTOP);
    pass(Duration::from_millis(3_100));
    send(launcher, libc::SIGCONT).expect("it runs");
    agent.signal(libc::SIGCONT);
    wait_for_state(&agent, "late", "missed");
    assert_eq!(output(&agent, "later", "echo x"), "x\n");
    assert!(!witness.exists());
}

#[test]
fn runs_start_if_the_clock_of_the_launcher_is_ahead_of_that_of_the_agent() {
    if !std::path::Path::new("/proc/self/ns/time").exists() {
        return skip("time namespaces");
    }
    if !has(&[Need::Privileges]) {
        return;
    }
    let through = r#"unshare --time --boottime 86400 "$1" launcher --data-dir "$6" & exec "$@""#;
    let agent = Agent::builder().through(through).args(["--own-launcher=false"]).start();
    assert_eq!(output(&agent, "x", "echo x"), "x\n");
}

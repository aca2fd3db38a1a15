//! The agent as the first process of a container: its end is the end of all other processes.

use crate::common::{Agent, DEADLINE, send, wait_until};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};

/// Starts the agent as process 1 of a PID namespace, with a read-only root, a `/proc` that shows
/// only processes, and no time zones.
const CONTAINER: &str = r#"exec unshare --pid --fork --kill-child --mount /bin/sh -c '
    mount --bind "$HOME" "$HOME" && mount -t proc proc /proc && mount -t tmpfs none /proc/sys &&
    mount -t tmpfs none /usr/share/zoneinfo && mount -o remount,ro,bind / && exec "$@"
' container "$@""#;

/// An agent in a container; `None` if this user may not make one.
fn container() -> Option<Agent> {
    if !has(&[Need::Privileges, Need::TimeZones]) {
        return None;
    }
    let home = tempfile::tempdir().unwrap();
    let path = home.keep();
    let builder =
        Agent::builder().flag("--leave-timeout", "3s").env("HOME", path.to_str().unwrap());
    Some(builder.data_dir(path.join("data")).through(CONTAINER).start())
}

/// Stops the agent as `docker stop` does.
fn stop(agent: &mut Agent) {
    let first = agent.others().into_iter().min();
    send(first.unwrap(), libc::SIGTERM).unwrap();
    assert!(agent.wait().success(), "{}", agent.log());
}

fn runs(agent: &Agent, job: &str) -> Vec<Value> {
    let runs = agent.unix().get(&format!("/v1/jobs/{job}/executions")).expect(200).json();
    runs.as_array().unwrap().clone()
}

#[test]
fn jobs_end_with_their_container_and_their_ends_are_recorded() {
    let Some(mut agent) = container() else { return };
    let cleans_up = "trap 'echo cleaned up; exit 3' TERM; echo up; while :; do sleep 0.05; done";
    let resists = "trap '' TERM; echo up; while :; do sleep 0.05; done";
    for (name, command, zone) in
        [("quick", "date +%Z", "UTC"), ("cleans-up", cleans_up, "UTC"), ("resists", resists, "")]
    {
        let job = json!({"name": name, "schedule": "@manually", "shell": true, "timezone": zone,
                         "command": command});
        agent.post("/v1/jobs", job).expect(201);
        agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
    }
    let berlin = json!({"name": "b", "schedule": "@daily", "command": "true",
                        "timezone": "Europe/Berlin"});
    assert!(agent.post("/v1/jobs", berlin).expect(400).text().contains("timezone"));
    wait_until(DEADLINE, "a run has ended", || {
        (runs(&agent, "quick")[0]["success"] == true).then_some(())
    });
    wait_until(DEADLINE, "two go on", || {
        let busy = agent.unix().get("/v1/busy").expect(200).json();
        (busy.as_array()?.iter().filter(|run| run["state"] == "running").count() == 2).then_some(())
    });
    stop(&mut agent);
    agent.restart();
    for (name, output) in [("cleans-up", "cleaned up\n"), ("resists", "up\n")] {
        let run = &runs(&agent, name)[0];
        let said = run["output"].as_str().unwrap();
        assert!(run["state"] == "killed" && said.ends_with(output), "{run}");
    }
    stop(&mut agent);
    std::fs::remove_dir_all(agent.data_dir().parent().unwrap()).unwrap();
}

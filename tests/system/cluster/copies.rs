//! Two agents with copies of one worker's data directory.

use std::fs;
use std::time::Duration;

use serde_json::json;

use super::{Cluster, with_a_worker};
use crate::common::commands::wait_for_text;
use crate::common::{Agent, Builder, DEADLINE, isolated, pass, wait_until};

/// Stops the worker, and returns an agent for a copy of its directory, with another address.
fn stop_and_copy(cluster: &mut Cluster) -> Builder {
    let dir = cluster.home.path().join("copy");
    cluster.agents[1].stop();
    let mut cp = isolated("cp");
    assert!(cp.arg("-a").arg(cluster.agents[1].data_dir()).arg(&dir).status().unwrap().success());
    let copy = Agent::builder().args(["--server=false"]).data_dir(dir).flag("--node-name", "n2");
    let copy = copy.flag("--bind-addr", &cluster.net.address(3));
    let copy = copy.flag("--join", &cluster.net.address(1));
    copy.flag("--encrypt-file", &cluster.key().to_string_lossy())
}

fn is_ready(agent: &Agent) -> bool {
    agent.unix().try_request("GET", "/ready", &[], None).is_ok_and(|reply| reply.status == 200)
}

#[test]
fn of_two_copies_that_start_together_one_is_rejected_and_the_other_has_all_runs() {
    for apart in [Duration::ZERO, Duration::from_millis(700)] {
        let mut cluster = with_a_worker();
        let copy = stop_and_copy(&mut cluster);
        cluster.agents[1].relaunch();
        pass(apart);
        cluster.agents.push(copy.launch());
        let [server, twins @ ..] = &mut cluster.agents[..] else { unreachable!() };
        for twin in &mut *twins {
            twin.wait_until_listening();
        }
        wait_for_text(server, "status", "on n2, an agent is rejected");
        assert_eq!(twins.iter().filter(|twin| is_ready(twin)).count(), 1, "{apart:?}");

        let witness = cluster.home.path().join("witness");
        let job = json!({"name": "a", "schedule": "@manually", "shell": true,
            "tags": {"node": "n2"}, "command": format!("echo $PPID >> {}", witness.display())});
        server.post("/v1/jobs", job).expect(201);
        for _ in 0..5 {
            let runs = server.post("/v1/jobs/a/run?wait=20s", "").expect(200).json();
            assert_eq!(runs[0]["state"], "succeeded", "{apart:?}: {runs}");
        }
        let accepted = twins.iter().find(|twin| is_ready(twin)).expect("one is still ready");
        let launchers = fs::read_to_string(&witness).expect("a text");
        assert_eq!(launchers, format!("{}\n", accepted.launcher_pid()).repeat(5));
    }
}

#[test]
fn the_server_reports_an_original_that_is_rejected_because_its_copy_came_first() {
    let mut cluster = with_a_worker();
    let _copy = stop_and_copy(&mut cluster).start();
    cluster.agents[1].relaunch();
    let server = &cluster.agents[0];
    let problem = wait_until(2 * DEADLINE, "a standing problem", || {
        server.get("/v1/summary").json()["standing_problems"].get(0).cloned()
    });
    assert_eq!(problem["kind"], "node_copied", "{problem}");
    let message = problem["message"].as_str().expect("a text");
    assert!(message.starts_with("on n2, ") && message.contains("--reset"), "{message}");
}

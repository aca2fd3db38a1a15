//! Nodes find their cluster again without the server that they have joined through.

use super::{AGAIN_WITHIN, Cluster};
use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, wait_until};
use std::fs;
use std::time::Duration;

/// Adds a node that knows only the address of the node with the number `through`.
fn join(cluster: &mut Cluster, through: usize, is_server: bool) {
    let number = cluster.agents.len() + 1;
    let agent = Agent::builder()
        .flag("--node-name", &format!("n{number}"))
        .flag("--bind-addr", &cluster.net.address(number))
        .flag("--join", &cluster.net.address(through))
        .flag("--encrypt-file", &cluster.key().to_string_lossy())
        .args([&*format!("--server={is_server}")]);
    cluster.agents.push(agent.start());
}

/// The server `n1`, and the worker `n2`, which has joined through it.
fn server_and_worker() -> Cluster {
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut cluster = Cluster::of_one(home, Agent::builder());
    join(&mut cluster, 1, false);
    cluster
}

#[track_caller]
fn change_voters(server: &Agent, words: &str) {
    let (code, text) = command(server, &format!("voters {words}"));
    assert_eq!(code, Some(0), "{text}");
}

/// Waits until the node at `at` has stored the addresses of the nodes with these numbers.
#[track_caller]
fn wait_until_stored(cluster: &Cluster, at: usize, voters: &[usize]) {
    let others = voters.iter().filter(|number| **number != at + 1);
    let wanted: Vec<String> = others.map(|number| cluster.net.address(*number)).collect();
    wait_until(AGAIN_WITHIN, "the voters are stored", || {
        let text =
            fs::read_to_string(cluster.agents[at].data_dir().join("voter-addresses")).ok()?;
        let mut found: Vec<&str> = text.lines().skip(1).collect();
        found.sort_unstable();
        (found == wanted).then_some(())
    });
}

#[test]
fn after_a_restart_of_all_nodes_any_one_server_may_be_missing() {
    let mut cluster = server_and_worker();
    for name in ["n3", "n4"] {
        join(&mut cluster, 1, true);
        change_voters(&cluster.agents[0], &format!("add {name}"));
    }
    for at in 0..4 {
        wait_until_stored(&cluster, at, &[1, 3, 4]);
    }
    for missing in [0, 2, 3] {
        for agent in &mut cluster.agents {
            if agent.is_running() {
                agent.kill9();
            }
        }
        let others = || (0..4).filter(|at| *at != missing);
        for at in others() {
            cluster.agents[at].relaunch();
        }
        for at in others() {
            cluster.agents[at].wait_until_ready_again();
        }
    }
}

#[test]
fn a_worker_follows_the_replacement_of_all_servers() {
    let mut cluster = server_and_worker();
    join(&mut cluster, 1, true);
    change_voters(&cluster.agents[0], "replace n1 n3");
    wait_until_stored(&cluster, 1, &[3]);
    cluster.agents[0].stop();
    cluster.agents[1].stop();
    cluster.agents[1].relaunch();
    cluster.agents[1].wait_until_ready_again();

    cluster.agents[2].stop();
    let tried = format!("{}, {}", cluster.net.address(3), cluster.net.address(1));
    wait_until(AGAIN_WITHIN, "it names what it tries", || {
        let ready = cluster.agents[1].unix().get("/ready").text();
        ready.contains(&format!("it reaches no leader; it tries {tried};")).then_some(())
    });
}

#[test]
fn a_worker_names_the_remedy_if_its_server_has_begun_another_cluster() {
    let mut cluster = server_and_worker();
    cluster.agents[0].stop();
    cluster.agents[1].stop();
    let _other = Agent::builder()
        .flag("--bind-addr", &cluster.net.address(1))
        .flag("--encrypt-file", &cluster.key().to_string_lossy())
        .start();
    let worker = &mut cluster.agents[1];
    worker.relaunch();
    wait_for_text(worker, "status", "--rejoin");
    worker.stop();
    assert_eq!(command(worker, "reset --rejoin DIR --yes").0, Some(0));
    worker.relaunch();
    worker.wait_until_ready_again();
}

#[test]
fn a_wiped_server_fails_the_probe_of_the_manifest_until_it_votes_again() {
    let manifest = include_str!("../../../packaging/container/kubernetes.yaml");
    let (_, probe) = manifest.split_once("readinessProbe:").expect("servers have one");
    let path = probe.split('"').nth(1).expect("a quoted path");
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut cluster = Cluster::of_one(home, Agent::builder());
    for name in ["n2", "n3"] {
        join(&mut cluster, 1, true);
        change_voters(&cluster.agents[0], &format!("add {name}"));
    }
    let [first, _, wiped] = &mut cluster.agents[..] else { unreachable!() };
    let await_status = |agent: &Agent, path: &str, status: u16| {
        let has_status = || Some(agent.get(path)).filter(|reply| reply.status == status);
        wait_until(Duration::from_mins(3), path, has_status)
    };
    await_status(wiped, path, 200);
    wiped.stop();
    assert_eq!(command(wiped, "reset --rejoin DIR --yes").0, Some(0));
    wiped.relaunch();
    wiped.wait_until_listening();
    // When it joins, it closes the connections that it has accepted until then.
    wiped.wait_for_log("joined a cluster");
    await_status(wiped, "/ready", 200);
    assert_eq!(wiped.get(path).expect(503).json()["reasons"][0], "no_vote");
    change_voters(first, "replace n3 n3");
    await_status(wiped, path, 200);
}

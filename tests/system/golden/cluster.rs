//! The data directories of three servers and a worker that the released versions left behind.

use super::answers::{MASKED, answers, entries};
use super::baselines::{Baseline, selected};
use super::compare::{check, check_answers};
use super::directory::{copy, journal};
use super::incidents::check_incidents;
use super::outcomes::check_outcomes;
use super::{agent, program};
use crate::common::{Agent, DEADLINE, Net, make_key, wait_until};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

/// How long a cluster may take until all follow one leader again.
pub(crate) const AGAIN_WITHIN: Duration = Duration::from_secs(30);

pub(crate) const NODES: [&str; 4] = ["cluster/n1", "cluster/n2", "cluster/n3", "cluster/n4"];

/// What is asked of a server, beside its jobs.
const TOGETHER: [&str; 5] =
    ["/v1/jobs?_end=1000", "/v1/busy", "/v1/members", "/v1/voters", "/v1/pause"];

#[test]
fn each_record_of_a_cluster_says_what_it_said() {
    for baseline in selected() {
        let dirs = NODES.map(|name| copy(baseline, name));
        let told = |verb: &[&str]| dirs.each_ref().map(|dir| journal(verb, dir.path()));
        check(baseline, "cluster.verify", &told(&["verify"]).join("\n"));
        check(baseline, "cluster.stats", &told(&["stats"]).concat());
        check(baseline, "cluster.runs", &told(&["dump", "--runs"]).join("\n"));
        let records = told(&["dump", "--secrets"]);
        check(baseline, "cluster.records", &records[0]);
        // The servers have one journal, of which some have more, and a worker has none.
        let [first, others @ .., worker] = &records;
        assert!(others.iter().all(|other| !other.is_empty() && first.starts_with(other)));
        assert_eq!(worker, "");
    }
}

/// Starts the node with this number on its directory, at an address that it did not have before.
pub(crate) fn launch(net: &Net, number: usize, key: &Path, dir: &Path) -> Agent {
    let (tag, expects) = match number {
        4 => ("role=web".to_owned(), &[][..]),
        _ => (format!("rack={number}"), &["--bootstrap-expect", "3"][..]),
    };
    let agent = agent().flag("--timezone", "UTC").flag("--tag", &tag);
    net.node(agent, number, key).args(expects.iter().copied()).data_dir(dir).launch()
}

/// Makes `server`, which has this number, lead.
#[track_caller]
pub(crate) fn make_leader(server: &Agent, number: usize) {
    let client = server.unix();
    let to = json!({"to": format!("n{number}")}).to_string();
    wait_until(AGAIN_WITHIN, "it leads", || {
        if client.get("/v1/isleader").status == 200 {
            return Some(());
        }
        let _ = client.try_request("POST", "/v1/voters/transfer", &[], Some(&to));
        None
    });
}

/// Starts all nodes, and makes the first one lead.
fn start(dirs: &[TempDir; 4], home: &TempDir) -> Vec<Agent> {
    let net = Net::draw();
    let key = home.path().join("key");
    make_key(&program(), &key);
    let [servers @ .., worker] = dirs;
    let start = |(dir, number): (&TempDir, usize)| launch(&net, number, &key, dir.path());
    let mut agents: Vec<Agent> = servers.iter().zip(1..).map(start).collect();
    agents.iter_mut().for_each(Agent::wait_until_ready_again);
    make_leader(&agents[0], 1);
    agents.push(launch_worker(&net, &key, worker.path()));
    agents[3].wait_until_ready_again();
    agents
}

/// A worker with the files `voter-addresses` and `node-name` must find the voters and its name
/// there.
fn launch_worker(net: &Net, key: &Path, dir: &Path) -> Agent {
    let file = dir.join("voter-addresses");
    let Ok(mut addresses) = fs::read_to_string(&file) else { return launch(net, 4, key, dir) };
    for voter in 1..=3 {
        addresses = addresses.replace(&format!("127.84.86.{voter}:8946"), &net.address(voter));
    }
    fs::write(&file, addresses).expect("it is ours");
    let unused = net.address(9);
    agent()
        .args(["--timezone", "UTC", "--tag", "role=web", "--join", &unused])
        .flag("--bind-addr", &net.address(4))
        .flag("--encrypt-file", key.to_str().expect("a path"))
        .data_dir(dir)
        .launch()
}

#[test]
fn a_cluster_goes_on_where_the_released_one_stopped() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    selected().into_iter().for_each(check_cluster);
}

fn check_cluster(baseline: &Baseline) {
    let dirs = NODES.map(|name| copy(baseline, name));
    let home = tempfile::tempdir().expect("a directory");
    let mut agents = start(&dirs, &home);
    let client = agents[0].unix();
    let addresses = || {
        let members = entries(&client.get("/v1/members").expect(200).json());
        let there = members.into_iter().filter(|member| member["statusText"] == "alive");
        there.map(|member| member["Addr"].clone()).collect::<Vec<Value>>()
    };
    let bound = |address: &Value| !address.as_str().is_some_and(|ip| ip.starts_with("127.84.86."));
    wait_until(DEADLINE, "all have registered their new addresses", || {
        let addresses = addresses();
        (addresses.len() == NODES.len() && addresses.iter().all(bound)).then_some(())
    });
    let without = [&MASKED[..], &["Addr"]].concat();
    check_answers(baseline, "cluster.answers", &answers(baseline, &client, &TOGETHER, &without));
    check_outcomes(baseline, "cluster.outcomes", &client);
    check_incidents(baseline, "cluster.incidents", &client);

    client.post("/v1/members/n3/undrain", "").expect(200);
    let count = || client.get("/v1/jobs/on-each").expect(200).json()["success_count"].as_u64();
    let before = count().expect("a number");
    wait_until(DEADLINE, "all nodes can be told to run something", || {
        (client.post("/v1/jobs/on-each/run", "").status == 200).then_some(())
    });
    wait_until(DEADLINE, "each node has run it", || (count()? == before + 4).then_some(()));
    // A node that finds no leader takes seconds to stop, so the leader is the last one.
    for (agent, dir) in agents.iter_mut().zip(&dirs).rev() {
        assert!(agent.stop().success());
        journal(&["verify"], dir.path());
    }
}

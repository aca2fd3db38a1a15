//! The files `voter-addresses`, `node-name` and `disk-budget`, as f2510e77 wrote them, and the file
//! `outages` of 4e9bcdd8.

use super::alerts::Recipient;
use super::baselines::{FIFTH, SIXTH};
use super::compare::check;
use super::directory::copy;
use super::{agent, program};
use crate::common::{DEADLINE, Net, make_key, wait_until};
use std::fs;

#[test]
fn a_worker_remembers_its_name_and_where_the_voters_are() {
    let net = Net::draw();
    let home = tempfile::tempdir().expect("a directory");
    let key = home.path().join("key");
    make_key(&program(), &key);
    let dirs = ["cluster/n1", "cluster/n2", "cluster/n3"].map(|name| copy(&FIFTH, name));
    let mut servers = Vec::new();
    for (dir, number) in dirs.iter().zip(1..) {
        let server = net.node(agent().flag("--bootstrap-expect", "3"), number, &key);
        servers.push(server.data_dir(dir.path()).launch());
    }
    for server in &mut servers {
        server.wait_until_ready_again();
    }

    let dir = copy(&FIFTH, "cluster/n4");
    let file = dir.path().join("voter-addresses");
    let mut addresses = fs::read_to_string(&file).expect("it was recorded");
    for voter in 1..=3 {
        addresses = addresses.replace(&format!("127.84.86.{voter}:8946"), &net.address(voter));
    }
    fs::write(&file, addresses).expect("it is ours");
    let unused = net.address(9);
    let worker = agent()
        .flag("--bind-addr", &net.address(4))
        .flag("--join", &unused)
        .flag("--encrypt-file", key.to_str().expect("a path"))
        .data_dir(dir.path())
        .start();
    assert_eq!(worker.unix().get("/v1/").json()["agent"]["name"], "n4");
}

/// The disk of the recording had 512 MiB. An agent that cannot read the file leaves it as it is.
#[test]
fn the_disk_budget_grows_on_a_larger_disk() {
    let dir = copy(&FIFTH, "killed");
    let budget = || {
        let text = fs::read_to_string(dir.path().join("disk-budget")).expect("it was recorded");
        text.trim().parse::<u64>().expect("a number")
    };
    let recorded = budget();
    let mut agent = agent().data_dir(dir.path()).start();
    assert!(agent.stop().success());
    assert!(budget() > recorded);
}

/// The worker has reported that it has no leader, and then that it cannot start.
#[test]
fn a_node_ends_the_outage_that_is_over_and_keeps_the_other() {
    let dir = copy(&SIXTH, "leaderless");
    let outages = || fs::read(dir.path().join("outages")).expect("it was recorded");
    let recorded = outages();
    let recipient = Recipient::new();
    let unused = Net::draw().address(1);
    let worker = recipient.agent().flag("--join", &unused).args(["--notify-no-leader"]);
    let _worker = worker.data_dir(dir.path()).launch();
    let left = wait_until(DEADLINE, "one outage is forgotten", || {
        Some(outages()).filter(|left| left[0] == 1)
    });
    // The file begins with the number of outages, in four bytes.
    assert!(recorded[4..].starts_with(&left[4..]), "{left:?}");
    check(&SIXTH, "leaderless.messages", &String::from_iter(recipient.received()));
}

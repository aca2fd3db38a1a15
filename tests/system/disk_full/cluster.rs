//! Tests a cluster in which a server has a full disk.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::small_disk::SmallDisk;
use super::{BALLAST, DISK_KIB, FULL, NEARLY_FULL, refused_for_room, status_of};
use crate::commands::check;
use crate::common::{Agent, DEADLINE, Net, leader_of, make_key, program, wait_until};

fn wait_for_status(agent: &Agent, part: &str) {
    wait_until(DEADLINE, part, || status_of(agent).contains(part).then_some(()));
}

fn check_that_others_get_the_runs(witness: &Path) {
    let lines =
        || fs::read_to_string(witness).unwrap_or_default().lines().map(String::from).collect();
    let before: Vec<String> = lines();
    let after = wait_until(DEADLINE, "eight more runs have started", || {
        Some(lines()).filter(|after: &Vec<String>| after.len() >= before.len() + 8)
    });
    assert!(after[before.len()..].iter().all(|node| node == "n1" || node == "n2"), "{after:?}");
}

#[test]
fn a_server_with_a_full_disk_is_named_gets_no_runs_and_does_not_count_as_a_voter() {
    let Some(disk) = SmallDisk::new(DISK_KIB) else { return };
    let home = tempfile::tempdir().expect("a directory can be made");
    let key = home.path().join("key");
    make_key(&program(), &key);
    let net = Net::draw();
    let mut servers = Vec::new();
    for number in 1..=3 {
        let agent = if number == 3 { disk.agent() } else { Agent::builder() };
        let agent = agent.flag("--bootstrap-expect", "3").flag("--ballast", BALLAST);
        servers.push(net.node(agent, number, &key).launch());
    }
    servers.iter_mut().for_each(Agent::wait_until_ready_again);
    let witness = home.path().join("witness");
    let command = format!("echo $BELLWETHER_NODE_NAME >> {}", witness.display());
    let job = json!({"name": "a", "schedule": "* * * * * *", "run_on": "any", "command": command,
        "shell": true});
    servers[0].post("/v1/jobs", job).expect(201);
    let mut number = 0;
    let mut grow_journal_until = |message: &str| {
        wait_until(DEADLINE, message, || {
            disk.fill();
            for _ in 0..5 {
                number += 1;
                servers[0].patch("/v1/jobs/a", json!({"note": format!("{number:04000}")}));
            }
            servers[2].log().contains(message).then_some(())
        });
    };
    grow_journal_until(NEARLY_FULL);
    for server in &servers {
        for part in [" node n3 ", "has a nearly full disk; ", "more runs", "Free space"] {
            wait_for_status(server, part);
        }
    }
    check_that_others_get_the_runs(&witness);
    grow_journal_until(FULL);
    wait_for_status(&servers[0], "has a full disk");
    wait_for_status(&servers[0], "2 of 3 voters can write; if another fails, nothing is started");
    check(&servers[0], &["nodes"], 0, &["alive, disk full"], &[]);
    check(&servers[0], &["voters", "remove", "n2"], 1, &[], &["no due time would start"]);
    check(
        &servers[0],
        &["voters", "transfer", "n3"],
        1,
        &[],
        &["n3 has a full disk, so it cannot"],
    );

    check_that_others_get_the_runs(&witness);
    wait_until(DEADLINE, "the backup of n3 is marked", || {
        (servers[2].get("/v1/backup").header("x-stale") == Some("no_commit")).then_some(())
    });

    let leader = leader_of(&servers);
    servers[1 - leader].kill9();
    let cause = format!("n3 has a full disk, and n{} does not respond", 2 - leader);
    wait_for_status(&servers[leader], &cause);
    let ready: Value = servers[leader].get("/ready").expect(503).json();
    assert!(ready["reasons"].to_string().contains("no_commit"), "{ready}");
    refused_for_room(servers[leader].post("/v1/jobs/a/run", ""));
    refused_for_room(servers[leader].patch("/v1/jobs/a", json!({"note": "other"})));
    disk.free();
    servers[leader].wait_until_ready_again();
}

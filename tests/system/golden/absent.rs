//! The recorded clusters, upgraded as a whole while one server is absent.

use super::baselines::{Baseline, EIGHTH, NINTH, selected};
use super::cluster::{NODES, launch, make_leader};
use super::compare::check;
use super::directory::{copy, journal};
use super::program;
use crate::callbacks::recipe::Reminder;
use crate::common::{Agent, DEADLINE, Net, make_key, wait_until};
use bellwether::store::SCHEMA_MIN;
use bellwether_needs::{Need, has};
use jiff::Timestamp;
use serde_json::json;
use std::fs;
use std::path::Path;

const FOUNDERS: [&str; 3] = ["unregistered/n1", "unregistered/n2", "unregistered/n3"];

/// The third founder has agreed to the cluster, and was killed before it had a record.
#[test]
fn each_record_of_a_cluster_with_an_unregistered_founder_says_what_it_said() {
    let dirs = FOUNDERS.map(|name| copy(&EIGHTH, name));
    let records = dirs.each_ref().map(|dir| journal(&["dump", "--secrets"], dir.path()));
    check(&EIGHTH, "unregistered.records", &records[0]);
    assert!(!records[1].is_empty() && records[0].starts_with(&records[1]));
    assert_eq!(records[2], "");
}

/// The third founder was killed before the first election, so the leader has registered it with the
/// schema 13.
#[test]
fn each_record_of_a_cluster_with_a_silent_founder_says_what_it_said() {
    let dir = copy(&NINTH, FOUNDERS[0]);
    check(&NINTH, "unregistered.records", &journal(&["dump", "--secrets"], dir.path()));
}

/// The absent server has led, and has records that the others lack.
#[test]
fn an_upgraded_cluster_does_not_wait_for_an_absent_server() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    for baseline in selected() {
        check_without(baseline, &NODES, 1, baseline.schema.max(SCHEMA_MIN));
    }
}

#[test]
fn an_upgraded_cluster_does_not_wait_for_a_founder_that_has_never_registered() {
    check_without(&EIGHTH, &FOUNDERS, 3, SCHEMA_MIN);
    check_without(&NINTH, &FOUNDERS, 3, SCHEMA_MIN);
}

/// Starts the nodes of the recorded directories `names`, and that with the number `absent` last.
/// Without it, the cluster must get this `schema`.
fn check_without(baseline: &Baseline, names: &[&str], absent: usize, schema: u16) {
    eprintln!("{} without {}", baseline.commit, names[absent - 1]);
    let dirs = Vec::from_iter(names.iter().map(|name| copy(baseline, name)));
    let home = tempfile::tempdir().expect("a directory");
    let key = home.path().join("key");
    make_key(&program(), &key);
    let net = Net::draw();
    let start = |number: usize| launch(&net, number, &key, dirs[number - 1].path());
    let all = Vec::from_iter(1..=names.len());
    let present = Vec::from_iter(all.iter().copied().filter(|&number| number != absent));
    let mut agents = Vec::from_iter(present.iter().copied().map(start));
    agents.iter_mut().for_each(Agent::wait_until_ready_again);

    let server = &agents[0];
    let members = wait_until(DEADLINE, &format!("the cluster has the schema {schema}"), || {
        let members = server.get("/v1/members").expect(200).json();
        (members[0]["ProtocolCur"] == schema).then_some(members)
    });
    // Old data does not say which callbacks were sent up to the second of its upgrade.
    let reminder = Reminder::new("reminder", 1, 0);
    reminder.order(server);
    reminder.check_delivered(server);
    for member in members.as_array().expect("a list") {
        if member["drained"] == true {
            let name = member["Name"].as_str().expect("a name");
            server.post(&format!("/v1/members/{name}/undrain"), "").expect(200);
        }
    }
    check_due_time(server, home.path(), &present);

    let mut returned = start(absent);
    returned.wait_until_ready_again();
    // Only a server with all records can lead.
    make_leader(&returned, absent);
    agents.iter_mut().for_each(Agent::wait_until_ready);
    check_due_time(&returned, home.path(), &all);
    reminder.check_no_further_call();
}

/// Makes the recorded job `on-each` due. It must run once on each node with these `numbers`.
#[track_caller]
fn check_due_time(server: &Agent, home: &Path, numbers: &[usize]) {
    let at = Timestamp::from_second(Timestamp::now().as_second() + 2).expect("a time");
    let witness = format!("'{}'/$BELLWETHER_SCHEDULED_FOR", home.display());
    let command = format!("echo $BELLWETHER_NODE_NAME >>{witness}");
    let keys = json!({"schedule": format!("@at {at}"), "shell": true, "command": command});
    server.patch("/v1/jobs/on-each", keys).expect(201);
    let nodes = wait_until(DEADLINE, "each node has run the job", || {
        let lines = fs::read_to_string(home.join(at.to_string())).ok()?;
        let mut nodes = Vec::from_iter(lines.lines().map(str::to_owned));
        nodes.sort();
        (nodes.len() >= numbers.len()).then_some(nodes)
    });
    assert_eq!(nodes, Vec::from_iter(numbers.iter().map(|number| format!("n{number}"))));
}

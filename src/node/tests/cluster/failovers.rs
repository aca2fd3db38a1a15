//! Requests that a follower has forwarded when its leader is lost.

use std::collections::BTreeMap;

use bellwether_http::Method;

use super::machine::{MS, SECOND};
use super::plan::Fault;
use super::scenarios::{ask, calm};
use super::world::World;

const JOB: &str = r#"{"name":"a","schedule":"@manually","command":"true","run_on":"any"}"#;
/// The leader is lost at each of so many moments, a millisecond apart.
const MOMENTS: u64 = 10;

/// A cluster with a job, its leader, and a follower.
fn with_job(seed: u64) -> (World, usize, usize) {
    let mut world = calm(3, seed);
    let leader = world.leader().expect("there is a leader");
    assert_eq!(ask(&mut world, leader, (Method::Post, "/v1/jobs"), JOB), 201);
    (world, leader, (leader + 1 + seed as usize % 2) % 3)
}

/// A node sees that a connection has ended only after its last message.
fn lose(world: &mut World, fault: Fault) {
    world.fault(fault.clone());
    if matches!(fault, Fault::Agent(..)) {
        world.pass(4 * MS);
        world.fault(fault);
    }
}

/// Such a request waited for ten seconds, and then its outcome was unknown.
#[test]
fn a_forwarded_request_is_settled_when_there_is_a_new_leader_and_applied_once() {
    type Loss = fn(usize, usize) -> Fault;
    let losses: [(Loss, u64); 4] = [
        (|leader, _| Fault::Agent(leader, 20 * SECOND), SECOND),
        (|leader, _| Fault::Machine(leader, 20 * SECOND), 4 * SECOND),
        (|leader, _| Fault::Pause(leader, 3 * SECOND), 4 * SECOND),
        (|_, other| Fault::Transfer(other), SECOND),
    ];
    // The request, its records if it succeeds, and its statuses. A pause has no key. A HEAD request
    // is never made consistent.
    let requests: [(Method, &str, usize, &[u16]); 6] = [
        (Method::Post, "/v1/jobs/a/run", 1, &[200]),
        (Method::Post, "/v1/jobs/a/toggle", 1, &[200]),
        (Method::Delete, "/v1/jobs/a", 1, &[200]),
        (Method::Post, "/v1/pause", 1, &[200, 504]),
        (Method::Head, "/v1/summary", 0, &[200]),
        (Method::Get, "/v1/jobs/a?consistent", 0, &[200]),
    ];
    for (method, path, records, statuses) in requests {
        let mut seen = BTreeMap::<u16, usize>::new();
        for ((loss, within), moment) in
            losses.iter().flat_map(|l| (0..MOMENTS).map(move |m| (l, m)))
        {
            let (mut world, leader, other) = with_job(moment);
            let fault = loss(leader, other);
            let what = format!("{path}, {fault:?} after {moment} ms");
            let who = world.intent(other, (method.clone(), path), "");
            world.pass(moment * MS);
            lose(&mut world, fault);
            world.pass(*within);
            let status = *world.wishes.get(&who).unwrap_or_else(|| panic!("{what}: no answer"));
            assert!(statuses.contains(&status), "{what}: {status}");
            *seen.entry(status).or_default() += 1;
            world.pass(3 * SECOND);
            let made = world.watch.oracle.effects.get(&who).map_or(0, Vec::len);
            assert_eq!(made, records, "{what}: {status}");
        }
        println!("{path}: {seen:?}");
    }
}

#[test]
fn a_request_during_an_election_waits_for_the_next_leader() {
    for delay in [0, 20, 40, 60] {
        let (mut world, leader, other) = with_job(delay);
        lose(&mut world, Fault::Agent(leader, 20 * SECOND));
        world.pass(delay * MS);
        let who = world.intent(other, (Method::Post, "/v1/jobs/a/run"), "");
        world.pass(SECOND);
        assert_eq!(world.wishes.get(&who), Some(&200), "after {delay} ms");
    }
}

#[test]
fn a_request_waits_only_a_moment_if_no_leader_follows() {
    let (mut world, leader, other) = with_job(1);
    let sent = world.intent(other, (Method::Post, "/v1/jobs/a/run"), "");
    let read = world.intent(other, (Method::Head, "/v1/summary"), "");
    for dead in [leader, 3 - leader - other] {
        lose(&mut world, Fault::Agent(dead, 60 * SECOND));
    }
    world.pass(SECOND);
    let unsent = world.intent(other, (Method::Post, "/v1/jobs/a/run"), "");
    world.pass(1_500 * MS);
    let statuses = [sent, read, unsent].map(|who| world.wishes.get(&who).copied());
    assert_eq!(statuses, [504, 200, 503].map(Some));
}

//! Callbacks to receivers that are slow, refuse them or are down. The tests judge by the calls that
//! arrive, and by the messages that the operator gets.

mod endings;
mod founders;
mod histories;
mod limit;
mod reruns;
mod routes;
mod stages;
mod troubles;
mod unsent;
mod views;
mod waiting;

use std::time::Duration;

use serde_json::{Value, json};

use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;

use super::fleet::{Fleet, Message};
use super::machine::{Machine, NEVER, SECOND};
use super::plan::Fault;
use crate::tests::receiver::Call;
use crate::tests::world::BEGIN;

/// The second at which the callbacks are due.
const DUE: u64 = 60;
const FOR_GOOD: u64 = 1_000_000 * SECOND;

/// A cluster with this `max-callbacks`.
fn cluster(voters: usize, workers: usize, limit: usize, seed: u64) -> Fleet {
    prepared(voters, workers, limit, seed, &|_| {})
}

/// The same with other machines.
fn prepared(
    voters: usize,
    workers: usize,
    limit: usize,
    seed: u64,
    prepare: &dyn Fn(&mut [Machine]),
) -> Fleet {
    let mut fleet = Fleet::new(voters, workers, seed);
    // That oracle takes the exit code of a process for the result of its run.
    fleet.world.watch.is_passive = true;
    for machine in &mut fleet.world.machines {
        machine.callbacks_max = limit;
        // The times of calls from different nodes are compared.
        machine.clock.drift = 0;
    }
    prepare(&mut fleet.world.machines);
    fleet.pass_seconds(10);
    fleet
}

/// Makes the machines a server that runs no jobs, two transient workers, and further such workers
/// that have not started yet.
fn as_containers(machines: &mut [Machine]) {
    machines[0].work = false;
    for machine in &mut machines[1..] {
        machine.remove_after = Some(Duration::from_mins(2));
    }
    for machine in &mut machines[3..] {
        machine.agent_at = NEVER;
    }
}

/// Stops the agent of the machine `at` as a container does: it first waits for its runs.
fn shut_down(fleet: &mut Fleet, at: usize, span: u64) {
    if let Some(node) = &mut fleet.world.machines[at].node {
        node.local.settings.stops_jobs = Some(Duration::from_secs(10));
    }
    fleet.world.fault(Fault::Stop(at, span));
}

fn schedule(second: u64) -> String {
    format!("@at {}", format_utc(Wall(BEGIN + 1_000 * second as i64)))
}

/// The callback `name`, which has these further `keys`, for `http://HOST/NAME?QUERY`.
fn callback(name: &str, host: &str, query: &str, keys: &Value) -> Value {
    let mut job = json!({
        "name": name, "schedule": schedule(DUE), "ephemeral": true, "run_on": "any",
        "retries": 35, "idempotent": true, "start_deadline": "30s", "executor": "http",
        "executor_config": {"url": format!("http://{host}/{name}?{query}"), "finalCode": "410"},
    });
    job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    job
}

/// Stores such a callback.
fn add(fleet: &mut Fleet, name: &str, host: &str, query: &str, keys: &Value) {
    fleet.post("/v1/jobs", &callback(name, host, query, keys));
}

/// Stores `count` callbacks with the names `HOST-000` and so on.
fn add_many(fleet: &mut Fleet, count: usize, host: &str, query: &str, keys: &Value) {
    for number in 0..count {
        add(fleet, &format!("{host}-{number:03}"), host, query, keys);
    }
}

/// The calls whose target begins with `start`, in the order of their arrival.
fn calls(fleet: &Fleet, start: &str) -> Vec<Call> {
    let mut calls = tries(fleet, start);
    calls.retain(|call| call.unsent.is_none());
    calls
}

/// The same with the calls that have got no connection.
fn tries(fleet: &Fleet, start: &str) -> Vec<Call> {
    let all = fleet.world.machines.iter().flat_map(|machine| machine.launcher.calls.values());
    let mut calls = Vec::from_iter(all.filter(|call| call.target.starts_with(start)).cloned());
    calls.sort_by_key(|call| call.at_ms);
    calls
}

/// The messages about jobs.
fn messages(fleet: &mut Fleet) -> Vec<Message> {
    fleet.deliver_all();
    let mut messages = fleet.messages();
    messages.retain(|message| !message.event().starts_with("node_"));
    messages
}

/// The events about the job `name`.
fn events(fleet: &mut Fleet, name: &str) -> String {
    let all = messages(fleet);
    let own = all.iter().filter(|message| message.json["job_name"] == name);
    Vec::from_iter(own.map(Message::event)).join(" ")
}

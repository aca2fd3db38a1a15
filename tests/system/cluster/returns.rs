//! A worker and a single node have the same jobs, and are off at the same time. On their return,
//! both catch up the same due times.

use super::{AGAIN_WITHIN, with_a_worker};
use crate::common::commands::{command, row_of};
use crate::common::{Agent, pass, wait_until};
use crate::survival::jobs::is_busy;
use bellwether::cron::civil::parse_rfc3339;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

/// The due times of each job, in seconds after the first.
const DUE_S: [i64; 4] = [0, 14, 15, 16];
/// The time in which the jobs are created, and the single node stops.
const LEAD_S: i64 = 4;
const START_DEADLINE_S: i64 = 3;
/// When both return. A window of 19 seconds then has all due times but the first, for 13 seconds.
const RETURN_S: i64 = 20;

/// The name of a job, its keys, and the due times that it catches up.
type Row = (&'static str, Value, &'static [i64]);

fn rows() -> Vec<Row> {
    let forbid = "forbid";
    vec![
        ("latest-any", json!({"catchup": "latest", "run_on": "any"}), &[16]),
        ("latest-forbid", json!({"catchup": "latest", "concurrency": forbid}), &[16]),
        ("all-allow", json!({"catchup": "all", "concurrency": "allow"}), &DUE_S),
        ("all-forbid", json!({"catchup": "all", "concurrency": forbid}), &DUE_S),
        ("all-any", json!({"catchup": "all", "concurrency": forbid, "run_on": "any"}), &DUE_S),
        (
            "all-window",
            json!({"catchup": "all", "concurrency": forbid, "catchup_window": "19s"}),
            &[14, 15, 16],
        ),
        ("all-max", json!({"catchup": "all", "concurrency": forbid, "catchup_max": 2}), &[15, 16]),
        ("then-or-never", json!({"catchup": "skip"}), &[]),
    ]
}

#[test]
fn a_worker_that_returns_catches_up_what_a_single_node_does() {
    let rows = rows();
    let mut cluster = with_a_worker();
    let [server, worker] = &mut cluster.agents[..] else { panic!("a server and a worker") };
    let mut single = Agent::builder().flag("--node-name", "n2").start();
    worker.stop();
    // Until then, the server could not tell whether a run has started.
    wait_until(AGAIN_WITHIN, "the worker does not respond", || {
        let members = server.get("/v1/members").json();
        members.as_array()?.iter().any(|member| member["Status"] == 4).then_some(())
    });
    let first = now_s() + LEAD_S;
    for agent in [&single, server] {
        for row in &rows {
            agent.post("/v1/jobs", definition(row, first, agent.home())).expect(201);
        }
    }
    single.stop();
    assert!(now_s() < first, "the single node has stopped too late");

    wait_until(AGAIN_WITHIN, "the outage is over", || (now_s() >= first + RETURN_S).then_some(()));
    for (name, ..) in &rows {
        check_misses_name_the_worker(server, name);
    }
    worker.relaunch();
    single.relaunch();
    worker.wait_until_ready_again();
    single.wait_until_ready_again();

    for agent in [&single, server] {
        for (name, _, wanted) in &rows {
            wait_until(AGAIN_WITHIN, &format!("{name} has caught up"), || {
                (witnessed(agent, name, first).len() >= 2 * wanted.len()).then_some(())
            });
        }
    }
    // Nothing more may follow.
    pass(Duration::from_secs(2));
    for agent in [&single, server] {
        wait_until(AGAIN_WITHIN, "all runs have ended", || (!is_busy(&agent.unix())).then_some(()));
        for row in &rows {
            check_caught_up(agent, row, first);
        }
        let (code, status) = command(agent, "status");
        assert!(code == Some(0) && status.contains("\nNo job needs attention.\n"), "{status}");
    }
}

fn definition((name, keys, _): &Row, first: i64, dir: &Path) -> Value {
    let seconds = DUE_S.map(|due| ((first + due) % 60).to_string()).join(",");
    let witness = dir.join(name);
    let write = |word| format!("echo {word} $BELLWETHER_SCHEDULED_FOR >>'{}'", witness.display());
    let mut job = json!({
        "name": name, "schedule": format!("{seconds} * * * * *"), "tags": {"node": "n2"},
        "run_on": "all", "start_deadline": format!("{START_DEADLINE_S}s"), "shell": true,
        "command": format!("{}; sleep 0.2; {}", write("start"), write("end")),
    });
    for (key, value) in keys.as_object().expect("an object") {
        job[key] = value.clone();
    }
    job
}

#[track_caller]
fn check_misses_name_the_worker(server: &Agent, name: &str) {
    let missed = |filter: &str| {
        let path = format!("/v1/executions?job={name}&state=missed{filter}");
        server.get(&path).expect(200).json().as_array().expect("a list").clone()
    };
    let all = wait_until(AGAIN_WITHIN, &format!("{name} has missed each due time"), || {
        let all = missed("");
        let count: u64 = all.iter().map(|run| run["skipped_count"].as_u64().unwrap_or(1)).sum();
        (count == DUE_S.len() as u64).then_some(all)
    });
    assert!(all.iter().all(|run| run["node_name"] == "n2"), "{name}: {all:?}");
    assert_eq!(missed("&node=n2"), all, "{name}");
    assert!(missed("&node=n1").is_empty(), "{name}");
}

/// Deletes the job afterwards if it has due times left, which `status` must show.
#[track_caller]
fn check_caught_up(agent: &Agent, (name, keys, wanted): &Row, first: i64) {
    let mut found = witnessed(agent, name, first);
    if keys["concurrency"] != "forbid" {
        found.sort_by_key(|(due, is_end)| (*due, *is_end));
    }
    let in_turn: Vec<_> = wanted.iter().flat_map(|&due| [(due, false), (due, true)]).collect();
    assert_eq!(found, in_turn, "{name} in {}", agent.id());
    // Under `latest`, the success of the newest due time ends the incident.
    let has_misses = keys["catchup"] != "latest" && wanted.len() < DUE_S.len();
    let (_, status) = command(agent, "status");
    let is_listed = row_of(&status, name).is_some();
    assert_eq!(is_listed, has_misses, "{name}: {status}");
    if has_misses {
        agent.delete(&format!("/v1/jobs/{name}"), "").expect(200);
    }
}

/// The lines that the job has written: the due time after `first`, and whether the run was ending.
fn witnessed(agent: &Agent, name: &str, first: i64) -> Vec<(i64, bool)> {
    let text = fs::read_to_string(agent.home().join(name)).unwrap_or_default();
    let mut lines = Vec::new();
    for line in text.lines() {
        let (word, due) = line.split_once(' ').expect("two words");
        lines.push((parse_rfc3339(due).expect("a time").second().0 - first, word == "end"));
    }
    lines
}

fn now_s() -> i64 {
    UNIX_EPOCH.elapsed().expect("the clock is set").as_secs() as i64
}

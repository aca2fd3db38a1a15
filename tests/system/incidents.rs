//! Undone work from the command line: it is shown, repeated as the hints say, or acknowledged.

use std::fs;

use serde_json::json;

use crate::commands::check;
use crate::common::Agent;
use crate::common::commands::{command, wait_for_text};

/// The job `pay` keeps one run. It fails for an odd `N` until the file `done` exists, to which it
/// then adds `N`.
fn agent_after_runs(values: &[i32]) -> Agent {
    let agent = Agent::start();
    let done = agent.home().join("done");
    let done = done.display();
    let script = format!(
        "N=$BELLWETHER_PARAM_N; echo day $N; test -e {done} || exit $((N % 2)); echo $N >> {done}"
    );
    let job = json!({
        "name": "pay", "schedule": "@manually", "command": script, "shell": true, "keep": 1,
        "params": {"N": {"default": "0"}}, "metadata": {"team": "shop"},
    });
    agent.post("/v1/jobs", job).expect(201);
    for value in values {
        check(&agent, &["run", "pay", "-f", "-p", &format!("N={value}")], value % 2, &[], &[]);
    }
    agent
}

#[test]
fn failures_that_the_history_has_dropped_are_shown_and_repeated_with_their_values() {
    let agent = agent_after_runs(&[1, 3, 5, 2, 4]);
    let incidents = agent.get("/v1/incidents").expect(200).json();
    let id = incidents[0]["execution_id"].as_str().expect("a run");
    let remedies = [" 3× ", "with N=\"5\": ", "bellwether rerun pay\n", "bellwether ack pay "];
    check(&agent, &["status"], 0, &remedies, &[]);
    check(&agent, &["jobs"], 0, &["failed 3 times, last with N=\"5\" at "], &[]);
    check(&agent, &["why", "pay"], 0, &["with N=\"1\"", id, "bellwether rerun pay\n"], &[]);
    check(&agent, &["why", id], 0, &["The run has N=\"1\""], &[]);
    let (_, warning) = command(&agent, "runs pay --failed --since 1h");
    let (_, hint) = warning.split_once("see: bellwether ").expect(&warning);

    let done = agent.home().join("done");
    fs::write(&done, "").expect("room");
    check(&agent, &["rerun", id, "-f"], 0, &["day 1\n"], &[]);
    check(&agent, &["rerun", "pay", "--dry-run"], 0, &["with N=\"3\"\n", "with N=\"5\"\n"], &[]);
    check(&agent, &["rerun", "pay"], 0, &[], &[]);
    wait_for_text(&agent, "status", "No job needs attention");
    assert_eq!(fs::read_to_string(done).expect("the file"), "1\n3\n5\n");
    wait_for_text(&agent, hint.trim(), "3 incidents ended");
    check(&agent, &["rerun", "pay"], 2, &[], &["no present failure"]);
    check(&agent, &["output", id], 0, &["day 1\n"], &[]);
}

#[test]
fn ack_says_why_a_job_for_one_node_has_no_incident_of_that_node() {
    let agent = Agent::start();
    let job = json!({"name": "one", "schedule": "@manually", "command": "false", "run_on": "any"});
    agent.post("/v1/jobs", job).expect(201);
    check(&agent, &["run", "one", "-f"], 1, &[], &[]);
    let members = agent.get("/v1/members").expect(200).json();
    let node = members[0]["Name"].as_str().expect("a name");
    let of_node = ["ack", "one", "--node", node, "--reason", "x"];
    check(&agent, &of_node, 0, &["nothing to acknowledge"], &["omit --node"]);
    check(&agent, &["ack", "one", "--reason", "x"], 0, &["acknowledged 1 incident"], &[]);
}

#[test]
fn an_acknowledgement_survives_a_restart_with_its_author_and_reason() {
    let mut agent = agent_after_runs(&[1]);
    check(&agent, &["silence", "pay", "--for", "1h", "--reason", "on it"], 0, &[], &[]);
    check(
        &agent,
        &["status"],
        0,
        &["No job needs attention", "\nfailing  pay ", " by ", ": on it\n"],
        &[],
    );
    check(&agent, &["ack", "pay"], 2, &[], &["--reason"]);
    check(&agent, &["ack", "pay", "other", "--reason", "x"], 1, &[], &["there is no job"]);
    check(&agent, &["ack", "pay", "--reason", "x", "--dry-run"], 0, &["would acknowledge 1"], &[]);
    let ack = ["ack", "team=shop", "--reason", "paid by hand"];
    check(&agent, &ack, 0, &["acknowledged 1 incident of pay\n"], &["with N=\"1\""]);
    check(&agent, &ack, 0, &["pay has nothing to acknowledge"], &[]);
    agent.stop();
    agent.restart();
    let ended = ["No job needs attention", "acknowledged at ", ": paid by hand\n"];
    check(&agent, &["status", "--since", "1h"], 0, &ended, &[]);
    check(&agent, &["status", "--since", "1h", "-o", "json"], 0, &["\"acknowledged_by\""], &[]);
    check(&agent, &["status", "--since", "soon"], 1, &[], &["--since must be"]);
    check(&agent, &["why", "pay"], 0, &["It was acknowledged at ", "\"paid by hand\""], &[]);
    wait_for_text(&agent, "audit", "acknowledge  pay: paid by hand");
    check(&agent, &["run", "pay", "-f", "-p", "N=1"], 1, &[], &[]);
    check(&agent, &["status"], 0, &["\nfailing  pay "], &[]);
}

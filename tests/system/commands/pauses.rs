//! What becomes of the work that is due in a pause.

use std::fs;

use serde_json::{Value, json};

use super::mistakes::succeed;
use crate::common::commands::wait_for_text;
use crate::common::{Agent, DEADLINE, wait_until};

fn add(agent: &Agent, name: &str, mut keys: Value) {
    keys["name"] = name.into();
    keys["command"] = "true".into();
    agent.post("/v1/jobs", keys).expect(201);
}

fn count(agent: &Agent, name: &str, key: &str) -> u64 {
    agent.get(&format!("/v1/jobs/{name}")).json()[key].as_u64().expect("a count")
}

fn wait_for_successes(agent: &Agent, name: &str, least: u64) {
    wait_until(DEADLINE, name, || (count(agent, name, "success_count") >= least).then_some(()));
}

/// Adds the one-off job `name`, and waits until its time has passed.
fn pass_one_off(agent: &Agent, name: &str) {
    let next = agent.get("/v1/schedule/next?schedule=@every+3s").expect(200).json();
    let time = next[0].as_str().unwrap_or_else(|| panic!("{next}"));
    add(agent, name, json!({"schedule": format!("@at {time}")}));
    wait_until(DEADLINE, "its time has passed", || {
        agent.get(&format!("/v1/jobs/{name}")).json()["next"].as_str().is_none().then_some(())
    });
}

#[test]
fn a_due_time_in_a_pause_runs_afterwards_unless_it_is_skipped() {
    let agent = Agent::start();
    for (name, pause, unpause, runs) in [
        ("dropped", "pause", "unpause --skip", false),
        ("skipped", "pause --for 1h --skip", "unpause", false),
        ("deferred", "pause", "unpause", true),
    ] {
        let fate = if pause.contains("--skip") { "are dropped" } else { "follow catchup" };
        succeed(&agent, pause, &[], &[fate]);
        pass_one_off(&agent, name);
        assert_eq!(count(&agent, name, "success_count"), 0, "{name}");
        let said: &[&str] = if runs { &["has deferred due times of 1 job;"] } else { &[] };
        succeed(&agent, unpause, &[], said);
        wait_for_text(
            &agent,
            &format!("why {name}"),
            if runs { "succeeded" } else { "was paused" },
        );
    }
    for (name, successes) in [("dropped", 0), ("skipped", 0), ("deferred", 1)] {
        assert_eq!(count(&agent, name, "success_count"), successes, "{name}");
        assert_eq!(count(&agent, name, "missed_count"), 0, "{name}");
    }
    wait_for_text(&agent, "audit --action unpause", "unpause  skips its due times");
}

#[test]
fn a_frequent_job_misses_nothing_in_a_pause() {
    let agent = Agent::start();
    let kinds = ["latest", "skip"];
    for catchup in kinds {
        add(&agent, catchup, json!({"schedule": "* * * * * *", "catchup": catchup}));
    }
    succeed(&agent, "pause", &[], &[]);
    pass_one_off(&agent, "clock");
    pass_one_off(&agent, "later");
    let before = kinds.map(|name| count(&agent, name, "success_count"));
    succeed(&agent, "unpause", &[], &["of 4 jobs"]);
    for (name, before) in kinds.into_iter().zip(before) {
        wait_for_successes(&agent, name, before + 2);
        wait_for_text(&agent, &format!("runs {name} --state skipped"), "the cluster was paused");
    }
    assert!(!agent.log().contains("run missed"));
    assert_eq!(agent.get("/v1/incidents?state=open,recovered,ended").expect(200).json(), json!([]));
}

#[test]
fn a_chain_continues_after_a_pause() {
    let agent = Agent::start();
    let gate = agent.home().join("gate");
    let command = format!("until rm {}; do sleep 0.1; done", gate.display());
    let parent = json!({"name": "a", "schedule": "@manually", "command": command, "shell": true});
    agent.post("/v1/jobs", parent).expect(201);
    add(&agent, "b", json!({"parent_job": "a"}));
    add(&agent, "c", json!({"parent_job": "b"}));
    for (before, unpause) in [(0, "unpause"), (1, "unpause --skip")] {
        succeed(&agent, "run a", &[], &[]);
        succeed(&agent, "pause --dry-run", &[], &["b, c will wait for the end of the pause"]);
        succeed(&agent, "pause", &[], &[]);
        fs::write(&gate, "").expect("room");
        wait_for_successes(&agent, "a", before + 1);
        pass_one_off(&agent, &format!("clock{before}"));
        assert_eq!(count(&agent, "b", "success_count"), before);
        succeed(&agent, unpause, &[], &[]);
        wait_for_successes(&agent, "c", before + 1);
    }
    assert_eq!(count(&agent, "b", "missed_count"), 0);
}

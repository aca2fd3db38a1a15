//! The exit codes that a job counts as a success.

use super::{executions, text, wait_for_state, wait_until_alone};
use crate::common::{Agent, DEADLINE, isolated, wait_until};
use serde_json::{Value, json};
use std::fs;

#[test]
fn success_codes_decide_about_retries_children_notifications_and_the_exit_code_of_run() {
    let mut agent = Agent::start();
    for (name, codes, code, has_succeeded, own_code) in [
        ("listed", json!([0, 24]), 24, true, 0),
        ("zero", json!([0, 24]), 0, true, 0),
        ("other", json!([0, 24]), 23, false, 23),
        ("unlisted-zero", json!([1]), 0, false, 1),
    ] {
        let child = format!("{name}-child");
        let told = agent.home().join(name);
        let notify = json!({"on": ["success", "failure"],
            "command": format!("sh -c 'cat > {0}.new; mv {0}.new {0}'", told.display())});
        let job = json!({"name": name, "schedule": "@manually", "shell": true, "retries": 1,
            "retry_backoff": "100ms", "command": format!("exit {code}"), "success_codes": codes,
            "notify": notify});
        agent.post("/v1/jobs", job).expect(201);
        agent
            .post("/v1/jobs", json!({"name": child, "parent_job": name, "command": "true"}))
            .expect(201);
        let mut run = isolated(env!("CARGO_BIN_EXE_bellwether"));
        run.args(["run", "-f", name]).env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        let run = run.output().expect("it runs");
        assert_eq!(run.status.code(), Some(own_code), "{name}: {run:?}");
        wait_for_state(&agent, &child, if has_succeeded { "succeeded" } else { "skipped" });
        let event = wait_until(DEADLINE, "a notification", || {
            serde_json::from_slice::<Value>(&fs::read(&told).ok()?).ok()
        });
        wait_until_alone(&agent);
        let runs = executions(&agent, name);
        let children = executions(&agent, &child);
        let found = (text(&runs[0], "state"), runs.len(), children.len(), text(&event, "event"));
        let wanted = if has_succeeded {
            ("succeeded", 1, 1, "success")
        } else {
            ("failed", 2, 1, "failure")
        };
        assert_eq!((found, &runs[0]["exit_code"]), (wanted, &json!(code)), "{name}");
        let end = format!("run {}\" job={name} run={} ", wanted.0, text(&runs[0], "id"));
        let line = agent.wait_for_log(&end);
        assert!(line.contains(&format!("result={}", wanted.0)), "{line}");
    }
}

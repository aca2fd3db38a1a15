//! A job that flaps, is silenced for a while, and then loses its leader.

use serde_json::{Value, json};

use super::fleet::{Fleet, text};
use super::machine::SECOND;
use super::plan::Fault;
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS};

/// Carries out `steps`: `F` and `S` are runs that fail and succeed, `(` and `)` begin and end a
/// silence, and `L` is the death of the leader.
fn act(fleet: &mut Fleet, steps: &str) {
    for step in steps.chars() {
        match step {
            '(' => drop(fleet.post("/v1/jobs/a/silence", &json!({"for": "2h"}))),
            ')' => drop(fleet.post("/v1/jobs/a/unsilence", &Value::Null)),
            'L' => {
                let leader = fleet.get("/v1/leader");
                let number: usize = text(&leader["Name"])[1..].parse().unwrap();
                fleet.world.fault(Fault::Machine(number - 1, 20 * SECOND));
            }
            _ => {
                let fails = if step == 'F' { "100" } else { "0" };
                let env = json!({
                    EDITION: "1", FAILS_PERCENT: fails, LASTS_MIN_MS: "9", LASTS_MAX_MS: "9",
                });
                let job = json!({
                    "name": "a", "schedule": "@manually", "command": "work", "run_on": "any",
                    "env": env,
                });
                fleet.post("/v1/jobs", &job);
                fleet.post("/v1/jobs/a/run", &Value::Null);
            }
        }
        fleet.pass_seconds(70);
    }
}

#[test]
fn a_silence_does_not_let_a_flapping_job_recover() {
    for (steps, of_program, of_mail) in [
        ("FSLFS", "", ""),
        ("S()LFS", "resolved unstable", ""),
        ("F()LSF", "resolved unstable", ""),
        ("(SFS)LFS", "resolved unstable", ""),
    ] {
        let mut fleet = Fleet::new(3, 0, 1);
        fleet.world.watch.is_passive = true;
        fleet.world.notifications.rules[0].mail = "ops@example.org".into();
        fleet.pass_seconds(10);
        act(&mut fleet, "FSFSFSFS");
        let told = |fleet: &Fleet| {
            let mut events = Vec::new();
            for message in fleet.messages().iter().filter(|it| it.json["job_name"] == "a") {
                events.push(message.event().to_owned());
            }
            let mut labels = Vec::new();
            for line in fleet.mails().iter().flat_map(|mail| mail.lines()) {
                if let Some((label, _)) =
                    line.strip_prefix("Subject: ").and_then(|it| it.split_once("] a"))
                {
                    labels.push(label.rsplit('[').next().unwrap().to_owned());
                }
            }
            [events, labels]
        };
        let before = told(&fleet);
        assert!(before.iter().all(|all| all.last().unwrap() == "unstable"), "{before:?}");
        act(&mut fleet, steps);
        let after = told(&fleet);
        let new = [0, 1].map(|at| after[at][before[at].len()..].join(" "));
        assert_eq!(new, [of_program, of_mail], "{steps}");
    }
}

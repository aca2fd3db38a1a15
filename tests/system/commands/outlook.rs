//! What the dry run of a drain or a pause foresees, and what then happens.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::common::commands::{command, wait_for_text};
use crate::common::{Agent, DEADLINE, wait_until};

const DRAIN: &str = "/v1/members/n1/drain?";
/// Words of a consequence, and its kind.
type Fate = (&'static str, &'static str);
const CANCELLED: Fate = ("cancels the only run", "lost");
const LOST: Fate = ("will be lost", "lost");
const NEWEST: Fate = ("only the newest run", "schedules");
const ALL: Fate = ("the runs of", "schedules");

fn start() -> Agent {
    Agent::builder().flag("--node-name", "n1").start()
}

/// The text and the kind of each consequence.
fn foresee(agent: &Agent, path: &str, body: &Value) -> Vec<(String, String)> {
    let response = agent.post(&format!("{path}dry-run=effect"), body).expect(200).json();
    let text = |value: &Value| value.as_str().expect("a text").to_owned();
    let all = response["effect"]["consequences"].as_array().expect("a list");
    all.iter().map(|it| (text(&it["text"]), text(&it["kind"]))).collect()
}

#[test]
fn each_job_runs_as_often_as_the_dry_run_has_said() {
    let periods = [DRAIN, "/v1/pause?", "/v1/pause?skip&"].map(|path| (start(), path));
    // The three seconds from then on are in one minute.
    let second = (Timestamp::now().as_second() + 12) / 3 * 3;
    let begin = Timestamp::from_second(second).expect("a time");
    let at = |seconds| format!("{}", begin + SignedDuration::from_secs(seconds));
    let once = json!({"schedule": format!("@at {}", at(0))});
    let seconds = format!("{}-{}", second % 60, second % 60 + 2);
    let thrice = format!("{seconds} {}", begin.strftime("%M %H * * *"));
    let thrice = json!({"schedule": thrice, "timezone": "UTC"});
    // The fate of the job and the number of its runs, in each of the periods.
    let rows = [
        (&once, json!({}), [(ALL, 1), (ALL, 1), (CANCELLED, 0)]),
        (&once, json!({"catchup": "skip"}), [(CANCELLED, 0), (ALL, 1), (CANCELLED, 0)]),
        (&once, json!({"catchup": "skip", "start_deadline": "2s"}), [(CANCELLED, 0); 3]),
        (&once, json!({"catchup_window": "2s", "start_deadline": "2s"}), [(CANCELLED, 0); 3]),
        (&once, json!({"ephemeral": true}), [(ALL, 1); 3]),
        (&once, json!({"expires_at": at(2)}), [(CANCELLED, 0), (ALL, 1), (CANCELLED, 0)]),
        (&thrice, json!({}), [(NEWEST, 1), (NEWEST, 1), (LOST, 0)]),
        (&thrice, json!({"catchup": "skip"}), [(LOST, 0), (LOST, 1), (LOST, 0)]),
        (&thrice, json!({"catchup": "all"}), [(ALL, 3), (ALL, 3), (LOST, 0)]),
        (&thrice, json!({"catchup": "all", "catchup_max": 2}), [(LOST, 2), (LOST, 2), (LOST, 0)]),
    ];
    let add = |agent: &Agent, name: &str, timing: &Value, keys: &Value| {
        let command = format!("echo {name} >> {}/witness", agent.home().display());
        let mut job = json!({"name": name, "command": command, "shell": true});
        for (key, value) in [timing, keys].into_iter().flat_map(|it| it.as_object().expect("keys"))
        {
            job[key] = value.clone();
        }
        agent.post("/v1/jobs", job).expect(201);
    };
    for (period, (agent, path)) in periods.iter().enumerate() {
        for (row, (timing, keys, _)) in rows.iter().enumerate() {
            add(agent, &format!("job-{row}"), timing, keys);
        }
        add(agent, "afterwards", &json!({"schedule": format!("@at {}", at(10))}), &json!({}));
        let body = json!({"until": at(6)});
        let said = foresee(agent, path, &body);
        agent.post(path, body).expect(200);
        assert!(said[0].1 == "lost" && !format!("{said:?}").contains("afterwards"), "{said:?}");
        for (row, (.., fates)) in rows.iter().enumerate() {
            let ((words, kind), _) = fates[period];
            let own = said.iter().find(|(text, _)| text.contains(&format!("job-{row}")));
            let is_right = own.is_some_and(|own| own.0.contains(words) && own.1 == kind);
            assert!(is_right, "job-{row} in {path}: {said:?}");
        }
    }
    for (period, (agent, path)) in periods.iter().enumerate() {
        let wanted = Vec::from_iter(rows.iter().map(|(.., fates)| fates[period].1));
        let found = wait_until(2 * DEADLINE, path, || {
            let runs = std::fs::read_to_string(agent.home().join("witness")).ok()?;
            let count = |row| runs.matches(&format!("job-{row}")).count();
            let found = Vec::from_iter((0..rows.len()).map(count));
            let has_all = found.iter().sum::<usize>() >= wanted.iter().sum();
            (has_all && runs.contains("afterwards")).then_some(found)
        });
        assert_eq!(found, wanted, "{path}");
    }
}

#[test]
fn a_later_end_of_a_drain_names_the_catchup_that_it_loses() {
    let agent = start();
    agent.post(DRAIN, json!({"for": "10m"})).expect(200);
    let schedule = format!("@at {:.0}", Timestamp::now() + SignedDuration::from_secs(2));
    let job = json!({"name": "a", "schedule": schedule, "command": "true", "catchup_window": "1h"});
    agent.post("/v1/jobs", job).expect(201);
    wait_for_text(&agent, "runs a", "missed");
    for (length, (words, kind)) in [("30m", ALL), ("2h", CANCELLED)] {
        let said = foresee(&agent, DRAIN, &json!({"for": length}));
        assert!(said.len() == 1 && said[0].0.contains(words) && said[0].1 == kind, "{said:?}");
    }
}

#[test]
fn a_due_job_is_found_among_thousands_and_an_unexamined_one_is_not_called_safe() {
    let agent = start();
    let restore = |prefix: &str, count, schedule: &str| {
        let job = |number| {
            let name = format!("{prefix}{number}");
            json!({"name": name, "schedule": schedule, "command": "true", "catchup": "skip"})
        };
        agent.post("/v1/restore", Value::from_iter((0..count).map(job))).expect(200);
    };
    let soon = format!("@at {:.0}", Timestamp::now() + SignedDuration::from_mins(20));
    restore("far", 3_000, "@at 2100-01-01T00:00:00Z");
    restore("soon", 1, &soon);
    let check = |wanted: &str, has_all: bool| {
        for words in ["node drain n1", "pause"] {
            wait_until(DEADLINE, wanted, || {
                let (_, said) = command(&agent, &format!("{words} --for 1h --dry-run"));
                assert!(!said.contains("far") && said.len() < 1_000, "{said}");
                (said.contains(wanted) && said.contains("too many jobs") != has_all).then_some(())
            });
        }
    };
    check("cancels the only run of soon0", true);
    restore("crowd", 3_000, &soon);
    check("runs of others may be lost", false);
}

//! Backup and restore with the real program: a backup restores the jobs as they were, and a restore
//! during which the agent is killed takes effect completely or not at all.
//!
//! The moments are random. A failure prints their seed, and `SURVIVAL_SEED` repeats them.
#![allow(clippy::print_stdout, reason = "how much was tried is for the person")]

mod files;
mod lost;
mod one_offs;
mod streamed;

use crate::common::{Agent, Client, DEADLINE, Seed, pass, wait_until};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Instant;

/// The number of restores during which the agent is killed.
const ROUNDS: u32 = 24;
/// The number of jobs in each restore.
const JOBS: usize = 500;

/// All jobs, without the fields that differ on another agent or change with time: the version, the
/// next due time, and what comes from the history, which a backup does not have.
fn jobs(client: &Client) -> Vec<Value> {
    let Value::Array(mut jobs) = client.get("/v1/jobs").expect(200).json() else {
        panic!("a list");
    };
    for job in &mut jobs {
        let job = job.as_object_mut().expect("a job");
        for key in ["version", "next", "recent", "failures_in_a_row"] {
            job.remove(key);
        }
    }
    jobs
}

/// The lines of a backup except the first, without the field that a restore changes.
fn lines(client: &Client) -> Vec<Value> {
    let text = client.get("/v1/backup").expect(200).text();
    let line = |line: &str| {
        let mut line: Value = serde_json::from_str(line).expect("a line is JSON");
        line.as_object_mut().expect("an object").remove("decided_until");
        line
    };
    text.lines().skip(1).map(line).collect()
}

#[test]
fn a_backup_can_be_restored_on_another_agent() {
    let from = Agent::start();
    let unix = from.unix();
    for number in 0..300 {
        let schedule = ["@every 1h", "@manually", "0 30 4 * * *"][number % 3];
        let job = json!({
            "name": format!("job{number}"),
            "schedule": schedule,
            "command": format!("echo \"{number}\""),
            "disabled": number % 5 == 0,
            "env": {"SECRET": "a\nb,c"},
            "metadata": {"one": "x".repeat(number * 13), "two": "y".repeat(number * 13)},
            "keep": number,
        });
        unix.post("/v1/jobs", job).expect(201);
    }
    for number in 0..10 {
        unix.post(&format!("/v1/jobs/job{number}"), "").expect(200);
    }
    wait_until(DEADLINE, "every run has ended", || {
        (unix.get("/v1/busy").expect(200).json() == json!([])).then_some(())
    });
    let backup = unix.get("/v1/backup").expect(200);
    assert_eq!(backup.header("content-type"), Some("application/x-ndjson"));
    let text = backup.text();
    assert!(text.len() > 1024 * 1024, "more than another route takes: {} bytes", text.len());

    let mut to = Agent::start();
    let other = to.tcp();
    let results = other.post("/v1/restore", &text).expect(200).json();
    let results = results.as_array().expect("a list");
    assert!(results.iter().all(|job| job["result"] == "created"), "{results:?}");
    assert_eq!(results.len(), 300);
    assert_eq!(jobs(&other), jobs(&unix));
    assert!(jobs(&other).iter().any(|job| job["success_count"] == 1), "counts are restored");
    assert_eq!(lines(&other), lines(&unix));
    to.kill9();
    to.restart();
    assert_eq!(lines(&to.unix()), lines(&unix));

    // The same backup can be restored again, and an invalid one changes nothing.
    let again = to.unix().post("/v1/restore?replace", &text).expect(200).json();
    assert!(again.as_array().expect("a list").iter().all(|job| job["result"] == "replaced"));
    let cut = &text[..text.len() / 2];
    let cut = &cut[..cut.rfind('\n').expect("a line")];
    let refused = to.unix().post("/v1/restore?replace", cut).expect(400);
    assert!(refused.text().contains("incomplete"), "{}", refused.text());
    let twice = text.replacen("\"job7\"", "\"job8\"", 2);
    let refused = to.unix().post("/v1/restore?replace", twice).expect(400);
    assert!(refused.text().contains("line 10: name: \\\"job8\\\" appears twice"));
    let stripped = text.replace('\n', "");
    let refused = to.unix().post("/v1/restore?replace", stripped).expect(400);
    assert!(refused.text().contains("--data-binary"), "{}", refused.text());
    assert_eq!(jobs(&to.unix()).len(), 300);
}

#[test]
fn all_jobs_but_the_invalid_ones_can_be_restored_from_an_export_of_dkron() {
    let agent = Agent::start();
    let unix = agent.unix();
    let job = |number: usize| {
        let executor = if number % 10 == 7 { "grpc" } else { "shell" };
        json!({"name": format!("job{number}"), "schedule": "@daily", "executor": executor,
               "executor_config": {"command": "true"}})
    };
    let export = Value::from((0..30).map(job).collect::<Vec<_>>());
    let refused = unix.post("/v1/restore", &export).expect(400).text();
    for part in ["3 of 30 jobs", "job7", "job17", "job27", "?partial", "executor: "] {
        assert!(refused.contains(part), "{part} is not in {refused}");
    }
    assert_eq!(jobs(&unix).len(), 0);
    let restored = unix.post("/v1/restore?partial", &export).expect(200).json();
    let left_out = |job: &&Value| job["result"] == "left_out";
    let left_out: Vec<&Value> =
        restored.as_array().expect("a list").iter().filter(left_out).collect();
    let why = left_out.iter().map(|job| job["error"].as_str().expect("a reason"));
    assert!(why.clone().count() == 3 && why.clone().all(|why| why.contains("executor: ")));
    assert_eq!(jobs(&unix).len(), 27);
}

#[test]
fn a_backup_can_start_after_the_client_of_another_one_has_disconnected() {
    let agent = Agent::start();
    let unix = agent.unix();
    for number in 0..400 {
        let note = "x".repeat(4_000);
        let job = json!({"name": format!("job{number}"), "schedule": "@manually",
                         "command": "true", "note": note});
        unix.post("/v1/jobs", job).expect(201);
    }
    // The backup is larger than the buffer of a socket, so none of these downloads ends.
    let mut readers = Vec::new();
    for _ in 0..4 {
        let mut reader = unix.connect().expect("the agent listens");
        reader.send(b"GET /v1/backup HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("it is sent");
        readers.push(reader);
    }
    let ask = || unix.get("/v1/backup");
    wait_until(DEADLINE, "four are being read", || (ask().status == 503).then_some(()));
    assert!(ask().text().contains("overloaded"));
    readers.pop();
    let backup = wait_until(DEADLINE, "another backup may start", || {
        Some(ask()).filter(|r| r.status == 200)
    });
    assert_eq!(backup.text().lines().count(), 402);
}

#[test]
fn a_restore_during_which_the_agent_is_killed_takes_effect_completely_or_not_at_all() {
    let mut seed = Seed::new("killed restores");
    let mut agent = Agent::builder().flag("--snapshot-after", "64KiB").start();
    let mut whole = 0;
    let mut none = 0;
    let mut answered = 0;
    let names_of = |round: u32| -> Vec<String> {
        (0..JOBS).map(|number| format!("r{round}-{number}")).collect()
    };
    let body_of = |names: &[String]| {
        let job = |name: &String| json!({"name": name, "schedule": "@manually", "command": "true"});
        Value::from(names.iter().map(job).collect::<Vec<_>>()).to_string()
    };
    let began = Instant::now();
    let first = names_of(ROUNDS);
    agent.unix().post("/v1/restore?replace", body_of(&first)).expect(200);
    // About half of the restores are to end before the agent is killed. The load of the machine
    // changes, so each round corrects this time.
    let mut longest = 2 * began.elapsed();
    let mut last: BTreeSet<String> = first.into_iter().collect();
    for round in 0..ROUNDS {
        let names = names_of(round);
        let body = body_of(&names);
        let unix = agent.unix();
        let moment = longest.mul_f64(seed.rng.below(1_000) as f64 / 1_000.0);
        let ok = std::thread::scope(|scope| {
            let asked = scope
                .spawn(move || unix.try_request("POST", "/v1/restore?replace", &[], Some(&body)));
            pass(moment);
            agent.kill9();
            let reply = asked.join().expect("no panic");
            reply.is_ok_and(|reply| reply.status == 200)
        });
        agent.restart();
        let found = agent.unix().get("/v1/jobs?_end=10000").expect(200).json();
        let found = found.as_array().expect("a list").iter();
        let found: BTreeSet<String> =
            found.map(|job| job["name"].as_str().expect("a name").to_owned()).collect();
        let wanted: BTreeSet<String> = names.into_iter().collect();
        if found == wanted {
            whole += 1;
            longest = longest * 2 / 3;
        } else {
            assert!(!ok, "round {round}: it was answered and is not there");
            assert!(found == last, "round {round}: {} jobs are there", found.len());
            none += 1;
            longest = longest * 3 / 2;
        }
        answered += u32::from(ok);
        last = found;
    }
    println!("{whole} whole ({answered} answered), {none} none, in {:?}", began.elapsed());
    assert!(whole > 0 && none > 0, "{whole} whole, {none} none: the moments are of one kind");
    let counts = agent.unix().post("/v1/restore?replace", "[]").expect(200).json();
    assert_eq!(counts.as_array().map(Vec::len), Some(last.len()));
    seed.passed();
}

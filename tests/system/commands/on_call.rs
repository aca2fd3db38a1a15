//! What the person on call reads and types at a terminal.

use std::time::Duration;

use bellwether_needs::{Need, has};
use regex_lite::Regex;
use serde_json::{Value, json};

use super::mistakes::{line, succeed};
use super::{check_command, status_with};
use crate::common::{Agent, DEADLINE, at_terminal, pass, typing_at_terminal, wait_until};

pub(super) fn add(agent: &Agent, name: &str, keys: Value) {
    let mut job = json!({"name": name, "schedule": "@manually", "command": "true", "shell": true});
    for (key, value) in keys.as_object().expect("an object") {
        job[key] = value.clone();
    }
    agent.unix().post("/v1/jobs", job).expect(201);
}

pub(super) fn piped(agent: &Agent, words: &str) -> String {
    let found = line(agent, words).output().expect("it starts");
    assert!(found.status.success(), "{words}: {found:?}");
    String::from_utf8(found.stdout).expect("UTF-8")
}

/// Checks that a command fits `columns` and matches each pattern, in which `DAY ` may be a day.
#[track_caller]
pub(super) fn check_seen(agent: &Agent, words: &str, columns: u16, patterns: &[&str]) {
    let (_, text) = at_terminal(line(agent, words).env("TZ", "UTC"), columns);
    let fits = |line: &str| line.chars().count() <= columns.into() && !line.contains('…');
    assert!(text.lines().all(fits), "{words}:\n{text}");
    for pattern in patterns {
        let regex = Regex::new(&format!("(?m){}", pattern.replace("DAY ", r"(\w{3} )?")));
        assert!(regex.expect("a pattern").is_match(&text), "{words}: no {pattern} in\n{text}");
    }
}

#[test]
fn lists_begin_with_the_state_and_have_the_clock_time_with_the_distance() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let agent = Agent::start();
    add(&agent, "night", json!({"schedule": "30 8 * * *", "timezone": "Asia/Tokyo"}));
    add(&agent, "tests", json!({"command": r"printf '\033[31m1 of 6 failed\n\033[0m'; exit 3"}));
    add(&agent, "slow", json!({"command": "sleep 60", "timeout": "100ms"}));
    add(&agent, &"n".repeat(66), json!({}));
    check_command(&mut line(&agent, "run tests tests slow -f"), 3, &[], &[]);
    succeed(&agent, "silence night --for 1h --reason disk", &[], &[]);
    succeed(&agent, "job disable slow --for 1h", &[], &[]);
    check_seen(
        &agent,
        "jobs",
        80,
        &[
            r"^◔ silenced +night .* 23:30 \(in \w+\)",
            r"silenced, ends at DAY \d\d:\d\d \(in \d+m\): .*disk",
            r"^✕ failing +tests .*\s+failed, 2 in a row: it exited with status 3: .1 of 6 failed.$",
            r"^◔ disabled +slow ",
            r"ends\s+at",
        ],
    );
    check_seen(&agent, "jobs", 160, &["^STATE +NAME   SCHEDULE", r"\(Asia/Tokyo\)"]);
    check_seen(&agent, "runs", 80, &[r"^✕ timed out +\S+\s+slow +DAY \d\d:\d\d \(\d+s ago\)"]);
    check_seen(&agent, "upcoming", 80, &[r"^DAY 23:30 \(in \w+\) +night"]);
    check_seen(&agent, "why night", 80, &["Asia/Tokyo", r"Next run: DAY 23:30 \(in .*\), \w"]);
    succeed(&agent, "status", &["status 3: \"1 of 6 failed\"\n"], &[]);
}

#[test]
fn the_commands_select_what_the_dashboard_selects() {
    let agent = Agent::start();
    add(&agent, "a", json!({"schedule": "@every 2h"}));
    add(&agent, "b", json!({"schedule": "@every 1h", "tags": {"role": "db"}}));
    add(&agent, "gone", json!({}));
    for words in ["run a -f", "job delete gone", "silence a --for 1h"] {
        succeed(&agent, words, &[], &[]);
    }
    for (options, wanted) in [
        ("--sort next", "b\na\n"),
        ("--never-ran", "b\n"),
        ("--state silenced", "a\n"),
        ("tags.role=db", "b\n"),
        ("--deleted", "gone\n"),
        ("--deleted x", ""),
    ] {
        assert_eq!(piped(&agent, &format!("jobs -o name {options}")), wanted, "{options}");
    }
    check_seen(&agent, "jobs --deleted", 80, &[r"^gone +DAY \d\d:", "bellwether job rollback"]);
    succeed(&agent, "jobs a", &["succeeded; silenced, ends at 20"], &[]);
    assert_eq!(piped(&agent, "runs --state missed,skipped"), "");
    assert_eq!(piped(&agent, "runs --job a"), piped(&agent, "runs a"));
    assert_eq!(piped(&agent, "runs --job b"), "");
    assert_eq!(piped(&agent, "audit b"), piped(&agent, "audit --job b"));
    let newest = piped(&agent, "job history gone -n 1");
    assert!(newest.ends_with("deleted\n") && newest.lines().count() == 1, "{newest}");
}

#[test]
fn status_shows_with_all_what_it_otherwise_counts() {
    let agent = Agent::start();
    for number in 0..23 {
        add(&agent, &format!("bad{number}"), json!({"command": "false"}));
        add(&agent, &format!("busy{number}"), json!({"command": "exec sleep 600", "lock": "db"}));
        succeed(&agent, &format!("run bad{number} busy{number}"), &[], &[]);
    }
    status_with(&agent, "23 problems need attention");
    check_seen(&agent, "status", 80, &[r"^  and \d+ more: failing$", "^Running: 23 open runs"]);
    succeed(&agent, "silence --all --for 1h", &[], &[]);
    let short = status_with(&agent, "No job needs attention");
    let all = piped(&agent, "status --all");
    for (part, shown, count) in [
        ("\nfailing ", 20, 23),
        // One command has made all of them.
        ("silenced since", 1, 46),
        (" and 43 more  silenced", 1, 0),
        ("Queued: ", 10, 22),
        ("more; see: bellwether status --all", 2, 0),
    ] {
        assert_eq!(short.matches(part).count(), shown, "{part}: {short}");
        assert_eq!(all.matches(part).count(), count, "{part}: {all}");
    }
}

#[test]
fn status_shows_with_all_the_problems_for_which_the_summary_has_no_room() {
    let agent = Agent::start();
    for number in 0..125 {
        // The last ones have a standing problem too.
        let command = if number < 100 { "false" } else { "false | true" };
        let job = json!({"name": format!("bad{number}"), "schedule": "@manually",
            "command": command, "decided_until": "2026-01-01T00:00:00Z"});
        agent.post("/v1/restore", json!([job])).expect(200);
        agent.post(&format!("/v1/jobs/bad{number}/run"), "").expect(200);
    }
    wait_until(DEADLINE, "each problem has one row", || {
        let all = piped(&agent, "status --all");
        let counts = ["\nfailing ", "\nmisconfigured "].map(|row| all.matches(row).count());
        (counts == [125, 25]).then_some(())
    });
    succeed(&agent, "status", &["More than 120 problems need attention", "and 30 more"], &[]);
}

#[test]
fn each_view_says_what_a_queued_job_waits_for() {
    let agent = Agent::start();
    add(&agent, "first", json!({"command": "exec sleep 600", "lock": "db"}));
    add(&agent, "second", json!({"lock": "db"}));
    succeed(&agent, "run first second", &[], &[]);
    let cause = "waits for the lock db";
    let status = status_with(&agent, "Running: first");
    assert!(
        status.lines().any(|it| it.starts_with("Queued: second") && it.contains(cause)),
        "{status}"
    );
    succeed(&agent, "job show second", &["# state: queued", cause], &[]);
    succeed(&agent, "output second", &[], &["is queued: ", cause]);
    check_seen(&agent, "jobs", 80, &["^▶ running +first", "^◔ queued +second"]);
    check_seen(
        &agent,
        "locks",
        80,
        &[r"\d\d:\d\d \(\d+s ago\)\s+held by first", r"next:\s+second"],
    );
}

#[test]
fn a_mistyped_name_pauses_nothing_and_a_pause_is_shown_first() {
    let agent = Agent::start();
    add(&agent, "report", json!({}));
    for (words, reply, code, wanted) in [
        ("pause report", "y\n", 2, "job disable report"),
        ("pause reprot", "y\n", 2, "job disable report"),
        ("pause reprot until monday", "y\n", 2, "job disable report"),
        ("pause rep --for 1h", "\n", 1, "nothing was changed"),
        ("pause upgrade", "y\n", 0, "[y/N]"),
        ("pause kernel update", "n\n", 0, "No job is started"),
        ("pause --reason reprot --for 1h", "n\n", 0, "No job is started"),
    ] {
        let (found, text) = typing_at_terminal(&mut line(&agent, words), 80, Some(reply));
        assert!(found == Some(code) && text.contains(wanted), "{words}: {text}");
        assert_eq!(agent.get("/v1/pause").json()["paused"], code == 0, "{words}");
        succeed(&agent, "unpause", &[], &[]);
    }
    succeed(&agent, "pause reprot", &[], &[]);
    // The name of the user decides where the line is wrapped.
    let first = r"\A(Warning: .*\n( .*\n)*)*All schedules have been paused .*(\n    .*)?reprot";
    let first = &format!(r"{first}\n  To resume");
    check_seen(&agent, "status", 80, &[first]);
    succeed(&agent, "jobs", &["the cluster is paused: reprot"], &[]);
}

#[test]
fn a_rerun_of_a_job_repeats_its_failure_and_no_success() {
    let agent = Agent::start();
    add(&agent, "a", json!({"command": "false"}));
    check_command(&mut line(&agent, "rerun a"), 2, &[], &["no present failure"]);
    check_command(&mut line(&agent, "run a -f"), 1, &[], &[]);
    add(&agent, "a", json!({"command": "echo $BELLWETHER_TRIGGER"}));
    succeed(&agent, "rerun a -f", &["rerun\n"], &[]);
    check_command(&mut line(&agent, "rerun a"), 2, &[], &["no present failure"]);
    add(&agent, "a", json!({"command": "echo up; exec sleep 600"}));
    succeed(&agent, "run a", &[], &[]);
    wait_for_stdout(&agent, "output a", "up\n");
    succeed(&agent, "kill a", &[], &[]);
    succeed(&agent, "output a -f", &[], &[]);
    check_command(&mut line(&agent, "rerun a"), 2, &[], &["was killed, so it is repeated only"]);
}

#[test]
fn the_name_of_a_callback_is_enough_to_repeat_a_call_that_may_have_arrived() {
    let agent = Agent::start();
    let mute = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let request = json!({"url": format!("http://{}/", mute.local_addr().expect("an address"))});
    let now = format!("@at {:.0}", jiff::Timestamp::now());
    add(&agent, "a", json!({"schedule": now, "executor": "http", "executor_config": request}));
    wait_for_stdout(&agent, "runs a", "running");
    succeed(&agent, "kill a", &[], &[]);
    wait_for_stdout(&agent, "runs a", "killed");
    succeed(&agent, "rerun a", &[], &[]);
    assert!(agent.get("/v1/jobs/a/executions").text().contains(r#""trigger":"rerun""#));
}

#[test]
fn a_miss_is_repeated_only_by_its_time_once_a_manual_run_has_succeeded() {
    let agent = Agent::start();
    add(&agent, "a", json!({"schedule": "@every 1s", "tags": {"role": "none"}}));
    wait_for_stdout(&agent, "runs a", "missed");
    add(&agent, "a", json!({"schedule": "@every 1000h", "catchup": "all"}));
    // The manual run must be of a later second than the last miss.
    pass(Duration::from_millis(1_100));
    succeed(&agent, "run a -f", &[], &[]);
    let refusal = ["a manual run has succeeded since", "rerun a --since"];
    check_command(&mut line(&agent, "rerun a"), 1, &[], &refusal);
    let has_rerun = || agent.get("/v1/jobs/a/executions").text().contains(r#""trigger":"rerun""#);
    let (code, text) = typing_at_terminal(&mut line(&agent, "rerun a --since 1h"), 200, Some("\n"));
    assert!(code == Some(1) && text.contains(refusal[0]), "{text}");
    assert!(!has_rerun());
    succeed(&agent, "rerun a --since 1h -f", &[], &[]);
    assert!(has_rerun());
}

#[test]
fn a_manual_run_beside_a_waiting_retry_needs_confirmation() {
    let agent = Agent::start();
    add(&agent, "a", json!({"command": "false", "retries": 1, "retry_backoff": "4m"}));
    let runs = || agent.get("/v1/jobs/a/executions").json().as_array().expect("a list").len();
    let run = |reply| typing_at_terminal(&mut line(&agent, "run a"), 200, Some(reply));
    let (code, text) = run("n\n");
    assert!(code == Some(0) && !text.contains("[y/N]"), "{text}");
    wait_until(DEADLINE, "the retry", || (runs() == 2).then_some(()));
    let (code, text) = run("n\n");
    assert!(code == Some(1) && text.contains("to cancel it: bellwether kill"), "{text}");
    assert_eq!(runs(), 2);
    assert_eq!(run("y\n").0, Some(0));
    assert!(runs() > 2);
}

#[test]
fn a_rerun_of_the_last_failure_names_the_others() {
    let agent = Agent::start();
    add(&agent, "a", json!({"command": "false"}));
    for _ in 0..2 {
        check_command(&mut line(&agent, "run a -f"), 1, &[], &[]);
    }
    succeed(&agent, "rerun a", &[], &["the last of 2 failures in a row"]);
}

#[test]
fn ack_says_once_that_the_next_failure_alerts_again_unless_it_does_not() {
    let agent = Agent::start();
    for name in ["a", "b", "off", "quiet"] {
        add(&agent, name, json!({"command": "false"}));
    }
    add(&agent, "fine", json!({}));
    succeed(&agent, "job disable off", &[], &[]);
    succeed(&agent, "silence quiet --for 1h", &[], &[]);
    for (jobs, to_silence) in [
        ("a", Some("a")),
        ("a b", Some("JOB...")),
        ("off b fine", Some("b")),
        ("off", None),
        ("quiet", None),
        ("fine", None),
    ] {
        line(&agent, &format!("run {jobs} -f")).output().expect("it runs");
        let done = line(&agent, &format!("ack {jobs} --reason known")).output().expect("it runs");
        let out = String::from_utf8_lossy(&done.stdout);
        let err = String::from_utf8_lossy(&done.stderr);
        assert!(done.status.success(), "{jobs}: {err}");
        assert_eq!(out.lines().count(), jobs.split(' ').count(), "{jobs}: {out}");
        let hints = usize::from(to_silence.is_some());
        assert_eq!(err.matches("alerts again").count(), hints, "{jobs}: {err}");
        if let Some(words) = to_silence {
            assert!(err.contains(&format!("bellwether silence {words} --for")), "{jobs}: {err}");
        }
    }
}

fn wait_for_stdout(agent: &Agent, words: &str, text: &str) {
    wait_until(DEADLINE, text, || {
        let printed = line(agent, words).output().expect("it runs").stdout;
        String::from_utf8_lossy(&printed).contains(text).then_some(())
    });
}

#[test]
fn the_output_of_a_job_whose_retry_waits_is_that_of_its_failure() {
    let agent = Agent::start();
    add(&agent, "a", json!({"command": "echo boom; false", "retries": 1, "retry_backoff": "4m"}));
    succeed(&agent, "run a", &[], &[]);
    wait_for_stdout(&agent, "runs a", "it is retried at");
    succeed(&agent, "output a", &["boom"], &[]);
}

#[test]
fn a_dry_run_names_the_consequences() {
    let agent = Agent::start();
    add(&agent, "a", json!({"command": "false"}));
    add(&agent, "child", json!({"parent_job": "a", "command": "exec sleep 600"}));
    check_command(&mut line(&agent, "run a -f"), 1, &[], &[]);
    succeed(&agent, "run child", &[], &[]);
    for (words, wanted) in [
        ("run a", "also starts child"),
        ("rerun a", "also starts child"),
        ("kill child", "will be terminated"),
        ("job delete child", "1 open run will continue"),
        ("pause", "suspends 2 jobs"),
    ] {
        succeed(&agent, &format!("{words} --dry-run"), &["would "], &[wanted]);
    }
}

#[test]
fn a_rerun_repeats_each_failure_of_a_child_that_has_several_in_one_second() {
    let agent = Agent::start();
    add(&agent, "a", json!({}));
    add(&agent, "child", json!({"parent_job": "a", "command": "false"}));
    for _ in 0..8 {
        agent.post("/v1/jobs/a/run?wait=1m", "").expect(200);
    }
    let has_failed = || agent.get("/v1/jobs/child").json()["error_count"] == 8;
    wait_until(DEADLINE, "all have failed", || has_failed().then_some(()));
    let command = "echo $BELLWETHER_PARENT_SCHEDULED_FOR";
    add(&agent, "child", json!({"parent_job": "a", "command": command}));
    let done = line(&agent, "rerun child --since 1h -f").output().expect("it runs");
    assert_eq!(String::from_utf8_lossy(&done.stdout).lines().count(), 8, "{done:?}");
    succeed(&agent, "rerun child --since 1h", &["has no failed or missed"], &[]);
}

#[test]
fn rerun_takes_several_jobs_and_leaves_out_those_that_are_fine() {
    let agent = Agent::start();
    for (name, command) in [("a", "false"), ("b", "true"), ("c", "false")] {
        add(&agent, name, json!({"command": command}));
        agent.unix().post(&format!("/v1/jobs/{name}/run?wait=20s"), "").expect(200);
    }
    let runs = |name| agent.get(&format!("/v1/jobs/{name}/executions")).json().as_array().cloned();
    let counts = || ["a", "b", "c"].map(|name| runs(name).expect("a list").len());
    check_command(&mut line(&agent, "rerun a typo"), 1, &[], &["there is no job"]);
    assert_eq!(counts(), [1, 1, 1]);
    succeed(&agent, "rerun a b c a", &["no missed due time to rerun: b\n"], &[]);
    assert_eq!(counts(), [2, 1, 2]);
}

#[test]
fn a_warning_about_many_jobs_is_not_repeated_for_each() {
    let agent = Agent::start();
    let job = |name| format!("[{name}]\nschedule = @daily\ncommand = true\ntags.role = none\n");
    let file = agent.home().join("all.conf");
    std::fs::write(&file, ["a", "b", "c", "d"].map(job).concat()).expect("room");
    let done = line(&agent, &format!("job apply -f {}", file.display())).output().expect("it runs");
    let warnings = String::from_utf8_lossy(&done.stderr);
    assert_eq!(warnings.lines().count(), 2, "{warnings}");
    assert!(warnings.contains("also 3 jobs (b, c, d): "), "{warnings}");
}

#[test]
fn two_causes_of_a_failed_start_do_not_run_into_each_other() {
    let agent = Agent::start();
    let files = json!({"files": {"log_dir": agent.home().join("missing")}});
    add(&agent, "a", json!({"command": "no-such-program", "shell": false, "processors": files}));
    let runs = agent.unix().post("/v1/jobs/a/run?wait=20s", "").expect(200).json();
    let reason = runs[0]["reason"].as_str().expect("a reason");
    // Two processes write them, in any order.
    let causes = Vec::from_iter(reason.split("; "));
    let has = |start: &str| causes.iter().any(|cause| cause.starts_with(start));
    assert!(causes.len() == 2 && has("there is no program") && has("ls: "), "{reason}");
    assert!(reason.contains("write its full path") && reason.contains("missing"), "{reason}");
}

//! Runs the manual's recipes for rollbacks, reruns, silences and locks, and checks their effect.

use std::fs;
use std::path::Path;

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::{check, check_command, run};
use crate::common::{Agent, DEADLINE, isolated, wait_until, write_program};

const INCIDENTS: &str = include_str!("../../../docs/incidents.md");
const JOBS: &str = include_str!("../../../docs/jobs.md");
const SECURITY: &str = include_str!("../../../docs/security.md");

/// The lines of the first shell block after `heading`.
fn recipe<'a>(page: &'a str, heading: &str) -> Vec<&'a str> {
    let (_, section) = page.split_once(&format!("\n## {heading}\n")).expect("the heading");
    let (_, block) = section.split_once("```sh\n").expect("a recipe");
    block.lines().take_while(|line| *line != "```").collect()
}

/// Runs a line of a recipe, which must succeed and print each of `parts`.
#[track_caller]
fn follow(agent: &Agent, line: &str, parts: &[&str]) {
    let bin = Path::new(env!("CARGO_BIN_EXE_bellwether")).parent().expect("a directory");
    let mut shell = isolated("/bin/sh");
    shell.args(["-c", line]).env("PATH", bin);
    shell.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    check_command(&mut shell, 0, parts, &[]);
}

fn job(agent: &Agent, name: &str) -> Value {
    agent.unix().get(&format!("/v1/jobs/{name}")).expect(200).json()
}

fn wait_until_idle(agent: &Agent) {
    let is_idle = || agent.unix().get("/v1/busy").json() == json!([]);
    wait_until(DEADLINE, "every run has ended", || is_idle().then_some(()));
}

#[test]
fn a_bad_edit_and_a_deletion_are_undone() {
    let agent = Agent::start();
    check(&agent, &["add", "report", "@daily", "--", "report --all"], 0, &[], &[]);
    let edit = json!({"name": "report", "schedule": "@daily", "command": "reprot --all"});
    agent.unix().post("/v1/jobs", edit).expect(201);
    let [history, dry_run, rollback] = recipe(INCIDENTS, "Undo a change")[..] else {
        panic!("the recipe has changed")
    };
    follow(&agent, history, &["current", "- command = report --all\n    + command = reprot --all"]);
    follow(&agent, dry_run, &["- command = reprot --all\n    + command = report --all"]);
    assert_eq!(job(&agent, "report")["command"], "reprot --all");
    follow(&agent, rollback, &[]);
    assert_eq!(job(&agent, "report")["command"], "report --all");
    check(&agent, &["job", "rollback", "report", "1"], 1, &[], &["version 1"]);
    check(&agent, &["job", "delete", "report"], 0, &[], &[]);
    follow(&agent, rollback, &[]);
    assert_eq!(job(&agent, "report")["command"], "report --all");
}

#[test]
fn each_failed_due_time_is_repeated_once_and_in_order() {
    let agent = Agent::start();
    let client = agent.unix();
    let witness = agent.home().join("witness");
    let failing = json!({"name": "report", "schedule": "* * * * * *", "command": "false"});
    client.post("/v1/jobs", failing).expect(201);
    let has_failed = || job(&agent, "report")["error_count"].as_u64() >= Some(4);
    wait_until(2 * DEADLINE, "it has failed four times", || has_failed().then_some(()));
    let command = format!("echo $BELLWETHER_SCHEDULED_FOR >> {}", witness.display());
    let mended =
        json!({"name": "report", "schedule": "@manually", "command": command, "shell": true});
    client.post("/v1/jobs", mended).expect(201);
    wait_until_idle(&agent);
    let runs = client.get("/v1/jobs/report/executions?_sort=started_at&_order=ASC").json();
    let text = |run: &Value, key: &str| run[key].as_str().expect("a text").to_owned();
    let runs = runs.as_array().expect("a list").iter().filter(|run| run["state"] == "failed");
    let (ids, dues): (Vec<_>, Vec<_>) =
        runs.map(|run| (text(run, "id"), text(run, "scheduled_for"))).unzip();
    let before = fs::read_to_string(&witness).unwrap_or_default();
    for line in recipe(INCIDENTS, "Repeat a run") {
        follow(
            &agent,
            &line.replace("8123-db1-1", &ids[0]).replace("yesterday 02:00", &dues[1]),
            &[],
        );
        wait_until_idle(&agent);
    }
    check(&agent, &["rerun", "report", "--since", "3d"], 0, &[], &[]);
    wait_until_idle(&agent);
    let repeated = fs::read_to_string(&witness).expect("it was written");
    assert_eq!(repeated[before.len()..].lines().collect::<Vec<_>>(), dues);
    let child = json!({"name": "upload", "parent_job": "report", "command": "true"});
    client.post("/v1/jobs", child).expect(201);
    client.post("/v1/pause", "").expect(200);
    let warnings = ["has succeeded since", "do not start while the cluster is paused"];
    check(&agent, &["rerun", &ids[0], "--force", "--dry-run"], 0, &[], &warnings);
    check(&agent, &["add", "b", "@daily", "--", "true"], 0, &["not run while the cluster is"], &[]);
}

#[test]
fn why_offers_no_rerun_while_the_due_time_has_an_open_run() {
    let agent = Agent::start();
    let hold = agent.home().join("hold");
    let command = format!("while test -e {}; do sleep 0.1; done; false", hold.display());
    let report =
        json!({"name": "report", "schedule": "@manually", "command": command, "shell": true});
    agent.unix().post("/v1/jobs", report).expect(201);
    let check_offer = |is_wanted: bool| {
        let text = String::from_utf8(run(&agent, &["why", "report"]).stdout).expect("text");
        assert!(text.contains("Open incident"), "{text}");
        assert_eq!(text.contains("bellwether rerun"), is_wanted, "{text}");
        check(&agent, &["rerun", "report"], if is_wanted { 0 } else { 1 }, &[], &[]);
    };
    check(&agent, &["run", "report"], 0, &[], &[]);
    wait_until_idle(&agent);
    fs::write(&hold, "").expect("it can be written");
    check_offer(true);
    // The first rerun is still open.
    check_offer(false);
    fs::remove_file(&hold).expect("it exists");
    wait_until_idle(&agent);
    check_offer(true);
    wait_until_idle(&agent);
}

#[test]
fn a_backfill_runs_each_due_time_before_the_job_existed_and_says_where_to_continue() {
    let agent = Agent::start();
    let witness = agent.home().join("witness");
    let command = format!("echo $BELLWETHER_SCHEDULED_FOR >> {}", witness.display());
    let report = json!({
        "name": "report", "schedule": "@daily", "timezone": "UTC", "command": command,
        "shell": true, "disabled": true,
    });
    agent.unix().post("/v1/jobs", report).expect(201);
    let [dry_run, backfill] = recipe(INCIDENTS, "Backfill a period")[..] else {
        panic!("the recipe has changed")
    };
    let period = "2020-01-01T00:00:00Z --until 2020-01-03T00:00:00Z";
    follow(&agent, &dry_run.replace("3d", period), &["would run report for 20", "(created_later)"]);
    follow(&agent, &backfill.replace("3d", period), &[]);
    wait_until_idle(&agent);
    let days = fs::read_to_string(&witness).expect("it was written");
    assert_eq!(days, "2020-01-01T00:00:00Z\n2020-01-02T00:00:00Z\n2020-01-03T00:00:00Z\n");
    let long = "rerun report --all --since 2020-01-01 --until 2020-12-31 --timezone UTC --dry-run";
    let rest = "continue with: bellwether rerun report --all --since 2020-04-";
    check(&agent, &long.split(' ').collect::<Vec<_>>(), 1, &["(succeeded)"], &[rest]);
    check(&agent, &["rerun", "report", "--all"], 2, &[], &["--since or --at"]);
}

#[test]
fn all_views_name_the_first_run_after_a_pause_and_why_the_time_that_it_has_read() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let agent = Agent::start();
    let report = json!({
        "name": "report", "schedule": "@daily", "timezone": "Asia/Tokyo", "command": "true",
    });
    agent.unix().post("/v1/jobs", report).expect(201);
    check(&agent, &["pause", "--for", "3d"], 0, &[], &[]);
    let next = agent.unix().get("/v1/jobs?fields=next_run").json()[0]["next_run"].clone();
    let next = next.as_str().expect("a time");
    let clock = format!(" {} (in ", &next[11..16]);
    check(&agent, &["status"], 0, &["Next:    report at ", &clock, "d); the schedules"], &[]);
    check(&agent, &["upcoming", "--for", "5d"], 0, &[next], &["the cluster is paused until 20"]);
    let seconds = next.parse::<jiff::Timestamp>().expect("a time").as_second();
    let metric = format!("_job_next_due_timestamp_seconds{{job_name=\"report\"}} {seconds}\n");
    let metrics = agent.unix().get("/metrics").expect(200).text();
    assert!(metrics.contains(&metric), "{metrics}");
    let time = "Time: 2020-01-02T03:00:00+09:00 (Asia/Tokyo)";
    check(&agent, &["why", "report", "2020-01-02 03:00"], 0, &[time], &[]);
}

#[test]
fn what_is_suspended_is_listed_and_resumes_after_a_restart() {
    let mut agent = Agent::start();
    check(&agent, &["add", "report", "* * * * * *", "--", "true"], 0, &[], &[]);
    let lines = recipe(INCIDENTS, "Suspend for some time");
    let [silence, disable, status] = lines[..] else { panic!("the recipe has changed") };
    follow(&agent, silence, &["silenced until"]);
    follow(&agent, disable, &["disabled until"]);
    follow(&agent, status, &["the disk is being replaced", "migration"]);
    check(&agent, &["job", "disable", "report", "--for", "2s"], 0, &[], &[]);
    check(&agent, &["pause", "--for", "2s"], 0, &[], &[]);
    wait_until_idle(&agent);
    let before = job(&agent, "report")["success_count"].clone();
    agent.kill9();
    agent.restart();
    let runs_again = || job(&agent, "report")["success_count"] != before;
    wait_until(2 * DEADLINE, "it runs again", || runs_again().then_some(()));
    let suspended = agent.unix().get("/v1/suspensions").json();
    assert_eq!((&suspended[0]["kind"], &suspended[1]), (&json!("silenced"), &Value::Null));
}

#[test]
fn a_planned_silence_is_shown_as_planned_after_a_restart() {
    let mut agent = Agent::start();
    check(&agent, &["add", "report", "@daily", "--", "true"], 0, &[], &[]);
    let plan = ["silence", "report", "--from", "tomorrow 22:00", "--for", "4h", "--reason", "disk"];
    check(&agent, &plan, 0, &["report will be silenced from 20", "22:00:00", "02:00:00"], &[]);
    agent.kill9();
    agent.restart();
    check(&agent, &["status"], 0, &["report  silence planned to ", " 22:00 (in ", ": disk"], &[]);
    check(&agent, &["jobs"], 0, &["silence planned"], &[]);
    check(&agent, &["job", "show", "report"], 0, &["# silence planned from 20"], &[]);
    check(&agent, &["why", "report"], 0, &["A silence is planned from 20"], &[]);
    let metrics = agent.unix().get("/metrics").expect(200).text();
    assert!(metrics.contains("_job_next_silence_timestamp_seconds{"), "{metrics}");
    assert!(!metrics.contains("_job_silenced_until_timestamp_seconds{"), "{metrics}");
    wait_until(DEADLINE, "the audit log has the start", || {
        let log = agent.unix().try_request("GET", "/v1/audit/changes", &[], None).ok()?;
        log.text().contains("\"scheduled_for\":\"20").then_some(())
    });
    let removed = "removes the silence that was planned from 20";
    check(&agent, &["unsilence", "report"], 0, &["no longer silenced"], &[removed]);
}

#[test]
fn a_deployment_leaves_other_suspensions_alone() {
    let agent = Agent::start();
    let path = agent.home().join("shop.conf");
    let write = |more: &str| {
        let job = |name| format!("[{name}]\nschedule = @manually\ncommand = true\n{more}\n");
        fs::write(&path, job("a") + &job("b")).expect("room");
    };
    let run = |line: &str, out: &[&str], err: &[&str]| {
        let words =
            line.split(' ').map(|it| if it == "FILE" { path.to_str().expect("UTF-8") } else { it });
        check(&agent, &words.collect::<Vec<_>>(), 0, out, err);
    };
    let terms = |name| {
        let job = job(&agent, name);
        ["disabled", "disabled_reason", "disabled_until"].map(|key| job[key].clone())
    };
    let apply = "job apply -f FILE --set shop";
    write("");
    run(apply, &[], &[]);
    run("job disable b --for 1w --reason disk", &[], &[]);
    let before = terms("b");
    let kept = ["b: this keeps the earlier suspension (until 20", "\"disk\")"];
    run("job disable a b --for 1h --dry-run", &["would disable a", "would not change b"], &kept);
    run("job disable b --for 1h --extend", &[], &kept);
    run("job disable --set shop --for 1h --reason deploy", &[], &kept);
    let stays = ["a: this keeps the earlier suspension (until 20", kept[0]];
    run(apply, &["2 unchanged"], &stays);
    write("owner = ann");
    run(&format!("{apply} --dry-run"), &["2 replaced"], &stays);
    run(apply, &["2 replaced"], &stays);
    run("job enable --set shop --if-reason deploy", &["a is enabled", "b stays disabled"], &[]);
    assert_eq!((terms("a"), terms("b")), ([json!(false), json!(""), Value::Null], before));
    run("job disable a --for 30m --reason repair", &[], &[]);
    let shorter = terms("a");
    run("job disable --set shop --for 1h --reason deploy", &[], &["a: this extends"]);
    run("job enable --set shop --if-reason deploy", &["a is disabled until", "as before"], &[]);
    assert_eq!(terms("a"), shorter);
    run("job enable a", &[], &[]);
    run("job disable b --for 1h", &[], &["b: this shortens the earlier suspension"]);
    write("disabled = false");
    run(apply, &["- disabled_until = 20"], &["b was disabled, and is now enabled"]);

    run("silence b --for 1w", &[], &[]);
    run("silence --all --for 1h", &["a is silenced"], &["b: this keeps the earlier silence"]);
    run("unsilence --all", &["a is no longer", "b is no longer"], &[]);
    run("pause audit", &[], &[]);
    run("pause --for 1h --extend", &["To resume"], &["keeps the earlier pause"]);
    run("pause --for 1h deploy", &[], &["shortens the earlier pause (without an end: \"audit\")"]);
}

#[test]
fn two_jobs_with_one_lock_run_one_after_the_other() {
    let agent = Agent::start();
    let script = agent.home().join("backup");
    let home = agent.home().display();
    let text = format!(
        "#!/bin/sh\ncd {home}\necho begin $1 >> witness\n\
         until test -e gate; do sleep 0.02; done\necho end $1 >> witness\n"
    );
    write_program(&script, &text);
    let [full, incremental, locks, why] = recipe(JOBS, "Locks")[..] else {
        panic!("the recipe has changed")
    };
    for line in [full, incremental] {
        follow(&agent, &line.replace("/usr/local/bin/backup", &script.to_string_lossy()), &[]);
    }
    check(&agent, &["pause"], 0, &[], &[]);
    check(&agent, &["run", "full", "--force"], 0, &[], &[]);
    check(&agent, &["run", "incremental", "--force"], 0, &["is queued"], &[]);
    follow(&agent, locks, &["database", "full (", "incremental ("]);
    check(&agent, &["job", "disable", "incremental"], 0, &[], &[]);
    check(&agent, &["why", "incremental"], 0, &["held until"], &[]);
    check(&agent, &["job", "enable", "incremental"], 0, &[], &[]);
    follow(&agent, why, &["waits for the lock database, held by full"]);
    for (name, has_output) in [("full", true), ("incremental", false)] {
        let mut why = isolated(env!("CARGO_BIN_EXE_bellwether"));
        why.args(["why", name]).env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        let text = String::from_utf8(why.output().expect("it runs").stdout).expect("UTF-8");
        assert_eq!(text.contains("Output:"), has_output, "{text}");
    }
    fs::write(agent.home().join("gate"), "").expect("room");
    wait_until_idle(&agent);
    let witness = fs::read_to_string(agent.home().join("witness")).expect("it was written");
    assert_eq!(witness, "begin --full\nend --full\nbegin\nend\n");
}

#[test]
fn the_jobs_of_a_user_are_listed_disabled_and_removed() {
    let agent = Agent::start();
    for (name, user, set) in [("b1", "bob", "s"), ("b2", "bob", "t"), ("ann1", "ann", "s")] {
        let job = json!({"name": name, "schedule": "@hourly", "command": "true",
            "run_as_user": user, "metadata": {"set": set}});
        agent.unix().post("/v1/jobs", job).expect(201);
    }
    let ok = |line: &[&str], parts: &[&str]| check(&agent, line, 0, parts, &[]);
    for command in [&["jobs"][..], &["upcoming"], &["job", "export"]] {
        let line = [command, &["--user", "bob"]].concat();
        let mut program = isolated(env!("CARGO_BIN_EXE_bellwether"));
        program.args(line).env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        let out = String::from_utf8(program.output().expect("it runs").stdout).expect("text");
        assert!(out.contains("b1") && out.contains("b2") && !out.contains("ann1"), "{out}");
    }
    ok(&["job", "disable", "--user", "bob", "--set", "s"], &["b1 is disabled"]);
    let disabled = ["b1", "b2", "ann1"].map(|name| job(&agent, name)["disabled"] == true);
    assert_eq!(disabled, [true, false, false]);
    check(&agent, &["job", "delete", "--user", ""], 2, &[], &["--user"]);
    check(&agent, &["job", "delete", "ann1", "--user", "bob"], 2, &[], &["with --user"]);
    let (_, section) = SECURITY.split_once("### Remove a user").expect("the heading");
    let removal = section.lines().find(|line| line.starts_with("bellwether ")).expect("a recipe");
    for (name, user) in [("b0", "bob"), ("ann0", "ann")] {
        let job = json!({"name": name, "schedule": "@daily", "command": "id", "run_as_user": user});
        agent.unix().post("/v1/jobs", job).expect(201);
        agent.unix().delete(&format!("/v1/jobs/{name}"), "").expect(200);
    }
    // Ann takes a name that Bob has had.
    for note in ["first", "second"] {
        let job = json!({"name": "b0", "schedule": "@daily", "command": "id", "note": note});
        agent.unix().post("/v1/jobs", job).expect(201);
    }
    follow(&agent, removal, &["b1 was deleted", "b2 was deleted", "former versions of"]);
    let versions = agent.unix().get("/v1/jobs/b0/versions").json();
    let notes = versions.as_array().expect("a list").iter().map(|it| &it["definition"]["note"]);
    assert_eq!(Vec::from_iter(notes), ["second", "first"]);
    agent.unix().delete("/v1/jobs/b0", "").expect(200);
    for (name, status) in [("b1", 404), ("b2", 404), ("ann0", 200)] {
        agent.unix().get(&format!("/v1/jobs/{name}/versions")).expect(status);
    }
    // A user may have only deleted jobs.
    agent.unix().post("/v1/jobs/ann0/rollback", "");
    agent.unix().patch("/v1/jobs/ann0", json!({"run_as_user": "bob"})).expect(201);
    agent.unix().delete("/v1/jobs/ann0", "").expect(200);
    follow(&agent, removal, &["former versions of"]);
    let versions = agent.unix().get("/v1/jobs/ann0/versions").expect(200).text();
    assert!(versions.contains("\"ann\"") && !versions.contains("\"bob\""), "{versions}");
    assert_eq!(agent.unix().get("/v1/jobs?fields=name").json(), json!([{"name": "ann1"}]));
    check(&agent, &["job", "enable", "--user", "bob"], 1, &[], &["no job runs as \"bob\""]);
}

#[test]
fn a_list_of_failed_runs_says_that_the_history_has_dropped_some() {
    let agent = Agent::start();
    for command in ["false", "true", "true"] {
        let job = json!({"name": "a", "schedule": "@manually", "command": command, "keep": 1});
        agent.post("/v1/jobs", job).expect(201);
        agent.post("/v1/jobs/a/run?wait=20s", "").expect(200);
    }
    for line in ["runs --failed", "runs a --failed", "runs --failed --since 1h"] {
        let text = crate::common::commands::command(&agent, line).1;
        assert!(
            text.contains("no longer kept; see: bellwether status --since 20"),
            "{line}: {text}"
        );
    }
}

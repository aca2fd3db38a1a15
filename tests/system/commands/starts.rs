//! The recipes of the manual about offsets, chains, runs with nothing to do, and parameters.

use super::{check, run};
use crate::common::{Agent, DEADLINE, Net, leader_of, wait_until};
use bellwether::cron::civil::{format_utc, parse_rfc3339};
use bellwether::time::Wall;
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const MANUAL: &str = include_str!("../../../docs/jobs.md");
/// A chain whose first job may run on any node.
const DUMP: &str = r#"[dump]
schedule = @daily
shell = bash
command = pg_dump shop > "/srv/dumps/$BELLWETHER_SCHEDULED_FOR.sql"
run_on = any

[upload]
parent_job = dump
shell = bash
command = upload "/srv/dumps/$BELLWETHER_PARENT_SCHEDULED_FOR.sql"
run_on = parent
"#;

/// Stores the jobs of the last recipe that has the section `name`. The recipe's files are in the
/// home of `agent`, and so are `programs`, which are shell scripts.
fn apply(agent: &Agent, name: &str, programs: &[(&str, &str)]) {
    let home = agent.home().to_str().expect("UTF-8");
    let blocks = MANUAL.split("```ini\n").skip(1).filter_map(|rest| rest.split("```").next());
    let recipe = blocks.chain([DUMP]).filter(|block| block.contains(&format!("[{name}]\n"))).last();
    let mut recipe = recipe.expect("a recipe").to_owned();
    for directory in ["/usr/local/bin", "/srv/dumps", "/etc"] {
        recipe = recipe.replace(directory, home);
    }
    for (name, script) in programs {
        write_program(&agent.home().join(name), script);
    }
    let recipe = recipe.replace("]\n", &format!("]\nenv.PATH = {home}:/usr/bin:/bin\n"));
    let file = agent.home().join("jobs.conf");
    fs::write(&file, recipe).expect("room");
    check(agent, &["job", "apply", "-f", file.to_str().expect("UTF-8")], 0, &["created"], &[]);
}

fn write_program(path: &Path, script: &str) {
    // Without "#!", a shell reads it, so no other test's child can keep it busy.
    fs::write(path, format!("{script}\n")).expect("room");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is ours");
}

/// The runs of `job`, oldest first, once `count` of them have ended.
fn ended(agent: &Agent, job: &str, count: usize) -> Vec<Value> {
    wait_until(DEADLINE, &format!("{count} runs of {job} have ended"), || {
        let runs = agent.get(&format!("/v1/jobs/{job}/executions?state=all")).json();
        let mut runs = runs.as_array()?.clone();
        runs.retain(|run| !run["duration_ms"].is_null());
        runs.sort_by_key(|run| (run["group"].as_u64(), run["attempt"].as_u64()));
        (runs.len() >= count).then_some(runs)
    })
}

fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}

fn millis(run: &Value, key: &str) -> i64 {
    parse_rfc3339(text(run, key)).expect("a time").0
}

#[test]
fn a_parameter_reaches_the_process_its_retries_and_reruns_and_nothing_else_starts() {
    let mut agent = Agent::start();
    apply(&agent, "report", &[("report", "echo \"<$2>\"; exit 3")]);
    let patch = |agent: &Agent, keys: Value| {
        check(agent, &["api", "PATCH", "/v1/jobs/report", "-d", &keys.to_string()], 0, &[], &[]);
    };
    let long = format!("DAY={}", "1".repeat(4_097));
    for (given, code, error) in [
        ("DAYS=1", 1, "no such parameter; did you mean DAY?"),
        ("DAY=-rf", 1, "does not match the pattern"),
        ("DAY=1\n; reboot", 1, "does not match the pattern"),
        ("DAY=", 1, "does not match the pattern"),
        (&long, 1, "at most 4096 are allowed"),
        ("DAY", 2, "is not NAME=VALUE"),
    ] {
        check(&agent, &["run", "report", "-p", given], code, &[], &[error]);
    }
    for body in [json!({"param": {"DAY": "1"}}), json!({"params": {"DAY": []}}), json!([])] {
        agent.post("/v1/jobs/report/run", body).expect(400);
    }
    assert_eq!(agent.get("/v1/jobs/report/executions?state=all").json(), json!([]));

    patch(&agent, json!({"retries": 1, "retry_backoff": "100ms"}));
    let twice = "<2030-01-31>\n<2030-01-31>\n";
    check(&agent, &["run", "report", "-f", "-p", "DAY=2030-01-31"], 3, &[twice], &[]);
    agent.kill9();
    agent.restart();
    let first = ended(&agent, "report", 2).remove(1);
    assert_eq!(first["params"], json!({"DAY": "2030-01-31"}));
    patch(&agent, json!({"params": {"DAY": {"default": "today"}}}));
    check(&agent, &["rerun", text(&first, "id"), "-f"], 3, &[twice], &[]);
    check(&agent, &["why", "report"], 0, &["DAY=\"2030-01-31\""], &[]);
    check(&agent, &["runs", "report"], 0, &["failed with DAY=\"2030-01-31\""], &[]);
    check(&agent, &["run", "report", "-f"], 3, &["<today>\n"], &[]);
    wait_until(DEADLINE, "the audit log has the values", || {
        let log = String::from_utf8(run(&agent, &["audit"]).stdout).ok()?;
        (log.matches(" with DAY=\"2030-01-31\"").count() == 2).then_some(())
    });
    patch(&agent, json!({"params": {"DAY": {"pattern": "today"}}}));
    check(&agent, &["rerun", text(&first, "id")], 1, &[], &["no longer takes the values"]);
    patch(&agent, json!({"params": {"DAY": null, "DATE": {"default": "today"}}}));
    check(&agent, &["rerun", text(&first, "id")], 1, &[], &["no longer takes the values"]);

    // The body of a client that knows no parameters is ignored.
    check(&agent, &["add", "plain", "@manually", "--", "true"], 0, &[], &[]);
    agent.post("/v1/jobs/plain/run", json!({"name": "plain"})).expect(200);
    check(&agent, &["run", "plain", "-p", "A=1"], 1, &[], &["the job has no parameters"]);
}

#[test]
fn reruns_of_the_runs_of_one_second_have_the_values_and_the_time_of_their_own_original() {
    let agent = Agent::start();
    let command = "echo $BELLWETHER_PARAM_N $BELLWETHER_SCHEDULED_FOR; exit $CODE";
    let store = |code: &str| {
        let job = json!({
            "name": "a", "schedule": "@manually", "command": command, "shell": true,
            "env": {"CODE": code}, "skip_codes": [75], "params": {"N": {"default": "0"}},
        });
        agent.post("/v1/jobs", job).expect(201);
    };
    store("1");
    let child = json!({"name": "b", "parent_job": "a", "command": "true"});
    agent.post("/v1/jobs", child).expect(201);
    for n in ["1", "2", "3", "4"] {
        agent.post("/v1/jobs/a/run", json!({"params": {"N": n}})).expect(200);
    }
    let originals = ended(&agent, "a", 4);

    // A rerun with nothing to do is no success.
    store("75");
    check(&agent, &["rerun", text(&originals[3], "id"), "-f"], 75, &[], &[]);
    assert_eq!(agent.get("/v1/jobs/a/why").json()["outcome"]["outcome"], "failed");

    store("0");
    for (at, original) in originals.iter().enumerate() {
        check(&agent, &["rerun", text(original, "id"), "-f"], 0, &[text(original, "output")], &[]);
        // The child has skipped each failure.
        let child = ended(&agent, "b", originals.len() + at + 1).remove(originals.len() + at);
        assert_eq!(child["state"], "succeeded");
        assert_eq!(child["parent_scheduled_for"], original["scheduled_for"]);
    }
    check(&agent, &["status"], 0, &["No job needs attention"], &[]);
}

#[test]
fn a_holiday_is_skipped_without_a_retry_a_child_or_a_problem() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let mut agent = Agent::start();
    apply(&agent, "payments", &[("send-payments", "echo sent")]);
    let keys = json!({"retries": 2}).to_string();
    check(&agent, &["api", "PATCH", "/v1/jobs/payments", "-d", &keys], 0, &[], &[]);
    agent
        .post("/v1/jobs", json!({"name": "b", "parent_job": "payments", "command": "true"}))
        .expect(201);
    let holidays = agent.home().join("holidays");
    fs::write(&holidays, "2020-12-25\n").expect("room");
    check(&agent, &["run", "payments", "-f"], 0, &["sent\n"], &[]);
    let first = ended(&agent, "b", 1).remove(0);
    // Sydney is ten or eleven hours ahead, and the next run may be on the next day.
    let day = |ms: i64| format_utc(Wall(ms))[..10].to_owned();
    let now = millis(&first, "scheduled_for");
    let hour = 3_600_000;
    fs::write(&holidays, format!("{}\n{}\n", day(now + 10 * hour), day(now + 12 * hour)))
        .expect("room");
    check(&agent, &["run", "payments", "-f"], 75, &[], &["which is among its skip_codes"]);
    let runs = ended(&agent, "payments", 2);
    let found = (runs.len(), text(&runs[1], "state"), &runs[1]["nothing_to_do"]);
    assert_eq!(found, (2, "skipped", &json!(true)));
    agent.wait_for_log("result=skipped");
    check(&agent, &["why", "payments"], 0, &["had nothing to do"], &[]);
    check(&agent, &["status"], 0, &["No job needs attention"], &[]);
    assert_eq!(
        agent.get("/v1/jobs/b/executions?state=all").json().as_array().map(Vec::len),
        Some(1)
    );
}

#[test]
fn no_payment_is_sent_if_the_holidays_cannot_be_read_or_were_written_on_windows() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let agent = Agent::start();
    let sent = agent.home().join("sent");
    apply(&agent, "payments", &[("send-payments", &format!("touch {}", sent.display()))]);
    let holidays = agent.home().join("holidays");
    check(&agent, &["run", "payments", "-f"], 1, &["holidays"], &[]);
    fs::create_dir(&holidays).expect("room");
    check(&agent, &["run", "payments", "-f"], 1, &["holidays"], &[]);
    fs::remove_dir(&holidays).expect("it is ours");
    let now = jiff::Timestamp::now().as_millisecond();
    let day = |hours: i64| format_utc(Wall(now + hours * 3_600_000))[..10].to_owned();
    fs::write(&holidays, format!("{}\r\n{}\r\n", day(10), day(12))).expect("room");
    check(&agent, &["run", "payments", "-f"], 75, &[], &[]);
    assert!(!sent.exists());
}

#[test]
fn a_child_runs_where_its_parent_has_worked_and_finds_its_file() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let servers = Net::draw().found(3, home.path(), |agent| agent);
    let agent = &servers[(leader_of(&servers) + 1) % 3];
    apply(agent, "dump", &[("pg_dump", "echo $BELLWETHER_NODE_NAME"), ("upload", "cat \"$1\"")]);
    check(agent, &["run", "upload"], 1, &[], &["runs where \"dump\" has succeeded"]);
    for count in 1..=6 {
        check(agent, &["run", "dump", "-f"], 0, &[], &[]);
        ended(agent, "upload", count);
    }
    let first = ended(agent, "upload", 6).remove(0);
    check(agent, &["run", "upload", "-f"], 0, &[], &[]);
    check(agent, &["rerun", text(&first, "id"), "-f"], 0, &[], &[]);
    let dumps = ended(agent, "dump", 6);
    for (upload, of) in ended(agent, "upload", 8).iter().zip([0, 1, 2, 3, 4, 5, 5, 0]) {
        let node = text(&dumps[of], "node_name");
        let found = (text(upload, "node_name"), text(upload, "output").trim());
        assert_eq!(found, (node, node), "{upload}");
        assert_eq!(upload["parent_scheduled_for"], dumps[of]["scheduled_for"]);
    }

    let psql = "[ $BELLWETHER_NODE_NAME = n2 ] && echo f || echo t";
    apply(agent, "vacuum", &[("psql", psql), ("vacuumdb", "echo done")]);
    let child = json!({"name": "b", "parent_job": "vacuum", "run_on": "parent", "command": "true"});
    agent.post("/v1/jobs", child).expect(201);
    check(agent, &["run", "vacuum", "-f"], 0, &["done\n"], &["nothing to do on 2 of 3 nodes"]);
    let started = ended(agent, "b", 3).into_iter().filter(|run| run["state"] != "skipped");
    let nodes: Vec<_> = started.map(|run| run["node_name"].clone()).collect();
    assert_eq!(nodes, ["n2"]);
    let outcome = agent.get("/v1/jobs/vacuum/why").json();
    assert_eq!(outcome["outcome"]["outcome"], "succeeded", "{outcome}");
}

#[test]
fn each_node_starts_at_the_offset_that_is_shown_and_a_disabling_stops_the_rest() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let servers = Net::draw().found(3, home.path(), |agent| agent);
    let agent = &servers[(leader_of(&servers) + 1) % 3];
    apply(agent, "refresh", &[("refresh", "true")]);
    check(agent, &["upcoming"], 0, &["OFFSETS", "n1 +", "n2 +", "n3 +"], &[]);
    check(agent, &["why", "refresh"], 0, &["Offsets: ", "n1 +"], &[]);
    check(agent, &["run", "refresh", "-f"], 0, &[], &["succeeded on all 3 nodes"]);

    let add = |name, schedule: &str, spread, code, error: &[&str]| {
        let line = ["add", name, schedule, "--run-on", "all", "--spread", spread, "--", "true"];
        check(agent, &line, code, &[], error);
    };
    add("wide", "0,10 * * * *", "11m", 1, &["must be at most 10m0s, the shortest interval"]);
    add("often", "@every 4s", "4s", 0, &[]);
    let offsets = agent.get("/v1/jobs/often/why").json()["offsets"]["nodes"].clone();
    let offsets = offsets.as_array().expect("a list");
    assert!(offsets.iter().any(|node| node["offset_ms"] != 0), "{offsets:?}");
    for run in ended(agent, "often", 3) {
        let own = offsets.iter().find(|node| node["node_name"] == run["node_name"]);
        let delay = millis(&run, "started_at") - millis(&run, "scheduled_for");
        assert_eq!(text(&run, "state"), "succeeded");
        // The timer of the leader follows another clock, and has whole milliseconds.
        assert!(Some(delay + 2) >= own.expect("an offset")["offset_ms"].as_i64(), "{run}");
    }

    let now = bellwether::sys::clock::now().wall;
    let soon = format!("@at {}", format_utc(now.second().plus(5).wall()));
    add("rollout", &soon, "24h", 0, &[]);
    wait_until(DEADLINE, "the runs wait", || {
        let runs = agent.get("/v1/jobs/rollout/executions?state=queued").json();
        (runs.as_array()?.len() == 3).then_some(())
    });
    check(agent, &["why", "rollout"], 0, &["spread starts it at"], &[]);
    check(agent, &["job", "disable", "rollout"], 0, &[], &["cancels 3 runs", "rollout on n1"]);
    for run in ended(agent, "rollout", 3) {
        assert_eq!(text(&run, "state"), "missed");
        assert!(text(&run, "reason").starts_with("the job was disabled"), "{run}");
    }
}

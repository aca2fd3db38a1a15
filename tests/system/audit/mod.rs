//! Tests the audit log of real agents through the commands of its manual.

mod access;

use crate::common::{Agent, DEADLINE, Net, isolated, leader_of, make_key, program, wait_until};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

const MANUAL: &str = include_str!("../../../docs/audit.md");

/// A shell in the home of `agent`, in which `bellwether` talks to it and `$DIR` is its directory.
fn shell(agent: &Agent, script: &str) -> Command {
    let mut shell = isolated("/bin/sh");
    let program = program();
    let bin = program.parent().expect("the program is in a directory").display().to_string();
    shell.args(["-ec", script]).current_dir(agent.home()).stdin(Stdio::null());
    shell.env("PATH", bin + ":/usr/bin:/bin").env("TZ", "UTC").env("DIR", agent.data_dir());
    shell.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    shell
}

/// Runs `script`, checks its exit code and parts of what it says, and returns its output.
#[track_caller]
fn check(agent: &Agent, script: &str, code: i32, parts: &[&str]) -> String {
    let got = shell(agent, script).output().expect("a shell");
    let out = String::from_utf8_lossy(&got.stdout).into_owned();
    let all = format!("{out}{}", String::from_utf8_lossy(&got.stderr));
    assert_eq!(got.status.code(), Some(code), "{script}: {all}");
    // Someone may run the tests with sudo.
    let login = regex_lite::Regex::new(r"  root for \S+").expect("it is valid");
    let all = login.replace_all(&all, "  root");
    parts.iter().for_each(|part| assert!(all.contains(part), "{script}: no {part:?} in {all}"));
    out
}

/// The commands in the section of the manual with this heading.
fn recipe(heading: &str) -> &'static str {
    let section = MANUAL.split_once(&format!("## {heading}\n")).expect("the heading").1;
    section.split_once("```sh\n").and_then(|it| it.1.split("```").next()).expect("commands")
}

fn put(agent: &Agent, name: &str) {
    let job = json!({"name": name, "schedule": "@manually", "command": "true"});
    agent.unix().post("/v1/jobs", job).expect(201);
}

fn segments(agent: &Agent) -> Vec<PathBuf> {
    let files = fs::read_dir(agent.data_dir().join("audit")).expect("the directory");
    let files = files.map(|file| file.expect("a file").path());
    files.filter(|file| file.to_string_lossy().contains("/changes-")).collect()
}

/// All changes, once the agent has `count` of them in its files.
fn changes(agent: &Agent, count: usize) -> String {
    wait_until(DEADLINE, "the log has all changes", || {
        let reply = agent.unix().try_request("GET", "/v1/audit/changes", &[], None).ok()?;
        (reply.status == 200 && reply.text().lines().count() == count).then(|| reply.text())
    })
}

#[test]
fn the_log_says_who_changed_which_keys_and_what_was_refused() {
    let mut agent = Agent::start();
    let jobs = "[a1]\nschedule = @manually\ncommand = true\nenv.KEY = hush-hush\n\
                [a2]\nschedule = @manually\ncommand = true\n";
    fs::write(agent.home().join("shop.conf"), jobs).expect("room");
    let apply = "bellwether job apply -f shop.conf --set shop --prune";
    check(&agent, apply, 0, &[]);
    check(
        &agent,
        &format!("sed -i '3s/true/false/; s/hush-hush/hush-hush-2/; 5,$d' shop.conf; {apply}"),
        0,
        &[],
    );
    check(&agent, "bellwether run a1", 0, &[]);
    for _ in 0..3 {
        let sent = agent.tcp().try_request(
            "DELETE",
            "/v1/jobs/a1",
            &[("Origin", "http://x.example")],
            None,
        );
        sent.expect("a response").expect(403);
    }
    agent.restart();
    let me = check(&agent, "id -un", 0, &[]);
    let me = me.trim();
    let changed = format!(
        "  {me}  change  a1\n    - command = true\n    + command = false\n    \
         - env.KEY = ********\n    + env.KEY = ********\n"
    );
    let parts = [
        &*changed,
        "create  a2",
        "delete  a2",
        "run  a1",
        "DELETE /v1/jobs/a1 with 403\n    job a1: cross-site changes are not allowed",
        "403, 2 more times",
    ];
    check(&agent, "bellwether audit", 0, &parts);
    check(&agent, "! grep -r hush $DIR/audit && ! bellwether audit -o json | grep hush", 0, &[]);
    check(&agent, recipe("Search the log"), 0, &[]);
    for (options, lines) in [
        ("--job a2", 2),
        ("--job a1 --action refuse", 2),
        ("--action delete --user $(id -un)", 1),
        ("-n 3", 3),
        ("--user x", 0),
        ("--until 2001-01-01", 0),
    ] {
        let out = check(&agent, &format!("bellwether audit -o json {options}"), 0, &[]);
        assert_eq!(out.lines().count(), lines, "{options}: {out}");
    }
    let listed = agent.get("/v1/audit?job=a1").expect(200).json();
    let actions: Vec<&Value> =
        listed.as_array().expect("a list").iter().map(|it| &it["action"]).collect();
    assert_eq!(actions, ["run", "change", "create"]);
    for (wrong, code, part) in [
        ("api '/v1/audit?jobs=a1'", 1, "not \\\"jobs\\\""),
        ("audit --action steal", 1, "--action"),
        ("audit --log chnges", 2, "changes"),
        ("audit a1", 0, "create  a1"),
        ("audit payrol", 2, "neither an action of audit nor a job"),
        ("audit --cursor-file /nowhere/cursor", 1, "/nowhere/cursor"),
        ("audit --cursor-file shop.conf", 1, "line 1 was not written by bellwether audit"),
        ("audit --job 'a*'", 1, "not a pattern"),
        ("audit --job a1 --cursor-file cursor", 2, "--job excludes --cursor-file"),
        ("audit verify > head; bellwether audit --cursor-file head", 1, "is a head, not a cursor"),
        ("audit verify --head missing", 1, "no such file"),
        ("audit verify /dev/null", 1, "no entry"),
        ("audit verify /dev/zero", 1, "/dev/zero: a line is too long"),
        ("version; yes | bellwether audit verify /dev/stdin", 1, "not an entry"),
        ("audit -o json | gzip > a.gz; bellwether audit verify a.gz", 1, "plain text"),
        ("audit --job payrol", 0, "no entry matches"),
        ("audit --since 2001-02 --until 2001-03", 0, "no entry matches"),
        ("audit --since 1mo", 0, "create  a1"),
    ] {
        check(&agent, &format!("bellwether {wrong}"), code, &[part]);
    }
}

#[test]
fn an_export_continues_at_its_cursor_and_says_what_has_expired() {
    let agent = Agent::builder().flag("--audit-size", "64KiB").start();
    let export = recipe("Export the log");
    for name in ["a", "b"] {
        put(&agent, name);
        check(&agent, &export.repeat(2), 0, &[]);
    }
    check(
        &agent,
        "grep -c changes audit.jsonl; bellwether audit verify audit.jsonl",
        0,
        &["2\n", "1 to 2"],
    );
    let repeated = "tail -n 1 audit.jsonl >> audit.jsonl; bellwether audit verify audit.jsonl";
    check(&agent, repeated, 1, &["entry 2 is repeated"]);
    check(&agent, recipe("Verify an export"), 0, &["1 to 2"]);
    let job =
        |number| json!({"name": format!("j{number}"), "schedule": "@manually", "command": "true"});
    agent.post("/v1/restore", Value::from_iter((0..400).map(job))).expect(200);
    check(&agent, export, 0, &["changes: the entries 3 to ", "expired"]);
    check(&agent, "bellwether audit verify audit.jsonl", 1, &["entries 3 to "]);
    check(&agent, "bellwether audit verify", 0, &["to 402"]);
    let late = "bellwether audit -o json --cursor-file new > late; bellwether audit verify late";
    check(&agent, late, 0, &["the entries 1 to ", "expired", "to 402"]);
    assert!(agent.log().contains("has reached audit-size"));

    let mut follower = shell(&agent, "exec bellwether audit -f -n 1")
        .stdout(Stdio::piped())
        .spawn()
        .expect("a shell");
    let mut lines = BufReader::new(follower.stdout.take().expect("a pipe")).lines();
    let mut next = || lines.next().expect("a line").expect("text");
    assert!(next().contains("create  j"));
    put(&agent, "late");
    while !next().ends_with("create  late") {}
    follower.kill().and_then(|()| follower.wait()).expect("it can be ended");
}

#[test]
fn an_export_does_not_continue_in_a_log_that_has_begun_again() {
    let mut agent = Agent::start();
    let refuse = |agent: &Agent, path: &str| {
        let sent = agent.tcp().try_request("DELETE", path, &[("Origin", "http://x.example")], None);
        sent.expect("a response").expect(403);
    };
    refuse(&agent, "/v1/jobs/a");
    check(&agent, recipe("Export the log"), 0, &[]);
    agent.stop();
    check(&agent, "rm $DIR/audit/refusals-*", 0, &[]);
    agent.restart();
    check(&agent, recipe("Export the log"), 1, &["the log ends at entry 0"]);
    ["/v1/jobs/b", "/v1/jobs/c"].into_iter().for_each(|path| refuse(&agent, path));
    for _ in 0..2 {
        check(&agent, recipe("Export the log"), 1, &["does not continue after entry 1"]);
    }
}

#[test]
fn a_changed_or_truncated_log_is_detected() {
    let mut agent = Agent::builder().flag("--snapshot-after", "4096").start();
    (0..4).for_each(|number| put(&agent, &format!("job{number}")));
    check(&agent, recipe("Verify the log"), 0, &["unchanged up to the head"]);
    let only_runs = "bellwether audit verify --log runs --head audit.head | cmp - audit.head";
    check(&agent, only_runs, 0, &[]);
    let file = segments(&agent).remove(0);
    let text = fs::read_to_string(&file).expect("the segment");
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let hash = "tail -n 1 $DIR/audit/changes-* | tr -d '\\n' | sha256sum | cut -c -64";
    check(&agent, &format!("{hash} | grep -f - audit.head"), 0, &[]);
    for (changed, part) in [
        (text.replace("job1", "jobX"), "entry 3 or the one before it was changed"),
        (text.replace("job3", "jobX"), "differ from those of the head"),
        (text.replace(lines[1], ""), "entry 2 is missing"),
        (lines[..3].concat(), "entry 4"),
    ] {
        fs::write(&file, changed).expect("room");
        for files in ["", "$DIR/audit/*.jsonl"] {
            let script = format!("bellwether audit verify --head audit.head {files}");
            assert_eq!(check(&agent, &script, 1, &[part]), "", "no head is printed");
        }
    }
    // A crash loses no entry: the journal has it. A removed log is a gap once the journal has not.
    fs::write(&file, &text).expect("room");
    put(&agent, "job4");
    agent.kill9();
    agent.restart();
    check(&agent, "bellwether audit verify --head audit.head", 0, &["1 to 5"]);
    let mut count = 5;
    while !agent.data_dir().join("snapshot").exists() {
        put(&agent, &format!("job{count}"));
        count += 1;
    }
    agent.stop();
    segments(&agent).into_iter().for_each(|file| fs::remove_file(file).expect("it is there"));
    agent.restart();
    agent.wait_for_log("entries of the audit log are lost");
    check(&agent, "bellwether audit verify --head audit.head", 1, &["entry 4 of the head"]);
    check(&agent, "bellwether audit --all --job x", 0, &["the entries 1 to ", "lost"]);
}

#[test]
fn the_removal_of_recent_first_entries_is_detected() {
    let mut agent = Agent::start();
    for number in 0..6 {
        put(&agent, &format!("job{number}"));
    }
    changes(&agent, 6);
    check(&agent, recipe("Verify the log"), 0, &[]);
    agent.stop();
    let cut = "cd $DIR/audit; tail -n 3 changes-*1.jsonl > changes-00000000000000000004.jsonl; \
               rm changes-*1.jsonl";
    check(&agent, cut, 0, &[]);
    agent.restart();
    let verify = "bellwether audit verify --head audit.head";
    let parts = ["changes: entries 1 to 3 are removed, but too recent to expire"];
    check(&agent, &format!("{verify} > new.head"), 1, &parts);
    let short = "sed 's/^age 31622400$/age 0/' audit.head > short.head";
    check(
        &agent,
        &format!("{short}; {}", verify.replace("audit.head", "short.head")),
        0,
        &["4 to 6"],
    );
    check(&agent, "bellwether audit verify --head new.head", 0, &["4 to 6"]);
}

#[test]
fn a_head_keeps_the_longest_age_that_the_agent_has_had() {
    let agent = Agent::builder().flag("--audit-age", "2d").start();
    check(&agent, "bellwether audit verify | tee audit.head", 0, &["\nage 172800\n"]);
    for (before, after) in [(86_400, 172_800), (259_200, 259_200)] {
        let edit = format!("sed 's/^age .*/age {before}/' audit.head > other.head");
        let line = format!("{edit}; bellwether audit verify --head other.head");
        check(&agent, &line, 0, &[&format!("\nage {after}\n")]);
    }
}

#[test]
fn the_files_of_a_rotated_export_may_be_named_in_any_order() {
    let agent = Agent::start();
    for number in (1..=11).rev() {
        put(&agent, &format!("job{number}"));
        changes(&agent, 12 - number);
        let rotate = format!("mv audit.jsonl audit.jsonl.{number}");
        check(&agent, &format!("{}{rotate}", recipe("Export the log")), 0, &[]);
    }
    let verify = "bellwether audit verify audit.jsonl*";
    check(&agent, verify, 0, &["1 to 11"]);
    check(&agent, &format!("rm audit.jsonl.4; {verify}"), 1, &["entry 8 is missing"]);
}

#[test]
fn the_journal_keeps_the_changes_while_the_log_cannot_be_written() {
    let mut agent = Agent::builder().flag("--snapshot-after", "4096").start();
    put(&agent, "first");
    changes(&agent, 1);
    agent.stop();
    check(&agent, "mv $DIR/audit away; touch $DIR/audit", 0, &[]);
    agent.restart();
    let mut count = 1;
    while !agent.log().contains("the audit log is not complete") {
        put(&agent, &format!("job{count}"));
        count += 1;
    }
    check(&agent, "bellwether status", 1, &["the audit log cannot be written"]);
    check(&agent, "bellwether audit verify", 3, &["cannot be read"]);
    agent.kill9();
    check(&agent, "test ! -e $DIR/snapshot; rm $DIR/audit; mv away $DIR/audit", 0, &[]);
    agent.restart();
    let intact = "bellwether audit verify --log changes; bellwether status";
    check(&agent, intact, 0, &[&format!("1 to {count},")]);
    // The journal does not have the second start, so its loss is recorded, and only once.
    check(&agent, "bellwether audit verify", 1, &["node: entry 3 is recorded as a gap"]);
    agent.stop();
    agent.restart();
    let gaps = "bellwether audit --log node -o json | grep -c '\"gap\"' | sed s/^/gaps=/";
    check(&agent, gaps, 0, &["gaps=1\n"]);
}

#[test]
fn each_server_has_the_whole_log_after_snapshots_a_failover_and_a_recovery() {
    let home = tempfile::tempdir().expect("room");
    let net = Net::draw();
    let key = home.path().join("key");
    make_key(&program(), &key);
    let server = |number| net.node(Agent::builder().flag("--snapshot-after", "4096"), number, &key);
    let mut servers =
        [1, 2, 3].map(|number| server(number).flag("--bootstrap-expect", "3").launch());
    servers.iter_mut().for_each(Agent::wait_until_ready_again);
    let leader = leader_of(&servers);
    let away = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    put(&servers[away], "first");
    changes(&servers[away], 1);
    servers[away].kill9();
    (0..100).for_each(|number| put(&servers[other], &format!("job{number}")));
    servers[leader].kill9();
    servers[away].relaunch();
    servers[away].wait_for_log("taking a snapshot");
    servers[away].wait_until_ready_again();
    put(&servers[away], "last");
    let whole = changes(&servers[other], 102);
    assert_eq!(changes(&servers[away], 102), whole);
    servers[away].stop();
    check(&servers[away], &recipe("A damaged log").replace("/var/lib/bellwether", "$DIR"), 0, &[]);
    servers[away].relaunch();
    servers[away].wait_until_ready_again();
    assert_eq!(changes(&servers[away], 102), whole);
    let head = check(&servers[other], "bellwether audit verify", 0, &["1 to 102"]);
    fs::write(servers[away].home().join("head"), &head).expect("room");
    let kept = check(&servers[away], "bellwether audit verify --head head", 0, &["there too"]);
    assert_eq!(kept, head, "the head keeps the own logs of its node");

    assert!(servers[other].stop().success() && servers[away].stop().success());
    check(&servers[away], "bellwether cluster recover $DIR --yes", 0, &[]);
    servers[away].restart();
    put(&servers[away], "recovered");
    let log = changes(&servers[away], 106);
    let entries = log.lines().skip(102).map(|line| {
        let entry: Value = serde_json::from_str(line).expect("JSON");
        format!("{} {}", entry["action"], entry["name"]).replace('"', "")
    });
    let mut entries: Vec<String> = entries.collect();
    entries[1..3].sort_unstable();
    let removed =
        [leader.min(other), leader.max(other)].map(|at| format!("remove_node n{}", at + 1));
    let recovered = format!("recover n{}", away + 1);
    assert_eq!(entries, [&recovered, &removed[0], &removed[1], "create recovered"]);
    check(&servers[away], "bellwether audit verify --head head >new", 1, &["which is gone"]);
    check(
        &servers[away],
        "bellwether audit verify --head head --log changes && bellwether audit verify --head new",
        0,
        &["1 to 106", "up to the head"],
    );
}

#[test]
fn a_new_cluster_in_the_same_directory_keeps_the_old_log_aside() {
    for (wipe, kept) in [
        ("bellwether reset $DIR --yes", "reset-*/audit"),
        ("cd $DIR; rm -r journal hard runs", "audit-*"),
    ] {
        let mut agent = Agent::start();
        put(&agent, "old");
        agent.stop();
        check(&agent, wipe, 0, &[]);
        agent.restart();
        put(&agent, "new");
        assert!(changes(&agent, 1).contains("\"new\""));
        check(&agent, &format!("grep old $DIR/{kept}/changes-*"), 0, &[]);
    }
}

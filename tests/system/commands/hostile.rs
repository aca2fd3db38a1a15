//! Each command at a terminal, with escape sequences in every text that users choose.

use std::fs;

use bellwether::cli::command::{Command, Effect};
use bellwether::cli::commands;
use bellwether::job::ALL_FIELDS;
use regex_lite::Regex;
use serde_json::{Value, json};

use super::{command, run};
use crate::common::{Agent, DEADLINE, at_terminal, wait_until};

/// Overwrites the line, conceals, sets the clipboard, clears the screen, and reverses the text.
const HOSTILE: &str = "a\r\x1b[2K\x1b[8m\x1b]52;c;eA==\x07\u{9b}2J\u{202e}z";

/// Commands that would change this host, not only the agent of the test.
const ON_HOST: [&str; 4] = ["cluster init", "cluster join", "migrate cron", "reload"];

/// The arguments with which a command shows more than with the name of the job. `TEXT` is
/// [`HOSTILE`].
const MORE: [&str; 17] = [
    "add b @manually --note TEXT -- TEXT",
    "api /v1/jobs",
    "api /v1/jobs/a/versions",
    "api /v1/audit/changes",
    "audit verify file",
    "check-config file",
    "import crontab crontab",
    "job apply -f file",
    "job apply -f changed.conf --dry-run",
    "job history a VERSION",
    "job history a VERSION -o json",
    "job show a -o json",
    "journal dump DIR --secrets",
    "output a -f",
    "restore file",
    "restore backup.json --dry-run",
    "run a -f",
];

/// An agent whose job `a` has failed, and has hostile text in each key that takes it.
fn stage() -> Agent {
    let agent = Agent::start();
    let client = agent.unix();
    let script = format!("printf '\\033[32mgreen %s' '{HOSTILE}'; exit 1");
    let job = json!({"name": "a", "schedule": "0 0 1 1 *", "command": script, "shell": true});
    client.post("/v1/jobs", job).expect(201);
    let mut taken = Vec::new();
    for field in ALL_FIELDS.iter().filter(|field| !["command", "tags"].contains(&field.key)) {
        let rule = json!({ "command": format!("/bin/sh -c 'echo \"{HOSTILE}\"; exit 1'") });
        // The name of a variable has no white space.
        let variable = json!(HOSTILE.replace('\r', ""));
        for value in [variable, json!(HOSTILE), json!({ HOSTILE: HOSTILE }), json!([rule])] {
            if client.patch("/v1/jobs/a", json!({ field.key: value })).status == 201 {
                taken.push(field.key);
            }
        }
    }
    for key in ["displayname", "owner", "metadata", "executor_config", "env", "notify", "note"] {
        assert!(taken.contains(&key), "{key} is not in {taken:?}");
    }
    // With these keys, `a` could not run.
    let blocked = json!({
        "name": "blocked", "schedule": "@daily", "command": HOSTILE, "tags": {HOSTILE: HOSTILE},
        "cwd": format!("/{HOSTILE}"), "shell": false, "disabled": true, "disabled_reason": HOSTILE,
    });
    client.post("/v1/jobs", blocked).expect(201);
    client.post("/v1/jobs/a/run", "").expect(200);
    wait_until(DEADLINE, "it has failed", || {
        (client.get("/v1/jobs/a").json()["error_count"] == 1).then_some(())
    });
    for line in [&["silence", "a", "--for", "1h", "--note", HOSTILE][..], &["pause", HOSTILE]] {
        let found = run(&agent, line);
        assert!(found.status.success(), "{found:?}");
    }
    let exported = String::from_utf8(run(&agent, &["job", "export"]).stdout).expect("UTF-8");
    for (name, text) in [
        ("file", format!("{HOSTILE} = {HOSTILE}\n").into_bytes()),
        ("crontab", format!("# {HOSTILE}\n@daily echo {HOSTILE}\n").into_bytes()),
        ("changed.conf", exported.replace("2J", "3J").into_bytes()),
        ("backup.json", run(&agent, &["backup"]).stdout),
    ] {
        fs::write(agent.home().join(name), text).expect("room");
    }
    agent
}

/// The lines to try for `command`: without an argument, with each kind of one, and in each format.
fn lines(command: &Command) -> Vec<String> {
    let name = command.name;
    let rests: &[&str] = match command.effect {
        Effect::Serves => &[],
        Effect::Changes if ON_HOST.contains(&name) => &["--TEXT"],
        Effect::Changes => &["a --dry-run", "blocked --dry-run", "TEXT --dry-run", "--TEXT"],
        // Without an argument, it would read the files of this host.
        Effect::Reads if !command.is_remote => &["DIR", "TEXT", "--TEXT"],
        Effect::Reads => &["", "-o wide", "-o json", "a", "a -o json", "blocked", "TEXT", "--TEXT"],
    };
    rests.iter().map(|rest| format!("{name} {rest}")).collect()
}

/// What a person gets of the command `line`.
fn seen(agent: &Agent, line: &str) -> String {
    let version = agent.unix().get("/v1/jobs/a").json()["version"].to_string();
    let dir = agent.data_dir().display().to_string();
    let word = |word: &str| {
        word.replace("VERSION", &version).replace("DIR", &dir).replace("TEXT", HOSTILE)
    };
    let words: Vec<String> = line.split_whitespace().map(word).collect();
    let mut command = command(agent, &Vec::from_iter(words.iter().map(String::as_str)));
    command.current_dir(agent.home()).env("TERM", "xterm").env("EDITOR", "true");
    at_terminal(&mut command, 200).1
}

#[test]
fn no_command_lets_a_text_control_the_terminal() {
    let agent = stage();
    let colour = Regex::new(r"\x1b\[(0|3[1-4])m").expect("a pattern");
    let is_raw = |c: char| c.is_control() && c != '\n' && c != '\t' || c == '\u{202e}';
    let mut all: Vec<String> = commands().flat_map(lines).collect();
    all.extend(["job notify-test a", "unpause"].into_iter().chain(MORE).map(str::to_owned));
    let mut raw = Vec::new();
    let mut showing = Vec::new();
    for line in &all {
        let text = seen(&agent, line);
        if colour.replace_all(&text, "").contains(is_raw) {
            raw.push(line.trim());
        }
        if text.contains("]52;c;") {
            showing.push(line.trim());
        }
    }
    assert_eq!(raw, [""; 0]);
    let usual = ["status", "job show a", "job export", "output a", "audit", "job notify-test a"];
    for line in usual.into_iter().chain(["job history a VERSION", "api /v1/jobs", "run a -f"]) {
        assert!(showing.contains(&line), "{line} does not show the text");
    }
}

#[test]
fn a_terminal_shows_the_whole_text_and_a_pipe_gets_it_exactly() {
    let agent = stage();
    let escaped = r"a\r\x1b[2K\x1b[8m\x1b]52;c;eA==\x07\u009b2J\u202ez";
    assert!(seen(&agent, "job show blocked").contains(&format!("\ncommand = {escaped}\n")));
    let output = "\x1b[32mgreen a\n\\x1b]52;c;eA==\\x07\\u009b2J\\u202ez\x1b[0m\n";
    assert_eq!(seen(&agent, "output a"), output);
    let json: Value = serde_json::from_str(&seen(&agent, "api /v1/jobs/blocked")).expect("JSON");
    assert_eq!(json["command"], HOSTILE);

    let piped = |line: &[&str]| String::from_utf8(run(&agent, line).stdout).expect("UTF-8");
    assert!(piped(&["job", "export", "blocked"]).contains(&format!("\ncommand = {HOSTILE}\n")));
    assert_eq!(piped(&["output", "a"]), format!("\x1b[32mgreen {HOSTILE}"));
}

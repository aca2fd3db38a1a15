//! Runs the examples of bellwether(1) as they stand, and compares what a person sees with a record.
//! `TRANSCRIPTS_REWRITE=1` writes the records anew.

use crate::common::{Agent, Client, DEADLINE, at_terminal, isolated, wait_until};
use regex_lite::Regex;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

const PAGE: &str = include_str!("../../../man/bellwether.1");
/// The id of a run in the examples.
const ID: &str = "8123-db1-1";

/// What differs from run to run, and what the record has instead.
const VARIES: [(&str, &str); 19] = [
    // Someone may run the tests with sudo.
    (r"(root\)?) for (uid \d+ \(\S+\)|\S+)|login    uid .*\n", "$1"),
    // The width of its time and duration decides at which word this sentence is wrapped.
    (r"(It ran at .*)\n    (.*)", "$1 $2 (WRAPPED)"),
    (r"\x1b\[(\d+)m", "<$1>"),
    (r"127\.0\.0\.1:\d+", "ADDRESS"),
    (r"(\b[A-Z][a-z]{2} |\d{4}-\d\d-\d\d )?\d\d:\d\d \((in |\d)", "CLOCK ($2"),
    (r"\d{4}-\d\d-\d\d[T ][\d:.]+Z?", "TIME"),
    (r"(User: |runs as the user )\S+", "${1}USER"),
    ("<1s", "0s"),
    (r"uid \d+( \(\S+\))?", "USER"),
    (r"(?m)(^|>|version )\d+((<0>)? +TIME|;|$|\r)", "${1}V$2"),
    (r"(TIME\+00:00  )\S+", "${1}USER"),
    // The length of the user's name decides whether and where an entry is wrapped.
    (r"(TIME\+00:00  USER.*)\n    ([^-+ ])", "$1 $2"),
    (r"\b[0-9a-f]{64}\b", "HASH"),
    (r"\b(\d+h)?(\d+m)?\d+(\.\d+)?(ms|s|m|h|d)\b", "N"),
    (r"\b\d+-db1-(\d+)\b", "ID-$1"),
    (r#""(version|index|anchor)": ?\d+"#, "\"$1\": N"),
    (r"/[^ ]*/bellwether-test-\w+", "HOME"),
    (r"\+\d+s", "+N"),
    (r"(\S)   +", "$1  "),
];

/// Where the output of a program goes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    Person,
    Pipe,
}

/// The lines of the examples of the commands that send requests to an agent.
fn examples() -> Vec<String> {
    let is_remote = |item: &&str| {
        let mut remote = bellwether::cli::commands().filter(|command| command.is_remote);
        remote.any(|command| item.starts_with(command.name))
    };
    let items = PAGE.split(".It Cm ").filter(is_remote);
    let blocks = items
        .flat_map(|item| item.split(".Bd -literal").skip(1))
        .filter_map(|rest| rest.split(".Ed").next());
    let lines = blocks.flat_map(str::lines).filter(|line| line.starts_with("bellwether "));
    lines.map(|line| line.replace("\\-", "-").replace("\\(aq", "'")).collect()
}

struct Stage {
    agent: Agent,
    is_said: Vec<Regex>,
}

impl Stage {
    fn new() -> Self {
        let agent = Agent::builder().flag("--node-name", "db1").flag("--timezone", "UTC").start();
        let home = agent.home();
        fs::create_dir(home.join("bin")).expect("room");
        symlink(env!("CARGO_BIN_EXE_bellwether"), home.join("bin/bellwether")).expect("room");
        symlink("/bin/true", home.join("bin/deploy")).expect("room");
        fs::create_dir(home.join("jobs")).expect("room");
        let file = "[vacuum]\nschedule = @manually\ncommand = true\n";
        fs::write(home.join("jobs/db.conf"), file).expect("room");
        let gate = home.join("gate");
        let backup = format!("echo dumping shop; test ! -e {} || sleep 60", gate.display());
        for (name, schedule, command) in [
            ("backup", "@manually", backup.as_str()),
            ("invoices", "@manually", "echo the printer is on fire; exit 3"),
            ("migrate", "@manually", "echo migrated"),
            ("old-report", "@manually", "true"),
            ("report", "@every 1h", "true"),
        ] {
            let job = json!({
                "name": name, "schedule": schedule, "command": command, "shell": true,
                "metadata": {"team": "shop"},
            });
            agent.unix().post("/v1/jobs", job).expect(201);
        }
        let is_said = VARIES.iter().map(|(varies, _)| Regex::new(varies).expect("a pattern"));
        let stage = Self { is_said: is_said.collect(), agent };
        for name in ["backup", "invoices"] {
            stage.start(name);
            stage.wait_until_idle();
        }
        stage
    }

    fn start(&self, job: &str) {
        self.agent.unix().post(&format!("/v1/jobs/{job}/run"), "").expect(200);
    }

    fn wait_until_idle(&self) {
        wait_until(DEADLINE, "every run has ended", || {
            (self.agent.unix().get("/v1/busy").json() == json!([])).then_some(())
        });
    }

    /// Makes what an example needs, and returns the line with the id of a real run.
    fn prepare(&self, line: &str) -> String {
        let client = self.agent.unix();
        if line.starts_with("bellwether add backup") {
            client.delete("/v1/jobs/backup", "").expect(200);
        }
        if line.starts_with("bellwether kill") {
            fs::write(self.agent.home().join("gate"), "").expect("room");
            self.start("backup");
            wait_until(DEADLINE, "it runs", || {
                (client.get("/v1/busy").json()[0]["state"] == "running").then_some(())
            });
        }
        let runs = client.get("/v1/executions?job=backup&_end=1");
        let id = if runs.status == 200 { runs.json()[0]["id"].clone() } else { Value::Null };
        // A job may become due during the test, and must not call another host then.
        let Client::Tcp(own) = self.agent.tcp() else { panic!("it is TCP") };
        let line = line.replace("https://example.com", &format!("http://{own}"));
        line.replace(ID, id.as_str().unwrap_or(ID))
    }

    /// Runs a line in a shell. Returns what it prints and the exit code, without what varies.
    fn run(&self, line: &str, reader: Reader) -> String {
        let home = self.agent.home();
        let mut shell = isolated("/bin/sh");
        shell.args(["-c", &self.prepare(line)]).current_dir(home).stdin(Stdio::null());
        shell.env("PATH", format!("{}/bin:/usr/bin:/bin", home.display())).env("TERM", "xterm");
        shell.env("BELLWETHER_ADDR", self.agent.data_dir().join("api.sock")).env("EDITOR", "true");
        let (code, text) = match reader {
            Reader::Person => at_terminal(&mut shell, 80),
            Reader::Pipe => {
                let found = shell.output().expect("a shell");
                let text = [found.stdout, found.stderr].concat();
                (found.status.code(), String::from_utf8_lossy(&text).into_owned())
            }
        };
        let _ = fs::remove_file(home.join("gate"));
        self.wait_until_idle();
        let mut text = text;
        for (pattern, (_, with)) in self.is_said.iter().zip(VARIES) {
            text = pattern.replace_all(&text, with).into_owned();
        }
        let end = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
        format!("$ {line}\n{text}{end}[{}]\n\n", code.unwrap_or(-1))
    }
}

#[track_caller]
fn check(name: &str, reader: Reader) {
    let stage = Stage::new();
    let lines = examples();
    assert!(lines.len() > 35, "{lines:?}");
    let found: String = lines.iter().map(|line| stage.run(line, reader)).collect();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/testdata/commands").join(name);
    if std::env::var_os("TRANSCRIPTS_REWRITE").is_some() {
        fs::write(&path, &found).expect("room");
    }
    let wanted = fs::read_to_string(&path).expect("a record");
    for (found, wanted) in found.split("\n\n").zip(wanted.split("\n\n")) {
        assert_eq!(found, wanted, "{name}; TRANSCRIPTS_REWRITE=1 writes it anew");
    }
    assert_eq!(found.len(), wanted.len(), "{name}");
}

#[test]
fn the_examples_of_the_manual_do_what_it_says_at_a_terminal() {
    check("terminal.txt", Reader::Person);
}

#[test]
fn the_first_steps_of_the_readme_succeed() {
    let readme = include_str!("../../../README.md");
    let (_, steps) = readme.split_once("## First steps\n\n```sh\n").expect("the section");
    let lines: Vec<_> = steps.lines().take_while(|line| *line != "```").collect();
    assert!(lines.len() >= 10, "{lines:?}");
    for reader in [Reader::Person, Reader::Pipe] {
        let stage = Stage::new();
        stage.start("report");
        stage.wait_until_idle();
        for line in &lines {
            let text = stage.run(line, reader);
            assert!(text.ends_with("[0]\n\n") && !text.contains("bellwether: warning"), "{text}");
        }
    }
}

#[test]
fn colours_can_be_turned_off() {
    let stage = Stage::new();
    for (name, value, has_colours) in
        [("A", "", true), ("NO_COLOR", "", true), ("NO_COLOR", "1", false), ("TERM", "dumb", false)]
    {
        let mut jobs = isolated(env!("CARGO_BIN_EXE_bellwether"));
        jobs.arg("jobs").env("TERM", "xterm").env(name, value);
        jobs.env("BELLWETHER_ADDR", stage.agent.data_dir().join("api.sock"));
        let (_, text) = at_terminal(&mut jobs, 80);
        assert!(text.contains("✕ failing"), "{name}={value}: {text}");
        assert_eq!(text.contains('\x1b'), has_colours, "{name}={value}: {text}");
    }
}

#[test]
fn people_read_schedules_in_words_and_programs_as_they_are() {
    let agent = Agent::start();
    for (name, schedule) in [("daily", "0 3 * * *"), ("long", "1,2,3 4,5 6,7,8 1,5,9 mon,fri")] {
        let job = json!({ "name": name, "schedule": schedule, "command": "true" });
        agent.unix().post("/v1/jobs", job).expect(201);
    }
    let jobs = || {
        let mut jobs = isolated(env!("CARGO_BIN_EXE_bellwether"));
        jobs.arg("jobs").env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        jobs
    };
    let (_, for_people) = at_terminal(&mut jobs(), 200);
    let for_programs = jobs().output().expect("it runs").stdout;
    let for_programs = String::from_utf8(for_programs).expect("UTF-8");
    for (text, daily) in [(&for_people, "  at 03:00 every day  "), (&for_programs, "  0 3 * * *  ")]
    {
        assert!(text.contains(daily), "{text}");
        assert!(text.contains("  1,2,3 4,5 6,7,8 1,5,9 mon,fri  "), "{text}");
    }
}

#[test]
fn the_examples_of_the_manual_do_what_it_says_in_a_pipe() {
    check("pipe.txt", Reader::Pipe);
}

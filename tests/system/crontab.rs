//! A whole crontab, moved to jobs, does the same as before: all commands are written for a shell.

// A helper of a test fails as a test does.
#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use crate::common::{Agent, DEADLINE, isolated, wait_until};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

const CRONTAB: &str = include_str!("../testdata/crontab");
const LOG: &str = "GET /a 200 \nGET /b 500 \nGET /a 200 \nGET /c 503 \n";

/// The schedules and commands of the crontab. In a crontab, `\%` is a percent sign.
fn entries() -> Vec<(String, String)> {
    let is_entry = |line: &&str| line.starts_with(|c: char| c.is_ascii_digit() || "*@".contains(c));
    let entries = CRONTAB.lines().filter(is_entry).map(|line| {
        let fields = if line.starts_with('@') { 1 } else { 5 };
        let mut rest = line;
        for _ in 0..fields {
            rest = rest.split_once(char::is_whitespace).unwrap().1.trim_start();
        }
        let schedule = line[..line.len() - rest.len()].split_whitespace().collect::<Vec<_>>();
        (schedule.join(" "), rest.replace("\\%", "%"))
    });
    entries.collect()
}

/// A directory with the files that the commands use.
fn sandbox(home: &Path, number: usize) -> String {
    let dir = home.join(format!("work{number}"));
    fs::create_dir_all(dir.join("cache")).unwrap();
    fs::write(dir.join("access.log"), LOG).unwrap();
    for name in ["b.html", "a.html", "x.tmp"] {
        fs::write(dir.join("cache").join(name), name).unwrap();
    }
    dir.to_str().unwrap().to_owned()
}

#[test]
fn the_commands_of_a_crontab_do_the_same_as_jobs() {
    let agent = Agent::start();
    let entries = entries();
    assert_eq!(entries.len(), 30);
    let job = |(number, (schedule, command)): (usize, &(String, String))| {
        json!({"name": format!("line{number:02}"), "schedule": schedule, "command": command,
               "shell": true, "cwd": sandbox(agent.home(), number)})
    };
    let jobs: Vec<Value> = entries.iter().enumerate().map(job).collect();
    let restored = agent.unix().post("/v1/restore", json!(jobs)).expect(200).json();
    for (job, (_, command)) in restored.as_array().unwrap().iter().zip(&entries) {
        assert_eq!(job["result"], "created", "{job}");
        assert_eq!(job.get("warnings"), None, "{command}");
    }
    for (number, (_, command)) in entries.iter().enumerate() {
        check_run(&agent, number, command);
    }
}

/// Runs the job of line `number`. It must end as its command ends in a shell.
fn check_run(agent: &Agent, number: usize, command: &str) {
    let path = format!("/v1/jobs/line{number:02}");
    agent.unix().post(&format!("{path}/run"), "").expect(200);
    let run = wait_until(DEADLINE, "the run has ended", || {
        let run = agent.unix().get(&format!("{path}/executions")).expect(200).json()[0].take();
        (run["finished_at"] != "0001-01-01T00:00:00Z" && !run.is_null()).then_some(run)
    });
    let twin = sandbox(agent.home(), 100 + number);
    let script = format!("exec 2>&1; {command}");
    let mut shell = isolated("/bin/sh");
    let shell = shell.args(["-c", &script]).env("HOME", &twin).current_dir(&twin).output().unwrap();
    let wanted = String::from_utf8(shell.stdout).unwrap();
    assert_eq!(run["output"], json!(wanted), "{command}: {run}");
    assert_eq!(run["exit_code"], json!(shell.status.code()), "{command}");
}

#[test]
fn without_a_shell_a_command_does_the_same_or_is_refused() {
    let agent = Agent::start();
    let mut the_same = 0;
    for (number, (schedule, command)) in entries().iter().enumerate() {
        let job = json!({"name": format!("line{number:02}"), "schedule": schedule,
                         "command": command, "cwd": sandbox(agent.home(), number)});
        let reply = agent.unix().post("/v1/jobs", job);
        if reply.status == 400 {
            assert_eq!(reply.json()["field"], "command", "{command}");
        } else {
            check_run(&agent, number, command);
            the_same += 1;
        }
    }
    assert!(the_same > 0);
}

/// Runs a script in which `$0` is the program, and returns what it prints on both outputs.
fn script(agent: &Agent, text: &str) -> String {
    let mut shell = isolated("/bin/sh");
    shell.args(["-ec", &format!("exec 2>&1; {text}"), env!("CARGO_BIN_EXE_bellwether")]);
    let output = shell.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock")).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}: {printed}");
    printed
}

#[test]
fn a_second_import_replaces_no_job_and_an_unusable_owner_gets_a_warning() {
    let agent = Agent::start();
    for line in ["0 1 * * * backup.sh --first", "0 1 * * * backup.sh --second"] {
        let import = format!("echo '{line}' | \"$0\" import crontab -u games -");
        let printed = script(&agent, &format!("{import} | \"$0\" job apply -f - --disabled"));
        assert!(printed.contains("the launcher of this node has no policy file"), "{printed}");
    }
    let jobs = agent.unix().get("/v1/jobs").expect(200).json();
    assert_eq!(jobs.as_array().map(Vec::len), Some(2), "{jobs}");
}

#[test]
fn an_input_without_an_end_fails_the_import() {
    let mut import = isolated(env!("CARGO_BIN_EXE_bellwether"));
    import.args(["import", "crontab", "--user", "root", "-"]);
    let ended = import.stdin(fs::File::open("/dev/zero").unwrap()).output().unwrap();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(said.contains("crontab: it is larger than 16777216 bytes"), "{said}");
    assert_eq!((ended.status.code(), &*ended.stdout), (Some(1), &b""[..]));
}

//! Upgrades of the launcher: it becomes the new program while its runs go on.

use super::{executions, testify, text, wait_for_state, wait_until_alone};
use crate::common::{
    Agent, DEADLINE, Pid, alive, copy_program, isolated, pass, send, wait_until, write_program,
};
use bellwether_needs::{Need, has};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

const RUNS: usize = 100;
/// More than the journal keeps of each run.
const OUTPUT_BYTES: usize = 20_000;

/// An agent whose program, the file `bellwether` in the returned directory, can be replaced.
fn start() -> (TempDir, Agent) {
    let home = tempfile::tempdir().expect("a directory");
    let program = home.path().join("bellwether");
    install(&program);
    let agent = Agent::builder().program(program).start();
    (home, agent)
}

/// Puts a new file in the place of the program, as a package manager does.
pub(crate) fn install(program: &Path) {
    let new = program.with_extension("new");
    if program.ends_with("bellwether-launcher") {
        copy_program(env!("CARGO_BIN_EXE_bellwether-launcher"), &new);
    } else {
        copy_program(env!("CARGO_BIN_EXE_bellwether"), &new);
    }
    fs::rename(new, program).expect("it is replaced");
}

/// Waits until the process runs the file that is at `program` now. A launcher lets no other
/// process inspect it, so this takes [`Need::Privileges`].
#[track_caller]
pub(crate) fn wait_for_program(pid: Pid, program: &Path) {
    let wanted = fs::metadata(program).expect("it is there").ino();
    wait_until(DEADLINE, "the launcher runs the new program", || {
        assert!(alive(pid), "the launcher has ended");
        let runs = fs::metadata(format!("/proc/{pid}/exe")).ok()?;
        (runs.ino() == wanted).then_some(())
    });
}

/// Makes a pipe with a name, from which processes read a line when they are to continue.
pub(crate) fn make_pipe(path: &Path) {
    let made = isolated("mkfifo").arg(path).status();
    assert!(made.expect("mkfifo is there").success());
}

/// Writes a line for each of `count` processes. They may come later, as long as the result is kept.
pub(crate) fn release(path: &Path, count: usize) -> File {
    // Linux does not wait for a reader if the file is opened for both.
    let mut pipe = File::options().read(true).write(true).open(path).expect("it is a pipe");
    pipe.write_all(&vec![b'\n'; count]).expect("there is room");
    pipe
}

/// Starts runs that wait until [`go`].
fn start_runs(agent: &Agent, count: usize) {
    let home = agent.home().display().to_string();
    make_pipe(&agent.home().join("go"));
    let command = format!(
        "cd {home}; echo before; echo $$ >> started; read x < go; \
         head -c {OUTPUT_BYTES} /dev/zero | tr '\\0' x; echo $BELLWETHER_EXECUTION_ID; {}",
        testify(&agent.home().join("ended"))
    );
    let job = json!({"name": "long", "schedule": "@manually", "shell": true, "command": command,
        "keep": 1_000});
    agent.post("/v1/jobs", job).expect(201);
    (0..count).for_each(|_| drop(agent.post("/v1/jobs/long/run", "").expect(200)));
    wait_until(DEADLINE, "all runs have begun", || {
        let pids = fs::read_to_string(agent.home().join("started")).ok()?;
        (pids.lines().count() == count).then_some(())
    });
}

/// Lets all runs end, and checks that each has succeeded once, with its whole output.
#[track_caller]
fn go(agent: &Agent, count: usize) {
    let _held = release(&agent.home().join("go"), count);
    wait_until_alone(agent);
    let all = executions(agent, "long");
    let ids: BTreeSet<&str> = all.iter().map(|run| text(run, "id")).collect();
    assert_eq!((all.len(), ids.len()), (count, count));
    for run in &all {
        assert_eq!(text(run, "state"), "succeeded", "{run}");
        let id = text(run, "id");
        let output = agent.get(&format!("/v1/jobs/long/executions/{id}/output")).expect(200).text();
        assert_eq!(output, format!("before\n{}{id}\n", "x".repeat(OUTPUT_BYTES)), "{id}");
    }
    let ended = fs::read_to_string(agent.home().join("ended")).expect("they have ended");
    let ended: Vec<&str> = ended.lines().filter_map(|line| Some(line.split_once(' ')?.1)).collect();
    assert_eq!(ended.len(), count, "each process ends once");
    assert_eq!(ended.into_iter().collect::<BTreeSet<_>>(), ids);
}

/// First the agent is restarted with the new program, and then the launcher gets a signal.
#[test]
fn a_hundred_runs_go_on_while_their_launcher_is_upgraded() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let (home, mut agent) = start();
    let program = home.path().join("bellwether");
    let launcher = agent.launcher_pid();
    start_runs(&agent, RUNS);
    let late = json!({"name": "late", "schedule": "@manually", "command": "sleep 600",
        "timeout": "6s"});
    agent.post("/v1/jobs", late).expect(201);
    agent.post("/v1/jobs/late/run", "").expect(200);
    let killed = json!({"name": "killed", "schedule": "@manually", "command": "sleep 600"});
    agent.post("/v1/jobs", killed).expect(201);
    agent.post("/v1/jobs/killed/run", "").expect(200);
    wait_for_state(&agent, "killed", "running");
    install(&program);
    agent.restart();
    wait_for_program(launcher, &program);
    install(&program);
    // Some of these signals arrive while neither program can handle them.
    wait_until(DEADLINE, "the launcher is upgraded several times", || {
        for _ in 0..20 {
            send(launcher, libc::SIGHUP).expect("it runs");
            pass(Duration::from_millis(1));
        }
        let log = fs::read_to_string(agent.data_dir().join("launcher.log")).ok()?;
        (log.matches("the launcher is upgraded").count() > 5).then_some(())
    });
    wait_for_program(launcher, &program);
    let mut second = isolated(&program);
    let second = second.arg("launcher").arg("--data-dir").arg(agent.data_dir()).output();
    let said = String::from_utf8_lossy(&second.expect("it runs").stderr).into_owned();
    assert!(said.contains("another launcher serves this directory"), "{said}");
    let run = wait_for_state(&agent, "killed", "running");
    let path = format!("/v1/jobs/killed/executions/{}/kill", text(&run, "id"));
    agent.post(&path, "").expect(200);
    wait_for_state(&agent, "killed", "killed");
    wait_for_state(&agent, "late", "timed_out");
    go(&agent, RUNS);
}

#[test]
fn a_launcher_stays_if_the_new_program_cannot_take_over() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let (home, agent) = start();
    let program = home.path().join("bellwether");
    let launcher = agent.launcher_pid();
    start_runs(&agent, 2);
    let log = agent.data_dir().join("launcher.log");
    for (number, (text, why)) in [
        // It does not know the option.
        ("#!/bin/sh\nexit 2\n", "cannot take over"),
        ("", "cannot take over"),
        // It is gone when it is to take over.
        ("#!/bin/sh\nrm \"$0\"\n", "No such file"),
    ]
    .into_iter()
    .enumerate()
    {
        let new = home.path().join("new");
        write_program(&new, text);
        // An empty program has not been copied yet, and is not executable.
        let mode = if text.is_empty() { 0o644 } else { 0o755 };
        fs::set_permissions(&new, Permissions::from_mode(mode)).expect("it is ours");
        fs::rename(&new, &program).expect("it is replaced");
        send(launcher, libc::SIGHUP).expect("it runs");
        let line = wait_until(DEADLINE, "the launcher says that it stays", || {
            let log = fs::read_to_string(&log).ok()?;
            let mut lines = log.lines().filter(|line| line.contains("is not upgraded"));
            lines.nth(number).map(str::to_owned)
        });
        assert!(line.contains(why), "{line}");
    }
    // The program that is back can take over.
    install(&program);
    send(launcher, libc::SIGHUP).expect("it runs");
    wait_for_program(launcher, &program);
    go(&agent, 2);
}

#[test]
fn an_agent_names_the_remedy_for_an_older_launcher_and_goes_on_when_that_has_ended() {
    let data = tempfile::tempdir().expect("a directory");
    fs::set_permissions(data.path(), Permissions::from_mode(0o700)).expect("it is ours");
    let launcher = UnixListener::bind(data.path().join("launcher.sock")).expect("a socket");
    launcher.set_nonblocking(true).expect("a socket");
    let mut agent = Agent::builder().data_dir(data.path()).launch();
    for _attempt in 0..3 {
        let (mut stream, _) = wait_until(DEADLINE, "the agent connects", || launcher.accept().ok());
        let mut hello = [0; 9];
        stream.read_exact(&mut hello).expect("a hello");
        assert_eq!(hello, [4, 0, 0, 0, 1, 9, 0, 0, 0]);
        let mismatch = [8, 0, 0, 0, 70, 9, 0, 0, 0, 7, 0, 0, 0];
        stream.write_all(&mismatch).expect("it is open");
    }
    drop(launcher);
    agent.wait_until_ready();
    assert!(agent.stop().success());
    let message = "the launcher speaks protocol 7, but the agent 9; run bellwether reload \
                   --launcher, and if that fails, stop the launcher when its jobs are done";
    let log = agent.whole_log();
    assert_eq!(log.matches(message).count(), 1, "{log}");
}

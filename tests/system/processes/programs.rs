//! Which of the two programs is the launcher, and how a launcher gets from one to the other.

use super::demands::run_with;
use super::requests::serve;
use super::upgrades::{install, make_pipe, release, wait_for_program};
use super::users::{output_as, start, start_with};
use super::{text, wait_for_state};
use crate::common::{Agent, NOBODY, copy_program, isolated, send, write_program};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::path::Path;
use tempfile::TempDir;

const LAUNCHER: &str = "bellwether-launcher";
const FALLBACK: &str = "cannot use bellwether-launcher(8)";

/// Runs an HTTP job that needs the main program.
fn request(agent: &Agent, expected: &str) -> Value {
    let url = format!("http://{}/200/long", serve());
    let config = json!({"method": "PUT", "url": url, "expectBody": expected});
    run_with(agent, &json!({"executor": "http", "executor_config": config}))
}

#[test]
fn root_runs_the_separate_launcher_unless_it_is_installed_wrongly() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let remove = |path: &Path| fs::remove_file(path).expect("it is there");
    let give_away = |path: &Path| chown(path, Some(NOBODY), None).expect("root gives it away");
    let open = |path: &Path| {
        fs::set_permissions(path, Permissions::from_mode(0o775)).expect("it is ours");
    };
    let close = |path: &Path| {
        fs::set_permissions(path, Permissions::from_mode(0o700)).expect("it is ours");
    };
    let link = |path: &Path| {
        remove(path);
        symlink("bellwether", path).expect("it is new");
    };
    let rename_main = |path: &Path| {
        let main = path.with_file_name("bellwether");
        fs::rename(&main, path.with_file_name("bw")).expect("it is there");
        symlink("bw", main).expect("it is new");
    };
    let give_main_away = |path: &Path| give_away(&path.with_file_name("bellwether"));
    for (change, program, warning) in [
        (&(|_: &Path| {}) as &dyn Fn(&Path), LAUNCHER, None),
        (&remove, "bellwether", Some("No such file")),
        (&give_away, "bellwether", Some("owned by root")),
        (&open, "bellwether", Some("writable only by root")),
        (&close, "bellwether", Some("all users need the permission x")),
        (&link, "bellwether", Some("it must be a file")),
        (&rename_main, "bw", Some("must have its usual name")),
        (&give_main_away, "bellwether", Some("bellwether: it must be a file")),
    ] {
        let prepare = |home: &Path| change(&home.join(LAUNCHER));
        let Some((home, agent)) = start_with(&[], &prepare) else { return };
        assert_eq!(output_as(&agent, "alice", "id -un"), "alice\n");
        wait_for_program(agent.launcher_pid(), &home.path().join(program));
        assert_eq!(text(&request(&agent, "UP"), "state"), "succeeded", "{warning:?}");
        let log = agent.log();
        let line = log.lines().find(|line| line.contains(FALLBACK));
        assert_eq!(line.is_some(), warning.is_some(), "{log}");
        assert!(line.unwrap_or_default().contains(warning.unwrap_or_default()), "{log}");
    }
}

#[test]
fn an_installation_of_one_file_changes_to_the_separate_launcher_while_a_job_runs() {
    let prepare = |home: &Path| {
        fs::remove_file(home.join(LAUNCHER)).expect("it is there");
        fs::remove_file(home.join("bellwether")).expect("it is there");
        copy_program(env!("CARGO_BIN_EXE_bellwether"), &home.join("bellwether"));
    };
    let Some((home, agent)) = start_with(&[], &prepare) else { return };
    let launcher = agent.launcher_pid();
    let go = home.path().join("go");
    make_pipe(&go);
    let command = format!("echo before; read x < {}; id -un", go.display());
    let job = json!({"name": "long", "schedule": "@manually", "timezone": "UTC", "shell": true,
        "command": command});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/long/run", "").expect(200);
    wait_for_state(&agent, "long", "running");
    install(&home.path().join("bellwether"));
    // The second upgrade is from the separate launcher to itself.
    for _ in 0..2 {
        install(&home.path().join(LAUNCHER));
        send(launcher, libc::SIGHUP).expect("it runs");
        wait_for_program(launcher, &home.path().join(LAUNCHER));
    }
    let _held = release(&go, 1);
    assert_eq!(text(&wait_for_state(&agent, "long", "succeeded"), "output"), "before\ncronjob\n");
    assert_eq!(agent.get("/v1/jobs/long/executions").json().as_array().map(Vec::len), Some(1));
}

#[test]
fn the_separate_launcher_leaves_a_request_to_the_main_program() {
    let Some((home, agent)) = start(&[]) else { return };
    assert_eq!(text(&request(&agent, "title.{0,100}UP"), "state"), "succeeded");
    assert_eq!(text(&request(&agent, "^x"), "reason"), "expectBody does not match the response");
    fs::remove_file(home.path().join("bellwether")).expect("it is there");
    let run = request(&agent, "UP");
    assert_eq!(text(&run, "state"), "failed");
    assert!(text(&run, "output").contains("bellwether-launcher: cannot execute /"), "{run}");
}

#[test]
fn the_separate_launcher_reloads_itself_and_reports_errors() {
    let Some((home, agent)) = start(&[]) else { return };
    let program = home.path().join(LAUNCHER);
    let check = |dir: &Path, code: i32, wanted: &str| {
        let output = isolated(&program).args(["reload", "--data-dir"]).arg(dir).output();
        let output = output.expect("it runs");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
        assert!(output.status.code() == Some(code) && said.contains(wanted), "{wanted}: {said}");
    };
    install(&program);
    check(agent.data_dir(), 0, "The launcher was reloaded.\n");
    wait_for_program(agent.launcher_pid(), &program);
    check(home.path(), 1, "cannot reach the launcher of");
    fs::write(home.path().join("policy"), "agent-user = nobody\nuser = bob\n").expect("written");
    check(agent.data_dir(), 1, "did you mean users?");
}

/// Another launcher without a policy becomes the program of its agent.
#[test]
fn the_separate_launcher_stays_without_a_policy() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let home = tempfile::tempdir().expect("a directory");
    let program = home.path().join(LAUNCHER);
    install(&program);
    let data = home.path().join("data");
    let through = format!(
        "mkdir {data}; {program} --data-dir {data} & \
         until [ -S {data}/launcher.sock ]; do sleep 0.01; done; exec \"$@\"",
        data = data.display(),
        program = program.display(),
    );
    let agent = Agent::builder().through(&through).data_dir(data);
    let agent = agent.args(["--own-launcher=false"]).start();
    assert_eq!(text(&run_with(&agent, &json!({"command": "true"})), "state"), "succeeded");
    wait_for_program(agent.launcher_pid(), &program);
    assert!(!agent.log().contains("upgraded"), "{}", agent.log());
}

/// An agent without a policy, whose programs are in the returned directory.
fn start_without_policy(prepare: &dyn Fn(&Path)) -> (TempDir, Agent) {
    let home = tempfile::tempdir().expect("a directory");
    let main = home.path().join("bellwether");
    install(&main);
    install(&home.path().join(LAUNCHER));
    prepare(&home.path().join(LAUNCHER));
    (home, Agent::builder().program(main).start())
}

#[test]
fn an_agent_starts_the_separate_launcher_if_that_is_as_safe_and_as_new_as_itself() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let remove = |path: &Path| fs::remove_file(path).expect("it is there");
    let give_away = |path: &Path| chown(path, Some(NOBODY), None).expect("root gives it away");
    let open = |path: &Path| {
        fs::set_permissions(path, Permissions::from_mode(0o777)).expect("it is ours");
    };
    let older = |path: &Path| {
        remove(path);
        write_program(path, "#!/bin/sh\necho bellwether-launcher 0.7.0\n");
    };
    for (change, program) in [
        (&(|_: &Path| {}) as &dyn Fn(&Path), LAUNCHER),
        (&remove, "bellwether"),
        (&give_away, "bellwether"),
        (&open, "bellwether"),
        (&older, "bellwether"),
    ] {
        let (home, agent) = start_without_policy(change);
        assert_eq!(text(&request(&agent, "UP"), "state"), "succeeded", "{program}");
        wait_for_program(agent.launcher_pid(), &home.path().join(program));
        let log = fs::read_to_string(agent.data_dir().join("launcher.log")).expect("a log");
        assert!(!log.contains("level=warn") && !log.contains("upgraded"), "{log}");
    }
}

/// The agent moves to another directory twice, as with a link to the current release.
#[test]
fn the_separate_launcher_of_an_agent_follows_it_to_any_program() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let home = tempfile::tempdir().expect("a directory");
    let current = home.path().join("current");
    let deploy = |release: &str, programs: &[&str]| {
        let dir = home.path().join(release);
        fs::create_dir(&dir).expect("it is new");
        for program in programs {
            install(&dir.join(program));
        }
        symlink(release, home.path().join("next")).expect("it is new");
        fs::rename(home.path().join("next"), &current).expect("it is replaced");
    };
    deploy("1", &["bellwether", LAUNCHER]);
    let mut agent = Agent::builder().program(current.join("bellwether")).start();
    let launcher = agent.launcher_pid();
    let go = home.path().join("go");
    make_pipe(&go);
    let command = format!("echo before; read x < {}; echo after", go.display());
    let job = json!({"name": "long", "schedule": "@manually", "shell": true, "command": command});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/long/run", "").expect(200);
    wait_for_state(&agent, "long", "running");
    for (release, programs) in [("2", &["bellwether"][..]), ("3", &["bellwether", LAUNCHER])] {
        deploy(release, programs);
        agent.restart();
        wait_for_program(launcher, &current.join(programs[programs.len() - 1]));
    }
    let _held = release(&go, 1);
    assert_eq!(text(&wait_for_state(&agent, "long", "succeeded"), "output"), "before\nafter\n");
}

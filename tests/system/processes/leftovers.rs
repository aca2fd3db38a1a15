//! What jobs leave behind: helpers that still print, services, processes of other users, and the
//! ends of runs that no agent has seen.

use super::descendants::{CASES, is_gone, start_leaving, upgrade_launcher};
use super::{executions, pid_in, run_to_end, text, wait_for_state, wait_until_alone};
use crate::common::{Agent, DEADLINE, NOBODY, Pid, alive, copy_program, send, wait_until};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;

/// The helper prints its first line when the job's own process is gone, as tee(1) does behind
/// `exec > >(tee log)`. Later it prints far more than a pipe holds.
#[test]
fn a_helper_that_outlives_its_job_can_print_and_lives_on() {
    let agent = Agent::start();
    let script = format!(
        "cd {}; (while kill -0 $$ 2>/dev/null; do sleep 0.01; done; echo late; \
         until [ -e go ]; do sleep 0.05; done; head -c 1000000 /dev/zero && echo written > done) & \
         echo early",
        agent.home().display()
    );
    let job = json!({"name": "helped", "schedule": "@manually", "shell": true, "command": script,
        "concurrency": "forbid"});
    agent.post("/v1/jobs", job).expect(201);
    let run = run_to_end(&agent, "helped");
    assert_eq!((text(&run, "state"), text(&run, "output")), ("succeeded", "early\nlate\n"));
    assert!(!agent.others().is_empty(), "the helper lives on");
    agent.post("/v1/jobs/helped/run", "").expect(200);
    fs::write(agent.home().join("go"), "").expect("written");
    wait_until(DEADLINE, "the helper could write all", || {
        let done = fs::read_to_string(agent.home().join("done")).ok()?;
        (done == "written\n").then_some(())
    });
    wait_until_alone(&agent);
}

/// The runs that have left processes, when the node has responded.
pub(crate) fn listed(agent: &Agent) -> Vec<Value> {
    wait_until(DEADLINE, "all nodes respond", || {
        let reply = agent.get("/v1/leftovers");
        let list = (reply.status == 200).then(|| reply.json())?;
        if list["unknown"] == json!([]) { list["runs"].as_array().cloned() } else { None }
    })
}

#[test]
fn leftovers_are_listed_and_killed_after_an_upgrade_a_restart_and_the_deletion_of_their_job() {
    let mut agent = Agent::start();
    // A process that keeps changing its id is not in each list.
    let cases: Vec<&str> = CASES.into_iter().filter(|case| *case != "hopper").collect();
    let mut dirs = Vec::new();
    for case in &cases {
        let dir = start_leaving(&agent, case, false);
        assert_eq!(listed(&agent).len(), dirs.len(), "an open run has no leftovers");
        fs::write(dir.join("go"), "").expect("written");
        wait_for_state(&agent, case, "succeeded");
        dirs.push(dir);
    }
    agent.delete("/v1/jobs/daemon", "").expect(200);
    upgrade_launcher(&mut agent);
    agent.kill9();
    agent.restart();
    let runs = listed(&agent);
    assert_eq!(runs.iter().map(|run| text(run, "job_name")).collect::<Vec<_>>(), cases);
    for ((case, dir), run) in cases.iter().zip(&dirs).zip(&runs).rev() {
        assert!(!is_gone(dir), "{case} was ended with another run");
        let path = format!("/v1/jobs/{case}/leftovers/{}/kill", text(run, "id"));
        let kill = || Some(agent.post(&path, "")).filter(|reply| reply.status == 200);
        wait_until(DEADLINE, "the launcher responds", kill);
        if *case == "daemon" {
            upgrade_launcher(&mut agent);
        }
        wait_until(DEADLINE, &format!("{case} is gone"), || is_gone(dir).then_some(()));
    }
    let signals = fs::read_to_string(agent.home().join("handler/signals")).expect("it was asked");
    assert_eq!(signals, "TERM\ndone\n");
    wait_until_alone(&agent);
    assert_eq!(listed(&agent), [Value::Null; 0]);
}

#[test]
fn the_deletion_of_a_job_with_kill_ends_what_its_runs_have_left() {
    let agent = Agent::start();
    let mut dirs = Vec::new();
    for case in ["daemon", "handler"] {
        let dir = start_leaving(&agent, case, false);
        fs::write(dir.join("go"), "").expect("written");
        wait_for_state(&agent, case, "succeeded");
        dirs.push(dir);
    }
    crate::commands::check(&agent, &["job", "delete", "daemon", "--kill", "--yes"], 0, &[], &[]);
    wait_until(DEADLINE, "the daemon is gone", || is_gone(&dirs[0]).then_some(()));
    assert!(!is_gone(&dirs[1]), "it belongs to another job");
}

/// Each job becomes root, as with sudo(8), while the agent is another user.
#[test]
fn a_run_that_the_agent_may_not_end_stays_open_and_says_why() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let home = tempfile::tempdir().expect("a directory");
    let open = |mode| fs::Permissions::from_mode(mode);
    fs::set_permissions(home.path(), open(0o755)).expect("it is ours");
    let place = |name: &str| home.path().join(name);
    copy_program(env!("CARGO_BIN_EXE_bellwether"), &place("bellwether"));
    copy_program("/usr/bin/setpriv", &place("become"));
    fs::set_permissions(place("become"), open(0o4755)).expect("it is ours");
    // The second agent does not see the processes of other users in /proc.
    for (data, proc) in [("open", "true"), ("hidden", "mount -t proc -o hidepid=2 proc /proc")] {
        fs::create_dir(place(data)).expect("a directory");
        chown(place(data), Some(NOBODY), Some(NOBODY)).expect("root gives it away");
        let script = format!(
            "exec unshare -m sh -c '{proc} && exec setpriv --reuid {NOBODY} --regid {NOBODY} \
             --clear-groups \"$@\"' sh \"$@\""
        );
        let agent = Agent::builder().program(place("bellwether")).through(&script);
        let mut agent = agent.data_dir(place(data)).start();
        for (name, before, after) in [("leader", "exec", ""), ("child", "", "& wait")] {
            let dir = home.path().display();
            let mark = format!("{data}-{name}");
            let command = format!(
                "{before} {dir}/become --reuid 0 --regid 0 --clear-groups sh -c 'cd {dir}; \
                 echo $$ > {mark}; until [ -e go-{mark} ]; do sleep 0.05; done' {after}"
            );
            let job = json!({"name": name, "schedule": "@manually", "shell": true,
                "command": command, "concurrency": "forbid", "timeout": "1s",
                "kill_grace": "100ms"});
            check_resisting(&mut agent, &job, &place(&mark), &place(&format!("go-{mark}")));
        }
        wait_until_alone(&agent);
    }
}

/// Runs a job that writes its process number to `pid` and resists its timeout until `go` exists.
#[track_caller]
fn check_resisting(agent: &mut Agent, job: &Value, pid: &Path, go: &Path) {
    let name = text(job, "name");
    let run = format!("/v1/jobs/{name}/run");
    agent.post("/v1/jobs", job).expect(201);
    let started = agent.post(&run, "").expect(200);
    let group = started.header("x-execution-group").expect("a group").to_owned();
    let line = agent.wait_for_log(&format!("have ended\" run={group}-"));
    assert!(line.contains("cannot end a run"), "{line}");
    assert!(line.contains("Operation not permitted"), "{line}");
    let refused = agent.post(&run, "").expect(409).json();
    assert_eq!(refused["code"], "overlap", "it is running");
    assert!(alive(pid_in(pid)));
    fs::write(go, "").expect("written");
    let run = wait_for_state(agent, name, "timed_out");
    assert!(text(&run, "reason").contains("belong to another user"), "{run}");
}

#[test]
fn a_launcher_that_is_stopped_ends_its_jobs_and_the_next_agent_records_that() {
    for with_agent in [false, true] {
        let mut agent = Agent::start();
        let script = format!(
            "cd {}; trap 'echo asked; exit 0' TERM; echo $$ > pid; while :; do sleep 0.05; done",
            agent.home().display()
        );
        let job = json!({"name": "long", "schedule": "@manually", "shell": true,
            "command": script});
        agent.post("/v1/jobs", job).expect(201);
        agent.post("/v1/jobs/long/run", "").expect(200);
        let pid: Pid = pid_in(&agent.home().join("pid"));
        wait_for_state(&agent, "long", "running");
        if !with_agent {
            agent.kill9();
        }
        let launcher = agent.launcher_pid();
        send(launcher, libc::SIGTERM).expect("it runs");
        wait_until(DEADLINE, "the launcher has ended", || (!alive(launcher)).then_some(()));
        assert!(!alive(pid));
        let file = agent.data_dir().join("launcher.ends");
        if !with_agent {
            assert!(file.exists(), "the end waits there for an agent");
            agent.relaunch();
        }
        agent.wait_until_ready_again();
        let run = wait_for_state(&agent, "long", "killed");
        assert!(text(&run, "output").ends_with("asked\n"), "{run}");
        assert!(text(&run, "reason").contains("the launcher was stopped"), "{run}");
        wait_until(DEADLINE, "the file is deleted", || (!file.exists()).then_some(()));
        assert_eq!(executions(&agent, "long").len(), 1);
    }
}

//! A run is all of its processes, also on a node without cgroups. `make vm-test` runs the same
//! witnesses with cgroups.

use super::demands::run_with;
use super::{executions, has_ended, pid_in, text, wait_for_state, wait_until_alone};
use crate::common::{Agent, DEADLINE, alive, isolated, send, wait_until};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};

const WITNESS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/testdata/witness.sh");
pub(super) const CASES: [&str; 9] =
    ["group", "session", "daemon", "unmarked", "bare", "stopped", "handler", "breeder", "hopper"];

/// Starts a run of the job `case`, and returns its directory when its processes have escaped.
fn start(agent: &Agent, case: &str, keys: &Value) -> PathBuf {
    let dir = agent.home().join(case);
    fs::create_dir(&dir).expect("a directory");
    let mut job = json!({"name": case, "schedule": "@manually", "concurrency": "forbid",
        "command": format!("sh {WITNESS} {case} {}", dir.display()), "kill_grace": "1s"});
    job.as_object_mut().expect("an object").extend(keys.as_object().cloned().expect("keys"));
    agent.post("/v1/jobs", job).expect(201);
    agent.post(&format!("/v1/jobs/{case}/run"), "").expect(200);
    wait_until(DEADLINE, "the witness is ready", || dir.join("ready").exists().then_some(()));
    dir
}

pub(super) fn is_gone(dir: &Path) -> bool {
    let free = isolated("flock").arg("-n").arg(dir.join("lock")).arg("true").status();
    free.expect("flock(1) is installed").success()
}

fn kill(agent: &Agent, case: &str) {
    let run = wait_for_state(agent, case, "running");
    agent.post(&format!("/v1/jobs/{case}/executions/{}/kill", text(&run, "id")), "").expect(200);
}

/// Checks that the first run of `case` ends in one of `states`, and only after its processes.
#[track_caller]
fn check_end(agent: &Agent, case: &str, dir: &Path, states: &[&str]) {
    let first = || executions(agent, case).pop().filter(has_ended);
    let run = wait_until(DEADLINE, &format!("the run of {case} has ended"), first);
    assert!(is_gone(dir), "a process of {case} has outlived its run: {run}");
    assert!(states.contains(&text(&run, "state")), "{run}");
    if ["handler", "stopped"].contains(&case) {
        assert_eq!(fs::read_to_string(dir.join("signals")).expect("it was asked"), "TERM\ndone\n");
    }
}

#[test]
fn a_kill_ends_all_processes_of_its_run_and_none_of_another() {
    let agent = Agent::start();
    let dirs = CASES.map(|case| start(&agent, case, &json!({})));
    for (case, dir) in CASES.into_iter().zip(&dirs).rev() {
        assert!(!is_gone(dir), "{case} was ended with another run");
        kill(&agent, case);
        check_end(&agent, case, dir, &["killed"]);
    }
    wait_until_alone(&agent);
}

#[test]
fn a_run_stays_open_after_its_timeout_until_all_its_processes_are_gone() {
    let agent = Agent::start();
    let keys = json!({"timeout": "3s"});
    for case in ["group", "daemon"] {
        let dir = start(&agent, case, &keys);
        check_end(&agent, case, &dir, &["timed_out"]);
    }
    wait_until_alone(&agent);
}

/// Starts a run whose first process exits with 3 once the processes of `case` have escaped and the
/// file `go` exists. Returns its directory.
pub(super) fn start_leaving(agent: &Agent, case: &str, kills: bool) -> PathBuf {
    let dir = agent.home().join(case).display().to_string();
    let command =
        format!("sh {WITNESS} {case} {dir} & until [ -e {dir}/go ]; do sleep 0.05; done; exit 3");
    let keys = json!({"command": command, "shell": true, "success_codes": [3],
        "kill_grace": "3s", "kill_leftovers": kills});
    start(agent, case, &keys)
}

pub(super) fn upgrade_launcher(agent: &mut Agent) {
    let log = agent.data_dir().join("launcher.log");
    let count = || Some(fs::read_to_string(&log).ok()?.matches("the launcher is upgraded").count());
    let before = count();
    send(agent.launcher_pid(), libc::SIGHUP).expect("it runs");
    wait_until(DEADLINE, "the upgrade", || (count() > before).then_some(()));
    agent.wait_until_ready_again();
}

#[test]
fn a_job_that_kills_its_leftovers_leaves_none_even_after_an_upgrade_and_keeps_its_result() {
    let mut agent = Agent::start();
    let dirs = CASES.map(|case| start_leaving(&agent, case, true));
    upgrade_launcher(&mut agent);
    for (case, dir) in CASES.into_iter().zip(&dirs).rev() {
        assert!(!is_gone(dir), "{case} was ended with another run");
        fs::write(dir.join("go"), "").expect("written");
        check_end(&agent, case, dir, &["succeeded"]);
    }
    wait_until_alone(&agent);
}

#[test]
fn a_replacing_run_starts_when_all_processes_of_the_last_one_are_gone() {
    let agent = Agent::start();
    let dir = start(&agent, "daemon", &json!({"concurrency": "replace"}));
    let command = format!("flock -n {}/lock true", dir.display());
    agent.patch("/v1/jobs/daemon", json!({"command": command})).expect(201);
    agent.post("/v1/jobs/daemon/run", "").expect(200);
    wait_for_state(&agent, "daemon", "killed");
    let second = wait_until(DEADLINE, "the second run has ended", || {
        executions(&agent, "daemon").into_iter().next().filter(has_ended)
    });
    assert_eq!(text(&second, "state"), "succeeded", "{second}");
}

#[test]
fn a_launcher_that_is_stopped_ends_all_processes_of_its_runs() {
    let agent = Agent::start();
    let dirs = CASES.map(|case| start(&agent, case, &json!({})));
    send(agent.launcher_pid(), libc::SIGTERM).expect("it runs");
    for (case, dir) in CASES.into_iter().zip(&dirs) {
        check_end(&agent, case, dir, &["killed"]);
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Accident {
    Upgrade,
    Crash,
}

/// In the grace period, the first process is gone already.
#[test]
fn all_processes_are_ended_across_an_upgrade_and_a_crash_of_the_launcher() {
    for (accident, is_in_grace, states) in [
        (Accident::Upgrade, false, &["killed"][..]),
        (Accident::Upgrade, true, &["killed"]),
        (Accident::Crash, false, &["killed"]),
        // The launcher has taken the exit status with it.
        (Accident::Crash, true, &["lost", "killed"]),
    ] {
        let mut agent = Agent::start();
        let cases = ["group", "session", "daemon"];
        let dirs = cases.map(|case| start(&agent, case, &json!({"kill_grace": "4s"})));
        cases.iter().for_each(|case| drop(wait_for_state(&agent, case, "running")));
        if is_in_grace {
            let before = agent.others().len();
            cases.iter().for_each(|case| kill(&agent, case));
            wait_until(DEADLINE, "SIGTERM", || (agent.others().len() + 3 <= before).then_some(()));
        }
        if accident == Accident::Crash {
            agent.kill9_launcher();
        } else {
            upgrade_launcher(&mut agent);
        }
        agent.wait_until_ready_again();
        if !is_in_grace {
            cases.iter().for_each(|case| kill(&agent, case));
        }
        cases.iter().zip(&dirs).for_each(|(case, dir)| check_end(&agent, case, dir, states));
    }
}

#[test]
fn a_service_that_a_run_has_left_survives_the_kill_of_the_next_run() {
    let agent = Agent::start();
    let pid = agent.home().join("pid");
    let command = format!(
        "[ -e {0} ] && exec sleep 600; setsid sleep 600 >/dev/null 2>&1 & echo $! > {0}",
        pid.display()
    );
    let job = json!({"name": "x", "schedule": "@manually", "shell": true, "command": command});
    agent.post("/v1/jobs", job).expect(201);
    assert_eq!(text(&super::run_to_end(&agent, "x"), "state"), "succeeded");
    agent.post("/v1/jobs/x/run", "").expect(200);
    let newest =
        |state| executions(&agent, "x").into_iter().next().filter(|it| it["state"] == state);
    let run = wait_until(DEADLINE, "the second run", || newest("running"));
    agent.post(&format!("/v1/jobs/x/executions/{}/kill", text(&run, "id")), "").expect(200);
    wait_until(DEADLINE, "its end", || newest("killed"));
    assert!(alive(pid_in(&pid)));
}

#[test]
fn the_memory_of_a_whole_run_is_limited_and_other_limits_of_it_are_refused() {
    let agent = Agent::start();
    assert_eq!(agent.get("/v1/members").expect(200).json()[0]["tracking"], "session");
    let job =
        json!({"name": "y", "schedule": "@manually", "command": "true", "limits": {"tasks": 5}});
    let stored = agent.post("/v1/jobs", job).expect(201).json();
    assert!(stored["warnings"].to_string().contains("needs a node with cgroups"), "{stored}");
    // Each dd(1) has 20 MiB, and waits for a reader.
    let hungry = |seconds| {
        format!(
            "for n in 1 2 3 4 5; do setsid dd if=/dev/zero bs=20M count=1 2>/dev/null \
             | sleep {seconds} & done; wait"
        )
    };
    let full = "out of memory: it reached its limits.total_memory, and was killed";
    let refused = |key| {
        format!(
            "limits.{key} cannot be enforced on this node: \
             no cgroup v2 is delegated to the launcher"
        )
    };
    for (seconds, keys, state, reason) in [
        (600, json!({"limits": {"total_memory": "50MiB"}}), "failed", full.to_owned()),
        (600, json!({"executor_config": {"mem_limit": "50MB"}}), "failed", full.to_owned()),
        (4, json!({"limits": {"total_memory": "200MiB"}}), "succeeded", String::new()),
        (0, json!({"limits": {"tasks": 50}}), "failed", refused("tasks")),
        (0, json!({"limits": {"cpu_percent": 50}}), "failed", refused("cpu_percent")),
    ] {
        let mut keys = keys;
        (keys["shell"], keys["command"]) = (true.into(), hungry(seconds).into());
        let run = run_with(&agent, &keys);
        assert_eq!((text(&run, "state"), text(&run, "reason")), (state, &*reason), "{keys}");
        let least = if seconds == 4 { 100 << 20 } else { 0 };
        assert!(run["max_rss_bytes"].as_u64().unwrap_or(0) >= least, "{run}");
        wait_until_alone(&agent);
    }
}

#[test]
fn the_memory_of_a_process_counts_after_its_first_thread_has_ended() {
    let agent = Agent::start();
    let mut cc = isolated("cc");
    let program = agent.home().join("threads");
    cc.args([
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/processes/threads.c"),
        "-pthread",
        "-o",
    ]);
    assert!(cc.arg(&program).status().expect("a C compiler").success());
    let run = run_with(&agent, &json!({"command": program, "limits": {"total_memory": "50MiB"}}));
    assert!(text(&run, "reason").starts_with("out of memory"), "{run}");
}

/// Java reserves far more memory than it uses.
#[test]
fn memory_that_is_only_allocated_does_not_count_for_the_limit_of_dkron() {
    let agent = Agent::start();
    let config = json!({"command": "dd if=/dev/null bs=500M count=1", "mem_limit": "128MB"});
    let run = run_with(&agent, &json!({"executor_config": config}));
    assert_eq!(text(&run, "state"), "succeeded", "{run}");
}

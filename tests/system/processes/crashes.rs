//! Crashes of the agent, the launcher and both, and upgrades, while 50 jobs that are due in one
//! second start, run and end. Each process leaves a line when it begins and when it ends.

use super::upgrades::{make_pipe, release};
use super::{executions, has_ended, testify, text, wait_for_state, wait_until_alone};
use crate::common::{Agent, DEADLINE, pass, send, wait_until};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

const JOBS: usize = 50;
/// The crash comes when this many processes have begun.
const BEGUN: usize = 15;

/// Jobs with an odd number wait for a line from the pipe `go`, and the others end at once.
fn create_jobs(agent: &Agent) {
    let home = agent.home().display().to_string();
    make_pipe(&agent.home().join("go"));
    // One request creates all of them, long before they are due.
    let due = jiff::Timestamp::now().as_second() + 5;
    let at = jiff::Timestamp::from_second(due).expect("a time").to_string();
    let job = |number| {
        let wait = if number % 2 == 1 { "read x < go;" } else { "" };
        let command =
            format!("cd {home}; echo begun; echo {number} >> begun; {wait} echo {number} >> ended");
        json!({"name": format!("job-{number}"), "schedule": format!("@at {at}"), "shell": true,
            "command": command})
    };
    agent.post("/v1/restore", Value::from_iter((0..JOBS).map(job))).expect(200);
    assert!(jiff::Timestamp::now().as_second() < due, "creating the jobs took too long");
}

/// How many lines each job has left in this file.
fn lines(agent: &Agent, file: &str) -> BTreeMap<usize, usize> {
    let text = fs::read_to_string(agent.home().join(file)).unwrap_or_default();
    let mut counts = BTreeMap::new();
    for line in text.lines() {
        *counts.entry(line.parse().expect("a number")).or_insert(0) += 1;
    }
    counts
}

/// Reads the output of the only run of a job, and returns whether there is any.
fn has_printed(agent: &Agent, job: &str) -> bool {
    let Some(run) = executions(agent, job).pop() else { return false };
    let reply = agent.get(&format!("/v1/jobs/{job}/executions/{}/output", text(&run, "id")));
    reply.status == 200 && !reply.body.is_empty()
}

/// The only run of each job, after all have ended.
#[track_caller]
fn runs(agent: &Agent) -> Vec<Value> {
    let _held = release(&agent.home().join("go"), JOBS);
    let ended = |number: usize| {
        let name = format!("job-{number}");
        wait_until(DEADLINE, &format!("{name} has run"), || {
            let all = executions(agent, &name);
            let is_over = all.first().is_some_and(has_ended);
            is_over.then(|| {
                assert_eq!(all.len(), 1, "{all:?}");
                all[0].clone()
            })
        })
    };
    let runs = (0..JOBS).map(ended).collect();
    wait_until_alone(agent);
    runs
}

#[test]
fn no_run_is_lost_or_repeated_when_the_agent_is_killed() {
    let mut agent = Agent::start();
    create_jobs(&agent);
    wait_until(DEADLINE, "some have begun", || {
        (lines(&agent, "begun").len() >= BEGUN).then_some(())
    });
    agent.kill9();
    agent.restart();
    check_each_ran_once(&agent);
}

/// The agent repeats the orders that the launcher has not read when it becomes the new program.
#[test]
fn no_run_is_lost_or_repeated_when_the_launcher_is_upgraded() {
    let agent = Agent::start();
    create_jobs(&agent);
    let launcher = agent.launcher_pid();
    wait_until(DEADLINE, "one has begun", || (!lines(&agent, "begun").is_empty()).then_some(()));
    while lines(&agent, "begun").len() < JOBS {
        send(launcher, libc::SIGHUP).expect("it runs");
        pass(Duration::from_millis(1));
    }
    assert_eq!(agent.launcher_pid(), launcher);
    check_each_ran_once(&agent);
}

/// The launcher does not respond until the agent that has accepted the order is dead.
#[test]
fn an_order_that_outlives_its_agent_starts_one_process() {
    let mut agent = Agent::start();
    let witness = agent.home().join("witness");
    let job = json!({"name": "late", "schedule": "@manually", "shell": true,
        "command": testify(&witness)});
    agent.post("/v1/jobs", job).expect(201);
    let launcher = agent.launcher_pid();
    send(launcher, libc::SIGSTOP).expect("it runs");
    agent.post("/v1/jobs/late/run", "").expect(200);
    // Once a later change is answered, the agent has accepted the order.
    let job = json!({"name": "later", "schedule": "@manually", "command": "true"});
    agent.post("/v1/jobs", job).expect(201);
    agent.kill9();
    agent.relaunch();
    send(launcher, libc::SIGCONT).expect("it runs");
    agent.wait_until_ready_again();
    wait_for_state(&agent, "late", "succeeded");
    assert_eq!(fs::read_to_string(witness).expect("it has run").lines().count(), 1);
}

/// The orders of a killed agent are on its disk, but the launcher has not got them. The next agent
/// learns that they were never started.
#[test]
fn an_order_that_its_launcher_has_never_read_is_carried_out_once_by_the_next_agent() {
    /// More than a launcher starts in one turn.
    const ORDERS: usize = 300;
    let mut agent = Agent::builder().flag("--max-running", "1000").start();
    let witness = agent.home().join("witness");
    let job = json!({"name": "many", "schedule": "@manually", "shell": true, "keep": 1_000,
        "command": format!("{}; exec sleep 600", testify(&witness))});
    agent.post("/v1/jobs", job).expect(201);
    let launcher = agent.launcher_pid();
    send(launcher, libc::SIGSTOP).expect("it runs");
    (0..ORDERS).for_each(|_| drop(agent.post("/v1/jobs/many/run", "").expect(200)));
    // Once a later change is answered, the agent has accepted the orders.
    agent.post("/v1/jobs/many/disable", "").expect(200);
    agent.kill9();
    send(launcher, libc::SIGCONT).expect("it runs");
    let log = agent.data_dir().join("launcher.log");
    let line = wait_until(DEADLINE, "the launcher has noticed the death", || {
        let log = fs::read_to_string(&log).ok()?;
        log.lines().find(|line| line.contains("runs continue")).map(str::to_owned)
    });
    assert!(line.split_whitespace().any(|word| word == "alive=0"), "{line}");
    agent.restart();
    assert_eq!(agent.launcher_pid(), launcher);
    let started = wait_until(DEADLINE, "all have started", || {
        let text = fs::read_to_string(&witness).ok()?;
        (text.lines().count() >= ORDERS).then_some(text)
    });
    let ids: BTreeSet<&str> = started.lines().filter_map(|line| line.split(' ').nth(1)).collect();
    assert_eq!((ids.len(), started.lines().count()), (ORDERS, ORDERS), "each has run once");
    wait_until(DEADLINE, "the agent knows that all are running", || {
        let open = agent.get("/v1/busy").expect(200).json();
        let open = open.as_array().expect("a list");
        let is_known = open.len() == ORDERS && open.iter().all(|run| run["state"] == "running");
        is_known.then_some(())
    });
}

/// The process ignores SIGTERM.
#[test]
fn a_process_whose_launcher_was_killed_can_be_ended() {
    let mut agent = Agent::start();
    let job = json!({"name": "deaf", "schedule": "@manually", "shell": true,
        "command": "trap '' TERM; sleep 600 & wait; sleep 600"});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/deaf/run", "").expect(200);
    let run = wait_for_state(&agent, "deaf", "running");
    agent.kill9_launcher();
    agent.wait_until_ready_again();
    let path = format!("/v1/jobs/deaf/executions/{}/kill", text(&run, "id"));
    agent.post(&path, "").expect(200);
    assert_eq!(wait_for_state(&agent, "deaf", "killed")["signal"], 9);
    wait_until_alone(&agent);
}

/// On older kernels, only a parent learns how a process ends.
#[test]
fn the_agent_adopts_the_processes_of_a_killed_launcher() {
    let mut agent = Agent::start();
    let file = agent.home().join("pid");
    let command = format!("echo $$ > {}; exec sleep 600", file.display());
    let job = json!({"name": "a", "schedule": "@manually", "shell": true, "command": command});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/a/run", "").expect(200);
    let pid: i32 = wait_until(DEADLINE, "it has begun", || {
        fs::read_to_string(&file).ok()?.trim().parse().ok()
    });
    wait_for_state(&agent, "a", "running");
    agent.kill9_launcher();
    agent.wait_until_ready_again();
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("it lives on");
    send(pid, libc::SIGKILL).expect("it lives on");
    assert!(status.contains(&format!("PPid:\t{}\n", agent.pid())), "{status}");
}

/// Whether the kernel tells the exit status of a process to others than its parent: Linux 6.15.
fn kernel_tells_ends() -> bool {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").expect("Linux has it");
    let mut numbers = release.split(['.', '-']).map(|part| part.trim().parse().unwrap_or(0));
    (numbers.next(), numbers.next()) >= (Some(6), Some(15))
}

/// Waits for `go` only after SIGTERM. On a busy host the first launcher sends that signal, and
/// would take the end of the process with it.
const TAKES_TOO_LONG: &str = "exec 2>/dev/null; trap 'read x < go; trap - TERM; kill $$' TERM; \
                              while :; do sleep 600 & wait; done";

/// No process ends before it has a line from the pipe `go`. The launcher is killed alone, together
/// with its agent, or after a restart of its agent.
#[test]
fn the_end_of_a_process_is_known_even_if_its_launcher_was_killed() {
    for (kills_agent, restarts_agent) in [(false, false), (true, false), (false, true)] {
        let mut agent = Agent::start();
        let home = agent.home().display().to_string();
        make_pipe(&agent.home().join("go"));
        let jobs = [
            ("good", "exit 0", "", "succeeded", json!([0, null])),
            ("bad", "exit 3", "", "failed", json!([3, null])),
            ("shot", "kill -KILL $$", "", "failed", json!([null, 9])),
            ("talks", "echo more; exit 0", "", "failed", json!([null, 13])),
            ("slow", "", "2s", "timed_out", json!([null, 15])),
        ];
        for (name, then, timeout, ..) in &jobs {
            let wait = if timeout.is_empty() { "read x < go;" } else { TAKES_TOO_LONG };
            let command = format!("cd {home}; echo {name}; {wait} {then}");
            let job = json!({"name": name, "schedule": "@manually", "shell": true,
                "command": command, "timeout": timeout, "kill_grace": "1m"});
            agent.post("/v1/jobs", job).expect(201);
            agent.post(&format!("/v1/jobs/{name}/run"), "").expect(200);
        }
        for (name, ..) in &jobs {
            wait_for_state(&agent, name, "running");
        }
        // Once a later change is answered, the runs log has the processes.
        agent.post("/v1/jobs/good/disable", "").expect(200);
        wait_until(DEADLINE, "all have printed", || {
            jobs.iter().all(|(name, ..)| has_printed(&agent, name)).then_some(())
        });
        if restarts_agent {
            agent.restart();
        }
        if kills_agent {
            agent.kill9();
        }
        agent.kill9_launcher();
        if kills_agent {
            agent.relaunch();
        }
        agent.wait_until_ready_again();
        let _held = release(&agent.home().join("go"), jobs.len());
        for (name, _, _, state, status) in jobs {
            if !kernel_tells_ends() && (kills_agent || restarts_agent) {
                wait_for_state(&agent, name, "lost");
                continue;
            }
            let run = wait_for_state(&agent, name, state);
            assert_eq!(json!([run["exit_code"], run["signal"]]), status, "{run}");
            assert_eq!(text(&run, "output"), format!("{name}\n"), "{run}");
        }
        wait_until_alone(&agent);
    }
}

#[track_caller]
fn check_each_ran_once(agent: &Agent) {
    for run in runs(agent) {
        assert_eq!((text(&run, "state"), text(&run, "output")), ("succeeded", "begun\n"), "{run}");
    }
    let once: BTreeMap<usize, usize> = (0..JOBS).map(|number| (number, 1)).collect();
    assert_eq!((lines(agent, "begun"), lines(agent, "ended")), (once.clone(), once));
}

#[test]
fn a_run_whose_launcher_was_killed_is_not_repeated() {
    kill_launcher("begun");
}

#[test]
fn a_run_whose_launcher_was_killed_keeps_the_output_that_somebody_has_read() {
    kill_launcher("read");
}

/// Kills the launcher when some of the runs have come that far.
#[track_caller]
fn kill_launcher(when: &str) {
    for kills_agent in [false, true] {
        let mut agent = Agent::start();
        create_jobs(&agent);
        wait_until(DEADLINE, "some have come that far", || {
            let read = || (0..JOBS).filter(|n| has_printed(&agent, &format!("job-{n}"))).count();
            let count = if when == "begun" { lines(&agent, "begun").len() } else { read() };
            (count >= BEGUN).then_some(())
        });
        if kills_agent {
            agent.kill9();
        }
        agent.kill9_launcher();
        if kills_agent {
            agent.relaunch();
        }
        agent.wait_until_ready_again();
        let mut with_output = 0;
        for (number, run) in runs(&agent).iter().enumerate() {
            let path = format!("/v1/jobs/job-{number}/executions/{}/output", text(run, "id"));
            let output = agent.get(&path).expect(200).text();
            let unknown = "bellwether: output may be missing: the launcher has ended\n";
            let note = if text(run, "state") == "lost" { unknown } else { "" };
            let begun = format!("begun\n{note}");
            assert!([unknown, &begun].contains(&&*output), "{output:?}: {run}");
            match text(run, "state") {
                "succeeded" | "lost" => with_output += usize::from(output == begun),
                // It has printed after the death of its reader.
                "failed" => assert_eq!(run["signal"], libc::SIGPIPE, "{run}"),
                other => panic!("{other}: {run}"),
            }
        }
        assert!(when == "begun" || with_output >= BEGUN, "only {with_output} runs have output");
        assert!(lines(&agent, "begun").values().all(|count| *count == 1), "a run was repeated");
        assert!(lines(&agent, "ended").values().all(|count| *count == 1));
    }
}

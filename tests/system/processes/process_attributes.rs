//! What the agent, its launcher and jobs need around them: signals, niceness, /proc, and the parent
//! of processes without a parent.

use super::{output, run_to_end, text, wait_until_alone};
use crate::common::{Agent, DEADLINE, wait_until, write_program};
use bellwether_needs::{NICENESS_MAX, Need, has, niceness};
use serde_json::json;
use std::fs;

/// Each row says how the agent is started, and what a command of a job then prints.
#[test]
fn jobs_run_whatever_the_agent_has_inherited() {
    let no_sys = "exec unshare -m sh -c 'mount -t proc -o subset=pid proc /proc && exec \"$@\"' sh \
                  \"$@\"";
    let ignoring = "trap '' CHLD HUP INT QUIT TERM USR1; exec \"$@\"";
    let own = niceness();
    let with_niceness = |wanted: i32| format!("exec nice -n {} \"$@\"", wanted - own);
    let high = NICENESS_MAX.min(own + 5);
    let high_line = format!("{high}\n");
    let root = Some(Need::Privileges);
    let rows = [
        ("ignored signals", None, ignoring, "echo x", "x\n"),
        ("a niceness", Some(Need::LowerPriority), &with_niceness(high), "nice", &high_line),
        ("a low niceness", root, &with_niceness(-5), "nice", "-5\n"),
        ("a /proc that shows only processes", root, no_sys, "ls -d /proc/sys /proc/self", ""),
    ];
    for (what, need, through, command, wanted) in rows {
        if !has(need.as_slice()) {
            continue;
        }
        let mut agent = Agent::builder().through(through).start();
        for name in ["first", "second"] {
            let job = json!({"name": name, "schedule": "@manually", "command": command});
            agent.post("/v1/jobs", job).expect(201);
            let run = run_to_end(&agent, name);
            match wanted {
                "" => assert!(text(&run, "output").contains("cannot access '/proc/sys'"), "{run}"),
                _ => assert_eq!(text(&run, "output"), wanted, "{what}: {run}"),
            }
            agent.restart();
        }
    }
}

/// The launcher is started by hand, by a shell that ignores the end of children.
#[test]
fn a_launcher_sees_the_end_of_runs_even_if_it_was_started_with_sigchld_ignored() {
    let through = "(trap '' CHLD; exec \"$1\" launcher --data-dir \"$6\") & \
                   until [ -S \"$6/launcher.sock\" ]; do sleep 0.01; done; exec \"$@\"";
    let agent = Agent::builder().through(through).start();
    assert_eq!(output(&agent, "x", "echo x"), "x\n");
}

/// The first process of a container becomes the parent of processes that it has not started. Here,
/// the shell leaves one before it becomes the agent.
#[test]
fn an_agent_reaps_children_that_it_has_not_started() {
    let through = "(until [ -e go ]; do sleep 0.05; done) & exec \"$@\"";
    let agent = Agent::builder().through(through).start();
    assert!(!agent.others().is_empty());
    fs::write(agent.home().join("go"), "").expect("written");
    wait_until_alone(&agent);
}

#[test]
fn an_agent_says_why_its_launcher_fails() {
    let mut agent = Agent::start();
    // The next launcher cannot write to a directory.
    let lock = agent.data_dir().join("launcher.lock");
    fs::remove_file(&lock).and_then(|()| fs::create_dir(&lock)).expect("it is ours");
    agent.kill9_launcher();
    let line = agent.wait_for_log("the launcher has failed");
    assert!(line.contains("the launcher cannot start") && line.contains("directory"), "{line}");
    let reasons = agent.get("/ready").expect(503).text();
    assert!(reasons.contains("no_launcher"), "{reasons}");
    fs::remove_dir(&lock).expect("it is ours");
    wait_until(DEADLINE, "a launcher runs", || (agent.get("/ready").status == 200).then_some(()));
}

#[test]
fn the_reason_of_a_failed_start_says_what_would_be_right() {
    let agent = Agent::start();
    let script = agent.home().join("script");
    write_program(&script, "#!/no/such/shell\n");
    let script = script.display().to_string();
    for (name, command, wanted) in [
        ("builtin", "cd /tmp", "set shell = bash"),
        ("script", &script, "needs the interpreter \"/no/such/shell\", which does not exist"),
    ] {
        let job =
            json!({"name": name, "schedule": "@manually", "command": command, "shell": false});
        agent.post("/v1/jobs", job).expect(201);
        let run = run_to_end(&agent, name);
        assert_eq!(text(&run, "state"), "failed");
        assert!(text(&run, "reason").contains(wanted), "{run}");
        // Some clients show only the output.
        let message = text(&run, "output").strip_suffix('\n').expect("a whole line");
        assert_eq!(text(&run, "reason"), format!("{message} (no such file or directory)"));
    }
}

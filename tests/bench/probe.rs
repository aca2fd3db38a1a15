//! Requests `/health` from a process of its own, on the first core.
//!
//! A thread would not do: while another thread forks workers on a busy core, it stands still for
//! seconds, and would take that for a wait of the agent.

use std::io::{self, BufRead, BufReader};
use std::process::{Command, Stdio};

use super::stalls::{Stall, poll_health};
use crate::common::{Agent, Client};

/// The first argument of that process.
pub(crate) const OPTION: &str = "--probe";

/// The longest wait for `/health` during `work`.
pub(crate) fn watch(agent: &Agent, work: impl FnOnce()) -> Stall {
    let mut probe = Command::new("taskset")
        .args(["--cpu-list", "0"])
        .arg(std::env::current_exe().expect("/proc is mounted"))
        .arg(OPTION)
        .arg(agent.data_dir().join("api.sock"))
        .arg(agent.pid().to_string())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("taskset is installed");
    let mut lines = BufReader::new(probe.stdout.take().expect("a pipe")).lines();
    let mut next_line = || lines.next().expect("the probe reports").expect("text");
    assert_eq!(next_line(), "ready");
    work();
    // This closes its input first.
    assert!(probe.wait().expect("it was started").success());
    Stall {
        wait_ms: next_line().parse().expect("a number"),
        processor_ms: next_line().parse().expect("a number"),
    }
}

/// Polls until the standard input ends, and prints the result.
pub(crate) fn run(socket: &str, pid: &str) {
    let input = std::thread::spawn(|| io::copy(&mut io::stdin(), &mut io::sink()));
    let client = Client::Unix(socket.into());
    println!("ready");
    let stall = poll_health(&client, pid.parse().expect("a process ID"), || input.is_finished());
    println!("{}\n{}", stall.wait_ms, stall.processor_ms);
}

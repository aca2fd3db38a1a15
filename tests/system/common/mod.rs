//! Runs the real program for the tests: starts an agent in its own directory, sends requests to it,
//! kills and restarts it, and leaves no process behind.
//!
//! Tests run in parallel, as threads and as several processes, so agents share nothing: each
//! agent has its own directory, keeper and port, which the kernel chooses.
#![allow(clippy::print_stderr, reason = "the log of a failed test is for the person")]

mod agent;
mod certificate;
mod client;
pub(crate) mod commands;
pub(crate) mod crowd;
mod executable;
mod host;
mod keeper;
mod log;
mod moment;
mod net;
mod process;
pub(crate) mod server;
mod terminal;
mod user;

pub(crate) use agent::{Agent, Builder, DEFAULT_RUN_ON, program, refuse_test_hooks};
pub(crate) use certificate::{Certificate, LOCAL};
pub(crate) use client::{Client, Connection, Reply};
pub(crate) use executable::{copy_program, write_program};
pub(crate) use host::isolated;
pub(crate) use keeper::Keeper;
pub(crate) use moment::{Seed, pass, wait_for_a_file_beside};
pub(crate) use net::{Net, free_address, leader_of, make_key};
pub(crate) use process::{Pid, alive, leftovers, raise_descriptors, send};
pub(crate) use terminal::{at_terminal, typing_at_terminal};
pub(crate) use user::{NOBODY, OPEN_HOME_OF_ROOT, as_user};

use std::io::Write;
use std::time::{Duration, Instant};

/// The time limit for everything that a healthy agent does at once. It is long, because a machine
/// under load is slow. Successful tests never wait until it has passed.
pub(crate) const DEADLINE: Duration = Duration::from_secs(20);

/// The pause between two attempts of [`wait_until`] grows with the wait, because tests that ask a
/// hundred times a second take the processors from all others. Benchmarks, which are optimised,
/// measure their waits and so keep the shortest pause.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration =
    if cfg!(debug_assertions) { Duration::from_millis(200) } else { PAUSE_MIN };

/// Prints a message that is visible even if the test passes, for instance a measured time.
pub(crate) fn say(what: &str) {
    // The thread of a test has the name of the test, which begins with its module.
    let thread = std::thread::current();
    let name = thread.name().unwrap_or_default();
    let module = name.split("::").next().unwrap_or_default();
    writeln!(std::io::stderr(), "{module}: {what}").expect("standard error is open");
}

/// Calls `question` until it returns a value, and returns that value. Use it only if there is no
/// event to wait for.
///
/// # Panics
/// When there is no value before `deadline` has passed. The message contains `what`.
#[track_caller]
pub(crate) fn wait_until<T>(
    deadline: Duration,
    what: &str,
    mut question: impl FnMut() -> Option<T>,
) -> T {
    let began = Instant::now();
    loop {
        if let Some(answer) = question() {
            return answer;
        }
        let waited = began.elapsed();
        assert!(waited < deadline, "waited {deadline:?} in vain until {what}");
        pause(PAUSE_MAX.min(PAUSE_MIN + waited / 10));
    }
}

/// The only place in the tests that sleeps.
fn pause(time: Duration) {
    std::thread::sleep(time);
}

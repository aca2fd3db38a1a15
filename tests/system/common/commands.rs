//! Commands for a running agent, and what they print.

use std::process::Command;
use std::time::Duration;

use super::{Agent, at_terminal, program, wait_until};

/// A cluster may have to notice a failure first.
const PRINTS_WITHIN: Duration = Duration::from_secs(30);

/// Runs `bellwether WORDS` for the node of `agent`. Returns the exit code and all that it prints.
pub(crate) fn command(agent: &Agent, words: &str) -> (Option<i32>, String) {
    let words = words.replace("DIR", &agent.data_dir().to_string_lossy());
    let mut command = Command::new(program());
    command.args(words.split(' ')).env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    let done = command.output().expect("the program runs");
    (done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into())
}

/// Waits until the command prints `part`, and returns all that it has printed then.
#[track_caller]
pub(crate) fn wait_for_text(agent: &Agent, words: &str, part: &str) -> String {
    let has_part = || Some(command(agent, words).1).filter(|text| text.contains(part));
    wait_until(PRINTS_WITHIN, &format!("{words} says {part}"), has_part)
}

/// The width of the terminal of [`screen`].
pub(crate) const COLUMNS: u16 = 80;

/// What a command shows at a terminal, without colours.
pub(crate) fn screen(agent: &Agent, words: &str) -> String {
    let mut command = Command::new(program());
    command.args(words.split(' ')).env("NO_COLOR", "1").env("PAGER", "");
    command.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    at_terminal(&mut command, COLUMNS).1
}

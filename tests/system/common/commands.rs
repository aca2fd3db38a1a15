//! Commands for a running agent, and what they print.

use std::time::Duration;

use super::{Agent, DEADLINE, at_terminal, isolated, program, wait_until};

/// A cluster may have to notice a failure first.
const PRINTS_WITHIN: Duration = Duration::from_secs(30);

/// Runs `bellwether WORDS` for the node of `agent`. Returns the exit code and all that it prints.
pub(crate) fn command(agent: &Agent, words: &str) -> (Option<i32>, String) {
    let words = words.replace("DIR", &agent.data_dir().to_string_lossy());
    let mut command = isolated(program());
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
    let mut command = isolated(program());
    command.args(words.split(' ')).env("NO_COLOR", "1").env("PAGER", "");
    command.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    at_terminal(&mut command, COLUMNS).1
}

/// The row about `name` in what `status` has printed into a pipe, with single spaces.
pub(crate) fn row_of(status: &str, name: &str) -> Option<String> {
    for line in status.lines().filter(|line| line.starts_with(char::is_lowercase)) {
        let words = Vec::from_iter(line.split_whitespace().filter(|word| *word != "└"));
        if words.get(1) == Some(&name) {
            return Some(words.join(" "));
        }
    }
    None
}

/// Waits until `status` has `count` rows with this `state`, and returns its output.
pub(crate) fn wait_for_rows(agent: &Agent, state: &str, count: usize) -> String {
    wait_until(2 * DEADLINE, &format!("status has {count} rows with {state}"), || {
        let (_, status) = command(agent, "status");
        (status.matches(&format!("\n{state} ")).count() == count).then_some(status)
    })
}

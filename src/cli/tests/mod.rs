//! Command lines, and what becomes of them.

mod check_config;
mod commands;
mod lines;
mod pages;
mod reset;

use super::*;
use bellwether_config::testing::world;
use bellwether_sys::log_capture::logged;

/// Carries `action` out. Returns the exit code, and the lines for standard error.
pub(crate) fn run_command(
    action: Invocation,
    world: &World,
    out: &mut dyn Write,
) -> (ExitCode, String) {
    let mut err = Vec::new();
    let (code, messages) = logged(|| run(action, world, Stream::exact(out), &mut err));
    (code, String::from_utf8(err).unwrap() + &messages)
}

fn parse(line: &[&str]) -> Result<Invocation, UsageError> {
    try_parse_from(line.iter().map(OsString::from))
}

/// Parses a valid command line whose words have no spaces.
#[track_caller]
pub(super) fn command_line(line: &str) -> CommandLine {
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let Ok(Named::Command(row, rest)) = parser::find(&words[0], &words[1..]) else {
        panic!("{line} is no command");
    };
    parser::parse(&row.command, &rest).expect(line).expect(line)
}

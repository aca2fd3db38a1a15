//! Command lines, and what becomes of them.

mod check_config;
mod commands;
mod lines;
mod pages;

use super::*;
use crate::config::tests::world;
use log::{Log, Metadata, Record};
use std::cell::RefCell;

/// Keeps the messages of each thread apart, because tests run in parallel.
struct Capture;

thread_local! {
    static MESSAGES: RefCell<String> = const { RefCell::new(String::new()) };
}

impl Log for Capture {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        MESSAGES.with_borrow_mut(|all| all.push_str(&format!("{}\n", record.args())));
    }

    fn flush(&self) {}
}

/// Does `act`. Returns its result, and the messages that it logs, one per line.
pub(crate) fn logged<T>(act: impl FnOnce() -> T) -> (T, String) {
    let _ = log::set_logger(&Capture);
    log::set_max_level(LevelFilter::Info);
    MESSAGES.take();
    (act(), MESSAGES.take())
}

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

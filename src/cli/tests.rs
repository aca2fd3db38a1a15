//! Command lines, files and environments, and what becomes of them.

mod commands;
mod files;
mod layers;
mod lines;
mod notifications;
mod pages;
mod pass_env;
mod peers;
mod table;

use super::*;
use crate::agent::{Account, AgentSettings};
use crate::config::load;
use crate::settings;
use std::cell::RefCell;
use std::path::Path;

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
    let (code, messages) = logged(|| run(action, world, out, &mut err));
    (code, String::from_utf8(err).unwrap() + &messages)
}

/// A world without variables and without the default file, but with the files that a test makes.
fn world(variables: &[(&str, &str)]) -> World {
    let variables = variables.iter().map(|(name, text)| (name.into(), text.into())).collect();
    World {
        variables,
        hostname: "alpha.example".into(),
        is_first_process: false,
        read_file: |path, max_bytes| {
            if path == Path::new(settings::CONFIG_FILE) {
                return Err(io::ErrorKind::NotFound.into());
            }
            (World::real().read_file)(path, max_bytes)
        },
        knows_zone: |name| name == "Europe/Paris",
        find_account: |account| match account {
            Account::User(name) if name == "alice" => Ok(Some(1_000)),
            Account::Group(name) if name == "ops" => Ok(Some(7)),
            Account::Group(name) if name == "ldap" => Err(io::ErrorKind::TimedOut.into()),
            Account::User(_) | Account::Group(_) => Ok(None),
        },
    }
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

/// The settings of `bellwether agent FLAGS` with these variables.
fn load(flags: &[&str], variables: &[(&str, &str)]) -> Result<AgentSettings, Vec<String>> {
    load_in(flags, &world(variables))
}

/// The settings of `bellwether agent FLAGS` in `world`.
fn load_in(flags: &[&str], world: &World) -> Result<AgentSettings, Vec<String>> {
    let line: Vec<&str> = ["agent"].iter().chain(flags).copied().collect();
    match parse(&line) {
        Ok(Invocation::Agent(given)) => load::load(given, world),
        Ok(other) => panic!("{line:?} is {other:?}"),
        Err(refusal) => Err(refusal.errors),
    }
}

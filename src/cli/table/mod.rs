//! The table of all commands, grouped by task.
//!
//! To add a command, add a row. A row that changes something has `--dry-run`, and needs an example
//! in `tests/system/commands/dry_run.rs`. To update bellwether(1), run
//! `BELLWETHER_TEST_REWRITE=1 cargo test -p bellwether-cli --lib man_pages_are`.

mod admin;
mod audit;
mod cluster;
mod jobs;
mod selectors;
mod setup;
mod timers;

use super::Invocation;
use super::command::{Command, CommandLine, Effect, FORMATS, Kind, Opt};
use super::commands::Handler;

/// A command and its implementation.
pub(super) struct CommandRow {
    pub(super) command: Command,
    pub(super) action: Action,
}

/// How a command is carried out.
#[derive(Clone, Copy)]
pub(super) enum Action {
    /// With requests to an agent.
    Remote(Handler),
    /// Without an agent. The function interprets the command line, and has no side effects.
    Local(fn(&CommandLine) -> Result<Invocation, String>),
    /// As a daemon, whose options are the settings in [`bellwether_settings`].
    Daemon(fn(&[String]) -> Result<Invocation, String>),
}

/// The headings of the help and the manual, each with its commands.
pub(super) static GROUPS: [(&str, &[CommandRow]); 11] = [
    ("Inspect jobs and runs", jobs::INSPECT),
    ("Start and stop runs", jobs::CONTROL),
    ("Define jobs", jobs::DEFINE),
    ("Take over systemd timers", timers::TIMERS),
    ("Audit", audit::AUDIT),
    ("Create a cluster", setup::SETUP),
    ("Manage the cluster", admin::CLUSTER),
    ("Recover a cluster", cluster::RECOVER),
    ("Back up and recover", admin::DATA),
    ("Run and configure an agent", admin::AGENT),
    ("Other commands", admin::OTHER),
];

pub(super) fn rows() -> impl Iterator<Item = &'static CommandRow> + Clone {
    GROUPS.iter().flat_map(|(_, rows)| *rows)
}

/// The row with this name or alias.
pub(super) fn find(name: &str) -> Option<&'static CommandRow> {
    rows().find(|row| row.command.is_named(name))
}

const OUTPUT: Opt = Opt::value("output", "FORMAT").short('o').kind(Kind::Format(FORMATS)).help(
    "wide for more columns and whole lines, name for names alone, json for the response of the \
     API.",
);
const OUTPUT_NARROW: Opt = OUTPUT
    .kind(Kind::Format(&["name", "json"]))
    .help("name for names alone, json for the response of the API.");
const OUTPUT_JSON: Opt =
    OUTPUT.kind(Kind::Format(&["json"])).help("json for the response of the API.");
const NO_HEADER: Opt = Opt::flag("no-header").help("Omits the names of the columns.");
const YES: Opt = Opt::flag("yes").short('y').help("Deletes jobs without confirmation.");

/// The options that bellwether(1) describes once, under "Common options".
#[cfg(test)]
pub(super) const COMMON_OPTIONS: [Opt; 10] = [
    selectors::SET,
    selectors::USER,
    selectors::KIND,
    selectors::RECEIVER,
    selectors::STAGE,
    selectors::HTTP_STATUS,
    OUTPUT,
    OUTPUT_NARROW,
    OUTPUT_JSON,
    NO_HEADER,
];

const fn reads(name: &'static str, summary: &'static str) -> Command {
    Command::new(name, Effect::Reads, summary)
}

const fn changes(name: &'static str, summary: &'static str) -> Command {
    Command::new(name, Effect::Changes, summary)
}

const fn serves(name: &'static str, summary: &'static str) -> Command {
    Command::new(name, Effect::Serves, summary)
}

impl Command {
    const fn remote(self, handler: Handler) -> CommandRow {
        CommandRow { command: Self { is_remote: true, ..self }, action: Action::Remote(handler) }
    }

    /// For a handler that sends no request, so that the command has no options about the agent.
    const fn offline(self, handler: Handler) -> CommandRow {
        CommandRow { command: self, action: Action::Remote(handler) }
    }

    const fn local(self, interpret: fn(&CommandLine) -> Result<Invocation, String>) -> CommandRow {
        CommandRow { command: self, action: Action::Local(interpret) }
    }

    const fn daemon(self, parse: fn(&[String]) -> Result<Invocation, String>) -> CommandRow {
        CommandRow { command: self, action: Action::Daemon(parse) }
    }
}

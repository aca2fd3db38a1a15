//! The commands, in one directory for each subject: `jobs`, `runs`, `status`, `cluster`, `audit`,
//! `host` for the configuration of this host, and `access` for the API as a whole. `common` has
//! what they share. The commands about crontabs are in [`crontab`], and the commands about data
//! directories in [`datadir`](crate::datadir).
//!
//! A command that sends requests to an agent is a [`Handler`] in the table of commands.

pub(super) mod access;
pub(super) mod audit;
pub(super) mod cluster;
mod common;
pub(super) mod host;
pub(super) mod jobs;
pub(super) mod runs;
pub(super) mod status;

use std::cell::{Cell, OnceCell};
use std::process::ExitCode;

use bellwether_sys::clock;

use super::client::ApiClient;
use super::client::failure::{Alias, Failure};
use super::command::CommandLine;
use super::context::CliContext;
pub use super::crontab;
use super::format::color;
use super::terminal::Stream;
use bellwether_config::World;
pub use host::{keygen, reload};

/// The implementation of a command.
pub(super) type Handler = fn(&CliContext<'_>) -> Result<ExitCode, Failure>;

/// Runs a command, prints its error, and returns the exit code.
pub(super) fn run<'a>(
    handler: Handler,
    line: &'a CommandLine,
    world: &'a World,
    out: Stream<'a>,
) -> ExitCode {
    for warning in &line.warnings {
        log::warn!("{warning}");
    }
    let is_terminal = out.is_terminal();
    let cx = CliContext {
        client: ApiClient::new(line, world),
        line,
        world,
        out: out.into(),
        is_mid_line: Cell::new(false),
        now: clock::now().wall,
        zones: OnceCell::new(),
        zone: OnceCell::new(),
        is_terminal,
        has_colours: is_terminal && color::wants_colours(world),
    };
    let result = handler(&cx);
    let alias = result.as_ref().err().and_then(|failure| failure.alias.as_deref());
    match alias.and_then(|alias| with_job(line, alias)) {
        Some(resolved) => run(handler, &resolved, world, cx.out.into_inner()),
        None => conclude(&cx, result),
    }
}

/// `line` with the job in the place of its alias; `None` if no word names a job by that.
fn with_job(line: &CommandLine, alias: &Alias) -> Option<CommandLine> {
    let mut resolved = line.clone();
    let options = resolved.options.iter_mut().filter(|(option, _)| option.name == "job");
    for word in resolved.args.iter_mut().chain(options.map(|(_, value)| value)) {
        if *word == alias.word {
            word.clone_from(&alias.job);
        }
    }
    (resolved != *line).then_some(CommandLine { warnings: Vec::new(), ..resolved })
}

fn conclude(cx: &CliContext<'_>, result: Result<ExitCode, Failure>) -> ExitCode {
    if cx.is_terminal && cx.is_mid_line.get() {
        // Otherwise the prompt would continue the line.
        let _ = cx.print(b"\n");
    }
    result.unwrap_or_else(|failure| {
        for message in failure.message.lines() {
            cx.end_line();
            log::error!("{message}");
        }
        ExitCode::from(failure.code)
    })
}

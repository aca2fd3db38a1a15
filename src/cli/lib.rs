//! The command line: parses the arguments and runs the requested action.
//!
//! [`try_parse_from`] turns the arguments into an [`Invocation`] and has no side effects. [`run`]
//! carries out the invocation. It gets its environment as a [`World`], so that tests need no
//! separate process.
//!
//! `table` has a row for each command, of the types in [`command`]; `parser` and `help` are made
//! from it. The commands are in [`mod@commands`], [`crontab`] and [`datadir`]. They get a
//! `context`, send requests with the `client`, and print with `format`.
//!
//! Results go to standard output, and messages to standard error as `bellwether: MESSAGE`. Both
//! pass through a [`Stream`], which protects a terminal.
#![forbid(unsafe_code)]

mod candidates;
mod client;
pub mod command;
pub mod commands;
mod context;
pub mod crontab;
pub mod datadir;
mod format;
mod help;
mod lexer;
mod messages;
mod parser;
mod poll;
mod replace;
mod table;
mod terminal;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fmt;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use log::{LevelFilter, error, warn};

use bellwether_base::exec;
use bellwether_base::text::{escape_control, quoted};
use bellwether_http_client::{Environment, request};
use bellwether_launcher::{self as launcher, programs};
use bellwether_settings as settings;
use bellwether_sys::logger;

use bellwether_config::given::GivenSetting;
use bellwether_config::{World, args, load};
pub use client::http::ClientResponse;
use command::{Command, CommandLine};
use commands::host::{check_config, keygen, reload};
use commands::jobs::{check, next};
use commands::status::check as plugin;
use datadir::{journal, reset, survivor};
pub use help::completion::InteractiveShell;
use help::{completion, usage};
use parser::Named;
use table::Action;
pub use terminal::Stream;

/// The exit code for a wrong command line or wrong settings: nothing was started.
pub const USAGE: u8 = 2;

/// Maximum number of errors that are printed at once.
const ERRORS_MAX: usize = 20;

/// The action that a command line requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Invocation {
    /// Run an agent with these flags. The environment variables and the configuration file have not
    /// been read yet.
    Agent(Vec<GivenSetting>),
    /// Check whether an agent with these flags could start.
    CheckAgent(Vec<GivenSetting>),
    /// Run a launcher, perhaps with a policy file.
    Launcher(launcher::LauncherSettings, Option<PathBuf>),
    /// Run a command that sends requests to an agent.
    Remote(CommandLine),
    /// Tell a monitor why its line of `status --check` is wrong.
    WrongCheck(String),
    /// Print a crontab as a file of jobs.
    Import(crontab::ImportCommand),
    /// Check files of jobs.
    CheckJobs(CommandLine),
    /// Show due times.
    Next(CommandLine),
    /// Check a file, or all files of the installation.
    CheckConfig(Option<PathBuf>),
    /// Make the agent or the launcher read its files again.
    Reload(reload::ReloadCommand),
    /// Inspect or recover a data directory.
    Journal(journal::JournalCommand),
    /// Continue a cluster from one server.
    RecoverCluster(survivor::RecoverCommand),
    /// Move the data of an agent into another directory.
    Reset(reset::ResetCommand),
    /// Print a new key. If a worker is named, print the key that is derived from the server key for
    /// this worker.
    Keygen(Option<keygen::WorkerKey>),
    /// Make a token for a client of the API.
    MakeToken(keygen::TokenCommand),
    /// Print a configuration file in which all settings are comments.
    ExampleConfig,
    /// Print the completion for a shell.
    Completion(InteractiveShell),
    /// Print the values that complete a command line.
    Candidates(CommandLine),
    /// Send the request of an HTTP job.
    JobRequest,
    /// Print the version.
    Version,
    /// Print the help of a command or a family; the overview when `None`.
    Help(Option<&'static str>),
    /// List all commands.
    HelpAll,
    /// Explain the states of jobs and runs.
    HelpStates,
    /// Send the requests of many HTTP jobs, for a launcher.
    JobCaller,
}

/// Why a command line or its settings are refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UsageError {
    /// The errors, one clause each. Never empty.
    pub errors: Vec<String>,
    /// The command whose help explains more; `None` for the overview.
    pub see: Option<&'static str>,
}

/// Parses the arguments after the program's name.
///
/// # Errors
/// When the arguments are invalid. The caller then exits with [`USAGE`].
pub fn try_parse_from(args: impl IntoIterator<Item = OsString>) -> Result<Invocation, UsageError> {
    let mut words = Vec::new();
    for arg in args {
        words.push(arg.into_string().map_err(|arg| {
            let shown = escape_control(&arg.to_string_lossy());
            UsageError::of(None, format!("\"{shown}\" is not UTF-8"))
        })?);
    }
    if words == exec::REQUEST[1..] {
        return Ok(Invocation::JobRequest);
    }
    if words == exec::CALLER[1..] {
        return Ok(Invocation::JobCaller);
    }
    // A monitor would take the usual exit codes for CRITICAL and OK.
    match invocation_of(&words) {
        Err(error) if plugin::is_meant(&words) => {
            Ok(Invocation::WrongCheck(error.errors.join("; ")))
        }
        Ok(Invocation::Help(_)) if plugin::is_meant(&words) => {
            Ok(Invocation::WrongCheck("--check cannot be used with --help".into()))
        }
        other => other,
    }
}

fn invocation_of(words: &[String]) -> Result<Invocation, UsageError> {
    let Some((first, rest)) = words.split_first() else {
        return Err(UsageError::of(None, "a command is missing, such as agent or jobs"));
    };
    let (row, words) = match parser::find(first, rest)? {
        Named::Command(row, words) => (row, words),
        Named::Family { name, wants_help: true } => return Ok(Invocation::Help(Some(name))),
        Named::Family { name, .. } => {
            let message = format!("{name} needs an action: {}", parser::action_list(name));
            return Err(UsageError::of(Some(name), message));
        }
    };
    let name = Some(row.command.name);
    let with_line = |interpret: fn(&CommandLine) -> Result<Invocation, String>| {
        parser::parse(&row.command, &words)?.as_ref().map_or(Ok(Invocation::Help(name)), interpret)
    };
    let invocation = match row.action {
        Action::Daemon(parse) => parse(&words),
        Action::Local(interpret) => with_line(interpret),
        Action::Remote(_) => with_line(|line| Ok(Invocation::Remote(line.clone()))),
    };
    invocation.map_err(|message| UsageError::of(name.filter(|name| *name != "help"), message))
}

/// All commands, in the order of the help.
pub fn commands() -> impl Iterator<Item = &'static Command> + Clone {
    table::rows().map(|row| &row.command)
}

/// Starts the log that `action` writes to standard error. The daemons start their own logs.
pub fn start_log(action: &Invocation) {
    match action {
        Invocation::Agent(_) | Invocation::Launcher(..) => {}
        // Icinga mixes standard error into the one line.
        Invocation::Remote(line)
            if line.command.is_named("status")
                && line.has("check")
                && !line.has(command::VERBOSE.name) => {}
        Invocation::Remote(line) => messages::start(line.has(command::VERBOSE.name)),
        _ => messages::start(false),
    }
}

/// Carries `action` out and returns the exit code of the process.
pub fn run(
    action: Invocation,
    world: &World,
    mut stdout: Stream<'_>,
    err: &mut dyn Write,
) -> ExitCode {
    let out = &mut stdout;
    let refuse = |errors| UsageError { errors, see: Some("agent") };
    let done = match action {
        Invocation::Agent(given) => match load::run_agent(&given, world) {
            Ok(code) => Ok(code),
            Err(errors) => {
                let code = refuse(errors).report(err);
                load::report_invalid(&given, world);
                Ok(code)
            }
        },
        Invocation::CheckAgent(given) => Ok(check_config::run_for_agent(given, world, out, err)),
        Invocation::Launcher(settings, policy) => Ok(run_launcher(&settings, policy)),
        Invocation::Remote(line) => match table::find(line.command.name).map(|row| row.action) {
            Some(Action::Remote(handler)) => Ok(commands::run(handler, &line, world, stdout)),
            _ => Err(format!("{} sends no request to an agent", line.command.name)),
        },
        Invocation::WrongCheck(why) => Ok(plugin::report_unknown(&why, out)),
        Invocation::Import(command) => import(&command, world, out),
        Invocation::CheckJobs(line) => Ok(check::run(&line, world, out)),
        Invocation::Next(line) => Ok(next::run(&line, out, err)),
        Invocation::CheckConfig(file) => Ok(check_config::run(file.as_deref(), world, out, err)),
        Invocation::Reload(command) => reload::run(&command, world, out),
        Invocation::Journal(command) => journal::run(&command, out),
        Invocation::RecoverCluster(command) => survivor::run(&command),
        Invocation::Reset(command) => reset::run(&command),
        Invocation::Keygen(worker) => {
            keygen::line(worker.as_ref()).map(|line| print(&format!("{line}\n"), out))
        }
        Invocation::MakeToken(command) => keygen::make_token(&command, out, err),
        Invocation::ExampleConfig => Ok(print(&help::example_config(), out)),
        Invocation::Completion(shell) => Ok(print(&completion::text(shell), out)),
        Invocation::Candidates(line) => Ok(print(&candidates::lines(line, world), out)),
        Invocation::JobRequest => Ok(request::run(&Environment(world.variables.clone()), out)),
        Invocation::JobCaller => Ok(request::caller::run(&Environment(world.variables.clone()))),
        Invocation::Version => {
            Ok(print(concat!("bellwether ", env!("CARGO_PKG_VERSION"), "\n"), out))
        }
        Invocation::Help(name) => Ok(print(&usage::text(name), out)),
        Invocation::HelpAll => Ok(print(&usage::all_commands(), out)),
        Invocation::HelpStates => Ok(print(usage::STATES, out)),
    };
    done.unwrap_or_else(|why| {
        error!("{why}");
        ExitCode::FAILURE
    })
}

/// Runs a launcher, perhaps with a policy file, and returns the exit code of the process. What
/// needs root is left to `bellwether-launcher`, if that is installed as it must be. So is the
/// launcher of an agent, because that program needs less memory.
pub fn run_launcher(settings: &launcher::LauncherSettings, policy: Option<PathBuf>) -> ExitCode {
    logger::start(LevelFilter::Info, false);
    let program = programs::program_beside(programs::LAUNCHER_PROGRAM);
    let args = launcher::command::arguments(settings, policy.as_deref());
    if policy.is_some() || settings.after_stop {
        let why = match programs::check_installation() {
            Ok(()) => programs::execute(&program, &args),
            Err(why) => why,
        };
        warn!(why:%; "cannot use bellwether-launcher(8); using the built-in one until a reload");
    } else if settings.idle_exit == Some(launcher::IDLE_EXIT) && programs::has_matching_launcher() {
        // If this fails, the built-in launcher does the same work.
        programs::execute(&program, &args);
    }
    launcher::run(settings, policy)
}

/// Prints the crontabs of `command` as a file of jobs, and says what a person should know.
fn import(
    command: &crontab::ImportCommand,
    world: &World,
    out: &mut dyn Write,
) -> Result<ExitCode, String> {
    let imported = command.run("/".as_ref(), world)?;
    for remark in &imported.remarks {
        warn!("{remark}");
    }
    log::info!("{}", imported.summary());
    Ok(print(&imported.text, out))
}

/// Writes `text` to `out`, and returns the exit code. A closed pipe is not an error, but a full
/// disk is.
pub(crate) fn print(text: &str, out: &mut dyn Write) -> ExitCode {
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => {
            error!("cannot write to standard output: {error}");
            ExitCode::FAILURE
        }
    }
}

impl UsageError {
    fn of(see: Option<&'static str>, error: impl Into<String>) -> Self {
        Self { errors: vec![error.into()], see }
    }

    /// Writes the errors to `err` and returns the exit code. Ignores a failed write.
    pub fn report(&self, err: &mut dyn Write) -> ExitCode {
        let _ = err.write_all(self.to_string().as_bytes()).and_then(|()| err.flush());
        ExitCode::from(USAGE)
    }
}

impl fmt::Display for UsageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for error in self.errors.iter().take(ERRORS_MAX) {
            writeln!(f, "bellwether: {error}")?;
        }
        if let Some(more) = self.errors.len().checked_sub(ERRORS_MAX).filter(|n| *n > 0) {
            writeln!(f, "bellwether: and {more} more")?;
        }
        match self.see {
            Some(command) => writeln!(f, "See: bellwether help {command}"),
            None => writeln!(f, "See: bellwether help"),
        }
    }
}

fn agent_action(words: &[String]) -> Result<Invocation, String> {
    // This is no setting: in a file or a variable, it would keep the agent from ever starting.
    let options: Vec<String> = words.iter().filter(|word| *word != "--check").cloned().collect();
    let parsed = args::parse(settings::all(), &options)?;
    match parsed.free.first() {
        _ if parsed.wants_help => Ok(Invocation::Help(Some("agent"))),
        Some(word) => Err(format!("{} is not an option; an option starts with --", quoted(word))),
        None if options.len() < words.len() => Ok(Invocation::CheckAgent(parsed.given)),
        None => Ok(Invocation::Agent(parsed.given)),
    }
}

fn launcher_action(words: &[String]) -> Result<Invocation, String> {
    let parsed = args::parse(settings::LAUNCHER.iter(), words)?;
    match parsed.free.first() {
        _ if parsed.wants_help => Ok(Invocation::Help(Some("launcher"))),
        Some(word) => Err(format!("{} is not an option", quoted(word))),
        None => load::launcher(parsed.given)
            .map(|(settings, policy)| Invocation::Launcher(settings, policy)),
    }
}

fn check_config_action(line: &CommandLine) -> Result<Invocation, String> {
    match (line.args.first(), line.has("example")) {
        (Some(_), true) => Err("FILE cannot be used with --example".into()),
        (None, true) => Ok(Invocation::ExampleConfig),
        (file, false) => Ok(Invocation::CheckConfig(file.map(PathBuf::from))),
    }
}

fn completion_action(line: &CommandLine) -> Result<Invocation, String> {
    match (InteractiveShell::from_name(line.arg(0)), line.options.first()) {
        (Some(shell), None) => Ok(Invocation::Completion(shell)),
        (None, Some(_)) => Ok(Invocation::Candidates(line.clone())),
        (Some(_), Some((option, _))) => Err(format!("SHELL cannot be used with --{}", option.name)),
        (None, None) => Err("the shell must be bash, zsh or fish".into()),
    }
}

fn help_action(line: &CommandLine) -> Result<Invocation, String> {
    let Some((first, rest)) = line.args.split_first() else {
        return Ok(if line.has("all") { Invocation::HelpAll } else { Invocation::Help(None) });
    };
    if line.args == ["states"] {
        return Ok(Invocation::HelpStates);
    }
    match parser::find(first, rest).map_err(|error| error.errors.concat())? {
        Named::Family { name, .. } => Ok(Invocation::Help(Some(name))),
        Named::Command(row, words) => match words.first() {
            None => Ok(Invocation::Help(Some(row.command.name))),
            Some(word) => Err(format!("unexpected argument {}", quoted(word))),
        },
    }
}

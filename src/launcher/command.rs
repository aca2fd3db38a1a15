//! The command line of `bellwether-launcher`.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use bellwether_base::exec::{CALLER, REQUEST};
use bellwether_base::text::{escape_control, quoted};
use bellwether_sys::logger;
use getopts::{Matches, Options};
use log::LevelFilter;

use crate::programs::{self, LAUNCHER_PROGRAM, MAIN_PROGRAM};
use crate::reload::{self, Daemon};
use crate::{IDLE_EXIT, LauncherSettings, Resume};

const HELP: &str = "\
Usage: bellwether-launcher --data-dir DIR [--policy FILE]
       bellwether-launcher --data-dir DIR --after-stop
       bellwether-launcher reload --data-dir DIR

Runs the processes of the agent that keeps its data in DIR, as the users that
FILE names. See bellwether-launcher(8).
";

/// The exit code for a wrong command line.
const USAGE: u8 = 2;
/// The exit code of a shell for a program that it cannot execute.
const CANNOT_EXECUTE: u8 = 126;

#[derive(PartialEq, Eq, Debug)]
enum Command {
    Run(LauncherSettings, Option<PathBuf>),
    Reload(PathBuf),
    /// An order names the program of the launcher as the HTTP client. This process is a job or a
    /// caller then, and has the rights of its user.
    JobRequest,
    Help,
    Version,
}

/// Carries out the arguments after the name of the program, and returns the exit code.
pub fn main(args: &[OsString]) -> ExitCode {
    if let Some(code) = crate::supervise(args) {
        return code;
    }
    match parse(args) {
        Ok(Command::Run(settings, policy)) => {
            logger::start(LevelFilter::Info, false);
            if policy.is_some()
                && let Err(why) = programs::check_installation()
            {
                log::warn!(why:%; "the programs are installed wrongly; see bellwether-launcher(8)");
            }
            crate::run(&settings, policy)
        }
        Ok(Command::Reload(dir)) => reload(&dir),
        Ok(Command::JobRequest) => {
            let program = programs::program_beside(MAIN_PROGRAM);
            let error = programs::execute(&program, args);
            report(&format!("cannot execute {}: {error}", program.display()));
            ExitCode::from(CANNOT_EXECUTE)
        }
        Ok(Command::Help) => print(HELP),
        Ok(Command::Version) => print(&programs::launcher_version()),
        Err(message) => {
            report(&format!("{message}; see --help"));
            ExitCode::from(USAGE)
        }
    }
}

/// The arguments with which `bellwether-launcher` runs a launcher with these settings.
pub fn arguments(settings: &LauncherSettings, policy: Option<&Path>) -> Vec<OsString> {
    let mut args = vec!["--data-dir".into(), settings.dir.clone().into()];
    if settings.idle_exit.is_some() {
        args.insert(0, "launcher".into());
    }
    if let Some(policy) = policy {
        args.extend(["--policy".into(), policy.into()]);
    }
    if settings.after_stop {
        args.push("--after-stop".into());
    }
    if let Some(resume) = settings.resume {
        args.push(resume.option().into());
    }
    args
}

fn parse(args: &[OsString]) -> Result<Command, String> {
    if args == &REQUEST[1..] || args == &CALLER[1..] {
        return Ok(Command::JobRequest);
    }
    let mut options = Options::new();
    options.optopt("", "data-dir", "", "");
    options.optopt("", "policy", "", "");
    options.optopt("", "resume", "", "");
    options.optflag("", "after-stop", "");
    options.optflag("h", "help", "");
    options.optflag("", "version", "");
    let matches = options.parse(args).map_err(|error| error.to_string())?;
    if matches.opt_present("help") {
        return Ok(Command::Help);
    }
    if matches.opt_present("version") {
        return Ok(Command::Version);
    }
    let dir = path_option(&matches, "data-dir")?.ok_or("--data-dir: must be given")?;
    let policy = path_option(&matches, "policy")?;
    let after_stop = matches.opt_present("after-stop");
    let resume = match matches.opt_str("resume") {
        Some(state) => Some(Resume::parse(&state).ok_or("--resume: no number")?),
        None => None,
    };
    let words: Vec<&str> = matches.free.iter().map(String::as_str).collect();
    match words[..] {
        // With the word, the arguments mean the same as for `bellwether`.
        [] | ["launcher"] => {
            let is_service = words.is_empty() || policy.is_some();
            let idle_exit = if is_service { None } else { Some(IDLE_EXIT) };
            Ok(Command::Run(LauncherSettings { dir, idle_exit, resume, after_stop }, policy))
        }
        ["reload"] if policy.is_none() && resume.is_none() && !after_stop => {
            Ok(Command::Reload(dir))
        }
        ["reload"] => Err("reload takes only --data-dir".into()),
        [.., word] => Err(format!("{} is not an option", quoted(word))),
    }
}

fn path_option(matches: &Matches, option: &str) -> Result<Option<PathBuf>, String> {
    match matches.opt_str(option) {
        Some(text) if text.is_empty() => Err(format!("--{option}: must not be empty")),
        text => Ok(text.map(PathBuf::from)),
    }
}

fn reload(dir: &Path) -> ExitCode {
    let result = match reload::find(Daemon::LAUNCHER, dir).and_then(|daemon| daemon.reload()) {
        Ok(result) => result,
        Err(error) => {
            report(&error.to_string());
            return ExitCode::FAILURE;
        }
    };
    for warning in &result.warnings {
        report(&format!("warning: {warning}"));
    }
    for error in &result.errors {
        report(error);
    }
    if !result.errors.is_empty() {
        report(&Daemon::LAUNCHER.failure());
        return ExitCode::FAILURE;
    }
    print(&Daemon::LAUNCHER.success())
}

fn print(text: &str) -> ExitCode {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => ExitCode::FAILURE,
        Ok(()) | Err(_) => ExitCode::SUCCESS,
    }
}

fn report(message: &str) {
    // There is no other place to report that standard error is closed or full.
    let _ = writeln!(io::stderr(), "{LAUNCHER_PROGRAM}: {}", escape_control(message));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(dir: &str) -> LauncherSettings {
        LauncherSettings { dir: dir.into(), idle_exit: None, resume: None, after_stop: false }
    }

    #[test]
    fn a_command_line_is_understood_or_refused_with_its_cause() {
        let with_policy = || Ok(Command::Run(settings("/d"), Some("p".into())));
        let of_agent = LauncherSettings { idle_exit: Some(IDLE_EXIT), ..settings("/d") };
        for (line, wanted) in [
            ("--data-dir /d --policy p", with_policy()),
            ("launcher --policy=p --data-dir=/d", with_policy()),
            ("--data-dir /d", Ok(Command::Run(settings("/d"), None))),
            ("launcher --data-dir /d", Ok(Command::Run(of_agent, None))),
            ("reload --data-dir /d", Ok(Command::Reload("/d".into()))),
            ("job-request", Ok(Command::JobRequest)),
            ("job-caller", Ok(Command::JobRequest)),
            ("-h", Ok(Command::Help)),
            ("--version", Ok(Command::Version)),
            ("", Err("--data-dir: must be given")),
            ("--data-dir=", Err("--data-dir: must not be empty")),
            ("--data-dir /d --policy=", Err("--policy: must not be empty")),
            ("--data-dir /d --policy", Err("Argument to option 'policy' missing")),
            ("--data-dir /d --data-dir /e", Err("Option 'data-dir' given more than once")),
            ("--data-dir /d --resume=-1", Err("--resume: no number")),
            ("--data-dir /d --polcy p", Err("Unrecognized option: 'polcy'")),
            ("agent --data-dir /d", Err("\"agent\" is not an option")),
            ("job-request --data-dir /d", Err("\"job-request\" is not an option")),
            ("reload --data-dir /d --policy p", Err("reload takes only --data-dir")),
        ] {
            let args: Vec<OsString> = line.split_whitespace().map(Into::into).collect();
            assert_eq!(parse(&args), wanted.map_err(str::to_owned), "{line}");
        }
    }

    #[test]
    fn the_arguments_for_a_launcher_give_it_the_same_settings() {
        for dir in ["/d", "--help", "-", "a b=c", "reload"] {
            for resume in [None, Some(Resume::Check), Some(Resume::From(7))] {
                for (policy, after_stop, idle_exit) in [
                    (None, true, None),
                    (None, false, Some(IDLE_EXIT)),
                    (Some(PathBuf::from("--p")), false, None),
                ] {
                    let settings =
                        LauncherSettings { idle_exit, resume, after_stop, ..settings(dir) };
                    let args = arguments(&settings, policy.as_deref());
                    assert_eq!(parse(&args), Ok(Command::Run(settings, policy)));
                }
            }
        }
    }
}

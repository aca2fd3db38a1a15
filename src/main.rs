//! The program: the command line becomes an action, the action runs, and its end is the exit code.
#![forbid(unsafe_code)]

use std::process::ExitCode;

use bellwether::cli::{self, Invocation, Stream};
use bellwether::config::World;

fn main() -> ExitCode {
    let args: Vec<_> = std::env::args_os().skip(1).collect();
    if let Some(code) = bellwether_launcher::supervise(&args) {
        return code;
    }
    match cli::try_parse_from(args) {
        // The launcher may run as root, so its process does not even collect a `World`.
        Ok(Invocation::Launcher(settings, policy)) => cli::run_launcher(&settings, policy),
        Ok(action) => {
            cli::start_log(&action);
            cli::run(action, &World::real(), Stream::stdout(), &mut Stream::stderr())
        }
        Err(refusal) => refusal.report(&mut Stream::stderr()),
    }
}

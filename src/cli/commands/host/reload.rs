//! `bellwether reload`: sends SIGHUP to the agent or the launcher, and waits for the result.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use bellwether_base::text::escape_control;
use bellwether_launcher::reload::{self, Daemon};
use log::{error, warn};

use crate::command::CommandLine;
use crate::print;
use bellwether_agent as agent;
use bellwether_config::World;

/// The data directory of the packaged services.
pub(crate) const SERVICE_DATA_DIR: &str = "/var/lib/bellwether";

const AGENT: Daemon =
    Daemon { name: "agent", socket: agent::API_SOCKET, report_socket: agent::RELOAD_SOCKET };

/// Which daemon to reload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReloadCommand {
    data_dir: PathBuf,
    daemon: Daemon,
    dry_run: bool,
    has_default_dir: bool,
}

pub(crate) fn parse(line: &CommandLine) -> ReloadCommand {
    let data_dir = line.option("data-dir").unwrap_or(SERVICE_DATA_DIR).into();
    let daemon = if line.has("launcher") { Daemon::LAUNCHER } else { AGENT };
    ReloadCommand {
        data_dir,
        daemon,
        dry_run: line.is_dry_run(),
        has_default_dir: !line.has("data-dir"),
    }
}

/// Reloads the daemon, and logs its errors and warnings.
///
/// # Errors
/// If the reload has failed, or if its result is unknown.
pub(crate) fn run(
    command: &ReloadCommand,
    world: &World,
    out: &mut dyn Write,
) -> Result<ExitCode, String> {
    if command.has_default_dir && world.variable("BELLWETHER_ADDR").is_some() {
        warn!(
            "BELLWETHER_ADDR does not apply: reload is for {SERVICE_DATA_DIR}, or for --data-dir"
        );
    }
    let daemon = command.daemon;
    let found = reload::find(daemon, &command.data_dir).map_err(|error| error.to_string())?;
    if command.dry_run {
        let line =
            format!("The {}, process {}, would be reloaded.\n", daemon.name, found.pid.get());
        return Ok(print(&line, out));
    }
    let report = found.reload().map_err(|error| error.to_string())?;
    for warning in &report.warnings {
        warn!("{}", escape_control(warning));
    }
    for error in &report.errors {
        error!("{}", escape_control(error));
    }
    if !report.errors.is_empty() {
        return Err(daemon.failure());
    }
    Ok(print(&daemon.success(), out))
}

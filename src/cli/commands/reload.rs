//! `bellwether reload`: sends SIGHUP to the agent or the launcher, and waits for the result.

use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use log::{error, warn};

use bellwether_base::codec::Codec;
use bellwether_base::text::escape_control;
use bellwether_launcher as launcher;
use bellwether_launcher::ReloadReport;
use bellwether_sys::file::{Dir, wait_readable};
use bellwether_sys::process::{self, Pid};
use bellwether_sys::{unix_socket, user};

use crate::agent;
use crate::cli::command::CommandLine;
use crate::cli::print;

/// The data directory of the packaged services.
pub(in crate::cli) const SERVICE_DATA_DIR: &str = "/var/lib/bellwether";
/// How long to wait for the result.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How much of a report is read.
const REPORT_MAX_BYTES: u64 = 1024 * 1024;

/// Which daemon to reload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReloadCommand {
    data_dir: PathBuf,
    /// Whether it is the launcher instead of the agent.
    launcher: bool,
    dry_run: bool,
}

pub(in crate::cli) fn parse(line: &CommandLine) -> ReloadCommand {
    let data_dir = line.option("data-dir").unwrap_or(SERVICE_DATA_DIR).into();
    ReloadCommand { data_dir, launcher: line.has("launcher"), dry_run: line.is_dry_run() }
}

/// Reloads the daemon, and logs its errors and warnings.
///
/// # Errors
/// If the reload has failed, or if its result is unknown.
pub(in crate::cli) fn run(
    command: &ReloadCommand,
    out: &mut dyn Write,
) -> Result<ExitCode, String> {
    let (daemon, socket, report_socket) = if command.launcher {
        ("launcher", launcher::SOCKET, launcher::RELOAD_SOCKET)
    } else {
        ("agent", agent::API_SOCKET, agent::RELOAD_SOCKET)
    };
    let path = &command.data_dir;
    let found = Dir::open(path).and_then(|dir| Ok((find_daemon(&dir, socket)?, dir)));
    let (pid, dir) = found.map_err(|error| {
        let path = escape_control(&path.to_string_lossy());
        format!("cannot reach the {daemon} of {path}: {error}; see --data-dir")
    })?;
    if command.dry_run {
        let line = format!("The {daemon}, process {}, would be reloaded.\n", pid.get());
        return Ok(print(&line, out));
    }
    let listener = dir.unlink(report_socket).and_then(|_| unix_socket::bind(&dir, report_socket));
    let signalled = listener.and_then(|listener| process::hang_up(pid).map(|()| listener));
    let received = signalled.map(|listener| receive(&listener, TIMEOUT));
    // Best effort: the next reload replaces the socket.
    let _ = dir.unlink(report_socket);
    let report = received
        .map_err(|error| format!("cannot reload the {daemon}: {error}"))?
        .map_err(|error| format!("the {daemon} has reported no result: {error}; see its log"))?;
    report.warnings.iter().for_each(|warning| warn!("{}", escape_control(warning)));
    report.errors.iter().for_each(|error| error!("{}", escape_control(error)));
    if !report.errors.is_empty() {
        return Err(format!("the reload of the {daemon} has failed; it keeps running"));
    }
    Ok(print(&format!("The {daemon} was reloaded.\n"), out))
}

/// The process that listens on `socket`. Root accesses files as the owner of `dir` from then on.
fn find_daemon(dir: &Dir, socket: &str) -> io::Result<Pid> {
    let found = std::fs::metadata(dir.magic_path())?;
    if user::uid() == 0 && found.uid() != 0 {
        user::drop_groups()?;
        user::access_files_as(found.uid(), found.gid())?;
    }
    let stream = unix_socket::connect(dir, socket)?;
    // The owner of the directory could have made the name a link to another service.
    if !stream.peer_addr()?.as_pathname().is_some_and(|path| path.ends_with(socket)) {
        return Err(io::Error::other(format!("{socket} is the socket of another program")));
    }
    unix_socket::peer_process(&stream)?
        .ok_or_else(|| io::Error::other("it runs in another PID namespace"))
}

fn receive(listener: &UnixListener, timeout: Duration) -> io::Result<ReloadReport> {
    if !wait_readable(listener.as_fd(), timeout)? {
        return Err(io::ErrorKind::TimedOut.into());
    }
    let (stream, _) = listener.accept()?;
    stream.set_read_timeout(Some(timeout))?;
    let mut bytes = Vec::new();
    stream.take(REPORT_MAX_BYTES).read_to_end(&mut bytes)?;
    ReloadReport::from_bytes(&bytes).map_err(|error| io::Error::other(format!("it {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_report_is_shortened_and_a_missing_one_is_no_success() {
        let temp = tempfile::tempdir().unwrap();
        let dir = Dir::open(temp.path()).unwrap();
        let listener = unix_socket::bind(&dir, "report").unwrap();
        let missing = receive(&listener, Duration::from_millis(1));
        assert_eq!(missing.unwrap_err().kind(), io::ErrorKind::TimedOut);
        drop(unix_socket::connect(&dir, "report").unwrap());
        assert!(receive(&listener, TIMEOUT).is_err());
        let errors = vec!["e".to_owned(); 40];
        let warnings = vec!["w".to_owned()];
        ReloadReport { errors, warnings }.send(&dir, "report");
        let report = receive(&listener, TIMEOUT).unwrap();
        assert_eq!(report.errors[31..], ["e", "and 8 more"]);
        assert_eq!(report.warnings, ["w"]);
    }
}

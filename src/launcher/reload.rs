//! Sends SIGHUP to an agent or a launcher, and gets the result.
//!
//! A signal has no response. So the command `reload` listens on a socket in the data directory
//! before it sends the signal, and the daemon connects to it when it has reloaded.

use std::fmt;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_base::codec::{Codec, fields};
use bellwether_base::text::escape_control;
use bellwether_sys::file::{Dir, wait_readable};
use bellwether_sys::process::{self, Pid};
use bellwether_sys::{unix_socket, user};

/// How long to wait for the result.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How much of a report is read.
const REPORT_MAX_BYTES: u64 = 1024 * 1024;
/// Maximum number of errors, and of warnings, that are sent: a report must fit into the buffer of a
/// socket.
const MESSAGES_MAX: usize = 32;

/// A daemon that can be reloaded, with its sockets in the data directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Daemon {
    /// What messages call it.
    pub name: &'static str,
    /// The socket on which it listens.
    pub socket: &'static str,
    /// The socket to which it sends its report.
    pub report_socket: &'static str,
}

impl Daemon {
    /// The launcher.
    pub const LAUNCHER: Self =
        Self { name: "launcher", socket: crate::SOCKET, report_socket: crate::RELOAD_SOCKET };

    /// The line for a report without errors.
    pub fn success(self) -> String {
        format!("The {} was reloaded.\n", self.name)
    }

    /// The message for a report with errors.
    pub fn failure(self) -> String {
        format!("the reload of the {} has failed; it keeps running", self.name)
    }
}

/// The process of a daemon.
#[derive(Debug)]
pub struct RunningDaemon {
    /// Its process id.
    pub pid: Pid,
    daemon: Daemon,
    dir: Dir,
}

/// Why there is no report.
#[derive(Debug)]
pub enum ReloadError {
    /// No daemon was found in this directory.
    Unreachable(Daemon, PathBuf, io::Error),
    /// The signal was not sent.
    NotSignalled(Daemon, io::Error),
    /// The signal was sent, but its result is unknown.
    NoReport(Daemon, io::Error),
}

impl fmt::Display for ReloadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(daemon, dir, error) => {
                let dir = escape_control(&dir.to_string_lossy());
                write!(f, "cannot reach the {} of {dir}: {error}; see --data-dir", daemon.name)
            }
            Self::NotSignalled(daemon, error) => {
                write!(f, "cannot reload the {}: {error}", daemon.name)
            }
            Self::NoReport(daemon, error) => {
                write!(f, "the {} has reported no result: {error}; see its log", daemon.name)
            }
        }
    }
}

/// Finds the daemon of the data directory `path`. Root accesses files as the owner of that
/// directory from then on.
///
/// # Errors
/// If it does not run.
pub fn find(daemon: Daemon, path: &Path) -> Result<RunningDaemon, ReloadError> {
    let unreachable = |error| ReloadError::Unreachable(daemon, path.into(), error);
    let dir = Dir::open(path).map_err(unreachable)?;
    let pid = listening_process(&dir, daemon.socket).map_err(unreachable)?;
    Ok(RunningDaemon { pid, daemon, dir })
}

impl RunningDaemon {
    /// Sends the signal, and waits for the report.
    ///
    /// # Errors
    /// If none arrives.
    pub fn reload(&self) -> Result<ReloadReport, ReloadError> {
        let report = match self.signal() {
            Ok(listener) => receive(&listener, TIMEOUT)
                .map_err(|error| ReloadError::NoReport(self.daemon, error)),
            Err(error) => Err(ReloadError::NotSignalled(self.daemon, error)),
        };
        // Best effort: the next reload replaces the socket.
        let _ = self.dir.unlink(self.daemon.report_socket);
        report
    }

    fn signal(&self) -> io::Result<UnixListener> {
        self.dir.unlink(self.daemon.report_socket)?;
        let listener = unix_socket::bind(&self.dir, self.daemon.report_socket)?;
        process::hang_up(self.pid)?;
        Ok(listener)
    }
}

/// The result of a reload.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReloadReport {
    /// Why the reload has failed; empty if it has succeeded.
    pub errors: Vec<String>,
    /// What else needs attention.
    pub warnings: Vec<String>,
}

fields!(ReloadReport { errors, warnings });

impl ReloadReport {
    /// Sends the report to whoever listens on `socket` in `dir`. Never waits.
    pub fn send(&self, dir: &Dir, socket: &str) {
        // After a plain SIGHUP, nobody listens.
        if let Ok(mut stream) = mio::net::UnixStream::connect(dir.magic_path().join(socket))
            // A link must not make root write to another service.
            && let Ok(peer) = stream.peer_addr()
            && peer.as_pathname().is_some_and(|path| path.ends_with(socket))
        {
            let report = Self { errors: limited(&self.errors), warnings: limited(&self.warnings) };
            let _ = stream.write_all(&report.to_bytes());
        }
    }
}

fn limited(messages: &[String]) -> Vec<String> {
    let mut kept: Vec<String> = messages.iter().take(MESSAGES_MAX).cloned().collect();
    if messages.len() > MESSAGES_MAX {
        kept.push(format!("and {} more", messages.len() - MESSAGES_MAX));
    }
    kept
}

/// The process that listens on `socket`. Root accesses files as the owner of `dir` from then on.
fn listening_process(dir: &Dir, socket: &str) -> io::Result<Pid> {
    let metadata = std::fs::metadata(dir.magic_path())?;
    if user::uid() == 0 && metadata.uid() != 0 {
        user::drop_groups()?;
        user::access_files_as(metadata.uid(), metadata.gid())?;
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

//! The process that starts and watches the jobs of an agent.
//!
//! The launcher starts the processes that its agent orders, reads their output, enforces timeouts,
//! and keeps the result of each run until the agent has stored it on disk. It makes no scheduling
//! decisions and writes no data. It keeps running when its agent ends: jobs continue, and the next
//! agent gets a list of them. The steps to start a process are those of vixie cron's `do_command`.
//! The table of states follows s6-supervise.
//!
//! [`run`] is the launcher; an agent uses [`start`], [`connect`] and [`protocol`]. The program
//! `bellwether-launcher` is [`command::main`].
//!
//! # Where to start an audit
//!
//! The launcher may run as root, and does not trust its agent. Follow an order from the socket to
//! the process:
//!
//! | module | job |
//! |---|---|
//! | [`protocol`] | decodes the requests of the agent |
//! | `policy` | decides which users, units and secrets an order may have |
//! | `rights` | switches between the file access rights of the agent, a job and root |
//! | `table` | keeps the state of each run; uses no process, clock or socket |
//! | `secrets` | hands secrets to a run, and masks them in its output |
//! | `process` | starts, signals and measures the processes of runs |
//! | `unit` | starts and follows units of systemd |
//! | [`spool`] | writes the output of runs to files |
//! | `service` | the event loop that connects all these, and the upgrade in place |
#![forbid(unsafe_code)]

pub mod command;
mod policy;
mod process;
pub mod programs;
pub mod protocol;
pub mod reload;
mod rights;
mod secrets;
mod service;
pub mod spool;
mod table;
#[cfg(test)]
mod testing;
mod unit;

pub use policy::file::{POLICY_KEYS, ParsedPolicy, PolicyFile, PolicyKey, parse_policy};
pub use policy::grants::Grants;
pub use policy::secret_source::SecretGrant;
pub use process::spawner::JOB_UMASK;
pub use reload::ReloadReport;
pub use rights::AgentIds;
pub use service::upgrade_state::UpgradeState;
pub use spool::SpoolLimits;
pub use spool::directories::choose_spool;
pub use table::STOP_GRACE_MAX;
pub use unit::{decode_reply, supervise};

use std::ffi::CString;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use bellwether_sys::file::{Access, Dir};
use bellwether_sys::process::Pid;
use bellwether_sys::spawn::{Image, OrRoot, SpawnStep, StartError};
use bellwether_sys::{self as sys, file, limits, signal, spawn, unix_socket, user};

/// The name of the launcher's socket in the data directory.
pub const SOCKET: &str = "launcher.sock";
/// The socket to which the launcher sends a [`ReloadReport`].
pub const RELOAD_SOCKET: &str = "launcher.reload";
/// The file that a running launcher keeps locked.
pub const LOCK: &str = "launcher.lock";
/// The file with the launcher's process id, for people and scripts.
pub const PID: &str = "launcher.pid";
/// The log of a launcher that an agent has started.
pub const LOG: &str = "launcher.log";
/// How long a launcher continues to run when it has no agent and no runs.
pub const IDLE_EXIT: Duration = Duration::from_secs(60);

/// The settings of a launcher.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LauncherSettings {
    /// The data directory.
    pub dir: PathBuf,
    /// How long the launcher continues to run when it has no agent and no runs: [`IDLE_EXIT`] if an
    /// agent has started it. `None` if it is a separate service, which never exits by itself.
    pub idle_exit: Option<Duration>,
    /// What a launcher that replaces itself asks of the new program.
    pub resume: Option<Resume>,
    /// Whether to only clean up after the launcher of this service, which has ended.
    pub after_stop: bool,
}

/// What a new program does with the state of the launcher that it is to replace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resume {
    /// It only tells whether it can read the state, which is its standard input.
    Check,
    /// It continues with the state behind this descriptor.
    From(u32),
}

impl Resume {
    /// The option with which a launcher makes a new program take over, without its value.
    const OPTION: &str = "--resume=";

    /// Reads the value of the option.
    pub fn parse(text: &str) -> Option<Self> {
        if text == "check" { Some(Self::Check) } else { text.parse().ok().map(Self::From) }
    }

    fn option(self) -> String {
        match self {
            Self::Check => format!("{}check", Self::OPTION),
            Self::From(descriptor) => format!("{}{descriptor}", Self::OPTION),
        }
    }
}

/// Runs the launcher. Jobs run as its user unless there is a `policy`. Returns success when the
/// launcher has nothing left to do, or if another launcher already serves the directory. The
/// calling process must have one thread and no children.
pub fn run(settings: &LauncherSettings, policy: Option<PathBuf>) -> ExitCode {
    if settings.after_stop {
        return match process::cgroups::clean_up() {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                log::error!(why:% = error; "cannot disable the controllers of the cgroup");
                ExitCode::FAILURE
            }
        };
    }
    // The memory contains the secrets of jobs.
    if let Err(error) = sys::process::forbid_dumps() {
        log::error!(why:% = error; "cannot forbid core dumps");
        return ExitCode::FAILURE;
    }
    // Best effort: an agent starts the launcher as /proc/self/exe, so the process would otherwise
    // be called `exe`.
    let _ = sys::process::set_name(c"bellwether");
    let policy = policy.map(|path| PolicyFile { path });
    let dir = settings.dir.display();
    let upgrade_state = match settings.resume {
        None => Ok(None),
        Some(Resume::Check) => {
            return match UpgradeState::read(io::stdin()) {
                Ok(_) => ExitCode::SUCCESS,
                Err(error) => {
                    log::error!(why:% = error; "cannot read the state of the launcher");
                    ExitCode::FAILURE
                }
            };
        }
        Some(Resume::From(descriptor)) => UpgradeState::read_inherited(descriptor).map(Some),
    };
    match upgrade_state
        .and_then(|upgrade_state| service::Service::open(settings, policy, upgrade_state))
    {
        Ok(Some(mut service)) => {
            if let Err(error) = sys::service::notify("READY=1") {
                log::warn!(why:% = error; "cannot notify the service manager");
            }
            match service.serve() {
                Ok(()) => ExitCode::SUCCESS,
                Err(error) => {
                    log::error!(why:% = error; "the launcher cannot continue");
                    ExitCode::FAILURE
                }
            }
        }
        Ok(None) => {
            log::info!(dir:% = dir; "another launcher serves this directory");
            ExitCode::SUCCESS
        }
        Err(error) => {
            log::error!(dir:% = dir, why:% = error; "the launcher cannot start");
            sys::service::start_failure(sys::service::is_lasting(&error))
        }
    }
}

/// Starts a launcher for the data directory `dir` that outlives this process. It gets a session of
/// its own, `launcher.log` as its output, and the descriptor limit that this process was started
/// with. Returns when the new process has executed `exe`, which is usually `/proc/self/exe`. The
/// launcher opens its socket a moment later. Until then, [`connect`] fails with `NotFound` or
/// `ConnectionRefused`. The caller must reap the process with `sys::process::reap`, which does not
/// wait.
///
/// # Errors
/// The step that failed.
pub fn start(exe: &Path, dir: &Path) -> Result<Pid, StartError> {
    let at = |step| {
        move |error: io::Error| StartError { step, errno: error.raw_os_error().unwrap_or(0) }
    };
    let open_files = || {
        let log = Dir::open(dir)?.file(LOG, Access::Append)?;
        // The launcher needs an absolute path: its working directory is `/`, so that it does not
        // prevent the unmounting of a file system.
        Ok((log, file::empty()?, dir.canonicalize()?))
    };
    let (log, null, dir) = open_files().map_err(at(SpawnStep::Descriptors))?;
    let text =
        |bytes: &[u8]| CString::new(bytes).map_err(|error| at(SpawnStep::Exec)(error.into()));
    let image = Image {
        paths: vec![text(exe.as_os_str().as_bytes())?],
        words: vec![
            c"bellwether".into(),
            c"launcher".into(),
            c"--data-dir".into(),
            text(dir.as_os_str().as_bytes())?,
        ],
        env: Vec::new(),
        directory: c"/".into(),
        or_root: OrRoot::Never,
        umask: 0o077,
        descriptors: limits::original_descriptors().map_err(at(SpawnStep::Limits))?,
        limits: Vec::new(),
        nice: None,
        user: None,
        new_file: None,
        signals: signal::Changed::now(),
    };
    let spawned = spawn::spawn(image, null.as_fd(), log.as_fd())?;
    match spawned.report.wait() {
        Ok(()) => Ok(spawned.pid),
        Err(error) => {
            // Reap the process, so that it does not remain a zombie. It exits immediately after its
            // report, so this loop is short.
            while let Ok(None) = sys::process::reap(spawned.pid) {
                std::thread::yield_now();
            }
            Err(error)
        }
    }
}

/// Connects to the launcher that serves `dir`, and returns a stream that does not block. The agent
/// then sends [`protocol::encode_hello`], and reads with a [`protocol::EventReader`].
///
/// # Errors
/// `NotFound` or `ConnectionRefused` if there is no launcher, `PermissionDenied` if another user
/// listens there.
pub fn connect(dir: &Dir) -> io::Result<UnixStream> {
    let stream = unix_socket::connect(dir, SOCKET)?;
    if is_trusted(unix_socket::peer_uid(&stream)?) { Ok(stream) } else { Err(other_user()) }
}

/// Whether a process of the user `uid` may be at the other end of a connection. Only the current
/// user and root may.
fn is_trusted(uid: u32) -> bool {
    uid == 0 || uid == user::uid()
}

fn other_user() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "the other end belongs to another user")
}

#[cfg(test)]
mod tests;

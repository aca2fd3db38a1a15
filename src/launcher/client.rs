//! How an agent starts its launcher and connects to it. This code runs in the agent.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::Path;

use bellwether_base::exec::order::Discarded;
use bellwether_sys::file::{Access, Dir};
use bellwether_sys::process::{self, Pid};
use bellwether_sys::spawn::{Image, SpawnStep, StartError};
use bellwether_sys::{file, limits, signal, spawn, unix_socket};

use crate::rights::{is_trusted, other_user};
use crate::{LOG, SOCKET};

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
    let open_error = |error| start_error(SpawnStep::Descriptors, &error);
    let log = open_log(dir).map_err(open_error)?;
    let null = file::empty().map_err(open_error)?;
    // The launcher needs an absolute path: its working directory is `/`, so that it does not
    // prevent the unmounting of a file system.
    let dir = dir.canonicalize().map_err(open_error)?;
    let image = Image {
        paths: vec![c_path(exe)?],
        words: vec![c"bellwether".into(), c"launcher".into(), c"--data-dir".into(), c_path(&dir)?],
        env: Vec::new(),
        directory: c"/".into(),
        falls_back_to_root: false,
        umask: 0o077,
        descriptors: limits::original_descriptors()
            .map_err(|error| start_error(SpawnStep::Limits, &error))?,
        limits: Vec::new(),
        nice: None,
        user: None,
        new_file: None,
        discarded: Discarded::default(),
        signals: signal::Changed::now(),
    };
    let spawned = spawn::spawn(image, null.as_fd(), log.as_fd())?;
    match spawned.report.wait() {
        Ok(()) => Ok(spawned.pid),
        Err(error) => {
            // Reap the process, so that it does not remain a zombie. It exits immediately after its
            // report, so this loop is short.
            while let Ok(None) = process::reap(spawned.pid) {
                std::thread::yield_now();
            }
            Err(error)
        }
    }
}

/// Connects to the launcher that serves `dir`, and returns a stream that does not block. The agent
/// then sends [`encode_hello`](crate::protocol::encode_hello), and reads with an
/// [`EventReader`](crate::protocol::EventReader).
///
/// # Errors
/// `NotFound` or `ConnectionRefused` if there is no launcher, `PermissionDenied` if another user
/// listens there.
pub fn connect(dir: &Dir) -> io::Result<UnixStream> {
    let stream = unix_socket::connect(dir, SOCKET)?;
    if is_trusted(unix_socket::peer_uid(&stream)?) { Ok(stream) } else { Err(other_user()) }
}

fn open_log(dir: &Path) -> io::Result<File> {
    Dir::open(dir)?.file(LOG, Access::Append)
}

fn c_path(path: &Path) -> Result<CString, StartError> {
    let bytes = path.as_os_str().as_bytes();
    CString::new(bytes).map_err(|_| StartError { step: SpawnStep::Exec, errno: 0 })
}

fn start_error(step: SpawnStep, error: &io::Error) -> StartError {
    StartError { step, errno: error.raw_os_error().unwrap_or(0) }
}

//! Runs a function in a copy of this process. Unlike a thread, it can be killed if it hangs.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::fs::FileExt;

use rustix::process::{Signal, set_parent_process_death_signal};

use super::process::{Pid, PidFd};
use super::signal::FatalSignal;
use super::{check, file, spawn};

/// The descriptor of the output in the child.
const OUTPUT_FD: RawFd = 3;

/// A child process, which is killed when this is dropped. The caller must reap it.
#[derive(Debug)]
pub struct Task {
    pid: Pid,
    process: PidFd,
    output: File,
}

impl Task {
    /// Calls `body` with a file for its output. The child has only that and the standard
    /// descriptors, so `body` must use no others. The calling process must have one thread.
    ///
    /// # Errors
    /// Those of memfd_create(2), fork(2) and pidfd_open(2).
    pub fn start(body: impl FnOnce(&mut File)) -> io::Result<Self> {
        let output = file::anonymous()?;
        // SAFETY: the caller must have no other thread, so the child finds no lock held.
        let forked = check(unsafe { libc::fork() })?;
        let Some(pid) = Pid::new(forked.unsigned_abs()) else {
            // fork(2) has returned 0.
            run_child(&output, body)
        };
        let process = PidFd::open(pid)?.ok_or(io::ErrorKind::NotFound)?;
        Ok(Self { pid, process, output })
    }

    /// The child.
    pub fn pid(&self) -> Pid {
        self.pid
    }

    /// What the child has written so far.
    ///
    /// # Errors
    /// Those of fstat(2) and pread(2).
    pub fn output(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.output.metadata()?.len() as usize];
        self.output.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        let _ = self.process.signal(FatalSignal::Kill);
    }
}

/// The code of the child after fork(2).
fn run_child(output: &File, body: impl FnOnce(&mut File)) -> ! {
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
    // SAFETY: the child never returns to the owners of the descriptors that it replaces or closes.
    let duplicate = unsafe { libc::dup2(output.as_raw_fd(), OUTPUT_FD) };
    if duplicate == OUTPUT_FD {
        spawn::close_above(OUTPUT_FD);
        // SAFETY: the descriptor is open, and nothing else in the child uses it.
        let mut output = unsafe { File::from_raw_fd(OUTPUT_FD) };
        body(&mut output);
    }
    // SAFETY: ends the child without running destructors or exit handlers.
    unsafe { libc::_exit(0) }
}

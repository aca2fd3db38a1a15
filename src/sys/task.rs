//! Runs a function in a copy of this process. Unlike a thread, it can be killed if it hangs.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::fs::FileExt;

use rustix::process::{Signal, kill_process, set_parent_process_death_signal};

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
    /// Those of memfd_create(2), fork(2) and pidfd_open(2). After the last, the child is killed,
    /// and the caller must still reap it.
    pub fn start(body: impl FnOnce(&mut File)) -> io::Result<Self> {
        let output = file::anonymous()?;
        // SAFETY: the caller must have no other thread, so the child finds no lock held.
        let forked = check(unsafe { libc::fork() })?;
        let Some(pid) = Pid::new(forked.unsigned_abs()) else {
            // fork(2) has returned 0.
            run_child(&output, body)
        };
        match PidFd::open(pid) {
            Ok(Some(process)) => Ok(Self { pid, process, output }),
            Ok(None) => Err(io::ErrorKind::NotFound.into()),
            Err(error) => {
                // The child is not reaped yet, so no other process has its number.
                let _ = kill_process(pid.0, Signal::KILL);
                Err(error)
            }
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{self, ResourceLimit};

    #[test]
    fn a_child_for_which_there_is_no_handle_is_killed() {
        let code = spawn::in_fork(|| {
            // SAFETY: the argument is a number. The signal ends a test that would wait for ever.
            unsafe { libc::alarm(10) };
            // The output gets the last descriptor.
            let limit = ResourceLimit { soft: 4, ..limits::descriptors().unwrap() };
            limits::set_descriptors(limit).unwrap();
            let started = Task::start(|_| std::thread::park());
            assert_eq!(started.unwrap_err().raw_os_error(), Some(libc::EMFILE));
            let mut status = 0;
            // SAFETY: the kernel writes one number into `status`.
            check(unsafe { libc::wait(&raw mut status) }).unwrap();
            assert_eq!(libc::WTERMSIG(status), libc::SIGKILL);
        });
        assert_eq!(code, 0);
    }
}

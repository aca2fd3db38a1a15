//! The operating system: the only module that names `libc`, and the only one with `unsafe`.
//!
//! Most system calls come from rustix. This module adds the calls that rustix lacks, and those that
//! a child may make between clone(2) and execve(2). The comment on each `unsafe` block explains why
//! no argument can make the call unsound. The only state in this module is the descriptor limit
//! with which the process was started, and the log.

#[cfg(not(all(target_os = "linux", target_pointer_width = "64")))]
compile_error!("bellwether needs Linux on a 64-bit processor");

pub mod cgroup;
pub mod clock;
mod direct;
pub mod file;
pub mod limits;
#[cfg(any(test, feature = "testing"))]
pub mod log_capture;
pub mod logger;
pub mod path;
pub mod process;
pub mod procfs;
pub mod service;
pub mod signal;
pub mod spawn;
pub mod task;
pub mod tcp;
pub mod unix_socket;
pub mod user;
pub mod watch;

use std::io;

/// The errno(3) for a resource limit that was reached. A later attempt may succeed.
pub const EAGAIN: i32 = libc::EAGAIN;

/// Converts the result of a C function that returns -1 for an error.
fn check(result: libc::c_int) -> io::Result<libc::c_int> {
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// Repeats `call` for as long as a signal interrupts it.
fn retry<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// The name of this host; empty if it is not valid UTF-8.
pub fn hostname() -> String {
    rustix::system::uname().nodename().to_str().unwrap_or_default().to_owned()
}

/// How many characters a line of the terminal at standard output has; `None` if it is no terminal.
pub fn terminal_columns() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(io::stdout()).ok()?;
    Some(usize::from(size.ws_col)).filter(|&columns| columns > 0)
}

fn invalid(message: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

/// Random numbers of the kernel, getrandom(2).
pub mod random {
    use std::io;

    use rustix::io::retry_on_intr;
    use rustix::rand::{GetRandomFlags, getrandom};

    /// Fills `buffer` with random bytes. Blocks only in the first moments after the system has
    /// booted.
    ///
    /// # Errors
    /// Those of getrandom(2): none on a kernel since 3.17.
    pub fn fill(buffer: &mut [u8]) -> io::Result<()> {
        let mut done = 0;
        while done < buffer.len() {
            done += retry_on_intr(|| getrandom(&mut buffer[done..], GetRandomFlags::empty()))?;
        }
        Ok(())
    }

    /// 64 random bits.
    ///
    /// # Errors
    /// Those of [`fill`].
    pub fn u64() -> io::Result<u64> {
        let mut bytes = [0; 8];
        fill(&mut bytes)?;
        Ok(u64::from_le_bytes(bytes))
    }

    /// 32 random bits.
    ///
    /// # Errors
    /// Those of [`fill`].
    pub fn u32() -> io::Result<u32> {
        let mut bytes = [0; 4];
        fill(&mut bytes)?;
        Ok(u32::from_le_bytes(bytes))
    }

    #[cfg(test)]
    mod tests {
        #[test]
        fn numbers_differ_and_a_large_buffer_is_filled_to_its_end() {
            assert_ne!(super::u64().unwrap(), super::u64().unwrap());
            let mut buffer = vec![0; 4_096];
            super::fill(&mut buffer).unwrap();
            assert!(buffer[4_000..].iter().any(|&byte| byte != 0));
            super::fill(&mut []).unwrap();
        }
    }
}

//! The operating system: the only crate that names `libc`, and the only one with `unsafe`.
//!
//! Most system calls come from rustix. This crate adds the calls that rustix lacks, and those that
//! a child may make between clone(2) and execve(2). The comment on each `unsafe` block explains why
//! no argument can make the call unsound. The only state in this crate is the descriptor limit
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
pub mod random;
pub mod service;
pub mod signal;
pub mod spawn;
pub mod task;
pub mod tcp;
pub mod unix_socket;
pub mod user;
pub mod watch;

use std::ffi::{CString, c_char};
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
    if size.ws_col == 0 { None } else { Some(usize::from(size.ws_col)) }
}

/// Pointers to `strings` and then a null pointer, as execve(2) takes them.
fn null_terminated(strings: &[CString]) -> Vec<*const c_char> {
    strings.iter().map(|string| string.as_ptr()).chain([std::ptr::null()]).collect()
}

fn invalid(message: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

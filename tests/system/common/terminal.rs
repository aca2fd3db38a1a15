//! Runs a program at a terminal of its own, as a person does.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Command, Stdio};

/// Runs `command` at a terminal with this many columns. Returns its exit code and all that it has
/// printed, with simple line ends.
#[track_caller]
pub(crate) fn at_terminal(command: &mut Command, columns: u16) -> (Option<i32>, String) {
    typing_at_terminal(command, columns, None)
}

/// Like [`at_terminal`]. With `input`, the terminal is standard input too, and this is typed there.
#[track_caller]
pub(crate) fn typing_at_terminal(
    command: &mut Command,
    columns: u16,
    input: Option<&str>,
) -> (Option<i32>, String) {
    let (mut master, slave) = open_terminal(columns);
    if let Some(input) = input {
        command.stdin(slave.try_clone().expect("a second descriptor"));
        master.write_all(input.as_bytes()).expect("the terminal takes a line");
    }
    command.stdout(slave.try_clone().expect("a second descriptor")).stderr(slave);
    let mut child = command.spawn().expect("the program can be started");
    // The terminal ends when nobody has it open.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut bytes = Vec::new();
    // Linux reports the end as an error.
    let _ = master.read_to_end(&mut bytes);
    let status = child.wait().expect("it ends");
    (status.code(), String::from_utf8_lossy(&bytes).replace("\r\n", "\n"))
}

/// The master and the slave of a new terminal. Those of openpty(3) lack `O_CLOEXEC`, so that the
/// processes of other tests would keep them open.
fn open_terminal(columns: u16) -> (File, File) {
    let mut options = File::options();
    options.read(true).write(true).custom_flags(libc::O_NOCTTY);
    let master = options.open("/dev/ptmx").expect("a terminal can be opened");
    let size = libc::winsize { ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: reads one winsize.
    assert_eq!(unsafe { libc::ioctl(master.as_raw_fd(), libc::TIOCSWINSZ, &raw const size) }, 0);
    // SAFETY: takes a number.
    assert_eq!(unsafe { libc::unlockpt(master.as_raw_fd()) }, 0);
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    // SAFETY: takes numbers only.
    let slave = unsafe { libc::ioctl(master.as_raw_fd(), libc::TIOCGPTPEER, flags) };
    assert!(slave >= 0, "a terminal has a slave");
    // SAFETY: the call above has just created the descriptor.
    (master, unsafe { File::from_raw_fd(slave) })
}

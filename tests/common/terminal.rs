//! Runs a program at a terminal of its own, as a person does.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::FromRawFd;
use std::process::{Command, Stdio};
use std::ptr::null_mut;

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
    let size = libc::winsize { ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    let mut master = -1;
    let mut slave = -1;
    // SAFETY: writes two descriptors, and reads `size`; the others may be null.
    let opened = unsafe {
        libc::openpty(&raw mut master, &raw mut slave, null_mut(), null_mut(), &raw const size)
    };
    assert_eq!(opened, 0, "a terminal can be opened");
    // SAFETY: openpty(3) has just created the descriptor.
    let mut master = unsafe { File::from_raw_fd(master) };
    // SAFETY: the same.
    let slave = unsafe { File::from_raw_fd(slave) };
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

//! Messages to the service manager that has started this process, sd_notify(3).

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process::ExitCode;
use std::time::Duration;

/// `EX_CONFIG` of sysexits(3), which systemd shows as `CONFIG`.
pub(crate) const LASTING: u8 = 78;

/// Sends `state`, such as `READY=1`, to the service manager that started this process. Returns
/// whether there is one.
///
/// # Errors
/// When the service manager cannot be reached. The caller may log that and continue.
pub fn notify(state: &str) -> io::Result<bool> {
    let Some(address) = notify_socket() else { return Ok(false) };
    send(&address, state)?;
    Ok(true)
}

/// The address of the service manager, if one has started this process.
fn notify_socket() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET").filter(|address| !address.is_empty())
}

fn send(address: &OsStr, state: &str) -> io::Result<()> {
    let address = match address.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        path => SocketAddr::from_pathname(OsStr::from_bytes(path))?,
    };
    let socket = UnixDatagram::unbound()?;
    // A service manager that hangs must not block the event loop.
    socket.set_nonblocking(true)?;
    socket.send_to_addr(state.as_bytes(), &address)?;
    Ok(())
}

/// The exit code of a process that cannot start: [`LASTING`] under a service manager if another
/// start would fail for the same reason, and otherwise 1.
pub fn start_failure(is_lasting: bool) -> ExitCode {
    let is_managed = notify_socket().is_some();
    if is_managed && is_lasting { ExitCode::from(LASTING) } else { ExitCode::FAILURE }
}

/// Whether `error` lasts until a person mends its cause. Others may pass, such as an address that
/// does not exist yet while the system boots.
pub fn is_lasting(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::AddrInUse
            | io::ErrorKind::AlreadyExists
            | io::ErrorKind::InvalidData
            | io::ErrorKind::InvalidInput
            | io::ErrorKind::NotADirectory
            | io::ErrorKind::NotFound
            | io::ErrorKind::PermissionDenied
            | io::ErrorKind::ReadOnlyFilesystem
    )
}

/// The longest interval that the service manager allows between two `WATCHDOG=1`,
/// sd_watchdog_enabled(3); `None` if it does not ask this process for them.
pub fn watchdog() -> Option<Duration> {
    let limit_us = std::env::var("WATCHDOG_USEC").ok();
    let pid = std::env::var("WATCHDOG_PID").ok();
    watchdog_of(limit_us, pid, std::process::id())
}

fn watchdog_of(limit_us: Option<String>, pid: Option<String>, own_pid: u32) -> Option<Duration> {
    if pid.is_some_and(|pid| pid.parse() != Ok(own_pid)) {
        return None;
    }
    match limit_us?.parse() {
        Ok(0) | Err(_) => None,
        Ok(limit_us) => Some(Duration::from_micros(limit_us)),
    }
}

/// Whether standard error is connected to the journal. `JOURNAL_STREAM` alone does not say so,
/// because a process inherits it even if its output is redirected; see systemd.exec(5).
pub fn is_stderr_journal() -> bool {
    std::env::var("JOURNAL_STREAM").is_ok_and(|stream| is_stream(&stream, io::stderr().as_fd()))
}

/// Whether `stream` is the `DEVICE:INODE` of `fd`.
fn is_stream(stream: &str, fd: BorrowedFd<'_>) -> bool {
    let Ok(stat) = rustix::fs::fstat(fd) else { return false };
    stream == format!("{}:{}", stat.st_dev, stat.st_ino)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn a_stream_is_identified_by_device_and_inode() {
        let file = tempfile::tempfile().unwrap();
        let found = file.metadata().unwrap();
        let device = found.dev();
        let inode = found.ino();
        for (stream, expected) in [
            (format!("{device}:{inode}"), true),
            (format!("{device}:{}", inode + 1), false),
            (format!("{}:{inode}", device + 1), false),
            (format!("{device}:{inode}:"), false),
            (String::new(), false),
        ] {
            assert_eq!(is_stream(&stream, file.as_fd()), expected, "{stream}");
        }
    }

    #[test]
    fn a_watchdog_is_for_the_process_that_it_names() {
        let text = |text: &str| Some(text.to_owned());
        let half = Some(Duration::from_millis(500));
        for (limit, pid, expected) in [
            (None, None, None),
            (text("500000"), None, half),
            (text("500000"), text("7"), half),
            (text("500000"), text("8"), None),
            (text("500000"), text("x"), None),
            (text("0"), None, None),
            (text("-1"), None, None),
            (text(""), None, None),
            (text("18446744073709551616"), None, None),
        ] {
            assert_eq!(watchdog_of(limit.clone(), pid.clone(), 7), expected, "{limit:?} {pid:?}");
        }
    }

    fn check_message(listener: &UnixDatagram, address: &OsStr) {
        send(address, "READY=1\nSTATUS=up").unwrap();
        let mut buffer = [0; 64];
        let length = listener.recv(&mut buffer).unwrap();
        assert_eq!(&buffer[..length], b"READY=1\nSTATUS=up");
    }

    #[test]
    fn a_message_reaches_a_path_and_an_abstract_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        check_message(&UnixDatagram::bind(&path).unwrap(), path.as_os_str());

        let name = format!("bellwether-test-{:x}", crate::random::u64().unwrap());
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let listener = UnixDatagram::bind_addr(&address).unwrap();
        check_message(&listener, OsStr::new(&format!("@{name}")));
        drop(listener);
        assert!(send(OsStr::new(&format!("@{name}")), "READY=1").is_err());
    }
}

//! Finds the person behind `sudo`: the user who has logged in, from whom the client of a Unix
//! socket descends.
//!
//! pam_loginuid(8) gives that ID to the kernel at a login, and `sudo` and `su` leave it as it is.
//! It goes into the audit log, and gives no right.

use std::fs;
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::io::Errno;

use bellwether_sys::file::wait_readable;
use bellwether_sys::{unix_socket, user};

use super::user_ids::is_distinct;

/// The login ID of a process that descends from no login.
const UNSET: u32 = u32::MAX;

/// The user who has logged in, if the client, which runs as `uid`, is another one.
pub(super) fn login_of(stream: &impl AsFd, uid: u32) -> Option<u32> {
    // A process without a login ID may choose any, so the job of a person could blame a colleague.
    if !user::is_system(uid) {
        return None;
    }
    let pid = unix_socket::peer_process(stream).ok()??.get();
    let login = fs::read_to_string(format!("/proc/{pid}/loginuid")).ok()?.parse().ok()?;
    if login == UNSET || login == uid || !is_distinct(login) {
        return None;
    }
    still_runs(stream, pid, uid).then_some(login)
}

/// Whether `pid` is still the client's. If that has ended, another process may have its ID.
fn still_runs(stream: &impl AsFd, pid: u32, uid: u32) -> bool {
    match unix_socket::peer_pidfd(stream) {
        Ok(process) => wait_readable(process.as_fd(), Duration::ZERO).is_ok_and(|ended| !ended),
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NOPROTOOPT) => {
            effective_user(pid) == Some(uid)
        }
        Err(_) => false,
    }
}

fn effective_user(pid: u32) -> Option<u32> {
    let status = fs::read(format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let users = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
    users.split_ascii_whitespace().nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::{UnixListener, UnixStream};
    use std::process::{self, Command};

    use super::*;
    use bellwether_needs::{Need, has};

    #[test]
    fn a_client_that_has_ended_is_not_taken_for_the_next_process_with_its_id() {
        if !has(&[Need::Program("curl")]) {
            return;
        }
        let (own, _) = UnixStream::pair().unwrap();
        assert!(still_runs(&own, process::id(), user::uid()));
        assert_eq!(effective_user(process::id()), Some(user::uid()));

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        let mut curl = Command::new("curl");
        curl.args(["-qs", "--noproxy", "*", "--unix-socket"]).arg(&path).arg("http://localhost/");
        let mut client = curl.spawn().unwrap();
        let (stream, _) = listener.accept().unwrap();
        client.kill().unwrap();
        client.wait().unwrap();
        // Process 1 stands for the one that has got the ID. Older kernels show only its user.
        let is_old = unix_socket::peer_pidfd(&own).is_err();
        let uid = effective_user(1).unwrap_or(0) + u32::from(is_old);
        assert!(!still_runs(&stream, 1, uid));
    }
}

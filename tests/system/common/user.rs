//! Lets tests that run as root act as another user, and those of another user act as root.

use std::io;
use std::thread;

/// A user that owns nothing.
pub(crate) const NOBODY: u32 = 65_534;

/// A shell command for a mount namespace. Jobs start in the home of their user, and root of a user
/// namespace may be unable to enter that of the real root. Then this puts an empty one there.
pub(crate) const OPEN_HOME_OF_ROOT: &str = "(cd ~root 2>/dev/null) || mount -t tmpfs home ~root";

/// Runs `what` as the user `uid`, without supplementary groups. Call this only as root.
///
/// In the kernel, each thread has its own user; only glibc changes all threads of a process
/// together. So `what` runs in a new thread, which changes its user with direct system calls.
/// Sockets that it opens belong to that user.
#[track_caller]
pub(crate) fn as_user<T: Send>(uid: u32, what: impl FnOnce() -> T + Send) -> T {
    let other = || {
        become_user(uid).expect("root can be anybody");
        what()
    };
    match thread::scope(|scope| scope.spawn(other).join()) {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    }
}

fn become_user(uid: u32) -> io::Result<()> {
    // SAFETY: a count of zero makes the kernel read nothing from the null pointer.
    check(unsafe { libc::syscall(libc::SYS_setgroups, 0usize, std::ptr::null::<libc::gid_t>()) })?;
    // SAFETY: takes numbers only. It is the last system call that needs root but one.
    check(unsafe { libc::syscall(libc::SYS_setresgid, uid, uid, uid) })?;
    // SAFETY: takes numbers only.
    check(unsafe { libc::syscall(libc::SYS_setresuid, uid, uid, uid) })
}

fn check(result: libc::c_long) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

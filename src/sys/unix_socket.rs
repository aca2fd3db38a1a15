//! Unix sockets in an open directory, whose path may be longer than the 108 bytes of `sun_path`.

use std::ffi::OsStr;
use std::fs::Permissions;
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use super::file::{Dir, FILE_MODE, parent_of};
use super::process::Pid;
use super::{check, invalid, user};

/// Permission bits of a socket to which every user can connect.
const SHARED_MODE: u32 = 0o666;

/// Listens on `name` in `dir`. The listener does not block, and only the user of this process can
/// connect to it. The caller must first remove an old socket file, and must hold a lock that
/// guarantees that no other process listens there.
///
/// # Errors
/// Those of bind(2) and listen(2).
pub fn bind(dir: &Dir, name: &str) -> io::Result<UnixListener> {
    bind_with(dir, name, FILE_MODE)
}

/// Listens on `path`, where every user can connect. The listener does not block. Replaces a socket
/// on which nobody listens any more.
///
/// # Errors
/// `AddrInUse` if a process listens there, or if the file is no socket; else those of open(2),
/// bind(2) and listen(2).
pub fn bind_shared(path: &Path) -> io::Result<UnixListener> {
    let Some(name) = path.file_name().and_then(OsStr::to_str) else {
        return Err(invalid("no file name"));
    };
    let dir = Dir::open(parent_of(path).unwrap_or(Path::new(".")))?;
    remove_stale_socket(&dir, name)?;
    bind_with(&dir, name, SHARED_MODE)
}

/// Removes `name` if it is a socket on which no process listens.
fn remove_stale_socket(dir: &Dir, name: &str) -> io::Result<()> {
    let is_socket = dir.metadata(name)?.is_some_and(|metadata| metadata.is_socket);
    if is_socket
        && let Err(error) = connect(dir, name)
        && error.kind() == io::ErrorKind::ConnectionRefused
    {
        dir.unlink(name)?;
    }
    Ok(())
}

fn bind_with(dir: &Dir, name: &str, mode: u32) -> io::Result<UnixListener> {
    let listener = UnixListener::bind(path_of(dir, name)?)?;
    // Whoever may write to the directory could have put a link in the place of the socket.
    let socket = dir.entry(name)?;
    if !socket.metadata()?.file_type().is_socket() {
        return Err(io::ErrorKind::AddrInUse.into());
    }
    std::fs::set_permissions(socket.magic_path(), Permissions::from_mode(mode))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Connects to `name` in `dir`. The stream does not block.
///
/// # Errors
/// Those of connect(2): `NotFound` and `ConnectionRefused` when no process listens.
pub fn connect(dir: &Dir, name: &str) -> io::Result<UnixStream> {
    let stream = UnixStream::connect(path_of(dir, name)?)?;
    stream.set_nonblocking(true)?;
    Ok(stream)
}

/// Two connected sockets of the type `SOCK_SEQPACKET`, which block. Each message arrives whole, and
/// a read returns 0 when the other end is closed.
///
/// # Errors
/// Those of socketpair(2).
pub fn packet_pair() -> io::Result<[UnixDatagram; 2]> {
    let mut fds = [-1; 2];
    let kind = libc::SOCK_SEQPACKET | libc::SOCK_CLOEXEC;
    // SAFETY: the kernel writes two numbers into `fds`.
    check(unsafe { libc::socketpair(libc::AF_UNIX, kind, 0, fds.as_mut_ptr()) })?;
    // SAFETY: the kernel has opened the descriptors for this call, so nothing else owns them.
    Ok(fds.map(|fd| unsafe { UnixDatagram::from_raw_fd(fd) }))
}

/// The user that the process at the other end had when the connection was made.
///
/// # Errors
/// Those of getsockopt(2).
pub fn peer_uid(stream: &impl AsFd) -> io::Result<u32> {
    Ok(peer_credentials(stream)?.uid)
}

/// All groups that the process at the other end had when the connection was made.
///
/// # Errors
/// Those of getsockopt(2).
pub fn peer_groups(stream: &impl AsFd) -> io::Result<Vec<u32>> {
    let mut groups = vec![0u32; user::GROUPS_MAX];
    let count = read_option(stream, libc::SO_PEERGROUPS, &mut groups)?;
    groups.truncate(count);
    groups.push(peer_credentials(stream)?.gid);
    Ok(groups)
}

/// The process that made the connection at the other end, or listened there; `None` if it is in
/// another PID namespace.
///
/// # Errors
/// Those of getsockopt(2).
pub fn peer_process(stream: &impl AsFd) -> io::Result<Option<Pid>> {
    let credentials = peer_credentials(stream)?;
    Ok(Pid::new(credentials.pid.unsigned_abs()))
}

/// A descriptor that is readable once the process of [`peer_process`] has ended.
///
/// # Errors
/// Those of getsockopt(2): `ENOPROTOOPT` before Linux 6.5.
pub fn peer_pidfd(stream: &impl AsFd) -> io::Result<OwnedFd> {
    let mut fd = [-1];
    read_option(stream, libc::SO_PEERPIDFD, &mut fd)?;
    // SAFETY: the kernel has opened the descriptor for this call, so nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(fd[0]) })
}

fn peer_credentials(stream: &impl AsFd) -> io::Result<libc::ucred> {
    let mut credentials = [libc::ucred { pid: 0, uid: 0, gid: 0 }];
    read_option(stream, libc::SO_PEERCRED, &mut credentials)?;
    Ok(credentials[0])
}

/// Reads an option whose value is a list of `T`, which consists of numbers. Returns its length.
fn read_option<T>(stream: &impl AsFd, option: libc::c_int, values: &mut [T]) -> io::Result<usize> {
    let mut length = size_of_val(values) as libc::socklen_t;
    let fd = stream.as_fd().as_raw_fd();
    let start = values.as_mut_ptr().cast();
    // SAFETY: the kernel writes at most `length` bytes, which is the size of `values`. Each
    // caller passes integers or a struct of integers, for which any bytes are valid.
    check(unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, option, start, &raw mut length) })?;
    Ok(length as usize / size_of::<T>())
}

fn path_of(dir: &Dir, name: &str) -> io::Result<PathBuf> {
    if name.is_empty() || name.contains('/') {
        return Err(invalid("not a plain file name"));
    }
    Ok(dir.magic_path().join(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_deep_in_a_long_path_is_bound_and_reached() {
        let temp = tempfile::tempdir().unwrap();
        let long = temp.path().join("x".repeat(200)).join("y".repeat(200));
        // In a process of its own: the child of another thread may hold a copy of the listener for
        // a moment, and whoever connects is not refused until that is closed, too.
        let code = crate::spawn::in_fork(|| {
            let dir = Dir::create(&long).unwrap();
            assert_eq!(connect(&dir, "s").unwrap_err().kind(), io::ErrorKind::NotFound);
            let listener = bind(&dir, "s").unwrap();
            assert_eq!(dir.metadata("s").unwrap().unwrap().mode, FILE_MODE);
            let client = connect(&dir, "s").unwrap();
            let (server, _) = listener.accept().unwrap();
            for end in [&client, &server] {
                assert_eq!(peer_uid(end).unwrap(), user::uid());
            }
            drop(listener);
            assert_eq!(connect(&dir, "s").unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
            assert_eq!(bind(&dir, "s").unwrap_err().kind(), io::ErrorKind::AddrInUse);
        });
        assert_eq!(code, 0);
    }

    #[test]
    fn a_shared_socket_replaces_only_one_that_nobody_serves() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("api.sock");
        let code = crate::spawn::in_fork(|| {
            let first = bind_shared(&path).unwrap();
            assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, SHARED_MODE);
            assert_eq!(bind_shared(&path).unwrap_err().kind(), io::ErrorKind::AddrInUse);
            let client = UnixStream::connect(&path).unwrap();
            let (server, _) = first.accept().unwrap();
            assert!(peer_groups(&server).unwrap().contains(&user::gid()));
            drop((first, client));
            bind_shared(&path).unwrap();
            std::fs::remove_file(&path).unwrap();
            std::fs::write(&path, "kept").unwrap();
            assert_eq!(bind_shared(&path).unwrap_err().kind(), io::ErrorKind::AddrInUse);
            assert_eq!(std::fs::read(&path).unwrap(), b"kept");
            let missing = bind_shared(&temp.path().join("no/api.sock")).unwrap_err();
            assert_eq!(missing.kind(), io::ErrorKind::NotFound);
        });
        assert_eq!(code, 0);
    }
}

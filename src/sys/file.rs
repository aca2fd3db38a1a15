//! Access to files through the open handle of their directory.
//!
//! The handle refers to the same directory even if that is moved. A name must be one component of a
//! path. Symbolic links are refused, never followed. Children inherit no descriptor that is opened
//! here.

use std::ffi::OsString;
use std::fs::{DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fs::{AtFlags, FallocateFlags, FileType, FlockOperation, MemfdFlags, Mode, OFlags};
use rustix::io::{Errno, retry_on_intr};
use rustix::pipe::PipeFlags;

use super::path::PathHandle;
use super::{check, invalid};

/// Permissions of the files made here.
pub(crate) const FILE_MODE: u32 = 0o600;
/// Permissions of the directories made here.
pub(crate) const DIRECTORY_MODE: u32 = 0o700;
/// The type of a tmpfs in statfs(2).
pub const TMPFS_MAGIC: u64 = 0x0102_1994;

/// A directory.
#[derive(Debug)]
pub struct Dir {
    fd: OwnedFd,
}

/// How a file is opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// An existing file, to read.
    Read,
    /// An existing file, to read and write.
    Write,
    /// To read and write; created if it does not exist.
    Create,
    /// To read and write; an error if it exists.
    CreateNew,
    /// To append to the file, even if other processes append to it too; created if it does not
    /// exist.
    Append,
}

/// The metadata of a file or directory, which can be read without opening it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Metadata {
    /// Bytes.
    pub length: u64,
    /// Disk space that it uses, in bytes. This is less than its length if it has holes.
    pub taken_bytes: u64,
    /// Whether it is a regular file.
    pub is_file: bool,
    /// Whether it is a Unix socket.
    pub is_socket: bool,
    /// The permission bits.
    pub mode: u32,
    /// When its content has changed last, in seconds since 1970.
    pub modified_s: i64,
}

impl Dir {
    /// Opens an existing directory. The path itself may lead through links.
    ///
    /// # Errors
    /// Those of open(2).
    pub fn open(path: &Path) -> io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(Self { fd: retry_on_intr(|| rustix::fs::open(path, flags, Mode::empty()))? })
    }

    /// Opens an existing directory whose path only root can change.
    ///
    /// # Errors
    /// Those of [`PathHandle::of_root`].
    pub fn open_of_root(path: &Path) -> io::Result<Self> {
        Self::open(&PathHandle::of_root(path)?.magic_path())
    }

    /// Opens a directory; creates it durably, private to this user, with missing directories above
    /// it.
    ///
    /// # Errors
    /// Those of mkdir(2), open(2) and fsync(2).
    pub fn create(path: &Path) -> io::Result<Self> {
        let mut builder = DirBuilder::new();
        builder.mode(DIRECTORY_MODE);
        let mut created = builder.create(path);
        if created.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
            && let Some(parent) = parent_of(path)
        {
            Self::create(parent)?;
            created = builder.create(path);
        }
        match created {
            Ok(()) => sync_parent(path)?,
            // If the name exists but is not a directory, the error of open(2) below is clearer.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        Self::open(path)
    }

    /// A second handle to the same directory.
    ///
    /// # Errors
    /// When the process has reached its limit of open descriptors.
    pub fn try_clone(&self) -> io::Result<Self> {
        self.fd.try_clone().map(|fd| Self { fd })
    }

    /// Opens a directory in this one.
    ///
    /// # Errors
    /// Those of openat(2).
    pub fn open_dir(&self, name: &str) -> io::Result<Self> {
        self.open_at(name, OFlags::RDONLY | OFlags::DIRECTORY).map(|fd| Self { fd })
    }

    /// Makes a directory in this one, private to this user.
    ///
    /// # Errors
    /// Those of mkdirat(2).
    pub fn make_dir(&self, name: &str) -> io::Result<()> {
        Ok(rustix::fs::mkdirat(&self.fd, component(name)?, Mode::from(DIRECTORY_MODE))?)
    }

    /// Opens a file in this directory.
    ///
    /// # Errors
    /// Those of openat(2); `ELOOP` for a symbolic link.
    pub fn file(&self, name: &str, access: Access) -> io::Result<File> {
        let flags = match access {
            Access::Read => OFlags::RDONLY,
            Access::Write => OFlags::RDWR,
            Access::Create => OFlags::RDWR | OFlags::CREATE,
            Access::CreateNew => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
            Access::Append => OFlags::WRONLY | OFlags::CREATE | OFlags::APPEND,
        };
        // O_NONBLOCK has no effect on a regular file. Without it, opening a FIFO with this name
        // would block forever.
        self.open_at(name, flags | OFlags::NOCTTY | OFlags::NONBLOCK).map(File::from)
    }

    /// Renames `from` to `to`. Replaces an existing file with the name `to`.
    ///
    /// # Errors
    /// Those of renameat(2).
    pub fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        Ok(rustix::fs::renameat(&self.fd, component(from)?, &self.fd, component(to)?)?)
    }

    /// Durably replaces the file `name` with a file that contains `bytes` and that only this user
    /// can access. After an error or a crash, `name` is either unchanged or contains all of the
    /// bytes.
    ///
    /// # Errors
    /// Those of openat(2), write(2), fsync(2) and rename(2).
    pub fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        component(name)?;
        let dir = self.magic_path();
        let temporary = format!(".{name}.tmp");
        // An earlier crash may have left this temporary file.
        self.unlink(&temporary)?;
        let mut file =
            tempfile::Builder::new().prefix(&temporary).rand_bytes(0).tempfile_in(&dir)?;
        file.write_all(bytes)?;
        file.as_file().sync_all()?;
        file.persist(dir.join(name))?;
        self.sync()
    }

    /// Moves a file or directory into another directory, where it keeps its name.
    ///
    /// # Errors
    /// Those of renameat(2).
    pub fn move_to(&self, name: &str, into: &Self) -> io::Result<()> {
        let name = component(name)?;
        Ok(rustix::fs::renameat(&self.fd, name, &into.fd, name)?)
    }

    /// Removes a file. Returns whether it existed.
    ///
    /// # Errors
    /// Those of unlinkat(2), but for `ENOENT`.
    pub fn unlink(&self, name: &str) -> io::Result<bool> {
        match rustix::fs::unlinkat(&self.fd, component(name)?, AtFlags::empty()) {
            Ok(()) => Ok(true),
            Err(Errno::NOENT) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// The metadata of `name`; `None` if it does not exist. A symbolic link is not followed.
    ///
    /// # Errors
    /// Those of fstatat(2), but for `ENOENT`.
    pub fn metadata(&self, name: &str) -> io::Result<Option<Metadata>> {
        match rustix::fs::statat(&self.fd, component(name)?, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => Ok(Some(Metadata {
                length: u64::try_from(stat.st_size).unwrap_or(0),
                // The unit of this field is always 512 bytes, regardless of the file system's block
                // size.
                taken_bytes: u64::try_from(stat.st_blocks).unwrap_or(0).saturating_mul(512),
                is_file: FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile,
                is_socket: FileType::from_raw_mode(stat.st_mode) == FileType::Socket,
                mode: stat.st_mode & 0o7777,
                modified_s: stat.st_mtime,
            })),
            Err(Errno::NOENT) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// The names in this directory, in no order, without `.` and `..`.
    ///
    /// # Errors
    /// Those of readdir(3).
    pub fn list(&self) -> io::Result<Vec<OsString>> {
        std::fs::read_dir(self.magic_path())?.map(|entry| Ok(entry?.file_name())).collect()
    }

    /// The user that the directory belongs to.
    ///
    /// # Errors
    /// Those of fstat(2).
    pub fn owner(&self) -> io::Result<u32> {
        Ok(rustix::fs::fstat(&self.fd)?.st_uid)
    }

    /// The device and the inode, which identify the directory.
    ///
    /// # Errors
    /// Those of stat(2).
    pub fn id(&self) -> io::Result<(u64, u64)> {
        let stat = std::fs::metadata(self.magic_path())?;
        Ok((stat.dev(), stat.ino()))
    }

    /// Whether the file-system user of this process lacks the permission to write here.
    pub fn denies_writing(&self) -> bool {
        let write = rustix::fs::Access::WRITE_OK;
        rustix::fs::accessat(&self.fd, ".", write, AtFlags::EACCESS) == Err(Errno::ACCESS)
    }

    /// The entry `name`, even if it is a symbolic link.
    pub(super) fn entry(&self, name: &str) -> io::Result<PathHandle> {
        PathHandle::entry(&self.fd, component(name)?.as_ref())
    }

    /// Gives the directory to root, and lets the group `gid` read it.
    ///
    /// # Errors
    /// Those of fchown(2) and fchmod(2).
    pub fn give_to_root(&self, gid: u32) -> io::Result<()> {
        let root = rustix::fs::Uid::ROOT;
        let group = rustix::fs::Gid::from_raw(gid);
        rustix::fs::fchown(&self.fd, Some(root), Some(group))?;
        Ok(rustix::fs::fchmod(&self.fd, Mode::from(0o750))?)
    }

    /// Makes the list of names in this directory durable. Call this after creating, renaming or
    /// deleting a file.
    ///
    /// # Errors
    /// Those of fsync(2).
    pub fn sync(&self) -> io::Result<()> {
        Ok(retry_on_intr(|| rustix::fs::fsync(&self.fd))?)
    }

    /// Bytes that this user may still write on the file system of this directory.
    ///
    /// # Errors
    /// Those of fstatvfs(3).
    pub fn free_bytes(&self) -> io::Result<u64> {
        let stat = rustix::fs::fstatvfs(&self.fd)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    /// The size of the file system of this directory, in bytes.
    ///
    /// # Errors
    /// Those of fstatvfs(3).
    pub fn size_bytes(&self) -> io::Result<u64> {
        let stat = rustix::fs::fstatvfs(&self.fd)?;
        Ok(stat.f_blocks.saturating_mul(stat.f_frsize))
    }

    /// The type of its file system in statfs(2), such as [`TMPFS_MAGIC`].
    pub fn file_system(&self) -> Option<u64> {
        rustix::fs::fstatfs(&self.fd).ok().map(|stat| stat.f_type as u64)
    }

    /// A short path to this directory, even if its real path is long or has changed. The path is
    /// valid only in this process, and only while the handle is open.
    pub fn magic_path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.fd.as_raw_fd()))
    }

    fn open_at(&self, name: &str, flags: OFlags) -> io::Result<OwnedFd> {
        let name = component(name)?;
        let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mode = Mode::from(FILE_MODE);
        Ok(retry_on_intr(|| rustix::fs::openat(&self.fd, name, flags, mode))?)
    }
}

/// The directory that contains `path`: `.` for a bare name, and `None` for the root directory.
pub(super) fn parent_of(path: &Path) -> Option<&Path> {
    let parent = path.parent()?;
    if parent.as_os_str().is_empty() { Some(Path::new(".")) } else { Some(parent) }
}

/// Makes the directory entry of `path` durable.
fn sync_parent(path: &Path) -> io::Result<()> {
    let Some(parent) = parent_of(path) else { return Ok(()) };
    match Dir::open(parent) {
        Ok(parent) => parent.sync(),
        // A directory that only root may read can't be synced by this user.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        Err(error) => Err(error),
    }
}

/// Gives `to` the SELinux context of the file at `from`, if that has one.
///
/// # Errors
/// Those of fsetxattr(2).
pub fn copy_security_context(from: &Path, to: &File) -> io::Result<()> {
    const ATTRIBUTE: &str = "security.selinux";
    let mut context = [0; 4_096];
    let Ok(length) = rustix::fs::getxattr(from, ATTRIBUTE, &mut context) else { return Ok(()) };
    Ok(rustix::fs::fsetxattr(to, ATTRIBUTE, &context[..length], rustix::fs::XattrFlags::empty())?)
}

/// The access ACL of a file as the kernel encodes it; empty if it has none or a very long one.
pub fn access_acl(file: &File) -> Vec<u8> {
    let mut acl = [0; 256];
    let length = rustix::fs::fgetxattr(file, "system.posix_acl_access", &mut acl).unwrap_or(0);
    acl[..length].to_vec()
}

/// Takes the lock of a file for this process, until the process ends or closes any handle to that
/// file. Does not wait; returns whether the lock is held, `false` when another process has it.
///
/// This is a record lock, which a child does not inherit. A lock of flock(2) would also belong to
/// the child between fork(2) and execve(2). If the parent were killed at that moment, the lock
/// would remain.
///
/// # Errors
/// Those of fcntl(2).
pub fn try_lock_exclusive(file: &File) -> io::Result<bool> {
    let lock = FlockOperation::NonBlockingLockExclusive;
    match retry_on_intr(|| rustix::fs::fcntl_lock(file, lock)) {
        Ok(()) => Ok(true),
        Err(Errno::ACCESS | Errno::AGAIN) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Whether this handle is the only open handle to the file, as far as the kernel knows.
pub fn is_open_once(file: &File) -> bool {
    // The kernel grants a write lease only if the file has no other open handle.
    if set_lease(file, libc::F_WRLCK).is_err() {
        return false;
    }
    // The lease was only a test. Release it, so that it does not delay other processes.
    let _ = set_lease(file, libc::F_UNLCK);
    true
}

fn set_lease(file: &File, kind: libc::c_int) -> io::Result<()> {
    // SAFETY: all arguments are numbers.
    check(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, kind) })?;
    Ok(())
}

/// Reserves disk space for `bytes` bytes of a file from `offset` on, also beyond its end. The
/// length of the file does not change.
///
/// # Errors
/// Those of fallocate(2); `EOPNOTSUPP` where the file system cannot do that.
pub fn allocate(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    Ok(retry_on_intr(|| rustix::fs::fallocate(file, FallocateFlags::KEEP_SIZE, offset, bytes))?)
}

/// Whether another process has the lock of a file, which need not be open for writing.
///
/// # Errors
/// Those of fcntl(2).
pub fn is_locked(file: &File) -> io::Result<bool> {
    // A length of 0 stands for the whole file.
    let mut lock = libc::flock {
        l_type: libc::F_WRLCK as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    // SAFETY: reads and writes one flock, which lives through the call.
    check(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETLK, &raw mut lock) })?;
    Ok(lock.l_type != libc::F_UNLCK as libc::c_short)
}

/// A pipe, its reading end first. The reading end does not block; the writing end does. No child
/// inherits either.
///
/// # Errors
/// Those of pipe2(2).
pub fn pipe() -> io::Result<(File, OwnedFd)> {
    let (reader, writer) = rustix::pipe::pipe_with(PipeFlags::CLOEXEC)?;
    rustix::fs::fcntl_setfl(&reader, OFlags::NONBLOCK)?;
    Ok((File::from(reader), writer))
}

/// `/dev/null` to read from, or a pipe without a writer if there is no such file.
///
/// # Errors
/// Those of pipe2(2).
pub fn empty() -> io::Result<File> {
    if let Ok(null) = File::open("/dev/null") {
        return Ok(null);
    }
    let (reader, _writer) = pipe()?;
    Ok(reader)
}

/// A file in memory that contains `bytes` and is open for reading only. It exists until its last
/// descriptor is closed. Unlike a pipe, it needs nobody who writes while it is read.
///
/// # Errors
/// Those of memfd_create(2), write(2) and open(2).
pub fn in_memory(bytes: &[u8]) -> io::Result<File> {
    let mut file = anonymous()?;
    file.write_all(bytes)?;
    File::open(format!("/proc/self/fd/{}", file.as_raw_fd()))
}

/// An empty file in memory, memfd_create(2).
pub(super) fn anonymous() -> io::Result<File> {
    // Kernels before 6.3 refuse `NOEXEC_SEAL`; later ones may require it.
    let fd = match rustix::fs::memfd_create(c"input", MemfdFlags::CLOEXEC | MemfdFlags::NOEXEC_SEAL)
    {
        Ok(fd) => fd,
        Err(_) => rustix::fs::memfd_create(c"input", MemfdFlags::CLOEXEC)?,
    };
    Ok(File::from(fd))
}

/// A value that changes when the file at a path is modified or replaced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FileVersion {
    device: u64,
    inode: u64,
    length: u64,
    mtime_s: i64,
    mtime_ns: i64,
    ctime_s: i64,
    ctime_ns: i64,
}

impl FileVersion {
    /// The version of the file at `path`. Links are followed.
    ///
    /// # Errors
    /// Those of stat(2).
    pub fn of(path: &Path) -> io::Result<Self> {
        let stat = std::fs::metadata(path)?;
        Ok(Self {
            device: stat.dev(),
            inode: stat.ino(),
            length: stat.len(),
            mtime_s: stat.mtime(),
            mtime_ns: stat.mtime_nsec(),
            ctime_s: stat.ctime(),
            ctime_ns: stat.ctime_nsec(),
        })
    }
}

/// Reads all of `input`.
///
/// # Errors
/// Those of read(2), and one if it has more than `max_bytes`.
pub fn read_limited(input: impl Read, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(max_bytes + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        return Err(io::Error::other(format!("it is larger than {max_bytes} bytes")));
    }
    Ok(bytes)
}

/// Waits until the descriptor can be read or its other end is closed, at most `limit`. Returns
/// whether it can.
///
/// # Errors
/// Those of poll(2).
pub fn wait_readable(fd: BorrowedFd<'_>, limit: Duration) -> io::Result<bool> {
    let events = poll(fd, PollFlags::IN, limit)?;
    Ok(!events.is_empty())
}

/// Like [`wait_readable`], for the first of several descriptors.
///
/// # Errors
/// Those of poll(2).
pub fn wait_for_any(fds: &[BorrowedFd<'_>], limit: Duration) -> io::Result<()> {
    let limit = Timespec::try_from(limit).map_err(|_| invalid("nobody waits so long"))?;
    let mut polled = Vec::from_iter(fds.iter().map(|fd| PollFd::new(fd, PollFlags::IN)));
    retry_on_intr(|| rustix::event::poll(&mut polled, Some(&limit)))?;
    Ok(())
}

/// Whether a write of at most `PIPE_BUF` (4,096) bytes would not wait now.
///
/// # Errors
/// Those of poll(2).
pub fn is_writable(fd: BorrowedFd<'_>) -> io::Result<bool> {
    let events = poll(fd, PollFlags::OUT, Duration::ZERO)?;
    Ok(events.contains(PollFlags::OUT))
}

/// Whether the reading end of this pipe or socket is closed.
pub fn is_closed(fd: BorrowedFd<'_>) -> bool {
    let closed = PollFlags::ERR | PollFlags::HUP | PollFlags::NVAL;
    poll(fd, PollFlags::empty(), Duration::ZERO).is_ok_and(|events| events.intersects(closed))
}

/// Waits at most `limit` for one of `events`, or until the other end is closed. Returns the events
/// that have occurred.
fn poll(fd: BorrowedFd<'_>, events: PollFlags, limit: Duration) -> io::Result<PollFlags> {
    let limit = Timespec::try_from(limit).map_err(|_| invalid("nobody waits so long"))?;
    let mut polled = [PollFd::from_borrowed_fd(fd, events)];
    retry_on_intr(|| rustix::event::poll(&mut polled, Some(&limit)))?;
    Ok(polled[0].revents())
}

/// Returns `name` if it is one component of a path, otherwise an error.
fn component(name: &str) -> io::Result<&str> {
    if matches!(name, "" | "." | "..") || name.contains(['/', '\0']) {
        return Err(invalid("not a plain file name"));
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use std::os::fd::{AsFd, RawFd};
    use std::os::unix::fs::{FileExt, PermissionsExt, symlink};

    use super::*;

    fn temp() -> (tempfile::TempDir, Dir) {
        let temp = tempfile::tempdir().unwrap();
        let dir = Dir::create(&temp.path().join("a/b")).unwrap();
        (temp, dir)
    }

    #[test]
    fn files_are_written_read_renamed_listed_and_removed() {
        let (temp, dir) = temp();
        let file = dir.file("new", Access::CreateNew).unwrap();
        file.write_all_at(b"hello", 3).unwrap();
        file.sync_data().unwrap();
        assert_eq!(
            dir.file("new", Access::CreateNew).unwrap_err().kind(),
            io::ErrorKind::AlreadyExists
        );
        let known = dir.metadata("new").unwrap().unwrap();
        assert_eq!((known.length, known.is_file, known.mode), (8, true, FILE_MODE));
        file.set_len(5).unwrap();
        dir.rename("new", "old").unwrap();
        dir.sync().unwrap();
        let mut text = Vec::new();
        dir.file("old", Access::Read).unwrap().read_to_end(&mut text).unwrap();
        assert_eq!(text, b"\0\0\0he");
        dir.file("old", Access::Append).unwrap().write_all(b"!").unwrap();
        assert_eq!(dir.metadata("old").unwrap().unwrap().length, 6);
        dir.make_dir("inner").unwrap();
        dir.open_dir("inner").unwrap().file("x", Access::Create).unwrap();
        let inner = dir.open_dir("inner").unwrap();
        inner.move_to("x", &dir).unwrap();
        assert_eq!(inner.metadata("x").unwrap(), None);
        dir.move_to("x", &inner).unwrap();
        let mut names = dir.list().unwrap();
        names.sort();
        assert_eq!(names, ["inner", "old"]);
        assert!(dir.unlink("old").unwrap());
        assert!(!dir.unlink("old").unwrap());
        assert_eq!(dir.metadata("old").unwrap(), None);
        let mode = std::fs::metadata(temp.path().join("a/b")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, DIRECTORY_MODE);
    }

    #[test]
    fn a_replaced_file_has_all_of_its_new_bytes_and_nothing_is_left_beside_it() {
        let (_temp, dir) = temp();
        dir.file(".x.tmp", Access::Create).unwrap();
        for bytes in ["long text", "short"] {
            dir.replace("x", bytes.as_bytes()).unwrap();
            let mut text = String::new();
            dir.file("x", Access::Read).unwrap().read_to_string(&mut text).unwrap();
            assert_eq!((text.as_str(), dir.list().unwrap().len()), (bytes, 1));
            assert_eq!(dir.metadata("x").unwrap().unwrap().mode, FILE_MODE);
        }
        assert!(dir.replace("a/b", b"").is_err() && dir.replace("..", b"").is_err());
        assert_eq!(dir.list().unwrap().len(), 1);
    }

    #[test]
    fn a_pipe_is_closed_when_its_reader_is_gone() {
        let (reader, writer) = pipe().unwrap();
        assert!(!is_closed(writer.as_fd()));
        drop(reader);
        // A child that another test has just forked has the reader too, until it executes.
        poll(writer.as_fd(), PollFlags::empty(), Duration::from_secs(20)).unwrap();
        assert!(is_closed(writer.as_fd()));
    }

    #[test]
    fn a_handle_follows_its_directory_when_that_is_moved() {
        let (temp, dir) = temp();
        std::fs::rename(temp.path().join("a"), temp.path().join("moved")).unwrap();
        dir.file("x", Access::Create).unwrap();
        assert!(temp.path().join("moved/b/x").exists());
        assert!(dir.try_clone().unwrap().metadata("x").unwrap().is_some());
    }

    #[test]
    fn links_and_paths_are_refused() {
        let (temp, dir) = temp();
        std::fs::write(temp.path().join("secret"), "x").unwrap();
        symlink(temp.path().join("secret"), temp.path().join("a/b/link")).unwrap();
        for access in [Access::Read, Access::Write, Access::Create, Access::Append] {
            let error = dir.file("link", access).unwrap_err();
            assert_eq!(error.raw_os_error(), Some(libc::ELOOP), "{access:?}");
        }
        assert!(!dir.metadata("link").unwrap().unwrap().is_file);
        symlink(temp.path(), temp.path().join("a/b/up")).unwrap();
        assert!(dir.open_dir("up").is_err());
        for name in ["", ".", "..", "a/b", "../x", "x\0y"] {
            let error = dir.file(name, Access::Create).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidInput, "{name:?}");
        }
    }

    /// An agent was killed while its child was on the way to become the launcher, and the next
    /// agent met a lock that nobody would use: "another agent is using it".
    #[test]
    fn a_lock_ends_with_its_process_and_is_not_inherited() {
        let (_temp, dir) = temp();
        let (mut reader, writer) = io::pipe().unwrap();
        let ours = dir.file("lock", Access::Create).unwrap();
        // SAFETY: the child calls only what signal-safety(7) allows, and never returns.
        let holder = unsafe { libc::fork() };
        if holder == 0 {
            hold_lock_and_fork(&ours, writer.as_raw_fd());
        }
        let mut number = [0; 4];
        reader.read_exact(&mut number).unwrap();
        let child = libc::pid_t::from_ne_bytes(number);
        assert!(child > 1, "the lock was free");
        assert!(!try_lock_exclusive(&ours).unwrap());
        let read_only = dir.file("lock", Access::Read).unwrap();
        assert!(is_locked(&read_only).unwrap());
        kill(holder);
        // SAFETY: waits for a child of this test; asks for no status.
        assert_eq!(unsafe { libc::waitpid(holder, std::ptr::null_mut(), 0) }, holder);
        assert!(!is_locked(&read_only).unwrap());
        assert!(try_lock_exclusive(&ours).unwrap());
        kill(child);
    }

    /// Locks, forks, writes the PID of the child or 0, and pauses forever.
    fn hold_lock_and_fork(file: &File, writer: RawFd) -> ! {
        let locked = matches!(try_lock_exclusive(file), Ok(true));
        // SAFETY: both sides only wait from here on.
        let child = if locked { unsafe { libc::fork() } } else { 0 };
        let number = child.to_ne_bytes();
        if child != 0 || !locked {
            // SAFETY: reads four bytes from `number`.
            unsafe { libc::write(writer, number.as_ptr().cast(), number.len()) };
        }
        loop {
            // SAFETY: the call has no arguments.
            unsafe { libc::pause() };
        }
    }

    fn kill(pid: libc::pid_t) {
        // SAFETY: only numbers; both processes were started here and stay until killed.
        assert_eq!(unsafe { libc::kill(pid, libc::SIGKILL) }, 0);
    }

    #[test]
    fn creating_a_directory_over_a_file_fails_with_enotdir() {
        let (temp, dir) = temp();
        dir.file("x", Access::Create).unwrap();
        for path in ["a/b/x", "a/b/x/y"] {
            let error = Dir::create(&temp.path().join(path)).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::NotADirectory, "{path}");
        }
    }

    #[test]
    fn free_space_is_counted_in_bytes() {
        let (_temp, dir) = temp();
        let free = dir.free_bytes().unwrap();
        assert!((1 << 20..1 << 60).contains(&free), "{free}");
    }
}

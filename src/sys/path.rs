//! Resolves a path once, so that what is checked is also what is used.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags};
use rustix::io::Errno;

/// Most symbolic links in one path, as in the kernel.
const LINKS_MAX: usize = 40;
/// The permission bits that let others than the owner write.
const OTHERS_WRITE: u32 = 0o022;
/// In a directory with this bit, only the owner of an entry can replace it.
const STICKY: u32 = 0o1000;

/// A file of any type that was found, but not opened: `O_PATH` in open(2).
#[derive(Debug)]
pub struct PathHandle(File);

impl PathHandle {
    /// Whatever `path` leads to.
    ///
    /// # Errors
    /// Those of open(2).
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::open_at(CWD, path.as_os_str(), OFlags::empty())
    }

    /// The entry `name` of `dir`, even if it is a symbolic link.
    pub(super) fn entry(dir: impl AsFd, name: &OsStr) -> io::Result<Self> {
        Self::open_at(dir, name, OFlags::NOFOLLOW)
    }

    /// What `path` leads to, if it belongs to root, and only root can make the path lead elsewhere.
    ///
    /// # Errors
    /// Those of open(2), and `PermissionDenied` with the first part of the path that is not safe.
    pub fn of_root(path: &Path) -> io::Result<Self> {
        let mut remaining = reversed_names(&std::path::absolute(path)?);
        let mut current = Self::open(Path::new("/"))?;
        let mut walked = PathBuf::new();
        let mut links = 0;
        while let Some(name) = remaining.pop() {
            let next = Self::entry(&current.0, &name)?;
            let metadata = next.metadata()?;
            if !is_safe_component(&metadata) {
                let why = "is not safe: another user than root owns it or may write to it";
                let message = format!("{} {why}", walked.join(name).display());
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, message));
            }
            if metadata.is_symlink() {
                links += 1;
                if links > LINKS_MAX {
                    return Err(Errno::LOOP.into());
                }
                remaining.extend(reversed_names(&next.read_link()?));
            } else {
                walked.push(name);
                current = next;
            }
        }
        Ok(current)
    }

    /// Like [`PathHandle::of_root`], for a regular file that only root can have written.
    ///
    /// # Errors
    /// The same, and `PermissionDenied` if it is no such file.
    pub fn of_root_file(path: &Path) -> io::Result<Self> {
        // Most mistakes concern the file itself, and get the simpler message.
        check_root_file(&path.symlink_metadata()?)?;
        let handle = Self::of_root(path)?;
        check_root_file(&handle.metadata()?)?;
        Ok(handle)
    }

    /// The metadata of the file.
    ///
    /// # Errors
    /// Those of fstat(2).
    pub fn metadata(&self) -> io::Result<Metadata> {
        self.0.metadata()
    }

    /// A path that leads to this very file, in this process and while the handle is open.
    pub fn magic_path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.0.as_raw_fd()))
    }

    /// Opens this very file for reading. `path` is where it was found, and is used only on a system
    /// without /proc, such as a chroot.
    ///
    /// # Errors
    /// Those of open(2), and one that says that `path` now leads to another file.
    pub fn open_for_reading(&self, path: &Path) -> io::Result<File> {
        match File::open(self.magic_path()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.open_again(path),
            opened => opened,
        }
    }

    fn open_again(&self, path: &Path) -> io::Result<File> {
        // Opening a FIFO would block.
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        let found = self.metadata()?;
        let opened = file.metadata()?;
        if found.dev() != opened.dev() || found.ino() != opened.ino() {
            return Err(io::Error::other("was replaced while it was being opened"));
        }
        Ok(file)
    }

    /// The target of this symbolic link.
    fn read_link(&self) -> io::Result<PathBuf> {
        let target = rustix::fs::readlinkat(&self.0, "", Vec::new())?;
        Ok(PathBuf::from(OsString::from_vec(target.into_bytes())))
    }

    fn open_at(dir: impl AsFd, name: &OsStr, flags: OFlags) -> io::Result<Self> {
        let flags = flags | OFlags::PATH | OFlags::CLOEXEC;
        Ok(Self(rustix::fs::openat(dir, name, flags, Mode::empty())?.into()))
    }
}

/// The components of `path`, last first. That of the root directory is `/`.
fn reversed_names(path: &Path) -> Vec<OsString> {
    path.components().rev().map(|part| part.as_os_str().to_owned()).collect()
}

/// Whether root owns a component of a path and, if it is a directory, no other user can replace
/// root's entries in it.
fn is_safe_component(metadata: &Metadata) -> bool {
    if metadata.uid() != 0 {
        return false;
    }
    if metadata.is_dir() && metadata.mode() & OTHERS_WRITE != 0 {
        return metadata.mode() & STICKY != 0;
    }
    true
}

/// Checks that this is a regular file which root owns, and which only root can write.
pub(crate) fn check_root_file(metadata: &Metadata) -> io::Result<()> {
    if metadata.is_file() && metadata.uid() == 0 && metadata.mode() & OTHERS_WRITE == 0 {
        return Ok(());
    }
    let link = if metadata.is_symlink() { "it is a symbolic link, but " } else { "" };
    let why = format!("{link}it must be a file that is owned by root and writable only by root");
    Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt, lchown, symlink};

    use super::*;
    use bellwether_needs::{Need, has};

    #[test]
    fn without_proc_only_the_file_that_was_found_is_opened() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("file");
        fs::write(&path, "first").unwrap();
        let handle = PathHandle::open(&path).unwrap();
        assert_eq!(io::read_to_string(handle.open_again(&path).unwrap()).unwrap(), "first");
        fs::remove_file(&path).unwrap();
        rustix::fs::mkfifoat(CWD, &path, Mode::RUSR).unwrap();
        let error = handle.open_again(&path).unwrap_err();
        assert!(error.to_string().contains("was replaced"), "{error}");
    }

    #[test]
    fn a_path_of_root_has_no_part_that_another_user_can_change() {
        if !has(&[Need::Root]) {
            return;
        }
        let temp = tempfile::tempdir().unwrap();
        let at = |name: &str| temp.path().join(name);
        for (dir, mode) in [("safe", 0o755), ("group", 0o775), ("all", 0o757), ("tmp", 0o1777)] {
            fs::create_dir(at(dir)).unwrap();
            fs::set_permissions(at(dir), Permissions::from_mode(mode)).unwrap();
            fs::write(at(dir).join("file"), dir).unwrap();
        }
        fs::create_dir_all(at("ann/inner")).unwrap();
        for (link, target) in [
            ("relative", PathBuf::from("tmp/../safe")),
            ("absolute", at("safe/file")),
            ("detour", at("ann/../safe")),
            ("tmp/ann", at("safe")),
            ("loop", "loop".into()),
        ] {
            symlink(target, at(link)).unwrap();
        }
        for name in ["ann", "tmp/ann"] {
            lchown(at(name), Some(6_002), None).unwrap();
        }
        for (path, wanted) in [
            ("safe/file", Ok("safe")),
            ("tmp/file", Ok("tmp")),
            ("relative/./file", Ok("safe")),
            ("absolute", Ok("safe")),
            ("group/file", Err("/group is not safe")),
            ("all/file", Err("/all is not safe")),
            ("ann/inner", Err("/ann is not safe")),
            ("detour/file", Err("/ann is not safe")),
            ("tmp/ann/file", Err("/tmp/ann is not safe")),
            ("loop", Err("Too many levels")),
            ("safe/file/below", Err("Not a directory")),
            ("absent", Err("No such file")),
        ] {
            let read = |handle: PathHandle| fs::read_to_string(handle.magic_path());
            match (PathHandle::of_root(&at(path)).and_then(read), wanted) {
                (Ok(found), Ok(wanted)) => assert_eq!(found, wanted, "{path}"),
                (Err(why), Err(wanted)) => assert!(why.to_string().contains(wanted), "{why}"),
                (found, _) => panic!("{path}: {found:?}"),
            }
        }
    }
}

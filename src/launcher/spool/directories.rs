//! The directories with the files of the spool.
//!
//! New files belong in the directory `spool` of the data directory, unless the setting `spool-dir`
//! names another one. The data directory then has a link to that directory, so that an agent finds
//! what its launcher writes, whoever has chosen the directory. Files from before such a change stay
//! where they are, and are still read and removed.

use std::fs::File;
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_sys::file::{Access, Dir};

use super::layout::SpoolFile;

/// The name of the default directory in the data directory.
pub const DIRECTORY: &str = "spool";
/// The name of the link to another directory.
pub const LINK: &str = "spool-dir";
/// The same while the link is made.
const NEW_LINK: &str = "spool-dir.tmp";

/// The name of the file whose first byte has this offset in the output of the run.
pub fn file_name(run: RunId, offset: u64) -> String {
    format!("{run}.{offset}")
}

/// The run and the offset in the name of a file; `None` if it is no file of the spool.
pub(super) fn parse_name(name: &str) -> Option<(RunId, u64)> {
    let (run, offset) = name.split_once('.')?;
    let mut parts = run.split('-');
    let group = Index(parts.next()?.parse().ok()?);
    let node = NodeId::new(u32::from_str_radix(parts.next()?, 16).ok()?)?;
    let attempt = parts.next()?.parse().ok()?;
    let run = RunId { group, node, attempt };
    let offset = offset.parse().ok()?;
    // Other spellings of the same numbers are not names of the spool.
    if file_name(run, offset) == name { Some((run, offset)) } else { None }
}

/// A file of the spool, as it is on the disk.
#[derive(Clone, Copy, Debug)]
pub struct ListedFile {
    /// The file.
    pub file: SpoolFile,
    /// When it was changed last, in seconds since 1970.
    pub modified_s: i64,
}

/// The directories that exist.
#[derive(Debug, Default)]
pub struct SpoolDirectories {
    configured: Option<Dir>,
    default_dir: Option<Dir>,
}

impl SpoolDirectories {
    /// The directories of the data directory `data`, as its links say.
    pub fn find(data: &Dir) -> io::Result<Self> {
        Self::new(data, existing(Dir::open(&data.magic_path().join(LINK)))?)
    }

    /// The same for a launcher with a policy, which alone may choose where root writes.
    /// `gid` is the group of the agent.
    pub(super) fn of_root(data: &Dir, configured: Option<&Path>, gid: u32) -> io::Result<Self> {
        let configured = match configured {
            Some(path) => Some(open_of_root(path, gid)?),
            None => None,
        };
        Self::new(data, configured)
    }

    fn new(data: &Dir, mut configured: Option<Dir>) -> io::Result<Self> {
        let default_dir = existing(data.open_dir(DIRECTORY))?;
        if configured.is_some() && id_of(configured.as_ref()) == id_of(default_dir.as_ref()) {
            configured = None;
        }
        Ok(Self { configured, default_dir })
    }

    /// The directory for new files.
    pub(super) fn primary(&self) -> Option<&Dir> {
        self.all().next()
    }

    /// The default directory.
    pub(super) fn default_dir(&self) -> Option<&Dir> {
        self.default_dir.as_ref()
    }

    /// Opens an existing file; `None` if there is none.
    pub fn file(&self, name: &str, access: Access) -> io::Result<Option<File>> {
        for dir in self.all() {
            if let Some(file) = existing(dir.file(name, access))? {
                return Ok(Some(file));
            }
        }
        Ok(None)
    }

    /// Removes a file, if it exists.
    pub(super) fn unlink(&self, name: &str) -> io::Result<()> {
        for dir in self.all() {
            dir.unlink(name)?;
        }
        Ok(())
    }

    /// The files of the runs that `is_wanted` accepts.
    pub fn list(&self, is_wanted: &dyn Fn(RunId) -> bool) -> io::Result<Vec<ListedFile>> {
        let mut files = Vec::new();
        for dir in self.all() {
            for name in dir.list()? {
                let Some((run, offset)) = name.to_str().and_then(parse_name) else { continue };
                if is_wanted(run)
                    && let Some(metadata) = dir.metadata(&file_name(run, offset))?
                    && metadata.is_file
                {
                    let file = SpoolFile { run, offset, length: metadata.length };
                    files.push(ListedFile { file, modified_s: metadata.modified_s });
                }
            }
        }
        Ok(files)
    }

    /// Whether new files belong in the same directory.
    pub(super) fn has_same_primary(&self, other: &Self) -> bool {
        id_of(self.primary()) == id_of(other.primary())
    }

    fn all(&self) -> impl Iterator<Item = &Dir> {
        self.configured.iter().chain(&self.default_dir)
    }
}

/// What distinguishes a directory from all others.
fn id_of(dir: Option<&Dir>) -> Option<(u64, u64)> {
    dir?.id().ok()
}

/// Lets the spool of the data directory `data` be in `directory`, which is created if it is
/// missing; in the default one if `None`. An agent does this before it starts or meets its own
/// launcher.
///
/// # Errors
/// If this process can't write files in the directory.
pub fn choose_spool(data: &Dir, directory: Option<&Path>) -> io::Result<()> {
    let Some(directory) = directory else { return link(data, None) };
    Dir::create(directory)?;
    // The file has no name, and is gone when it is closed.
    tempfile::tempfile_in(directory)?;
    let directory = directory.canonicalize()?;
    let default_dir = std::fs::canonicalize(data.magic_path())?.join(DIRECTORY);
    let target = if directory == default_dir { None } else { Some(&directory) };
    link(data, target)
}

/// Replaces the link in the data directory, if it is not right.
pub(super) fn link(data: &Dir, target: Option<&PathBuf>) -> io::Result<()> {
    let current = std::fs::read_link(data.magic_path().join(LINK)).ok();
    if current.as_ref() == target {
        return Ok(());
    }
    let Some(target) = target else { return data.unlink(LINK).map(drop) };
    data.unlink(NEW_LINK)?;
    symlink(target, data.magic_path().join(NEW_LINK))?;
    data.rename(NEW_LINK, LINK)
}

/// Opens the directory that a policy names, and makes sure that only root can change it or its
/// path, and that the group `gid` can read it. Creates it if it is missing. An existing directory
/// is changed only if it is empty, because it may serve others, as /tmp does.
///
/// # Errors
/// If it is not as it should be.
pub(crate) fn open_of_root(directory: &Path, gid: u32) -> io::Result<Dir> {
    if let (Some(parent), Some(name)) = (directory.parent(), directory.file_name()) {
        match Dir::open_of_root(parent)?.make_dir(&name.to_string_lossy()) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    let dir = Dir::open_of_root(directory)?;
    let metadata = std::fs::metadata(dir.magic_path())?;
    if metadata.gid() == gid && metadata.mode() & 0o777 == 0o750 {
        return Ok(dir);
    }
    if dir.list()?.is_empty() {
        dir.give_to_root(gid)?;
        return Ok(dir);
    }
    let why = "it must belong to root and the group of the agent, with the mode 750; name a new or \
               empty directory";
    Err(io::Error::new(io::ErrorKind::InvalidInput, why))
}

/// The directory or file; `None` if it does not exist.
fn existing<T>(opened: io::Result<T>) -> io::Result<Option<T>> {
    match opened {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::run;

    #[test]
    fn names_are_read_as_they_are_written_and_others_are_ignored() {
        let largest = RunId {
            group: Index(u64::MAX),
            node: NodeId::new(u32::MAX).unwrap(),
            attempt: u32::MAX,
        };
        for (run, offset) in [(run(1), 0), (run(77), 1 << 20), (largest, u64::MAX)] {
            assert_eq!(parse_name(&file_name(run, offset)), Some((run, offset)));
        }
        let name = file_name(run(1), 0);
        for other in ["", ".", "1.0", "notes", &name[1..], &format!("0{name}"), &format!("{name}~")]
        {
            assert_eq!(parse_name(other), None, "{other:?}");
        }
    }

    #[test]
    fn files_are_found_in_both_directories_and_new_ones_belong_in_the_configured_one() {
        let temp = tempfile::tempdir().unwrap();
        let place = temp.path().join("data");
        let other = temp.path().join("a/b");
        let data = Dir::create(&place).unwrap();
        data.make_dir(DIRECTORY).unwrap();
        let write = |directory: &Path, number, text: &str| {
            std::fs::write(directory.join(file_name(run(number), 0)), text).unwrap();
        };
        write(&place.join(DIRECTORY), 1, "old");
        choose_spool(&data, Some(&other)).unwrap();
        write(&other, 2, "newer");
        let directories = SpoolDirectories::find(&data).unwrap();
        directories.primary().unwrap().file("here", Access::CreateNew).unwrap();
        assert!(other.join("here").exists());
        let mut lengths: Vec<u64> =
            directories.list(&|_| true).unwrap().iter().map(|listed| listed.file.length).collect();
        lengths.sort_unstable();
        assert_eq!(lengths, [3, 5]);
        for number in [1, 2] {
            let name = file_name(run(number), 0);
            assert!(directories.file(&name, Access::Read).unwrap().is_some());
            directories.unlink(&name).unwrap();
            assert!(directories.file(&name, Access::Read).unwrap().is_none());
        }
        for default_dir in [None, Some(place.join(DIRECTORY))] {
            choose_spool(&data, default_dir.as_deref()).unwrap();
            assert!(
                !SpoolDirectories::find(&data).unwrap().has_same_primary(&directories),
                "{default_dir:?}"
            );
            assert_eq!(data.metadata(LINK).unwrap(), None, "{default_dir:?}");
        }
    }

    #[test]
    fn a_directory_that_cannot_be_used_is_refused_and_changes_nothing() {
        let temp = tempfile::tempdir().unwrap();
        let data = Dir::create(&temp.path().join("data")).unwrap();
        std::fs::write(temp.path().join("file"), "").unwrap();
        for directory in [temp.path().join("file"), "/proc/self".into(), "/proc/none/x".into()] {
            assert!(choose_spool(&data, Some(&directory)).is_err(), "{}", directory.display());
            assert_eq!(data.metadata(LINK).unwrap(), None);
        }
    }
}

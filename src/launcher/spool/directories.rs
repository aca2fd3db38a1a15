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

/// The name of the usual directory in the data directory.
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
pub(super) fn read_name(name: &str) -> Option<(RunId, u64)> {
    let (run, offset) = name.split_once('.')?;
    let mut parts = run.split('-');
    let group = Index(parts.next()?.parse().ok()?);
    let node = NodeId::new(u32::from_str_radix(parts.next()?, 16).ok()?)?;
    let attempt = parts.next()?.parse().ok()?;
    let found = (RunId { group, node, attempt }, offset.parse().ok()?);
    (file_name(found.0, found.1) == name).then_some(found)
}

/// The directories that exist.
#[derive(Debug, Default)]
pub struct SpoolDirectories {
    chosen: Option<Dir>,
    usual: Option<Dir>,
}

impl SpoolDirectories {
    /// The directories of the data directory `data`, as its links say.
    pub fn find(data: &Dir) -> io::Result<Self> {
        Self::new(data, existing(Dir::open(&data.magic_path().join(LINK)))?)
    }

    /// The same for a launcher with a policy, which alone may choose where root writes.
    /// `gid` is the group of the agent.
    pub(super) fn of_root(data: &Dir, chosen: Option<&Path>, gid: u32) -> io::Result<Self> {
        Self::new(data, chosen.map(|path| open_of_root(path, gid)).transpose()?)
    }

    fn new(data: &Dir, chosen: Option<Dir>) -> io::Result<Self> {
        let usual = existing(data.open_dir(DIRECTORY))?;
        let is_other = |chosen: &Dir| place_of(Some(chosen)) != place_of(usual.as_ref());
        Ok(Self { chosen: chosen.filter(is_other), usual })
    }

    /// The directory for new files.
    pub(super) fn first(&self) -> Option<&Dir> {
        self.all().next()
    }

    /// The usual directory.
    pub(super) fn usual(&self) -> Option<&Dir> {
        self.usual.as_ref()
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
        self.all().try_for_each(|dir| dir.unlink(name).map(drop))
    }

    /// The files of the runs that `is_wanted` accepts, and when each was changed last, in seconds
    /// since 1970.
    pub fn list(&self, is_wanted: &dyn Fn(RunId) -> bool) -> io::Result<Vec<(i64, SpoolFile)>> {
        let mut found = Vec::new();
        for dir in self.all() {
            for name in dir.list()? {
                let found_name =
                    name.to_str().and_then(read_name).filter(|(run, _)| is_wanted(*run));
                let Some((run, offset)) = found_name else { continue };
                let metadata = dir.metadata(&file_name(run, offset))?;
                if let Some(file) = metadata.filter(|file| file.is_file) {
                    let length = file.length;
                    found.push((file.modified_s, SpoolFile { run, offset, length }));
                }
            }
        }
        Ok(found)
    }

    /// Whether new files belong in the same directory.
    pub(super) fn begins_like(&self, other: &Self) -> bool {
        place_of(self.first()) == place_of(other.first())
    }

    fn all(&self) -> impl Iterator<Item = &Dir> {
        self.chosen.iter().chain(&self.usual)
    }
}

/// What distinguishes a directory from all others.
fn place_of(dir: Option<&Dir>) -> Option<(u64, u64)> {
    dir?.id().ok()
}

/// Lets the spool of the data directory `data` be in `directory`, which is created if it is
/// missing; in the usual one if `None`. An agent does this before it starts or meets its own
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
    let usual = std::fs::canonicalize(data.magic_path())?.join(DIRECTORY);
    link(data, Some(&directory).filter(|directory| **directory != usual))
}

/// Replaces the link in the data directory, if it is not right.
pub(super) fn link(data: &Dir, directory: Option<&PathBuf>) -> io::Result<()> {
    let at = |name| data.magic_path().join(name);
    let found = std::fs::read_link(at(LINK)).ok();
    if found.as_ref() == directory {
        return Ok(());
    }
    let Some(directory) = directory else { return data.unlink(LINK).map(drop) };
    data.unlink(NEW_LINK)?;
    symlink(directory, at(NEW_LINK))?;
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
    let found = std::fs::metadata(dir.magic_path())?;
    if (found.gid(), found.mode() & 0o777) == (gid, 0o750) {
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
            assert_eq!(read_name(&file_name(run, offset)), Some((run, offset)));
        }
        let name = file_name(run(1), 0);
        for other in ["", ".", "1.0", "notes", &name[1..], &format!("0{name}"), &format!("{name}~")]
        {
            assert_eq!(read_name(other), None, "{other:?}");
        }
    }

    #[test]
    fn files_are_found_in_both_directories_and_new_ones_belong_in_the_chosen_one() {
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
        directories.first().unwrap().file("here", Access::CreateNew).unwrap();
        assert!(other.join("here").exists());
        let mut lengths: Vec<u64> =
            directories.list(&|_| true).unwrap().iter().map(|(_, file)| file.length).collect();
        lengths.sort_unstable();
        assert_eq!(lengths, [3, 5]);
        for number in [1, 2] {
            let name = file_name(run(number), 0);
            assert!(directories.file(&name, Access::Read).unwrap().is_some());
            directories.unlink(&name).unwrap();
            assert!(directories.file(&name, Access::Read).unwrap().is_none());
        }
        for usual in [None, Some(place.join(DIRECTORY))] {
            choose_spool(&data, usual.as_deref()).unwrap();
            assert!(!SpoolDirectories::find(&data).unwrap().begins_like(&directories), "{usual:?}");
            assert_eq!(data.metadata(LINK).unwrap(), None, "{usual:?}");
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

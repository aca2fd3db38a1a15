//! The crontabs that the arguments of `import crontab` stand for, and whose they are.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bellwether_base::sort::StableSort;
use bellwether_base::text::quoted;

use bellwether_crontab::files::{
    ignored_by_cron, ignored_name, inner_spool, kind_of_dir, package_of,
};
use bellwether_crontab::{CrontabKind, ImportRules};

/// The argument for standard input.
pub(super) const STDIN: &str = "-";

/// A file to import.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ImportFile {
    pub(super) path: PathBuf,
    /// What its place says about it.
    pub(super) kind: Option<CrontabKind>,
    /// Whether root keeps it where cron would read it. A user's copy of `/etc/cron.d` has other
    /// owners and modes than the original.
    pub(super) is_installed: bool,
}

/// The file `path`, or the files in the directory `path` in the order of their names.
///
/// # Errors
/// If a directory cannot be read, or if nothing says what its files are.
pub(super) fn sources(path: &Path, is_system: bool) -> Result<Vec<ImportFile>, String> {
    let failed = |error: io::Error| format!("{}: {error}", quoted(&path.to_string_lossy()));
    if path == Path::new(STDIN) {
        return Ok(vec![ImportFile { path: path.into(), kind: None, is_installed: false }]);
    }
    // A broken link in a directory of cron is a file that cron ignores.
    fs::symlink_metadata(path).map_err(failed)?;
    if !path.is_dir() {
        let parent = path.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new("."));
        let dir = fs::canonicalize(parent).map_err(failed)?;
        let is_main = dir.ends_with("etc") && path.ends_with("crontab");
        let kind = match kind_of_dir(&dir) {
            None if is_main => Some(CrontabKind::System),
            kind => kind,
        };
        let is_installed = kind.is_some() && is_of_root(&dir);
        return Ok(vec![ImportFile { path: path.into(), kind, is_installed }]);
    }
    let path = inner_spool(path).unwrap_or_else(|| path.into());
    let dir = fs::canonicalize(&path).map_err(failed)?;
    let kind = match kind_of_dir(&dir) {
        Some(kind) => kind,
        None if is_system => CrontabKind::System,
        None => {
            let why = "give --system for a directory like /etc/cron.d, or name files";
            return Err(failed(io::Error::other(why)));
        }
    };
    let entries = fs::read_dir(&path).map_err(failed)?.map(|entry| Ok(entry?.path()));
    let mut files = entries.collect::<io::Result<Vec<_>>>().map_err(failed)?;
    files.stable_sort();
    let is_installed = is_of_root(&dir);
    Ok(files.into_iter().map(|path| ImportFile { path, kind: Some(kind), is_installed }).collect())
}

fn is_of_root(dir: &Path) -> bool {
    fs::metadata(dir).is_ok_and(|dir| dir.uid() == 0)
}

impl ImportFile {
    /// The last part of the path.
    pub(super) fn file_name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Why the whole file is left out.
    pub(super) fn why_left_out(&self, rules: &ImportRules) -> Option<String> {
        let kind = self.kind?;
        let ignored = if self.is_installed {
            ignored_by_cron(&self.path, kind, rules.dialect)
        } else if !self.path.is_file() {
            Some("it is not a regular file".into())
        } else {
            ignored_name(&self.file_name(), kind, rules.dialect).map(str::to_owned)
        };
        if let Some(why) = ignored {
            return Some(format!("cron never ran this file: {why}"));
        }
        // /etc/crontab belongs to a package, too, but people add their lines to it.
        let path = std::path::absolute(&self.path).ok()?;
        if rules.takes_all || !path.starts_with("/etc/cron.d") {
            return None;
        }
        let package = package_of(&path)?;
        Some(format!("the file belongs to the package {package}; --all takes it"))
    }
}

//! Finds, reads and replaces the crontabs of this host.

use std::fs;
use std::io::{self, ErrorKind, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use bellwether_base::sort::StableSort;
use bellwether_base::text::escape_control;

use crate::datadir::shown;
use crate::replace::replace;
use bellwether_config::World;
use bellwether_crontab::files::{ignored_by_cron, installed_dialect, package_of, spool_dir};
use bellwether_crontab::read::FILE_MAX_BYTES;
use bellwether_crontab::running::is_gone;
use bellwether_crontab::{CrontabKind, Dialect};

const SYSTEM_FILE: &str = "/etc/crontab";
const SYSTEM_DIR: &str = "/etc/cron.d";
const NOT_INSTALLED: &str = "this host has no program crontab; install cron";

/// Whether it is certain that no crontab of this host runs.
pub(super) fn is_cron_gone(world: &World) -> bool {
    is_gone(Path::new("/"), has_crontab_program(world))
}

fn has_crontab_program(world: &World) -> bool {
    // Without the variable, execvp(3) searches these.
    let path = world.variable("PATH").unwrap_or("/bin:/usr/bin".into());
    path.split(':').any(|dir| Path::new(dir).join("crontab").is_file())
}

/// One crontab of this host.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum LocalCrontab {
    /// That of a user, which crontab(1) manages.
    User { name: String, is_caller: bool },
    /// A file whose lines name their users.
    System(PathBuf),
}

impl LocalCrontab {
    /// The crontab at `path`.
    ///
    /// # Errors
    /// If cron reads no such file.
    pub(super) fn named(path: &Path) -> Result<Self, String> {
        let parent = path.parent().map(|dir| Path::new(".").join(dir).canonicalize());
        let whole = parent.and_then(Result::ok).zip(path.file_name());
        match whole.map(|(dir, name)| dir.join(name)) {
            Some(path) if path == Path::new(SYSTEM_FILE) => Ok(Self::System(path)),
            Some(path) if path.parent() == Some(Path::new(SYSTEM_DIR)) => Ok(Self::System(path)),
            _ if ["undo", "all", "dry-run"].iter().any(|option| path == Path::new(option)) => {
                Err(format!("there is no crontab {0}; did you mean --{0}?", shown(path)))
            }
            _ => Err(format!(
                "{} is neither {SYSTEM_FILE} nor a file in {SYSTEM_DIR}; see --user and --all",
                shown(path)
            )),
        }
    }

    /// All crontabs of this host.
    pub(super) fn all(dialect: Dialect) -> Result<Vec<Self>, String> {
        let users = files_in(&spool_dir(Path::new("/"), dialect))?.into_iter().filter_map(|path| {
            Some(Self::User { name: path.file_name()?.to_str()?.to_owned(), is_caller: false })
        });
        let main = Some(PathBuf::from(SYSTEM_FILE)).filter(|path| path.exists());
        let system = main.into_iter().chain(files_in(Path::new(SYSTEM_DIR))?);
        Ok(users.chain(system.map(Self::System)).collect())
    }

    /// Its name in messages.
    pub(super) fn label(&self) -> String {
        match self {
            Self::User { name, .. } => format!("crontab of {}", escape_control(name)),
            Self::System(path) => shown(path),
        }
    }

    /// Identifies it in the `metadata` of jobs, so this must never change.
    pub(super) fn key(&self) -> String {
        match self {
            Self::User { name, .. } => format!("user:{}", name.as_bytes().escape_ascii()),
            Self::System(path) => {
                format!("file:{}", path.as_os_str().as_encoded_bytes().escape_ascii())
            }
        }
    }

    /// The name in messages for a text that ends in a [`Self::key`], after a node and a colon.
    pub(super) fn label_of_key(origin: &str) -> String {
        let key = origin.split_once(':').map_or(origin, |(_, key)| key);
        match key.strip_prefix("user:") {
            Some(name) => format!("crontab of {name}"),
            None => key.trim_start_matches("file:").to_owned(),
        }
    }

    /// The parts of the name of its set, without the node.
    pub(super) fn set_name(&self) -> (&'static str, String) {
        match self {
            Self::User { name, .. } => ("crontab", name.clone()),
            Self::System(path) if path == Path::new(SYSTEM_FILE) => ("etc", "crontab".into()),
            Self::System(path) => {
                ("cron.d", path.file_name().unwrap_or_default().to_string_lossy().into_owned())
            }
        }
    }

    /// Why cron does not read it. Only root can tell that for the crontab of a user.
    pub(super) fn why_ignored(&self, dialect: Dialect) -> Option<String> {
        let (path, kind) = match self {
            Self::User { name, .. } => {
                (spool_dir(Path::new("/"), dialect).join(name), CrontabKind::Spool)
            }
            Self::System(path) => (path.clone(), CrontabKind::System),
        };
        let is_hidden =
            kind == CrontabKind::Spool && (bellwether_sys::user::uid() != 0 || !path.exists());
        if is_hidden { None } else { ignored_by_cron(&path, kind, dialect) }
    }

    /// Whether it is a file of an installed package, whose next upgrade may replace it.
    pub(super) fn belongs_to_package(&self) -> bool {
        matches!(self, Self::System(path) if package_of(path).is_some())
    }

    /// Its content. A user without a crontab has an empty one.
    pub(super) fn read(&self, world: &World) -> Result<Vec<u8>, String> {
        let bytes = match self {
            Self::User { name, .. } if !has_crontab_program(world) => {
                let root = Path::new("/");
                let path = spool_dir(root, installed_dialect(root)).join(name);
                match (world.read_file)(&path, FILE_MAX_BYTES + 1) {
                    Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
                    result => result.map_err(|_| format!("{NOT_INSTALLED}, or use sudo"))?,
                }
            }
            Self::User { .. } => match self.crontab("-l", Stdio::null()) {
                Err(why) if why.contains("no crontab for") => Vec::new(),
                Err(why) if why.contains("use this program") => {
                    return Err(format!("{why}; see cron.allow and cron.deny in crontab(1)"));
                }
                result => result?,
            },
            Self::System(path) => {
                (world.read_file)(path, FILE_MAX_BYTES + 1).map_err(|error| error.to_string())?
            }
        };
        if bytes.len() as u64 > FILE_MAX_BYTES {
            return Err(format!("it is larger than {FILE_MAX_BYTES} bytes"));
        }
        Ok(bytes)
    }

    /// Checks without a change that its file can be replaced. crontab(1) has no such check.
    pub(super) fn check_writable(&self, world: &World) -> Result<(), String> {
        let Self::System(path) = self else {
            return if has_crontab_program(world) { Ok(()) } else { Err(NOT_INSTALLED.into()) };
        };
        let checked = path.canonicalize().and_then(|file| {
            tempfile::tempfile_in(file.parent().unwrap_or(Path::new("/"))).map(drop)
        });
        checked.map_err(|error| format!("it cannot be replaced: {error}"))
    }

    /// Replaces its content atomically.
    pub(super) fn write(&self, bytes: &[u8]) -> Result<(), String> {
        let text = |error: io::Error| error.to_string();
        match self {
            Self::User { .. } => {
                // From a pipe, crontab(1) would install a part if this process were killed.
                let mut file = tempfile::tempfile().map_err(text)?;
                file.write_all(bytes).and_then(|()| file.rewind()).map_err(text)?;
                self.crontab("-", file.into()).map(drop)
            }
            Self::System(path) => {
                let old = fs::metadata(path).map_err(text)?;
                replace(path, bytes, (old.uid(), old.gid()), old.mode() & 0o777).map_err(text)
            }
        }
    }

    /// Runs crontab(1), and returns what it prints.
    fn crontab(&self, argument: &str, input: Stdio) -> Result<Vec<u8>, String> {
        let mut command = Command::new("crontab");
        if let Self::User { name, is_caller: false } = self {
            command.args(["-u", name]);
        }
        // With CRONTAB_NOHEADER=N, each round trip would add Debian's header once more.
        command.arg(argument).env("LC_ALL", "C").env_remove("CRONTAB_NOHEADER").stdin(input);
        let Output { status, stdout, stderr } =
            command.output().map_err(|error| format!("cannot run crontab: {error}"))?;
        if status.success() {
            return Ok(stdout);
        }
        let said = String::from_utf8_lossy(&stderr);
        Err(format!("crontab has failed ({status}): {}", escape_control(said.trim())))
    }
}

/// The files in `dir` that are not hidden, in order; none if it does not exist.
fn files_in(dir: &Path) -> Result<Vec<PathBuf>, String> {
    let list = || fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect();
    let mut files: Vec<PathBuf> = match list() {
        io::Result::Ok(files) => files,
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(format!("{}: {error}", shown(dir))),
    };
    let is_hidden = |name: &std::ffi::OsStr| name.as_encoded_bytes().starts_with(b".");
    files.retain(|path| path.is_file() && !path.file_name().is_some_and(is_hidden));
    files.stable_sort();
    Ok(files)
}

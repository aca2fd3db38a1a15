//! The two programs that contain the launcher. They are installed in one directory, and each can
//! execute the other one.

use std::ffi::{CString, OsStr, OsString};
use std::fmt::Display;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use bellwether_sys::file::FileVersion;
use bellwether_sys::path::PathHandle;
use bellwether_sys::process;

/// The program with the agent and all commands.
pub(crate) const MAIN_PROGRAM: &str = "bellwether";
/// The program that is only a launcher.
pub const LAUNCHER_PROGRAM: &str = "bellwether-launcher";

/// The path of this program. If it was replaced while the program ran, that of the new one.
pub(crate) fn own_program() -> PathBuf {
    let path = std::env::current_exe().unwrap_or_else(|_| "/proc/self/exe".into());
    let path = path.into_os_string().into_vec();
    let path = path.strip_suffix(b" (deleted)").unwrap_or(&path);
    PathBuf::from(OsStr::from_bytes(path))
}

/// The path of the program `name` in the directory of this one.
pub fn program_beside(name: &str) -> PathBuf {
    own_program().with_file_name(name)
}

/// Executes `program` in this process, and returns why that has failed. Children, blocked signals
/// and inherited descriptors stay as they are, as the upgrade of a launcher needs it.
pub fn execute(program: &Path, args: &[OsString]) -> io::Error {
    let mut words = Vec::new();
    for word in [program.as_os_str()].into_iter().chain(args.iter().map(OsString::as_os_str)) {
        match CString::new(word.as_bytes()) {
            Ok(word) => words.push(word),
            Err(error) => return error.into(),
        }
    }
    process::execute(&words[0], &words)
}

/// Checks that a launcher with a policy can be `bellwether-launcher`: only root can write or
/// replace either program, and the user of a job can execute both.
///
/// # Errors
/// The first problem, with the path that has it.
pub fn check_installation() -> io::Result<()> {
    let own = own_program();
    if !own.ends_with(MAIN_PROGRAM) && !own.ends_with(LAUNCHER_PROGRAM) {
        return Err(path_error(&own, "this program must have its usual name"));
    }
    for name in [MAIN_PROGRAM, LAUNCHER_PROGRAM] {
        let program = own.with_file_name(name);
        PathHandle::of_root_file(&program).map_err(|error| path_error(&program, error))?;
        for path in program.ancestors() {
            if fs::metadata(path)?.mode() & 0o001 == 0 {
                return Err(path_error(path, "all users need the permission x"));
            }
        }
    }
    Ok(())
}

/// Whether the launcher that an agent starts may be `bellwether-launcher`: it has the version of
/// this program, and nobody can write it who cannot write this program, too.
pub fn has_matching_launcher() -> bool {
    let main = own_program();
    let launcher = main.with_file_name(LAUNCHER_PROGRAM);
    let (Ok(ours), Ok(its)) = (fs::metadata(&main), fs::symlink_metadata(&launcher)) else {
        return false;
    };
    let writers = its.mode() & 0o022;
    let is_as_safe = its.is_file()
        && (its.uid(), its.gid()) == (ours.uid(), ours.gid())
        && ours.mode() & writers == writers;
    if !main.ends_with(MAIN_PROGRAM) || !is_as_safe {
        return false;
    }
    let output = Command::new(&launcher).arg("--version").output();
    output.is_ok_and(|output| output.stdout == launcher_version().as_bytes())
}

/// What `bellwether-launcher --version` prints.
pub(crate) fn launcher_version() -> String {
    format!("{LAUNCHER_PROGRAM} {}\n", env!("CARGO_PKG_VERSION"))
}

/// The program whose replacement upgrades a launcher.
#[derive(Debug)]
pub(crate) struct LauncherOrigin {
    pub(crate) path: PathBuf,
    /// The file that was there when the launcher started.
    pub(crate) version: Option<FileVersion>,
}

impl LauncherOrigin {
    /// A launcher that `belongs_to_agent` comes from `bellwether`, even if it runs the other
    /// program, so that each upgrade of the agent chooses between the two again.
    pub(crate) fn find(belongs_to_agent: bool) -> Self {
        let own = own_program();
        if belongs_to_agent && own.ends_with(LAUNCHER_PROGRAM) {
            let path = own.with_file_name(MAIN_PROGRAM);
            return Self { version: FileVersion::of(&path).ok(), path };
        }
        Self { path: own, version: FileVersion::of(Path::new("/proc/self/exe")).ok() }
    }
}

fn path_error(path: &Path, why: impl Display) -> io::Error {
    io::Error::other(format!("{}: {why}", path.display()))
}

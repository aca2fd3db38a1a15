//! The two programs that contain the launcher. They are installed in one directory, and each can
//! execute the other one.

use std::ffi::{CString, OsStr, OsString};
use std::fmt::Display;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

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

fn path_error(path: &Path, why: impl Display) -> io::Error {
    io::Error::other(format!("{}: {why}", path.display()))
}

//! The two programs that contain the launcher. They are installed in one directory, and each can
//! execute the other one.

use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use bellwether_sys::file::check_of_root;
use bellwether_sys::process;

/// The program with the agent and all commands.
pub const MAIN_PROGRAM: &str = "bellwether";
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
pub(crate) fn execute(program: &Path, args: &[OsString]) -> io::Error {
    let mut words = Vec::new();
    for word in [program.as_os_str()].into_iter().chain(args.iter().map(OsString::as_os_str)) {
        match CString::new(word.as_bytes()) {
            Ok(word) => words.push(word),
            Err(error) => return error.into(),
        }
    }
    process::execute(&words[0], &words)
}

/// Executes `program` in this process if only root can have written it, and returns why that has
/// failed.
pub fn execute_of_root(program: &Path, args: &[OsString]) -> io::Error {
    match std::fs::metadata(program).and_then(|found| check_of_root(&found)) {
        Ok(()) => execute(program, args),
        Err(error) => error,
    }
}

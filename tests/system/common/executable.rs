//! Makes files that are executed.
//!
//! Linux refuses to execute a file that is open for writing (`ETXTBSY`). A process that another
//! test forks has all our descriptors until its `exec`. So child processes write these files.

use std::fs::{self, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// Copies a program to `path`, for everyone to execute.
#[track_caller]
pub(crate) fn copy_program(program: impl AsRef<Path>, path: &Path) {
    let program = program.as_ref();
    let status = Command::new("cp").arg(program).arg(path).status().expect("cp starts");
    assert!(status.success(), "cannot copy {} to {}", program.display(), path.display());
    fs::set_permissions(path, Permissions::from_mode(0o755)).expect("it is ours");
}

/// Writes a script to `path`, for everyone to execute.
#[track_caller]
pub(crate) fn write_program(path: &Path, text: &str) {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"cat > "$0""#]).arg(path).stdin(Stdio::piped());
    let mut child = shell.spawn().expect("sh starts");
    child.stdin.as_mut().expect("a pipe").write_all(text.as_bytes()).expect("cat reads");
    assert!(child.wait().expect("it ends").success(), "cannot write {}", path.display());
    fs::set_permissions(path, Permissions::from_mode(0o755)).expect("it is ours");
}

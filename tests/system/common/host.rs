//! Keeps the host away from the processes that tests start.
//!
//! Whatever the host has, such a process finds a Debian in UTC without cron, systemd, syslog, a
//! mail server or an installed bellwether. The library `host.c` hides them, because not every user
//! can make a mount namespace. A test that builds a host of its own in one removes `LD_PRELOAD`.
//!
//! Jobs, and a launcher that its agent starts, inherit no environment and so lack the library. Such
//! a launcher has no policy, and reads no crontab. It would find the `sendmail` of the host, so
//! `PATH` begins with one that fails.

use std::env;
use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use super::write_program;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/common/host.c");

/// It is not in the directory of the build, which other users may be unable to enter.
static LIBRARY: LazyLock<PathBuf> = LazyLock::new(build);

/// A command that gets only `PATH` from the environment of the tests, and does not see the files
/// and daemons of the host. Tests start each process with this.
pub(crate) fn isolated(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear();
    // A build with coverage writes its counts to this file.
    if let Some(file) = env::var_os("LLVM_PROFILE_FILE") {
        command.env("LLVM_PROFILE_FILE", file);
    }
    let mut path = env::var("PATH").expect("it is set");
    if let Some(library) = library() {
        command.env("LD_PRELOAD", library);
        path = format!("{}:{path}", directory().display());
    }
    command.env("PATH", path);
    command
}

/// `None` in the benchmarks, which would measure the library too.
pub(super) fn library() -> Option<&'static str> {
    if env!("CARGO_CRATE_NAME") != "system" {
        return None;
    }
    Some(LIBRARY.to_str().expect("a plain path"))
}

fn directory() -> &'static Path {
    LIBRARY.parent().expect("it is in a directory")
}

/// Makes the library and the `sendmail` beside it, and returns the path of the library.
fn build() -> PathBuf {
    let dir = tempfile::Builder::new().prefix("bellwether-host-").tempdir().expect("a directory");
    let library = dir.path().join("host.so");
    let sendmail = dir.path().join("sendmail");
    write_program(&sendmail, "#!/bin/sh\necho this host has no mail server >&2\nexit 127\n");
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-O1", "-o"]).arg(&library).args([SOURCE, "-ldl"]);
    cc.arg(format!("-DSENDMAIL=\"{}\"", sendmail.display()));
    assert!(cc.status().expect("there is a C compiler").success());
    for path in [&dir.keep(), &library] {
        fs::set_permissions(path, Permissions::from_mode(0o755)).expect("it is ours");
    }
    // SAFETY: takes a function that lasts as long as the process.
    unsafe { libc::atexit(remove_directory) };
    library
}

extern "C" fn remove_directory() {
    let _ = fs::remove_dir_all(directory());
}

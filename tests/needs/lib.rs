//! What a test needs beyond Rust, a C compiler and the base system. A test asks [`has`], and
//! returns or leaves out a row if something is missing.
//!
//! Rust's test harness cannot skip a test that has begun, and reports it as passed. So a skip is
//! appended to the file in `TEST_SKIPS`, by which `tests/run.sh` corrects the results. Without that
//! variable, it is printed.
//!
//! A test that asks about root, namespaces or the niceness depends on the user. Its name is
//! appended to the file in `TEST_DEPENDENT`, and `tests/as-user.sh` runs it a second time.
#![forbid(unsafe_code)]
#![allow(clippy::expect_used, reason = "what fails here fails the test")]

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;
use std::{env, thread};

/// The bits of `CAP_CHOWN`, `CAP_DAC_OVERRIDE`, `CAP_FOWNER`, `CAP_KILL`, `CAP_SETGID` and
/// `CAP_SETUID`, which root keeps in an ordinary container.
const ROOT_CAPABILITIES: u64 = 0b1110_1011;
const CAP_SYS_PTRACE: u64 = 1 << 19;
const CAP_SYS_NICE: u64 = 1 << 23;
const CAP_AUDIT_CONTROL: u64 = 1 << 30;

/// The niceness of the lowest priority.
pub const NICENESS_MAX: i32 = 19;

/// Something that not every host has.
#[derive(Clone, Copy, Debug)]
pub enum Need {
    /// A program in `PATH` or in `/usr/sbin`.
    Program(&'static str),
    /// The database of time zones.
    TimeZones,
    /// Root, who can act as any user. An ordinary container allows that.
    Root,
    /// Root, who can also mount in a new namespace, inspect any process, raise priorities and set
    /// the login user. An ordinary container does not allow that.
    Privileges,
    /// A mount namespace from the command [`unshare_mounts`].
    MountNamespaces,
    /// A user namespace, whose root can mount and has a network of its own.
    UserNamespaces,
    /// A priority that can still be lowered.
    LowerPriority,
}

/// Whether the host has all `needs`. Otherwise the calling test counts as skipped.
#[must_use]
pub fn has(needs: &[Need]) -> bool {
    let mut has_all = true;
    for need in needs {
        if need.depends_on_user() {
            note_dependence();
        }
        if !need.is_met() {
            skip(need.name());
            has_all = false;
        }
    }
    has_all
}

/// Counts the calling test as skipped, because it needs `what`. For a test with a probe of its own.
///
/// # Panics
/// In a thread that the test has started, which does not know the name of the test.
pub fn skip(what: &str) {
    let line = format!("SKIPPED {} needs {what}\n", test_name());
    let written = match env::var_os("TEST_SKIPS") {
        Some(path) => append(&path, &line),
        // The harness would hide what `eprint!` prints.
        None => io::stderr().write_all(line.as_bytes()),
    };
    written.expect("a skip can be recorded");
}

/// Whether the tests run with the user ID 0. For a test that expects something else of other users;
/// one that cannot do without root asks for [`Need::Root`].
#[must_use]
pub fn is_root() -> bool {
    note_dependence();
    own_status("Uid").split('\t').nth(1) == Some("0")
}

/// The niceness that the calling test has inherited.
///
/// # Panics
/// If the program `nice` is missing.
#[must_use]
pub fn niceness() -> i32 {
    note_dependence();
    let output = Command::new("nice").output().expect("nice is part of the base system");
    String::from_utf8_lossy(&output.stdout).trim().parse().expect("it prints a number")
}

/// A command that executes its arguments in a new mount namespace. For other users than root, this
/// belongs to a new user namespace, in which they are root.
#[must_use]
pub fn unshare_mounts() -> &'static str {
    if is_root() { "unshare --mount" } else { "unshare --mount --map-root-user" }
}

impl Need {
    fn name(self) -> &'static str {
        match self {
            Self::Program(name) => name,
            Self::TimeZones => "tzdata",
            Self::Root => "root",
            Self::Privileges => "root with all privileges",
            Self::MountNamespaces => "mount namespaces",
            Self::UserNamespaces => "user namespaces",
            Self::LowerPriority => "a niceness below 19",
        }
    }

    fn depends_on_user(self) -> bool {
        match self {
            Self::Program(_) | Self::TimeZones => false,
            Self::Root
            | Self::Privileges
            | Self::MountNamespaces
            | Self::UserNamespaces
            | Self::LowerPriority => true,
        }
    }

    fn is_met(self) -> bool {
        static IS_ROOT: LazyLock<bool> = LazyLock::new(can_be_any_user);
        static IS_PRIVILEGED: LazyLock<bool> = LazyLock::new(is_privileged);
        match self {
            Self::Program(name) => is_installed(name),
            Self::TimeZones => Path::new("/usr/share/zoneinfo/Europe/Berlin").exists(),
            Self::Root => *IS_ROOT,
            Self::Privileges => *IS_ROOT && *IS_PRIVILEGED,
            Self::MountNamespaces => can_mount_in(unshare_mounts()),
            Self::UserNamespaces => can_mount_in("unshare --map-root-user --mount --net"),
            Self::LowerPriority => niceness() < NICENESS_MAX,
        }
    }
}

fn note_dependence() {
    if let Some(path) = env::var_os("TEST_DEPENDENT") {
        append(&path, &format!("{}\n", test_name())).expect("a test can be noted");
    }
}

fn test_name() -> String {
    thread::current().name().expect("the thread of a test has its name").to_owned()
}

fn append(path: &OsStr, line: &str) -> io::Result<()> {
    File::options().append(true).create(true).open(path)?.write_all(line.as_bytes())
}

fn is_installed(program: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    let mut directories = env::split_paths(&path).chain(["/usr/sbin".into()]);
    directories.any(|directory| directory.join(program).is_file())
}

fn can_be_any_user() -> bool {
    // A user namespace may have no other user than root.
    has_capabilities(ROOT_CAPABILITIES)
        && succeeds("setpriv --reuid 65534 --regid 65534 --clear-groups true")
}

fn is_privileged() -> bool {
    // A security policy may forbid what the capabilities allow.
    has_capabilities(CAP_SYS_PTRACE | CAP_SYS_NICE | CAP_AUDIT_CONTROL)
        && succeeds("unshare --mount --uts mount -t proc proc /proc")
}

fn can_mount_in(unshare: &str) -> bool {
    // A security policy may allow a namespace, but give no capabilities in it.
    succeeds(&format!("{unshare} mount -t tmpfs probe /tmp"))
}

fn has_capabilities(wanted: u64) -> bool {
    let effective = u64::from_str_radix(&own_status("CapEff"), 16);
    effective.expect("capabilities are hexadecimal") & wanted == wanted
}

/// A field of `proc_pid_status(5)`.
fn own_status(key: &str) -> String {
    let status = fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let value = status.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(":\t"));
    value.expect("Linux shows it").to_owned()
}

fn succeeds(script: &str) -> bool {
    let output = Command::new("/bin/sh").args(["-c", script]).output();
    output.is_ok_and(|output| output.status.success())
}

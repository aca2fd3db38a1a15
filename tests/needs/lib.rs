//! What a test needs beyond Rust, a C compiler and the base system. A test asks [`has`], and
//! returns or leaves out a row if something is missing.
//!
//! Rust's test harness cannot skip a test that has begun, and reports it as passed. So a skip is
//! appended to the file in `TEST_SKIPS`, by which `tests/run.sh` corrects the results. Without that
//! variable, it is printed.
#![forbid(unsafe_code)]
#![allow(clippy::expect_used, reason = "what fails here fails the test")]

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
}

/// Whether the host has all `needs`. Otherwise the calling test counts as skipped.
#[must_use]
pub fn has(needs: &[Need]) -> bool {
    let mut has_all = true;
    for need in needs {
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
    let thread = thread::current();
    let test = thread.name().expect("the thread of a test has its name");
    let line = format!("SKIPPED {test} needs {what}\n");
    let written = match env::var_os("TEST_SKIPS") {
        Some(path) => {
            let file = File::options().append(true).create(true).open(path);
            file.and_then(|mut file| file.write_all(line.as_bytes()))
        }
        // The harness would hide what `eprint!` prints.
        None => io::stderr().write_all(line.as_bytes()),
    };
    written.expect("a skip can be recorded");
}

impl Need {
    fn name(self) -> &'static str {
        match self {
            Self::Program(name) => name,
            Self::TimeZones => "tzdata",
            Self::Root => "root",
            Self::Privileges => "root with all privileges",
        }
    }

    fn is_met(self) -> bool {
        static IS_ROOT: LazyLock<bool> = LazyLock::new(is_root);
        static IS_PRIVILEGED: LazyLock<bool> = LazyLock::new(is_privileged);
        match self {
            Self::Program(name) => is_installed(name),
            Self::TimeZones => Path::new("/usr/share/zoneinfo/Europe/Berlin").exists(),
            Self::Root => *IS_ROOT,
            Self::Privileges => *IS_ROOT && *IS_PRIVILEGED,
        }
    }
}

fn is_installed(program: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    let mut directories = env::split_paths(&path).chain(["/usr/sbin".into()]);
    directories.any(|directory| directory.join(program).is_file())
}

fn is_root() -> bool {
    // A user namespace may have no other user than root.
    has_capabilities(ROOT_CAPABILITIES)
        && succeeds("setpriv --reuid 65534 --regid 65534 --clear-groups true")
}

fn is_privileged() -> bool {
    // A security policy may forbid what the capabilities allow.
    has_capabilities(CAP_SYS_PTRACE | CAP_SYS_NICE | CAP_AUDIT_CONTROL)
        && succeeds("unshare --mount --uts mount -t proc proc /proc")
}

fn has_capabilities(wanted: u64) -> bool {
    let status = fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let digits = status.lines().find_map(|line| line.strip_prefix("CapEff:\t"));
    let effective = u64::from_str_radix(digits.expect("Linux shows capabilities"), 16);
    effective.expect("they are hexadecimal") & wanted == wanted
}

fn succeeds(script: &str) -> bool {
    let output = Command::new("/bin/sh").args(["-c", script]).output();
    output.is_ok_and(|output| output.status.success())
}

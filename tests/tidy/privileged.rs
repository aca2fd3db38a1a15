//! The launcher may run as root. An auditor must be able to read all the code that it can import.

use std::io::{self, Write};

use crate::source::{Source, paths};
use crate::tree::{crates_of, reachable};

/// The directories below `src` with the launcher and all that it depends on.
const DIRECTORIES: [&str; 3] = ["launcher", "sys", "base"];

/// All that the launcher is built from.
const CRATES: [&str; 13] = [
    "bellwether-base",
    "bellwether-launcher",
    "bellwether-sys",
    "bitflags",
    "fastrand",
    "getopts",
    "libc",
    "linux-raw-sys",
    "log",
    "mio",
    "once_cell",
    "rustix",
    "tempfile",
];

#[test]
fn the_launcher_is_built_from_the_listed_crates() {
    assert_eq!(Vec::from_iter(crates_of("bellwether-launcher")), CRATES);
    // The program is in the root package, where Cargo lets it name any crate.
    let path = "src/bin/bellwether-launcher.rs";
    let program = Source::new(path, &crate::read(path));
    for (line, path) in paths(&program.code) {
        let is_allowed = ["std", "bellwether_launcher"].contains(&path[0]);
        assert!(is_allowed || path.len() == 1, "line {line} names {}", path[0]);
    }
}

/// The number has no limit, which would only reward dense code.
#[test]
fn the_lines_that_an_auditor_must_read_are_printed() {
    let (files, _) = reachable(crate::files("src"));
    let lines = privileged_lines(&files);
    assert!(lines > 0, "the source was not found");
    // The test harness would hide what `eprintln!` prints.
    writeln!(io::stderr(), "{}: {lines} lines of code", DIRECTORIES.join(", "))
        .expect("standard error is open");
}

fn privileged_lines(files: &[Source]) -> usize {
    let mut lines = 0;
    for file in files {
        if file.modules().first().is_some_and(|name| DIRECTORIES.contains(name)) {
            lines += file.code_lines();
        }
    }
    lines
}

#[test]
fn only_privileged_code_is_counted() {
    for (path, text, lines) in [
        ("src/launcher/link.rs", "// a comment", 0),
        ("src/launcher/link.rs", "f();", 1),
        ("src/base/exec/mod.rs", "f();", 1),
        ("src/sys/lib.rs", "f();", 1),
        ("src/base/text.rs", "f();", 1),
        ("src/launcher/tests.rs", "f();", 0),
        ("src/api/lib.rs", "f();", 0),
    ] {
        assert_eq!(privileged_lines(&[Source::new(path, text)]), lines, "{path} with {text}");
    }
}

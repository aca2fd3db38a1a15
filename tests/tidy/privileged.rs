//! The launcher may run as root. An auditor must be able to read all the code that it can import.

use crate::Complaint;
use crate::source::{Source, paths};
use crate::tree::crates_of;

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

/// Most lines of code in all of [`DIRECTORIES`].
const LINES_MAX: usize = 11_900;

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

/// Privileged code stays small.
pub(crate) fn size(files: &[Source]) -> Option<Complaint> {
    let mut lines = 0;
    for file in files {
        if file.modules().first().is_some_and(|name| DIRECTORIES.contains(name)) {
            lines += file.code_lines();
        }
    }
    if lines <= LINES_MAX {
        return None;
    }
    Some(format!("{}: {lines} lines of code, at most {LINES_MAX}", DIRECTORIES.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn privileged_code_that_grows_too_large_is_seen() {
        let launcher = Source::new("src/launcher/mod.rs", &"f();\n".repeat(LINES_MAX));
        for (path, text, is_too_large) in [
            ("src/launcher/child.rs", "// a comment", false),
            ("src/launcher/child.rs", "f();", true),
            ("src/base/exec/mod.rs", "f();", true),
            ("src/sys/mod.rs", "f();", true),
            ("src/base/text.rs", "f();", true),
            ("src/launcher/tests.rs", "f();", false),
            ("src/api/mod.rs", "f();", false),
        ] {
            let found = size(&[launcher.clone(), Source::new(path, text)]);
            assert_eq!(found.is_some(), is_too_large, "{path} with {text}");
        }
    }
}

//! Rules about the package as a whole: its dead files and its dependencies.

use crate::source::{CRATES, Source, tokens};
use crate::{Complaint, complain};
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// The crates that the program may be built from. CONTRIBUTING.md argues each direct dependency;
/// the others come with them.
const ALLOWED_CRATES: &str = "\
    adler2 bitflags cc cfg-if crc32fast crossbeam-channel crossbeam-utils errno fastrand \
    find-msvc-tools flate2 getopts getrandom httparse itoa jiff jiff-core jiff-static libc \
    linux-raw-sys log memchr miniz_oxide mio once_cell portable-atomic portable-atomic-util \
    proc-macro2 quote regex-lite ring rustc_version rustix rustls rustls-pki-types rustls-webpki \
    semver serde serde_core serde_derive serde_json shlex simd-adler32 simple_logger snow subtle \
    syn tempfile unicode-ident untrusted zeroize zmij";

/// The files that are compiled, found by their `mod` lines from the root of each crate;
/// those behind `#[cfg(test)]` are marked as tests. With complaints about the others.
pub(crate) fn reachable(files: Vec<Source>) -> (Vec<Source>, Vec<Complaint>) {
    let mut files: BTreeMap<String, Source> =
        files.into_iter().map(|file| (file.path.clone(), file)).collect();
    let mut found = Vec::new();
    let mut complaints = Vec::new();
    let mut waiting = Vec::new();
    for root in ["src/lib.rs", "src/main.rs", "src/bin/bellwether-launcher.rs"] {
        waiting.push((root.to_owned(), false));
    }
    for name in CRATES {
        waiting.push((format!("src/{name}/lib.rs"), false));
    }
    while let Some((path, for_tests)) = waiting.pop() {
        let Some(mut file) = files.remove(&path) else { continue };
        if for_tests {
            file = file.for_tests_only();
        }
        let in_product: BTreeSet<&str> = modules(&file.product).into_iter().collect();
        for name in modules(&file.code) {
            let for_tests = for_tests || !in_product.contains(name);
            let dir = directory(&path);
            for place in [format!("{dir}/{name}.rs"), format!("{dir}/{name}/mod.rs")] {
                waiting.push((place, for_tests));
            }
        }
        found.push(file);
    }
    for file in files.into_values() {
        complaints.push(complain(&file, 1, "a dead file: no mod line leads here"));
    }
    (found, complaints)
}

#[test]
fn each_directory_of_src_is_a_crate() {
    let mut directories = BTreeSet::new();
    for entry in std::fs::read_dir(crate::root().join("src")).expect("src can be read") {
        let entry = entry.expect("src can be read");
        let name = entry.file_name().to_string_lossy().into_owned();
        if ["bin", "lib.rs", "main.rs"].contains(&name.as_str()) {
            continue;
        }
        assert!(entry.path().join("Cargo.toml").exists(), "src/{name} is no crate");
        directories.insert(name);
    }
    assert_eq!(Vec::from_iter(directories), CRATES);
}

#[test]
fn the_program_is_built_from_known_crates() {
    let crates = crates_of("bellwether");
    assert!(crates.contains("mio"), "{crates:?}");
    for name in crates {
        let is_listed = ALLOWED_CRATES.split(' ').any(|allowed| allowed == name);
        assert!(is_listed || name.starts_with("bellwether"), "{name} is not in ALLOWED_CRATES");
    }
}

/// The names of `package` and of all that Cargo builds for it.
pub(crate) fn crates_of(package: &str) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--frozen", "--edges=normal,build", "--prefix=none", "--package", package]);
    let output = tree.current_dir(crate::root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8_lossy(&output.stdout);
    lines.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

/// The names in `mod name;`.
fn modules(code: &str) -> Vec<&str> {
    let tokens = tokens(code);
    let declared = tokens.array_windows().filter(|[a, _, b]| a.text == "mod" && b.text == ";");
    declared.map(|[_, name, _]| name.text).collect()
}

/// Where the modules of the file at `path` are.
fn directory(path: &str) -> &str {
    let stem = path.trim_end_matches(".rs");
    for own in ["/mod", "/lib", "/main"] {
        if let Some(dir) = stem.strip_suffix(own) {
            return dir;
        }
    }
    stem
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(rows: &[(&str, &str)]) -> Vec<Source> {
        rows.iter().map(|(path, text)| Source::new(path, text)).collect()
    }

    #[test]
    fn a_dead_file_is_seen() {
        let (mut found, complaints) = reachable(files(&[
            ("src/lib.rs", "pub mod cron;\npub mod time;\n// mod dead;"),
            ("src/cron/mod.rs", "mod field;\n#[cfg(test)]\nmod testing;"),
            ("src/cron/field.rs", "mod deep;"),
            ("src/cron/field/deep.rs", ""),
            ("src/cron/testing.rs", "fn f() {}"),
            ("src/time.rs", ""),
            ("src/dead.rs", ""),
        ]));
        assert_eq!(complaints, ["src/dead.rs:1: a dead file: no mod line leads here"]);
        found.sort_by(|a, b| a.path.cmp(&b.path));
        let tests: Vec<_> = found.iter().filter(|file| file.code != file.product).collect();
        let names: Vec<_> = tests.iter().map(|file| file.path.as_str()).collect();
        assert_eq!(found.len(), 6);
        assert_eq!(names, ["src/cron/mod.rs", "src/cron/testing.rs"]);
    }
}

//! Usage: `compat-library RELEASED CURRENT PROGRAM FROZEN...`
//!
//! Checks what `cargo-semver-checks` does not: the types of fields, parameters and results, the
//! implemented traits, and the paths that lead from one crate into another. `RELEASED` and
//! `CURRENT` are directories with rustdoc's JSON. The file `PROGRAM` gets a program that uses each
//! released item; `tests/compat/library.sh` compiles it against this version. `FROZEN` are the
//! crates whose types may get no additions.
//!
//! Fails if a new public type could never get another field or variant.
#![allow(clippy::expect_used, clippy::panic, reason = "what fails here fails the check")]
#![allow(clippy::print_stdout, reason = "it reports to the developer")]

mod library;
mod program;
mod syntax;

use std::path::Path;
use std::process::ExitCode;
use std::{env, fs};

use library::{Library, is_non_exhaustive, kind};
use program::Program;

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [released, current, path, frozen @ ..] = &arguments[..] else {
        panic!("usage: compat-library RELEASED CURRENT PROGRAM FROZEN...");
    };
    let released = Library::read(Path::new(released));
    let current = Library::read(Path::new(current));

    let program = Program::using(&released, frozen);
    fs::write(path, program.text()).expect("the program can be written");
    println!("compat: {}", program.summary());

    let exhaustive = new_exhaustive_types(&released, &current);
    for path in &exhaustive {
        println!("error: the new type {path} needs #[non_exhaustive] or #[doc(hidden)]");
    }
    if exhaustive.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The structs and enums that have no released path, and are not `#[non_exhaustive]`.
fn new_exhaustive_types<'l>(released: &Library, current: &'l Library) -> Vec<&'l str> {
    let mut found = Vec::new();
    for (id, paths) in current.public_items() {
        let item = current.item(id);
        let is_type = matches!(kind(&item["inner"]).0, "struct" | "enum");
        let is_released = paths.iter().any(|path| released.has_path(path));
        if is_type && !is_released && !is_non_exhaustive(item) {
            found.push(paths[0].as_str());
        }
    }
    found
}

//! No circle of files: a reader can take them one after another, each after those that it uses.
//!
//! A module may use the modules that contain it. All other uses count, also those of a module's own
//! submodules: a circle may lead through them.

use std::collections::{BTreeMap, BTreeSet};

use crate::Complaint;
use crate::source::{Source, crate_root, paths};

/// The files that one file uses, by their place among all.
type Uses = Vec<BTreeSet<usize>>;

/// Names that a module has from elsewhere, with the path from the root of the package.
type GivenOn<'a> = BTreeMap<&'a str, Vec<&'a str>>;

/// Groups of files that use each other in a circle.
pub(crate) fn circles(files: &[Source]) -> Vec<Complaint> {
    let uses = uses(files);
    let reached: Uses = (0..files.len()).map(|from| reachable_from(from, &uses)).collect();
    let mut complaints = Vec::new();
    for (at, file) in files.iter().enumerate() {
        let circle: Vec<usize> =
            reached[at].iter().copied().filter(|&other| reached[other].contains(&at)).collect();
        if circle.first() == Some(&at) && circle.len() > 1 {
            let names: Vec<&str> = circle.iter().map(|&at| files[at].path.as_str()).collect();
            complaints.push(format!("{}:1: a circle of files: {}", file.path, names.join(", ")));
        }
    }
    complaints
}

fn reachable_from(from: usize, uses: &Uses) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    let mut waiting = vec![from];
    while let Some(at) = waiting.pop() {
        waiting.extend(uses[at].iter().copied().filter(|&next| found.insert(next)));
    }
    found
}

fn uses(files: &[Source]) -> Uses {
    let modules: Vec<Vec<&str>> = files.iter().map(Source::modules).collect();
    let by_module: BTreeMap<&[&str], usize> =
        modules.iter().enumerate().map(|(at, path)| (path.as_slice(), at)).collect();
    let named: Vec<BTreeSet<Vec<&str>>> = files
        .iter()
        .zip(&modules)
        .map(|(file, own)| {
            // A name alone is a variable, or comes from a `use` line that has the whole path.
            let whole = paths(&file.product).into_iter().filter(|(_, path)| path.len() > 1);
            whole.map(|(_, path)| absolute(own, &path)).collect()
        })
        .collect();
    let given_on: Vec<GivenOn<'_>> =
        files.iter().zip(&modules).map(|(file, own)| imports(file, own)).collect();
    let of_file = |at: usize| {
        let own = &modules[at];
        let targets = named[at].iter().filter_map(|path| definition(path, &by_module, &given_on));
        targets.filter(|&other| !own.starts_with(&modules[other])).collect()
    };
    (0..files.len()).map(of_file).collect()
}

/// The names in the `use` declarations of `file`, which is the module `own`. Other paths, such as
/// that of an enum variant, may end in a name that the file itself defines.
fn imports<'a>(file: &'a Source, own: &[&'a str]) -> GivenOn<'a> {
    let declarations = file.product.split(';').filter_map(|statement| {
        let (before, tree) = statement.rsplit_once("use ")?;
        (!before.ends_with(|c: char| c.is_alphanumeric() || c == '_')).then_some(tree)
    });
    let named = declarations.flat_map(paths);
    named.filter_map(|(_, path)| Some((*path.last()?, absolute(own, &path)))).collect()
}

/// `path`, named in the module `own`, from the root of the package.
fn absolute<'a>(own: &[&'a str], path: &[&'a str]) -> Vec<&'a str> {
    let up = path.iter().take_while(|part| **part == "super").count();
    match path[0] {
        "crate" => [crate_root(own), &path[1..]].concat(),
        "self" => [own, &path[1..]].concat(),
        "super" => [&own[..own.len().saturating_sub(up)], &path[up..]].concat(),
        _ => [own, path].concat(),
    }
}

/// The file that defines what `path` leads to. A module may give on a name of another one.
fn definition(
    path: &[&str],
    by_module: &BTreeMap<&[&str], usize>,
    given_on: &[GivenOn<'_>],
) -> Option<usize> {
    let mut path = path.to_vec();
    // Names are given on from module to module a few times at most.
    for _ in 0..4 {
        let length =
            (1..=path.len()).rev().find(|&length| by_module.contains_key(&path[..length]))?;
        let at = by_module[&path[..length]];
        let Some(next) = path.get(length).and_then(|name| given_on[at].get(name)) else {
            return Some(at);
        };
        if !by_module.contains_key(&next[..1]) {
            return Some(at);
        }
        path.clone_from(next);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_circle_of_files_is_seen() {
        for (rows, complaints) in [
            (vec![("src/a/x.rs", "use super::y::Y;"), ("src/a/y.rs", "use super::x::X;")], 1),
            (vec![("src/a/x.rs", "use super::y::Y;"), ("src/a/y.rs", "struct Y;")], 0),
            (
                vec![
                    ("src/a/mod.rs", "mod x; mod y; pub use x::X;"),
                    ("src/a/x.rs", "use super::y::Y;"),
                    ("src/a/y.rs", "use super::X;"),
                ],
                1,
            ),
            (
                vec![
                    ("src/a/mod.rs", "mod x; use x::f; struct A;"),
                    ("src/a/x.rs", "use super::A; fn f() {}"),
                ],
                0,
            ),
            (
                vec![
                    ("src/a.rs", "use crate::b::B;"),
                    ("src/b.rs", "use crate::c::C;"),
                    ("src/c.rs", "fn f() { crate::a::g() }"),
                ],
                1,
            ),
            (
                vec![
                    ("src/a.rs", "use crate::b::Lost; struct Job;"),
                    (
                        "src/b.rs",
                        "use crate::{a::Job, c::End}; struct Lost; const E: End = End::Lost;",
                    ),
                    ("src/c.rs", "enum End { Lost }"),
                ],
                1,
            ),
            (
                vec![
                    ("src/a.rs", "fn f() { crate::b::parse() }"),
                    ("src/b.rs", "use crate::a::f; fn parse() { crate::c::parse() }"),
                    ("src/c.rs", "fn parse() {}"),
                ],
                1,
            ),
            (
                vec![
                    ("src/a/mod.rs", "mod x; use x::X; struct A;"),
                    ("src/a/x.rs", "use crate::b::f; struct X;"),
                    ("src/b.rs", "use crate::a::A; fn f() {}"),
                ],
                1,
            ),
        ] {
            let files: Vec<Source> =
                rows.iter().map(|(path, text)| Source::new(path, text)).collect();
            let found = circles(&files);
            assert_eq!(found.len(), complaints, "{rows:?}: {found:?}");
        }
    }
}

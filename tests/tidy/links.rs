//! Each link leads to a file and a heading that exist, in the source and in the packages.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use regex_lite::Regex;

use crate::markdown::{Page, anchor_of, regex};
use crate::{Complaint, root};

/// The directories of the source. Others hold builds, vendored crates or data.
const DIRECTORIES: [&str; 9] =
    [".ci", "docs", "examples", "fuzz", "man", "packaging", "src", "tests", "ui"];

/// The directories whose files may cite the manual. A test that needs a section reads it.
const CITING: [&str; 5] = ["examples/", "man/", "packaging/", "src/", "ui/"];

/// Finds `docs/a.md`, `"A" in a.md` and `"A" and "B" in docs/a.md`, each within a line.
static CITATION: LazyLock<Regex> = LazyLock::new(|| {
    regex(r#"((?:\\?["'][^"'\\]+\\?["'] (?:and|in) )*)`?(docs/)?\b([a-z0-9-]+\.md)\b"#)
});
static TITLE: LazyLock<Regex> = LazyLock::new(|| regex(r#"["']([^"']+)["']"#));
static EXTERNAL: LazyLock<Regex> = LazyLock::new(|| regex("^(?:https?|mailto):"));

static SOURCE: LazyLock<Tree> = LazyLock::new(|| read_tree(root()));

/// All files and directories by their paths. What is not Markdown is an empty page.
type Tree = BTreeMap<String, Page>;

#[test]
fn the_links_in_the_source_resolve() {
    assert!(!SOURCE["README.md"].links.is_empty(), "the links were not found");
    assert_none(&broken_links(&SOURCE));
}

#[test]
fn the_links_in_the_packages_resolve() {
    let doc = tempfile::tempdir().expect("there is a temporary directory");
    let script = root().join("packaging/install-docs.sh");
    let output = Command::new("sh").arg(script).arg(doc.path()).output().expect("sh runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = read_tree(doc.path());
    assert!(!tree["README.md"].links.is_empty(), "the links were not found");
    assert_none(&broken_links(&tree));
}

#[test]
fn the_pages_and_sections_that_other_files_cite_exist() {
    let mut complaints = Vec::new();
    for path in SOURCE.keys() {
        let file = root().join(path);
        if CITING.iter().any(|directory| path.starts_with(directory)) && file.is_file() {
            let bytes = fs::read(file).expect("a file can be read");
            complaints.extend(broken_citations(&SOURCE, path, &String::from_utf8_lossy(&bytes)));
        }
    }
    assert_none(&complaints);
}

fn broken_links(tree: &Tree) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    for (path, page) in tree {
        let mut errors = page.errors.clone();
        for (line, target) in &page.links {
            if let Err(what) = resolve(tree, path, target) {
                errors.push((*line, what));
            }
        }
        errors.sort();
        for (line, what) in errors {
            complaints.push(format!("{path}:{line}: {what}"));
        }
    }
    complaints
}

fn broken_citations(tree: &Tree, path: &str, text: &str) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    for (index, line) in text.lines().enumerate().filter(|(_, line)| line.contains(".md")) {
        for found in CITATION.captures_iter(line) {
            let page = format!("docs/{}", &found[3]);
            let mut targets = Vec::new();
            for title in TITLE.captures_iter(&found[1]) {
                targets.push(format!("{page}#{}", anchor_of(&title[1])));
            }
            // A bare name may be that of another project's file.
            if targets.is_empty() && found.get(2).is_some() {
                targets.push(page);
            }
            for target in targets {
                if let Err(what) = resolve(tree, "README.md", &target) {
                    complaints.push(format!("{path}:{}: {what}", index + 1));
                }
            }
        }
    }
    complaints
}

/// Follows a link on the page `from`.
fn resolve(tree: &Tree, from: &str, target: &str) -> Result<(), String> {
    if EXTERNAL.is_match(target) {
        return Ok(());
    }
    let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
    let Some(page) = path_of(from, file).and_then(|path| tree.get(&path)) else {
        return Err(format!("{target}: no such file"));
    };
    if anchor.is_empty() || page.anchors.contains(anchor) {
        return Ok(());
    }
    Err(format!("{target}: no such heading"))
}

/// The path in the tree, if `file` is in it.
fn path_of(from: &str, file: &str) -> Option<String> {
    if file.is_empty() {
        return Some(from.to_owned());
    }
    let mut parts = Vec::from_iter(from.split('/'));
    parts.pop();
    for part in file.trim_end_matches('/').split('/') {
        if part == ".." {
            parts.pop()?;
        } else if part != "." {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
}

fn read_tree(top: &Path) -> Tree {
    let mut tree = Tree::new();
    let mut waiting = vec![String::new()];
    while let Some(directory) = waiting.pop() {
        for entry in fs::read_dir(top.join(&directory)).expect("a directory can be read") {
            let entry = entry.expect("a directory can be read");
            let name = entry.file_name().to_string_lossy().into_owned();
            let path = format!("{directory}{name}");
            let mut page = Page::default();
            if entry.file_type().expect("an entry has a type").is_dir() {
                let is_foreign = directory.is_empty() && !DIRECTORIES.contains(&name.as_str());
                if is_foreign || name == "target" {
                    continue;
                }
                waiting.push(format!("{path}/"));
            } else if name.ends_with(".md") && !name.starts_with('.') {
                page = Page::parse(&fs::read_to_string(entry.path()).expect("a page is text"));
            }
            tree.insert(path, page);
        }
    }
    tree
}

#[track_caller]
fn assert_none(complaints: &[Complaint]) {
    assert!(complaints.is_empty(), "{} complaints\n{}", complaints.len(), complaints.join("\n"));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A tree in which `docs/a.md` has this text.
    fn tree(text: &str) -> Tree {
        Tree::from([
            ("README.md".to_owned(), Page::parse("# Top")),
            ("docs".to_owned(), Page::default()),
            ("docs/a.md".to_owned(), Page::parse(text)),
            ("docs/b.md".to_owned(), Page::parse("# One\n## Hand over")),
            ("docs/c.png".to_owned(), Page::default()),
        ])
    }

    /// Expects a complaint for each of these lines.
    #[track_caller]
    fn check(complaints: &[Complaint], path: &str, lines: &[usize], text: &str) {
        assert_eq!(complaints.len(), lines.len(), "{text}: {complaints:?}");
        for (complaint, line) in complaints.iter().zip(lines) {
            assert!(complaint.starts_with(&format!("{path}:{line}: ")), "{text}: {complaint}");
        }
    }

    #[test]
    fn a_broken_link_is_seen() {
        let rows: &[(&str, &[usize])] = &[
            // Targets.
            ("[a](b.md) [a](./b.md#one) [a](../README.md#top) [a](../docs/) ![a](c.png)", &[]),
            ("[a](https://example.com/x.md#y) <http://example.com> [a](mailto:a@b)", &[]),
            ("[a](x.md) [a](B.md)\n[a](README.md)\n![a](x.png)", &[1, 1, 2, 3]),
            ("[a](b.md#x)\n[a](b.md#One)\n[a](#one)\n[a](c.png#one)", &[1, 2, 3, 4]),
            ("[a](../../README.md)\n[a](/README.md)", &[1, 2]),
            // Forms of links.
            ("[a](b.md \"title\") [a](<b.md>)\n[a](x.md \"title\") [a](<x.md>)", &[2, 2]),
            ("[text that\nwraps](x.md) and [more](\nx.md)", &[2, 3]),
            ("[![a](x.png)](x.md) [`a[0]`](x.md)\n\n| [a](x.md) |", &[1, 1, 1, 3]),
            ("[a][The\nlabel] [the label][] [the label]\n\n[the label]: b.md#one", &[]),
            ("[a][b]\n\n[b]: x.md\n[c]: <b.md#x> 'title'", &[3, 4]),
            ("[a][b]\n[c][]", &[1, 2]),
            ("<a href=\"b.md\">a</a>\n<img alt=\"a\" src=\"c.png\">", &[1, 2]),
            // What is no link.
            ("`[a](x.md)` ``[a](x.md) ` [a](x.md)`` `b\n[a](x.md)` [a](x.md)", &[2]),
            ("[a\\](x.md) \\` [a](x.md) `\\` é < \\é\n[a](x.md)", &[1, 2]),
            ("<!-- `\n\n[a](x.md) -->\n`<!--` [a](x.md)", &[4]),
            ("```sh\n[a](x.md)\n\n~~~\n```\n[a](x.md)", &[6]),
            ("````\n```\n[a](x.md)\n```\n````\n~~~\n[a](x.md)\n~~~\n[a](x.md)", &[9]),
            ("1. ```\n   [a](x.md)\n\n   ```\n> ```\n> [a](x.md)\n> ```\n[a](x.md)", &[8]),
            ("```a``` [a](x.md)", &[1]),
            ("a\n```\n[a](x.md)", &[2]),
            ("a `\n\n[a](x.md) `", &[1, 3, 3]),
            // Anchors.
            ("## The key `run_as`, *or* not? ##\n[a](#the-key-run_as-or-not)", &[]),
            ("# 0.6.0 - Größe & [more](b.md)\n[a](#060---größe--more)", &[]),
            ("# A\n# A\n# A 1\n# A\n[a](#a) [a](#a-1) [a](#a-1-1) [a](#a-2)\n[a](#a-3)", &[6]),
            ("```\n# A\n```\n<!--\n# A\n-->\n#A\n\n    # A\n\n[a](#a)", &[11]),
        ];
        for (text, lines) in rows {
            check(&broken_links(&tree(text)), "docs/a.md", lines, text);
        }
    }

    #[test]
    fn a_broken_citation_is_seen() {
        let rows: &[(&str, &[usize])] = &[
            (".Pa docs/b.md .\n.Pa docs/x.md .", &[2]),
            ("README.md, `log_format.md`, x.md", &[]),
            ("\"see 'Hand over' in b.md.\"\n\"see 'Hand in' in b.md.\"", &[2]),
            (r#""see \"One\" in b.md" "see \"Two\" in b.md" "see \"One\" in x.md""#, &[1, 1]),
            ("\"One\" and \"Hand over\" in `docs/b.md`\n\"Two\" and \"One\" in `docs/b.md`", &[2]),
        ];
        for (text, lines) in rows {
            check(&broken_citations(&tree(""), "src/x.rs", text), "src/x.rs", lines, text);
        }
    }
}

//! The launcher may run as root. An auditor must be able to read all the code that it can import.

use crate::dependencies::{position, target};
use crate::source::{Source, paths, tokens};
use crate::tree::ALLOWED_CRATES;
use crate::{Complaint, complain};

/// The launcher and the modules that it may use. These may in turn use only each other.
const MODULES: [&str; 11] = [
    "launcher",
    "logger",
    "exec",
    "sys",
    "buffer",
    "codec",
    "ident",
    "key_value",
    "text",
    "time",
    "timer",
];

/// The crates that they may use.
const CRATES: [&str; 5] = ["libc", "log", "mio", "rustix", "tempfile"];

/// Most lines of code in all of [`MODULES`].
const LINES_MAX: usize = 9_150;

/// Privileged code uses only the listed modules and crates.
pub(crate) fn imports(source: &Source) -> Vec<Complaint> {
    if !is_privileged(source) {
        return Vec::new();
    }
    let mut found = Vec::new();
    for (line, path) in paths(&source.product) {
        match target(&path, source.modules().len()) {
            Some((to, _)) if position(to).is_some() && !MODULES.contains(&to) => {
                found.push((line, to));
            }
            None if path.len() > 1 && is_other_crate(path[0]) => found.push((line, path[0])),
            Some(_) | None => {}
        }
    }
    // A crate can also be imported as a whole, under another name.
    for words in tokens(&source.product).windows(3) {
        if words[2].text == "as" && words[0].text == "use" && is_other_crate(words[1].text) {
            found.push((words[1].line, words[1].text));
        }
    }
    let refuse =
        |(line, name)| complain(source, line, format!("code that runs as root names {name}"));
    found.into_iter().map(refuse).collect()
}

/// Privileged code stays small.
pub(crate) fn size(files: &[Source]) -> Option<Complaint> {
    let lines: usize =
        files.iter().filter(|file| is_privileged(file)).map(Source::code_lines).sum();
    (lines > LINES_MAX)
        .then(|| format!("{}: {lines} lines of code, at most {LINES_MAX}", MODULES.join(", ")))
}

fn is_privileged(source: &Source) -> bool {
    source.top_module().is_some_and(|module| MODULES.contains(&module))
}

fn is_other_crate(name: &str) -> bool {
    let is_crate = ALLOWED_CRATES.split(' ').any(|known| known.replace('-', "_") == name);
    is_crate && !CRATES.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check;

    #[test]
    fn an_import_beyond_the_root_boundary_is_seen() {
        for (path, text, complaints) in [
            ("src/launcher/mod.rs", "use crate::{exec::order, sys, text}; use mio::Poll;", 0),
            ("src/launcher/mod.rs", "use crate::{job::Spec, run, http, store::State};", 4),
            ("src/launcher/child.rs", "fn f() { super::super::journal::open() }", 1),
            ("src/launcher/child.rs", "fn f() { serde_json::from_slice(b) }", 1),
            ("src/launcher/child.rs", "use serde_json as json;", 1),
            ("src/launcher/child.rs", "fn f(errno: i32) { errno as u8 }", 0),
            ("src/launcher/child.rs", "#[cfg(test)]\nmod tests { use crate::rng::Rng; }", 0),
            ("src/exec/order.rs", "use crate::rng::Rng; use regex_lite::Regex;", 2),
            ("src/logger.rs", "use crate::cron::civil; use serde_json::Value;", 2),
            ("src/codec.rs", "use serde::Serialize;", 1),
            ("src/agent/mod.rs", "use crate::job::Spec; use serde_json::Value;", 0),
        ] {
            check(imports, path, text, complaints);
        }
    }

    #[test]
    fn privileged_code_that_grows_too_large_is_seen() {
        let launcher = Source::new("src/launcher/mod.rs", &"f();\n".repeat(LINES_MAX));
        for (path, text, is_too_large) in [
            ("src/launcher/child.rs", "// a comment", false),
            ("src/launcher/child.rs", "f();", true),
            ("src/exec/mod.rs", "f();", true),
            ("src/sys/mod.rs", "f();", true),
            ("src/text.rs", "f();", true),
            ("src/launcher/tests.rs", "f();", false),
            ("src/api/mod.rs", "f();", false),
        ] {
            let found = size(&[launcher.clone(), Source::new(path, text)]);
            assert_eq!(found.is_some(), is_too_large, "{path} with {text}");
        }
    }
}

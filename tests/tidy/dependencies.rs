//! What Cargo does not check of the layers: the order of the modules in a crate, and what a module
//! must not know.

use crate::source::{Source, Token, crate_root, paths, tokens};
use crate::{Complaint, complain};

/// The modules of the crates that have several layers. A module uses only those before it.
const ORDERS: [&[&str]; 2] =
    [&["journal", "cluster", "mesh"], &["store", "audit", "schedule", "run"]];

/// Nouns that must not appear in the names of a module.
const NOUNS: [(&str, &[&str], &str); 3] = [
    ("src/consensus/cluster/", &["job"], "the cluster never knows what a job is"),
    ("src/cron/", &["node"], "cron never knows what a node is"),
    ("src/sys/", &["job", "schedule", "cluster"], "sys knows no noun of the domain"),
];

/// The log limits its lines for each job.
const KNOWS_JOBS: &str = "src/sys/logger.rs";

/// Dependencies that only a part of a crate may name.
const PLACES: [(&str, &[&str]); 9] = [
    ("flate2", &["src/http_client/request/built_in.rs"]),
    ("httparse", &["src/http/request.rs", "src/http_client/body.rs", "src/http_client/head.rs"]),
    ("jiff", &["src/cron/", "src/http_client/request/retry_after.rs"]),
    ("mio", &["src/agent/", "src/launcher/", "src/http_client/tcp.rs"]),
    ("regex_lite", &["src/job/fields/expression.rs"]),
    ("rustls", &["src/tls/engine/"]),
    ("snow", &["src/consensus/mesh/seal/noise/"]),
    ("subtle", &["src/api/auth/token_check.rs"]),
    (
        "ring",
        &[
            "src/agent/net/peers.rs",
            "src/consensus/mesh/seal/noise/",
            "src/consensus/mesh/seal/crypto.rs",
            "src/consensus/journal/snapshot.rs",
            "src/scheduler/audit/chain.rs",
            "src/scheduler/run/launch.rs",
            "src/api/auth/tokens.rs",
            "src/http_client/request/signature.rs",
            "src/tls/engine/trust.rs",
        ],
    ),
];

/// The crates that only decide.
const PURE: [&str; 12] = [
    "api",
    "api_types",
    "base",
    "consensus",
    "cron",
    "http",
    "job",
    "json",
    "node",
    "notification",
    "scheduler",
    "settings",
];

/// Access to the system, which pure crates do not have. Clippy can forbid single functions, but no
/// whole module.
const WORLD: [&[&str]; 9] = [
    &["std", "fs"],
    &["std", "net"],
    &["std", "thread"],
    &["std", "env"],
    &["std", "process"],
    &["std", "os"],
    &["Instant"],
    &["SystemTime"],
    &["RandomState"],
];

/// A module uses only modules below it.
pub(crate) fn directions(source: &Source) -> Vec<Complaint> {
    let modules = source.modules();
    let modules = &modules[crate_root(&modules).len()..];
    let Some(from) = modules.first() else { return Vec::new() };
    let Some(order) = order_of(source) else { return Vec::new() };
    let Some(from_at) = order.iter().position(|name| name == from) else { return Vec::new() };
    let mut complaints = Vec::new();
    for (line, path) in paths(&source.product) {
        if let Some(to) = target(&path, modules.len())
            && order[from_at + 1..].contains(&to)
        {
            let what = format!("{from} names {to}, which is not below it");
            complaints.push(complain(source, line, what));
        }
    }
    complaints
}

fn order_of(source: &Source) -> Option<&'static [&'static str]> {
    match crate_root(&source.modules()) {
        ["consensus"] => Some(ORDERS[0]),
        ["scheduler"] => Some(ORDERS[1]),
        _ => None,
    }
}

/// The names in a module contain no noun that the module must not know.
pub(crate) fn nouns(source: &Source) -> Vec<Complaint> {
    let Some(row) = NOUNS.iter().find(|row| source.path.starts_with(row.0)) else {
        return Vec::new();
    };
    if source.path == KNOWS_JOBS {
        return Vec::new();
    }
    let is_forbidden = |token: &Token<'_>| {
        words(token.text).iter().any(|word| row.1.contains(&word.trim_end_matches('s')))
    };
    let complain = |token: Token<'_>| {
        complain(source, token.line, format!("{} must not be named here: {}", token.text, row.2))
    };
    tokens(&source.product).into_iter().filter(is_forbidden).map(complain).collect()
}

/// Each crate is named in its place only.
pub(crate) fn crates(source: &Source) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    if !source.path.starts_with("src/") {
        return complaints;
    }
    for (line, path) in paths(&source.product) {
        let Some((name, places)) = PLACES.iter().find(|(name, _)| *name == path[0]) else {
            continue;
        };
        if path.len() > 1 && !places.iter().any(|place| source.path.starts_with(place)) {
            let what = format!("{name} is named here, but only {} may", places.join(", "));
            complaints.push(complain(source, line, what));
        }
    }
    complaints
}

/// Pure modules use no clock, file, socket, thread, environment or randomness.
pub(crate) fn purity(source: &Source) -> Vec<Complaint> {
    if !source.modules().first().is_some_and(|name| PURE.contains(name)) {
        return Vec::new();
    }
    let mut complaints = Vec::new();
    for (line, path) in paths(&source.product) {
        let touched = WORLD.iter().find(|name| match name {
            [single] => path.contains(single),
            several => path.starts_with(several),
        });
        if let Some(name) = touched {
            let what =
                format!("a pure module uses {} (addresses are in core::net)", name.join("::"));
            complaints.push(complain(source, line, what));
        }
    }
    complaints
}

/// The module at the root of the crate that `path` may lead to from a file `depth` modules deep.
fn target<'a>(path: &[&'a str], depth: usize) -> Option<&'a str> {
    if path[0] == "crate" {
        return path.get(1).copied();
    }
    let up = path.iter().take_while(|part| **part == "super").count();
    if up >= depth { path.get(up).copied() } else { None }
}

/// The words of an identifier, in lower case: `JobName` and `job_name` are `job`, `name`.
fn words(identifier: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut lower_before = false;
    for c in identifier.chars() {
        if c == '_' || (c.is_uppercase() && lower_before) {
            words.push(String::new());
        }
        lower_before = c.is_lowercase();
        if c != '_' {
            words.last_mut().expect("it starts with one").extend(c.to_lowercase());
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check;

    #[test]
    fn a_dependency_that_points_up_is_seen() {
        for (path, text, complaints) in [
            ("src/scheduler/store/mod.rs", "use crate::audit::State;", 1),
            ("src/scheduler/store/mod.rs", "use crate::{store::Job, run::{A, B}};", 2),
            ("src/scheduler/store/field.rs", "use super::super::run::Run;", 1),
            ("src/scheduler/store/field.rs", "use super::run::Run;", 0),
            ("src/scheduler/store/mod.rs", "fn f() { crate::audit::apply() }", 1),
            ("src/scheduler/store/mod.rs", "#[cfg(test)]\nmod tests { use crate::run::Run; }", 0),
            (
                "src/scheduler/store/mod.rs",
                "// crate::run\npub(crate) fn f() { \"crate::run\" }",
                0,
            ),
            ("src/scheduler/schedule.rs", "use crate::store::Job; use crate::audit::Entry;", 0),
            ("src/scheduler/schedule.rs", "use super::run::Run;", 1),
            ("src/consensus/journal/mod.rs", "use crate::{cluster, mesh};", 2),
            ("src/main.rs", "use bellwether::cli;", 0),
        ] {
            check(directions, path, text, complaints);
        }
    }

    #[test]
    fn a_noun_that_a_module_must_not_know_is_seen() {
        for (path, text, complaints) in [
            ("src/consensus/cluster/mod.rs", "use crate::ident::JobName; // a job", 1),
            ("src/consensus/cluster/mod.rs", "fn f(jobs: u8, next_job: u8, jobless: u8) {}", 2),
            ("src/cron/mod.rs", "struct NodeId;", 1),
            ("src/sys/lib.rs", "fn spawn_job() {} fn sched_yield() {}", 1),
            ("src/node/lib.rs", "struct Job; struct Node;", 0),
        ] {
            check(nouns, path, text, complaints);
        }
    }

    #[test]
    fn a_crate_out_of_its_place_is_seen() {
        for (path, text, complaints) in [
            ("src/http/request.rs", "use httparse::Status;", 0),
            ("src/http/response.rs", "use httparse::Status;", 1),
            ("src/job/mod.rs", "let x = jiff::Zoned::now();", 1),
            ("src/cron/zones.rs", "use jiff::tz::TimeZone;", 0),
            ("src/agent/lib.rs", "use mio::Poll; let ring = 1; use ::jiff::Zoned;", 1),
            ("src/sys/clock.rs", "use libc::c_int; use mio::Poll;", 1),
            ("tests/system/common/mod.rs", "use libc::c_int;", 0),
        ] {
            check(crates, path, text, complaints);
        }
    }

    #[test]
    fn access_to_the_system_in_a_pure_module_is_seen() {
        for (path, text, complaints) in [
            ("src/scheduler/store/mod.rs", "use std::{fs, io::Read, thread::spawn};", 2),
            ("src/scheduler/store/mod.rs", "let t = std::time::Instant::now();", 1),
            ("src/scheduler/store/mod.rs", "use std::time::{Duration, SystemTime};", 1),
            ("src/scheduler/store/mod.rs", "use core::net::SocketAddr; use crate::sys::env;", 0),
            ("src/scheduler/store/mod.rs", "#[cfg(test)]\nmod tests { use std::env; }", 0),
            ("src/base/time.rs", "use std::env;", 1),
            ("src/sys/lib.rs", "use std::fs;", 0),
            ("src/agent/lib.rs", "use std::thread;", 0),
        ] {
            check(purity, path, text, complaints);
        }
    }
}

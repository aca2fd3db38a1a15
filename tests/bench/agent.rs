//! Measures the program as it is built for use: how late jobs start, what an idle agent takes, how
//! many changes it makes durable. Each stands beside the least that the machine could do, measured
//! in the same run, because only the ratio says anything on another machine. Asserts no times.
//!
//! `cargo bench -p bellwether --bench agent [-- [--runs N] [single] [thousand] [idle] [posts]
//! [burst] [callbacks] [large] [snapshot] [disk] [restore] [output] [sustained] [asked] [noisy]
//! [backlog] [strangers] [pages] [nginx] [scraped] [stalls] [failover] [workers] [steps]
//! [returns] [returns-all] [files] [tls] [handshakes] [audit] [locks] [versions] [restarts]
//! [writes] [dkron]]`
#![allow(clippy::expect_used, clippy::panic, reason = "what fails here fails the bench")]
#![allow(clippy::print_stdout, reason = "the numbers are for the person")]

mod audit;
mod callbacks;
mod cluster;
#[path = "../system/common/mod.rs"]
#[allow(dead_code, unused_imports, reason = "the tests use the rest")]
mod common;
mod dkron;
mod files;
mod idle;
mod large;
mod lateness;
mod load;
mod locks;
mod numbers;
mod output;
mod posts;
mod probe;
mod reads;
mod restarts;
mod returns;
mod stalls;
mod steps;
mod strangers;
mod tls;
mod versions;
mod writes;

use std::path::Path;

const RUNS: usize = 3;

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if let [option, socket, pid] = &args[..]
        && option == probe::OPTION
    {
        return probe::run(socket, pid);
    }
    // Cargo names itself when it runs benches, and not when it runs all targets as tests.
    if !args.iter().any(|arg| arg == "--bench") {
        return;
    }
    common::refuse_test_hooks();
    let runs = args.iter().position(|arg| arg == "--runs").and_then(|at| args.get(at + 1));
    let runs = runs.map_or(RUNS, |runs| runs.parse().expect("--runs takes a number"));
    let tools = lateness::Tools::compile(Path::new(env!("CARGO_TARGET_TMPDIR")));
    let all: &[(&str, &dyn Fn())] = &[
        ("idle", &|| idle::measure(runs)),
        ("single", &|| lateness::measure(&tools, lateness::SINGLE, runs)),
        ("thousand", &|| lateness::measure(&tools, lateness::THOUSAND, runs)),
        ("burst", &|| lateness::measure_rate(&tools)),
        ("callbacks", &|| callbacks::measure(runs)),
        ("backlog", &|| callbacks::measure_backlog(Path::new(env!("CARGO_TARGET_TMPDIR")), runs)),
        ("posts", &|| posts::measure_all(Path::new(env!("CARGO_TARGET_TMPDIR")), runs)),
        ("large", &|| large::measure(runs)),
        ("snapshot", &|| large::snapshot(&tools, runs)),
        ("disk", &|| large::disk(runs)),
        ("restore", &|| large::restore(runs)),
        ("output", &|| output::measure(runs)),
        ("sustained", &|| load::sustained(&tools, runs)),
        ("asked", &|| load::asked(runs)),
        ("noisy", &|| load::noisy(&tools, runs)),
        ("strangers", &|| strangers::measure(&tools, runs)),
        ("pages", &reads::pages),
        ("nginx", &|| reads::beside_nginx(runs)),
        ("scraped", &|| load::scraped(runs)),
        ("stalls", &|| stalls::measure(runs)),
        ("audit", &|| audit::measure(runs)),
        ("failover", &cluster::failover),
        ("workers", &|| cluster::workers(&tools, runs)),
        ("spread", &|| cluster::spread(&tools, runs)),
        ("steps", &|| steps::measure(&tools, runs)),
        ("returns", &|| returns::measure(returns::Jobs::Own, runs)),
        ("returns-all", &|| returns::measure(returns::Jobs::Shared, runs)),
        ("files", &|| files::measure(runs)),
        ("tls", &|| tls::beside_nginx(runs)),
        ("handshakes", &|| tls::stalled(&tools, runs)),
        ("locks", &|| locks::measure(&tools, runs)),
        ("versions", &|| versions::measure(runs)),
        ("restarts", &|| restarts::measure(runs)),
        ("writes", &|| writes::measure(runs)),
        ("dkron", &|| dkron::measure(&tools, runs)),
    ];
    let is_named = |name: &str| args.iter().any(|arg| arg == name);
    let any = all.iter().any(|(name, _)| is_named(name));
    all.iter().filter(|(name, _)| !any || is_named(name)).for_each(|(_, measure)| measure());
}

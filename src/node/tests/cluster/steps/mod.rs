//! Generates chains and rolls on 3 to 200 hosts, with failures, outages, reruns and failovers, and
//! judges them by the processes that have run.
//!
//! `CHAIN_SEEDS=n` and `ROLL_SEEDS=n` run n histories, and `CHAIN_SEED=n` or `ROLL_SEED=n` repeats
//! one.

mod chains;
mod rolls;
mod scenarios;

use std::collections::BTreeMap;
use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_http::Method;

use super::fleet::{Fleet, items, text};
use super::injected_faults::is_detection;
use super::machine::SECOND;
use super::plan::Fault;
use crate::tests::witness::{EDITION, ENDS, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS, Witness};
use crate::tests::world::BEGIN;

const SERVERS: usize = 3;
/// The first job is due at the beginning of the periods from 1 to [`PERIODS`].
const SCHEDULE: &str = "0 2,4,6 0 * * *";
const PERIOD_MS: u64 = 120_000;
const PERIODS: u64 = 3;
/// How long after a failover the reports of the nodes may still be on their way.
const FAILOVER_MS: i64 = 30_000;
/// Most histories that may be needed to detect an injected fault.
const SEARCHED_MAX: u64 = 30;

/// How often each thing has happened.
type Counts = BTreeMap<&'static str, u64>;

struct History {
    fleet: Fleet,
    rng: Rng,
    /// The number of workers. The first is `n4`.
    hosts: usize,
    /// When each leader has died.
    failovers: Vec<i64>,
    /// The due time of each rerun, and when it was requested.
    reruns: Vec<(String, i64)>,
    counts: Counts,
}

/// The attempts of one fire on one host, in order.
struct Attempts<'a>(Vec<&'a Witness>);

/// Runs the histories of `name`. The fixed ones must have exercised at least the `minimums`.
fn search(name: &'static str, fixed: u64, live: fn(u64) -> Counts, minimums: &[(&str, u64)]) {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), name, fixed);
    let mut counts = Counts::new();
    let mut failed = Vec::new();
    for seed in seeds.iter() {
        let Ok(of_seed) = catch_unwind(|| live(seed)) else {
            println!("{name}_SEED={seed} fails");
            failed.push(seed);
            continue;
        };
        for (what, count) in of_seed {
            *counts.entry(what).or_default() += count;
        }
    }
    println!("{counts:#?}");
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
    seeds.assert_minimums(&counts, minimums);
}

#[track_caller]
fn check_detects(live: fn(u64) -> Counts, fault: InjectedFault, rule: &str) {
    let _injection = Injection::new(Some(fault));
    let found =
        (0..SEARCHED_MAX).find(|&seed| is_detection(catch_unwind(|| live(seed)).err(), rule));
    assert!(found.is_some(), "{fault:?} is not caught");
}

/// The variables of a process that fails so often, and takes up to so long.
fn env(fails_percent: u64, lasts_max_ms: u64) -> Value {
    json!({
        EDITION: "0", ENDS: "?", FAILS_PERCENT: fails_percent.to_string(),
        LASTS_MIN_MS: "200", LASTS_MAX_MS: lasts_max_ms.to_string(),
    })
}

fn started_ms(process: &Witness) -> i64 {
    process.started.0 - BEGIN
}

/// `None` if its host has lost its power.
fn ended_ms(process: &Witness) -> Option<i64> {
    process.ended.map(|(at, _)| at.0 - BEGIN)
}

impl History {
    fn new(hosts: usize, mut rng: Rng) -> Self {
        let mut fleet = Fleet::new(SERVERS, hosts, rng.next_u64());
        for (at, machine) in fleet.world.machines.iter_mut().enumerate() {
            // A server that dies may lose a run before its process exists.
            machine.work = at >= SERVERS;
            // The times of processes on different hosts are compared.
            machine.clock.drift = 0;
        }
        Self { fleet, rng, hosts, failovers: Vec::new(), reruns: Vec::new(), counts: Counts::new() }
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    fn say(&mut self, what: &'static str, detail: &str) {
        println!("{} ms: {what} {detail}", self.fleet.now_ms());
        self.count(what);
    }

    fn pick_worker(&mut self) -> usize {
        SERVERS + self.rng.below(self.hosts as u64) as usize
    }

    fn fail_over(&mut self) {
        self.say("failovers", "");
        self.failovers.push(self.fleet.now_ms() as i64);
        self.fleet.world.fault(Fault::Leader(Box::new(Fault::Agent(0, 3 * SECOND))));
    }

    /// Whether a failover may have delayed what was due at `ms`.
    fn is_near_failover(&self, ms: i64) -> bool {
        self.failovers.iter().any(|at| (at - 2_000..at + FAILOVER_MS).contains(&ms))
    }

    fn edit(&mut self, job: &str, keys: &Value) {
        let (status, body) = self.fleet.request(Method::Patch, &format!("/v1/jobs/{job}"), keys);
        assert_eq!(status, 201, "{body}");
    }

    /// Does what `bellwether rerun JOB` does, and with `earlier` also repeats the earlier failures.
    /// Returns how many reruns have started.
    fn rerun(&mut self, job: &str, earlier: bool) -> usize {
        let undone = self.fleet.get(&format!("/v1/jobs/{job}/rerun"))["undone"].take();
        let mut due_times = items(&undone["due_times"]).to_vec();
        if earlier {
            due_times.extend_from_slice(undone["earlier"].as_array().map_or(&[], Vec::as_slice));
        }
        // The command line then starts nothing.
        assert!(earlier || undone["repetition"] == "", "{undone}");
        let mut started = 0;
        for due in &due_times {
            let path = format!("/v1/jobs/{job}/rerun?at={}", text(&due["scheduled_for"]));
            let (status, body) = self.fleet.request(Method::Post, &path, &Value::Null);
            if status < 300 {
                self.say("reruns", &path);
                self.reruns.push((text(&due["scheduled_for"]).into(), self.fleet.now_ms() as i64));
                started += 1;
            } else {
                println!("{path} is refused: {body}");
            }
        }
        started
    }

    fn come_to_rest(&mut self) {
        for _ in 0..500 {
            self.fleet.pass_seconds(8);
            let is_idle = self.fleet.is_idle();
            // No run is open between the end of a parent and the claim of its child.
            let state = &self.fleet.world.watch.oracle.state;
            if is_idle && state.chained().next().is_none() && state.open_runs().len() == 0 {
                return;
            }
        }
        panic!("runs stay open: {}", self.fleet.get("/v1/busy"));
    }

    /// The fires of `job` on each host, in order of start.
    fn attempts(&self, job: &str) -> Vec<Attempts<'_>> {
        let mut of_fires = BTreeMap::<(&str, &str), Vec<&Witness>>::new();
        for process in self.fleet.processes().filter(|it| it.job == job) {
            of_fires.entry((process.group(), &process.node)).or_default().push(process);
        }
        let mut all = Vec::from_iter(of_fires.into_values().map(Attempts));
        for attempts in &mut all {
            attempts.0.sort_by_key(|it| it.attempt);
        }
        all.sort_by_key(|attempts| attempts.first().started);
        all
    }

    fn print_processes(&self) {
        let mut all = Vec::from_iter(self.fleet.processes());
        all.sort_by_key(|it| it.started);
        for it in all.iter().take(400) {
            let Witness { id, job, parent_scheduled_for, parent_result, ended, .. } = it;
            let (from, to, end) = (started_ms(it), ended_ms(it), ended.map(|(_, end)| end));
            println!("{from}-{to:?} {job} {id} {end:?} {parent_scheduled_for:?} {parent_result:?}");
        }
    }
}

impl<'a> Attempts<'a> {
    fn first(&self) -> &'a Witness {
        self.0[0]
    }

    fn last(&self) -> &'a Witness {
        self.0[self.0.len() - 1]
    }
}

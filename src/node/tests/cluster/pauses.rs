//! Lives each generated history several times: with an outage of all servers, and with each kind of
//! pause for the same time. A pause must start the same due times as the outage, and one that
//! skips must start none of its own. Only the processes are compared.
//!
//! `PAUSE_SEEDS=n` runs n histories, from `PAUSE_FROM` on, and `PAUSE_SEED=n` repeats one.

use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::rng::{Rng, mix};
use bellwether_base::seeds::Seeds;
use bellwether_base::time::Wall;
use bellwether_cron::civil;

use super::fleet::{Fleet, ms_of, text};
use super::injected_faults::is_detection;
use super::machine::MS;
use super::plan::Fault;
use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS};
use crate::tests::world::BEGIN;

const SEEDS: u64 = 10;

const DEFERS: &str = "a pause starts the same due times as an outage";
const SKIPS: &str = "a pause that skips starts only the due times around it";
const HOLDS: &str = "nothing starts in a pause";
const IS_QUIET: &str = "a pause raises no alert for work that a later due time does";

/// Each due time is a multiple of this. A gap begins and ends 2 s after one, and each deadline and
/// window ends 7 s after one, so that the time for an election decides nothing.
const GRID_MS: i64 = 10_000;
const FROM_MS: i64 = 4 * GRID_MS + 2_000;

/// Why nothing is decided for some time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Gap {
    Outage,
    Pause { is_timed: bool, skips: bool },
}

#[derive(Debug)]
struct History {
    seed: u64,
    voters: usize,
    until_ms: i64,
    jobs: Vec<Value>,
}

/// A process, with the due time of the first job of its chain, and the node unless any would do.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Start {
    job: String,
    due_ms: i64,
    node: Option<String>,
}

#[test]
fn a_pause_starts_the_same_due_times_as_an_outage_unless_it_skips_them() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "PAUSE", SEEDS);
    let mut deferred = 0;
    let mut failed = Vec::new();
    for seed in seeds.iter() {
        match catch_unwind(|| History::of(seed).compare()) {
            Ok(count) => deferred += count,
            Err(_) => failed.push(seed),
        }
    }
    assert!(failed.is_empty(), "the seeds {failed:?} fail");
    println!("{deferred} processes were deferred");
    assert!(deferred >= 60 || !seeds.has_all_fixed(), "too little was deferred");
}

#[test]
fn each_fault_of_pauses_is_detected() {
    for (fault, rule) in
        [(InjectedFault::PauseDropsWork, DEFERS), (InjectedFault::PauseIsOwed, SKIPS)]
    {
        let _injection = Injection::new(Some(fault));
        let fails = |seed| is_detection(catch_unwind(|| History::of(seed).compare()).err(), rule);
        assert!((0..SEEDS).any(fails), "{fault:?} is not caught");
    }
}

impl History {
    fn of(seed: u64) -> Self {
        let mut rng = Rng::new(mix(seed ^ 0x9a05e));
        let voters = rng.pick(&[1, 1, 3]);
        let until_ms = FROM_MS + GRID_MS * rng.pick(&[1, 3, 5, 8, 14]);
        let mut jobs = Vec::new();
        for number in 0..6 {
            let root = root_job(&mut rng, &format!("j{number}"), until_ms);
            let mut parent = root["name"].clone();
            let may_have_children = root["ephemeral"].is_null();
            jobs.push(root);
            while may_have_children && rng.chance(2, 5) {
                let mut child = job(&format!("{}-child", text(&parent)), 50);
                child["run_on"] = json!(rng.pick(&["parent", "parent", "any"]));
                child["parent_job"] = std::mem::replace(&mut parent, child["name"].clone());
                jobs.push(child);
            }
        }
        Self { seed, voters, until_ms, jobs }
    }

    /// Returns the number of processes for due times in the gap.
    fn compare(&self) -> usize {
        let mut wanted = self.live(Gap::Outage);
        let deferred = wanted.iter().filter(|start| self.is_in_gap(start.due_ms)).count();
        let is_timed = self.seed.is_multiple_of(2);
        self.check(DEFERS, Gap::Pause { is_timed, skips: false }, &wanted);
        wanted.retain(|it| !self.is_in_gap(it.due_ms) || self.job(&it.job)["ephemeral"] == true);
        self.check(SKIPS, Gap::Pause { is_timed, skips: true }, &wanted);
        deferred
    }

    fn check(&self, rule: &str, gap: Gap, wanted: &[Start]) {
        let found = self.live(gap);
        let lacking = Vec::from_iter(wanted.iter().filter(|it| !found.contains(it)));
        let further = Vec::from_iter(found.iter().filter(|it| !wanted.contains(it)));
        assert!(found == wanted, "{rule}: lacks {lacking:?}, has {further:?}: {self:?}");
    }

    fn live(&self, gap: Gap) -> Vec<Start> {
        let mut fleet = Fleet::new(self.voters, 2, self.seed);
        // Only the comparison is to detect a fault.
        fleet.world.watch.is_passive = true;
        fleet.pass_until(GRID_MS as u64 + 1_000);
        for job in &self.jobs {
            fleet.post("/v1/jobs", job);
        }
        fleet.pass_until(FROM_MS as u64);
        self.bridge(&mut fleet, gap);
        fleet.pass_until((self.until_ms + 4 * GRID_MS + 5_000) as u64);
        if gap != Gap::Outage {
            self.check_pause(&fleet);
        }
        let mut starts = Vec::new();
        for process in fleet.processes() {
            let due = process.parent_scheduled_for.as_ref().unwrap_or(&process.scheduled_for);
            let node = self.runs_on_each(&process.job).then(|| process.node.clone());
            starts.push(Start { job: process.job.clone(), due_ms: ms_of(due), node });
        }
        starts.sort_unstable();
        starts
    }

    fn bridge(&self, fleet: &mut Fleet, gap: Gap) {
        let Gap::Pause { is_timed, skips } = gap else {
            for at in 0..self.voters {
                fleet.world.fault(Fault::Agent(at, (self.until_ms - FROM_MS) as u64 * MS));
            }
            return;
        };
        let query = if skips { "?skip" } else { "" };
        if is_timed {
            fleet.post(&format!("/v1/pause{query}"), &json!({ "until": time_text(self.until_ms) }));
        } else {
            fleet.post("/v1/pause", &Value::Null);
            fleet.pass_until(self.until_ms as u64);
            fleet.post(&format!("/v1/unpause{query}"), &Value::Null);
        }
    }

    fn check_pause(&self, fleet: &Fleet) {
        for process in fleet.processes() {
            let is_held =
                (FROM_MS + 500..self.until_ms - 500).contains(&(process.started.0 - BEGIN));
            assert!(!is_held, "{HOLDS}: {process:?}: {self:?}");
        }
        for message in fleet.messages() {
            let job = self.job(text(&message.json["job_name"]));
            let is_frequent = job["schedule"].as_str().is_some_and(|it| it.starts_with("*/"));
            let may_be_missed =
                job["catchup"] == "all" || job["schedule"].is_string() && !is_frequent;
            assert!(may_be_missed, "{IS_QUIET}: {message:?}: {self:?}");
        }
    }

    fn is_in_gap(&self, ms: i64) -> bool {
        (FROM_MS..self.until_ms).contains(&ms)
    }

    fn job(&self, name: &str) -> &Value {
        self.jobs.iter().find(|job| job["name"] == name).expect(name)
    }

    fn runs_on_each(&self, name: &str) -> bool {
        let job = self.job(name);
        match text(&job["run_on"]) {
            "parent" => self.runs_on_each(text(&job["parent_job"])),
            run_on => run_on == "all",
        }
    }
}

/// A job with a schedule. A slow one that is due just before the gap ends in it.
fn root_job(rng: &mut Rng, name: &str, until_ms: i64) -> Value {
    let is_slow = rng.chance(1, 3);
    let mut job = job(name, if is_slow { 3_000 } else { 50 });
    let due_ms = FROM_MS / GRID_MS * GRID_MS + GRID_MS * rng.below(3) as i64;
    let due_ms = rng.pick(&[due_ms, until_ms / GRID_MS * GRID_MS]);
    job["run_on"] = json!(rng.pick(&["any", "all"]));
    match rng.below(6) {
        0 => {
            job["schedule"] = json!(format!("@at {}", time_text(due_ms)));
            if rng.chance(1, 2) {
                job["ephemeral"] = json!(true);
            }
        }
        1 => {
            job["schedule"] = json!(format!("{} {} 0 * * *", due_ms / 1_000 % 60, due_ms / 60_000));
            if job["run_on"] == "all" && rng.chance(2, 3) {
                job["rolling"] = json!(1);
            }
        }
        _ => job["schedule"] = json!(format!("*/{} * * * * *", rng.pick(&[10, 20, 30]))),
    }
    if !is_slow && job["rolling"].is_null() {
        job["concurrency"] = json!(rng.pick(&["allow", "forbid", "queue"]));
    }
    job["start_deadline"] = json!(rng.pick(&["7s", "17s"]));
    job["catchup"] = json!(rng.pick(&["latest", "latest", "all", "skip"]));
    if job["catchup"] != "skip" && rng.chance(1, 2) {
        job["catchup_window"] = json!(rng.pick(&["17s", "27s", "47s"]));
    }
    if job["catchup"] == "all" && rng.chance(1, 2) {
        job["catchup_max"] = json!(1 + rng.below(3));
    }
    job
}

fn job(name: &str, lasts_ms: u64) -> Value {
    let ms = lasts_ms.to_string();
    let env = json!({ EDITION: "0", FAILS_PERCENT: "0", LASTS_MIN_MS: ms, LASTS_MAX_MS: ms });
    json!({ "name": name, "command": "work", "env": env })
}

fn time_text(ms: i64) -> String {
    civil::format_utc(Wall(BEGIN + ms))
}

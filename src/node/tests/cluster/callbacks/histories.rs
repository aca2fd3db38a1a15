//! Generated histories of waiting callbacks: leaders stop and crash, all workers are replaced,
//! servers are restarted, and an application deletes, reruns and repeats its calls.
//!
//! The receiver's view and the last stages are checked here, and the journal by [`releases`].

use std::collections::{BTreeMap, BTreeSet};
use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::rng::Rng;
use bellwether_base::seeds::Seeds;
use bellwether_http::Method;
use bellwether_scheduler::store::FinalState;

use super::super::fleet::{Fleet, text};
use super::super::injected_faults::is_detection;
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::super::releases;
use super::{DUE, FOR_GOOD, as_containers, callback, calls, prepared, shut_down};

const CALLBACKS: usize = 16;
const EVENTS: usize = 5;
/// How often the workers can be replaced.
const SPARE_PAIRS: usize = 2;

const ARRIVES: &str = "has neither arrived nor been reported";
const SUCCEEDS_ONCE: &str = "has succeeded too often";
const UNSENT_IS_TRUE: &str = "has arrived, but is recorded as not sent";

struct History {
    fleet: Fleet,
    rng: Rng,
    has_containers: bool,
    /// Whether the receiver responds so quickly that calls are released ahead.
    is_fast: bool,
    /// The first of the two workers that run, if they are containers.
    first_worker: usize,
    /// The callbacks that may be missed, because they wait only briefly.
    impatient: BTreeSet<String>,
    deleted: BTreeSet<String>,
    definitions: BTreeMap<String, Value>,
    story: Vec<String>,
}

#[test]
fn each_waiting_callback_arrives_once_or_is_reported() {
    for seed in Seeds::choose(env!("CARGO_PKG_NAME"), "WAITING", 24).iter() {
        check(seed);
    }
}

#[test]
fn each_fault_of_waiting_runs_is_detected() {
    for (fault, first, complaint) in [
        (InjectedFault::OrderBeforeRelease, 0, releases::NEEDS_RELEASE),
        (InjectedFault::MoveReleases, 0, releases::NEEDS_RELEASE),
        (InjectedFault::WaitOutlivesRelease, 22, UNSENT_IS_TRUE),
        (InjectedFault::RerunOutlivesRelease, 55, SUCCEEDS_ONCE),
    ] {
        let _injection = Injection::new(Some(fault));
        let fails = |seed: &u64| is_detection(catch_unwind(|| check(*seed)).err(), complaint);
        let found = (first..first + 100).find(fails);
        assert!(found.is_some(), "{fault:?} is not caught");
        println!("{fault:?} is caught with seed {found:?}");
    }
}

fn check(seed: u64) {
    let mut history = History::new(seed);
    history.add_callbacks();
    history.fleet.pass_until(1_000 * DUE);
    for _ in 0..EVENTS {
        let pause = history.rng.below(if history.is_fast { 400 } else { 8_000 });
        history.fleet.pass_until(history.fleet.now_ms() + pause);
        history.act();
    }
    history.repeat_posts();
    for _ in 0..100 {
        history.fleet.pass_seconds(10);
        let state = &history.fleet.world.watch.oracle.state;
        let is_busy = state.open_runs().len() + state.owed_retries().len() > 0;
        if !is_busy && history.complaint().is_none() {
            history.repeat_posts();
            history.fleet.pass_seconds(5);
            let complaint = history.complaint().or_else(|| history.wrong_stage());
            return assert_eq!(complaint, None, "WAITING_SEED={seed}: {:#?}", history.story);
        }
    }
    let complaint = history.complaint().unwrap_or("runs stay open".into());
    panic!("WAITING_SEED={seed}: {complaint}: {:#?}", history.story);
}

fn name_of(number: usize) -> String {
    format!("c{number:02}")
}

impl History {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let has_containers = rng.chance(1, 2);
        let limit = [0, 1, 2, 3][rng.below(4) as usize];
        let voters = if has_containers { 1 } else { 3 };
        let workers = if has_containers { 2 + 2 * SPARE_PAIRS } else { rng.below(2) as usize };
        let fleet = prepared(voters, workers, limit, seed, &|machines| {
            if has_containers {
                as_containers(machines);
            }
        });
        let story = vec![format!("{voters} voters, limit {limit}")];
        Self {
            fleet,
            rng,
            has_containers,
            is_fast: seed % 4 == 1,
            first_worker: 1,
            impatient: BTreeSet::new(),
            deleted: BTreeSet::new(),
            definitions: BTreeMap::new(),
            story,
        }
    }

    fn add_callbacks(&mut self) {
        for name in (0..CALLBACKS).map(name_of) {
            let times_ms = if self.is_fast { [60, 80, 90] } else { [10, 2_000, 6_000] };
            let mut query = format!("ms={}", times_ms[self.rng.below(3) as usize]);
            if self.rng.chance(1, if self.is_fast { 16 } else { 2 }) {
                query += &format!("&until={}", DUE + 1 + self.rng.below(25));
            }
            let mut keys = json!({"idempotent": self.rng.chance(1, 2), "retry_backoff": "6s"});
            if self.rng.chance(1, 5) {
                keys["lock"] = "shared".into();
                keys["lock_slots"] = 2.into();
            }
            if self.rng.chance(1, 5) {
                keys["lock_timeout"] = "12s".into();
                self.impatient.insert(name.clone());
            }
            let job = callback(&name, "shop", &query, &keys);
            self.fleet.post("/v1/jobs", &job);
            self.definitions.insert(name, job);
        }
    }

    /// The application has missed some responses, and posts these callbacks again.
    fn repeat_posts(&mut self) {
        for (name, job) in self.definitions.clone() {
            if !self.deleted.contains(&name) && self.rng.chance(1, 4) {
                let status = self.send(Method::Post, "/v1/jobs", job.to_string());
                self.story.push(format!("{} ms: POST {name}: {status:?}", self.fleet.now_ms()));
            }
        }
    }

    fn act(&mut self) {
        self.fleet.world.run_to("a leader", |world| world.leader().is_some());
        let leader = self.fleet.world.leader().expect("there is one");
        let span = (1 + self.rng.below(15)) * SECOND;
        let at = self.fleet.now_ms();
        let what = match self.rng.below(9) {
            0 => {
                shut_down(&mut self.fleet, leader, span);
                format!("the leader n{} is shut down", leader + 1)
            }
            1 => self.fault(Fault::Machine(leader, span)),
            2 => self.fault(Fault::Agent(leader, span)),
            3 if self.has_containers => self.replace_workers(),
            3 => self.fault(Fault::Part([leader].into(), span)),
            4 => self.fault(Fault::Stop(0, SECOND)),
            5 | 6 => self.delete(span),
            _ => self.rerun(),
        };
        self.story.push(format!("{at} ms: {what}"));
    }

    fn fault(&mut self, fault: Fault) -> String {
        let what = format!("{fault:?}");
        self.fleet.world.fault(fault);
        what
    }

    fn replace_workers(&mut self) -> String {
        let former = [self.first_worker, self.first_worker + 1];
        if self.first_worker > 2 * SPARE_PAIRS {
            return "nothing".into();
        }
        self.first_worker += 2;
        let is_clean = self.rng.chance(2, 3);
        let gap = self.rng.below(30) * SECOND;
        for at in former {
            if is_clean {
                shut_down(&mut self.fleet, at, FOR_GOOD);
            } else {
                self.fleet.world.fault(Fault::Machine(at, FOR_GOOD));
            }
            self.fleet.world.machines[at + 2].agent_at = self.fleet.world.t + gap;
        }
        format!("the workers are replaced after {gap} ns, clean: {is_clean}")
    }

    /// Deletes some callbacks, perhaps while the workers are stopped.
    fn delete(&mut self, span: u64) -> String {
        let mut what = String::new();
        if self.has_containers && self.rng.chance(1, 2) {
            for at in [self.first_worker, self.first_worker + 1] {
                what += &self.fault(Fault::Stop(at, span));
            }
            self.fleet.pass_seconds(1);
        }
        for _ in 0..3 {
            let name = name_of(self.rng.below(CALLBACKS as u64) as usize);
            let query = if self.rng.chance(1, 3) { "?kill" } else { "" };
            let status =
                self.send(Method::Delete, &format!("/v1/jobs/{name}{query}"), String::new());
            what += &format!(" DELETE {name}{query}: {status:?}");
            self.deleted.insert(name);
        }
        what
    }

    /// Reruns the next retry that waits, perhaps while its release is being written.
    fn rerun(&mut self) -> String {
        let state = &self.fleet.world.watch.oracle.state;
        let mut retries = Vec::new();
        for (run, job) in state.open_runs().filter(|(run, _)| run.attempt > 1) {
            let Some(job) = state.job(job) else { continue };
            let start = job.execution(run).expect("it is open").recorded_start();
            retries.push((start.ms_since(self.fleet.world.now(0).wall), job.name.to_string()));
        }
        let Some((wait_ms, name)) = retries.into_iter().filter(|(wait, _)| *wait > 0).min() else {
            return "nothing".into();
        };
        if wait_ms < 20_000 && self.rng.chance(1, 2) {
            let release_ms = self.fleet.now_ms() + wait_ms.unsigned_abs();
            self.fleet.pass_until(release_ms - 1);
            for at in 0..self.fleet.nodes() {
                self.fleet.world.fault(Fault::StuckDisk(at, SECOND / 5));
            }
            self.fleet.pass_until(release_ms + 20);
        }
        let status = self.send(Method::Post, &format!("/v1/jobs/{name}/rerun"), String::new());
        format!("rerun {name}: {status:?}")
    }

    /// Sends a request to the leader, which may be about to stop without a response.
    fn send(&mut self, method: Method, path: &str, body: String) -> Option<u16> {
        let leader = self.fleet.world.leader()?;
        let who = self.fleet.world.operate_with(leader, (method, path.to_owned()), body);
        self.fleet.pass_until(self.fleet.now_ms() + 300);
        self.fleet.world.wishes.get(&who).copied()
    }

    /// Which callback has no last stage, or one that its receiver contradicts.
    fn wrong_stage(&mut self) -> Option<String> {
        for name in (0..CALLBACKS).map(name_of) {
            let why = self.fleet.get(&format!("/v1/jobs/{name}/why"));
            let calls = calls(&self.fleet, &format!("shop/{name}"));
            let has_arrived = calls.iter().any(|call| call.status == 200);
            let ends = self.fleet.world.watch.releases.ends.values();
            let is_uncertain = |end| matches!(end, FinalState::Lost | FinalState::Killed);
            let may_be_unseen = ends.into_iter().any(|it| it.0 == name && is_uncertain(it.1));
            let is_deleted = self.deleted.contains(&name);
            let is_reported = self.fleet.open_incidents().iter().any(|it| it["job_name"] == name);
            let is_true = match text(&why["stage"]) {
                "succeeded" => has_arrived,
                "cancelled" => is_deleted && (!has_arrived || may_be_unseen),
                "failed" | "missed" => {
                    (is_reported || is_deleted) && (!has_arrived || may_be_unseen)
                }
                _ => false,
            };
            if !is_true {
                return Some(format!("{name} has a wrong stage: {why} {calls:?}"));
            }
        }
        None
    }

    /// What is wrong, if the history ended now.
    fn complaint(&self) -> Option<String> {
        let ends = &self.fleet.world.watch.releases.ends;
        for name in (0..CALLBACKS).map(name_of) {
            let calls = calls(&self.fleet, &format!("shop/{name}"));
            let count = |end| ends.values().filter(|it| it.0 == name && it.1 == end).count();
            let successes = calls.iter().filter(|call| call.status == 200).count();
            let is_excused = self.deleted.contains(&name)
                || count(FinalState::Lost) + count(FinalState::Killed) > 0
                || (self.impatient.contains(&name) && count(FinalState::Missed) > 0);
            let is_unsent = |run| ends.get(run).is_some_and(|(_, end)| !end.may_have_started());
            let what = if calls.iter().any(|call| is_unsent(&call.run)) {
                UNSENT_IS_TRUE
            } else if successes > 1 + count(FinalState::Lost) + count(FinalState::Killed) {
                SUCCEEDS_ONCE
            } else if calls.iter().any(|call| call.id != calls[0].id) {
                "has changed its ID"
            } else if successes == 0 && !is_excused {
                ARRIVES
            } else {
                continue;
            };
            let own = Vec::from_iter(ends.iter().filter(|(_, end)| end.0 == name));
            return Some(format!("{name} {what}: {calls:?} {own:?}"));
        }
        None
    }
}

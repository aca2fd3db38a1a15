//! One simulation, with what its users have done and seen.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use bellwether_base::rng::{Rng, mix};
use bellwether_cron::civil;
use bellwether_http::Method;
use bellwether_job::NotificationRule;
use serde_json::Value;

use super::super::fleet::with_parameter;
use super::super::machine::{MS, SECOND};
use super::super::plan::{Fault, Plan};
use super::super::world::{Crew, World};
use crate::tests::witness::Witness;
use crate::tests::world::BEGIN;

pub(super) const SERVERS: usize = 3;
pub(super) const NODES: usize = 4;
pub(super) const WORKER: usize = 3;
/// The faults begin after the first time, and end at the second.
const FAULTS_FROM: u64 = 10 * SECOND;
const FAULTS_UNTIL: u64 = 90 * SECOND;
/// The most by which the clocks of the machines differ from that of the users.
pub(super) const SKEW_MS: i64 = 100;

/// All times are in milliseconds on the clock of the users.
pub(super) struct Trial {
    pub(super) world: World,
    pub(super) rng: Rng,
    /// The cases in which each rule is broken.
    pub(super) complaints: BTreeMap<&'static str, Vec<String>>,
    /// How often each thing was exercised.
    pub(super) seen: BTreeMap<&'static str, u64>,
    pub(super) edition: u64,
    /// By which time the cluster knew the end of each process, by the id of its run.
    pub(super) known_by: BTreeMap<String, i64>,
    /// Each ended run as it was shown first.
    pub(super) first_shown: BTreeMap<String, Value>,
    /// The due times that were offered for a rerun: the job, the second, and when.
    pub(super) offered: Vec<(&'static str, i64, i64)>,
    /// The number of leaderships so far. The last one has begun between the two times.
    pub(super) leadership: (u64, i64, i64),
    pub(super) leadership_checked: i64,
}

impl Trial {
    /// The worker is always away for some time. In every third simulation, nothing else fails.
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(mix(seed ^ 0x71e3));
        let mut plan = Plan::calm(0);
        if !seed.is_multiple_of(3) {
            plan = Plan::drawn(&mut rng, NODES, false);
        }
        let sets_clock = |fault: &Fault| matches!(fault.clone().at(0), Fault::Step(..));
        plan.items.retain(|(at, fault)| FAULTS_FROM + at < FAULTS_UNTIL && !sets_clock(fault));
        for (at, _) in &mut plan.items {
            *at += FAULTS_FROM;
        }
        let span = (20 + rng.below(25)) * SECOND;
        let outage = match rng.below(3) {
            0 => Fault::Part([WORKER].into(), span),
            1 => Fault::Agent(WORKER, span),
            _ => Fault::Machine(WORKER, span),
        };
        plan.items.push((FAULTS_FROM + rng.below(30 * SECOND), outage));
        plan.items.sort_by_key(|&(at, _)| at);
        let plan = Plan { span: FAULTS_UNTIL, steps: false, ..plan };
        let crew = Crew { voters: SERVERS, spares: 0, workers: NODES - SERVERS };
        let mut world = World::of(crew, plan, Rng::new(rng.next_u64())).without_clients();
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        world.notifications.rules = vec![rule];
        world.clients.keeps_bodies = true;
        world.metrics_jobs = 100;
        for machine in &mut world.machines {
            machine.running_max = 100;
        }
        Self {
            world,
            rng,
            complaints: BTreeMap::new(),
            seen: BTreeMap::new(),
            edition: 0,
            known_by: BTreeMap::new(),
            first_shown: BTreeMap::new(),
            offered: Vec::new(),
            leadership: (0, BEGIN, BEGIN),
            leadership_checked: BEGIN,
        }
    }

    pub(super) fn now(&self) -> i64 {
        BEGIN + (self.world.t / MS) as i64
    }

    /// Notes that `rule` is broken, unless it `holds`.
    pub(super) fn check(&mut self, rule: &'static str, holds: bool, case: impl Fn() -> String) {
        if !holds {
            let case = format!("at {:.3}: {}", self.world.t as f64 / 1e9, case());
            self.complaints.entry(rule).or_default().push(case);
        }
    }

    pub(super) fn count(&mut self, what: &'static str, is_so: bool) {
        *self.seen.entry(what).or_default() += u64::from(is_so);
    }

    /// The first cases of each broken rule.
    pub(super) fn report(&self) -> String {
        let mut report = String::new();
        for (rule, cases) in &self.complaints {
            writeln!(report, "  broken {} times: {rule}", cases.len()).unwrap();
            for case in cases.iter().take(2) {
                writeln!(report, "    {case}").unwrap();
            }
        }
        report
    }

    /// All processes so far.
    pub(super) fn witnesses(&self) -> impl Iterator<Item = &Witness> {
        self.world.machines.iter().flat_map(|machine| machine.launcher.witnesses.values())
    }

    pub(super) fn witness(&self, id: &str) -> Option<&Witness> {
        self.witnesses().find(|witness| witness.id == id)
    }

    /// The body of a successful response that comes soon.
    pub(super) fn try_text(&mut self, at: usize, path: &str) -> Option<String> {
        let who = self.world.intent(at, (Method::Get, path), "");
        let status = self.response_to(&who, 300 * MS)?;
        let body = self.world.uploads.complete.remove(&who);
        if status == 200 { body } else { None }
    }

    /// A consistent read, which may fail during the faults.
    pub(super) fn try_get(&mut self, at: usize, path: &str) -> Option<Value> {
        let text = self.try_text(at, &with_parameter(path, "consistent"))?;
        Some(serde_json::from_str(&text).unwrap_or_else(|_| panic!("{path} is no JSON: {text}")))
    }

    pub(super) fn get(&mut self, at: usize, path: &str) -> Value {
        let body = (0..20).find_map(|_| self.try_get(at, path));
        body.unwrap_or_else(|| panic!("n{} does not serve {path}", at + 1))
    }

    /// Sends a change to any server, and does not wait for the response.
    pub(super) fn send(&mut self, method: Method, path: &str, body: &str) -> String {
        let at = self.rng.below(SERVERS as u64) as usize;
        self.world.operate_with(at, (method, path.to_owned()), body.to_owned())
    }

    /// Repeats a change until it has succeeded.
    pub(super) fn change(&mut self, method: Method, path: &str, body: &str) {
        if let Err(refusal) = self.try_change(method.clone(), path, body) {
            panic!("{} {path} is refused: {refusal:?}", method.name());
        }
    }

    /// The same, but gives up with the last refusal.
    pub(super) fn try_change(
        &mut self,
        method: Method,
        path: &str,
        body: &str,
    ) -> Result<(), Option<String>> {
        let mut refusal = None;
        for _ in 0..30 {
            let who = self.send(method.clone(), path, body);
            if self.response_to(&who, 15 * SECOND).is_some_and(|status| status < 300) {
                return Ok(());
            }
            refusal = self.world.uploads.complete.remove(&who);
            self.world.pass(SECOND);
        }
        Err(refusal)
    }

    /// Waits for the whole response, and returns its status.
    pub(super) fn response_to(&mut self, who: &str, longest: u64) -> Option<u16> {
        let by = self.world.t + longest;
        while !self.world.uploads.complete.contains_key(who) && self.world.t < by {
            self.world.pass(MS);
        }
        self.world.wishes.get(who).copied()
    }
}

pub(super) fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_else(|| panic!("there is no text {key} in {object}"))
}

pub(super) fn number(object: &Value, key: &str) -> u64 {
    object[key].as_u64().unwrap_or_else(|| panic!("there is no number {key} in {object}"))
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().unwrap_or_else(|| panic!("this is no list: {list}"))
}

pub(super) fn ms_of(time: &str) -> i64 {
    civil::parse_rfc3339(time).unwrap_or_else(|| panic!("{time} is no time")).0
}

pub(super) fn second_of(time: &str) -> i64 {
    ms_of(time).div_euclid(1_000)
}

pub(super) fn time_of(second: i64) -> String {
    civil::format_utc(bellwether_base::time::Wall(second * 1_000))
}

/// The words in `states` of a job or a problem.
pub(super) fn states_of(job: &Value) -> Vec<&str> {
    items(&job["states"]).iter().map(|state| text(state, "state")).collect()
}

//! Compares two forms of the same work in one cluster: the job `all` for all nodes, and the job
//! `own` in a file on each node.
//!
//! A job of a file has only one node, so nothing that happens on another can hide its undone work.
//! The processes of both forms end alike, and the operator treats both alike. They must then start
//! the same due times, and leave the same work open. Faults stay away from all deadlines, so that
//! the moment between the two forms decides nothing.
//!
//! In every third history, each form is a chain, with the further [`STEPS`].
//!
//! `FORM_SEEDS=n` runs n histories, from `FORM_FROM` on, and `FORM_SEED=n` repeats one.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::catch_unwind;

use serde_json::{Value, json};

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::rng::{Rng, mix};
use bellwether_base::seeds::Seeds;
use bellwether_http::Method;

use super::super::files::reload;
use super::super::fleet::{Fleet, HOUR_MS, Message, items, ms_of, node_name, text};
use super::super::machine::MS;
use super::super::plan::Fault;
use crate::tests::witness::{EDITION, ENDS, FAILS_PERCENT, FATE_SEED, IDLE_CODE};
use crate::tests::witness::{LASTS_MAX_MS, LASTS_MIN_MS, Witness};

const SEEDS: u64 = 48;
/// Most histories that may be needed to detect an injected fault.
const SEARCHED_MAX: u64 = 200;

const SAME_WORK_IS_OPEN: &str = "both forms leave the same work open";
const SAME_WORK_STARTS: &str = "both forms start the same due times";
const OPEN_WORK_IS_SENT: &str = "a message covers each incident that has lasted an hour";
const ALERT_IS_TRUE: &str = "the alert is open if a node fails, and only then";
const REBOOTS_ARE_QUIET: &str = "a rolling reboot sends nothing";

/// The job is due at the beginning of the periods from 1 to [`LAST_PERIOD`], and of no later one.
const SCHEDULE: &str = "*/30 0-3 0 * * *";
const PERIOD_MS: u64 = 30_000;
const LAST_PERIOD: u64 = 7;
/// When things happen in a period. Processes run for two seconds, from its beginning on.
const CUT_MS: u64 = 1_200;
const RETURN_MS: u64 = 12_000;
const OPERATOR_MS: u64 = 21_000;
const DEPARTURE_MS: u64 = 27_500;

/// The suffix of a step's name, that of its parent, and its `parent_on`.
const STEPS: [(&str, &str, &str); 3] =
    [("-next", "", "success"), ("-last", "-next", "always"), ("-mend", "", "failure")];

const POWER_LOSSES: &str = "power losses during a run";
const STEPS_AFTER_RERUNS: &str = "steps after a rerun or a catch-up";

/// The least that the fixed seeds must have exercised: about a third of what they do.
const MINIMUMS: [(&str, u64); 13] = [
    (STEPS_AFTER_RERUNS, 4),
    ("comparisons with open work", 100),
    ("incidents that have lasted an hour", 24),
    ("messages about further nodes", 4),
    ("acknowledgements for all nodes", 8),
    ("acknowledgements for one node", 25),
    ("manual runs", 20),
    ("reruns", 10),
    ("drains", 30),
    ("reboots", 14),
    ("crashes", 9),
    (POWER_LOSSES, 3),
    ("rolling reboots", 12),
];

struct History {
    fleet: Fleet,
    rng: Rng,
    voters: usize,
    /// Whether nothing fails, and nodes only reboot.
    is_healthy: bool,
    /// The value of [`ENDS`].
    ends: &'static str,
    /// Until when each node is away or drained.
    absent_until: Vec<u64>,
    /// The last due time that a dead node has kept open beyond the next one. In `all`, its
    /// successes count only after later failures, so an `ack` of these covers earlier ones too.
    last_prolonged: u64,
    counts: BTreeMap<&'static str, u64>,
    /// The first case of each rule that is broken.
    complaints: BTreeMap<&'static str, String>,
}

/// The node, the step, the kind, and the period of the last due time unless that was missed.
type OpenWork = BTreeSet<(String, String, String, Option<u64>)>;

#[test]
fn a_job_for_all_nodes_does_what_a_file_on_each_node_does() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "FORM", SEEDS);
    let mut counts = BTreeMap::<&str, u64>::new();
    let mut failed = Vec::new();
    for seed in seeds.iter() {
        let Ok(history) = catch_unwind(|| History::of(seed)) else {
            println!("FORM_SEED={seed} panics");
            failed.push(seed);
            continue;
        };
        for (rule, case) in &history.complaints {
            println!("FORM_SEED={seed} breaks: {rule}: {case}");
        }
        if !history.complaints.is_empty() {
            failed.push(seed);
        }
        if seeds.is_replay() {
            for message in history.fleet.messages() {
                println!("{} ms: {}: {}", message.at, message.event(), message.text());
            }
        }
        for (what, count) in history.counts {
            *counts.entry(what).or_default() += count;
        }
    }
    println!("{counts:#?}");
    assert!(failed.is_empty(), "the forms differ with the seeds {failed:?}");
    seeds.assert_minimums(&counts, &MINIMUMS);
}

#[test]
fn the_comparison_detects_each_fault_that_hides_a_node() {
    for (fault, first, rule) in [
        (InjectedFault::DrainedNodeRecovers, 34, SAME_WORK_IS_OPEN),
        (InjectedFault::OtherNodeEndsIncident, 0, SAME_WORK_IS_OPEN),
        (InjectedFault::AckCoversOtherNodes, 13, SAME_WORK_STARTS),
        (InjectedFault::FurtherNodeIsSilent, 5, OPEN_WORK_IS_SENT),
    ] {
        let breaks = |seed: &u64| History::of(*seed).complaints.contains_key(rule);
        let injection = Injection::new(Some(fault));
        let found = (first..first + SEARCHED_MAX).find(breaks);
        drop(injection);
        let seed = found.unwrap_or_else(|| panic!("{fault:?} is not caught"));
        println!("{fault:?} is caught with seed {seed}");
        assert!(!breaks(&seed), "seed {seed} breaks the rule without {fault:?}");
    }
}

impl History {
    fn of(seed: u64) -> Self {
        let mut rng = Rng::new(mix(seed ^ 0xf0a3));
        let (voters, workers) = [(1, 2), (1, 3), (1, 2), (3, 1)][rng.below(4) as usize];
        let mut history = Self {
            fleet: Fleet::new(voters, workers, rng.next_u64()),
            rng,
            voters,
            is_healthy: seed.is_multiple_of(4),
            ends: "?",
            absent_until: vec![0; voters + workers],
            last_prolonged: 0,
            counts: BTreeMap::new(),
            complaints: BTreeMap::new(),
        };
        history.create_jobs(seed);
        for period in 0..=LAST_PERIOD {
            history.live_through(period * PERIOD_MS);
        }
        history.come_to_rest();
        history
    }

    fn create_jobs(&mut self, seed: u64) {
        let mut keys = vec![
            ("schedule".to_owned(), SCHEDULE.to_owned()),
            ("start_deadline".to_owned(), "8s".to_owned()),
            ("retry_backoff".to_owned(), "1s".to_owned()),
            ("skip_codes".to_owned(), IDLE_CODE.to_string()),
        ];
        let catchups = if self.is_healthy { 2 } else { 3 };
        for (key, values) in [
            ("catchup", &["latest", "all", "skip"][..catchups]),
            ("concurrency", &["allow", "forbid", "queue"]),
            ("retries", &["0", "0", "1"]),
            ("idempotent", &["false", "false", "true"]),
        ] {
            keys.push((key.to_owned(), self.rng.pick(values).to_owned()));
        }
        let fails_percent = if self.is_healthy { "0" } else { self.rng.pick(&["20", "40", "70"]) };
        if !self.is_healthy {
            self.ends = self.rng.pick(&["?", "?", "F", "?F", "??I"]);
        }
        for (name, value) in [
            (EDITION, "0"),
            (FATE_SEED, &seed.to_string()),
            (FAILS_PERCENT, fails_percent),
            (ENDS, self.ends),
            (LASTS_MIN_MS, "2000"),
            (LASTS_MAX_MS, "2200"),
        ] {
            keys.push((format!("env.{name}"), value.to_owned()));
        }
        let lines: String = keys.iter().map(|(key, value)| format!("|{key} = {value}")).collect();
        self.say(&lines);
        self.fleet.pass_seconds(5);
        let mut own = format!("[own]{lines}");
        let mut all = format!("[all]|command = true|run_on = all{lines}");
        if seed % 3 == 1 {
            for (step, parent, on) in STEPS {
                let keys = format!(
                    "|parent_on = {on}|start_deadline = 8s|env.{EDITION} = 0\
                     |env.{FAILS_PERCENT} = 0|env.{LASTS_MIN_MS} = 100|env.{LASTS_MAX_MS} = 100"
                );
                own += &format!("|[own{step}]|command = true|parent_job = own{parent}{keys}");
                all += &format!("|[all{step}]|command = true|parent_job = all{parent}{keys}");
                all += "|run_on = parent";
            }
        }
        for at in 0..self.fleet.nodes() {
            reload(&mut self.fleet.world, at, &[("own.conf", &own)]);
        }
        let file = all.replace('|', "\n");
        for section in bellwether_job::format::file::parse(file.as_bytes()).expect(&file) {
            self.fleet.post("/v1/jobs", &Value::Object(section.keys));
        }
    }

    fn live_through(&mut self, begin: u64) {
        self.fleet.pass_until(begin + CUT_MS);
        // A node could catch up this due time only when the lost run is over.
        if !self.is_healthy && begin > 0 && self.are_all_present() && self.rng.chance(1, 6) {
            self.depart(begin, POWER_LOSSES);
        }
        self.fleet.pass_until(begin + OPERATOR_MS);
        if self.fleet.is_idle() {
            self.compare();
            if !self.is_healthy {
                self.operate();
            }
        }
        self.fleet.pass_until(begin + DEPARTURE_MS);
        if self.rng.chance(1, 2) && self.fleet.is_idle() {
            let kinds = ["reboots", "drains", "drains", "crashes"];
            let kind = self.rng.pick(&kinds[..if self.is_healthy { 2 } else { 4 }]);
            self.depart(begin + PERIOD_MS, kind);
        }
    }

    /// Lets a node miss the due time at `begin`, and perhaps further ones.
    fn depart(&mut self, begin: u64, kind: &'static str) {
        let at = self.rng.below(self.fleet.nodes() as u64) as usize;
        let now = self.fleet.now_ms();
        let until = begin + self.rng.below(3) * PERIOD_MS + RETURN_MS;
        let absent = Vec::from_iter(self.absent_until.iter().map(|until| *until > now));
        let ends_majority = self.voters == 1 || absent[..self.voters].contains(&true);
        // The skip code of a standby would end its lost run, because the work has moved.
        let is_standby = kind == POWER_LOSSES && self.ends.as_bytes().get(at) == Some(&b'I');
        if absent[at] || is_standby || (kind != "drains" && at < self.voters && ends_majority) {
            return;
        }
        self.absent_until[at] = until;
        if kind == POWER_LOSSES && until > begin + PERIOD_MS {
            self.last_prolonged = until - RETURN_MS - PERIOD_MS;
        }
        self.count(kind);
        self.say(&format!("{kind}: {} until {until} ms", node_name(at)));
        let span = (until - now) * MS;
        match kind {
            "reboots" => self.fleet.world.fault(Fault::Stop(at, span)),
            "crashes" => self.fleet.world.fault(Fault::Agent(at, span)),
            "drains" => {
                let path = format!("/v1/members/{}/drain", node_name(at));
                self.fleet.post(&path, &json!({ "for": format!("{}s", (until - now) / 1_000) }));
            }
            _ => self.fleet.world.fault(Fault::Machine(at, span)),
        }
    }

    fn operate(&mut self) {
        let reason = json!({ "reason": "done by hand" });
        let nodes = Vec::from_iter((0..self.fleet.nodes()).map(node_name));
        match self.rng.below(10) {
            0 => {
                self.count("acknowledgements for all nodes");
                self.fleet.post("/v1/jobs/all/ack", &reason);
                for node in &nodes {
                    self.fleet.post(&format!("/v1/jobs/own.{node}/ack"), &reason);
                }
            }
            1..=3 => {
                let node = &nodes[self.rng.below(nodes.len() as u64) as usize];
                self.count("acknowledgements for one node");
                self.say(node);
                self.fleet.post("/v1/jobs/all/ack", &json!({ "reason": "done", "node": node }));
                self.fleet.post(&format!("/v1/jobs/own.{node}/ack"), &reason);
            }
            4 | 5 => {
                self.count("manual runs");
                // A job is refused if all its nodes are drained.
                for job in self.jobs() {
                    self.fleet.request(Method::Post, &format!("/v1/jobs/{job}/run"), &Value::Null);
                }
            }
            6 | 7 if self.are_all_present() => self.rerun(),
            _ => {}
        }
    }

    /// The scheduled due times that `rerun --since` would repeat, each with its jobs.
    fn lacking(&mut self) -> BTreeMap<String, Vec<String>> {
        let mut jobs_by_time = BTreeMap::<String, Vec<String>>::new();
        for job in self.jobs() {
            for due in items(&self.fleet.get(&format!("/v1/jobs/{job}/rerun"))["due_times"]) {
                let time = text(&due["scheduled_for"]).to_owned();
                let ms = ms_of(&time) as u64;
                if ms.is_multiple_of(PERIOD_MS) && ms >= self.last_prolonged {
                    jobs_by_time.entry(time).or_default().push(job.clone());
                }
            }
        }
        jobs_by_time
    }

    fn rerun(&mut self) {
        let jobs_by_time = self.lacking();
        let chosen = self.rng.below(jobs_by_time.len().max(1) as u64) as usize;
        let Some((time, jobs)) = jobs_by_time.into_iter().nth(chosen) else { return };
        self.count("reruns");
        self.say(&format!("{time}: {jobs:?}"));
        for job in jobs {
            self.fleet.post(&format!("/v1/jobs/{job}/rerun?force&at={time}"), &Value::Null);
        }
    }

    fn come_to_rest(&mut self) {
        let all_back = self.absent_until.iter().copied().max().unwrap_or(0);
        self.fleet.pass_until(all_back.max(self.fleet.now_ms()) + 15_000);
        while !self.fleet.is_idle() {
            assert!(self.fleet.now_ms() < 3 * LAST_PERIOD * PERIOD_MS, "runs stay open");
            self.fleet.pass_seconds(5);
        }
        self.compare();
        let is_late_step = |it: &Witness| it.job.starts_with("all-") && it.trigger == "rerun";
        let has_late_step = self.fleet.processes().any(is_late_step);
        self.tally(STEPS_AFTER_RERUNS, has_late_step);
        self.fleet.deliver_all();
        self.fleet.step_clocks(HOUR_MS);
        self.fleet.deliver_all();
        self.compare();
        self.check_messages();
    }

    fn compare(&mut self) {
        let mut of_all = OpenWork::new();
        let mut of_files = OpenWork::new();
        for incident in self.fleet.open_incidents() {
            let kind = text(&incident["kind"]);
            let last = ms_of(text(&incident["scheduled_for"])) as u64;
            let period = if kind == "missed" { None } else { Some(last / PERIOD_MS) };
            let job = text(&incident["job_name"]);
            let (work, node) = match job.split_once('.') {
                Some((_, node)) => (&mut of_files, node),
                None => (&mut of_all, text(&incident["node_name"])),
            };
            work.insert((node.into(), step_of(job).into(), kind.into(), period));
        }
        self.tally("comparisons with open work", !of_files.is_empty());
        let case = format!("all: {of_all:?}, own: {of_files:?}");
        self.check(SAME_WORK_IS_OPEN, of_all == of_files, case);
        if self.are_all_present() {
            for (time, jobs) in self.lacking() {
                let has_both = jobs.len() > 1 && jobs.iter().any(|job| job == "all");
                self.check(SAME_WORK_IS_OPEN, has_both, format!("{time} lacks in {jobs:?}"));
            }
        }

        // How many more processes `all` has had.
        let mut surplus = BTreeMap::new();
        for it in self.fleet.processes() {
            // The manual runs of the forms differ by a moment.
            let due = it.parent_scheduled_for.as_ref().unwrap_or(&it.scheduled_for);
            let tens = ms_of(due) / 10_000 * 10;
            let key = (&it.node, step_of(&it.job), tens, it.attempt, &it.parent_result);
            *surplus.entry(key).or_insert(0) += if it.job.starts_with("all") { 1 } else { -1 };
        }
        surplus.retain(|_, count| *count != 0);
        let (are_equal, case) = (surplus.is_empty(), format!("{surplus:?}"));
        self.check(SAME_WORK_STARTS, are_equal, case);
    }

    fn check_messages(&mut self) {
        let mut messages = self.fleet.messages();
        if self.is_healthy {
            self.count("rolling reboots");
            return self.check(REBOOTS_ARE_QUIET, messages.is_empty(), format!("{messages:?}"));
        }
        messages.retain(|message| message.json["job_name"] == "all");
        let last_word = messages.iter().map(Message::event).rfind(|event| *event != "missed");
        // The changes of all nodes add up.
        if last_word == Some("unstable") {
            return self.count("unstable jobs");
        }
        let mut incidents = self.fleet.open_incidents();
        incidents.retain(|incident| incident["job_name"] == "all");
        let has = |kind: &str| incidents.iter().any(|incident| incident["kind"] == kind);
        let is_true = if last_word == Some("failure") {
            has("failed") || has("lost")
        } else {
            !has("failed")
        };
        self.check(ALERT_IS_TRUE, is_true, format!("{last_word:?}: {incidents:?}"));
        for incident in &incidents {
            self.count("incidents that have lasted an hour");
            let is_sent = messages.iter().any(|message| covers(message, incident));
            self.check(OPEN_WORK_IS_SENT, is_sent, incident.to_string());
        }
        let is_repeat = |it: &Message| it.event() == "failure" && it.at > HOUR_MS;
        self.tally("messages about further nodes", messages.iter().any(is_repeat));
    }

    fn are_all_present(&self) -> bool {
        self.absent_until.iter().all(|until| *until < self.fleet.now_ms())
    }

    fn jobs(&self) -> Vec<String> {
        let own = (0..self.fleet.nodes()).map(|at| format!("own.{}", node_name(at)));
        own.chain(["all".to_owned()]).collect()
    }

    fn count(&mut self, what: &'static str) {
        self.say(what);
        self.tally(what, true);
    }

    fn tally(&mut self, what: &'static str, is_so: bool) {
        *self.counts.entry(what).or_default() += u64::from(is_so);
    }

    fn say(&self, what: &str) {
        if std::env::var_os("FORM_SEED").is_some() {
            println!("{} ms: {what}", self.fleet.now_ms());
        }
    }

    fn check(&mut self, rule: &'static str, holds: bool, case: String) {
        if !holds {
            let now = self.fleet.now_ms();
            self.complaints.entry(rule).or_insert(format!("at {now} ms: {case}"));
        }
    }
}

/// The suffix of one of the [`STEPS`] in the name of `job`; empty for the first job of a form.
fn step_of(job: &str) -> &'static str {
    STEPS.iter().map(|(step, ..)| *step).find(|step| job.contains(step)).unwrap_or("")
}

/// Whether `message` makes its reader look at `incident`: it is about the due time with which the
/// incident has begun, or it has come later and names its node. One `missed` stands for all nodes.
fn covers(message: &Message, incident: &Value) -> bool {
    let is_later = message.at + 1_000 >= ms_of(text(&incident["since"]));
    if incident["kind"] == "missed" {
        return message.event() == "missed" && is_later;
    }
    let due = message.json["execution"]["scheduled_for"].as_str().map(ms_of);
    let first_due = ms_of(text(&incident["first_scheduled_for"]));
    let is_of_due_time = due.is_some_and(|due| due / 1_000 == first_due / 1_000);
    matches!(message.event(), "failure" | "missed")
        && (is_of_due_time || (is_later && message.names(text(&incident["node_name"]))))
}

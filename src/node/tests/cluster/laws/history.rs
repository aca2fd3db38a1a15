//! All that the laws know: what the operator has done, what has failed, what the processes have
//! done, and what the API has said at the end. Times are since the simulation began.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::actions::{FILE, Keys, word};
use crate::tests::witness::ProcessEnd;

/// The most that a request, a report or an order takes while nothing fails.
pub(super) const SLACK_MS: i64 = 400;
const FOREVER_MS: i64 = i64::MAX / 2;

#[derive(Default)]
pub(super) struct History {
    pub(super) hosts: Vec<String>,
    /// The keys of each job, from the time at which the cluster has confirmed them.
    pub(super) definitions: BTreeMap<String, Vec<(i64, Keys)>>,
    /// Only those that the cluster has accepted.
    pub(super) orders: Vec<Order>,
    pub(super) disabled: BTreeMap<String, Periods>,
    pub(super) paused: Periods,
    pub(super) drained: BTreeMap<String, Periods>,
    /// These two include the time that a node takes to return.
    pub(super) away: BTreeMap<String, Periods>,
    pub(super) leaderless: Periods,
    pub(super) power_losses: Vec<(String, i64)>,
    /// When the schedules were ended.
    pub(super) stopped_ms: i64,
    /// In the order of their starts.
    pub(super) processes: Vec<Process>,
    pub(super) records: Vec<Record>,
    /// The jobs that `status` lists at the end, each with its state.
    pub(super) problems: Vec<(String, String)>,
    /// Each change with its response, for the reader of a find.
    pub(super) requests: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Process {
    pub(super) job: String,
    pub(super) node: String,
    /// The due time of the first job of its chain.
    pub(super) due_s: i64,
    /// The beginning of its ID, which its retries share.
    pub(super) group: String,
    pub(super) attempt: u64,
    pub(super) trigger: String,
    pub(super) from_ms: i64,
    pub(super) until_ms: i64,
    /// `None` if its host has lost its power.
    pub(super) end: Option<ProcessEnd>,
}

#[derive(Debug)]
pub(super) struct Order {
    pub(super) kind: OrderKind,
    /// When it was confirmed, which may be just after its effect.
    pub(super) at_ms: i64,
    pub(super) job: String,
    pub(super) node: String,
    /// An acknowledgement has none.
    pub(super) due_s: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OrderKind {
    Run,
    Rerun,
    Ack,
    /// A kill, or a run that is given up.
    Kill,
}

/// An entry in the history of a job: a run, or a range of due times without one.
pub(super) struct Record {
    pub(super) job: String,
    /// Empty if it is about all nodes.
    pub(super) node: String,
    pub(super) first_s: i64,
    pub(super) last_s: i64,
    pub(super) parent_s: Option<i64>,
    pub(super) state: String,
}

#[derive(Clone, Default, Debug)]
pub(super) struct Periods(Vec<(i64, i64)>);

/// One due time or manual request of a chain's first job, with the shape that the chain had then.
pub(super) struct Pass<'a> {
    pub(super) history: &'a History,
    pub(super) first: &'a str,
    pub(super) due_s: i64,
    steps: BTreeMap<&'a str, &'a Keys>,
    pub(super) processes: Vec<&'a Process>,
    /// False if the chain has changed at a time that leaves open which shape the pass has.
    pub(super) has_known_shape: bool,
}

impl History {
    /// The passes that have a process.
    pub(super) fn passes(&self) -> Vec<Pass<'_>> {
        let all = self.processes.iter().map(|it| (self.first_of(&it.job), it.due_s));
        let all = BTreeSet::from_iter(all);
        all.into_iter().map(|(first, due_s)| Pass::of(self, first, due_s)).collect()
    }

    /// The first job of a chain. No script moves a job to another chain.
    pub(super) fn first_of<'a>(&'a self, job: &'a str) -> &'a str {
        match word(&self.definitions[job][0].1, "parent_job") {
            "" => job,
            parent => self.first_of(parent),
        }
    }

    pub(super) fn keys_at(&self, job: &str, at_ms: i64) -> &Keys {
        let all = &self.definitions[job];
        &all.iter().rfind(|(since, _)| *since <= at_ms).unwrap_or(&all[0]).1
    }

    /// The definitions that `job` may have had in a period.
    pub(super) fn keys_during(&self, job: &str, from_ms: i64, until_ms: i64) -> Vec<&Keys> {
        let mut all = vec![self.keys_at(job, from_ms)];
        for (since, keys) in &self.definitions[job] {
            if (from_ms..until_ms + SLACK_MS).contains(since) {
                all.push(keys);
            }
        }
        all
    }

    /// The most retries that `job` may have had in a period.
    pub(super) fn retries_during(&self, job: &str, from_ms: i64, until_ms: i64) -> u64 {
        let all = self.keys_during(job, from_ms, until_ms);
        all.iter().filter_map(|keys| keys.get("retries")?.as_u64()).max().unwrap_or(0)
    }

    /// Whether the host, or the leader, has had a fault at some time in a period.
    pub(super) fn is_shaky(&self, node: &str, from_ms: i64, until_ms: i64) -> bool {
        self.is_away(node, from_ms, until_ms) || self.leaderless.meets(from_ms, until_ms)
    }

    pub(super) fn is_away(&self, node: &str, from_ms: i64, until_ms: i64) -> bool {
        self.away.get(node).is_some_and(|away| away.meets(from_ms, until_ms))
    }

    pub(super) fn is_drained(&self, node: &str, from_ms: i64, until_ms: i64) -> bool {
        self.drained.get(node).is_some_and(|it| it.meets(from_ms - SLACK_MS, until_ms))
    }

    pub(super) fn is_disabled(&self, job: &str, from_ms: i64, until_ms: i64) -> bool {
        self.disabled.get(job).is_some_and(|it| it.meets(from_ms - SLACK_MS, until_ms))
    }

    /// The hosts that the tags of `job` match.
    pub(super) fn hosts_of(&self, job: &str) -> Vec<&str> {
        match word(&self.definitions[job][0].1, FILE) {
            "" => self.hosts.iter().map(String::as_str).collect(),
            host => vec![host],
        }
    }

    /// Whether `job` has work of its own on each of its hosts, and not on any one of them.
    pub(super) fn is_per_host(&self, job: &str) -> bool {
        let keys = &self.definitions[job][0].1;
        match word(keys, "run_on") {
            "parent" => self.is_per_host(word(keys, "parent_job")),
            run_on => run_on == "all",
        }
    }
}

impl<'a> Pass<'a> {
    fn of(history: &'a History, first: &'a str, due_s: i64) -> Self {
        let is_own = |it: &&Process| it.due_s == due_s && history.first_of(&it.job) == first;
        let processes = Vec::from_iter(history.processes.iter().filter(is_own));
        let began_ms = processes[0].from_ms;
        let mut steps = BTreeMap::new();
        let mut relinks = Vec::new();
        for (job, all) in &history.definitions {
            if history.first_of(job) == first {
                steps.insert(job.as_str(), history.keys_at(job, began_ms));
                for [(_, old), (since, new)] in all.array_windows() {
                    if old.get("parent_job") != new.get("parent_job") {
                        relinks.push(*since);
                    }
                }
            }
        }
        let mut pass = Self { history, first, due_s, steps, processes, has_known_shape: true };
        // The claim lies between the due time and the first process. A rerun may begin a new pass.
        let last_ms = pass.orders(OrderKind::Rerun).map(|it| it.at_ms).fold(began_ms, i64::max);
        pass.has_known_shape =
            !relinks.iter().any(|at_ms| (pass.due_ms()..last_ms + SLACK_MS).contains(at_ms));
        pass
    }

    pub(super) fn due_ms(&self) -> i64 {
        1_000 * self.due_s
    }

    pub(super) fn jobs(&self) -> impl Iterator<Item = &'a str> {
        self.steps.keys().copied()
    }

    pub(super) fn word(&self, job: &str, key: &str) -> &'a str {
        word(self.steps[job], key)
    }

    pub(super) fn parent_of(&self, job: &str) -> Option<&'a str> {
        self.steps[job].get("parent_job")?.as_str()
    }

    /// The jobs above `job`, beginning with its parent.
    pub(super) fn above(&self, job: &str) -> Vec<&'a str> {
        std::iter::successors(self.parent_of(job), |job| self.parent_of(job)).collect()
    }

    /// Whether `job` waits only for its parent on the same host.
    pub(super) fn is_follower(&self, job: &str) -> bool {
        self.word(job, "run_on") == "parent"
    }

    pub(super) fn is_in_lane(&self, job: &str) -> bool {
        self.follows(job, self.first)
    }

    /// Whether no step below `upper`, down to `job`, waits for all hosts.
    pub(super) fn follows(&self, job: &str, upper: &str) -> bool {
        job == upper
            || self.is_follower(job)
                && self.parent_of(job).is_some_and(|it| self.follows(it, upper))
    }

    /// The clean-ups of the lane that are `job`, or below it.
    pub(super) fn clean_ups_from(&self, job: &str) -> Vec<&'a str> {
        let is_clean_up = |it: &&str| self.word(it, "parent_on") == "always" && self.is_in_lane(it);
        let is_below = |it: &&str| *it == job || self.above(it).contains(&job);
        self.jobs().filter(is_clean_up).filter(is_below).collect()
    }

    pub(super) fn of_job(&self, job: &str) -> impl DoubleEndedIterator<Item = &'a Process> {
        self.processes.iter().copied().filter(move |it| it.job == job)
    }

    pub(super) fn on_host(&self, node: &str) -> impl DoubleEndedIterator<Item = &'a Process> {
        self.processes.iter().copied().filter(move |it| it.node == node)
    }

    /// The processes of the cell of `process`, in order.
    pub(super) fn cell_of(&self, process: &Process) -> Vec<&'a Process> {
        let is_per_host = self.history.is_per_host(&process.job);
        self.of_job(&process.job).filter(|it| !is_per_host || it.node == process.node).collect()
    }

    /// The orders about this pass. An acknowledgement is about all passes of its chain.
    pub(super) fn orders(&self, kind: OrderKind) -> impl Iterator<Item = &'a Order> {
        self.history.orders.iter().filter(move |order| {
            order.kind == kind
                && self.steps.contains_key(order.job.as_str())
                && order.due_s.is_none_or(|due_s| due_s == self.due_s)
        })
    }

    /// Whether the operator has asked for this very job before `process` began.
    pub(super) fn is_requested(&self, process: &Process) -> bool {
        let mut orders = self.orders(OrderKind::Run).chain(self.orders(OrderKind::Rerun));
        orders.any(|it| it.job == process.job && it.at_ms < process.from_ms + SLACK_MS)
    }

    /// The process on the same host that `process` continues: its former attempt, or the nearest
    /// step above it. There is none if a rerun or a catch-up may have begun with `process`.
    pub(super) fn predecessor(&self, process: &Process) -> Option<&'a Process> {
        let mut ended = self.on_host(&process.node).filter(|it| it.until_ms <= process.from_ms);
        if process.attempt > 1 {
            return ended.rfind(|it| it.job == process.job && it.attempt < process.attempt);
        }
        if process.trigger == "catchup" || self.is_requested(process) {
            return None;
        }
        let above = self.above(&process.job);
        ended.rfind(|it| above.contains(&it.job.as_str()))
    }

    /// Whether a retry has followed `process`.
    pub(super) fn is_retried(&self, process: &Process) -> bool {
        let cell = self.cell_of(process);
        cell.iter().any(|it| it.group == process.group && it.attempt > process.attempt)
    }
}

impl Process {
    pub(super) fn has_succeeded(&self) -> bool {
        self.end == Some(ProcessEnd::Succeeded)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.end == Some(ProcessEnd::Idle)
    }
}

impl Periods {
    pub(super) fn add(&mut self, from_ms: i64, until_ms: i64) {
        self.0.push((from_ms, until_ms));
    }

    /// Begins a period without an end, or ends it.
    pub(super) fn switch(&mut self, at_ms: i64, is_on: bool) {
        match self.0.last_mut() {
            Some((_, until_ms @ FOREVER_MS)) if !is_on => *until_ms = at_ms,
            Some((_, FOREVER_MS)) => {}
            _ if is_on => self.add(at_ms, FOREVER_MS),
            _ => {}
        }
    }

    pub(super) fn meets(&self, from_ms: i64, until_ms: i64) -> bool {
        self.0.iter().any(|&(from, until)| from <= until_ms && from_ms < until)
    }

    pub(super) fn covers(&self, from_ms: i64, until_ms: i64) -> bool {
        self.0.iter().any(|&(from, until)| from <= from_ms && until_ms < until)
    }

    pub(super) fn end(&self) -> i64 {
        self.0.last().map_or(0, |period| period.1)
    }

    pub(super) fn longest_ms(&self) -> i64 {
        self.0.iter().map(|(from, until)| until - from).max().unwrap_or(0)
    }
}

impl fmt::Display for Process {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { job, node, due_s, attempt, trigger, from_ms, until_ms, end, .. } = self;
        write!(
            out,
            "{job} on {node} for {due_s} ({trigger} {attempt}) {from_ms}-{until_ms} {end:?}"
        )
    }
}

impl fmt::Display for History {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for request in &self.requests {
            writeln!(out, "  request: {request}")?;
        }
        for process in &self.processes {
            writeln!(out, "  process: {process}")?;
        }
        for Record { job, node, first_s, last_s, parent_s, state } in &self.records {
            if !state.contains("succeeded\"") {
                writeln!(out, "  record: {job} {node} {first_s}-{last_s} {parent_s:?} {state}")?;
            }
        }
        writeln!(out, "  status: {:?}", self.problems)
    }
}

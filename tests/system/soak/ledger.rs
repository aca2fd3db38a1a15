//! What the cluster has said during a soak. A job keeps only its newest runs, so they are collected
//! after each round.

use super::work::second_of;
use crate::common::{Client, DEADLINE, Reply, wait_until};
use crate::survival::audit::{self, Job, Kind, Losses};
use crate::survival::observer::{FINAL, Seen, contradictions, text};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::RangeInclusive;

/// How many entries of a history are read each time: more than a round adds.
const READ_AT_ONCE: usize = 1_000;

/// The answer to a request for a manual run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Answer {
    /// The run has this group.
    Started(u64),
    Refused,
    Unknown,
}

impl Answer {
    pub(crate) fn of(reply: io::Result<Reply>) -> Self {
        let reply = match reply {
            Ok(reply) => reply,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Self::Refused,
            Err(_) => return Self::Unknown,
        };
        match (reply.status, reply.header("x-execution-group").map(str::parse)) {
            (200, Some(Ok(group))) => Self::Started(group),
            (409 | 503, _) => Self::Refused,
            (504, _) => Self::Unknown,
            _ => panic!("a manual run: {} {}", reply.status, reply.text()),
        }
    }
}

/// A job, and what the cluster has said about it.
pub(crate) struct Account {
    pub(crate) job: Job,
    pub(crate) shown: Value,
    /// The executions, by id.
    pub(crate) history: BTreeMap<String, Value>,
}

pub(crate) struct Ledger {
    pub(crate) accounts: Vec<Account>,
    pub(crate) answers: Vec<Answer>,
    /// The nodes whose launchers were terminated, and the seconds until they were ready again.
    pub(crate) terminations: Vec<(String, RangeInclusive<i64>)>,
    /// The ends of runs that have changed.
    changed: Vec<String>,
}

impl Ledger {
    pub(crate) fn new(jobs: Vec<Job>) -> Self {
        let account = |job| Account { job, shown: Value::Null, history: BTreeMap::new() };
        let accounts = jobs.into_iter().map(account).collect();
        Self { accounts, answers: Vec::new(), terminations: Vec::new(), changed: Vec::new() }
    }

    /// The jobs that are due every second.
    pub(crate) fn scheduled(&self) -> impl Iterator<Item = &Job> {
        let jobs = self.accounts.iter().map(|account| &account.job);
        jobs.filter(|job| job.kind == Kind::EverySecond)
    }

    /// Reads the jobs and their newest runs, from each server in turn.
    pub(crate) fn read(&mut self, servers: &[Client]) {
        for (at, server) in (0..self.accounts.len()).zip(servers.iter().cycle()) {
            let get = |path: String| {
                wait_until(DEADLINE, "a server answers", || {
                    let reply = server.try_request("GET", &path, &[], None).ok()?;
                    (reply.status == 200 && reply.header("x-stale").is_none()).then(|| reply.json())
                })
            };
            let job = format!("/v1/jobs/{}", self.accounts[at].job.name);
            let query = format!("consistent&state=all&output_size_limit=0&_end={READ_AT_ONCE}");
            let list = get(format!("{job}/executions?{query}"));
            self.note(at, get(format!("{job}?consistent")), list.as_array().expect("a list"));
        }
    }

    /// Adds what the cluster says about the job with this number.
    pub(crate) fn note(&mut self, at: usize, shown: Value, list: &[Value]) {
        let account = &mut self.accounts[at];
        let newest: BTreeMap<String, Value> =
            list.iter().map(|item| (text(item, "id").to_owned(), item.clone())).collect();
        let known = newest.keys().filter_map(|id| account.history.remove_entry(id)).collect();
        self.changed.extend(contradictions(&account.job.name, &known, &newest));
        // An open run gets another id when it moves.
        let attempt = |run: &Value| (run["group"].as_u64(), run["attempt"].as_u64());
        let attempts: BTreeSet<_> = newest.values().map(attempt).collect();
        account.history.retain(|_, run| {
            FINAL.contains(&text(run, "state")) || !attempts.contains(&attempt(run))
        });
        account.history.extend(newest);
        account.shown = shown;
    }

    /// Everything in which the histories, the witness files and the answers disagree.
    pub(crate) fn faults(&self) -> Vec<String> {
        let seen = Seen { groups: self.started().collect(), ..Seen::default() };
        let mut wrong = self.changed.clone();
        for Account { job, shown, history } in &self.accounts {
            let mut found = audit::faults(job, shown, history, &seen, Losses::None);
            for run in history.values().filter(|run| self.has_ended_with_launcher(run)) {
                found.retain(|fault| !fault.ends_with(&format!("no run should end like {run}")));
            }
            wrong.extend(found);
            if job.kind == Kind::ByHand {
                let groups = history.values().filter_map(|run| run["group"].as_u64());
                let unasked = groups.filter(|group| !seen.groups.contains(group));
                let unasked = unasked.collect::<BTreeSet<_>>();
                let unknown = self.unknown();
                if unasked.len() > unknown {
                    wrong
                        .push(format!("{unasked:?} ran for {unknown} requests without an outcome"));
                }
            }
        }
        wrong
    }

    /// How the due times and the requests have ended.
    pub(crate) fn summary(&self) -> String {
        let mut states = BTreeMap::<&str, u64>::new();
        let scheduled = self.accounts.iter().filter(|of| of.job.kind == Kind::EverySecond);
        for item in scheduled.flat_map(|account| account.history.values()) {
            *states.entry(text(item, "state")).or_default() +=
                item["skipped_count"].as_u64().unwrap_or(1);
        }
        let started = self.started().count();
        let unknown = self.unknown();
        let refused = self.answers.len() - started - unknown;
        format!(
            "due times: {states:?}; manual runs: {started} started, {refused} refused, {unknown} \
             with an unknown outcome"
        )
    }

    /// A launcher that is terminated kills its runs. An order that it has not read at its exit is
    /// lost.
    fn has_ended_with_launcher(&self, run: &Value) -> bool {
        let is_during = |(node, seconds): &(String, RangeInclusive<i64>)| {
            run["node_name"] == *node && seconds.contains(&second_of(text(run, "finished_at")))
        };
        ["killed", "lost"].contains(&text(run, "state"))
            && self.terminations.iter().any(is_during)
            && text(run, "reason").contains("the launcher")
    }

    fn started(&self) -> impl Iterator<Item = u64> {
        self.answers.iter().filter_map(|answer| match answer {
            Answer::Started(group) => Some(*group),
            Answer::Refused | Answer::Unknown => None,
        })
    }

    fn unknown(&self) -> usize {
        self.answers.iter().filter(|answer| **answer == Answer::Unknown).count()
    }
}

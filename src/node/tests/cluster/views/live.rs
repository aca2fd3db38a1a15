//! What must hold at any moment, also during faults.

use std::collections::BTreeSet;

use bellwether_scheduler::store::{FinalState, Finished, Record};
use serde_json::Value;

use super::history::{id_of, is_late_success, is_range};
use super::jobs::{JOBS, WARN_AFTER_MS};
use super::trial::{SERVERS, SKEW_MS, Trial, items, states_of, text};
use crate::tests::disk::decode;

pub(crate) const NO_PROCESS_IS_NOT_LONG: &str = "only a process that has run for long is long";
const NO_PROCESS_IS_NOT_RUNNING: &str = "only a run with a process is running";
const ENDED_STAYS: &str = "an ended run never changes";
const SILENT_IS_UNKNOWN: &str = "a run on a node that does not respond has no kill_at";

/// How long after its registration a node may need to report the ends of its former processes.
const REPORTED_WITHIN_MS: i64 = 1_000;

/// The keys of a lost run that the late report of its node may fill in.
const REPORTED_LATE: [&str; 12] = [
    "still_running",
    "started_at",
    "finished_at",
    "duration_ms",
    "exit_code",
    "signal",
    "cpu_ms",
    "max_rss_bytes",
    "output",
    "output_bytes",
    "output_truncated",
    "reason",
];

impl Trial {
    /// Reads the views of the present from any server.
    pub(super) fn look(&mut self) {
        self.look_at_open_runs();
        let at = self.rng.below(SERVERS as u64) as usize;
        if let Some(jobs) = self.try_get(at, "/v1/jobs?fields=name,state,states") {
            for job in items(&jobs) {
                self.check_present(text(job, "name"), &states_of(job), "states");
            }
        }
        if let Some(attention) = self.try_get(at, "/v1/attention") {
            for item in items(&attention).iter().filter(|item| !item["long_since"].is_null()) {
                self.check_present(text(item, "job_name"), &["long"], "attention");
            }
        }
        let job = JOBS[self.rng.below(JOBS.len() as u64) as usize];
        let path = format!("{}/executions?state=all&output_size_limit=0&_end=12", job.path());
        if let Some(runs) = self.try_get(at, &path) {
            self.check_unchanged(items(&runs));
        }
    }

    /// Notes which ends the cluster knows. Returns the number of open runs.
    pub(super) fn look_at_open_runs(&mut self) -> Option<usize> {
        self.note_leadership();
        let leader = self.world.leader()?;
        let unknown = self.witnesses().filter(|it| !self.known_by.contains_key(&it.id));
        let unknown: Vec<String> = unknown.map(|witness| witness.id.clone()).collect();
        let open = self.try_get(leader, "/v1/busy?output_size_limit=0")?;
        for run in items(&open) {
            let has_process = self.witness(text(run, "id")).is_some();
            let holds = has_process || run["state"] != "running";
            self.check(NO_PROCESS_IS_NOT_RUNNING, holds, || run.to_string());
            let is_unknown = !run["unknown_since"].is_null();
            self.count("open runs on a silent node", is_unknown);
            let holds = !is_unknown || run["kill_at"].is_null();
            self.check(SILENT_IS_UNKNOWN, holds, || run.to_string());
        }
        let ids: BTreeSet<&str> = items(&open).iter().map(|run| text(run, "id")).collect();
        for id in unknown.into_iter().filter(|id| !ids.contains(id.as_str())) {
            self.known_by.insert(id, self.now());
        }
        Some(ids.len())
    }

    pub(super) fn note_leadership(&mut self) {
        let now = self.now();
        if self.leadership.0 != self.world.watch.leaderships {
            self.leadership = (self.world.watch.leaderships, self.leadership_checked, now);
        }
        self.leadership_checked = now;
    }

    /// Checks that a job is `running` or `long` only with a process whose end may be unknown.
    pub(super) fn check_present(&mut self, job: &str, states: &[&str], view: &str) {
        let open =
            self.witnesses().filter(|it| it.job == job && !self.known_by.contains_key(&it.id));
        let oldest_ms = open.map(|witness| self.now() - witness.started.0).max();
        let case =
            || format!("{view} has {states:?} for {job}; its oldest process: {oldest_ms:?} ms");
        if states.contains(&"running") {
            self.count("running jobs", true);
            let holds = oldest_ms.is_some() || self.has_returned_with_lost_run(job);
            self.check(NO_PROCESS_IS_NOT_RUNNING, holds, case);
        }
        if states.contains(&"long") {
            self.count("long jobs", true);
            self.check(NO_PROCESS_IS_NOT_LONG, oldest_ms.is_some_and(is_long), case);
        }
        self.count("queued jobs", states.contains(&"queued"));
        self.count(
            "unknown or blocked jobs",
            states.contains(&"unknown") || states.contains(&"blocked"),
        );
    }

    /// Whether a node has just started, and had a process of `job` that was given up. Until its
    /// launcher has responded, it takes that process for alive.
    fn has_returned_with_lost_run(&self, job: &str) -> bool {
        let mut given_up = BTreeSet::new();
        for entry in self.world.watch.committed.iter().map(decode) {
            let is_recent = self.now() - entry.wall.0 <= REPORTED_WITHIN_MS;
            match entry.record {
                Record::Finished(Finished { run, ending, .. }) => {
                    let is_own = self.witness(&id_of(run)).is_some_and(|it| it.job == job);
                    if is_own && ending.end == FinalState::Lost {
                        given_up.insert(run.node);
                    }
                }
                Record::Node(member) if is_recent && given_up.contains(&member.id) => return true,
                _ => {}
            }
        }
        false
    }

    /// Compares the ended runs with what was shown before. A range of skips may grow.
    pub(super) fn check_unchanged(&mut self, runs: &[Value]) {
        let is_ended = |run: &&Value| !text(run, "finished_at").starts_with("0001");
        for run in runs.iter().filter(is_ended).filter(|run| !is_range(run)) {
            let mut shown = run.clone();
            if is_late_success(run) {
                shown["state"] = "lost".into();
                shown["success"] = false.into();
            }
            if shown["state"] == "lost" {
                for key in REPORTED_LATE {
                    shown[key] = Value::Null;
                }
            }
            let id = text(run, "id");
            let Some(first) = self.first_shown.get(id).cloned() else {
                self.first_shown.insert(id.to_owned(), shown);
                continue;
            };
            self.count("ended runs read again", true);
            self.check(ENDED_STAYS, first == shown, || format!("{first} became {shown}"));
        }
    }
}

/// Whether a process of this age may be called long. The cluster counts in whole seconds.
pub(super) fn is_long(age_ms: i64) -> bool {
    age_ms + 1_000 + SKEW_MS >= WARN_AFTER_MS
}

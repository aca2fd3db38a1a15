//! What has become of each due time of a job.
//!
//! A run that never had a process leaves no witness, so the list of executions says which runs
//! there were. Each of its other claims must agree with a witness before anything is concluded.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bellwether_base::ident::RunId;
use bellwether_scheduler::store::{Finished, Operation, Record};
use serde_json::Value;

use super::jobs::{Job, PINNED, SHORT};
use super::trial::{Trial, items, ms_of, number, second_of, text};
use crate::tests::disk::decode;
use crate::tests::witness::{ProcessEnd, Witness};

const RUN_IS_PROCESS: &str = "each execution says what its process has done";
const PROCESS_IS_RUN: &str = "each process has an execution";
const VERSION_IS_TRUE: &str = "job_version names the definition that the process had";
const RERUN_HAS_CAUSE: &str = "a rerun repeats a due time that there was";

#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) id: String,
    pub(super) group: u64,
    pub(super) node: String,
    pub(super) attempt: u64,
    pub(super) state: String,
    /// Whether it is lost, or was until its node has reported a success.
    pub(super) was_lost: bool,
    /// Whether its parent has not let it start. Any rerun takes the place of such a run.
    is_stopped: bool,
    pub(super) finished: i64,
    /// The place of its end in the journal. The clocks of the nodes differ.
    pub(super) ended: u64,
    exit_code: Option<i64>,
    due: i64,
    trigger: String,
    parent_due: String,
}

/// One claim: the first one of a due time, or a rerun.
#[derive(Clone, Debug)]
pub(super) struct Fire {
    /// The last attempt on each node, or under an empty name if any node may do the work. A retry
    /// that never started only adds the time of its end.
    pub(super) parts: BTreeMap<String, Run>,
}

#[derive(Clone, Debug)]
pub(super) struct DueTime {
    pub(super) second: i64,
    pub(super) is_manual: bool,
    pub(super) groups: Vec<u64>,
    pub(super) parts: BTreeMap<String, Run>,
    /// Whether it was skipped or missed as a whole before a rerun started.
    pub(super) is_made_up: bool,
}

/// Due times without runs.
#[derive(Clone, Debug)]
pub(super) struct Range {
    pub(super) first: i64,
    pub(super) last: i64,
    /// Without those for which a rerun has started.
    pub(super) count: u64,
    pub(super) state: String,
}

/// The removal of a node, which ends its incidents if a job runs on each.
pub(super) struct Removal {
    node: String,
    record: u64,
}

/// What the API does not show: the order of the records.
#[derive(Default)]
struct Journal {
    /// The record that has ended a run, by its id and the time of its end.
    ends: BTreeMap<(String, i64), u64>,
    first_by_time: BTreeMap<i64, u64>,
    removals: Vec<Removal>,
}

pub(super) struct History {
    pub(super) job: Job,
    pub(super) runs: Vec<Run>,
    pub(super) fires: Vec<Fire>,
    /// Oldest first.
    pub(super) due_times: Vec<DueTime>,
    pub(super) ranges: Vec<Range>,
    pub(super) removals: Vec<Removal>,
}

impl Trial {
    /// Reads the history of a job that has no open run.
    pub(super) fn history(&mut self, at: usize, job: Job) -> History {
        let path = format!("{}/executions?state=all&output_size_limit=0&_end=1000", job.path());
        let list = self.get(at, &path);
        self.check_unchanged(items(&list));
        let (skips, shown): (Vec<&Value>, Vec<&Value>) =
            items(&list).iter().rev().partition(|item| is_range(item));
        self.compare_with_witnesses(job, &shown);
        let mut runs: Vec<Run> = shown.into_iter().map(Run::of).collect();
        let journal = self.read_journal();
        journal.note_ends(&mut runs);
        runs.sort_by_key(|run| (run.group, run.attempt));
        let ranges = skips.into_iter().map(Range::of).collect();
        let has_left = |removal: &Removal| {
            runs.iter().any(|run| run.node != removal.node && run.group < removal.record)
        };
        let mut removals = journal.removals;
        removals.retain(|it| job.is_per_node() || job.name == PINNED && has_left(it));
        let mut history = History {
            job,
            runs: runs.clone(),
            fires: Vec::new(),
            due_times: Vec::new(),
            ranges,
            removals,
        };
        for runs in runs.chunk_by(|one, next| one.group == next.group) {
            let has_cause = history.add(runs) || job.name == SHORT;
            self.check(RERUN_HAS_CAUSE, has_cause, || format!("{}: {runs:?}", job.name));
        }
        history.due_times.sort_by_key(|due| (due.second, due.groups[0]));
        history
    }

    fn read_journal(&self) -> Journal {
        let mut journal = Journal::default();
        for entry in self.world.watch.committed.iter().map(decode) {
            let index = entry.index.0;
            journal.first_by_time.entry(entry.wall.0).or_insert(index);
            let record = match entry.record {
                Record::Keyed(keyed) => keyed.record,
                record => record,
            };
            match record {
                Record::Finished(Finished { run, ending, .. }) => {
                    journal.ends.entry((id_of(run), ending.finished.0)).or_insert(index);
                }
                Record::Operation(Operation::Remove(node)) => {
                    let node = format!("n{}", node.get());
                    journal.removals.push(Removal { node, record: index });
                }
                _ => {}
            }
        }
        journal
    }

    fn compare_with_witnesses(&mut self, job: Job, shown: &[&Value]) {
        let own = self.witnesses().filter(|witness| witness.job == job.name);
        let mut own: BTreeMap<String, Witness> =
            own.map(|it| (it.id.clone(), it.clone())).collect();
        let mut editions = BTreeMap::new();
        for run in shown {
            let witness = own.remove(text(run, "id"));
            let holds = agrees(run, witness.as_ref());
            self.check(RUN_IS_PROCESS, holds, || format!("{run} and {witness:?}"));
            if let Some(witness) = witness {
                let version = run["job_version"].as_u64();
                let edition = *editions.entry(version).or_insert(witness.edition);
                let holds = version.is_some() && edition == witness.edition;
                self.check(VERSION_IS_TRUE, holds, || format!("{run} and {witness:?}"));
            }
        }
        self.check(PROCESS_IS_RUN, own.is_empty() || job.name == SHORT, || format!("{own:?}"));
    }
}

/// Whether an item of the history stands for due times without runs.
pub(super) fn is_range(item: &Value) -> bool {
    text(item, "id").ends_with("-skip")
}

pub(super) fn is_late_success(run: &Value) -> bool {
    run["state"] == "succeeded" && run["reason"].as_str().is_some_and(|it| it.contains("given up"))
}

pub(super) fn id_of(run: RunId) -> String {
    format!("{}-n{}-{}", run.group, run.node.get(), run.attempt)
}

/// Whether an execution is true. The cause of a signal is lost with the launcher that has sent it.
fn agrees(run: &Value, witness: Option<&Witness>) -> bool {
    let state = text(run, "state");
    let Some(witness) = witness else { return ["missed", "skipped", "lost"].contains(&state) };
    let states: &[&str] = match witness.ended.map(|(_, end)| end) {
        Some(ProcessEnd::Succeeded) => &["succeeded", "lost"],
        Some(ProcessEnd::Idle) => &["skipped", "lost"],
        Some(ProcessEnd::Failed) => &["failed", "lost"],
        Some(ProcessEnd::TimedOut) => &["timed_out", "failed", "lost"],
        Some(ProcessEnd::Killed) => &["killed", "timed_out", "lost"],
        None => &["lost"],
    };
    states.contains(&state)
        && run["success"] == (state == "succeeded")
        && run["node_name"] == witness.node
        && run["attempt"] == witness.attempt
        && run["trigger"] == witness.trigger
        && second_of(text(run, "scheduled_for")) == second_of(&witness.scheduled_for)
}

impl Journal {
    /// A run without a record of its own was ended by the one at its time.
    fn note_ends(&self, runs: &mut [Run]) {
        for run in runs.iter_mut().filter(|run| run.state != "lost") {
            let own = self.ends.get(&(run.id.clone(), run.finished));
            run.ended = own.or(self.first_by_time.get(&run.finished)).copied().unwrap_or(0);
        }
    }
}

impl History {
    /// Adds the runs of a claim. Returns false for the rerun of an unknown due time.
    fn add(&mut self, runs: &[Run]) -> bool {
        let first = &runs[0];
        let is_per_node = self.job.is_per_node();
        let mut parts = BTreeMap::<String, Run>::new();
        for run in runs {
            let key = if is_per_node { run.node.clone() } else { String::new() };
            let run = match parts.get(&key) {
                Some(before) if !run.may_have_started() => {
                    Run { finished: run.finished, ended: run.ended, ..before.clone() }
                }
                Some(_) | None => run.clone(),
            };
            parts.insert(key, run);
        }
        self.fires.push(Fire { parts: parts.clone() });
        let is_manual = first.trigger == "manual";
        let groups = vec![first.group];
        let mut new = DueTime { second: first.due, is_manual, groups, parts, is_made_up: false };
        if first.trigger != "rerun" {
            self.due_times.push(new);
            return true;
        }
        let job = self.job;
        let same =
            self.due_times.iter_mut().filter(|due| due.second == first.due && !due.is_manual);
        // Several fires after a parent job may share a second.
        let follows_same =
            |due: &DueTime| due.parts.values().any(|it| it.parent_due == first.parent_due);
        let is_in_range = self.ranges.iter().any(|it| it.count > 0 && it.covers(first.due));
        let same = same.filter(|due| follows_same(due) || !is_in_range);
        if let Some(due) = same.max_by_key(|due| (follows_same(due), !due.missing(job).is_empty()))
        {
            due.groups.push(first.group);
            for (node, part) in new.parts {
                if part.may_have_started() || due.parts.get(&node).is_some_and(|it| it.is_stopped) {
                    due.parts.insert(node, part);
                }
            }
            return true;
        }
        let has_it = |range: &&mut Range| range.count > 0 && range.covers(first.due);
        let ranges = self.ranges.iter_mut().filter(has_it);
        let Some(range) = ranges.max_by_key(|range| range.state == "missed") else { return false };
        if new.has_started() {
            range.count -= 1;
            new.is_made_up = true;
            self.due_times.push(new);
        }
        true
    }

    /// How many due times have failed since the newest one that has not. For a job on several
    /// nodes, that depends on which of their failures still stand.
    pub(super) fn failures_in_a_row(&self) -> RangeInclusive<u64> {
        let mut possible = Vec::new();
        let mut certain = Vec::new();
        for state in ["failing", "lost"] {
            for (key, part) in self.undone(state) {
                if !self.job.is_per_node() || self.may_stand(state, key, part) {
                    possible.push(part);
                }
                if !self.job.is_per_node() || state == "failing" && self.must_stand(key, part) {
                    certain.push(part);
                }
            }
        }
        self.failures(&certain).iter().sum()..=self.failures(&possible).iter().sum()
    }

    pub(super) fn has_failure_after_newer_success(&self) -> bool {
        let all: Vec<&Run> = self.undone("failing").map(|(_, part)| part).collect();
        self.failures(&all)[1] > 0
    }

    /// The failures of due times after the last success, and those of older ones that ended later.
    /// A success does not count without a node that has one of the `standing` failures.
    fn failures(&self, standing: &[&Run]) -> [u64; 2] {
        let mut succeeded = None;
        let mut failures = [0, 0];
        for due in self.due_times.iter().rev().filter(|due| due.has_started()) {
            let ended = due.parts.values().map(|part| part.ended).max();
            let mut older = standing.iter().filter(|part| part.due <= due.second);
            if !due.parts.values().any(Run::has_failed) {
                if !older.any(|part| due.leaves_out(&part.node)) {
                    succeeded = succeeded.max(ended);
                }
            } else if succeeded.is_none() {
                failures[0] += 1;
            } else if ended > succeeded && older.next().is_some() {
                failures[1] += u64::from(due.parts.values().any(Run::has_failed_by_itself));
            }
        }
        failures
    }

    /// Whether the last word on any work is `word`.
    pub(super) fn has_part(&self, word: &str) -> bool {
        let mut parts = self.due_times.iter().flat_map(|due| due.parts.values());
        self.in_ranges(word) > 0 || parts.any(|part| part.is(word))
    }

    /// Whether the job must have `state`, because the same work has not succeeded since. The cases
    /// between this and [`History::may_be`] depend on the order of records, which `ledger` follows.
    pub(super) fn must_be(&self, state: &str) -> bool {
        let is_last = |range: &Range| self.successes("").all(|it| it.due < range.first);
        self.undone(state).any(|(key, part)| self.must_stand(key, part))
            || self.ranges.iter().any(|it| it.state == state && it.count > 0 && is_last(it))
    }

    /// Whether the job may have `state`, because no success has certainly ended it.
    pub(super) fn may_be(&self, state: &str) -> bool {
        // A rerun that fails does not make up for a miss.
        let made_up = self.due_times.iter().filter(|due| due.is_made_up && state == "missed");
        let in_vain = made_up.flat_map(|due| &due.parts).filter(|(_, part)| part.has_failed());
        self.undone(state).chain(in_vain).any(|(key, part)| self.may_stand(state, key, part))
            || self.in_ranges(state) > 0
    }

    fn must_stand(&self, key: &str, part: &Run) -> bool {
        let is_removed =
            self.removals.iter().any(|it| it.node == part.node && it.record > part.group);
        let is_older = |it: &Run| it.due < part.due && it.group < part.group;
        let was_over = |it: &Run| {
            let mut fire = self.runs.iter().filter(|run| run.group == it.group);
            fire.all(|run| (1..part.group).contains(&run.ended))
        };
        let is_before = |it: &Run| is_older(it) || part.has_failed_by_itself() && was_over(it);
        !is_removed && self.successes(key).all(is_before)
    }

    fn may_stand(&self, state: &str, key: &str, part: &Run) -> bool {
        let owes_each = state == "missed" && self.job.catches_all_up();
        let fire = self.runs.iter().filter(|it| it.group == part.group);
        let ended = fire.map(|it| it.ended.max(it.group)).max().unwrap_or(0);
        let is_known = part.ended > 0;
        !self.successes(key).filter(|it| it.group > ended).any(|it| {
            let is_rerun = it.trigger == "rerun" && it.due == part.due;
            is_rerun || is_known && !owes_each && it.due > part.due
        })
    }

    /// The last attempts that have given the job `state`.
    fn undone(&self, state: &str) -> impl Iterator<Item = (&String, &Run)> {
        self.fires.iter().flat_map(|fire| &fire.parts).filter(move |(_, part)| match state {
            "failing" => part.has_failed_by_itself(),
            _ => part.is(state),
        })
    }

    /// The successes on the node `key`, or on any if that is empty.
    fn successes(&self, key: &str) -> impl Iterator<Item = &Run> {
        self.runs
            .iter()
            .filter(move |run| run.state == "succeeded" && (key.is_empty() || run.node == key))
    }

    /// How many due times in ranges have this state.
    pub(super) fn in_ranges(&self, state: &str) -> u64 {
        self.ranges.iter().filter(|range| range.state == state).map(|range| range.count).sum()
    }
}

impl Run {
    fn of(shown: &Value) -> Self {
        Self {
            id: text(shown, "id").to_owned(),
            group: number(shown, "group"),
            node: text(shown, "node_name").to_owned(),
            attempt: number(shown, "attempt"),
            state: text(shown, "state").to_owned(),
            was_lost: shown["state"] == "lost" || is_late_success(shown),
            is_stopped: shown["reason"].as_str().is_some_and(|it| it.contains("earlier step")),
            finished: ms_of(text(shown, "finished_at")),
            ended: 0,
            exit_code: shown["exit_code"].as_i64(),
            due: second_of(text(shown, "scheduled_for")),
            parent_due: shown["parent_scheduled_for"].to_string(),
            trigger: text(shown, "trigger").to_owned(),
        }
    }

    pub(super) fn is(&self, word: &str) -> bool {
        self.state == word
    }

    pub(super) fn may_have_started(&self) -> bool {
        !self.is("missed") && !self.is("skipped")
    }

    pub(super) fn has_failed(&self) -> bool {
        self.may_have_started() && !self.is("succeeded")
    }

    pub(super) fn has_failed_by_itself(&self) -> bool {
        self.is("failed") || self.is("timed_out")
    }
}

impl DueTime {
    fn leaves_out(&self, node: &str) -> bool {
        self.parts.get(node).is_some_and(|part| !part.may_have_started())
    }

    fn has_started(&self) -> bool {
        self.parts.values().any(Run::may_have_started)
    }

    /// The words that may stand for it. Any failure is worse than a miss, and that than a skip.
    pub(super) fn outcomes(&self) -> BTreeSet<&str> {
        let rank = |part: &Run| (part.has_failed(), part.is("missed"), part.is("skipped"));
        let worst = self.parts.values().map(rank).max();
        let parts = self.parts.values().filter(|part| Some(rank(part)) == worst);
        parts.map(|part| part.state.as_str()).collect()
    }

    /// The parts that a rerun must do. A lost run may have done its work, and a user has wanted the
    /// end of a killed one.
    pub(super) fn missing(&self, job: Job) -> Vec<&str> {
        let is_missing = |part: &Run| {
            part.has_failed_by_itself()
                || part.is("missed")
                || part.is("lost") && job.is_idempotent() && part.exit_code != Some(0)
        };
        let parts = self.parts.iter().filter(|(_, part)| !self.is_manual && is_missing(part));
        parts.map(|(key, _)| key.as_str()).collect()
    }
}

impl Range {
    fn of(shown: &Value) -> Self {
        let last = second_of(text(shown, "scheduled_for"));
        Self {
            first: shown["skipped_from"].as_str().map_or(last, second_of),
            last,
            count: shown["skipped_count"].as_u64().unwrap_or(1),
            state: text(shown, "state").to_owned(),
        }
    }

    pub(super) fn covers(&self, second: i64) -> bool {
        (self.first..=self.last).contains(&second)
    }
}

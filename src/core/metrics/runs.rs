//! Counts the runs that end while this node leads, and when the last one had each outcome.

use std::time::Duration;

use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::time::Wall;

use super::text::{Histogram, Metric};
use crate::store::{
    Ending, Entry, FinalState, Finished, Job, Operation, Overlap, Record, RunState, Skip, State,
    StateChange,
};

const RUNS: Metric = Metric::counter(
    "bellwether_runs_total",
    "Runs that have ended since this node became the leader. Each skipped or missed due time is \
     one.",
);
const LAST_RUN: Metric = Metric::gauge(
    "bellwether_last_run_timestamp_seconds",
    "When the last run had this outcome, also under earlier leaders; 0 if none is known.",
);
const START_DELAY: Metric = Metric::histogram(
    "bellwether_run_start_delay_seconds",
    "Time from the due time of a run to the start of its process.",
);
const DURATION: Metric =
    Metric::histogram("bellwether_run_duration_seconds", "How long runs have taken.");

/// In seconds.
const START_DELAYS: [f64; 9] = [0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 30.0, 60.0, 300.0];
const DURATIONS: [f64; 8] = [0.1, 1.0, 10.0, 60.0, 300.0, 1_800.0, 7_200.0, 86_400.0];

/// All outcomes, in the order of the output.
const OUTCOMES: [FinalState; 7] = [
    FinalState::Succeeded,
    FinalState::Failed,
    FinalState::TimedOut,
    FinalState::Killed,
    FinalState::Lost,
    FinalState::Skipped,
    FinalState::Missed,
];

/// The runs that have ended.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct RunCounts {
    /// The number of runs, and the time of the last one, by [`FinalState::kind`].
    ended: [(u64, Wall); OUTCOMES.len()],
    start_delays: Histogram,
    durations: Histogram,
}

/// The runs that a record ends.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct EndsOfRecord {
    ends: Vec<RunEnd>,
    /// The runs that may leave the queue of their job.
    queued: Vec<(JobId, RunId)>,
    wall: Wall,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct RunEnd {
    job: JobId,
    end: FinalState,
    at: Wall,
    count: u64,
    /// How late its process has started, and how long it has run.
    delay: Option<Duration>,
    duration: Option<Duration>,
}

impl RunEnd {
    fn new(job: JobId, end: FinalState, at: Wall) -> Self {
        Self { job, end, at, count: 1, delay: None, duration: None }
    }
}

impl EndsOfRecord {
    /// What `entry` is about to end. Call this before the entry is applied.
    pub(super) fn of(state: &State, entry: &Entry) -> Self {
        let record = match &entry.record {
            Record::Keyed(keyed) => &keyed.record,
            record => record,
        };
        let wall = entry.wall;
        let queue_of = |job: Option<&Job>| {
            job.into_iter().flat_map(|job| job.queued_runs().map(|run| (job.id, run))).collect()
        };
        let mut ends = Vec::new();
        let mut queued = Vec::new();
        match record {
            Record::Finished(finished) => ends.extend(finished_run(state, finished)),
            Record::Claim(claim) => {
                let job = state.job(claim.job);
                let runs =
                    job.map(|job| state.admission(job, (claim.trigger, &claim.targets), wall));
                ends.extend(runs.into_iter().flatten().filter_map(|run| match run {
                    RunState::Ended(ending) => Some(RunEnd::new(claim.job, ending.end, wall)),
                    RunState::Open | RunState::Queued(_) => None,
                }));
                queued = queue_of(job.filter(|job| job.facts.overlap == Overlap::Replace));
            }
            Record::Skip(skip) => {
                let count = u64::from(skip.count);
                ends.push(RunEnd { count, ..RunEnd::new(skip.job, skip.reason.outcome(), wall) });
            }
            Record::JobPut(_) | Record::Rollback(_) => {
                queued = queue_of(record.job_put().and_then(|put| state.job_named(&put.name)));
            }
            Record::JobDelete { job, .. } => queued = queue_of(state.job(*job)),
            Record::Operation(Operation::Kill(run)) if state.is_queued(*run) => {
                queued.extend(state.open_run(*run).map(|job| (job, *run)));
            }
            Record::Operation(Operation::Remove(node)) => ends = lost_runs(state, *node, wall),
            Record::Node(member) => {
                let before = state.member(member.id);
                if before.is_some_and(|before| before.store != member.store) {
                    ends = lost_runs(state, member.id, wall);
                }
            }
            _ => {}
        }
        Self { ends, queued, wall }
    }

    /// The job, the outcome and the number of each group of runs.
    pub(super) fn outcomes(&self) -> impl Iterator<Item = (JobId, FinalState, u64)> + '_ {
        self.ends.iter().map(|end| (end.job, end.end, end.count))
    }

    /// The jobs of the runs. One may be there several times.
    pub(super) fn jobs(&self) -> impl Iterator<Item = JobId> + '_ {
        self.ends.iter().map(|end| end.job)
    }
}

/// The end of an open run.
fn finished_run(state: &State, finished: &Finished) -> Option<RunEnd> {
    let Finished { run, ending, .. } = finished;
    let job = state.open_run(*run)?;
    let fire = state.fire(job, run.group)?;
    let mut end = RunEnd::new(job, ending.end, ending.finished);
    if !ending.end.may_have_started() || ending.reason.is_some() {
        return Some(end);
    }
    end.duration = Some(Duration::from_millis(ending.duration_ms));
    if let Some(due) = fire.due
        && run.attempt == 1
        && !fire.is_rerun()
    {
        let delay_ms = u64::try_from(ending.started.ms_since(due.wall())).unwrap_or(0);
        end.delay = Some(Duration::from_millis(delay_ms));
    }
    Some(end)
}

/// The ends of all runs of a node that is gone.
fn lost_runs(state: &State, node: NodeId, wall: Wall) -> Vec<RunEnd> {
    let runs = state.open_runs().filter(|&(run, _)| run.node == node && !state.is_queued(run));
    runs.map(|(_, job)| RunEnd::new(job, FinalState::Lost, wall)).collect()
}

impl Default for RunCounts {
    fn default() -> Self {
        Self {
            ended: [(0, Wall(0)); OUTCOMES.len()],
            start_delays: Histogram::new(&START_DELAYS),
            durations: Histogram::new(&DURATIONS),
        }
    }
}

impl RunCounts {
    /// Adds the runs that an applied record has ended. `change` is what the record has changed.
    pub(super) fn add(&mut self, ends: &EndsOfRecord, state: &State, change: &StateChange) {
        if matches!(change, StateChange::Void(_)) {
            return;
        }
        for end in &ends.ends {
            self.ended[usize::from(end.end.kind())].0 += end.count;
            self.see(end.end, end.at);
            if let Some(delay) = end.delay {
                self.start_delays.observe(delay);
            }
            if let Some(duration) = end.duration {
                self.durations.observe(duration);
            }
        }
        let gone = ends.queued.iter().filter(|(_, run)| state.open_run(*run).is_none());
        for _ in gone {
            self.ended[usize::from(FinalState::Skipped.kind())].0 += 1;
            self.see(FinalState::Skipped, ends.wall);
        }
    }

    /// Adds a skip that no record of its own has caused.
    pub(super) fn add_skip(&mut self, skip: &Skip, at: Wall) {
        self.ended[usize::from(skip.reason.outcome().kind())].0 += u64::from(skip.count);
        self.see(skip.reason.outcome(), at);
    }

    /// Takes the times of the last runs from the history of `job`, which has those under earlier
    /// leaders. Returns how many runs it had to look at.
    pub(super) fn look_back(&mut self, job: &Job) -> usize {
        let mut count = 0;
        for execution in job.newest_executions() {
            count += 1;
            if let RunState::Ended(Ending { end, finished, .. }) = execution.run.state {
                self.see(end, finished);
            }
        }
        for (_, wall, skip) in job.skips() {
            count += 1;
            self.see(skip.reason.outcome(), *wall);
        }
        count
    }

    fn see(&mut self, end: FinalState, at: Wall) {
        let last = &mut self.ended[usize::from(end.kind())].1;
        *last = at.max(*last);
    }

    /// Appends all metrics about these runs.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let of = |end: &FinalState| self.ended[usize::from(end.kind())];
        RUNS.by(out, "outcome", OUTCOMES.iter().map(|end| (end.name(), of(end).0 as f64)));
        let seconds = |end| of(end).1.0 as f64 / 1_000.0;
        LAST_RUN.by(out, "outcome", OUTCOMES.iter().map(|end| (end.name(), seconds(end))));
        self.start_delays.write(&START_DELAY, out);
        self.durations.write(&DURATION, out);
    }
}

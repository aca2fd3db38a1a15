//! Counts the runs that end while this node leads, and when the last one had each outcome.

use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_job::Spread;

use super::text::{Histogram, Metric};
use bellwether_scheduler::store::{
    EndedRun, Ending, FinalState, FireTrigger, Job, Reason, RunState, SkippedTimes, State,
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
    /// Adds what the newest record has ended and skipped.
    pub(super) fn add(&mut self, state: &State) {
        for EndedRun { job, execution, ending, .. } in state.ended() {
            self.count(ending.end, 1, ending.finished);
            let has_times =
                matches!(ending.reason, None | Some(Reason::FinalStatus | Reason::Unsent))
                    || ending.is_replaced();
            if !ending.end.may_have_started() || !has_times {
                continue;
            }
            self.durations.observe(Duration::from_millis(ending.duration_ms));
            if let Some(due) = execution.due
                && !execution.run.is_retry()
                && execution.trigger != FireTrigger::Rerun
            {
                let job = state.job_or_deleted(*job);
                let start = match job.and_then(|job| Some((job, Spread::of(&job.spec)?))) {
                    Some((job, spread)) => state.offset_start(job, spread, execution.run.node, due),
                    None => due.wall(),
                };
                let delay_ms = u64::try_from(ending.started.ms_since(start)).unwrap_or(0);
                self.start_delays.observe(Duration::from_millis(delay_ms));
            }
        }
        for SkippedTimes { skip, at, runs, .. } in state.skipped() {
            self.count(skip.reason.outcome(), *runs, *at);
        }
    }

    fn count(&mut self, end: FinalState, runs: u64, at: Wall) {
        self.ended[usize::from(end.kind())].0 += runs;
        self.see(end, at);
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
        for entry in job.skips() {
            count += 1;
            self.see(entry.skip.reason.outcome(), entry.wall);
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

//! What only the leader reports: the jobs and runs of the whole cluster.

use bellwether_base::ident::JobId;
use bellwether_base::time::Second;

use super::attention::Attention;
use super::runs::RunCounts;
use super::text::Metric;
use bellwether_scheduler::schedule::Scheduler;
use bellwether_scheduler::store::{State, StateChange};

const JOBS: Metric = Metric::gauge("bellwether_jobs", "Jobs by whether they are disabled.");
const NEXT_DUE: Metric = Metric::gauge(
    "bellwether_next_due_timestamp_seconds",
    "The oldest due time that is not decided yet. Missing if no job is due in the future.",
);
const PAUSED: Metric = Metric::gauge("bellwether_paused", "Whether the cluster is paused.");
const HIDDEN: Metric = Metric::gauge(
    "bellwether_jobs_hidden",
    "Jobs without metrics of their own, because there are more than metrics-jobs.",
);

/// What a leader keeps for its metrics.
#[derive(Debug, Default)]
pub struct LeaderMetrics {
    runs: RunCounts,
    attention: Attention,
}

impl LeaderMetrics {
    /// Must be called after a record was applied and the scheduler knows its `change`.
    pub fn applied(&mut self, state: &State, scheduler: &Scheduler, change: &StateChange) {
        self.runs.add(state);
        self.attention.update(state, scheduler, change);
    }

    /// Reads the next jobs after an election. Returns whether all are read. The other methods may
    /// only be called then.
    pub fn read_on(&mut self, state: &State, scheduler: &Scheduler) -> bool {
        self.attention.read_on(state, scheduler, &mut self.runs)
    }

    /// The jobs that get metrics of their own: all of them, or if there are more than `max`, those
    /// that need someone.
    pub(crate) fn shown_jobs(&self, state: &State, now: Second, max: usize) -> Vec<JobId> {
        if state.jobs().len() <= max {
            state.jobs_by_name().map(|job| job.id).collect()
        } else {
            self.attention.worst(state, now, max)
        }
    }

    /// Appends the metrics of all jobs and runs together. `shown` is how many jobs have their own.
    pub fn write(&self, state: &State, scheduler: &Scheduler, shown: usize, out: &mut Vec<u8>) {
        write_job_counts(state.jobs().len(), self.attention.disabled(), shown, out);
        self.runs.write(out);
        NEXT_DUE.describe(out);
        if let Some(due) = scheduler.first_undecided() {
            NEXT_DUE.sample(out, &[], due.0 as f64);
        }
        write_paused(state, out);
    }
}

/// Appends how many `jobs` there are, and how many of them are `disabled`, and not `shown`.
pub(super) fn write_job_counts(jobs: usize, disabled: usize, shown: usize, out: &mut Vec<u8>) {
    let enabled = jobs.saturating_sub(disabled);
    JOBS.by(out, "state", [("enabled", enabled as f64), ("disabled", disabled as f64)]);
    HIDDEN.single(out, jobs.saturating_sub(shown) as f64);
}

pub(super) fn write_paused(state: &State, out: &mut Vec<u8>) {
    PAUSED.single(out, f64::from(u8::from(state.paused().is_some())));
}

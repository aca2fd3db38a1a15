//! The metrics for a caller that may see only some jobs. The leader keeps its counts for all jobs
//! together, so each scrape finds these jobs anew.

use bellwether_api::is_folded;
use bellwether_base::ident::JobId;
use bellwether_base::time::Now;

use super::attention::attention_times;
use super::leader::{write_job_counts, write_paused};
use bellwether_scheduler::schedule::{Budget, Scheduler};
use bellwether_scheduler::store::{Job, JobCursor, State};

/// A scan of all jobs, in steps.
#[derive(Debug)]
pub struct ScopedJobs {
    cursor: JobCursor,
    /// Most jobs with metrics of their own.
    max: usize,
    count: usize,
    disabled: usize,
    /// The first `max` of all jobs, and of the callbacks and the other jobs that need someone.
    first: Vec<JobId>,
    callbacks: Vec<JobId>,
    unhealthy: Vec<JobId>,
}

impl ScopedJobs {
    /// A scan that finds at most `max` jobs for metrics of their own.
    pub fn new(max: usize) -> Self {
        let first = Vec::new();
        let callbacks = Vec::new();
        let unhealthy = Vec::new();
        Self { cursor: JobCursor::START, max, count: 0, disabled: 0, first, callbacks, unhealthy }
    }

    /// Reads the next jobs, and counts those that `is_in` accepts. Returns whether all are read.
    pub fn read_on(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        now: Now,
        is_in: &dyn Fn(&Job, &mut Budget) -> bool,
    ) -> bool {
        let mut budget = Budget::step();
        while !budget.is_spent() {
            let Some(job) = self.cursor.next_job(state) else { return true };
            if !is_in(job, &mut budget) {
                continue;
            }
            budget.read_job(scheduler, job);
            self.count += 1;
            if job.facts.disabled {
                self.disabled += 1;
            }
            if self.first.len() < self.max {
                self.first.push(job.id);
            }
            let times = attention_times(state, scheduler, job, state.paused().is_some());
            let needs_attention = times.into_iter().flatten().any(|at| at <= now.wall.second());
            let list =
                if is_folded(state, job) { &mut self.callbacks } else { &mut self.unhealthy };
            if needs_attention && list.len() < self.max {
                list.push(job.id);
            }
        }
        false
    }

    /// Appends the metrics of these jobs together. Returns the jobs that get metrics of their own:
    /// all of them, or if there are too many, those that need someone.
    pub fn finish(&mut self, state: &State, out: &mut Vec<u8>) -> Vec<JobId> {
        self.unhealthy.append(&mut self.callbacks);
        self.unhealthy.truncate(self.max);
        let shown = if self.count <= self.max { &mut self.first } else { &mut self.unhealthy };
        write_job_counts(self.count, self.disabled, shown.len(), out);
        write_paused(state, out);
        std::mem::take(shown)
    }
}

//! Counts the due times of all jobs in equal steps of time.

use std::time::Duration;

use bellwether_base::time::{Mono, Second};
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Job, JobCursor, StateChange};

use super::due_counter::{DueCounter, TooMuchWork, add};
use super::ended_runs::{is_frequent, wanted};
use crate::error::ApiError;
use crate::router::params::{FROM, RouteParam};
use crate::{ApiView, Call};

/// Most steps of a timeline, and its shortest and usual step, in seconds.
const STEPS_MAX: i64 = 1_000;
const STEP_MIN: i64 = 60;
const STEP_DEFAULT: i64 = 900;
/// How long the counts are used for further requests: if jobs have changed since, and if not.
const CHANGED_USED: Duration = Duration::from_secs(2);
const UNCHANGED_USED: Duration = Duration::from_mins(1);

/// The steps of a timeline.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Steps {
    /// The beginning of the first step, a multiple of the length.
    from: i64,
    /// The length of a step in seconds, a multiple of a minute.
    step: i64,
    count: i64,
}

impl Steps {
    /// Reads `from`, `until` and the parameter `length` from the query.
    ///
    /// # Errors
    /// 400 for an invalid value, and for too many steps.
    pub(crate) fn of(call: &Call<'_>, length: &RouteParam) -> Result<Self, ApiError> {
        let step = match call.duration(length)? {
            None => STEP_DEFAULT,
            Some(step) => {
                let seconds = i64::try_from(step.as_secs()).unwrap_or(0);
                if seconds < STEP_MIN || seconds % STEP_MIN != 0 || step.subsec_nanos() != 0 {
                    return Err(length.invalid("must be whole minutes, such as 15m or 1h"));
                }
                seconds
            }
        };
        let (from, until) = call.timeline_range()?;
        let first = from.0.div_euclid(step);
        let last = until.0.saturating_sub(1).div_euclid(step);
        let count = last.saturating_sub(first).saturating_add(1);
        if until <= from || count > STEPS_MAX {
            let detail = format!("must be before until, with at most {STEPS_MAX} steps");
            return Err(FROM.invalid(detail));
        }
        Ok(Self { from: first * step, step, count })
    }

    /// One step with the length of a second.
    pub(crate) fn second(at: Second) -> Self {
        Self { from: at.0, step: 1, count: 1 }
    }

    /// The length of a step.
    pub(crate) fn length(&self) -> Duration {
        Duration::from_secs(self.step.unsigned_abs())
    }

    /// A counter of the due times in these steps. Those up to now are decided, and do not count.
    pub(crate) fn counter(&self, view: &ApiView<'_>) -> DueCounter {
        let ends = (1..=self.count).map(|number| self.start(number).plus(-1)).collect();
        DueCounter::new(view.now.wall.second().max(self.start(0).plus(-1)), ends)
    }

    /// The beginning of each step, and the end of the last one.
    pub(crate) fn bounds(&self) -> Vec<i64> {
        (0..=self.count).map(|number| self.start(number).0).collect()
    }

    /// A zero for each step.
    pub(crate) fn zeros(&self) -> Vec<u64> {
        vec![0; usize::try_from(self.count).unwrap_or_default()]
    }

    /// The beginning of the step with this number, counted from 0.
    pub(crate) fn start(&self, number: i64) -> Second {
        Second(self.from + number * self.step)
    }
}

/// The numbers of due times in the steps that a client requested last.
#[derive(Debug, Default)]
pub(crate) struct DueTimeCounts(Option<DueCounts>);

#[derive(Debug)]
pub(crate) struct DueCounts {
    steps: Steps,
    /// Those of other jobs, and those of frequent ones.
    counts: [Vec<u64>; 2],
    /// The number of enabled jobs that are frequent.
    pub(crate) frequent_jobs: u64,
    counter: DueCounter,
    cursor: JobCursor,
    /// When counting ended, and how.
    ended: Option<(Mono, Result<(), TooMuchWork>)>,
    is_changed: bool,
}

impl DueTimeCounts {
    /// Notes that due times may have changed.
    pub(crate) fn note(&mut self, change: &StateChange) {
        let changes_times = matches!(
            change,
            StateChange::JobPut(_)
                | StateChange::JobDeleted(_)
                | StateChange::Completed(..)
                | StateChange::Paused
                | StateChange::ClockCorrected
                | StateChange::Restored(_)
        );
        if changes_times && let Some(counts) = &mut self.0 {
            counts.is_changed = true;
        }
    }

    /// Forgets the counts.
    pub(crate) fn forget(&mut self) {
        self.0 = None;
    }

    /// The numbers of due times in each of `steps`; `None` if they must be counted first.
    pub(crate) fn get(
        &self,
        view: &ApiView<'_>,
        steps: &Steps,
    ) -> Option<Result<&DueCounts, TooMuchWork>> {
        let due = self.0.as_ref().filter(|due| due.steps == *steps)?;
        let (at, result) = due.ended?;
        let used = if due.is_changed { CHANGED_USED } else { UNCHANGED_USED };
        if view.now.mono.since(at) >= used {
            return None;
        }
        Some(result.map(|()| due))
    }

    /// Counts the due times of the next jobs. Returns whether [`DueTimeCounts::get`] has a result.
    pub(crate) fn fill(&mut self, view: &ApiView<'_>, steps: &Steps, budget: &mut Budget) -> bool {
        debug_assert!(!view.scope.is_limited(), "all callers share these counts");
        if self.get(view, steps).is_some() {
            return true;
        }
        let begun = self.0.take().filter(|due| due.steps == *steps && due.ended.is_none());
        let due = self.0.insert(begun.unwrap_or_else(|| DueCounts::new(view, steps)));
        let result = due.step(view, budget);
        if matches!(result, Ok(false)) {
            return false;
        }
        due.ended = Some((view.now.mono, result.map(drop)));
        due.counter = DueCounter::default();
        true
    }
}

impl DueCounts {
    /// Counts without any job.
    pub(crate) fn new(view: &ApiView<'_>, steps: &Steps) -> Self {
        Self {
            steps: *steps,
            counts: [steps.zeros(), steps.zeros()],
            frequent_jobs: 0,
            counter: steps.counter(view),
            cursor: JobCursor::START,
            ended: None,
            is_changed: false,
        }
    }

    /// The number of due times in each step. `frequent` tells whose count; `None` stands for all
    /// jobs.
    pub(crate) fn of(&self, frequent: Option<bool>) -> Vec<u64> {
        let sum =
            |step: usize| wanted(&self.counts, frequent).iter().map(|counts| counts[step]).sum();
        (0..self.counts[0].len()).map(sum).collect()
    }

    /// Reads the next of all jobs. Returns whether all are read.
    fn step(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> Result<bool, TooMuchWork> {
        while !budget.is_spent() {
            let Some(job) = self.cursor.next_job(view.state) else { return Ok(true) };
            if !self.add_job(view, job, budget)? {
                self.cursor.rewind_to(job.id);
                break;
            }
        }
        Ok(false)
    }

    /// Counts the due times of `job`. Returns false if it must be called again for that job.
    pub(crate) fn add_job(
        &mut self,
        view: &ApiView<'_>,
        job: &Job,
        budget: &mut Budget,
    ) -> Result<bool, TooMuchWork> {
        let times = view.scheduler.coming_runs(view.state, job);
        let Some(counts) = self.counter.count(job, times, budget)? else { return Ok(false) };
        let is_frequent = !job.facts.disabled && is_frequent(view.state, job, budget);
        if is_frequent {
            self.frequent_jobs += 1;
        }
        add(&mut self.counts[usize::from(is_frequent)], &counts);
        Ok(true)
    }
}

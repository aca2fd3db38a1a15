//! Counts the due times of all jobs in equal steps of time.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use super::ended_runs::{is_frequent, wanted};
use super::error::ApiError;
use super::params::{FROM, REACHES, STEP};
use super::{ApiView, Call};
use crate::cron::moment::Direction;
use crate::ident::JobId;
use crate::store::{JobTiming, StateChange};
use crate::time::{Mono, Second, Wall};

/// Most steps of a timeline, and its shortest and usual step, in seconds.
const STEPS_MAX: i64 = 1_000;
const STEP_MIN: i64 = 60;
const STEP_DEFAULT: i64 = 900;
/// How far a timeline reaches back without `from`, and ahead without `until`, in seconds.
const REACH: i64 = 12 * 3_600;
/// How long the counts are used for further requests: if jobs have changed since, and if not.
const CHANGED_USED: Duration = Duration::from_secs(2);
const UNCHANGED_USED: Duration = Duration::from_secs(60);
/// How much one call of [`DueTimes::find`] does: a job counts as one, and so does each step in
/// which its due times are counted. This takes about a millisecond.
const READ_AT_ONCE: usize = 5_000;
/// How many steps take as long as what must be known of a job before they are counted.
const PARSED_STEPS: usize = 10;
/// Most schedules whose due times are counted once for all jobs that share them.
const SHARED_MAX: usize = 4_000;

/// The steps of a timeline.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Steps {
    /// The beginning of the first step, a multiple of the length.
    from: i64,
    /// The length of a step in seconds, a multiple of a minute.
    step: i64,
    count: i64,
}

impl Steps {
    /// Reads `from`, `until` and `step` from the query.
    ///
    /// # Errors
    /// 400 for an invalid value, and for too many steps.
    pub(super) fn of(call: &Call<'_>) -> Result<Self, ApiError> {
        let now = call.view.now.wall.second();
        let step = match call.duration(&STEP)? {
            None => STEP_DEFAULT,
            Some(step) => {
                let seconds = i64::try_from(step.as_secs()).ok();
                let is_whole = |step: &i64| *step >= STEP_MIN && step % STEP_MIN == 0;
                let seconds = seconds.filter(is_whole).filter(|_| step.subsec_nanos() == 0);
                seconds.ok_or_else(|| STEP.invalid("must be whole minutes, such as 15m or 1h"))?
            }
        };
        let start = call.time(&FROM, Direction::Past)?;
        let end = call.end_time(&REACHES, Direction::Future, start)?;
        let from = start.map_or(now.plus(-REACH), Wall::second);
        let until = end.map_or(now.plus(REACH), Wall::second);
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
    pub(super) fn second(at: Second) -> Self {
        Self { from: at.0, step: 1, count: 1 }
    }

    /// The length of a step.
    pub(super) fn length(&self) -> Duration {
        Duration::from_secs(self.step.unsigned_abs())
    }

    /// Due times after this are counted: those before now are decided.
    pub(super) fn counted_after(&self, view: &ApiView<'_>) -> Second {
        view.now.wall.second().max(self.start(0).plus(-1))
    }

    /// The last second of each step.
    pub(super) fn ends(&self) -> Vec<Second> {
        (1..=self.count).map(|number| self.start(number).plus(-1)).collect()
    }

    /// The beginning of the step with this number, counted from 0.
    pub(super) fn start(&self, number: i64) -> Second {
        Second(self.from + number * self.step)
    }
}

/// The numbers of due times in the steps that a client asked for last.
#[derive(Debug, Default)]
pub(super) struct DueTimes(Option<DueCounts>);

#[derive(Debug)]
pub(super) struct DueCounts {
    steps: Steps,
    /// Those of other jobs, and those of frequent ones.
    counts: [Vec<u64>; 2],
    /// The number of enabled jobs that are frequent.
    pub(super) frequent_jobs: u64,
    /// Due times after this are counted.
    after: Second,
    /// The next job to be read.
    unread: JobId,
    /// The counts of schedules that several jobs may share. The timing is kept, so that no other
    /// one gets its address.
    shared: BTreeMap<*const JobTiming, (Rc<JobTiming>, Vec<u64>, bool)>,
    /// When all jobs were read.
    made: Option<Mono>,
    /// Whether nobody has used the counts yet.
    is_new: Cell<bool>,
    is_changed: bool,
}

impl DueTimes {
    /// Notes that due times may have changed.
    pub(super) fn note(&mut self, change: &StateChange) {
        let changes_times = matches!(
            change,
            StateChange::JobPut(_)
                | StateChange::JobDeleted(_)
                | StateChange::Completed(..)
                | StateChange::ClockCorrected
                | StateChange::Restored(_)
        );
        if let Some(counts) = self.0.as_mut().filter(|_| changes_times) {
            counts.is_changed = true;
        }
    }

    /// Forgets the counts.
    pub(super) fn forget(&mut self) {
        self.0 = None;
    }

    /// The numbers of due times in each of `steps`, if they are known.
    pub(super) fn get(&self, view: &ApiView<'_>, steps: &Steps) -> Option<&DueCounts> {
        self.newest(view).filter(|due| due.steps == *steps)
    }

    /// The counts that were made last, unless they are too old.
    fn newest(&self, view: &ApiView<'_>) -> Option<&DueCounts> {
        let due = self.0.as_ref()?;
        let used = if due.is_changed { CHANGED_USED } else { UNCHANGED_USED };
        (view.now.mono.since(due.made?) < used).then_some(due)
    }

    /// The number of jobs that are due in the second `at`, if it is known. The first call after
    /// [`DueTimes::find`] returns the second for which they were counted, even if `at` has changed
    /// since: otherwise a schedule with a due time in each second would perhaps never get a number.
    pub(super) fn in_second(&self, view: &ApiView<'_>, at: Second) -> Option<(Second, u64)> {
        let due = self.newest(view)?;
        let is_meant = due.is_new.take() || due.steps == Steps::second(at);
        is_meant.then(|| (due.steps.start(0), due.of(None).iter().sum()))
    }

    /// Counts the due times of the next jobs. Returns whether the counts for `steps` are known.
    pub(super) fn find(&mut self, view: &ApiView<'_>, steps: &Steps) -> bool {
        if self.get(view, steps).is_some() {
            return true;
        }
        let is_begun = |due: &DueCounts| due.steps == *steps && due.made.is_none();
        let begun = self.0.take().filter(is_begun);
        self.0.insert(begun.unwrap_or_else(|| DueCounts::new(view, steps))).go_on(view)
    }
}

impl DueCounts {
    fn new(view: &ApiView<'_>, steps: &Steps) -> Self {
        let counts = vec![0; usize::try_from(steps.count).unwrap_or_default()];
        Self {
            steps: *steps,
            counts: [counts.clone(), counts],
            frequent_jobs: 0,
            after: steps.counted_after(view),
            unread: JobId(0),
            shared: BTreeMap::new(),
            made: None,
            is_new: Cell::new(true),
            is_changed: false,
        }
    }

    /// The number of due times in each step. `frequent` tells whose count; `None` stands for all
    /// jobs.
    pub(super) fn of(&self, frequent: Option<bool>) -> Vec<u64> {
        let mut sums = vec![0; self.counts[0].len()];
        wanted(&self.counts, frequent).iter().for_each(|counts| add(&mut sums, counts));
        sums
    }

    fn go_on(&mut self, view: &ApiView<'_>) -> bool {
        let ends = self.steps.ends();
        let mut read = 0;
        while read < READ_AT_ONCE {
            let Some(job) = view.state.jobs_from(self.unread).next() else {
                self.made = Some(view.now.mono);
                self.shared.clear();
                return true;
            };
            self.unread = JobId(job.id.0 + 1);
            read += 1;
            if job.facts.disabled {
                continue;
            }
            let timing = Rc::as_ptr(&job.timing);
            if let Some((_, counts, is_frequent)) = self.shared.get(&timing) {
                self.frequent_jobs += u64::from(*is_frequent);
                add(&mut self.counts[usize::from(*is_frequent)], counts);
                continue;
            }
            read += PARSED_STEPS + ends.len();
            let counts = view.scheduler.due_counts(job, self.after, &ends);
            let is_frequent = is_frequent(view.state, job);
            self.frequent_jobs += u64::from(is_frequent);
            add(&mut self.counts[usize::from(is_frequent)], &counts);
            if self.shared.len() < SHARED_MAX && view.scheduler.shares_due_times(job) {
                self.shared.insert(timing, (Rc::clone(&job.timing), counts, is_frequent));
            }
        }
        false
    }
}

fn add(sums: &mut [u64], counts: &[u64]) {
    sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum = sum.saturating_add(*count));
}

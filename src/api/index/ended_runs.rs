//! Counts how runs have ended, by the minute of their start and by the day of their end.
//!
//! Runs are counted when their end is applied, because the histories of busy jobs reach back only a
//! few hours. Those that had ended when the node started are counted from the histories, when a
//! client first requests a timeline.

use std::collections::BTreeMap;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::{Second, Wall};
use bellwether_cron as cron;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{
    EndedRun, Execution, FinalState, Job, JobCursor, RunState, Skip, SkippedTimes, State,
};

use crate::ApiView;
use crate::runs::history::newest_first;
use crate::runs::render::HistoryEntry;
use crate::types::DayStats;

/// How long the counts are kept, in minutes.
const KEPT_MINUTES: i64 = 7 * 24 * 60;
/// How long the counts by day are kept.
pub(crate) const KEPT_DAYS: i64 = 365;
const DAY: i64 = 86_400;

/// With more due times in a day, a job is frequent.
const RARE_MAX: u64 = 24;
/// How many parents of a job are searched for a schedule.
const PARENTS_MAX: usize = 100;

/// How many runs ended in each final state, by its `kind`, and at [`RETRIED`] how many of them
/// were retried.
pub(crate) type OutcomeCounts = [u32; 8];
pub(crate) const RETRIED: usize = 7;

/// Whether `job` runs more often than hourly on its days, so that its runs would hide those of
/// others. A job that runs after another one is like that one.
pub(super) fn is_frequent(state: &State, job: &Job, budget: &mut Budget) -> bool {
    let parent = |job: &&Job| match &*job.timing.parent {
        "" => None,
        name => state.job_named(name),
    };
    let mut first = job;
    for ancestor in std::iter::successors(Some(job), parent).take(PARENTS_MAX) {
        budget.spend(1);
        first = ancestor;
    }
    budget.scan_entries(first.timing.schedule.len());
    let parsed = cron::parse(&first.timing.schedule);
    parsed.is_ok_and(|expression| expression.schedule.count_per_day(&first.name) > RARE_MAX)
}

/// The numbers of ended runs.
#[derive(Debug)]
pub(crate) struct EndedRuns {
    /// By the minute of the start, counted from 1970: those of other jobs, and those of frequent
    /// ones.
    minutes: BTreeMap<i64, [OutcomeCounts; 2]>,
    /// By the day of the end in UTC, counted from 1970.
    days: BTreeMap<i64, DayStats>,
    /// The newest record before this node began to count, and the time. Runs that had ended by then
    /// are read from the histories.
    since: Option<(Index, Wall)>,
    /// The scan of the histories.
    cursor: JobCursor,
}

impl Default for EndedRuns {
    fn default() -> Self {
        Self {
            minutes: BTreeMap::new(),
            days: BTreeMap::new(),
            since: None,
            cursor: JobCursor::START,
        }
    }
}

impl EndedRuns {
    /// Whether all histories are read.
    pub(crate) fn is_read(&self) -> bool {
        self.cursor.is_done()
    }

    /// Counts the runs that the newest record has ended.
    pub(crate) fn note(&mut self, state: &State) {
        let before = Index(state.applied().0.saturating_sub(1));
        self.since.get_or_insert((before, state.newest_wall()));
        // A record is applied in one turn, whatever it costs.
        let budget = &mut Budget::step();
        let mut is_frequent = |job: JobId| {
            state.job_or_deleted(job).is_some_and(|job| is_frequent(state, job, budget))
        };
        for EndedRun { job, execution, .. } in state.ended() {
            let is_retried = state.owed_retry(execution.id()).is_some();
            self.count_run(state, execution, is_retried, is_frequent(*job));
        }
        for SkippedTimes { skip, at, .. } in state.skipped() {
            self.count_skip(state, skip, *at, is_frequent(skip.job));
        }
    }

    /// The time since which all runs are counted. Busy jobs may have had more runs before.
    pub(crate) fn complete_since(&self) -> Option<Wall> {
        self.since.map(|(_, wall)| wall)
    }

    /// How many runs that started from `from` on and before `until` ended in each way. Both must be
    /// whole minutes. `frequent` tells whose runs count; `None` stands for all.
    pub(crate) fn between(
        &self,
        from: Second,
        until: Second,
        frequent: Option<bool>,
    ) -> OutcomeCounts {
        let mut sums = OutcomeCounts::default();
        let minutes = self.minutes.range(from.0.div_euclid(60)..until.0.div_euclid(60));
        for counts in minutes.flat_map(|(_, both)| wanted(both, frequent)) {
            for (sum, count) in sums.iter_mut().zip(counts) {
                add(sum, *count);
            }
        }
        sums
    }

    /// The last `count` days up to that of `now`, oldest first.
    pub(crate) fn last_days(&self, now: Wall, count: i64) -> Vec<DayStats> {
        let today = day_of(now);
        let stats = |day| DayStats {
            date: Second(day * DAY).wall(),
            ..self.days.get(&day).cloned().unwrap_or_default()
        };
        (today + 1 - count..=today).map(stats).collect()
    }

    /// Reads the next histories. Returns whether all are read.
    pub(crate) fn step(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> bool {
        let state = view.state;
        let (until, _) = *self.since.get_or_insert((state.applied(), state.newest_wall()));
        while !budget.is_spent() {
            let Some(job) = self.cursor.next_with_runs(state) else { break };
            self.count_history(state, job, until, budget);
        }
        self.is_read()
    }

    /// The runs in the history of `job`.
    pub(crate) fn of_job(state: &State, job: &Job, budget: &mut Budget) -> Self {
        let mut own = Self::default();
        own.add_job(state, job, budget);
        own
    }

    /// Counts the runs in the history of `job` too.
    pub(crate) fn add_job(&mut self, state: &State, job: &Job, budget: &mut Budget) {
        self.count_history(state, job, state.applied(), budget);
    }

    /// Reads the next histories of jobs in the caller's scope. Returns whether all are read.
    pub(crate) fn step_in_scope(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> bool {
        while !budget.is_spent() {
            let Some(job) = self.cursor.next_with_runs(view.state) else { break };
            if view.selects_within(job, budget) {
                self.add_job(view.state, job, budget);
            }
        }
        self.is_read()
    }

    /// Counts the runs that had ended with the record `until`.
    fn count_history(&mut self, state: &State, job: &Job, until: Index, budget: &mut Budget) {
        let runs = job.history_len();
        budget.spend(1);
        budget.scan_entries(runs);
        let is_frequent = runs > 0 && is_frequent(state, job, budget);
        for shown in newest_first(job) {
            match shown {
                HistoryEntry::Run(execution) if execution.run.record <= until => {
                    self.count_run(state, &execution, execution.run.retried, is_frequent);
                }
                HistoryEntry::Skip(index, wall, skip) if index <= until => {
                    self.count_skip(state, skip, wall, is_frequent);
                }
                HistoryEntry::Run(_) | HistoryEntry::Skip(..) => {}
            }
        }
    }

    fn count_run(&mut self, state: &State, run: &Execution, is_retried: bool, is_frequent: bool) {
        let RunState::Ended(ending) = run.run.state else { return };
        let counts = self.counts_at(state, ending.started, is_frequent);
        add(&mut counts[usize::from(ending.end.kind())], 1);
        add(&mut counts[RETRIED], is_retried.into());

        let today = day_of(state.newest_wall());
        while self.days.first_key_value().is_some_and(|(&first, _)| first < today - KEPT_DAYS) {
            self.days.pop_first();
        }
        let day = self.days.entry(day_of(ending.finished).min(today)).or_default();
        day.success_count += u64::from(ending.end == FinalState::Succeeded);
        day.failed_count += u64::from(ending.is_error() && !is_retried);
    }

    fn count_skip(&mut self, state: &State, skip: &Skip, at: Wall, is_frequent: bool) {
        let counts = self.counts_at(state, at, is_frequent);
        add(&mut counts[usize::from(skip.reason.outcome().kind())], skip.count);
    }

    fn counts_at(&mut self, state: &State, at: Wall, is_frequent: bool) -> &mut OutcomeCounts {
        let minute = |at: Wall| at.second().0.div_euclid(60);
        let now = minute(state.newest_wall());
        while self.minutes.first_key_value().is_some_and(|(&first, _)| first < now - KEPT_MINUTES) {
            self.minutes.pop_first();
        }
        // The clock of a node may be wrong.
        &mut self.minutes.entry(minute(at).min(now)).or_default()[usize::from(is_frequent)]
    }
}

fn day_of(at: Wall) -> i64 {
    at.second().0.div_euclid(DAY)
}

fn add(sum: &mut u32, count: u32) {
    *sum = sum.saturating_add(count);
}

/// The counts of the jobs that `frequent` stands for: of `both`, those of other jobs come first.
pub(crate) fn wanted<T>(both: &[T; 2], frequent: Option<bool>) -> &[T] {
    match frequent {
        None => both,
        Some(false) => &both[..1],
        Some(true) => &both[1..],
    }
}

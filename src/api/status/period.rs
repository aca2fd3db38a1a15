//! The period of the [`super::lanes`], and the runs of a job that reach into it.

use std::rc::Rc;

use bellwether_base::time::{Second, Wall};
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{FinalState, Job};

use crate::index::order::Rank;
use crate::router::params::FROM;
use crate::runs::activity::unknown_since;
use crate::runs::history::{id_of, newest_first};
use crate::runs::outcomes::ExecutionSelection;
use crate::runs::render::HistoryEntry;
use crate::types::{ExecutionState, RunSpan};
use crate::{ApiError, ApiView, Call};

/// Into how many slots a period is divided.
const SLOTS: i64 = 96;
/// The longest period, in seconds.
const PERIOD_MAX: i64 = 31 * 86_400;
/// All periods that begin and end in the same hours share one list of jobs.
const HOUR: i64 = 3_600;

// The numbers of the ranks. There is room below the first two for a duration in seconds.
const FAILED: i64 = 0;
const RAN: i64 = 1 << 32;
const DUE: i64 = RAN + 1;
pub(super) const EMPTY: i64 = DUE + 1;

/// The time that the lanes cover, with its first and its last second.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Period {
    pub(super) from: Second,
    pub(super) until: Second,
}

impl Period {
    /// The place of `job` among the lanes: first the jobs with a failed, lost or missed run in this
    /// period, then those with another run, each by their longest run. Jobs with only a due time
    /// follow, and then the rest, with the number [`EMPTY`].
    pub(crate) fn rank(self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Rank {
        let mut worst = None;
        let mut longest_ms = 0;
        for run in self.runs(view, job, budget) {
            worst = worst.max(Some(run.severity()));
            longest_ms = longest_ms.max(run.expected_ms(job));
        }
        // In whole seconds, so that short runs do not shuffle the lanes.
        let longest = i64::from(u32::try_from(longest_ms / 1_000).unwrap_or(u32::MAX));
        let number = match worst {
            Some(Severity::Missed | Severity::Failed) => FAILED - longest,
            Some(_) => RAN - longest,
            None if self.has_due_time(view, job, budget) => DUE,
            None => EMPTY,
        };
        Rank { number, text: Rc::clone(&job.name) }
    }

    /// Whether `job` has neither a run nor a coming due time in this period.
    pub(super) fn is_empty_for(self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> bool {
        self.runs(view, job, budget).next().is_none() && !self.has_due_time(view, job, budget)
    }

    fn has_due_time(self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> bool {
        let Some(times) = view.scheduler.coming_runs(view.state, job) else { return false };
        budget.spend(times.search_cost());
        times.next_after(self.before_coming(view)).is_some_and(|due| due <= self.until)
    }

    /// The second after which the due times of this period are still to come.
    pub(super) fn before_coming(self, view: &ApiView<'_>) -> Second {
        view.now.wall.second().max(self.from.plus(-1))
    }

    /// Reads `from` and `until` from the query.
    ///
    /// # Errors
    /// 400 for an invalid time, and for a period that is empty or too long.
    pub(super) fn of(call: &Call<'_>) -> Result<Self, ApiError> {
        let (from, until) = call.timeline_range()?;
        if !(1..=PERIOD_MAX).contains(&(until - from)) {
            return Err(FROM.invalid("must be before until, by at most 31 days"));
        }
        Ok(Self { from, until })
    }

    pub(super) fn in_whole_hours(self) -> Self {
        let floor = |at: Second| Second(at.0.div_euclid(HOUR) * HOUR);
        Self { from: floor(self.from), until: floor(self.until).plus(HOUR) }
    }

    /// The last second of the slot that contains `at`. Slots don't move with the period, so a lane
    /// looks the same in the next response. A period touches at most [`SLOTS`] + 1 of them.
    pub(super) fn slot_end(self, at: Second) -> Second {
        let length = (self.until - self.from + SLOTS - 1) / SLOTS;
        Second((at.max(self.from).0.div_euclid(length) + 1) * length - 1)
    }

    pub(super) fn is_same_slot(self, one: Wall, other: Wall) -> bool {
        self.slot_end(one.second()) == self.slot_end(other.second())
    }

    /// The runs and skips of `job` that reach into this period.
    pub(super) fn runs<'a>(
        self,
        view: &ApiView<'_>,
        job: &'a Job,
        budget: &mut Budget,
    ) -> impl Iterator<Item = LaneSpan<'a>> {
        budget.scan_entries(job.history_len());
        let current = ExecutionSelection::not_superseded(job);
        let spans = newest_first(job).map(|shown| LaneSpan::of(view, shown)).filter(move |span| {
            span.start.second() <= self.until && span.end.is_none_or(|end| end >= self.from.wall())
        });
        spans.map(move |span| {
            let is_superseded =
                span.severity() > Severity::Open && !current.contains(&span.shown, budget);
            LaneSpan { is_superseded, ..span }
        })
    }
}

/// One run or one range of skipped due times.
pub(super) struct LaneSpan<'a> {
    pub(super) shown: HistoryEntry<'a>,
    state: ExecutionState,
    pub(super) start: Wall,
    /// `None` while a run is open.
    end: Option<Wall>,
    count: u64,
    /// Whether a retry or a rerun has taken the place of this unsuccessful run or skip.
    is_superseded: bool,
}

/// How much a state matters to a reader, least first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Superseded,
    Succeeded,
    Skipped,
    Open,
    Killed,
    Missed,
    Failed,
}

impl Severity {
    pub(super) fn of(state: ExecutionState, is_superseded: bool) -> Self {
        let ExecutionState::Ended(end) = state else { return Self::Open };
        match end {
            _ if is_superseded => Self::Superseded,
            FinalState::Succeeded => Self::Succeeded,
            FinalState::Skipped => Self::Skipped,
            FinalState::Killed => Self::Killed,
            FinalState::Missed => Self::Missed,
            FinalState::Failed | FinalState::TimedOut | FinalState::Lost => Self::Failed,
        }
    }
}

impl<'a> LaneSpan<'a> {
    fn of(view: &ApiView<'_>, shown: HistoryEntry<'a>) -> Self {
        let (start, end, count) = match shown {
            HistoryEntry::Run(_) => (shown.started_at(view), shown.finished_at(), 1),
            HistoryEntry::Skip(_, _, skip) => {
                (skip.first.wall(), Some(skip.until.wall()), skip.count)
            }
        };
        Self {
            shown,
            state: shown.state(view),
            start,
            end,
            count: count.into(),
            is_superseded: false,
        }
    }

    pub(super) fn severity(&self) -> Severity {
        Severity::of(self.state, self.is_superseded)
    }

    /// How long the run has taken. A rank changes only with a record, so an open run counts with
    /// the duration of the last one that has ended.
    fn expected_ms(&self, job: &Job) -> u64 {
        let HistoryEntry::Run(execution) = self.shown else { return 0 };
        let last = || job.ended_due_times().next()?.worst().map(|(_, ending)| ending);
        execution.run.outcome().or_else(last).map_or(0, |ending| ending.duration_ms)
    }

    pub(super) fn object(&self, view: &ApiView<'_>) -> RunSpan {
        let Self { start, end, count, is_superseded: superseded, .. } = *self;
        let unknown_since = match &self.shown {
            HistoryEntry::Run(execution) => unknown_since(view, execution),
            HistoryEntry::Skip(..) => None,
        };
        RunSpan {
            unknown_since,
            id: id_of(view, &self.shown).into(),
            state: self.state.into(),
            start,
            end,
            count,
            superseded,
        }
    }
}

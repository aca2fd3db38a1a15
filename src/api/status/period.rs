//! The period of the [`super::lanes`], and the runs of a job that reach into it.

use std::rc::Rc;

use bellwether_base::time::{Second, Wall};
use bellwether_core::schedule::Budget;
use bellwether_core::store::{FinalState, Job};

use crate::index::order::Rank;
use crate::router::params::FROM;
use crate::runs::activity::unknown_since;
use crate::runs::history::{id_of, newest_first};
use crate::runs::outcomes::Selection;
use crate::runs::render::HistoryEntry;
use crate::types::{ExecutionState, RunSpan};
use crate::{ApiError, ApiView, Call};

/// Into how many slots a period is divided.
const SLOTS: i64 = 96;
/// The longest period, in seconds.
const PERIOD_MAX: i64 = 31 * 86_400;
/// All periods that begin and end in the same hours share one list of jobs.
const HOUR: i64 = 3_600;

/// The time that the lanes cover, with its first and its last second.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Period {
    pub(super) from: Second,
    pub(super) until: Second,
}

impl Period {
    /// The place of `job` among the lanes: first the jobs with a failed, lost or missed run in this
    /// period, then the jobs with another run or a schedule, then the rest.
    pub(crate) fn rank(self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Rank {
        let number = match self.runs(view, job, budget).map(|run| run.severity()).max() {
            Some(Severity::Missed | Severity::Failed) => 0,
            Some(_) => 1,
            None if view.scheduler.coming_runs(view.state, job).is_some() && has_schedule(job) => 1,
            None => 2,
        };
        Rank { number, text: Rc::clone(&job.name) }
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
    ) -> impl Iterator<Item = Span<'a>> {
        budget.scan_entries(job.history_len());
        let current = Selection::not_superseded(job);
        let spans = newest_first(job).map(|shown| Span::of(view, shown)).filter(move |span| {
            span.start.second() <= self.until && span.end.is_none_or(|end| end >= self.from.wall())
        });
        spans.map(move |span| {
            let is_superseded =
                span.severity() > Severity::Open && !current.contains(&span.shown, budget);
            Span { is_superseded, ..span }
        })
    }
}

/// One run or one range of skipped due times.
pub(super) struct Span<'a> {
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

impl<'a> Span<'a> {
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

fn has_schedule(job: &Job) -> bool {
    !matches!(job.timing.schedule.trim(), "" | "@manually")
}

//! Paging for all lists, and the filters and sort orders of the list of jobs.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::rc::Rc;

use bellwether_base::time::Wall;
use bellwether_job::SpecReader;
use bellwether_job::Status;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::Job;

use crate::auth::selection::Selection;
use crate::error::ApiError;
use crate::index::order::{JobOrder, OrderSnapshot, Rank};
use crate::jobs::read::placement::is_on_node;
use crate::router::params::{
    DISABLED, END, GROUP, IDS, JOB_SORT, METADATA, ON_NODE, ORDER, START, STATUS, USER,
};
use crate::router::selectors;
use crate::types::JobStateName;
use crate::{ApiView, Call};

/// A page of a list that is not read to its end.
pub(crate) struct PageWindow<T> {
    pub(crate) items: VecDeque<T>,
    /// The number of all items, if the list ends on this page.
    pub(crate) total: Option<usize>,
}

/// The values of `_start`, `_end` and `_order` in a query.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Page {
    start: usize,
    end: Option<usize>,
    pub(crate) descending: bool,
}

impl Page {
    /// Reads the page and its order from the query.
    ///
    /// # Errors
    /// 400 for an invalid number, an unknown order, or an end before the start.
    pub(crate) fn of(call: &Call<'_>, descending_by_default: bool) -> Result<Self, ApiError> {
        let mut page = Self::ascending(call)?;
        page.descending = match call.word(&ORDER)? {
            Some(order) => order == "DESC",
            None => descending_by_default,
        };
        Ok(page)
    }

    /// Reads the page of a list that has always the same order, and at most `max` items. The page
    /// has `default` items if the query has no `_end`.
    ///
    /// # Errors
    /// 400 for an invalid number, an end before the start, or an end that is greater than `max`.
    pub(crate) fn limited(call: &Call<'_>, default: usize, max: usize) -> Result<Self, ApiError> {
        let Self { start, end, .. } = Self::ascending(call)?;
        let end = end.unwrap_or(start.saturating_add(default).min(max));
        if start.max(end) > max {
            let param = if start > max { START } else { END };
            return Err(param.invalid(format!("must be at most {max}")));
        }
        Ok(Self { start, end: Some(end), descending: false })
    }

    /// Reads `_start` and `_end`.
    fn ascending(call: &Call<'_>) -> Result<Self, ApiError> {
        let start = call.number(&START)?.unwrap_or(0);
        let end = call.number(&END)?;
        if end.is_some_and(|end| end < start) {
            return Err(END.invalid("must not be less than _start"));
        }
        Ok(Self { start, end, descending: false })
    }

    /// The first `count` items of a list.
    pub(crate) fn first(count: usize) -> Self {
        Self { start: 0, end: Some(count), descending: false }
    }

    /// All items, in the order of this page.
    pub(crate) fn widened(&self) -> Self {
        Self { start: 0, end: None, ..*self }
    }

    /// The positions of this page in a list of `total` items.
    pub(crate) fn positions(&self, total: usize) -> Range<usize> {
        let end = self.end.unwrap_or(total);
        self.start.min(total)..end.min(total)
    }

    /// How many items [`Page::window`] reads: one beyond the page tells whether the list continues.
    pub(crate) fn items_needed(&self) -> usize {
        self.end.unwrap_or(usize::MAX).saturating_add(1)
    }

    /// This page of `items`, of which it reads only as many as it needs.
    pub(crate) fn window<T>(&self, items: impl Iterator<Item = T>) -> PageWindow<T> {
        let end = self.end.unwrap_or(usize::MAX);
        let mut found: VecDeque<T> = items.take(self.items_needed()).collect();
        let total = if found.len() <= end { Some(found.len()) } else { None };
        found.truncate(end);
        found.drain(..self.start.min(found.len()));
        PageWindow { items: found, total }
    }

    /// This page of a sorted list. Jobs with the number [`Rank::LAST`] come last in both
    /// directions.
    pub(crate) fn of_order(&self, order: &JobOrder) -> OrderSnapshot {
        let positions = self.positions(order.len());
        if !self.descending {
            return order.snapshot(positions);
        }
        let ranked = order.count_before(Rank::LAST);
        let mirrored = ranked.saturating_sub(positions.end)..ranked.saturating_sub(positions.start);
        let mut jobs = order.snapshot(mirrored).reversed();
        jobs.append(order.snapshot(positions.start.max(ranked)..positions.end));
        jobs
    }

    /// The items of this page.
    pub(crate) fn cut<T>(&self, items: impl IntoIterator<Item = T>) -> VecDeque<T> {
        let count = match self.end {
            Some(end) => end - self.start,
            None => usize::MAX,
        };
        items.into_iter().skip(self.start).take(count).collect()
    }
}

/// Which jobs a client wants, and in which order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct JobQuery {
    /// Only the jobs with these names, unless there are none.
    names: BTreeSet<String>,
    selection: Selection,
    user: Option<String>,
    group: Option<String>,
    node: Option<String>,
    status: Option<Status>,
    /// Only jobs with an open run.
    running: bool,
    /// Only enabled jobs of whose last due time some run has failed.
    failing: bool,
    disabled: Option<bool>,
    sort: Option<SortKey>,
}

/// The value by which jobs are sorted. The order of strings ignores upper and lower case. Jobs with
/// equal values are in the order of their names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SortKey {
    Name,
    DisplayName,
    Schedule,
    Successes,
    Errors,
    LastSuccess,
    LastError,
    /// Jobs that are never due come last in both directions.
    Next,
}

/// The values of [`JOB_SORT`].
const SORT_KEYS: [(&str, SortKey); 9] = [
    ("id", SortKey::Name),
    ("name", SortKey::Name),
    ("displayname", SortKey::DisplayName),
    ("schedule", SortKey::Schedule),
    ("success_count", SortKey::Successes),
    ("error_count", SortKey::Errors),
    ("last_success", SortKey::LastSuccess),
    ("last_error", SortKey::LastError),
    ("next", SortKey::Next),
];

impl SortKey {
    fn from_word(word: &str) -> Option<Self> {
        let (_, key) = SORT_KEYS.iter().find(|(name, _)| *name == word)?;
        Some(*key)
    }
}

impl JobQuery {
    /// Reads the filters and the order from the query of a request.
    ///
    /// # Errors
    /// 400 for an unknown value.
    pub(crate) fn of(call: &Call<'_>) -> Result<Self, ApiError> {
        let status = call.word(&STATUS)?;
        let sort = call.word(&JOB_SORT)?;
        Ok(Self {
            names: call.names(&IDS).map(str::to_owned).collect(),
            selection: selectors::selection(call, &METADATA)?,
            user: call.text(&USER).map(str::to_owned),
            group: call.text(&GROUP).map(str::to_owned),
            node: call.text(&ON_NODE).map(str::to_owned),
            status: match status {
                Some("untriggered") => Some(Status::Untriggered),
                status => status.and_then(Status::from_word),
            },
            running: status == Some("running"),
            failing: status == Some("failing"),
            disabled: call.word(&DISABLED)?.map(|word| word == "true"),
            sort: sort.and_then(SortKey::from_word),
        })
    }

    /// Leaves out the jobs to which `state` can't apply until a record changes them.
    pub(crate) fn for_state(mut self, state: Option<JobStateName>) -> Self {
        use JobStateName::{Failing, Long, Queued, Running, Unknown};
        self.failing |= state == Some(Failing);
        self.running |= matches!(state, Some(Unknown | Long | Running | Queued));
        self
    }

    /// The disabled jobs, in order of name.
    pub(crate) fn disabled() -> Self {
        Self { disabled: Some(true), ..Self::default() }
    }

    /// All jobs that are due at some time, in that order.
    pub(crate) fn by_next() -> Self {
        Self { sort: Some(SortKey::Next), ..Self::default() }
    }

    pub(crate) fn is_sorted(&self) -> bool {
        self.sort.is_some()
    }

    pub(crate) fn has_stages(&self) -> bool {
        self.selection.has_stages()
    }

    pub(crate) fn is_by_next(&self) -> bool {
        self.sort == Some(SortKey::Next)
    }

    /// The place of `job` in the list; `None` if the filters exclude it.
    pub(crate) fn rank(&self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Option<Rank> {
        budget.scan_bytes(job.spec.len());
        self.selection.charge(budget);
        if !self.matches(view, job) {
            return None;
        }
        if self.node.as_ref().is_some_and(|node| !is_on_node(view.state, job, node, budget)) {
            return None;
        }
        let counts = job.counts();
        let rank = match self.sort {
            None => by_number(0, job),
            Some(SortKey::Name) => by_text(&job.name, job),
            Some(SortKey::DisplayName) => {
                by_text(&SpecReader::new(&job.spec).displayname().get(), job)
            }
            Some(SortKey::Schedule) => by_text(&SpecReader::new(&job.spec).schedule().get(), job),
            Some(SortKey::Successes) => by_count(counts.success_count, job),
            Some(SortKey::Errors) => by_count(counts.error_count, job),
            Some(SortKey::LastSuccess) => by_time(counts.last_success, job),
            Some(SortKey::LastError) => by_time(counts.last_error, job),
            Some(SortKey::Next) => {
                budget.spend(view.scheduler.search_cost(job));
                match view.scheduler.next_run(view.state, job, view.now) {
                    Some(next) => by_number(next.0, job),
                    None => by_number(Rank::LAST, job),
                }
            }
        };
        Some(rank)
    }

    /// Whether `job` passes the filters. Reading its definition is slow, so that comes last.
    fn matches(&self, view: &ApiView<'_>, job: &Job) -> bool {
        (self.names.is_empty() || self.names.contains(&*job.name))
            && self.matches_state(view, job)
            && self.matches_definition(view, job)
    }

    fn matches_state(&self, view: &ApiView<'_>, job: &Job) -> bool {
        if let Some(wanted) = &self.group
            && view.state.group_of(job.id).is_none_or(|group| group.section != *wanted)
        {
            return false;
        }
        self.disabled.is_none_or(|wanted| wanted == job.facts.disabled)
            && self.status.is_none_or(|wanted| wanted == job.status())
            && (!self.running || job.has_open_fire())
            && (!self.failing || job.is_failing())
    }

    fn matches_definition(&self, view: &ApiView<'_>, job: &Job) -> bool {
        self.selection.contains(view, job)
            && self
                .user
                .as_ref()
                .is_none_or(|user| SpecReader::new(&job.spec).run_as_user().get() == *user)
    }
}

fn by_number(number: i64, job: &Job) -> Rank {
    Rank { number, text: Rc::clone(&job.name) }
}

fn by_count(count: u64, job: &Job) -> Rank {
    by_number(i64::try_from(count).unwrap_or(Rank::LAST - 1), job)
}

fn by_time(time: Option<Wall>, job: &Job) -> Rank {
    match time {
        Some(time) => by_number(time.0, job),
        None => by_number(i64::MIN, job),
    }
}

fn by_text(text: &str, job: &Job) -> Rank {
    // Two texts may differ only in their case.
    Rank { number: 0, text: format!("{}\0{}", text.to_lowercase(), job.name).into() }
}

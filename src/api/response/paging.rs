//! Paging for all lists, and the filters and sort orders of the list of jobs.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use bellwether_base::time::Wall;
use bellwether_core::job::SpecReader;
use bellwether_core::job::Status;
use bellwether_core::job::fields::value::{Texts, Word};
use bellwether_core::schedule::Budget;
use bellwether_core::store::Job;

use crate::error::ApiError;
use crate::index::order::{Order, Rank, Snapshot};
use crate::router::params::{
    DISABLED, END, GROUP, JOB_SORT, METADATA, ORDER, START, STATUS, TAGS, TEXT, USER,
};
use crate::types::JobStateName;
use crate::{ApiView, Call};

/// The items of a page, and the number of all items if the list ends on it.
pub(crate) type Window<T> = (VecDeque<T>, Option<usize>);

/// The values of `_start`, `_end` and `_order` in a query.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Page {
    start: usize,
    end: Option<usize>,
    pub(crate) descending: bool,
}

impl Page {
    /// Reads the page from the query. `descending` is the order if the query has no `_order`.
    ///
    /// # Errors
    /// 400 for an invalid number, an unknown order, or an end before the start.
    pub(crate) fn of(call: &Call<'_>, descending: bool) -> Result<Self, ApiError> {
        let (start, end) = range(call)?;
        let descending = call.word(&ORDER)?.map_or(descending, |order| order == "DESC");
        Ok(Self { start, end, descending })
    }

    /// Reads the page of a list that has always the same order, and at most `max` items. The page
    /// has `default` items if the query has no `_end`.
    ///
    /// # Errors
    /// 400 for an invalid number, an end before the start, or an end that is greater than `max`.
    pub(crate) fn limited(call: &Call<'_>, default: usize, max: usize) -> Result<Self, ApiError> {
        let (start, end) = range(call)?;
        let end = end.unwrap_or(start.saturating_add(default).min(max));
        if start.max(end) > max {
            let param = if start > max { START } else { END };
            return Err(param.invalid(format!("must be at most {max}")));
        }
        Ok(Self { start, end: Some(end), descending: false })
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
        self.start.min(total)..self.end.map_or(total, |end| end.min(total))
    }

    /// How many items [`Page::window`] reads: one beyond the page tells whether the list continues.
    pub(crate) fn items_needed(&self) -> usize {
        self.end.map_or(usize::MAX, |end| end.saturating_add(1))
    }

    /// The items of this page, and the number of all items if the list ends on this page.
    pub(crate) fn window<T>(&self, items: impl Iterator<Item = T>) -> Window<T> {
        let end = self.end.unwrap_or(usize::MAX);
        let mut found: VecDeque<T> = items.take(self.items_needed()).collect();
        let total = (found.len() <= end).then_some(found.len());
        found.truncate(end);
        found.drain(..self.start.min(found.len()));
        (found, total)
    }

    /// This page of a sorted list. Jobs with the number [`Rank::LAST`] come last in both
    /// directions.
    pub(crate) fn of_order(&self, order: &Order) -> Snapshot {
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
        let count = self.end.map_or(usize::MAX, |end| end - self.start);
        items.into_iter().skip(self.start).take(count).collect()
    }
}

/// The values of `_start` and `_end`.
fn range(call: &Call<'_>) -> Result<(usize, Option<usize>), ApiError> {
    let start = call.number(&START)?.unwrap_or(0);
    let end = call.number(&END)?;
    if end.is_some_and(|end| end < start) {
        Err(END.invalid("must not be less than _start"))
    } else {
        Ok((start, end))
    }
}

/// Which jobs a client wants, and in which order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct JobQuery {
    metadata: Vec<(String, String)>,
    tags: Vec<(String, String)>,
    text: Option<String>,
    user: Option<String>,
    group: Option<String>,
    status: Option<Status>,
    /// Only jobs with an open run.
    running: bool,
    /// Only enabled jobs of whose last fire some run has failed.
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

impl JobQuery {
    /// Reads the filters and the order from the query of a request.
    ///
    /// # Errors
    /// 400 for an unknown value.
    pub(crate) fn of(call: &Call<'_>) -> Result<Self, ApiError> {
        let texts = |param| {
            let texts = call.texts(param).into_iter();
            texts.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
        };
        let status = call.word(&STATUS)?;
        let sort = call.word(&JOB_SORT)?;
        Ok(Self {
            metadata: texts(&METADATA),
            tags: texts(&TAGS),
            text: call.text(&TEXT).map(str::to_lowercase),
            user: call.text(&USER).map(str::to_owned),
            group: call.text(&GROUP).map(str::to_owned),
            status: match status {
                Some("untriggered") => Some(Status::Untriggered),
                status => status.and_then(Status::from_word),
            },
            running: status == Some("running"),
            failing: status == Some("failing"),
            disabled: call.word(&DISABLED)?.map(|word| word == "true"),
            sort: sort.and_then(|word| SORT_KEYS.iter().find(|(key, _)| *key == word)?.1.into()),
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

    pub(crate) fn is_by_next(&self) -> bool {
        self.sort == Some(SortKey::Next)
    }

    /// The place of `job` in the list; `None` if the filters exclude it.
    pub(crate) fn rank(&self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Option<Rank> {
        budget.scan_bytes(job.spec.len());
        budget.scan_entries(self.metadata.len() + self.tags.len());
        let time = |at: Option<Wall>| at.map_or(i64::MIN, |at| at.0);
        let count = |count| i64::try_from(count).unwrap_or(Rank::LAST - 1);
        // Two texts may differ only in their case.
        let lower = |text: &str| format!("{}\0{}", text.to_lowercase(), job.name).into();
        let name = || Rc::clone(&job.name);
        let counts = job.counts();
        let (number, text) = match self.sort {
            _ if !self.takes(view, job) => return None,
            None => (0, name()),
            Some(SortKey::Name) => (0, lower(&job.name)),
            Some(SortKey::DisplayName) => {
                (0, lower(&SpecReader::new(&job.spec).displayname().get()))
            }
            Some(SortKey::Schedule) => (0, lower(&SpecReader::new(&job.spec).schedule().get())),
            Some(SortKey::Successes) => (count(counts.success_count), name()),
            Some(SortKey::Errors) => (count(counts.error_count), name()),
            Some(SortKey::LastSuccess) => (time(counts.last_success), name()),
            Some(SortKey::LastError) => (time(counts.last_error), name()),
            Some(SortKey::Next) => {
                budget.spend(view.scheduler.search_cost(job));
                let next = view.scheduler.next_run(view.state, job, view.now);
                (next.map_or(Rank::LAST, |next| next.0), name())
            }
        };
        Some(Rank { number, text })
    }

    fn takes(&self, view: &ApiView<'_>, job: &Job) -> bool {
        let is_in =
            |name: &String| view.state.group_of(job.id).is_some_and(|it| it.section == *name);
        let cheap = self.group.as_ref().is_none_or(is_in)
            && self.disabled.is_none_or(|wanted| wanted == job.facts.disabled)
            && self.status.is_none_or(|wanted| wanted == job.status())
            && (!self.running || job.has_open_fire())
            && (!self.failing || job.is_failing());
        if !cheap {
            return false;
        }
        let mut spec = SpecReader::new(&job.spec);
        if let Some(text) = &self.text
            && !job.name.to_lowercase().contains(text)
            && !spec.displayname().get().to_lowercase().contains(text)
        {
            return false;
        }
        self.user.as_ref().is_none_or(|user| spec.run_as_user().get() == *user)
            && (self.tags.is_empty() || has_all(&spec.tags().get(), &self.tags))
            && (self.metadata.is_empty() || has_all(&spec.metadata().get(), &self.metadata))
    }
}

fn has_all(own: &Texts, wanted: &[(String, String)]) -> bool {
    wanted.iter().all(|(key, value)| own.get(key) == Some(value))
}

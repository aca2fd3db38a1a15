//! The jobs of the lists that clients request repeatedly, each list in its order.
//!
//! The first request for a list reads all jobs, in steps that delay no due job. From then on, every
//! record that changes a job also moves the job in these lists, so that the next request costs only
//! what it shows. Lists that are no longer requested are dropped. They are not part of the state.
//!
//! A list has only the jobs in the scope of the view that has requested it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::JobId;
use bellwether_base::time::{Mono, Second};
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{
    DELETED_MAX, ENDED_INCIDENTS_MAX, JOBS_MAX, Job, JobCursor, State, StateChange,
};

use super::callbacks::{Callbacks, Place};
use super::order::{JobOrder, Rank};
use crate::auth::selection::Selection;
use crate::jobs::read::placement::is_on_node;
use crate::jobs::read::stage;
use crate::response::paging::JobQuery;
use crate::runs::query::RunQuery;
use crate::status::attention;
use crate::status::period::Period;
use crate::status::plan::UpcomingQuery;
use crate::{ApiView, Scope};

/// Most lists that are kept. The first view of the dashboard needs eight for each filter.
const LISTS_MAX: usize = 64;
/// Most jobs in all lists together, each of which takes about 120 bytes: the lists of the
/// summary and that of the lanes, with as many jobs as there may be.
const ENTRIES_MAX: usize = 5 * JOBS_MAX + 2 * DELETED_MAX + ENDED_INCIDENTS_MAX;
/// How long a list is kept after the last request for it.
const UNUSED_MAX: Duration = Duration::from_mins(1);
/// The same for the list of callbacks, which must last from one scrape of the metrics to the next.
const CALLBACKS_UNUSED_MAX: Duration = Duration::from_secs(330);

/// Which jobs belong to a list, and in which order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ListQuery {
    /// For a list of jobs.
    Jobs(JobQuery),
    /// For a list of runs: the jobs that have some of them, in the order of the newest one.
    Runs(RunQuery),
    /// For the jobs that need attention, in the order of the time from which they do.
    Attention { is_paused: bool },
    /// For the jobs with an incident that is not part of a streak of failures, by its last record.
    OtherIncidents,
    /// For the jobs whose incidents have all ended, by the last end.
    EndedIncidents,
    /// For the lanes of a timeline: all jobs, by what has happened to them in the period.
    Lanes(Period),
    /// For the due jobs that a filter takes, by their next due time.
    Upcoming(UpcomingQuery),
    /// For the numbers of callbacks. It has [`Callbacks`] in place of an order.
    Callbacks,
    /// The same with only those that are due and have not ended, which are found much faster.
    OpenCallbacks,
    /// The same with only those that this node may run.
    CallbacksOn(String),
}

impl ListQuery {
    /// The place of `job` in the list; `None` if it does not belong to it.
    fn rank(&self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Option<Rank> {
        match self {
            Self::Jobs(query) => query.rank(view, job, budget),
            Self::Runs(query) => query.rank(view, job, budget),
            Self::Attention { is_paused } => attention::rank(view, job, *is_paused, budget),
            Self::OtherIncidents => attention::rank_by_other_incidents(job),
            Self::EndedIncidents => attention::rank_by_last_end(job),
            Self::Upcoming(query) => query.rank(view, job, budget),
            Self::Lanes(period) => Some(period.rank(view, job, budget)),
            Self::Callbacks | Self::OpenCallbacks | Self::CallbacksOn(_) => None,
        }
    }

    /// The same for a list of callbacks.
    fn place(&self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Option<Place> {
        if *self == Self::OpenCallbacks && !job.has_open_fire() {
            return None;
        }
        budget.spend(2);
        budget.scan_bytes(job.spec.len());
        budget.scan_entries(job.history_len());
        let place = Place::of(view, job)?;
        match self {
            Self::CallbacksOn(node) if !is_on_node(view.state, job, node, budget) => None,
            _ => Some(place),
        }
    }

    fn is_of_callbacks(&self) -> bool {
        matches!(self, Self::Callbacks | Self::OpenCallbacks | Self::CallbacksOn(_))
    }

    fn unused_max(&self) -> Duration {
        if *self == Self::Callbacks { CALLBACKS_UNUSED_MAX } else { UNUSED_MAX }
    }

    fn has_deleted_jobs(&self) -> bool {
        matches!(self, Self::Runs(_))
    }

    /// Whether jobs move in this list without a record, when they are due.
    fn follows_clock(&self) -> bool {
        matches!(self, Self::Upcoming(_)) || matches!(self, Self::Jobs(query) if query.is_by_next())
    }
}

/// The jobs of one list.
#[derive(Debug)]
struct SortedJobs {
    query: ListQuery,
    scope: Scope,
    ranks: BTreeMap<JobId, Rank>,
    order: JobOrder,
    callbacks: Callbacks,
    /// `None` unless the stage of a job decides its place.
    stage_changes: Option<StageChanges>,
    /// The first scan of all jobs.
    cursor: JobCursor,
    /// The jobs that have changed since they got their places.
    changed: BTreeSet<JobId>,
    refresh: Option<Refresh>,
    /// Whether a refresh has just ended, and its request has yet to take the list.
    is_refreshed: Cell<bool>,
    /// When a client last requested the list.
    used: Cell<Mono>,
}

/// What a waiting request must see. Later changes are left to later requests, because jobs may
/// change or become due faster than they are sorted.
#[derive(Debug)]
struct Refresh {
    changed: BTreeSet<JobId>,
    due_until: Second,
}

/// When the stages of jobs change without a record.
#[derive(Debug, Default)]
struct StageChanges {
    by_job: BTreeMap<JobId, Second>,
    by_time: BTreeSet<(Second, JobId)>,
}

impl StageChanges {
    fn set(&mut self, id: JobId, at: Option<Second>) {
        if let Some(before) = self.by_job.remove(&id) {
            self.by_time.remove(&(before, id));
        }
        if let Some(at) = at {
            self.by_job.insert(id, at);
            self.by_time.insert((at, id));
        }
    }

    /// The first job whose stage may have changed by `until`.
    fn first(&self, until: Second) -> Option<JobId> {
        let &(at, id) = self.by_time.first()?;
        if at <= until { Some(id) } else { None }
    }
}

impl SortedJobs {
    fn new(view: &ApiView<'_>, query: &ListQuery) -> Self {
        let has_stages = query.is_of_callbacks()
            || matches!(query, ListQuery::Jobs(query) if query.has_stages())
            || view.scope.selection().is_some_and(Selection::has_stages);
        Self {
            query: query.clone(),
            scope: view.scope.clone(),
            ranks: BTreeMap::new(),
            order: JobOrder::default(),
            callbacks: Callbacks::default(),
            stage_changes: has_stages.then(StageChanges::default),
            cursor: JobCursor::START,
            changed: BTreeSet::new(),
            refresh: None,
            is_refreshed: Cell::new(false),
            used: Cell::new(view.now.mono),
        }
    }

    fn is_for(&self, view: &ApiView<'_>, query: &ListQuery) -> bool {
        self.query == *query && self.scope == view.scope
    }

    /// Whether the list is complete, and each job has the place that it has at `now`.
    fn is_current(&self, now: Second) -> bool {
        self.refresh.is_none() && self.changed.is_empty() && self.overdue(now).is_none()
    }

    fn len(&self) -> usize {
        self.order.len() + self.callbacks.len()
    }

    /// The first job that was due, or has got another stage, between getting its place and `until`.
    fn overdue(&self, until: Second) -> Option<JobId> {
        if let Some(id) = self.stage_changes.as_ref().and_then(|changes| changes.first(until)) {
            return Some(id);
        }
        let first = self.order.first()?;
        (self.query.follows_clock() && first.number <= until.0).then_some(first.id)
    }

    /// Gives a job the place that it has now.
    fn update(&mut self, view: &ApiView<'_>, id: JobId, budget: &mut Budget) {
        let job = if self.query.has_deleted_jobs() {
            view.state.job_or_deleted(id)
        } else {
            view.state.job(id)
        };
        self.place(view, id, job, budget);
    }

    fn place(&mut self, view: &ApiView<'_>, id: JobId, job: Option<&Job>, budget: &mut Budget) {
        budget.spend(1);
        if let Some(changes) = &mut self.stage_changes {
            changes.set(id, job.and_then(|job| stage::lasts_until(view, job)));
        }
        let job = job.filter(|job| self.scope.selects_within(view, job, budget));
        if self.query.is_of_callbacks() {
            return self.callbacks.set(id, job.and_then(|job| self.query.place(view, job, budget)));
        }
        let rank = job.and_then(|job| self.query.rank(view, job, budget));
        if self.ranks.get(&id) == rank.as_ref() {
            return;
        }
        budget.spend(1);
        if let Some(before) = self.ranks.remove(&id) {
            self.order.remove(&before, id);
        }
        if let Some(rank) = rank {
            self.order.insert(rank.clone(), id);
            self.ranks.insert(id, rank);
        }
    }

    /// Continues the first scan. Looking up each job would take longer than ranking it.
    fn scan(&mut self, view: &ApiView<'_>, budget: &mut Budget) {
        let Some(from) = self.cursor.position() else { return };
        let mut existing = view.state.jobs_from(from);
        while !budget.is_spent() {
            let next = if self.query.has_deleted_jobs() {
                self.cursor.next_with_runs(view.state)
            } else {
                self.cursor.next_in(|_| existing.next())
            };
            let Some(job) = next else { return };
            self.place(view, job.id, Some(job), budget);
        }
    }

    /// Reads the next jobs. Returns whether the waiting request can take the list.
    fn fill(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> bool {
        let now = view.now.wall.second();
        let begin = || Refresh { changed: std::mem::take(&mut self.changed), due_until: now };
        let mut refresh = self.refresh.take().unwrap_or_else(begin);
        // The clock may have been set back.
        let due_until = refresh.due_until.min(now);
        self.scan(view, budget);
        while !budget.is_spent() {
            let next = refresh.changed.pop_first();
            let Some(id) = next.or_else(|| self.overdue(due_until)) else {
                self.is_refreshed.set(true);
                return true;
            };
            self.update(view, id, budget);
        }
        self.refresh = Some(refresh);
        false
    }

    /// Frees a few entries. Returns their number; `None` if there are none left.
    fn free_some(&mut self) -> Option<usize> {
        if self.callbacks.free_one() {
            return Some(1);
        }
        if let Some(changes) = &mut self.stage_changes
            && let Some(&(_, id)) = changes.by_time.first()
        {
            changes.set(id, None);
            return Some(1);
        }
        let id = self.ranks.pop_first().map(|(id, _)| id).or_else(|| self.changed.pop_first());
        let id = id.or_else(|| self.refresh.as_mut()?.changed.pop_first());
        id.map(|_| 1).or_else(|| self.order.pop_chunk())
    }
}

/// The lists that clients have requested lately.
#[derive(Debug)]
pub(crate) struct JobLists {
    lists: Vec<SortedJobs>,
    /// Dropped lists, which are freed in steps.
    garbage: Vec<SortedJobs>,
    /// [`ENTRIES_MAX`], except in tests.
    pub(crate) entries_max: usize,
}

impl Default for JobLists {
    fn default() -> Self {
        Self { lists: Vec::new(), garbage: Vec::new(), entries_max: ENTRIES_MAX }
    }
}

impl JobLists {
    /// The list for `query`, if it is ready. Otherwise, call [`JobLists::fill`] until it is.
    pub(crate) fn get(&self, view: &ApiView<'_>, query: &ListQuery) -> Option<&JobOrder> {
        Some(&self.ready(view, query)?.order)
    }

    /// The same for a list of callbacks.
    pub(crate) fn callbacks(&self, view: &ApiView<'_>, query: &ListQuery) -> Option<&Callbacks> {
        Some(&self.ready(view, query)?.callbacks)
    }

    fn ready(&self, view: &ApiView<'_>, query: &ListQuery) -> Option<&SortedJobs> {
        let list = self.lists.iter().find(|list| list.is_for(view, query))?;
        list.used.set(view.now.mono);
        let is_ready = list.is_refreshed.take() || list.is_current(view.now.wall.second());
        is_ready.then_some(list)
    }

    /// Reads the next jobs for the list that `query` wants. Returns whether the list is ready; the
    /// caller must then [`JobLists::get`] it at once.
    pub(crate) fn fill(
        &mut self,
        view: &ApiView<'_>,
        query: &ListQuery,
        budget: &mut Budget,
    ) -> bool {
        // No list grows while there is garbage, so the limit also bounds the garbage.
        self.free_garbage(budget);
        let at = self.lists.iter().position(|list| list.is_for(view, query));
        let mut list = match at {
            Some(at) => self.lists.swap_remove(at),
            None => SortedJobs::new(view, query),
        };
        list.used.set(view.now.mono);
        let is_ready = list.fill(view, budget);
        let room = self.entries_max.saturating_sub(list.len());
        let entries = |lists: &[SortedJobs]| lists.iter().map(SortedJobs::len).sum();
        while self.lists.len() >= LISTS_MAX || room < entries(&self.lists) {
            let oldest = self.lists.iter().enumerate().min_by_key(|(_, list)| list.used.get());
            let Some((oldest, _)) = oldest else { break };
            self.garbage.push(self.lists.swap_remove(oldest));
        }
        self.lists.push(list);
        is_ready
    }

    pub(crate) fn has_garbage(&self) -> bool {
        !self.garbage.is_empty()
    }

    pub(crate) fn free_garbage(&mut self, budget: &mut Budget) {
        while !budget.is_spent()
            && let Some(list) = self.garbage.last_mut()
        {
            match list.free_some() {
                Some(entries) => budget.spend(entries),
                None => drop(self.garbage.pop()),
            }
        }
    }

    /// Notes what a record has changed. Call [`JobLists::update`] before the next request.
    pub(crate) fn note(&mut self, state: &State, change: &StateChange) {
        let job = match *change {
            // These may change any job.
            StateChange::Members
            | StateChange::Paused
            | StateChange::ClockCorrected
            | StateChange::Restored(_) => {
                return self.forget();
            }
            StateChange::Void(job) => job,
            _ => change.job(),
        };
        let Some(job) = job else { return };
        if self.lists.is_empty() {
            return;
        }
        // The jobs after it are late when it is, and may have been missed.
        let mut jobs = state.descendants(job);
        jobs.push(job);
        jobs.extend(state.changed_incidents());
        for list in &mut self.lists {
            list.changed.extend(jobs.iter().filter(|job| list.cursor.has_passed(**job)));
            // A plan has the first job of a chain for the sake of the others.
            if matches!(list.query, ListQuery::Upcoming(_))
                && let Some(job) = state.job_or_deleted(job)
                && let Some(first) = state.ancestors(job).last()
                && list.cursor.has_passed(first.id)
            {
                list.changed.insert(first.id);
            }
        }
    }

    /// Drops the lists that are no longer used, and takes one step to move the changed jobs in the
    /// others. The next request for a list does the rest.
    pub(crate) fn update(&mut self, view: &ApiView<'_>) {
        let is_unused =
            |list: &mut SortedJobs| view.now.mono.since(list.used.get()) >= list.query.unused_max();
        self.garbage.extend(self.lists.extract_if(.., is_unused));
        let mut budget = Budget::step();
        for list in &mut self.lists {
            while !budget.is_spent() {
                let Some(id) = list.changed.pop_first() else { break };
                list.update(view, id, &mut budget);
            }
        }
    }

    /// The number of lists.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.lists.len()
    }

    /// The number of jobs in all lists.
    #[cfg(test)]
    pub(crate) fn entries(&self) -> usize {
        self.lists.iter().map(SortedJobs::len).sum()
    }

    /// Drops all lists, because any job may have changed. They are read again on request.
    pub(crate) fn forget(&mut self) {
        self.garbage.append(&mut self.lists);
    }

    /// Whether [`JobLists::update`] has anything to do.
    pub(super) fn is_outdated(&self) -> bool {
        self.lists.iter().any(|list| !list.changed.is_empty())
    }
}

//! The jobs of the lists that clients ask for again and again, each list in its order.
//!
//! The first request for a list reads all jobs, in steps that delay no due job. From then on, every
//! record that changes a job also moves the job in these lists, so that the next request costs only
//! what it shows. Lists that nobody asks for are dropped. They are not part of the state.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::ApiView;
use super::attention;
use super::list::{JobQuery, Rank};
use super::run_query::RunQuery;
use crate::ident::JobId;
use crate::store::{JOBS_MAX, Job, StateChange};
use crate::time::Mono;

/// Most lists that are kept.
const LISTS_MAX: usize = 16;
/// Most jobs in all lists together, each of which takes about 120 bytes: two lists with as many
/// jobs as there may be.
const ENTRIES_MAX: usize = 2 * JOBS_MAX;
/// How long a list is kept after the last request for it.
const UNUSED_MAX: Duration = Duration::from_secs(60);
/// How much one call of [`JobLists::find`] reads: a job counts as one, and so does each of the runs
/// in its history that is looked at. This takes about a millisecond.
const READ_AT_ONCE: usize = 1_000;

/// Which jobs belong to a list, and in which order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ListQuery {
    /// For a list of jobs.
    Jobs(JobQuery),
    /// For a list of runs: the jobs that have some of them, in the order of the newest one.
    Runs(RunQuery),
    /// For the jobs that need someone, in the order of the time from which they do.
    Attention,
}

impl ListQuery {
    /// The place of `job` in the list; `None` if it does not belong to it. Adds the number of runs
    /// that were looked at to `read`.
    fn rank(&self, view: &ApiView<'_>, job: &Job, read: &mut usize) -> Option<Rank> {
        match self {
            Self::Jobs(query) => query.rank(view, job),
            Self::Runs(query) => query.rank(view, job, read),
            Self::Attention => attention::rank(view, job, read),
        }
    }

    /// Whether jobs move in this list without a record, when they are due.
    fn follows_clock(&self) -> bool {
        matches!(self, Self::Jobs(query) if query.is_by_next())
    }
}

/// The jobs of one list.
#[derive(Debug)]
pub(super) struct SortedJobs {
    query: ListQuery,
    ranks: BTreeMap<JobId, Rank>,
    order: BTreeSet<(Rank, JobId)>,
    /// The jobs from this one on are not read yet.
    unread: Option<JobId>,
    /// When a client last asked for the list.
    used: Cell<Mono>,
}

impl SortedJobs {
    fn new(query: &ListQuery, now: Mono) -> Self {
        Self {
            query: query.clone(),
            ranks: BTreeMap::new(),
            order: BTreeSet::new(),
            unread: Some(JobId(0)),
            used: Cell::new(now),
        }
    }

    /// The number of jobs.
    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// The jobs in order. Those with the number [`Rank::LAST`] come last in both directions.
    pub(super) fn ids(&self, descending: bool) -> Box<dyn Iterator<Item = JobId> + '_> {
        let last = (Rank::first(Rank::LAST), JobId(0));
        let id = |(_, id): &(Rank, JobId)| *id;
        if !descending {
            Box::new(self.order.iter().map(id))
        } else {
            let others = self.order.range(..&last).rev();
            Box::new(others.chain(self.order.range(&last..)).map(id))
        }
    }

    /// The jobs before the place `to`, in order.
    pub(super) fn before(&self, to: i64) -> impl DoubleEndedIterator<Item = (i64, JobId)> + '_ {
        let to = (Rank::first(to), JobId(0));
        self.order.range(..to).map(|(rank, id)| (rank.number, *id))
    }

    /// The jobs from the place `from` on, in order.
    pub(super) fn from(&self, from: i64) -> impl DoubleEndedIterator<Item = (i64, JobId)> + '_ {
        let from = (Rank::first(from), JobId(0));
        self.order.range(from..).map(|(rank, id)| (rank.number, *id))
    }

    /// Whether the list is complete, and each job has the place that it has now.
    fn is_ready(&self, view: &ApiView<'_>) -> bool {
        self.unread.is_none() && self.overdue(view).is_none()
    }

    /// The first job that was due since it got its place.
    fn overdue(&self, view: &ApiView<'_>) -> Option<JobId> {
        let (first, id) = self.order.first()?;
        let is_past = self.query.follows_clock() && first.number <= view.now.wall.second().0;
        is_past.then_some(*id)
    }

    /// Gives a job the place that it has now. Returns the number of runs that were looked at.
    fn update(&mut self, view: &ApiView<'_>, id: JobId) -> usize {
        let mut read = 0;
        let job = match self.query {
            ListQuery::Jobs(_) | ListQuery::Attention => view.state.job(id),
            ListQuery::Runs(_) => view.state.job_or_deleted(id),
        };
        let rank = job.and_then(|job| self.query.rank(view, job, &mut read));
        if self.ranks.get(&id) == rank.as_ref() {
            return read;
        }
        if let Some(before) = self.ranks.remove(&id) {
            self.order.remove(&(before, id));
        }
        if let Some(rank) = rank {
            self.order.insert((rank.clone(), id));
            self.ranks.insert(id, rank);
        }
        read
    }

    /// Reads the next jobs. Returns whether the list is ready.
    fn go_on(&mut self, view: &ApiView<'_>) -> bool {
        let mut read = 0;
        while read < READ_AT_ONCE {
            if let Some(from) = self.unread {
                let Some(job) = view.state.next_with_runs(from) else {
                    self.unread = None;
                    continue;
                };
                self.unread = Some(JobId(job.id.0 + 1));
                read += 1 + self.update(view, job.id);
            } else if let Some(id) = self.overdue(view) {
                read += 1 + self.update(view, id);
            } else {
                return true;
            }
        }
        self.is_ready(view)
    }
}

/// The lists that clients have asked for lately.
#[derive(Debug, Default)]
pub(super) struct JobLists {
    lists: Vec<SortedJobs>,
    /// The jobs that have changed since [`JobLists::update`] was called.
    changed: BTreeSet<JobId>,
}

impl JobLists {
    /// The list for `query`, if it is ready. Otherwise, call [`JobLists::find`] until it is.
    pub(super) fn get(&self, view: &ApiView<'_>, query: &ListQuery) -> Option<&SortedJobs> {
        let list = self.lists.iter().find(|list| list.query == *query)?;
        list.used.set(view.now.mono);
        list.is_ready(view).then_some(list)
    }

    /// Reads the next jobs for the list that `query` wants. Returns whether the list is ready.
    pub(super) fn find(&mut self, view: &ApiView<'_>, query: &ListQuery) -> bool {
        let at = self.lists.iter().position(|list| list.query == *query);
        let mut list = match at {
            Some(at) => self.lists.swap_remove(at),
            None => SortedJobs::new(query, view.now.mono),
        };
        list.used.set(view.now.mono);
        let is_ready = list.go_on(view);
        let entries = |lists: &[SortedJobs]| lists.iter().map(SortedJobs::len).sum::<usize>();
        while self.lists.len() >= LISTS_MAX || entries(&self.lists) + list.len() > ENTRIES_MAX {
            let oldest = self.lists.iter().enumerate().min_by_key(|(_, list)| list.used.get());
            let Some((oldest, _)) = oldest else { break };
            self.lists.swap_remove(oldest);
        }
        self.lists.push(list);
        is_ready
    }

    /// Notes what a record has changed. Call [`JobLists::update`] before the next request.
    pub(super) fn note(&mut self, change: &StateChange) {
        if self.lists.is_empty() {
            return;
        }
        match *change {
            StateChange::JobPut(job)
            | StateChange::JobDeleted(job)
            | StateChange::Cleared(job)
            | StateChange::Claimed(job, _)
            | StateChange::Ended(job, _)
            | StateChange::Completed(job, ..)
            | StateChange::Retried(job, _)
            | StateChange::Killed(job, _)
            | StateChange::Skipped(job)
            | StateChange::Void(Some(job)) => drop(self.changed.insert(job)),
            // These may change any job.
            StateChange::Members | StateChange::ClockCorrected | StateChange::Restored(_) => {
                self.forget();
            }
            StateChange::EpochStarted(_)
            | StateChange::Paused
            | StateChange::Checkpoint
            | StateChange::Staged
            | StateChange::Noted
            | StateChange::Unlinked(_)
            | StateChange::Void(None) => {}
        }
    }

    /// Gives the changed jobs their new ranks, and drops the lists that are no longer used.
    pub(super) fn update(&mut self, view: &ApiView<'_>) {
        let unused = view.now.mono;
        self.lists.retain(|list| unused.since(list.used.get()) < UNUSED_MAX);
        for id in std::mem::take(&mut self.changed) {
            for list in &mut self.lists {
                if list.unread.is_none_or(|unread| id < unread) {
                    list.update(view, id);
                }
            }
        }
    }

    /// The number of lists.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.lists.len()
    }

    /// Drops all lists, because any job may have changed. They are read again on request.
    pub(super) fn forget(&mut self) {
        self.lists.clear();
        self.changed.clear();
    }

    /// Whether [`JobLists::update`] has anything to do.
    pub(super) fn is_outdated(&self) -> bool {
        !self.changed.is_empty()
    }
}

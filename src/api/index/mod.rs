//! What a node keeps beside the state, so that lists and timelines cost only what they show.
//!
//! None of it is replicated or written to disk. It is read from the state when a client first
//! requests it, in steps that delay no due job, and is then kept up to date by each record.
//!
//! `job_lists` keeps lists of jobs, each in an `order`, or for `callbacks` in classes. `due_times`,
//! with its `due_counter`, and `ended_runs` keep the counts of the timeline, and `metadata_counts`
//! those of the metadata. `last_lines` is the exception: it is read only from records.

pub(super) mod callbacks;
pub(super) mod due_counter;
pub(super) mod due_times;
pub(super) mod ended_runs;
pub(super) mod job_lists;
pub(super) mod last_lines;
pub(super) mod metadata_counts;
pub(super) mod order;

use super::ApiView;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Record, State, StateChange};
use callbacks::Callbacks;
use due_times::{DueTimeCounts, Steps};
use ended_runs::EndedRuns;
use job_lists::{JobLists, ListQuery};
use last_lines::LastLines;
use metadata_counts::SharedMetadata;
use order::JobOrder;

/// What must be read from the state before a request can be served.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Need {
    /// The jobs of a list.
    List(Box<ListQuery>),
    /// The numbers of ended runs.
    EndedRuns,
    /// The numbers of runs and due times in these steps.
    Timeline(Steps),
    /// The number of jobs that are due in this second.
    Second(Steps),
    /// The numbers of jobs by their metadata.
    Metadata,
}

/// What a task waits for.
#[derive(Debug)]
pub(super) enum Pending {
    /// The next turn, because its budget is spent.
    Turn,
    /// A part of the [`Overview`].
    Cache(Need),
}

impl From<Need> for Pending {
    fn from(need: Need) -> Self {
        Self::Cache(need)
    }
}

/// What was read from the state for the latest requests.
#[derive(Debug, Default)]
pub struct Overview {
    pub(super) lists: JobLists,
    pub(super) ended: EndedRuns,
    pub(super) due: DueTimeCounts,
    pub(super) due_at_once: DueTimeCounts,
    pub(super) metadata: SharedMetadata,
    pub(super) last_lines: LastLines,
}

impl Overview {
    /// The jobs of a list, if it is up to date.
    pub(super) fn list(&self, view: &ApiView<'_>, query: ListQuery) -> Result<&JobOrder, Pending> {
        self.lists.get(view, &query).ok_or_else(|| Need::List(query.into()).into())
    }

    /// The same for a list of callbacks.
    pub(super) fn callbacks(
        &self,
        view: &ApiView<'_>,
        query: ListQuery,
    ) -> Result<&Callbacks, Pending> {
        self.lists.callbacks(view, &query).ok_or_else(|| Need::List(query.into()).into())
    }

    /// Reads the next part of `need`. Returns whether it is complete.
    pub(super) fn fill(&mut self, view: &ApiView<'_>, need: &Need, budget: &mut Budget) -> bool {
        match need {
            // Due times are known only when all schedules are read.
            _ if view.scheduler.is_behind() => false,
            Need::List(query) => self.lists.fill(view, query, budget),
            Need::EndedRuns => self.ended.step(view, budget),
            Need::Timeline(steps) => {
                self.ended.step(view, budget) && self.due.fill(view, steps, budget)
            }
            Need::Second(steps) => self.due_at_once.fill(view, steps, budget),
            Need::Metadata => self.metadata.fill(view, budget),
        }
    }

    /// Reads the record that is applied next, for what the state does not keep of it.
    pub fn note_record(&mut self, state: &State, record: &Record) {
        if let Record::Finished(finished) = record {
            self.last_lines.note(state, finished);
        }
    }

    /// Whether [`Overview::free_garbage`] has anything to do.
    pub fn has_garbage(&self) -> bool {
        self.lists.has_garbage()
    }

    /// Takes a step to free the lists that were dropped.
    pub fn free_garbage(&mut self) {
        self.lists.free_garbage(&mut Budget::step());
    }

    /// Must be called for each record that is applied, with the state after it.
    pub fn note(&mut self, state: &State, change: &StateChange) {
        self.lists.note(state, change);
        self.ended.note(state);
        self.due.note(change);
        self.due_at_once.note(change);
    }

    /// Whether [`Overview::update`] has anything to do.
    pub fn is_outdated(&self) -> bool {
        self.lists.is_outdated()
    }

    /// Must be called after [`Overview::note`], before the next request.
    pub fn update(&mut self, view: &ApiView<'_>) {
        self.lists.update(view);
    }

    /// Must be called when the due times of any job may have changed without a record.
    pub fn forget(&mut self) {
        self.lists.forget();
        self.due.forget();
        self.due_at_once.forget();
    }
}

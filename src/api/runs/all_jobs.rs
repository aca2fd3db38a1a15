//! The runs of all jobs in one list, newest first.
//!
//! The order is that of the claims, as in the list of one job. The list asks only those jobs whose
//! newest run is on the page, see [`crate::index::job_lists`].

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bellwether_base::ident::JobId;
use bellwether_scheduler::schedule::Budget;

use super::history::newest_first;
use super::query::{RunQuery, group};
use super::{RunList, existing_job};
use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::index::order::{OrderSnapshot, Rank, RankedJob};
use crate::response::incremental;
use crate::response::incremental::{next_within, once};
use crate::response::paging::{Page, PageWindow};
use crate::response::stream::ExecutionItem;
use crate::router::params::JOB;
use crate::{ApiError, ApiView, Call, Handled};

/// Most runs in one response, and how many it has if the query does not say.
const RUNS_MAX: usize = 10_000;
const RUNS_DEFAULT: usize = 1_000;

/// Lists the runs of all jobs.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let page = Page::limited(call, RUNS_DEFAULT, RUNS_MAX)?;
    let mut newest = NewestRuns::new(RunQuery::of(call)?, page);
    if let Some(name) = call.text(&JOB) {
        let jobs: Vec<_> = jobs_named(call, name)?
            .into_iter()
            .map(|id| RankedJob { number: Rank::LAST, id })
            .collect();
        newest.jobs = Some(jobs.into());
    }
    let list = RunList::of(call, false)?;
    Ok(incremental::start(call.view, move |view, budget| {
        let PageWindow { items, total } = newest.step(view, budget)?;
        Ok(list.respond(items, total))
    }))
}

/// The job `name`, or else the jobs of the groups with that name.
pub(crate) fn jobs_named(call: &Call<'_>, name: &str) -> Result<Vec<JobId>, ApiError> {
    let unknown = match existing_job(call, name) {
        Ok(job) => return Ok(vec![job.id]),
        Err(unknown) => unknown,
    };
    let view = call.view;
    let mut jobs: Vec<JobId> = view.state.jobs_of_section(name).collect();
    jobs.retain(|id| view.job(*id).is_some());
    if jobs.is_empty() { Err(unknown) } else { Ok(jobs) }
}

/// Finds the runs of one page in steps.
pub(crate) struct NewestRuns {
    wanted: RunQuery,
    page: Page,
    /// The jobs that are still to be read, each with the group of its newest run, newest first.
    jobs: Option<OrderSnapshot>,
    /// The newest runs so far, as many as the page needs: by group, then in the order of reading.
    found: BTreeMap<(Reverse<i64>, usize), (JobId, ExecutionItem)>,
    read: usize,
}

impl NewestRuns {
    pub(crate) fn new(wanted: RunQuery, page: Page) -> Self {
        Self { wanted, page, jobs: None, found: BTreeMap::new(), read: 0 }
    }

    /// Reads the next jobs. The last step returns the runs of the page, newest first.
    pub(crate) fn step(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
    ) -> Result<PageWindow<(JobId, ExecutionItem)>, Pending> {
        loop {
            let jobs = once(&mut self.jobs, || {
                let jobs = view.overview.list(view, ListQuery::Runs(self.wanted.for_jobs()))?;
                Ok(jobs.snapshot(0..jobs.len()).reversed())
            })?;
            let next = next_within(budget, jobs)?.filter(|job| self.has_room(job.number));
            let Some(RankedJob { number: newest, id }) = next else {
                return Ok(self.page.window(self.found.values().copied()));
            };
            budget.spend(1);
            self.read_job(view, id, newest, budget);
        }
    }

    /// Whether a run of this group is among the newest so far.
    fn has_room(&self, group: i64) -> bool {
        let oldest = self.found.last_key_value().map(|(&(Reverse(oldest), _), _)| oldest);
        self.found.len() < self.page.items_needed() || Some(group) > oldest
    }

    /// Adds the wanted runs of a job, except those after `newest`, which came during the search.
    fn read_job(&mut self, view: &ApiView<'_>, id: JobId, newest: i64, budget: &mut Budget) {
        let Some(job) = view.job_or_deleted(id) else { return };
        let mut follows = self.wanted.follows(view);
        let is_hidden = self.wanted.hides(job);
        for shown in newest_first(job) {
            budget.scan_entries(1);
            let group = group(&shown);
            if !self.has_room(group) {
                return;
            }
            let is_taken = group <= newest && self.wanted.takes(view, job, &shown);
            if is_taken && !is_hidden(&shown, budget) && follows(&shown) {
                budget.spend(1);
                self.read += 1;
                self.found.insert((Reverse(group), self.read), (id, ExecutionItem::of(&shown)));
                if self.found.len() > self.page.items_needed() {
                    self.found.pop_last();
                }
            }
        }
    }
}

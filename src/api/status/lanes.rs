//! The timeline with a lane for each job, which shows overlaps and gaps.
//!
//! A dashboard requests this twice a minute. The order of the jobs is kept from one request to the
//! next, see [`crate::index::job_lists`], so a request reads only the histories that it shows.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{GroupName, Job, SKIPS_MAX};

use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::index::order::{JobOrder, OrderSnapshot};
use crate::response::etag::TaggedReply;
use crate::response::incremental::{self, next_within, once};
use crate::response::paging::Page;
use crate::router::params::{GROUPED, JOB};
use crate::runs::render::HistoryEntry;
use crate::status::attention::JobAlerts;
use crate::status::period::{EMPTY, Period, Severity};
use crate::status::problems::needing_attention;
use crate::types::{DueSpan, Lane, Lanes, RunSpan};
use crate::{ApiView, Call, Handled};

/// Most lanes in a response, and how many it has if the query does not say.
pub(crate) const LANES_MAX: usize = 200;
const LANES_DEFAULT: usize = 20;
/// Most runs in a lane, and most due times. If there are more, all that start in the same slot of
/// the period become one span.
pub(crate) const SPANS_MAX: usize = 100;

/// Shows the runs and due times of each job or group, those with problems first, then
/// those with long runs, and empty lanes last.
pub(crate) fn show(call: &Call<'_>) -> Handled {
    let period = Period::of(call)?;
    let page = Page::limited(call, LANES_DEFAULT, LANES_MAX)?;
    let is_grouped = call.has(&GROUPED);
    let one = call.text(&JOB).map(|name| call.job_named(name)).transpose()?;
    let mut chosen = one.map(|job| Chosen { ids: page.cut([job.id]), jobs: 1, is_last: true });
    let responder = TaggedReply::of(call);
    let mut alerting = None;
    let mut search = None;
    let mut lanes: Vec<Lane> = Vec::new();
    // The jobs that are still to be added to the last lane.
    let mut others = Vec::new().into_iter();
    Ok(incremental::start(call.view, move |view, budget| {
        let Chosen { ids, jobs, is_last } = once(&mut chosen, || {
            let search = once(&mut search, || {
                let alerting = once(&mut alerting, || needing_attention(view))?.clone();
                let all = view.overview.list(view, ListQuery::Lanes(period.in_whole_hours()))?;
                Ok(LaneSearch::new(alerting, all, is_grouped))
            })?;
            search.step(view, period, page, budget)
        })?;
        loop {
            while let Some(id) = next_within(budget, &mut others)? {
                if let Some((job, last)) = view.job(id).zip(lanes.last_mut()) {
                    add_to_group(last, lane(view, job, period, budget), period);
                }
            }
            let Some(id) = ids.pop_front() else { break };
            let Some(job) = view.job(id) else { continue };
            let mut first = lane(view, job, period, budget);
            if is_grouped && let Some(group) = view.state.group_of(id) {
                let rest = view.state.jobs_of_group(group).filter(|other| *other != id);
                others = Vec::from_iter(rest.filter(|id| view.job(*id).is_some())).into_iter();
                if others.len() > 0 {
                    first.job_name = group.section.clone().into();
                    first.jobs = 1;
                }
            }
            lanes.push(first);
        }
        let with_lane: usize = lanes.iter().map(|lane| lane.jobs.max(1)).sum();
        let shown = Lanes {
            from: period.from.wall(),
            until: period.until.wall(),
            jobs: *jobs,
            omitted_jobs: jobs.saturating_sub(with_lane),
            rest_empty: *is_last,
            lanes: std::mem::take(&mut lanes),
        };
        Ok(responder.json(shown.to_json(), None))
    }))
}

/// The jobs of one page, each the first of its lane.
struct Chosen {
    ids: VecDeque<JobId>,
    /// The number of all jobs.
    jobs: usize,
    /// Whether later pages have only empty lanes.
    is_last: bool,
}

/// Finds the jobs of one page, in steps.
struct LaneSearch {
    alerting: OrderSnapshot,
    /// The list is that of whole hours, so these may still have nothing in the period itself.
    candidates: OrderSnapshot,
    all: OrderSnapshot,
    jobs: usize,
    is_grouped: bool,
    seen_jobs: BTreeSet<JobId>,
    seen_groups: BTreeSet<Rc<GroupName>>,
    found: Vec<JobId>,
}

impl LaneSearch {
    fn new(alerting: OrderSnapshot, all: &JobOrder, is_grouped: bool) -> Self {
        Self {
            alerting,
            candidates: all.snapshot(0..all.count_before(EMPTY)),
            all: all.snapshot(0..all.len()),
            jobs: all.len(),
            is_grouped,
            seen_jobs: BTreeSet::new(),
            seen_groups: BTreeSet::new(),
            found: Vec::new(),
        }
    }

    fn step(
        &mut self,
        view: &ApiView<'_>,
        period: Period,
        page: Page,
        budget: &mut Budget,
    ) -> Result<Chosen, Pending> {
        let mut is_last = false;
        while self.found.len() < page.items_needed() {
            let id = if let Some(next) = next_within(budget, &mut self.alerting)? {
                next.id
            } else if let Some(next) = self.candidates.next() {
                budget.spend(1);
                if view.job(next.id).is_none_or(|job| period.is_empty_for(view, job, budget)) {
                    continue;
                }
                next.id
            } else {
                is_last = true;
                let Some(next) = self.all.next() else { break };
                next.id
            };
            budget.scan_entries(2);
            let is_first = match view.state.group_of(id) {
                Some(group) if self.is_grouped => self.seen_groups.insert(Rc::clone(group)),
                Some(_) | None => self.seen_jobs.insert(id),
            };
            if is_first {
                self.found.push(id);
            }
        }
        Ok(Chosen { ids: page.cut(self.found.drain(..)), jobs: self.jobs, is_last })
    }
}

fn lane(view: &ApiView<'_>, job: &Job, period: Period, budget: &mut Budget) -> Lane {
    let mut spans: Vec<_> = period.runs(view, job, budget).collect();
    budget.spend(spans.len());
    spans.stable_sort_by_key(|run| (run.start, run.shown.group(), run.shown.attempt()));
    let has_bad_run = spans.iter().any(|run| run.severity() >= Severity::Missed);
    let mut runs: Vec<RunSpan> = spans.iter().map(|run| run.object(view)).collect();
    if runs.len() > SPANS_MAX {
        merge_runs(&mut runs, period);
    }
    Lane {
        job_name: job.name.to_string().into(),
        jobs: 0,
        problem: JobAlerts::of(view, job, budget).is_some() || has_bad_run,
        disabled: job.facts.disabled,
        complete_since: complete_since(view, job).filter(|since| *since > period.from.wall()),
        runs,
        due: due_times(view, job, period, budget),
    }
}

/// Adds the lane of a further job to that of its group.
fn add_to_group(group: &mut Lane, job: Lane, period: Period) {
    group.jobs += 1;
    group.problem |= job.problem;
    group.disabled &= job.disabled;
    group.complete_since = group.complete_since.max(job.complete_since);
    group.runs.extend(job.runs);
    group.runs.stable_sort_by_key(|run| run.start);
    merge_runs(&mut group.runs, period);
    group.due.extend(job.due);
    group.due.stable_sort_by_key(|times| times.start);
    group.due.dedup_by(|later, times| {
        let is_same_slot = period.is_same_slot(times.start, later.start);
        if is_same_slot {
            times.end = times.end.max(later.end);
            times.count += later.count;
        }
        is_same_slot
    });
}

/// Merges the spans that start in the same slot. The merged span shows the worst of them.
fn merge_runs(runs: &mut Vec<RunSpan>, period: Period) {
    let severity = |run: &RunSpan| run.state.known().map(|it| Severity::of(it, run.superseded));
    runs.dedup_by(|later, run| {
        if !period.is_same_slot(run.start, later.start) {
            return false;
        }
        let start = run.start;
        let end = run.end.zip(later.end).map(|(one, other)| one.max(other));
        let count = run.count + later.count;
        let worst = if severity(later) >= severity(run) { later } else { &mut *run };
        *run = RunSpan { start, end, count, ..std::mem::take(worst) };
        true
    });
}

/// The time before which the history of `job` may have dropped runs; `None` if it has all.
fn complete_since(view: &ApiView<'_>, job: &Job) -> Option<Wall> {
    let mut runs = 0;
    let mut fires = 0;
    let mut oldest = None::<HistoryEntry<'_>>;
    for run in job.newest_executions().map(HistoryEntry::Run) {
        runs += 1;
        if oldest.is_none_or(|newer| newer.group() != run.group()) {
            fires += 1;
        }
        oldest = Some(run);
    }
    let counts = job.counts();
    let last_end = counts.last_success.max(counts.last_error);
    let of_runs = match oldest {
        Some(oldest) => {
            // The counts of a job leave out retried attempts, which the history has. Comparing the
            // two may therefore not reveal that runs were dropped.
            let is_full = fires >= u64::from(job.facts.keep)
                || runs < counts.success_count + counts.error_count;
            if is_full && last_end.is_some() { Some(oldest.started_at(view)) } else { None }
        }
        // A restore brings the counts without the runs.
        None => last_end,
    };
    let oldest_skip = job.skips().nth_back(SKIPS_MAX - 1);
    of_runs.max(oldest_skip.map(|entry| entry.skip.first.wall()))
}

/// The due times of `job` in the period that will run.
fn due_times(view: &ApiView<'_>, job: &Job, period: Period, budget: &mut Budget) -> Vec<DueSpan> {
    let Some(times) = view.scheduler.coming_runs(view.state, job) else { return Vec::new() };
    let mut after = period.before_coming(view);
    let is_merged = times.count(after, period.until) > SPANS_MAX as u64;
    let mut spans = Vec::new();
    while let Some(due) = times.next_after(after).filter(|due| *due <= period.until) {
        budget.spend(2 * (1 + times.search_cost()));
        after = if is_merged { period.slot_end(due).min(period.until) } else { due };
        let count = 1 + times.count(due, after);
        let end = if count > 1 { after } else { due };
        spans.push(DueSpan { start: due.wall(), end: end.wall(), count });
    }
    spans
}

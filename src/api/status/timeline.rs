//! Routes that show when runs of all jobs were and will be, and which jobs need attention.

use bellwether_base::ident::JobId;
use bellwether_cron::duration;
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::FinalState;

use super::attention::JobAlerts;
use super::problems::needing_attention;
use crate::index::due_counter::{TooMuchWork, add};
use crate::index::due_times::{DueCounts, Steps};
use crate::index::ended_runs::{EndedRuns, RETRIED};
use crate::index::job_lists::ListQuery;
use crate::index::order::{OrderSnapshot, RankedJob};
use crate::index::{Need, Pending};
use crate::response::etag::TaggedReply;
use crate::response::incremental;
use crate::response::incremental::{Outcome, next_within, once};
use crate::response::paging::{JobQuery, Page, PageWindow};
use crate::router::params::{FREQUENT, JOB, STEP};
use crate::types::{Timeline, TimelineStep};
use crate::{ApiError, ApiView, Call, Handled};

/// Most jobs in one response of [`attention`].
const ATTENTION_MAX: usize = 1_000;

/// Divides a time into equal steps, and shows for each step how many runs have succeeded, failed
/// and so on, and how many due times are still to come.
pub(crate) fn show(call: &Call<'_>) -> Handled {
    let steps = Steps::of(call, &STEP)?;
    let frequent = call.word(&FREQUENT)?.map(|word| word == "true");
    if let Some(name) = call.text(&JOB) {
        return of_job(call, steps, name);
    }
    if call.view.scope.is_limited() {
        return of_scope(call, steps, frequent);
    }
    let responder = TaggedReply::of(call);
    Ok(incremental::start(call.view, move |view, _| {
        let ended = &view.overview.ended;
        let counted = if ended.is_read() { view.overview.due.get(view, &steps) } else { None };
        let Ok(due) = counted.ok_or(Need::Timeline(steps))? else { return Ok(too_much_work()) };
        let mut timeline = timeline(&steps, ended, frequent, &due.of(frequent));
        timeline.frequent_jobs = Some(due.frequent_jobs);
        Ok(responder.json(timeline.to_json(), None))
    }))
}

/// The timeline for a caller with a scope. It reads the histories, because the node's counts are
/// only for all jobs together.
fn of_scope(call: &Call<'_>, steps: Steps, frequent: Option<bool>) -> Handled {
    let responder = TaggedReply::of(call);
    let mut due = DueCounts::new(call.view, &steps);
    let mut ended = EndedRuns::default();
    let mut unread = None;
    Ok(incremental::start(call.view, move |view, budget| {
        // Due times are known only when all schedules are read.
        if view.scheduler.is_behind() {
            return Err(Pending::Turn);
        }
        let unread = once(&mut unread, || Ok(jobs_in_scope(view)?.peekable()))?;
        while let Some(&id) = unread.peek() {
            if budget.is_spent() {
                return Err(Pending::Turn);
            }
            if let Some(job) = view.job(id) {
                match due.add_job(view, job, budget) {
                    Ok(true) => {}
                    Ok(false) => return Err(Pending::Turn),
                    Err(TooMuchWork) => return Ok(too_much_work()),
                }
            }
            if let Some(job) = view.state.job_or_deleted(id)
                && view.selects_within(job, budget)
            {
                ended.add_job(view.state, job, budget);
            }
            unread.next();
        }
        let mut timeline = timeline(&steps, &ended, frequent, &due.of(frequent));
        timeline.frequent_jobs = Some(due.frequent_jobs);
        Ok(responder.json(timeline.to_json(), None))
    }))
}

/// The jobs in the scope, and all deleted ones. The list is kept, so that a request for a few jobs
/// does not pass a million callbacks each time.
fn jobs_in_scope(view: &ApiView<'_>) -> Result<impl Iterator<Item = JobId> + use<>, Pending> {
    let jobs = view.overview.list(view, ListQuery::Jobs(JobQuery::by_next()))?;
    let deleted = Vec::from_iter(view.state.deleted_jobs().map(|job| job.id));
    Ok(jobs.snapshot(0..jobs.len()).map(|job| job.id).chain(deleted))
}

fn of_job(call: &Call<'_>, steps: Steps, name: &str) -> Handled {
    let id = call.job_named(name)?.id;
    let responder = TaggedReply::of(call);
    let mut counter = steps.counter(call.view);
    Ok(incremental::start(call.view, move |view, budget| {
        let mut due = steps.zeros();
        let mut ended = EndedRuns::default();
        if let Some(job) = view.job_or_deleted(id) {
            let times = view.scheduler.coming_runs(view.state, job);
            let Ok(counts) = counter.count(job, times, budget) else { return Ok(too_much_work()) };
            add(&mut due, &counts.ok_or(Pending::Turn)?);
            ended = EndedRuns::of_job(view.state, job, budget);
        }
        Ok(responder.json(timeline(&steps, &ended, None, &due).to_json(), None))
    }))
}

pub(super) fn too_much_work() -> Outcome {
    Outcome::Response(ApiError::from(TooMuchWork).into())
}

fn timeline(steps: &Steps, ended: &EndedRuns, frequent: Option<bool>, due: &[u64]) -> Timeline {
    let step = |(number, &due): (i64, &u64)| {
        let counts = ended.between(steps.start(number), steps.start(number + 1), frequent);
        let count = |outcome: FinalState| counts[usize::from(outcome.kind())];
        TimelineStep {
            at: steps.start(number).wall(),
            succeeded: count(FinalState::Succeeded),
            failed: count(FinalState::Failed),
            timed_out: count(FinalState::TimedOut),
            killed: count(FinalState::Killed),
            lost: count(FinalState::Lost),
            skipped: count(FinalState::Skipped),
            missed: count(FinalState::Missed),
            retried: counts[RETRIED],
            due,
        }
    };
    Timeline {
        from: steps.start(0).wall(),
        step: duration::format(steps.length()).into(),
        complete_since: ended.complete_since(),
        frequent_jobs: None,
        steps: (0..).zip(due).map(step).collect(),
    }
}

/// Lists the jobs that are failing, late or long, the newest problem first.
pub(crate) fn attention(call: &Call<'_>) -> Handled {
    let mut alerts = AlertList::new(Page::limited(call, ATTENTION_MAX, ATTENTION_MAX)?);
    let responder = TaggedReply::of(call);
    Ok(incremental::start(call.view, move |view, budget| {
        let PageWindow { items: found, total } = alerts.step(view, budget)?;
        let items: Vec<_> = found.iter().map(JobAlerts::object).collect();
        Ok(responder.json(items.to_json(), total))
    }))
}

/// Finds a page of the jobs that are failing, late or long, in steps.
pub(super) struct AlertList {
    page: Page,
    /// The jobs that are still to be read.
    jobs: Option<OrderSnapshot>,
    found: Vec<JobAlerts>,
}

impl AlertList {
    pub(crate) fn new(page: Page) -> Self {
        Self { page, jobs: None, found: Vec::new() }
    }

    /// Reads the next jobs. The last step returns the page.
    pub(crate) fn step(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
    ) -> Result<PageWindow<JobAlerts>, Pending> {
        let jobs = once(&mut self.jobs, || needing_attention(view))?;
        while self.found.len() < self.page.items_needed() {
            let Some(RankedJob { id, .. }) = next_within(budget, jobs)? else { break };
            budget.spend(1);
            let Some(job) = view.job(id) else { continue };
            self.found.extend(JobAlerts::of(view, job, budget));
        }
        Ok(self.page.window(self.found.drain(..)))
    }
}

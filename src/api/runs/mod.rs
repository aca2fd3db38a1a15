//! Routes for executions.
//!
//! `all_jobs` lists the runs of all jobs, and `output` serves the output of one. A `query` selects
//! runs from the `history` of a job. `render` makes an object of each, with its `activity`, the
//! `holders` of its lock, or the `contact` with its node. `outcomes` shows what has become of each
//! due time, and `rerun` repeats those that lack a success. `leftovers` lists and ends the
//! processes of ended runs. Incidents keep some runs that the history has `dropped`.
//! `resolution` says what has followed a failure.

pub(super) mod activity;
pub(super) mod all_jobs;
pub(super) mod contact;
pub(super) mod dropped;
pub(super) mod history;
pub(super) mod holders;
pub(super) mod leftovers;
pub(super) mod outcomes;
pub(super) mod output;
pub(super) mod query;
pub(super) mod render;
pub(super) mod rerun;
mod resolution;

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use super::error::{ApiError, ErrorCode};
use super::index::Pending;
use super::response::etag::TaggedReply;
use super::response::fields::Fields;
use super::response::fingerprint::Print;
use super::response::incremental::{Outcome, next_within};
use super::response::paging::Page;
use super::response::stream::{ExecutionItem, Items, ResponseStream};
use super::response::{fingerprint, incremental};
use super::router::params::{END, OPEN_RUN_SORT, OUTPUT_MAX, RUN_SORT};
use super::types;
use super::{ApiAction, ApiView, Call, Handled};
use bellwether_base::ident::{Index, JobId, RunId};
use bellwether_base::sort::StableSort;
use bellwether_cron::civil::format_utc;
use bellwether_http::{Body, Response};
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Execution, Job, Member};
use history::{id_of, newest_first};
use query::states;
use render::{HistoryEntry, Style};

/// How many outcomes a response has by default, and at most.
const OUTCOMES_DEFAULT: usize = 100;
const OUTCOMES_MAX: usize = 1_000;

/// Lists the executions of a job, newest first.
pub(super) fn list(call: &Call<'_>) -> Handled {
    let job = existing_job(call, call.segment(0))?;
    let wanted = states(call)?;
    let page = Page::of(call, true)?;
    let mut found: Vec<HistoryEntry<'_>> =
        newest_first(job).filter(|item| wanted.contains(&item.state(call.view))).collect();
    // This puts the executions in the order of their claims. The sort below is stable, so
    // executions with equal values keep this order.
    found.reverse();
    let view = call.view;
    match call.word(&RUN_SORT)? {
        Some("started_at") => found.stable_sort_by_key(|item| item.started_at(view)),
        Some("finished_at") => found.stable_sort_by_key(HistoryEntry::finished_at),
        Some("attempt") => found.stable_sort_by_key(HistoryEntry::attempt),
        Some("state") => found.stable_sort_by_key(|item| item.state(view).name()),
        _ => {
            found.stable_sort_by_key(|item| (item.group(), item.attempt()));
        }
    }
    if page.descending {
        found.reverse();
    }
    let total = found.len();
    let found = found.iter().map(|item| (job.id, ExecutionItem::of(item)));
    Ok(RunList::of(call, false)?.into_action(view, page.cut(found), total))
}

/// Lists the outcomes of the due times of a job, newest first.
pub(super) fn list_outcomes(call: &Call<'_>) -> Handled {
    let job = existing_job(call, call.segment(0))?;
    let page = Page::limited(call, OUTCOMES_DEFAULT, usize::MAX)?;
    if page.positions(usize::MAX).len() > OUTCOMES_MAX {
        return Err(END.invalid(format!("must be at most {OUTCOMES_MAX} more than _start")));
    }
    let fields = Fields::of(call, types::DueTimeOutcome::keys())?;
    let window = page.window(job.due_times());
    let total = window.total;
    let shown = window.items.iter().filter_map(|due| outcomes::object(call.view, job, due));
    let mut body = Vec::new();
    fields.put_array(shown.map(|object| object.to_json()), &mut body);
    let responder = TaggedReply::of(call);
    Ok(incremental::start(call.view, move |_, _| {
        Ok(responder.json(std::mem::take(&mut body), total))
    }))
}

/// Shows the execution with the given id.
pub(super) fn show(call: &Call<'_>) -> Handled {
    let (job, found) = find_named(call, call.segment(0), call.segment(1))?;
    single(call, job, &found)
}

/// The execution `id` of the job `name`, or of a deleted job that had this name.
///
/// # Errors
/// 404 if it is in none of their histories or incidents.
pub(super) fn find_named<'a>(
    call: &Call<'a>,
    name: &str,
    id: &str,
) -> Result<(&'a Job, HistoryEntry<'a>), ApiError> {
    let view = call.view;
    let group = group_in(id);
    let deleted = view.deleted_named(name);
    // The id of a job is the index of the record that created it, which precedes all its claims.
    // The record of a job that is stored too late also has its miss.
    let older = |job: &&Job| Some(Index(job.id.0)) <= group;
    let owner = deleted.chain(view.job_named(name)).filter(older).last();
    let is_meant =
        |shown: &HistoryEntry<'_>| Some(shown.group()) == group && id_of(view, shown) == id;
    let found = owner.and_then(|job| {
        let moved = || moved_from(view, job, id).map(HistoryEntry::Run);
        let kept = || dropped::find(view, job, id).map(HistoryEntry::Run);
        Some((job, newest_first(job).find(is_meant).or_else(moved).or_else(kept)?))
    });
    found.ok_or_else(|| {
        let referral = owner.and_then(|job| dropped::refer_to_last(view, job, id));
        referral.or_else(|| existing_job(call, name).err()).unwrap_or_else(unknown)
    })
}

/// The run that may have had the id `id` before it moved.
pub(super) fn moved_from(view: &ApiView<'_>, job: &Job, id: &str) -> Option<Execution> {
    let group = group_in(id)?;
    let (node, attempt) = id.split_once('-')?.1.rsplit_once('-')?;
    let is_named = |member: &Member| view.state.name_at(member.id, group) == Some(node);
    let number: u32 = attempt.parse().ok()?;
    if number.to_string() != attempt || !view.state.members().any(is_named) {
        return None;
    }
    job.moved_execution(group, number)
}

/// The job `name`.
///
/// # Errors
/// 404, which says who deleted the job and when, if that is known.
pub(super) fn existing_job<'a>(call: &Call<'a>, name: &str) -> Result<&'a Job, ApiError> {
    call.job_named(name).map_err(|error| {
        let deleted = call.view.deleted_named(name).last();
        let Some(deletion) = deleted.and_then(Job::deletion) else { return error };
        let at = format_utc(deletion.until.second().wall());
        let who = &deletion.actor;
        let message = format!("{}; it was deleted at {at} by {who}", error.message);
        ApiError::new(error.code, message).of_job(name)
    })
}

/// The group with which the id of an execution begins.
pub(super) fn group_in(id: &str) -> Option<Index> {
    id.split_once('-')?.0.parse().ok().map(Index)
}

/// The response if the job has no execution with the given id.
pub(super) fn unknown() -> ApiError {
    let message = "the job has no execution of this id, or it is no longer kept";
    ApiError::new(ErrorCode::NotFound, message)
}

/// The response with one execution of `job` and its output.
pub(super) fn single(call: &Call<'_>, job: &Job, found: &HistoryEntry<'_>) -> Handled {
    let items = Items::Executions([(job.id, ExecutionItem::of(found))].into(), style(call, false)?);
    let stream = ResponseStream::new(items).single();
    Ok(ApiAction::Stream(Response::new(200, Body::Empty), Box::new(stream)))
}

/// Lists all open runs of the cluster, oldest first. The list includes runs that were given up as
/// lost but are still alive.
pub(super) fn busy(call: &Call<'_>) -> Handled {
    let page = Page::of(call, false)?;
    let list = RunList::of(call, true)?;
    let is_by_name = call.word(&OPEN_RUN_SORT)? == Some("job_name");
    let mut open = OpenRunList::default();
    Ok(incremental::start(call.view, move |view, budget| {
        Ok(busy_page(open.step(view, budget)?, page, is_by_name, list.clone()))
    }))
}

fn busy_page(runs: &[(RunId, JobId)], page: Page, is_by_name: bool, list: RunList) -> Outcome {
    let total = runs.len();
    let mut positions = page.positions(total);
    if page.descending {
        positions = total - positions.end..total - positions.start;
    }
    let mut items = VecDeque::new();
    let push = if page.descending { VecDeque::push_front } else { VecDeque::push_back };
    if !is_by_name {
        for &(run, job) in runs.iter().take(positions.end).skip(positions.start) {
            push(&mut items, (job, ExecutionItem::Run(run)));
        }
        return list.respond(items, Some(total));
    }
    let mut unsorted = Vec::from(runs).into_iter();
    let mut sorted = BTreeSet::new();
    let mut unread = 0..total;
    Outcome::Next(Box::new(move |view, budget| {
        while let Some((run, job)) = next_within(budget, &mut unsorted)? {
            budget.spend(2);
            let name = view.state.job_or_deleted(job).map(|job| Rc::clone(&job.name));
            sorted.insert((name, run, job));
        }
        while let Some(at) = next_within(budget, &mut unread)? {
            budget.spend(1);
            if let Some((_, run, job)) = sorted.pop_first()
                && positions.contains(&at)
            {
                push(&mut items, (job, ExecutionItem::Run(run)));
            }
        }
        Ok(list.respond(std::mem::take(&mut items), Some(total)))
    }))
}

/// Finds the open runs in the scope, and those that were given up as lost but are still alive.
#[derive(Default)]
pub(super) struct OpenRunList {
    /// `None` before the first step.
    unread: Option<std::vec::IntoIter<(RunId, JobId)>>,
    found: Vec<(RunId, JobId)>,
}

impl OpenRunList {
    /// The last step returns those that were open at the first one, oldest first.
    pub(super) fn step(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
    ) -> Result<&[(RunId, JobId)], Pending> {
        let unread = self.unread.get_or_insert_with(|| all_open_runs(view).into_iter());
        if !view.scope.is_limited() {
            return Ok(unread.as_slice());
        }
        while let Some((run, id)) = next_within(budget, unread)? {
            let job = view.state.job_or_deleted(id);
            if job.is_some_and(|job| view.selects_within(job, budget)) {
                self.found.push((run, id));
            }
        }
        Ok(&self.found)
    }
}

fn all_open_runs(view: &ApiView<'_>) -> Vec<(RunId, JobId)> {
    let mut found =
        view.state.lost_runs().filter(|&(run, _)| view.is_still_running(run)).peekable();
    let mut open = view.state.open_runs().peekable();
    // Run ids increase with the time of the claim.
    let merged = std::iter::from_fn(move || {
        found.next_if(|lost| open.peek().is_none_or(|open| lost < open)).or_else(|| open.next())
    });
    merged.collect()
}

/// How a client wants a list of runs.
#[derive(Clone)]
pub(super) struct RunList {
    fields: Fields,
    style: Style,
    responder: TaggedReply,
}

impl RunList {
    /// Reads the query. `contact` is that of [`Style`].
    ///
    /// # Errors
    /// 400 for an invalid parameter.
    pub(super) fn of(call: &Call<'_>, contact: bool) -> Result<Self, ApiError> {
        let style = style(call, contact)?;
        let fields = Fields::of(call, types::Execution::keys())?;
        // Without these keys, no output need be read from the disk.
        let is_read = ["output", "output_truncated", "reason"].iter().any(|key| fields.has(key));
        let output_max = if is_read { style.output_max } else { Some(0) };
        let style = Style {
            output_max,
            usual: fields.names("usual_ms"),
            reason: fields.has("reason"),
            resolution: ["resolution", "acknowledged_by", "acknowledged_reason"]
                .iter()
                .any(|key| fields.names(key)),
            ..style
        };
        Ok(Self { fields, style, responder: TaggedReply::of(call) })
    }

    /// Responds with `items`. `total` is the number of runs on all pages, if it is known.
    pub(super) fn respond(
        &self,
        mut items: VecDeque<(JobId, ExecutionItem)>,
        total: Option<usize>,
    ) -> Outcome {
        let Self { fields, style, responder } = self.clone();
        let mut print = Print::new(items.len(), total, || items.clone().into_iter());
        Outcome::Next(Box::new(move |view, budget| {
            let print = fingerprint::of_runs(view, &mut print, &fields, style, budget)?;
            let items = Items::Executions(std::mem::take(&mut items), style);
            let stream = ResponseStream::new(items).only(fields.clone());
            Ok(responder.stream(stream, total, print))
        }))
    }

    fn into_action(
        self,
        view: &ApiView<'_>,
        mut items: VecDeque<(JobId, ExecutionItem)>,
        total: usize,
    ) -> ApiAction {
        incremental::start(view, move |_, _| {
            Ok(self.respond(std::mem::take(&mut items), Some(total)))
        })
    }
}

pub(super) fn style(call: &Call<'_>, contact: bool) -> Result<Style, ApiError> {
    Ok(Style { output_max: call.number(&OUTPUT_MAX)?, contact, reason: true, ..Style::default() })
}

//! Routes for executions.

use std::collections::VecDeque;

use super::error::{ApiError, ErrorCode};
use super::execution::ExecutionObject;
use super::fields::Fields;
use super::list::Page;
use super::params::{OPEN_RUN_SORT, OUTPUT_MAX, RUN_SORT};
use super::prints;
use super::recent::{id_of, newest_first};
use super::run_query::states;
use super::shown::{Shown, Style};
use super::stream::{ExecutionItem, Items, ResponseStream};
use super::tags::stream_if_changed;
use super::{Answer, ApiView, Call, Handled};
use crate::cron::civil::format_utc;
use crate::http::{Body, Response};
use crate::ident::{Index, JobId, RunId};
use crate::job::object::JsonObject;
use crate::store::Job;

/// Lists the executions of a job, newest first.
pub(super) fn list(call: &Call<'_>) -> Handled {
    let job = existing_job(call, call.segment(0))?;
    let wanted = states(call)?;
    let page = Page::of(call, true)?;
    let mut found: Vec<Shown<'_>> =
        newest_first(job).filter(|item| wanted.contains(&item.state(call.view))).collect();
    // This puts the executions in the order of their claims. The sort below is stable, so
    // executions with equal values keep this order.
    found.reverse();
    let view = call.view;
    match call.word(&RUN_SORT)? {
        Some("started_at") => found.sort_by_key(|item| item.started_at(view)),
        Some("finished_at") => found.sort_by_key(Shown::finished_at),
        Some("attempt") => found.sort_by_key(Shown::attempt),
        Some("state") => found.sort_by_key(|item| item.state(view)),
        _ => {
            found.sort_by_key(|item| (item.group(), item.attempt()));
        }
    }
    if page.descending {
        found.reverse();
    }
    let total = found.len();
    let found = found.iter().map(|item| (job.id, ExecutionItem::of(item)));
    streamed(call, page.cut(found), Some(total), style(call, false)?)
}

/// Shows the execution with the given id.
pub(super) fn show(call: &Call<'_>) -> Handled {
    let (job, found) = find_named(call, call.segment(0), call.segment(1))?;
    single(call, job, &found)
}

/// The execution `id` of the job `name`, or of a deleted job that had this name.
///
/// # Errors
/// 404 if it is in none of their histories.
pub(super) fn find_named<'a>(
    call: &Call<'a>,
    name: &str,
    id: &str,
) -> Result<(&'a Job, Shown<'a>), ApiError> {
    let (view, group) = (call.view, group_in(id));
    let deleted = view.state.deleted_jobs().filter(|job| &*job.name == name);
    // The id of a job is the index of the record that created it, which precedes all its claims.
    let older = |job: &&Job| Some(Index(job.id.0)) < group;
    let owner = deleted.chain(view.state.job_named(name)).filter(older).last();
    let is_meant = |shown: &Shown<'_>| Some(shown.group()) == group && id_of(view, shown) == id;
    let found = owner.and_then(|job| Some((job, newest_first(job).find(is_meant)?)));
    found.ok_or_else(|| existing_job(call, name).err().unwrap_or_else(unknown))
}

/// The job `name`.
///
/// # Errors
/// 404, which says who deleted the job and when, if that is known.
pub(super) fn existing_job<'a>(call: &Call<'a>, name: &str) -> Result<&'a Job, ApiError> {
    call.job_named(name).map_err(|error| {
        let deleted = call.view.state.deleted_jobs().filter(|job| &*job.name == name).last();
        let Some(deletion) = deleted.and_then(Job::deletion) else { return error };
        let (at, who) = (format_utc(deletion.until.second().wall()), &deletion.actor);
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
    let sentence = "the job has no execution of this id, or it is no longer kept";
    ApiError::new(ErrorCode::NotFound, sentence)
}

/// The response with one execution of `job` and its output.
pub(super) fn single(call: &Call<'_>, job: &Job, found: &Shown<'_>) -> Handled {
    let items = Items::Executions([(job.id, ExecutionItem::of(found))].into(), style(call, false)?);
    let stream = ResponseStream::new(items, call.wants_pretty()).single();
    Ok(Answer::Stream(Response::new(200, Body::Empty), Box::new(stream)))
}

/// Lists all open runs of the cluster, oldest first. The list includes runs that were given up as
/// lost but are still alive.
pub(super) fn busy(call: &Call<'_>) -> Handled {
    let page = Page::of(call, false)?;
    let state = call.view.state;
    let mut runs = open_runs(call.view);
    if call.word(&OPEN_RUN_SORT)? == Some("job_name") {
        runs.sort_by_cached_key(|(_, job)| state.job_or_deleted(*job).map(|job| &job.name));
    }
    if page.descending {
        runs.reverse();
    }
    let total = runs.len();
    let items = page.cut(runs.into_iter().map(|(run, job)| (job, ExecutionItem::Run(run))));
    streamed(call, items, Some(total), style(call, true)?)
}

/// All open runs, and those that were given up as lost but are still alive, oldest first.
pub(super) fn open_runs(view: &ApiView<'_>) -> Vec<(RunId, JobId)> {
    let is_found = |run| view.leads.is_some_and(|leads| leads.dispatch.is_found(run));
    let found = view.state.lost_runs().filter(|&(run, _)| is_found(run));
    let mut runs: Vec<_> = view.state.open_runs().chain(found).collect();
    // Run ids increase with the time of the claim.
    runs.sort_unstable();
    runs
}

/// The response with a list of runs. `total` is the number of runs on all pages, if it is known.
pub(super) fn streamed(
    call: &Call<'_>,
    items: VecDeque<(JobId, ExecutionItem)>,
    total: Option<usize>,
    style: Style,
) -> Handled {
    let fields = Fields::of(call, ExecutionObject::KEYS.iter().copied())?;
    // Without these keys, no output need be read from the disk.
    let is_read = ["output", "output_truncated", "reason"].iter().any(|key| fields.has(key));
    let output_max = if is_read { style.output_max } else { Some(0) };
    let style = Style {
        output_max,
        usual: fields.names("usual_ms"),
        reason: fields.has("reason"),
        ..style
    };
    let print = prints::of_runs(call.view, items.iter(), (&fields, style), total);
    let items = Items::Executions(items, style);
    let stream = ResponseStream::new(items, call.wants_pretty()).only(fields);
    let mut head = Response::new(200, Body::Empty);
    if let Some(total) = total {
        head = head.header("X-Total-Count", total.to_string());
    }
    Ok(stream_if_changed(call, head, print, stream))
}

pub(super) fn style(call: &Call<'_>, contact: bool) -> Result<Style, ApiError> {
    Ok(Style { output_max: call.number(&OUTPUT_MAX)?, contact, usual: false, reason: true })
}

//! The runs of all jobs in one list, newest first.
//!
//! The order is that of the claims, as in the list of one job. The list asks only those jobs whose
//! newest run is on the page, see [`super::sorted`].

use std::collections::BinaryHeap;

use super::executions::{existing_job, streamed, style};
use super::list::{Page, Rank, Window};
use super::overview::Search;
use super::params::JOB;
use super::recent::newest_first;
use super::run_query::{RunQuery, group};
use super::shown::Shown;
use super::sorted::{ListQuery, SortedJobs};
use super::stream::ExecutionItem;
use super::{Answer, ApiView, Call, Handled};
use crate::ident::JobId;

/// Most runs in one answer, and how many it has if the query does not say.
const RUNS_MAX: usize = 10_000;
const RUNS_DEFAULT: usize = 1_000;
/// How many jobs may have newer runs than a page that begins with `before`. If there are more, the
/// jobs are sorted by their newest run before it.
const NEWER_MAX: usize = 1_000;
/// Lists the runs of all jobs.
pub(super) fn list(call: &Call<'_>) -> Handled {
    let page = Page::limited(call, RUNS_DEFAULT, RUNS_MAX)?;
    let wanted = RunQuery::of(call)?;
    let view = call.view;
    let (items, total) = match call.text(&JOB) {
        Some(name) => {
            let job = existing_job(call, name)?;
            let runs = newest_first(job).filter(|shown| wanted.takes(view, shown));
            let mut follows = wanted.follows(view);
            let runs = runs.filter(|shown| follows(shown));
            page.window(runs.map(|shown| (job.id, ExecutionItem::of(&shown))))
        }
        None => match newest_runs(view, &wanted, &page) {
            Ok(found) => found,
            Err(query) => return Ok(Answer::Search(Box::new(Search::List(query)))),
        },
    };
    streamed(call, items, total, style(call, false)?)
}

/// The wanted runs of all jobs on this page, newest first, and the number of all if the list ends
/// on it.
///
/// # Errors
/// The list that must be found first.
pub(super) fn newest_runs(
    view: &ApiView<'_>,
    wanted: &RunQuery,
    page: &Page,
) -> Result<Window<(JobId, ExecutionItem)>, ListQuery> {
    let jobs = jobs_with_runs(view, wanted)?;
    let mut follows = wanted.follows(view);
    let runs = newest(view, jobs, wanted).filter(|(_, shown)| follows(shown));
    Ok(page.window(runs.map(|(job, shown)| (job, ExecutionItem::of(&shown)))))
}

/// The jobs that have such runs, in the order of the newest one.
///
/// # Errors
/// The list that must be found first.
fn jobs_with_runs<'a>(view: &ApiView<'a>, wanted: &RunQuery) -> Result<&'a SortedJobs, ListQuery> {
    let lists = &view.overview.lists;
    let exact = ListQuery::Runs(wanted.for_jobs_before());
    if let Some(jobs) = lists.get(view, &exact) {
        return Ok(jobs);
    }
    let query = ListQuery::Runs(wanted.for_jobs());
    let Some(jobs) = lists.get(view, &query) else { return Err(query) };
    let newer = wanted.before.map_or(0, |before| jobs.from(before).take(NEWER_MAX + 1).count());
    if newer > NEWER_MAX { Err(exact) } else { Ok(jobs) }
}

/// The wanted runs of `jobs`, newest first. A job is looked at only when its newest run is next.
fn newest<'a>(
    view: &'a ApiView<'a>,
    jobs: &'a SortedJobs,
    wanted: &'a RunQuery,
) -> impl Iterator<Item = (JobId, Shown<'a>)> + 'a {
    let mut unopened = jobs.before(Rank::LAST).rev().peekable();
    let mut histories = Vec::new();
    // The group of the next run of each opened job.
    let mut heads = BinaryHeap::<(i64, usize)>::new();
    std::iter::from_fn(move || {
        let is_next = |newest: i64, heads: &BinaryHeap<(i64, usize)>| {
            heads.peek().is_none_or(|&(head, _)| newest > head)
        };
        while let Some((_, id)) = unopened.next_if(|&(newest, _)| is_next(newest, &heads)) {
            let Some(job) = view.state.job_or_deleted(id) else { continue };
            let mut runs = newest_first(job).filter(|shown| wanted.takes(view, shown)).peekable();
            heads.extend(runs.peek().map(|first| (group(first), histories.len())));
            histories.push((id, runs));
        }
        let (id, runs) = histories.get_mut(heads.peek()?.1)?;
        let run = runs.next()?;
        let (_, at) = heads.pop()?;
        heads.extend(runs.peek().map(|next| (group(next), at)));
        Some((*id, run))
    })
}

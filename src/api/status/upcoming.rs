//! The route that lists the jobs that are due next.

use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil::format_utc;
use bellwether_cron::moment::Direction;
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::Job;

use super::groups::{GroupRow, GroupRows};
use super::plan::{self, UpcomingQuery};
use super::timeline::too_much_work;
use crate::index::Pending;
use crate::index::due_counter::DueCounter;
use crate::index::job_lists::ListQuery;
use crate::jobs::read::offsets;
use crate::response::etag::TaggedReply;
use crate::response::fields::Fields;
use crate::response::incremental::{self, once};
use crate::response::paging::{JobQuery, Page};
use crate::router::params::{DUE_UNTIL, GROUPED, ON_NODE, PLAN};
use crate::types::UpcomingJob;
use crate::{ApiView, Call, Handled};

/// Most jobs in one list of the next due times.
const UPCOMING_MAX: usize = 1_000;
/// Most due times of one job that [`list`] lists. If a job has more, they are only counted.
const LISTED_TIMES_MAX: u64 = 12;
/// With this many due times a day, a job is `frequent`: people want one line for it, not one for
/// each due time.
const FREQUENT_FROM: u64 = 7;
/// How far [`list`] looks ahead without `until`, in seconds.
const UPCOMING_REACH: i64 = 24 * 3_600;

/// Lists the jobs that will run until a time, soonest first, each with the number of its due times.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let page = Page::limited(call, UPCOMING_MAX, UPCOMING_MAX)?;
    let fields = Fields::of(call, UpcomingJob::keys())?;
    let now = call.view.now.wall.second();
    let until =
        call.time(&DUE_UNTIL, Direction::Future)?.map_or(now.plus(UPCOMING_REACH), Wall::second);
    let reach = (until - now).max(0).unsigned_abs();
    // However short the time, a job needs three due times to be frequent.
    let frequent_from = (FREQUENT_FROM * reach).div_ceil(86_400).clamp(3, LISTED_TIMES_MAX + 1);
    let is_grouped = call.has(&GROUPED);
    let responder = TaggedReply::of(call);
    let query = UpcomingQuery {
        scope: call.view.scope.clone(),
        node: call.text(&ON_NODE).map(str::to_owned),
        is_plan: call.has(&PLAN),
    };
    let mut counter = DueCounter::new(now, vec![until]);
    let mut unread = None;
    let mut rows = GroupRows::default();
    let mut shown = None;
    let mut objects = Vec::new();
    Ok(incremental::start(&call.view.unselected(), move |view, budget| {
        let (due, jobs) = once(&mut unread, || {
            let jobs = view.overview.list(view, list_for(view, &query))?;
            let total = jobs.count_before(until.0.saturating_add(1));
            Ok((jobs.snapshot(if is_grouped { 0..total } else { page.positions(total) }), total))
        })?;
        let (shown, total) = once(&mut shown, || {
            if !is_grouped {
                return Ok((
                    due.map(|first| GroupRow { first, others: Vec::new() }).collect(),
                    *jobs,
                ));
            }
            rows.add(view.state, due, budget)?;
            let total = rows.rows.len();
            Ok((page.cut(rows.rows.drain(..)), total))
        })?;
        while let Some(row) = shown.front() {
            if let Some(job) = view.job(row.first.id) {
                let Ok(counts) = counter.count(job, query.due_times(view, job), budget) else {
                    return Ok(too_much_work());
                };
                let mut item = item_of(view, job, row, budget);
                item.count = counts.ok_or(Pending::Turn)?.first().map_or(0, |&(_, count)| count);
                item.frequent = fields.names("frequent") && item.count >= frequent_from;
                let is_listed = !item.frequent && (2..=LISTED_TIMES_MAX).contains(&item.count);
                if fields.names("later") && is_listed {
                    for at in view.past().scheduled(job, &(item.next.second().plus(1)..=until)) {
                        budget.spend(view.scheduler.search_cost(job));
                        item.later.push(format_utc(at.wall()).into());
                    }
                }
                if query.is_plan {
                    let jobs = [&row.first].into_iter().chain(&row.others);
                    let jobs = Vec::from_iter(jobs.filter_map(|it| view.job(it.id)));
                    item.plan = Some(plan::of(view, &query, jobs, budget));
                }
                objects.push(item.to_json());
            }
            shown.pop_front();
            if budget.is_spent() {
                return Err(Pending::Turn);
            }
        }
        let mut body = Vec::new();
        fields.put_array(objects.drain(..), &mut body);
        Ok(responder.json(body, Some(*total)))
    }))
}

/// The list of jobs that serves `query`. Most requests share one.
fn list_for(view: &ApiView<'_>, query: &UpcomingQuery) -> ListQuery {
    if query.has_filter() || (query.is_plan && view.state.paused().is_some()) {
        ListQuery::Upcoming(query.clone())
    } else {
        ListQuery::Jobs(JobQuery::by_next())
    }
}

/// The item for `row`, whose first job is `job`, without its further due times.
fn item_of<'a>(
    view: &ApiView<'a>,
    job: &'a Job,
    row: &GroupRow,
    budget: &mut Budget,
) -> UpcomingJob<'a> {
    let next = Second(row.first.number).wall();
    let mut item = UpcomingJob { job_name: (&*job.name).into(), next, ..UpcomingJob::default() };
    if let Some(last) = row.others.last()
        && let Some(group) = view.state.group_of(job.id)
    {
        item.job_name = (&*group.section).into();
        item.jobs = 1 + row.others.len();
        item.last = Some(Second(last.number).wall()).filter(|last| *last > next);
    } else {
        item.offsets = offsets::of(view, job, bellwether_api_types::NAMED_MAX);
        budget.spend(item.offsets.as_ref().map_or(0, |offsets| offsets.count));
    }
    item
}

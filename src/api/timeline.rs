//! Routes that show when runs of all jobs were and will be, and which jobs need someone.

use super::attention::JobTrouble;
use super::due_times::Steps;
use super::ended_runs::{EndedRuns, OUTCOMES, OutcomeCounts};
use super::fields::Fields;
use super::list::{JobQuery, Page, Window};
use super::overview::Search;
use super::params::{DUE_UNTIL, FREQUENT, JOB};
use super::sorted::ListQuery;
use super::tags::tagged_list;
use super::{Answer, ApiView, Call, Handled};
use crate::cron::duration;
use crate::cron::moment::Direction;
use crate::job::object::{JsonObject, JsonValue, Maybe, json_object};
use crate::time::{Second, Wall};

/// Most jobs in one list of the next due times.
const UPCOMING_MAX: usize = 1_000;
/// How far that list reaches without `until`, in seconds.
const UPCOMING_REACH: i64 = 24 * 3_600;
/// Most jobs in the list of those that need someone.
const ATTENTION_MAX: usize = 1_000;

/// Shows how many runs of all jobs ended in each way, and how many due times follow, in equal
/// steps.
pub(super) fn show(call: &Call<'_>) -> Handled {
    let steps = Steps::of(call)?;
    let (view, overview) = (call.view, call.view.overview);
    let frequent = call.word(&FREQUENT)?.map(|word| word == "true");
    if let Some(name) = call.text(&JOB) {
        let job = call.job_named(name)?;
        let due = view.scheduler.due_counts(job, steps.counted_after(view), &steps.ends());
        let ended = EndedRuns::of_job(view.state, job);
        return Ok(timeline(call, &steps, (&ended, None), (&due, None)));
    }
    match overview.due.get(view, &steps).filter(|_| overview.ended.is_read) {
        Some(due) => {
            let counts = (&*due.of(frequent), Some(due.frequent_jobs));
            Ok(timeline(call, &steps, (&overview.ended, frequent), counts))
        }
        None => Ok(Answer::Search(Box::new(Search::Timeline(steps)))),
    }
}

fn timeline(
    call: &Call<'_>,
    steps: &Steps,
    (ended, frequent): (&EndedRuns, Option<bool>),
    (due, frequent_jobs): (&[u64], Option<u64>),
) -> Answer {
    let step = |(number, due): (i64, &u64)| TimelineStep {
        at: steps.start(number).wall(),
        ended: ended.between(steps.start(number), steps.start(number + 1), frequent),
        due: *due,
    };
    let timeline = RunTimeline {
        from: steps.start(0).wall(),
        step: duration::format(steps.length()),
        complete_since: ended.complete_since(),
        frequent_jobs,
        steps: (0..).zip(due).map(step).collect(),
    };
    Answer::Now(tagged_list(call, call.json(200, timeline.to_json())))
}

/// What ended and what is due in equal steps of time.
pub(super) struct RunTimeline {
    from: Wall,
    step: String,
    complete_since: Option<Wall>,
    frequent_jobs: Option<u64>,
    steps: Vec<TimelineStep>,
}

json_object! {
    timeline: RunTimeline;
    /// The beginning of the first step.
    from: Wall = timeline.from;
    /// The length of a step.
    step: &str = &timeline.step;
    /// The time since which all runs are counted. Before it, those in the histories are.
    complete_since: Option<Wall> = timeline.complete_since;
    /// How many jobs run more often than hourly, in the timeline of all jobs.
    frequent_jobs: Maybe<u64> = Maybe(timeline.frequent_jobs);
    /// The steps.
    steps: &Vec<TimelineStep> = &timeline.steps;
}

struct TimelineStep {
    at: Wall,
    ended: OutcomeCounts,
    due: u64,
}

impl TimelineStep {
    /// How many runs ended with this outcome; nothing if there are none.
    fn count(&self, outcome: &str) -> Maybe<u32> {
        let counts = OUTCOMES.iter().zip(self.ended);
        let found = counts.filter(|(name, _)| **name == outcome).map(|(_, count)| count);
        Maybe(found.into_iter().next().filter(|count| *count > 0))
    }
}

json_object! {
    step: TimelineStep;
    /// The beginning of the step.
    at: Wall = step.at;
    /// Runs that started in it and succeeded.
    succeeded: Maybe<u32> = step.count("succeeded");
    /// Runs that failed.
    failed: Maybe<u32> = step.count("failed");
    /// Runs that took too long.
    timed_out: Maybe<u32> = step.count("timed_out");
    /// Runs that were killed.
    killed: Maybe<u32> = step.count("killed");
    /// Runs of which nobody knows how they ended.
    lost: Maybe<u32> = step.count("lost");
    /// Runs that were not to start.
    skipped: Maybe<u32> = step.count("skipped");
    /// Runs that could not start in time.
    missed: Maybe<u32> = step.count("missed");
    /// Due times that are still to come.
    due: Maybe<u64> = Maybe(Some(step.due).filter(|due| *due > 0));
}

/// Lists the jobs that are due until a time, soonest first, each with the number of its due times.
pub(super) fn upcoming(call: &Call<'_>) -> Handled {
    let page = Page::limited(call, UPCOMING_MAX, UPCOMING_MAX)?;
    let fields = Fields::of(call, UpcomingJob::KEYS.iter().copied())?;
    let view = call.view;
    let now = view.now.wall.second();
    let until =
        call.time(&DUE_UNTIL, Direction::Future)?.map_or(now.plus(UPCOMING_REACH), Wall::second);
    let query = ListQuery::Jobs(JobQuery::by_next());
    let Some(jobs) = view.overview.lists.get(view, &query) else {
        return Ok(Answer::Search(Box::new(Search::List(query))));
    };
    let due = || jobs.before(until.0.saturating_add(1));
    let objects = page.cut(due()).into_iter().filter_map(|(next, id)| {
        let job = view.state.job(id)?;
        let count = view.scheduler.due_counts(job, now, &[until]).into_iter().sum();
        Some(UpcomingJob { job_name: &job.name, next: Second(next).wall(), count }.to_json())
    });
    let mut body = Vec::new();
    fields.put_array(objects, &mut body);
    let response = call.json(200, body).header("X-Total-Count", due().count().to_string());
    Ok(Answer::Now(tagged_list(call, response)))
}

/// Lists the jobs that need someone, the newest trouble first.
pub(super) fn attention(call: &Call<'_>) -> Handled {
    let page = Page::limited(call, ATTENTION_MAX, ATTENTION_MAX)?;
    let (troubles, total) = match troubles(call.view, &page) {
        Ok(found) => found,
        Err(query) => return Ok(Answer::Search(Box::new(Search::List(query)))),
    };
    let mut response = call.json(200, Vec::from(troubles).to_json());
    if let Some(total) = total {
        response = response.header("X-Total-Count", total.to_string());
    }
    Ok(Answer::Now(tagged_list(call, response)))
}

/// The jobs on this page of the list, and the number of all if the list ends on it.
///
/// # Errors
/// The list that must be found first.
pub(super) fn troubles<'a>(
    view: &'a ApiView<'a>,
    page: &Page,
) -> Result<Window<JobTrouble<'a>>, ListQuery> {
    let jobs = view.overview.lists.get(view, &ListQuery::Attention).ok_or(ListQuery::Attention)?;
    let (now, is_paused) = (view.now.wall.second(), view.state.paused().is_some());
    let known = jobs.before(now.0.saturating_add(1)).rev();
    let trouble = |id| JobTrouble::of(view, view.state.job(id)?).at(now, is_paused);
    Ok(page.window(known.filter_map(|(_, id)| trouble(id))))
}

/// A job that is due.
pub(super) struct UpcomingJob<'a> {
    job_name: &'a str,
    next: Wall,
    count: u64,
}

json_object! {
    job: UpcomingJob<'_>;
    /// The name of the job.
    job_name: &str = job.job_name;
    /// The next due time.
    next: Wall = job.next;
    /// The number of due times until the end of the list.
    count: u64 = job.count;
}

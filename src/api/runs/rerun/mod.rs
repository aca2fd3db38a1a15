//! Routes that repeat due times. A rerun has the due time of the original, and the definition that
//! the job has now.
//!
//! `planner` decides whether and where one starts, `undone` what a rerun of a whole job repeats,
//! and `remedies` which commands to recommend.

mod clean_ups;
mod planner;
pub(crate) mod remedies;
mod undone;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil::{FIRST, LAST};
use bellwether_cron::moment::{Direction, Form};
use bellwether_http::Response;
use bellwether_job::callback::is_callback;
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::{RERUNS_MAX, Repeated, Unsuccessful, is_open, next_of_second};
use bellwether_scheduler::store::{DueTime, FinalState, FireTrigger, Job, SkipReason};

use super::outcomes::decisive;
use super::render::HistoryEntry;
use super::{existing_job, find_named};
use crate::error::{ApiError, ErrorCode};
use crate::jobs::control::trigger::lacks_node;
use crate::jobs::read::{render, stage};
use crate::jobs::why::why_absent;
use crate::response::etag::check_version;
use crate::router::params::{
    ALL_DUE, DUE_AT, DUE_BEFORE, DUE_SINCE, FORCE_RERUN, IF_UNDONE, LAST_FAILURES,
};
use crate::types::{Backfill, PastDueTime, RerunPreview, UndoneWork};
use crate::{ApiAction, ApiView, Call, Handled, conflict};
use planner::{Work, add_left_out, at_rerun, candidates, listed, shown, still_open};

/// The end of a message that refuses what `all` allows.
const USE_ALL: &str = "rerun --all runs it anyway";

/// The warnings with which a rerun of undone work starts nothing.
const ALREADY_DONE: &str = "already done";
const UNDER_WAY: &str = "already under way";

/// Lists the due times that lack a success or with `all` each one, oldest first; or the one that
/// `at` names.
pub(crate) fn plan(call: &Call<'_>) -> Handled {
    let job = existing_job(call, call.segment(0))?;
    let mut preview = RerunPreview::default();
    preview.plan.limit = RERUNS_MAX;
    if call.has(&DUE_AT) {
        plan_one(call, job, &mut preview)?;
    } else {
        plan_period(call, job, &mut preview)?;
    }
    if ![DUE_AT, DUE_SINCE, DUE_BEFORE].iter().any(|param| call.has(param)) {
        let remedies = remedies::of_job(call.view, job);
        preview.undone = Some(UndoneWork { remedies, ..undone::of(call.view, job) });
    }
    Ok(ApiAction::Now(Response::json(200, preview.to_json())))
}

/// Repeats the due time in the query where it has not succeeded, or with `all` on all its nodes.
pub(crate) fn of_due_time(call: &Call<'_>) -> Handled {
    if let Some(job) = completed_job(call) {
        return Ok(needless(call, job, ALREADY_DONE));
    }
    let job = existing_job(call, call.segment(0))?;
    let due = at_rerun(call.view, job, named_due_time(call, job)?);
    if call.has(&ALL_DUE) {
        return start(call, job, &due, Work::whole(&due));
    }
    let repeated = Repeated::named(job, &due);
    if repeated.is_empty() && !due.is_open() && !call.has(&IF_UNDONE) {
        let at = shown(due.at);
        let message = if due.results().any(|(_, ending)| ending.parent_result().is_some()) {
            format!(
                "the due time {at} lacks only runs that its parent_job has not started; rerun the \
                 parent, or name the ID of such a run"
            )
        } else {
            format!("the due time {at} has succeeded; {USE_ALL}")
        };
        return Err(conflict(&message).of_job(&*job.name));
    }
    start(call, job, &due, Work::only(repeated))
}

/// Repeats the due time of an execution: on its node, and wherever else it lacks a success.
pub(crate) fn of_execution(call: &Call<'_>) -> Handled {
    if let Some(job) = completed_job(call) {
        return Ok(needless(call, job, ALREADY_DONE));
    }
    let (owner, original) = find_named(call, call.segment(0), call.segment(1))?;
    let job = existing_job(call, call.segment(0))?;
    if let HistoryEntry::Skip(_, _, skip) = original
        && skip.count > 1
        && skip.parent.is_none()
    {
        let first = shown(skip.first);
        let last = shown(original.due_time());
        let message = format!("this stands for the due times from {first} to {last}");
        return Err(conflict(&format!("{message}; rerun them by time")).of_job(&*job.name));
    }
    let (due, work) = Work::of_execution(call.view, job, owner, original);
    start(call, job, &due, work)
}

/// Lists the due time that `at` names; nothing if the job has none.
fn plan_one(call: &Call<'_>, job: &Job, preview: &mut RerunPreview) -> Result<(), ApiError> {
    let view = call.view;
    let due = match named_due_time(call, job) {
        Ok(due) => at_rerun(view, job, due),
        Err(error) if error.code == ErrorCode::BadQuery => return Err(error),
        Err(_) => return Ok(()),
    };
    if call.has(&ALL_DUE) {
        preview.backfill.get_or_insert_default().until = due.at.wall();
        add_past(view, job, &due, preview);
        return Ok(());
    }
    if let Some(execution) = decisive(&due) {
        preview.plan.due_times.push(listed(view, due.at, &execution));
    }
    add_left_out(
        view,
        job,
        &due,
        &Work::only(Repeated::named(job, &due)),
        &mut preview.left_out_nodes,
    );
    Ok(())
}

/// Lists the due times of the period in the query.
fn plan_period(call: &Call<'_>, job: &Job, preview: &mut RerunPreview) -> Result<(), ApiError> {
    let view = call.view;
    let now = view.now.wall.second();
    let since = call.time(&DUE_SINCE, Direction::Past)?;
    let last = match call.end_moment(&DUE_BEFORE, Direction::Past, since)? {
        Some(until) => last_second(until.at, until.form),
        None => now,
    };
    let first = since.map_or(FIRST, Wall::second_rounded_up);
    if call.has(&ALL_DUE) {
        if since.is_none() {
            return Err(ALL_DUE.invalid("needs since or at"));
        }
        add_backfill(view, job, &(first..=last.min(now)), preview);
        return Ok(());
    }
    add_lacking(view, job, &(first..=last), preview);
    if let Some(oldest) = complete_since(view, job)
        && since.is_none_or(|since| since < oldest)
    {
        preview.plan.complete_since = Some(oldest);
    }
    Ok(())
}

/// Lists the due times in `range` that lack a success.
fn add_lacking(
    view: &ApiView<'_>,
    job: &Job,
    range: &RangeInclusive<Second>,
    preview: &mut RerunPreview,
) {
    let room = RERUNS_MAX.saturating_sub(job.open_reruns().count());
    let mut lacks_node_by_rerun = BTreeMap::new();
    for due in &candidates(view, job, range) {
        if due.is_open() {
            if due.reruns() > 0 || due.pending_endings().any(|ending| job.needs_rerun(&ending)) {
                preview.open += 1;
            }
            continue;
        }
        if !due.is_done() && job.is_acknowledged(due) {
            preview.acknowledged += 1;
            continue;
        }
        let plan = &mut preview.plan;
        let Unsuccessful { lacking, doubtful } = Unsuccessful::of(job, due);
        if is_any_lost(due, &doubtful) {
            plan.lost += 1;
        }
        if lacking.is_empty() {
            if due.results().any(|(_, ending)| ending.is_killed_on_request()) {
                plan.killed += 1;
            }
            continue;
        }
        let Some(execution) = decisive(due) else { continue };
        let work = Work::only(lacking);
        let has_no_node = *lacks_node_by_rerun
            .entry(work.rerun(view, job, due))
            .or_insert_with_key(|rerun| lacks_node(view, job, rerun));
        if has_no_node {
            plan.without_node += 1;
            if plan.without_node > RERUNS_MAX as u64 {
                continue;
            }
        } else if plan.due_times.len() < room {
            plan.due_times.push(listed(view, due.at, &execution));
        } else {
            plan.more = true;
            continue;
        }
        add_left_out(view, job, due, &work, &mut preview.left_out_nodes);
    }
}

/// Whether one of the `doubtful` results of `due` is lost.
fn is_any_lost(due: &DueTime<'_>, doubtful: &Repeated) -> bool {
    if doubtful.is_skip && due.outcome() == Some(FinalState::Lost) {
        return true;
    }
    let mut endings = doubtful.runs.iter().filter_map(|execution| execution.run.outcome());
    endings.any(|ending| ending.end == FinalState::Lost)
}

/// Lists the due times of the schedule in `range`, which ends in the past.
fn add_backfill(
    view: &ApiView<'_>,
    job: &Job,
    range: &RangeInclusive<Second>,
    preview: &mut RerunPreview,
) {
    let mut room = RERUNS_MAX.saturating_sub(job.open_reruns().count());
    let mut known = view.past().due_times(job, range, RERUNS_MAX + 1);
    let mut backfill = Backfill { until: range.end().wall(), ..Backfill::default() };
    let mut taken = Vec::new();
    for at in view.past().scheduled(job, range) {
        let due = known.remove(&at).unwrap_or_else(|| DueTime::new(at, None));
        if at > job.decided_until {
            backfill.undecided = Some(at.wall());
            break;
        } else if is_open(job, &due) {
            preview.open += 1;
        } else if room > 0 {
            room -= 1;
            taken.push(due);
        } else {
            backfill.next = Some(at.wall());
            break;
        }
    }
    if let Some(unscheduled) = known.into_keys().next()
        && backfill.next.is_none_or(|next| unscheduled.wall() < next)
    {
        backfill.unscheduled = Some(unscheduled.wall());
    }
    preview.plan.more = backfill.next.is_some();
    preview.backfill = Some(backfill);
    for due in &taken {
        add_past(view, job, due, preview);
    }
}

/// Adds a due time to the backfill.
fn add_past(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>, preview: &mut RerunPreview) {
    let outcome = if due.is_open() {
        "open"
    } else if let Some(end) = due.outcome() {
        end.name()
    } else {
        why_absent(view, job, due.at)
    };
    let listed = PastDueTime { scheduled_for: due.at.wall(), outcome: outcome.into() };
    preview.backfill.get_or_insert_default().due_times.push(listed);
    add_left_out(view, job, due, &Work::whole(due), &mut preview.left_out_nodes);
}

/// The due time that the query names by its time, or by its day if that has only one. With `all`,
/// those of the schedule count, too.
fn named_due_time<'a>(call: &Call<'a>, job: &'a Job) -> Result<DueTime<'a>, ApiError> {
    let view = call.view;
    let Some(moment) = call.moment(&DUE_AT, view.now.wall, Direction::Past)? else {
        return due_time_of_callback(view, job);
    };
    let first = moment.at.second();
    let range = first..=last_second(moment.at, moment.form);
    let is_all = call.has(&ALL_DUE);
    let subject = if is_all { "the job" } else { "the history of the job" };
    let mut found = view.past().due_times(job, &range, 2);
    if is_all {
        for at in view.past().scheduled(job, &range).take(2) {
            found.entry(at).or_insert_with(|| DueTime::new(at, None));
        }
    }
    let Some((at, due)) = found.pop_first() else {
        return Err(no_due_time(view, job, &range, subject));
    };
    // A date has always stood for its midnight.
    if at != first && !found.is_empty() {
        let message = format!("{subject} has several due times in the day from {}", shown(first));
        return Err(conflict(&message).of_job(&*job.name));
    }
    let is_in_history = due != DueTime::new(at, None);
    if !is_in_history && !is_decided(view, job, at) {
        let why = "it is in the future, or the job is still disabled or paused";
        let message = format!("the due time {} is not decided yet: {why}", shown(at));
        return Err(conflict(&message).of_job(&*job.name));
    }
    Ok(next_of_second(job, at).unwrap_or(due))
}

/// The due time that a request without one means. A callback has several only if it was moved.
fn due_time_of_callback<'a>(view: &ApiView<'a>, job: &'a Job) -> Result<DueTime<'a>, ApiError> {
    if !is_callback(&job.spec) {
        return Err(DUE_AT.invalid("is missing; give the due time to repeat"));
    }
    let Some((_, newest)) = view.past().due_times(job, &(FIRST..=LAST), 1).pop_last() else {
        let message = "the history of the job has no due time; to call for a time that has \
                       passed without a run, add all, and that time as at";
        return Err(conflict(message).of_job(&*job.name));
    };
    Ok(newest)
}

/// The error if `subject` has no due time in `range`, which is a second or a day.
fn no_due_time(
    view: &ApiView<'_>,
    job: &Job,
    range: &RangeInclusive<Second>,
    subject: &str,
) -> ApiError {
    let first = shown(*range.start());
    let mut message = if range.start() < range.end() {
        format!("{subject} has no due time in the day from {first}")
    } else {
        format!("{subject} has no due time {first}")
    };
    if let Some(scheduled) = view.past().scheduled(job, range).next()
        && is_decided(view, job, scheduled)
    {
        message += &format!("; {USE_ALL}");
    }
    ApiError::new(ErrorCode::NotFound, message).of_job(&*job.name)
}

fn is_decided(view: &ApiView<'_>, job: &Job, at: Second) -> bool {
    at <= job.decided_until && at <= view.now.wall.second()
}

/// The last second of a day or a month, or else the second of `at`.
fn last_second(at: Wall, form: Form) -> Second {
    match form {
        Form::Day { end } | Form::Month { end } => end.plus(-1),
        Form::Exact | Form::TimeOfDay => at.second(),
    }
}

/// Claims a rerun that takes the place of the `repeated` executions.
fn start(call: &Call<'_>, job: &Job, due: &DueTime<'_>, mut work: Work) -> Handled {
    check_version(call, Some(job))?;
    if call.has(&IF_UNDONE) && !is_injected(InjectedFault::RerunRepeatsDoneWork) {
        if is_open(job, due) {
            return under_way(call, job, due);
        }
        if work.leave_to_retries(call.view, job) {
            return Ok(needless(call, job, UNDER_WAY));
        }
        if !work.keep_undone(due) {
            return Ok(needless(call, job, ALREADY_DONE));
        }
    }
    if call.has(&LAST_FAILURES) {
        work.keep_last_failures(job);
    }
    let claim = work.claim(call.view, job, due, call.has(&FORCE_RERUN))?;
    let warnings = Vec::from_iter(moved_warning(call.view, job));
    Ok(call.claim(job, claim, warnings))
}

/// For a request with [`IF_UNDONE`]: its ephemeral job, if a success has deleted that.
fn completed_job<'a>(call: &Call<'a>) -> Option<&'a Job> {
    let name = call.segment(0);
    if !call.has(&IF_UNDONE) || call.view.job_named(name).is_some() {
        return None;
    }
    let job = call.view.deleted_named(name).last()?;
    let is_done = job.due_times().next().is_some_and(|due| !due.is_open() && due.is_done());
    if is_done && job.facts.ends.is_ephemeral() { Some(job) } else { None }
}

/// The response to such a request while `due` is open. It is an error if work is left that no open
/// run does.
fn under_way(call: &Call<'_>, job: &Job, due: &DueTime<'_>) -> Handled {
    let mut last_attempts = due.executions().filter(|it| !it.run.retried);
    let has_failed_elsewhere = last_attempts.any(|it| {
        call.view.state.fire(job.id, it.group).is_some()
            && call.view.state.owed_retry(it.id()).is_none()
            && it.run.outcome().is_some_and(|ending| job.needs_rerun(&ending))
    });
    if has_failed_elsewhere {
        return Err(still_open(job, due));
    }
    Ok(needless(call, job, UNDER_WAY))
}

/// The response to such a request that starts nothing, and says `why`.
fn needless(call: &Call<'_>, job: &Job, why: &str) -> ApiAction {
    let body = render::job(call.view, job, vec![why.to_owned()], call.job_style());
    ApiAction::Now(Response::json(200, body).header("X-Unchanged", "true"))
}

/// The oldest due time in the history, if that has dropped runs that have failed or were missed.
fn complete_since(view: &ApiView<'_>, job: &Job) -> Option<Wall> {
    let mut errors = 0;
    let mut misses = 0;
    for entry in job.skips() {
        let skip = &entry.skip;
        if skip.reason == SkipReason::Lost {
            errors += u64::from(skip.count);
        } else {
            misses += u64::from(skip.count);
        }
    }
    for ending in job.executions().filter(|it| !it.run.retried).filter_map(|it| it.run.outcome()) {
        errors += u64::from(ending.is_error() || ending.is_late_success());
        misses += u64::from(!ending.end.may_have_started());
    }
    let lacks_misses = job.counts().missed_count > misses && job.has_full_history();
    if job.counts().error_count <= errors && !lacks_misses {
        return None;
    }
    let originals = job.executions().filter(|it| it.trigger != FireTrigger::Rerun);
    let oldest = originals.map(|it| it.due_second().wall()).min();
    Some(oldest.unwrap_or(view.now.wall))
}

fn moved_warning(view: &ApiView<'_>, job: &Job) -> Option<String> {
    let due = shown(stage::coming_time(view, job)?);
    Some(format!("the job was moved, and runs again at {due}, whatever becomes of this rerun"))
}

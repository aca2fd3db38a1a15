//! Routes that repeat due times. A rerun has the due time of the original, and the definition that
//! the job has now.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bellwether_base::time::{Second, Wall};
use bellwether_core::cron::civil::{FIRST, format_utc};
use bellwether_core::cron::moment::{Direction, Form};
use bellwether_core::json::object::ToJson;
use bellwether_core::run::launch::{execution_id, node_name};
use bellwether_core::schedule::{
    RERUNS_MAX, Repeated, Rerun, Unsuccessful, after_parent, is_open, next_of_second,
};
use bellwether_core::store::{
    DueTime, Ending, Execution, Feature, FinalState, FireTrigger, Job, SkipReason,
};
use bellwether_http::Response;

use super::history::id_of;
use super::outcomes::decisive;
use super::render::HistoryEntry;
use super::{existing_job, find_named};
use crate::error::{ApiError, ErrorCode, Remedy};
use crate::jobs::stored::stored_spec;
use crate::jobs::trigger::{claim_rerun, lacks_node};
use crate::jobs::why::why_absent;
use crate::response::etag::check_version;
use crate::router::params::{ALL_DUE, DUE_AT, DUE_BEFORE, DUE_SINCE, FORCE_RERUN};
use crate::types::{Backfill, ExecutionState, FailedDueTime, PastDueTime, RerunPreview};
use crate::{ApiAction, ApiView, Call, Handled, conflict};

/// The end of a message that refuses what `all` allows.
const USE_ALL: &str = "rerun --all runs it anyway";

/// The results that a rerun repeats, and whether it is to do the whole work of their due time.
type Work<'r> = (&'r Repeated, bool);

/// Lists the due times that lack a success or with `all` each one, oldest first; or the one that
/// `at` names.
pub(crate) fn plan(call: &Call<'_>) -> Handled {
    call.refuse_unknown_keys()?;
    let view = call.view;
    let job = existing_job(call, call.segment(0))?;
    let mut preview = RerunPreview::default();
    preview.plan.limit = RERUNS_MAX;
    if call.has(&DUE_AT) {
        match named_due_time(call, job) {
            Ok(due) if call.has(&ALL_DUE) => {
                preview.backfill.get_or_insert_default().until = due.at.wall();
                add_past(view, job, &due, &mut preview);
            }
            Ok(due) => {
                preview.plan.due_times.extend(decisive(&due).map(|it| listed(view, due.at, &it)));
                add_left_out(view, job, &due, (&Repeated::named(job, &due), false), &mut preview);
            }
            Err(error) if error.code == ErrorCode::BadQuery => return Err(error),
            Err(_) => {}
        }
        return Ok(ApiAction::Now(Response::json(200, preview.to_json())));
    }
    let since = call.time(&DUE_SINCE, Direction::Past)?;
    let now = view.now.wall.second();
    let until = call.end_moment(&DUE_BEFORE, Direction::Past, since)?;
    let until = until.map_or(now, |until| last_second(until.at, until.form));
    if call.has(&ALL_DUE) {
        let since = since.ok_or_else(|| ALL_DUE.invalid("needs since or at"))?;
        add_backfill(view, job, &(since.second_rounded_up()..=until.min(now)), &mut preview);
    } else {
        add_lacking(
            view,
            job,
            &(since.map_or(FIRST, Wall::second_rounded_up)..=until),
            &mut preview,
        );
        preview.plan.complete_since = complete_since(view, job).filter(|&it| Some(it) > since);
    }
    Ok(ApiAction::Now(Response::json(200, preview.to_json())))
}

/// Repeats the due time in the query where it has not succeeded, or with `all` on all its nodes.
pub(crate) fn of_due_time(call: &Call<'_>) -> Handled {
    let job = existing_job(call, call.segment(0))?;
    let due = named_due_time(call, job)?;
    if call.has(&ALL_DUE) {
        return start(call, job, &due, (&Repeated::all(&due), true));
    }
    let repeated = Repeated::named(job, &due);
    if repeated.is_empty() && !due.is_open() {
        let message = format!("the due time {} has succeeded; {USE_ALL}", shown(due.at));
        return Err(conflict(&message).of_job(&*job.name));
    }
    start(call, job, &due, (&repeated, false))
}

/// Repeats the due time of an execution: on its node, and wherever else it lacks a success.
pub(crate) fn of_execution(call: &Call<'_>) -> Handled {
    let (owner, original) = find_named(call, call.segment(0), call.segment(1))?;
    let job = existing_job(call, call.segment(0))?;
    let at = original.due_time();
    let due = match original {
        HistoryEntry::Run(run) => owner.due_time_of(run.id()),
        HistoryEntry::Skip(_, _, skip) if skip.count > 1 && skip.parent.is_none() => {
            let first = shown(skip.first);
            let message = format!("this stands for the due times from {first} to {}", shown(at));
            return Err(conflict(&format!("{message}; rerun them by time")).of_job(&*job.name));
        }
        HistoryEntry::Skip(index, ..) => {
            let is_meant = |due: &DueTime<'_>| due.skip.is_some_and(|(entry, ..)| *entry == index);
            let named = after_parent(call.view.state, job).find(is_meant);
            named.or_else(|| call.view.past().due_times(job, &(at..=at), 1).remove(&at))
        }
    };
    let due = due.unwrap_or_else(|| DueTime::new(at, None));
    let mut repeated = Unsuccessful::of(job, &due).lacking;
    if job.facts.per_node || repeated.is_empty() {
        match original {
            HistoryEntry::Run(run) => repeated.runs.push(run),
            HistoryEntry::Skip(..) => repeated.is_skip = true,
        }
    }
    start(call, job, &due, (&repeated, false))
}

/// Lists the due times in `range` that lack a success.
fn add_lacking(
    view: &ApiView<'_>,
    job: &Job,
    range: &RangeInclusive<Second>,
    preview: &mut RerunPreview,
) {
    let room = RERUNS_MAX.saturating_sub(job.open_reruns().count());
    let mut lacks = BTreeMap::new();
    let mut all = Vec::from_iter(view.past().due_times(job, range, RERUNS_MAX + 1).into_values());
    all.retain(|due| due.trigger() != FireTrigger::Manual || due.is_open());
    let are_named = view.state.supports(Feature::OwedWork);
    let key = |due: &DueTime<'_>| {
        (due.at, job.parent_due_of(due), are_named.then(|| job.original_of(due)))
    };
    let mut known: BTreeSet<_> = all.iter().map(key).collect();
    for due in after_parent(view.state, job) {
        if range.contains(&due.at) && known.insert(key(&due)) {
            all.push(due);
        }
    }
    all.sort_by_key(key);
    for due in &all {
        if due.is_open() {
            preview.open += u64::from(due.reruns() > 0);
            continue;
        }
        let plan = &mut preview.plan;
        let Unsuccessful { lacking, doubtful } = Unsuccessful::of(job, due);
        let is_lost =
            |run: &Execution| run.run.outcome().is_some_and(|it| it.end == FinalState::Lost);
        let is_lost_skip = doubtful.is_skip && due.outcome() == Some(FinalState::Lost);
        plan.lost += u64::from(is_lost_skip || doubtful.runs.iter().any(is_lost));
        let is_by_user = |it: Ending| it.end == FinalState::Killed && !it.is_replaced();
        plan.killed += u64::from(lacking.is_empty() && due.results().any(|(_, it)| is_by_user(it)));
        let Some(shown) = decisive(due).filter(|_| !lacking.is_empty()) else { continue };
        let rerun = Rerun::of(view.state, job, due, &lacking, false);
        if *lacks.entry(rerun).or_insert_with_key(|rerun| lacks_node(view, job, rerun)) {
            plan.without_node += 1;
            if plan.without_node > RERUNS_MAX as u64 {
                continue;
            }
        } else if plan.due_times.len() < room {
            plan.due_times.push(listed(view, due.at, &shown));
        } else {
            plan.more = true;
            continue;
        }
        add_left_out(view, job, due, (&lacking, false), preview);
    }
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
    let other = known.into_keys().next().map(Second::wall);
    backfill.unscheduled = other.filter(|&at| backfill.next.is_none_or(|next| at < next));
    preview.plan.more = backfill.next.is_some();
    preview.backfill = Some(backfill);
    for due in &taken {
        add_past(view, job, due, preview);
    }
}

/// Adds a due time to the backfill.
fn add_past(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>, preview: &mut RerunPreview) {
    let outcome = match due.outcome() {
        _ if due.is_open() => "open",
        Some(end) => end.name(),
        None => why_absent(view, job, due.at),
    };
    let listed = PastDueTime { scheduled_for: due.at.wall(), outcome: outcome.into() };
    preview.backfill.get_or_insert_default().due_times.push(listed);
    add_left_out(view, job, due, (&Repeated::all(due), true), preview);
}

fn add_left_out(
    view: &ApiView<'_>,
    job: &Job,
    due: &DueTime<'_>,
    (repeated, is_whole): Work<'_>,
    preview: &mut RerunPreview,
) {
    let Ok(spec) = stored_spec(job) else { return };
    let rerun = Rerun::of(view.state, job, due, repeated, is_whole);
    for node in rerun.left_out_nodes(view.state, job, &spec, due.at) {
        // Only its runs still have the name of a removed node.
        let name = match repeated.runs.iter().find(|execution| execution.run.node == node) {
            Some(execution) => node_name(view.state, execution.id()).into_owned(),
            None => view.state.member(node).map(|it| it.name.to_string()).unwrap_or_default(),
        };
        if !preview.left_out_nodes.iter().any(|known| known.raw() == name) {
            preview.left_out_nodes.push(name.into());
        }
    }
}

/// The due time that the query names by its time, or by its day if that has only one. With `all`,
/// those of the schedule count, too.
fn named_due_time<'a>(call: &Call<'a>, job: &'a Job) -> Result<DueTime<'a>, ApiError> {
    let view = call.view;
    let at = call.moment(&DUE_AT, view.now.wall, Direction::Past)?;
    let at = at.ok_or_else(|| DUE_AT.invalid("is missing; give the due time to repeat"))?;
    let range = at.at.second()..=last_second(at.at, at.form);
    let refused = |code, message: String| Err(ApiError::new(code, message).of_job(&*job.name));
    let is_decided = |at: Second| at <= job.decided_until.min(view.now.wall.second());
    let is_all = call.has(&ALL_DUE);
    let mut found = view.past().due_times(job, &range, 2);
    if is_all {
        for at in view.past().scheduled(job, &range).take(2) {
            found.entry(at).or_insert_with(|| DueTime::new(at, None));
        }
    }
    let (code, problem) = match found.pop_first() {
        // A date has always stood for its midnight.
        Some((at, due)) if at == *range.start() || found.is_empty() => {
            if due != DueTime::new(at, None) || is_decided(at) {
                return Ok(next_of_second(view.state, job, at).unwrap_or(due));
            }
            let why = "it is in the future, or the job is still disabled or paused";
            let message = format!("the due time {} is not decided yet: {why}", shown(at));
            return refused(ErrorCode::Conflict, message);
        }
        Some(_) => (ErrorCode::Conflict, "several due times in the day from"),
        None if range.start() < range.end() => (ErrorCode::NotFound, "no due time in the day from"),
        None => (ErrorCode::NotFound, "no due time"),
    };
    let subject = if is_all { "the job" } else { "the history of the job" };
    let mut message = format!("{subject} has {problem} {}", shown(*range.start()));
    if code == ErrorCode::NotFound
        && view.past().scheduled(job, &range).next().is_some_and(is_decided)
    {
        message += &format!("; {USE_ALL}");
    }
    refused(code, message)
}

/// The last second of a day or a month, or else the second of `at`.
fn last_second(at: Wall, form: Form) -> Second {
    match form {
        Form::Day { end } | Form::Month { end } => end.plus(-1),
        Form::Exact | Form::TimeOfDay => at.second(),
    }
}

fn listed(view: &ApiView<'_>, at: Second, shown: &HistoryEntry<'_>) -> FailedDueTime {
    let state = match shown {
        HistoryEntry::Run(execution) => execution.run.outcome().map(|ending| ending.end),
        HistoryEntry::Skip(..) => None,
    };
    let state = state.map_or(shown.state(view), ExecutionState::Ended).into();
    FailedDueTime { scheduled_for: at.wall(), state, execution_id: id_of(view, shown).into() }
}

/// Claims a rerun that takes the place of the `repeated` executions.
fn start(call: &Call<'_>, job: &Job, due: &DueTime<'_>, (repeated, is_whole): Work<'_>) -> Handled {
    check_version(call, Some(job))?;
    let view = call.view;
    let force = call.has(&FORCE_RERUN);
    let refused = |message: String| ApiError::new(ErrorCode::Overlap, message).of_job(&*job.name);
    if is_open(job, due) {
        return Err(refused(format!("a run for the due time {} is still open", shown(due.at))));
    }
    if job.open_reruns().count() >= RERUNS_MAX {
        return Err(refused(format!("{RERUNS_MAX} reruns are open, which is the limit")));
    }
    let may_be_alive = |run: &&Execution| view.state.lost_run(run.id()).is_some();
    if !force && let Some(lost) = repeated.runs.iter().find(may_be_alive) {
        let lost = execution_id(view.state, lost.id());
        let message = format!("the run {lost} is lost, and may still be running");
        return Err(refused(message).with_remedy(Remedy::Force));
    }
    let rerun = Rerun::of(view.state, job, due, repeated, is_whole);
    let claim = claim_rerun(view, job, force, due, &rerun)?;
    Ok(call.claim(job, claim))
}

/// The oldest due time in the history, if that has dropped runs that have failed or were missed.
fn complete_since(view: &ApiView<'_>, job: &Job) -> Option<Wall> {
    let mut errors = 0;
    let mut misses = 0;
    for (.., skip) in job.skips() {
        if skip.reason == SkipReason::Lost {
            errors += u64::from(skip.count);
        } else {
            misses += u64::from(skip.count);
        }
    }
    for ending in job.executions().filter(|it| !it.run.retried).filter_map(|it| it.run.outcome()) {
        errors += u64::from(ending.is_error());
        misses += u64::from(!ending.end.may_have_started());
    }
    let lacks_misses = job.counts().missed_count > misses && job.has_full_history();
    if job.counts().error_count <= errors && !lacks_misses {
        return None;
    }
    let originals = job.executions().filter(|it| it.trigger != FireTrigger::Rerun);
    let oldest = originals.map(|it| it.due_second()).min();
    Some(oldest.map_or(view.now.wall, Second::wall))
}

fn shown(at: Second) -> String {
    format_utc(at.wall())
}

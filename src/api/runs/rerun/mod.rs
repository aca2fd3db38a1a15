//! Routes that repeat due times. A rerun has the due time of the original, and the definition that
//! the job has now.

mod undone;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bellwether_base::sort::StableSort;
use bellwether_base::time::{Second, Wall};
use bellwether_core::run::launch::{execution_id, node_name};
use bellwether_core::schedule::{
    RERUNS_MAX, Repeated, Rerun, Unsuccessful, after_parent, is_open, next_of_second,
};
use bellwether_core::store::{
    DueTime, Execution, Feature, FinalState, FireTrigger, Job, SkipReason,
};
use bellwether_cron::civil::{FIRST, format_utc};
use bellwether_cron::moment::{Direction, Form};
use bellwether_http::Response;
use bellwether_json::object::ToJson;

use super::history::id_of;
use super::outcomes::decisive;
use super::render::HistoryEntry;
use super::{dropped, existing_job, find_named};
use crate::error::{ApiError, ErrorCode, Remedy};
use crate::jobs::control::trigger::{claim_rerun, lacks_node};
use crate::jobs::stored::stored_spec;
use crate::jobs::why::why_absent;
use crate::response::etag::check_version;
use crate::router::params::{ALL_DUE, DUE_AT, DUE_BEFORE, DUE_SINCE, FORCE_RERUN};
use crate::types::{Backfill, ExecutionState, FailedDueTime, JsonStr, PastDueTime, RerunPreview};
use crate::{ApiAction, ApiView, Call, Handled, conflict};

/// The end of a message that refuses what `all` allows.
const USE_ALL: &str = "rerun --all runs it anyway";

/// What a rerun is to do.
struct Work {
    /// The results whose place it takes.
    repeated: Repeated,
    /// Whether it does the whole work of their due time, on all nodes.
    is_whole: bool,
}

impl Work {
    fn whole(due: &DueTime<'_>) -> Self {
        Self { repeated: Repeated::all(due), is_whole: true }
    }

    fn only(repeated: Repeated) -> Self {
        Self { repeated, is_whole: false }
    }

    fn rerun(&self, view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> Rerun {
        Rerun::of(view.state, job, due, &self.repeated, self.is_whole)
    }
}

/// Lists the due times that lack a success or with `all` each one, oldest first; or the one that
/// `at` names.
pub(crate) fn plan(call: &Call<'_>) -> Handled {
    call.refuse_unknown_keys()?;
    let job = existing_job(call, call.segment(0))?;
    let mut preview = RerunPreview::default();
    preview.plan.limit = RERUNS_MAX;
    if call.has(&DUE_AT) {
        plan_one(call, job, &mut preview)?;
    } else {
        plan_period(call, job, &mut preview)?;
    }
    if ![DUE_AT, DUE_SINCE, DUE_BEFORE].iter().any(|param| call.has(param)) {
        preview.undone = Some(undone::of(call.view, job));
    }
    Ok(ApiAction::Now(Response::json(200, preview.to_json())))
}

/// Repeats the due time in the query where it has not succeeded, or with `all` on all its nodes.
pub(crate) fn of_due_time(call: &Call<'_>) -> Handled {
    let job = existing_job(call, call.segment(0))?;
    let due = named_due_time(call, job)?;
    if call.has(&ALL_DUE) {
        return start(call, job, &due, &Work::whole(&due));
    }
    let repeated = Repeated::named(job, &due);
    if repeated.is_empty() && !due.is_open() {
        let message = format!("the due time {} has succeeded; {USE_ALL}", shown(due.at));
        return Err(conflict(&message).of_job(&*job.name));
    }
    start(call, job, &due, &Work::only(repeated))
}

/// Repeats the due time of an execution: on its node, and wherever else it lacks a success.
pub(crate) fn of_execution(call: &Call<'_>) -> Handled {
    let (owner, original) = find_named(call, call.segment(0), call.segment(1))?;
    let job = existing_job(call, call.segment(0))?;
    let at = original.due_time();
    let due = match original {
        HistoryEntry::Run(run) => Some(dropped::due_time_of(owner, &run)),
        HistoryEntry::Skip(_, _, skip) if skip.count > 1 && skip.parent.is_none() => {
            let first = shown(skip.first);
            let message = format!("this stands for the due times from {first} to {}", shown(at));
            return Err(conflict(&format!("{message}; rerun them by time")).of_job(&*job.name));
        }
        HistoryEntry::Skip(index, ..) => {
            let is_meant = |due: &DueTime<'_>| due.skip.is_some_and(|entry| entry.index == index);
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
    start(call, job, &due, &Work::only(repeated))
}

/// Lists the due time that `at` names; nothing if the job has none.
fn plan_one(call: &Call<'_>, job: &Job, preview: &mut RerunPreview) -> Result<(), ApiError> {
    let view = call.view;
    let due = match named_due_time(call, job) {
        Ok(due) => due,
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
            if due.reruns() > 0 {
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

/// The due times in `range` that may need a rerun, each once, oldest first.
fn candidates<'a>(
    view: &ApiView<'a>,
    job: &'a Job,
    range: &RangeInclusive<Second>,
) -> Vec<DueTime<'a>> {
    let mut all = Vec::from_iter(view.past().due_times(job, range, RERUNS_MAX + 1).into_values());
    all.retain(|due| due.trigger() != FireTrigger::Manual || due.is_open());
    // A child job can have several due times in one second.
    let knows_originals = view.state.supports(Feature::OwedWork);
    let identity = |due: &DueTime<'_>| {
        let original = if knows_originals { Some(job.original_of(due)) } else { None };
        (due.at, job.parent_due_of(due), original)
    };
    let mut known: BTreeSet<_> = all.iter().map(identity).collect();
    for due in after_parent(view.state, job) {
        if range.contains(&due.at) && known.insert(identity(&due)) {
            all.push(due);
        }
    }
    all.stable_sort_by_key(identity);
    all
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

fn add_left_out(
    view: &ApiView<'_>,
    job: &Job,
    due: &DueTime<'_>,
    work: &Work,
    names: &mut Vec<JsonStr<'static>>,
) {
    let Ok(spec) = stored_spec(job) else { return };
    let rerun = work.rerun(view, job, due);
    for node in rerun.left_out_nodes(view.state, job, &spec, due.at) {
        // Only its runs still have the name of a removed node.
        let name = match work.repeated.runs.iter().find(|execution| execution.run.node == node) {
            Some(execution) => node_name(view.state, execution.id()).into_owned(),
            None => view.state.member(node).map(|it| it.name.to_string()).unwrap_or_default(),
        };
        if !names.iter().any(|known| known.raw() == name) {
            names.push(name.into());
        }
    }
}

/// The due time that the query names by its time, or by its day if that has only one. With `all`,
/// those of the schedule count, too.
fn named_due_time<'a>(call: &Call<'a>, job: &'a Job) -> Result<DueTime<'a>, ApiError> {
    let view = call.view;
    let Some(moment) = call.moment(&DUE_AT, view.now.wall, Direction::Past)? else {
        return Err(DUE_AT.invalid("is missing; give the due time to repeat"));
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
    Ok(next_of_second(view.state, job, at).unwrap_or(due))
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

fn listed(view: &ApiView<'_>, at: Second, shown: &HistoryEntry<'_>) -> FailedDueTime {
    let state = if let HistoryEntry::Run(execution) = shown
        && let Some(ending) = execution.run.outcome()
    {
        ExecutionState::Ended(ending.end)
    } else {
        shown.state(view)
    };
    FailedDueTime {
        scheduled_for: at.wall(),
        state: state.into(),
        execution_id: id_of(view, shown).into(),
    }
}

/// Claims a rerun that takes the place of the `repeated` executions.
fn start(call: &Call<'_>, job: &Job, due: &DueTime<'_>, work: &Work) -> Handled {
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
    if !force && let Some(lost) = work.repeated.runs.iter().find(may_be_alive) {
        let lost = execution_id(view.state, lost.id());
        let message = format!("the run {lost} is lost, and may still be running");
        return Err(refused(message).with_remedy(Remedy::Force));
    }
    let rerun = work.rerun(view, job, due);
    let mut claim = claim_rerun(view, job, force, due, &rerun)?;
    let runs = &work.repeated.runs;
    // Nobody knows any more on which other nodes it has succeeded, so none may stand in.
    if job.facts.per_node && runs.first().is_some_and(|run| dropped::is_dropped(job, run.id())) {
        let nodes: BTreeSet<_> = runs.iter().map(|it| view.state.successor(it.run.node)).collect();
        claim.targets.retain(|node| nodes.contains(node));
        if claim.targets.is_empty() {
            let message = "the node of that run is no longer a node of the job";
            return Err(ApiError::new(ErrorCode::NoNode, message).of_job(&*job.name));
        }
    }
    Ok(call.claim(job, claim))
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

fn shown(at: Second) -> String {
    format_utc(at.wall())
}

//! Routes for operators: kill or forget a run, drain or remove a node, pause the cluster.
//!
//! Clients may repeat each of these requests without an idempotency key. If the requested state is
//! already reached, the request changes nothing and the response shows that state.

use std::time::Duration;

use serde_json::{Map, Value};

use bellwether_base::ident::{NodeId, RunId};
use bellwether_base::time::Second;
use bellwether_cron::duration;
use bellwether_http::Response;
use bellwether_json::object::ToJson;
use bellwether_scheduler::problems::old_entry;
use bellwether_scheduler::run::ORDERS_END_AFTER;
use bellwether_scheduler::run::blocked::replace_command;
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::store::{
    Execution, Finished, Impairment, Job, Killed, MemberState, Operation, PAUSE_NOTE_MAX_BYTES,
    Queue, Reason, RunState, State,
};

use super::{ambiguous, member_named, member_object, members_named};
use crate::change::Change;
use crate::error::{ApiError, ErrorCode};
use crate::jobs::control::expiry;
use crate::jobs::control::suspension::{Terms, about_offsets, about_queued};
use crate::jobs::deferred::{self, pause_defers};
use crate::jobs::definition::{malformed, optional_object};
use crate::jobs::dry_run::effect::children_in_pause;
use crate::router::params::{NOTE, SKIP};
use crate::runs::render::{HistoryEntry, Style};
use crate::types::{JsonStr, PauseState};
use crate::{
    ApiAction, ApiView, Call, CallerOrigin, ChangeKey, Handled, OnApplied, conflict, runs,
};

const UNLIKE_DKRON: &str = "unlike in Dkron, a pause stops all schedules, and allows changes";

/// How long a node must be unreachable before an operator may forget its runs or remove it. Until
/// then it may reconnect at any moment.
const GONE_AFTER: Duration = Duration::from_secs(10);

/// Stops a run, or prevents it from being started or retried.
pub(crate) fn kill(call: &Call<'_>) -> Handled {
    end(call, is_past_killing, |_, execution| {
        execution.run.killed = Killed::OnRequest;
        Ok(Change::Operation(Operation::Kill(execution.id())))
    })
}

/// Gives up a run because its node is unreachable.
pub(crate) fn forget(call: &Call<'_>) -> Handled {
    end(call, |_, execution| !execution.run.is_open(), give_up)
}

/// Whether a run is killed already, or has no process and will get none.
fn is_past_killing(view: &ApiView<'_>, execution: &Execution) -> bool {
    let run = execution.id();
    let may_continue = view.state.open_run(run).is_some()
        || view.state.owed_retry(run).is_some()
        || view.state.lost_run(run).is_some();
    execution.run.killed.ends_process() || !may_continue
}

fn give_up(view: &ApiView<'_>, execution: &mut Execution) -> Result<Change, ApiError> {
    let run = execution.id();
    if execution.run.is_queued() && !execution.run.awaits_release() {
        return Err(conflict("the run is queued, so that its node knows nothing of it; kill it"));
    }
    let name = node_name(view.state, run);
    check_gone(view, run.node, &name, &[run], "kill the run instead")?;
    let Some(leads) = view.leads else { unreachable!("only the leader decides") };
    let ending = leads.dispatch.given_up(run, Reason::Forgotten, view.now.wall);
    execution.run.state = RunState::Ended(ending);
    Ok(Change::Finish(Finished { run, ending, tail: Vec::new() }))
}

/// Ends the run that the path names by the change that `decide` returns, or shows the run if it is
/// over. `decide` also updates the execution for the response.
///
/// A run that is over stays over, so every server can show it with its output, which the leader's
/// response to another node could not contain.
fn end(
    call: &Call<'_>,
    is_over: fn(&ApiView<'_>, &Execution) -> bool,
    decide: fn(&ApiView<'_>, &mut Execution) -> Result<Change, ApiError>,
) -> Handled {
    let found = execution(call);
    if let Ok((job, execution)) = &found
        && is_over(call.view, execution)
    {
        if call.peer.origin == CallerOrigin::Forwarded {
            return Ok(ApiAction::Now(shown(call, job, execution)));
        }
        return runs::single(call, job, &HistoryEntry::Run(*execution));
    }
    if call.view.leads.is_none() {
        return Ok(ApiAction::Forward);
    }
    let (job, mut execution) = found?;
    let change = decide(call.view, &mut execution)?;
    let response = shown(call, job, &execution);
    Ok(call.change(ChangeKey::Job(job.name.to_string()), change, OnApplied::Fixed(response)))
}

/// Removes a node from the members of the cluster. Of two with one name, that is the one that has
/// left.
pub(crate) fn remove_member(call: &Call<'_>) -> Handled {
    let name = call.segment(0);
    let mut departed =
        members_named(call.view, name).filter(|member| member.state == MemberState::Left);
    let member = match (departed.next(), departed.next()) {
        (None, _) => member_named(call.view, name)?,
        (Some(member), None) => member,
        (Some(_), Some(_)) => return Err(ambiguous(call.view, name)),
    };
    let servers = call.view.state.servers();
    if servers.voters.contains(&member.id) || servers.wanted.contains(&member.id) {
        let name = &member.name;
        let command = replace_command(call.view.state, member.id)
            .unwrap_or_else(|| format!("bellwether voters remove {name}"));
        return Err(conflict(&format!("{name} votes; first: {command}")));
    }
    // A name is taken over only after a longer silence.
    if !call.view.state.is_replaced(member.id) {
        let open = call.view.state.open_runs().map(|(run, _)| run);
        let runs: Vec<RunId> = open.filter(|run| run.node == member.id).collect();
        check_gone(call.view, member.id, &member.name, &runs, "stop it first")?;
    }
    let mut object = member_object(call.view, member);
    object.warnings.extend(lost_jobs_warning(call.view.state, member.id).map(JsonStr::from));
    let response = Response::json(200, object.to_json());
    let change = Change::Operation(Operation::Remove(member.id));
    Ok(call.change(ChangeKey::Members, change, OnApplied::Fixed(response)))
}

/// Says which problem the removal of `node` ends, if that is the old entry of a rebuilt host.
fn lost_jobs_warning(state: &State, node: NodeId) -> Option<String> {
    let mut problems = state.standing_problems().map(|(_, problem)| problem);
    let problem = problems.find(|it| old_entry(state, it).is_some_and(|old| old.id == node))?;
    let job = &problem.finding.job;
    let others = if problem.finding.has_other_jobs { " and other jobs" } else { "" };
    let host = state.last_name(node)?;
    Some(format!(
        "{job}{others} will not run on {host} any more, and nothing will say so after this \
         removal; to keep that work, restore the tags and job files of {host}"
    ))
}

/// Drains a node: it gets no new runs.
pub(crate) fn drain(call: &Call<'_>) -> Handled {
    // Earlier versions have ignored the body, so only an object is read.
    let is_object = call.body().trim_ascii_start().starts_with(b"{");
    let mut keys = if is_object { optional_object(call)? } else { Map::new() };
    let end = expiry::take_end(call, &mut keys)?;
    set_drained(call, true, end)
}

/// Ends the draining of a node: it gets new runs again.
pub(crate) fn undrain(call: &Call<'_>) -> Handled {
    set_drained(call, false, None)
}

/// Shows whether the cluster is paused, since when, and the note about it.
pub(crate) fn pause_state(call: &Call<'_>) -> Handled {
    Ok(ApiAction::Now(Response::json(200, pause_object(call.view).to_json())))
}

pub(crate) fn pause_object<'a>(view: &ApiView<'a>) -> PauseState<'a> {
    let Some(pause) = view.state.paused() else {
        return PauseState { note: Some("".into()), since: Some(None), ..PauseState::default() };
    };
    PauseState {
        note: Some(pause.note.as_str().into()),
        paused: true,
        since: Some(Some(pause.since.wall())),
        until: pause.until.map(Second::wall),
        author: pause.author.as_str().into(),
        defers: pause.keeps_due_times(),
        ..PauseState::default()
    }
}

/// Pauses the cluster: no due time runs from this moment on. For a cluster that is already paused,
/// this changes only the end of the pause, whether it skips, and its note if the request has one.
/// With `extend`, it changes nothing unless that end is later.
pub(crate) fn pause(call: &Call<'_>) -> Handled {
    let mut keys = optional_object(call)?;
    let paused = call.view.state.paused();
    let until = expiry::take_end(call, &mut keys)?;
    let note = match (take_note(&mut keys)?, paused) {
        (Some(note), _) => note,
        (None, Some(paused)) => paused.note.clone(),
        (None, None) => String::new(),
    };
    let wanted = pause_terms(&note, until);
    let skips = call.has(&SKIP);
    let defers = !skips && pause_defers(call.view.state);
    let mut about_current = Vec::new();
    if let Some(paused) = paused {
        let current = pause_terms(&paused.note, paused.until);
        let is_alike = defers == paused.keeps_due_times();
        if (current == wanted && is_alike) || current.prevail(call, wanted) {
            about_current.extend(current.kept(wanted));
            if !is_alike {
                about_current.push(format!("its due times will still {}", fate(!defers)));
            }
            let warnings = pause_warnings(call, about_current);
            let kept = PauseState { warnings, ..pause_object(call.view) };
            let response = Response::json(200, kept.to_json()).header("X-Unchanged", "true");
            return Ok(ApiAction::Now(response));
        }
        about_current.extend(current.replaced(Some(wanted), call.view.now.wall));
        if !is_alike {
            let fate = fate(defers);
            about_current.push(format!("the due times of the earlier pause will now {fate}"));
        }
    }
    let after = PauseState {
        paused: true,
        until: until.map(Second::wall),
        defers,
        warnings: pause_warnings(call, about_current),
        ..PauseState::default()
    };
    let operation = match until {
        _ if skips => Operation::PauseSkipping(note, until),
        Some(until) => Operation::PauseUntil(note, until),
        None => Operation::Pause(note),
    };
    set_paused(call, operation, &after)
}

fn fate(defers: bool) -> &'static str {
    if defers { "follow catchup" } else { "be dropped" }
}

fn pause_terms(note: &str, until: Option<Second>) -> Terms<'_> {
    Terms { noun: "pause", until: until.map(Second::wall), reason: note }
}

/// What a client that pauses the cluster should know. `about_current` says what becomes of the
/// pause that is in force.
fn pause_warnings(call: &Call<'_>, about_current: Vec<String>) -> Vec<JsonStr<'static>> {
    let state = call.view.state;
    let mut queued = 0;
    for (run, _) in state.open_runs() {
        if matches!(state.queue_of(run), Some(Queue::Job | Queue::Lock))
            || call.view.awaited_receiver(run).is_some()
        {
            queued += 1;
        }
    }
    let mut warnings = about_current;
    warnings.extend(about_queued(queued, None));
    if !pause_defers(state) {
        warnings.extend(about_offsets(call.view, state.open_runs().map(|(run, _)| run)));
        warnings.extend(children_in_pause(call.view));
    }
    // Clients of Dkron send no body.
    if call.body().is_empty() {
        warnings.push(UNLIKE_DKRON.to_owned());
    }
    JsonStr::all(warnings)
}

/// Removes the `note` from the keys of a body; `None` if they have none.
pub(crate) fn take_note(keys: &mut Map<String, Value>) -> Result<Option<String>, ApiError> {
    match keys.remove(NOTE.key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(note)) if note.len() <= PAUSE_NOTE_MAX_BYTES => Ok(Some(note)),
        Some(_) => {
            Err(malformed(format!("note must be a string of at most {PAUSE_NOTE_MAX_BYTES} bytes")))
        }
    }
}

/// Ends the pause of the cluster. With `skip`, its due times are dropped.
pub(crate) fn unpause(call: &Call<'_>) -> Handled {
    let view = call.view;
    let Some(pause) = view.state.paused() else { return pause_state(call) };
    let mut after = PauseState::default();
    if call.has(&SKIP) {
        return set_paused(call, Operation::UnpauseSkipping, &after);
    }
    if pause.keeps_due_times() {
        let jobs = view.state.jobs().filter(|job| deferred::first(view, job).is_some());
        after.deferred_jobs = jobs.count();
    }
    set_paused(call, Operation::Unpause, &after)
}

fn set_paused(call: &Call<'_>, operation: Operation, after: &PauseState<'_>) -> Handled {
    let response = Response::json(200, after.to_json());
    Ok(call.change(ChangeKey::Pause, Change::Operation(operation), OnApplied::Fixed(response)))
}

fn set_drained(call: &Call<'_>, drained: bool, end: Option<Second>) -> Handled {
    let member = member_named(call.view, call.segment(0))?;
    let mut object = member_object(call.view, member);
    object.drained = drained;
    object.drained_until = end.map(Second::wall);
    if drained && let Some(limit) = member.remove_after() {
        let warning = format!(
            "{} has remove-after: if it is away for {}, it is removed, and returns undrained",
            member.name,
            duration::format(limit)
        );
        object.warnings.push(warning.into());
    }
    let response = Response::json(200, object.to_json());
    if call.view.state.is_drained(member.id) == drained
        && call.view.state.drain_end(member.id) == end
    {
        return Ok(ApiAction::Now(response));
    }
    let change = Change::Operation(match end {
        Some(end) => Operation::DrainUntil(member.id, end),
        None => Operation::Drain(member.id, drained),
    });
    Ok(call.change(ChangeKey::Members, change, OnApplied::Fixed(response)))
}

/// The execution that the path names, with its job. It is a run that may still be alive, even if
/// its job is deleted, or an execution in the history of the job.
fn execution<'a>(call: &Call<'a>) -> Result<(&'a Job, Execution), ApiError> {
    let view = call.view;
    let name = call.segment(0);
    let id = call.segment(1);
    for (run, job_id) in view.state.open_runs().chain(view.state.lost_runs()) {
        if let Some(job) = view.job_or_deleted(job_id)
            && &*job.name == name
            && execution_id(view.state, run) == id
        {
            let Some(execution) = job.execution(run) else { break };
            return Ok((job, execution));
        }
    }
    if let Some(job) = view.job_named(name) {
        let kept = job.executions().find(|kept| execution_id(view.state, kept.id()) == id);
        if let Some(execution) = kept.or_else(|| runs::moved_from(view, job, id)) {
            return Ok((job, execution));
        }
    }
    let message = "no run of this id is open, and the job keeps none";
    Err(ApiError::new(ErrorCode::NotFound, message))
}

/// The response with an execution, but without its output, which would have to be read first.
fn shown(call: &Call<'_>, job: &Job, execution: &Execution) -> Response {
    let mut body = Vec::new();
    let style = Style { output_max: Some(0), ..Style::default() };
    HistoryEntry::Run(*execution).render(call.view, job, style, None, &mut body);
    Response::json(200, body)
}

/// Checks that `node`, which has this `name`, has been unreachable for at least [`GONE_AFTER`], and
/// can start none of `runs` any more. `instead` is the advice if the node is reachable.
fn check_gone(
    view: &ApiView<'_>,
    node: NodeId,
    name: &str,
    runs: &[RunId],
    instead: &str,
) -> Result<(), ApiError> {
    let Some(leads) = view.leads else {
        return Err(ApiError::new(
            ErrorCode::NoLeader,
            "only the leader knows whether the node is unreachable",
        ));
    };
    let (is_reachable, silent) = leads.contact(node, view.now);
    let cause = view.impairment(node).filter(|cause| cause.stops_runs());
    // A node with a full disk gets no session with a new leader, but its processes go on.
    if is_reachable || cause == Some(Impairment::DiskFull) {
        if let Some(cause) = cause
            && let Some(remedy) = cause.remedy(name)
        {
            let what = cause.predicate();
            return Err(conflict(&format!("{name} is reachable, but {what}. {remedy}")));
        }
        return Err(conflict(&format!("{name} is reachable; {instead}")));
    }
    let has_order = runs.iter().any(|&run| leads.dispatch.may_start_later(run));
    let least = if has_order { ORDERS_END_AFTER } else { GONE_AFTER };
    if silent >= least {
        return Ok(());
    }
    let silent = silent.as_secs();
    let least = least.as_secs();
    let why = if leads.sessions.age(view.now.mono).as_secs() == silent {
        format!("the leader took over only {silent} s ago, and {name} may still connect to it")
    } else if has_order {
        format!("{name} has been unreachable for only {silent} s and may still start a run")
    } else {
        format!("{name} has been unreachable for only {silent} s and may return")
    };
    Err(conflict(&format!("{why}; try again in {} s", least - silent)))
}

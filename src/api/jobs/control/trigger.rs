//! Starts jobs on request.

use std::time::Duration;

use serde_json::Value;

use bellwether_api_types::execution::values_of_dropped;
use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::text::quoted;
use bellwether_base::time::Second;
use bellwether_cron as cron;
use bellwether_http::{Body, Response};
use bellwether_job::fields::params::read_values;
use bellwether_job::fields::value::Texts;
use bellwether_job::{ParentOn, RunOn, Spec, SpecReader};
use bellwether_scheduler::run::dispatch::{BY_HAND_MAX, CALLS_MAX};
use bellwether_scheduler::run::launch::{execution_id, prefers_other_node};
use bellwether_scheduler::schedule::{
    NODES_WITHIN, NodeReach, Rerun, TargetChoice, choose_targets, nodes_after_parent, rerun_inputs,
    why_no_node,
};
use bellwether_scheduler::store::{
    Claim, DueTime, FireKind, FireTrigger, Hindrance, Inputs, Job, JobTiming, Newcomer,
    OWED_WAITING_MAX, Overlap, Queue, Reason, RunState, State, WorkValues,
};

use crate::error::{ApiError, ErrorCode, Remedy};
use crate::jobs::definition::{known_body, optional_object};
use crate::jobs::stored::{stored_spec, zone_of};
use crate::response::etag::check_version;
use crate::response::group::with_group;
use crate::response::stream::{ExecutionItem, Items, ResponseStream};
use crate::router::call::bad_query;
use crate::router::params::{FORCE, PARAMS, WAIT};
use crate::runs::render::Style;
use crate::{ApiView, Call, Handled, Scope, conflict};

/// The longest time that a client can wait for the end of a run.
const WAIT_MAX: Duration = Duration::from_hours(1);

/// What a warning begins with if a manual run takes the place of a due time.
pub const EPHEMERAL_WARNING: &str = "ephemeral: ";

const QUEUE_FULL: &str =
    "another run of the job is open, and as many wait for it as queue_max allows";

/// Starts a manual run of a job, even if the job is disabled.
pub(crate) fn run(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    check_version(call, Some(job))?;
    let force = call.has(&FORCE);
    let given = given_params(call, job).map_err(|error| error.of_job(&*job.name))?;
    let claim = claim_manually(call.view, job, force, given)?;
    let replaced = replaced_time(call.view, job, &claim);
    let warnings = Vec::from_iter(replaced.map(|clause| format!("{EPHEMERAL_WARNING}{clause}")));
    Ok(call.claim(job, claim, warnings))
}

/// Says which due time `claim` takes the place of, if it is a manual run of an ephemeral job.
pub(crate) fn replaced_time(view: &ApiView<'_>, job: &Job, claim: &Claim) -> Option<String> {
    if claim.trigger != FireTrigger::Manual || !job.facts.ends.is_ephemeral() {
        return None;
    }
    Some(instead_of(view, &job.timing, view.scheduler.next_due(job, view.now)?))
}

/// The clause about a manual run of an ephemeral job with this `timing`, which is `due` later.
pub(crate) fn instead_of(view: &ApiView<'_>, timing: &JobTiming, due: Second) -> String {
    let due = cron::civil::format_local(due, &zone_of(view, timing), None);
    format!("it runs now instead of at {due}: its success deletes the job")
}

/// The values of parameters in the body. Dkron's clients send any body, so its other content is an
/// error only for a job with parameters.
fn given_params(call: &Call<'_>, job: &Job) -> Result<Texts, ApiError> {
    let keys = if SpecReader::new(&job.spec).params().is_default() {
        optional_object(call).unwrap_or_default()
    } else {
        known_body(call, &[PARAMS])?
    };
    Ok(read_values(keys.get(PARAMS.key).unwrap_or(&Value::Null))?)
}

/// How a client waits for the end of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RunWait {
    /// The name of the job.
    pub job: String,
    /// The longest time to wait.
    pub time: Duration,
    /// Whether the JSON is indented for people (`?pretty`).
    pub(crate) is_pretty: bool,
    scope: Scope,
}

/// How the client wants to wait; `None` if it does not, or if the route starts no run.
///
/// # Errors
/// 400 if the time is invalid or too long.
pub(crate) fn wait(call: &Call<'_>) -> Result<Option<RunWait>, ApiError> {
    if !call.takes(&WAIT) {
        return Ok(None);
    }
    let Some(time) = call.duration(&WAIT)? else { return Ok(None) };
    if time > WAIT_MAX {
        return Err(bad_query("wait must be at most 1h"));
    }
    let job = call.segment(0).to_owned();
    let scope = call.peer.scope().clone();
    Ok(Some(RunWait { job, time, is_pretty: false, scope }))
}

/// The response to a client that has waited for the runs of `job` that the record `group` has
/// claimed: these runs, with status 200 if all have ended, and otherwise 202.
pub fn runs_of_group(
    state: &State,
    (job, group): (JobId, Index),
    wait: &RunWait,
) -> (Response, ResponseStream) {
    let runs = state.job_or_deleted(job).into_iter().flat_map(Job::executions);
    let runs = runs.filter(|execution| execution.group == group);
    let items = runs.map(|execution| (job, ExecutionItem::Run(execution.id()))).collect();
    let mut stream = ResponseStream::new(Items::Executions(items, Style::default()));
    if wait.is_pretty {
        stream.indent();
    }
    stream.limit_to(&wait.scope);
    let status = if state.fire(job, group).is_some() { 202 } else { 200 };
    (with_group(Response::new(status, Body::Empty), group), stream)
}

/// The claim of a manual run of `job` with the `given` values of parameters. A child follows the
/// last success of its parent.
///
/// # Errors
/// Those of [`claim_rerun`]; and if the job forbids overlapping runs and a run is open that it does
/// not cancel, or if the queue of the job is full.
pub(crate) fn claim_manually(
    view: &ApiView<'_>,
    job: &Job,
    force: bool,
    given: Texts,
) -> Result<Claim, ApiError> {
    let claimed = || {
        let spec = stored_spec(job)?;
        let params = spec.params.values(given)?;
        check_not_paused(view, force)?;
        let origin = view.state.last_origin(job, None);
        let mut inputs = Inputs::new(params, origin.as_ref().map(|origin| origin.due));
        if spec.parent_on != ParentOn::Success {
            inputs = inputs.following(origin.and_then(|origin| origin.step));
        }
        inputs.is_other_work = is_other_work(job, &spec, &inputs);
        check_alone(view, job, &inputs)?;
        if inputs.is_other_work {
            check_queue(job)?;
        }
        claim(view, job, &spec, None, inputs)
    };
    claimed().map_err(|error: ApiError| error.of_job(&*job.name))
}

/// The claim of a rerun of `job`.
///
/// # Errors
/// If a parameter has no allowed value; if the cluster is paused and `force` is false; if too many
/// runs wait for their nodes or for the lock; if no node may run the job; or if too few of these
/// nodes are reachable.
pub(crate) fn claim_rerun(
    view: &ApiView<'_>,
    job: &Job,
    force: bool,
    due: &DueTime<'_>,
    rerun: &Rerun,
) -> Result<Claim, ApiError> {
    let claimed = || {
        check_not_paused(view, force)?;
        let spec = stored_spec(job)?;
        let inputs = inputs_of_rerun(view, job, &spec, due)?;
        let mut claim = claim(view, job, &spec, Some(rerun), inputs)?;
        let drained = rerun.drained_nodes(view.state, &spec, due.at, claim.targets.len());
        claim.targets.extend(drained);
        claim.targets.sort_unstable();
        Ok(Claim { due: Some(due.at), ..claim })
    };
    claimed().map_err(|error: ApiError| error.of_job(&*job.name))
}

fn is_other_work(job: &Job, spec: &Spec, inputs: &Inputs) -> bool {
    *inputs.params() != spec.params.defaults()
        && !cron::parse(&job.timing.schedule).is_ok_and(|it| it.schedule.is_manual())
}

/// Those that `due` had, which an incident knows if the history has dropped its runs.
fn inputs_of_rerun(
    view: &ApiView<'_>,
    job: &Job,
    spec: &Spec,
    due: &DueTime<'_>,
) -> Result<Inputs, ApiError> {
    let refused =
        |error| conflict(&format!("the job no longer takes the values of that run: {error}"));
    let values = match due.first_execution().and_then(|run| values_of_dropped(job, run)) {
        Some(WorkValues::Other(values)) => {
            spec.params.values((**values).clone()).map_err(refused)?
        }
        Some(WorkValues::Various) => {
            return Err(conflict("the values of that run are no longer kept"));
        }
        Some(WorkValues::Defaults) | None => {
            return rerun_inputs(view.state, job, spec, due, false).map_err(refused);
        }
    };
    let mut inputs = Inputs::new(values, None);
    inputs.is_other_work = is_other_work(job, spec, &inputs);
    Ok(inputs.repeating(view.state.repeat(job, due, false)))
}

/// Whether `job` has nodes, but none for `rerun`, even if all of them respond.
pub(crate) fn lacks_node(view: &ApiView<'_>, job: &Job, rerun: &Rerun) -> bool {
    let Ok(spec) = stored_spec(job) else { return false };
    let is_empty = |rerun| choose(view.state, job, &spec, rerun, &|_| true).targets.is_empty();
    is_empty(Some(rerun)) && !is_empty(None)
}

fn check_not_paused(view: &ApiView<'_>, force: bool) -> Result<(), ApiError> {
    if view.state.paused().is_none() || force {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::Paused, "the cluster is paused").with_remedy(Remedy::Force))
}

/// The retries that a manual run with these `inputs` cancels.
fn cancelled_retries(view: &ApiView<'_>, job: &Job, inputs: &Inputs) -> Vec<RunId> {
    view.state.yielding_retries(job, &Newcomer::of(FireTrigger::Manual, inputs), &|_| true)
}

fn check_alone(view: &ApiView<'_>, job: &Job, inputs: &Inputs) -> Result<(), ApiError> {
    if job.facts.overlap != Overlap::Forbid {
        return Ok(());
    }
    let cancelled = cancelled_retries(view, job, inputs);
    let hinders = |run: &RunId| {
        !cancelled.contains(run) && job.execution(*run).is_some_and(|it| !it.run.stands_aside())
    };
    let what = if let Some(run) = job.open_runs().find(hinders) {
        format!("the run {} is open", execution_id(view.state, run))
    } else if let Some(run) = view.still_running(job).next() {
        format!("the lost run {} is still running", execution_id(view.state, run))
    } else if let Some(run) = job.owed_retries().find(hinders) {
        format!("the run {} is retried", execution_id(view.state, run))
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::Overlap, format!("{what}, and the job forbids two at once")))
}

/// Other work has a queue of its own, so that it takes no room from the due times.
fn check_queue(job: &Job) -> Result<(), ApiError> {
    let Overlap::Queue(max) = job.facts.overlap else { return Ok(()) };
    let other_work = job.open_fires().filter(|fire| fire.kind == FireKind::OtherWork);
    let waiting = other_work.filter(|fire| fire.runs_in(Queue::Job).next().is_some());
    if waiting.count() < usize::from(max) {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::Overlap, QUEUE_FULL))
}

fn claim(
    view: &ApiView<'_>,
    job: &Job,
    spec: &Spec,
    rerun: Option<&Rerun>,
    inputs: Inputs,
) -> Result<Claim, ApiError> {
    view.check_only_calls(&job.name)?;
    if view.leads.is_some_and(|leads| !leads.dispatch.has_room_for_manual()) {
        let message = format!(
            "{BY_HAND_MAX} manual runs are waiting to start, or {CALLS_MAX} callbacks are open; \
             try again in a moment"
        );
        return Err(ApiError::new(ErrorCode::Overloaded, message));
    }
    let claim = Claim {
        job: job.id,
        version: job.version,
        due: None,
        clock_era: view.state.clock_era(),
        trigger: if rerun.is_some() { FireTrigger::Rerun } else { FireTrigger::Manual },
        targets: targets(view, job, spec, rerun)?,
        parent: None,
        inputs,
    };
    if rerun.is_none()
        && job.facts.overlap == Overlap::Forbid
        && !cancelled_retries(view, job, &claim.inputs).is_empty()
    {
        return Ok(claim);
    }
    let refusal = |run| match run {
        RunState::Ended(ending) => Some(ending.reason),
        RunState::Open | RunState::Queued(_) => None,
    };
    let runs = view.state.admission(job, view.state.kind_of(&claim), &claim.targets, view.now.wall);
    if let Some(reasons) = runs.into_iter().map(refusal).collect::<Option<Vec<_>>>() {
        let is_overlap =
            |it: &Option<Reason>| matches!(it, Some(Reason::Overlap | Reason::Hindered(_)));
        let message = if reasons.contains(&Some(Reason::Hindered(Hindrance::Limit))) {
            format!("{OWED_WAITING_MAX} runs of the job wait for their turn, which is the limit")
        } else if !reasons.iter().any(is_overlap) {
            "the lock of the job is held, and too many runs wait for a lock already".into()
        } else if let Some(&run) = view.state.predecessor_runs(job).first() {
            let run = execution_id(view.state, run);
            format!("the run {run} of a deleted job with this name is still open")
        } else if job.rolling().is_some() {
            "the job is still rolling; wait for its end, or kill it".into()
        } else {
            QUEUE_FULL.into()
        };
        return Err(ApiError::new(ErrorCode::Overlap, message));
    }
    Ok(claim)
}

/// Whether `node` would get the order for a run. A server that does not lead can only expect that.
pub(crate) fn is_reachable(view: &ApiView<'_>, node: NodeId) -> bool {
    match view.leads {
        Some(leads) => leads.sessions.is_responsive(node, view.now.mono),
        None => !view.has_failed(node),
    }
}

/// The nodes for a requested fire of `job`; at least one.
fn targets(
    view: &ApiView<'_>,
    job: &Job,
    spec: &Spec,
    rerun: Option<&Rerun>,
) -> Result<Vec<NodeId>, ApiError> {
    let sessions = view.leads.map(|leads| leads.sessions);
    let is_reachable = |node| is_reachable(view, node);
    let TargetChoice { targets, missing } = choose(view.state, job, spec, rerun, &is_reachable);
    let why = if targets.is_empty() {
        why_no_node(view.state, spec, &is_reachable)
    } else {
        String::new()
    };
    // Nodes need a few seconds to reconnect to a new leader. After that time, the run starts on the
    // reachable nodes without the others.
    let age = sessions.map(|all| all.age(view.now.mono).as_secs());
    let is_young = age.is_some_and(|age| age < NODES_WITHIN.unsigned_abs());
    if missing > 0 && (targets.is_empty() || is_young) {
        let message = match targets.len() {
            0 => format!("no node can run this job at the moment: {why}"),
            found => format!("only {found} of the nodes that are to run this job have come back"),
        };
        let message = format!("{message}; nothing was started, try again in a moment");
        return Err(ApiError::new(ErrorCode::Unreachable, message));
    }
    if !targets.is_empty() {
        return Ok(targets);
    }
    let message = if !why.is_empty() {
        format!("no node can run this job: {why}")
    } else if spec.run_on == RunOn::Parent && rerun.is_some() {
        let parent = quoted(&spec.parent_job);
        format!(
            "the job runs where {parent} had succeeded, but that node is not available, or the \
             history of {parent} has dropped the success; a manual run follows the newest one"
        )
    } else if spec.run_on == RunOn::Parent {
        let parent = quoted(&spec.parent_job);
        format!(
            "the job runs where {parent} has succeeded, and no such node is known; run that job"
        )
    } else if rerun.is_some_and(|rerun| !rerun.is_whole()) {
        "the node on which it lacks a success is drained, removed or no longer a node of the job, \
         and no other node is known to lack a result"
            .into()
    } else {
        "no registered node may run this job: see its tags and run_on".into()
    };
    Err(ApiError::new(ErrorCode::NoNode, message))
}

fn choose(
    state: &State,
    job: &Job,
    spec: &Spec,
    rerun: Option<&Rerun>,
    is_reachable: NodeReach<'_>,
) -> TargetChoice {
    if let Some(rerun) = rerun {
        let elsewhere = choose_elsewhere(state, job, spec, rerun, is_reachable);
        return elsewhere.unwrap_or_else(|| rerun.choose(state, job, spec, is_reachable));
    }
    if spec.run_on != RunOn::Parent {
        return choose_targets(state, spec, job.id, state.applied().0 as i64, is_reachable);
    }
    let nodes = state.last_origin(job, None).map(|origin| origin.nodes).unwrap_or_default();
    let mut targets = nodes_after_parent(state, spec, &nodes);
    if targets.iter().all(|&node| state.is_drained(node)) {
        targets.clear();
    }
    TargetChoice { targets, missing: 0 }
}

/// The nodes of `rerun` without those on which it has failed, if the job prefers that and has
/// enough others.
fn choose_elsewhere(
    state: &State,
    job: &Job,
    spec: &Spec,
    rerun: &Rerun,
    is_reachable: NodeReach<'_>,
) -> Option<TargetChoice> {
    if rerun.failed_nodes().is_empty() || !prefers_other_node(spec) {
        return None;
    }
    let is_other = |node| {
        !rerun.failed_nodes().contains(&node) && is_reachable(node) && !state.is_unable(node)
    };
    let choice = rerun.choose(state, job, spec, &is_other);
    if choice.missing == 0 && !choice.targets.is_empty() { Some(choice) } else { None }
}

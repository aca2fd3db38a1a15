//! Starts jobs on request.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::text::quoted;
use bellwether_base::time::Second;
use bellwether_core::job::fields::params::read_values;
use bellwether_core::job::fields::value::Texts;
use bellwether_core::job::{Feature, RunOn, Spec, SpecReader};
use bellwether_core::run::dispatch::BY_HAND_MAX;
use bellwether_core::run::launch::execution_id;
use bellwether_core::schedule::{
    NODES_WITHIN, NodeReach, TargetChoice, choose_targets, is_node_of, nodes_after_parent,
    wanted_nodes, why_no_node,
};
use bellwether_core::store::{
    Claim, DueTime, FireTrigger, Inputs, Job, Origin, Overlap, Queue, Reason, RunState, SkipEntry,
    State, TARGETS_MAX,
};
use bellwether_http::{Body, Response};

use super::definition::{known_body, optional_object};
use super::stored::stored_spec;
use crate::error::{ApiError, ErrorCode, Remedy};
use crate::response::etag::check_version;
use crate::response::group::with_group;
use crate::response::stream::{ExecutionItem, Items, ResponseStream};
use crate::router::call::bad_query;
use crate::router::params::{FORCE, PARAMS, WAIT};
use crate::runs::render::Style;
use crate::{ApiView, Call, Handled, Scope, conflict};

/// The longest time that a client can wait for the end of a run.
const WAIT_MAX: Duration = Duration::from_secs(3_600);

/// Starts a manual run of a job, even if the job is disabled.
pub(crate) fn run(call: &Call<'_>) -> Handled {
    let job = call.job()?;
    check_version(call, Some(job))?;
    let force = call.has(&FORCE);
    let given = given_params(call, job).map_err(|error| error.of_job(&*job.name))?;
    let claim = claim_manually(call.view, job, force, given)?;
    Ok(call.claim(job, claim))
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
    let scope = call.peer.scope.clone();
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

/// Where a due time is to be repeated.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rerun {
    /// The nodes whose runs are repeated.
    pub(crate) nodes: BTreeSet<NodeId>,
    /// Whether it is wanted on as many nodes as the job has now, however few runs it repeats.
    pub(crate) is_whole: bool,
    /// The other nodes that have a result. They must not take over the run of another one. `None`
    /// if they are no longer known, so that no node may.
    pub(crate) settled: Option<BTreeSet<NodeId>>,
}

/// The claim of a manual run of `job` with the `given` values of parameters. A child follows the
/// last success of its parent.
///
/// # Errors
/// Those of [`claim_rerun`]; and if the job forbids overlapping runs and a run is open or will be
/// retried, or if the queue of the job is full.
pub(crate) fn claim_manually(
    view: &ApiView<'_>,
    job: &Job,
    force: bool,
    given: Texts,
) -> Result<Claim, ApiError> {
    let claimed = || {
        let params = stored_spec(job)?.params.values(given)?;
        check_not_paused(view, force)?;
        check_alone(view, job)?;
        let parent_due = origin(view.state, job, None).map(|origin| origin.due);
        claim(view, job, None, Inputs::new(params, parent_due))
    };
    claimed().map_err(|error: ApiError| error.of_job(&*job.name))
}

/// The newest success of the parent of `job`, or the newest one before `skip`.
pub(crate) fn origin(state: &State, job: &Job, skip: Option<&SkipEntry>) -> Option<Origin> {
    let parent = state.job_named(&job.timing.parent)?;
    state.supports(Feature::Inputs).then(|| parent.last_origin(skip))?
}

/// The inputs that `due` had, and the defaults of newer parameters.
fn repeated_inputs(state: &State, job: &Job, due: &DueTime<'_>) -> Result<Inputs, ApiError> {
    if !state.supports(Feature::Inputs) {
        return Ok(Inputs::default());
    }
    let params = stored_spec(job)?.params;
    let former = job.inputs_of(due).cloned().unwrap_or_default();
    let values = params.values(former.params().clone()).map_err(|error| {
        conflict(&format!("the job no longer takes the values of that run: {error}"))
    })?;
    let skipped = || origin(state, job, Some(due.skip?)).map(|origin| origin.due);
    Ok(Inputs::new(values, former.parent_due.or_else(skipped)))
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
    let claim = check_not_paused(view, force)
        .and_then(|()| repeated_inputs(view.state, job, due))
        .and_then(|inputs| claim(view, job, Some(rerun), inputs));
    let mut claim = claim.map_err(|error| error.of_job(&*job.name))?;
    if view.state.supports(Feature::Outcomes) {
        let spec = stored_spec(job)?;
        let drained = drained_nodes(view.state, &spec, due.at, rerun, claim.targets.len());
        claim.targets.extend(drained);
        claim.targets.sort_unstable();
    }
    Ok(Claim { due: Some(due.at), ..claim })
}

/// The drained nodes that owe the work of `rerun`, and whose place none of its `found` nodes takes.
fn drained_nodes(
    state: &State,
    spec: &Spec,
    due: Second,
    rerun: &Rerun,
    found: usize,
) -> BTreeSet<NodeId> {
    let mut wanted = wanted_nodes(spec).min(TARGETS_MAX);
    if !rerun.is_whole {
        wanted = wanted.min(rerun.nodes.len());
    }
    let is_owed = |node| {
        rerun.nodes.contains(&node) && state.is_drained(node)
            || rerun.is_whole && state.is_drained_after(node, due)
    };
    let drained = state.members().filter(|it| is_owed(it.id) && is_node_of(it, spec));
    drained.map(|it| it.id).take(wanted.saturating_sub(found)).collect()
}

/// Whether `job` has nodes, but none for `rerun`, even if all of them respond.
pub(crate) fn lacks_node(view: &ApiView<'_>, job: &Job, rerun: &Rerun) -> bool {
    let Ok(spec) = stored_spec(job) else { return false };
    let is_empty = |rerun| choose(view.state, job, &spec, rerun, &|_| true).targets.is_empty();
    is_empty(Some(rerun)) && !is_empty(None)
}

/// The nodes on which `rerun` is wanted but will not run, even if all nodes respond.
pub(crate) fn left_out_nodes(
    view: &ApiView<'_>,
    job: &Job,
    due: Second,
    rerun: &Rerun,
) -> BTreeSet<NodeId> {
    let Ok(spec) = stored_spec(job) else { return BTreeSet::new() };
    let targets = choose(view.state, job, &spec, Some(rerun), &|_| true).targets;
    let mut left_out = drained_nodes(view.state, &spec, due, rerun, targets.len());
    if targets.len() < rerun.nodes.len() {
        left_out.extend(rerun.nodes.iter().filter(|node| targets.binary_search(node).is_err()));
    }
    left_out
}

fn check_not_paused(view: &ApiView<'_>, force: bool) -> Result<(), ApiError> {
    if view.state.paused().is_none() || force {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::Paused, "the cluster is paused").with_remedy(Remedy::Force))
}

fn check_alone(view: &ApiView<'_>, job: &Job) -> Result<(), ApiError> {
    if job.facts.overlap != Overlap::Forbid {
        return Ok(());
    }
    let hinders = |run: &RunId| view.state.queue_of(*run) != Some(Queue::Offset);
    let what = if let Some(run) = job.open_runs().find(hinders) {
        format!("the run {} is open", execution_id(view.state, run))
    } else if let Some(run) = view.still_running(job).next() {
        format!("the lost run {} is still running", execution_id(view.state, run))
    } else if let Some(run) = job.owed_retries().next() {
        format!("the run {} is retried", execution_id(view.state, run))
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::Overlap, format!("{what}, and the job forbids two at once")))
}

fn claim(
    view: &ApiView<'_>,
    job: &Job,
    rerun: Option<&Rerun>,
    inputs: Inputs,
) -> Result<Claim, ApiError> {
    if view.leads.is_some_and(|leads| !leads.dispatch.has_room_for_manual()) {
        let message =
            format!("{BY_HAND_MAX} manual runs are waiting to start; try again in a moment");
        return Err(ApiError::new(ErrorCode::Overloaded, message));
    }
    let trigger = if rerun.is_some() { FireTrigger::Rerun } else { FireTrigger::Manual };
    let targets = targets(view, job, rerun)?;
    let refusal = |run| match run {
        RunState::Ended(ending) => Some(ending.reason),
        RunState::Open | RunState::Queued(_) => None,
    };
    let runs = view.state.admission(job, (trigger, &targets), view.now.wall);
    if let Some(reasons) = runs.into_iter().map(refusal).collect::<Option<Vec<_>>>() {
        let message = if !reasons.contains(&Some(Reason::Overlap)) {
            "the lock of the job is held, and too many runs wait for a lock already".into()
        } else if let Some(run) = view.state.namesake_runs(job).next() {
            let run = execution_id(view.state, run);
            format!("the run {run} of a deleted job with this name is still open")
        } else {
            "another run of the job is open, and as many wait for it as queue_max allows".into()
        };
        return Err(ApiError::new(ErrorCode::Overlap, message));
    }
    let due = None;
    let clock_era = view.state.clock_era();
    Ok(Claim {
        job: job.id,
        version: job.version,
        due,
        clock_era,
        trigger,
        targets,
        parent: None,
        inputs,
    })
}

/// The nodes for a requested fire of `job`; at least one.
fn targets(view: &ApiView<'_>, job: &Job, rerun: Option<&Rerun>) -> Result<Vec<NodeId>, ApiError> {
    let spec = stored_spec(job)?;
    let sessions = view.leads.map(|leads| leads.sessions);
    let is_reachable = |node| sessions.is_some_and(|all| all.is_responsive(node, view.now.mono));
    let TargetChoice { targets, missing } = choose(view.state, job, &spec, rerun, &is_reachable);
    let why = why_no_node(view.state, &spec, &is_reachable);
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
    } else if rerun.is_some_and(|rerun| !rerun.is_whole) {
        "the node on which it lacks a success is drained, removed or no longer a node of the job, \
         and no other node is known to lack a result"
            .into()
    } else {
        "no registered node may run this job: see its tags and run_on".into()
    };
    Err(ApiError::new(ErrorCode::NoNode, message))
}

/// A rerun stays on the nodes that it repeats. Another node takes the place of one that the job no
/// longer has or, if the job may choose its nodes, that is not available.
fn choose(
    state: &State,
    job: &Job,
    spec: &Spec,
    rerun: Option<&Rerun>,
    is_reachable: NodeReach<'_>,
) -> TargetChoice {
    if spec.run_on == RunOn::Parent && rerun.is_none() {
        let nodes = origin(state, job, None).map(|origin| origin.nodes).unwrap_or_default();
        return TargetChoice { targets: nodes_after_parent(state, spec, &nodes), missing: 0 };
    }
    let salt = state.applied().0 as i64;
    let all = choose_targets(state, spec, job.id, salt, is_reachable);
    let Some(Rerun { nodes, is_whole, settled }) = rerun else { return all };
    let among = |is_wanted: &dyn Fn(NodeId) -> bool| {
        let is_candidate = |node| is_reachable(node) && is_wanted(node);
        let mut targets = choose_targets(state, spec, job.id, salt, &is_candidate).targets;
        targets.retain(|node| is_wanted(*node));
        targets
    };
    let mut targets = among(&|node| nodes.contains(&node));
    let wanted = if *is_whole {
        all.targets.len() + all.missing
    } else if spec.runs_on_each() {
        let is_kept = |node: NodeId| state.member(node).is_some_and(|it| is_node_of(it, spec));
        targets.len() + nodes.iter().filter(|node| !is_kept(**node)).count()
    } else {
        nodes.len().min(all.targets.len() + all.missing)
    };
    if let Some(settled) = settled {
        targets.extend(among(&|node| !nodes.contains(&node) && !settled.contains(&node)));
    }
    targets.truncate(wanted);
    targets.sort_unstable();
    let missing = if spec.runs_on_each() { 0 } else { wanted - targets.len() };
    TargetChoice { targets, missing }
}

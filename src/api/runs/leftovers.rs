//! The routes that list and end the processes that ended runs have left.
//!
//! Only the launcher of a node knows them, also for runs and jobs that the state has forgotten. The
//! node asks the launchers, and then calls [`LeftoverQuery::response`]. A kill is committed first,
//! so that the audit log has it whatever happens next. After the deletion of a job, the node asks
//! for its runs, and then carries out [`LeftoverQuery::kills`].

use std::collections::BTreeMap;

use bellwether_base::exec::leftover::Leftover;
use bellwether_base::ident::{Index, JobId, NodeId, RunId, check_job_name};
use bellwether_base::sort::StableSort;
use bellwether_http::Response;
use bellwether_json::object::ToJson;
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::store::{Job, MemberState, Operation, State};

use super::group_in;
use crate::change::Change;
use crate::error::{ApiError, ErrorCode};
use crate::response::pretty;
use crate::router::params::JOB;
use crate::types::{LeftoverList, LeftoverRun, UnknownNode};
use crate::{ApiAction, ApiView, Call, ChangeKey, Handled, OnApplied, Scope, conflict, overtaken};

/// What a client wants of the launchers.
#[derive(Debug)]
pub struct LeftoverQuery {
    /// Only the runs of the job with this name.
    pub job: Option<String>,
    /// Only this run, whose processes must be ended.
    pub kill: Option<RunId>,
    scope: Scope,
    pub(crate) is_pretty: bool,
    deletion: Option<JobDeletion>,
}

/// The deletion of a job, which ends what its runs have left.
#[derive(Debug)]
struct JobDeletion {
    job: JobId,
    /// Later runs may belong to a new job of the same name.
    last_claim: Index,
    response: Response,
}

/// What a node has said.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NodeLeftovers {
    /// Nothing so far.
    Silent,
    /// It or its launcher is too old, or cannot list processes.
    Unable,
    /// More than fits into the response.
    TooMany,
    /// These runs have processes.
    Found(Vec<Leftover>),
}

/// Lists the ended runs that still have processes.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let job = call.text(&JOB);
    if job.is_some_and(|name| check_job_name(name).is_err()) {
        return Err(JOB.invalid("must be the name of a job"));
    }
    Ok(ApiAction::Leftovers(query(call, job, None)))
}

/// Ends the processes that a run has left.
pub(crate) fn kill(call: &Call<'_>) -> Handled {
    let state = call.view.state;
    let name = call.segment(0);
    let is_allowed = |run: &RunId| is_in_scope(state, &call.view.scope, name, *run);
    let run = run_named(state, call.segment(1)).filter(is_allowed);
    let (Some(run), Ok(())) = (run, check_job_name(name)) else {
        let message = "the job has had no run of this id on a node of the cluster";
        return Err(ApiError::new(ErrorCode::NotFound, message));
    };
    if is_open(state, name, run) {
        return Err(conflict("the run has not ended; kill the run itself"));
    }
    let change = Change::Operation(Operation::KillLeftovers(name.to_owned(), run));
    let then = OnApplied::Leftovers(query(call, Some(name), Some(run)));
    Ok(call.change(ChangeKey::Job(name.to_owned()), change, then))
}

/// Ends the processes that the runs of `job` have left, once it is deleted. The client gets
/// `response` without waiting for the nodes.
pub(crate) fn after_deletion(call: &Call<'_>, job: &Job, response: Response) -> OnApplied {
    let mut query = query(call, Some(&job.name), None);
    query.deletion =
        Some(JobDeletion { job: job.id, last_claim: call.view.state.applied(), response });
    OnApplied::Leftovers(query)
}

impl LeftoverQuery {
    /// The response to the deletion that this query follows, if there is one.
    pub fn deletion_response(&self, state: &State) -> Option<Response> {
        let JobDeletion { job, response, .. } = self.deletion.as_ref()?;
        Some(if state.job(*job).is_some() { overtaken() } else { self.finish(response.clone()) })
    }

    /// The kills that follow when a node has `found` these runs. Only a deletion has any.
    pub fn kills(&self, state: &State, found: &[Leftover]) -> Vec<Self> {
        let deletion = self.deletion.as_ref().filter(|it| state.job(it.job).is_none());
        let Some(JobDeletion { last_claim, .. }) = deletion else { return Vec::new() };
        let kill = |leftover: &Leftover| Self {
            job: self.job.clone(),
            kill: Some(leftover.run),
            scope: self.scope.clone(),
            is_pretty: false,
            deletion: None,
        };
        let is_meant = |it: &&Leftover| it.run.group <= *last_claim && self.shows(state, it);
        found.iter().filter(is_meant).map(kill).collect()
    }

    /// The nodes that the response depends on. Those that are silent must be asked.
    pub fn nodes(&self, view: &ApiView<'_>) -> BTreeMap<NodeId, NodeLeftovers> {
        let mut nodes = BTreeMap::new();
        for member in view.state.members() {
            let is_registered = member.state == MemberState::Registered;
            if self.kill.map_or(is_registered, |run| run.node == member.id) {
                nodes.insert(member.id, NodeLeftovers::Silent);
            }
        }
        nodes
    }

    /// The response, when the `nodes` have said this.
    pub fn response(&self, state: &State, nodes: &BTreeMap<NodeId, NodeLeftovers>) -> Response {
        if let Some(deletion) = &self.deletion {
            return self.finish(deletion.response.clone());
        }
        let mut found: Vec<&Leftover> = Vec::new();
        let mut unknown = Vec::new();
        for (&node, said) in nodes {
            match (said, self.kill) {
                (NodeLeftovers::Found(runs), _) => found.extend(runs),
                (_, Some(run)) => return self.finish(unreached(state, run, said).into()),
                (_, None) => unknown.push(UnknownNode {
                    node_name: state.last_name(node).unwrap_or_default().to_owned().into(),
                    reason: said.why_unknown().into(),
                }),
            }
        }
        found.retain(|leftover| self.shows(state, leftover));
        found.stable_sort_by_key(|leftover| leftover.run);
        let runs = found.into_iter().map(|leftover| object(state, leftover)).collect();
        self.finish(Response::json(200, LeftoverList { runs, unknown }.to_json()))
    }

    fn shows(&self, state: &State, Leftover { run, job, count, .. }: &Leftover) -> bool {
        *count > 0 && !is_open(state, job, *run) && is_in_scope(state, &self.scope, job, *run)
    }

    fn finish(&self, mut response: Response) -> Response {
        if self.is_pretty {
            pretty::indent(&mut response);
        }
        response
    }
}

impl NodeLeftovers {
    fn why_unknown(&self) -> &'static str {
        match self {
            Self::Silent => "the node or its launcher does not respond",
            Self::Unable => "the launcher of the node cannot list them, as without /proc",
            Self::TooMany | Self::Found(_) => "the list is too long; select a job",
        }
    }
}

fn query(call: &Call<'_>, job: Option<&str>, kill: Option<RunId>) -> Box<LeftoverQuery> {
    let job = job.map(str::to_owned);
    Box::new(LeftoverQuery {
        job,
        kill,
        scope: call.view.scope.clone(),
        is_pretty: false,
        deletion: None,
    })
}

fn object(state: &State, leftover: &Leftover) -> LeftoverRun {
    LeftoverRun {
        id: execution_id(state, leftover.run).into(),
        job_name: leftover.job.clone().into(),
        node_name: node_name(state, leftover.run).into_owned().into(),
        processes: leftover.count,
        pids: leftover.pids.clone(),
        terminating: leftover.is_ending,
    }
}

/// The error for a kill whose node has `said` something else than a list.
fn unreached(state: &State, run: RunId, said: &NodeLeftovers) -> ApiError {
    let is_unable = *said == NodeLeftovers::Unable;
    let code = if is_unable { ErrorCode::NotUpgraded } else { ErrorCode::Unreachable };
    let node = node_name(state, run);
    let why = said.why_unknown();
    ApiError::new(code, format!("the processes on \"{node}\" may still be running: {why}"))
}

/// The run with the id `id`, whether or not the state has it.
fn run_named(state: &State, id: &str) -> Option<RunId> {
    let group = group_in(id).filter(|group| *group <= state.applied())?;
    let attempt = id.rsplit_once('-')?.1.parse().ok()?;
    // A node may have taken over the name of one that has left.
    let named = state.members().filter_map(|member| {
        let run = RunId { group, node: member.id, attempt };
        (execution_id(state, run) == id).then_some((member.state == MemberState::Registered, run))
    });
    named.max().map(|(_, run)| run)
}

/// A launcher takes the runs of a launcher before it for ended.
fn is_open(state: &State, name: &str, run: RunId) -> bool {
    let job = state.open_run(run).and_then(|job| state.job_or_deleted(job));
    job.is_some_and(|job| &*job.name == name)
}

/// Whether the job that was named `name` when `run` was claimed is in the scope. A later job of
/// that name may belong to somebody else, and a job that is forgotten is in no limited scope.
fn is_in_scope(state: &State, scope: &Scope, name: &str, run: RunId) -> bool {
    // The id of a job is the index of the record that created it.
    let is_older = |job: &&Job| Index(job.id.0) < run.group;
    let deleted = || state.deleted_jobs().filter(|job| &*job.name == name).filter(is_older).last();
    let owner = || state.job_named(name).filter(is_older).or_else(deleted);
    !scope.is_limited() || owner().is_some_and(|job| scope.contains(job))
}

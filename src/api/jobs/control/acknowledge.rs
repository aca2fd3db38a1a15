//! The route with which somebody says that they have taken care of the undone work of a job.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use bellwether_base::ident::{NodeId, RunId};
use bellwether_base::time::Second;
use bellwether_http::Response;
use bellwether_json::object::ToJson;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::schedule::{RecentRuns, awaited_catchups, deadline_source};
use bellwether_scheduler::store::{BackupName, Job, Operation, PAUSE_NOTE_MAX_BYTES};

use super::silence::{change, unchanged};
use crate::change::Change;
use crate::cluster::member_named;
use crate::jobs::definition::{invalid, known_body};
use crate::jobs::read::state::health;
use crate::jobs::stored::stored_spec;
use crate::response::etag::check_version;
use crate::router::params::{ACK_NODE, ACK_REASON};
use crate::status::incidents;
use crate::types::{Acknowledgement, CancelledCatchup, IncidentItem, IncidentState, JsonStr};
use crate::{ApiAction, ApiError, ApiView, Call, ChangeKey, ErrorCode, Handled, OnApplied};

/// Most items in each list of the response.
const LISTED_MAX: usize = 100;

/// Ends the open incidents of a job or of one of its nodes, and the lateness of the job. A killed
/// run then does not make it late either.
pub(crate) fn acknowledge(call: &Call<'_>) -> Handled {
    let view = call.view;
    let job = match (call.job(), BackupName::parse(call.segment(0))) {
        (Err(_), Some(backup)) => return acknowledge_backup(call, backup),
        (job, _) => job?,
    };
    let id = call.editor().change(view, job)?.into_inner();
    check_version(call, Some(job))?;
    let mut keys = known_body(call, &[ACK_REASON, ACK_NODE])?;
    let reason = reason_of(keys.remove(ACK_REASON.key))?;
    let only = node_of(view, keys.remove(ACK_NODE.key))?;
    let mut open = Vec::from_iter(job.incidents().open());
    open.retain(|incident| view.state.is_acknowledged_node(only, incident.node));
    // Naming a node that has no incident must not excuse the whole job.
    let is_of_job = only.is_none() || !open.is_empty();
    let recent = RecentRuns::of(job);
    let is_late = is_of_job && health(view, job, &recent).late_from.is_some();
    let follows_parent = deadline_source(view.state, job).is_some();
    let mut done = Acknowledgement {
        job_name: job.name.to_string().into(),
        incidents: Vec::new(),
        incident_count: open.len(),
        late: is_late && !follows_parent,
        late_by_parent: is_late && follows_parent,
        killed: is_of_job && recent.has_owed_kill(),
        cancelled_catchups: Vec::new(),
        open_runs: remaining_runs(view, job, only),
    };
    for incident in open.iter().take(LISTED_MAX) {
        done.incidents.push(IncidentItem {
            state: IncidentState::Acknowledged.into(),
            ended_at: Some(view.now.wall),
            acknowledged_by: call.peer.who.to_string().into(),
            acknowledged_reason: reason.clone().into(),
            ..incidents::object(view, job, incident)
        });
    }
    let seen = view.state.applied();
    let operation = match only {
        Some(node) => Operation::AcknowledgeNode(id, node, seen, reason),
        None => Operation::Acknowledge(id, seen, reason),
    };
    if open.is_empty() && !done.late && !done.killed {
        return Ok(unchanged(call, job, operation, Response::json(200, done.to_json())));
    }
    done.cancelled_catchups = cancelled_catchups(view, job, only);
    Ok(change(call, job, operation, Response::json(200, done.to_json())))
}

/// Ends the standing problem that the backups of earlier clusters are not restored.
fn acknowledge_backup(call: &Call<'_>, backup: BackupName) -> Handled {
    if !call.editor().is_admin {
        let detail = "to acknowledge a backup needs the role admin";
        return Err(ApiError::new(ErrorCode::Forbidden, detail));
    }
    let reason = reason_of(known_body(call, &[ACK_REASON])?.remove(ACK_REASON.key))?;
    let done = Acknowledgement { job_name: backup.to_string().into(), ..Default::default() };
    let response = Response::json(200, done.to_json());
    let state = call.view.state;
    if state.settled_backups().contains(&backup) {
        return Ok(ApiAction::Now(response.header("X-Unchanged", "true")));
    }
    let mut unrestored = state.standing_problems().filter_map(|(_, it)| it.finding.backup());
    if unrestored.all(|named| named.cluster != backup.cluster) {
        let detail = "no standing problem names this backup; see: bellwether status";
        return Err(ApiError::new(ErrorCode::NotFound, detail));
    }
    let change = Change::Operation(Operation::AcknowledgeBackup(backup, reason));
    Ok(call.change(ChangeKey::Job(backup.to_string()), change, OnApplied::Fixed(response)))
}

fn reason_of(value: Option<Value>) -> Result<String, ApiError> {
    if let Some(Value::String(reason)) = value
        && !reason.trim().is_empty()
        && reason.len() <= PAUSE_NOTE_MAX_BYTES
    {
        return Ok(reason);
    }
    Err(invalid(format!(
        "an acknowledgement needs a reason: a text of at most {PAUSE_NOTE_MAX_BYTES} bytes"
    )))
}

/// The node that `value` names, if any. A removed node can still have an incident.
fn node_of(view: &ApiView<'_>, value: Option<Value>) -> Result<Option<NodeId>, ApiError> {
    match value {
        None => Ok(None),
        Some(Value::String(name)) => match view.state.nodes_named(&name).next() {
            Some(node) => Ok(Some(node)),
            None => Ok(Some(member_named(view, &name)?.id)),
        },
        Some(_) => Err(invalid("node must be the name of a node")),
    }
}

fn remaining_runs(view: &ApiView<'_>, job: &Job, only: Option<NodeId>) -> Vec<JsonStr<'static>> {
    let cancelled: BTreeSet<RunId> = job.queued_catchups().map(|run| run.id()).collect();
    let open = view.still_running(job).chain(job.open_runs());
    let is_ending = |run: RunId| job.execution(run).is_some_and(|it| it.run.killed.ends_process());
    let open = open.filter(|run| !is_ending(*run));
    let own = open.filter(|run| view.state.is_acknowledged_node(only, Some(run.node)));
    let remaining = own.filter(|run| !cancelled.contains(run)).take(LISTED_MAX);
    remaining.map(|run| execution_id(view.state, run).into()).collect()
}

fn cancelled_catchups(
    view: &ApiView<'_>,
    job: &Job,
    only: Option<NodeId>,
) -> Vec<CancelledCatchup> {
    let mut nodes_by_due = BTreeMap::<Second, BTreeSet<NodeId>>::new();
    for execution in job.queued_catchups() {
        nodes_by_due.entry(execution.due_second()).or_default().insert(execution.run.node);
    }
    if let Ok(spec) = stored_spec(job) {
        // Those whose node has just returned are cancelled, too.
        let works = |_| false;
        let all = awaited_catchups(view.past(), view.scheduler, job, &spec, &works, view.now.wall);
        for (due, awaited) in all {
            // A skip without a node is no incident of any of those that wait for it.
            if only.is_none() || due.skip.is_none_or(|entry| entry.skip.node.is_some()) {
                nodes_by_due.entry(due.at).or_default().extend(awaited.nodes);
            }
        }
    }
    nodes_by_due.retain(|_, nodes| {
        nodes.retain(|node| view.state.is_acknowledged_node(only, Some(*node)));
        !nodes.is_empty()
    });
    let mut cancelled = Vec::new();
    for (due, nodes) in nodes_by_due.into_iter().take(LISTED_MAX) {
        let names = nodes.into_iter().filter_map(|node| view.state.last_name(node));
        let nodes = names.take(LISTED_MAX).map(|name| name.to_owned().into()).collect();
        cancelled.push(CancelledCatchup { scheduled_for: due.wall(), nodes });
    }
    cancelled
}

//! The route with which somebody says that they have taken care of the undone work of a job.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use bellwether_base::ident::{NodeId, RunId};
use bellwether_base::time::Second;
use bellwether_core::run::launch::execution_id;
use bellwether_core::schedule::{RecentRuns, awaited_catchups, deadline_source};
use bellwether_core::store::{Job, Operation, PAUSE_NOTE_MAX_BYTES};
use bellwether_http::Response;
use bellwether_json::object::ToJson;

use super::silence::{change, unchanged};
use crate::jobs::definition::{invalid, known_body};
use crate::jobs::read::state::health;
use crate::jobs::stored::stored_spec;
use crate::response::etag::check_version;
use crate::router::params::ACK_REASON;
use crate::status::incidents;
use crate::types::{Acknowledgement, CancelledCatchup, IncidentItem, IncidentState, JsonStr};
use crate::{ApiError, ApiView, Call, ErrorCode, Handled};

/// Most items in each list of the response.
const LISTED_MAX: usize = 100;

/// Ends the open incidents of a job, and its lateness.
pub(crate) fn acknowledge(call: &Call<'_>) -> Handled {
    let view = call.view;
    let job = call.job()?;
    let id = call.editor().change(view, job)?.into_inner();
    check_version(call, Some(job))?;
    let reason = reason_of(call)?;
    if !view.state.stores_incidents() {
        let message = "the servers do not store incidents yet; upgrade all servers first";
        return Err(ApiError::new(ErrorCode::NotUpgraded, message));
    }
    let open = job.incidents().open();
    let is_late = health(view, job, &RecentRuns::of(job)).late_from.is_some();
    let follows_parent = deadline_source(view.state, job).is_some();
    let mut done = Acknowledgement {
        job_name: job.name.to_string().into(),
        incidents: Vec::new(),
        incident_count: open.len(),
        late: is_late && !follows_parent,
        late_by_parent: is_late && follows_parent,
        cancelled_catchups: Vec::new(),
        open_runs: remaining_runs(view, job),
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
    let operation = Operation::Acknowledge(id, view.state.applied(), reason);
    if open.is_empty() && !done.late {
        return Ok(unchanged(call, job, operation, Response::json(200, done.to_json())));
    }
    done.cancelled_catchups = cancelled_catchups(view, job);
    Ok(change(call, job, operation, Response::json(200, done.to_json())))
}

fn reason_of(call: &Call<'_>) -> Result<String, ApiError> {
    if let Some(Value::String(reason)) = known_body(call, &[ACK_REASON])?.remove(ACK_REASON.key)
        && !reason.trim().is_empty()
        && reason.len() <= PAUSE_NOTE_MAX_BYTES
    {
        return Ok(reason);
    }
    Err(invalid(format!(
        "an acknowledgement needs a reason: a text of at most {PAUSE_NOTE_MAX_BYTES} bytes"
    )))
}

fn remaining_runs(view: &ApiView<'_>, job: &Job) -> Vec<JsonStr<'static>> {
    let cancelled: BTreeSet<RunId> = job.queued_catchups().map(|run| run.id()).collect();
    let open = view.still_running(job).chain(job.open_runs());
    let remaining = open.filter(|run| !cancelled.contains(run)).take(LISTED_MAX);
    remaining.map(|run| execution_id(view.state, run).into()).collect()
}

fn cancelled_catchups(view: &ApiView<'_>, job: &Job) -> Vec<CancelledCatchup> {
    let mut nodes_by_due = BTreeMap::<Second, BTreeSet<NodeId>>::new();
    for execution in job.queued_catchups() {
        nodes_by_due.entry(execution.due_second()).or_default().insert(execution.run.node);
    }
    if let Ok(spec) = stored_spec(job) {
        // Those whose node has just returned are cancelled, too.
        let works = |_| false;
        let all = awaited_catchups(view.past(), view.scheduler, job, &spec, &works, view.now.wall);
        for (due, awaited) in all {
            nodes_by_due.entry(due.at).or_default().extend(awaited.nodes);
        }
    }
    let mut cancelled = Vec::new();
    for (due, nodes) in nodes_by_due.into_iter().take(LISTED_MAX) {
        let names = nodes.into_iter().filter_map(|node| view.state.last_name(node));
        let nodes = names.take(LISTED_MAX).map(|name| name.to_owned().into()).collect();
        cancelled.push(CancelledCatchup { scheduled_for: due.wall(), nodes });
    }
    cancelled
}

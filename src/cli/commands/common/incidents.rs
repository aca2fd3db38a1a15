//! Puts an incident into words, for `ack`, `status` and `why`.

use bellwether_api_types::types::{
    IncidentItem, IncidentState, JobRemedy, RemedyKind, RowKind, Triage,
};

use crate::context::CliContext;

/// The states of the incidents that are over, for a query.
pub(crate) const ENDED_STATES: &str = "recovered,acknowledged,ended";

/// What has happened, when, where, with which values, and why.
pub(crate) fn clause(cx: &CliContext<'_>, incident: &IncidentItem) -> String {
    let IncidentItem { kind, count, node_name, params, execution_id, reason, .. } = incident;
    let first = cx.time(incident.first_scheduled_for);
    let last = cx.time(incident.scheduled_for);
    let mut text = match count {
        _ if incident.more => format!("{kind} at least {count} times from {first} to {last}"),
        ..=1 => format!("{kind} at {last}"),
        _ => format!("{kind} {count} times from {first} to {last}"),
    };
    if incident.per_node {
        text += &format!(" on {node_name}");
    }
    if incident.various_params {
        text += " with various values";
    } else if !params.is_empty() {
        text += &format!(" with {params}");
    }
    if !execution_id.is_empty() {
        text += &format!(" ({execution_id})");
    }
    if reason.is_empty() { text } else { format!("{text}: {reason}") }
}

/// How and when an incident has ended.
pub(crate) fn end_clause(cx: &CliContext<'_>, incident: &IncidentItem) -> String {
    let IncidentItem { state, acknowledged_by, acknowledged_reason, .. } = incident;
    let mut text = format!("{state} at {}", cx.time(incident.ended_at));
    if state.is(IncidentState::Acknowledged) {
        text += &format!(" by {acknowledged_by}: {acknowledged_reason}");
    }
    if incident.job_deleted {
        text += "; the job is deleted";
    }
    text
}

/// It is not wrapped, so that it can be copied.
pub(crate) fn remedy_line(JobRemedy { purpose, command, .. }: &JobRemedy) -> String {
    format!("  {purpose}: {command}\n")
}

/// The first remedy of this `kind` that `triage` has for a single job; empty if there is none.
pub(crate) fn first_remedy_line(triage: &Triage, kind: RemedyKind) -> String {
    let rows = triage.open.iter().filter(|row| row.kind.is(RowKind::Job));
    let mut remedies = rows.flat_map(|row| &row.remedies);
    remedies.find(|remedy| remedy.kind.is(kind)).map(remedy_line).unwrap_or_default()
}

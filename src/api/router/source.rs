//! Decides which server serves a read.
//!
//! Only the leader knows what open runs do and which nodes respond, so the other servers forward
//! reads to it. A server that cannot reach the leader responds from its own copy of the state, and
//! says so in the header field [`STALE_FIELD`].

use std::time::Duration;

use bellwether_scheduler::store::SCHEMA_MIN;

use super::route::{ReplyBody, Route, ServedBy};
use crate::error::{ApiError, ErrorCode};
use crate::host::ProblemKind;
use crate::{ApiView, NO_COMMIT};

/// The header field of a response that the leader might give differently. Its value is the name of
/// an [`ErrorCode`].
pub const STALE_FIELD: &str = "X-Stale";

/// How long a request waits for the next leader after a server has lost the last one.
pub const LEADER_WAIT: Duration = Duration::from_secs(2);

/// Why the response of this server may differ from the leader's; `None` if it does not.
pub(crate) fn staleness(view: &ApiView<'_>, route: &Route) -> Option<ErrorCode> {
    if !view.is_server || route.changes {
        return None;
    }
    let is_stuck =
        view.not_ready.contains(&NO_COMMIT) || view.host.problem(ProblemKind::NoJournal).is_some();
    if route.served_by != ServedBy::ThisNode && is_stuck {
        return Some(ErrorCode::NoCommit);
    }
    let why = obstacle(view)?;
    match route.served_by {
        ServedBy::ThisNode => None,
        ServedBy::AnyServer => Some(why).filter(|why| *why == ErrorCode::NoLeader),
        ServedBy::Leader => Some(why),
    }
}

/// Whether the read goes to the leader, or waits until there is one.
pub(crate) fn is_forwarded(view: &ApiView<'_>, route: &Route) -> bool {
    match route.served_by {
        _ if route.changes || view.leads.is_some() => false,
        ServedBy::ThisNode => false,
        ServedBy::AnyServer => view.awaits_leader,
        ServedBy::Leader => view.awaits_leader || obstacle(view).is_none(),
    }
}

/// Whether this is a backup on a server that has found no leader since its start. Without a
/// majority it never learns what is committed, and its journal may be all that is left.
pub(crate) fn is_last_resort(view: &ApiView<'_>, route: &Route) -> bool {
    let has_journal = view.state.applied().0 > 0 || !view.unapplied.is_empty();
    matches!(route.reply, ReplyBody::Backup)
        && view.leader.is_none()
        && view.uptime >= LEADER_WAIT
        && has_journal
}

/// Refuses a request that no copy of the state can serve.
///
/// # Errors
/// 503 on a server that does not lead.
pub(crate) fn require_leader(view: &ApiView<'_>, what: &str) -> Result<(), ApiError> {
    let Some(code) = obstacle(view) else { return Ok(()) };
    let why = match code {
        ErrorCode::NotUpgraded => "it is of an older version; send the request to it",
        _ => "there is none at the moment",
    };
    Err(ApiError::new(code, format!("only the leader knows {what}, and {why}")))
}

/// Refuses a change that would go to a leader of a version before 0.8.0. That leader would ignore
/// the keys and filters that it does not know.
///
/// # Errors
/// 503.
pub(crate) fn require_current_leader(view: &ApiView<'_>) -> Result<(), ApiError> {
    if obstacle(view) != Some(ErrorCode::NotUpgraded) {
        return Ok(());
    }
    let message = "the leader is older than version 0.8.0; stop all servers and upgrade them";
    Err(ApiError::new(ErrorCode::NotUpgraded, message))
}

/// Whether another node leads, and this server can ask it.
pub(crate) fn can_ask_leader(view: &ApiView<'_>) -> bool {
    view.leads.is_none() && obstacle(view).is_none()
}

/// Why this server cannot get the leader's response.
fn obstacle(view: &ApiView<'_>) -> Option<ErrorCode> {
    if view.leads.is_some() {
        return None;
    }
    let Some((leader, epoch)) = view.leader else { return Some(ErrorCode::NoLeader) };
    // A leader registers its version at the beginning of its epoch.
    let registered = view.unapplied.member(leader).or(view.state.member(leader));
    let is_old = view.state.epoch() == epoch && registered.is_some_and(|it| it.schema < SCHEMA_MIN);
    if is_old { Some(ErrorCode::NotUpgraded) } else { None }
}

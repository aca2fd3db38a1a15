//! The query parameter `pretty`, with which a client gets indented JSON.
//!
//! Handlers write compact JSON, and [`indent_action`] is applied to what they return. A body that
//! does not exist yet is indented when it is made.

use bellwether_http::{Body, Response};
use bellwether_json::pretty::pretty;

use super::stream::ResponseStream;
use crate::{ApiAction, OnApplied};

/// Indents the body of a complete response.
pub(crate) fn indent(response: &mut Response) {
    if let Body::Bytes(body) = &mut response.body {
        *body = pretty(body);
    }
}

/// Indents the response that `action` has or leads to.
pub(crate) fn indent_action(action: &mut ApiAction) {
    match action {
        ApiAction::Now(response) => indent_result(response, None),
        ApiAction::Stream(head, stream) => indent_result(head, Some(stream)),
        ApiAction::IncrementalRead(incremental) => incremental.is_pretty = true,
        ApiAction::Restore(restore) => restore.is_pretty = true,
        ApiAction::TestNotifications(test) => test.is_pretty = true,
        ApiAction::Leftovers(query) => query.is_pretty = true,
        ApiAction::Wait(wait) => wait.is_pretty = true,
        ApiAction::Change(change) => {
            if let Some(response) = &mut change.instead {
                indent(response);
            }
            match &mut change.then {
                OnApplied::Fixed(response) => indent(response),
                OnApplied::Leftovers(query) => query.is_pretty = true,
                OnApplied::Stored(stored) => stored.is_pretty = true,
                OnApplied::Claimed { is_pretty, .. } | OnApplied::Voters { is_pretty } => {
                    *is_pretty = true;
                }
            }
        }
        // The node makes these responses, or has the request handled again.
        ApiAction::Output(_)
        | ApiAction::Audit(_)
        | ApiAction::Metrics
        | ApiAction::LeaderMetrics
        | ApiAction::Leave
        | ApiAction::Transfer(_)
        | ApiAction::Consistent
        | ApiAction::Later
        | ApiAction::Forward
        | ApiAction::ForwardOnce => {}
    }
}

/// Indents the result of a handler or of a search: a response, and its body if that is a stream.
pub(super) fn indent_result(response: &mut Response, stream: Option<&mut ResponseStream>) {
    let is_json = response.headers.iter().all(|(name, _)| *name != "Content-Type");
    if !is_json {
        return;
    }
    match stream {
        Some(stream) => stream.indent(),
        None => indent(response),
    }
}

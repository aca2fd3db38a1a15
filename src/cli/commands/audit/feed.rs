//! Reads one part of the audit log from the agent, page by page.

use std::io::Read as _;
use std::time::Duration;

use bellwether_api::{AGE_FIELD, ErrorCode, LAST_FIELD, NEXT_FIELD, PENDING_FIELD, Role};
use bellwether_api_types::types::{CallerRole, Identity};
use bellwether_scheduler::audit::{Bound, LogEntry, LogName, PAGE_BYTES};

use crate::client::ApiRequest;
use crate::client::failure::Failure;
use crate::client::http::NO_RESPONSE;
use crate::client::in_path;
use crate::context::CliContext;

/// Most bytes of a page: the agent ends it with the line that reaches [`PAGE_BYTES`].
const RESPONSE_MAX_BYTES: u64 = 4 * PAGE_BYTES as u64;

/// One response.
pub(super) struct FeedPage {
    /// The lines, without their newlines.
    pub(super) lines: Vec<Vec<u8>>,
    /// Where the search continues; `None` if it is complete.
    pub(super) next: Option<Bound>,
    /// The newest entry in the files.
    pub(super) last: u64,
    /// How many newer entries are not in the files.
    pub(super) pending: u64,
    /// How long the node keeps entries.
    pub(super) age: Option<Duration>,
    /// The name of the node that has responded.
    pub(super) node: String,
}

/// The logs that the command line selects.
pub(super) fn selected(cx: &CliContext<'_>) -> Vec<LogName> {
    let wanted = cx.line.option("log");
    LogName::ALL.into_iter().filter(|log| wanted.is_none_or(|name| name == log.name())).collect()
}

/// The selected logs that the agent has. A worker has no shared ones; that is an error only if the
/// command line names such a log.
pub(super) fn offered(cx: &CliContext<'_>) -> Vec<LogName> {
    let mut logs = selected(cx);
    if !cx.line.has("log") {
        // Trying the other logs would put refusals into one of them.
        if cx.line.has("job") && has_only_scopes(cx) {
            return vec![LogName::Changes];
        }
        logs.retain(|log| {
            let target = format!("/v1/audit/{}?count=1&before=0", log.name());
            let Err(failure) = cx.client.send(ApiRequest::get(&target)) else { return true };
            !failure.is(ErrorCode::NotAServer)
        });
    }
    logs
}

/// Whether each role with which the caller may read the log is for some names or URLs.
fn has_only_scopes(cx: &CliContext<'_>) -> bool {
    let is_scoped = |role: &CallerRole<'_>| !role.jobs.is_empty() || !role.urls.is_empty();
    reading_roles(cx).is_some_and(|roles| roles.iter().all(is_scoped))
}

/// The roles with which the caller may read the log; `None` if the agent does not tell.
pub(super) fn reading_roles(cx: &CliContext<'_>) -> Option<Vec<CallerRole<'static>>> {
    let Identity { mut roles, .. } = cx.client.get("/v1/whoami").ok()?;
    roles.retain(|it| Role::from_name(it.role.raw()).is_some_and(|it| it.includes(Role::Audit)));
    Some(roles)
}

/// Requests at most `count` entries, with the filters of the command line.
pub(super) fn page(
    cx: &CliContext<'_>,
    log: LogName,
    bound: Bound,
    count: u64,
) -> Result<FeedPage, Failure> {
    let mut target = cx.with_options(&format!("/v1/audit/{}?count={count}", log.name()));
    if cx.line.options.iter().any(|(option, _)| ["since", "until"].contains(&option.name)) {
        target += &format!("&timezone={}", in_path(cx.zone().name()));
    }
    page_of(cx, log, target, bound)
}

/// Requests the entries of the search `target`, which has a query, from `bound` on.
pub(super) fn page_of(
    cx: &CliContext<'_>,
    log: LogName,
    mut target: String,
    bound: Bound,
) -> Result<FeedPage, Failure> {
    match bound {
        Bound::Oldest => {}
        Bound::After(number) => target += &format!("&after={number}"),
        Bound::Before(number) => target += &format!("&before={number}"),
    }
    let response = cx.client.open(&target)?;
    let number = |name: &str| response.field(name).and_then(|value| value.parse().ok());
    let invalid =
        |what: String| Failure::new(NO_RESPONSE, format!("invalid page of {}: {what}", log.name()));
    let last = number(LAST_FIELD).ok_or_else(|| invalid(format!("it has no {LAST_FIELD}")))?;
    let next = match (bound, number(NEXT_FIELD)) {
        (_, None) => None,
        (Bound::Oldest, Some(next)) => Some(Bound::After(next)),
        (Bound::After(after), Some(next)) if next > after => Some(Bound::After(next)),
        (Bound::Before(before), Some(next)) if next < before => Some(Bound::Before(next)),
        (_, Some(_)) => return Err(invalid(format!("{NEXT_FIELD} does not advance"))),
    };
    let pending = number(PENDING_FIELD).unwrap_or(0);
    let age = number(AGE_FIELD).map(Duration::from_secs);
    let node = response.field("X-Whom").unwrap_or_default().to_owned();
    let mut body = Vec::new();
    let read = response.body.take(RESPONSE_MAX_BYTES).read_to_end(&mut body);
    if read.map_err(|error| invalid(error.to_string()))? as u64 == RESPONSE_MAX_BYTES {
        return Err(invalid("it is too long".into()));
    }
    let lines = body.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    Ok(FeedPage { lines: lines.map(<[u8]>::to_vec).collect(), next, last, pending, age, node })
}

/// The message about entries that the agent has not written yet.
pub(super) fn pending(log: LogName, count: u64) -> String {
    let log = log.name();
    format!("{log}: this node has not written the newest entries ({count}); see: bellwether status")
}

pub(super) fn entry(line: &[u8]) -> Result<LogEntry, Failure> {
    serde_json::from_slice(line)
        .map_err(|error| Failure::new(NO_RESPONSE, format!("invalid entry: {error}")))
}

//! Idempotency keys: a client that repeats a request with the same key makes the change only once.
//!
//! The state keeps the keys of recent changes. The response to a repeated request has the status of
//! the first response and the current definition of the job. A refused request changed nothing, so
//! a repetition is handled like a new request. The node ensures that two changes with the same key
//! are never in progress at the same time.
//!
//! A key is stored with a hash of its request, so the way of hashing must not change.
//!
//! Each scope has keys of its own, so that no caller can find or occupy those of another scope.

use std::borrow::Cow;

use bellwether_base::codec::Encoder;
use bellwether_base::ident::NodeId;
use bellwether_base::rng::{mix, stable_hash};
use bellwether_base::text::to_base64;
use bellwether_http::{Body, Method, Request, Response};
use bellwether_json::object::ToJson;
use bellwether_scheduler::store::{KEY_MAX_BYTES, Record, RequestKey};

use crate::auth::tokens::hash_of;
use crate::error::{ApiError, ErrorCode};
use crate::jobs::read::render;
use crate::jobs::read::render::JobStyle;
use crate::response::group::with_group;
use crate::types::{JobName, JsonStr};
use crate::{ApiView, OnApplied, Scope, WAIT};

/// The request header that contains the key.
const HEADER: &str = "Idempotency-Key";
/// What the keys of [`add_key`] begin with.
const OF_NODE: &str = "forwarded:";

/// What the table of routes says of the path of a request.
#[derive(Clone, Copy)]
pub(crate) struct RoutedPath<'r> {
    /// The path of the route, with the names of its variable segments.
    pub(crate) pattern: &'static str,
    /// The values of these segments.
    pub(crate) segments: &'r [String],
    pub(crate) is_streamed: bool,
}

/// Gives a key to a request that has none, so that `node` can find the change after a failover.
/// `number` is unique for that node.
pub fn add_key(request: &mut Request, node: NodeId, number: u64) {
    if request.headers.get(HEADER).is_none() {
        request.headers.push(HEADER, format!("{OF_NODE}{node}:{number}").as_str());
    }
}

/// Whether the client has given the request a key.
pub(crate) fn has_own_key(request: &Request) -> bool {
    sent_key(request).is_some_and(|key| !key.starts_with(OF_NODE))
}

/// The idempotency key of a request as the state keeps it for `scope`, without any check. `None`
/// for methods that change nothing.
pub fn key_text<'r>(request: &'r Request, scope: &Scope) -> Option<Cow<'r, str>> {
    sent_key(request).map(|key| stored_key(key, scope))
}

fn stored_key<'k>(key: &'k str, scope: &Scope) -> Cow<'k, str> {
    if !scope.is_limited() {
        return key.into();
    }
    let mut both = Encoder::new();
    both.put(scope).str(key);
    for prefix in scope.urls() {
        both.str(prefix);
    }
    format!("scoped:{}", to_base64(&hash_of(both.into_bytes()))).into()
}

fn sent_key(request: &Request) -> Option<&str> {
    match request.method {
        Method::Get | Method::Head | Method::Options => None,
        Method::Post | Method::Put | Method::Patch | Method::Delete | Method::Other(_) => {
            request.headers.get(HEADER)
        }
    }
}

/// The idempotency key of `request`, with a hash of the request. The hash includes the body unless
/// the body is streamed.
///
/// # Errors
/// 400 if the key is invalid or given more than once.
pub(crate) fn key_of(
    view: &ApiView<'_>,
    request: &Request,
    path: RoutedPath<'_>,
) -> Result<Option<RequestKey>, ApiError> {
    let Some(text) = sent_key(request) else { return Ok(None) };
    let visible = text.bytes().all(|byte| byte.is_ascii_graphic());
    let alone = request.headers.all(HEADER).count() == 1;
    if !alone || !visible || !(1..=KEY_MAX_BYTES).contains(&text.len()) {
        let message = format!(
            "{HEADER} must be given once, as 1 to {KEY_MAX_BYTES} visible ASCII characters"
        );
        return Err(ApiError::new(ErrorCode::BadIdempotencyKey, message));
    }
    let text = stored_key(text, &view.scope).into_owned();
    let mut print = partial_print(request, path);
    // Only a restore is streamed. The way in which it adds its body tells it from other routes.
    if !path.is_streamed {
        print = mix(print ^ stable_hash(path.pattern.as_bytes()));
    }
    Ok(Some(RequestKey { text, print, status: 200 }))
}

/// The response to a repeated request; `None` if no change with this key is known.
pub(crate) fn repeat(view: &ApiView<'_>, sent: &RequestKey, style: JobStyle) -> Option<Response> {
    let (index, stored) = view.state.stored_response(&sent.text, view.now.wall)?;
    if sent.print != stored.key.print {
        let message = format!("{HEADER} was used for another request less than an hour ago");
        return Some(ApiError::new(ErrorCode::IdempotencyKeyReused, message).into());
    }
    let body = match view.job(stored.job) {
        Some(job) => render::job(view, job, Vec::new(), style),
        // The change was a restore. The list in its response is not kept.
        None if stored.name.is_empty() => b"[]".to_vec(),
        // The job is deleted or has left the scope, so the response has only its name.
        None => {
            let name = JsonStr::from(&*stored.name);
            JobName { id: name.clone(), name }.to_json()
        }
    };
    let mut response =
        Response::new(stored.key.status, Body::Bytes(body)).header("Idempotent-Replayed", "true");
    if stored.key.status == 201 {
        response = response.header("Location", render::location(&stored.name));
    }
    if stored.claimed {
        response = with_group(response, index);
    }
    Some(response)
}

/// The HTTP status of the response `then`, if the change succeeds.
pub(crate) fn status_of(then: &OnApplied) -> u16 {
    match then {
        OnApplied::Stored(stored) => stored.status,
        OnApplied::Claimed { .. } | OnApplied::Voters { .. } | OnApplied::Leftovers(_) => 200,
        OnApplied::Fixed(response) => response.status,
    }
}

/// A hash of the request without its route, from which the whole hash is derived. Each part is
/// hashed with its length, so that different requests can't give the same bytes.
fn partial_print(request: &Request, path: RoutedPath<'_>) -> u64 {
    let mut object: Vec<&str> = path.segments.iter().map(String::as_str).collect();
    let last = path.pattern.rsplit('/').next().unwrap_or_default();
    if ["executions", "rerun", "rollback"].contains(&last) {
        object.push(last);
    }
    let body = if path.is_streamed { &[] } else { request.body.as_slice() };
    let mut all = Encoder::new();
    all.str(request.method.name());
    all.list(object.iter(), |out, segment| {
        out.str(segment);
    });
    // How long a client waits changes nothing.
    let query: Vec<_> = request.query.iter().filter(|(key, _)| key != WAIT).collect();
    all.list(query.into_iter(), |out, (key, value)| {
        out.str(key).str(value);
    });
    all.bytes(body);
    stable_hash(&all.into_bytes())
}

/// Whether `record` is a decision of an operator.
pub(crate) fn is_decision(record: &Record) -> bool {
    matches!(record, Record::Config(_) | Record::Operation(_) | Record::Finished(_))
}

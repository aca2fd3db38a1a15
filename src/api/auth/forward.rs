//! What a node passes on of a request and its caller when the leader must handle the request, and
//! what it passes back of the response.

use std::borrow::Cow;

use bellwether_http::{Headers, Request};

use super::caller::{Caller, CallerOrigin};

/// The request header fields that are forwarded to the leader. Nodes identify a field by its
/// position in this list, so new fields must be added at the end.
pub const SENT_FIELDS: [&str; 5] =
    ["Content-Type", "Idempotency-Key", "If-Match", "If-None-Match", EPOCH_FIELD];

/// The field in which a node names the only epoch that may handle a forwarded request.
pub const EPOCH_FIELD: &str = "X-Epoch";

/// The header fields of a response that the leader returns to the forwarding node. Nodes identify a
/// field by its position in this list, so new fields must be added at the end.
pub const RESPONSE_FIELDS: [&str; 12] = [
    "Allow",
    "Content-Type",
    "ETag",
    "Idempotent-Replayed",
    "Location",
    "Retry-After",
    "WWW-Authenticate",
    "X-Execution-Group",
    "X-Ignored-Keys",
    "X-Total-Count",
    "X-Unchanged",
    crate::ROLLBACK_FIELD,
];

/// What a server of version 0.8.0 puts before the path if it forwards a dry run or a set.
const LIMITED_PATH: &str = "/limited";

/// Prepares a request and its caller for forwarding to the leader. This node has already authorised
/// the caller, so the forwarded request has no credentials and no `Host`. It keeps only the header
/// fields in [`SENT_FIELDS`], and the caller only its active grant.
pub fn forwarded(mut caller: Caller, mut request: Request) -> (Caller, Request) {
    caller.grants.truncate(1);
    caller.origin = CallerOrigin::Forwarded;
    caller.expires = None;

    request.headers = sent_fields(&request.headers);
    request.host = None;
    request.version_10 = false;
    (caller, request)
}

/// The request with the path that the client has sent, that is, without [`LIMITED_PATH`].
pub(crate) fn with_original_path<'r>(request: &'r Request, caller: &Caller) -> Cow<'r, Request> {
    if caller.origin == CallerOrigin::Forwarded
        && let Some(path) = request.path.strip_prefix(LIMITED_PATH)
    {
        return Cow::Owned(Request { path: path.to_owned(), ..request.clone() });
    }
    Cow::Borrowed(request)
}

/// The fields among `headers` that are forwarded. A client must not name the epoch.
fn sent_fields(headers: &Headers) -> Headers {
    let mut sent = Headers::default();
    for (name, value) in headers.iter() {
        if let Some(&field) = SENT_FIELDS.iter().find(|field| field.eq_ignore_ascii_case(name))
            && field != EPOCH_FIELD
        {
            sent.push(field, value);
        }
    }
    sent
}

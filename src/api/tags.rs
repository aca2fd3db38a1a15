//! Entity tags of jobs, and conditional requests that use them (RFC 9110, section 13).
//!
//! The tag of a job is `"<version>-<hash of the body>"`. Each change of the body, such as a new run
//! count, changes the tag, so `If-None-Match` never hides an update. For a change of the definition
//! only the version matters, so `If-Match` compares only the version. Clients may write it as `7`,
//! as `"7"`, or as the tag from a GET response.

use super::error::{ApiError, ErrorCode};
use super::{Answer, Call, ResponseStream};
use crate::http::{Body, Headers, Response};
use crate::rng::stable_hash;
use crate::store::Job;

/// Adds the tag of the body to `response`. Returns 304 if the client already has this body.
pub(super) fn tagged(call: &Call<'_>, job: &Job, response: Response) -> Response {
    let print = match &response.body {
        Body::Bytes(body) => stable_hash(body),
        Body::Empty | Body::Stream(_) => 0,
    };
    let tag = format!("\"{}-{print:016x}\"", job.version);
    if is_known(call.headers(), &tag) {
        return Response::new(304, Body::Empty).header("ETag", tag);
    }
    response.header("ETag", tag)
}

/// Adds a tag to a list, which depends on the body. Returns 304 if the client already has this
/// list.
pub(super) fn tagged_list(call: &Call<'_>, response: Response) -> Response {
    let print = match &response.body {
        Body::Bytes(body) => stable_hash(body),
        Body::Empty | Body::Stream(_) => 0,
    };
    with_tag(call, response, print)
}

/// The list in `stream`. `print` changes with what the list shows: if the client already has it,
/// the answer is 304. `None` for a list without a tag.
pub(super) fn stream_if_changed(
    call: &Call<'_>,
    head: Response,
    print: Option<u64>,
    stream: ResponseStream,
) -> Answer {
    let Some(print) = print else { return Answer::Stream(head, Box::new(stream)) };
    let head = with_tag(call, head, print);
    if head.status == 304 { Answer::Now(head) } else { Answer::Stream(head, Box::new(stream)) }
}

/// Adds the tag `print` to the response with a list, or returns 304 if the client already has it.
fn with_tag(call: &Call<'_>, response: Response, print: u64) -> Response {
    let tag = format!("\"{print:016x}\"");
    if is_known(call.headers(), &tag) {
        Response::new(304, Body::Empty).header("ETag", tag)
    } else {
        response.header("ETag", tag)
    }
}

/// Whether the client already has the body with this tag.
pub(super) fn is_known(headers: &Headers, tag: &str) -> bool {
    elements(headers, "If-None-Match").any(|seen| seen == "*" || opaque(seen) == opaque(tag))
}

/// Refuses a change that is meant for another version of the job than `stored`.
///
/// # Errors
/// 412 if `If-Match` or `If-None-Match` excludes the stored version.
pub(super) fn check_version(call: &Call<'_>, stored: Option<&Job>) -> Result<(), ApiError> {
    let refuse = |sentence: &str| Err(ApiError::new(ErrorCode::VersionMismatch, sentence));
    let is_stored = |tag: &str| {
        stored.is_some_and(|job| tag == "*" || version_of(tag) == job.version.to_string())
    };
    let headers = call.headers();
    if headers.get("If-Match").is_some() && !elements(headers, "If-Match").any(is_stored) {
        return match stored {
            Some(job) => refuse(&format!(
                "the job is at version {}, which If-Match does not name",
                job.version
            )),
            None => refuse("If-Match names a version, but there is no such job"),
        };
    }
    if elements(headers, "If-None-Match").any(is_stored) {
        return refuse("the job is there already, which If-None-Match rules out");
    }
    Ok(())
}

fn elements<'a>(headers: &'a Headers, name: &'a str) -> impl Iterator<Item = &'a str> {
    headers.all(name).flat_map(|value| value.split(',')).map(str::trim)
}

/// Removes the prefix `W/` of a weak tag, which proxies add when they compress the body.
fn opaque(tag: &str) -> &str {
    tag.strip_prefix("W/").unwrap_or(tag)
}

fn version_of(tag: &str) -> &str {
    let bare = opaque(tag).trim_matches('"');
    bare.split_once('-').map_or(bare, |(version, _)| version)
}

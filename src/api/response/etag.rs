//! Entity tags of jobs, and conditional requests that use them (RFC 9110, section 13).
//!
//! The tag of a job is `"<version>-<hash of the body>"`. Each change of the body, such as a new run
//! count, changes the tag, so `If-None-Match` never hides an update. For a change of the definition
//! only the version matters, so `If-Match` compares only the version. Clients may write it as `7`,
//! as `"7"`, or as the tag from a GET response.

use bellwether_base::rng::{mix, stable_hash};
use bellwether_http::{Body, Headers, Response};
use bellwether_json::pretty::pretty;
use bellwether_scheduler::store::Job;

use super::incremental::Outcome;
use crate::error::{ApiError, ErrorCode};
use crate::{Call, ResponseStream};

/// The tag of a job whose object has the hash `print`.
pub(crate) fn job_tag(job: &Job, print: u64) -> String {
    format!("\"{}-{print:016x}\"", job.version)
}

/// The hash of a job's compact JSON as the client gets it, because other bytes need another tag.
pub(crate) fn job_hash(body: &[u8], is_pretty: bool) -> u64 {
    if is_pretty { word_hash(&pretty(body)) } else { word_hash(body) }
}

/// Takes eight bytes in each step. A hash of single bytes would be the slowest part of a response.
fn word_hash(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<8>();
    let mut hash = stable_hash(rest);
    for word in words {
        hash = mix(hash ^ u64::from_le_bytes(*word));
    }
    hash
}

/// Adds `tag` to `response`, or returns 304 if the client already has the body with this tag.
pub(crate) fn tagged(headers: &Headers, tag: String, response: Response) -> Response {
    let response = if is_known(headers, &tag) { Response::new(304, Body::Empty) } else { response };
    response.header("ETag", tag)
}

/// What a task keeps of its request to make the response.
#[derive(Clone)]
pub(crate) struct TaggedReply {
    headers: Headers,
    is_pretty: bool,
}

impl TaggedReply {
    pub(crate) fn of(call: &Call<'_>) -> Self {
        Self { headers: call.headers().clone(), is_pretty: call.wants_pretty() }
    }

    /// The response with the JSON `body` and its tag, or 304. `total` is the number of items on all
    /// pages, if it is known.
    pub(crate) fn json(&self, body: Vec<u8>, total: Option<usize>) -> Outcome {
        // Not `job_hash`: a server of 0.8.0 behind the same address must give the same tag.
        let print = if self.is_pretty { stable_hash(&pretty(&body)) } else { stable_hash(&body) };
        Outcome::Response(self.complete(Response::json(200, body), total, Some(print)))
    }

    /// The same for a stream. `print` changes with what it shows; `None` for a list without a tag.
    pub(crate) fn stream(
        &self,
        stream: ResponseStream,
        total: Option<usize>,
        print: Option<u64>,
    ) -> Outcome {
        match self.complete(Response::new(200, Body::Empty), total, print) {
            head if head.status == 304 => Outcome::Response(head),
            head => Outcome::Stream(head, Box::new(stream)),
        }
    }

    fn complete(
        &self,
        mut response: Response,
        total: Option<usize>,
        print: Option<u64>,
    ) -> Response {
        if let Some(total) = total {
            response = response.header("X-Total-Count", total.to_string());
        }
        match print {
            Some(print) => tagged(&self.headers, format!("\"{print:016x}\""), response),
            None => response,
        }
    }
}

/// Whether the client already has the body with this tag.
pub(crate) fn is_known(headers: &Headers, tag: &str) -> bool {
    elements(headers, "If-None-Match").any(|seen| seen == "*" || opaque(seen) == opaque(tag))
}

/// Refuses a change that is meant for another version of the job than `stored`.
///
/// # Errors
/// 412 if `If-Match` or `If-None-Match` excludes the stored version.
pub(crate) fn check_version(call: &Call<'_>, stored: Option<&Job>) -> Result<(), ApiError> {
    let refuse = |message: &str| Err(ApiError::new(ErrorCode::VersionMismatch, message));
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
        return refuse("the job already exists, which If-None-Match forbids");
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

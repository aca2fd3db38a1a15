//! The route for the whole output of a run.
//!
//! A range counts the bytes that the run has printed (RFC 9110, section 14). The node reads the
//! output, which may be on another node, and then calls [`output_head`].

use bellwether_base::ident::{JobId, RunId};
use bellwether_http::{Body, Headers, Response};

use super::find_named;
use super::render::HistoryEntry;
use crate::error::{ApiError, ErrorCode};
use crate::router::params::FOLLOW;
use crate::{ApiAction, Call, Handled};

/// Most kept ranges that an error names.
const NAMED_MAX: usize = 8;

/// A request for the output of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutputRequest {
    /// The job.
    pub job: JobId,
    /// The run.
    pub run: RunId,
    /// Whether the response continues until the run ends.
    pub follows: bool,
    range: Option<ByteRange>,
}

/// A range of bytes in a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ByteRange {
    /// From the first offset to the second one, which is the first that does not belong to it.
    Between(u64, u64),
    /// So many bytes at the end.
    Last(u64),
}

/// Responds with the output of an execution.
pub(crate) fn show(call: &Call<'_>) -> Handled {
    let (job, HistoryEntry::Run(execution)) = find_named(call, call.segment(0), call.segment(1))?
    else {
        // Nothing was run, so nothing was printed.
        return Ok(ApiAction::Now(as_text(Response::new(200, Body::Empty))));
    };
    let follows = call.has(&FOLLOW);
    let range = if follows { None } else { range_of(call.headers()) };
    Ok(ApiAction::Output(OutputRequest { job: job.id, run: execution.id(), follows, range }))
}

impl OutputRequest {
    /// Whether a line may stand for a part that is missing. In a range, it would look like output.
    pub fn may_explain(&self) -> bool {
        self.range.is_none()
    }
}

/// The head of the response, and the offsets of the first byte and of the end of its body. `kept`
/// are the ranges of the output that can be read, in order. `total` is the length of the whole
/// output, if the run has ended.
///
/// # Errors
/// The response 416 if no byte of the requested range is kept.
pub fn output_head(
    request: &OutputRequest,
    kept: &[(u64, u64)],
    total: Option<u64>,
) -> Result<(Response, (u64, u64)), Response> {
    let end = total.unwrap_or_else(|| kept.last().map_or(0, |last| last.1));
    // An empty output has no ranges. All of it is a valid response, too.
    let range = if end > 0 { request.range } else { None };
    let Some(range) = range else {
        let all = if request.follows && total.is_none() { u64::MAX } else { end };
        return Ok((as_text(Response::new(200, Body::Empty)), (0, all)));
    };
    let (from, to) = match range {
        ByteRange::Between(from, to) => (from, to),
        ByteRange::Last(count) => (end.saturating_sub(count), end),
    };
    let shared = |&(start, end): &(u64, u64)| (start.max(from), end.min(to));
    let found = kept.iter().map(shared).find(|(start, end)| start < end);
    let total = total.map_or("*".to_owned(), |total| total.to_string());
    let Some((start, end)) = found else {
        let message = format!("no byte of this range is kept; {}", name_ranges(kept));
        let refused = ApiError::new(ErrorCode::RangeNotKept, message);
        return Err(refused.header("Content-Range", format!("bytes */{total}")).into());
    };
    let field = format!("bytes {start}-{}/{total}", end - 1);
    let head = as_text(Response::new(206, Body::Empty)).header("Content-Range", field);
    Ok((head, (start, end)))
}

fn name_ranges(kept: &[(u64, u64)]) -> String {
    if kept.is_empty() {
        return "the run has no output, or it is no longer kept".into();
    }
    let named = kept.iter().take(NAMED_MAX).map(|(start, end)| format!("{start}-{}", end - 1));
    let more = if kept.len() > NAMED_MAX { " and more" } else { "" };
    format!("kept are the bytes {}{more}", named.collect::<Vec<_>>().join(", "))
}

/// The fields of a response with output. Browsers must not take it for anything but text.
fn as_text(response: Response) -> Response {
    response
        .header("Content-Type", "text/plain; charset=utf-8")
        .header("Accept-Ranges", "bytes")
        .header("X-Content-Type-Options", "nosniff")
        // Otherwise nginx holds live output back until its buffer is full.
        .header("X-Accel-Buffering", "no")
}

/// The range in the request. `None` if there is none, or one that a server may ignore: several
/// ranges, another unit, or a malformed value.
fn range_of(headers: &Headers) -> Option<ByteRange> {
    // Output has no version with which the condition in `If-Range` could be true.
    if headers.get("if-range").is_some() {
        return None;
    }
    let (unit, range) = headers.get("range")?.split_once('=')?;
    let (first, last) = range.trim().split_once('-')?;
    let number = |text: &str| {
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        is_number.then(|| text.parse().unwrap_or(u64::MAX))
    };
    let range = match (first, last) {
        ("", last) => ByteRange::Last(number(last)?),
        (first, "") => ByteRange::Between(number(first)?, u64::MAX),
        (first, last) => ByteRange::Between(number(first)?, number(last)?.saturating_add(1)),
    };
    let is_valid = !matches!(range, ByteRange::Between(from, to) if from >= to);
    (unit.trim().eq_ignore_ascii_case("bytes") && is_valid).then_some(range)
}

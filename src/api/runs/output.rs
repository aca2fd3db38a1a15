//! The route for the whole output of a run.
//!
//! A range counts the bytes that the run has printed (RFC 9110, section 14). The node reads the
//! output, which may be on another node, and then calls [`output_head`].

use std::ops::Range;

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
    let (job, entry) = find_named(call, call.segment(0), call.segment(1))?;
    let HistoryEntry::Run(execution) = entry else {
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

/// How a response with output begins.
#[derive(Debug)]
pub struct OutputHead {
    /// The response without its body.
    pub response: Response,
    /// The bytes of the output that the body has.
    pub body: Range<u64>,
}

/// The head of the response to `request`. `kept` are the start and the end of each range of the
/// output that can be read, in order. `total` is the length of the whole output, if the run has
/// ended.
///
/// # Errors
/// The response 416 if no byte of the requested range is kept.
pub fn output_head(
    request: &OutputRequest,
    kept: &[(u64, u64)],
    total: Option<u64>,
) -> Result<OutputHead, Response> {
    let length = match (total, kept.last()) {
        (Some(total), _) => total,
        (None, Some(&(_, end))) => end,
        (None, None) => 0,
    };
    // An empty output has no ranges. All of it is a valid response, too.
    let range = if length > 0 { request.range } else { None };
    let wanted = match range {
        Some(ByteRange::Between(start, end)) => start..end,
        Some(ByteRange::Last(count)) => length.saturating_sub(count)..length,
        None => {
            let end = if request.follows && total.is_none() { u64::MAX } else { length };
            let response = as_text(Response::new(200, Body::Empty));
            return Ok(OutputHead { response, body: 0..end });
        }
    };
    let shown_total = match total {
        Some(total) => total.to_string(),
        None => "*".to_owned(),
    };
    let Some(body) = first_kept_part(kept, &wanted) else {
        let message = format!("no byte of this range is kept; {}", name_ranges(kept));
        let refused = ApiError::new(ErrorCode::RangeNotKept, message);
        return Err(refused.header("Content-Range", format!("bytes */{shown_total}")).into());
    };
    let field = format!("bytes {}-{}/{shown_total}", body.start, body.end - 1);
    let response = as_text(Response::new(206, Body::Empty)).header("Content-Range", field);
    Ok(OutputHead { response, body })
}

fn first_kept_part(kept: &[(u64, u64)], wanted: &Range<u64>) -> Option<Range<u64>> {
    for &(start, end) in kept {
        let overlap = start.max(wanted.start)..end.min(wanted.end);
        if !overlap.is_empty() {
            return Some(overlap);
        }
    }
    None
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
    if !unit.trim().eq_ignore_ascii_case("bytes") {
        return None;
    }
    let (first, last) = range.trim().split_once('-')?;
    if first.is_empty() {
        return Some(ByteRange::Last(parse_offset(last)?));
    }
    let start = parse_offset(first)?;
    let end = if last.is_empty() { u64::MAX } else { parse_offset(last)?.saturating_add(1) };
    if start < end { Some(ByteRange::Between(start, end)) } else { None }
}

/// Reads decimal digits. A number that is too large is beyond any output.
fn parse_offset(text: &str) -> Option<u64> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(text.parse().unwrap_or(u64::MAX))
}

//! Finds the end of a request's head in bytes that arrive piece by piece.
//!
//! Also refuses input that the parser would accept, or for whose end it would wait: control
//! characters, a CR or LF on its own (RFC 9112, section 2.2), and lines that are too long.

use std::ops::Range;

use super::error::{HttpError, RequestPart};
use super::limits::ConnectionLimits;
use super::request::{METHOD_MAX_BYTES, check_request_line};

/// How a client begins a TLS handshake: the type of the record, and the major version.
const TLS_HANDSHAKE: [u8; 2] = [22, 3];
/// Maximum size of the spaces, the version and the line end in a request line, in bytes.
const VERSION_MAX_BYTES: usize = 16;

/// Finds lines that end in CR LF. Examines each byte only once.
#[derive(Debug, Default)]
pub(super) struct LineScanner {
    /// Where the current line begins, and how far the input has been searched.
    start: usize,
    seen: usize,
}

impl LineScanner {
    /// The next line of `input`, including its CR LF, or `None` if the line is still incomplete.
    /// Every call must pass all bytes of the earlier calls again.
    ///
    /// # Errors
    /// A control character, or a CR or LF on its own; `too_large` if the line does not end within
    /// the first `max` bytes of the input.
    pub(super) fn next(
        &mut self,
        input: &[u8],
        max: usize,
        too_large: impl FnOnce() -> HttpError,
    ) -> Result<Option<Range<usize>>, HttpError> {
        let input = input.get(..max).unwrap_or(input);
        let rest = input.get(self.seen..).unwrap_or_default();
        let is_control = |byte: &u8| byte.is_ascii_control() && *byte != b'\t';
        self.seen += rest.iter().position(is_control).unwrap_or(rest.len());
        match input.get(self.seen..).unwrap_or_default() {
            [b'\r', b'\n', ..] => {
                self.seen += 2;
                Ok(Some(std::mem::replace(&mut self.start, self.seen)..self.seen))
            }
            [] | [b'\r'] if input.len() == max => Err(too_large()),
            [] | [b'\r'] => Ok(None),
            [b'\r' | b'\n', ..] => Err(HttpError::BARE_BREAK),
            [byte, ..] => Err(HttpError::bad_byte(*byte, "a line of the request")),
        }
    }

    /// The end of the header or trailer section that begins at `from`, or `None` if the section is
    /// still incomplete.
    ///
    /// # Errors
    /// As [`LineScanner::next`]; the section has at most `header_max_bytes`.
    pub(super) fn section_end(
        &mut self,
        input: &[u8],
        from: usize,
        limits: &ConnectionLimits,
    ) -> Result<Option<usize>, HttpError> {
        let max = limits.header_max_bytes;
        let too_large = || HttpError::too_large(RequestPart::Fields, max);
        while let Some(line) = self.next(input, from + max, too_large)? {
            if line.len() == 2 {
                return Ok(Some(line.end));
            }
        }
        Ok(None)
    }
}

/// Finds the end of a head.
#[derive(Debug, Default)]
pub(super) struct HeadScanner {
    lines: LineScanner,
    /// Length of an empty line before the head, which old clients send after a body.
    skipped: usize,
    /// Where the fields begin, once the request line is complete.
    fields_at: Option<usize>,
}

impl HeadScanner {
    /// Searches `input`, which holds all bytes since the end of the last request. Returns the end
    /// of the head once the head is complete.
    ///
    /// # Errors
    /// A malformed request line, as soon as that line is complete; and as [`LineScanner::next`].
    pub(super) fn scan(
        &mut self,
        input: &[u8],
        limits: &ConnectionLimits,
    ) -> Result<Option<usize>, HttpError> {
        // A TLS handshake may have no line end, and its client waits for a response.
        if input.starts_with(&TLS_HANDSHAKE) {
            return Err(HttpError::TLS);
        }
        let max = limits.target_max_bytes;
        while self.fields_at.is_none() {
            let line_max = self.skipped + METHOD_MAX_BYTES + max + VERSION_MAX_BYTES;
            let too_large = || HttpError::too_large(RequestPart::Target, max);
            let Some(line) = self.lines.next(input, line_max, too_large)? else { return Ok(None) };
            if line == (0..2) {
                self.skipped = 2;
                continue;
            }
            self.fields_at = Some(line.end);
            check_request_line(input.get(line).unwrap_or_default(), limits)?;
        }
        self.lines.section_end(input, self.fields_at.unwrap_or_default(), limits)
    }

    /// Whether at least one byte of the head itself has arrived.
    pub(super) fn has_begun(&self, input: &[u8]) -> bool {
        !matches!(input.get(self.skipped..), None | Some([] | [b'\r']))
    }

    /// The number of bytes before the head.
    pub(super) fn skipped(&self) -> usize {
        self.skipped
    }
}

//! Extracts the body of a request from the received bytes (RFC 9112, sections 6 and 7).
//!
//! The caller owns the buffer for the body. The buffer grows with the received data, not with the
//! announced length.

use super::error::{HttpError, RequestPart};
use super::head::LineScanner;
use super::limits::ConnectionLimits;
use super::request::{BodyLength, check_trailers};

/// Maximum number of digits in a chunk size, including leading zeros.
const SIZE_MAX_DIGITS: usize = 16;

/// How far a body has been read.
#[derive(Debug)]
pub(super) struct BodyReader {
    next: BodyPart,
    is_chunked: bool,
    lines: LineScanner,
    /// Maximum size of the body, and how much of it is left after the chunks so far.
    max: usize,
    left: usize,
    extension_bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BodyPart {
    /// The line with the size of a chunk.
    Size,
    /// This many bytes of the body.
    Data(usize),
    /// The line end after the data of a chunk.
    DataEnd,
    /// The fields after the last chunk, and an empty line.
    Trailers,
    /// Nothing: the body is complete.
    End,
}

impl BodyReader {
    /// A reader for a new body of at most `max` bytes.
    pub(super) fn new(length: BodyLength, max: usize) -> Self {
        let next = match length {
            BodyLength::Known(bytes) => BodyPart::Data(bytes),
            BodyLength::Chunked => BodyPart::Size,
        };
        let is_chunked = length == BodyLength::Chunked;
        let lines = LineScanner::default();
        Self { next, is_chunked, lines, max, left: max, extension_bytes: 0 }
    }

    /// Copies data from `input` to `body`. Returns how many bytes of `input` were consumed, and
    /// whether the body is complete. The next call must pass the remaining bytes again.
    ///
    /// # Errors
    /// Malformed chunks, and a body that is too large.
    pub(super) fn read(
        &mut self,
        input: &[u8],
        body: &mut Vec<u8>,
        limits: &ConnectionLimits,
    ) -> Result<(usize, bool), HttpError> {
        let mut used = 0;
        while let Some((taken, next)) = self.read_part(&input[used..], body, limits)? {
            used += taken;
            self.next = next;
        }
        Ok((used, self.next == BodyPart::End))
    }

    /// Reads the next part, or as much data as there is. Returns the number of bytes read and what
    /// comes after them, or `None` if more bytes must arrive first.
    fn read_part(
        &mut self,
        input: &[u8],
        body: &mut Vec<u8>,
        limits: &ConnectionLimits,
    ) -> Result<Option<(usize, BodyPart)>, HttpError> {
        Ok(match (self.next, input) {
            (BodyPart::End, _) | (_, []) | (BodyPart::DataEnd, [b'\r']) => None,
            (BodyPart::Data(missing), _) => {
                let data = input.get(..missing).unwrap_or(input);
                body.extend_from_slice(data);
                let next = match (missing - data.len(), self.is_chunked) {
                    (0, true) => BodyPart::DataEnd,
                    (0, false) => BodyPart::End,
                    (missing, _) => BodyPart::Data(missing),
                };
                Some((data.len(), next))
            }
            (BodyPart::DataEnd, [b'\r', b'\n', ..]) => Some((2, BodyPart::Size)),
            (BodyPart::DataEnd, [b'\r', ..]) => return Err(HttpError::BARE_BREAK),
            (BodyPart::DataEnd, _) => return Err(HttpError::CHUNK_END),
            (BodyPart::Size, [first, ..]) if !first.is_ascii_hexdigit() => {
                return Err(HttpError::CHUNK_SIZE);
            }
            (BodyPart::Size, _) => self.read_size(input, limits)?,
            (BodyPart::Trailers, _) => match self.lines.section_end(input, 0, limits)? {
                Some(end) => {
                    check_trailers(&input[..end], limits)?;
                    Some((end, BodyPart::End))
                }
                None => None,
            },
        })
    }

    fn read_size(
        &mut self,
        input: &[u8],
        limits: &ConnectionLimits,
    ) -> Result<Option<(usize, BodyPart)>, HttpError> {
        let max = limits.header_max_bytes;
        let too_large = || HttpError::too_large(RequestPart::Extensions, max);
        let line_max = SIZE_MAX_DIGITS + 3 + max - self.extension_bytes;
        let Some(line) = self.lines.next(input, line_max, too_large)? else { return Ok(None) };
        self.lines = LineScanner::default();
        let text = &input[..line.end - 2];
        let digits = text.iter().take_while(|byte| byte.is_ascii_hexdigit()).count();
        let (digits, extension) = text.split_at(digits);
        let size = usize::from_str_radix(&String::from_utf8_lossy(digits), 16);
        let size = size.unwrap_or(usize::MAX);
        if size > self.left {
            return Err(HttpError::too_large(RequestPart::Body, self.max));
        }
        let has_extension = extension.trim_ascii_start().starts_with(b";");
        if digits.len() > SIZE_MAX_DIGITS || !(extension.is_empty() || has_extension) {
            return Err(HttpError::CHUNK_SIZE);
        }
        self.left -= size;
        self.extension_bytes += extension.len().saturating_sub(1);
        if self.extension_bytes > max {
            return Err(too_large());
        }
        let next = if size == 0 { BodyPart::Trailers } else { BodyPart::Data(size) };
        Ok(Some((line.end, next)))
    }
}

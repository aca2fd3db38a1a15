//! Why the connection refuses a request before a handler sees it: one constant or function for each
//! reason, with the status, code and message of the response.

use std::borrow::Cow;
use std::fmt::Display;

use super::response::Response;

/// An error response, which ends the connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct HttpError {
    status: u16,
    code: &'static str,
    message: Cow<'static, str>,
}

/// The parts of a request that can be too large.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RequestPart {
    Method,
    Target,
    /// The fields of a head, or the trailers of a body, in bytes.
    Fields,
    /// The number of these fields.
    FieldCount,
    /// The extensions of all chunks, in bytes.
    Extensions,
    Body,
}

impl HttpError {
    pub(super) const BARE_BREAK: Self =
        Self::bad("a CR or LF stands alone in the framing; a line ends in CR LF");
    pub(super) const REQUEST_LINE: Self = Self::bad(
        "the first line is malformed; it must be 'METHOD target HTTP/1.1' with single spaces",
    );
    pub(super) const TLS: Self =
        Self::bad("this port does not use TLS; use http://, or set cert-file and key-file");
    pub(super) const FIELD_LINE: Self = Self::bad(
        "a header field is malformed; it must be 'Name: value' on one line, without white space \
         before the name or the colon",
    );
    pub(super) const HOST_MISSING: Self =
        Self::bad("the Host field is missing; HTTP/1.1 needs exactly one");
    pub(super) const HOST_REPEATED: Self =
        Self::bad("the Host field is given more than once; exactly one is allowed");
    pub(super) const HOST_INVALID: Self = Self::bad(
        "the host, in Host or in the target, is malformed; it must be 'name' or 'name:port'",
    );
    pub(super) const TARGET_FORM: Self = Self::bad(
        "the request target is malformed; it must be a path that starts with '/' or an http URL, \
         without user name and fragment",
    );
    pub(super) const LENGTH_AND_CODING: Self =
        Self::bad("both Content-Length and Transfer-Encoding are given; only one is allowed");
    pub(super) const LENGTH: Self =
        Self::bad("Content-Length must be given at most once, as decimal digits only");
    pub(super) const CODING_IN_HTTP_10: Self = Self::bad(
        "Transfer-Encoding is given in HTTP/1.0; it needs HTTP/1.1, or a Content-Length instead",
    );
    pub(super) const CHUNK_SIZE: Self = Self::bad(
        "a chunk's size is malformed; it must be 1 to 16 hexadecimal digits, then CR LF or ';'",
    );
    pub(super) const CHUNK_END: Self =
        Self::bad("a chunk is longer than its size says; CR LF must follow its data");
    pub(super) const CONTENT_ENCODING: Self = Self::new(
        415,
        "unsupported_media_type",
        "Content-Encoding is not supported; send the body as it is",
    );
    pub(super) const EXPECTATION: Self =
        Self::new(417, "expectation_failed", "Expect must be '100-continue' or absent");
    pub(super) const TUNNEL: Self =
        Self::new(501, "not_implemented", "CONNECT is not supported; this server is not a proxy");
    pub(super) const CODING: Self = Self::new(
        501,
        "not_implemented",
        "Transfer-Encoding must be exactly 'chunked', given once",
    );
    pub(super) const VERSION: Self = Self::new(
        505,
        "version_not_supported",
        "the version is not supported; HTTP/1.0 and HTTP/1.1 are",
    );

    const fn new(status: u16, code: &'static str, message: &'static str) -> Self {
        Self { status, code, message: Cow::Borrowed(message) }
    }

    const fn bad(message: &'static str) -> Self {
        Self::new(400, "bad_request", message)
    }

    /// `byte` is not allowed in `place`.
    pub(super) fn bad_byte(byte: u8, place: &str) -> Self {
        let message = format!("byte 0x{byte:02x} may not be in {place}").into();
        Self { message, ..Self::bad("") }
    }

    /// The query of the target cannot be decoded.
    pub(super) fn query(error: impl Display) -> Self {
        let message = format!("the query of the request target {error}").into();
        Self { message, ..Self::bad("") }
    }

    /// A part of the request did not arrive in time. `part` is the head or the body.
    pub(super) fn too_slow(part: &str) -> Self {
        let message = format!("timed out reading the request's {part}").into();
        Self { status: 408, code: "timeout", message }
    }

    /// `part` is larger than `max`.
    pub(super) fn too_large(part: RequestPart, max: usize) -> Self {
        let (status, code, problem) = match part {
            RequestPart::Method => (501, "not_implemented", "the method is too long"),
            RequestPart::Target => (414, "target_too_long", "the request target is too long"),
            RequestPart::Fields => (431, "header_too_large", "the header fields are too large"),
            RequestPart::FieldCount => {
                (431, "header_too_large", "there are too many header fields")
            }
            RequestPart::Extensions => {
                (431, "header_too_large", "the chunk extensions are too large")
            }
            RequestPart::Body => (413, "body_too_large", "the body is too large"),
        };
        let unit = if part == RequestPart::FieldCount { "" } else { " bytes" };
        let message = format!("{problem}; at most {max}{unit} are allowed").into();
        Self { status, code, message }
    }

    /// The response, without the fields that the connection adds.
    pub(super) fn response(&self) -> Response {
        Response::error(self.status, self.code, &self.message)
    }
}

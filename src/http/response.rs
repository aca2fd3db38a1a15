//! A response, and how its head is written.
//!
//! The value of a field can never start a new line. Only the connection writes the fields that
//! determine where the body ends (RFC 9112, section 6).

use std::io::Write as _;

use bellwether_base::ident::StreamId;
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_http;

/// The fields that only the connection writes.
const OWN_FIELDS: [&str; 5] =
    ["Connection", "Content-Length", "Date", "Transfer-Encoding", "X-Whom"];

/// The response to a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Response {
    /// From 200 to 599.
    pub status: u16,
    /// Further fields. Without `Content-Type` the body is JSON. `Connection: close` ends the
    /// connection. Fields about the length of the body are ignored.
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub body: Body,
}

/// The body of a response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Body {
    /// An empty body.
    Empty,
    /// These bytes.
    Bytes(Vec<u8>),
    /// A body in pieces. The connection requests the next piece when the client has accepted most
    /// of the previous one.
    Stream(StreamId),
}

impl Response {
    /// A response without further fields.
    pub fn new(status: u16, body: Body) -> Self {
        Self { status, headers: Vec::new(), body }
    }

    /// A response whose body is `json`.
    pub fn json(status: u16, json: Vec<u8>) -> Self {
        Self::new(status, Body::Bytes(json))
    }

    /// A response with the JSON object of an error: `message` for people, `code` for programs.
    pub fn error(status: u16, code: &'static str, message: &str) -> Self {
        let message = serde_json::Value::from(message);
        let code = serde_json::Value::from(code);
        let json = format!("{{\"error\":{message},\"code\":{code}}}");
        Self::json(status, json.into_bytes())
    }

    /// Adds a field.
    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Whether a field of the response ends the connection.
    pub(super) fn closes(&self) -> bool {
        self.headers.iter().any(|(name, value)| {
            name.eq_ignore_ascii_case("connection") && value.eq_ignore_ascii_case("close")
        })
    }

    /// Whether the status allows a body.
    pub(super) fn may_have_body(&self) -> bool {
        !matches!(self.status, 204 | 304)
    }
}

/// How the client finds the end of a response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Framing {
    /// The response has no body.
    Bodiless,
    /// `Content-Length`.
    Length(usize),
    /// Chunks.
    Chunked,
    /// The end of the connection.
    UntilClose,
}

/// Appends the head of `response` to `out`. `now` is the time of the response, and `persistence`
/// the value of the field `Connection`.
pub(super) fn encode_head(
    response: &Response,
    whom: &str,
    now: Wall,
    framing: Framing,
    persistence: Option<&str>,
    out: &mut Vec<u8>,
) {
    let status = response.status;
    assert!((200..=599).contains(&status), "{status} is not a final status");
    // Writing to memory cannot fail.
    let _ = write!(out, "HTTP/1.1 {status} {}\r\n", reason(status));
    if !response.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type")) {
        push_field(out, "Content-Type", "application/json; charset=utf-8");
    }
    push_field(out, "Date", &format_http(now.second()));
    push_field(out, "X-Whom", whom);
    for (name, value) in &response.headers {
        if !OWN_FIELDS.iter().any(|own| own.eq_ignore_ascii_case(name)) {
            push_field(out, name, value);
        }
    }
    match framing {
        Framing::Bodiless | Framing::UntilClose => {}
        Framing::Length(bytes) => {
            let _ = write!(out, "Content-Length: {bytes}\r\n");
        }
        Framing::Chunked => push_field(out, "Transfer-Encoding", "chunked"),
    }
    if let Some(persistence) = persistence {
        push_field(out, "Connection", persistence);
    }
    out.extend_from_slice(b"\r\n");
}

/// Replaces control characters by spaces: a line end in a value would begin another field, or
/// another response.
fn push_field(out: &mut Vec<u8>, name: &str, value: &str) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b": ");
    if value.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        out.extend_from_slice(value.as_bytes());
    } else {
        out.extend_from_slice(value.replace(char::is_control, " ").as_bytes());
    }
    out.extend_from_slice(b"\r\n");
}

/// The usual phrase for a status. Clients ignore it.
fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        201 => "Created",
        202 => "Accepted",
        204 => "No Content",
        206 => "Partial Content",
        302 => "Found",
        304 => "Not Modified",
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        408 => "Request Timeout",
        409 => "Conflict",
        412 => "Precondition Failed",
        413 => "Content Too Large",
        414 => "URI Too Long",
        415 => "Unsupported Media Type",
        416 => "Range Not Satisfiable",
        417 => "Expectation Failed",
        421 => "Misdirected Request",
        429 => "Too Many Requests",
        431 => "Request Header Fields Too Large",
        500 => "Internal Server Error",
        501 => "Not Implemented",
        503 => "Service Unavailable",
        504 => "Gateway Timeout",
        505 => "HTTP Version Not Supported",
        _ => "",
    }
}

//! A request, and how it is parsed.
//!
//! `httparse` reads the text of a head. The rest of this file interprets the fields that concern
//! the body and the connection (RFC 9112, sections 3, 6 and 9.3).

use std::fmt;

use super::error::{HttpError, RequestPart};
use super::limits::ConnectionLimits;
use super::target::{self, Target, TargetError};

/// Longest method, in bytes. The longest one registered with IANA has 17.
pub(super) const METHOD_MAX_BYTES: usize = 32;

/// A request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The path, not decoded. It starts with `/`, or is `*` with the method OPTIONS.
    pub path: String,
    /// The decoded pairs of the query, in order. A key without `=` has an empty value.
    pub query: Vec<(String, String)>,
    /// The header fields.
    pub headers: Headers,
    /// The complete body, or nothing if the caller takes the body in pieces.
    pub body: Vec<u8>,
    /// The authority of the target, or else the value of `Host`: `name[:port]`, or empty. `None`
    /// only in HTTP/1.0.
    pub host: Option<String>,
    /// Whether the version is HTTP/1.0.
    pub version_10: bool,
}

impl Request {
    /// The decoded segments of the path. A `/` at the end is ignored. A segment may be empty, and
    /// may contain any character except NUL, even `/`.
    ///
    /// # Errors
    /// Invalid escapes, and the segments `.` and `..`.
    pub fn segments(&self) -> Result<Vec<String>, TargetError> {
        target::segments(&self.path)
    }
}

/// The method of a request. Names are case-sensitive.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(missing_docs, reason = "each is named as in RFC 9110 and RFC 5789")]
pub enum Method {
    Get,
    Head,
    Post,
    Put,
    Patch,
    Delete,
    Options,
    /// Any other method, of at most 32 bytes.
    Other(String),
}

impl Method {
    /// The method with this name.
    pub fn from_name(name: &str) -> Self {
        match name {
            "GET" => Self::Get,
            "HEAD" => Self::Head,
            "POST" => Self::Post,
            "PUT" => Self::Put,
            "PATCH" => Self::Patch,
            "DELETE" => Self::Delete,
            "OPTIONS" => Self::Options,
            other => Self::Other(other.to_owned()),
        }
    }

    /// The name of the method.
    pub fn name(&self) -> &str {
        match self {
            Self::Get => "GET",
            Self::Head => "HEAD",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Patch => "PATCH",
            Self::Delete => "DELETE",
            Self::Options => "OPTIONS",
            Self::Other(name) => name,
        }
    }
}

impl fmt::Display for Method {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Header fields, in the order of the request. The case of names does not matter. Values have no
/// white space around them, and U+FFFD in place of bytes that are not UTF-8.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Headers(Vec<(String, String)>);

impl Headers {
    /// Adds a field at the end.
    pub fn push(&mut self, name: impl Into<String>, value: impl Into<String>) {
        self.0.push((name.into(), value.into()));
    }

    /// The first value of `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// The values of all fields called `name`.
    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.iter().filter(move |(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// The name and value of every field.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The elements of all fields called `name`, whose values are lists (RFC 9110, section 5.6.1).
    pub(super) fn list<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.all(name).flat_map(|value| value.split(',')).map(|element| element.trim_matches(WHITE))
    }
}

/// White space within a line.
const WHITE: [char; 2] = [' ', '\t'];

/// Checks a complete request line, including its CR LF.
///
/// # Errors
/// A malformed line, another version of HTTP, and a method or target that is too long.
pub(super) fn check_request_line(line: &[u8], limits: &ConnectionLimits) -> Result<(), HttpError> {
    let mut parsed = httparse::Request::new(&mut []);
    match parsed.parse(line) {
        Ok(_) if parsed.version.is_some() => {}
        Err(httparse::Error::Version | httparse::Error::NewLine) if has_other_version(line) => {
            return Err(HttpError::VERSION);
        }
        // The parser skips an empty line without an error.
        Ok(_) | Err(_) => return Err(HttpError::REQUEST_LINE),
    }
    let length = |part: Option<&str>| part.map_or(0, str::len);
    for (length, part, max) in [
        (length(parsed.method), RequestPart::Method, METHOD_MAX_BYTES),
        (length(parsed.path), RequestPart::Target, limits.target_max_bytes),
    ] {
        if length > max {
            return Err(HttpError::too_large(part, max));
        }
    }
    Ok(())
}

/// Whether a request line that the parser refuses has another version of HTTP.
fn has_other_version(line: &[u8]) -> bool {
    let line = line.strip_suffix(b"\r\n").unwrap_or(line);
    let version = line.splitn(3, |&byte| byte == b' ').nth(2);
    let number = version.and_then(|version| version.strip_prefix(b"HTTP/")).unwrap_or_default();
    !number.is_empty() && number.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'.'))
}

/// Checks the trailers of a chunked body, and ignores their values.
///
/// # Errors
/// Fields that are malformed or too many.
pub(super) fn check_trailers(section: &[u8], limits: &ConnectionLimits) -> Result<(), HttpError> {
    let mut fields = vec![httparse::EMPTY_HEADER; limits.fields_max];
    match httparse::parse_headers(section, &mut fields) {
        Ok(_) => Ok(()),
        Err(error) => Err(bad_fields(error, limits)),
    }
}

fn bad_fields(error: httparse::Error, limits: &ConnectionLimits) -> HttpError {
    match error {
        httparse::Error::TooManyHeaders => {
            HttpError::too_large(RequestPart::FieldCount, limits.fields_max)
        }
        _ => HttpError::FIELD_LINE,
    }
}

/// How the end of a request's body is found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum BodyLength {
    /// By `Content-Length`, which is 0 if it is absent.
    Known(usize),
    /// By the last chunk.
    Chunked,
}

/// A parsed head: the request without its body, and how to continue.
#[derive(Debug)]
pub(super) struct RequestHead {
    /// The request, with an empty body.
    pub(super) request: Request,
    /// How the end of the body is found.
    pub(super) body: BodyLength,
    /// Largest size of the body, in bytes.
    pub(super) body_max: usize,
    /// Whether the caller takes the body in pieces.
    pub(super) is_streamed: bool,
    /// Whether the client waits for a 100 response before it sends the body.
    pub(super) expects_continue: bool,
    /// Whether another request may follow on this connection.
    pub(super) keep_alive: bool,
}

impl RequestHead {
    /// Parses `bytes`, a complete head.
    ///
    /// # Errors
    /// Malformed fields, and everything that makes the length of the body or the target ambiguous.
    pub(super) fn parse(bytes: &[u8], limits: &ConnectionLimits) -> Result<Self, HttpError> {
        let lines = bytes.iter().filter(|byte| **byte == b'\n').count();
        let mut fields = vec![httparse::EMPTY_HEADER; lines.min(limits.fields_max)];
        let mut parsed = httparse::Request::new(&mut fields);
        parsed.parse(bytes).map_err(|error| bad_fields(error, limits))?;
        let version_10 = parsed.version == Some(0);
        let method = Method::from_name(parsed.method.unwrap_or_default());
        if method.name() == "CONNECT" {
            return Err(HttpError::TUNNEL);
        }
        let mut headers = Headers::default();
        for field in parsed.headers.iter() {
            headers.push(field.name, String::from_utf8_lossy(field.value));
        }
        let target = Target::parse(parsed.path.unwrap_or_default(), method == Method::Options)?;
        let host = host(&headers, version_10)?;
        let streamed = limits.streamed(method.name(), target.path);
        let body_max = streamed.map_or(limits.body_max_bytes, |streamed| streamed.body_max_bytes);
        let body = body_length(&headers, version_10, body_max)?;
        let expects_continue = expects_continue(&headers, version_10)?;
        let keep_alive = keep_alive(&headers, version_10);
        let request = Request {
            method,
            path: target.path.to_owned(),
            query: target::pairs(target.query).map_err(HttpError::query)?,
            host: target.authority.map(str::to_owned).or(host),
            body: Vec::new(),
            version_10,
            headers,
        };
        let is_streamed = streamed.is_some();
        Ok(Self { request, body, body_max, is_streamed, expects_continue, keep_alive })
    }
}

fn host(headers: &Headers, version_10: bool) -> Result<Option<String>, HttpError> {
    let mut hosts = headers.all("host");
    match (hosts.next(), hosts.next()) {
        (_, Some(_)) => Err(HttpError::HOST_REPEATED),
        (Some(host), None) => target::check_host(host).map(|()| Some(host.to_owned())),
        (None, None) if version_10 => Ok(None),
        (None, None) => Err(HttpError::HOST_MISSING),
    }
}

fn body_length(
    headers: &Headers,
    version_10: bool,
    body_max: usize,
) -> Result<BodyLength, HttpError> {
    let codings: Vec<&str> = headers.all("transfer-encoding").collect();
    let lengths: Vec<&str> = headers.all("content-length").collect();
    let body = match (codings.as_slice(), lengths.as_slice()) {
        ([], []) => BodyLength::Known(0),
        ([], [length]) => BodyLength::Known(parse_length(length)?),
        ([], _) => return Err(HttpError::LENGTH),
        (_, [_, ..]) => return Err(HttpError::LENGTH_AND_CODING),
        (_, []) if version_10 => return Err(HttpError::CODING_IN_HTTP_10),
        ([coding], []) if coding.eq_ignore_ascii_case("chunked") => BodyLength::Chunked,
        (_, []) => return Err(HttpError::CODING),
    };
    if matches!(body, BodyLength::Known(bytes) if bytes > body_max) {
        return Err(HttpError::too_large(RequestPart::Body, body_max));
    }
    if headers.all("content-encoding").any(|coding| !coding.eq_ignore_ascii_case("identity")) {
        return Err(HttpError::CONTENT_ENCODING);
    }
    Ok(body)
}

/// Parses a `Content-Length`. A number that does not fit in a `usize` is valid, but too large.
fn parse_length(digits: &str) -> Result<usize, HttpError> {
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(HttpError::LENGTH);
    }
    Ok(digits.parse().unwrap_or(usize::MAX))
}

/// HTTP/1.0 has no interim responses, so an expectation in it is ignored (RFC 9110, 10.1.1).
fn expects_continue(headers: &Headers, version_10: bool) -> Result<bool, HttpError> {
    if version_10 {
        return Ok(false);
    }
    let expectations: Vec<&str> = headers.list("expect").collect();
    if expectations.iter().all(|text| text.eq_ignore_ascii_case("100-continue")) {
        Ok(!expectations.is_empty())
    } else {
        Err(HttpError::EXPECTATION)
    }
}

fn keep_alive(headers: &Headers, version_10: bool) -> bool {
    let says = |option: &str| headers.list("connection").any(|o| o.eq_ignore_ascii_case(option));
    !says("close") && (!version_10 || says("keep-alive"))
}

//! Reads the head of a response (RFC 9112).
//!
//! The server has done its work by then, and a retry would repeat that. So this accepts what
//! untidy servers send, as long as the status and the end of the body are certain.

use std::fmt;
use std::io::{self, BufRead, ErrorKind, Read};

/// Most bytes of all heads of one response, including interim ones. curl has the same limit.
pub const HEADS_MAX_BYTES: usize = 300 << 10;
const PROTOCOL: &[u8] = b"HTTP/";

/// The status line and the header fields.
#[derive(Debug)]
pub struct ResponseHead {
    /// The status code.
    pub status: u16,
    /// 0 for HTTP/1.0, and 1 for HTTP/1.1.
    pub(crate) minor_version: u8,
    /// The names and values, in their order.
    pub fields: Vec<(String, Vec<u8>)>,
    /// Whether the connection has ended in place of the empty line.
    pub is_cut: bool,
}

/// Why there is no head.
#[derive(Debug)]
pub enum HeadError {
    /// The connection has failed.
    Io(io::Error),
    /// The connection has ended before the end of the status line.
    Empty,
    /// The server speaks another protocol.
    NotHttp,
    /// The head breaks the syntax of HTTP.
    Malformed,
    /// The heads exceed [`HEADS_MAX_BYTES`].
    TooLong,
    /// `Content-Length` is no number.
    InvalidLength,
}

/// Where the body ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Framing {
    /// After so many bytes.
    Length(u64),
    /// After the last chunk.
    Chunked,
    /// With the connection.
    UntilClose,
}

impl ResponseHead {
    /// Reads up to the end of the final head. Appends all that it has read to `received`.
    pub fn read(reader: &mut impl BufRead, received: &mut Vec<u8>) -> Result<Self, HeadError> {
        loop {
            let head = Self::read_one(reader, received)?;
            if !is_interim(head.status) {
                return Ok(head);
            }
        }
    }

    fn read_one(reader: &mut impl BufRead, received: &mut Vec<u8>) -> Result<Self, HeadError> {
        let start = received.len();
        // A server of another protocol may never send a line end.
        let mut protocol = Vec::new();
        reader.take(PROTOCOL.len() as u64).read_to_end(&mut protocol).map_err(HeadError::Io)?;
        if protocol.is_empty() {
            return Err(HeadError::Empty);
        }
        if protocol != PROTOCOL {
            return Err(HeadError::NotHttp);
        }
        received.append(&mut protocol);
        while !received.ends_with(b"\n\r\n") && !received.ends_with(b"\n\n") {
            let left = HEADS_MAX_BYTES.saturating_sub(received.len());
            if left == 0 {
                return Err(HeadError::TooLong);
            }
            if reader.take(left as u64).read_until(b'\n', received).map_err(HeadError::Io)? == 0 {
                let head = &received[start..];
                let end = head.iter().rposition(|byte| *byte == b'\n').ok_or(HeadError::Empty)?;
                let completed = [&head[..=end], b"\n"].concat();
                return Ok(Self { is_cut: true, ..Self::parse(&completed)? });
            }
        }
        Self::parse(&received[start..])
    }

    fn parse(bytes: &[u8]) -> Result<Self, HeadError> {
        let lines = bytes.iter().filter(|byte| **byte == b'\n').count();
        let mut headers = vec![httparse::EMPTY_HEADER; lines];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = httparse::ParserConfig::default()
            .allow_multiple_spaces_in_response_status_delimiters(true)
            .allow_spaces_after_header_name_in_responses(true)
            .allow_obsolete_multiline_headers_in_responses(true)
            .ignore_invalid_headers_in_responses(true)
            .parse_response(&mut response, bytes);
        if parsed != Ok(httparse::Status::Complete(bytes.len())) {
            return Err(HeadError::Malformed);
        }
        let fields = response.headers.iter().map(|it| (it.name.to_owned(), it.value.to_vec()));
        Ok(Self {
            status: response.code.ok_or(HeadError::Malformed)?,
            minor_version: response.version.ok_or(HeadError::Malformed)?,
            fields: fields.collect(),
            is_cut: false,
        })
    }

    /// The values of the fields with this name.
    pub fn values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let fields = self.fields.iter().filter(move |(own, _)| own.eq_ignore_ascii_case(name));
        fields.map(|(_, value)| value.trim_ascii())
    }

    /// The items of the fields with this name, which are lists with commas, in lower case.
    pub fn items(&self, name: &str) -> impl Iterator<Item = String> {
        let items = self.values(name).flat_map(|value| value.split(|byte| *byte == b','));
        items.map(|item| String::from_utf8_lossy(item.trim_ascii()).to_ascii_lowercase())
    }

    /// Some responses tell the length of a body that they do not have.
    pub fn framing(&self, may_have_body: bool) -> Result<Framing, HeadError> {
        if !may_have_body || matches!(self.status, 204 | 304) {
            return Ok(Framing::Length(0));
        }
        if self.items("Transfer-Encoding").any(|coding| coding == "chunked") {
            return Ok(Framing::Chunked);
        }
        match self.items("Content-Length").last() {
            Some(text) => text.parse().map(Framing::Length).map_err(|_| HeadError::InvalidLength),
            None => Ok(Framing::UntilClose),
        }
    }
}

/// Whether another head follows one with this status.
pub(crate) fn is_interim(status: u16) -> bool {
    matches!(status, 100 | 102..200)
}

impl fmt::Display for HeadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => error.fmt(f),
            Self::Empty => f.write_str("the response header is incomplete"),
            Self::NotHttp => f.write_str("the response is not HTTP"),
            Self::Malformed => f.write_str("the response header is malformed"),
            Self::TooLong => write!(f, "the response header has over {HEADS_MAX_BYTES} bytes"),
            Self::InvalidLength => f.write_str("the response has an invalid Content-Length"),
        }
    }
}

impl From<HeadError> for io::Error {
    fn from(error: HeadError) -> Self {
        match error {
            HeadError::Io(error) => error,
            HeadError::Empty => Self::new(ErrorKind::UnexpectedEof, error.to_string()),
            other => Self::new(ErrorKind::InvalidData, other.to_string()),
        }
    }
}

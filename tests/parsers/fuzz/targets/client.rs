//! A response as the HTTP client of commands and jobs reads it.

use super::checks::{check_message, in_pieces};
use bellwether::cli::ClientResponse;
use std::collections::VecDeque;
use std::io::{self, Read};

/// A stream that returns at most this many bytes in one read.
struct Pieces(VecDeque<u8>, usize);

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let size = buffer.len().min(self.1);
        self.0.read(&mut buffer[..size])
    }
}

#[derive(PartialEq, Debug)]
struct Received {
    status: u16,
    fields: Vec<(String, String)>,
    body: Vec<u8>,
}

/// The split of the stream does not matter. A body is exactly what its framing says, so a truncated
/// or damaged backup is never taken for a complete one.
pub(crate) fn response_read(bytes: &[u8]) {
    let received = match in_pieces(bytes, |size| read(bytes, size).map_err(|why| why.to_string())) {
        Ok(received) => received,
        Err(error) => return check_message(&error),
    };
    let Received { status, fields, body } = &received;
    let (mut head, mut rest) = split_head(bytes).expect("an accepted head has an end");
    while matches!(status_of(head), 100 | 102..200) {
        (head, rest) = split_head(rest).expect("a final head follows");
    }
    assert_eq!(status_of(head), *status);
    let items = |name: &str| {
        let named = fields.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
        Vec::from_iter(named.flat_map(|(_, value)| value.split(',')).map(str::trim_ascii))
    };
    let expected = if matches!(status, 204 | 304) {
        Some(Vec::new())
    } else if items("Transfer-Encoding").iter().any(|it| it.eq_ignore_ascii_case("chunked")) {
        dechunk(rest)
    } else if let Some(length) = items("Content-Length").last() {
        length.parse().ok().and_then(|length| rest.get(..length)).map(Vec::from)
    } else {
        Some(rest.to_vec())
    };
    assert_eq!(Some(body), expected.as_ref(), "{received:?}");
}

fn read(bytes: &[u8], size: usize) -> io::Result<Received> {
    let mut response = ClientResponse::read(Pieces(bytes.to_vec().into(), size), true)?;
    let mut body = Vec::new();
    response.body.read_to_end(&mut body)?;
    Ok(Received { status: response.status, fields: response.fields, body })
}

fn status_of(head: &[u8]) -> u16 {
    let head = String::from_utf8_lossy(head);
    head.split_whitespace().nth(1).and_then(|word| word.parse().ok()).expect("a status")
}

/// Splits after the first empty line that follows the status line.
fn split_head(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let start = bytes.iter().position(|byte| !b"\r\n".contains(byte))?;
    let is_end = |end: &usize| {
        bytes[start..*end].ends_with(b"\n\r\n") || bytes[start..*end].ends_with(b"\n\n")
    };
    Some(bytes.split_at((start..=bytes.len()).find(is_end)?))
}

/// A second implementation of RFC 9112, section 7.1, up to the last chunk.
fn dechunk(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let digits = rest.iter().take_while(|byte| byte.is_ascii_hexdigit()).count();
        let size = usize::from_str_radix(str::from_utf8(&rest[..digits]).ok()?, 16).ok()?;
        let line_bytes = rest.iter().position(|byte| *byte == b'\n')? + 1;
        if size == 0 {
            return Some(body);
        }
        let (chunk, after) = rest[line_bytes..].split_at_checked(size)?;
        body.extend_from_slice(chunk);
        rest = after.strip_prefix(b"\r\n").or(after.strip_prefix(b"\n"))?;
    }
}

//! A response as the client of the command line reads it.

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
    let (head, rest) = split_head(bytes).expect("an accepted head has an end");
    assert!(String::from_utf8_lossy(head).contains(&format!(" {status:03}")), "{received:?}");
    let field = |name: &str| fields.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    let expected = match (field("Transfer-Encoding"), field("Content-Length")) {
        _ if matches!(status, 204 | 304) => Some(Vec::new()),
        (Some(_), _) => dechunk(rest),
        (None, Some((_, length))) => length.parse().ok().and_then(|n| rest.get(..n)).map(Vec::from),
        (None, None) => Some(rest.to_vec()),
    };
    assert_eq!(Some(body), expected.as_ref(), "{received:?}");
}

fn read(bytes: &[u8], size: usize) -> io::Result<Received> {
    let mut response = ClientResponse::read(Pieces(bytes.to_vec().into(), size), true)?;
    let mut body = Vec::new();
    response.body.read_to_end(&mut body)?;
    Ok(Received { status: response.status, fields: response.fields, body })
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
        let line_bytes = rest.windows(2).position(|end| end == b"\r\n")? + 2;
        if size == 0 {
            return Some(body);
        }
        let (chunk, after) = rest[line_bytes..].split_at_checked(size)?;
        body.extend_from_slice(chunk);
        rest = after.strip_prefix(b"\r\n")?;
    }
}

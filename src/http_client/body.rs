//! Reads the body of a response up to its end, and no further (RFC 9112, sections 6 and 7).

use std::io::{self, BufRead, ErrorKind, Read};

use super::head::{Framing, HEADS_MAX_BYTES};

/// The longest line before a chunk: its size, and extensions that are ignored.
const CHUNK_LINE_MAX_BYTES: usize = 4_096;

/// A body. A read fails with `UnexpectedEof` if the connection ends too early, and with
/// `InvalidData` if a chunk is malformed.
pub struct Body<R> {
    reader: R,
    next: Next,
    /// Bytes of the body, or of the current chunk, that were not read yet.
    left: u64,
    /// Bytes that were read.
    pub(crate) received: u64,
}

/// What follows when no bytes are left.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    FirstChunk,
    LaterChunk,
    Close,
    End,
}

impl<R: BufRead> Body<R> {
    /// The body that follows a head in `reader`.
    pub fn new(reader: R, framing: Framing) -> Self {
        match framing {
            Framing::Length(left) => Self { reader, next: Next::End, left, received: 0 },
            Framing::Chunked => Self { reader, next: Next::FirstChunk, left: 0, received: 0 },
            Framing::UntilClose => Self { reader, next: Next::Close, left: u64::MAX, received: 0 },
        }
    }

    fn begin_chunk(&mut self) -> io::Result<()> {
        if self.next == Next::LaterChunk && !self.line(CHUNK_LINE_MAX_BYTES)?.is_empty() {
            return Err(invalid("the response has a chunk without a line end"));
        }
        let mut line = self.line(CHUNK_LINE_MAX_BYTES)?;
        line.extend_from_slice(b"\r\n");
        self.left = match httparse::parse_chunk_size(&line) {
            // httparse takes a line without digits for the last chunk.
            Ok(httparse::Status::Complete((_, size))) if line[0].is_ascii_hexdigit() => size,
            Ok(_) | Err(_) => return Err(invalid("the response has an invalid chunk")),
        };
        self.next = Next::LaterChunk;
        if self.left == 0 {
            self.skip_trailers()?;
            self.next = Next::End;
        }
        Ok(())
    }

    fn skip_trailers(&mut self) -> io::Result<()> {
        let mut left = HEADS_MAX_BYTES;
        loop {
            match self.line(left)?.len() {
                0 => return Ok(()),
                length => left -= length,
            }
        }
    }

    /// The next line, without its end.
    fn line(&mut self, max_bytes: usize) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        self.reader.by_ref().take(max_bytes as u64).read_until(b'\n', &mut line)?;
        if line.pop_if(|last| *last == b'\n').is_some() {
            line.pop_if(|last| *last == b'\r');
            Ok(line)
        } else if line.len() == max_bytes {
            Err(invalid("the response has too much text between its chunks"))
        } else {
            Err(ErrorKind::UnexpectedEof.into())
        }
    }
}

impl<R: BufRead> Read for Body<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.left == 0 && matches!(self.next, Next::FirstChunk | Next::LaterChunk) {
            self.begin_chunk()?;
        }
        if self.left == 0 || buffer.is_empty() {
            return Ok(0);
        }
        let count = self.reader.by_ref().take(self.left).read(buffer)?;
        if count == 0 && self.next != Next::Close {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        self.left -= count as u64;
        self.received += count as u64;
        Ok(count)
    }
}

fn invalid(what: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

//! Reads from a socket whose events report only new bytes.

use std::io::{self, Read};

/// The result of one read.
#[derive(Clone, Copy, Debug)]
pub(super) enum Received {
    /// So many bytes, perhaps none, and whether more may follow without a new event.
    Bytes(usize, bool),
    /// The end of the stream.
    End,
}

/// Reads once from a socket without TLS.
pub(super) fn read_plain(stream: &mut impl Read, buffer: &mut [u8]) -> io::Result<Received> {
    Ok(match stream.read(buffer)? {
        0 => Received::End,
        // After a short read, a new event will report further bytes.
        count => Received::Bytes(count, count == buffer.len()),
    })
}

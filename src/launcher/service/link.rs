//! The launcher's side of the connection to its agent.
//!
//! Both buffers have a limit. Each turn reads only a limited number of commands, and the others
//! stay in the socket. The launcher creates replies only while the output buffer has space for
//! them.

use std::io::{self, Read, Write};

use mio::net::UnixStream;

use bellwether_base::buffer::Buffer;
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::time::Mono;

use crate::protocol::{self, LauncherReply, LauncherRequest, RequestReader};

/// While at least this many bytes wait to be written, the launcher creates no further replies.
pub(super) const BACKLOG_MAX_BYTES: usize = 256 * 1024;
/// Maximum number of bytes of one read(2).
const READ_BYTES: usize = 64 * 1024;

/// A connection from an agent.
#[derive(Debug)]
pub(super) struct AgentLink {
    /// The socket. Register it for reading and writing, edge-triggered.
    pub(super) stream: UnixStream,
    /// Whether the agent has sent its hello message.
    pub(super) greeted: bool,
    /// When the connection was accepted.
    pub(super) since: Mono,
    /// The last [`LauncherReply::AnyWriter`] on this connection.
    pub(super) any_writer: Vec<String>,
    /// The last [`LauncherReply::Policy`] on this connection.
    pub(super) policy: Option<PolicyStatus>,
    /// The [`LauncherRequest::Deadline`] for the next order.
    pub(super) deadline: Option<Mono>,
    /// How many [`LauncherRequest::Flush`] are done and have had no reply.
    pub(super) flushed: u32,
    reader: RequestReader,
    readable: bool,
    out: Buffer,
}

impl AgentLink {
    /// Wraps the socket of a connection that was accepted at `since`.
    pub(super) fn new(stream: UnixStream, since: Mono) -> Self {
        Self {
            stream,
            greeted: false,
            since,
            any_writer: Vec::new(),
            policy: None,
            deadline: None,
            flushed: 0,
            reader: RequestReader::default(),
            // Assume that the socket is readable: bytes that arrived before its registration cause
            // no event.
            readable: true,
            out: Buffer::default(),
        }
    }

    /// Notes that the socket has become readable.
    pub(super) fn set_readable(&mut self) {
        self.readable = true;
    }

    /// Whether [`AgentLink::next`] may return another message.
    pub(super) fn may_have_more(&self) -> bool {
        self.readable
    }

    /// The next message; `None` until the socket is readable again.
    ///
    /// # Errors
    /// Why the connection must be closed: the agent has closed it, or has violated the protocol.
    pub(super) fn next(&mut self, buffer: &mut [u8]) -> Result<Option<LauncherRequest>, String> {
        loop {
            if let Some(request) = self.reader.next().map_err(|error| error.to_string())? {
                return Ok(Some(request));
            }
            let length = buffer.len().min(READ_BYTES);
            match self.stream.read(&mut buffer[..length]) {
                Ok(count) if count > 0 => self.reader.push(&buffer[..count]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.readable = false;
                    return Ok(None);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Ok(_) | Err(_) => return Err("the agent has disconnected".into()),
            }
        }
    }

    /// Whether the output buffer has space for another reply.
    pub(super) fn has_room(&self) -> bool {
        self.out.len() < BACKLOG_MAX_BYTES
    }

    /// Whether a message that the table does not create may be queued now.
    pub(super) fn is_ready(&self) -> bool {
        self.greeted && self.has_room()
    }

    /// Queues a reply.
    pub(super) fn push(&mut self, reply: &LauncherReply) {
        protocol::encode_answer(reply, self.out.end());
    }

    /// Writes as much output as the socket accepts. Returns whether nothing is left to write.
    ///
    /// # Errors
    /// If the agent has closed the connection.
    pub(super) fn flush(&mut self) -> io::Result<bool> {
        while !self.out.is_empty() {
            match self.stream.write(self.out.rest()) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => self.out.consume(count),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    // Free unused memory, because a slow agent may keep the buffer for a long time.
                    self.out.shrink();
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}

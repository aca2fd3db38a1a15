//! Limits on the size of requests and on the time that clients may take.

use std::time::Duration;

/// The settings that all connections of a listener share.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ListenerSettings {
    /// The name of the node. Every response contains it in the field `X-Whom`.
    pub whom: String,
    /// The limits of each connection.
    pub limits: ConnectionLimits,
}

/// The limits of one connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConnectionLimits {
    /// Longest request target, in bytes; a longer one gets status 414.
    pub target_max_bytes: usize,
    /// Largest header section, in bytes, line ends included; a larger one gets status 431. The same
    /// limit applies to the trailers of a body, and to the extensions of all its chunks.
    pub header_max_bytes: usize,
    /// Maximum number of header fields, and of trailer fields; a request with more gets status 431.
    pub fields_max: usize,
    /// Largest body, in bytes; a larger one gets status 413.
    pub body_max_bytes: usize,
    /// Requests whose bodies may be larger, because the caller takes these bodies in pieces.
    pub streamed: Option<Streamed>,
    /// How long a connection may stay open without a request. Then it is closed silently.
    pub idle: Duration,
    /// Maximum time from the first byte of a head to its last byte. After that, the client gets
    /// status 408.
    pub header_wait: Duration,
    /// Maximum time from the end of the head to the end of the body, plus a second for every
    /// `body_rate_min` bytes that have arrived. After that, the client gets status 408.
    pub body_wait: Duration,
    /// Slowest rate of a body, in bytes per second; 0 adds nothing to `body_wait`.
    pub body_rate_min: u32,
    /// How long a client may accept no bytes of its response. After that, the connection is closed.
    pub stall: Duration,
    /// How long a refused client may continue to send after the response. If the socket were closed
    /// with unread bytes, the kernel would reset the connection, and the client would lose the
    /// response.
    pub linger: Duration,
    /// How much a refused client may continue to send, in bytes.
    pub linger_max_bytes: usize,
}

/// The requests whose bodies the caller takes in pieces, so that only a small part of each body is
/// in memory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Streamed {
    /// The name of the method.
    pub method: &'static str,
    /// The path, not decoded. A `/` at the end of a request's path is ignored.
    pub path: &'static str,
    /// Largest body, in bytes; a larger one gets status 413.
    pub body_max_bytes: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            target_max_bytes: 8 * 1024,
            header_max_bytes: 16 * 1024,
            fields_max: 100,
            body_max_bytes: 1024 * 1024,
            streamed: None,
            idle: Duration::from_mins(1),
            header_wait: Duration::from_secs(10),
            body_wait: Duration::from_secs(30),
            body_rate_min: 1024,
            stall: Duration::from_secs(30),
            linger: Duration::from_secs(5),
            linger_max_bytes: 4 * 1024 * 1024,
        }
    }
}

impl ConnectionLimits {
    /// The limits for the body of this request, if the caller takes it in pieces.
    pub(super) fn streamed(&self, method: &str, path: &str) -> Option<&Streamed> {
        let matches = |streamed: &&Streamed| {
            streamed.method == method && path.trim_end_matches('/') == streamed.path
        };
        self.streamed.as_ref().filter(matches)
    }
}

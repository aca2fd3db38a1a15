//! The connections that the calls of a caller leave to each other.

use std::io::{ErrorKind, Read};
use std::os::fd::AsFd;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bellwether_sys::file::wait_readable;
use bellwether_tls::Stream;

use crate::lock;
use crate::tcp::{Deadline, TimedStream};

/// For how long after the start of its first call a connection gets further ones. A limit on idle
/// time alone would not do: at a server with a worker for each connection, a few busy connections
/// would starve all others.
pub(super) const REUSE_WITHIN: Duration = Duration::from_secs(1);
/// Most idle connections.
const IDLE_MAX: usize = 512;

pub(super) struct PooledConnection {
    pub(super) stream: Box<dyn Stream + Send>,
    /// What is below the TLS of `stream`.
    pub(super) transport: TimedStream,
    pub(super) route: ConnectionKey,
    /// When its first call began.
    pub(super) since: Instant,
}

/// What calls must have in common to share a connection.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ConnectionKey {
    pub(super) is_https: bool,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_insecure: bool,
    pub(super) ca_file: Option<String>,
}

#[derive(Default)]
pub(super) struct Pool(Mutex<Vec<PooledConnection>>);

impl Pool {
    /// An idle connection. The server may still close it before it reads the next request.
    pub(super) fn take(&self, route: &ConnectionKey) -> Option<PooledConnection> {
        loop {
            let mut connection = self.take_newest(route)?;
            if !connection.is_expired() && connection.is_silent() {
                return Some(connection);
            }
        }
    }

    fn take_newest(&self, route: &ConnectionKey) -> Option<PooledConnection> {
        let mut idle = lock(&self.0);
        let index = idle.iter().rposition(|connection| connection.route == *route)?;
        Some(idle.remove(index))
    }

    /// Keeps a connection whose last response was read completely.
    pub(super) fn put(&self, connection: PooledConnection) {
        let mut idle = lock(&self.0);
        if idle.len() < IDLE_MAX && !connection.is_expired() {
            idle.push(connection);
        }
    }

    pub(super) fn close_expired(&self) {
        lock(&self.0).retain(|connection| !connection.is_expired());
    }
}

impl PooledConnection {
    fn is_expired(&self) -> bool {
        self.since.elapsed() >= REUSE_WITHIN
    }

    /// Whether the server has neither closed it nor sent anything after the last response.
    fn is_silent(&mut self) -> bool {
        // With a deadline that has passed, a read returns only what TLS has buffered.
        self.transport.set_deadline(Deadline(Some(self.since)));
        self.stream.read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::TimedOut)
            && matches!(wait_readable(self.transport.socket.as_fd(), Duration::ZERO), Ok(false))
    }
}

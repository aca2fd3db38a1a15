//! A connection at a port for TLS, and which of its requests may reach the API.
//!
//! A response counts as sent only when the kernel has its ciphertext. So the time limits of HTTP
//! hold as without TLS, and no connection ends while a part of its response is still here.

use std::io::{self, ErrorKind, Read, Write};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use mio::net::TcpStream;

use bellwether_base::time::{Mono, Now};
use bellwether_http::{HTTPS_REQUIRED, Method, Request, Response};

use super::received::{Received, read_plain};
use bellwether_tls::{Server, Session};

/// Maximum time from accepting a connection to the end of its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of bytes that are encrypted before the kernel has taken those before them.
const WRITE_MAX_BYTES: usize = 32 * 1024;
/// How long the check of a client certificate holds for further requests on its connection.
const CHECK_HOLDS: Duration = Duration::from_mins(1);
/// The paths that need no client certificate: most health checks cannot send one.
const OPEN_PATHS: [&str; 2] = ["/health", "/ready"];

/// A connection that was accepted at a port for TLS.
#[derive(Debug)]
pub(crate) struct TlsSocket {
    pub(super) stream: TcpStream,
    from: IpAddr,
    /// The settings with which the connection was accepted, or its client was checked last.
    server: Rc<dyn Server>,
    protocol: Protocol,
    handshake_by: Mono,
    /// Until when the client certificate counts as valid.
    checked_until: Option<Mono>,
    /// How many bytes of the response are encrypted, but not reported as written.
    encrypted: usize,
    /// How many bytes have arrived since the session last had plaintext. It may still hold them.
    undecrypted: usize,
    /// The size of the client's certificates, in bytes.
    chain_bytes: usize,
}

#[derive(Debug)]
enum Protocol {
    /// No byte has arrived.
    Unknown,
    /// The client speaks HTTP without TLS, and is only told so.
    Plain,
    Tls(Box<dyn Session>),
}

/// What happens to a request.
#[derive(Debug)]
pub(super) enum Admission {
    /// The API serves it with the role of its caller.
    Full,
    /// The API serves it, but ignores its token.
    Anonymous,
    /// It gets this response.
    Refused(Response),
}

impl TlsSocket {
    pub(super) fn new(stream: TcpStream, from: IpAddr, server: Rc<dyn Server>, now: Mono) -> Self {
        Self {
            stream,
            from,
            server,
            protocol: Protocol::Unknown,
            handshake_by: now + HANDSHAKE_TIMEOUT,
            checked_until: None,
            encrypted: 0,
            undecrypted: 0,
            chain_bytes: 0,
        }
    }

    /// When the handshake must be complete; `None` if it is.
    pub(super) fn handshake_by(&self) -> Option<Mono> {
        let is_handshaking = match &self.protocol {
            Protocol::Unknown => true,
            Protocol::Plain => false,
            Protocol::Tls(session) => session.is_handshaking(),
        };
        is_handshaking.then_some(self.handshake_by)
    }

    /// Whether the client has begun a handshake, of which nothing was read yet.
    pub(super) fn has_unread_hello(&self) -> bool {
        let mut first = [0];
        matches!(self.protocol, Protocol::Unknown)
            && self.stream.peek(&mut first).is_ok_and(|count| count > 0 && !is_http(first[0]))
    }

    /// The memory whose size the client chooses, in bytes.
    pub(super) fn held_bytes(&self) -> usize {
        self.encrypted + self.undecrypted + self.chain_bytes
    }

    /// Decides about a request with the `current` settings, so that a reload also applies to open
    /// connections. `None` stands for a request that has reached the API already.
    pub(super) fn admit(
        &mut self,
        request: Option<&Request>,
        current: &Rc<dyn Server>,
        now: Now,
    ) -> Admission {
        let refuse = |status, code, message: &str| {
            Admission::Refused(Response::error(status, code, message).header("Connection", "close"))
        };
        let Protocol::Tls(session) = &self.protocol else {
            return refuse(
                400,
                HTTPS_REQUIRED,
                "this port uses TLS; use https:// instead of http://",
            );
        };
        let is_checked = self.checked_until.is_some_and(|until| now.mono < until);
        if is_checked && Rc::ptr_eq(current, &self.server) {
            return Admission::Full;
        }
        let checked = current.check_client(&**session, now.wall);
        self.server = Rc::clone(current);
        self.checked_until = if checked.is_ok() { Some(now.mono + CHECK_HOLDS) } else { None };
        let is_open = request.is_some_and(|request| {
            matches!(request.method, Method::Get | Method::Head)
                && OPEN_PATHS.contains(&request.path.as_str())
        });
        match checked {
            Ok(()) => Admission::Full,
            Err(_) if is_open => Admission::Anonymous,
            Err(why) => {
                log::info!(from:% = self.from, why; "a client has no valid certificate");
                refuse(403, "client_certificate", &why)
            }
        }
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Received> {
        if matches!(self.protocol, Protocol::Unknown) {
            let mut first = [0];
            self.protocol = match self.stream.peek(&mut first)? {
                0 => return Ok(Received::End),
                _ if is_http(first[0]) => Protocol::Plain,
                _ => Protocol::Tls(self.server.accept()?),
            };
        }
        let Protocol::Tls(session) = &mut self.protocol else {
            return read_plain(&mut self.stream, buffer);
        };
        let mut socket = WatchedRead { stream: &self.stream, count: 0, is_drained: false };
        if !session.has_input() {
            let was_handshaking = session.is_handshaking();
            if let Err(error) = session.receive(&mut socket) {
                if error.kind() == ErrorKind::InvalidData {
                    log::info!(from:% = self.from, why:% = error; "a TLS connection has failed");
                    // Best effort: the alert tells the client why.
                    let _ = session.send(&mut self.stream);
                }
                return Err(error);
            }
            self.undecrypted += socket.count;
            if was_handshaking && !session.is_handshaking() {
                self.chain_bytes = session.client_chain().iter().map(|der| der.len()).sum();
            }
        }
        if !session.has_input() {
            return Ok(Received::Bytes(0, !socket.is_drained));
        }
        self.undecrypted = 0;
        Ok(match session.read(buffer)? {
            0 => Received::End,
            count => Received::Bytes(count, !socket.is_drained || session.has_input()),
        })
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Protocol::Tls(session) = &mut self.protocol else { return self.stream.write(bytes) };
        if self.encrypted == 0 {
            self.encrypted = session.write(&bytes[..bytes.len().min(WRITE_MAX_BYTES)])?;
        }
        session.send(&mut self.stream)?;
        Ok(std::mem::take(&mut self.encrypted))
    }

    /// Writes the records that belong to no response, such as those of the handshake.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        match &mut self.protocol {
            Protocol::Tls(session) => session.send(&mut self.stream),
            Protocol::Unknown | Protocol::Plain => Ok(()),
        }
    }

    /// Tells the client that it has all responses, if that is so.
    pub(super) fn close(&mut self) {
        let Protocol::Tls(session) = &mut self.protocol else { return };
        if self.encrypted == 0 && !session.is_handshaking() {
            session.close();
            // Best effort: only HTTP/1.0 needs this to find the end of a response.
            let _ = session.send(&mut self.stream);
        }
    }
}

/// Whether the first byte of a connection begins a method, and not a record of TLS.
fn is_http(first: u8) -> bool {
    first.is_ascii_alphabetic()
}

/// Notes a short read, after which a new event will report further bytes.
struct WatchedRead<'a> {
    stream: &'a TcpStream,
    count: usize,
    is_drained: bool,
}

impl Read for WatchedRead<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.count = self.stream.read(buffer)?;
        self.is_drained = self.count < buffer.len();
        Ok(self.count)
    }
}

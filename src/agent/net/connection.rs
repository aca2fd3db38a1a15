//! One connection of the API: moves bytes between its socket and the state machine of the protocol.

use std::io::ErrorKind;

use mio::{Interest, Registry, Token};

use bellwether_api::{self as api, Caller, ForeignPage, RequestLine, Role};
use bellwether_base::ident::{RequestId, StreamId};
use bellwether_base::time::{Mono, Now};
use bellwether_http::{BodyPiece, Connection, Request, Response};
use bellwether_scheduler::audit::{Actor, RefusedRequest};

use super::access::{ApiAccess, Credentials};
use super::listener::AcceptedSocket;
use super::received::Received;
use super::tls::Admission;

/// Maximum number of bytes that are read from one connection in one turn.
const READ_TURN_BYTES: usize = 128 * 1024;
/// What a read counts as at least. One of TLS takes so many bytes, even if they have no plaintext.
const READ_MIN_BYTES: usize = 4 * 1024;

/// A connection with its socket.
#[derive(Debug)]
pub(super) struct Conn {
    pub(crate) http: Connection,
    pub(crate) accepted: AcceptedSocket,
    /// The credentials of the last request whose head has arrived.
    credentials: Credentials,
    /// Its caller, with the rights for which the node has got the request.
    pub(super) caller: Caller,
    /// Whether the head of a request has arrived that the node does not have yet.
    pub(super) has_head: bool,
    /// Whether the connection is in the queue of handshakes.
    pub(super) is_queued: bool,
    /// How often it has entered that queue.
    pub(super) times_queued: u8,
    /// The page of another site that sent the last request.
    pub(super) page: Option<ForeignPage>,
    /// Whether the socket may be readable or writable without a new event.
    pub(crate) readable: bool,
    pub(crate) writable: bool,
    /// Whether an event will report that the socket has room. A client that reads from a Unix
    /// socket causes such an event each time, so it is only wanted after the socket was full.
    pub(super) awaits_room: bool,
    /// Whether the client has shut down its side.
    pub(super) is_ended: bool,
    /// Whether the agent has shut down its side.
    pub(super) is_shut: bool,
    /// The request that waits for its response.
    pub(crate) request: Option<RequestId>,
    /// Whether the last request was one for a change. Its response does not break off when the
    /// caller loses its rights, because the client would repeat a change that was made.
    pub(super) is_change: bool,
    /// Whether the node waits for the next piece of the request's body.
    pub(super) wants_body: bool,
    /// The stream that is being sent. Kept here because an aborted `http` has forgotten it.
    pub(super) streaming: Option<StreamId>,
    /// The deadline of this connection in the timer queue.
    pub(crate) armed: Option<Mono>,
    /// How much memory the connection held when it was last pumped, in bytes, and its group in
    /// `HELD_MAX_BYTES` at that time.
    pub(crate) held: usize,
    pub(crate) group: usize,
}

/// What a connection wants from the node.
#[derive(Debug)]
pub(crate) enum ConnRequest {
    /// The response to this request.
    Respond(RequestId, Caller, Box<Request>),
    /// That this request gets this response, because its caller has lost its rights.
    Revoke(RequestId, Box<Response>),
    /// Nothing. The connection itself has refused this request.
    Refused(Actor, RefusedRequest),
    /// Nothing. The connection delivers the piece of the body that the node waits for, or `None` if
    /// the body was truncated.
    Body(RequestId, Option<BodyPiece>),
    /// The next piece of a stream.
    Piece(Token, StreamId),
    /// The end of this stream: the client needs no further pieces.
    Cancel(StreamId),
}

impl Conn {
    /// A connection that was just accepted, so that its socket has room.
    pub(super) fn new(http: Connection, accepted: AcceptedSocket, caller: Caller) -> Self {
        Self {
            http,
            accepted,
            credentials: Credentials::None,
            caller,
            has_head: false,
            is_queued: false,
            times_queued: 0,
            page: None,
            readable: false,
            writable: true,
            awaits_room: false,
            is_ended: false,
            is_shut: false,
            request: None,
            is_change: false,
            wants_body: false,
            streaming: None,
            armed: None,
            held: 0,
            group: 0,
        }
    }

    pub(crate) fn group(&self) -> usize {
        match self.caller.role() {
            None => 0,
            Some(Role::Read | Role::Audit | Role::Run | Role::Write) => 1,
            Some(Role::Admin) => 2,
        }
    }

    /// The next request, if the last one is served. Its caller has the rights of this moment,
    /// however long ago its head has arrived.
    pub(super) fn next_request(
        &mut self,
        access: &mut ApiAccess,
        now: Now,
        wanted: &mut Vec<ConnRequest>,
    ) -> Option<Request> {
        if self.request.is_some() {
            return None;
        }
        let request = self.http.peek_request(now)?;
        let AcceptedSocket { socket, peer } = &mut self.accepted;
        let admission = match socket.tls().zip(access.tls.as_ref()) {
            Some((tls, server)) => tls.admit(Some(request), server, now),
            None => Admission::Full,
        };
        if !matches!(admission, Admission::Full) {
            self.credentials = Credentials::None;
        } else if !self.has_head {
            self.credentials = access.credentials(peer, request, now.mono);
        }
        self.has_head = true;
        self.page = ForeignPage::of(request, &access.hosts);
        self.caller = api::caller_for(&access.caller(peer, &self.credentials, now)?, request);
        if matches!(admission, Admission::Refused(_)) {
            self.caller.grants.clear();
        }
        // The response does not depend on the body, which must not take up memory.
        if self.caller.role().is_none() {
            self.http.skip_body();
        }
        let request = self.http.poll_request(now)?;
        self.has_head = false;
        if let Admission::Refused(response) = admission {
            let refused = RequestLine::of(&request).refused_by(&response);
            wanted.push(ConnRequest::Refused(self.caller.who.clone(), refused));
            self.http.respond(response, now);
            return None;
        }
        Some(request)
    }

    /// Whether the node works on a request of this connection, or on the response to a read.
    pub(super) fn is_served(&self) -> bool {
        self.request.is_some() || self.streaming.is_some() && !self.is_change
    }

    /// The refusal of the request that is being served, if its caller has lost its rights.
    pub(super) fn revocation(&mut self, access: &mut ApiAccess, now: Now) -> Option<Response> {
        let AcceptedSocket { socket, peer } = &mut self.accepted;
        if let Some((tls, server)) = socket.tls().zip(access.tls.as_ref())
            && let Admission::Refused(response) = tls.admit(None, server, now)
        {
            return Some(response);
        }
        let current = access.caller(peer, &self.credentials, now)?;
        // A slow name service must not end what it has allowed.
        if access.is_looking_up(peer) {
            return None;
        }
        // The token may have got an earlier end.
        self.caller.expires = current.expires;
        api::revocation(&self.caller, &current)
    }

    /// When the TLS handshake must be complete; `None` if there is none to wait for.
    pub(super) fn handshake_by(&mut self) -> Option<Mono> {
        self.accepted.socket.tls()?.handshake_by()
    }

    /// The memory that the buffers of the connection use, in bytes.
    pub(super) fn held_bytes(&mut self) -> usize {
        self.http.held_bytes() + self.accepted.socket.tls().map_or(0, |tls| tls.held_bytes())
    }

    /// Adds the piece of the body that the node waits for to `wanted`. If the protocol has already
    /// responded to the request because its body was malformed or truncated, returns that request.
    pub(super) fn bring_body(
        &mut self,
        now: Now,
        wanted: &mut Vec<ConnRequest>,
    ) -> Option<RequestId> {
        let request = self.request?;
        let is_lost = !self.http.is_responding();
        let piece = if self.wants_body { self.http.poll_body(now) } else { None };
        // If no body is on its way, the node only waits for the client to end its side. A client
        // that is gone looks like one that sends nothing more.
        let is_ended = self.is_ended && !self.http.is_uploading();
        if self.wants_body && (is_lost || is_ended || piece.is_some()) {
            self.wants_body = false;
            wanted.push(ConnRequest::Body(request, piece));
        }
        if is_lost { self.request.take() } else { None }
    }

    /// Reads what has arrived, within the limit of a turn.
    pub(crate) fn read(&mut self, buffer: &mut [u8], now: Now) {
        // A client that has given up while it waited must not cost a signature.
        if self.is_ended && self.accepted.socket.tls().is_some_and(|tls| tls.has_unread_hello()) {
            return self.http.abort();
        }
        let mut taken = 0;
        while self.readable && self.http.wants_read() && taken < READ_TURN_BYTES {
            match self.accepted.socket.read(buffer) {
                Ok(Received::End) => {
                    self.readable = false;
                    self.http.closed_by_peer(now);
                }
                Ok(Received::Bytes(count, has_more)) => {
                    self.http.received(&buffer[..count], now);
                    taken += count.max(READ_MIN_BYTES);
                    // If the end of the stream was already reported, no new event follows.
                    self.readable = has_more || self.is_ended;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    self.readable = false;
                    if error.kind() != ErrorKind::WouldBlock {
                        self.http.abort();
                    }
                }
            }
        }
    }

    /// Asks for an event when a full socket has room again, until all output is written.
    pub(super) fn await_room(&mut self, token: Token, registry: &Registry) {
        let awaits_room = !self.writable || (self.awaits_room && !self.http.output().is_empty());
        if awaits_room == self.awaits_room || self.http.is_done() {
            return;
        }
        let interest =
            if awaits_room { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE };
        self.awaits_room = awaits_room;
        if registry.reregister(self.accepted.socket.source(), token, interest).is_err() {
            self.http.abort();
        }
    }

    pub(crate) fn write(&mut self, now: Now) {
        while self.writable && !self.http.output().is_empty() {
            match self.accepted.socket.write(self.http.output()) {
                Ok(0) => return self.http.abort(),
                Ok(count) => self.http.sent(count, now),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.writable = false,
                Err(_) => return self.http.abort(),
            }
        }
        if let Some(tls) = self.accepted.socket.tls()
            && self.writable
        {
            match tls.flush() {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.writable = false,
                Err(_) => self.http.abort(),
            }
        }
    }
}

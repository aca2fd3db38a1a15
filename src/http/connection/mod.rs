//! The state of one connection.
//!
//! [`Connection`] owns the received bytes that are not parsed yet, the bytes that are still to be
//! sent, and the deadlines. It handles one request at a time. A pipelined request waits unparsed
//! until most of the response to the previous request has been sent.
//!
//! In each turn, the caller passes the bytes that it has read to `received`, calls `poll_request`
//! until that returns `None`, and sends `output`. After any call, `is_done`, `wants_shutdown`,
//! `wants_read`, `wants_stream` and `poll_timeout` may have changed.

mod receiving;
mod sending;

use std::sync::Arc;

use bellwether_base::buffer::Buffer;
use bellwether_base::ident::StreamId;
use bellwether_base::time::{Mono, Now};

use super::error::HttpError;
use super::head::HeadScanner;
use super::limits::ListenerSettings;
use super::request::Request;
use super::response::{Body, Framing, Response};
use super::upload::{BodyPiece, IncomingBody};

/// The next piece of a stream and the next pipelined request wait until at most this many bytes are
/// left to send.
const OUTPUT_LOW_BYTES: usize = 16 * 1024;

/// Maximum number of bytes that may arrive while a request is being answered. A caller that
/// respects `wants_read` passes at most the bytes of one read. Above this limit, the connection is
/// closed.
const BACKLOG_MAX_BYTES: usize = 1024 * 1024;

/// One HTTP/1.x connection.
#[derive(Debug)]
pub struct Connection {
    settings: Arc<ListenerSettings>,
    phase: ConnectionPhase,
    exchange: Exchange,
    /// The body of the current request, until its end was taken.
    body: Option<IncomingBody>,
    input: Buffer,
    output: Buffer,
    /// When the client last took some output, or when the output began to wait.
    progress_at: Mono,
    /// The time since which no response is left to send.
    quiet_since: Mono,
    /// How many bytes have arrived since a refusal.
    discarded: usize,
    peer_closed: bool,
    finishing: bool,
    /// How many responses with status codes from 200, 300, 400 and 500 on were not taken yet.
    responses: [u64; 4],
}

#[derive(Debug)]
enum ConnectionPhase {
    /// The connection waits for the complete head of a request, whose first byte arrived at the
    /// given time.
    Head(HeadScanner, Option<Mono>),
    /// The head has arrived. The caller gets the request once the body is complete, or at once if
    /// the body is streamed.
    Request(Box<Request>),
    /// The caller has the request and must respond to it.
    Responding,
    /// The head of the response is in the output, and the caller adds the body in pieces.
    Streaming(StreamId),
    /// The last response is complete, but not sent yet. `linger` is true if the client may still be
    /// sending.
    Closing { linger: bool },
    /// Everything was sent at this time. Further received bytes are dropped.
    Lingering(Mono),
    /// The connection has ended.
    Done,
}

/// The properties of a request that influence its response.
#[derive(Clone, Copy, Debug)]
struct Exchange {
    head_only: bool,
    version_10: bool,
    keep_alive: bool,
}

impl Connection {
    /// A connection that was accepted at `now`.
    pub fn new(settings: Arc<ListenerSettings>, now: Now) -> Self {
        Self {
            settings,
            phase: ConnectionPhase::Head(HeadScanner::default(), None),
            exchange: Exchange { head_only: false, version_10: false, keep_alive: true },
            body: None,
            input: Buffer::default(),
            output: Buffer::default(),
            progress_at: now.mono,
            quiet_since: now.mono,
            discarded: 0,
            peer_closed: false,
            finishing: false,
            responses: [0; 4],
        }
    }

    /// Adds received bytes. An empty slice does not mean the end of the stream. Call `poll_request`
    /// afterwards.
    pub fn received(&mut self, bytes: &[u8], now: Now) {
        if bytes.is_empty() || self.peer_closed {
            return;
        }
        match self.phase {
            ConnectionPhase::Done => {}
            ConnectionPhase::Closing { .. } => {
                self.phase = ConnectionPhase::Closing { linger: true };
                self.discard(bytes.len());
            }
            ConnectionPhase::Lingering(_) => self.discard(bytes.len()),
            ConnectionPhase::Head(..)
            | ConnectionPhase::Request(_)
            | ConnectionPhase::Responding
            | ConnectionPhase::Streaming(_) => {
                self.input.end().extend_from_slice(bytes);
                self.advance(now);
                if self.input.len() > BACKLOG_MAX_BYTES {
                    self.abort();
                }
            }
        }
    }

    /// Notes that the client has closed its sending side. Complete requests are still answered, but
    /// an incomplete request is dropped. Call `poll_request` afterwards.
    pub fn closed_by_peer(&mut self, now: Now) {
        self.peer_closed = true;
        if matches!(self.phase, ConnectionPhase::Lingering(_)) {
            self.phase = ConnectionPhase::Done;
        }
        self.advance(now);
        self.settle(now);
    }

    /// The next request, which must be answered by [`Connection::respond`], or `None` while another
    /// request is being answered. Call it after `received`, `closed_by_peer`, `sent`, `respond` and
    /// the last piece of a `stream`. The connection itself responds to malformed requests.
    pub fn poll_request(&mut self, now: Now) -> Option<Request> {
        self.advance(now);
        if self.body.as_ref().is_some_and(|body| !body.is_streamed) {
            return None;
        }
        match std::mem::replace(&mut self.phase, ConnectionPhase::Responding) {
            ConnectionPhase::Request(request) => {
                self.input.shrink();
                Some(*request)
            }
            other => {
                self.phase = other;
                None
            }
        }
    }

    /// The request whose head has arrived and that was not polled yet. A part of its body may be
    /// missing.
    pub fn peek_request(&mut self, now: Now) -> Option<&Request> {
        self.advance(now);
        if let ConnectionPhase::Request(request) = &self.phase { Some(request) } else { None }
    }

    /// Makes [`Connection::poll_request`] return the next request without the rest of its body,
    /// which the connection does not keep. If a part is missing when the request is answered, the
    /// connection ends with the response.
    pub fn skip_body(&mut self) {
        if let (ConnectionPhase::Request(_), Some(body)) = (&self.phase, &mut self.body) {
            body.is_streamed = true;
        }
    }

    /// Whether [`Connection::poll_body`] gives the body of the request that was polled last.
    pub fn is_uploading(&self) -> bool {
        self.body.is_some()
    }

    /// The next piece of a streamed body, if one has arrived. The connection reads only a limited
    /// amount until the caller takes the piece.
    pub fn poll_body(&mut self, now: Now) -> Option<BodyPiece> {
        if !self.is_responding() {
            return None;
        }
        let piece = self.body.as_mut()?.take(now.mono)?;
        if piece.is_last {
            self.body = None;
        }
        Some(piece)
    }

    /// Whether the request that was polled last must still be answered. If its body is malformed,
    /// late or truncated, the connection responds to it.
    pub fn is_responding(&self) -> bool {
        matches!(self.phase, ConnectionPhase::Responding)
    }

    /// Responds to the request that was polled last. If a part of its body is missing, the
    /// connection ends with the response. If the request or the status does not allow a body, the
    /// body of the response is dropped. If this body is a stream, the caller must not send it, and
    /// [`Connection::stream_id`] returns `None`.
    ///
    /// # Panics
    /// If no request is waiting for a response. Does nothing if the connection has ended.
    pub fn respond(&mut self, response: Response, now: Now) {
        if self.is_done() {
            return;
        }
        assert!(self.is_responding(), "each request is answered once");
        let framing = match &response.body {
            _ if !response.may_have_body() => Framing::Bodiless,
            Body::Empty => Framing::Length(0),
            Body::Bytes(bytes) => Framing::Length(bytes.len()),
            Body::Stream(_) if self.exchange.version_10 => Framing::UntilClose,
            Body::Stream(_) => Framing::Chunked,
        };
        self.exchange.keep_alive &= !self.finishing
            && !response.closes()
            && framing != Framing::UntilClose
            && !self.is_reading_body();
        self.send_head(&response, framing, now);
        match response.body {
            _ if self.exchange.head_only || framing == Framing::Bodiless => self.complete(now),
            Body::Empty => self.complete(now),
            Body::Bytes(bytes) => {
                self.output.append(bytes);
                self.complete(now);
            }
            Body::Stream(id) => self.phase = ConnectionPhase::Streaming(id),
        }
    }

    /// Adds a piece, which may be empty, to a streamed body. `done` is true for the last piece. If
    /// a stream fails, call [`Connection::abort`], so that the client sees it truncated.
    ///
    /// # Panics
    /// If no body is being streamed. Does nothing if the connection has ended.
    pub fn stream(&mut self, piece: &[u8], done: bool, now: Now) {
        if self.is_done() {
            return;
        }
        assert!(self.stream_id().is_some(), "a piece belongs to a stream");
        let chunked = !self.exchange.version_10;
        let out = self.start_output(now);
        if !piece.is_empty() && chunked {
            out.extend_from_slice(format!("{:x}\r\n", piece.len()).as_bytes());
            out.extend_from_slice(piece);
            out.extend_from_slice(b"\r\n");
        } else {
            out.extend_from_slice(piece);
        }
        if done {
            if chunked {
                out.extend_from_slice(b"0\r\n\r\n");
            }
            self.complete(now);
        }
    }

    /// Notes that the first `count` bytes of `output` were written to the socket. `output` must
    /// have at least this many bytes.
    pub fn sent(&mut self, count: usize, now: Now) {
        if count == 0 || self.is_done() {
            return;
        }
        self.output.consume(count);
        self.progress_at = now.mono;
        if self.output.is_empty() && matches!(self.phase, ConnectionPhase::Head(..)) {
            self.quiet_since = now.mono;
        }
        self.advance(now);
        self.settle(now);
    }

    /// Acts on the deadlines that have passed at `now`.
    pub fn handle_timeout(&mut self, now: Now) {
        while let Some((_, late_part)) = self.next_deadline().filter(|(at, _)| *at <= now.mono) {
            match late_part {
                Some(part) => self.refuse(&HttpError::too_slow(part), now),
                None => self.abort(),
            }
        }
    }

    /// Ends the connection when all responses are sent. If no request has begun, this happens
    /// immediately. Otherwise, the next response is the last one, and its head announces that.
    pub fn finish(&mut self, now: Now) {
        self.finishing = true;
        self.advance(now);
        self.settle(now);
    }

    /// How many responses have begun since the last call, with status codes from 200, 300, 400 and
    /// 500 on.
    pub fn take_response_counts(&mut self) -> [u64; 4] {
        std::mem::take(&mut self.responses)
    }

    /// Ends the connection at once. Output that was not sent is lost.
    pub fn abort(&mut self) {
        self.phase = ConnectionPhase::Done;
        self.body = None;
        self.input.clear();
        self.output.clear();
    }

    /// The bytes to send. Report progress with `sent`.
    pub fn output(&self) -> &[u8] {
        self.output.rest()
    }

    /// Whether the caller should read from the socket. While a pipelined request waits, the caller
    /// should not read, so that the flow control of TCP stops the client.
    pub fn wants_read(&self) -> bool {
        !self.peer_closed
            && match self.phase {
                ConnectionPhase::Head(..) => self.input.is_empty() || self.has_room(),
                ConnectionPhase::Request(_) | ConnectionPhase::Responding
                    if self.is_reading_body() =>
                {
                    self.body.as_ref().is_some_and(IncomingBody::wants_read)
                }
                ConnectionPhase::Request(_)
                | ConnectionPhase::Responding
                | ConnectionPhase::Streaming(_) => self.input.is_empty(),
                ConnectionPhase::Closing { .. } | ConnectionPhase::Lingering(_) => {
                    self.discarded < self.settings.limits.linger_max_bytes
                }
                ConnectionPhase::Done => false,
            }
    }

    /// The stream whose next piece should be added now.
    pub fn wants_stream(&self) -> Option<StreamId> {
        if self.has_room() { self.stream_id() } else { None }
    }

    /// The stream that is the body of the current response.
    pub fn stream_id(&self) -> Option<StreamId> {
        if let ConnectionPhase::Streaming(id) = self.phase { Some(id) } else { None }
    }

    /// Whether the caller should shut down the sending side of the socket and continue to read: a
    /// refused client may still be sending.
    pub fn wants_shutdown(&self) -> bool {
        matches!(self.phase, ConnectionPhase::Lingering(_))
    }

    /// Whether the caller should close the socket.
    pub fn is_done(&self) -> bool {
        matches!(self.phase, ConnectionPhase::Done)
    }

    /// When to call [`Connection::handle_timeout`], if no other event occurs before.
    pub fn poll_timeout(&self) -> Option<Mono> {
        self.next_deadline().map(|(at, _)| at)
    }

    /// The time since which the connection has had no complete request and no unsent response. If
    /// there are too many connections, the one that has waited longest is closed.
    pub fn waiting_since(&self) -> Option<Mono> {
        let is_waiting = match self.phase {
            ConnectionPhase::Lingering(since) => return Some(since),
            ConnectionPhase::Head(..) => true,
            ConnectionPhase::Request(_) => self.is_reading_body(),
            ConnectionPhase::Responding
            | ConnectionPhase::Streaming(_)
            | ConnectionPhase::Closing { .. }
            | ConnectionPhase::Done => false,
        };
        (is_waiting && self.output.is_empty()).then_some(self.quiet_since)
    }

    /// The time since which the client has accepted none of the output. If no connection is waiting
    /// for a request, the one that has stalled longest is closed.
    pub fn stalled_since(&self) -> Option<Mono> {
        (!self.output.is_empty()).then_some(self.progress_at)
    }

    /// Memory that the buffers of the connection use, in bytes.
    pub fn held_bytes(&self) -> usize {
        let request = match &self.phase {
            ConnectionPhase::Request(request) => request.body.capacity(),
            _ => 0,
        };
        let body = self.body.as_ref().map_or(0, IncomingBody::capacity);
        self.input.capacity() + self.output.capacity() + request + body
    }

    fn has_room(&self) -> bool {
        self.output.len() <= OUTPUT_LOW_BYTES
    }
}

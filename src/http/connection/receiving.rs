//! Receives requests, and enforces their time limits.

use bellwether_base::time::{Mono, Now};

use super::{Connection, ConnectionPhase, Exchange};
use crate::error::HttpError;
use crate::request::{Method, RequestHead};
use crate::upload::IncomingBody;

impl Connection {
    /// Parses received bytes until a request is complete, no bytes are left, or a response must be
    /// sent.
    pub(super) fn advance(&mut self, now: Now) {
        loop {
            let read_on = match self.phase {
                ConnectionPhase::Head(..) => self.read_head(now),
                ConnectionPhase::Request(_) | ConnectionPhase::Responding => self.read_body(now),
                ConnectionPhase::Streaming(_)
                | ConnectionPhase::Closing { .. }
                | ConnectionPhase::Lingering(_)
                | ConnectionPhase::Done => Ok(false),
            };
            match read_on {
                Ok(true) => {}
                Ok(false) => break,
                Err(refusal) => return self.refuse(&refusal, now),
            }
        }
        if self.will_get_no_request() {
            self.input.clear();
            self.phase = ConnectionPhase::Closing { linger: false };
            self.settle(now);
        }
    }

    /// Returns whether the head was complete.
    fn read_head(&mut self, now: Now) -> Result<bool, HttpError> {
        let has_room = self.has_room();
        let ConnectionPhase::Head(scanner, started) = &mut self.phase else { return Ok(false) };
        if !has_room {
            return Ok(false);
        }
        let limits = &self.settings.limits;
        let input = self.input.rest();
        let Some(length) = scanner.scan(input, limits)? else {
            if started.is_none() && scanner.has_begun(input) {
                *started = Some(now.mono);
            }
            return Ok(false);
        };
        let head = RequestHead::parse(&input[scanner.skipped()..length], limits)?;
        self.input.consume(length);
        self.exchange = Exchange {
            head_only: head.request.method == Method::Head,
            version_10: head.request.version_10,
            keep_alive: head.keep_alive,
        };
        let body = IncomingBody::new(head.body, head.body_max, head.is_streamed, now.mono);
        if head.expects_continue && !body.is_complete() {
            self.start_output(now).extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
        }
        self.body = Some(body);
        self.phase = ConnectionPhase::Request(Box::new(head.request));
        Ok(true)
    }

    /// Always returns false: the next head is not read before this request is answered.
    fn read_body(&mut self, now: Now) -> Result<bool, HttpError> {
        let Some(body) = &mut self.body else { return Ok(false) };
        let used = body.read(self.input.rest(), &self.settings.limits, now.mono)?;
        self.input.consume(used);
        let is_ready = |body: &mut IncomingBody| body.is_complete() && !body.is_streamed;
        if let (ConnectionPhase::Request(request), Some(mut body)) =
            (&mut self.phase, self.body.take_if(is_ready))
        {
            request.body = body.take(now.mono).unwrap_or_default().bytes;
        }
        Ok(false)
    }

    /// Whether a part of the current request's body has not arrived.
    pub(super) fn is_reading_body(&self) -> bool {
        self.body.as_ref().is_some_and(|body| !body.is_complete())
    }

    /// Whether no further request will be complete, because the client has closed its side or
    /// because the connection does not wait for one.
    fn will_get_no_request(&self) -> bool {
        match &self.phase {
            ConnectionPhase::Head(scanner, _) if self.has_room() || self.input.is_empty() => {
                let has_begun = scanner.has_begun(self.input.rest());
                self.peer_closed || (self.finishing && !has_begun)
            }
            ConnectionPhase::Request(_) | ConnectionPhase::Responding => {
                self.peer_closed && self.is_reading_body()
            }
            ConnectionPhase::Head(..)
            | ConnectionPhase::Streaming(_)
            | ConnectionPhase::Closing { .. }
            | ConnectionPhase::Lingering(_)
            | ConnectionPhase::Done => false,
        }
    }

    /// The next deadline, and the part of the request that is too late at that time. If this part
    /// is `None`, the connection ends without a response.
    pub(super) fn next_deadline(&self) -> Option<(Mono, Option<&'static str>)> {
        let limits = &self.settings.limits;
        let stall = self.stalled_since().map(|since| (since + limits.stall, None));
        let own = match &self.phase {
            ConnectionPhase::Head(_, Some(started)) => {
                Some((*started + limits.header_wait, Some("head")))
            }
            ConnectionPhase::Head(_, None) if self.output.is_empty() => {
                Some((self.quiet_since + limits.idle, None))
            }
            ConnectionPhase::Request(_) | ConnectionPhase::Responding => {
                let late_at = self.body.as_ref().and_then(|body| body.late_at(limits));
                late_at.map(|at| (at, Some("body")))
            }
            ConnectionPhase::Lingering(since) => Some((*since + limits.linger, None)),
            ConnectionPhase::Head(..)
            | ConnectionPhase::Streaming(_)
            | ConnectionPhase::Closing { .. }
            | ConnectionPhase::Done => None,
        };
        [stall, own].into_iter().flatten().min_by_key(|&(at, _)| at)
    }
}

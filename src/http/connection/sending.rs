//! Sends responses, and ends the connection after the last one.

use std::sync::Arc;

use bellwether_base::time::Now;

use super::{Connection, ConnectionPhase, Exchange};
use crate::error::HttpError;
use crate::head::HeadScanner;
use crate::response::{self, Body, Framing, Response};

/// Approximate size of the head of a response, in bytes.
const HEAD_BYTES: usize = 256;

impl Connection {
    /// Responds to a request that is malformed or late, and ends the connection.
    pub(super) fn refuse(&mut self, refusal: &HttpError, now: Now) {
        let head_only = if let ConnectionPhase::Head(scanner, _) = &self.phase {
            let line = self.input.rest().get(scanner.skipped()..).unwrap_or_default();
            line.starts_with(b"HEAD ")
        } else {
            self.exchange.head_only
        };
        let response = refusal.response();
        let Body::Bytes(json) = &response.body else { return self.abort() };
        self.exchange = Exchange { head_only, version_10: false, keep_alive: false };
        self.body = None;
        self.send_head(&response, Framing::Length(json.len()), now);
        if !head_only {
            self.output.end().extend_from_slice(json);
        }
        self.discarded = self.input.len();
        self.input.clear();
        self.phase = ConnectionPhase::Closing { linger: true };
        self.settle(now);
    }

    pub(super) fn send_head(&mut self, response: &Response, framing: Framing, now: Now) {
        let class = usize::from(response.status / 100).saturating_sub(2);
        if let Some(count) = self.responses.get_mut(class) {
            *count += 1;
        }
        let persistence = match (self.exchange.keep_alive, self.exchange.version_10) {
            (false, _) => Some("close"),
            (true, true) => Some("keep-alive"),
            // Keeping the connection open is the default in HTTP/1.1.
            (true, false) => None,
        };
        let settings = Arc::clone(&self.settings);
        let out = self.start_output(now);
        out.reserve(HEAD_BYTES);
        response::encode_head(response, &settings.whom, now.wall, framing, persistence, out);
    }

    /// The buffer for new output. If it was empty, the time limit for the client to accept output
    /// begins.
    pub(super) fn start_output(&mut self, now: Now) -> &mut Vec<u8> {
        if self.output.is_empty() {
            self.progress_at = now.mono;
        }
        self.output.end()
    }

    /// Notes that the response is complete, although it may not be sent yet.
    pub(super) fn complete(&mut self, now: Now) {
        let is_cut = self.is_reading_body();
        self.body = None;
        if self.exchange.keep_alive {
            self.phase = ConnectionPhase::Head(HeadScanner::default(), None);
            self.advance(now);
        } else {
            self.phase = ConnectionPhase::Closing { linger: is_cut || !self.input.is_empty() };
            self.input.clear();
        }
        self.settle(now);
    }

    /// Takes the next step to end the connection when the last response is sent.
    pub(super) fn settle(&mut self, now: Now) {
        let ConnectionPhase::Closing { linger } = self.phase else { return };
        if !self.output.is_empty() {
            return;
        }
        if linger && !self.peer_closed {
            self.phase = ConnectionPhase::Lingering(now.mono);
        } else {
            self.abort();
        }
    }

    /// Counts bytes that arrive after the last response.
    pub(super) fn discard(&mut self, count: usize) {
        self.discarded = self.discarded.saturating_add(count);
        let too_much = self.discarded >= self.settings.limits.linger_max_bytes;
        if too_much && matches!(self.phase, ConnectionPhase::Lingering(_)) {
            self.abort();
        }
    }
}

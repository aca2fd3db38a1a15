//! The body of the current request while it arrives.
//!
//! Most bodies are kept until they are complete. The caller takes a streamed body in pieces. Until
//! the caller has taken a piece, the connection reads only a limited amount, and the flow control
//! of TCP stops the client. This time does not count towards the client's time limit.

use std::time::Duration;

use bellwether_base::codec::fields;
use bellwether_base::time::Mono;

use super::body::BodyReader;
use super::error::HttpError;
use super::limits::ConnectionLimits;
use super::request::BodyLength;

/// The connection stops reading a streamed body when the caller has not taken this many bytes.
const PIECE_ENOUGH_BYTES: usize = 16 * 1024;

/// The next bytes of a streamed body.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BodyPiece {
    /// The bytes. Only the last piece may be empty.
    pub bytes: Vec<u8>,
    /// Whether the body ends here.
    pub is_last: bool,
}

fields!(BodyPiece { bytes, is_last });

/// A body that is arriving.
#[derive(Debug)]
pub(super) struct IncomingBody {
    reader: BodyReader,
    /// Whether the caller takes the body in pieces.
    pub(super) is_streamed: bool,
    /// The received bytes that the caller has not taken yet.
    piece: BodyPiece,
    /// Total number of received bytes.
    received: u64,
    /// The time at which the head was complete, plus the time for which the client had to wait for
    /// the caller.
    started: Mono,
    /// When the client last sent data, or was last allowed to continue.
    progress_at: Mono,
    /// The time since which the client has had to wait for the caller.
    held_since: Option<Mono>,
}

impl IncomingBody {
    /// A body of at most `max` bytes, whose head was complete at `now`.
    pub(super) fn new(length: BodyLength, max: usize, is_streamed: bool, now: Mono) -> Self {
        Self {
            reader: BodyReader::new(length, max),
            is_streamed,
            piece: BodyPiece { bytes: Vec::new(), is_last: length == BodyLength::Known(0) },
            received: 0,
            started: now,
            progress_at: now,
            held_since: None,
        }
    }

    /// Takes the bytes of the body from the start of `input`. Returns how many bytes of `input`
    /// were consumed.
    pub(super) fn read(
        &mut self,
        input: &[u8],
        limits: &ConnectionLimits,
        now: Mono,
    ) -> Result<usize, HttpError> {
        if self.piece.is_last || input.is_empty() {
            return Ok(0);
        }
        let before = self.piece.bytes.len();
        let (used, is_last) = self.reader.read(input, &mut self.piece.bytes, limits)?;
        self.piece.is_last = is_last;
        self.received += (self.piece.bytes.len() - before) as u64;
        self.progress_at = now;
        if !self.wants_read() {
            self.held_since.get_or_insert(now);
        }
        Ok(used)
    }

    /// The bytes that have arrived since the last call, or `None` if none have arrived.
    pub(super) fn take(&mut self, now: Mono) -> Option<BodyPiece> {
        if self.piece.bytes.is_empty() && !self.piece.is_last {
            return None;
        }
        if let Some(since) = self.held_since.take() {
            self.started = self.started + now.since(since);
            self.progress_at = now;
        }
        let is_last = self.piece.is_last;
        Some(BodyPiece { bytes: std::mem::take(&mut self.piece.bytes), is_last })
    }

    /// Whether the end of the body has arrived.
    pub(super) fn is_complete(&self) -> bool {
        self.piece.is_last
    }

    /// Whether the connection should read more.
    pub(super) fn wants_read(&self) -> bool {
        let is_enough = self.is_streamed && self.piece.bytes.len() >= PIECE_ENOUGH_BYTES;
        !self.piece.is_last && !is_enough
    }

    /// The deadline of the body: `body_wait` after the head, plus the additional time for the
    /// received bytes. A client that sends a streamed body must also never pause for longer than
    /// `body_wait`.
    pub(super) fn late_at(&self, limits: &ConnectionLimits) -> Option<Mono> {
        let earned = self.received.checked_div(u64::from(limits.body_rate_min)).unwrap_or(0);
        let late_at = self.started + limits.body_wait.saturating_add(Duration::from_secs(earned));
        let silent_at = self.progress_at + limits.body_wait;
        let late_at = if self.is_streamed { late_at.min(silent_at) } else { late_at };
        self.wants_read().then_some(late_at)
    }

    /// Memory held, in bytes.
    pub(super) fn capacity(&self) -> usize {
        self.piece.bytes.capacity()
    }
}

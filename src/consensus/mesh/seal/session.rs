//! Frames on a stream after its handshake.
//!
//! Each direction has its own key and counts its frames. Therefore, the stream ends if a frame is
//! changed, dropped, repeated, reflected or reordered. The length of a frame is authenticated, but
//! not encrypted.

use std::fmt;

use super::crypto::{Cipher, TAG_BYTES};
use super::error::SealError;
use super::keys::KeyId;
use super::stream::Proof;
use crate::cluster::wire::FRAME_MAX_BYTES;
use crate::mesh::NodeIdentity;

/// Size of the length field of a frame, in bytes.
pub(super) const LENGTH_BYTES: usize = 4;

/// One direction of a session.
struct SessionDirection {
    cipher: Cipher,
    next: Option<u64>,
}

impl SessionDirection {
    fn new(cipher: Cipher) -> Self {
        Self { cipher, next: Some(0) }
    }

    fn count(&mut self) -> Result<u64, SealError> {
        let counter = self.next.ok_or(SealError::Exhausted)?;
        self.next = counter.checked_add(1);
        Ok(counter)
    }
}

/// A stream whose two ends have proved their identity.
pub struct SealedSession {
    /// The other node.
    pub peer: NodeIdentity,
    /// Which kind of key both ends have.
    pub proof: Proof,
    /// The id of that key; `None` without keys.
    pub key: Option<KeyId>,
    sends: SessionDirection,
    receives: SessionDirection,
    partial: Partial,
    is_broken: bool,
}

impl SealedSession {
    pub(super) fn new(
        peer: NodeIdentity,
        proof: Proof,
        key: Option<KeyId>,
        sends: Cipher,
        receives: Cipher,
    ) -> Self {
        let sends = SessionDirection::new(sends);
        let receives = SessionDirection::new(receives);
        Self { peer, proof, key, sends, receives, partial: Partial::default(), is_broken: false }
    }

    /// Appends the sealed `frame` to `out`.
    ///
    /// # Errors
    /// When the frame is too long, or the session has used all its counters. Then `out` is
    /// unchanged.
    pub fn seal(&mut self, frame: &[u8], out: &mut Vec<u8>) -> Result<(), SealError> {
        if frame.len() > FRAME_MAX_BYTES {
            return Err(SealError::TooLong(frame.len()));
        }
        let counter = self.sends.count()?;
        let start = out.len();
        let length = (frame.len() + self.sends.cipher.overhead()) as u32;
        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(frame);
        self.sends.cipher.seal(counter, out, start..start + LENGTH_BYTES);
        Ok(())
    }

    /// Takes bytes from the front of `input`, and returns the next frame. Returns `None` when
    /// `input` is empty and the frame is not complete yet.
    ///
    /// # Errors
    /// When the bytes are not the next frame of the peer. The session can't be used after that.
    pub fn open(&mut self, input: &mut &[u8]) -> Result<Option<Vec<u8>>, SealError> {
        if self.is_broken {
            return Err(SealError::Broken);
        }
        let opened = self.open_next(input);
        self.is_broken = opened.is_err();
        opened
    }

    fn open_next(&mut self, input: &mut &[u8]) -> Result<Option<Vec<u8>>, SealError> {
        let max = FRAME_MAX_BYTES + self.receives.cipher.overhead();
        let Some(SealedFrame { length, mut body }) = self.partial.take(input, max)? else {
            return Ok(None);
        };
        let counter = self.receives.count()?;
        let opened = self.receives.cipher.open(counter, &length, &mut body);
        let length = opened.ok_or(SealError::Forged)?.len();
        body.truncate(length);
        Ok(Some(body))
    }

    /// Continues with `counter` in both directions.
    #[cfg(test)]
    pub(super) fn jump_to(&mut self, counter: u64) {
        self.sends.next = Some(counter);
        self.receives.next = Some(counter);
    }
}

impl fmt::Debug for SealedSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SealedSession with {:?} by {:?}", self.peer, self.proof)
    }
}

/// A frame as it is on the wire.
pub(super) struct SealedFrame {
    /// The bytes of its length.
    pub(super) length: [u8; LENGTH_BYTES],
    /// The bytes that follow.
    pub(super) body: Vec<u8>,
}

/// A frame that has not arrived completely. It uses memory only for the received bytes, not for the
/// announced length.
#[derive(Default)]
pub(super) struct Partial {
    length: Vec<u8>,
    body: Vec<u8>,
}

impl Partial {
    /// Takes the bytes of the frame from `input`, and returns the frame when it is complete. A
    /// length above `max` is refused at once.
    pub(super) fn take(
        &mut self,
        input: &mut &[u8],
        max: usize,
    ) -> Result<Option<SealedFrame>, SealError> {
        move_bytes(input, &mut self.length, LENGTH_BYTES);
        let Some(length) = self.length.first_chunk::<LENGTH_BYTES>().copied() else {
            return Ok(None);
        };
        let announced = u32::from_le_bytes(length) as usize;
        if announced > max {
            return Err(SealError::TooLong(announced));
        }
        move_bytes(input, &mut self.body, announced);
        if self.body.len() < announced {
            return Ok(None);
        }
        self.length.clear();
        Ok(Some(SealedFrame { length, body: std::mem::take(&mut self.body) }))
    }
}

/// Moves bytes until `to` has `wanted` of them, or `from` is empty.
fn move_bytes(from: &mut &[u8], to: &mut Vec<u8>, wanted: usize) {
    let count = wanted.saturating_sub(to.len()).min(from.len());
    let (taken, rest) = from.split_at(count);
    to.extend_from_slice(taken);
    *from = rest;
}

const _: () =
    assert!(FRAME_MAX_BYTES + TAG_BYTES < u32::MAX as usize, "a length fits in its place");

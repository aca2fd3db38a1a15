//! Frames on a stream after its handshake.
//!
//! With Noise, each direction has its own key and counts its frames. So the stream ends if a frame
//! is changed, dropped, repeated, reflected or reordered. The length of a frame is not hidden.
//!
//! A message of Noise is short, so a long frame takes several. A full message means that more
//! follows; a shorter or empty one ends the frame. Without keys, a frame is one message.

use std::fmt;

use super::crypto::TAG_BYTES;
use super::error::SealError;
use super::keys::KeyId;
use super::noise::{MESSAGE_MAX_BYTES, NoiseTransport, PAYLOAD_MAX_BYTES};
use super::stream::Proof;
use crate::cluster::wire::FRAME_MAX_BYTES;
use crate::mesh::NodeIdentity;

/// Size of the length field of a frame, in bytes.
pub(super) const LENGTH_BYTES: usize = 4;

/// Both directions of a session after the handshake of Noise.
pub(super) struct NoiseFrames {
    noise: NoiseTransport,
    /// The part of the next frame that has arrived.
    collected: Vec<u8>,
}

impl NoiseFrames {
    fn seal(&mut self, mut frame: &[u8], out: &mut Vec<u8>) -> Result<(), SealError> {
        loop {
            let (payload, rest) = frame.split_at(frame.len().min(PAYLOAD_MAX_BYTES));
            out.extend_from_slice(&((payload.len() + TAG_BYTES) as u32).to_le_bytes());
            self.noise.write(payload, out)?;
            if payload.len() < PAYLOAD_MAX_BYTES {
                return Ok(());
            }
            frame = rest;
        }
    }

    fn open(
        &mut self,
        partial: &mut PartialFrame,
        input: &mut &[u8],
    ) -> Result<Option<Vec<u8>>, SealError> {
        while let Some(message) = partial.take(input, MESSAGE_MAX_BYTES)? {
            self.noise.read(&message, &mut self.collected)?;
            if self.collected.len() > FRAME_MAX_BYTES {
                return Err(SealError::TooLong(self.collected.len()));
            }
            if message.len() < MESSAGE_MAX_BYTES {
                return Ok(Some(std::mem::take(&mut self.collected)));
            }
        }
        Ok(None)
    }
}

/// How the frames of a session are sealed.
pub(super) enum Transport {
    Noise(NoiseFrames),
    Clear,
}

impl Transport {
    pub(super) fn noise(noise: NoiseTransport) -> Self {
        Self::Noise(NoiseFrames { noise, collected: Vec::new() })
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
    transport: Transport,
    partial: PartialFrame,
    is_broken: bool,
}

impl SealedSession {
    pub(super) fn new(
        peer: NodeIdentity,
        proof: Proof,
        key: Option<KeyId>,
        transport: Transport,
    ) -> Self {
        Self { peer, proof, key, transport, partial: PartialFrame::default(), is_broken: false }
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
        let Transport::Noise(frames) = &mut self.transport else {
            append_message(frame, out);
            return Ok(());
        };
        let start = out.len();
        let sealed = frames.seal(frame, out);
        if sealed.is_err() {
            out.truncate(start);
        }
        sealed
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
        let opened = match &mut self.transport {
            Transport::Noise(frames) => frames.open(&mut self.partial, input),
            Transport::Clear => self.partial.take(input, FRAME_MAX_BYTES),
        };
        self.is_broken = opened.is_err();
        opened
    }
}

impl fmt::Debug for SealedSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SealedSession with {:?} by {:?}", self.peer, self.proof)
    }
}

/// Appends a message: its length, and `body`.
pub(super) fn append_message(body: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(body.len() as u32).to_le_bytes());
    out.extend_from_slice(body);
}

/// A message that has not arrived completely. It uses memory only for the received bytes, not for
/// the announced length.
#[derive(Default)]
pub(super) struct PartialFrame {
    length: Vec<u8>,
    body: Vec<u8>,
}

impl PartialFrame {
    /// Takes the bytes of the message from `input`, and returns its body when it is complete. A
    /// length above `max` is refused at once.
    pub(super) fn take(
        &mut self,
        input: &mut &[u8],
        max: usize,
    ) -> Result<Option<Vec<u8>>, SealError> {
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
        Ok(Some(std::mem::take(&mut self.body)))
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

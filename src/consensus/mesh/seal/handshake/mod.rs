//! The handshake that begins a stream. It has three messages, after which both ends have proved
//! their identity:
//!
//! 1. The initiator names its key, and sends 32 random bytes.
//! 2. The acceptor responds with its own random bytes and its identity.
//! 3. The initiator sends its identity.
//!
//! The identities are sealed with keys that are derived from the shared key and from all previous
//! messages. This proves that both ends have the key, and that nothing was recorded, reflected or
//! taken from another handshake. The keys of the frames that follow are derived from all three
//! messages. [`Handshake`] takes and returns bytes, and ends in a [`SealedSession`].

use std::fmt;

use bellwether_base::codec::{Codec, Decoder, Encoder, fields};
use bellwether_base::ident::NodeId;

use super::crypto::{Cipher, KEY_BYTES, TAG_BYTES};
use super::error::SealError;
use super::keys::{KeyId, SealKey};
use super::session::{LENGTH_BYTES, Partial, SealedFrame, SealedSession};
use super::stream::{Head, Keyring, Proof, head, kind_of};
use crate::mesh::NodeIdentity;
use crate::mesh::rules::may_talk;

/// Maximum number of bytes that are read from a peer before it has proved anything.
pub const UNPROVED_MAX_BYTES: usize = 256;

/// How many random bytes each side contributes.
pub const RANDOM_BYTES: usize = 32;

const MAGIC: [u8; 2] = *b"bs";

/// The first message. Its kind is that of the proof. The name of a worker follows.
struct Hello {
    head: Head,
    key: KeyId,
    random: [u8; RANDOM_BYTES],
}

/// The readable part of the second message.
struct Reply {
    head: Head,
    random: [u8; RANDOM_BYTES],
}

/// The length of a [`Reply`].
const REPLY_BYTES: usize = 4 + RANDOM_BYTES;

fields!(Hello { head, key, random });
fields!(Reply { head, random });

/// The key of a handshake, and all messages so far.
struct Transcript {
    proof: Proof,
    key: Option<SealKey>,
    messages: Vec<u8>,
}

impl Transcript {
    /// A cipher whose key is derived from the shared key and all messages so far.
    fn cipher(&self, label: &str) -> Cipher {
        match &self.key {
            Some(key) => Cipher::new(&key.root.derive::<KEY_BYTES>(label, &[&self.messages])),
            None => Cipher::Clear,
        }
    }

    /// Adds and returns a message: the bytes of `readable`, and the sealed identity of this node.
    fn write(&mut self, readable: &[u8], me: &NodeIdentity, label: &str) -> Vec<u8> {
        let mut message = Encoder::new();
        message.u32(0).raw(readable);
        let readable_end = message.len();
        let mut message = message.put(me).take();
        let overhead = if self.key.is_some() { TAG_BYTES } else { 0 };
        let length = (message.len() - LENGTH_BYTES + overhead) as u32;
        message[..LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
        self.messages.extend_from_slice(&message[..readable_end]);
        // The key depends on the random bytes of both ends, so it seals only this text.
        self.cipher(label).seal(0, &mut message, 0..readable_end);
        self.messages.extend_from_slice(&message[readable_end..]);
        message
    }

    /// Adds a message of the peer, whose first `readable` bytes are not sealed. Returns the
    /// identity of the peer.
    fn read(
        &mut self,
        frame: &SealedFrame,
        readable: usize,
        label: &str,
    ) -> Result<NodeIdentity, SealError> {
        let (clear, sealed) = frame.body.split_at_checked(readable).ok_or(SealError::NotOurs)?;
        let header = [&frame.length, clear].concat();
        self.messages.extend_from_slice(&header);
        let mut text = sealed.to_vec();
        let opened = self.cipher(label).open(0, &header, &mut text).ok_or(SealError::Forged)?;
        self.messages.extend_from_slice(sealed);
        NodeIdentity::from_bytes(opened).map_err(|_| SealError::Malformed)
    }

    /// The session with `peer` after the last message.
    fn session(self, peer: NodeIdentity, is_initiator: bool) -> SealedSession {
        let initiator = self.cipher("frames of the initiator");
        let acceptor = self.cipher("frames of the acceptor");
        let (sends, receives) =
            if is_initiator { (initiator, acceptor) } else { (acceptor, initiator) };
        SealedSession::new(peer, self.proof, self.key.map(|key| key.id), sends, receives)
    }
}

const OF_INITIATOR: &str = "identity of the initiator";
const OF_ACCEPTOR: &str = "identity of the acceptor";

enum HandshakeState {
    /// The acceptor waits for the first message. It will add these random bytes.
    Hello([u8; RANDOM_BYTES]),
    /// The initiator waits for the second message.
    Reply(Transcript),
    /// The acceptor waits for the third message.
    Finish(Transcript),
    /// The handshake has failed or is complete.
    Over,
}

/// One end of a handshake.
pub struct Handshake {
    me: NodeIdentity,
    expected: Option<NodeId>,
    state: HandshakeState,
    message: Partial,
    /// Bytes of the messages that have arrived.
    received: usize,
}

impl Handshake {
    /// Begins a stream: appends the first message to `out`. `random` must never have been used
    /// before. If `expected` is given, only the node with this number may respond.
    ///
    /// # Errors
    /// When `ring` has no key for this proof, or has keys although the proof is
    /// [`Proof::Clear`].
    pub fn initiate(
        me: NodeIdentity,
        expected: Option<NodeId>,
        proof: Proof,
        ring: &Keyring,
        random: [u8; RANDOM_BYTES],
        out: &mut Vec<u8>,
    ) -> Result<Self, SealError> {
        let key = ring.own(&proof)?.cloned();
        let id = key.as_ref().map(|key| key.id).unwrap_or_default();
        let mut body = Hello { head: head(MAGIC, proof.kind()), key: id, random }.to_bytes();
        body.extend_from_slice(proof.name().as_bytes());
        let messages = [&(body.len() as u32).to_le_bytes(), body.as_slice()].concat();
        out.extend_from_slice(&messages);
        let state = HandshakeState::Reply(Transcript { proof, key, messages });
        Ok(Self { me, expected, state, message: Partial::default(), received: 0 })
    }

    /// Accepts a stream that another node begins. `random` must never have been used before.
    pub fn accept(me: NodeIdentity, random: [u8; RANDOM_BYTES]) -> Self {
        let state = HandshakeState::Hello(random);
        Self { me, expected: None, state, message: Partial::default(), received: 0 }
    }

    /// Takes bytes from the front of `input`, and appends the response to `out`. Returns the
    /// session when the handshake is complete; the rest of `input` are its first frames.
    ///
    /// # Errors
    /// Why the stream must be closed. The peer gets no error message.
    pub fn take(
        &mut self,
        ring: &Keyring,
        input: &mut &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<SealedSession>, SealError> {
        loop {
            let state = std::mem::replace(&mut self.state, HandshakeState::Over);
            if matches!(state, HandshakeState::Over) {
                return Err(SealError::Broken);
            }
            let max = UNPROVED_MAX_BYTES.saturating_sub(self.received + LENGTH_BYTES);
            let Some(frame) = self.message.take(input, max)? else {
                self.state = state;
                return Ok(None);
            };
            self.received += LENGTH_BYTES + frame.body.len();
            if let Some(session) = self.advance(state, ring, &frame, out)? {
                return Ok(Some(session));
            }
        }
    }

    /// Whether the handshake has begun with a key that `ring` does not accept.
    pub(crate) fn is_revoked(&self, ring: &Keyring) -> bool {
        match &self.state {
            HandshakeState::Reply(transcript) | HandshakeState::Finish(transcript) => {
                !ring.accepts(&transcript.proof, transcript.key.as_ref().map(|key| key.id))
            }
            HandshakeState::Hello(_) | HandshakeState::Over => false,
        }
    }

    fn advance(
        &mut self,
        state: HandshakeState,
        ring: &Keyring,
        frame: &SealedFrame,
        out: &mut Vec<u8>,
    ) -> Result<Option<SealedSession>, SealError> {
        match state {
            HandshakeState::Hello(random) => {
                let kind = kind_of(&frame.body, MAGIC)?;
                let mut input = Decoder::new(&frame.body);
                let Hello { head, key, .. } = input.get().map_err(|_| SealError::NotOurs)?;
                let name = input.raw(input.remaining()).ok();
                let proof = name.and_then(|name| Proof::read(kind, name));
                let proof = proof.ok_or(SealError::NotOurs)?;
                let key = ring.theirs(&proof, key)?;
                let messages = [frame.length.as_slice(), &frame.body].concat();
                let mut transcript = Transcript { proof, key, messages };
                let readable = Reply { head, random }.to_bytes();
                out.extend_from_slice(&transcript.write(&readable, &self.me, OF_ACCEPTOR));
                self.state = HandshakeState::Finish(transcript);
                Ok(None)
            }
            HandshakeState::Reply(mut transcript) => {
                match (transcript.proof.kind(), kind_of(&frame.body, MAGIC)?) {
                    (ours, theirs) if ours == theirs => {}
                    (0, _) => return Err(SealError::Sealed),
                    (_, 0) => return Err(SealError::Clear),
                    _ => return Err(SealError::Forged),
                }
                let peer = transcript.read(frame, REPLY_BYTES, OF_ACCEPTOR)?;
                self.check(&peer)?;
                out.extend_from_slice(&transcript.write(&[], &self.me, OF_INITIATOR));
                Ok(Some(transcript.session(peer, true)))
            }
            HandshakeState::Finish(mut transcript) => {
                let peer = transcript.read(frame, 0, OF_INITIATOR)?;
                self.check(&peer)?;
                Ok(Some(transcript.session(peer, false)))
            }
            HandshakeState::Over => Err(SealError::Broken),
        }
    }

    /// Checks whether this node may communicate with `peer`, which has proved that it has the key.
    fn check(&self, peer: &NodeIdentity) -> Result<(), SealError> {
        if peer.node == self.me.node {
            return Err(SealError::Own);
        }
        if !may_talk(peer.cluster, self.me.cluster) {
            return Err(SealError::Foreign(peer.cluster));
        }
        if self.expected.is_some_and(|expected| expected != peer.node) {
            return Err(SealError::WrongPeer(peer.node));
        }
        Ok(())
    }
}

impl fmt::Debug for Handshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.state {
            HandshakeState::Hello(_) => "waits for the first message",
            HandshakeState::Reply(_) => "waits for the second message",
            HandshakeState::Finish(_) => "waits for the third message",
            HandshakeState::Over => "over",
        })
    }
}

#[cfg(test)]
mod tests;

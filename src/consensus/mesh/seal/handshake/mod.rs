//! The handshake that begins a stream. It has three messages, after which both ends have proved
//! their identity:
//!
//! 1. The dialer sends a hello: the ID of its key, and random bytes that end in [`NOISE_MARK`].
//! 2. The acceptor sends the first message of Noise, with its identity.
//! 3. The dialer sends the second message of Noise, with its identity.
//!
//! The hello is in the prologue of Noise, so nothing of it can be changed or replayed. Nodes
//! without keys have no secret for Noise, and go on as in [`clear`]. `docs/formats.md` has the
//! bytes.
//!
//! [`Handshake`] takes and returns bytes, and ends in a [`SealedSession`].

mod clear;

use std::fmt;

use bellwether_base::codec::{Codec, Decoder, fields};
use bellwether_base::ident::NodeId;

use super::error::SealError;
use super::keys::{KeyId, SealKey};
use super::noise::{Ephemeral, NoiseHandshake, Side};
use super::session::{LENGTH_BYTES, PartialFrame, SealedSession, Transport, append_message};
use super::stream::{Head, Keyring, Proof, head, kind_of};
use crate::mesh::NodeIdentity;
use crate::mesh::rules::may_talk;

/// Maximum number of bytes that are read from a peer before it has proved anything.
pub(crate) const UNPROVED_MAX_BYTES: usize = 256;
/// The same for an acceptor that has answered with Noise, whose last message has a public key.
const NOISE_UNPROVED_MAX_BYTES: usize = UNPROVED_MAX_BYTES + 32;

/// How many random bytes each side contributes.
pub const RANDOM_BYTES: usize = 32;

const MAGIC: [u8; 2] = *b"bs";
/// The end of the random bytes of a dialer with a key. Nodes of 0.6.0 and earlier lack it.
const NOISE_MARK: &[u8] = b"bw-noise";
/// The version in the head of an acceptor that answers with Noise. Datagrams keep their own.
const NOISE_VERSION: u8 = 2;

/// The first message. Its kind is that of the proof. The name of a worker follows.
struct Hello {
    head: Head,
    key: KeyId,
    random: [u8; RANDOM_BYTES],
}

fields!(Hello { head, key, random });

enum HandshakeState {
    /// The acceptor waits for the first message.
    Hello([u8; RANDOM_BYTES], Ephemeral),
    /// The dialer waits for the second message, which is the first one of Noise.
    NoiseReply(SentHello),
    /// The acceptor waits for the third message, which is the second one of Noise.
    NoiseFinish(Proof, KeyId, NoiseHandshake),
    /// A dialer without keys waits for the second message.
    ClearReply,
    /// An acceptor without keys waits for the third message.
    ClearFinish,
    /// The handshake has failed or is complete.
    Over,
}

/// What a dialer needs to begin Noise.
struct SentHello {
    proof: Proof,
    key: SealKey,
    bytes: Vec<u8>,
    ephemeral: Ephemeral,
}

/// One end of a handshake.
pub struct Handshake {
    me: NodeIdentity,
    expected: Option<NodeId>,
    state: HandshakeState,
    message: PartialFrame,
    /// Bytes of the messages that have arrived.
    received: usize,
}

impl Handshake {
    /// Begins a stream: appends the first message to `out`. `random` must never have been used
    /// before. It is sent readable, so `ephemeral` must not be derived from it. If `expected` is
    /// given, only the node with this number may respond.
    ///
    /// # Errors
    /// When `ring` has no key for this proof, or has keys although the proof is
    /// [`Proof::Clear`].
    pub fn initiate(
        me: NodeIdentity,
        expected: Option<NodeId>,
        proof: Proof,
        ring: &Keyring,
        mut random: [u8; RANDOM_BYTES],
        ephemeral: Ephemeral,
        out: &mut Vec<u8>,
    ) -> Result<Self, SealError> {
        let key = ring.own(&proof)?.cloned();
        if key.is_some() {
            random[RANDOM_BYTES - NOISE_MARK.len()..].copy_from_slice(NOISE_MARK);
        }
        let id = key.as_ref().map(|key| key.id).unwrap_or_default();
        let mut bytes = Hello { head: head(MAGIC, proof.kind()), key: id, random }.to_bytes();
        bytes.extend_from_slice(proof.name().as_bytes());
        append_message(&bytes, out);
        let state = match key {
            Some(key) => HandshakeState::NoiseReply(SentHello { proof, key, bytes, ephemeral }),
            None => HandshakeState::ClearReply,
        };
        Ok(Self::new(me, expected, state))
    }

    /// Accepts a stream that another node begins. `random` is sent readable if there are no keys.
    pub fn accept(me: NodeIdentity, random: [u8; RANDOM_BYTES], ephemeral: Ephemeral) -> Self {
        Self::new(me, None, HandshakeState::Hello(random, ephemeral))
    }

    fn new(me: NodeIdentity, expected: Option<NodeId>, state: HandshakeState) -> Self {
        Self { me, expected, state, message: PartialFrame::default(), received: 0 }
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
            let limit = match state {
                HandshakeState::Over => return Err(SealError::Broken),
                HandshakeState::NoiseFinish(..) => NOISE_UNPROVED_MAX_BYTES,
                _ => UNPROVED_MAX_BYTES,
            };
            let max = limit.saturating_sub(self.received + LENGTH_BYTES);
            let Some(message) = self.message.take(input, max)? else {
                self.state = state;
                return Ok(None);
            };
            self.received += LENGTH_BYTES + message.len();
            if let Some(session) = self.advance(state, ring, &message, out)? {
                return Ok(Some(session));
            }
        }
    }

    /// Whether the handshake has begun with a key that `ring` does not accept.
    pub(crate) fn is_revoked(&self, ring: &Keyring) -> bool {
        match &self.state {
            HandshakeState::NoiseReply(hello) => !ring.accepts(&hello.proof, Some(hello.key.id)),
            HandshakeState::NoiseFinish(proof, key, _) => !ring.accepts(proof, Some(*key)),
            HandshakeState::ClearReply | HandshakeState::ClearFinish => !ring.is_empty(),
            HandshakeState::Hello(..) | HandshakeState::Over => false,
        }
    }

    fn advance(
        &mut self,
        state: HandshakeState,
        ring: &Keyring,
        message: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<SealedSession>, SealError> {
        match state {
            HandshakeState::Hello(random, ephemeral) => {
                self.state = self.answer_hello(ring, message, random, ephemeral, out)?;
                Ok(None)
            }
            HandshakeState::NoiseReply(hello) => self.answer_reply(hello, message, out).map(Some),
            HandshakeState::NoiseFinish(proof, key, mut noise) => {
                let peer = self.read_identity(&noise.read(message)?)?;
                let transport = Transport::noise(noise.finish()?);
                Ok(Some(SealedSession::new(peer, proof, Some(key), transport)))
            }
            HandshakeState::ClearReply => {
                let peer = self.read_identity(clear::identity_in(message)?)?;
                append_message(&self.me.to_bytes(), out);
                Ok(Some(clear::session(peer)))
            }
            HandshakeState::ClearFinish => Ok(Some(clear::session(self.read_identity(message)?))),
            HandshakeState::Over => Err(SealError::Broken),
        }
    }

    /// Appends the second message to `out`, and returns the state after it.
    fn answer_hello(
        &self,
        ring: &Keyring,
        message: &[u8],
        random: [u8; RANDOM_BYTES],
        ephemeral: Ephemeral,
        out: &mut Vec<u8>,
    ) -> Result<HandshakeState, SealError> {
        let kind = kind_of(message, MAGIC)?;
        let mut input = Decoder::new(message);
        let hello: Hello = input.get().map_err(|_| SealError::NotOurs)?;
        let name = input.raw(input.remaining()).ok();
        let proof = name.and_then(|name| Proof::read(kind, name)).ok_or(SealError::NotOurs)?;
        let Some(key) = ring.theirs(&proof, hello.key)? else {
            append_message(&clear::reply(&self.me, &random), out);
            return Ok(HandshakeState::ClearFinish);
        };
        if !hello.random.ends_with(NOISE_MARK) {
            return Err(SealError::OldHandshake);
        }
        let head = noise_head(&proof);
        let mut noise = begin_noise(Side::Initiator, &key, message, head, ephemeral)?;
        let reply = noise.write(&self.me.to_bytes())?;
        append_message(&[&head, reply.as_slice()].concat(), out);
        Ok(HandshakeState::NoiseFinish(proof, key.id, noise))
    }

    /// Appends the third message to `out`.
    fn answer_reply(
        &self,
        hello: SentHello,
        reply: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<SealedSession, SealError> {
        let SentHello { proof, key, bytes, ephemeral } = hello;
        let head = noise_head(&proof);
        let Some(message) = reply.strip_prefix(&head) else {
            return Err(match kind_of(reply, MAGIC)? {
                kind if kind == Proof::Clear.kind() => SealError::Clear,
                kind if kind == proof.kind() => SealError::OldHandshake,
                _ => SealError::Forged,
            });
        };
        let mut noise = begin_noise(Side::Responder, &key, &bytes, head, ephemeral)?;
        let peer = self.read_identity(&noise.read(message)?)?;
        append_message(&noise.write(&self.me.to_bytes())?, out);
        Ok(SealedSession::new(peer, proof, Some(key.id), Transport::noise(noise.finish()?)))
    }

    /// The peer that `bytes` name, if this node may communicate with it.
    fn read_identity(&self, bytes: &[u8]) -> Result<NodeIdentity, SealError> {
        let peer = NodeIdentity::from_bytes(bytes).map_err(|_| SealError::Malformed)?;
        if peer.node == self.me.node {
            return Err(SealError::Own);
        }
        if !may_talk(peer.cluster, self.me.cluster) {
            return Err(SealError::Foreign(peer.cluster));
        }
        if self.expected.is_some_and(|expected| expected != peer.node) {
            return Err(SealError::WrongPeer(peer.node));
        }
        Ok(peer)
    }
}

/// The head of the second message, if it continues with Noise.
fn noise_head(proof: &Proof) -> Head {
    [MAGIC[0], MAGIC[1], NOISE_VERSION, proof.kind()]
}

/// Noise after the message `hello`, and the `head` of the reply.
fn begin_noise(
    side: Side,
    key: &SealKey,
    hello: &[u8],
    head: Head,
    ephemeral: Ephemeral,
) -> Result<NoiseHandshake, SealError> {
    let mut prologue = Vec::new();
    append_message(hello, &mut prologue);
    prologue.extend_from_slice(&head);
    NoiseHandshake::new(side, &key.root.derive("noise psk", &[]), &prologue, ephemeral)
}

impl fmt::Debug for Handshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.state {
            HandshakeState::Hello(..) => "waits for the first message",
            HandshakeState::NoiseReply(_) | HandshakeState::ClearReply => {
                "waits for the second message"
            }
            HandshakeState::NoiseFinish(..) | HandshakeState::ClearFinish => {
                "waits for the third message"
            }
            HandshakeState::Over => "over",
        })
    }
}

#[cfg(test)]
mod tests;

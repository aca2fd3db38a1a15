//! The handshake that begins a stream. It has three messages, after which both ends have proved
//! their identity:
//!
//! 1. The dialer sends a hello: the ID of its key, and random bytes that end in [`NOISE_MARK`].
//! 2. The acceptor sends the first message of Noise, with its identity.
//! 3. The dialer sends the second message of Noise, with its identity.
//!
//! The hello is in the prologue of Noise, so nothing of it can be changed or replayed. A node of
//! 0.6.0 or earlier takes the mark for random bytes, and sends none itself; then the handshake goes
//! on as in [`old`]. That one derives its keys from the hello too, so it fails if somebody removes
//! the mark on the way. `docs/formats.md` has the bytes.
//!
//! [`Handshake`] takes and returns bytes, and ends in a [`SealedSession`].

mod old;

use std::fmt;

use bellwether_base::codec::{Codec, Decoder, fields};
use bellwether_base::ident::NodeId;

use super::error::SealError;
use super::keys::{KeyId, SealKey};
use super::noise::{Ephemeral, NoiseHandshake, Side};
use super::session::{LENGTH_BYTES, Partial, SealedFrame, SealedSession, Transport};
use super::stream::{Head, Keyring, Proof, head, kind_of};
use crate::mesh::NodeIdentity;
use crate::mesh::rules::may_talk;
use old::{OF_ACCEPTOR, OF_INITIATOR, REPLY_BYTES, Reply, Transcript};

/// Maximum number of bytes that are read from a peer before it has proved anything.
pub const UNPROVED_MAX_BYTES: usize = 256;
/// The same for an acceptor that has answered with Noise, whose last message has a public key.
const NOISE_UNPROVED_MAX_BYTES: usize = UNPROVED_MAX_BYTES + 32;

/// How many random bytes each side contributes.
pub const RANDOM_BYTES: usize = 32;

const MAGIC: [u8; 2] = *b"bs";
/// The end of the random bytes of a dialer that knows Noise.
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
    /// The acceptor waits for the first message. The old handshake needs these random bytes.
    Hello([u8; RANDOM_BYTES]),
    /// The dialer waits for the second message.
    Reply(Transcript),
    /// The acceptor waits for the third message of the old handshake.
    Finish(Transcript),
    /// The acceptor waits for the third message, which is the second one of Noise.
    NoiseFinish(Proof, KeyId, NoiseHandshake),
    /// The handshake has failed or is complete.
    Over,
}

/// One end of a handshake.
pub struct Handshake {
    me: NodeIdentity,
    expected: Option<NodeId>,
    state: HandshakeState,
    /// Without it, this end knows only the old handshake.
    ephemeral: Option<Ephemeral>,
    refuses_old: bool,
    message: Partial,
    /// Bytes of the messages that have arrived.
    received: usize,
}

impl Handshake {
    /// Begins a stream with the old handshake: appends the first message to `out`. `random` must
    /// never have been used before. If `expected` is given, only the node with this number may
    /// respond.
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
        let mut messages = Vec::new();
        append_message(&body, &mut messages);
        out.extend_from_slice(&messages);
        Ok(Self::new(me, expected, HandshakeState::Reply(Transcript { proof, key, messages })))
    }

    /// The same, but offers Noise if there is a key. `random` is sent readable, so `ephemeral` must
    /// not be derived from it.
    ///
    /// # Errors
    /// Those of [`Handshake::initiate`].
    pub fn initiate_with(
        me: NodeIdentity,
        expected: Option<NodeId>,
        proof: Proof,
        ring: &Keyring,
        mut random: [u8; RANDOM_BYTES],
        ephemeral: Ephemeral,
        out: &mut Vec<u8>,
    ) -> Result<Self, SealError> {
        if proof == Proof::Clear {
            return Self::initiate(me, expected, proof, ring, random, out);
        }
        random[RANDOM_BYTES - NOISE_MARK.len()..].copy_from_slice(NOISE_MARK);
        let handshake = Self::initiate(me, expected, proof, ring, random, out)?;
        Ok(Self { ephemeral: Some(ephemeral), ..handshake })
    }

    /// Accepts a stream that another node begins, with the old handshake. `random` must never have
    /// been used before.
    pub fn accept(me: NodeIdentity, random: [u8; RANDOM_BYTES]) -> Self {
        Self::new(me, None, HandshakeState::Hello(random))
    }

    /// The same, but with Noise if the other node offers it.
    pub fn accept_with(me: NodeIdentity, random: [u8; RANDOM_BYTES], ephemeral: Ephemeral) -> Self {
        Self { ephemeral: Some(ephemeral), ..Self::accept(me, random) }
    }

    fn new(me: NodeIdentity, expected: Option<NodeId>, state: HandshakeState) -> Self {
        let message = Partial::default();
        Self { me, expected, state, ephemeral: None, refuses_old: false, message, received: 0 }
    }

    /// Makes the handshake fail before it seals anything in the old way.
    pub(crate) fn refuse_old(&mut self) {
        self.refuses_old = true;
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
            HandshakeState::NoiseFinish(proof, key, _) => !ring.accepts(proof, Some(*key)),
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
                self.state = self.answer_hello(ring, frame, random, out)?;
                Ok(None)
            }
            HandshakeState::Reply(transcript) => {
                self.answer_reply(transcript, frame, out).map(Some)
            }
            HandshakeState::Finish(mut transcript) => {
                let peer = transcript.read(frame, 0, OF_INITIATOR)?;
                self.check(&peer)?;
                Ok(Some(transcript.session(peer, false)))
            }
            HandshakeState::NoiseFinish(proof, key, mut noise) => {
                let peer = self.read_identity(&mut noise, &frame.body)?;
                let transport = Transport::noise(noise.finish()?);
                Ok(Some(SealedSession::new(peer, proof, Some(key), transport)))
            }
            HandshakeState::Over => Err(SealError::Broken),
        }
    }

    /// Appends the second message to `out`, and returns the state after it.
    fn answer_hello(
        &mut self,
        ring: &Keyring,
        frame: &SealedFrame,
        random: [u8; RANDOM_BYTES],
        out: &mut Vec<u8>,
    ) -> Result<HandshakeState, SealError> {
        let kind = kind_of(&frame.body, MAGIC)?;
        let mut input = Decoder::new(&frame.body);
        let hello: Hello = input.get().map_err(|_| SealError::NotOurs)?;
        let name = input.raw(input.remaining()).ok();
        let proof = name.and_then(|name| Proof::read(kind, name)).ok_or(SealError::NotOurs)?;
        let key = ring.theirs(&proof, hello.key)?;
        let messages = [frame.length.as_slice(), &frame.body].concat();
        if hello.random.ends_with(NOISE_MARK)
            && let Some(key) = &key
            && let Some(ephemeral) = self.ephemeral.take()
        {
            let head = noise_head(&proof);
            let mut noise = begin_noise(Side::Initiator, key, &messages, head, ephemeral)?;
            let message = noise.write(&self.me.to_bytes())?;
            append_message(&[&head, message.as_slice()].concat(), out);
            return Ok(HandshakeState::NoiseFinish(proof, key.id, noise));
        }
        self.check_old_is_allowed(&proof)?;
        let mut transcript = Transcript { proof, key, messages };
        let readable = Reply { head: hello.head, random }.to_bytes();
        out.extend_from_slice(&transcript.write(&readable, &self.me, OF_ACCEPTOR));
        Ok(HandshakeState::Finish(transcript))
    }

    /// Appends the third message to `out`, in the handshake that the acceptor has chosen.
    fn answer_reply(
        &mut self,
        mut transcript: Transcript,
        frame: &SealedFrame,
        out: &mut Vec<u8>,
    ) -> Result<SealedSession, SealError> {
        let head = noise_head(&transcript.proof);
        if let Some(message) = frame.body.strip_prefix(&head)
            && let Some(key) = &transcript.key
            && let Some(ephemeral) = self.ephemeral.take()
        {
            let hello = &transcript.messages;
            let mut noise = begin_noise(Side::Responder, key, hello, head, ephemeral)?;
            let peer = self.read_identity(&mut noise, message)?;
            append_message(&noise.write(&self.me.to_bytes())?, out);
            let transport = Transport::noise(noise.finish()?);
            return Ok(SealedSession::new(peer, transcript.proof, Some(key.id), transport));
        }
        match (transcript.proof.kind(), kind_of(&frame.body, MAGIC)?) {
            (ours, theirs) if ours == theirs => {}
            (0, _) => return Err(SealError::Sealed),
            (_, 0) => return Err(SealError::Clear),
            _ => return Err(SealError::Forged),
        }
        self.check_old_is_allowed(&transcript.proof)?;
        let peer = transcript.read(frame, REPLY_BYTES, OF_ACCEPTOR)?;
        self.check(&peer)?;
        out.extend_from_slice(&transcript.write(&[], &self.me, OF_INITIATOR));
        Ok(transcript.session(peer, true))
    }

    /// The peer that a message of Noise names, if this node may communicate with it.
    fn read_identity(
        &self,
        noise: &mut NoiseHandshake,
        message: &[u8],
    ) -> Result<NodeIdentity, SealError> {
        let payload = noise.read(message)?;
        let peer = NodeIdentity::from_bytes(&payload).map_err(|_| SealError::Malformed)?;
        self.check(&peer)?;
        Ok(peer)
    }

    /// Nodes without keys have no other handshake.
    fn check_old_is_allowed(&self, proof: &Proof) -> Result<(), SealError> {
        if self.refuses_old && *proof != Proof::Clear {
            return Err(SealError::OldHandshake);
        }
        Ok(())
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

/// The head of the second message, if it continues with Noise.
fn noise_head(proof: &Proof) -> Head {
    [MAGIC[0], MAGIC[1], NOISE_VERSION, proof.kind()]
}

/// Noise after `hello`, which includes its length.
fn begin_noise(
    side: Side,
    key: &SealKey,
    hello: &[u8],
    head: Head,
    ephemeral: Ephemeral,
) -> Result<NoiseHandshake, SealError> {
    let prologue = [hello, &head].concat();
    NoiseHandshake::new(side, &key.root.derive("noise psk", &[]), &prologue, ephemeral)
}

fn append_message(body: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(body.len() as u32).to_le_bytes());
    out.extend_from_slice(body);
}

impl fmt::Debug for Handshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.state {
            HandshakeState::Hello(_) => "waits for the first message",
            HandshakeState::Reply(_) => "waits for the second message",
            HandshakeState::Finish(_) | HandshakeState::NoiseFinish(..) => {
                "waits for the third message"
            }
            HandshakeState::Over => "over",
        })
    }
}

#[cfg(test)]
mod tests;

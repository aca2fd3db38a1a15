//! `Noise_NNpsk0_25519_ChaChaPoly_SHA256` (noiseprotocol.org, revision 34). The crate `snow`
//! implements the protocol, and `ring` its primitives. Only this file uses `snow`.

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};

use ring::agreement::{EphemeralPrivateKey, UnparsedPublicKey, X25519, agree_ephemeral};
use ring::rand::SecureRandom;
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, RingResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, HandshakeState, TransportState};

use super::crypto::{KEY_BYTES, TAG_BYTES};
use super::error::SealError;

const PROTOCOL: &str = "Noise_NNpsk0_25519_ChaChaPoly_SHA256";

/// Length of a key of X25519, private or public.
const DH_BYTES: usize = 32;

/// Maximum length of a message, and of its payload.
pub(super) const MESSAGE_MAX_BYTES: usize = 65_535;
pub(super) const PAYLOAD_MAX_BYTES: usize = MESSAGE_MAX_BYTES - TAG_BYTES;

/// The private key of one end for one handshake. It can be neither read nor copied.
pub struct Ephemeral(EphemeralPrivateKey);

impl Ephemeral {
    /// A new key; `None` if `random` fails.
    pub fn generate(random: &dyn SecureRandom) -> Option<Self> {
        EphemeralPrivateKey::generate(&X25519, random).ok().map(Self)
    }
}

impl fmt::Debug for Ephemeral {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ephemeral")
    }
}

/// Which end writes the first message of Noise. It says nothing about the role of a node.
#[derive(Clone, Copy)]
pub(super) enum Side {
    Initiator,
    Responder,
}

/// One end of a handshake. A panic ends the process, so no half-changed state is ever seen.
pub(super) struct NoiseHandshake(AssertUnwindSafe<Box<HandshakeState>>);

impl NoiseHandshake {
    pub(super) fn new(
        side: Side,
        psk: &[u8; KEY_BYTES],
        prologue: &[u8],
        ephemeral: Ephemeral,
    ) -> Result<Self, SealError> {
        let resolver = RingPrimitives { private: Arc::new(Mutex::new(Some(ephemeral.0))) };
        let builder = Builder::with_resolver(PROTOCOL.parse().map_err(broken)?, Box::new(resolver));
        let builder = builder.psk(0, psk).map_err(broken)?.prologue(prologue).map_err(broken)?;
        let state = match side {
            Side::Initiator => builder.build_initiator(),
            Side::Responder => builder.build_responder(),
        };
        Ok(Self(AssertUnwindSafe(Box::new(state.map_err(broken)?))))
    }

    /// The next message of this end. The second one fails if the peer's public key is not valid.
    pub(super) fn write(&mut self, payload: &[u8]) -> Result<Vec<u8>, SealError> {
        let mut message = vec![0; DH_BYTES + payload.len() + TAG_BYTES];
        let length = self.0.write_message(payload, &mut message).map_err(forged)?;
        message.truncate(length);
        Ok(message)
    }

    /// The payload of the peer's next message.
    pub(super) fn read(&mut self, message: &[u8]) -> Result<Vec<u8>, SealError> {
        let mut payload = vec![0; message.len()];
        let length = self.0.read_message(message, &mut payload).map_err(forged)?;
        payload.truncate(length);
        Ok(payload)
    }

    /// Ends the handshake after both messages.
    pub(super) fn finish(self) -> Result<NoiseTransport, SealError> {
        let state = self.0.0.into_transport_mode().map_err(broken)?;
        Ok(NoiseTransport(AssertUnwindSafe(Box::new(state))))
    }
}

/// Both directions after the handshake.
pub(super) struct NoiseTransport(AssertUnwindSafe<Box<TransportState>>);

impl NoiseTransport {
    /// Appends the message with `payload` to `out`. It is [`TAG_BYTES`] longer.
    pub(super) fn write(&mut self, payload: &[u8], out: &mut Vec<u8>) -> Result<(), SealError> {
        let start = out.len();
        out.resize(start + payload.len() + TAG_BYTES, 0);
        self.0.write_message(payload, &mut out[start..]).map_err(|_| SealError::Exhausted)?;
        Ok(())
    }

    /// Appends the payload of `message` to `out`.
    pub(super) fn read(&mut self, message: &[u8], out: &mut Vec<u8>) -> Result<(), SealError> {
        let start = out.len();
        out.resize(start + message.len(), 0);
        let length = self.0.read_message(message, &mut out[start..]).map_err(forged)?;
        out.truncate(start + length);
        Ok(())
    }
}

fn broken(_: snow::Error) -> SealError {
    SealError::Broken
}

fn forged(_: snow::Error) -> SealError {
    SealError::Forged
}

/// The key of an [`Ephemeral`] until it is used. `snow` asks for two key pairs, but `NN` has no
/// static one.
type PrivateKey = Arc<Mutex<Option<EphemeralPrivateKey>>>;

/// The primitives of `ring`, with X25519, which `snow` does not take from there itself.
struct RingPrimitives {
    private: PrivateKey,
}

impl CryptoResolver for RingPrimitives {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(NoRandom))
    }

    fn resolve_dh(&self, _: &DHChoice) -> Option<Box<dyn Dh>> {
        Some(Box::new(KeyPair { private: Arc::clone(&self.private), public: [0; DH_BYTES] }))
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        RingResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        RingResolver.resolve_cipher(choice)
    }
}

/// All randomness comes with the [`Ephemeral`].
struct NoRandom;

impl Random for NoRandom {
    fn try_fill_bytes(&mut self, _: &mut [u8]) -> Result<(), snow::Error> {
        Err(snow::Error::Rng)
    }
}

struct KeyPair {
    private: PrivateKey,
    public: [u8; DH_BYTES],
}

impl Dh for KeyPair {
    fn name(&self) -> &'static str {
        "25519"
    }

    fn pub_len(&self) -> usize {
        DH_BYTES
    }

    fn priv_len(&self) -> usize {
        DH_BYTES
    }

    fn set(&mut self, _: &[u8]) {
        unreachable!("no key is given to the builder");
    }

    fn generate(&mut self, _: &mut dyn Random) -> Result<(), snow::Error> {
        let private = self.private.lock().map_err(|_| snow::Error::Dh)?;
        let private = private.as_ref().ok_or(snow::Error::Dh)?;
        let public = private.compute_public_key().map_err(|_| snow::Error::Dh)?;
        self.public.copy_from_slice(public.as_ref());
        Ok(())
    }

    fn pubkey(&self) -> &[u8] {
        &self.public
    }

    fn privkey(&self) -> &[u8] {
        unreachable!("no key pair is taken from the builder");
    }

    /// Consumes the private key. `ring` refuses a public key that gives a secret of all zeros.
    fn dh(&self, public: &[u8], out: &mut [u8]) -> Result<(), snow::Error> {
        let private = self.private.lock().map_err(|_| snow::Error::Dh)?.take();
        let private = private.ok_or(snow::Error::Dh)?;
        // The buffers of `snow` have room for the keys of other curves.
        let public = UnparsedPublicKey::new(&X25519, &public[..DH_BYTES]);
        agree_ephemeral(private, &public, |secret| out[..DH_BYTES].copy_from_slice(secret))
            .map_err(|_| snow::Error::Dh)
    }
}

#[cfg(test)]
pub(crate) mod tests;

//! Encryption between nodes: only the holders of a key can read and write their messages, and each
//! message counts once.
//!
//! [`Sealer`] and [`Opener`] handle datagrams. [`Handshake`] begins a stream, and [`SealedSession`]
//! is the stream after that. All of them are pure: random numbers and the time are arguments.
//!
//! The keys are shared in advance. Streams use Noise, and have forward secrecy. Datagrams have
//! none. An attacker who has the gossip key can forge gossip messages of any node. An attacker who
//! has a server key has full control of the cluster.
//!
//! `crypto` contains the primitives, `noise` connects `snow` with them, `keys` reads the keys
//! files, and `stream` defines which key proves which role.

mod crypto;
mod datagram;
mod error;
mod handshake;
mod keys;
mod noise;
mod opener;
mod session;
mod stream;

pub use super::NodeIdentity;
pub use datagram::{Cookie, Cookies, DATAGRAM_MAX_BYTES, PAYLOAD_MAX_BYTES, Sealer};
pub use error::SealError;
pub use handshake::{Handshake, RANDOM_BYTES};
pub use keys::{KEY_LENGTHS, KEYS_MAX, KeyId, KeyPurpose, Keys, KeysError, generate};
pub use noise::Ephemeral;
#[cfg(test)]
pub(crate) use noise::tests::ephemeral;
pub use opener::{OpenedDatagram, Opener};
pub use session::SealedSession;
pub use stream::{Keyring, Proof};

#[cfg(test)]
mod tests;

//! The handshake of nodes without keys, which proves nothing.
//!
//! After the hello, the acceptor sends a head, random bytes and its identity, and the dialer sends
//! its identity. No node uses the random bytes, but each one expects them.

use bellwether_base::codec::Codec;

use super::{MAGIC, RANDOM_BYTES};
use crate::mesh::NodeIdentity;
use crate::mesh::seal::error::SealError;
use crate::mesh::seal::session::{SealedSession, Transport};
use crate::mesh::seal::stream::{Head, Proof, head, kind_of};

/// The second message.
pub(super) fn reply(me: &NodeIdentity, random: &[u8; RANDOM_BYTES]) -> Vec<u8> {
    [&head(MAGIC, Proof::Clear.kind())[..], random, &me.to_bytes()].concat()
}

/// The bytes of the identity in the second message.
pub(super) fn identity_in(reply: &[u8]) -> Result<&[u8], SealError> {
    if kind_of(reply, MAGIC)? != Proof::Clear.kind() {
        return Err(SealError::Sealed);
    }
    reply.get(size_of::<Head>() + RANDOM_BYTES..).ok_or(SealError::NotOurs)
}

/// The session after the last message.
pub(super) fn session(peer: NodeIdentity) -> SealedSession {
    SealedSession::new(peer, Proof::Clear, None, Transport::Clear)
}

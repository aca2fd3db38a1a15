//! The handshake of 0.6.0 and earlier, which is also that of nodes without keys.
//!
//! After the hello, the acceptor sends its own random bytes and its identity, and the dialer sends
//! its identity. The identities are sealed with keys that are derived from the shared key and from
//! all previous messages. This proves that both ends have the key, and that nothing was recorded,
//! reflected or taken from another handshake. The keys of the frames that follow are derived from
//! all three messages, so there is no forward secrecy.

use bellwether_base::codec::{Codec, Encoder, fields};

use super::RANDOM_BYTES;
use crate::mesh::NodeIdentity;
use crate::mesh::seal::crypto::{Cipher, KEY_BYTES, TAG_BYTES};
use crate::mesh::seal::error::SealError;
use crate::mesh::seal::keys::SealKey;
use crate::mesh::seal::session::{LENGTH_BYTES, SealedFrame, SealedSession, Transport};
use crate::mesh::seal::stream::{Head, Proof};

/// The readable part of the second message.
pub(super) struct Reply {
    pub(super) head: Head,
    pub(super) random: [u8; RANDOM_BYTES],
}

/// The length of a [`Reply`].
pub(super) const REPLY_BYTES: usize = 4 + RANDOM_BYTES;

fields!(Reply { head, random });

/// The key of a handshake, and all messages so far.
pub(super) struct Transcript {
    pub(super) proof: Proof,
    pub(super) key: Option<SealKey>,
    pub(super) messages: Vec<u8>,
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
    pub(super) fn write(&mut self, readable: &[u8], me: &NodeIdentity, label: &str) -> Vec<u8> {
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
    pub(super) fn read(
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
    pub(super) fn session(self, peer: NodeIdentity, is_initiator: bool) -> SealedSession {
        let initiator = self.cipher("frames of the initiator");
        let acceptor = self.cipher("frames of the acceptor");
        let (sends, receives) =
            if is_initiator { (initiator, acceptor) } else { (acceptor, initiator) };
        let transport = Transport::old(sends, receives);
        SealedSession::new(peer, self.proof, self.key.map(|key| key.id), transport)
    }
}

pub(super) const OF_INITIATOR: &str = "identity of the initiator";
pub(super) const OF_ACCEPTOR: &str = "identity of the acceptor";

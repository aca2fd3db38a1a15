//! The format and the encryption of datagrams.
//!
//! A datagram is sealed for one receiver. The key is derived from the shared key, the sender, its
//! start and a random salt. The nonce is a counter, so it is never used twice. The readable part is
//! authenticated. Each start of a node has one [`Sealer`]. Without keys, datagrams are readable and
//! unprotected; nodes that have keys refuse them.

use std::fmt;
use std::time::Duration;

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields};
use bellwether_base::ident::{Boot, ClusterId, NodeId, node_or_zero};

use super::crypto::{Cipher, TAG_BYTES};
use super::error::SealError;
use super::keys::{KEY_ID_BYTES, KeyId, Keys, SealKey};
use super::stream::{Head, head};

/// Maximum size of a datagram, in bytes. Ordinary networks do not fragment a datagram of this size.
pub const DATAGRAM_MAX_BYTES: usize = 1_200;

/// Maximum size of a payload, in bytes. Both cookies still fit in the datagram.
pub const PAYLOAD_MAX_BYTES: usize =
    DATAGRAM_MAX_BYTES - HEADER_BYTES - INNER_BYTES - 2 * COOKIE_BYTES - TAG_BYTES;

/// A cookie is accepted for at least half of this time, and never longer than this.
pub(crate) const COOKIE_LIFE: Duration = Duration::from_secs(20);

/// Length of a [`Cookie`]. It can be short: only the holder of a key can try to guess a cookie, and
/// needs a new datagram for each attempt.
pub(crate) const COOKIE_BYTES: usize = 8;

pub(super) const MAGIC: [u8; 2] = *b"bw";
pub(super) const CLEAR: u8 = 0;
pub(super) const SEALED: u8 = 1;

/// The length of a [`DatagramHeader`].
pub(super) const HEADER_BYTES: usize = 4 + KEY_ID_BYTES + 4 + 8 + 8 + 8;

/// The length of a [`SealedHeader`] without cookies.
const INNER_BYTES: usize = 8 + 4 + 1;

const HAS_CHALLENGE: u8 = 1;
const HAS_ECHO: u8 = 2;

/// A number that only this node can create and check. If a sender returns it, the sender has
/// received a datagram from this node within the last seconds.
#[derive(Clone, Copy)]
pub struct Cookie(pub(super) [u8; COOKIE_BYTES]);

impl fmt::Debug for Cookie {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cookie")
    }
}

/// The cookies in a datagram.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cookies {
    /// A cookie that the receiver must return, because the sender has not verified the receiver
    /// yet.
    pub challenge: Option<Cookie>,
    /// The last challenge of the receiver.
    pub echo: Option<Cookie>,
}

impl Cookies {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.challenge.is_none() && self.echo.is_none()
    }
}

/// Flags that show which cookies follow, and the cookies.
impl Codec for Cookies {
    fn encode(&self, out: &mut Encoder) {
        let flag = |cookie: &Option<Cookie>, flag| if cookie.is_some() { flag } else { 0 };
        out.u8(flag(&self.challenge, HAS_CHALLENGE) | flag(&self.echo, HAS_ECHO));
        for cookie in [self.challenge, self.echo].into_iter().flatten() {
            out.raw(&cookie.0);
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let flags = input.u8()?;
        if flags & !(HAS_CHALLENGE | HAS_ECHO) != 0 {
            return Err(DecodeError::Invalid("flag"));
        }
        let mut cookie = |flag: u8| match flags & flag {
            0 => Ok(None),
            _ => input.array().map(|bytes| Some(Cookie(bytes))),
        };
        Ok(Self { challenge: cookie(HAS_CHALLENGE)?, echo: cookie(HAS_ECHO)? })
    }
}

/// A start of a node. The salt is random: two copies of a data directory may happen to draw the
/// same boot, and must not share a key and its counters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SenderBoot {
    pub(super) sender: NodeId,
    pub(super) boot: Boot,
    pub(super) salt: u64,
}

fields!(SenderBoot { sender, boot, salt });

impl SenderBoot {
    pub(super) fn cipher(&self, key: Option<&SealKey>) -> Cipher {
        match key {
            Some(key) => Cipher::new(&key.root.derive("datagram", &[&self.to_bytes()])),
            None => Cipher::Clear,
        }
    }
}

/// Seals the datagrams of one start of this node.
#[derive(Debug)]
pub struct Sealer {
    origin: SenderBoot,
    cluster: ClusterId,
    key: KeyId,
    cipher: Cipher,
    /// The counter of the next datagram; `None` if all were used.
    next: Option<u64>,
}

impl Sealer {
    /// The sealer of the node `me` in this start, which is on its disk already. `salt` is random.
    pub fn new(me: NodeId, boot: Boot, salt: u64, cluster: ClusterId, keys: Option<&Keys>) -> Self {
        let origin = SenderBoot { sender: me, boot, salt };
        let key = KeyId::default();
        let cipher = Cipher::Clear;
        let mut sealer = Self { origin, cluster, key, cipher, next: Some(1) };
        sealer.set_keys(keys);
        sealer
    }

    /// Replaces the keys. The first of `keys` seals all further datagrams. The counter is not
    /// reset, in case an old key is used again.
    pub(crate) fn set_keys(&mut self, keys: Option<&Keys>) {
        let key = keys.map(Keys::first);
        self.key = key.map(|key| key.id).unwrap_or_default();
        self.cipher = self.origin.cipher(key);
    }

    /// Continues with `counter`.
    #[cfg(test)]
    pub(super) fn jump_to(&mut self, counter: u64) {
        self.next = Some(counter);
    }

    /// Writes a datagram with `payload` to `out`. `to` is the receiver, if it is known. Without it,
    /// the receiver will not verify the datagram.
    ///
    /// # Errors
    /// When the payload is too long, or this start has used all its counters. Then `out` is empty.
    pub fn seal(
        &mut self,
        to: Option<NodeId>,
        cookies: Cookies,
        payload: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), SealError> {
        out.clear();
        if payload.len() > PAYLOAD_MAX_BYTES {
            return Err(SealError::TooLong(payload.len()));
        }
        let counter = self.next.ok_or(SealError::Exhausted)?;
        self.next = counter.checked_add(1);
        let mode = match self.cipher {
            Cipher::Clear => CLEAR,
            Cipher::Sealed(_) => SEALED,
        };
        let head = head(MAGIC, mode);
        let header = DatagramHeader { head, key: self.key, origin: self.origin, counter };
        let mut bytes = Encoder::with_capacity(DATAGRAM_MAX_BYTES);
        bytes.put(&header).put(&SealedHeader { cluster: self.cluster, to, cookies }).raw(payload);
        *out = bytes.into_bytes();
        self.cipher.seal(counter, out, 0..HEADER_BYTES);
        Ok(())
    }
}

/// The readable part of a datagram. The kind in its head is [`CLEAR`] or [`SEALED`].
pub(super) struct DatagramHeader {
    pub(super) head: Head,
    pub(super) key: KeyId,
    pub(super) origin: SenderBoot,
    pub(super) counter: u64,
}

/// The sealed part of a datagram. The payload follows.
pub(super) struct SealedHeader {
    pub(super) cluster: ClusterId,
    pub(super) to: Option<NodeId>,
    pub(super) cookies: Cookies,
}

fields!(DatagramHeader { head, key, origin, counter });
fields!(SealedHeader { cluster, to: node_or_zero, cookies });

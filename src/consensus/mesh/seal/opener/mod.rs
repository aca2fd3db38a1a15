//! Decrypts datagrams, and protects against replays.
//!
//! A sender becomes known when it returns a cookie that this node has created within the last
//! seconds. Therefore, a replayed datagram is never verified, even if it comes from an earlier
//! start. A verified datagram was never opened before, but may have been delayed by the network.
//! This node stores nothing about datagrams that are not authentic, or about senders that have not
//! returned a cookie.

use std::collections::BTreeMap;

use bellwether_base::codec::{Codec, Decoder};
use bellwether_base::ident::{Boot, ClusterId, NodeId};
use bellwether_base::time::Mono;

use super::crypto::{KEY_BYTES, MacKey};
use super::datagram::{
    CLEAR, COOKIE_LIFE, Cookie, Cookies, DATAGRAM_MAX_BYTES, DatagramHeader, HEADER_BYTES, MAGIC,
    SEALED, SealedHeader, SenderBoot,
};
use super::error::SealError;
use super::keys::Keys;
use super::stream::kind_of;
use crate::mesh::rules::{may_open, may_talk};

/// Maximum number of known senders: twice the maximum number of nodes in a cluster.
pub(crate) const PEERS_MAX: usize = 2_048;

/// The size of the replay window: how many of a sender's newest counters are tracked individually.
/// Older counters count as seen.
pub(crate) const WINDOW_COUNTERS: u64 = 1_024;

/// An opened datagram.
#[derive(Debug)]
pub struct OpenedDatagram<'a> {
    /// The sender.
    pub sender: NodeId,
    /// The content.
    pub payload: &'a [u8],
    /// Whether the sender is known, has sealed the datagram for this node, and the datagram was not
    /// opened before. If false, the datagram may be a replay: ignore the payload, but send the
    /// response.
    pub verified: bool,
    /// The cookies for the next datagram to the sender. If there are any, send the next datagram
    /// immediately, even if it has no payload.
    pub answer: Cookies,
}

/// Opens the datagrams of other nodes.
#[derive(Debug)]
pub struct Opener {
    me: NodeId,
    cluster: ClusterId,
    keys: Option<Keys>,
    cookies: MacKey,
    peers: BTreeMap<NodeId, KnownSender>,
}

/// The newest start of a sender that has returned a cookie.
#[derive(Debug)]
struct KnownSender {
    boot: Boot,
    salt: u64,
    window: ReplayWindow,
    last_received: Mono,
}

impl Opener {
    /// The opener of the node `me`. `secret` is random; this process alone makes cookies with it.
    pub fn new(
        me: NodeId,
        cluster: ClusterId,
        keys: Option<Keys>,
        secret: [u8; KEY_BYTES],
    ) -> Self {
        Self { me, cluster, keys, cookies: MacKey::new(&secret), peers: BTreeMap::new() }
    }

    /// Replaces the keys. Accepts only datagrams that are sealed with one of `keys`; without keys,
    /// only datagrams that are not sealed.
    pub(crate) fn set_keys(&mut self, keys: Option<Keys>) {
        self.keys = keys;
    }

    /// Opens a datagram in place. Its bytes are overwritten in any case.
    ///
    /// # Errors
    /// Why the datagram must be ignored. The caller must not respond to it.
    pub fn open<'a>(
        &mut self,
        datagram: &'a mut [u8],
        now: Mono,
    ) -> Result<OpenedDatagram<'a>, SealError> {
        let (header, text) = self.unseal(datagram)?;
        let mut input = Decoder::new(text);
        let inner: SealedHeader = input.get().map_err(|_| SealError::Malformed)?;
        let payload = input.raw(input.remaining()).map_err(|_| SealError::Malformed)?;
        if !may_talk(inner.cluster, self.cluster) {
            return Err(SealError::Foreign(inner.cluster));
        }
        if inner.to.is_some_and(|to| to != self.me) {
            return Err(SealError::Misdirected);
        }
        let verified = self.verify(&header, &inner, now)?;
        let challenge = if verified { None } else { Some(self.cookie(&header.origin, slot(now))) };
        Ok(OpenedDatagram {
            sender: header.origin.sender,
            payload,
            verified,
            answer: Cookies { challenge, echo: inner.cookies.challenge },
        })
    }

    /// How many senders are known.
    pub fn peers(&self) -> usize {
        self.peers.len()
    }

    fn unseal<'a>(
        &self,
        datagram: &'a mut [u8],
    ) -> Result<(DatagramHeader, &'a mut [u8]), SealError> {
        if datagram.len() > DATAGRAM_MAX_BYTES {
            return Err(SealError::TooLong(datagram.len()));
        }
        let (clear, sealed) =
            datagram.split_at_mut_checked(HEADER_BYTES).ok_or(SealError::NotOurs)?;
        let kind = kind_of(clear, MAGIC)?;
        let header = DatagramHeader::from_bytes(clear).map_err(|_| SealError::NotOurs)?;
        let key = match (&self.keys, kind) {
            (None, CLEAR) => None,
            (Some(_), CLEAR) => return Err(SealError::Clear),
            (None, SEALED) => return Err(SealError::Sealed),
            (Some(keys), SEALED) => {
                Some(keys.find(header.key).ok_or(SealError::UnknownKey(header.key))?)
            }
            _ => return Err(SealError::NotOurs),
        };
        let cipher = header.origin.cipher(key);
        let text = cipher.open(header.counter, clear, sealed).ok_or(SealError::Forged)?;
        if header.origin.sender == self.me {
            return Err(SealError::Own);
        }
        Ok((header, text))
    }

    /// Whether an authentic datagram is verified, see [`OpenedDatagram::verified`].
    fn verify(
        &mut self,
        header: &DatagramHeader,
        inner: &SealedHeader,
        now: Mono,
    ) -> Result<bool, SealError> {
        let origin = &header.origin;
        let is_addressed = inner.to.is_some();
        match self.peers.get_mut(&origin.sender) {
            Some(peer) if origin.boot < peer.boot => return Err(SealError::OldBoot),
            Some(peer) if origin.boot == peer.boot => {
                if origin.salt != peer.salt {
                    return Err(SealError::Twin);
                }
                if !may_open(peer.window.take(header.counter)) {
                    return Err(SealError::Replayed);
                }
                peer.last_received = now;
                return Ok(is_addressed);
            }
            Some(_) | None => {}
        }
        let echo = inner.cookies.echo;
        if !is_addressed || !echo.is_some_and(|cookie| self.is_fresh(cookie, origin, now)) {
            return Ok(false);
        }
        self.make_room(origin.sender, now)?;
        // Count all earlier counters as seen, because an attacker may have recorded these datagrams
        // before this node knew the sender.
        let window = ReplayWindow::after(header.counter);
        let peer = KnownSender { boot: origin.boot, salt: origin.salt, window, last_received: now };
        self.peers.insert(origin.sender, peer);
        Ok(true)
    }

    /// Makes sure that `sender` can be added. If the limit is reached, removes the sender that has
    /// been silent for the longest time. A sender that has sent something within [`COOKIE_LIFE`] is
    /// never removed, because a replay of its cookie would still be accepted.
    fn make_room(&mut self, sender: NodeId, now: Mono) -> Result<(), SealError> {
        if self.peers.len() < PEERS_MAX || self.peers.contains_key(&sender) {
            return Ok(());
        }
        let silent = self.peers.iter().min_by_key(|(_, peer)| peer.last_received);
        match silent.map(|(&sender, peer)| (sender, now.since(peer.last_received))) {
            Some((silent, age)) if age >= COOKIE_LIFE => {
                self.peers.remove(&silent);
                Ok(())
            }
            Some(_) | None => Err(SealError::Full),
        }
    }

    fn cookie(&self, origin: &SenderBoot, slot: u64) -> Cookie {
        let mut text = origin.to_bytes();
        text.extend_from_slice(&slot.to_le_bytes());
        Cookie(self.cookies.mark(&text))
    }

    fn is_fresh(&self, cookie: Cookie, origin: &SenderBoot, now: Mono) -> bool {
        let slot = slot(now);
        [Some(slot), slot.checked_sub(1)].into_iter().flatten().any(|slot| {
            let own = self.cookie(origin, slot);
            self.cookies.same(&cookie.0, &own.0)
        })
    }
}

/// The number of the current time slot. A slot lasts half of [`COOKIE_LIFE`]. Cookies of the
/// current slot and of the previous one are valid.
fn slot(now: Mono) -> u64 {
    now.0 / (COOKIE_LIFE.as_nanos() as u64 / 2)
}

const BLOCK_BITS: u64 = u64::BITS as u64;

/// The window may begin in the middle of a block, so it needs one additional block.
const BLOCKS: u64 = WINDOW_COUNTERS / BLOCK_BITS + 1;

/// The counters of one sender that were seen: a bitmap of the newest ones, whose blocks are reused
/// in a ring (RFC 6479).
#[derive(Clone, Debug)]
struct ReplayWindow {
    newest: u64,
    blocks: [u64; BLOCKS as usize],
}

impl ReplayWindow {
    /// A window in which `counter` and all lower ones count as seen.
    fn after(counter: u64) -> Self {
        let mut window = Self { newest: counter, blocks: [u64::MAX; BLOCKS as usize] };
        *window.block(counter) = u64::MAX >> (BLOCK_BITS - 1 - counter % BLOCK_BITS);
        window
    }

    /// Marks `counter` as seen. Returns false if it was seen before, or is older than the window.
    fn take(&mut self, counter: u64) -> bool {
        if counter > self.newest {
            let first = self.newest / BLOCK_BITS + 1;
            let last = counter / BLOCK_BITS;
            for block in first..=last.min(first + BLOCKS - 1) {
                self.blocks[(block % BLOCKS) as usize] = 0;
            }
            self.newest = counter;
        } else if self.newest - counter >= WINDOW_COUNTERS {
            return false;
        }
        let bit = 1 << (counter % BLOCK_BITS);
        let block = self.block(counter);
        let is_new = *block & bit == 0;
        *block |= bit;
        is_new
    }

    fn block(&mut self, counter: u64) -> &mut u64 {
        &mut self.blocks[(counter / BLOCK_BITS % BLOCKS) as usize]
    }
}

#[cfg(test)]
mod tests;

//! Why a datagram or a stream is refused.

use std::fmt;

use bellwether_base::ident::{ClusterId, NodeId};

use super::keys::KeyId;

/// The version of datagrams, of the hello, and of the handshake without keys.
pub(super) const VERSION: u8 = 1;

/// Why a datagram must be ignored or could not be created, or why a stream must be closed. The
/// message can follow "a datagram is" or "a stream is".
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SealError {
    /// The datagram, message or frame is too long. Contains its length in bytes.
    TooLong(usize),
    /// The bytes do not belong to this protocol.
    NotOurs,
    /// The peer has another version of the protocol.
    Version(u8),
    /// The peer uses no key, but this node has keys.
    Clear,
    /// The peer uses a key, but this node has none.
    Sealed,
    /// This node has no key for the proof.
    NoKey,
    /// This node does not accept the key, or the key does not belong to the named worker.
    UnknownKey(KeyId),
    /// The bytes were changed, truncated, replayed or reflected, or are not sealed with the key
    /// that they name.
    Forged,
    /// The bytes are sealed with the right key, but their content is invalid.
    Malformed,
    /// The peer belongs to another cluster.
    Foreign(ClusterId),
    /// The peer has the same number as this node, and may be this node itself.
    Own,
    /// The peer is the node with this number, but another node was expected.
    WrongPeer(NodeId),
    /// The datagram is sealed for another node.
    Misdirected,
    /// This start of the node, or this stream, has used all its counters.
    Exhausted,
    /// The stream has already failed.
    Broken,
    /// The datagram comes from an earlier start of the sender.
    OldBoot,
    /// The datagram comes from a second node with the same number and start as a known sender.
    Twin,
    /// The datagram was opened before, or is so old that this is unknown.
    Replayed,
    /// The datagram comes from a new sender, but the list of known senders is full, and all of them
    /// have sent something recently.
    Full,
    /// The peer uses a key, but not Noise.
    OldHandshake,
}

impl fmt::Display for SealError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong(bytes) => write!(f, "too long: {bytes} bytes in one piece"),
            Self::NotOurs => f.write_str("not of this protocol"),
            Self::Version(theirs) => {
                write!(f, "of version {theirs} of the protocol, this node speaks {VERSION}")
            }
            Self::Clear => f.write_str("without a key, which this node does not accept"),
            Self::Sealed => f.write_str("with a key, but this node has none"),
            Self::NoKey => f.write_str("not possible, because this node has no key for it"),
            Self::UnknownKey(id) => {
                write!(f, "sealed with the key {id}, which this node does not have")
            }
            Self::Forged => f.write_str("changed, or not sealed with the key that it names"),
            Self::Malformed => f.write_str("sealed, but invalid"),
            Self::Foreign(cluster) => write!(f, "of another cluster, {cluster}"),
            Self::Own => f.write_str("from a node with this node's own number"),
            Self::WrongPeer(node) => write!(f, "with the node {node} instead of another"),
            Self::Misdirected => f.write_str("sealed for another node"),
            Self::Exhausted => f.write_str("not possible, because all its counters were used"),
            Self::Broken => f.write_str("closed, because it has failed before"),
            Self::OldBoot => f.write_str("from before the sender's last start"),
            Self::Twin => f.write_str("from a second node with the same number and boot"),
            Self::Replayed => f.write_str("opened before, or too old to know"),
            Self::Full => f.write_str("from one sender more than are remembered"),
            Self::OldHandshake => f.write_str(
                "with a node of 0.6.0 or earlier, which lacks the handshake of this version; \
                 upgrade that node",
            ),
        }
    }
}

impl std::error::Error for SealError {}

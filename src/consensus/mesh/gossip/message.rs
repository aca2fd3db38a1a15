//! The messages of the gossip protocol, and their encoding. A decoded message is always encoded to
//! the same bytes again.

use super::meta::{DESCRIPTION_MAX_BYTES, Description};
use super::update::{MemberStatus, UPDATE_BYTES, Update};
use super::{MEMBERS_MAX, PAYLOAD_BYTES_MAX};
use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields, variants};
use bellwether_base::ident::{ClusterId, Epoch, NodeId};
use core::net::SocketAddr;

/// The version of these messages. Other versions are ignored.
pub const VERSION: u8 = 1;

/// The length of a message before its body: version, kind, and [`GossipHeader`].
pub const HEADER_BYTES: usize = 1 + 1 + 8 + UPDATE_BYTES + 8 + 4;

/// Maximum number of members whose descriptions are requested in one datagram.
pub(crate) const QUERY_MAX: usize = 32;

/// Maximum size of a list, in bytes. The longest possible list fits, so lists are never split.
pub const LIST_BYTES_MAX: usize = 1 << 20;

/// Maximum number of entries of a list: all members, and the sender.
pub(crate) const LIST_MAX: usize = MEMBERS_MAX + 1;

const LIST_ENTRY_BYTES_MAX: usize = UPDATE_BYTES + 1 + DESCRIPTION_MAX_BYTES;
const _: () = assert!(HEADER_BYTES + 4 + LIST_MAX * LIST_ENTRY_BYTES_MAX <= LIST_BYTES_MAX);

/// The kinds of lists. Lower kinds are those of [`GossipBody`].
const LIST: u8 = 7;
const LIST_RESPONSE: u8 = 8;

/// The beginning of every message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GossipHeader {
    /// The cluster of the sender; 0 before it has joined one.
    pub cluster: ClusterId,
    /// The sender's claim about itself: that it is alive or that it is leaving.
    pub sender: Update,
    /// This field is not used. The sender sets it to `None`, and the receiver ignores it.
    pub leader: Option<(Epoch, NodeId)>,
}

fields!(GossipHeader { cluster, sender, leader: leader });

/// An epoch and a node number; both are 0 for `None`.
mod leader {
    use super::{DecodeError, Decoded, Decoder, Encoder, Epoch, NodeId};

    pub(super) fn encode(leader: &Option<(Epoch, NodeId)>, out: &mut Encoder) {
        match leader {
            Some((epoch, node)) => out.u64(epoch.0).u32(node.get()),
            None => out.u64(0).u32(0),
        };
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Decoded<Option<(Epoch, NodeId)>> {
        let epoch: Epoch = input.get()?;
        match NodeId::new(input.u32()?) {
            Some(node) => Ok(Some((epoch, node))),
            None if epoch == Epoch(0) => Ok(None),
            None => Err(DecodeError::Invalid("leader")),
        }
    }
}

/// The purpose of a datagram.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GossipBody {
    /// Respond with [`GossipBody::Ack`].
    Ping {
        /// The sequence number of the ping, to be returned in the response.
        seq: u32,
        /// The node that must respond. Another node may have taken over its address.
        target: NodeId,
        /// The node that waits for the response.
        origin: NodeId,
    },
    /// Ping `target` for the sender (SWIM, section 3.1: ping-req).
    PingRequest {
        /// As in [`GossipBody::Ping`].
        seq: u32,
        /// The node to ping.
        target: NodeId,
    },
    /// The response to a ping.
    Ack {
        /// As in [`GossipBody::Ping`].
        seq: u32,
        /// The node that has responded.
        subject: NodeId,
        /// The node that waits for the response.
        origin: NodeId,
    },
    /// Send the descriptions of these members, at most [`QUERY_MAX`].
    Query(Vec<NodeId>),
    /// Descriptions of members.
    Descriptions(Vec<Description>),
    /// The datagram has no purpose beyond its updates.
    Updates,
}

variants!(GossipBody "kind" {
    Ping = 1 { seq, target, origin },
    PingRequest = 2 { seq, target },
    Ack = 3 { seq, subject, origin },
    Query = 4 (nodes: short_list),
    Descriptions = 5 (descriptions: short_list),
    Updates = 6,
});

/// A count of one byte, at most [`QUERY_MAX`], and the values.
mod short_list {
    use super::{Codec, DecodeError, Decoded, Decoder, Encoder, QUERY_MAX};

    pub(super) fn encode<T: Codec>(values: &[T], out: &mut Encoder) {
        out.u8(values.len() as u8);
        T::encode_all(values, out);
    }

    pub(super) fn decode<T: Codec>(input: &mut Decoder<'_>) -> Decoded<Vec<T>> {
        let count = usize::from(input.u8()?);
        if count > QUERY_MAX {
            return Err(DecodeError::Invalid("count"));
        }
        T::decode_all(count, input)
    }
}

impl GossipBody {
    /// The member that the message is about, if it is neither the sender nor the receiver.
    pub(super) fn subject(&self) -> Option<NodeId> {
        match self {
            Self::PingRequest { target, .. } => Some(*target),
            Self::Ack { subject, .. } => Some(*subject),
            Self::Ping { .. } | Self::Query(_) | Self::Descriptions(_) | Self::Updates => None,
        }
    }
}

/// A datagram: at most [`PAYLOAD_BYTES_MAX`] before it is sealed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Datagram {
    /// The sender.
    pub header: GossipHeader,
    /// The purpose.
    pub body: GossipBody,
    /// Updates about members, as many as fit.
    pub updates: Vec<Update>,
}

/// A list of all members that a node knows: at most [`LIST_BYTES_MAX`], sent over a stream.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct List {
    /// The sender.
    pub header: GossipHeader,
    /// Whether it is the response to another list.
    pub is_answer: bool,
    /// The members, with dead ones and those that have left. A response contains the descriptions
    /// that the receiver lacks, see [`Update::version`].
    pub entries: Vec<(Update, Option<Description>)>,
}

fn encode_header(kind: u8, header: &GossipHeader) -> Encoder {
    let mut out = Encoder::with_capacity(PAYLOAD_BYTES_MAX);
    out.u8(VERSION).u8(kind).put(header);
    out
}

/// A message that is decoded up to its body.
struct MessageStart<'a> {
    kind: u8,
    header: GossipHeader,
    rest: Decoder<'a>,
}

fn decode_header(bytes: &[u8], max_bytes: usize) -> Decoded<MessageStart<'_>> {
    let mut input = Decoder::new(bytes);
    let version = input.u8()?;
    let kind = input.u8()?;
    let header: GossipHeader = input.get()?;
    if bytes.len() > max_bytes {
        return Err(DecodeError::Invalid("length"));
    }
    if version != VERSION {
        return Err(DecodeError::Invalid("version"));
    }
    if !matches!(header.sender.state, MemberStatus::Alive | MemberStatus::Left) {
        return Err(DecodeError::Invalid("sender"));
    }
    Ok(MessageStart { kind, header, rest: input })
}

impl Datagram {
    /// The bytes, before they are sealed.
    ///
    /// # Panics
    /// When the datagram has too many updates, see [`updates_that_fit`].
    pub fn encode(&self) -> Vec<u8> {
        let mut out = encode_header(self.body.kind(), &self.header);
        self.body.encode_fields(&mut out);
        Update::encode_all(&self.updates, &mut out);
        assert!(out.len() <= PAYLOAD_BYTES_MAX, "no more updates are added than fit");
        out.into_bytes()
    }

    /// Reads a datagram.
    ///
    /// # Errors
    /// When it is longer than [`PAYLOAD_BYTES_MAX`], or invalid.
    pub fn decode(bytes: &[u8]) -> Decoded<Self> {
        let MessageStart { kind, header, mut rest } = decode_header(bytes, PAYLOAD_BYTES_MAX)?;
        let body = GossipBody::decode_fields(kind, &mut rest)?;
        if let GossipBody::Descriptions(descriptions) = &body {
            for description in descriptions {
                description.check()?;
            }
        }
        // Rounding up makes an incomplete last update an error.
        let count = rest.remaining().div_ceil(UPDATE_BYTES);
        let updates = Update::decode_all(count, &mut rest)?;
        Ok(Self { header, body, updates })
    }
}

/// How many updates fit in a datagram with this body.
pub(crate) fn updates_that_fit(body: &GossipBody) -> usize {
    let mut out = Encoder::new();
    body.encode_fields(&mut out);
    (PAYLOAD_BYTES_MAX - HEADER_BYTES - out.len()) / UPDATE_BYTES
}

impl List {
    /// The address on which the sender listens. The stream itself comes from another port.
    pub(crate) fn sender_address(&self) -> Option<SocketAddr> {
        for (_, description) in &self.entries {
            if let Some(description) = description
                && description.node == self.header.sender.node
            {
                return Some(description.meta.address);
            }
        }
        None
    }

    /// The bytes, before they are sealed.
    pub fn encode(&self) -> Vec<u8> {
        let kind = if self.is_answer { LIST_RESPONSE } else { LIST };
        let mut out = encode_header(kind, &self.header);
        out.put(&self.entries);
        assert!(out.len() <= LIST_BYTES_MAX, "the longest list fits");
        out.into_bytes()
    }

    /// Reads a list.
    ///
    /// # Errors
    /// When it is longer than [`LIST_BYTES_MAX`], has more than [`LIST_MAX`] entries, or is
    /// invalid.
    pub fn decode(bytes: &[u8]) -> Decoded<Self> {
        let MessageStart { kind, header, mut rest } = decode_header(bytes, LIST_BYTES_MAX)?;
        if !matches!(kind, LIST | LIST_RESPONSE) {
            return Err(DecodeError::Invalid("kind"));
        }
        let entries: Vec<(Update, Option<Description>)> = rest.get()?;
        rest.finish()?;
        if entries.len() > LIST_MAX {
            return Err(DecodeError::Invalid("count"));
        }
        for (update, description) in &entries {
            let Some(description) = description else { continue };
            description.check()?;
            if description.node != update.node || description.boot != update.boot {
                return Err(DecodeError::Invalid("description"));
            }
        }
        Ok(Self { header, is_answer: kind == LIST_RESPONSE, entries })
    }
}

//! The bytes of all messages between nodes.
//!
//! [`bellwether_consensus::cluster::wire`] defines the frames, and the messages of the consensus,
//! which have the kinds 1–9. The messages of sessions have the kinds 14–31, see
//! [`bellwether_scheduler::run::wire`]. The other messages are defined here. A message that another
//! node would refuse is never sent.

mod requests;

use super::effect::{PeerMessage, SnapshotPart};
use bellwether_base::codec::{DecodeError, Decoded, Decoder, Encoder, fields, variants};
use bellwether_base::exec::leftover::{LEFTOVERS_MAX, PIDS_MAX};
use bellwether_base::exec::output::{LABEL_MAX_BYTES, PIECE_BYTES, RANGES_MAX};
use bellwether_base::ident::{DIGEST_BYTES, Epoch, Index, NodeId};
use bellwether_consensus::cluster::Envelope;
use bellwether_consensus::cluster::wire::{
    BODY_MAX_BYTES, FrameHeader, INDEX_MAX, WireError, limited,
};
use bellwether_consensus::journal::CHUNK_MAX_BYTES;
use bellwether_consensus::mesh::ProvenRole;
use bellwether_scheduler::run::session::{SessionBody, SessionMessage};
use bellwether_scheduler::run::wire::KINDS as SESSION_KINDS;
use bellwether_scheduler::store::{Member, MemberState};
use requests::{sent_request, sent_response};
use std::ops::RangeInclusive;

/// Bytes of a snapshot in one part. The last chunk may exceed this.
pub const PART_BYTES: usize = 256 * 1024;
/// The length of an encoded chunk without its bytes.
pub const CHUNK_BYTES: usize = 4;
/// The length of an encoded part without its chunks.
const PART_HEAD_BYTES: usize = 8 + 8 + 4 + DIGEST_BYTES + 8 + 1 + 4;
// Every chunk that can be on a disk fits in a frame.
const _: () =
    assert!(PART_HEAD_BYTES + PART_BYTES + CHUNK_BYTES + CHUNK_MAX_BYTES <= BODY_MAX_BYTES);

/// The kinds of the messages that are listed below. The mesh has those in between.
const KINDS: [RangeInclusive<u8>; 2] = [32..=47, 64..=66];

variants!(PeerMessage "kind" {
    // These two messages have their own formats and kinds, see `PeerMessage::frame`.
    Consensus = 0 (envelope: elsewhere),
    Session = 1 (message: elsewhere),
    Forward = 32 (number, request: sent_request),
    Response = 33 (number, applied: limited, response: sent_response),
    SnapshotPart = 34 (part),
    SnapshotWanted = 35 (index: limited, number),
    WhoLeads = 36,
    Leads = 37 (leader, epoch: limited),
    ReadIndex = 38 (number),
    ReadAt = 39 (number, index: limited),
    BodyWanted = 40 (number, piece),
    BodyPiece = 41 (number, at, piece),
    ResponseWanted = 42 (number, piece),
    ResponsePiece = 43 (number, at, piece),
    ReadOutput = 44 (question),
    OutputPart = 45 (number, part),
    AuditWanted = 46 (log, after),
    AuditExcerpt = 47 (log, after, excerpt),
    LeftoversWanted = 64 (question),
    Leftovers = 65 (number, found),
    Revoked = 66 (number),
});

mod elsewhere {
    use super::{DecodeError, Decoded, Decoder, Encoder};

    pub(super) fn encode<T>(_: &T, _: &mut Encoder) {}

    pub(super) fn decode<T>(_: &mut Decoder<'_>) -> Decoded<T> {
        Err(DecodeError::Invalid("kind"))
    }
}

fields!(SnapshotPart { position, digest, number, is_last, chunks });

/// The content of a frame.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FrameContent {
    /// The sender, as the frame says.
    pub from: NodeId,
    /// The index of the newest configuration that the sender has.
    pub config: Index,
    /// The message.
    pub message: PeerMessage,
}

impl FrameContent {
    /// Whether a node with this role may send this message. A worker may register itself, report
    /// about its own runs, files and host, and ask for the leader. `known` is the registered member
    /// with the number of the sender: a worker must not replace another node.
    pub fn may_come_from(&self, role: &ProvenRole, known: Option<&Member>) -> bool {
        let name = match role {
            ProvenRole::Server => return true,
            ProvenRole::Worker(name) => name,
            ProvenRole::UnknownPeer => return false,
        };
        let is_own = |known: &Member| known.name == *name && !known.server;
        if known.is_some_and(|known| known.state == MemberState::Registered && !is_own(known)) {
            return false;
        }
        match &self.message {
            PeerMessage::WhoLeads | PeerMessage::OutputPart(..) | PeerMessage::Leftovers(..) => {
                true
            }
            PeerMessage::Session(message) => match &message.body {
                SessionBody::Greeting(member) => member.name == *name && !member.server,
                SessionBody::Report(..)
                | SessionBody::Beat(..)
                | SessionBody::Condition(_)
                | SessionBody::Retired
                | SessionBody::Host(_)
                | SessionBody::Files(_) => true,
                SessionBody::Welcome(..)
                | SessionBody::FilesStored(_)
                | SessionBody::Order(_)
                | SessionBody::Question(_)
                | SessionBody::Kill(_)
                | SessionBody::Withdraw(_)
                | SessionBody::ConditionWanted
                | SessionBody::Briefing(_)
                | SessionBody::Publish(..)
                | SessionBody::Settle(_)
                | SessionBody::Over(_) => false,
            },
            PeerMessage::Consensus(_)
            | PeerMessage::Leads(..)
            | PeerMessage::ReadIndex(_)
            | PeerMessage::ReadAt(..)
            | PeerMessage::Forward(..)
            | PeerMessage::Revoked(_)
            | PeerMessage::Response(..)
            | PeerMessage::SnapshotPart(_)
            | PeerMessage::SnapshotWanted(..)
            | PeerMessage::BodyWanted(..)
            | PeerMessage::BodyPiece(..)
            | PeerMessage::ResponseWanted(..)
            | PeerMessage::ResponsePiece(..)
            | PeerMessage::AuditWanted(..)
            | PeerMessage::AuditExcerpt(..)
            | PeerMessage::LeftoversWanted(_)
            | PeerMessage::ReadOutput(_) => false,
        }
    }
}

impl PeerMessage {
    /// The role that the receiver must have proved. `known` is the receiver in the registry. `None`
    /// if the receiver is not registered yet.
    pub fn is_for(&self, known: Option<&Member>) -> Option<ProvenRole> {
        match self {
            Self::Session(_) | Self::Leads(..) | Self::ReadOutput(_) | Self::LeftoversWanted(_) => {
                known.map(|member| {
                    if member.server {
                        ProvenRole::Server
                    } else {
                        ProvenRole::Worker(member.name.clone())
                    }
                })
            }
            Self::Consensus(_)
            | Self::WhoLeads
            | Self::ReadIndex(_)
            | Self::ReadAt(..)
            | Self::Forward(..)
            | Self::Revoked(_)
            | Self::Response(..)
            | Self::SnapshotPart(_)
            | Self::SnapshotWanted(..)
            | Self::BodyWanted(..)
            | Self::BodyPiece(..)
            | Self::ResponseWanted(..)
            | Self::ResponsePiece(..)
            | Self::AuditWanted(..)
            | Self::AuditExcerpt(..)
            | Self::Leftovers(..)
            | Self::OutputPart(..) => Some(ProvenRole::Server),
        }
    }

    /// The frame with this message. `config` is the index of the sender's newest configuration.
    ///
    /// # Errors
    /// [`WireError::Unsendable`] if no other node would accept the message, and
    /// [`WireError::TooLong`].
    pub fn frame(&self, from: NodeId, config: Index) -> Result<Vec<u8>, WireError> {
        self.check().map_err(WireError::Unsendable)?;
        let header = |kind, epoch| FrameHeader { kind, from, epoch, config };
        match self {
            Self::Consensus(envelope) => envelope.frame(from, config),
            Self::Session(message) => {
                header(message.kind(), message.epoch).frame(|out| message.encode(out))
            }
            _ => header(self.kind(), Epoch(0)).frame(|out| self.encode_fields(out)),
        }
    }

    /// Reads a frame.
    ///
    /// # Errors
    /// When it is invalid. Never returns [`WireError::Unsendable`].
    pub fn read(frame: &[u8]) -> Result<FrameContent, WireError> {
        let (header, body) = FrameHeader::read(frame)?;
        let kind = header.kind;
        let epoch = header.epoch;
        let message = if SESSION_KINDS.contains(&kind) {
            let read = |input: &mut Decoder<'_>| SessionMessage::decode(kind, epoch, input);
            Self::Session(header.body(body, read)?)
        } else if !KINDS.iter().any(|kinds| kinds.contains(&kind)) {
            Self::Consensus(Envelope::read(&header, body)?)
        } else if epoch != Epoch(0) {
            return Err(WireError::Header(DecodeError::Invalid("epoch")));
        } else {
            header.body(body, |input| {
                let message = Self::decode_fields(kind, input)?;
                message.check().map_err(DecodeError::Invalid).map(|()| message)
            })?
        };
        Ok(FrameContent { from: header.from, config: header.config, message })
    }

    /// Checks the message. The error names the part that other nodes would refuse.
    fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Session(message) => message.check(),
            Self::Forward(_, forwarded) => requests::check_forward(forwarded),
            Self::Response(_, _, forwarded) => requests::check_response(&forwarded.response),
            Self::OutputPart(_, part)
                if part.bytes.len() > PIECE_BYTES || part.kept.len() > RANGES_MAX =>
            {
                Err("length of an output")
            }
            Self::Leftovers(_, Some(runs))
                if runs.len() > LEFTOVERS_MAX
                    || runs.iter().any(|it| it.pids.len() > PIDS_MAX)
                    || runs.iter().any(|it| it.job.len() > LABEL_MAX_BYTES) =>
            {
                Err("length of a list of processes")
            }
            Self::SnapshotPart(part) if part.position.index > INDEX_MAX => {
                Err("index of a snapshot")
            }
            Self::SnapshotPart(part) => {
                let is_valid = |chunk: &Vec<u8>| (1..=CHUNK_MAX_BYTES).contains(&chunk.len());
                let valid = part.chunks.iter().all(is_valid);
                if valid { Ok(()) } else { Err("length of a chunk") }
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;

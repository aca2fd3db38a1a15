//! One stream to another node: first its handshake, then frames.

use core::net::SocketAddr;
use std::collections::VecDeque;

use bellwether_base::buffer::Buffer;
use bellwether_base::ident::NodeId;

use super::Lane;
use crate::mesh::seal::{Handshake, Keyring, SealError, SealedSession};

/// Maximum number of bytes that wait to be sent over a stream. A frame that exceeds this limit is
/// dropped, as can happen on any network.
pub(crate) const UNSENT_MAX_BYTES: usize = 4 << 20;

/// Why a stream was opened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum StreamPurpose {
    /// For the frames of this lane to this node.
    Frames(Lane, NodeId),
    /// To exchange member lists with the node at this address.
    List,
    /// Another node has opened the stream. Its first frame states the purpose.
    Accepted,
}

#[derive(Debug)]
pub(super) enum LinkStage {
    /// The socket is not connected yet.
    Connecting,
    Proving(Box<Handshake>),
    Open(SealedSession),
}

#[derive(Debug)]
pub(super) struct PeerLink {
    pub(super) address: SocketAddr,
    pub(super) purpose: StreamPurpose,
    pub(super) stage: LinkStage,
    /// The lane of the stream, if it is known.
    pub(super) lane: Option<Lane>,
    /// Whether this node has sent a refusal to the peer. The peer then closes the stream.
    pub(super) is_refused: bool,
    /// Frames that wait for the end of the handshake.
    waiting: VecDeque<Vec<u8>>,
    waiting_bytes: usize,
    /// Sealed bytes that the socket has not taken yet.
    pub(super) output: Buffer,
}

/// The result of reading received bytes.
pub(super) enum Taken {
    /// A part of the handshake or of a frame.
    Part,
    /// The handshake is complete.
    Proved,
    Frame(Vec<u8>),
}

impl PeerLink {
    pub(super) fn new(address: SocketAddr, purpose: StreamPurpose) -> Self {
        let waiting = VecDeque::new();
        let waiting_bytes = 0;
        let output = Buffer::default();
        let lane = match purpose {
            StreamPurpose::Frames(lane, _) => Some(lane),
            StreamPurpose::List | StreamPurpose::Accepted => None,
        };
        let stage = LinkStage::Connecting;
        let is_refused = false;
        Self { address, purpose, stage, lane, is_refused, waiting, waiting_bytes, output }
    }

    /// The session, if the handshake is complete.
    pub(super) fn session(&self) -> Option<&SealedSession> {
        match &self.stage {
            LinkStage::Open(session) => Some(session),
            LinkStage::Connecting | LinkStage::Proving(_) => None,
        }
    }

    /// Whether the stream uses a key that `ring` does not accept.
    pub(super) fn is_revoked(&self, ring: &Keyring) -> bool {
        match &self.stage {
            LinkStage::Connecting => false,
            LinkStage::Proving(handshake) => handshake.is_revoked(ring),
            LinkStage::Open(session) => !ring.accepts(&session.proof, session.key),
        }
    }

    pub(super) fn is_accepted(&self) -> bool {
        self.purpose == StreamPurpose::Accepted
    }

    /// Sends `frame` at once, or when the handshake is complete. Drops it if more than
    /// [`UNSENT_MAX_BYTES`] would wait.
    ///
    /// # Errors
    /// When the stream can't be used any more.
    pub(super) fn send(&mut self, frame: Vec<u8>) -> Result<(), SealError> {
        if self.waiting_bytes + self.output.len() + frame.len() > UNSENT_MAX_BYTES {
            return Ok(());
        }
        match &mut self.stage {
            LinkStage::Open(session) => session.seal(&frame, self.output.end())?,
            LinkStage::Connecting | LinkStage::Proving(_) => {
                self.waiting_bytes += frame.len();
                self.waiting.push_back(frame);
            }
        }
        Ok(())
    }

    /// Takes bytes from the front of `input`, until the handshake or a frame is complete or `input`
    /// is empty.
    ///
    /// # Errors
    /// Why the stream must be closed.
    pub(super) fn take(&mut self, ring: &Keyring, input: &mut &[u8]) -> Result<Taken, SealError> {
        match &mut self.stage {
            LinkStage::Connecting => Err(SealError::Broken),
            LinkStage::Proving(handshake) => {
                let Some(session) = handshake.take(ring, input, self.output.end())? else {
                    return Ok(Taken::Part);
                };
                self.stage = LinkStage::Open(session);
                self.waiting_bytes = 0;
                for frame in std::mem::take(&mut self.waiting) {
                    self.send(frame)?;
                }
                Ok(Taken::Proved)
            }
            LinkStage::Open(session) => Ok(session.open(input)?.map_or(Taken::Part, Taken::Frame)),
        }
    }
}

//! The bytes of frames between nodes, and of the messages of this module.
//!
//! A frame is a header of 24 bytes and a body. The encrypted stream that carries it knows its
//! length. Integers are little-endian:
//!
//! | at | bytes | field |
//! |---:|------:|-------|
//! |  0 | 1 | kind: 1–9 are the messages of this module, see [`Message`] |
//! |  1 | 1 | version, see [`VERSION`] |
//! |  2 | 2 | 0 |
//! |  4 | 4 | sender |
//! |  8 | 8 | epoch, or 0 if the body belongs to none |
//! | 16 | 8 | index of the newest configuration in the journal of the sender |
//!
//! Each value has exactly one encoding. What was decoded is encoded to the same bytes.

use std::fmt;
use std::ops::RangeInclusive;

use crate::journal::LogPosition;
use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields, variants};
use bellwether_base::ident::{Epoch, Index, NodeId};

use super::follower::APPEND_MAX_BYTES;
use super::message::{Append, EntryId, Envelope, Message};
use crate::journal::PAYLOAD_MAX_BYTES;
use crate::journal::RawRecord;

/// Longest frame, in bytes.
pub const FRAME_MAX_BYTES: usize = 1 << 20;

/// The version of all frames. Frames of other versions are refused.
pub const VERSION: u8 = 1;
/// Length of the header.
pub const HEADER_BYTES: usize = 24;
/// Longest body.
pub const BODY_MAX_BYTES: usize = FRAME_MAX_BYTES - HEADER_BYTES;
/// Highest epoch that is accepted from another node, so that sums never overflow.
pub(crate) const EPOCH_MAX: Epoch = Epoch(1 << 62);
/// Highest index that is accepted from another node.
pub const INDEX_MAX: Index = Index(crate::journal::INDEX_MAX);
/// The length of an encoded record without its payload: epoch, kind, schema, length.
pub const RECORD_BYTES: usize = 8 + 1 + 2 + 4;
/// The length of an encoded Append without records.
const APPEND_BYTES: usize = 16 + 8 + 8 + 4;
// Every record that fits in the journal fits in a frame.
const _: () = assert!(APPEND_BYTES + RECORD_BYTES + PAYLOAD_MAX_BYTES <= BODY_MAX_BYTES);
const _: () = assert!(APPEND_BYTES + APPEND_MAX_BYTES <= BODY_MAX_BYTES);

/// The kinds of the messages of this module.
const KINDS: RangeInclusive<u8> = 1..=9;

variants!(Message "kind" {
    PreVoteRequest = 1 { nonce, tail },
    PreVote = 2 { nonce, promised: limited, log_ok, sticky, outranks },
    VoteRequest = 3 { tail, transfer_of: limited },
    Vote = 4 { granted, promised: limited },
    Append = 5 (append),
    Ack = 6 { matched: limited, round, wall },
    Conflict = 7 { prev: limited, found, first: limited },
    Stale = 8 { promised: limited },
    Transfer = 9,
});

fields!(EntryId { epoch: limited, index: limited });
fields!(Append { prev, commit: limited, round, records });
// The indexes follow from `Append::prev`, see `Append::number_records`.
fields!(RawRecord { epoch: limited, kind, schema, payload, ..RawRecord::default() });
fields!(LogPosition { index: limited, epoch: limited, chain });

/// Refuses epochs above [`EPOCH_MAX`], and indexes above [`INDEX_MAX`].
pub mod limited {
    use super::{
        Codec, DecodeError, Decoded, Decoder, EPOCH_MAX, Encoder, Epoch, INDEX_MAX, Index,
    };

    /// A number with a limit, or an option of one.
    pub trait Limited: Codec {
        /// The name of the number, if it is above its limit.
        fn excess(&self) -> Option<&'static str>;
    }

    impl Limited for Epoch {
        fn excess(&self) -> Option<&'static str> {
            (*self > EPOCH_MAX).then_some("epoch")
        }
    }

    impl Limited for Index {
        fn excess(&self) -> Option<&'static str> {
            (*self > INDEX_MAX).then_some("index")
        }
    }

    impl<T: Limited> Limited for Option<T> {
        fn excess(&self) -> Option<&'static str> {
            self.as_ref().and_then(T::excess)
        }
    }

    /// Appends the number.
    pub fn encode(value: &impl Limited, out: &mut Encoder) {
        value.encode(out);
    }

    /// Reads a number.
    ///
    /// # Errors
    /// When it is above its limit, or there are too few bytes.
    pub fn decode<T: Limited>(input: &mut Decoder<'_>) -> Decoded<T> {
        let value = T::decode(input)?;
        value.excess().map_or(Ok(value), |name| Err(DecodeError::Invalid(name)))
    }
}

/// The header of a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FrameHeader {
    /// The kind of the body.
    pub kind: u8,
    /// The sender.
    pub from: NodeId,
    /// The epoch that the body belongs to, at most [`EPOCH_MAX`].
    pub epoch: Epoch,
    /// The newest configuration that the sender has, at most [`INDEX_MAX`].
    pub config: Index,
}

fields!(FrameHeader { kind: kind_and_version, from, epoch: limited, config: limited });

/// The kind, the version and two zero bytes.
mod kind_and_version {
    use super::{DecodeError, Decoded, Decoder, Encoder, VERSION};

    pub(super) fn encode(kind: &u8, out: &mut Encoder) {
        out.u8(*kind).u8(VERSION).u16(0);
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Decoded<u8> {
        match input.array()? {
            [kind, VERSION, 0, 0] => Ok(kind),
            _ => Err(DecodeError::Invalid("filling")),
        }
    }
}

/// Why a frame can't be read or made.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WireError {
    /// It has this many bytes, which is more than [`FRAME_MAX_BYTES`].
    TooLong(usize),
    /// It has another version.
    Version(u8),
    /// Its kind is unknown.
    Kind(u8),
    /// Its header is invalid.
    Header(DecodeError),
    /// Its body is invalid. The number is its kind.
    Body(u8, DecodeError),
    /// The message contains something that can't be sent; says what.
    Unsendable(&'static str),
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong(bytes) => {
                write!(f, "a frame of {bytes} bytes is above the {FRAME_MAX_BYTES} allowed")
            }
            Self::Version(version) => {
                write!(f, "a frame is of version {version}, this node speaks {VERSION}")
            }
            Self::Kind(kind) => write!(f, "a frame of kind {kind} is not known here"),
            Self::Header(error) => write!(f, "the header of a frame {error}"),
            Self::Body(kind, error) => write!(f, "a frame of kind {kind} {error}"),
            Self::Unsendable(what) => write!(f, "{what} cannot be sent to another node"),
        }
    }
}

impl std::error::Error for WireError {}

impl FrameHeader {
    /// The frame with this header, and with the body that `write` appends.
    ///
    /// # Errors
    /// [`WireError::TooLong`].
    pub fn frame(&self, write: impl FnOnce(&mut Encoder)) -> Result<Vec<u8>, WireError> {
        let mut out = Encoder::new();
        write(out.put(self));
        if out.len() > FRAME_MAX_BYTES {
            return Err(WireError::TooLong(out.len()));
        }
        Ok(out.into_bytes())
    }

    /// Splits a frame into its header and its body. Does not check the kind.
    ///
    /// # Errors
    /// When the frame is too long, has another version, or its header is invalid.
    pub fn read(frame: &[u8]) -> Result<(Self, &[u8]), WireError> {
        match frame {
            _ if frame.len() > FRAME_MAX_BYTES => return Err(WireError::TooLong(frame.len())),
            [_, version, ..] if *version != VERSION => return Err(WireError::Version(*version)),
            _ => {}
        }
        let mut input = Decoder::new(frame);
        let header = input.get().map_err(WireError::Header)?;
        let body = input.raw(input.remaining()).map_err(WireError::Header)?;
        Ok((header, body))
    }

    /// Decodes the body of this frame to its end.
    ///
    /// # Errors
    /// [`WireError::Body`].
    pub fn body<T>(
        &self,
        body: &[u8],
        read: impl FnOnce(&mut Decoder<'_>) -> Decoded<T>,
    ) -> Result<T, WireError> {
        let mut input = Decoder::new(body);
        let value = read(&mut input).and_then(|value| input.finish().map(|()| value));
        value.map_err(|error| WireError::Body(self.kind, error))
    }
}

impl Envelope {
    /// The frame with this message. `config` is the index of the sender's newest configuration.
    ///
    /// # Errors
    /// [`WireError::TooLong`], which never happens to messages of [`super::Consensus`].
    pub fn frame(&self, from: NodeId, config: Index) -> Result<Vec<u8>, WireError> {
        let header = FrameHeader { kind: self.message.kind(), from, epoch: self.epoch, config };
        header.frame(|out| self.message.encode_fields(out))
    }

    /// Decodes the body of a frame with this header.
    ///
    /// # Errors
    /// [`WireError::Kind`] if it is no message of this module, and [`WireError::Body`].
    pub fn read(header: &FrameHeader, body: &[u8]) -> Result<Self, WireError> {
        if !KINDS.contains(&header.kind) {
            return Err(WireError::Kind(header.kind));
        }
        let message = header.body(body, |input| {
            let mut message = Message::decode_fields(header.kind, input)?;
            if let Message::Append(append) = &mut message {
                append.number_records(header.epoch).map_err(DecodeError::Invalid)?;
            }
            Ok(message)
        })?;
        Ok(Self { epoch: header.epoch, message })
    }
}

impl Append {
    /// Sets the indexes of the records. Refuses records that no leader of `epoch` sends: epochs
    /// never decrease in a journal.
    fn number_records(&mut self, epoch: Epoch) -> Result<(), &'static str> {
        let mut last = self.prev;
        let mut bytes = 0;
        for (nth, raw) in self.records.iter_mut().enumerate() {
            raw.index = Index(last.index.0 + 1);
            if raw.epoch < last.epoch || raw.epoch > epoch || raw.index > INDEX_MAX {
                return Err("place of a record");
            }
            last = raw.place();
            let length = raw.payload.len();
            bytes += RECORD_BYTES + length;
            if length > PAYLOAD_MAX_BYTES || (bytes > APPEND_MAX_BYTES && nth > 0) {
                return Err("length of records");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;

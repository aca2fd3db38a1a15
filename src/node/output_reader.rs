//! Says for whom the disk reads the outputs of runs.
//!
//! The agent returns the [`StreamId`] of [`Effect::ReadOutputs`](crate::Effect::ReadOutputs)
//! without looking at it. Only this module knows how that number names a reader that is no
//! response.

use bellwether_base::ident::StreamId;

/// The streams of responses, and their questions to nodes, never reach this bit.
const OF_NOTIFICATION: u64 = 1 << 63;

/// Who waits for outputs from the journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OutputsFor {
    Response(StreamId),
    /// The message that has requested the read with this number.
    Notification(u64),
}

impl From<OutputsFor> for StreamId {
    fn from(reader: OutputsFor) -> Self {
        match reader {
            OutputsFor::Response(stream) => stream,
            OutputsFor::Notification(read) => Self(OF_NOTIFICATION | read),
        }
    }
}

impl From<StreamId> for OutputsFor {
    fn from(id: StreamId) -> Self {
        if id.0 & OF_NOTIFICATION == 0 {
            Self::Response(id)
        } else {
            Self::Notification(id.0 & !OF_NOTIFICATION)
        }
    }
}

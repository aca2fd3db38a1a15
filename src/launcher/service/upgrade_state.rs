//! What a launcher leaves to the program that replaces it after an upgrade.
//!
//! The launcher executes the new program in its own process, so its children stay its children. The
//! new program gets this state in a file in memory, and finds the descriptors open under the same
//! numbers.

use std::fs::File;
use std::io::{self, Read};

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields};
use bellwether_base::ident::{Instance, RunId};
use bellwether_sys::{file, process};

use crate::process::caller::SavedCaller;
use crate::process::children::SavedChild;
use crate::process::leftovers::RunWithLeftovers;
use crate::process::tracker::TrackedRun;
use crate::rights::AgentIds;
use crate::spool::SpoolLimits;
use crate::table::slot::RunSlot;

/// The format that a launcher of 0.7.0 writes while no call is open.
const FORMAT_WITHOUT_CALLERS: u32 = 3;

/// The state that a launcher passes on in an upgrade.
#[derive(Debug)]
pub struct UpgradeState {
    pub(crate) header: Header,
    /// The launcher stays the same for its agent.
    pub(crate) instance: Instance,
    /// The table.
    pub(crate) slots: Vec<(RunId, RunSlot)>,
    pub(crate) children: Vec<SavedChild>,
    /// The descriptor with the lock of the data directory.
    pub(crate) lock: u32,
    /// The socket for agents.
    pub(crate) listener: u32,
    /// The soft limit on descriptors with which jobs start.
    pub(crate) descriptors_soft: u64,
    /// Their hard limit.
    pub(crate) descriptors_hard: u64,
    /// The user and the group of the agent, if there is a policy.
    pub(crate) agent: Option<AgentIds>,
    pub(crate) spool: Option<SpoolLimits>,
    /// Whether the table has runs from the file of an earlier launcher.
    pub(crate) has_earlier_ends: bool,
    pub(crate) trailer: Trailer,
}

fields!(UpgradeState {
    header,
    instance,
    slots,
    children,
    lock,
    listener,
    descriptors_soft,
    descriptors_hard,
    agent,
    spool,
    has_earlier_ends,
    trailer,
});

/// The beginning of the state.
#[derive(Debug)]
pub(crate) struct Header {
    /// [`UpgradeState::FORMAT`], or [`FORMAT_WITHOUT_CALLERS`].
    pub(crate) format: u32,
    pub(crate) kills_leftovers: Vec<RunId>,
    pub(crate) leftovers: Vec<(RunId, RunWithLeftovers)>,
    pub(crate) callers: Vec<SavedCaller>,
}

impl Codec for Header {
    fn encode(&self, out: &mut Encoder) {
        out.put(&self.format).put(&self.kills_leftovers).put(&self.leftovers);
        if self.format != FORMAT_WITHOUT_CALLERS {
            out.put(&self.callers);
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let format = input.get()?;
        if ![FORMAT_WITHOUT_CALLERS, UpgradeState::FORMAT].contains(&format) {
            return Err(DecodeError::Invalid("number of its format"));
        }
        let kills_leftovers = input.get()?;
        let leftovers = input.get()?;
        let callers = if format == FORMAT_WITHOUT_CALLERS { Vec::new() } else { input.get()? };
        Ok(Self { format, kills_leftovers, leftovers, callers })
    }
}

/// The end of the state. Empty fields at its end have no bytes.
#[derive(Debug, Default)]
pub(crate) struct Trailer {
    /// What is known about the processes of open runs.
    pub(crate) tracked: Vec<(RunId, TrackedRun)>,
    /// The descriptor of a file in memory with the secrets of open runs, if one has any.
    pub(crate) secrets: Option<u32>,
}

impl Codec for Trailer {
    fn encode(&self, out: &mut Encoder) {
        if let Some(descriptor) = self.secrets {
            out.put(&self.tracked).u32(descriptor);
        } else if !self.tracked.is_empty() {
            out.put(&self.tracked);
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let mut trailer = Self::default();
        if input.remaining() > 0 {
            trailer.tracked = input.get()?;
            if input.remaining() > 0 || trailer.tracked.is_empty() {
                trailer.secrets = Some(input.get()?);
            }
        }
        Ok(trailer)
    }
}

impl UpgradeState {
    /// The number of this format. Raise it with each change of these fields, or of those inside
    /// them: a program that can't read the state does not take over.
    pub const FORMAT: u32 = 4;

    /// Reads the state, as [`UpgradeState::write`] wrote it.
    ///
    /// # Errors
    /// If this program can't take over.
    pub(crate) fn read(mut file: impl Read) -> io::Result<Self> {
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Self::from_bytes(&bytes)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("it {error}")))
    }

    /// Reads the state behind an inherited descriptor.
    ///
    /// # Errors
    /// Those of [`UpgradeState::read`].
    pub(crate) fn read_inherited(descriptor: u32) -> io::Result<Self> {
        Self::read(File::from(process::inherited(descriptor)?))
    }

    /// A file in memory with the state.
    ///
    /// # Errors
    /// Those of memfd_create(2).
    pub(crate) fn write(&self) -> io::Result<File> {
        file::in_memory(&self.to_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_formats_3_and_4_are_read() {
        for (format, lists, is_read) in
            [(2u32, 0, false), (2, 2, false), (3, 2, true), (4, 3, true), (5, 3, false)]
        {
            let bytes = [format.to_bytes(), vec![0; 4 * lists]].concat();
            assert_eq!(Header::from_bytes(&bytes).is_ok(), is_read, "{format}");
        }
    }
}

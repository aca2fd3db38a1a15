//! The records of the runs log, in which a node notes the runs that it was ordered to start. The
//! log prevents a node from starting a run twice, even if the agent, the launcher or the system
//! crashes.

use bellwether_base::codec::{DecodeError, Decoded, Decoder, Encoder, variants};
use bellwether_base::exec::order::{OutputTail, Process};
use bellwether_base::ident::{BootId, Epoch, Instance, RunId};
use bellwether_base::time::Wall;
use bellwether_consensus::journal::UNSYNCED_KIND;

use super::reported_end;
use crate::store::Ending;

/// The version of the payloads. It is written next to the kind.
pub const SCHEMA: u16 = 1;

/// Stands for the launcher of a run from before the last boot of the host.
pub(super) const BEFORE_BOOT: Instance = Instance(u64::MAX);

/// One record of the runs log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunsRecord {
    /// From here on, the node refuses orders of a lower epoch.
    Epoch(Epoch),
    /// The node has accepted the order to start the run. It sends the order to this launcher only
    /// after this record is on disk.
    Accepted {
        /// The run.
        run: RunId,
        /// The launcher.
        instance: Instance,
    },
    /// The run has a process. The record is written at once, but needs no sync: only the end of the
    /// system can lose it, and the process does not survive that.
    Spawned {
        /// The run.
        run: RunId,
        /// The launcher that has started it.
        instance: Instance,
        /// The process.
        process: Process,
        /// When it was started.
        started: Wall,
    },
    /// The run has ended. The launcher may forget it once this record is on disk.
    Exited {
        /// The run.
        run: RunId,
        /// How it has ended.
        ending: Ending,
        /// The end of its output.
        tail: Vec<u8>,
    },
    /// The node forgets the run: its end is committed, or it has never started.
    Forgotten {
        /// The run.
        run: RunId,
    },
}

variants!(RunsRecord "kind" {
    Epoch = 1 "epoch" (epoch),
    Accepted = 2 "accepted" { run, instance },
    Spawned = 3 "spawned" { run, instance, process as .., started },
    Exited = 4 "exited" { run, ending: reported_end as .., tail: OutputTail as (tail.show()) },
    Forgotten = 5 "forgotten" { run },
});

impl RunsRecord {
    /// Notes whether a reboot has ended the open run of this record. `is_earlier` tells that for
    /// the boot of a process. A power failure can lose the process, and then only `is_log_earlier`
    /// is known: whether the whole log was written before this boot.
    pub fn note_reboot(&mut self, is_earlier: &dyn Fn(BootId) -> bool, is_log_earlier: bool) {
        match self {
            Self::Accepted { instance, .. } if is_log_earlier => *instance = BEFORE_BOOT,
            Self::Spawned { instance, process, .. } if is_earlier(process.boot) => {
                *instance = BEFORE_BOOT;
            }
            Self::Epoch(_)
            | Self::Accepted { .. }
            | Self::Spawned { .. }
            | Self::Exited { .. }
            | Self::Forgotten { .. } => {}
        }
    }

    /// Whether the runs log syncs for this record.
    pub fn needs_sync(&self) -> bool {
        self.kind() != UNSYNCED_KIND
    }

    /// Its payload.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Encoder::new();
        self.encode_fields(&mut out);
        out.take()
    }

    /// Reads the record of `kind`.
    ///
    /// # Errors
    /// When schema or kind is unknown, or the payload is not one of that kind.
    pub fn decode(kind: u8, schema: u16, payload: &[u8]) -> Decoded<Self> {
        if schema != SCHEMA {
            return Err(DecodeError::Invalid("schema"));
        }
        let mut input = Decoder::new(payload);
        let record = Self::decode_fields(kind, &mut input)?;
        input.finish().map(|()| record)
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::{Index, NodeId};

    use super::*;
    use crate::store::{FinalState, Reason};

    #[test]
    fn every_record_is_decoded_as_it_was_encoded_and_other_lengths_are_refused() {
        let run = RunId { group: Index(9), node: NodeId::new(3).unwrap(), attempt: 2 };
        let instance = Instance(77);
        let process = Process { pid: 5, start_ticks: 6, boot: BootId(7) };
        let ending = Ending::decided(FinalState::Lost, Reason::LauncherGone, Wall(8));
        for record in [
            RunsRecord::Epoch(Epoch(4)),
            RunsRecord::Accepted { run, instance },
            RunsRecord::Spawned { run, instance, process, started: Wall(1) },
            RunsRecord::Exited { run, ending, tail: b"out".to_vec() },
            RunsRecord::Forgotten { run },
        ] {
            assert_eq!(record.needs_sync(), !matches!(record, RunsRecord::Spawned { .. }));
            let kind = record.kind();
            let bytes = record.encode();
            assert_eq!(RunsRecord::decode(kind, SCHEMA, &bytes), Ok(record));
            for end in 0..bytes.len() {
                assert!(RunsRecord::decode(kind, SCHEMA, &bytes[..end]).is_err());
            }
            let longer = [bytes.as_slice(), &[0]].concat();
            assert!(RunsRecord::decode(kind, SCHEMA, &longer).is_err());
        }
        assert!(RunsRecord::decode(6, SCHEMA, &[]).is_err());
        assert!(RunsRecord::decode(1, SCHEMA + 1, &[0; 8]).is_err());
    }
}

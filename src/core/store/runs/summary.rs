//! The summary of an ended run in 64 bytes. A normal history has a million of them.
//!
//! A summary has the same layout in memory and in a snapshot. Times and sizes have fewer bits than
//! elsewhere; a value out of range is replaced by the nearest one that fits. Wall times are exact
//! for more than 4,000 years before and after 1970, durations up to 34 years, and output sizes up
//! to 256 TiB. Resident memory is stored in KiB, as wait4(2) measures it.
//!
//! | bytes | field |
//! |---|---|
//! | 8 | group |
//! | 6 | due time, or the time of the claim if there is no due time, in milliseconds |
//! | 6, 6 | started, finished |
//! | 5, 5 | duration, processor time |
//! | 4, 6 | resident memory, size of the output |
//! | 4, 3 | node, attempt |
//! | 4 | index of the record that ended the run, minus the group; 0 when there is no record |
//! | 4 | exit code, signal or errno |
//! | 1 | final state, trigger, whether there is a due time; in memory also whether it was retried |
//! | 1, 1 | reason and type of the number above; stage of a failed start, or cause of a miss |

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder};
use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};

use super::fires::{Execution, Run, RunState};
use crate::store::record::{Ending, FinalState, FireTrigger, Reason};

/// Length of a summary, in bytes.
pub(super) const SUMMARY_BYTES: usize = 64;

const KIB: u64 = 1_024;
/// The latest due time that fits, in seconds since 1970. The earliest is the negative of it.
const DUE_MAX: i64 = (1 << 47) / 1_000 - 1;
/// Offset of the duration, of the node id, which the attempt follows, of the record, and of the
/// final state.
const DURATION_AT: usize = 26;
const NODE_AT: usize = 46;
const RECORD_AT: usize = 53;
const STATE_AT: usize = 61;
/// The type of the number: an exit code or a signal.
const EXIT_CODE: u8 = 1;
const SIGNAL: u8 = 2;
/// The bit that is set for the reasons from 16 on, above the type of the number.
const HIGH_REASON: u8 = 64;
/// The bit at [`STATE_AT`] that a snapshot does not have, because it follows from the other runs.
const RETRIED: u8 = 128;

/// An ended run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::store) struct Summary([u8; SUMMARY_BYTES]);

impl Summary {
    /// The summary of `execution`, which ended with `ending`.
    pub(in crate::store) fn new(execution: &Execution, ending: &Ending) -> Self {
        let mut bytes = [0; SUMMARY_BYTES];
        let Execution { group, due, claimed, trigger, run } = *execution;
        let reason = ending.reason.map_or(0, |reason| reason.kind());
        let stage = match ending.reason {
            Some(Reason::Process(failure)) => failure.to_numbers().0,
            Some(Reason::Lock(miss)) => miss.kind(),
            Some(Reason::Unable(cause)) => cause.kind(),
            Some(Reason::Hindered(cause)) => cause.kind(),
            Some(Reason::Unit(failure)) => failure.kind(),
            _ => 0,
        };
        let (kind, number) = match (ending.reason, ending.signal, ending.exit_code) {
            (Some(Reason::Process(failure)), ..) => (0, failure.to_numbers().1),
            (Some(Reason::Lock(_) | Reason::Unable(_) | Reason::Hindered(_)), ..) => (0, 0),
            (_, Some(signal), _) => (SIGNAL, signal),
            (_, None, Some(code)) => (EXIT_CODE, code),
            (_, None, None) => (0, 0),
        };
        let behind = run.record.0.saturating_sub(group.0);
        let mut out = Cells { bytes: &mut bytes, at: 0 };
        out.put(8, group.0);
        let due_at = due.map(|due| Second(due.0.clamp(-DUE_MAX, DUE_MAX)).wall());
        out.put_signed(6, due_at.unwrap_or(claimed).0);
        out.put_signed(6, ending.started.0);
        out.put_signed(6, ending.finished.0);
        out.put(5, ending.duration_ms);
        out.put(5, ending.cpu_ms);
        out.put(4, ending.max_rss_bytes / KIB);
        out.put(6, ending.output_bytes);
        out.put(4, run.node.get().into());
        out.put(3, run.attempt.into());
        // If the record is too far from the claim to be stored, the output counts as missing.
        out.put(4, if u32::try_from(behind).is_ok() { behind } else { 0 });
        out.put_signed(4, number.into());
        let has_due = u8::from(due.is_some());
        let retried = if run.retried { RETRIED } else { 0 };
        out.put(1, (ending.end.kind() | trigger.kind() << 3 | has_due << 6 | retried).into());
        let high = if reason >= 16 { HIGH_REASON } else { 0 };
        out.put(1, (reason & 15 | kind << 4 | high).into());
        out.put(1, stage.into());
        Self(bytes)
    }

    /// Index of the claim record.
    pub(in crate::store) fn group(&self) -> Index {
        Index(Reader { bytes: &self.0, at: 0 }.take(8))
    }

    /// The id of the run, by which summaries are sorted. Decodes nothing else.
    pub(in crate::store) fn id(&self) -> RunId {
        let mut input = Reader { bytes: &self.0, at: NODE_AT };
        let node = input.take(4) as u32;
        let attempt = input.take(3) as u32;
        let Some(node) = NodeId::new(node) else { unreachable!("a summary has a node id") };
        RunId { group: self.group(), node, attempt }
    }

    /// Index of the record that ended the run, or of its claim. Decodes nothing else.
    pub(super) fn record(&self) -> Index {
        let behind = Reader { bytes: &self.0, at: RECORD_AT }.take(4);
        Index(self.group().0.saturating_add(behind))
    }

    /// How long the run took, in milliseconds, if it has succeeded. Decodes nothing else.
    pub(in crate::store) fn success_ms(&self) -> Option<u64> {
        let has_succeeded = self.0[STATE_AT] & 7 == FinalState::Succeeded.kind();
        has_succeeded.then(|| Reader { bytes: &self.0, at: DURATION_AT }.take(5))
    }

    /// Sets whether another attempt has followed the run.
    pub(super) fn set_retried(&mut self, is_retried: bool) {
        self.0[STATE_AT] &= !RETRIED;
        if is_retried {
            self.0[STATE_AT] |= RETRIED;
        }
    }

    /// The run, for display.
    pub(in crate::store) fn execution(&self) -> Execution {
        match self.unpack() {
            Ok(execution) => execution,
            Err(_) => unreachable!("a summary encodes a valid execution"),
        }
    }

    fn unpack(&self) -> Result<Execution, DecodeError> {
        let mut input = Reader { bytes: &self.0, at: 0 };
        let group = Index(input.take(8));
        let at = Wall(input.take_signed(6));
        let started = Wall(input.take_signed(6));
        let finished = Wall(input.take_signed(6));
        let duration_ms = input.take(5);
        let cpu_ms = input.take(5);
        let rss_kib = input.take(4);
        let output_bytes = input.take(6);
        let node = input.take(4);
        let attempt = input.take(3);
        let behind = input.take(4);
        let number = input.take_signed(4) as i32;
        let codes = input.take(1) as u8;
        let reason = input.take(1) as u8;
        let stage = input.take(1) as u8;
        let number_is = |kind| (reason >> 4 & 3 == kind).then_some(number);
        let [a, b, c, d] = number.to_le_bytes();
        let high = if reason & HIGH_REASON != 0 { 16 } else { 0 };
        let reason = match reason & 15 | high {
            0 => None,
            kind => Some(Reason::decode_fields(kind, &mut Decoder::new(&[stage, a, b, c, d]))?),
        };
        let ending = Ending {
            end: FinalState::from_bytes(&[codes & 7])?,
            reason,
            exit_code: number_is(EXIT_CODE),
            signal: number_is(SIGNAL),
            started,
            finished,
            duration_ms,
            cpu_ms,
            max_rss_bytes: rss_kib * KIB,
            output_bytes,
        };
        let node = NodeId::new(node as u32).ok_or(DecodeError::Invalid("node id"))?;
        let record = Index(if behind == 0 { 0 } else { group.0.saturating_add(behind) });
        let retried = codes & RETRIED != 0;
        Ok(Execution {
            group,
            due: if codes & 64 != 0 { Some(at.second()) } else { None },
            claimed: at,
            trigger: FireTrigger::from_bytes(&[codes >> 3 & 7])?,
            run: Run { record, retried, ..Run::new(node, attempt as u32, RunState::Ended(ending)) },
        })
    }
}

impl Codec for Summary {
    fn encode(&self, out: &mut Encoder) {
        let mut stored = *self;
        stored.set_retried(false);
        out.raw(&stored.0);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let summary = Self(input.array()?);
        let execution = summary.unpack()?;
        match execution.run.state {
            // Each summary has only one valid encoding.
            _ if execution.run.retried => Err(DecodeError::Invalid("summary")),
            RunState::Ended(ending) if Self::new(&execution, &ending) == summary => Ok(summary),
            RunState::Ended(_) | RunState::Open | RunState::Queued(_) => {
                Err(DecodeError::Invalid("summary"))
            }
        }
    }
}

impl std::fmt::Debug for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.unpack().fmt(f)
    }
}

/// Writes little-endian numbers of any width one after the other.
struct Cells<'a> {
    bytes: &'a mut [u8; SUMMARY_BYTES],
    at: usize,
}

impl Cells<'_> {
    /// Writes `value` in `width` bytes, or the largest number that fits.
    fn put(&mut self, width: usize, value: u64) {
        let value = value.min(u64::MAX >> (64 - 8 * width));
        self.bytes[self.at..self.at + width].copy_from_slice(&value.to_le_bytes()[..width]);
        self.at += width;
    }

    fn put_signed(&mut self, width: usize, value: i64) {
        let max = i64::MAX >> (64 - 8 * width);
        let value = value.clamp(-max - 1, max);
        self.bytes[self.at..self.at + width].copy_from_slice(&value.to_le_bytes()[..width]);
        self.at += width;
    }
}

struct Reader<'a> {
    bytes: &'a [u8; SUMMARY_BYTES],
    at: usize,
}

impl Reader<'_> {
    fn take(&mut self, width: usize) -> u64 {
        let mut bytes = [0; 8];
        bytes[..width].copy_from_slice(&self.bytes[self.at..self.at + width]);
        self.at += width;
        u64::from_le_bytes(bytes)
    }

    fn take_signed(&mut self, width: usize) -> i64 {
        let unused = 64 - 8 * width;
        ((self.take(width) << unused) as i64) >> unused
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::StartStage;

    use super::*;
    use crate::store::{Hindrance, Impairment, LockMiss};

    fn execution(ending: Ending) -> Execution {
        let node = NodeId::new(u32::MAX).unwrap();
        let run = Run { record: Index(60), ..Run::new(node, 3, RunState::Ended(ending)) };
        let due = Some(Second(1_780_272_000));
        let claimed = Wall(1_780_272_000_000);
        Execution { group: Index(50), due, claimed, trigger: FireTrigger::Catchup, run }
    }

    fn usual() -> Ending {
        Ending {
            end: FinalState::Failed,
            reason: None,
            exit_code: Some(-1),
            signal: None,
            started: Wall(1_780_272_000_123),
            finished: Wall(1_780_272_009_999),
            duration_ms: 9_876,
            cpu_ms: 5_432,
            max_rss_bytes: 3_333 * KIB,
            output_bytes: 1 << 40,
        }
    }

    #[test]
    fn values_in_range_survive_encoding() {
        for ending in [
            usual(),
            Ending { end: FinalState::Succeeded, exit_code: Some(0), ..usual() },
            Ending { exit_code: None, signal: Some(9), end: FinalState::Killed, ..usual() },
            Ending { exit_code: None, started: Wall(-5), end: FinalState::Lost, ..usual() },
            Ending::decided(
                FinalState::Failed,
                Reason::start_failed(StartStage::Exec, -2),
                Wall(9),
            ),
            Ending::decided(FinalState::Missed, Reason::DeadlinePassed, Wall(9)),
            Ending::decided(FinalState::Skipped, Reason::Overlap, Wall(9)),
            Ending::decided(FinalState::Lost, Reason::LauncherGone, Wall(9)),
            Ending::decided(FinalState::Lost, Reason::Untraceable, Wall(9)),
            Ending::decided(FinalState::Lost, Reason::StoreReplaced, Wall(9)),
            Ending::decided(FinalState::Missed, Reason::Unreachable, Wall(9)),
            Ending::decided(FinalState::Missed, Reason::Drained, Wall(9)),
            Ending::decided(FinalState::Missed, Reason::Unable(Impairment::NoLauncher), Wall(9)),
            Ending::decided(FinalState::Missed, Reason::Hindered(Hindrance::Pause), Wall(9)),
            Ending::decided(FinalState::Skipped, Reason::JobDeleted, Wall(9)),
            Ending::decided(FinalState::Missed, Reason::Lock(LockMiss::Timeout), Wall(9)),
            Ending::decided(FinalState::Missed, Reason::Lock(LockMiss::QueueFull), Wall(9)),
        ] {
            let mut whole = execution(ending);
            for record in [Index(60), Index(0)] {
                whole.run.record = record;
                let summary = Summary::new(&whole, &ending);
                assert_eq!(summary.execution(), whole);
                assert_eq!(Summary::from_bytes(&summary.0).as_ref(), Ok(&summary));
                assert_eq!((summary.group(), summary.id()), (whole.group, whole.id()));
                let has_succeeded = ending.end == FinalState::Succeeded;
                assert_eq!(summary.success_ms(), has_succeeded.then_some(ending.duration_ms));
            }
            (whole.due, whole.trigger) = (None, FireTrigger::Manual);
            assert_eq!(Summary::new(&whole, &ending).execution(), whole);
        }
    }

    #[test]
    fn values_out_of_range_become_the_nearest_one() {
        let far = Ending {
            started: Wall(i64::MAX),
            finished: Wall(i64::MIN),
            duration_ms: u64::MAX,
            cpu_ms: 1 << 40,
            max_rss_bytes: u64::MAX,
            output_bytes: 1 << 48,
            ..usual()
        };
        let mut whole = execution(far);
        (whole.due, whole.run.attempt) = (Some(Second(i64::MAX)), u32::MAX);
        whole.run.record = Index(50 + (1 << 32));
        let summary = Summary::new(&whole, &far);
        let kept = summary.execution();
        let RunState::Ended(ending) = kept.run.state else { panic!() };
        assert_eq!((ending.started.0, ending.finished.0), ((1 << 47) - 1, -(1 << 47)));
        assert_eq!((ending.duration_ms, ending.cpu_ms), ((1 << 40) - 1, (1 << 40) - 1));
        assert_eq!(ending.max_rss_bytes, u64::from(u32::MAX) * KIB);
        assert_eq!(ending.output_bytes, (1 << 48) - 1);
        assert_eq!((kept.run.attempt, kept.run.record), ((1 << 24) - 1, Index(0)));
        assert_eq!(Summary::new(&kept, &ending), summary);
        assert_eq!(Summary::from_bytes(&summary.0), Ok(summary));
    }

    #[test]
    fn invalid_summaries_are_refused() {
        let good = Summary::new(&execution(usual()), &usual()).0;
        for (at, byte) in [(61, 7), (61, 0x3f), (61, 0xff), (62, 7), (62, 0x30), (63, 1)] {
            let mut bad = good;
            bad[at] = byte;
            assert!(Summary::from_bytes(&bad).is_err(), "byte {at} is {byte}");
        }
        let mut no_node = good;
        no_node[NODE_AT..NODE_AT + 4].fill(0);
        assert!(Summary::from_bytes(&no_node).is_err(), "no node");
        assert!(Summary::from_bytes(&good[1..]).is_err());
    }
}

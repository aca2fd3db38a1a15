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
//! | 4 | exit code, signal or errno; or 2 bytes each for the exit code and the HTTP status |
//! | 1 | final state, trigger, whether there is a due time; in memory also whether it was retried |
//! | 1, 1 | reason and type of the number above; stage of a failed start, or cause of a miss |

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder};
use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_job::fields::http::STATUSES;

use super::fires::{Execution, Run, RunState};
use crate::store::record::{Ending, FinalState, FireTrigger, Reason};

/// Length of a summary, in bytes.
pub(super) const SUMMARY_BYTES: usize = 64;

const KIB: u64 = 1_024;
/// The latest due time that fits, in seconds since 1970. The earliest is the negative of it.
const DUE_MAX: i64 = (1 << 47) / 1_000 - 1;

// The offsets of the fields that are read alone.
const DURATION_AT: usize = 26;
const NODE_AT: usize = 46;
const STATE_AT: usize = 61;

// The bits of the state byte.
const END_MASK: u8 = 0b0000_0111;
const TRIGGER_MASK: u8 = 0b0011_1000;
const TRIGGER_SHIFT: u8 = 3;
const HAS_DUE: u8 = 0b0100_0000;
/// A snapshot does not have this bit, because it follows from the other runs.
const RETRIED: u8 = 0b1000_0000;

// The bits of the reason byte. The upper two bits of the reason came later, so they stand apart.
const LOW_REASON_MASK: u8 = 0b0000_1111;
const NUMBER_TYPE_MASK: u8 = 0b0011_0000;
const IS_EXIT_CODE: u8 = 0b0001_0000;
const IS_SIGNAL: u8 = 0b0010_0000;
const IS_RESPONSE: u8 = 0b0011_0000;
const HIGH_REASON_MASK: u8 = 0b1100_0000;
const HIGH_REASON_SHIFT: u8 = 2;

/// An ended run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::store) struct Summary([u8; SUMMARY_BYTES]);

impl Summary {
    /// The summary of `execution`, which ended with `ending`.
    pub(in crate::store) fn new(execution: &Execution, ending: &Ending) -> Self {
        let Execution { group, due, claimed, trigger, run } = *execution;
        let scheduled_for = match due {
            Some(due) => Second(due.0.clamp(-DUE_MAX, DUE_MAX)).wall(),
            None => claimed,
        };
        // If the record is too far from the claim to be stored, the output counts as missing.
        let record_offset = u32::try_from(run.record.0.saturating_sub(group.0)).unwrap_or(0);
        let mut state = ending.end.kind() | (trigger.kind() << TRIGGER_SHIFT);
        if due.is_some() {
            state |= HAS_DUE;
        }
        if run.retried {
            state |= RETRIED;
        }
        let cause = PackedCause::of(ending);

        let mut bytes = [0; SUMMARY_BYTES];
        let mut out = Writer { bytes: &mut bytes, at: 0 };
        out.put(8, group.0);
        out.put_signed(6, scheduled_for.0);
        out.put_signed(6, ending.started.0);
        out.put_signed(6, ending.finished.0);
        out.put(5, ending.duration_ms);
        out.put(5, ending.cpu_ms);
        out.put(4, ending.max_rss_bytes / KIB);
        out.put(6, ending.output_bytes);
        out.put(4, run.node.get().into());
        out.put(3, run.attempt.into());
        out.put(4, record_offset.into());
        out.put_signed(4, cause.number.into());
        out.put(1, state.into());
        out.put(1, cause.reason_byte.into());
        out.put(1, cause.detail.into());
        Self(bytes)
    }

    /// Index of the claim record.
    pub(in crate::store) fn group(&self) -> Index {
        Index(SummaryReader { bytes: &self.0, at: 0 }.take(8))
    }

    /// The id of the run, by which summaries are sorted. Decodes nothing else.
    pub(in crate::store) fn id(&self) -> RunId {
        let mut input = SummaryReader { bytes: &self.0, at: NODE_AT };
        let node = input.take(4) as u32;
        let attempt = input.take(3) as u32;
        let Some(node) = NodeId::new(node) else { unreachable!("a summary has a node id") };
        RunId { group: self.group(), node, attempt }
    }

    /// How long the run took, in milliseconds, if it has succeeded. Decodes nothing else.
    pub(in crate::store) fn success_ms(&self) -> Option<u64> {
        if self.0[STATE_AT] & END_MASK != FinalState::Succeeded.kind() {
            return None;
        }
        Some(SummaryReader { bytes: &self.0, at: DURATION_AT }.take(5))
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
        let mut input = SummaryReader { bytes: &self.0, at: 0 };
        let group = Index(input.take(8));
        let scheduled_for = Wall(input.take_signed(6));
        let started = Wall(input.take_signed(6));
        let finished = Wall(input.take_signed(6));
        let duration_ms = input.take(5);
        let cpu_ms = input.take(5);
        let rss_kib = input.take(4);
        let output_bytes = input.take(6);
        let node = input.take(4) as u32;
        let attempt = input.take(3) as u32;
        let record_offset = input.take(4);
        let number = input.take_signed(4) as i32;
        let state = input.take(1) as u8;
        let reason_byte = input.take(1) as u8;
        let detail = input.take(1) as u8;

        let cause = PackedCause { reason_byte, detail, number };
        let (exit_code, http_status) = match cause.number_if(IS_RESPONSE) {
            Some(both) => (Some(both & 0xff), Some((both >> 16) as u16)),
            None => (cause.number_if(IS_EXIT_CODE), None),
        };
        if http_status.is_some_and(|status| !STATUSES.contains(&status)) {
            return Err(DecodeError::Invalid("HTTP status"));
        }
        let ending = Ending {
            reason: cause.reason()?,
            end: FinalState::from_bytes(&[state & END_MASK])?,
            exit_code,
            http_status,
            signal: cause.number_if(IS_SIGNAL),
            started,
            finished,
            duration_ms,
            cpu_ms,
            max_rss_bytes: rss_kib * KIB,
            output_bytes,
        };
        let node = NodeId::new(node).ok_or(DecodeError::Invalid("node id"))?;
        let mut run = Run::new(node, attempt, RunState::Ended(ending));
        run.retried = state & RETRIED != 0;
        if record_offset != 0 {
            run.record = Index(group.0.saturating_add(record_offset));
        }
        Ok(Execution {
            group,
            due: if state & HAS_DUE != 0 { Some(scheduled_for.second()) } else { None },
            claimed: scheduled_for,
            trigger: FireTrigger::from_bytes(&[(state & TRIGGER_MASK) >> TRIGGER_SHIFT])?,
            run,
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
        // Each summary has only one valid encoding.
        if let RunState::Ended(ending) = execution.run.state
            && !execution.run.retried
            && Self::new(&execution, &ending) == summary
        {
            return Ok(summary);
        }
        Err(DecodeError::Invalid("summary"))
    }
}

impl std::fmt::Debug for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.unpack().fmt(f)
    }
}

/// The reason and the exit status of an [`Ending`], as a summary stores them.
struct PackedCause {
    /// The number of the reason, 0 if there is none, and the type of `number`.
    reason_byte: u8,
    /// The first field of the reason: the stage of a failed start, or the cause of a miss.
    detail: u8,
    /// The exit code, the signal or the errno(3).
    number: i32,
}

impl PackedCause {
    fn of(ending: &Ending) -> Self {
        let mut packed = Self { reason_byte: 0, detail: 0, number: 0 };
        let Some(reason) = ending.reason else { return packed.with_status(ending) };
        let kind = reason.kind();
        packed.reason_byte =
            kind & LOW_REASON_MASK | (kind << HIGH_REASON_SHIFT) & HIGH_REASON_MASK;
        match reason {
            Reason::Process(failure) => {
                let (stage, errno) = failure.to_numbers();
                Self { detail: stage, number: errno, ..packed }
            }
            Reason::Lock(miss) => Self { detail: miss.kind(), ..packed },
            Reason::Unable(cause) => Self { detail: cause.kind(), ..packed },
            Reason::Hindered(cause) => Self { detail: cause.kind(), ..packed },
            Reason::Parent(result) => Self { detail: result.kind(), ..packed },
            Reason::FullNode(limit) => {
                let [low, high] = limit.to_le_bytes();
                Self { detail: low, number: high.into(), ..packed }
            }
            Reason::Unit(failure) => Self { detail: failure.kind(), ..packed }.with_status(ending),
            _ => packed.with_status(ending),
        }
    }

    fn with_status(mut self, ending: &Ending) -> Self {
        if let Some(signal) = ending.signal {
            self.reason_byte |= IS_SIGNAL;
            self.number = signal;
        } else if let Some((code, status)) = ending.exit_code.zip(ending.http_status) {
            self.reason_byte |= IS_RESPONSE;
            self.number = code | i32::from(status) << 16;
        } else if let Some(code) = ending.exit_code {
            self.reason_byte |= IS_EXIT_CODE;
            self.number = code;
        }
        self
    }

    fn reason(&self) -> Decoded<Option<Reason>> {
        let high = (self.reason_byte & HIGH_REASON_MASK) >> HIGH_REASON_SHIFT;
        let kind = high | self.reason_byte & LOW_REASON_MASK;
        if kind == 0 {
            return Ok(None);
        }
        // The fields as a record has them. Each reason reads as many as it has.
        let [a, b, c, d] = self.number.to_le_bytes();
        let fields = [self.detail, a, b, c, d];
        Reason::decode_fields(kind, &mut Decoder::new(&fields)).map(Some)
    }

    /// `number`, if it has this type.
    fn number_if(&self, number_type: u8) -> Option<i32> {
        if self.reason_byte & NUMBER_TYPE_MASK == number_type { Some(self.number) } else { None }
    }
}

/// Writes little-endian numbers of any width one after the other.
struct Writer<'a> {
    bytes: &'a mut [u8; SUMMARY_BYTES],
    at: usize,
}

impl Writer<'_> {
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

/// Reads what a [`Writer`] has written.
struct SummaryReader<'a> {
    bytes: &'a [u8; SUMMARY_BYTES],
    at: usize,
}

impl SummaryReader<'_> {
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
            http_status: None,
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
            Ending { exit_code: Some(0), http_status: Some(100), ..usual() },
            Ending {
                reason: Some(Reason::FinalStatus),
                exit_code: Some(255),
                http_status: Some(999),
                ..usual()
            },
            Ending { exit_code: None, signal: Some(9), end: FinalState::Killed, ..usual() },
            Ending { exit_code: None, started: Wall(-5), end: FinalState::Lost, ..usual() },
            Ending::decided(
                FinalState::Failed,
                Reason::start_failed(StartStage::Exec, -2),
                Wall(9),
            ),
            Ending::decided(FinalState::Missed, Reason::DeadlinePassed, Wall(9)),
            Ending::decided(FinalState::Missed, Reason::FullNode(10_000), Wall(9)),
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

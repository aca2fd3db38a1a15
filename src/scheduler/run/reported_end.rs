//! The bytes of the end of a run in the runs log, and in a report to the leader.
//!
//! In this format, a reason that explains the exit status is written as a failed start,
//! with the status in place of the errno(3).

use bellwether_base::codec::{DecodeError, Decoded, Decoder, Encoder};
use bellwether_base::exec::order::AbnormalEnd;

use crate::store::{Ending, FinalState, ProcessFailure, Reason};

pub(super) fn encode(ending: &Ending, out: &mut Encoder) {
    out.put(&packed(*ending));
}

pub(super) fn decode(input: &mut Decoder<'_>) -> Decoded<Ending> {
    input.get().map(unpacked)
}

/// The same format in a message, which must have only one encoding.
pub(super) enum ExactEnd {}

impl ExactEnd {
    pub(super) fn encode(ending: &Ending, out: &mut Encoder) {
        encode(ending, out);
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Decoded<Ending> {
        let sent = input.get()?;
        let ending = unpacked(sent);
        if packed(ending) == sent { Ok(ending) } else { Err(DecodeError::Invalid("end of a run")) }
    }
}

fn packed(ending: Ending) -> Ending {
    let (stage, _) = match ending.reason {
        Some(Reason::MemoryLimit) => AbnormalEnd::MemoryLimit.to_numbers(),
        Some(Reason::OutOfMemory) => AbnormalEnd::OutOfMemory.to_numbers(),
        Some(Reason::Unit(failure)) => AbnormalEnd::Unit(failure).to_numbers(),
        _ => return ending,
    };
    let status = ending.exit_code.or(ending.signal.map(i32::saturating_neg)).unwrap_or(0);
    let reason = Some(Reason::Process(ProcessFailure::from_numbers(stage, status)));
    Ending { reason, exit_code: None, signal: None, ..ending }
}

fn unpacked(ending: Ending) -> Ending {
    let Some(Reason::Process(failure)) = ending.reason else { return ending };
    let (stage, status) = failure.to_numbers();
    let reason = match AbnormalEnd::from_numbers(stage, 0) {
        Some(AbnormalEnd::MemoryLimit) => Some(Reason::MemoryLimit),
        Some(AbnormalEnd::OutOfMemory) => Some(Reason::OutOfMemory),
        Some(AbnormalEnd::Unit(failure)) => Some(Reason::Unit(failure)),
        Some(_) | None => return ending,
    };
    if ending.end == FinalState::Lost {
        Ending { reason, ..ending }
    } else if status >= 0 {
        Ending { reason, exit_code: Some(status), ..ending }
    } else {
        Ending { reason, signal: Some(status.saturating_neg()), ..ending }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::codec::Codec;
    use bellwether_base::exec::unit::UnitFailure;
    use bellwether_base::ident::{Index, NodeId, RunId};
    use bellwether_base::time::Wall;

    use super::*;
    use crate::store::{Finished, Record};

    fn stored_as(stage: u8, errno: i32) -> Reason {
        Reason::Process(ProcessFailure::from_numbers(stage, errno))
    }

    #[test]
    fn the_status_and_the_reason_are_kept() {
        let failed = Ending::decided(FinalState::Failed, Reason::Killed, Wall(0));
        let run = RunId { group: Index(1), node: NodeId::new(1).unwrap(), attempt: 1 };
        let schema_of = |ending| Record::Finished(Finished { run, ending, tail: vec![] }).schema();
        for (stage, reason, schema) in [
            (11, Reason::MemoryLimit, 7),
            (12, Reason::OutOfMemory, 7),
            (32, Reason::Unit(UnitFailure::NoSystemd), 10),
            (41, Reason::Unit(UnitFailure::Timeout), 10),
        ] {
            for (exit_code, signal, status) in
                [(Some(137), None, 137), (Some(0), None, 0), (None, Some(9), -9)]
            {
                let ending = Ending { reason: Some(reason), exit_code, signal, ..failed };
                let mut out = Encoder::new();
                encode(&ending, &mut out);
                let bytes = out.into_bytes();
                let sent = Ending::from_bytes(&bytes).unwrap();
                assert_eq!(sent.reason, Some(stored_as(stage, status)));
                assert_eq!(schema_of(sent), 1);
                assert_eq!(decode(&mut Decoder::new(&bytes)), Ok(ending));
                assert_eq!(schema_of(ending), schema);
            }
        }
        let other = Ending { reason: Some(stored_as(7, 2)), ..failed };
        assert_eq!(unpacked(packed(other)), other);
        let lost = Ending::decided(FinalState::Lost, Reason::Unit(UnitFailure::Unknown), Wall(0));
        assert_eq!(unpacked(packed(lost)), lost);
    }
}

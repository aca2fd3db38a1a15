//! The end of a run that has lacked memory, on its way from the worker to the journal.
//!
//! A worker does not know which reasons its leader can read. So it reports a failed stage, which
//! leaders of all versions accept, with the exit status in place of the errno(3). The leader turns
//! that into a reason of its own.

use bellwether_base::exec::order::StartStage;

use crate::store::{Ending, FinalState, MEMORY_SCHEMA, Reason};

const REASONS: [(StartStage, Reason); 2] = [
    (StartStage::MemoryLimit, Reason::MemoryLimit),
    (StartStage::OutOfMemory, Reason::OutOfMemory),
];

/// The report of a run that has ended with `ending` because of `stage`.
pub(super) fn pack(ending: Ending, stage: StartStage) -> Ending {
    let status = ending.exit_code.or(ending.signal.map(i32::saturating_neg)).unwrap_or(0);
    let reason = Some(Reason::StartFailed(stage.kind(), status));
    Ending { end: FinalState::Failed, reason, exit_code: None, signal: None, ..ending }
}

/// The end to record for a report, if all servers read `schema`.
pub fn unpack(ending: Ending, schema: u16) -> Ending {
    let Some(Reason::StartFailed(kind, status)) = ending.reason else { return ending };
    let Some((_, reason)) = REASONS.iter().find(|(stage, _)| stage.kind() == kind) else {
        return ending;
    };
    Ending {
        reason: (schema >= MEMORY_SCHEMA).then_some(*reason),
        exit_code: (status >= 0).then_some(status),
        signal: (status < 0).then(|| status.saturating_neg()),
        ..ending
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::time::Wall;

    use super::*;
    use crate::store::{Finished, Record};

    #[test]
    fn the_status_is_kept_and_the_reason_is_recorded_only_if_all_servers_read_it() {
        let failed = Ending::decided(FinalState::Failed, Reason::Killed, Wall(0));
        let node = bellwether_base::ident::NodeId::new(1).unwrap();
        let run = bellwether_base::ident::RunId {
            group: bellwether_base::ident::Index(1),
            node,
            attempt: 1,
        };
        let schema_of = |ending| Record::Finished(Finished { run, ending, tail: vec![] }).schema();
        for (stage, reason) in REASONS {
            for (exit_code, signal) in [(Some(137), None), (Some(0), None), (None, Some(9))] {
                let ending = Ending { reason: None, exit_code, signal, ..failed };
                let report = pack(ending, stage);
                assert_eq!(schema_of(report), 1);
                assert_eq!(unpack(report, MEMORY_SCHEMA - 1), ending);
                let recorded = unpack(report, MEMORY_SCHEMA);
                assert_eq!(recorded, Ending { reason: Some(reason), ..ending });
                assert_eq!(schema_of(recorded), MEMORY_SCHEMA);
            }
        }
        let other =
            Ending { reason: Some(Reason::StartFailed(StartStage::Exec.kind(), 2)), ..failed };
        assert_eq!(unpack(other, MEMORY_SCHEMA), other);
    }
}

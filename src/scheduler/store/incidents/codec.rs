//! The byte format of incidents in a snapshot.

use std::rc::Rc;

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields, variants};

use super::list::{AddedFacts, Incidents, RANGES_MAX, STREAKS_MAX};
use super::{
    Cause, Closure, FailureStreak, Incident, IncidentEnd, IncidentKind, JOB_ENDED_INCIDENTS_MAX,
    JOB_OPEN_INCIDENTS_MAX, Occurrence, Removed, WorkValues,
};

/// How far a job may exceed [`JOB_OPEN_INCIDENTS_MAX`]: each kind has two shared incidents, one for
/// the default values and one for all other values.
const FOLDED_MAX: usize = 2 * IncidentKind::ALL.len();

// Each incident has an entry of its own, so that no entry is large.
fields!(Incidents { streaks, acknowledged, acknowledged_at, ..Self::default() });
fields!(AddedFacts { first_kill, acknowledged_nodes });
fields!(Incident {
    kind,
    values,
    node,
    opened,
    since,
    first_run,
    due,
    last,
    is_overtaken,
    holds_alert,
    is_inherited,
    end,
    newest_claim,
    lacking
});
fields!(FailureStreak {
    since,
    first_run,
    count,
    more,
    success_before,
    end,
    last_claim,
    last_failure
});
fields!(Occurrence { record, at, due, cause });
fields!(IncidentEnd { record, at, closure });
variants!(IncidentKind "kind of an incident" {
    Failed = 0 "failed",
    Lost = 1 "lost",
    Missed = 2 "missed",
});
variants!(Cause "cause of an incident" { Run = 0 (run), Skip = 1 (reason), Unknown = 2 });
variants!(Closure "end of an incident" {
    Recovered = 0 "recovered" (run),
    Acknowledged = 1 "acknowledged" { author, reason },
    Gone = 2 "ended" (removed),
});
variants!(Removed "end of an incident" { Job = 0, History = 1, Node = 2, Parameter = 3, Time = 4 });

impl Codec for WorkValues {
    fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Defaults => out.u8(0),
            Self::Various => out.u8(1),
            Self::Other(values) => out.u8(2).list(values.iter(), |out, (name, value)| {
                out.put(name).put(value);
            }),
        };
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let invalid = DecodeError::Invalid("list of parameters");
        let values: Vec<(String, String)> = match input.u8()? {
            0 => return Ok(Self::Defaults),
            1 => return Ok(Self::Various),
            2 => input.get()?,
            _ => return Err(invalid),
        };
        if !values.is_sorted_by(|one, next| one.0 < next.0) {
            return Err(invalid);
        }
        Ok(Self::Other(Rc::new(values.into_iter().collect())))
    }
}

impl Incidents {
    /// Adds the next incident of a snapshot. Returns false if an ended one follows an open one.
    pub(in crate::store) fn restore(&mut self, incident: Incident) -> bool {
        let is_in_order = incident.end.is_none() || self.open.is_empty();
        let list = if incident.end.is_some() { &mut self.ended } else { &mut self.open };
        super::list::make_room(list);
        list.push(incident);
        is_in_order
    }

    pub(in crate::store) fn is_sound(&self) -> bool {
        self.open.len() <= JOB_OPEN_INCIDENTS_MAX + FOLDED_MAX
            && self.ended.len() <= JOB_ENDED_INCIDENTS_MAX
            && self.streaks.len() <= STREAKS_MAX
            && self.acknowledged.len() <= RANGES_MAX
            && self.added.acknowledged_nodes.len() <= self.acknowledged.len()
            && self.open.is_sorted_by(|one, next| one.key() < next.key())
            && self.all().all(|incident| incident.lacking.len() <= RANGES_MAX)
            && self.streak().is_some() == self.last_failure().is_some()
    }
}

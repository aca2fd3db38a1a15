//! When each node starts a run of a job with `spread`.

use std::time::Duration;

use bellwether_base::rng::stable_hash;
use bellwether_base::time::Second;
use bellwether_cron::{JobTraits, Schedule, Zone, duration};

use super::{DefinitionError, Spec, SpecReader};

/// How many due times are searched for the shortest interval of a schedule.
const SEARCHED_MAX: usize = 128;

/// The key `spread` of a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Spread(pub Duration);

impl Spread {
    /// That of the definition with the canonical form `stored`; `None` if it has none.
    pub fn of(stored: &[u8]) -> Option<Self> {
        // Few jobs have one, and this search is much faster than reading all keys.
        if !std::str::from_utf8(stored).ok()?.contains(",\"spread\":") {
            return None;
        }
        SpecReader::new(stored).spread().get().map(Self)
    }

    /// How long after each due time of the job `job` the node `node` starts its run, in whole
    /// seconds. It depends on names, so it outlasts a restore. All servers compute it when they
    /// apply a claim, so it must never change.
    pub fn offset(self, job: &str, node: &str) -> Duration {
        let hash = stable_hash(format!("{job}/{node}").as_bytes());
        Duration::from_secs(hash % self.0.as_secs().max(1))
    }
}

/// Refuses a `spread` with which a run could start after the next due time. A change of the clock
/// does not count: it shortens one interval in a year.
pub(super) fn check(spec: &Spec, schedule: &Schedule, now: Second) -> Result<(), DefinitionError> {
    let Some(spread) = spec.spread else { return Ok(()) };
    let traits = JobTraits { zone: &Zone::utc(), name: &spec.name, anchor: now };
    let next = |at: &Second| schedule.next_after(*at, &traits);
    let times: Vec<Second> = std::iter::successors(next(&now), next).take(SEARCHED_MAX).collect();
    let intervals = times.array_windows().map(|&[due, next]| (next - due).unsigned_abs());
    match intervals.min().map(Duration::from_secs) {
        Some(shortest) if shortest < spread => {
            let shortest = duration::format(shortest);
            let why = format!("must be at most {shortest}, the shortest interval of the schedule");
            Err(DefinitionError::new("spread", why))
        }
        Some(_) | None => Ok(()),
    }
}

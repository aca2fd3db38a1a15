//! What serves only the data of older versions.

use bellwether_base::time::Wall;
use bellwether_job::Feature;
use bellwether_scheduler::store::{Incident, Job, State};

/// Whether a leader has dealt with `incident` before the incidents were stored. An upgrade must not
/// raise it again.
pub(crate) fn was_decided(state: &State, job: &Job, incident: &Incident, now: Wall) -> bool {
    // In older schemas, an alert of the job displaces what recipients know of its misses.
    let at = if state.supports(Feature::Outcomes) { incident.last.at } else { incident.since };
    let until = state.notifications().until();
    (incident.is_inherited || !state.stores_incidents())
        && (at..=now).contains(&until)
        && job.silence_at(at).is_none()
}

//! Decides when the alert of a job is sent again, because further nodes have begun to fail.
//!
//! A job has one alert, however many nodes it runs on. Each message about it lists the nodes that
//! fail, so it covers all incidents that have begun before it.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::time::{Second, Wall};
use bellwether_scheduler::store::{Incident, IncidentKind, Job, NotifiedAlert, State, WorkValues};

/// The least time from any message about an alert to such a repetition. Nodes that fail in turn
/// keep the alert open, so the job never counts as unstable.
const REPEAT_AFTER: Duration = Duration::from_hours(1);

/// The failures that have begun since the last message to a recipient.
pub(super) struct FurtherFailures<'a> {
    /// When the recipient is to hear of them.
    pub(super) due: Second,
    /// When the first of them began.
    pub(super) since: Wall,
    pub(super) newest: &'a Incident,
}

impl<'a> FurtherFailures<'a> {
    /// `None` unless one of them has failed `after` times, and is news: no earlier incident that is
    /// still open has the same node, or has begun with the same fire.
    pub(super) fn of(
        state: &State,
        job: &'a Job,
        notified: NotifiedAlert,
        after: u32,
    ) -> Option<Self> {
        // The alert began by the clock of a node, which may be ahead.
        let last_message = notified.at.max(notified.since);
        let is_new = |it: &&Incident| it.since > last_message && !it.is_inherited;
        let new = || node_failures(job).filter(is_new);
        let newest = new().max_by_key(|incident| incident.opened)?;
        let name_of = |incident: &Incident| incident.node.and_then(|node| state.last_name(node));
        let fire_of = |incident: &Incident| incident.first_run.map(|run| run.group);
        let mut known_nodes = BTreeSet::new();
        let mut known_fires = BTreeSet::new();
        for incident in job.incidents().open().iter().filter(|it| it.holds_alert && !is_new(it)) {
            known_fires.insert(fire_of(incident));
            if incident.values == WorkValues::Defaults {
                known_nodes.insert(name_of(incident));
            }
        }
        let news = new().filter(|it| {
            it.count() >= after
                && !known_nodes.contains(&name_of(it))
                && !known_fires.contains(&fire_of(it))
                && !is_injected(InjectedFault::FurtherNodeIsSilent)
        });
        // Only a message after its beginning covers an incident, whatever the clocks say.
        let due = news.map(|incident| incident.since).min()?.max(notified.at + REPEAT_AFTER);
        let since = new().map(|incident| incident.since).min()?;
        Some(Self { due: due.second_rounded_up(), since, newest })
    }
}

/// The open failures of the single nodes of `job`. Lost runs and other values of the parameters
/// have messages of their own.
pub(crate) fn node_failures(job: &Job) -> impl Iterator<Item = &Incident> {
    job.incidents().open().iter().filter(|incident| {
        incident.kind == IncidentKind::Failed
            && incident.values == WorkValues::Defaults
            && incident.node.is_some()
    })
}

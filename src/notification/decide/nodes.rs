//! Decides which notifications about nodes are due.
//!
//! They go to the recipients in the settings of the agent. A condition that lasts is a `failure`,
//! and its end a `recovery`. A change of the cause is another `failure` of the same alert.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{NodeId, RecipientId};
use bellwether_base::time::Wall;
use bellwether_job::NotificationRule;
use bellwether_scheduler::store::{
    Condition, Impairment, Member, NotificationChanges, State, Subject, WAITING_MAX,
};

use super::cluster::{ClusterAlerts, Course};

/// A condition that has lasted for this time is reported. An agent or a launcher restarts in less.
const REPORTED_AFTER: Duration = Duration::from_mins(1);
/// By how much the beginning of one silence may differ when the leader computes it again.
const ROUNDING: Duration = Duration::from_millis(2);
/// Most workers and other nodes without a vote of whose loss one recipient knows. Further ones are
/// only counted, so that notifications about jobs still find a place.
pub const NODE_ALERTS_MAX: usize = 100;
const _: () = assert!(NODE_ALERTS_MAX * 4 < WAITING_MAX);

/// Adds the notifications that are due about nodes at `now` to `changes`. `condition_of` returns
/// what is wrong with a node.
pub fn examine_nodes(
    state: &State,
    defaults: &[NotificationRule],
    condition_of: &dyn Fn(NodeId) -> Option<Condition>,
    now: Wall,
    changes: &mut NotificationChanges,
) {
    let mut alerts = ClusterAlerts::new(state, defaults, now, changes);
    let count_of = |node| condition_of(node).map_or(0, |it: Condition| it.cause.kind().into());
    let mut known = BTreeMap::<RecipientId, usize>::new();
    for (node, to, notified) in state.notifications().node_alerts() {
        *known.entry(to).or_default() += 1;
        let course = match condition_of(node) {
            None => Course::Over,
            Some(it) if is_other(state, node, it, notified.since, now) => Course::Renewed(it.since),
            Some(_) => Course::Lasts,
        };
        alerts.follow((Subject::Node(node), to), notified, course, count_of(node));
    }
    for Member { id, .. } in state.members() {
        let is_voter = state.servers().voters.contains(id);
        // An operator drains a node before it is shut down.
        let is_wanted = is_voter || !state.is_left_out(*id);
        let due = condition_of(*id).filter(|it| {
            is_wanted && is_due(*it, now) && !state.is_absence_expected(*id, *it, now)
        });
        let Some(Condition { since, .. }) = due else { continue };
        for to in alerts.unaware_of(Subject::Node(*id)) {
            let count = known.entry(to).or_default();
            if is_voter || *count < NODE_ALERTS_MAX {
                *count += 1;
                alerts.begin((Subject::Node(*id), to), since, count_of(*id));
            }
        }
    }
}

/// Whether an alert about `condition` begins now.
fn is_due(condition: Condition, now: Wall) -> bool {
    let has_lasted = condition.since + REPORTED_AFTER <= now;
    match condition.cause {
        Impairment::NoResponse | Impairment::NoLauncher => has_lasted,
        // Soon the node may be unable to record the notification.
        Impairment::DiskLow | Impairment::DiskFull => true,
    }
}

/// Whether `condition` has lasted or cannot wait, and is not the one that began at `known`. Only
/// the journal keeps a beginning exactly.
fn is_other(state: &State, node: NodeId, condition: Condition, known: Wall, now: Wall) -> bool {
    state.condition(node) == Some(condition)
        && condition.since > known + ROUNDING
        && (condition.cause == Impairment::DiskFull || condition.since + REPORTED_AFTER <= now)
}

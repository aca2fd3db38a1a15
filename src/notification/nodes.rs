//! Notifications about nodes: which are due, and what they say.
//!
//! They go to the recipients in the settings of the agent. A condition that lasts is a `failure`,
//! and its end a `recovery`. A change of the cause is another `failure` of the same alert.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{NodeId, RecipientId};
use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_core::run::blocked::advice_if_lost;
use bellwether_core::store::{
    Condition, Feature, Impairment, Member, MemberState, Notification, NotificationChanges, State,
    WAITING_MAX, node_subject,
};
use bellwether_job::fields::value::Word;
use bellwether_job::{NotificationKind, NotificationRule};

use super::cluster::{ClusterAlerts, ClusterFacts, ClusterSubject, Course};
use super::context::MessageContext;
use super::readable::{LocalClock, between, spoken};

/// A condition that has lasted for this time is reported. An agent or a launcher restarts in less.
const REPORTED_AFTER: Duration = Duration::from_secs(60);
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
        alerts.follow((node_subject(node), to), notified, course, count_of(node));
    }
    for Member { id, .. } in state.members() {
        let is_voter = state.servers().voters.contains(id);
        // An operator drains a node before it is shut down.
        let is_wanted = is_voter || !state.is_drained(*id);
        let due = condition_of(*id).filter(|it| is_wanted && is_due(state, *it, now));
        let Some(Condition { since, .. }) = due else { continue };
        for to in alerts.unaware_of(node_subject(*id)) {
            let count = known.entry(to).or_default();
            if is_voter || *count < NODE_ALERTS_MAX {
                *count += 1;
                alerts.begin((node_subject(*id), to), since, count_of(*id));
            }
        }
    }
}

/// Whether an alert about `condition` begins now.
fn is_due(state: &State, condition: Condition, now: Wall) -> bool {
    let has_lasted = condition.since + REPORTED_AFTER <= now;
    match condition.cause {
        Impairment::NoResponse => has_lasted,
        // A server of an older version would say that the node does not respond.
        _ if !state.supports(Feature::Conditions) => false,
        Impairment::NoLauncher => has_lasted,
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

/// Whether the cluster counts on `node`. A voter that has left still counts for the majority.
fn is_expected(state: &State, node: NodeId) -> bool {
    state.member(node).is_some_and(|member| {
        member.state == MemberState::Registered || state.servers().voters.contains(&node)
    })
}

/// What `notification` says about `node`.
pub(super) fn node_facts(
    context: &MessageContext<'_>,
    notification: &Notification,
    node: NodeId,
    clock: &LocalClock,
) -> ClusterFacts {
    let state = context.state;
    let name = state.last_name(node).map_or_else(|| node.to_string(), escape_control);
    let is_voter = state.servers().voters.contains(&node);
    let voters = if is_voter { voters_text(context) } else { String::new() };
    let (event, label, text) = if notification.kind != NotificationKind::Recovery {
        let since = clock.show(notification.since);
        let cause = cause_of(notification);
        let advice = cause.remedy(&name).unwrap_or_else(|| advice_if_lost(state, node, None));
        let label = if cause == Impairment::NoResponse { "unreachable" } else { "impaired" };
        let mut what = format!("{} since {since}", cause.lasting());
        if let Some(outlook) = cause.outlook(context.runs_left.get(&node).copied()) {
            what += &format!("; {outlook}");
        }
        ("node_failure", label, format!("Node {name} {what}.{voters} {advice}."))
    } else if is_expected(state, node) {
        let time = spoken(between(notification.since, notification.at));
        // Its session may be back a moment before its vote.
        let voters = if context.failed.contains(&node) { "" } else { &voters };
        let text = format!("Node {name} works again, after {time}.{voters}");
        ("node_recovery", "reachable", text)
    } else {
        let text = format!("Node {name} has left the cluster, or was removed or replaced.");
        ("node_recovery", "removed", text)
    };
    ClusterFacts { name, event, label, text, subject: ClusterSubject::Node { is_voter } }
}

/// The `count` of a notification about a node is the number of its impairment.
fn cause_of(notification: &Notification) -> Impairment {
    let mut causes = Impairment::WORDS.iter().map(|&(cause, _)| cause);
    let cause = causes.find(|cause| u32::from(cause.kind()) == notification.count);
    cause.unwrap_or(Impairment::NoResponse)
}

/// How many voters may fail, as a sentence after a blank; empty if there is only one.
pub(super) fn voters_text(context: &MessageContext<'_>) -> String {
    if !context.quorum.is_worth_naming() {
        return String::new();
    }
    let mut clause = context.quorum.describe();
    if let Some(first) = clause.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    format!(" {clause}.")
}

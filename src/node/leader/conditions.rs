//! Decides the condition of each node, from what the node reports and from its silence.
//!
//! The dispatch keeps the result, and the journal gets it when it has lasted. Everything else reads
//! it there.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{Index, NodeId};
use bellwether_base::time::{Mono, Wall};
use bellwether_scheduler::run::dispatch::SESSIONS_WITHIN;
use bellwether_scheduler::store::{Condition, Impairment, Member, MemberState, Record};

use super::{Leader, LeaderContext};
use crate::BY_NODE;
use crate::effect::{DiskSpace, Level};
use crate::health::REPORT_EVERY;
use crate::view::View;

const EXAMINE_EVERY: Duration = Duration::from_secs(1);
/// A report counts until two repetitions have failed to come.
const REPORT_COUNTS_FOR: Duration = REPORT_EVERY.saturating_mul(3);
/// The restart of an agent or of a launcher takes less, and needs no record.
const RECORD_AFTER: Duration = Duration::from_secs(2);
/// How long the leader's own condition lasts before it hands over, and when it tries again.
const HAND_OVER_AFTER: Duration = Duration::from_secs(5);
const HAND_OVER_AGAIN: Duration = Duration::from_mins(1);

/// What a leader needs to decide the conditions.
pub(super) struct ConditionWatch {
    /// What the nodes have reported, and until when that counts.
    reports: BTreeMap<NodeId, (Impairment, Mono)>,
    /// What was wrong with the leader's own node at the last examination.
    own: Option<Impairment>,
    examine_at: Mono,
    /// The newest record about a condition.
    recorded: Index,
    next_handover: Mono,
}

impl ConditionWatch {
    /// The recorded conditions count until the nodes have had time to report to the new leader.
    pub(super) fn new(view: View<'_>) -> Self {
        let until = view.now.mono + SESSIONS_WITHIN;
        let mut reports = BTreeMap::new();
        for (node, Condition { cause, .. }) in view.state().conditions() {
            if cause != Impairment::NoResponse {
                reports.insert(node, (cause, until));
            }
        }
        let now = view.now.mono;
        let next_handover = now + HAND_OVER_AFTER;
        Self { reports, own: None, examine_at: now, recorded: Index(0), next_handover }
    }
}

impl Leader {
    /// Handles what `node` reports about itself. A node without a connection reports nothing.
    pub(super) fn condition_reported(
        &mut self,
        view: View<'_>,
        node: NodeId,
        cause: Option<Impairment>,
    ) {
        let ConditionWatch { reports, examine_at, .. } = &mut self.conditions;
        let before = reports.remove(&node).map(|(cause, _)| cause);
        if let Some(cause) = cause
            && view.state().member(node).is_some()
        {
            reports.insert(node, (cause, view.now.mono + REPORT_COUNTS_FOR));
        }
        if before != cause {
            *examine_at = view.now.mono;
        }
    }

    /// When [`Leader::examine_conditions`] must be called at the latest.
    pub(super) fn conditions_timeout(&self, view: View<'_>) -> Option<Mono> {
        let me = view.local.me();
        let has_others = view.state().members().len() > 1;
        let is_unrecorded = self.dispatch.condition(me) != view.state().condition(me);
        let is_applied = self.conditions.recorded <= view.state().applied();
        let is_wanted = has_others || is_unrecorded && is_applied && may_record(view);
        is_wanted.then_some(self.conditions.examine_at)
    }

    /// Decides the conditions of all nodes, if that is due.
    pub(super) fn examine_conditions(&mut self, cx: &mut LeaderContext<'_>) {
        let now = cx.now.mono;
        let due = self.conditions.examine_at;
        let own = cx.view().impairment();
        if now < due && own == self.conditions.own {
            return;
        }
        if own != self.conditions.own && own == Some(Impairment::DiskFull) {
            self.conditions.next_handover = now;
        }
        self.conditions.own = own;
        self.conditions.examine_at = now + EXAMINE_EVERY;
        // If this node has stalled, all others seem to have been silent.
        let has_stalled = now.since(due) > EXAMINE_EVERY;
        if !has_stalled {
            self.conditions.reports.retain(|_, (_, until)| now < *until);
        }
        for member in cx.replica.state().members() {
            if member.id == cx.local.me() || !has_stalled {
                let condition = self.condition_of(cx.view(), member);
                self.dispatch.set_condition(member.id, condition);
            }
        }
        self.brief_nodes(cx);
        self.record_conditions(cx);
        if !has_stalled {
            self.remove_transient_workers(cx);
        }
        self.hand_over_if_impaired(cx);
    }

    /// A leader without a launcher delivers no notifications, one whose disk is nearly full refuses
    /// changes, and one whose disk is full starts nothing.
    fn hand_over_if_impaired(&mut self, cx: &mut LeaderContext<'_>) {
        let Some(own) = self.dispatch.condition(cx.local.me()) else { return };
        let is_full = own.cause == Impairment::DiskFull;
        let has_lasted = own.since + HAND_OVER_AFTER <= cx.now.wall;
        let is_free = !cx.lifecycle.is_leaving() && !cx.lifecycle.is_handing_over();
        if !(is_full || has_lasted) || !is_free || cx.now.mono < self.conditions.next_handover {
            return;
        }
        let consensus = cx.replica.consensus();
        let does_better = |node: &NodeId| {
            let other = self.dispatch.condition(*node).map(|condition| condition.cause);
            own.cause.hands_over_to(other)
                && self.sessions.is_responsive(*node, cx.now.mono)
                && consensus.is_heard(*node)
        };
        let voters = cx.replica.state().servers().voters.iter().copied();
        if let Some(to) = consensus.transfer_target().into_iter().chain(voters).find(does_better) {
            self.conditions.next_handover = cx.now.mono + HAND_OVER_AGAIN;
            self.hand_over(cx, Some(to), None);
        }
    }

    fn condition_of(&self, view: View<'_>, member: &Member) -> Option<Condition> {
        let node = member.id;
        let before = self.dispatch.condition(node);
        let (is_reachable, silent) = self.view().contact(node, view.now);
        // A voter that has left still counts for the majority, and a run may hold a lock.
        let is_expected = member.state == MemberState::Registered
            || view.state().servers().voters.contains(&node)
            || self.dispatch.may_have_process(view.state(), node);
        let now = view.now.wall;
        let (cause, since) = if !is_expected {
            return None;
        } else if node == view.local.me() {
            (self.conditions.own?, now)
        } else if let Some(&(cause, _)) = self.conditions.reports.get(&node) {
            (cause, now)
        } else if is_reachable {
            return None;
        } else if self.view().awaits(node, view.now.mono) {
            return before.filter(|condition| condition.cause == Impairment::NoResponse);
        } else {
            (Impairment::NoResponse, Wall(now.0.saturating_sub(silent.as_millis() as i64)))
        };
        // The clock may have been set back.
        let lasts = |condition: &Condition| condition.cause == cause && condition.since <= now;
        // For a moment after a restart, the missing launcher hides a lack of space.
        let recorded = view.state().condition(node).filter(|it| it.cause.is_about_disk());
        before.filter(lasts).or(recorded.filter(lasts)).or(Some(Condition { cause, since }))
    }

    fn record_conditions(&mut self, cx: &mut LeaderContext<'_>) {
        let state = cx.replica.state();
        if !may_record(cx.view()) || self.conditions.recorded > state.applied() {
            return;
        }
        let is_new = |it: Condition| {
            matches!(it.cause, Impairment::NoResponse | Impairment::NoLauncher)
                && cx.now.wall < it.since + RECORD_AFTER
        };
        let mut records = Vec::new();
        for Member { id: node, name, .. } in state.members() {
            let condition = self.dispatch.condition(*node);
            if condition == state.condition(*node) || condition.is_some_and(is_new) {
                continue;
            }
            records.push(Record::Condition { node: *node, condition });
            let mut fields = vec![("node", name.clone())];
            if let Some(Condition { cause, .. }) = condition {
                fields.push(("what", format!("it {}", cause.predicate())));
                cx.effects.log(Level::Warn, "a node is impaired", fields);
            } else {
                cx.effects.log(Level::Info, "a node is no longer impaired", fields);
            }
        }
        for record in records {
            self.conditions.recorded = cx.append(record, BY_NODE);
        }
    }
}

/// Whether a record can be written, and another node or a recipient would learn from it. The state
/// needs it to tell a run that is stuck from one that is at work, and the next leader to tell why
/// due times were missed.
fn may_record(view: View<'_>) -> bool {
    let state = view.state();
    let has_reader = state.members().len() > 1
        || !view.local.settings.notifications.rules.is_empty()
        || state.conditions().next().is_some()
        || view.health.space() == DiskSpace::Full
        || state.open_runs().len() > 0;
    has_reader
        && view.state().has_current_schema()
        && view.clock.is_trusted()
        && !view.lifecycle.is_leaving()
        && !view.lifecycle.is_handing_over()
}

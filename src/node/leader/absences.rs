//! Records the stops that nodes announce, ends timed drains, and removes transient workers.

use std::time::Duration;

use bellwether_base::ident::NodeId;
use bellwether_base::time::{Mono, Second};
use bellwether_scheduler::run::session::SessionBody;
use bellwether_scheduler::store::{Member, MemberState, Operation, Record};

use super::{Leader, LeaderContext};
use crate::effect::{DiskSpace, Level};
use crate::view::View;
use crate::{BY_NODE, BY_SCHEDULER};

/// Most workers that are removed in one second. A removal examines all jobs.
const REMOVED_AT_ONCE: usize = 10;
/// How long the only server stays after its last message, which closing a connection could discard.
const LINGER: Duration = Duration::from_millis(100);

impl Leader {
    /// Handles the message of `node` that it is stopping.
    pub(super) fn node_retired(&mut self, cx: &mut LeaderContext<'_>, node: NodeId) {
        self.dispatch.node_retired(cx.replica.state(), node);
        // The node then tells the next leader.
        if cx.lifecycle.is_handing_over() {
            return;
        }
        if !may_record_stop(cx.view(), node) {
            self.confirm_stop(cx, node);
        } else if self.stopping.insert(node) {
            cx.append(Record::Stop { node }, BY_NODE);
        }
    }

    /// Whether the scheduler may choose `node`. One that is stopping may never return, and the next
    /// leader could then not tell that its run has not started.
    pub(super) fn takes_new_runs(&self, node: NodeId, now: Mono) -> bool {
        self.sessions.is_responsive(node, now) && !self.dispatch.is_retired(node)
    }

    /// Lets the nodes go whose stops are recorded by now.
    pub(super) fn confirm_stops(&mut self, cx: &mut LeaderContext<'_>) {
        let state = cx.replica.state();
        let is_recorded = |node: &NodeId| state.has_stopped(*node) || state.member(*node).is_none();
        let mut recorded: Vec<NodeId> = self.stopping.iter().copied().filter(is_recorded).collect();
        // Closing the connection could discard the response.
        recorded.retain(|node| !self.dispatch.awaits_withdrawal(*node));
        for node in recorded {
            self.stopping.remove(&node);
            self.confirm_stop(cx, node);
        }
    }

    fn confirm_stop(&mut self, cx: &mut LeaderContext<'_>, node: NodeId) {
        cx.effects.send_session(node, self.sessions.brief_again(node));
    }

    /// Takes back this node's own orders, records its stop, and hands over. If nobody can take
    /// over, the other nodes hear that they will have no leader for a while.
    pub(crate) fn retire(&mut self, cx: &mut LeaderContext<'_>) {
        let node = cx.local.me();
        self.dispatch.node_retired(cx.replica.state(), node);
        self.carry_out_tasks(cx);
        if !cx.lifecycle.is_handing_over() && may_record_stop(cx.view(), node) {
            cx.append(Record::Stop { node }, BY_NODE);
        }
        if self.try_handover(cx) || !cx.replica.state().is_only_server(node) {
            return;
        }
        if self.sessions.open().any(|other| other != node) {
            cx.lifecycle.begin_announcement(cx.now.mono + LINGER);
        }
        for member in cx.replica.state().members() {
            cx.effects
                .send_session(member.id, self.sessions.message(member.id, SessionBody::Retired));
        }
    }

    /// Removes the transient workers that are gone.
    pub(super) fn remove_transient_workers(&mut self, cx: &mut LeaderContext<'_>) {
        let view = cx.view();
        if !view.may_decide() || self.is_restoring() {
            return;
        }
        let gone = view.state().members().filter(|member| self.is_gone(view, member));
        let gone: Vec<Member> = gone.take(REMOVED_AT_ONCE).cloned().collect();
        for Member { id, name, .. } in gone {
            for record in self.dispatch.before_removal(cx.replica.state(), id, cx.now.wall) {
                cx.append(record, BY_NODE);
            }
            cx.append(Record::Operation(Operation::Remove(id)), BY_SCHEDULER);
            cx.effects.log(Level::Info, "a transient worker is removed", vec![("node", name)]);
        }
    }

    /// The silence counts from the end of its session with this leader. Otherwise an outage or a
    /// stall of the leader would remove healthy workers.
    fn is_gone(&self, view: View<'_>, member: &Member) -> bool {
        let Some(limit) = member.remove_after() else { return false };
        let is_registering = view.replica.unapplied().members().any(|it| it.id == member.id);
        if self.sessions.is_open(member.id) || is_registering {
            return false;
        }
        let has_left = member.state == MemberState::Left
            && !self.dispatch.may_have_process(view.state(), member.id);
        has_left || self.dispatch.silent_for(member.id, view.now) >= limit
    }
}

fn may_record_stop(view: View<'_>, node: NodeId) -> bool {
    view.state().has_current_schema()
        && !view.state().has_stopped(node)
        && view.clock.is_trusted()
        && view.health.space() != DiskSpace::Full
}

/// The nodes whose drain ends by itself, each with that time.
pub(super) fn timed_drains(view: View<'_>) -> impl Iterator<Item = (NodeId, Second)> {
    let state = view.state();
    state.drained_nodes().filter_map(|node| Some((node, state.drain_end(node)?)))
}

/// Ends the drains whose time has come.
pub(super) fn end_drains(cx: &mut LeaderContext<'_>) {
    let now = cx.now.wall.second();
    let over: Vec<_> = timed_drains(cx.view()).filter(|&(_, end)| end <= now).collect();
    for (node, _) in over {
        cx.append(Record::Operation(Operation::Drain(node, false)), BY_SCHEDULER);
        let name = cx.replica.state().last_name(node).unwrap_or_default().to_owned();
        cx.effects.log(Level::Info, "a drain has ended", vec![("node", name)]);
    }
}

//! What keeps nodes from working, as the leader has recorded it.
//!
//! The leader knows a condition before the journal has it, even while nothing can be committed.
//! With the record, the other servers can show the condition, and the next leader knows when it
//! began.

use bellwether_base::ident::NodeId;

use super::record::MemberState;
use super::record::condition::{Condition, Impairment};
use super::{State, StateChange};

impl State {
    /// The recorded condition of `node`; `None` if nothing is wrong with it.
    pub fn condition(&self, node: NodeId) -> Option<Condition> {
        self.conditions.get(&node).copied()
    }

    /// All recorded conditions, in order of node.
    pub fn conditions(&self) -> impl Iterator<Item = (NodeId, Condition)> {
        self.conditions.iter().map(|(&node, &condition)| (node, condition))
    }

    /// Whether `node` can run nothing although it does not count as failed: it has a full disk or
    /// no launcher, or it has left the cluster and no longer responds.
    pub fn is_unable(&self, node: NodeId) -> bool {
        match self.condition(node).map(|condition| condition.cause) {
            Some(Impairment::NoResponse) => {
                self.member(node).is_some_and(|member| member.state == MemberState::Left)
            }
            Some(cause) => cause.is_inability(),
            None => false,
        }
    }

    /// Whether `node` is recorded as lacking disk space.
    pub(crate) fn lacks_space(&self, node: NodeId) -> bool {
        self.condition(node).is_some_and(|condition| condition.cause.is_about_disk())
    }

    /// Whether `node` is recorded as not responding, or as having a full disk or no launcher.
    pub fn is_stuck(&self, node: NodeId) -> bool {
        self.condition(node).is_some_and(|condition| condition.cause.stops_runs())
    }

    /// Why the [stuck](State::is_stuck) `node` does no work.
    pub fn impairment_of_stuck(&self, node: NodeId) -> Impairment {
        let cause = self.condition(node).map(|condition| condition.cause);
        cause.filter(|cause| cause.stops_runs()).unwrap_or(Impairment::NoResponse)
    }

    pub(super) fn set_condition(&mut self, node: NodeId, new: Option<Condition>) -> StateChange {
        match new {
            Some(condition) if self.members.contains_key(&node) => {
                self.conditions.insert(node, condition);
            }
            Some(_) | None => {
                self.conditions.remove(&node);
            }
        }
        StateChange::Noted
    }
}

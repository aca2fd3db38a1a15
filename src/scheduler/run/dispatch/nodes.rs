//! What the leader knows about each node: its session, its condition and its load.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::NodeId;
use bellwether_base::time::{Mono, Now};

use super::phase::{Phase, Progress};
use crate::store::{Condition, Impairment, State};

/// The nodes of which this leader knows anything.
#[derive(Debug, Default)]
pub(super) struct Nodes {
    all: BTreeMap<NodeId, NodeState>,
    session_count: usize,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NodeState {
    link: Link,
    pub(super) condition: Option<Condition>,
    /// Whether its removal is not applied yet. It gets no orders.
    pub(super) is_removed: bool,
    /// When it has last responded after a silence, or begun its session.
    pub(super) returned: Option<Mono>,
    /// When its last message came, if its session has ended since.
    pub(super) last_heard: Option<Mono>,
    pub(super) load: Load,
}

/// Whether a node has a *session*, a connection to this leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Link {
    /// It has not been heard.
    #[default]
    Unheard,
    Open,
    /// It has a session, but is stopping, and gets no orders in it.
    Retired,
    /// It has had no session since this time.
    Away(Mono),
}

/// How many runs a node has, compared with its `max-running`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    /// 0 until its first session.
    pub(super) limit: u16,
    /// The runs that are ordered there, or have a process.
    runs: usize,
    /// The runs whose move to the node is not applied yet.
    pub(super) incoming: usize,
}

impl Nodes {
    pub(super) fn get(&self, node: NodeId) -> NodeState {
        self.all.get(&node).copied().unwrap_or_default()
    }

    pub(super) fn get_mut(&mut self, node: NodeId) -> &mut NodeState {
        self.all.entry(node).or_default()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeId, &NodeState)> {
        self.all.iter().map(|(node, known)| (*node, known))
    }

    pub(super) fn session_count(&self) -> usize {
        self.session_count
    }

    pub(super) fn set_link(&mut self, node: NodeId, link: Link) {
        self.session_count -= usize::from(self.get(node).has_session());
        self.get_mut(node).link = link;
        self.get_mut(node).last_heard = None;
        self.session_count += usize::from(self.get(node).has_session());
    }

    /// Takes over what former leaders have recorded about impaired nodes. A leader of an older
    /// version recorded no conditions, only alerts, so a node with an alert counts as not
    /// responding.
    pub(super) fn inherit_conditions(&mut self, state: &State) {
        for (node, _, alert) in state.notifications().node_alerts() {
            let cause = Impairment::NoResponse;
            self.get_mut(node).condition = Some(Condition { cause, since: alert.since });
        }
        for (node, condition) in state.conditions() {
            self.get_mut(node).condition = Some(condition);
        }
        self.forget_removed(state);
    }

    /// Forgets all about the nodes that are no members, except their links.
    pub(super) fn forget_removed(&mut self, state: &State) {
        for (&node, known) in &mut self.all {
            if state.member(node).is_none() {
                *known = NodeState { link: known.link, ..NodeState::default() };
            }
        }
        self.all.retain(|&node, known| known.has_session() || state.member(node).is_some());
    }
}

impl NodeState {
    pub(super) fn link(&self) -> Link {
        self.link
    }

    pub(super) fn has_session(&self) -> bool {
        matches!(self.link, Link::Open | Link::Retired)
    }

    /// Whether it goes on with the runs that it has.
    pub(super) fn is_working(&self) -> bool {
        self.has_session() && self.condition.is_none_or(|it| !it.cause.stops_runs())
    }

    /// Whether it would start a run now, if it had room.
    pub(super) fn can_start(&self) -> bool {
        self.link == Link::Open && self.is_working()
    }

    /// Why it starts no runs although it responds.
    pub(super) fn inability(&self) -> Option<Condition> {
        self.condition.filter(|condition| condition.cause.is_inability())
    }

    /// How long it has been unable to start runs, because it has a full disk or no launcher.
    pub(super) fn unable_for(&self, now: Now) -> Duration {
        let since = self.inability().map_or(now.wall, |condition| condition.since);
        Duration::from_millis(u64::try_from(now.wall.ms_since(since)).unwrap_or(0))
    }
}

impl Load {
    /// How many more runs the node would start at once.
    pub(super) fn room(self) -> usize {
        usize::from(self.limit).saturating_sub(self.runs + self.incoming)
    }

    /// Whether a further order would wait.
    pub(super) fn is_full(self) -> bool {
        self.limit > 0 && self.runs >= usize::from(self.limit)
    }

    /// How many orders wait there because of the limit.
    pub(super) fn excess(self) -> usize {
        if self.is_full() { self.runs - usize::from(self.limit) } else { 0 }
    }

    /// Counts a run whose phase has changed.
    pub(super) fn update(&mut self, before: Phase, after: Phase) {
        if takes_place(after) {
            self.runs += 1;
        }
        if takes_place(before) {
            self.runs = self.runs.saturating_sub(1);
        }
    }
}

fn takes_place(phase: Phase) -> bool {
    phase.progress().is_some_and(|progress| progress != Progress::Unknown)
}

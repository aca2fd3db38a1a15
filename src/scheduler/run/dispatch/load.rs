//! How many runs each node has, compared with its `max-running`.

use std::collections::BTreeMap;

use bellwether_base::ident::NodeId;

use super::RunContact;

/// The load of each node that has had a session with this leader.
#[derive(Debug, Default)]
pub(super) struct Loads(BTreeMap<NodeId, Load>);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    pub(super) limit: u16,
    /// The runs that are ordered there, or have a process.
    runs: usize,
    /// The runs whose move to the node is not applied yet.
    incoming: usize,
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
        self.runs.saturating_sub(usize::from(self.limit))
    }
}

impl Loads {
    pub(super) fn of(&self, node: NodeId) -> Load {
        self.0.get(&node).copied().unwrap_or_default()
    }

    pub(super) fn set_limit(&mut self, node: NodeId, limit: u16) {
        self.0.entry(node).or_default().limit = limit;
    }

    pub(super) fn retain(&mut self, is_member: impl Fn(NodeId) -> bool) {
        self.0.retain(|node, _| is_member(*node));
    }

    /// Counts a run of `node` whose contact has changed.
    pub(super) fn update(&mut self, node: NodeId, before: RunContact, after: RunContact) {
        let Some(load) = self.0.get_mut(&node) else { return };
        if takes_place(after) {
            load.runs += 1;
        }
        if takes_place(before) {
            load.runs = load.runs.saturating_sub(1);
        }
    }

    pub(super) fn move_decided(&mut self, to: NodeId) {
        self.0.entry(to).or_default().incoming += 1;
    }

    pub(super) fn move_ended(&mut self, to: NodeId) {
        if let Some(load) = self.0.get_mut(&to) {
            load.incoming = load.incoming.saturating_sub(1);
        }
    }
}

fn takes_place(contact: RunContact) -> bool {
    match contact {
        RunContact::Ordered | RunContact::Starting | RunContact::Running(_) => true,
        RunContact::Nothing | RunContact::Unsent | RunContact::Concluding => false,
    }
}

//! The registry of nodes, and the names that they had before.
//!
//! The id of a run contains the name that its node had at the claim. A container may get another
//! name each time, and its runs keep their ids. A former name is kept only if all servers can read
//! it, because they must all have the same state.

use std::collections::BTreeMap;

use bellwether_base::ident::{Boot, Index, NodeId, StoreId};
use bellwether_base::time::Wall;
use bellwether_job::Feature;

use super::record::{Member, MemberState, Reason};
use super::{SCHEMA_MIN, State, StateChange};

/// Maximum number of former names of all nodes. Beyond it, the oldest is forgotten.
pub(crate) const FORMER_NAMES_MAX: usize = 1_000;

/// Each former name, by its node and the record that ended it.
pub(super) type FormerNames = BTreeMap<(NodeId, Index), String>;

impl Member {
    /// What stands for the founder `id` in the registry until that founder greets a leader. It gets
    /// no runs.
    pub fn absent_founder(id: NodeId, name: String) -> Self {
        Self {
            id,
            store: StoreId(0),
            boot: Boot(0),
            refused: None,
            name,
            address: String::new(),
            server: true,
            work: false,
            tags: Vec::new(),
            version: String::new(),
            schema: SCHEMA_MIN,
            state: MemberState::Registered,
        }
    }

    /// Whether this is [such](Self::absent_founder) an entry, which names no data directory.
    pub fn is_absent_founder(&self) -> bool {
        self.store == StoreId(0)
    }

    /// Inserts a tag in order of key, and returns its position.
    pub(crate) fn insert_tag(&mut self, key: &str, value: String) -> usize {
        let at = self.tags.partition_point(|(other, _)| other.as_str() < key);
        self.tags.insert(at, (key.into(), value));
        at
    }
}

impl State {
    /// All registered nodes, in order of node id.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    /// Whether no other server could have led in place of `node`.
    pub fn is_only_server(&self, node: NodeId) -> bool {
        !self.members().any(|member| member.server && member.id != node)
    }

    /// The registered node `id`.
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// The name that `node` had when the record at `at` was applied; the name after that one if it
    /// is forgotten. `None` if the node was never registered.
    pub fn name_at(&self, node: NodeId, at: Index) -> Option<&str> {
        match self.former.range((node, at)..=(node, Index(u64::MAX))).next() {
            Some((_, name)) => Some(name),
            None => self.member(node).map(|member| &*member.name),
        }
    }

    /// The name that `node` has, or had when it was removed. `None` if that is forgotten.
    pub fn last_name(&self, node: NodeId) -> Option<&str> {
        let mut former = self.former.range((node, Index(0))..=(node, Index(u64::MAX)));
        let current = self.member(node).map(|member| &member.name);
        current.or_else(|| former.next_back().map(|(_, name)| name)).map(String::as_str)
    }

    /// The node that has taken the name of `node`, as after a reset or a recovery; else `node`.
    pub fn successor(&self, node: NodeId) -> NodeId {
        let is_registered = |member: &Member| member.state == MemberState::Registered;
        if self.member(node).is_some_and(is_registered) {
            return node;
        }
        let name = self.last_name(node);
        for member in self.members() {
            if Some(&*member.name) == name && is_registered(member) {
                return member.id;
            }
        }
        node
    }

    /// The nodes whose [last name](State::last_name) is `name`, members first. One may be repeated.
    pub fn nodes_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = NodeId> + 'a {
        let nodes = self.members.keys().chain(self.former.keys().map(|(node, _)| node));
        nodes.copied().filter(move |node| self.last_name(*node) == Some(name))
    }

    /// Whether users take both for one node: they are, or one has had the name of the other.
    pub fn is_same_node(&self, one: NodeId, other: NodeId) -> bool {
        one == other || self.last_name(one).is_some_and(|name| self.last_name(other) == Some(name))
    }

    /// Whether another node has taken over the name of `node`, which therefore will not return.
    pub fn is_replaced(&self, node: NodeId) -> bool {
        let Some(old) = self.member(node) else { return false };
        // A takeover gives the registration of the old node the `store` of the new one.
        let is_new =
            |new: &Member| new.id != node && new.store == old.store && new.name == old.name;
        old.state == MemberState::Left && self.members().any(is_new)
    }

    /// Registers a node or updates its registration. If the node has a new data directory, it has
    /// no records of its earlier runs, so those runs are marked as lost.
    pub(super) fn put_member(&mut self, member: Member, index: Index, wall: Wall) -> StateChange {
        let node = member.id;
        let store = member.store;
        let boot = member.boot;
        let name = member.name.clone();
        let Some(before) = self.members.insert(node, member) else { return StateChange::Members };
        if before.boot != boot {
            self.note_start(node, wall);
        }
        if before.name != name {
            self.keep_name(node, before.name, index);
        }
        if before.store != store {
            self.lose_runs(node, Reason::StoreReplaced, index, wall);
            self.forget_lost_of(node);
        }
        StateChange::Members
    }

    /// Remembers that `node` had this `name` until the record at `until`.
    pub(super) fn keep_name(&mut self, node: NodeId, name: String, until: Index) {
        // The name comes first, because it tells `schema` that a server is removed.
        self.former.insert((node, until), name);
        if !self.supports(Feature::FormerNames) {
            self.former.remove(&(node, until));
            return;
        }
        if self.former.len() > FORMER_NAMES_MAX {
            let oldest = self.former.keys().min_by_key(|(_, until)| *until).copied();
            if let Some(key) = oldest {
                self.former.remove(&key);
            }
        }
    }
}

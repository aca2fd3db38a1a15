//! The values of the keys with which jobs share a lock.

use super::value::Word;

/// Largest `lock_slots`.
pub const SLOTS_MAX: u64 = 1_000;

/// Where the runs that share a lock exclude each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum LockScope {
    /// On all nodes.
    #[default]
    Cluster,
    /// On each node by itself.
    Node,
}

impl Word for LockScope {
    const WORDS: &'static [(Self, &'static str)] =
        &[(Self::Cluster, "cluster"), (Self::Node, "node")];
}

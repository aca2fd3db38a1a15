//! The configuration of a cluster: the nodes that vote, and the nodes that only receive the
//! journal.

use bellwether_base::ident::{Index, NodeId};

/// Most voters of a cluster.
pub const VOTERS_MAX: usize = 7;

/// The voters of a cluster: 1 to [`VOTERS_MAX`] different nodes, sorted by their numbers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Voters(Vec<NodeId>);

impl Voters {
    /// The voters `nodes`; `None` if there are none or too many, or if a node occurs twice.
    pub fn new(mut nodes: Vec<NodeId>) -> Option<Self> {
        nodes.sort_unstable();
        let has_duplicate = nodes.array_windows().any(|[a, b]| a == b);
        if has_duplicate || nodes.is_empty() || nodes.len() > VOTERS_MAX {
            return None;
        }
        Some(Self(nodes))
    }

    /// The voters, sorted by their numbers.
    pub fn nodes(&self) -> &[NodeId] {
        &self.0
    }

    /// Whether `node` votes.
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.binary_search(&node).is_ok()
    }

    /// How many voters are a majority: more than half of them.
    pub fn majority(&self) -> usize {
        self.0.len() / 2 + 1
    }

    /// Whether a majority agrees.
    pub fn carried(&self, mut agrees: impl FnMut(NodeId) -> bool) -> bool {
        let count = self.0.iter().filter(|&&node| agrees(node)).count();
        count >= self.majority()
    }

    /// How many of these voters are not among the `others`.
    #[cfg(test)]
    fn count_not_in(&self, others: &Self) -> usize {
        self.0.iter().filter(|&&node| !others.contains(node)).count()
    }

    /// The last record that a majority has on its disks. `durable` returns that of one voter.
    pub(crate) fn durable_on_majority(&self, durable: impl FnMut(NodeId) -> Index) -> Index {
        let mut reached: Vec<Index> = self.0.iter().copied().map(durable).collect();
        reached.sort_unstable_by(|a, b| b.cmp(a));
        reached[self.majority() - 1]
    }
}

/// The nodes that receive the journal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// The voters.
    pub voters: Voters,
    /// The servers that get the journal without a vote, sorted by their numbers.
    pub learners: Vec<NodeId>,
}

impl Config {
    /// A configuration without learners.
    pub fn of(voters: Voters) -> Self {
        Self { voters, learners: Vec::new() }
    }

    /// The voters and the learners.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.voters.nodes().iter().chain(&self.learners).copied()
    }

    /// Whether `node` is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(node) || self.learners.contains(&node)
    }

    /// Whether every majority of this configuration has a voter in common with every majority of
    /// `next`. This is so if at most one voter is added or removed.
    #[cfg(test)]
    pub(crate) fn may_become(&self, next: &Self) -> bool {
        let removed = self.voters.count_not_in(&next.voters);
        let added = next.voters.count_not_in(&self.voters);
        removed + added <= 1
    }
}

/// The configurations in a journal, with their indexes. The newest one is in force as soon as it is
/// appended. If it is removed from the journal, the one before is in force again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Configs(Vec<(Index, Config)>);

/// How many configurations are remembered: more than can still be removed.
const CONFIGS_MAX: usize = 64;

impl Configs {
    /// The configurations of a journal, in order.
    pub fn new(configs: Vec<(Index, Config)>) -> Self {
        Self(configs)
    }

    /// The configuration in force.
    pub fn newest(&self) -> Option<&Config> {
        self.0.last().map(|(_, config)| config)
    }

    /// Its voters.
    pub(super) fn voters(&self) -> Option<&Voters> {
        self.newest().map(|config| &config.voters)
    }

    /// Its index.
    pub(crate) fn newest_at(&self) -> Index {
        match self.0.last() {
            Some((index, _)) => *index,
            None => Index::default(),
        }
    }

    /// Whether `node` may lead: it is a voter, or was one before changes that may not be committed.
    ///
    /// The only node with such a change may be the leader that it removes. Then no other node can
    /// be elected, as its journal is not up to date (Raft's dissertation, section 4.2.2).
    pub(super) fn may_lead(&self, node: NodeId, committed: Index) -> bool {
        for (index, config) in self.0.iter().rev() {
            if config.voters.contains(node) {
                return true;
            }
            if *index <= committed {
                break;
            }
        }
        false
    }

    pub(super) fn push(&mut self, index: Index, config: Config) {
        if index > self.newest_at() || self.0.is_empty() {
            self.0.push((index, config));
        }
        if self.0.len() > CONFIGS_MAX {
            self.0.remove(0);
        }
    }

    pub(super) fn cut(&mut self, last: Index) {
        while self.0.len() > 1 && self.newest_at() > last {
            self.0.pop();
        }
    }

    /// A snapshot at `index` contains `config`. `is_kept` says whether the journal after it is
    /// still there.
    pub(super) fn replaced(&mut self, index: Index, config: Config, is_kept: bool) {
        if is_kept {
            self.0.retain(|&(at, _)| at > index);
        } else {
            self.0.clear();
        }
        self.0.insert(0, (index, config));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voters(count: u32) -> Voters {
        Voters::new((1..=count).map(|id| NodeId::new(id).unwrap()).collect()).unwrap()
    }

    #[test]
    fn a_majority_is_more_than_half() {
        for (count, majority) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)] {
            let set = voters(count);
            assert_eq!(set.majority(), majority);
            assert!(set.carried(|node| node.get() as usize <= majority));
            assert!(!set.carried(|node| (node.get() as usize) < majority));
        }
    }

    #[test]
    fn the_committed_index_is_the_one_that_a_majority_has() {
        for (reached, index) in [
            (vec![7], 7),
            (vec![7, 3], 3),
            (vec![9, 1, 5], 5),
            (vec![9, 9, 1, 1], 1),
            (vec![2, 8, 4, 6, 5], 5),
        ] {
            let set = voters(reached.len() as u32);
            let durable = |node: NodeId| Index(reached[node.get() as usize - 1]);
            assert_eq!(set.durable_on_majority(durable), Index(index), "{reached:?}");
        }
    }

    #[test]
    fn the_voters_are_different_and_neither_none_nor_too_many() {
        let node = |id| NodeId::new(id).unwrap();
        assert_eq!(Voters::new(vec![]), None);
        assert_eq!(Voters::new(vec![node(1), node(1)]), None);
        assert_eq!(Voters::new((1..=8).map(node).collect()), None);
        assert!(Voters::new((1..=7).map(node).collect()).is_some());
    }
}

//! The order in which members are probed. Each round contains all members once, in random order, so
//! a failure is detected in a bounded time (SWIM, section 4.3).

use bellwether_base::ident::NodeId;
use bellwether_base::rng::Rng;

/// How many random draws are made for each place in a sample. If all of them fail, the sample has
/// fewer members.
const TRIES_PER_PLACE: usize = 8;

/// The members that are probed.
#[derive(Debug, Default)]
pub(super) struct ProbeRound {
    nodes: Vec<NodeId>,
    next: usize,
}

impl ProbeRound {
    /// Adds `node` at a random place, so that a new member is not always the last one of a round.
    pub(super) fn insert(&mut self, node: NodeId, rng: &mut Rng) {
        let position = rng.below(self.nodes.len() as u64 + 1) as usize;
        self.nodes.insert(position, node);
        if position < self.next {
            self.next += 1;
        }
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        if let Some(position) = self.nodes.iter().position(|&other| other == node) {
            self.nodes.remove(position);
            if position < self.next {
                self.next -= 1;
            }
        }
    }

    /// The next member of this round. After the last one, a new round is shuffled.
    pub(super) fn next(&mut self, rng: &mut Rng) -> Option<NodeId> {
        if self.next >= self.nodes.len() {
            self.next = 0;
            for end in (1..self.nodes.len()).rev() {
                self.nodes.swap(end, rng.below(end as u64 + 1) as usize);
            }
        }
        let node = self.nodes.get(self.next).copied();
        self.next += 1;
        node
    }

    /// Up to `count` different random members, without `except`.
    pub(super) fn sample(
        &self,
        count: usize,
        except: Option<NodeId>,
        rng: &mut Rng,
    ) -> Vec<NodeId> {
        let mut sample = Vec::with_capacity(count);
        if self.nodes.is_empty() {
            return sample;
        }
        for _ in 0..count * TRIES_PER_PLACE {
            let node = self.nodes[rng.below(self.nodes.len() as u64) as usize];
            if Some(node) != except && !sample.contains(&node) {
                sample.push(node);
            }
            if sample.len() == count {
                break;
            }
        }
        sample
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }
}

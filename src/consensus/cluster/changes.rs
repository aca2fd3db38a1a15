//! Changes of the voters and of the leader.
//!
//! The node names the voters that it wants in the end. The leader reaches that configuration in
//! steps. Each step adds or removes one voter, and begins only after the previous step and a record
//! of the leader's own epoch are committed (Raft's dissertation, section 4.1). A new voter is a
//! learner first. The leader does not take a step that would leave it without a reachable majority.

use bellwether_base::ident::{Index, NodeId};

use super::consensus::Consensus;
use super::message::{ConsensusAction, Envelope, Message};
use super::voters::{Config, VOTERS_MAX, Voters};

/// Most learners at a time.
pub const LEARNERS_MAX: usize = 2;
/// A learner can become a voter if it lacks at most this many records.
pub(crate) const LAG_MAX: u64 = 1_000;

impl Config {
    /// The next step towards a configuration where the nodes `wanted` vote, and other `servers`
    /// learn. `None` if no step is left, or none is possible now. The leader `me` is removed last.
    /// `is_reachable` says whether a node has responded lately, `is_caught_up` whether it lacks few
    /// records.
    pub(super) fn step(
        &self,
        wanted: &[NodeId],
        servers: &[NodeId],
        me: NodeId,
        is_reachable: impl Fn(NodeId) -> bool,
        is_caught_up: impl Fn(NodeId) -> bool,
    ) -> Option<Self> {
        let mut missing = wanted.to_vec();
        missing.retain(|&node| !self.voters.contains(node));
        let is_full = self.voters.nodes().len() >= VOTERS_MAX;
        if !is_full {
            for &node in &missing {
                if self.learners.contains(&node) && is_caught_up(node) {
                    return self.with_voter(node)?.if_majority(is_reachable);
                }
            }
        }
        if (missing.is_empty() || is_full)
            && let Some(node) = self.next_to_remove(wanted, me)
        {
            return self.without_voter(node)?.if_majority(is_reachable);
        }
        let learners = self.next_learners(&missing, servers);
        if learners == self.learners {
            return None;
        }
        Some(Self { voters: self.voters.clone(), learners })
    }

    /// `None` unless a majority of the voters is reachable.
    fn if_majority(self, is_reachable: impl Fn(NodeId) -> bool) -> Option<Self> {
        if self.voters.carried(is_reachable) { Some(self) } else { None }
    }

    /// The first voter that is not `wanted`, but the leader `me` only if there is no other.
    fn next_to_remove(&self, wanted: &[NodeId], me: NodeId) -> Option<NodeId> {
        let mut leader = None;
        for &node in self.voters.nodes() {
            if wanted.contains(&node) {
                continue;
            }
            if node != me {
                return Some(node);
            }
            leader = Some(me);
        }
        leader
    }

    fn with_voter(&self, node: NodeId) -> Option<Self> {
        let mut voters = self.voters.nodes().to_vec();
        voters.push(node);
        let mut learners = self.learners.clone();
        learners.retain(|&learner| learner != node);
        Some(Self { voters: Voters::new(voters)?, learners })
    }

    fn without_voter(&self, node: NodeId) -> Option<Self> {
        let mut voters = self.voters.nodes().to_vec();
        voters.retain(|&voter| voter != node);
        Some(Self { voters: Voters::new(voters)?, learners: self.learners.clone() })
    }

    /// The nodes that should vote come first, then the present learners, then other servers.
    fn next_learners(&self, missing: &[NodeId], servers: &[NodeId]) -> Vec<NodeId> {
        let mut learners = Vec::new();
        for &node in missing.iter().chain(&self.learners).chain(servers) {
            let is_new = !learners.contains(&node) && !self.voters.contains(node);
            if is_new && learners.len() < LEARNERS_MAX && servers.contains(&node) {
                learners.push(node);
            }
        }
        learners.sort_unstable();
        learners
    }
}

impl Consensus {
    /// Whether the voters may be changed now: this node leads, and no other change is under way.
    pub fn may_change_voters(&self) -> bool {
        self.log.is_established() && self.configs.newest_at() <= self.log.committed
    }

    /// The configuration to append next, so that in the end the nodes `wanted` vote, and other
    /// `servers` learn. `None` if there is none, or none is possible now.
    pub fn next_config(&self, wanted: &[NodeId], servers: &[NodeId]) -> Option<Config> {
        if !self.may_change_voters() {
            return None;
        }
        let config = self.configs.newest()?;
        config.step(
            wanted,
            servers,
            self.me,
            |node| self.is_reachable(node),
            |node| self.is_caught_up(node),
        )
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        node == self.me || self.is_heard(node)
    }

    /// Whether `node` is reachable, and lacks at most [`LAG_MAX`] records.
    fn is_caught_up(&self, node: NodeId) -> bool {
        let last = self.log.shape.last().index;
        let matched = self.matched(node).unwrap_or_default();
        self.is_reachable(node) && matched.0 + LAG_MAX >= last.0
    }

    /// The voter that this leader should hand over to: of those that have responded lately, the one
    /// with the most records. `None` if this node does not lead, or there is no such voter.
    pub fn transfer_target(&self) -> Option<NodeId> {
        let leadership = self.log.leadership.as_ref()?;
        let voters = self.configs.voters()?;
        let (&target, _) = leadership
            .followers
            .iter()
            .filter(|&(&node, _)| voters.contains(node) && self.is_heard(node))
            .max_by_key(|&(&node, peer)| (peer.matched, node))?;
        Some(target)
    }

    /// The next voter after this leader, in the order of ids, that has responded lately.
    pub fn next_voter(&self) -> Option<NodeId> {
        let voters = self.configs.voters()?.nodes();
        let higher = voters.iter().filter(|&&node| node > self.me);
        let lower = voters.iter().filter(|&&node| node < self.me);
        higher.chain(lower).copied().find(|&node| self.is_heard(node))
    }

    /// Begins to hand over to `to`. Returns false if this node does not lead, or `to` is no voter
    /// or lacks records.
    pub fn transfer(&mut self, to: NodeId) -> bool {
        let last = self.log.shape.last().index;
        let deadline = self.now.mono + super::election::CANDIDACY;
        let is_voter = self.configs.voters().is_some_and(|voters| voters.contains(to));
        let Some(leadership) = &mut self.log.leadership else { return false };
        if !is_voter || leadership.followers.get(&to).is_none_or(|peer| peer.matched < last) {
            return false;
        }
        leadership.transfer_deadline = Some(deadline);
        let envelope = Envelope { epoch: leadership.epoch, message: Message::Transfer };
        self.out.push_back(ConsensusAction::Send(to, envelope));
        true
    }

    /// Handles a restart of `node`. Its earlier acknowledgements no longer count, because its data
    /// directory may have been replaced with an older copy.
    pub fn began_anew(&mut self, node: NodeId) {
        if let Some(leadership) = &mut self.log.leadership
            && let Some(peer) = leadership.followers.get_mut(&node)
        {
            peer.began_anew();
        }
    }

    /// Whether this leader is handing over. Meanwhile, nothing new should be appended.
    pub fn is_handing_over(&self) -> bool {
        let Some(leadership) = &self.log.leadership else { return false };
        leadership.transfer_deadline.is_some()
    }

    /// The last record that is known to be on the disk of a follower; `None` unless this node leads
    /// and sends it the journal.
    pub fn matched(&self, node: NodeId) -> Option<Index> {
        let leadership = self.log.leadership.as_ref()?;
        leadership.followers.get(&node).map(|peer| peer.matched)
    }

    /// Whether this node leads, and a follower has responded lately.
    pub fn is_heard(&self, node: NodeId) -> bool {
        let Some(leadership) = &self.log.leadership else { return false };
        leadership.has_heard(node, self.now.mono)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(text: &str) -> Vec<NodeId> {
        let numbers = text.split(',').filter(|text| !text.is_empty());
        numbers.map(|text| NodeId::new(text.parse().unwrap()).unwrap()).collect()
    }

    fn config(text: &str) -> Config {
        let (voters, learners) = text.split_once('+').unwrap();
        Config { voters: Voters::new(nodes(voters)).unwrap(), learners: nodes(learners) }
    }

    #[test]
    fn each_step_keeps_a_reachable_majority() {
        let all = "1,2,3,4,5,6,7,8,9";
        for (why, from, wanted, servers, there, caught_up, next) in [
            ("nothing is wanted", "1+", "1", "1", all, "", None),
            ("a new server learns", "1+", "1", "1,2", all, "", Some("1+2")),
            ("two learn at a time", "1+", "1", "1,2,3,4", all, "", Some("1+2,3")),
            ("a learner remains", "1+3,4", "1", "1,2,3,4", all, all, None),
            ("a future voter learns first", "1+3,4", "1,5", "1,3,4,5", all, "", Some("1+3,5")),
            ("a removed server stops learning", "1+2", "1", "1", all, all, Some("1+")),
            ("a learner that is behind waits", "1+2", "1,2", "1,2", all, "", None),
            ("an up-to-date learner votes", "1+2,3", "1,2", "1,2,3", all, "2", Some("1,2+3")),
            ("one voter at a time", "1+2,3", "1,2,3", "1,2,3", all, all, Some("1,2+3")),
            ("no new voter without a majority", "1+2", "1,2", "1,2", "1", all, None),
            ("one voter is removed", "1,2,3+", "1,2", "1,2,3", all, "", Some("1,2+")),
            ("the leader is removed last", "1,2,3+", "3", "1,2,3", all, "", Some("1,3+")),
            ("then the leader is removed", "1,2+", "2", "1,2", all, "", Some("2+")),
            ("no majority that needs a dead voter", "1,2,3+", "1,2", "1,2,3", "1,3", "", None),
            ("a dead voter is removed", "1,2,3+", "1,2", "1,2,3", "1,2", "", Some("1,2+")),
            ("add before removing", "1,2,3+4", "1,2,4", all, all, "4", Some("1,2,3,4+")),
            ("then remove", "1,2,3,4+", "1,2,4", "1,2,3,4", all, "", Some("1,2,4+")),
            (
                "remove first at the limit",
                "1,2,3,4,5,6,7+8",
                "1,2,3,4,5,6,8",
                all,
                all,
                "8",
                Some("1,2,3,4,5,6+8"),
            ),
        ] {
            let there = nodes(there);
            let caught_up = nodes(caught_up);
            let is_reachable = |node| there.contains(&node);
            let is_caught_up = |node| caught_up.contains(&node);
            let wanted = nodes(wanted);
            let servers = nodes(servers);
            let me = NodeId::new(1).unwrap();
            let step = config(from).step(&wanted, &servers, me, is_reachable, is_caught_up);
            assert_eq!(step, next.map(config), "{why}");
            if let Some(step) = step {
                assert!(config(from).may_become(&step), "{why}");
            }
        }
    }

    /// Whichever nodes are reachable in the meantime, the steps end at the wanted configuration, if
    /// all nodes are reachable in the end.
    #[test]
    fn the_steps_end_at_the_wanted_configuration() {
        let mut rng = bellwether_base::rng::Rng::new(11);
        let all = nodes("1,2,3,4,5,6,7,8,9");
        let some = |rng: &mut bellwether_base::rng::Rng| {
            let picked: Vec<NodeId> = all.iter().copied().filter(|_| rng.chance(1, 2)).collect();
            if picked.is_empty() { nodes("4") } else { picked.into_iter().take(7).collect() }
        };
        for round in 0..2_000 {
            let mut at = Config::of(Voters::new(some(&mut rng)).unwrap());
            let wanted = some(&mut rng);
            let me = at.voters.nodes()[0];
            for turn in 0..60 {
                let there = if turn < 20 { some(&mut rng) } else { all.clone() };
                let caught_up = if turn < 40 { some(&mut rng) } else { all.clone() };
                let there = |node| there.contains(&node);
                let caught_up = |node| caught_up.contains(&node);
                if let Some(next) = at.step(&wanted, &all, me, there, caught_up) {
                    assert!(at.may_become(&next) && next.learners.len() <= LEARNERS_MAX);
                    at = next;
                }
            }
            assert_eq!(at.voters.nodes(), wanted, "round {round}");
            assert_eq!(at.learners.len(), LEARNERS_MAX, "round {round}");
        }
    }
}

//! What a node does when its cluster has lost the majority, or has been recovered without it.

use core::net::SocketAddr;
use std::time::Duration;

use bellwether_api::host::ProblemKind;

use super::Core;
use super::effect::Level;
use super::leader::Leader;

/// How long a node needs after its start to learn which voters are alive.
const VOTERS_KNOWN_AFTER: Duration = Duration::from_secs(10);

impl Core {
    /// Tells clients when there is no leader because most voters do not respond.
    pub(super) fn note_lost_majority(&mut self, leader: Option<&Leader>) {
        let is_leaderless = self.known_leader(leader).is_none()
            && self.now.mono.since(self.started) >= VOTERS_KNOWN_AFTER
            && !self.is_superseded();
        let responds = |node| node == self.identity.node || self.live.contains(&node);
        let voters = self.consensus.config().map(|config| &config.voters);
        let message = voters.filter(|voters| is_leaderless && !voters.carried(responds)).map(|_| {
            "the cluster has no leader, because no majority of its voters responds; start them, \
             or if they are lost for good, see: bellwether help cluster recover"
        });
        self.host
            .set_problems(ProblemKind::NoMajority, message.map(Into::into).into_iter().collect());
    }

    /// Starts no further run, because the cluster of the server at `by` runs the same jobs.
    pub(super) fn superseded(&mut self, by: SocketAddr) {
        let what = format!(
            "its cluster was recovered without it at {by}, so it starts no runs; stop the agent, \
             run bellwether reset --rejoin DIR, and join that cluster"
        );
        self.log(Level::Error, "this node is superseded", vec![("what", what.clone())]);
        self.host.set_problems(ProblemKind::Superseded, vec![what]);
        self.worker.retire();
    }

    pub(super) fn is_superseded(&self) -> bool {
        self.host.problems().contains_key(&ProblemKind::Superseded)
    }
}

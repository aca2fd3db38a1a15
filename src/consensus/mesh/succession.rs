//! How a cluster and the one that was recovered from it recognise each other.
//!
//! Both have the same jobs, so only the later one may run them. Their ids show the relation, and
//! need no message of their own: the upper 32 bits are equal, and the next 8 bits count the
//! recoveries, modulo 256. The lower 24 bits are random, so that two recoveries of one cluster
//! remain two clusters.

use core::net::SocketAddr;

use bellwether_base::ident::ClusterId;
use bellwether_base::time::Mono;

use super::seal::SealError;
use super::{Mesh, MeshAction};

const RANDOM_BITS: u32 = 24;

/// The id of a cluster that is recovered from `old`. It is not 0.
pub fn successor(old: ClusterId, random: u64) -> ClusterId {
    let family = old.family();
    let count = u64::from(recoveries(old).wrapping_add(1)) << RANDOM_BITS;
    ClusterId(family | count | (random % (1 << RANDOM_BITS)).max(1))
}

/// Whether `new` was recovered from `old`, in one step or several.
pub(super) fn succeeds(new: ClusterId, old: ClusterId) -> bool {
    let steps = recoveries(new).wrapping_sub(recoveries(old));
    let is_family = new.family() == old.family();
    is_family && old != ClusterId(0) && (1..=u8::MAX / 2).contains(&steps)
}

fn recoveries(cluster: ClusterId) -> u8 {
    (cluster.0 >> RANDOM_BITS) as u8
}

impl Mesh {
    /// Reports that `what`, a datagram or a stream, was refused. `is_of_server` says whether it is
    /// fresh, and sealed with a key that lets its sender give orders.
    pub(super) fn unsealable(
        &mut self,
        (from, what): (SocketAddr, &str),
        error: &SealError,
        is_of_server: bool,
        now: Mono,
    ) {
        let why = match *error {
            SealError::Foreign(other) if succeeds(other, self.me.cluster) && is_of_server => {
                return self.supersede(from);
            }
            SealError::Foreign(other) if succeeds(self.me.cluster, other) => {
                "it belongs to this cluster as it was before its recovery; stop its agent, run \
                 bellwether reset --rejoin DIR there, and let it join again"
                    .to_owned()
            }
            _ => format!("{what} is {error}"),
        };
        // A server must not be told to give up its journal because of one stranger.
        let is_worker = self.gossip.me().meta.is_some_and(|meta| !meta.server);
        if matches!(error, SealError::Foreign(_)) && is_worker && self.gossip.seeks_at(from) {
            self.actions.push_back(MeshAction::TurnedAway(format!(
                "{from} belongs to another cluster; to join that, stop the agent, and run \
                 bellwether reset --rejoin DIR"
            )));
        }
        self.refused(from, why, now);
    }

    /// Ends all communication until the next start. The old cluster then loses its majority, even
    /// if its leader cannot reach the new one, and no new node joins it.
    fn supersede(&mut self, by: SocketAddr) {
        self.is_superseded = true;
        let links: Vec<_> = self.links.keys().copied().collect();
        for id in links {
            self.close(id);
        }
        self.actions.push_back(MeshAction::Superseded(by));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recovered_cluster_succeeds_its_predecessors_and_no_other() {
        for first in [1, 0xff00_0000, 0x1234_5678_7f00_0001, u64::MAX].map(ClusterId) {
            let second = successor(first, 0);
            let sibling = successor(first, 2);
            let third = successor(second, u64::MAX);
            let unknown = ClusterId(first.0 ^ 1 << 40);
            for (new, old, is_so) in [
                (second, first, true),
                (third, first, true),
                (third, sibling, true),
                (first, first, false),
                (second, sibling, false),
                (second, unknown, false),
            ] {
                assert_eq!((succeeds(new, old), succeeds(old, new)), (is_so, false), "{new} {old}");
            }
            assert!(second != sibling && !succeeds(second, ClusterId(0)));
        }
    }
}
